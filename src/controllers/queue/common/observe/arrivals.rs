//! Polls the end offsets of the dead-letter topics, so that a queue is reconciled between resyncs
//! when messages fail.

use super::open_counts::{QueueKey, QueueName};
use crate::controllers::context::Context;
use crate::kafka::admin::OffsetSpec;
use crate::kafka::settings::Settings;
use crate::kafka::{Span, TopicPartition};
use futures::future::join_all;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::mpsc;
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
struct LastEnds {
    name: QueueName,
    ends: Vec<(TopicPartition, i64)>,
    at: Instant,
}

/// The queues that share a connection.
type Queues = HashMap<QueueKey, LastEnds>;

/// Clones share their state.
#[derive(Clone)]
pub struct Arrivals {
    by_connection: Arc<Mutex<HashMap<Settings, Queues>>>,
    outdated: mpsc::UnboundedSender<QueueName>,
}

impl Arrivals {
    pub fn new(outdated: mpsc::UnboundedSender<QueueName>) -> Self {
        Self {
            by_connection: Arc::default(),
            outdated,
        }
    }

    pub fn record(&self, name: QueueName, settings: &Settings, topic: &str, spans: &[Span]) {
        let ends = spans
            .iter()
            .map(|span| (TopicPartition::new(topic, span.partition), span.until))
            .collect();
        let mut by_connection = self.by_connection.lock();
        let queues = by_connection.entry(settings.clone()).or_default();
        queues.insert(
            name.key(),
            LastEnds {
                name,
                ends,
                at: Instant::now(),
            },
        );
    }

    /// Runs until it is dropped.
    pub async fn poll(&self, context: &Context) {
        let resync = context.config.resync();
        loop {
            let queues = self.forget_older_than(2 * resync);
            let interval = (resync / POLLS_PER_RESYNC)
                .max(MIN_POLL_INTERVAL)
                .max(TIME_PER_QUEUE * queues);
            sleep(interval).await;
            if interval < resync {
                let connections: Vec<_> = self.by_connection.lock().keys().cloned().collect();
                join_all(
                    connections
                        .iter()
                        .map(|settings| self.poll_connection(context, settings)),
                )
                .await;
            }
        }
    }

    /// Drops the queues that were deleted or can no longer be read, and returns the number of the
    /// others.
    fn forget_older_than(&self, age: Duration) -> u32 {
        let mut by_connection = self.by_connection.lock();
        by_connection.retain(|_, queues| {
            queues.retain(|_, observed| observed.at.elapsed() < age);
            !queues.is_empty()
        });
        by_connection
            .values()
            .map(|queues| queues.len() as u32)
            .sum()
    }

    async fn poll_connection(&self, context: &Context, settings: &Settings) {
        let partitions = {
            let by_connection = self.by_connection.lock();
            let queues = by_connection
                .get(settings)
                .into_iter()
                .flat_map(Queues::values);
            queues
                .flat_map(|observed| &observed.ends)
                .map(|(partition, _)| partition.clone())
                .collect()
        };
        let positions = context
            .clusters
            .admin(settings)
            .batched_positions(partitions, OffsetSpec::Latest)
            .await;
        let mut by_connection = self.by_connection.lock();
        let Some(queues) = by_connection.get_mut(settings) else {
            return;
        };
        match positions {
            Ok(positions) => {
                let ends = positions
                    .into_iter()
                    .filter_map(|(partition, end)| Some((partition, end.ok()?.offset)));
                for name in take_outdated(queues, &ends.collect()) {
                    // A closed channel means that the controller has shut down.
                    let _ = self.outdated.send(name);
                }
            }
            Err(error) => {
                // The next resync reports the error if it persists, and otherwise records the
                // queues again.
                tracing::debug!(%error, "cannot poll the dead-letter topics");
                queues.clear();
            }
        }
    }
}

/// Removes the queues whose topic has grown, until a reconcile records them again. The ones that
/// have waited longest come first, so that a constant stream of failures does not hide a new one.
fn take_outdated(queues: &mut Queues, ends: &BTreeMap<TopicPartition, i64>) -> Vec<QueueName> {
    let has_changed = |observed: &&LastEnds| {
        observed
            .ends
            .iter()
            .any(|(partition, seen)| ends.get(partition).is_some_and(|end| end > seen))
    };
    let mut changed: Vec<_> = queues.values().filter(has_changed).collect();
    changed.sort_by_key(|observed| observed.at);
    let names: Vec<_> = changed
        .iter()
        .take(MAX_RECONCILES_PER_POLL)
        .map(|observed| observed.name.clone())
        .collect();
    for name in &names {
        queues.remove(&name.key());
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reconciles_are_limited_and_oldest_first() {
        let partition = |index: u64| TopicPartition::new(format!("dlq.{index}"), 0);
        let start = Instant::now();
        let queue = |index: u64| {
            let name = QueueName {
                kind: Default::default(),
                namespace: "shop".into(),
                name: index.to_string(),
                group: index.to_string(),
            };
            (
                name.key(),
                LastEnds {
                    name,
                    ends: vec![(partition(index), 5)],
                    at: start + Duration::from_secs(index),
                },
            )
        };
        let mut queues: Queues = (0..24).map(queue).collect();
        let ends = (0..24)
            .map(|index| (partition(index), if index == 0 { 5 } else { 6 }))
            .collect();
        let mut poll = || {
            take_outdated(&mut queues, &ends)
                .into_iter()
                .map(|name| name.name)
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
