//! Answers `spec.activity` from the ledger: who replayed or dismissed what.

use super::error::QueryError;
use super::page::{Contents, Page, first_ranges, fit};
use super::snapshot::Snapshot;
use super::time;
use crate::api::dlq_query::{
    Activity, ActivityAnswer, ActivityEdit, ActivityEnd, ActivityQuestion, DEFAULT_LIMIT,
    ExpiredRuns, Recipient,
};
use crate::api::{Action, Declined};
use crate::error::ScanError;
use crate::ledger::{Edit, End, RunTotals, StartedReplay};
use std::collections::BTreeSet;

/// The cursor is the UID of the next replay.
pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &ActivityQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let first = match &request.cursor {
        Some(uid) => Some(snapshot.replay(uid).await.map_err(|error| match error {
            QueryError::ReplayNotFound(_) => QueryError::InvalidCursor,
            other => other,
        })?),
        None => None,
    };
    let limit = request.limit.unwrap_or(DEFAULT_LIMIT) as usize;
    let page = snapshot
        .past
        .history
        .page(snapshot.scope.group, first.as_ref(), limit + 1)
        .await;
    let (replays, total) = page.map_err(ScanError::from)?;
    let totals = snapshot
        .past
        .history
        .digest
        .totals
        .get(snapshot.scope.group);
    fit(recipient, total.min(limit), |rows| Page {
        answer: ActivityAnswer {
            replays: replays[..rows].iter().map(row).collect(),
            expired_runs: totals.map(expired_runs),
        },
        cursor: replays.get(rows).map(|replay| replay.start().uid.clone()),
        scanned: rows as i64,
        remaining: (total - rows) as i64,
        contents: Contents::default(),
    })
}

fn expired_runs(totals: &RunTotals) -> ExpiredRuns {
    ExpiredRuns {
        runs: totals.runs,
        sent: totals.sent,
        first_started_at: time(totals.first_start),
        last_started_at: time(totals.last_start),
    }
}

pub fn edit(
    Edit {
        by,
        digest,
        description,
        changed,
        paths,
        rules,
    }: Edit,
) -> ActivityEdit {
    ActivityEdit {
        by,
        digest,
        description,
        changed,
        paths,
        rules,
    }
}

fn row(replay: &StartedReplay) -> Activity {
    let start = replay.start();
    let targets: BTreeSet<_> = replay
        .sent_moves()
        .map(|entry| &entry.target.topic)
        .collect();
    let (offsets, offsets_complete) = first_ranges(&start.selected);
    Activity {
        namespace: start.namespace.clone(),
        name: start.name.clone(),
        uid: start.uid.clone(),
        action: if start.dismisses {
            Action::Dismiss
        } else {
            Action::Replay
        },
        by: start.requested_by.clone(),
        approved_by: start.approved_by.clone(),
        declined: start.declined.clone().map(|declined| Declined {
            by: declined.by,
            reason: declined.reason,
        }),
        automatic: start.automatic,
        reason: start.reason.clone(),
        started_at: time(start.at),
        targets: targets.into_iter().cloned().collect(),
        selected: start
            .declined
            .as_ref()
            .map_or(start.selected.count(), |declined| declined.messages),
        sent: replay.sent().count(),
        processed: replay.processed(),
        dismissed: replay.dismissed().count(),
        reopened: start.reopens.then(|| replay.reopened().count()),
        offsets,
        offsets_complete,
        edit: start.edit.clone().map(edit),
        end: replay.end.clone().map(
            |End {
                 at,
                 reason,
                 message,
                 counts,
                 canceled_by,
                 ..
             }| ActivityEnd {
                at: time(at),
                reason,
                message,
                counts,
                by: canceled_by,
            },
        ),
    }
}
