//! Manifests, chart values, flags, alerts and runbooks written for the last release keep working.

use super::breaks::{delete_removed_names, has_lost_its_default, uses_removed_name};
use super::plugin::current_plugin;
use super::{R4FB64C40, assert_preserved};
use crate::install::chart::{chart, documents};
use crate::support::{Cluster, Scenario, accept, message, reason, until};
use redrive::api;
use serde_json::{Value, json};
use std::process::{Command, Output};

#[tokio::test]
async fn example_manifests_apply() {
    let path = R4FB64C40.path("examples.yaml");
    let apply = [
        "apply",
        "--validate=strict",
        "--dry-run=server",
        "-o",
        "name",
        "-f",
        &path,
    ];
    let applied = Cluster::shared()
        .await
        .kubectl(&apply)
        .await
        .expect("the examples are accepted");
    assert_eq!(
        applied.lines().count(),
        documents(&R4FB64C40.read("examples.yaml")).len()
    );
}

fn is_subset(subset: &Value, superset: &Value) -> bool {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    items(subset)
        .iter()
        .all(|item| items(superset).contains(item))
}

#[test]
fn crd_fields_are_backward_compatible() {
    let crds = json!(api::crds());
    let crds = crds.as_array().expect("a list");
    for row in R4FB64C40.rows("fields.tsv") {
        let field = &row[0];
        let old: Value = serde_json::from_str(&row[1]).expect("JSON");
        let (kind, path) = field.split_once('.').expect("a field path");
        let crd = crds
            .iter()
            .find(|crd| crd["spec"]["names"]["kind"] == kind)
            .expect("the CRD");
        let pointer = format!(".{path}")
            .replace('.', "/properties/")
            .replace("[]", "/items");
        let new = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
            .pointer(&pointer)
            .expect(field);
        assert!(
            new["type"] == old["type"] || new["type"].is_null(),
            "{field} changed its type"
        );
        if has_lost_its_default(field) {
            assert!(new["default"].is_null(), "{field} has a default");
        } else if !old["default"].is_null() {
            assert_preserved(&old["default"], &new["default"], field);
        }
        assert!(
            new["enum"].is_null() || is_subset(&old["enum"], &new["enum"]),
            "{field} lost an enum value"
        );
        assert!(
            is_subset(&new["required"], &old["required"]),
            "{field} has a new required field"
        );
    }
}

/// A changed name or selector would make `helm upgrade` fail or start a second leader.
#[tokio::test]
async fn chart_values_render_the_same_objects() {
    let mut values = documents(&R4FB64C40.read("values.yaml")).remove(0);
    delete_removed_names(&mut values);
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, values.to_string()).expect("the values are written");
    let template = [
        "template",
        "dead",
        &chart(),
        "-f",
        &file.path().to_string_lossy(),
    ];
    let rendered = Cluster::shared().await.helm(&template).await;
    let rendered = documents(&rendered.expect("the values are accepted"));

    for mut old in documents(&R4FB64C40.read("rendered.yaml")) {
        delete_removed_names(&mut old);
        let id = |object: &Value| format!("{} {}", object["kind"], object["metadata"]["name"]);
        let new = rendered.iter().find(|new| id(new) == id(&old));
        assert_preserved(
            &old,
            new.unwrap_or_else(|| panic!("{} is no longer rendered", id(&old))),
            &id(&old),
        );
    }
}

/// Appends `--help`, so that the program parses the arguments and exits without acting on them.
fn run_with_help(command_line: &str) -> Output {
    let mut words = command_line.split(' ');
    let mut command = match words.next() {
        Some("redrive") => Command::new(env!("CARGO_BIN_EXE_redrive")),
        _ => Command::new(current_plugin()),
    };
    command
        .args(words)
        .arg("--help")
        .env_clear()
        .env("KUBECONFIG", "/dev/null");
    command.output().expect("the program runs")
}

#[test]
fn commands_and_flags_are_accepted() {
    for command_line in R4FB64C40.read("commands.txt").lines() {
        let output = run_with_help(command_line);
        assert_eq!(
            output.status.success(),
            !uses_removed_name(command_line),
            "{command_line}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    for invalid in [
        "redrive run --unknown",
        "kubectl-redrive unknown",
        "kubectl-redrive replay q --strategy=unknown",
    ] {
        assert!(
            !run_with_help(invalid).status.success(),
            "--help hides the error in {invalid}"
        );
    }
}

/// Reads only the `[env: …]` and `[default: …]` notes that clap generates, not the help text
/// itself.
#[test]
fn operator_flags_keep_their_variables_and_defaults() {
    let help = String::from_utf8(run_with_help("redrive run").stdout).expect("UTF-8");
    for row in R4FB64C40.rows("flags.tsv") {
        let variable = format!("[env: {}=", row[1]);
        if uses_removed_name(&variable) {
            assert!(!help.contains(&variable), "{help}");
            continue;
        }
        let entry = help
            .split("\n      --")
            .find(|entry| entry.contains(&variable))
            .expect(&variable);
        assert!(entry.starts_with(&format!("{} ", row[0])), "{entry}");
        assert!(
            row.get(2)
                .is_none_or(|default| entry.contains(&format!("[default: {default}]"))),
            "{entry}"
        );
    }
}

/// Some of these names take a rare failure to provoke. This catches a rename, but not a name that
/// is used in the wrong place.
#[test]
fn operator_contains_released_names() {
    let operator = std::fs::read(env!("CARGO_BIN_EXE_redrive")).expect("the operator");
    let mut rows = R4FB64C40.rows("literals.tsv");
    rows.retain(|row| !uses_removed_name(&row[1]));
    for row in rows {
        assert!(
            memchr::memmem::find(&operator, row[1].as_bytes()).is_some(),
            "the {} {} is gone",
            row[0],
            row[1]
        );
    }
}

#[tokio::test]
async fn printed_commands_control_a_replay_and_metrics_count_it() {
    let name = "released-commands";
    let cluster = Cluster::shared().await;
    let scenario = Scenario::with_dead_letters(name, 300).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("first", json!({"messagesPerSecond": 1}))
        .await;
    let token = scenario.until_previewed("first").await.token;
    let patch = async |spec: Value| {
        let line = format!(
            "-n {name} patch dlqreplay first --field-manager=redrive-cli --type merge -p \
             {{\"spec\":{spec}}}"
        );
        cluster
            .kubectl(&line.split(' ').collect::<Vec<_>>())
            .await
            .expect("the patch is accepted");
    };
    patch(json!({"action": "Replay", "previewToken": token})).await;
    scenario.until_sent("first", 1).await;
    patch(json!({"suspend": true})).await;
    scenario
        .until_replay("first", "a pause", |status| reason(status) == "Suspended")
        .await;
    patch(json!({"suspend": false, "messagesPerSecond": 1000})).await;
    let (reason, status) = scenario.until_finished("first").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));

    let metrics = async || {
        scenario
            .operator
            .get("/metrics")
            .await
            .expect("the metrics")
    };
    for sample in [
        "redrive_leader 1\n",
        "redrive_messages_sent_total 300\n",
        "redrive_messages_settled_total 300\n",
        "redrive_messages_returned_total 0\n",
        r#"redrive_backlog_messages{queue_namespace="released-commands",namespace="released-commands",name="released-commands"} 300"#,
        r#"redrive_reconciles_total{controller="sharegroupdlq",outcome="Changed"}"#,
    ] {
        until(sample, metrics, |metrics| {
            metrics.contains(&format!("\n{sample}"))
        })
        .await;
    }
    scenario
        .apply_dlq(json!({"kafka": {"tls": {"clientSecret": {"name": "absent"}}}}))
        .await;
    let error = r#"redrive_errors_total{controller="sharegroupdlq",kind="SecretMissing"}"#;
    until(error, metrics, |metrics| metrics.contains(error)).await;
}
