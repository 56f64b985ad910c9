//! Applies the rules of [`redrive_core::queue::loss`] to a ShareGroupDLQ.

use super::{Check, Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::kafka::admin::ConfigChange;
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use redrive_core::queue::loss::{self, Loss, LossCause, LossInputs};

/// Returns the loss with this cause, given the topic's current configs.
pub fn with_cause(cause: LossCause, object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Loss> {
    after_changes(&[], object, kafka)
        .into_iter()
        .find(|loss| loss.cause == cause)
}

/// Returns the losses that would remain after applying `changes` to the topic and pointing the
/// group at it.
pub fn after_changes(
    changes: &[ConfigChange],
    object: &ShareGroupDLQ,
    kafka: &KafkaState,
) -> Vec<Loss> {
    let configs = kafka
        .topic_configs
        .clone()
        .and_then(Result::ok)
        .unwrap_or_default()
        .with_changes(changes);
    loss::losses(&LossInputs {
        share_version: kafka.cluster.share_version,
        brokers: &kafka.cluster.brokers,
        acls: &kafka.cluster.inventory.broker_acls,
        group: &object.spec.group_id,
        sources: &kafka.sources,
        topic_name: &kafka.topic_name,
        topic: &kafka.topic,
        configs: Some(&configs),
    })
}

/// If the spec can fix the loss, returns the name of the config and the failed check.
pub fn fixable_in_spec(loss: &Loss) -> Option<(&'static str, Check)> {
    let (name, reason) = match loss.cause {
        LossCause::Compacted => (config::CLEANUP, Reason::CompactedTopic),
        LossCause::SizeLimitTooSmall => (config::MAX_MESSAGE, Reason::MessageSizeTooSmall),
        _ => return None,
    };
    let alternative = "Alternatively, set it in spec.topic.config, with spec.topic.adopt true if \
                       Redrive did not create the topic";
    Some((
        name,
        Check::stalled(reason, format!("{loss}\n{alternative}")),
    ))
}

/// Checks for losses on a topic that matches the spec. Losses inferred from ACLs are uncertain, so
/// they are only warnings.
pub fn remaining(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Check> {
    after_changes(&[], object, kafka)
        .iter()
        .find_map(|loss| match loss.cause {
            LossCause::BelowMinInSync | LossCause::NoLeader => Some(Check::progressing(
                Reason::UnderReplicated,
                loss.to_string(),
            )),
            _ => fixable_in_spec(loss).map(|(_, check)| check),
        })
}

/// A check that waits for a user keeps a new group from getting its dead-letter topic, which matters
/// more than its own cause.
pub fn with_unconfigured_group(mut check: Check, group: &str, kafka: &KafkaState) -> Check {
    let blocks_setup = matches!(
        check.reason,
        Reason::InvalidConfig
            | Reason::NotAuthorized
            | Reason::AdoptionNotAllowed
            | Reason::CreationNotAllowed
    );
    let kind = kafka.cluster.groups.get(group);
    if has_no_topic(kafka) && blocks_setup && kind.is_none_or(|kind| *kind == GroupKind::Share) {
        check.message +=
            ". Until then, the group has no dead-letter topic, so messages that fail are lost";
    }
    check
}

/// Ready then only says that a change is held back, which is usually harmless. A group that does
/// not exist yet has nothing to lose.
pub fn while_suspended(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    use LossCause::{Compacted, NotDlqEnabled, SizeLimitTooSmall, TopicMissing};
    let group = &object.spec.group_id;
    if !object.spec.suspend || !kafka.cluster.groups.contains_key(group) {
        return None;
    }

    let cause = if has_no_topic(kafka) {
        format!("group {group} has no dead-letter topic")
    } else {
        let is_repairable = |loss: &Loss| {
            [TopicMissing, NotDlqEnabled, Compacted, SizeLimitTooSmall].contains(&loss.cause)
        };
        let losses = after_changes(&[], object, kafka);
        losses.into_iter().find(is_repairable)?.description
    };
    Some(Warning {
        reason: Reason::DeadLettersLost,
        message: format!(
            "messages that fail are lost, because {cause}. Redrive repairs nothing until you set \
             spec.suspend to false"
        ),
    })
}

fn has_no_topic(kafka: &KafkaState) -> bool {
    let configs = kafka.group_configs.as_ref();
    configs.is_ok_and(|configs| configs.value(config::TOPIC_NAME).is_none_or(str::is_empty))
}
