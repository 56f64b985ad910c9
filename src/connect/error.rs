//! Why there is nothing to connect with.

use crate::kafka::connection::TlsError;
use crate::runtime::object::Denial;

/// Why there is nothing to connect with. Names what a Secret has, never what is in it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error("{field}: there is no Secret {secret} in this namespace; create it, or name another one")]
    FindSecret { field: &'static str, secret: String },
    #[error("{field}: Secret {secret} has no key {key}{present}; add it, or name another key")]
    FindKey { field: &'static str, secret: String, key: String, present: String },
    #[error("{field}: {reason}")]
    GetLeave { field: &'static str, reason: String },
    #[error("{field}: the API server does not give {what} at present: {reason}")]
    AskApiServer { field: &'static str, what: String, reason: String },
    #[error("{field}: {key} of Secret {secret} {reason}")]
    UseValue { field: &'static str, secret: String, key: String, reason: &'static str },
    #[error("{what} {source}")]
    UseTls { what: String, source: TlsError },
    #[error("spec.kafka.sasl.oauth.tokenEndpoint: {endpoint} is no http or https address that can be asked")]
    ParseEndpoint { endpoint: String },
    #[error("spec.kafka.sasl.oauth: with mechanism OAUTHBEARER it has to say where tokens come from")]
    FindOauth,
    #[error(
        "spec.kafka.strimziCluster: there is no Kafka {cluster} (kafka.strimzi.io) in this namespace; if it is in another one, set strimziCluster.namespace"
    )]
    FindCluster { cluster: String },
    #[error("spec.kafka.strimziCluster: Kafka {cluster} {reason}")]
    FindListener { cluster: String, reason: String },
    #[error("spec.kafka.strimziCluster: Kafka {cluster} does not tell {what} of its listener {listener} yet")]
    AwaitAddress { cluster: String, what: &'static str, listener: String },
    #[error("spec.kafka names nothing that this version can connect to")]
    FindConnection,
}

impl ConnectError {
    /// `what`: kind and name of the object that was asked for.
    pub(crate) fn denied(field: &'static str, what: String, denial: Denial) -> Self {
        match denial {
            Denial::Forbidden(reason) => Self::GetLeave {
                field,
                reason: format!("the operator may not read {what}: {reason}. Grant its ServiceAccount get on that"),
            },
            Denial::Trouble(reason) => Self::AskApiServer { field, what, reason },
        }
    }
}
