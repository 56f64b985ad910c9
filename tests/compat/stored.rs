//! Objects and ledger entries that a released version stored are still read completely and with the
//! same meaning.

use super::packs::assert_packing_changes_nothing;
use super::plugin::until_names_appear;
use super::queue::{Queue, order};
use super::{
    ALL_FIXTURES, AUTOMATIC, C4CC839, CONSUMER_GROUP, CONSUMER_GROUP_4FB64C40,
    CONSUMER_GROUP_675E2EE2, CONSUMER_GROUP_C810515B, EDITS, EXPIRED, FE5CB2A, ORIGINALS,
    R1A606706, R4FB64C40, R675E2EE2, Release, assert_preserved,
};
use crate::query::{round_trip, run_query};
use crate::support::packing::InMemory;
use crate::support::{
    Cluster, Kafka, Operator, Scenario, accept, base64, dead_letter_headers, message, reason, until,
};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams};
use redrive::api::dlq_query::MessagesQuestion;
use redrive::api::{
    AutomaticHandling, ConsumerGroupDLQ, DLQQuery, DLQReplay, PartitionRanges, Problem,
    ProblemKind, QueueKind, ShareGroupDLQ,
};
use redrive::kafka::TopicId;
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::{OffsetSet, PartitionSets};
use redrive::ledger::{Copied, Evidence, Follower, History, Ledger, LedgerSpec, Rewinds};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Where a queue's status has the IDs of its dead-letter topic, its source topic and the ledger.
const TOPIC_IDS: [&str; 3] = [
    "/status/topic/id",
    "/status/sources/0/id",
    "/status/broker/ledgerTopicId",
];
const CLUSTER_ID: &str = "/status/broker/clusterId";

pub fn parse_objects(text: &str) -> Vec<Value> {
    serde_json::from_str(&text.replace("KAFKA", "kafka:9092")).expect("JSON")
}

fn find_replay(objects: &str, name: &str) -> Value {
    parse_objects(objects)
        .into_iter()
        .find(|object| object["metadata"]["name"] == name)
        .expect(name)
}

pub fn string_at<'v>(object: &'v Value, pointer: &str) -> &'v str {
    object
        .pointer(pointer)
        .and_then(Value::as_str)
        .expect(pointer)
}

/// Converts a topic ID from base64, as statuses have it, to a UUID, as the ledger has it.
pub fn to_uuid(topic_id: &str) -> String {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(topic_id).expect("base64");
    TopicId::from_slice(&bytes).expect("16 bytes").to_string()
}

/// Creates the object with its status, and returns what the API server stored.
pub async fn restore(namespace: &str, object: &Value) -> Value {
    let mut object = object.clone();
    let metadata = object["metadata"].as_object_mut().expect("metadata");
    metadata.retain(|field, _| ["name", "labels", "annotations"].contains(&field.as_str()));
    let name = string_at(&object, "/metadata/name");

    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(
        "redrive.dev",
        "v1alpha1",
        string_at(&object, "/kind"),
    ));
    let api = Api::<DynamicObject>::namespaced_with(
        Cluster::shared().await.client().await,
        namespace,
        &resource,
    );
    let params = PatchParams::apply("kubectl").validation_strict();
    let patch = Patch::Apply(&object);
    api.patch(name, &params, &patch)
        .await
        .expect("the spec is accepted");
    json!(
        api.patch_status(name, &params.force(), &patch)
            .await
            .expect("the status is accepted")
    )
}

/// Gives a restored automatic run its owner, by which the operator recognizes it.
pub async fn restore_owner(namespace: &str, run: &Value) {
    let owners = json!({"metadata": {"ownerReferences": run["metadata"]["ownerReferences"]}});
    let name = string_at(run, "/metadata/name");
    let patch = [
        "-n",
        namespace,
        "patch",
        "dlqreplay",
        name,
        "--type=merge",
        "-p",
        &owners.to_string(),
    ];
    Cluster::shared()
        .await
        .kubectl(&patch)
        .await
        .expect("the owner is accepted");
}

/// Converts the rows of ledger.tsv to records for the Java producer.
///
/// Since 13d845b1, a row also has its offset and headers. A pack refers to the offsets of its runs,
/// so each gap that a commit marker or compaction left is filled with an entry about another topic.
fn ledger_records(rows: &str, partitions: i32) -> Vec<Value> {
    let mut records = Vec::new();
    for row in rows.lines() {
        let cells: Vec<_> = row.trim_start_matches("Partition:").split('\t').collect();
        let partition = cells[0].parse::<i32>().expect("a partition") % partitions;
        let value = (cells[2] != "null").then(|| base64(cells[2]));
        let mut record = json!({"partition": partition, "key": base64(cells[1]), "value": value});
        if let [offset, headers] = cells[3..] {
            let offset = offset.parse().expect("an offset");
            assert!(records.len() <= offset, "{row} is out of order");
            records.resize(offset, filler_record(partition));
            let headers: Vec<[String; 2]> = serde_json::from_str(headers).expect("headers");
            record["headers"] = headers
                .iter()
                .map(|[name, value]| json!([name, base64(value)]))
                .collect();
        }
        records.push(record);
    }
    records
}

fn filler_record(partition: i32) -> Value {
    json!({
        "partition": partition,
        "key": base64(&format!("{}/owned", TopicId::from_u128(1))),
        "value": base64(r#"{"v":1,"kind":"owned","entry":{"topic":"filler","at":0}}"#),
        "headers": [["redrive.reads", base64("5")]],
    })
}

/// Writes each row of ledger.tsv to its original partition, modulo `partitions`.
pub async fn restore_ledger(topic: &str, partitions: i32, rows: &str) -> Ledger {
    let kafka = Kafka::shared().await;
    let spec = LedgerSpec::new(topic.into(), partitions, None);
    let ledger = Ledger::ensure(&Admin::connect(&kafka.settings()), &spec)
        .await
        .expect("a ledger");
    // A producer can get stuck if its first batch arrives before the partition has a leader.
    let offsets = async || {
        kafka
            .clients()
            .try_request("offsets", json!({"topic": topic}))
            .await
    };
    until("the ledger's leaders", offsets, Result::is_ok)
        .await
        .expect("the offsets");
    let records = ledger_records(rows, partitions);
    kafka
        .clients()
        .request("produce", json!({"topic": topic, "records": records}))
        .await;
    ledger
}

/// Formats offsets as the `redrive.dead_letter` header does, sorted as text.
fn dead_letter_ids(topic: &str, sets: &PartitionSets) -> Vec<String> {
    let mut ids = Vec::new();
    for (partition, offsets) in sets.iter() {
        ids.extend(
            offsets
                .iter()
                .map(|offset| format!("{topic}-{partition}@{offset}")),
        );
    }
    ids.sort();
    ids
}

/// Like [`dead_letter_ids`], for the ranges of each partition in turn.
pub fn ids_in(topic: &str, ranges: &[&str]) -> Vec<String> {
    let ranges = (0..)
        .zip(ranges)
        .map(|(partition, ranges)| json!({"partition": partition, "ranges": ranges}));
    let ranges: Vec<PartitionRanges> = serde_json::from_value(ranges.collect()).expect("ranges");
    dead_letter_headers(topic, &[&ranges])
}

#[tokio::test]
async fn objects_round_trip_without_loss() {
    for release in ALL_FIXTURES {
        let namespace = release.name("released-objects");
        Cluster::shared().await.create_namespace(&namespace).await;
        for object in parse_objects(&release.read("objects.json")) {
            let stored = restore(&namespace, &object).await;
            let mut parsed = match string_at(&object, "/kind") {
                "DLQReplay" => {
                    json!(serde_json::from_value::<DLQReplay>(stored).expect("a DLQReplay"))
                }
                "DLQQuery" => {
                    json!(serde_json::from_value::<DLQQuery>(stored).expect("a DLQQuery"))
                }
                "ConsumerGroupDLQ" => {
                    json!(serde_json::from_value::<ConsumerGroupDLQ>(stored).expect("a queue"))
                }
                _ => {
                    json!(serde_json::from_value::<ShareGroupDLQ>(stored).expect("a ShareGroupDLQ"))
                }
            };
            // The types omit the default kind, which keeps it out of the spec digest.
            if let Some(queue) = parsed
                .pointer_mut("/spec/dlqRef")
                .and_then(Value::as_object_mut)
            {
                queue.entry("kind").or_insert(json!("ShareGroupDLQ"));
            }
            for part in ["spec", "status"] {
                let path = format!("{} {} {part}", release.0, object["metadata"]["name"]);
                assert_preserved(&object[part], &parsed[part], &path);
            }
        }
    }
}

#[test]
fn stored_subtype_still_names_its_problem() {
    for (release, stored_type, kind) in [
        (R4FB64C40, "AlreadyReplayed", ProblemKind::Reopened),
        (
            CONSUMER_GROUP_4FB64C40,
            "HeadersLost",
            ProblemKind::Tombstones,
        ),
    ] {
        let mut replay = find_replay(&release.read("objects.json"), "held");
        let problems: Vec<Problem> =
            serde_json::from_value(replay["status"]["preview"]["problems"].take())
                .expect("problems");
        let problem = problems.iter().find(|problem| problem.is(kind));
        assert_eq!(problem.expect("the stored problem").type_, stored_type);
    }
}

#[test]
fn stored_holds_name_problems_that_still_hold() {
    let mut held = BTreeSet::new();
    for release in ALL_FIXTURES {
        for object in parse_objects(&release.read("objects.json")) {
            let lists =
                ["autoReplay", "preview"].map(|part| object["status"][part]["holds"].as_array());
            for hold in lists.into_iter().flatten().flatten() {
                let name = string_at(hold, "/problem");
                let kind = ProblemKind::named(name).expect(name);
                assert_eq!(
                    kind.automatic_handling(),
                    AutomaticHandling::Holds,
                    "{name}"
                );
                held.insert(kind.name());
            }
        }
    }
    assert_eq!(
        Vec::from_iter(held),
        ["InexactCopy", "LedgerWasLost", "Reopened"]
    );
}

/// Restores the fixture's ledger to a new topic, and reads it.
async fn read_ledger(release: Release, prefix: &str) -> (Ledger, Arc<History>) {
    let rows = release.read("ledger.tsv");
    let settings = Kafka::shared().await.settings();
    let admin = Admin::connect(&settings);
    let dlq = dead_letter_topic_id(&rows).parse().expect("a topic ID");
    let ledger = restore_ledger(&release.name(prefix), 8, &rows).await;
    let snapshot = Follower::new(&settings, &admin)
        .read(&ledger)
        .await
        .expect("the ledger is readable");
    let history = snapshot
        .history(dlq)
        .await
        .expect("the entries are readable");
    let starts: BTreeSet<_> = rows
        .split('\t')
        .filter(|cell| cell.starts_with(&format!("{dlq}/start/")))
        .collect();
    assert_eq!(
        (
            history.entries,
            history.replays().in_memory().iter().count()
        ),
        (
            rows.lines().filter(|row| !row.contains("/owned\t")).count(),
            starts.len()
        )
    );
    (ledger, history)
}

/// `handled` is what was replayed to its source or dismissed. `owned` is the topic that the
/// operator created, if any.
async fn assert_ledger_matches_statuses(
    release: Release,
    owned: Option<&str>,
    dismissed: &[&str],
    handled: &[&str],
) {
    let (ledger, history) = read_ledger(release, "released-ledger").await;
    let ids = |sets: &PartitionSets| dead_letter_ids("dlq", sets);
    let objects = parse_objects(&release.read("objects.json"));
    for replay in history.replays().in_memory().iter() {
        let uid = &replay.start().uid;
        let object = objects
            .iter()
            .find(|object| object["metadata"]["uid"] == *uid)
            .expect("the replay's object");
        let status = serde_json::from_value::<DLQReplay>(object.clone())
            .expect("a replay")
            .status
            .expect("a status");
        assert_eq!(
            ids(&replay.sent()),
            dead_letter_headers("dlq", &[&status.sent]),
            "{uid}"
        );
        assert_eq!(
            ids(&replay.uncertain_offsets()),
            dead_letter_headers("dlq", &[&status.uncertain]),
            "{uid}"
        );
        assert_eq!(
            replay
                .end
                .as_ref()
                .map_or("Suspended", |end| end.reason.as_str()),
            reason(&status)
        );
    }
    let mut closed: Vec<_> = history
        .replays()
        .in_memory()
        .iter()
        .flat_map(|replay| ids(&replay.dismissed()))
        .collect();
    assert_eq!(closed, ids_in("dlq", dismissed), "{release:?}");

    for replay in history.replays().in_memory().iter() {
        for sent in replay.sent_moves().filter(|sent| sent.is_to(None)) {
            closed.extend(
                sent.dlq_offsets
                    .iter()
                    .map(|offset| format!("dlq-{}@{offset}", sent.dlq_partition)),
            );
        }
        closed.extend(ids(&replay.start().redundant));
    }
    closed.sort();
    closed.dedup();
    assert_eq!(closed, ids_in("dlq", handled), "{release:?}");

    let settings = Kafka::shared().await.settings();
    let dlq = dead_letter_topic_id(&release.read("ledger.tsv"))
        .parse()
        .expect("a topic ID");
    let snapshot = Follower::new(&settings, &Admin::connect(&settings))
        .read(&ledger)
        .await
        .expect("the ledger is readable");
    let done = snapshot.summary();
    assert!(done.revision(dlq) > 0);
    assert_eq!(
        done.owned(dlq)
            .map(|owned| (owned.topic.as_str(), owned.adopted)),
        owned.map(|topic| (topic, false))
    );
}

/// Every ledger key starts with the ID of its dead-letter topic.
pub fn dead_letter_topic_id(ledger_rows: &str) -> &str {
    ledger_rows.split(['\t', '/']).nth(1).expect("a ledger key")
}

#[tokio::test]
async fn ledger_matches_stored_statuses() {
    assert_ledger_matches_statuses(FE5CB2A, Some("dlq.orders"), &["20-24"], &["0-59", "0-41"])
        .await;
    assert_ledger_matches_statuses(
        C4CC839,
        Some("dlq.compat-stored"),
        &["20-24"],
        &["0-24,40-51"],
    )
    .await;
    assert_ledger_matches_statuses(
        R1A606706,
        Some("dlq.stored-plain"),
        &["20-24"],
        &["0-24,40-51"],
    )
    .await;
    assert_ledger_matches_statuses(CONSUMER_GROUP, None, &["20-24"], &["0-26,40-52"]).await;
    assert_ledger_matches_statuses(
        EDITS,
        Some("dlq.stored-edits"),
        &["20-24"],
        &["0-16,20-29,35,40-53,100"],
    )
    .await;
    assert_ledger_matches_statuses(EXPIRED, Some("dlq.stored-expired"), &[], &["0-9"]).await;
    assert_ledger_matches_statuses(AUTOMATIC, Some("dlq.stored-automatic"), &[], &["0-9"]).await;
}

#[tokio::test]
async fn entries_in_format_2_are_read_without_loss() {
    let mut kinds = BTreeSet::new();
    for release in [CONSUMER_GROUP, EDITS, EXPIRED] {
        let (_, history) = read_ledger(release, "released-format-2").await;
        // Only the latest entry with each key applies.
        let latest: BTreeMap<_, _> = release
            .rows("ledger.tsv")
            .into_iter()
            .map(|row| (row[1].clone(), row))
            .collect();
        for (key, row) in latest {
            let record: Value = serde_json::from_str(&row[2]).expect("JSON");
            if record["v"] != 2 {
                continue;
            }
            let replay = history
                .started(string_at(&record, "/entry/uid"))
                .in_memory()
                .expect("the replay");
            let kind = string_at(&record, "/kind");
            let read = match kind {
                "start" => json!(replay.start()),
                "intent" => json!(replay.intent),
                "outcome" => json!(replay.outcomes[0]),
                "uncertain" => json!(replay.uncertain[0]),
                _ => json!(replay.unconfirmed),
            };
            assert_preserved(&record["entry"], &read, &key);
            kinds.insert(kind.to_owned());
        }
    }
    assert_eq!(
        Vec::from_iter(kinds),
        ["intent", "outcome", "start", "uncertain", "unconfirmed"]
    );
}

/// Replaces each offset set with its offsets, because Roaring can encode a short run in two ways.
pub fn expand_offset_sets(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, field)| (name.clone(), expand_offset_sets(field)))
            .collect(),
        Value::Array(items) => items.iter().map(expand_offset_sets).collect(),
        // The encoding starts with the number of 32-bit bitmaps, which is one.
        Value::String(text) if text.starts_with("AQAAAAAAAAA") => {
            serde_json::from_value::<OffsetSet>(value.clone())
                .expect("an offset set")
                .iter()
                .collect()
        }
        _ => value.clone(),
    }
}

#[tokio::test]
async fn entries_in_format_3_are_read_without_loss() {
    let mut entries = Vec::new();
    for release in [R675E2EE2, CONSUMER_GROUP_675E2EE2] {
        let (_, history) = read_ledger(release, "released-format-3").await;
        let latest: BTreeMap<_, _> = release
            .rows("ledger.tsv")
            .into_iter()
            .map(|row| (row[1].clone(), row))
            .collect();
        for (key, row) in latest {
            let record: Value = serde_json::from_str(&row[2]).expect("JSON");
            if record["v"] != 3 {
                continue;
            }
            let replay = record["entry"]["uid"]
                .as_str()
                .and_then(|uid| history.started(uid).in_memory());
            let kind = string_at(&record, "/kind");
            let read = match (kind, replay) {
                ("loss", _) => json!(history.loss),
                ("rewinds", _) => {
                    // The history keeps only the union of the rewinds, so the other fields come
                    // from the parsed entry.
                    let entry: Rewinds =
                        serde_json::from_value(record["entry"].clone()).expect("a rewinds entry");
                    let rewinds =
                        history.rewinds[entry.group.as_str()].missing_from(&Default::default());
                    json!(Rewinds { rewinds, ..entry })
                }
                ("start", Some(replay)) => json!(replay.start()),
                ("reopened", Some(replay)) => json!(replay.reopened[0]),
                ("unconfirmed", Some(replay)) => json!(replay.unconfirmed),
                _ => panic!("{key} was not read"),
            };
            assert_preserved(
                &expand_offset_sets(&record["entry"]),
                &expand_offset_sets(&read),
                &key,
            );
            entries.push(json!({kind: read}));
        }
    }

    for needs_format_3 in [
        "/loss",
        "/rewinds",
        "/reopened",
        "/unconfirmed/taken_back",
        "/start/reopens",
        "/start/destination/replay_topics",
        "/start/destination/is_elsewhere",
    ] {
        assert!(
            entries
                .iter()
                .any(|entry| entry.pointer(needs_format_3).is_some()),
            "no entry has {needs_format_3}"
        );
    }
}

#[tokio::test]
async fn entries_in_format_4_are_read_without_loss() {
    let mut entries = Vec::new();
    for release in [CONSUMER_GROUP_C810515B, ORIGINALS] {
        let (_, history) = read_ledger(release, "released-format-4").await;
        let mut copied = Copied::default();
        for row in release.rows("ledger.tsv") {
            let record: Value = serde_json::from_str(&row[2]).expect("JSON");
            if record["v"] != 4 {
                continue;
            }
            let kind = string_at(&record, "/kind");
            let read = match kind {
                "loss" => json!(history.loss),
                "start" => {
                    let replay = history
                        .started(string_at(&record, "/entry/uid"))
                        .in_memory();
                    json!(replay.expect("the replay").start())
                }
                "evidence" => {
                    // The history keeps only the union of the evidence. The fixture's rewinds are
                    // equal, so each must equal that union.
                    let mut entry: Evidence =
                        serde_json::from_value(record["entry"].clone()).expect("an evidence entry");
                    copied.add(&entry.copied);
                    if entry.rewind.is_some() {
                        let rewinds = &history.rewinds[entry.group.as_str()];
                        entry.rewind = rewinds.missing_from(&Default::default()).into_iter().next();
                    }
                    json!(entry)
                }
                _ => panic!("{} was not read", row[1]),
            };
            assert_preserved(
                &expand_offset_sets(&record["entry"]),
                &expand_offset_sets(&read),
                &row[1],
            );
            entries.push(json!({kind: read}));
        }
        assert_eq!(*history.copied, copied, "{release:?}");
    }

    for needs_format_4 in [
        "/evidence/rewind",
        "/evidence/copied/closed",
        "/evidence/copied/doubted",
        "/loss/accept_with",
        "/start/originals",
    ] {
        assert!(
            entries
                .iter()
                .any(|entry| entry.pointer(needs_format_4).is_some()),
            "no entry has {needs_format_4}"
        );
    }
}

/// Stops the operator, so that it cannot see a half-restored state. Returns the queue, whose status
/// has this run's IDs.
async fn stop_operator(scenario: &Scenario, queue: impl AsyncFn() -> Value) -> Value {
    let queue = until(
        "the topic IDs",
        || queue(),
        |queue| TOPIC_IDS.iter().all(|id| queue.pointer(id).is_some()),
    )
    .await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    queue
}

/// Restores the paused replay, and returns its old and its new UID.
async fn restore_paused(namespace: &str, objects: &str) -> [String; 2] {
    let mut paused = find_replay(objects, "paused");
    // The ledger was copied while its operator was running, so the takeover looks like one after a
    // crash.
    paused["spec"]["onInterruption"] = json!("Resume");
    let restored = restore(namespace, &paused).await;
    [paused, restored].map(|replay| string_at(&replay, "/metadata/uid").to_owned())
}

/// Asserts that the replay settles `total` messages, of which the current operator sends exactly
/// `remaining`.
async fn assert_completes(scenario: &Scenario, replay: &str, total: i64, remaining: &[&str]) {
    let (reason, status) = scenario.until_finished(replay).await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        status
            .progress
            .map(|progress| (progress.sent, progress.settled)),
        Some((total, total))
    );
    let expected = ids_in(&scenario.dead_letter_topic(), remaining);
    assert_eq!(
        scenario
            .replayed(&scenario.name, replay, "read_uncommitted")
            .await,
        expected
    );
}

#[tokio::test]
async fn paused_replay_of_fe5cb2a_resumes() {
    const OLD_SOURCE_ID: &str = "a729a143-0e85-4552-bb90-0a705c8e8019";
    let name = "released-paused";
    // The fixture's dead-letter topic had 70 records in partition 0 and 60 in partition 1.
    let mut scenario = Scenario::start(name)
        .await
        .add_dead_letters(120, json!({"topic": {"partitions": 2}}))
        .await;
    scenario.clients.produce(name, 10, 1).await;
    scenario.reject_until(130).await;
    // These stand in for the records that the fixture's replays wrote.
    scenario.clients.produce(name, 200, 2).await;
    scenario.start_consumer(accept()).await;
    let queue = stop_operator(&scenario, async || {
        json!(scenario.dlqs().get(name).await.expect("the queue"))
    })
    .await;

    let read = |file| {
        ["orders", "shop", "default"]
            .iter()
            .fold(FE5CB2A.read(file), |text, old| text.replace(old, name))
    };
    let [dlq_id, source_id, _] = TOPIC_IDS.map(|pointer| to_uuid(string_at(&queue, pointer)));
    let rows = read("ledger.tsv");
    let rows = rows
        .replace(dead_letter_topic_id(&rows), &dlq_id)
        .replace(OLD_SOURCE_ID, &source_id);
    let [old_uid, new_uid] = restore_paused(name, &read("objects.json")).await;
    restore_ledger(&scenario.ledger(), 1, &rows.replace(&old_uid, &new_uid)).await;
    scenario.operator = Operator::start(name, &[]).await;

    scenario
        .patch_replay("paused", json!({"suspend": false}))
        .await;
    assert_completes(&scenario, "paused", 63, &["60-69", "42-59"]).await;
}

/// A fixture's queue, recreated in Kafka.
struct Restored {
    release: Release,
    queue: Queue,
    /// Each ID in the fixture, and the one that Kafka or the API server chose for this run.
    ids: Vec<[String; 2]>,
}

impl Restored {
    /// Recreates the dead letters, followed by accepted records at the offsets that the fixture's
    /// replays wrote to. The operator stays stopped until [`Self::start`].
    async fn prepare(release: Release) -> Self {
        let old = parse_objects(&release.read("objects.json")).remove(0);
        // The name is part of the token and of the spec digest, so it must be the one in the
        // fixture.
        let queue = Queue::start(string_at(&old, "/metadata/name"), release.queue_kind()).await;
        if release.queue_kind() == QueueKind::ConsumerGroupDLQ {
            // For this kind, the operator would create the ledger only at the first replay.
            restore_ledger(&queue.scenario.ledger(), 1, "").await;
        }
        queue
            .fill(
                old["status"]["backlog"]["messages"]
                    .as_u64()
                    .expect("a count") as usize,
                200,
            )
            .await;
        let new = stop_operator(&queue.scenario, async || queue.object().await).await;

        let pair = |pointer| [&old, &new].map(|queue| string_at(queue, pointer).to_owned());
        let mut ids = vec![pair(CLUSTER_ID), pair("/metadata/uid")];
        for pointer in TOPIC_IDS {
            ids.extend([pair(pointer), pair(pointer).map(|id| to_uuid(&id))]);
        }
        Self {
            release,
            queue,
            ids,
        }
    }

    /// Reads a file of the fixture with this run's IDs.
    fn read(&self, file: &str) -> String {
        self.ids
            .iter()
            .fold(self.release.read(file), |text, [old, new]| {
                text.replace(old, new)
            })
    }

    /// Restores the ledger and starts the current operator, which must count and report as the
    /// released one did.
    async fn start(&mut self) {
        restore_ledger(&self.queue.scenario.ledger(), 1, &self.read("ledger.tsv")).await;
        self.queue.scenario.operator = Operator::start(&self.queue.scenario.namespace, &[]).await;

        let objects = parse_objects(&self.read("objects.json"));
        let counts = |queue: &Value| {
            let backlog = &queue["status"]["backlog"];
            ["notReplayed", "unconfirmed"].map(|field| backlog[field].as_i64())
        };
        let expected = counts(&objects[0]);
        let matches = |actual: &[_; 2]| {
            expected
                .iter()
                .zip(actual)
                .all(|(old, new)| old.is_none() || old == new)
        };
        until(
            &format!("the counts {expected:?}"),
            async || counts(&self.queue.object().await),
            matches,
        )
        .await;

        assert_ledger_queries_match(&self.queue.scenario, &objects).await;
    }
}

/// Repeats the stored queries that only read the ledger, and compares the answers.
pub async fn assert_ledger_queries_match(scenario: &Scenario, objects: &[Value]) {
    for old in objects
        .iter()
        .filter(|object| is_plain_ledger_query(&object["spec"]))
    {
        let query = json!({"metadata": {"generateName": "again-"}, "spec": old["spec"]});
        let new =
            json!(round_trip(scenario, &serde_json::from_value(query).expect("a query")).await);
        let answer =
            |query| serde_json::from_str(string_at(query, "/status/answer")).expect("JSON");
        assert_preserved(
            &answer(old),
            &answer(&new),
            string_at(old, "/metadata/name"),
        );
    }
}

/// Whether this is the spec of a query whose answer comes only from the ledger, and is not
/// encrypted.
fn is_plain_ledger_query(spec: &Value) -> bool {
    (spec["activity"].is_object() || spec["sent"].is_object()) && spec["answerTo"].is_null()
}

/// Computes a token as the releases do, from the exact bytes that they hash.
fn released_token(preview_fixture: &str) -> String {
    let fixture: Value = serde_json::from_str(preview_fixture).expect("JSON");
    let hash = Sha256::digest(string_at(&fixture, "/tokenInput"));
    format!("pv1-{}", hex::encode(&hash[..16]))
}

/// Completes the replay `paused`, which has yet to send `remaining`, and then the preview
/// `previewed`.
async fn assert_paused_replay_and_preview_continue(release: Release, remaining: &str) -> Queue {
    let mut restored = Restored::prepare(release).await;
    let name = restored.queue.scenario.name.clone();

    let fixture: Value = serde_json::from_str(&release.read("preview.json")).expect("JSON");
    let old_token = string_at(&fixture, "/token");
    assert_eq!(released_token(&release.read("preview.json")), old_token);
    let token = released_token(&restored.read("preview.json"));
    let objects = restored.read("objects.json").replace(old_token, &token);
    let previewed = find_replay(&objects, "previewed");
    restore(&name, &previewed).await;
    restored.ids.push(restore_paused(&name, &objects).await);
    restored.start().await;

    let scenario = &restored.queue.scenario;
    scenario
        .patch_replay(
            "paused",
            json!({"suspend": false, "messagesPerSecond": 1000}),
        )
        .await;
    assert_completes(scenario, "paused", 30, &[remaining]).await;

    scenario
        .create_replay("fresh", previewed["spec"].clone())
        .await;
    assert_eq!(
        scenario.until_previewed("fresh").await.token == token,
        release.queue_kind() == QueueKind::ShareGroupDLQ,
        "the same data must give the same token, unless that now covers a mapping"
    );
    // The token must resolve to the stored preview, not to this one.
    scenario
        .replays()
        .delete("fresh", &Default::default())
        .await
        .expect("the preview is deleted");

    scenario
        .patch_replay(
            "previewed",
            json!({"action": "Replay", "previewToken": token}),
        )
        .await;
    assert_completes(scenario, "previewed", 30, &["70-99"]).await;
    let records = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    let mut entries = records
        .iter()
        .filter_map(|record| serde_json::from_slice::<Value>(record.value.as_ref()?).ok());
    let start =
        entries.find(|entry| entry["kind"] == "start" && entry["entry"]["name"] == "previewed");
    assert_eq!(
        start.expect("a start entry")["entry"]["spec_digest"],
        fixture["specDigest"]
    );
    restored.queue
}

#[tokio::test]
async fn paused_replay_and_preview_of_c4cc839_continue() {
    let mut queue = assert_paused_replay_and_preview_continue(C4CC839, "52-69").await;
    assert_return_is_traced_to_its_origin(&queue.scenario).await;

    // Format 1 has no automatic runs, so this adds one to pack.
    let selection = json!({"causes": ["Rejected", "DeliveryLimit"]});
    queue
        .patch(json!({"autoReplay": {"delay": "1s", "selection": selection}}))
        .await;
    let status = async || queue.object().await["status"]["autoReplay"].take();
    until("a run", status, |status| {
        status["state"] == "Idle" && status["lastRun"].is_object()
    })
    .await;
    assert_packing_changes_nothing(&mut queue).await;
}

#[tokio::test]
async fn paused_replay_and_preview_of_1a606706_continue() {
    let queue = assert_paused_replay_and_preview_continue(R1A606706, "52-69").await;
    assert_return_is_traced_to_its_origin(&queue.scenario).await;
}

#[tokio::test]
async fn paused_replay_and_preview_of_a_consumer_group_continue() {
    assert_paused_replay_and_preview_continue(CONSUMER_GROUP, "53-69").await;
}

#[tokio::test]
async fn paused_replay_and_preview_keep_their_edit() {
    let queue = assert_paused_replay_and_preview_continue(EDITS, "54-69").await;
    let previewed = find_replay(&EDITS.read("objects.json"), "previewed");
    let digest = string_at(&previewed, "/status/preview/edit/digest");
    let mut ids = Vec::new();
    for record in queue
        .source_records()
        .await
        .iter()
        .filter(|record| record.header("redrive.replay").is_some())
    {
        let value: Value =
            serde_json::from_slice(record.value.as_ref().expect("a value")).expect("JSON");
        assert_eq!(value["currency"], "CHF");
        assert_eq!(record.header("fixed").as_deref(), Some("yes"));
        assert_eq!(record.header("redrive.edited").as_deref(), Some(digest));
        assert!(record.headers.iter().all(|(name, _)| name != b"app.null"));
        ids.push(value["id"].clone());
    }
    assert_eq!(ids, Vec::from_iter(54..100));
}

#[tokio::test]
async fn expired_messages_stay_unconfirmed() {
    let mut restored = Restored::prepare(EXPIRED).await;
    restored.start().await;
    let unconfirmed = json!({"selection": {"unconfirmed": true}});
    for (name, spec, expected) in [("open", json!({}), 0), ("unconfirmed", unconfirmed, 10)] {
        restored.queue.create_replay(name, spec).await;
        assert_eq!(
            restored.queue.scenario.until_previewed(name).await.messages,
            expected,
            "{name}"
        );
    }
}

/// The fixture's first run parked offsets 10 and 11.
#[tokio::test]
async fn automatic_replay_continues_and_skips_parked_messages() {
    let mut restored = Restored::prepare(AUTOMATIC).await;
    let Scenario {
        name,
        kafka,
        clients,
        ..
    } = &restored.queue.scenario;
    let (name, clients) = (name.clone(), clients.clone());
    let objects = parse_objects(
        &restored
            .read("objects.json")
            .replace("KAFKA", &kafka.proxied()),
    );
    let mut old_queue = objects[0].clone();
    // The operator has to count again.
    old_queue["status"]
        .as_object_mut()
        .expect("a status")
        .remove("backlog");
    old_queue["status"]["autoReplay"]["parked"] = json!(0);
    restore(&name, &old_queue).await;
    let old_run = find_replay(
        &restored.read("objects.json"),
        string_at(&old_queue, "/status/autoReplay/lastRun/name"),
    );
    let new_run = restore(&name, &old_run).await;
    restore_owner(&name, &old_run).await;
    restored
        .ids
        .push([&old_run, &new_run].map(|run| string_at(run, "/metadata/uid").to_owned()));
    restored.start().await;

    let queue = &restored.queue;
    queue
        .with_one_failure(clients.request(
            "produce",
            json!({"topic": name, "records": [order(212, "chf")]}),
        ))
        .await;
    let status = async || queue.object().await["status"]["autoReplay"].take();
    let status = until(
        "the second run, and two parked messages",
        status,
        |status| {
            status["lastRun"]["number"] == 2
                && status["lastRun"]["endTime"].is_string()
                && status["parked"] == 2
        },
    )
    .await;
    let run = string_at(&status, "/lastRun/name");
    assert_completes(&queue.scenario, run, 1, &["12"]).await;
    assert_eq!(
        json!(queue.scenario.replay(run).await.metadata.labels)["redrive.dev/auto-replay-run"],
        "2"
    );
    until_names_appear(&R4FB64C40.read("auto-replay-names.txt"), &queue.scenario).await;
    assert_packing_changes_nothing(&mut restored.queue).await;
}

/// The fixture's replay `returned` sent the message at source offset 0 to offset 100, where it
/// failed again. In c4cc839, neither that record nor its ledger entry names the origin.
async fn assert_return_is_traced_to_its_origin(scenario: &Scenario) {
    let returned =
        run_query::<MessagesQuestion>(scenario, json!({"selection": {"returned": true}}))
            .await
            .messages;
    let origins: Vec<_> = returned
        .iter()
        .map(|row| (row.offset, row.first_source.as_ref().map(|at| at.offset)))
        .collect();
    assert_eq!(origins, [(100, Some(0))]);

    let selection = json!({"offsets": [{"partition": 0, "ranges": "35-36,100"}]});
    scenario
        .create_replay(
            "traced",
            json!({"action": "Replay", "selection": selection}),
        )
        .await;
    assert_completes(scenario, "traced", 3, &["35-36,100"]).await;
    let records = scenario
        .clients
        .read(&scenario.name, "read_committed")
        .await;
    for (record, origin) in records[records.len() - 3..].iter().zip([0, 35, 36]) {
        let header = record.header("redrive.origin").expect("an origin");
        assert!(
            header.starts_with(&format!("{}-0@{origin}/", scenario.name)),
            "{header}"
        );
    }
}
