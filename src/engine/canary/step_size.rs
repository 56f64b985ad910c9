//! How large a step of a canary is. Pure. The defaults of `spec.canary` are in `crates/api`.

/// A step is this many times as large as the one before.
const GROWTH: u64 = 2;

/// The step before the one that is to begin.
pub struct Previous {
    pub size: u64,
    pub sent: u64,
    pub group_was_empty: bool,
}

pub fn next(previous: Option<Previous>, initial: u64, largest: u64) -> u64 {
    let wanted = match previous {
        None => initial,
        // Such a step has shown nothing of the consumers.
        Some(step) if step.group_was_empty || step.sent == 0 => step.size,
        Some(step) => step.size.saturating_mul(GROWTH),
    };
    wanted.min(largest)
}
