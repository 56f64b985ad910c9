//! The connections between operators and brokers. Each keeps its order, as TCP does; among them there is none.

use super::rng::Dice;
use super::kafka::Kafka;
use super::kafka::wire::api_of;
use super::system::{Millis, now};
use bytes::Bytes;
use kafka_protocol::messages::ApiKey::{EndTxn, Produce};
use redrive::kafka::connection::{NETWORK, Transport};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

thread_local! {
    /// Port and way back of every connection, by its number. No way back: it is cut.
    static PEERS: RefCell<Vec<(u16, Option<UnboundedSender<Bytes>>)>> = const { RefCell::new(Vec::new()) };
    static WRITTEN: RefCell<Vec<(usize, Bytes)>> = const { RefCell::new(Vec::new()) };
}

/// What happens to one request or to its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    LostRequest,
    LateRequest,
    /// The client sees its connection cut. The request arrives all the same, and late.
    StrayRequest,
    LostAnswer,
    LateAnswer,
    DoubledAnswer,
    /// Requests still arrive. No answer does, and nobody is told.
    HalfOpen,
}

pub struct Request {
    connection: usize,
    term: u64,
    pub frame: Bytes,
    /// With its delay, where it is one.
    pub mishap: Option<(Mishap, Millis)>,
}

/// A commit that outlives its connection does harm only within a later transaction. By chance alone it hardly ever arrives then.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StrayCommit {
    None,
    Next,
    /// On this connection, until a later batch is written.
    Held(usize),
}

#[derive(Default)]
struct Connection {
    requests: VecDeque<(Millis, Request)>,
    answers: VecDeque<(Millis, Bytes)>,
    muted_until: Millis,
    is_half_open: bool,
}

pub struct Network {
    connections: Vec<Connection>,
    /// Those with something on its way.
    busy: Vec<usize>,
    pub latency: Millis,
    pub requests: u64,
    /// When a fault last made a request late.
    pub last_held_up: Millis,
    /// Of every byte in either direction, and when it went.
    pub checksum: u32,
    stray_commit: StrayCommit,
    dice: Dice,
}

impl Network {
    pub fn new(latency: Millis, dice: Dice) -> Self {
        NETWORK.set(connect).expect("one network in a process");
        let (connections, busy, stray_commit) = (Vec::new(), Vec::new(), StrayCommit::None);
        Self { connections, busy, latency, requests: 0, last_held_up: -1, checksum: 0, stray_commit, dice }
    }

    pub fn hold_next_commit(&mut self) {
        self.stray_commit = StrayCommit::Next;
    }

    fn hold_commit(&mut self, request: &mut Request) {
        const AT_MOST: Millis = 5000;
        if self.stray_commit == StrayCommit::Next && api_of(&request.frame) == EndTxn {
            request.mishap = Some((Mishap::StrayRequest, AT_MOST));
            self.stray_commit = StrayCommit::Held(request.connection);
        }
    }

    fn release_commit(&mut self) {
        if let StrayCommit::Held(number) = self.stray_commit
            && self.dice.one_in(2)
        {
            self.connections[number].requests.iter_mut().for_each(|(due, _)| *due = now());
            self.stray_commit = StrayCommit::None;
        }
    }

    /// What the operator that ran last has written.
    pub fn take_written(term: u64) -> Vec<Request> {
        WRITTEN
            .take()
            .into_iter()
            .map(|(connection, frame)| Request { connection, term, frame, mishap: None })
            .collect()
    }

    pub fn send(&mut self, mut request: Request) {
        let number = request.connection;
        if PEERS.with_borrow(|peers| peers[number].1.is_none()) {
            return;
        }
        self.hold_commit(&mut request);
        if matches!(request.mishap, Some((Mishap::LostRequest | Mishap::StrayRequest, _))) {
            cut(number);
        }
        let delay = match request.mishap {
            Some((Mishap::LostRequest, _)) => return,
            Some((Mishap::LateRequest | Mishap::StrayRequest, delay)) => {
                self.last_held_up = now();
                delay
            }
            _ => self.latency * if self.dice.one_in(12) { self.dice.within(2..6) } else { 1 },
        };
        self.connections.resize_with(self.connections.len().max(number + 1), Connection::default);
        self.connections[number].requests.push_back((now() + delay, request));
        if !self.busy.contains(&number) {
            self.busy.insert(self.dice.index(self.busy.len() + 1), number);
        }
    }

    /// Delivers what is due.
    pub fn advance(&mut self, kafka: &mut Kafka) {
        for number in self.busy.clone() {
            while let Some(request) = self.connections[number].next_request() {
                self.serve(request, kafka);
            }
            while let Some(answer) = take_due(&mut self.connections[number].answers) {
                let is_heard =
                    PEERS.with_borrow(|peers| peers[number].1.as_ref().is_some_and(|to| to.send(answer).is_ok()));
                if !is_heard {
                    cut(number);
                }
            }
        }
        self.busy.retain(|number| self.connections[*number].due().is_some());
    }

    fn serve(&mut self, Request { connection: number, term, frame, mishap }: Request, kafka: &mut Kafka) {
        let broker = i32::from(PEERS.with_borrow(|peers| peers[number].0) - kafka.address.1);
        if !kafka.is_up(broker) {
            return cut(number);
        }
        let (answer, connection) = (kafka.answer(broker, term, &frame), &mut self.connections[number]);
        self.requests += 1;
        self.checksum = crc32c::crc32c_append(self.checksum, &[&now().to_be_bytes()[..], &frame, &answer].concat());
        connection.muted_until = now() + Millis::from(kafka.throttle(api_of(&frame)));
        match mishap {
            _ if connection.is_half_open => {}
            Some((Mishap::HalfOpen, _)) => connection.is_half_open = true,
            Some((Mishap::LostAnswer, _)) => cut(number),
            Some((Mishap::LateAnswer, delay)) => connection.answers.push_back((now() + delay, answer)),
            Some((Mishap::DoubledAnswer, _)) => connection.answers.extend([(now(), answer.clone()), (now(), answer)]),
            _ => connection.answers.push_back((now(), answer)),
        }
        if api_of(&frame) == Produce {
            self.release_commit();
        }
    }

    /// When each connection has something to deliver next.
    pub fn due(&self) -> impl Iterator<Item = Millis> {
        self.busy.iter().filter_map(|number| self.connections[*number].due())
    }

    pub fn cut_all(port: u16) {
        PEERS.with_borrow_mut(|peers| peers.iter_mut().filter(|peer| peer.0 == port).for_each(|peer| peer.1 = None));
    }
}

impl Connection {
    fn next_request(&mut self) -> Option<Request> {
        if now() < self.muted_until { None } else { take_due(&mut self.requests) }
    }

    fn due(&self) -> Option<Millis> {
        let request = self.requests.front().map(|(due, _)| self.muted_until.max(*due));
        request.into_iter().chain(self.answers.front().map(|(due, _)| *due)).min()
    }
}

fn take_due<T>(queue: &mut VecDeque<(Millis, T)>) -> Option<T> {
    queue.front().filter(|(due, _)| *due <= now())?;
    queue.pop_front().map(|(_, item)| item)
}

fn cut(connection: usize) {
    PEERS.with_borrow_mut(|peers| peers[connection].1 = None);
}

fn connect(port: u16) -> Box<dyn Transport> {
    let ((back, answers), connection) = (unbounded_channel(), PEERS.with_borrow(Vec::len));
    PEERS.with_borrow_mut(|peers| peers.push((port, Some(back))));
    Box::new(Socket { connection, answers, unread: Bytes::new() })
}

/// The client's end.
struct Socket {
    connection: usize,
    answers: UnboundedReceiver<Bytes>,
    unread: Bytes,
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() {
            self.unread = ready!(self.answers.poll_recv(context)).ok_or(io::ErrorKind::ConnectionReset)?;
        }
        let length = self.unread.len().min(into.remaining());
        into.put_slice(&self.unread.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, frame: &[u8]) -> Poll<io::Result<usize>> {
        WRITTEN.with_borrow_mut(|written| written.push((self.connection, Bytes::copy_from_slice(frame))));
        Poll::Ready(Ok(frame.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
