//! The world of a scenario: two services with live traffic, an incident, and the user who declares
//! the queue.

use super::invariants::SlipFindings;
use super::manifest::Manifest;
use super::messages::{MessageLog, Trouble};
use super::service::{GroupService, PARTITIONS, ShareService, Subscription, ensure_topic};
use super::setups::*;
use super::strangers::{STRANGER_QUEUE, write_to_similar_topics};
use super::writers::FailureWriter;
use crate::applications::framework::Framework;
use crate::faults::Fault;
use crate::kafka::share_group::ConsumerBehavior;
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::operators::{Operators, all_controllers};
use crate::rng::Rng;
use crate::system::{self, Millis, now, trace};
use crate::world::{Workload, World};
use kafka_protocol::messages::ApiKey;
use redrive::api::{
    ConsumerGroupDLQ, DLQReplay, QueueKind, QueueResource, ShareGroupDLQ, ShareGroupDLQStatus,
};
use serde_json::json;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

pub const RESYNC: Millis = 60_000;
/// The time between two records of a topic.
const INTERVAL: Millis = 1000;
/// How long the services have run before the operator starts. A small number such as a retry count
/// is therefore the offset of a healthy record.
const HISTORY: Millis = 30_000;

pub struct Incident {
    pub setup: Setup,
    pub log: MessageLog,
    pub findings: SlipFindings,
    groups: Vec<GroupService>,
    share: Option<ShareService>,
    /// What is wrong with the next records of [`SOURCE`] and of [`NEIGHBOR_SOURCE`].
    upcoming: [VecDeque<Option<Trouble>>; 2],
    next_record: Millis,
    /// The manifest in force, and how many queues the user has created.
    manifest: Option<Manifest>,
    queue_count: usize,
}

impl Incident {
    pub fn deploy(setup: Setup, mut rng: Rng) -> World<Self> {
        let mut kafka = Kafka::new(1, rng.fork());
        kafka.share_group_ids = Some(&[]);
        for topic in [SOURCE, NEIGHBOR_SOURCE, FORMER_TOPIC] {
            ensure_topic(&mut kafka, topic);
        }
        let mut groups = vec![deploy_neighbor(&setup, &mut kafka)];
        let mut share = None;
        if setup.writer.is_share_group() {
            share = Some(deploy_share_service(&setup, &mut kafka));
        } else {
            groups.push(deploy_group_service(&setup, &mut kafka));
        }
        let mut incident = Self {
            log: MessageLog::new(setup.payloads),
            findings: SlipFindings::default(),
            setup,
            groups,
            share,
            upcoming: Default::default(),
            next_record: 0,
            manifest: None,
            queue_count: 0,
        };
        while now() < HISTORY {
            system::advance(INTERVAL);
            kafka.advance(now());
            incident.advance(&mut kafka);
        }
        kafka.events.clear();

        let operators = Operators::new(Duration::from_millis(RESYNC as u64), all_controllers);
        let mut world = World::new(incident, kafka, operators, rng);
        world.network.latency = 2;
        world
    }

    fn advance(&mut self, kafka: &mut Kafka) {
        while self.next_record <= now() {
            self.next_record += INTERVAL;
            if self.setup.mishap.is_some() {
                write_to_similar_topics(kafka);
            }
            for (topic, upcoming) in [SOURCE, NEIGHBOR_SOURCE]
                .into_iter()
                .zip(&mut self.upcoming)
            {
                self.log
                    .produce(kafka, topic, upcoming.pop_front().flatten());
            }
        }
        for service in &mut self.groups {
            service.advance(kafka, &mut self.log);
        }
        if let Some(service) = &mut self.share {
            service.advance(kafka, &mut self.log);
        }
        if self.setup.quirk == Some(Quirk::DltHandler) {
            for partition in 0..PARTITIONS {
                subscription(&self.setup, self.setup.dead_letter_topic).poll(kafka, partition);
            }
        }
    }

    fn queue_name(&self) -> String {
        format!("queue-{}", self.queue_count)
    }
}

fn subscription(setup: &Setup, topic: &'static str) -> Subscription {
    Subscription {
        topic,
        group: setup.group,
    }
}

fn deploy_group_service(setup: &Setup, kafka: &mut Kafka) -> GroupService {
    let (input, topic) = (subscription(setup, SOURCE), setup.dead_letter_topic);
    let mut service = GroupService::deploy(kafka, input, topic, setup.writer, setup.copy);
    if let Some(retry) = setup.retry {
        service.add_retry_topic(kafka, retry);
    }
    match setup.quirk {
        Some(Quirk::DltHandler) => subscription(setup, topic).start(kafka),
        Some(Quirk::QuietSource) => subscription(setup, QUIET_SOURCE).start(kafka),
        _ => {}
    }
    service
}

fn deploy_share_service(setup: &Setup, kafka: &mut Kafka) -> ShareService {
    kafka.share_group_ids = Some(&[GROUP]);
    kafka.group.behavior = ConsumerBehavior::Accepts;
    kafka.configure_delivery(GROUP, true);
    if setup.writer == FailureWriter::ShareConsumer {
        ensure_topic(kafka, DEAD_LETTERS);
        kafka.group.writes_its_own = true;
    } else if setup.quirk == Some(Quirk::Preconfigured) {
        ensure_topic(kafka, DEAD_LETTERS);
        kafka.enable_dead_letters(GROUP, true, true);
    }
    ShareService::default()
}

/// The neighbor has a consumer group, and the service's format if that allows.
fn deploy_neighbor(setup: &Setup, kafka: &mut Kafka) -> GroupService {
    let writer = if setup.writer.is_share_group() {
        FailureWriter::Preset(Framework::Spring)
    } else {
        setup.writer
    };
    let topic = match setup.sharing {
        Sharing::Nothing => NEIGHBOR_DEAD_LETTERS,
        Sharing::DeadLetterTopic | Sharing::SourceAndDeadLetterTopic => setup.dead_letter_topic,
    };
    GroupService::deploy(kafka, setup.neighbor(), topic, writer, setup.copy)
}

impl Workload for Incident {
    const TEST_NAME: &str = super::TEST_NAME;
    const DEFAULT_SEEDS: Range<u64> = 0..1;
    const EXPECTED_OUTCOMES: &[&str] = &[];
    const FAULTS: &[Fault<Self>] = &[];
    const WRITE_APIS: &[ApiKey] = &[];
    const IDLE_TICK: Millis = 500;

    fn run(_: Rng) -> World<Self> {
        unreachable!("each scenario has its own script")
    }

    fn check_step(world: &mut World<Self>) {
        world.workload.advance(&mut world.kafka);
        for replay in std::mem::take(&mut world.api.replays.written) {
            let name = replay.metadata.name.expect("a name");
            let conditions = replay.status.expect("a status").conditions;
            if let Some(outcome) = conditions.iter().find(|found| found.type_ == "Succeeded") {
                trace(format!(
                    "RUN {name}: {}: {}",
                    outcome.reason, outcome.message
                ));
            }
        }
        let share = world.api.queues.written.drain(..).map(|queue| queue.status);
        let consumer = world.api.consumer_queues.written.drain(..);
        let consumer = consumer.filter(|queue| queue.queue_name() != STRANGER_QUEUE);
        for status in share.chain(consumer.map(|queue| queue.status)).flatten() {
            let Incident {
                findings, setup, ..
            } = &mut world.workload;
            findings.check_status(setup, &status);
        }
    }
}

impl World<Incident> {
    /// Five of the service's messages fail, and one of them fails again when it is replayed. Two of
    /// the neighbor's fail too. With a retry topic, a further message recovers there.
    pub fn run_incident(&mut self) {
        trace("the incident begins");
        let Incident {
            setup, upcoming, ..
        } = &mut self.workload;
        let trouble = |group, dead_letters| {
            Some(Trouble {
                group,
                dead_letters,
            })
        };
        let once = trouble(setup.group, 1);
        upcoming[0].extend([
            once,
            None,
            once,
            once,
            None,
            trouble(setup.group, 2),
            None,
            once,
        ]);
        if setup.retry.is_some() {
            upcoming[0].push_back(trouble(setup.group, 0));
        }
        let neighbor = setup.neighbor();
        let once = trouble(neighbor.group, 1);
        upcoming[usize::from(neighbor.topic != SOURCE)].extend([None, once, None, once]);
        self.run_for(9 * INTERVAL);
    }

    /// Edits the queue, or replaces it if an immutable field differs.
    pub fn apply(&mut self, manifest: &Manifest) {
        trace(format!(
            "the user applies a {}: {}",
            manifest.kind, manifest.claims
        ));
        let current = self.workload.manifest.replace(manifest.clone());
        let is_edit = current.is_some_and(|current| current.can_become(manifest));
        if !is_edit {
            self.delete_queue();
            self.workload.queue_count += 1;
        }
        let name = self.workload.queue_name();
        if manifest.kind == QueueKind::ShareGroupDLQ {
            let spec = manifest.share_spec().expect("a valid spec");
            if is_edit {
                self.api.queues.edit(&name, |old| *old = spec);
            } else {
                self.api
                    .queues
                    .create(ShareGroupDLQ::new(&name, spec), &name);
            }
        } else {
            let spec = manifest.consumer_spec().expect("a valid spec");
            let queues = &mut self.api.consumer_queues;
            if is_edit {
                queues.edit(&name, |old| *old = spec);
            } else {
                queues.create(ConsumerGroupDLQ::new(&name, spec), &name);
            }
        }
        self.run_until(RESYNC, |world| {
            world.queue().is_some_and(|queue| {
                let observed = queue
                    .queue_status()
                    .and_then(|status| status.observed_generation);
                observed == queue.object_meta().generation
            })
        });
    }

    /// Also deletes the queue's runs, as the garbage collector would.
    fn delete_queue(&mut self) {
        let name = self.workload.queue_name();
        match self.queue().map(QueueResource::queue_kind) {
            Some(QueueKind::ShareGroupDLQ) => drop(self.api.queues.delete(&name)),
            Some(QueueKind::ConsumerGroupDLQ) => drop(self.api.consumer_queues.delete(&name)),
            None => return,
        }
        let runs: Vec<_> = self.api.replays.objects.keys().cloned().collect();
        for run in runs {
            self.api.replays.delete(&run);
        }
        self.run_until(RESYNC, |world| world.queue().is_none());
    }

    pub fn replay_by_hand(&mut self) {
        trace("the user replays the open messages");
        let spec = json!({
            "dlqRef": self.queue().expect("the queue").dlq_ref(),
            "action": "Replay",
            "strategy": "AllAtOnce",
            "allow": ["HeadersLost"],
            "allowInexactCopies": true,
        });
        let name = format!("manual-{}", now());
        let spec = serde_json::from_value(spec).expect("a spec");
        self.api.replays.create(DLQReplay::new(&name, spec), &name);
    }

    pub fn set_idle(&mut self, is_idle: bool) {
        trace(format!("the consumers are idle: {is_idle}"));
        match self
            .kafka
            .consumer_groups
            .get_mut(self.workload.setup.group)
        {
            Some(group) => group.set_empty(is_idle),
            None => self.kafka.group.set_empty(is_idle),
        }
    }

    pub fn expire_originals(&mut self) {
        trace("retention deletes the originals");
        for log in self.kafka.logs(SOURCE) {
            log.start = log.end;
        }
    }

    /// Returns whether the goal was reached in time.
    pub fn run_until(&mut self, timeout: Millis, is_reached: impl Fn(&Self) -> bool) -> bool {
        let deadline = now() + timeout;
        while !is_reached(self) && now() < deadline {
            self.run_for(INTERVAL);
        }
        is_reached(self)
    }

    pub fn status(&self) -> ShareGroupDLQStatus {
        let status = self.queue().and_then(QueueResource::queue_status);
        status.cloned().unwrap_or_default()
    }

    fn queue(&self) -> Option<&dyn QueueResource> {
        let name = self.workload.queue_name();
        match self.api.queues.objects.get(&name) {
            Some(queue) => Some(queue),
            None => Some(self.api.consumer_queues.objects.get(&name)?),
        }
    }
}
