//! What is open in one range of a dead-letter partition. Pure.

use super::attempts::{AttemptTally, RecordTraits};
use super::changes::LedgerChanges;
use super::closed::Closed;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::{Coordinates, Span, TopicId};
use crate::ledger::{LowestRecords, Position, PositionSet};
use crate::message::identity::MessageSet;
use crate::message::resolve::PayloadSource;
use crate::message::{Message, State};
use crate::time::Millis;

/// Fewer open dead letters are simply read again.
const MIN_OPEN_TO_ESTIMATE: u64 = 500;

#[derive(Debug)]
pub struct Chunk {
    pub span: Span,
    pub scanned_at: Millis,
    pub closed: Closed,
    /// Whether the unclosed dead letters have to be read again.
    pub is_outdated: bool,
    /// Whether messages were removed without a read, so that the oldest times may be too early.
    pub is_estimate: bool,
    /// Whether a message was being sent when it was read, which hid its lasting state.
    pub has_in_doubt: bool,
    /// A message in `pending` counts as neither of the other two. An unconfirmed one can be lost
    /// too.
    pub pending: MessageSet,
    pub unconfirmed: MessageSet,
    pub lost: MessageSet,
    pub dead_letters: OffsetSet,
    /// The sources and origins of the open dead letters and the duplicates, with nil IDs. New
    /// evidence names such records.
    pub watched_records: PositionSet,
    /// The lowest sources and origins of the unclosed dead letters.
    pub lowest_records: LowestRecords,
    pub unconfirmed_dead_letters: OffsetSet,
    /// The records without which an open message can't be sent unchanged.
    pub needed_originals: PositionSet,
    /// The source records of all dead letters, open or not. See [`super::OpenMessages::failed`].
    pub failed: PositionSet,
    pub oldest_failure: Option<Millis>,
    /// The time of the oldest open dead letter whose message can still be sent.
    pub oldest_sendable: Option<Millis>,
    /// Empty unless the queue has automatic replay.
    pub attempts: AttemptTally,
    /// The position of the first record that does not have the format, and the cause.
    pub first_unreadable: Option<String>,
}

impl Chunk {
    pub fn new(span: Span, scanned_at: Millis) -> Self {
        Self {
            span,
            scanned_at,
            closed: Closed::default(),
            is_outdated: false,
            is_estimate: false,
            has_in_doubt: false,
            pending: MessageSet::default(),
            unconfirmed: MessageSet::default(),
            lost: MessageSet::default(),
            dead_letters: OffsetSet::new(),
            watched_records: PositionSet::default(),
            lowest_records: LowestRecords::default(),
            unconfirmed_dead_letters: OffsetSet::new(),
            needed_originals: PositionSet::default(),
            failed: PositionSet::default(),
            oldest_failure: None,
            oldest_sendable: None,
            attempts: AttemptTally::default(),
            first_unreadable: None,
        }
    }

    /// Must see every dead letter of the group whose source topic has not been recreated since.
    pub fn note_failed_record(&mut self, source: &Coordinates) {
        self.failed.insert(Position::new(source, TopicId::nil()));
    }

    /// `candidate` is set if the queue has automatic replay.
    pub fn add(&mut self, message: &Message, candidate: Option<RecordTraits>) {
        let dead_letter = &message.dead_letter;
        if !message.resolution.replaced {
            self.note_failed_record(dead_letter.source.record());
        }
        self.lowest_records.insert(message.source());
        self.lowest_records.insert(message.origin());
        if message.state.is_open() || matches!(message.state, State::Duplicate(_)) {
            let origin = message
                .replayed
                .as_ref()
                .map(|replayed| &replayed.origin.at);
            for record in origin.into_iter().chain([dead_letter.source.record()]) {
                self.watched_records
                    .insert(Position::new(record, TopicId::nil()));
            }
        }
        if !message.is_counted() {
            return;
        }

        self.has_in_doubt |= message.state == State::InDoubt;
        let is_lost = message.facts.is_lost && message.state != State::InDoubt;
        if is_lost {
            self.lost.insert(message);
        }
        if matches!(message.state, State::Unconfirmed(_)) {
            self.unconfirmed_dead_letters.insert(dead_letter.offset);
            self.unconfirmed.insert(message);
        } else if !is_lost {
            self.pending.insert(message);
        }
        if let Some(candidate) = candidate {
            self.attempts.add(message, candidate);
        }
        self.dead_letters.insert(dead_letter.offset);
        keep_oldest(&mut self.oldest_failure, message.first_failed_at());
        let payload = message.resolution.payload;
        if (message.state == State::Pending && !is_lost) || payload != PayloadSource::Unavailable {
            keep_oldest(&mut self.oldest_sendable, dead_letter.timestamp);
        }
        if payload == PayloadSource::Original && !dead_letter.has_exact_payload() {
            self.needed_originals.insert(message.source());
        }
    }

    /// Adds the chunk that begins where this one ends.
    pub fn append(&mut self, next: &Self) {
        let oldest = |a: Option<Millis>, b: Option<Millis>| a.into_iter().chain(b).min();
        self.span.until = next.span.until;
        self.scanned_at = self.scanned_at.min(next.scanned_at);
        self.is_estimate |= next.is_estimate;
        self.has_in_doubt |= next.has_in_doubt;
        self.closed.append(&next.closed);
        self.watched_records.add_all(&next.watched_records);
        self.lowest_records.add(&next.lowest_records);
        self.pending.add(&next.pending);
        self.unconfirmed.add(&next.unconfirmed);
        self.lost.add(&next.lost);
        self.dead_letters.union_with(&next.dead_letters);
        self.unconfirmed_dead_letters
            .union_with(&next.unconfirmed_dead_letters);
        next.needed_originals
            .iter()
            .for_each(|(at, offsets)| self.needed_originals.add(at, offsets));
        next.failed
            .iter()
            .for_each(|(at, offsets)| self.failed.add(at, offsets));
        self.oldest_failure = oldest(self.oldest_failure, next.oldest_failure);
        self.oldest_sendable = oldest(self.oldest_sendable, next.oldest_sendable);
        self.attempts.merge(&next.attempts);
        self.first_unreadable = self
            .first_unreadable
            .take()
            .or_else(|| next.first_unreadable.clone());
    }

    /// Returns what stays true of the chunk if its unclosed dead letters are read again.
    pub fn without_unclosed(&self, scanned_at: Millis) -> Self {
        let mut closed = self.closed.clone();
        closed.unclosed = OffsetSet::new();
        let failed = self.failed.clone();
        Self {
            closed,
            failed,
            ..Self::new(self.span, scanned_at)
        }
    }

    /// Removes the messages that were closed, if that is possible without reading anything. A
    /// replay closes whole chunks, and reading the one that it is working on after each batch would
    /// cost more than the replay itself.
    pub fn remove_closed(&mut self, changes: &LedgerChanges<'_>) {
        let open = self.dead_letters.intersection(&self.closed.unclosed);
        if open.is_empty() {
            if self.closed.unclosed.is_empty() {
                self.watched_records = PositionSet::default();
                self.lowest_records = LowestRecords::default();
            }
            *self = Self {
                closed: std::mem::take(&mut self.closed),
                failed: std::mem::take(&mut self.failed),
                first_unreadable: self.first_unreadable.take(),
                watched_records: std::mem::take(&mut self.watched_records),
                lowest_records: std::mem::take(&mut self.lowest_records),
                is_outdated: self.is_outdated,
                ..Self::new(self.span, self.scanned_at)
            };
            return;
        }
        let is_simple = self.pending.count() == self.dead_letters.len()
            && self.unconfirmed.count() + self.lost.count() == 0
            && self.attempts.size() == 0;
        if changes.is_ongoing
            && is_simple
            && (MIN_OPEN_TO_ESTIMATE..self.dead_letters.len()).contains(&open.len())
        {
            let pending = self.pending.without(&changes.handled_messages);
            if pending.count() == open.len() {
                (self.pending, self.dead_letters, self.is_estimate) = (pending, open, true);
            }
        }
    }

    /// Estimates the memory in bytes.
    pub fn size(&self) -> usize {
        let messages: usize = self.open_sets().iter().map(|set| set.size()).sum();
        let dead_letters = self.dead_letters.size() + self.unconfirmed_dead_letters.size();
        let records =
            self.needed_originals.size() + self.failed.size() + self.watched_records.size();
        size_of::<Self>()
            + messages
            + dead_letters
            + records
            + self.closed.size()
            + self.attempts.size()
    }

    pub fn open_sets(&self) -> [&MessageSet; 3] {
        [&self.pending, &self.unconfirmed, &self.lost]
    }
}

/// A negative time stands for a record without a timestamp.
pub fn keep_oldest(oldest: &mut Option<Millis>, time: Millis) {
    if time >= 0 && oldest.is_none_or(|oldest| time < oldest) {
        *oldest = Some(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_records_survive_appending_and_closing() {
        let chunk = |from, source| {
            let mut chunk = Chunk::new(
                Span {
                    partition: 0,
                    from,
                    until: from + 1,
                },
                0,
            );
            chunk.note_failed_record(&Coordinates::new("orders", 0, source));
            chunk
        };
        let mut both = chunk(0, 7);
        both.append(&chunk(1, 9));
        both.remove_closed(&LedgerChanges::default());
        assert_eq!(
            both.failed
                .iter()
                .map(|(_, offsets)| offsets.to_ranges())
                .collect::<Vec<_>>(),
            ["7,9"]
        );
    }
}
