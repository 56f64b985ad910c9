//! What the ledger knows of earlier replays, asked for each dead letter. Pure.

use super::resolve::CLOCKS;
use super::result::Earlier;
use super::scope::Scope;
use crate::api::SourceStatus;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{History, Replayed, Sighting, Taken};
use std::collections::BTreeMap;

pub struct Past {
    /// Without what was sent to or from topics that are others today.
    index: Replayed,
    left_out: PartitionSets,
    identities: Identities,
}

/// Until and since when topics were certainly others, and what they are, in milliseconds since the epoch.
#[derive(Debug, Default)]
struct Identities {
    others_until: BTreeMap<String, i64>,
    same_since: BTreeMap<String, i64>,
}

impl Identities {
    /// From what replays have recorded, and from what the ShareGroupDLQ has seen.
    fn new(history: &History, sources: &[SourceStatus], current: &BTreeMap<String, TopicId>) -> Self {
        let (others_until, same_since) = (history.made_anew(current), BTreeMap::new());
        let mut known = Self { others_until, same_since };
        for source in sources {
            let Some(id) = current.get(&source.topic) else { continue };
            let since = source.since.0.as_millisecond();
            let is_same = parse_topic_id(&source.id).as_ref() == Some(id);
            let other_until = match is_same {
                true => source.other_until.as_ref().map(|until| until.0.as_millisecond()),
                // Made anew since the last look: until the next one tells when, nothing counts as of this one.
                false => Some(i64::MAX),
            };
            if let Some(until) = other_until {
                let last = known.others_until.entry(source.topic.clone()).or_insert(until);
                *last = until.max(*last);
            }
            if is_same {
                known.same_since.insert(source.topic.clone(), since);
            }
        }
        known
    }
}

impl Past {
    /// `current`: ids of the topics that the history and the ShareGroupDLQ name, as far as they exist.
    pub fn new(at: &Scope<'_>, history: &History, current: &BTreeMap<String, TopicId>) -> Self {
        let index = history.index_of_current(at.group, at.target, current);
        let mut identities = Identities::new(history, at.sources, current);
        identities.same_since.extend(at.trusted.iter().map(|topic| (topic.clone(), i64::MIN)));
        Self { index, left_out: at.left_out.clone(), identities }
    }

    /// Whether this very dead letter was sent to the target or dismissed by a replay, whatever has become of its source topic.
    pub fn earlier(&self, letter: &DeadLetter) -> Option<Earlier> {
        let (partition, offset) = (letter.partition, letter.offset);
        let handled = || self.index.was_handled(partition, offset).map(dismissed);
        let Some(taken) = self.index.was_taken(partition, offset).map(earlier) else { return handled() };
        match by_partition::contains(self.cut_off(), partition, offset) && self.index.was_sent(&letter.source).is_none()
        {
            true => Some(uncertain(handled().unwrap_or(taken))),
            false => Some(taken),
        }
    }

    /// The dead letters that only readers of uncommitted records can have got.
    pub fn cut_off(&self) -> &PartitionSets {
        self.index.cut_off()
    }

    /// Whether its message was, as a message may have two dead letters. For a message of the source topic as it is today.
    pub fn earlier_of_message(&self, letter: &DeadLetter) -> Option<Earlier> {
        let source = &letter.source;
        let handled = || self.index.was_dismissed(source).map(dismissed);
        let cut_off = || self.index.was_uncertain(source).map(|seen| uncertain(handled().unwrap_or(earlier(seen))));
        self.index.was_sent(source).map(earlier).or_else(cut_off).or_else(handled)
    }

    /// The same for a message of a topic that was made anew since. `took_it`: whether a replay did, as far as copies tell. Where
    /// they don't, only one that came after the dead letter counts.
    pub fn earlier_of_replaced(
        &self,
        letter: &DeadLetter,
        took_it: impl Fn(&Taken<'_>) -> Option<bool>,
    ) -> Option<Earlier> {
        let counts = |taken: &Taken<'_>| took_it(taken).unwrap_or(taken.by.at >= letter.timestamp);
        let last = self.taken_of_remade(letter).filter(counts).max_by_key(|taken| (!taken.dismissed, taken.by.at))?;
        Some(Earlier { dismissed: last.dismissed, ..earlier(last.by.clone()) })
    }

    /// The replays that come into question for that.
    pub fn taken_of_remade(&self, letter: &DeadLetter) -> impl Iterator<Item = Taken<'_>> {
        self.index.taken_of_remade(letter)
    }

    /// The dead letter of the same message that was replayed to another topic than the target, before it came back as this one: its
    /// partition and offset.
    pub fn origin(&self, letter: &DeadLetter) -> Option<(i32, i64)> {
        self.index.origin_of(&letter.source)
    }

    /// Whether that dead letter was sent to the target.
    pub fn earlier_of_origin(&self, (partition, offset): (i32, i64)) -> Option<Earlier> {
        self.index.was_taken(partition, offset).map(earlier)
    }

    /// Whether some messages may have two dead letters in that way.
    pub fn has_origins(&self) -> bool {
        self.index.has_origins()
    }

    /// The replay after which the message came back as this dead letter.
    pub fn came_back(&self, letter: &DeadLetter) -> Option<Earlier> {
        let back = self.index.came_back_from(&letter.source).filter(|_| !self.index.is_before_copy(letter))?;
        Some(Earlier { came_back: true, ..earlier(back) })
    }

    /// Whether it names a place where that replay has sent to, also in a topic that was made anew since.
    pub fn may_have_come_back(&self, letter: &DeadLetter, uid: &str) -> bool {
        self.came_back(letter).is_some_and(|from| from.uid == uid)
            || self.index.lost_copies_at(letter).any(|by| *by.uid == *uid)
    }

    /// How often the message was replayed before and came back.
    pub fn attempts(&self, letter: &DeadLetter) -> u32 {
        self.index.attempt_of(&letter.source)
    }

    pub fn is_in_doubt(&self, letter: &DeadLetter) -> bool {
        let (partition, offset) = (letter.partition, letter.offset);
        self.index.is_in_doubt(partition, offset) || by_partition::contains(&self.left_out, partition, offset)
    }

    /// Whether the dead letter is from before its source topic was made anew.
    pub fn is_source_other(&self, letter: &DeadLetter) -> bool {
        self.identities.others_until.get(&letter.source.topic).is_some_and(|until| letter.timestamp <= *until)
            || self.index.is_before_copy(letter)
    }

    /// Whether its source topic certainly is what it was then.
    pub fn is_source_same(&self, letter: &DeadLetter) -> bool {
        self.identities.same_since.get(&letter.source.topic).is_some_and(|since| letter.timestamp >= since + CLOCKS)
    }
}

fn earlier(seen: Sighting) -> Earlier {
    let (replay, uid) = (seen.replay.to_string(), seen.uid.to_string());
    Earlier { at: seen.at, replay, uid, dismissed: false, came_back: false, uncertain: false }
}

fn dismissed(seen: Sighting) -> Earlier {
    Earlier { dismissed: true, ..earlier(seen) }
}

fn uncertain(earlier: Earlier) -> Earlier {
    Earlier { uncertain: true, ..earlier }
}
