//! Dispatches topic planning to the configured provisioner: the Kafka admin API or Strimzi's Topic
//! Operator.

use super::{Check, KafkaAction, Reason, strimzi_topic, topic, topic_name};
use crate::api::{Provisioner, ShareGroupDLQ, conditions};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::TopicLookup;
use redrive_core::verify::setup::invalid_name;

/// Checks the topic and returns the actions that would bring it in line with the spec.
pub fn plan(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> (Check, Vec<KafkaAction>) {
    let prefix = topic_name::prefix(object, &kafka.cluster.brokers, &observed.required_prefix);
    // While ACLs hide the group's source topics, the previous result is kept.
    let was_source = kafka.hidden_sources.is_some()
        && conditions::find(object.conditions(), conditions::TOPIC_READY)
            .is_some_and(|condition| condition.reason == Reason::SameAsSource.to_string());
    if let Some(obstacle) = kafka.setup(object).wrong_topic(prefix, was_source) {
        return (obstacle.into(), vec![]);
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
        TopicLookup::Invalid => (invalid_name(name).into(), vec![]),
    }
}
