//! `find` and a message's history, for both kinds of queue.

use super::user::{User, assert_contains, suggested_command};
use crate::compat::dashboard::Dashboard;
use crate::compat::queue::Queue;
use crate::support::Scenario;
use redrive::api::QueueKind;
use serde_json::{Value, json};

fn events(answer: &Value) -> Vec<String> {
    let text = |entry: &Value, field| entry[field].as_str().unwrap_or_default().to_owned();
    let history = answer["history"].as_array().expect("a history");
    history
        .iter()
        .map(|entry| text(entry, "event") + &text(entry, "outcome"))
        .collect()
}

async fn assert_message_is_followed(name: &str, kind: QueueKind) {
    let queue = Queue::start(name, kind).await;
    queue.fill(3, 0).await;
    let user = User::in_namespace(name).await;
    let origin = format!("{name}-0@1");
    user.expect_output(
        "find id-1",
        0,
        &[
            "QUEUE MESSAGE FAILED NOW",
            &format!("{name} {origin}"),
            "ago open",
        ],
    )
    .await;
    user.expect_output(
        "find id-9",
        0,
        &[
            "Searched 1 of 1 queue, 3 dead letters.",
            "No failed message matches",
        ],
    )
    .await;
    user.expect_output(
        "find id --limit 2",
        0,
        &["at its limit of matches, before the oldest 1 dead letter"],
    )
    .await;
    user.expect_output("find", 1, &["Specify a text to find"])
        .await;

    queue
        .with_one_failure(user.run(&format!("replay {name} --message {origin} --yes"), 2))
        .await;
    queue.until_committed().await;
    let found = user.json("find id-1", 0).await;
    assert_eq!(
        (
            found["items"].as_array().map(Vec::len),
            &found["unsearched"]
        ),
        (Some(1), &json!([]))
    );
    user.expect_output("find k1", 0, &["open, failed again once key: k1"])
        .await;
    user.expect_output("find k1 --no-headers", 0, &["open, returned once"])
        .await;
    // Only the dead-letter topic has the second failure.
    assert_eq!(
        events(&user.json(&format!("message {name} 0@1"), 0).await),
        ["Failed", "SentReturned", "Failed"]
    );

    user.run(
        &format!("dismiss {name} --message {origin} --reason '<b>by hand' --yes"),
        0,
    )
    .await;
    user.expect_output("find k1", 0, &["dismissed", "ago: \"<b>by hand\""])
        .await;
    let page = Dashboard::local(name)
        .await
        .page(&format!("/find/results?namespace={name}&contains=k1"))
        .await;
    assert_contains(
        &page,
        &[&origin, "by hand", "open=0%403", "Searched 1 of 1 queue"],
    );
    assert!(!page.contains("<b>by hand"), "{page}");
    user.run(&format!("reopen {name} --message {origin} --yes"), 0)
        .await;
    user.run(
        &format!("replay {name} --message {origin} --edit '.currency = \"CHF\"' --yes"),
        0,
    )
    .await;

    let found = user.run("find id-1", 0).await;
    let last = queue
        .source_records()
        .await
        .pop()
        .expect("the replayed record")
        .offset;
    assert_contains(
        &found,
        &[
            "ago processed",
            &format!("ago, as {name}-0@{last} ({name}-"),
        ],
    );
    assert_eq!(
        found.lines().filter(|line| line.starts_with(name)).count(),
        1,
        "{found}"
    );
    let history = suggested_command(&found, "message");
    user.expect_output(
        history,
        0,
        &[
            "First failed",
            "ago) Reopened",
            "with an edit (1 rule",
            "It was processed.",
        ],
    )
    .await;
    for address in ["0@1", "0@3"] {
        let expected = [
            "Failed",
            "SentReturned",
            "Failed",
            "Dismissed",
            "Reopened",
            "SentProcessed",
        ];
        assert_eq!(
            events(&user.json(&format!("message {name} {address}"), 0).await),
            expected
        );
    }
    user.expect_output(
        &format!("messages {name} --state replayed"),
        0,
        &["processed", "and failed again"],
    )
    .await;

    // Another group's progress on another topic proves nothing about this one.
    let scratch = format!("{name}-scratch");
    queue
        .scenario
        .clients
        .create_topic(&scratch, 1, json!({}))
        .await;
    user.run(
        &format!("replay {name} --message 0@2 --to {scratch} --strategy all-at-once --yes"),
        0,
    )
    .await;
    user.expect_output("find id-2", 0, &["ago open"]).await;
    assert_eq!(
        events(&user.json(&format!("message {name} 0@2"), 0).await),
        ["Failed", "SentUnknown"]
    );
}

#[tokio::test]
async fn message_is_followed_to_its_end_in_a_share_group() {
    assert_message_is_followed("kr-find", QueueKind::ShareGroupDLQ).await;
}

#[tokio::test]
async fn message_is_followed_to_its_end_in_a_consumer_group() {
    assert_message_is_followed("kr-find-group", QueueKind::ConsumerGroupDLQ).await;
}

#[tokio::test]
async fn whole_value_comes_before_more_partial_matches_than_the_limit() {
    let _scenario = Scenario::with_one_partition("kr-whole", 130).await;
    let found = User::in_namespace("kr-whole").await.run("find v1", 0).await;
    assert_contains(
        &found,
        &[
            "NOW kr-whole kr-whole-0@1 ",
            "open v1 kr-whole kr-whole-0@129",
            "leaves out 21 more",
        ],
    );
    assert_eq!(
        suggested_command(&found, "message"),
        "message kr-whole kr-whole-0@1"
    );
}
