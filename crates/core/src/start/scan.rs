//! Scans a queue for a DLQReplay and plans the result, either as a new preview or to verify an
//! earlier one.

use super::Environment;
use super::error::StartError;
use super::unrecorded::check_recorded;
use crate::api::{self, DLQReplaySpec, Preview};
use crate::engine::ownership::claim::Owner;
use crate::error::ScanError;
use crate::kafka::Span;
use crate::kafka::offset_set::PartitionSets;
use crate::preview::left_out;
use crate::preview::observe::{self, PreviewObservation};
use crate::preview::plan::{self, PreviewPlan, PreviewRequest};
use crate::queue::Queue;
use crate::queue::routing::{ReservedTopics, Routing};
use crate::queue::scope::{PreviewSkips, Scope, SendOptions};
use crate::scan::select::Matcher;
use crate::time::{now, to_second};
use crate::verify::positions;
use futures::FutureExt;
use tokio::time::{Duration, Instant, sleep};

/// A client commits in its first poll after the interval, which is a little later.
const COMMIT_MARGIN: Duration = Duration::from_secs(2);
const MAX_COMMIT_WAIT: Duration = Duration::from_secs(60);
/// A share consumer acknowledges a record within its lock.
const DEFAULT_RECORD_LOCK: Duration = Duration::from_secs(30);
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Why a scan is made. A scan that follows an earlier preview stays within its bounds.
#[derive(Clone, Copy)]
pub enum Purpose<'a> {
    FirstPreview,
    /// The result replaces this preview.
    Refresh(&'a Preview),
    /// This preview is about to be run, and the result must match it.
    Verify(&'a Preview),
}

pub struct PreviewScan<'a> {
    pub env: &'a Environment,
    pub queue: &'a Queue,
    /// `<namespace>/<name>` of the DLQReplay.
    pub replay: &'a str,
    pub spec: &'a DLQReplaySpec,
    pub purpose: Purpose<'a>,
    /// The replay that is running on the same dead-letter topic.
    pub running_replay: Option<&'a str>,
    pub is_automatic: bool,
}

impl PreviewScan<'_> {
    /// Scans without changing anything in Kafka.
    pub async fn read_only(&self) -> Result<(PreviewObservation, PreviewPlan), StartError> {
        self.scan_after_commit(PreviewSkips::default()).await
    }

    /// Scans, first resolving any batches that earlier owners left in doubt. That fences those
    /// owners, so it must not be called while another replay may be running.
    pub async fn with_recovery(&self) -> Result<(PreviewObservation, PreviewPlan), StartError> {
        let expected = match self.purpose {
            Purpose::Verify(preview) => Some(preview),
            Purpose::FirstPreview | Purpose::Refresh(_) => None,
        };
        let recorded = expected
            .and_then(|preview| preview.left_out.as_ref())
            .and_then(left_out::restore);
        let skips = || recorded.clone().unwrap_or_default();
        let (mut observed, mut planned) = self.scan_after_commit(skips()).await?;
        if (observed.scan.skipped.needs_recovery
            || observed.history.open_intents().next().is_some())
            && let Some(ledger) = &observed.ledger
        {
            let queue = self
                .queue
                .bind(ledger.clone(), observed.dead_letter_topic.id);
            Owner::acquire(&queue, &self.env.leadership, &self.env.ownerships).await?;
            (observed, planned) = self.scan_after_commit(skips()).await?;
        }
        if self.is_automatic {
            check_recorded(&observed, self.env.leadership.age())?;
        }
        if let Some(expected) = expected
            && expected.token != planned.preview.token
            && recorded.is_none()
            && let Some(matching) = self
                .search_unrecorded_skips(&observed, &expected.token)
                .await?
        {
            return Ok(matching);
        }
        Ok((observed, planned))
    }

    /// The fallback for a preview without `leftOut`, which was stored before that field or whose
    /// list was too long. Rescans with each guess at what the preview skipped until the token
    /// matches.
    async fn search_unrecorded_skips(
        &self,
        observed: &PreviewObservation,
        token: &str,
    ) -> Result<Option<(PreviewObservation, PreviewPlan)>, StartError> {
        let unsent = observed.history.unsent(&self.queue.group);
        for skips in guess_skips(unsent, observed.scan.payloads.possible_phantoms.clone()) {
            let (observed, planned) = self.scan(skips, None).await?;
            if planned.preview.token == token {
                return Ok(Some((observed, planned)));
            }
        }
        Ok(None)
    }

    /// An application commits some time after it has written a dead letter. If that blocks a user's
    /// preview, this waits for the commit and scans again. An automatic replay leaves such messages
    /// to its next run instead.
    async fn scan_after_commit(
        &self,
        skipped: PreviewSkips,
    ) -> Result<(PreviewObservation, PreviewPlan), StartError> {
        let (awaited, bounds, limit) = {
            let (observed, planned) = self.scan(skipped.clone(), None).await?;
            let Some(limit) = self.commit_wait(&planned.preview) else {
                return Ok((observed, planned));
            };
            (
                observed.scan.records.last_uncommitted,
                observed.bounds,
                limit,
            )
        };

        tracing::info!(
            replay = self.replay,
            group = self.queue.group,
            ?limit,
            "the preview waits for a commit"
        );
        let deadline = Instant::now() + limit;
        while Instant::now() < deadline {
            let Queue {
                settlement,
                admin,
                group,
                ..
            } = self.queue;
            let offsets = settlement.offsets(admin, group).await?;
            let is_passed = |(partition, offset): (_, &i64)| {
                offsets
                    .get(partition)
                    .is_some_and(|group| group.start > Some(*offset) || group.lag == Some(0))
            };
            if awaited.iter().all(is_passed) {
                break;
            }
            sleep(COMMIT_POLL_INTERVAL).await;
        }
        // The bounds stay, because a busy service has new uncommitted failures by now.
        self.scan(skipped, Some(bounds)).await
    }

    /// How long this preview may wait for a commit, if it needs one.
    fn commit_wait(&self, preview: &Preview) -> Option<Duration> {
        if self.is_automatic
            || self.spec.action == api::Action::Dismiss
            || matches!(self.purpose, Purpose::Verify(_))
        {
            return None;
        }
        let rule = self.queue.settlement.commits()?;
        let interval = if rule.is_share_group {
            DEFAULT_RECORD_LOCK
        } else {
            Duration::from_secs(rule.interval_seconds.unsigned_abs().into())
        };
        let is_blocked = preview
            .problems
            .iter()
            .any(|problem| problem.blocking && problem.is(api::ProblemKind::NotCommitted));
        is_blocked.then(|| MAX_COMMIT_WAIT.min(interval + COMMIT_MARGIN))
    }

    /// Dead letters that do not match their records may show that others are wrong too, or a new
    /// way in which copies differ. They are sampled, and if that changes anything, the scan is
    /// repeated.
    async fn scan(
        &self,
        skipped: PreviewSkips,
        bounds: Option<Vec<Span>>,
    ) -> Result<(PreviewObservation, PreviewPlan), StartError> {
        let queue = Box::pin(positions::refresh(self.queue, &PartitionSets::new())).await?;
        let (observed, planned) = self
            .scan_once(&queue, skipped.clone(), bounds.clone())
            .await?;
        let unexpected = &observed.scan.positions.unexpected;
        if unexpected.is_empty() {
            return Ok((observed, planned));
        }
        let resampled = Box::pin(positions::refresh(&queue, unexpected)).await?;
        if resampled.format == queue.format {
            return Ok((observed, planned));
        }
        tracing::info!(
            replay = self.replay,
            "the preview scans again with new samples"
        );
        drop((observed, planned));
        self.scan_once(&resampled, skipped, bounds).await
    }

    async fn scan_once(
        &self,
        queue: &Queue,
        skipped: PreviewSkips,
        bounds: Option<Vec<Span>>,
    ) -> Result<(PreviewObservation, PreviewPlan), StartError> {
        let Self { env, spec, .. } = *self;
        let earlier = match self.purpose {
            Purpose::FirstPreview => None,
            Purpose::Refresh(preview) | Purpose::Verify(preview) => Some(preview),
        };
        let target = plan::target_topic(spec).map(String::as_str);
        let routing = Routing::new(spec, queue.replay_topic.as_ref());
        let send = SendOptions {
            replay: self.replay,
            routing,
            // A dismissal closes open messages, whatever was sent to other topics.
            copies_to: if spec.action == api::Action::Dismiss {
                None
            } else {
                target
            },
            forwards_error_headers: spec
                .target
                .as_ref()
                .is_some_and(|target| target.keeps_error_headers()),
        };
        let span = |bounds: &api::Bounds| Span {
            partition: bounds.partition,
            from: bounds.from,
            until: bounds.until,
        };
        let matcher = Matcher::new(spec.selection.as_ref()).map_err(ScanError::from)?;
        // A dismissal sends nothing, so it ignores the edit.
        let edit = match &spec.edit {
            Some(edit) if spec.action != api::Action::Dismiss => Some((edit, &env.edit_key)),
            _ => None,
        };

        let request = observe::ObserveRequest {
            scope: Scope {
                trusted_sources: &spec.trust_sources,
                send: Some(send),
                skipped,
                ..Scope::new(queue)
            },
            matcher: if self.is_automatic {
                matcher.for_automatic_run(queue.retries_unconfirmed())
            } else {
                matcher
            },
            bounds: bounds
                .or_else(|| earlier.map(|preview| preview.bounds.iter().map(span).collect())),
            settling_group: spec
                .target
                .as_ref()
                .and_then(|target| target.settling_group()),
            is_automatic: self.is_automatic,
            is_first_preview: earlier.is_none(),
            edit,
        };
        let observed = observe::observe(request, &env.backlogs, queue)
            .boxed()
            .await?;
        let topics = observed.topics.keys().cloned().collect();
        let dead_letter_topics = queue.services().directory.dead_letter_topics(
            &observed.cluster_id,
            &queue.dead_letter_topic,
            &topics,
        );
        let input = PreviewRequest {
            spec,
            group: &queue.group,
            namespace: &queue.connector.namespace,
            tool: queue.tool,
            routing,
            reserved: ReservedTopics {
                dead_letter_topics: &dead_letter_topics,
                ledger: &queue.services().ledger.topic,
            },
            now: to_second(now()),
            earlier,
            replaces_earlier: matches!(self.purpose, Purpose::Refresh(_)),
            running_replay: self.running_replay,
            pause: queue.pause.as_deref(),
            is_automatic: self.is_automatic,
        };
        let mut planned = plan::plan(&input, &observed)?;
        planned.preview.left_out = left_out::record(&observed.scan);
        if (queue.approval.is_some() || queue.auto_replay.is_some()) && !self.is_automatic {
            planned.preview.selected_offsets = left_out::all_or_none(&observed.scan.selected);
            if let (Some(edit), Some(result)) = (&mut planned.preview.edit, &observed.scan.edit) {
                edit.changed_offsets = left_out::all_or_none(&result.changed);
            }
        }
        Ok((observed, planned))
    }
}

/// A preview may have skipped what an unfinished replay turned out not to send, possible phantoms
/// (dead letters for an offset that holds no record), or both.
fn guess_skips(in_doubt: PartitionSets, phantoms: PartitionSets) -> Vec<PreviewSkips> {
    let mut guesses = Vec::new();
    if !in_doubt.is_empty() {
        guesses.push(PreviewSkips {
            in_doubt: in_doubt.clone(),
            ..PreviewSkips::default()
        });
    }
    if !phantoms.is_empty() {
        guesses.push(PreviewSkips {
            phantoms: phantoms.clone(),
            ..PreviewSkips::default()
        });
    }
    if guesses.len() == 2 {
        guesses.push(PreviewSkips { in_doubt, phantoms });
    }
    guesses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_each_nonempty_combination() {
        let some = || PartitionSets::from_pairs([(0, 1)]);
        let none = PartitionSets::new;
        let guesses = |in_doubt, phantoms| -> Vec<_> {
            guess_skips(in_doubt, phantoms)
                .iter()
                .map(|skips| (skips.in_doubt.len(), skips.phantoms.len()))
                .collect()
        };
        assert_eq!(guesses(none(), none()), []);
        assert_eq!(guesses(some(), none()), [(1, 0)]);
        assert_eq!(guesses(none(), some()), [(0, 1)]);
        assert_eq!(guesses(some(), some()), [(1, 0), (0, 1), (1, 1)]);
    }
}
