//! Decides whether a dead letter matches the selection, and counts why the others don't. Pure.

use super::{Content, ScanCandidate, Scanner};
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::DeadLetterActions;
use crate::ledger::dead_letter::DeadLetter;
use crate::ledger::{History, Position};
use crate::message::resolve::PayloadSource;
use crate::message::{Message, State};
use crate::past::closed_by;
use crate::queue::stream::Parsed;
use crate::scan::record_summary::RecordSummary;
use crate::scan::select::{ContentVerdict, Filter};

impl Scanner<'_> {
    pub(super) fn prefilter(
        &mut self,
        actions: DeadLetterActions<'_>,
        record: &Record,
    ) -> Option<ScanCandidate> {
        self.prefilter_parsed(actions, record, self.classifier.scope.format.parse(record))
    }

    /// Applies the filters that need only the context headers and the ledger, and counts what they
    /// reject.
    pub(super) fn prefilter_parsed(
        &mut self,
        actions: DeadLetterActions<'_>,
        record: &Record,
        parsed: Parsed,
    ) -> Option<ScanCandidate> {
        let dead_letter = match parsed {
            Ok(dead_letter) if dead_letter.group == self.classifier.scope.group => dead_letter,
            Ok(_) => {
                self.result.skipped.from_other_groups += 1;
                return None;
            }
            Err(error) => {
                self.result.skipped.add_unreadable(error);
                return None;
            }
        };
        let past = self.classifier.past;
        let dead_letter = past.lookups.apply(dead_letter);
        self.note_if_named(dead_letter.source.stored_at());
        let may_be_replayed = past.lineage.may_have_written(dead_letter.source.record())
            || past.lookups.returned(dead_letter.id()).is_some();
        let error_miss = || {
            self.matcher.error_miss(
                &dead_letter,
                self.classifier.scope.format.error_texts(record),
            )
        };
        if let Some(filter) = self
            .matcher
            .miss(&dead_letter, may_be_replayed)
            .or_else(error_miss)
        {
            self.result.matching.misses.add(filter, &dead_letter);
            return None;
        }
        if !may_be_replayed
            && self
                .remainder
                .as_ref()
                .is_some_and(|remainder| !remainder.has_left(&dead_letter))
        {
            self.result
                .matching
                .misses
                .add(Filter::Remainder, &dead_letter);
            return None;
        }
        if !self.matcher.includes_replayed()
            && let Some(action) = closed_by(actions, dead_letter.partition, dead_letter.offset)
            // A dead letter that passed only because its origin may be named is not known to match
            // yet.
            && (!may_be_replayed || self.matcher.miss(&dead_letter, false).is_none())
        {
            self.result
                .skip_handled(&State::after(action.kind), Some(&action));
            return None;
        }
        if !may_be_replayed
            && self
                .limit
                .as_ref()
                .is_some_and(|limit| limit.is_beyond(dead_letter.source.stored_at()))
        {
            return None;
        }
        Some((dead_letter, self.content(record)))
    }

    fn note_if_named(&mut self, record: &Coordinates) {
        if self.matcher.names_record(record) {
            self.named.insert(Position::new(record, TopicId::nil()));
        }
    }

    /// Applies the state and the remaining filters, and counts what they reject.
    pub(super) fn matches(
        &mut self,
        message: &Message,
        content: &Content,
        record: Option<RecordSummary>,
    ) -> bool {
        if let Some(replayed) = &message.replayed {
            self.note_if_named(&replayed.origin.at);
        }
        if self.skip_as_previewed(message) {
            return false;
        }
        let is_in_remainder = self
            .remainder
            .as_ref()
            .is_none_or(|remainder| remainder.contains(message));
        let miss = if is_in_remainder {
            self.matcher.message_miss(message)
        } else {
            Some(Filter::Remainder)
        };
        let miss = miss.or_else(|| self.dismissal_miss(message));
        if let Some(filter) = miss.or(record.and_then(|record| record.miss)) {
            self.result
                .matching
                .misses
                .add(filter, &message.dead_letter);
            return false;
        }
        if !self.is_searchable(message, content) {
            let source = message.dead_letter.source.stored_at();
            self.result
                .skipped
                .add_unsearchable(source, self.classifier.sources().may_hide(source));
            return false;
        }
        if !self.matcher.matches_state(&message.state) && !self.matcher.accepts_duplicate(message) {
            self.skip_handled(message);
            return false;
        }
        let is_held =
            !self.matcher.may_resend() && message.returns() == 0 && self.held.contains(message);
        !is_held
            && !self.excluded.contains(message)
            && !self.is_original_excluded(message)
            && !has(&self.excluded_dead_letters, &message.dead_letter)
    }

    fn dismissal_miss(&self, message: &Message) -> Option<Filter> {
        let uid = self.dismissal.as_ref()?;
        message
            .action
            .as_ref()
            .is_none_or(|action| action.replay.uid != *uid)
            .then_some(Filter::DismissedBy)
    }

    /// Skips what is not a message or may be in flight, either now or at the time of the preview
    /// that this scan verifies.
    fn skip_as_previewed(&mut self, message: &Message) -> bool {
        let dead_letter = &message.dead_letter;
        let skipped = &self.classifier.scope.skipped;
        let is_in =
            |offsets: &PartitionSets| offsets.contains(dead_letter.partition, dead_letter.offset);
        if message.state == State::InDoubt || is_in(&skipped.in_doubt) {
            self.result.skipped.needs_recovery |= message.state == State::InDoubt;
            self.result.skipped.add_in_doubt(dead_letter);
            self.held.insert(message);
            return true;
        }
        let is_unavailable = message.resolution.payload == PayloadSource::Unavailable;
        if message.state == State::NotAMessage || (is_unavailable && is_in(&skipped.phantoms)) {
            self.result.skip_phantom(dead_letter);
            return true;
        }
        false
    }

    fn skip_handled(&mut self, message: &Message) {
        if !message.state.is_open() {
            self.result.mark_redundant(&message.dead_letter);
        } else if message.action.is_some() {
            self.held.insert(message);
        }
        self.result
            .skip_handled(&message.state, message.action.as_ref());
    }

    /// Whether the key, header and payload filters can be applied to the message.
    fn is_searchable(&self, message: &Message, content: &Content) -> bool {
        !self.matcher.needs_content()
            || message.resolution.payload == PayloadSource::Original
            || content
                .verdict
                .as_ref()
                .is_some_and(|verdict| *verdict != ContentVerdict::Unknown)
    }
}

/// Returns the UID of the dismissal that `selection.dismissedBy` names.
pub async fn find_dismissal(
    history: &History,
    group: &str,
    name: &str,
) -> Result<String, ScanError> {
    let dismissal = history
        .find(group, name)
        .await?
        .filter(|found| found.start().dismisses && !found.start().reopens);
    dismissal
        .map(|found| found.start().uid.clone())
        .ok_or_else(|| ScanError::DismissalNotFound(name.to_owned()))
}

/// Applies `selection.remainderOf`: the messages that an earlier replay did not get through.
pub struct Remainder {
    uid: String,
    /// The dead letters that the replay selected and did not get to.
    unsent: PartitionSets,
    /// The dead letters that the replay sent without confirmation. Only a selection that asks for
    /// unconfirmed messages takes them.
    unconfirmed: PartitionSets,
}

impl Remainder {
    pub async fn find(history: &History, group: &str, name: &str) -> Result<Self, ScanError> {
        let replay = history
            .find(group, name)
            .await?
            .ok_or_else(|| ScanError::ReplayNotFound(name.to_owned()))?;
        let start = replay.start();
        let mut unconfirmed = replay.uncertain_offsets();
        let mut unsent = start.selected.clone();
        for handled in [
            &replay.sent(),
            &replay.dismissed(),
            &replay.reopened(),
            &unconfirmed,
        ] {
            unsent.subtract(handled);
        }
        if let Some(entry) = &replay.unconfirmed {
            unconfirmed.add(&entry.expired);
            unconfirmed.add(&entry.skipped);
            unconfirmed.add(&entry.taken_back);
        }
        Ok(Self {
            uid: start.uid.clone(),
            unsent: history.truncations.surviving(start.at, unsent),
            unconfirmed: history.truncations.surviving(start.at, unconfirmed),
        })
    }

    fn has_left(&self, dead_letter: &DeadLetter) -> bool {
        has(&self.unsent, dead_letter) || has(&self.unconfirmed, dead_letter)
    }

    fn contains(&self, message: &Message) -> bool {
        has(&self.unsent, &message.dead_letter)
            || (has(&self.unconfirmed, &message.dead_letter)
                && matches!(message.state, State::Unconfirmed(_)))
            || message.may_have_returned_from(&self.uid)
    }
}

fn has(offsets: &PartitionSets, dead_letter: &DeadLetter) -> bool {
    offsets.contains(dead_letter.partition, dead_letter.offset)
}
