//! A preview that ignored a filter cannot be started, on a real API server.

use crate::support::Cluster;
use crate::support::apply::Objects;
use redrive::api::DLQReplay;
use serde_json::json;

#[tokio::test]
async fn only_a_preview_that_applied_the_filters_can_be_started() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("api-selection").await;
    let objects = Objects::new::<DLQReplay>(cluster.client().await, "api-selection");
    let time = "2026-01-01T00:00:00Z";
    for (name, selection, version, can_start) in [
        ("first-filter", json!({"keys": ["a"]}), None, true),
        ("ignored-where", json!({"where": [".a"]}), None, false),
        ("ignored-returned", json!({"returned": false}), None, false),
        (
            "ignored-state",
            json!({"state": "Dismissed"}),
            Some(3),
            false,
        ),
        (
            "ignored-dismissal",
            json!({"dismissedBy": "a"}),
            Some(3),
            false,
        ),
        (
            "ignored-republished",
            json!({"skipRepublished": true}),
            Some(2),
            false,
        ),
        ("applied", json!({"minAttempts": 1}), Some(2), true),
        (
            "applied-republished",
            json!({"skipRepublished": true}),
            Some(3),
            true,
        ),
        (
            "applied-state",
            json!({"state": "Dismissed"}),
            Some(4),
            true,
        ),
    ] {
        let spec = |action: &str| json!({"dlqRef": {"name": "orders"}, "action": action, "selection": selection});
        let mut status = json!({"preview": {
            "token": "pv1-0123456789abcdef", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 1, "entries": 1,
        }});
        if let Some(version) = version {
            status["preview"]["selectionVersion"] = json!(version);
        }
        objects
            .apply(name, &spec("Preview"))
            .await
            .expect("a valid spec");
        objects
            .apply_status(name, &status)
            .await
            .expect("a valid status");
        let mut started = spec("Replay");
        started["previewToken"] = status["preview"]["token"].clone();
        match objects.apply(name, &started).await {
            Ok(_) => assert!(can_start, "{name} was started"),
            Err(error) => assert!(
                !can_start && error.contains("ignores part of this spec"),
                "{name}: {error}"
            ),
        }
    }
}

/// Such a replay has no selection of its own, so only `reopen` shows what the operator must know.
#[tokio::test]
async fn reopening_by_token_needs_a_preview_that_knows_it() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("api-reopen-token").await;
    let objects = Objects::new::<DLQReplay>(cluster.client().await, "api-reopen-token");
    let (token, time) = ("pv1-0123456789abcdef", "2026-01-01T00:00:00Z");
    let spec = json!({"dlqRef": {"name": "orders"}, "action": "Dismiss", "reopen": true, "previewToken": token});
    objects.apply("quoting", &spec).await.expect("a valid spec");
    let status = |version: i32| {
        json!({"preview": {
            "token": token, "takenAt": time, "evaluationTime": time, "summary": "", "messages": 1, "entries": 1,
            "selectionVersion": version,
        }})
    };
    let error = objects
        .apply_status("quoting", &status(3))
        .await
        .expect_err("version 3 would dismiss");
    assert!(error.contains("ignores part of this spec"), "{error}");
    objects
        .apply_status("quoting", &status(4))
        .await
        .expect("version 4 reopens");
}

#[tokio::test]
async fn reopening_must_select_dismissed_messages() {
    let cluster = Cluster::shared().await;
    cluster.create_namespace("api-reopen").await;
    let objects = Objects::new::<DLQReplay>(cluster.client().await, "api-reopen");
    for (name, action, selection, is_valid) in [
        ("by-state", "Dismiss", json!({"state": "Dismissed"}), true),
        ("by-name", "Preview", json!({"dismissedBy": "a"}), true),
        ("open", "Dismiss", json!({"limit": 1}), false),
        ("replayed", "Dismiss", json!({"state": "Replayed"}), false),
        ("sending", "Replay", json!({"state": "Dismissed"}), false),
    ] {
        let spec = json!({"dlqRef": {"name": "orders"}, "action": action, "reopen": true, "selection": selection});
        match objects.apply(name, &spec).await {
            Ok(_) => assert!(is_valid, "{name} was accepted"),
            Err(error) => assert!(
                !is_valid && error.contains("reopen undoes dismissals"),
                "{name}: {error}"
            ),
        }
    }
}
