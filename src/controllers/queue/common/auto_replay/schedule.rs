//! Decides when the next automatic replay starts, and which messages it takes. Pure.
//!
//! Each message has its own clock, and a run takes all that are due. The group's health only limits
//! the size of the run, and postpones last attempts.

#[cfg(test)]
mod tests;

use super::manifest;
use crate::api::AutoReplay;
use crate::kafka::offset_set::PartitionSets;
use redrive_core::backlog::{Attempts, WaitingMessage};
use redrive_core::time::Millis;

/// A message that waits behind others with its key is not overdue before this time.
const MIN_OVERDUE_BEHIND_KEY: Millis = 2 * 3_600_000;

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
    /// Dead letters that no run may send, because a person is deciding on them, or on an earlier
    /// message with their key. They still become overdue, so a forgotten request raises an alert.
    pub reserved: &'a PartitionSets,
    pub health: Health,
    /// Whether the group's traffic is known. After a restart it is not, even in an outage.
    pub is_measured: bool,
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
        let firsts = || {
            self.waiting()
                .filter(|message| message.place == 0 && self.may_send(message))
        };
        let starts = firsts().map(|first| {
            (
                self.due_at(&first).max(not_before).max(self.now),
                first.failure.attempts,
            )
        });
        let (at, attempts) = starts.min()?;

        // A message that the last run sent is due a moment after the next could start. Missing
        // every other run would keep its key from catching up.
        let latest = not_before + self.policy.delay.as_millis() / 3;
        let catching_up = firsts()
            .filter(|first| first.time_behind_others() > 0)
            .map(|first| self.due_at(&first));
        let at = catching_up
            .filter(|due_at| *due_at <= latest)
            .fold(at, Millis::max);
        Some(NextRun { at, attempts })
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

    /// When a message will have waited too long for a run, or behind others with its key.
    pub fn overdue_at(&self) -> Option<Millis> {
        let max_delay = self.policy.max_delay.as_millis();
        let mut is_key_failing = false;
        let overdue_at = |message: WaitingMessage<'_>| {
            if message.place == 0 {
                is_key_failing = message.failure.attempts > 0 || message.released_at > 0;
                return Some(
                    self.due_at(&message).max(message.released_at.min(self.now)) + max_delay,
                );
            }
            let longest_wait = MIN_OVERDUE_BEHIND_KEY.max(2 * max_delay);
            is_key_failing.then_some(message.failure.failed_at.saturating_add(longest_wait))
        };
        self.waiting().filter_map(overdue_at).min()
    }

    /// Returns the messages that a run may send now.
    ///
    /// A message goes with the earlier ones of its key, unless one of those has failed more often.
    /// That one is likely to return again, and would be overtaken within the step.
    fn due(&self) -> impl Iterator<Item = WaitingMessage<'_>> {
        let mut attempts_ahead = None;
        self.waiting().filter(move |message| {
            let WaitingMessage { failure, place, .. } = message;
            let is_its_turn =
                *place == 0 || attempts_ahead.is_some_and(|ahead| ahead <= failure.attempts);
            let is_due = is_its_turn && self.may_send(message) && self.due_at(message) <= self.now;
            attempts_ahead = is_due.then_some(failure.attempts);
            is_due
        })
    }

    fn waiting(&self) -> impl Iterator<Item = WaitingMessage<'_>> {
        self.attempts.waiting(self.policy, self.held)
    }

    /// Whether a run may send the message once it is due. No last attempt is sent while the group
    /// may be failing, so that an outage parks nothing, however long it lasts.
    fn may_send(&self, message: &WaitingMessage<'_>) -> bool {
        let failure = &message.failure;
        // The traffic will probably have been measured by the time that a later message is due.
        let is_unknown = !self.is_measured && self.due_at(message) <= self.now;
        let may_be_failing = self.health == Health::Failing || is_unknown;
        (!may_be_failing || !message.is_last_attempt(self.policy))
            && !self.reserved.contains(failure.partition, failure.offset)
    }

    fn due_at(&self, message: &WaitingMessage<'_>) -> Millis {
        message.due_at(self.policy, self.health == Health::Normal, self.now)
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
