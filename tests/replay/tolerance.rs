//! With `canary.maxReturned`, one replay delivers the good messages although some keep failing.

use super::helpers::{assert_no_duplicates, replay_spec, until_reason};
use crate::support::{Operator, Scenario, base64, message, reason, reject};
use redrive::api::{DLQReplayStatus, conditions};
use serde_json::{Value, json};

/// Returns share consumer rules that reject the messages with these numbers and accept the others.
fn poison(numbers: impl IntoIterator<Item = usize>) -> Value {
    let rule = |number| json!({"then": "REJECT", "key": base64(&format!("k{number}"))});
    json!({"default": "ACCEPT", "rules": numbers.into_iter().map(rule).collect::<Vec<_>>()})
}

fn tolerating(max_returned: Value) -> Value {
    replay_spec(json!({"canary": {"maxReturned": max_returned}}))
}

#[derive(Debug, PartialEq)]
struct ToleranceProgress {
    sent: i64,
    settled: i64,
    returned: i64,
}

fn counts(status: &DLQReplayStatus) -> ToleranceProgress {
    let progress = status.progress.clone().unwrap_or_default();
    ToleranceProgress {
        sent: progress.sent,
        settled: progress.settled,
        returned: progress.returned,
    }
}

#[tokio::test]
async fn one_replay_delivers_all_but_the_poison_messages() {
    let scenario = Scenario::with_dead_letters("tolerance-poison", 1000).await;
    scenario
        .start_consumer(poison((0..19).map(|i| 3 + 52 * i)))
        .await;
    scenario.create_replay("all", tolerating(json!("5%"))).await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "WithinTolerance",
            ToleranceProgress {
                sent: 1000,
                settled: 981,
                returned: 19
            }
        ),
        "{}",
        message(&status)
    );
    assert!(conditions::is_true(
        &status.conditions,
        conditions::COMPLETE
    ));
    assert_eq!(
        (
            status.returned.len(),
            status.steps.iter().map(|step| step.returned).sum::<i64>()
        ),
        (19, 19)
    );
    assert_eq!(
        status.progress.and_then(|progress| progress.other_open),
        Some(0)
    );
    assert_eq!(assert_no_duplicates(&scenario).await, 1000);
    scenario
        .create_replay(
            "advised",
            json!({"selection": {"returned": true, "remainderOf": "all"}}),
        )
        .await;
    assert_eq!(scenario.until_previewed("advised").await.messages, 19);
}

#[tokio::test]
async fn returns_count_across_a_pause_and_a_handover() {
    let mut scenario = Scenario::with_one_partition("tolerance-handover", 30).await;
    scenario.create_replay("try", tolerating(json!(3))).await;
    scenario.until_sent("try", 1).await;
    scenario.patch_replay("try", json!({"suspend": true})).await;
    until_reason(&scenario, "try", "Suspended").await;
    scenario.start_consumer(poison([0, 7, 25])).await;
    scenario
        .until_replay("try", "the first result", |status| {
            counts(status)
                == ToleranceProgress {
                    sent: 1,
                    settled: 0,
                    returned: 1,
                }
        })
        .await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    scenario.operator = Operator::start(&scenario.namespace, &[]).await;
    scenario
        .patch_replay("try", json!({"suspend": false}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "WithinTolerance",
            ToleranceProgress {
                sent: 30,
                settled: 27,
                returned: 3
            }
        ),
        "{}",
        message(&status)
    );
    assert_eq!(
        status
            .returned
            .iter()
            .map(|entry| entry.offset)
            .collect::<Vec<_>>(),
        [0, 7, 25]
    );
    assert_eq!((status.steps[0].settled, status.steps[0].returned), (0, 1));
    assert_eq!(
        status.steps.iter().map(|step| step.returned).sum::<i64>(),
        3
    );
}

#[tokio::test]
async fn broken_consumer_stops_any_percentage_and_other_messages_are_counted() {
    let scenario = Scenario::with_one_partition("tolerance-broken", 30).await;
    scenario.start_consumer(reject()).await;
    let mut spec = tolerating(json!("100%"));
    spec["selection"] = json!({"limit": 23});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "MessagesReturned",
            ToleranceProgress {
                sent: 10,
                settled: 0,
                returned: 10
            }
        ),
        "{}",
        message(&status)
    );
    assert_eq!(
        status.progress.and_then(|progress| progress.other_open),
        Some(7)
    );
}

#[tokio::test]
async fn late_returns_are_tolerated() {
    let scenario = Scenario::with_one_partition("tolerance-late", 10).await;
    let canary = json!({"maxReturned": 2, "stepTimeoutSeconds": 1, "consumerWaitSeconds": 0});
    scenario
        .create_replay(
            "try",
            replay_spec(json!({"strategy": "AllAtOnce", "canary": canary})),
        )
        .await;
    assert_eq!(scenario.until_finished("try").await.0, "NoneSettled");
    scenario.start_consumer(poison([3, 6])).await;
    let has_ended =
        |status: &DLQReplayStatus| status.watch.as_ref().is_some_and(|watch| !watch.active);
    let status = scenario
        .until_replay("try", "the end of the watch", has_ended)
        .await
        .status
        .expect("a status");
    assert_eq!(
        (reason(&status).as_str(), counts(&status)),
        (
            "WithinTolerance",
            ToleranceProgress {
                sent: 10,
                settled: 8,
                returned: 2
            }
        ),
        "{}",
        message(&status)
    );
}
