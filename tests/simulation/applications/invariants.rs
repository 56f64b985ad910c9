//! The invariants of the consumer group workload. Each assertion message starts with the name that
//! docs/design/simulation.md gives the invariant.

use super::consumer::ConsumerApp;
use super::{Applications, OWN_HEADER};
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::{Kafka, SOURCE};
use crate::replays::oracle::WrittenRecord;
use crate::system::{Millis, now, trace};
use crate::world::World;
use kube::ResourceExt;
use redrive::api::outcome::{self, Reason};
use redrive::api::{DLQReplay, Progress, SettlementStrength, Strategy, conditions};
use redrive::ledger::Unconfirmed;
use std::collections::{BTreeMap, BTreeSet};

/// What a status said, kept until the end because a dead letter may still follow.
pub struct Report {
    replay: String,
    at: Millis,
    reason: Reason,
    progress: Progress,
}

impl World<Applications> {
    pub fn record_status(&mut self, replay: &DLQReplay) {
        let name = replay.name_any();
        let status = replay.status.as_ref().expect("the status was just written");
        let summary = conditions::find(&status.conditions, conditions::SUCCEEDED)
            .expect("every status has Succeeded");
        trace(format!(
            "{name} reports {}: {}",
            summary.reason, summary.message
        ));
        if let Some(strength) = status
            .preview
            .as_ref()
            .and_then(|preview| preview.settlement)
        {
            let is_confirmed = strength == SettlementStrength::Confirmed;
            let commits_first = self.workload.application.framework.commits_first();
            assert_eq!(
                is_confirmed, !commits_first,
                "accurate strength: {name} claims {strength:?}"
            );
        }
        let reason = outcome::reason_of(&status.conditions).expect("every status has a reason");
        let progress = status.progress.clone().unwrap_or_default();
        self.workload.reports.push(Report {
            replay: name,
            at: now(),
            reason,
            progress,
        });
    }

    pub fn check_history(&self) {
        let application = &self.workload.application;
        let mut written = self.kafka.messages();
        written.sort_by_key(|record| record.origin.at);
        check_no_duplicates(application, &written);
        check_origin_order(&self.kafka, application, &written);
        check_headers(&written);
        check_committed_first(&self.kafka, application, &written);
        self.workload
            .reports
            .iter()
            .for_each(|report| check_report(application, &written, report));
        self.api
            .replays
            .objects
            .values()
            .for_each(|replay| check_canary(application, &written, replay));
    }

    /// Counts the uncertain records that failed. The ledger has no offset for them, so each is a
    /// new message beside the unconfirmed one. Without coordinates, every dead letter is anyway.
    pub fn untraceable_count(&self) -> usize {
        let application = &self.workload.application;
        let is_untraceable = |record: &&WrittenRecord<'_>| {
            application.framework.has_coordinates()
                && record.is_uncertain()
                && has_failed(application, record.position, now())
        };
        self.kafka.messages().iter().filter(is_untraceable).count()
    }

    /// Returns the first dead letter of each message that was never sent, has returned, or was lost
    /// or left unconfirmed. The application must be idle, because a record in flight looks like a
    /// lost one.
    pub fn open_messages(&self) -> BTreeSet<(i32, i64)> {
        let application = &self.workload.application;
        let written = self.kafka.messages();
        let unconfirmed = self.kafka.latest_entries::<Unconfirmed>("unconfirmed");
        let has_coordinates = application.framework.has_coordinates();
        let is_open = |first: &&DeadLetter| {
            let is_same = |record: &&WrittenRecord<'_>| {
                if has_coordinates {
                    *record.value == first.value
                } else {
                    record.dead_letter() == first.location
                }
            };
            let sent = written
                .iter()
                .filter(|record| !record.is_uncertain())
                .filter(is_same);
            let Some(last) = sent.max_by_key(|record| record.origin.at) else {
                return true;
            };
            let (partition, offset) = last.dead_letter();
            let entries = unconfirmed
                .iter()
                .filter(|entry| entry.uid == last.replay());
            let mut lists = entries.flat_map(|entry| [&entry.expired, &entry.skipped]);
            // Without coordinates, a return closes the old message and opens a new one.
            let is_replaced = !has_coordinates && has_failed(application, last.position, now());
            !(is_replaced || has_succeeded(application, last.position, now()))
                || lists.any(|list| list.contains(partition, offset))
        };
        let mut seen = BTreeSet::new();
        let messages = application
            .dead_letters
            .iter()
            .filter(|dead_letter| !has_coordinates || seen.insert(&dead_letter.value));
        messages
            .filter(is_open)
            .map(|first| first.location)
            .collect()
    }
}

fn is_deleted(kafka: &Kafka, (_, partition, offset): RecordPosition) -> bool {
    offset < kafka.topics[SOURCE].partitions[partition].start
}

fn first_dead_letter(application: &ConsumerApp, position: RecordPosition) -> Option<&DeadLetter> {
    application
        .dead_letters
        .iter()
        .find(|dead_letter| dead_letter.source == position)
}

fn has_failed(application: &ConsumerApp, position: RecordPosition, by: Millis) -> bool {
    first_dead_letter(application, position).is_some_and(|dead_letter| dead_letter.written_at <= by)
}

/// Whether the application had accepted the record by this time, and has never dead-lettered it,
/// even later.
fn has_succeeded(application: &ConsumerApp, position: RecordPosition, by: Millis) -> bool {
    application
        .accepted
        .get(&position)
        .is_some_and(|at| *at <= by)
        && first_dead_letter(application, position).is_none()
}

fn check_no_duplicates(application: &ConsumerApp, written: &[WrittenRecord<'_>]) {
    let mut latest = BTreeMap::new();
    for again in written {
        let Some(previous) = latest.insert(again.value, again) else {
            continue;
        };
        assert!(
            previous.replay() != again.replay()
                && has_failed(application, previous.position, again.origin.at),
            "no duplicates: {:?} was written at {} ms and again at {} ms",
            again.value,
            previous.origin.at,
            again.origin.at
        );
        trace("END a returned message was resent");
    }
}

/// Without coordinates, each dead letter is a message of its own.
fn check_origin_order(kafka: &Kafka, application: &ConsumerApp, written: &[WrittenRecord<'_>]) {
    let mut last_offsets = BTreeMap::new();
    for record in written.iter().filter(|record| !record.is_late()) {
        let first = application
            .dead_letters
            .iter()
            .find(|dead_letter| dead_letter.value == *record.value);
        let first =
            first.unwrap_or_else(|| panic!("payload integrity: {:?} never failed", record.value));
        let (partition, offset) = if application.framework.has_coordinates() {
            (first.source.1, first.source.2)
        } else {
            (record.dead_letter().0 as usize, record.dead_letter().1)
        };
        // A deleted original that failed before the queue existed has an unknown topic ID, so it
        // precedes any returned message. An uncertain record that fails is a new message.
        let has_returned = first.location != record.dead_letter();
        let was_uncertain = written
            .iter()
            .any(|it| it.value == record.value && it.is_uncertain());
        if application.framework.has_coordinates()
            && has_returned
            && (is_deleted(kafka, first.source) || was_uncertain)
        {
            continue;
        }
        assert_eq!(
            record.position.0, kafka.topics[SOURCE].id,
            "payload integrity: {:?} went elsewhere",
            record.value
        );
        let last = last_offsets.insert((record.replay(), partition, record.position.1), offset);
        assert!(
            last < Some(offset),
            "origin order: {} sent {:?} after offset {last:?}",
            record.replay(),
            record.value
        );
    }
}

fn check_headers(written: &[WrittenRecord<'_>]) {
    for record in written {
        let names = record.record.headers.keys().map(|name| name.as_str());
        let names: Vec<_> = names.filter(|name| !name.starts_with("redrive.")).collect();
        assert_eq!(
            names,
            [OWN_HEADER],
            "clean headers: {} sent {:?}",
            record.replay(),
            record.value
        );
    }
}

/// The group would receive a record that it has not committed past again by itself, unless
/// retention deleted it.
fn check_committed_first(kafka: &Kafka, application: &ConsumerApp, written: &[WrittenRecord<'_>]) {
    if !application.framework.has_coordinates() {
        return;
    }
    for record in written {
        let dead_letter = application
            .dead_letters
            .iter()
            .find(|dead_letter| dead_letter.location == record.dead_letter());
        let source @ (_, partition, offset) = dead_letter
            .expect("a replayed record names a dead letter")
            .source;
        let mut commits = application
            .commits
            .iter()
            .filter(|commit| commit.partition == partition);
        let is_passed =
            commits.any(|commit| commit.offset > offset && commit.at <= record.origin.at);
        assert!(
            is_passed || is_deleted(kafka, source),
            "committed first: {} sent {:?}",
            record.replay(),
            record.value
        );
    }
}

fn check_report(application: &ConsumerApp, written: &[WrittenRecord<'_>], report: &Report) {
    let Report {
        replay,
        at,
        reason,
        progress,
    } = report;
    let records = || written.iter().filter(|record| record.replay() == replay);
    let sent = || records().filter(|record| !record.is_uncertain());
    let succeeded = sent()
        .filter(|record| has_succeeded(application, record.position, *at))
        .count() as i64;
    let failed = records()
        .filter(|record| has_failed(application, record.position, *at))
        .count() as i64;
    let is_complete = *reason != Reason::AllSettled || succeeded == sent().count() as i64;
    assert!(
        progress.settled <= succeeded && is_complete,
        "settled is final: {succeeded} had succeeded at {at} ms, but {replay} reported {reason} \
         with {progress:?}"
    );
    assert!(
        progress.returned <= failed,
        "accurate returned count: {failed} had failed at {at} ms: {progress:?}"
    );
}

/// A first step of one message must have a result before a second is sent, however long the
/// consumer is stuck or gone.
fn check_canary(application: &ConsumerApp, written: &[WrittenRecord<'_>], replay: &DLQReplay) {
    let name = replay.name_any();
    let records: Vec<_> = written
        .iter()
        .filter(|record| record.replay() == name)
        .collect();
    let [first, second, ..] = records[..] else {
        return;
    };
    let is_interrupted = replay
        .status
        .as_ref()
        .is_some_and(|status| !status.uncertain.is_empty());
    if replay.spec.strategy != Strategy::Canary
        || replay.spec.canary.initial_step_size != 1
        || is_interrupted
    {
        return;
    }
    let at = second.origin.at;
    let has_result = has_succeeded(application, first.position, at)
        || has_failed(application, first.position, at);
    assert!(
        has_result,
        "canary waits: {name} sent {:?} at {at} ms, before {:?} had a result",
        second.value, first.value
    );
}
