//! Errors from opening a TCP or TLS stream.

use std::io;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{0}")]
    Connect(#[from] io::Error),
    /// The server's identity could not be verified.
    #[error("{0}")]
    Untrusted(String),
    /// The server aborted the TLS handshake.
    #[error("{0}")]
    HandshakeRejected(String),
    /// The server aborted the handshake because the client certificate is missing or untrusted.
    #[error("{0}")]
    ClientCertificateRejected(String),
}
