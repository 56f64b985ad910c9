//! Says that failures are lost while a queue waits for a user.

use super::{Check, Reason, Warning};
use crate::api::ShareGroupDLQ;
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use redrive_core::queue::loss::{Loss, LossCause};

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
        let losses = kafka.setup(object).losses_after(&[]);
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
