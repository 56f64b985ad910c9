//! Gathers the evidence about one dead letter from the ledger, its source topic and the record at
//! its coordinates. Pure.

use super::{Fetch, Originals, Sources};
use crate::kafka::TopicId;
use crate::ledger::dead_letter::{Cause, DeadLetter, Suspicion};
use crate::ledger::{Action, ActionKind, Link, MessageStatus, Origin, Position, ReplayRef};
use crate::message::Answer;
use crate::message::belonging::PositionDoubt;
use crate::message::original::PositionClaim;
use crate::message::resolve::{self, Fingerprint, PayloadSource, Resolution};
use crate::message::timeline::Age;
use crate::message::{Facts, Message, MessageEvidence, Replayed, State, decide};
use crate::past::{Loaded, Past, closed_by};
use crate::time::Millis;
use std::sync::Arc;

#[derive(Clone, Copy)]
pub struct Rules<'a> {
    pub group: &'a str,
    /// `None` stands for each message's source topic.
    pub target: Option<&'a str>,
    pub past: &'a Past,
    pub loaded: Loaded<'a>,
    pub sources: Sources<'a>,
}

impl Rules<'_> {
    fn closed_by(&self, dead_letter: &DeadLetter) -> Option<Action> {
        closed_by(
            self.loaded.actions.dead_letters(),
            dead_letter.partition,
            dead_letter.offset,
        )
    }

    pub fn fetches(&self, dead_letter: &DeadLetter, fetch: Fetch) -> bool {
        if !self.sources.can_be_read(dead_letter.source.stored_at()) {
            return false;
        }
        let may_be_missing = || {
            !dead_letter.has_exact_payload()
                && (dead_letter.cause == Cause::DeliveryLimit
                    || self.sources.is_compacted(dead_letter.source.record()))
        };
        fetch == Fetch::All
            || dead_letter.suspicion == Suspicion::NeedsProof
            || may_be_missing()
            || matches!(
                self.sources.age(self.loaded.links, dead_letter),
                Age::Unknown | Age::DuringRecreation { .. }
            )
            || self.may_pass_for_handled(dead_letter)
    }

    /// Whether only the copy can show that a new dead letter is not about the message that was
    /// handled at its position.
    fn may_pass_for_handled(&self, dead_letter: &DeadLetter) -> bool {
        dead_letter.has_payload
            && !self
                .loaded
                .actions
                .of_any_id(dead_letter.source.record())
                .is_empty()
            && self.closed_by(dead_letter).is_none()
    }

    /// Decides once which topic the dead letter comes from, and whether a replay wrote its record.
    /// The state is not final until [`Self::decide`] has run. `embedded` computes the fingerprint
    /// of the embedded payload, which is often not needed.
    pub fn identify(
        &self,
        dead_letter: DeadLetter,
        embedded: impl FnOnce() -> Option<Fingerprint>,
        originals: &Originals,
        fetch: Fetch,
    ) -> Message {
        let source = dead_letter.source.record();
        let age = self.sources.age(self.loaded.links, &dead_letter);
        let record = originals.get(dead_letter.source.stored_at());
        let needs_fingerprint = record.is_some()
            || age != Age::Current
            || dead_letter.suspicion == Suspicion::Wrong
            || fetch == Fetch::All
            || self.past.redeliveries.has_resent()
            || self.loaded.links.of_any_id(source).next().is_some();
        let embedded = if dead_letter.has_payload && needs_fingerprint {
            embedded()
        } else {
            None
        };
        let resolution = if fetch == Fetch::Needed
            && age == Age::Current
            && !self.fetches(&dead_letter, fetch)
        {
            self.assume_resolution(&dead_letter)
        } else if dead_letter.source.is_found() {
            let payload = if record.is_some() {
                PayloadSource::Original
            } else {
                PayloadSource::Embedded
            };
            Resolution {
                payload,
                replaced: false,
                is_original: Answer::Yes,
                doubt: PositionDoubt::None,
            }
        } else {
            let claim = PositionClaim::new(&dead_letter, embedded);
            let evidence = resolve::OriginalEvidence {
                timestamp: dead_letter.timestamp,
                claim,
                age,
            };
            resolve::resolve(
                evidence,
                record.map(|record| &record.info),
                self.sources.now,
            )
        };
        let resolution = self.sources.check_copy(resolution, &dead_letter, record);

        let current_id = self.sources.current_id(source);
        let timeline = self.sources.timeline(source);
        let source_id = if resolution.replaced {
            timeline.map(|timeline| timeline.earlier_id_at(dead_letter.timestamp))
        } else if current_id.is_some()
            && (record.is_some() || age == Age::Current || dead_letter.source.is_found())
        {
            current_id
        } else {
            let by_time = timeline.map(|timeline| timeline.latest_id_at(dead_letter.timestamp));
            by_time
                .filter(|id| !id.is_nil())
                .or_else(|| self.recorded_source_id(&dead_letter))
        };
        let source_id = source_id.unwrap_or_default();
        let position = Position::new(source, source_id);
        let replayed = self
            .loaded
            .links
            .of(position)
            .map(|link| Box::new(self.replayed(&link, position)));
        let is_source_current = current_id == Some(source_id);
        Message {
            returned: self
                .past
                .lookups
                .returned(dead_letter.id())
                .cloned()
                .map(Box::new),
            dead_letter,
            state: State::Pending,
            facts: Facts::default(),
            age,
            source_id,
            is_source_current,
            resolution,
            embedded,
            replayed,
            action: None,
            possible_writers: Vec::new(),
        }
    }

    /// Returns the topic ID under which a replay has handled this dead letter. It outlasts the
    /// original that once proved it.
    fn recorded_source_id(&self, dead_letter: &DeadLetter) -> Option<TopicId> {
        let own = self
            .loaded
            .actions
            .dead_letters()
            .of_dead_letter(dead_letter.partition, dead_letter.offset)?;
        let actions = self.loaded.actions.of_any_id(dead_letter.source.record());
        let mut ids = actions
            .into_iter()
            .filter(|(_, action)| action.replay.uid == own.replay.uid)
            .map(|(id, _)| id);
        let id = ids.next()?;
        ids.all(|other| other == id).then_some(id)
    }

    /// Sets the state. The message's origin must be final.
    pub fn decide(&self, message: &mut Message, originals: &Originals, fetch: Fetch) {
        self.decide_from(self.status(message), message, originals, fetch);
    }

    /// The state that a dismissed message would have if it were reopened.
    pub fn state_after_reopening(&self, message: &Message, originals: &Originals) -> State {
        let status = self.loaded.actions.after_reopening(
            message.dead_letter.id(),
            &[message.source(), message.origin()],
        );
        let mut reopened = message.clone();
        self.decide_from(status, &mut reopened, originals, Fetch::All);
        reopened.state
    }

    fn decide_from(
        &self,
        status: MessageStatus,
        message: &mut Message,
        originals: &Originals,
        fetch: Fetch,
    ) {
        let DeadLetter {
            partition,
            offset,
            ref source,
            ..
        } = message.dead_letter;
        let is_unavailable = message.resolution.payload == PayloadSource::Unavailable;
        let is_lost = is_unavailable
            && !message.resolution.is_disputed()
            && (message.resolution.replaced || !self.sources.may_hide(source.record()));
        message.facts = Facts {
            is_lost,
            is_reopened: status.is_reopened,
            is_misplaced: self.sources.is_misplaced(message),
        };
        message.action = status
            .action
            .filter(|action| !self.has_returned_since(message, action));
        message.possible_writers = self.possible_writers(message);

        message.state = decide(MessageEvidence {
            is_in_doubt: self.past.index.is_in_doubt(partition, offset),
            action: message.action.as_ref().map(|action| action.kind),
            is_open_elsewhere: self.is_open_elsewhere(message),
            is_marker: self.is_marker(message, originals, fetch),
            may_be_marker: may_be_marker(message),
            was_redundant: self
                .loaded
                .actions
                .dead_letters()
                .is_redundant(partition, offset),
            collision: self.collision(message).map(|action| action.kind),
            is_untraceable: self.is_untraceable(message),
            may_be_forgotten: self.may_be_forgotten(message),
            is_original_sent: self.target.is_none()
                && self
                    .past
                    .same_originals
                    .already_sent
                    .contains(partition, offset),
            is_lost,
            need: self.past.redeliveries.need(message),
        });
    }

    /// Whether the source offset is within the log and holds no record, in a topic where only a
    /// marker can cause that.
    pub fn is_marker(&self, message: &Message, originals: &Originals, fetch: Fetch) -> bool {
        let dead_letter = &message.dead_letter;
        let is_gap = || {
            self.fetches(dead_letter, fetch) && originals.get(dead_letter.source.record()).is_none()
        };
        may_be_marker(message)
            && !message.resolution.replaced
            && is_gap()
            && !self.sources.is_compacted(dead_letter.source.record())
    }

    /// Returns the replays that may have written a record of an unknown topic.
    fn possible_writers(&self, message: &Message) -> Vec<Arc<ReplayRef>> {
        if !message.source_id.is_nil() {
            return Vec::new();
        }
        let dead_letter = &message.dead_letter;
        let links = self.loaded.links.of_any_id(dead_letter.source.record());
        let possible = links.filter(|link| {
            !self.sources.predates(dead_letter, link)
                && self.may_come_from(message, link.sent().target_id, link.replay.started_at)
        });
        possible.map(|link| link.replay).collect()
    }

    /// Resolves a dead letter of the current topic from the log's offsets alone.
    fn assume_resolution(&self, dead_letter: &DeadLetter) -> Resolution {
        let payload = if self.sources.can_be_read(dead_letter.source.stored_at()) {
            PayloadSource::Original
        } else if dead_letter.has_payload {
            PayloadSource::Embedded
        } else {
            PayloadSource::Unavailable
        };
        Resolution {
            payload,
            replaced: false,
            is_original: Answer::Unknown,
            doubt: PositionDoubt::None,
        }
    }

    /// The origin is provisional if an older version sent the record.
    fn replayed(&self, link: &Link, record: Position<'_>) -> Replayed {
        Replayed {
            origin: link.origin().unwrap_or(record).into(),
            is_origin_known: link.origin().is_some(),
            replay: link.replay.clone(),
            returns: if link.replay.group == self.group {
                link.sent().attempt
            } else {
                0
            },
            first_failed_at: None,
            has_error_since: None,
        }
    }

    /// Whether the record that failed may be a replayed one whose message can't be determined, so
    /// that sending it could duplicate another dead letter. A committed replay to the source has
    /// closed this group's earlier dead letters, and so leaves no risk.
    fn is_untraceable(&self, message: &Message) -> bool {
        let is_traced = message
            .replayed
            .as_ref()
            .map_or(!message.source_id.is_nil(), |replayed| {
                replayed.is_origin_known
            });
        if is_traced {
            return false;
        }
        let dead_letter = &message.dead_letter;
        self.loaded
            .links
            .of_any_id(dead_letter.source.record())
            .any(|link| {
                let has_closed_earlier =
                    link.is_committed() && link.replay.group == self.group && self.target.is_none();
                let may_have_written = if message.source_id.is_nil() {
                    self.may_come_from(message, link.sent().target_id, link.replay.started_at)
                } else {
                    message.source_id == link.sent().target_id
                };
                may_have_written
                    && !has_closed_earlier
                    && !self.sources.predates(dead_letter, &link)
            })
    }

    /// Whether an expired run may have sent the message since the last send that is known to have
    /// failed.
    fn may_be_forgotten(&self, message: &Message) -> bool {
        let floors = self.past.lineage.floors();
        let returned_from = message.returned_from().map(|replay| replay.started_at);
        let taken_back_by = message
            .taken_back_by()
            .map(|action| action.replay.started_at);
        let last_sent_at = returned_from.max(taken_back_by).unwrap_or(Millis::MIN);
        [message.source(), message.origin()]
            .into_iter()
            .any(|record| floors.covers_since(record, last_sent_at))
    }

    fn status(&self, message: &Message) -> MessageStatus {
        let dead_letter = &message.dead_letter;
        if let Some(action) = self.closed_by(dead_letter) {
            return MessageStatus {
                action: Some(action),
                is_reopened: false,
            };
        }
        let sent = self.unconfirmed_record(message);
        let other = sent.as_ref().map_or(message.origin(), Origin::position);
        let records = [message.source(), other];
        let records = if message.replayed.is_some() || sent.is_some() {
            &records[..]
        } else {
            &records[..1]
        };
        self.loaded.actions.of_message(dead_letter.id(), records)
    }

    /// Returns the record of the dead letter's unconfirmed send, if the origin has no topic ID. That
    /// record may fail after all, and is then the only link to what was done next.
    pub fn unconfirmed_record(&self, message: &Message) -> Option<Origin> {
        if !message.origin().id.is_nil() {
            return None;
        }
        let DeadLetter {
            partition, offset, ..
        } = message.dead_letter;
        let actions = self.loaded.actions.dead_letters();
        let action = actions
            .of_dead_letter(partition, offset)
            .filter(|action| matches!(action.kind, ActionKind::Expired | ActionKind::Skipped))?;

        let replay = self.past.index.replay(&action.replay)?;
        replay
            .sent_moves()
            .filter(|sent| sent.dlq_partition == partition)
            .find_map(|sent| Some(sent.target_partition().at(sent.target_of(offset)?).into()))
    }

    /// A failure on one topic says nothing about a message that was sent to another, but it does
    /// follow a dismissal.
    fn has_returned_since(&self, message: &Message, action: &Action) -> bool {
        let Some(replay) = message.returned_from() else {
            return false;
        };
        let is_on_target = self
            .target
            .is_none_or(|target| target == message.dead_letter.source.record().topic);
        let is_later = if replay.dlq_id == self.past.dlq_id {
            self.past.index.is_at_or_after(replay, action)
        } else {
            // The entries of two dead-letter topics have no order, but a group runs one replay at a
            // time.
            let DeadLetter {
                partition, offset, ..
            } = message.dead_letter;
            replay.started_at > action.replay.started_at
                && self
                    .loaded
                    .actions
                    .dead_letters()
                    .of_dead_letter(partition, offset)
                    .is_none()
        };
        (is_on_target || State::after(action.kind) == State::Dismissed) && is_later
    }

    fn is_open_elsewhere(&self, message: &Message) -> bool {
        message
            .returned_from()
            .is_some_and(|replay| replay.dlq_id != self.past.dlq_id)
            && self
                .loaded
                .links
                .of(message.source())
                .is_some_and(|link| link.is_taken_back())
    }

    /// Returns the latest action on a message at these coordinates, if the topic IDs can't tell
    /// whether it was this one.
    fn collision(&self, message: &Message) -> Option<Action> {
        let dead_letter = &message.dead_letter;
        let is_certain =
            message.is_source_current && message.resolution.payload == PayloadSource::Original;
        if is_certain {
            return None;
        }
        let collisions = self
            .loaded
            .actions
            .of_any_id(dead_letter.source.record())
            .into_iter()
            .filter(|(id, action)| {
                (id.is_nil() || message.source_id.is_nil())
                    && self.may_come_from(message, *id, action.replay.started_at)
                    && !self.was_distinguished(dead_letter, action)
            });
        collisions
            .map(|(_, action)| action)
            .max_by_key(|action| action.order)
    }

    fn may_come_from(&self, message: &Message, id: TopicId, handled_at: Millis) -> bool {
        let dead_letter = &message.dead_letter;
        if message.resolution.replaced
            && self.sources.current_id(dead_letter.source.record()) == Some(id)
        {
            return false;
        }
        self.sources
            .timeline(dead_letter.source.record())
            .is_none_or(|timeline| timeline.may_have_had(id, handled_at, dead_letter.timestamp))
    }

    /// A replay selects one dead letter for each message. If it selected this one too, it had found
    /// two different messages.
    fn was_distinguished(&self, dead_letter: &DeadLetter, action: &Action) -> bool {
        self.past
            .index
            .was_selected_with(action, dead_letter.partition, dead_letter.offset)
    }
}

/// A record that the ledger lists as replayed is certainly a message.
fn may_be_marker(message: &Message) -> bool {
    message.replayed.is_none()
        && message.resolution.payload == PayloadSource::Unavailable
        && message.dead_letter.cause == Cause::DeliveryLimit
}
