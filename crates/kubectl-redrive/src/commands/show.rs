//! The `show` command: a queue's open messages by cause, and its replays.

use super::{Exit, Session, or_dash};
use crate::api::{Cluster, QueueView, Scope, object_json, status};
use crate::failure::{Failure, FailureKind};
use crate::format::summary;
use crate::format::terminal::{Column::*, Page, Stream, Table, Tone};
use crate::format::text::{self, ago, duration, number};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Group, GroupsQuestion};
use redrive_api::{Cause, DLQReplay};
use serde_json::{Value, json};

const MAX_CAUSES: usize = 20;
const MAX_REPLAYS: usize = 10;

pub async fn show(session: &Session, name: &str) -> Result<Exit, Failure> {
    let cluster = &session.cluster;
    let is_wide = session.printer.is_wide();
    let now = Timestamp::now();
    let queue = cluster.queue(name).await?;
    let all = cluster.replays(Scope::Namespace).await?;
    // Print the heading first, because counting can take a while.
    if session.printer.is_text() {
        Stream::Out.show(&heading(cluster, &queue, now))?;
    }
    let result = session.query(name, GroupsQuestion::default()).await;
    let is_truncated = matches!(result, Ok((_, Some(_))));
    let uncertain = result.as_ref().ok().and_then(|(answer, _)| answer.uncertain.clone());
    let groups = result.map(|(answer, _)| answer.groups);
    let replays = queue.replays(&all);
    let mut page = Page::new();
    match &groups {
        Ok(groups) if groups.is_empty() => &mut page,
        Ok(groups) => page.blank_line().table(causes(groups, now, is_wide)).text(truncation_note(groups, is_truncated)),
        Err(failure) => page.blank_line().text(format!("Could not count the causes. {failure}")),
    };
    if !replays.is_empty() {
        page.blank_line().table(history(&replays, now, is_wide));
    }
    if groups.as_ref().is_ok_and(|groups| !groups.is_empty()) {
        page.blank_line().text(format!("List them:   {}", cluster.command(&format!("messages {name}"))));
    }
    if let Some(uncertain) = &uncertain {
        super::messages::warn_about_uncertain(&mut page, cluster, name, uncertain);
    }
    let data = json!({
    "queue": queue.to_json(),
        "groups": groups.as_ref().ok(),
        "groupsTruncated": is_truncated,
        "groupsError": groups.as_ref().err().map(|failure| &failure.message),
        "uncertain": uncertain,
    "replays": replays.into_iter().map(object_json).collect::<Value>(),
    });
    session.printer.print(&page, &data, [queue.qualified_name()])?;
    Ok(if groups.is_err_and(|failure| failure.kind == FailureKind::Unavailable) { Exit::Error } else { Exit::Success })
}

fn heading(cluster: &Cluster, queue: &QueueView, now: Timestamp) -> Page {
    let mut page = Page::new();
    let name = queue.name();
    if let Some(reason) = queue.not_ready_message() {
        page.colored(Tone::Bad, format!("Not ready: {}", cluster.with_connection_flags(reason)));
    }
    if let Some(reason) = queue.warning() {
        page.colored(Tone::Warning, format!("Warning: {}", cluster.with_connection_flags(reason)));
    }
    page.text(match queue.open_count() {
        None => format!("The number of open messages in {name} is unknown."),
        Some(0) if queue.not_ready_message().is_some() => {
            format!("Nothing was open in {name} when it was last counted.")
        }
        Some(0) => format!("Nothing is open in {name}."),
        Some(open) => format!("{} open in {name}.{}", number(open), oldest(queue, now).unwrap_or_default()),
    });
    page
}

fn oldest(queue: &QueueView, now: Timestamp) -> Option<String> {
    let expiry = match queue.expiry_time() {
        Some(time) if time > now => format!("; Kafka may delete it in {}", duration(time.duration_since(now))),
        Some(_) => "; Kafka may delete it at any moment".into(),
        None => String::new(),
    };
    Some(format!(" The oldest failed {}{expiry}.", ago(queue.oldest_open_time()?, now)))
}

fn causes(groups: &[Group], now: Timestamp, is_wide: bool) -> Table {
    let returned = Number("RETURNED").only_if(groups.iter().any(|group| group.returned > 0));
    // Only the error text distinguishes rows whose cause is `Other`.
    let error = if groups.iter().any(|group| group.cause == Cause::Other) { Text("ERROR") } else { Wide("ERROR") };
    let columns = [Number("OPEN"), Name("CAUSE"), Text("FROM"), Optional("FIRST"), Optional("LAST"), returned, error];
    let row = |group: &Group| {
        let [count, returned] = [group.count, group.returned].map(|count| number(count.cast_signed()));
        let [first, last] = [&group.first, &group.last].map(|time| ago(time.0, now));
        [count, text::cause(group.cause).into(), group.source_topic.clone(), first, last, returned, group.error.clone()]
    };
    Table::new(columns, groups.iter().take(MAX_CAUSES).map(row), is_wide)
}

fn truncation_note(groups: &[Group], is_truncated: bool) -> String {
    if !is_truncated && groups.len() <= MAX_CAUSES {
        return String::new();
    }
    let note =
        format!("Showing the {MAX_CAUSES} largest of {} rows. Use -o json to see all.", number(groups.len() as i64));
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
