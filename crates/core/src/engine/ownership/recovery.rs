//! Resolves the messages that were in flight when an owner was fenced.
//!
//! Fencing aborts the open transaction, but read_uncommitted consumers may have seen its records.
//! Recovery therefore scans the target's log for Redrive's headers: a message that is found is
//! uncertain, and one that is not was never sent. If the log is no longer complete, every message
//! of the intent that has no outcome is uncertain.

use crate::engine::send::moves::{MovesBuilder, TopicIds};
use crate::kafka::admin::{AdminError, OffsetSpec, Topic, TopicLookup};
use crate::kafka::config;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::{Order, ReadError, Reader};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, Isolation, Span, TopicId, TopicPartition};
use crate::ledger::dead_letter::Source;
use crate::ledger::{History, Intent, IntentTarget, LedgerEntry, Origin, Uncertain};
use crate::message::selected::SelectedDeadLetter;
use crate::payload::prepare::{ATTEMPT, DEAD_LETTER, ORIGIN, REPLAY, REPLAYED_FROM};
use crate::queue::handle::QueueHandle;
use crate::time::now;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error("cannot yet determine what the previous owner sent: {0}")]
    Admin(#[from] AdminError),
    #[error("cannot yet determine what the previous owner sent: {0}")]
    TargetUnreadable(#[from] ReadError),
    #[error(
        "cannot yet determine what the previous owner sent: the offsets of {partition} cannot be \
         read"
    )]
    OffsetsUnavailable { partition: TopicPartition },
    #[error("cannot yet determine what the previous owner sent: grant Describe on topic {topic}")]
    DescribeDenied { topic: String },
}

/// The messages of one replay that have an intent but no outcome.
pub struct UnresolvedIntent {
    uid: String,
    intent: Intent,
    dlq_offsets: PartitionSets,
    /// The dead letters whose source topic was recreated before the replay started.
    source_recreated: PartitionSets,
    /// How many `Uncertain` entries the replay already has, which numbers the next one.
    earlier_entries: u32,
}

/// Finds the unresolved intents of all replays of the dead-letter topic. Intents older than the
/// last claim are skipped: that claim's owner resolved them, and the target's log may no longer
/// cover them.
pub fn find_unresolved(history: &History) -> Vec<UnresolvedIntent> {
    let mut unresolved = Vec::new();
    for (uid, replay) in history
        .unfinished()
        .filter(|(_, replay)| history.needs_recovery(replay))
    {
        let Some(intent) = &replay.intent else {
            continue;
        };
        let dlq_offsets = replay.unresolved();
        if dlq_offsets.values().all(|offsets| offsets.is_empty()) {
            continue;
        }
        unresolved.push(UnresolvedIntent {
            uid: uid.to_owned(),
            intent: intent.clone(),
            dlq_offsets,
            source_recreated: replay
                .start
                .as_ref()
                .map(|start| start.replaced.clone())
                .unwrap_or_default(),
            earlier_entries: replay.uncertain.len() as u32,
        });
    }
    unresolved
}

/// Returns the ledger entries that resolve the intents. This must run after fencing, because only
/// then can the previous owner append nothing past the current end of the log.
pub async fn resolve(
    queue: &QueueHandle,
    unresolved: Vec<UnresolvedIntent>,
) -> Result<Vec<LedgerEntry>, RecoveryError> {
    let mut entries = Vec::new();
    for intent in unresolved {
        if let Some(uncertain) = resolve_one(queue, intent).await? {
            entries.push(LedgerEntry::Uncertain(uncertain));
        }
    }
    Ok(entries)
}

async fn resolve_one(
    queue: &QueueHandle,
    unresolved: UnresolvedIntent,
) -> Result<Option<Uncertain>, RecoveryError> {
    let names: BTreeSet<String> = unresolved
        .intent
        .targets
        .iter()
        .map(|target| target.topic.clone())
        .collect();
    let topics = queue.admin.topics(&names).await?;
    let compacted = find_compacted(queue, &names).await?;
    let mut search = TargetSearch::new(&unresolved);
    for name in &names {
        let targets = unresolved
            .intent
            .targets
            .iter()
            .filter(|target| &target.topic == name);
        let spans = match topics.get(name) {
            Some(TopicLookup::Found(topic)) if !compacted.contains(name) => {
                spans(queue, topic, targets).await?
            }
            Some(TopicLookup::NotAuthorized) => {
                return Err(RecoveryError::DescribeDenied {
                    topic: name.clone(),
                });
            }
            _ => None,
        };
        match spans {
            Some(spans) => scan(queue, name, spans, &mut search).await?,
            None => search.log_is_incomplete = true,
        }
    }
    let sources = search
        .records
        .iter()
        .map(|record| record.dead_letter.source.record().topic.clone());
    let ids = queue
        .admin
        .topic_ids(&sources.chain(names).collect())
        .await?;
    // Requests address topics by name, so a target that was recreated during the scan would look as
    // if nothing was sent.
    search.log_is_incomplete |= unresolved
        .intent
        .targets
        .iter()
        .any(|target| ids.get(&target.topic) != Some(&target.id));
    Ok(search.into_uncertain(unresolved, &ids))
}

/// The topics that are or may be compacted, and so may no longer hold the records.
async fn find_compacted(
    queue: &QueueHandle,
    names: &BTreeSet<String>,
) -> Result<BTreeSet<String>, RecoveryError> {
    let configs = queue.admin.topic_configs(names).await?;
    let may_be_compacted = |name: &&String| match configs.get(*name) {
        Some(Ok(configs)) => configs
            .value(config::CLEANUP)
            .is_none_or(|policy| policy.contains("compact")),
        _ => true,
    };
    Ok(names.iter().filter(may_be_compacted).cloned().collect())
}

/// The offset ranges of a target that may hold the intent's records, or `None` if any part of them
/// has been deleted.
async fn spans(
    queue: &QueueHandle,
    topic: &Topic,
    targets: impl Iterator<Item = &IntentTarget>,
) -> Result<Option<Vec<Span>>, RecoveryError> {
    let targets: Vec<_> = targets.collect();
    let partitions = targets
        .iter()
        .map(|target| TopicPartition::new(&target.topic, target.partition))
        .collect();
    let starts = queue
        .admin
        .offsets(
            &partitions,
            OffsetSpec::Earliest,
            Isolation::ReadUncommitted,
        )
        .await?;
    let ends = queue
        .admin
        .offsets(&partitions, OffsetSpec::Latest, Isolation::ReadUncommitted)
        .await?;
    let mut spans = Vec::new();
    for target in targets {
        let partition = TopicPartition::new(&target.topic, target.partition);
        let (Some(Ok(start)), Some(Ok(end))) = (starts.get(&partition), ends.get(&partition))
        else {
            return Err(RecoveryError::OffsetsUnavailable { partition });
        };
        if target.id != topic.id || *start > target.end_offset {
            return Ok(None);
        }
        spans.push(Span {
            partition: target.partition,
            from: target.end_offset,
            until: *end,
        });
    }
    Ok(Some(spans))
}

async fn scan(
    queue: &QueueHandle,
    topic: &str,
    spans: Vec<Span>,
    search: &mut TargetSearch,
) -> Result<(), RecoveryError> {
    let mut reader = Reader::open(
        &queue.settings,
        topic,
        spans,
        Isolation::ReadUncommitted,
        Order::ByPartition,
    );
    while let Some(batch) = reader.next_batch().await {
        for record in batch? {
            search.inspect(topic, &record);
        }
    }
    Ok(())
}

/// A record of the interrupted replay that was found on a target.
struct AbortedRecord {
    dead_letter: SelectedDeadLetter,
    /// `None` if an older version wrote the record.
    origin: Option<Origin>,
    target: TopicPartition,
    offset: i64,
}

struct TargetSearch {
    uid_suffix: String,
    unresolved: PartitionSets,
    records: Vec<AbortedRecord>,
    log_is_incomplete: bool,
}

impl TargetSearch {
    fn new(unresolved: &UnresolvedIntent) -> Self {
        let uid_suffix = format!("/{}", unresolved.uid);
        Self {
            uid_suffix,
            unresolved: unresolved.dlq_offsets.clone(),
            records: Vec::new(),
            log_is_incomplete: false,
        }
    }

    /// Collects the record if it has no outcome. The step's committed batches are already in the
    /// ledger.
    fn inspect(&mut self, topic: &str, record: &Record) {
        let text = |key| {
            record
                .header(key)
                .and_then(|value| std::str::from_utf8(value).ok())
        };
        let is_from_replay = text(REPLAY).is_some_and(|replay| replay.ends_with(&self.uid_suffix));
        let dead_letter = text(DEAD_LETTER).and_then(Coordinates::parse);
        let source = text(REPLAYED_FROM).and_then(Coordinates::parse);
        let (Some(dead_letter), Some(source)) = (dead_letter, source) else {
            return;
        };
        if !is_from_replay
            || !self
                .unresolved
                .contains(dead_letter.partition, dead_letter.offset)
        {
            return;
        }
        let attempt = text(ATTEMPT)
            .and_then(|attempt| attempt.parse().ok())
            .unwrap_or(1);
        let source = Source::from_record(source, &dead_letter);
        self.records.push(AbortedRecord {
            dead_letter: SelectedDeadLetter {
                attempt,
                ..SelectedDeadLetter::new(
                    dead_letter.partition,
                    dead_letter.offset,
                    source,
                    TopicId::nil(),
                )
            },
            origin: text(ORIGIN).and_then(Origin::parse),
            target: TopicPartition::new(topic, record.partition),
            offset: record.offset,
        });
    }

    fn into_uncertain(
        mut self,
        unresolved: UnresolvedIntent,
        source_ids: &BTreeMap<String, TopicId>,
    ) -> Option<Uncertain> {
        let mut ids = source_ids.clone();
        ids.extend(
            unresolved
                .intent
                .targets
                .iter()
                .map(|target| (target.topic.clone(), target.id)),
        );
        let ids = TopicIds {
            topics: &ids,
            source_recreated: &unresolved.source_recreated,
        };
        let has_origins = self.records.iter().all(|record| record.origin.is_some());
        for AbortedRecord {
            dead_letter,
            origin,
            ..
        } in &mut self.records
        {
            dead_letter.source_id = ids.source_id(
                &dead_letter.source.record().topic,
                dead_letter.partition,
                dead_letter.offset,
            );
            dead_letter.replayed_from = origin.take().map(Box::new);
        }
        let mut moves = MovesBuilder::new(ids);
        for record in &self.records {
            moves.add(&record.dead_letter, &record.target, record.offset);
        }
        let mut moves = moves.finish();
        if !has_origins {
            for aborted in moves.iter_mut() {
                aborted.origins = None;
            }
        }
        let mut unlocated = if self.log_is_incomplete {
            unresolved.dlq_offsets
        } else {
            PartitionSets::new()
        };
        let located = self
            .records
            .iter()
            .map(|record| (record.dead_letter.partition, record.dead_letter.offset));
        unlocated.subtract(&PartitionSets::from_pairs(located));
        if moves.is_empty() && unlocated.is_empty() {
            return None;
        }
        let step = unresolved.intent.step;
        Some(Uncertain {
            uid: unresolved.uid,
            step,
            number: unresolved.earlier_entries,
            moves,
            unlocated,
            at: now(),
        })
    }
}
