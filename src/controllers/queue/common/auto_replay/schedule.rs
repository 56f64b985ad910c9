//! Decides when the next automatic replay starts, and which messages it takes. Pure.
//!
//! Each message has its own clock, and a run takes all that are due. The group's health only limits
//! the size of the run, and postpones last attempts.

#[cfg(test)]
mod tests;

use super::manifest;
use crate::api::AutoReplay;
use crate::kafka::offset_set::PartitionSets;
use redrive_core::backlog::{Attempts, Failure, WaitingMessage};
use redrive_core::time::Millis;

/// What the group's traffic, or else the last run, shows about its consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// Nothing shows more than the usual failures.
    Normal,
    /// More of the traffic fails than usual, or it has not been measured yet.
    Doubtful,
    /// There is too little traffic to judge by, and retries keep returning.
    Returning,
    /// Most of the traffic fails.
    Failing,
}

pub struct Schedule<'a> {
    pub policy: &'a AutoReplay,
    pub attempts: &'a Attempts,
    /// Dead letters that are not safe to send unattended, and wait for a user.
    pub held: &'a PartitionSets,
    /// Dead letters that no run may send, because a replay of them, or of an earlier message with
    /// their key, awaits approval. They still become overdue, so a forgotten request raises an
    /// alert.
    pub reserved: &'a PartitionSets,
    pub health: Health,
    pub now: Millis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextRun {
    pub at: Millis,
    /// The fewest attempts that any of its messages has had.
    pub attempts: u32,
}

impl Schedule<'_> {
    /// Returns the next run, or `None` if no message can be sent with this health.
    pub fn next_run(&self, not_before: Millis) -> Option<NextRun> {
        let firsts = self
            .waiting()
            .filter(|message| message.place == 0 && self.may_send(&message.failure));
        let starts = firsts.map(|first| {
            let at = self.due_at(&first.failure).max(not_before).max(self.now);
            (at, first.failure.attempts)
        });
        starts.min().map(|(at, attempts)| NextRun { at, attempts })
    }

    /// Returns the dead letters of a run that starts now. If it cannot take all that are due, it
    /// prefers the first messages of their keys, and among those the ones with the fewest attempts.
    pub fn select(&self, probe_size: usize) -> PartitionSets {
        let mut due: Vec<_> = self.due().collect();
        due.sort_unstable_by_key(|WaitingMessage { failure, place, .. }| {
            (*place, failure.attempts, failure.failed_at)
        });
        if matches!(self.health, Health::Returning | Health::Failing) {
            due.truncate(probe_size);
        }

        loop {
            let selected = dead_letters(&due);
            if due.len() <= 1 || manifest::can_list(&selected) {
                return selected;
            }
            due.truncate(due.len() / 2);
        }
    }

    /// Since when a message has been due and the first of its key, which may be in the future.
    pub fn due_since(&self) -> Option<Millis> {
        let firsts = self.waiting().filter(|message| message.place == 0);
        firsts
            .map(|first| {
                self.due_at(&first.failure)
                    .max(first.released_at.min(self.now))
            })
            .min()
    }

    /// Returns the messages that a run may send now.
    ///
    /// A message goes with the earlier ones of its key, unless one of those has failed more often.
    /// That one is likely to return again, and would be overtaken within the step.
    fn due(&self) -> impl Iterator<Item = WaitingMessage<'_>> {
        let mut attempts_ahead = None;
        self.waiting()
            .filter(move |WaitingMessage { failure, place, .. }| {
                let is_its_turn =
                    *place == 0 || attempts_ahead.is_some_and(|ahead| ahead <= failure.attempts);
                let is_due =
                    is_its_turn && self.may_send(failure) && self.due_at(failure) <= self.now;
                attempts_ahead = is_due.then_some(failure.attempts);
                is_due
            })
    }

    fn waiting(&self) -> impl Iterator<Item = WaitingMessage<'_>> {
        self.attempts.waiting(self.policy, self.held)
    }

    /// Whether a run may send the message once it is due. No last attempt is sent while the group
    /// is failing, so that an outage parks nothing, however long it lasts.
    fn may_send(&self, failure: &Failure) -> bool {
        (self.health != Health::Failing || !self.is_last_attempt(failure))
            && !self.reserved.contains(failure.partition, failure.offset)
    }

    fn is_last_attempt(&self, failure: &Failure) -> bool {
        failure.attempts + 1 >= self.policy.max_attempts
    }

    /// Returns when the message's backoff ends. The time is a whole second, because a status holds
    /// nothing finer.
    fn due_at(&self, failure: &Failure) -> Millis {
        if failure.failed_at > self.now + Failure::MAX_CLOCK_SKEW {
            return self.now - self.now.rem_euclid(1000);
        }
        let backoff = if self.is_last_attempt(failure) && self.health != Health::Normal {
            self.policy.max_delay
        } else {
            self.policy.delay_after(failure.attempts)
        };
        // A message waits for at most half of the time until it expires. The other half is for the
        // run, and for the one before it.
        let until_deadline = failure
            .expires_at
            .map_or(Millis::MAX, |at| at.saturating_sub(failure.failed_at) / 2);
        let wait = backoff
            .as_millis()
            .min(until_deadline)
            .max(self.policy.delay.as_millis());
        ((failure.failed_at + wait) / 1000 + 1) * 1000
    }
}

fn dead_letters(messages: &[WaitingMessage<'_>]) -> PartitionSets {
    let mut dead_letters = PartitionSets::new();
    for message in messages {
        for (partition, offset) in message.dead_letters() {
            dead_letters.insert(partition, offset);
        }
    }
    dead_letters
}
