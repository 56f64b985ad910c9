//! Reading offset ranges and single records from logs with transactions, compaction and deleted
//! records.

mod decompression;
mod reuse;

use super::helpers::{TestTopic, collect, groups, in_transaction, offsets, values};
use crate::replay::failover::three_brokers;
use crate::support::{Kafka, until};
use rdkafka::producer::Producer;
use redrive::kafka::Isolation::{ReadCommitted, ReadUncommitted};
use redrive::kafka::reader::{Fetched, Fetcher, Order, ReadError, Reader};
use redrive::kafka::record::Record;
use redrive::kafka::settings::Settings;
use redrive::kafka::{Coordinates, Span};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::timeout;

const COMPACT_IMMEDIATELY: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    ("segment.ms", "100"),
    ("min.cleanable.dirty.ratio", "0.001"),
    ("min.compaction.lag.ms", "0"),
    ("max.compaction.lag.ms", "100"),
];

async fn settings() -> Settings {
    Kafka::shared().await.settings()
}

#[tokio::test]
async fn span_ending_in_transaction_marker_completes() {
    let topic = TestTopic::create(&settings().await, "markers", 1, &[]).await;
    let committed = in_transaction(&topic.settings, "markers");
    topic.send(&committed, 0, 0..5);
    committed
        .commit_transaction(Duration::from_secs(10))
        .unwrap();
    let aborted = in_transaction(&topic.settings, "markers");
    topic.send(&aborted, 0, 5..10);
    aborted.abort_transaction(Duration::from_secs(10)).unwrap();

    assert_eq!(topic.end(0), 12);
    let records = topic.read_all(0, ReadUncommitted).await;
    assert_eq!(offsets(&records), [0, 1, 2, 3, 4, 6, 7, 8, 9, 10]);
    let records = topic.read_all(0, ReadCommitted).await;
    assert_eq!(offsets(&records), [0, 1, 2, 3, 4]);
    // These spans cover only a marker, no offsets, and the middle of a record batch.
    for (from, until, expected) in [
        (11, 12, vec![]),
        (5, 6, vec![]),
        (3, 3, vec![]),
        (2, 7, vec![2, 3, 4, 6]),
    ] {
        let records = topic
            .read(topic.span(0, from, until), ReadUncommitted)
            .await
            .unwrap();
        assert_eq!(offsets(&records), expected, "{from} to {until}");
    }
}

#[tokio::test]
async fn committed_spans_wait_for_open_transactions() {
    let topic = TestTopic::create(&settings().await, "open", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..2);
    let open = in_transaction(&topic.settings, "open");
    topic.send(&open, 0, 2..4);

    let mut reader = Reader::open(
        &topic.settings,
        &topic.name,
        topic.span(0, 0, 4),
        ReadCommitted,
        Order::ByPartition,
    );
    assert_eq!(
        offsets(&reader.next_batch().await.unwrap().unwrap()),
        [0, 1]
    );
    {
        let mut next = std::pin::pin!(reader.next_batch());
        assert!(
            timeout(Duration::from_secs(1), &mut next).await.is_err(),
            "the rest is not committed"
        );
        open.commit_transaction(Duration::from_secs(10)).unwrap();
        assert_eq!(offsets(&next.await.unwrap().unwrap()), [2, 3]);
    }
    assert!(reader.next_batch().await.is_none());
}

#[tokio::test]
async fn timeout_error_has_the_awaited_offset() {
    let topic = TestTopic::create(&settings().await, "silence", 2, &[]).await;
    topic.send(&topic.producer(&[]), 1, 0..2);
    let spans = topic.span(1, 0, 5);
    let name = &topic.name;
    let read_timeout = Duration::from_secs(1);
    let mut reader = Reader::open_with_timeout(
        &topic.settings,
        name,
        spans,
        ReadUncommitted,
        Order::ByPartition,
        read_timeout,
    );
    assert_eq!(
        offsets(&reader.next_batch().await.unwrap().unwrap()),
        [0, 1]
    );
    let error = reader.next_batch().await.unwrap().unwrap_err();
    assert!(
        matches!(&error, ReadError::TimedOut { at, .. } if *at == Coordinates::new(name, 1, 2)),
        "{error}"
    );
    assert!(reader.next_batch().await.is_none());
}

#[tokio::test]
async fn compacted_offsets_are_skipped() {
    let topic = TestTopic::create(&settings().await, "compacted", 1, &COMPACT_IMMEDIATELY).await;
    let producer = topic.producer(&[]);
    // Compaction keeps the last record of each key. It never touches the active segment, so one
    // more record rolls it.
    for _ in 0..5 {
        topic.send(&producer, 0, 0..10);
    }
    tokio::time::sleep(Duration::from_millis(300)).await;
    topic.send(&producer, 0, 10..11);

    let records = until(
        "the compaction",
        || topic.read_all(0, ReadUncommitted),
        |records| records.len() <= 11,
    )
    .await;
    assert_eq!(
        offsets(&records),
        [40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50]
    );
    let gap = topic
        .read(topic.span(0, 5, 40), ReadUncommitted)
        .await
        .unwrap();
    assert!(gap.is_empty(), "{gap:?}");

    let fetcher = Fetcher::new(&topic.settings);
    let fetched = fetcher
        .fetch(&coordinates(&topic, [3, 39, 40, 50]))
        .await
        .unwrap();
    assert_eq!(fetched_offsets(&fetched), [40, 50]);
}

#[tokio::test]
async fn span_of_deleted_records_is_an_error() {
    let topic = TestTopic::create(&settings().await, "deleted", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..10);
    topic.delete_before(0, 5).await;
    let error = topic
        .read(topic.span(0, 2, 10), ReadUncommitted)
        .await
        .unwrap_err();
    assert!(
        matches!(&error, ReadError::OffsetOutOfRange { at } if at.offset == 2),
        "{error}"
    );
    assert_eq!(
        offsets(
            &topic
                .read(topic.span(0, 5, 10), ReadUncommitted)
                .await
                .unwrap()
        ),
        [5, 6, 7, 8, 9]
    );
}

#[tokio::test]
async fn records_deleted_while_reading_are_an_error() {
    let topic = TestTopic::create(&settings().await, "overtaken", 1, &[]).await;
    let producer = topic.producer(&[]);
    topic.send(&producer, 0, 0..400_000);
    let mut reader = Reader::open(
        &topic.settings,
        &topic.name,
        topic.span(0, 0, 400_000),
        ReadUncommitted,
        Order::ByPartition,
    );
    let mut next = 0;
    let mut error = None;
    while let Some(batch) = reader.next_batch().await {
        match batch {
            Ok(records) => {
                assert!(
                    records
                        .iter()
                        .zip(next..)
                        .all(|(record, expected)| record.offset == expected)
                );
                if next == 0 {
                    // Let the reader fill its read-ahead buffer, then delete the remaining records.
                    tokio::time::sleep(Duration::from_millis(500)).await;
                    topic.delete_before(0, 399_999).await;
                }
                next += records.len() as i64;
            }
            Err(failure) => error = Some(failure),
        }
    }
    assert!(
        matches!(&error, Some(ReadError::OffsetOutOfRange { at }) if at.offset == next),
        "{error:?} after {next}"
    );
}

#[tokio::test]
async fn missing_topic_is_an_error() {
    let mut topic = TestTopic::create(&settings().await, "vanished", 1, &[]).await;
    let error = topic
        .read(topic.span(7, 0, 5), ReadUncommitted)
        .await
        .unwrap_err();
    assert!(
        matches!(&error, ReadError::TopicGone { at } if at.partition == 7),
        "{error}"
    );

    topic.name.push_str(".never");
    let error = topic
        .read(topic.span(0, 0, 5), ReadUncommitted)
        .await
        .unwrap_err();
    assert!(matches!(&error, ReadError::TopicGone { .. }), "{error}");
    let fetcher = Fetcher::new(&topic.settings);
    let error = fetcher.fetch(&coordinates(&topic, [0])).await.unwrap_err();
    assert!(matches!(&error, ReadError::TopicGone { .. }), "{error}");
}

#[tokio::test]
async fn topic_deleted_while_reading_is_an_error() {
    let topic = TestTopic::create(&settings().await, "vanishing", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..10);
    let mut reader = Reader::open(
        &topic.settings,
        &topic.name,
        topic.span(0, 0, 20),
        ReadUncommitted,
        Order::ByPartition,
    );
    assert_eq!(reader.next_batch().await.unwrap().unwrap().len(), 10);
    topic.delete().await;
    let error = reader.next_batch().await.unwrap().unwrap_err();
    assert!(
        matches!(&error, ReadError::TopicGone { at } if at.offset == 10),
        "{error}"
    );
}

#[tokio::test]
async fn partitions_are_merged_by_time() {
    let topic = TestTopic::create(&settings().await, "merged", 3, &[]).await;
    let producer = topic.producer(&[]);
    let ends = [3000usize, 2000, 1];
    // Timestamps in partition 1 jump backward halfway, but its records must stay in offset order.
    topic.send_at(&producer, 0, 0..ends[0], |number| {
        1_000_000 + 3 * number as i64
    });
    topic.send_at(&producer, 1, 0..ends[1], |number| {
        1_000_001 + 5 * number as i64 - if number > 1000 { 700 } else { 0 }
    });
    topic.send_at(&producer, 2, 0..ends[2], |_| 1_000_500);

    let spans: Vec<Span> = (0..3)
        .flat_map(|partition| topic.span(partition, 0, topic.end(partition)))
        .collect();
    let reader = Reader::open(
        &topic.settings,
        &topic.name,
        spans,
        ReadUncommitted,
        Order::ByTime,
    );
    let records = collect(reader).await.unwrap();
    assert_eq!(records.len(), ends.iter().sum::<usize>());

    let mut remaining: BTreeMap<i32, Vec<(i64, i64)>> = BTreeMap::new();
    for record in records.iter().rev() {
        remaining
            .entry(record.partition)
            .or_default()
            .push((record.offset, record.timestamp));
    }
    for records in remaining.values() {
        assert!(
            records
                .iter()
                .rev()
                .enumerate()
                .all(|(index, (offset, _))| *offset == index as i64)
        );
    }
    for record in &records {
        let oldest = remaining
            .values()
            .filter_map(|records| records.last())
            .map(|(_, timestamp)| *timestamp)
            .min();
        assert_eq!(
            Some(record.timestamp),
            oldest,
            "{}-{}",
            record.partition,
            record.offset
        );
        remaining.get_mut(&record.partition).unwrap().pop();
    }
}

#[tokio::test]
async fn overlapping_spans_are_read_once() {
    let topic = TestTopic::create(&settings().await, "spans", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..20_000);
    let mut spans = topic.span(0, 15_000, 15_003);
    spans.extend(topic.span(0, 2, 4));
    spans.extend(topic.span(0, 3, 5));
    spans.extend(topic.span(0, 100, 101));
    spans.extend(topic.span(0, 19_999, 20_000));
    for order in [Order::ByPartition, Order::Sequential, Order::ByTime] {
        let reader = Reader::open(
            &topic.settings,
            &topic.name,
            spans.clone(),
            ReadUncommitted,
            order,
        );
        let records = collect(reader).await.unwrap();
        assert_eq!(
            offsets(&records),
            [2, 3, 4, 100, 15_000, 15_001, 15_002, 19_999]
        );
    }
}

#[tokio::test]
async fn fetcher_reads_every_codec() {
    let settings = settings().await;
    let mut wanted = BTreeSet::new();
    let mut expected = BTreeSet::new();
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let topic = TestTopic::create(&settings, &format!("codec.{codec}"), 2, &[]).await;
        let producer = topic.producer(&[("compression.type", codec), ("linger.ms", "50")]);
        topic.send(&producer, 1, 0..3000);
        for offset in [0, 1, 2, 700, 1500, 2999, 3000, 1_000_000] {
            wanted.insert(Coordinates::new(&topic.name, 1, offset));
            if offset < 3000 {
                expected.insert(Coordinates::new(&topic.name, 1, offset));
            }
        }
        wanted.insert(Coordinates::new(&topic.name, 0, 0));
    }
    let fetcher = Fetcher::new(&settings);
    for _ in 0..2 {
        let fetched = fetcher.fetch(&wanted).await.unwrap();
        assert!(
            fetched
                .iter()
                .map(|(at, _)| at)
                .eq(expected.iter().cloned())
        );
        for (at, record) in fetched.iter() {
            let (key, value) = super::helpers::numbered(at.offset as usize);
            assert_eq!((record.partition, record.offset), (1, at.offset));
            assert_eq!(record.key, Some(key.into()));
            assert_eq!(record.value, Some(value.into()));
            assert_eq!(
                record.header("number"),
                Some(at.offset.to_string().as_bytes())
            );
        }
    }
}

#[tokio::test]
async fn fetcher_reads_aborted_and_open_transactions() {
    let topic = TestTopic::create(&settings().await, "transactional", 1, &[]).await;
    let committed = in_transaction(&topic.settings, "fetch");
    topic.send(&committed, 0, 0..3);
    committed
        .commit_transaction(Duration::from_secs(10))
        .unwrap();
    let aborted = in_transaction(&topic.settings, "fetch");
    topic.send(&aborted, 0, 3..6);
    aborted.abort_transaction(Duration::from_secs(10)).unwrap();
    let open = in_transaction(&topic.settings, "fetch");
    topic.send(&open, 0, 6..7);

    let fetcher = Fetcher::new(&topic.settings);
    let fetched = fetcher.fetch(&coordinates(&topic, 0..12)).await.unwrap();
    assert_eq!(fetched_offsets(&fetched), [0, 1, 2, 4, 5, 6, 8]);
    open.abort_transaction(Duration::from_secs(10)).unwrap();
}

#[tokio::test]
async fn fetcher_omits_deleted_records() {
    let topic = TestTopic::create(&settings().await, "gone", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..10);
    topic.delete_before(0, 5).await;
    let fetcher = Fetcher::new(&topic.settings);
    let fetched = fetcher
        .fetch(&coordinates(&topic, [1, 2, 6, 40]))
        .await
        .unwrap();
    assert_eq!(fetched_offsets(&fetched), [6]);
    topic.delete_before(0, 10).await;
    assert!(
        fetched_offsets(
            &fetcher
                .fetch(&coordinates(&topic, [1, 6, 9]))
                .await
                .unwrap()
        )
        .is_empty()
    );
    assert!(fetched_offsets(&fetcher.fetch(&BTreeSet::new()).await.unwrap()).is_empty());
}

#[tokio::test]
async fn fetcher_finds_all_scattered_records() {
    let topic = TestTopic::create(&settings().await, "scattered", 3, &[]).await;
    let producer = topic.producer(&[("compression.type", "lz4")]);
    for partition in 0..3 {
        topic.send(&producer, partition, 0..30_000);
    }
    let mut wanted = BTreeSet::new();
    for (partition, stride) in [(0, 1), (1, 7), (2, 4999)] {
        let offsets = (partition..30_000).step_by(stride);
        wanted
            .extend(offsets.map(|offset| Coordinates::new(&topic.name, partition, offset as i64)));
    }
    let fetcher = Fetcher::new(&topic.settings);
    let fetched = fetcher.fetch(&wanted).await.unwrap();
    assert!(fetched.iter().map(|(at, _)| at).eq(wanted.iter().cloned()));
    assert!(fetched.iter().all(
        |(at, record)| values(std::slice::from_ref(record)) == [format!("value-{}", at.offset)]
    ));
}

#[tokio::test]
async fn reading_creates_no_consumer_group() {
    let topic = TestTopic::create(&settings().await, "groupless", 1, &[]).await;
    topic.send(&topic.producer(&[]), 0, 0..10);
    let before = groups(&topic.settings);
    topic.read_all(0, ReadCommitted).await;
    let fetcher = Fetcher::new(&topic.settings);
    fetcher.fetch(&coordinates(&topic, [3])).await.unwrap();
    let new_groups: Vec<_> = groups(&topic.settings)
        .into_iter()
        .filter(|group| !before.contains(group))
        .collect();
    assert!(
        new_groups.iter().all(|group| !group.contains("redrive")),
        "{new_groups:?}"
    );
}

#[tokio::test]
async fn empty_span_needs_no_broker() {
    let unreachable = Settings::plaintext("127.0.0.1:1");
    let spans = vec![Span {
        partition: 0,
        from: 3,
        until: 3,
    }];
    let reader = Reader::open(&unreachable, "any", spans, ReadCommitted, Order::ByTime);
    assert!(collect(reader).await.unwrap().is_empty());
}

fn fetched_offsets(fetched: &Fetched<Record>) -> Vec<i64> {
    fetched.iter().map(|(at, _)| at.offset).collect()
}

fn coordinates(topic: &TestTopic, offsets: impl IntoIterator<Item = i64>) -> BTreeSet<Coordinates> {
    offsets
        .into_iter()
        .map(|offset| Coordinates::new(&topic.name, 0, offset))
        .collect()
}

#[tokio::test]
async fn preferred_read_replica_is_followed() {
    let (kafka, _guard) = three_brokers().await;
    let topic = TestTopic {
        name: "follower-reads".into(),
        settings: kafka.settings(),
    };
    kafka
        .clients()
        .request(
            "createTopic",
            json!({"topic": topic.name, "replicas": [[1, 2]]}),
        )
        .await;
    topic.send(&topic.producer(&[]), 0, 0..5);
    assert_eq!(
        offsets(&topic.read_all(0, ReadCommitted).await),
        [0, 1, 2, 3, 4]
    );
    let wanted = BTreeSet::from([3, 9].map(|offset| Coordinates::new(&topic.name, 0, offset)));
    let mut fetched = Fetcher::new(&topic.settings)
        .fetch_as(&wanted, |record, _| record.offset)
        .await
        .unwrap();
    assert_eq!(
        Vec::from_iter(wanted.iter().map(|at| fetched.take(at))),
        [Some(3), None]
    );
}
