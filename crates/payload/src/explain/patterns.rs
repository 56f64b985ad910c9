//! Searches some of the failed messages for findings, then what is left for duplicates, and then
//! for outages.

use super::rows::Rows;
use super::rules::RuleSearch;
use super::runs::Runs;
use super::statistics::{self, SIGNIFICANCE};
use super::{Duplicates, Finding, MIN_RATIO, Outage, Sample, Table, duplicates, share};
use crate::DecodeError;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const MAX_FINDINGS: usize = 6;
const MAX_OUTAGES: usize = 5;
/// A shorter series of failures is not called an outage.
const MIN_OUTAGE_MESSAGES: usize = 10;

pub(super) struct PatternSearch<'a> {
    pub sample: &'a Sample<'a>,
    pub table: &'a Table<'a>,
    pub rules: RuleSearch<'a>,
}

#[derive(Clone)]
pub struct Patterns {
    /// Largest first, each with the neighbors that match it, and the failures of its time that do.
    pub findings: Vec<(Finding, Rows)>,
    pub duplicates: Option<Duplicates>,
    pub outages: Vec<(Outage, Rows)>,
    /// Whether the only outage is that of some partitions.
    pub is_confined: bool,
    pub unexplained: Rows,
    pub undecodable: Option<String>,
}

impl PatternSearch<'_> {
    pub fn run(&self, failed: &Rows) -> Patterns {
        let Self {
            sample,
            table,
            rules,
        } = self;
        let findings = self.findings(failed);
        let mut unexplained = findings
            .iter()
            .fold(failed.clone(), |left, (_, rows)| left.without(rows));
        let undecodable = undecodable(table, &unexplained);

        let duplicates = duplicates::find(
            sample,
            rules.conditions,
            rules.runs,
            &self.comparable(&unexplained),
        );
        if let Some(duplicates) = &duplicates {
            unexplained = unexplained.without(&Rows::new(
                unexplained.capacity(),
                duplicates.failed.iter().copied(),
            ));
        }

        let is_confined = is_confined_to_partitions(sample, &unexplained);
        let mut outages = Vec::new();
        for members in if is_confined {
            vec![unexplained.clone()]
        } else {
            remaining_outages(rules.runs, &unexplained)
        } {
            let hints = table.evaluate_all(rules.hints(&members, &table.others()));
            unexplained = unexplained.without(&members);
            outages.push((outage(sample, &members, hints), members));
        }
        Patterns {
            findings,
            duplicates,
            outages,
            is_confined,
            unexplained,
            undecodable,
        }
    }

    pub fn comparable(&self, failed: &Rows) -> Rows {
        self.table
            .select(|row| failed.contains(row) && self.sample.failed[row].has_neighbors)
    }

    fn findings(&self, failed: &Rows) -> Vec<(Finding, Rows)> {
        let Self { table, rules, .. } = self;
        let mut findings = Vec::from_iter(malformed(table, failed));
        let mut explained = table.select(|row| findings.iter().any(|(_, rows)| rows.contains(row)));

        let comparable = self.comparable(failed);
        // The arbitrary contents of a large outage would hide the cause of other failures, so those
        // are searched first.
        let isolated =
            table.select(|row| comparable.contains(row) && !rules.runs.is_in_outage(row));
        let scopes = if isolated == comparable {
            vec![&comparable]
        } else {
            vec![&isolated, &comparable]
        };
        let next_rule = |scope: &Rows, explained: &Rows| {
            let (failed, others) = (scope.without(explained), table.others().without(explained));
            match rules.best_rule(&failed, &others) {
                None if *scope == isolated => rules.best_rule_of_a_period(&failed, &others),
                rule => rule,
            }
        };
        for scope in scopes {
            while findings.len() < MAX_FINDINGS
                && let Some(rule) = next_rule(scope, &explained)
                && let Some((finding, rows)) = table.evaluate(rule.expression, rule.note)
                && rows.without(&explained).count_in(scope) > 0
            {
                explained = explained.or(&rows);
                let lifetime = rules
                    .chronology
                    .lifetime(&rows, failed, &isolated, &table.others());
                let strays = comparable.without(&lifetime);
                findings.push((finding, rows.without(&strays)));
            }
        }
        findings.sort_by_key(|(_, rows)| Reverse(rows.count_in(failed)));
        findings
    }
}

/// A malformed value needs no statistics, even if there is only one, unless the others are
/// malformed too.
fn malformed(table: &Table<'_>, failed: &Rows) -> Option<(Finding, Rows)> {
    let (finding, rows) = table.evaluate("$malformed".into(), None)?;
    let stands_out = match table.others().count() {
        0 => finding.failed < table.failed.count(),
        others => {
            share(rows.count_in(failed), failed.count())
                >= MIN_RATIO * share(finding.others, others)
        }
    };
    let note = describe(&table.errors(&rows.and(failed)))?;
    stands_out.then_some((
        Finding {
            note: Some(note),
            ..finding
        },
        rows,
    ))
}

fn undecodable(table: &Table<'_>, rows: &Rows) -> Option<String> {
    let errors = table.errors(rows);
    if errors.len() * 2 > rows.count() {
        describe(&errors)
    } else {
        None
    }
}

/// Returns the most common of the errors.
fn describe(errors: &[&DecodeError]) -> Option<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for error in errors {
        *counts.entry(error.to_string()).or_default() += 1;
    }
    let (reason, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    Some(if count == errors.len() {
        reason
    } else {
        format!("for example, {reason}")
    })
}

/// Returns the unexplained messages of each outage, largest first. A series that findings mostly
/// explain was no outage.
fn remaining_outages(runs: &Runs, unexplained: &Rows) -> Vec<Rows> {
    let mut outages = Vec::new();
    for members in &runs.outages {
        let remaining = members.and(unexplained);
        if remaining.count() >= MIN_OUTAGE_MESSAGES && remaining.count() * 2 >= members.count() {
            outages.push(remaining);
        }
    }
    outages.sort_by_key(|members| Reverse(members.count()));
    outages.truncate(MAX_OUTAGES);
    outages
}

fn outage(sample: &Sample<'_>, members: &Rows, hints: Vec<Finding>) -> Outage {
    let times = || members.iter().map(|row| sample.failed[row].time);
    let positions: BTreeSet<_> = members
        .iter()
        .map(|row| sample.failed[row].position)
        .collect();
    Outage {
        from: times().min().unwrap_or_default(),
        until: times().max().unwrap_or_default(),
        // The positions ascend, so each partition's last offset replaces the others.
        last_offsets: positions
            .iter()
            .map(|position| (position.partition, position.offset))
            .collect(),
        failed: members.count(),
        hints,
    }
}

/// Whether these failures are in at most half of the partitions, and too many to be there by
/// chance.
fn is_confined_to_partitions(sample: &Sample<'_>, rows: &Rows) -> bool {
    let failing: BTreeSet<_> = rows
        .iter()
        .map(|row| sample.failed[row].position.partition)
        .collect();
    let with_failures: BTreeSet<_> = sample
        .failed
        .iter()
        .map(|failed| failed.position.partition)
        .collect();
    let all = with_failures.len() + sample.healthy_partitions;
    let ln_chance = statistics::ln_choose(all, failing.len())
        + rows.count() as f64 * share(failing.len(), all).ln();
    rows.count() >= MIN_OUTAGE_MESSAGES
        && failing.len() <= sample.healthy_partitions
        && ln_chance < SIGNIFICANCE.ln()
}
