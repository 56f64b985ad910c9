//! Detects replayed messages that fail again. Every topic in which a failure can land is read from
//! its end offset before the first send. An application's retry topics are read along with them.
//!
//! The topics that failures are expected in must stay readable. The `other_topics` are watched as
//! far as ACLs and retention allow.

mod contents;
mod cursor;
mod other_topics;
mod search;
mod sent_index;

pub use self::cursor::TopicCursor;
pub use self::sent_index::SentIndex;
use super::compaction;

use self::contents::ReplayContents;
use self::other_topics::OtherTopics;
use self::search::{Findings, ReturnSearch};
use super::hold::{GracePeriod, Hold};
use super::offsets::{Offsets, SettlementSample, SettlingKind, WatchedMessages};
use super::retries::{self, Retries};
use super::sampler::WatchError;
use crate::api::{CommitOrder, DlqRef, SettlementReport};
use crate::engine::Job;
use crate::engine::accounting::Account;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::{Coordinates, Isolation, TopicPartition};
use crate::ledger::WatchStart;
use crate::ledger::dead_letter::Cause;
use crate::queue::returns::{self, BlindSpot, Visibility};
use futures::FutureExt;
use std::collections::BTreeSet;

const MAX_REPORTED_TOPICS: usize = 10;

/// A replayed message that became a dead letter again.
#[derive(Clone, Debug)]
pub struct Returned {
    /// The partition and offset of the dead letter that was replayed.
    pub replayed: (i32, i64),
    /// Where it was sent to.
    pub target: Coordinates,
    /// The position of the new dead letter.
    pub at: Coordinates,
    /// These three say nothing if the replay's users may not read that record.
    pub cause: Cause,
    pub message: String,
    pub deliveries: Option<i32>,
    pub open_in: OpenIn,
}

/// Where a returned message is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpenIn {
    /// The new dead letter is in the replay's own queue.
    SameQueue,
    /// The new dead letter is in another queue, which is named only within its namespace.
    OtherQueue(Option<DlqRef>),
    /// No queue shows the new dead letter, so the dead letter that was replayed stands for the
    /// message.
    ReplayedDeadLetter,
}

/// The state of a replay that a poll reads and updates.
pub struct ReturnPoll<'a> {
    pub job: &'a Job,
    pub index: &'a SentIndex,
    pub account: &'a mut Account,
    pub watched: Vec<&'a mut WatchedMessages>,
    pub grace_period: &'a GracePeriod,
    /// The samples that the messages are about to be judged by.
    pub before: &'a SettlementSample,
    pub current: &'a SettlementSample,
}

impl ReturnPoll<'_> {
    fn has_settled(&self, message: &Returned) -> bool {
        let (partition, offset) = message.replayed;
        self.account.sent.contains(partition, offset)
            && !self.account.returned_offsets().contains(partition, offset)
            && !self
                .watched
                .iter()
                .any(|watched| watched.lacks_success(&message.target))
    }
}

/// Watches for the failures of one group.
#[derive(Debug)]
pub struct ReturnWatcher {
    group: String,
    cursors: Vec<TopicCursor>,
    others: OtherTopics,
    retries: Retries,
    contents: ReplayContents,
    /// The dead letters whose messages may or may not have returned, and a topic with such a
    /// record.
    ambiguous: PartitionSets,
    ambiguous_topic: Option<String>,
    downstream_topic: Option<String>,
    /// Whether compaction may have removed a message that counts as settled.
    pub may_be_compacted: bool,
    /// The dead letters whose messages had settled when they returned.
    pub late: PartitionSets,
}

impl ReturnWatcher {
    /// Starts at the current end offsets. A topic that does not exist receives no dead letters and
    /// is skipped.
    pub async fn start(
        admin: &Admin,
        group: &str,
        topics: &BTreeSet<String>,
    ) -> Result<Self, WatchError> {
        let mut watcher = Self::from_starts(group, Vec::new());
        for topic in topics {
            watcher
                .cursors
                .extend(TopicCursor::at_end(admin, topic).await?);
        }
        Ok(watcher)
    }

    /// Starts at the offsets where an earlier owner of the replay started.
    pub fn from_starts(group: &str, starts: Vec<WatchStart>) -> Self {
        Self {
            group: group.into(),
            cursors: starts.into_iter().map(TopicCursor::new).collect(),
            others: OtherTopics::default(),
            retries: Retries::default(),
            contents: ReplayContents::default(),
            ambiguous: PartitionSets::new(),
            ambiguous_topic: None,
            downstream_topic: None,
            may_be_compacted: false,
            late: PartitionSets::new(),
        }
    }

    /// Starts watching the other topics at their current end offsets.
    pub async fn start_others(&mut self, job: &Job) -> Result<(), WatchError> {
        self.others.discover(job, &self.cursors, None).boxed().await
    }

    pub fn restore_others(&mut self, starts: Vec<WatchStart>) {
        self.others.cursors = starts.into_iter().map(TopicCursor::new).collect();
    }

    /// The initial read positions in the other topics, for the ledger.
    pub fn other_starts(&self) -> Vec<WatchStart> {
        self.others
            .cursors
            .iter()
            .map(|cursor| cursor.start.clone())
            .collect()
    }

    /// Starts watching `topic` unless it is already watched, and returns whether it was added. The
    /// topic is read from its beginning, because the group may have switched to it at any time
    /// since the last poll.
    pub async fn follow(&mut self, admin: &Admin, topic: &str) -> Result<bool, WatchError> {
        if topic.is_empty()
            || self
                .cursors
                .iter()
                .any(|cursor| cursor.start.topic == topic)
        {
            return Ok(false);
        }
        let Some(mut cursor) = TopicCursor::at_end(admin, topic).await? else {
            return Ok(false);
        };
        cursor.start.ends = cursor.log_starts(admin).await?;
        cursor.positions = cursor.start.ends.clone();
        self.cursors.push(cursor);
        self.others
            .cursors
            .retain(|other| other.start.topic != topic);
        Ok(true)
    }

    /// Skips what an earlier owner has already read.
    pub fn seek(&mut self, positions: &[WatchStart]) {
        for cursor in &mut self.cursors {
            let is_same_topic = |position: &&WatchStart| {
                (&position.topic, position.id) == (&cursor.start.topic, cursor.start.id)
            };
            if let Some(position) = positions.iter().find(is_same_topic) {
                cursor.positions = position.ends.clone();
            }
        }
    }

    /// Skips dead letters that retention has deleted. This is safe only while no sent message could
    /// have returned.
    pub async fn skip_deleted(&mut self, admin: &Admin) -> Result<(), WatchError> {
        for cursor in &mut self.cursors {
            let topic = &cursor.start.topic;
            let partitions = cursor
                .positions
                .keys()
                .map(|partition| TopicPartition::new(topic, *partition))
                .collect();
            let starts = admin
                .offsets(
                    &partitions,
                    OffsetSpec::Earliest,
                    Isolation::ReadUncommitted,
                )
                .await?;
            // A partition whose offset cannot be fetched is reported by the next `read`.
            for (partition, start) in starts
                .into_iter()
                .filter_map(|(partition, start)| Some((partition, start.ok()?)))
            {
                cursor
                    .positions
                    .entry(partition.partition)
                    .and_modify(|position| *position = start.max(*position));
            }
        }
        Ok(())
    }

    /// The current read positions, for the ledger.
    pub fn positions(&self) -> Vec<WatchStart> {
        self.cursors
            .iter()
            .map(|cursor| WatchStart {
                ends: cursor.positions.clone(),
                ..cursor.start.clone()
            })
            .collect()
    }

    /// The initial read positions, for the ledger.
    pub fn starts(&self) -> Vec<WatchStart> {
        self.cursors
            .iter()
            .map(|cursor| cursor.start.clone())
            .collect()
    }

    /// The sent messages that were waiting in a retry topic at the last read.
    pub fn retrying(&self) -> Offsets {
        self.retries.waiting()
    }

    /// Whether one of those is not yet due for its next attempt.
    pub fn is_retry_delayed(&self) -> bool {
        self.retries.is_delayed(crate::time::now())
    }

    pub fn ambiguous(&self) -> &PartitionSets {
        &self.ambiguous
    }

    /// Reads what is new, and stops watching the messages that have or may have returned. The
    /// group's offsets pass those too, so this must come between taking a sample and judging by it.
    /// Returns the dead letters to take back.
    pub async fn poll(&mut self, mut poll: ReturnPoll<'_>) -> Result<PartitionSets, WatchError> {
        let job = poll.job;
        self.follow(&job.queue.admin, &poll.current.group.dead_letter_topic)
            .await?;
        let now = crate::time::now();
        let retry_commits = retries::read_commits(&job.queue.admin, job.retry_topics()).await?;
        let mut retries = self.retries.clone();
        retries.remove_finished(&retry_commits, now);
        // Listing all topics is expensive, and a new one matters only if a message would settle
        // without it.
        let hold = poll.grace_period.hold(retries.waiting());
        if poll
            .watched
            .iter()
            .any(|watched| watched.would_settle(poll.before, poll.current, &hold))
        {
            self.others
                .discover(job, &self.cursors, Some(job.start.at))
                .boxed()
                .await?;
            self.check_compaction(&poll, &hold).boxed().await?;
        }

        let Findings {
            mut returned,
            due_times,
            ambiguous,
            ambiguous_topic,
            downstream_topic,
        } = self.read(&poll).boxed().await?;
        let retrying: Vec<_> = returned
            .extract_if(.., |found| self.is_retry_topic(job, &found.at.topic))
            .collect();
        for found in retrying {
            let due_at = due_times.get(&found.at).copied();
            self.retries.add(job, found.at, found.target, due_at, now);
        }
        self.retries.remove_finished(&retry_commits, now);

        for message in returned.iter().filter(|message| poll.has_settled(message)) {
            self.late.insert(message.replayed.0, message.replayed.1);
        }
        for watched in &mut poll.watched {
            for message in returned.iter() {
                watched.forget(&message.target);
            }
            self.ambiguous
                .add(&poll.index.dead_letters_at(&watched.skip(&ambiguous)));
        }
        self.ambiguous_topic = self.ambiguous_topic.take().or(ambiguous_topic);
        self.downstream_topic = self.downstream_topic.take().or(downstream_topic);
        let taken_back = poll.account.add_returned(returned);
        Ok(if job.start.closes_messages() {
            taken_back
        } else {
            PartitionSets::new()
        })
    }

    async fn check_compaction(
        &mut self,
        poll: &ReturnPoll<'_>,
        hold: &Hold,
    ) -> Result<(), WatchError> {
        for watched in &poll.watched {
            if poll.job.start.has_compacted_target && !self.may_be_compacted {
                let settling = watched.settling(poll.before, poll.current, hold);
                self.may_be_compacted =
                    compaction::is_any_removed(&poll.job.queue.settings, &settling).await?;
            }
        }
        Ok(())
    }

    async fn read(&mut self, poll: &ReturnPoll<'_>) -> Result<Findings, WatchError> {
        let queue = &poll.job.queue;
        // Positions advance on a copy. If one topic fails, the returns found in the others must be
        // found again.
        let mut cursors = self.cursors.clone();
        let mut others = self.others.clone();
        let mut search = ReturnSearch::new(poll, &self.group, &mut self.contents);
        for cursor in &mut cursors {
            let visitor = search.in_topic(&cursor.start, true);
            cursor.read(&queue.admin, &queue.settings, visitor).await?;
        }
        others.read(poll.job, &mut search).await?;
        self.cursors = cursors;
        self.others = others;
        Ok(search.findings)
    }

    /// An application has one expected dead-letter topic, so any other is a retry topic, even if it
    /// is no longer known as one.
    fn is_retry_topic(&self, job: &Job, topic: &str) -> bool {
        !job.is_written_by_brokers(topic)
            && topic != job.dead_letter_topic
            && self
                .cursors
                .iter()
                .any(|cursor| cursor.start.topic == topic)
    }

    /// Says where the watch has looked, and what that proves. Returns `None` without a settling
    /// group.
    pub fn report(&self, job: &Job) -> Option<SettlementReport> {
        let kind = job.settling_kind()?;
        let is_by_brokers = kind == SettlingKind::Share && job.commit_rule().is_none();
        let visibility = Visibility {
            order: job
                .commit_rule()
                .map_or(CommitOrder::AfterDeadLetter, |rule| rule.order),
            are_returns_recognizable: is_by_brokers
                || job.route.provenance.format.are_returns_recognizable(),
            is_route_known: match kind {
                _ if is_by_brokers => job.relies_on_dead_letters() || !self.cursors.is_empty(),
                SettlingKind::Share | SettlingKind::Application => {
                    !job.start.is_failure_route_unknown
                }
                SettlingKind::Consumer => false,
            },
        };

        let unread = self.others.unread().next().cloned();
        let blind_spot = unread
            .map(BlindSpot::Unread)
            .or(self.downstream_topic.clone().map(BlindSpot::Downstream))
            .or(visibility.blind_spot())
            .or(self.may_be_compacted.then_some(BlindSpot::Compacted));

        let topics = self
            .cursors
            .iter()
            .chain(&self.others.cursors)
            .map(|cursor| &cursor.start.topic);
        let topics = topics.filter(|topic| {
            !self.is_retry_topic(job, topic) && self.others.unread().all(|unread| unread != *topic)
        });
        let ambiguous_topic = if self.ambiguous.is_empty() {
            None
        } else {
            self.ambiguous_topic.clone()
        };

        Some(SettlementReport {
            read_committed: false,
            strength: (!is_by_brokers || blind_spot.is_some())
                .then(|| returns::strength(blind_spot.as_ref())),
            topics: topics.take(MAX_REPORTED_TOPICS).cloned().collect(),
            blind_spot: blind_spot.map(|cause| cause.to_string()),
            ambiguous_topic,
            by_own_group: job.start.is_settled_by_own_group(),
            lag: None,
        })
    }
}
