//! From a broker's address to a stream of bytes: the one place that knows how a connection is secured.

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

/// By how much one address of a name is tried before the next.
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

    /// Reads `host:port,host:port`; an IPv6 address stands in brackets. As with Kafka's own client, spaces and line breaks may
    /// stand between them, and a listener's name before each, which means nothing.
    pub fn parse_list(servers: &str) -> Result<Vec<Address>, ConnectionError> {
        let named =
            servers.split(|letter: char| letter == ',' || letter.is_whitespace()).filter(|server| !server.is_empty());
        let addresses = named.map(Self::parse).collect::<Result<Vec<_>, _>>()?;
        if addresses.is_empty() { Err(ConnectionError::FindBootstrap) } else { Ok(addresses) }
    }

    fn parse(server: &str) -> Result<Address, ConnectionError> {
        let bad = || ConnectionError::ParseBootstrap { server: server.into() };
        let address = server.split_once("://").map_or(server, |(_, address)| address);
        let (host, port) = address.rsplit_once(':').ok_or_else(bad)?;
        let port = port.parse().map_err(|_| bad())?;
        let host = match host.strip_prefix('[') {
            Some(bracketed) => bracketed.strip_suffix(']').ok_or_else(bad)?,
            None if host.contains(':') => return Err(bad()),
            None => host,
        };
        if host.is_empty() || port == 0 { Err(bad()) } else { Ok(Address::new(host, port)) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// What requests and answers go through, however it is secured.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// Connects to a port in place of TCP, once it is set.
#[cfg(feature = "simulation")]
pub static NETWORK: std::sync::OnceLock<fn(u16) -> Box<dyn Transport>> = std::sync::OnceLock::new();

/// Opens the stream, with its TLS handshake. SASL comes after the versions are agreed on, in the link's opening.
pub async fn open(address: &Address, security: Option<&Tls>) -> Result<Box<dyn Transport>, OpenError> {
    #[cfg(feature = "simulation")]
    if let Some(connect) = NETWORK.get() {
        return Ok(connect(address.port));
    }
    let stream = connect(address).await?;
    stream.set_nodelay(true)?;
    let Some(security) = security else { return Ok(Box::new(stream)) };
    let config = tls::config(security).map_err(OpenError::Trust)?;
    let name = ServerName::try_from(address.host.clone()).map_err(|error| OpenError::Trust(error.to_string()))?;
    match TlsConnector::from(config).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(tls::explain(error)),
    }
}

/// A name may have several addresses, and the first be silent: the next is tried beside it, and the first that answers counts
/// (RFC 8305).
async fn connect(address: &Address) -> io::Result<TcpStream> {
    let mut found = lookup_host((address.host.as_str(), address.port)).await?;
    let (mut attempts, mut failure) = (FuturesUnordered::new(), io::Error::other("its name has no address"));
    loop {
        attempts.extend(found.next().map(TcpStream::connect));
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
    fn bootstrap_lists_are_read() {
        let parsed = Address::parse_list(" SASL_SSL://a:1\r\nb.example:9092 ,[::1]:3,").unwrap();
        assert_eq!(parsed.iter().map(Address::to_string).collect::<Vec<_>>(), ["a:1", "b.example:9092", "[::1]:3"]);
    }

    #[test]
    fn bad_bootstrap_lists_say_what_is_wrong() {
        assert_eq!(Address::parse_list(" , "), Err(ConnectionError::FindBootstrap));
        for server in ["a", "a:", "a:0", ":1", "a:b", "a:70000", "::1:3", "[::1:3", "PLAINTEXT://a"] {
            let error = Address::parse_list(server).unwrap_err();
            assert_eq!(error, ConnectionError::ParseBootstrap { server: server.into() });
        }
    }
}
