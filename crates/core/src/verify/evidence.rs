//! Gathers the evidence about a ConsumerGroupDLQ, for the operator and for `check -f`. What cannot
//! be read is unknown, and never an error.

use super::positions::{self, CheckRequest, needs_samples};
use super::related::{Observed, Related, RelatedCache};
use crate::api::{ConsumerGroupDLQ, OpenRange};
use crate::backlog::{Backlogs, OtherOwners};
use crate::kafka::Span;
use crate::kafka::admin::TopicLookup;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::ReadError;
use crate::kafka::settings::Settings;
use crate::kafka::share_groups::GroupKind;
use crate::queue::positions::{PositionCheck, PositionReport};
use crate::queue::samples::{SampleCache, Samples};
use crate::queue::{Queue, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Duration, timeout};

const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// A queue, and what the caller has read about it for its own needs.
pub struct Subject<'a> {
    pub object: &'a ConsumerGroupDLQ,
    pub groups: &'a Arc<BTreeMap<String, GroupKind>>,
    /// Whether no ACL can hide a group.
    pub are_all_groups_known: bool,
    pub topic: &'a TopicLookup,
    /// The offsets of each partition of the topic, if they are known.
    pub spans: Option<&'a [Span]>,
    /// The topics on which the group has offsets, or `None` if ACLs hide the group.
    pub committed: Option<&'a BTreeSet<String>>,
}

/// What the rules need from a count of the open messages.
#[derive(Default)]
pub struct Counted {
    /// The dead letters in the topic that no queue owns.
    pub unowned: OtherOwners,
    pub open: Vec<OpenRange>,
}

/// The first three fields are those of [`Subject`].
#[derive(Default)]
pub struct Evidence {
    pub groups: Arc<BTreeMap<String, GroupKind>>,
    pub are_all_groups_known: bool,
    pub committed: Option<BTreeSet<String>>,
    /// Whether the dead-letter topic has ever had a record. `None` if that cannot be read.
    pub has_had_records: Option<bool>,
    /// Whether it holds the group's input instead.
    pub is_source_topic: bool,
    pub samples: Samples,
    /// Why there are no samples, if the topic could not be read.
    pub sample_error: Option<ReadError>,
    pub positions: Option<Arc<PositionCheck>>,
    /// Whether the format needs samples of its positions, and none could be read.
    pub are_positions_pending: bool,
    pub counted: Counted,
    /// Whether the group has failed on one of its own dead letters.
    pub has_cycle: bool,
    pub related: Related,
}

/// Keeps what was read, so that a quiet queue costs no request.
#[derive(Default)]
pub struct Verifier {
    samples: SampleCache,
    related: RelatedCache,
}

/// How to reach the rest of the evidence.
pub struct Lookups<'a> {
    pub settings: &'a Settings,
    /// A new queue has no status to resolve yet.
    pub queue: Option<&'a Queue>,
    pub backlogs: &'a Backlogs,
    /// The time within which a change should be noticed.
    pub max_age: Duration,
}

impl Verifier {
    /// Runs `count` only if [`Evidence::may_count`].
    pub async fn gather(
        &self,
        subject: &Subject<'_>,
        lookups: &Lookups<'_>,
        count: impl Future<Output = Option<Counted>>,
    ) -> Evidence {
        let Lookups { queue, max_age, .. } = *lookups;
        let (object, topic) = (subject.object, subject.topic.found());
        let samples = match (topic, subject.spans) {
            (Some(topic), Some(spans)) => {
                let samples = self
                    .samples
                    .get(lookups.settings, object, topic, spans, max_age);
                Box::pin(samples).await
            }
            _ => Ok(Samples::default()),
        };
        let mut evidence = Evidence::new(subject, samples);

        // A new queue must not pass for verified before its positions are checked.
        let is_empty = |spans: &[Span]| spans.iter().all(|span| span.from >= span.until);
        if queue.is_none_or(needs_samples) && !subject.spans.is_some_and(is_empty) {
            if !evidence.is_source_topic {
                evidence.positions = check_positions(subject, lookups).await;
            }
            evidence.are_positions_pending = evidence.positions.is_none();
        }
        // The count depends on what the positions show, and finds any cycle.
        if evidence.may_count() {
            evidence.counted = count.await.unwrap_or_default();
        }
        let Some(queue) = queue else {
            return evidence;
        };

        let committed = subject.committed.cloned().unwrap_or_default();
        evidence.has_cycle = committed.contains(&queue.dead_letter_topic)
            && topic.is_some_and(|topic| {
                let tracker = lookups.backlogs.tracker(queue, topic.id);
                tracker.latest().cycled.is_some()
            });
        let observed = Observed {
            object,
            queue,
            committed: &committed,
            spans: subject.spans.unwrap_or_default(),
            samples: &evidence.samples,
            has_cycle: evidence.has_cycle,
            max_age,
        };
        evidence.related = self.related.get(&observed, &self.samples).await;
        evidence
    }
}

/// Returns the last check if none can be made now.
async fn check_positions(
    subject: &Subject<'_>,
    lookups: &Lookups<'_>,
) -> Option<Arc<PositionCheck>> {
    let queue = lookups.queue?;
    let request = CheckRequest {
        queue,
        dlq_id: subject.topic.found()?.id,
        spans: subject.spans?,
        max_age: lookups.max_age,
        unexpected: &PartitionSets::new(),
    };
    let cause = match timeout(CHECK_TIMEOUT, Box::pin(positions::check(request))).await {
        Ok(Ok(check)) => return Some(check),
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::warn!(
        queue.group,
        cause,
        "cannot compare dead letters with their originals"
    );
    queue.services().positions.last(queue)
}

impl Evidence {
    /// Returns what follows from the samples alone.
    pub fn new(subject: &Subject<'_>, samples: Result<Samples, ReadError>) -> Self {
        let (samples, sample_error) = match samples {
            Ok(samples) => (samples, None),
            Err(error) => (Samples::default(), Some(error)),
        };
        let has_had_records = match subject.topic {
            TopicLookup::Missing => Some(has_seen_topic(subject.object)),
            _ => subject
                .spans
                .map(|spans| spans.iter().any(|span| span.until > 0)),
        };
        let holds_input =
            |committed| sources::holds_input(&subject.object.spec, &samples, committed);
        Self {
            groups: subject.groups.clone(),
            are_all_groups_known: subject.are_all_groups_known,
            committed: subject.committed.cloned(),
            has_had_records,
            is_source_topic: subject.committed.is_some_and(holds_input),
            samples,
            sample_error,
            ..Self::default()
        }
    }

    /// A mistyped name may lead to a large topic of ordinary records, which must not be scanned.
    pub fn may_count(&self) -> bool {
        !self.is_source_topic && self.sample_error.is_none() && self.samples.mismatch().is_none()
    }

    pub fn position_report(&self) -> Option<&PositionReport> {
        self.positions.as_ref().map(|check| &check.report)
    }
}

pub fn has_seen_topic(object: &ConsumerGroupDLQ) -> bool {
    let status = object.status.as_ref();
    status.is_some_and(|status| status.topic_seen || status.topic.is_some())
}
