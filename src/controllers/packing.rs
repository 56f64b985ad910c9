//! Packs each queue's part of the ledger on a schedule, and reports when that has stalled.

use super::context::Context;
use super::supervisor::INTERNAL_ERROR;
use crate::api::{QueueResource, conditions};
use crate::kafka::{TopicId, parse_topic_id};
use futures::{FutureExt, StreamExt, stream};
use redrive_core::packing::{Packer, PackingOutcome, ServedQueue};
use redrive_core::queue::Queue;
use redrive_core::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How often the schedule is checked. The first check waits as long, so that the counts after a
/// restart go first.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// A queue with a long unpacked history gives way to the others after this long.
const TURN: Duration = Duration::from_secs(30);
const ROUND_TIMEOUT: Duration = Duration::from_secs(600);
const MAX_CONCURRENT_ROUNDS: usize = 2;
/// Fewer unpacked runs than this, about 10 MB, are not worth an alert.
const RUNS_WORTH_AN_ALERT: usize = 1000;

const CONSENT_NOTE: &str = "the ledger grows with every automatic run. It is not packed, because an \
                            older version of Redrive has used it and cannot read packs. Once every \
                            installation on this ledger is upgraded and you need no rollback, set \
                            the chart's value operator.packExistingLedger: true";

/// A dead-letter topic. Its queues share their entries, so only one of them packs.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PackedTopic {
    cluster_id: String,
    id: TopicId,
}

struct LastRound {
    next_at: Instant,
    /// The UID of the queue, if its packing has stalled.
    stalled: Option<String>,
}

/// Runs until `shutdown`, and finishes the transactions in flight.
pub async fn run(context: Arc<Context>, shutdown: CancellationToken) {
    let pause = CHECK_INTERVAL.min(context.config.pack_interval());
    let mut rounds = BTreeMap::new();
    while shutdown.run_until_cancelled(sleep(pause)).await.is_some() {
        pack_due_queues(&context, &mut rounds, &shutdown)
            .boxed()
            .await;
        let stalled = rounds.values().filter_map(|round| round.stalled.clone());
        context.metrics.set_packing_stalled(stalled.collect());
    }
}

async fn pack_due_queues(
    context: &Context,
    rounds: &mut BTreeMap<PackedTopic, LastRound>,
    shutdown: &CancellationToken,
) {
    let cached = context.queues.filter(|queue| topic_of(queue).is_some());
    let queues = cached.sorted();
    let mut packers = choose_packers(&queues);
    rounds.retain(|topic, _| packers.contains_key(topic));
    packers.retain(|topic, _| {
        rounds
            .get(topic)
            .is_none_or(|last| last.next_at <= Instant::now())
    });
    if packers.is_empty() {
        return;
    }

    let served = served_by_cluster(context, &queues);
    let in_use = context.replays.uids();
    let mut work = Vec::new();
    for (topic, object) in packers {
        let (served, in_use) = (&served[&topic.cluster_id], &in_use);
        let round = async move {
            let result = pack(context, object, served, in_use, shutdown).await;
            (topic, report(context, object, result))
        };
        work.push(round.boxed());
    }
    let finished = stream::iter(work).buffer_unordered(MAX_CONCURRENT_ROUNDS);
    rounds.extend(finished.collect::<Vec<_>>().await);
}

/// Chooses a queue for each topic, and prefers one with automatic replay. A queue that is suspended
/// or not Ready adds no runs.
fn choose_packers<'q>(
    queues: &[&'q dyn QueueResource],
) -> BTreeMap<PackedTopic, &'q dyn QueueResource> {
    let mut packers = BTreeMap::new();
    for &queue in queues {
        if let Some(topic) = topic_of(queue)
            && conditions::is_usable(queue.conditions())
            && !queue.is_suspended()
            && (queue.auto_replay().is_some() || !packers.contains_key(&topic))
        {
            packers.insert(topic, queue);
        }
    }
    packers
}

async fn pack(
    context: &Context,
    object: &dyn QueueResource,
    served: &[ServedQueue],
    in_use: &BTreeSet<String>,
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
        served,
        backlogs: &context.backlogs,
        ended_by: now() - context.config.pack_interval().as_millis() as Millis,
        in_use,
        has_consent: context.config.pack_existing_ledger,
    };
    let round = AssertUnwindSafe(packer.run(should_stop).boxed()).catch_unwind();
    match timeout(ROUND_TIMEOUT, round).await {
        Ok(Ok(result)) => result.map_err(|error| error.to_string()),
        Ok(Err(_panic)) => Err(INTERNAL_ERROR.into()),
        Err(_) => Err(format!("it took over {} s", ROUND_TIMEOUT.as_secs())),
    }
}

fn report(
    context: &Context,
    object: &dyn QueueResource,
    result: Result<PackingOutcome, String>,
) -> LastRound {
    let warn = |reason, note: String| {
        tracing::warn!(
            namespace = object.queue_namespace(),
            queue = object.queue_name(),
            "{note}"
        );
        context
            .events
            .warning(&object.object_reference(), reason, "Pack", note);
    };
    let interval = context.config.pack_interval();
    let retry_interval = RETRY_INTERVAL.min(interval);

    let (delay, is_stalled) = match result {
        Ok(PackingOutcome::Stopped) => (Duration::ZERO, false),
        // The API server keeps an Event for only an hour, so this one is repeated sooner.
        Ok(PackingOutcome::NeedsConsent { runs }) if object.auto_replay().is_some() => {
            warn("LedgerNotPacked", CONSENT_NOTE.into());
            (interval / 2, runs >= RUNS_WORTH_AN_ALERT)
        }
        Ok(PackingOutcome::Done | PackingOutcome::NeedsConsent { .. }) => (interval, false),
        Err(cause) => {
            warn(
                "PackingFailed",
                format!("cannot pack or expire old runs, so the ledger grows: {cause}"),
            );
            context
                .metrics
                .failed(object.queue_kind().singular(), "PackLedger");
            (retry_interval, true)
        }
    };
    LastRound {
        next_at: Instant::now() + delay,
        stalled: if is_stalled {
            object.object_meta().uid.clone()
        } else {
            None
        },
    }
}

fn served_by_cluster(
    context: &Context,
    queues: &[&dyn QueueResource],
) -> BTreeMap<String, Vec<ServedQueue>> {
    let mut served = BTreeMap::<_, Vec<_>>::new();
    for &object in queues {
        let Some((topic, status)) = topic_of(object).zip(object.queue_status()) else {
            continue;
        };
        served
            .entry(topic.cluster_id)
            .or_default()
            .push(ServedQueue {
                name: format!("{}/{}", object.queue_namespace(), object.queue_name()),
                dlq_id: topic.id,
                topics: status
                    .sources
                    .iter()
                    .map(|source| source.topic.clone())
                    .collect(),
                queue: resolve(context, object),
            });
    }
    served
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
