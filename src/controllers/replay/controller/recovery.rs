//! Recovers an open intent that no DLQReplay will, because its own was deleted after a crash.
//!
//! Consumers may have received that batch, but nothing watches it or links its failures to their
//! messages until the ledger has its outcome. Each reconcile of a queue reports its open intents, so
//! a new leader finds them at once.

use super::ReplayController;
use super::orphans::FOREIGN_DELAY;
use crate::api::{DLQReplay, DLQReplaySpec, QueueResource};
use crate::controllers::inbox::Inbox;
use crate::controllers::queue_cache::QueueKey;
use crate::ledger::Ledger;
use redrive_core::engine::ownership::claim::Owner;
use redrive_core::start::StartError;
use redrive_core::time::now;

#[derive(Clone)]
pub(super) struct RecoveryRequest {
    queue: QueueKey,
    /// The UID of the replay that has the open intent.
    uid: String,
}

/// Clones share the requests.
#[derive(Clone, Default)]
pub struct RecoveryRequests(Inbox<RecoveryRequest>);

impl RecoveryRequests {
    /// Has no effect if the replay still has its DLQReplay.
    pub(crate) fn request(&self, queue: QueueKey, uid: &str) {
        let uid = uid.into();
        self.0.send(RecoveryRequest { queue, uid });
    }

    pub(super) async fn next(&self) -> RecoveryRequest {
        self.0.next().await
    }
}

impl ReplayController {
    /// After a failure, the queue's next reconcile asks again.
    pub(super) async fn recover_orphan(&self, request: RecoveryRequest) {
        // Before the first list, every replay would look deleted.
        self.objects.until_listed().await;
        let Some(dlq) = self.context.queues.get(&request.queue) else {
            return;
        };
        if self.is_attended(&request.uid) || self.runs.is_stopping() {
            return;
        }

        match self.recover(&*dlq, &request.uid).await {
            Ok(true) => self.context.queues.enqueue(&request.queue),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(queue = dlq.queue_name(), %error, "cannot recover an interrupted batch, retrying");
                let kind = dlq.queue_kind().singular();
                self.context.metrics.failed(kind, "RecoverBatch");
            }
        }
    }

    /// Returns whether it has recovered the intent.
    async fn recover(&self, dlq: &dyn QueueResource, uid: &str) -> Result<bool, StartError> {
        let Some(queue) = self.queue(dlq) else {
            return Ok(false);
        };
        let ledger = Ledger::find(&queue.admin, &self.context.config.ledger_topic).await?;
        let topic = queue.admin.topic(&queue.dead_letter_topic).await?;
        let Some((ledger, topic)) = ledger.zip(topic.found()) else {
            return Ok(false);
        };
        let handle = queue.bind(ledger, topic.id);
        let history = handle.history().await?;
        let open = history.open_intents().find(|(_, intent)| intent.uid == uid);
        let Some((replay, intent)) = open else {
            return Ok(false);
        };

        // Another installation's DLQReplays cannot be seen, and a claim would fence the one that
        // is sending.
        let leadership = &self.context.leadership;
        let claim = history.claim.as_ref();
        if claim.is_some_and(|claim| claim.installation != leadership.installation())
            && intent.at > now() - FOREIGN_DELAY
        {
            return Ok(false);
        }

        // A replay that holds the slot recovers the intent when it starts.
        let name = replay.start.as_ref().map_or(uid, |start| &start.name);
        let mut object = DLQReplay::new(name, DLQReplaySpec::preview_of(dlq.dlq_ref()));
        object.metadata.namespace = Some(dlq.queue_namespace().into());
        object.metadata.uid = Some(uid.into());
        let (cluster, topic) = (&queue.cluster_id, &queue.dead_letter_topic);
        let Ok(_slot) = self.runs.claim(&object, cluster, topic, &queue.group) else {
            return Ok(false);
        };
        Box::pin(Owner::acquire(
            &handle,
            leadership,
            &self.context.ownerships,
        ))
        .await?;
        Ok(true)
    }
}
