//! The page of a replay before it is started: what would happen, problems first.

use super::context::Visit;
use super::page::{Page, Part, render};
use super::problems::{self, Told};
use super::{actions, events, messages, view};
use crate::api::{Right, queue, status};
use crate::args::Letters;
use crate::failure::{Failure, unless_forbidden};
use crate::format::text;
use askama::Template;
use jiff::SignedDuration;
use redrive_api::dlq_query::GroupsQuestion;
use redrive_api::{Action, DLQReplay, DLQReplaySpec, Preview, Selection, Strategy};

const SAMPLE: usize = 5;

#[derive(Template)]
#[template(path = "preview.html")]
struct Previewed<'a> {
    visit: &'a Visit,
    replay: &'a DLQReplay,
    token: &'a str,
    /// What the button does: `Replay 12 messages to orders`.
    deed: String,
    dismisses: bool,
    problems: Vec<Told>,
    delay: Option<String>,
    /// Why the button can't be used.
    obstacle: Option<String>,
    no_preview: Option<String>,
    facts: Vec<(&'static str, String)>,
    settings: [(&'static str, &'static str, String); 7],
    sample: Option<String>,
    /// The version of the part that counts newer messages, where there may be any.
    newer: Option<String>,
    start: String,
    again: String,
    commands: [String; 1],
}

pub async fn page(visit: &Visit, replay: &DLQReplay, preview: &Preview) -> Result<Page, Failure> {
    let (cluster, spec, intent) = (&visit.cluster, &replay.spec, actions::intent(&visit.params));
    let (name, dismisses) = (&spec.dlq_ref.name, intent == Action::Dismiss);
    let (no_start, no_preview, no_reading, dlq) = tokio::try_join!(
        visit.missing(Right::to(intent, spec), name),
        visit.missing(Right::Preview, name),
        visit.missing(Right::ReadMessages, name),
        async { unless_forbidden(cluster.queue(name).await) }
    )?;
    let problems = if dismisses { Vec::new() } else { problems::of(spec, preview) };
    let newest = dlq.as_ref().and_then(|dlq| queue::backlog(dlq)?.newest_time.as_ref());
    let sample = preview.sample.iter().take(SAMPLE).filter(|_| no_reading.is_none());
    let flags = if dismisses { " --dismiss".into() } else { problems::as_flags(&problems) };
    let page = Previewed {
        visit,
        replay,
        token: &preview.token,
        deed: match dismisses {
            true => format!("Dismiss {} of {name}", view::messages(preview.messages)),
            false => format!("Replay {}{}", problems::sendable(preview), view::to(&view::targets(replay))),
        },
        dismisses,
        obstacle: no_start.or_else(|| obstacle(preview, &problems).map(String::from)),
        problems,
        delay: dlq.as_ref().filter(|_| !dismisses).and_then(queue::delay).map(|why| cluster.retold(&why)),
        no_preview,
        facts: facts(spec, preview, dismisses),
        settings: settings(spec),
        sample: messages::sample_address(
            &view::queue_path(&cluster.namespace, name),
            sample.map(|one| (one.partition, one.offset)),
        ),
        newer: newest
            .filter(|time| no_reading.is_none() && **time >= preview.evaluation_time)
            .map(|time| time.0.to_string()),
        start: actions::address(replay, "start", intent),
        again: actions::address(replay, "again", intent),
        commands: [cluster.command(&format!("start {} --token {}{flags}", visit.name, preview.token))],
    };
    Page::new(&format!("{}?", page.deed), events::of_replay(cluster, replay), &page)
}

fn obstacle(preview: &Preview, problems: &[Told]) -> Option<&'static str> {
    if preview.messages == 0 {
        return Some("No open message matches.");
    }
    problems.iter().any(Told::is_dead_end).then_some("A problem has to be mended first. Then look again.")
}

fn facts(spec: &DLQReplaySpec, preview: &Preview, dismisses: bool) -> Vec<(&'static str, String)> {
    let seen = [("Messages", view::selected(preview)), ("Looked at", view::ago(preview.taken_at.0))];
    if dismisses {
        let effect = "They no longer count as open, for good. They stay in Kafka until retention deletes them.";
        return [("Effect", effect.into())].into_iter().chain(seen).collect();
    }
    let pace = i64::from(spec.messages_per_second);
    let least = text::span(SignedDuration::from_secs((preview.messages / pace.max(1)).max(1)));
    let consumers = preview.targets.iter().take(SAMPLE).map(|to| format!("{} reading {}", to.live_consumers, to.topic));
    let sending = [
        ("Steps", steps(spec, preview.messages)),
        ("Pace", format!("{} a second at most, so about {least} or longer", text::number(pace))),
        ("Consumers", consumers.collect::<Vec<_>>().join(", ")),
        ("May get them too", spec.allow_other_readers.join(", ")),
        ("Paused", if spec.suspend { "It starts paused, until somebody resumes it." } else { "" }.into()),
    ];
    sending.into_iter().chain(seen).collect()
}

fn steps(spec: &DLQReplaySpec, messages: i64) -> String {
    let sizes: Vec<_> = status::planned_steps(spec, messages).take(4).map(text::number).collect();
    let then = match sizes.as_slice() {
        [] | [_] => return "All in one step".into(),
        [_, second, third, _] => format!("{second}, {third} and so on"),
        [_, rest @ ..] => rest.join(" and "),
    };
    format!("{} first, then {then}. If one comes back, nothing more is sent.", sizes[0])
}

/// The fields of "Send differently": name, label, value.
fn settings(spec: &DLQReplaySpec) -> [(&'static str, &'static str, String); 7] {
    let (target, limit) = (spec.target.clone().unwrap_or_default(), spec.selection.as_ref().and_then(|of| of.limit));
    [
        ("to", "To another topic", target.topic.unwrap_or_default()),
        ("group", "Group that reads it", target.group_id.unwrap_or_default()),
        ("limit", "Only this many", limit.map(|limit| limit.to_string()).unwrap_or_default()),
        ("pace", "Messages a second", spec.messages_per_second.to_string()),
        ("first-step", "First step", spec.canary.initial_step_size.to_string()),
        ("max-step", "Largest step", spec.canary.max_step_size.to_string()),
        ("step-timeout", "Time for a step", format!("{}s", spec.canary.step_timeout_seconds)),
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

/// How many messages match that the preview has not seen.
pub async fn newer(visit: Visit) -> Part {
    let replay = visit.cluster.replay(&visit.name).await?;
    let bounds = status::preview(&replay).into_iter().flat_map(|preview| &preview.bounds).filter(|of| of.until > 0);
    let seen = bounds.map(|of| Letters { partition: of.partition, first: 0, last: of.until - 1 }.ranges()).collect();
    let selection =
        Selection { exclude_offsets: seen, limit: None, ..replay.spec.selection.clone().unwrap_or_default() };
    let question = GroupsQuestion { selection: Some(selection), ..GroupsQuestion::default() };
    let asked = visit.cluster.pages(&replay.spec.dlq_ref.name, question).await?;
    let (count, more) = (asked.answer.unwrap_or_default().messages, asked.cursor.map_or("", |_| " or more"));
    render(&Newer { count: (count > 0).then(|| text::number(count.cast_signed()) + more) })
}
