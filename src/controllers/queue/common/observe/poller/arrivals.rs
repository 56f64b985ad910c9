//! Polls the end offsets of the dead-letter topics, so that a queue is reconciled between resyncs
//! when messages fail, or a partition is truncated or has no leader.

use super::Poller;
use crate::api::LogEnd;
use crate::controllers::context::Context;
use crate::controllers::queue_cache::QueueKey;
use crate::kafka::TopicPartition;
use crate::kafka::admin::{AdminError, ListedOffset, OffsetSpec};
use std::collections::{BTreeMap, HashMap};
use tokio::time::{Duration, Instant, sleep};

/// How often the topics are polled in one resync interval. With the default resync, that is every 5
/// s.
const POLLS_PER_RESYNC: u32 = 12;
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Lengthens the interval for a large installation, whose brokers would otherwise be busy with
/// polls.
const TIME_PER_QUEUE: Duration = Duration::from_millis(5);
/// Each reconcile writes a status, so this bounds the load on the API server when many groups fail
/// at once.
const MAX_RECONCILES_PER_POLL: usize = 20;

/// The ends of a dead-letter topic, as the queue's last reconcile saw them.
pub struct LastEnds {
    ends: Vec<(TopicPartition, LogEnd)>,
    at: Instant,
}

impl LastEnds {
    pub fn new(topic: &str, ends: &[LogEnd]) -> Self {
        let end = |end: &LogEnd| (TopicPartition::new(topic, end.partition), *end);
        Self {
            ends: ends.iter().map(end).collect(),
            at: Instant::now(),
        }
    }
}

type Queues = HashMap<QueueKey, LastEnds>;

/// Waits for one interval, and then enqueues the queues whose topic has changed.
pub async fn poll_once(context: &Context, poller: &Poller) {
    let resync = context.config.resync();
    let interval = (resync / POLLS_PER_RESYNC)
        .max(MIN_POLL_INTERVAL)
        .max(TIME_PER_QUEUE * context.queues.count() as u32);
    sleep(interval).await;

    let partitions = {
        let queues = &mut poller.queues.lock().ends;
        // Such queues were deleted, or can no longer be read.
        queues.retain(|_, observed| observed.at.elapsed() < 2 * resync);
        if queues.is_empty() || interval >= resync {
            return;
        }
        let ends = queues.values().flat_map(|observed| &observed.ends);
        ends.map(|(partition, _)| partition.clone()).collect()
    };
    let admin = context.clusters.admin(&poller.settings);
    let positions = admin
        .batched_positions(partitions, OffsetSpec::Latest)
        .await;
    let queues = &mut poller.queues.lock().ends;
    match positions {
        Ok(positions) => {
            let ends = positions
                .into_iter()
                .filter_map(|(partition, end)| Some((partition, end.ok()?)));
            for queue in take_outdated(queues, &ends.collect()) {
                context.queues.enqueue(&queue);
            }
        }
        Err(error) => {
            // The next resync reports the error if it persists, and otherwise records the queues
            // again. Polls go on during an outage, because a partition may come back truncated.
            tracing::debug!(%error, "cannot poll the dead-letter topics");
            if !matches!(error, AdminError::Unreachable { .. } | AdminError::Slow(_)) {
                queues.clear();
            }
        }
    }
}

/// Removes the queues whose topic has changed, until a reconcile records them again. The ones that
/// have waited longest come first, so that a constant stream of failures does not hide a new one.
fn take_outdated(
    queues: &mut Queues,
    ends: &BTreeMap<TopicPartition, ListedOffset>,
) -> Vec<QueueKey> {
    let has_changed = |(partition, seen): &(TopicPartition, LogEnd)| {
        ends.get(partition).is_none_or(|end| {
            let may_be_refilled = seen.offset > 0 && end.leader_epoch != seen.leader_epoch;
            end.offset != seen.offset || may_be_refilled
        })
    };
    let mut changed: Vec<_> = queues.iter().collect();
    changed.retain(|(_, observed)| observed.ends.iter().any(has_changed));
    changed.sort_by_key(|(_, observed)| observed.at);
    changed.truncate(MAX_RECONCILES_PER_POLL);

    let outdated: Vec<_> = changed.into_iter().map(|(key, _)| key.clone()).collect();
    for queue in &outdated {
        queues.remove(queue);
    }
    outdated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconciles_are_limited_and_oldest_first() {
        let partition = |index: u64| TopicPartition::new(format!("dlq.{index}"), 0);
        let start = Instant::now();
        let queue = |index: u64| {
            (
                QueueKey::new(Default::default(), "shop", &index.to_string()),
                LastEnds {
                    ends: vec![(
                        partition(index),
                        LogEnd {
                            partition: 0,
                            offset: 5,
                            leader_epoch: None,
                        },
                    )],
                    at: start + Duration::from_secs(index),
                },
            )
        };
        let mut queues: Queues = (0..24).map(queue).collect();
        let end = |offset| ListedOffset {
            offset,
            timestamp: -1,
            leader_epoch: None,
        };
        let ends = (0..24)
            .map(|index| (partition(index), end(if index == 0 { 5 } else { 6 })))
            .collect();
        let mut poll = || {
            take_outdated(&mut queues, &ends)
                .into_iter()
                .map(|queue| queue.name.name)
                .collect::<Vec<_>>()
        };
        assert_eq!(
            poll(),
            (1..=20).map(|index| index.to_string()).collect::<Vec<_>>()
        );
        assert_eq!(poll(), ["21", "22", "23"]);
        assert!(poll().is_empty());
    }
}
