//! TLS as it is set, and what must not be seen.

use std::fmt;

/// What must not be seen in a log, an event or a status.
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
    /// Certificates in PEM, one after the other. None: the system's roots.
    pub ca: Option<String>,
    /// Whether the system's roots are trusted beside `ca`.
    pub with_system_roots: bool,
    /// What is shown to the broker. None: nothing.
    pub identity: Option<Identity>,
}

/// A client certificate, with those that lead to its root, and its private key, in PEM.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    pub certificates: String,
    pub key: Hidden,
}
