//! Reports the dead letters that a preview cannot see yet.

use super::rule::{RuleInput, if_any, problem};
use crate::api::text::counted;
use crate::api::{Problem, ProblemSubtype, ProblemType};

pub(super) fn held_back(input: &RuleInput<'_>) -> Vec<Problem> {
    if_any(input.observed.held_back, |records| {
        let cause = format!(
            "more messages may have failed, because an open transaction holds back {} of {} until \
             it ends",
            counted(records, "record"),
            input.observed.dead_letter_topic.name
        );
        problem(ProblemType::AbortedOriginal, 0, cause).with_subtype(ProblemSubtype::HeldBack)
    })
}
