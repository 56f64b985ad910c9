//! Opens a byte stream to a broker or token endpoint, over plain TCP or TLS.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::fmt;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::open_error::OpenError;
use super::{ConnectionError, tls};
use crate::settings::Tls;

/// The delay before a host's next IP address is tried in parallel.
const HEAD_START: Duration = Duration::from_millis(250);

/// Where a broker listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self { host: host.into(), port }
    }

    /// Parses `host:port,host:port`, with IPv6 addresses in brackets. Like Kafka's client, it allows whitespace between entries and
    /// ignores a listener name prefix.
    pub fn parse_list(servers: &str) -> Result<Vec<Address>, ConnectionError> {
        let entries = servers.split(|c: char| c == ',' || c.is_whitespace()).filter(|server| !server.is_empty());
        let addresses = entries.map(Self::parse).collect::<Result<Vec<_>, _>>()?;
        if addresses.is_empty() { Err(ConnectionError::NoBootstrapServers) } else { Ok(addresses) }
    }

    fn parse(server: &str) -> Result<Address, ConnectionError> {
        let invalid = || ConnectionError::InvalidBootstrapServer { server: server.into() };
        let address = server.split_once("://").map_or(server, |(_, address)| address);
        let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
        let port = port.parse().map_err(|_| invalid())?;
        let host = match host.strip_prefix('[') {
            Some(bracketed) => bracketed.strip_suffix(']').ok_or_else(invalid)?,
            None if host.contains(':') => return Err(invalid()),
            None => host,
        };
        if host.is_empty() || port == 0 { Err(invalid()) } else { Ok(Address::new(host, port)) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A byte stream, with or without TLS.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// When set, this function replaces TCP and connects by port.
#[cfg(feature = "simulation")]
pub static NETWORK: std::sync::OnceLock<fn(u16) -> Box<dyn Transport>> = std::sync::OnceLock::new();

/// Opens the stream and performs the TLS handshake. SASL follows later, after version negotiation.
pub async fn open(address: &Address, security: Option<&Tls>) -> Result<Box<dyn Transport>, OpenError> {
    #[cfg(feature = "simulation")]
    if let Some(connect) = NETWORK.get() {
        return Ok(connect(address.port));
    }
    let stream = connect(address).await?;
    stream.set_nodelay(true)?;
    let Some(security) = security else { return Ok(Box::new(stream)) };
    let config = tls::config(security).map_err(OpenError::Untrusted)?;
    let name = ServerName::try_from(address.host.clone()).map_err(|error| OpenError::Untrusted(error.to_string()))?;
    match TlsConnector::from(config).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(tls::explain(error)),
    }
}

/// Races the host's IP addresses with staggered starts, because the first one may not respond (RFC 8305).
async fn connect(address: &Address) -> io::Result<TcpStream> {
    let mut resolved = lookup_host((address.host.as_str(), address.port)).await?;
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::other("its hostname resolves to no address");
    loop {
        attempts.extend(resolved.next().map(TcpStream::connect));
        if attempts.is_empty() {
            return Err(failure);
        }
        match timeout(HEAD_START, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_bootstrap_list() {
        let parsed = Address::parse_list(" SASL_SSL://a:1\r\nb.example:9092 ,[::1]:3,").unwrap();
        assert_eq!(parsed.iter().map(Address::to_string).collect::<Vec<_>>(), ["a:1", "b.example:9092", "[::1]:3"]);
    }

    #[test]
    fn invalid_bootstrap_server_is_named() {
        assert_eq!(Address::parse_list(" , "), Err(ConnectionError::NoBootstrapServers));
        for server in ["a", "a:", "a:0", ":1", "a:b", "a:70000", "::1:3", "[::1:3", "PLAINTEXT://a"] {
            let error = Address::parse_list(server).unwrap_err();
            assert_eq!(error, ConnectionError::InvalidBootstrapServer { server: server.into() });
        }
    }
}
