//! What a replay has left. Its filters are not simply used again: they would also match dead letters that came since, a limit would
//! take the next ones, and `includeReplayed` would send everything once more.

use super::{Cluster, status};
use crate::args::{Letters, by_partition, distinct};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use redrive_api::dlq_query::{MessagesQuestion, SentQuestion};
use redrive_api::outcome::Reason;
use redrive_api::{Action, Bounds, DLQReplay, DLQReplaySpec, PartitionRanges, Selection};

/// Of one partition in `selection.offsets`, in characters.
const LONGEST_RANGES: usize = 65_536;

impl Cluster {
    /// The spec of a preview of what that replay did not send, and what came back from it. None: it left nothing.
    /// It is to be started with the action of the earlier one.
    pub async fn rest(&self, earlier: &DLQReplay) -> Result<Option<DLQReplaySpec>, Failure> {
        if !status::is_over(earlier) || earlier.spec.action == Action::Preview {
            let told = format!("{} has no rest: it is not a replay that has ended.", earlier.name_any());
            return Err(self.see_status(earlier, &told));
        }
        if status::reason(earlier) == Some(Reason::LedgerLost) {
            return Err(self.see_status(earlier, "The ledger no longer knows what was sent, so the rest is not known."));
        }
        let previewed = self.previewed_spec(earlier).await?;
        let selection = self.left(earlier, &previewed).await?;
        if selection.offsets.iter().any(|of| of.ranges.len() > LONGEST_RANGES) {
            return Err(Failure::new(
                "The rest is too scattered to be named in one DLQReplay. Use replay with the same filters and target, \
                 but without --include-replayed. That leaves out what was sent, and also takes newer messages that match.",
            ));
        }
        // A selection without offsets would be every open message.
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

    /// A replay that quotes the token of another one has that one's selection and target.
    async fn previewed_spec(&self, earlier: &DLQReplay) -> Result<DLQReplaySpec, Failure> {
        let preview = status::preview(earlier).ok_or_else(|| unknown(earlier, "it had no preview"))?;
        let Some(name) = &preview.quotes else { return Ok(earlier.spec.clone()) };
        match self.replay(name).await {
            Ok(quoted) if status::preview(&quoted).is_some_and(|its| its.token == preview.token) => Ok(quoted.spec),
            Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
            _ => Err(unknown(earlier, &format!("it ran the preview {name}, which is gone"))),
        }
    }

    async fn left(&self, earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Result<Selection, Failure> {
        if earlier.status.as_ref().is_none_or(|status| status.owner.is_none()) {
            return all_of(earlier, previewed);
        }
        let question = SentQuestion { replay: earlier.uid().unwrap_or_default(), ..SentQuestion::default() };
        let answer = match self.ask(&earlier.spec.dlq_ref.name, question).await {
            // It can end between getting an owner and its first entry in the ledger.
            Err(failure) if failure.kind == FailureKind::NotFound && sent_nothing(earlier) => {
                return all_of(earlier, previewed);
            }
            answer => answer?,
        };
        let offsets = by_partition(answer.unsent.into_iter().chain(self.returned(earlier).await?));
        let Selection { max_attempts, mut source_topics, .. } = previewed.selection.clone().unwrap_or_default();
        // They vouch for messages to another topic. What came back from there has that topic as its source.
        match previewed.target.as_ref().and_then(|target| target.topic.clone()) {
            Some(topic) if !source_topics.is_empty() => {
                source_topics = distinct(&[source_topics, vec![topic]].concat())
            }
            _ => source_topics.clear(),
        }
        Ok(Selection { offsets, max_attempts, source_topics, ..Selection::default() })
    }

    /// The new dead letters of what came back. The status names only the first few.
    async fn returned(&self, earlier: &DLQReplay) -> Result<Vec<PartitionRanges>, Failure> {
        let question = MessagesQuestion {
            returned_from: earlier.uid(),
            limit: Some(i32::MAX),
            max_value_bytes: Some(0),
            ..MessagesQuestion::default()
        };
        let found = self.ask(&earlier.spec.dlq_ref.name, question).await?.messages;
        let mut places: Vec<_> = found.iter().map(|message| (message.partition, message.offset)).collect();
        places.sort_unstable();
        let rows = places.chunk_by(|one, next| *next == (one.0, one.1 + 1));
        Ok(rows
            .map(|row| Letters { partition: row[0].0, first: row[0].1, last: row[row.len() - 1].1 }.ranges())
            .collect())
    }
}

fn sent_nothing(replay: &DLQReplay) -> bool {
    let progress = status::progress(replay);
    replay.spec.action == Action::Replay && progress.sent + progress.uncertain + progress.in_doubt == 0
}

/// The rest of a replay that never began.
fn all_of(earlier: &DLQReplay, previewed: &DLQReplaySpec) -> Result<Selection, Failure> {
    let bounds = status::preview(earlier).map(|preview| preview.bounds.as_slice()).unwrap_or_default();
    let same = within(previewed.selection.clone().unwrap_or_default(), bounds);
    same.ok_or_else(|| unknown(earlier, "it never began, and its limit may take other messages now"))
}

/// The selection, kept to what its preview looked at.
fn within(mut selection: Selection, bounds: &[Bounds]) -> Option<Selection> {
    let seen: Vec<_> = bounds.iter().filter(|of| of.from < of.until).collect();
    let span = |of: &Bounds, first, last| Letters { partition: of.partition, first, last }.ranges();
    if selection.offsets.is_empty() {
        selection.offsets = seen.iter().map(|of| span(of, of.from, of.until - 1)).collect();
    } else {
        selection.offsets.retain(|named| seen.iter().any(|of| of.partition == named.partition));
        let later = seen.iter().map(|of| span(of, of.until, i64::MAX - 1));
        selection.exclude_offsets = by_partition(selection.exclude_offsets.into_iter().chain(later));
    }
    selection.limit.is_none().then_some(Selection { include_replayed: false, ..selection })
}

fn unknown(earlier: &DLQReplay, why: &str) -> Failure {
    Failure::new(format!("What {} has left is not known: {why}. Choose the messages anew.", earlier.name_any()))
}
