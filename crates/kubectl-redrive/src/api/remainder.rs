//! Selects the messages that a finished replay left over. Reusing its filters would be wrong: they would match newer
//! dead letters, a limit would select the next messages, and `includeReplayed` would send everything again.

use super::{Cluster, status};
use crate::args::{OffsetRange, by_partition, distinct};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use redrive_api::dlq_query::{MessagesQuestion, SentQuestion};
use redrive_api::outcome::Reason;
use redrive_api::{Action, Bounds, DLQReplay, DLQReplaySpec, PartitionRanges, Selection};

/// Maximum length, in characters, of one partition's ranges in `selection.offsets`.
const MAX_RANGES_LENGTH: usize = 65_536;

impl Cluster {
    /// Returns a preview spec for the replay's unsent and returned messages, or `None` if there are none.
    /// The caller should start it with the earlier replay's action.
    pub async fn remainder(&self, earlier: &DLQReplay) -> Result<Option<DLQReplaySpec>, Failure> {
        if !status::is_finished(earlier) || earlier.spec.action == Action::Preview {
            let message = format!("{} is not a finished replay, so it has no remaining messages.", earlier.name_any());
            return Err(self.failure_with_status_hint(earlier, &message));
        }
        if status::reason(earlier) == Some(Reason::LedgerLost) {
            return Err(self.failure_with_status_hint(
                earlier,
                "The ledger has lost track of what was sent, so the remaining messages are unknown.",
            ));
        }
        let previewed = self.previewed_spec(earlier).await?;
        let selection = self.remaining_selection(earlier, &previewed).await?;
        if selection.offsets.iter().any(|partition| partition.ranges.len() > MAX_RANGES_LENGTH) {
            return Err(Failure::new(
                "The remaining offsets are too scattered to fit in one DLQReplay. Run replay with the same filters and target, \
                 but without --include-replayed. That skips messages already sent, but also selects newer messages that match.",
            ));
        }
        // A selection without offsets would select every open message.
        Ok((!selection.offsets.is_empty()).then(|| DLQReplaySpec {
            selection: Some(selection),
            target: previewed.target,
            action: Action::Preview,
            preview_token: None,
            reason: None,
            suspend: false,
            cancel: false,
            ..earlier.spec.clone()
        }))
    }

    /// Returns the spec that was previewed. A replay that uses another object's token takes its selection and target.
    async fn previewed_spec(&self, earlier: &DLQReplay) -> Result<DLQReplaySpec, Failure> {
        let preview = status::preview(earlier).ok_or_else(|| unknown_remainder(earlier, "it had no preview"))?;
        let Some(name) = &preview.quotes else { return Ok(earlier.spec.clone()) };
        match self.replay(name).await {
            Ok(referenced) if status::preview(&referenced).is_some_and(|other| other.token == preview.token) => {
                Ok(referenced.spec)
            }
            Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
            _ => Err(unknown_remainder(earlier, &format!("it used the preview {name}, which no longer exists"))),
        }
    }

    async fn remaining_selection(&self, earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Result<Selection, Failure> {
        if earlier.status.as_ref().is_none_or(|status| status.owner.is_none()) {
            return whole_selection(earlier, previewed);
        }
        let question = SentQuestion { replay: earlier.uid().unwrap_or_default(), ..SentQuestion::default() };
        let answer = match self.query(&earlier.spec.dlq_ref.name, question).await {
            // A replay can finish after it gets an owner but before its first ledger entry.
            Err(failure) if failure.kind == FailureKind::NotFound && sent_nothing(earlier) => {
                return whole_selection(earlier, previewed);
            }
            answer => answer?,
        };
        let offsets = by_partition(answer.unsent.into_iter().chain(self.returned(earlier).await?));
        let Selection { max_attempts, mut source_topics, .. } = previewed.selection.clone().unwrap_or_default();
        // `sourceTopics` authorizes sending to another topic. Messages that returned from there have it as their
        // source.
        match previewed.target.as_ref().and_then(|target| target.topic.clone()) {
            Some(topic) if !source_topics.is_empty() => {
                source_topics = distinct(&[source_topics, vec![topic]].concat())
            }
            _ => source_topics.clear(),
        }
        Ok(Selection { offsets, max_attempts, source_topics, ..Selection::default() })
    }

    /// Queries the new dead letters of all returned messages, because the status lists only the first few.
    async fn returned(&self, earlier: &DLQReplay) -> Result<Vec<PartitionRanges>, Failure> {
        let question = MessagesQuestion {
            returned_from: earlier.uid(),
            limit: Some(i32::MAX),
            max_value_bytes: Some(0),
            ..MessagesQuestion::default()
        };
        let messages = self.query(&earlier.spec.dlq_ref.name, question).await?.messages;
        let mut offsets: Vec<_> = messages.iter().map(|message| (message.partition, message.offset)).collect();
        offsets.sort_unstable();
        let runs = offsets.chunk_by(|previous, next| *next == (previous.0, previous.1 + 1));
        Ok(runs
            .map(|run| OffsetRange { partition: run[0].0, first: run[0].1, last: run[run.len() - 1].1 }.ranges())
            .collect())
    }
}

fn sent_nothing(replay: &DLQReplay) -> bool {
    let progress = status::progress(replay);
    replay.spec.action == Action::Replay && progress.sent + progress.uncertain + progress.in_doubt == 0
}

/// Returns the remainder of a replay that never started sending.
fn whole_selection(earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Result<Selection, Failure> {
    let bounds = status::preview(earlier).map(|preview| preview.bounds.as_slice()).unwrap_or_default();
    let selection = restrict_to_bounds(previewed.selection.clone().unwrap_or_default(), bounds);
    selection
        .ok_or_else(|| unknown_remainder(earlier, "it never started, and its limit may now select different messages"))
}

/// Restricts the selection to the offsets that its preview scanned. Returns `None` if it has a limit.
fn restrict_to_bounds(mut selection: Selection, bounds: &[Bounds]) -> Option<Selection> {
    let scanned: Vec<_> = bounds.iter().filter(|bounds| bounds.from < bounds.until).collect();
    let span = |bounds: &Bounds, first, last| OffsetRange { partition: bounds.partition, first, last }.ranges();
    if selection.offsets.is_empty() {
        selection.offsets = scanned.iter().map(|bounds| span(bounds, bounds.from, bounds.until - 1)).collect();
    } else {
        selection.offsets.retain(|selected| scanned.iter().any(|bounds| bounds.partition == selected.partition));
        let unscanned = scanned.iter().map(|bounds| span(bounds, bounds.until, i64::MAX - 1));
        selection.exclude_offsets = by_partition(selection.exclude_offsets.into_iter().chain(unscanned));
    }
    selection.limit.is_none().then_some(Selection { include_replayed: false, ..selection })
}

fn unknown_remainder(earlier: &DLQReplay, reason: &str) -> Failure {
    Failure::new(format!(
        "The remaining messages of {} are unknown: {reason}. Select the messages again.",
        earlier.name_any()
    ))
}
