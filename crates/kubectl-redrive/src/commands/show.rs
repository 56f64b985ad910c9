//! One queue: how many are open, from what causes, and its replays.

use super::{Exit, Session, or_dash, output};
use crate::api::{Cluster, Scope, queue, status};
use crate::failure::{Failure, FailureKind};
use crate::format::summary;
use crate::format::terminal::{Column::*, Page, Stream, Table, Tone};
use crate::format::text::{self, ago, number, span};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Group, GroupsQuestion};
use redrive_api::{Cause, DLQReplay, ShareGroupDLQ};
use serde_json::{Value, json};

const CAUSES: usize = 20;
const REPLAYS: usize = 10;

pub async fn show(session: &Session, name: &str) -> Result<Exit, Failure> {
    let (cluster, is_wide, now) = (&session.cluster, session.printer.is_wide(), Timestamp::now());
    let (queue, all) = (cluster.queue(name).await?, cluster.replays(Scope::Namespace).await?);
    // Before the counting, which may take a while.
    if session.printer.is_text() {
        Stream::Out.show(&heading(cluster, &queue, now))?;
    }
    let asked = session.ask(name, GroupsQuestion::default()).await;
    let is_truncated = matches!(asked, Ok((_, Some(_))));
    let uncertain = asked.as_ref().ok().and_then(|(answer, _)| answer.uncertain.clone());
    let groups = asked.map(|(answer, _)| answer.groups);
    let (replays, mut page) = (queue::replays(&queue, &all), Page::new());
    match &groups {
        Ok(groups) if groups.is_empty() => &mut page,
        Ok(groups) => page.gap().table(causes(groups, now, is_wide)).text(left_out(groups, is_truncated)),
        Err(failure) => page.gap().text(format!("The causes are not known. {failure}")),
    };
    if !replays.is_empty() {
        page.gap().table(history(&replays, now, is_wide));
    }
    if groups.as_ref().is_ok_and(|groups| !groups.is_empty()) {
        page.gap().text(format!("Look at them:   {}", cluster.command(&format!("messages {name}"))));
    }
    if let Some(uncertain) = &uncertain {
        super::messages::warn_of_uncertain(&mut page, cluster, name, uncertain);
    }
    let data = json!({
        "queue": output::object(&queue),
        "groups": groups.as_ref().ok(),
        "groupsTruncated": is_truncated,
        "groupsError": groups.as_ref().err().map(|failure| &failure.message),
        "uncertain": uncertain,
        "replays": replays.into_iter().map(output::object).collect::<Value>(),
    });
    session.printer.print(&page, &data, [output::name(&queue)])?;
    Ok(if groups.is_err_and(|failure| failure.kind == FailureKind::Unavailable) { Exit::Error } else { Exit::Good })
}

fn heading(cluster: &Cluster, queue: &ShareGroupDLQ, now: Timestamp) -> Page {
    let (mut page, name) = (Page::new(), queue.name_any());
    if let Some(why) = queue::trouble(queue) {
        page.toned(Tone::Bad, format!("Not ready: {}", cluster.retold(why)));
    }
    if let Some(why) = queue::warning(queue) {
        page.toned(Tone::Warning, format!("Warning: {}", cluster.retold(why)));
    }
    page.text(match queue::open(queue) {
        None => format!("How many are open in {name} is not known."),
        Some(0) if queue::trouble(queue).is_some() => format!("Nothing was open in {name} when it was last counted."),
        Some(0) => format!("Nothing is open in {name}."),
        Some(open) => format!("{} open in {name}.{}", number(open), oldest(queue, now).unwrap_or_default()),
    });
    page
}

fn oldest(queue: &ShareGroupDLQ, now: Timestamp) -> Option<String> {
    let end = match queue::expires(queue) {
        Some(time) if time > now => format!("; Kafka may delete it in {}", span(time.duration_since(now))),
        Some(_) => "; Kafka may delete it at any moment".into(),
        None => String::new(),
    };
    Some(format!(" The oldest is from {}{end}.", ago(queue::open_since(queue)?, now)))
}

fn causes(groups: &[Group], now: Timestamp, is_wide: bool) -> Table {
    let returned = Number("CAME BACK").only_if(groups.iter().any(|group| group.returned > 0));
    // Rows of other causes differ in nothing else.
    let error = if groups.iter().any(|group| group.cause == Cause::Other) { Text("ERROR") } else { Wide("ERROR") };
    let columns = [Number("OPEN"), Name("CAUSE"), Text("FROM"), Spare("FIRST"), Spare("LAST"), returned, error];
    let row = |group: &Group| {
        let [count, returned] = [group.count, group.returned].map(|count| number(count.cast_signed()));
        let [first, last] = [&group.first, &group.last].map(|time| ago(time.0, now));
        [count, text::cause(group.cause).into(), group.source_topic.clone(), first, last, returned, group.error.clone()]
    };
    Table::new(columns, groups.iter().take(CAUSES).map(row), is_wide)
}

fn left_out(groups: &[Group], is_truncated: bool) -> String {
    let (rows, counted) = (groups.len() as i64, groups.iter().map(|group| group.count.cast_signed()).sum());
    let cut = format!("These are the {CAUSES} largest of {} rows. -o json has the others.", number(rows));
    match is_truncated {
        true => format!("{cut}\nToo many differ, so only the newest {} messages are counted here.", number(counted)),
        false if groups.len() > CAUSES => cut,
        false => String::new(),
    }
}

fn history(replays: &[&DLQReplay], now: Timestamp, is_wide: bool) -> Table {
    let row = |replay: &&DLQReplay| {
        let (by, when) = (status::requested_by(replay), status::began(replay).map(|time| ago(time, now)));
        [replay.name_any(), or_dash(by), or_dash(when), summary::brief(replay), or_dash(replay.spec.reason.as_ref())]
    };
    let columns = [Name("REPLAY"), Spare("BY"), Spare("WHEN"), Name("STATE"), Spare("REASON")];
    Table::new(columns, replays.iter().take(REPLAYS).map(row), is_wide)
}
