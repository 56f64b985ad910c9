//! Why no stream to a broker could be opened.

use std::io;

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{0}")]
    Connect(#[from] io::Error),
    /// Whatever the broker is, it has not shown that it is the right one.
    #[error("{0}")]
    Trust(String),
    /// The broker does not take what we have shown.
    #[error("{0}")]
    BeTrusted(String),
    /// The same where it says that it is about the client certificate.
    #[error("{0}")]
    ShowCertificate(String),
}
