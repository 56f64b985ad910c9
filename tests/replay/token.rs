//! A replay with a preview token sends exactly the messages that the preview showed.

mod left_out;

use super::selection::preview;
use crate::support::{Scenario, accept, forged_dead_letter, message, reject, until};
use serde_json::json;

async fn delete_and_wait(scenario: &Scenario, name: &str) {
    scenario
        .replays()
        .delete(name, &Default::default())
        .await
        .expect("the deletion is accepted");
    let is_gone = || async {
        scenario
            .replays()
            .get_opt(name)
            .await
            .expect("a response")
            .is_none()
    };
    until("the DLQReplay's deletion", is_gone, |is_gone| *is_gone).await;
}

#[tokio::test]
async fn token_excludes_later_dead_letters() {
    let scenario = Scenario::with_dead_letters("token-exact", 40).await;
    scenario.create_replay("plan", json!({})).await;
    let token = scenario.until_previewed("plan").await.token;
    scenario.clients.produce("token-exact", 25, 2).await;
    scenario.reject_until(65).await;

    scenario.start_consumer(accept()).await;
    scenario
        .patch_replay("plan", json!({"action": "Replay", "previewToken": token}))
        .await;
    let (reason, status) = scenario.until_finished("plan").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let sent = scenario
        .replayed("token-exact", "plan", "read_committed")
        .await;
    let mut expected: Vec<_> = (0..40)
        .map(|offset| format!("dlq.token-exact-0@{offset}"))
        .collect();
    expected.sort();
    assert_eq!(sent, expected);

    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed("token-exact", "rest", "read_committed")
            .await
            .len(),
        25
    );
}

#[tokio::test]
async fn another_objects_token_works_and_an_unknown_one_fails() {
    let scenario = Scenario::with_dead_letters("token-quoted", 10).await;
    scenario
        .create_replay("plan", json!({"selection": {"limit": 3}}))
        .await;
    let token = scenario.until_previewed("plan").await.token;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "unknown",
            json!({"action": "Replay", "previewToken": "pv1-00000000000000000000000000000000"}),
        )
        .await;
    assert_eq!(scenario.until_finished("unknown").await.0, "TokenUnknown");
    scenario
        .create_replay(
            "quoting",
            json!({"action": "Replay", "previewToken": token}),
        )
        .await;
    assert_eq!(scenario.until_finished("quoting").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed("token-quoted", "quoting", "read_committed")
            .await
            .len(),
        3
    );
    // The previewed messages have now been replayed, so the token no longer matches what is open.
    scenario.start_replay("plan", json!({})).await;
    assert_eq!(scenario.until_finished("plan").await.0, "SelectionChanged");
    assert!(
        scenario
            .replayed("token-quoted", "plan", "read_uncommitted")
            .await
            .is_empty()
    );
}

#[tokio::test]
async fn deleting_the_quoted_preview_invalidates_its_token() {
    let scenario = Scenario::with_dead_letters("token-deleted", 10).await;
    scenario
        .create_replay("plan", json!({"selection": {"limit": 3}}))
        .await;
    let token = scenario.until_previewed("plan").await.token;
    scenario
        .create_replay(
            "quoting",
            json!({"action": "Replay", "previewToken": token, "suspend": true}),
        )
        .await;
    let preview = scenario.until_previewed("quoting").await;
    assert_eq!(
        (preview.messages, preview.quotes.as_deref()),
        (3, Some("plan"))
    );
    delete_and_wait(&scenario, "plan").await;
    scenario
        .patch_replay("quoting", json!({"suspend": false}))
        .await;
    let (reason, status) = scenario.until_finished("quoting").await;
    assert_eq!(reason, "TokenUnknown", "{}", message(&status));
    assert!(
        message(&status).contains("DLQReplay plan, whose preview this one quotes, was deleted"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn recreated_partial_replay_reports_the_remainder() {
    let scenario = Scenario::with_dead_letters("token-part", 40).await;
    scenario.start_consumer(accept()).await;
    let slow = json!({"action": "Replay", "messagesPerSecond": 2});
    scenario.create_replay("part", slow.clone()).await;
    scenario.until_sent("part", 2).await;
    scenario
        .replays()
        .delete("part", &Default::default())
        .await
        .expect("the deletion is accepted");
    until(
        "the Cancelled Event",
        || scenario.events("Cancelled"),
        |events| !events.is_empty(),
    )
    .await;
    scenario.create_replay("part", slow).await;
    let (reason, status) = scenario.until_finished("part").await;
    assert_eq!(reason, "Cancelled", "{}", message(&status));
    assert!(
        message(&status).contains("has already run") && message(&status).contains("untouched"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn replay_recreated_from_the_same_manifest_sends_nothing() {
    let name = "token-recreated";
    let scenario = Scenario::with_dead_letters(name, 5).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("once", json!({"action": "Replay"}))
        .await;
    let (reason, first) = scenario.until_finished("once").await;
    assert_eq!(reason, "AllSettled");
    let ended = first.completion_time.expect("an end time").0;
    delete_and_wait(&scenario, "once").await;
    scenario.clients.stop_share_consumer(name).await;
    scenario.clients.produce(name, 4, 2).await;
    scenario
        .clients
        .start_share_consumer("again", name, name, reject())
        .await;
    until(
        "new dead letters",
        || scenario.dead_letters(),
        |records| records.len() == 9,
    )
    .await;
    let second = async || jiff::Timestamp::now().as_second();
    until("a later second", second, |now| *now > ended.as_second()).await;
    scenario
        .create_replay("once", json!({"action": "Replay"}))
        .await;
    let (reason, recreated) = scenario.until_finished("once").await;
    assert_eq!(reason, "AlreadyReplayed");
    let shown = recreated.completion_time.expect("an end time").0;
    let started = recreated.start_time.expect("a start time").0;
    let previewed = first.preview.expect("a preview").taken_at.0;
    let times = [previewed, started, shown, ended];
    assert!(times.is_sorted(), "{times:?}");
    assert_eq!(
        scenario
            .replayed(name, "once", "read_uncommitted")
            .await
            .len(),
        5
    );

    // A token from a new preview makes it a new request, even under the same name.
    delete_and_wait(&scenario, "once").await;
    scenario.clients.stop_share_consumer("again").await;
    scenario.start_consumer(accept()).await;
    scenario.create_replay("once", json!({})).await;
    let token = scenario.until_previewed("once").await.token;
    scenario
        .patch_replay("once", json!({"action": "Replay", "previewToken": token}))
        .await;
    assert_eq!(scenario.until_finished("once").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed(name, "once", "read_uncommitted")
            .await
            .len(),
        9
    );
}

/// An application's producer can put each dead letter of a record in another partition.
#[tokio::test]
async fn duplicates_in_several_partitions_keep_one_token() {
    let name = "token-partitions";
    let scenario = Scenario::start(name)
        .await
        .add_dead_letters(1, json!({"topic": {"partitions": 6}}))
        .await;
    scenario.clients.produce(name, 20, 1).await;
    let mut records = Vec::new();
    for partition in 0..6 {
        for offset in 1..20 {
            records.push(forged_dead_letter(
                name,
                name,
                0,
                offset,
                json!({"partition": partition}),
            ));
        }
    }
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;

    let first = preview(&scenario, "first", json!({})).await;
    assert_eq!(first.messages, 20);
    for number in 0..8 {
        let again = preview(&scenario, &format!("again-{number}"), json!({})).await;
        assert_eq!(again.token, first.token);
    }
}
