//! Where a queue stands. Pure.

use super::status;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Action, Backlog, DLQReplay, ShareGroupDLQ, conditions};
use std::cmp::Reverse;

pub fn backlog(queue: &ShareGroupDLQ) -> Option<&Backlog> {
    queue.status.as_ref()?.backlog.as_ref()
}

/// Dead letters that were neither replayed nor dismissed. None: not known.
pub fn open(queue: &ShareGroupDLQ) -> Option<i64> {
    backlog(queue)?.not_replayed
}

/// When the oldest open one was dead-lettered.
pub fn open_since(queue: &ShareGroupDLQ) -> Option<Timestamp> {
    Some(backlog(queue)?.oldest_open_time.as_ref()?.0)
}

/// From when retention may delete it.
pub fn expires(queue: &ShareGroupDLQ) -> Option<Timestamp> {
    Some(backlog(queue)?.expiry_time.as_ref()?.0)
}

/// Share groups without a dead-letter topic, in the Kafka clusters of these queues.
pub fn groups_without_dlq(queues: &[ShareGroupDLQ]) -> Vec<&str> {
    let brokers = queues.iter().filter_map(|queue| queue.status.as_ref()?.broker.as_ref());
    crate::args::distinct(&brokers.flat_map(|of| &of.groups_without_dlq).map(String::as_str).collect::<Vec<_>>())
}

/// Why it is not Ready.
pub fn trouble(queue: &ShareGroupDLQ) -> Option<&str> {
    match conditions::find(queue.conditions(), conditions::READY) {
        Some(ready) => (ready.status != "True").then_some(&ready.message),
        None => Some("the operator has not looked at it yet"),
    }
}

/// Why a replay that is started now would send only later, when nobody may be watching.
pub fn delay(queue: &ShareGroupDLQ) -> Option<String> {
    let why = crate::format::text::sentence(trouble(queue)?);
    Some(format!("{} is not ready. A replay waits for that, then sends by itself.\n{why}", queue.name_any()))
}

pub fn warning(queue: &ShareGroupDLQ) -> Option<&str> {
    let holds = |type_| conditions::find(queue.conditions(), type_).filter(|told| told.status == "True");
    let with_doubt = holds(conditions::READY).filter(|ready| ready.reason != "Ready");
    holds(conditions::DEGRADED).or(with_doubt).map(|told| told.message.as_str())
}

/// Sorts what needs a person first.
pub fn urgency(queue: &ShareGroupDLQ) -> impl Ord + use<> {
    let need = (trouble(queue).is_some(), open(queue).unwrap_or(i64::MAX), warning(queue).is_some());
    (Reverse(need), queue.namespace(), queue.name_any())
}

/// Those of the replays that were started on this queue: the one that has its turn, those that wait for it, then the
/// ended, each in the order given.
pub fn replays<'r>(queue: &ShareGroupDLQ, all: &'r [DLQReplay]) -> Vec<&'r DLQReplay> {
    let is_of = |replay: &&DLQReplay| {
        Some(&replay.spec.dlq_ref.name) == queue.metadata.name.as_ref()
            && replay.metadata.namespace == queue.metadata.namespace
    };
    let mut started: Vec<_> = all.iter().filter(is_of).filter(|replay| replay.spec.action != Action::Preview).collect();
    started.sort_by_key(|replay| (status::is_over(replay), status::reason(replay) == Some(Reason::WaitingForReplay)));
    started
}
