//! From a DLQReplay that is to run to the job it is: the preview is looked at again, and only what it showed is run.

mod job;
mod queue;

use self::job::{begun_before, destination, new_job};
use self::queue::place;
pub use self::queue::{Queue, StartError};
use super::preview::observe::{self, Observed};
use super::preview::plan::{self, Asked, Planned};
use super::preview::quote::{self, Quoted};
use super::preview::token;
use super::status::next::was_begun;
use super::status::report::whole_second;
use crate::api::outcome::Reason;
use crate::api::{self, ACCEPT_LEDGER, AS_CLI, Action, DLQReplay, DLQReplaySpec, Preview, Problem};
use crate::controllers::context::Context;
use crate::engine::ownership::claim::Owner;
use crate::engine::{BATCH_BYTES, Job};
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{Span, parse_topic_id, topic_id_text};
use crate::ledger::{Ledger, LedgerError, Remains, Start};
use crate::runtime::now;
use crate::runtime::plural::counted;
use crate::scan::scope::{ObserveError, Scope};
use crate::scan::select::Matcher;
use jiff::Timestamp;
use kube::ResourceExt;
use serde_json::json;

/// What becomes of a DLQReplay that is to run.
pub enum Decision {
    Run(Box<Job>),
    End(Reason, String),
}

/// An earlier preview, and what the look at it is for.
#[derive(Clone, Copy)]
pub enum Before<'a> {
    /// None: this is the first.
    None,
    /// What is seen now takes its place.
    Renew(&'a Preview),
    /// It is about to be run.
    Run(&'a Preview),
}

impl<'a> Before<'a> {
    fn preview(self) -> Option<&'a Preview> {
        match self {
            Self::None => None,
            Self::Renew(preview) | Self::Run(preview) => Some(preview),
        }
    }
}

/// The look and the plan for it, within the bounds of an earlier preview if there is one.
pub async fn preview(
    context: &Context,
    queue: &Queue,
    replay: &str,
    spec: &DLQReplaySpec,
    before: Before<'_>,
) -> Result<(Observed, Planned), StartError> {
    preview_without(context, queue, replay, spec, before, PartitionSets::new()).await
}

/// `left_out`: see [`Scope`].
async fn preview_without(
    context: &Context,
    queue: &Queue,
    replay: &str,
    spec: &DLQReplaySpec,
    before: Before<'_>,
    left_out: PartitionSets,
) -> Result<(Observed, Planned), StartError> {
    let earlier = before.preview();
    let matcher = Matcher::new(spec.selection.as_ref()).map_err(ObserveError::from)?;
    let span = |bounds: &api::Bounds| Span { partition: bounds.partition, from: bounds.from, until: bounds.until };
    let at = Scope {
        admin: &queue.admin,
        settings: &queue.settings,
        dead_letter_topic: &queue.dead_letter_topic,
        group: &queue.group,
        replay,
        ledger_topic: &context.config.ledger_topic,
        target: plan::target(spec).map(String::as_str),
        keeps_error_headers: spec.target.as_ref().is_some_and(|target| target.keeps_error_headers()),
        settling_group: spec.target.as_ref().and_then(|target| target.settling_group()),
        sources: &queue.sources,
        trusted: &spec.trust_sources,
        may_go_by_key: spec.target.is_some(),
        bounds: earlier.map(|preview| preview.bounds.iter().map(span).collect()),
        left_out,
    };
    let observed = observe::look(&at, matcher, &context.histories, &context.config.ledger()).await?;
    let renews = matches!(before, Before::Renew(_));
    let (now, under_way) = (whole_second(Timestamp::now()), queue.under_way.as_deref());
    let asked = Asked { spec, group: &queue.group, now, earlier, renews, under_way };
    let planned = plan::plan(&asked, &observed)?;
    Ok((observed, planned))
}

/// The same, once it is known what became of everything that earlier owners had begun. Not while one may be under way.
pub async fn preview_cleared(
    context: &Context,
    queue: &Queue,
    replay: &str,
    spec: &DLQReplaySpec,
    before: Before<'_>,
) -> Result<(Observed, Planned), StartError> {
    let seen = preview(context, queue, replay, spec, before).await?;
    let in_doubt = seen.0.survey.in_doubt > 0;
    let seen = match seen.0.ledger.clone().filter(|_| in_doubt) {
        Some(ledger) => {
            let place = place(queue, ledger, seen.0.dead_letter_topic.id);
            Owner::take(&place, &context.leadership, BATCH_BYTES).await?;
            preview(context, queue, replay, spec, before).await?
        }
        None => seen,
    };
    let Before::Run(previewed) = before else { return Ok(seen) };
    if seen.1.preview.token == previewed.token {
        return Ok(seen);
    }
    // What was in doubt at the preview was left out there, and may have turned out not to be sent: who runs the preview gets that.
    // So was what is no message, as could be seen before retention had passed its offset.
    let (unsent, doubtful) = (seen.0.history.unsent(&queue.group), seen.0.survey.doubtful.clone());
    let mut both = unsent.clone();
    by_partition::add(&mut both, &doubtful);
    let left_out = if both == unsent || both == doubtful { vec![both] } else { vec![unsent, doubtful, both] };
    for left_out in left_out.into_iter().filter(|letters| !letters.is_empty()) {
        let without = preview_without(context, queue, replay, spec, before, left_out).await?;
        if without.1.preview.token == previewed.token {
            return Ok(without);
        }
    }
    Ok(seen)
}

/// Decides whether the object's replay may begin, by a look at what is so now.
pub async fn decide(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    quoted: &Quoted,
) -> Result<Decision, StartError> {
    let run = |job| Decision::Run(Box::new(job));
    if let Some(job) = unfinished(context, queue, object, quoted).await? {
        return Ok(run(job));
    }
    match decide_anew(context, queue, object, quoted).await? {
        // An owner that has not noticed the loss of its lease may have begun during the look.
        end @ Decision::End(..) if was_begun(object) => {
            Ok(unfinished(context, queue, object, quoted).await?.map_or(end, run))
        }
        decision => Ok(decision),
    }
}

/// The same where the ledger has no entry of it.
async fn decide_anew(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    quoted: &Quoted,
) -> Result<Decision, StartError> {
    let spec = quote::effective(&object.spec, Some(quoted));
    if has_acted(object) {
        let message = "the ledger has no entry of this DLQReplay, though it has sent or dismissed messages: what was replayed is not known any more, so nothing more is sent. See what happened to the ledger topic. A new DLQReplay would send those messages again: put status.sent and status.uncertain in its selection.excludeOffsets";
        return Ok(Decision::End(Reason::LedgerLost, message.into()));
    }
    let (observed, planned) =
        preview_cleared(context, queue, &name_of(object), &spec, Before::Run(&quoted.preview)).await?;
    if let Some(message) = find_ledger_loss(queue, object, observed.ledger.as_ref()).await? {
        return Ok(Decision::End(Reason::LedgerLost, message));
    }
    // Mending this takes no other spec, so the replay waits for it.
    if let Some(obstacle) = observed.obstacles.iter().find(|obstacle| obstacle.is_certain) {
        return Err(StartError::WaitForCluster(obstacle.message.clone()));
    }
    if let Some((reason, message)) = find_obstacle(&spec, quoted, &observed, &planned) {
        return Ok(Decision::End(reason, message));
    }
    let ledger = ledger_to_write(context, queue, observed.ledger.as_ref()).await?;
    if !ledger.is_writable() {
        return Ok(Decision::End(Reason::Blocked, format!("nothing is done: {}", plan::unwritable(&ledger))));
    }
    let start = beginning(queue, object, &spec, quoted);
    Ok(Decision::Run(Box::new(new_job(context, queue, &spec, start, ledger, &observed, planned).await?)))
}

/// The job that finds out what an earlier owner has sent; none where the ledger has no entry of the replay.
pub async fn unfinished(
    context: &Context,
    queue: &Queue,
    object: &DLQReplay,
    quoted: &Quoted,
) -> Result<Option<Job>, StartError> {
    let spec = quote::effective(&object.spec, Some(quoted));
    begun_before(context, queue, object, &spec, &object.uid().unwrap_or_default()).await
}

/// The one that was found, if it is fit, or else a new one.
async fn ledger_to_write(context: &Context, queue: &Queue, found: Option<&Ledger>) -> Result<Ledger, LedgerError> {
    let wanted = context.config.ledger();
    let Some(ledger) = found else { return Ledger::ensure(&queue.admin, &wanted).await };
    ledger.check_fit(&queue.admin, &wanted).await?;
    Ok(ledger.clone())
}

/// `<namespace>/<name>`.
pub fn name_of(object: &DLQReplay) -> String {
    format!("{}/{}", object.namespace().unwrap_or_default(), object.name_any())
}

/// What of the start is known from the object alone.
fn beginning(queue: &Queue, object: &DLQReplay, spec: &DLQReplaySpec, quoted: &Quoted) -> Start {
    Start {
        uid: object.uid().unwrap_or_default(),
        namespace: object.namespace().unwrap_or_default(),
        name: object.name_any(),
        group: queue.group.clone(),
        token: quoted.preview.token.clone(),
        spec_digest: digest(&object.spec),
        reason: object.spec.reason.clone(),
        requested_by: object.annotations().get(api::REPLAY_REQUESTED_BY).cloned(),
        strategy: format!("{:?}", object.spec.strategy),
        dismisses: spec.action == Action::Dismiss,
        dead_letter_topic: queue.dead_letter_topic.clone(),
        destination: destination(spec),
        at: now(),
        ..Start::default()
    }
}

/// What forbids to begin, in the order of what a user should hear first.
fn find_obstacle(
    spec: &DLQReplaySpec,
    quoted: &Quoted,
    observed: &Observed,
    planned: &Planned,
) -> Option<(Reason, String)> {
    if planned.preview.token != quoted.preview.token {
        let of = quoted.name.as_ref().map(|name| format!("spec.previewToken is that of DLQReplay {name}; "));
        let message = changed(&quoted.preview, &planned.preview, observed);
        return Some((Reason::SelectionChanged, of.unwrap_or_default() + &message));
    }
    if planned.preview.messages == 0 {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // What would go wrong in sending does not matter to what is not sent.
    if spec.action == Action::Dismiss {
        return None;
    }
    if planned.preview.problems.iter().any(|problem| problem.blocking) {
        return Some((Reason::Blocked, blocked(&quoted.preview.problems, &planned.preview.problems)));
    }
    if planned.skipped == observed.survey.selected {
        return Some((Reason::NothingSelected, planned.preview.summary.clone()));
    }
    // Who names no token has seen no preview, and asks for what is there.
    let shown = spec.preview_token.as_ref().map(|_| &quoted.preview);
    shown.and_then(|shown| lost_headers(shown, &planned.preview)).map(|message| (Reason::SelectionChanged, message))
}

/// The messages are the same, but of more of them than the preview showed only the copy is left.
fn lost_headers(before: &Preview, now: &Preview) -> Option<String> {
    let copies = |preview: &Preview| preview.payload.as_ref().map(|payload| payload.copy_only);
    let more = copies(now)? - copies(before)?;
    (more > 0).then(|| {
        format!(
            "since the preview {more} more messages are gone from their source topic, and would be sent from the copy in the dead letter, without their headers. Nothing is sent; make a new DLQReplay"
        )
    })
}

/// Whether a replay that the ledger has no entry of may have sent all the same.
pub async fn may_have_sent(context: &Context, queue: &Queue, object: &DLQReplay) -> Result<bool, StartError> {
    if has_acted(object) || object.status.as_ref().is_some_and(|status| !status.in_doubt.is_empty()) {
        return Ok(true);
    }
    let ledger = Ledger::find(&queue.admin, &context.config.ledger_topic).await?;
    Ok(find_ledger_loss(queue, object, ledger.as_ref()).await?.is_some())
}

/// Why the ledger does not know any more what was replayed, if that is so.
async fn find_ledger_loss(
    queue: &Queue,
    object: &DLQReplay,
    ledger: Option<&Ledger>,
) -> Result<Option<String>, StartError> {
    let found = ledger.map(|ledger| ledger.id);
    let is_other = |remembered: &&String| found.is_none() || parse_topic_id(remembered) != found;
    if let Some(remembered) = queue.remembered_ledger.as_ref().filter(is_other) {
        let found = found.map_or_else(|| "missing".into(), topic_id_text);
        return Ok(Some(format!(
            "the ledger had topic id {remembered} and is {found} now: what was replayed before is not known any more, so nothing is sent. See the condition Degraded of the ShareGroupDLQ"
        )));
    }
    let Some(ledger) = ledger else { return Ok(None) };
    let is_accepted = queue.accepted_ledger.as_deref().and_then(parse_topic_id) == found;
    let loss = match is_accepted {
        true => None,
        false => lost_entries(ledger.remains(&queue.admin).await?, queue.was_used),
    };
    Ok(loss.map(|loss| explain_loss(object, ledger, loss)))
}

/// What tells that the topic has lost entries, though it is the one that it was. `was_used`: a replay has written to it.
fn lost_entries(remains: Remains, was_used: bool) -> Option<&'static str> {
    match remains {
        Remains::Nothing if was_used => Some("it is empty, though DLQReplays have sent or dismissed messages"),
        Remains::Part => Some("records of it were deleted"),
        Remains::Nothing | Remains::All => None,
    }
}

/// Whether the status tells of messages that were sent or dismissed.
pub fn has_acted(object: &DLQReplay) -> bool {
    let progress = object.status.as_ref().and_then(|status| status.progress.as_ref());
    progress.is_some_and(|progress| progress.sent > 0 || progress.dismissed.is_some_and(|count| count > 0))
}

fn explain_loss(object: &DLQReplay, ledger: &Ledger, loss: &str) -> String {
    format!(
        "the ledger {} has lost entries: {loss}. What was replayed before is not known any more, so nothing is sent. Once you accept that, a new DLQReplay may send again what was replayed before: put status.sent of earlier replays in its selection.excludeOffsets. To accept it: kubectl -n {} annotate sharegroupdlq {} --overwrite {AS_CLI} {ACCEPT_LEDGER}={}",
        ledger.topic,
        object.namespace().unwrap_or_default(),
        object.spec.dlq_ref.name,
        topic_id_text(ledger.id)
    )
}

/// What is not as it was at the preview, as far as one can tell.
pub fn changed(before: &Preview, now: &Preview, observed: &Observed) -> String {
    let taken = before.taken_at.0.as_millisecond();
    // The preview's time is cut to its second: a replay that ended within that is not told from one that came later.
    let later = observed.survey.last_replay.as_ref().filter(|last| last.at >= taken + 1000);
    let since = match later {
        // Nothing else can add to what lies between the same bounds.
        _ if now.messages > before.messages => {
            "some could not be selected then, as another replay was about to send them or their records might not be read"
                .to_string()
        }
        Some(last) => format!("{} has replayed or dismissed some since", last.replay),
        None => {
            "some were replayed, dismissed or deleted by retention since, or a source topic was made anew, or may be read only now".to_string()
        }
    };
    let found = match now.messages {
        same if same == before.messages => "as many, but not the same ones".to_owned(),
        other => other.to_string(),
    };
    format!(
        "the preview showed {}, the same look now finds {found}: {since}. Nothing is sent; make a new DLQReplay",
        counted(before.messages.unsigned_abs(), "message")
    )
}

/// Names the problems that block, and says which of them the preview did not show.
fn blocked(before: &[Problem], now: &[Problem]) -> String {
    let new = plan::new_blocking(before, now);
    let tell = |problem: &Problem| {
        let mark = if new.contains(&problem) { "new since the preview: " } else { "" };
        format!("{mark}{}: {}", problem.type_, problem.message)
    };
    let told: Vec<String> = now.iter().filter(|problem| problem.blocking).map(tell).collect();
    format!(
        "nothing is sent. {}. Once that is settled, make a new DLQReplay: the spec of this one can't change any more",
        told.join("; ")
    )
}

/// A digest of what a user can't change in a DLQReplay: by it an object made anew from the same manifest is known.
fn digest(spec: &DLQReplaySpec) -> String {
    token::digest(&json!([spec.dlq_ref, spec.selection, spec.target, spec.strategy, spec.canary, spec.reason]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_is_not_run_once_more_messages_have_lost_their_headers() {
        let preview = |copies: i64| -> Preview {
            let (time, payload) =
                ("2026-01-01T00:00:00Z", json!({"original": 9, "copyOnly": copies, "unavailable": 0}));
            let json = json!({
                "token": "pv1-0", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 9, "entries": 9, "payload": payload,
            });
            serde_json::from_value(json).expect("a preview")
        };
        assert!(
            lost_headers(&preview(2), &preview(5)).is_some_and(|told| told.starts_with("since the preview 3 more"))
        );
        assert_eq!([0, 2].map(|now| lost_headers(&preview(2), &preview(now))), [None, None]);
    }

    #[test]
    fn a_ledger_that_is_empty_unexpectedly_or_was_cut_is_lost() {
        let rows = [
            (Remains::All, true, false),
            (Remains::Nothing, false, false),
            (Remains::Nothing, true, true),
            (Remains::Part, false, true),
        ];
        for (remains, was_used, is_lost) in rows {
            assert_eq!(lost_entries(remains, was_used).is_some(), is_lost, "{remains:?} {was_used}");
        }
    }
}
