//! Explains why Redrive leaves a topic alone that a KafkaTopic manages or may manage, and what the
//! user can do instead.

use crate::connect::strimzi::kafka_topic::{DesiredKafkaTopic, KafkaTopic};
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::controllers::queue::share::plan::topic::deviation;
use crate::controllers::queue::share::plan::{Check, KafkaAction, Reason, format_changes};
use redrive_core::verify::setup::existing_topic::enables_dlq;

/// Drops direct changes to a topic that the Topic Operator manages, because it would revert them.
pub fn unless_managed(
    kafka: &KafkaState,
    (check, actions): (Check, Vec<KafkaAction>),
) -> (Check, Vec<KafkaAction>) {
    match &kafka.managed_by {
        Some(kafka_topic) if !actions.is_empty() => (managed(kafka_topic, &actions), vec![]),
        _ => (check, actions),
    }
}

fn managed(kafka_topic: &KafkaTopic, actions: &[KafkaAction]) -> Check {
    let needs_dlq_enable = |action: &KafkaAction| matches!(action, KafkaAction::AlterTopic { changes, .. } if changes.iter().any(enables_dlq));
    let needed = actions.iter().filter_map(|action| match action {
        KafkaAction::GrowPartitions { count, .. } => Some(format!("{count} in spec.partitions")),
        KafkaAction::AlterTopic { changes, .. } => {
            Some(format!("{} in spec.config", format_changes(changes)))
        }
        _ => None,
    });
    let needed = needed.collect::<Vec<_>>().join(" and ");
    let remedy = match kafka_topic.other_namespace {
        Some(_) => format!("Ask the owner of that KafkaTopic to set {needed}"),
        None => format!(
            "Set spec.topic.provisioner to KafkaTopic, with spec.topic.adopt true if Redrive did \
             not create the KafkaTopic. Alternatively, edit the KafkaTopic and set {needed}"
        ),
    };
    let message = format!(
        "{}. Redrive will not change it, because Strimzi's Topic Operator manages it through \
         KafkaTopic {} and would revert the change. {remedy}",
        actions
            .iter()
            .filter_map(deviation)
            .collect::<Vec<_>>()
            .join(", "),
        kafka_topic.qualified_name()
    );
    Check::stalled(reason(actions.iter().any(needs_dlq_enable)), message)
}

/// Permission to write a ShareGroupDLQ does not extend to another namespace, so `spec.topic.adopt`
/// makes no difference.
pub fn in_other_namespace(existing: &KafkaTopic, desired: &DesiredKafkaTopic) -> Check {
    let message = format!(
        "topic {} is managed by KafkaTopic {}, and Redrive does not change objects in another \
         namespace. Ask its owner to set these in its spec, with configs under spec.config: {}",
        existing.topic,
        existing.qualified_name(),
        desired.changes
    );
    Check::stalled(
        reason(desired.config_changes.iter().any(enables_dlq)),
        message,
    )
}

fn reason(needs_dlq_enable: bool) -> Reason {
    if needs_dlq_enable {
        Reason::NotEnabledForGroups
    } else {
        Reason::AdoptionNotAllowed
    }
}
