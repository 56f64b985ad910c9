//! Finds what failed messages have in common, by comparing them with neighbors that did not fail.
//!
//! - `fields` lists the paths of the messages, and `conditions` and `thresholds` propose conditions on each.
//! - `columns` holds the values that `relations` compares between fields, and `duplicates` between messages.
//! - `runs` groups consecutive failures, and recognizes outages.
//! - `rules` combines conditions, and keeps those that `statistics` shows to be more than chance.
//! - `coincidences` chooses among conditions that select the same messages.
//! - `hints` describes failures that are too few for statistics.
//!
//! Messages are numbered as `rows`: first the failed ones, then the others.

mod coincidences;
mod columns;
mod conditions;
mod duplicates;
mod fields;
mod hints;
mod relations;
mod rows;
mod rules;
mod runs;
mod statistics;
#[cfg(test)]
mod tests;
mod thresholds;

use crate::{DecodeError, DecodedMessage, Filter};
use conditions::{Condition, Conditions};
use rows::Rows;
use rules::RuleSearch;
use runs::Runs;
use statistics::SIGNIFICANCE;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const MAX_FINDINGS: usize = 6;
const MAX_OUTAGES: usize = 5;
/// A shorter series of failures is not called an outage.
const MIN_OUTAGE_MESSAGES: usize = 10;
/// The fewest failed messages that a finding other than `$malformed` can rest on.
pub const MIN_SUPPORT: usize = 3;
/// A finding is at least this many times as common among the failed messages as among the others.
const MIN_RATIO: f64 = 3.0;

/// Where a record is in a source topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// Any number that identifies the topic and the partition.
    pub partition: usize,
    pub offset: i64,
}

pub struct Failed<'a> {
    pub message: DecodedMessage<'a>,
    pub position: Position,
    /// When it was dead-lettered, in milliseconds since the epoch.
    pub time: i64,
    /// Whether the records around it could be read. If not, it counts toward findings but is no evidence for them,
    /// because it would be compared with records from another time.
    pub has_neighbors: bool,
}

/// A record near a failed one that the group processed without failing.
pub struct Neighbor<'a> {
    pub message: DecodedMessage<'a>,
    pub position: Position,
}

pub struct Sample<'a> {
    pub failed: Vec<Failed<'a>>,
    pub others: Vec<Neighbor<'a>>,
    /// The nearest offsets on both sides of each failed message that did not fail, whether or not they are in `others`.
    /// Offsets without a record, such as transaction markers, are left out, because they do not interrupt an outage.
    pub passed: BTreeSet<Position>,
    /// Counts all failures in a range of a partition, including those outside the sample.
    pub count_failures: &'a dyn Fn(usize, Range<i64>) -> u64,
    /// The number of further partitions in which the group processed records at the time of the failures, and none
    /// failed. Zero if that is unknown.
    pub healthy_partitions: usize,
}

/// It has no `Debug`, because expressions contain payload data.
pub struct Explanation {
    /// Largest first.
    pub findings: Vec<Finding>,
    /// Largest first.
    pub outages: Vec<Outage>,
    /// Set if all failures that findings and duplicates leave are in a few partitions, while others succeed. The keys of
    /// its `last_offsets` are those partitions. `outages` and `unexplained` are then empty.
    pub failing_partitions: Option<Outage>,
    pub duplicates: Option<Duplicates>,
    /// What is unusual about the failed messages, if there are fewer than [`MIN_SUPPORT`]. No other message matches a
    /// hint, but that may be chance, so the messages stay unexplained.
    pub hints: Vec<Finding>,
    /// The indexes of the failed messages that no finding, outage, failing partition or duplicate accounts for.
    pub unexplained: Vec<usize>,
    /// Why most of the unexplained values, or of those in outages, cannot be decoded.
    pub undecodable: Option<String>,
}

pub struct Finding {
    /// A valid [`Filter`]. The counts come from evaluating it.
    pub expression: String,
    pub failed: usize,
    pub others: usize,
    /// It can quote a coinciding condition, and so contain payload data.
    pub note: Option<String>,
}

/// Failed messages that repeat the ID of an earlier success. A filter sees one message at a time, so none selects them.
pub struct Duplicates {
    /// The field that is otherwise unique, as a jq path.
    pub path: String,
    /// Indexes of failed messages.
    pub failed: Vec<usize>,
}

pub struct Outage {
    /// The times of its first and last failure.
    pub from: i64,
    pub until: i64,
    /// The offset of its last failure in each partition.
    pub last_offsets: BTreeMap<usize, i64>,
    pub failed: usize,
    pub hints: Vec<Finding>,
}

/// How many neighbors to take before and after each run of consecutive failures. The fewer runs there are, the more
/// neighbors it takes to show that something is unusual.
pub fn neighbors_per_side(runs: usize) -> usize {
    250usize.div_ceil(runs.max(1)).min(50)
}

/// The result depends only on the sample.
pub fn explain(sample: &Sample<'_>) -> Explanation {
    let failed = sample.failed.iter().map(|failed| &failed.message);
    let messages: Vec<_> = failed.chain(sample.others.iter().map(|other| &other.message)).collect();
    let table = Table { failed: Rows::new(messages.len(), 0..sample.failed.len()), messages };
    let runs = Runs::new(sample);
    let conditions = Conditions::new(&table);
    let search = RuleSearch { conditions: &conditions, runs: &runs };

    let mut findings = Vec::new();
    let mut explained = table.select(|_| false);
    if let Some((finding, rows)) = malformed(&table) {
        findings.push(finding);
        explained = rows;
    }
    let comparable = table.select(|row| sample.failed.get(row).is_some_and(|failed| failed.has_neighbors));
    // The arbitrary contents of a large outage would hide the cause of other failures, so those are searched first.
    let isolated = table.select(|row| comparable.contains(row) && !runs.is_in_outage(row));
    let scopes = if isolated == comparable { vec![&comparable] } else { vec![&isolated, &comparable] };
    for scope in scopes {
        while findings.len() < MAX_FINDINGS
            && let Some(rule) = search.best_rule(&scope.without(&explained), &table.others().without(&explained))
            && let Some((finding, rows)) = table.evaluate(rule.expression, rule.note)
            && rows.without(&explained).count_in(scope) > 0
        {
            findings.push(finding);
            explained = explained.or(&rows);
        }
    }
    findings.sort_by_key(|finding| Reverse(finding.failed));

    let mut unexplained = table.failed.without(&explained);
    let undecodable = undecodable(&table, &unexplained);
    let duplicates = duplicates::find(sample, &conditions, &runs, &unexplained.and(&comparable));
    if let Some(duplicates) = &duplicates {
        unexplained = unexplained.without(&Rows::new(unexplained.capacity(), duplicates.failed.iter().copied()));
    }
    let mut hints = Vec::new();
    if sample.failed.len() < MIN_SUPPORT {
        hints = table.evaluate_all(hints::unusual(&conditions, &unexplained.and(&comparable), &table.others()));
        hints.retain(|hint| hint.failed > 0 && hint.others == 0);
    }

    let is_confined = is_confined_to_partitions(sample, &unexplained);
    let mut outages = Vec::new();
    for members in if is_confined { vec![unexplained.clone()] } else { remaining_outages(&runs, &unexplained) } {
        outages.push(outage(sample, &members, table.evaluate_all(search.hints(&members, &table.others()))));
        unexplained = unexplained.without(&members);
    }
    let failing_partitions = if is_confined { outages.pop() } else { None };
    let unexplained = unexplained.iter().collect();
    Explanation { findings, outages, failing_partitions, duplicates, hints, unexplained, undecodable }
}

/// All messages of the sample, by row.
struct Table<'a> {
    messages: Vec<&'a DecodedMessage<'a>>,
    failed: Rows,
}

impl Table<'_> {
    fn select(&self, is_selected: impl Fn(usize) -> bool) -> Rows {
        Rows::new(self.messages.len(), (0..self.messages.len()).filter(|row| is_selected(*row)))
    }

    fn others(&self) -> Rows {
        self.failed.complement()
    }

    /// The fewest failed messages that a condition must hold for. One is enough for a hint.
    fn min_support(&self) -> usize {
        if self.failed.count() < MIN_SUPPORT { 1 } else { MIN_SUPPORT }
    }

    fn evaluate_all(&self, conditions: Vec<Condition>) -> Vec<Finding> {
        conditions
            .into_iter()
            .filter_map(|condition| Some(self.evaluate(condition.expression, condition.note)?.0))
            .collect()
    }

    /// Counts with the real filter, so that the counts are those that the user gets. Returns `None` if the expression
    /// exceeds a filter's limits.
    fn evaluate(&self, expression: String, note: Option<String>) -> Option<(Finding, Rows)> {
        let filter = Filter::parse(&expression).ok()?;
        let rows = self.select(|row| filter.matches(self.messages[row]));
        let failed = rows.count_in(&self.failed);
        Some((Finding { expression, failed, others: rows.count() - failed, note }, rows))
    }

    fn errors(&self, rows: &Rows) -> Vec<&DecodeError> {
        rows.iter().filter_map(|row| self.messages[row].value().value.as_ref().err()).collect()
    }
}

/// A malformed value needs no statistics, even if there is only one, unless the others are malformed too.
fn malformed(table: &Table<'_>) -> Option<(Finding, Rows)> {
    let (finding, rows) = table.evaluate("$malformed".into(), None)?;
    let stands_out = match table.others().count() {
        0 => finding.failed < table.failed.count(),
        others => share(finding.failed, table.failed.count()) >= MIN_RATIO * share(finding.others, others),
    };
    let note = describe(&table.errors(&rows.and(&table.failed)))?;
    stands_out.then_some((Finding { note: Some(note), ..finding }, rows))
}

fn undecodable(table: &Table<'_>, rows: &Rows) -> Option<String> {
    let errors = table.errors(rows);
    if errors.len() * 2 > rows.count() { describe(&errors) } else { None }
}

/// Returns the most common of the errors.
fn describe(errors: &[&DecodeError]) -> Option<String> {
    let mut counts = BTreeMap::<String, usize>::new();
    for error in errors {
        *counts.entry(error.to_string()).or_default() += 1;
    }
    let (reason, count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
    Some(if count == errors.len() { reason } else { format!("for example, {reason}") })
}

/// Returns the unexplained messages of each outage, largest first. A series that findings mostly explain was no outage.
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
    let positions: BTreeSet<_> = members.iter().map(|row| sample.failed[row].position).collect();
    Outage {
        from: times().min().unwrap_or_default(),
        until: times().max().unwrap_or_default(),
        // The positions ascend, so each partition's last offset replaces the others.
        last_offsets: positions.iter().map(|position| (position.partition, position.offset)).collect(),
        failed: members.count(),
        hints,
    }
}

/// Whether these failures are in at most half of the partitions, and too many to be there by chance.
fn is_confined_to_partitions(sample: &Sample<'_>, rows: &Rows) -> bool {
    let failing: BTreeSet<_> = rows.iter().map(|row| sample.failed[row].position.partition).collect();
    let with_failures: BTreeSet<_> = sample.failed.iter().map(|failed| failed.position.partition).collect();
    let all = with_failures.len() + sample.healthy_partitions;
    let ln_chance = statistics::ln_choose(all, failing.len()) + rows.count() as f64 * share(failing.len(), all).ln();
    rows.count() >= MIN_OUTAGE_MESSAGES && failing.len() <= sample.healthy_partitions && ln_chance < SIGNIFICANCE.ln()
}

fn share(part: usize, whole: usize) -> f64 {
    part as f64 / whole.max(1) as f64
}
