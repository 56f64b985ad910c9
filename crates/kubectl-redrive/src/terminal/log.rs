//! The `log` command. It reads the ledger, which also covers replays whose objects were deleted.

use super::{Exit, Session, or_dash};
use crate::api::{Cluster, QueueView, Scope, status};
use crate::args::TypedName;
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Stream, Table};
use crate::views::text::ago;
use crate::views::{edit, summary};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use redrive_api::QueueKind;
use redrive_api::dlq_query::{Activity, ActivityQuestion};
use serde::{Serialize, Serializer};
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BTreeSet;

const MAX_CONCURRENT_QUERIES: usize = 8;

#[derive(Serialize)]
struct Entry {
    queue: String,
    #[serde(rename = "queueKind")]
    queue_kind: QueueKind,
    #[serde(skip)]
    queue_label: String,
    /// Taken from the DLQReplay if it still exists, because the ledger misses messages that settle or return after the
    /// end.
    #[serde(serialize_with = "serialize_outcome")]
    outcome: String,
    #[serde(flatten)]
    activity: Activity,
}

fn serialize_outcome<S: Serializer>(brief: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&summary::json_outcome(brief))
}

pub async fn log(session: &Session, queue: Option<&TypedName>, limit: u16) -> Result<Exit, Failure> {
    let queues = match queue {
        Some(name) => vec![session.cluster.find_queue(name).await?],
        None => session.cluster.queues(session.scope).await?,
    };
    if queues.is_empty() && session.scope == Scope::Namespace {
        session.cluster.ensure_namespace_exists().await?;
    }
    let (mut entries, exit) = read_ledgers(&session.cluster, &queues, i32::from(limit) + 1).await?;
    // Two queues on one topic and group read the same history.
    let mut seen = BTreeSet::new();
    entries.retain(|entry| seen.insert(entry.activity.uid.clone()));
    entries.sort_by_key(|entry| Reverse(entry.activity.started_at.0));
    let mut page = Page::new();
    let has_more = entries.len() > limit.into();
    entries.truncate(limit.into());
    for replay in session.cluster.replays(session.scope).await? {
        let is_same_replay = |entry: &&mut Entry| replay.metadata.uid.as_ref() == Some(&entry.activity.uid);
        entries.iter_mut().filter(is_same_replay).for_each(|entry| entry.outcome = summary::brief(&replay));
    }
    if !entries.is_empty() {
        page.table(table(session, &entries, queues.len() > 1));
    } else if exit == Exit::Success {
        page.text("No replays or dismissals yet.");
    }
    if has_more {
        page.text("To see older entries, increase --limit.");
    }
    let names = entries.iter().map(|entry| format!("dlqreplay.redrive.dev/{}", entry.activity.name));
    session.printer.print(&page, &json!({"items": entries, "more": has_more}), names)?;
    Ok(exit)
}

/// Reads each queue's ledger. A failing queue is reported on stderr and does not hide the others.
async fn read_ledgers(cluster: &Cluster, queues: &[QueueView], limit: i32) -> Result<(Vec<Entry>, Exit), Failure> {
    let query = async |queue: &QueueView| {
        let question = ActivityQuestion { limit: Some(limit), ..ActivityQuestion::default() };
        (queue.id().clone(), cluster.in_namespace(queue.namespace()).query(queue.id(), question).await)
    };
    let mut answers = stream::iter(queues.iter().map(&query)).buffered(MAX_CONCURRENT_QUERIES);
    let mut entries = Vec::new();
    let mut exit = Exit::Success;
    while let Some((queue, answer)) = answers.next().await {
        match answer {
            Ok(answer) => entries.extend(answer.replays.into_iter().map(|activity| Entry {
                queue: queue.name.clone(),
                queue_kind: queue.kind,
                queue_label: queue.label(),
                outcome: summary::brief_from_ledger(&activity),
                activity,
            })),
            Err(failure) => {
                Stream::Err.show(Page::new().text(format!("Could not read the log of {queue}. {failure}")))?;
                exit = Exit::Error;
            }
        }
    }
    Ok((entries, exit))
}

fn table(session: &Session, entries: &[Entry], has_several_queues: bool) -> Table {
    let namespace = Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces);
    let queue = Optional("QUEUE").only_if(has_several_queues);
    let columns = [
        namespace,
        Name("REPLAY"),
        Optional("BY"),
        Optional("WHEN"),
        Name("RESULT"),
        Optional("REASON"),
        queue,
        Wide("TO"),
        Wide("EDIT").only_if(entries.iter().any(|entry| entry.activity.edit.is_some())),
    ];
    let row = |Entry { queue_label, outcome, activity, .. }: &Entry| {
        [
            activity.namespace.clone(),
            activity.name.clone(),
            or_dash(status::recorded_requester(activity)),
            ago(activity.started_at.0, Timestamp::now()),
            if activity.edit.is_some() { format!("{outcome} (edited)") } else { outcome.clone() },
            or_dash(activity.reason.as_ref()),
            queue_label.clone(),
            activity.targets.join(","),
            or_dash(activity.edit.as_ref().map(edit::recorded)),
        ]
    };
    Table::new(columns, entries.iter().map(row), session.printer.is_wide())
}
