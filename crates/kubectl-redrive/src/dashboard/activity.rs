//! The activity page. It shows existing DLQReplays immediately, then adds deleted ones from the ledger.

use super::context::{MAX_CONCURRENT_REQUESTS, RequestContext, VisibleObjects};
use super::events;
use super::page::{Fragment, Page, render};
use super::params::Params;
use super::view::{self, Pager, Tone};
use crate::api::{Cluster, QueueId, status};
use crate::args::TypedName;
use crate::failure::Failure;
use crate::views::summary;
use askama::Template;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Activity, ActivityQuestion, MAX_LIMIT};
use redrive_api::{Action, DLQReplay, DlqRef};
use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// How many queues' ledgers are read for one page.
const MAX_LEDGERS: usize = 20;
/// How many entries are read from each ledger when the page covers several queues.
const ENTRIES_PER_LEDGER: i32 = 100;
const MAX_NOTES: usize = 3;

#[derive(Template)]
#[template(path = "activity.html")]
struct ActivityPage<'a> {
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
    /// `None` if the DLQReplay was deleted and only the ledger entry remains.
    link: Option<String>,
    queue: String,
    by: String,
    summary: String,
    reason: String,
    tone: Tone,
    outcome: String,
}

impl Row {
    fn when(&self) -> String {
        view::utc_time(self.at)
    }
}

pub async fn page(context: RequestContext) -> Result<Page, Failure> {
    let visible = visible(&context).await?;
    let rows: Vec<_> = visible.replays.iter().map(|replay| replay_row(&context.cluster, replay)).collect();
    let states: Vec<_> = rows.iter().map(|row| (&row.uid, &row.outcome)).collect();
    let version = BuildHasherDefault::<DefaultHasher>::default().hash_one(states);
    let log = log(rows, vec!["Reading the ledger…".into()], &context.params);
    Page::new("Activity", events::url_for_all(&visible), &ActivityPage { params: &context.params, version, log })
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let VisibleObjects { mut queues, replays, .. } = visible(&context).await?;
    let mut rows: Vec<_> = replays.iter().map(|replay| replay_row(&context.cluster, replay)).collect();
    let mut notes = Vec::new();
    if queues.len() > MAX_LEDGERS {
        notes.push(format!(
"Deleted replays are shown only for the {MAX_LEDGERS} queues with the most recent failures. Each queue's page links to its own activity."
        ));
    }
    queues.sort_by_key(|queue| Reverse(queue.newest_time()));
    let limit = if queues.len() == 1 { MAX_LIMIT } else { ENTRIES_PER_LEDGER };
    // A queue that never reached Kafka has no ledger.
    let with_ledger = queues.iter().filter(|queue| queue.topic().is_some());
    let queries: Vec<_> = with_ledger
        .take(MAX_LEDGERS)
        .map(|queue| ledger(context.cluster.in_namespace(queue.namespace()), queue.id().clone(), limit))
        .collect();
    for (more, note) in stream::iter(queries).buffered(MAX_CONCURRENT_REQUESTS).collect::<Vec<_>>().await {
        rows.extend(more);
        notes.extend(note);
    }
    if notes.len() > MAX_NOTES {
        let more = notes.split_off(MAX_NOTES).len();
        notes.push(format!("Other queues with incomplete history: {more}."));
    }
    render(&log(rows, notes, &context.params))
}

async fn visible(context: &RequestContext) -> Result<VisibleObjects, Failure> {
    let mut visible = context.visible().await?;
    let selected = context.params.get("queue").map(TypedName::from_url);
    let is_selected =
        |queue: &DlqRef| selected.as_ref().is_none_or(|selected| selected.matches(queue.kind, &queue.name));
    visible.queues.retain(|queue| is_selected(queue.id()));
    visible.replays.retain(|replay| replay.spec.action != Action::Preview && is_selected(&replay.spec.dlq_ref));
    Ok(visible)
}

/// Returns a queue's ledger entries, and a note if they are incomplete.
async fn ledger(cluster: Cluster, id: QueueId, limit: i32) -> (Vec<Row>, Option<String>) {
    let queue = format!("{}/{}", cluster.namespace, id.label());
    match cluster.query(&id, ActivityQuestion { limit: Some(limit), cursor: None }).await {
        Ok(answer) => {
            let truncation_note = (answer.replays.len() >= limit as usize)
                .then(|| format!("Showing the last {limit} entries of {queue}."));
            (answer.replays.iter().map(|entry| ledger_row(entry, &queue)).collect(), truncation_note)
        }
        Err(failure) => (Vec::new(), Some(format!("Deleted replays of {queue} are not shown. {failure}"))),
    }
}

fn log(mut rows: Vec<Row>, notes: Vec<String>, params: &Params) -> Log {
    let mut seen = HashSet::new();
    let search = params.text("find");
    rows.retain(|row| {
        seen.insert(row.uid.clone())
            && view::matches_search(search, &[&row.queue, &row.by, &row.summary, &row.reason, &row.outcome])
    });
    rows.sort_by_key(|row| Reverse(row.at));
    let (rows, pager) = view::paged(rows, params, "/activity");
    Log { rows, pager, notes }
}

fn replay_row(cluster: &Cluster, replay: &DLQReplay) -> Row {
    // A running replay is shown without counts. Each change of the outcome text makes the page reread the ledger.
    let running = if status::is_running(replay) { status::reason(replay).map(summary::reason_label) } else { None };
    Row {
        uid: replay.uid().unwrap_or_default(),
        at: status::start_time(replay).unwrap_or_default(),
        link: Some(view::replay_path(replay)),
        queue: format!("{}/{}", replay.namespace().unwrap_or_default(), cluster.queue_of(replay).label()),
        by: status::requested_by(replay).unwrap_or_default().into(),
        summary: summary(
            replay.spec.action,
            status::progress(replay).selected,
            &view::targets(replay),
            replay.spec.edit.is_some(),
        ),
        reason: replay.spec.reason.clone().unwrap_or_default(),
        tone: Tone::for_reason(status::reason(replay)),
        outcome: view::capitalize(running.unwrap_or(&summary::brief(replay))),
    }
}

fn ledger_row(entry: &Activity, queue: &str) -> Row {
    Row {
        uid: entry.uid.clone(),
        at: entry.started_at.0,
        link: None,
        queue: queue.into(),
        by: status::recorded_requester(entry).unwrap_or_default().into(),
        summary: summary(entry.action, entry.selected.cast_signed(), &entry.targets, entry.edit.is_some()),
        reason: entry.reason.clone().unwrap_or_default(),
        tone: Tone::for_reason(entry.end.as_ref().and_then(|end| end.reason.parse().ok())),
        outcome: view::capitalize(&summary::brief_from_ledger(entry)),
    }
}

fn summary(action: Action, selected: i64, targets: &[String], has_edit: bool) -> String {
    match action {
        Action::Dismiss => format!("Dismissal of {}", view::messages(selected)),
        _ if has_edit => format!("Edited replay of {}{}", view::messages(selected), view::to_topics(targets)),
        _ => format!("Replay of {}{}", view::messages(selected), view::to_topics(targets)),
    }
}
