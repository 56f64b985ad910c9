//! Finds the originals of dead letters that name no position, by their content.
//!
//! A record failed some time after it was produced, so the search starts at the time of the failure and at the group's offsets, and
//! goes back in growing steps.

use crate::error::ScanError;
use crate::kafka::LogRange;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, TopicPartition};
use crate::message::resolve::MAX_CLOCK_SKEW;
use crate::time::Millis;
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use tokio::time::{Instant, timeout_at};

const MAX_STARTING_TIMES: usize = 8;
const FIRST_STEP: i64 = 64;
const MAX_RECORDS: u64 = 500_000;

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
