//! Other ShareGroupDLQs that touch what this one touches.

use super::cluster::Facts;
use crate::api::{DeletionPolicy, DlqReason, ORPHAN, ShareGroupDLQ, TopicOrigin, conditions};
use crate::connect::Connections;
use crate::kafka::{TopicId, parse_topic_id};
use kube::{Resource, ResourceExt};

type Age = (Option<jiff::Timestamp>, Option<String>);

/// How another object stands to this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// Wants the same group of the same cluster. `shares`: the same topic too. `retains`: it leaves both when it goes.
    Rival { name: String, wins: bool, shares: bool, retains: bool },
    /// Another group's dead letters go to the same topic. `rules`: it may change the topic, and this one may not: the two
    /// would undo each other's changes without end.
    Sharer { name: String, group: String, rules: bool },
    /// Wants the same group or topic of a cluster that is not known yet, which matters to one that is deleted. `was_tried`: that
    /// was looked for.
    Unplaced { name: String, was_tried: bool },
}

/// The peers of `object` among `others`, which may be all there are or only those that touch the same. The topic is its
/// own, as just seen.
pub fn find(
    known: (&Facts, &Connections),
    object: &ShareGroupDLQ,
    cluster_id: &str,
    (topic, topic_id): (&str, Option<TopicId>),
    others: &[&ShareGroupDLQ],
) -> Vec<Peer> {
    let others = others.iter().filter(|other| other.uid() != object.uid());
    let mut peers: Vec<_> =
        others.filter_map(|other| stand(known, object, cluster_id, (topic, topic_id), other)).collect();
    peers.sort_by_key(|peer| match peer {
        Peer::Rival { name, wins, .. } => (!wins, name.clone()),
        Peer::Sharer { name, .. } | Peer::Unplaced { name, .. } => (true, name.clone()),
    });
    peers
}

/// How `other` stands to `object`, if it touches the same.
fn stand(
    known: (&Facts, &Connections),
    object: &ShareGroupDLQ,
    cluster_id: &str,
    (topic, topic_id): (&str, Option<TopicId>),
    other: &ShareGroupDLQ,
) -> Option<Peer> {
    let name = format!("{}/{}", other.namespace().unwrap_or_default(), other.name_any());
    let (of_group, of_topic) = (other.spec.group_id == object.spec.group_id, name_of(other) == Some(topic));
    let cluster = cluster_of(known, other);
    if cluster.is_none() && leaves(object) && !leaves(other) && (of_group || of_topic) {
        return Some(Peer::Unplaced { name, was_tried: !other.conditions().is_empty() });
    }
    let is_here = cluster.as_deref() == Some(cluster_id);
    if of_group {
        // One that is deleted keeps the group for as long as a replay of it runs, but not while it can't go for other reasons;
        // to another that is deleted it is nobody.
        let counts = !leaves(other) || !(leaves(object) || is_stuck(other));
        let shares = name_of(other).is_none_or(|name| name == topic);
        let retains = retains(other);
        return (counts && is_here).then(|| Peer::Rival { name, wins: age(other) < age(object), shares, retains });
    }
    let shares = topic_id.is_some() && (topic_of(other) == topic_id || (of_topic && is_here));
    let rules = may_change(other) && claim(other) < claim(object);
    (shares && !leaves(other)).then(|| Peer::Sharer { name, group: other.spec.group_id.clone(), rules })
}

fn retains(object: &ShareGroupDLQ) -> bool {
    object.spec.deletion_policy == DeletionPolicy::Retain || is_orphaned(object) || object.retained_by().is_some()
}

/// Whether its annotation says to leave topic and group, however people write a yes.
pub fn is_orphaned(object: &impl ResourceExt) -> bool {
    let is_yes = |value: &String| ["true", "yes", "on", "1"].iter().any(|yes| value.trim().eq_ignore_ascii_case(yes));
    object.annotations().get(ORPHAN).is_some_and(is_yes)
}

fn leaves(object: &ShareGroupDLQ) -> bool {
    object.meta().deletion_timestamp.is_some()
}

/// Whether it can't be deleted. While a replay runs it is Ready as before.
fn is_stuck(object: &ShareGroupDLQ) -> bool {
    let conditions = object.conditions();
    let ready = conditions::find(conditions, conditions::READY);
    ready.is_some_and(|ready| ready.reason == DlqReason::DeletionBlocked.to_string())
}

fn made_it(object: &ShareGroupDLQ) -> bool {
    let topic = object.status.as_ref().and_then(|status| status.topic.as_ref());
    topic.is_some_and(|topic| topic.origin == Some(TopicOrigin::Created))
}

fn may_change(object: &ShareGroupDLQ) -> bool {
    object.spec.topic.adopt || made_it(object)
}

/// Whoever made the topic comes before those that adopt it, and of these the older one before the younger.
fn claim(object: &ShareGroupDLQ) -> (bool, Age) {
    (!made_it(object), age(object))
}

/// The older object wins; of two of the same second the one with the lower uid.
fn age(object: &ShareGroupDLQ) -> Age {
    (object.creation_timestamp().map(|time| time.0), object.uid())
}

/// By cluster id, not by address: one cluster has many addresses.
fn cluster_of((facts, connections): (&Facts, &Connections), object: &ShareGroupDLQ) -> Option<String> {
    let settings = connections.known(&object.namespace().unwrap_or_default(), &object.spec.kafka);
    let known = settings.and_then(|settings| facts.cluster_id(&settings));
    let reported = || object.status.as_ref()?.broker.as_ref()?.cluster_id.clone();
    known.or_else(reported)
}

/// The topic it asks for, or was seen to use.
fn name_of(object: &ShareGroupDLQ) -> Option<&str> {
    let in_use = || object.status.as_ref()?.topic.as_ref().map(|topic| topic.name.as_str());
    object.spec.topic.name.as_deref().or_else(in_use)
}

fn topic_of(object: &ShareGroupDLQ) -> Option<TopicId> {
    object.status.as_ref()?.topic.as_ref()?.id.as_deref().and_then(parse_topic_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{BrokerStatus, TopicStatus};
    use crate::controllers::share_group_dlq::plan::fixtures::{TOPIC_ID, object};
    use crate::kafka::topic_id_text;

    const ADOPTING: fn(&mut ShareGroupDLQ) = |object| object.spec.topic.adopt = true;

    /// Made at that second, on the cluster `c1`, with the topic of the samples.
    fn made(second: i64, group: &str, change: fn(&mut ShareGroupDLQ)) -> ShareGroupDLQ {
        let mut object = object();
        let time = |second| crate::api::Time(jiff::Timestamp::from_second(second).expect("a time"));
        object.metadata.uid = Some(format!("u{second}"));
        object.metadata.creation_timestamp = Some(time(second));
        object.spec.group_id = group.into();
        let status = object.status.get_or_insert_default();
        status.broker = Some(BrokerStatus { cluster_id: Some("c1".into()), ..BrokerStatus::default() });
        let (name, id) = ("dlq.orders".into(), Some(topic_id_text(TOPIC_ID)));
        status.topic = Some(TopicStatus { name, id, origin: Some(TopicOrigin::Adopted), ..TopicStatus::default() });
        change(&mut object);
        object
    }

    fn how(other: &ShareGroupDLQ, object: &ShareGroupDLQ) -> Option<bool> {
        let (facts, connections) = (Facts::default(), Connections::default());
        let found = find((&facts, &connections), object, "c1", ("dlq.orders", Some(TOPIC_ID)), &[other]);
        found.into_iter().next().map(|peer| match peer {
            Peer::Rival { wins, .. } => wins,
            Peer::Sharer { rules, .. } => rules,
            Peer::Unplaced { .. } => false,
        })
    }

    #[test]
    fn whose_cluster_is_not_known_matters_to_one_that_is_deleted() {
        let new = made(2, "orders", |object| object.status = None);
        let stands = |object: &ShareGroupDLQ| {
            let (facts, connections) = (Facts::default(), Connections::default());
            find((&facts, &connections), object, "c1", ("dlq.orders", Some(TOPIC_ID)), &[&new])
        };
        assert_eq!(stands(&made(1, "orders", |_| {})), []);
        let unplaced = Peer::Unplaced { name: "shop/orders".into(), was_tried: false };
        assert_eq!(stands(&made(1, "orders", leaving)), [unplaced]);
    }

    fn leaving(object: &mut ShareGroupDLQ) {
        object.metadata.deletion_timestamp = object.metadata.creation_timestamp.clone();
    }

    #[test]
    fn of_one_group_the_older_object_wins_until_it_is_gone() {
        let (old, young) = (made(1, "orders", |_| {}), made(2, "orders", |_| {}));
        assert_eq!((how(&old, &young), how(&young, &old)), (Some(true), Some(false)));
        let old = made(1, "orders", leaving);
        assert_eq!((how(&old, &young), how(&young, &old)), (Some(true), Some(false)));
        assert_eq!(how(&old, &made(2, "orders", leaving)), None, "both go");
        let stuck = made(1, "orders", |object| {
            leaving(object);
            let (status, now) = (object.status.get_or_insert_default(), object.metadata.creation_timestamp.clone());
            let (type_, no) = (conditions::READY, conditions::ConditionStatus::False);
            let now = now.expect("a time");
            conditions::set(&mut status.conditions, type_, no, DlqReason::DeletionBlocked, "", None, &now);
        });
        assert_eq!(how(&stuck, &young), None, "nobody waits for what may never go");
    }

    #[test]
    fn of_one_topic_whoever_made_it_decides_then_the_older_that_adopts_it() {
        let (old, young) = (made(1, "orders", ADOPTING), made(2, "carts", ADOPTING));
        assert_eq!((how(&old, &young), how(&young, &old)), (Some(true), Some(false)));
        let maker = made(3, "fees", |object| {
            let topic = object.status.as_mut().and_then(|status| status.topic.as_mut());
            topic.expect("a topic").origin = Some(TopicOrigin::Created);
        });
        assert_eq!((how(&maker, &old), how(&old, &maker)), (Some(true), Some(false)));
        assert_eq!(how(&made(1, "orders", |_| {}), &young), Some(false), "it changes nothing itself");
    }
}
