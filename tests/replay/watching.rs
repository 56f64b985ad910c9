//! Settlement and returns that happen after a replay has ended, late consumers, and the status in
//! the meantime.

mod console;
mod failures;

use crate::support::{Operator, Scenario, accept, accept_except, message, reason, until};
use redrive::api::{DLQReplayStatus, PartitionRanges, conditions};
use serde_json::{Value, json};

#[derive(Debug, PartialEq)]
struct WatchProgress {
    sent: i64,
    settled: i64,
    returned: i64,
    unsettled: Option<i64>,
}

fn counts(status: &DLQReplayStatus) -> WatchProgress {
    let progress = status.progress.clone().unwrap_or_default();
    WatchProgress {
        sent: progress.sent,
        settled: progress.settled,
        returned: progress.returned,
        unsettled: progress.unsettled,
    }
}

fn ranges(list: &[PartitionRanges]) -> Vec<&str> {
    list.iter().map(|entry| entry.ranges.as_str()).collect()
}

fn short_timeout_spec() -> Value {
    json!({"action": "Replay", "canary": {"stepTimeoutSeconds": 1, "consumerWaitSeconds": 0}})
}

/// Runs a replay named `try` that times out after sending ten messages, because the group has no
/// consumer.
async fn timed_out_replay(name: &str) -> Scenario {
    let scenario = Scenario::with_one_partition(name, 10).await;
    let mut spec = short_timeout_spec();
    spec["strategy"] = json!("AllAtOnce");
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    let text = message(&status);
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "NoneSettled",
            WatchProgress {
                sent: 10,
                settled: 0,
                returned: 0,
                unsettled: Some(10)
            }
        ),
        "{text}"
    );
    assert_eq!(ranges(&status.unsettled), ["0-9"]);
    assert!(
        text.contains("Do not send them again") && !text.contains("includeReplayed"),
        "{text}"
    );
    scenario
}

async fn until_status(
    scenario: &Scenario,
    description: &str,
    predicate: impl Fn(&DLQReplayStatus) -> bool,
) -> DLQReplayStatus {
    scenario
        .until_replay("try", description, predicate)
        .await
        .status
        .expect("a status")
}

async fn until_message(scenario: &Scenario, phrase: &str) -> DLQReplayStatus {
    until_status(scenario, phrase, |status| message(status).contains(phrase)).await
}

async fn until_watch_ends(scenario: &Scenario) -> DLQReplayStatus {
    until_status(scenario, "the end of the watch", |status| {
        status.watch.as_ref().is_some_and(|watch| !watch.active)
    })
    .await
}

async fn restart_operator(scenario: &mut Scenario) {
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    scenario.operator = Operator::start(&scenario.namespace, &[]).await;
}

#[tokio::test]
async fn late_settlement_after_a_restart_succeeds() {
    let mut scenario = timed_out_replay("watching-late").await;
    restart_operator(&mut scenario).await;
    scenario.start_consumer(accept()).await;
    let status = until_watch_ends(&scenario).await;
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "AllSettled",
            WatchProgress {
                sent: 10,
                settled: 10,
                returned: 0,
                unsettled: Some(0)
            }
        )
    );
    assert!(!conditions::is_true(&status.conditions, conditions::FAILED));
    scenario.assert_status_matches_kafka("try", &status).await;
    until(
        "the Event",
        || scenario.events("WatchEnded"),
        |notes| !notes.is_empty(),
    )
    .await;
}

#[tokio::test]
async fn rest_replay_runs_during_the_watch_without_duplicates() {
    let scenario = Scenario::with_one_partition("watching-rest", 15).await;
    scenario.create_replay("try", short_timeout_spec()).await;
    assert_eq!(scenario.until_finished("try").await.0, "NoneSettled");
    until_message(&scenario, "kubectl redrive rest try -n watching-rest").await;
    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    scenario.until_sent("rest", 1).await;
    scenario.start_consumer(accept()).await;
    let status = until_watch_ends(&scenario).await;
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "SettledLate",
            WatchProgress {
                sent: 1,
                settled: 1,
                returned: 0,
                unsettled: Some(0)
            }
        )
    );
    let (reason, rest) = scenario.until_finished("rest").await;
    assert_eq!(
        (reason.as_str(), ranges(&rest.sent), &rest.watch),
        ("AllSettled", vec!["1-14"], &None)
    );
}

#[tokio::test]
async fn returns_after_the_end_are_reported() {
    let scenario = timed_out_replay("watching-back").await;
    scenario
        .start_consumer(accept_except("13,16", "REJECT"))
        .await;
    let status = until_watch_ends(&scenario).await;
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "MessagesReturned",
            WatchProgress {
                sent: 10,
                settled: 8,
                returned: 2,
                unsettled: Some(0)
            }
        )
    );
    assert!(
        message(&status).starts_with("2 of 10 sent messages returned"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn status_lists_unsettled_messages_after_a_return() {
    let scenario = Scenario::with_one_partition("watching-held", 10).await;
    scenario
        .start_consumer(json!({"default": "RENEW", "rules": [{"then": "REJECT", "offsets": "10"}]}))
        .await;
    scenario
        .create_replay("try", json!({"action": "Replay", "strategy": "AllAtOnce"}))
        .await;
    let status = until_message(&scenario, "9 sent messages have no result yet").await;
    assert_eq!(
        (reason(&status).as_str(), ranges(&status.unsettled)),
        ("MessagesReturned", vec!["1-9"])
    );
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    assert_eq!(
        counts(&until_watch_ends(&scenario).await),
        WatchProgress {
            sent: 10,
            settled: 9,
            returned: 1,
            unsettled: Some(0)
        }
    );
}

#[tokio::test]
async fn counts_keep_updating_after_cancel_or_interruption() {
    for (name, expected_reason) in [
        ("watching-cancel", "Cancelled"),
        ("watching-killed", "Interrupted"),
    ] {
        let mut scenario = Scenario::with_one_partition(name, 10).await;
        scenario
            .create_replay("try", json!({"action": "Replay", "strategy": "AllAtOnce"}))
            .await;
        scenario.until_sent("try", 10).await;
        match expected_reason {
            "Cancelled" => scenario.patch_replay("try", json!({"cancel": true})).await,
            _ => restart_operator(&mut scenario).await,
        }
        until_message(&scenario, "10 sent messages have no result yet").await;
        scenario.start_consumer(accept()).await;
        let status = until_watch_ends(&scenario).await;
        assert_eq!(
            (reason(&status).as_str(), counts(&status)),
            (
                expected_reason,
                WatchProgress {
                    sent: 10,
                    settled: 10,
                    returned: 0,
                    unsettled: Some(0)
                }
            )
        );
    }
}

#[tokio::test]
async fn expired_messages_are_listed_and_can_be_selected() {
    let scenario = timed_out_replay("watching-expired").await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": 14}),
        )
        .await;
    let status = until_message(&scenario, "4 messages are unconfirmed").await;
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "Expired",
            WatchProgress {
                sent: 10,
                settled: 0,
                returned: 0,
                unsettled: Some(6)
            }
        )
    );
    assert_eq!(
        (ranges(&status.expired), ranges(&status.unsettled)),
        (vec!["0-3"], vec!["4-9"])
    );
    scenario
        .create_replay(
            "again",
            json!({"selection": {"unconfirmed": true, "remainderOf": "try"}}),
        )
        .await;
    assert_eq!(scenario.until_previewed("again").await.messages, 4);
}

#[tokio::test]
async fn timeout_is_extended_while_consumers_are_scaled_to_zero() {
    let scenario = Scenario::with_one_partition("watching-zero", 15).await;
    let canary = json!({"stepTimeoutSeconds": 20, "consumerWaitSeconds": 600});
    scenario
        .create_replay("try", json!({"action": "Replay", "canary": canary}))
        .await;
    let deadline =
        |status: &DLQReplayStatus| Some(status.step.as_ref()?.deadline.as_ref()?.0.as_second());
    let first = deadline(&until_message(&scenario, "has no consumer: waiting up to 600 s").await)
        .expect("a deadline");
    until_status(&scenario, "a deadline past the step timeout", |status| {
        deadline(status) > Some(first + 21)
    })
    .await;
    scenario.start_consumer(accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "AllSettled",
            WatchProgress {
                sent: 15,
                settled: 15,
                returned: 0,
                unsettled: Some(0)
            }
        )
    );
}

#[tokio::test]
async fn slow_consumer_extends_the_last_step() {
    let scenario = Scenario::with_dead_letters("watching-slow", 10).await;
    let consumers = ["watching-slow-1", "watching-slow-2"];
    for consumer in consumers {
        let rules = json!({"default": "ACCEPT", "rules": [{"then": "RENEW", "partition": 1}]});
        scenario
            .clients
            .start_share_consumer(consumer, &scenario.name, &scenario.name, rules)
            .await;
    }
    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "strategy": "AllAtOnce", "canary": {"stepTimeoutSeconds": 20}}),
        )
        .await;
    let timeout_seconds = |status: &DLQReplayStatus| {
        let step = status.step.as_ref()?;
        Some(step.deadline.as_ref()?.0.as_second() - step.started_at.as_ref()?.0.as_second())
    };
    let status = until_status(&scenario, "the extended deadline", |status| {
        timeout_seconds(status) >= Some(150)
    })
    .await;
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "Settling",
            WatchProgress {
                sent: 10,
                settled: 5,
                returned: 0,
                unsettled: None
            }
        )
    );
    for consumer in consumers {
        scenario.clients.change_rules(consumer, accept()).await;
    }
    assert_eq!(scenario.until_finished("try").await.0, "AllSettled");
}
