//! Fault-injecting TCP proxies. The Kafka proxy parses just enough of the protocol to hold a chosen
//! request or response, and can add random delays. Both it and the API server proxy can be frozen
//! to simulate a network partition.

use super::SeededRng;
use super::ports::free_port;
use flate2::read::GzDecoder;
use memchr::memmem;
use redrive_kafka::TopicId;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

// The API keys of the requests that tests hold or measure.
pub const PRODUCE: i16 = 0;
pub const FETCH: i16 = 1;
pub const LIST_OFFSETS: i16 = 2;
pub const METADATA: i16 = 3;
pub const OFFSET_FETCH: i16 = 9;
pub const API_VERSIONS: i16 = 18;
pub const CREATE_TOPICS: i16 = 19;
pub const INIT_PRODUCER_ID: i16 = 22;
pub const ADD_PARTITIONS_TO_TXN: i16 = 24;
pub const END_TXN: i16 = 26;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Request,
    Response,
}

/// Selects the `nth` request (counting from 1) with this API key whose bytes include all of
/// `contains`, or its response. A request with replayed records has no transactional ID, and names
/// its topic by ID, so select it by the records' headers.
#[derive(Clone, Debug)]
pub struct Gate {
    pub api: i16,
    pub contains: Vec<String>,
    pub nth: u32,
    pub side: Side,
}

struct GateState {
    gate: Gate,
    /// The number of the last matching request to hold.
    last: u32,
    match_count: Mutex<u32>,
    held: watch::Sender<bool>,
    /// `None` while the gate is closed.
    fate: watch::Sender<Option<Fate>>,
}

/// What becomes of the frames that a gate holds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Released,
    Discarded,
}

impl GateState {
    /// Counts the request if it matches, and returns whether to hold it.
    fn should_hold(&self, api: i16, frame: &[u8]) -> bool {
        if api != self.gate.api {
            return false;
        }
        let content = with_decompressed(frame);
        let contains = |text: &String| memmem::find(&content, text.as_bytes()).is_some();
        if !self.gate.contains.iter().all(contains) {
            return false;
        }

        let mut match_count = self.match_count.lock().expect("no panic while locked");
        *match_count += 1;
        (self.gate.nth..=self.last).contains(&match_count)
    }

    /// An error ends the frame's connection.
    async fn hold(&self) -> io::Result<()> {
        let mut fate = self.fate.subscribe();
        let is_open = fate.borrow().is_some();
        self.held.send_replace(true);
        if is_open {
            return Ok(());
        }

        let fate = fate.wait_for(Option::is_some).await;
        if fate.is_ok_and(|fate| *fate == Some(Fate::Discarded)) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        Ok(())
    }
}

/// Returns the frame followed by the content of its gzip batches, which is how ledger entries are
/// sent.
fn with_decompressed(frame: &[u8]) -> Vec<u8> {
    const GZIP_MAGIC: &[u8] = b"\x1f\x8b\x08";

    let mut content = frame.to_vec();
    for start in memmem::find_iter(frame, GZIP_MAGIC) {
        let mut records = Vec::new();
        // Other bytes can look like the start of gzip data by chance.
        if GzDecoder::new(&frame[start..])
            .read_to_end(&mut records)
            .is_ok()
        {
            content.extend(records);
        }
    }
    content
}

/// A handle to an installed gate. Dropping it releases the held request or response.
pub struct GateHandle(Arc<GateState>);

impl GateHandle {
    /// Waits until the request or response has arrived and is being held.
    pub async fn reached(&self) {
        let mut held = self.0.held.subscribe();
        let waited = tokio::time::timeout(super::WAIT_TIMEOUT, held.wait_for(|held| *held)).await;
        assert!(waited.is_ok(), "{:?} was never reached", self.0.gate);
    }

    pub fn release(&self) {
        self.open(Fate::Released);
    }

    /// Loses what is held now, and closes its connections. Later requests pass.
    pub fn discard(&self) {
        self.open(Fate::Discarded);
    }

    fn open(&self, fate: Fate) {
        self.0.fate.send_modify(|current| {
            current.get_or_insert(fate);
        });
    }
}

impl Drop for GateHandle {
    fn drop(&mut self) {
        self.release();
    }
}

type Gates = Arc<Mutex<Vec<Arc<GateState>>>>;

enum Delay {
    /// A third of the frames wait for up to this long.
    Random(SeededRng, Duration),
    /// Every response waits, one after the other on each connection.
    Responses(Duration),
}

type Delays = Arc<Mutex<Option<Delay>>>;

/// Request counts by API key.
type RequestCounts = Arc<Mutex<BTreeMap<i16, usize>>>;

/// Counts the bytes that the brokers send in response to fetches of one topic.
#[derive(Clone, Default)]
pub struct Meter(Arc<AtomicUsize>);

impl Meter {
    /// Returns the bytes since the last call.
    pub fn take(&self) -> usize {
        self.0.swap(0, Ordering::Relaxed)
    }
}

type Meters = Arc<Mutex<HashMap<TopicId, Meter>>>;

pub struct KafkaProxy {
    pub ports: Vec<u16>,
    gates: Gates,
    counts: RequestCounts,
    meters: Meters,
    response_bytes: Arc<AtomicUsize>,
    delays: Delays,
    /// While this is false, no traffic passes in either direction.
    open: Arc<watch::Sender<bool>>,
}

impl KafkaProxy {
    /// Starts a listener for each broker port.
    pub fn start(brokers: Vec<u16>) -> Self {
        let gates = Gates::default();
        let counts = RequestCounts::default();
        let meters = Meters::default();
        let response_bytes = Arc::new(AtomicUsize::new(0));
        let delays = Delays::default();
        let open = Arc::new(watch::Sender::new(true));
        let mut ports = Vec::new();
        for broker in brokers {
            let faults = Faults {
                gates: gates.clone(),
                counts: counts.clone(),
                meters: meters.clone(),
                response_bytes: response_bytes.clone(),
                delays: delays.clone(),
                open: open.subscribe(),
            };
            // The listener keeps the sender alive, so that a frozen proxy stays frozen after it is
            // dropped.
            let open = open.clone();
            ports.push(serve(move |client| {
                proxy_kafka(
                    client,
                    broker,
                    Faults {
                        open: open.subscribe(),
                        ..faults.clone()
                    },
                )
            }));
        }
        Self {
            ports,
            gates,
            counts,
            meters,
            response_bytes,
            delays,
            open,
        }
    }

    /// Returns the number of requests since the last call, by API key.
    pub fn take_request_counts(&self) -> BTreeMap<i16, usize> {
        std::mem::take(&mut self.counts.lock().expect("no panic while locked"))
    }

    /// Returns the size of all responses since the last call.
    pub fn take_response_bytes(&self) -> usize {
        self.response_bytes.swap(0, Ordering::Relaxed)
    }

    pub fn meter(&self, topic: TopicId) -> Meter {
        self.meters
            .lock()
            .expect("no panic while locked")
            .entry(topic)
            .or_default()
            .clone()
    }

    /// Delays a random third of all requests and responses by up to `max_delay` each.
    pub fn start_delays(&self, rng: &mut SeededRng, max_delay: Duration) {
        *self.delays.lock().expect("no panic while locked") =
            Some(Delay::Random(rng.fork(), max_delay));
    }

    /// Makes the brokers take this long for each response.
    pub fn slow_down(&self, delay: Duration) {
        *self.delays.lock().expect("no panic while locked") = Some(Delay::Responses(delay));
    }

    pub fn stop_delays(&self) {
        *self.delays.lock().expect("no panic while locked") = None;
    }

    /// Holds one request. The client retries it after five seconds, and the retry passes.
    pub fn hold(&self, gate: Gate) -> GateHandle {
        self.hold_through(gate.nth, gate)
    }

    /// Also holds each later request that matches, so the test can take any time.
    pub fn hold_with_retries(&self, gate: Gate) -> GateHandle {
        self.hold_through(u32::MAX, gate)
    }

    fn hold_through(&self, last: u32, gate: Gate) -> GateHandle {
        let state = GateState {
            gate,
            last,
            match_count: Mutex::new(0),
            held: watch::Sender::new(false),
            fate: watch::Sender::new(None),
        };
        let state = Arc::new(state);
        self.gates
            .lock()
            .expect("no panic while locked")
            .push(state.clone());
        GateHandle(state)
    }

    /// Blocks all traffic without closing connections, like a network partition.
    pub fn freeze(&self) {
        self.open.send_replace(false);
    }

    pub fn thaw(&self) {
        self.open.send_replace(true);
    }
}

/// Forwards bytes to the API server, except while frozen.
pub struct ApiProxy {
    pub port: u16,
    open: Arc<watch::Sender<bool>>,
}

impl ApiProxy {
    pub fn start(server: u16) -> Self {
        let open = Arc::new(watch::Sender::new(true));
        let listener_open = open.clone();
        Self {
            port: serve(move |client| proxy_bytes(client, server, listener_open.subscribe())),
            open,
        }
    }

    pub fn freeze(&self) {
        self.open.send_replace(false);
    }

    pub fn thaw(&self) {
        self.open.send_replace(true);
    }
}

/// Listens on a free port and returns it. The listener needs its own thread because every test has
/// a separate runtime.
fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> u16
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let port = free_port();
    let (ready, started) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        runtime.block_on(async move {
            let listener = TcpListener::bind(("127.0.0.1", port))
                .await
                .expect("a port for the proxy");
            ready.send(()).expect("the test waits");
            while let Ok((client, _)) = listener.accept().await {
                let connection = handle(client);
                // Both peers notice a broken connection, so the proxy need not report it.
                tokio::spawn(async move { drop(connection.await) });
            }
        });
    });
    started.recv().expect("the proxy starts");
    port
}

async fn proxy_bytes(
    client: TcpStream,
    server: u16,
    open: watch::Receiver<bool>,
) -> io::Result<()> {
    let server = TcpStream::connect(("127.0.0.1", server)).await?;
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    tokio::select! {
        result = copy(from_client, to_server, open.clone()) => result,
        result = copy(from_server, to_client, open) => result,
    }
}

async fn copy(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut open: watch::Receiver<bool>,
) -> io::Result<()> {
    let mut bytes = vec![0; 64 * 1024];
    loop {
        let count = from.read(&mut bytes).await?;
        if count == 0 {
            return Ok(());
        }
        until_open(&mut open).await;
        to.write_all(&bytes[..count]).await?;
    }
}

async fn until_open(open: &mut watch::Receiver<bool>) {
    // An error means that the test has finished, so there is no reason to keep blocking.
    let _ = open.wait_for(|open| *open).await;
}

/// One connection's view of the faults to inject.
#[derive(Clone)]
struct Faults {
    gates: Gates,
    counts: RequestCounts,
    meters: Meters,
    response_bytes: Arc<AtomicUsize>,
    delays: Delays,
    open: watch::Receiver<bool>,
}

impl Faults {
    /// Waits out any delay and any freeze.
    async fn delay_frame(&mut self, side: Side) {
        let delay = self.next_delay(side);
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        until_open(&mut self.open).await;
    }

    /// Redrive fetches one topic in each request, and names it by ID.
    fn meter_of(&self, fetch: &[u8]) -> Option<Meter> {
        let meters = self.meters.lock().expect("no panic while locked");
        fetch
            .windows(16)
            .find_map(|window| meters.get(&TopicId::from_slice(window).ok()?).cloned())
    }

    fn next_delay(&self, side: Side) -> Duration {
        let mut delays = self.delays.lock().expect("no panic while locked");
        match delays.as_mut() {
            Some(Delay::Random(rng, max_delay)) => {
                if rng.below(3) == 0 {
                    rng.up_to(*max_delay)
                } else {
                    Duration::ZERO
                }
            }
            Some(Delay::Responses(delay)) if side == Side::Response => *delay,
            _ => Duration::ZERO,
        }
    }
}

/// What is waiting for a response, by correlation ID.
#[derive(Default)]
struct InFlight {
    gates: HashMap<i32, Arc<GateState>>,
    meters: HashMap<i32, Meter>,
}

async fn proxy_kafka(client: TcpStream, broker: u16, faults: Faults) -> io::Result<()> {
    let broker = TcpStream::connect(("127.0.0.1", broker)).await?;
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;
    let (from_client, to_client) = client.into_split();
    let (from_broker, to_broker) = broker.into_split();
    let in_flight = Mutex::default();
    let requests = proxy_requests(from_client, to_broker, &in_flight, faults.clone());
    let responses = proxy_responses(from_broker, to_client, &in_flight, faults);
    tokio::select! {
        result = requests => result,
        result = responses => result,
    }
}

async fn read_frame(from: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let length = from.read_i32().await?;
    let mut frame = vec![0; usize::try_from(length).unwrap_or(0)];
    from.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn write_frame(to: &mut OwnedWriteHalf, frame: &[u8]) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(frame.len() + 4);
    bytes.extend(i32::try_from(frame.len()).unwrap_or(0).to_be_bytes());
    bytes.extend(frame);
    to.write_all(&bytes).await
}

async fn proxy_requests(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    in_flight: &Mutex<InFlight>,
    mut faults: Faults,
) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut from).await?;
        let api = i16::from_be_bytes([frame[0], frame[1]]);
        let correlation_id = i32::from_be_bytes([frame[4], frame[5], frame[6], frame[7]]);
        *faults
            .counts
            .lock()
            .expect("no panic while locked")
            .entry(api)
            .or_default() += 1;
        if api == FETCH
            && let Some(meter) = faults.meter_of(&frame)
        {
            in_flight
                .lock()
                .expect("no panic while locked")
                .meters
                .insert(correlation_id, meter);
        }
        let gates: Vec<_> = faults.gates.lock().expect("no panic while locked").clone();
        for gate in gates.iter().filter(|gate| gate.should_hold(api, &frame)) {
            match gate.gate.side {
                Side::Request => gate.hold().await?,
                Side::Response => {
                    in_flight
                        .lock()
                        .expect("no panic while locked")
                        .gates
                        .insert(correlation_id, gate.clone());
                }
            }
        }
        faults.delay_frame(Side::Request).await;
        write_frame(&mut to, &frame).await?;
    }
}

async fn proxy_responses(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    in_flight: &Mutex<InFlight>,
    mut faults: Faults,
) -> io::Result<()> {
    loop {
        let frame = read_frame(&mut from).await?;
        let correlation_id = i32::from_be_bytes([frame[0], frame[1], frame[2], frame[3]]);
        faults
            .response_bytes
            .fetch_add(frame.len(), Ordering::Relaxed);
        if let Some(meter) = in_flight
            .lock()
            .expect("no panic while locked")
            .meters
            .remove(&correlation_id)
        {
            meter.0.fetch_add(frame.len(), Ordering::Relaxed);
        }
        let gate = in_flight
            .lock()
            .expect("no panic while locked")
            .gates
            .remove(&correlation_id);
        if let Some(gate) = gate {
            gate.hold().await?;
        }
        faults.delay_frame(Side::Response).await;
        write_frame(&mut to, &frame).await?;
    }
}
