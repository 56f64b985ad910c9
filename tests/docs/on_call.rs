//! Runs the commands that alerts, runbooks, incident guides and status messages suggest for a queue
//! and its replay.

use super::extract::commands;
use crate::plugin::user::User;
use crate::support::{Scenario, accept};

const NAME: &str = "printed";

pub const DURING_REPLAY: &[&str] = &[
    "text: kubectl redrive pause ",
    "text: kubectl redrive resume ",
    "text: kubectl patch dlqreplay ",
    "text: kubectl redrive rate ",
    "text: kubectl redrive cancel ",
];

pub const AFTER_REPLAY: &[&str] = &[
    "text: kubectl redrive (-n|messages|show|why|log|version)",
    "text: kubectl redrive replay ",
    "text: kubectl redrive dismiss orders --message ",
    "docs/how-to/(why|poison-messages|unconfirmed-messages).md: kubectl redrive ",
    "text: kubectl (-n shop )?(get|describe|explain|edit) ",
    "text: kubectl -n shop annotate .*/orphan=",
];

const SUBSTITUTIONS: [(&str, &str); 13] = [
    ("orders-first", "running"),
    ("-1@81", "-0@8"),
    ("dlqreplay orders", "dlqreplay running"),
    ("{{", "{"),
    ("}}", "}"),
    ("shop", NAME),
    ("orders", NAME),
    ("billing", NAME),
    ("QUEUE_NAME", NAME),
    ("QUEUE_KIND", "sharegroupdlq"),
    ("NAME", NAME),
    ("{controller}", "sharegroupdlq"),
    ("{CONTROLLER}", "sharegroupdlq"),
];

#[tokio::test]
async fn documented_on_call_commands_succeed() {
    let scenario = Scenario::with_one_partition(NAME, 30).await;
    let user = User::in_namespace(NAME).await;
    // Without a consumer, the replay stays at its first step, however long the commands take.
    scenario
        .create_replay("running", serde_json::json!({"action": "Replay"}))
        .await;
    scenario.until_sent("running", 1).await;
    for command in commands(DURING_REPLAY, &SUBSTITUTIONS) {
        user.shell(&command, 0).await;
    }
    assert_eq!(scenario.until_finished("running").await.0, "Cancelled");
    scenario.start_consumer(accept()).await;
    for command in commands(AFTER_REPLAY, &SUBSTITUTIONS) {
        // A status message appends the tolerance to its command at run time.
        let tolerance = if command.ends_with(" --tolerate") {
            " 5%"
        } else {
            ""
        };
        let prompts = ["rest", "replay", "dismiss"]
            .iter()
            .any(|verb| command.contains(&format!("redrive {verb} ")));
        let yes = if prompts && !command.contains("--yes") {
            " --yes"
        } else {
            ""
        };
        user.shell(&format!("EDITOR=true {command}{tolerance}{yes}"), 0)
            .await;
    }
    scenario.clients.stop_share_consumer(NAME).await;
    assert_eq!(
        scenario.clients.read(NAME, "read_committed").await.len(),
        60
    );
}
