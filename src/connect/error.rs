//! Errors from resolving `spec.kafka` and `spec.payload.schemaRegistry`.

use crate::kafka::connection::TlsError;
use crate::runtime::object::GetError;

/// Why connection settings could not be resolved. The messages may name a Secret's keys, but never
/// its values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error(
        "{field}: there is no Secret {secret} in this namespace; create it, or name another one"
    )]
    SecretNotFound { field: &'static str, secret: String },
    #[error(
        "{field}: Secret {secret} has no key {key}{present}; add it, or refer to another key or \
         Secret"
    )]
    KeyNotFound {
        field: &'static str,
        secret: String,
        key: String,
        present: String,
    },
    #[error("{field}: {reason}")]
    Forbidden { field: &'static str, reason: String },
    #[error("{field}: could not read {what} from the API server: {reason}")]
    ApiServerUnavailable {
        field: &'static str,
        what: String,
        reason: String,
    },
    #[error("{field}: key {key} of Secret {secret} {reason}")]
    InvalidValue {
        field: &'static str,
        secret: String,
        key: String,
        reason: &'static str,
    },
    #[error("{what} {source}")]
    InvalidTls { what: String, source: TlsError },
    #[error("{field}: {endpoint} is not a valid http or https URL")]
    InvalidEndpoint {
        field: &'static str,
        endpoint: String,
    },
    #[error("{field}: {reason}")]
    InvalidLogin { field: &'static str, reason: String },
    #[error(
        "spec.kafka.sasl.oauth: required with mechanism OAUTHBEARER, to say where tokens come from"
    )]
    OauthMissing,
    #[error(
        "spec.kafka.strimziCluster: there is no Kafka {cluster} (kafka.strimzi.io) in this \
         namespace; check its name, and that Strimzi is installed. If it is in another namespace, \
         set strimziCluster.namespace"
    )]
    ClusterNotFound { cluster: String },
    #[error(
        "spec.kafka.strimziCluster: there is no Secret {secret} in this namespace; wait until \
         Strimzi has created it, or set tls.caSecret"
    )]
    ClusterCaNotFound { secret: String },
    #[error("spec.kafka.strimziCluster: Kafka {cluster} {reason}")]
    ListenerNotFound { cluster: String, reason: String },
    #[error(
        "spec.kafka.strimziCluster: Kafka {cluster} has not yet reported {what} for its listener \
         {listener}"
    )]
    ListenerNotReady {
        cluster: String,
        what: &'static str,
        listener: String,
    },
    #[error("{}", redrive_core::verify::LOGIN_WITHOUT_TLS)]
    LoginWithoutTls,
    #[error("spec.kafka names nothing that this version can connect to")]
    NoConnection,
}

impl ConnectError {
    /// `what` is the kind and name of the requested object.
    pub(crate) fn from_get_error(field: &'static str, what: String, error: GetError) -> Self {
        match error {
            GetError::Forbidden(reason) => Self::Forbidden {
                field,
                reason: format!(
                    "the operator may not read {what}: {reason}. Grant its ServiceAccount the get \
                     permission on it"
                ),
            },
            GetError::NotServed(reason) | GetError::Transient(reason) => {
                Self::ApiServerUnavailable {
                    field,
                    what,
                    reason,
                }
            }
        }
    }
}
