//! All queues, what needs a person first.

use super::{Exit, Session, follow, or_dash, output};
use crate::api::{Cluster, Scope, queue};
use crate::failure::Failure;
use crate::format::summary;
use crate::format::terminal::{Column::*, Page, Table, Tone};
use crate::format::text::{self, age, ago, number};
use futures::future::join_all;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::GroupsQuestion;
use redrive_api::{Cause, DLQReplay, ShareGroupDLQ};
use serde_json::{Value, json};
use std::time::Duration;

/// The list must come quickly, also while the operator is down. So only the first queues are asked for their cause, and not for long.
const ASKED: usize = 10;
const CAUSE_TIMEOUT: Duration = Duration::from_secs(3);

struct Row<'a> {
    queue: &'a ShareGroupDLQ,
    cause: Option<Cause>,
    replay: Option<&'a DLQReplay>,
}

pub async fn list(session: &Session) -> Result<Exit, Failure> {
    let Session { cluster, scope, .. } = session;
    let (mut queues, replays) = tokio::try_join!(cluster.queues(*scope), cluster.replays(*scope))?;
    queues.sort_by_cached_key(queue::urgency);
    let mut causes = join_all(queues.iter().take(ASKED).map(|queue| main_cause(cluster, queue))).await.into_iter();
    let row =
        |queue| Row { queue, cause: causes.next().flatten(), replay: queue::replays(queue, &replays).first().copied() };
    let rows: Vec<_> = queues.iter().map(row).collect();
    let unguarded = queue::groups_without_dlq(&queues);
    let data = json!({"items": rows.iter().map(Row::data).collect::<Value>(), "groupsWithoutDLQ": unguarded});
    session.printer.print(&page(session, &rows, &unguarded), &data, queues.iter().map(output::name))?;
    Ok(Exit::Good)
}

/// None is shown as `?`. `show` says why.
async fn main_cause(cluster: &Cluster, queue: &ShareGroupDLQ) -> Option<Cause> {
    queue::open(queue).filter(|open| *open > 0)?;
    let (there, name) = (cluster.beside(queue), queue.name_any());
    let asked = tokio::time::timeout(CAUSE_TIMEOUT, there.pages(&name, GroupsQuestion::default())).await.ok()?.ok()?;
    let groups = asked.answer.filter(|_| asked.cursor.is_none())?.groups;
    let count = |cause: &Cause| groups.iter().filter(|of| of.cause == *cause).map(|of| of.count).sum::<u64>();
    groups.iter().map(|group| group.cause).max_by_key(count)
}

fn page(session: &Session, rows: &[Row<'_>], unguarded: &[&str]) -> Page {
    let mut page = Page::new();
    match (rows, session.scope) {
        ([], Scope::AllNamespaces) => page.text("There is no queue in this cluster. A ShareGroupDLQ declares one."),
        ([], _) => page.text(format!("There is no queue in namespace {}. Add -A for all.", session.cluster.namespace)),
        _ => page.table(table(session, rows)),
    };
    rows.iter().for_each(|row| troubles(&mut page, &session.cluster.beside(row.queue), row.queue));
    rows.iter().for_each(|row| stale_replay(&mut page, &session.cluster.beside(row.queue), row));
    if !unguarded.is_empty() {
        let groups = text::harmless(&unguarded.join(", "));
        page.gap().text(format!("Share groups without a dead-letter topic: {groups}. What fails there is gone."));
    }
    page
}

fn table(session: &Session, rows: &[Row<'_>]) -> Table {
    let columns = [
        Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces),
        Name("QUEUE"),
        Number("OPEN"),
        Spare("OLDEST"),
        Spare("MAIN CAUSE"),
        Text("LAST REPLAY"),
        Wide("GROUP"),
        Wide("TOPIC"),
    ];
    Table::new(columns, rows.iter().map(|row| row.cells(Timestamp::now())), session.printer.is_wide())
}

fn troubles(page: &mut Page, cluster: &Cluster, queue: &ShareGroupDLQ) {
    let name = format!("{}/{}", cluster.namespace, queue.name_any());
    match (queue::trouble(queue), queue::warning(queue)) {
        (Some(why), _) => page.gap().toned(Tone::Bad, format!("{name} is not ready: {}", cluster.retold(why))),
        (None, Some(why)) => page.gap().toned(Tone::Warning, format!("{name} has a warning: {}", cluster.retold(why))),
        (None, None) => return,
    };
    page.text(format!("  {}", cluster.command(&format!("show {}", queue.name_any()))));
}

fn stale_replay(page: &mut Page, cluster: &Cluster, row: &Row<'_>) {
    let Some(warning) = row.replay.and_then(|replay| follow::staleness(cluster, replay)) else { return };
    page.gap().toned(Tone::Warning, format!("The replay of {}/{}: {warning}", cluster.namespace, row.queue.name_any()));
}

impl Row<'_> {
    fn cells(&self, now: Timestamp) -> [String; 8] {
        let (queue, open) = (self.queue, queue::open(self.queue));
        [
            queue.namespace().unwrap_or_default(),
            queue.name_any(),
            open.map_or("?".into(), number),
            or_dash(queue::open_since(queue).map(|time| age(time, now))),
            self.cause.map_or(if open > Some(0) { "?" } else { "-" }, text::cause).into(),
            or_dash(self.replay.map(|replay| last_replay(replay, now))),
            queue.spec.group_id.clone(),
            or_dash(queue.status.as_ref().and_then(|status| status.topic.as_ref()).map(|topic| &topic.name)),
        ]
    }

    fn data(&self) -> Value {
        json!({
            "namespace": self.queue.namespace(),
            "name": self.queue.name_any(),
            "open": queue::open(self.queue),
            "mainCause": self.cause,
            "queue": output::object(self.queue),
            "lastReplay": self.replay.map(output::object),
        })
    }
}

fn last_replay(replay: &DLQReplay, now: Timestamp) -> String {
    match replay.status.as_ref().and_then(|status| status.completion_time.as_ref()) {
        Some(ended) => format!("{}, {}", summary::brief(replay), ago(ended.0, now)),
        None => summary::brief(replay),
    }
}
