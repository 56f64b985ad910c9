//! The life of an operator process: wait for the CRDs, campaign, run the controllers while leading, campaign again
//! after a loss, and end in good order on SIGTERM.

use crate::api::{DLQReplay, ShareGroupDLQ};
use crate::connect::{Clusters, Connections};
use crate::controllers::context::Context;
use crate::controllers::share_group_dlq;
use crate::controllers::{query, replay};
use crate::engine::ownership::registry::Ownerships;
use crate::queue::corrections::Corrections;
use crate::runtime::health::{self, Health};
use crate::runtime::lease::{Candidate, Term};
use crate::runtime::{Config, Events, Metrics, Shutdown};
use futures::FutureExt;
use futures::future::select_ok;
use kube::api::ListParams;
use kube::client::ClientBuilder;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tower::timeout::TimeoutLayer;

/// What the controllers have to finish in after a SIGTERM; with the release of the lease it stays below ten seconds.
const GRACE: Duration = Duration::from_secs(6);

/// What the Events that are still to be written have, beside that release.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// How often missing CRDs are looked for.
const CRD_PAUSE: Duration = Duration::from_secs(1);
/// How long the API server may take to answer a call.
const PATIENCE: Duration = Duration::from_secs(15);
/// A connection to the API server that says nothing for so long is dead.
const SILENCE: Duration = Duration::from_secs(70);

#[derive(Debug, Error)]
pub enum RunError {
    #[error("no API server is configured: run in a pod, or set KUBECONFIG ({0})")]
    FindApiServer(#[source] kube::Error),
    #[error("the address {address} can't be listened on: {source}; choose another one with --listen")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("probes and figures can't be served any more: {0}")]
    Serve(#[source] io::Error),
    #[error("signals can't be handled: {0}")]
    HandleSignals(#[source] io::Error),
    #[error("a controller ended without being asked to")]
    StopController,
}

/// Runs the operator until SIGTERM or SIGINT.
pub async fn run(config: Config) -> Result<(), RunError> {
    let (client, watching) = clients().await.map_err(RunError::FindApiServer)?;
    let shutdown = on_signals().map_err(RunError::HandleSignals)?;
    let address = config.listen;
    let listener = listen(address).await.map_err(|source| RunError::Listen { address, source })?;
    let address = listener.local_addr().unwrap_or(address);
    let (metrics, health) = (Metrics::default(), Health::new(config.lease_duration()));
    let identity = config.identity.clone().unwrap_or_else(unique_identity);
    tracing::info!(version = env!("CARGO_PKG_VERSION"), %identity, %address, "redrive starts");
    tokio::spawn(config.clone().warn_of_missing_namespaces(client.clone()));

    let served = health::serve(listener, health.clone(), metrics.clone());
    let (clusters, connections) = (Clusters::default(), Connections::new(config.resync()));
    let (corrections, ownerships) = (Corrections::default(), Ownerships::default());
    let manager =
        Manager { client, watching, config, identity, metrics, health, clusters, connections, corrections, ownerships };
    // Probes are answered until the very end.
    tokio::select! {
        managed = manager.manage(shutdown) => managed,
        served = served => served.map_err(RunError::Serve),
    }
}

/// Where the kernel has no IPv6, all addresses are those of IPv4.
async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        bound => bound,
    }
}

/// One for calls, which an API server that is cut off must not hold up for ever, and one for watches, which last.
async fn clients() -> kube::Result<(Client, Client)> {
    let mut config = kube::Config::infer().await.map_err(kube::Error::InferConfig)?;
    // Watches are begun anew more often than that, and a list says something before.
    config.read_timeout = Some(SILENCE);
    // The time a connection was idle does not count.
    config.reset_reader_on_write = true;
    let calls = ClientBuilder::try_from(config.clone())?.with_layer(&TimeoutLayer::new(PATIENCE));
    Ok((calls.build(), Client::try_from(config)?))
}

fn on_signals() -> io::Result<Shutdown> {
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let (trigger, shutdown) = Shutdown::new();
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("asked to stop");
        trigger.request();
    });
    Ok(shutdown)
}

/// The host name tells an operator's pod; the random part tells two processes of it apart.
fn unique_identity() -> String {
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{host}_{}", uuid::Uuid::new_v4())
}

struct Manager {
    client: Client,
    watching: Client,
    config: Config,
    identity: String,
    metrics: Metrics,
    health: Health,
    clusters: Clusters,
    corrections: Corrections,
    ownerships: Ownerships,
    connections: Connections,
}

impl Manager {
    async fn manage(&self, shutdown: Shutdown) -> Result<(), RunError> {
        let candidate = self.candidate();
        let served = async { tokio::join!(self.until_served::<ShareGroupDLQ>(), self.until_served::<DLQReplay>()) };
        tokio::select! {
            _ = served => {}
            () = shutdown.clone().requested() => return Ok(()),
        }
        while !shutdown.is_requested() {
            let term = tokio::select! {
                term = candidate.lead() => term,
                () = shutdown.clone().requested() => return Ok(()),
            };
            self.lead(term, &shutdown).await?;
        }
        Ok(())
    }

    fn candidate(&self) -> Candidate {
        let namespace = self.config.lease_namespace.as_deref().unwrap_or(self.client.default_namespace());
        let (name, duration) = (&self.config.lease_name, self.config.lease_duration());
        Candidate::new(self.client.clone(), namespace, name, &self.identity, duration, self.health.clone())
    }

    /// Waits until objects of the kind can be listed, in one of the namespaces at least: others may be gone. The CRD itself is
    /// not looked at: an operator for named namespaces has no right to.
    async fn until_served<K>(&self)
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + std::fmt::Debug,
        K: serde::de::DeserializeOwned,
    {
        let of = |namespace: &String| Api::<K>::namespaced(self.client.clone(), namespace);
        let apis: Vec<_> = match self.config.namespaces.as_slice() {
            [] => vec![Api::all(self.client.clone())],
            named => named.iter().map(of).collect(),
        };
        let one = ListParams::default().limit(1);
        // The first that answers, or else the last obstacle.
        let look = || select_ok(apis.iter().map(|api| api.list_metadata(&one).boxed()));
        let kind = K::kind(&());
        let mut told = String::new();
        while let Err(error) = look().await {
            let obstacle = match &error {
                // No object is named here: it is the kind that is not there.
                kube::Error::Api(answer) if answer.code == 404 => {
                    format!("there is no kind {kind}: kubectl apply --server-side -f crds/")
                }
                error => format!("{kind}s can't be listed yet: {}", sentence(error)),
            };
            if told != obstacle {
                tracing::warn!("{obstacle}");
                told.clone_from(&obstacle);
            }
            self.health.waits(&kind, Some(obstacle));
            sleep(CRD_PAUSE).await;
        }
        self.health.waits(&kind, None);
        self.health.saw_api_server();
    }

    /// One term: runs the controllers until the term is lost or the process is to end.
    async fn lead(&self, mut term: Term<'_>, shutdown: &Shutdown) -> Result<(), RunError> {
        let context = Arc::new(self.context(&term));
        tracing::info!(term = context.leadership.term(), "leading");
        self.metrics.leads(true);
        let mut controllers = start(&context, shutdown);
        let lost = tokio::select! {
            () = term.keep() => true,
            () = ended(&mut controllers) => false,
            () = overdue(shutdown) => false,
        };
        // Whatever is still at work is cut short: after a loss at once, after a SIGTERM when its grace is over.
        controllers.shutdown().await;
        self.metrics.leads(false);
        if lost {
            tracing::warn!("not leading any more");
            return Ok(());
        }
        tokio::join!(term.release(), context.events.flush(LAST_WORDS));
        if shutdown.is_requested() { Ok(()) } else { Err(RunError::StopController) }
    }

    fn context(&self, term: &Term<'_>) -> Context {
        Context {
            client: self.client.clone(),
            watching: self.watching.clone(),
            config: self.config.clone(),
            leadership: term.leadership(),
            events: Events::new(self.client.clone(), &self.identity, self.metrics.clone()),
            metrics: self.metrics.clone(),
            clusters: self.clusters.clone(),
            connections: self.connections.clone(),
            corrections: self.corrections.clone(),
            histories: Default::default(),
            ownerships: self.ownerships.clone(),
        }
    }
}

/// The API server's own words where it has some.
fn sentence(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.trim().to_owned(),
        other => other.to_string(),
    }
}

fn start(context: &Arc<Context>, shutdown: &Shutdown) -> JoinSet<()> {
    let mut controllers = JoinSet::new();
    controllers.spawn(share_group_dlq::controller::run(context.clone(), shutdown.clone()));
    controllers.spawn(replay::controller::run(context.clone(), shutdown.clone()));
    controllers.spawn(query::controller::run(context.clone(), shutdown.clone()));
    controllers
}

/// Returns when all controllers have ended in good order, or the first of them has not.
async fn ended(controllers: &mut JoinSet<()>) {
    while let Some(end) = controllers.join_next().await {
        if let Err(error) = end {
            tracing::error!(%error, "a controller broke down");
            return;
        }
    }
}

async fn overdue(shutdown: &Shutdown) {
    shutdown.clone().requested().await;
    sleep(GRACE).await;
    tracing::warn!("the controllers did not finish in time, cutting them short");
}
