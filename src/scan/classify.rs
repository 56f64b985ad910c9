//! Classifies a dead letter by what the ledger records about earlier replays. Pure.

use super::resolve::MAX_CLOCK_SKEW;
use super::result::EarlierReplay;
use super::scope::Scope;
use crate::api::SourceStatus;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{Candidate, History, ReplayIndex, ReplayRef};
use std::collections::BTreeMap;

pub struct PastReplays {
    /// Excludes what was sent to or from topics that have since been recreated.
    index: ReplayIndex,
    recreations: Recreations,
}

/// What is certain about when topics were recreated. Times are milliseconds since the epoch.
#[derive(Debug, Default)]
struct Recreations {
    /// For each recreated topic, the last time it was seen with an old ID.
    old_id_until: BTreeMap<String, i64>,
    /// For each topic, the first time it was seen with its current ID.
    current_id_since: BTreeMap<String, i64>,
}

impl Recreations {
    /// Combines the topic IDs that replays recorded with those in the queue's status.
    fn new(history: &History, sources: &[SourceStatus], current_ids: &BTreeMap<String, TopicId>) -> Self {
        let mut old_id_until = history.recreated_topics(current_ids);
        let mut current_id_since = BTreeMap::new();
        for source in sources {
            let Some(id) = current_ids.get(&source.topic) else { continue };
            let until = if parse_topic_id(&source.id).as_ref() == Some(id) {
                current_id_since.insert(source.topic.clone(), source.since.0.as_millisecond());
                source.other_until.as_ref().map(|until| until.0.as_millisecond())
            } else {
                // The topic was recreated after the queue's last reconcile. Until the next one records when, every dead
                // letter counts as coming from the old topic.
                Some(i64::MAX)
            };
            if let Some(until) = until {
                let latest = old_id_until.entry(source.topic.clone()).or_insert(until);
                *latest = until.max(*latest);
            }
        }
        Self { old_id_until, current_id_since }
    }
}

impl PastReplays {
    /// `current_ids` holds the ID of each existing topic that the history or the queue names.
    pub fn new(scope: &Scope<'_>, history: &History, current_ids: &BTreeMap<String, TopicId>) -> Self {
        let index = history.replay_index(scope.group, scope.target(), current_ids);
        let mut recreations = Recreations::new(history, scope.sources, current_ids);
        recreations.current_id_since.extend(scope.trusted_sources.iter().map(|topic| (topic.clone(), i64::MIN)));
        Self { index, recreations }
    }

    /// The replay that sent this dead letter to the target or dismissed it, even if its source topic was recreated since.
    pub fn handled_by(&self, dead_letter: &DeadLetter) -> Option<EarlierReplay> {
        let DeadLetter { partition, offset, .. } = *dead_letter;
        let dismissal = || self.index.dead_letter_dismissed_by(partition, offset).map(dismissed);
        let Some(sent) = self.index.dead_letter_sent_by(partition, offset).map(earlier) else { return dismissal() };
        if by_partition::contains(self.interrupted(), partition, offset)
            && self.index.sent_by(&dead_letter.source).is_none()
        {
            return Some(uncertain(dismissal().unwrap_or(sent)));
        }
        Some(sent)
    }

    /// The dead letters of interrupted transactions, which only `read_uncommitted` consumers can have received.
    pub fn interrupted(&self) -> &PartitionSets {
        self.index.interrupted()
    }

    /// The replay that sent or dismissed the message through any of its dead letters. Only valid for a message of the
    /// current source topic.
    pub fn message_handled_by(&self, dead_letter: &DeadLetter) -> Option<EarlierReplay> {
        let source = &dead_letter.source;
        let dismissal = || self.index.dismissed_by(source).map(dismissed);
        if let Some(sent) = self.index.sent_by(source) {
            return Some(earlier(sent));
        }
        match self.index.left_uncertain_by(source) {
            Some(interrupted) => Some(uncertain(dismissal().unwrap_or(earlier(interrupted)))),
            None => dismissal(),
        }
    }

    /// The replay that sent or dismissed a message whose source topic has since been recreated.
    ///
    /// `has_message` answers from fingerprints whether a replay handled the message. If that is unknown, only a replay that
    /// ran after the dead letter was written counts.
    pub fn replaced_message_handled_by(
        &self,
        dead_letter: &DeadLetter,
        has_message: impl Fn(&Candidate<'_>) -> Option<bool>,
    ) -> Option<EarlierReplay> {
        let is_match =
            |candidate: &Candidate<'_>| has_message(candidate).unwrap_or(candidate.replay.at >= dead_letter.timestamp);
        let last = self
            .handled_before_recreation(dead_letter)
            .filter(is_match)
            .max_by_key(|candidate| (!candidate.dismissed, candidate.replay.at))?;
        Some(EarlierReplay { dismissed: last.dismissed, ..earlier(last.replay.clone()) })
    }

    /// The replays that handled a message at the same coordinates in an earlier topic of that name.
    pub fn handled_before_recreation(&self, dead_letter: &DeadLetter) -> impl Iterator<Item = Candidate<'_>> {
        self.index.recreated_source_candidates(dead_letter)
    }

    /// If the message returned from a replay to a topic other than the target, the partition and offset of the dead letter
    /// that was replayed.
    pub fn origin(&self, dead_letter: &DeadLetter) -> Option<(i32, i64)> {
        self.index.origin_of(&dead_letter.source)
    }

    /// The replay that sent the given origin to the target.
    pub fn origin_sent_by(&self, (partition, offset): (i32, i64)) -> Option<EarlierReplay> {
        self.index.dead_letter_sent_by(partition, offset).map(earlier)
    }

    /// Whether any message may have an origin, and so two dead letters.
    pub fn has_origins(&self) -> bool {
        self.index.has_origins()
    }

    /// The replay after which the message returned as this dead letter.
    pub fn returned_from(&self, dead_letter: &DeadLetter) -> Option<EarlierReplay> {
        let replay = self.index.written_by(&dead_letter.source)?;
        if self.index.predates_replayed_record(dead_letter) {
            return None;
        }
        Some(EarlierReplay { returned: true, ..earlier(replay) })
    }

    /// Whether the dead letter names an offset that the replay wrote, even in a topic that has since been recreated.
    pub fn may_have_returned_from(&self, dead_letter: &DeadLetter, uid: &str) -> bool {
        self.returned_from(dead_letter).is_some_and(|earlier| earlier.uid == uid)
            || self.index.writers_before_recreation(dead_letter).any(|writer| *writer.uid == *uid)
    }

    /// How many times the message was replayed and returned.
    pub fn attempts(&self, dead_letter: &DeadLetter) -> u32 {
        self.index.attempt_of(&dead_letter.source)
    }

    /// Whether a replay began to send the dead letter and the outcome is not known yet.
    pub fn is_in_doubt(&self, dead_letter: &DeadLetter) -> bool {
        self.index.is_in_doubt(dead_letter.partition, dead_letter.offset)
    }

    /// Whether the source topic is known to have been recreated after the dead letter was written.
    pub fn is_source_recreated(&self, dead_letter: &DeadLetter) -> bool {
        self.recreations
            .old_id_until
            .get(&dead_letter.source.topic)
            .is_some_and(|until| dead_letter.timestamp <= *until)
            || self.index.predates_replayed_record(dead_letter)
    }

    /// Whether the source topic is known not to have been recreated since the dead letter was written.
    pub fn is_source_unchanged(&self, dead_letter: &DeadLetter) -> bool {
        self.recreations
            .current_id_since
            .get(&dead_letter.source.topic)
            .is_some_and(|since| dead_letter.timestamp >= since + MAX_CLOCK_SKEW)
    }
}

fn earlier(replay: ReplayRef) -> EarlierReplay {
    EarlierReplay {
        at: replay.at,
        replay: replay.replay.to_string(),
        uid: replay.uid.to_string(),
        dismissed: false,
        returned: false,
        uncertain: false,
    }
}

fn dismissed(replay: ReplayRef) -> EarlierReplay {
    EarlierReplay { dismissed: true, ..earlier(replay) }
}

fn uncertain(replay: EarlierReplay) -> EarlierReplay {
    EarlierReplay { uncertain: true, ..replay }
}
