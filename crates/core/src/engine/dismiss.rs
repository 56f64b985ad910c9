//! Dismisses or reopens the frozen selection. Both only mark the messages in the ledger, and
//! nothing is sent. Each ledger entry is self-contained, so after a crash the next owner continues
//! with the remaining messages.

use super::send::dead_letters::{DeadLetterReader, PendingDeadLetter};
use super::steps::POLL_INTERVAL;
use super::{Run, RunError};
use crate::api::outcome::Reason;
use crate::api::text::pluralize;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::ledger::dead_letter::DeadLetterId;
use crate::ledger::{Dismissal, Dismissed, Evidence, LedgerEntry, Origins};
use crate::time::now;
use std::collections::BTreeMap;

/// The maximum number of dead letters in one ledger entry.
const MAX_PER_ENTRY: usize = 20_000;

/// What a status says about one of the two operations.
struct Wording {
    working: Reason,
    done: Reason,
    participle: &'static str,
    effect: &'static str,
}

const DISMISSAL: Wording = Wording {
    working: Reason::Dismissing,
    done: Reason::Dismissed,
    participle: "marked as handled",
    effect: "later previews skip <it|them> by default",
};

const REOPENING: Wording = Wording {
    working: Reason::Reopening,
    done: Reason::Reopened,
    participle: "reopened",
    effect: "<it has|each has> the state that it had before its dismissal",
};

/// A running dismissal or reopening.
pub(super) struct ActiveDismissal {
    pub reader: DeadLetterReader,
    /// The number of the next ledger entry.
    pub next_entry: u32,
}

impl Run {
    /// Marks the next dead letters, unless the replay is cancelled or suspended.
    pub(super) async fn dismiss_next(&mut self) -> Result<(), RunError> {
        let requests = *self.requests.borrow_and_update();
        let reopens = self.job.start.reopens;
        let Wording {
            working,
            done,
            participle,
            effect,
        } = if reopens { REOPENING } else { DISMISSAL };
        let count = self.account.dismissed.count() + self.account.reopened.count();
        let selected = self.account.selected.count();
        if requests.cancel {
            let message =
                format!("cancelled: {count} of {selected} {participle}; the others are untouched");
            self.end_with(Reason::Cancelled, message);
            return Ok(());
        }
        if requests.suspend {
            let message = format!("suspended: {count} of {selected} {participle}");
            self.publish(Reason::Suspended, message);
            self.sleep(POLL_INTERVAL).await;
            return Ok(());
        }
        self.publish(
            working,
            format!("{count} of {selected} {participle}; nothing is sent"),
        );
        let Some(replaced) = self.replaced.clone() else {
            return self.load_evidence().await;
        };
        let Some(dismissing) = self.phase.dismissal_mut() else {
            return Ok(());
        };
        let operation = self.progress.begin_operation("reading the dead letters");
        while dismissing.reader.read_step(MAX_PER_ENTRY).await? {
            self.progress.note_response();
        }
        let pending = dismissing.reader.peek(0, MAX_PER_ENTRY).await?;
        drop(operation);
        if self.requests.has_changed().unwrap_or(true) {
            return Ok(());
        }
        if pending.is_empty() {
            let message = format!(
                "{count} <message is|messages are> {participle}: nothing is sent, and {effect}"
            );
            self.end_with(done, pluralize(count, &message));
            return Ok(());
        }
        let number = dismissing.next_entry;
        let entry = dismissal_entry(&self.job.start.uid, number, &pending);
        let marked = entry.dlq_offsets();
        let handled = pending.len();
        if reopens {
            self.record(vec![LedgerEntry::Reopened(entry)]).await?;
            self.account.reopened.add(&marked);
        } else {
            let closed = replaced.by(pending.iter().map(|pending| DeadLetterId {
                partition: pending.partition,
                offset: pending.offset,
            }));
            let mut entries = Evidence::closing(&self.job.group, closed, now());
            entries.push((
                self.job.queue.dead_letter_topic_id,
                LedgerEntry::Dismissed(entry),
            ));
            self.record_for_topics(entries).await?;
            self.account.dismissed.add(&marked);
        }
        if let Some(dismissing) = self.phase.dismissal_mut() {
            dismissing.reader.take(handled);
            dismissing.next_entry += 1;
        }
        Ok(())
    }
}

fn dismissal_entry(uid: &str, number: u32, pending: &[PendingDeadLetter]) -> Dismissed {
    let mut by_source = BTreeMap::new();
    let mut gone = PartitionSets::new();
    for PendingDeadLetter {
        partition,
        offset,
        parsed,
        ..
    } in pending
    {
        let Ok(parsed) = parsed else {
            gone.insert(*partition, *offset);
            continue;
        };
        let dead_letter = &parsed.dead_letter;
        let source = dead_letter.source.record().topic_partition();
        let source_id = dead_letter.source_id;
        let origin = dead_letter.replayed_from.as_deref();
        let origin_key = origin.map(|origin| (&origin.at.topic, origin.at.partition, origin.id));
        let dismissal = by_source
            .entry((*partition, source.clone(), source_id, origin_key))
            .or_insert_with(|| Dismissal {
                dlq_partition: *partition,
                dlq_offsets: OffsetSet::default(),
                source,
                source_id,
                source_offsets: OffsetSet::default(),
                origins: origin.map(|origin| Origins::new(origin.position().partition())),
            });
        if let (Some(origins), Some(origin)) = (&mut dismissal.origins, origin) {
            origins.offsets.insert(origin.at.offset);
        }
        dismissal.dlq_offsets.insert(*offset);
        dismissal
            .source_offsets
            .insert(parsed.dead_letter.source.record().offset);
    }
    Dismissed {
        uid: uid.into(),
        number,
        dismissals: by_source.into_values().collect(),
        gone,
        at: now(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::send::dead_letters::ParsedDeadLetter;
    use crate::engine::send::unsendable::UnsendableReason;
    use crate::kafka::{Coordinates, TopicId, TopicPartition};
    use crate::ledger::dead_letter::Source;
    use crate::message::selected::SelectedDeadLetter;
    use std::sync::Arc;

    fn pending(offset: i64, source: Option<(i32, i64)>) -> PendingDeadLetter {
        let parsed = source.map(|(partition, source_offset)| {
            let source = Coordinates::new("orders", partition, source_offset);
            let dead_letter =
                SelectedDeadLetter::new(0, offset, Source::Known(source), TopicId::from_u128(4));
            ParsedDeadLetter {
                dead_letter: Arc::new(dead_letter),
                claim: Default::default(),
            }
        });
        PendingDeadLetter {
            partition: 0,
            offset,
            timestamp: 0,
            parsed: parsed.ok_or(UnsendableReason::DeadLetterDeleted),
        }
    }

    #[test]
    fn entry_groups_dead_letters_by_source() {
        let dead_letters = [
            pending(0, Some((1, 30))),
            pending(1, Some((2, 7))),
            pending(2, Some((1, 9))),
            pending(3, None),
        ];
        let entry = dismissal_entry("u", 5, &dead_letters);
        assert_eq!((entry.number, entry.dismissals.len()), (5, 2));
        let first = &entry.dismissals[0];
        assert_eq!(
            (&first.source, first.source_id),
            (&TopicPartition::new("orders", 1), TopicId::from_u128(4))
        );
        assert_eq!(
            (
                first.dlq_offsets.to_ranges(),
                first.source_offsets.to_ranges()
            ),
            ("0,2".into(), "9,30".into())
        );
        assert_eq!(
            entry.dlq_offsets()[&0].to_ranges(),
            "0-3",
            "a deleted dead letter counts as dismissed"
        );
    }
}
