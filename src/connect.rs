//! Turns `spec.kafka` into a Kafka client, using Secrets, service bindings and Strimzi resources.

pub mod error;
pub mod pool;
pub mod resolver;
pub mod strimzi;

pub use error::ConnectError;
pub use pool::AdminPool;
pub use resolver::{ConnectionResolver, RegistrySettings};
