//! Dispatches topic planning to the configured provisioner: the Kafka admin API or Strimzi's Topic
//! Operator.

use super::{Check, KafkaAction, config_validation, strimzi_topic, topic};
use crate::api::{Provisioner, ShareGroupDLQ};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::TopicLookup;

/// Checks the topic and returns the actions that would bring it in line with the spec.
pub fn plan(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> (Check, Vec<KafkaAction>) {
    let blocker = topic::check_prefix(object, observed, kafka)
        .or_else(|| topic::check_not_a_source(object, kafka))
        .or_else(|| config_validation::check_topic_configs(object, kafka));
    if let Some(blocker) = blocker {
        return (blocker, vec![]);
    }
    let name = &kafka.topic_name;
    let uses_strimzi = object.spec.topic.provisioner == Provisioner::KafkaTopic;
    match &kafka.topic {
        TopicLookup::Found(_) | TopicLookup::Missing if uses_strimzi => {
            strimzi_topic::plan(object, observed, kafka)
        }
        TopicLookup::Found(topic) => strimzi_topic::unless_managed(
            kafka,
            topic::plan_existing(object, observed, kafka, topic),
        ),
        TopicLookup::Missing => topic::plan_missing(object, observed, kafka),
        TopicLookup::NotAuthorized => (topic::unreadable(name), vec![]),
        TopicLookup::Invalid => (topic::invalid_name(name), vec![]),
    }
}
