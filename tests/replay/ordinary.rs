//! Previews and replays under everyday conditions: other applications' groups and producers, and
//! handwritten specs.

mod groups;
mod records;
mod selections;

use crate::support::{Scenario, message};
use redrive::api::{DLQReplayStatus, Preview, Problem, ProblemKind};
use serde_json::{Value, json};

fn problem(preview: &Preview, kind: ProblemKind) -> &Problem {
    let problem = preview.problems.iter().find(|problem| problem.is(kind));
    problem.unwrap_or_else(|| panic!("no {kind:?} problem: {}", preview.summary))
}

fn is_blocked(preview: &Preview) -> bool {
    preview.problems.iter().any(|problem| problem.blocking)
}

fn now_millis() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

/// Sets up a Ready ShareGroupDLQ that has no dead letters.
async fn empty_queue(name: &str) -> Scenario {
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
}

async fn produce(scenario: &Scenario, records: Value) {
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": records}),
        )
        .await;
}

async fn preview(scenario: &Scenario, name: &str, spec: Value) -> Preview {
    scenario.create_replay(name, spec).await;
    scenario.until_previewed(name).await
}

/// Starts an existing preview and asserts that the replay finishes with the expected reason.
async fn replay_expecting(scenario: &Scenario, name: &str, expected: &str) -> DLQReplayStatus {
    scenario.start_replay(name, json!({})).await;
    let (reason, status) = scenario.until_finished(name).await;
    assert_eq!(reason, expected, "{}", message(&status));
    status
}
