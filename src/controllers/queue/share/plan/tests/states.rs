//! The states of an object that uses the admin API, each with its expected actions and status.

use super::*;

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "healthy",
        change: |_, _| {},
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "share.version 1",
        change: |_, kafka| Arc::make_mut(&mut kafka.cluster).share_version = 1,
        reason: Reason::ShareVersionTooLow,
        actions: &[],
        stalled: true,
        message_fragment: "--feature share.version=2",
    },
    Row {
        name: "missing, brokers do not create",
        change: |_, kafka| missing(kafka),
        reason: Reason::CreationNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "brokers 1, 2",
    },
    Row {
        name: "missing, one broker does not create",
        change: |_, kafka| {
            missing(kafka);
            enable_auto_create(kafka);
            if let Some(broker) = Arc::make_mut(&mut kafka.cluster).brokers.get_mut(&2) {
                broker.auto_create = false;
            }
        },
        reason: Reason::CreationNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "broker 2.",
    },
    Row {
        name: "missing, brokers create",
        change: |_, kafka| {
            missing(kafka);
            enable_auto_create(kafka);
        },
        reason: Reason::Creating,
        actions: &["create"],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "missing, Always",
        change: |object, kafka| {
            missing(kafka);
            object.spec.topic.create = CreatePolicy::Always;
        },
        reason: Reason::Creating,
        actions: &["create"],
        stalled: false,
        message_fragment: "being created",
    },
    Row {
        name: "missing, Never",
        change: |object, kafka| {
            missing(kafka);
            enable_auto_create(kafka);
            object.spec.topic.create = CreatePolicy::Never;
        },
        reason: Reason::TopicMissing,
        actions: &[],
        stalled: false,
        message_fragment: "--create --topic dlq.orders",
    },
    Row {
        name: "name outside the prefix",
        change: |_, kafka| kafka.topic_name = "orders-dlq".into(),
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        message_fragment: "spec.topic.name",
    },
    Row {
        name: "name outside the operator's prefix where brokers have none",
        change: |_, kafka| {
            kafka.topic_name = "orders-dlq".into();
            Arc::make_mut(&mut kafka.cluster)
                .brokers
                .values_mut()
                .for_each(|broker| broker.prefix.clear());
        },
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        message_fragment: "--required-prefix",
    },
    Row {
        name: "name outside the prefix of one broker",
        change: |_, kafka| {
            if let Some(broker) = Arc::make_mut(&mut kafka.cluster).brokers.get_mut(&2) {
                broker.prefix = "dead.".into();
            }
        },
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        message_fragment: "prefix of broker 2:",
    },
    Row {
        name: "illegal name",
        change: |_, kafka| kafka.topic = TopicLookup::Invalid,
        reason: Reason::InvalidTopicName,
        actions: &[],
        stalled: true,
        message_fragment: "Set spec.topic.name",
    },
    Row {
        name: "topic may not be described",
        change: |_, kafka| kafka.topic = TopicLookup::NotAuthorized,
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        message_fragment: "Describe",
    },
    Row {
        name: "topic configs may not be read",
        change: |_, kafka| kafka.topic_configs = Some(Err(broker_error())),
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        message_fragment: "DescribeConfigs on the topic",
    },
    Row {
        name: "not DLQ-enabled",
        change: |_, kafka| disable_dlq(kafka),
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        message_fragment: "errors.deadletterqueue.group.enable=true",
    },
    Row {
        name: "not DLQ-enabled, adopt",
        change: |object, kafka| {
            disable_dlq(kafka);
            object.spec.topic.adopt = true;
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "DLQ disabled on an owned topic",
        change: |object, kafka| {
            disable_dlq(kafka);
            mark_created(object);
            was_ready(object);
        },
        reason: Reason::Changing,
        actions: &["topic drift"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "owned topic recreated by another client",
        change: |object, kafka| {
            disable_dlq(kafka);
            mark_created(object);
            kafka.topic = TopicLookup::Found(Topic {
                id: TopicId::from_u128(0xd2),
                ..topic()
            });
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        message_fragment: "adopt",
    },
    Row {
        name: "owned topic recreated by a broker",
        change: |object, kafka| replaced(object, kafka, &[(config::DLQ_ENABLED, "true")]),
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "owned topic recreated with extra overrides",
        change: |object, kafka| {
            replaced(
                object,
                kafka,
                &[(config::DLQ_ENABLED, "true"), ("segment.ms", "1000")],
            )
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "retention.ms=1000",
    },
    Row {
        name: "config differs on a Strimzi-managed topic",
        change: |object, kafka| {
            mark_created(object);
            kafka.managed_by = Some(Box::default());
            object
                .spec
                .topic
                .config
                .insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "Set spec.topic.provisioner to KafkaTopic",
    },
    Row {
        name: "DLQ disabled by the Topic Operator",
        change: |object, kafka| {
            mark_created(object);
            disable_dlq(kafka);
            kafka.managed_by = Some(Box::default());
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        message_fragment: "Set spec.topic.provisioner to KafkaTopic",
    },
    Row {
        name: "below min ISR",
        change: |_, kafka| with_degraded_partition(kafka, |partition| partition.isr = vec![1], "2"),
        reason: Reason::UnderReplicated,
        actions: &[],
        stalled: false,
        message_fragment: "partitions 1 of dlq.orders",
    },
    Row {
        name: "min ISR exceeds the replica count",
        change: |_, kafka| {
            let alone = |partition: &mut Partition| {
                (partition.replicas, partition.isr) = (vec![1], vec![1])
            };
            with_degraded_partition(kafka, alone, "2");
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "a partition without a leader, and another config that may not be set",
        change: |object, kafka| {
            with_degraded_partition(kafka, |partition| partition.leader = None, "1");
            object
                .spec
                .topic
                .config
                .insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "retention.ms=1000",
    },
    Row {
        name: "another config, no adoption",
        change: |object, _| {
            object
                .spec
                .topic
                .config
                .insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "retention.ms=1000",
    },
    Row {
        name: "more partitions, no adoption",
        change: |object, _| object.spec.topic.partitions = Some(5),
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        message_fragment: "5 partitions",
    },
    Row {
        name: "more partitions and another config on an owned topic",
        change: |object, _| {
            mark_created(object);
            object.spec.topic.partitions = Some(5);
            object
                .spec
                .topic
                .config
                .insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::Changing,
        actions: &["grow", "topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "fewer partitions",
        change: |object, _| {
            mark_created(object);
            object.spec.topic.partitions = Some(1);
        },
        reason: Reason::PartitionDecreaseNotSupported,
        actions: &[],
        stalled: true,
        message_fragment: "to 2 or more",
    },
    Row {
        name: "another replication factor",
        change: |object, _| object.spec.topic.replication_factor = Some(3),
        reason: Reason::ReplicationFactorDiffers,
        actions: &[],
        stalled: true,
        message_fragment: "spec.topic.replicationFactor to 2",
    },
    Row {
        name: "fewer partitions, and DLQ disabled",
        change: |object, kafka| {
            disable_dlq(kafka);
            mark_created(object);
            object.spec.topic.partitions = Some(1);
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "reassignment in progress",
        change: |object, kafka| {
            with_replicas(kafka, &[1, 2, 3]);
            object.spec.topic.replication_factor = Some(2);
            mark_created(object);
            object
                .status
                .as_mut()
                .unwrap()
                .topic
                .as_mut()
                .unwrap()
                .replication_factor = Some(2);
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "a replica too many, and one that lags",
        change: |object, kafka| {
            with_replicas(kafka, &[1, 2, 3]);
            object.spec.topic.replication_factor = Some(2);
            mark_created(object);
            object
                .status
                .as_mut()
                .unwrap()
                .topic
                .as_mut()
                .unwrap()
                .replication_factor = Some(3);
        },
        reason: Reason::ReplicationFactorDiffers,
        actions: &[],
        stalled: true,
        message_fragment: "spec.topic.replicationFactor to 3",
    },
    Row {
        name: "compacted, another config and no adoption",
        change: |object, kafka| {
            object
                .spec
                .topic
                .config
                .insert(config::CLEANUP.into(), "delete".into());
            kafka.topic_configs = Some(Ok(configs(&[
                (config::DLQ_ENABLED, "true"),
                (config::CLEANUP, "compact"),
            ])));
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        message_fragment: "spec.topic.adopt true",
    },
    Row {
        name: "topic inherited from an earlier object",
        change: |object, kafka| {
            disable_dlq(kafka);
            kafka.ownership = Ownership::Created;
            object
                .spec
                .topic
                .config
                .insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "size limit too small for any dead letter",
        change: |_, kafka| {
            kafka.topic_configs = Some(Ok(configs(&[
                (config::DLQ_ENABLED, "true"),
                (config::MAX_MESSAGE, "100"),
            ])));
        },
        reason: Reason::MessageSizeTooSmall,
        actions: &[],
        stalled: true,
        message_fragment: "--add-config max.message.bytes",
    },
    Row {
        name: "compacted",
        change: |_, kafka| {
            kafka.topic_configs = Some(Ok(configs(&[
                (config::DLQ_ENABLED, "true"),
                (config::CLEANUP, "compact,delete"),
            ])));
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        message_fragment: "cleanup.policy=delete",
    },
    Row {
        name: "compacted, fixed by the spec",
        change: |object, kafka| {
            mark_created(object);
            object
                .spec
                .topic
                .config
                .insert(config::CLEANUP.into(), "delete".into());
            kafka.topic_configs = Some(Ok(configs(&[
                (config::DLQ_ENABLED, "true"),
                (config::CLEANUP, "compact"),
            ])));
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        message_fragment: "being changed",
    },
    Row {
        name: "compaction in the spec",
        change: |object, _| {
            mark_created(object);
            object
                .spec
                .topic
                .config
                .insert(config::CLEANUP.into(), "compact".into());
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        message_fragment: "compacted",
    },
    Row {
        name: "compaction in the spec, topic missing",
        change: |object, kafka| {
            missing(kafka);
            object.spec.topic.create = CreatePolicy::Always;
            object
                .spec
                .topic
                .config
                .insert(config::CLEANUP.into(), "compact,delete".into());
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        message_fragment: "spec.topic.config has cleanup.policy",
    },
    Row {
        name: "DLQ disabled in the spec, topic missing",
        change: |object, kafka| {
            missing(kafka);
            object.spec.topic.create = CreatePolicy::Always;
            object
                .spec
                .topic
                .config
                .insert(config::DLQ_ENABLED.into(), "false".into());
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        message_fragment: "Remove it",
    },
    Row {
        name: "group configs that Kafka rejects",
        change: |_, kafka| {
            drifted(kafka);
            kafka.group_config_error = Some(BrokerError {
                code: 40,
                message: "Unknown group config name: x.y".into(),
            });
        },
        reason: Reason::InvalidConfig,
        actions: &[],
        stalled: true,
        message_fragment: "spec.groupConfig for group orders: ",
    },
    Row {
        name: "group configs that may not be changed",
        change: |_, kafka| {
            drifted(kafka);
            kafka.group_config_error = Some(BrokerError {
                code: 30,
                message: String::new(),
            });
        },
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        message_fragment: "Grant it AlterConfigs",
    },
    Row {
        name: "the group reads its dead letters",
        change: |_, kafka| {
            kafka.sources.insert("dlq.orders".into());
        },
        reason: Reason::SameAsSource,
        actions: &[],
        stalled: true,
        message_fragment: "--delete-offsets",
    },
    Row {
        name: "group not configured yet",
        change: |_, kafka| drifted(kafka),
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "group drift",
        change: |object, kafka| {
            was_ready(object);
            drifted(kafka);
        },
        reason: Reason::Ready,
        actions: &["group drift"],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "a new spec is no drift",
        change: |object, kafka| {
            was_ready(object);
            drifted(kafka);
            object.metadata.generation = Some(2);
        },
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "extra group configs",
        change: |object, _| {
            object
                .spec
                .group_config
                .insert("share.delivery.count.limit".into(), "3".into());
        },
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "a consumer group",
        change: |_, kafka| {
            Arc::make_mut(&mut kafka.cluster)
                .groups
                .insert("orders".into(), GroupKind::Consumer);
        },
        reason: Reason::NotAShareGroup,
        actions: &[],
        stalled: true,
        message_fragment: "Consumer",
    },
    Row {
        name: "a consumer group, and a topic that may not be created",
        change: |_, kafka| {
            missing(kafka);
            Arc::make_mut(&mut kafka.cluster)
                .groups
                .insert("orders".into(), GroupKind::Consumer);
        },
        reason: Reason::NotAShareGroup,
        actions: &[],
        stalled: true,
        message_fragment: "use a ConsumerGroupDLQ",
    },
    Row {
        name: "a group nobody has joined yet",
        change: |_, kafka| Arc::make_mut(&mut kafka.cluster).groups.clear(),
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "group configs may not be read",
        change: |_, kafka| kafka.group_configs = Err(broker_error()),
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        message_fragment: "DescribeConfigs and AlterConfigs on the group",
    },
    Row {
        name: "suspended with nothing to do",
        change: |object, _| object.spec.suspend = true,
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
    Row {
        name: "suspended, topic missing",
        change: |object, kafka| {
            missing(kafka);
            enable_auto_create(kafka);
            object.spec.suspend = true;
        },
        reason: Reason::Suspended,
        actions: &[],
        stalled: false,
        message_fragment: "topic dlq.orders does not exist",
    },
    Row {
        name: "suspended, group to be set",
        change: |object, kafka| {
            drifted(kafka);
            object.spec.suspend = true;
        },
        reason: Reason::Suspended,
        actions: &[],
        stalled: false,
        message_fragment: "errors.deadletterqueue.topic.name=dlq.orders",
    },
    Row {
        name: "another cluster",
        change: |object, _| {
            let broker = BrokerStatus {
                cluster_id: Some("c0".into()),
                ..Default::default()
            };
            object.status.get_or_insert_default().broker = Some(broker);
        },
        reason: Reason::ClusterChanged,
        actions: &[],
        stalled: true,
        message_fragment: "kubectl annotate sharegroupdlq orders -n shop --overwrite \
                           --field-manager=redrive-cli redrive.dev/accept-cluster=c1",
    },
    Row {
        name: "another cluster, accepted",
        change: |object, _| {
            let broker = BrokerStatus {
                cluster_id: Some("c0".into()),
                ..Default::default()
            };
            object.status.get_or_insert_default().broker = Some(broker);
            object
                .annotations_mut()
                .insert(ACCEPT_CLUSTER.into(), "c1".into());
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        message_fragment: "dlq.orders",
    },
];
