//! Packs each dead-letter topic's part of the ledger for as long as it has automatic runs or packs,
//! and reports when that has stalled.

use super::context::Context;
use super::inbox::Inbox;
use super::queue_cache::{QueueKey, Target};
use super::supervisor::INTERNAL_ERROR;
use crate::api::{QueueResource, conditions};
use crate::kafka::{TopicId, parse_topic_id, topic_id_text};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use redrive_core::packing::{Installation, Neighbor, Packer, PackingOutcome};
use redrive_core::queue::Queue;
use redrive_core::time::{Millis, now};
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The first round waits this long, so that the counts after a restart go first.
const FIRST_DELAY: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_mins(10);
/// A queue with a long unpacked history gives way to the others after this long.
const TURN: Duration = Duration::from_secs(30);
const ROUND_TIMEOUT: Duration = Duration::from_mins(10);
const MAX_CONCURRENT_ROUNDS: usize = 2;
/// Packs stay for this many intervals for a queue that cannot be counted.
const NEIGHBOR_INTERVALS: u32 = 12;

/// A dead-letter topic. Its queues share their entries, so only one of them packs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PackedTopic {
    cluster_id: String,
    id: TopicId,
}

/// The topics that need a packer. Clones share them.
#[derive(Clone, Default)]
pub struct PackingRequests(Inbox<PackedTopic>);

impl PackingRequests {
    /// Has no effect if the topic already has a packer.
    pub fn request(&self, cluster_id: &str, id: TopicId) {
        let cluster_id = cluster_id.into();
        self.0.send(PackedTopic { cluster_id, id });
    }
}

/// Runs until `shutdown`, and finishes the transactions in flight.
pub async fn run(context: Arc<Context>, shutdown: CancellationToken) {
    let permits = Semaphore::new(MAX_CONCURRENT_ROUNDS);
    let mut topics = BTreeSet::new();
    let mut packers = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            Some(topic) = packers.next() => {
                topics.remove(&topic);
            }
            topic = context.packing.0.next() => {
                if topics.insert(topic.clone()) {
                    packers.push(keep_packed(&context, topic, &permits, &shutdown).boxed());
                }
            }
        }
    }
    packers.count().await;
}

/// Returns the topic once it has nothing to pack, or no queue that can do it.
async fn keep_packed(
    context: &Context,
    topic: PackedTopic,
    permits: &Semaphore,
    shutdown: &CancellationToken,
) -> PackedTopic {
    let interval = context.config.pack_interval();
    let mut delay = FIRST_DELAY.min(interval);
    let mut waiting_since: Option<Instant> = None;
    let mut stalled_queue = None;
    while shutdown.run_until_cancelled(sleep(delay)).await.is_some() {
        let _permit = permits.acquire().await;
        let queues = context
            .queues
            .naming(&[Target::TopicId(topic_id_text(topic.id))]);
        let Some(object) = choose_packer(&queues.sorted(), &topic) else {
            break;
        };
        let waits =
            waiting_since.is_none_or(|since| since.elapsed() < NEIGHBOR_INTERVALS * interval);
        let result = Box::pin(pack(context, object, waits, shutdown)).await;
        match result {
            Ok(PackingOutcome::Idle) => break,
            Ok(PackingOutcome::WaitsForNeighbor) => {
                _ = waiting_since.get_or_insert_with(Instant::now)
            }
            Ok(PackingOutcome::Done) => waiting_since = None,
            _ => {}
        }

        let round = report(context, object, result);
        context
            .metrics
            .move_packing_stall(stalled_queue.as_deref(), round.stalled.as_deref());
        (delay, stalled_queue) = (round.delay, round.stalled);
    }
    context
        .metrics
        .move_packing_stall(stalled_queue.as_deref(), None);
    topic
}

/// Prefers a queue with automatic replay. A queue that is suspended or not Ready adds no runs.
fn choose_packer<'q>(
    queues: &[&'q dyn QueueResource],
    topic: &PackedTopic,
) -> Option<&'q dyn QueueResource> {
    let able = queues.iter().copied().filter(|queue| {
        topic_of(*queue).as_ref() == Some(topic)
            && conditions::is_usable(queue.conditions())
            && !queue.is_suspended()
    });
    able.min_by_key(|queue| queue.auto_replay().is_none())
}

async fn pack(
    context: &Context,
    object: &dyn QueueResource,
    waits_for_neighbors: bool,
    shutdown: &CancellationToken,
) -> Result<PackingOutcome, String> {
    let started = Instant::now();
    let should_stop =
        || shutdown.is_cancelled() || !context.leadership.is_held() || started.elapsed() > TURN;
    let Some((queue, topic)) = resolve(context, object).zip(topic_of(object)) else {
        return Ok(PackingOutcome::Stopped);
    };
    if should_stop() {
        return Ok(PackingOutcome::Stopped);
    }

    let packer = Packer {
        queue: &queue,
        dlq_id: topic.id,
        installation: &Served {
            context,
            packer: object,
            topic: &topic,
        },
        backlogs: &context.backlogs,
        ended_by: now() - context.config.pack_interval().as_millis() as Millis,
        waits_for_neighbors,
    };
    let round = AssertUnwindSafe(packer.run(should_stop).boxed()).catch_unwind();
    match timeout(ROUND_TIMEOUT, round).await {
        Ok(Ok(result)) => result.map_err(|error| error.to_string()),
        Ok(Err(_panic)) => Err(INTERNAL_ERROR.into()),
        Err(_) => Err(format!("it took over {} s", ROUND_TIMEOUT.as_secs())),
    }
}

struct RoundReport {
    /// The time until the next round.
    delay: Duration,
    /// The UID of the queue, if its packing has stalled.
    stalled: Option<String>,
}

fn report(
    context: &Context,
    object: &dyn QueueResource,
    result: Result<PackingOutcome, String>,
) -> RoundReport {
    let interval = context.config.pack_interval();
    let (delay, stalled) = match result {
        Ok(PackingOutcome::Stopped) => (FIRST_DELAY.min(interval), None),
        Ok(_) => (interval, None),
        Err(cause) => {
            report_failure(context, object, &cause);
            let uid = object.object_meta().uid.clone();
            (RETRY_INTERVAL.min(interval), uid)
        }
    };
    RoundReport { delay, stalled }
}

fn report_failure(context: &Context, object: &dyn QueueResource, cause: &str) {
    let note = format!("cannot pack or expire old runs, so the ledger grows: {cause}");
    tracing::warn!(
        namespace = object.queue_namespace(),
        queue = object.queue_name(),
        "{note}"
    );
    context
        .events
        .warning(&object.object_reference(), "PackingFailed", "Pack", note);
    context
        .metrics
        .failed(object.queue_kind().singular(), "PackLedger");
}

/// The objects on the packer's Kafka cluster.
struct Served<'a> {
    context: &'a Context,
    packer: &'a dyn QueueResource,
    topic: &'a PackedTopic,
}

impl Installation for Served<'_> {
    fn has_replay(&self, uid: &str) -> bool {
        self.context.replays.with_uid(uid).is_some()
    }

    fn dead_letter_topics(&self) -> BTreeSet<TopicId> {
        let cluster = Target::Cluster(self.topic.cluster_id.clone());
        let queues = self.context.queues.naming(&[cluster]);
        let topics = queues.sorted().into_iter().filter_map(topic_of);
        topics.map(|topic| topic.id).collect()
    }

    fn neighbors(&self, sources: &BTreeSet<String>) -> Vec<Neighbor> {
        let mut targets = vec![Target::TopicId(topic_id_text(self.topic.id))];
        targets.extend(sources.iter().cloned().map(Target::Source));

        let mut neighbors = Vec::new();
        for other in self.context.queues.naming(&targets).sorted() {
            if topic_of(other).is_some_and(|topic| topic.cluster_id == self.topic.cluster_id)
                && QueueKey::of(other) != QueueKey::of(self.packer)
            {
                neighbors.push(Neighbor {
                    name: format!("{}/{}", other.queue_namespace(), other.queue_name()),
                    queue: resolve(self.context, other),
                });
            }
        }
        neighbors
    }
}

fn resolve(context: &Context, object: &dyn QueueResource) -> Option<Queue> {
    let topic = object.queue_status()?.topic.as_ref()?.name.clone();
    let settings = context
        .connections
        .last_resolved(object.queue_namespace(), object.kafka())?;
    Queue::resolve(object, topic, settings, context.services())
}

fn topic_of(object: &dyn QueueResource) -> Option<PackedTopic> {
    let status = object.queue_status()?;
    Some(PackedTopic {
        cluster_id: status.broker.as_ref()?.cluster_id.clone()?,
        id: parse_topic_id(status.topic.as_ref()?.id.as_deref()?)?,
    })
}
