//! The page of a replay that has not started: what it would do, problems first.

use super::context::RequestContext;
use super::page::{Fragment, Page, render};
use super::problems::{self, ProblemView};
use super::{actions, events, messages, view};
use crate::api::{Permission, QueueView, status};
use crate::args::OffsetRange;
use crate::failure::{Failure, unless_forbidden};
use crate::format::text;
use askama::Template;
use jiff::SignedDuration;
use redrive_api::dlq_query::GroupsQuestion;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, Preview, Selection, Strategy};

const SAMPLE_SIZE: usize = 5;

#[derive(Template)]
#[template(path = "preview.html")]
struct PreviewPage<'a> {
    context: &'a RequestContext,
    replay: &'a DLQReplay,
    token: &'a str,
    /// The label of the start button, such as `Replay 12 messages to orders`.
    action_label: String,
    is_dismissal: bool,
    problems: Vec<ProblemView>,
    delay: Option<String>,
    /// Why the start button is disabled.
    disabled_reason: Option<String>,
    preview_denial: Option<String>,
    properties: Vec<(&'static str, String)>,
    settings: [(&'static str, &'static str, String); 7],
    sample: Option<String>,
    /// The version of the fragment that counts newer messages. `None` if there cannot be any.
    newer_version: Option<String>,
    start_url: String,
    preview_again_url: String,
    commands: [String; 1],
}

pub async fn page(context: &RequestContext, replay: &DLQReplay, preview: &Preview) -> Result<Page, Failure> {
    let cluster = &context.cluster;
    let spec = &replay.spec;
    let intent = actions::intent(&context.params);
    let name = &spec.dlq_ref.name;
    let is_dismissal = intent == Action::Dismiss;
    let (start_denial, preview_denial, read_denial, queue) = tokio::try_join!(
        context.missing_permission(Permission::for_action(intent, spec), name),
        context.missing_permission(Permission::Preview, name),
        context.missing_permission(Permission::ReadMessages, name),
        async { unless_forbidden(cluster.queue(name).await) }
    )?;
    let problems = if is_dismissal { Vec::new() } else { problems::list(spec, preview) };
    let can_read = read_denial.is_none();
    let newest = queue.as_ref().and_then(QueueView::newest_time);
    let sample = preview.sample.iter().take(if can_read { SAMPLE_SIZE } else { 0 });
    let delay = if is_dismissal { None } else { queue.as_ref().and_then(QueueView::delay_warning) };
    let flags = if is_dismissal { " --dismiss".into() } else { problems::as_flags(&problems) };
    let page = PreviewPage {
        context,
        replay,
        token: &preview.token,
        action_label: if is_dismissal {
            format!("Dismiss {} of {name}", view::messages(preview.messages))
        } else {
            format!("Replay {}{}", problems::sendable(preview), view::to_topics(&view::targets(replay)))
        },
        is_dismissal,
        disabled_reason: start_denial.or_else(|| disabled_reason(preview, &problems).map(String::from)),
        problems,
        delay: delay.map(|warning| cluster.with_connection_flags(&warning)),
        preview_denial,
        properties: properties(spec, preview, is_dismissal),
        settings: settings(spec),
        sample: messages::sample_url(
            &view::queue_path(&cluster.namespace, name),
            sample.map(|entry| (entry.partition, entry.offset)),
        ),
        newer_version: newest
            .filter(|time| can_read && *time >= preview.evaluation_time.0)
            .map(|time| time.to_string()),
        start_url: actions::url(replay, "start", intent),
        preview_again_url: actions::url(replay, "again", intent),
        commands: [cluster.command(&format!("start {} --token {}{flags}", context.name, preview.token))],
    };
    Page::new(&format!("{}?", page.action_label), events::url_for_replay(cluster, replay), &page)
}

fn disabled_reason(preview: &Preview, problems: &[ProblemView]) -> Option<&'static str> {
    if preview.messages == 0 {
        return Some("No open messages match.");
    }
    problems
        .iter()
        .any(ProblemView::is_unresolvable)
        .then_some("Fix the blocking problem first, then refresh the preview.")
}

fn properties(spec: &DLQReplaySpec, preview: &Preview, is_dismissal: bool) -> Vec<(&'static str, String)> {
    let scanned = [("Messages", view::describe_selection(preview)), ("Previewed", view::ago(preview.taken_at.0))];
    if is_dismissal {
        let effect = "They permanently stop counting as open. They stay in Kafka until retention deletes them.";
        return [("Effect", effect.into())].into_iter().chain(scanned).collect();
    }
    let rate = i64::from(spec.messages_per_second);
    let min_duration = text::duration(SignedDuration::from_secs((preview.messages / rate.max(1)).max(1)));
    let consumers = preview
        .targets
        .iter()
        .take(SAMPLE_SIZE)
        .map(|target| format!("{} reading {}", target.live_consumers, target.topic));
    let sending = [
        ("Steps", steps(spec, preview.messages)),
        ("Rate", format!("Up to {} per second, so about {min_duration} or longer", text::number(rate))),
        ("Consumers", consumers.collect::<Vec<_>>().join(", ")),
        ("Other allowed groups", spec.allow_other_readers.join(", ")),
        ("Paused", if spec.suspend { "The replay starts paused and must be resumed." } else { "" }.into()),
    ];
    sending.into_iter().chain(scanned).collect()
}

fn steps(spec: &DLQReplaySpec, messages: i64) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, messages).take(4).map(text::number).collect();
    let then = match sizes.as_slice() {
        [] | [_] => return "All in one step".into(),
        [_, second, third, _] => format!("{second}, {third} and so on"),
        [_, rest @ ..] => rest.join(" and "),
    };
    format!("{} first, then {then}. If a message returns, nothing more is sent.", sizes[0])
}

/// Returns the name, label and value of each field under "Replay settings".
fn settings(spec: &DLQReplaySpec) -> [(&'static str, &'static str, String); 7] {
    let target = spec.target.clone().unwrap_or_default();
    let limit = spec.selection.as_ref().and_then(|selection| selection.limit);
    [
        ("to", "Target topic", target.topic.unwrap_or_default()),
        ("group", "Target share group", target.group_id.unwrap_or_default()),
        ("limit", "Message limit", limit.map(|limit| limit.to_string()).unwrap_or_default()),
        ("pace", "Messages per second", spec.messages_per_second.to_string()),
        ("first-step", "First step", spec.canary.initial_step_size.to_string()),
        ("max-step", "Largest step", spec.canary.max_step_size.to_string()),
        ("step-timeout", "Step timeout", format!("{}s", spec.canary.step_timeout_seconds)),
    ]
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<p>{% if let Some(count) = count %}<b>{{ count }} new since the preview,</b> and not part of it.{% endif %}</p>"#
)]
struct Newer {
    count: Option<String>,
}

/// Counts the matching messages that arrived after the preview.
pub async fn newer(context: RequestContext) -> Fragment {
    let replay = context.cluster.replay(&context.name).await?;
    let bounds =
        status::preview(&replay).into_iter().flat_map(|preview| &preview.bounds).filter(|bound| bound.until > 0);
    let scanned = bounds
        .map(|bound| OffsetRange { partition: bound.partition, first: 0, last: bound.until - 1 }.ranges())
        .collect();
    let selection =
        Selection { exclude_offsets: scanned, limit: None, ..replay.spec.selection.clone().unwrap_or_default() };
    let question = GroupsQuestion { selection: Some(selection), ..GroupsQuestion::default() };
    let result = context.cluster.query_pages(&replay.spec.dlq_ref.name, question).await?;
    let count = result.answer.unwrap_or_default().messages;
    let more = result.cursor.map_or("", |_| " or more");
    render(&Newer { count: (count > 0).then(|| text::number(count.cast_signed()) + more) })
}
