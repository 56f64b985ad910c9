//! The plugin with ConsumerGroupDLQs. The tests write the dead letters themselves, in the
//! frameworks' formats.

use super::user::{User, assert_contains, cause_filters, contains_phrase, suggested_command};
use crate::support::{Cluster, Scenario, base64, until};
use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

const NO_IBAN: (&str, &str) = ("java.lang.IllegalStateException", "no IBAN\u{1b}[2J");
const TIMEOUT: (&str, &str) = ("java.net.SocketTimeoutException", "read timed out");
const WRAPPER: &str = "org.springframework.kafka.listener.ListenerExecutionFailedException";

/// A consumer group that reads the scenario's topic, and its dead-letter topic. Both are named
/// `TOPIC-app`.
pub struct DeadLetterWriter<'a> {
    scenario: &'a Scenario,
    name: String,
}

impl<'a> DeadLetterWriter<'a> {
    /// Returns once the group has committed past the topic's first `records` records.
    pub async fn start(scenario: &'a Scenario, records: i64) -> Self {
        let name = format!("{}-app", scenario.name);
        let clients = &scenario.clients;
        clients.create_topic(&name, 1, json!({})).await;
        clients
            .request(
                "startConsumer",
                json!({"name": name, "group": name, "topics": [scenario.name]}),
            )
            .await;
        let offsets = || clients.request("consumerOffsets", json!({"group": name}));
        until("the group's commit", offsets, |offsets| {
            offsets[0]["offset"] == records
        })
        .await;
        Self { scenario, name }
    }

    pub async fn dead_letter(&self, records: Vec<Value>) {
        self.scenario
            .clients
            .request("produce", json!({"topic": self.name, "records": records}))
            .await;
    }

    async fn declare(&self, user: &User, queue: &str, mut spec: Value) {
        spec["kafka"] = json!({"bootstrapServers": self.scenario.kafka.proxied()});
        spec["groupId"] = json!(self.name);
        spec["topic"] = json!({"name": self.name});
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "ConsumerGroupDLQ", "metadata": {"name": queue}, "spec": spec});
        user.write("queue.json", &object.to_string());
        user.shell(
            &format!(
                "kubectl apply -f queue.json; kubectl wait cgdlq/{queue} --for condition=Ready"
            ),
            0,
        )
        .await;
    }

    pub fn spring_record(&self, offset: i64, (class, text): (&str, &str)) -> Value {
        let trace = format!(
            "{WRAPPER}: Listener failed\n\tat a.Container.run(Container.java:1)\nCaused by: \
             {class}: {text}\n\tat shop.Billing.charge(Billing.java:42)\n"
        );
        let headers = json!([
            ["kafka_dlt-exception-fqcn", base64(WRAPPER)],
            ["kafka_dlt-exception-cause-fqcn", base64(class)],
            [
                "kafka_dlt-exception-message",
                base64(&format!("Listener failed; {text}"))
            ],
            ["kafka_dlt-exception-stacktrace", base64(&trace)],
            ["kafka_dlt-original-topic", base64(&self.scenario.name)],
            [
                "kafka_dlt-original-partition",
                BASE64_STANDARD.encode(0_i32.to_be_bytes())
            ],
            [
                "kafka_dlt-original-offset",
                BASE64_STANDARD.encode(offset.to_be_bytes())
            ],
            ["kafka_dlt-original-consumer-group", base64(&self.name)],
        ]);
        json!({"key": base64(&format!("k{offset}")), "value": base64(&format!("copy{offset}")), "headers": headers})
    }
}

#[track_caller]
fn assert_lacks(text: &str, unexpected: &[&str]) {
    for unexpected in unexpected {
        assert!(
            !contains_phrase(text, unexpected),
            "{unexpected:?} is in:\n{text}"
        );
    }
}

#[tokio::test]
async fn spring_queue_is_replayed_beside_a_share_group_of_the_same_name() {
    let scenario = Scenario::with_one_partition("kr-spring", 6).await;
    let user = User::in_namespace("kr-spring").await;
    let app = DeadLetterWriter::start(&scenario, 6).await;
    let failures = [NO_IBAN, NO_IBAN, NO_IBAN, TIMEOUT];
    app.dead_letter(
        (0..)
            .zip(failures)
            .map(|(offset, failure)| app.spring_record(offset, failure))
            .collect(),
    )
    .await;
    app.declare(&user, "kr-spring", json!({"format": "Spring"}))
        .await;

    user.expect_output(
        "show kr-spring",
        1,
        &["Specify sgdlq/kr-spring or cgdlq/kr-spring."],
    )
    .await;
    user.expect_output(
        "pause kr-spring",
        1,
        &["Specify sgdlq/kr-spring or cgdlq/kr-spring."],
    )
    .await;
    user.expect_output(
        "__complete show ''",
        0,
        &["sgdlq/kr-spring cgdlq/kr-spring"],
    )
    .await;
    user.expect_output(
        "show sharegroupdlqs/kr-spring",
        0,
        &["6 open in", "redrive messages sgdlq/kr-spring"],
    )
    .await;
    let lists_both = |list: &String| {
        [
            "cgdlq/kr-spring 4",
            "IllegalStateException",
            "sgdlq/kr-spring 6",
        ]
        .iter()
        .all(|row| contains_phrase(list, row))
    };
    until("both queues to be counted", || user.run("", 0), lists_both).await;

    let why = user.run("why cgdlq/kr-spring -o wide", 0).await;
    assert_contains(
        &why,
        &["1 3 IllegalStateException", "2 1 SocketTimeoutException"],
    );
    let listed = user
        .run(
            &format!("messages cgdlq/kr-spring {}", cause_filters(&why)),
            0,
        )
        .await;
    assert_eq!(
        listed.matches("IllegalStateException: ").count(),
        3,
        "{listed}"
    );
    let shown = user.run("show consumergroupdlq/kr-spring", 0).await;
    assert_contains(
        &shown,
        &[
            "would also reach kr-spring, so it will be blocked",
            "3 IllegalStateException",
            "1 SocketTimeoutException",
        ],
    );
    let message = user.run("message cgdlq/kr-spring kr-spring-0@1", 0).await;
    assert_contains(
        &message,
        &[
            "Exception: java.lang.IllegalStateException",
            "v1",
            "at shop.Billing.charge",
        ],
    );
    let csv = user
        .run("export cgdlq/kr-spring -o csv --message 0@3", 0)
        .await;
    assert_contains(
        &csv,
        &[
            "deadLetteredAt,error,errorMessage,key",
            "java.net.SocketTimeoutException,",
            "read timed out,k3,v3",
        ],
    );
    let exported = user.json("export cgdlq/kr-spring --message 0@3", 0).await;
    assert_eq!(
        (
            &exported["failure"]["error"],
            exported["failure"].get("cause")
        ),
        (&json!(TIMEOUT.0), None)
    );
    assert_lacks(
        &[why, listed, shown, message].join(" "),
        &[" other ", "broker", "delivery", "\u{1b}"],
    );

    // The share group reads the topic too, and only the application's copy of the first message is
    // left.
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": "kr-spring", "partition": 0, "before": 1}),
        )
        .await;
    user.expect_output(
        "message cgdlq/kr-spring 0@0",
        0,
        &["can differ from the original", "copy0"],
    )
    .await;
    let preview = user
        .run("preview cgdlq/kr-spring --allow-reader kr-spring", 4)
        .await;
    assert!(preview.contains("add --allow-inexact-copies"), "{preview}");
    let start = format!(
        "{} --allow-inexact-copies",
        suggested_command(&preview, "start")
    );
    user.expect_output(&start, 0, &["s ago 4 processed", "Done: 4 processed."])
        .await;
    assert_eq!(
        scenario
            .clients
            .read("kr-spring", "read_committed")
            .await
            .len(),
        5 + 4
    );

    user.expect_output("status sgdlq/kr-spring", 1, &["has no started replay"])
        .await;
    user.expect_output("log", 0, &["all 4 processed", "cgdlq/kr-spring"])
        .await;
    assert_eq!(
        user.json("log sgdlq/kr-spring", 0).await["items"],
        json!([])
    );
    one_kind_is_enough(&user).await;
}

/// A user with permissions on one kind sees only that queue, and needs no kind to name it.
async fn one_kind_is_enough(user: &User) {
    let role = r#"{"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "KIND"}, "rules": [{
        "apiGroups": ["redrive.dev"], "resources": ["KIND", "dlqreplays", "dlqqueries"], "verbs": ["*"]}]}"#;
    for (kind, other) in [("consumergroupdlq", "sgdlq"), ("sharegroupdlq", "cgdlq")] {
        user.write("role.json", &role.replace("KIND", &format!("{kind}s")));
        user.shell(
            &format!(
                "kubectl apply -f role.json; kubectl create rolebinding {kind} --role {kind}s \
                 --user {kind}"
            ),
            0,
        )
        .await;
        let check = format!("check kr-spring --as {kind}");
        until(
            "the role to take effect",
            || user.run(&check, 0),
            |text| contains_phrase(text, "replay messages ok"),
        )
        .await;
        for command in ["queues", "show kr-spring"] {
            assert_eq!(
                user.run(&format!("{command} -o name --as {kind}"), 0).await,
                format!("{kind}.redrive.dev/kr-spring\n")
            );
        }
        user.expect_output(
            &format!("check {other}/kr-spring --as {kind}"),
            0,
            &["replay messages no"],
        )
        .await;
    }
}

#[tokio::test]
async fn connect_queue_without_headers_needs_a_target_and_claims_no_more_than_it_knows() {
    let kafka = crate::support::Kafka::shared().await;
    kafka.clients().create_topic("kr-sink", 1, json!({})).await;
    let scenario = Scenario::start_with_topic(kafka, "kr-sink", 1).await;
    let user = User::in_namespace("kr-sink").await;
    scenario.clients.produce("kr-sink", 2, 1).await;
    let app = DeadLetterWriter::start(&scenario, 2).await;
    let produced = jiff::Timestamp::now().as_millisecond() - 3 * 3_600_000;
    let values = [
        r#"{"schema":{"type":"struct","fields":[]},"payload":{"id":7}}"#,
        r#"{"id":8}"#,
    ]
    .map(base64);
    app.dead_letter(
        (0..2).map(|n| json!({"key": base64(&format!("k{n}")), "value": values[n], "timestamp": produced})).collect(),
    )
    .await;
    app.declare(
        &user,
        "sink",
        json!({"format": "Connect", "gracePeriodSeconds": 3}),
    )
    .await;

    user.expect_output(
        "show sink",
        0,
        &[
            "The oldest was produced 3 h ago.",
            "2 not recorded (unknown)",
        ],
    )
    .await;
    let listed = user.run("messages sink", 0).await;
    assert_contains(&listed, &[r#"k0 {…,"payload":{"id":7}}"#, r#"k1 {"id":8}"#]);
    user.expect_output(
        "message sink 0@0",
        0,
        &["does not say where", "(3 h ago) Produced."],
    )
    .await;
    assert_eq!(
        user.json("export sink --limit 1", 0).await["failure"]["deadLetteredAt"],
        Value::Null
    );
    let blocked = user.run("preview sink", 4).await;
    assert_contains(&blocked, &["start over with --to TOPIC"]);
    assert_lacks(&blocked, &["redrive start"]);

    // The first message fails again, which the group's consumer cannot do by itself.
    scenario
        .clients
        .request("stopConsumer", json!({"name": app.name}))
        .await;
    let started = user
        .json("replay sink --to kr-sink --yes --no-wait", 0)
        .await;
    let canary = &started["spec"]["canary"];
    assert_eq!(
        [&canary["initialStepSize"], &canary["stepTimeoutSeconds"]],
        [10, 150]
    );
    let read = || scenario.clients.read("kr-sink", "read_committed");
    let sent = until("the first step", read, |records| records.len() == 3)
        .await
        .remove(2);
    let header = |(name, value): &(Vec<u8>, Option<Vec<u8>>)| {
        json!([
            String::from_utf8_lossy(name),
            value.as_ref().map(|value| BASE64_STANDARD.encode(value))
        ])
    };
    let headers: Vec<_> = sent.headers.iter().map(header).collect();
    app.dead_letter(vec![
        json!({"key": base64("k0"), "value": values[0], "headers": headers}),
    ])
    .await;
    let stopped = user.run("status sink --watch", 2).await;
    assert_lacks(&stopped, &["--returned", "stay open"]);
    let retry = suggested_command(&stopped, "replay");
    assert_eq!(retry, "replay cgdlq/sink --message 0@2 --to kr-sink");

    scenario
        .clients
        .request(
            "startConsumer",
            json!({"name": app.name, "group": app.name, "topics": ["kr-sink"]}),
        )
        .await;
    let done = user.run(&format!("{retry} --yes"), 0).await;
    assert_contains(
        &done,
        &[
            "offsets cannot prove success here",
            "Done: 1 sent. No failure seen in",
        ],
    );
    assert_lacks(&done, &["stay open", "processed"]);
    let rest = user
        .json(&format!("{} --yes", suggested_command(&stopped, "rest")), 0)
        .await;
    assert_eq!(
        (&rest["spec"]["canary"], &rest["status"]["progress"]["sent"]),
        (canary, &json!(1))
    );
    user.expect_output(
        "show sink",
        0,
        &["Nothing is open in sink.", "all 1 with no failure seen"],
    )
    .await;
}

#[tokio::test]
async fn missing_crd_fails_the_version_check_and_hides_no_other_queue() {
    let cluster = Cluster::with_crds().await;
    let user = User::without_cluster();
    user.write("config", &cluster.kubeconfig_for_port(cluster.port()));
    let queue = "{apiVersion: redrive.dev/v1alpha1, kind: ShareGroupDLQ, metadata: {name: \
                 orders}, spec: {groupId: orders, kafka: {bootstrapServers: \
                 'kafka.invalid:9092'}}}";
    user.shell(
        &format!(
            "kubectl delete crd consumergroupdlqs.redrive.dev; echo \"---\n{queue}\" | kubectl \
             apply -f -"
        ),
        0,
    )
    .await;
    until(
        "the CRD to be gone",
        || user.shell("kubectl redrive version || true", 0),
        |text| text.contains("ConsumerGroupDLQ is missing"),
    )
    .await;
    user.expect_output("version", 1, &["Upgrade Redrive"]).await;
    user.expect_output("__complete show ''", 0, &["orders"])
        .await;
    user.expect_output("status orders", 1, &["Queue orders has no started replay."])
        .await;
    user.expect_output(
        "show ordrs",
        1,
        &["There is no queue ordrs", "Did you mean orders?"],
    )
    .await;
    user.expect_output("show cgdlq/orders", 1, &["is older than this plugin"])
        .await;
}
