//! The invariants about messages, which hold across replays and whichever dead letter a message was
//! sent for.

use super::messages::{Messages, SentRecord};
use super::oracle::DeadLetters;
use super::user::User;
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::{DEAD_LETTERS, LEDGER, SOURCE};
use crate::system::trace;
use redrive::api::DLQReplay;
use redrive::ledger::{Start, Unconfirmed};
use redrive_core::backlog::OpenMessages;
use std::collections::{BTreeMap, BTreeSet};

/// A record that arrives after its recovery may have been overtaken, but not by one with its key.
pub fn check_origin_order(messages: &Messages<'_>) {
    let kafka = messages.kafka;
    let mut last_origins = BTreeMap::new();
    for written in kafka.messages().into_iter().filter(|it| !it.is_late()) {
        let value = written.value;
        let origin @ (origin_topic, origin_partition, origin_offset) = messages.origin(value);
        // Without the topic or the ledger that leads to its origin, a message is ordered by the
        // record that failed.
        let failed_on_replay = kafka.original(&written) != Some(origin);
        if failed_on_replay
            && (kafka.was_recreated(SOURCE)
                || kafka.was_recreated(LEDGER)
                || !messages.is_traceable(value))
        {
            continue;
        }
        let (topic, partition, _) = written.position;
        let route = (
            written.replay().to_owned(),
            origin_topic,
            origin_partition,
            topic,
            partition,
        );
        let last = last_origins.insert(route, origin_offset);
        assert!(
            last < Some(origin_offset),
            "origin order: {} sent {value:?} after offset {last:?}",
            written.replay()
        );
    }
}

/// A message is written to a topic again only if it has returned since, or if it is unconfirmed and
/// a user asks for it.
pub fn check_no_duplicates(messages: &Messages<'_>, user: &User) {
    let kafka = messages.kafka;
    let unconfirmed = kafka.entries::<Unconfirmed>("unconfirmed");
    for (index, again) in messages.sent.iter().enumerate() {
        let is_same =
            |sent: &&SentRecord<'_>| sent.value == again.value && sent.topic == again.topic;
        let Some(previous) = messages.sent[..index].iter().rfind(is_same) else {
            continue;
        };
        let has_returned = kafka.group.dead_letters.iter().any(|dead_letter| {
            dead_letter.value == *again.value
                && dead_letter.written_at <= again.at
                && messages.has_returned_since(dead_letter, previous.at)
        });
        // A dead letter that cannot be linked to the others of its message is unconfirmed on its
        // own.
        let may_be_ambiguous = kafka.was_recreated(SOURCE) || !messages.is_traceable(again.value);
        let is_unconfirmed = !previous.is_recorded
            || unconfirmed
                .iter()
                .any(|entry| previous.is_listed_in(&entry.value));
        let was_requested = again
            .replay
            .as_ref()
            .is_some_and(|name| user.selecting_unconfirmed.contains(name));
        let is_due_again =
            previous.replay != again.replay && (has_returned || (is_unconfirmed && was_requested));
        assert!(
            is_due_again || (may_be_ambiguous && was_requested),
            "no duplicates: {:?} was written at {} ms and again at {} ms",
            again.value,
            previous.at,
            again.at
        );
        trace(if was_requested {
            "END an unconfirmed message was resent"
        } else {
            "END a returned message was resent"
        });
    }
}

/// Returns the dead letters of watched messages that count as sent, although the group has neither
/// accepted nor dead-lettered them and no longer can.
pub fn silently_lost(
    messages: &Messages<'_>,
    replays: &BTreeMap<String, DLQReplay>,
    user: &User,
    unseen_skips: &BTreeSet<RecordPosition>,
) -> DeadLetters {
    let kafka = messages.kafka;
    let group = &kafka.group;
    // Without its ledger or its dead letter, a message cannot be reopened.
    if kafka.was_recreated(LEDGER) || kafka.was_recreated(DEAD_LETTERS) {
        return DeadLetters::new();
    }
    let starts = kafka.latest_entries::<Start>("start");
    let unconfirmed = kafka.latest_entries("unconfirmed");
    let is_lost = |sent: &&SentRecord<'_>| {
        let Some(name) = &sent.replay else {
            return false;
        };
        let Some(status) = replays.get(name).and_then(|replay| replay.status.as_ref()) else {
            return false;
        };
        let is_watched = starts
            .iter()
            .any(|start| start.uid == *name && !start.settling_group.is_empty());
        let position = sent.position;
        let has_result = group.accepted.contains(&position)
            || group
                .dead_letters
                .iter()
                .any(|dead_letter| dead_letter.source == position);
        let is_out_of_reach = match group.skipped.get(&position) {
            Some(observed_since) => {
                // A leader that is still recovering the replay is not watching it yet.
                let is_observed = observed_since.is_some()
                    && user.last_recoveries.get(name).copied() < *observed_since;
                (is_observed || !unseen_skips.contains(&position))
                    && !status
                        .watch
                        .as_ref()
                        .is_some_and(|watch| watch.group_was_empty)
            }
            None => messages.is_deleted(position) || group.failed.contains(&position),
        };
        is_watched
            && !has_result
            && is_out_of_reach
            && !unconfirmed.iter().any(|entry| sent.is_listed_in(entry))
    };
    let recorded = messages
        .sent
        .iter()
        .filter(|sent| sent.is_recorded && sent.topic == SOURCE);
    recorded
        .filter(is_lost)
        .map(|sent| sent.dead_letter)
        .collect()
}

pub fn check_open_count(messages: &Messages<'_>, counted: &OpenMessages) {
    let kafka = messages.kafka;
    let is_counted = |dead_letter: &&DeadLetter| {
        let (partition, offset) = dead_letter.location;
        messages.is_retained(dead_letter)
            && counted
                .dead_letters
                .get(&partition)
                .is_some_and(|offsets| offsets.contains(offset))
    };
    let (counted_messages, counted_markers): (Vec<_>, Vec<_>) = messages
        .group
        .dead_letters
        .iter()
        .filter(is_counted)
        .partition(|dead_letter| dead_letter.value.is_some());
    let actual: BTreeSet<_> = counted_messages
        .iter()
        .map(|dead_letter| &dead_letter.value)
        .collect();
    let expected: BTreeSet<_> = messages
        .open()
        .iter()
        .map(|dead_letter| &dead_letter.value)
        .collect();
    assert!(
        expected.is_subset(&actual),
        "accurate open count: {expected:?} are open, but it has only {actual:?}"
    );
    // Where Kafka has lost the evidence that identifies a message, the count must err on the side
    // of open.
    if kafka.was_recreated(SOURCE) || !actual.iter().all(|value| messages.is_traceable(value)) {
        return;
    }
    assert_eq!(
        actual, expected,
        "accurate open count: it includes closed messages"
    );
    // Once retention has deleted a transaction marker, its dead letter looks like that of a lost
    // message.
    let markers: BTreeSet<_> = counted_markers
        .iter()
        .map(|dead_letter| dead_letter.source)
        .collect();
    assert!(
        markers.iter().all(|marker| messages.is_deleted(*marker)),
        "accurate open count: it includes a marker"
    );
    assert_eq!(
        counted.count as usize,
        expected.len() + markers.len(),
        "accurate open count: {expected:?} are open"
    );
}
