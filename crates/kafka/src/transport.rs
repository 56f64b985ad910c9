//! Opens a byte stream to a broker or HTTP endpoint, over plain TCP or TLS.

mod error;
pub mod tls;

pub use error::OpenError;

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

use self::tls::Tls;

/// The delay before a host's next IP address is tried in parallel.
const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Where a broker listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self {
            host: host.into(),
            port,
        }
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

#[cfg(feature = "simulation")]
type ConnectByPort = fn(u16) -> Box<dyn Transport>;

/// When set, this function replaces TCP and connects by port.
#[cfg(feature = "simulation")]
pub static NETWORK: std::sync::OnceLock<ConnectByPort> = std::sync::OnceLock::new();

/// Opens the stream and performs the TLS handshake. SASL follows later, after version negotiation.
pub async fn open(
    address: &Address,
    tls_settings: Option<&Tls>,
) -> Result<Box<dyn Transport>, OpenError> {
    #[cfg(feature = "simulation")]
    if let Some(connect) = NETWORK.get() {
        return Ok(connect(address.port));
    }
    let stream = connect(address).await?;
    stream.set_nodelay(true)?;
    let Some(tls_settings) = tls_settings else {
        return Ok(Box::new(stream));
    };
    let config = tls::client_config(tls_settings).map_err(OpenError::Untrusted)?;
    let name = ServerName::try_from(address.host.clone())
        .map_err(|error| OpenError::Untrusted(error.to_string()))?;
    match TlsConnector::from(config).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) => Err(tls::classify_error(error)),
    }
}

/// Races the host's IP addresses with staggered starts, because the first one may not respond (RFC
/// 8305).
async fn connect(address: &Address) -> io::Result<TcpStream> {
    let mut resolved = lookup_host((address.host.as_str(), address.port)).await?;
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::other("its hostname resolves to no address");
    loop {
        attempts.extend(resolved.next().map(TcpStream::connect));
        if attempts.is_empty() {
            return Err(failure);
        }
        match timeout(CONNECTION_ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) | Err(_) => {}
        }
    }
}
