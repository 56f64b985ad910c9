//! Watches the topics in which a failure is possible but not expected: those of the group's other
//! queues, and those that are named like a dead-letter topic of the target, of a source that it
//! stands for, or of the group.
//!
//! These topics may belong to other teams, so one that is denied, deleted or truncated weakens the
//! result but never ends the replay.

use super::cursor::{self, TopicCursor};
use super::search::ReturnSearch;
use crate::engine::Job;
use crate::engine::settle::sampler::{self, WatchError};
use crate::kafka::TopicPartition;
use crate::kafka::admin::{Admin, OffsetSpec, Topic, TopicLookup};
use crate::ledger::WatchStart;
use crate::queue::handle::QueueHandle;
use crate::queue::returns::is_named_for_failures_of;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};

const MAX_TOPICS: usize = 100;
/// Applications stamp their dead letters with their own clocks.
const CLOCK_MARGIN: Millis = 60 * 60_000;

#[derive(Clone, Debug, Default)]
pub struct OtherTopics {
    pub cursors: Vec<TopicCursor>,
    /// The topics that may have received records that could not be read.
    pub unread: BTreeSet<String>,
}

impl OtherTopics {
    /// Adds the topics that are not watched yet. They are read from `since`, the time of the first
    /// send, or else from their ends.
    pub async fn discover(
        &mut self,
        job: &Job,
        expected: &[TopicCursor],
        since: Option<Millis>,
    ) -> Result<(), WatchError> {
        let admin = &job.queue.admin;
        let mut names = candidates(job, admin.topic_names().await?);
        names.retain(|name| expected.iter().all(|cursor| cursor.start.topic != *name));
        self.unread.extend(names.get(MAX_TOPICS).cloned());
        let lookups = admin
            .topics(&names.into_iter().take(MAX_TOPICS).collect())
            .await?;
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
                    self.unread.insert(name.clone());
                }
                _ => {}
            }
        }
        let all_ends = end_offsets(admin, &new).await?;
        for (topic, mut ends) in new.into_iter().zip(all_ends) {
            if let Some(since) = since {
                // Some frameworks copy the timestamp of the record that failed.
                let spec = if job.route.keep_timestamp {
                    OffsetSpec::Earliest
                } else {
                    OffsetSpec::AtTime((since - CLOCK_MARGIN).max(0))
                };
                let firsts = cursor::offsets(admin, &partitions(topic).collect(), spec).await?;
                ends.extend(firsts.into_iter().filter(|(_, offset)| *offset >= 0));
            }
            self.cursors.push(TopicCursor::new(WatchStart {
                topic: topic.name.clone(),
                id: topic.id,
                ends,
            }));
        }
        Ok(())
    }

    /// Polls the end offsets of all topics together, and reads only those that have grown.
    pub async fn read(
        &mut self,
        queue: &QueueHandle,
        search: &mut ReturnSearch<'_>,
    ) -> Result<(), WatchError> {
        let admin = &queue.admin;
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
                    self.unread.insert(cursor.start.topic);
                }
            }
        }
        let all_ends = end_offsets(admin, &topics).await?;
        for ((cursor, topic), ends) in self.cursors.iter_mut().zip(topics).zip(all_ends) {
            if cursor.positions == ends {
                continue;
            }
            if !topic.operations.read || !read_what_is_left(cursor, queue, search).await? {
                self.unread.insert(topic.name.clone());
            }
        }
        Ok(())
    }
}

/// Returns the declared topics first.
fn candidates(job: &Job, existing: BTreeSet<String>) -> Vec<String> {
    let group = &job.start.settling_group;
    let mut targets = job.targets();
    // A message without a source is read from the dead-letter topic, which is no target.
    targets.remove(&job.dead_letter_topic);
    let queues = job.directory.find(&job.cluster_id, group, &BTreeSet::new());
    let declared: BTreeSet<_> = queues
        .into_iter()
        .map(|queue| queue.topic)
        .chain([job.dead_letter_topic.clone()])
        .collect();
    let mut subjects = BTreeSet::from([group.clone()]);
    subjects.extend(targets.iter().cloned());
    if job.start.stands_for_source() {
        subjects.extend(
            job.live_topics()
                .into_iter()
                .chain(job.start.topics.keys().cloned()),
        );
        subjects.remove(&job.dead_letter_topic);
    }
    let named = existing.difference(&declared).filter(|name| {
        subjects
            .iter()
            .any(|subject| is_named_for_failures_of(name, subject))
    });
    declared
        .iter()
        .chain(named)
        .filter(|name| !targets.contains(*name) && **name != job.queue.ledger.topic)
        .cloned()
        .collect()
}

/// Returns false if records were deleted before they were read.
async fn read_what_is_left(
    cursor: &mut TopicCursor,
    queue: &QueueHandle,
    search: &mut ReturnSearch<'_>,
) -> Result<bool, WatchError> {
    let mut is_complete = true;
    loop {
        let visitor = search.in_topic(&cursor.start, false);
        match cursor.read(&queue.admin, &queue.settings, visitor).await {
            Err(WatchError::DeadLettersMissed {
                partition,
                log_start,
                ..
            }) => {
                cursor.positions.insert(partition.partition, log_start);
                is_complete = false;
            }
            Err(WatchError::TopicLost { .. }) => return Ok(false),
            result => return result.map(|()| is_complete),
        }
    }
}

/// Returns the end offsets of each topic, by partition.
async fn end_offsets(
    admin: &Admin,
    topics: &[&Topic],
) -> Result<Vec<BTreeMap<i32, i64>>, WatchError> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let all = topics.iter().copied().flat_map(partitions).collect();
    let ends = sampler::end_offsets(admin, &all).await?;
    Ok(topics
        .iter()
        .map(|topic| {
            partitions(topic)
                .filter_map(|at| Some((at.partition, *ends.get(&at)?)))
                .collect()
        })
        .collect())
}

fn partitions(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
}
