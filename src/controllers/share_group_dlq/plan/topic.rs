//! Whether the dead-letter topic would accept a dead letter, and what to do so that it does.

use super::config_values::{self, changes, listed};
use super::topic_name;
use super::{Action, Finding, Hold, Reason, StatusPart};
use super::{limits, losses};
use crate::api::conditions;
use crate::api::{CreatePolicy, Provisioner, ShareGroupDLQ, TopicOrigin, TopicStatus};
use crate::controllers::share_group_dlq::observe::related_objects::Peer;
use crate::controllers::share_group_dlq::observe::snapshot::{Mark, Observed, Seen};
use crate::controllers::share_group_dlq::strimzi::client::Resource;
use crate::kafka::admin::shell_word;
use crate::kafka::admin::{ConfigChange, ConfigNames, NewTopic, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::{parse_topic_id, topic_id_text};
use crate::queue::loss::{Cause, create_command, name_brokers};
use std::collections::BTreeSet;

/// All that a broker sets on a dead-letter topic which it makes.
const SET_BY_BROKERS: [&str; 2] = [config::CONSENT, "message.timestamp.type"];

/// Brokers drop the dead letters for a topic outside their prefix. Where they have none, the operator's holds.
pub fn misnamed(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<Finding> {
    let (name, prefix) = (&seen.topic_name, topic_name::prefix(&seen.cluster.brokers, &observed.required_prefix));
    let replace = "replace this ShareGroupDLQ by one with another spec.topic.name";
    let message = match losses::by(Cause::Prefix, object, seen) {
        Some(loss) => format!("{loss}: {replace}. If the brokers' prefix was changed by mistake, put it back instead"),
        None if name.starts_with(prefix) => return None,
        None => format!(
            "topic name {name} does not begin with {prefix:?}, as the operator's --required-prefix asks, and is left alone. Use a \
             name such as {prefix}{name}: {replace}"
        ),
    };
    Some(Finding::stuck(Reason::PrefixMismatch, message))
}

/// A group that reads its own dead letters makes more of them without end.
pub fn read_by_group(object: &ShareGroupDLQ, seen: &Seen) -> Option<Finding> {
    let (name, group) = (&seen.topic_name, shell_word(&object.spec.group_id));
    // While it can't be seen what the group reads, what was told of it holds.
    let told = conditions::find(object.conditions(), conditions::TOPIC_READY);
    let was_so = told.is_some_and(|told| told.reason == Reason::SameAsSource.to_string());
    (seen.sources.contains(name) || (was_so && seen.hidden_sources.is_some())).then(|| {
        let message = format!(
            "group {group} reads {name} itself: each of its dead letters would be dead-lettered again without end. \
             Delete this ShareGroupDLQ and make one with another spec.topic.name, or stop the group from reading {name} and delete its \
             offsets: kafka-share-groups.sh --bootstrap-server ... --delete-offsets --group {group} --topic {name}"
        );
        Finding::stuck(Reason::SameAsSource, message)
    })
}

pub fn unreadable(name: &str) -> Finding {
    let message =
        format!("the operator may not describe topic {name}. Grant it Describe and DescribeConfigs on the topic");
    Finding::stuck(Reason::NotAuthorized, message)
}

pub fn illegal(name: &str) -> Finding {
    let message = format!(
        "{name:?} is no legal topic name: letters, digits, '.', '_' and '-', at most 249. It is made from spec.groupId: see that \
         this is exactly the consumers' group.id. Set spec.topic.name only if it is"
    );
    Finding::stuck(Reason::InvalidTopicName, message)
}

pub fn missing(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> (Finding, Vec<Action>) {
    let name = &seen.topic_name;
    if object.spec.topic.create == CreatePolicy::Never {
        return (absent(name), vec![]);
    }
    if let Some(unwilling) = unwilling(object, seen) {
        return (unwilling, vec![]);
    }
    let finding = Finding::waiting(Reason::Creating, format!("topic {name} is being created"));
    let create = Action::CreateTopic(new_topic(object, seen));
    (finding, if observed.recent.topic { vec![] } else { vec![create] })
}

/// Where the brokers are followed and do not create dead-letter topics.
pub fn unwilling(object: &ShareGroupDLQ, seen: &Seen) -> Option<Finding> {
    let unwilling = name_brokers(&seen.cluster.brokers, |broker| !broker.auto_create)?;
    if object.spec.topic.create != CreatePolicy::FollowBroker {
        return None;
    }
    let message = format!(
        "topic {} does not exist and {} is off on {unwilling}. Set spec.topic.create to Always, or create it: {}",
        seen.topic_name,
        config::AUTO_CREATE,
        create_command(&seen.topic_name)
    );
    Some(Finding::stuck(Reason::CreationNotAllowed, message))
}

pub fn absent(name: &str) -> Finding {
    let message = format!("topic {name} does not exist. Create it: {}", create_command(name));
    Finding::waiting(Reason::TopicMissing, message)
}

fn new_topic(object: &ShareGroupDLQ, seen: &Seen) -> NewTopic {
    let spec = &object.spec.topic;
    let configs = wanted(object).map(|(name, value)| (name.to_owned(), value.to_owned()));
    NewTopic {
        name: seen.topic_name.clone(),
        partitions: spec.partitions,
        replication_factor: spec.replication_factor.and_then(|factor| i16::try_from(factor).ok()),
        configs: limits::room(object, seen).into_iter().chain(configs).collect(),
    }
}

/// The configs the topic has to have: those of the spec, and its consent.
pub fn wanted(object: &ShareGroupDLQ) -> impl Iterator<Item = (&str, &str)> {
    config_values::sound(&object.spec.topic.config).chain([(config::CONSENT, "true")])
}

/// The names of the topic's configs that matter here: those of the spec, and what tells whether dead letters get lost.
pub fn topic_keys(object: &ShareGroupDLQ, topic: &Topic) -> ConfigNames {
    if object.spec.topic.provisioner == Provisioner::KafkaTopic || replaces_ours(object, topic) {
        // All that is set on a topic goes over to its KafkaTopic, and tells who made it.
        return ConfigNames::All;
    }
    let of_loss = [config::CLEANUP, config::MAX_MESSAGE, config::RETENTION, config::IN_SYNC];
    ConfigNames::only(wanted(object).map(|(name, _)| name).chain(of_loss).chain(left(object)))
}

fn known(object: &ShareGroupDLQ) -> &[String] {
    let topic = object.status.as_ref().and_then(|status| status.topic.as_ref());
    topic.map_or(&[], |topic| &topic.configs)
}

fn left(object: &ShareGroupDLQ) -> impl Iterator<Item = &str> {
    config_values::left(known(object), &object.spec.topic.config)
}

/// What has left the spec and is still set, by the KafkaTopic where there is one.
pub fn overdue<'a>(object: &'a ShareGroupDLQ, seen: &'a Seen) -> impl Iterator<Item = &'a str> {
    let configs = seen.topic_configs.as_ref().and_then(|configs| configs.as_ref().ok());
    left(object).filter(move |name| match &seen.kafka_topic {
        None => configs.is_some_and(|configs| configs.is_set(name)),
        Some(Ok(Resource::Found { topic, .. })) => topic.own_config.contains_key(*name),
        Some(_) => false,
    })
}

/// The configs that are the object's to take back once it has changed the topic, or has not.
fn own_configs(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic, changed: bool) -> Vec<String> {
    if !may_change(object, observed, seen, topic) {
        // Until the object may again, if ever. A topic made anew has none of them.
        return told(object, topic).map_or(vec![], |told| told.configs.clone());
    }
    let set = wanted(object).map(|(name, _)| name).filter(|name| *name != config::CONSENT);
    let all: BTreeSet<_> = set.chain(overdue(object, seen).filter(|_| !changed)).collect();
    all.into_iter().map(str::to_owned).collect()
}

pub fn found(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic) -> (Finding, Vec<Action>) {
    let Some(Ok(configs)) = &seen.topic_configs else { return (unreadable(&topic.name), vec![]) };
    let mut differing = changes(configs, wanted(object));
    let mut growth = object.spec.topic.partitions.filter(|wanted| *wanted > partitions(topic));
    // Told once all is done that can be, and after what loses dead letters.
    let mut obstacle = unchangeable(object, topic);
    if may_change(object, observed, seen, topic) {
        differing.extend(overdue(object, seen).map(ConfigChange::delete));
    } else {
        obstacle = not_adopted(observed, &topic.name, &differing, growth).or(obstacle);
        // Every object of the topic needs it to take dead letters, and the one that decides about the rest may not be able to act.
        differing.retain(|change| is_consent(change) && is_ours(object, observed, seen, topic));
        growth = None;
    }
    if let Some((_, unfit)) = losses::after(&differing, object, seen).iter().find_map(losses::unfit) {
        return (unfit, vec![]);
    }
    let mut actions = vec![];
    actions.extend(growth.map(|count| Action::GrowPartitions { topic: topic.name.clone(), count }));
    if !differing.is_empty() {
        let drift = was_in_order(object, observed, conditions::TOPIC_READY);
        actions.push(Action::AlterTopic { topic: topic.name.clone(), changes: differing, drift });
    }
    if actions.is_empty() {
        return (obstacle.unwrap_or_else(|| in_order(object, observed, seen, topic)), vec![]);
    }
    let finding = Finding::waiting(Reason::Changing, format!("topic {} is being changed", topic.name));
    (finding, if observed.recent.topic { vec![] } else { actions })
}

/// Where spec and topic differ and no change of the topic can mend it.
pub fn unchangeable(object: &ShareGroupDLQ, topic: &Topic) -> Option<Finding> {
    let (spec, name) = (&object.spec.topic, &topic.name);
    let (has, replicas) = (partitions(topic), replication(object, topic));
    if let Some(wanted) = spec.partitions.filter(|wanted| *wanted < has) {
        let message = format!(
            "topic {name} has {has} partitions, and a topic's partitions can't become fewer. Set spec.topic.partitions \
             to {has} or more, not {wanted}"
        );
        return Some(Finding::stuck(Reason::PartitionDecreaseNotSupported, message));
    }
    let wanted = spec.replication_factor.filter(|wanted| *wanted != replicas)?;
    let message = format!(
        "topic {name} has replication factor {replicas}, not {wanted}, and it is not changed here. Set \
         spec.topic.replicationFactor to {replicas}, or reassign: kafka-reassign-partitions.sh --bootstrap-server ..."
    );
    Some(Finding::stuck(Reason::ReplicationFactorDiffers, message))
}

/// A topic that was here before is changed only where the spec allows it, and one that another object rules is not.
pub fn may_change(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic) -> bool {
    is_ours(object, observed, seen, topic) && ruler(observed).is_none()
}

fn is_ours(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic) -> bool {
    object.spec.topic.adopt || origin(object, observed, seen, topic) == TopicOrigin::Created
}

pub fn is_consent(change: &ConfigChange) -> bool {
    change.name == config::CONSENT
}

/// The other object that decides what the topic is like.
pub fn ruler(observed: &Observed) -> Option<&str> {
    observed.peers.iter().find_map(|peer| match peer {
        Peer::Sharer { name, rules: true, .. } => Some(name.as_str()),
        _ => None,
    })
}

pub fn ruled(ruler: &str, name: &str, needed: &str) -> Finding {
    let message = format!(
        "topic {name} is that of ShareGroupDLQ {ruler} too, which came first and decides what it is like. It would have to be \
         changed to: {needed}. Ask for that there, leave it out of spec.topic here, or make a ShareGroupDLQ with a topic of its \
         own"
    );
    Finding::stuck(Reason::AdoptionNotAllowed, message)
}

pub fn not_adopted(
    observed: &Observed,
    name: &str,
    differing: &[ConfigChange],
    growth: Option<i32>,
) -> Option<Finding> {
    let mut needed = vec![];
    needed.extend(growth.map(|count| format!("{count} partitions")));
    needed.extend((!differing.is_empty()).then(|| listed(differing)));
    if needed.is_empty() {
        return None;
    }
    let needed = needed.join(", ");
    if let Some(ruler) = ruler(observed) {
        return Some(ruled(ruler, name, &needed));
    }
    if differing.iter().any(is_consent) {
        let message = format!(
            "topic {name} does not take dead letters: {consent} is not true. Set spec.topic.adopt to true, or \
             kafka-configs.sh --bootstrap-server ... --alter --topic {name} --add-config {consent}=true",
            consent = config::CONSENT
        );
        return Some(Finding::stuck(Reason::NotEnabledForGroups, message));
    }
    let message = format!(
        "topic {name} was not made by Redrive and would have to be changed to: {needed}. Set spec.topic.adopt to true, or \
         leave that out of spec.topic"
    );
    Some(Finding::stuck(Reason::AdoptionNotAllowed, message))
}

/// A topic that is as declared takes dead letters, unless brokers are away.
pub fn in_order(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic) -> Finding {
    if let Some(refusing) = losses::remaining(object, seen) {
        return refusing;
    }
    match origin(object, observed, seen, topic) {
        TopicOrigin::Created => Finding::good(Reason::Created, format!("Redrive made topic {}", topic.name)),
        _ => Finding::good(Reason::Exists, format!("topic {} takes dead letters", topic.name)),
    }
}

/// What an action would mend of the topic, if it does.
pub fn lack(action: &Action) -> Option<String> {
    match action {
        Action::CreateTopic(topic) => Some(format!("topic {} does not exist", topic.name)),
        Action::GrowPartitions { topic, count } => Some(format!("topic {topic} has fewer than {count} partitions")),
        Action::AlterTopic { topic, changes, .. } => Some(format!("topic {topic} lacks {}", listed(changes))),
        Action::ApplyKafkaTopic(of) => Some(format!("KafkaTopic {} is not as declared", of.name)),
        _ => None,
    }
}

/// A change that waits: nobody is to wait for it. `lacks`: what it would mend.
pub fn held(finding: Finding, hold: Option<&Hold>, lacks: &[String]) -> Finding {
    match hold {
        Some(Hold::Suspended) => {
            let lacks = if lacks.is_empty() { "a change of the topic is under way".into() } else { lacks.join(", ") };
            let message = format!("{lacks}. Nothing is done about it while spec.suspend is true");
            Finding::stuck(Reason::Suspended, message)
        }
        Some(Hold::Rival(winner)) => {
            Finding::stuck(Reason::ResourceConflict, format!("the topic is left to {winner}, which is older"))
        }
        None => finding,
    }
}

/// What the status has of this very topic, and not of one of that name before it.
fn told<'a>(object: &'a ShareGroupDLQ, topic: &Topic) -> Option<&'a TopicStatus> {
    let told = object.status.as_ref()?.topic.as_ref()?;
    (told.id.as_deref().and_then(parse_topic_id) == Some(topic.id)).then_some(told)
}

/// Whether it stands in the place of one that Redrive had made.
fn replaces_ours(object: &ShareGroupDLQ, topic: &Topic) -> bool {
    let before = object.status.as_ref().and_then(|status| status.topic.as_ref());
    let was_ours = |before: &TopicStatus| before.name == topic.name && before.origin == Some(TopicOrigin::Created);
    before.is_some_and(was_ours) && told(object, topic).is_none()
}

/// Whether a broker may have made the topic, for the dead letters that Redrive sends there.
fn is_made_by_broker(seen: &Seen) -> bool {
    let Some(Ok(configs)) = &seen.topic_configs else { return false };
    let has_more = configs.0.keys().any(|name| configs.is_set(name) && !SET_BY_BROKERS.contains(&name.as_str()));
    seen.cluster.brokers.values().any(|broker| broker.auto_create) && configs.is_true(config::CONSENT) && !has_more
}

/// How the topic came to be, by its id: a topic made anew by somebody else is not ours any more. One that was made or adopted
/// for an object that is gone is that of the next, by the ledger.
pub fn origin(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, topic: &Topic) -> TopicOrigin {
    match told(object, topic).and_then(|told| told.origin) {
        Some(origin @ (TopicOrigin::Created | TopicOrigin::Adopted)) => origin,
        _ if seen.has_own_kafka_topic() => TopicOrigin::Created,
        _ if observed.recent.creation.as_ref() == Some(&topic.name) => TopicOrigin::Created,
        _ if replaces_ours(object, topic) && is_made_by_broker(seen) => TopicOrigin::Created,
        _ if is_anothers(observed) => TopicOrigin::Existing,
        _ => match seen.mark {
            Mark::Created => TopicOrigin::Created,
            Mark::Adopted => TopicOrigin::Adopted,
            Mark::Absent | Mark::Unknown => TopicOrigin::Existing,
        },
    }
}

/// One that was here before and may not serve holds no dead letters.
pub fn holds_none(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, finding: &Finding) -> bool {
    let unfit = matches!(finding.reason, Reason::PrefixMismatch | Reason::SameAsSource);
    unfit && seen.topic.found().is_some_and(|topic| origin(object, observed, seen, topic) == TopicOrigin::Existing)
}

/// Two objects that may both change a topic could undo each other's changes without end.
fn is_anothers(observed: &Observed) -> bool {
    observed.peers.iter().any(|peer| matches!(peer, Peer::Sharer { .. } | Peer::Rival { wins: true, .. }))
}

/// The ledger entry by which the next object knows the topic, where that is missing. Not in a ledger that is none of ours.
pub fn own(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<Action> {
    let topic = seen.topic.found().filter(|_| seen.mark == Mark::Absent)?;
    let adopted = match origin(object, observed, seen, topic) {
        TopicOrigin::Existing => return None,
        origin => origin == TopicOrigin::Adopted,
    };
    let is_kept = super::remembered_ledger(object, seen) == seen.cluster.ledger;
    is_kept.then(|| Action::OwnTopic { topic: topic.name.clone(), id: topic.id, adopted })
}

/// What the status says of the topic once the actions are carried out.
pub fn status(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen, changed: bool) -> StatusPart<TopicStatus> {
    match &seen.topic {
        TopicLookup::Found(topic) => StatusPart::Now(TopicStatus {
            name: topic.name.clone(),
            id: Some(topic_id_text(topic.id)),
            partitions: Some(partitions(topic)),
            replication_factor: Some(replication(object, topic)),
            origin: Some(match origin(object, observed, seen, topic) {
                TopicOrigin::Existing if changed => TopicOrigin::Adopted,
                origin => origin,
            }),
            configs: own_configs(object, observed, seen, topic, changed),
        }),
        TopicLookup::Missing | TopicLookup::Invalid => StatusPart::Gone,
        TopicLookup::NotAuthorized => StatusPart::AsBefore,
    }
}

/// Whether the condition was True for the spec as it is now, or was so before Kafka was away: what differs then was changed by
/// somebody else.
pub fn was_in_order(object: &ShareGroupDLQ, observed: &Observed, type_: &str) -> bool {
    let Some(told) = conditions::find(object.conditions(), type_) else { return false };
    let remembered = observed.recent.in_order;
    match told.status.as_str() {
        "True" => told.observed_generation == object.metadata.generation,
        "Unknown" if type_ == conditions::TOPIC_READY => remembered.topic,
        "Unknown" => remembered.group,
        _ => false,
    }
}

pub fn partitions(topic: &Topic) -> i32 {
    i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)
}

/// The lowest of the partitions' replica counts: the weakest decides. While replicas move to other brokers a partition has the old
/// and the new ones: then the count of before.
pub fn replication(object: &ShareGroupDLQ, topic: &Topic) -> i32 {
    let lowest = topic.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0);
    let lowest = i32::try_from(lowest).unwrap_or(i32::MAX);
    let lags = topic.partitions.iter().any(|partition| partition.isr.len() < partition.replicas.len());
    let before = told(object, topic).and_then(|told| told.replication_factor);
    before.filter(|before| lags && *before < lowest).unwrap_or(lowest)
}
