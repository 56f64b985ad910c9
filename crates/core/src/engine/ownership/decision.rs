//! Decides from the ledger what a new owner does with a replay: start it, continue it or end it. No
//! I/O.

use crate::api::outcome::{Reason, Stage};
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Candidates, LedgerError};
use crate::ledger::{End, History, ReplayHistory, Start, StartedReplay};

/// What the run knows in addition to the ledger.
pub struct RunState<'a> {
    pub start: &'a Start,
    /// The dead letters that the replay still has to send or dismiss.
    pub remaining: PartitionSets,
    /// Whether the run has already decided its outcome.
    pub is_ending: bool,
    /// Whether the run has steps in memory.
    pub has_steps: bool,
    /// Whether this process has run the replay and no other process has owned the topic since.
    pub is_same_owner: bool,
    pub suspend: bool,
    pub cancel: bool,
    pub resume_on_interruption: bool,
    pub has_preview_token: bool,
    /// The selected dead letters that no other replay may have handled.
    pub exclusive: PartitionSets,
}

/// The replays that the decision about one depends on.
pub struct RelatedReplays {
    /// The replay itself, if this run or an earlier owner has recorded its start.
    pub own: Option<StartedReplay>,
    namesakes: Vec<StartedReplay>,
    /// Those that may have handled one of its dead letters.
    handlers: Candidates,
}

impl RelatedReplays {
    pub async fn load(history: &History, start: &Start) -> Result<Self, LedgerError> {
        Ok(Self {
            own: history.started(&start.uid).await?,
            namesakes: history.named(&start.name).await?,
            handlers: history.candidates(&start.selected, []).await?,
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    /// The replay is new. Freeze its selection in the ledger.
    Start,
    /// The replay is new and must not start. It leaves no ledger entry.
    Reject {
        reason: Reason,
        message: String,
    },
    /// The run needed a producer only to record the outcome that it had already decided.
    KeepEnding,
    /// The ledger already has the end of the replay.
    AlreadyEnded(End),
    ContinueDismissal {
        next_entry: u32,
    },
    /// Another replay has sent or dismissed some of the remaining messages.
    Superseded(StartedReplay),
    /// Only the producer was lost, so the steps in memory are still valid.
    Rejoin(StartedReplay),
    /// The steps in memory are missing or stale and must be rebuilt from the ledger. `may_resume`
    /// is false if the replay was interrupted and has no reason to continue.
    Restore {
        replay: StartedReplay,
        may_resume: bool,
    },
}

/// The checks are in order of precedence.
pub fn decide(history: &History, related: &RelatedReplays, run: RunState<'_>) -> Decision {
    let Some(replay) = related.own.clone() else {
        return decide_new(history, related, &run);
    };
    if let Some(end) = &replay.end {
        return Decision::AlreadyEnded(end.clone());
    }
    if run.is_ending {
        return Decision::KeepEnding;
    }
    if run.start.dismisses {
        let next_entry = replay
            .dismissed
            .iter()
            .chain(&replay.reopened)
            .map(|entry| entry.number + 1)
            .max()
            .unwrap_or(0);
        return Decision::ContinueDismissal { next_entry };
    }
    if let Some(other) = find_superseding(history, related, &replay, &run) {
        return Decision::Superseded(other);
    }
    if run.is_same_owner && run.has_steps {
        return Decision::Rejoin(replay);
    }
    // A process that lost its lease and regained it, with no other owner in between, has not
    // interrupted the replay.
    let may_resume = replay.released
        || run.resume_on_interruption
        || run.suspend
        || run.cancel
        || run.is_same_owner;
    Decision::Restore { replay, may_resume }
}

/// An automatic replay skips such messages, unless the loss was recorded after its scan.
fn sends_from_before_loss(history: &History, start: &Start) -> bool {
    let Some(loss) = &history.loss else {
        return false;
    };
    let mut sending = start.selected.clone();
    sending.subtract(&start.skipped);
    loss.ends.iter().any(|(partition, end)| {
        sending
            .get(partition)
            .is_some_and(|offsets| !offsets.within(0, *end).is_empty())
    })
}

/// Decides for a replay whose start is not in the ledger.
fn decide_new(history: &History, related: &RelatedReplays, run: &RunState<'_>) -> Decision {
    if run.is_ending {
        return Decision::KeepEnding;
    }
    for other in &related.namesakes {
        let start = other.start();
        // A token from a different preview shows that the user wants a new replay, rather than
        // reapplying an old manifest.
        if start.has_manifest_of(run.start)
            && (!run.has_preview_token || start.token == run.start.token)
        {
            let (reason, message) = recreated_replay_outcome(other, start);
            return Decision::Reject { reason, message };
        }
    }
    if let Some(other) = handlers(history, related, run.start, &run.exclusive).next() {
        let start = other.start();
        let message = format!(
            "{}/{} has replayed or dismissed some of the messages since the preview; nothing is \
             sent",
            start.namespace, start.name
        );
        return Decision::Reject {
            reason: Reason::SelectionChanged,
            message,
        };
    }
    if run.start.automatic && sends_from_before_loss(history, run.start) {
        let message = "the ledger was lost, so the messages may have been sent already; nothing \
                       is sent"
            .to_owned();
        return Decision::Reject {
            reason: Reason::SelectionChanged,
            message,
        };
    }
    if run.cancel {
        return Decision::Reject {
            reason: Reason::Cancelled,
            message: "cancelled before anything was sent".to_owned(),
        };
    }
    Decision::Start
}

/// The outcome of a DLQReplay that was recreated after it ran. One that failed or was canceled keeps
/// that reason, and it is `AlreadyReplayed` only if the first run left nothing to send.
pub fn recreated_replay_outcome(first_run: &ReplayHistory, start: &Start) -> (Reason, String) {
    if let Some(declined) = &start.declined {
        let message = format!(
            "{} has declined a DLQReplay with this name and spec, so nothing is sent. To ask \
             again, use a different name",
            declined.by
        );
        return (Reason::SelectionChanged, message);
    }
    if let Some((reason, end)) = unsuccessful_end(first_run) {
        let message = format!(
            "a DLQReplay with this name and spec has already run, so nothing is sent. To replay \
             the messages that are open now, use a different name. It ended as {reason}: {}",
            end.message
        );
        return (reason, message);
    }

    let mut remaining = start.selected.clone();
    for handled in [
        first_run.sent(),
        first_run.uncertain_offsets(),
        first_run.dismissed(),
        first_run.reopened(),
    ] {
        remaining.subtract(&handled);
    }
    let handled_none = remaining.count() == start.selected.count();
    remaining.subtract(&first_run.skipped());
    let (reason, detail) = match remaining.count() {
        0 if start.selected.count() == 0 => {
            (Reason::AlreadyReplayed, ", and selected nothing".to_owned())
        }
        0 if handled_none => (
            Reason::SelectionChanged,
            ", and could send none of its messages".to_owned(),
        ),
        0 => (Reason::AlreadyReplayed, String::new()),
        left => (
            Reason::SelectionChanged,
            format!(", and left {left} of {} messages", start.selected.count()),
        ),
    };
    let message = format!(
        "a DLQReplay with this name and spec has already run{detail}; the object was recreated \
         since, and nothing is sent. To replay the current dead letters, use a different name, \
         and select only open messages"
    );
    (reason, message)
}

/// A replay that stopped only because its consumer was slow does not count once the consumer has
/// processed everything.
fn unsuccessful_end(replay: &ReplayHistory) -> Option<(Reason, &End)> {
    let end = replay.end.as_ref()?;
    let reason = end.reason.parse().unwrap_or(Reason::Failed);
    let has_settled_since = matches!(reason, Reason::NoneSettled | Reason::Unsettled)
        && replay.unconfirmed.as_ref().is_some_and(|later| {
            later.processed.intersection(&end.unsettled).count() == end.unsettled.count()
        });
    (reason.stage() != Stage::Succeeded && !has_settled_since).then_some((reason, end))
}

/// Finds another replay that has sent or dismissed any of the remaining messages since `replay`
/// started.
fn find_superseding(
    history: &History,
    related: &RelatedReplays,
    replay: &ReplayHistory,
    run: &RunState<'_>,
) -> Option<StartedReplay> {
    handlers(history, related, run.start, &run.remaining)
        .find(|other| other.start().uid != run.start.uid && other.has_acted_since(replay))
}

/// The replays that have sent any of `dlq_offsets` to the destination of `start`, and the
/// dismissals that still apply to any.
fn handlers(
    history: &History,
    related: &RelatedReplays,
    start: &Start,
    dlq_offsets: &PartitionSets,
) -> impl Iterator<Item = StartedReplay> {
    let topic = start.destination.topic.as_deref();
    let candidates = related.handlers.iter();
    let senders = candidates.filter(move |other| {
        let sent = other.sent_or_uncertain_to(topic);
        overlaps(
            dlq_offsets,
            &history.truncations.surviving(other.start().at, sent),
        )
    });
    senders.chain(
        history
            .dismissals(dlq_offsets)
            .into_iter()
            .map(|(dismissal, _)| dismissal),
    )
}

fn overlaps(a: &PartitionSets, b: &PartitionSets) -> bool {
    a.iter().any(|(partition, set)| {
        b.get(partition)
            .is_some_and(|other| !set.is_disjoint(other))
    })
}

#[cfg(test)]
mod tests;
