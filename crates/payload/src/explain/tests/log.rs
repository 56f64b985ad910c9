//! A topic of generated records, sampled as the operator samples it.

use crate::explain::{
    Explanation, Failed, Neighbor, Position, Sample, explain, neighbors_per_side,
};
use crate::{Decoded, DecodedMessage, Format, Part, SchemaId, Value};
use std::collections::BTreeSet;
use std::ops::Range;

/// The records go to the partitions in turn.
pub const PARTITIONS: usize = 2;

/// SplitMix64.
pub struct Random(pub u64);

impl Random {
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, limit: usize) -> usize {
        (self.next() % limit as u64) as usize
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    pub fn fraction(&mut self) -> f64 {
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }
}

pub struct Record {
    pub json: Option<String>,
    pub key: Option<String>,
    pub headers: Vec<(&'static str, String)>,
    pub schema_id: u32,
    /// What the application reports if it fails.
    pub error: Option<usize>,
}

impl Record {
    pub fn message(&self) -> DecodedMessage<'_> {
        let headers = self
            .headers
            .iter()
            .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        let key = self.key.as_deref().map(str::as_bytes);
        let message = DecodedMessage::new(key, self.json.as_deref().map(str::as_bytes), headers);
        let Some(json) = &self.json else {
            return message;
        };
        let value = Decoded::new(Format::Json, Value::parse_json(json));
        message.with_decoded(
            Part::Value,
            Decoded {
                schema_id: Some(SchemaId::Id(self.schema_id)),
                ..value
            },
        )
    }
}

pub fn position(index: usize) -> Position {
    Position {
        partition: index % PARTITIONS,
        offset: (index / PARTITIONS) as i64,
    }
}

pub fn index_of(position: Position) -> usize {
    position.offset as usize * PARTITIONS + position.partition
}

pub fn millis(records: usize) -> i64 {
    records as i64 * 100
}

fn produced(position: Position) -> i64 {
    millis(index_of(position))
}

/// `failures` has an item for each record, which is the time at which it failed, if it did.
pub fn explain_log(failures: &[Option<i64>], record: impl Fn(usize) -> Record) -> Explanation {
    with_sample(failures, record, |sample| explain(&sample))
}

pub fn with_sample<T>(
    failures: &[Option<i64>],
    record: impl Fn(usize) -> Record,
    run: impl FnOnce(Sample<'_>) -> T,
) -> T {
    let has_passed = |index: &usize| failures[*index].is_none();
    let failed: Vec<_> = (0..failures.len())
        .filter(|index| !has_passed(index))
        .collect();
    let runs = failed.iter().filter(|index| {
        index
            .checked_sub(PARTITIONS)
            .is_none_or(|before| has_passed(&before))
    });
    let per_side = neighbors_per_side(runs.count());
    let failing: BTreeSet<_> = failed
        .iter()
        .map(|index| position(*index).partition)
        .collect();
    let mut others = BTreeSet::new();
    for &index in &failed {
        others.extend(
            (0..=index)
                .rev()
                .step_by(PARTITIONS)
                .filter(has_passed)
                .take(per_side),
        );
        others.extend(
            (index..failures.len())
                .step_by(PARTITIONS)
                .filter(has_passed)
                .take(per_side),
        );
    }
    let failed: Vec<_> = failed
        .into_iter()
        .map(|index| (index, record(index)))
        .collect();
    let others: Vec<_> = others
        .into_iter()
        .map(|index| (position(index), record(index)))
        .collect();
    let count_failures = |partition: usize, offsets: Range<i64>| {
        let records = offsets.filter_map(|offset| {
            failures.get(usize::try_from(offset).ok()? * PARTITIONS + partition)
        });
        records.flatten().count() as u64
    };
    let failed = failed.iter().map(|(index, record)| Failed {
        message: record.message(),
        position: position(*index),
        time: failures[*index].unwrap(),
        has_neighbors: true,
        error: record.error,
        produced: produced(position(*index)),
        returned: None,
    });
    run(Sample {
        failed: failed.collect(),
        others: others
            .iter()
            .map(|(position, record)| Neighbor {
                message: record.message(),
                position: *position,
                produced: produced(*position),
            })
            .collect(),
        passed: others.iter().map(|(position, _)| *position).collect(),
        count_failures: &count_failures,
        healthy_partitions: PARTITIONS - failing.len(),
    })
}
