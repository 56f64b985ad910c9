//! Determines what a replay would do without doing it: `observe` reads Kafka, and `plan` evaluates
//! the result. A preview's token identifies exactly the messages that it shows.

pub mod left_out;
pub mod observe;
pub mod plan;
pub mod token;
