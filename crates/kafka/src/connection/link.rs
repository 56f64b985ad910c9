//! One connection to one broker. Requests go out as they come, several at a time; answers find their callers by
//! correlation id.
//!
//! One task owns the stream and alone reads and writes it, frame by frame. A caller only holds the end of a channel, so
//! that dropping its future leaves the stream as it is: an answer nobody waits for is read and forgotten.

use bytes::{Bytes, BytesMut};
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

use super::call::{Call, FIRST_VERSION, frame, read_answer};
use super::frame::{MOST_AT_FIRST, MOST_RECORDS, read_frame};
use super::open_error::OpenError;
use super::sasl::Proof;
use super::throttle::{self, Throttle, Throttles};
use super::transport::{Address, Transport, open};
use super::{ConnectionError, Deadline, sasl, tls};
use crate::settings::{Sasl, Settings};

/// The same for answers without records.
const MOST_FACTS: u64 = 32 << 20;
/// Requests that may wait for the stream before a caller has to.
const QUEUE: usize = 64;
/// How long a broker may take to accept a connection and say what it speaks.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The answer to ApiVersions of a broker that does not know the version asked for.
const UNSUPPORTED_VERSION: i16 = 35;

const WANTS_CERTIFICATE: &str = "this listener wants a client certificate: set spec.kafka.tls.clientSecret (in a bindingSecret, \
    ssl.keystore.crt and ssl.keystore.key)";

type Answered = oneshot::Sender<Bytes>;
/// What was asked, and in which version, by correlation id.
type Unanswered = HashMap<i32, (ApiKey, i16, Answered)>;
type Waiting = Mutex<Unanswered>;

struct Request {
    api: ApiKey,
    version: i16,
    body: BytesMut,
    answered: Answered,
}

#[derive(Debug)]
pub struct Link {
    address: Address,
    /// The versions the broker speaks, first and last, by API key.
    versions: BTreeMap<i16, (i16, i16)>,
    requests: mpsc::Sender<Request>,
    /// Requests without an answer yet, also those whose callers are gone.
    waiting: Arc<Waiting>,
    /// The broker reads nothing from this connection until it is over.
    throttle: Arc<Throttle>,
    /// Why it ended, once it has.
    ended: Arc<OnceLock<String>>,
    /// When the broker wants to hear again who we are (KIP-368): a new connection says so.
    old_from: Option<Instant>,
}

impl Link {
    /// Connects and agrees on versions, within the connect time-out and the deadline.
    pub async fn open(address: &Address, settings: &Settings, deadline: Deadline) -> Result<Link, ConnectionError> {
        let proof = match &settings.sasl {
            Some(sasl) => Some(Proof::find(sasl).await?),
            None => None,
        };
        let deadline = deadline.sooner(CONNECT_TIMEOUT);
        let began = Instant::now();
        let opening = async {
            let mut stream =
                open(address, settings.tls.as_ref()).await.map_err(|error| failed(address, settings, error))?;
            let versions = agree_on_versions(&mut stream, address, settings).await?;
            let lifetime = match &proof {
                Some(proof) => sasl::authenticate(&mut stream, address, &settings.client_id, proof).await?,
                None => None,
            };
            let old_from = lifetime.map(|lifetime| began + lifetime.mul_f64(0.8));
            Ok(Self { old_from, ..Self::start(address, settings, stream, versions) })
        };
        match timeout_at(deadline.into(), opening).await {
            Ok(Err(refused @ ConnectionError::Authenticate { .. })) => {
                forget_token(settings).await;
                Err(refused)
            }
            Ok(opened) => opened,
            Err(_) => Err(too_slow(address)),
        }
    }

    fn start(
        address: &Address,
        settings: &Settings,
        stream: Box<dyn Transport>,
        versions: BTreeMap<i16, (i16, i16)>,
    ) -> Link {
        let (requests, queue) = mpsc::channel(QUEUE);
        let ended = Arc::new(OnceLock::new());
        let waiting = Arc::new(Waiting::default());
        let throttle = Arc::new(Throttle::default());
        tokio::spawn(serve(stream, queue, settings.clone(), waiting.clone(), throttle.clone(), ended.clone()));
        Link { address: address.clone(), versions, requests, waiting, throttle, ended, old_from: None }
    }

    /// For how long the broker still reads nothing from it.
    pub fn muted(&self) -> Duration {
        self.throttle.remaining()
    }

    pub fn unanswered(&self) -> usize {
        locked(&self.waiting).len()
    }

    pub fn is_open(&self) -> bool {
        !self.requests.is_closed() && self.old_from.is_none_or(|old| Instant::now() < old)
    }

    /// Sends one request and waits for its answer. Nothing is sent any more once the caller is gone. Throttle times do not
    /// count as silence: they put the deadline off.
    pub async fn ask<C: Call>(&self, call: &C, deadline: Deadline) -> Result<C::Answer, ConnectionError> {
        let version = self.agreed_version::<C>()?;
        let mut body = BytesMut::new();
        call.write(&mut body, version).map_err(|reason| ConnectionError::WriteRequest { api: C::name(), reason })?;
        let began = Instant::now();
        let mut exchange = std::pin::pin!(self.exchange(C::API, version, body));
        let answer = loop {
            let until = self.throttle.extend(deadline.into());
            match timeout_at(until, &mut exchange).await {
                Ok(answer) => break answer?,
                Err(_) if self.throttle.extend(until) > until => {}
                Err(_) => return Err(self.no_answer::<C>(began.elapsed())),
            }
        };
        read_answer::<C>(answer, version).map_err(|reason| self.unreadable::<C>(reason))
    }

    async fn exchange(&self, api: ApiKey, version: i16, body: BytesMut) -> Result<Bytes, ConnectionError> {
        let (answered, answer) = oneshot::channel();
        let request = Request { api, version, body, answered };
        self.requests.send(request).await.map_err(|_| self.broken())?;
        answer.await.map_err(|_| self.broken())
    }

    fn agreed_version<C: Call>(&self) -> Result<i16, ConnectionError> {
        let offered = self.versions.get(&(C::API as i16)).copied();
        agree(offered, C::VERSIONS).ok_or_else(|| ConnectionError::AgreeVersion {
            address: self.address.to_string(),
            api: C::name(),
            offered: offered.map_or("no version".into(), |(first, last)| format!("versions {first} to {last}")),
            known: format!("{} to {}", C::VERSIONS.0, C::VERSIONS.1),
        })
    }

    fn broken(&self) -> ConnectionError {
        let reason = self.ended.get().cloned().unwrap_or_else(|| "it was closed".into());
        ConnectionError::KeepConnection { address: self.address.to_string(), reason }
    }

    fn no_answer<C: Call>(&self, after: Duration) -> ConnectionError {
        ConnectionError::AwaitAnswer { address: self.address.to_string(), api: C::name(), after }
    }

    fn unreadable<C: Call>(&self, reason: String) -> ConnectionError {
        ConnectionError::ReadAnswer { address: self.address.to_string(), api: C::name(), reason }
    }
}

/// Without the time it took, which is another one at each attempt.
pub fn too_slow(address: &Address) -> ConnectionError {
    ConnectionError::ReachBroker { address: address.to_string(), reason: "it takes too long to connect".into() }
}

/// A token may have been taken back before its time.
async fn forget_token(settings: &Settings) {
    if let Some(Sasl::Token(issuer)) = &settings.sasl {
        issuer.forget().await;
    }
}

fn failed(address: &Address, settings: &Settings, error: OpenError) -> ConnectionError {
    let (address, reason) = (address.to_string(), error.to_string());
    match error {
        OpenError::Connect(_) => ConnectionError::ReachBroker { address, reason },
        OpenError::Trust(_) => ConnectionError::TrustBroker { address, reason },
        OpenError::ShowCertificate(_) if settings.tls.as_ref().is_some_and(|tls| tls.identity.is_none()) => {
            ConnectionError::Authenticate { address, reason: WANTS_CERTIFICATE.into() }
        }
        OpenError::BeTrusted(_) | OpenError::ShowCertificate(_) => ConnectionError::Authenticate { address, reason },
    }
}

/// The first exchange broke: a broker that wants a client certificate says so only here.
fn broken_at_first(address: &Address, settings: &Settings, error: io::Error) -> ConnectionError {
    let alert = matches!(tls::rustls_error(&error), Some(rustls::Error::AlertReceived(_)));
    failed(address, settings, if alert { tls::explain(error) } else { OpenError::Connect(error) })
}

/// The highest version both sides know.
fn agree(offered: Option<(i16, i16)>, known: (i16, i16)) -> Option<i16> {
    let (first, last) = offered?;
    let version = last.min(known.1);
    (version >= first.max(known.0)).then_some(version)
}

/// The first exchange of a connection, before any other request.
async fn agree_on_versions(
    stream: &mut Box<dyn Transport>,
    address: &Address,
    settings: &Settings,
) -> Result<BTreeMap<i16, (i16, i16)>, ConnectionError> {
    let api = ApiVersionsRequest::name();
    let unreadable =
        |reason: String| ConnectionError::ReadAnswer { address: address.to_string(), api: api.clone(), reason };
    let broken = |error: io::Error| broken_at_first(address, settings, error);
    let request = versions_request(&settings.client_id)
        .map_err(|reason| ConnectionError::WriteRequest { api: api.clone(), reason })?;
    stream.write_all(&request).await.map_err(broken)?;
    stream.flush().await.map_err(broken)?;
    let (_, answer) = read_frame(stream, |_| MOST_AT_FIRST).await.map_err(broken)?;
    if answer.starts_with(&UNSUPPORTED_VERSION.to_be_bytes()) {
        return Err(ConnectionError::AgreeVersion {
            address: address.to_string(),
            api,
            offered: "a version older than Kafka 2.4's".into(),
            known: FIRST_VERSION.to_string(),
        });
    }
    settings.heard.throttles.asking.note(throttle::time_in(&answer, ApiKey::ApiVersions, FIRST_VERSION));
    let answer = read_answer::<ApiVersionsRequest>(answer, FIRST_VERSION).map_err(unreadable)?;
    spoken(&answer).map_err(unreadable)
}

fn spoken(answer: &ApiVersionsResponse) -> Result<BTreeMap<i16, (i16, i16)>, String> {
    match answer.error_code {
        0 => Ok(answer.api_keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect()),
        code => Err(format!("it carries error {code}")),
    }
}

fn versions_request(client_id: &str) -> Result<BytesMut, String> {
    let mut body = BytesMut::new();
    api_versions().write(&mut body, FIRST_VERSION)?;
    frame(ApiVersionsRequest::API as i16, FIRST_VERSION, 0, client_id, &body)
}

/// Says who we are, as KIP-511 wants it.
pub fn api_versions() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("redrive"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

/// Owns the stream until it breaks or the last user of the link is gone, then lets all waiting callers know, by dropping what they wait for.
async fn serve(
    stream: Box<dyn Transport>,
    mut queue: mpsc::Receiver<Request>,
    settings: Settings,
    waiting: Arc<Waiting>,
    throttle: Arc<Throttle>,
    ended: Arc<OnceLock<String>>,
) {
    let (reading, writing) = tokio::io::split(stream);
    let reason = tokio::select! {
        reason = write_requests(writing, &mut queue, &settings.client_id, &waiting, &throttle) => reason,
        reason = read_answers(reading, &waiting, &throttle, &settings.heard.throttles) => reason,
    };
    // The reason first: callers look for it as soon as their channel closes.
    if let Err(unused) = ended.set(reason) {
        tracing::debug!(reason = unused, "a connection to Kafka ended twice");
    }
    locked(&waiting).clear();
}

/// Ends with the reason why no more can be written.
async fn write_requests(
    mut stream: impl AsyncWrite + Unpin,
    queue: &mut mpsc::Receiver<Request>,
    client_id: &str,
    waiting: &Waiting,
    throttle: &Throttle,
) -> String {
    let mut correlation = 0_i32;
    while let Some(request) = queue.recv().await {
        let muted = throttle.remaining();
        if !muted.is_zero() {
            sleep(muted).await;
        }
        if request.answered.is_closed() {
            continue;
        }
        correlation = correlation.wrapping_add(1);
        let framed = match frame(request.api as i16, request.version, correlation, client_id, &request.body) {
            Ok(framed) => framed,
            Err(reason) => return reason,
        };
        locked(waiting).insert(correlation, (request.api, request.version, request.answered));
        if let Err(error) = stream.write_all(&framed).await {
            return error.to_string();
        }
        if let Err(error) = stream.flush().await {
            return error.to_string();
        }
    }
    "nobody uses it any more".into()
}

/// Ends with the reason why no more can be read.
async fn read_answers(
    mut stream: impl AsyncRead + Unpin,
    waiting: &Waiting,
    own: &Throttle,
    all: &Throttles,
) -> String {
    let most = |correlation| match locked(waiting).get(&correlation) {
        Some((ApiKey::Fetch, ..)) => MOST_RECORDS,
        _ => MOST_FACTS,
    };
    loop {
        let (correlation, answer) = match read_frame(&mut stream, most).await {
            Ok(read) => read,
            Err(error) => return error.to_string(),
        };
        let Some((api, version, answered)) = locked(waiting).remove(&correlation) else {
            return format!("an answer came to request {correlation}, which was never made");
        };
        let time = throttle::time_in(&answer, api, version);
        own.note(time);
        all.note(api, time);
        // The caller may have gone meanwhile; its answer then goes too.
        drop(answered.send(answer));
    }
}

fn locked(waiting: &Waiting) -> parking_lot::MutexGuard<'_, Unanswered> {
    waiting.lock()
}
