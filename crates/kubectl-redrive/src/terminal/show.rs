//! The `show` command: a queue's open messages by cause, what they have in common, and its replays.

use super::{Exit, Session, auto_replay, hints, lost, or_dash, why};
use crate::api::{Cluster, OpenSummary, QueueId, QueueView, Scope, object_json, status};
use crate::args::TypedName;
use crate::failure::{Failure, FailureKind};
use crate::terminal::{Column::*, LiveView, Page, Stream, Table, Tone};
use crate::views::text::{self, ago, number};
use crate::views::{application, open, summary};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Group, GroupsAnswer, GroupsQuestion, WhyAnswer};
use redrive_api::{Cause, DLQReplay};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

const MAX_CAUSES: usize = 20;
const MAX_REPLAYS: usize = 10;
const WHY_TIMEOUT: Duration = Duration::from_secs(10);

pub async fn show(session: &Session, typed: &TypedName) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let is_wide = session.printer.is_wide();
    let now = Timestamp::now();
    let queue = cluster.find_queue(typed).await?;
    let name = queue.id();
    let all = cluster.replays(Scope::Namespace).await?;
    // Print the problems first, because counting can take a while.
    if session.printer.is_text() {
        Stream::Out.show(&problems(cluster, &queue))?;
    }
    let mut live = LiveView::on(Stream::Err);
    if Stream::Err.can_redraw() {
        live.show(Page::new().text("Counting the open messages."))?;
    }
    let result = session.query(name, GroupsQuestion::default()).await;
    let has_messages = result.as_ref().is_ok_and(|(answer, _)| answer.messages > 0);
    let explanation = if has_messages { explain(cluster, name).await } else { Ok(None) };
    live.clear()?;
    let answer = explanation.as_ref().ok().and_then(Option::as_ref);
    let summary = answer.filter(|answer| why::has_summary(answer));
    let max_causes = if summary.is_some() { MAX_CAUSES - why::SUMMARY_LINES } else { MAX_CAUSES };
    let open = open_summary(&queue, &result);
    let is_truncated = matches!(result, Ok((_, Some(_))));
    let uncertain = result.as_ref().ok().and_then(|(answer, _)| answer.uncertain.clone());
    let groups = result.map(|(answer, _)| answer.groups);
    let replays = queue.replays(&all);
    let mut page = Page::new();
    page.text(heading(&queue, open.as_ref(), now));
    add_causes(&mut page, &queue, &groups, max_causes, is_truncated, now, is_wide);
    if let Some(answer) = summary {
        why::add_summary(&mut page, cluster, &queue, answer);
    }
    if let Err(failure) = &explanation {
        page.text(format!("Could not compare the messages. {failure}"));
    }
    if !replays.is_empty() {
        page.blank_line().table(history(&replays, now, is_wide));
    }
    if groups.as_ref().is_ok_and(|groups| !groups.is_empty()) {
        page.blank_line().text(format!("List them:   {}", cluster.command(&format!("messages {name}"))));
    }
    auto_replay::add(&mut page, cluster, &queue, open.as_ref().map(|open| open.messages));
    if let Some(open) = open.as_ref().filter(|_| session.printer.is_text()) {
        hints::add_unconfirmed(&mut page, cluster, name, open.unconfirmed);
        lost::add(&mut page, cluster, &queue, open, groups.is_ok()).await;
    }
    let data = json!({
        "queue": queue.to_json(),
        "open": open,
        "groups": groups.as_ref().ok(),
        "groupsTruncated": is_truncated,
        "groupsError": groups.as_ref().err().map(|failure| &failure.message),
        "uncertain": uncertain,
        "why": answer,
        "whyError": explanation.as_ref().err().map(|failure| &failure.message),
        "replays": replays.into_iter().map(object_json).collect::<Value>(),
    });
    session.printer.print(&page, &data, [queue.qualified_name()])?;
    Ok(if groups.is_err_and(|failure| failure.kind == FailureKind::Unavailable) { Exit::Error } else { Exit::Success })
}

/// Returns `None` if the operator is too old for this. A user who may count the causes may run this query too.
async fn explain(cluster: &Cluster, queue: &QueueId) -> Result<Option<WhyAnswer>, Failure> {
    let too_slow = |_| Failure::new(format!("It takes too long. Run:   {}", cluster.command(&format!("why {queue}"))));
    timeout(WHY_TIMEOUT, cluster.why(queue, None)).await.map_err(too_slow)?
}

fn open_summary(queue: &QueueView, result: &Result<(GroupsAnswer, Option<String>), Failure>) -> Option<OpenSummary> {
    match result {
        Ok((table, None)) => Some(OpenSummary::agreeing_with(queue.open(table.open.as_ref(), false), table)),
        Ok((truncated, Some(_))) => queue.open(truncated.open.as_ref(), false),
        Err(failure) => queue.open(None, failure.kind == FailureKind::Unavailable),
    }
}

fn problems(cluster: &Cluster, queue: &QueueView) -> Page {
    let mut page = Page::new();
    if let Some(reason) = queue.not_ready_message() {
        page.colored(Tone::Bad, format!("Not ready: {}", cluster.with_connection_flags(reason)));
    }
    for warning in open::other_warnings(queue.warning().unwrap_or_default()) {
        page.colored(Tone::Warning, format!("Warning: {}", cluster.with_connection_flags(warning)));
    }
    page
}

fn heading(queue: &QueueView, open: Option<&OpenSummary>, now: Timestamp) -> String {
    let name = queue.id().label();
    let Some(open) = open else { return format!("The number of open messages in {name} is unknown.") };
    let verb = if queue.has_original_timestamps() { "was produced" } else { "failed" };
    let oldest = open.oldest_time.map(|time| format!("The oldest {verb} {}.", ago(time, now)));
    let sentences = [Some(open::total(open, &name)), oldest, open::deadline(open, now)];
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn add_causes(
    page: &mut Page,
    queue: &QueueView,
    groups: &Result<Vec<Group>, Failure>,
    max_causes: usize,
    is_truncated: bool,
    now: Timestamp,
    is_wide: bool,
) {
    match groups {
        Ok(groups) if groups.is_empty() => page,
        Ok(groups) => {
            page.blank_line().table(causes(queue, &groups[..groups.len().min(max_causes)], now, is_wide));
            if queue.has_original_timestamps() {
                page.text(application::ORIGINAL_TIMESTAMPS);
            }
            page.text(truncation_note(groups, max_causes, is_truncated))
        }
        Err(failure) => page.blank_line().text(format!("Could not count the causes. {failure}")),
    };
}

fn causes(queue: &QueueView, groups: &[Group], now: Timestamp, is_wide: bool) -> Table {
    let has_exceptions = queue.id().is_consumer_group();
    let returned = Number("RETURNED").only_if(groups.iter().any(|group| group.returned > 0));
    let (cause, error) = if has_exceptions {
        (Text("EXCEPTION"), Wide("CLASS"))
    } else if groups.iter().any(|group| group.cause == Cause::Other) {
        // Only the error text distinguishes rows whose cause is `Other`.
        (Name("CAUSE"), Text("ERROR"))
    } else {
        (Name("CAUSE"), Wide("ERROR"))
    };
    let columns = [Number("OPEN"), cause, Text("FROM"), Optional("FIRST"), Optional("LAST"), returned, error];
    let row = |group: &Group| {
        let [count, returned] = [group.count, group.returned].map(|count| number(count.cast_signed()));
        let [first, last] = [&group.first, &group.last].map(|time| ago(time.0, now));
        let cause = if has_exceptions { application::short_class(&group.error) } else { text::cause(group.cause) };
        let source = if queue.is_unknown_source(&group.source_topic) { "(unknown)" } else { &group.source_topic };
        [count, cause.into(), source.into(), first, last, returned, group.error.clone()]
    };
    Table::new(columns, groups.iter().map(row), is_wide)
}

fn truncation_note(groups: &[Group], shown: usize, is_truncated: bool) -> String {
    if !is_truncated && groups.len() <= shown {
        return String::new();
    }
    let note = format!("Showing the {shown} largest of {} rows. Use -o json to see all.", number(groups.len() as i64));
    if !is_truncated {
        return note;
    }
    let counted = groups.iter().map(|group| group.count.cast_signed()).sum();
    format!("{note}\nThere are too many distinct causes, so only the newest {} messages were counted.", number(counted))
}

fn history(replays: &[&DLQReplay], now: Timestamp, is_wide: bool) -> Table {
    let row = |replay: &&DLQReplay| {
        let by = status::requested_by(replay);
        let when = status::start_time(replay).map(|time| ago(time, now));
        [replay.name_any(), or_dash(by), or_dash(when), summary::brief(replay), or_dash(replay.spec.reason.as_ref())]
    };
    let columns = [Name("REPLAY"), Optional("BY"), Optional("WHEN"), Name("STATE"), Optional("REASON")];
    Table::new(columns, replays.iter().take(MAX_REPLAYS).map(row), is_wide)
}
