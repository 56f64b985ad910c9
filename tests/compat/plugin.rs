//! Runs the plugin session recorded in plugin.tsv, and compares exit codes and the shape of the JSON output.

use super::{C4CC839, dashboard};
use crate::query::run_query;
use crate::support::{Cluster, Scenario, WAIT_TIMEOUT, accept_except, cache, until};
use redrive::api::dlq_query::SentQuestion;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Instant;

const DEAD_LETTERS: usize = 60;

pub fn current_plugin() -> PathBuf {
    let built = Path::new(env!("CARGO_BIN_EXE_redrive")).with_file_name("kubectl-redrive");
    std::env::var_os("REDRIVE_PLUGIN").map_or(built, PathBuf::from)
}

/// Creates the queue that the session expects. The consumer rejects only the first replayed record.
async fn create_queue(name: &str) -> Scenario {
    let scenario = Scenario::with_one_partition(name, DEAD_LETTERS).await;
    scenario.start_consumer(accept_except(&DEAD_LETTERS.to_string(), "REJECT")).await;
    let status = async || json!(scenario.dlqs().get(name).await.expect("the queue").status);
    until("the backlog count", status, |status| status["backlog"]["notReplayed"] == DEAD_LETTERS).await;
    scenario
}

/// Runs plugin commands, and fills in `{queue}`, `{replay}` and `{token}` from the last DLQReplay printed.
struct Session<'a> {
    plugin: &'a Path,
    queue: &'a str,
    last_replay: Value,
}

impl<'a> Session<'a> {
    fn new(plugin: &'a Path, queue: &'a str) -> Self {
        Self { plugin, queue, last_replay: Value::Null }
    }

    async fn run(&mut self, arguments: &str) -> (Output, Value) {
        let replay = self.last_replay["metadata"]["name"].as_str().unwrap_or_default();
        let token = self.last_replay["status"]["preview"]["token"].as_str().unwrap_or_default();
        let arguments = arguments.replace("{queue}", self.queue).replace("{replay}", replay).replace("{token}", token);
        let mut command = Cluster::shared().await.user_command(self.plugin);
        command.args(["-n", self.queue, "-o", "json"]).args(arguments.split(' ')).stdin(Stdio::null());
        let output = command.output().await.expect("the plugin runs");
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
            return fields.iter().flat_map(|(name, field)| shape(field, &format!("{path}.{name}"))).collect();
        }
        Value::Array(items) => return items.iter().flat_map(|item| shape(item, &format!("{path}[]"))).collect(),
        Value::Null => return BTreeSet::new(),
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
    };
    BTreeSet::from([format!("{path}:{json_type}")])
}

async fn assert_session_matches(plugin: &Path, scenario: &Scenario) {
    let shapes: Value = serde_json::from_str(&C4CC839.read("plugin-output.json")).expect("JSON");
    let mut session = Session::new(plugin, &scenario.name);
    for row in C4CC839.rows("plugin.tsv") {
        let (mut output, mut printed) = session.run(&row[0]).await;
        // The queue list gives up on the cause after three seconds, which a busy machine can exceed.
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while printed["items"][0].get("mainCause").is_some_and(Value::is_null) && Instant::now() < deadline {
            (output, printed) = session.run(&row[0]).await;
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), row[1].parse().ok(), "{}: {stderr}", row[0]);
        let Some(shape_name) = row.get(2) else { continue };
        let mut expected: BTreeSet<String> = serde_json::from_value(shapes[shape_name].clone()).expect("a shape");
        let actual = shape(&printed, "");
        // `rest` prints the DLQReplay that it created, which selects by `remainderOf` where the released one listed offsets.
        if actual.contains(".spec.selection.remainderOf:string") {
            expected.retain(|path| !path.starts_with(".spec.selection.offsets[]"));
        }
        let missing: Vec<_> = expected.difference(&actual).collect();
        assert!(missing.is_empty(), "{} no longer prints {missing:?}: {printed:#}", row[0]);
    }

    // The session dismisses offsets 10 to 12 and replays every other dead letter once, including the returned one.
    let records = scenario.clients.read(&scenario.name, "read_committed").await;
    let mut replayed: Vec<_> = records.iter().filter_map(|record| record.header("redrive.dead_letter")).collect();
    replayed.sort();
    let offsets = (0..10).chain(13..=DEAD_LETTERS);
    let mut expected: Vec<_> = offsets.map(|offset| format!("{}-0@{offset}", scenario.dead_letter_topic())).collect();
    expected.sort();
    assert_eq!(replayed, expected);
}

/// Lists the operator's metric series, the Event reasons and the record headers, each with a prefix for its kind.
async fn observed_names(scenario: &Scenario) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let metrics = scenario.operator.get("/metrics").await.expect("the metrics");
    for line in metrics.replace(&scenario.name, "NAME").lines() {
        if let Some(declaration) = line.strip_prefix("# TYPE ") {
            names.insert(format!("metric {declaration}"));
        } else if line.starts_with("redrive_") {
            names.insert(format!("series {}", line.rsplit_once(' ').expect("a sample").0));
        }
    }
    let list_events = ["-n", &scenario.namespace, "get", "events", "-o", "jsonpath={.items[*].reason}"];
    let reasons = Cluster::shared().await.kubectl(&list_events).await.expect("the Events");
    names.extend(reasons.split_whitespace().map(|reason| format!("event {reason}")));
    for record in scenario.clients.read(&scenario.name, "read_committed").await {
        names.extend(record.headers.iter().map(|(name, _)| format!("header {}", String::from_utf8_lossy(name))));
    }
    names
}

/// One test covers all of these because each depends on the replays that the session runs.
#[tokio::test]
async fn plugin_output_metrics_events_and_dashboard_routes_are_preserved() {
    let scenario = create_queue("compat-current-plugin").await;
    assert_session_matches(&current_plugin(), &scenario).await;

    // The released plugin's `rest` made this query, which the current one leaves to other clients.
    let replays = scenario.replays().list(&Default::default()).await.expect("the DLQReplays").items;
    let started = replays.iter().find(|replay| replay.status.as_ref().is_some_and(|status| !status.sent.is_empty()));
    run_query::<SentQuestion>(&scenario, json!({"replay": started.expect("a replay").metadata.name})).await;

    let expected: BTreeSet<_> = C4CC839.read("names.txt").lines().map(String::from).collect();
    let missing = async || &expected - &observed_names(&scenario).await;
    until("every released metric, Event reason and header", missing, BTreeSet::is_empty).await;

    dashboard::assert_routes_preserved(&scenario).await;
}

#[tokio::test]
async fn released_plugin_works_with_current_operator() {
    let plugin = cache("released").join("kubectl-redrive");
    let scenario = create_queue("compat-released-plugin").await;
    assert_session_matches(&plugin, &scenario).await;
}
