//! The `queues` command, which lists all queues, most urgent first.

use super::{Exit, Session, or_dash, stale};
use crate::api::{
    Cluster, Freshness, Liveness, OpenSummary, QueueList, QueueView, Scope, Uncovered, object_json, status,
};
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::text::{self, age, ago, number};
use crate::views::{application, auto_replay, summary};
use futures::future::join_all;
use jiff::Timestamp;
use redrive_api::dlq_query::{Group, GroupsQuestion, OpenCount};
use redrive_api::{Cause, DLQReplay, QueueKind};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The list must be fast even if the operator is down, so only the first queues are queried.
const MAX_QUERIED: usize = 10;
const CAUSE_TIMEOUT: Duration = Duration::from_secs(3);

struct Row<'a> {
    queue: &'a QueueView,
    open: Option<OpenSummary>,
    liveness: Liveness,
    cause: Option<MainCause>,
    replay: Option<&'a DLQReplay>,
}

#[derive(PartialEq, Eq)]
enum MainCause {
    Broker(Cause),
    /// The class is empty if the dead letters name none.
    Exception(String),
}

impl MainCause {
    fn label(&self) -> &str {
        match self {
            Self::Broker(cause) => text::cause(*cause),
            Self::Exception(class) => application::short_class(class),
        }
    }
}

pub async fn list(session: &Session) -> Result<Exit, Failure> {
    let Session { cluster, scope, .. } = session;
    // If both requests fail, the error should be about the queues.
    let (queues, replays) = tokio::join!(cluster.queue_list(*scope), cluster.replays(*scope));
    let (QueueList { mut queues, forbidden }, replays) = (queues?, replays?);
    if queues.is_empty() && *scope == Scope::Namespace {
        cluster.ensure_namespace_exists().await?;
    }
    queues.sort_by_cached_key(QueueView::urgency);
    let queried = &queues[..queues.len().min(MAX_QUERIED)];
    let (details, liveness) = tokio::join!(
        join_all(queried.iter().map(|queue| count_and_cause(cluster, queue))),
        liveness_by_namespace(cluster, &queues)
    );
    let mut details = details.into_iter();
    let row = |queue| {
        let (live, cause) = details.next().unwrap_or_default();
        let liveness = liveness.get(QueueView::namespace(queue)).copied().unwrap_or(Liveness::Unknown);
        let open = queue.open(live.as_ref(), liveness == Liveness::Silent);
        Row { queue, open, liveness, cause, replay: queue.latest_replay(&replays) }
    };
    let rows: Vec<_> = queues.iter().map(row).collect();
    let uncovered = Uncovered::find(&queues);
    let data = json!({
        "items": rows.iter().map(Row::data).collect::<Value>(),
        "groupsWithoutDLQ": uncovered.iter().flat_map(|cluster| &cluster.names).collect::<BTreeSet<_>>(),
        "groupsWithoutDLQCount": uncovered.iter().map(|cluster| cluster.count).sum::<usize>(),
    });
    let mut page = page(session, &rows, &uncovered);
    // Roles from before the second kind lack it, and their users have nothing to miss.
    if forbidden == Some(QueueKind::ShareGroupDLQ) {
        page.text("You are not allowed to list ShareGroupDLQs here, so they are left out.");
    }
    session.printer.print(&page, &data, queues.iter().map(QueueView::qualified_name))?;
    Ok(Exit::Success)
}

/// Checks the namespaces of the most urgent queues. Each may be served by a different operator.
async fn liveness_by_namespace<'q>(cluster: &Cluster, queues: &'q [QueueView]) -> BTreeMap<&'q str, Liveness> {
    let mut namespaces = Vec::new();
    for queue in queues {
        if namespaces.len() < MAX_QUERIED && !namespaces.contains(&queue.namespace()) {
            namespaces.push(queue.namespace());
        }
    }
    let check = async |namespace: &'q str| (namespace, cluster.in_namespace(namespace).liveness().await);
    join_all(namespaces.into_iter().map(&check)).await.into_iter().collect()
}

async fn count_and_cause(cluster: &Cluster, queue: &QueueView) -> (Option<OpenCount>, Option<MainCause>) {
    let cluster = cluster.in_namespace(queue.namespace());
    if queue.open(None, false).is_some_and(|open| open.messages > 0) {
        return tokio::join!(cluster.live_count(queue.id()), main_cause(&cluster, queue));
    }
    // Finding the cause means scanning the topic, so it waits for proof that something is open.
    match cluster.live_count(queue.id()).await {
        Some(live) if live.messages > 0 => (Some(live), main_cause(&cluster, queue).await),
        live => (live, None),
    }
}

/// Returns the most frequent cause. Errors become `None`, which is shown as `?`; the `show` command reports them.
async fn main_cause(cluster: &Cluster, queue: &QueueView) -> Option<MainCause> {
    let query = cluster.query_pages(queue.id(), GroupsQuestion::default());
    let result = tokio::time::timeout(CAUSE_TIMEOUT, query).await.ok()?.ok()?;
    if result.cursor.is_some() {
        return None;
    }
    let groups = result.answer?.groups;
    let cause = |group: &Group| {
        if queue.id().is_consumer_group() {
            MainCause::Exception(group.error.clone())
        } else {
            MainCause::Broker(group.cause)
        }
    };
    let count =
        |main: &MainCause| groups.iter().filter(|group| cause(group) == *main).map(|group| group.count).sum::<u64>();
    groups.iter().map(cause).max_by_key(count)
}

fn page(session: &Session, rows: &[Row<'_>], uncovered: &[Uncovered<'_>]) -> Page {
    let mut page = Page::new();
    if rows.is_empty() {
        let none = match session.scope {
            Scope::AllNamespaces => "No queues in this cluster.".into(),
            Scope::Namespace => {
                format!("No queues in namespace {}. Add -A to list all namespaces.", session.cluster.namespace)
            }
        };
        let create = session.cluster.command("create --all --bootstrap-server HOST:PORT");
        page.text(format!("{none} To create them for your groups:\n  {create}"));
    } else {
        page.table(table(session, rows));
    }
    add_freshness(&mut page, &session.cluster, rows);
    if rows.iter().any(|row| row.cause.is_none() && row.has_cause() && row.liveness != Liveness::Silent) {
        page.text("? marks a cause that this list could not count quickly. Use show to see it.");
    }
    for row in rows {
        add_problems(&mut page, &session.cluster.in_namespace(row.queue.namespace()), row);
    }
    for row in rows {
        add_stale_replay(&mut page, &session.cluster.in_namespace(row.queue.namespace()), row);
    }
    for groups in uncovered {
        let warning =
            format!("{}, so failed messages are lost: {}.", groups.headline(), text::sanitize(&groups.list()));
        let command = session.cluster.in_namespace(groups.like.namespace()).command(&groups.command());
        page.blank_line().colored(Tone::Bad, warning).text(format!("  {command}"));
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
        Text("AUTO REPLAY").only_if(rows.iter().any(|row| row.queue.auto_replay().is_some())),
        Wide("KIND").only_if(rows.iter().any(|row| row.queue.id().is_consumer_group())),
        Wide("GROUP"),
        Wide("TOPIC"),
    ];
    Table::new(columns, rows.iter().map(|row| row.cells(Timestamp::now())), session.printer.is_wide())
}

fn add_freshness(page: &mut Page, cluster: &Cluster, rows: &[Row<'_>]) {
    let has = |row: &&Row<'_>, freshness| row.open.as_ref().is_some_and(|open| open.freshness == freshness);
    if let Some(row) = rows.iter().find(|row| row.liveness == Liveness::Silent) {
        let check = cluster.in_namespace(row.queue.namespace()).command("check");
        let warning = format!("The operator is not responding, so these numbers may be stale.\n  {check}");
        page.blank_line().colored(Tone::Warning, warning);
    } else if rows.iter().any(|row| has(&row, Freshness::Provisional)) {
        page.blank_line().text("A number with ~ is provisional: the operator is still counting.");
    }
}

fn add_problems(page: &mut Page, cluster: &Cluster, row: &Row<'_>) {
    let queue = row.queue;
    let name = format!("{}/{}", cluster.namespace, queue.id().label());
    let condition = match (queue.not_ready_message(), queue.warning()) {
        (Some(reason), _) => {
            Some((Tone::Bad, format!("{name} is not ready: {}", cluster.with_connection_flags(reason))))
        }
        (None, Some(reason)) => {
            let sentences = cluster.with_connection_flags(&reason.replace('\n', ". Also, "));
            Some((Tone::Warning, format!("{name} has a warning: {sentences}")))
        }
        (None, None) => None,
    };
    let blocked = queue.auto_replay().and_then(auto_replay::blocked);
    let condition =
        condition.or(blocked.map(|cause| (Tone::Warning, format!("{name} cannot replay automatically. {cause}"))));
    let counts = row.open.iter().flat_map(|open| {
        [(open.unconfirmed, "unconfirmed"), (open.lost, "lost"), (queue.parked_count().min(open.messages), "parked")]
    });
    let counts: Vec<_> =
        counts.filter(|(count, _)| *count > 0).map(|(count, state)| format!("{} {state}", number(count))).collect();
    if condition.is_none() && counts.is_empty() {
        return;
    }
    page.blank_line();
    if let Some((tone, text)) = condition {
        page.colored(tone, text);
    }
    if !counts.is_empty() {
        page.colored(
            Tone::Warning,
            format!("{name} needs attention: {} among its open messages.", counts.join(" and ")),
        );
    }
    page.text(format!("  {}", cluster.command(&format!("show {}", queue.id()))));
}

fn add_stale_replay(page: &mut Page, cluster: &Cluster, row: &Row<'_>) {
    let quiet = row.replay.filter(|replay| stale::is_quiet(replay, status::idle_time(replay, Timestamp::now())));
    let Some(warning) = quiet.and_then(|replay| stale::warning(cluster, replay, row.liveness)) else { return };
    page.blank_line()
        .colored(Tone::Warning, format!("The replay of {}/{}: {warning}", cluster.namespace, row.queue.id().label()));
}

impl Row<'_> {
    fn has_cause(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.messages > open.unconfirmed)
    }

    fn cells(&self, now: Timestamp) -> [String; 10] {
        let queue = self.queue;
        let open = self.open.as_ref();
        let count = open.map(|open| {
            let mark = if open.freshness == Freshness::Provisional { "~" } else { "" };
            format!("{mark}{}", number(open.messages))
        });
        [
            queue.namespace().into(),
            queue.id().label(),
            count.unwrap_or_else(|| "?".into()),
            or_dash(open.and_then(|open| open.oldest_time).map(|time| age(time, now))),
            self.cause.as_ref().map_or(if self.has_cause() { "?" } else { "-" }, MainCause::label).into(),
            or_dash(self.replay.map(|replay| last_replay(replay, now))),
            queue.auto_replay().map_or("off".into(), |view| auto_replay::brief(view, now).0),
            queue.id().kind.to_string(),
            queue.group_id().into(),
            or_dash(queue.topic()),
        ]
    }

    fn data(&self) -> Value {
        let (cause, exception) = match &self.cause {
            Some(MainCause::Broker(cause)) => (Some(cause), None),
            Some(MainCause::Exception(class)) if !class.is_empty() => (None, Some(class)),
            _ => (None, None),
        };
        json!({
            "namespace": self.queue.namespace(),
            "kind": self.queue.id().kind,
            "name": self.queue.name(),
            "open": self.open.as_ref().map(|open| open.messages),
            "unconfirmed": self.open.as_ref().map(|open| open.unconfirmed),
            "lost": self.open.as_ref().map(|open| open.lost),
            "parked": self.queue.auto_replay().map(|view| view.parked()),
            "freshness": self.open.as_ref().map(|open| open.freshness),
            "mainCause": cause,
            "mainException": exception,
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
