//! Finds the packs that may expire, and the records that closed dead letters still depend on.

use super::History;
use crate::archive::BlockId;
use crate::rewrite::Rewrite;
use crate::{Digest, Floors, LedgerError, LowestRecords, StartedReplay};
use std::collections::BTreeMap;

const PACKS_PER_TRANSACTION: usize = 24;

/// A pack whose dead letters Kafka has deleted.
pub struct ExpiryCandidate {
    /// The floors of this pack alone. Kafka must have deleted the records below them.
    pub floors: Floors,
    /// The digest once this pack and the earlier ones have expired.
    pub digest: Digest,
    /// The numbers of those packs.
    numbers: Vec<u64>,
    partition: i32,
}

impl ExpiryCandidate {
    /// Returns the transaction that deletes this pack and the earlier ones.
    pub fn into_rewrite(self, now: i64) -> Rewrite {
        let mut rewrite = Rewrite::new(self.partition);
        let digest = Digest {
            at: now,
            ..self.digest
        };
        rewrite.add_digest(digest, &self.numbers);
        rewrite
    }
}

impl History {
    pub fn pack_count(&self) -> usize {
        self.finished.archive.packs().len()
    }

    /// Returns the oldest packs, up to the first one that has seen a dead letter at or above these
    /// log starts.
    pub async fn expiry_candidates(
        &self,
        log_starts: &BTreeMap<i32, i64>,
    ) -> Result<Vec<ExpiryCandidate>, LedgerError> {
        let archive = &self.finished.archive;
        let mut candidates: Vec<ExpiryCandidate> = Vec::new();
        let mut digest = Digest::clone(&self.digest);
        let mut numbers = Vec::new();
        for (&number, &id) in archive.packs().iter().take(PACKS_PER_TRANSACTION) {
            let block = archive.block(id);
            let Some(pack) = block.pack() else { break };
            let partition = self.finished.locator.partition_of(pack.position);
            let has_moved = candidates
                .last()
                .is_some_and(|last| last.partition != partition);
            if has_moved || !block.is_below(log_starts) {
                break;
            }

            self.finished.load(&self.source, [id].into()).await?;
            let mut floors = Floors::default();
            for run in self.recent_and([id].into_iter()) {
                if run.pack == Some(number) {
                    floors.add_run(&run);
                    digest.add_run(&run);
                }
            }
            digest.packs = number + 1;
            numbers.push(number);
            candidates.push(ExpiryCandidate {
                floors,
                digest: digest.clone(),
                numbers: numbers.clone(),
                partition,
            });
        }
        Ok(candidates)
    }

    /// Returns the lowest sources and origins of the dead letters that replays have handled, from
    /// these log starts on. The result can be lower than that, but never higher.
    pub fn lowest_records(&self, log_starts: &BTreeMap<i32, i64>) -> LowestRecords {
        let archive = &self.finished.archive;
        let is_retained = |block: &BlockId| !archive.block(*block).is_below(log_starts);
        let is_pack = |block: &BlockId| archive.block(*block).pack().is_some();

        let mut lowest = LowestRecords::default();
        for (partition, map) in self.finished.messages.iter() {
            for (block, offset) in map.first_offsets() {
                if is_pack(&block) && is_retained(&block) {
                    lowest.insert(partition.at(offset));
                }
            }
        }

        // Any other block can hold the replays of many months, so its bounds say too little.
        let blocks = archive
            .blocks()
            .filter(|block| !is_pack(block) && is_retained(block));
        for replay in self.recent_and(blocks) {
            if !selects_from(&replay, log_starts) {
                continue;
            }
            for (partition, offsets) in replay.messages() {
                if let Some(first) = offsets.first() {
                    lowest.insert(partition.at(first));
                }
            }
        }
        lowest
    }
}

fn selects_from(replay: &StartedReplay, log_starts: &BTreeMap<i32, i64>) -> bool {
    let spans = replay.start().selected.spans();
    spans
        .iter()
        .any(|span| log_starts.get(&span.partition) < Some(&span.until))
}
