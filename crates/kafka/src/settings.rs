//! Settings for connecting to a Kafka cluster.

use crate::connection::scram::KeyCache;
pub use crate::secret::Redacted;
pub use crate::transport::tls::{Identity, Tls};

use crate::aws::IamLogin;
use crate::connection::ConnectionError;
use crate::oauth::TokenProvider;
use crate::reader::Reuse;
use crate::throttle::Throttles;
use crate::transport::Address;
use parking_lot::Mutex;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The client ID in broker logs, quotas and group member lists.
const CLIENT_ID: &str = "redrive";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// A comma-separated list of `host:port`, with IPv6 addresses in brackets.
    pub bootstrap_servers: String,
    /// `None` for a listener without TLS.
    pub tls: Option<Tls>,
    /// `None` if the client is anonymous or identified by its certificate.
    pub sasl: Option<Sasl>,
    pub client_id: String,
    pub cluster_state: ClusterState,
}

/// What connections have learned about the cluster, shared between clones. It is not configuration,
/// so all values compare equal.
#[derive(Clone, Debug, Default)]
pub struct ClusterState {
    /// The last seen broker addresses, which a new connection falls back to if the bootstrap
    /// servers are down.
    pub(crate) addresses: Arc<Mutex<Vec<Address>>>,
    pub throttles: Arc<Throttles>,
    /// Set while the latest login has failed.
    pub(crate) login_failure: Arc<Mutex<Option<(Instant, ConnectionError)>>>,
    last_slow_response: Arc<Mutex<Option<tokio::time::Instant>>>,
    pub(crate) reuse: Reuse,
    pub(crate) scram_key: KeyCache,
}

impl ClusterState {
    const SLOW_RESPONSE: Duration = Duration::from_secs(1);
    const SLOW_PERIOD: Duration = Duration::from_secs(10);

    /// Whether a broker has recently answered a request that should be quick, but took long.
    pub fn is_slow(&self) -> bool {
        self.last_slow_response
            .lock()
            .is_some_and(|at| at.elapsed() < Self::SLOW_PERIOD)
    }

    pub(crate) fn record_response(&self, time: Duration) {
        if time >= Self::SLOW_RESPONSE {
            *self.last_slow_response.lock() = Some(tokio::time::Instant::now());
        }
    }

    pub fn login_failure_within(&self, period: Duration) -> Option<ConnectionError> {
        self.login_failure
            .lock()
            .clone()
            .filter(|(at, _)| at.elapsed() <= period)
            .map(|(_, error)| error)
    }
}

impl PartialEq for ClusterState {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ClusterState {}

impl Hash for ClusterState {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// SASL authentication, which may be combined with a client certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Sasl {
    Password(Credentials),
    /// OAUTHBEARER.
    Token(TokenProvider),
    /// Amazon MSK IAM, which uses OAUTHBEARER too.
    Iam(IamLogin),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Credentials {
    pub mechanism: Mechanism,
    pub username: String,
    pub password: Redacted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl Mechanism {
    /// The mechanism's name in Kafka.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

pub const OAUTHBEARER: &str = "OAUTHBEARER";

/// Part of [`Settings::cleartext_warning`]. Stored statuses are searched for it, so it cannot change.
pub const SENT_IN_CLEAR: &str = "is sent to Kafka in clear text";

const INSECURE_ENDPOINT_WARNING: &str = "the client secret and the token are sent in clear text, \
                                         without TLS. Use https in \
                                         spec.kafka.sasl.oauth.tokenEndpoint";

impl Settings {
    pub fn plaintext(bootstrap: impl Into<String>) -> Self {
        Self {
            bootstrap_servers: bootstrap.into(),
            tls: None,
            sasl: None,
            client_id: CLIENT_ID.into(),
            cluster_state: ClusterState::default(),
        }
    }

    /// Returns a warning with a remedy if credentials are sent unencrypted. SCRAM never sends the
    /// password.
    pub fn cleartext_warning(&self) -> Option<String> {
        let secret = match (self.sasl.as_ref()?, &self.tls) {
            (
                Sasl::Password(Credentials {
                    mechanism: Mechanism::Plain,
                    ..
                }),
                None,
            ) => "password",
            (Sasl::Token(_) | Sasl::Iam(_), None) => "token",
            (Sasl::Token(provider), Some(_)) if !provider.is_secure() => {
                return Some(INSECURE_ENDPOINT_WARNING.into());
            }
            _ => return None,
        };
        Some(format!(
            "the {secret} {SENT_IN_CLEAR}, without TLS. Use a listener with TLS \
             and set spec.kafka.tls: {{}} (tls: with nothing under it counts as absent), or \
             securityProtocol SASL_SSL in a bindingSecret"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secured() -> Settings {
        let identity = Identity {
            certificates: "cert".into(),
            key: Redacted::new("private"),
        };
        let (username, password) = ("redrive".into(), Redacted::new("secret"));
        let sasl = Sasl::Password(Credentials {
            mechanism: Mechanism::ScramSha512,
            username,
            password,
        });
        let tls = Tls {
            ca: Some("ca".into()),
            identity: Some(identity),
            ..Tls::default()
        };
        Settings {
            tls: Some(tls),
            sasl: Some(sasl),
            ..Settings::plaintext("a:9092,b:9092")
        }
    }

    #[test]
    fn debug_output_hides_secrets() {
        let shown = format!("{:?}", secured());
        assert!(
            !shown.contains("secret") && !shown.contains("private") && shown.contains("redrive"),
            "{shown}"
        );
    }
}
