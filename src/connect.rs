//! Turns `spec.kafka` into a Kafka client, using Secrets, service bindings and Strimzi resources.
//! [`strimzi`] also has the client for that cluster's `KafkaTopic` resources.

pub mod error;
pub mod plaintext;
mod references;
pub mod resolver;
pub mod strimzi;

pub use error::ConnectError;
pub use references::KubeResolver;
pub use resolver::{ConnectionResolver, LoginPolicy};
