//! Applies the problems to an automatic replay, whose warnings no person reads.

use super::Evaluation;
use super::rule::{Finding, RuleInput};
use crate::api::{AutomaticHandling, Problem, ProblemKind};
use crate::backlog::Holds;
use crate::kafka::offset_set::PartitionSets;

/// Leaves out the messages that have a problem, and those that would overtake an earlier message
/// with their key.
pub(super) fn evaluate(
    input: &RuleInput<'_>,
    of_messages: Vec<Finding>,
    of_replay: Vec<Finding>,
) -> Evaluation {
    let selected = &input.observed.scan.selected;
    let mut holds = Holds::default();
    let mut skipped = PartitionSets::new();
    for found in &of_messages {
        match found.kind.automatic_handling() {
            AutomaticHandling::Sends => continue,
            AutomaticHandling::Holds => holds.add(found.kind.name(), found.dead_letters.clone()),
            AutomaticHandling::Waits => {}
        }
        skipped.add(&found.dead_letters);
    }
    let mut problems = Vec::new();
    if let Some(found) = key_order(input, &skipped, &holds) {
        skipped.add(&found.dead_letters);
        problems.push(found.problem);
    }
    let sendable = selected.count().saturating_sub(skipped.count());
    for found in of_messages {
        let blocks = sendable == 0 && found.kind.automatic_handling() == AutomaticHandling::Waits;
        problems.push(if blocks {
            Problem {
                blocking: true,
                ..found.problem
            }
        } else {
            found.as_skipped()
        });
    }
    for found in of_replay {
        problems.push(Problem {
            blocking: !found.problem.is_harmless(),
            ..found.problem
        });
    }
    Evaluation {
        problems,
        skipped,
        sendable,
        holds,
    }
}

fn key_order(input: &RuleInput<'_>, skipped: &PartitionSets, holds: &Holds) -> Option<Finding> {
    let (attempts, policy) = input.observed.attempts.as_ref()?;
    let mut held = holds.dead_letters().clone();
    // A run excludes what earlier runs have held.
    if let Some(selection) = &input.request.spec.selection {
        held.add(&attempts.waiting_among(policy, &selection.exclude_offsets));
    }
    let mut sending = input.observed.scan.selected.clone();
    sending.subtract(skipped);
    let overtaking = attempts.overtaking(policy, &held, &sending);
    Finding::if_any(ProblemKind::KeyOrder, &overtaking, |count| {
        format!(
            "{count} <message waits|messages wait> for a later run, behind an earlier message \
             with the same key"
        )
    })
}
