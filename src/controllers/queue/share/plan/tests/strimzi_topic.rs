//! The states of an object whose topic is provisioned through a KafkaTopic.

use super::*;
use crate::api::{StrimziCluster, TopicStatus};
use crate::connect::strimzi::client::{KafkaTopicError, KafkaTopicLookup};
use crate::connect::strimzi::kafka_topic::{KafkaTopic, OperatorStatus};

/// Selects the KafkaTopic provisioner. The topic is healthy, but no KafkaTopic exists.
fn use_strimzi(object: &mut ShareGroupDLQ, kafka: &mut KafkaState) {
    object.spec.topic.provisioner = Provisioner::KafkaTopic;
    object.spec.topic.create = CreatePolicy::Always;
    object.spec.kafka.bootstrap_servers = None;
    object.spec.kafka.strimzi_cluster = Some(
        serde_json::from_value::<StrimziCluster>(serde_json::json!({"name": "our"}))
            .expect("a cluster"),
    );
    kafka.kafka_topic = Some(Ok(KafkaTopicLookup::Absent { version: "v1" }));
}

/// Adds a ready KafkaTopic that Redrive created.
fn with_owned_kafka_topic(object: &mut ShareGroupDLQ, kafka: &mut KafkaState) {
    use_strimzi(object, kafka);
    let config = [(config::DLQ_ENABLED.to_owned(), "true".to_owned())];
    let topic = KafkaTopic {
        name: "dlq.orders".into(),
        uid: "k1".into(),
        cluster: Some("our".into()),
        topic: "dlq.orders".into(),
        applied_config: config.clone().into(),
        config: config.into(),
        is_owned: true,
        written_at: 1_000,
        status: OperatorStatus::Ready,
        ..KafkaTopic::default()
    };
    kafka.kafka_topic = Some(Ok(KafkaTopicLookup::Found {
        version: "v1",
        topic: Box::new(topic),
    }));
}

fn kafka_topic(kafka: &mut KafkaState) -> &mut KafkaTopic {
    match &mut kafka.kafka_topic {
        Some(Ok(KafkaTopicLookup::Found { topic, .. })) => topic,
        other => panic!("{other:?}"),
    }
}

/// Adds a KafkaTopic that Redrive did not create and that is not DLQ-enabled.
fn with_foreign_kafka_topic(object: &mut ShareGroupDLQ, kafka: &mut KafkaState) {
    with_owned_kafka_topic(object, kafka);
    disable_dlq(kafka);
    let topic = kafka_topic(kafka);
    topic.is_owned = false;
    topic.config.clear();
    topic.applied_config.clear();
}

fn time_out_operator(kafka: &mut KafkaState) {
    let topic = kafka_topic(kafka);
    topic.status = OperatorStatus::Pending;
    topic.written_at = 3_000 - 60_001;
}

fn forbid_search(object: &mut ShareGroupDLQ, kafka: &mut KafkaState, namespace: &str) {
    use_strimzi(object, kafka);
    object.spec.topic.adopt = true;
    kafka.kafka_topic_search_error = Some(KafkaTopicError::SearchForbidden {
        namespace: namespace.into(),
    });
}

const fn row(
    name: &'static str,
    change: fn(&mut ShareGroupDLQ, &mut KafkaState),
    reason: Reason,
    actions: &'static [&'static str],
    stalled: bool,
    message_fragment: &'static str,
) -> Row {
    Row {
        name,
        change,
        reason,
        actions,
        stalled,
        message_fragment,
    }
}

pub(super) const ROWS: &[Row] = &[
    row(
        "KafkaTopic: healthy",
        with_owned_kafka_topic,
        Reason::Ready,
        &[],
        false,
        "dlq.orders",
    ),
    row(
        "KafkaTopic: no strimziCluster",
        |object, kafka| {
            use_strimzi(object, kafka);
            object.spec.kafka.strimzi_cluster = None;
        },
        Reason::InvalidConfig,
        &[],
        true,
        "needs spec.kafka.strimziCluster",
    ),
    row(
        "KafkaTopic: no CRD",
        |object, kafka| {
            use_strimzi(object, kafka);
            kafka.kafka_topic = Some(Ok(KafkaTopicLookup::NotServed));
        },
        Reason::TopicOperatorSilent,
        &[],
        true,
        "Install Strimzi's CRDs",
    ),
    row(
        "KafkaTopic: forbidden",
        |object, kafka| {
            use_strimzi(object, kafka);
            let name = "dlq.orders".into();
            let reason = "forbidden".into();
            kafka.kafka_topic = Some(Err(KafkaTopicError::Forbidden {
                verb: "get",
                name,
                reason,
            }));
        },
        Reason::NotAuthorized,
        &[],
        true,
        "Grant it get, create, patch and delete on kafkatopics",
    ),
    row(
        "KafkaTopic: missing, Always",
        |object, kafka| {
            use_strimzi(object, kafka);
            missing(kafka);
        },
        Reason::Creating,
        &["create KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: missing, brokers do not create",
        |object, kafka| {
            use_strimzi(object, kafka);
            missing(kafka);
            object.spec.topic.create = CreatePolicy::FollowBroker;
        },
        Reason::CreationNotAllowed,
        &[],
        true,
        "brokers 1, 2",
    ),
    row(
        "KafkaTopic: missing, Never",
        |object, kafka| {
            use_strimzi(object, kafka);
            missing(kafka);
            object.spec.topic.create = CreatePolicy::Never;
        },
        Reason::TopicMissing,
        &[],
        false,
        "does not exist",
    ),
    row(
        "KafkaTopic: in another namespace",
        |object, kafka| {
            with_foreign_kafka_topic(object, kafka);
            object.spec.topic.adopt = true;
            kafka_topic(kafka).other_namespace = Some("kafka".into());
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "KafkaTopic kafka/dlq.orders",
    ),
    row(
        "KafkaTopic: missing, own namespace not searched",
        |object, kafka| {
            forbid_search(object, kafka, "shop");
            missing(kafka);
        },
        Reason::NotAuthorized,
        &[],
        true,
        "get and list on kafkatopics",
    ),
    row(
        "KafkaTopic: missing, cluster's namespace not searched",
        |object, kafka| {
            forbid_search(object, kafka, "kafka");
            missing(kafka);
        },
        Reason::Creating,
        &["create KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: topic exists, cluster's namespace not searched",
        |object, kafka| {
            forbid_search(object, kafka, "kafka");
            disable_dlq(kafka);
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "search namespace kafka",
    ),
    row(
        "KafkaTopic: none, and none needed",
        use_strimzi,
        Reason::Ready,
        &[],
        false,
        "dlq.orders",
    ),
    row(
        "KafkaTopic: none, topic not DLQ-enabled",
        |object, kafka| {
            use_strimzi(object, kafka);
            disable_dlq(kafka);
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "spec.topic.adopt",
    ),
    row(
        "KafkaTopic: none, topic not DLQ-enabled, adopted",
        |object, kafka| {
            use_strimzi(object, kafka);
            disable_dlq(kafka);
            object.spec.topic.adopt = true;
        },
        Reason::Changing,
        &["create KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: none, topic not DLQ-enabled, Never",
        |object, kafka| {
            use_strimzi(object, kafka);
            disable_dlq(kafka);
            (object.spec.topic.adopt, object.spec.topic.create) = (true, CreatePolicy::Never);
        },
        Reason::AdoptionNotAllowed,
        &[],
        true,
        "create is Never",
    ),
    row(
        "KafkaTopic: foreign",
        with_foreign_kafka_topic,
        Reason::NotEnabledForGroups,
        &[],
        true,
        "in its spec.config",
    ),
    row(
        "KafkaTopic: foreign, adopted",
        |object, kafka| {
            with_foreign_kafka_topic(object, kafka);
            object.spec.topic.adopt = true;
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: foreign, matches the spec",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).is_owned = false;
        },
        Reason::Ready,
        &[],
        false,
        "dlq.orders",
    ),
    row(
        "KafkaTopic: of another cluster",
        |object, kafka| {
            with_foreign_kafka_topic(object, kafka);
            object.spec.topic.adopt = true;
            kafka_topic(kafka).cluster = Some("their".into());
        },
        Reason::AdoptionNotAllowed,
        &[],
        true,
        "Kafka cluster their",
    ),
    row(
        "KafkaTopic: more partitions",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).partitions = Some(2);
            object.spec.topic.partitions = Some(3);
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: fewer partitions",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            object.spec.topic.partitions = Some(1);
        },
        Reason::PartitionDecreaseNotSupported,
        &[],
        true,
        "to 2 or more",
    ),
    row(
        "KafkaTopic: fewer partitions, and DLQ disabled",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            disable_dlq(kafka);
            object.spec.topic.partitions = Some(1);
        },
        Reason::NotEnabledForGroups,
        &[],
        true,
        "to 2 or more",
    ),
    row(
        "KafkaTopic: config removed from the spec",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            let recorded = TopicStatus {
                configs: vec!["retention.ms".into()],
                ..TopicStatus::default()
            };
            object.status.get_or_insert_default().topic = Some(recorded);
            kafka_topic(kafka)
                .applied_config
                .insert("retention.ms".into(), "1000".into());
        },
        Reason::Changing,
        &["KafkaTopic"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: drift",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            was_ready(object);
            kafka_topic(kafka)
                .config
                .insert(config::DLQ_ENABLED.into(), "false".into());
        },
        Reason::Changing,
        &["KafkaTopic drift"],
        false,
        "KafkaTopic dlq.orders",
    ),
    row(
        "KafkaTopic: the topic alone was changed",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            was_ready(object);
            disable_dlq(kafka);
        },
        Reason::Changing,
        &[],
        false,
        "waiting for the Topic Operator to update topic dlq.orders",
    ),
    row(
        "KafkaTopic: not yet reconciled",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).status = OperatorStatus::Pending;
            missing(kafka);
        },
        Reason::Creating,
        &[],
        false,
        "waiting for the Topic Operator to create topic dlq.orders",
    ),
    row(
        "KafkaTopic: silent operator",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            missing(kafka);
            time_out_operator(kafka);
        },
        Reason::TopicOperatorSilent,
        &[],
        false,
        "runs and watches this namespace",
    ),
    row(
        "KafkaTopic: terminal failure",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).status = OperatorStatus::NotReady {
                reason: "NotSupported".into(),
                message: "no fewer".into(),
            };
        },
        Reason::TopicOperatorRefused,
        &[],
        true,
        "NotSupported: no fewer",
    ),
    row(
        "KafkaTopic: transient failure",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).status = OperatorStatus::NotReady {
                reason: "KafkaError".into(),
                message: "timed out".into(),
            };
        },
        Reason::TopicOperatorRefused,
        &[],
        false,
        "KafkaError: timed out",
    ),
    row(
        "KafkaTopic: being deleted",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).deleted_at = Some(2_000);
        },
        Reason::Creating,
        &[],
        false,
        "is being deleted",
    ),
    row(
        "KafkaTopic: deletion hangs",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka).deleted_at = Some(3_000 - 60_001);
        },
        Reason::TopicOperatorSilent,
        &[],
        false,
        "has not removed its finalizer",
    ),
    row(
        "KafkaTopic: compacted",
        |object, kafka| {
            with_owned_kafka_topic(object, kafka);
            kafka_topic(kafka)
                .config
                .insert(config::CLEANUP.into(), "compact".into());
        },
        Reason::CompactedTopic,
        &[],
        true,
        "KafkaTopic dlq.orders has cleanup.policy: compact",
    ),
];

#[test]
fn topic_is_never_changed_through_admin_api() {
    for row in ROWS {
        let (object, observed) = scenario(row.change);
        let by_admin = |action: &KafkaAction| {
            !matches!(
                action,
                KafkaAction::ApplyKafkaTopic(_) | KafkaAction::AlterGroup { .. }
            )
        };
        assert!(
            !plan(&object, &observed).actions.iter().any(by_admin),
            "{}",
            row.name
        );
    }
}

#[test]
fn waiting_for_topic_operator_backs_off() {
    let requeue = |change: fn(&mut ShareGroupDLQ, &mut KafkaState)| {
        let (object, observed) = scenario(change);
        plan(&object, &observed).requeue
    };
    assert_eq!(requeue(with_owned_kafka_topic), Requeue::Resync);
    let timed_out = |object: &mut ShareGroupDLQ, kafka: &mut KafkaState| {
        with_owned_kafka_topic(object, kafka);
        time_out_operator(kafka);
    };
    assert_eq!(requeue(timed_out), Requeue::AwaitExternal);
}

#[test]
fn lasting_drift_reports_silent_topic_operator() {
    let (mut object, mut observed) = scenario(|object, kafka| {
        with_owned_kafka_topic(object, kafka);
        disable_dlq(kafka);
    });
    let since = crate::api::Time(jiff::Timestamp::UNIX_EPOCH);
    let generation = object.metadata.generation;
    let conditions = &mut object.status.get_or_insert_default().conditions;
    conditions::set(
        conditions,
        conditions::TOPIC_READY,
        ConditionStatus::False,
        "Changing",
        "",
        generation,
        &since,
    );
    for (now, reason) in [
        (100_000, Reason::Changing),
        (182_000, Reason::TopicOperatorSilent),
    ] {
        observed.now = now;
        assert_eq!(
            plan(&object, &observed).checks.topic.reason,
            reason,
            "{now}"
        );
    }
}

#[test]
fn topic_operator_warning_explains_drift() {
    fn warn(object: &mut ShareGroupDLQ, kafka: &mut KafkaState) {
        with_owned_kafka_topic(object, kafka);
        kafka_topic(kafka).warnings =
            vec!["NotConfigurable: [errors.deadletterqueue.group.enable]".into()];
    }
    let (object, observed) = scenario(warn);
    let checks = plan(&object, &observed).checks;
    assert!(
        checks.topic.is_true() && checks.warnings[0].reason == Reason::TopicOperatorWarning,
        "{checks:?}"
    );
    let (object, mut observed) = scenario(|object, kafka| {
        warn(object, kafka);
        disable_dlq(kafka);
    });
    observed.now = 100_000;
    assert_eq!(
        plan(&object, &observed).checks.topic.reason,
        Reason::TopicOperatorRefused
    );
}

#[test]
fn kafka_topic_matches_spec_and_keeps_overrides() {
    let (mut object, mut observed) = scenario(|object, kafka| {
        use_strimzi(object, kafka);
        missing(kafka);
        (
            object.spec.topic.partitions,
            object.spec.topic.replication_factor,
        ) = (Some(6), Some(3));
        object
            .spec
            .topic
            .config
            .insert("retention.ms".into(), "1000".into());
    });
    let declared =
        |object: &ShareGroupDLQ, observed: &ShareQueueObservation| match plan(object, observed)
            .actions
            .as_slice()
        {
            [KafkaAction::ApplyKafkaTopic(desired)] => (**desired).clone(),
            other => panic!("{other:?}"),
        };
    let first = declared(&object, &observed);
    let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let config = [
        (config::DLQ_ENABLED, "true"),
        (config::MAX_MESSAGE, "3548"),
        (config::RETENTION, "1000"),
        (config::UNCLEAN_ELECTION, "false"),
    ]
    .map(text);
    assert_eq!(
        (first.partitions, first.replicas, &first.config),
        (Some(6), Some(3), &config.into())
    );
    assert_eq!(
        (first.is_owned, first.uid, first.cluster.as_str()),
        (true, None, "our")
    );

    object.spec.topic.adopt = true;
    (
        object.spec.topic.partitions,
        object.spec.topic.replication_factor,
    ) = (None, None);
    let KafkaObservation::Reached(kafka) = &mut observed.kafka else {
        panic!("expected Kafka to be reachable")
    };
    kafka.topic = TopicLookup::Found(topic());
    kafka.topic_configs = Some(Ok(configs(&[
        (config::DLQ_ENABLED, "false"),
        ("segment.bytes", "5"),
    ])));
    let kept = declared(&object, &observed).config;
    assert_eq!(kept.get("segment.bytes").map(String::as_str), Some("5"));
    assert_eq!(
        kept.get(config::DLQ_ENABLED).map(String::as_str),
        Some("true")
    );
}
