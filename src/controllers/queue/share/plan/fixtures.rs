//! Test fixtures for objects and observations.

use crate::api::ShareGroupDLQ;
use crate::controllers::queue::common::observe::snapshot::{
    BacklogStats, OpenCount, OpenSummary, Ownership,
};
use crate::controllers::queue::share::observe::cluster::{ClusterInfo, ClusterInventory};
use crate::controllers::queue::share::observe::snapshot::{
    KafkaObservation, KafkaState, RecentActivity, ShareQueueObservation,
};
use crate::kafka::TopicId;
use crate::kafka::admin::{
    Acl, AclOperation, AclPattern, AdminError, ConfigEntry, ConfigSource, Configs, Operations,
    Partition, Topic, TopicLookup,
};
use crate::kafka::config;
use crate::kafka::share_groups::GroupKind;
use redrive_core::queue::loss::{BrokerAcls, BrokerSettings};
use std::sync::Arc;

pub const TOPIC_ID: TopicId = TopicId::from_u128(0xd1);
pub const SOURCE_ID: TopicId = TopicId::from_u128(0x50);

/// Returns a new ShareGroupDLQ for the group `orders`, at generation 1.
pub fn object() -> ShareGroupDLQ {
    let object = serde_json::json!({
        "apiVersion": "redrive.dev/v1alpha1",
        "kind": "ShareGroupDLQ",
        "metadata": {"name": "orders", "namespace": "shop", "uid": "u1", "generation": 1, "resourceVersion": "7"},
        "spec": {"kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "orders"},
        "status": {"observedGeneration": -1}
    });
    serde_json::from_value(object).expect("a sample object parses")
}

pub fn configs(entries: &[(&str, &str)]) -> Configs {
    let entry = |value: &str| ConfigEntry {
        value: Some(value.into()),
        is_default: false,
        source: ConfigSource::Topic,
    };
    Configs(
        entries
            .iter()
            .map(|(name, value)| ((*name).to_owned(), entry(value)))
            .collect(),
    )
}

/// Returns the topic `dlq.orders` with two partitions of two replicas.
pub fn topic() -> Topic {
    let partition = |id| Partition {
        id,
        leader: Some(1),
        replicas: vec![1, 2],
        isr: vec![1, 2],
    };
    let operations = Operations::default();
    Topic {
        name: "dlq.orders".into(),
        id: TOPIC_ID,
        partitions: vec![partition(0), partition(1)],
        operations,
    }
}

/// Returns ACLs that give `users` ClusterAction and no access to any topic.
pub fn broker_acls(users: &[&str]) -> BrokerAcls {
    let acl = |user: &&str| Acl {
        pattern: AclPattern::Literal("kafka-cluster".into()),
        principal: (*user).into(),
        host: "*".into(),
        operation: Some(AclOperation::ClusterAction),
        allows: true,
    };
    BrokerAcls::new(users.iter().map(acl).collect(), vec![])
}

/// Returns a two-broker cluster whose state matches [`object`].
pub fn kafka() -> KafkaState {
    let broker = || BrokerSettings {
        prefix: "dlq.".into(),
        max_message_bytes: Some(1500),
        ..Default::default()
    };
    let cluster = ClusterInfo {
        id: "c1".into(),
        share_version: 2,
        max_share_version: 2,
        brokers: [(1, broker()), (2, broker())].into(),
        groups: [("orders".to_owned(), GroupKind::Share)].into(),
        ledger: None,
        hidden_ledger: None,
        cleartext_warning: None,
        inventory: ClusterInventory::default(),
    };
    KafkaState {
        cluster: Arc::new(cluster),
        topic_name: "dlq.orders".into(),
        topic: TopicLookup::Found(topic()),
        kafka_topic: None,
        kafka_topic_search_error: None,
        managed_by: None,
        topic_configs: Some(Ok(configs(&[
            (config::DLQ_ENABLED, "true"),
            (config::CLEANUP, "delete"),
        ]))),
        ownership: Ownership::Unknown,
        topic_users: None,
        group_configs: Ok(configs(&[
            (config::TOPIC_NAME, "dlq.orders"),
            (config::COPY_RECORD, "false"),
        ])),
        group_config_error: None,
        sources: ["orders".to_owned()].into(),
        hidden_sources: None,
        namesake_readers: Vec::new(),
        source_configs: [(
            "orders".to_owned(),
            configs(&[(config::MAX_MESSAGE, "1000"), (config::RETENTION, "1000")]),
        )]
        .into(),
        source_ids: [("orders".to_owned(), SOURCE_ID)].into(),
        source_denials: Default::default(),
        prerequisites: Some(Arc::default()),
        backlog: Some(BacklogStats {
            pack_bytes_per_day: None,
            messages: 40,
            spans: vec![],
            ends: vec![],
            truncated: None,
            open: OpenCount::Counted {
                summary: OpenSummary {
                    count: 30,
                    oldest_failure: Some(2_000),
                    ..OpenSummary::default()
                },
                is_provisional: false,
            },
            oldest: Some(1_001),
            last_hour: Some(40),
            newest: Some(2_999),
        }),
    }
}

pub fn observed(kafka: KafkaState) -> ShareQueueObservation {
    let kafka = KafkaObservation::Reached(Box::new(kafka));
    ShareQueueObservation {
        kafka,
        relations: vec![],
        uncovered_groups: vec![],
        schemas: Default::default(),
        recent: RecentActivity::default(),
        required_prefix: "dlq.".into(),
        now: 3_000,
    }
}

pub fn in_sync() -> ShareQueueObservation {
    observed(kafka())
}

pub fn unreachable() -> ShareQueueObservation {
    let error = AdminError::Unreachable {
        address: "kafka:9092".into(),
        reason: "connection refused".into(),
    };
    ShareQueueObservation {
        kafka: KafkaObservation::Failed(Arc::new(error)),
        ..in_sync()
    }
}

/// Returns a cluster that auto-creates dead-letter topics and has none yet.
pub fn without_topic() -> ShareQueueObservation {
    let mut kafka = kafka();
    kafka.topic = TopicLookup::Missing;
    kafka.topic_configs = None;
    kafka.backlog = None;
    kafka.group_configs = Ok(configs(&[
        (config::TOPIC_NAME, ""),
        (config::COPY_RECORD, "false"),
    ]));
    let cluster = Arc::make_mut(&mut kafka.cluster);
    cluster
        .brokers
        .values_mut()
        .for_each(|broker| broker.auto_create = true);
    observed(kafka)
}
