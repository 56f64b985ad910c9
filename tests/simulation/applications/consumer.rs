//! An application that consumes in order, commits its offsets, and writes what fails to a retry or
//! dead-letter topic.

use super::framework::Framework;
use crate::kafka::consumer_group::{CLASSIC, CONSUMER, ConsumerGroup};
use crate::kafka::downstream::Call;
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::transactions::Producer;
use crate::kafka::{DEAD_LETTERS, GROUP, Kafka, SOURCE};
use crate::rng::Rng;
use crate::system::{Millis, now, trace};
use bytes::Bytes;
use kafka_protocol::records::Record;
use std::collections::{BTreeMap, BTreeSet};

/// Above the IDs that the transaction coordinator gives to operators.
const FIRST_PRODUCER_ID: i64 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behavior {
    Accepts,
    AcceptsSlowly,
    Fails,
    /// Fails half of its attempts, so a message can succeed in a retry topic.
    Flaky,
}

pub struct Stage {
    pub group: String,
    topic: String,
}

/// A time during which the consumer of one stage stays in its group, but finishes no record.
#[derive(Default)]
pub struct Stall {
    pub stage: usize,
    pub until: Millis,
}

pub struct OffsetCommit {
    pub partition: usize,
    pub offset: i64,
    pub at: Millis,
}

pub struct ConsumerApp {
    pub framework: Framework,
    pub behavior: Behavior,
    pub stall: Stall,
    /// The least time that a record takes.
    pub pace: Millis,
    /// The values that fail, whatever the behavior.
    pub poison: BTreeSet<Bytes>,
    /// Whether it has stopped committing, like a transactional listener after a failure.
    pub withholds_commits: bool,
    /// Whether some dead letters are written twice, as by a producer that retries.
    pub duplicates_dead_letters: bool,
    /// How long after its commit a record is dead-lettered, if the application retries in the
    /// background.
    pub gives_up_after: Option<Millis>,
    pub dead_letter_topic: &'static str,
    /// When each record of the source topic was first processed successfully, in any stage.
    pub accepted: BTreeMap<RecordPosition, Millis>,
    pub dead_letters: Vec<DeadLetter>,
    /// The commits in the source topic.
    pub commits: Vec<OffsetCommit>,
    /// The first stage reads the source topic, and the others read retry topics.
    pub stages: Vec<Stage>,
    tasks: Vec<Task>,
    /// The source record of each retry record.
    retried: BTreeMap<RecordPosition, RecordPosition>,
    in_flight: Vec<(Millis, Write)>,
    read_committed: bool,
    is_transactional: bool,
    next_producer_id: i64,
    rng: Rng,
}

/// The consumer of one partition.
#[derive(Default)]
struct Task {
    stage: usize,
    topic: String,
    partition: usize,
    /// The offset after the last record that it finished. Like the Java frameworks, it never
    /// commits past a trailing marker.
    finished: i64,
    /// When the current record is done.
    due: Option<Millis>,
    /// The calls to the downstream for the unfinished records, by offset.
    calls: BTreeMap<i64, Call>,
    next_commit: Millis,
}

enum Write {
    Failure {
        stage: usize,
        source: RecordPosition,
        record: Record,
    },
    Marker {
        topic: String,
        partition: usize,
        producer: Producer,
    },
}

impl ConsumerApp {
    /// Creates the application's groups, and those of its topics that are missing.
    pub fn deploy(framework: Framework, kafka: &mut Kafka, rng: Rng) -> Self {
        Self::deploy_as(GROUP, framework, kafka, rng)
    }

    pub fn deploy_as(group: &str, framework: Framework, kafka: &mut Kafka, mut rng: Rng) -> Self {
        let retries = if framework == Framework::SpringRetryTopics {
            rng.within(1..3)
        } else {
            0
        };
        let suffixes = [String::new()]
            .into_iter()
            .chain((0..retries).map(|index| format!("-retry-{index}")));
        let stages: Vec<_> = suffixes
            .map(|suffix| Stage {
                group: format!("{group}{suffix}"),
                topic: format!("{SOURCE}{suffix}"),
            })
            .collect();
        let protocol = rng.pick(&[CLASSIC, CONSUMER]);
        let mut tasks = Vec::new();
        for (stage, Stage { group, topic }) in stages.iter().enumerate() {
            if !kafka.topics.contains_key(topic) {
                kafka.create_topic(topic, rng.pick(&[1, 2]));
            }
            let partitions = kafka.topics[topic].partitions.len();
            kafka
                .consumer_groups
                .insert(group.clone(), ConsumerGroup::new(protocol, topic));
            tasks.extend((0..partitions).map(|partition| Task {
                stage,
                topic: topic.clone(),
                partition,
                ..Task::default()
            }));
        }
        kafka.create_topic(DEAD_LETTERS, rng.pick(&[1, 2]));
        let read_committed = rng.one_in(3);
        let is_transactional = framework.is_spring() && rng.one_in(3);
        trace(format!(
            "{framework:?} with {retries} retry topics; {protocol} protocol; read_committed: \
             {read_committed}; transactions: {is_transactional}"
        ));
        Self {
            framework,
            behavior: Behavior::Fails,
            stall: Stall::default(),
            pace: 0,
            withholds_commits: false,
            duplicates_dead_letters: false,
            gives_up_after: None,
            poison: BTreeSet::new(),
            dead_letter_topic: DEAD_LETTERS,
            accepted: BTreeMap::new(),
            dead_letters: Vec::new(),
            commits: Vec::new(),
            stages,
            tasks,
            retried: BTreeMap::new(),
            in_flight: Vec::new(),
            read_committed,
            is_transactional,
            next_producer_id: FIRST_PRODUCER_ID,
            rng,
        }
    }

    /// Subscribes the first stage to one more topic. It commits nothing there before its first
    /// record.
    pub fn subscribe(&mut self, kafka: &mut Kafka, topic: &str) {
        kafka
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .committed
            .insert(topic.into(), BTreeMap::new());
        let partitions = 0..kafka.topics[topic].partitions.len();
        self.tasks.extend(partitions.map(|partition| Task {
            topic: topic.into(),
            partition,
            ..Task::default()
        }));
    }

    pub fn advance(&mut self, kafka: &mut Kafka) {
        let mut tasks = std::mem::take(&mut self.tasks);
        for task in &mut tasks {
            if !kafka.consumer_groups[&self.stages[task.stage].group].is_empty {
                self.call_downstream(kafka, task);
                while self.consume(kafka, task) && kafka.downstream.is_some() {}
                self.commit(kafka, task);
            }
        }
        self.tasks = tasks;
        while let Some(index) = self.in_flight.iter().position(|(due, _)| *due <= now()) {
            match self.in_flight.remove(index).1 {
                Write::Failure {
                    stage,
                    source,
                    record,
                } => self.write_failure(kafka, stage, source, record),
                Write::Marker {
                    topic,
                    partition,
                    producer,
                } => {
                    trace(format!(
                        "the application's commit marker reaches {topic}-{partition}"
                    ));
                    kafka.logs(&topic)[partition].append_marker(producer, true, now());
                }
            }
        }
    }

    /// Whether every record has been finished and committed, and every write has arrived.
    pub fn is_idle(&self, kafka: &Kafka) -> bool {
        let is_done = |task: &Task| {
            self.next_record(kafka, task, task.finished).is_none()
                && self.committed(kafka, task) == task.finished
        };
        self.in_flight.is_empty() && self.tasks.iter().all(is_done)
    }

    /// Drops the work that was not committed, so the application processes those records again.
    pub fn rewind(&mut self, kafka: &Kafka) {
        let mut tasks = std::mem::take(&mut self.tasks);
        for task in &mut tasks {
            task.finished = self.committed(kafka, task);
            task.due = None;
        }
        self.tasks = tasks;
    }

    fn committed(&self, kafka: &Kafka, task: &Task) -> i64 {
        kafka.consumer_groups[&self.stages[task.stage].group].committed[&task.topic]
            .get(&task.partition)
            .copied()
            .unwrap_or(0)
    }

    fn next_record(&self, kafka: &Kafka, task: &Task, from: i64) -> Option<Record> {
        let log = &kafka.topics[&task.topic].partitions[task.partition];
        let offsets = from.max(log.start)..log.end_for(self.read_committed);
        let is_hidden = |record: &Record| {
            record.control
                || log.is_compacted(record)
                || (self.read_committed && log.is_aborted(record))
        };
        log.records_from(offsets.start)
            .find(|record| offsets.contains(&record.offset) && !is_hidden(record))
            .cloned()
    }

    /// Like a reactive application, calls for each record as it arrives, and finishes them in
    /// order.
    fn call_downstream(&self, kafka: &mut Kafka, task: &mut Task) {
        let mut from = task
            .calls
            .last_key_value()
            .map_or(task.finished, |(offset, _)| offset + 1);
        while kafka.downstream.is_some()
            && let Some(record) = self.next_record(kafka, task, from)
        {
            let call = kafka.downstream.as_mut().expect("a downstream").call(now());
            task.calls.insert(record.offset, call);
            from = record.offset + 1;
        }
    }

    /// Returns whether it has finished a record.
    fn consume(&mut self, kafka: &mut Kafka, task: &mut Task) -> bool {
        let Some(record) = self
            .next_record(kafka, task, task.finished)
            .filter(|record| !kafka.is_behind_lag(record))
        else {
            task.due = None;
            return false;
        };
        let is_slow = task.stage > 0 || self.behavior == Behavior::AcceptsSlowly;
        let due = *task
            .due
            .get_or_insert_with(|| match task.calls.get(&record.offset) {
                Some(call) => call.ends_at.max(now() + self.pace),
                None => now() + self.pace + self.rng.within(0..if is_slow { 2000 } else { 200 }),
            });
        if now() < due || (self.stall.stage == task.stage && now() < self.stall.until) {
            return false;
        }
        task.due = None;
        task.finished = record.offset + 1;
        let topic = &task.topic;
        let position = (kafka.topics[topic].id, task.partition, record.offset);
        let source = self.retried.get(&position).copied().unwrap_or(position);
        let is_poison = record
            .value
            .as_ref()
            .is_some_and(|value| self.poison.contains(value));
        let call = task.calls.remove(&record.offset);
        let fails = is_poison
            || call.is_some_and(|call| !call.succeeds)
            || self.behavior == Behavior::Fails
            || (self.behavior == Behavior::Flaky && self.rng.one_in(2));
        let outcome = if fails { "fails" } else { "accepts" };
        trace(format!(
            "the application {outcome} {topic}-{}@{}",
            task.partition, record.offset
        ));
        if !fails {
            self.accepted.entry(source).or_insert(now());
            kafka.processed.push((source, now()));
            return true;
        }
        let record = self.framework.failure_record(
            &self.stages[0].group,
            &record,
            &kafka.topic_by_id(source.0).name,
            source,
        );
        if self.framework.commits_first() || self.gives_up_after.is_some() {
            let delay = self
                .gives_up_after
                .unwrap_or_else(|| self.rng.within(0..self.framework.max_write_delay()));
            let due = now() + delay;
            self.in_flight.push((
                due,
                Write::Failure {
                    stage: task.stage,
                    source,
                    record,
                },
            ));
        } else {
            if self.duplicates_dead_letters && self.rng.one_in(2) {
                self.write_failure(kafka, task.stage, source, record.clone());
            }
            self.write_failure(kafka, task.stage, source, record);
        }
        true
    }

    fn commit(&mut self, kafka: &mut Kafka, task: &mut Task) {
        if self.withholds_commits || now() < task.next_commit || !kafka.is_up(kafka.coordinator) {
            return;
        }
        task.next_commit = now() + self.framework.commit_interval();
        if self.committed(kafka, task) == task.finished {
            return;
        }
        let (id, topic) = (&self.stages[task.stage].group, &task.topic);
        trace(format!(
            "{id} commits {topic}-{}@{}",
            task.partition, task.finished
        ));
        kafka
            .consumer_groups
            .get_mut(id)
            .expect("the group")
            .commit(topic, task.partition, task.finished);
        if task.stage == 0 {
            self.commits.push(OffsetCommit {
                partition: task.partition,
                offset: task.finished,
                at: now(),
            });
        }
    }

    /// Writes a record that failed in `stage` to the next retry topic, or after the last one to the
    /// dead-letter topic.
    fn write_failure(
        &mut self,
        kafka: &mut Kafka,
        stage: usize,
        source: RecordPosition,
        record: Record,
    ) {
        let name = self
            .stages
            .get(stage + 1)
            .map_or(self.dead_letter_topic, |next| next.topic.as_str())
            .to_owned();
        let topic = kafka.topics[&name].id;
        let value = record.value.clone();
        let logs = kafka.logs(&name);
        let partition = if self.framework.is_spring() {
            source.1 % logs.len()
        } else {
            self.rng.index(logs.len())
        };
        let offset = if self.is_transactional {
            // The markers of a transaction arrive separately, so its offsets can be visible before
            // its records are.
            self.next_producer_id += 1;
            let producer = Producer {
                id: self.next_producer_id,
                epoch: 0,
            };
            let marker = Write::Marker {
                topic: name.clone(),
                partition,
                producer,
            };
            self.in_flight
                .push((now() + self.rng.within(0..2500), marker));
            logs[partition].append_uncommitted(record, producer)
        } else {
            logs[partition].append_plain(record)
        };
        let failed_in = &kafka.topic_by_id(source.0).name;
        trace(format!(
            "the application writes {failed_in}-{}@{} to {name}-{partition}@{offset}",
            source.1, source.2
        ));
        if name == self.dead_letter_topic {
            let location = (partition as i32, offset);
            self.dead_letters.push(DeadLetter {
                topic,
                location,
                written_at: now(),
                source,
                payload: value.clone(),
                value,
            });
        } else {
            self.retried.insert((topic, partition, offset), source);
        }
    }
}
