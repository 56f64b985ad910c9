//! What handwritten selections match, and how the preview explains an empty result.

use super::{assert_contains, empty_queue, preview, produce, replay_expecting};
use crate::plugin::user::User;
use crate::support::{Cluster, Scenario, accept, base64, message, until};
use serde_json::json;

#[tokio::test]
async fn selects_by_payload_text_and_binary_key() {
    let scenario = empty_queue("typed-content").await;
    let records = json!([
        {"key": "AAAAAAAAA+g=", "value": base64("{\"name\": \"M\\u00fcller\"}")},
        {"key": base64("k"), "value": base64("{}"), "headers": [["customer", base64("MÜLLER")]]},
        {"value": base64("Meier")},
    ]);
    produce(&scenario, records).await;
    scenario.reject_until(3).await;
    let cases = [
        (json!({"payloadContains": "müller"}), 2),
        (json!({"payloadContains": "rejected"}), 0),
        (json!({"errorContains": "Rejected by Client"}), 3),
        (
            json!({"keys": ["00000000000003E8"], "keyEncoding": "Hex"}),
            1,
        ),
        (
            json!({"keys": ["AAAAAAAAA+g="], "keyEncoding": "Base64"}),
            1,
        ),
        (json!({"offsets": [{"partition": 0, "ranges": 1}]}), 1),
        (
            json!({"offsets": [{"partition": 0, "ranges": "0 - 1, 20,\n"}]}),
            2,
        ),
    ];
    for (case, (selection, expected)) in cases.into_iter().enumerate() {
        let plan = preview(
            &scenario,
            &format!("case-{case}"),
            json!({"selection": selection}),
        )
        .await;
        assert_eq!(plan.messages, expected, "{selection}: {}", plan.summary);
    }
    scenario
        .create_replay(
            "invalid",
            json!({"selection": {"keys": ["xyz"], "keyEncoding": "Hex"}}),
        )
        .await;
    let (reason, status) = scenario.until_finished("invalid").await;
    assert_eq!(reason, "Blocked");
    assert_contains(&message(&status), "spec.selection.keys[0] is not valid Hex");
}

#[tokio::test]
async fn empty_selection_names_the_filter_that_excluded_all() {
    let scenario = Scenario::with_dead_letters("typed-miss", 4).await;
    let cases = [
        (
            json!({"sourceTopics": ["Typed-Miss"]}),
            "the source topic filter excluded 4: they came from typed-miss",
        ),
        (
            json!({"messageContains": "v1"}),
            "\"Offset rejected by client.\". To search the message, use the payload search",
        ),
        (
            json!({"headers": [{"name": "App-Id", "value": "id-1"}]}),
            "no header of that name; some have \"app.id\"",
        ),
        (
            json!({"headers": [{"name": "app.id", "value": "ID-1"}]}),
            "the header with a different value",
        ),
        (
            json!({"excludeOffsets": [{"partition": 5, "ranges": 1}]}),
            "has no 5@1, so excluding it has no effect",
        ),
        (json!({"keys": ["6b31"]}), "or name its encoding"),
        (
            json!({"causes": ["DeliveryLimit"]}),
            "their cause is Rejected",
        ),
        (
            json!({"deadLettered": {"until": "2020-01-01T00:00:00Z"}}),
            "the time filter excluded 4: they are from 20",
        ),
    ];
    for (case, (selection, expected)) in cases.into_iter().enumerate() {
        assert_contains(
            &preview(
                &scenario,
                &format!("case-{case}"),
                json!({"selection": selection}),
            )
            .await
            .summary,
            expected,
        );
    }
}

#[tokio::test]
async fn manifest_with_a_null_field_changes_nothing() {
    let scenario = Scenario::with_dead_letters("typed-empty", 3).await;
    scenario.start_consumer(accept()).await;
    let user = User::in_namespace("typed-empty").await;
    let write = |name: &str, fields: &str| {
        let manifest = format!(
            "---\n{{apiVersion: redrive.dev/v1alpha1, kind: DLQReplay, metadata: {{name: {name}}}, \
             spec: {{dlqRef: {{name: typed-empty}}, {fields}}}}}"
        );
        user.write("chart/templates/replay.yaml", &manifest);
    };
    user.shell("mkdir -p chart/templates", 0).await;
    user.write(
        "chart/Chart.yaml",
        "{apiVersion: v2, name: replay, version: 1.0.0}",
    );
    let apply = "kubectl apply -f chart/templates";

    let cases = [
        (
            "selection.keys",
            "action: Replay, selection: {keys: , limit: 2}",
        ),
        ("selection.where", "action: Dismiss, selection: {where: }"),
        ("selection", "action: Dismiss, selection: "),
        ("target.topic", "action: Replay, target: {topic: }"),
        ("previewToken", "action: Replay, previewToken: "),
        (
            "edit.rules",
            "action: Replay, edit: {rules: , removeHeaders: [a]}",
        ),
    ];
    for (case, (field, fields)) in cases.into_iter().enumerate() {
        let name = format!("case-{case}");
        write(&name, fields);
        for command in ["create", "apply --server-side"] {
            let script = format!("kubectl {command} -f chart/templates");
            assert_contains(&user.shell(&script, 1).await, "is null, as when a template");
        }
        user.shell(apply, 0).await;
        let (reason, status) = scenario.until_finished(&name).await;
        assert_eq!(reason, "Blocked", "{field}");
        assert_contains(&message(&status), &format!("spec.{field} is null"));
    }
    user.run("rest case-0 --yes", 1).await;

    write(
        "by-helm",
        "action: Replay, target: {topic: {{ .Values.topic }} }",
    );
    let chart = user.path("chart").display().to_string();
    for (release, mode) in [("a", "--server-side=true"), ("b", "--server-side=false")] {
        let install = ["install", release, &chart, "-n", "typed-empty", mode];
        let result = Cluster::shared().await.helm(&install).await;
        assert_contains(&result.expect_err(mode), "is null, as when a template");
    }

    // These nulls make nothing less safe, and all three messages are still there to be sent.
    write("all", "previewToken: , reason: , allowOtherReaders: ");
    user.shell(apply, 0).await;
    scenario.until_previewed("all").await;
    let start =
        "kubectl patch dlqreplay all --type merge -p 'spec: {action: Replay, previewToken: }'";
    assert_contains(&user.shell(start, 1).await, "requires its token");
    replay_expecting(&scenario, "all", "AllSettled").await;
    let records = scenario.clients.read("typed-empty", "read_committed").await;
    assert_eq!(records.len(), 3 + 3);

    let description = "every dead letter of the group, back to typed-empty";
    assert_contains(&scenario.until_previewed("all").await.summary, description);
    assert_contains(
        &until(
            "an Event",
            || scenario.events("Previewed"),
            |notes| !notes.is_empty(),
        )
        .await[0],
        description,
    );
}

#[tokio::test]
async fn printed_start_command_has_no_nested_quotes_and_takes_a_reason() {
    let scenario = Scenario::with_dead_letters("typed-start", 3).await;
    scenario.start_consumer(accept()).await;
    scenario.clients.produce("typed-start", 3, 2).await;
    let problems = preview(&scenario, "plan", json!({})).await.problems;
    let is_no_consumers =
        |problem: &redrive::api::Problem| problem.is(redrive::api::ProblemKind::NoLiveConsumers);
    assert!(
        problems.iter().all(is_no_consumers),
        "defaults and repeated keys must not warn: {problems:?}"
    );
    let text = message(&scenario.replay("plan").await.status.expect("a status"));
    let command = text
        .split_once("without the plugin: kubectl ")
        .expect("a command")
        .1;
    let [before, patch, ""] = command.split(['"', '\'']).collect::<Vec<_>>()[..] else {
        panic!("{command}")
    };
    let patch = patch.replace(']', ", {op: add, path: /spec/reason, value: INC-77}]");
    let arguments: Vec<_> = before.split_whitespace().chain([patch.as_str()]).collect();
    Cluster::shared()
        .await
        .kubectl(&arguments)
        .await
        .expect("the printed command succeeds");
    assert_eq!(scenario.until_finished("plan").await.0, "AllSettled");
    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    assert!(
        ledger
            .iter()
            .flat_map(|entry| &entry.value)
            .any(|value| String::from_utf8_lossy(value).contains("INC-77"))
    );
}

#[tokio::test]
async fn returned_message_with_two_dead_letters_is_sent_once() {
    let scenario = Scenario::with_dead_letters("typed-both", 4).await;
    scenario
        .create_replay("first", json!({"action": "Replay"}))
        .await;
    scenario.until_sent("first", 1).await;
    scenario.reject_until(8).await;
    scenario.until_finished("first").await;
    scenario.start_consumer(accept()).await;
    let user = User::in_namespace("typed-both").await;
    let older = "typed-both --include-replayed --message 0@0";
    user.expect_output(
        &format!("preview {older}"),
        0,
        &["select its newer dead letter instead"],
    )
    .await;
    preview(
        &scenario,
        "all",
        json!({"selection": {"includeReplayed": true}}),
    )
    .await;
    replay_expecting(&scenario, "all", "AllSettled").await;
    user.expect_output("show typed-both", 0, &["all 4 processed"])
        .await;
    let newer = [4, 5, 6, 7].map(|offset| format!("dlq.typed-both-0@{offset}"));
    assert_eq!(
        scenario
            .replayed("typed-both", "all", "read_committed")
            .await,
        newer
    );
}
