//! Topics that a Strimzi topic operator manages: written by their KafkaTopic alone, and by nobody twice.

use super::bulk::looks;
use super::world::{Ask, CONSENT, TOPIC_NAME, World, condition, ready};
use crate::support::strimzi::{self, TopicOperator};
use crate::support::{ApiGate, Cluster, Kafka, Operator, Options, until};
use kube::Api;
use kube::api::{DynamicObject, Patch, PatchParams};
use redrive::api::{ShareGroupDLQ, TopicOrigin, conditions};
use redrive::kafka::admin::Admin;
use redrive::ledger::{Ledger, LedgerSpec};
use serde_json::{Value, json};

const RETENTION: &str = "retention.ms";
/// Kafka's numbers of CreateTopics, DeleteTopics and CreatePartitions.
const OF_TOPICS: [i16; 3] = [19, 20, 37];

struct Strimzi {
    world: World,
    kafka: &'static Kafka,
}

impl Strimzi {
    async fn begin(namespace: &str) -> Self {
        Self::begin_on(Kafka::shared().await, namespace).await
    }

    /// `kafka`: what the operator asks by way of the proxy, and the topic operator directly.
    async fn begin_on(kafka: &'static Kafka, namespace: &str) -> Self {
        let (cluster, world) = (Cluster::shared().await, World::new(namespace).await);
        strimzi::kafka(cluster, namespace, "plain", false, &kafka.proxied()).await;
        strimzi::kafka_topics(cluster).await;
        Self { world, kafka }
    }

    fn topic_operator(&self) -> TopicOperator {
        TopicOperator::start(&self.world.client, &self.world.namespace, &self.kafka.settings())
    }

    fn topics(&self) -> Api<DynamicObject> {
        strimzi::topics(&self.world.client, &self.world.namespace)
    }

    async fn apply(&self, name: &str, topic: Value, more: Value) {
        let mut spec = json!({
            "kafka": {"bootstrapServers": null, "strimziCluster": {"name": "our"}},
            "topic": {"create": "Always", "provisioner": "KafkaTopic"},
        });
        let both = spec["topic"].as_object_mut().expect("an object");
        both.extend(topic.as_object().cloned().unwrap_or_default());
        spec.as_object_mut().expect("an object").extend(more.as_object().cloned().unwrap_or_default());
        self.world.apply(name, "", spec).await;
    }

    async fn topic(&self, name: &str) -> Option<DynamicObject> {
        self.topics().get_opt(name).await.expect("the API server answers")
    }

    async fn change(&self, name: &str, patch: Value) {
        let patch = Patch::Merge(patch);
        self.topics().patch(name, &PatchParams::default(), &patch).await.expect("the change is taken");
    }

    /// As somebody else makes one.
    async fn make(&self, name: &str, cluster: &str, config: Value) {
        let metadata = json!({"name": name, "labels": {"strimzi.io/cluster": cluster}});
        let object = json!({
            "apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": metadata,
            "spec": {"partitions": 1, "config": config},
        });
        let object = serde_json::from_value(object).expect("an object");
        self.topics().create(&Default::default(), &object).await.expect("it is taken");
    }

    async fn config(&self, topic: &str, name: &str) -> Option<String> {
        self.kafka.clients().config("TOPIC", topic, name).await
    }

    async fn partitions(&self, topic: &str) -> Option<u64> {
        self.kafka.clients().topic(topic).await.and_then(|topic| topic["partitions"].as_u64())
    }
}

fn message(object: &ShareGroupDLQ) -> String {
    ready(object).map(|(_, message)| message).unwrap_or_default()
}

async fn writes_nothing_while_idle(gate: &ApiGate, operator: &Operator) {
    gate.requests();
    let looked = looks(operator).await;
    until("some looks", || looks(operator), |now| *now >= looked + 3).await;
    let requests = gate.requests();
    let written = requests.iter().filter(|request| !request.starts_with("GET") && !request.contains("/leases/"));
    assert_eq!(written.collect::<Vec<_>>(), Vec::<&String>::new(), "nothing is written while idle");
}

#[tokio::test]
async fn the_topic_is_written_by_its_kafka_topic_alone_and_no_two_undo_each_other() {
    let strimzi = Strimzi::begin_on(Kafka::own(Options::default()).await, "dlq-strimzi").await;
    let gate = ApiGate::start(Cluster::shared().await);
    // Redrive's own topic, which it would make by itself.
    let ledger = LedgerSpec { topic: Operator::ledger("dlq-strimzi"), partitions: 1, replication_factor: Some(1) };
    Ledger::ensure(&Admin::connect(&strimzi.kafka.settings()), &ledger).await.expect("a ledger");
    let operator = Operator::start_behind(&gate, "dlq-strimzi", &[]).await;
    let topic_operator = strimzi.topic_operator();
    let of =
        |partitions: i32| json!({"partitions": partitions, "replicationFactor": 1, "config": {RETENTION: "3600000"}});
    strimzi.apply("made", of(2), json!({})).await;
    let object = strimzi.world.reaches("made", "Ready").await;
    let told = condition(&object, conditions::TOPIC_READY).expect("it is told");
    assert_eq!((told.0.as_str(), told.1.as_str()), ("True", "Created"));
    assert_eq!(object.status.and_then(|status| status.topic?.origin), Some(TopicOrigin::Created));
    let found = strimzi.topic("dlq.made").await.expect("a KafkaTopic");
    let expected = json!({
        "topicName": "dlq.made", "partitions": 2, "replicas": 1, "config": {RETENTION: "3600000", CONSENT: "true"},
    });
    assert_eq!(found.data["spec"], expected);
    assert_eq!(strimzi.config("dlq.made", CONSENT).await.as_deref(), Some("true"));
    assert_eq!(strimzi.kafka.clients().config("GROUP", "made", TOPIC_NAME).await.as_deref(), Some("dlq.made"));
    assert_eq!(strimzi.world.hears("made", "KafkaTopicCreated").await.len(), 1);

    // What somebody changes in Kafka is the topic operator's to mend, and nothing is written for it.
    let version = |object: Option<DynamicObject>| object.and_then(|object| object.metadata.resource_version);
    let before = version(strimzi.topic("dlq.made").await);
    for (name, value) in [(RETENTION, "7200000"), ("segment.ms", "7200000")] {
        let taken_back = topic_operator.taken_back();
        strimzi.kafka.clients().configure("TOPIC", "dlq.made", name, Some(value)).await;
        until("that it is taken back", async || topic_operator.taken_back(), |now| *now > taken_back).await;
    }
    strimzi.world.reaches("made", "Ready").await;
    let undone = topic_operator.taken_back();
    writes_nothing_while_idle(&gate, &operator).await;
    assert_eq!((version(strimzi.topic("dlq.made").await), topic_operator.taken_back()), (before, undone));

    // What somebody changes in the KafkaTopic is put back.
    strimzi.change("dlq.made", json!({"spec": {"config": {CONSENT: "false"}}})).await;
    strimzi.world.hears("made", "DriftCorrected").await;
    let consent = async || strimzi.topic("dlq.made").await.map(|topic| topic.data["spec"]["config"][CONSENT].clone());
    until("the consent to be back", consent, |consent| *consent == Some(json!("true"))).await;
    // What leaves the spec goes back to its default.
    strimzi.apply("made", json!({"partitions": 4, "replicationFactor": 1}), json!({})).await;
    strimzi.world.reaches("made", "Ready").await;
    assert_eq!(strimzi.partitions("dlq.made").await, Some(4));
    let spec = strimzi.topic("dlq.made").await.map(|topic| topic.data["spec"]["config"].clone());
    assert_eq!(spec, Some(json!({CONSENT: "true"})));
    until("the default", || strimzi.config("dlq.made", RETENTION), |now| *now != Some("3600000".into())).await;
    strimzi.apply("made", of(3), json!({})).await;
    assert!(message(&strimzi.world.reaches("made", "PartitionDecreaseNotSupported").await).contains("to 4 or more"));
    let asked = strimzi.kafka.proxy.requests();
    assert!(OF_TOPICS.iter().all(|number| !asked.contains_key(number)), "{asked:?}");
}

#[tokio::test]
async fn an_operator_that_is_silent_or_refuses_is_told_and_waited_for() {
    let strimzi = Strimzi::begin("dlq-silent").await;
    let _operator = strimzi.world.operator("a").await;
    strimzi.apply("silent", json!({}), json!({})).await;
    strimzi.apply("refused", json!({"replicationFactor": 3}), json!({})).await;
    let waited_for =
        |object: &ShareGroupDLQ| message(object).contains("the topic operator is to make topic dlq.silent");
    until("that it is waited for", || strimzi.world.get("silent"), waited_for).await;
    let object = strimzi.world.reaches("silent", "TopicOperatorSilent").await;
    assert!(message(&object).contains("runs and watches this namespace"), "{}", message(&object));
    let is = |type_| condition(&object, type_).map(|(status, ..)| status);
    assert_eq!((is(conditions::RECONCILING), is(conditions::TOPIC_READY)), (Some("True".into()), Some("False".into())));
    assert_eq!(strimzi.kafka.clients().topic("dlq.silent").await, None);
    assert_eq!(strimzi.kafka.clients().config("GROUP", "silent", TOPIC_NAME).await.unwrap_or_default(), "");

    let _topic_operator = strimzi.topic_operator();
    strimzi.world.reaches("silent", "Ready").await;
    let object = strimzi.world.reaches("refused", "TopicOperatorRefused").await;
    assert!(message(&object).contains("INVALID_REPLICATION_FACTOR"), "{}", message(&object));
    strimzi.apply("refused", json!({"replicationFactor": 1}), json!({})).await;
    strimzi.world.reaches("refused", "Ready").await;
}

#[tokio::test]
async fn what_others_made_is_changed_only_where_adoption_is_allowed() {
    let strimzi = Strimzi::begin("dlq-strimzi-adopt").await;
    let (_operator, _topic_operator) = (strimzi.world.operator("a").await, strimzi.topic_operator());
    strimzi.make("dlq.theirs", "our", json!({"segment.ms": "7200000"})).await;
    until("their topic", || strimzi.partitions("dlq.theirs"), Option::is_some).await;
    strimzi.make("dlq.elsewhere", "their", json!({})).await;
    strimzi.kafka.clients().create_topic("dlq.bare", 1, json!({"segment.ms": "7200000"})).await;
    for (name, topic, reason) in [
        ("theirs", json!({}), "NotEnabledForGroups"),
        ("bare", json!({}), "NotEnabledForGroups"),
        ("elsewhere", json!({"adopt": true}), "AdoptionNotAllowed"),
        ("never", json!({"create": "Never"}), "TopicMissing"),
    ] {
        strimzi.apply(name, topic, json!({})).await;
        strimzi.world.reaches(name, reason).await;
    }
    assert!(strimzi.topic("dlq.never").await.is_none() && strimzi.topic("dlq.bare").await.is_none());
    assert_eq!(strimzi.config("dlq.theirs", CONSENT).await.as_deref(), Some("false"));

    for name in ["theirs", "bare"] {
        strimzi.apply(name, json!({"adopt": true}), json!({"deletionPolicy": "Delete"})).await;
        let object = strimzi.world.reaches(name, "Ready").await;
        assert_eq!(object.status.and_then(|status| status.topic?.origin), Some(TopicOrigin::Adopted), "{name}");
        let topic = format!("dlq.{name}");
        assert_eq!(strimzi.config(&topic, CONSENT).await.as_deref(), Some("true"), "{name}");
        assert_eq!(
            strimzi.config(&topic, "segment.ms").await.as_deref(),
            Some("7200000"),
            "{name}: what was set stays"
        );
    }
    // Made by others, it stays when the object goes.
    strimzi.world.objects().delete("theirs", &Default::default()).await.expect("it can be deleted");
    strimzi.world.hears("theirs", "TopicKept").await;
    assert!(strimzi.topic("dlq.theirs").await.is_some_and(|topic| topic.metadata.deletion_timestamp.is_none()));
}

#[tokio::test]
async fn a_topic_that_a_topic_operator_has_is_not_changed_behind_its_back() {
    let strimzi = Strimzi::begin("dlq-strimzi-admin").await;
    let (operator, topic_operator) = (strimzi.world.operator("a").await, strimzi.topic_operator());
    strimzi.make("dlq.admin", "our", json!({CONSENT: "true"})).await;
    until("their topic", || strimzi.partitions("dlq.admin"), Option::is_some).await;
    let managed = |managed: &str| json!({"metadata": {"annotations": {"strimzi.io/managed": managed}}});
    strimzi.change("dlq.admin", managed("false")).await;
    let of = |provisioner: &str| json!({"provisioner": provisioner, "adopt": true, "config": {RETENTION: "3600000"}});
    strimzi.apply("admin", of("Admin"), json!({})).await;
    let retention = || strimzi.config("dlq.admin", RETENTION);
    until("what is declared", retention, |now| now.as_deref() == Some("3600000")).await;
    strimzi.world.reaches("admin", "Ready").await;

    strimzi.change("dlq.admin", managed("true")).await;
    let object = strimzi.world.reaches("admin", "AdoptionNotAllowed").await;
    assert!(message(&object).contains("Set spec.topic.provisioner to KafkaTopic"), "{}", message(&object));
    let (undone, looked) = (topic_operator.taken_back(), looks(&operator).await);
    until("some looks", || looks(&operator), |now| *now >= looked + 3).await;
    assert_eq!(topic_operator.taken_back(), undone, "nothing is there to be taken back");

    strimzi.apply("admin", of("KafkaTopic"), json!({})).await;
    strimzi.world.reaches("admin", "Ready").await;
    assert_eq!(retention().await.as_deref(), Some("3600000"));
}

#[tokio::test]
async fn one_that_somebody_makes_at_the_same_time_stays_theirs() {
    let (strimzi, gate) = (Strimzi::begin("dlq-strimzi-race").await, ApiGate::start(Cluster::shared().await));
    let _operator = Operator::start_behind(&gate, "dlq-strimzi-race", &[]).await;
    // As if it came between the operator's look and its write.
    gate.keep_back(Some(("kafkatopics/dlq.race", 404)));
    strimzi.make("dlq.race", "our", json!({"segment.ms": "7200000"})).await;
    let made = strimzi.topic("dlq.race").await.map(|topic| topic.data["spec"].clone());
    strimzi.apply("race", json!({}), json!({})).await;
    let writes = |request: &String| request.starts_with("PATCH") && request.contains("kafkatopics/dlq.race");
    until("the write", async || gate.requests(), |requests| requests.iter().any(writes)).await;
    gate.keep_back(None);
    strimzi.world.reaches("race", "NotEnabledForGroups").await;
    let left = strimzi.topic("dlq.race").await.expect("it is there");
    assert_eq!(Some(&left.data["spec"]), made.as_ref());
    assert!(left.metadata.annotations.unwrap_or_default().is_empty());
}

#[tokio::test]
async fn with_delete_the_kafka_topic_goes_and_with_retain_it_stays() {
    let strimzi = Strimzi::begin("dlq-strimzi-end").await;
    let (_operator, _topic_operator) = (strimzi.world.operator("a").await, strimzi.topic_operator());
    // No object may have such a name.
    let name = "dlq.Goes_away";
    strimzi.apply("goes", json!({"name": name}), json!({"deletionPolicy": "Delete"})).await;
    strimzi.apply("stays", json!({}), json!({})).await;
    for object in ["goes", "stays"] {
        strimzi.world.reaches(object, "Ready").await;
        strimzi.world.objects().delete(object, &Default::default()).await.expect("it can be deleted");
    }
    until("the topic to be gone", || strimzi.partitions(name), Option::is_none).await;
    let left = async || {
        let all = strimzi.topics().list(&Default::default()).await.expect("a list").items;
        all.into_iter().filter_map(|topic| topic.metadata.name).collect::<Vec<_>>()
    };
    until("one that is left", left, |left| left == &["dlq.stays"]).await;
    assert_eq!(strimzi.partitions("dlq.stays").await, Some(1));
    assert_eq!(strimzi.world.hears("goes", "KafkaTopicDeleted").await.len(), 1);
}

#[tokio::test]
async fn without_strimzis_crds_that_is_told_and_once_they_come_it_goes_on() {
    let (cluster, namespace, kafka) = (Cluster::with_crds().await, "dlq-no-crd", Kafka::shared().await);
    cluster.namespace(namespace).await;
    let world = World { client: cluster.client().await, namespace: namespace.into() };
    strimzi::kafka(&cluster, namespace, "plain", false, &kafka.direct()).await;
    let _operator = Operator::start_in(&cluster, namespace).await;
    let strimzi = Strimzi { world, kafka };
    strimzi.apply("no-crd", json!({}), json!({})).await;
    let object = strimzi.world.reaches("no-crd", "TopicOperatorSilent").await;
    assert!(message(&object).contains("Install Strimzi's CRDs"), "{}", message(&object));
    strimzi::kafka_topics(&cluster).await;
    let _topic_operator = strimzi.topic_operator();
    strimzi.world.reaches("no-crd", "Ready").await;
}
