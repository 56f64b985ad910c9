//! Notices when the cluster or the ledger is not the one that the status has recorded.

use super::{Check, Reason, Warning};
use crate::api::{
    ACCEPT_CLUSTER, ACCEPT_LEDGER, FIELD_MANAGER_FLAG, QueueResource, ShareGroupDLQStatus,
};
use crate::controllers::queue::common::observe::snapshot::{OpenCount, QueueState};
use crate::kafka::{TopicId, parse_topic_id, topic_id_text};

/// Blocks all changes if the address now leads to a different cluster, until a user accepts that
/// cluster.
pub fn check_cluster_id(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Option<Check> {
    let previous = object
        .queue_status()?
        .broker
        .as_ref()?
        .cluster_id
        .as_ref()?;
    let id = kafka.cluster_id;
    if previous == id || object.annotation(ACCEPT_CLUSTER) == Some(id) {
        return None;
    }
    let kind = object.queue_kind().singular();
    let name = object.queue_name();
    let namespace = object.queue_namespace();
    Some(Check::stalled(
        Reason::ClusterChanged,
        format!(
            "the Kafka cluster ID changed from {previous} to {id}, so Redrive is making no \
             changes. If this is intended: kubectl annotate {kind} {name} -n {namespace} \
             --overwrite {FIELD_MANAGER_FLAG} {ACCEPT_CLUSTER}={id}"
        ),
    ))
}

/// Returns the annotation value that accepts a missing ledger. It names the lost ledger, so it does
/// not cover a later loss.
pub fn no_ledger_annotation_value(lost: TopicId) -> String {
    format!("none-after-{}", topic_id_text(lost))
}

/// Returns the previous status, unless it describes a different cluster, whose topics are
/// unrelated.
pub fn previous_status<'o>(
    object: &'o dyn QueueResource,
    kafka: &QueueState<'_>,
) -> Option<&'o ShareGroupDLQStatus> {
    let cluster = |status: &&ShareGroupDLQStatus| status.broker.as_ref()?.cluster_id.clone();
    object
        .queue_status()
        .filter(|status| cluster(status).is_none_or(|id| id == kafka.cluster_id))
}

/// Returns the ID of the first ledger seen, until a user accepts another. A new ledger has no
/// record of earlier replays.
pub fn accepted_ledger(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Option<TopicId> {
    let current = kafka.ledger;
    let broker = previous_status(object, kafka).and_then(|status| status.broker.as_ref());
    let before = broker.and_then(|broker| parse_topic_id(broker.ledger_topic_id.as_deref()?));
    if kafka.hidden_ledger.is_some() {
        return before;
    }
    // Another queue may create the next ledger between the time that the command is printed and the
    // time that it is run.
    let accepted = object.annotation(ACCEPT_LEDGER).is_some_and(|id| {
        before.is_some_and(|lost| id == no_ledger_annotation_value(lost))
            || current.is_some_and(|current| parse_topic_id(id) == Some(current))
    });
    if accepted {
        current
    } else {
        before.or(current)
    }
}

pub fn ledger_unreadable(kafka: &QueueState<'_>) -> Option<Warning> {
    let OpenCount::LedgerUnreadable(message) = &kafka.backlog?.open else {
        return None;
    };
    Some(Warning {
        reason: Reason::LedgerUnavailable,
        message: message.clone(),
    })
}

/// Kafka does not reveal whether an unauthorized topic exists, so a hidden ledger is not reported
/// as lost.
pub fn ledger_hidden(kafka: &QueueState<'_>) -> Option<Warning> {
    let ledger = kafka.hidden_ledger?;
    let message = format!(
        "the operator is not allowed to describe the ledger topic {ledger}, so no replay can \
         start. Grant it Describe, DescribeConfigs, Read and Write on the topic, and Create if it \
         does not exist yet"
    );
    Some(Warning {
        reason: Reason::NotAuthorized,
        message,
    })
}

pub fn ledger_lost(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Option<Warning> {
    if kafka.hidden_ledger.is_some() {
        return None;
    }
    let previous = accepted_ledger(object, kafka)?;
    let current = kafka.ledger;
    let id = topic_id_text(previous);
    let (loss, accepted) = if current != Some(previous) {
        (
            "is gone, and with it",
            current.map_or_else(|| no_ledger_annotation_value(previous), topic_id_text),
        )
    } else if let OpenCount::EntriesLost(accepted) = &kafka.backlog?.open {
        ("has lost entries, and with them", accepted.clone())
    } else {
        return None;
    };
    let remedy = format!(
        "To accept the loss: kubectl -n {} annotate {} {} --overwrite {FIELD_MANAGER_FLAG} \
         {ACCEPT_LEDGER}={accepted}",
        object.queue_namespace(),
        object.queue_kind().singular(),
        object.queue_name()
    );
    Some(Warning {
        reason: Reason::LedgerLost,
        message: format!(
            "the ledger with topic ID {id} {loss} the record of what was replayed, so no replay \
             can start. Once you accept the loss, messages that were already replayed may be sent \
             again. {remedy}"
        ),
    })
}
