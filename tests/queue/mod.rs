//! End-to-end tests of ShareGroupDLQ: the operator binary against a real API server and real brokers.

mod backlog;
mod unparsable;
mod brokers;
mod bulk;
mod suspend;
mod deletion;
mod kafka_topic;
pub mod obstacles;
mod leader_election;
mod ownership;
mod drift;
mod states;
mod topics;
mod spec_input;
mod invalid_specs;
mod warnings;
mod world;

pub use world::{Ask, World, spare_broker};
