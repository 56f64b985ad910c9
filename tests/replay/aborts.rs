//! Kafka 4.4 stalls a share group with read_committed at as many aborted records in a row as it has record locks. A replay that is
//! cut off must leave fewer.

use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::{Operator, Setting, Story, accept, message, until};
use serde_json::{Value, json};

fn read_committed(mut group_config: Value) -> Value {
    group_config["share.isolation.level"] = "read_committed".into();
    json!({"groupConfig": group_config})
}

async fn story(name: &str, count: usize, group_config: Value) -> Story {
    let story = Story::with_setting(name, count, Setting { partitions: 1, dlq: read_committed(group_config) }).await;
    story.start_consumer(accept()).await;
    story
}

/// Two operators in a row are killed with a whole slice in the target and no commit. The third one sends the rest.
async fn the_group_gets_the_rest(name: &str, count: usize, group_config: Value) {
    let story = story(name, count, group_config).await;
    let outcome =
        || Gate { api: PRODUCE, contains: vec![story.ledger(), "outcome/".into()], nth: 1, side: Side::Request };
    let first = story.kafka.proxy.hold(outcome());
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000, "onInterruption": "Resume"});
    story.create_replay("cut", spec).await;
    first.reached().await;
    story.operator.kill();
    story.operator.ended().await;
    let second = story.kafka.proxy.hold(outcome());
    let operator = Operator::start(name, &[]).await;
    second.reached().await;
    operator.kill();
    operator.ended().await;
    let _third = Operator::start(name, &[]).await;

    let (_, status) = story.finished("cut").await;
    let told = status.progress.clone().unwrap_or_default();
    assert!(told.uncertain > 0 && told.sent > 0, "{}", message(&status));
    assert_eq!((told.settled, told.sent + told.uncertain), (told.sent, count as i64), "{}", message(&status));
    story.is_told_truly("cut", &status).await;
}

#[tokio::test]
async fn two_crashes_in_a_row_do_not_stall_a_group_that_reads_committed_records() {
    the_group_gets_the_rest("aborts-default", 2500, json!({})).await;
}

#[tokio::test]
async fn two_crashes_in_a_row_do_not_stall_a_group_with_few_record_locks() {
    let config = json!({"share.partition.max.record.locks": "100"});
    the_group_gets_the_rest("aborts-few-locks", 300, config).await;
}

#[tokio::test]
async fn a_group_that_others_have_stalled_goes_on_with_more_record_locks() {
    let story = story("aborts-others", 1, json!({})).await;
    let lag = async || story.clients.ask("shareOffsets", json!({"group": story.name})).await[0]["lag"].as_i64();
    let records = vec![json!({"value": "dg==", "partition": 0}); 3000];
    story.clients.ask("produce", json!({"topic": story.name, "records": records, "transaction": "abort"})).await;
    story.clients.produce(&story.name, 5, 1).await;
    until("the stall", lag, |lag| *lag == Some(3006)).await;
    story.apply_dlq(read_committed(json!({"share.partition.max.record.locks": "4000"}))).await;
    until("the group to catch up", lag, |lag| *lag == Some(0)).await;
}
