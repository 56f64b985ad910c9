//! Incidents in which the user does nothing but follow the plugin's output.

use super::replaying::{replay_names, set_up, times_sent};
use super::user::{User, assert_contains, contains_phrase, suggested_command};
use crate::replay::messages::with_received_messages;
use crate::support::{Scenario, accept, base64, until};
use serde_json::{Value, json};

fn reject_keys(keys: &[&str]) -> Value {
    let rules: Value = keys
        .iter()
        .map(|key| json!({"then": "REJECT", "key": base64(key)}))
        .collect();
    json!({"default": "ACCEPT", "rules": rules})
}

async fn delete_source_records(scenario: &Scenario, before: i64) {
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": scenario.name, "partition": 0, "before": before}),
        )
        .await;
}

#[tokio::test]
async fn malformed_messages_are_tolerated_and_dismissed() {
    let (scenario, user) = set_up("kr-poison", 40).await;
    scenario.start_consumer(reject_keys(&["k29", "k35"])).await;
    let stopped = user.run("replay kr-poison --yes", 2).await;
    let first = replay_names(&scenario).await.remove(0);
    assert_contains(
        &stopped,
        &["Stopped: 29 processed, 1 failed again, 10 not sent."],
    );
    let rest = suggested_command(&stopped, "rest");
    assert_contains(rest, &["--skip-returned --tolerate"]);

    let finished = user.run(&format!("{rest} --yes"), 0).await;
    assert_contains(
        &finished,
        &[
            "1 other message is still open.",
            "Done: 9 processed, 1 failed again. kr-poison-0@35 rejected",
        ],
    );
    user.expect_output(
        "message kr-poison kr-poison-0@35",
        0,
        &[
            "0@41 (failed again): from kr-poison-0@35, replayed as kr-poison-0@",
            "ago) First failed, on delivery",
        ],
    )
    .await;
    let stopped = user.run(&format!("status {first}"), 2).await;
    assert_contains(&stopped, &["has since taken over all but 1"]);

    for output in [&finished, &stopped] {
        user.expect_output(
            &format!("{} --yes", suggested_command(output, "dismiss")),
            0,
            &["1 of 1 dismissed."],
        )
        .await;
    }
    let ended = user.run(&format!("status {first}"), 2).await;
    assert_contains(&ended, &["has since taken over what this one left"]);
    assert!(!ended.contains("redrive rest"), "{ended}");
    let status = scenario
        .until_replay(&first, "its successor", |status| {
            status.continued_by.is_some()
        })
        .await
        .status;
    let conditions = json!(status.expect("a status").conditions).to_string();
    assert!(
        conditions.contains("has since taken over") && !conditions.contains("redrive rest"),
        "{conditions}"
    );
    user.expect_output("show kr-poison", 0, &["Nothing is open in kr-poison."])
        .await;
    assert_eq!(times_sent(&scenario, 40).await, [1; 40]);
}

#[tokio::test]
async fn advice_after_a_second_stop_covers_the_first() {
    let (scenario, user) = set_up("kr-twice", 40).await;
    scenario
        .start_consumer(
            json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "key": base64("k0")}]}),
        )
        .await;
    let mut terminal = user.run_on_terminal("replay kr-twice");
    for prompt in ["? [y/N", "the other 30? [y/N]"] {
        terminal.wait_for(prompt).await;
        terminal.press("y\n");
    }
    let screen = terminal.wait_for_exit(2).await;

    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    for line in screen.lines().filter(|line| line.contains("redrive rest")) {
        user.run(&format!("{} --yes", suggested_command(line, "rest")), 0)
            .await;
    }
    user.expect_output("show kr-twice", 0, &["Nothing is open in kr-twice."])
        .await;
    assert_eq!(scenario.clients.accepted(&scenario.name).await.len(), 40);
}

#[tokio::test]
async fn source_addresses_select_the_logged_message() {
    let (scenario, user) = set_up("kr-address", 1).await;
    // Five records succeed, so that source offsets and dead-letter offsets differ.
    scenario.clients.produce(&scenario.name, 12, 1).await;
    scenario
        .start_consumer(
            json!({"default": "REJECT", "rules": [{"then": "ACCEPT", "offsets": "1-5"}]}),
        )
        .await;
    until(
        "the dead letters",
        || scenario.dead_letters(),
        |records| records.len() == 8,
    )
    .await;
    for (filter, expected) in [
        ("--message kr-address-0@6", "0@1"),
        ("--message dlq.kr-address-0@6", "0@6"),
        (
            "--message 0@0,kr-address-0@6-8,dlq.kr-address-0@7 --exclude \
             kr-address-0@7,dlq.kr-address-0@1",
            "0@7 0@3 0@0",
        ),
    ] {
        let listed = user
            .run(&format!("messages kr-address {filter} -o name 2>notes"), 0)
            .await;
        assert_eq!(listed.trim().replace('\n', " "), expected, "{filter}");
    }
    user.expect_output(
        "message kr-address kr-address-0@3",
        1,
        &["no dead letter for kr-address-0@3"],
    )
    .await;
    let mistyped = "kr-address --message 0@1 0@99 kr-address-0@3 kr-address-0@5";
    user.expect_output(
        &format!("messages {mistyped}"),
        0,
        &["No message matches 0@99, kr-address-0@3, kr-address-0@5."],
    )
    .await;
    user.expect_output(
        &format!("preview {mistyped}"),
        0,
        &["matches 0@99.", "for kr-address-0@3 or kr-address-0@5"],
    )
    .await;

    // A confused address shows which message it really is, and an empty one selects nothing.
    user.expect_output(
        "dismiss kr-address --message 0@6",
        1,
        &["kr-address-0@11 rejected k10"],
    )
    .await;
    user.run("dismiss kr-address --message '' --yes", 1).await;
    let mut terminal = user.run_on_terminal("dismiss kr-address --message kr-address-0@6");
    terminal
        .wait_for("kr-address-0@6 rejected k5 v5 7 other messages are still open.")
        .await;
    terminal.wait_for("[y/N]").await;
    terminal.press("y\n");
    terminal.wait_for_exit(0).await;
    assert_eq!(
        user.json("message kr-address kr-address-0@6", 0).await["message"]["state"],
        "Dismissed"
    );
}

#[tokio::test]
async fn skipped_messages_stay_open_until_sent_again() {
    let (scenario, user) = set_up("kr-skipped", 5).await;
    scenario
        .create_replay(
            "unread",
            json!({"action": "Replay", "strategy": "AllAtOnce"}),
        )
        .await;
    scenario.until_sent("unread", 5).await;
    let skip =
        json!({"group": scenario.name, "topic": scenario.name, "partition": 0, "offset": 10});
    scenario.clients.request("alterShareOffsets", skip).await;
    let ended = user.run("status unread --watch", 5).await;
    assert_contains(
        &ended,
        &[
            "Needs attention:",
            "5 messages are unconfirmed.",
            "messages kr-skipped --unconfirmed",
        ],
    );
    user.expect_output(
        "show kr-skipped",
        0,
        &["5 open in kr-skipped.", "5 open messages are unconfirmed"],
    )
    .await;
    user.expect_output("", 0, &["kr-skipped needs attention: 5 unconfirmed"])
        .await;

    scenario.start_consumer(accept()).await;
    user.expect_output(
        &format!("{} --yes", suggested_command(&ended, "rest")),
        0,
        &["Done: 5 processed."],
    )
    .await;
    assert!(!user.run("status unread", 5).await.contains("--unconfirmed"));
}

#[tokio::test]
async fn newer_and_lost_messages_are_counted() {
    let (scenario, user) = set_up("kr-counts", 12).await;
    user.expect_output(
        "show kr-counts",
        0,
        &["12 open in kr-counts.", "12 rejected"],
    )
    .await;
    scenario
        .create_replay("stopped", json!({"action": "Replay"}))
        .await;
    scenario.reject_until(22).await;
    scenario.until_finished("stopped").await;
    scenario.clients.produce(&scenario.name, 7, 1).await;
    scenario.reject_until(29).await;
    scenario.start_consumer(accept()).await;
    let rest = user.run("rest stopped --yes", 0).await;
    assert_contains(
        &rest,
        &["7 other messages are still open. The newest of these failed"],
    );
    assert_contains(
        &rest,
        &["Done: 12 processed. 7 other messages are still open."],
    );

    // The seven newer messages are at offsets 22 to 28, after the ten replayed ones.
    delete_source_records(&scenario, 25).await;
    let has_lost = |output: &String| contains_phrase(output, "3 messages are lost");
    let queue = until(
        "the lost messages",
        || user.run("show kr-counts", 0),
        has_lost,
    )
    .await;
    assert_contains(
        &queue,
        &[
            "7 open in kr-counts.",
            "may delete the first one from kr-counts",
            "copyRecords",
        ],
    );
    user.expect_output(
        &format!("{} --yes", suggested_command(&queue, "dismiss")),
        0,
        &["3 of 3 dismissed."],
    )
    .await;
    assert_eq!(user.json("", 0).await["items"][0]["open"], 4);
}

#[tokio::test]
async fn messages_received_through_another_group_are_offered_for_dismissal() {
    let (_scenario, other) = with_received_messages("kr-received").await;
    let user = User::in_namespace("kr-received").await;
    let preview = user
        .run(
            &format!("preview {other} --unconfirmed --allow-reader kr-received"),
            0,
        )
        .await;
    assert_contains(
        &preview,
        &["has received 2 of these messages", "kr-received/mail"],
    );
    user.expect_output(
        &format!("{} --yes", suggested_command(&preview, "dismiss")),
        0,
        &["2 of 2 dismissed."],
    )
    .await;
    let preview = user
        .run(&format!("preview {other} --allow-reader kr-received"), 0)
        .await;
    assert!(!contains_phrase(&preview, "has received"), "{preview}");
    user.expect_output(
        &format!("show {other}"),
        0,
        &[&format!("1 open in {other}.")],
    )
    .await;
}
