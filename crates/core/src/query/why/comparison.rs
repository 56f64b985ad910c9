//! Compares what `why` has read, and turns the result into its answer. Pure.

use super::choose::Choice;
use super::exceptions::Exceptions;
use super::load::{Loaded, LoadedFailure};
use super::neighbors::SourceLogs;
use super::outcomes::Outcomes;
use crate::api::dlq_query::{
    Duplicates, ExceptionGroup, FailureCause, Finding, Outage, RecordLocation, Recovery,
    RecoveryState, WhyAnswer,
};
use crate::api::{self, FailureRate, FailureReference, PartitionRanges, Period, Selection};
use crate::kafka::offset_set::PartitionSets;
use crate::query::page::all_ranges;
use crate::query::time;
use crate::time::Millis;
use redrive_payload::explain::{
    self, Cause, Explanation, Failed, Neighbor, Pattern, RecoveryCheck, Sample,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const MINUTE: i64 = 60_000;
/// A sample can miss an outage's first and last failures, so its filter reaches this much further.
const SAMPLED_OUTAGE_MARGIN_SECONDS: i64 = 10;

pub struct Comparison {
    pub choice: Choice,
    pub loaded: Loaded,
    pub logs: SourceLogs,
    pub exceptions: Exceptions,
    pub outcomes: Option<Outcomes>,
    /// The percentage of the live traffic that usually fails, if that is known.
    pub usual_percent: Option<f64>,
    pub started: Millis,
}

impl Comparison {
    pub fn run(&self) -> (Explanation, RecoveryCheck) {
        let loaded = &self.loaded;
        // A reject is all that a share consumer can say about its error.
        let separates_rejects = self.separates_rejects();
        let error = |failure: &LoadedFailure| {
            if separates_rejects && failure.cause == api::Cause::Rejected {
                Some(0)
            } else {
                self.exceptions.group_of(failure.dead_letter)
            }
        };
        let failed = loaded.failed.iter().map(|failed| Failed {
            message: failed.payload.message(),
            position: failed.position,
            // A replayed record is newer than its message's first failure.
            produced: failed
                .payload
                .record
                .timestamp
                .min(failed.failure.first_failed_at),
            time: failed.failure.has_error_since,
            has_neighbors: failed.has_neighbors,
            error: error(&failed.failure),
            returned: failed.failure.returned,
        });
        let others = loaded.others.iter().map(|(&position, payload)| Neighbor {
            message: payload.message(),
            position,
            produced: payload.record.timestamp,
        });
        let sample = Sample {
            failed: failed.collect(),
            others: others.collect(),
            passed: loaded.passed.clone(),
            healthy_partitions: loaded.healthy_partitions,
            count_failures: &|partition, offsets| self.logs.count_failures(partition, offsets),
        };
        let explanation = explain::explain(&sample);
        let usual_rate = self.usual_percent.unwrap_or(FailureRate::ASSUMED_PERCENT) / 100.0;
        let check = RecoveryCheck::new(&sample, &explanation.causes, self.weight(), usual_rate);
        (explanation, check)
    }

    /// `recoveries` has an item for each cause.
    pub fn answer(
        &self,
        explanation: Explanation,
        recoveries: Vec<explain::Recovery>,
    ) -> WhyAnswer {
        let Self { choice, loaded, .. } = self;
        let in_partitions = explanation
            .failing_partitions
            .map(|found| self.failing_partitions(found));
        WhyAnswer {
            expired_locks: None,
            messages: choice.matching,
            open: choice.open,
            unconfirmed: None,
            analyzed_at: Some(time(self.started)),
            estimated: choice.is_estimate,
            sampled: self.is_sampled(),
            failed: loaded.failed.len() as u64,
            others: loaded.others.len() as u64,
            unreadable: loaded.unreadable.len() as u64,
            undecodable: explanation.undecodable,
            causes: self.causes(explanation.causes, recoveries),
            exceptions: self.exceptions.groups.clone(),
            findings: explanation.findings.into_iter().map(finding).collect(),
            outages: explanation
                .outages
                .into_iter()
                .map(|found| self.outage(found))
                .chain(in_partitions)
                .collect(),
            duplicates: explanation
                .duplicates
                .map(|explain::Duplicates { path, failed }| Duplicates {
                    path,
                    failed: failed.len() as u64,
                    offsets: offsets(&self.failures(&failed)),
                }),
            hints: explanation.hints.into_iter().map(finding).collect(),
            unexplained: explanation.unexplained.len() as u64,
            unexplained_offsets: offsets(&self.failures(&explanation.unexplained)),
            filters: None,
            states_unknown: false,
        }
    }

    /// Whether some of the messages were rejected, and others were not.
    fn separates_rejects(&self) -> bool {
        let failed = &self.loaded.failed;
        let rejects = failed
            .iter()
            .filter(|failed| failed.failure.cause == api::Cause::Rejected);
        (1..failed.len()).contains(&rejects.count())
    }

    fn is_sampled(&self) -> bool {
        self.choice.is_estimate || self.sample_size() < self.choice.matching
    }

    fn sample_size(&self) -> u64 {
        (self.loaded.failed.len() + self.loaded.unreadable.len()) as u64
    }

    /// How many messages each sampled one stands for.
    pub fn weight(&self) -> f64 {
        (self.choice.matching as f64 / self.sample_size().max(1) as f64).max(1.0)
    }

    fn failures<'r>(&self, rows: impl IntoIterator<Item = &'r usize>) -> Vec<LoadedFailure> {
        rows.into_iter()
            .map(|row| self.loaded.failed[*row].failure)
            .collect()
    }

    fn causes(&self, found: Vec<Cause>, recoveries: Vec<explain::Recovery>) -> Vec<FailureCause> {
        let mut unexplained = BTreeSet::from_iter(0..self.loaded.failed.len());
        for row in found.iter().flat_map(|cause| &cause.members) {
            unexplained.remove(row);
        }
        let example = self.traced_example(&unexplained);
        let unexplained = [self.failures(&unexplained), self.loaded.unreadable.clone()].concat();

        let mut causes = Vec::from_iter(
            found
                .into_iter()
                .zip(recoveries)
                .map(|(cause, recovery)| self.cause(cause, recovery)),
        );
        if !unexplained.is_empty() {
            let counted = self.count(&unexplained, &unexplained);
            causes.push(FailureCause { example, ..counted });
        }

        // Estimates are rounded down, and the largest takes the difference.
        let total: u64 = causes.iter().map(|cause| cause.messages).sum();
        if let Some(largest) = causes.first_mut() {
            largest.messages += self.choice.matching.saturating_sub(total);
        }
        causes
    }

    /// The times are those of the `certain` members.
    pub fn count(&self, members: &[LoadedFailure], certain: &[LoadedFailure]) -> FailureCause {
        let returned = members
            .iter()
            .filter(|failure| failure.returned.is_some())
            .count();
        let times = certain.iter().map(|failure| failure.has_error_since);
        let minute_end = times.clone().min().unwrap_or(0).saturating_add(MINUTE);
        let in_first_minute = members
            .iter()
            .filter(|failure| failure.has_error_since < minute_end);
        let mut by_minute = BTreeMap::new();
        for failure in members {
            if self
                .outcomes
                .as_ref()
                .is_none_or(|outcomes| !outcomes.is_open(failure.dead_letter))
            {
                *by_minute.entry(failure.time / MINUTE).or_default() += 1;
            }
        }
        let starts = members
            .iter()
            .map(|failure| (failure.dead_letter, failure.first_failed_at));

        FailureCause {
            in_first_minute: (in_first_minute.count() as f64 * self.weight()) as u64,
            by_minute,
            outcomes: self
                .outcomes
                .as_ref()
                .map(|outcomes| outcomes.count(starts, self.weight())),
            messages: (members.len() as f64 * self.weight()) as u64,
            returned: (returned as f64 * self.weight()) as u64,
            first: times.clone().min().map(time),
            last: times.max().map(time),
            offsets: offsets(members),
            ..FailureCause::default()
        }
    }

    fn traced_example<'r>(
        &self,
        rows: impl IntoIterator<Item = &'r usize>,
    ) -> Option<FailureReference> {
        let mut members = Vec::from_iter(rows.into_iter().map(|row| &self.loaded.failed[*row]));
        members.sort_by_key(|it| Reverse((it.failure.time, it.failure.dead_letter)));
        members.into_iter().find_map(|member| {
            let message = member.payload.message();
            let headers = message.raw_headers().iter();
            let trace_id = api::trace_id(headers.filter_map(|(name, it)| Some((*name, (*it)?))))?;
            let at = self.logs.coordinates(member.position);
            Some(FailureReference {
                source: RecordLocation {
                    topic: at.topic,
                    partition: at.partition,
                    offset: at.offset,
                },
                failed_at: time(member.failure.time),
                trace_id: Some(trace_id),
            })
        })
    }

    fn cause(&self, found: Cause, judged: explain::Recovery) -> FailureCause {
        let (members, certain) = (self.failures(&found.members), self.failures(&found.certain));
        let newest = certain.iter().max_by_key(|failure| failure.time);
        let exception = newest.and_then(|failure| self.exceptions.example(failure.dead_letter));
        let mut cause = FailureCause {
            exception: exception.map(|group| ExceptionGroup {
                failed: members.len() as u64,
                ..group
            }),
            example: self.traced_example(&found.certain),
            rejected: found.error.is_some() && self.separates_rejects(),
            neighbors: found.neighbors as u64,
            recovery: Some(recovery(judged)),
            also_matches: offsets(
                &self.failures(
                    found
                        .matching
                        .difference(&found.members.iter().copied().collect()),
                ),
            ),
            ..self.count(&members, &certain)
        };
        match found.pattern {
            Pattern::Condition(condition) => cause.condition = Some(finding(condition)),
            Pattern::Duplicates(path) => cause.duplicate_of = Some(path),
            Pattern::Outage(outage) => cause.outage = Some(self.outage(outage)),
            Pattern::FailingPartitions(outage) => {
                cause.outage = Some(self.failing_partitions(outage))
            }
            Pattern::None => {}
        }
        FailureCause {
            selection: self.selection(&cause, &members),
            ..cause
        }
    }

    fn selection(&self, cause: &FailureCause, members: &[LoadedFailure]) -> Option<Selection> {
        let mut selection = Selection {
            error_contains: cause
                .exception
                .as_ref()
                .and_then(|group| self.exceptions.search_term(group)),
            r#where: cause
                .condition
                .iter()
                .map(|finding| finding.expression.clone())
                .collect(),
            ..Selection::default()
        };
        if self.separates_rejects() {
            for failure in members {
                if !selection.causes.contains(&failure.cause) {
                    selection.causes.push(failure.cause);
                }
            }
        }
        if let Some(Outage { partitions, .. }) = &cause.outage {
            selection.source_topics = Vec::from_iter(BTreeSet::from_iter(
                partitions.iter().map(|at| at.topic.clone()),
            ));
            selection.source_partitions = Vec::from_iter(BTreeSet::from_iter(
                partitions.iter().map(|at| at.partition),
            ));
            let margin = if self.is_sampled() {
                SAMPLED_OUTAGE_MARGIN_SECONDS
            } else {
                0
            };
            // The filters take whole seconds, and `until` is exclusive.
            let seconds = members
                .iter()
                .map(|failure| time(failure.time).0.as_second());
            let [from, until] = [seconds.clone().min()? - margin, seconds.max()? + margin + 1]
                .map(|second| Some(time(second * 1000)));
            selection.dead_lettered = partitions.is_empty().then_some(Period { from, until });
        }
        (selection != Selection::default() && cause.duplicate_of.is_none()).then_some(selection)
    }

    fn outage(
        &self,
        explain::Outage {
            from,
            until,
            last_offsets,
            failed,
            hints,
        }: explain::Outage,
    ) -> Outage {
        Outage {
            from: time(from),
            until: time(until),
            ongoing: !last_offsets
                .into_iter()
                .any(|(partition, offset)| self.loaded.has_success_after(partition, offset)),
            failed: failed as u64,
            hints: hints.into_iter().map(finding).collect(),
            partitions: Vec::new(),
        }
    }

    fn failing_partitions(&self, found: explain::Outage) -> Outage {
        let partitions = found
            .last_offsets
            .keys()
            .map(|index| self.logs.source_partition(*index))
            .collect();
        Outage {
            partitions,
            ..self.outage(found)
        }
    }
}

fn offsets(failures: &[LoadedFailure]) -> Vec<PartitionRanges> {
    let mut sets = PartitionSets::new();
    for failure in failures.iter() {
        failure.dead_letter.add_to(&mut sets);
    }
    all_ranges(&sets)
}

fn finding(
    explain::Finding {
        expression,
        failed,
        others,
        note,
    }: explain::Finding,
) -> Finding {
    Finding {
        expression,
        failed: failed as u64,
        others: others as u64,
        note,
    }
}

fn recovery(
    explain::Recovery {
        state,
        since,
        checked,
        successes,
        failures,
    }: explain::Recovery,
) -> Recovery {
    let state = match state {
        explain::RecoveryState::LooksFixed => RecoveryState::LooksFixed,
        explain::RecoveryState::StillFailing => RecoveryState::StillFailing,
        explain::RecoveryState::NoSuchMessage => RecoveryState::NoSuchMessage,
        explain::RecoveryState::Lagging => RecoveryState::Lagging,
        explain::RecoveryState::Unknown => RecoveryState::Unknown,
    };
    Recovery {
        state,
        since: time(since),
        checked: checked as u64,
        successes: successes as u64,
        failures: failures as u64,
    }
}
