//! Strimzi clusters in other namespaces, custom listener certificates, and KafkaUser Secrets.

use super::*;
use crate::support::Cluster;
use crate::support::strimzi::{self, TopicOperator};

impl World {
    /// Gives the Kafka resource `our` one listener with this configuration, and these certificates
    /// in its status.
    async fn put_kafka(&self, namespace: &str, configuration: Value, certificates: &[&str]) {
        let listener = json!({"name": "tls", "port": 9093, "type": "internal", "tls": true, "configuration": configuration});
        let status = json!({"name": "tls", "bootstrapServers": self.secured.address("SCRAM"), "certificates": certificates});
        let patch =
            json!({"spec": {"kafka": {"listeners": [listener]}}, "status": {"listeners": [status]}}).to_string();
        let arguments = [
            "-n",
            namespace,
            "patch",
            "kafkas.kafka.strimzi.io",
            "our",
            "--type=merge",
            "-p",
            &patch,
        ];
        Cluster::shared()
            .await
            .kubectl(&arguments)
            .await
            .expect("the Kafka is changed");
    }

    async fn begin_with_kafka(name: &str, namespace: &str) -> Self {
        let world = Self::begin(name).await;
        let cluster = Cluster::shared().await;
        if namespace != name {
            cluster.create_namespace(namespace).await;
        }
        strimzi::install_kafka(
            cluster,
            namespace,
            "tls",
            true,
            &world.secured.address("SCRAM"),
        )
        .await;
        world
    }
}

fn strimzi_connection(cluster: Value, secret: &str) -> Value {
    json!({"strimziCluster": cluster, "sasl": {"mechanism": "SCRAM-SHA-512", "secret": {"name": secret}}})
}

async fn kubectl(command: &str) {
    Cluster::shared()
        .await
        .kubectl(&command.split(' ').collect::<Vec<_>>())
        .await
        .expect("kubectl succeeds");
}

#[tokio::test]
async fn cross_namespace_cluster_requires_a_grant() {
    let name = "strimzi-shop";
    let owner = "strimzi-owner";
    let world = World::begin_with_kafka(name, owner).await;
    let cluster = Cluster::shared().await;
    world
        .put_kafka(owner, json!({}), &[&world.secured.ca])
        .await;
    strimzi::install_kafka_topic_crd(cluster).await;
    let client = cluster.client().await;
    let _topic_operator = TopicOperator::start(&client, name, &world.secured.kafka.settings());
    let other_cluster = json!({"name": "our", "namespace": owner});
    world
        .apply(name, &strimzi_connection(other_cluster.clone(), "user"))
        .await;
    let use_kafka_topic = Patch::Merge(json!({"spec": {"topic": {"provisioner": "KafkaTopic"}}}));
    world
        .scenario
        .dlqs()
        .patch(name, &PatchParams::default(), &use_kafka_topic)
        .await
        .expect("the patch is accepted");
    let grant = format!("-n {owner} annotate kafka our redrive.dev/allowed-namespaces={name}");
    let message = world.until_ready_says(name, "NotAuthorized", &grant).await;
    world
        .apply(
            "absent",
            &strimzi_connection(json!({"name": "absent", "namespace": owner}), "user"),
        )
        .await;
    assert_eq!(
        world
            .until_ready_is("absent", "NotAuthorized")
            .await
            .replace("absent", "our"),
        message,
        "the message must not reveal whether the cluster exists"
    );

    kubectl(&grant).await;
    world.until_ready_is(name, "Ready").await;
    strimzi::topics(&client, name)
        .get(&format!("dlq.{name}-{name}"))
        .await
        .expect("the KafkaTopic is in the object's namespace");
    kubectl(&format!(
        "-n {owner} create secret generic admin --from-literal=username={USER} \
         --from-literal=password={PASSWORD}"
    ))
    .await;
    world
        .apply("admin", &strimzi_connection(other_cluster, "admin"))
        .await;
    world
        .until_ready_says(
            "admin",
            "SecretMissing",
            "no Secret admin in this namespace",
        )
        .await;

    kubectl(&format!("{grant}-2,billing --overwrite")).await;
    world.until_ready_is(name, "NotAuthorized").await;
}

#[tokio::test]
async fn listener_certificates_and_user_secrets_are_resolved() {
    let name = "strimzi-own";
    let world = World::begin_with_kafka(name, name).await;
    let our = json!({"name": "our"});
    let own = json!({"brokerCertChainAndKey": {"secretName": "own", "certificate": "tls.crt", "key": "tls.key"}});
    world
        .put_kafka(name, own.clone(), &[&world.secured.ca])
        .await;
    world
        .put_strings(
            "our-cluster-ca-cert",
            json!({"ca.crt": world.secured.other_ca}),
        )
        .await;
    let owner = json!({"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaUser", "name": USER, "uid": uuid::Uuid::new_v4()});
    // The finalizer keeps the garbage collector from deleting the Secret, whose KafkaUser does not
    // exist.
    let metadata = json!({"labels": {"strimzi.io/cluster": "our"}, "ownerReferences": [owner], "finalizers": ["redrive.dev/test"]});
    world
        .put_secret(
            "prefixed",
            json!({"metadata": metadata, "stringData": {"password": PASSWORD}}),
        )
        .await;
    let jaas = format!("ScramLoginModule required username=\"{USER}\" password=\"{PASSWORD}\";");
    world
        .put_strings(
            "copied",
            json!({"password": PASSWORD, "sasl.jaas.config": jaas}),
        )
        .await;
    for secret in ["prefixed", "copied"] {
        world
            .apply(secret, &strimzi_connection(our.clone(), secret))
            .await;
        world.until_ready_is(secret, "Ready").await;
    }

    world.scenario.operator.terminate();
    world.scenario.operator.until_exited().await;
    world.put_kafka(name, own, &[&world.secured.other_ca]).await;
    let _operator = Operator::start_trusting(name, &world.secured.ca).await;
    world
        .apply(
            "public",
            &with(strimzi_connection(our, "user"), &[("/tls", json!({}))]),
        )
        .await;
    world.until_ready_is("public", "Ready").await;
    world
        .until_ready_says("copied", "SecretInvalid", "no trusted CA has signed it")
        .await;
}
