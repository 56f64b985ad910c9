//! Follows replayed messages through an application's retry topics.
//!
//! A group commits a failed record only after writing it to the next topic. So if all commits are
//! read before the topics are, a message that is still being retried shows in some retry topic, at
//! an offset that its group has not passed.

use super::offsets::Offsets;
use crate::api::RetryTopic;
use crate::engine::Job;
use crate::kafka::Isolation;
use crate::kafka::admin::share_groups::GroupKind;
use crate::kafka::admin::{Admin, AdminError, OffsetSpec};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicPartition};
use crate::time::Millis;
use std::collections::BTreeMap;

/// Spring's header for when a retry is due, in milliseconds, big-endian and of any length.
const DUE_HEADER: &str = "retry_topic-backoff-timestamp";
/// The API's limit for a declared delay.
const MAX_DELAY: Millis = 6 * 3_600_000;

pub type RetryCommits = BTreeMap<TopicPartition, i64>;

/// The messages that are waiting, by their position in a retry topic.
#[derive(Clone, Debug, Default)]
pub struct Retries(BTreeMap<Coordinates, Waiting>);

#[derive(Clone, Debug)]
struct Waiting {
    target: Coordinates,
    /// Until this time, a commit does not show that the message was tried again.
    delayed_until: Option<Millis>,
    /// When the record itself says that it is due.
    due_at: Option<Millis>,
}

impl Retries {
    pub fn add(
        &mut self,
        job: &Job,
        retry: Coordinates,
        target: Coordinates,
        due_at: Option<Millis>,
        now: Millis,
    ) {
        let topic = job
            .retry_topics()
            .iter()
            .find(|topic| topic.name == retry.topic);
        let grace_period = job.commit_rule().map_or(0, |rule| rule.grace_period);
        let delayed_until = topic
            .and_then(|topic| topic.delay_seconds)
            .map(|delay| now + Millis::from(delay) * 1000 + grace_period);
        self.0.insert(
            retry,
            Waiting {
                target,
                delayed_until,
                due_at: due_at.map(|due_at| due_at.min(now + MAX_DELAY)),
            },
        );
    }

    /// Whether some message is not yet due for its next attempt.
    pub fn is_delayed(&self, now: Millis) -> bool {
        let mut waiting = self.0.values();
        waiting.any(|waiting| Some(now) < waiting.delayed_until.max(waiting.due_at))
    }

    pub fn remove_finished(&mut self, commits: &RetryCommits, now: Millis) {
        self.0.retain(|retry, waiting| {
            Some(now) < waiting.delayed_until
                || commits
                    .get(&retry.topic_partition())
                    .is_none_or(|offset| *offset <= retry.offset)
        });
    }

    pub fn waiting(&self) -> Offsets {
        let mut waiting = Offsets::new();
        for Waiting { target, .. } in self.0.values() {
            waiting
                .entry(target.topic_partition())
                .or_default()
                .insert(target.offset);
        }
        waiting
    }
}

/// Returns when a record of a retry topic is due, if it says so.
pub fn due_at(record: &Record) -> Option<Millis> {
    let mut bytes = record.header(DUE_HEADER)?.iter();
    bytes.try_fold(0, |time: Millis, byte| {
        Some(time.checked_mul(256)? + Millis::from(*byte))
    })
}

/// Reads each retry group's offsets on its own topic.
pub async fn read_commits(
    admin: &Admin,
    topics: &[RetryTopic],
) -> Result<RetryCommits, AdminError> {
    let mut commits = RetryCommits::new();
    if topics.is_empty() {
        return Ok(commits);
    }
    let groups = topics.iter().map(|retry| retry.group_id.clone()).collect();
    for (group, offsets) in admin.consumer_groups_offsets(&groups).await? {
        let is_own = |topic: &str| {
            topics
                .iter()
                .any(|retry| retry.name == topic && retry.group_id == group)
        };
        let mut offsets = offsets?;
        if offsets.is_empty() && admin.group_kind(&group).await? == Some(GroupKind::Share) {
            offsets = share_group_progress(admin, &group, topics).await?;
        }
        commits.extend(
            offsets
                .into_iter()
                .filter(|(partition, _)| is_own(&partition.topic)),
        );
    }
    Ok(commits)
}

/// Returns the offsets below which a share group has finished every record of the retry topics.
async fn share_group_progress(
    admin: &Admin,
    group: &str,
    topics: &[RetryTopic],
) -> Result<RetryCommits, AdminError> {
    let started = admin.share_group_offsets(group, None).await?.into_keys();
    let partitions = started
        .filter(|at| topics.iter().any(|retry| retry.name == at.topic))
        .collect();
    // The ends come first, so that a lag of zero covers them.
    let ends = admin
        .offsets(&partitions, OffsetSpec::Latest, Isolation::ReadUncommitted)
        .await?;

    let mut progress = RetryCommits::new();
    for (at, offset) in admin.share_group_offsets(group, Some(&partitions)).await? {
        let finished = match (offset.lag, ends.get(&at)) {
            (Some(0), Some(Ok(end))) => *end,
            _ => offset.start.unwrap_or(0),
        };
        progress.insert(at, finished);
    }
    Ok(progress)
}
