//! Validation, defaults and immutability of a ShareGroupDLQ on a real API server.

use crate::support::{
    Cluster,
    apply::{ACCEPTED, Objects, merge_patch},
};
use kube::{
    Api, CustomResourceExt,
    api::{DynamicObject, PostParams},
};
use redrive::api::{ShareGroupDLQ, ShareGroupDLQSpec, ShareGroupDLQStatus};
use serde_json::{Value, json};

fn minimal_spec() -> Value {
    json!({"kafka": {"bootstrapServers": "kafka.shop.svc:9092"}, "groupId": "orders"})
}

/// Sets every field, apart from mutually exclusive alternatives.
fn full_spec() -> Value {
    json!({
        "kafka": {
            "strimziCluster": {"name": "my-cluster", "listener": "tls"},
            "tls": {
                "caSecret": {"name": "ca", "key": "ca.crt"},
                "clientSecret": {"name": "user", "certKey": "user.crt", "keyKey": "user.key"},
            },
            "sasl": {
                "mechanism": "SCRAM-SHA-512",
                "secret": {"name": "user", "usernameKey": "username", "passwordKey": "password"},
            },
        },
        "groupId": "orders",
        "topic": {
            "name": "dlq.orders", "create": "Always", "adopt": true, "provisioner": "KafkaTopic",
            "partitions": 3, "replicationFactor": 3, "config": {"retention.ms": "1209600000"},
        },
        "copyRecords": true,
        "groupConfig": {"share.delivery.count.limit": "5"},
        "payload": {
            "schemaRegistry": {
                "url": "https://registry/apis/registry/v3", "idType": "GlobalId", "caSecret": {"name": "ca", "key": "ca.crt"},
                "secret": {"name": "user", "usernameKey": "key", "passwordKey": "secret", "tokenKey": "jwt"},
            },
            "schemas": [{"topic": "orders", "part": "Key", "configMap": {"name": "a", "key": "a.proto"}, "messageType": "a.B"}],
        },
        "deletionPolicy": "Delete",
        "suspend": true,
    })
}

fn full_status() -> Value {
    json!({
        "observedGeneration": 3,
        "conditions": [{
            "type": "Ready", "status": "False", "reason": "TopicMissing", "message": "topic dlq.orders does not exist",
            "observedGeneration": 3, "lastTransitionTime": "2026-11-01T10:00:00Z",
        }],
        "broker": {
            "clusterId": "5L6g3nShT-eMCtK--X86sw", "shareVersion": 2, "topicNamePrefix": "dlq.",
            "autoCreateTopics": true, "ledgerTopicId": "LE4bGlH4T0-cOG8bmg18EQ",
        },
        "topic": {"name": "dlq.orders", "id": "nQ9aDA-LS7iKHCpPajqPEA", "partitions": 3, "replicationFactor": 1, "origin": "Created"},
        "backlog": {
            "messages": 120, "notReplayed": 20, "lastHour": 3, "trend": [{"hour": "2026-01-01T10:00:00Z", "open": 20, "peak": 23}],
            "oldestOpenTime": "2020-11-01T12:00:00Z", "expiryTime": "2026-11-08T12:00:00Z",
            "oldestTime": "2026-11-01T00:00:00Z", "newestTime": "2026-11-02T00:00:00Z",
        },
        "sources": [{
            "topic": "orders", "id": "5L6g3nShT-eMCtK--X86sw",
            "since": "2026-11-01T00:00:00Z", "otherUntil": "2026-10-31T23:59:00Z",
        }],
    })
}

async fn objects(namespace: &str) -> (&'static Cluster, Objects) {
    let cluster = Cluster::shared().await;
    cluster.create_namespace(namespace).await;
    (
        cluster,
        Objects::new::<ShareGroupDLQ>(cluster.client().await, namespace),
    )
}

#[tokio::test]
async fn invalid_spec_is_rejected_with_a_message() {
    let (_, objects) = objects("api-dlq-bad").await;
    let kafka = |kafka: Value| json!({"kafka": kafka});
    let servers = |servers: &str| json!({"kafka": {"bootstrapServers": servers}});
    let topic = |topic: Value| json!({"topic": topic});
    let auto_replay = |policy: Value| json!({"autoReplay": policy});
    let token_endpoint = |endpoint: &str| {
        let oauth = json!({"tokenEndpoint": endpoint});
        json!({"kafka": {"sasl": {"mechanism": "OAUTHBEARER", "secret": {"name": "a"}, "oauth": oauth}}})
    };
    let extension = |name: &str, value: &str| {
        let mut spec = token_endpoint("https://sso");
        spec["kafka"]["sasl"]["oauth"]["extensions"] = json!({name: value});
        spec
    };
    let host_and_port = "bootstrapServers must be a comma-separated list of host:port";
    let one_of = "kafka needs exactly one of bootstrapServers, strimziCluster and bindingSecret";
    let out_of_range = |path: &str, limit: &str| format!("spec.{path} in body should be {limit}");
    let too_few_partitions = out_of_range("topic.partitions", "greater than or equal to 1");
    let too_many_partitions = out_of_range("topic.partitions", "less than");
    let too_few_replicas = out_of_range("topic.replicationFactor", "greater than or equal to 1");
    let too_many_replicas = out_of_range("topic.replicationFactor", "less than");
    let rows = vec![
        (
            "a delay without a unit",
            auto_replay(json!({"delay": "5"})),
            "write a duration like 30s",
        ),
        (
            "a switch",
            auto_replay(json!({"enabled": false})),
            "remove autoReplay",
        ),
        (
            "no delay",
            auto_replay(json!({"delay": "0s"})),
            "delay must be at least 1s",
        ),
        (
            "a delay above maxDelay",
            auto_replay(json!({"delay": "2h"})),
            "must be at least delay",
        ),
        (
            "a long maxDelay",
            auto_replay(json!({"maxDelay": "169h"})),
            "maxDelay must be at most 168h",
        ),
        (
            "no attempts",
            auto_replay(json!({"maxAttempts": 0})),
            "spec.autoReplay.maxAttempts",
        ),
        (
            "a payload filter",
            auto_replay(json!({"selection": {"where": [".a"]}})),
            "filters only by causes",
        ),
        (
            "unconfirmed messages",
            auto_replay(json!({"selection": {"unconfirmed": true}})),
            "filters only by causes",
        ),
        (
            "no connection method",
            kafka(json!({"bootstrapServers": null})),
            one_of,
        ),
        (
            "two connection methods",
            kafka(json!({"strimziCluster": {"name": "a"}})),
            one_of,
        ),
        (
            "all connection methods",
            kafka(json!({"strimziCluster": {"name": "a"}, "bindingSecret": {"name": "b"}})),
            one_of,
        ),
        (
            "tls with bindingSecret",
            kafka(json!({"bootstrapServers": null, "bindingSecret": {"name": "b"}, "tls": {}})),
            "remove tls and sasl",
        ),
        ("no port", servers("kafka"), host_and_port),
        ("no server", servers(""), "spec.kafka.bootstrapServers"),
        (
            "an invalid object name",
            kafka(json!({"bootstrapServers": null, "strimziCluster": {"name": "No_Name"}})),
            "strimziCluster.name",
        ),
        (
            "KafkaTopic without strimziCluster",
            topic(json!({"provisioner": "KafkaTopic"})),
            "KafkaTopic requires kafka.strimziCluster",
        ),
        (
            "sasl without a Secret",
            kafka(json!({"sasl": {"mechanism": "PLAIN"}})),
            "spec.kafka.sasl.secret: Required value",
        ),
        (
            "an unknown mechanism",
            kafka(json!({"sasl": {"mechanism": "GSSAPI", "secret": {"name": "a"}}})),
            "supported values: \"SCRAM-SHA-512\", \"SCRAM-SHA-256\", \"PLAIN\", \"OAUTHBEARER\"",
        ),
        (
            "OAUTHBEARER without oauth",
            kafka(json!({"sasl": {"mechanism": "OAUTHBEARER", "secret": {"name": "a"}}})),
            "sasl.oauth is required with mechanism OAUTHBEARER",
        ),
        (
            "oauth with PLAIN",
            kafka(
                json!({"sasl": {"mechanism": "PLAIN", "secret": {"name": "a"}, "oauth": {"tokenEndpoint": "https://sso"}}}),
            ),
            "not allowed with any other mechanism",
        ),
        (
            "a token endpoint without a scheme",
            token_endpoint("sso.example/token"),
            "tokenEndpoint must be an http or https URL",
        ),
        (
            "Java's name for an extension",
            extension("extension_logicalCluster", "a"),
            "Omit the prefix extension_",
        ),
        (
            "an extension that replaces the token",
            extension("auth", "a"),
            "is not auth",
        ),
        (
            "an extension that adds another",
            extension("a", "b\u{1}auth=c"),
            "must be printable ASCII",
        ),
        (
            "a token endpoint with a password",
            token_endpoint("https://a:b@sso/token"),
            "without a username",
        ),
        (
            "an invalid Secret key",
            kafka(json!({"tls": {"caSecret": {"name": "ca", "key": "a/b"}}})),
            "spec.kafka.tls.caSecret.key",
        ),
        (
            "no Kafka",
            json!({"kafka": null}),
            "spec.kafka: Required value",
        ),
        (
            "no group",
            json!({"groupId": null}),
            "spec.groupId: Required value",
        ),
        (
            "an empty group",
            json!({"groupId": ""}),
            "spec.groupId in body should be at least 1 chars long",
        ),
        (
            "a long group",
            json!({"groupId": "g".repeat(250)}),
            "may not be more than 249",
        ),
        (
            "an empty topic",
            topic(json!({"name": ""})),
            "spec.topic.name in body should be at least 1 chars long",
        ),
        (
            "a topic with a slash",
            topic(json!({"name": "dlq/orders"})),
            "not a legal Kafka topic name",
        ),
        (
            "the topic .",
            topic(json!({"name": "."})),
            "not a legal Kafka topic name",
        ),
        (
            "an internal topic",
            topic(json!({"name": "__share_group_state"})),
            "names that start with __ are reserved",
        ),
        (
            "an unknown policy",
            topic(json!({"create": "Sometimes"})),
            "supported values: \"FollowBroker\", \"Always\", \"Never\"",
        ),
        (
            "an unknown provisioner",
            topic(json!({"provisioner": "Helm"})),
            "supported values: \"Admin\", \"KafkaTopic\"",
        ),
        (
            "zero partitions",
            topic(json!({"partitions": 0})),
            &too_few_partitions,
        ),
        (
            "negative partitions",
            topic(json!({"partitions": -1})),
            &too_few_partitions,
        ),
        (
            "2^31 partitions",
            topic(json!({"partitions": 2_147_483_648_i64})),
            &too_many_partitions,
        ),
        (
            "zero replicas",
            topic(json!({"replicationFactor": 0})),
            &too_few_replicas,
        ),
        (
            "2^31 replicas",
            topic(json!({"replicationFactor": 2_147_483_648_i64})),
            &too_many_replicas,
        ),
        (
            "the config that enables a topic as a DLQ",
            topic(json!({"config": {"errors.deadletterqueue.group.enable": "true"}})),
            "Redrive sets errors.deadletterqueue.group.enable",
        ),
        (
            "the dead-letter topic as a config",
            json!({"groupConfig": {"errors.deadletterqueue.topic.name": "a"}}),
            "Redrive sets errors.deadletterqueue.* from topic and copyRecords",
        ),
        (
            "an unknown deletion policy",
            json!({"deletionPolicy": "Keep"}),
            "supported values: \"Retain\", \"Delete\"",
        ),
        (
            "an unknown field",
            json!({"grupId": "orders"}),
            ".spec.grupId: field not declared in schema",
        ),
        (
            "an unknown nested field",
            topic(json!({"partition": 1})),
            ".spec.topic.partition: field not declared in schema",
        ),
        (
            "a string for a boolean",
            json!({"suspend": "yes"}),
            "spec.suspend",
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn group_id_with_copy_paste_artifacts_is_rejected() {
    let (_, objects) = objects("api-dlq-pasted").await;
    let ids = [
        "pay ",
        " pay",
        "pay\n",
        "pay\u{a0}",
        "p\u{200b}ay",
        "\u{feff}pay",
        "“pay”",
    ];
    let rows = ids.map(|id| (id, json!({"groupId": id}), "retype the consumers' group.id"));
    objects.check_creates(&minimal_spec(), rows.into()).await;
}

#[tokio::test]
async fn payload_spec_is_validated() {
    let (_, objects) = objects("api-dlq-payload").await;
    let registry = |registry: Value| json!({"payload": {"schemaRegistry": registry}});
    let schemas = |parts: [&str; 2]| json!({"payload": {"schemas": parts.map(|part| json!({"topic": "a", "part": part, "configMap": {"name": "a"}}))}});
    let mut rows = vec![
        (
            "a port and a path",
            registry(json!({"url": "http://[::1]:8081/contexts/.shop/"})),
            ACCEPTED,
        ),
        (
            "a CA without TLS",
            registry(json!({"url": "http://a", "caSecret": {"name": "a"}})),
            "only to an https url",
        ),
        (
            "global IDs without Apicurio",
            registry(json!({"url": "http://a", "idType": "GlobalId"})),
            "end url with",
        ),
        (
            "a key and a value schema",
            schemas(["Key", "Value"]),
            ACCEPTED,
        ),
        (
            "two value schemas",
            schemas(["Value", "Value"]),
            "duplicate entries",
        ),
    ];
    for url in [
        "registry:8081",
        "http://me:pw@a",
        "http://a/x?y=",
        "http://a/x#",
        "http://a,http://b",
        "http://a ",
    ] {
        rows.push((
            url,
            registry(json!({"url": url})),
            "url must be one http or https URL",
        ));
    }
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn valid_spec_is_accepted() {
    let (_, objects) = objects("api-dlq-good").await;
    let servers = |servers: &str| json!({"kafka": {"bootstrapServers": servers}});
    let rows = vec![
        ("the minimal spec", json!({}), ACCEPTED),
        ("two servers", servers("a:9092,b:9093"), ACCEPTED),
        ("IPv6", servers("[::1]:9092"), ACCEPTED),
        (
            "a binding",
            json!({"kafka": {"bootstrapServers": null, "bindingSecret": {"name": "orders-kafka"}}}),
            ACCEPTED,
        ),
        (
            "TLS with the system's roots",
            json!({"kafka": {"tls": {}}}),
            ACCEPTED,
        ),
        (
            "a group ID that is not a legal topic name",
            json!({"groupId": "orders / eu"}),
            ACCEPTED,
        ),
        (
            "a non-ASCII group ID",
            json!({"groupId": "Aufträge-注文"}),
            ACCEPTED,
        ),
        (
            "empty configs",
            json!({"groupConfig": {}, "topic": {"config": {}}}),
            ACCEPTED,
        ),
        (
            "the largest numbers",
            json!({"topic": {"partitions": 100_000, "replicationFactor": 32767}}),
            ACCEPTED,
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
    objects
        .dry_run("new", &full_spec())
        .await
        .expect("every field together");
}

#[tokio::test]
async fn group_and_topic_are_immutable() {
    let (_, objects) = objects("api-dlq-changes").await;
    let named = |name: &str| json!({"topic": {"name": name}});
    let immutable = "topic.name cannot change";
    let rows = vec![
        (
            "change the group",
            json!({}),
            json!({"groupId": "b"}),
            "groupId cannot change",
        ),
        (
            "change the topic",
            named("dlq.a"),
            named("dlq.b"),
            immutable,
        ),
        (
            "remove the topic name",
            named("dlq.a"),
            json!({"topic": {"name": null}}),
            immutable,
        ),
        (
            "remove the topic",
            named("dlq.a"),
            json!({"topic": null}),
            immutable,
        ),
        (
            "set the topic name before one is in use",
            json!({}),
            named("dlq.a"),
            ACCEPTED,
        ),
        (
            "change the bootstrap servers",
            json!({}),
            json!({"kafka": {"bootstrapServers": "b:9092"}}),
            ACCEPTED,
        ),
        (
            "change every other field",
            json!({}),
            json!({"topic": {"create": "Never", "adopt": true, "partitions": 6, "config": {"retention.ms": "1"}},
                   "copyRecords": true, "groupConfig": {"share.session.timeout.ms": "5000"}, "deletionPolicy": "Delete", "suspend": true}),
            ACCEPTED,
        ),
    ];
    objects.check_updates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn omitted_topic_name_can_be_set_to_the_one_in_use() {
    let (_, objects) = objects("api-dlq-name").await;
    objects
        .apply("orders", &minimal_spec())
        .await
        .expect("a valid object");
    objects
        .apply_status("orders", &json!({"topic": {"name": "dlq.orders"}}))
        .await
        .expect("a valid status");
    let named = |name: &str| merge_patch(&minimal_spec(), json!({"topic": {"name": name}}));
    let error = objects
        .dry_run("orders", &named("dlq.other"))
        .await
        .expect_err("not the name in use");
    assert!(
        error.contains("topic.name can only be set to the name already in use (status.topic.name)"),
        "{error}"
    );
    objects
        .apply("orders", &named("dlq.orders"))
        .await
        .expect("the name in use");
}

#[tokio::test]
async fn defaults_are_applied() {
    let (_, objects) = objects("api-dlq-defaults").await;
    let stored = objects
        .apply("orders", &minimal_spec())
        .await
        .expect("a valid object");
    let expected = merge_patch(
        &minimal_spec(),
        json!({
            "topic": {"create": "FollowBroker", "adopt": false, "provisioner": "Admin"},
            "deletionPolicy": "Retain", "suspend": false,
        }),
    );
    assert_eq!(stored["spec"], expected);
    assert_eq!(
        stored["status"],
        json!({"observedGeneration": -1}),
        "kstatus must not report a new object as Current"
    );

    let secrets = json!({"kafka": {"tls": {"clientSecret": {"name": "u"}}, "sasl": {"mechanism": "PLAIN", "secret": {"name": "u"}}}, "topic": {"adopt": true}});
    let stored = objects
        .dry_run("other", &merge_patch(&minimal_spec(), secrets))
        .await
        .expect("a valid object");
    let kafka = &stored["spec"]["kafka"];
    let topic = &stored["spec"]["topic"];
    assert_eq!(
        kafka["tls"]["clientSecret"],
        json!({"name": "u", "certKey": "user.crt", "keyKey": "user.key"})
    );
    assert_eq!(
        kafka["sasl"]["secret"],
        json!({"name": "u", "usernameKey": "username", "passwordKey": "password"})
    );
    assert_eq!(
        topic,
        &json!({"create": "FollowBroker", "adopt": true, "provisioner": "Admin"})
    );
}

#[tokio::test]
async fn every_field_round_trips() {
    let (cluster, objects) = objects("api-dlq-types").await;
    let spec: ShareGroupDLQSpec =
        serde_json::from_value(full_spec()).expect("the spec deserializes");
    let status: ShareGroupDLQStatus =
        serde_json::from_value(full_status()).expect("the status deserializes");
    assert_eq!((json!(spec), json!(status)), (full_spec(), full_status()));

    objects
        .apply("orders", &full_spec())
        .await
        .expect("every field");
    let stored = objects
        .apply_status("orders", &full_status())
        .await
        .expect("every field of the status");
    assert_eq!(
        (&stored["spec"], &stored["status"]),
        (&full_spec(), &full_status())
    );

    let api = Api::<ShareGroupDLQ>::namespaced(cluster.client().await, "api-dlq-types");
    let minimal = ShareGroupDLQ::new(
        "minimal",
        serde_json::from_value(minimal_spec()).expect("the minimal spec"),
    );
    let created = api
        .create(&PostParams::default(), &minimal)
        .await
        .expect("the serialized type is accepted");
    assert_eq!(
        created.spec, minimal.spec,
        "the Rust defaults must match the schema defaults"
    );
}

#[tokio::test]
async fn kubectl_prints_columns_and_explains_fields() {
    let (cluster, objects) = objects("api-dlq-table").await;
    objects
        .apply("orders", &full_spec())
        .await
        .expect("a valid object");
    objects
        .apply_status("orders", &full_status())
        .await
        .expect("a valid status");
    let wide = cluster
        .kubectl(&["get", "sgdlq", "-n", "api-dlq-table", "-o", "wide"])
        .await
        .expect("a table");
    assert!(
        ["BACKLOG", " 120 ", "2026-11-08T12:00:00Z"]
            .iter()
            .all(|word| wide.contains(word)),
        "{wide}"
    );
    for name in [
        "sgdlq",
        "sharegroupdlq",
        "sharegroupdlqs.redrive.dev",
        "redrive",
    ] {
        let table = cluster
            .kubectl(&["get", name, "-n", "api-dlq-table"])
            .await
            .expect("a table");
        let rows: Vec<Vec<_>> = table
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        assert_eq!(
            rows[0],
            [
                "NAME", "READY", "GROUP", "TOPIC", "OPEN", "SINCE", "REASON", "AGE", "FAILING%",
                "AUTO"
            ],
            "{table}"
        );
        let row = &rows[1];
        // kubectl may prefix the name with the kind when it lists a category.
        assert_eq!(row[0].rsplit('/').next(), Some("orders"), "{table}");
        assert_eq!(
            row[1..5],
            ["False", "orders", "dlq.orders", "20"],
            "{table}"
        );
        assert!(
            row[5].contains('y'),
            "SINCE should be an age in years: {table}"
        );
        assert_eq!(row[6], "TopicMissing", "{table}");
    }
    let explained = cluster
        .kubectl(&["explain", "sgdlq.spec.topic.create"])
        .await
        .expect("an explanation");
    assert!(explained.contains("FollowBroker"), "{explained}");
    assert!(
        explained.contains("errors.deadletterqueue.auto.create.topics.enable"),
        "{explained}"
    );
}

#[tokio::test]
async fn null_is_the_same_as_absent() {
    let (cluster, _) = objects("api-dlq-null").await;
    let resource = ShareGroupDLQ::api_resource();
    let api =
        Api::<DynamicObject>::namespaced_with(cluster.client().await, "api-dlq-null", &resource);
    let object = json!({
        "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "orders"}, "status": null,
        "spec": {"kafka": {"bootstrapServers": "a:9092", "tls": null}, "groupId": "orders", "topic": null, "suspend": null},
    });
    let stored = api
        .create(
            &PostParams::default(),
            &serde_json::from_value(object).expect("an object"),
        )
        .await;
    let stored = json!(stored.expect("null is accepted"));
    assert_eq!(
        stored["spec"]["kafka"],
        json!({"bootstrapServers": "a:9092"})
    );
    assert_eq!(stored["spec"]["topic"]["create"], "FollowBroker");
    assert_eq!(stored["spec"]["suspend"], false);
    assert_eq!(stored["status"]["observedGeneration"], -1);
}
