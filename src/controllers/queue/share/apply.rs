//! Executes a plan's actions and stops at the first failure. Every action is idempotent, so the
//! next pass can retry it.

pub mod error;

use self::error::ApplyError;
use super::CONTROLLER;
use super::observe::Caches;
use super::plan::{KafkaAction, Plan, StatusUpdate, declared_topic, format_changes};
use crate::api::{Backlog, QueueResource, ShareGroupDLQ};
use crate::connect::strimzi::client;
use crate::connect::strimzi::kafka_topic::DesiredKafkaTopic;
use crate::controllers::context::Context;
use crate::kafka::admin::{Admin, AdminError, ConfigChange, NewTopic, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::{TopicId, config};
use crate::ledger::Owned;
use kube::{Resource, ResourceExt};

/// The result of executing a plan's actions.
#[derive(Debug, Default)]
pub struct Applied {
    /// The number of actions that succeeded.
    pub completed: usize,
    /// The ID of the topic that was created.
    pub created: Option<TopicId>,
    /// The ID of the ledger that was written to.
    pub ledger: Option<TopicId>,
    pub failure: Option<(KafkaAction, ApplyError)>,
    /// Whether the lease was lost before all actions ran.
    pub stopped: bool,
}

pub async fn apply(
    context: &Context,
    caches: &Caches,
    object: &ShareGroupDLQ,
    plan: &Plan,
) -> Applied {
    let mut applied = Applied::default();
    let namespace = object.namespace().unwrap_or_default();
    let Some(settings) = context
        .connections
        .last_resolved(&namespace, &object.spec.kafka)
    else {
        return applied;
    };
    let admin = context.clusters.admin(&settings);
    for action in &plan.actions {
        if !context.leadership.is_held() {
            applied.stopped = true;
            break;
        }
        if let KafkaAction::RecordOwnership { topic, id, adopted } = action {
            applied.ledger =
                record_ownership(context, caches, &settings, topic, *id, *adopted).await;
            applied.completed += 1;
            continue;
        }
        record_correction(context, object, action);
        match execute(context, object, &admin, action).await {
            Ok(created) => {
                applied.created = created.or(applied.created);
                if let KafkaAction::CreateTopic(new) = action
                    && let Some(id) = created
                    && plan.has_ledger
                {
                    // Record ownership right away. If the process died now, nothing would show that
                    // Redrive created the topic.
                    applied.ledger =
                        record_ownership(context, caches, &settings, &new.name, id, false).await;
                }
            }
            Err(error) => {
                applied.created = error.created().or(applied.created);
                applied.failure = Some((action.clone(), error));
                break;
            }
        }
        applied.completed += 1;
        publish_event(context, object, plan, action);
    }
    applied
}

/// Records in the ledger that Redrive owns the topic, and returns the ledger's ID. A failure is not
/// fatal, because the status also records ownership. Only a later ShareGroupDLQ for the same group
/// would fail to recognize the topic.
async fn record_ownership(
    context: &Context,
    caches: &Caches,
    settings: &Settings,
    topic: &str,
    id: TopicId,
    adopted: bool,
) -> Option<TopicId> {
    let owned = Owned {
        topic: topic.to_owned(),
        adopted,
        at: jiff::Timestamp::now().as_millisecond(),
    };
    let admin = context.clusters.admin(settings);
    match caches
        .counts
        .ledgers
        .record_ownership(settings, &admin, &context.config.ledger(), id, owned)
        .await
    {
        Ok(ledger) => {
            tracing::info!(topic, "recorded topic ownership in the ledger");
            caches.clusters.set_ledger(settings, ledger).await;
            Some(ledger)
        }
        Err(error) => {
            tracing::warn!(topic, %error, "cannot record topic ownership; a later ShareGroupDLQ will not recognize the topic as Redrive's");
            context.metrics.failed(CONTROLLER, "WriteLedger");
            None
        }
    }
}

/// Records drift that made brokers drop dead letters. Once it is reverted, a replay with messages
/// in flight cannot detect it.
fn record_correction(context: &Context, object: &ShareGroupDLQ, action: &KafkaAction) {
    let (resource, changes, keys) = match action {
        KafkaAction::AlterGroup { group, changes, .. } => {
            (group, changes, &[config::TOPIC_NAME][..])
        }
        // A spec cannot request compaction, so a change of the cleanup policy means that the topic
        // was compacted.
        KafkaAction::AlterTopic { topic, changes, .. } => {
            (topic, changes, &[config::DLQ_ENABLED, config::CLEANUP][..])
        }
        KafkaAction::ApplyKafkaTopic(desired) => (
            &desired.topic,
            &desired.config_changes,
            &[config::DLQ_ENABLED, config::CLEANUP][..],
        ),
        _ => return,
    };
    let broker = object
        .status
        .as_ref()
        .and_then(|status| status.broker.as_ref());
    let cluster = broker.and_then(|broker| broker.cluster_id.as_ref());
    let change = changes
        .iter()
        .find(|change| keys.contains(&change.name.as_str()));
    if let Some((cluster, ConfigChange { name: key, .. })) = cluster.zip(change) {
        context.corrections.record(
            cluster,
            resource,
            format!("{key} of {resource} differed from the spec and was restored"),
        );
    }
}

async fn execute(
    context: &Context,
    object: &ShareGroupDLQ,
    admin: &Admin,
    action: &KafkaAction,
) -> Result<Option<TopicId>, ApplyError> {
    let namespace = object.queue_namespace();
    match action {
        KafkaAction::ApplyKafkaTopic(desired) if desired.uid.is_none() => {
            let accepted = Box::pin(accepted_kafka_topic(object, admin, desired)).await?;
            Box::pin(client::apply(&context.client, namespace, &accepted)).await?
        }
        KafkaAction::ApplyKafkaTopic(desired) => {
            Box::pin(client::apply(&context.client, namespace, desired)).await?
        }
        KafkaAction::DeleteKafkaTopic { version, name, uid } => {
            Box::pin(client::delete(
                &context.client,
                namespace,
                version,
                name,
                uid,
            ))
            .await?;
        }
        kafka_action => return Ok(execute_in_kafka(object, admin, kafka_action).await?),
    }
    Ok(None)
}

/// Leaves out the defaults that Kafka would refuse when the Topic Operator creates the topic.
async fn accepted_kafka_topic(
    object: &ShareGroupDLQ,
    admin: &Admin,
    desired: &DesiredKafkaTopic,
) -> Result<DesiredKafkaTopic, AdminError> {
    // The KafkaTopic of an existing topic has no defaults, and must keep the topic's own configs.
    if admin.topic(&desired.topic).await? != TopicLookup::Missing {
        return Ok(desired.clone());
    }
    let declared = declared_topic(object, &desired.topic);
    let preferred = NewTopic {
        replication_factor: desired.replicas.and_then(|count| count.try_into().ok()),
        configs: desired.config.clone(),
        ..declared.clone()
    };
    let accepted = admin.without_refused(&preferred, declared).await?;
    Ok(DesiredKafkaTopic {
        replicas: accepted.replication_factor.map(i32::from),
        config: accepted.configs,
        ..desired.clone()
    })
}

/// Asks which defaults Kafka accepts only after a rejection, because dry runs are not batched.
async fn create_topic(
    object: &ShareGroupDLQ,
    admin: &Admin,
    new: &NewTopic,
) -> Result<TopicId, AdminError> {
    match admin.create_topic(new).await {
        Err(error) if error.is_refused_setting() => {
            let declared = declared_topic(object, &new.name);
            let accepted = Box::pin(admin.without_refused(new, declared)).await?;
            admin.create_topic(&accepted).await
        }
        created => created,
    }
}

async fn execute_in_kafka(
    object: &ShareGroupDLQ,
    admin: &Admin,
    action: &KafkaAction,
) -> Result<Option<TopicId>, AdminError> {
    match action {
        KafkaAction::CreateTopic(new) => create_topic(object, admin, new).await.map(Some),
        KafkaAction::GrowPartitions { topic, count } => {
            Box::pin(admin.grow_partitions(topic, *count))
                .await
                .map(|()| None)
        }
        KafkaAction::AlterTopic { topic, changes, .. } => admin
            .alter_topic_config(topic, changes)
            .await
            .map(|()| None),
        KafkaAction::AlterGroup { group, changes, .. } => admin
            .alter_group_config(group, changes)
            .await
            .map(|()| None),
        KafkaAction::DeleteTopic { id, .. } => {
            match Box::pin(admin.delete_topic_by_id(*id)).await {
                // The topic is already deleted.
                Err(error) if error.is_unknown() => Ok(None),
                result => result.map(|()| None),
            }
        }
        KafkaAction::ApplyKafkaTopic(_)
        | KafkaAction::DeleteKafkaTopic { .. }
        | KafkaAction::RecordOwnership { .. } => Ok(None),
    }
}

/// Publishes an Event for a completed action. Topics and groups use different Event actions so that
/// each gets its own series.
fn publish_event(context: &Context, object: &ShareGroupDLQ, plan: &Plan, action: &KafkaAction) {
    let event_action = if action.concerns_topic() {
        "ConfigureTopic"
    } else {
        "ConfigureGroup"
    };
    let (reason, note) = match action {
        KafkaAction::CreateTopic(new) => ("TopicCreated", format!("created topic {}", new.name)),
        KafkaAction::GrowPartitions { topic, count } => (
            "PartitionsAdded",
            format!("topic {topic} now has {count} partitions"),
        ),
        KafkaAction::AlterTopic {
            topic,
            changes,
            drift: false,
        } => (
            "TopicChanged",
            format!("set on topic {topic}: {}", format_changes(changes)),
        ),
        KafkaAction::AlterGroup {
            group,
            changes,
            drift: false,
        } => (
            "GroupChanged",
            format!("set on group {group}: {}", format_changes(changes)),
        ),
        KafkaAction::DeleteTopic { topic, .. } => {
            return publish_deletion(
                context,
                object,
                plan,
                "TopicDeleted",
                format!("deleted topic {topic}"),
            );
        }
        KafkaAction::ApplyKafkaTopic(desired) if desired.uid.is_none() => (
            "KafkaTopicCreated",
            format!(
                "created KafkaTopic {} for topic {}",
                desired.name, desired.topic
            ),
        ),
        KafkaAction::ApplyKafkaTopic(desired) if !desired.drift => (
            "KafkaTopicChanged",
            format!("set in KafkaTopic {}: {}", desired.name, desired.changes),
        ),
        KafkaAction::ApplyKafkaTopic(desired) => {
            return publish_drift(
                context,
                object,
                event_action,
                &desired.name,
                &desired.changes,
            );
        }
        // Recording ownership is internal bookkeeping, which users do not need to see.
        KafkaAction::RecordOwnership { .. } => return,
        KafkaAction::DeleteKafkaTopic { name, .. } => {
            return publish_deletion(
                context,
                object,
                plan,
                "KafkaTopicDeleted",
                format!("deleted KafkaTopic {name}"),
            );
        }
        KafkaAction::AlterTopic {
            topic: resource,
            changes,
            drift: true,
        }
        | KafkaAction::AlterGroup {
            group: resource,
            changes,
            drift: true,
        } => {
            return publish_drift(
                context,
                object,
                event_action,
                resource,
                &format_changes(changes),
            );
        }
    };
    tracing::info!(reason, "{note}");
    context
        .events
        .normal(&object.object_ref(&()), reason, event_action, note);
}

/// Publishes a deletion Event, as a warning if the topic may have held open dead letters.
fn publish_deletion(
    context: &Context,
    object: &ShareGroupDLQ,
    plan: &Plan,
    reason: &str,
    note: String,
) {
    let backlog = match &plan.backlog {
        StatusUpdate::Set(backlog) => Some(backlog),
        StatusUpdate::Keep => object
            .status
            .as_ref()
            .and_then(|status| status.backlog.as_ref()),
        StatusUpdate::Clear => None,
    };
    let lost = backlog.and_then(describe_lost);

    let reference = object.object_ref(&());
    match lost {
        None => context
            .events
            .normal(&reference, reason, "ConfigureTopic", note),
        Some(lost) => {
            tracing::warn!("{note}, with {lost}");
            context.events.warning(
                &reference,
                reason,
                "ConfigureTopic",
                format!("{note}, with {lost}"),
            );
        }
    }
}

/// Drift is a warning because whatever changed the resource may do so again.
fn publish_drift(
    context: &Context,
    object: &ShareGroupDLQ,
    event_action: &str,
    resource: &str,
    changes: &str,
) {
    let note = format!("{resource} was changed outside Redrive and has been restored: {changes}");
    tracing::warn!("{note}");
    context.events.warning(
        &object.object_ref(&()),
        "DriftCorrected",
        event_action,
        note,
    );
}

/// Describes the open dead letters that are deleted along with the topic. Returns `None` if there
/// are none.
fn describe_lost(backlog: &Backlog) -> Option<String> {
    let total = backlog.messages;
    if total == 0 {
        return None;
    }

    match backlog.not_replayed {
        Some(0) if !backlog.provisional => None,
        Some(open) if !backlog.provisional => Some(format!(
            "{open} dead letters that were neither replayed nor dismissed"
        )),
        _ => Some(format!(
            "{total} dead letters, an unknown number of which were replayed"
        )),
    }
}
