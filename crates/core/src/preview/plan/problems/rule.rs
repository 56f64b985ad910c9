//! The input and output of the rules that find problems.

use crate::api::Remedy;
use crate::api::text::pluralize;
use crate::api::{PreviewTarget, Problem, ProblemSubtype, ProblemType};
use crate::engine::canary::Policy;
use crate::kafka::offset_set::PartitionSets;
use crate::preview::observe::PreviewObservation;
use crate::preview::plan::input::PreviewRequest;
use crate::scan::select::exclusion;
use crate::signed;

pub struct RuleInput<'a> {
    pub request: &'a PreviewRequest<'a>,
    pub observed: &'a PreviewObservation,
    pub targets: &'a [PreviewTarget],
    pub policy: Policy,
    pub settling_group: Option<&'a str>,
}

/// A problem that affects specific messages, with the offsets of their dead letters.
pub(super) struct MessageProblem {
    pub problem: Problem,
    pub dead_letters: PartitionSets,
}

impl MessageProblem {
    /// Returns `None` if there are no dead letters. `cause` receives their count, and is pluralized
    /// by it.
    pub fn new(
        type_: ProblemType,
        dead_letters: &PartitionSets,
        cause: impl FnOnce(u64) -> String,
    ) -> Option<Self> {
        let count = dead_letters.count();
        (count > 0).then(|| Self {
            problem: problem(type_, count, pluralize(count, &cause(count))),
            dead_letters: dead_letters.clone(),
        })
    }

    pub fn with_subtype(self, subtype: ProblemSubtype) -> Self {
        Self {
            problem: self.problem.with_subtype(subtype),
            ..self
        }
    }

    pub fn with_remedy(self, remedy: Remedy) -> Self {
        Self {
            problem: self.problem.with_remedy(remedy),
            ..self
        }
    }

    /// Adds the remedy that excludes the dead letters from the selection.
    pub fn with_exclusion(self) -> Self {
        let remedy = exclusion(&self.dead_letters);
        self.with_remedy(remedy)
    }
}

pub(super) fn problem(type_: ProblemType, messages: u64, message: String) -> Problem {
    Problem::new(type_, signed(messages), message)
}

/// Builds one problem if `count` is not zero.
pub(super) fn if_any(count: u64, build: impl FnOnce(u64) -> Problem) -> Vec<Problem> {
    if count == 0 {
        Vec::new()
    } else {
        vec![build(count)]
    }
}

pub(super) fn intersection(first: &PartitionSets, second: &PartitionSets) -> PartitionSets {
    let mut only_first = first.clone();
    only_first.subtract(second);
    let mut both = first.clone();
    both.subtract(&only_first);
    both
}

/// Builds one problem from the number of dead letters, if there are any.
pub(super) fn if_any_of(
    dead_letters: &PartitionSets,
    build: impl FnOnce(u64) -> Problem,
) -> Vec<MessageProblem> {
    match dead_letters.count() {
        0 => Vec::new(),
        count => vec![MessageProblem {
            problem: build(count),
            dead_letters: dead_letters.clone(),
        }],
    }
}
