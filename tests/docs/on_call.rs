//! The commands that alerts, their pages and the operator's messages name for a queue and its replay.

use super::printed::commands;
use crate::plugin::user::User;
use crate::support::{Story, accept};

const NAME: &str = "printed";

pub const STEERING: &[&str] = &[
    "text: kubectl redrive pause ",
    "text: kubectl redrive resume ",
    "text: kubectl patch dlqreplay ",
    "text: kubectl redrive pace ",
    "text: kubectl redrive cancel ",
];

pub const AFTERWARDS: &[&str] = &[
    "text: kubectl redrive (-n|messages|show|log|version)",
    "text: kubectl redrive rest ",
    "text: kubectl redrive replay ",
    "text: kubectl (-n shop )?(get|describe|explain|edit) ",
    "text: kubectl -n shop annotate .*/orphan=",
];

const BLANKS: [(&str, &str); 8] = [
    ("dlqreplay orders", "dlqreplay running"),
    ("{{", "{"),
    ("}}", "}"),
    ("shop", NAME),
    ("orders", NAME),
    ("NAME", NAME),
    ("{controller}", "sharegroupdlq"),
    ("{CONTROLLER}", "sharegroupdlq"),
];

#[tokio::test]
async fn a_replay_is_steered_and_a_queue_looked_at_as_printed() {
    let (story, user) = (Story::with_one_partition(NAME, 30).await, User::of(NAME).await);
    // Without a consumer it stays at its first step, however long the commands take.
    story.create_replay("running", serde_json::json!({"action": "Replay"})).await;
    story.until_sent("running", 10).await;
    for command in commands(STEERING, &BLANKS) {
        user.shell(&command, 0).await;
    }
    assert_eq!(story.finished("running").await.0, "Cancelled");
    story.start_consumer(accept()).await;
    for command in commands(AFTERWARDS, &BLANKS) {
        let yes = if command.contains("redrive rest ") || command.contains("redrive replay ") { " --yes" } else { "" };
        user.shell(&format!("EDITOR=true {command}{yes}"), 0).await;
    }
    story.clients.stop_share_consumer(NAME).await;
    assert_eq!(story.clients.read(NAME, "read_committed").await.len(), 60);
}
