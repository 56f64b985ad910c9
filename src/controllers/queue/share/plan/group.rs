//! Compares the group's configs with the spec and plans the changes.

use super::config_values::{self, changes, format_changes};
use super::topic::was_in_sync;
use super::{Check, Hold, KafkaAction, Reason, defaults};
use crate::api::{Condition, ShareGroupDLQ, conditions};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::{BrokerError, ConfigChange, Configs};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use redrive_core::verify::setup::config_validation;
use redrive_core::verify::share_group;
use std::collections::BTreeSet;

/// Returns the actions for the group, and its check as it will be once they succeed.
pub fn plan(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    topic: &Check,
    hold: Option<&Hold>,
) -> (Check, Vec<KafkaAction>) {
    let group = &object.spec.group_id;
    if let Some(kind) = kafka
        .cluster
        .groups
        .get(group)
        .filter(|kind| **kind != GroupKind::Share)
    {
        return (share_group::other_kind(group, kind).into(), vec![]);
    }
    let configs = match &kafka.group_configs {
        Ok(configs) => configs,
        Err(broker_error) => return (unreadable(group, broker_error), vec![]),
    };
    if let Some(invalid) =
        config_validation::check_syntax("spec.groupConfig", &object.spec.group_config)
    {
        return (invalid.into(), vec![]);
    }
    if let Some(broker_error) = &kafka.group_config_error {
        return (rejected(group, broker_error), vec![]);
    }
    let mut diff = changes(configs, desired_configs(object, observed, kafka));
    diff.extend(stale_configs(object, configs).map(ConfigChange::delete));
    if diff.is_empty() {
        return (enforced(object), vec![]);
    }
    let drift = was_in_sync(object, observed, conditions::GROUP_CONFIGURED);
    // A topic that is only being reconfigured still accepts dead letters, so correcting group drift
    // need not wait for it. An under-replicated topic still accepts them on its healthy partitions.
    let topic_is_usable = topic.is_true()
        || topic.reason == Reason::UnderReplicated
        || (drift && topic.reason == Reason::Changing);
    if let Some(blocker) = blocked(&diff, topic, topic_is_usable, hold) {
        return (blocker, vec![]);
    }
    if observed.recent.group_changed {
        return (enforced(object), vec![]);
    }
    let check = if drift {
        corrected(group, &diff)
    } else {
        enforced(object)
    };
    (
        check,
        vec![KafkaAction::AlterGroup {
            group: group.clone(),
            changes: diff,
            drift,
        }],
    )
}

fn desired_configs<'a>(
    object: &'a ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &'a KafkaState,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let copies = defaults::copy_records(object, observed, kafka)
        .map(|is_on| (config::COPY_RECORD, if is_on { "true" } else { "false" }));
    spec_configs(object)
        .chain([(config::TOPIC_NAME, kafka.topic_name.as_str())])
        .chain(copies)
}

/// Returns the valid entries of `spec.groupConfig`. Invalid ones never reach Kafka, as some could
/// redirect dead letters.
fn spec_configs(object: &ShareGroupDLQ) -> impl Iterator<Item = (&str, &str)> {
    config_values::valid_entries(&object.spec.group_config)
}

/// Returns the configs that were removed from the spec but are still set.
fn stale_configs<'a>(
    object: &'a ShareGroupDLQ,
    configs: &'a Configs,
) -> impl Iterator<Item = &'a str> {
    config_values::removed_names(tracked_configs(object), &object.spec.group_config)
        .filter(|name| configs.is_set(name))
}

fn tracked_configs(object: &ShareGroupDLQ) -> &[String] {
    object
        .status
        .as_ref()
        .map_or(&[], |status| &status.group_configs)
}

/// Returns the extra configs that were set for the object: those in the status, plus those that
/// already match the spec, in case the operator crashed before writing the status.
pub fn owned_configs<'a>(
    object: &'a ShareGroupDLQ,
    configs: &'a Configs,
) -> impl Iterator<Item = &'a str> {
    let is_set = |(name, value): &(&str, &str)| changes(configs, [(*name, *value)]).is_empty();
    tracked_configs(object)
        .iter()
        .map(String::as_str)
        .chain(spec_configs(object).filter(is_set).map(|(name, _)| name))
}

/// Returns the config names to track in the status after the actions, so that later removals from
/// the spec can be detected. Returns `None` to keep the current list while the group does not match
/// the spec.
pub fn configs_to_track(
    object: &ShareGroupDLQ,
    kafka: &KafkaState,
    group: &Check,
    actions: &[KafkaAction],
) -> Option<Vec<String>> {
    if !group.is_true() {
        return None;
    }
    let configs = kafka.group_configs.as_ref().ok()?;
    let changes = actions.iter().filter_map(|action| match action {
        KafkaAction::AlterGroup { changes, .. } => Some(changes),
        _ => None,
    });
    let reset: BTreeSet<_> = changes
        .flatten()
        .filter(|change| change.value.is_none())
        .map(|c| c.name.as_str())
        .collect();
    let remaining = stale_configs(object, configs).filter(|name| !reset.contains(name));
    let names: BTreeSet<_> = spec_configs(object)
        .map(|(name, _)| name)
        .chain(remaining)
        .collect();
    Some(names.into_iter().map(str::to_owned).collect())
}

/// Returns the names of the group configs that the object sets or used to set.
pub fn group_keys(object: &ShareGroupDLQ) -> BTreeSet<&str> {
    let names = spec_configs(object)
        .map(|(name, _)| name)
        .chain(tracked_configs(object).iter().map(String::as_str));
    names
        .chain([
            config::TOPIC_NAME,
            config::COPY_RECORD,
            config::OFFSET_RESET,
        ])
        .collect()
}

/// Returns the pending changes from `spec.groupConfig`. Kafka validates them in a dry run before
/// anything is created.
pub fn changes_to_validate(object: &ShareGroupDLQ, configs: &Configs) -> Vec<ConfigChange> {
    changes(configs, spec_configs(object))
}

fn rejected(group: &str, broker_error: &BrokerError) -> Check {
    if broker_error.is_not_authorized() {
        let message = format!(
            "the operator is not allowed to change the configs of group {group}. Grant it \
             AlterConfigs on the group"
        );
        return Check::stalled(Reason::NotAuthorized, message);
    }
    config_validation::rejected_group_config(group, broker_error).into()
}

fn unreadable(group: &str, broker_error: &BrokerError) -> Check {
    if broker_error.is_retriable() {
        let message = format!(
            "Kafka did not describe the configs of group {group}: {broker_error}. Redrive will \
             retry"
        );
        return Check::progressing(Reason::KafkaRefused, message);
    }
    if !broker_error.is_not_authorized() {
        return Check::not_supported(format!(
            "it refuses to describe the configs of group {group} ({broker_error})"
        ));
    }
    let message = format!(
        "the operator is not allowed to read the configs of group {group}. Grant it \
         DescribeConfigs and AlterConfigs on the group"
    );
    Check::stalled(Reason::NotAuthorized, message)
}

/// A drift correction stays in the condition until the spec changes, because its Event may expire
/// before a user sees it.
fn enforced(object: &ShareGroupDLQ) -> Check {
    let before = conditions::find(object.conditions(), conditions::GROUP_CONFIGURED);
    let is_current = |before: &&Condition| before.observed_generation == object.metadata.generation;
    match before
        .filter(|before| before.reason == "DriftCorrected")
        .filter(is_current)
    {
        Some(before) => Check::passed(Reason::DriftCorrected, before.message.clone()),
        None => Check::passed(Reason::Enforced, "the group's configs match the spec"),
    }
}

fn corrected(group: &str, diff: &[ConfigChange]) -> Check {
    Check::passed(
        Reason::DriftCorrected,
        format!(
            "configs of group {group} were changed outside Redrive and have been restored: {}",
            format_changes(diff)
        ),
    )
}

fn blocked(
    diff: &[ConfigChange],
    topic: &Check,
    topic_is_usable: bool,
    hold: Option<&Hold>,
) -> Option<Check> {
    match hold {
        Some(Hold::Conflict(older)) => {
            let message = format!("the group's configs are managed by {older}, which is older");
            Some(Check::stalled(Reason::ResourceConflict, message))
        }
        Some(Hold::Suspended) => {
            let message = format!(
                "will be set once spec.suspend is false: {}",
                format_changes(diff)
            );
            Some(Check::stalled(Reason::Suspended, message))
        }
        None if !topic_is_usable => {
            let message = format!(
                "will be set once the topic is ready: {}",
                format_changes(diff)
            );
            Some(Check {
                health: topic.health,
                ..Check::progressing(Reason::WaitingForTopic, message)
            })
        }
        None => None,
    }
}
