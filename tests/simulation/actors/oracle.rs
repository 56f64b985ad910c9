//! What happened to each message, according to the consumer and the logs. The oracle reads the
//! ledger only to learn which messages are uncertain, and `sends` checks that they had to be.

use super::cast::ROUTED_TOPIC;
use super::consumer::Consumer;
use super::dismissal::Dismissal;
use crate::faults::outages::{OffsetReset, Outages};
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::{Kafka, OTHER_GROUP, SOURCE};
use crate::replays::oracle::WrittenRecord;
use crate::system::{EPOCH, Millis, now};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Redrive compares a dead letter's timestamp with its own clock, so it cannot order events that
/// are closer than this.
pub const CLOCK_MARGIN: Millis = 15_000;

/// A message, as the position of the first record that anyone could trace it to.
pub type MessageOrigin = RecordPosition;

/// What the user and the other actors did.
#[derive(Default)]
pub struct Facts {
    pub is_automatic: bool,
    pub is_compacted: bool,
    pub had_faults: bool,
    pub has_leader_changed: bool,
    /// Whether the consumer reads the replay topic.
    pub is_subscribed: bool,
    /// The dead-letter topic of each queue.
    pub queues: BTreeMap<&'static str, &'static str>,
    /// Every DLQReplay so far, by UID.
    pub runs: BTreeMap<String, ReplayFacts>,
    pub has_script_run: bool,
    /// For each copy by a script, the record that had failed. Only if a dead letter of the copy
    /// would name that record.
    pub copies: BTreeMap<RecordPosition, RecordPosition>,
    /// Where the group was moved back to, and by when Redrive must have seen that.
    pub seen_rewinds: Vec<(RecordPosition, Millis)>,
    /// Where the group restarted below a failure, and when. Redrive may not have recorded it yet
    /// when its process ends.
    pub restart: Option<(RecordPosition, Millis)>,
    pub rewound_at: Option<Millis>,
    /// Whether the consumer was started again at once.
    pub was_rewind_quick: bool,
    /// Whether an actor skips records, or routes their failures to another topic.
    pub diverts_failures: bool,
    /// The replayed records that an offset reset skipped.
    pub skipped: BTreeSet<RecordPosition>,
    pub reset: Option<OffsetReset>,
    /// When the group had no member because of that reset.
    pub stopped_for_reset: Range<Millis>,
    /// The newer record of a failed key, and when it was written.
    pub update: Option<(RecordPosition, Millis)>,
    /// Whether Redrive had a reason to give up on messages in flight, and to leave them
    /// unconfirmed.
    pub was_watch_disturbed: bool,
    /// When the queue was declared or last restored.
    pub declared_at: Millis,
    pub dismissal: Option<Dismissal>,
    pub ledger_lost_at: Option<Millis>,
    pub ledger_accepted_at: Option<Millis>,
}

pub struct ReplayFacts {
    pub created_at: Millis,
    pub warned_of_empty_group: bool,
    /// Whether the other group is not there, or the user has allowed it.
    pub may_use_source: bool,
}

pub struct Oracle<'w> {
    pub kafka: &'w Kafka,
    pub consumer: &'w Consumer,
    pub facts: &'w Facts,
    pub outages: &'w Outages,
    pub dead_letters: &'w [DeadLetter],
    /// The records that Redrive wrote, oldest first.
    pub sends: Vec<WrittenRecord<'w>>,
}

impl<'w> Oracle<'w> {
    pub fn new(
        kafka: &'w Kafka,
        consumer: &'w Consumer,
        facts: &'w Facts,
        outages: &'w Outages,
    ) -> Self {
        let mut sends = kafka.messages();
        sends.sort_by_key(|send| send.origin.at);
        Self {
            kafka,
            consumer,
            facts,
            outages,
            dead_letters: consumer.dead_letters(kafka),
            sends,
        }
    }

    pub fn dead_letter_of(&self, send: &WrittenRecord<'_>) -> &DeadLetter {
        let named = (
            self.kafka.topics[&send.dead_letter_topic()].id,
            send.dead_letter(),
        );
        let found = self
            .dead_letters
            .iter()
            .find(|dead_letter| (dead_letter.topic, dead_letter.location) == named);
        found.expect("right record: a replayed record names a dead letter")
    }

    pub fn message_at(&self, position: RecordPosition) -> MessageOrigin {
        if let Some(send) = self.sends.iter().find(|send| send.position == position) {
            return self.message_at(self.dead_letter_of(send).source);
        }
        match self.facts.copies.get(&position) {
            Some(failed) if self.has_same_value(*failed, position) => self.message_at(*failed),
            _ => position,
        }
    }

    pub fn sends_of(&self, message: MessageOrigin) -> impl Iterator<Item = &WrittenRecord<'w>> {
        self.sends
            .iter()
            .filter(move |send| self.message_at(send.position) == message)
    }

    pub fn describe(&self, position: RecordPosition) -> String {
        let value = self
            .kafka
            .record_at(position)
            .value
            .clone()
            .unwrap_or_default();
        let topic = &self.kafka.topic_by_id(position.0).name;
        format!(
            "{} ({topic}-{}@{})",
            String::from_utf8_lossy(&value),
            position.1,
            position.2
        )
    }

    fn has_same_value(&self, one: RecordPosition, other: RecordPosition) -> bool {
        self.kafka.record_at(one).value == self.kafka.record_at(other).value
    }

    pub fn has_same_key(&self, one: RecordPosition, other: RecordPosition) -> bool {
        self.kafka.record_at(one).key == self.kafka.record_at(other).key
    }

    pub fn was_processed(&self, position: RecordPosition, by: Millis) -> bool {
        self.kafka
            .processed
            .iter()
            .any(|(processed, at)| *processed == position && *at <= by)
    }

    pub fn has_failed(&self, position: RecordPosition, by: Millis) -> bool {
        self.dead_letters
            .iter()
            .any(|dead_letter| dead_letter.source == position && dead_letter.written_at <= by)
    }

    pub fn has_result(&self, position: RecordPosition, by: Millis) -> bool {
        self.was_processed(position, by) || self.has_failed(position, by)
    }

    /// Whether a script sent the message with another value, and that had failed by this time. Of
    /// several copies in one partition the last counts, as it would for a healthy consumer.
    pub fn was_corrected(&self, message: MessageOrigin, by: Millis) -> bool {
        let copies = &self.facts.copies;
        let corrected = copies.get(&message).map(|failed| self.message_at(*failed));
        let mut last_by_partition = BTreeMap::new();
        for (&copy @ (topic, partition, offset), failed) in copies {
            let copied = self.message_at(*failed);
            let follows = (topic, partition) == (message.0, message.1) && offset > message.2;
            if (copied == message || (Some(copied) == corrected && follows))
                && self.has_failed(copy, by)
            {
                last_by_partition.insert((topic, partition), copy);
            }
        }
        last_by_partition
            .values()
            .any(|copy| !self.has_same_value(*copy, message))
    }

    /// Returns the record of a producer or a script that the send goes back to.
    pub fn first_record_of(&self, send: &WrittenRecord<'_>) -> RecordPosition {
        let failed = self.dead_letter_of(send).source;
        match self.sends.iter().find(|earlier| earlier.position == failed) {
            Some(earlier) => self.first_record_of(earlier),
            None => failed,
        }
    }

    /// Returns the messages that have failed into a queue's topic, and whose value the consumer has
    /// never processed.
    pub fn unprocessed(&self) -> BTreeSet<MessageOrigin> {
        let declared = self
            .dead_letters
            .iter()
            .filter(|dead_letter| self.is_declared(dead_letter));
        let mut messages: BTreeSet<_> = declared
            .map(|dead_letter| self.message_at(dead_letter.source))
            .collect();
        messages.retain(|message| {
            !self
                .kafka
                .processed
                .iter()
                .any(|(at, _)| self.has_same_value(*at, *message))
        });
        messages
    }

    /// Returns the unprocessed messages that Redrive has no reason to leave to a person.
    pub fn owed(&self) -> Vec<String> {
        let (held, others): (Vec<_>, Vec<_>) = self
            .unprocessed()
            .into_iter()
            .partition(|message| self.may_be_held(*message));
        // Automatic replay keeps the order of a key, so it must not overtake a message that it
        // holds.
        let waits = |message: MessageOrigin| {
            self.facts.is_automatic
                && held
                    .iter()
                    .any(|earlier| *earlier < message && self.has_same_key(*earlier, message))
        };
        let owed = others.into_iter().filter(|message| !waits(*message));
        owed.map(|message| self.describe(message)).collect()
    }

    fn may_be_held(&self, message: MessageOrigin) -> bool {
        let facts = self.facts;
        let may_be_unconfirmed = self.sends_of(message).last().is_some_and(|send| {
            facts.skipped.contains(&send.position)
                || facts.was_watch_disturbed
                || self.is_ambiguous(send)
        });
        let is_shifted = message.0 != self.kafka.topics[SOURCE].id;
        let loss_noticed_at = facts.ledger_lost_at.and(
            facts
                .ledger_lost_at
                .max(facts.ledger_accepted_at)
                .max(Some(facts.declared_at)),
        );
        let predates_ledger =
            loss_noticed_at.is_some_and(|at| self.has_failed(message, at + CLOCK_MARGIN));
        let has_seen_script = facts.has_script_run;
        let may_have_been_handled =
            has_seen_script && self.kafka.record_at(message).timestamp <= EPOCH + facts.declared_at;
        may_be_unconfirmed
            || self.was_lost_after_rewind(message)
            || self.predates_quick_rewind(message)
            || self.has_position_of_migrated(message)
            // A rewind covers every position whose topic is unknown.
            || (is_shifted && (facts.restart.is_some() || facts.rewound_at.is_some()))
            || self.is_uncertain(message)
            || self.was_corrected(message, now())
            || (facts.is_compacted && (is_shifted || self.has_newer_record(message)))
            || (facts.is_automatic && (predates_ledger || is_shifted || may_have_been_handled))
            || (facts.is_automatic && self.kafka.oversized.contains(&self.kafka.record_at(message).value))
            || (facts.is_automatic && self.dismissal_of(message).is_some())
            || (facts.is_automatic && self.seems_older_than_second_queue(message))
    }

    /// A clock that jumped back by an hour made a dead letter look older than the queue that was
    /// declared for it, so someone may have handled it.
    fn seems_older_than_second_queue(&self, message: MessageOrigin) -> bool {
        self.dead_letters.iter().any(|dead_letter| {
            let (partition, offset) = dead_letter.location;
            let position = (dead_letter.topic, partition as usize, offset);
            self.message_at(dead_letter.source) == message
                && self.kafka.topic_by_id(dead_letter.topic).name == ROUTED_TOPIC
                && self.kafka.record_at(position).timestamp < EPOCH
        })
    }

    fn is_uncertain(&self, message: MessageOrigin) -> bool {
        let uncertain = self.kafka.uncertain_dead_letters();
        self.dead_letters.iter().any(|dead_letter| {
            uncertain.contains(&(dead_letter.topic, dead_letter.location))
                && self.message_at(dead_letter.source) == message
        })
    }

    /// If the consumer is already running again when Redrive sees a rewind, that covers the whole
    /// partition.
    fn predates_quick_rewind(&self, message: MessageOrigin) -> bool {
        self.facts.was_rewind_quick
            && self
                .facts
                .rewound_at
                .is_some_and(|at| self.has_failed(message, at))
    }

    /// A dead letter from before a migration names the same position, so Redrive cannot tell the
    /// two messages apart.
    fn has_position_of_migrated(&self, message: MessageOrigin) -> bool {
        let copies = self
            .facts
            .copies
            .keys()
            .copied()
            .filter(|copy| self.message_at(*copy) == message);
        let is_named_before = |(topic, partition, offset): RecordPosition| {
            let mut named = self
                .dead_letters
                .iter()
                .map(|dead_letter| dead_letter.source);
            named.any(|other| other.0 != topic && (other.1, other.2) == (partition, offset))
        };
        self.facts.has_script_run && copies.chain([message]).any(is_named_before)
    }

    /// The rewind made the message unconfirmed, and a reset or another dead-letter topic kept it
    /// from failing into a queue again.
    fn was_lost_after_rewind(&self, message: MessageOrigin) -> bool {
        let Some(rewound_at) = self.facts.rewound_at else {
            return false;
        };
        let mut later = self
            .dead_letters
            .iter()
            .filter(|dead_letter| dead_letter.written_at >= rewound_at);
        self.facts.diverts_failures
            && !later.any(|dead_letter| {
                self.is_declared(dead_letter) && self.message_at(dead_letter.source) == message
            })
    }

    pub fn dismissal_of(&self, message: MessageOrigin) -> Option<&Dismissal> {
        self.facts
            .dismissal
            .as_ref()
            .filter(|dismissal| self.message_at(dismissal.failed) == message)
    }

    /// In a topic that no queue declares, a bare copy may be a failure or anything else, and one
    /// that names no group may be another's.
    fn is_ambiguous(&self, send: &WrittenRecord<'_>) -> bool {
        let mut failures = self
            .dead_letters
            .iter()
            .filter(|dead_letter| dead_letter.value == send.record.value);
        let may_be_of_other_group =
            !self.consumer.names_group() && self.kafka.consumer_groups.contains_key(OTHER_GROUP);
        (may_be_of_other_group || !self.consumer.has_coordinates())
            && failures.any(|dead_letter| !self.is_declared(dead_letter))
    }

    fn is_declared(&self, dead_letter: &DeadLetter) -> bool {
        self.facts
            .queues
            .values()
            .any(|topic| self.kafka.topics[*topic].id == dead_letter.topic)
    }

    /// Whether anything but the message's own replays has followed it under its key.
    fn has_newer_record(&self, message @ (topic, partition, offset): MessageOrigin) -> bool {
        let end = self.kafka.topic_by_id(topic).partitions[partition].end;
        let mut later = (offset + 1..end).map(|offset| (topic, partition, offset));
        later.any(|newer| {
            self.has_same_key(newer, message)
                && self.sends_of(message).all(|send| send.position != newer)
        })
    }
}
