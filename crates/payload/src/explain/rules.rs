//! Searches for the rule, one condition or a few joined by `and`, that best separates failed
//! messages from the others.

use super::coincidences;
use super::conditions::{Condition, Conditions, Kind};
use super::periods::Chronology;
use super::rows::Rows;
use super::runs::Runs;
use super::statistics::{ContingencyTable, SIGNIFICANCE};
use super::{MIN_RATIO, MIN_SUPPORT, share};
use std::borrow::Cow;
use std::collections::BTreeMap;

const MAX_CONDITIONS: usize = 3;
/// How many of the best single conditions are tested.
const MAX_SINGLES: usize = 20;
/// How many of the best single conditions are narrowed down by further ones.
const MAX_BASES: usize = 8;
/// A condition that chance explains this easily is not worth narrowing down.
const MAX_BASE_P_VALUE: f64 = 0.01;
/// The share of its score that a rule keeps for each further condition. It only decides between
/// near ties.
const FURTHER_CONDITION_WEIGHT: f64 = 0.99;
/// A rule that rests on few runs must hold for this share of their messages.
const MIN_RUN_COVERAGE: f64 = 0.9;
/// With fewer others than this, it means little that none of them matches.
const MIN_OTHERS: usize = 10;
/// How many periods are searched for a cause that began or ended.
const MAX_PERIODS: usize = 2;
const MAX_HINTS: usize = 2;

pub struct RuleSearch<'a> {
    pub conditions: &'a Conditions,
    pub runs: &'a Runs,
    pub chronology: &'a Chronology,
    /// About how many periods could have been chosen in place of the one that is searched.
    pub periods_tried: f64,
}

/// The messages that are left to compare.
struct Contrast {
    failed: Rows,
    others: Rows,
    all_failed: usize,
    all_others: usize,
}

impl Contrast {
    fn new(failed: Rows, others: Rows) -> Self {
        Self {
            all_failed: failed.count(),
            all_others: others.count(),
            failed,
            others,
        }
    }

    fn within(&self, rows: &Rows) -> Self {
        Self::new(self.failed.and(rows), self.others.and(rows))
    }

    fn counts(&self, rows: &Rows) -> ContingencyTable {
        self.with_matches(rows.count_in(&self.failed), rows.count_in(&self.others))
    }

    fn with_matches(&self, failed: usize, others: usize) -> ContingencyTable {
        ContingencyTable {
            failed,
            all_failed: self.all_failed,
            others,
            all_others: self.all_others,
        }
    }
}

#[derive(Clone)]
struct Rule<'a>(Vec<Cow<'a, Condition>>);

impl Rule<'_> {
    fn rows(&self) -> Rows {
        self.0[1..]
            .iter()
            .fold(self.0[0].rows.clone(), |rows, condition| {
                rows.and(&condition.rows)
            })
    }

    fn without(&self, index: usize) -> Self {
        let mut rest = self.clone();
        rest.0.remove(index);
        rest
    }

    fn rating(&self, contrast: &Contrast) -> f64 {
        let kinds: f64 = self
            .0
            .iter()
            .map(|condition| condition.kind.weight())
            .product();
        contrast.counts(&self.rows()).score()
            * kinds
            * FURTHER_CONDITION_WEIGHT.powi(self.0.len() as i32 - 1)
    }

    /// Whether this rule is longer or vaguer than an exact one only to take in a stray failure or
    /// two.
    fn is_overfit_of(&self, exact: &Self, contrast: &Contrast) -> bool {
        let (rows, exact_rows) = (self.rows(), exact.rows());
        matches!(&exact.0[..], [condition] if condition.kind != Kind::Size)
            && (self.0.len() > 1 || rows.count_in(&contrast.others) >= MIN_SUPPORT)
            && exact_rows.count_in(&contrast.others) == 0
            && rows.without(&exact_rows).count_in(&contrast.failed) < MIN_SUPPORT
    }

    /// A value comes before what is missing or extreme in messages with that value, as in a
    /// sentence.
    fn joined(mut self) -> Condition {
        self.0.sort_by_key(|condition| {
            (
                !matches!(condition.kind, Kind::Schema | Kind::Equals),
                condition.field,
            )
        });
        let expression = self
            .0
            .iter()
            .map(|condition| condition.expression.as_str())
            .collect::<Vec<_>>()
            .join(" and ");
        let note = self.0.iter().find_map(|condition| condition.note.clone());
        Condition {
            expression,
            note,
            rows: self.rows(),
            ..*self.0[0]
        }
    }
}

impl<'a> RuleSearch<'a> {
    /// Returns the best rule that chance does not explain.
    pub fn best_rule(&self, failed: &Rows, others: &Rows) -> Option<Condition> {
        let contrast = Contrast::new(failed.clone(), others.clone());
        if contrast.all_failed < MIN_SUPPORT || contrast.all_others == 0 {
            return None;
        }
        let singles = self
            .ranked(&contrast, &contrast, ContingencyTable::score)
            .into_iter()
            .take(MAX_SINGLES);
        let mut rules: Vec<_> = singles.map(|condition| Rule(vec![condition])).collect();
        for base in self.bases(&contrast) {
            let mut rule = Rule(vec![base]);
            while rule.0.len() < MAX_CONDITIONS
                && let Some(narrower) = self.narrow(&rule, &contrast)
            {
                rules.push(narrower.clone());
                rule = narrower;
            }
        }
        let mut rated: Vec<_> = rules
            .into_iter()
            .map(|rule| (rule.rating(&contrast), rule))
            .collect();
        rated.sort_by(|a, b| b.0.total_cmp(&a.0));
        let mut rules = rated.into_iter().map(|(_, rule)| rule);
        let best = rules.find(|rule| self.is_convincing(rule, &contrast))?;
        let exact = rules.find(|rule| {
            best.is_overfit_of(rule, &contrast) && self.is_convincing(rule, &contrast)
        });
        let rule = self.without_periods(exact.unwrap_or(best), &contrast);
        if let [condition] = &rule.0[..] {
            let preferred = Rule(vec![Cow::Owned(coincidences::resolve(
                condition,
                self.conditions,
                failed,
                others,
            ))]);
            if self.is_convincing(&preferred, &contrast) {
                return Some(preferred.joined());
            }
        }
        Some(rule.joined())
    }

    /// Returns a rule that holds only for a time, so that the messages before or after hide it.
    pub fn best_rule_of_a_period(&self, failed: &Rows, others: &Rows) -> Option<Condition> {
        let whole = Contrast::new(failed.clone(), others.clone());
        if whole.all_failed < MIN_SUPPORT || whole.all_others == 0 {
            return None;
        }
        let rate = |failed, others| whole.with_matches(failed, others).difference();
        let scales = self.conditions.scales.iter();
        let thresholds: Vec<_> = scales
            .filter_map(|scale| scale.best(failed, others, rate))
            .collect();
        let mut peaks = Vec::new();
        for Condition { rows, .. } in self.conditions.fixed.iter().chain(&thresholds) {
            if rows.count_in(failed) >= MIN_SUPPORT && rows.count_in(others) > 0 {
                peaks.push((self.chronology.peak(rows, failed, others), rows));
            }
        }
        peaks.sort_by(|(a, _), (b, _)| b.score.total_cmp(&a.score));

        let mut periods = Vec::new();
        for (peak, rows) in peaks.into_iter().take(MAX_SINGLES) {
            let period = whole.within(&self.chronology.rows(peak.ranks));
            let p_value = period.counts(rows).p_value();
            if p_value < SIGNIFICANCE {
                periods.push((p_value, period));
            }
        }
        periods.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        periods.iter().take(MAX_PERIODS).find_map(|(_, period)| {
            let periods_tried = share(whole.all_failed, period.all_failed).powi(2);
            Self {
                periods_tried,
                ..*self
            }
            .best_rule(&period.failed, &period.others)
        })
    }

    /// A condition such as `.orderId > 2700` helps to find a cause that began or ended, but only
    /// says when that was.
    fn without_periods(&self, rule: Rule<'a>, contrast: &Contrast) -> Rule<'a> {
        let mut timeless = rule.clone();
        timeless.0.retain(|condition| {
            let may_be_clock = condition.kind.is_scaled() || condition.kind == Kind::Text;
            let includes_successes = condition.rows.count_in(&contrast.others) >= MIN_OTHERS;
            !(may_be_clock && includes_successes && self.runs.is_period(&condition.rows))
        });
        if timeless.0.is_empty() {
            rule
        } else {
            timeless
        }
    }

    /// Returns conditions that nearly all messages of an outage meet, and none of the others.
    pub fn hints(&self, members: &Rows, others: &Rows) -> Vec<Condition> {
        if others.count() < MIN_OTHERS {
            return Vec::new();
        }
        let contrast = Contrast::new(members.clone(), others.clone());
        let mut hints = self.ranked(&contrast, &contrast, ContingencyTable::score);
        // Every clock and counter has a range of its own during an outage.
        hints.retain(|hint| {
            let counts = contrast.counts(&hint.rows);
            !hint.kind.is_scaled()
                && counts.others == 0
                && counts.failed_share() >= MIN_RUN_COVERAGE
        });
        best_of_each_field(hints, 1)
            .into_iter()
            .take(MAX_HINTS)
            .map(Cow::into_owned)
            .collect()
    }

    /// Ranks the conditions by the messages of `scope` that meet them, as a share of those in
    /// `whole`.
    fn ranked(
        &self,
        scope: &Contrast,
        whole: &Contrast,
        rate: fn(ContingencyTable) -> f64,
    ) -> Vec<Cow<'a, Condition>> {
        let rate = |failed, others| rate(whole.with_matches(failed, others));
        let thresholds = self
            .conditions
            .scales
            .iter()
            .filter_map(|scale| scale.best(&scope.failed, &scope.others, rate));
        let mut ranked = Vec::new();
        for condition in self
            .conditions
            .fixed
            .iter()
            .map(Cow::Borrowed)
            .chain(thresholds.map(Cow::Owned))
        {
            let counts = scope.counts(&condition.rows);
            let rating = rate(counts.failed, counts.others);
            if counts.failed >= MIN_SUPPORT && rating > 0.0 {
                ranked.push((rating * condition.kind.weight(), condition));
            }
        }
        ranked.sort_by(|a, b| b.0.total_cmp(&a.0));
        ranked.into_iter().map(|(_, condition)| condition).collect()
    }

    /// Returns the conditions that hold for many failed messages, but for some others too.
    fn bases(&self, contrast: &Contrast) -> Vec<Cow<'a, Condition>> {
        let mut bases = best_of_each_field(
            self.ranked(contrast, contrast, ContingencyTable::difference),
            2,
        );
        bases.truncate(MAX_BASES);
        bases.retain(|base| contrast.counts(&base.rows).p_value() < MAX_BASE_P_VALUE);
        bases
    }

    /// Adds the condition that best excludes the others that match the rule, unless one of the
    /// conditions is then needless.
    fn narrow(&self, rule: &Rule<'a>, contrast: &Contrast) -> Option<Rule<'a>> {
        let best_addition = |rule: &Rule<'a>| {
            self.ranked(
                &contrast.within(&rule.rows()),
                contrast,
                ContingencyTable::score,
            )
            .into_iter()
            .next()
        };
        if contrast.counts(&rule.rows()).others == 0 {
            return None;
        }
        let mut narrower = rule.clone();
        narrower.0.push(best_addition(rule)?);
        // The earlier thresholds were chosen without knowing the new condition.
        for index in 0..rule.0.len() {
            if rule.0[index].kind.is_scaled() {
                narrower.0[index] = best_addition(&narrower.without(index))?;
            }
        }
        let is_needed = |index: usize| {
            let among_the_rest = contrast.within(&narrower.without(index).rows());
            self.is_significant(
                among_the_rest.counts(&narrower.0[index].rows),
                &narrower.0[index..=index],
            )
        };
        (0..narrower.0.len()).all(is_needed).then_some(narrower)
    }

    fn is_convincing(&self, rule: &Rule<'_>, contrast: &Contrast) -> bool {
        let rows = rule.rows();
        let counts = contrast.counts(&rows);
        if counts.failed < MIN_SUPPORT || counts.failed_share() < MIN_RATIO * counts.others_share()
        {
            return false;
        }
        // What the very next messages have too describes a time or a partition, and not the
        // failures.
        let nearest = self
            .runs
            .nearest_to(&rows.and(&contrast.failed))
            .and(&contrast.others);
        if rows.count_in(&nearest) * 2 >= nearest.count() {
            return false;
        }
        let observations = self.runs.count(&contrast.failed, &rows);
        let by_run = ContingencyTable {
            failed: observations.matching,
            all_failed: observations.all,
            ..counts
        };
        if by_run.failed >= MIN_SUPPORT && self.is_significant(by_run, &rule.0) {
            return true;
        }
        // One batch is enough if its structure differs from everything around it.
        let tally = self.runs.tally(&contrast.failed, &rows);
        let in_same_runs = tally
            .iter()
            .filter(|run| run.matching > 0)
            .map(|run| run.all)
            .sum();
        matches!(&rule.0[..], [condition] if condition.kind.is_structural())
            && counts.others == 0
            && counts.all_others >= MIN_OTHERS
            && share(counts.failed, in_same_runs) >= MIN_RUN_COVERAGE
            && self.is_significant(counts, &rule.0)
    }

    /// Applies the Bonferroni correction. A rule of several conditions was chosen from more
    /// candidates.
    fn is_significant(&self, counts: ContingencyTable, rule: &[Cow<'_, Condition>]) -> bool {
        let has_relation = rule
            .iter()
            .any(|condition| condition.kind == Kind::Relation);
        let tests = self.conditions.tests
            + if has_relation {
                self.conditions.relation_tests
            } else {
                0
            };
        let candidates = tests * MAX_BASES.pow(rule.len() as u32 - 1);
        counts.p_value() * candidates as f64 * self.periods_tried < SIGNIFICANCE
    }
}

fn best_of_each_field(
    ranked: Vec<Cow<'_, Condition>>,
    max_per_field: usize,
) -> Vec<Cow<'_, Condition>> {
    let mut counts = BTreeMap::<usize, usize>::new();
    let is_among_best = |condition: &Cow<'_, Condition>| {
        let count = counts.entry(condition.field).or_default();
        *count += 1;
        *count <= max_per_field
    };
    ranked.into_iter().filter(is_among_best).collect()
}
