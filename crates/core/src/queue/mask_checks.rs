//! Finds the masks of a queue that match nothing. Such a mask is probably mistyped, and then hides
//! nothing.

use crate::api::QueueResource;
use crate::cache::IdleCache;
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::payload::schemas::RecordRef;
use crate::queue::Queue;
use crate::queue::topics::{self, TopicInfo};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const MAX_TOPICS: usize = 8;
const MAX_PARTITIONS: usize = 4;
const RECORDS_PER_PARTITION: i64 = 50;
const MAX_BYTES_PER_TOPIC: usize = 8 << 20;
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the newest records are read while some mask has never matched.
const CHECK_INTERVAL: Duration = Duration::from_mins(5);
/// The interval while there are no records to read.
const EMPTY_INTERVAL: Duration = Duration::from_secs(5);

/// What the samples have shown since the queue's spec last changed.
#[derive(Clone)]
struct Seen {
    generation: Option<i64>,
    next_check: Instant,
    has_records: bool,
    is_matched: Vec<bool>,
}

/// Remembers by the UID of each queue which of its masks have matched. Clones share that.
#[derive(Clone, Default)]
pub struct MaskChecks(IdleCache<String, Seen>);

impl MaskChecks {
    /// Returns the paths and fields that none of the newest messages has.
    pub async fn unused(&self, dlq: &dyn QueueResource, queue: &Queue) -> Vec<String> {
        let (uid, generation) = (
            dlq.object_meta().uid.clone().unwrap_or_default(),
            dlq.object_meta().generation,
        );
        let now = Instant::now();
        // A pattern cannot be mistyped, and is there for the messages that do not exist yet.
        let is_matched = dlq
            .masks()
            .iter()
            .map(|mask| mask.pattern.is_some())
            .collect();
        let new = Seen {
            generation,
            next_check: now,
            has_records: false,
            is_matched,
        };
        let mut seen = self
            .0
            .get(&uid)
            .filter(|seen| seen.generation == generation)
            .unwrap_or(new);
        if seen.is_matched.contains(&false) && seen.next_check <= now {
            match timeout(CHECK_TIMEOUT, sample(queue, &mut seen)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tracing::warn!(%error, "cannot check whether the masks match"),
                Err(_) => tracing::warn!("the check whether the masks match timed out"),
            }
            seen.next_check = now
                + if seen.has_records {
                    CHECK_INTERVAL
                } else {
                    EMPTY_INTERVAL
                };
            self.0.insert(uid, seen.clone());
        }
        let unused = dlq
            .masks()
            .iter()
            .zip(seen.is_matched)
            .filter(|(_, is_matched)| seen.has_records && !is_matched);
        unused.map(|(mask, _)| mask.target().into()).collect()
    }
}

/// Reads the source topics too, so that a mistake shows before the first message fails.
async fn sample(queue: &Queue, seen: &mut Seen) -> Result<(), ScanError> {
    let sources = queue
        .sources
        .iter()
        .take(MAX_TOPICS)
        .map(|source| source.topic.clone());
    let names: BTreeSet<_> = sources.chain([queue.dead_letter_topic.clone()]).collect();
    for (name, info) in topics::look_up(&queue.admin, &names)
        .await?
        .iter()
        .filter(|(_, info)| info.is_readable())
    {
        let records = newest(queue, name, info).await?;
        let decoder = queue
            .payloads
            .decoder(
                records
                    .iter()
                    .map(|(topic, record)| RecordRef::new(topic, record)),
            )
            .await?;
        for (topic, record) in &records {
            let headers = record
                .headers
                .iter()
                .map(|header| (header.key, header.value));
            let message = decoder.message(
                topic,
                record.key.as_deref(),
                record.value.as_deref(),
                headers,
            );
            let Some(masked) = queue.masks.apply(&message) else {
                continue;
            };
            if message.value().value.is_err() {
                continue;
            }

            seen.has_records = true;
            seen.is_matched
                .iter_mut()
                .zip(masked.matched())
                .for_each(|(seen, matched)| *seen |= matched);
            tokio::task::coop::consume_budget().await;
        }
    }
    Ok(())
}

/// Returns the newest messages in a topic, each with its source topic.
async fn newest(
    queue: &Queue,
    topic: &str,
    info: &TopicInfo,
) -> Result<Vec<(String, Record)>, ScanError> {
    let fetcher = queue.format.fetcher(Fetcher::new(&queue.settings));
    let logs = || {
        info.log_ranges
            .iter()
            .filter(|(_, log)| log.start < log.end)
            .take(MAX_PARTITIONS)
    };
    for count in [RECORDS_PER_PARTITION, 1] {
        let wanted = logs().flat_map(|(&partition, log)| {
            (log.start.max(log.end - count)..log.end)
                .map(move |offset| Coordinates::new(topic, partition, offset))
        });
        let wanted = Vec::from_iter(wanted);
        if let Some(mut fetched) = fetcher.fetch_within(&wanted, MAX_BYTES_PER_TOPIC).await? {
            return Ok(wanted
                .iter()
                .filter_map(|at| message(queue, topic, fetched.take(at)?))
                .collect());
        }
    }
    Ok(Vec::new())
}

fn message(queue: &Queue, topic: &str, record: Record) -> Option<(String, Record)> {
    if topic != queue.dead_letter_topic {
        return Some((topic.into(), record));
    }
    let dead_letter = queue
        .format
        .parse(&record)
        .ok()
        .filter(|dead_letter| dead_letter.group == queue.group)?;
    Some((
        dead_letter.source.topic().unwrap_or(topic).into(),
        queue.format.embedded(&record)?,
    ))
}
