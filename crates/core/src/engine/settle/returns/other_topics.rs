//! Watches the topics in which a failure is possible but not expected: those of the group's other
//! queues, and those that are named like a dead-letter topic of the target, of a source that it
//! stands for, or of the group.
//!
//! These topics may belong to other teams, so one that is denied, deleted, truncated, damaged or
//! slow weakens the result but never stops the replay.

use super::cursor::{self, TopicCursor};
use super::search::ReturnSearch;
use crate::engine::Job;
use crate::engine::settle::sampler::{self, WatchError};
use crate::kafka::admin::{Admin, OffsetSpec, Topic, TopicLookup};
use crate::kafka::{TopicId, TopicPartition};
use crate::ledger::WatchStart;
use crate::queue::handle::QueueHandle;
use crate::queue::related::{Listing, Strangers};
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Duration, timeout};

const MAX_TOPICS: usize = 100;
const ENDS_TIMEOUT: Duration = Duration::from_secs(1);
/// A topic that the first listing misses is found before any message settles.
const MAX_FIRST_LISTING_AGE: Duration = Duration::from_secs(60);
/// Applications stamp their dead letters with their own clocks.
const CLOCK_MARGIN: Millis = 60 * 60_000;

#[derive(Clone, Debug, Default)]
pub struct OtherTopics {
    pub cursors: Vec<TopicCursor>,
    /// The topics that may have received records that can never be read.
    missed: BTreeSet<String>,
    strangers: Strangers,
}

impl OtherTopics {
    /// Returns the topics that may have received records that were not read.
    pub fn unread(&self) -> impl Iterator<Item = &String> {
        self.missed.iter().chain(self.strangers.unread())
    }

    /// Adds the topics that are not watched yet. They are read from `since`, the time of the first
    /// send, or else from their ends.
    pub async fn discover(
        &mut self,
        job: &Job,
        expected: &[TopicCursor],
        since: Option<Millis>,
    ) -> Result<(), WatchError> {
        let admin = &job.queue.admin;
        let max_age = since.map_or(MAX_FIRST_LISTING_AGE, |_| Duration::ZERO);
        let finder = &job.queue.connector.services.topics;
        let listing = finder.listing(&job.queue.settings, admin, max_age).await?;
        let mut names = candidates(job, &listing);
        names.retain(|name| expected.iter().all(|cursor| cursor.start.topic != *name));
        let names = self.strangers.choose(names, MAX_TOPICS);
        let lookups = admin.topics(&names.into_iter().collect()).await?;
        let mut new = Vec::new();
        for (name, lookup) in &lookups {
            match lookup {
                TopicLookup::Found(topic)
                    if self
                        .cursors
                        .iter()
                        .all(|cursor| cursor.start.id != topic.id) =>
                {
                    new.push(topic)
                }
                TopicLookup::NotAuthorized => {
                    self.missed.insert(name.clone());
                }
                _ => {}
            }
        }
        for topic in new {
            let mut attempts = self
                .strangers
                .attempts(admin, &job.dead_letter_topic, &topic.name);
            while attempts.is_due(0) {
                let start = attempts.run(watch_start(job, topic, since)).await?;
                self.cursors.extend(start.map(TopicCursor::new));
            }
            self.strangers.finish(attempts);
        }
        Ok(())
    }

    /// Polls the end offsets of all topics together, and reads only those that have grown.
    pub async fn read(
        &mut self,
        job: &Job,
        search: &mut ReturnSearch<'_>,
    ) -> Result<(), WatchError> {
        let admin = &job.queue.admin;
        let lookups = admin
            .topics(
                &self
                    .cursors
                    .iter()
                    .map(|cursor| cursor.start.topic.clone())
                    .collect(),
            )
            .await?;
        let mut topics = Vec::new();
        for cursor in std::mem::take(&mut self.cursors) {
            match lookups.get(&cursor.start.topic) {
                Some(TopicLookup::Found(topic)) if topic.id == cursor.start.id => {
                    topics.push(topic);
                    self.cursors.push(cursor);
                }
                _ => {
                    self.missed.insert(cursor.start.topic);
                }
            }
        }
        let mut healthy = topics.clone();
        healthy.retain(|topic| !self.strangers.is_failing(&topic.name));
        let ends = prompt_ends(admin, &healthy).await;
        for (cursor, topic) in self.cursors.iter_mut().zip(topics) {
            if ends.get(&topic.id) == Some(&cursor.positions) {
                continue;
            }
            if !topic.operations.read {
                self.missed.insert(topic.name.clone());
                continue;
            }
            let mut attempts = self
                .strangers
                .attempts(admin, &job.dead_letter_topic, &topic.name);
            search.clock = attempts.clock();
            while attempts.is_due(cursor.positions.values().sum()) {
                let read = read_what_is_left(cursor, &job.queue, search, &mut self.missed);
                attempts.run(Box::pin(read)).await?;
            }
            self.strangers.finish(attempts);
        }
        Ok(())
    }
}

async fn watch_start(
    job: &Job,
    topic: &Topic,
    since: Option<Millis>,
) -> Result<WatchStart, WatchError> {
    let (admin, partitions) = (&job.queue.admin, partitions(topic).collect());
    let mut ends = cursor::offsets(admin, &partitions, OffsetSpec::Latest).await?;
    if let Some(since) = since {
        // Some frameworks copy the timestamp of the record that failed.
        let spec = if job.route.keep_timestamp {
            OffsetSpec::Earliest
        } else {
            OffsetSpec::AtTime((since - CLOCK_MARGIN).max(0))
        };
        let firsts = cursor::offsets(admin, &partitions, spec).await?;
        ends.extend(firsts.into_iter().filter(|(_, offset)| *offset >= 0));
    }
    Ok(WatchStart {
        topic: topic.name.clone(),
        id: topic.id,
        ends,
    })
}

/// Returns the declared topics first.
fn candidates(job: &Job, listing: &Listing) -> Vec<String> {
    let group = &job.start.settling_group;
    let targets = targets(job);
    let queues = job.directory.find(&job.cluster_id, group, &BTreeSet::new());
    let declared: BTreeSet<_> = queues
        .into_iter()
        .map(|queue| queue.topic)
        .chain([job.dead_letter_topic.clone()])
        .collect();
    let named = listing.resembling(&subjects(job));
    declared
        .iter()
        .chain(named.difference(&declared))
        .filter(|name| !targets.contains(*name) && **name != job.queue.ledger.topic)
        .cloned()
        .collect()
}

/// A message without a source is read from the dead-letter topic, which is no target.
fn targets(job: &Job) -> BTreeSet<String> {
    let mut targets = job.targets();
    targets.remove(&job.dead_letter_topic);
    targets
}

/// Returns the group and the topics after which a dead-letter topic may be named.
pub fn subjects(job: &Job) -> BTreeSet<String> {
    let mut subjects = targets(job);
    subjects.insert(job.start.settling_group.clone());
    if job.start.stands_for_source() {
        subjects.extend(job.live_topics());
        subjects.extend(job.start.topics.keys().cloned());
        subjects.remove(&job.dead_letter_topic);
    }
    subjects
}

/// Adds the topic to `missed` if records were deleted before they were read.
async fn read_what_is_left(
    cursor: &mut TopicCursor,
    queue: &QueueHandle,
    search: &mut ReturnSearch<'_>,
    missed: &mut BTreeSet<String>,
) -> Result<(), WatchError> {
    loop {
        let visitor = search.in_topic(&cursor.start, false);
        match cursor.read(&queue.admin, &queue.settings, visitor).await {
            Err(WatchError::DeadLettersMissed {
                partition,
                log_start,
                ..
            }) => {
                cursor.positions.insert(partition.partition, log_start);
                missed.insert(partition.topic);
            }
            Err(WatchError::TopicLost { topic }) => {
                missed.insert(topic);
                return Ok(());
            }
            result => return result,
        }
    }
}

/// Returns the end offsets of each topic by partition. Returns none if any topic fails or delays
/// the request, and reading each topic by itself then shows which one it was.
async fn prompt_ends(admin: &Admin, topics: &[&Topic]) -> BTreeMap<TopicId, BTreeMap<i32, i64>> {
    if topics.is_empty() {
        return BTreeMap::new();
    }
    let all = topics.iter().copied().flat_map(partitions).collect();
    let Ok(Ok(ends)) = timeout(ENDS_TIMEOUT, sampler::end_offsets(admin, &all)).await else {
        return BTreeMap::new();
    };
    let of_topic = |topic: &&Topic| {
        let ends = partitions(topic).filter_map(|at| Some((at.partition, *ends.get(&at)?)));
        (topic.id, ends.collect())
    };
    topics.iter().map(of_topic).collect()
}

fn partitions(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
}
