//! Decides when to search for the topic's KafkaTopic, and how recent the shared listing must be. An
//! idle queue lists nothing.

use super::snapshot::{KafkaObservation, ShareQueueObservation};
use crate::api::{Provisioner, ShareGroupDLQ, conditions};
use crate::connect::strimzi::client::KafkaTopicLookup;
use crate::connect::strimzi::search::{KafkaTopicFinder, KafkaTopicSearch};
use crate::controllers::context::Context;
use crate::controllers::queue::share::plan;
use kube::ResourceExt;
use std::time::Instant;

/// Adds the topic's KafkaTopic to the observation.
pub async fn observe(
    context: &Context,
    finder: &KafkaTopicFinder,
    object: &ShareGroupDLQ,
    observed: &mut ShareQueueObservation,
) {
    if object.spec.kafka.strimzi_cluster.is_none() {
        return;
    }
    let started_at = Instant::now();
    if object.spec.topic.provisioner == Provisioner::KafkaTopic {
        // A KafkaTopic that appeared since the listing may explain why the topic is not ready.
        // Resyncs are aligned, so all such queues share one listing per resync.
        let recently = started_at
            .checked_sub(context.config.resync() / 2)
            .unwrap_or(started_at);
        let not_before = if is_idle(object) {
            None
        } else {
            Some(recently)
        };
        search(context, finder, object, observed, not_before).await;
    } else if plan::assumes_no_kafka_topic(object, observed) {
        search(context, finder, object, observed, None).await;
    } else {
        return;
    }
    if plan::assumes_no_kafka_topic(object, observed) {
        search(context, finder, object, observed, Some(started_at)).await;
    }
}

fn is_idle(object: &ShareGroupDLQ) -> bool {
    conditions::find(object.conditions(), conditions::TOPIC_READY).is_some_and(|ready| {
        ready.status == "True" && ready.observed_generation == object.metadata.generation
    })
}

async fn search(
    context: &Context,
    finder: &KafkaTopicFinder,
    object: &ShareGroupDLQ,
    observed: &mut ShareQueueObservation,
    not_before: Option<Instant>,
) {
    let KafkaObservation::Reached(kafka) = &mut observed.kafka else {
        return;
    };
    let Some(cluster) = &object.spec.kafka.strimzi_cluster else {
        return;
    };
    let namespace = object.namespace().unwrap_or_default();
    let owner = object.uid().unwrap_or_default();
    let search = KafkaTopicSearch {
        namespace: &namespace,
        owner: &owner,
        cluster,
        topic: &kafka.topic_name,
    };
    let result = Box::pin(finder.find(&context.client, &search, not_before)).await;
    if object.spec.topic.provisioner == Provisioner::KafkaTopic {
        kafka.kafka_topic = Some(result.lookup);
        kafka.kafka_topic_search_error = result.error;
        return;
    }
    // A failed search does not block direct changes. If it missed a KafkaTopic, the queue reports
    // ConfigReverted.
    kafka.managed_by = match result.lookup {
        Ok(KafkaTopicLookup::Found { topic, .. }) if topic.is_managed && search.matches(&topic) => {
            Some(topic)
        }
        _ => None,
    };
}
