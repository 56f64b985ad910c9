//! Takes the previews of DLQReplays, and tells how a replay of one is started.

use super::{Controller, ReconcileError};
use crate::api::outcome::Reason;
use crate::api::{Action as Ask, DLQReplay, DLQReplaySpec, Preview, Progress};
use crate::controllers::replay::CONTROLLER;
use crate::controllers::replay::preview::observe::Observed;
use crate::controllers::replay::preview::plan::Planned;
use crate::controllers::replay::preview::quote;
use crate::controllers::replay::start::{self, Before, Queue, StartError};
use crate::controllers::replay::status::next::{how_to_start, next};
use crate::controllers::replay::status::report;
use crate::scan::scope::ObserveError;
use kube::runtime::controller::Action;
use kube::{Resource, ResourceExt};
use std::time::Duration;

impl Controller {
    /// `before`: an earlier preview of the same object, within whose bounds it stays.
    pub(super) async fn take_preview(
        &self,
        object: &DLQReplay,
        queue: &Queue,
        before: Option<&Preview>,
    ) -> Result<Action, ReconcileError> {
        let quoted = match quote::of_other(&self.stores, object) {
            Ok(quoted) => quoted,
            Err(message) => return self.finish(object, Reason::TokenUnknown, &message).await,
        };
        let spec = quote::effective(&object.spec, quoted.as_ref());
        let earlier = quoted.as_ref().map(|quoted| &quoted.preview);
        let before = earlier.map(Before::Run).or(before.map(Before::Renew)).unwrap_or(Before::None);
        let (observed, planned) = match self.look(object, queue, &spec, before).await {
            Ok(seen) => seen,
            // Trying again would only read all of them again.
            Err(StartError::Observe(error @ ObserveError::LimitSources { .. })) => {
                return self.finish(object, Reason::Blocked, &error.to_string()).await;
            }
            Err(error) => return self.tell_no_preview(object, &error).await,
        };
        let quotes = quoted.as_ref().and_then(|quoted| quoted.name.clone());
        let preview = Preview { quotes, ..planned.preview };
        let under_way = self.runs.under_way(&queue.cluster, &queue.dead_letter_topic);
        let is_open = object.spec.action != Ask::Preview && preview.messages == 0 && observed.survey.in_doubt > 0;
        if let Some(other) = under_way.filter(|_| is_open) {
            let message = format!("all that matches is on its way by DLQReplay {other}; this one looks again after it");
            return self.wait(object, Reason::WaitingForReplay, &message).await;
        }
        let (reason, message) = match earlier.filter(|earlier| earlier.token != preview.token) {
            Some(earlier) => (Reason::SelectionChanged, start::changed(earlier, &preview, &observed)),
            None => next(object, &preview),
        };
        let mut status = object.status.clone().unwrap_or_default();
        let selected = preview.messages;
        status.progress = Some(Progress { selected, remaining: selected, ..Default::default() });
        let words = preview.selection.clone().filter(|_| selected > 0);
        status.preview = Some(preview);
        report::tell_preview(&mut status, object.metadata.generation);
        self.write(object, status, reason, &message).await?;
        if let Some(words) = words {
            self.context.events.normal(
                &object.object_ref(&()),
                "Previewed",
                "Preview",
                format!("{selected} selected: {words}"),
            );
        }
        self.backoff.succeeded(&object.uid().unwrap_or_default());
        Ok(if reason == Reason::Previewing { Action::requeue(Duration::ZERO) } else { Action::await_change() })
    }

    /// A mere preview changes nothing. A replay may find out first what became of what earlier owners had begun, while no
    /// other is under way.
    async fn look(
        &self,
        object: &DLQReplay,
        queue: &Queue,
        spec: &DLQReplaySpec,
        before: Before<'_>,
    ) -> Result<(Observed, Planned), StartError> {
        let name = start::name_of(object);
        let under_way = self.runs.under_way(&queue.cluster, &queue.dead_letter_topic);
        let queue = &Queue { under_way, ..queue.clone() };
        let begins = spec.action != Ask::Preview && !spec.suspend && !self.runs.is_stopping();
        let claim = || self.runs.claim(object, &queue.cluster, &queue.dead_letter_topic, &queue.group).ok();
        match begins.then(claim).flatten() {
            Some(_slot) => start::preview_cleared(&self.context, queue, &name, spec, before).await,
            None => start::preview(&self.context, queue, &name, spec, before).await,
        }
    }

    async fn tell_no_preview(&self, object: &DLQReplay, error: &StartError) -> Result<Action, ReconcileError> {
        let reason = error.reason();
        let message = format!("the preview can't be taken: {error}. It is tried again by itself");
        self.context.metrics.failed(CONTROLLER, &reason.to_string());
        let mut status = object.status.clone().unwrap_or_default();
        report::tell_previewed(&mut status, false, reason, &message, object.metadata.generation);
        self.write(object, status, reason, &message).await?;
        Ok(Action::requeue(self.backoff.failed(&object.uid().unwrap_or_default())))
    }

    pub(super) async fn await_replay(&self, object: &DLQReplay, preview: &Preview) -> Result<Action, ReconcileError> {
        let (status, message) = (object.status.clone().unwrap_or_default(), how_to_start(object, preview));
        let object = self.write(object, status, Reason::AwaitingReplay, &message).await?;
        self.clean_up(&object).await
    }
}
