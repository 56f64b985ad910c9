//! Dead letters without a position, from `create` to what a Python service receives.

mod repeats;
mod searching;
mod share_groups;

use super::handmade::{commit, write_dead_letters};
use super::{assert_blockers, problem};
use crate::compat::dashboard::Dashboard;
use crate::plugin::user::{User, assert_contains};
use crate::support::{GroupScenario, Operator, Python, base64, until};
use serde_json::{Value, json};

const ORDERS: usize = 49;
const FAILED: usize = 7;
const STOPPED: i32 = 2;
const BLOCKED: i32 = 4;

/// See `parsing_service.py`.
struct ParsingScenario {
    scenario: GroupScenario,
    service: Python,
    user: User,
    name: String,
    topics: Vec<String>,
}

/// Python changes the layout, the order of the fields, the accent and the amount.
fn order(id: usize) -> String {
    let iban = if id % 7 == 3 { "null" } else { r#""CH93""# };
    format!(r#"{{"id":{id},"name":"Zoë","amount":12.50,"iban":{iban}}}"#)
}

fn record(id: usize, key: &str) -> Value {
    let headers = json!([["tenant", base64(&format!("t{}", id % 3))]]);
    json!({"key": base64(key), "value": base64(&order(id)), "partition": id / 2 % 2, "headers": headers})
}

impl ParsingScenario {
    /// Starts the service on one topic or on two. It has no orders yet.
    async fn open(name: &str, style: &str, topic_count: usize) -> Self {
        Self::open_in(GroupScenario::start(name).await, style, topic_count).await
    }

    async fn open_in(scenario: GroupScenario, style: &str, topic_count: usize) -> Self {
        let name = scenario.base.name.clone();
        let name = name.as_str();
        for topic in [format!("{name}-refunds"), format!("{name}.later")] {
            scenario
                .base
                .clients
                .create_topic(&topic, 2, json!({}))
                .await;
        }
        let topics = [name.into(), format!("{name}-refunds")][..topic_count].to_vec();
        let servers = scenario.base.kafka.direct();
        let arguments = Vec::from_iter(
            [&servers, name, style]
                .into_iter()
                .chain(topics.iter().map(String::as_str)),
        );
        let service = Python::start("confluent-kafka", "parsing_service.py", &arguments);
        Self {
            scenario,
            service,
            user: User::in_namespace(name).await,
            name: name.into(),
            topics,
        }
    }

    /// Also produces the orders, and creates the queue once they have failed.
    async fn start(name: &str, style: &str, topic_count: usize) -> Self {
        let shop = Self::open(name, style, topic_count).await;
        shop.produce_orders().await;
        assert_contains(&shop.create().await, &["finds each original by its value"]);
        shop
    }

    async fn produce(&self, topic: &str, records: Vec<Value>) {
        self.scenario
            .base
            .clients
            .request("produce", json!({"topic": topic, "records": records}))
            .await;
    }

    async fn produce_orders(&self) {
        self.fail_orders().await;
        self.scenario.until_committed().await;
    }

    async fn fail_orders(&self) {
        for (first, topic) in self.topics.iter().enumerate() {
            let ids = (first..ORDERS).step_by(self.topics.len());
            self.produce(topic, ids.map(|id| record(id, &format!("k{id}"))).collect())
                .await;
        }
        until(
            "the healthy orders",
            async || self.received().len(),
            |count| *count >= ORDERS - FAILED,
        )
        .await;
        until(
            "the dead letters",
            || self.scenario.dead_letters(),
            |records| records.len() >= FAILED,
        )
        .await;
    }

    async fn create(&self) -> String {
        let (name, servers) = (&self.name, self.scenario.base.kafka.direct());
        self.user
            .run(
                &format!(
                    "create {name} --dead-letter-topic {name}-dlt --bootstrap-server {servers} \
                     --yes"
                ),
                0,
            )
            .await
    }

    /// The service keeps committing every five seconds.
    async fn shorten_grace_period(&self) {
        self.patch(json!({"gracePeriodSeconds": 1})).await;
    }

    async fn patch(&self, spec: Value) {
        let patch = json!({"spec": spec});
        self.user
            .shell(
                &format!(
                    "kubectl patch cgdlq {} --type=merge -p '{patch}'",
                    self.name
                ),
                0,
            )
            .await;
    }

    async fn replay(&self, flags: &str, code: i32) -> String {
        self.user
            .run(&format!("replay {} --yes {flags}", self.name), code)
            .await
    }

    /// Runs the command in `output` that contains `text`.
    async fn follow_advice(&self, output: &str, text: &str, flags: &str) {
        let line = output
            .lines()
            .find(|line| line.contains("kubectl ") && line.contains(text))
            .expect(output);
        self.user
            .shell(
                &format!("{} {flags}", &line[line.find("kubectl ").expect(line)..]),
                0,
            )
            .await;
    }

    fn fix(&self) {
        std::fs::write(self.service.path("fixed"), "").expect("the file is written");
    }

    fn received(&self) -> Vec<Value> {
        self.service
            .lines("processed ")
            .iter()
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect()
    }

    /// Each order must have arrived once, on its own topic and partition, with its key, headers and
    /// bytes.
    fn assert_received_all_but(&self, missing: &[usize]) {
        let expected = (0..ORDERS).filter(|id| !missing.contains(id)).map(|id| {
            let topic = &self.topics[id % self.topics.len()];
            json!([
                topic,
                id / 2 % 2,
                format!("k{id}"),
                [["tenant", format!("t{}", id % 3)]],
                order(id)
            ])
        });
        let (mut expected, mut received) = (Vec::from_iter(expected), self.received());
        expected.sort_by_key(Value::to_string);
        received.sort_by_key(Value::to_string);
        assert_eq!(received, expected);
    }
}

#[tokio::test]
async fn messages_of_two_topics_go_home_under_live_traffic() {
    let shop = ParsingScenario::start("og-two", "busy", 2).await;
    shop.user
        .expect_output("why og-two", 0, &[".iban == null"])
        .await;
    let found = shop
        .user
        .run(r#"messages og-two --where '$headers.tenant == "t0"'"#, 0)
        .await;
    assert_contains(&found, &["og-two-refunds-1@", "k3", "k24", "k45"]);
    shop.scenario
        .preview("look", json!({"selection": {"where": [".iban == null"]}}))
        .await;
    assert_contains(
        &Dashboard::local("og-two")
            .await
            .page("/replays/og-two/look")
            .await,
        &["7 originals found by value"],
    );
    shop.user
        .expect_output("show look", 1, &["kubectl redrive status look"])
        .await;

    shop.fix();
    assert_contains(
        &shop.replay("--where '.iban == null'", 0).await,
        &["7 originals by value"],
    );
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn rest_includes_the_returned_canary_after_a_restart() {
    let mut shop = ParsingScenario::start("og-rest", "plain", 1).await;
    shop.shorten_grace_period().await;
    let stopped = shop.replay("", STOPPED).await;
    assert_contains(&stopped, &["1 failed again", "(from og-rest-"]);
    assert!(!stopped.contains("other message"), "{stopped}");

    let base = &mut shop.scenario.base;
    base.operator.terminate();
    base.operator.until_exited().await;
    base.operator = Operator::start("og-rest", &[]).await;
    shop.fix();
    shop.follow_advice(&stopped, "redrive rest ", "--yes").await;
    shop.assert_received_all_but(&[]);
    shop.scenario.until_open(0).await;

    // The dead letters are spread over two partitions, but each source partition keeps its order.
    let mut replayed = shop.received().split_off(ORDERS - FAILED);
    replayed.sort_by_key(|seen| seen[1].as_i64());
    assert_eq!(
        Vec::from_iter(replayed.iter().map(|seen| &seen[2])),
        ["k17", "k24", "k45", "k3", "k10", "k31", "k38"]
    );
}

#[tokio::test]
async fn next_operator_sends_the_originals_in_the_ledger() {
    let mut shop = ParsingScenario::start("og-takeover", "plain", 2).await;
    shop.shorten_grace_period().await;
    shop.fix();
    shop.scenario
        .create_replay("all", json!({"action": "Replay"}))
        .await;
    until(
        "the canary",
        async || shop.received().len(),
        |count| *count > ORDERS - FAILED,
    )
    .await;
    shop.scenario.base.operator.terminate();
    shop.scenario.base.operator.until_exited().await;
    assert!(shop.received().len() < ORDERS);

    shop.patch(json!({"findOriginals": false})).await;
    shop.scenario.base.operator = Operator::start("og-takeover", &[]).await;
    assert_eq!(
        shop.scenario.base.until_finished("all").await.0,
        "AllSettled"
    );
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn existing_queue_is_not_advised_one_target_for_two_sources() {
    let shop = ParsingScenario::open("og-old", "plain", 2).await;
    shop.produce_orders().await;
    shop.scenario
        .apply_queue(json!({"format": "Custom", "custom": {}, "gracePeriodSeconds": 1}))
        .await;
    shop.fix();
    let before = shop.scenario.preview("before", json!({})).await;
    let blocked = shop.replay("", BLOCKED).await;
    assert!(!blocked.contains("--to "), "{blocked}");

    shop.follow_advice(&blocked, "findOriginals", "").await;
    shop.scenario.until_reason("og-old", "Ready", "Ready").await;
    shop.scenario
        .replay(
            "stale",
            json!({"previewToken": before.token}),
            "SelectionChanged",
        )
        .await;
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn uncertain_or_repeated_originals_are_not_sent() {
    let shop = ParsingScenario::open("og-doubt", "plain", 2).await;
    shop.produce_orders().await;
    // Order 3 has an older twin with another key, order 10 fails twice, and no record has the value
    // of order 66.
    let mut twin = record(3, "twin");
    twin["timestamp"] = json!(jiff::Timestamp::now().as_millisecond() - 300_000);
    shop.produce("og-doubt", vec![twin]).await;
    write_dead_letters(
        &shop.scenario,
        [10, 66]
            .map(|id| json!({"value": base64(&order(id))}))
            .into(),
        "none",
    )
    .await;
    shop.create().await;
    shop.shorten_grace_period().await;
    shop.scenario.until_open(FAILED + 3).await;
    shop.fix();

    let blocked = shop.replay("", BLOCKED).await;
    let causes = [
        "2 originals were not found, because several different",
        "1 original was not found, because no source",
    ];
    assert_contains(&blocked, &causes);
    assert!(!blocked.contains("--to "), "{blocked}");
    shop.replay("--skip-unsendable", 0).await;
    shop.scenario.until_open(3).await;
    shop.assert_received_all_but(&[3]);
}

#[tokio::test]
async fn twin_does_not_stand_in_for_a_deleted_original() {
    let shop = ParsingScenario::open("og-deleted", "plain", 2).await;
    shop.produce("og-deleted", vec![record(3, "twin")]).await;
    shop.produce_orders().await;
    let purge = json!({"topic": "og-deleted-refunds", "partition": 1, "before": 1});
    shop.scenario
        .base
        .clients
        .request("deleteRecords", purge)
        .await;
    shop.create().await;
    shop.fix();
    assert_contains(
        &shop.replay("", BLOCKED).await,
        &["8 originals were not found, because a source topic has deleted"],
    );
    assert_eq!(shop.received().len(), ORDERS - FAILED);
}

#[tokio::test]
async fn commits_and_newer_records_are_checked_at_the_original() {
    let scenario = GroupScenario::start("og-checks").await;
    let records = [record(17, "a"), record(24, "b"), record(0, "a")];
    scenario
        .base
        .clients
        .request("produce", json!({"topic": "og-checks", "records": records}))
        .await;
    write_dead_letters(
        &scenario,
        [17, 24]
            .map(|id| json!({"value": base64(&order(id))}))
            .into(),
        "none",
    )
    .await;
    commit(&scenario, "og-checks", "og-checks", 1).await;
    scenario
        .apply_queue(json!({"format": "Custom", "custom": {}, "findOriginals": true}))
        .await;

    let preview = scenario
        .preview("p", json!({"selection": {"skipSuperseded": true}}))
        .await;
    assert_eq!((preview.messages, preview.found_originals), (1, Some(1)));
    assert_blockers(&preview, &["NotCommitted"]);
    assert_contains(&problem(&preview, "Superseded").message, &["og-checks-0@0"]);
}

#[tokio::test]
async fn canary_waits_for_a_home_made_retry_topic() {
    let shop = ParsingScenario::open("og-slow", "retry", 1).await;
    shop.produce_orders().await;
    assert_contains(
        &shop.create().await,
        &["Group og-slow-worker retries messages from og-slow.later after about"],
    );
    assert_contains(&shop.replay("", STOPPED).await, &["1 failed again"]);
    assert_eq!(
        shop.scenario.source_records().await.len(),
        ORDERS + 1,
        "only the canary was sent"
    );

    shop.fix();
    shop.shorten_grace_period().await;
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn queue_for_an_empty_topic_gets_its_mapping_and_shows_the_traceback() {
    let shop = ParsingScenario::open("og-empty", "traceback", 1).await;
    assert_contains(
        &shop.create().await,
        &["run this command again", "Ready: 1 of 1."],
    );
    shop.produce_orders().await;
    shop.scenario.until_open(FAILED).await;
    let warning = shop
        .scenario
        .until_reason("og-empty", "Degraded", "FormatPending")
        .await;
    assert_contains(
        &warning,
        &["kubectl redrive create", "--dead-letter-topic og-empty-dlt"],
    );

    shop.follow_advice(&shop.create().await, " patch ", "")
        .await;
    shop.scenario
        .until_reason("og-empty", "Degraded", "NoWarnings")
        .await;
    shop.user
        .expect_output("why og-empty", 0, &["ValueError: order has no IBAN"])
        .await;
    shop.fix();
    shop.shorten_grace_period().await;
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn declared_queue_with_the_wrong_mapping_is_corrected_in_place() {
    let name = "og-wrong";
    let shop = ParsingScenario::open(name, "traceback", 1).await;
    shop.produce_orders().await;
    let wrong = json!({"topic": {"header": "from"}, "partition": {"header": "at"}, "offset": {"header": "n"}});
    let scenario = &shop.scenario;
    scenario
        .apply_queue(json!({"format": "Custom", "custom": wrong}))
        .await;
    let advice = scenario.until_reason(name, "Ready", "FormatMismatch").await;
    let uid = scenario.queue(name).await.metadata.uid;

    let (_, command) = advice.split_once("run: ").expect(&advice);
    let output = shop.user.shell(command, 0).await;
    assert_contains(&output, &["change only its manifest", "format: Custom"]);
    shop.follow_advice(&output, " patch ", "").await;
    scenario.until_reason(name, "Ready", "Ready").await;
    assert_eq!(scenario.queue(name).await.metadata.uid, uid);

    shop.fix();
    shop.shorten_grace_period().await;
    shop.replay("", 0).await;
    shop.assert_received_all_but(&[]);
}

#[tokio::test]
async fn queue_without_its_format_is_not_advised_to_send_envelopes() {
    let shop = ParsingScenario::open("og-pending", "plain", 1).await;
    shop.create().await;
    let envelope = json!({"payload": order(3), "error": "no IBAN"}).to_string();
    write_dead_letters(
        &shop.scenario,
        vec![json!({"value": base64(&envelope)})],
        "none",
    )
    .await;
    shop.scenario.until_open(1).await;

    let blocked = shop.replay("", BLOCKED).await;
    assert_contains(&blocked, &["kubectl redrive create again"]);
    assert!(
        !blocked.contains("--to ") && !blocked.contains("--allow-inexact-copies"),
        "{blocked}"
    );
}

#[tokio::test]
async fn explicit_resend_delivers_another_version() {
    let shop = ParsingScenario::start("og-resend", "plain", 1).await;
    shop.shorten_grace_period().await;
    shop.fix();
    shop.replay("--key k3", 0).await;
    let again = shop
        .replay("--key k3 --include-replayed --set-header force=yes", 0)
        .await;
    assert_contains(
        &again,
        &[
            "sent before unedited",
            "AGAIN, as the original with this edit",
        ],
    );
    assert_contains(
        &shop.replay("--key k3 --include-replayed", BLOCKED).await,
        &["give an edit"],
    );
    let original = shop
        .replay("--key k3 --include-replayed --remove-header force", 0)
        .await;
    assert_contains(
        &original,
        &[
            "sent before with another edit (1 header)",
            "AGAIN, as the original, and",
        ],
    );

    let headers = Value::from_iter(
        shop.received()
            .into_iter()
            .filter(|seen| seen[2] == "k3")
            .map(|seen| seen[3].clone()),
    );
    assert_eq!(
        headers,
        json!([
            [["tenant", "t0"]],
            [["tenant", "t0"], ["force", "yes"]],
            [["tenant", "t0"]]
        ])
    );
    let labeled = "kubectl get dlqreplays -o name -l velero.io/exclude-from-backup=true";
    assert_eq!(
        shop.user.shell(labeled, 0).await,
        shop.user.shell("kubectl get dlqreplays -o name", 0).await
    );
}
