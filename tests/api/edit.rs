//! Validation and immutability of `spec.edit` on a real API server.

use crate::support::Cluster;
use crate::support::apply::{ACCEPTED, Objects, merge_patch};
use redrive::api::DLQReplay;
use serde_json::{Value, json};

fn spec(action: &str) -> Value {
    json!({"dlqRef": {"name": "orders"}, "action": action, "edit": {"rules": [".a = 1"]}})
}

#[tokio::test]
async fn edit_is_valid_immutable_and_never_ignored() {
    const IGNORED: &str = "an operator that ignores part of this spec";
    let cluster = Cluster::shared().await;
    cluster.create_namespace("api-edit").await;
    let objects = Objects::new::<DLQReplay>(cluster.client().await, "api-edit");
    let start = json!({"action": "Replay", "previewToken": "pv1-0123456789abcdef"});
    let edit = |edit: Value| json!({"edit": edit});
    let creates = vec![
        (
            "headers alone",
            edit(json!({"rules": null, "setHeaders": [{"name": "a", "value": ""}]})),
            ACCEPTED,
        ),
        ("empty", edit(json!({"rules": null})), "the edit is empty"),
        (
            "rules and a value",
            edit(json!({"sealedValue": "AA=="})),
            "remove it or rules",
        ),
    ];
    objects.check_creates(&spec("Preview"), creates).await;
    let updates = vec![
        (
            "change",
            json!({}),
            edit(json!({"rules": [".a = 2"]})),
            "edit cannot change",
        ),
        ("remove", json!({}), edit(Value::Null), "edit cannot change"),
        (
            "add",
            edit(Value::Null),
            spec("Preview"),
            "edit cannot change",
        ),
        ("start", json!({}), start.clone(), ACCEPTED),
    ];
    objects.check_updates(&spec("Preview"), updates).await;

    // An operator starts a replay only once its preview is stored, and one that knows no edits
    // writes no `selectionVersion`.
    let time = "2026-01-01T00:00:00Z";
    let status = json!({"preview": {
        "token": "pv1-0123456789abcdef", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 1, "entries": 1,
    }});
    objects
        .apply("direct", &spec("Replay"))
        .await
        .expect("a valid spec");
    assert!(
        objects
            .apply_status("direct", &status)
            .await
            .is_err_and(|error| error.contains(IGNORED))
    );
    objects
        .apply("previewed", &spec("Preview"))
        .await
        .expect("a valid spec");
    objects
        .apply_status("previewed", &status)
        .await
        .expect("the plugin needs this preview to notice");
    assert!(
        objects
            .apply("previewed", &merge_patch(&spec("Preview"), start))
            .await
            .is_err_and(|error| error.contains(IGNORED))
    );
}
