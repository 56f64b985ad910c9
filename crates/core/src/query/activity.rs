//! Answers `spec.activity` from the ledger: who replayed or dismissed what. Pure.

use super::error::QueryError;
use super::page::{Page, first_ranges, fit};
use super::snapshot::Snapshot;
use super::time;
use crate::api::Action;
use crate::api::dlq_query::{
    Activity, ActivityAnswer, ActivityEdit, ActivityEnd, ActivityQuestion, DEFAULT_LIMIT, Recipient,
};
use crate::ledger::{Edit, End, StartedReplay};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The cursor is the UID of the next replay.
pub fn answer(
    snapshot: &Snapshot<'_>,
    request: &ActivityQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let history = &snapshot.past.history;
    let group = snapshot.scope.group;
    let find = |uid| history.started(uid).filter(|replay| replay.is_for_group(group)).ok_or(QueryError::InvalidCursor);
    let first = request.cursor.as_deref().map(find).transpose()?.as_ref().map(sort_key);
    let limit = request.limit.unwrap_or(DEFAULT_LIMIT) as usize;
    // Only the page and the replay after it are kept, because a queue can have any number of replays.
    let mut newest = BTreeMap::new();
    let mut total = 0;
    for replay in history.replays().filter(|replay| replay.is_for_group(group)) {
        let key = sort_key(&replay);
        if first.as_ref().is_none_or(|first| key >= *first) {
            total += 1;
            newest.insert(key, replay);
            if newest.len() > limit + 1 {
                newest.pop_last();
            }
        }
    }
    let replays: Vec<_> = newest.into_values().collect();
    fit(recipient, total.min(limit), |rows| Page {
        answer: ActivityAnswer { replays: replays[..rows].iter().map(row).collect() },
        cursor: replays.get(rows).map(|replay| replay.start().uid.clone()),
        scanned: rows as i64,
        remaining: (total - rows) as i64,
    })
}

/// Sorts the newest replay first.
fn sort_key(replay: &StartedReplay) -> (Reverse<i64>, String) {
    (Reverse(replay.start().at), replay.start().uid.clone())
}

pub fn edit(Edit { by, digest, description, changed }: Edit) -> ActivityEdit {
    ActivityEdit { by, digest, description, changed }
}

fn row(replay: &StartedReplay) -> Activity {
    let start = replay.start();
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
        selected: start.selected.count(),
        sent: replay.sent().count(),
        dismissed: replay.dismissed().count(),
        reopened: start.reopens.then(|| replay.reopened().count()),
        offsets,
        offsets_complete,
        edit: start.edit.clone().map(edit),
        end: replay.end.clone().map(|End { at, reason, message, counts, .. }| ActivityEnd {
            at: time(at),
            reason,
            message,
            counts,
        }),
    }
}
