//! The states of an object whose topic is made by way of a KafkaTopic.

use super::*;
use crate::api::{StrimziCluster, TopicStatus};
use crate::controllers::share_group_dlq::strimzi::client::{KafkaTopicError, Resource};
use crate::controllers::share_group_dlq::strimzi::kafka_topic::{KafkaTopic, OperatorSays};

/// The KafkaTopic is not there; the topic is as in the orderly world.
fn provisioned(object: &mut ShareGroupDLQ, seen: &mut Seen) {
    object.spec.topic.provisioner = Provisioner::KafkaTopic;
    object.spec.topic.create = CreatePolicy::Always;
    object.spec.kafka.bootstrap_servers = None;
    object.spec.kafka.strimzi_cluster =
        Some(serde_json::from_value::<StrimziCluster>(serde_json::json!({"name": "our"})).expect("a cluster"));
    seen.kafka_topic = Some(Ok(Resource::Absent { version: "v1" }));
}

/// One that Redrive made, and that is ready.
fn made(object: &mut ShareGroupDLQ, seen: &mut Seen) {
    provisioned(object, seen);
    let config = [(config::CONSENT.to_owned(), "true".to_owned())];
    let topic = KafkaTopic {
        name: "dlq.orders".into(),
        uid: "k1".into(),
        cluster: Some("our".into()),
        topic: "dlq.orders".into(),
        own_config: config.clone().into(),
        config: config.into(),
        is_ours: true,
        written: 1_000,
        told: OperatorSays::Ready,
        ..KafkaTopic::default()
    };
    seen.kafka_topic = Some(Ok(Resource::Found { version: "v1", topic: Box::new(topic) }));
}

fn of(seen: &mut Seen) -> &mut KafkaTopic {
    match &mut seen.kafka_topic {
        Some(Ok(Resource::Found { topic, .. })) => topic,
        other => panic!("{other:?}"),
    }
}

/// One that others made, without consent.
fn foreign(object: &mut ShareGroupDLQ, seen: &mut Seen) {
    made(object, seen);
    without_consent(seen);
    let topic = of(seen);
    (topic.is_ours, topic.config, topic.own_config) = (false, Default::default(), Default::default());
}

fn silent(seen: &mut Seen) {
    let topic = of(seen);
    (topic.told, topic.written) = (OperatorSays::Nothing, 3_000 - 60_001);
}

const fn row(
    name: &'static str,
    change: fn(&mut ShareGroupDLQ, &mut Seen),
    reason: Reason,
    actions: &'static [&'static str],
    stalled: bool,
    tells: &'static str,
) -> Row {
    Row { name, change, reason, actions, stalled, tells }
}

pub(super) const ROWS: &[Row] = &[
    row("KafkaTopic: all in order", made, Reason::Ready, &[], false, "dlq.orders"),
    row(
        "KafkaTopic: no cluster to be of",
        |object, seen| {
            provisioned(object, seen);
            object.spec.kafka.strimzi_cluster = None;
        },
        Reason::InvalidConfig,
        &[],
        true,
        "needs spec.kafka.strimziCluster",
    ),
    row(
        "KafkaTopic: no CRD",
        |object, seen| {
            provisioned(object, seen);
            seen.kafka_topic = Some(Ok(Resource::NotServed));
        },
        Reason::TopicOperatorSilent,
        &[],
        true,
        "Install Strimzi's CRDs",
    ),
    row(
        "KafkaTopic: no right to look",
        |object, seen| {
            provisioned(object, seen);
            let (name, reason) = ("dlq.orders".into(), "forbidden".into());
            seen.kafka_topic = Some(Err(KafkaTopicError::GetLeave { verb: "get", name, reason }));
        },
        Reason::NotAuthorized,
        &[],
        true,
        "Grant it get, create, patch and delete on kafkatopics",
    ),
    row(
        "KafkaTopic: missing, Always",
        |object, seen| {
            provisioned(object, seen);
            missing(seen);
        },
        Reason::Creating,
        &["make KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: missing, brokers do not create",
        |object, seen| {
            provisioned(object, seen);
            missing(seen);
            object.spec.topic.create = CreatePolicy::FollowBroker;
        },
        Reason::CreationNotAllowed,
        &[],
        true,
        "brokers 1, 2",
    ),
    row(
        "KafkaTopic: missing, Never",
        |object, seen| {
            provisioned(object, seen);
            missing(seen);
            object.spec.topic.create = CreatePolicy::Never;
        },
        Reason::TopicMissing,
        &[],
        false,
        "does not exist",
    ),
    row("KafkaTopic: none, and none needed", provisioned, Reason::Ready, &[], false, "dlq.orders"),
    row(
        "KafkaTopic: none, topic without consent",
        |object, seen| {
            provisioned(object, seen);
            without_consent(seen);
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "spec.topic.adopt",
    ),
    row(
        "KafkaTopic: none, topic without consent, adopted",
        |object, seen| {
            provisioned(object, seen);
            without_consent(seen);
            object.spec.topic.adopt = true;
        },
        Reason::Changing,
        &["make KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: none, topic without consent, Never",
        |object, seen| {
            provisioned(object, seen);
            without_consent(seen);
            (object.spec.topic.adopt, object.spec.topic.create) = (true, CreatePolicy::Never);
        },
        Reason::AdoptionNotAllowed,
        &[],
        true,
        "create is Never",
    ),
    row("KafkaTopic: of others", foreign, Reason::NotEnabledForGroups, &[], true, "in its spec.config"),
    row(
        "KafkaTopic: of others, adopted",
        |object, seen| {
            foreign(object, seen);
            object.spec.topic.adopt = true;
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: of others, as declared",
        |object, seen| {
            made(object, seen);
            of(seen).is_ours = false;
        },
        Reason::Ready,
        &[],
        false,
        "dlq.orders",
    ),
    row(
        "KafkaTopic: of another cluster",
        |object, seen| {
            foreign(object, seen);
            object.spec.topic.adopt = true;
            of(seen).cluster = Some("their".into());
        },
        Reason::AdoptionNotAllowed,
        &[],
        true,
        "Kafka cluster their",
    ),
    row(
        "KafkaTopic: more partitions",
        |object, seen| {
            made(object, seen);
            of(seen).partitions = Some(2);
            object.spec.topic.partitions = Some(3);
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: fewer partitions",
        |object, seen| {
            made(object, seen);
            object.spec.topic.partitions = Some(1);
        },
        Reason::PartitionDecreaseNotSupported,
        &[],
        true,
        "to 2 or more",
    ),
    row(
        "KafkaTopic: fewer partitions, and consent taken away",
        |object, seen| {
            made(object, seen);
            without_consent(seen);
            object.spec.topic.partitions = Some(1);
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "to 2 or more",
    ),
    row(
        "KafkaTopic: a config has left the spec",
        |object, seen| {
            made(object, seen);
            let known = TopicStatus { configs: vec!["retention.ms".into()], ..TopicStatus::default() };
            object.status.get_or_insert_default().topic = Some(known);
            of(seen).own_config.insert("retention.ms".into(), "1000".into());
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: changed by others",
        |object, seen| {
            made(object, seen);
            was_ready(object);
            of(seen).config.insert(config::CONSENT.into(), "false".into());
        },
        Reason::Changing,
        &["KafkaTopic drift"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: the topic alone was changed",
        |object, seen| {
            made(object, seen);
            was_ready(object);
            without_consent(seen);
        },
        Reason::Changing,
        &[],
        false,
        "the topic operator is to bring topic dlq.orders to what it says",
    ),
    row(
        "KafkaTopic: not yet looked at",
        |object, seen| {
            made(object, seen);
            of(seen).told = OperatorSays::Nothing;
            missing(seen);
        },
        Reason::Creating,
        &[],
        false,
        "the topic operator is to make topic dlq.orders",
    ),
    row(
        "KafkaTopic: silent operator",
        |object, seen| {
            made(object, seen);
            missing(seen);
            silent(seen);
        },
        Reason::TopicOperatorSilent,
        &[],
        false,
        "runs and watches this namespace",
    ),
    row(
        "KafkaTopic: refused for good",
        |object, seen| {
            made(object, seen);
            of(seen).told = OperatorSays::NotReady { reason: "NotSupported".into(), message: "no fewer".into() };
        },
        Reason::TopicOperatorRefused,
        &[],
        true,
        "NotSupported: no fewer",
    ),
    row(
        "KafkaTopic: refused for now",
        |object, seen| {
            made(object, seen);
            of(seen).told = OperatorSays::NotReady { reason: "KafkaError".into(), message: "timed out".into() };
        },
        Reason::TopicOperatorRefused,
        &[],
        false,
        "KafkaError: timed out",
    ),
    row(
        "KafkaTopic: being deleted",
        |object, seen| {
            made(object, seen);
            of(seen).deleted = Some(2_000);
        },
        Reason::Creating,
        &[],
        false,
        "is being deleted",
    ),
    row(
        "KafkaTopic: deletion hangs",
        |object, seen| {
            made(object, seen);
            of(seen).deleted = Some(3_000 - 60_001);
        },
        Reason::TopicOperatorSilent,
        &[],
        false,
        "does not let it go",
    ),
    row(
        "KafkaTopic: compacted",
        |object, seen| {
            made(object, seen);
            of(seen).config.insert(config::CLEANUP.into(), "compact".into());
        },
        Reason::CompactedTopic,
        &[],
        true,
        "KafkaTopic dlq.orders has cleanup.policy: compact",
    ),
];

#[test]
fn kafka_is_never_asked_to_change_the_topic_itself() {
    for row in ROWS {
        let (object, observed) = world(row.change);
        let by_admin = |action: &Action| !matches!(action, Action::ApplyKafkaTopic(_) | Action::AlterGroup { .. });
        assert!(!plan(&object, &observed).actions.iter().any(by_admin), "{}", row.name);
    }
}

#[test]
fn while_the_operator_is_waited_for_looks_become_rarer() {
    let waits = |change: fn(&mut ShareGroupDLQ, &mut Seen)| {
        let (object, observed) = world(change);
        plan(&object, &observed).next
    };
    assert_eq!(waits(made), Next::Resync);
    let unheard = |object: &mut ShareGroupDLQ, seen: &mut Seen| {
        made(object, seen);
        silent(seen);
    };
    assert_eq!(waits(unheard), Next::Await);
}

#[test]
fn what_stays_different_in_kafka_is_the_operators_silence_at_last() {
    let (mut object, mut observed) = world(|object, seen| {
        made(object, seen);
        without_consent(seen);
    });
    let (since, generation) = (crate::api::Time(jiff::Timestamp::UNIX_EPOCH), object.metadata.generation);
    let conditions = &mut object.status.get_or_insert_default().conditions;
    conditions::set(conditions, conditions::TOPIC_READY, ConditionStatus::False, "Changing", "", generation, &since);
    for (now, reason) in [(100_000, Reason::Changing), (182_000, Reason::TopicOperatorSilent)] {
        observed.now = now;
        assert_eq!(plan(&object, &observed).verdict.topic.reason, reason, "{now}");
    }
}

#[test]
fn a_kafka_topic_is_as_the_spec_asks_and_takes_along_what_is_set_on_the_topic() {
    let (mut object, mut observed) = world(|object, seen| {
        provisioned(object, seen);
        missing(seen);
        (object.spec.topic.partitions, object.spec.topic.replication_factor) = (Some(6), Some(3));
        object.spec.topic.config.insert("retention.ms".into(), "1000".into());
    });
    let declared = |object: &ShareGroupDLQ, observed: &Observed| match plan(object, observed).actions.as_slice() {
        [Action::ApplyKafkaTopic(of)] => (**of).clone(),
        other => panic!("{other:?}"),
    };
    let first = declared(&object, &observed);
    let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let config = [(config::CONSENT, "true"), ("retention.ms", "1000")].map(text);
    assert_eq!((first.partitions, first.replicas, &first.config), (Some(6), Some(3), &config.into()));
    assert_eq!((first.is_ours, first.uid, first.cluster.as_str()), (true, None, "our"));

    object.spec.topic.adopt = true;
    (object.spec.topic.partitions, object.spec.topic.replication_factor) = (None, None);
    let KafkaSeen::Seen(seen) = &mut observed.kafka else { panic!("Kafka was seen") };
    seen.topic = TopicLookup::Found(topic());
    seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "false"), ("segment.bytes", "5")])));
    let kept = declared(&object, &observed).config;
    assert_eq!(kept.get("segment.bytes").map(String::as_str), Some("5"));
    assert_eq!(kept.get(config::CONSENT).map(String::as_str), Some("true"));
}
