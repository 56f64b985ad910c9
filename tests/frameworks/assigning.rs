//! A healthy consumer that commits without joining its group.

use super::handmade::{RECOVERER, fail_records};
use super::history::until_unconfirmed;
use crate::compat::dashboard::Dashboard;
use crate::plugin::user::{User, assert_contains, suggested_command};
use crate::support::GroupScenario;
use kube::ResourceExt;
use rdkafka::consumer::{CommitMode, Consumer, StreamConsumer};
use rdkafka::{ClientConfig, Message, TopicPartitionList};
use serde_json::json;

const MESSAGES: i64 = 12;

/// Commits each record, and never returns.
async fn consume(scenario: &GroupScenario, values: &mut Vec<String>) {
    let consumer: StreamConsumer = ClientConfig::new()
        .set("bootstrap.servers", scenario.base.kafka.direct())
        .set("group.id", &scenario.group)
        .set("enable.auto.commit", "false")
        .create()
        .expect("a consumer");
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition(&scenario.base.name, 0);
    consumer
        .assign(&partitions)
        .expect("the partition is assigned");
    loop {
        let record = consumer.recv().await.expect("a record");
        values.push(String::from_utf8_lossy(record.payload().expect("a value")).into_owned());
        consumer
            .commit_message(&record, CommitMode::Sync)
            .expect("the offset is committed");
    }
}

async fn assert_dashboard_offers_the_rest(scenario: &GroupScenario) {
    let namespace = &scenario.base.namespace;
    let replays = scenario
        .base
        .replays()
        .list(&Default::default())
        .await
        .expect("the replays")
        .items;
    let path = format!("/replays/{namespace}/{}", replays[0].name_any());
    let page = Dashboard::local(namespace).await.page(&path).await;
    assert_contains(
        &page,
        &[
            "If the consumer uses assign(), replay the 11 messages",
            "strategy=all-at-once",
        ],
    );
}

#[tokio::test]
async fn stop_names_assign_and_a_command_that_sends_the_rest() {
    let name = "fw-assign";
    let scenario = GroupScenario::start(name).await;
    fail_records(&scenario, RECOVERER, MESSAGES).await;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(MESSAGES as usize).await;
    let user = User::in_namespace(name).await;

    let follow_advice = async {
        // The rest inherits this rate, so commits arrive while it is still sending.
        let stop = user.run(&format!("replay {name} --rate 2 --yes"), 5).await;
        assert_contains(&stop, &["uses assign()", "without joining"]);
        assert_dashboard_offers_the_rest(&scenario).await;
        let advice = stop
            .lines()
            .find(|line| line.contains("all-at-once"))
            .expect("a command for the rest");
        let rest = user
            .run(&format!("{} --yes", suggested_command(advice, "rest")), 5)
            .await;
        until_unconfirmed(&scenario, MESSAGES).await;
        user.expect_output(
            suggested_command(&rest, "messages"),
            0,
            &["redrive dismiss"],
        )
        .await;
        let listed = user.run(suggested_command(&stop, "messages"), 0).await;
        user.run(
            &format!(
                "{} --reason processed --yes",
                suggested_command(&listed, "dismiss")
            ),
            0,
        )
        .await;
        scenario.until_open(0).await;
    };
    let mut values = Vec::new();
    tokio::select! {
        () = follow_advice => {}
        () = consume(&scenario, &mut values) => {}
    }
    assert_eq!(
        values,
        Vec::from_iter((0..MESSAGES).map(|index| format!("v{index}")))
    );
}
