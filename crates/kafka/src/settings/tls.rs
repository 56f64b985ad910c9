//! TLS settings.

use std::fmt;

/// A secret that must not appear in a log, Event or status.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Hidden(String);

impl Hidden {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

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
    pub key: Hidden,
}
