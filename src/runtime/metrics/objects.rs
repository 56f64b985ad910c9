//! Per-object metrics. They are read from the statuses on each scrape, so that no series outlives
//! its object.

use crate::api::{
    AutoReplayStatus, Backlog, ConsumerGroupDLQ, DLQReplay, DlqRef, FailureRate, QueueResource,
    Recording, ShareGroupDLQ, Time, conditions, outcome,
};
use crate::ledger::FollowedLedgers;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue};
use prometheus_client::metrics::MetricType;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

pub type Stores<K> = Vec<Store<DeserializeGuard<K>>>;
type Labels = Vec<(&'static str, String)>;
type BacklogValue = fn(&Backlog) -> Option<i64>;
type AutoReplayValue = fn(&AutoReplayStatus) -> Option<i64>;
type RecordingValue = fn(&Recording) -> Option<i64>;
type FailureRateValue = fn(&FailureRate) -> Option<f64>;

const BACKLOG_GAUGES: [(&str, &str, BacklogValue); 12] = [
    (
        "backlog_messages",
        "Dead letters in the topic of a queue.",
        |backlog| Some(backlog.messages),
    ),
    (
        "open_messages",
        "Messages that are neither replayed nor dismissed.",
        |backlog| backlog.not_replayed,
    ),
    (
        "unconfirmed_messages",
        "Open messages that may or may not have been processed.",
        |backlog| {
            backlog
                .not_replayed
                .map(|_| backlog.unconfirmed.unwrap_or(0))
        },
    ),
    (
        "lost_messages",
        "Open messages whose original is gone and whose dead letter has no payload.",
        |backlog| backlog.not_replayed.map(|_| backlog.lost.unwrap_or(0)),
    ),
    (
        "unsettled_messages",
        "Messages that were sent and have neither settled nor returned.",
        |backlog| backlog.not_replayed.map(|_| backlog.unsettled.unwrap_or(0)),
    ),
    (
        "held_back_records",
        "Records that an open transaction hides from the open count.",
        |backlog| backlog.not_replayed.map(|_| backlog.held_back.unwrap_or(0)),
    ),
    (
        "unowned_dead_letters",
        "Dead letters in the topic that no queue owns.",
        |backlog| backlog.not_replayed.map(|_| backlog.unowned.unwrap_or(0)),
    ),
    (
        "expired_messages",
        "Messages that Kafka recently deleted while they were open.",
        |backlog| Some(backlog.expired.unwrap_or(0)),
    ),
    (
        "last_expired_timestamp_seconds",
        "When open messages were last found deleted.",
        |backlog| backlog.last_expired_time.as_ref().map(seconds),
    ),
    (
        "open_count_provisional",
        "1 while the numbers of open messages may be out of date.",
        |backlog| Some(backlog.provisional.into()),
    ),
    (
        "oldest_open_timestamp_seconds",
        "When the oldest open message first failed.",
        |backlog| backlog.oldest_open_time.as_ref().map(seconds),
    ),
    (
        "open_expiry_timestamp_seconds",
        "When retention may make an open message impossible to replay.",
        |backlog| backlog.expiry_time.as_ref().map(seconds),
    ),
];

const RECORDING_GAUGES: [(&str, &str, RecordingValue); 2] = [
    (
        "missing_messages",
        "Open messages that were recently lost with a deleted or truncated topic.",
        |recording| Some(recording.missing_messages()),
    ),
    (
        "last_gap_timestamp_seconds",
        "The last time at which dead letters were lost or may have been.",
        |recording| {
            let now = redrive_core::time::now() / 1000;
            let gaps = recording.gaps.iter();
            gaps.map(|gap| gap.until.as_ref().map_or(now, seconds))
                .max()
        },
    ),
];

const FAILURE_RATE_GAUGES: [(&str, &str, FailureRateValue); 3] = [
    (
        "failure_ratio",
        "The share of a group's live traffic that fails.",
        |rate| Some(rate.percent? / 100.0),
    ),
    (
        "usual_failure_ratio",
        "The share of a group's live traffic that usually fails.",
        |rate| Some(rate.usual_percent? / 100.0),
    ),
    (
        "failure_rate_high",
        "1 while clearly more of the live traffic fails than usual.",
        |rate| Some(rate.raised_since.is_some().into()),
    ),
];

const AUTO_REPLAY_GAUGES: [(&str, &str, AutoReplayValue); 10] = [
    (
        "auto_replay_messages_per_second",
        "The retry budget, while a long automatic replay runs.",
        |status| Some(status.pace.as_ref()?.messages_per_second),
    ),
    (
        "parked_messages",
        "Open messages that automatic replay has left for a user.",
        |status| Some(status.parked),
    ),
    (
        "auto_replay_held_messages",
        "Parked messages that a preview problem holds.",
        |status| Some(status.held),
    ),
    (
        "auto_replay_overdue_timestamp_seconds",
        "When a message will have been due for maxDelay.",
        |status| status.overdue_time.as_ref().map(seconds),
    ),
    (
        "auto_replay_waiting_messages",
        "Open messages that are waiting for an automatic attempt.",
        |status| Some(status.waiting),
    ),
    (
        "auto_replay_unconfirmed_messages",
        "Unconfirmed messages that are waiting for an automatic attempt.",
        |status| Some(status.unconfirmed),
    ),
    (
        "auto_replay_unselected_messages",
        "Open messages outside the selection of automatic replay.",
        |status| Some(status.outside_selection),
    ),
    (
        "auto_replay_blocked",
        "1 while automatic replay cannot continue until a user acts.",
        |status| Some(status.is_blocked().into()),
    ),
    (
        "auto_replay_next_run_timestamp_seconds",
        "When the next automatic replay starts.",
        |status| status.next_run_time.as_ref().map(seconds),
    ),
    (
        "oldest_manual_timestamp_seconds",
        "When the oldest message that automatic replay leaves open first failed.",
        |status| status.oldest_manual_time.as_ref().map(seconds),
    ),
];

const CONDITION_GAUGES: [(&str, &str, &str); 3] = [
    (
        "queue_ready",
        "1 while a queue is Ready, with the reason.",
        conditions::READY,
    ),
    (
        "queue_degraded",
        "1 while a queue has warnings, with the most severe reason.",
        conditions::DEGRADED,
    ),
    (
        "queue_suspended",
        "1 while a queue is suspended.",
        conditions::SUSPENDED,
    ),
];

/// What the leader's controllers hold.
#[derive(Debug, Default)]
pub struct Watched {
    pub queues: Stores<ShareGroupDLQ>,
    pub consumer_queues: Stores<ConsumerGroupDLQ>,
    pub replays: Stores<DLQReplay>,
    pub ledgers: FollowedLedgers,
    /// The UIDs of the queues whose packing has stalled.
    pub packing_stalled: BTreeSet<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Objects(Arc<Mutex<Watched>>);

impl Objects {
    pub fn watched(&self) -> MutexGuard<'_, Watched> {
        self.0.lock()
    }
}

impl Collector for Objects {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let ledgers = self.watched().ledgers.usage();
        super::ledgers::encode(&mut encoder, &ledgers)?;

        let queues: Vec<_> = self
            .watched()
            .queues
            .iter()
            .flat_map(Store::state)
            .collect();
        let replays: Vec<_> = self
            .watched()
            .replays
            .iter()
            .flat_map(Store::state)
            .collect();
        let consumer_queues: Vec<_> = self
            .watched()
            .consumer_queues
            .iter()
            .flat_map(Store::state)
            .collect();
        let mut all_queues: Vec<&dyn QueueResource> = Vec::new();
        all_queues.extend(
            valid_objects(&queues)
                .into_iter()
                .map(|queue| queue as &dyn QueueResource),
        );
        all_queues.extend(
            valid_objects(&consumer_queues)
                .into_iter()
                .map(|queue| queue as &dyn QueueResource),
        );
        encode_queues(&mut encoder, &all_queues)?;
        encode_packing(&mut encoder, &all_queues, &self.watched().packing_stalled)?;
        encode_replays(&mut encoder, &valid_objects(&replays))
    }
}

fn valid_objects<K>(objects: &[Arc<DeserializeGuard<K>>]) -> Vec<&K> {
    objects
        .iter()
        .filter_map(|object| object.0.as_ref().ok())
        .collect()
}

fn encode_queues(encoder: &mut DescriptorEncoder, queues: &[&dyn QueueResource]) -> fmt::Result {
    for (name, help, value) in BACKLOG_GAUGES {
        gauge(
            encoder,
            name,
            help,
            queues
                .iter()
                .filter_map(|&queue| Some((queue_labels(queue), value(backlog(queue)?)?))),
        )?;
    }
    for (name, help, value) in RECORDING_GAUGES {
        let sample = |&queue: &&dyn QueueResource| {
            let recording = queue.queue_status()?.recording.as_ref()?;
            Some((queue_labels(queue), value(recording)?))
        };
        gauge(encoder, name, help, queues.iter().filter_map(sample))?;
    }
    for (name, help, value) in FAILURE_RATE_GAUGES {
        let sample = |&queue: &&dyn QueueResource| {
            Some((
                queue_labels(queue),
                value(backlog(queue)?.failure_rate.as_ref()?)?,
            ))
        };
        gauge(encoder, name, help, queues.iter().filter_map(sample))?;
    }
    for (name, help, value) in AUTO_REPLAY_GAUGES {
        let sample = |&queue: &&dyn QueueResource| {
            value(auto_replay(queue)?).map(|value| (queue_labels(queue), value))
        };
        gauge(encoder, name, help, queues.iter().filter_map(sample))?;
    }
    let help = "Always 1. The topic is the one whose retention sets the expiry time.";
    gauge(
        encoder,
        "open_expiry_info",
        help,
        queues.iter().filter_map(|&queue| expiry_topic(queue)),
    )?;
    let help = "Always 1. The group joins the queue to the metrics of brokers and consumers.";
    gauge(
        encoder,
        "queue_info",
        help,
        queues.iter().map(|&queue| queue_info(queue)),
    )?;
    let help = "1 while Kafka permits replays and 0 while it does not, with the reason.";
    gauge(
        encoder,
        "queue_replayable",
        help,
        queues.iter().filter_map(|&queue| replayable(queue)),
    )?;
    let help = "1 while a queue's replays are paused.";
    let is_paused = |&queue: &&dyn QueueResource| {
        let pause = &queue.queue_status()?.pause;
        Some((queue_labels(queue), i64::from(pause.is_some())))
    };
    gauge(
        encoder,
        "queue_paused",
        help,
        queues.iter().filter_map(is_paused),
    )?;
    for (name, help, type_) in CONDITION_GAUGES {
        gauge(
            encoder,
            name,
            help,
            queues.iter().filter_map(|&queue| condition(queue, type_)),
        )?;
    }
    Ok(())
}

fn encode_packing(
    encoder: &mut DescriptorEncoder,
    queues: &[&dyn QueueResource],
    stalled: &BTreeSet<String>,
) -> fmt::Result {
    let help = "1 while a queue's old automatic runs cannot be removed from the ledger.";
    let samples = queues.iter().filter_map(|&queue| {
        let is_stalled = stalled.contains(queue.object_meta().uid.as_ref()?);
        Some((queue_labels(queue), i64::from(is_stalled)))
    });
    gauge(encoder, "ledger_packing_stalled", help, samples)
}

/// While Kafka is unreachable, the status keeps stale counts, which must not be exported as
/// current.
fn backlog(queue: &dyn QueueResource) -> Option<&Backlog> {
    if !conditions::is_true(queue.conditions(), conditions::SUPPORTED) {
        return None;
    }
    queue.queue_status()?.backlog.as_ref()
}

/// Returns the status of automatic replay. Its numbers are parts of the open count, so the result
/// is `None` while that count is unknown.
fn auto_replay(queue: &dyn QueueResource) -> Option<&AutoReplayStatus> {
    let status = queue.queue_status()?.auto_replay.as_deref()?;
    backlog(queue)?.not_replayed.map(|_| status)
}

fn expiry_topic(queue: &dyn QueueResource) -> Option<(Labels, i64)> {
    let topic = backlog(queue)?.expiry_topic.as_ref()?;
    let mut labels = queue_labels(queue);
    // The encoder does not escape label values.
    let is_legal =
        |character: &char| character.is_ascii_alphanumeric() || "._-".contains(*character);
    labels.push(("topic", topic.chars().filter(is_legal).collect()));
    Some((labels, 1))
}

fn queue_info(queue: &dyn QueueResource) -> (Labels, i64) {
    let mut labels = queue_labels(queue);
    // The encoder does not escape label values.
    labels.push((
        "group",
        queue
            .group_id()
            .replace('\\', r"\\")
            .replace('"', r#"\""#)
            .replace('\n', r"\n"),
    ));
    (labels, 1)
}

fn condition(queue: &dyn QueueResource, type_: &str) -> Option<(Labels, i64)> {
    let condition = conditions::find(queue.conditions(), type_)?;
    let mut labels = queue_labels(queue);
    // The encoder does not escape label values, and another client could have written the status.
    labels.push((
        "reason",
        condition
            .reason
            .chars()
            .filter(char::is_ascii_alphanumeric)
            .collect(),
    ));
    Some((labels, (condition.status == "True").into()))
}

/// An unknown answer has no sample, so that it raises no alert.
fn replayable(queue: &dyn QueueResource) -> Option<(Labels, i64)> {
    if conditions::find(queue.conditions(), conditions::REPLAYABLE)?.status == "Unknown" {
        return None;
    }
    condition(queue, conditions::REPLAYABLE)
}

fn queue_labels(queue: &dyn QueueResource) -> Labels {
    reference_labels(queue.queue_namespace().into(), queue.dlq_ref())
}

/// OpenShift's and Google's Prometheus overwrite `namespace`, so `queue_namespace` repeats it. A
/// ShareGroupDLQ has no `kind` label, which users' rules may rely on.
fn reference_labels(namespace: String, queue: DlqRef) -> Labels {
    let mut labels = vec![
        ("queue_namespace", namespace.clone()),
        ("namespace", namespace),
        ("name", queue.name),
    ];
    if !queue.kind.is_default() {
        labels.push(("kind", queue.kind.to_string()));
    }
    labels
}

fn encode_replays(encoder: &mut DescriptorEncoder, replays: &[&DLQReplay]) -> fmt::Result {
    let mut completions = BTreeMap::<Labels, Vec<Option<i64>>>::new();
    for (labels, completion) in replays.iter().filter_map(|replay| state(replay)) {
        completions.entry(labels).or_default().push(completion);
    }
    let counts = completions
        .iter()
        .map(|(labels, times)| (labels.clone(), times.len() as i64));
    gauge(
        encoder,
        "replays",
        "DLQReplays of a queue, by state and reason.",
        counts,
    )?;
    let last = completions
        .into_iter()
        .filter_map(|(labels, times)| Some((labels, times.into_iter().flatten().max()?)));
    gauge(
        encoder,
        "replay_end_timestamp_seconds",
        "When the latest DLQReplay with these labels finished.",
        last,
    )
}

/// Returns a replay's labels and completion time. The labels name its queue, because replay names
/// would create unbounded series.
fn state(replay: &DLQReplay) -> Option<(Labels, Option<i64>)> {
    let status = replay.status.as_ref()?;
    let reason = outcome::reason_of(&status.conditions)?;
    let mut labels = reference_labels(
        replay.namespace().unwrap_or_default(),
        replay.spec.dlq_ref.clone(),
    );
    labels.extend([
        ("state", format!("{:?}", reason.stage())),
        ("reason", reason.to_string()),
    ]);
    // The next automatic run takes over from one that stopped, and the queue has an alert for
    // whatever is left to a user.
    let is_expected = replay.auto_replay_run().is_some()
        && reason.stage() == outcome::Stage::Failed
        && reason != outcome::Reason::Failed;
    let completion = if is_expected {
        None
    } else {
        status.completion_time.as_ref().map(seconds)
    };
    Some((labels, completion))
}

fn gauge(
    encoder: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    samples: impl Iterator<Item = (Labels, impl EncodeGaugeValue)>,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, value) in samples {
        family.encode_family(&labels)?.encode_gauge(&value)?;
    }
    Ok(())
}

fn seconds(time: &Time) -> i64 {
    time.0.as_second()
}
