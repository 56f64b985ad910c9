//! Records in a preview which dead letters it skipped, so that its replay selects the same set in a
//! single scan. Pure.

use crate::api::{LeftOut, PartitionRanges};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::queue::scope::PreviewSkips;
use crate::scan::result::ScanResult;

/// These limits apply to each of the two lists and keep the status small.
const MAX_PARTITIONS: usize = 256;
const MAX_RANGE_BYTES: usize = 8 << 10;
/// The limit for the ranges in an approval. It is enough for about 8,000 messages of which no two
/// are adjacent.
const MAX_APPROVAL_BYTES: usize = 60 << 10;

/// Returns `None` if the scan skipped nothing, or more than fits in a status.
pub fn record(scan: &ScanResult) -> Option<LeftOut> {
    let left_out = LeftOut {
        in_doubt: encode(&scan.skipped.in_doubt_offsets)?,
        without_record: encode(&scan.skipped.phantom_offsets)?,
    };
    (left_out != LeftOut::default()).then_some(left_out)
}

/// Returns `None` if the ranges cannot be parsed.
pub fn restore(left_out: &LeftOut) -> Option<PreviewSkips> {
    Some(PreviewSkips {
        in_doubt: decode(&left_out.in_doubt)?,
        phantoms: decode(&left_out.without_record)?,
    })
}

fn encode(offsets: &PartitionSets) -> Option<Vec<PartitionRanges>> {
    let (list, is_complete) = first_ranges(offsets);
    is_complete.then_some(list)
}

/// Returns as many ranges as fit in a status, and whether that is all of them.
pub fn first_ranges(offsets: &PartitionSets) -> (Vec<PartitionRanges>, bool) {
    ranges_within(offsets, MAX_RANGE_BYTES)
}

/// Returns the ranges of all dead letters for an approval, or none if they do not fit.
pub fn all_or_none(dead_letters: &PartitionSets) -> Vec<PartitionRanges> {
    let (list, is_complete) = ranges_within(dead_letters, MAX_APPROVAL_BYTES);
    if is_complete { list } else { Vec::new() }
}

fn ranges_within(offsets: &PartitionSets, mut bytes_left: usize) -> (Vec<PartitionRanges>, bool) {
    let mut list = Vec::new();
    for (&partition, set) in offsets.iter().take(MAX_PARTITIONS) {
        let (ranges, is_complete) = set.ranges_within(bytes_left);
        bytes_left = bytes_left.saturating_sub(ranges.len());
        if !ranges.is_empty() {
            list.push(PartitionRanges { partition, ranges });
        }
        if !is_complete {
            return (list, false);
        }
    }
    (list, offsets.len() <= MAX_PARTITIONS)
}

fn decode(list: &[PartitionRanges]) -> Option<PartitionSets> {
    list.iter()
        .map(|entry| Some((entry.partition, OffsetSet::parse(&entry.ranges).ok()?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(skips: &PreviewSkips) -> ScanResult {
        let mut scan = ScanResult::default();
        scan.skipped.in_doubt_offsets = skips.in_doubt.clone();
        scan.skipped.phantom_offsets = skips.phantoms.clone();
        scan
    }

    #[test]
    fn skips_survive_a_round_trip() {
        let skips = PreviewSkips {
            in_doubt: PartitionSets::from_pairs([(0, 1), (0, 2), (3, 9)]),
            phantoms: PartitionSets::from_pairs([(0, 7)]),
        };
        assert_eq!(
            record(&scan(&skips)).as_ref().and_then(restore),
            Some(skips)
        );
    }

    #[test]
    fn empty_or_oversized_skips_are_not_recorded() {
        let scattered = PartitionSets::from_pairs((0..10_000).map(|index| (0, 2 * index)));
        let many_partitions = PartitionSets::from_pairs((0..300).map(|partition| (partition, 0)));
        for phantoms in [PartitionSets::new(), scattered, many_partitions] {
            assert_eq!(
                record(&scan(&PreviewSkips {
                    phantoms,
                    ..PreviewSkips::default()
                })),
                None
            );
        }
    }
}
