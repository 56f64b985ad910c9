//! Decides whether a DLQReplay may start. The queue is scanned again, and only what the preview
//! showed is run. An automatic run that starts at once needs no second scan.
//!
//! Say that a colleague replays one of the previewed messages while the user reads the prompt. The
//! second scan then yields another token, and the replay ends as `SelectionChanged`.

mod decline;
mod edit;
mod error;
mod job;
mod ledger_loss;
mod object;
mod rules;
mod scan;
mod unrecorded;

pub use self::decline::record_decline;
pub use self::error::StartError;
pub use self::job::watch_job;
use self::job::{destination, new_job, resumed_job};
use self::ledger_loss::find_ledger_loss;
pub use self::ledger_loss::may_have_sent;
pub use self::object::{
    ReferencedPreview, could_run_again, effective_spec, has_sent_or_dismissed, has_started,
    qualified_name, reason_of,
};
use self::object::{annotation, approved_by, name, was_recorded};
pub use self::rules::explain_change;
use self::rules::reason_not_to_start;
pub use self::scan::{PreviewScan, Purpose};
use crate::api::outcome::Reason;
use crate::api::{self, Action, DLQReplay, DLQReplaySpec, Preview, Problem, Selection};
use crate::backlog::Backlogs;
use crate::engine::Job;
use crate::engine::ownership::decision::recreated_replay_outcome;
use crate::engine::ownership::registry::Ownerships;
use crate::leadership::Leadership;
use crate::ledger::{End, Ledger, LedgerEntry, LedgerError, Start};
use crate::payload::edit::EditKey;
use crate::preview::observe::PreviewObservation;
use crate::preview::plan::{self, PreviewPlan};
use crate::preview::token;
use crate::queue::Queue;
use crate::queue::corrections::Corrections;
use crate::time::{Millis, now};
use serde_json::json;

/// What the replays of one operator process share.
pub struct Environment {
    pub leadership: Leadership,
    pub ownerships: Ownerships,
    pub corrections: Corrections,
    pub backlogs: Backlogs,
    pub edit_key: EditKey,
}

/// Whether a DLQReplay runs or finishes without running.
pub enum Decision {
    Run(Box<Job>),
    Finish(Reason, String),
    /// The cause, and the problems that block the replay.
    Block(String, Vec<Problem>),
}

/// The scan behind a preview that was taken just now, with recovery. No other replay of the queue
/// may have run in this process since the scan began.
pub struct FreshScan {
    pub observed: PreviewObservation,
    pub planned: PreviewPlan,
}

/// Decides from the current state of Kafka whether the replay may start. Without a `fresh` scan,
/// the queue is scanned again.
pub async fn decide(
    env: &Environment,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
    fresh: Option<Box<FreshScan>>,
) -> Result<Decision, StartError> {
    let run = |job| Decision::Run(Box::new(job));
    if let Some(job) = unfinished_job(env, queue, object, referenced).await? {
        if would_send_by_other_mapping(queue, object, &job) {
            return Err(StartError::MappingChanged);
        }
        return Ok(run(job));
    }
    match decide_first_start(env, queue, object, referenced, fresh).await? {
        // A previous owner that has not yet noticed losing its lease may have started the replay
        // during the scan.
        finish @ Decision::Finish(..) if has_started(object) => {
            Ok(unfinished_job(env, queue, object, referenced)
                .await?
                .map_or(finish, run))
        }
        decision => Ok(decision),
    }
}

/// A replay that another process has begun continues without a preview, but reads its dead letters
/// with today's mapping.
fn would_send_by_other_mapping(queue: &Queue, object: &DLQReplay, job: &Job) -> bool {
    let spec = &object.spec;
    let sends = spec.action == Action::Replay && !spec.cancel && !job.is_cancelled;
    let recorded = job.start.mapping_digest.as_deref();
    sends && recorded.is_some() && recorded != queue.format.mapping_digest()
}

/// Decides for a replay that has no entry in the ledger.
async fn decide_first_start(
    env: &Environment,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
    fresh: Option<Box<FreshScan>>,
) -> Result<Decision, StartError> {
    let mut spec = effective_spec(&object.spec, Some(referenced));
    // An approver has reviewed the preview, even if the user who started the replay has not.
    if approved_by(object).is_some() {
        spec.preview_token = Some(referenced.preview.token.clone());
    }
    if was_recorded(object) {
        let message = "this DLQReplay has begun to send or dismiss, but the ledger has no entry \
                       for it. The replay history is lost, so nothing more is sent. Check what \
                       happened to the ledger topic. A new replay would send those messages \
                       again, unless it excludes the offsets in status.sent and status.uncertain. \
                       Those can lack the last batch, so check your application first";
        return Ok(Decision::Finish(Reason::LedgerLost, message.into()));
    }
    let purpose = Purpose::Verify(&referenced.preview);
    let scan = PreviewScan {
        env,
        queue,
        replay: &qualified_name(object),
        spec: &spec,
        purpose,
        running_replay: None,
        is_automatic: object.auto_replay_run().is_some(),
    };
    let scanned = match fresh {
        Some(fresh) => Ok((fresh.observed, fresh.planned)),
        None => scan.with_recovery().await,
    };
    let (observed, planned) = match scanned {
        Err(error) if error.is_terminal() => {
            // The preview succeeded, so the ledger may have lost the replay that `remainderOf`
            // names.
            let ledger = Ledger::find(&queue.admin, &queue.services().ledger.topic).await?;
            return Ok(
                match find_ledger_loss(queue, object, ledger.as_ref()).await? {
                    Some(message) => Decision::Finish(Reason::LedgerLost, message),
                    None => Decision::Finish(Reason::Blocked, error.to_string()),
                },
            );
        }
        result => result?,
    };
    if let Some(message) = find_ledger_loss(queue, object, observed.ledger.as_ref()).await? {
        return Ok(Decision::Finish(Reason::LedgerLost, message));
    }
    // Whatever prevents the creation of a topic can be fixed without changing the spec, so the
    // replay waits instead of failing.
    if let Some(topic) = observed
        .uncreatable_topics
        .iter()
        .find(|topic| topic.is_certain)
    {
        return Err(StartError::ClusterNotReady(topic.message.clone()));
    }
    if let Some((reason, message)) = reason_not_to_start(&spec, referenced, &observed, &planned) {
        if reason == Reason::Blocked {
            let blocking = planned
                .preview
                .problems
                .into_iter()
                .filter(|problem| problem.blocking && problem.concerns(spec.operation()));
            return Ok(Decision::Block(message, blocking.collect()));
        }
        if reason == Reason::NothingSelected && could_run_again(object) {
            record_empty_run(queue, object, &observed, &planned.preview).await?;
        }
        return Ok(Decision::Finish(reason, message));
    }
    let ledger = ledger_to_write(queue, observed.ledger.as_ref()).await?;
    if !ledger.is_writable() {
        return Ok(Decision::Finish(
            Reason::Blocked,
            format!(
                "the replay did not start: {}",
                plan::ledger_unwritable_message(&ledger)
            ),
        ));
    }
    let start = Start {
        edit: edit::ledger_entry(object, &observed),
        ..start_entry(queue, object, &spec, &referenced.preview)
    };
    Ok(Decision::Run(Box::new(
        new_job(env, queue, &spec, start, ledger, &observed, planned).await?,
    )))
}

/// The job that recovers what an earlier owner sent, or `None` if the ledger has no entry for the
/// replay.
pub async fn unfinished_job(
    env: &Environment,
    queue: &Queue,
    object: &DLQReplay,
    referenced: &ReferencedPreview,
) -> Result<Option<Job>, StartError> {
    let spec = effective_spec(&object.spec, Some(referenced));
    resumed_job(
        env,
        queue,
        object,
        &spec,
        &object.metadata.uid.clone().unwrap_or_default(),
    )
    .await
}

/// The outcome for an object that was recreated from a manifest that has already run.
pub struct EarlierRun {
    pub reason: Reason,
    pub message: String,
    pub started_at: Millis,
    /// `None` if the ledger has no end for that run.
    pub ended_at: Option<Millis>,
}

/// Returns `None` unless the object's manifest has already run.
pub async fn earlier_run(
    queue: &Queue,
    object: &DLQReplay,
) -> Result<Option<EarlierRun>, StartError> {
    let is_plain_preview =
        object.spec.action == Action::Preview && object.spec.preview_token.is_none();
    if is_plain_preview || object.auto_replay_run().is_some() {
        return Ok(None);
    }
    let Some(ledger) = Ledger::find(&queue.admin, &queue.services().ledger.topic).await? else {
        return Ok(None);
    };
    let lookup = queue.admin.topic(&queue.dead_letter_topic).await?;
    let Some(topic) = lookup.found() else {
        return Ok(None);
    };
    let history = queue
        .read_ledger(Some(&ledger))
        .await?
        .history(topic.id)
        .await?;

    // An admission policy gives a restored manifest an empty selection, so that it cannot quote
    // another object's token.
    let without_empty_selection = DLQReplaySpec {
        selection: (object.spec.selection.clone()).filter(|it| *it != Selection::default()),
        ..object.spec.clone()
    };
    let digests = [digest(&object.spec), digest(&without_empty_selection)];
    let namesakes = history.named(&name(object)).await?;
    let earlier = namesakes.into_iter().find(|earlier| {
        let start = earlier.start();
        object.metadata.namespace.as_ref() == Some(&start.namespace)
            && digests.contains(&start.spec_digest)
            && object.metadata.uid.as_ref() != Some(&start.uid)
            && object
                .spec
                .preview_token
                .as_ref()
                .is_none_or(|token| *token == start.token)
    });
    Ok(earlier.map(|earlier| {
        let (reason, message) = recreated_replay_outcome(&earlier, earlier.start());
        EarlierRun {
            reason,
            message,
            started_at: earlier.start().at,
            ended_at: earlier.end.as_ref().map(|end| end.at),
        }
    }))
}

/// Records a replay that found nothing to do, so that the ledger recognizes its manifest.
pub async fn record_empty_run(
    queue: &Queue,
    object: &DLQReplay,
    observed: &PreviewObservation,
    preview: &Preview,
) -> Result<(), StartError> {
    let start = start_entry(queue, object, &object.spec, preview);
    let namesakes = observed.history.named(&start.name).await?;
    if namesakes
        .iter()
        .any(|earlier| earlier.start().has_manifest_of(&start) && earlier.end.is_some())
    {
        return Ok(());
    }
    let Some(ledger) = queue.intact_ledger().await?.filter(Ledger::is_writable) else {
        return Ok(());
    };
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
async fn ledger_to_write(queue: &Queue, existing: Option<&Ledger>) -> Result<Ledger, LedgerError> {
    let spec = &queue.services().ledger;
    let Some(ledger) = existing else {
        return Ledger::ensure(&queue.admin, spec).await;
    };
    ledger.check_settings(&queue.admin, spec).await?;
    Ok(ledger.clone())
}

/// The fields of the ledger's start entry that come from the object alone.
fn start_entry(
    queue: &Queue,
    object: &DLQReplay,
    spec: &DLQReplaySpec,
    preview: &Preview,
) -> Start {
    Start {
        uid: object.metadata.uid.clone().unwrap_or_default(),
        namespace: object.metadata.namespace.clone().unwrap_or_default(),
        name: name(object),
        group: queue.group.clone(),
        token: preview.token.clone(),
        spec_digest: digest(&object.spec),
        reason: object.spec.reason.clone(),
        requested_by: annotation(object, api::REPLAY_REQUESTED_BY),
        approved_by: approved_by(object).map(Into::into),
        automatic: object.auto_replay_run().is_some(),
        strategy: format!("{:?}", object.spec.strategy),
        dismisses: spec.action == Action::Dismiss,
        reopens: spec.reopen,
        dead_letter_topic: queue.dead_letter_topic.clone(),
        mapping_digest: queue.format.mapping_digest().map(Into::into),
        destination: destination(spec),
        at: now(),
        ..Start::default()
    }
}

/// Hashes the immutable fields of a spec, to recognize an object recreated from the same manifest.
fn digest(spec: &DLQReplaySpec) -> String {
    let fields = json!([
        spec.dlq_ref,
        spec.selection,
        spec.target,
        spec.strategy,
        spec.canary,
        spec.reason
    ]);
    match &spec.edit {
        Some(edit) => token::digest(&json!([fields, edit])),
        None => token::digest(&fields),
    }
}
