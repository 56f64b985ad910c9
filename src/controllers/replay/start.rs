//! Decides whether a DLQReplay may start. The queue is scanned again, and only what the preview showed is run.

mod edit;
mod error;
mod job;
mod scan;

pub use self::error::StartError;
pub use self::job::watch_job;
use self::job::{destination, new_job, resumed_job};
pub use self::scan::{PreviewScan, Purpose};
use super::reference::{self, ReferencedPreview};
use super::status::state::has_started;
use crate::api::outcome::Reason;
use crate::api::text::counted;
use crate::api::{self, ACCEPT_LEDGER, Action, DLQReplay, DLQReplaySpec, FIELD_MANAGER_FLAG, Preview, Problem};
use crate::controllers::context::Context;
use crate::kafka::{parse_topic_id, topic_id_text};
use crate::ledger::{Completeness, End, Ledger, LedgerEntry, LedgerError, Start};
use kube::ResourceExt;
use redrive_core::engine::Job;
use redrive_core::preview::observe::PreviewObservation;
use redrive_core::preview::plan::{self, PreviewPlan};
use redrive_core::preview::token;
use redrive_core::queue::Queue;
use redrive_core::time::now;
use serde_json::json;

/// Whether a DLQReplay runs or finishes without running.
pub enum Decision {
    Run(Box<Job>),
    Finish(Reason, String),
    /// The cause, and the problems that block the replay.
    Block(String, Vec<Problem>),
}

/// Decides from the current state of Kafka whether the replay may start.
pub async fn decide(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
) -> Result<Decision, StartError> {
    let run = |job| Decision::Run(Box::new(job));
    if let Some(job) = unfinished_job(context, queue, object, referenced).await? {
        return Ok(run(job));
    }
    match decide_first_start(context, queue, object, referenced).await? {
        // A previous owner that has not yet noticed losing its lease may have started the replay during the scan.
        finish @ Decision::Finish(..) if has_started(object) => {
            Ok(unfinished_job(context, queue, object, referenced).await?.map_or(finish, run))
        }
        decision => Ok(decision),
    }
}

/// Decides for a replay that has no entry in the ledger.
async fn decide_first_start(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
) -> Result<Decision, StartError> {
    let mut spec = reference::effective_spec(&object.spec, Some(referenced));
    // An approver has reviewed the preview, even if the user who started the replay has not.
    if approved_by(object).is_some() {
        spec.preview_token = Some(referenced.preview.token.clone());
    }
    if has_sent_or_dismissed(object) {
        let message = "this DLQReplay has sent or dismissed messages, but the ledger has no entry for it. The replay history is lost, so nothing more is sent. Check what happened to the ledger topic. A new replay would send those messages again, unless it excludes the offsets in status.sent and status.uncertain";
        return Ok(Decision::Finish(Reason::LedgerLost, message.into()));
    }
    let purpose = Purpose::Verify(&referenced.preview);
    let scan = PreviewScan {
        context,
        queue,
        replay: &qualified_name(object),
        spec: &spec,
        purpose,
        running_replay: None,
        is_automatic: object.auto_replay_run().is_some(),
    };
    let (observed, planned) = match scan.with_recovery().await {
        Err(error) if error.is_terminal() => {
            // The preview succeeded, so the ledger may have lost the replay that `remainderOf` names.
            let ledger = Ledger::find(&queue.admin, &context.config.ledger_topic).await?;
            return Ok(match find_ledger_loss(queue, object, ledger.as_ref()).await? {
                Some(message) => Decision::Finish(Reason::LedgerLost, message),
                None => Decision::Finish(Reason::Blocked, error.to_string()),
            });
        }
        result => result?,
    };
    if let Some(message) = find_ledger_loss(queue, object, observed.ledger.as_ref()).await? {
        return Ok(Decision::Finish(Reason::LedgerLost, message));
    }
    // This can be fixed without changing the spec, so the replay waits instead of failing.
    if let Some(topic) = observed.uncreatable_topics.iter().find(|topic| topic.is_certain) {
        return Err(StartError::ClusterNotReady(topic.message.clone()));
    }
    if let Some((reason, message)) = reason_not_to_start(&spec, referenced, &observed, &planned) {
        if reason == Reason::Blocked {
            let blocking = planned.preview.problems.into_iter().filter(|problem| problem.blocking);
            return Ok(Decision::Block(message, blocking.collect()));
        }
        if reason == Reason::NothingSelected && could_run_again(object) {
            record_empty_run(queue, object, &observed, &planned.preview).await?;
        }
        return Ok(Decision::Finish(reason, message));
    }
    let ledger = ledger_to_write(context, queue, observed.ledger.as_ref()).await?;
    if !ledger.is_writable() {
        return Ok(Decision::Finish(
            Reason::Blocked,
            format!("the replay did not start: {}", plan::ledger_unwritable_message(&ledger)),
        ));
    }
    let start =
        Start { edit: edit::ledger_entry(object, &observed), ..start_entry(queue, object, &spec, &referenced.preview) };
    Ok(Decision::Run(Box::new(new_job(context, queue, &spec, start, ledger, &observed, planned).await?)))
}

/// The job that recovers what an earlier owner sent, or `None` if the ledger has no entry for the replay.
pub async fn unfinished_job(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
) -> Result<Option<Job>, StartError> {
    let spec = reference::effective_spec(&object.spec, Some(referenced));
    resumed_job(context, queue, object, &spec, &object.uid().unwrap_or_default()).await
}

/// Whether the object would act on later failures if it were recreated. A token selects nothing new.
pub fn could_run_again(object: &DLQReplay) -> bool {
    object.spec.action != Action::Preview && object.spec.preview_token.is_none() && object.auto_replay_run().is_none()
}

/// Records a replay that found nothing to do, so that the ledger recognizes its manifest.
pub async fn record_empty_run(
    queue: &Queue,
    object: &DLQReplay,
    observed: &PreviewObservation,
    preview: &Preview,
) -> Result<(), StartError> {
    let start = start_entry(queue, object, &object.spec, preview);
    observed.history.load_named(&start.name).await?;
    if observed
        .history
        .named(&start.name)
        .any(|earlier| earlier.start().has_manifest_of(&start) && earlier.end.is_some())
    {
        return Ok(());
    }
    let Some(ledger) = queue.intact_ledger().await?.filter(Ledger::is_writable) else { return Ok(()) };
    let end = End {
        uid: start.uid.clone(),
        reason: Reason::NothingSelected.to_string(),
        message: preview.summary.clone(),
        at: start.at,
        ..End::default()
    };
    let handle = queue.bind(ledger, observed.dead_letter_topic.id);
    handle.append(LedgerEntry::Start(start)).await?;
    Ok(handle.append(LedgerEntry::End(end)).await?)
}

/// Validates the existing ledger, or creates one if there is none.
async fn ledger_to_write(context: &Context, queue: &Queue, existing: Option<&Ledger>) -> Result<Ledger, LedgerError> {
    let spec = context.config.ledger();
    let Some(ledger) = existing else { return Ledger::ensure(&queue.admin, &spec).await };
    ledger.check_settings(&queue.admin, &spec).await?;
    Ok(ledger.clone())
}

/// `<namespace>/<name>`.
pub fn qualified_name(object: &DLQReplay) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

fn approved_by(object: &DLQReplay) -> Option<&str> {
    object.status.as_ref()?.approval.as_ref()?.approved_by.as_deref()
}

/// The fields of the ledger's start entry that come from the object alone.
fn start_entry(queue: &Queue, object: &DLQReplay, spec: &DLQReplaySpec, preview: &Preview) -> Start {
    Start {
        uid: object.uid().unwrap_or_default(),
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        group: queue.group.clone(),
        token: preview.token.clone(),
        spec_digest: digest(&object.spec),
        reason: object.spec.reason.clone(),
        requested_by: object.annotations().get(api::REPLAY_REQUESTED_BY).cloned(),
        approved_by: approved_by(object).map(Into::into),
        automatic: object.auto_replay_run().is_some(),
        strategy: format!("{:?}", object.spec.strategy),
        dismisses: spec.action == Action::Dismiss,
        reopens: spec.reopen,
        dead_letter_topic: queue.dead_letter_topic.clone(),
        destination: destination(spec),
        at: now(),
        ..Start::default()
    }
}

/// The reason not to start, if any. The checks are ordered by what a user should learn first.
fn reason_not_to_start(
    spec: &DLQReplaySpec,
    referenced: &ReferencedPreview,
    observed: &PreviewObservation,
    planned: &PreviewPlan,
) -> Option<(Reason, String)> {
    if planned.preview.token != referenced.preview.token {
        let prefix = referenced.name.as_ref().map(|name| format!("spec.previewToken belongs to DLQReplay {name}; "));
        let dismisses_other_set = spec.action == Action::Dismiss && plan::target_topic(spec).is_some();
        let message = if dismisses_other_set {
            "the preview selected messages for another topic, and they are not exactly the open ones that a dismissal selects. Nothing is dismissed; take a new preview without a target".into()
        } else {
            explain_change(&referenced.preview, &planned.preview, observed)
        };
        return Some((Reason::SelectionChanged, prefix.unwrap_or_default() + &message));
    }
    if planned.preview.messages == 0 {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // The API server cannot check the selection of a quoted preview.
    if spec.reopen && !spec.selects_dismissed() {
        let message = "the quoted preview selects open messages, so nothing is reopened. Take a preview with selection.state: Dismissed";
        return Some((Reason::SelectionChanged, message.into()));
    }
    // The remaining problems concern sending, and a dismissal sends nothing.
    if spec.action == Action::Dismiss {
        return None;
    }
    if planned.preview.problems.iter().any(|problem| problem.blocking) {
        return Some((Reason::Blocked, explain_blocked(&referenced.preview.problems, &planned.preview.problems)));
    }
    if planned.skipped == observed.scan.selected {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // Without a token the user has not reviewed a preview, and accepts whatever is there.
    spec.preview_token.as_ref()?;
    let (before, after) = (&referenced.preview, &planned.preview);
    let change = lost_headers(before, after).or_else(|| edit::explain_change(before, after));
    change.map(|message| (Reason::SelectionChanged, message))
}

/// Reports messages that have lost their original record since the preview, so that only the embedded payload is left.
fn lost_headers(before: &Preview, after: &Preview) -> Option<String> {
    let embedded = |preview: &Preview| preview.payload.as_ref().map(|payload| payload.copy_only);
    let caveat = if after.format.is_none() { ", without their headers" } else { "" };
    let newly_embedded = embedded(after)? - embedded(before)?;
    (newly_embedded > 0).then(|| {
        format!(
            "since the preview {newly_embedded} more messages were deleted from their source topic, and would be sent from the payload embedded in the dead letter{caveat}. Nothing is sent"
        )
    })
}

/// Whether a replay may have sent messages even though the ledger has no entry for it.
pub async fn may_have_sent(context: &Context, queue: &Queue, object: &DLQReplay) -> Result<bool, StartError> {
    if has_sent_or_dismissed(object) || object.status.as_ref().is_some_and(|status| !status.in_doubt.is_empty()) {
        return Ok(true);
    }
    let ledger = Ledger::find(&queue.admin, &context.config.ledger_topic).await?;
    Ok(find_ledger_loss(queue, object, ledger.as_ref()).await?.is_some())
}

/// Explains how the ledger lost its history, if it has.
async fn find_ledger_loss(
    queue: &Queue,
    object: &DLQReplay,
    ledger: Option<&Ledger>,
) -> Result<Option<String>, StartError> {
    let current_id = ledger.map(|ledger| ledger.id);
    if let Some(recorded) = &queue.recorded_ledger_id
        && (current_id.is_none() || parse_topic_id(recorded) != current_id)
    {
        let current = current_id.map_or_else(|| "missing".into(), topic_id_text);
        return Ok(Some(format!(
            "the ledger had topic id {recorded} and is {current} now. The replay history is lost, so nothing is sent. See the Degraded condition of the queue"
        )));
    }
    let Some(ledger) = ledger else { return Ok(None) };
    if queue.accepted_ledger_id.as_deref().and_then(parse_topic_id) == current_id {
        return Ok(None);
    }
    let loss = lost_entries(ledger.completeness(&queue.admin).await?, queue.expects_ledger_entries);
    Ok(loss.map(|loss| explain_loss(object, ledger, loss)))
}

/// The evidence that the ledger topic has lost entries without being recreated.
fn lost_entries(completeness: Completeness, expects_entries: bool) -> Option<&'static str> {
    match completeness {
        Completeness::Empty if expects_entries => {
            Some("it is empty, though DLQReplays have sent or dismissed messages")
        }
        Completeness::Truncated => Some("some of its records were deleted"),
        Completeness::Empty | Completeness::Complete => None,
    }
}

/// Whether the status reports sent or dismissed messages.
pub fn has_sent_or_dismissed(object: &DLQReplay) -> bool {
    let progress = object.status.as_ref().and_then(|status| status.progress.as_ref());
    progress.is_some_and(|progress| progress.sent > 0 || progress.dismissed.is_some_and(|count| count > 0))
}

fn explain_loss(object: &DLQReplay, ledger: &Ledger, loss: &str) -> String {
    format!(
        "the ledger {} has lost entries: {loss}. The replay history is incomplete, so nothing is sent. Once you accept the loss, a new replay may resend messages that were already replayed, unless it excludes the offsets in status.sent of earlier replays. To accept it: kubectl -n {} annotate {} {} --overwrite {FIELD_MANAGER_FLAG} {ACCEPT_LEDGER}={}",
        ledger.topic,
        object.namespace().unwrap_or_default(),
        object.spec.dlq_ref.kind.singular(),
        object.spec.dlq_ref.name,
        topic_id_text(ledger.id)
    )
}

/// Explains, as far as that can be determined, why a scan no longer matches its preview.
pub fn explain_change(before: &Preview, after: &Preview, observed: &PreviewObservation) -> String {
    if before.replay_topic != after.replay_topic {
        return "spec.replayTopic of the queue has changed since the preview, so the messages would go elsewhere. Nothing is sent".into();
    }
    let taken_at = before.taken_at.0.as_millisecond();
    // `takenAt` is truncated to seconds, so a replay within that second may have come before the preview.
    let later_replay = observed.scan.earlier.last.as_ref().filter(|last| last.at >= taken_at + 1000);
    let cause = if after.messages > before.messages {
        // Nothing else can add messages within the same bounds.
        "some could not be selected then, because another replay was about to send them or reading their records was denied, or the queue's schemas or masks changed what a filter sees"
            .to_string()
    } else if let Some(last) = later_replay {
        format!("{} has replayed or dismissed some since", last.replay.name)
    } else {
        "some were replayed, dismissed or deleted by retention since, a source or target topic was recreated or became readable, or the queue's schemas or masks changed what a filter sees"
            .to_string()
    };
    let count = if after.messages == before.messages {
        "as many, but not the same ones".to_owned()
    } else {
        after.messages.to_string()
    };
    format!(
        "the preview showed {}, but the same scan now finds {count}: {cause}. Nothing is sent",
        counted(before.messages.unsigned_abs(), "message")
    )
}

/// Names the blocking problems that the preview did not show. The status lists all of them after this cause.
fn explain_blocked(before: &[Problem], after: &[Problem]) -> String {
    let new: Vec<_> = plan::new_blocking(before, after).into_iter().map(Problem::name).collect();
    if new.is_empty() {
        return "nothing is sent, because the replay is blocked".into();
    }
    format!("nothing is sent, because the replay is blocked (new since the preview: {})", new.join(", "))
}

/// Hashes the immutable fields of a spec, to recognize an object recreated from the same manifest.
fn digest(spec: &DLQReplaySpec) -> String {
    let fields = json!([spec.dlq_ref, spec.selection, spec.target, spec.strategy, spec.canary, spec.reason]);
    match &spec.edit {
        Some(edit) => token::digest(&json!([fields, edit])),
        None => token::digest(&fields),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newly_lost_headers_invalidate_preview() {
        let preview = |embedded: i64| -> Preview {
            let time = "2026-01-01T00:00:00Z";
            let payload = json!({"original": 9, "copyOnly": embedded, "unavailable": 0});
            let json = json!({
                "token": "pv1-0", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 9, "entries": 9, "payload": payload,
            });
            serde_json::from_value(json).expect("a preview")
        };
        assert!(
            lost_headers(&preview(2), &preview(5)).is_some_and(|text| text.starts_with("since the preview 3 more"))
        );
        assert_eq!([0, 2].map(|after| lost_headers(&preview(2), &preview(after))), [None, None]);
    }

    #[test]
    fn emptied_or_truncated_ledger_is_lost() {
        let rows = [
            (Completeness::Complete, true, false),
            (Completeness::Empty, false, false),
            (Completeness::Empty, true, true),
            (Completeness::Truncated, false, true),
        ];
        for (completeness, expects_entries, is_lost) in rows {
            assert_eq!(
                lost_entries(completeness, expects_entries).is_some(),
                is_lost,
                "{completeness:?} {expects_entries}"
            );
        }
    }
}
