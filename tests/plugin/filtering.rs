//! Selecting messages by their payload, with `--where`, `--contains`, `--key` and `--header`.

use super::manual::code_blocks;
use super::user::{User, assert_contains};
use crate::support::{Scenario, accept, base64, message};
use redrive::api::ProblemKind;
use serde_json::{Value, json};

fn order(currency: &str, iban: Value) -> Value {
    let order = json!({"total": {"currency": currency}, "payment": {"iban": iban}, "items": [{"qty": 200}]});
    json!({"value": base64(&order.to_string()), "partition": 0, "headers": [["tenant", base64("acme")]]})
}

async fn queue_with(name: &str, dlq: Value, records: &[Value]) -> (Scenario, User) {
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(dlq).await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(records.len()).await;
    (scenario, User::in_namespace(name).await)
}

async fn source_offsets(user: &User, args: &str) -> Vec<i64> {
    let output = user.json(&format!("messages {args}"), 0).await;
    let items = output["items"].as_array().expect("a list").iter();
    let mut offsets: Vec<_> = items
        .map(|item| item["source"]["offset"].as_i64().expect("an offset"))
        .collect();
    offsets.sort();
    offsets
}

#[tokio::test]
async fn lists_replays_and_dismissals_select_alike() {
    let records = [
        order("CHF", Value::Null),
        order("EUR", Value::Null),
        order("CHF", "CH93".into()),
        json!({"value": base64(r#"{"total": {"curr"#), "partition": 0}),
        json!({"value": base64(r#"{"total": 5}"#), "partition": 0, "key": "AAAAAAAAA+g=", "headers": [["id", "AP8="]]}),
    ];
    let (scenario, user) = queue_with("where", json!({}), &records).await;
    let cause = r#"--where '.total.currency == "CHF" and .payment.iban == null'"#;
    for (flags, expected) in [
        (cause, 0),
        (r#"--contains '"iban": null' --contains eur"#, 1),
        ("--key 0x00000000000003e8 --header id=0x00ff", 4),
    ] {
        assert_eq!(
            source_offsets(&user, &format!("where {flags}")).await,
            [expected],
            "{flags}"
        );
    }
    let report = &user.json(&format!("messages where {cause}"), 0).await["filters"];
    assert_eq!(
        [
            &report["failed"]["messages"],
            &report["undecodable"]["messages"]
        ],
        [1, 1]
    );

    scenario.start_consumer(accept()).await;
    let notes = [
        "1 message does not match because the value cannot be decoded",
        "because the filter failed",
    ];
    user.expect_output(&format!("replay where {cause} --yes"), 0, &notes)
        .await;
    user.expect_output(
        "dismiss where --where '.payment.iban == null' --contains total --yes",
        0,
        &notes[..1],
    )
    .await;
    assert_eq!(source_offsets(&user, "where").await, [2, 3]);

    let page = include_str!("../../docs/reference/filters.md").replace(" billing ", " where ");
    for command in code_blocks(&page, "sh").flat_map(str::lines) {
        let confirmation = if command.contains(" messages ") {
            ""
        } else {
            "--yes"
        };
        user.shell(&format!("{command} {confirmation}"), 0).await;
    }
    assert_eq!(source_offsets(&user, "where").await, [0_i64; 0]);
}

#[tokio::test]
async fn mistyped_selection_or_edit_changes_nothing() {
    let name = "mistyped";
    let record = |value: Value| {
        let headers = [["tenant".into(), base64("acme")]];
        json!({"value": base64(&value.to_string()), "partition": 0, "headers": headers})
    };
    let failed = [0, 1, 2, 3].map(|id| record(json!({"id": id})));
    let (scenario, user) = queue_with(name, json!({}), &failed).await;
    scenario.start_consumer(accept()).await;
    let healthy = record(json!({"id": 4, "iban": "CH93"}));
    let request = json!({"topic": name, "records": [healthy]});
    scenario.clients.request("produce", request).await;
    scenario.until_open(name, 4).await;

    for (command, cause) in [
        (
            "replay --exclude mistyped-1@2",
            "no dead letter is for mistyped-1@2",
        ),
        (
            "dismiss --exclude 0@1,0@20",
            "the dead-letter topic has no 0@20",
        ),
        (
            "dismiss --where '.ibna == null'",
            "has .ibna (the nearest path is .iban)",
        ),
        (
            r#"replay --where '$headers.tenat != "acme"'"#,
            "--allow FilterSuspect",
        ),
        (
            "replay --remove-header tenat --set-header a=b",
            "no message has the header tenat",
        ),
        (
            "replay --set-header tenat=b",
            "the header tenat is added beside",
        ),
        (
            r#"dismiss --where '.id != "1"'"#,
            "is compared with a string",
        ),
    ] {
        let command = format!("{command} --yes {name}");
        user.expect_output(&command, 4, &["Blocked:", cause]).await;
    }
    for flag in ["--contains", "--error-contains"] {
        let command = format!("dismiss {flag} ' ' --yes {name}");
        user.expect_output(&command, 1, &["empty or blank"]).await;
    }
    let manifest = json!({"action": "Dismiss", "selection": {"where": [".ibna == null"]}});
    scenario.create_replay("manifest", manifest).await;
    let (reason, status) = scenario.until_finished("manifest").await;
    assert_eq!(reason, "Blocked");
    assert!(matches!(&status.problems[..], [problem] if problem.is(ProblemKind::FilterSuspect)));
    assert_eq!(source_offsets(&user, name).await, [0, 1, 2, 3]);

    // Only the source has `iban`, and a closed message may still be excluded.
    for command in [
        "dismiss --where '.id == 0 and .note == null' --allow FilterSuspect",
        "replay --where '.iban == null' --exclude mistyped-0@0,mistyped-0@2",
    ] {
        user.run(&format!("{command} --yes {name}"), 0).await;
    }
    let mut processed = scenario.clients.accepted(name).await;
    processed.retain(|value| !value.contains("iban"));
    assert_eq!(processed, [r#"{"id":1}"#, r#"{"id":3}"#]);
}

#[tokio::test]
async fn mistakes_are_reported_without_payload_data_in_a_status() {
    let record =
        json!({"value": base64(r#"{"byCustomer": {"meier": {"iban": 1}}, "orderId": 7}"#)});
    let (scenario, user) = queue_with("where-typo", json!({}), &[record]).await;
    let nearest =
        "No scanned message has .iban (the nearest that exists is .byCustomer.meier.iban).";
    for (command, code) in [("messages", 0), ("preview", 4)] {
        user.expect_output(
            &format!("{command} where-typo --where '.iban == null'"),
            code,
            &[nearest],
        )
        .await;
    }

    scenario
        .create_replay(
            "typos",
            json!({"selection": {"where": [".iban == null and .order_id == null"]}}),
        )
        .await;
    let preview = scenario.until_previewed("typos").await;
    let missing = json!([{"path": ".iban"}, {"path": ".order_id", "nearest": ".orderId"}]);
    assert_eq!(
        json!(preview.filters.expect("a report").missing_paths),
        missing
    );
    assert!(
        !json!(scenario.replay("typos").await.status)
            .to_string()
            .contains("meier")
    );

    scenario
        .create_replay(
            "invalid",
            json!({"selection": {"where": [".name = 'meier'"]}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("invalid").await;
    assert_eq!(reason, "Blocked");
    assert_contains(
        &message(&status),
        &["spec.selection.where[0]: single quotes"],
    );
    assert!(!json!(status).to_string().contains("meier"));
}

#[tokio::test]
async fn embedded_payload_is_filtered_and_its_missing_headers_are_reported() {
    let event = |id: i64| {
        let headers = [["ce_specversion".into(), base64("1.0")]];
        json!({"value": base64(&json!({"id": id}).to_string()), "partition": 0, "headers": headers})
    };
    let (scenario, user) = queue_with(
        "where-copy",
        json!({"copyRecords": true}),
        &[0, 1, 2].map(event),
    )
    .await;
    scenario
        .clients
        .request(
            "deleteRecords",
            json!({"topic": "where-copy", "partition": 0, "before": 2}),
        )
        .await;
    scenario
        .create_replay("ids", json!({"selection": {"where": [".id > 0"]}}))
        .await;
    let preview = scenario.until_previewed("ids").await;
    let lost = preview
        .problems
        .iter()
        .find(|problem| problem.is(ProblemKind::HeadersLost))
        .expect("a problem");
    assert_eq!(
        (preview.messages, lost.messages, lost.blocking),
        (2, 1, true)
    );

    let by_header = user
        .json(
            "messages where-copy --where '$headers.ce_specversion == null'",
            0,
        )
        .await;
    assert_eq!(
        (&by_header["items"], &by_header["unsearchable"]),
        (&json!([]), &json!(2))
    );
}
