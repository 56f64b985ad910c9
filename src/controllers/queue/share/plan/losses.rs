//! Says that failures are lost while a queue waits for a user, and decides whether the
//! brokers write its dead letters.

use super::{Check, Reason, Warning};
use crate::api::{Backlog, Recording, ShareGroupDLQ};
use crate::controllers::queue::common::plan::recording::{self, RecordingInputs, Writes};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use redrive_core::queue::loss::{self, Loss, LossCause};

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

/// Returns `status.recording`. `is_group_configured` includes what this pass is about to change.
pub fn recording(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    is_group_configured: bool,
    backlog: Option<&Backlog>,
) -> Option<Box<Recording>> {
    let has_sources = object
        .status
        .as_ref()
        .is_some_and(|status| !status.sources.is_empty());
    let inputs = RecordingInputs {
        writes: writes(object, observed, kafka, is_group_configured),
        can_fail: has_sources || kafka.cluster.groups.contains_key(&object.spec.group_id),
        drops_during_restart: kafka.cluster.brokers.len() > 1,
        backlog,
        last_observed_at: observed.recent.last_observed_at,
        now: observed.now,
    };
    recording::status(object, &kafka.state(), inputs)
}

fn writes(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    is_group_configured: bool,
) -> Writes {
    let Ok(group_configs) = &kafka.group_configs else {
        return Writes::Unknown;
    };
    let names_topic = group_configs.value(config::TOPIC_NAME) == Some(&kafka.topic_name);
    let recording = object
        .status
        .as_ref()
        .and_then(|status| status.recording.as_ref());
    let has_worked = recording.is_some_and(|recording| recording.since.is_some());
    let losses = loss::losses(&kafka.setup(object).kafka);
    // The rules that both kinds of queue have decide about a partition without a leader.
    let is_usable = losses.iter().all(Loss::is_retried);

    if is_usable && (names_topic || (is_group_configured && !has_worked)) {
        return Writes::Accepted;
    }
    let may_be_outdated = observed.recent.topic_changed || observed.recent.group_changed;
    if (names_topic || has_worked) && !may_be_outdated {
        Writes::Refused
    } else {
        Writes::Unknown
    }
}

fn has_no_topic(kafka: &KafkaState) -> bool {
    let configs = kafka.group_configs.as_ref();
    configs.is_ok_and(|configs| configs.value(config::TOPIC_NAME).is_none_or(str::is_empty))
}
