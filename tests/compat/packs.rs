//! A released version's packs are read whole. Packing a stored ledger changes none of its
//! answers.

use super::breaks::WRITTEN_FORMAT;
use super::plugin::{Session, current_plugin};
use super::queue::Queue;
use super::stored::{dead_letter_topic_id, expand_offset_sets, restore_ledger, string_at};
use super::{CONSUMER_GROUP_13D845B1, R13D845B1, Release, SIBLINGS, assert_preserved};
use crate::queue::World;
use crate::replay::cost::empty_queue;
use crate::support::packing::InMemory;
use crate::support::packing::PACK_AT_ONCE;
use crate::support::{Kafka, WAIT_TIMEOUT};
use base64::{Engine, prelude::BASE64_STANDARD};
use redrive::api::{DLQReplay, replay_status};
use redrive::kafka::TopicId;
use redrive::kafka::admin::Admin;
use redrive::ledger::{ActionKind, Follower, FormatMarker, History, Pack, ReplayIndex};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

/// Returns the JSON of the runs in the body of a pack's record.
fn unpack(record: &Value) -> String {
    let compressed = BASE64_STANDARD
        .decode(string_at(record, "/entry/body"))
        .expect("base64");
    String::from_utf8(zstd::decode_all(&compressed[..]).expect("zstd")).expect("UTF-8")
}

/// Edits the text of a pack's record and of the runs in it, and updates the checksum.
pub fn rewrite_pack(record: &str, edit: impl Fn(String) -> String) -> String {
    let parsed: Value = serde_json::from_str(record).expect("JSON");
    let runs = edit(unpack(&parsed));
    let body = BASE64_STANDARD.encode(zstd::bulk::compress(runs.as_bytes(), 0).expect("zstd"));
    let fields = |body: &str| {
        let checksum = crc32c::crc32c(body.as_bytes());
        format!(r#""body":"{body}","checksum":{checksum}"#)
    };
    let (head, tail) = record
        .split_once(&fields(string_at(&parsed, "/entry/body")))
        .expect("a body with its checksum");
    [edit(head.into()), fields(&body), edit(tail.into())].concat()
}

/// Restores the fixture's ledger with exactly the bytes that the release wrote, and reads it.
async fn read_ledger(release: Release, prefix: &str) -> (TopicId, Arc<History>) {
    let rows = release.read("ledger.tsv");
    let dlq = dead_letter_topic_id(&rows).parse().expect("a topic ID");
    let ledger = restore_ledger(&release.name(prefix), 8, &rows).await;
    let settings = Kafka::shared().await.settings();
    let snapshot = Follower::new(&settings, &Admin::connect(&settings))
        .read(&ledger)
        .await
        .expect("the ledger is readable");
    assert!(!snapshot.has_unrecorded_loss(dlq));
    let history = snapshot.history(dlq).await;
    let history = history.expect("the entries are readable");
    history.replays().await.expect("the packs open");
    (dlq, history)
}

#[track_caller]
fn assert_entry_preserved(old: &Value, new: &Value, path: &str) {
    assert_preserved(&expand_offset_sets(old), &expand_offset_sets(new), path);
}

fn assert_has_runs(history: &History, pack: &Value) {
    let text = unpack(pack);
    for run in serde_json::Deserializer::from_str(&text).into_iter() {
        let run: Value = run.expect("JSON");
        let uid = string_at(&run, "/start/uid");
        let replay = history.started(uid).in_memory().expect("the packed run");
        let read = json!({
            "start": replay.start(), "intent": replay.intent, "outcomes": replay.outcomes,
            "unconfirmed": replay.unconfirmed, "end": replay.end,
        });
        for (entry, read) in read.as_object().expect("an object") {
            assert_entry_preserved(&run[entry], read, &format!("{uid} {entry}"));
        }
    }
}

#[tokio::test]
async fn entries_in_format_5_are_read_without_loss() {
    let mut kinds = BTreeSet::new();
    for release in [R13D845B1, CONSUMER_GROUP_13D845B1, SIBLINGS] {
        let (_, history) = read_ledger(release, "released-format-5").await;
        let latest: BTreeMap<_, _> = release
            .rows("ledger.tsv")
            .into_iter()
            .map(|row| (row[1].clone(), row))
            .collect();
        for (key, row) in latest {
            let record: Value = serde_json::from_str(&row[2]).expect("JSON");
            if record["v"] != 5 {
                continue;
            }
            let (kind, entry) = (string_at(&record, "/kind"), &record["entry"]);
            let read = match kind {
                "pack" => {
                    assert_has_runs(&history, &record);
                    json!(serde_json::from_value::<Pack>(entry.clone()).expect("a pack"))
                }
                "digest" => json!(*history.digest),
                "format" => {
                    json!(serde_json::from_value::<FormatMarker>(entry.clone()).expect("a marker"))
                }
                "start" => {
                    assert!(entry["siblings"].is_array(), "{key} has no siblings");
                    let replay = history.started(string_at(entry, "/uid")).in_memory();
                    json!(replay.expect("the replay").start())
                }
                _ => panic!("{key} was not read"),
            };
            assert_entry_preserved(entry, &read, &key);
            kinds.insert(kind.to_owned());
        }
    }
    assert_eq!(Vec::from_iter(kinds), ["digest", "format", "pack", "start"]);
}

#[tokio::test]
async fn dead_letters_that_packed_runs_sent_stay_closed() {
    for (release, group) in [
        (R13D845B1, "stored-packs"),
        (CONSUMER_GROUP_13D845B1, "stored-compacted"),
    ] {
        let (dlq, history) = read_ledger(release, "released-packs").await;
        assert_eq!((history.digest.packs, history.pack_count()), (1, 2));

        let unpacked: Vec<_> = history
            .unpacked_replays()
            .map(|replay| replay.start().uid.clone())
            .collect();
        let index = ReplayIndex::new(&history, dlq, group, None);
        let index = index.load_retained().in_memory();
        for offset in 2..=6 {
            let action = index.of_dead_letter(0, offset).expect("an action");
            assert_eq!(action.kind, ActionKind::Sent, "{group} {offset}");
            assert!(!unpacked.contains(&action.replay.uid), "{group} {offset}");
        }
        assert!(index.of_dead_letter(0, 7).is_none(), "7 was parked");
    }
}

async fn states_and_log(queue: &Queue) -> Vec<Value> {
    let mut session = Session::new(current_plugin(), &queue.scenario.name);
    let mut answers = Vec::new();
    for command in [
        "messages {queue} --limit 500 --include-replayed",
        "log {queue} --limit 100",
    ] {
        let (mut output, mut printed) = session.run_json(command).await;
        // On a busy machine, a query gives up on its count, and with it on the next attempts.
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while command.starts_with("messages")
            && output.status.success()
            && !printed.to_string().contains("nextAttempt")
            && Instant::now() < deadline
        {
            (output, printed) = session.run_json(command).await;
        }
        assert!(printed["items"][0].is_object(), "{command}: {output:?}");
        answers.push(printed["items"].take());
    }
    answers
}

/// Deletes every DLQReplay, so that all runs can be packed. Returns the manual ones that sent
/// something.
async fn delete_replays(queue: &Queue) -> Vec<DLQReplay> {
    let replays = queue.scenario.replays();
    let mut applied = replays.list(&Default::default()).await.unwrap().items;
    applied.retain(|replay| {
        replay.auto_replay_run().is_none() && replay_status::progress(replay).sent > 0
    });
    replays
        .delete_collection(&Default::default(), &Default::default())
        .await
        .unwrap();
    applied
}

/// Packs all runs of a queue with automatic replay, and compacts the ledger.
pub async fn assert_packing_changes_nothing(queue: &mut Queue) {
    let applied = delete_replays(queue).await;
    let before = states_and_log(queue).await;

    let scenario = &mut queue.scenario;
    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;
    scenario.compact_ledger().await;
    scenario.restart_with(&[]).await;

    assert_eq!(states_and_log(queue).await, before);
    assert_nothing_is_sent_again(queue, applied).await;
}

/// Applies the deleted manifests again, as a GitOps tool does.
async fn assert_nothing_is_sent_again(queue: &Queue, applied: Vec<DLQReplay>) {
    let records = queue.source_records().await.len();
    for replay in applied {
        let name = replay.metadata.name.unwrap();
        queue.create_replay(&name, json!(replay.spec)).await;
        let (reason, _) = queue.scenario.until_finished(&name).await;
        assert_eq!(
            queue.source_records().await.len(),
            records,
            "{name}: {reason}"
        );
    }
}

/// This marker makes an operator that cannot read packs refuse the queue.
#[tokio::test]
async fn every_queue_of_a_packed_ledger_has_a_format_marker() {
    let (name, neighbor) = ("compat-packed", "compat-packed-neighbor");
    let (mut scenario, mut backfill) = empty_queue(name).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    world
        .apply(
            neighbor,
            &scenario.kafka.proxied(),
            json!({"topic": {"create": "Always"}}),
        )
        .await;
    world.reaches(neighbor, "Ready").await;
    backfill.is_automatic = true;
    backfill.add_replays(name, 2, 1).await;

    scenario.restart_with(&PACK_AT_ONCE).await;
    scenario.operator.until_packed().await;
    scenario.compact_ledger().await;
    let records = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    for queue in [name, neighbor] {
        let dlq = scenario.kafka.topic_id(&format!("dlq.{queue}")).await;
        let key = format!("{dlq}/format").into_bytes();
        let marker = records
            .iter()
            .rfind(|record| record.key.as_ref() == Some(&key))
            .and_then(|record| record.value.as_ref());
        let marker: Value = serde_json::from_slice(marker.expect(queue)).expect("JSON");
        assert_eq!(marker["v"], WRITTEN_FORMAT, "{queue}");
    }
}
