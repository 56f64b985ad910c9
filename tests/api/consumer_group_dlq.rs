//! Validation, defaults and immutability of a ConsumerGroupDLQ on a real API server.

use crate::support::Cluster;
use crate::support::apply::{ACCEPTED, Objects, merge_patch};
use redrive::api::{ConsumerGroupDLQ, ConsumerGroupDLQSpec, DeadLetterFormat};
use serde_json::{Value, json};

fn minimal_spec() -> Value {
    json!({
        "kafka": {"bootstrapServers": "kafka:9092"}, "groupId": "billing", "topic": {"name": "orders-dlt"}, "format": "Spring",
    })
}

fn custom(mapping: Value) -> Value {
    json!({"format": "Custom", "custom": mapping})
}

fn coordinates(topic: Value) -> Value {
    custom(json!({"topic": topic, "partition": {"header": "p"}, "offset": {"header": "o"}}))
}

fn retry_topics() -> Value {
    json!([{"name": "orders-retry", "groupId": "billing-retry"}])
}

async fn objects(namespace: &str) -> (&'static Cluster, Objects) {
    let cluster = Cluster::shared().await;
    cluster.create_namespace(namespace).await;
    (
        cluster,
        Objects::new::<ConsumerGroupDLQ>(cluster.client().await, namespace),
    )
}

#[tokio::test]
async fn invalid_spec_is_rejected_with_a_message() {
    let (_, objects) = objects("api-cgdlq-bad").await;
    let selection = |selection: Value| json!({"autoReplay": {"selection": selection}});
    let only_custom = "set custom if format is Custom, and only then";
    let one_topic = "set exactly one of header and value";
    let rows = vec![
        (
            "no topic",
            json!({"topic": null}),
            "spec.topic: Required value",
        ),
        (
            "no format",
            json!({"format": null}),
            "spec.format: Required value",
        ),
        (
            "an unknown format",
            json!({"format": "Karafka"}),
            "supported values: \"Spring\"",
        ),
        (
            "an internal topic",
            json!({"topic": {"name": "__consumer_offsets"}}),
            "start with __ are reserved",
        ),
        (
            "an internal source",
            json!({"sourceTopics": ["__consumer_offsets"]}),
            "start with __ are reserved",
        ),
        (
            "a pasted group",
            json!({"groupId": "billing "}),
            "retype the consumers' group.id",
        ),
        (
            "no connection method",
            json!({"kafka": {"bootstrapServers": null}}),
            "kafka needs exactly one of",
        ),
        (
            "a field of the other kind",
            json!({"copyRecords": true}),
            "field not declared in schema",
        ),
        (
            "Custom without a mapping",
            json!({"format": "Custom"}),
            only_custom,
        ),
        (
            "a mapping with a preset",
            json!({"custom": {}}),
            only_custom,
        ),
        (
            "a connector for Spring",
            json!({"connector": "sink"}),
            "connector requires format: Connect",
        ),
        (
            "retry topics for Spring",
            json!({"retryTopics": retry_topics()}),
            "retryTopics requires",
        ),
        (
            "no sources",
            json!({"sourceTopics": []}),
            "at least 1 items",
        ),
        (
            "its own topic as a source",
            json!({"sourceTopics": ["orders-dlt"]}),
            "must not include the dead-letter topic",
        ),
        (
            "a negative interval",
            json!({"commitIntervalSeconds": -1}),
            "spec.commitIntervalSeconds",
        ),
        (
            "a long grace period",
            json!({"gracePeriodSeconds": 21601}),
            "spec.gracePeriodSeconds",
        ),
        (
            "partial coordinates",
            custom(
                json!({"partition": {"header": "p", "encoding": "Text"}, "offset": {"header": "o", "encoding": "Text"}}),
            ),
            "topic, partition and offset together",
        ),
        ("a topic without a name", coordinates(json!({})), one_topic),
        (
            "a topic with two names",
            coordinates(json!({"header": "t", "value": "orders"})),
            one_topic,
        ),
        (
            "stripping every header",
            custom(json!({"strip": ["*"]})),
            "write a name or a prefix",
        ),
        (
            "the source as the replay topic",
            json!({"replayTopic": {"name": "{topic}"}}),
            "this is the source topic",
        ),
        (
            "a reserved replay topic",
            json!({"replayTopic": {"name": "__replays"}}),
            "Kafka reserves this name",
        ),
        (
            "an unknown placeholder",
            json!({"replayTopic": {"name": "{topic}.{group}"}}),
            "at most one {topic}",
        ),
        (
            "a cause",
            selection(json!({"causes": ["Rejected"]})),
            "applications do not record causes",
        ),
        (
            "deliveries",
            selection(json!({"minDeliveries": 2})),
            "applications do not record minDeliveries",
        ),
        (
            "a payload filter",
            selection(json!({"where": [".a"]})),
            "filters only by",
        ),
    ];
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn valid_spec_is_accepted() {
    let (_, objects) = objects("api-cgdlq-good").await;
    let chain = json!({"retryTopics": retry_topics()});
    let mut rows = vec![
        (
            "a connector",
            json!({"format": "Connect", "connector": "sink"}),
            ACCEPTED,
        ),
        (
            "retry topics",
            merge_patch(&chain, json!({"format": "SpringRetryTopics"})),
            ACCEPTED,
        ),
        (
            "home-made retries",
            merge_patch(&chain, custom(json!({}))),
            ACCEPTED,
        ),
        (
            "a custom chain",
            merge_patch(&chain, custom(json!({"commit": "Chained"}))),
            ACCEPTED,
        ),
        ("no coordinates", custom(json!({})), ACCEPTED),
        (
            "a fixed topic",
            coordinates(json!({"value": "orders"})),
            ACCEPTED,
        ),
        (
            "no waiting",
            json!({"commitIntervalSeconds": 0, "gracePeriodSeconds": 0}),
            ACCEPTED,
        ),
        (
            "an exception filter",
            json!({"autoReplay": {"selection": {"errorContains": "Timeout"}}}),
            ACCEPTED,
        ),
    ];
    for format in DeadLetterFormat::named() {
        rows.push(("a named format", json!({"format": format}), ACCEPTED));
        rows.push((
            "a preset as a mapping",
            custom(json!(format.preset())),
            ACCEPTED,
        ));
    }
    objects.check_creates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn group_and_topic_are_immutable() {
    let (_, objects) = objects("api-cgdlq-changes").await;
    let others = json!({"kafka": {"bootstrapServers": "b:9092"}, "format": "Streams", "sourceTopics": ["orders"]});
    let rows = vec![
        (
            "change the group",
            json!({}),
            json!({"groupId": "b"}),
            "groupId cannot change",
        ),
        (
            "change the topic",
            json!({}),
            json!({"topic": {"name": "b"}}),
            "topic.name cannot change",
        ),
        ("change other fields", json!({}), others, ACCEPTED),
    ];
    objects.check_updates(&minimal_spec(), rows).await;
}

#[tokio::test]
async fn defaults_are_applied() {
    let (_, objects) = objects("api-cgdlq-defaults").await;
    let stored = objects
        .apply("billing", &minimal_spec())
        .await
        .expect("a valid object");
    assert_eq!(
        stored["spec"],
        merge_patch(&minimal_spec(), json!({"suspend": false}))
    );
    assert_eq!(
        stored["status"],
        json!({"observedGeneration": -1}),
        "kstatus must not report a new object as Current"
    );

    let spec = merge_patch(&minimal_spec(), coordinates(json!({"header": "t"})));
    let stored = objects
        .dry_run("custom", &spec)
        .await
        .expect("a valid object");
    let mapping = &stored["spec"]["custom"];
    assert_eq!(
        [&mapping["copy"], &mapping["commit"]],
        ["Reserialized", "Unordered"],
        "the defaults promise the least"
    );
    let parse = |spec: &Value| {
        serde_json::from_value::<ConsumerGroupDLQSpec>(spec.clone()).expect("a spec")
    };
    assert_eq!(
        parse(&stored["spec"]),
        parse(&spec),
        "the Rust defaults must match the schema defaults"
    );

    for policy in [json!({}), json!({"canary": {"maxStepSize": 50}})] {
        let spec = merge_patch(&minimal_spec(), json!({"autoReplay": policy}));
        let stored = objects
            .dry_run("automatic", &spec)
            .await
            .expect("a valid object");
        assert_eq!(
            stored["spec"]["autoReplay"]["canary"]["initialStepSize"], 1,
            "{policy}"
        );
    }
}

#[tokio::test]
async fn kubectl_prints_columns() {
    let namespace = "api-cgdlq-table";
    let (cluster, objects) = objects(namespace).await;
    objects
        .apply("billing", &minimal_spec())
        .await
        .expect("a valid object");
    let ready = json!({
        "type": "Ready", "status": "False", "reason": "FormatMismatch", "message": "",
        "lastTransitionTime": "2026-11-01T10:00:00Z",
    });
    let status = json!({"conditions": [ready], "backlog": {"messages": 120, "notReplayed": 20}});
    objects
        .apply_status("billing", &status)
        .await
        .expect("a valid status");
    for name in ["cgdlq", "consumergroupdlq", "redrive"] {
        let table = cluster
            .kubectl(&["get", name, "-n", namespace])
            .await
            .expect("a table");
        let rows: Vec<Vec<_>> = table
            .lines()
            .map(|line| line.split_whitespace().collect())
            .collect();
        assert_eq!(
            rows[0],
            [
                "NAME", "READY", "GROUP", "TOPIC", "FORMAT", "OPEN", "REASON", "AGE", "FAILING%",
                "AUTO"
            ],
            "{table}"
        );
        assert_eq!(
            rows[1][1..7],
            [
                "False",
                "billing",
                "orders-dlt",
                "Spring",
                "20",
                "FormatMismatch"
            ],
            "{table}"
        );
    }
}
