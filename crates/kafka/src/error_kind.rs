//! The classification that the client's errors share.

/// What a caller can do about an error. An error that fits both `Denied` and `Transient` is
/// `Denied`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// A later attempt may succeed, for example once a broker is reachable again.
    Transient,
    /// Kafka responded that an ACL is missing.
    Denied,
    /// Repeating the same request is not expected to help.
    Terminal,
}
