//! Measures from a group's offsets how long its consumers take for a step. No I/O.

use crate::engine::settle::offsets::{SettlementSample, SettlingKind, WatchedMessages};
use crate::kafka::TopicPartition;
use crate::pace::fit::StepTiming;
use crate::time::Millis;
use std::collections::BTreeMap;

/// Batches are a second apart at the lowest rate. A much longer gap is a pause.
const MAX_BATCH_INTERVAL: Millis = 2000;
/// With more, the ordinary latency of a large and fast group would pass for slow jobs.
const MAX_CONSUMERS: usize = 10;

#[derive(Debug, Default)]
pub struct StepTimer {
    /// The batches of the whole step, and those of its current part, which may be all.
    pub step: Batches,
    part: Batches,
    pub last_send: Option<Millis>,
    partitions: BTreeMap<TopicPartition, PartitionTimes>,
    members: usize,
    updated_at: Option<Millis>,
    /// The sum of the times for which each message was ahead of the group.
    total_latency: Millis,
    /// The time by which the offsets may trail the consumers.
    pub reporting_delay: Millis,
    /// The record lock, if a transaction marker has been in the way.
    marker_lock: Option<Millis>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Batches {
    pub sent: u64,
    /// The time between the batches, without pauses.
    pub sending: Millis,
}

#[derive(Debug)]
struct PartitionTimes {
    first_offset: i64,
    first_seen_at: Millis,
    /// The last position of the group before the step's messages, and when it got there.
    position: i64,
    reached_at: Millis,
    /// When a message was last seen unfinished.
    pending_at: Millis,
    /// Since when transaction markers could account for all of the lag.
    drained_at: Option<Millis>,
}

impl StepTimer {
    pub fn add_batch(&mut self, sent: u64, now: Millis) {
        let interval = now - self.last_send.replace(now).unwrap_or(now);
        for batches in [&mut self.step, &mut self.part] {
            if batches.sent > 0 {
                batches.sending += interval.min(MAX_BATCH_INTERVAL);
            }
            batches.sent += sent;
        }
        for times in self.partitions.values_mut() {
            times.drained_at = None;
        }
    }

    pub fn begin_part(&mut self) {
        // The wait for a marker would pass for latency.
        if self.has_waited_for_marker() {
            *self = Self::default();
        }
        self.part = Batches::default();
        self.partitions.clear();
    }

    pub fn update(&mut self, watched: &WatchedMessages, sample: &SettlementSample, now: Millis) {
        let is_share_group = sample.group.kind == SettlingKind::Share;
        if is_share_group && let Some(members) = &sample.group.members {
            self.members = self.members.max(members.len().min(MAX_CONSUMERS));
        }

        let elapsed = now - self.updated_at.replace(now).unwrap_or(now);
        for (partition, offsets) in watched.unsettled() {
            let (Some(first_offset), Some(sampled)) =
                (offsets.first(), sample.partitions.get(partition))
            else {
                continue;
            };
            let position = sampled
                .processed()
                .or(sampled.start)
                .unwrap_or(first_offset);
            // A finished message waits only for a confirming poll, a grace period or a retry topic.
            if sampled.finished_until() > offsets.last() {
                continue;
            }

            // Unlike settlement, the position is not held up by a record that is being redelivered.
            self.total_latency += elapsed * offsets.len_within(position.max(0), i64::MAX) as Millis;
            let times = self
                .partitions
                .entry(partition.clone())
                .or_insert(PartitionTimes {
                    first_offset,
                    first_seen_at: now,
                    position,
                    reached_at: now,
                    pending_at: now,
                    drained_at: None,
                });
            if sample.group.empty || (times.position < position && position <= times.first_offset) {
                times.position = position;
                times.reached_at = now;
            }
            times.pending_at = now;

            // What was unfinished before the step may be the markers of a transactional producer.
            let markers = watched.baseline_lag(partition).unwrap_or(0);
            if sampled.lag.is_some_and(|lag| lag <= markers) {
                times.drained_at.get_or_insert(now);
            }
        }
    }

    pub fn note_marker(&mut self, lock: Millis) {
        self.marker_lock = Some(lock);
    }

    /// A slow consumer's start offset can rest on a marker too, but only an unacknowledged one
    /// holds up a step for about a whole lock.
    pub fn has_waited_for_marker(&self) -> bool {
        let Some((lock, last_send)) = self.marker_lock.zip(self.last_send) else {
            return false;
        };
        self.partitions
            .values()
            .any(|times| times.pending_at - last_send + self.part.sending > lock * 9 / 10)
    }

    pub fn average_latency(&self) -> Option<Millis> {
        if self.has_waited_for_marker() {
            return None;
        }
        self.total_latency.checked_div(self.step.sent as Millis)
    }

    /// Times the current part. Returns `None` if that has sent nothing.
    pub fn timing(&self) -> Option<StepTiming> {
        let last_send = self.last_send?;
        if self.part.sent == 0 {
            return None;
        }

        let has_waited_for_marker = self.has_waited_for_marker();
        let (mut held, mut ahead) = (0, 0);
        for times in self.partitions.values() {
            let finished_at = match times.drained_at {
                Some(drained_at) if has_waited_for_marker => drained_at,
                _ => times.pending_at,
            };
            let waited = finished_at - last_send - self.reporting_delay;
            held = (waited - (times.reached_at - times.first_seen_at)).max(held);
            ahead += (times.first_offset - times.position).max(0);
        }

        // Some of the members were busy with the earlier records of the same polls.
        let sent = self.part.sent as f64;
        let consumers = self.members as f64 * sent / (sent + ahead as f64);
        Some(StepTiming {
            sent: self.part.sent,
            sending: self.part.sending,
            held,
            consumers: consumers.clamp(1.0, sent),
        })
    }
}
