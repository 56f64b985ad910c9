//! The Kafka client and the ledger, against real brokers.

pub mod acls;
pub mod admin;
pub mod behavior;
pub mod connections;
pub mod epochs;
pub mod helpers;
pub mod ledger;
pub mod quotas;
pub mod reader;
pub mod sender;
pub mod shared_ledger;
