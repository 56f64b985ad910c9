//! The admin client against a real broker, cross-checked with librdkafka's clients.

use crate::support::{Kafka, until};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::producer::{FutureProducer, FutureRecord, Producer};
use redrive::kafka::admin::{
    Admin, AdminError, ConfigChange, ConfigSource, NewTopic, OffsetSpec, TopicLookup,
};
use redrive::kafka::settings::Settings;
use redrive::kafka::share_groups::{GroupKind, Reader};
use redrive::kafka::{Isolation, TopicPartition};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use uuid::Uuid;

const SECOND: Duration = Duration::from_secs(1);

async fn settings() -> Settings {
    Kafka::shared().await.settings()
}

async fn admin() -> Admin {
    Admin::connect(&settings().await)
}

fn unique(name: &str) -> String {
    format!("{name}-{}", Uuid::new_v4().simple())
}

fn set(name: &str) -> BTreeSet<String> {
    BTreeSet::from([name.to_string()])
}

async fn create_test_topic(admin: &Admin, partitions: i32) -> String {
    let name = unique("admin");
    let new = NewTopic {
        name: name.clone(),
        partitions: Some(partitions),
        replication_factor: None,
        configs: BTreeMap::new(),
    };
    admin.create_topic(&new).await.unwrap();
    name
}

/// Polls until `poll` returns a value, because changes reach the brokers asynchronously.
async fn wait_for<T, F: Future<Output = Option<T>>>(mut poll: impl FnMut() -> F) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = poll().await {
            return value;
        }
        assert!(started.elapsed() < 30 * SECOND, "timed out after 30 s");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Kafka rejects every topic in a request that has more than 10,000 partitions in total.
#[tokio::test]
async fn oversized_topic_does_not_fail_other_creations() {
    let admin = admin().await;
    let new = |partitions| NewTopic {
        name: unique("many"),
        partitions: Some(partitions),
        replication_factor: None,
        configs: BTreeMap::new(),
    };
    let small = new(1);
    let large = new(10_001);
    let other = new(1);
    let results = tokio::join!(
        admin.create_topic(&small),
        admin.create_topic(&large),
        admin.create_topic(&other)
    );
    assert!(results.0.is_ok() && results.2.is_ok(), "{results:?}");
    assert!(
        results
            .1
            .unwrap_err()
            .to_string()
            .contains("POLICY_VIOLATION")
    );
}

#[tokio::test]
async fn cluster_reports_brokers_features_and_configs() {
    let admin = admin().await;
    let cluster = admin.cluster().await.unwrap();
    assert!(!cluster.id.is_empty() && !cluster.brokers.is_empty());
    assert_eq!(cluster.share_version, 2);
    let configs = admin
        .broker_configs(&["errors.deadletterqueue.topic.name.prefix"])
        .await
        .unwrap();
    assert!(configs.keys().eq(&cluster.brokers));
    assert!(
        configs
            .values()
            .map(|broker| broker.as_ref().unwrap())
            .all(|broker| broker.0.len() == 1
                && broker.value("errors.deadletterqueue.topic.name.prefix") == Some("dlq."))
    );
}

#[tokio::test]
async fn topics_are_created_described_grown_and_deleted() {
    let admin = admin().await;
    let name = unique("dlq.admin");
    let dlq_enabled = (
        "errors.deadletterqueue.group.enable".to_string(),
        "true".to_string(),
    );
    let new = NewTopic {
        name: name.clone(),
        partitions: Some(2),
        replication_factor: None,
        configs: BTreeMap::from([dlq_enabled]),
    };
    let id = admin.create_topic(&new).await.unwrap();
    assert!(
        matches!(admin.create_topic(&new).await, Err(AdminError::TopicExists { topic }) if topic == name)
    );

    let names = BTreeSet::from([name.clone(), "no-such-topic".into(), "no topic".into()]);
    let topics = admin.topics(&names).await.unwrap();
    assert_eq!(
        (&topics["no-such-topic"], &topics["no topic"]),
        (&TopicLookup::Missing, &TopicLookup::Invalid)
    );
    let topic = topics[&name].found().unwrap();
    assert_eq!((topic.id, topic.partitions.len()), (id, 2));
    assert!(topic.operations.read && topic.operations.write);

    admin.grow_partitions(&name, 3).await.unwrap();
    admin
        .grow_partitions(&name, 3)
        .await
        .expect("growing to the current count succeeds");
    let fewer = admin.grow_partitions(&name, 1).await.unwrap_err();
    assert!(matches!(fewer, AdminError::Rejected { .. }), "{fewer}");

    admin.delete_topic_by_id(id).await.unwrap();
    assert!(admin.delete_topic_by_id(id).await.unwrap_err().is_unknown());
}

#[tokio::test]
async fn topic_config_is_set_and_reset() {
    let admin = admin().await;
    let topic = create_test_topic(&admin, 1).await;
    let retention = || async {
        let configs = admin
            .topic_configs(&set(&topic))
            .await
            .unwrap()
            .remove(&topic)
            .unwrap()
            .unwrap();
        configs.0["retention.ms"].clone()
    };
    admin
        .alter_topic_config(&topic, &[ConfigChange::set("retention.ms", "123000")])
        .await
        .unwrap();
    let entry =
        wait_for(|| async { Some(retention().await).filter(|entry| !entry.is_default) }).await;
    assert_eq!(
        (entry.value.as_deref(), entry.source),
        (Some("123000"), ConfigSource::Topic)
    );
    admin
        .alter_topic_config(&topic, &[ConfigChange::delete("retention.ms")])
        .await
        .unwrap();
    wait_for(|| async { Some(retention().await).filter(|entry| entry.is_default) }).await;

    let missing = admin
        .topic_configs(&set("no-such-topic"))
        .await
        .unwrap()
        .remove("no-such-topic")
        .unwrap();
    assert!(missing.unwrap_err().is_unknown());
}

#[tokio::test]
async fn group_config_can_be_set_before_group_exists() {
    let admin = admin().await;
    let group = unique("group");
    let limit = |value| ConfigChange {
        name: "share.delivery.count.limit".into(),
        value,
    };
    admin
        .alter_group_config(&group, &[limit(Some("7".into()))])
        .await
        .unwrap();
    let read = || async {
        admin
            .group_configs(&set(&group))
            .await
            .unwrap()
            .remove(&group)
            .unwrap()
            .unwrap()
    };
    let set = wait_for(|| async {
        let configs = read().await;
        (configs.number("share.delivery.count.limit") == Some(7)).then_some(configs)
    });
    let configs = set.await;
    assert_eq!(
        configs.0["share.delivery.count.limit"].source,
        ConfigSource::Group
    );
    assert!(configs.0["share.isolation.level"].is_default);

    let error = admin
        .alter_group_config(&group, &[ConfigChange::set("no.such.setting", "1")])
        .await
        .unwrap_err();
    assert!(error.to_string().contains("INVALID_CONFIG"), "{error}");
    admin
        .alter_group_config(&group, &[limit(None)])
        .await
        .unwrap();
    wait_for(|| async {
        read().await.0["share.delivery.count.limit"]
            .is_default
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn offsets_are_listed_by_time_and_isolation() {
    let admin = admin().await;
    let topic = create_test_topic(&admin, 2).await;
    let mut config = super::helpers::rdkafka(&settings().await);
    let producer: FutureProducer = config
        .set("transactional.id", unique("offsets"))
        .create()
        .unwrap();
    producer.init_transactions(30 * SECOND).unwrap();
    producer.begin_transaction().unwrap();
    for time in [1000, 2000, 3000] {
        let record = FutureRecord::<str, str>::to(&topic)
            .partition(0)
            .payload("x")
            .timestamp(time);
        producer.send(record, 30 * SECOND).await.unwrap();
    }

    let zero = TopicPartition::new(&topic, 0);
    let one = TopicPartition::new(&topic, 1);
    let absent = TopicPartition::new(&topic, 9);
    let partitions = BTreeSet::from([zero.clone(), one.clone(), absent.clone()]);
    let list_offsets = |spec, isolation| admin.offsets(&partitions, spec, isolation);
    let end = list_offsets(OffsetSpec::Latest, Isolation::ReadUncommitted)
        .await
        .unwrap();
    assert_eq!((end[&zero].as_ref(), end[&one].as_ref()), (Ok(&3), Ok(&0)));
    assert!(end[&absent].as_ref().unwrap_err().is_unknown());
    let stable = list_offsets(OffsetSpec::Latest, Isolation::ReadCommitted)
        .await
        .unwrap();
    assert_eq!(stable[&zero], Ok(0), "the transaction is open");
    let timed = list_offsets(OffsetSpec::AtTime(1500), Isolation::ReadUncommitted)
        .await
        .unwrap();
    assert_eq!((timed[&zero].clone(), timed[&one].clone()), (Ok(1), Ok(-1)));

    producer.commit_transaction(30 * SECOND).unwrap();
    let stable = || async {
        list_offsets(OffsetSpec::Latest, Isolation::ReadCommitted)
            .await
            .unwrap()
            .remove(&zero)
            .unwrap()
    };
    wait_for(|| async { (stable().await == Ok(4)).then_some(()) }).await;
}

#[tokio::test]
async fn missing_group_has_no_members_or_offsets() {
    let admin = admin().await;
    let group = unique("nobody");
    assert_eq!(
        admin.share_groups(&set(&group)).await.unwrap()[&group],
        None
    );
    assert!(
        admin
            .share_group_offsets(&group, None)
            .await
            .unwrap()
            .is_empty()
    );
    assert!(
        admin
            .consumer_group_offsets(&group)
            .await
            .unwrap()
            .is_empty()
    );
}

#[tokio::test]
async fn consumer_group_is_a_reader_even_without_members() {
    let admin = admin().await;
    let topic = create_test_topic(&admin, 1).await;
    let group = unique("reader");
    let mut config = super::helpers::rdkafka(&settings().await);
    let consumer: BaseConsumer = config
        .set("group.id", &group)
        .set("auto.offset.reset", "earliest")
        .create()
        .unwrap();
    consumer.subscribe(&[&topic]).unwrap();
    let reader = |members| Reader {
        group: group.clone(),
        kind: GroupKind::Classic,
        members,
        has_unsubscribed: false,
        topics: set(&topic),
    };
    let readers = || async { admin.readers(&set(&topic)).await.unwrap() };
    wait_for(|| async {
        assert!(
            consumer
                .poll(Duration::from_millis(10))
                .is_none_or(|polled| polled.is_ok())
        );
        (readers().await == [reader(1)]).then_some(())
    })
    .await;

    let mut offsets = rdkafka::TopicPartitionList::new();
    offsets
        .add_partition_offset(&topic, 0, rdkafka::Offset::Offset(0))
        .unwrap();
    consumer.commit(&offsets, CommitMode::Sync).unwrap();
    drop(consumer);
    wait_for(|| async { (readers().await == [reader(0)]).then_some(()) }).await;
    let committed = admin.consumer_group_offsets(&group).await.unwrap();
    assert_eq!(
        committed,
        BTreeMap::from([(TopicPartition::new(&topic, 0), 0)])
    );
}

#[tokio::test]
async fn unreachable_error_names_the_address() {
    let admin = Admin::connect(&Settings::plaintext("127.0.0.1:1")).with_timeout(2 * SECOND);
    let error = admin.cluster().await.unwrap_err();
    assert!(
        error.is_unreachable() && error.to_string().contains("127.0.0.1:1"),
        "{error}"
    );
}

#[tokio::test]
async fn invalid_bootstrap_servers_fail_the_first_call() {
    let error = Admin::connect(&Settings::plaintext("nowhere"))
        .cluster()
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("\"nowhere\" in the bootstrap servers is not host:port"),
        "{error}"
    );
}

#[tokio::test]
async fn group_type_is_remembered_and_follows_a_change() {
    const DESCRIBE_GROUPS: i16 = 15;
    const CONSUMER_GROUP_DESCRIBE: i16 = 69;
    let name = "changing";
    // The requests of other tests must not be counted.
    let kafka = Kafka::dedicated(Default::default()).await;
    let clients = kafka.clients();
    clients.create_topic(name, 1, json!({})).await;
    let direct = Admin::connect(&kafka.settings());
    let admin = Admin::connect(&Settings::plaintext(kafka.proxied()));

    let classic = ("classic", GroupKind::Classic, DESCRIBE_GROUPS);
    for (protocol, kind, api) in [
        classic,
        ("consumer", GroupKind::Consumer, CONSUMER_GROUP_DESCRIBE),
        classic,
    ] {
        clients
            .request(
                "startConsumer",
                json!({"name": name, "group": name, "topics": [name], "protocol": protocol}),
            )
            .await;
        until(
            "an owner",
            || direct.partition_owners(name),
            |owners| owners.as_ref().is_ok_and(|owners| owners.len() == 1),
        )
        .await
        .unwrap();
        let (found, owners) = admin.kind_and_owners(name).await.unwrap();
        assert_eq!((found, owners.len()), (kind, 1));

        kafka.proxy.take_request_counts();
        assert_eq!(admin.partition_owners(name).await.unwrap(), owners);
        assert_eq!(admin.group_kind(name).await.unwrap(), Some(kind));
        assert_eq!(
            kafka.proxy.take_request_counts(),
            BTreeMap::from([(api, 2)])
        );

        clients.request("stopConsumer", json!({"name": name})).await;
        until(
            "an empty group",
            async || direct.group_size(name, kind).await.unwrap(),
            |size| *size == Some(0),
        )
        .await;
    }
    assert_eq!(admin.group_kind("missing").await.unwrap(), None);
}
