//! A producer with skewed keys, and a consumer that fails some of its records.

use super::{MINUTE, alerts};
use crate::actors::consumer::Consumer;
use crate::api_server::kafka_spec;
use crate::applications::consumer::ConsumerApp;
use crate::applications::framework::Framework;
use crate::faults::Fault;
use crate::kafka::configs::{DELIVERY_COUNT_LIMIT, LOCK_DURATION};
use crate::kafka::log::record;
use crate::kafka::share_group::workers::{DEFAULT_DELIVERY_LIMIT, DEFAULT_LOCK};
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, REPLAY_TOPIC, SOURCE};
use crate::operators::{Operators, all_controllers};
use crate::rng::Rng;
use crate::support::apply::merge_patch;
use crate::system::{EPOCH, Millis, now, trace};
use crate::world::{Workload, World};
use bytes::Bytes;
use kafka_protocol::messages::ApiKey;
use kafka_protocol::records::Record;
use redrive::api::{AutoReplayStatus, ConsumerGroupDLQ, FailureRate, QueueResource, ShareGroupDLQ};
use redrive::kafka::config::RETENTION;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

const KEYS: usize = 2000;
const PARTITIONS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    Share,
    PeriodicCommits,
    Spring,
    RetryTopics,
    CommitsFirst,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fails {
    Never,
    Once,
    DuringIncident,
    Always,
}

/// What the consumer's log shows of a message. Its value is its index.
pub struct LoggedMessage {
    pub key: usize,
    pub fails: Fails,
    pub failed_at: Vec<Millis>,
    pub processed_at: Option<Millis>,
    /// The offsets at which it was processed. The same one twice is a redelivery by Kafka.
    pub processed_as: BTreeSet<(uuid::Uuid, i64)>,
}

pub struct Service {
    /// The time between two records.
    pub interval: Millis,
    pub transient_per_mille: i64,
    pub poison_per_mille: i64,
    /// The share of the traffic that one key has in addition.
    pub busy_key_per_mille: i64,
    pub messages: Vec<LoggedMessage>,
    pub in_flight_at_restarts: usize,
    /// The reason in each status that was written to a run.
    pub run_reasons: Vec<String>,
    incident_per_mille: i64,
    pub consumer: Consumer,
    /// Another consumer group on the same topics.
    pub neighbor: Option<ConsumerApp>,
    retention: Option<Millis>,
    /// `None` until the traffic starts.
    pub produced_at: Option<Millis>,
    next_scrape: Millis,
    dead_letters_seen: usize,
}

impl Service {
    pub fn deploy(client: Client, rng: Rng) -> World<Self> {
        Self::deploy_on(PARTITIONS, client, rng)
    }

    pub fn deploy_on(partitions: usize, client: Client, mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(1, rng.fork());
        kafka.create_topic(SOURCE, partitions);
        let consumer = match client {
            Client::Share => {
                let consumer = Consumer::deploy_share(&mut kafka, false, false);
                kafka.configure_group(GROUP, LOCK_DURATION, DEFAULT_LOCK);
                kafka.configure_group(GROUP, DELIVERY_COUNT_LIMIT, DEFAULT_DELIVERY_LIMIT);
                consumer
            }
            Client::CommitsFirst => {
                Consumer::deploy_application(Framework::Connect, &mut kafka, rng.fork())
            }
            Client::PeriodicCommits => {
                Consumer::deploy_application(Framework::SmallRye, &mut kafka, rng.fork())
            }
            Client::Spring => {
                Consumer::deploy_application(Framework::Spring, &mut kafka, rng.fork())
            }
            Client::RetryTopics => {
                Consumer::deploy_application(Framework::SpringRetryTopics, &mut kafka, rng.fork())
            }
        };
        let mut operators = Operators::new(Duration::from_secs(60), all_controllers);
        operators.config.pack_seconds = 120;
        let service = Self {
            // A retry topic handles about one record a second.
            interval: if client == Client::RetryTopics {
                1000
            } else {
                100
            },
            transient_per_mille: 10,
            poison_per_mille: 0,
            busy_key_per_mille: 0,
            messages: Vec::new(),
            in_flight_at_restarts: 0,
            run_reasons: Vec::new(),
            incident_per_mille: 0,
            consumer,
            neighbor: None,
            retention: None,
            produced_at: None,
            next_scrape: 0,
            dead_letters_seen: 0,
        };
        let mut world = World::new(service, kafka, operators, rng);
        world.network.latency = 2;
        world
    }
}

impl Workload for Service {
    const TEST_NAME: &str = "busy";
    const DEFAULT_SEEDS: Range<u64> = 0..1;
    const EXPECTED_OUTCOMES: &[&str] = &[];
    const FAULTS: &[Fault<Self>] = &[];
    const WRITE_APIS: &[ApiKey] = &[];
    const IDLE_TICK: Millis = 100;
    const MAX_CPU_SECONDS: u64 = 1800;

    fn run(_: Rng) -> World<Self> {
        unreachable!("each scenario has its own script")
    }

    fn check_step(world: &mut World<Self>) {
        while let Some(at) = world
            .workload
            .produced_at
            .map(|at| at + world.workload.interval)
            .filter(|at| *at <= now())
        {
            world.workload.produced_at = Some(at);
            world.produce();
        }
        world.workload.consumer.advance(&mut world.kafka);
        world.read_consumer_log();
        world.advance_neighbor();
        world.trace_runs();
        if now() >= world.workload.next_scrape {
            world.workload.next_scrape += MINUTE;
            world.apply_retention();
            alerts::scrape(&mut world.operators);
        }
    }
}

impl World<Service> {
    /// Creates the queue, and starts the traffic once it is reconciled.
    pub fn declare(&mut self, overrides: Value) {
        let spec = merge_patch(
            &json!({"kafka": kafka_spec(), "groupId": GROUP, "autoReplay": {}}),
            overrides,
        );
        if let Some(framework) = self.workload.consumer.framework() {
            let spec = merge_patch(
                &merge_patch(&framework.spec(), spec),
                json!({"topic": {"name": DEAD_LETTERS}}),
            );
            let queue = ConsumerGroupDLQ::new(GROUP, serde_json::from_value(spec).expect("a spec"));
            self.api.consumer_queues.create(queue, GROUP);
        } else {
            self.api.queues.create(
                ShareGroupDLQ::new(GROUP, serde_json::from_value(spec).expect("a spec")),
                GROUP,
            );
        }
        self.run_until("the queue is reconciled", MINUTE, |world| {
            world.queue().queue_status().is_some()
        });
        self.workload.produced_at = Some(now());
    }

    pub fn declare_with_replay_topic(&mut self) {
        self.declare(json!({"replayTopic": {"name": REPLAY_TOPIC, "create": true}}));
        self.run_until("the replay topic exists", 2 * MINUTE, |world| {
            world.kafka.topics.contains_key(REPLAY_TOPIC)
        });
        self.workload
            .consumer
            .subscribe_to_replay_topic(&mut self.kafka);
    }

    pub fn set_retention(&mut self, retention: Millis) {
        self.workload.retention = Some(retention);
        self.kafka.configure_topic(SOURCE, RETENTION, retention);
    }

    /// This share of the new messages fails, on every attempt, until the time has passed.
    pub fn fail_for(&mut self, per_mille: i64, duration: Millis) {
        self.workload.incident_per_mille = per_mille;
        self.run_for(duration);
        trace("the incident ends");
        let Service {
            incident_per_mille,
            consumer,
            messages,
            ..
        } = &mut self.workload;
        *incident_per_mille = 0;
        consumer
            .poison(&mut self.kafka)
            .retain(|value| messages[index(value)].fails != Fails::DuringIncident);
    }

    /// The consumer is killed, so it receives again what it has not committed.
    pub fn restart_consumer(&mut self, downtime: Millis) {
        trace(format!("the consumer is down for {downtime} ms"));
        self.set_empty(true);
        if let Consumer::Application(application) = &mut self.workload.consumer {
            application.rewind(&self.kafka);
        }
        self.run_for(downtime);
        self.set_empty(false);
    }

    fn set_empty(&mut self, is_empty: bool) {
        self.kafka.group.set_empty(is_empty);
        self.kafka
            .consumer_groups
            .values_mut()
            .for_each(|group| group.set_empty(is_empty));
    }

    pub fn is_sending(&self) -> bool {
        self.messages_in_flight() > 0
    }

    /// Counts the messages of the last intent, unless an outcome has followed it.
    fn messages_in_flight(&self) -> usize {
        let Some(intent) = self
            .kafka
            .entries::<redrive::ledger::Intent>("intent")
            .pop()
        else {
            return 0;
        };
        let outcome = self
            .kafka
            .entries::<redrive::ledger::Outcome>("outcome")
            .pop();
        if outcome.is_some_and(|outcome| outcome.at > intent.at) {
            return 0;
        }
        intent.value.dlq_offsets.count() as usize
    }

    /// Counts the messages of the open intent, and the failures that may not be committed.
    pub fn note_in_flight(&mut self) {
        let sending = self.messages_in_flight();
        let consumer = &self.workload.consumer;
        let since = now() - consumer.framework().map_or(0, Framework::commit_interval);
        let uncommitted = consumer
            .dead_letters(&self.kafka)
            .iter()
            .filter(|failure| failure.written_at >= since);
        self.workload.in_flight_at_restarts += sending + uncommitted.count();
    }

    pub fn run_until(&mut self, goal: &str, timeout: Millis, is_reached: impl Fn(&Self) -> bool) {
        let start = now();
        while !is_reached(self) {
            assert!(
                now() < start + timeout,
                "timed out before {goal}: {:?}",
                self.status()
            );
            self.run_for(5000);
        }
        trace(format!("RESULT {goal} after {} s", (now() - start) / 1000));
    }

    pub fn status(&self) -> AutoReplayStatus {
        *self
            .queue()
            .queue_status()
            .and_then(|status| status.auto_replay.clone())
            .unwrap_or_default()
    }

    pub fn failure_rate(&self) -> Option<FailureRate> {
        self.queue()
            .queue_status()?
            .backlog
            .as_ref()?
            .failure_rate
            .as_deref()
            .cloned()
    }

    pub fn unconfirmed(&self) -> usize {
        let backlog = self
            .queue()
            .queue_status()
            .and_then(|status| status.backlog.as_ref());
        backlog.expect("a backlog").unconfirmed.unwrap_or(0) as usize
    }

    pub fn queue(&self) -> &dyn QueueResource {
        match self.workload.consumer {
            Consumer::Share { .. } => &self.api.queues.objects[GROUP],
            Consumer::Application(_) => &self.api.consumer_queues.objects[GROUP],
        }
    }

    pub fn produce(&mut self) {
        let service = &mut self.workload;
        let causes = [
            (service.poison_per_mille, Fails::Always),
            (service.incident_per_mille, Fails::DuringIncident),
            (service.transient_per_mille, Fails::Once),
        ];
        let cause = causes
            .into_iter()
            .find(|(per_mille, _)| self.rng.within(0..1000) < *per_mille);
        let fails = cause.map_or(Fails::Never, |(_, fails)| fails);
        let value = Bytes::from(service.messages.len().to_string());
        if fails != Fails::Never {
            service
                .consumer
                .poison(&mut self.kafka)
                .insert(value.clone());
        }

        let is_busy_key =
            service.busy_key_per_mille > 0 && self.rng.within(0..1000) < service.busy_key_per_mille;
        let key = if is_busy_key {
            0
        } else {
            self.rng.index(KEYS).pow(2) / KEYS
        };
        service.messages.push(LoggedMessage {
            key,
            fails,
            failed_at: Vec::new(),
            processed_at: None,
            processed_as: BTreeSet::new(),
        });
        let record = Record {
            key: Some(key.to_string().into()),
            ..record(Some(value), now())
        };
        let logs = self.kafka.logs(SOURCE);
        logs[key % logs.len()].append_plain(record);
    }

    fn read_consumer_log(&mut self) {
        let Service {
            consumer,
            messages,
            dead_letters_seen,
            ..
        } = &mut self.workload;
        while let Some(failure) = consumer.dead_letters(&self.kafka).get(*dead_letters_seen) {
            *dead_letters_seen += 1;
            let value = failure.value.clone().expect("a value");
            let message = &mut messages[index(&value)];
            message.failed_at.push(now());
            if message.fails == Fails::Once {
                consumer.poison(&mut self.kafka).remove(&value);
            }
        }
        for (position @ (topic, _, offset), at) in std::mem::take(&mut self.kafka.processed) {
            let message = &mut messages[index(
                self.kafka
                    .record_at(position)
                    .value
                    .as_ref()
                    .expect("a value"),
            )];
            message.processed_at.get_or_insert(at);
            message.processed_as.insert((topic, offset));
        }
    }

    /// The neighbor shares neither the service's downstream nor its log.
    fn advance_neighbor(&mut self) {
        if let Some(neighbor) = &mut self.workload.neighbor {
            let downstream = self.kafka.downstream.take();
            neighbor.advance(&mut self.kafka);
            self.kafka.downstream = downstream;
            self.kafka.processed.clear();
        }
    }

    fn trace_runs(&mut self) {
        for replay in std::mem::take(&mut self.api.replays.written) {
            let conditions = replay.status.expect("a status").conditions;
            let outcome = conditions
                .iter()
                .find(|condition| condition.type_ == "Succeeded")
                .expect("an outcome");
            self.workload.run_reasons.push(outcome.reason.clone());
            trace(format!(
                "RUN {}: {}: {}",
                replay.metadata.name.expect("a name"),
                outcome.reason,
                outcome.message
            ));
        }
        if self.api.queues.written.drain(..).count()
            + self.api.consumer_queues.written.drain(..).count()
            > 0
        {
            let AutoReplayStatus {
                state,
                waiting,
                parked,
                ..
            } = self.status();
            trace(format!("QUEUE {state}: {waiting} waiting, {parked} parked"));
        }
    }

    fn apply_retention(&mut self) {
        let Some(retention) = self.workload.retention else {
            return;
        };
        for log in self.kafka.logs(SOURCE) {
            let kept = log
                .records_from(log.start)
                .find(|record| record.timestamp + retention > EPOCH + now());
            log.start = kept.map_or(log.end, |record| record.offset);
        }
    }
}

fn index(value: &Bytes) -> usize {
    String::from_utf8_lossy(value).parse().expect("a number")
}
