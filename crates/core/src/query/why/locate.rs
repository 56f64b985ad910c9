//! Gives the messages without a position that of their original, so that they have neighbors to be compared with.

use super::progress::GroupProgress;
use crate::error::ScanError;
use crate::format::content::content_hash;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::record::Record;
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::{Position, PositionSet};
use crate::message::Message;
use crate::payload::prepare::REPLAY;
use crate::query::snapshot::Snapshot;
use crate::queue::scope::Scope;
use crate::scan::classifier::Sources;
use crate::scan::originals::OriginalSearch;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::ControlFlow;
use tokio::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_millis(1500);
/// The failures that are this close to a chosen one in the dead-letter topic must not pass for processed neighbors.
const NEARBY_DEAD_LETTERS: i64 = 200;
const MAX_BYTES: usize = 256 << 20;

#[derive(Default)]
pub struct Located {
    /// By the partition and offset of the dead letter.
    pub originals: BTreeMap<(i32, i64), Coordinates>,
    /// The source records that have the content of a dead letter.
    pub failed: PositionSet,
    /// The content hashes of the dead letters that were read, which include the newest.
    pub contents: BTreeSet<u64>,
}

/// The chosen dead letters that have each content. The list is empty for the content of other dead letters.
type Contents = HashMap<u64, Vec<(i32, i64)>>;

pub async fn locate(
    snapshot: &Snapshot<'_>,
    sources: Sources<'_>,
    messages: &[Message],
    progress: &GroupProgress,
) -> Result<Located, ScanError> {
    let mut by_topic = BTreeMap::<&str, Vec<&Message>>::new();
    for message in messages.iter().filter(|message| !message.dead_letter.source.is_known()) {
        if let Some(topic) = message.dead_letter.source.topic() {
            by_topic.entry(topic).or_default().push(message);
        }
    }
    let mut located = Located::default();
    let share = TIMEOUT / by_topic.len().max(1) as u32;
    for (topic, messages) in by_topic {
        let Some(info) = sources.topics.get(topic).filter(|info| info.is_readable()) else { continue };
        let mut contents = read_contents(snapshot, &messages).await?;
        located.contents.extend(contents.keys());
        let mut missing: usize = contents.values().map(Vec::len).sum();
        let committed = progress.passed.iter().filter(|(at, _)| at.topic == topic);
        let search = OriginalSearch {
            admin: snapshot.scope.admin,
            settings: snapshot.scope.settings,
            topic,
            log: &info.log_ranges,
            committed: committed.map(|(at, offset)| (at.partition, *offset)).collect(),
            deadline: Instant::now() + share,
        };
        let times: BTreeSet<_> = messages.iter().map(|message| message.dead_letter.timestamp).collect();
        let visit = |record: Record| {
            if let Some(waiting) = record.value.as_ref().and_then(|value| contents.get_mut(&content_hash(value))) {
                let at = Coordinates::new(topic, record.partition, record.offset);
                located.failed.insert(Position::new(&at, TopicId::nil()));
                // A replayed record is an old message in a new place.
                if let Some(dead_letter) = waiting.pop_if(|_| record.header(REPLAY).is_none()) {
                    located.originals.insert(dead_letter, at);
                    missing -= 1;
                }
            }
            if missing == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        search.run(&times, visit).await?;
    }
    Ok(located)
}

async fn read_contents(snapshot: &Snapshot<'_>, messages: &[&Message]) -> Result<Contents, ScanError> {
    let Scope { settings, dead_letter_topic, format, .. } = snapshot.scope;
    let chosen = messages.iter().map(|message| (message.dead_letter.partition, message.dead_letter.offset));
    let chosen = PartitionSets::from_pairs(chosen);
    let mut nearby = PartitionSets::new();
    for span in &snapshot.spans {
        let mut offsets = OffsetSet::new();
        for offset in chosen.get(&span.partition).into_iter().flat_map(OffsetSet::iter).chain([span.until]) {
            offsets.insert_range((offset - NEARBY_DEAD_LETTERS).max(0)..=offset + NEARBY_DEAD_LETTERS);
        }
        nearby.partition_mut(span.partition).union_with(&offsets.within(span.from, span.until));
    }
    let mut reader = Reader::open(settings, dead_letter_topic, nearby.spans(), format.isolation(), Order::ByPartition);
    let mut contents = Contents::new();
    let mut bytes = 0;
    while bytes < MAX_BYTES
        && let Some(batch) = reader.next_batch().await
    {
        for record in batch?.into_iter().map(|record| format.unwrap(record)) {
            bytes += record.size();
            let Some(value) = &record.value else { continue };
            let waiting = contents.entry(content_hash(value)).or_default();
            waiting.extend(Some((record.partition, record.offset)).filter(|at| chosen.contains(at.0, at.1)));
        }
    }
    Ok(contents)
}
