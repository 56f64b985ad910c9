//! Support for topics that Strimzi's Topic Operator manages through `KafkaTopic` resources.

pub mod client;
pub mod kafka_topic;
pub mod search;
