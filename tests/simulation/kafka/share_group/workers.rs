//! Share consumers that take time. Like Kafka's clients, each acquires many records in one poll,
//! and acknowledges them when it has finished all.

use super::{ConsumerBehavior, Delivery, RecordPosition};
use crate::kafka::Kafka;
use crate::system::Millis;
use std::collections::BTreeMap;

/// Kafka's defaults.
const MAX_POLL_RECORDS: usize = 500;
pub const DEFAULT_DELIVERY_LIMIT: u32 = 5;
pub const DEFAULT_LOCK: Millis = 30_000;

pub struct Workers {
    /// The jobs of a poll take this long each, one after another. Their calls to the downstream
    /// are concurrent.
    pub job_time: Millis,
    pub lock: Millis,
    /// How often a job was completed after its lock had expired, and so in vain.
    pub late_jobs: usize,
    polls: Vec<Poll>,
    jobs: BTreeMap<RecordPosition, Job>,
}

#[derive(Clone, Default)]
struct Poll {
    started_at: Millis,
    ends_at: Millis,
    /// Whether each job succeeds.
    results: Vec<(RecordPosition, bool)>,
}

#[derive(Default)]
struct Job {
    deliveries: u32,
    /// How many records of its partition its first delivery had.
    batch: usize,
    locked_until: Millis,
}

/// What one poll gets from one partition.
#[derive(Default)]
struct Fetch {
    records: usize,
    limit: Option<usize>,
}

impl Fetch {
    /// A broker gives a record's fourth delivery half of its batch, and its last one no company.
    fn admits(&mut self, job: &Job) -> bool {
        if job.deliveries >= DEFAULT_DELIVERY_LIMIT.div_ceil(2) {
            let is_last = job.deliveries + 1 == DEFAULT_DELIVERY_LIMIT;
            self.limit = Some(match (self.records, self.limit) {
                (0, _) if is_last => 1,
                (0, _) => (job.batch / 2).max(1),
                (_, Some(limit)) if !is_last => limit,
                (records, _) => records,
            });
        }
        let has_room = self.limit.is_none_or(|limit| self.records < limit);
        self.records += usize::from(has_room);
        has_room
    }
}

impl Workers {
    pub fn new(count: usize) -> Self {
        Self {
            job_time: 0,
            lock: DEFAULT_LOCK,
            late_jobs: 0,
            polls: vec![Poll::default(); count],
            jobs: BTreeMap::new(),
        }
    }

    pub fn count(&self) -> usize {
        self.polls.len()
    }

    pub(super) fn add(&mut self, position: RecordPosition) {
        self.jobs.insert(position, Job::default());
    }

    pub(super) fn advance(&mut self, kafka: &mut Kafka) {
        for worker in 0..self.count() {
            let is_idle = self.polls[worker].ends_at <= kafka.now;
            if is_idle {
                self.acknowledge(worker, kafka);
            }
            self.archive_exhausted(kafka);
            if is_idle {
                self.polls[worker] = self.poll(worker, kafka);
            }
        }
    }

    fn acknowledge(&mut self, worker: usize, kafka: &mut Kafka) {
        let poll = std::mem::take(&mut self.polls[worker]);
        for (position, succeeds) in poll.results {
            if kafka.now >= poll.started_at + self.lock {
                self.late_jobs += usize::from(succeeds);
            } else if succeeds {
                self.jobs.remove(&position);
                delivery(kafka, position).due = 0;
            } else {
                self.jobs.get_mut(&position).expect("a job").locked_until = 0;
            }
        }
    }

    fn archive_exhausted(&mut self, kafka: &mut Kafka) {
        self.jobs.retain(|position, job| {
            let is_exhausted =
                job.deliveries == DEFAULT_DELIVERY_LIMIT && job.locked_until <= kafka.now;
            if is_exhausted {
                let delivery = delivery(kafka, *position);
                delivery.behavior = ConsumerBehavior::Releases;
                delivery.due = 0;
            }
            !is_exhausted
        });
    }

    /// The workers usually share the records evenly, but now and then one gets them all.
    fn poll(&mut self, worker: usize, kafka: &mut Kafka) -> Poll {
        let now = kafka.now;
        let stride = if kafka.rng.one_in(4) {
            1
        } else {
            self.count() - worker
        };
        let available = self
            .jobs
            .iter_mut()
            .filter(|(_, job)| job.locked_until <= now);

        let mut poll = Poll {
            started_at: now,
            ends_at: now,
            results: Vec::new(),
        };
        let mut fetches = BTreeMap::<_, Fetch>::new();
        let admitted = available.step_by(stride).filter(|(position, job)| {
            let fetch = fetches.entry((position.0, position.1)).or_default();
            fetch.admits(job)
        });
        for (position, job) in Vec::from_iter(admitted.take(MAX_POLL_RECORDS)) {
            if job.deliveries == 0 {
                job.batch = fetches[&(position.0, position.1)].records;
            }
            job.deliveries += 1;
            job.locked_until = now + self.lock;
            let call = kafka.downstream.as_mut().expect("a downstream").call(now);
            let is_valid = delivery(kafka, *position).behavior == ConsumerBehavior::Accepts;
            poll.ends_at = call.ends_at.max(poll.ends_at + self.job_time);
            poll.results.push((*position, is_valid && call.succeeds));
        }
        poll
    }
}

fn delivery(kafka: &mut Kafka, (topic, partition, offset): RecordPosition) -> &mut Delivery {
    let share = kafka.group.partitions.get_mut(&(topic, partition));
    share
        .and_then(|share| share.acquired.get_mut(&offset))
        .expect("a record in flight")
}
