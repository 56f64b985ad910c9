//! What the ledger proves about one message that a replay sent.

use super::replay_history::StartedReplay;
use redrive_kafka::offset_set::PartitionSets;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The message settled in the queue's own group while every failure would have been seen. The
    /// time is when that was recorded.
    Processed {
        at: i64,
    },
    /// The message settled, but a failure could have gone unnoticed.
    NoFailureSeen,
    Returned,
    /// The message's transaction was aborted.
    Interrupted,
    Unconfirmed,
    /// The message has neither settled nor returned yet.
    Unsettled,
    /// An older version sent the message, it went to another group, or the ledger does not say
    /// whether it settled or returned.
    Unknown,
}

impl StartedReplay {
    /// Counts the messages that settled while every failure would have been seen, before or after
    /// the replay's end.
    pub fn processed(&self) -> u64 {
        let late = self
            .unconfirmed
            .as_ref()
            .map_or(0, |entry| entry.processed.count());
        match &self.end {
            Some(end) if end.saw_all_failures => late + end.counts.get("settled").unwrap_or(&0),
            _ => late,
        }
    }

    /// Returns the verdict on a dead letter that this replay sent or tried to send.
    pub fn verdict(&self, partition: i32, offset: i64) -> Verdict {
        let has = |dead_letters: &PartitionSets| dead_letters.contains(partition, offset);
        let checkpoint = self
            .intent
            .as_ref()
            .and_then(|intent| intent.settled.as_ref());
        let late = self.unconfirmed.as_ref();
        if self.end.as_ref().is_some_and(|end| has(&end.returned))
            || checkpoint.is_some_and(|settled| has(&settled.returned))
            || late.is_some_and(|entry| has(&entry.taken_back))
        {
            return Verdict::Returned;
        }
        if has(&self.uncertain_offsets()) {
            return Verdict::Interrupted;
        }
        if late.is_some_and(|entry| has(&entry.expired) || has(&entry.skipped)) {
            return Verdict::Unconfirmed;
        }
        if !self.start().is_settled_by_own_group() {
            return Verdict::Unknown;
        }
        match (late, &self.end) {
            (Some(entry), _) if has(&entry.returned) => Verdict::Returned,
            (Some(entry), _) if has(&entry.processed) => Verdict::Processed { at: entry.at },
            (Some(entry), _) if has(&entry.resolved) => Verdict::Unknown,
            _ if has(&self.unsettled()) => Verdict::Unsettled,
            (_, Some(end)) if end.saw_all_failures => Verdict::Processed { at: end.at },
            _ => Verdict::NoFailureSeen,
        }
    }
}
