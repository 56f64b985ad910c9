//! What a replay makes of consumers that hold, release, renew or crash, and of offsets that move by other hands.
//!
//! In these tests the source topic has one partition, so that all members of the group share it, and the first message
//! that is sent has the offset of the end of the topic: the tests know which offset is which message. What Kafka tells of
//! a group's start offset is one write behind, so where a part of a step is to show, one more record is sent and accepted.

use crate::support::{Setting, Story, accept, accept_but, letters, message, reject, until};
use redrive::api::{Cause, DLQReplayStatus, StepVerdict};
use serde_json::{Value, json};

/// Locks that no test outlasts.
const LONG: u32 = 30_000;
/// Locks that run out in a test, but not when the machine is busy for a moment.
const SHORT: u32 = 5_000;
/// The seconds that a step has where its end is what the test is about: what has to happen before is to happen in them on a
/// busy machine, too.
const DEADLINE: u32 = 20;
/// The same where a step is to end in another way.
const NEVER: u32 = 600;

async fn story(name: &str, count: usize, locks: u32) -> Story {
    Story::with_setting(name, count, Setting::with_locks_of(locks)).await
}

fn all(verdict: &str) -> Value {
    json!({"default": verdict})
}

fn replay(timeout: u32) -> Value {
    json!({"action": "Replay", "messagesPerSecond": 1000, "canary": {"stepTimeoutSeconds": timeout}})
}

fn verdicts(status: &DLQReplayStatus) -> Vec<StepVerdict> {
    status.steps.iter().filter_map(|step| step.verdict).collect()
}

fn counts(status: &DLQReplayStatus) -> (i64, i64, i64, i64) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.sent, progress.settled, progress.returned, progress.remaining)
}

/// Waits until that consumer was given a record.
async fn until_given(story: &Story, consumer: &str) {
    let seen = || story.clients.ask("seen", json!({"name": consumer}));
    until("a record given to the consumer", seen, |seen: &Value| {
        seen["deliveries"].as_array().is_some_and(|deliveries| !deliveries.is_empty())
    })
    .await;
}

/// One more record that a running consumer accepts: after it the group's start offset tells of what was done before.
async fn nudge(story: &Story, consumers: &[&str]) {
    let sent = story.clients.ask("produce", json!({"topic": story.name, "records": [{"partition": 0}]})).await;
    let accepted = || async {
        let mut found = false;
        for consumer in consumers {
            let seen = story.clients.ask("seen", json!({"name": consumer})).await;
            found |= seen["deliveries"]
                .as_array()
                .is_some_and(|all| all.iter().any(|one| one["offset"] == sent[0]["offset"]));
        }
        found
    };
    until("that one more record is accepted", accepted, |accepted| *accepted).await;
}

/// Two members, of which one renews the last three messages of the first step, and the other goes on.
struct Renewing {
    story: Story,
    consumers: [String; 2],
}

impl Renewing {
    /// A replay whose first step is settled but for those three.
    async fn begin(name: &str) -> Self {
        let story = story(name, 60, SHORT).await;
        let consumers = [1, 2].map(|number| format!("{name}-{number}"));
        for consumer in &consumers {
            let rules = accept_but("67-69", "RENEW");
            story.clients.start_share_consumer(consumer, &story.name, &story.name, rules).await;
        }
        story.create_replay("try", replay(DEADLINE)).await;
        step_is_sent(&story, "try").await;
        let given = || async {
            let mut renewals = 0;
            for consumer in &consumers {
                let seen = story.clients.ask("seen", json!({"name": consumer})).await;
                let renewed = |one: &&Value| one["verdict"] == "RENEW";
                renewals += seen["deliveries"].as_array().map_or(0, |all| all.iter().filter(renewed).count());
            }
            renewals
        };
        until("renewals", given, |renewals| *renewals >= 3).await;
        nudge(&story, &consumers.each_ref().map(String::as_str)).await;
        Self { story, consumers }
    }

    async fn until_second_step(&self) -> DLQReplayStatus {
        let second = |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.number == 2);
        let replay = self.story.until_replay("try", "the second step", second).await;
        replay.status.expect("a status")
    }

    async fn change(&self, rules: Value) {
        for consumer in &self.consumers {
            self.story.clients.change_rules(consumer, rules.clone()).await;
        }
    }
}

async fn step_is_sent(story: &Story, replay: &str) {
    let sent =
        |status: &DLQReplayStatus| status.step.as_ref().is_some_and(|step| step.sent > 0 && step.sent == step.size);
    story.until_replay(replay, "that the step is sent", sent).await;
}

#[tokio::test]
async fn a_consumer_that_holds_everything_settles_nothing_and_the_first_step_is_the_last() {
    let story = story("consumers-hold", 30, LONG).await;
    story.start_consumer(all("HOLD")).await;
    story.create_replay("try", replay(3)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "NoneSettled", "{}", message(&status));
    assert_eq!((counts(&status), verdicts(&status)), ((10, 0, 0, 20), vec![StepVerdict::NoneSettled]));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn an_earlier_record_that_is_held_is_named_and_not_taken_for_a_failure() {
    let story = story("consumers-blocked", 30, LONG).await;
    story.clients.produce(&story.name, 1, 1).await;
    let holds = accept_but("30", "RENEW");
    story.clients.start_share_consumer("consumers-blocked-holding", &story.name, &story.name, holds).await;
    until_given(&story, "consumers-blocked-holding").await;
    story.start_consumer(accept()).await;
    story.create_replay("try", replay(3)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("BlockedAt 30"), "{}", message(&status));
    assert_eq!((status.progress.map(|progress| progress.sent), status.returned.len()), (Some(10), 0));
}

/// Where the records show before the end of their transaction does, Kafka 4.4's share consumer meets that by itself, and then
/// fetches no more until its `poll` is over (docs/reference/replay-states.md).
#[tokio::test]
async fn a_consumer_in_an_endless_poll_gets_every_step_where_its_group_reads_committed_records() {
    let dlq = json!({"groupConfig": {"share.isolation.level": "read_committed"}});
    let story = Story::with_setting("consumers-patient", 150, Setting { partitions: 3, dlq }).await;
    let consumer = json!({
        "name": story.name, "group": story.name, "topics": [story.name], "rules": accept(), "pollMillis": 3_600_000,
    });
    story.clients.ask("startShareConsumer", consumer).await;
    story.create_replay("try", replay(NEVER)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (150, 150, 0, 0));
}

#[tokio::test]
async fn released_messages_are_given_out_again_until_the_limit_and_then_come_back() {
    let story = story("consumers-release", 30, LONG).await;
    story.start_consumer(all("RELEASE")).await;
    story.create_replay("try", replay(NEVER)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(verdicts(&status), [StepVerdict::Returned]);
    let (sent, ..) = counts(&status);
    assert_eq!(sent, 10);
    for returned in &status.returned {
        assert_eq!((returned.cause, returned.deliveries), (Cause::DeliveryLimit, Some(2)));
    }
}

#[tokio::test]
async fn messages_released_once_and_then_accepted_settle() {
    let story = story("consumers-second", 30, LONG).await;
    let rules = json!({"default": "ACCEPT", "rules": [{"then": "RELEASE", "deliveriesBelow": 2}]});
    story.start_consumer(rules).await;
    story.create_replay("try", replay(NEVER)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (30, 30, 0, 0));
}

#[tokio::test]
async fn a_consumer_that_renews_its_locks_is_waited_for_longer_than_a_lock_lasts() {
    let story = story("consumers-renew", 10, SHORT).await;
    story.start_consumer(all("RENEW")).await;
    story.create_replay("try", replay(NEVER)).await;
    step_is_sent(&story, "try").await;
    let renewals = |seen: &Value| seen["deliveries"].as_array().map_or(0, Vec::len);
    let seen = || story.clients.ask("seen", json!({"name": "consumers-renew"}));
    // Ten messages, renewed four times a second: longer than two deliveries.
    until("renewals", seen, |seen| renewals(seen) > 480).await;
    let seen = seen().await;
    assert!(seen["deliveries"].as_array().is_some_and(|all| all.iter().all(|one| one["count"] == 1)), "{seen}");
    story.clients.change_rules(&story.name, accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (10, 10, 0, 0));
}

#[tokio::test]
async fn what_a_crashing_consumer_is_given_comes_back_after_limit_times_lock_duration() {
    let story = story("consumers-crash", 30, SHORT).await;
    story.create_replay("try", replay(NEVER)).await;
    step_is_sent(&story, "try").await;
    for _ in 0..2 {
        let crashing = story.clients.apart();
        crashing.start_share_consumer("crashing", &story.name, &story.name, all("CRASH")).await;
        crashing.crashed().await;
    }
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(counts(&status).0, 10);
    for returned in &status.returned {
        assert_eq!((returned.cause, returned.deliveries), (Cause::DeliveryLimit, Some(2)));
    }
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn a_consumer_that_crashes_once_and_comes_back_settles_everything() {
    let story = story("consumers-restart", 30, SHORT).await;
    let crashing = story.clients.apart();
    crashing.start_share_consumer("crashing", &story.name, &story.name, all("CRASH")).await;
    story.create_replay("try", replay(NEVER)).await;
    crashing.crashed().await;
    story.start_consumer(accept()).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (30, 30, 0, 0));
}

#[tokio::test]
async fn a_step_that_is_partly_settled_is_followed_by_the_next_and_may_settle_late() {
    let renewing = Renewing::begin("consumers-late").await;
    let progress = renewing.until_second_step().await.progress.unwrap_or_default();
    assert_eq!((progress.settled, progress.returned), (7, 0));
    renewing.change(accept()).await;
    let (reason, status) = renewing.story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(counts(&status), (60, 60, 0, 0));
    assert_eq!(verdicts(&status), [StepVerdict::PartlySettled, StepVerdict::Settled, StepVerdict::Settled]);
}

#[tokio::test]
async fn a_message_of_an_earlier_step_that_comes_back_late_ends_the_replay() {
    let renewing = Renewing::begin("consumers-late-return").await;
    renewing.until_second_step().await;
    renewing.change(accept_but("67-69", "REJECT")).await;
    let Renewing { story, .. } = renewing;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(status.steps.first().and_then(|step| step.verdict), Some(StepVerdict::PartlySettled));
    assert!(status.returned.iter().all(|one| (7..10).contains(&one.offset)), "{:?}", status.returned);
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn a_message_that_is_never_finished_blocks_the_steps_after_it_and_is_named() {
    let Renewing { story, .. } = Renewing::begin("consumers-stuck").await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("BlockedAt 67"), "{}", message(&status));
    assert_eq!((counts(&status).0, counts(&status).3), (30, 30));
    story.is_told_truly("try", &status).await;
}

#[tokio::test]
async fn records_deleted_in_mid_step_are_expired_and_never_settled() {
    let story = story("consumers-deleted", 30, LONG).await;
    story.start_consumer(all("HOLD")).await;
    story.create_replay("try", replay(NEVER)).await;
    step_is_sent(&story, "try").await;
    until_given(&story, &story.name).await;
    let end = story.clients.ask("offsets", json!({"topic": story.name})).await["0"]["end"].clone();
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": end})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.expired, progress.remaining), (10, 0, 10, 20));
    assert_eq!(letters(&story.dead_letter_topic(), &[&status.sent]).len(), 10);
}

#[tokio::test]
async fn records_deleted_unread_are_expired_too() {
    let story = story("consumers-unread", 30, LONG).await;
    story.create_replay("try", replay(NEVER)).await;
    step_is_sent(&story, "try").await;
    story.clients.ask("deleteRecords", json!({"topic": story.name, "partition": 0, "before": 35})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Expired", "{}", message(&status));
    let progress = status.progress.clone().unwrap_or_default();
    assert_eq!((progress.sent, progress.settled, progress.expired), (10, 0, 5));
}

#[tokio::test]
async fn offsets_moved_back_by_hand_while_the_group_is_empty_decide_nothing() {
    let story = story("consumers-back", 30, LONG).await;
    story.start_consumer(accept()).await;
    nudge(&story, &[&story.name]).await;
    nudge(&story, &[&story.name]).await;
    story.clients.stop_share_consumer(&story.name).await;
    story.create_replay("try", replay(DEADLINE)).await;
    step_is_sent(&story, "try").await;
    let back = json!({"group": story.name, "topic": story.name, "partition": 0, "offset": 3});
    story.clients.ask("alterShareOffsets", back).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Unsettled", "{}", message(&status));
    assert!(message(&status).contains("moved back"), "{}", message(&status));
    assert_eq!(counts(&status).1, 0);
}

#[tokio::test]
async fn offsets_moved_over_a_step_while_the_group_is_empty_are_told_and_the_next_step_is_no_larger() {
    let story = story("consumers-skipped", 30, LONG).await;
    story.create_replay("try", replay(NEVER)).await;
    step_is_sent(&story, "try").await;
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
async fn a_consumer_that_accepts_some_and_rejects_some_ends_the_replay_with_exactly_those_that_came_back() {
    let story = story("consumers-mixed", 30, LONG).await;
    story.start_consumer(accept_but("33,36", "REJECT")).await;
    story.create_replay("try", replay(NEVER)).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    assert_eq!(counts(&status).0, 10);
    let returned: Vec<_> = status.returned.iter().map(|one| (one.offset, one.cause)).collect();
    assert!(
        !returned.is_empty() && returned.iter().all(|one| [(3, Cause::Rejected), (6, Cause::Rejected)].contains(one)),
        "{returned:?}"
    );
    story.clients.change_rules(&story.name, reject()).await;
    assert_eq!(story.replayed(&story.name, "try", "read_uncommitted").await.len(), 10, "nothing more is sent");
}
