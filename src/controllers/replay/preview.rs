//! What a replay would do, without doing it: a look at Kafka, and then a plan of what was seen. The token of a preview stands for
//! exactly the messages that it shows.

pub mod observe;
pub mod plan;
pub mod quote;
pub mod token;
