//! Automatic replay for a consumer group, judged by what the consumer processed.

use super::application::{Behavior, ControlledConsumer};
use crate::plugin::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::queue::KafkaAdmin;
use crate::replay::helpers::gate;
use crate::support::proxy::{PRODUCE, Side};
use crate::support::{GroupScenario, Operator, base64, until};
use kube::Api;
use redrive::api::{AutoReplayState as State, AutoReplayStatus, ConsumerGroupDLQ};
use serde_json::{Value, json};
use std::time::Duration;

/// The delay of one second, which ends on a whole second.
const ALL_DUE_AFTER: Duration = Duration::from_secs(2);

struct Outage {
    scenario: GroupScenario,
    application: ControlledConsumer,
}

impl Outage {
    /// The records, given as keys and values, fail in a queue without automatic replay.
    async fn start(name: &str, records: &[(&str, &str)]) -> Self {
        let scenario = GroupScenario::start(name).await;
        let outage = Self {
            application: ControlledConsumer::start(&scenario),
            scenario,
        };
        outage.apply(Value::Null).await;
        outage.produce(records).await;
        outage.scenario.until_open(records.len()).await;
        // Each message has its own clock, and the tests expect the first run to take them all.
        tokio::join!(
            outage.scenario.until_committed(),
            tokio::time::sleep(ALL_DUE_AFTER)
        );
        outage
    }

    async fn produce(&self, records: &[(&str, &str)]) {
        let records: Vec<_> = records
            .iter()
            .map(|(key, value)| json!({"partition": 0, "key": base64(key), "value": base64(value)}))
            .collect();
        self.scenario
            .base
            .clients
            .request(
                "produce",
                json!({"topic": self.scenario.base.name, "records": records}),
            )
            .await;
    }

    async fn configure_source(&self, configs: Value) {
        let request = json!({"resource": "TOPIC", "name": self.scenario.base.name, "set": configs});
        self.scenario
            .base
            .clients
            .request("alterConfigs", request)
            .await;
    }

    async fn apply(&self, policy: Value) {
        self.scenario
            .apply_queue(json!({"autoReplay": policy, "commitIntervalSeconds": 1}))
            .await;
    }

    async fn enable(&self, step_timeout: u32) {
        self.apply(
            json!({"delay": "1s", "maxDelay": "2s", "maxAttempts": 20, "canary": {"stepTimeoutSeconds": step_timeout}}),
        )
        .await;
    }

    async fn until(
        &self,
        goal: &str,
        is_reached: impl Fn(&AutoReplayStatus) -> bool,
    ) -> AutoReplayStatus {
        let status = async || {
            let queue = self.scenario.queue(&self.scenario.base.name).await;
            *queue
                .status
                .and_then(|status| status.auto_replay.clone())
                .unwrap_or_default()
        };
        until(goal, status, is_reached).await
    }

    async fn until_idle(&self, parked: i64) -> AutoReplayStatus {
        self.until("the recovery", |status| {
            status.state == State::Idle && status.last_run.is_some() && status.parked == parked
        })
        .await
    }

    async fn recreate_queue(&self) {
        let base = &self.scenario.base;
        let queues =
            Api::<ConsumerGroupDLQ>::namespaced(base.replays().into_client(), &base.namespace);
        queues
            .delete(&base.name, &Default::default())
            .await
            .expect("the queue is deleted");
        base.replays()
            .delete_collection(&Default::default(), &Default::default())
            .await
            .expect("the replays are deleted");
        let replays = async || {
            base.replays()
                .list(&Default::default())
                .await
                .expect("the replays")
                .items
                .len()
        };
        until("the deletion", replays, |count| *count == 0).await;
        self.enable(60).await;
    }
}

#[tokio::test]
async fn updates_of_one_key_stay_in_order_across_runs() {
    let values = ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9"];
    let outage = Outage::start("auto-order", &values.map(|value| ("account", value))).await;
    outage.enable(60).await;
    outage
        .until("a run during the outage", |status| status.stopped_runs > 0)
        .await;
    outage
        .until("the others to wait behind the first", |status| {
            status.behind_returned == 9
        })
        .await;
    let user = User::in_namespace("auto-order").await;
    let show = || user.run("show auto-order", 0);
    until("show to name the first", show, |text| {
        contains_phrase(text, "First in line: kubectl redrive message")
    })
    .await;
    let message = || user.run("message auto-order 0@9", 0);
    until("message to name the first", message, |text| {
        contains_phrase(text, "Now: open; waits for 0@")
    })
    .await;

    outage.application.set(Behavior::Works);
    outage.until_idle(0).await;
    assert_eq!(outage.application.processed(), values);
}

#[tokio::test]
async fn hung_consumer_gets_one_message() {
    let outage = Outage::start(
        "auto-hung",
        &[("a", "0"), ("b", "1"), ("c", "2"), ("d", "3")],
    )
    .await;
    outage.application.set(Behavior::Hangs);
    outage.enable(2).await;
    // The next run would be due four seconds after the first.
    let status = outage
        .until("the wait", |status| {
            let end = status
                .last_run
                .as_ref()
                .and_then(|run| run.end_time.as_ref());
            end.is_some_and(|end| jiff::Timestamp::now().as_second() > end.0.as_second() + 6)
        })
        .await;
    assert_eq!(
        (status.state, status.waiting, status.overdue_time.is_some()),
        (State::WaitingForConsumer, 3, true)
    );
    assert_eq!(outage.scenario.source_records().await.len(), 4 + 1);
    User::in_namespace("auto-hung")
        .await
        .expect_output("show auto-hung", 0, &["the consumer has not processed"])
        .await;
    assert_contains(
        &outage.scenario.base.operator.log(),
        &["postponing automatic replay"],
    );
    outage.application.set(Behavior::Works);
    outage.until_idle(0).await;
    assert_eq!(outage.application.processed(), ["0", "1", "2", "3"]);
}

#[tokio::test]
async fn lagging_consumer_is_drained_by_one_run() {
    let outage = Outage::start("auto-lag", &[("a", "0"), ("b", "1"), ("c", "2")]).await;
    outage
        .application
        .set(Behavior::Lags(Duration::from_millis(100)));
    outage.produce(&[("other", "healthy"); 150]).await;
    outage.enable(4).await;
    let status = outage.until_idle(0).await;
    assert_eq!(outage.application.processed()[150..], ["0", "1", "2"]);
    assert_eq!(status.last_run.map(|run| run.number), Some(1));
}

#[tokio::test]
async fn value_written_between_two_steps_is_not_overwritten() {
    let outage = Outage::start(
        "auto-step",
        &[("a", "first"), ("b", "stale"), ("c", "last")],
    )
    .await;
    outage
        .configure_source(json!({"cleanup.policy": "compact"}))
        .await;
    outage.application.set(Behavior::Hangs);
    outage.enable(60).await;
    until(
        "the first step",
        || outage.scenario.source_records(),
        |records| records.len() == 3 + 1,
    )
    .await;
    outage.produce(&[("b", "newer")]).await;
    outage.application.set(Behavior::Works);
    assert_eq!(
        outage.until_idle(1).await.holds[0].problem,
        "NewerRecordSameKey"
    );
    assert_eq!(outage.application.processed(), ["first", "newer", "last"]);
}

#[tokio::test]
async fn only_the_messages_that_a_run_does_not_deliver_count_as_expired() {
    let outage = Outage::start(
        "auto-expiry",
        &[("a", "0"), ("b", "1"), ("c", "2"), ("d", "3")],
    )
    .await;
    let scenario = &outage.scenario;
    outage.application.set(Behavior::Hangs);
    outage.enable(120).await;
    until(
        "the first step",
        || scenario.source_records(),
        |records| records.len() == 4 + 1,
    )
    .await;
    let deletion = json!({"topic": scenario.dead_letter_topic, "partition": 0, "before": 4});
    scenario
        .base
        .clients
        .request("deleteRecords", deletion)
        .await;
    scenario.until_open(0).await;
    outage.application.set(Behavior::Works);
    outage.until_idle(0).await;

    let backlog = async || {
        scenario
            .queue("auto-expiry")
            .await
            .status
            .and_then(|status| status.backlog)
            .expect("a backlog")
    };
    let backlog = until("the final count", backlog, |backlog| {
        backlog.deleted_during_replay.is_empty()
    })
    .await;
    assert_eq!(
        backlog.expired.unwrap_or(0),
        4 - outage.application.processed().len() as i64
    );
}

fn incompressible_value() -> String {
    (0..2000_u64)
        .map(|number| format!("{:x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
        .collect()
}

#[tokio::test]
async fn message_that_the_broker_rejects_is_parked_and_the_run_goes_on() {
    let large = incompressible_value();
    let outage = Outage::start(
        "auto-reject",
        &[("a", "first"), ("b", &large), ("c", "last")],
    )
    .await;
    let base = &outage.scenario.base;
    // This holds the large message's intent. Holding its record could cause a retry, whose
    // rejection would not be definite.
    let held = base.kafka.proxy.hold_with_retries(gate(
        PRODUCE,
        2,
        Side::Request,
        &[&base.ledger(), "\"producer_id\""],
    ));
    outage.application.set(Behavior::Works);
    outage
        .apply(json!({"delay": "1s", "canary": {"maxStepSize": 1}}))
        .await;
    held.reached().await;
    outage
        .configure_source(json!({"max.message.bytes": "4000"}))
        .await;
    let limit = || {
        base.clients
            .config("TOPIC", &base.name, "max.message.bytes")
    };
    until("the new limit", limit, |limit| {
        limit.as_deref() == Some("4000")
    })
    .await;
    held.release();

    assert_eq!(
        outage.until_idle(1).await.last_run.map(|run| run.number),
        Some(1)
    );
    assert_eq!(outage.application.processed(), ["first", "last"]);
    let parked = "1 message is parked: the broker did not accept it";
    User::in_namespace("auto-reject")
        .await
        .expect_output("show auto-reject", 0, &[parked])
        .await;
    assert_eq!(
        base.operator
            .log()
            .matches("1 message is held by RejectedByBroker")
            .count(),
        1
    );
}

#[tokio::test]
async fn message_that_a_crash_interrupts_is_retried_only_with_retry_unconfirmed() {
    let outage = Outage::start("auto-crash", &[("a", "interrupted"), ("b", "next")]).await;
    let base = &outage.scenario.base;
    // The request never arrives, which the next operator cannot know.
    let held = base.kafka.proxy.hold(gate(
        PRODUCE,
        1,
        Side::Request,
        &[&base.name, "redrive.dead_letter"],
    ));
    outage.application.set(Behavior::Works);
    outage.enable(60).await;
    held.reached().await;
    base.operator.kill();
    base.operator.until_exited().await;
    let _next = Operator::start(&base.name, &[]).await;
    outage.until_idle(0).await;
    assert_eq!(outage.application.processed(), ["next"]);

    outage
        .apply(json!({"delay": "1s", "retryUnconfirmed": true}))
        .await;
    until(
        "the retry",
        async || outage.application.processed(),
        |values| values.len() > 1,
    )
    .await;
    outage.scenario.until_open(0).await;
    assert_eq!(outage.application.processed(), ["next", "interrupted"]);
}

#[tokio::test]
async fn oversized_message_is_parked_and_does_not_hold_its_key() {
    let large = incompressible_value();
    let outage = Outage::start(
        "auto-large",
        &[large.as_str(), "1", "2", "3", "4", "5"].map(|value| ("a", value)),
    )
    .await;
    outage
        .configure_source(json!({"max.message.bytes": "4000"}))
        .await;
    outage.application.set(Behavior::Works);
    outage.enable(60).await;
    assert!(!outage.until_idle(1).await.is_blocked());
    assert_eq!(outage.application.processed(), ["1", "2", "3", "4", "5"]);

    let user = User::in_namespace("auto-large").await;
    let shown = user.run("show auto-large", 0).await;
    assert_contains(&shown, &["1 message is parked: it is too large"]);
    outage
        .configure_source(json!({"max.message.bytes": "100000"}))
        .await;
    user.run(
        &format!(
            "{} --yes",
            suggested_command(&shown, "replay cgdlq/auto-large --message")
        ),
        0,
    )
    .await;
    outage.until_idle(0).await;
    assert_eq!(outage.application.processed()[5..], [large]);
}

#[tokio::test]
async fn message_with_only_an_inexact_copy_is_parked_with_the_cause() {
    let name = "auto-inexact";
    let outage = Outage::start(name, &[("a", "deleted"), ("a", "kept")]).await;
    outage
        .scenario
        .base
        .clients
        .request(
            "deleteRecords",
            json!({"topic": name, "partition": 0, "before": 1}),
        )
        .await;
    outage.application.set(Behavior::Works);
    outage.enable(60).await;
    assert_eq!(outage.until_idle(1).await.outside_selection, 0);
    assert_eq!(outage.application.processed(), ["kept"]);
    let parked = "1 message is parked: only the application's copy is left";
    User::in_namespace(name)
        .await
        .expect_output("show auto-inexact", 0, &[parked])
        .await;
}

#[tokio::test]
async fn recreated_queue_sends_nothing_from_before_the_ledger_was_lost() {
    let outage = Outage::start("auto-loss", &[("a", "dismissed"), ("b", "dismissed too")]).await;
    let base = &outage.scenario.base;
    outage
        .scenario
        .replay("close", json!({"action": "Dismiss"}), "Dismissed")
        .await;
    let recorded = async || {
        outage
            .scenario
            .queue(&base.name)
            .await
            .status?
            .broker?
            .ledger_topic_id
    };
    until("the queue to know the ledger", recorded, Option::is_some).await;
    base.clients
        .request("deleteTopic", json!({"topic": base.ledger()}))
        .await;
    outage
        .scenario
        .until_reason(&base.name, "Degraded", "LedgerLost")
        .await;
    outage.recreate_queue().await;
    assert_eq!(outage.until_idle(2).await.holds[0].problem, "LedgerWasLost");

    outage.produce(&[("a", "new")]).await;
    outage.scenario.until_committed().await;
    outage.application.set(Behavior::Works);
    until(
        "the new message",
        async || outage.application.processed(),
        |values| !values.is_empty(),
    )
    .await;
    outage.until_idle(2).await;

    // The new ledger has a replay now, so only its own record shows the loss.
    outage.recreate_queue().await;
    outage.until_idle(2).await;
    assert_eq!(outage.application.processed(), ["new"]);
    let problems = outage.scenario.preview("by-hand", json!({})).await.problems;
    let lost = problems
        .iter()
        .find(|problem| problem.name() == "LedgerWasLost");
    assert_eq!(
        lost.map(|problem| (problem.blocking, problem.messages)),
        Some((true, 2))
    );
}

#[tokio::test]
async fn connect_tombstone_blocks_and_newer_value_warns_without_compaction() {
    let name = "auto-deleted";
    let scenario = GroupScenario {
        group: format!("connect-{name}"),
        ..GroupScenario::start(name).await
    };
    let mut records = [
        ("a", Some("1")),
        ("b", Some("1")),
        ("a", Some("2")),
        ("b", None),
    ]
    .map(|(key, value)| json!({"partition": 0, "key": base64(key), "value": value.map(base64)}));
    scenario
        .base
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    for (record, offset) in records.iter_mut().zip(["0", "1"]) {
        let headers = [
            ("topic", name),
            ("partition", "0"),
            ("offset", offset),
            ("connector.name", name),
        ];
        record["headers"] =
            json!(headers.map(|(name, value)| (format!("__connect.errors.{name}"), base64(value))));
    }
    scenario
        .base
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic, "records": records[..2]}),
        )
        .await;
    scenario
        .apply_queue(json!({"format": "Connect", "sourceTopics": [name]}))
        .await;
    scenario.until_open(2).await;
    let problems = scenario.preview("stale", json!({})).await.problems;
    let newer = problems
        .iter()
        .filter(|problem| problem.name() == "NewerRecordSameKey");
    let [deleted, updated] = Vec::from_iter(newer)[..] else {
        panic!("{problems:?}")
    };
    assert_eq!((deleted.blocking, updated.blocking), (true, false));
    assert_contains(
        &deleted.message,
        &["1 message has", "auto-deleted-0@1", "tombstone"],
    );
    assert_contains(&updated.message, &["1 message has", "skipSuperseded"]);
}
