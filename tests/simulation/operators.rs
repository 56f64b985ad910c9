//! Operator processes and their lease. Each process is a tokio runtime that runs a real controller.
//! A process is frozen whenever the simulation does not drive it, and crashes when it is dropped.

use super::api_server::ApiServer;
use super::system::{self, Millis, now, trace};
use clap::{Args, Command, FromArgMatches};
use futures::future::BoxFuture;
use redrive::connect::{ConnectionResolver, KubeResolver};
use redrive::controllers::context::Context;
use redrive::controllers::{packing, queue, replay};
use redrive::runtime::{Config, Events, Metrics};
use redrive_core::leadership::Leadership;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// How long after its last renewal another operator can take the lease.
const LEASE_DURATION: Millis = 3000;
/// How long after its last renewal the leader stops leading.
const RENEW_DEADLINE: Millis = 2000;
const RENEW_INTERVAL: Millis = 500;
/// The time from SIGTERM until the process is killed.
const GRACE_PERIOD: Millis = 6000;

type ControllerFn = fn(Arc<Context>, CancellationToken) -> BoxFuture<'static, ()>;

/// Runs the controllers of queues and replays, and packs the ledger.
pub fn all_controllers(
    context: Arc<Context>,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        tokio::join!(
            queue::run(context.clone(), shutdown.clone()),
            replay::controller::run(context.clone(), shutdown.clone()),
            packing::run(context, shutdown),
        );
    })
}

pub struct Operator {
    runtime: Runtime,
    idle: Arc<Notify>,
    context: Context,
    shutdown: CancellationToken,
    controller: Option<JoinHandle<()>>,
    ends_at: Option<Millis>,
    pub frozen_until: Millis,
    /// The skew of this process's wall clock.
    pub skew: Millis,
}

pub struct Operators {
    pub all: Vec<Operator>,
    pub term: u64,
    /// When the lease can be taken.
    pub lease_expires_at: Millis,
    /// The terms whose leader got SIGTERM, and finished in time and with its lease.
    pub handovers: BTreeSet<u64>,
    pub config: Config,
    /// How often the controller refreshes the cached state of a connection.
    refresh_interval: Duration,
    pub controller: ControllerFn,
}

impl Operators {
    pub fn new(refresh_interval: Duration, controller: ControllerFn) -> Self {
        let flags = Config::augment_args(Command::new("run")).get_matches_from(["run"]);
        let config = Config::from_arg_matches(&flags).expect("the default flags are valid");
        Self {
            all: Vec::new(),
            term: 0,
            lease_expires_at: 0,
            handovers: BTreeSet::new(),
            config,
            refresh_interval,
            controller,
        }
    }

    pub fn leader(&mut self) -> Option<&mut Operator> {
        self.all
            .iter_mut()
            .find(|operator| operator.term() == self.term)
    }

    /// Returns the current term, unless its leader has crashed, lost the lease or been told to
    /// stop.
    pub fn acting_term(&self) -> Option<u64> {
        self.all
            .iter()
            .filter(|operator| operator.ends_at.is_none() && operator.context.leadership.is_held())
            .map(Operator::term)
            .find(|term| *term == self.term)
    }

    /// Counts the operators whose controller is running.
    pub fn active_count(&self) -> usize {
        self.all
            .iter()
            .filter(|operator| !operator.is_standby())
            .count()
    }

    pub fn crash_leader(&mut self) {
        self.all.retain(|operator| operator.term() != self.term);
    }

    /// Frees the lease while the old leader believes for `duration` that it still leads, as if its
    /// clock had stopped.
    pub fn depose_silently(&mut self, duration: Millis) {
        self.lease_expires_at = now();
        if let Some(leader) = self.leader() {
            leader.context.leadership.extend(from_now(duration));
        }
    }

    /// Renews the lease, or elects a new leader once it has expired.
    pub fn advance(&mut self, api: &ApiServer) {
        if let Some(leader) = self.leader().filter(|leader| leader.has_ended()) {
            if leader.is_standby() && leader.context.leadership.is_held() {
                self.handovers.insert(self.term);
            }
            self.lease_expires_at = now();
        }
        self.all.retain(|operator| !operator.has_ended());
        if !api.is_up() {
            return;
        }
        if now() >= self.lease_expires_at {
            self.elect(api);
        } else if now() >= self.lease_expires_at - LEASE_DURATION + RENEW_INTERVAL
            && self.leader().is_some_and(|leader| leader.renew())
        {
            self.lease_expires_at = now() + LEASE_DURATION;
        }
    }

    fn elect(&mut self, api: &ApiServer) {
        self.term += 1;
        self.lease_expires_at = now() + LEASE_DURATION;
        let standby = self
            .all
            .iter()
            .position(|operator| operator.is_running() && operator.is_standby());
        let mut operator = match standby {
            Some(index) => self.all.remove(index),
            None => Operator::start(&format!("operator-{}", self.term), self, api),
        };
        operator.lead(self.term, self.controller);
        self.all.push(operator);
    }
}

impl Operator {
    fn start(identity: &str, operators: &Operators, api: &ApiServer) -> Self {
        let idle = Arc::new(Notify::new());
        let parked = idle.clone();
        let runtime = Builder::new_current_thread()
            .enable_time()
            .on_thread_park(move || parked.notify_waiters())
            .build();
        let runtime = runtime.expect("a runtime");
        let context = runtime.block_on(async { context(identity, operators, api) });
        Self {
            runtime,
            idle,
            context,
            shutdown: CancellationToken::new(),
            controller: None,
            ends_at: None,
            frozen_until: 0,
            skew: 0,
        }
    }

    fn lead(&mut self, term: u64, controller: ControllerFn) {
        let previous = &self.context.leadership;
        trace(format!(
            "{} becomes the leader in term {term}",
            previous.identity()
        ));
        self.context.leadership = Leadership::new(
            previous.identity(),
            previous.installation(),
            term,
            from_now(RENEW_DEADLINE),
        );
        let context = Arc::new(self.context.clone());
        let shutdown = self.shutdown.clone();
        self.controller = Some(self.runtime.spawn(async move {
            tokio::select! {
                () = controller(context.clone(), shutdown) => {}
                () = context.leadership.lost() => {}
            }
        }));
    }

    /// Runs the process until all its tasks are idle.
    pub fn run(&self) {
        system::set_skew(self.skew);
        self.runtime.block_on(async {
            // Yielding lets expired timers fire.
            tokio::task::yield_now().await;
            self.idle.notified().await;
        });
    }

    /// Runs a task in this process, with the caches that its controller uses.
    pub fn spawn<F>(&self, task: impl FnOnce(Context) -> F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.runtime.spawn(task(self.context.clone()))
    }

    pub fn metrics(&self) -> String {
        self.context.metrics.encode().expect("the metrics")
    }

    pub fn edit_key(&self) -> String {
        self.context.edit_key.public()
    }

    pub fn term(&self) -> u64 {
        self.context.leadership.term()
    }

    pub fn is_running(&self) -> bool {
        now() >= self.frozen_until
    }

    pub fn terminate(&mut self) {
        self.shutdown.cancel();
        self.ends_at.get_or_insert(now() + GRACE_PERIOD);
    }

    pub fn lose_lease(&self) {
        self.context.leadership.end();
    }

    fn renew(&self) -> bool {
        let can_renew = self.is_running() && self.context.leadership.is_held();
        if can_renew {
            self.context.leadership.extend(from_now(RENEW_DEADLINE));
        }
        can_renew
    }

    fn is_standby(&self) -> bool {
        self.controller.as_ref().is_none_or(JoinHandle::is_finished)
    }

    fn has_ended(&self) -> bool {
        self.ends_at
            .is_some_and(|end| now() >= end || self.is_standby())
    }
}

fn from_now(duration: Millis) -> Duration {
    Duration::from_millis((now() + duration).unsigned_abs())
}

fn context(identity: &str, operators: &Operators, api: &ApiServer) -> Context {
    let client = api.client();
    let metrics = Metrics::default();
    let connections = ConnectionResolver::new(operators.refresh_interval);
    let resolver = KubeResolver {
        client: client.clone(),
        connections: connections.clone(),
    };
    Context {
        schemas: redrive_core::payload::schemas::SchemaStore::new(
            Arc::new(resolver),
            metrics.schema_registries.clone(),
        ),
        backlogs: redrive_core::backlog::Backlogs::new(&operators.config.ledger_topic),
        observations: Default::default(),
        protections: Default::default(),
        leadership: Leadership::new(identity, "simulation", 0, Duration::ZERO),
        events: Events::new(client.clone(), identity, metrics.clone()),
        watch_client: client.clone(),
        client,
        metrics,
        config: operators.config.clone(),
        connections,
        clusters: Default::default(),
        corrections: Default::default(),
        ledgers: Default::default(),
        memory: Default::default(),
        queues: Default::default(),
        replays: Default::default(),
        edit_key: Default::default(),
        ownerships: Default::default(),
        mask_checks: Default::default(),
        positions: Default::default(),
        topics: Default::default(),
        packing: Default::default(),
        recoveries: Default::default(),
    }
}
