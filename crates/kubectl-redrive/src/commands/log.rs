//! Who replayed what. It is read from the ledger, which also knows replays whose objects are deleted.

use super::{Exit, Session, or_dash};
use crate::api::{Cluster, Scope};
use crate::failure::Failure;
use crate::format::summary;
use crate::format::terminal::{Column::*, Page, Stream, Table};
use crate::format::text::ago;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::ShareGroupDLQ;
use redrive_api::dlq_query::{Activity, ActivityQuestion};
use serde::Serialize;
use serde_json::json;
use std::cmp::Reverse;

const QUEUES_AT_A_TIME: usize = 8;

#[derive(Serialize)]
struct Entry {
    queue: String,
    /// By its object where that is still there: the ledger does not hear what settles or comes back after the end.
    outcome: String,
    #[serde(flatten)]
    activity: Activity,
}

pub async fn log(session: &Session, queue: Option<&str>, limit: u16) -> Result<Exit, Failure> {
    let queues = match queue {
        Some(name) => vec![session.cluster.queue(name).await?],
        None => session.cluster.queues(session.scope).await?,
    };
    let (mut entries, exit) = gather(&session.cluster, &queues, i32::from(limit) + 1).await?;
    entries.sort_by_key(|entry| Reverse(entry.activity.started_at.0));
    let (mut page, has_more) = (Page::new(), entries.len() > limit.into());
    entries.truncate(limit.into());
    for replay in session.cluster.replays(session.scope).await? {
        let is_it = |entry: &&mut Entry| replay.metadata.uid.as_ref() == Some(&entry.activity.uid);
        entries.iter_mut().filter(is_it).for_each(|entry| entry.outcome = summary::brief(&replay));
    }
    if !entries.is_empty() {
        page.table(table(session, &entries, queues.len() > 1));
    } else if exit == Exit::Good {
        page.text("Nothing was replayed or dismissed here yet.");
    }
    if has_more {
        page.text("There are older ones: raise --limit.");
    }
    let names = entries.iter().map(|entry| format!("dlqreplay.redrive.dev/{}", entry.activity.name));
    session.printer.print(&page, &json!({"items": entries, "more": has_more}), names)?;
    Ok(exit)
}

/// A queue that gives no answer is named, and does not hide the others.
async fn gather(cluster: &Cluster, queues: &[ShareGroupDLQ], limit: i32) -> Result<(Vec<Entry>, Exit), Failure> {
    let ask = async |queue: &ShareGroupDLQ| {
        let question = ActivityQuestion { limit: Some(limit), ..ActivityQuestion::default() };
        (queue.name_any(), cluster.beside(queue).ask(&queue.name_any(), question).await)
    };
    let mut answers = stream::iter(queues.iter().map(&ask)).buffered(QUEUES_AT_A_TIME);
    let (mut entries, mut exit) = (Vec::new(), Exit::Good);
    while let Some((queue, answer)) = answers.next().await {
        match answer {
            Ok(answer) => entries.extend(answer.replays.into_iter().map(|activity| Entry {
                queue: queue.clone(),
                outcome: summary::brief_activity(&activity),
                activity,
            })),
            Err(failure) => {
                Stream::Err.show(Page::new().text(format!("The log of {queue} is not shown. {failure}")))?;
                exit = Exit::Error;
            }
        }
    }
    Ok((entries, exit))
}

fn table(session: &Session, entries: &[Entry], has_queues: bool) -> Table {
    let namespace = Name("NAMESPACE").only_if(session.scope == Scope::AllNamespaces);
    let queue = Spare("QUEUE").only_if(has_queues);
    let columns =
        [namespace, Name("REPLAY"), Spare("BY"), Spare("WHEN"), Name("END"), Spare("REASON"), queue, Wide("TO")];
    let row = |Entry { queue, outcome, activity }: &Entry| {
        [
            activity.namespace.clone(),
            activity.name.clone(),
            or_dash(activity.by.as_ref()),
            ago(activity.started_at.0, Timestamp::now()),
            outcome.clone(),
            or_dash(activity.reason.as_ref()),
            queue.clone(),
            activity.targets.join(","),
        ]
    };
    Table::new(columns, entries.iter().map(row), session.printer.is_wide())
}
