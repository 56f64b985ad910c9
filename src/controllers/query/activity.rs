//! Answers `spec.activity` from the ledger: who replayed or dismissed what. Pure.

use super::error::QueryError;
use super::page::{Page, first_ranges, fit};
use super::snapshot::Snapshot;
use super::time;
use crate::api::Action;
use crate::api::dlq_query::{
    Activity, ActivityAnswer, ActivityEdit, ActivityEnd, ActivityQuestion, DEFAULT_LIMIT, Recipient,
};
use crate::kafka::offset_set::by_partition::count;
use crate::ledger::{Edit, End, ReplayHistory, Start};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The cursor is the UID of the next replay.
pub fn answer(
    snapshot: &Snapshot<'_>,
    request: &ActivityQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let mut replays: Vec<_> = snapshot.replays().collect();
    replays.sort_by_key(|(start, _)| Reverse(start.at));
    let first = match &request.cursor {
        Some(uid) => replays.iter().position(|(start, _)| start.uid == *uid).ok_or(QueryError::InvalidCursor)?,
        None => 0,
    };
    let replays = &replays[first..];
    fit(recipient, replays.len().min(request.limit.unwrap_or(DEFAULT_LIMIT) as usize), |rows| Page {
        answer: ActivityAnswer { replays: replays[..rows].iter().map(|(start, replay)| row(start, replay)).collect() },
        cursor: replays.get(rows).map(|(start, _)| start.uid.clone()),
        scanned: rows as i64,
        remaining: (replays.len() - rows) as i64,
    })
}

fn row(start: &Start, replay: &ReplayHistory) -> Activity {
    let targets: BTreeSet<_> = replay.sent_moves().map(|(entry, ..)| &entry.target.topic).collect();
    let (offsets, offsets_complete) = first_ranges(&start.selected);
    Activity {
        namespace: start.namespace.clone(),
        name: start.name.clone(),
        uid: start.uid.clone(),
        action: if start.dismisses { Action::Dismiss } else { Action::Replay },
        by: start.requested_by.clone(),
        automatic: start.automatic,
        reason: start.reason.clone(),
        started_at: time(start.at),
        targets: targets.into_iter().cloned().collect(),
        selected: count(&start.selected),
        sent: count(&replay.sent()),
        dismissed: count(&replay.dismissed()),
        offsets,
        offsets_complete,
        edit: start.edit.clone().map(|Edit { by, digest, description, changed }| ActivityEdit {
            by,
            digest,
            description,
            changed,
        }),
        end: replay.end.clone().map(|End { at, reason, message, counts, .. }| ActivityEnd {
            at: time(at),
            reason,
            message,
            counts,
        }),
    }
}
