//! Finds what failed messages have in common, by comparing them with neighbors that did not fail.
//!
//! - `fields` lists the paths of the messages, and `conditions` and `thresholds` propose conditions on each.
//! - `runs` groups consecutive failures, and recognizes outages.
//! - `rules` combines conditions, and keeps those that `statistics` shows to be more than chance.
//!
//! Messages are numbered as `rows`: first the failed ones, then the others.

mod conditions;
mod fields;
mod rows;
mod rules;
mod runs;
mod statistics;
#[cfg(test)]
mod tests;
mod thresholds;

use crate::{DecodeError, DecodedMessage, Filter};
use conditions::Conditions;
use rows::Rows;
use rules::RuleSearch;
use runs::Runs;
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
}

/// It has no `Debug`, because expressions contain payload data.
pub struct Explanation {
    /// Largest first.
    pub findings: Vec<Finding>,
    /// Largest first.
    pub outages: Vec<Outage>,
    /// The indexes of the failed messages that match no finding and belong to no outage.
    pub unexplained: Vec<usize>,
    /// Why most of the unexplained values, or of those in outages, cannot be decoded.
    pub undecodable: Option<String>,
}

pub struct Finding {
    /// A valid [`Filter`]. The counts come from evaluating it.
    pub expression: String,
    pub failed: usize,
    pub others: usize,
    pub note: Option<String>,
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
    let scopes = if isolated == comparable { vec![comparable] } else { vec![isolated, comparable] };
    for scope in scopes {
        while findings.len() < MAX_FINDINGS
            && let Some(expression) = search.best_rule(&scope.without(&explained), &table.others().without(&explained))
            && let Some((finding, rows)) = table.evaluate(expression)
            && rows.without(&explained).count_in(&scope) > 0
        {
            findings.push(finding);
            explained = explained.or(&rows);
        }
    }
    findings.sort_by_key(|finding| Reverse(finding.failed));

    let mut unexplained = table.failed.without(&explained);
    let undecodable = undecodable(&table, &unexplained);
    let mut outages = Vec::new();
    for members in remaining_outages(&runs, &unexplained) {
        let times = || members.iter().map(|row| sample.failed[row].time);
        let hints = search.hints(&members, &table.others()).into_iter().filter_map(|hint| table.evaluate(hint));
        let positions: BTreeSet<_> = members.iter().map(|row| sample.failed[row].position).collect();
        outages.push(Outage {
            from: times().min().unwrap_or_default(),
            until: times().max().unwrap_or_default(),
            // The positions ascend, so each partition's last offset replaces the others.
            last_offsets: positions.iter().map(|position| (position.partition, position.offset)).collect(),
            failed: members.count(),
            hints: hints.map(|(finding, _)| finding).collect(),
        });
        unexplained = unexplained.without(&members);
    }
    Explanation { findings, outages, unexplained: unexplained.iter().collect(), undecodable }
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

    /// Counts with the real filter, so that the counts are those that the user gets. Returns `None` if the expression
    /// exceeds a filter's limits.
    fn evaluate(&self, expression: String) -> Option<(Finding, Rows)> {
        let filter = Filter::parse(&expression).ok()?;
        let rows = self.select(|row| filter.matches(self.messages[row]));
        let failed = rows.count_in(&self.failed);
        Some((Finding { expression, failed, others: rows.count() - failed, note: None }, rows))
    }

    fn errors(&self, rows: &Rows) -> Vec<&DecodeError> {
        rows.iter().filter_map(|row| self.messages[row].value().value.as_ref().err()).collect()
    }
}

/// A malformed value needs no statistics, even if there is only one, unless the others are malformed too.
fn malformed(table: &Table<'_>) -> Option<(Finding, Rows)> {
    let (finding, rows) = table.evaluate("$malformed".into())?;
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

fn share(part: usize, whole: usize) -> f64 {
    part as f64 / whole.max(1) as f64
}
