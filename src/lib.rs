//! Redrive: the dead-letter queues of Kafka share groups (KIP-1191), declared and replayed safely.

pub mod context;
pub mod dlq;
pub mod operator;
pub mod query;
pub mod replay;

pub use redrive_api as api;
pub use redrive_kafka as kafka;
