//! Gives the messages without a position that of a likely original, so that they have neighbors to
//! be compared with.

use super::progress::GroupProgress;
use crate::error::ScanError;
use crate::format::content::ContentHash;
use crate::kafka::offset_set::{OffsetSet, PartitionSets};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::{Coordinates, TopicId};
use crate::ledger::dead_letter::{DeadLetterId, Source};
use crate::ledger::{Position, PositionSet};
use crate::message::Message;
use crate::originals::search::OriginalSearch;
use crate::query::snapshot::Snapshot;
use crate::queue::scope::Scope;
use crate::scan::classifier::Sources;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Duration;

const TIMEOUT: Duration = Duration::from_millis(1500);
/// The failures that are this close to a chosen one in the dead-letter topic must not pass for
/// processed neighbors.
const NEARBY_DEAD_LETTERS: i64 = 200;
const MAX_BYTES: usize = 256 << 20;

#[derive(Default)]
pub struct Located {
    /// The located originals. Only a message whose original is not certain has an entry.
    pub originals: BTreeMap<DeadLetterId, Coordinates>,
    /// The source records that have the content of a dead letter.
    pub failed: PositionSet,
    /// The contents of the dead letters that were read, which include the newest.
    pub contents: BTreeSet<ContentHash>,
}

type Contents = BTreeMap<DeadLetterId, ContentHash>;

pub async fn locate(
    snapshot: &Snapshot<'_>,
    sources: Sources<'_>,
    messages: &[Message],
    progress: &GroupProgress,
) -> Result<Located, ScanError> {
    let messages = Vec::from_iter(messages.iter().filter(|message| {
        matches!(
            message.dead_letter.source,
            Source::Found { .. } | Source::Unknown { topic: Some(_), .. }
        )
    }));
    if messages.is_empty() {
        return Ok(Located::default());
    }
    let by_dead_letter = read_contents(snapshot, &messages).await?;
    let mut located = Located {
        contents: by_dead_letter.values().copied().collect(),
        ..Located::default()
    };
    let chosen = Vec::from_iter(messages.iter().filter_map(|message| {
        Some((
            &message.dead_letter,
            *by_dead_letter.get(&message.dead_letter.id())?,
        ))
    }));

    let topics = BTreeMap::from_iter(
        messages
            .iter()
            .filter_map(|message| sources.topics.get_key_value(message.main_topic())),
    );
    let Scope {
        admin, settings, ..
    } = snapshot.scope;
    let mut search = OriginalSearch::new(
        admin,
        settings,
        topics,
        &progress.passed,
        located.contents.clone(),
    );
    let failures = Vec::from_iter(
        chosen
            .iter()
            .map(|(dead_letter, content)| (dead_letter.timestamp, vec![*content])),
    );
    search.find_likely(&failures, TIMEOUT).await?;

    let candidates = search
        .by_content
        .values()
        .flat_map(|candidates| &candidates.list)
        .map(|record| &record.at);
    for at in candidates.chain(snapshot.past.lookups.originals()) {
        located.failed.insert(Position::new(at, TopicId::nil()));
    }
    let mut taken = BTreeSet::new();
    for (dead_letter, content) in chosen {
        let Some(topic) = dead_letter.source.topic_alone() else {
            continue;
        };
        // A replayed record is an old message in a new place.
        let mut live = search
            .candidates(content)
            .iter()
            .filter(|record| !record.seems_replayed && record.at.topic == topic);
        located.originals.extend(
            live.find(|record| taken.insert(&record.at))
                .map(|record| (dead_letter.id(), record.at.clone())),
        );
    }
    Ok(located)
}

async fn read_contents(
    snapshot: &Snapshot<'_>,
    messages: &[&Message],
) -> Result<Contents, ScanError> {
    let Scope {
        settings,
        dead_letter_topic,
        format,
        ..
    } = snapshot.scope;
    let chosen = messages
        .iter()
        .map(|message| (message.dead_letter.partition, message.dead_letter.offset));
    let chosen = PartitionSets::from_pairs(chosen);
    let mut nearby = PartitionSets::new();
    for span in &snapshot.spans {
        let mut offsets = OffsetSet::new();
        for offset in chosen
            .get(&span.partition)
            .into_iter()
            .flat_map(OffsetSet::iter)
            .chain([span.until])
        {
            offsets
                .insert_range((offset - NEARBY_DEAD_LETTERS).max(0)..=offset + NEARBY_DEAD_LETTERS);
        }
        nearby
            .partition_mut(span.partition)
            .union_with(&offsets.within(span.from, span.until));
    }
    let mut reader = Reader::open(
        settings,
        dead_letter_topic,
        nearby.runs_or_spans(messages.len() + snapshot.spans.len()),
        format.isolation(),
        Order::ByPartition,
    );
    let mut contents = Contents::new();
    let mut bytes = 0;
    while bytes < MAX_BYTES
        && let Some(batch) = reader.next_batch().await
    {
        for record in batch?.into_iter().map(|record| format.unwrap(record)) {
            bytes += record.size();
            contents.insert(
                DeadLetterId {
                    partition: record.partition,
                    offset: record.offset,
                },
                ContentHash::of(&record),
            );
        }
    }
    Ok(contents)
}
