//! Keeps a batch within the limit of records for each target partition. Pure.

use super::dead_letters::PendingDeadLetter;
use super::route::Route;
use crate::kafka::sender::OutgoingRecord;
use foldhash::fast::FixedState;
use std::collections::HashMap;

/// Counts how many of the `next` dead letters certainly fit a batch that already has `records`.
///
/// A key is unknown until its record is fetched, so a message that is partitioned by key counts
/// toward every partition. The caller fetches those that fit, and asks again.
pub fn fitting<'a>(
    route: &Route,
    max_per_partition: usize,
    records: &[OutgoingRecord],
    next: impl Iterator<Item = &'a PendingDeadLetter>,
) -> usize {
    let mut counts = HashMap::with_hasher(FixedState::default());
    for record in records {
        *counts.entry(&record.to).or_insert(0) += 1;
    }
    let mut fullest = counts.values().copied().max().unwrap_or(0);
    // The last few places are not worth a fetch each.
    if fullest > max_per_partition - max_per_partition / 20 {
        return 0;
    }

    let (mut fitting, mut by_key) = (0, 0);
    for pending in next {
        let parsed = pending.parsed.as_ref();
        if let Ok(Ok([partition])) = parsed.map(|parsed| route.candidates(&parsed.dead_letter)) {
            let count = counts.entry(partition).or_insert(0);
            *count += 1;
            fullest = fullest.max(*count);
        } else {
            by_key += 1;
        }

        if fullest + by_key > max_per_partition {
            break;
        }
        fitting += 1;
    }
    fitting
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Partitioning;
    use crate::engine::send::dead_letters::ParsedDeadLetter;
    use crate::engine::send::route::samples::route;
    use crate::kafka::{Coordinates, TopicId, TopicPartition};
    use crate::ledger::dead_letter::Source;
    use crate::message::selected::SelectedDeadLetter;

    /// The sources alternate between two partitions, and the batch has `taken` records for the first.
    fn fitting_after(taken: usize, partitioning: Partitioning) -> usize {
        let pending = |offset: i64| {
            let source = Source::Known(Coordinates::new("orders", (offset % 2) as i32, offset));
            let dead_letter = SelectedDeadLetter::new(0, offset, source, TopicId::nil()).into();
            let parsed = Ok(ParsedDeadLetter {
                dead_letter,
                claim: Default::default(),
            });
            PendingDeadLetter {
                partition: 0,
                offset,
                timestamp: 0,
                parsed,
            }
        };
        let next: Vec<_> = (0..3000).map(pending).collect();
        let record = OutgoingRecord::new(TopicPartition::new("orders", 0).into(), None, None);
        fitting(
            &Route {
                partitioning,
                ..route()
            },
            900,
            &vec![record; taken],
            next.iter(),
        )
    }

    #[test]
    fn known_partitions_are_filled() {
        let counts = [0, 800, 900].map(|taken| fitting_after(taken, Partitioning::Source));
        assert_eq!(counts, [1800, 200, 0]);
    }

    #[test]
    fn unknown_keys_may_all_share_a_partition() {
        let counts = [0, 800, 900].map(|taken| fitting_after(taken, Partitioning::Key));
        assert_eq!(counts, [900, 100, 0]);
    }
}
