//! TLS settings.

use crate::secret::Redacted;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tls {
    /// Concatenated PEM certificates. `None` uses the system roots.
    pub ca: Option<String>,
    /// Whether the system roots are trusted in addition to `ca`.
    pub with_system_roots: bool,
    /// The client certificate, for mutual TLS.
    pub identity: Option<Identity>,
}

/// A client certificate chain and its private key, in PEM.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    pub certificates: String,
    pub key: Redacted,
}
