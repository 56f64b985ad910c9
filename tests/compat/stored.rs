//! What the released version wrote to the API server and to the ledger opens whole, and means the same.

use super::{assert_kept, read};
use crate::support::{Cluster, Kafka, Operator, Story, accept, base64, letters, message, reason, until};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redrive::api::{DLQReplay, ShareGroupDLQ};
use redrive::kafka::TopicId;
use redrive::kafka::admin::Admin;
use redrive::kafka::offset_set::PartitionSets;
use redrive::ledger::{Done, Histories, Ledger, LedgerSpec};
use serde_json::{Value, json};

const DEAD_LETTER_TOPIC: &str = "536eab5b-280b-4cc1-98c2-c701f0f4638d";
const SOURCE_TOPIC: &str = "a729a143-0e85-4552-bb90-0a705c8e8019";

fn objects(text: &str) -> Vec<Value> {
    serde_json::from_str(&text.replace("KAFKA", "kafka:9092")).expect("JSON")
}

/// Creates the object with its status, and gives what the API server has then.
async fn restore(namespace: &str, object: &Value) -> Value {
    let (cluster, mut object) = (Cluster::shared().await, object.clone());
    object["metadata"] = json!({"name": object["metadata"]["name"], "namespace": namespace});
    let apply = ["apply", "--server-side", "--validate=strict", "-o", "json", "-f", "-"];
    cluster.kubectl_with(&apply, &object.to_string()).await.expect("its spec is taken");
    let status = [&apply[..], &["--subresource=status", "--force-conflicts"]].concat();
    let stored = cluster.kubectl_with(&status, &object.to_string()).await.expect("its status is taken");
    serde_json::from_str(&stored).expect("JSON")
}

/// Writes the rows of ledger.tsv, each to the partition it had, as far as the topic has as many.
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
    kafka.clients().ask("produce", json!({"topic": topic, "records": records})).await;
    ledger
}

/// As `letters` lists those of a status.
fn listed(sets: &PartitionSets) -> Vec<String> {
    let all =
        sets.iter().flat_map(|(partition, set)| set.iter().map(move |offset| format!("dlq-{partition}@{offset}")));
    let mut all: Vec<_> = all.collect();
    all.sort();
    all
}

#[tokio::test]
async fn its_objects_lose_nothing_in_the_api_server_or_in_the_operator() {
    Cluster::shared().await.namespace("released-objects").await;
    for object in objects(&read("objects.json")) {
        let stored = restore("released-objects", &object).await;
        let understood = match object["kind"] == "DLQReplay" {
            true => json!(serde_json::from_value::<DLQReplay>(stored).expect("a DLQReplay")),
            false => json!(serde_json::from_value::<ShareGroupDLQ>(stored).expect("a ShareGroupDLQ")),
        };
        for part in ["spec", "status"] {
            assert_kept(&object[part], &understood[part], &format!("{} {part}", object["metadata"]["name"]));
        }
    }
}

#[tokio::test]
async fn its_ledger_gives_the_answers_that_its_statuses_have() {
    let (rows, settings) = (read("ledger.tsv"), Kafka::shared().await.settings());
    let (admin, dlq) = (Admin::connect(&settings), DEAD_LETTER_TOPIC.parse().expect("an id"));
    let ledger = restore_ledger("released.ledger", 8, &rows).await;
    let history = Histories::default().read(&ledger, &admin, &settings, dlq).await.expect("it opens");
    assert_eq!((history.entries, history.replays.len()), (rows.lines().count(), 6));
    let objects = objects(&read("objects.json"));
    for (uid, replay) in &history.replays {
        let object = objects.iter().find(|object| object["metadata"]["uid"] == *uid).expect("its object");
        let status = serde_json::from_value::<DLQReplay>(object.clone()).expect("a replay").status.expect("a status");
        assert_eq!(listed(&replay.sent()), letters("dlq", &[&status.sent]), "{uid}");
        assert_eq!(listed(&replay.uncertain_letters()), letters("dlq", &[&status.uncertain]), "{uid}");
        assert_eq!(replay.end.as_ref().map_or("Suspended", |end| end.reason.as_str()), reason(&status));
    }
    let dismissed: Vec<_> = history.replays.values().flat_map(|replay| listed(&replay.dismissed())).collect();
    assert_eq!(dismissed, listed(&[(0, (20..25).collect())].into()));

    let mut done = Done::default();
    done.catch_up(&ledger, &admin, &settings).await.expect("it opens");
    let handled = [(0, (0..60).collect()), (1, (0..42).collect())].into();
    assert_eq!(done.of(dlq).map(listed), Some(listed(&handled)));
    assert_eq!(done.owned(dlq).map(|owned| (owned.topic.as_str(), owned.adopted)), Some(("dlq.orders", false)));
}

/// Topics as that ledger knows them: 70 and 60 dead letters, and accepted records where its replays had sent to.
async fn as_it_was(name: &str) -> Story {
    let story = Story::begin(name).await.and_dead_letters(120, json!({"topic": {"partitions": 2}})).await;
    story.clients.produce(name, 10, 1).await;
    story.reject_until(130).await;
    story.clients.produce(name, 200, 2).await;
    story.start_consumer(accept()).await;
    story
}

/// Kafka chooses the ids of topics, so the stored ones are replaced by today's: of the dead-letter topic and of its source.
async fn topic_ids(story: &Story) -> [String; 2] {
    let status = async || json!(story.dlqs().get(&story.name).await.expect("the queue").status);
    let status = until("its source", status, |status| status["sources"][0]["id"].is_string()).await;
    [&status["topic"]["id"], &status["sources"][0]["id"]].map(|id| {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(id.as_str().expect("an id")).expect("base64");
        TopicId::from_slice(&bytes).expect("16 bytes").to_string()
    })
}

#[tokio::test]
async fn its_paused_replay_goes_on_with_exactly_the_rest() {
    let name = "released-paused";
    let mut story = as_it_was(name).await;
    let [dead_letter_topic, source] = topic_ids(&story).await;
    story.operator.terminate();
    story.operator.ended().await;

    let here = |file| ["orders", "shop", "default"].iter().fold(read(file), |text, old| text.replace(old, name));
    let paused = objects(&here("objects.json")).into_iter().find(|object| object["metadata"]["name"] == "paused");
    let paused = paused.expect("the paused replay");
    let restored = restore(name, &paused).await;
    let [old, new] = [&paused, &restored].map(|object| object["metadata"]["uid"].as_str().expect("a uid"));
    let rows = here("ledger.tsv").replace(DEAD_LETTER_TOPIC, &dead_letter_topic).replace(SOURCE_TOPIC, &source);
    restore_ledger(&story.ledger(), 1, &rows.replace(old, new)).await;

    story.operator = Operator::start(name, &[]).await;
    story.patch_replay("paused", json!({"suspend": false})).await;
    let (reason, status) = story.finished("paused").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(status.progress.map(|progress| (progress.sent, progress.settled)), Some((63, 63)));
    let rest = listed(&[(0, (60..70).collect()), (1, (42..60).collect())].into());
    let rest: Vec<_> = rest.iter().map(|letter| letter.replace("dlq", &story.dead_letter_topic())).collect();
    assert_eq!(story.replayed(name, "paused", "read_uncommitted").await, rest);
}
