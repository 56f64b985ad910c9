//! What comes after the end of a replay: the last of what it did not know, and the end of the object when its time has come.

use super::{Controller, LOOK_AFTER, ReconcileError};
use crate::api::outcome::Reason;
use crate::api::{Action as Ask, DLQReplay, ShareGroupDLQ};
use crate::controllers::replay::preview::quote;
use crate::controllers::replay::start;
use crate::engine::requests;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{DeleteParams, Preconditions};
use kube::runtime::controller::Action;
use std::time::Duration;

const LOST: &str = "cancelled, but the ledger has no entry of this DLQReplay any more: what was sent last can't be found out, status.sent and status.inDoubt are as they were told before. See what happened to the ledger topic";

impl Controller {
    /// After the end, or a preview: deletes the object when its time has come.
    pub(super) async fn clean_up(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        self.cancels.forget(object);
        match time_left(object) {
            Some(left) if left.is_zero() => self.delete(object).await,
            Some(left) => Ok(Action::requeue(left)),
            None => Ok(Action::await_change()),
        }
    }

    /// What an earlier owner had told as cancelled before Kafka answered what became of the last messages: this one hears that.
    pub(super) async fn find_out(&self, object: &DLQReplay, dlq: &ShareGroupDLQ) -> Result<Action, ReconcileError> {
        let _turn = self.limits.at(dlq).await;
        let again = || Ok(Action::requeue(self.backoff.failed(&object.uid().unwrap_or_default())));
        let Some(queue) = self.queue(dlq).or_else(|| self.queue_without_topic(dlq)) else { return again() };
        let slot = self.runs.claim(object, &queue.cluster, &queue.dead_letter_topic, &queue.group);
        let (Ok(slot), Ok(quoted)) = (slot, quote::quoted(&self.stores, object, true)) else { return again() };
        let error = match start::unfinished(&self.context, &queue, object, &quoted).await {
            Ok(Some(job)) => {
                let requests = requests::of(&object.spec, requests::state(Some(dlq)));
                self.runs.start(self.context.clone(), object.clone(), slot, job, requests);
                return Ok(Action::requeue(LOOK_AFTER));
            }
            Ok(None) => match start::may_have_sent(&self.context, &queue, object).await {
                Ok(may_have_sent) => return self.close(object, may_have_sent).await,
                Err(error) => error,
            },
            Err(error) => error,
        };
        tracing::warn!(replay = %object.name_any(), %error, "can't tell yet what became of its last messages");
        again()
    }

    /// The ledger has no entry of it: it had not come to sending, or the ledger is not what it was.
    async fn close(&self, object: &DLQReplay, may_have_sent: bool) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        if !may_have_sent {
            status.sent_truncated = Some(false);
        }
        let (reason, message) = match may_have_sent {
            true => (Reason::LedgerLost, LOST),
            false => (Reason::Cancelled, "cancelled before anything was sent"),
        };
        let object = self.write(object, status, reason, message).await?;
        self.clean_up(&object).await
    }

    async fn delete(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        let api = self.context.namespaced::<DLQReplay>(&object.namespace().unwrap_or_default());
        drop(api.delete(&object.name_any(), &as_it_is(object)).await?);
        Ok(Action::await_change())
    }
}

/// Whoever has written to it in the meantime, as to start the replay, is to be heard first.
fn as_it_is(object: &DLQReplay) -> DeleteParams {
    let preconditions = Preconditions { uid: object.uid(), resource_version: object.resource_version() };
    DeleteParams { preconditions: Some(preconditions), ..Default::default() }
}

/// How long the object is still to be kept, if it goes by itself: from its end, or from when a preview was taken that nobody has
/// used.
pub(super) fn time_left(object: &DLQReplay) -> Option<Duration> {
    let (ttl, status) = (object.spec.ttl_seconds_after_finished?, object.status.as_ref()?);
    let unused = status.preview.as_ref().filter(|_| object.spec.action == Ask::Preview);
    let from = status.completion_time.as_ref().or(unused.map(|preview| &preview.taken_at))?;
    let left = from.0.as_millisecond() + i64::from(ttl) * 1000 - Timestamp::now().as_millisecond();
    Some(Duration::from_millis(u64::try_from(left).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn object(action: &str, status: Value) -> DLQReplay {
        let metadata = json!({"name": "look", "uid": "u", "resourceVersion": "7"});
        let spec = json!({"dlqRef": {"name": "orders"}, "action": action, "ttlSecondsAfterFinished": 60});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).expect("a DLQReplay")
    }

    #[test]
    fn an_end_and_an_unused_preview_expire() {
        let long_ago = "2026-01-01T00:00:00Z";
        let preview = json!({
            "token": "pv1-", "takenAt": long_ago, "evaluationTime": long_ago, "summary": "", "messages": 1, "entries": 1,
        });
        let previewed = json!({"preview": preview});
        let left = |action, status: &Value| time_left(&object(action, status.clone()));
        assert_eq!(left("Preview", &previewed), Some(Duration::ZERO));
        assert_eq!(left("Replay", &previewed), None, "it is under way, or will be");
        assert_eq!(left("Replay", &json!({"completionTime": long_ago})), Some(Duration::ZERO));
        let just_now = json!({"preview": preview, "completionTime": Timestamp::now().to_string()});
        assert!(left("Preview", &just_now).is_some_and(|left| left > Duration::from_secs(50)));
    }

    #[test]
    fn only_the_object_that_was_looked_at_is_deleted() {
        let params = as_it_is(&object("Preview", json!({})));
        let expected = Preconditions { uid: Some("u".into()), resource_version: Some("7".into()) };
        assert_eq!(params.preconditions, Some(expected));
    }
}
