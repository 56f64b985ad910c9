//! The `queues` command, which lists all queues, most urgent first.

use super::{Exit, Session, follow, or_dash};
use crate::api::{Cluster, QueueView, Scope, groups_without_dlq, object_json};
use crate::failure::Failure;
use crate::format::summary;
use crate::format::terminal::{Column::*, Page, Table, Tone};
use crate::format::text::{self, age, ago, number};
use futures::future::join_all;
use jiff::Timestamp;
use redrive_api::dlq_query::GroupsQuestion;
use redrive_api::{Cause, DLQReplay};
use serde_json::{Value, json};
use std::time::Duration;

/// The list must be fast even if the operator is down, so only the first queues are queried for their main cause.
const MAX_CAUSE_QUERIES: usize = 10;
const CAUSE_TIMEOUT: Duration = Duration::from_secs(3);

struct Row<'a> {
    queue: &'a QueueView,
    cause: Option<Cause>,
    replay: Option<&'a DLQReplay>,
}

pub async fn list(session: &Session) -> Result<Exit, Failure> {
    let Session { cluster, scope, .. } = session;
    let (mut queues, replays) = tokio::try_join!(cluster.queues(*scope), cluster.replays(*scope))?;
    queues.sort_by_cached_key(QueueView::urgency);
    let mut causes =
        join_all(queues.iter().take(MAX_CAUSE_QUERIES).map(|queue| main_cause(cluster, queue))).await.into_iter();
    let row = |queue| Row { queue, cause: causes.next().flatten(), replay: QueueView::latest_replay(queue, &replays) };
    let rows: Vec<_> = queues.iter().map(row).collect();
    let without_dlq = groups_without_dlq(&queues);
    let data = json!({"items": rows.iter().map(Row::data).collect::<Value>(), "groupsWithoutDLQ": without_dlq});
    session.printer.print(&page(session, &rows, &without_dlq), &data, queues.iter().map(QueueView::qualified_name))?;
    Ok(Exit::Success)
}

/// Returns the most frequent cause. Errors become `None`, which is shown as `?`; the `show` command reports them.
async fn main_cause(cluster: &Cluster, queue: &QueueView) -> Option<Cause> {
    queue.open_count().filter(|open| *open > 0)?;
    let cluster = cluster.in_namespace(queue.namespace());
    let query = cluster.query_pages(queue.name(), GroupsQuestion::default());
    let result = tokio::time::timeout(CAUSE_TIMEOUT, query).await.ok()?.ok()?;
    if result.cursor.is_some() {
        return None;
    }
    let groups = result.answer?.groups;
    let count =
        |cause: &Cause| groups.iter().filter(|group| group.cause == *cause).map(|group| group.count).sum::<u64>();
    groups.iter().map(|group| group.cause).max_by_key(count)
}

fn page(session: &Session, rows: &[Row<'_>], without_dlq: &[&str]) -> Page {
    let mut page = Page::new();
    match (rows, session.scope) {
        ([], Scope::AllNamespaces) => page.text("No queues in this cluster. Create a ShareGroupDLQ to add one."),
        ([], _) => {
            page.text(format!("No queues in namespace {}. Add -A to list all namespaces.", session.cluster.namespace))
        }
        _ => page.table(table(session, rows)),
    };
    for row in rows {
        add_problems(&mut page, &session.cluster.in_namespace(row.queue.namespace()), row.queue);
    }
    for row in rows {
        add_stale_replay(&mut page, &session.cluster.in_namespace(row.queue.namespace()), row);
    }
    if !without_dlq.is_empty() {
        let groups = text::sanitize(&without_dlq.join(", "));
        page.blank_line()
            .text(format!("Share groups without a dead-letter topic: {groups}. Their failed messages are lost."));
    }
    page
}

fn table(session: &Session, rows: &[Row<'_>]) -> Table {
    let columns = [
        Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces),
        Name("QUEUE"),
        Number("OPEN"),
        Optional("OLDEST"),
        Optional("MAIN CAUSE"),
        Text("LAST REPLAY"),
        Wide("GROUP"),
        Wide("TOPIC"),
    ];
    Table::new(columns, rows.iter().map(|row| row.cells(Timestamp::now())), session.printer.is_wide())
}

fn add_problems(page: &mut Page, cluster: &Cluster, queue: &QueueView) {
    let name = format!("{}/{}", cluster.namespace, queue.name());
    match (queue.not_ready_message(), queue.warning()) {
        (Some(reason), _) => page
            .blank_line()
            .colored(Tone::Bad, format!("{name} is not ready: {}", cluster.with_connection_flags(reason))),
        (None, Some(reason)) => page
            .blank_line()
            .colored(Tone::Warning, format!("{name} has a warning: {}", cluster.with_connection_flags(reason))),
        (None, None) => return,
    };
    page.text(format!("  {}", cluster.command(&format!("show {}", queue.name()))));
}

fn add_stale_replay(page: &mut Page, cluster: &Cluster, row: &Row<'_>) {
    let Some(warning) = row.replay.and_then(|replay| follow::check_stale(cluster, replay)) else { return };
    page.blank_line()
        .colored(Tone::Warning, format!("The replay of {}/{}: {warning}", cluster.namespace, row.queue.name()));
}

impl Row<'_> {
    fn cells(&self, now: Timestamp) -> [String; 8] {
        let queue = self.queue;
        let open = queue.open_count();
        [
            queue.namespace().into(),
            queue.name().into(),
            open.map_or("?".into(), number),
            or_dash(queue.oldest_open_time().map(|time| age(time, now))),
            self.cause.map_or(if open > Some(0) { "?" } else { "-" }, text::cause).into(),
            or_dash(self.replay.map(|replay| last_replay(replay, now))),
            queue.group_id().into(),
            or_dash(queue.topic()),
        ]
    }

    fn data(&self) -> Value {
        json!({
            "namespace": self.queue.namespace(),
        "name": self.queue.name(),
        "open": self.queue.open_count(),
        "mainCause": self.cause,
        "queue": self.queue.to_json(),
        "lastReplay": self.replay.map(object_json),
        })
    }
}

fn last_replay(replay: &DLQReplay, now: Timestamp) -> String {
    match replay.status.as_ref().and_then(|status| status.completion_time.as_ref()) {
        Some(ended) => format!("{}, {}", summary::brief(replay), ago(ended.0, now)),
        None => summary::brief(replay),
    }
}
