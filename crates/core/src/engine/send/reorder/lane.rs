//! The dead letters of one origin partition that wait for their turn. Its numbers are those of
//! `Position::sequence`. Pure.

use crate::engine::send::dead_letters::{ParsedDeadLetter, PendingDeadLetter};
use crate::format::broker;
use crate::kafka::Coordinates;
use crate::kafka::offset_set::OffsetSet;
use crate::kafka::record::{Header, Headers};
use crate::ledger::Position;
use crate::ledger::dead_letter::Source;
use crate::message::original::PositionClaim;
use crate::message::selected::SelectedDeadLetter;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The approximate memory of a plain dead letter, and of another without its topic name and
/// headers.
pub const PLAIN_BYTES: usize = 64;
const WHOLE_BYTES: usize = 400;
const MAX_TEMPLATES: usize = 8;

#[derive(Default)]
pub struct Lane {
    /// The origins that have not been released.
    pub expected: OffsetSet,
    waiting: BTreeMap<WaitingKey, Waiting>,
    /// Everything from this origin on belongs to the next pass.
    pub put_off_from: Option<i64>,
    /// What the plain dead letters have in common. Causes and delivery counts make several.
    templates: Vec<ParsedDeadLetter>,
}

/// Sorts the waiting dead letters by their origin. The dead letter's own position completes the
/// key, because messages of two deleted topics can share a sequence number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct WaitingKey {
    sequence: i64,
    partition: i32,
    offset: i64,
}

enum Waiting {
    /// A dead letter that differs from the template at this index only in its offsets and its time.
    Plain {
        template: u8,
        timestamp: i64,
    },
    Whole(Box<PendingDeadLetter>),
}

impl Lane {
    pub fn is_next(&self, sequence: i64) -> bool {
        self.expected.first().is_none_or(|first| sequence <= first)
    }

    /// Returns the memory that the dead letter takes.
    pub fn add(&mut self, sequence: i64, pending: PendingDeadLetter) -> usize {
        let key = WaitingKey {
            sequence,
            partition: pending.partition,
            offset: pending.offset,
        };
        let waiting = match pending
            .parsed
            .as_ref()
            .ok()
            .and_then(|parsed| self.template_for(parsed))
        {
            Some(template) => Waiting::Plain {
                template,
                timestamp: pending.timestamp,
            },
            None => Waiting::Whole(Box::new(PendingDeadLetter {
                parsed: pending.parsed.map(detached),
                ..pending
            })),
        };
        let bytes = waiting.size();
        self.waiting.insert(key, waiting);
        bytes
    }

    fn template_for(&mut self, parsed: &ParsedDeadLetter) -> Option<u8> {
        if !is_plain(parsed) {
            return None;
        }
        if self.templates.len() < MAX_TEMPLATES
            && !self
                .templates
                .iter()
                .any(|template| is_like(template, parsed))
        {
            self.templates.push(detached(parsed.clone()));
        }
        self.templates
            .iter()
            .position(|template| is_like(template, parsed))
            .map(|index| index as u8)
    }

    /// Leaves the highest origin to the next pass. Returns its dead letter, and the memory that is
    /// freed.
    pub fn put_off_last(&mut self) -> Option<((i32, i64), usize)> {
        let (key, waiting) = self.waiting.pop_last()?;
        self.put_off_from = Some(key.sequence);
        Some(((key.partition, key.offset), waiting.size()))
    }

    /// Returns the lowest dead letter unless a lower origin is expected, and the memory that is
    /// freed.
    pub fn pop_next(&mut self) -> Option<(PendingDeadLetter, usize)> {
        let (
            &WaitingKey {
                sequence,
                partition,
                offset,
            },
            _,
        ) = self.waiting.first_key_value()?;
        if !self.is_next(sequence) {
            return None;
        }

        let (_, waiting) = self.waiting.pop_first()?;
        self.expected.remove(sequence);
        let bytes = waiting.size();
        let pending = match waiting {
            Waiting::Whole(pending) => *pending,
            Waiting::Plain {
                template,
                timestamp,
            } => {
                let ParsedDeadLetter {
                    dead_letter: template,
                    claim,
                } = &self.templates[usize::from(template)];
                let source = Coordinates {
                    offset: Position::offset_of_sequence(sequence),
                    ..template.source.record().clone()
                };
                let error_headers =
                    with_offset(&template.error_headers, &source.offset.to_string()).collect();
                let dead_letter = SelectedDeadLetter::new(
                    partition,
                    offset,
                    Source::Known(source),
                    template.source_id,
                );
                let dead_letter = Arc::new(SelectedDeadLetter {
                    error_headers,
                    ..dead_letter
                });
                PendingDeadLetter {
                    partition,
                    offset,
                    timestamp,
                    parsed: Ok(ParsedDeadLetter {
                        dead_letter,
                        claim: *claim,
                    }),
                }
            }
        };
        Some((pending, bytes))
    }

    /// Returns a lane with everything that waits, in which nothing more is expected.
    pub fn end_pass(&mut self) -> Self {
        self.expected = self
            .put_off_from
            .take()
            .map(|from| self.expected.within(from, i64::MAX))
            .unwrap_or_default();
        Self {
            waiting: std::mem::take(&mut self.waiting),
            templates: self.templates.clone(),
            ..Self::default()
        }
    }
}

impl Waiting {
    fn size(&self) -> usize {
        let Self::Whole(pending) = self else {
            return PLAIN_BYTES;
        };
        let Ok(parsed) = &pending.parsed else {
            return WHOLE_BYTES;
        };
        let headers: usize = parsed
            .dead_letter
            .error_headers
            .iter()
            .map(|header| header.framed_size())
            .sum();
        WHOLE_BYTES + parsed.dead_letter.source.record().topic.len() + headers
    }
}

/// Whether the dead letter names a first failure and claims nothing about its record, as those of a
/// share group do by default.
fn is_plain(ParsedDeadLetter { dead_letter, claim }: &ParsedDeadLetter) -> bool {
    matches!(
        claim,
        PositionClaim {
            timestamp: None,
            text_key: None,
            embedded: None,
            ..
        }
    ) && matches!(dead_letter.source, Source::Known(_))
        && dead_letter.replayed_from.is_none()
        && dead_letter.attempt == 1
}

fn is_like(template: &ParsedDeadLetter, other: &ParsedDeadLetter) -> bool {
    let offset = other.dead_letter.source.record().offset.to_string();
    template.dead_letter.source_id == other.dead_letter.source_id
        && template.claim.is_exact == other.claim.is_exact
        && with_offset(&template.dead_letter.error_headers, &offset)
            .eq(other.dead_letter.error_headers.iter())
}

/// Returns the context headers of a dead letter for another offset of the same source.
fn with_offset<'h>(headers: &'h Headers, offset: &'h str) -> impl Iterator<Item = Header<'h>> {
    let replacement = Header::new(broker::OFFSET, Some(offset.as_bytes()));
    headers.iter().map(move |header| {
        if header.key == replacement.key {
            replacement
        } else {
            header
        }
    })
}

/// Copies the headers, which share a buffer with those of dead letters that do not wait.
fn detached(mut parsed: ParsedDeadLetter) -> ParsedDeadLetter {
    if parsed.dead_letter.error_headers.iter().next().is_some() {
        let dead_letter = Arc::make_mut(&mut parsed.dead_letter);
        dead_letter.error_headers = dead_letter.error_headers.iter().collect();
    }
    parsed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::TopicId;

    fn pending(origin: i64, offset_header: &str, cause: &str) -> PendingDeadLetter {
        let headers = [
            Header::new(broker::OFFSET, Some(offset_header.as_bytes())),
            Header::new("cause", Some(cause.as_bytes())),
        ];
        let source = Source::Known(Coordinates::new("orders", 0, origin));
        let dead_letter = SelectedDeadLetter {
            error_headers: headers.into_iter().collect(),
            ..SelectedDeadLetter::new(0, 100 - origin, source, TopicId::from_u128(1))
        };
        let parsed = ParsedDeadLetter {
            dead_letter: dead_letter.into(),
            claim: PositionClaim::default(),
        };
        PendingDeadLetter {
            partition: 0,
            offset: 100 - origin,
            timestamp: origin,
            parsed: Ok(parsed),
        }
    }

    #[test]
    fn waiting_changes_no_dead_letter() {
        let mut all = vec![
            pending(0, "0", "a"),
            pending(1, "1", "b"),
            pending(2, "2", "a"),
            pending(3, "03", "a"),
        ];
        all.extend((4..20).map(|origin| pending(origin, &origin.to_string(), &origin.to_string())));
        let mut lane = Lane::default();
        let mut is_plain = Vec::new();
        for pending in &all {
            let sequence = pending
                .parsed
                .as_ref()
                .unwrap()
                .dead_letter
                .origin()
                .sequence();
            is_plain.push(lane.add(sequence, pending.clone()) == PLAIN_BYTES);
        }
        assert_eq!(
            (&is_plain[..4], is_plain[19]),
            (&[true, true, true, false][..], false)
        );
        for expected in all {
            let (released, _) = lane.pop_next().unwrap();
            assert_eq!(
                (released.offset, released.timestamp),
                (expected.offset, expected.timestamp)
            );
            assert_eq!(
                released.parsed.unwrap().dead_letter,
                expected.parsed.unwrap().dead_letter
            );
        }
    }
}
