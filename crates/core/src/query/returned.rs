//! Traces a returned dead letter back to the dead letter that its message was replayed from.

use super::error::QueryError;
use super::snapshot::Snapshot;
use crate::kafka::Coordinates;
use crate::ledger::{Move, ReplayHistory};
use crate::scan::scanner::incremental::{IncrementalScanner, ResolvedMessage};
use std::collections::{BTreeMap, BTreeSet};

pub fn moves(replay: &ReplayHistory) -> impl Iterator<Item = &Move> {
    replay.sent_moves().chain(replay.uncertain_moves())
}

/// The dead letter whose message the replay wrote at `target`.
pub fn dead_letter_sent_to(
    snapshot: &Snapshot<'_>,
    replay: &ReplayHistory,
    target: &Coordinates,
) -> Option<Coordinates> {
    moves(replay)
        .filter(|sent| sent.target == target.topic_partition())
        .find_map(|sent| {
            Some(snapshot.coordinates(sent.dlq_partition, sent.dead_letter_sent_to(target.offset)?))
        })
}

/// Keeps only the dead letters that really returned from the replay, among those that name an
/// offset it wrote. In a recreated topic another message may have failed at that offset, so the
/// embedded payload must match that of the replayed dead letter.
pub async fn confirm<T>(
    snapshot: &Snapshot<'_>,
    scanner: &mut IncrementalScanner<'_>,
    replay: &ReplayHistory,
    resolved: &mut [Option<ResolvedMessage<T>>],
) -> Result<(), QueryError> {
    let is_certain = |resolved: &ResolvedMessage<T>| !resolved.message.source_id.is_nil();
    let origin = |resolved: &ResolvedMessage<T>| {
        dead_letter_sent_to(
            snapshot,
            replay,
            resolved.message.dead_letter.source.record(),
        )
    };
    let origins: BTreeSet<_> = resolved
        .iter()
        .flatten()
        .filter(|message| !is_certain(message))
        .filter_map(origin)
        .collect();
    let origins = Vec::from_iter(origins);
    let sent = scanner.resolve(&origins, |_| ()).await?;
    let fingerprints: BTreeMap<_, _> = origins
        .iter()
        .zip(sent)
        .filter_map(|(at, message)| Some((at, message?.message.embedded?)))
        .collect();
    let has_same_payload = |message: &ResolvedMessage<T>| {
        origin(message)
            .and_then(|at| fingerprints.get(&at))
            .is_some_and(|sent| message.message.embedded == Some(*sent))
    };
    for slot in resolved {
        slot.take_if(|message| !is_certain(message) && !has_same_payload(message));
    }
    Ok(())
}
