//! Redrive: the dead-letter queues of Kafka share groups (KIP-1191), declared and replayed safely.

pub mod backlog;
pub mod connect;
pub mod controllers;
pub mod engine;
pub mod manager;
pub mod payload;
pub mod queue;
pub mod runtime;
pub mod scan;

pub use redrive_api as api;
pub use redrive_kafka as kafka;
pub use redrive_ledger as ledger;
