//! Previews and replays on ordinary clusters, of specs as people type them.

mod groups;
mod records;
mod selections;

use crate::support::{Story, message};
use redrive::api::{DLQReplayStatus, Preview, Problem, ProblemType};
use serde_json::{Value, json};

fn problem(preview: &Preview, of: ProblemType) -> &Problem {
    let found = preview.problems.iter().find(|problem| problem.type_ == of);
    found.unwrap_or_else(|| panic!("no {of}: {}", preview.summary))
}

fn blocks(preview: &Preview) -> bool {
    preview.problems.iter().any(|problem| problem.blocking)
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[track_caller]
fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

/// A queue that is Ready, and empty.
async fn declared(name: &str) -> Story {
    let story = Story::begin(name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    story
}

async fn produce(story: &Story, records: Value) {
    story.clients.ask("produce", json!({"topic": story.name, "records": records})).await;
}

async fn preview(story: &Story, name: &str, spec: Value) -> Preview {
    story.create_replay(name, spec).await;
    story.previewed(name).await
}

/// Starts a preview.
async fn assert_ends_as(story: &Story, name: &str, expected: &str) -> DLQReplayStatus {
    story.patch_replay(name, json!({"action": "Replay"})).await;
    let (reason, status) = story.finished(name).await;
    assert_eq!(reason, expected, "{}", message(&status));
    status
}
