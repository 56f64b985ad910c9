//! From a dead letter that came back to the one that its message was sent by.

use super::error::QueryError;
use super::queue::Queue;
use crate::kafka::Coordinates;
use crate::ledger::{Move, ReplayHistory};
use crate::scan::scanner::incremental::{Opened, Stepwise};
use std::collections::{BTreeMap, BTreeSet};

pub fn moves(replay: &ReplayHistory) -> impl Iterator<Item = &Move> {
    replay.sent_moves().chain(replay.uncertain_moves()).map(|(of, ..)| of)
}

/// The dead letter whose message the replay has put there.
pub fn letter_sent_to(queue: &Queue<'_>, replay: &ReplayHistory, place: &Coordinates) -> Option<Coordinates> {
    moves(replay).filter(|of| of.target == place.topic_partition()).find_map(|of| {
        Some(queue.place(of.letter_partition, of.letters.nth(of.target_offsets.rank_of(place.offset)?)?))
    })
}

/// Of dead letters that name a place where the replay has sent to, leaves those that came back from it. Where the topic was made
/// anew, another message may have failed there since: the copy has to be that of the dead letter that was sent.
pub async fn confirm<T>(
    queue: &Queue<'_>,
    pass: &mut Stepwise<'_>,
    replay: &ReplayHistory,
    opened: &mut [Option<Opened<T>>],
) -> Result<(), QueryError> {
    let is_certain = |one: &Opened<T>| {
        queue.past.came_back(&one.letter).zip(replay.start.as_ref()).is_some_and(|(from, start)| from.uid == start.uid)
    };
    let sent_by = |one: &Opened<T>| letter_sent_to(queue, replay, &one.letter.source).filter(|_| one.found.replaced);
    let places: BTreeSet<_> = opened.iter().flatten().filter(|one| !is_certain(one)).filter_map(sent_by).collect();
    let places = Vec::from_iter(places);
    let sent = pass.open(&places, |_| ()).await?;
    let copies: BTreeMap<_, _> = places.iter().zip(sent).filter_map(|(place, one)| Some((place, one?.copy?))).collect();
    let is_same =
        |one: &Opened<T>| sent_by(one).and_then(|at| copies.get(&at)).is_some_and(|sent| one.copy == Some(*sent));
    for slot in opened {
        slot.take_if(|one| !is_certain(one) && !is_same(one));
    }
    Ok(())
}
