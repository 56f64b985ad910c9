//! The states an object can be in, and what is to be done and told in each.

use super::*;

pub(super) const ROWS: &[Row] = &[
    Row {
        name: "all in order",
        change: |_, _| {},
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "share.version 1",
        change: |_, seen| Arc::make_mut(&mut seen.cluster).share_version = 1,
        reason: Reason::ShareVersionTooLow,
        actions: &[],
        stalled: true,
        tells: "--feature share.version=2",
    },
    Row {
        name: "missing, brokers do not create",
        change: |_, seen| missing(seen),
        reason: Reason::CreationNotAllowed,
        actions: &[],
        stalled: true,
        tells: "brokers 1, 2",
    },
    Row {
        name: "missing, one broker does not create",
        change: |_, seen| {
            missing(seen);
            willing(seen);
            if let Some(broker) = Arc::make_mut(&mut seen.cluster).brokers.get_mut(&2) {
                broker.auto_create = false;
            }
        },
        reason: Reason::CreationNotAllowed,
        actions: &[],
        stalled: true,
        tells: "broker 2.",
    },
    Row {
        name: "missing, brokers create",
        change: |_, seen| {
            missing(seen);
            willing(seen);
        },
        reason: Reason::Creating,
        actions: &["create"],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "missing, Always",
        change: |object, seen| {
            missing(seen);
            object.spec.topic.create = CreatePolicy::Always;
        },
        reason: Reason::Creating,
        actions: &["create"],
        stalled: false,
        tells: "being created",
    },
    Row {
        name: "missing, Never",
        change: |object, seen| {
            missing(seen);
            willing(seen);
            object.spec.topic.create = CreatePolicy::Never;
        },
        reason: Reason::TopicMissing,
        actions: &[],
        stalled: false,
        tells: "--create --topic dlq.orders",
    },
    Row {
        name: "name outside the prefix",
        change: |_, seen| seen.topic_name = "orders-dlq".into(),
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        tells: "spec.topic.name",
    },
    Row {
        name: "name outside the operator's prefix where brokers have none",
        change: |_, seen| {
            seen.topic_name = "orders-dlq".into();
            Arc::make_mut(&mut seen.cluster).brokers.values_mut().for_each(|broker| broker.prefix.clear());
        },
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        tells: "--required-prefix",
    },
    Row {
        name: "name outside the prefix of one broker",
        change: |_, seen| {
            if let Some(broker) = Arc::make_mut(&mut seen.cluster).brokers.get_mut(&2) {
                broker.prefix = "dead.".into();
            }
        },
        reason: Reason::PrefixMismatch,
        actions: &[],
        stalled: true,
        tells: "prefix of broker 2:",
    },
    Row {
        name: "illegal name",
        change: |_, seen| seen.topic = TopicLookup::Invalid,
        reason: Reason::InvalidTopicName,
        actions: &[],
        stalled: true,
        tells: "Set spec.topic.name",
    },
    Row {
        name: "topic may not be described",
        change: |_, seen| seen.topic = TopicLookup::NotAuthorized,
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        tells: "Describe",
    },
    Row {
        name: "topic configs may not be read",
        change: |_, seen| seen.topic_configs = Some(Err(refusal())),
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        tells: "DescribeConfigs on the topic",
    },
    Row {
        name: "consent missing",
        change: |_, seen| without_consent(seen),
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        tells: "errors.deadletterqueue.group.enable=true",
    },
    Row {
        name: "consent missing, adopt",
        change: |object, seen| {
            without_consent(seen);
            object.spec.topic.adopt = true;
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "consent taken away from our topic",
        change: |object, seen| {
            without_consent(seen);
            ours(object);
            was_ready(object);
        },
        reason: Reason::Changing,
        actions: &["topic drift"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "our topic was made anew by somebody else",
        change: |object, seen| {
            without_consent(seen);
            ours(object);
            seen.topic = TopicLookup::Found(Topic { id: TopicId::from_u128(0xd2), ..topic() });
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        tells: "adopt",
    },
    Row {
        name: "our topic was made anew by a broker",
        change: |object, seen| replaced(object, seen, &[(config::CONSENT, "true")]),
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "our topic was made anew with more than a broker sets",
        change: |object, seen| replaced(object, seen, &[(config::CONSENT, "true"), ("segment.ms", "1000")]),
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        tells: "retention.ms=1000",
    },
    Row {
        name: "another config of a topic that a topic operator has",
        change: |object, seen| {
            ours(object);
            seen.managed_by = Some("dlq.orders".into());
            object.spec.topic.config.insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        tells: "Set spec.topic.provisioner to KafkaTopic",
    },
    Row {
        name: "consent taken away by a topic operator",
        change: |object, seen| {
            ours(object);
            without_consent(seen);
            seen.managed_by = Some("dlq.orders".into());
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        tells: "Set spec.topic.provisioner to KafkaTopic",
    },
    Row {
        name: "fewer replicas in sync than asked for",
        change: |_, seen| with_weak_partition(seen, |partition| partition.isr = vec![1], "2"),
        reason: Reason::UnderReplicated,
        actions: &[],
        stalled: false,
        tells: "partitions 1 of dlq.orders",
    },
    Row {
        name: "fewer replicas in sync than asked for, as there are no more",
        change: |_, seen| {
            let alone = |partition: &mut Partition| (partition.replicas, partition.isr) = (vec![1], vec![1]);
            with_weak_partition(seen, alone, "2");
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "a partition without a leader, and another config that may not be set",
        change: |object, seen| {
            with_weak_partition(seen, |partition| partition.leader = None, "1");
            object.spec.topic.config.insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        tells: "retention.ms=1000",
    },
    Row {
        name: "another config, no adoption",
        change: |object, _| {
            object.spec.topic.config.insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        tells: "retention.ms=1000",
    },
    Row {
        name: "more partitions, no adoption",
        change: |object, _| object.spec.topic.partitions = Some(5),
        reason: Reason::AdoptionNotAllowed,
        actions: &[],
        stalled: true,
        tells: "5 partitions",
    },
    Row {
        name: "more partitions and another config of our topic",
        change: |object, _| {
            ours(object);
            object.spec.topic.partitions = Some(5);
            object.spec.topic.config.insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::Changing,
        actions: &["grow", "topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "fewer partitions",
        change: |object, _| {
            ours(object);
            object.spec.topic.partitions = Some(1);
        },
        reason: Reason::PartitionDecreaseNotSupported,
        actions: &[],
        stalled: true,
        tells: "to 2 or more",
    },
    Row {
        name: "another replication factor",
        change: |object, _| object.spec.topic.replication_factor = Some(3),
        reason: Reason::ReplicationFactorDiffers,
        actions: &[],
        stalled: true,
        tells: "spec.topic.replicationFactor to 2",
    },
    Row {
        name: "fewer partitions, and consent taken away",
        change: |object, seen| {
            without_consent(seen);
            ours(object);
            object.spec.topic.partitions = Some(1);
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "replicas on their way to other brokers",
        change: |object, seen| {
            with_replicas(seen, &[1, 2, 3]);
            object.spec.topic.replication_factor = Some(2);
            ours(object);
            object.status.as_mut().unwrap().topic.as_mut().unwrap().replication_factor = Some(2);
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "a replica too many, and one that lags",
        change: |object, seen| {
            with_replicas(seen, &[1, 2, 3]);
            object.spec.topic.replication_factor = Some(2);
            ours(object);
            object.status.as_mut().unwrap().topic.as_mut().unwrap().replication_factor = Some(3);
        },
        reason: Reason::ReplicationFactorDiffers,
        actions: &[],
        stalled: true,
        tells: "spec.topic.replicationFactor to 3",
    },
    Row {
        name: "compacted, another config and no adoption",
        change: |object, seen| {
            object.spec.topic.config.insert(config::CLEANUP.into(), "delete".into());
            seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), (config::CLEANUP, "compact")])));
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        tells: "spec.topic.adopt true",
    },
    Row {
        name: "our topic of an object that is gone",
        change: |object, seen| {
            without_consent(seen);
            seen.mark = Mark::Created;
            object.spec.topic.config.insert("retention.ms".into(), "1000".into());
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "a limit that no dead letter keeps",
        change: |_, seen| {
            seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), (config::MAX_MESSAGE, "100")])));
        },
        reason: Reason::MessageSizeTooSmall,
        actions: &[],
        stalled: true,
        tells: "--add-config max.message.bytes",
    },
    Row {
        name: "compacted",
        change: |_, seen| {
            seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), (config::CLEANUP, "compact,delete")])));
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        tells: "cleanup.policy=delete",
    },
    Row {
        name: "compacted, mended by the spec",
        change: |object, seen| {
            ours(object);
            object.spec.topic.config.insert(config::CLEANUP.into(), "delete".into());
            seen.topic_configs = Some(Ok(configs(&[(config::CONSENT, "true"), (config::CLEANUP, "compact")])));
        },
        reason: Reason::Changing,
        actions: &["topic"],
        stalled: false,
        tells: "being changed",
    },
    Row {
        name: "compaction asked for",
        change: |object, _| {
            ours(object);
            object.spec.topic.config.insert(config::CLEANUP.into(), "compact".into());
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        tells: "compacted",
    },
    Row {
        name: "compaction asked for, topic missing",
        change: |object, seen| {
            missing(seen);
            object.spec.topic.create = CreatePolicy::Always;
            object.spec.topic.config.insert(config::CLEANUP.into(), "compact,delete".into());
        },
        reason: Reason::CompactedTopic,
        actions: &[],
        stalled: true,
        tells: "spec.topic.config has cleanup.policy",
    },
    Row {
        name: "no consent asked for, topic missing",
        change: |object, seen| {
            missing(seen);
            object.spec.topic.create = CreatePolicy::Always;
            object.spec.topic.config.insert(config::CONSENT.into(), "false".into());
        },
        reason: Reason::NotEnabledForGroups,
        actions: &[],
        stalled: true,
        tells: "Leave it out",
    },
    Row {
        name: "group configs that Kafka refuses",
        change: |_, seen| {
            drifted(seen);
            seen.group_refusal = Some(Refusal { code: 40, message: "Unknown group config name: x.y".into() });
        },
        reason: Reason::InvalidConfig,
        actions: &[],
        stalled: true,
        tells: "spec.groupConfig for group orders: ",
    },
    Row {
        name: "group configs that may not be changed",
        change: |_, seen| {
            drifted(seen);
            seen.group_refusal = Some(Refusal { code: 30, message: String::new() });
        },
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        tells: "Grant it AlterConfigs",
    },
    Row {
        name: "the group reads its dead letters",
        change: |_, seen| {
            seen.sources.insert("dlq.orders".into());
        },
        reason: Reason::SameAsSource,
        actions: &[],
        stalled: true,
        tells: "--delete-offsets",
    },
    Row {
        name: "group not configured yet",
        change: |_, seen| drifted(seen),
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "group changed by others",
        change: |object, seen| {
            was_ready(object);
            drifted(seen);
        },
        reason: Reason::Ready,
        actions: &["group drift"],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "a new spec is no drift",
        change: |object, seen| {
            was_ready(object);
            drifted(seen);
            object.metadata.generation = Some(2);
        },
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "further group configs",
        change: |object, _| {
            object.spec.group_config.insert("share.delivery.count.limit".into(), "3".into());
        },
        reason: Reason::Ready,
        actions: &["group"],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "a consumer group",
        change: |_, seen| {
            Arc::make_mut(&mut seen.cluster).groups.insert("orders".into(), GroupKind::Consumer);
        },
        reason: Reason::NotAShareGroup,
        actions: &[],
        stalled: true,
        tells: "Consumer",
    },
    Row {
        name: "a group nobody has joined yet",
        change: |_, seen| Arc::make_mut(&mut seen.cluster).groups.clear(),
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "group configs may not be read",
        change: |_, seen| seen.group_configs = Err(refusal()),
        reason: Reason::NotAuthorized,
        actions: &[],
        stalled: true,
        tells: "DescribeConfigs and AlterConfigs on the group",
    },
    Row {
        name: "suspended with nothing to do",
        change: |object, _| object.spec.suspend = true,
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
    Row {
        name: "suspended, topic missing",
        change: |object, seen| {
            missing(seen);
            willing(seen);
            object.spec.suspend = true;
        },
        reason: Reason::Suspended,
        actions: &[],
        stalled: false,
        tells: "topic dlq.orders does not exist",
    },
    Row {
        name: "suspended, group to be set",
        change: |object, seen| {
            drifted(seen);
            object.spec.suspend = true;
        },
        reason: Reason::Suspended,
        actions: &[],
        stalled: false,
        tells: "errors.deadletterqueue.topic.name=dlq.orders",
    },
    Row {
        name: "another cluster",
        change: |object, _| {
            let broker = BrokerStatus { cluster_id: Some("c0".into()), ..Default::default() };
            object.status.get_or_insert_default().broker = Some(broker);
        },
        reason: Reason::ClusterChanged,
        actions: &[],
        stalled: true,
        tells: "kubectl annotate sharegroupdlq orders -n shop --overwrite --field-manager=redrive-cli redrive.dev/accept-cluster=c1",
    },
    Row {
        name: "another cluster, accepted",
        change: |object, _| {
            let broker = BrokerStatus { cluster_id: Some("c0".into()), ..Default::default() };
            object.status.get_or_insert_default().broker = Some(broker);
            object.annotations_mut().insert(ACCEPT_CLUSTER.into(), "c1".into());
        },
        reason: Reason::Ready,
        actions: &[],
        stalled: false,
        tells: "dlq.orders",
    },
];
