//! The invariants of automatic replay. They are checked against the model's logs, where each
//! message has a unique value.

use super::AutoReplays;
use crate::kafka::share_group::{DeadLetter, RecordPosition};
use crate::kafka::wire;
use crate::kafka::{GROUP, SOURCE};
use crate::replays::oracle::WrittenRecord;
use crate::system::{Millis, now, trace};
use crate::world::World;
use bytes::Bytes;
use kube::ResourceExt;
use redrive::api::outcome;
use redrive::api::{AutoReplay, DLQReplay};
use redrive::ledger::Pack;
use std::collections::{BTreeMap, BTreeSet};

/// The finished runs that the operator keeps, and a running one.
const MAX_OBJECTS: usize = 4;
/// The operator records the start of a run in whole seconds.
const TOLERANCE: Millis = 1000;

type Value = Option<Bytes>;

#[derive(Default)]
pub struct Invariants {
    /// Set once the faults have ended.
    pub had_faults: bool,
    /// The names of the runs so far, and whether each has ended.
    runs: BTreeMap<String, bool>,
    created_at: BTreeMap<String, Millis>,
    last_state: String,
}

impl Invariants {
    fn check_start(&self, name: &str, policy: &AutoReplay) {
        assert!(
            self.runs.values().all(|has_ended| *has_ended),
            "one at a time: {name} was created during another run"
        );
        if let Some(last) = self.created_at.values().max() {
            let (waited, delay) = (now() - last, policy.delay.as_millis());
            assert!(
                waited + TOLERANCE >= delay,
                "one run for each delay: {name} came after {waited} ms"
            );
            trace("END a run waited for its turn");
        }
    }

    fn record_end(&mut self, replay: &DLQReplay) {
        let name = replay.name_any();
        let status = replay.status.as_ref().expect("the status was just written");
        let Some(reason) =
            outcome::reason_of(&status.conditions).filter(|reason| reason.is_final())
        else {
            return;
        };
        if self.runs.insert(name.clone(), true) == Some(true) {
            return;
        }
        let progress = status.progress.clone().unwrap_or_default();
        trace(format!(
            "{name} ends as {reason}: {} sent, {} returned",
            progress.sent, progress.returned
        ));
    }
}

impl World<AutoReplays> {
    pub(super) fn check_runs(&mut self) {
        let AutoReplays {
            policy, invariants, ..
        } = &mut self.workload;
        let is_undisturbed = !invariants.had_faults && !self.faults.any_injected();
        for queue in std::mem::take(&mut self.api.queues.written) {
            let Some(status) = queue.status.and_then(|status| status.auto_replay) else {
                continue;
            };
            let state = format!(
                "{}: {} waiting, {} parked",
                status.state, status.waiting, status.parked
            );
            if std::mem::replace(&mut invariants.last_state, state.clone()) != state {
                trace(format!("automatic replay is {state}"));
            }
        }
        for replay in std::mem::take(&mut self.api.replays.written).iter() {
            invariants.record_end(replay);
        }
        for name in self.api.replays.objects.keys() {
            if !invariants.runs.contains_key(name) {
                trace(format!("the operator creates {name}"));
                if is_undisturbed {
                    invariants.check_start(name, policy);
                }
                invariants.runs.insert(name.clone(), false);
                invariants.created_at.insert(name.clone(), now());
            }
        }
    }

    /// Returns the messages that are neither processed, parked nor unconfirmed.
    pub(super) fn unresolved(&self) -> Vec<Value> {
        let mut values = self.values(|_| true);
        for resolved in [self.delivered(), self.parked(), self.unconfirmed()] {
            values.retain(|value| !resolved.contains(value));
        }
        values.into_iter().collect()
    }

    /// Returns the messages whose last attempt is uncertain. They wait for a user.
    fn unconfirmed(&self) -> BTreeSet<Value> {
        let uncertain = self.kafka.uncertain_dead_letters();
        let failures = &self.kafka.group.dead_letters;
        let is_last = |failure: &DeadLetter| {
            let mut others = failures.iter().filter(|it| it.value == failure.value);
            others.all(|other| other.source <= failure.source)
        };
        failures
            .iter()
            .filter(|it| uncertain.contains(&(it.topic, it.location)) && is_last(it))
            .map(|failure| failure.value.clone())
            .collect()
    }

    pub(super) fn check_end(&self) {
        let AutoReplays {
            policy, invariants, ..
        } = &self.workload;
        for (value, sends) in self.sends() {
            let mut first_failure = None;
            for attempts in split_into_messages(&sends) {
                assert!(
                    attempts.len() <= policy.max_attempts as usize,
                    "maxAttempts: {value:?} was sent {} times",
                    attempts.len()
                );
                self.check_delays(&value, first_failure, attempts);
                first_failure = attempts.last().map(|last| last.position);
            }
        }
        self.check_key_order();
        let parked = self.parked();
        let status = self.api.queues.objects[GROUP]
            .status
            .clone()
            .and_then(|status| status.auto_replay)
            .expect("a status");
        assert_eq!(
            (status.waiting, status.parked as usize),
            (0, parked.len()),
            "accurate status: {parked:?} are parked"
        );
        let is_watched = |replay: &&DLQReplay| {
            replay
                .status
                .as_ref()
                .and_then(|status| status.watch.as_ref())
                .is_some_and(|watch| watch.active)
        };
        let objects = self
            .api
            .replays
            .objects
            .values()
            .filter(|replay| !is_watched(replay))
            .count();
        assert!(
            objects <= MAX_OBJECTS,
            "bounded history: {objects} DLQReplays are left"
        );
        for (has_happened, outcome) in [
            (
                self.delivered()
                    .iter()
                    .any(|value| self.sends().contains_key(value)),
                "a message was delivered",
            ),
            (
                !self.kafka.entries::<Pack>("pack").is_empty(),
                "a run was packed",
            ),
            (!parked.is_empty(), "a message was parked"),
            (
                invariants.runs.len() > self.api.replays.objects.len(),
                "an old run was deleted",
            ),
        ] {
            if has_happened {
                trace(format!("END {outcome}"));
            }
        }
    }

    /// No run sends a message while an earlier one with its key has failed and is still to be
    /// retried.
    fn check_key_order(&self) {
        let sends = self.sends();
        for log in &self.kafka.topics[SOURCE].partitions {
            let originals: Vec<_> = log
                .records()
                .filter(|record| {
                    !record.control && record.key.is_some() && record.headers.is_empty()
                })
                .collect();
            for (index, later) in originals.iter().enumerate() {
                for earlier in originals[..index]
                    .iter()
                    .filter(|earlier| earlier.key == later.key)
                {
                    let (Some(earlier), Some(later)) =
                        (sends.get(&earlier.value), sends.get(&later.value))
                    else {
                        continue;
                    };
                    // Redrive keeps no order with an uncertain record or what it becomes.
                    let known = earlier.iter().take_while(|send| !send.is_uncertain());
                    let earlier = &earlier[..known.count()];
                    for send in later.iter() {
                        self.check_not_overtaken(earlier, send);
                    }
                }
            }
        }
    }

    fn check_not_overtaken(&self, earlier: &[WrittenRecord<'_>], send: &WrittenRecord<'_>) {
        let header = send.record.headers[&wire::text("redrive.replay")]
            .as_deref()
            .expect("a value");
        let run = str::from_utf8(header)
            .ok()
            .and_then(|replay| replay.split('/').nth(1))
            .expect("a name");
        let created_at = self.workload.invariants.created_at[run];
        let (before, after) =
            earlier.split_at(earlier.partition_point(|other| other.position < send.position));
        if before
            .last()
            .is_some_and(|last| last.origin.at < created_at)
        {
            trace("END a key was replayed across runs");
        }
        let Some(retry) = after.first() else { return };
        let was_waiting = self.kafka.group.dead_letters.iter().any(|failure| {
            failure.value == *retry.value
                && before
                    .last()
                    .is_none_or(|last| last.position == failure.source)
                && failure.written_at < created_at
        });
        assert!(
            !was_waiting,
            "key order: {run} sent {:?} ahead of {:?}",
            send.value, retry.value
        );
    }

    /// Each attempt must follow a failure of the previous one, by the delay for that attempt.
    /// `first` is the record that failed first, unless that was the application's own.
    fn check_delays(
        &self,
        value: &Value,
        first: Option<RecordPosition>,
        sends: &[WrittenRecord<'_>],
    ) {
        let policy = &self.workload.policy;
        for (attempts, send) in sends.iter().enumerate() {
            let previous = attempts
                .checked_sub(1)
                .map(|index| sends[index].position)
                .or(first);
            let mut dead_letters = self.kafka.group.dead_letters.iter();
            let failure = dead_letters.find(|dead_letter| {
                dead_letter.value == *value && previous.is_none_or(|at| at == dead_letter.source)
            });
            let waited = failure.map_or(-1, |failure| send.origin.at - failure.written_at);
            assert!(
                waited >= 0,
                "no duplicates: {value:?} was sent again without having failed"
            );
            let backoff = |attempts: usize| {
                (policy.delay.as_millis() << attempts).min(policy.max_delay.as_millis())
            };
            let credit = self.time_behind_parked(value, first, send)
                - (0..attempts).map(backoff).sum::<i64>();
            let delay = (backoff(attempts) - credit.max(0)).max(backoff(0));
            assert!(
                self.outages.has_clock_jumped || waited >= delay,
                "delay: {value:?} waited {waited} ms instead of {delay} ms"
            );
        }
    }

    /// The time from the message's first failure until the last earlier one with its key was
    /// parked, which counts toward its backoff.
    fn time_behind_parked(
        &self,
        value: &Value,
        first: Option<RecordPosition>,
        send: &WrittenRecord<'_>,
    ) -> i64 {
        let failures = &self.kafka.group.dead_letters;
        let first_failure = |value: &Value| {
            failures
                .iter()
                .find(|failure| failure.value == *value)
                .expect("a failure")
        };
        let own = match first {
            Some(at) => failures
                .iter()
                .find(|failure| failure.source == at)
                .expect("a failure"),
            None => first_failure(value),
        };
        let parked = self.parked();
        let ahead = failures.iter().filter(|failure| {
            let source = first_failure(&failure.value).source;
            let has_same_key =
                send.record.key.is_some() && self.kafka.record_at(source).key == send.record.key;
            has_same_key
                && source.1 == own.source.1
                && source.2 < own.source.2
                && parked.contains(&failure.value)
                && failure.written_at <= send.origin.at
        });
        ahead
            .map(|failure| failure.written_at - own.written_at)
            .fold(0, i64::max)
    }

    /// Returns the replayed records of each message, oldest first.
    fn sends(&self) -> BTreeMap<Value, Vec<WrittenRecord<'_>>> {
        let mut sends = BTreeMap::<_, Vec<_>>::new();
        for written in self.kafka.messages() {
            sends
                .entry(written.record.value.clone())
                .or_default()
                .push(written);
        }
        sends
    }

    fn delivered(&self) -> BTreeSet<Value> {
        let id = self.kafka.topics[SOURCE].id;
        self.values(|(partition, offset)| {
            self.kafka.group.accepted.contains(&(id, partition, offset))
        })
    }

    fn parked(&self) -> BTreeSet<Value> {
        let is_parked = |sends: &[WrittenRecord<'_>]| {
            let attempts = split_into_messages(sends).last().unwrap_or_default();
            attempts.len() >= self.workload.policy.max_attempts as usize
                && attempts.last().is_some_and(|last| {
                    !last.is_uncertain() && self.kafka.group.failed.contains(&last.position)
                })
        };
        // A message that a broker has rejected is held, which parks it at once.
        let held = &(&self.kafka.oversized - &self.delivered()) - &self.unconfirmed();
        self.sends()
            .into_iter()
            .filter(|(_, sends)| is_parked(sends))
            .map(|(value, _)| value)
            .chain(held)
            .collect()
    }

    /// Returns the values of the source records whose partition and offset satisfy `includes`.
    fn values(&self, includes: impl Fn((usize, i64)) -> bool) -> BTreeSet<Value> {
        let logs = self.kafka.topics[SOURCE].partitions.iter().enumerate();
        let records =
            logs.flat_map(|(partition, log)| log.records().map(move |record| (partition, record)));
        let included = records
            .filter(|(partition, record)| !record.control && includes((*partition, record.offset)));
        included.map(|(_, record)| record.value.clone()).collect()
    }
}

/// The ledger has no offset for an uncertain record. If it fails, its dead letter is a new message
/// with all its attempts (docs/guarantees.md, "Not seen").
fn split_into_messages<'s, 'k>(
    sends: &'s [WrittenRecord<'k>],
) -> impl Iterator<Item = &'s [WrittenRecord<'k>]> {
    sends.split_inclusive(WrittenRecord::is_uncertain)
}
