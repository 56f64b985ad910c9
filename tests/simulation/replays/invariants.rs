//! The replay invariants, which compare every status and the ledger with the oracle. Each assertion
//! message starts with the name that docs/design/simulation.md gives the invariant.

use super::oracle::{DeadLetters, WrittenRecord};
use crate::kafka::log::Origin;
use crate::kafka::share_group::RecordPosition;
use crate::kafka::{DEAD_LETTERS, Kafka, LEDGER, SOURCE};
use crate::sends::Batches;
use crate::system::{Millis, now, trace};
use kube::ResourceExt;
use redrive::api::outcome::{self, Reason};
use redrive::api::{DLQReplay, DLQReplayStatus, PartitionRanges, Preview, Progress, Tolerance};
use redrive::kafka::offset_set::OffsetSet;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// How long an operator may take to notice a pause, cancel or deletion.
const STOP_GRACE_PERIOD: Millis = 500;

#[derive(Default)]
pub struct Invariants {
    /// The first preview that was shown with each token.
    previews: BTreeMap<String, Preview>,
    /// For each replay, the dead letters that its first final status listed as sent, uncertain or
    /// in doubt.
    listed_at_completion: BTreeMap<String, DeadLetters>,
    /// The periods during which a replay must not send.
    stops: Vec<(String, Range<Millis>)>,
}

impl Invariants {
    pub fn expect_stop(&mut self, replay: &str, duration: Millis) {
        self.stops.push((
            replay.into(),
            now() + STOP_GRACE_PERIOD..now().saturating_add(duration),
        ));
    }

    /// Restarts the grace period of pending stops, because an operator without a watch cannot have
    /// noticed them.
    pub fn postpone_stops(&mut self) {
        for (_, period) in &mut self.stops {
            if period.start > now() {
                period.start = now() + STOP_GRACE_PERIOD;
            }
        }
    }

    pub fn check_status(
        &mut self,
        kafka: &Kafka,
        replay: &DLQReplay,
        unseen_skips: &BTreeSet<RecordPosition>,
    ) {
        let name = replay.name_any();
        let status = replay.status.as_ref().expect("the status was just written");
        let messages = kafka.messages_of(&name);
        let progress = status.progress.clone().unwrap_or_default();
        let listed = parse_ranges(&status.sent);
        let sent = not_uncertain(&messages);
        assert!(
            listed.is_subset(&sent),
            "accurate sent list: {name} lists {listed:?} but sent {sent:?}"
        );
        check_consistent_counts(kafka, status, &progress);
        check_settled_and_returned(
            kafka,
            &messages,
            &progress,
            status,
            replay.spec.canary.max_returned,
            unseen_skips,
        );
        self.check_preview_token(replay, status, &messages);
        if reason(status).is_final() && has_complete_lists(status) {
            let lists = [&status.sent, &status.uncertain, &status.in_doubt];
            self.listed_at_completion.entry(name).or_insert_with(|| {
                lists
                    .into_iter()
                    .flat_map(|list| parse_ranges(list))
                    .collect()
            });
        }
    }

    pub fn check_end<'r>(&self, kafka: &Kafka, replays: impl Iterator<Item = &'r DLQReplay>) {
        check_payload_integrity(kafka);
        check_no_writes_after_fencing(kafka);
        self.check_no_writes_after_completion(kafka);
        self.check_no_writes_after_stop(kafka);
        for replay in replays {
            let name = replay.name_any();
            let status = replay
                .status
                .as_ref()
                .expect("a finished replay has a status");
            if reason(status) != Reason::LedgerLost {
                check_status_lists_sent(kafka, &name, status);
            }
            trace(format!("END {} ({name})", reason(status)));
        }
    }

    fn check_preview_token(
        &mut self,
        replay: &DLQReplay,
        status: &DLQReplayStatus,
        messages: &[WrittenRecord<'_>],
    ) {
        let Some(preview) = &status.preview else {
            return;
        };
        let first = self
            .previews
            .entry(preview.token.clone())
            .or_insert_with(|| preview.clone());
        assert_eq!(
            (first.messages, sample(first)),
            (preview.messages, sample(preview)),
            "stable preview token: two previews with the same token differ"
        );
        // Until a replay starts, it shows its own preview, which may be newer than the token in its
        // spec.
        let token = match &replay.spec.preview_token {
            Some(token) if status.owner.is_some() => token,
            _ => &preview.token,
        };
        let approved = &self.previews[token];
        let selected = status.progress.as_ref().map(|progress| progress.selected);
        assert_eq!(
            selected,
            Some(approved.messages),
            "stable preview token: the selected count differs"
        );
        let shown = sample(approved);
        let is_complete = approved.sample.len() as i64 == approved.messages;
        for dead_letter in messages.iter().map(WrittenRecord::dead_letter) {
            assert!(
                !is_complete || shown.contains(&dead_letter),
                "stable preview token: {dead_letter:?} is not in {shown:?}"
            );
        }
    }

    fn check_no_writes_after_completion(&self, kafka: &Kafka) {
        for (name, listed) in &self.listed_at_completion {
            let written: DeadLetters = kafka
                .messages_of(name)
                .iter()
                .map(WrittenRecord::dead_letter)
                .collect();
            assert!(
                written.is_subset(listed),
                "no writes after completion: {name} finished with {listed:?} but wrote {written:?}"
            );
        }
    }

    /// Allows one batch, because the network can delay the in-flight batch indefinitely. It can
    /// also still deliver a message that is already uncertain.
    fn check_no_writes_after_stop(&self, kafka: &Kafka) {
        let intended = Batches::read(kafka);
        for (name, period) in &self.stops {
            let messages = kafka.messages_of(name);
            let batches: BTreeSet<_> = messages
                .iter()
                .filter(|message| period.contains(&message.origin.at) && !message.is_late())
                .map(|message| intended.of(message).at)
                .collect();
            assert!(
                batches.len() <= 1,
                "no writes after a stop: {name} sent {} batches after {} ms",
                batches.len(),
                period.start
            );
        }
    }
}

fn check_payload_integrity(kafka: &Kafka) {
    for message in kafka.messages() {
        let dead_letter = message.dead_letter();
        let value = &message.record.value;
        assert!(
            kafka.original(&message).is_some(),
            "payload integrity: {value:?} is not the message of {dead_letter:?}"
        );
    }
}

fn check_status_lists_sent(kafka: &Kafka, name: &str, status: &DLQReplayStatus) {
    let recorded = kafka.recorded_sends().into_values();
    let sent = recorded.filter_map(|(replay, dead_letter)| (replay == name).then_some(dead_letter));
    assert_eq!(
        parse_ranges(&status.sent),
        sent.collect(),
        "accurate sent list: status.sent of {name} differs"
    );
    for message in kafka.messages_of(name) {
        let lists = if message.is_uncertain() {
            [&status.uncertain, &status.in_doubt]
        } else {
            [&status.sent, &status.in_doubt]
        };
        assert!(
            lists
                .iter()
                .any(|list| parse_ranges(list).contains(&message.dead_letter())),
            "accurate sent list: the status of {name} omits {:?}",
            message.dead_letter()
        );
    }
}

/// Nothing fences a plain batch, so a former owner can still deliver the batch of its last intent,
/// and those that are already uncertain. Every run checks that the ledger accounts for them.
fn check_no_writes_after_fencing(kafka: &Kafka) {
    // A claim applies to one dead-letter topic and is stored in the ledger, so recreating either
    // topic voids it.
    if kafka.was_recreated(DEAD_LETTERS) || kafka.was_recreated(LEDGER) {
        return;
    }
    let entries: Vec<_> = kafka.ledger().filter_map(|batch| batch.origin).collect();
    let is_fenced = |origin: &Origin| {
        entries
            .iter()
            .any(|entry| entry.term > origin.term && entry.at < origin.at)
    };
    for origin in &entries {
        assert!(
            !is_fenced(origin),
            "no writes after fencing: term {} wrote to the ledger at {} ms",
            origin.term,
            origin.at
        );
    }

    let intended = Batches::read(kafka);
    let mut batches = BTreeMap::new();
    for message in kafka
        .messages()
        .iter()
        .filter(|it| is_fenced(&it.origin) && !it.is_late())
    {
        let (Origin { term, at, .. }, batch) = (message.origin, intended.of(message).at);
        assert_eq!(
            *batches.entry(term).or_insert(batch),
            batch,
            "no writes after fencing: term {term} wrote a second batch at {at} ms"
        );
    }
}

fn check_consistent_counts(kafka: &Kafka, status: &DLQReplayStatus, progress: &Progress) {
    let written = progress.sent + progress.uncertain;
    let total = written
        + progress.in_doubt
        + progress.skipped
        + progress.dismissed.unwrap_or(0)
        + progress.remaining;
    assert_eq!(
        progress.selected, total,
        "consistent counts: the parts do not add up to selected in {progress:?}"
    );
    let listed = [&status.sent, &status.uncertain, &status.in_doubt]
        .map(|list| parse_ranges(list).len() as i64);
    assert_eq!(
        listed,
        [progress.sent, progress.uncertain, progress.in_doubt],
        "consistent counts: the lists differ from the counts"
    );
    let unsettled = progress.unsettled.unwrap_or(0);
    // Expired and uncertain messages are among the unconfirmed ones, unless they have returned.
    let results =
        progress.settled + unsettled + progress.returned + progress.unconfirmed.unwrap_or(0);
    // A new owner keeps the count of returns, but cannot tell which messages they were once Kafka
    // has deleted the evidence.
    let has_lost_evidence = kafka.was_recreated(SOURCE)
        || kafka.was_recreated(DEAD_LETTERS)
        || kafka.topics[DEAD_LETTERS]
            .partitions
            .iter()
            .any(|log| log.start > 0);
    let unidentified = if has_lost_evidence {
        progress.returned
    } else {
        0
    };
    assert!(
        progress.settled + unsettled + progress.expired <= progress.sent
            && results <= written + unidentified,
        "consistent counts: too many results in {progress:?}"
    );
    // Only the ledger can make a message unconfirmed.
    let is_complete = progress.unsettled.is_some() && !kafka.was_recreated(LEDGER);
    assert!(
        !is_complete || results >= written,
        "consistent counts: too few results in {progress:?}"
    );
}

fn check_settled_and_returned(
    kafka: &Kafka,
    messages: &[WrittenRecord<'_>],
    progress: &Progress,
    status: &DLQReplayStatus,
    tolerance: Tolerance,
    unseen_skips: &BTreeSet<RecordPosition>,
) {
    let group = &kafka.group;
    let reason = reason(status);
    // Only a complete final status has the warning about an empty group.
    let may_warn = !reason.is_final()
        || !has_complete_lists(status)
        || status
            .watch
            .as_ref()
            .is_some_and(|watch| watch.group_was_empty);
    let may_settle = |position| {
        group.accepted.contains(position)
            || unseen_skips.contains(position)
            || (may_warn && group.skipped.contains_key(position))
    };
    let accepted = messages
        .iter()
        .filter(|message| !message.is_uncertain() && may_settle(&message.position))
        .count() as i64;
    let failed = messages
        .iter()
        .filter(|message| group.failed.contains(&message.position))
        .count() as i64;
    assert!(
        progress.settled <= accepted,
        "accurate settled count: {accepted} accepted, but the status has {progress:?}"
    );
    assert!(
        progress.returned <= failed,
        "accurate returned count: {failed} failed, but the status has {progress:?}"
    );
    if reason == Reason::AllSettled || (reason == Reason::SettledLate && tolerance.is_zero()) {
        assert_eq!(
            not_uncertain(messages).len() as i64,
            accepted,
            "accurate settled count: the reason is {reason}, but not every message was accepted"
        );
    }
    if matches!(reason, Reason::WithinTolerance | Reason::SettledLate) {
        let has_result = |position| may_settle(position) || group.failed.contains(position);
        assert!(
            messages
                .iter()
                .all(|message| message.is_uncertain() || has_result(&message.position)),
            "accurate settled count: the reason is {reason}, but not every message has a result"
        );
    }
    assert!(
        reason != Reason::AllSettled || progress.remaining == 0,
        "consistent counts: AllSettled with {progress:?}"
    );
}

/// The lists may be incomplete with `LedgerLost`, and for a started replay until `sentTruncated` is
/// set.
fn has_complete_lists(status: &DLQReplayStatus) -> bool {
    reason(status) != Reason::LedgerLost
        && (status.owner.is_none() || status.sent_truncated.is_some())
}

pub fn reason(status: &DLQReplayStatus) -> Reason {
    outcome::reason_of(&status.conditions).expect("every status has a reason")
}

fn not_uncertain(messages: &[WrittenRecord<'_>]) -> DeadLetters {
    messages
        .iter()
        .filter(|message| !message.is_uncertain())
        .map(WrittenRecord::dead_letter)
        .collect()
}

fn sample(preview: &Preview) -> DeadLetters {
    preview
        .sample
        .iter()
        .map(|message| (message.partition, message.offset))
        .collect()
}

fn parse_ranges(list: &[PartitionRanges]) -> DeadLetters {
    let mut parsed = DeadLetters::new();
    for entry in list {
        let offsets = OffsetSet::parse(&entry.ranges).expect("valid offset ranges");
        parsed.extend(offsets.iter().map(|offset| (entry.partition, offset)));
    }
    parsed
}
