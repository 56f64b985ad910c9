//! Warns about a topic that accepts no writes while one broker restarts.

use super::{Reason, Warning};
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::kafka::config::MIN_IN_SYNC;

const ADD_REPLICAS: &str = "Add replicas with kafka-reassign-partitions.sh";

/// A cluster of one broker gets no warning, because nothing could be done about it.
pub fn too_few_replicas(kafka: &QueueState<'_>) -> Option<Warning> {
    let cluster = kafka.prerequisites?;
    if cluster.brokers < 2 {
        return None;
    }
    let mut messages = Vec::from_iter(of_dead_letter_topic(kafka));
    if cluster.ledger_replicas == Some(1) {
        messages.push(format!(
            "the ledger {} has one replica, so one failed disk loses the record of what was sent. \
             {ADD_REPLICAS}",
            cluster.ledger_topic
        ));
    }
    (!messages.is_empty()).then(|| Warning {
        reason: Reason::TooFewReplicas,
        message: messages.join("\n"),
    })
}

fn of_dead_letter_topic(kafka: &QueueState<'_>) -> Option<String> {
    let replicas = kafka.topic.found()?.replicas()?;
    let needed = kafka.topic_configs.and_then(|it| it.number(MIN_IN_SYNC));
    let needed = usize::try_from(needed.unwrap_or(1)).ok()?;
    let (cause, remedy) = match replicas {
        1 => ("has one replica".to_owned(), ADD_REPLICAS.to_owned()),
        _ if replicas <= needed => (
            format!("needs all its {replicas} replicas"),
            format!("Set its {MIN_IN_SYNC} to {}", replicas - 1),
        ),
        _ => return None,
    };
    Some(format!(
        "{} {cause}, so messages that fail while one broker restarts can be lost. {remedy}",
        kafka.topic_name
    ))
}
