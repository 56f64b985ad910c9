//! Who did what, and why. The DLQReplays are shown at once; the ledger then adds those that were deleted.

use super::context::{AT_ONCE, Visible, Visit};
use super::events;
use super::page::{Page, Part, render};
use super::params::Params;
use super::view::{self, Pager, Tone};
use crate::api::{Cluster, queue, status};
use crate::failure::Failure;
use crate::format::summary;
use askama::Template;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Activity, ActivityQuestion, LARGEST_LIMIT};
use redrive_api::{Action, DLQReplay};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Queues whose ledger is read for one page, and entries of each where there are several.
const LEDGERS: usize = 20;
const ENTRIES: i32 = 100;
const NOTES: usize = 3;

#[derive(Template)]
#[template(path = "activity.html")]
struct Feed<'a> {
    params: &'a Params,
    version: u64,
    log: Log,
}

#[derive(Template)]
#[template(path = "log.html")]
struct Log {
    rows: Vec<Row>,
    pager: Pager,
    notes: Vec<String>,
}

struct Row {
    uid: String,
    at: Timestamp,
    /// None where only the ledger has it.
    link: Option<String>,
    queue: String,
    by: String,
    what: String,
    reason: String,
    tone: Tone,
    end: String,
}

impl Row {
    fn when(&self) -> String {
        view::clock(self.at)
    }
}

pub async fn page(visit: Visit) -> Result<Page, Failure> {
    let visible = visible(&visit).await?;
    let rows: Vec<_> = visible.replays.iter().map(of_object).collect();
    let states: Vec<_> = rows.iter().map(|row| (&row.uid, &row.end)).collect();
    let version = BuildHasherDefault::<DefaultHasher>::default().hash_one(states);
    let log = log(rows, vec!["Reading the ledger…".into()], &visit.params);
    Page::new("Activity", events::of_all(&visible), &Feed { params: &visit.params, version, log })
}

pub async fn part(visit: Visit) -> Part {
    let Visible { mut queues, replays, .. } = visible(&visit).await?;
    let (mut rows, mut notes): (Vec<_>, _) = (replays.iter().map(of_object).collect(), Vec::new());
    if queues.len() > LEDGERS {
        notes.push(format!(
            "Deleted replays are shown for the {LEDGERS} queues that failed last. Each queue's page leads to its own."
        ));
    }
    queues.sort_by_key(|dlq| Reverse(queue::backlog(dlq).and_then(|backlog| backlog.newest_time.clone())));
    let limit = if queues.len() == 1 { LARGEST_LIMIT } else { ENTRIES };
    // A queue that never reached Kafka has no ledger.
    let known = queues.iter().filter(|dlq| dlq.status.as_ref().is_some_and(|status| status.topic.is_some()));
    let asked: Vec<_> =
        known.take(LEDGERS).map(|dlq| ledger(visit.cluster.beside(dlq), dlq.name_any(), limit)).collect();
    for (more, note) in stream::iter(asked).buffered(AT_ONCE).collect::<Vec<_>>().await {
        rows.extend(more);
        notes.extend(note);
    }
    if notes.len() > NOTES {
        let more = notes.split_off(NOTES).len();
        notes.push(format!("More queues whose ledger is not shown in full: {more}."));
    }
    render(&log(rows, notes, &visit.params))
}

async fn visible(visit: &Visit) -> Result<Visible, Failure> {
    let mut visible = visit.visible().await?;
    let is_meant = |queue: &str| visit.params.get("queue").is_none_or(|named| named == queue);
    visible.queues.retain(|dlq| is_meant(&dlq.name_any()));
    visible.replays.retain(|replay| replay.spec.action != Action::Preview && is_meant(&replay.spec.dlq_ref.name));
    Ok(visible)
}

/// The entries of a queue, and what is missing from them.
async fn ledger(cluster: Cluster, name: String, limit: i32) -> (Vec<Row>, Option<String>) {
    let queue = format!("{}/{name}", cluster.namespace);
    match cluster.ask(&name, ActivityQuestion { limit: Some(limit), cursor: None }).await {
        Ok(answer) => {
            let cut =
                (answer.replays.len() >= limit as usize).then(|| format!("Of {queue} the last {limit} are shown."));
            (answer.replays.iter().map(|entry| of_entry(entry, &queue)).collect(), cut)
        }
        Err(failure) => (Vec::new(), Some(format!("Deleted replays of {queue} are not shown. {failure}"))),
    }
}

fn log(mut rows: Vec<Row>, notes: Vec<String>, params: &Params) -> Log {
    let (mut seen, find) = (HashSet::new(), params.text("find"));
    rows.retain(|row| {
        seen.insert(row.uid.clone()) && view::finds(find, &[&row.queue, &row.by, &row.what, &row.reason, &row.end])
    });
    rows.sort_by_key(|row| Reverse(row.at));
    let (rows, pager) = view::paged(rows, params, "/activity");
    Log { rows, pager, notes }
}

fn of_object(replay: &DLQReplay) -> Row {
    // Without figures while it runs, or the ledger would be read anew at each.
    let running = status::reason(replay).filter(|_| status::is_running(replay)).map(summary::word);
    Row {
        uid: replay.uid().unwrap_or_default(),
        at: status::began(replay).unwrap_or_default(),
        link: Some(view::replay_path(replay)),
        queue: format!("{}/{}", replay.namespace().unwrap_or_default(), replay.spec.dlq_ref.name),
        by: status::requested_by(replay).unwrap_or_default().into(),
        what: what(replay.spec.action, status::progress(replay).selected, &view::targets(replay)),
        reason: replay.spec.reason.clone().unwrap_or_default(),
        tone: Tone::of(status::reason(replay)),
        end: view::capital(running.unwrap_or(&summary::brief(replay))),
    }
}

fn of_entry(entry: &Activity, queue: &str) -> Row {
    Row {
        uid: entry.uid.clone(),
        at: entry.started_at.0,
        link: None,
        queue: queue.into(),
        by: entry.by.clone().unwrap_or_default(),
        what: what(entry.action, entry.selected.cast_signed(), &entry.targets),
        reason: entry.reason.clone().unwrap_or_default(),
        tone: Tone::of(entry.end.as_ref().and_then(|end| end.reason.parse().ok())),
        end: view::capital(&summary::brief_activity(entry)),
    }
}

fn what(action: Action, selected: i64, targets: &[String]) -> String {
    match action {
        Action::Dismiss => format!("Dismissal of {}", view::messages(selected)),
        _ => format!("Replay of {}{}", view::messages(selected), view::to(targets)),
    }
}
