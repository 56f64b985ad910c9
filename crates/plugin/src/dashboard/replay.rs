//! The page of a running or finished replay.

use super::context::RequestContext;
use super::ending::{self, Ending};
use super::headline::{self, Headline};
use super::page::Page;
use super::params::Params;
use super::progress::{self, StepRow};
use super::view::{self, LiveFragment, Tone};
use super::{actions, choices, events, messages, preview};
use crate::api::{OPERATOR_TIMEOUT, Permission, Scope, status};
use crate::failure::{Failure, sentence, unless_forbidden};
use crate::views::pace;
use crate::views::{
    auto_replay, problems::ProblemView, progress::LabeledCount, settlement, summary, text::number,
};
use askama::Template;
use axum::response::{IntoResponse, Redirect, Response};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::{Action, DLQReplay};
use std::collections::BTreeSet;

const MAX_RETURNED: usize = 10;
const MAX_RATE: i32 = 1_000_000;

#[derive(Template)]
#[template(path = "replay.html")]
struct ReplayPage<'a> {
    context: &'a RequestContext,
    replay: &'a DLQReplay,
    title: String,
    headline: Headline,
    /// The operator's status message.
    message: Option<String>,
    /// Whether the message explains a problem, and so comes first.
    is_message_urgent: bool,
    /// What it means that messages have settled in a consumer group.
    strength: Option<String>,
    returned: Option<Returned>,
    ending: Option<Ending>,
    /// The replay that this one continues.
    earlier: Option<DLQReplay>,
    /// Why it has fewer messages than the user has confirmed.
    overtaken: Option<String>,
    /// The command that keeps automatic replay from sending what the user has canceled.
    pause_queue: Option<String>,
    /// The fragment in which a second person approves.
    review: Option<LiveFragment>,
    counts: Vec<LabeledCount>,
    stopped_step: Option<String>,
    steps: Vec<StepRow>,
    later_steps: usize,
    properties: Vec<(&'static str, String)>,
    controls: Option<Controls>,
    /// The URL that previews the reopening of what a dismissal closed.
    undo: Option<String>,
    dismissed: Option<DismissedUrls>,
    /// Why the controls are disabled.
    denial: Option<String>,
    commands: Vec<String>,
}

struct Returned {
    count: i64,
    causes: String,
    /// `None` if the user may not read messages.
    sample: Option<String>,
    /// The URL of the list of those that are still open.
    list: String,
}

/// Where to see the messages that a dismissal closed.
struct DismissedUrls {
    /// The fragment with the first of those messages.
    sample: String,
    list: String,
}

struct Controls {
    url: String,
    unsent: String,
    slower: i32,
    faster: i32,
}

pub async fn page(context: RequestContext) -> Result<Response, Failure> {
    let replay = context.cluster.replay(&context.name).await?;
    if replay.spec.action == Action::Pause {
        return Ok(Redirect::to(&context.queue_path_of(&replay)).into_response());
    }
    let page = match status::preview(&replay) {
        Some(preview) if replay.spec.action == Action::Preview && !status::is_finished(&replay) => {
            preview::page(&context, &replay, preview).await
        }
        _ => progress_page(&context, &replay).await,
    };
    Ok(page?.into_response())
}

async fn progress_page(context: &RequestContext, replay: &DLQReplay) -> Result<Page, Failure> {
    let spec = &replay.spec;
    let queue = &spec.dlq_ref;
    let now = Timestamp::now();
    let (denial, read_denial, ending) = tokio::try_join!(
        context.missing_permission(Permission::for_action(spec.action, spec), queue),
        context.missing_permission(Permission::ReadMessages, queue),
        ending::from_objects(context, replay)
    )?;

    let is_taken_over = ending.as_ref().is_some_and(|ending| ending.is_taken_over);
    let headline = if is_taken_over {
        Headline::taken_over()
    } else {
        Headline::new(replay, now)
    };
    let (steps, later_steps) = progress::steps(replay);
    let awaited = status::awaited_approval(replay);
    let controls = controls(replay);
    let undo = undo_url(replay, &context.queue_path_of(replay));
    let denial = match denial {
        _ if controls.is_none() && undo.is_none() => None,
        Some(_) if awaited.is_some() => {
            Some("To turn it down, ask a user who may replay to cancel it.".into())
        }
        denial => denial,
    };

    let page = ReplayPage {
        context,
        replay,
        title: headline::title(replay),
        message: message(context, replay, now),
        is_message_urgent: !is_taken_over
            && !replay.is_paused()
            && Tone::for_reason(status::reason(replay)) == Tone::Attention,
        headline,
        strength: settlement::in_result(replay),
        returned: returned(
            replay,
            &context.queue_path_of(replay),
            read_denial.is_none(),
        ),
        ending,
        earlier: earlier(context, replay).await?,
        overtaken: overtaken(&context.params, replay),
        pause_queue: context.cluster.command_to_pause_queue(replay).await,
        review: awaited.map(|id| LiveFragment {
            url: context
                .params
                .only(&["unmask"])
                .url(&format!("{}/approval", view::replay_path(replay))),
            version: id.into(),
        }),
        counts: if awaited.is_some() {
            Vec::new()
        } else {
            progress::counts(replay)
        },
        stopped_step: stopped_step(replay),
        steps,
        later_steps,
        properties: properties(replay),
        commands: commands(context, replay, controls.as_ref()),
        dismissed: (undo.is_some() && read_denial.is_none()).then(|| {
            let (filter, path) = (
                Params::default().with("dismissed-by", &context.name),
                context.queue_path_of(replay),
            );
            DismissedUrls {
                sample: filter.url(&format!("{path}/sample")),
                list: filter.url(&path),
            }
        }),
        denial,
        undo,
        controls,
    };
    Page::new(
        &page.title,
        events::url_for_replay(&context.cluster, replay),
        &page,
    )
}

fn overtaken(params: &Params, replay: &DLQReplay) -> Option<String> {
    let previewed: i64 = params.get("previewed")?.parse().ok()?;
    let left = status::progress(replay).selected;
    (previewed > left).then(|| auto_replay::overtaken(previewed, left))
}

async fn earlier(
    context: &RequestContext,
    replay: &DLQReplay,
) -> Result<Option<DLQReplay>, Failure> {
    let Some(name) = replay
        .spec
        .selection
        .as_ref()
        .and_then(|selection| selection.remainder_of.clone())
    else {
        return Ok(None);
    };
    let all =
        unless_forbidden(context.cluster.replays(Scope::Namespace).await)?.unwrap_or_default();
    Ok(all
        .into_iter()
        .find(|other| other.name_any() == name || other.uid().as_ref() == Some(&name)))
}

fn message(context: &RequestContext, replay: &DLQReplay, now: Timestamp) -> Option<String> {
    if is_operator_late(replay, now) {
        return Some(context.cluster.operator_timeout().message);
    }
    if !status::is_observed(replay) || headline::explains_ending(replay) {
        return None;
    }
    let mut lines = vec![sentence(status::cause(replay))];
    for problem in replay.status.iter().flat_map(|status| &status.problems) {
        lines.push(sentence(&ProblemView::new(problem).text));
    }
    let lines: Vec<_> = lines
        .iter()
        .map(|line| context.cluster.with_connection_flags(line))
        .collect();
    Some(lines.join("\n")).filter(|message| !message.is_empty())
}

/// A status that stays the same proves nothing, because a step can wait for minutes. Only an
/// unobserved change does.
fn is_operator_late(replay: &DLQReplay, now: Timestamp) -> bool {
    !status::is_observed(replay) && status::idle_time(replay, now) > OPERATOR_TIMEOUT
}

fn returned(replay: &DLQReplay, queue_path: &str, can_read: bool) -> Option<Returned> {
    let entries = replay
        .status
        .as_ref()
        .map(|status| &status.returned)
        .filter(|entries| !entries.is_empty())?;
    let dead_letters = entries
        .iter()
        .take(MAX_RETURNED)
        .map(|entry| status::returned_dead_letter(replay, entry));
    let causes: BTreeSet<_> = entries
        .iter()
        .map(|entry| view::cause(entry.cause))
        .collect();
    Some(Returned {
        count: status::progress(replay).returned,
        // The list shows the exceptions, which a status does not have.
        causes: if replay.spec.dlq_ref.kind.is_default() {
            Vec::from_iter(causes).join(". ")
        } else {
            String::new()
        },
        sample: if can_read {
            messages::sample_url(queue_path, dead_letters, replay.spec.selection.as_ref())
        } else {
            None
        },
        list: choices::returned_filters(replay).url(queue_path),
    })
}

fn undo_url(replay: &DLQReplay, queue_path: &str) -> Option<String> {
    let has_dismissed = status::is_finished(replay) && status::progress(replay).dismissed.is_some();
    let params = Params::default().with("dismissed-by", replay.metadata.name.as_ref()?);
    has_dismissed.then(|| params.url(&format!("{queue_path}/preview")))
}

fn stopped_step(replay: &DLQReplay) -> Option<String> {
    if !status::is_finished(replay) || status::progress(replay).remaining == 0 {
        return None;
    }
    status::steps(replay)
        .last()
        .map(|step| headline::step_position(replay, step))
}

fn properties(replay: &DLQReplay) -> Vec<(&'static str, String)> {
    let spec = &replay.spec;
    let ended = replay
        .status
        .as_ref()
        .and_then(|status| status.completion_time.as_ref());
    let rate = (spec.action == Action::Replay)
        .then(|| format!("{} per second", number(spec.messages_per_second.into())));
    let has_started = replay
        .status
        .as_ref()
        .is_some_and(|status| status.start_time.is_some());
    let mut properties = vec![
        (
            if has_started { "Started" } else { "Created" },
            view::started(replay),
        ),
        (
            "Ended",
            ended.map(|time| view::ago(time.0)).unwrap_or_default(),
        ),
        (
            "Approved by",
            status::approved_by(replay).unwrap_or_default().into(),
        ),
        ("Reason", spec.reason.clone().unwrap_or_default()),
    ];
    properties.extend(
        status::preview(replay)
            .map(|preview| view::selection_properties(spec, preview))
            .unwrap_or_default(),
    );
    properties.extend([
        ("Rate", rate.unwrap_or_default()),
        (
            "Tolerance",
            if spec.action == Action::Replay {
                view::tolerance(spec)
            } else {
                String::new()
            },
        ),
        (
            "Pace",
            // The row stays during a pause, so that the buttons below it do not move.
            if spec.action == Action::Replay
                && status::is_running(replay)
                && status::awaited_approval(replay).is_none()
            {
                pace::of_replay(replay, Timestamp::now())
            } else {
                String::new()
            },
        ),
    ]);
    properties
}

fn controls(replay: &DLQReplay) -> Option<Controls> {
    let rate = replay.spec.messages_per_second;
    (status::is_running(replay) && !replay.spec.cancel).then(|| Controls {
        url: actions::url(replay, "steer", replay.spec.operation()),
        unsent: number(status::progress(replay).remaining),
        slower: (rate / 2).max(1),
        faster: (rate * 2).min(MAX_RATE),
    })
}

fn commands(
    context: &RequestContext,
    replay: &DLQReplay,
    controls: Option<&Controls>,
) -> Vec<String> {
    let name = &context.name;
    let mut commands = vec![format!("status {name}")];
    commands.extend(status::awaited_approval(replay).map(|_| format!("approve {name}")));
    if let Some(Controls { slower, .. }) = controls {
        let pause = if replay.is_paused() {
            "resume"
        } else {
            "pause"
        };
        commands.extend([
            format!("{pause} {name}"),
            format!("rate {name} {slower}"),
            format!("cancel {name}"),
        ]);
    }
    commands
        .iter()
        .map(|words| context.cluster.command(words))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures::replay;
    use serde_json::json;

    #[test]
    fn long_wait_is_an_alarm_only_after_an_unobserved_change() {
        let mut waiting = replay("a", json!({}), "Settling", json!({}));
        waiting.metadata.managed_fields =
            serde_json::from_value(json!([{"time": "2026-12-24T12:00:00Z"}])).expect("a write");
        let an_hour_later = "2026-12-24T13:00:00Z".parse().expect("a time");
        assert!(!is_operator_late(&waiting, an_hour_later));
        waiting.metadata.generation = Some(2);
        assert!(is_operator_late(&waiting, an_hour_later));
    }
}
