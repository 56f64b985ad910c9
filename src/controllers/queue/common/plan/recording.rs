//! Builds `status.recording`, which remembers for a week that dead letters were lost or may have
//! been.
//!
//! A *gap* is a period whose failures may have no dead letter. Say that the topic is fine at 12:00,
//! is missing at 12:01, and is back at 12:05. The gap lasts from 12:00 to 12:05, or from the oldest
//! failure that was open in the deleted topic.

use super::identity::previous_status;
use super::{Reason, Warning, to_time};
use crate::api::{
    Backlog, Gap, GapCause, LogEnd, QueueResource, Recording, ShareGroupDLQStatus, Time, conditions,
};
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::kafka::admin::{Topic, TopicLookup};
use crate::kafka::{parse_topic_id, topic_id_text};
use redrive_core::backlog::{REPORTED_FOR, parse_offsets};
use redrive_core::time::Millis;
use std::collections::BTreeMap;

/// Beyond this many gaps, a new one extends the last with its cause.
const MAX_GAPS: usize = 8;
/// The CRD's limit on `status.recording.ends`.
const MAX_ENDS: usize = 1000;

/// Whether a message that fails now gets a dead letter, provided that its partition has a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writes {
    Accepted,
    Refused,
    /// The queue is still being set up, or Kafka does not show it.
    Unknown,
}

/// What depends on the kind of queue, and the times.
#[derive(Clone, Copy)]
pub struct RecordingInputs<'a> {
    pub writes: Writes,
    /// False for a group that has yet to read anything, and so has nothing to lose.
    pub can_fail: bool,
    /// Whether failures go on, and are dropped, while one broker restarts.
    pub drops_during_restart: bool,
    /// The backlog that the status is about to get.
    pub backlog: Option<&'a Backlog>,
    /// When this process last observed the queue.
    pub last_observed_at: Option<Millis>,
    pub now: Millis,
}

/// Returns `None` to keep what the status has.
pub fn status(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    inputs: RecordingInputs<'_>,
) -> Option<Box<Recording>> {
    // The finalizer may have deleted the topic itself.
    let is_deleted = object.object_meta().deletion_timestamp.is_some();
    if is_deleted
        || matches!(
            kafka.topic,
            TopicLookup::NotAuthorized | TopicLookup::Invalid
        )
    {
        return None;
    }
    let empty = ShareGroupDLQStatus::default();
    let before = previous_status(object, kafka).unwrap_or(&empty);
    let mut update = Update::new(before, inputs, to_time(inputs.now)?);
    match kafka.topic.found() {
        Some(topic) => update.topic_exists(topic, kafka),
        None => update.topic_is_missing(),
    }
    update.forget_old_gaps();
    Some(Box::new(update.recording))
}

/// Has a line for each gap.
pub fn warning(object: &dyn QueueResource, planned: Option<&Recording>) -> Option<Warning> {
    let recording = planned.or_else(|| object.queue_status()?.recording.as_deref())?;
    let lines: Vec<_> = recording.gaps.iter().map(Gap::to_string).collect();
    (!lines.is_empty()).then(|| Warning {
        reason: Reason::DeadLettersMissing,
        message: format!(
            "{}. Look them up in the consumer's log, because their originals may still be in the \
             source topic",
            lines.join("\n")
        ),
    })
}

/// One reconcile's changes to the recording.
struct Update<'a> {
    recording: Recording,
    before: &'a ShareGroupDLQStatus,
    inputs: RecordingInputs<'a>,
    /// The latest time up to which the status is known to have counted every dead letter.
    last_checked: Time,
    now: Time,
}

impl<'a> Update<'a> {
    fn new(before: &'a ShareGroupDLQStatus, inputs: RecordingInputs<'a>, now: Time) -> Self {
        let recording = before
            .recording
            .as_deref()
            .cloned()
            .unwrap_or_else(|| Recording {
                topic_id: before.topic.as_ref().and_then(|topic| topic.id.clone()),
                ..Recording::default()
            });
        // An idle queue writes no status, so after a restart only these earlier times are known.
        let newest = before
            .backlog
            .as_ref()
            .and_then(|backlog| backlog.newest_time.clone());
        let last_gap = recording
            .gaps
            .iter()
            .filter_map(|gap| gap.until.clone())
            .max();
        let in_status = newest.max(last_gap).max(recording.since.clone());
        let last_checked = inputs.last_observed_at.and_then(to_time).or(in_status);
        Self {
            recording,
            before,
            inputs,
            last_checked: last_checked.unwrap_or(now.clone()).min(now.clone()),
            now,
        }
    }

    fn topic_is_missing(&mut self) {
        if self.recording.topic_id.is_some() && self.ongoing() != Some(GapCause::TopicDeleted) {
            self.add_deletion();
        }
    }

    fn topic_exists(&mut self, topic: &Topic, kafka: &QueueState<'_>) {
        if self.recording.topic_id.as_deref().and_then(parse_topic_id) == Some(topic.id) {
            // A broker that lags behind the topic's creation has reported it missing.
            let gaps = &mut self.recording.gaps;
            gaps.retain(|gap| gap.cause != GapCause::TopicDeleted || gap.until.is_some());
        } else if self.recording.topic_id.is_some() {
            self.topic_is_missing();
            self.end_ongoing();
            self.last_checked = self.now.clone();
            self.recording.since = None;
            self.recording.ends.clear();
        }
        self.recording.topic_id = Some(topic_id_text(topic.id));

        if let Some(stats) = kafka.backlog
            && let Some(truncated) = &stats.truncated
        {
            self.add_past_losses(topic, &stats.ends, truncated);
            self.recording.ends = stats.ends.iter().copied().take(MAX_ENDS).collect();
        }

        // The lookup of the offsets outlasts an ordinary election.
        let has_no_leader = kafka.backlog.is_none()
            && topic
                .partitions
                .iter()
                .any(|partition| partition.leader.is_none());
        match self.inputs.writes {
            Writes::Accepted | Writes::Refused if has_no_leader => {
                self.add_outage(GapCause::NoLeader)
            }
            Writes::Refused => self.add_outage(GapCause::WritesRefused),
            Writes::Accepted => {
                self.end_ongoing();
                if self.recording.since.is_none() {
                    self.recording.since = Some(self.first_recorded());
                }
            }
            Writes::Unknown => {}
        }
    }

    /// The queue may be younger than its topic, or have worked under an earlier version.
    fn first_recorded(&self) -> Time {
        let backlog = self
            .inputs
            .backlog
            .filter(|backlog| !backlog.original_timestamps);
        let mut times = Vec::from_iter(backlog.and_then(|backlog| backlog.oldest_time.clone()));
        if self.before.recording.is_none()
            && let Some(ready) = conditions::find(&self.before.conditions, conditions::READY)
            && ready.status == "True"
        {
            times.push(ready.last_transition_time.clone());
        }
        times.into_iter().fold(self.now.clone(), Time::min)
    }

    fn add_deletion(&mut self) {
        let backlog = self.before.backlog.as_ref();
        let open = backlog
            .and_then(|backlog| backlog.not_replayed)
            .unwrap_or(0);
        if open > 0 || (self.recording.since.is_some() && self.inputs.can_fail) {
            self.end_ongoing();
            self.add(GapCause::TopicDeleted, open, None);
        }
    }

    /// Adds what has happened to the partitions since their ends were recorded.
    fn add_past_losses(&mut self, topic: &Topic, ends: &[LogEnd], truncated: &BTreeMap<i32, i64>) {
        let now = Some(self.now.clone());
        if !truncated.is_empty() {
            let backlog = self.before.backlog.as_ref();
            let open = backlog.map_or(0, |backlog| open_among(backlog, truncated));
            self.add(GapCause::Truncated, open, now.clone());
        }

        // The epoch of a partition with one replica rises when its broker leaves, and again when
        // that returns.
        let has_restarted = |(before, now): (&LogEnd, &LogEnd)| {
            let elections = now.leader_epoch.zip(before.leader_epoch);
            let mut partitions = topic.partitions.iter();
            elections.is_some_and(|(now, before)| now - before >= 2)
                && partitions.any(|it| it.id == now.partition && it.replicas.len() == 1)
        };
        if self.inputs.drops_during_restart
            && self.inputs.can_fail
            && self.recording.since.is_some()
            && self.recording.ends.iter().zip(ends).any(has_restarted)
        {
            self.add(GapCause::NoLeader, 0, now);
        }
    }

    /// The first reconcile of a queue repairs what it finds, which is from before its time.
    fn add_outage(&mut self, cause: GapCause) {
        if self.inputs.can_fail && self.before.recording.is_some() && self.ongoing().is_none() {
            self.add(cause, 0, None);
        }
    }

    fn add(&mut self, cause: GapCause, open: i64, until: Option<Time>) {
        let mut from = self.last_checked.clone();
        let backlog = self.before.backlog.as_ref();
        if open > 0
            && let Some(oldest) = backlog.and_then(|backlog| backlog.oldest_open_time.clone())
        {
            from = from.min(oldest);
        }

        let gaps = &mut self.recording.gaps;
        let is_full = gaps.len() >= MAX_GAPS;
        let mut messages = open;
        if let Some(index) = gaps.iter().rposition(|gap| gap.cause == cause)
            && (is_full || gaps[index].until.as_ref().is_none_or(|end| *end >= from))
        {
            let earlier = gaps.remove(index);
            from = from.min(earlier.from);
            messages += earlier.messages.unwrap_or(0);
        }
        gaps.push(Gap {
            cause,
            from,
            until,
            messages: (messages > 0).then_some(messages),
        });
    }

    fn ongoing(&self) -> Option<GapCause> {
        let mut gaps = self.recording.gaps.iter();
        gaps.find(|gap| gap.until.is_none()).map(|gap| gap.cause)
    }

    fn end_ongoing(&mut self) {
        for gap in &mut self.recording.gaps {
            gap.until.get_or_insert(self.now.clone());
        }
    }

    /// `since` moves past a gap that is no longer listed, so that it stays true.
    fn forget_old_gaps(&mut self) {
        let Recording { gaps, since, .. } = &mut self.recording;
        let is_old = |end: &Time| self.inputs.now - end.0.as_millisecond() >= REPORTED_FOR;
        for gap in gaps.extract_if(.., |gap| gap.until.as_ref().is_some_and(is_old)) {
            if *since < gap.until && since.is_some() {
                *since = gap.until;
            }
        }
    }
}

/// Counts the open messages from the first removed offset of each partition on.
fn open_among(backlog: &Backlog, truncated: &BTreeMap<i32, i64>) -> i64 {
    let listed = parse_offsets(&backlog.open_offsets);
    let mut open = 0;
    for range in &backlog.open_ranges {
        let Some(&first) = truncated.get(&range.partition) else {
            continue;
        };
        open += match listed.get(&range.partition) {
            Some(offsets) => offsets.len_within(first, i64::MAX).cast_signed(),
            // Without a list, this is the least that the rest of the range must hold.
            None => (range.count - (first - range.from).max(0)).max(0),
        };
    }
    open.min(backlog.not_replayed.unwrap_or(open))
}
