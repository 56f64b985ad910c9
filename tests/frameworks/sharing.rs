//! Dead-letter topics that several sources or applications share.

use super::assert_blockers;
use super::handmade::{RECOVERER, commit, spring_dead_letter, start_consumer, write_dead_letters};
use super::incident::fast_queue;
use crate::plugin::user::{User, assert_contains};
use crate::support::{GroupScenario, base64, resync_often};
use serde_json::{Value, json};

fn copy(topic: &str, number: usize) -> Value {
    let (key, value) = (base64(&format!("k{number}")), base64(&format!("v{number}")));
    json!({"key": key, "value": value, "partition": 0, "headers": [["from-topic", base64(topic)]]})
}

fn by_topic() -> Value {
    let mut queue = fast_queue("Custom");
    queue["custom"] = json!({"topic": {"header": "from-topic"}, "copy": "Exact"});
    queue
}

#[tokio::test]
async fn each_message_goes_to_the_topic_that_it_names() {
    let (name, second) = ("fw-two", "fw-two-refunds");
    let scenario = GroupScenario::start(name).await;
    let clients = &scenario.base.clients;
    clients.create_topic(second, 1, json!({})).await;
    clients.create_topic("fw-two-private", 1, json!({})).await;
    for topic in [name, second] {
        commit(&scenario, name, topic, 0).await;
    }
    write_dead_letters(
        &scenario,
        vec![copy(name, 0), copy(second, 1), copy("fw-two-private", 2)],
        "none",
    )
    .await;
    scenario.apply_queue(by_topic()).await;
    scenario.until_open(3).await;
    assert_blockers(
        &scenario.preview("forged", json!({})).await,
        &["UnknownSource"],
    );

    let mut assumed = by_topic();
    assumed["custom"]["topic"] = json!({"value": name});
    scenario.apply_named_queue("assumed", assumed).await;
    scenario.until_open_in("assumed", 3).await;
    assert_blockers(
        &scenario
            .preview("assumed", json!({"dlqRef": {"name": "assumed"}}))
            .await,
        &["NoCoordinates"],
    );

    let spec = json!({"action": "Replay", "selection": {"sourceTopics": [name, second]}, "strategy": "AllAtOnce"});
    scenario.create_replay("both", spec).await;
    scenario.base.until_sent("both", 2).await;
    for (topic, value) in [(name, "v0"), (second, "v1")] {
        let values: Vec<_> = clients
            .read(topic, "read_committed")
            .await
            .into_iter()
            .map(|record| record.value)
            .collect();
        assert_eq!(values, [Some(value.into())], "{topic}");
    }
}

#[tokio::test]
async fn source_topics_tell_applications_apart() {
    resync_often();
    let name = "fw-apart";
    let scenario = GroupScenario::start(name).await;
    start_consumer(&scenario, name, name).await;
    write_dead_letters(
        &scenario,
        vec![
            copy(name, 0),
            copy("fw-apart-other", 1),
            copy("fw-apart-other", 2),
        ],
        "none",
    )
    .await;
    let mut queue = by_topic();
    queue["sourceTopics"] = json!([name]);
    scenario.apply_queue(queue.clone()).await;
    scenario.until_open(1).await;
    let user = User::in_namespace(name).await;
    assert_eq!(
        user.json(&format!("messages {name}"), 0).await["items"]
            .as_array()
            .map(Vec::len),
        Some(1)
    );
    assert_contains(
        &scenario.until_reason(name, "Degraded", "OtherOwner").await,
        &["outside spec.sourceTopics"],
    );

    queue["groupId"] = "fw-apart-other".into();
    queue["sourceTopics"] = json!(["fw-apart-other"]);
    scenario.apply_named_queue("other", queue).await;
    scenario.until_open_in("other", 2).await;
    scenario.until_reason(name, "Degraded", "NoWarnings").await;
}

#[tokio::test]
async fn create_finds_a_few_dead_letters_among_those_of_another_group() {
    let name = "fw-middle";
    let scenario = GroupScenario::start(name).await;
    scenario.base.clients.produce(name, 60, 1).await;
    commit(&scenario, name, name, 60).await;
    let group = |offset| {
        if (30..32).contains(&offset) {
            name
        } else {
            "fw-middle-busy"
        }
    };
    let records = (0..60).map(|offset| spring_dead_letter(RECOVERER, name, offset, group(offset)));
    write_dead_letters(&scenario, records.collect(), "none").await;
    let create = format!(
        "create {name} --bootstrap-server {} --yes",
        scenario.base.kafka.direct()
    );
    User::in_namespace(name).await.run(&create, 0).await;
    scenario.until_open(2).await;
}
