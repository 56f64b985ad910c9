//! The lifecycle of an operator process. It waits for the CRDs, runs the controllers whenever it is
//! the leader, and shuts down gracefully on SIGTERM.

use crate::api::{ConsumerGroupDLQ, DLQQuery, DLQReplay, ShareGroupDLQ};
use crate::connect::LoginPolicy;
use crate::connect::{ConnectionResolver, KubeResolver};
use crate::controllers::context::Context;
use crate::controllers::{packing, query, queue, replay};
use crate::kafka::task;
use crate::runtime::health::{self, Health};
use crate::runtime::lease::{LeaseCandidate, Term};
use crate::runtime::memory_limit;
use crate::runtime::{Config, Events, Metrics, telemetry};
use futures::FutureExt;
use futures::future::select_ok;
use kube::api::ListParams;
use kube::client::ClientBuilder;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource};
use redrive_core::backlog::Backlogs;
use redrive_core::engine::ownership::registry::Ownerships;
use redrive_core::memory::MemoryBudget;
use redrive_core::payload::schemas::SchemaStore;
use redrive_core::queue::corrections::Corrections;
use redrive_core::queue::observations::Observations;
use redrive_core::queue::pool::{AdminPool, LedgerPool};
use redrive_core::queue::protections::Protections;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tower::timeout::TimeoutLayer;

/// How long the controllers get to finish after SIGTERM. Together with releasing the lease,
/// shutdown stays under ten seconds.
const GRACE_PERIOD: Duration = Duration::from_secs(6);

/// How long queued Events get to be written while the lease is released.
const EVENT_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

const CRD_POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// A connection to the API server that is silent for this long is considered dead.
const READ_TIMEOUT: Duration = Duration::from_secs(70);

#[derive(Debug, Error)]
pub enum RunError {
    #[error("no API server is configured: run in a pod, or set KUBECONFIG ({0})")]
    NoApiServer(#[source] kube::Error),
    #[error("can't listen on {address}: {source}; choose another address with --listen")]
    ListenFailed {
        address: SocketAddr,
        source: io::Error,
    },
    #[error("the server for probes and metrics failed: {0}")]
    ServeFailed(#[source] io::Error),
    #[error("can't install signal handlers: {0}")]
    SignalHandlerFailed(#[source] io::Error),
    #[error("a controller stopped unexpectedly")]
    ControllerStopped,
}

/// Runs the operator until SIGTERM or SIGINT.
pub async fn run(config: Config) -> Result<(), RunError> {
    let ApiClients {
        client,
        watch_client,
    } = clients().await.map_err(RunError::NoApiServer)?;
    let shutdown = shutdown_on_signals().map_err(RunError::SignalHandlerFailed)?;
    let address = config.listen;
    let listener = listen(address)
        .await
        .map_err(|source| RunError::ListenFailed { address, source })?;
    let address = listener.local_addr().unwrap_or(address);
    let metrics = Metrics::default();
    telemetry::report_panics(metrics.clone());
    let health = Health::new(config.lease_duration());
    let identity = config.identity.clone().unwrap_or_else(unique_identity);
    tracing::info!(version = env!("CARGO_PKG_VERSION"), %identity, %address, "starting redrive");
    task::spawn(config.clone().warn_of_missing_namespaces(client.clone())).detach();

    let server = health::serve(listener, health.clone(), metrics.clone());
    let manager = Manager {
        client,
        watch_client,
        identity,
        metrics,
        health,
        clusters: AdminPool::default(),
        connections: ConnectionResolver::new(config.resync()).with_policy(LoginPolicy {
            assertion_audiences: config.assertion_audiences.clone(),
            sts_endpoint: config.sts_endpoint.clone(),
            glue_endpoint: config.glue_endpoint.clone(),
        }),
        corrections: Corrections::default(),
        ownerships: Ownerships::default(),
        config,
    };
    // The server keeps responding to probes throughout shutdown.
    tokio::select! {
        result = manager.manage(shutdown) => result,
        result = server => result.map_err(RunError::ServeFailed),
    }
}

/// Falls back to IPv4 if the kernel has no IPv6.
async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        Err(error)
            if address.ip() == Ipv6Addr::UNSPECIFIED
                && error.kind() != io::ErrorKind::AddrInUse =>
        {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        bound => bound,
    }
}

struct ApiClients {
    /// The client for requests, which time out.
    client: Client,
    /// The client for long-running watches, which have no request timeout.
    watch_client: Client,
}

async fn clients() -> kube::Result<ApiClients> {
    let mut config = kube::Config::infer()
        .await
        .map_err(kube::Error::InferConfig)?;
    // Watches restart more often than this, and a list sends data sooner.
    config.read_timeout = Some(READ_TIMEOUT);
    // The time a connection was idle does not count.
    config.reset_reader_on_write = true;
    let request_client =
        ClientBuilder::try_from(config.clone())?.with_layer(&TimeoutLayer::new(REQUEST_TIMEOUT));
    Ok(ApiClients {
        client: request_client.build(),
        watch_client: Client::try_from(config)?,
    })
}

fn shutdown_on_signals() -> io::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let shutdown = CancellationToken::new();
    let trigger = shutdown.clone();
    task::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("shutting down");
        trigger.cancel();
    })
    .detach();
    Ok(shutdown)
}

/// The host name identifies the pod, and the random suffix distinguishes two processes in it.
fn unique_identity() -> String {
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    format!("{host}_{}", uuid::Uuid::new_v4())
}

struct Manager {
    client: Client,
    watch_client: Client,
    config: Config,
    identity: String,
    metrics: Metrics,
    health: Health,
    clusters: AdminPool,
    corrections: Corrections,
    ownerships: Ownerships,
    connections: ConnectionResolver,
}

impl Manager {
    async fn manage(&self, shutdown: CancellationToken) -> Result<(), RunError> {
        let candidate = self.candidate();
        let crds_exist = async {
            tokio::join!(
                self.wait_for_crd::<ShareGroupDLQ>(),
                self.wait_for_crd::<ConsumerGroupDLQ>(),
                self.wait_for_crd::<DLQReplay>(),
                self.wait_for_crd::<DLQQuery>()
            )
        };
        tokio::select! {
            _ = crds_exist => {}
            () = shutdown.cancelled() => return Ok(()),
        }
        while !shutdown.is_cancelled() {
            let term = tokio::select! {
                term = candidate.acquire() => term,
                () = shutdown.cancelled() => return Ok(()),
            };
            self.lead(term, &shutdown).await?;
        }
        Ok(())
    }

    fn candidate(&self) -> LeaseCandidate {
        let namespace = self
            .config
            .lease_namespace
            .as_deref()
            .unwrap_or(self.client.default_namespace());
        let name = &self.config.lease_name;
        let duration = self.config.lease_duration();
        LeaseCandidate::new(
            self.client.clone(),
            namespace,
            name,
            &self.identity,
            duration,
            self.health.clone(),
        )
    }

    /// Waits until the kind can be listed in at least one namespace, as others may have been
    /// deleted. It doesn't read the CRD itself, because an operator that is limited to some
    /// namespaces has no permission to.
    async fn wait_for_crd<K>(&self)
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + std::fmt::Debug,
        K: serde::de::DeserializeOwned,
    {
        let namespaced_api =
            |namespace: &String| Api::<K>::namespaced(self.client.clone(), namespace);
        let apis: Vec<_> = match self.config.namespaces.as_slice() {
            [] => vec![Api::all(self.client.clone())],
            named => named.iter().map(namespaced_api).collect(),
        };
        let params = ListParams::default().limit(1);
        // `select_ok` yields the first success, or else the last error.
        let try_list = || select_ok(apis.iter().map(|api| api.list_metadata(&params).boxed()));
        let kind = K::kind(&());
        let mut logged = String::new();
        while let Err(error) = try_list().await {
            let message = match &error {
                // The request names no object, so a 404 means that the kind is missing.
                kube::Error::Api(status) if status.code == 404 => {
                    format!(
                        "the CRD for {kind} is not installed: kubectl apply --server-side -f crds/"
                    )
                }
                error => format!("{kind}s can't be listed yet: {}", error_message(error)),
            };
            if logged != message {
                tracing::warn!("{message}");
                logged.clone_from(&message);
            }
            self.health.set_list_error(&kind, Some(message));
            sleep(CRD_POLL_INTERVAL).await;
        }
        self.health.set_list_error(&kind, None);
        self.health.saw_api_server();
    }

    /// Runs the controllers until the term is lost or shutdown is requested.
    async fn lead(&self, mut term: Term<'_>, shutdown: &CancellationToken) -> Result<(), RunError> {
        let context = Arc::new(self.context(&term));
        tracing::info!(term = context.leadership.term(), "leading");
        self.metrics.set_leader(true);
        let mut controllers = start_controllers(&context, shutdown);
        let lost = tokio::select! {
            () = term.renew_until_lost() => true,
            () = wait_for_controllers(&mut controllers) => false,
            () = grace_period_expired(shutdown) => false,
        };
        // Abort whatever still runs: at once after losing the lease, and after the grace period on
        // SIGTERM.
        controllers.shutdown().await;
        self.metrics.set_leader(false);
        if lost {
            tracing::warn!("no longer the leader");
            return Ok(());
        }
        tokio::join!(term.release(), context.events.flush(EVENT_FLUSH_TIMEOUT));
        if shutdown.is_cancelled() {
            Ok(())
        } else {
            Err(RunError::ControllerStopped)
        }
    }

    fn context(&self, term: &Term<'_>) -> Context {
        let resolver = KubeResolver {
            client: self.client.clone(),
            connections: self.connections.clone(),
        };
        let ledgers = LedgerPool::default();
        self.metrics.watch_ledgers(ledgers.followed.clone());
        let followed = ledgers.followed.clone();
        let memory = MemoryBudget::new(
            memory_limit::read(),
            self.metrics.waiting_for_memory.clone(),
        )
        .with_resident(move || followed.memory_bytes());

        Context {
            client: self.client.clone(),
            watch_client: self.watch_client.clone(),
            config: self.config.clone(),
            leadership: term.leadership(),
            events: Events::new(self.client.clone(), &self.identity, self.metrics.clone()),
            metrics: self.metrics.clone(),
            clusters: self.clusters.clone(),
            connections: self.connections.clone(),
            corrections: self.corrections.clone(),
            ledgers,
            memory,
            queues: Default::default(),
            replays: Default::default(),
            edit_key: Default::default(),
            schemas: SchemaStore::new(Arc::new(resolver), self.metrics.schema_registries.clone()),
            protections: Protections::new(self.config.resync()),
            observations: Observations::new(self.config.resync()),
            backlogs: Backlogs::new(&self.config.ledger_topic),
            ownerships: self.ownerships.clone(),
            mask_checks: Default::default(),
            positions: Default::default(),
            topics: Default::default(),
            packing: Default::default(),
            recoveries: Default::default(),
        }
    }
}

/// Prefers the API server's own message.
fn error_message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.trim().to_owned(),
        other => other.to_string(),
    }
}

fn start_controllers(context: &Arc<Context>, shutdown: &CancellationToken) -> JoinSet<()> {
    let mut controllers = JoinSet::new();
    controllers.spawn(queue::run(context.clone(), shutdown.clone()));
    controllers.spawn(replay::controller::run(context.clone(), shutdown.clone()));
    controllers.spawn(query::run(context.clone(), shutdown.clone()));
    controllers.spawn(packing::run(context.clone(), shutdown.clone()));
    controllers
}

/// Returns when all controllers have finished, or as soon as one panics.
async fn wait_for_controllers(controllers: &mut JoinSet<()>) {
    while let Some(result) = controllers.join_next().await {
        if let Err(error) = result {
            tracing::error!(%error, "a controller panicked");
            return;
        }
    }
}

async fn grace_period_expired(shutdown: &CancellationToken) {
    shutdown.cancelled().await;
    sleep(GRACE_PERIOD).await;
    tracing::warn!("the controllers did not finish in time, aborting them");
}
