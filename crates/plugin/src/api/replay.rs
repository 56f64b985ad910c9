//! Creates previews, starts exactly what was previewed, and controls running replays.

use super::cluster::FIELD_MANAGER;
use super::queue::names_topics;
use super::{Cluster, Permission, call, status, version};
use crate::args::Overrides;
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use redrive_api::{
    Action, CANCELED_BY, DLQReplay, DLQReplaySpec, EDITED_BY, Operation, REPLAY_REQUESTED_BY,
    RESERVE, SUSPENDED_BY, VERIFY_NAMES,
};
use serde_json::{Value, json};

/// A preview that is never started is deleted after an hour.
const PREVIEW_TTL_SECONDS: i32 = 3600;
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Pause,
    Resume,
    /// Sets the rate limit in messages per second.
    Rate(i32),
    Cancel,
}

impl Cluster {
    /// Returns immediately. Use [`status::is_previewed`] to find out when the preview is ready.
    pub async fn create_preview(&self, spec: DLQReplaySpec) -> Result<DLQReplay, Failure> {
        self.create_preview_with(spec, false).await
    }

    /// Creates a preview that the user is about to start, and keeps automatic replay away from its
    /// messages if the user may do so.
    pub async fn create_reserved_preview(&self, spec: DLQReplaySpec) -> Result<DLQReplay, Failure> {
        let reserves = !spec.reopen && self.can_reserve(&spec.dlq_ref).await?;
        self.create_preview_with(spec, reserves).await
    }

    pub(super) async fn create_preview_with(
        &self,
        mut spec: DLQReplaySpec,
        reserves: bool,
    ) -> Result<DLQReplay, Failure> {
        let queue = spec.dlq_ref.clone();
        if spec.selection.as_ref().is_some_and(names_topics) {
            spec.selection = self.queue(&queue).await?.resolve(spec.selection)?;
        }
        if let Some(selection) = spec.selection.take() {
            spec.selection = Some(self.without_unmasked_filters(&queue, selection).await?);
        }
        let has_edit = spec.edit.is_some();
        let ttl_seconds_after_finished = Some(PREVIEW_TTL_SECONDS);
        let mut object = DLQReplay::new(
            "",
            DLQReplaySpec {
                ttl_seconds_after_finished,
                ..spec
            },
        );
        object
            .labels_mut()
            .insert(MANAGED_BY.into(), FIELD_MANAGER.into());
        if reserves {
            object
                .annotations_mut()
                .insert(RESERVE.into(), "true".into());
        }
        // An older API server cannot record names itself, but it verifies the ones that a client
        // states.
        if let Some(user) = self.known_user().await? {
            object
                .annotations_mut()
                .insert(VERIFY_NAMES.into(), "true".into());
            if has_edit {
                object
                    .annotations_mut()
                    .insert(EDITED_BY.into(), user.into());
            }
        }
        let created = self
            .create(
                &format!("preview a replay of {}", queue.name),
                &queue.name,
                object,
            )
            .await;
        self.explain_denial(created, Permission::Preview, &queue)
            .await
    }

    /// Deletes a preview. Fails if another user has started it, because deleting it would cancel
    /// their replay.
    pub async fn discard(&self, preview: &DLQReplay) -> Result<(), Failure> {
        let name = preview.name_any();
        let api = self.api::<DLQReplay>();
        let current = match call(&format!("get {name}"), api.get(&name)).await {
            Err(failure) if failure.kind == FailureKind::NotFound => return Ok(()),
            result => result?,
        };
        self.ensure_not_started(&current)?;
        // The deletion can be denied, which must not leave the messages reserved.
        let current = self.release(current).await?;
        let unchanged = Preconditions {
            resource_version: current.resource_version(),
            uid: preview.uid(),
        };
        let params = DeleteParams::default().preconditions(unchanged);
        let deletion = async {
            match api.delete(&name, &params).await {
                // The TTL removes the preview within an hour anyway.
                Err(kube::Error::Api(response)) if matches!(response.code, 403 | 404 | 409) => {
                    Ok(())
                }
                other => other.map(drop),
            }
        };
        call(&format!("delete the preview {name}"), deletion).await
    }

    /// Updates the preview's overrides. The operator then checks the same messages again.
    pub async fn apply_overrides(
        &self,
        preview: &DLQReplay,
        overrides: &Overrides,
    ) -> Result<DLQReplay, Failure> {
        self.ensure_not_started(preview)?;
        let spec = Overrides {
            reason: None,
            ..overrides.clone()
        }
        .patch(&preview.spec);
        self.patch(preview, Action::Preview, spec, false).await
    }

    /// Replays, dismisses or reopens exactly the messages of the preview that `token` identifies.
    pub async fn start(
        &self,
        preview: &DLQReplay,
        token: &str,
        operation: Operation,
        overrides: &Overrides,
    ) -> Result<DLQReplay, Failure> {
        let spec = self.start_patch(preview, token, operation, overrides)?;
        self.patch(preview, operation.action(), spec, false)
            .await
            .map_err(|failure| match failure.kind {
                FailureKind::Unavailable => self.failure_with_status_hint(
                    preview,
                    &format!("{failure}\nThe replay may have started anyway."),
                ),
                _ => failure,
            })
    }

    /// Fails if [`Self::start`] would fail, but changes nothing.
    pub async fn dry_run_start(
        &self,
        preview: &DLQReplay,
        token: &str,
        operation: Operation,
        overrides: &Overrides,
    ) -> Result<(), Failure> {
        self.patch(
            preview,
            operation.action(),
            self.start_patch(preview, token, operation, overrides)?,
            true,
        )
        .await
        .map(drop)
    }

    fn start_patch(
        &self,
        preview: &DLQReplay,
        token: &str,
        operation: Operation,
        overrides: &Overrides,
    ) -> Result<Value, Failure> {
        self.ensure_not_started(preview)?;
        self.ensure_not_finished(preview)?;
        version::ensure_spec_applied(preview)?;
        // The operator would accept another object's token, and then replay that object's messages.
        if status::preview(preview).is_none_or(|current| current.token != token) {
            let message = format!(
                "The token does not match the preview of {}. Nothing was started.",
                preview.name_any()
            );
            return Err(self.failure_with_status_hint(preview, &message));
        }
        let mut spec = overrides.patch(&preview.spec);
        spec["action"] = json!(operation.action());
        if operation == Operation::Reopen {
            if !preview.spec.selects_dismissed() {
                return Err(Failure::new(format!(
                    "{} selects open messages, so there is nothing to reopen.",
                    preview.name_any()
                )));
            }
            spec["reopen"] = json!(true);
        } else if preview.spec.reopen {
            spec["reopen"] = Value::Null;
        }
        spec["previewToken"] = json!(token);
        if preview
            .labels()
            .get(MANAGED_BY)
            .is_some_and(|manager| manager == FIELD_MANAGER)
        {
            spec["ttlSecondsAfterFinished"] = Value::Null;
        }
        Ok(spec)
    }

    /// Returns immediately. Use [`status::is_observed`] to find out when the operator has seen the
    /// change.
    pub async fn control(
        &self,
        replay: &DLQReplay,
        control: Control,
    ) -> Result<DLQReplay, Failure> {
        self.ensure_not_finished(replay)?;
        let spec = match control {
            Control::Pause => json!({"suspend": true}),
            Control::Resume => json!({"suspend": false}),
            Control::Rate(per_second) => json!({"messagesPerSecond": per_second}),
            Control::Cancel => json!({"cancel": true}),
        };
        self.patch(replay, replay.spec.action, spec, false).await
    }

    /// Returns the command that pauses the queue, if automatic replay may send what a canceled
    /// replay left.
    pub async fn command_to_pause_queue(&self, replay: &DLQReplay) -> Option<String> {
        if !replay.spec.cancel || status::progress(replay).remaining == 0 {
            return None;
        }
        // The queue may be gone, and a user may cancel without the permission to read it.
        let queue = self.queue(&replay.spec.dlq_ref).await.ok()?;
        let is_on = !queue.auto_replay_status()?.state.is_stopped();
        is_on.then(|| self.command(&format!("pause {}", queue.id())))
    }

    async fn patch(
        &self,
        replay: &DLQReplay,
        action: Action,
        spec: Value,
        dry_run: bool,
    ) -> Result<DLQReplay, Failure> {
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.into()),
            dry_run,
            ..PatchParams::default().validation_strict()
        };
        let is_stop = spec["suspend"] == true || spec["cancel"] == true;
        let sends_edit = action == Action::Replay && replay.spec.edit.is_some() && !is_stop;
        // The UID keeps the patch from applying to a recreated object with the same name.
        let mut patch = json!({"metadata": {"uid": replay.uid()}, "spec": spec});
        if action != replay.spec.action
            && replay.annotations().contains_key(VERIFY_NAMES)
            && let Some(user) = self.known_user().await?
        {
            patch["metadata"]["annotations"] = json!({REPLAY_REQUESTED_BY: user});
        }
        // An older API server cannot record these names itself, but it verifies them.
        for (field, annotation) in [("cancel", CANCELED_BY), ("suspend", SUSPENDED_BY)] {
            let new = &patch["spec"][field];
            if *new == false {
                patch["metadata"]["annotations"][annotation] = Value::Null;
            } else if *new == true && json!(replay.spec)[field] == false {
                patch["metadata"]["annotations"][annotation] = json!(self.known_user().await?);
            }
        }
        let patch = Patch::Merge(patch);
        let name = replay.name_any();
        let patched = call(
            &format!("update {name}"),
            self.api().patch(&name, &params, &patch),
        )
        .await;
        let queue = &replay.spec.dlq_ref;
        let patched = self
            .explain_denial(patched, Permission::for_action(action, &replay.spec), queue)
            .await;
        if sends_edit {
            self.explain_denial(patched, Permission::Edit, queue).await
        } else {
            patched
        }
    }

    fn ensure_not_started(&self, replay: &DLQReplay) -> Result<(), Failure> {
        match replay.spec.action {
            Action::Preview => Ok(()),
            _ => Err(self.failure_with_status_hint(
                replay,
                &format!("{} has already been started.", replay.name_any()),
            )),
        }
    }

    fn ensure_not_finished(&self, replay: &DLQReplay) -> Result<(), Failure> {
        if status::is_finished(replay) {
            return Err(self.failure_with_status_hint(
                replay,
                &format!("{} has already ended.", replay.name_any()),
            ));
        }
        Ok(())
    }

    pub(super) fn failure_with_status_hint(&self, replay: &DLQReplay, message: &str) -> Failure {
        Failure::new(format!(
            "{message}\n  {}",
            self.command(&format!("status {}", replay.name_any()))
        ))
    }
}
