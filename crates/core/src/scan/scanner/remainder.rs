//! Applies `selection.remainderOf`: the messages that an earlier replay did not get through. Pure.

use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::ledger::History;
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::classifier::Rules;
use crate::scan::message::{Message, State};
use crate::scan::scope::ScanError;

pub struct Remainder {
    uid: String,
    /// The dead letters that the replay selected and neither sent nor dismissed.
    unsent: PartitionSets,
    /// Those that it sent without confirmation. Only a selection that asks for unconfirmed messages takes them.
    unconfirmed: PartitionSets,
}

impl Remainder {
    pub fn find(history: &History, group: &str, name: &str) -> Result<Self, ScanError> {
        let replay = history.find(group, name).ok_or_else(|| ScanError::ReplayNotFound(name.to_owned()))?;
        let start = replay.start();
        let mut unconfirmed = replay.uncertain_offsets();
        let mut unsent = start.selected.clone();
        for handled in [&replay.sent(), &replay.dismissed(), &unconfirmed] {
            by_partition::subtract(&mut unsent, handled);
        }
        if let Some(entry) = &replay.unconfirmed {
            by_partition::add(&mut unconfirmed, &entry.expired);
            by_partition::add(&mut unconfirmed, &entry.skipped);
        }
        Ok(Self { uid: start.uid.clone(), unsent, unconfirmed })
    }

    pub fn has_left(&self, dead_letter: &DeadLetter) -> bool {
        has(&self.unsent, dead_letter) || has(&self.unconfirmed, dead_letter)
    }

    pub fn contains(&self, message: &Message, rules: Rules<'_>) -> bool {
        has(&self.unsent, &message.dead_letter)
            || (has(&self.unconfirmed, &message.dead_letter) && matches!(message.state, State::Unconfirmed(_)))
            || rules.may_have_returned_from(message, &self.uid)
    }
}

fn has(offsets: &PartitionSets, dead_letter: &DeadLetter) -> bool {
    by_partition::contains(offsets, dead_letter.partition, dead_letter.offset)
}
