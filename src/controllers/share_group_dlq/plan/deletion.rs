//! What becomes of topic and group when an object with `deletionPolicy: Delete` is deleted.

use super::{Action, Finding, Outlook, Plan, Reason, StatusPart, Warning, group, other_cluster, topic};
use crate::api::{AS_CLI, DeletionPolicy, ORPHAN, ShareGroupDLQ, TopicOrigin, conditions};
use crate::controllers::share_group_dlq::observe::related_objects::Peer;
use crate::controllers::share_group_dlq::observe::snapshot::{KafkaSeen, Observed, Seen};
use crate::controllers::share_group_dlq::strimzi::client::Resource;
use crate::kafka::admin::{ConfigChange, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use kube::ResourceExt;
use std::collections::BTreeSet;

/// The next step of a deletion.
#[derive(Clone, Debug, PartialEq)]
pub enum DeletionStep {
    /// Once these are carried out the object may go. `kept`: why the topic stays, where that may surprise.
    Go { actions: Vec<Action>, kept: Option<String> },
    /// Something stands in the way.
    Wait(Finding),
}

pub fn next_step(object: &ShareGroupDLQ, observed: &Observed) -> DeletionStep {
    if let Some(why) = without_claim(object, observed) {
        return DeletionStep::Go { actions: vec![], kept: Some(format!("topic and group configs are kept: {why}")) };
    }
    match &observed.kafka {
        KafkaSeen::NotAsked(_) | KafkaSeen::Trouble(_) if !was_seen(object) => nothing(),
        KafkaSeen::NotAsked(error) => not_yet(object, error),
        KafkaSeen::Trouble(error) => not_yet(object, error.as_ref()),
        KafkaSeen::Seen(seen) => with_kafka(object, observed, seen),
    }
}

fn was_seen(object: &ShareGroupDLQ) -> bool {
    object.status.as_ref().is_some_and(|status| status.broker.is_some())
}

/// Why nothing is this object's to remove. Its own status tells: the one that held the group may have gone a moment ago.
fn without_claim(object: &ShareGroupDLQ, observed: &Observed) -> Option<String> {
    if let Some(older) = object.retained_by() {
        return Some(format!("ShareGroupDLQ {older} had them first, and retains them"));
    }
    let ready = conditions::find(object.conditions(), conditions::READY);
    let has_lost = ready.is_some_and(|ready| ready.reason == Reason::ResourceConflict.to_string());
    let has_letters =
        matches!(&observed.kafka, KafkaSeen::Seen(seen) if seen.backlog.as_ref().is_some_and(|of| of.messages > 0));
    (has_lost || (has_letters && !was_seen(object))).then(|| "this ShareGroupDLQ did not hold the group".into())
}

/// The older object whose `Retain` holds for this one too. It stays told when that is gone: where both are deleted one after
/// the other, this one holds the group in between.
pub fn retained_by(observed: &Observed) -> StatusPart<String> {
    let older = observed.peers.iter().filter_map(|peer| match peer {
        Peer::Rival { name, wins: true, shares: true, retains } => Some((name, *retains)),
        _ => None,
    });
    match older.max_by_key(|(_, retains)| *retains) {
        Some((name, true)) => StatusPart::Now(name.clone()),
        Some(_) => StatusPart::Gone,
        None => StatusPart::AsBefore,
    }
}

/// The ways out of these findings are to replace the object or to adopt the topic. With `Delete` either can cost the topic.
pub fn with_caution(finding: Finding, object: &ShareGroupDLQ, seen: &Seen) -> Finding {
    use Reason::{
        AdoptionNotAllowed, CompactedTopic, MessageSizeTooSmall, NotEnabledForGroups, PrefixMismatch, SameAsSource,
    };
    let risky =
        [AdoptionNotAllowed, CompactedTopic, MessageSizeTooSmall, NotEnabledForGroups, PrefixMismatch, SameAsSource];
    let may_delete = object.spec.deletion_policy == DeletionPolicy::Delete && seen.topic.found().is_some();
    if !(may_delete && risky.contains(&finding.reason)) {
        return finding;
    }
    let caution = "First set spec.deletionPolicy to Retain: with Delete, a topic that Redrive made or adopted goes with this object";
    Finding { message: format!("{}\n{caution}", finding.message), ..finding }
}

fn not_yet(object: &ShareGroupDLQ, error: &impl std::fmt::Display) -> DeletionStep {
    let message =
        format!("topic and group configs can't be removed yet: {error}. It is tried again{}", or_orphan(object));
    blocked(Outlook::Waiting, message)
}

/// While a replay runs the object goes on as before, and stays Ready: a replay waits for that, and this waits for the replay.
/// `running`: the DLQReplays of this object that have begun and not ended.
pub fn busy(mut plan: Plan, running: &[String]) -> Plan {
    let names = running.join(", ");
    let message = format!(
        "DLQReplay {names} is still running: when it ends this object goes, and the topic with all dead letters in it, if \
         that is Redrive's (spec.deletionPolicy is Delete). To keep the topic, set spec.deletionPolicy to Retain"
    );
    // A running replay is to hear first of what would make it lose messages.
    let graver =
        plan.verdict.warnings.iter().take_while(|warning| warning.reason == Reason::BrokersNotAuthorized).count();
    plan.verdict.warnings.insert(graver, Warning { reason: Reason::DeletionBlocked, message });
    plan
}

/// What the conditions say while the object waits to go.
pub fn waiting(plan: Plan, finding: Finding) -> Plan {
    let verdict = super::Verdict { conflict: Some(finding), ..plan.verdict };
    // What the actions would have led to is not so.
    Plan { actions: vec![], topic: StatusPart::AsBefore, group_configs: None, verdict, ..plan }
}

/// A step that Kafka refused.
pub fn refused(object: &ShareGroupDLQ, error: &impl std::fmt::Display) -> Finding {
    let message = format!("{error}. It is tried again{}", or_orphan(object));
    Finding::waiting(Reason::DeletionBlocked, message)
}

fn blocked(outlook: Outlook, message: String) -> DeletionStep {
    DeletionStep::Wait(Finding { outlook, ..Finding::waiting(Reason::DeletionBlocked, message) })
}

fn nothing() -> DeletionStep {
    DeletionStep::Go { actions: vec![], kept: None }
}

pub fn or_orphan(object: &impl ResourceExt) -> String {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    let unread = object.annotations().get(ORPHAN).map(|value| format!(" ({ORPHAN} is \"{value:.40}\", not true)"));
    let unread = unread.unwrap_or_default();
    format!(
        ", or leave topic and group as they are{unread}: kubectl -n {namespace} annotate sharegroupdlq {name} --overwrite {AS_CLI} {ORPHAN}=true"
    )
}

fn with_kafka(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> DeletionStep {
    if let Some(changed) = other_cluster(object, seen) {
        return blocked(Outlook::Stuck, format!("{}{}", changed.message, or_orphan(object)));
    }
    let others = leave_to_rivals(object, observed, seen).or_else(|| spare_unplaced(object, observed, seen));
    if let Some(step) = others {
        return step;
    }
    if object.spec.suspend {
        let message = format!(
            "spec.suspend is true, so nothing is changed in Kafka. Set it to false to have the topic deleted{}",
            or_orphan(object)
        );
        return blocked(Outlook::Stuck, message);
    }
    if seen.topic == TopicLookup::NotAuthorized || seen.group_configs.is_err() {
        let message = format!(
            "the operator may not look at topic {} or at the configs of group {}. Grant it Describe on the one and \
             DescribeConfigs on the other{}",
            seen.topic_name,
            object.spec.group_id,
            or_orphan(object)
        );
        return blocked(Outlook::Stuck, message);
    }
    if let Some(Err(error)) = &seen.kafka_topic {
        return blocked(Outlook::Waiting, format!("{error}{}", or_orphan(object)));
    }
    let (delete, kept) = match deletion(object, observed, seen) {
        Deletion::Of(action) => match (user(object, observed, seen), hidden_users(seen)) {
            (Some(user), _) => (None, Some(format!("topic {} is kept: {user}", seen.topic_name))),
            (None, Some(why)) => return blocked(Outlook::Stuck, format!("{why}{}", or_orphan(object))),
            (None, None) => (Some(action), None),
        },
        Deletion::Kept(why) => (None, Some(format!("topic {} is kept: {why}", seen.topic_name))),
        Deletion::Nothing => (None, None),
    };
    // The group first: it is not to be pointed to a topic that is gone.
    DeletionStep::Go { actions: reset(object, seen).into_iter().chain(delete).collect(), kept }
}

/// What is to be deleted, if nobody else needs it.
enum Deletion {
    Of(Action),
    Kept(String),
    Nothing,
}

/// A topic of a topic operator goes with its KafkaTopic: deleted in Kafka it would come back. One that was made for an object
/// that is gone is the next one's, as its topic is.
fn deletion(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Deletion {
    let topic = deletable(object, observed, seen);
    match (&seen.kafka_topic, topic) {
        (Some(Ok(Resource::Found { topic: of, .. })), _) if of.deleted.is_some() => Deletion::Nothing,
        (Some(Ok(Resource::Found { version, topic: of })), topic)
            if of.is_ours || (of.is_redrives && topic.is_some()) =>
        {
            Deletion::Of(Action::DeleteKafkaTopic { version, name: of.name.clone(), uid: of.uid.clone() })
        }
        (Some(Ok(Resource::Found { topic: of, .. })), Some(_)) => {
            Deletion::Kept(format!("its KafkaTopic {} was not made for this ShareGroupDLQ", of.name))
        }
        (Some(_), Some(_)) => Deletion::Kept("it has no KafkaTopic, and spec.topic.provisioner is KafkaTopic".into()),
        (None, Some(topic)) => Deletion::Of(Action::DeleteTopic { topic: topic.name.clone(), id: topic.id }),
        (_, None) => Deletion::Nothing,
    }
}

/// The topic, if this operator made or adopted it; by its id, so not one that somebody has made anew since.
fn deletable<'s>(object: &ShareGroupDLQ, observed: &Observed, seen: &'s Seen) -> Option<&'s Topic> {
    let topic = seen.topic.found()?;
    matches!(topic::origin(object, observed, seen, topic), TopicOrigin::Created | TopicOrigin::Adopted).then_some(topic)
}

/// Where another object has the same group: the group's configs are its own then, and so is the topic, unless it has another.
/// That one may still get dead letters until the group is pointed elsewhere: it stays, and that is told.
fn leave_to_rivals(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<DeletionStep> {
    let mut rivals = observed.peers.iter().filter_map(|peer| match peer {
        Peer::Rival { name, shares, .. } => Some((name, *shares)),
        Peer::Sharer { .. } | Peer::Unplaced { .. } => None,
    });
    let (rival, shares) = rivals.next()?;
    let is_left = !shares && rivals.all(|(_, shares)| !shares);
    let topic = deletable(object, observed, seen).filter(|_| is_left);
    let kept = topic.map(|topic| {
        format!(
            "topic {} is kept: ShareGroupDLQ {rival} has the group now, with another topic. Delete it once nobody needs what is in \
             it: kafka-topics.sh --bootstrap-server ... --delete --topic {}",
            topic.name, topic.name
        )
    });
    Some(DeletionStep::Go { actions: vec![], kept })
}

/// Where another object wants the group or the topic, perhaps on another cluster: one that takes this one's place, as with a
/// renamed Helm release, may be some moments old.
fn spare_unplaced(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<DeletionStep> {
    let mut unplaced = observed.peers.iter().filter_map(|peer| match peer {
        Peer::Unplaced { name, was_tried } => Some((name, *was_tried)),
        _ => None,
    });
    let (other, was_tried) = unplaced.next()?;
    let (topic, group) = (&seen.topic_name, &object.spec.group_id);
    if !(was_tried && unplaced.all(|(_, was_tried)| was_tried)) {
        let message = format!(
            "ShareGroupDLQ {other} asks for topic {topic} or group {group} too, and was not looked at yet. It is waited for{}",
            or_orphan(object)
        );
        return Some(blocked(Outlook::Waiting, message));
    }
    let kept = format!(
        "topic {topic} and the configs of group {group} are left as they are: ShareGroupDLQ {other} may need them, which has not \
         reached its Kafka cluster yet. The group still sends its dead letters there"
    );
    Some(DeletionStep::Go { actions: vec![], kept: Some(kept) })
}

/// Who else needs the topic.
fn user(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Option<String> {
    let sharer = observed.peers.iter().find_map(|peer| match peer {
        Peer::Sharer { name, .. } => Some(format!("ShareGroupDLQ {name} uses it")),
        Peer::Rival { .. } | Peer::Unplaced { .. } => None,
    });
    let mut groups = seen.users.iter().flat_map(|users| &users.groups).filter(|group| **group != object.spec.group_id);
    sharer.or_else(|| groups.next().map(|group| format!("group {group} sends its dead letters there")))
}

/// Dead letters that nobody was seen to need may still be somebody's.
fn hidden_users(seen: &Seen) -> Option<String> {
    let why = seen.users.as_ref()?.hidden.as_ref()?;
    Some(format!(
        "topic {} is not deleted, as other groups may send their dead letters there: {why}. Grant the operator DescribeConfigs on \
         the cluster and on all groups",
        seen.topic_name
    ))
}

/// Takes away what the object had set on the group, where it still stands. A group that was pointed elsewhere copies records, or
/// does not, as whoever did that wants it.
fn reset(object: &ShareGroupDLQ, seen: &Seen) -> Option<Action> {
    let (group, Ok(configs)) = (&object.spec.group_id, &seen.group_configs) else { return None };
    if seen.cluster.groups.get(group).is_some_and(|kind| *kind != GroupKind::Share) {
        return None;
    }
    let is_ours = configs.value(config::TOPIC_NAME) == Some(&seen.topic_name);
    let pointing = [config::TOPIC_NAME, config::COPY].into_iter().filter(|_| is_ours);
    let names: BTreeSet<_> = group::own(object, configs).chain(pointing).collect();
    let changes: Vec<_> = names.into_iter().filter(|name| configs.is_set(name)).map(ConfigChange::delete).collect();
    (!changes.is_empty()).then(|| Action::AlterGroup { group: group.clone(), changes, drift: false })
}

#[cfg(test)]
mod tests;
