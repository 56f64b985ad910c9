//! How a replay handles consumers that hold, release, renew or crash, and offsets that an administrator resets.
//!
//! The source topic usually has one partition here, so all group members share it and the first replayed message lands at
//! the topic's end offset. That lets the tests address messages by offset.

use super::helpers::replay_spec;
use crate::support::{Setting, Story, accept, accept_but, letters, message, reject, until};
use redrive::api::{Cause, DLQReplayStatus, StepVerdict};
use serde_json::{Value, json};

/// A lock duration that outlasts every test.
const LONG_LOCK_MS: u32 = 30_000;
/// A lock duration that expires within a test, but survives a brief stall of the machine.
const SHORT_LOCK_MS: u32 = 5_000;
/// The step timeout of tests that wait for it to expire. It leaves time for their setup even on a busy machine.
const STEP_TIMEOUT_SECONDS: u32 = 20;
/// A step timeout, in seconds, that no test reaches.
const NO_STEP_TIMEOUT: u32 = 600;

async fn set_up(name: &str, count: usize, lock_ms: u32) -> Story {
    Story::with_setting(name, count, Setting::with_locks_of(lock_ms)).await
}

fn always(verdict: &str) -> Value {
    json!({"default": verdict})
}

fn with_step_timeout(seconds: u32) -> Value {
    replay_spec(json!({"canary": {"stepTimeoutSeconds": seconds}}))
}

fn verdicts(status: &DLQReplayStatus) -> Vec<StepVerdict> {
    status.steps.iter().filter_map(|step| step.verdict).collect()
}

/// The numbers of sent, settled, returned and remaining messages.
fn counts(status: &DLQReplayStatus) -> (i64, i64, i64, i64) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent, progress.settled, progress.returned, progress.remaining)
}

/// Waits until the consumer has received a record.
async fn until_delivery(story: &Story, consumer: &str) {
    let seen = || story.clients.ask("seen", json!({"name": consumer}));
    until("a delivery", seen, |seen: &Value| {
        seen["deliveries"].as_array().is_some_and(|deliveries| !deliveries.is_empty())
    })
    .await;
}

/// Produces one more record and waits for its delivery. The start offset that Kafka reports lags one write behind, so it
/// takes another accepted record to reveal the earlier acknowledgements.
async fn flush_start_offset(story: &Story, consumers: &[&str]) {
    let sent = story.clients.ask("produce", json!({"topic": story.name, "records": [{"partition": 0}]})).await;
    let accepted = || async {
        let mut delivered = false;
        for consumer in consumers {
            let seen = story.clients.ask("seen", json!({"name": consumer})).await;
            delivered |= seen["deliveries"]
                .as_array()
                .is_some_and(|deliveries| deliveries.iter().any(|delivery| delivery["offset"] == sent[0]["offset"]));
        }
        delivered
    };
    until("the extra record to be delivered", accepted, |accepted| *accepted).await;
}

/// A group of two members. One keeps renewing the last three messages of the first step while the other keeps consuming.
struct PartlySettledStep {
    story: Story,
    consumers: [String; 2],
}

impl PartlySettledStep {
    /// Starts a replay and waits until its first step has settled except for those three messages.
    async fn begin(name: &str) -> Self {
        let story = set_up(name, 60, SHORT_LOCK_MS).await;
        let consumers = [1, 2].map(|number| format!("{name}-{number}"));
        for consumer in &consumers {
            let rules = accept_but("67-69", "RENEW");
            story.clients.start_share_consumer(consumer, &story.name, &story.name, rules).await;
        }
        story.create_replay("try", with_step_timeout(STEP_TIMEOUT_SECONDS)).await;
        until_step_sent(&story, "try").await;
        let count_renewals = || async {
            let mut renewals = 0;
            for consumer in &consumers {
                let seen = story.clients.ask("seen", json!({"name": consumer})).await;
                let renewed = |delivery: &&Value| delivery["verdict"] == "RENEW";
                renewals +=
                    seen["deliveries"].as_array().map_or(0, |deliveries| deliveries.iter().filter(renewed).count());
            }
            renewals
        };
        until("renewals", count_renewals, |renewals| *renewals >= 3).await;
        flush_start_offset(&story, &consumers.each_ref().map(String::as_str)).await;
        Self { story, consumers }
    }

    async fn until_second_step(&self) -> DLQReplayStatus {
        let second = |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.number == 2);
        let replay = self.story.until_replay("try", "the second step", second).await;
        replay.status.expect("a status")
    }

    async fn change_rules(&self, rules: Value) {
        for consumer in &self.consumers {
            self.story.clients.change_rules(consumer, rules.clone()).await;
        }
    }
}

async fn until_step_sent(story: &Story, replay: &str) {
    let sent =
        |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.sent > 0 && step.sent == step.size);
    story.until_replay(replay, "the step to be sent", sent).await;
}

#[tokio::test]
async fn holding_consumer_stops_replay_after_first_step() {
    let story = set_up("consumers-hold", 30, LONG_LOCK_MS).await;
    story.start_consumer(always("HOLD")).await;
    story.create_replay("try", with_step_timeout(3)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    assert_eq!((counts(&status), verdicts(&status)), ((10, 0, 0, 20), vec![StepVerdict::NoneSettled]));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn earlier_held_record_is_reported_as_blocking() {
    let story = set_up("consumers-blocked", 30, LONG_LOCK_MS).await;
    story.clients.produce(&story.name, 1, 1).await;
    let holds = accept_but("30", "RENEW");
    story.clients.start_share_consumer("consumers-blocked-holding", &story.name, &story.name, holds).await;
    until_delivery(&story, "consumers-blocked-holding").await;
    story.start_consumer(accept()).await;
    story.create_replay("try", with_step_timeout(3)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("BlockedAt 30"), "{}", message(&status));
    assert_eq!((status.progress.map(|progress| progress.sent), status.returned.len()), (Some(10), 0));
}

/// With `read_uncommitted`, records are visible before their transaction marker. A Kafka 4.4 share consumer then fetches
/// the marker on its own and fetches nothing more until its `poll` returns (docs/reference/replay-states.md).
#[tokio::test]
async fn long_poll_receives_every_step_with_read_committed() {
    let dlq = json!({"groupConfig": {"share.isolation.level": "read_committed"}});
    let story = Story::with_setting("consumers-patient", 150, Setting { partitions: 3, dlq }).await;
    let consumer = json!({
        "name": story.name, "group": story.name, "topics": [story.name], "rules": accept(), "pollMillis": 3_600_000,
    });
    story.clients.ask("startShareConsumer", consumer).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (150, 150, 0, 0));
}

#[tokio::test]
async fn released_messages_return_at_the_delivery_limit() {
    let story = set_up("consumers-release", 30, LONG_LOCK_MS).await;
    story.start_consumer(always("RELEASE")).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(verdicts(&status), [StepVerdict::Returned]);
    let (sent, ..) = counts(&status);
    assert_eq!(sent, 10);
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!((returned.cause, returned.deliveries), (Cause::DeliveryLimit, Some(2)));
    }
}

#[tokio::test]
async fn messages_released_once_and_then_accepted_settle() {
    let story = set_up("consumers-second", 30, LONG_LOCK_MS).await;
    let rules = json!({"default": "ACCEPT", "rules": [{"then": "RELEASE", "deliveriesBelow": 2}]});
    story.start_consumer(rules).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (30, 30, 0, 0));
}

#[tokio::test]
async fn replay_waits_for_consumer_that_renews_locks() {
    let story = set_up("consumers-renew", 10, SHORT_LOCK_MS).await;
    story.start_consumer(always("RENEW")).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    until_step_sent(&story, "try").await;
    let renewals = |seen: &Value| seen["deliveries"].as_array().map_or(0, Vec::len);
    let seen = || story.clients.ask("seen", json!({"name": "consumers-renew"}));
    // Ten messages renewed four times a second reach 480 after 12 seconds, which is longer than two lock durations.
    until("renewals", seen, |seen| renewals(seen) > 480).await;
    let seen = seen().await;
    assert!(
        seen["deliveries"]
            .as_array()
            .is_some_and(|deliveries| deliveries.iter().all(|delivery| delivery["count"] == 1)),
        "{seen}"
    );
    story.clients.change_rules(&story.name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (10, 10, 0, 0));
}

#[tokio::test]
async fn crashing_consumer_returns_messages_at_delivery_limit() {
    let story = set_up("consumers-crash", 30, SHORT_LOCK_MS).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    until_step_sent(&story, "try").await;
    for _ in 0..2 {
        let crashing = story.clients.apart();
        crashing.start_share_consumer("crashing", &story.name, &story.name, always("CRASH")).await;
        crashing.crashed().await;
    }
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(counts(&status).0, 10);
    assert!(!status.returned.is_empty());
    for returned in &status.returned {
        assert_eq!((returned.cause, returned.deliveries), (Cause::DeliveryLimit, Some(2)));
    }
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn restarted_consumer_settles_every_message() {
    let story = set_up("consumers-restart", 30, SHORT_LOCK_MS).await;
    let crashing = story.clients.apart();
    crashing.start_share_consumer("crashing", &story.name, &story.name, always("CRASH")).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    crashing.crashed().await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (30, 30, 0, 0));
}

#[tokio::test]
async fn partly_settled_step_is_followed_and_can_settle_late() {
    let fixture = PartlySettledStep::begin("consumers-late").await;
    let progress = fixture.until_second_step().await.progress.unwrap_or_default();
    assert_eq!((progress.settled, progress.returned), (7, 0));
    fixture.change_rules(accept()).await;
    let (reason, status) = fixture.story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (60, 60, 0, 0));
    assert_eq!(verdicts(&status), [StepVerdict::PartlySettled, StepVerdict::Settled, StepVerdict::Settled]);
}

#[tokio::test]
async fn late_return_from_partly_settled_step_stops_replay() {
    let fixture = PartlySettledStep::begin("consumers-late-return").await;
    fixture.until_second_step().await;
    fixture.story.until_sent("try", 30).await;
    fixture.change_rules(accept_but("67-69", "REJECT")).await;
    let PartlySettledStep { story, .. } = fixture;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(status.steps.first().and_then(|step| step.verdict), Some(StepVerdict::PartlySettled));
    let (sent, _, _, remaining) = counts(&status);
    assert_eq!((sent, remaining), (30, 30), "the second step is sent and the third is not");
    assert!(!status.returned.is_empty());
    assert!(status.returned.iter().all(|returned| (7..10).contains(&returned.offset)), "{:?}", status.returned);
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn stuck_message_blocks_later_steps_and_is_reported() {
    let PartlySettledStep { story, .. } = PartlySettledStep::begin("consumers-stuck").await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("BlockedAt 67"), "{}", message(&status));
    let (sent, _, _, remaining) = counts(&status);
    assert_eq!((sent, remaining), (30, 30));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn records_deleted_after_delivery_count_as_expired() {
    let story = set_up("consumers-deleted", 30, LONG_LOCK_MS).await;
    story.start_consumer(always("HOLD")).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    until_step_sent(&story, "try").await;
    until_delivery(&story, &story.name).await;
    let end = story.clients.ask("offsets", json!({"topic": story.name})).await["0"]["end"].clone();
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": end})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.expired, progress.remaining), (10, 0, 10, 20));
    assert_eq!(letters(&story.dead_letter_topic(), &[&status.sent]).len(), 10);
}

#[tokio::test]
async fn records_deleted_before_delivery_count_as_expired() {
    let story = set_up("consumers-unread", 30, LONG_LOCK_MS).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    until_step_sent(&story, "try").await;
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": 35})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.expired), (10, 0, 5));
}

#[tokio::test]
async fn offset_reset_backward_settles_nothing() {
    let story = set_up("consumers-back", 30, LONG_LOCK_MS).await;
    story.start_consumer(accept()).await;
    flush_start_offset(&story, &[&story.name]).await;
    flush_start_offset(&story, &[&story.name]).await;
    story.clients.stop_share_consumer(&story.name).await;
    story.create_replay("try", with_step_timeout(STEP_TIMEOUT_SECONDS)).await;
    until_step_sent(&story, "try").await;
    let reset = json!({"group": story.name, "topic": story.name, "partition": 0, "offset": 3});
    story.clients.ask("alterShareOffsets", reset).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("moved back"), "{}", message(&status));
    assert_eq!(counts(&status).1, 0);
}

#[tokio::test]
async fn offset_reset_past_step_is_reported_and_halts_growth() {
    let story = set_up("consumers-skipped", 30, LONG_LOCK_MS).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    until_step_sent(&story, "try").await;
    let skip = json!({"group": story.name, "topic": story.name, "partition": 0, "offset": 41});
    story.clients.ask("alterShareOffsets", skip).await;
    let second = |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.number == 2);
    let second = story.until_replay("try", "the second step", second).await;
    assert_eq!(second.status.and_then(|status| status.step).map(|step| step.size), Some(10));
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert!(message(&status).contains("GroupWasEmpty"), "{}", message(&status));
    assert_eq!(counts(&status), (30, 30, 0, 0));
}

#[tokio::test]
async fn only_rejected_messages_are_listed_as_returned() {
    let story = set_up("consumers-mixed", 30, LONG_LOCK_MS).await;
    story.start_consumer(accept_but("33,36", "REJECT")).await;
    story.create_replay("try", with_step_timeout(NO_STEP_TIMEOUT)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(counts(&status).0, 10);
    let returned: Vec<_> = status.returned.iter().map(|entry| (entry.offset, entry.cause)).collect();
    // The replay stops at the first return, so it may not have seen the other one.
    let rejected = [(3, Cause::Rejected), (6, Cause::Rejected)];
    assert!(!returned.is_empty() && returned.iter().all(|entry| rejected.contains(entry)), "{returned:?}");
    story.clients.change_rules(&story.name, reject()).await;
    assert_eq!(story.replayed(&story.name, "try", "read_uncommitted").await.len(), 10, "nothing more is sent");
}
