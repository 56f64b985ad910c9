//! The simulated network between operators and brokers. As with TCP, order is preserved only within
//! a connection.

use super::kafka::Kafka;
use super::kafka::wire::api_key;
use super::rng::Rng;
use super::system::{Millis, now};
use bytes::Bytes;
use kafka_protocol::messages::ApiKey::{EndTxn, Produce};
use redrive::kafka::connection::{NETWORK, Transport};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

type Responses = UnboundedSender<Bytes>;

thread_local! {
    /// The broker port and response channel of each connection, indexed by connection ID. A closed
    /// one has no channel.
    static PEERS: RefCell<Vec<(u16, Option<Responses>)>> = const { RefCell::new(Vec::new()) };
    static WRITTEN: RefCell<Vec<(usize, Bytes)>> = const { RefCell::new(Vec::new()) };
}

/// A fault that affects one request or its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NetworkFault {
    LostRequest,
    DelayedRequest,
    /// The client sees its connection close, but the request still arrives after a delay.
    OrphanedRequest,
    LostResponse,
    DelayedResponse,
    DuplicateResponse,
    /// Requests still arrive but responses do not, and the client sees no error.
    HalfOpen,
}

pub struct InFlightRequest {
    connection: usize,
    term: u64,
    pub frame: Bytes,
    /// The injected fault, and the delay for faults that have one.
    pub fault: Option<(NetworkFault, Millis)>,
}

/// Holds back a commit from a closed connection. It is harmful only if it arrives during a
/// subsequent transaction, which random delays almost never achieve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OrphanedCommit {
    None,
    Next,
    /// The commit is held on this connection until another record batch is written.
    Held(usize),
}

#[derive(Default)]
struct Connection {
    requests: VecDeque<(Millis, InFlightRequest)>,
    responses: VecDeque<(Millis, Bytes)>,
    muted_until: Millis,
    is_half_open: bool,
}

pub struct Network {
    connections: Vec<Connection>,
    /// The connections with a request or response in flight.
    busy: Vec<usize>,
    pub latency: Millis,
    pub requests: u64,
    /// The number of requests, by API key.
    pub request_counts: BTreeMap<i16, usize>,
    /// When a fault last delayed a request.
    pub last_delayed_at: Millis,
    /// A checksum of every request and response, and of when each request was served.
    pub checksum: u32,
    orphaned_commit: OrphanedCommit,
    rng: Rng,
}

impl Network {
    pub fn new(latency: Millis, rng: Rng) -> Self {
        NETWORK
            .set(connect)
            .expect("a process has only one network");
        Self {
            connections: Vec::new(),
            busy: Vec::new(),
            latency,
            requests: 0,
            request_counts: BTreeMap::new(),
            last_delayed_at: -1,
            checksum: 0,
            orphaned_commit: OrphanedCommit::None,
            rng,
        }
    }

    pub fn connections_opened(&self) -> usize {
        self.connections.len()
    }

    pub fn hold_next_commit(&mut self) {
        self.orphaned_commit = OrphanedCommit::Next;
    }

    fn hold_commit(&mut self, request: &mut InFlightRequest) {
        const MAX_DELAY: Millis = 5000;
        if self.orphaned_commit == OrphanedCommit::Next && api_key(&request.frame) == EndTxn {
            request.fault = Some((NetworkFault::OrphanedRequest, MAX_DELAY));
            self.orphaned_commit = OrphanedCommit::Held(request.connection);
        }
    }

    fn release_commit(&mut self) {
        if let OrphanedCommit::Held(id) = self.orphaned_commit
            && self.rng.one_in(2)
        {
            self.connections[id]
                .requests
                .iter_mut()
                .for_each(|(due, _)| *due = now());
            self.orphaned_commit = OrphanedCommit::None;
        }
    }

    /// Takes the requests that the most recently run operator wrote to its sockets.
    pub fn take_written(term: u64) -> Vec<InFlightRequest> {
        WRITTEN
            .take()
            .into_iter()
            .map(|(connection, frame)| InFlightRequest {
                connection,
                term,
                frame,
                fault: None,
            })
            .collect()
    }

    pub fn send(&mut self, mut request: InFlightRequest) {
        let id = request.connection;
        if PEERS.with_borrow(|peers| peers[id].1.is_none()) {
            return;
        }
        self.hold_commit(&mut request);
        if matches!(
            request.fault,
            Some((NetworkFault::LostRequest | NetworkFault::OrphanedRequest, _))
        ) {
            disconnect(id);
        }
        let delay = match request.fault {
            Some((NetworkFault::LostRequest, _)) => return,
            Some((NetworkFault::DelayedRequest | NetworkFault::OrphanedRequest, delay)) => {
                self.last_delayed_at = now();
                delay
            }
            _ => {
                self.latency
                    * if self.rng.one_in(12) {
                        self.rng.within(2..6)
                    } else {
                        1
                    }
            }
        };
        self.connections
            .resize_with(self.connections.len().max(id + 1), Connection::default);
        self.connections[id]
            .requests
            .push_back((now() + delay, request));
        if !self.busy.contains(&id) {
            self.busy.insert(self.rng.index(self.busy.len() + 1), id);
        }
    }

    /// Delivers the requests and responses that are due.
    pub fn advance(&mut self, kafka: &mut Kafka) {
        for id in self.busy.clone() {
            while let Some(request) = self.connections[id].next_request() {
                self.serve(request, kafka);
            }
            while let Some(response) = take_due(&mut self.connections[id].responses) {
                let is_delivered = PEERS.with_borrow(|peers| {
                    peers[id]
                        .1
                        .as_ref()
                        .is_some_and(|sender| sender.send(response).is_ok())
                });
                if !is_delivered {
                    disconnect(id);
                }
            }
        }
        self.busy.retain(|id| self.connections[*id].due().is_some());
    }

    fn serve(
        &mut self,
        InFlightRequest {
            connection: id,
            term,
            frame,
            fault,
        }: InFlightRequest,
        kafka: &mut Kafka,
    ) {
        let broker = i32::from(PEERS.with_borrow(|peers| peers[id].0) - kafka.address.1);
        if !kafka.is_up(broker) {
            return disconnect(id);
        }
        let response = kafka.handle(broker, term, &frame);
        let connection = &mut self.connections[id];
        self.requests += 1;
        *self
            .request_counts
            .entry(api_key(&frame) as i16)
            .or_default() += 1;
        self.checksum = crc32c::crc32c_append(
            self.checksum,
            &[&now().to_be_bytes()[..], &frame, &response].concat(),
        );
        connection.muted_until = now() + Millis::from(kafka.throttle(api_key(&frame)));
        match fault {
            _ if connection.is_half_open => {}
            Some((NetworkFault::HalfOpen, _)) => connection.is_half_open = true,
            Some((NetworkFault::LostResponse, _)) => disconnect(id),
            Some((NetworkFault::DelayedResponse, delay)) => {
                connection.responses.push_back((now() + delay, response))
            }
            Some((NetworkFault::DuplicateResponse, _)) => connection
                .responses
                .extend([(now(), response.clone()), (now(), response)]),
            _ => connection.responses.push_back((now(), response)),
        }
        if api_key(&frame) == Produce {
            self.release_commit();
        }
    }

    /// Returns the time of the next delivery on each busy connection.
    pub fn due(&self) -> impl Iterator<Item = Millis> {
        self.busy
            .iter()
            .filter_map(|id| self.connections[*id].due())
    }

    pub fn disconnect_all(port: u16) {
        PEERS.with_borrow_mut(|peers| {
            peers
                .iter_mut()
                .filter(|peer| peer.0 == port)
                .for_each(|peer| peer.1 = None)
        });
    }
}

impl Connection {
    fn next_request(&mut self) -> Option<InFlightRequest> {
        if now() < self.muted_until {
            None
        } else {
            take_due(&mut self.requests)
        }
    }

    fn due(&self) -> Option<Millis> {
        let request = self
            .requests
            .front()
            .map(|(due, _)| self.muted_until.max(*due));
        request
            .into_iter()
            .chain(self.responses.front().map(|(due, _)| *due))
            .min()
    }
}

fn take_due<T>(queue: &mut VecDeque<(Millis, T)>) -> Option<T> {
    let (due, _) = queue.front()?;
    if *due > now() {
        return None;
    }
    queue.pop_front().map(|(_, item)| item)
}

fn disconnect(connection: usize) {
    PEERS.with_borrow_mut(|peers| peers[connection].1 = None);
}

fn connect(port: u16) -> Box<dyn Transport> {
    let (sender, responses) = unbounded_channel();
    let connection = PEERS.with_borrow(Vec::len);
    PEERS.with_borrow_mut(|peers| peers.push((port, Some(sender))));
    Box::new(Socket {
        connection,
        responses,
        unread: Bytes::new(),
    })
}

/// The client's end of a connection.
struct Socket {
    connection: usize,
    responses: UnboundedReceiver<Bytes>,
    unread: Bytes,
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread =
                ready!(self.responses.poll_recv(context)).ok_or(io::ErrorKind::ConnectionReset)?;
        }
        let length = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        frame: &[u8],
    ) -> Poll<io::Result<usize>> {
        WRITTEN.with_borrow_mut(|written| {
            written.push((self.connection, Bytes::copy_from_slice(frame)))
        });
        Poll::Ready(Ok(frame.len()))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let parts: Vec<&[u8]> = parts.iter().map(|part| &**part).collect();
        self.poll_write(context, &parts.concat())
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
