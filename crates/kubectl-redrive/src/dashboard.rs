//! The dashboard: pages rendered here from what the API server tells the one who looks. It keeps no state but logins.
//!
//! A page is made of Kubernetes objects alone, so that it is there at once. What takes a question to the operator is a
//! part with an address of its own. `assets/live.js` fetches both anew when `events` says that something changed.

mod actions;
mod activity;
mod assets;
mod auth;
mod charts;
mod check;
mod context;
mod events;
mod flags;
mod groups;
mod health;
mod message;
mod messages;
mod operator;
mod page;
mod params;
mod preview;
mod problems;
mod queue;
mod queues;
mod replay;
mod routes;
mod security;
mod view;

use crate::args::Options;
use crate::failure::Failure;
use auth::Door;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::{io, sync::Arc};
use tokio::net::TcpListener;

pub async fn run(config: kube::Config, options: Options) -> Result<(), Failure> {
    let port = options.port;
    let unusable = |error| Failure::new(format!("Can't listen on port {port}: {error}. Name another with --port."));
    let listener = listen(&options).await.map_err(unusable)?;
    let door = Arc::new(Door::new(config, options, listener.local_addr().map_err(unusable)?.port()));
    door.open().await?;
    // Streams of events never end, so there is nothing to wait for. Replays go on in the operator.
    let ended = tokio::select! {
        served = axum::serve(listener, routes::router(door)).into_future() => served,
        interrupted = tokio::signal::ctrl_c() => interrupted,
        terminated = terminated() => terminated,
    };
    ended.map_err(|error| Failure::new(format!("The dashboard stopped: {error}")))
}

async fn listen(options: &Options) -> io::Result<TcpListener> {
    let addresses: Vec<IpAddr> = match (options.address, options.shared) {
        (Some(address), _) => vec![address],
        // The first takes both families, where the pod has IPv6 at all.
        (None, true) => vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
        (None, false) => vec![Ipv4Addr::LOCALHOST.into()],
    };
    let sockets: Vec<std::net::SocketAddr> = addresses.into_iter().map(|ip| (ip, options.port).into()).collect();
    TcpListener::bind(sockets.as_slice()).await
}

/// The first process of a container has to ask for this signal.
#[cfg(unix)]
async fn terminated() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    signal(SignalKind::terminate())?.recv().await;
    Ok(())
}

#[cfg(not(unix))]
async fn terminated() -> io::Result<()> {
    std::future::pending().await
}
