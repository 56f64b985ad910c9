//! The input and output of the rules that find problems.

use crate::api::{PreviewTarget, Problem, ProblemType};
use crate::engine::canary::Policy;
use crate::kafka::offset_set::PartitionSets;
use crate::preview::observe::Observed;
use crate::preview::plan::input::PreviewRequest;
use crate::signed;

pub struct RuleInput<'a> {
    pub request: &'a PreviewRequest<'a>,
    pub observed: &'a Observed,
    pub targets: &'a [PreviewTarget],
    pub policy: Policy,
    pub settling_group: Option<&'a str>,
}

/// A problem that affects specific messages, with the offsets of their dead letters.
pub(super) struct MessageProblem {
    pub problem: Problem,
    pub dead_letters: PartitionSets,
}

pub(super) fn problem(type_: ProblemType, messages: u64, message: String) -> Problem {
    Problem::new(type_, signed(messages), message)
}

/// Builds one problem if `count` is not zero.
pub(super) fn if_any(count: u64, build: impl FnOnce(u64) -> Problem) -> Vec<Problem> {
    if count == 0 { Vec::new() } else { vec![build(count)] }
}
