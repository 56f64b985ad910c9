//! Computes the size of the next canary step. The defaults of `spec.canary` are in `crates/api`.

/// Each step is this many times as large as the previous one.
const GROWTH_FACTOR: u64 = 2;

/// The step that precedes the one being sized.
pub struct PreviousStep {
    pub size: u64,
    pub settled: u64,
    pub group_was_empty: bool,
}

pub fn next(previous: Option<PreviousStep>, initial: u64, max: u64) -> u64 {
    let size = match previous {
        None => initial,
        // Such a step did not show that the consumers work.
        Some(step) if step.group_was_empty || step.settled == 0 => step.size,
        Some(step) => step.size.saturating_mul(GROWTH_FACTOR),
    };
    size.min(max)
}
