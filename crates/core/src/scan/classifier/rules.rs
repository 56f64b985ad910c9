//! Derives the facts about one dead letter from the ledger, its source topic and the record at its coordinates. Pure.

use super::{Fetch, Originals};
use crate::api::dlq_query::UnconfirmedCause;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::{Cause, DeadLetter};
use crate::ledger::{Action, Link, MessageStatus, Position};
use crate::message::Answer;
use crate::message::original::PositionClaim;
use crate::message::redeliveries::Need;
use crate::message::resolve::{self, Evidence, Fingerprint, MAX_CLOCK_SKEW, PayloadSource, Resolution};
use crate::message::timeline::{Age, Timeline};
use crate::message::{Facts, Message, Replayed, State, classify, state_after};
use crate::past::Past;
use crate::queue::topics::TopicInfo;
use crate::time::Millis;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub struct Rules<'a> {
    pub group: &'a str,
    /// `None` stands for each message's source topic.
    pub target: Option<&'a str>,
    pub past: &'a Past,
    pub topics: &'a BTreeMap<String, TopicInfo>,
    pub now: Millis,
}

impl<'a> Rules<'a> {
    pub fn closed_by(&self, dead_letter: &DeadLetter) -> Option<Action> {
        self.past.closed_by(dead_letter.partition, dead_letter.offset)
    }

    pub fn fetches(&self, dead_letter: &DeadLetter, fetch: Fetch) -> bool {
        if !self.can_be_read(dead_letter.source.record()) {
            return false;
        }
        let may_be_missing = || {
            !dead_letter.has_exact_payload()
                && (dead_letter.cause == Cause::DeliveryLimit || self.is_compacted(dead_letter.source.record()))
        };
        fetch == Fetch::All
            || may_be_missing()
            || matches!(self.age(dead_letter), Age::Unknown | Age::DuringRecreation)
            || self.may_pass_for_handled(dead_letter)
    }

    /// Whether only the copy can show that a new dead letter is not about the message that was handled at its position.
    fn may_pass_for_handled(&self, dead_letter: &DeadLetter) -> bool {
        dead_letter.has_payload
            && !self.past.index.of_any_id(dead_letter.source.record()).is_empty()
            && self.closed_by(dead_letter).is_none()
    }

    /// Decides once which topic the dead letter comes from, and whether a replay wrote its record. The state is not final until
    /// [`Self::decide`] has run. `embedded` computes the fingerprint of the embedded payload, which is often not needed.
    pub fn identify(
        &self,
        dead_letter: DeadLetter,
        embedded: impl FnOnce() -> Option<Fingerprint>,
        originals: &Originals,
        fetch: Fetch,
    ) -> Message {
        let source = dead_letter.source.record();
        let age = self.age(&dead_letter);
        let record = originals.get(source);
        let needs_fingerprint =
            record.is_some() || age != Age::Current || fetch == Fetch::All || self.past.redeliveries.has_resent();
        let embedded = if dead_letter.has_payload && needs_fingerprint { embedded() } else { None };
        let resolution = if fetch == Fetch::Needed && age == Age::Current && !self.fetches(&dead_letter, fetch) {
            self.assume_resolution(&dead_letter)
        } else {
            let claim = PositionClaim::new(&dead_letter, embedded);
            let evidence = Evidence { timestamp: dead_letter.timestamp, claim, age };
            resolve::resolve(evidence, record.map(|record| &record.info), self.now)
        };
        let current_id = self.current_id(source);
        let timeline = self.timeline(source);
        let source_id = if resolution.replaced {
            timeline.map(|timeline| timeline.earlier_id_at(dead_letter.timestamp))
        } else if current_id.is_some() && (record.is_some() || age == Age::Current) {
            current_id
        } else {
            timeline.map(|timeline| timeline.latest_id_at(dead_letter.timestamp))
        };
        let source_id = source_id.unwrap_or_default();
        let position = Position::new(source, source_id);
        let replayed = self.past.lineage.link(position).map(|link| Box::new(self.replayed(&link, position)));
        let is_source_current = current_id == Some(source_id);
        Message {
            dead_letter,
            state: State::Pending,
            source_id,
            is_source_current,
            resolution,
            is_payload_gone: false,
            embedded,
            replayed,
            action: None,
            is_reopened: false,
            redelivery: None,
        }
    }

    /// Sets the state. The message's origin must be final.
    pub fn decide(&self, message: &mut Message, originals: &Originals, fetch: Fetch) {
        self.decide_from(self.status(message), message, originals, fetch);
    }

    /// The state that a dismissed message would have if it were reopened.
    pub fn state_after_reopening(&self, message: &Message, originals: &Originals) -> State {
        let DeadLetter { partition, offset, .. } = message.dead_letter;
        let status = self.past.index.after_reopening((partition, offset), &[message.source(), message.origin()]);
        let mut reopened = message.clone();
        self.decide_from(status, &mut reopened, originals, Fetch::All);
        reopened.state
    }

    fn decide_from(&self, status: MessageStatus, message: &mut Message, originals: &Originals, fetch: Fetch) {
        let MessageStatus { action, is_reopened } = status;
        let dead_letter = &message.dead_letter;
        let DeadLetter { partition, offset, .. } = *dead_letter;
        let index = &self.past.index;
        let is_unavailable = message.resolution.payload == PayloadSource::Unavailable;
        let source = dead_letter.source.record();
        let collision = self.collision(message);
        let facts = Facts {
            is_in_doubt: index.is_in_doubt(partition, offset),
            last_action: action.as_ref().map(|action| action.kind),
            has_returned_since: action.as_ref().is_some_and(|action| self.has_returned_since(message, action)),
            is_open_elsewhere: self.is_open_elsewhere(message),
            is_marker: self.is_marker(message, originals, fetch),
            may_be_marker: may_be_marker(message),
            // A duplicate of an unconfirmed message must stay open, because it may outlive the message's other dead letter.
            was_redundant: index.is_redundant(partition, offset)
                && collision.as_ref().is_none_or(|action| !state_after(action.kind).is_open()),
            has_collision: collision.is_some(),
            is_untraceable: self.is_untraceable(message),
            is_payload_gone: is_unavailable && (message.resolution.replaced || !self.may_hide(source)),
        };
        message.state = classify(facts);
        message.is_reopened = is_reopened;
        message.is_payload_gone = facts.is_payload_gone;
        message.action = if facts.has_returned_since { None } else { action };
        if message.state == State::Pending {
            match self.past.redeliveries.need(message) {
                Need::Yes => {}
                Need::No => message.state = State::Duplicate,
                Need::Unknown(redelivery) => {
                    message.state = State::Unconfirmed(UnconfirmedCause::Ambiguous);
                    message.redelivery = Some(Box::new(redelivery));
                }
            }
        }
    }

    /// Whether the source offset is within the log and holds no record, in a topic where only a marker can cause that.
    pub fn is_marker(&self, message: &Message, originals: &Originals, fetch: Fetch) -> bool {
        let dead_letter = &message.dead_letter;
        let is_gap = || self.fetches(dead_letter, fetch) && originals.get(dead_letter.source.record()).is_none();
        may_be_marker(message)
            && !message.resolution.replaced
            && is_gap()
            && !self.is_compacted(dead_letter.source.record())
    }

    /// What is known about the source topic without reading the record.
    pub fn age(&self, dead_letter: &DeadLetter) -> Age {
        let source = dead_letter.source.record();
        if self.is_past_end(source) {
            return Age::Earlier;
        }
        let by_time = || self.timeline(source).map_or(Age::Unknown, |timeline| timeline.age(dead_letter.timestamp));
        self.age_by_ledger(dead_letter).unwrap_or_else(by_time)
    }

    /// Whether the position is certainly wrong although its topic is not known to have been recreated, as after a migration.
    pub fn is_misplaced(&self, message: &Message) -> bool {
        let source = message.dead_letter.source.record();
        let is_wrong = message.resolution.is_original == Answer::No || self.is_past_end(source);
        is_wrong
            && self.timeline(source).is_none_or(|timeline| timeline.age(message.dead_letter.timestamp) != Age::Earlier)
    }

    /// Whether the record that failed may have been written by the replay with this UID, even in a topic that is gone.
    pub fn may_have_returned_from(&self, message: &Message, uid: &str) -> bool {
        if let Some(action) = message.taken_back_by() {
            return action.replay.uid == uid;
        }
        if !message.source_id.is_nil() {
            return message.replayed.as_ref().is_some_and(|replayed| replayed.replay.uid == uid);
        }
        let dead_letter = &message.dead_letter;
        let mut links = self.past.lineage.links_of_any_id(dead_letter.source.record());
        links.any(|link| {
            link.replay.uid == uid
                && !self.predates(dead_letter, &link)
                && self.may_come_from(message, link.sent().target_id, link.replay.started_at)
        })
    }

    pub fn can_be_read(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(|topic| topic.is_readable() && topic.contains(source))
    }

    pub fn is_stable(&self, source: &Coordinates) -> bool {
        let range = self.topics.get(&source.topic).and_then(|topic| topic.log_ranges.get(&source.partition));
        range.is_some_and(|range| source.offset < range.stable)
    }

    pub fn is_compacted(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(TopicInfo::is_compacted)
    }

    /// Whether ACLs deny access to a record that may exist.
    pub fn may_hide(&self, source: &Coordinates) -> bool {
        let may_exist = |topic: &TopicInfo| topic.is_describe_denied() || topic.contains(source);
        self.topics.get(&source.topic).is_some_and(|topic| topic.is_read_denied() && may_exist(topic))
    }

    fn is_past_end(&self, source: &Coordinates) -> bool {
        self.topics.get(&source.topic).is_some_and(|topic| topic.ends_before(source))
    }

    fn current_id(&self, source: &Coordinates) -> Option<TopicId> {
        Some(self.topics.get(&source.topic)?.found()?.id)
    }

    fn timeline(&self, source: &Coordinates) -> Option<&'a Timeline> {
        self.past.timelines.get(&source.topic)
    }

    /// Resolves a dead letter of the current topic from the log's offsets alone.
    fn assume_resolution(&self, dead_letter: &DeadLetter) -> Resolution {
        let payload = if self.can_be_read(dead_letter.source.record()) {
            PayloadSource::Original
        } else if dead_letter.has_payload {
            PayloadSource::Embedded
        } else {
            PayloadSource::Unavailable
        };
        Resolution { payload, replaced: false, is_original: Answer::Unknown }
    }

    /// The origin is provisional if an older version sent the record.
    fn replayed(&self, link: &Link, record: Position<'_>) -> Replayed {
        Replayed {
            origin: link.origin().unwrap_or(record).into(),
            is_origin_known: link.origin().is_some(),
            replay: link.replay.clone(),
            returns: if link.replay.group == self.group { link.sent().attempt } else { 0 },
            first_failed_at: None,
        }
    }

    /// Decides the age if a replay wrote to the dead letter's source offset in the current topic. That can happen after the dead
    /// letter was written only if the topic was recreated. Offsets decide where they can, because clocks may be wrong.
    fn age_by_ledger(&self, dead_letter: &DeadLetter) -> Option<Age> {
        let source = dead_letter.source.record();
        let link = self.past.lineage.link(Position::new(source, self.current_id(source)?))?;
        if self.predates(dead_letter, &link) {
            return Some(Age::Earlier);
        }
        self.end_before_replay(dead_letter, &link).map(|_| Age::Current)
    }

    fn predates(&self, dead_letter: &DeadLetter, link: &Link) -> bool {
        match self.end_before_replay(dead_letter, link) {
            Some(end) => dead_letter.offset < end,
            None => {
                !resolve::is_too_early(dead_letter.timestamp)
                    && dead_letter.timestamp < link.replay.started_at - MAX_CLOCK_SKEW
            }
        }
    }

    /// The end offset of the dead letter's partition when the replay began, if it recorded that.
    fn end_before_replay(&self, dead_letter: &DeadLetter, link: &Link) -> Option<i64> {
        let end = link.replay.dlq_ends.get(&dead_letter.partition)?;
        (link.replay.dlq_id == self.past.dlq_id).then_some(*end)
    }

    /// Whether the record that failed may be a replayed one whose message can't be determined, so that sending it could duplicate
    /// another dead letter. A committed replay to the source has closed this group's earlier dead letters, and so leaves no risk.
    fn is_untraceable(&self, message: &Message) -> bool {
        let is_traced =
            message.replayed.as_ref().map_or(!message.source_id.is_nil(), |replayed| replayed.is_origin_known);
        if is_traced {
            return false;
        }
        let dead_letter = &message.dead_letter;
        self.past.lineage.links_of_any_id(dead_letter.source.record()).any(|link| {
            let has_closed_earlier = link.is_committed() && link.replay.group == self.group && self.target.is_none();
            let may_have_written = if message.source_id.is_nil() {
                self.may_come_from(message, link.sent().target_id, link.replay.started_at)
            } else {
                message.source_id == link.sent().target_id
            };
            may_have_written && !has_closed_earlier && !self.predates(dead_letter, &link)
        })
    }

    fn status(&self, message: &Message) -> MessageStatus {
        let dead_letter = &message.dead_letter;
        if let Some(action) = self.closed_by(dead_letter) {
            return MessageStatus { action: Some(action), is_reopened: false };
        }
        let records = [message.source(), message.origin()];
        let records = if message.replayed.is_some() { &records[..] } else { &records[..1] };
        self.past.index.of_message((dead_letter.partition, dead_letter.offset), records)
    }

    /// A failure on one topic says nothing about a message that was sent to another, but it does follow a dismissal.
    fn has_returned_since(&self, message: &Message, action: &Action) -> bool {
        let Some(replay) = message.returned_from() else { return false };
        let is_on_target = self.target.is_none_or(|target| target == message.dead_letter.source.record().topic);
        let is_later = if replay.dlq_id == self.past.dlq_id {
            self.past.index.is_at_or_after(&replay.uid, action)
        } else {
            // The entries of two dead-letter topics have no order, but a group runs one replay at a time.
            let DeadLetter { partition, offset, .. } = message.dead_letter;
            replay.started_at > action.replay.started_at && self.past.index.of_dead_letter(partition, offset).is_none()
        };
        (is_on_target || state_after(action.kind) == State::Dismissed) && is_later
    }

    fn is_open_elsewhere(&self, message: &Message) -> bool {
        message.returned_from().is_some_and(|replay| replay.dlq_id != self.past.dlq_id)
            && self.past.lineage.link(message.source()).is_some_and(|link| link.is_taken_back())
    }

    /// Returns the latest action on a message at these coordinates, if the topic IDs can't tell whether it was this one.
    fn collision(&self, message: &Message) -> Option<Action> {
        let dead_letter = &message.dead_letter;
        let is_certain = message.is_source_current && message.resolution.payload == PayloadSource::Original;
        if is_certain {
            return None;
        }
        let collisions = self.past.index.of_any_id(dead_letter.source.record()).into_iter().filter(|(id, action)| {
            (id.is_nil() || message.source_id.is_nil())
                && self.may_come_from(message, *id, action.replay.started_at)
                && !self.was_distinguished(dead_letter, action)
        });
        collisions.map(|(_, action)| action).max_by_key(|action| action.order)
    }

    fn may_come_from(&self, message: &Message, id: TopicId, handled_at: Millis) -> bool {
        let dead_letter = &message.dead_letter;
        if message.resolution.replaced && self.current_id(dead_letter.source.record()) == Some(id) {
            return false;
        }
        self.timeline(dead_letter.source.record())
            .is_none_or(|timeline| timeline.may_have_had(id, handled_at, dead_letter.timestamp))
    }

    /// A replay selects one dead letter for each message. If it selected this one too, it had found two different messages.
    fn was_distinguished(&self, dead_letter: &DeadLetter, action: &Action) -> bool {
        self.past.index.was_selected_with(action, dead_letter.partition, dead_letter.offset)
    }
}

/// A record that the ledger lists as replayed is certainly a message.
fn may_be_marker(message: &Message) -> bool {
    message.replayed.is_none()
        && message.resolution.payload == PayloadSource::Unavailable
        && message.dead_letter.cause == Cause::DeliveryLimit
}
