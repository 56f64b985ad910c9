//! Measurements, each as a ratio to a peer on the same broker in the same run: `make bench`. They prove nothing about what is
//! right, and so are no part of `make test`.

mod concurrent;
mod declaring;
mod painting;
mod querying;
mod queues;
mod soak;
mod takeover;
mod transactions;

use crate::support::{AS_SHIPPED, Kafka, Operator, Options, Story, accept, java, message, reason, until, until_within};
use redrive::api::DLQReplayStatus;
use redrive::kafka::TopicPartition;
use redrive::kafka::record::Header;
use redrive::kafka::sender::{Outgoing, Sender};
use serde_json::{Value, json};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a measurement may take.
const PATIENCE: Duration = Duration::from_secs(600);
/// Records in one transaction of the filling.
const CHUNK: usize = 10_000;

fn number(name: &str, default: usize) -> usize {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_secs_f64())
}

/// A line of two times.
fn compare(what: &str, ours: Duration, peer: Duration) {
    row(what, seconds(ours), seconds(peer), peer.div_duration_f64(ours));
}

/// One line of the table.
fn row(what: &str, ours: String, peer: String, ratio: f64) {
    println!("| {what} | {ours} | {peer} | {ratio:.2} |");
}

/// A story whose group has dead letters of `count` more records of `size` bytes.
async fn filled(name: &str, count: usize, size: usize) -> Story {
    let story = begin(name, 2, 1).await;
    fill(&story, count, size, (2, 1)).await;
    story
}

async fn broker() -> &'static Kafka {
    Kafka::own(Options { jvm: &AS_SHIPPED, ..Options::default() }).await
}

/// A story with two dead letters, and so many partitions of the source and of the dead-letter topic.
async fn begin(name: &str, of_source: usize, of_letters: usize) -> Story {
    let kafka = broker().await;
    kafka.clients().create_topic(name, of_source as i32, json!({})).await;
    // Past the proxy that other tests cut connections with.
    let dlq = json!({"kafka": {"bootstrapServers": kafka.direct()}, "topic": {"partitions": of_letters}});
    Story::begin_with_topic(kafka, name, of_source).await.and_dead_letters(2, dlq).await
}

async fn fill(story: &Story, count: usize, size: usize, (of_source, of_letters): (i32, i32)) {
    let mut sender = Sender::own(&story.kafka.settings(), "filling").await.expect("a producer");
    let value = bytes::Bytes::from(vec![b'v'; size]);
    let places: Vec<_> =
        (0..of_source).map(|partition| Arc::new(TopicPartition::new(&story.name, partition))).collect();
    for _ in 0..count.div_ceil(CHUNK) {
        let record = |i: usize| Outgoing::new(places[i % places.len()].clone(), None, Some(value.clone()));
        let (filling, places, _) =
            sender.transact((0..CHUNK).map(record).collect(), |_| Vec::new()).await.expect("records");
        let letters = places.iter().map(|at| letter(story, at.to.partition, at.offset, of_letters)).collect();
        sender = filling.transact(letters, |_| Vec::new()).await.expect("dead letters").0;
    }
}

/// As the broker writes them.
fn letter(story: &Story, partition: i32, offset: i64, partitions: i32) -> Outgoing {
    let headers = [
        ("__dlq.errors.topic", story.name.clone()),
        ("__dlq.errors.partition", partition.to_string()),
        ("__dlq.errors.offset", offset.to_string()),
        ("__dlq.errors.group", story.name.clone()),
        ("__dlq.errors.delivery.count", "1".into()),
        ("__dlq.errors.message", "Offset rejected by client.".into()),
    ];
    let headers = headers.iter().map(|(key, value)| Header::new(key, Some(value.as_bytes()))).collect();
    let to = TopicPartition::new(story.dead_letter_topic(), partition % partitions);
    Outgoing { headers, ..Outgoing::new(to.into(), None, None) }
}

/// What Kafka's own tool prints.
async fn tool(class: &str, arguments: &[&str]) -> String {
    let mut command = java();
    command.arg("-Xmx512m").arg(class).args(arguments);
    let output = tokio::task::spawn_blocking(move || command.output()).await.expect("a thread").expect("java");
    let told = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{told}{}", String::from_utf8_lossy(&output.stderr));
    told
}

/// Records a second of kafka-producer-perf-test.sh, which is idempotent and waits for all replicas by default.
async fn producer_rate(kafka: &Kafka, topic: &str, count: usize, size: usize, more: &[&str]) -> f64 {
    let servers = format!("bootstrap.servers={}", kafka.direct());
    let (count, size) = (count.to_string(), size.to_string());
    let arguments =
        ["--topic", topic, "--num-records", &count, "--record-size", &size, "--throughput", "-1", "--producer-props"];
    let told =
        tool("org.apache.kafka.tools.ProducerPerformance", &[&arguments[..], &[&servers, "acks=all"], more].concat())
            .await;
    let last = told.lines().rev().find(|line| line.contains("records/sec")).unwrap_or_default();
    let rate = last.split(", ").nth(1).and_then(|part| part.split(' ').next()?.parse().ok());
    rate.unwrap_or_else(|| panic!("a rate in {told}"))
}

/// How long kafka-consumer-perf-test.sh takes for the records of a topic, the joining of its group not counted.
async fn consumer_time(kafka: &Kafka, topic: &str, records: usize) -> Duration {
    let (servers, count) = (kafka.direct(), records.to_string());
    let arguments = ["--bootstrap-server", &servers, "--topic", topic, "--num-records", &count, "--timeout", "60000"];
    let told = tool("org.apache.kafka.tools.ConsumerPerformance", &arguments).await;
    let fields: Vec<&str> = told.lines().last().unwrap_or_default().split(", ").collect();
    let consumed: usize = fields.get(4).and_then(|field| field.parse().ok()).unwrap_or(0);
    assert!(consumed >= records, "{told}");
    let millis = fields.get(7).and_then(|field| field.parse().ok());
    Duration::from_millis(millis.unwrap_or_else(|| panic!("a fetch time in {told}")))
}

/// Records a second of a script of the usual kind.
async fn kcat_rate(kafka: &Kafka, from: &str, to: &str, count: usize) -> Option<f64> {
    Command::new("kcat").arg("-V").output().ok().filter(|output| output.status.success())?;
    let servers = kafka.direct();
    let script = format!(
        "kcat -q -b {servers} -C -t {from} -o beginning -e -c {count} | kcat -b {servers} -P -t {to} -X acks=all -X enable.idempotence=true"
    );
    let began = Instant::now();
    let status = tokio::task::spawn_blocking(move || Command::new("sh").args(["-c", &script]).status()).await;
    assert!(status.expect("a thread").expect("a shell").success());
    Some(count as f64 / began.elapsed().as_secs_f64())
}

/// Returns when so many reconciles of ShareGroupDLQs have ended.
async fn until_looked_at(operator: &Operator, count: usize) {
    let looks = || async {
        let page = operator.get("/metrics").await.expect("its figures");
        let lines =
            page.lines().filter(|line| line.starts_with("redrive_reconciles_total{controller=\"sharegroupdlq\""));
        lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum::<usize>()
    };
    until_within(PATIENCE, "a look at all objects", looks, |looks| *looks >= count).await;
}

/// The ledger's entries of that kind.
async fn entries(story: &Story, kind: &str) -> Vec<Value> {
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    let parsed = ledger.iter().filter_map(|record| serde_json::from_slice::<Value>(record.value.as_ref()?).ok());
    parsed.filter(|entry| entry["kind"] == kind).map(|entry| entry["entry"].clone()).collect()
}

fn times(entries: &[Value]) -> impl Iterator<Item = i64> {
    entries.iter().filter_map(|entry| entry["at"].as_i64())
}

/// Records a second from the first intent to the last outcome in the ledger.
async fn replay_rate(story: &Story, count: usize) -> f64 {
    let (intents, outcomes) = (entries(story, "intent").await, entries(story, "outcome").await);
    let (begin, end) = (times(&intents).min().unwrap_or_default(), times(&outcomes).max().unwrap_or_default());
    count as f64 * 1000.0 / (end - begin) as f64
}

async fn ledger_bytes(story: &Story) -> usize {
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    ledger.iter().map(|record| record.value.as_ref().map_or(0, Vec::len)).sum()
}

/// One with offsets on the topic and no member: it keeps transactions small, and takes no processor time.
async fn leave_share_group(story: &Story, topic: &str) {
    story.clients.start_share_consumer(topic, topic, topic, accept()).await;
    let offsets = || story.clients.ask("shareOffsets", json!({"group": topic}));
    // They have no start yet: the topic is empty.
    until("its offsets", offsets, |offsets| offsets[0].is_object()).await;
    story.clients.stop_share_consumer(topic).await;
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn sending() {
    for (size, count, is_read) in
        [(100, 500_000, false), (1024, 300_000, false), (10_240, 60_000, false), (100, 500_000, true)]
    {
        let count = number("BENCH_RECORDS", count);
        let name = format!("bench-sending-{size}-{is_read}");
        let story = filled(&name, count, size).await;
        for topic in ["to", "peer", "kcat"] {
            story.clients.create_topic(&format!("{name}-{topic}"), 2, json!({})).await;
        }
        let peer = producer_rate(story.kafka, &format!("{name}-peer"), count, size, &[]).await;
        let to = format!("{name}-to");
        if is_read {
            println!("to a topic of a share group");
            leave_share_group(&story, &to).await;
        }
        let spec = json!({
            "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": to}, "messagesPerSecond": 1_000_000,
            "allowOtherReaders": [to],
        });
        story.create_replay("run", spec).await;
        let over = |status: &DLQReplayStatus| status.completion_time.is_some();
        let replay = story.until_replay_within(PATIENCE, "run", "the end", over).await;
        let status = replay.status.expect("a status");
        let reason = reason(&status);
        assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
        let sent = status.progress.map_or(0, |progress| progress.sent) as usize;
        let ours = replay_rate(&story, sent).await;
        let told = |rate: f64| format!("{rate:.0} records/s");
        let what = format!("sending {sent} records of {size} B all at once, beside kafka-producer-perf-test");
        row(&what, told(ours), told(peer), ours / peer);
        if let Some(kcat) = kcat_rate(story.kafka, &name, &format!("{name}-kcat"), count).await {
            row(&format!("the same, beside kcat -C \\| kcat -P ({size} B)"), told(ours), told(kcat), ours / kcat);
        }
        println!(
            "{} slices; ledger: {:.3} bytes for each message; peak memory of the operator: {} MiB",
            entries(&story, "outcome").await.len(),
            ledger_bytes(&story).await as f64 / sent as f64,
            story.operator.peak_memory() >> 20
        );
    }
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn previewing() {
    for count in [100_000, number("BENCH_LETTERS", 1_000_000)] {
        let name = format!("bench-previewing-{count}");
        let story = filled(&name, count, 100).await;
        preview(&story, count).await;
        replaying_all(&story, count + 2).await;
    }
}

#[tokio::test]
#[ignore = "a measurement: make bench"]
async fn partitions() {
    let (story, tenth) = (begin("bench-partitions", 100, 100).await, number("BENCH_LETTERS", 10_000_000) / 10);
    println!("in 100 partitions");
    for (more, all) in [(tenth, tenth), (9 * tenth, 10 * tenth)] {
        fill(&story, more, 100, (100, 100)).await;
        preview(&story, all).await;
    }
}

async fn preview(story: &Story, count: usize) {
    let letters = consumer_time(story.kafka, &story.dead_letter_topic(), count).await;
    let peer = letters + consumer_time(story.kafka, &story.name, count).await;
    let (name, began) = (format!("look-{count}"), Instant::now());
    story.create_replay(&name, json!({})).await;
    let replay = story.until_replay_within(PATIENCE, &name, "a preview", |status| status.preview.is_some()).await;
    let what = format!("previewing {count} dead letters, beside kafka-consumer-perf-test on both topics");
    compare(&what, began.elapsed(), peer);
    let seen = replay.status.and_then(|status| status.preview).map_or(0, |preview| preview.messages);
    assert_eq!(seen as usize, count + 2);
    println!("peak memory of the operator: {} MiB", story.operator.peak_memory() >> 20);
}

/// All of them are replayed too: in bounded memory, with a status that stays small, and each is there.
async fn replaying_all(story: &Story, count: usize) {
    let target = format!("{}-all", story.name);
    story.clients.create_topic(&target, 2, json!({})).await;
    let began = Instant::now();
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": target}, "messagesPerSecond": 1_000_000});
    story.create_replay("all", spec).await;
    let over = |status: &DLQReplayStatus| status.completion_time.is_some();
    let status = story.until_replay_within(PATIENCE, "all", "the end", over).await.status.expect("a status");
    assert_eq!(reason(&status), "SentWithoutCheck", "{}", message(&status));
    let took = began.elapsed();
    assert_eq!(status.progress.as_ref().map_or(0, |progress| progress.sent) as usize, count);
    // It fails where there are fewer.
    consumer_time(story.kafka, &target, count).await;
    let (size, peak) = (json!(status).to_string().len(), story.operator.peak_memory() >> 20);
    println!("{count} replayed, preview and all: {:.1} s; the status has {size} bytes", took.as_secs_f64());
    println!("peak memory of the operator: {peak} MiB");
    assert!(size < 64 << 10 && peak < 200, "bounded");
}
