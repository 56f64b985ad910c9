//! `why` on a real incident, and the commands that it prints.

use super::user::{User, assert_contains, cause_filters, contains_phrase};
use crate::support::registry::{Framing, Registry, Schema};
use crate::support::{Kafka, Scenario, accept, accept_except, base64, until};
use serde_json::{Value, json};

const NAME: &str = "kr-why";
const ORDERS: usize = 3000;
const CAUSE: &str = r#".total.currency == "CHF" and .iban == null"#;

/// Two orders in five are in CHF, and one in six has no IBAN. Each of the two also occurs alone
/// next to the failures.
fn order(id: usize) -> Value {
    let currency = ["EUR", "USD", "CHF", "CHF", "GBP"][id % 5];
    let iban = (id % 12 >= 2).then(|| format!("CH{:019}", id * 7919));
    json!({"id": id, "total": {"currency": currency, "cents": id * 31 % 9973}, "iban": iban})
}

fn has_cause(id: &usize) -> bool {
    let order = order(*id);
    order["total"]["currency"] == "CHF" && order["iban"].is_null()
}

#[tokio::test]
async fn why_names_the_cause_and_replay_sends_exactly_those() {
    let (registry, kafka) = tokio::join!(Registry::shared(), Kafka::shared());
    kafka.clients().create_topic(NAME, 1, json!({})).await;
    let scenario = Scenario::start_with_topic(kafka, NAME, 1).await;
    scenario
        .apply_dlq(json!({"payload": {"schemaRegistry": {"url": registry.confluent_url()}}}))
        .await;
    let orders: Vec<_> = (0..ORDERS).map(order).collect();
    let mut records = registry
        .serialize(NAME, &Schema::avro_order(), Framing::Confluent, &orders)
        .await;
    // The last record is cut off after its prefix, and two other orders fail for no reason.
    let mut truncated = records[0].clone();
    truncated["value"] = truncated["value"].as_str().expect("base64")[..8].into();
    records.push(truncated);
    for (id, record) in records.iter_mut().enumerate() {
        record["key"] = base64(&format!("k{id}")).into();
    }
    let affected: Vec<_> = (0..ORDERS).filter(has_cause).collect();
    let failing: Vec<_> = affected
        .iter()
        .chain(&[100, 2001, ORDERS])
        .map(usize::to_string)
        .collect();
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .request("produce", json!({"topic": NAME, "records": records}))
        .await;
    scenario
        .start_consumer(accept_except(&failing.join(","), "REJECT"))
        .await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |all| all.len() == failing.len(),
    )
    .await;
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": NAME}))
    };
    until("the group to finish", offsets, |offsets| {
        offsets[0]["lag"] == 0
    })
    .await;

    let user = User::in_namespace(NAME).await;
    let answer = user.json("why kr-why", 0).await;
    assert_eq!(
        answer["findings"][0],
        json!({"where": CAUSE, "failed": 200, "others": 0})
    );
    assert_eq!(
        [
            &answer["findings"][1]["where"],
            &answer["findings"][1]["failed"]
        ],
        [&json!("$malformed"), &json!(1)]
    );
    assert_eq!(
        [
            &answer["sampled"],
            &answer["unexplained"],
            &answer["outages"]
        ],
        [&json!(false), &json!(2), &json!([])]
    );
    assert_contains(
        &user.run("show kr-why", 0).await,
        &[&format!("1 200 {CAUSE}")],
    );
    // A filter applies to the neighbors too, so it is not itself a finding.
    let narrowed = user
        .json(r#"why kr-why --where '.total.currency == "CHF"'"#, 0)
        .await;
    assert_eq!(
        narrowed["findings"],
        json!([{"where": ".iban == null", "failed": 200, "others": 0}])
    );
    assert!(!scenario.operator.log().contains("CHF"));

    let output = user.run("why kr-why -o wide", 0).await;
    scenario.clients.change_rules(NAME, accept()).await;
    user.run(
        &format!(
            "replay kr-why {} --yes --first-step 200 --rate 1000",
            cause_filters(&output)
        ),
        0,
    )
    .await;
    let replayed = scenario
        .clients
        .read(NAME, "read_committed")
        .await
        .split_off(records.len());
    let keys: Vec<_> = replayed
        .into_iter()
        .map(|record| record.key.expect("a key"))
        .collect();
    assert_eq!(
        keys,
        Vec::from_iter(affected.iter().map(|id| format!("k{id}").into_bytes()))
    );
    assert_eq!(user.json("why kr-why", 0).await["messages"], 3);
}

#[tokio::test]
async fn unbroken_failures_in_a_large_queue_are_a_sampled_outage() {
    let _scenario = Scenario::with_dead_letters("kr-outage", 1500).await;
    let user = User::in_namespace("kr-outage").await;
    let answer = user.json("why kr-outage", 0).await;
    assert_eq!(
        [&answer["messages"], &answer["sampled"], &answer["findings"]],
        [&json!(1500), &json!(true), &json!([])]
    );
    user.expect_output("why kr-outage", 0, &["1 ~1,500 probably an outage"])
        .await;
    assert_eq!(answer["outages"][0]["failed"], answer["failed"]);
    let output = user
        .run("why kr-outage --source-partition 1 -o wide", 0)
        .await;
    let list = format!("messages kr-outage {}", cause_filters(&output));
    // The plugin omits the total if the operator could not count it within one query.
    let matching = async || user.json(&list, 0).await["matching"].take();
    assert_eq!(
        until("the total", matching, |total| !total.is_null()).await,
        750
    );
}

#[tokio::test]
async fn outage_is_ongoing_until_a_message_succeeds() {
    let scenario = Scenario::with_one_partition("kr-ongoing", 30).await;
    let user = User::in_namespace("kr-ongoing").await;
    user.expect_output(
        "why kr-ongoing",
        0,
        &["1 30 probably an outage", "After a fix:"],
    )
    .await;
    assert_eq!(
        user.json("why kr-ongoing", 0).await["outages"][0]["ongoing"],
        true
    );

    scenario.start_consumer(accept()).await;
    scenario.clients.produce("kr-ongoing", 1, 1).await;
    let outage = async || user.json("why kr-ongoing", 0).await["outages"][0].take();
    assert_eq!(
        until("the outage to end", outage, |outage| outage["ongoing"]
            == false)
        .await["failed"],
        30
    );
}

async fn start_incident(
    name: &str,
    partitions: usize,
    records: Vec<Value>,
    rules: Value,
    failures: usize,
) -> (Scenario, User) {
    let kafka = Kafka::shared().await;
    kafka
        .clients()
        .create_topic(name, partitions as i32, json!({}))
        .await;
    let scenario = Scenario::start_with_topic(kafka, name, partitions).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.start_consumer(rules).await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |all| all.len() == failures,
    )
    .await;
    let offsets = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": name}))
    };
    until("the group to finish", offsets, |offsets| {
        (0..partitions).all(|index| offsets[index]["lag"] == 0)
    })
    .await;
    (scenario, User::in_namespace(name).await)
}

#[tokio::test]
async fn failing_partition_is_named() {
    let record = |id: usize| json!({"partition": id % 3, "value": base64(&json!({"id": id / 3}).to_string())});
    let rules = json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "partition": 1}]});
    let (_scenario, user) =
        start_incident("kr-partition", 3, (0..90).map(record).collect(), rules, 30).await;
    let output = user.run("why kr-partition -o wide", 0).await;
    assert_contains(&output, &["1 30 only in partition kr-partition-1"]);
    assert_eq!(
        user.json(
            &format!("messages kr-partition {}", cause_filters(&output)),
            0
        )
        .await["matching"],
        30
    );
}

#[tokio::test]
async fn message_with_two_causes_is_not_blamed_when_it_returns() {
    let (is_lowercase, lacks_tenant) = (|id: &usize| id % 20 == 3, |id: &usize| id % 23 == 3);
    let record = |id: usize| {
        let order = json!({"currency": if is_lowercase(&id) { "chf" } else { "CHF" }, "tenant": if lacks_tenant(&id) { Value::Null } else { json!("a") }});
        json!({"value": base64(&order.to_string())})
    };
    let rejecting = |ids: Vec<usize>| {
        accept_except(
            &Vec::from_iter(ids.iter().map(usize::to_string)).join(","),
            "REJECT",
        )
    };
    let rules = rejecting(
        (0..200)
            .filter(|id| is_lowercase(id) || lacks_tenant(id))
            .collect(),
    );
    let (scenario, user) =
        start_incident("kr-overlap", 1, (0..200).map(record).collect(), rules, 18).await;
    let output = user.run("why kr-overlap -o wide", 0).await;
    assert_contains(
        &output,
        &[
            r#"Filters: --where '.currency == "chf"'"#,
            "Filters: --where '.tenant == null'",
        ],
    );
    // A list does without the fields of the findings if those are slow.
    let list = || user.run("messages kr-overlap", 0);
    until("the fields of the findings", list, |list| {
        contains_phrase(list, "KEY .currency .tenant")
    })
    .await;

    let still_broken =
        json!({"default": "ACCEPT", "rules": [{"then": "REJECT", "value": record(3)["value"]}]});
    scenario
        .clients
        .change_rules("kr-overlap", still_broken)
        .await;
    let ended = user
        .run(
            &format!(
                "replay kr-overlap {} --yes --tolerate 1",
                cause_filters(&output)
            ),
            0,
        )
        .await;
    assert_contains(
        &ended,
        &[
            "It has a cause in .tenant, like 8 other open messages.",
            "After the fix:",
        ],
    );
    assert!(!ended.contains("dismiss"), "{ended}");
}
