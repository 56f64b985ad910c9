//! Topics managed by Strimzi's topic operator: Redrive changes them only through their KafkaTopic,
//! so the two never fight.

use super::bulk::idle_reconciles;
use super::world::{ConditionReport, DLQ_ENABLED, KafkaAdmin, TOPIC_NAME, World, condition, ready};
use crate::support::strimzi::{self, TopicOperator};
use crate::support::{ApiGate, Cluster, Kafka, KafkaOptions, Operator, until};
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};
use redrive::api::{ShareGroupDLQ, TopicOrigin, conditions};
use redrive::kafka::admin::Admin;
use redrive::kafka::config::COPY_RECORD;
use redrive::ledger::{Ledger, LedgerSpec};
use serde_json::{Value, json};

const RETENTION: &str = "retention.ms";
const UNCLEAN: &str = "unclean.leader.election.enable";
/// The API keys of CreateTopics, DeleteTopics and CreatePartitions.
const TOPIC_ADMIN_APIS: [i16; 3] = [19, 20, 37];

struct Strimzi {
    world: World,
    kafka: &'static Kafka,
}

impl Strimzi {
    async fn begin(namespace: &str) -> Self {
        Self::begin_on(Kafka::shared().await, namespace).await
    }

    /// Redrive reaches `kafka` through the proxy, while the topic operator connects directly.
    async fn begin_on(kafka: &'static Kafka, namespace: &str) -> Self {
        let cluster = Cluster::shared().await;
        let world = World::new(namespace).await;
        strimzi::install_kafka(cluster, namespace, "plain", false, &kafka.proxied()).await;
        strimzi::install_kafka_topic_crd(cluster).await;
        Self { world, kafka }
    }

    fn topic_operator(&self) -> TopicOperator {
        TopicOperator::start(
            &self.world.client,
            &self.world.namespace,
            &self.kafka.settings(),
        )
    }

    fn topics(&self) -> Api<DynamicObject> {
        strimzi::topics(&self.world.client, &self.world.namespace)
    }

    async fn apply(&self, name: &str, topic: Value, overrides: Value) {
        let mut spec = json!({
            "kafka": {"bootstrapServers": null, "strimziCluster": {"name": "our"}},
            "topic": {"create": "Always", "provisioner": "KafkaTopic"},
        });
        let topic_spec = spec["topic"].as_object_mut().expect("an object");
        topic_spec.extend(topic.as_object().cloned().unwrap_or_default());
        spec.as_object_mut()
            .expect("an object")
            .extend(overrides.as_object().cloned().unwrap_or_default());
        self.world.apply(name, "", spec).await;
    }

    async fn topic(&self, name: &str) -> Option<DynamicObject> {
        self.topics()
            .get_opt(name)
            .await
            .expect("the API server responds")
    }

    async fn patch(&self, name: &str, patch: Value) {
        let patch = Patch::Merge(patch);
        self.topics()
            .patch(name, &PatchParams::default(), &patch)
            .await
            .expect("the patch is accepted");
    }

    /// Creates a KafkaTopic as a user would.
    async fn create_kafka_topic(&self, name: &str, cluster: &str, config: Value) {
        let metadata = json!({"name": name, "labels": {"strimzi.io/cluster": cluster}});
        let object = json!({
            "apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": metadata,
            "spec": {"partitions": 1, "config": config},
        });
        let object = serde_json::from_value(object).expect("an object");
        self.topics()
            .create(&Default::default(), &object)
            .await
            .expect("the request is accepted");
    }

    /// Creates a KafkaTopic whose name differs from its topic's, and waits for the topic.
    async fn create_aliased_kafka_topic(&self, name: &str, topic: &str) {
        let object = json!({
            "apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic",
            "metadata": {"name": name, "labels": {"strimzi.io/cluster": "our"}},
            "spec": {"topicName": topic, "partitions": 1},
        });
        let object = serde_json::from_value(object).expect("an object");
        self.topics()
            .create(&Default::default(), &object)
            .await
            .expect("the request is accepted");
        until("the topic", || self.partitions(topic), Option::is_some).await;
    }

    async fn config(&self, topic: &str, name: &str) -> Option<String> {
        self.kafka.clients().config("TOPIC", topic, name).await
    }

    async fn partitions(&self, topic: &str) -> Option<u64> {
        self.kafka
            .clients()
            .topic(topic)
            .await
            .and_then(|topic| topic["partitions"].as_u64())
    }
}

fn message(object: &ShareGroupDLQ) -> String {
    ready(object).map(|ready| ready.message).unwrap_or_default()
}

async fn assert_no_idle_writes(gate: &ApiGate, operator: &Operator) {
    // Events are written after the status, so the last change may still have one in flight.
    let before = idle_reconciles(operator).await;
    let settled = until(
        "two reconciles",
        || idle_reconciles(operator),
        |count| *count >= before + 2,
    )
    .await;
    gate.take_requests();
    until(
        "three more reconciles",
        || idle_reconciles(operator),
        |count| *count >= settled + 3,
    )
    .await;
    let requests = gate.take_requests();
    let written = requests
        .iter()
        .filter(|request| !request.starts_with("GET") && !request.contains("/leases/"));
    assert_eq!(
        written.collect::<Vec<_>>(),
        Vec::<&String>::new(),
        "nothing is written while idle"
    );
}

#[tokio::test]
async fn topic_is_changed_only_through_kafka_topic() {
    let strimzi = Strimzi::begin_on(
        Kafka::dedicated(KafkaOptions::default()).await,
        "dlq-strimzi",
    )
    .await;
    let gate = ApiGate::start(Cluster::shared().await);
    // Create the ledger up front, because the operator would create it with the admin API.
    let ledger = LedgerSpec::new(Operator::ledger("dlq-strimzi"), 1, Some(1));
    Ledger::ensure(&Admin::connect(&strimzi.kafka.settings()), &ledger)
        .await
        .expect("a ledger");
    let operator = Operator::start_behind(&gate, "dlq-strimzi", &[]).await;
    let topic_spec = |partitions: i32| json!({"partitions": partitions, "replicationFactor": 1, "config": {RETENTION: "3600000"}});
    strimzi.apply("made", topic_spec(2), json!({})).await;
    // The only request so far is a dry run, which shows the defaults that the brokers accept.
    until(
        "the KafkaTopic",
        || strimzi.topic("dlq.made"),
        Option::is_some,
    )
    .await;
    assert_eq!(strimzi.partitions("dlq.made").await, None);
    strimzi.kafka.proxy.take_request_counts();
    let topic_operator = strimzi.topic_operator();
    let object = strimzi.world.reaches("made", "Ready").await;
    let ConditionReport { status, reason, .. } =
        condition(&object, conditions::TOPIC_READY).expect("TopicReady");
    assert_eq!((status.as_str(), reason.as_str()), ("True", "Created"));
    assert_eq!(
        object.status.and_then(|status| status.topic?.origin),
        Some(TopicOrigin::Created)
    );
    let kafka_topic = strimzi.topic("dlq.made").await.expect("a KafkaTopic");
    let expected = json!({
        "topicName": "dlq.made", "partitions": 2, "replicas": 1,
        "config": {RETENTION: "3600000", DLQ_ENABLED: "true", "max.message.bytes": "1050636", UNCLEAN: "false"},
    });
    assert_eq!(kafka_topic.data["spec"], expected);
    let clients = strimzi.kafka.clients();
    let copies = clients.config("GROUP", "made", COPY_RECORD).await;
    assert_eq!(copies.as_deref(), Some("true"));
    assert_eq!(
        strimzi.config("dlq.made", DLQ_ENABLED).await.as_deref(),
        Some("true")
    );
    assert_eq!(
        strimzi
            .kafka
            .clients()
            .config("GROUP", "made", TOPIC_NAME)
            .await
            .as_deref(),
        Some("dlq.made")
    );
    assert_eq!(
        strimzi
            .world
            .wait_for_events("made", "KafkaTopicCreated")
            .await
            .len(),
        1
    );

    // The topic operator reverts drift in Kafka, so Redrive writes nothing.
    let version =
        |object: Option<DynamicObject>| object.and_then(|object| object.metadata.resource_version);
    let before = version(strimzi.topic("dlq.made").await);
    for (name, value) in [(RETENTION, "7200000"), ("segment.ms", "7200000")] {
        let reverted = topic_operator.revert_count();
        strimzi
            .kafka
            .clients()
            .configure("TOPIC", "dlq.made", name, Some(value))
            .await;
        until(
            "the topic operator to revert it",
            async || topic_operator.revert_count(),
            |now| *now > reverted,
        )
        .await;
    }
    strimzi.world.reaches("made", "Ready").await;
    let reverted = topic_operator.revert_count();
    assert_no_idle_writes(&gate, &operator).await;
    assert_eq!(
        (
            version(strimzi.topic("dlq.made").await),
            topic_operator.revert_count()
        ),
        (before, reverted)
    );

    // Redrive reverts drift in the KafkaTopic.
    strimzi
        .patch(
            "dlq.made",
            json!({"spec": {"config": {DLQ_ENABLED: "false"}}}),
        )
        .await;
    strimzi
        .world
        .wait_for_events("made", "DriftCorrected")
        .await;
    let enabled = async || {
        strimzi
            .topic("dlq.made")
            .await
            .map(|topic| topic.data["spec"]["config"][DLQ_ENABLED].clone())
    };
    until("the topic to be DLQ-enabled again", enabled, |enabled| {
        *enabled == Some(json!("true"))
    })
    .await;
    // A config that is removed from the spec returns to its default.
    strimzi
        .apply(
            "made",
            json!({"partitions": 4, "replicationFactor": 1}),
            json!({}),
        )
        .await;
    strimzi.world.reaches("made", "Ready").await;
    assert_eq!(strimzi.partitions("dlq.made").await, Some(4));
    let spec = strimzi
        .topic("dlq.made")
        .await
        .map(|topic| topic.data["spec"]["config"].clone());
    let kept = json!({DLQ_ENABLED: "true", "max.message.bytes": "1050636", UNCLEAN: "false"});
    assert_eq!(spec, Some(kept));
    until(
        "the default",
        || strimzi.config("dlq.made", RETENTION),
        |now| *now != Some("3600000".into()),
    )
    .await;
    strimzi.apply("made", topic_spec(3), json!({})).await;
    assert!(
        message(
            &strimzi
                .world
                .reaches("made", "PartitionDecreaseNotSupported")
                .await
        )
        .contains("to 4 or more")
    );
    let requests = strimzi.kafka.proxy.take_request_counts();
    assert!(
        TOPIC_ADMIN_APIS
            .iter()
            .all(|api_key| !requests.contains_key(api_key)),
        "{requests:?}"
    );
}

#[tokio::test]
async fn silent_or_failing_topic_operator_is_reported() {
    let strimzi = Strimzi::begin("dlq-silent").await;
    let _operator = strimzi.world.operator("a").await;
    strimzi.apply("silent", json!({}), json!({})).await;
    strimzi
        .apply("refused", json!({"replicationFactor": 3}), json!({}))
        .await;
    let is_waiting = |object: &ShareGroupDLQ| {
        message(object).contains("waiting for the Topic Operator to create topic dlq.silent")
    };
    until(
        "the waiting message",
        || strimzi.world.get("silent"),
        is_waiting,
    )
    .await;
    let object = strimzi.world.reaches("silent", "TopicOperatorSilent").await;
    assert!(
        message(&object).contains("runs and watches this namespace"),
        "{}",
        message(&object)
    );
    let status = |type_| condition(&object, type_).map(|found| found.status);
    assert_eq!(
        (
            status(conditions::RECONCILING),
            status(conditions::TOPIC_READY)
        ),
        (Some("True".into()), Some("False".into()))
    );
    assert_eq!(strimzi.kafka.clients().topic("dlq.silent").await, None);
    assert_eq!(
        strimzi
            .kafka
            .clients()
            .config("GROUP", "silent", TOPIC_NAME)
            .await
            .unwrap_or_default(),
        ""
    );

    let _topic_operator = strimzi.topic_operator();
    strimzi.world.reaches("silent", "Ready").await;
    let object = strimzi
        .world
        .reaches("refused", "TopicOperatorRefused")
        .await;
    assert!(
        message(&object).contains("INVALID_REPLICATION_FACTOR"),
        "{}",
        message(&object)
    );
    strimzi
        .apply("refused", json!({"replicationFactor": 1}), json!({}))
        .await;
    strimzi.world.reaches("refused", "Ready").await;
}

#[tokio::test]
async fn existing_kafka_topic_changes_only_with_adopt() {
    let strimzi = Strimzi::begin("dlq-strimzi-adopt").await;
    let _operator = strimzi.world.operator("a").await;
    let _topic_operator = strimzi.topic_operator();
    strimzi
        .create_kafka_topic("dlq.theirs", "our", json!({"segment.ms": "7200000"}))
        .await;
    until(
        "their topic",
        || strimzi.partitions("dlq.theirs"),
        Option::is_some,
    )
    .await;
    strimzi
        .create_kafka_topic("dlq.elsewhere", "their", json!({}))
        .await;
    strimzi
        .kafka
        .clients()
        .create_topic("dlq.bare", 1, json!({"segment.ms": "7200000"}))
        .await;
    for (name, topic, reason) in [
        ("theirs", json!({}), "NotEnabledForGroups"),
        ("bare", json!({}), "NotEnabledForGroups"),
        ("elsewhere", json!({"adopt": true}), "AdoptionNotAllowed"),
        ("never", json!({"create": "Never"}), "TopicMissing"),
    ] {
        strimzi.apply(name, topic, json!({})).await;
        strimzi.world.reaches(name, reason).await;
    }
    assert!(
        strimzi.topic("dlq.never").await.is_none() && strimzi.topic("dlq.bare").await.is_none()
    );
    assert_eq!(
        strimzi.config("dlq.theirs", DLQ_ENABLED).await.as_deref(),
        Some("false")
    );

    for name in ["theirs", "bare"] {
        strimzi
            .apply(
                name,
                json!({"adopt": true}),
                json!({"deletionPolicy": "Delete"}),
            )
            .await;
        let object = strimzi.world.reaches(name, "Ready").await;
        assert_eq!(
            object.status.and_then(|status| status.topic?.origin),
            Some(TopicOrigin::Adopted),
            "{name}"
        );
        let topic = format!("dlq.{name}");
        assert_eq!(
            strimzi.config(&topic, DLQ_ENABLED).await.as_deref(),
            Some("true"),
            "{name}"
        );
        assert_eq!(
            strimzi.config(&topic, "segment.ms").await.as_deref(),
            Some("7200000"),
            "{name}: existing configs are kept"
        );
    }
    // A KafkaTopic that Redrive did not create survives the deletion.
    strimzi
        .world
        .objects()
        .delete("theirs", &Default::default())
        .await
        .expect("the delete succeeds");
    strimzi.world.wait_for_events("theirs", "TopicKept").await;
    assert!(
        strimzi
            .topic("dlq.theirs")
            .await
            .is_some_and(|topic| topic.metadata.deletion_timestamp.is_none())
    );
}

#[tokio::test]
async fn admin_provisioner_leaves_managed_topic_alone() {
    let strimzi = Strimzi::begin("dlq-strimzi-admin").await;
    let operator = strimzi.world.operator("a").await;
    let topic_operator = strimzi.topic_operator();
    strimzi
        .create_kafka_topic("dlq.admin", "our", json!({DLQ_ENABLED: "true"}))
        .await;
    until(
        "their topic",
        || strimzi.partitions("dlq.admin"),
        Option::is_some,
    )
    .await;
    let managed =
        |managed: &str| json!({"metadata": {"annotations": {"strimzi.io/managed": managed}}});
    strimzi.patch("dlq.admin", managed("false")).await;
    let topic_spec = |provisioner: &str| json!({"provisioner": provisioner, "adopt": true, "config": {RETENTION: "3600000"}});
    strimzi.apply("admin", topic_spec("Admin"), json!({})).await;
    let retention = || strimzi.config("dlq.admin", RETENTION);
    until("the declared retention", retention, |now| {
        now.as_deref() == Some("3600000")
    })
    .await;
    strimzi.world.reaches("admin", "Ready").await;

    strimzi.patch("dlq.admin", managed("true")).await;
    let object = strimzi.world.reaches("admin", "AdoptionNotAllowed").await;
    assert!(
        message(&object).contains("Set spec.topic.provisioner to KafkaTopic"),
        "{}",
        message(&object)
    );
    let reverted = topic_operator.revert_count();
    let before = idle_reconciles(&operator).await;
    until(
        "three reconciles",
        || idle_reconciles(&operator),
        |count| *count >= before + 3,
    )
    .await;
    assert_eq!(
        topic_operator.revert_count(),
        reverted,
        "the topic operator has nothing to revert"
    );

    strimzi
        .apply("admin", topic_spec("KafkaTopic"), json!({}))
        .await;
    strimzi.world.reaches("admin", "Ready").await;
    assert_eq!(retention().await.as_deref(), Some("3600000"));
}

#[tokio::test]
async fn kafka_topic_is_found_by_topic_name() {
    let strimzi = Strimzi::begin("dlq-strimzi-alias").await;
    let gate = ApiGate::start(Cluster::shared().await);
    let operator = Operator::start_behind(&gate, "dlq-strimzi-alias", &[]).await;
    let _topic_operator = strimzi.topic_operator();
    strimzi
        .create_aliased_kafka_topic("aliased-dlq", "dlq.aliased")
        .await;
    strimzi
        .apply(
            "aliased",
            json!({"provisioner": "Admin", "adopt": true}),
            json!({}),
        )
        .await;
    let object = strimzi
        .world
        .reaches("aliased", "NotEnabledForGroups")
        .await;
    assert!(
        message(&object).contains("KafkaTopic aliased-dlq"),
        "{}",
        message(&object)
    );

    strimzi
        .apply("aliased", json!({"adopt": true}), json!({}))
        .await;
    strimzi.world.reaches("aliased", "Ready").await;
    let adopted = strimzi.topic("aliased-dlq").await.expect("the KafkaTopic");
    assert_eq!(adopted.data["spec"]["config"][DLQ_ENABLED], "true");
    assert!(
        strimzi.topic("dlq.aliased").await.is_none(),
        "no second KafkaTopic is created"
    );

    let before = idle_reconciles(&operator).await;
    let settled = until(
        "a reconcile",
        || idle_reconciles(&operator),
        |count| *count > before,
    )
    .await;
    gate.take_requests();
    until(
        "two more reconciles",
        || idle_reconciles(&operator),
        |count| *count >= settled + 2,
    )
    .await;
    let mut requests = gate.take_requests();
    requests.retain(|request| {
        request.contains("/kafkatopics") && !request.contains("/kafkatopics/aliased-dlq")
    });
    assert_eq!(
        requests,
        Vec::<String>::new(),
        "an idle queue only reads its own KafkaTopic"
    );
}

#[tokio::test]
async fn kafka_topic_in_cluster_namespace_is_only_read() {
    let strimzi = Strimzi::begin("dlq-strimzi-owner").await;
    let _topic_operator = strimzi.topic_operator();
    let allow =
        "-n dlq-strimzi-owner annotate kafka our redrive.dev/allowed-namespaces=dlq-strimzi-tenant";
    Cluster::shared()
        .await
        .kubectl(&allow.split(' ').collect::<Vec<_>>())
        .await
        .expect("the Kafka is annotated");
    let tenant = Strimzi {
        world: World::new("dlq-strimzi-tenant").await,
        kafka: strimzi.kafka,
    };
    let _operator = tenant.world.operator("a").await;
    strimzi
        .create_aliased_kafka_topic("tenant-dlq", "dlq.tenant")
        .await;
    // This KafkaTopic has the topic's name but belongs to another cluster.
    strimzi
        .create_kafka_topic("dlq.tenant", "their", json!({}))
        .await;
    let cluster = json!({"name": "our", "namespace": "dlq-strimzi-owner"});
    let spec = json!({"kafka": {"bootstrapServers": null, "strimziCluster": cluster}, "deletionPolicy": "Delete"});
    for provisioner in ["Admin", "KafkaTopic"] {
        tenant
            .apply(
                "tenant",
                json!({"provisioner": provisioner, "adopt": true}),
                spec.clone(),
            )
            .await;
        let message = message(&tenant.world.reaches("tenant", "NotEnabledForGroups").await);
        assert!(
            message.contains("dlq-strimzi-owner/tenant-dlq") && message.contains(DLQ_ENABLED),
            "{message}"
        );
    }
    assert_eq!(
        strimzi
            .topic("tenant-dlq")
            .await
            .expect("the KafkaTopic")
            .metadata
            .generation,
        Some(1)
    );

    strimzi
        .patch(
            "tenant-dlq",
            json!({"spec": {"config": {DLQ_ENABLED: "true"}}}),
        )
        .await;
    tenant.world.reaches("tenant", "Ready").await;
    assert!(
        tenant.topic("dlq.tenant").await.is_none(),
        "no second KafkaTopic is created"
    );
    let queues = tenant.world.objects();
    queues
        .delete("tenant", &Default::default())
        .await
        .expect("the delete succeeds");
    until(
        "the deletion",
        async || {
            queues
                .get_opt("tenant")
                .await
                .expect("a response")
                .is_none()
        },
        |gone| *gone,
    )
    .await;
    assert!(
        strimzi
            .topic("tenant-dlq")
            .await
            .is_some_and(|topic| topic.metadata.deletion_timestamp.is_none())
    );
}

#[tokio::test]
async fn unseen_kafka_topic_is_reported_as_reverting() {
    let strimzi = Strimzi::begin("dlq-strimzi-unseen").await;
    let gate = ApiGate::start(Cluster::shared().await);
    gate.fail_reads(Some(("kafkatopics", 403)));
    let _operator = Operator::start_behind(&gate, "dlq-strimzi-unseen", &[]).await;
    let _topic_operator = strimzi.topic_operator();
    strimzi
        .create_aliased_kafka_topic("unseen-dlq", "dlq.unseen")
        .await;
    strimzi
        .apply(
            "unseen",
            json!({"provisioner": "Admin", "adopt": true}),
            json!({}),
        )
        .await;
    let message = message(&strimzi.world.reaches("unseen", "ConfigReverted").await);
    assert!(
        message.contains(DLQ_ENABLED) && message.contains("list kafkatopics"),
        "{message}"
    );
}

#[tokio::test]
async fn concurrently_created_kafka_topic_is_not_adopted() {
    let strimzi = Strimzi::begin("dlq-strimzi-race").await;
    let gate = ApiGate::start(Cluster::shared().await);
    let _operator = Operator::start_behind(&gate, "dlq-strimzi-race", &[]).await;
    // Hide the KafkaTopic, as if it were created between the operator's read and its write.
    gate.fail_reads(Some(("kafkatopics/dlq.race", 404)));
    strimzi
        .create_kafka_topic("dlq.race", "our", json!({"segment.ms": "7200000"}))
        .await;
    let original = strimzi
        .topic("dlq.race")
        .await
        .map(|topic| topic.data["spec"].clone());
    strimzi.apply("race", json!({}), json!({})).await;
    let writes =
        |request: &String| request.starts_with("PATCH") && request.contains("kafkatopics/dlq.race");
    until(
        "the write",
        async || gate.take_requests(),
        |requests| requests.iter().any(writes),
    )
    .await;
    gate.fail_reads(None);
    strimzi.world.reaches("race", "NotEnabledForGroups").await;
    let remaining = strimzi.topic("dlq.race").await.expect("the object exists");
    assert_eq!(Some(&remaining.data["spec"]), original.as_ref());
    assert!(
        remaining
            .metadata
            .annotations
            .unwrap_or_default()
            .is_empty()
    );
}

#[tokio::test]
async fn deletion_policy_applies_to_kafka_topic() {
    let strimzi = Strimzi::begin("dlq-strimzi-end").await;
    let _operator = strimzi.world.operator("a").await;
    let _topic_operator = strimzi.topic_operator();
    // This topic name is not a valid Kubernetes object name.
    let name = "dlq.Goes_away";
    strimzi
        .apply(
            "goes",
            json!({"name": name}),
            json!({"deletionPolicy": "Delete"}),
        )
        .await;
    strimzi.apply("stays", json!({}), json!({})).await;
    for object in ["goes", "stays"] {
        strimzi.world.reaches(object, "Ready").await;
        strimzi
            .world
            .objects()
            .delete(object, &Default::default())
            .await
            .expect("the delete succeeds");
    }
    until(
        "the topic to be gone",
        || strimzi.partitions(name),
        Option::is_none,
    )
    .await;
    let remaining = async || {
        let all = strimzi
            .topics()
            .list(&Default::default())
            .await
            .expect("a list")
            .items;
        all.into_iter()
            .filter_map(|topic| topic.metadata.name)
            .collect::<Vec<_>>()
    };
    until("only the retained KafkaTopic", remaining, |names| {
        names == &["dlq.stays"]
    })
    .await;
    assert_eq!(strimzi.partitions("dlq.stays").await, Some(1));
    assert_eq!(
        strimzi
            .world
            .wait_for_events("goes", "KafkaTopicDeleted")
            .await
            .len(),
        1
    );
}

#[tokio::test]
async fn missing_strimzi_crds_block_until_installed() {
    let cluster = Cluster::with_crds().await;
    let namespace = "dlq-no-crd";
    let kafka = Kafka::shared().await;
    cluster.create_namespace(namespace).await;
    let world = World {
        client: cluster.client().await,
        namespace: namespace.into(),
    };
    strimzi::install_kafka(&cluster, namespace, "plain", false, &kafka.direct()).await;
    let _operator = Operator::start_in(&cluster, namespace).await;
    let strimzi = Strimzi { world, kafka };
    strimzi.apply("no-crd", json!({}), json!({})).await;
    let object = strimzi.world.reaches("no-crd", "TopicOperatorSilent").await;
    assert!(
        message(&object).contains("Install Strimzi's CRDs"),
        "{}",
        message(&object)
    );
    strimzi::install_kafka_topic_crd(&cluster).await;
    let _topic_operator = strimzi.topic_operator();
    strimzi.world.reaches("no-crd", "Ready").await;
}

#[tokio::test]
async fn replay_topic_is_created_through_kafka_topic_and_outlives_the_queue() {
    let name = "dlq-strimzi-replays";
    let strimzi = Strimzi::begin(name).await;
    let (_operator, _topic_operator) = (
        strimzi.world.operator("one").await,
        strimzi.topic_operator(),
    );
    let clients = strimzi.kafka.clients();
    clients
        .create_topic(
            name,
            3,
            json!({"max.message.bytes": "2000000", "cleanup.policy": "compact"}),
        )
        .await;
    clients
        .start_share_consumer(name, name, name, crate::support::accept())
        .await;
    strimzi
        .apply(
            name,
            json!({}),
            json!({"replayTopic": {"name": "{topic}.replay", "create": true}}),
        )
        .await;
    let topic = format!("{name}.replay");
    until(
        "the topic",
        || strimzi.partitions(&topic),
        |partitions| *partitions == Some(3),
    )
    .await;
    let kafka_topic = strimzi.topic(&topic).await.expect("a KafkaTopic");
    assert_eq!(
        kafka_topic.data["spec"]["config"],
        json!({"cleanup.policy": "delete", "max.message.bytes": "2000000", "retention.ms": "604800000", UNCLEAN: "false"})
    );
    assert_eq!(
        kafka_topic.metadata.owner_references.unwrap_or_default(),
        []
    );
}

#[tokio::test]
async fn remedy_for_an_unsafe_ledger_names_its_kafka_topic() {
    let name = "dlq-strimzi-ledger";
    let strimzi = Strimzi::begin_on(Kafka::shared().await, name).await;
    let (_operator, _topic_operator) = (Operator::start(name, &[]).await, strimzi.topic_operator());
    strimzi
        .create_aliased_kafka_topic("our-ledger", &Operator::ledger(name))
        .await;
    strimzi.apply(name, json!({}), json!({})).await;
    let message = async || {
        condition(&strimzi.world.get(name).await, "Replayable")
            .unwrap_or_default()
            .message
    };
    let message = until("the remedy", message, |message| {
        message.contains("spec.config of KafkaTopic our-ledger")
    })
    .await;
    assert!(!message.contains("kafka-configs.sh"), "{message}");
}

#[tokio::test]
async fn default_that_a_policy_refuses_is_left_out() {
    let strimzi = Strimzi::begin_on(super::obstacles::strict_broker().await, "dlq-policed").await;
    let _operator = strimzi.world.operator("a").await;
    let _topic_operator = strimzi.topic_operator();
    for (name, provisioner) in [("policed-a", "Admin"), ("policed-k", "KafkaTopic")] {
        let topic = json!({"provisioner": provisioner});
        strimzi.apply(name, topic, json!({})).await;
        let is_created = |object: &ShareGroupDLQ| {
            condition(object, conditions::TOPIC_READY).is_some_and(|it| it.reason == "Created")
        };
        until("the topic", || strimzi.world.get(name), is_created).await;
        let retention = strimzi.config(&format!("dlq.{name}"), RETENTION).await;
        assert_eq!(retention.as_deref(), Some("2592000000"), "{name}");
    }
}
