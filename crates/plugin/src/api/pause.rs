//! Pauses and resumes a whole queue.

use super::{Cluster, Control, Permission, Scope};
use crate::failure::Failure;
use kube::ResourceExt;
use redrive_api::{
    Action, DLQReplay, DLQReplaySpec, DlqRef, EXCLUDE_FROM_BACKUP, REPLAY_REQUESTED_BY,
};

impl Cluster {
    /// Creates a pause even if there is one, which a running replay may have been allowed to pass.
    pub async fn pause_queue(
        &self,
        queue: &DlqRef,
        reason: Option<&str>,
    ) -> Result<DLQReplay, Failure> {
        let spec = DLQReplaySpec {
            action: Action::Pause,
            reason: reason
                .filter(|reason| !reason.trim().is_empty())
                .map(Into::into),
            ..DLQReplaySpec::preview_of(queue.clone())
        };
        let mut pause = DLQReplay::new("", spec);
        let labels = pause.labels_mut();
        labels.insert(EXCLUDE_FROM_BACKUP.into(), "false".into());
        // The name is not marked for verification, because a restore would then be refused.
        if let Some(user) = self.known_user().await? {
            let annotations = pause.annotations_mut();
            annotations.insert(REPLAY_REQUESTED_BY.into(), user.into());
        }
        let name = &queue.name;
        let (operation, prefix) = (format!("pause {name}"), format!("{name}-pause"));
        let created = self.create(&operation, &prefix, pause).await;
        self.explain_denial(created, Permission::Pause, queue).await
    }

    /// Ends every pause of the queue, and returns them as they were.
    pub async fn resume_queue(&self, queue: &DlqRef) -> Result<Vec<DLQReplay>, Failure> {
        let mut pauses = self.replays(Scope::Namespace).await?;
        pauses.retain(|pause| pause.spec.dlq_ref == *queue && pause.as_pause().is_some());
        for pause in &pauses {
            self.control(pause, Control::Cancel).await?;
        }
        Ok(pauses)
    }
}
