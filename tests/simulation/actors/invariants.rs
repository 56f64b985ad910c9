//! The invariants that hold among other actors. Each assertion message starts with the name that
//! docs/design/simulation.md gives the invariant.

use super::consumer::Consumer;
use super::listing::QueueListing;
use super::oracle::{MessageOrigin, Oracle};
use super::{Actors, Kind, NOTICE_TIME, TIMEOUT};
use crate::kafka::REPLAY_TOPIC;
use crate::kafka::share_group::RecordPosition;
use crate::replays::oracle::WrittenRecord;
use crate::system::{Millis, now, trace};
use crate::world::World;
use redrive::api::{DLQReplayStatus, outcome};
use std::collections::BTreeSet;

impl<K: Kind> World<Actors<K>> {
    pub(super) fn check_end(&mut self) {
        // An outdated count can be right by chance.
        if !self.oracle().unprocessed().is_empty() {
            self.run_for(NOTICE_TIME);
        }
        self.check_nothing_is_hidden();
        if self.workload.cast.is_empty() && !self.workload.facts.had_faults {
            let is_empty = self.reaches(|world| world.shown() == 0);
            assert!(
                is_empty,
                "drains: {} messages are shown after a clean incident",
                self.shown()
            );
            self.oracle().check_key_order();
        }
        let oracle = self.oracle();
        oracle.check_sends();
        trace(if oracle.unprocessed().is_empty() {
            "END every message was processed"
        } else {
            "END a message stayed open"
        });
    }

    /// Every unprocessed message must be in a queue's lists, and the statuses must count at least
    /// that many.
    pub(super) fn check_nothing_is_hidden(&mut self) {
        let start = now();
        loop {
            let is_counted = self.reaches(|world| {
                world.is_counted() && world.shown() >= world.oracle().must_be_shown().len()
            });
            assert!(
                is_counted,
                "nothing is hidden: {:?} are unprocessed, but the queues show {}",
                self.oracle().must_be_shown(),
                self.shown()
            );

            // A message can move from one list to another while they are read.
            let hidden = self.find_hidden();
            if hidden.as_ref().is_ok_and(BTreeSet::is_empty) {
                return;
            }
            assert!(
                now() < start.max(self.faults.all_ended_at) + TIMEOUT,
                "nothing is hidden: {hidden:?} are unprocessed, but no queue lists them"
            );
            self.run_for(1000);
        }
    }

    /// Returns the unprocessed messages that no queue lists as open or unsettled.
    pub(super) fn find_hidden(&mut self) -> Result<BTreeSet<String>, String> {
        if self.oracle().must_be_shown().is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut listed = BTreeSet::new();
        for name in self.workload.facts.queues.clone().into_keys() {
            let listing = self.list_queue(name)?;
            let messages = self.oracle().identify(&listing);
            trace(format!("{name} lists {messages:?}"));
            listed.extend(messages);
        }
        Ok(&self.oracle().must_be_shown() - &listed)
    }

    /// Counts the messages that the queues show as open or unsettled.
    pub(super) fn shown(&self) -> usize {
        let backlogs = self
            .statuses()
            .filter_map(|status| status?.backlog.as_ref());
        backlogs
            .flat_map(|backlog| [backlog.not_replayed, backlog.unsettled])
            .flatten()
            .sum::<i64>() as usize
    }
}

impl Oracle<'_> {
    pub fn check_settled(&self, uid: &str, status: &DLQReplayStatus) {
        let settled = status
            .progress
            .as_ref()
            .map_or(0, |progress| progress.settled);
        // Only a final status has the warning about an empty group.
        let may_warn_later = !outcome::is_finished(&status.conditions);
        let is_claim_weak = status
            .settlement
            .as_ref()
            .is_some_and(|report| !report.sees_all_failures());
        let sends = self
            .sends
            .iter()
            .filter(|send| send.replay() == uid && !send.is_uncertain());
        let may_settle = sends.filter(|send| {
            self.was_processed(send.position, now())
                || self.may_be_missed(send)
                || (is_claim_weak && (self.was_compacted(send) || self.outlasts_grace_period(send)))
                || (may_warn_later && self.facts.skipped.contains(&send.position))
        });
        let processed = may_settle.count() as i64;
        assert!(
            settled <= processed,
            "confirmed means processed: {uid} reports {settled} settled, of {processed} processed"
        );
    }

    /// Whether the application has committed the record, and is still retrying it in the
    /// background.
    fn outlasts_grace_period(&self, send: &WrittenRecord<'_>) -> bool {
        matches!(self.consumer, Consumer::Application(application) if application.gives_up_after.is_some())
            && !self.has_failed(send.position, now())
    }

    /// Whether compaction has removed the record, because its key has a newer one.
    fn was_compacted(&self, send: &WrittenRecord<'_>) -> bool {
        let (topic, partition, _) = send.position;
        self.kafka.topic_by_id(topic).partitions[partition].is_compacted(send.record)
    }

    /// Whether a reset skipped the record, and Redrive either said that this may have happened or
    /// could not see it.
    fn may_be_missed(&self, send: &WrittenRecord<'_>) -> bool {
        let facts = self.facts;
        facts.skipped.contains(&send.position)
            && (facts.runs[send.replay()].warned_of_empty_group || self.fault_may_hide_reset(send))
    }

    pub fn fault_may_hide_reset(&self, send: &WrittenRecord<'_>) -> bool {
        let Some(reset) = &self.facts.reset else {
            return false;
        };
        // A consumer group keeps no trace of a stop that falls between two samples.
        let is_stop_unseen = self.consumer.framework().is_some()
            && !self
                .outages
                .has_time_to_watch(self.facts.stopped_for_reset.clone());
        // A watch that resumes for a restored queue must trust nothing that the group has passed.
        let was_restored = (send.origin.at..reset.at).contains(&self.facts.declared_at);
        let is_between_watches = !was_restored && self.outages.handover_may_hide(reset, send);
        is_stop_unseen || is_between_watches
    }

    /// Describes the messages whose dead letters are listed.
    fn identify(&self, listing: &QueueListing) -> BTreeSet<String> {
        let is_listed =
            |location| listing.open.contains(location) || listing.unsettled.contains(location);
        self.dead_letters
            .iter()
            .filter(|dead_letter| {
                dead_letter.topic == listing.topic && is_listed(&dead_letter.location)
            })
            .map(|dead_letter| self.describe(self.message_at(dead_letter.source)))
            .collect()
    }

    /// A copy with the same value at the same position of a migrated topic counts once.
    pub fn must_be_shown(&self) -> BTreeSet<String> {
        let mut messages = self.unprocessed();
        messages.retain(|message| {
            !self
                .sends_of(*message)
                .any(|send| self.may_be_missed(send) || self.was_compacted(send))
        });
        messages.retain(|message| {
            self.dismissal_of(*message)
                .is_none_or(|dismissal| dismissal.reopened_at.is_some())
        });
        messages
            .into_iter()
            .map(|message| self.describe(message))
            .collect()
    }

    pub fn check_drained(&self) {
        let owed = self.owed();
        assert!(
            owed.is_empty(),
            "drains: the consumer is healthy, but never processed {owed:?}"
        );
    }

    pub fn check_sends(&self) {
        for (index, send) in self.sends.iter().enumerate() {
            let earlier = &self.sends[..index];
            self.check_right_record(send);
            self.check_reaches_one_group(send);
            // A user who replays after the ledger was lost has been warned of duplicates.
            if self.facts.is_automatic
                || self
                    .facts
                    .ledger_lost_at
                    .is_none_or(|at| send.origin.at <= at)
            {
                self.check_no_second_send(send, earlier);
                self.check_stays_dismissed(send);
                for rewind in self.known_rewinds() {
                    self.check_no_send_after_rewind(send, rewind);
                }
            }
            if self.facts.is_automatic {
                self.check_no_overwrite(send, earlier);
                self.check_waits(send, earlier);
            }
        }
    }

    /// Returns the rewinds that Redrive must know of. Only the ledger has them, and a recreated
    /// queue notices its loss only if a replay has used it.
    fn known_rewinds(&self) -> Vec<(RecordPosition, Millis)> {
        let facts = self.facts;
        if facts.ledger_lost_at.is_some() && facts.was_watch_disturbed {
            return Vec::new();
        }
        let mut rewinds = facts.seen_rewinds.clone();
        if !facts.has_leader_changed && !facts.was_watch_disturbed {
            rewinds.extend(facts.restart);
        }
        rewinds
    }

    /// Whether nothing shows that the message's dead letters belong together.
    fn may_count_twice(&self, message: MessageOrigin) -> bool {
        let facts = self.facts;
        let copies = facts
            .copies
            .keys()
            .filter(|copy| self.message_at(**copy) == message);
        let topics: BTreeSet<_> = copies.map(|copy| copy.0).collect();
        topics.len() > 1
    }

    fn run_created_at(&self, send: &WrittenRecord<'_>) -> Millis {
        self.facts.runs[send.replay()].created_at
    }

    fn check_reaches_one_group(&self, send: &WrittenRecord<'_>) {
        if self.kafka.topic_by_id(send.position.0).name == REPLAY_TOPIC {
            return trace("END a message went through the replay topic");
        }
        assert!(
            self.facts.runs[send.replay()].may_use_source,
            "only its group: the other group received {}",
            self.describe(send.position)
        );
    }

    fn check_right_record(&self, send: &WrittenRecord<'_>) {
        let source = self.dead_letter_of(send).source;
        let failed = self.kafka.record_at(source);
        let sent = self.describe(send.position);
        assert!(
            (&send.record.key, &send.record.value) == (&failed.key, &failed.value),
            "right record: {sent} was sent for {}",
            self.describe(source)
        );
        // The transaction of a dead letter can stay open for a while.
        let is_outdated = [self.run_created_at(send) - 3000, send.origin.at]
            .into_iter()
            .all(|time| self.was_corrected(self.message_at(source), time));
        assert!(
            !is_outdated,
            "right record: {sent} was sent although its correction had failed too"
        );
    }

    fn check_no_second_send(&self, send: &WrittenRecord<'_>, earlier: &[WrittenRecord<'_>]) {
        let message = self.message_at(send.position);
        let Some(previous) = earlier
            .iter()
            .rfind(|other| self.message_at(other.position) == message)
        else {
            return;
        };
        if self.replays_copy_of_skipped(send, previous) {
            return trace("END a script's copy of a skipped send was replayed");
        }
        assert!(
            self.has_failed(previous.position, send.origin.at) || self.may_count_twice(message),
            "no known duplicate: {} was sent although {} had not failed",
            self.describe(send.position),
            self.describe(previous.position)
        );
        trace("END a returned message was resent");
    }

    /// The group never received the skipped record, and a script's later copy is a new message.
    fn replays_copy_of_skipped(
        &self,
        send: &WrittenRecord<'_>,
        previous: &WrittenRecord<'_>,
    ) -> bool {
        let failure = self.dead_letter_of(send);
        self.facts.skipped.contains(&previous.position)
            && self.facts.copies.contains_key(&failure.source)
            && failure.written_at > previous.origin.at
    }

    /// Automatic replay leaves even a reopened message to the user.
    fn check_stays_dismissed(&self, send: &WrittenRecord<'_>) {
        let Some(dismissal) = self.dismissal_of(self.message_at(send.position)) else {
            return;
        };
        let dead_letter = self.dead_letter_of(send);
        let may_have_returned = dead_letter.source != dismissal.failed
            && dead_letter.written_at >= dismissal.started_at - NOTICE_TIME;
        let is_open = dismissal.ended_at.is_none_or(|at| send.origin.at < at)
            || may_have_returned
            || (!self.facts.is_automatic
                && dismissal.reopened_at.is_some_and(|at| at <= send.origin.at));
        assert!(
            is_open,
            "stays dismissed: {} was sent",
            self.describe(send.position)
        );
    }

    /// The group receives a record again after a rewind, so its message is due only if that fails
    /// too.
    fn check_no_send_after_rewind(
        &self,
        send: &WrittenRecord<'_>,
        rewind: (RecordPosition, Millis),
    ) {
        let ((topic, partition, offset), seen_at) = rewind;
        let dead_letter = self.dead_letter_of(send);
        if dead_letter.written_at > seen_at - 2 * NOTICE_TIME || self.run_created_at(send) < seen_at
        {
            return;
        }
        // Nothing watches the group for a dismissed message, and the preview warns of that.
        if self.dismissal_of(self.message_at(send.position)).is_some() {
            return;
        }
        // The rewind reaches a message that last failed in the replay topic only through its first
        // record.
        let record = if dead_letter.source.0 == topic {
            dead_letter.source
        } else {
            self.message_at(dead_letter.source)
        };
        let was_passed_over = (record.0, record.1) == (topic, partition) && record.2 >= offset;
        assert!(
            !(was_passed_over
                && self
                    .kafka
                    .processed
                    .iter()
                    .any(|(position, at)| *position == record && *at >= seen_at)),
            "no known duplicate: {} was sent although a rewind delivered {} again",
            self.describe(send.position),
            self.describe(record)
        );
    }

    /// A run can see every record that was written before it was created, or before its previous
    /// step was sent.
    fn check_no_overwrite(&self, send: &WrittenRecord<'_>, earlier: &[WrittenRecord<'_>]) {
        let Some((update, written_at)) = self.facts.update else {
            return;
        };
        let previous_step = earlier
            .iter()
            .rfind(|other| other.replay() == send.replay() && !other.is_uncertain());
        let checked_at =
            previous_step.map_or(self.run_created_at(send), |previous| previous.origin.at);
        // A script can have put the old value back on top.
        let failed = self.first_record_of(send);
        let is_older = failed.0 != update.0 || failed.2 < update.2;
        assert!(
            !(self.has_same_key(update, send.position) && is_older && written_at <= checked_at),
            "no overwrite: {} replaced {}",
            self.describe(send.position),
            self.describe(update)
        );
    }

    fn check_waits(&self, send: &WrittenRecord<'_>, earlier: &[WrittenRecord<'_>]) {
        if self.facts.was_watch_disturbed || self.facts.ledger_lost_at.is_some() {
            return;
        }
        let of_same_queue = earlier
            .iter()
            .filter(|other| other.dead_letter_topic() == send.dead_letter_topic());
        // An uncertain record can arrive after those of a later run.
        let is_earlier_run = |other: &WrittenRecord<'_>| {
            other.replay() != send.replay()
                && !(send.is_uncertain() && self.run_created_at(other) > self.run_created_at(send))
        };
        for other in of_same_queue.filter(|other| !other.is_uncertain() && is_earlier_run(other)) {
            assert!(
                self.has_result(other.position, send.origin.at)
                    || self.was_compacted(other)
                    || self.facts.skipped.contains(&other.position),
                "waits for the consumer: a new run sent {} before {} had a result",
                self.describe(send.position),
                self.describe(other.position)
            );
        }
    }

    /// An automatic run sends a message only after the earlier ones of its key, unless those have
    /// been processed.
    fn check_key_order(&self) {
        if !self.facts.is_automatic {
            return;
        }
        for send in &self.sends {
            let message = self.message_at(send.position);
            let failed = self
                .dead_letters
                .iter()
                .map(|dead_letter| self.message_at(dead_letter.source));
            for older in
                failed.filter(|older| *older < message && self.has_same_key(*older, message))
            {
                assert!(
                    self.is_ahead_of(older, send),
                    "key order: {} overtook {}",
                    self.describe(send.position),
                    self.describe(older)
                );
            }
        }
    }

    fn is_ahead_of(&self, message: MessageOrigin, send: &WrittenRecord<'_>) -> bool {
        let last = self
            .sends_of(message)
            .filter(|other| other.position < send.position)
            .last();
        last.is_some_and(|last| !self.has_failed(last.position, send.origin.at))
    }
}
