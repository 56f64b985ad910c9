//! Kafka 4.4 stalls a `read_committed` share group at a run of aborted records as long as its
//! record lock limit. An application's producer can leave such a run, but an interrupted replay
//! must not.

use super::helpers::send_counts;
use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::{Operator, Scenario, ScenarioOptions, accept, message, until};
use serde_json::{Value, json};

fn read_committed(mut group_config: Value) -> Value {
    group_config["share.isolation.level"] = "read_committed".into();
    json!({"groupConfig": group_config})
}

async fn set_up(name: &str, count: usize, group_config: Value) -> Scenario {
    let scenario = Scenario::with_options(
        name,
        count,
        ScenarioOptions {
            partitions: 1,
            dlq: read_committed(group_config),
        },
    )
    .await;
    scenario.start_consumer(accept()).await;
    scenario
}

/// The first operator is killed before it records a batch that exceeds the lock limit, and the
/// second before it records what it has recovered.
#[tokio::test]
async fn two_crashes_do_not_stall_a_group_with_few_locks() {
    let name = "aborts-few-locks";
    let scenario = set_up(
        name,
        300,
        json!({"share.partition.max.record.locks": "100"}),
    )
    .await;
    let outcome_write = || Gate {
        api: PRODUCE,
        contains: vec![scenario.ledger(), "outcome/".into()],
        nth: 1,
        side: Side::Request,
    };
    let first = scenario.kafka.proxy.hold(outcome_write());
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000, "onInterruption": "Resume"});
    scenario.create_replay("killed", spec).await;
    first.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let second = scenario.kafka.proxy.hold(outcome_write());
    let operator = Operator::start(name, &[]).await;
    second.reached().await;
    operator.kill();
    operator.until_exited().await;
    let _third = Operator::start(name, &[]).await;

    let (reason, status) = scenario.until_finished("killed").await;
    assert_eq!(
        (reason.as_str(), send_counts(&status)),
        ("AllSettled", (300, 0, 0)),
        "{}",
        message(&status)
    );
    assert_eq!(scenario.clients.accepted(name).await.len(), 300);
    scenario
        .assert_status_matches_kafka("killed", &status)
        .await;
}

#[tokio::test]
async fn more_record_locks_unblock_a_stalled_group() {
    let scenario = set_up("aborts-others", 1, json!({})).await;
    let lag = async || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": scenario.name}))
            .await[0]["lag"]
            .as_i64()
    };
    let records = vec![json!({"value": "dg==", "partition": 0}); 3000];
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": records, "transaction": "abort"}),
        )
        .await;
    scenario.clients.produce(&scenario.name, 5, 1).await;
    until("the stall", lag, |lag| *lag == Some(3006)).await;
    scenario
        .apply_dlq(read_committed(
            json!({"share.partition.max.record.locks": "4000"}),
        ))
        .await;
    until("the group to catch up", lag, |lag| *lag == Some(0)).await;
}
