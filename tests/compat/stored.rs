//! Objects and ledger entries that a released version stored are still read completely and with the same meaning.

use super::{C4CC839, FE5CB2A, RELEASES, Release, assert_preserved};
use crate::query::run_query;
use crate::support::{Cluster, Kafka, Operator, Scenario, accept, base64, dead_letter_headers, message, reason, until};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redrive::api::dlq_query::MessagesQuestion;
use redrive::api::{DLQQuery, DLQReplay, ShareGroupDLQ};
use redrive::kafka::TopicId;
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::{PartitionSets, by_partition};
use redrive::ledger::{HistoryCache, Ledger, LedgerSpec, LedgerSummary};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Where a ShareGroupDLQ's status has the IDs of its dead-letter topic, its source topic and the ledger.
const TOPIC_IDS: [&str; 3] = ["/status/topic/id", "/status/sources/0/id", "/status/broker/ledgerTopicId"];
const CLUSTER_ID: &str = "/status/broker/clusterId";

fn parse_objects(text: &str) -> Vec<Value> {
    serde_json::from_str(&text.replace("KAFKA", "kafka:9092")).expect("JSON")
}

fn find_replay(objects: &str, name: &str) -> Value {
    parse_objects(objects).into_iter().find(|object| object["metadata"]["name"] == name).expect(name)
}

fn string_at<'v>(object: &'v Value, pointer: &str) -> &'v str {
    object.pointer(pointer).and_then(Value::as_str).expect(pointer)
}

/// Converts a topic ID from base64, as statuses have it, to a UUID, as the ledger has it.
fn to_uuid(topic_id: &str) -> String {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(topic_id).expect("base64");
    TopicId::from_slice(&bytes).expect("16 bytes").to_string()
}

/// Creates the object with its status, and returns what the API server stored.
async fn restore(namespace: &str, object: &Value) -> Value {
    let cluster = Cluster::shared().await;
    let mut object = object.clone();
    object["metadata"] = json!({"name": object["metadata"]["name"], "namespace": namespace});
    let apply = ["apply", "--server-side", "--validate=strict", "-o", "json", "-f", "-"];
    cluster.kubectl_with_stdin(&apply, &object.to_string()).await.expect("the spec is accepted");
    let apply_status = [&apply[..], &["--subresource=status", "--force-conflicts"]].concat();
    let stored = cluster.kubectl_with_stdin(&apply_status, &object.to_string()).await.expect("the status is accepted");
    serde_json::from_str(&stored).expect("JSON")
}

/// Writes each row of ledger.tsv to its original partition, modulo `partitions`.
async fn restore_ledger(topic: &str, partitions: i32, rows: &str) -> Ledger {
    let kafka = Kafka::shared().await;
    let spec = LedgerSpec { topic: topic.into(), partitions, replication_factor: None };
    let ledger = Ledger::ensure(&Admin::connect(&kafka.settings()), &spec).await.expect("a ledger");
    let record = |row: &str| {
        let cells: Vec<_> = row.trim_start_matches("Partition:").split('\t').collect();
        let partition = cells[0].parse::<i32>().expect("a partition") % partitions;
        json!({"partition": partition, "key": base64(cells[1]), "value": base64(cells[2])})
    };
    let records: Vec<_> = rows.lines().map(record).collect();
    kafka.clients().request("produce", json!({"topic": topic, "records": records})).await;
    ledger
}

/// Formats offsets as the `redrive.dead_letter` header does, sorted as text.
fn dead_letter_ids(topic: &str, sets: &PartitionSets) -> Vec<String> {
    let mut ids = Vec::new();
    for (partition, offsets) in sets.iter() {
        ids.extend(offsets.iter().map(|offset| format!("{topic}-{partition}@{offset}")));
    }
    ids.sort();
    ids
}

#[tokio::test]
async fn objects_round_trip_without_loss() {
    for release in RELEASES {
        let namespace = format!("released-objects-{}", release.0);
        Cluster::shared().await.create_namespace(&namespace).await;
        for object in parse_objects(&release.read("objects.json")) {
            let stored = restore(&namespace, &object).await;
            let parsed = match string_at(&object, "/kind") {
                "DLQReplay" => json!(serde_json::from_value::<DLQReplay>(stored).expect("a DLQReplay")),
                "DLQQuery" => json!(serde_json::from_value::<DLQQuery>(stored).expect("a DLQQuery")),
                _ => json!(serde_json::from_value::<ShareGroupDLQ>(stored).expect("a ShareGroupDLQ")),
            };
            for part in ["spec", "status"] {
                let path = format!("{} {} {part}", release.0, object["metadata"]["name"]);
                assert_preserved(&object[part], &parsed[part], &path);
            }
        }
    }
}

/// Both fixtures have six replays and dismiss offsets 20 to 24. `handled` is what was replayed or dismissed.
async fn assert_ledger_matches_statuses(release: Release, topic: &str, handled: PartitionSets) {
    let rows = release.read("ledger.tsv");
    let settings = Kafka::shared().await.settings();
    let admin = Admin::connect(&settings);
    let dlq = dead_letter_topic_id(&rows).parse().expect("a topic ID");
    let ledger = restore_ledger(&format!("released.ledger.{}", release.0), 8, &rows).await;
    let history = HistoryCache::default().read(&ledger, &admin, &settings, dlq).await.expect("the ledger is readable");
    assert_eq!((history.entries, history.replays().count()), (rows.lines().count(), 6));

    let ids = |sets: &PartitionSets| dead_letter_ids("dlq", sets);
    let objects = parse_objects(&release.read("objects.json"));
    for replay in history.replays() {
        let uid = &replay.start().uid;
        let object = objects.iter().find(|object| object["metadata"]["uid"] == *uid).expect("the replay's object");
        let status = serde_json::from_value::<DLQReplay>(object.clone()).expect("a replay").status.expect("a status");
        assert_eq!(ids(&replay.sent()), dead_letter_headers("dlq", &[&status.sent]), "{uid}");
        assert_eq!(ids(&replay.uncertain_offsets()), dead_letter_headers("dlq", &[&status.uncertain]), "{uid}");
        assert_eq!(replay.end.as_ref().map_or("Suspended", |end| end.reason.as_str()), reason(&status));
    }
    let dismissed: Vec<_> = history.replays().flat_map(|replay| ids(&replay.dismissed())).collect();
    assert_eq!(dismissed, ids(&[(0, (20..25).collect())].into()));

    let mut closed = PartitionSets::new();
    for replay in history.replays() {
        for (sent, ..) in replay.sent_moves().filter(|(sent, ..)| sent.is_to(None)) {
            closed.entry(sent.dlq_partition).or_default().union_with(&sent.dlq_offsets);
        }
        by_partition::add(&mut closed, &replay.dismissed());
        replay.start.iter().for_each(|start| by_partition::add(&mut closed, &start.redundant));
    }
    assert_eq!(ids(&closed), ids(&handled));

    let mut done = LedgerSummary::default();
    done.catch_up(&ledger, &admin, &settings).await.expect("the ledger is readable");
    assert!(done.revision(dlq) > 0);
    assert_eq!(done.owned(dlq).map(|owned| (owned.topic.as_str(), owned.adopted)), Some((topic, false)));
}

/// Every ledger key starts with the ID of its dead-letter topic.
fn dead_letter_topic_id(ledger_rows: &str) -> &str {
    ledger_rows.split(['\t', '/']).nth(1).expect("a ledger key")
}

#[tokio::test]
async fn ledger_matches_stored_statuses() {
    let handled = [(0, (0..60).collect()), (1, (0..42).collect())].into();
    assert_ledger_matches_statuses(FE5CB2A, "dlq.orders", handled).await;
    let handled = [(0, (0..25).chain(40..52).collect())].into();
    assert_ledger_matches_statuses(C4CC839, "dlq.compat-stored", handled).await;
}

/// Adds accepted records at the offsets that the fixture's replays wrote to, then stops the operator so that it cannot
/// see a half-restored state. Returns the ShareGroupDLQ, whose status has this run's topic IDs.
async fn prepare_restore(scenario: &Scenario, partitions: usize) -> Value {
    scenario.clients.produce(&scenario.name, 200, partitions).await;
    scenario.start_consumer(accept()).await;
    let queue = async || json!(scenario.dlqs().get(&scenario.name).await.expect("the queue"));
    let queue = until("the topic IDs", queue, |queue| TOPIC_IDS.iter().all(|id| queue.pointer(id).is_some())).await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    queue
}

/// Restores the paused replay and the ledger, and starts the current operator.
async fn restore_paused(scenario: &mut Scenario, objects: &str, ledger_rows: &str) {
    let mut paused = find_replay(objects, "paused");
    // The ledger was copied while its operator was running, so the takeover looks like one after a crash.
    paused["spec"]["onInterruption"] = json!("Resume");
    let restored = restore(&scenario.namespace, &paused).await;
    let ledger_rows = ledger_rows.replace(string_at(&paused, "/metadata/uid"), string_at(&restored, "/metadata/uid"));
    restore_ledger(&scenario.ledger(), 1, &ledger_rows).await;
    scenario.operator = Operator::start(&scenario.namespace, &[]).await;
}

/// Asserts that the replay settles `total` messages, of which the current operator sends exactly `remaining`.
async fn assert_completes(scenario: &Scenario, replay: &str, total: i64, remaining: PartitionSets) {
    let (reason, status) = scenario.until_finished(replay).await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((total, total)));
    let expected = dead_letter_ids(&scenario.dead_letter_topic(), &remaining);
    assert_eq!(scenario.replayed(&scenario.name, replay, "read_uncommitted").await, expected);
}

#[tokio::test]
async fn paused_replay_of_fe5cb2a_resumes() {
    const OLD_SOURCE_ID: &str = "a729a143-0e85-4552-bb90-0a705c8e8019";
    let name = "released-paused";
    // The fixture's dead-letter topic had 70 records in partition 0 and 60 in partition 1.
    let mut scenario = Scenario::start(name).await.add_dead_letters(120, json!({"topic": {"partitions": 2}})).await;
    scenario.clients.produce(name, 10, 1).await;
    scenario.reject_until(130).await;
    let queue = prepare_restore(&scenario, 2).await;

    let read =
        |file| ["orders", "shop", "default"].iter().fold(FE5CB2A.read(file), |text, old| text.replace(old, name));
    let [dlq_id, source_id, _] = TOPIC_IDS.map(|pointer| to_uuid(string_at(&queue, pointer)));
    let rows = read("ledger.tsv");
    let rows = rows.replace(dead_letter_topic_id(&rows), &dlq_id).replace(OLD_SOURCE_ID, &source_id);
    restore_paused(&mut scenario, &read("objects.json"), &rows).await;

    scenario.patch_replay("paused", json!({"suspend": false})).await;
    assert_completes(&scenario, "paused", 63, [(0, (60..70).collect()), (1, (42..60).collect())].into()).await;
}

/// Reads a fixture of c4cc839 with this run's cluster and topic IDs, which Kafka chooses at random.
fn read_with_current_ids(file: &str, queue: &Value) -> String {
    let old_queue = &parse_objects(&C4CC839.read("objects.json"))[0];
    let mut text = C4CC839.read(file).replace(string_at(old_queue, CLUSTER_ID), string_at(queue, CLUSTER_ID));
    for pointer in TOPIC_IDS {
        let old_id = string_at(old_queue, pointer);
        let new_id = string_at(queue, pointer);
        text = text.replace(old_id, new_id).replace(&to_uuid(old_id), &to_uuid(new_id));
    }
    text
}

/// Computes a token as c4cc839 does, from the exact bytes that it hashes.
fn released_token(preview_fixture: &str) -> String {
    let fixture: Value = serde_json::from_str(preview_fixture).expect("JSON");
    let hash = Sha256::digest(string_at(&fixture, "/tokenInput"));
    format!("pv1-{}", hex::encode(&hash[..16]))
}

#[tokio::test]
async fn paused_replay_and_preview_of_c4cc839_continue() {
    // The name is part of the token and of the spec digest, so it must be the one in the fixture.
    let name = "compat-stored";
    let mut scenario = Scenario::with_one_partition(name, 101).await;
    let queue = prepare_restore(&scenario, 1).await;

    let fixture: Value = serde_json::from_str(&C4CC839.read("preview.json")).expect("JSON");
    let old_token = string_at(&fixture, "/token");
    assert_eq!(released_token(&C4CC839.read("preview.json")), old_token);
    let token = released_token(&read_with_current_ids("preview.json", &queue));
    let objects = read_with_current_ids("objects.json", &queue).replace(old_token, &token);
    let previewed = find_replay(&objects, "previewed");
    restore(name, &previewed).await;
    restore_paused(&mut scenario, &objects, &read_with_current_ids("ledger.tsv", &queue)).await;

    scenario.patch_replay("paused", json!({"suspend": false, "messagesPerSecond": 1000})).await;
    assert_completes(&scenario, "paused", 30, [(0, (52..70).collect())].into()).await;

    scenario.create_replay("fresh", previewed["spec"].clone()).await;
    assert_eq!(scenario.until_previewed("fresh").await.token, token, "the same data must give the same token");
    // The token must resolve to the stored preview, not to this one.
    scenario.replays().delete("fresh", &Default::default()).await.expect("the preview is deleted");

    scenario.patch_replay("previewed", json!({"action": "Replay", "previewToken": token})).await;
    assert_completes(&scenario, "previewed", 30, [(0, (70..100).collect())].into()).await;
    let records = scenario.clients.read(&scenario.ledger(), "read_committed").await;
    let mut entries = records.iter().filter_map(|record| serde_json::from_slice::<Value>(record.value.as_ref()?).ok());
    let start = entries.find(|entry| entry["kind"] == "start" && entry["entry"]["name"] == "previewed");
    assert_eq!(start.expect("a start entry")["entry"]["spec_digest"], fixture["specDigest"]);

    assert_return_is_traced_to_its_origin(&scenario).await;
}

/// The fixture's replay `returned` sent the message at source offset 0 to offset 100, where it failed again. Neither that
/// record nor its ledger entry names the origin.
async fn assert_return_is_traced_to_its_origin(scenario: &Scenario) {
    let returned = run_query::<MessagesQuestion>(scenario, json!({"selection": {"returned": true}})).await.messages;
    let origins: Vec<_> =
        returned.iter().map(|row| (row.offset, row.first_source.as_ref().map(|at| at.offset))).collect();
    assert_eq!(origins, [(100, Some(0))]);

    let selection = json!({"offsets": [{"partition": 0, "ranges": "35-36,100"}]});
    scenario.create_replay("traced", json!({"action": "Replay", "selection": selection})).await;
    assert_completes(scenario, "traced", 3, [(0, [35, 36, 100].into_iter().collect())].into()).await;
    let records = scenario.clients.read(&scenario.name, "read_committed").await;
    for (record, origin) in records[records.len() - 3..].iter().zip([0, 35, 36]) {
        let header = record.header("redrive.origin").expect("an origin");
        assert!(header.starts_with(&format!("{}-0@{origin}/", scenario.name)), "{header}");
    }
}
