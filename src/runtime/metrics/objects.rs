//! Figures of single objects. They are read from the statuses when Prometheus asks, so that none outlives its object.

use crate::api::{Backlog, DLQReplay, ShareGroupDLQ, Time, conditions, outcome};
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub type Stores<K> = Vec<Store<DeserializeGuard<K>>>;
type Labels = Vec<(&'static str, String)>;
type Figure = fn(&Backlog) -> Option<i64>;

const OF_BACKLOG: [(&str, &str, Figure); 4] = [
    ("backlog_messages", "Dead letters in the topic of a ShareGroupDLQ.", |of| Some(of.messages)),
    ("open_messages", "Dead letters that are neither replayed nor dismissed.", |of| of.not_replayed),
    ("oldest_open_timestamp_seconds", "When the oldest open one came.", |of| of.oldest_open_time.as_ref().map(seconds)),
    ("open_expiry_timestamp_seconds", "From when retention may delete it.", |of| of.expiry_time.as_ref().map(seconds)),
];

const OF_CONDITIONS: [(&str, &str, &str); 3] = [
    ("queue_ready", "1 while a ShareGroupDLQ is Ready, with the reason.", conditions::READY),
    ("queue_degraded", "1 while a ShareGroupDLQ has warnings, with the gravest.", conditions::DEGRADED),
    ("queue_suspended", "1 while a ShareGroupDLQ is suspended.", conditions::SUSPENDED),
];

/// What the controllers watch.
#[derive(Debug, Default)]
pub struct Watched {
    pub queues: Stores<ShareGroupDLQ>,
    pub replays: Stores<DLQReplay>,
}

#[derive(Clone, Debug, Default)]
pub struct Objects(Arc<Mutex<Watched>>);

impl Objects {
    pub fn watched(&self) -> MutexGuard<'_, Watched> {
        self.0.lock()
    }
}

impl Collector for Objects {
    fn encode(&self, mut page: DescriptorEncoder) -> fmt::Result {
        let queues: Vec<_> = self.watched().queues.iter().flat_map(Store::state).collect();
        let replays: Vec<_> = self.watched().replays.iter().flat_map(Store::state).collect();
        of_queues(&mut page, &readable(&queues))?;
        of_replays(&mut page, &readable(&replays))
    }
}

fn readable<K>(all: &[Arc<DeserializeGuard<K>>]) -> Vec<&K> {
    all.iter().filter_map(|object| object.0.as_ref().ok()).collect()
}

fn of_queues(page: &mut DescriptorEncoder, queues: &[&ShareGroupDLQ]) -> fmt::Result {
    for (name, help, figure) in OF_BACKLOG {
        gauge(page, name, help, queues.iter().filter_map(|queue| Some((named(queue), figure(backlog(queue)?)?))))?;
    }
    for (name, help, type_) in OF_CONDITIONS {
        gauge(page, name, help, queues.iter().filter_map(|queue| condition(queue, type_)))?;
    }
    Ok(())
}

/// While Kafka can't be looked at the status keeps old figures, which are not to be drawn as new ones.
fn backlog(queue: &ShareGroupDLQ) -> Option<&Backlog> {
    queue.status.as_ref()?.backlog.as_ref().filter(|_| conditions::is_true(queue.conditions(), conditions::SUPPORTED))
}

fn condition(queue: &ShareGroupDLQ, type_: &str) -> Option<(Labels, i64)> {
    let told = conditions::find(queue.conditions(), type_)?;
    let mut labels = named(queue);
    // The encoder escapes nothing, and others may write a status too.
    labels.push(("reason", told.reason.chars().filter(char::is_ascii_alphanumeric).collect()));
    Some((labels, (told.status == "True").into()))
}

fn named(queue: &ShareGroupDLQ) -> Labels {
    vec![("namespace", queue.namespace().unwrap_or_default()), ("name", queue.name_any())]
}

fn of_replays(page: &mut DescriptorEncoder, replays: &[&DLQReplay]) -> fmt::Result {
    let mut ends = BTreeMap::<Labels, Vec<Option<i64>>>::new();
    for (labels, end) in replays.iter().filter_map(|replay| state(replay)) {
        ends.entry(labels).or_default().push(end);
    }
    let counts = ends.iter().map(|(labels, all)| (labels.clone(), all.len() as i64));
    gauge(page, "replays", "DLQReplays of a ShareGroupDLQ, by state and reason.", counts)?;
    let last = ends.into_iter().filter_map(|(labels, all)| Some((labels, all.into_iter().flatten().max()?)));
    gauge(page, "replay_end_timestamp_seconds", "When the last of these ended.", last)
}

/// With the time of its end. It goes by the name of its ShareGroupDLQ: its own would make new series without end.
fn state(replay: &DLQReplay) -> Option<(Labels, Option<i64>)> {
    let status = replay.status.as_ref()?;
    let reason = outcome::reason_of(&status.conditions)?;
    let labels = vec![
        ("namespace", replay.namespace().unwrap_or_default()),
        ("name", replay.spec.dlq_ref.name.clone()),
        ("state", format!("{:?}", reason.stage())),
        ("reason", reason.to_string()),
    ];
    Some((labels, status.completion_time.as_ref().map(seconds)))
}

fn gauge(
    page: &mut DescriptorEncoder,
    name: &str,
    help: &str,
    all: impl Iterator<Item = (Labels, i64)>,
) -> fmt::Result {
    let mut family = page.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for (labels, value) in all {
        family.encode_family(&labels)?.encode_gauge(&value)?;
    }
    Ok(())
}

fn seconds(time: &Time) -> i64 {
    time.0.as_second()
}
