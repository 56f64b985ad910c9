//! Starts the run of a DLQReplay once it is its turn, or tells what it waits for.

use super::runs::Slot;
use super::{Controller, LOOK_AFTER, ReconcileError, referring_to};
use crate::api::outcome::Reason;
use crate::api::{DLQReplay, Preview, ShareGroupDLQ};
use crate::controllers::replay::CONTROLLER;
use crate::controllers::replay::preview::quote::{self, Quoted};
use crate::controllers::replay::start::{self, Decision, Queue, StartError};
use crate::controllers::replay::status::next::{find_wait, was_begun};
use crate::controllers::replay::status::report;
use crate::engine::{self, requests};
use futures::FutureExt;
use jiff::Timestamp;
use kube::ResourceExt;
use kube::runtime::controller::Action;

impl Controller {
    pub(super) async fn start(
        &self,
        object: &DLQReplay,
        dlq: &ShareGroupDLQ,
        queue: &Queue,
    ) -> Result<Action, ReconcileError> {
        if self.runs.is_stopping() {
            return Ok(Action::await_change());
        }
        let begun = was_begun(object);
        let quoted = match quote::quoted(&self.stores, object, begun) {
            Ok(quoted) => quoted,
            Err(message) => return self.finish(object, Reason::TokenUnknown, &message).await,
        };
        if let Some((reason, message)) = find_wait(object, dlq).filter(|_| !begun) {
            return self.wait(object, reason, &message).await;
        }
        // What an earlier process had begun comes first, or messages that are left to it would be sent by both.
        let unfinished = self.find_unfinished(object).filter(|_| !begun);
        let claim = || self.runs.claim(object, &queue.cluster, &queue.dead_letter_topic, &queue.group);
        let slot = match unfinished.map_or_else(claim, Err) {
            Ok(slot) => slot,
            Err(other) => {
                let message = format!(
                    "DLQReplay {other} of the same group or dead-letter topic is under way. This one follows it, if none of its messages were sent by then: else it ends as SelectionChanged"
                );
                return self.wait(object, Reason::WaitingForReplay, &message).await;
            }
        };
        match start::decide(&self.context, queue, object, &quoted).boxed().await {
            Ok(Decision::Run(job)) => self.carry_out(object, dlq, slot, *job, quoted).await,
            Ok(Decision::End(reason, message)) => self.finish(object, reason, &message).await,
            Err(error) => self.tell_no_start(object, &error).await,
        }
    }

    async fn tell_no_start(&self, object: &DLQReplay, error: &StartError) -> Result<Action, ReconcileError> {
        let reason = error.reason();
        let message = format!("the replay can't begin yet: {error}. It is tried again by itself");
        self.context.metrics.failed(CONTROLLER, &reason.to_string());
        // A pause stays told as one, with the trouble.
        let (reason, message) = match object.spec.suspend {
            true => (Reason::Suspended, format!("suspended; {message}")),
            false => (reason, message),
        };
        self.tell_wait(object, reason, &message).await?;
        Ok(Action::requeue(self.backoff.failed(&object.uid().unwrap_or_default())))
    }

    async fn carry_out(
        &self,
        object: &DLQReplay,
        dlq: &ShareGroupDLQ,
        slot: Slot,
        job: engine::Job,
        quoted: Quoted,
    ) -> Result<Action, ReconcileError> {
        let mut status = object.status.clone().unwrap_or_default();
        if quoted.name.is_some() {
            // What is run, in place of what this one showed.
            status.preview = Some(Preview { quotes: quoted.name, ..quoted.preview });
        }
        let since = crate::api::Time(report::whole_second(Timestamp::now()));
        status.owner = Some(crate::api::Owner { identity: self.context.leadership.identity().into(), since });
        let (reason, message) = match (was_begun(object), job.start.dismisses) {
            (true, _) => (Reason::Recovering, engine::RECOVERING),
            (false, true) => (Reason::Dismissing, engine::DISMISSING),
            (false, false) => (Reason::Sending, engine::BEGINNING),
        };
        let object = self.write(object, status, reason, message).await?;
        self.backoff.succeeded(&object.uid().unwrap_or_default());
        let requests = requests::of(&object.spec, requests::state(Some(dlq)));
        self.runs.start(self.context.clone(), object, slot, job, requests);
        Ok(Action::requeue(LOOK_AFTER))
    }

    /// Another DLQReplay of the same ShareGroupDLQ that was begun and has not ended.
    fn find_unfinished(&self, object: &DLQReplay) -> Option<String> {
        let unfinished = |other: &DLQReplay| other.uid() != object.uid() && other.is_under_way();
        let of = || (object.namespace(), object.spec.dlq_ref.name.as_str());
        let found = self.stores.iter().find_map(|store| referring_to(of(), store, unfinished).pop())?;
        Some(format!("{}/{}", found.namespace().unwrap_or_default(), found.name_any()))
    }
}
