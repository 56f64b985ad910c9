//! Finds the originals of dead letters that name no position, by their content.
//!
//! A record failed some time after it was produced, so the search starts at the time of the failure and at the group's offsets, and
//! goes back in growing steps.

use super::resolve::MAX_CLOCK_SKEW;
use super::scope::ScanError;
use super::topics::LogRange;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, TopicPartition};
use crate::time::Millis;
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;
use tokio::time::{Instant, timeout_at};

const MAX_STARTING_TIMES: usize = 8;
const FIRST_STEP: i64 = 64;
const MAX_RECORDS: u64 = 500_000;
/// Larger JSON is compared by its bytes alone.
const MAX_PARSED_BYTES: usize = 256 << 10;

/// Hashes a value so that JSON gives the same result after it was parsed and written again.
pub fn content_hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let is_json = bytes.len() <= MAX_PARSED_BYTES && matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['));
    match is_json.then(|| serde_json::from_slice(bytes).ok()).flatten() {
        Some(json) => hash_json(&json, &mut hasher),
        // A writer that stores the value as text has replaced the bytes that are not UTF-8.
        None => String::from_utf8_lossy(bytes).hash(&mut hasher),
    }
    hasher.finish()
}

/// JavaScript writes `1.0` as `1`, so numbers count by their value.
fn hash_json(json: &serde_json::Value, hasher: &mut DefaultHasher) {
    match json {
        serde_json::Value::Number(number) => match number.as_i64() {
            Some(integer) => integer.to_string().hash(hasher),
            None => number.as_f64().map(|number| number.to_string()).unwrap_or_default().hash(hasher),
        },
        serde_json::Value::Array(items) => items.iter().for_each(|item| hash_json(item, hasher)),
        serde_json::Value::Object(members) => {
            for (name, value) in BTreeMap::from_iter(members) {
                name.hash(hasher);
                hash_json(value, hasher);
            }
        }
        other => other.hash(hasher),
    }
}

pub struct OriginalSearch<'a> {
    pub admin: &'a Admin,
    pub settings: &'a Settings,
    pub topic: &'a str,
    pub log: &'a BTreeMap<i32, LogRange>,
    /// The group's offsets in the topic, by partition.
    pub committed: BTreeMap<i32, i64>,
    pub deadline: Instant,
}

impl OriginalSearch<'_> {
    /// Shows `visit` the records before the `failures`, until it breaks or a limit is reached. It always finishes a step, so that
    /// it also sees the neighbors of the last original.
    pub async fn run(
        &self,
        failures: &BTreeSet<Millis>,
        mut visit: impl FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), ScanError> {
        let starts = self.starts(failures).await?;
        let mut read = PartitionSets::new();
        let mut step = FIRST_STEP;
        loop {
            let mut next = PartitionSets::new();
            for &(partition, start) in &starts {
                let mut offsets = OffsetSet::new();
                offsets.insert_range((start - step).max(0)..=start + FIRST_STEP);
                let range = self.log[&partition];
                next.partition_mut(partition).union_with(&offsets.within(range.start, range.stable));
            }
            next.subtract(&read);
            if next.count() == 0 || read.count() >= MAX_RECORDS {
                return Ok(());
            }
            let mut is_done = false;
            let mut reader =
                Reader::open(self.settings, self.topic, next.spans(), Isolation::ReadCommitted, Order::ByPartition);
            loop {
                let Ok(batch) = timeout_at(self.deadline, reader.next_batch()).await else { return Ok(()) };
                let Some(batch) = batch else { break };
                for record in batch?.into_iter().filter(|record| next.contains(record.partition, record.offset)) {
                    is_done |= visit(record).is_break();
                }
            }
            if is_done {
                return Ok(());
            }
            read.add(&next);
            step *= 4;
        }
    }

    /// Returns the partitions and offsets to go back from.
    async fn starts(&self, failures: &BTreeSet<Millis>) -> Result<BTreeSet<(i32, i64)>, ScanError> {
        let partitions = self.log.keys().map(|partition| TopicPartition::new(self.topic, *partition)).collect();
        let times = failures.iter().rev().step_by(failures.len().div_ceil(MAX_STARTING_TIMES).max(1));
        let at = |time: &Millis| OffsetSpec::AtTime(time.saturating_add(MAX_CLOCK_SKEW / 10).max(0));
        let lookups = times
            .chain(failures.first())
            .map(|time| self.admin.offsets(&partitions, at(time), Isolation::ReadUncommitted));
        let mut starts: BTreeSet<_> = self.committed.clone().into_iter().collect();
        for (at, offset) in try_join_all(lookups).await?.into_iter().flatten() {
            let end = self.log[&at.partition].stable;
            starts.insert((at.partition, offset.ok().filter(|offset| *offset >= 0).unwrap_or(end)));
        }
        starts.retain(|(partition, _)| self.log.contains_key(partition));
        Ok(starts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_keeps_its_hash_when_it_is_written_again() {
        assert_eq!(content_hash(br#"{"a": 1.0, "b": ["\u00e9"]}"#), content_hash(r#"{"b":["é"],"a":1}"#.as_bytes()));
        assert_ne!(content_hash(br#"{"id":9007199254740993}"#), content_hash(br#"{"id":9007199254740992}"#));
        assert_eq!(content_hash(b"caf\xe9"), content_hash("caf\u{fffd}".as_bytes()));
    }
}
