//! Handles a finished replay: resolves the outcome of its last batch, and deletes the object
//! when its TTL expires.

use super::{RUNNING_REQUEUE, ReconcileError, ReplayController};
use crate::api::outcome::Reason;
use crate::api::{self, DLQReplay, QueueResource};
use crate::controllers::replay::reference;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{DeleteParams, Preconditions};
use kube::runtime::controller::Action;
use redrive_core::start;
use std::time::Duration;

const LEDGER_ENTRY_LOST: &str = "cancelled, but the ledger no longer has an entry for this \
                                 DLQReplay, so it is unknown what was sent last. status.sent and \
                                 status.inDoubt show the last known state. Check what happened to \
                                 the ledger topic";

impl ReplayController {
    /// Deletes a finished replay or an unused preview once its TTL has expired.
    pub(super) async fn clean_up(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        self.cancels.forget(object);
        match ttl_remaining(object) {
            Some(time_left) if time_left.is_zero() => self.delete(object).await,
            Some(time_left) => Ok(Action::requeue(time_left)),
            None => Ok(Action::await_change()),
        }
    }

    /// Resolves the last batch of a replay that a previous owner reported as cancelled
    /// without knowing its outcome.
    pub(super) async fn resolve_in_doubt(
        &self,
        object: &DLQReplay,
        dlq: &dyn QueueResource,
    ) -> Result<Action, ReconcileError> {
        let _permit = self.limits.acquire(dlq).await;
        let retry = || Ok(Action::requeue(self.objects.backoff.next_delay(object)));
        let Some(queue) = self.queue(dlq).or_else(|| self.queue_without_topic(dlq)) else {
            return retry();
        };
        let slot = self.runs.claim(
            object,
            &queue.cluster_id,
            &queue.dead_letter_topic,
            &queue.group,
        );
        let (Ok(slot), Ok(referenced)) = (
            slot,
            reference::preview_to_run(&self.context.replays, object, true),
        ) else {
            return retry();
        };
        let error =
            match start::unfinished_job(&self.context.environment(), &queue, object, &referenced)
                .await
            {
                Ok(Some(job)) => {
                    self.start_run(object.clone(), dlq, queue, slot, job);
                    return Ok(Action::requeue(RUNNING_REQUEUE));
                }
                Ok(None) => match start::may_have_sent(&queue, object).await {
                    Ok(may_have_sent) => {
                        return self
                            .finish_without_ledger_entry(object, may_have_sent)
                            .await;
                    }
                    Err(error) => error,
                },
                Err(error) => error,
            };
        tracing::warn!(replay = %object.name_any(), %error, "failed to resolve the replay's last batch, retrying");
        retry()
    }

    /// A ledger entry is missing because the replay never started sending, or because the ledger
    /// lost it.
    async fn finish_without_ledger_entry(
        &self,
        object: &DLQReplay,
        may_have_sent: bool,
    ) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        let (reason, message) = if may_have_sent {
            (Reason::LedgerLost, LEDGER_ENTRY_LOST)
        } else {
            status.sent_truncated = Some(false);
            (Reason::Cancelled, "cancelled before anything was sent")
        };
        let object = self.write(object, status, reason, message).await?;
        self.clean_up(&object).await
    }

    async fn delete(&self, object: &DLQReplay) -> Result<Action, ReconcileError> {
        let api = self
            .context
            .namespaced::<DLQReplay>(&object.namespace().unwrap_or_default());
        drop(
            api.delete(&object.name_any(), &if_unchanged(object))
                .await?,
        );
        Ok(Action::await_change())
    }
}

/// Makes the deletion fail if the object was modified in the meantime, for example to start the
/// replay.
fn if_unchanged(object: &DLQReplay) -> DeleteParams {
    let preconditions = Preconditions {
        uid: object.uid(),
        resource_version: object.resource_version(),
    };
    DeleteParams {
        preconditions: Some(preconditions),
        ..Default::default()
    }
}

/// Returns the time until the TTL expires, if one applies. It counts from completion, or from when
/// an unused preview was taken.
pub(super) fn ttl_remaining(object: &DLQReplay) -> Option<Duration> {
    let ttl = object.spec.ttl_seconds_after_finished?;
    let status = object.status.as_ref()?;
    let since = match &status.completion_time {
        Some(completion_time) => completion_time,
        None if object.spec.action == api::Action::Preview => &status.preview.as_ref()?.taken_at,
        None => return None,
    };
    // A recreated object has the end time of its earlier run. If it were deleted at once, a GitOps
    // tool would recreate it in a tight loop.
    let created = object.metadata.creation_timestamp.as_ref();
    let since = created.map_or(since, |created| since.max(created));
    let millis_left =
        since.0.as_millisecond() + i64::from(ttl) * 1000 - Timestamp::now().as_millisecond();
    Some(Duration::from_millis(
        u64::try_from(millis_left).unwrap_or(0),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn object(action: &str, status: Value) -> DLQReplay {
        let metadata = json!({"name": "preview", "uid": "u", "resourceVersion": "7"});
        let spec =
            json!({"dlqRef": {"name": "orders"}, "action": action, "ttlSecondsAfterFinished": 60});
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status}))
            .expect("a DLQReplay")
    }

    #[test]
    fn finished_replay_and_unused_preview_expire() {
        let long_ago = "2026-01-01T00:00:00Z";
        let preview = json!({
            "token": "pv1-", "takenAt": long_ago, "evaluationTime": long_ago, "summary": "", "messages": 1, "entries": 1,
        });
        let previewed = json!({"preview": preview});
        let left = |action, status: &Value| ttl_remaining(&object(action, status.clone()));
        assert_eq!(left("Preview", &previewed), Some(Duration::ZERO));
        assert_eq!(
            left("Replay", &previewed),
            None,
            "it is running or about to run"
        );
        assert_eq!(
            left("Replay", &json!({"completionTime": long_ago})),
            Some(Duration::ZERO)
        );
        let just_now = json!({"preview": preview, "completionTime": Timestamp::now().to_string()});
        assert!(left("Preview", &just_now).is_some_and(|left| left > Duration::from_secs(50)));
    }

    #[test]
    fn recreated_replay_gets_its_whole_ttl() {
        let mut recreated = object("Replay", json!({"completionTime": "2026-01-01T00:00:00Z"}));
        recreated.metadata.creation_timestamp = Some(api::Time(Timestamp::now()));
        assert!(ttl_remaining(&recreated).is_some_and(|left| left > Duration::ZERO));
    }

    #[test]
    fn delete_requires_unchanged_object() {
        let params = if_unchanged(&object("Preview", json!({})));
        let expected = Preconditions {
            uid: Some("u".into()),
            resource_version: Some("7".into()),
        };
        assert_eq!(params.preconditions, Some(expected));
    }
}
