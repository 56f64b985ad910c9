//! The `queues` command, which lists all queues, most urgent first.

use super::{Exit, Session, or_dash, stale};
use crate::api::{Cluster, Liveness, QueueList, QueueView, Scope, object_json, sanitize, status};
use crate::failure::{Failure, unless_forbidden};
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::{
    Words,
    cause_entry::CauseEntry,
    causes,
    offer::{Outlook, SEND_FIXED, ongoing_cause},
    open::OpenSummary,
    queue_list::{self, QueueRow},
    summary,
    text::{age, ago, exact_time},
    uncovered::Uncovered,
};
use futures::future::join_all;
use jiff::Timestamp;
use redrive_api::dlq_query::{Group, GroupsQuestion, OpenCount};
use redrive_api::{DLQReplay, QueueKind, clip};
use redrive_payload::explain::MIN_SUPPORT;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The list must be fast even if the operator is down, so only the first queues are queried.
const MAX_QUERIED: usize = 10;
const MAX_FINDING_CHARS: usize = 40;
const FINDING_TIMEOUT: Duration = Duration::from_secs(2);
const CAUSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A row with what the operator answered about its queue.
struct QueriedRow<'a> {
    view: QueueRow<'a>,
    liveness: Liveness,
    cause: Option<Group>,
    /// The cause that matters most according to `why`.
    finding: Option<MainFinding>,
}

struct MainFinding {
    title: String,
    /// Whether any cause of the queue looks fixed.
    has_fixed_cause: bool,
}

pub const REPLAYS_LEFT_OUT: &str =
    "Replays are left out. To see them, ask for the role redrive-viewer.";

pub async fn list(session: &Session) -> Result<Exit, Failure> {
    let Session { cluster, scope, .. } = session;
    // If both requests fail, the error should be about the queues.
    let (queues, replays) = tokio::join!(session.queue_list(), cluster.replays(*scope));
    let (QueueList { queues, forbidden }, replays) = (queues?, unless_forbidden(replays)?);
    if queues.is_empty() && *scope == Scope::Namespace {
        cluster.ensure_namespace_exists().await?;
    }
    let now = Timestamp::now();
    let ranked = queue_list::rank(&queues, replays.as_deref().unwrap_or_default(), now);
    let (details, liveness) = tokio::join!(
        join_all(
            ranked
                .iter()
                .take(MAX_QUERIED)
                .map(|row| count_and_cause(cluster, row.summary.queue))
        ),
        liveness_by_namespace(cluster, &ranked)
    );
    // An operator that was too busy to count gets no further work.
    let findings = ranked.iter().zip(&details).map(async |(row, (_, cause))| {
        cause.as_ref()?;
        main_finding(session, row.summary.queue).await
    });
    let findings = join_all(findings).await;
    let mut details = details.into_iter();
    let mut findings = findings.into_iter();
    let mut rows = Vec::new();
    for row in &ranked {
        let (live, cause) = details.next().unwrap_or_default();
        let liveness = liveness
            .get(row.summary.queue.namespace())
            .copied()
            .unwrap_or(Liveness::Unknown);
        rows.push(QueriedRow {
            view: row.recounted(live.as_ref(), liveness == Liveness::Silent, now),
            liveness,
            cause,
            finding: findings.next().flatten(),
        });
    }
    let uncovered = Uncovered::find(&queues);
    let data = json!({
        "items": rows.iter().map(QueriedRow::data).collect::<Value>(),
        "groupsWithoutDLQ": uncovered.iter().flat_map(|cluster| &cluster.names).collect::<BTreeSet<_>>(),
        "groupsWithoutDLQCount": uncovered.iter().map(|cluster| cluster.count).sum::<usize>(),
    });
    let mut page = page(session, &rows, &uncovered);
    // Roles from before the second kind lack it, and their users have nothing to miss.
    if forbidden == Some(QueueKind::ShareGroupDLQ) {
        page.text("You are not allowed to list ShareGroupDLQs here, so they are left out.");
    }
    if replays.is_none() {
        page.text(REPLAYS_LEFT_OUT);
    }
    session.printer.print(
        &page,
        &data,
        rows.iter().map(|row| row.queue().qualified_name()),
    )?;
    Ok(Exit::Success)
}

/// Checks the namespaces of the most urgent queues. Each may be served by a different operator.
async fn liveness_by_namespace<'q>(
    cluster: &Cluster,
    rows: &[QueueRow<'q>],
) -> BTreeMap<&'q str, Liveness> {
    let mut namespaces = Vec::new();
    for queue in rows.iter().map(|row| row.summary.queue) {
        if namespaces.len() < MAX_QUERIED && !namespaces.contains(&queue.namespace()) {
            namespaces.push(queue.namespace());
        }
    }
    let check =
        async |namespace: &'q str| (namespace, cluster.in_namespace(namespace).liveness().await);
    join_all(namespaces.into_iter().map(&check))
        .await
        .into_iter()
        .collect()
}

async fn count_and_cause(
    cluster: &Cluster,
    queue: &QueueView,
) -> (Option<OpenCount>, Option<Group>) {
    let cluster = cluster.in_namespace(queue.namespace());
    if queue
        .open(None, false)
        .is_some_and(|open| open.messages > 0)
    {
        return tokio::join!(cluster.live_count(queue.id()), main_cause(&cluster, queue));
    }
    // Finding the cause means scanning the topic, so it waits for proof that something is open.
    match cluster.live_count(queue.id()).await {
        Some(live) if live.messages > 0 => (Some(live), main_cause(&cluster, queue).await),
        live => (live, None),
    }
}

/// Returns the most frequent cause. Errors become `None`, which is shown as `?`; the `show` command
/// reports them.
async fn main_cause(cluster: &Cluster, queue: &QueueView) -> Option<Group> {
    let query = cluster.query_pages(queue.id(), GroupsQuestion::default());
    let result = tokio::time::timeout(CAUSE_TIMEOUT, query)
        .await
        .ok()?
        .ok()?;
    if result.cursor.is_some() {
        return None;
    }
    causes::most_frequent(queue, &result.answer?.groups).cloned()
}

/// Returns `None` for a script, and if `why` is slow, fails or explains little. The list then shows
/// what the dead letters say.
async fn main_finding(session: &Session, queue: &QueueView) -> Option<MainFinding> {
    let is_for_person = session.printer.is_text()
        && !session.printer.no_headers
        && session.printer.stream().is_terminal();
    if !is_for_person || queue.open_count()? < MIN_SUPPORT as i64 {
        return None;
    }
    let cluster = session.cluster.in_namespace(queue.namespace());
    let answer = tokio::time::timeout(FINDING_TIMEOUT, cluster.why(queue.id(), None))
        .await
        .ok()?
        .ok()?;
    let (largest, last) = (answer.causes.first()?, answer.causes.last()?);
    if !largest.is_explained() || largest.messages < last.messages {
        return None;
    }
    let index = ongoing_cause(queue, &answer).unwrap_or(0);
    let main = &answer.causes[index];
    let title = CauseEntry::list(&answer, Timestamp::now())[index].title(&[]);
    // The verdict comes first, because a narrow terminal cuts off the end.
    let state = if main.looks_fixed() {
        "looks fixed: "
    } else if main.everyday {
        "as usual: "
    } else {
        ""
    };
    Some(MainFinding {
        title: format!("{state}{}", clip(&title, MAX_FINDING_CHARS)),
        has_fixed_cause: Outlook::of(&answer) == Outlook::SomeAreFixed,
    })
}

fn page(session: &Session, rows: &[QueriedRow<'_>], uncovered: &[Uncovered<'_>]) -> Page {
    let mut page = Page::new();
    if rows.is_empty() {
        let none = match session.scope {
            Scope::AllNamespaces => "No queues in this cluster.".into(),
            Scope::Namespace => {
                format!(
                    "No queues in namespace {}. Add -A to list all namespaces.",
                    session.cluster.namespace
                )
            }
        };
        let create = session.cluster.command(queue_list::CREATE_COMMAND);
        page.text(format!(
            "{none} To create them for your groups:\n  {create}"
        ));
    } else {
        page.table(table(session, rows));
    }
    if rows
        .iter()
        .flat_map(|row| &row.finding)
        .any(|finding| finding.has_fixed_cause)
    {
        let command = match session.scope {
            Scope::AllNamespaces => {
                format!("kubectl redrive replay --fixed -A{}", session.cluster.flags)
            }
            Scope::Namespace => session.cluster.command("replay --fixed"),
        };
        page.text(format!("{SEND_FIXED}:   {command}"));
    }
    add_freshness(&mut page, &session.cluster, rows);
    if !session.printer.no_headers && rows.iter().any(|row| row.view.failing() == "?") {
        page.text("FAILING is ? where there is too little traffic to judge.");
    }
    if rows
        .iter()
        .any(|row| row.cause.is_none() && row.has_cause() && row.liveness != Liveness::Silent)
    {
        page.text("? marks a cause that this list could not count quickly. Use show to see it.");
    }
    for row in rows {
        add_problems(
            &mut page,
            &session.cluster.in_namespace(row.queue().namespace()),
            row,
        );
    }
    for row in rows {
        add_stale_replay(
            &mut page,
            &session.cluster.in_namespace(row.queue().namespace()),
            row,
        );
    }
    for groups in uncovered {
        let warning = format!(
            "{}, so failed messages are lost: {}.",
            groups.headline(),
            sanitize(&groups.list())
        );
        let command = session
            .cluster
            .in_namespace(groups.like.namespace())
            .command(&groups.command());
        page.blank_line()
            .colored(Tone::Bad, warning)
            .text(format!("  {command}"));
    }
    page
}

fn table(session: &Session, rows: &[QueriedRow<'_>]) -> Table {
    // Scripts get the released columns, in their positions.
    let is_for_person = !session.printer.no_headers;
    let has_details = !is_for_person || session.printer.is_wide();
    let columns = [
        Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces),
        Name("QUEUE"),
        Number("OPEN"),
        Number("FAILING").only_if(is_for_person && session.cluster.is_watched()),
        Name("STATE").only_if(is_for_person && session.cluster.is_watched()),
        Optional("OLDEST").only_if(has_details),
        if rows.iter().any(|row| row.finding.is_some()) {
            Text("MAIN CAUSE")
        } else {
            Optional("MAIN CAUSE")
        },
        Text("LAST REPLAY").only_if(has_details),
        Text("AUTO REPLAY")
            .only_if(has_details && rows.iter().any(|row| row.view.summary.auto_replay.is_on)),
        Wide("KIND").only_if(rows.iter().any(|row| row.queue().id().is_consumer_group())),
        Wide("GROUP"),
        Wide("TOPIC"),
    ];
    Table::new(
        columns,
        rows.iter()
            .map(|row| row.cells(Timestamp::now(), session.printer.words())),
        session.printer.is_wide(),
    )
}

fn add_freshness(page: &mut Page, cluster: &Cluster, rows: &[QueriedRow<'_>]) {
    if let Some(row) = rows.iter().find(|row| row.liveness == Liveness::Silent) {
        let check = cluster
            .in_namespace(row.queue().namespace())
            .command("check");
        let warning =
            format!("The operator is not responding, so these numbers may be stale.\n  {check}");
        page.blank_line().colored(Tone::Warning, warning);
    } else if rows.iter().any(|row| row.view.is_provisional()) {
        page.blank_line()
            .text("A number with ~ is provisional: the operator is still counting.");
    }
}

fn add_problems(page: &mut Page, cluster: &Cluster, row: &QueriedRow<'_>) {
    let parts = row.view.other_parts();
    let uncounted = row.view.uncounted();
    let notices = Vec::from_iter(row.view.pause.iter().chain(&row.view.notice));
    if notices.is_empty() && parts.is_empty() && uncounted.is_none() {
        return;
    }
    let name = match cluster.namespace.as_str() {
        "" => row.queue().id().label(),
        namespace => format!("{namespace}/{}", row.queue().id().label()),
    };
    page.blank_line();
    for notice in notices {
        page.colored(
            Tone::of(notice),
            format!(
                "{name}: {}. {}",
                notice.title,
                cluster.with_connection_flags(&notice.text)
            ),
        );
    }
    if let Some(uncounted) = uncounted {
        page.text(format!("{name}: {uncounted}"));
    }
    if !parts.is_empty() {
        page.colored(
            Tone::Warning,
            format!(
                "{name} needs attention: {} among its open messages.",
                parts.join(" and ")
            ),
        );
    }
    page.text(format!(
        "  {}",
        cluster.command(&format!("show {}", row.queue().id()))
    ));
}

fn add_stale_replay(page: &mut Page, cluster: &Cluster, row: &QueriedRow<'_>) {
    let quiet = row
        .view
        .replay
        .filter(|replay| stale::is_quiet(replay, status::idle_time(replay, Timestamp::now())));
    let Some(warning) = quiet.and_then(|replay| stale::warning(cluster, replay, row.liveness))
    else {
        return;
    };
    page.blank_line().colored(
        Tone::Warning,
        format!(
            "The replay of {}/{}: {warning}",
            cluster.namespace,
            row.queue().id().label()
        ),
    );
}

impl QueriedRow<'_> {
    fn queue(&self) -> &QueueView {
        self.view.summary.queue
    }

    fn has_cause(&self) -> bool {
        self.view
            .summary
            .open
            .as_ref()
            .is_some_and(|open| open.messages > open.unconfirmed)
    }

    fn cells(&self, now: Timestamp, words: Words) -> [String; 12] {
        let (queue, summary) = (self.queue(), &self.view.summary);
        let mark = if self.view.is_provisional() { "~" } else { "" };
        let cause = match &self.cause {
            Some(group) => causes::group_keyword(queue, group),
            None if self.has_cause() => "?",
            None => "-",
        };
        [
            queue.namespace().into(),
            queue.id().label(),
            format!("{mark}{}", summary.count()),
            self.view.failing().into(),
            self.view.state.clone(),
            or_dash(
                summary
                    .open
                    .as_ref()
                    .and_then(|open| open.oldest_time)
                    .map(|time| age(time, now)),
            ),
            self.finding
                .as_ref()
                .map_or(cause, |finding| &finding.title)
                .into(),
            or_dash(
                self.view
                    .replay
                    .map(|replay| last_replay(replay, now, words)),
            ),
            summary.auto_replay_cell(),
            queue.id().kind.to_string(),
            queue.group_id().into(),
            or_dash(queue.topic()),
        ]
    }

    fn data(&self) -> Value {
        let (queue, open) = (self.queue(), self.view.summary.open.as_ref());
        let (cause, exception) = match &self.cause {
            Some(group) if !queue.id().is_consumer_group() => (Some(group.cause), None),
            Some(group) if !group.error.is_empty() => (None, Some(&group.error)),
            _ => (None, None),
        };
        json!({
            "namespace": queue.namespace(),
            "kind": queue.id().kind,
            "name": queue.name(),
            "open": open.map(|open| open.messages),
            "unconfirmed": open.map(|open| open.unconfirmed),
            "lost": open.map(|open| open.lost),
            "unsettled": open.map(|open| open.uncounted.unsettled),
            "heldBack": open.map(|open| open.uncounted.held_back),
            "unowned": open.map(|open| open.uncounted.unowned),
            "expired": open.map(|open| open.uncounted.expired),
            "missing": open.map(|open| open.uncounted.missing),
            "parked": queue.auto_replay_policy().map(|_| open.map_or(queue.parked_count(), OpenSummary::parked)),
            "failingPercent": queue.failure_rate().and_then(|rate| rate.percent),
            "failingSince": queue.failing_since().map(exact_time),
            "freshness": open.map(|open| open.freshness),
            "mainCause": cause,
            "mainException": exception,
            "queue": queue.to_json(),
            "lastReplay": self.view.replay.map(object_json),
        })
    }
}

fn last_replay(replay: &DLQReplay, now: Timestamp, words: Words) -> String {
    match replay
        .status
        .as_ref()
        .and_then(|status| status.completion_time.as_ref())
    {
        Some(ended) => format!(
            "{}, {}",
            summary::brief_in(replay, words),
            ago(ended.0, now)
        ),
        None => summary::brief_in(replay, words),
    }
}
