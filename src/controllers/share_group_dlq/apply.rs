//! Carries a plan out. The first failure ends it; every action is safe to repeat on the next pass.

pub mod error;

use self::error::ApplyError;
use super::CONTROLLER;
use super::observe::Shared;
use super::plan::{Action, Plan, StatusPart, listed};
use super::strimzi::client;
use crate::api::ShareGroupDLQ;
use crate::controllers::context::Context;
use crate::kafka::TopicId;
use crate::kafka::admin::{Admin, AdminError, ConfigChange};
use crate::kafka::config;
use crate::kafka::settings::Settings;
use crate::ledger::Owned;
use kube::{Resource, ResourceExt};

/// What came of a plan's actions.
#[derive(Debug, Default)]
pub struct Applied {
    /// How many were carried out.
    pub done: usize,
    /// The id of the topic that was created.
    pub created: Option<TopicId>,
    /// The id of the ledger that was written to.
    pub ledger: Option<TopicId>,
    pub failure: Option<(Action, ApplyError)>,
    /// The lease was lost before all were carried out.
    pub stopped: bool,
}

pub async fn apply(context: &Context, shared: &Shared, object: &ShareGroupDLQ, plan: &Plan) -> Applied {
    let mut applied = Applied::default();
    let namespace = object.namespace().unwrap_or_default();
    let Some(settings) = context.connections.known(&namespace, &object.spec.kafka) else { return applied };
    let admin = context.clusters.admin(&settings);
    if let Some(loss) = &plan.loss {
        tracing::warn!("{}", loss.message);
        context.events.warning(&object.object_ref(&()), loss.reason, "ConfigureTopic", loss.message.as_str());
    }
    for action in &plan.actions {
        if !context.leadership.is_held() {
            applied.stopped = true;
            break;
        }
        if let Action::OwnTopic { topic, id, adopted } = action {
            applied.ledger = own(context, shared, &settings, (topic, *id, *adopted)).await;
            applied.done += 1;
            continue;
        }
        note_dropping(context, object, action);
        match carry_out(context, &namespace, &admin, action).await {
            Ok(created) => {
                applied.created = created.or(applied.created);
                if let (Action::CreateTopic(new), Some(id), true) = (action, created, plan.has_ledger) {
                    // At once: after a process that is killed now, nobody else would know the topic as Redrive's.
                    applied.ledger = own(context, shared, &settings, (&new.name, id, false)).await;
                }
            }
            Err(error) => {
                applied.created = error.created().or(applied.created);
                applied.failure = Some((action.clone(), error));
                break;
            }
        }
        applied.done += 1;
        tell(context, object, plan, action);
    }
    applied
}

/// The status knows it too, so that a ledger that takes no entry is in nobody's way. Only the next object of the group will not
/// know the topic.
async fn own(context: &Context, shared: &Shared, settings: &Settings, of: (&str, TopicId, bool)) -> Option<TopicId> {
    let (topic, id, adopted) = of;
    let owned = Owned { topic: topic.to_owned(), adopted, at: jiff::Timestamp::now().as_millisecond() };
    let admin = context.clusters.admin(settings);
    match shared.ledgers.own(settings, &admin, &context.config.ledger(), id, owned).await {
        Ok(ledger) => {
            tracing::info!(topic, "the ledger knows the topic as Redrive's");
            shared.facts.learn_ledger(settings, ledger).await;
            Some(ledger)
        }
        Err(error) => {
            tracing::warn!(topic, %error, "a later ShareGroupDLQ will not know the topic as Redrive's");
            context.metrics.failed(CONTROLLER, "WriteLedger");
            None
        }
    }
}

/// A replay whose messages were on their way meanwhile can't see it any more once it is put back.
fn note_dropping(context: &Context, object: &ShareGroupDLQ, action: &Action) {
    let (of, changes, keys) = match action {
        Action::AlterGroup { group, changes, .. } => (group, changes, &[config::TOPIC_NAME][..]),
        // No spec can ask for compaction: what is changed there was compacted.
        Action::AlterTopic { topic, changes, .. } => (topic, changes, &[config::CONSENT, config::CLEANUP][..]),
        _ => return,
    };
    let broker = object.status.as_ref().and_then(|status| status.broker.as_ref());
    let cluster = broker.and_then(|broker| broker.cluster_id.as_ref());
    let found = changes.iter().find(|change| keys.contains(&change.name.as_str()));
    if let Some((cluster, ConfigChange { name: key, .. })) = cluster.zip(found) {
        context.corrections.note(cluster, of, format!("{key} of {of} was not as declared, and was put back"));
    }
}

async fn carry_out(
    context: &Context,
    namespace: &str,
    admin: &Admin,
    action: &Action,
) -> Result<Option<TopicId>, ApplyError> {
    match action {
        Action::ApplyKafkaTopic(of) => Box::pin(client::apply(&context.client, namespace, of)).await?,
        Action::DeleteKafkaTopic { version, name, uid } => {
            Box::pin(client::delete(&context.client, namespace, version, name, uid)).await?;
        }
        of_kafka => return Ok(change(admin, of_kafka).await?),
    }
    Ok(None)
}

async fn change(admin: &Admin, action: &Action) -> Result<Option<TopicId>, AdminError> {
    match action {
        Action::CreateTopic(new) => admin.create_topic(new).await.map(Some),
        Action::GrowPartitions { topic, count } => Box::pin(admin.grow_partitions(topic, *count)).await.map(|()| None),
        Action::AlterTopic { topic, changes, .. } => admin.alter_topic_config(topic, changes).await.map(|()| None),
        Action::AlterGroup { group, changes, .. } => admin.alter_group_config(group, changes).await.map(|()| None),
        Action::DeleteTopic { id, .. } => match Box::pin(admin.delete_topic_of(*id)).await {
            // Somebody was first.
            Err(error) if error.is_unknown() => Ok(None),
            answer => answer.map(|()| None),
        },
        Action::ApplyKafkaTopic(_) | Action::DeleteKafkaTopic { .. } | Action::OwnTopic { .. } => Ok(None),
    }
}

/// Topic and group are different actions, so that each has an Event series of its own.
fn tell(context: &Context, object: &ShareGroupDLQ, plan: &Plan, action: &Action) {
    let turn = if action.concerns_topic() { "ConfigureTopic" } else { "ConfigureGroup" };
    let (reason, note) = match action {
        Action::CreateTopic(new) => ("TopicCreated", format!("created topic {}", new.name)),
        Action::GrowPartitions { topic, count } => {
            ("PartitionsAdded", format!("topic {topic} has {count} partitions now"))
        }
        Action::AlterTopic { topic, changes, drift: false } => {
            ("TopicChanged", format!("set on topic {topic}: {}", listed(changes)))
        }
        Action::AlterGroup { group, changes, drift: false } => {
            ("GroupChanged", format!("set on group {group}: {}", listed(changes)))
        }
        Action::DeleteTopic { topic, .. } => {
            return tell_deletion(context, object, plan, "TopicDeleted", format!("deleted topic {topic}"));
        }
        Action::ApplyKafkaTopic(of) if of.uid.is_none() => {
            ("KafkaTopicCreated", format!("made KafkaTopic {} for topic {}", of.name, of.topic))
        }
        Action::ApplyKafkaTopic(of) if !of.drift => {
            ("KafkaTopicChanged", format!("set in KafkaTopic {}: {}", of.name, of.changes))
        }
        Action::ApplyKafkaTopic(of) => return tell_drift(context, object, turn, &of.name, &of.changes),
        // Of no use to a user.
        Action::OwnTopic { .. } => return,
        Action::DeleteKafkaTopic { name, .. } => {
            return tell_deletion(context, object, plan, "KafkaTopicDeleted", format!("deleted KafkaTopic {name}"));
        }
        Action::AlterTopic { topic: of, changes, drift: true }
        | Action::AlterGroup { group: of, changes, drift: true } => {
            return tell_drift(context, object, turn, of, &listed(changes));
        }
    };
    tracing::info!(reason, "{note}");
    context.events.normal(&object.object_ref(&()), reason, turn, note);
}

/// A warning where something went that nobody had seen to.
fn tell_deletion(context: &Context, object: &ShareGroupDLQ, plan: &Plan, reason: &str, note: String) {
    let held = match &plan.backlog {
        StatusPart::Now(backlog) => Some(backlog),
        StatusPart::AsBefore => object.status.as_ref().and_then(|status| status.backlog.as_ref()),
        StatusPart::Gone => None,
    };
    let with = match held.map(|backlog| (backlog.messages, backlog.not_replayed)) {
        None | Some((0, _) | (_, Some(0))) => None,
        Some((_, Some(left))) => Some(format!("{left} dead letters that were neither replayed nor dismissed")),
        Some((all, None)) => Some(format!("{all} dead letters, of which it is not known how many were replayed")),
    };
    let of = object.object_ref(&());
    match with {
        None => context.events.normal(&of, reason, "ConfigureTopic", note),
        Some(with) => {
            tracing::warn!("{note}, with {with}");
            context.events.warning(&of, reason, "ConfigureTopic", format!("{note}, with {with}"));
        }
    }
}

/// Somebody else changed it, and may do it again.
fn tell_drift(context: &Context, object: &ShareGroupDLQ, turn: &str, of: &str, changes: &str) {
    let note = format!("{of} was changed by others and put back: {changes}");
    tracing::warn!("{note}");
    context.events.warning(&object.object_ref(&()), "DriftCorrected", turn, note);
}
