//! A replay with a preview token sends exactly the messages that the preview showed.

mod left_out;

use crate::support::{Story, accept, message, reject, until};
use serde_json::json;

async fn delete_and_wait(story: &Story, name: &str) {
    story.replays().delete(name, &Default::default()).await.expect("the deletion is accepted");
    let is_gone = || async { story.replays().get_opt(name).await.expect("a response").is_none() };
    until("the DLQReplay's deletion", is_gone, |is_gone| *is_gone).await;
}

#[tokio::test]
async fn token_excludes_later_dead_letters() {
    let story = Story::with_dead_letters("token-exact", 40).await;
    story.create_replay("plan", json!({})).await;
    let token = story.previewed("plan").await.token;
    story.clients.produce("token-exact", 25, 2).await;
    story.reject_until(65).await;

    story.start_consumer(accept()).await;
    story.patch_replay("plan", json!({"action": "Replay", "previewToken": token})).await;
    let (reason, status) = story.finished("plan").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let sent = story.replayed("token-exact", "plan", "read_committed").await;
    let mut expected: Vec<_> = (0..40).map(|offset| format!("dlq.token-exact-0@{offset}")).collect();
    expected.sort();
    assert_eq!(sent, expected);

    story.create_replay("rest", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("rest").await.0, "AllSettled");
    assert_eq!(story.replayed("token-exact", "rest", "read_committed").await.len(), 25);
}

#[tokio::test]
async fn another_objects_token_works_and_an_unknown_one_fails() {
    let story = Story::with_dead_letters("token-quoted", 10).await;
    story.create_replay("plan", json!({"selection": {"limit": 3}})).await;
    let token = story.previewed("plan").await.token;
    story.start_consumer(accept()).await;
    story
        .create_replay("unknown", json!({"action": "Replay", "previewToken": "pv1-00000000000000000000000000000000"}))
        .await;
    assert_eq!(story.finished("unknown").await.0, "TokenUnknown");
    story.create_replay("quoting", json!({"action": "Replay", "previewToken": token})).await;
    assert_eq!(story.finished("quoting").await.0, "AllSettled");
    assert_eq!(story.replayed("token-quoted", "quoting", "read_committed").await.len(), 3);
    // The previewed messages have now been replayed, so the token no longer matches what is open.
    story.patch_replay("plan", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("plan").await.0, "SelectionChanged");
    assert!(story.replayed("token-quoted", "plan", "read_uncommitted").await.is_empty());
}

#[tokio::test]
async fn deleting_the_quoted_preview_invalidates_its_token() {
    let story = Story::with_dead_letters("token-deleted", 10).await;
    story.create_replay("plan", json!({"selection": {"limit": 3}})).await;
    let token = story.previewed("plan").await.token;
    story.create_replay("quoting", json!({"action": "Replay", "previewToken": token, "suspend": true})).await;
    let preview = story.previewed("quoting").await;
    assert_eq!((preview.messages, preview.quotes.as_deref()), (3, Some("plan")));
    delete_and_wait(&story, "plan").await;
    story.patch_replay("quoting", json!({"suspend": false})).await;
    let (reason, status) = story.finished("quoting").await;
    assert_eq!(reason, "TokenUnknown", "{}", message(&status));
    assert!(
        message(&status).contains("DLQReplay plan, whose preview this one quotes, was deleted"),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn recreated_partial_replay_reports_the_remainder() {
    let story = Story::with_dead_letters("token-part", 40).await;
    story.start_consumer(accept()).await;
    let slow = json!({"action": "Replay", "messagesPerSecond": 2});
    story.create_replay("part", slow.clone()).await;
    story.until_sent("part", 2).await;
    story.replays().delete("part", &Default::default()).await.expect("the deletion is accepted");
    until("the Cancelled Event", || story.events("Cancelled"), |events| !events.is_empty()).await;
    story.create_replay("part", slow).await;
    let (reason, status) = story.finished("part").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(message(&status).contains("has already run, and left"), "{}", message(&status));
}

#[tokio::test]
async fn replay_recreated_from_the_same_manifest_sends_nothing() {
    let name = "token-recreated";
    let story = Story::with_dead_letters(name, 5).await;
    story.start_consumer(accept()).await;
    story.create_replay("once", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("once").await.0, "AllSettled");
    delete_and_wait(&story, "once").await;
    story.clients.stop_share_consumer(name).await;
    story.clients.produce(name, 4, 2).await;
    story.clients.start_share_consumer("again", name, name, reject()).await;
    until("new dead letters", || story.dead_letters(), |records| records.len() == 9).await;
    story.create_replay("once", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("once").await.0, "AlreadyReplayed");
    assert_eq!(story.replayed(name, "once", "read_uncommitted").await.len(), 5);

    // A token from a new preview makes it a new request, even under the same name.
    delete_and_wait(&story, "once").await;
    story.clients.stop_share_consumer("again").await;
    story.start_consumer(accept()).await;
    story.create_replay("once", json!({})).await;
    let token = story.previewed("once").await.token;
    story.patch_replay("once", json!({"action": "Replay", "previewToken": token})).await;
    assert_eq!(story.finished("once").await.0, "AllSettled");
    assert_eq!(story.replayed(name, "once", "read_uncommitted").await.len(), 9);
}
