//! How a Kafka cluster is reached.

pub(crate) mod slips;
pub mod tls;

pub use tls::{Hidden, Identity, Tls};

use super::connection::{Address, Throttles};
use super::oauth::Issuer;
use parking_lot::{Mutex, MutexGuard};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The name brokers show for us in their logs, quotas and group members.
const CLIENT_ID: &str = "redrive";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// `host:port`, several of them separated by commas. IPv6 addresses stand in brackets.
    pub bootstrap_servers: String,
    /// None: the listener speaks without TLS.
    pub tls: Option<Tls>,
    /// None: no user name, or that of the client certificate.
    pub sasl: Option<Sasl>,
    pub client_id: String,
    pub heard: Heard,
}

/// What connections have heard of the cluster; clones share it. Nobody has set it, so that all are equal.
#[derive(Clone, Debug, Default)]
pub struct Heard {
    /// Where the brokers were last. Whoever connects anew may find the bootstrap servers down, and the others not.
    addresses: Arc<Mutex<Vec<Address>>>,
    pub throttles: Arc<Throttles>,
}

impl Heard {
    pub(super) fn addresses(&self) -> MutexGuard<'_, Vec<Address>> {
        self.addresses.lock()
    }
}

impl PartialEq for Heard {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Heard {}

impl Hash for Heard {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// What proves who we are, beside a client certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Sasl {
    Password(Credentials),
    /// OAUTHBEARER.
    Token(Issuer),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Credentials {
    pub mechanism: Mechanism,
    pub username: String,
    pub password: Hidden,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

impl Mechanism {
    /// As Kafka names it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

pub const OAUTHBEARER: &str = "OAUTHBEARER";

const PLAIN_ENDPOINT: &str = "the client secret and the token travel in clear text, without TLS. Use https in spec.kafka.sasl.oauth.tokenEndpoint";

impl Settings {
    pub fn plaintext(bootstrap: impl Into<String>) -> Self {
        let (bootstrap_servers, client_id) = (bootstrap.into(), CLIENT_ID.into());
        Self { bootstrap_servers, tls: None, sasl: None, client_id, heard: Heard::default() }
    }

    /// What anybody on the network can read of the credentials, and the way out. SCRAM never sends its password.
    pub fn exposure(&self) -> Option<String> {
        let what = match (self.sasl.as_ref()?, &self.tls) {
            (Sasl::Password(Credentials { mechanism: Mechanism::Plain, .. }), None) => "password",
            (Sasl::Token(_), None) => "token",
            (Sasl::Token(issuer), Some(_)) if !issuer.is_secure() => return Some(PLAIN_ENDPOINT.into()),
            _ => return None,
        };
        Some(format!(
            "the {what} goes to Kafka in clear text, without TLS. Use a listener with TLS and set spec.kafka.tls: {{}} (tls: \
             with nothing under it counts as absent), or securityProtocol SASL_SSL in a bindingSecret"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secured() -> Settings {
        let identity = Identity { certificates: "cert".into(), key: Hidden::new("private") };
        let (username, password) = ("redrive".into(), Hidden::new("secret"));
        let sasl = Sasl::Password(Credentials { mechanism: Mechanism::ScramSha512, username, password });
        let tls = Tls { ca: Some("ca".into()), identity: Some(identity), ..Tls::default() };
        Settings { tls: Some(tls), sasl: Some(sasl), ..Settings::plaintext("a:9092,b:9092") }
    }

    #[test]
    fn secrets_are_not_shown() {
        let shown = format!("{:?}", secured());
        assert!(!shown.contains("secret") && !shown.contains("private") && shown.contains("redrive"), "{shown}");
    }
}
