//! The dead letters of one origin partition that wait for their turn. Its numbers are those of `Position::sequence`. Pure.

use crate::engine::send::dead_letters::{ParsedDeadLetter, PendingDeadLetter};
use crate::evidence::original::PositionClaim;
use crate::kafka::Coordinates;
use crate::kafka::offset_set::OffsetSet;
use crate::ledger::Position;
use crate::ledger::dead_letter::Source;
use crate::scan::selected::SelectedDeadLetter;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The approximate memory of a plain dead letter, and of another without its topic name and headers.
pub const PLAIN_BYTES: usize = 64;
const WHOLE_BYTES: usize = 400;

#[derive(Default)]
pub struct Lane {
    /// The origins that have not been released.
    pub expected: OffsetSet,
    /// The dead letter's own position completes the key, because messages of two deleted topics can share a number.
    waiting: BTreeMap<(i64, i32, i64), Waiting>,
    /// Everything from this origin on belongs to the next pass.
    pub put_off_from: Option<i64>,
    /// What the plain dead letters have in common.
    template: Option<ParsedDeadLetter>,
}

enum Waiting {
    /// It differs from the template only in its offsets and this time.
    Plain(i64),
    Whole(Box<PendingDeadLetter>),
}

impl Lane {
    pub fn is_next(&self, sequence: i64) -> bool {
        self.expected.first().is_none_or(|first| sequence <= first)
    }

    /// Returns the memory that the dead letter takes.
    pub fn add(&mut self, sequence: i64, pending: PendingDeadLetter) -> usize {
        let key = (sequence, pending.partition, pending.offset);
        let waiting = match &pending.parsed {
            Ok(parsed) if is_plain(parsed) && is_like(self.template.get_or_insert_with(|| parsed.clone()), parsed) => {
                Waiting::Plain(pending.timestamp)
            }
            _ => Waiting::Whole(Box::new(detached(pending))),
        };
        let bytes = waiting.size();
        self.waiting.insert(key, waiting);
        bytes
    }

    /// Leaves the highest origin to the next pass. Returns its dead letter, and the memory that is freed.
    pub fn put_off_last(&mut self) -> Option<((i32, i64), usize)> {
        let ((sequence, partition, offset), waiting) = self.waiting.pop_last()?;
        self.put_off_from = Some(sequence);
        Some(((partition, offset), waiting.size()))
    }

    /// Returns the lowest dead letter unless a lower origin is expected, and the memory that is freed.
    pub fn pop_next(&mut self) -> Option<(PendingDeadLetter, usize)> {
        if !self.is_next(self.waiting.first_key_value()?.0.0) {
            return None;
        }
        let ((sequence, partition, offset), waiting) = self.waiting.pop_first()?;
        self.expected.remove(sequence);
        let bytes = waiting.size();
        let pending = match waiting {
            Waiting::Whole(pending) => *pending,
            Waiting::Plain(timestamp) => {
                let ParsedDeadLetter { dead_letter: template, claim } = self.template.as_ref()?;
                let source =
                    Coordinates { offset: Position::offset_of_sequence(sequence), ..template.source.record().clone() };
                let dead_letter = SelectedDeadLetter::new(partition, offset, Source::Known(source), template.source_id);
                let parsed = ParsedDeadLetter { dead_letter: Arc::new(dead_letter), claim: *claim };
                PendingDeadLetter { partition, offset, timestamp, parsed: Ok(parsed) }
            }
        };
        Some((pending, bytes))
    }

    /// Returns a lane with everything that waits, in which nothing more is expected.
    pub fn end_pass(&mut self) -> Self {
        self.expected = self.put_off_from.take().map(|from| self.expected.within(from, i64::MAX)).unwrap_or_default();
        Self { waiting: std::mem::take(&mut self.waiting), template: self.template.clone(), ..Self::default() }
    }
}

impl Waiting {
    fn size(&self) -> usize {
        let Self::Whole(pending) = self else { return PLAIN_BYTES };
        let Ok(parsed) = &pending.parsed else { return WHOLE_BYTES };
        let headers: usize = parsed.dead_letter.error_headers.iter().map(|header| header.framed_size()).sum();
        WHOLE_BYTES + parsed.dead_letter.source.record().topic.len() + headers
    }
}

/// Whether the dead letter names a first failure and holds nothing else, as those of a share group do by default.
fn is_plain(ParsedDeadLetter { dead_letter, claim }: &ParsedDeadLetter) -> bool {
    matches!(claim, PositionClaim { timestamp: None, text_key: None, embedded: None, is_exact: _ })
        && dead_letter.source.is_known()
        && dead_letter.replayed_from.is_none()
        && dead_letter.attempt == 1
        && dead_letter.error_headers.iter().next().is_none()
}

fn is_like(template: &ParsedDeadLetter, other: &ParsedDeadLetter) -> bool {
    template.dead_letter.source_id == other.dead_letter.source_id && template.claim.is_exact == other.claim.is_exact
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
