//! Searches the targets of an interrupted batch for its records, by their producer ID and headers.

use crate::engine::send::moves::{MovesBuilder, TopicIds};
use crate::kafka::admin::{AdminError, OffsetSpec, TopicLookup};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Isolation, Span, TopicId, TopicPartition};
use crate::ledger::dead_letter::Source;
use crate::ledger::{Intent, Move, Origin, ReplayHistory};
use crate::message::selected::SelectedDeadLetter;
use crate::payload::prepare::{ATTEMPT, DEAD_LETTER, ORIGIN, REPLAY, REPLAYED_FROM};
use crate::queue::handle::QueueHandle;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A partition that is down or very long must not keep a replay from ending.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
/// A shorter timeout for each request leaves time for the other partitions.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
enum SearchError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(transparent)]
    Read(#[from] ReadError),
}

pub struct TargetSearch<'i> {
    intent: &'i Intent,
    /// The dead letters whose records have not been found.
    pub missing: PartitionSets,
    /// Whether every offset since the intent was read.
    pub is_complete: bool,
    /// The next offset to read, for each partition that has not been read to its end.
    unread: BTreeMap<TopicPartition, i64>,
    found: Vec<FoundRecord>,
}

struct FoundRecord {
    /// The message, with a nil `source_id`. It has no origin if an older version wrote the record.
    dead_letter: SelectedDeadLetter,
    target: TopicPartition,
    offset: i64,
}

impl<'i> TargetSearch<'i> {
    /// Reads until all of the `wanted` dead letters are found, or there is no more log or time.
    pub async fn run(queue: &QueueHandle, intent: &'i Intent, wanted: PartitionSets) -> Self {
        let unread = intent.targets.iter().map(|target| {
            let partition = TopicPartition::new(&target.topic, target.partition);
            (partition, target.end_offset)
        });
        let mut search = Self {
            intent,
            missing: wanted,
            is_complete: true,
            unread: unread.collect(),
            found: Vec::new(),
        };

        if timeout(SEARCH_TIMEOUT, search.read_all(queue))
            .await
            .is_err()
        {
            tracing::warn!(
                partitions = search.unread.len(),
                "could not search all target partitions of an interrupted batch in time"
            );
        }
        search.is_complete &= search.unread.is_empty();
        search
    }

    pub fn found_count(&self) -> usize {
        self.found.len()
    }

    /// The moves of the found records, with the topic IDs that the replay started with.
    pub fn moves(&self, replay: &ReplayHistory) -> Vec<Move> {
        let start = replay.start.as_ref();
        let mut topics = start.map(|start| start.topics.clone()).unwrap_or_default();
        topics.extend(self.target_ids());
        let none = PartitionSets::new();
        let ids = TopicIds {
            topics: &topics,
            source_recreated: start.map_or(&none, |start| &start.replaced),
        };

        let with_source_id = |FoundRecord { dead_letter, .. }: &FoundRecord| SelectedDeadLetter {
            source_id: ids.source_id(
                &dead_letter.source.record().topic,
                dead_letter.partition,
                dead_letter.offset,
            ),
            ..dead_letter.clone()
        };
        let dead_letters: Vec<_> = self.found.iter().map(with_source_id).collect();
        let mut moves = MovesBuilder::new(ids);
        for (dead_letter, record) in dead_letters.iter().zip(&self.found) {
            moves.add(dead_letter, &record.target, record.offset);
        }

        let mut moves = moves.finish();
        if dead_letters.iter().any(|it| it.replayed_from.is_none()) {
            for found in &mut moves {
                found.origins = None;
            }
        }
        moves
    }

    fn target_ids(&self) -> BTreeMap<String, TopicId> {
        let targets = self.intent.targets.iter();
        targets.map(|it| (it.topic.clone(), it.id)).collect()
    }

    fn is_done(&self) -> bool {
        self.unread.is_empty() || self.missing.count() == 0
    }

    async fn read_all(&mut self, queue: &QueueHandle) {
        while !self.is_done() {
            for (topic, id) in self.target_ids() {
                if let Err(error) = self.read_topic(queue, &topic, id).await {
                    tracing::warn!(topic, %error, "cannot search the target of an interrupted batch");
                }
            }
            if !self.is_done() {
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Reads those of the topic's partitions that can be reached now.
    async fn read_topic(
        &mut self,
        queue: &QueueHandle,
        topic: &str,
        id: TopicId,
    ) -> Result<(), SearchError> {
        let spans = self.find_spans(queue, topic, id).await?;
        let mut reader = Reader::open_with_timeout(
            &queue.settings,
            topic,
            spans.clone(),
            Isolation::ReadUncommitted,
            Order::ByPartition,
            REQUEST_TIMEOUT,
        );
        while self.missing.count() > 0
            && let Some(batch) = reader.next_batch().await
        {
            let batch = batch?;
            let mut passed = BTreeMap::new();
            for record in &batch {
                self.inspect(topic, record);
                passed.insert(record.partition, record.offset + 1);
            }
            let passed = passed.into_iter();
            self.unread.extend(
                passed.map(|(partition, next)| (TopicPartition::new(topic, partition), next)),
            );
        }

        for span in spans {
            self.unread
                .remove(&TopicPartition::new(topic, span.partition));
        }
        Ok(())
    }

    async fn find_spans(
        &mut self,
        queue: &QueueHandle,
        topic: &str,
        id: TopicId,
    ) -> Result<Vec<Span>, AdminError> {
        let admin = queue.admin.with_retry_time(REQUEST_TIMEOUT);
        let current = match admin.topic(topic).await? {
            TopicLookup::Found(current) if current.id == id => current,
            TopicLookup::NotAuthorized => return Ok(Vec::new()),
            _ => {
                self.is_complete = false;
                self.unread.retain(|partition, _| partition.topic != topic);
                return Ok(Vec::new());
            }
        };

        let partitions: BTreeSet<_> = current
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_some())
            .map(|partition| TopicPartition::new(topic, partition.id))
            .filter(|partition| self.unread.contains_key(partition))
            .collect();
        let offsets = |spec| admin.offsets(&partitions, spec, Isolation::ReadUncommitted);
        let (starts, ends) =
            tokio::try_join!(offsets(OffsetSpec::Earliest), offsets(OffsetSpec::Latest))?;

        let mut spans = Vec::new();
        for (partition, &next) in &self.unread {
            if let (Some(Ok(start)), Some(Ok(end))) = (starts.get(partition), ends.get(partition)) {
                self.is_complete &= *start <= next;
                let from = next.max(*start);
                spans.push(Span {
                    partition: partition.partition,
                    from,
                    until: from.max(*end),
                });
            }
        }
        Ok(spans)
    }

    fn inspect(&mut self, topic: &str, record: &Record) {
        let Some(dead_letter) = parse(self.intent, record) else {
            return;
        };
        if self
            .missing
            .remove(dead_letter.partition, dead_letter.offset)
        {
            self.found.push(FoundRecord {
                dead_letter,
                target: TopicPartition::new(topic, record.partition),
                offset: record.offset,
            });
        }
    }
}

/// Returns the message that a record of the intent's replay stands for. A script or a mirror can
/// copy the headers, but not the producer ID.
fn parse(intent: &Intent, record: &Record) -> Option<SelectedDeadLetter> {
    if intent
        .producer_id
        .is_some_and(|id| id != record.producer_id)
    {
        return None;
    }
    let text = |key| str::from_utf8(record.header(key)?).ok();
    if text(REPLAY)?.rsplit('/').next() != Some(&intent.uid) {
        return None;
    }

    let dead_letter = Coordinates::parse(text(DEAD_LETTER)?)?;
    let source = Source::from_record(Coordinates::parse(text(REPLAYED_FROM)?)?, &dead_letter);
    Some(SelectedDeadLetter {
        attempt: text(ATTEMPT).and_then(|it| it.parse().ok()).unwrap_or(1),
        replayed_from: text(ORIGIN).and_then(Origin::parse).map(Box::new),
        ..SelectedDeadLetter::new(
            dead_letter.partition,
            dead_letter.offset,
            source,
            TopicId::nil(),
        )
    })
}
