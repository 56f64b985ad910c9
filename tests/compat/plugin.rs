//! Runs the plugin session recorded in plugin.tsv, and compares exit codes, reasons and the shape
//! of the JSON output.

use super::breaks::{
    START_OF_BLOCKED_PREVIEW, current_plugin_row, current_problem_name, is_removed_leaf,
};
use super::queue::Queue;
use super::{CONSUMER_GROUP_4FB64C40, R4FB64C40, Release};
use crate::support::{Cluster, Scenario, WAIT_TIMEOUT, until};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Instant;

const DEAD_LETTERS: usize = 60;
/// The plugin's exit code.
const MESSAGES_RETURNED: i32 = 2;

pub fn current_plugin() -> PathBuf {
    let built = Path::new(env!("CARGO_BIN_EXE_redrive")).with_file_name("kubectl-redrive");
    std::env::var_os("REDRIVE_PLUGIN").map_or(built, PathBuf::from)
}

/// Runs plugin commands, and fills in `{queue}`, `{replay}` and `{token}` from the last DLQReplay
/// printed as JSON.
pub struct Session {
    plugin: PathBuf,
    queue: String,
    last_replay: Value,
    dir: tempfile::TempDir,
}

impl Session {
    pub fn new(plugin: PathBuf, queue: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(
            dir.path().join("value.json"),
            r#"{"currency":"USD","id":19}"#,
        )
        .expect("a value for `edit`");
        Self {
            plugin,
            queue: queue.into(),
            last_replay: Value::Null,
            dir,
        }
    }

    pub fn replay(&self) -> &str {
        self.last_replay["metadata"]["name"]
            .as_str()
            .unwrap_or_default()
    }

    pub async fn run(&self, arguments: &str) -> Output {
        let token = self.last_replay["status"]["preview"]["token"]
            .as_str()
            .unwrap_or_default();
        let arguments = arguments
            .replace("{queue}", &self.queue)
            .replace("{replay}", self.replay())
            .replace("{token}", token);
        let mut command = Cluster::shared().await.user_command(&self.plugin);
        // A command that reads Kafka itself refuses a namespace.
        if !arguments.contains("--bootstrap-server") {
            command.args(["-n", &self.queue]);
        }
        command
            .args(arguments.split(' '))
            .current_dir(&self.dir)
            .stdin(Stdio::null());
        command.output().await.expect("the plugin runs")
    }

    pub async fn run_json(&mut self, arguments: &str) -> (Output, Value) {
        let output = self.run(&format!("-o json {arguments}")).await;
        let printed: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        if printed["kind"] == "DLQReplay" {
            self.last_replay = printed.clone();
        }
        (output, printed)
    }
}

/// Lists every leaf of a JSON value as `path:type`. The items of an array share one path.
fn shape(value: &Value, path: &str) -> BTreeSet<String> {
    let json_type = match value {
        Value::Object(fields) => {
            return fields
                .iter()
                .flat_map(|(name, field)| shape(field, &format!("{path}.{name}")))
                .collect();
        }
        Value::Array(items) => {
            return items
                .iter()
                .flat_map(|item| shape(item, &format!("{path}[]")))
                .collect();
        }
        Value::Null => return BTreeSet::new(),
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
    };
    BTreeSet::from([format!("{path}:{json_type}")])
}

/// Lists the reason of a DLQReplay and the types of its problems.
fn reason_and_problems(replay: &Value) -> Vec<String> {
    let items = |pointer| {
        replay
            .pointer(pointer)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
    };
    let succeeded =
        items("/status/conditions").filter(|condition| condition["type"] == "Succeeded");
    let mut names: Vec<_> = succeeded
        .filter_map(|condition| condition["reason"].as_str())
        .map(String::from)
        .collect();
    for problem in items("/status/preview/problems") {
        assert!(problem["subtype"].is_null(), "{problem}");
        names.push(problem["type"].as_str().expect("a type").into());
    }
    names
}

/// The queue list gives up on the cause after three seconds, which a busy machine can exceed.
fn lacks_cause(list: &Value) -> bool {
    let queue = &list["items"][0];
    queue.get("queue").is_some_and(Value::is_object)
        && queue["mainCause"].is_null()
        && queue["mainException"].is_null()
}

async fn assert_commands_match(release: Release, queue: &Queue, mut session: Session) {
    let shapes: Value = serde_json::from_str(&release.read("plugin-output.json")).expect("JSON");
    for row in release.rows("plugin.tsv") {
        let row = current_plugin_row(row);
        let command = row[0].replace("{kafka}", &queue.scenario.kafka.proxied());
        let (mut output, mut printed) = session.run_json(&command).await;
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while lacks_cause(&printed) && Instant::now() < deadline {
            (output, printed) = session.run_json(&command).await;
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.code(),
            row[1].parse().ok(),
            "{}: {stderr}",
            row[0]
        );
        if output.status.code() == Some(MESSAGES_RETURNED) {
            queue.until_committed().await;
        }
        if row[0] == START_OF_BLOCKED_PREVIEW {
            // The session must still cause the Event `Blocked`.
            queue
                .scenario
                .start_replay(session.replay(), json!({}))
                .await;
            assert_eq!(
                queue.scenario.until_finished(session.replay()).await.0,
                "Blocked"
            );
        }
        let names = reason_and_problems(&printed);
        for name in row.get(3).into_iter().flat_map(|names| names.split(' ')) {
            assert!(
                names
                    .iter()
                    .any(|actual| actual == current_problem_name(name)),
                "{} reports {names:?}, without {name}",
                row[0]
            );
        }
        let Some(shape_name) = row.get(2).filter(|name| !name.is_empty()) else {
            continue;
        };
        let mut expected: BTreeSet<String> =
            serde_json::from_value(shapes[shape_name].clone()).expect("a shape");
        let actual = shape(&printed, "");
        expected.retain(|leaf| !is_removed_leaf(leaf));
        let missing: Vec<_> = expected.difference(&actual).collect();
        assert!(
            missing.is_empty(),
            "{} no longer prints {missing:?}: {printed:#}",
            row[0]
        );
    }
}

/// Runs the session on a new queue, whose consumer fails on the first replayed record.
async fn assert_session_matches(release: Release) {
    let name = release.name("compat-session");
    let queue = Queue::start(&name, release.queue_kind()).await;
    queue.fill(DEAD_LETTERS, DEAD_LETTERS).await;

    let session = Session::new(current_plugin(), &name);
    let object = queue.object().await;
    let manifest = json!({
        "apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": {"name": name}, "spec": object["spec"],
    });
    std::fs::write(session.dir.path().join("queue.json"), manifest.to_string())
        .expect("a manifest for `check`");
    queue
        .with_one_failure(assert_commands_match(release, &queue, session))
        .await;
    let scenario = queue.scenario;

    // The session dismisses offsets 10 to 12 and replays every other dead letter once, including
    // the returned one.
    let records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    let mut replayed: Vec<_> = records
        .iter()
        .filter_map(|record| record.header("redrive.dead_letter"))
        .collect();
    replayed.sort();
    let offsets = (0..10).chain(13..=DEAD_LETTERS);
    let mut expected: Vec<_> = offsets
        .map(|offset| format!("{}-0@{offset}", scenario.dead_letter_topic()))
        .collect();
    expected.sort();
    assert_eq!(replayed, expected);
    until_names_appear(&release.read("names.txt"), &scenario).await;
}

/// Lists the operator's metric series, the Event reasons and the record headers, each with a prefix
/// for its kind.
async fn observed_names(scenario: &Scenario) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let metrics = scenario
        .operator
        .get("/metrics")
        .await
        .expect("the metrics");
    // A series may gain a label that repeats another, because every selector still matches.
    let metrics = metrics.replace(&scenario.name, "NAME");
    for line in metrics.replace(r#"queue_namespace="NAME","#, "").lines() {
        if let Some(declaration) = line.strip_prefix("# TYPE ") {
            names.insert(format!("metric {declaration}"));
        } else if line.starts_with("redrive_") {
            names.insert(format!(
                "series {}",
                line.rsplit_once(' ').expect("a sample").0
            ));
        }
    }
    let list_events = [
        "-n",
        &scenario.namespace,
        "get",
        "events",
        "-o",
        "jsonpath={.items[*].reason}",
    ];
    let reasons = Cluster::shared()
        .await
        .kubectl(&list_events)
        .await
        .expect("the Events");
    names.extend(
        reasons
            .split_whitespace()
            .map(|reason| format!("event {reason}")),
    );
    for record in scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await
    {
        names.extend(
            record
                .headers
                .iter()
                .map(|(name, _)| format!("header {}", String::from_utf8_lossy(name))),
        );
    }
    names
}

pub(super) async fn until_names_appear(names: &str, scenario: &Scenario) {
    let expected: BTreeSet<_> = names.lines().map(String::from).collect();
    let missing = async || &expected - &observed_names(scenario).await;
    until(
        "every released metric, Event reason and header",
        missing,
        BTreeSet::is_empty,
    )
    .await;
}

#[tokio::test]
async fn output_metrics_and_events_of_a_share_group_are_preserved() {
    assert_session_matches(R4FB64C40).await;
}

#[tokio::test]
async fn output_metrics_and_events_of_a_consumer_group_are_preserved() {
    assert_session_matches(CONSUMER_GROUP_4FB64C40).await;
}
