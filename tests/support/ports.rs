//! Allocates ports for the servers that tests start.
//!
//! The ports lie below the ephemeral range, so that an outgoing connection cannot take one before
//! it is bound. Each test run reserves its own range, because several runs may share a machine.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{LazyLock, OnceLock};
use tokio::net::TcpSocket;

/// Browsers refuse to connect to port 10080.
const FIRST_PORT: u16 = 10_100;
const PORTS_PER_RUN: u16 = 2_000;
const MAX_RUNS: u16 = 10;

/// The first port of this run's range.
static RANGE_START: LazyLock<u16> = LazyLock::new(|| {
    let preferred = std::process::id() as u16 % MAX_RUNS;
    let mut starts =
        (0..MAX_RUNS).map(|run| FIRST_PORT + (preferred + run) % MAX_RUNS * PORTS_PER_RUN);
    starts
        .find(|first| reserve(*first))
        .expect("a free port range: too many test runs are in progress")
});
static NEXT: AtomicU16 = AtomicU16::new(0);

/// Reserves a range by binding an abstract Unix socket, which the kernel releases when this process
/// exits.
fn reserve(first: u16) -> bool {
    static HELD: OnceLock<UnixListener> = OnceLock::new();
    let name =
        SocketAddr::from_abstract_name(format!("redrive-test-ports-{first}")).expect("a name");
    UnixListener::bind_addr(&name).is_ok_and(|listener| HELD.set(listener).is_ok())
}

/// Returns an unused port.
pub fn free_port() -> u16 {
    loop {
        let port = *RANGE_START + NEXT.fetch_add(1, Ordering::Relaxed) % PORTS_PER_RUN;
        if is_free(port) {
            return port;
        }
    }
}

/// Binds without listening. A child that another test is spawning briefly inherits the socket, and
/// an inherited listening socket would block the caller from binding the port.
fn is_free(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("SO_REUSEADDR is set");
    socket.bind(([127, 0, 0, 1], port).into()).is_ok()
}

#[test]
fn probed_port_stays_free_while_processes_spawn() {
    let port = free_port();
    let spawner = std::thread::spawn(|| {
        (0..300).all(|_| std::process::Command::new("true").status().is_ok())
    });
    while !spawner.is_finished() {
        assert!(is_free(port), "the previous probe still holds the port");
    }
    assert!(spawner.join().expect("no panic"));
    let _listener = std::net::TcpListener::bind(("127.0.0.1", port)).expect("the port");
    assert!(!is_free(port));
}
