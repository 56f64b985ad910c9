//! One connection to one broker. Requests are pipelined, and responses are matched to callers by
//! correlation ID.
//!
//! A single task owns the stream and reads and writes whole frames. Callers only hold a channel, so
//! dropping a caller's future cannot corrupt the stream: its response is read and discarded.

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout_at};
use tokio_rustls::rustls;

use super::call::{API_VERSIONS_VERSION, Call, frame, frame_header, read_response};
use super::frame::{MAX_FETCH_RESPONSE_BYTES, MAX_HANDSHAKE_RESPONSE_BYTES, read_frame};
use super::sasl::Credential;
use super::throttle_time::throttle_time_of;
use super::{ConnectionError, Deadline, LoginFailure, sasl};
use crate::settings::{Sasl, Settings};
use crate::throttle::{Throttle, Throttles};
use crate::transport::{Address, OpenError, Transport, open, tls};

/// The size limit for responses other than Fetch.
const MAX_RESPONSE_BYTES: u64 = 32 << 20;
/// How many requests can be queued for the stream before callers block.
const QUEUE_CAPACITY: usize = 64;
/// How long connection setup may take, including version negotiation.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Load balancers drop idle connections without notice, some after four minutes. A request on such
/// a connection would wait for its whole timeout.
const MAX_IDLE: Duration = Duration::from_mins(3);
/// A login takes up to three more requests.
const PATIENT_LOGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The error code of a broker that does not support the requested ApiVersions version.
const UNSUPPORTED_VERSION: i16 = 35;

type ResponseSender = oneshot::Sender<Bytes>;
/// The API, version and caller of each request in flight, by correlation ID.
type InFlight = Mutex<HashMap<i32, (ApiKey, i16, ResponseSender)>>;
/// When the connection last received a response.
type LastResponse = Mutex<tokio::time::Instant>;

struct QueuedRequest {
    api: ApiKey,
    version: i16,
    body: BytesMut,
    respond_to: ResponseSender,
}

#[derive(Debug)]
pub struct BrokerConnection {
    address: Address,
    /// The lowest and highest version that the broker supports, by API key.
    versions: BTreeMap<i16, (i16, i16)>,
    requests: mpsc::Sender<QueuedRequest>,
    /// Includes requests whose callers have been dropped.
    in_flight: Arc<InFlight>,
    last_response: Arc<LastResponse>,
    /// The broker reads nothing from this connection while it is throttled.
    throttle: Arc<Throttle>,
    /// Set when the connection closes.
    close_reason: Arc<OnceLock<String>>,
    /// When to replace the connection, shortly before its SASL session expires (KIP-368).
    expires_at: Option<Instant>,
}

impl BrokerConnection {
    /// Connects, negotiates versions and authenticates, within both the connect timeout and the
    /// deadline. A patient call gets more time for the login once the broker has responded.
    pub async fn open(
        address: &Address,
        settings: &Settings,
        deadline: Deadline,
    ) -> Result<BrokerConnection, ConnectionError> {
        let opened = Self::connect(address, settings, deadline).await;
        match &opened {
            Ok(_) => *settings.cluster_state.login_failure.lock() = None,
            Err(
                error @ (ConnectionError::AuthenticationFailed { .. } | ConnectionError::Token(_)),
            ) => {
                *settings.cluster_state.login_failure.lock() =
                    Some((Instant::now(), error.clone()));
            }
            Err(_) => {}
        }
        opened
    }

    async fn connect(
        address: &Address,
        settings: &Settings,
        deadline: Deadline,
    ) -> Result<BrokerConnection, ConnectionError> {
        let credential = match &settings.sasl {
            Some(sasl) => Some(Credential::resolve(sasl).await?),
            None => None,
        };
        let deadline = deadline.at_most(CONNECT_TIMEOUT);
        let started = Instant::now();
        let opening = async {
            let mut stream = open(address, settings.tls.as_ref())
                .await
                .map_err(|error| open_failed(address, settings, error))?;
            let versions = negotiate_versions(&mut stream, address, settings).await?;
            Ok::<_, ConnectionError>((stream, versions))
        };
        let login = async {
            let (mut stream, versions) = timeout_at(deadline.into(), opening)
                .await
                .map_err(|_| connect_timed_out(address))??;
            let lifetime = match &credential {
                Some(credential) => {
                    sasl::authenticate(&mut stream, address, settings, credential).await?
                }
                None => None,
            };
            let expires_at = lifetime.map(|lifetime| started + lifetime.mul_f64(0.8));
            Ok(Self {
                expires_at,
                ..Self::start(address, settings, stream, versions)
            })
        };
        let login_deadline = if deadline.is_patient() {
            deadline.at_least(CONNECT_TIMEOUT + PATIENT_LOGIN_TIMEOUT)
        } else {
            deadline
        };
        match timeout_at(login_deadline.into(), login).await {
            Ok(Err(error @ ConnectionError::AuthenticationFailed { .. })) => {
                invalidate_token(settings).await;
                Err(error)
            }
            Ok(opened) => opened,
            Err(_) => Err(connect_timed_out(address)),
        }
    }

    fn start(
        address: &Address,
        settings: &Settings,
        stream: Box<dyn Transport>,
        versions: BTreeMap<i16, (i16, i16)>,
    ) -> BrokerConnection {
        let (requests, queue) = mpsc::channel(QUEUE_CAPACITY);
        let close_reason = Arc::new(OnceLock::new());
        let in_flight = Arc::new(InFlight::default());
        let throttle = Arc::new(Throttle::default());
        let last_response = Arc::new(Mutex::new(tokio::time::Instant::now()));
        tokio::spawn(serve(
            stream,
            queue,
            settings.clone(),
            in_flight.clone(),
            last_response.clone(),
            throttle.clone(),
            close_reason.clone(),
        ));
        BrokerConnection {
            address: address.clone(),
            versions,
            requests,
            in_flight,
            last_response,
            throttle,
            close_reason,
            expires_at: None,
        }
    }

    /// How much longer the broker will throttle this connection.
    pub fn throttle_time(&self) -> Duration {
        self.throttle.remaining()
    }

    pub fn in_flight_count(&self) -> usize {
        self.in_flight.lock().len()
    }

    pub fn is_open(&self) -> bool {
        let is_idle = self.last_response.lock().elapsed() > MAX_IDLE;
        !self.requests.is_closed()
            && !is_idle
            && self
                .expires_at
                .is_none_or(|expires_at| Instant::now() < expires_at)
    }

    /// Sends one request and waits for its response. A queued request is not sent if its caller is
    /// dropped. Throttle times extend the deadline.
    pub async fn request<C: Call>(
        &self,
        call: &C,
        deadline: Deadline,
    ) -> Result<C::Response, ConnectionError> {
        let version = self.negotiated_version::<C>()?;
        let mut body = BytesMut::new();
        call.write(&mut body, version)
            .map_err(|reason| ConnectionError::EncodeFailed {
                api: C::name(),
                reason,
            })?;
        let started = Instant::now();
        let mut exchange = std::pin::pin!(self.exchange(C::API, version, body));
        let mut deadline = deadline.for_response(tokio::time::Instant::now());
        let response = loop {
            let until = self.throttle.extend(deadline.into());
            if let Ok(response) = timeout_at(until, &mut exchange).await {
                break response?;
            }
            // A broker answers a connection's requests in turn, so the time for this one starts at
            // the previous response.
            deadline = deadline.for_response(*self.last_response.lock());
            if self.throttle.extend(deadline.into()) <= until {
                return Err(self.timed_out::<C>(deadline, started.elapsed()));
            }
        };
        read_response::<C>(response, version).map_err(|reason| self.malformed::<C>(reason))
    }

    async fn exchange(
        &self,
        api: ApiKey,
        version: i16,
        body: BytesMut,
    ) -> Result<Bytes, ConnectionError> {
        let (respond_to, response) = oneshot::channel();
        let request = QueuedRequest {
            api,
            version,
            body,
            respond_to,
        };
        self.requests
            .send(request)
            .await
            .map_err(|_| self.disconnected())?;
        response.await.map_err(|_| self.disconnected())
    }

    fn negotiated_version<C: Call>(&self) -> Result<i16, ConnectionError> {
        let offered = self.versions.get(&(C::API as i16)).copied();
        common_version(offered, C::VERSIONS).ok_or_else(|| ConnectionError::UnsupportedVersion {
            address: self.address.to_string(),
            api: C::name(),
            offered: offered.map_or("no version".into(), |(first, last)| {
                format!("versions {first} to {last}")
            }),
            required: format!("{} to {}", C::VERSIONS.0, C::VERSIONS.1),
        })
    }

    fn disconnected(&self) -> ConnectionError {
        let reason = self
            .close_reason
            .get()
            .cloned()
            .unwrap_or_else(|| "it was closed".into());
        ConnectionError::Disconnected {
            address: self.address.to_string(),
            reason,
        }
    }

    fn timed_out<C: Call>(&self, deadline: Deadline, after: Duration) -> ConnectionError {
        if deadline.is_patient() {
            return ConnectionError::Slow {
                address: self.address.to_string(),
                api: C::name(),
            };
        }
        ConnectionError::TimedOut {
            address: self.address.to_string(),
            api: C::name(),
            after,
        }
    }

    fn malformed<C: Call>(&self, reason: String) -> ConnectionError {
        ConnectionError::MalformedResponse {
            address: self.address.to_string(),
            api: C::name(),
            reason,
        }
    }
}

/// The message omits the elapsed time, so that it is the same for every attempt.
pub fn connect_timed_out(address: &Address) -> ConnectionError {
    ConnectionError::Unreachable {
        address: address.to_string(),
        reason: "connecting timed out".into(),
    }
}

/// Discards the cached token, which may have been revoked before its expiry.
async fn invalidate_token(settings: &Settings) {
    match &settings.sasl {
        Some(Sasl::Token(provider)) => provider.invalidate().await,
        Some(Sasl::Iam(login)) => login.invalidate().await,
        Some(Sasl::Password(_)) | None => {}
    }
}

fn open_failed(address: &Address, settings: &Settings, error: OpenError) -> ConnectionError {
    let address = address.to_string();
    let reason = error.to_string();
    match error {
        OpenError::Connect(_) => ConnectionError::Unreachable { address, reason },
        OpenError::Untrusted(_) => ConnectionError::UntrustedBroker { address, reason },
        OpenError::ClientCertificateRejected(_)
            if settings
                .tls
                .as_ref()
                .is_some_and(|tls| tls.identity.is_none()) =>
        {
            ConnectionError::AuthenticationFailed {
                address,
                reason: LoginFailure::CertificateRequired,
            }
        }
        OpenError::HandshakeRejected(_) | OpenError::ClientCertificateRejected(_) => {
            let reason = LoginFailure::Rejected(reason);
            ConnectionError::AuthenticationFailed { address, reason }
        }
    }
}

/// A broker that requires a client certificate reports it only when the first request fails.
fn first_request_failed(
    address: &Address,
    settings: &Settings,
    error: io::Error,
) -> ConnectionError {
    let is_alert = matches!(
        tls::rustls_error(&error),
        Some(rustls::Error::AlertReceived(_))
    );
    open_failed(
        address,
        settings,
        if is_alert {
            tls::classify_error(error)
        } else {
            OpenError::Connect(error)
        },
    )
}

/// The highest version that both sides support.
fn common_version(offered: Option<(i16, i16)>, supported: (i16, i16)) -> Option<i16> {
    let (first, last) = offered?;
    let version = last.min(supported.1);
    (version >= first.max(supported.0)).then_some(version)
}

/// Sends ApiVersions, which must be the first request on a connection.
async fn negotiate_versions(
    stream: &mut Box<dyn Transport>,
    address: &Address,
    settings: &Settings,
) -> Result<BTreeMap<i16, (i16, i16)>, ConnectionError> {
    let api = ApiVersionsRequest::name();
    let malformed = |reason: String| ConnectionError::MalformedResponse {
        address: address.to_string(),
        api: api.clone(),
        reason,
    };
    let disconnected = |error: io::Error| first_request_failed(address, settings, error);
    let request =
        versions_request(&settings.client_id).map_err(|reason| ConnectionError::EncodeFailed {
            api: api.clone(),
            reason,
        })?;
    stream.write_all(&request).await.map_err(disconnected)?;
    stream.flush().await.map_err(disconnected)?;
    let (_, response) = read_frame(stream, |_| MAX_HANDSHAKE_RESPONSE_BYTES)
        .await
        .map_err(disconnected)?;
    if response.starts_with(&UNSUPPORTED_VERSION.to_be_bytes()) {
        return Err(ConnectionError::UnsupportedVersion {
            address: address.to_string(),
            api,
            offered: "a version older than Kafka 2.4's".into(),
            required: API_VERSIONS_VERSION.to_string(),
        });
    }
    settings
        .cluster_state
        .throttles
        .admin
        .record(throttle_time_of(
            &response,
            ApiKey::ApiVersions,
            API_VERSIONS_VERSION,
        ));
    let response =
        read_response::<ApiVersionsRequest>(response, API_VERSIONS_VERSION).map_err(malformed)?;
    supported_versions(&response).map_err(malformed)
}

fn supported_versions(response: &ApiVersionsResponse) -> Result<BTreeMap<i16, (i16, i16)>, String> {
    match response.error_code {
        0 => Ok(response
            .api_keys
            .iter()
            .map(|api| (api.api_key, (api.min_version, api.max_version)))
            .collect()),
        code => Err(format!("it has error code {code}")),
    }
}

fn versions_request(client_id: &str) -> Result<BytesMut, String> {
    let mut body = BytesMut::new();
    api_versions().write(&mut body, API_VERSIONS_VERSION)?;
    frame(
        ApiVersionsRequest::API as i16,
        API_VERSIONS_VERSION,
        0,
        client_id,
        &body,
    )
}

/// Builds an ApiVersions request that identifies the client software (KIP-511).
pub fn api_versions() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("redrive"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

/// Owns the stream until it fails or the connection is dropped, then wakes all waiting callers by
/// closing their channels.
async fn serve(
    stream: Box<dyn Transport>,
    mut queue: mpsc::Receiver<QueuedRequest>,
    settings: Settings,
    in_flight: Arc<InFlight>,
    last_response: Arc<LastResponse>,
    throttle: Arc<Throttle>,
    close_reason: Arc<OnceLock<String>>,
) {
    let (read_half, write_half) = tokio::io::split(stream);
    let reason = tokio::select! {
        reason = write_requests(write_half, &mut queue, &settings.client_id, &in_flight, &throttle) => reason,
        reason = read_responses(read_half, &in_flight, &last_response, &throttle, &settings.cluster_state.throttles) => reason,
    };
    // Set the reason first, because callers read it as soon as their channel closes.
    if let Err(unused) = close_reason.set(reason) {
        tracing::debug!(reason = unused, "a connection to Kafka was closed twice");
    }
    in_flight.lock().clear();
}

/// Writes requests until that fails, and returns the reason.
async fn write_requests(
    mut stream: impl AsyncWrite + Unpin,
    queue: &mut mpsc::Receiver<QueuedRequest>,
    client_id: &str,
    in_flight: &InFlight,
    throttle: &Throttle,
) -> String {
    let mut correlation_id = 0_i32;
    while let Some(request) = queue.recv().await {
        let throttle_time = throttle.remaining();
        if !throttle_time.is_zero() {
            sleep(throttle_time).await;
        }
        if request.respond_to.is_closed() {
            continue;
        }
        correlation_id = correlation_id.wrapping_add(1);
        let mut framed = match frame_header(
            request.api as i16,
            request.version,
            correlation_id,
            client_id,
            request.body.len(),
        ) {
            Ok(header) => header.chain(request.body),
            Err(reason) => return reason,
        };
        in_flight.lock().insert(
            correlation_id,
            (request.api, request.version, request.respond_to),
        );
        if let Err(error) = stream.write_all_buf(&mut framed).await {
            return error.to_string();
        }
        if let Err(error) = stream.flush().await {
            return error.to_string();
        }
    }
    "it is no longer in use".into()
}

/// Reads responses until that fails, and returns the reason.
async fn read_responses(
    mut stream: impl AsyncRead + Unpin,
    in_flight: &InFlight,
    last_response: &LastResponse,
    connection_throttle: &Throttle,
    cluster_throttles: &Throttles,
) -> String {
    let max_size = |correlation_id| match in_flight.lock().get(&correlation_id) {
        Some((ApiKey::Fetch, ..)) => MAX_FETCH_RESPONSE_BYTES,
        _ => MAX_RESPONSE_BYTES,
    };
    loop {
        let (correlation_id, response) = match read_frame(&mut stream, max_size).await {
            Ok(read) => read,
            Err(error) => return error.to_string(),
        };
        let Some((api, version, respond_to)) = in_flight.lock().remove(&correlation_id) else {
            return format!("received a response with unknown correlation ID {correlation_id}");
        };
        *last_response.lock() = tokio::time::Instant::now();
        let time = throttle_time_of(&response, api, version);
        connection_throttle.record(time);
        cluster_throttles.record(api, time);
        // Sending fails if the caller was dropped, which discards the response.
        drop(respond_to.send(response));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_connection_counts_as_closed() {
        let (stream, _broker) = tokio::io::duplex(1);
        let (address, settings) = (Address::new("broker", 1), Settings::plaintext("broker:1"));
        let connection =
            BrokerConnection::start(&address, &settings, Box::new(stream), BTreeMap::new());
        for is_open in [true, false] {
            *connection.last_response.lock() -= Duration::from_secs(100);
            assert_eq!(connection.is_open(), is_open);
        }
    }
}
