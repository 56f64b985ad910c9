//! Dismissing marks messages as handled in the ledger. They are not sent, and later replays do not
//! select them.

use super::helpers::{gate, until_reason};
use crate::support::proxy::{END_TXN, Side};
use crate::support::{Operator, Scenario, accept, message, reject, until};
use serde_json::json;

#[tokio::test]
async fn dismissed_messages_are_not_sent_or_selected_again() {
    let scenario = Scenario::with_dead_letters("dismiss-some", 12).await;
    // A dismissal does not need a running consumer.
    let spec =
        json!({"action": "Dismiss", "selection": {"limit": 5}, "reason": "known to be junk"});
    scenario.create_replay("some", spec).await;
    let (reason, status) = scenario.until_finished("some").await;
    assert_eq!(reason, "Dismissed", "{}", message(&status));
    let progress = status.progress.unwrap_or_default();
    assert_eq!(
        (
            progress.selected,
            progress.sent,
            progress.dismissed,
            progress.remaining
        ),
        (5, 0, Some(5), 0)
    );
    assert!(
        scenario
            .replayed("dismiss-some", "some", "read_uncommitted")
            .await
            .is_empty()
    );

    scenario.create_replay("preview", json!({})).await;
    let preview = scenario.until_previewed("preview").await;
    assert_eq!(preview.messages, 7);
    assert!(
        preview
            .summary
            .contains("skipped 5 dead letters that were dismissed"),
        "{}",
        preview.summary
    );
    scenario
        .create_replay("all", json!({"selection": {"includeReplayed": true}}))
        .await;
    assert_eq!(scenario.until_previewed("all").await.messages, 12);

    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    assert_eq!(
        scenario
            .replayed("dismiss-some", "rest", "read_committed")
            .await
            .len(),
        7
    );
    // A dismissed message that is replayed anyway and returns is open again.
    scenario
        .clients
        .change_rules("dismiss-some", reject())
        .await;
    scenario
        .create_replay(
            "again",
            json!({"action": "Replay", "selection": {"includeReplayed": true, "limit": 1}}),
        )
        .await;
    assert_eq!(scenario.until_finished("again").await.0, "MessagesReturned");
    scenario.create_replay("back", json!({})).await;
    assert_eq!(scenario.until_previewed("back").await.messages, 1);
}

#[tokio::test]
async fn unsendable_messages_are_dismissed_too() {
    let scenario = Scenario::with_dead_letters("dismiss-gone", 6).await;
    // Partition 0 holds three of the messages. Delete the first.
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": "dismiss-gone", "partition": 0, "before": 1}),
        )
        .await;
    scenario
        .create_replay("all", json!({"action": "Dismiss", "onUnsendable": "Skip"}))
        .await;
    let (reason, status) = scenario.until_finished("all").await;
    assert_eq!(reason, "Dismissed", "{}", message(&status));
    assert_eq!(
        status
            .preview
            .and_then(|preview| preview.payload)
            .map(|payload| payload.unavailable),
        Some(1)
    );
    let progress = status.progress.unwrap_or_default();
    assert_eq!(
        (progress.selected, progress.dismissed, progress.skipped),
        (6, Some(6), 0)
    );
    scenario.create_replay("nothing", json!({})).await;
    assert_eq!(
        scenario.until_finished("nothing").await.0,
        "NothingSelected"
    );
}

#[tokio::test]
async fn blocked_preview_can_be_dismissed_by_token() {
    let scenario = Scenario::with_dead_letters("dismiss-token", 6).await;
    let other = json!({"share.auto.offset.reset": "earliest"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "GROUP", "name": "dismiss-other", "set": other}),
        )
        .await;
    scenario
        .clients
        .start_share_consumer("dismiss-other", "dismiss-other", "dismiss-token", accept())
        .await;
    let read = || {
        scenario
            .clients
            .request("shareOffsets", json!({"group": "dismiss-other"}))
    };
    until("another reader", read, |offsets| {
        offsets
            .as_array()
            .is_some_and(|offsets| !offsets.is_empty())
    })
    .await;
    scenario.create_replay("preview", json!({})).await;
    let preview = scenario.until_previewed("preview").await;
    assert!(
        preview.problems.iter().any(|problem| problem.blocking),
        "{:?}",
        preview.problems
    );
    let unknown_token =
        json!({"action": "Dismiss", "previewToken": "pv1-00000000000000000000000000000000"});
    scenario.create_replay("unknown", unknown_token).await;
    assert_eq!(scenario.until_finished("unknown").await.0, "TokenUnknown");
    scenario
        .patch_replay(
            "preview",
            json!({"action": "Dismiss", "previewToken": preview.token}),
        )
        .await;
    let (reason, status) = scenario.until_finished("preview").await;
    assert_eq!(reason, "Dismissed", "{}", message(&status));
    scenario
        .create_replay(
            "quoting",
            json!({"action": "Dismiss", "previewToken": preview.token}),
        )
        .await;
    let reason = scenario.until_finished("quoting").await.0;
    assert!(
        ["SelectionChanged", "NothingSelected"].contains(&reason.as_str()),
        "{reason}"
    );
    scenario
        .create_replay("nothing", json!({"action": "Dismiss"}))
        .await;
    assert_eq!(
        scenario.until_finished("nothing").await.0,
        "NothingSelected"
    );
}

#[tokio::test]
async fn dismissal_survives_an_operator_crash() {
    let scenario = Scenario::with_dead_letters("dismiss-killed", 10).await;
    // The claim and the start take one transaction each, so the third is the dismissal.
    let held = scenario
        .kafka
        .proxy
        .hold(gate(END_TXN, 3, Side::Response, &[&scenario.ledger()]));
    scenario
        .create_replay("killed", json!({"action": "Dismiss"}))
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    held.release();
    let _second = Operator::start("dismiss-killed", &[]).await;
    let (reason, status) = scenario.until_finished("killed").await;
    assert_eq!(reason, "Dismissed", "{}", message(&status));
    assert_eq!(
        status.progress.and_then(|progress| progress.dismissed),
        Some(10)
    );
    scenario.create_replay("nothing", json!({})).await;
    assert_eq!(
        scenario.until_finished("nothing").await.0,
        "NothingSelected"
    );
}

#[tokio::test]
async fn dismissal_waits_for_a_running_replay() {
    let scenario = Scenario::with_dead_letters("dismiss-turn", 20).await;
    scenario.start_consumer(accept()).await;
    let first = json!({"action": "Replay", "messagesPerSecond": 1, "selection": {"limit": 10}});
    scenario.create_replay("first", first).await;
    scenario.until_sent("first", 1).await;
    scenario
        .patch_replay("first", json!({"suspend": true}))
        .await;
    let offsets = json!([{"partition": 0, "ranges": "10-19"}]);
    scenario
        .create_replay(
            "second",
            json!({"action": "Dismiss", "selection": {"offsets": offsets}}),
        )
        .await;
    until_reason(&scenario, "second", "WaitingForReplay").await;
    scenario
        .patch_replay(
            "first",
            json!({"suspend": false, "messagesPerSecond": 1000}),
        )
        .await;
    assert_eq!(scenario.until_finished("first").await.0, "AllSettled");
    let (reason, status) = scenario.until_finished("second").await;
    assert_eq!(reason, "Dismissed", "{}", message(&status));
}

#[tokio::test]
async fn dismissal_with_a_target_selects_only_open_messages() {
    let scenario = Scenario::with_one_partition("dismiss-target", 6).await;
    let target = json!({"topic": "dismiss-target-scratch"});
    scenario
        .clients
        .create_topic("dismiss-target-scratch", 1, json!({}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "sent",
            json!({"action": "Replay", "selection": {"limit": 2}}),
        )
        .await;
    assert_eq!(scenario.until_finished("sent").await.0, "AllSettled");
    let rows = [
        ("with-closed", "0-2", "SelectionChanged"),
        ("only-open", "2", "Dismissed"),
    ];
    for (name, ranges, expected) in rows {
        let selection = json!({"offsets": [{"partition": 0, "ranges": ranges}]});
        scenario
            .create_replay(name, json!({"target": target, "selection": selection}))
            .await;
        let token = scenario.until_previewed(name).await.token;
        scenario
            .patch_replay(name, json!({"action": "Dismiss", "previewToken": token}))
            .await;
        let (reason, status) = scenario.until_finished(name).await;
        assert_eq!(reason, expected, "{}", message(&status));
    }
    scenario
        .create_replay("others", json!({"action": "Dismiss", "target": target}))
        .await;
    assert_eq!(
        scenario
            .until_finished("others")
            .await
            .1
            .progress
            .and_then(|progress| progress.dismissed),
        Some(3)
    );
}
