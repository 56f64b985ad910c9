//! End-to-end tests of ShareGroupDLQ: the operator binary against a real API server and real
//! brokers.

mod backlog;
mod backup;
mod brokers;
mod bulk;
mod defaults;
mod deletion;
mod drift;
mod gaps;
mod invalid_specs;
mod kafka_topic;
mod leader_election;
pub mod obstacles;
mod ownership;
mod panics;
mod replayable;
mod spec_input;
mod states;
mod suspend;
mod topics;
mod uncounted;
mod unparsable;
mod warnings;
mod world;

pub use world::{KafkaAdmin, World, spare_broker};
