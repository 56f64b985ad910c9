//! Writes statuses of DLQReplays: at once where the reason turns, else at most once a second.

use super::{advice, report, watch};
use crate::api::outcome::{self, Reason};
use crate::api::{DLQReplay, DLQReplayStatus};
use crate::controllers::context::Context;
use crate::engine::Snapshot;
use crate::runtime::apply_status;
use jiff::Timestamp;
use kube::{Resource, ResourceExt};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

/// Between two writes that only tell new figures.
const PAUSE: Duration = Duration::from_secs(1);
/// After a write that failed.
const RETRY: Duration = Duration::from_millis(500);
/// After writes that were refused again and again.
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// Whether the API server means no, rather than not now.
pub fn is_refusal(code: u16) -> bool {
    matches!(code, 400 | 403 | 413 | 422)
}

/// Writes the status, if it says anything new. The object as written, or None. `version`: as for [`apply_status`].
pub async fn write(
    context: &Context,
    object: &DLQReplay,
    version: Option<String>,
    status: &DLQReplayStatus,
) -> Result<Option<DLQReplay>, kube::Error> {
    if object.status.as_ref() == Some(status) {
        return Ok(None);
    }
    apply_status(&context.client, object, version, status).await.map(Some)
}

/// The one who writes down what a run tells.
pub struct StatusWriter {
    pub context: Arc<Context>,
    /// The object as it was when the run began.
    pub object: DLQReplay,
    /// The generation whose requests the run has heard.
    pub generation: Arc<AtomicI64>,
}

/// How the telling of a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Followed {
    /// The run is over, or this process may not act any more.
    ToTheEnd,
    /// The object was deleted under the run.
    UntilGone,
}

impl StatusWriter {
    /// Writes until the run is over and its last word is written, or this process may not act any more.
    pub async fn follow(mut self, mut snapshots: Receiver<Option<Snapshot>>) -> Followed {
        let mut next_write = Instant::now();
        loop {
            let over = snapshots.changed().await.is_err();
            let Some(snapshot) = snapshots.borrow_and_update().clone() else {
                if over { return Followed::ToTheEnd } else { continue }
            };
            let turned = self.reason() != Some(snapshot.reason);
            if !turned && !over && tokio::time::timeout_at(next_write, self.overtaken(&mut snapshots)).await.is_ok() {
                continue;
            }
            if !self.write_down(&snapshot).await {
                let acts = self.context.leadership.is_held();
                return if acts { Followed::UntilGone } else { Followed::ToTheEnd };
            }
            next_write = Instant::now() + PAUSE;
            if over {
                return Followed::ToTheEnd;
            }
        }
    }

    /// Returns when the run has turned to something else: then the figures at hand need not be written any more.
    async fn overtaken(&self, snapshots: &mut Receiver<Option<Snapshot>>) {
        let turned = |snapshot: &Option<Snapshot>| snapshot.as_ref().map(|one| one.reason) != self.reason();
        if snapshots.wait_for(turned).await.is_err() {
            return;
        }
        snapshots.mark_changed();
    }

    fn reason(&self) -> Option<Reason> {
        self.object.status.as_ref().and_then(|status| outcome::reason_of(&status.conditions))
    }

    /// Whether it may go on. A conflict or an API server that does not answer is tried again: what was sent is in the
    /// ledger, and the status only tells of it. Where the API server refuses the status, its summary alone is tried.
    async fn write_down(&mut self, snapshot: &Snapshot) -> bool {
        let (mut refusal, mut pause) = (None, RETRY);
        while self.context.leadership.is_held() {
            let before = self.object.status.clone().unwrap_or_default();
            let status = self.status(&before, snapshot, refusal.as_deref());
            match write(&self.context, &self.object, None, &status).await {
                Ok(written) => {
                    self.tell(&before, &status, snapshot);
                    if let Some(written) = written {
                        self.object = written;
                    }
                    return true;
                }
                // Gone, or made anew: nobody is left to tell.
                Err(kube::Error::Api(answer)) if answer.is_not_found() => return false,
                Err(kube::Error::Api(answer)) if answer.is_conflict() && !self.is_same().await => return false,
                Err(kube::Error::Api(answer)) if is_refusal(answer.code) => {
                    self.context.metrics.failed(crate::controllers::replay::CONTROLLER, "StatusRefused");
                    tell_refused(&self.context, &self.object, &answer.message);
                    // By turns: what is refused now may be taken later.
                    if refusal.take().is_none() {
                        refusal = Some(answer.message.clone());
                        continue;
                    }
                    pause = (pause * 2).min(LONGEST_RETRY);
                    // The operator's rights are gone, as with the namespace: then nobody could stop the replay either.
                    if pause == LONGEST_RETRY && answer.message.contains("cannot patch") {
                        tracing::error!(replay = %self.object.name_any(), "no right to tell of the replay: it is cancelled");
                        return false;
                    }
                }
                Err(error) => {
                    self.context.metrics.failed(crate::controllers::replay::CONTROLLER, "WriteStatus");
                    tracing::warn!(%error, replay = %self.object.name_any(), "the status could not be written, trying again");
                }
            }
            tokio::time::sleep(pause).await;
        }
        false
    }

    /// All there is to tell; after a refusal only the summary, beside the figures that were taken last.
    fn status(&self, before: &DLQReplayStatus, snapshot: &Snapshot, refusal: Option<&str>) -> DLQReplayStatus {
        let (generation, now) = (Some(self.generation.load(Ordering::Relaxed)), Timestamp::now());
        let Some(refusal) = refusal else {
            let mut status = report::with_snapshot(before.clone(), snapshot, generation, now);
            if snapshot.reason.is_final() {
                watch::begin(&mut status, snapshot);
            }
            let message = advice::add_to(&snapshot.message, snapshot.reason, &status, &self.object);
            report::tell(&mut status, snapshot.reason, &message, generation, now);
            return status;
        };
        let mut status = before.clone();
        if snapshot.account.in_doubt.is_empty() && !snapshot.is_unconfirmed {
            // Nobody is to find out what is known.
            status.in_doubt.clear();
            status.sent_truncated.get_or_insert(true);
        }
        let message =
            format!("{} (the figures are not up to date, as the API server refuses them: {refusal})", snapshot.message);
        report::tell(&mut status, snapshot.reason, &message, generation, now);
        status
    }

    /// Whether the object of that name is still this one.
    async fn is_same(&self) -> bool {
        let api = self.context.namespaced::<DLQReplay>(&self.object.namespace().unwrap_or_default());
        match api.get_metadata(&self.object.name_any()).await {
            Ok(now) => now.metadata.uid == self.object.metadata.uid,
            Err(kube::Error::Api(answer)) => !answer.is_not_found(),
            Err(_) => true,
        }
    }

    /// Events for the main turns, and the figures.
    fn tell(&self, before: &DLQReplayStatus, now: &DLQReplayStatus, snapshot: &Snapshot) {
        count(&self.context, before, now);
        if is_turn(outcome::reason_of(&before.conditions), snapshot.reason) {
            let message = advice::add_to(&snapshot.message, snapshot.reason, now, &self.object);
            tell_turn(&self.context, &self.object, snapshot.reason, &message);
        }
    }
}

/// Adds to the metrics what a status tells beyond the one before.
pub fn count(context: &Context, before: &DLQReplayStatus, now: &DLQReplayStatus) {
    let (was, is) = (before.progress.clone().unwrap_or_default(), now.progress.clone().unwrap_or_default());
    let grown = |was: i64, is: i64| u64::try_from(is - was).unwrap_or(0);
    context.metrics.sent(grown(was.sent, is.sent));
    context.metrics.settled(grown(was.settled, is.settled));
    context.metrics.returned(grown(was.returned, is.returned));
}

/// By Event and log: in the status it can't be told.
pub fn tell_refused(context: &Context, object: &impl Resource<DynamicType = ()>, why: &str) {
    tracing::error!(replay = %object.name_any(), why, "the API server refuses the status");
    let note = format!(
        "the API server refuses the status, so it is missing or out of date: {why}. A replay that is under way goes on, and the ledger has what it sent. See that the CRDs are of the operator's version, and what admission policies there are"
    );
    context.events.warning(&object.object_ref(&()), "StatusRefused", "WriteStatus", note);
}

/// Whether that is news. A large replay has one step after the other.
pub fn is_turn(was: Option<Reason>, is: Reason) -> bool {
    was != Some(is) && (was, is) != (Some(Reason::Settling), Reason::Sending)
}

/// An Event for a turn that a user wants to hear of: the start, pauses and trouble, and the end.
pub fn tell_turn(context: &Context, object: &DLQReplay, reason: Reason, message: &str) {
    use crate::api::outcome::Stage;
    let of = object.object_ref(&());
    let (word, action) = (reason.to_string(), "Replay");
    match (reason, reason.stage()) {
        (Reason::Settling | Reason::Previewing | Reason::Recovering, _) => {}
        // Their messages have times and figures.
        (Reason::KafkaUnreachable | Reason::DLQNotReady, _) => context.events.trouble(&of, &word, action, message),
        (Reason::WaitingForDLQ, _) | (_, Stage::Failed) => context.events.warning(&of, &word, action, message),
        _ => context.events.normal(&of, &word, action, message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_after_the_other_is_no_news() {
        let table = [
            (None, Reason::Sending, true),
            (Some(Reason::Suspended), Reason::Sending, true),
            (Some(Reason::KafkaUnreachable), Reason::Sending, true),
            (Some(Reason::Settling), Reason::Sending, false),
            (Some(Reason::Sending), Reason::Sending, false),
            (Some(Reason::Settling), Reason::AllSettled, true),
        ];
        for (was, is, expected) in table {
            assert_eq!(is_turn(was, is), expected, "{was:?} to {is}");
        }
    }
}
