//! Puts dead letters into origin order. They are read in the order in which they failed, which differs whenever a message was
//! redelivered first or has returned from a replay. Pure.
//!
//! A dead letter waits in memory only while one with a lower origin is still to come. If too many wait, the highest are put off to
//! another pass over the topic.

use super::dead_letters::PendingDeadLetter;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Up to this many dead letters simply wait for the end of the pass. More are read twice, first only to learn their origins.
const MAX_WITHOUT_SURVEY: u64 = 10_000;
const MAX_WAITING_BYTES: usize = 16 << 20;
/// The approximate memory of a waiting dead letter, without its topic name and headers.
const DEAD_LETTER_BYTES: usize = 300;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pass {
    /// Nothing is known about the origins that are still to come.
    Blind,
    Survey,
    Informed,
}

pub struct Reorder {
    pass: Pass,
    /// By the topic name and partition of the origin.
    lanes: BTreeMap<String, BTreeMap<i32, Lane>>,
    waiting_bytes: usize,
    max_bytes: usize,
    next_pass: PartitionSets,
}

/// One origin partition. Its numbers are those of `Position::sequence`.
#[derive(Default)]
struct Lane {
    /// The origins that have not been released.
    expected: OffsetSet,
    /// The dead letter's own position completes the key, because messages of two deleted topics can share a number.
    waiting: BTreeMap<(i64, i32, i64), PendingDeadLetter>,
    /// Everything from this origin on belongs to the next pass.
    put_off_from: Option<i64>,
}

impl Reorder {
    pub fn new(count: u64) -> Self {
        let pass = if count > MAX_WITHOUT_SURVEY { Pass::Survey } else { Pass::Blind };
        Self {
            pass,
            lanes: BTreeMap::new(),
            waiting_bytes: 0,
            max_bytes: MAX_WAITING_BYTES,
            next_pass: PartitionSets::new(),
        }
    }

    /// Takes the next dead letter that was read, and appends to `ready` whatever may be sent now.
    pub fn push(&mut self, pending: PendingDeadLetter, ready: &mut VecDeque<PendingDeadLetter>) {
        let Ok(parsed) = &pending.parsed else { return ready.push_back(pending) };
        let origin = parsed.dead_letter.origin();
        let sequence = origin.sequence();
        let partitions = match self.lanes.get_mut(origin.topic) {
            Some(partitions) => partitions,
            None => self.lanes.entry(origin.topic.to_owned()).or_default(),
        };
        let lane = partitions.entry(origin.partition).or_default();
        if self.pass == Pass::Survey || lane.put_off_from.is_some_and(|from| sequence >= from) {
            lane.expected.insert(sequence);
            self.next_pass.insert(pending.partition, pending.offset);
        } else if self.pass == Pass::Informed && lane.is_next(sequence) {
            lane.expected.remove(sequence);
            ready.push_back(pending);
            while let Some(next) = lane.pop_next() {
                self.waiting_bytes -= size(&next);
                ready.push_back(next);
            }
        } else {
            self.waiting_bytes += size(&pending);
            lane.waiting.insert((sequence, pending.partition, pending.offset), detached(pending));
            if self.waiting_bytes > self.max_bytes
                && let Some(((sequence, partition, offset), last)) = lane.waiting.pop_last()
            {
                self.waiting_bytes -= size(&last);
                lane.put_off_from = Some(sequence);
                self.next_pass.insert(partition, offset);
            }
        }
    }

    /// Releases everything that waits, because any lower origin that has not come was deleted. Returns the offsets to read next.
    pub fn end_pass(&mut self, ready: &mut VecDeque<PendingDeadLetter>) -> PartitionSets {
        if self.pass == Pass::Survey {
            self.pass = Pass::Informed;
            return std::mem::take(&mut self.next_pass);
        }
        let mut lanes = Vec::new();
        for lane in self.lanes.values_mut().flat_map(BTreeMap::values_mut) {
            lanes.push(std::mem::take(&mut lane.waiting).into_values());
            lane.expected =
                lane.put_off_from.take().map(|from| lane.expected.within(from, i64::MAX)).unwrap_or_default();
        }
        self.waiting_bytes = 0;
        interleave(lanes, ready);
        std::mem::take(&mut self.next_pass)
    }
}

impl Lane {
    fn is_next(&self, sequence: i64) -> bool {
        self.expected.first().is_none_or(|first| sequence <= first)
    }

    fn pop_next(&mut self) -> Option<PendingDeadLetter> {
        let (&(sequence, ..), _) = self.waiting.first_key_value()?;
        if !self.is_next(sequence) {
            return None;
        }
        self.expected.remove(sequence);
        self.waiting.pop_first().map(|(_, pending)| pending)
    }
}

/// Merges the lanes so that the oldest dead letter at the front of any lane goes first.
fn interleave(mut lanes: Vec<impl Iterator<Item = PendingDeadLetter>>, ready: &mut VecDeque<PendingDeadLetter>) {
    let key = |pending: &PendingDeadLetter| (pending.timestamp, pending.partition, pending.offset);
    let mut fronts = BTreeMap::new();
    for (index, lane) in lanes.iter_mut().enumerate() {
        fronts.extend(lane.next().map(|pending| (key(&pending), (index, pending))));
    }
    while let Some((_, (index, pending))) = fronts.pop_first() {
        ready.push_back(pending);
        fronts.extend(lanes[index].next().map(|pending| (key(&pending), (index, pending))));
    }
}

fn size(pending: &PendingDeadLetter) -> usize {
    let Ok(parsed) = &pending.parsed else { return DEAD_LETTER_BYTES };
    let headers: usize = parsed.dead_letter.error_headers.iter().map(|header| header.framed_size()).sum();
    DEAD_LETTER_BYTES + parsed.dead_letter.source.record().topic.len() + headers
}

/// Copies the headers, which share a buffer with those of dead letters that do not wait.
fn detached(mut pending: PendingDeadLetter) -> PendingDeadLetter {
    if let Ok(parsed) = &mut pending.parsed
        && parsed.dead_letter.error_headers.iter().next().is_some()
    {
        let dead_letter = Arc::make_mut(&mut parsed.dead_letter);
        dead_letter.error_headers = dead_letter.error_headers.iter().collect();
    }
    pending
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::dead_letters::ParsedDeadLetter;
    use crate::kafka::{Coordinates, TopicId};
    use crate::ledger::dead_letter::Source;
    use crate::scan::selected::SelectedDeadLetter;
    use proptest::prelude::*;

    /// Even origins are in one partition, and odd ones in another.
    fn pending(offset: i64, origin: i64) -> PendingDeadLetter {
        let source = Coordinates::new("orders", (origin % 2) as i32, origin);
        let dead_letter = Arc::new(SelectedDeadLetter::new(0, offset, Source::Known(source), TopicId::from_u128(1)));
        PendingDeadLetter {
            partition: 0,
            offset,
            timestamp: offset,
            parsed: Ok(ParsedDeadLetter { dead_letter, claim: Default::default() }),
        }
    }

    /// Returns the origins in the order of sending, and the most bytes that waited. The dead letter at offset `deleted` is gone
    /// after the first pass.
    fn send(origins: &[i64], mut reorder: Reorder, deleted: i64) -> (Vec<i64>, usize) {
        let mut unread = PartitionSets::from_pairs((0..origins.len() as i64).map(|offset| (0, offset)));
        let mut ready = VecDeque::new();
        let mut peak = 0;
        while !unread.is_empty() {
            for offset in unread[&0].iter() {
                reorder.push(pending(offset, origins[offset as usize]), &mut ready);
                peak = peak.max(reorder.waiting_bytes);
            }
            unread = reorder.end_pass(&mut ready);
            unread.subtract(&PartitionSets::from_pairs([(0, deleted)]));
        }
        (ready.iter().map(|pending| origins[pending.offset as usize]).collect(), peak)
    }

    #[test]
    fn messages_that_failed_in_order_never_wait() {
        let origins = Vec::from_iter(0..100);
        assert_eq!(send(&origins, Reorder::new(u64::MAX), -1), (origins, 0));
    }

    proptest! {
        #[test]
        fn any_order_is_sent_in_origin_order_within_the_budget(
            origins in Just(Vec::from_iter(0..60i64)).prop_shuffle(),
            count in prop_oneof![Just(0), Just(u64::MAX)],
            max_waiting in 4..70usize,
            deleted in -1..60i64,
        ) {
            let max_bytes = max_waiting * DEAD_LETTER_BYTES;
            let (sent, peak) = send(&origins, Reorder { max_bytes, ..Reorder::new(count) }, deleted);
            prop_assert!(peak <= max_bytes);
            let may_be_missing = origins.get(deleted as usize);
            for partition in 0..2 {
                let is_required = |origin: &i64| origin % 2 == partition && Some(origin) != may_be_missing;
                let in_partition: Vec<_> = sent.iter().filter(|origin| *origin % 2 == partition).collect();
                prop_assert!(in_partition.is_sorted_by(|a, b| a < b), "{:?}", sent);
                prop_assert_eq!(sent.iter().copied().filter(is_required).count(), (0..60).filter(is_required).count());
            }
        }
    }
}
