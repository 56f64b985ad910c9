//! Chooses, from the fetched records, the one that each message is rebuilt from. Pure.

use super::dead_letters::ParsedDeadLetter;
use super::route::Route;
use super::unsendable::UnsendableReason;
use crate::kafka::Coordinates;
use crate::kafka::reader::Fetched;
use crate::kafka::record::Record;
use crate::message::resolve::{PayloadSource, fingerprint};
use crate::message::selected::SelectedDeadLetter;
use std::collections::{BTreeMap, BTreeSet};

/// The record that a message is rebuilt from.
#[derive(Debug)]
pub enum Content {
    Original(Record),
    Embedded(Record),
}

/// The records fetched for a part of a batch.
pub struct FetchedPayloads<'r> {
    originals: Fetched<Record>,
    pub embedded: Fetched<Record>,
    /// The dead letters whose embedded payload is to be sent.
    pub needs_embedded: BTreeSet<Coordinates>,
    /// The dead letters without a usable payload, by partition and offset.
    unavailable: BTreeMap<(i32, i64), UnsendableReason>,
    route: &'r Route,
}

impl<'r> FetchedPayloads<'r> {
    pub fn new(originals: Fetched<Record>, route: &'r Route) -> Self {
        Self {
            originals,
            embedded: Fetched::default(),
            needs_embedded: BTreeSet::new(),
            unavailable: BTreeMap::new(),
            route,
        }
    }

    fn coordinates(&self, dead_letter: &SelectedDeadLetter) -> Coordinates {
        Coordinates::new(
            &self.route.provenance.dead_letter_topic,
            dead_letter.partition,
            dead_letter.offset,
        )
    }

    /// Decides where the message comes from, by the same rule as the preview.
    pub fn resolve(&mut self, parsed: &ParsedDeadLetter) {
        let ParsedDeadLetter { dead_letter, claim } = parsed;
        let is_replaced = self.route.is_replaced(dead_letter);
        // The original is the only candidate, and `take` reports it if it is missing. This saves a
        // lookup for most records.
        if claim.embedded.is_none() && claim.timestamp.is_none() && !is_replaced {
            return;
        }
        let found = self.originals.get(dead_letter.source.stored_at());
        match claim.resolve_again(found, is_replaced).payload {
            PayloadSource::Original => {}
            PayloadSource::Embedded if !claim.is_exact && !self.route.allows_inexact_copies => {
                let reason = UnsendableReason::InexactCopy {
                    original: dead_letter.source.stored_at().clone(),
                };
                self.unavailable
                    .insert((dead_letter.partition, dead_letter.offset), reason);
            }
            PayloadSource::Embedded if self.route.needs_headers => {
                let reason = UnsendableReason::HeadersLost {
                    original: dead_letter.source.stored_at().clone(),
                };
                self.unavailable
                    .insert((dead_letter.partition, dead_letter.offset), reason);
            }
            PayloadSource::Embedded => {
                self.needs_embedded.insert(self.coordinates(dead_letter));
            }
            PayloadSource::Unavailable => {
                let original = dead_letter.source.stored_at().clone();
                let reason = match found {
                    None => UnsendableReason::OriginalMissing { original },
                    Some(_) => UnsendableReason::OriginalReplaced { original },
                };
                self.unavailable
                    .insert((dead_letter.partition, dead_letter.offset), reason);
            }
        }
    }

    pub fn take(&mut self, parsed: &ParsedDeadLetter) -> Result<Content, UnsendableReason> {
        let dead_letter = &parsed.dead_letter;
        if let Some(reason) = self
            .unavailable
            .remove(&(dead_letter.partition, dead_letter.offset))
        {
            return Err(reason);
        }
        if let Some(expected) = parsed.claim.embedded
            && !self.needs_embedded.is_empty()
        {
            let position = self.coordinates(dead_letter);
            if self.needs_embedded.contains(&position) {
                // The record must be the same dead letter that was read from this offset before.
                let embedded = self
                    .embedded
                    .take(&position)
                    .filter(|record| fingerprint(record) == expected);
                let embedded =
                    embedded.and_then(|record| self.route.provenance.format.embedded(&record));
                return embedded
                    .map(Content::Embedded)
                    .ok_or(UnsendableReason::DeadLetterDeleted);
            }
        }
        let at = dead_letter.source.stored_at();
        // If a producer wrote the same record twice, one of them is sent for both dead letters.
        let original = if dead_letter.source.is_found() {
            self.originals.get(at).cloned()
        } else {
            self.originals.take(at)
        };
        original
            .map(Content::Original)
            .ok_or_else(|| UnsendableReason::OriginalMissing {
                original: at.clone(),
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::route::samples;
    use crate::ledger::dead_letter::Source;
    use crate::message::original::PositionClaim;
    use std::sync::Arc;

    fn source() -> Coordinates {
        Coordinates::new("orders", 0, 7)
    }

    fn record(value: &str) -> Record {
        let value = Some(value.as_bytes().to_vec().into());
        Record {
            partition: 0,
            offset: 7,
            timestamp: 500,
            key: None,
            value,
            headers: Default::default(),
            codec: None,
            producer_id: -1,
        }
    }

    fn parsed(embedded: Option<&str>) -> ParsedDeadLetter {
        let dead_letter =
            SelectedDeadLetter::new(1, 9, Source::Known(source()), Default::default());
        ParsedDeadLetter {
            dead_letter: Arc::new(dead_letter),
            claim: PositionClaim {
                text_key: None,
                timestamp: None,
                embedded: embedded.map(|value| fingerprint(&record(value))),
                is_exact: true,
                has_exact_value: true,
            },
        }
    }

    /// Returns which payload is sent, or why none is. `reread` is the value found when the dead
    /// letter is fetched again.
    fn payload_choice(
        original: Option<&str>,
        embedded: Option<&str>,
        reread: Option<&str>,
        is_replaced: bool,
    ) -> String {
        let mut route = samples::route();
        if is_replaced {
            route.replaced.insert(1, 9);
        }
        choose(&route, &parsed(embedded), original, reread)
    }

    fn choose(
        route: &Route,
        parsed: &ParsedDeadLetter,
        original: Option<&str>,
        reread: Option<&str>,
    ) -> String {
        let originals = original
            .map(|value| (source(), record(value)))
            .into_iter()
            .collect();
        let mut payloads = FetchedPayloads::new(originals, route);
        payloads.resolve(parsed);
        let fetched = payloads
            .needs_embedded
            .iter()
            .filter_map(|at| Some((at.clone(), record(reread?))));
        payloads.embedded = fetched.collect();
        match payloads.take(parsed) {
            Ok(Content::Original(_)) => "original".into(),
            Ok(Content::Embedded(_)) => "embedded".into(),
            Err(UnsendableReason::OriginalMissing { .. }) => "missing".into(),
            Err(UnsendableReason::OriginalReplaced { .. }) => "replaced".into(),
            Err(UnsendableReason::DeadLetterDeleted) => "deleted".into(),
            Err(UnsendableReason::InexactCopy { .. }) => "inexact".into(),
            Err(other) => other.to_string(),
        }
    }

    #[test]
    fn record_with_another_timestamp_is_not_sent_even_if_the_preview_accepted_it() {
        let table = [
            (500, Some("copy"), false, "original"),
            (499, Some("copy"), false, "inexact"),
            (499, Some("copy"), true, "embedded"),
            (500, None, false, "original"),
            (499, None, true, "replaced"),
        ];
        for (timestamp, copy, allows_inexact_copies, expected) in table {
            let route = Route {
                allows_inexact_copies,
                ..samples::route()
            };
            let mut parsed = parsed(copy);
            parsed.claim = PositionClaim {
                timestamp: Some(timestamp),
                is_exact: false,
                has_exact_value: false,
                ..parsed.claim
            };
            assert_eq!(
                choose(&route, &parsed, Some("a"), copy),
                expected,
                "{timestamp} {copy:?}"
            );
        }
    }

    #[test]
    fn sends_original_or_verified_embedded_payload() {
        let table = [
            (Some("a"), None, None, false, "original"),
            (Some("a"), None, None, true, "replaced"),
            (None, None, None, false, "missing"),
            (None, Some("a"), Some("a"), false, "embedded"),
            (Some("a"), Some("a"), Some("a"), false, "original"),
            (Some("a"), Some("a"), Some("a"), true, "embedded"),
            (Some("b"), Some("a"), Some("a"), false, "embedded"),
            (Some("b"), Some("a"), None, false, "deleted"),
            (Some("b"), Some("a"), Some("other"), false, "deleted"),
        ];
        for (original, embedded, reread, is_replaced, expected) in table {
            assert_eq!(
                payload_choice(original, embedded, reread, is_replaced),
                expected,
                "{original:?} {embedded:?} {is_replaced}"
            );
        }
    }
}
