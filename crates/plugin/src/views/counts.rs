//! Makes the parts of a screen add up to its one open count.
//!
//! Say that an analysis found 150 timeouts ten seconds ago, and the count now lists 130 of those
//! and 12 newer messages. The screen then shows 142 open, 130 timeouts, and 12 not analyzed yet.

#[cfg(test)]
mod tests;

use super::open::OpenSummary;
use crate::api::causes::{dead_letters, to_ranges};
use redrive_api::AutoReplayStatus;
use redrive_api::PartitionRanges;
use redrive_api::dlq_query::{AutoReplayCounts, GroupsAnswer, WhyAnswer};

pub const NOT_ANALYZED: &str = "not analyzed yet";

/// An analysis with only those messages that a count includes.
pub struct CurrentCauses {
    pub answer: WhyAnswer,
    /// The counted messages that the analysis has not seen.
    pub unanalyzed: u64,
}

impl CurrentCauses {
    /// `open` is the count on the screen, and `whole_queue` the unfiltered table that it came from.
    pub fn new(
        analysis: &WhyAnswer,
        open: Option<&OpenSummary>,
        whole_queue: Option<&GroupsAnswer>,
    ) -> Self {
        let counted = open.map(|open| (open.messages - open.unconfirmed).unsigned_abs());
        let messages = whole_queue
            .map(|table| table.messages)
            .or(counted)
            .unwrap_or(analysis.messages);
        let mut answer = analysis.clone();
        match whole_queue.and_then(|table| table.offsets.as_deref()) {
            Some(offsets) if !answer.sampled => keep_listed(&mut answer, offsets),
            _ if messages < answer.messages => scale_down(&mut answer, messages),
            _ => {}
        }
        answer.causes.retain(|cause| cause.messages > 0);
        Self {
            unanalyzed: messages.saturating_sub(answer.messages),
            answer,
        }
    }
}

fn keep_listed(answer: &mut WhyAnswer, offsets: &[PartitionRanges]) {
    let open = dead_letters(offsets);
    for cause in &mut answer.causes {
        let members = &dead_letters(&cause.offsets) & &open;
        cause.messages = members.len() as u64;
        cause.offsets = to_ranges(members);
    }
    answer.messages = answer.causes.iter().map(|cause| cause.messages).sum();
}

/// Nothing says which messages were closed, so the counts become estimates.
fn scale_down(answer: &mut WhyAnswer, messages: u64) {
    for cause in &mut answer.causes {
        cause.messages = cause.messages * messages / answer.messages;
    }
    let total: u64 = answer.causes.iter().map(|cause| cause.messages).sum();
    if let Some(largest) = answer.causes.iter_mut().max_by_key(|cause| cause.messages) {
        largest.messages += messages.saturating_sub(total);
    }
    answer.messages = messages;
    answer.sampled = true;
}

pub fn of_status(status: &AutoReplayStatus) -> AutoReplayCounts {
    let holds = status.holds.iter();
    AutoReplayCounts {
        waiting: status.waiting,
        unconfirmed: status.unconfirmed,
        parked: status.parked,
        held: holds
            .map(|hold| (hold.problem.clone(), hold.messages))
            .collect(),
        outside_selection: status.outside_selection,
    }
}

/// Accounts for messages that arrived or were sent since the parts were counted. Those belong to
/// the largest part more often than to any other.
pub fn adjust(counts: &mut AutoReplayCounts, mut change: i64) {
    let mut parts = [
        &mut counts.waiting,
        &mut counts.outside_selection,
        &mut counts.parked,
    ];
    parts.sort_by_key(|part| -**part);
    for part in parts {
        let applied = change.max(-*part);
        *part += applied;
        change -= applied;
    }
    counts.unconfirmed = counts.unconfirmed.min(counts.waiting);
    let mut parked = counts.parked;
    for held in counts.held.values_mut() {
        *held = parked.min(*held);
        parked -= *held;
    }
}
