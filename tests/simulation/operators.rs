//! Operator processes and their lease. Each process is a tokio runtime that runs a real controller: it
//! stands still while it is not run, and crashes by being dropped.

use super::api_server::ApiServer;
use super::system::{self, Millis, now, tell};
use clap::{Args, Command, FromArgMatches};
use futures::future::BoxFuture;
use redrive::connect::Connections;
use redrive::controllers::context::Context;
use redrive::runtime::{Config, Events, Leadership, Metrics, Shutdown, Trigger};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// How long after a renewal others take the lease. Its holder gives it up sooner.
const LEASE: Millis = 3000;
const HELD: Millis = 2000;
const RENEWAL: Millis = 500;
/// From SIGTERM to the end.
const GRACE: Millis = 6000;

type Controller = fn(Arc<Context>, Shutdown) -> BoxFuture<'static, ()>;

pub struct Operator {
    runtime: Runtime,
    idle: Arc<Notify>,
    context: Context,
    shutdown: (Trigger, Shutdown),
    controller: Option<JoinHandle<()>>,
    ends_at: Option<Millis>,
    pub frozen_until: Millis,
    /// Of its time of day.
    pub skew: Millis,
}

pub struct Operators {
    pub all: Vec<Operator>,
    term: u64,
    /// When the lease can be taken.
    pub free_at: Millis,
    config: Config,
    /// How often the controller renews what is known of a connection.
    renewal: Duration,
    controller: Controller,
}

impl Operators {
    pub fn new(renewal: Duration, controller: Controller) -> Self {
        let flags = Config::augment_args(Command::new("run")).get_matches_from(["run"]);
        let config = Config::from_arg_matches(&flags).expect("the defaults");
        Self { all: Vec::new(), term: 0, free_at: 0, config, renewal, controller }
    }

    pub fn leader(&mut self) -> Option<&mut Operator> {
        self.all.iter_mut().find(|operator| operator.term() == self.term)
    }

    /// How many run their controller.
    pub fn at_work(&self) -> usize {
        self.all.iter().filter(|operator| !operator.is_waiting()).count()
    }

    pub fn crash_leader(&mut self) {
        self.all.retain(|operator| operator.term() != self.term);
    }

    /// Another one leads, and the old leader believes for so long that it still does, as with a clock that stood still.
    pub fn depose_unaware(&mut self, time: Millis) {
        self.free_at = now();
        if let Some(leader) = self.leader() {
            leader.context.leadership.extend(from_now(time));
        }
    }

    /// Renews the lease, or hands it on.
    pub fn advance(&mut self, api: &ApiServer) {
        if self.leader().is_some_and(|leader| leader.has_ended()) {
            self.free_at = now();
        }
        self.all.retain(|operator| !operator.has_ended());
        if !api.is_up() {
            return;
        }
        if now() >= self.free_at {
            self.elect(api);
        } else if now() >= self.free_at - LEASE + RENEWAL && self.leader().is_some_and(|leader| leader.renew()) {
            self.free_at = now() + LEASE;
        }
    }

    fn elect(&mut self, api: &ApiServer) {
        (self.term, self.free_at) = (self.term + 1, now() + LEASE);
        let waiting = self.all.iter().position(|operator| operator.is_awake() && operator.is_waiting());
        let mut operator = match waiting {
            Some(index) => self.all.remove(index),
            None => Operator::start(&format!("operator-{}", self.term), self, api),
        };
        operator.lead(self.term, self.controller);
        self.all.push(operator);
    }
}

impl Operator {
    fn start(identity: &str, of: &Operators, api: &ApiServer) -> Self {
        let idle = Arc::new(Notify::new());
        let parked = idle.clone();
        let runtime =
            Builder::new_current_thread().enable_time().on_thread_park(move || parked.notify_waiters()).build();
        let runtime = runtime.expect("a runtime");
        let context = runtime.block_on(async { context(identity, of, api) });
        Self {
            runtime,
            idle,
            context,
            shutdown: Shutdown::new(),
            controller: None,
            ends_at: None,
            frozen_until: 0,
            skew: 0,
        }
    }

    fn lead(&mut self, term: u64, controller: Controller) {
        let before = &self.context.leadership;
        tell(format!("{} leads, in term {term}", before.identity()));
        self.context.leadership = Leadership::new(before.identity(), before.installation(), term, from_now(HELD));
        let (context, shutdown) = (Arc::new(self.context.clone()), self.shutdown.1.clone());
        self.controller = Some(self.runtime.spawn(async move {
            tokio::select! {
                () = controller(context.clone(), shutdown) => {}
                () = context.leadership.lost() => {}
            }
        }));
    }

    /// Until every task waits.
    pub fn run(&self) {
        system::set_skew(self.skew);
        self.runtime.block_on(async {
            // The timers that are due fire here.
            tokio::task::yield_now().await;
            self.idle.notified().await;
        });
    }

    pub fn term(&self) -> u64 {
        self.context.leadership.term()
    }

    pub fn is_awake(&self) -> bool {
        now() >= self.frozen_until
    }

    pub fn terminate(&mut self) {
        self.shutdown.0.request();
        self.ends_at.get_or_insert(now() + GRACE);
    }

    pub fn lose_lease(&self) {
        self.context.leadership.end();
    }

    fn renew(&self) -> bool {
        let renews = self.is_awake() && self.context.leadership.is_held();
        if renews {
            self.context.leadership.extend(from_now(HELD));
        }
        renews
    }

    fn is_waiting(&self) -> bool {
        self.controller.as_ref().is_none_or(JoinHandle::is_finished)
    }

    fn has_ended(&self) -> bool {
        self.ends_at.is_some_and(|end| now() >= end || self.is_waiting())
    }
}

fn from_now(time: Millis) -> Duration {
    Duration::from_millis((now() + time).unsigned_abs())
}

fn context(identity: &str, of: &Operators, api: &ApiServer) -> Context {
    let (client, metrics) = (api.client(), Metrics::default());
    Context {
        leadership: Leadership::new(identity, "simulation", 0, Duration::ZERO),
        events: Events::new(client.clone(), identity, metrics.clone()),
        watching: client.clone(),
        client,
        metrics,
        config: of.config.clone(),
        connections: Connections::new(of.renewal),
        clusters: Default::default(),
        corrections: Default::default(),
        histories: Default::default(),
        ownerships: Default::default(),
    }
}
