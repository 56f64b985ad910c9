//! The dead-letter topic, by whoever is to make it: Redrive itself, or Strimzi's topic operator.

use super::{Action, Finding, config_validation, strimzi_topic, topic};
use crate::api::{Provisioner, ShareGroupDLQ};
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::kafka::admin::TopicLookup;

/// The finding on the topic, and the actions that would mend it.
pub fn judge(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> (Finding, Vec<Action>) {
    let obstacle = topic::misnamed(object, observed, seen)
        .or_else(|| topic::read_by_group(object, seen))
        .or_else(|| config_validation::asked_for(object, seen));
    if let Some(obstacle) = obstacle {
        return (obstacle, vec![]);
    }
    let name = &seen.topic_name;
    let is_provisioned = object.spec.topic.provisioner == Provisioner::KafkaTopic;
    match &seen.topic {
        TopicLookup::Found(_) | TopicLookup::Missing if is_provisioned => strimzi_topic::judge(object, observed, seen),
        TopicLookup::Found(topic) => strimzi_topic::unless_managed(seen, topic::found(object, observed, seen, topic)),
        TopicLookup::Missing => topic::missing(object, observed, seen),
        TopicLookup::NotAuthorized => (topic::unreadable(name), vec![]),
        TopicLookup::Invalid => (topic::illegal(name), vec![]),
    }
}
