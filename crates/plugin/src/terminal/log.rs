//! The `log` command. It reads the ledger, which also covers replays whose objects were deleted.

use super::output::Printer;
use super::{Exit, Session, or_dash};
use crate::api::{Cluster, QueueId, QueueView, Scope, sanitize};
use crate::args::TypedName;
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Stream, Table};
use crate::views::{
    activity::{self, ActivityRow},
    run_totals, summary,
    text::{ago, short_user},
};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use redrive_api::dlq_query::{Activity, ActivityAnswer, ActivityQuestion, ExpiredRuns};
use serde_json::{Value, json};

const MAX_CONCURRENT_QUERIES: usize = 8;
/// A row can stand for many automatic runs, so this many are read for it: from one queue, and from
/// all together.
const RUNS_PER_ROW: usize = 100;
const RUNS_PER_ROW_OF_ALL: usize = 500;

struct LogEntry {
    row: ActivityRow,
    queue: QueueId,
    recorded: Activity,
}

pub async fn log(
    session: &Session,
    queue: Option<&TypedName>,
    limit: u16,
) -> Result<Exit, Failure> {
    let queues = match queue {
        Some(name) => vec![session.cluster.find_queue(name).await?],
        None => session.cluster.queues(session.scope).await?,
    };
    if queues.is_empty() && session.scope == Scope::Namespace {
        session.cluster.ensure_namespace_exists().await?;
    }
    let folds = session.printer.output.is_none() && !session.printer.no_headers;
    let limit_of = |queue: &QueueView| {
        let runs_per_row = if folds && queue.auto_replay_policy().is_some() {
            (RUNS_PER_ROW_OF_ALL / queues.len()).clamp(1, RUNS_PER_ROW)
        } else {
            1
        };
        usize::from(limit) * runs_per_row + 1
    };
    let (answers, exit) = read_ledgers(&session.cluster, &queues, limit_of).await?;
    let is_partial = answers
        .iter()
        .any(|(queue, answer)| answer.replays.len() >= limit_of(queue));
    let replays = session.cluster.replays(session.scope).await?;
    let mut entries = Vec::new();
    let mut expired = Vec::new();
    for (queue, answer) in answers {
        entries.extend(answer.replays.into_iter().map(|recorded| LogEntry {
            row: ActivityRow::from_ledger(&recorded, queue.id().label(), &replays),
            queue: queue.id().clone(),
            recorded,
        }));
        expired.extend(answer.expired_runs.map(|runs| (queue, runs)));
    }
    for queue in &queues {
        let own = replays.iter().filter(|replay| queue.owns(replay));
        entries.extend(own.filter_map(|pause| {
            Some(LogEntry {
                recorded: activity::entry_of_pause(pause)?,
                row: ActivityRow::from_replay(pause, queue.id().label()),
                queue: queue.id().clone(),
            })
        }));
    }
    activity::arrange(&mut entries, |entry| &entry.row);
    if folds {
        entries = run_totals::fold(entries, |entry| &mut entry.row);
    }
    let has_more = is_partial || entries.len() > limit.into();
    entries.truncate(limit.into());

    let mut page = Page::new();
    if !entries.is_empty() {
        page.table(table(session, &entries, queues.len() > 1));
        if !session.printer.no_headers {
            for entry in entries.iter() {
                add_review(&mut page, &entry.row);
            }
        }
    } else if exit == Exit::Success && expired.is_empty() {
        page.text(activity::NO_ACTIVITY);
    }
    if entries.iter().any(|entry| entry.row.is_folded()) {
        page.text("To list each automatic run and see every column, add -o wide.");
    }
    if has_more {
        page.text("To see older entries, increase --limit.");
    } else if !session.printer.no_headers {
        for (queue, runs) in &expired {
            page.text(activity::expired_note(&queue.id().label(), runs));
        }
    }

    let mut data =
        json!({"items": entries.iter().map(LogEntry::data).collect::<Value>(), "more": has_more});
    if !expired.is_empty() {
        data["expiredRuns"] = expired
            .iter()
            .map(|(queue, runs)| expired_data(queue, runs))
            .collect();
    }
    let names = entries
        .iter()
        .map(|entry| format!("dlqreplay.redrive.dev/{}", entry.row.name));
    session.printer.print(&page, &data, names)?;
    Ok(exit)
}

fn expired_data(queue: &QueueView, runs: &ExpiredRuns) -> Value {
    let mut data = json!(runs);
    data["namespace"] = queue.namespace().into();
    data["queue"] = json!(queue.id().name);
    data["queueKind"] = json!(queue.id().kind);
    data
}

/// Reads each queue's ledger. A failing queue is reported on stderr and does not hide the others.
async fn read_ledgers<'q>(
    cluster: &Cluster,
    queues: &'q [QueueView],
    limit_of: impl Fn(&QueueView) -> usize,
) -> Result<(Vec<(&'q QueueView, ActivityAnswer)>, Exit), Failure> {
    let query = async |queue: &'q QueueView| {
        let question = ActivityQuestion {
            limit: Some(limit_of(queue) as i32),
            ..ActivityQuestion::default()
        };
        (
            queue,
            cluster
                .in_namespace(queue.namespace())
                .query(queue.id(), question)
                .await,
        )
    };
    // Nothing can have been replayed from a topic that has never existed.
    let with_topic = queues.iter().filter(|queue| !queue.awaits_topic());
    let mut answers = stream::iter(with_topic.map(&query)).buffered(MAX_CONCURRENT_QUERIES);
    let mut entries = Vec::new();
    let mut exit = Exit::Success;
    while let Some((queue, answer)) = answers.next().await {
        match answer {
            Ok(answer) => entries.push((queue, answer)),
            Err(failure) => {
                Stream::Err.show(Page::new().text(format!(
                    "Could not read the log of {}. {failure}",
                    queue.id()
                )))?;
                exit = Exit::Error;
            }
        }
    }
    Ok((entries, exit))
}

fn table(session: &Session, entries: &[LogEntry], has_several_queues: bool) -> Table {
    let namespace = Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces);
    let queue = Optional("QUEUE").only_if(has_several_queues);
    let is_wide = session.printer.is_wide();
    let columns = [
        namespace,
        Name("REPLAY"),
        Name("STARTED BY"),
        Name("APPROVED BY").only_if(entries.iter().any(|entry| entry.row.approved_by.is_some())),
        Name("WHEN"),
        Name("RESULT"),
        Name("REASON"),
        queue,
        Wide("TO"),
        Wide("EDIT").only_if(entries.iter().any(|entry| entry.row.edit.is_some())),
    ];
    Table::new(
        columns,
        entries
            .iter()
            .map(|entry| entry.cells(session.printer, has_several_queues)),
        is_wide,
    )
}

/// Adds an approver's answer with the request's reason and rules, which are too long for the table.
fn add_review(page: &mut Page, row: &ActivityRow) {
    let answer = match (&row.declined, &row.approved_by) {
        (Some(declined), _) => declined.to_string(),
        (None, Some(approver)) if !row.rules.is_empty() || row.reason.is_some() => {
            format!("approved by {approver}")
        }
        _ => return,
    };
    let reason = row
        .reason
        .as_ref()
        .map(|reason| format!(" (\"{reason}\")"))
        .unwrap_or_default();
    page.blank_line()
        .text(sanitize(&format!("{}{reason} was {answer}", row.name)));
    for rule in &row.rules {
        page.verbatim(format!("  {}", sanitize(rule)));
    }
}

impl LogEntry {
    fn cells(&self, printer: Printer, has_several_queues: bool) -> [String; 10] {
        let (row, is_wide) = (&self.row, printer.is_wide());
        let outcome = if printer.no_headers {
            &row.outcome_for_scripts
        } else {
            &row.outcome
        };
        let user = |name: &Option<String>| {
            or_dash(
                name.as_deref()
                    .map(|name| if is_wide { name } else { short_user(name) }),
            )
        };
        // The name of a replay begins with its queue, whose column is the first to be dropped.
        let name = if row.is_folded() && has_several_queues {
            format!("{} of {}", row.name, self.queue.name)
        } else {
            row.name.clone()
        };

        [
            row.namespace.clone(),
            name,
            user(&row.by),
            user(&row.approved_by),
            or_dash(row.started.map(|time| ago(time, Timestamp::now()))),
            if row.edit.is_some() {
                format!("{outcome} (edited)")
            } else {
                outcome.clone()
            },
            or_dash(row.reason.as_ref()),
            row.queue.clone(),
            self.recorded.targets.join(","),
            or_dash(row.edit.as_ref()),
        ]
    }

    fn data(&self) -> Value {
        let mut data = json!(self.recorded);
        data["queue"] = json!(self.queue.name);
        data["queueKind"] = json!(self.queue.kind);
        data["outcome"] = json!(summary::json_outcome(&self.row.outcome_for_scripts));
        data
    }
}
