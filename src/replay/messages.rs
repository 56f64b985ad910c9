//! Which dead letters a DLQReplay means, and the record that is sent for one. Pure.

pub mod letter;
pub mod original;
pub mod outgoing;
pub mod search;
pub mod selection;
