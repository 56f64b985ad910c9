//! The stage of a reconcile that checks a queue's replay topics, and creates them on request.

mod observe;
mod plan;

use self::observe::ReplayTopicState;
use self::plan::Creation;
use super::observe::access::AccessCache;
use super::plan::checks::{Check, Checks};
use super::plan::replayable;
use crate::api::conditions::ConditionStatus;
use crate::api::{QueueResource, ReplayTopicStatus, StrimziCluster};
use crate::connect::strimzi::client::{self, KafkaTopicClient, KafkaTopicLookup};
use crate::connect::strimzi::kafka_topic::{DesiredKafkaTopic, name_for};
use crate::controllers::context::Context;
use crate::kafka::admin::{Admin, AdminError, NewTopic};
use redrive_core::queue::directory::Directory;
use redrive_core::queue::loss::broker_settings;
use redrive_core::queue::routing::ReservedTopics;
use std::collections::BTreeSet;

/// What the queue's plan hands to this stage.
#[derive(Clone, Debug, PartialEq)]
pub struct Inputs {
    pub cluster_id: String,
    pub dead_letter_topic: String,
    /// The topics whose failed messages can be replayed.
    pub sources: BTreeSet<String>,
    pub may_create: bool,
    /// Whether a share group starts a new partition at its end.
    pub starts_at_latest: bool,
    /// Set if topics are created through this cluster's Topic Operator.
    pub strimzi: Option<StrimziCluster>,
}

/// Adds any obstacles to Replayable. Returns `status.replayTopics`, or `None` to keep it because
/// Kafka could not be observed.
pub async fn reconcile(
    context: &Context,
    cache: &AccessCache,
    object: &dyn QueueResource,
    inputs: Option<&Inputs>,
    checks: &mut Checks,
) -> Option<Vec<ReplayTopicStatus>> {
    if object.replay_topic().is_none() {
        return Some(Vec::new());
    }
    let inputs = inputs?;
    let names = plan::sources_by_topic(object, inputs).into_keys().collect();
    let dead_letter_topics =
        context
            .queues
            .dead_letter_topics(&inputs.cluster_id, &inputs.dead_letter_topic, &names);
    let reserved = ReservedTopics {
        dead_letter_topics: &dead_letter_topics,
        ledger: &context.config.ledger_topic,
    };
    match Box::pin(observe_and_create(context, cache, object, inputs, reserved)).await {
        Ok(topics) => {
            let obstacles = plan::obstacles(object, &topics, reserved);
            checks.replayable = replayable::with_obstacles(&checks.replayable, obstacles);
            let statuses = Vec::from_iter(topics.iter().map(|topic| plan::status(object, topic)));
            checks.reads_replay_topic = statuses.iter().any(|topic| topic.read_by_group);
            Some(statuses)
        }
        Err(error) => {
            if checks.replayable.is_true() {
                checks.replayable = Check {
                    status: ConditionStatus::Unknown,
                    ..Check::kafka_error(&error)
                };
            }
            None
        }
    }
}

async fn observe_and_create(
    context: &Context,
    cache: &AccessCache,
    object: &dyn QueueResource,
    inputs: &Inputs,
    reserved: ReservedTopics<'_>,
) -> Result<Vec<ReplayTopicState>, AdminError> {
    let Some(settings) = context
        .connections
        .last_resolved(object.queue_namespace(), object.kafka())
    else {
        return Ok(Vec::new());
    };
    let admin = context.clusters.admin(&settings);
    let mut topics = observe::observe(
        &admin,
        (cache, &settings),
        plan::sources_by_topic(object, inputs),
    )
    .await?;
    for topic in &mut topics {
        if inputs.starts_at_latest {
            topic.may_be_skipped =
                observe::lacks_start_offset(&admin, object.group_id(), &topic.lookup).await?;
        }
        let Some(new) = plan::new_topic(object, topic, reserved) else {
            continue;
        };
        if inputs.may_create && context.leadership.is_held() {
            let preferred = plan::with_defaults(&new, &broker_settings(&admin).await?);
            let new = admin.without_refused(&preferred, new).await?;
            topic.creation = Some(match &inputs.strimzi {
                Some(cluster) => create_kafka_topic(context, object, cluster, new).await,
                None => create_topic(context, object, &admin, &new).await,
            });
        }
    }
    Ok(topics)
}

async fn create_topic(
    context: &Context,
    object: &dyn QueueResource,
    admin: &Admin,
    new: &NewTopic,
) -> Creation {
    if let Err(error) = admin.create_topic(new).await {
        return Creation::Pending(error.to_string());
    }
    publish(
        context,
        object,
        "TopicCreated",
        format!("created the replay topic {}", new.name),
    );
    Creation::Done
}

/// The KafkaTopic has no owner, because consumers stay subscribed to its topic after the queue is
/// deleted.
async fn create_kafka_topic(
    context: &Context,
    object: &dyn QueueResource,
    cluster: &StrimziCluster,
    new: NewTopic,
) -> Creation {
    let (namespace, name) = (object.queue_namespace(), name_for(&new.name));
    let owner = object.object_meta().uid.clone().unwrap_or_default();
    let waiting = Creation::Pending(format!(
        "Strimzi's Topic Operator has not created it yet. Check KafkaTopic {name}"
    ));
    let version = match KafkaTopicClient::default()
        .get(&context.client, namespace, &name, &owner)
        .await
    {
        Ok(KafkaTopicLookup::Absent { version }) => version,
        Ok(KafkaTopicLookup::Found { .. }) => return waiting,
        Ok(KafkaTopicLookup::NotServed) => {
            return Creation::Pending(
                "the API server does not serve KafkaTopic. Install Strimzi's Topic Operator".into(),
            );
        }
        Err(error) => return Creation::Pending(error.to_string()),
    };
    let note = format!(
        "created KafkaTopic {name} for the replay topic {}",
        new.name
    );
    let desired = DesiredKafkaTopic {
        version,
        name,
        uid: None,
        owner,
        is_owned: false,
        cluster: cluster.name.clone(),
        topic: new.name,
        partitions: new.partitions,
        replicas: new.replication_factor.map(i32::from),
        config: new.configs,
        changes: String::new(),
        config_changes: Vec::new(),
        drift: false,
    };
    if let Err(error) = client::apply(&context.client, namespace, &desired).await {
        return Creation::Pending(error.to_string());
    }
    publish(context, object, "KafkaTopicCreated", note);
    waiting
}

fn publish(context: &Context, object: &dyn QueueResource, reason: &str, note: String) {
    tracing::info!(reason, "{note}");
    context.events.normal(
        &object.object_reference(),
        reason,
        "CreateReplayTopic",
        note,
    );
}
