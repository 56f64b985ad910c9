//! Decides which candidate is a dead letter's original, if any is certain enough to send. Pure.

use super::search::{Candidate, Candidates, WINDOWS};
use crate::format::content::ContentHash;
use crate::ledger::dead_letter::DeadLetterId;
use crate::message::lookups::{Miss, Original};
use crate::message::resolve::KeyDigest;
use crate::time::Millis;

/// A record with a timestamp this long after a failure may still be its original, if the producer's
/// clock is wrong.
const MAX_CLOCK_ERROR: Millis = 300_000;

/// What a dead letter shows of its original.
#[derive(Clone)]
pub struct Wanted {
    pub id: DeadLetterId,
    pub time: Millis,
    pub content: ContentHash,
    pub key: Option<KeyDigest>,
    /// Whether the key is certainly the original's. Some writers drop it, or choose their own.
    pub is_key_exact: bool,
    pub topic: Option<Box<str>>,
}

impl Wanted {
    pub fn may_come_from(&self, topic: &str) -> bool {
        self.topic.as_deref().is_none_or(|named| named == topic)
    }

    pub fn may_copy(&self, record: &Candidate) -> bool {
        record.precedes(self.time) && (!self.is_key_exact || self.key == record.key)
    }

    /// Returns the candidates that may be the original. Those with the dead letter's key, if there
    /// are any, rule out the others.
    pub fn possible<'c>(&self, candidates: &'c [Candidate]) -> Vec<&'c Candidate> {
        let mut possible = Vec::from_iter(
            candidates
                .iter()
                .filter(|record| self.may_copy(record) && self.may_come_from(&record.at.topic)),
        );
        if self.key.is_some() && possible.iter().any(|record| record.key == self.key) {
            possible.retain(|record| record.key == self.key);
        }
        possible
    }

    /// Returns the latest possible candidate, if all possible ones are the same record.
    ///
    /// `retained_since` is the time from which the topics that may hold the original are complete.
    pub fn choose(
        &self,
        candidates: &Candidates,
        retained_since: Millis,
    ) -> Result<Original, Miss> {
        let possible = self.possible(&candidates.list);
        let latest = possible
            .iter()
            .max_by_key(|record| (record.timestamp <= self.time, record.timestamp, &record.at));

        // A deleted record could be the original, and the one that is left another message with the
        // same value.
        let window_start = self.time.saturating_sub(WINDOWS[0].time);
        let needed_since = match latest {
            Some(latest) => latest.timestamp.min(window_start),
            None => window_start,
        };
        if retained_since > needed_since {
            return Err(Miss::Deleted);
        }

        let differ = possible
            .array_windows()
            .any(|[one, other]| one.digest != other.digest);
        if candidates.has_overflowed || differ {
            return Err(Miss::Ambiguous);
        }
        let latest = latest.ok_or(Miss::NoMatch)?;

        // A record that seems to follow the failure may come from a producer with a fast clock.
        let with_wrong_clock = Self {
            time: self.time.saturating_add(MAX_CLOCK_ERROR),
            ..self.clone()
        };
        let is_other_message =
            |record: &Candidate| (&record.at.topic, record.key) != (&latest.at.topic, latest.key);
        if with_wrong_clock
            .possible(&candidates.list)
            .into_iter()
            .any(is_other_message)
        {
            return Err(Miss::Ambiguous);
        }

        Ok(Original {
            at: latest.at.clone(),
            is_unique: possible.len() == 1,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::record::{Header, Record};

    const TIME: Millis = 10_000_000;

    fn wanted() -> Wanted {
        let id = DeadLetterId {
            partition: 0,
            offset: 0,
        };
        Wanted {
            id,
            time: TIME,
            content: ContentHash::new(b"{}"),
            key: None,
            is_key_exact: false,
            topic: None,
        }
    }

    fn record(offset: i64, key: &'static str) -> Record {
        Record {
            offset,
            timestamp: TIME - 9 + offset,
            key: Some(key.into()),
            ..crate::fixtures::record_with(b"{}")
        }
    }

    /// Chooses between offset 1 of `orders`, with key `a`, and another record.
    fn choose(wanted: &Wanted, topic: &str, other: &Record) -> Result<i64, Miss> {
        let list = vec![
            Candidate::new("orders", &record(1, "a")),
            Candidate::new(topic, other),
        ];
        wanted
            .choose(
                &Candidates {
                    list,
                    has_overflowed: false,
                },
                0,
            )
            .map(|original| original.at.offset)
    }

    #[test]
    fn candidates_must_agree() {
        assert_eq!(choose(&wanted(), "orders", &record(2, "a")), Ok(2));
        for (topic, other) in [
            ("refunds", record(2, "a")),
            ("orders", record(2, "b")),
            (
                "orders",
                Record {
                    value: Some("{ }".into()),
                    ..record(2, "a")
                },
            ),
            (
                "orders",
                Record {
                    headers: [Header::new("tenant", None)].into_iter().collect(),
                    ..record(2, "a")
                },
            ),
        ] {
            assert_eq!(choose(&wanted(), topic, &other), Err(Miss::Ambiguous));
        }
    }

    #[test]
    fn time_topic_and_key_rule_out_candidates() {
        assert_eq!(choose(&wanted(), "orders", &record(400_000, "b")), Ok(1));
        assert_eq!(
            choose(
                &Wanted {
                    topic: Some("orders".into()),
                    ..wanted()
                },
                "refunds",
                &record(2, "a")
            ),
            Ok(1)
        );
        assert_eq!(
            choose(
                &Wanted {
                    key: Some(KeyDigest::new(b"a")),
                    ..wanted()
                },
                "orders",
                &record(2, "b")
            ),
            Ok(1)
        );
        assert_eq!(
            choose(
                &Wanted {
                    is_key_exact: true,
                    ..wanted()
                },
                "orders",
                &record(2, "b")
            ),
            Err(Miss::NoMatch)
        );
    }

    #[test]
    fn later_record_with_another_key_may_have_a_wrong_clock() {
        assert_eq!(
            choose(&wanted(), "orders", &record(30_000, "b")),
            Err(Miss::Ambiguous)
        );
        assert_eq!(
            choose(
                &wanted(),
                "orders",
                &Record {
                    value: Some("{ }".into()),
                    ..record(30_000, "a")
                }
            ),
            Ok(1)
        );
    }

    #[test]
    fn every_record_of_the_window_must_have_been_seen() {
        let one = Candidates {
            list: vec![Candidate::new("orders", &record(1, "a"))],
            has_overflowed: false,
        };
        assert_eq!(
            wanted().choose(&one, TIME - 60_000).err(),
            Some(Miss::Deleted)
        );
        assert_eq!(
            wanted()
                .choose(
                    &Candidates {
                        has_overflowed: true,
                        ..one
                    },
                    0
                )
                .err(),
            Some(Miss::Ambiguous)
        );
    }
}
