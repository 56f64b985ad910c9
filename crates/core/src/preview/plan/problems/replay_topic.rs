//! Problems with the queue's replay topic. A message that is sent there before the group reads it
//! may never be processed.

use super::messages::{for_target, is_describe_denied};
use super::rule::{Finding, RuleInput};
use crate::api::{PreviewTarget, ProblemKind, Remedy, ReplayTopic};
use crate::queue::routing::TopicTraits;
use serde_json::json;

pub(super) fn unusable(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for target in input.targets {
        if let Some(cause) = obstacle(input, target) {
            problems.push(for_target(
                input,
                ProblemKind::ReplayTopicUnusable,
                target,
                cause,
            ));
        }
    }
    problems
}

/// Whether [`unusable`] reports the target, so that the general rules need not.
pub(super) fn is_unusable(input: &RuleInput<'_>, target: &PreviewTarget) -> bool {
    obstacle(input, target).is_some()
}

fn obstacle(input: &RuleInput<'_>, target: &PreviewTarget) -> Option<String> {
    let replay_topic = input.request.routing.replay_topic()?;
    let (name, group) = (&target.topic, input.settling_group?);
    let traits = input.observed.topics.get(name).map(|topic| TopicTraits {
        accepts_dead_letters: topic.is_dlq_enabled(),
        is_compacted: topic.is_compacted(),
    });
    if let Some(cause) = input
        .request
        .reserved
        .rejection(name, traits.unwrap_or_default())
    {
        return Some(cause);
    }
    if is_describe_denied(input, name) {
        return None;
    }
    if !target.exists {
        let remedy = if replay_topic.create {
            "The queue's Replayable condition says why Redrive has not created it"
        } else {
            "Check spec.replayTopic.name of the queue. Then create the topic, or set \
             spec.replayTopic.create"
        };
        let cause = format!("the replay topic {name} does not exist. {remedy}");
        return Some(cause);
    }
    // Offsets alone may be left from a version of the application that read the topic. They
    // count only if the members are hidden.
    let is_read = match input.observed.groups.get(group) {
        Some(info) if info.hides_members => {
            target.groups.iter().any(|reader| reader.group_id == group)
        }
        _ => target.live_consumers > 0,
    };
    let cause = format!(
        "no member of group {group} reads the replay topic {name}. Subscribe its consumers to it \
         as well as to the source, and start them"
    );
    (!is_read).then_some(cause)
}

/// Returns the remedy for other readers of the source topics, unless the queue has a replay topic
/// or the user chose the target.
pub(super) fn recommendation(input: &RuleInput<'_>) -> Option<Remedy> {
    let request = input.request;
    let is_chosen = request
        .spec
        .target
        .as_ref()
        .is_some_and(|target| target.topic.is_some() || target.to_source);
    if is_chosen || request.routing.replay_topic().is_some() {
        return None;
    }
    let replay_topic = ReplayTopic::suggested_for(request.group);
    let topics = match input.targets {
        [target] => replay_topic.for_source(&target.topic),
        _ => replay_topic.name.clone(),
    };
    let description = format!(
        "reach only this group, declare a replay topic and then subscribe the group to {topics} \
         too"
    );
    let address = request.queue_address();
    Some(address.change(&description, "replayTopic", json!(replay_topic)))
}
