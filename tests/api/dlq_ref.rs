//! The rules for replays and queries that refer to a ConsumerGroupDLQ, on a real API server.

use crate::support::Cluster;
use crate::support::apply::{ACCEPTED, Objects};
use kube::CustomResourceExt;
use redrive::api::{DLQQuery, DLQReplay};
use serde_json::{Value, json};

async fn objects<K: CustomResourceExt>(namespace: &str) -> Objects {
    let cluster = Cluster::shared().await;
    cluster.create_namespace(namespace).await;
    Objects::new::<K>(cluster.client().await, namespace)
}

fn kind(kind: &str) -> Value {
    json!({"dlqRef": {"kind": kind, "name": "orders"}})
}

#[tokio::test]
async fn kind_must_be_a_kind_of_queue() {
    let rows = || {
        vec![
            ("no kind", json!({}), ACCEPTED),
            ("a share group", kind("ShareGroupDLQ"), ACCEPTED),
            ("a consumer group", kind("ConsumerGroupDLQ"), ACCEPTED),
            (
                "another spelling",
                kind("consumergroupdlq"),
                "supported values",
            ),
        ]
    };
    let replays = objects::<DLQReplay>("api-ref-replays").await;
    replays
        .check_creates(&json!({"dlqRef": {"name": "orders"}}), rows())
        .await;
    let queries = objects::<DLQQuery>("api-ref-queries").await;
    queries
        .check_creates(&json!({"dlqRef": {"name": "orders"}, "groups": {}}), rows())
        .await;
}

#[tokio::test]
async fn kind_and_consent_are_immutable() {
    let consent = |value: bool| json!({"allowInexactCopies": value});
    let started = |value: bool| json!({"action": "Replay", "previewToken": "pv1-0123456789abcdef", "allowInexactCopies": value});
    let rows = vec![
        (
            "add a kind",
            json!({}),
            kind("ConsumerGroupDLQ"),
            "dlqRef cannot change",
        ),
        (
            "remove the kind",
            kind("ConsumerGroupDLQ"),
            json!({"dlqRef": {"kind": null}}),
            "dlqRef cannot change",
        ),
        ("consent in a preview", json!({}), consent(true), ACCEPTED),
        ("consent at the start", json!({}), started(true), ACCEPTED),
        (
            "consent after the start",
            json!({"action": "Replay"}),
            consent(true),
            "allowInexactCopies cannot change",
        ),
        (
            "withdraw after the start",
            started(true),
            consent(false),
            "allowInexactCopies cannot change",
        ),
        (
            "omit false after the start",
            started(false),
            json!({"allowInexactCopies": null}),
            ACCEPTED,
        ),
    ];
    objects::<DLQReplay>("api-ref-changes")
        .await
        .check_updates(&json!({"dlqRef": {"name": "orders"}}), rows)
        .await;
}

/// An older operator would preview the ShareGroupDLQ of the same name, on which the user may have
/// no permissions.
#[tokio::test]
async fn preview_that_ignored_the_kind_cannot_be_written() {
    let replays = objects::<DLQReplay>("api-ref-preview").await;
    let time = "2026-01-01T00:00:00Z";
    let mut status = json!({"preview": {
        "token": "pv1-0123456789abcdef", "takenAt": time, "evaluationTime": time, "summary": "", "messages": 1, "entries": 1,
    }});
    replays
        .apply("share", &kind("ShareGroupDLQ"))
        .await
        .expect("a valid spec");
    replays
        .apply_status("share", &status)
        .await
        .expect("every version knows share groups");
    replays
        .apply("consumer", &kind("ConsumerGroupDLQ"))
        .await
        .expect("a valid spec");
    let error = replays
        .apply_status("consumer", &status)
        .await
        .expect_err("a preview without a version");
    assert!(error.contains("ignores part of this spec"), "{error}");
    status["preview"]["selectionVersion"] = json!(2);
    replays
        .apply_status("consumer", &status)
        .await
        .expect("version 2 knows consumer groups");
}
