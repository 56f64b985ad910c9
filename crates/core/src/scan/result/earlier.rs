//! Counts what earlier replays and dismissals did with the messages that a scan selects. Pure.

use super::insert;
use crate::kafka::offset_set::PartitionSets;
use crate::ledger::{Action, ReplayRef};
use crate::message::{Message, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// An earlier replay of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierReplay {
    /// Milliseconds since the epoch.
    pub at: i64,
    pub replay: Arc<ReplayRef>,
}

impl EarlierReplay {
    /// The replay that last handled the message, or that it returned from.
    pub fn of(message: &Message) -> Option<Self> {
        let returned_from = || {
            message.last_return().map(|(replay, _)| Self {
                at: replay.started_at,
                replay: replay.clone(),
            })
        };
        message
            .action
            .as_ref()
            .map(Self::from)
            .or_else(returned_from)
    }
}

impl From<&Action> for EarlierReplay {
    fn from(action: &Action) -> Self {
        Self {
            at: action.at,
            replay: action.replay.clone(),
        }
    }
}

/// What earlier replays did with the messages.
#[derive(Clone, Debug, Default)]
pub struct EarlierReplays {
    /// The latest replay of any message seen.
    pub last: Option<EarlierReplay>,
    /// Selected messages that returned from an earlier replay.
    pub returned: u64,
    /// Selected messages that were replayed and did not return. Sending them again duplicates them.
    pub repeated: u64,
    /// Selected messages that may or may not have been processed.
    pub unconfirmed: u64,
    /// Selected messages that were dismissed before.
    pub dismissed: u64,
    /// Selected messages that were replayed or dismissed before, by the UID of the last replay that
    /// handled them.
    pub replayed_by: BTreeMap<String, PartitionSets>,
    pub received: Option<Received>,
    /// Selected messages whose dismissal was undone.
    pub reopened: PartitionSets,
}

/// The selected messages that another replay has delivered to the group.
#[derive(Clone, Debug, Default)]
pub struct Received {
    pub dead_letters: PartitionSets,
    /// `namespace/name` of one of those replays.
    pub replay: String,
}

impl EarlierReplays {
    /// Selected messages that an earlier replay sent or dismissed.
    pub fn selected_again(&self) -> u64 {
        self.returned + self.repeated + self.unconfirmed + self.dismissed
    }

    pub(super) fn add(&mut self, message: &Message) {
        match message.state {
            State::Sent | State::Duplicate(_) => self.repeated += 1,
            State::Dismissed => self.dismissed += 1,
            State::Unconfirmed(_) => self.unconfirmed += 1,
            _ => self.returned += u64::from(message.returns() > 0),
        }
        if message.facts.is_reopened {
            insert(&mut self.reopened, &message.dead_letter);
        }
        if let Some(replay) = message
            .state
            .redelivery()
            .and_then(|redelivery| redelivery.replay.as_ref())
        {
            let received = self.received.get_or_insert_default();
            received.replay.clone_from(replay);
            insert(&mut received.dead_letters, &message.dead_letter);
        }
        if let Some(earlier) = EarlierReplay::of(message) {
            insert(
                self.replayed_by
                    .entry(earlier.replay.uid.clone())
                    .or_default(),
                &message.dead_letter,
            );
            self.track_last(earlier);
        }
    }

    pub(super) fn track_last(&mut self, earlier: EarlierReplay) {
        if self.last.as_ref().is_none_or(|last| earlier.at > last.at) {
            self.last = Some(earlier);
        }
    }
}
