//! Undoing a dismissal, for both kinds of queue.

use super::user::{User, assert_contains, suggested_command};
use crate::compat::dashboard::Dashboard;
use crate::compat::queue::Queue;
use crate::support::until;
use redrive::api::QueueKind;
use serde_json::json;

const FAILED: usize = 14;

/// The keys of the records that replays have written. The consumer accepts all of them.
async fn replayed_keys(queue: &Queue) -> Vec<String> {
    let records = queue.source_records().await.split_off(FAILED);
    records
        .iter()
        .map(|record| String::from_utf8_lossy(&record.key.clone().unwrap_or_default()).into())
        .collect()
}

async fn assert_dismissal_is_undone(name: &str, kind: QueueKind, auto_replay: serde_json::Value) {
    let queue = Queue::start(name, kind).await;
    queue.fill(FAILED, 0).await;
    let user = User::in_namespace(name).await;
    user.run(
        &format!("dismiss {name} --message 0@13 --reason refunded --yes"),
        0,
    )
    .await;
    let dismissed = user
        .run(&format!("dismiss {name} --message 0@1-12 --yes"), 0)
        .await;
    assert_contains(&dismissed, &[&format!("0@1 {name}-0@1"), "and 7 more"]);
    queue.patch(json!({"autoReplay": auto_replay})).await;
    queue.until_backlog("notReplayed", 0).await;

    user.expect_output(
        &format!("reopen {name} mistyped --yes"),
        5,
        &["no dismissal mistyped"],
    )
    .await;
    let undo = suggested_command(&dismissed, "reopen");
    let expected = [
        "12 messages would be reopened",
        "automatic replay leaves reopened",
        "12 of 12 reopened",
    ];
    user.expect_output(&format!("{undo} --reason oops --yes"), 0, &expected)
        .await;
    let holds = async || queue.object().await["status"]["autoReplay"]["holds"][0].clone();
    until("the hold", holds, |hold| {
        hold["problem"] == "Reopened" && hold["messages"] == 12
    })
    .await;
    queue.until_backlog("notReplayed", 12).await;
    assert_eq!(replayed_keys(&queue).await, ["k0"]);
    user.expect_output(&format!("log {name}"), 0, &["12 reopened oops"])
        .await;
    assert_eq!(
        user.run(&format!("messages {name} --state dismissed -o name"), 0)
            .await,
        "0@13\n"
    );
    assert_eq!(queue.scenario.events("Reopened").await.len(), 1);
    let metrics = queue
        .scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics");
    assert!(
        metrics.contains("redrive_messages_reopened_total 12"),
        "{metrics}"
    );

    // A message that was processed before its dismissal must not become pending.
    let dismissed = user
        .run(&format!("dismiss {name} --state replayed --yes"), 0)
        .await;
    let undo = suggested_command(&dismissed, "reopen");
    user.expect_output(&format!("{undo} --yes"), 0, &["1 message stays closed"])
        .await;
    let replay = format!("replay {name} --first-step 20 --yes");
    user.expect_output(
        &replay,
        0,
        &["12 messages were dismissed and then reopened"],
    )
    .await;
    assert_eq!(
        replayed_keys(&queue).await,
        Vec::from_iter((0..13).map(|id| format!("k{id}")))
    );
    assert_dashboard_reopens(&queue).await;
}

async fn assert_dashboard_reopens(queue: &Queue) {
    let name = &queue.scenario.name;
    let dashboard = Dashboard::local(name).await;
    let panel = dashboard
        .page(&format!("/queues/{name}/{name}/message?open=0@13"))
        .await;
    assert!(
        panel.contains(r#"value="reopen""#) && panel.contains("state=dismissed"),
        "{panel}"
    );
    let head = dashboard
        .request(
            "POST",
            &format!("/queues/{name}/{name}/preview?state=dismissed"),
            "do=reopen",
        )
        .await;
    let url = head
        .iter()
        .find_map(|line| line.strip_prefix("hx-redirect: "))
        .expect("a redirect");
    let path = url.trim_end_matches("?do=reopen");
    let replay = path.rsplit('/').next().expect("a name");
    let token = queue.scenario.until_previewed(replay).await.token;
    assert_contains(
        &dashboard.page(url).await,
        &["Reopen 1 message of", "automatic replay leaves"],
    );
    let uid = queue
        .scenario
        .replay(replay)
        .await
        .metadata
        .uid
        .expect("a UID");
    dashboard
        .request(
            "POST",
            &format!("{path}/start?do=reopen&uid={uid}"),
            &format!("token={token}"),
        )
        .await;
    assert_eq!(queue.scenario.until_finished(replay).await.0, "Reopened");
    assert_contains(&dashboard.page(path).await, &["Reopened 1 message"]);
    queue.until_backlog("notReplayed", 1).await;
}

#[tokio::test]
async fn dismissal_is_undone_for_a_share_group() {
    let auto_replay = json!({"delay": "1s", "selection": {"causes": ["Rejected"]}});
    assert_dismissal_is_undone("kr-reopen", QueueKind::ShareGroupDLQ, auto_replay).await;
}

#[tokio::test]
async fn dismissal_is_undone_for_a_consumer_group() {
    let auto_replay = json!({"delay": "1s", "selection": {"errorContains": "currency"}});
    assert_dismissal_is_undone("kr-reopen-group", QueueKind::ConsumerGroupDLQ, auto_replay).await;
}
