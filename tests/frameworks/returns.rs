//! A replayed message that fails again stops the replay and stays open, wherever its dead letter
//! lands and whatever that lacks.

use super::incident::{FAILED, Incident, ORDERS};
use super::{ReplayTotals, counts};
use crate::plugin::user::{User, assert_contains, suggested_command};
use crate::support::frameworks::JavaApplication;
use crate::support::{GroupScenario, message, until};
use serde_json::{Value, json};

const STOPPED: &str = "Stopped: 1 failed again";

async fn start(name: &str, settings: &[(&str, &str)], queue: Value) -> (Incident, User) {
    let incident =
        Incident::start(GroupScenario::start(name).await, "spring", settings, None).await;
    incident.scenario.apply_queue(queue).await;
    incident.scenario.until_open(FAILED).await;
    (incident, User::in_namespace(name).await)
}

fn without_headers(copy: &str) -> Value {
    json!({"format": "Custom", "custom": {"copy": copy, "commit": "AfterDeadLetter"}, "commitIntervalSeconds": 0})
}

/// Runs the `rest` command that a stopped replay printed.
async fn follow_rest(user: &User, stopped: &str) -> String {
    user.run(&format!("{} --yes", suggested_command(stopped, "rest")), 0)
        .await
}

#[tokio::test]
async fn routed_failure_is_open_in_exactly_one_queue() {
    let name = "fw-routing";
    let (incident, user) = start(
        name,
        &[("style", "routing")],
        json!({"format": "SpringRetryTopics"}),
    )
    .await;
    let scenario = &incident.scenario;
    let fatal = format!("{name}-fatal-dlt");

    let status = scenario
        .replay("undeclared", json!({}), "MessagesReturned")
        .await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 1,
            settled: 0,
            returned: 1
        }
    );
    let returned = &status.returned[0];
    assert_eq!(
        (
            returned.topic.as_ref(),
            returned.taken_back,
            returned.message.as_str()
        ),
        (Some(&fatal), true, "")
    );
    scenario.until_open(FAILED).await;

    // A queue that is declared afterward does not get the message too.
    scenario
        .apply_named_queue(
            "fatal",
            json!({"format": "SpringRetryTopics", "topic": {"name": fatal}}),
        )
        .await;
    scenario.until_open_in("fatal", 0).await;
    scenario.until_committed().await;
    let stopped = user.run("rest undeclared --returned --yes", 2).await;
    assert_contains(
        &stopped,
        &[STOPPED, "belongs to ConsumerGroupDLQ fatal now"],
    );
    user.expect_output(
        suggested_command(&stopped, "message"),
        0,
        &["ArithmeticException"],
    )
    .await;
    scenario.until_open_in("fatal", 1).await;
    scenario.until_open(FAILED - 1).await;

    // The third attempt fails into the first topic again.
    scenario.until_committed().await;
    user.expect_output("replay fatal --yes", 2, &[STOPPED])
        .await;
    scenario.until_open_in("fatal", 0).await;
    scenario.until_open(FAILED).await;
    assert_eq!(
        scenario
            .preview("attempts", json!({"selection": {"minAttempts": 3}}))
            .await
            .messages,
        1
    );

    incident.application.fix();
    scenario.until_committed().await;
    user.expect_output(&format!("replay {name} --yes"), 0, &["Done: 4 processed."])
        .await;
    incident.assert_resolved(3 + FAILED).await;
}

#[tokio::test]
async fn failure_on_another_target_is_seen_in_a_topic_that_appears_later() {
    let name = "fw-second";
    let target = format!("{name}.retry");
    let scenario = GroupScenario::start(name).await;
    scenario
        .base
        .clients
        .create_topic(&target, 2, json!({}))
        .await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[("topic", &format!("{name},{target}"))],
        None,
    )
    .await;
    let Incident {
        scenario,
        application,
        ..
    } = &incident;
    scenario.apply_queue(json!({})).await;
    scenario.until_open(FAILED).await;

    scenario
        .create_replay(
            "try",
            json!({"action": "Replay", "target": {"topic": target}}),
        )
        .await;
    scenario.base.until_sent("try", 1).await;
    scenario
        .base
        .clients
        .create_topic(&format!("{target}-dlt"), 2, json!({}))
        .await;
    scenario.base.until_finished("try").await;
    let user = User::in_namespace(name).await;
    let stopped = user.run("status try", 2).await;
    assert_contains(
        &stopped,
        &[STOPPED, "fw-second.retry-dlt is back in this queue"],
    );
    assert!(!stopped.contains("To close them"), "{stopped}");
    scenario.until_open(FAILED).await;

    application.fix();
    assert_contains(
        &follow_rest(&user, &stopped).await,
        &["No failure seen in fw-second-dlt, fw-second.retry-dlt."],
    );
    assert_eq!(application.processed(), Vec::from_iter(0..ORDERS));
    scenario.until_open(0).await;
}

#[tokio::test]
async fn failure_of_a_renamed_group_stays_open() {
    let name = "fw-renamed";
    let (
        Incident {
            scenario,
            application,
            ..
        },
        user,
    ) = start(name, &[], json!({})).await;
    drop(application);
    let group = "fw-renamed-v2";
    for partition in 0..2 {
        let commit =
            json!({"group": group, "topic": name, "partition": partition, "offset": ORDERS / 2});
        scenario
            .base
            .clients
            .request("alterConsumerOffset", commit)
            .await;
    }
    let bootstrap = scenario.base.kafka.direct();
    let application = JavaApplication::deploy(
        "spring",
        group,
        &[("bootstrap", &bootstrap), ("topic", name), ("group", group)],
    );
    super::handmade::until_joined(&scenario, group).await;
    super::handmade::until_left(&scenario, name).await;

    let spec = json!({"target": {"topic": name, "groupId": group}, "allowOtherReaders": ["*"]});
    assert_eq!(
        counts(&scenario.replay("try", spec, "MessagesReturned").await),
        ReplayTotals {
            sent: 1,
            settled: 0,
            returned: 1
        }
    );
    scenario.until_open(FAILED).await;
    application.fix();
    assert_contains(
        &follow_rest(&user, &user.run("status try", 2).await).await,
        &["No failure seen in fw-renamed-dlt."],
    );
    assert_eq!(application.processed(), [1, 3, 5, 7]);
    scenario.until_open(0).await;
}

#[tokio::test]
async fn failure_without_headers_is_recognized_by_its_content() {
    let name = "fw-bare";
    let (incident, user) = start(
        name,
        &[("style", "handwritten")],
        without_headers("PayloadOnly"),
    )
    .await;
    incident
        .stop_canary(json!({"allowInexactCopies": true, "target": {"topic": name}}))
        .await;
    incident.application.fix();
    user.expect_output(
        &format!("replay {name} --to {name} --allow-inexact-copies --yes"),
        0,
        &["Done: 4 processed."],
    )
    .await;
    assert_eq!(incident.application.processed(), Vec::from_iter(0..ORDERS));
    incident.scenario.until_open(0).await;
}

#[tokio::test]
async fn failure_that_cannot_be_matched_leaves_the_step_unconfirmed() {
    let name = "fw-envelope";
    let (incident, user) = start(
        name,
        &[("style", "handwritten"), ("addsField", "true")],
        without_headers("Reserialized"),
    )
    .await;
    let status = incident
        .scenario
        .replay(
            "try",
            json!({"allowInexactCopies": true, "target": {"topic": name}}),
            "Unconfirmed",
        )
        .await;
    assert_eq!(
        counts(&status),
        ReplayTotals {
            sent: 1,
            settled: 0,
            returned: 0
        }
    );
    assert_contains(
        &message(&status),
        &["a new record in fw-envelope-dlt may be the failure"],
    );
    assert!(!super::problem(&status.preview.expect("a preview"), "ReturnsUnrecognized").blocking);
    let backlog = async || json!(incident.scenario.queue(name).await.status)["backlog"].take();
    until("an unconfirmed message", backlog, |backlog| {
        backlog["unconfirmed"] == 1
    })
    .await;

    incident.application.fix();
    user.expect_output(
        &format!("replay {name} --to {name} --allow-inexact-copies --yes"),
        0,
        &["No failure seen in fw-envelope-dlt."],
    )
    .await;
    assert_eq!(incident.application.processed(), Vec::from_iter(0..ORDERS));
}

#[tokio::test]
async fn lagging_consumer_is_not_called_stuck() {
    let name = "fw-lag";
    let target = format!("{name}.slow");
    let scenario = GroupScenario::start(name).await;
    scenario
        .base
        .clients
        .create_topic(&target, 1, json!({}))
        .await;
    let incident = Incident::start(
        scenario,
        "spring",
        &[
            ("style", "handwritten"),
            ("topic", &format!("{name},{target}")),
        ],
        None,
    )
    .await;
    incident
        .scenario
        .apply_queue(without_headers("PayloadOnly"))
        .await;
    incident.scenario.until_open(FAILED).await;
    let user = User::in_namespace(name).await;
    let clients = &incident.scenario.base.clients;
    // A target with one partition puts the lag in front of whichever message goes first.
    clients.produce(&target, 600, 1).await;
    incident
        .scenario
        .replay(
            "try",
            json!({"allowInexactCopies": true, "target": {"topic": target}, "canary": {"stepTimeoutSeconds": 4}}),
            "NoneSettled",
        )
        .await;
    let stopped = user.run("status try", 5).await;
    assert_contains(
        &stopped,
        &["is working, but lags", "rest try --step-timeout"],
    );
    assert!(!stopped.contains("stuck"), "{stopped}");

    incident.application.fix();
    follow_rest(&user, &stopped).await;
    assert_eq!(incident.application.processed(), Vec::from_iter(0..ORDERS));
}
