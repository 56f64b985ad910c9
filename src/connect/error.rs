//! Errors from resolving `spec.kafka`.

use crate::kafka::connection::TlsError;
use crate::runtime::object::Denial;

/// Why `spec.kafka` could not be resolved. The messages may name a Secret's keys, but never its values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error("{field}: there is no Secret {secret} in this namespace; create it, or name another one")]
    FindSecret { field: &'static str, secret: String },
    #[error("{field}: Secret {secret} has no key {key}{present}; add it, or name another key")]
    FindKey { field: &'static str, secret: String, key: String, present: String },
    #[error("{field}: {reason}")]
    GetLeave { field: &'static str, reason: String },
    #[error("{field}: could not read {what} from the API server: {reason}")]
    AskApiServer { field: &'static str, what: String, reason: String },
    #[error("{field}: {key} of Secret {secret} {reason}")]
    UseValue { field: &'static str, secret: String, key: String, reason: &'static str },
    #[error("{what} {source}")]
    UseTls { what: String, source: TlsError },
    #[error("spec.kafka.sasl.oauth.tokenEndpoint: {endpoint} is not a valid http or https URL")]
    ParseEndpoint { endpoint: String },
    #[error("spec.kafka.sasl.oauth: required with mechanism OAUTHBEARER, to say where tokens come from")]
    FindOauth,
    #[error(
        "spec.kafka.strimziCluster: there is no Kafka {cluster} (kafka.strimzi.io) in this namespace; if it is in another one, set strimziCluster.namespace"
    )]
    FindCluster { cluster: String },
    #[error("spec.kafka.strimziCluster: Kafka {cluster} {reason}")]
    FindListener { cluster: String, reason: String },
    #[error("spec.kafka.strimziCluster: Kafka {cluster} has not yet reported {what} for its listener {listener}")]
    AwaitAddress { cluster: String, what: &'static str, listener: String },
    #[error("spec.kafka names nothing that this version can connect to")]
    FindConnection,
}

impl ConnectError {
    /// `what` is the kind and name of the requested object.
    pub(crate) fn denied(field: &'static str, what: String, denial: Denial) -> Self {
        match denial {
            Denial::Forbidden(reason) => Self::GetLeave {
                field,
                reason: format!(
                    "the operator may not read {what}: {reason}. Grant its ServiceAccount the get permission on it"
                ),
            },
            Denial::Trouble(reason) => Self::AskApiServer { field, what, reason },
        }
    }
}
