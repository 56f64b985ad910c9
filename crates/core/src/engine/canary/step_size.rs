//! Computes the size of the next canary step. The defaults of `spec.canary` are in `crates/api`.

use super::Policy;

/// Each step is this many times as large as the previous one.
const GROWTH_FACTOR: u64 = 2;

/// The step that precedes the one being sized.
pub struct PreviousStep {
    pub size: u64,
    pub settled: u64,
    pub group_was_empty: bool,
}

pub fn next(previous: Option<PreviousStep>, policy: &Policy) -> u64 {
    let Some(step) = previous else {
        return policy.initial_step.min(policy.max_step);
    };
    let grown = step.size.saturating_mul(GROWTH_FACTOR);
    let size = if step.group_was_empty {
        step.size
    } else if step.settled == 0 {
        // Only live traffic shows that the consumers work.
        grown.min(policy.recent_successes).max(step.size)
    } else {
        grown.max(policy.recent_successes)
    };
    size.min(policy.max_step)
}
