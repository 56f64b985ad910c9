//! Ports for whatever a test starts.
//!
//! They are below those that the system gives to outgoing connections, which might take one before it is used. Of those below, each
//! run of the tests has some to itself, as several may be going on.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{LazyLock, OnceLock};
use tokio::net::TcpSocket;

const FIRST: u16 = 10_000;
const OF_ONE_RUN: u16 = 2_000;
const RUNS: u16 = 10;

/// The first port of this run.
static OURS: LazyLock<u16> = LazyLock::new(|| {
    let from = std::process::id() as u16 % RUNS;
    let mut all = (0..RUNS).map(|run| FIRST + (from + run) % RUNS * OF_ONE_RUN);
    all.find(|first| reserve(*first)).expect("fewer runs of the tests at a time")
});
static NEXT: AtomicU16 = AtomicU16::new(0);

/// A name that one process at a time can have, and only while it lives.
fn reserve(first: u16) -> bool {
    static HELD: OnceLock<UnixListener> = OnceLock::new();
    let name = SocketAddr::from_abstract_name(format!("redrive-test-ports-{first}")).expect("a name");
    UnixListener::bind_addr(&name).is_ok_and(|listener| HELD.set(listener).is_ok())
}

/// A port that nobody listens on.
pub fn free() -> u16 {
    loop {
        let port = *OURS + NEXT.fetch_add(1, Ordering::Relaxed) % OF_ONE_RUN;
        if is_free(port) {
            return port;
        }
    }
}

/// Binds without listening. A program that another test starts just now has a copy of the socket for a moment, and a copy that
/// listens would keep the port from the caller.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("its option");
    socket.bind(([127, 0, 0, 1], port).into()).is_ok()
}

#[test]
fn a_free_port_can_be_used_at_once_while_other_tests_start_programs() {
    let port = free();
    let programs = std::thread::spawn(|| (0..300).all(|_| std::process::Command::new("true").status().is_ok()));
    while !programs.is_finished() {
        assert!(is_free(port), "the last look has kept the port");
    }
    assert!(programs.join().expect("no panic"));
    let _listener = std::net::TcpListener::bind(("127.0.0.1", port)).expect("the port");
    assert!(!is_free(port));
}
