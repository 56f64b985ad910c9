//! Previewing a replay, starting exactly what was previewed, and steering it.

use super::cluster::MANAGER;
use super::{Cluster, Right, call, status};
use crate::args::Decisions;
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use kube::api::{DeleteParams, Patch, PatchParams, Preconditions};
use redrive_api::{Action, DLQReplay, DLQReplaySpec};
use serde_json::{Value, json};

/// A preview that nobody starts is gone after an hour.
const UNUSED_SECONDS: i32 = 3600;
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Steer {
    Pause,
    Resume,
    /// Messages a second at most.
    Pace(i32),
    Cancel,
}

impl Cluster {
    /// Returns at once; [`status::is_previewed`] tells when the preview is there.
    pub async fn create_preview(&self, spec: DLQReplaySpec) -> Result<DLQReplay, Failure> {
        let (queue, asked) = (spec.dlq_ref.name.clone(), json!([spec.selection, spec.target]));
        let ttl_seconds_after_finished = Some(UNUSED_SECONDS);
        let mut object = DLQReplay::new("", DLQReplaySpec { ttl_seconds_after_finished, ..spec });
        object.labels_mut().insert(MANAGED_BY.into(), MANAGER.into());
        let made = self.create(&format!("preview a replay of {queue}"), &queue, object).await;
        let made = self.explained(made, Right::Preview, &queue).await?;
        // The API server drops fields that its CRD lacks, and a dropped filter selects more.
        if json!([made.spec.selection, made.spec.target]) != asked {
            self.discard(&made).await?;
            return Err(Failure::new("The cluster's Redrive is too old for one of these options. Upgrade its CRDs."));
        }
        Ok(made)
    }

    /// Deletes a preview, unless somebody has started it: that would cancel their replay.
    pub async fn discard(&self, preview: &DLQReplay) -> Result<(), Failure> {
        let (name, api) = (preview.name_any(), self.api::<DLQReplay>());
        let now = call(&format!("see {name}"), api.get_opt(&name)).await?;
        let Some(now) = now else { return Ok(()) };
        self.refuse_started(&now)?;
        let unchanged = Preconditions { resource_version: now.resource_version(), uid: preview.uid() };
        let params = DeleteParams::default().preconditions(unchanged);
        let deletion = async {
            match api.delete(&name, &params).await {
                // It goes by itself within the hour.
                Err(kube::Error::Api(answer)) if matches!(answer.code, 403 | 404 | 409) => Ok(()),
                other => other.map(drop),
            }
        };
        call(&format!("delete the preview {name}"), deletion).await
    }

    /// Changes what a preview may do. The operator then looks at the same messages again.
    pub async fn decide(&self, preview: &DLQReplay, decisions: &Decisions) -> Result<DLQReplay, Failure> {
        self.refuse_started(preview)?;
        let spec = Decisions { reason: None, ..decisions.clone() }.patch(&preview.spec);
        self.patch(preview, Action::Preview, spec, false).await
    }

    /// Replays or dismisses exactly what the user saw under that token.
    pub async fn start(
        &self,
        preview: &DLQReplay,
        token: &str,
        action: Action,
        decisions: &Decisions,
    ) -> Result<DLQReplay, Failure> {
        let spec = self.starting(preview, token, action, decisions)?;
        self.patch(preview, action, spec, false).await.map_err(|failure| match failure.kind {
            FailureKind::Unavailable => {
                self.see_status(preview, &format!("{failure}\nIt may have started all the same."))
            }
            _ => failure,
        })
    }

    /// Fails as [`Self::start`] would, and changes nothing.
    pub async fn rehearse_start(
        &self,
        preview: &DLQReplay,
        token: &str,
        action: Action,
        decisions: &Decisions,
    ) -> Result<(), Failure> {
        self.patch(preview, action, self.starting(preview, token, action, decisions)?, true).await.map(drop)
    }

    fn starting(
        &self,
        preview: &DLQReplay,
        token: &str,
        action: Action,
        decisions: &Decisions,
    ) -> Result<Value, Failure> {
        self.refuse_started(preview)?;
        self.refuse_ended(preview)?;
        // The operator would take the token of another object, and with it that one's messages.
        if status::preview(preview).is_none_or(|own| own.token != token) {
            let told = format!("{} has another preview than that of this token. Nothing is done.", preview.name_any());
            return Err(self.see_status(preview, &told));
        }
        let mut spec = decisions.patch(&preview.spec);
        (spec["action"], spec["previewToken"]) = (json!(action), json!(token));
        if preview.labels().get(MANAGED_BY).is_some_and(|manager| manager == MANAGER) {
            spec["ttlSecondsAfterFinished"] = Value::Null;
        }
        Ok(spec)
    }

    /// Returns at once; [`status::is_heard`] tells when the operator has seen it.
    pub async fn steer(&self, replay: &DLQReplay, steer: Steer) -> Result<DLQReplay, Failure> {
        self.refuse_ended(replay)?;
        let spec = match steer {
            Steer::Pause => json!({"suspend": true}),
            Steer::Resume => json!({"suspend": false}),
            Steer::Pace(per_second) => json!({"messagesPerSecond": per_second}),
            Steer::Cancel => json!({"cancel": true}),
        };
        self.patch(replay, replay.spec.action, spec, false).await
    }

    async fn patch(
        &self,
        replay: &DLQReplay,
        action: Action,
        spec: Value,
        dry_run: bool,
    ) -> Result<DLQReplay, Failure> {
        let params = PatchParams { field_manager: Some(MANAGER.into()), dry_run, ..PatchParams::default() };
        // With the uid, so that it meets no other object of that name.
        let patch = Patch::Merge(json!({"metadata": {"uid": replay.uid()}, "spec": spec}));
        let name = replay.name_any();
        let patched = call(&format!("change {name}"), self.api().patch(&name, &params, &patch)).await;
        self.explained(patched, Right::to(action, &replay.spec), &replay.spec.dlq_ref.name).await
    }

    fn refuse_started(&self, replay: &DLQReplay) -> Result<(), Failure> {
        match replay.spec.action {
            Action::Preview => Ok(()),
            _ => Err(self.see_status(replay, &format!("{} was started already.", replay.name_any()))),
        }
    }

    fn refuse_ended(&self, replay: &DLQReplay) -> Result<(), Failure> {
        match status::is_over(replay) {
            true => Err(self.see_status(replay, &format!("{} has ended already.", replay.name_any()))),
            false => Ok(()),
        }
    }

    pub(super) fn see_status(&self, replay: &DLQReplay, told: &str) -> Failure {
        Failure::new(format!("{told}\n  {}", self.command(&format!("status {}", replay.name_any()))))
    }
}
