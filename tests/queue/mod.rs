//! End-to-end tests of ShareGroupDLQ: the operator binary against a real API server and real brokers.

mod backlog;
mod broken;
mod brokers;
mod bulk;
mod declared;
mod deletion;
mod kafka_topic;
pub mod obstacles;
mod operators;
mod ownership;
mod repairs;
mod states;
mod topics;
mod typing;
mod unfit;
mod warnings;
mod world;

pub use world::{Ask, World, spare_broker};
