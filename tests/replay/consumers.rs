//! How a replay handles consumers that hold, release, renew or crash, and offsets that an
//! administrator resets.
//!
//! The source topic usually has one partition here, so all group members share it and the first
//! replayed message lands at the topic's end offset. That lets the tests address messages by
//! offset.

use super::helpers::replay_spec;
use crate::support::{
    Scenario, ScenarioOptions, accept, accept_except, dead_letter_headers, message, reject, until,
};
use redrive::api::{Cause, DLQReplayStatus, StepVerdict};
use serde_json::{Value, json};

/// A lock duration that outlasts every test.
const LONG_LOCK_MS: u32 = 30_000;
/// A lock duration that expires within a test, but survives a brief stall of the machine.
const SHORT_LOCK_MS: u32 = 5_000;
/// The step timeout of tests that wait for it to expire. It leaves time for their setup even on a
/// busy machine.
const STEP_TIMEOUT_SECONDS: u32 = 20;
/// A step timeout, in seconds, that no test reaches.
const NO_STEP_TIMEOUT: u32 = 600;

async fn set_up(name: &str, count: usize, lock_ms: u32) -> Scenario {
    Scenario::with_options(name, count, ScenarioOptions::with_lock_millis(lock_ms)).await
}

fn always(verdict: &str) -> Value {
    json!({"default": verdict})
}

fn with_step_timeout(seconds: u32) -> Value {
    replay_spec(json!({"canary": {"stepTimeoutSeconds": seconds}}))
}

fn verdicts(status: &DLQReplayStatus) -> Vec<StepVerdict> {
    status
        .steps
        .iter()
        .filter_map(|step| step.verdict)
        .collect()
}

#[derive(Debug, PartialEq)]
struct ConsumerProgress {
    sent: i64,
    settled: i64,
    returned: i64,
    remaining: i64,
}

fn counts(status: &DLQReplayStatus) -> ConsumerProgress {
    let progress = status.progress.clone().unwrap_or_default();
    ConsumerProgress {
        sent: progress.sent,
        settled: progress.settled,
        returned: progress.returned,
        remaining: progress.remaining,
    }
}

/// Waits until the consumer has received a record.
async fn until_delivery(scenario: &Scenario, consumer: &str) {
    let seen = || scenario.clients.request("seen", json!({"name": consumer}));
    until("a delivery", seen, |seen: &Value| {
        seen["deliveries"]
            .as_array()
            .is_some_and(|deliveries| !deliveries.is_empty())
    })
    .await;
}

/// Produces one more record and waits for its delivery. The start offset that Kafka reports lags
/// one write behind, so it takes another accepted record to reveal the earlier acknowledgements.
async fn flush_start_offset(scenario: &Scenario, consumers: &[&str]) {
    let sent = scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": [{"partition": 0}]}),
        )
        .await;
    let accepted = || async {
        let mut delivered = false;
        for consumer in consumers {
            let seen = scenario
                .clients
                .request("seen", json!({"name": consumer}))
                .await;
            delivered |= seen["deliveries"].as_array().is_some_and(|deliveries| {
                deliveries
                    .iter()
                    .any(|delivery| delivery["offset"] == sent[0]["offset"])
            });
        }
        delivered
    };
    until("the extra record to be delivered", accepted, |accepted| {
        *accepted
    })
    .await;
}

/// A group of two members. One keeps renewing the last message of the first step while the other
/// keeps consuming.
struct PartlySettledStep {
    scenario: Scenario,
    consumers: [String; 2],
}

impl PartlySettledStep {
    /// Starts a replay and waits until its first step has settled except for that message.
    async fn begin(name: &str) -> Self {
        let scenario = set_up(name, 60, SHORT_LOCK_MS).await;
        let consumers = [1, 2].map(|number| format!("{name}-{number}"));
        for consumer in &consumers {
            let rules = accept_except("69", "RENEW");
            scenario
                .clients
                .start_share_consumer(consumer, &scenario.name, &scenario.name, rules)
                .await;
        }
        scenario
            .create_replay("try", with_step_timeout(STEP_TIMEOUT_SECONDS))
            .await;
        let count_renewals = || async {
            let mut renewals = 0;
            for consumer in &consumers {
                let seen = scenario
                    .clients
                    .request("seen", json!({"name": consumer}))
                    .await;
                let renewed = |delivery: &&Value| delivery["verdict"] == "RENEW";
                renewals += seen["deliveries"]
                    .as_array()
                    .map_or(0, |deliveries| deliveries.iter().filter(renewed).count());
            }
            renewals
        };
        until("renewals", count_renewals, |renewals| *renewals >= 1).await;
        flush_start_offset(&scenario, &consumers.each_ref().map(String::as_str)).await;
        Self {
            scenario,
            consumers,
        }
    }

    async fn until_second_step(&self) -> DLQReplayStatus {
        let second =
            |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.number == 2);
        let replay = self
            .scenario
            .until_replay("try", "the second step", second)
            .await;
        replay.status.expect("a status")
    }

    async fn change_rules(&self, rules: Value) {
        for consumer in &self.consumers {
            self.scenario
                .clients
                .change_rules(consumer, rules.clone())
                .await;
        }
    }
}

async fn until_waiting(scenario: &Scenario, replay: &str) {
    let sent = |status: &DLQReplayStatus| {
        status
            .step
            .as_ref()
            .is_some_and(|step| step.deadline.is_some())
    };
    scenario
        .until_replay(replay, "the wait for a result", sent)
        .await;
}

#[tokio::test]
async fn holding_consumer_gets_one_message() {
    let scenario = set_up("consumers-hold", 30, LONG_LOCK_MS).await;
    scenario.start_consumer(always("HOLD")).await;
    scenario.create_replay("try", with_step_timeout(3)).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    assert_eq!(
        (counts(&status), verdicts(&status)),
        (
            ConsumerProgress {
                sent: 1,
                settled: 0,
                returned: 0,
                remaining: 29
            },
            vec![StepVerdict::NoneSettled]
        )
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn earlier_held_record_is_reported_as_blocking() {
    let scenario = set_up("consumers-blocked", 30, LONG_LOCK_MS).await;
    scenario.clients.produce(&scenario.name, 1, 1).await;
    let holds = accept_except("30", "RENEW");
    scenario
        .clients
        .start_share_consumer(
            "consumers-blocked-holding",
            &scenario.name,
            &scenario.name,
            holds,
        )
        .await;
    until_delivery(&scenario, "consumers-blocked-holding").await;
    scenario.start_consumer(accept()).await;
    scenario.create_replay("try", with_step_timeout(3)).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("BlockedAt 30"),
        "{}",
        message(&status)
    );
    assert_eq!(
        (
            status.progress.map(|progress| progress.sent),
            status.returned.len()
        ),
        (Some(1), 0)
    );
}

/// A Kafka 4.4 share consumer that fetches a transaction marker on its own fetches nothing more
/// until its `poll` returns.
#[tokio::test]
async fn long_poll_receives_every_step() {
    let options = ScenarioOptions {
        partitions: 3,
        dlq: json!({}),
    };
    let scenario = Scenario::with_options("consumers-patient", 150, options).await;
    let consumer = json!({
        "name": scenario.name, "group": scenario.name, "topics": [scenario.name], "rules": accept(), "pollMillis": 3_600_000,
    });
    scenario
        .clients
        .request("startShareConsumer", consumer)
        .await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        counts(&status),
        ConsumerProgress {
            sent: 150,
            settled: 150,
            returned: 0,
            remaining: 0
        }
    );
}

#[tokio::test]
async fn released_messages_return_at_the_delivery_limit() {
    let scenario = set_up("consumers-release", 30, LONG_LOCK_MS).await;
    scenario.start_consumer(always("RELEASE")).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(verdicts(&status), [StepVerdict::Returned]);
    let ConsumerProgress { sent, .. } = counts(&status);
    assert_eq!(sent, 10);
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!(
            (returned.cause, returned.deliveries),
            (Cause::DeliveryLimit, Some(2))
        );
    }
}

#[tokio::test]
async fn messages_released_once_and_then_accepted_settle() {
    let scenario = set_up("consumers-second", 30, LONG_LOCK_MS).await;
    let rules = json!({"default": "ACCEPT", "rules": [{"then": "RELEASE", "deliveriesBelow": 2}]});
    scenario.start_consumer(rules).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        counts(&status),
        ConsumerProgress {
            sent: 30,
            settled: 30,
            returned: 0,
            remaining: 0
        }
    );
}

#[tokio::test]
async fn replay_waits_for_consumer_that_renews_locks() {
    let scenario = set_up("consumers-renew", 10, SHORT_LOCK_MS).await;
    scenario.start_consumer(always("RENEW")).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    until_waiting(&scenario, "try").await;
    let renewals = |seen: &Value| seen["deliveries"].as_array().map_or(0, Vec::len);
    let seen = || {
        scenario
            .clients
            .request("seen", json!({"name": "consumers-renew"}))
    };
    // A message that is renewed four times a second reaches 48 after 12 seconds, which is longer
    // than two lock durations.
    until("renewals", seen, |seen| renewals(seen) > 48).await;
    let seen = seen().await;
    assert!(
        seen["deliveries"]
            .as_array()
            .is_some_and(|deliveries| deliveries.iter().all(|delivery| delivery["count"] == 1)),
        "{seen}"
    );
    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        counts(&status),
        ConsumerProgress {
            sent: 10,
            settled: 10,
            returned: 0,
            remaining: 0
        }
    );
}

#[tokio::test]
async fn crashing_consumer_returns_messages_at_delivery_limit() {
    let scenario = set_up("consumers-crash", 30, SHORT_LOCK_MS).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    until_waiting(&scenario, "try").await;
    for _ in 0..2 {
        let crashing = scenario.clients.in_separate_process();
        crashing
            .start_share_consumer("crashing", &scenario.name, &scenario.name, always("CRASH"))
            .await;
        crashing.until_crashed().await;
    }
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    // The second part is sent only if the crashed consumer still counts as a member.
    assert!(counts(&status).sent <= 3, "{}", message(&status));
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!(
            (returned.cause, returned.deliveries),
            (Cause::DeliveryLimit, Some(2))
        );
    }
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn restarted_consumer_settles_every_message() {
    let scenario = set_up("consumers-restart", 30, SHORT_LOCK_MS).await;
    let crashing = scenario.clients.in_separate_process();
    crashing
        .start_share_consumer("crashing", &scenario.name, &scenario.name, always("CRASH"))
        .await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    crashing.until_crashed().await;
    scenario.start_consumer(accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        counts(&status),
        ConsumerProgress {
            sent: 30,
            settled: 30,
            returned: 0,
            remaining: 0
        }
    );
}

#[tokio::test]
async fn partly_settled_step_is_followed_and_can_settle_late() {
    let fixture = PartlySettledStep::begin("consumers-late").await;
    let progress = fixture
        .until_second_step()
        .await
        .progress
        .unwrap_or_default();
    assert_eq!((progress.settled, progress.returned), (9, 0));
    fixture.change_rules(accept()).await;
    let (reason, status) = fixture.scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        counts(&status),
        ConsumerProgress {
            sent: 60,
            settled: 60,
            returned: 0,
            remaining: 0
        }
    );
    // The number of steps depends on how much of the short lock each one took.
    let mut verdicts = verdicts(&status);
    verdicts.dedup();
    assert_eq!(verdicts, [StepVerdict::PartlySettled, StepVerdict::Settled]);
}

#[tokio::test]
async fn late_return_from_partly_settled_step_stops_replay() {
    let fixture = PartlySettledStep::begin("consumers-late-return").await;
    let second = fixture.until_second_step().await.step.expect("a step").size;
    fixture.scenario.until_sent("try", 10 + second).await;
    fixture.change_rules(accept_except("69", "REJECT")).await;
    let PartlySettledStep { scenario, .. } = fixture;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(
        status.steps.first().and_then(|step| step.verdict),
        Some(StepVerdict::PartlySettled)
    );
    let ConsumerProgress {
        sent, remaining, ..
    } = counts(&status);
    assert_eq!(
        (sent, remaining),
        (10 + second, 50 - second),
        "the second step is sent and the third is not"
    );
    assert!(!status.returned.is_empty());
    assert!(
        status.returned.iter().all(|returned| returned.offset == 9),
        "{:?}",
        status.returned
    );
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn stuck_message_blocks_later_steps_and_is_reported() {
    let PartlySettledStep { scenario, .. } = PartlySettledStep::begin("consumers-stuck").await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("BlockedAt 69"),
        "{}",
        message(&status)
    );
    let ConsumerProgress {
        sent, remaining, ..
    } = counts(&status);
    let [_, second] = &status.steps[..] else {
        panic!("{:?}", status.steps)
    };
    assert_eq!((sent, remaining), (10 + second.size, 50 - second.size));
    scenario.assert_status_matches_kafka("try", &status).await;
}

#[tokio::test]
async fn records_deleted_after_delivery_count_as_expired() {
    let scenario = set_up("consumers-deleted", 30, LONG_LOCK_MS).await;
    scenario.start_consumer(always("HOLD")).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    until_waiting(&scenario, "try").await;
    until_delivery(&scenario, &scenario.name).await;
    let end = scenario
        .clients
        .request("offsets", json!({"topic": scenario.name}))
        .await["0"]["end"]
        .clone();
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": end}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (
            progress.sent,
            progress.settled,
            progress.expired,
            progress.remaining
        ),
        (1, 0, 1, 29)
    );
    assert_eq!(
        dead_letter_headers(&scenario.dead_letter_topic(), &[&status.sent]).len(),
        1
    );
}

#[tokio::test]
async fn records_deleted_before_delivery_count_as_expired() {
    let scenario = set_up("consumers-unread", 10, LONG_LOCK_MS).await;
    scenario
        .create_replay("try", replay_spec(json!({"strategy": "AllAtOnce"})))
        .await;
    until_waiting(&scenario, "try").await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": 15}),
        )
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (progress.sent, progress.settled, progress.expired),
        (10, 0, 5)
    );
}

#[tokio::test]
async fn offset_reset_backward_settles_nothing() {
    let scenario = set_up("consumers-back", 30, LONG_LOCK_MS).await;
    scenario.start_consumer(accept()).await;
    flush_start_offset(&scenario, &[&scenario.name]).await;
    flush_start_offset(&scenario, &[&scenario.name]).await;
    scenario.clients.stop_share_consumer(&scenario.name).await;
    scenario
        .create_replay("try", with_step_timeout(STEP_TIMEOUT_SECONDS))
        .await;
    until_waiting(&scenario, "try").await;
    let reset =
        json!({"group": scenario.name, "topic": scenario.name, "partition": 0, "offset": 3});
    scenario.clients.request("alterShareOffsets", reset).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(
        message(&status).contains("moved back"),
        "{}",
        message(&status)
    );
    assert_eq!(counts(&status).settled, 0);
}

#[tokio::test]
async fn offset_reset_past_step_stops_the_replay() {
    let scenario = set_up("consumers-skipped", 30, LONG_LOCK_MS).await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    until_waiting(&scenario, "try").await;
    let skip =
        json!({"group": scenario.name, "topic": scenario.name, "partition": 0, "offset": 31});
    scenario.clients.request("alterShareOffsets", skip).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "Unconfirmed",
            ConsumerProgress {
                sent: 1,
                settled: 0,
                returned: 0,
                remaining: 29
            }
        ),
        "{}",
        message(&status)
    );
    assert_eq!(verdicts(&status), [StepVerdict::Stopped]);
}

#[tokio::test]
async fn only_rejected_messages_are_listed_as_returned() {
    let scenario = set_up("consumers-mixed", 30, LONG_LOCK_MS).await;
    scenario
        .start_consumer(accept_except("33,36", "REJECT"))
        .await;
    scenario
        .create_replay("try", with_step_timeout(NO_STEP_TIMEOUT))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(counts(&status).sent, 10);
    let returned: Vec<_> = status
        .returned
        .iter()
        .map(|entry| (entry.offset, entry.cause))
        .collect();
    // The replay stops at the first return, so it may not have seen the other one.
    let rejected = [(3, Cause::Rejected), (6, Cause::Rejected)];
    assert!(
        !returned.is_empty() && returned.iter().all(|entry| rejected.contains(entry)),
        "{returned:?}"
    );
    scenario
        .clients
        .change_rules(&scenario.name, reject())
        .await;
    assert_eq!(
        scenario
            .replayed(&scenario.name, "try", "read_uncommitted")
            .await
            .len(),
        10,
        "nothing more is sent"
    );
}
