//! Strimzi clusters in other namespaces, with certificates of their own, and their users.

use super::*;
use crate::support::Cluster;
use crate::support::strimzi::{self, TopicOperator};

impl World {
    /// The Kafka `our`, with one listener that is configured so and tells these certificates.
    async fn put_kafka(&self, namespace: &str, configuration: Value, certificates: &[&str]) {
        let listener =
            json!({"name": "tls", "port": 9093, "type": "internal", "tls": true, "configuration": configuration});
        let told =
            json!({"name": "tls", "bootstrapServers": self.secured.address("SCRAM"), "certificates": certificates});
        let patch = json!({"spec": {"kafka": {"listeners": [listener]}}, "status": {"listeners": [told]}}).to_string();
        let arguments = ["-n", namespace, "patch", "kafkas.kafka.strimzi.io", "our", "--type=merge", "-p", &patch];
        Cluster::shared().await.kubectl(&arguments).await.expect("the Kafka is changed");
    }

    async fn begin_with_kafka(name: &str, namespace: &str) -> Self {
        let (world, cluster) = (Self::begin(name).await, Cluster::shared().await);
        if namespace != name {
            cluster.namespace(namespace).await;
        }
        strimzi::kafka(cluster, namespace, "tls", true, &world.secured.address("SCRAM")).await;
        world
    }
}

fn through(cluster: Value, secret: &str) -> Value {
    json!({"strimziCluster": cluster, "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": secret}}})
}

async fn kubectl(command: &str) {
    Cluster::shared().await.kubectl(&command.split(' ').collect::<Vec<_>>()).await.expect("it is done");
}

#[tokio::test]
async fn a_cluster_in_another_namespace_is_used_only_while_its_owner_allows_it() {
    let (name, owner) = ("strimzi-shop", "strimzi-owner");
    let (world, cluster) = (World::begin_with_kafka(name, owner).await, Cluster::shared().await);
    world.put_kafka(owner, json!({}), &[&world.secured.ca]).await;
    strimzi::kafka_topics(cluster).await;
    let client = cluster.client().await;
    let _topic_operator = TopicOperator::start(&client, name, &world.secured.kafka.settings());
    let theirs = json!({"name": "our", "namespace": owner});
    world.apply(name, &through(theirs.clone(), "user")).await;
    let by_strimzi = Patch::Merge(json!({"spec": {"topic": {"provisioner": "KafkaTopic"}}}));
    world.story.dlqs().patch(name, &PatchParams::default(), &by_strimzi).await.expect("the change is taken");
    let grant = format!("-n {owner} annotate kafka our redrive.dev/allowed-namespaces={name}");
    let told = world.until_told(name, "NotAuthorized", &grant).await;
    world.apply("absent", &through(json!({"name": "absent", "namespace": owner}), "user")).await;
    assert_eq!(
        world.until_ready_is("absent", "NotAuthorized").await.replace("absent", "our"),
        told,
        "it shows what is there"
    );

    kubectl(&grant).await;
    world.until_ready_is(name, "Ready").await;
    strimzi::topics(&client, name).get(&format!("dlq.{name}-{name}")).await.expect("the KafkaTopic is the shop's");
    kubectl(&format!(
        "-n {owner} create secret generic admin --from-literal=username={USER} --from-literal=password={PASSWORD}"
    ))
    .await;
    world.apply("admin", &through(theirs, "admin")).await;
    world.until_told("admin", "SecretMissing", "no Secret admin in this namespace").await;

    kubectl(&format!("{grant}-2,billing --overwrite")).await;
    world.until_ready_is(name, "NotAuthorized").await;
}

#[tokio::test]
async fn a_listeners_own_certificate_public_roots_and_a_user_with_a_secret_prefix_work() {
    let name = "strimzi-own";
    let (world, our) = (World::begin_with_kafka(name, name).await, json!({"name": "our"}));
    let own = json!({"brokerCertChainAndKey": {"secretName": "own", "certificate": "tls.crt", "key": "tls.key"}});
    world.put_kafka(name, own.clone(), &[&world.secured.ca]).await;
    world.put("our-cluster-ca-cert", json!({"ca.crt": world.secured.other_ca})).await;
    let owner =
        json!({"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaUser", "name": USER, "uid": uuid::Uuid::new_v4()});
    // The finalizer keeps it from a garbage collector that misses the KafkaUser.
    let metadata = json!({"labels": {"strimzi.io/cluster": "our"}, "ownerReferences": [owner], "finalizers": ["redrive.dev/test"]});
    world.put_secret("prefixed", json!({"metadata": metadata, "stringData": {"password": PASSWORD}})).await;
    let jaas = format!("ScramLoginModule required username=\"{USER}\" password=\"{PASSWORD}\";");
    world.put("copied", json!({"password": PASSWORD, "sasl.jaas.config": jaas})).await;
    for secret in ["prefixed", "copied"] {
        world.apply(secret, &through(our.clone(), secret)).await;
        world.until_ready_is(secret, "Ready").await;
    }

    world.story.operator.terminate();
    world.story.operator.ended().await;
    world.put_kafka(name, own, &[&world.secured.other_ca]).await;
    let _operator = Operator::start_trusting(name, &world.secured.ca).await;
    world.apply("public", &with(through(our, "user"), &[("/tls", json!({}))])).await;
    world.until_ready_is("public", "Ready").await;
    world.until_told("copied", "SecretInvalid", "no CA that is trusted has signed it").await;
}
