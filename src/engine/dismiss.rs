//! Marking the frozen set as handled: nothing is sent, only the ledger hears of it. Each entry is whole in itself, so
//! whoever comes after a crash goes on with what is left.

use super::send::dead_letters::{Letters, PendingLetter};
use super::send::moves::Ids;
use super::steps::LOOK;
use super::{Run, RunError};
use crate::api::outcome::Reason;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::{Dismissal, Dismissed, Entry};
use crate::runtime::now;
use crate::runtime::plural::agreeing;
use std::collections::BTreeMap;

/// Letters in one entry.
const AT_ONCE: usize = 20_000;

/// A dismissal under way.
pub(super) struct Dismissing {
    pub letters: Letters,
    /// Of the next entry.
    pub number: u32,
}

impl Run {
    /// Marks the next letters, unless the user wants something else.
    pub(super) async fn dismiss_some(&mut self) -> Result<(), RunError> {
        let requests = *self.requests.borrow_and_update();
        let (done, selected) = (count(&self.account.dismissed), count(&self.account.selected));
        if requests.cancel {
            let message = format!(
                "cancelled: {done} of {selected} marked as handled; the others are untouched. What is marked stays so"
            );
            self.end_with(Reason::Cancelled, message);
            return Ok(());
        }
        if requests.suspend {
            let message = format!("suspended: {done} of {selected} marked as handled");
            self.publish(Reason::Suspended, message);
            self.rest(LOOK).await;
            return Ok(());
        }
        self.publish(Reason::Dismissing, format!("{done} of {selected} marked as handled; nothing is sent"));
        let Some(dismissing) = &mut self.dismissing else { return Ok(()) };
        let busy = self.progress.busy("reading the dead letters");
        while dismissing.letters.read_towards(AT_ONCE).await? {
            self.progress.heard();
        }
        let due = dismissing.letters.peek(0, AT_ONCE).await?;
        drop(busy);
        if self.requests.has_changed().unwrap_or(true) {
            return Ok(());
        }
        if due.is_empty() {
            let message = format!(
                "{done} <message is|messages are> marked as handled: nothing is sent, and no later preview selects <it|them> unless selection.includeReplayed asks for it"
            );
            self.end_with(Reason::Dismissed, agreeing(done, &message));
            return Ok(());
        }
        let number = dismissing.number;
        let entry = entry(&self.job.start.uid, number, &due, self.job.route.topic_ids());
        let (marked, letters) = (entry.all_letters(), due.len());
        self.record(vec![Entry::Dismissed(entry)]).await?;
        by_partition::add(&mut self.account.dismissed, &marked);
        if let Some(dismissing) = &mut self.dismissing {
            dismissing.letters.take(letters);
            dismissing.number += 1;
        }
        Ok(())
    }
}

fn entry(uid: &str, number: u32, due: &[PendingLetter], ids: Ids<'_>) -> Dismissed {
    let (mut by_way, mut gone) = (BTreeMap::new(), PartitionSets::new());
    for PendingLetter { partition, offset, found } in due {
        let Ok(found) = found else {
            gone.entry(*partition).or_default().insert(*offset);
            continue;
        };
        let source = found.letter.source.topic_partition();
        let source_id = ids.of_source(&source.topic, *partition, *offset);
        let one = by_way.entry((*partition, source.clone(), source_id)).or_insert_with(|| Dismissal {
            letter_partition: *partition,
            letters: OffsetSet::default(),
            source,
            source_id,
            source_offsets: OffsetSet::default(),
        });
        one.letters.insert(*offset);
        one.source_offsets.insert(found.letter.source.offset);
    }
    Dismissed { uid: uid.into(), number, letters: by_way.into_values().collect(), gone, at: now() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::dead_letters::Found;
    use crate::engine::send::unsendable::Why;
    use crate::kafka::{Coordinates, TopicId, TopicPartition};
    use crate::ledger::dead_letter::Cause;
    use crate::scan::selected::Letter;
    use std::sync::Arc;

    fn due(offset: i64, source: Option<(i32, i64)>) -> PendingLetter {
        let found = source.map(|(partition, at)| {
            let letter = Letter {
                partition: 0,
                offset,
                timestamp: 0,
                source: Coordinates::new("orders", partition, at),
                cause: Cause::Rejected,
                deliveries: None,
                attempt: 1,
                has_copy: false,
                error_headers: Default::default(),
            };
            Found { letter: Arc::new(letter), copy: None }
        });
        PendingLetter { partition: 0, offset, found: found.ok_or(Why::LoseLetter) }
    }

    #[test]
    fn letters_are_marked_with_their_sources_by_partition_and_topic_id() {
        let topics = BTreeMap::from([("orders".to_string(), TopicId::from_u128(4))]);
        let all = [due(0, Some((1, 30))), due(1, Some((2, 7))), due(2, Some((1, 9))), due(3, None)];
        let entry = entry("u", 5, &all, Ids { topics: &topics, replaced: &PartitionSets::new() });
        assert_eq!((entry.number, entry.letters.len()), (5, 2));
        let first = &entry.letters[0];
        assert_eq!((&first.source, first.source_id), (&TopicPartition::new("orders", 1), TopicId::from_u128(4)));
        assert_eq!((first.letters.to_ranges(), first.source_offsets.to_ranges()), ("0,2".into(), "9,30".into()));
        assert_eq!(entry.all_letters()[&0].to_ranges(), "0-3", "what is gone needs no handling any more");
    }
}
