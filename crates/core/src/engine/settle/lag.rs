//! Tells a group that is working through earlier records from one that is stuck. No I/O.

use super::offsets::{Offsets, SettlementSample};
use crate::api::Lag;
use crate::kafka::TopicPartition;
use crate::time::Millis;
use std::collections::BTreeMap;

/// The schema's limit for a step timeout.
const MAX_TIMEOUT_SECONDS: u32 = 86_400;

/// The group's progress in each partition that has unsettled messages of the step.
#[derive(Debug, Default)]
pub struct LagMeter {
    partitions: BTreeMap<TopicPartition, Progress>,
    updated_at: Millis,
}

#[derive(Clone, Copy, Debug)]
struct Progress {
    first_offset: i64,
    first_seen_at: Millis,
    offset: i64,
    moved_at: Option<Millis>,
    /// The offsets between the group and the first unsettled message.
    ahead: i64,
    /// The offsets up to the last one.
    remaining: i64,
}

impl Progress {
    fn has_moved_since(&self, time: Millis) -> bool {
        self.moved_at.is_some_and(|moved_at| moved_at >= time)
    }

    /// How long the whole step takes at the speed so far.
    fn seconds_needed(&self, now: Millis) -> f64 {
        let done = (self.offset - self.first_offset).max(1) as f64;
        (now - self.first_seen_at) as f64 / 1000.0 * (1.0 + self.remaining as f64 / done)
    }
}

impl LagMeter {
    pub fn update(&mut self, unsettled: &Offsets, sample: &SettlementSample, now: Millis) {
        self.updated_at = now;
        let previous = std::mem::take(&mut self.partitions);
        for (partition, offsets) in unsettled {
            let Some((first, last)) = offsets.first().zip(offsets.last()) else {
                continue;
            };
            let Some(offset) = sample
                .partitions
                .get(partition)
                .and_then(|sampled| sampled.start)
            else {
                continue;
            };
            // Progress beyond the messages says nothing about them.
            let offset = offset.min(last + 1);
            let mut progress = Progress {
                first_offset: offset,
                first_seen_at: now,
                offset,
                moved_at: None,
                ahead: (first - offset).max(0),
                remaining: last + 1 - offset,
            };
            if let Some(before) = previous
                .get(partition)
                .filter(|before| before.offset <= offset)
            {
                progress.first_offset = before.first_offset;
                progress.first_seen_at = before.first_seen_at;
                progress.moved_at = if offset > before.offset {
                    Some(now)
                } else {
                    before.moved_at
                };
            }
            self.partitions.insert(partition.clone(), progress);
        }
    }

    /// Whether the group has come closer to any unsettled message since this time.
    pub fn has_progressed_since(&self, time: Millis) -> bool {
        self.partitions
            .values()
            .any(|progress| progress.has_moved_since(time))
    }

    /// Returns the lag if it explains every unsettled message: the group has reached none of them,
    /// and had moved `within` this time of the last sample.
    pub fn lag(&self, within: Millis) -> Option<Lag> {
        let now = self.updated_at;
        // Every busy group is a little behind at first, which is not worth reporting.
        if self
            .partitions
            .values()
            .all(|progress| now - progress.first_seen_at < within / 2)
        {
            return None;
        }
        // A single offset may be a transaction marker.
        if !self
            .partitions
            .values()
            .all(|progress| progress.ahead > 1 && progress.has_moved_since(now - within))
        {
            return None;
        }
        let needed = self
            .partitions
            .values()
            .map(|progress| progress.seconds_needed(now))
            .reduce(f64::max)?;
        // Twice the estimate in whole minutes, because the speed varies.
        let seconds = ((2.0 * needed / 60.0).ceil() * 60.0).clamp(60.0, MAX_TIMEOUT_SECONDS.into());
        Some(Lag {
            records: self
                .partitions
                .values()
                .map(|progress| progress.ahead)
                .sum(),
            step_timeout_seconds: seconds as i32,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::offsets::PartitionSample;
    use super::*;

    /// Samples a group every ten seconds while a message waits at offset 1000.
    fn meter(offsets: &[i64]) -> LagMeter {
        let partition = TopicPartition::new("orders", 0);
        let mut meter = LagMeter::default();
        for (index, offset) in (0..).zip(offsets) {
            let sampled = PartitionSample {
                topic_id: Default::default(),
                log_start: 0,
                high_watermark: 2000,
                last_stable: 2000,
                start: Some(*offset),
                lag: None,
            };
            let sample = SettlementSample {
                partitions: [(partition.clone(), sampled)].into(),
                ..SettlementSample::default()
            };
            meter.update(
                &[(partition.clone(), (1000..1001).collect())].into(),
                &sample,
                index * 10_000,
            );
        }
        meter
    }

    #[test]
    fn moving_group_gets_a_timeout_that_covers_its_lag() {
        assert_eq!(
            meter(&[0, 100, 200]).lag(5000),
            Some(Lag {
                records: 800,
                step_timeout_seconds: 240
            })
        );
        assert_eq!(
            meter(&[0, 100]).lag(30_000),
            None,
            "the wait is still short"
        );
    }

    #[test]
    fn stuck_group_is_not_lagging() {
        for offsets in [[0, 0, 0], [0, 100, 100], [0, 500, 100], [0, 1500, 1600]] {
            assert!(!meter(&offsets).has_progressed_since(15_000), "{offsets:?}");
            assert_eq!(meter(&offsets).lag(5000), None, "{offsets:?}");
        }
        assert_eq!(
            meter(&[0, 500, 1000]).lag(5000),
            None,
            "it has reached the message"
        );
    }
}
