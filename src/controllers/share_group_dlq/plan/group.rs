//! Whether the group's configs are those of the spec, and what to do so that they are.

use super::config_values::{self, changes, listed};
use super::topic::was_in_order;
use super::{Action, Finding, Hold, Reason, config_validation};
use crate::api::{Condition, ShareGroupDLQ, conditions};
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::kafka::admin::{ConfigChange, Configs, Refusal};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use std::collections::BTreeSet;

/// The finding on the group once the actions beside it are carried out.
pub fn judge(
    object: &ShareGroupDLQ,
    observed: &Observed,
    seen: &Seen,
    topic: &Finding,
    hold: Option<&Hold>,
) -> (Finding, Vec<Action>) {
    let group = &object.spec.group_id;
    if let Some(kind) = seen.cluster.groups.get(group).filter(|kind| **kind != GroupKind::Share) {
        return (other_kind(group, kind), vec![]);
    }
    let Ok(configs) = &seen.group_configs else {
        return (unreadable(group), vec![]);
    };
    if let Some(mistake) = config_validation::mistake("spec.groupConfig", &object.spec.group_config) {
        return (mistake, vec![]);
    }
    if let Some(refusal) = &seen.group_refusal {
        return (refused(group, refusal), vec![]);
    }
    let mut differing = changes(configs, wanted(object, &seen.topic_name));
    differing.extend(overdue(object, configs).map(ConfigChange::delete));
    if differing.is_empty() {
        return (enforced(object), vec![]);
    }
    let drift = was_in_order(object, observed, conditions::GROUP_CONFIGURED);
    // A topic that is only being changed takes dead letters meanwhile: what others did to the group need not wait for it. One that
    // lacks brokers takes those of its other partitions.
    let serves =
        topic.is_true() || topic.reason == Reason::UnderReplicated || (drift && topic.reason == Reason::Changing);
    if let Some(obstacle) = held(&differing, topic, serves, hold) {
        return (obstacle, vec![]);
    }
    if observed.recent.group {
        return (enforced(object), vec![]);
    }
    let finding = if drift { corrected(group, &differing) } else { enforced(object) };
    (finding, vec![Action::AlterGroup { group: group.clone(), changes: differing, drift }])
}

fn wanted<'a>(object: &'a ShareGroupDLQ, topic: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let copy = if object.spec.copy_records { "true" } else { "false" };
    further(object).chain([(config::TOPIC_NAME, topic), (config::COPY, copy)])
}

/// The spec's own configs of the group. Mistakes never reach Kafka: some would send dead letters elsewhere.
fn further(object: &ShareGroupDLQ) -> impl Iterator<Item = (&str, &str)> {
    config_values::sound(&object.spec.group_config)
}

/// What has left the spec and is still set.
fn overdue<'a>(object: &'a ShareGroupDLQ, configs: &'a Configs) -> impl Iterator<Item = &'a str> {
    config_values::left(known(object), &object.spec.group_config).filter(|name| configs.is_set(name))
}

fn known(object: &ShareGroupDLQ) -> &[String] {
    object.status.as_ref().map_or(&[], |status| &status.group_configs)
}

/// The further configs that were set for the object: those that the status tells of, and those that are as the spec has them,
/// as the operator may have died before it could tell.
pub fn own<'a>(object: &'a ShareGroupDLQ, configs: &'a Configs) -> impl Iterator<Item = &'a str> {
    let is_set = |(name, value): &(&str, &str)| changes(configs, [(*name, *value)]).is_empty();
    known(object).iter().map(String::as_str).chain(further(object).filter(is_set).map(|(name, _)| name))
}

/// The further configs of the group that are ours once the actions are carried out: by them the next spec knows what has left it.
/// `None`: as before, for the group is not as declared yet.
pub fn ours(object: &ShareGroupDLQ, seen: &Seen, group: &Finding, actions: &[Action]) -> Option<Vec<String>> {
    let configs = seen.group_configs.as_ref().ok().filter(|_| group.is_true())?;
    let changes = actions.iter().filter_map(|action| match action {
        Action::AlterGroup { changes, .. } => Some(changes),
        _ => None,
    });
    let taken: BTreeSet<_> =
        changes.flatten().filter(|change| change.value.is_none()).map(|c| c.name.as_str()).collect();
    let still = overdue(object, configs).filter(|name| !taken.contains(name));
    let all: BTreeSet<_> = further(object).map(|(name, _)| name).chain(still).collect();
    Some(all.into_iter().map(str::to_owned).collect())
}

/// The names of the group's configs that are the object's to set, or were.
pub fn group_keys(object: &ShareGroupDLQ) -> BTreeSet<&str> {
    let further = further(object).map(|(name, _)| name).chain(known(object).iter().map(String::as_str));
    further.chain([config::TOPIC_NAME, config::COPY]).collect()
}

/// What of `spec.groupConfig` the group does not have yet: Kafka is asked whether it would take it, before anything is made.
pub fn to_try(object: &ShareGroupDLQ, configs: &Configs) -> Vec<ConfigChange> {
    changes(configs, further(object))
}

fn refused(group: &str, refusal: &Refusal) -> Finding {
    if refusal.is_not_authorized() {
        let message =
            format!("the operator may not change the configs of group {group}. Grant it AlterConfigs on the group");
        return Finding::stuck(Reason::NotAuthorized, message);
    }
    let message =
        format!("Kafka refuses spec.groupConfig for group {group}: {refusal}. Correct or leave out what it names");
    Finding::stuck(Reason::InvalidConfig, message)
}

fn other_kind(group: &str, kind: &GroupKind) -> Finding {
    let message = format!(
        "{group} is a group of kind {kind:?}, not a share group: it has no dead letters. Give the share consumers \
         a group.id of their own, and name that in a new ShareGroupDLQ"
    );
    Finding::stuck(Reason::NotAShareGroup, message)
}

fn unreadable(group: &str) -> Finding {
    let message = format!(
        "the operator may not read the configs of group {group}. Grant it DescribeConfigs and AlterConfigs on the group"
    );
    Finding::stuck(Reason::NotAuthorized, message)
}

/// A correction stays told until the spec changes: the Event may be gone by the time somebody asks.
fn enforced(object: &ShareGroupDLQ) -> Finding {
    let before = conditions::find(object.conditions(), conditions::GROUP_CONFIGURED);
    let is_of_spec = |before: &&Condition| before.observed_generation == object.metadata.generation;
    match before.filter(|before| before.reason == "DriftCorrected").filter(is_of_spec) {
        Some(before) => Finding::good(Reason::DriftCorrected, before.message.clone()),
        None => Finding::good(Reason::Enforced, "the group's configs are as declared"),
    }
}

fn corrected(group: &str, differing: &[ConfigChange]) -> Finding {
    Finding::good(
        Reason::DriftCorrected,
        format!("configs of group {group} were changed by others and put back: {}", listed(differing)),
    )
}

fn held(differing: &[ConfigChange], topic: &Finding, serves: bool, hold: Option<&Hold>) -> Option<Finding> {
    match hold {
        Some(Hold::Rival(winner)) => {
            let message = format!("the group's configs are left to {winner}, which is older");
            Some(Finding::stuck(Reason::ResourceConflict, message))
        }
        Some(Hold::Suspended) => {
            let message = format!("to be set once spec.suspend is false: {}", listed(differing));
            Some(Finding::stuck(Reason::Suspended, message))
        }
        None if !serves => {
            let message = format!("to be set once the topic is ready: {}", listed(differing));
            Some(Finding { outlook: topic.outlook, ..Finding::waiting(Reason::WaitingForTopic, message) })
        }
        None => None,
    }
}
