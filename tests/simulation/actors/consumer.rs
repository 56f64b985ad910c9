//! The group's consumer and the producer that feeds it, with the same controls for both kinds of
//! group.

use super::{Actors, Kind};
use crate::applications::consumer::{Behavior, ConsumerApp};
use crate::applications::framework::Framework::{self, *};
use crate::kafka::log::record;
use crate::kafka::share_group::{ConsumerBehavior, DeadLetter, RecordPosition};
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, REPLAY_TOPIC, SOURCE};
use crate::rng::Rng;
use crate::system::{Millis, now, trace};
use crate::world::World;
use bytes::Bytes;
use kafka_protocol::records::Record;
use redrive::api::QueueKind;
use std::collections::BTreeSet;

pub enum Consumer {
    /// The state of a share consumer is in [`Kafka::group`].
    Share {
        copy_records: bool,
    },
    Application(Box<ConsumerApp>),
}

impl Consumer {
    /// The consumer accepts everything except its poison values.
    pub fn deploy(kind: QueueKind, kafka: &mut Kafka, rng: &mut Rng) -> Self {
        if kind == QueueKind::ShareGroupDLQ {
            let copy_records = !rng.one_in(3);
            return Self::deploy_share(kafka, rng.one_in(2), copy_records);
        }
        if rng.one_in(6) {
            return Self::deploy_share_writer(kafka, rng.one_in(2));
        }

        // These take several times as long to settle.
        let slow = rng.pick(&[SpringRetryTopics, SmallRye, Connect, Streams]);
        let framework = rng.pick(&[
            Spring,
            Spring,
            Spring,
            Spring,
            PositionOnly,
            BareCopy,
            SearchedCopy,
            SearchedCopy,
            slow,
            slow,
        ]);
        Self::deploy_application(framework, kafka, rng.fork())
    }

    pub fn deploy_share(kafka: &mut Kafka, read_committed: bool, copy_records: bool) -> Self {
        trace(format!("embedded payloads: {copy_records}"));
        kafka.create_topic(DEAD_LETTERS, 1);
        kafka.enable_dead_letters(GROUP, read_committed, copy_records);
        kafka.group.behavior = ConsumerBehavior::Accepts;
        Self::Share { copy_records }
    }

    pub fn deploy_share_writer(kafka: &mut Kafka, read_committed: bool) -> Self {
        trace("the share consumer writes its own dead letters");
        kafka.create_topic(DEAD_LETTERS, 1);
        kafka.configure_delivery(GROUP, read_committed);
        kafka.group.behavior = ConsumerBehavior::Accepts;
        kafka.group.writes_its_own = true;
        Self::Share {
            copy_records: false,
        }
    }

    pub fn deploy_application(framework: Framework, kafka: &mut Kafka, rng: Rng) -> Self {
        let mut application = ConsumerApp::deploy(framework, kafka, rng);
        application.behavior = Behavior::Accepts;
        Self::Application(Box::new(application))
    }

    pub fn framework(&self) -> Option<Framework> {
        match self {
            Self::Share { .. } => None,
            Self::Application(application) => Some(application.framework),
        }
    }

    pub fn application(&mut self) -> &mut ConsumerApp {
        let Self::Application(application) = self else {
            panic!("a share group has no application")
        };
        application
    }

    pub fn has_coordinates(&self) -> bool {
        self.framework().is_none_or(Framework::has_coordinates)
    }

    pub fn names_group(&self) -> bool {
        matches!(self.framework(), None | Some(Framework::Spring))
    }

    pub fn copies_exactly(&self) -> bool {
        matches!(self, Self::Share { copy_records: true })
            || matches!(self.framework(), Some(Connect | Streams))
    }

    pub fn keeps_headers(&self) -> bool {
        self.framework()
            .is_some_and(|framework| !framework.drops_headers())
    }

    pub fn advance(&mut self, kafka: &mut Kafka) {
        if let Self::Application(application) = self {
            application.advance(kafka);
        }
    }

    pub fn is_idle(&self, kafka: &Kafka) -> bool {
        if let Self::Application(application) = self {
            return application.is_idle(kafka);
        }
        kafka
            .group
            .topics()
            .iter()
            .map(|name| &kafka.topics[*name])
            .all(|topic| {
                topic
                    .partitions
                    .iter()
                    .enumerate()
                    .all(|(index, log)| kafka.group.offsets(topic.id, index, log).1 == 0)
            })
    }

    pub fn poison<'a>(&'a mut self, kafka: &'a mut Kafka) -> &'a mut BTreeSet<Bytes> {
        match self {
            Self::Share { .. } => &mut kafka.group.poison,
            Self::Application(application) => &mut application.poison,
        }
    }

    pub fn subscribe_to_replay_topic(&mut self, kafka: &mut Kafka) {
        match self {
            Self::Share { .. } => kafka.group.reads_replay_topic = true,
            Self::Application(application) => application.subscribe(kafka, REPLAY_TOPIC),
        }
    }

    pub fn dead_letters<'a>(&'a self, kafka: &'a Kafka) -> &'a [DeadLetter] {
        match self {
            Self::Share { .. } => &kafka.group.dead_letters,
            Self::Application(application) => &application.dead_letters,
        }
    }
}

impl<K: Kind> World<Actors<K>> {
    /// Writes a message with a unique value, which is also its default key.
    pub(super) fn produce_message(
        &mut self,
        key: Option<&'static str>,
        fails: bool,
    ) -> RecordPosition {
        let value = self.new_value();
        if fails {
            self.poison().insert(value.clone());
        }
        let partition = if key.is_some() {
            0
        } else {
            self.rng.index(self.kafka.logs(SOURCE).len())
        };
        let key = Some(key.map_or(value.clone(), Bytes::from));
        self.append(
            SOURCE,
            partition,
            Record {
                key,
                ..record(Some(value), now())
            },
        )
    }

    pub(super) fn new_value(&mut self) -> Bytes {
        format!("m{}", self.next_serial()).into()
    }

    pub(super) fn append(
        &mut self,
        topic: &str,
        partition: usize,
        record: Record,
    ) -> RecordPosition {
        let content = format!("{:?} = {:?}", record.key, record.value);
        let offset = self.kafka.logs(topic)[partition].append_plain(record);
        trace(format!("{topic}-{partition}@{offset} is {content}"));
        (self.kafka.topics[topic].id, partition, offset)
    }

    pub(super) fn poison(&mut self) -> &mut BTreeSet<Bytes> {
        self.workload.consumer.poison(&mut self.kafka)
    }

    pub(super) fn fix_consumer(&mut self) {
        trace("the consumer is fixed");
        self.poison().clear();
    }

    pub(super) fn hang_consumer(&mut self, until: Millis) {
        match &mut self.workload.consumer {
            Consumer::Share { .. } => self.kafka.group.stuck_until = until,
            Consumer::Application(application) => application.stall.until = until,
        }
    }

    pub(super) fn set_pace(&mut self, pace: Millis) {
        match &mut self.workload.consumer {
            Consumer::Share { .. } => self.kafka.group.pace = pace,
            Consumer::Application(application) => application.pace = pace,
        }
    }

    pub(super) fn set_stopped(&mut self, is_stopped: bool) {
        trace(if is_stopped {
            "the consumer stops"
        } else {
            "the consumer starts"
        });
        self.kafka.group.set_empty(is_stopped);
        self.kafka
            .consumer_groups
            .values_mut()
            .for_each(|group| group.set_empty(is_stopped));
    }

    /// The consumer must be stopped.
    pub(super) fn alter_offset(&mut self, topic: &str, partition: usize, offset: i64) {
        trace(format!(
            "the group's offset is set to {topic}-{partition}@{offset}"
        ));
        match &mut self.workload.consumer {
            Consumer::Share { .. } => self.kafka.alter_share_offset(topic, partition, offset),
            Consumer::Application(application) => {
                self.kafka
                    .alter_consumer_offset(GROUP, topic, partition, offset);
                application.rewind(&self.kafka);
            }
        }
    }

    pub(super) fn reset_to_end(&mut self) {
        let mut topics = vec![SOURCE];
        if self.workload.facts.is_subscribed {
            topics.push(REPLAY_TOPIC);
        }
        for topic in topics {
            for partition in 0..self.kafka.logs(topic).len() {
                let end = self.kafka.logs(topic)[partition].end;
                self.alter_offset(topic, partition, end);
            }
        }
    }
}
