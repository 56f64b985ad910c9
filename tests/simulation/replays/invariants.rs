//! What is always true: each status that a user could read, and the ledger, are held against what really happened.

use super::oracle::{Letters, Written};
use crate::simulation::kafka::{DEAD_LETTERS, Kafka, LEDGER};
use crate::simulation::system::{Millis, now, tell};
use kube::ResourceExt;
use redrive::api::outcome::{self, Reason};
use redrive::api::{DLQReplay, DLQReplayStatus, PartitionRanges, Preview, Progress};
use redrive::kafka::offset_set::OffsetSet;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// How long an operator may take to hear of a pause, a cancel or a deletion.
const HEARD_WITHIN: Millis = 500;

#[derive(Default)]
pub struct Invariants {
    /// By token, as it was shown first.
    previews: BTreeMap<String, Preview>,
    /// By replay: what its end has listed as sent, uncertain or in doubt.
    ends: BTreeMap<String, Letters>,
    silences: Vec<(String, Range<Millis>)>,
}

impl Invariants {
    pub fn expect_silence(&mut self, replay: &str, time: Millis) {
        self.silences.push((replay.into(), now() + HEARD_WITHIN..now().saturating_add(time)));
    }

    /// An operator without a watch can't have heard of them yet.
    pub fn put_off_silences(&mut self) {
        let coming = self.silences.iter_mut().filter(|(_, time)| time.start > now());
        coming.for_each(|(_, time)| time.start = now() + HEARD_WITHIN);
    }

    pub fn check_status(&mut self, kafka: &Kafka, replay: &DLQReplay) {
        let (name, status) = (replay.name_any(), replay.status.as_ref().expect("it was just written"));
        let (messages, progress) = (kafka.messages_of(&name), status.progress.clone().unwrap_or_default());
        let (listed, sent) = (letters(&status.sent), committed(&messages));
        assert!(listed.is_subset(&sent), "sent is what is listed: {name} lists {listed:?}, and has sent {sent:?}");
        counts_add_up(status, &progress);
        failed_is_not_settled(kafka, &messages, &progress, reason(status));
        self.token_means_one_set(replay, status, &messages);
        if reason(status).is_final() && knows_what_was_sent(status) {
            let lists = [&status.sent, &status.uncertain, &status.in_doubt];
            self.ends.entry(name).or_insert_with(|| lists.into_iter().flat_map(|list| letters(list)).collect());
        }
    }

    pub fn check_end<'r>(&self, kafka: &Kafka, replays: impl Iterator<Item = &'r DLQReplay>) {
        nothing_is_sent_twice(kafka);
        ledger_lists_what_was_sent(kafka);
        nothing_follows_a_fence(kafka);
        self.nothing_follows_an_end(kafka);
        self.nothing_follows_a_stop(kafka);
        for replay in replays {
            let (name, status) = (replay.name_any(), replay.status.as_ref().expect("it has ended"));
            if reason(status) != Reason::LedgerLost {
                status_lists_what_was_sent(&name, status, &kafka.messages_of(&name));
            }
            tell(format!("END {} ({name})", reason(status)));
        }
    }

    fn token_means_one_set(&mut self, replay: &DLQReplay, status: &DLQReplayStatus, messages: &[Written<'_>]) {
        let Some(own) = &status.preview else { return };
        let shown = |of: &Preview| -> Letters { of.sample.iter().map(|one| (one.partition, one.offset)).collect() };
        let first = self.previews.entry(own.token.clone()).or_insert_with(|| own.clone());
        assert_eq!((first.messages, shown(first)), (own.messages, shown(own)), "a token means one set");
        // Until it begins it shows its own preview, which may be newer than the token.
        let token = replay.spec.preview_token.as_ref().filter(|_| status.owner.is_some());
        let meant = &self.previews[token.unwrap_or(&own.token)];
        let selected = status.progress.as_ref().map(|progress| progress.selected);
        assert_eq!(selected, Some(meant.messages), "a token means one set: another number is selected");
        let (shown, is_whole) = (shown(meant), meant.sample.len() as i64 == meant.messages);
        for letter in messages.iter().map(Written::letter) {
            assert!(!is_whole || shown.contains(&letter), "a token means one set: {letter:?} is not in {shown:?}");
        }
    }

    fn nothing_follows_an_end(&self, kafka: &Kafka) {
        for (name, listed) in &self.ends {
            let written: Letters = kafka.messages_of(name).iter().map(Written::letter).collect();
            assert!(
                written.is_subset(listed),
                "nothing follows an end: {name} ended with {listed:?}, and wrote {written:?}"
            );
        }
    }

    /// But for the slice in hand, which the network may hold up for any time.
    fn nothing_follows_a_stop(&self, kafka: &Kafka) {
        for (name, time) in &self.silences {
            let origins = kafka.messages_of(name).into_iter().map(|message| message.origin);
            let slices: BTreeSet<_> = origins.filter(|of| time.contains(&of.at)).map(|of| of.transaction).collect();
            assert!(
                slices.len() <= 1,
                "nothing follows a stop: {name} sent {} slices after {} ms",
                slices.len(),
                time.start
            );
        }
    }
}

fn nothing_is_sent_twice(kafka: &Kafka) {
    let (mut originals, mut letters) = (BTreeSet::new(), BTreeSet::new());
    for message in kafka.messages() {
        let (letter, value) = (message.letter(), &message.record.value);
        let original = kafka.original(&message);
        assert!(original.is_some(), "what is sent is what had failed: {value:?} is not the message of {letter:?}");
        assert!(
            !message.is_committed || originals.insert(original),
            "nothing is sent twice: {value:?} is committed twice"
        );
        assert!(letters.insert((letter, original)), "nothing is sent twice: {value:?} is repeated after an abort");
    }
}

fn ledger_lists_what_was_sent(kafka: &Kafka) {
    let mut listed = BTreeSet::new();
    for outcome in kafka.outcomes() {
        for one in &outcome.moves {
            let letters = one.letters.iter().map(|letter| (one.letter_partition, letter));
            let places = one.target_offsets.iter().map(|offset| (one.target.partition as usize, offset));
            listed.extend(letters.zip(places).map(|(letter, place)| (outcome.uid.clone(), letter, place)));
        }
    }
    let sent = kafka.messages().into_iter().filter(|message| message.is_committed);
    let sent: BTreeSet<_> =
        sent.map(|one| (one.replay().to_owned(), one.letter(), (one.place.1, one.place.2))).collect();
    assert_eq!(listed, sent, "sent is what is listed: the ledger differs");
}

fn status_lists_what_was_sent(name: &str, status: &DLQReplayStatus, messages: &[Written<'_>]) {
    assert_eq!(letters(&status.sent), committed(messages), "sent is what is listed: status.sent of {name} differs");
    let aborted: Letters = messages.iter().filter(|message| !message.is_committed).map(Written::letter).collect();
    assert!(aborted.is_subset(&letters(&status.uncertain)), "sent is what is listed: {name} hides aborted {aborted:?}");
}

fn nothing_follows_a_fence(kafka: &Kafka) {
    // A claim is for one dead-letter topic, and is lost with its ledger.
    if kafka.was_made_anew(DEAD_LETTERS) || kafka.was_made_anew(LEDGER) {
        return;
    }
    let ledger = kafka.ledger();
    for Written { origin, .. } in kafka.messages().iter().chain(&ledger) {
        let is_fenced = ledger.iter().any(|entry| entry.origin.term > origin.term && entry.origin.at < origin.at);
        assert!(!is_fenced, "nothing follows a fence: term {} wrote at {} ms", origin.term, origin.at);
    }
}

fn counts_add_up(status: &DLQReplayStatus, of: &Progress) {
    let parts = of.sent + of.uncertain + of.in_doubt + of.skipped + of.dismissed.unwrap_or(0) + of.remaining;
    assert_eq!(of.selected, parts, "counts add up: {of:?}");
    let listed = [&status.sent, &status.uncertain, &status.in_doubt].map(|list| letters(list).len() as i64);
    assert_eq!(listed, [of.sent, of.uncertain, of.in_doubt], "counts add up: the lists differ");
    let stayed = of.settled + of.expired + of.unsettled.unwrap_or(0);
    assert!(stayed <= of.sent && stayed + of.returned <= of.sent + of.uncertain, "counts add up: too many in {of:?}");
    assert!(of.unsettled.is_none() || stayed + of.returned >= of.sent, "counts add up: too few in {of:?}");
}

fn failed_is_not_settled(kafka: &Kafka, messages: &[Written<'_>], progress: &Progress, reason: Reason) {
    let accepted =
        messages.iter().filter(|one| one.is_committed && kafka.group.accepted.contains(&one.place)).count() as i64;
    let failed = messages.iter().filter(|one| kafka.group.failed.contains(&one.place)).count() as i64;
    assert!(progress.settled <= accepted, "settled was accepted: {accepted} were, and it says {progress:?}");
    assert!(progress.returned <= failed, "returned has failed: {failed} have, and it says {progress:?}");
    if matches!(reason, Reason::AllSettled | Reason::SettledLate) {
        assert_eq!(committed(messages).len() as i64, accepted, "settled was accepted: not all, and it says {reason}");
    }
    assert!(reason != Reason::AllSettled || progress.remaining == 0, "counts add up: AllSettled with {progress:?}");
}

/// A status says so where it does not.
fn knows_what_was_sent(status: &DLQReplayStatus) -> bool {
    reason(status) != Reason::LedgerLost && (status.owner.is_none() || status.sent_truncated.is_some())
}

pub fn reason(status: &DLQReplayStatus) -> Reason {
    outcome::reason_of(&status.conditions).expect("every status has a reason")
}

fn committed(messages: &[Written<'_>]) -> Letters {
    messages.iter().filter(|message| message.is_committed).map(Written::letter).collect()
}

fn letters(list: &[PartitionRanges]) -> Letters {
    let of = |one: &PartitionRanges| -> Letters {
        OffsetSet::parse(&one.ranges).expect("ranges").iter().map(|offset| (one.partition, offset)).collect()
    };
    list.iter().flat_map(of).collect()
}
