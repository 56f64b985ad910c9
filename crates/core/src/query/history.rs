//! Follows a message through the ledger and the dead-letter topic. A message is found by its
//! origin, because a replay may have sent it to any topic.

use super::error::QueryError;
use super::ordered_scan::OrderedScan;
use super::returned::moves;
use super::snapshot::Snapshot;
use super::view::record_location;
use super::{activity, time};
use crate::api::dlq_query::{
    Failed, HistoryEntry, Order, RecordLocation, Request, SendOutcome, Sent,
};
use crate::api::{MAX_QUOTED_CHARS, Selection, SourceRanges, clip};
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::dead_letter::DeadLetterId;
use crate::ledger::{Dismissed, Position, Start, StartedReplay, Verdict};
use crate::message::{Message, State};
use crate::past::Past;
use crate::scan::scanner::incremental::IncrementalScanner;
use std::collections::BTreeMap;

/// Limits the replays in a history, and the failures after the last, so that it fits a page.
const MAX_ENTRIES: usize = 40;

pub struct MessageHistory {
    pub entries: Vec<HistoryEntry>,
    pub is_complete: bool,
}

/// `dead_letters` holds the message's own dead letter and those that are known to have led to it.
pub async fn read(
    snapshot: &Snapshot<'_>,
    scanner: &mut IncrementalScanner<'_>,
    message: &Message,
    mut dead_letters: PartitionSets,
) -> Result<MessageHistory, QueryError> {
    let origin = message.identity();
    let history = &snapshot.past.history;
    let candidates = history.candidates_for_message(&dead_letters, origin).await;
    let mut actions = Vec::new();
    let mut last_send = None;
    for replay in candidates.map_err(ScanError::from)? {
        if !replay.is_for_group(snapshot.scope.group) {
            continue;
        }
        let seen = history
            .truncations
            .surviving(replay.start().at, dead_letters.clone());
        let Some((entry, sent)) = action(&replay, &seen, origin) else {
            continue;
        };
        actions.push(entry);
        if let Some(sent) = sent {
            sent.add_to(&mut dead_letters);
            last_send = Some(replay);
        }
    }
    let left_out = actions
        .drain(..actions.len().saturating_sub(MAX_ENTRIES))
        .count();
    let mut offsets = Vec::new();
    for span in &snapshot.spans {
        let known = dead_letters
            .get(&span.partition)
            .map(|known| known.within(span.from, span.until));
        offsets.extend(
            known
                .unwrap_or_default()
                .iter()
                .map(|offset| snapshot.coordinates(span.partition, offset)),
        );
    }
    let offsets = &offsets[offsets.len().saturating_sub(MAX_ENTRIES)..];
    let mut failures: Vec<_> = scanner
        .resolve(offsets, |_| ())
        .await?
        .into_iter()
        .flatten()
        .map(|found| found.message)
        .collect();
    failures.push(message.clone());
    let is_searched = match last_send {
        Some(replay) => add_later_failures(snapshot, replay.start(), origin, &mut failures).await?,
        None => true,
    };
    Ok(MessageHistory {
        entries: arrange(&failures, actions),
        is_complete: is_searched && left_out == 0,
    })
}

/// Returns the send or the dismissal that closed a message.
pub fn closed_by(past: &Past, message: &Message) -> Option<HistoryEntry> {
    if !matches!(message.state, State::Sent | State::Dismissed) {
        return None;
    }

    let closing = message.action.as_ref()?;
    let own =
        PartitionSets::from_pairs([(message.dead_letter.partition, message.dead_letter.offset)]);
    action(
        &past.index.replay(&closing.replay)?,
        &own,
        message.identity(),
    )
    .map(|(entry, _)| entry)
}

/// Returns the last thing that was done with a message, through any of its dead letters.
pub async fn last_action(
    past: &Past,
    group: &str,
    message: &Message,
) -> Result<Option<(HistoryEntry, StartedReplay)>, ScanError> {
    let own =
        PartitionSets::from_pairs([(message.dead_letter.partition, message.dead_letter.offset)]);
    let mut last = None;
    for replay in past
        .history
        .candidates_for_message(&own, message.identity())
        .await?
    {
        let seen = past
            .history
            .truncations
            .surviving(replay.start().at, own.clone());
        if replay.is_for_group(group)
            && let Some((entry, _)) = action(&replay, &seen, message.identity())
        {
            last = Some((entry, replay));
        }
    }
    Ok(last)
}

/// Whether the message failed again under a new identity, as one without a position does.
pub fn has_returned_as_new(past: &Past, message: &Message) -> bool {
    !message.dead_letter.source.is_known()
        && matches!(closed_by(past, message), Some(HistoryEntry::Sent(sent)) if sent.outcome == SendOutcome::Returned)
}

/// The ledger names every dead letter that was sent, but a failure after the last send is only in
/// the dead-letter topic. Returns whether the search reached its end.
async fn add_later_failures(
    snapshot: &Snapshot<'_>,
    last_send: &Start,
    origin: Position<'_>,
    failures: &mut Vec<Message>,
) -> Result<bool, QueryError> {
    let address = SourceRanges {
        topic: origin.topic.into(),
        partition: origin.partition,
        ranges: origin.offset.to_string(),
    };
    let selection = Selection {
        source_offsets: vec![address],
        include_replayed: true,
        ..Selection::default()
    };
    let mut starts = Vec::new();
    for span in &snapshot.spans {
        let start = last_send
            .dead_letter_ends
            .get(&span.partition)
            .unwrap_or(&0);
        starts.push(format!("{}@{start}", span.partition));
    }
    let mut scan =
        OrderedScan::start(snapshot, &selection, Order::Oldest, Some(&starts.join(","))).await?;
    for _ in 0..MAX_ENTRIES {
        let Some(found) = scan.next().await? else {
            break;
        };
        // A recreated topic has other messages at the same address.
        if found.identity() == origin {
            failures.push(found);
        }
    }
    Ok(scan.is_finished())
}

/// Returns what the replay did with the message, and the dead letter that it sent.
fn action(
    replay: &StartedReplay,
    dead_letters: &PartitionSets,
    origin: Position<'_>,
) -> Option<(HistoryEntry, Option<DeadLetterId>)> {
    let dead_letters = &with_selected(replay.start(), dead_letters);
    if names(&replay.dismissed, dead_letters, origin) {
        return Some((HistoryEntry::Dismissed(request(replay.start())), None));
    }
    if names(&replay.reopened, dead_letters, origin) {
        return Some((HistoryEntry::Reopened(request(replay.start())), None));
    }

    for sent in moves(replay) {
        let known = dead_letters.get(&sent.dlq_partition);
        let by_dead_letter = known.and_then(|known| {
            known
                .iter()
                .find(|offset| sent.dlq_offsets.contains(*offset))
        });
        let by_origin = || {
            if origin.id.is_nil() {
                None
            } else {
                sent.dead_letter_of(origin)
            }
        };
        let Some(offset) = by_dead_letter.or_else(by_origin) else {
            continue;
        };
        let target = sent.target_of(offset).map(|offset| RecordLocation {
            topic: sent.target.topic.clone(),
            partition: sent.target.partition,
            offset,
        });
        return Some(send(replay, (sent.dlq_partition, offset), target));
    }

    let unlocated = replay
        .uncertain
        .iter()
        .find_map(|entry| first_shared(dead_letters, &entry.unlocated))?;
    Some(send(replay, unlocated, None))
}

/// Adds the dead letters that the replay selected in place of these duplicates.
fn with_selected(start: &Start, dead_letters: &PartitionSets) -> PartitionSets {
    let mut all = dead_letters.clone();
    for sibling in start.siblings.iter() {
        if sibling.is_duplicate && sibling.id.is_in(dead_letters) {
            sibling.selected.add_to(&mut all);
        }
    }
    all
}

/// Whether the entries of a dismissal or a reopening name the message.
fn names(entries: &[Dismissed], dead_letters: &PartitionSets, origin: Position<'_>) -> bool {
    let has_origin = entries
        .iter()
        .flat_map(|entry| &entry.dismissals)
        .any(|dismissal| {
            let (partition, offsets) = match &dismissal.origins {
                Some(origins) => (origins.partition(), &origins.offsets),
                None => (dismissal.source_partition(), &dismissal.source_offsets),
            };
            !origin.id.is_nil()
                && partition == origin.partition()
                && offsets.contains(origin.offset)
        });
    has_origin
        || entries
            .iter()
            .any(|entry| first_shared(dead_letters, &entry.dlq_offsets()).is_some())
}

fn first_shared(few: &PartitionSets, many: &PartitionSets) -> Option<(i32, i64)> {
    let mut pairs = few
        .iter()
        .flat_map(|(partition, offsets)| offsets.iter().map(|offset| (*partition, offset)));
    pairs.find(|(partition, offset)| many.contains(*partition, *offset))
}

fn send(
    replay: &StartedReplay,
    (partition, offset): (i32, i64),
    target: Option<RecordLocation>,
) -> (HistoryEntry, Option<DeadLetterId>) {
    let (outcome, processed_at) = match replay.verdict(partition, offset) {
        Verdict::Processed { at } => (SendOutcome::Processed, Some(time(at))),
        Verdict::NoFailureSeen => (SendOutcome::NoFailureSeen, None),
        Verdict::Returned => (SendOutcome::Returned, None),
        Verdict::Interrupted => (SendOutcome::Interrupted, None),
        Verdict::Unconfirmed => (SendOutcome::Unconfirmed, None),
        Verdict::Unsettled => (SendOutcome::Unsettled, None),
        Verdict::Unknown => (SendOutcome::Unknown, None),
    };
    let start = replay.start();
    let sent = Sent {
        request: request(start),
        target,
        edit: start.edit.clone().map(activity::edit),
        outcome,
        processed_at,
    };
    (
        HistoryEntry::Sent(sent),
        Some(DeadLetterId { partition, offset }),
    )
}

fn request(start: &Start) -> Request {
    Request {
        replay: start.name.clone(),
        by: start.requested_by.clone(),
        automatic: start.automatic,
        reason: start.reason.clone(),
        started_at: time(start.at),
    }
}

/// Puts each failure after the send that wrote its record, and the others first. Timestamps cannot
/// order them, because some applications give a dead letter that of its original.
fn arrange(failures: &[Message], actions: Vec<HistoryEntry>) -> Vec<HistoryEntry> {
    let mut remaining = BTreeMap::new();
    for Message {
        dead_letter,
        returned,
        ..
    } in failures
    {
        let failed_record = returned
            .as_ref()
            .map_or(dead_letter.source.stored_at(), |returned| &returned.record);
        let failure = Failed {
            dead_lettered_at: time(dead_letter.timestamp),
            partition: dead_letter.partition,
            offset: dead_letter.offset,
            source: record_location(failed_record),
            error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
            deliveries: dead_letter.deliveries,
        };
        remaining.insert(
            (
                dead_letter.timestamp,
                dead_letter.partition,
                dead_letter.offset,
            ),
            failure,
        );
    }
    let mut remaining: Vec<_> = remaining.into_values().collect();
    let mut entries = Vec::new();
    for mut action in actions {
        let mut returns = Vec::new();
        if let HistoryEntry::Sent(sent) = &mut action {
            returns.extend(
                remaining.extract_if(.., |failure| sent.target.as_ref() == Some(&failure.source)),
            );
            if !returns.is_empty() {
                sent.outcome = SendOutcome::Returned;
                sent.processed_at = None;
            }
        }
        entries.push(action);
        entries.extend(returns.into_iter().map(HistoryEntry::Failed));
    }
    remaining
        .into_iter()
        .map(HistoryEntry::Failed)
        .chain(entries)
        .collect()
}
