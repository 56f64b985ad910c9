//! Decides which packs expire: those whose records Kafka has deleted, and on which no dead letter
//! of any served queue depends.

use super::{Packer, PackingError, ServedQueue};
use crate::backlog::OpenMessages;
use crate::error::ScanError;
use crate::kafka::admin::TopicLookup;
use crate::ledger::{ExpiryCandidate, History, Ledger, LowestRecords, Position, Rewrite};
use crate::queue::Queue;
use crate::queue::topics::{TopicInfo, look_up};
use crate::time::now;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub async fn plan(
    packer: &Packer<'_>,
    ledger: &Ledger,
    history: &History,
) -> Result<Option<Rewrite>, PackingError> {
    if history.pack_count() == 0 {
        return Ok(None);
    }
    let topic = &packer.queue.dead_letter_topic;
    let log_starts = dead_letter_starts(packer).await?;
    let mut candidates = history.expiry_candidates(&log_starts).await?;
    if candidates.is_empty() {
        return Ok(None);
    }

    let floors = candidates.iter().flat_map(|pack| pack.floors.iter());
    let names = floors.map(|floor| floor.topic.to_owned()).collect();
    let related: Vec<_> = packer
        .served
        .iter()
        .filter(|served| served.dlq_id == packer.dlq_id || !served.topics.is_disjoint(&names))
        .collect();
    let topics = look_up_with_any(packer.queue, &related, names).await?;
    keep_leading(&mut candidates, |pack| {
        pack.floors
            .iter()
            .all(|floor| is_deleted_below(floor, topics.get(floor.topic)))
    });
    if candidates.is_empty() {
        tracing::info!(
            topic,
            sources = ?topics.keys(),
            "the oldest pack stays, because Kafka still has records that it names in its sources"
        );
        return Ok(None);
    }

    for served in related {
        let needed = needed_records(packer, ledger, served).await?;
        keep_leading(&mut candidates, |pack| {
            !pack.digest.floors.covers_any(&needed)
        });
        if candidates.is_empty() {
            tracing::info!(
                topic,
                queue = served.name,
                "the oldest pack stays until retention deletes the dead letters of this queue that may depend on it"
            );
            break;
        }
    }
    Ok(candidates.pop().map(|last| last.into_rewrite(now())))
}

/// Packs expire oldest first, so one that must stay keeps the later ones.
fn keep_leading(packs: &mut Vec<ExpiryCandidate>, may_expire: impl Fn(&ExpiryCandidate) -> bool) {
    packs.truncate(packs.iter().take_while(|pack| may_expire(pack)).count());
}

/// Returns no log starts if the topic has been recreated.
async fn dead_letter_starts(packer: &Packer<'_>) -> Result<BTreeMap<i32, i64>, ScanError> {
    let admin = &packer.queue.admin;
    let name = &packer.queue.dead_letter_topic;
    let names = BTreeSet::from([name.clone()]);
    let topics = look_up(admin, &names).await?;
    if admin.topic_ids(&names).await?.get(name) != Some(&packer.dlq_id) {
        return Ok(BTreeMap::new());
    }

    let ranges = topics.values().flat_map(|topic| &topic.log_ranges);
    Ok(ranges
        .map(|(partition, range)| (*partition, range.start))
        .collect())
}

/// Groups that share a dead-letter topic share its packs, but each user may see only its own
/// sources.
async fn look_up_with_any(
    own: &Queue,
    related: &[&ServedQueue],
    mut names: BTreeSet<String>,
) -> Result<BTreeMap<String, TopicInfo>, PackingError> {
    let mut topics = BTreeMap::new();
    let mut queues = vec![own];
    queues.extend(related.iter().flat_map(|served| &served.queue));
    for queue in queues {
        for (name, topic) in look_up(&queue.admin, &names).await? {
            if !topic.is_describe_denied() {
                names.remove(&name);
                topics.insert(name, topic);
            }
        }
    }
    match names.pop_first() {
        Some(topic) => Err(PackingError::TopicHidden { topic }),
        None => Ok(topics),
    }
}

/// The records of a topic that was deleted or recreated are gone too.
fn is_deleted_below(floor: Position<'_>, topic: Option<&TopicInfo>) -> bool {
    let Some(topic) = topic else {
        return false;
    };
    if topic.found().is_none_or(|found| found.id != floor.id) {
        return true;
    }
    let range = topic.log_ranges.get(&floor.partition);
    range.is_some_and(|range| range.start >= floor.offset)
}

/// Returns the lowest records that the queue's dead letters name or descend from.
async fn needed_records(
    packer: &Packer<'_>,
    ledger: &Ledger,
    served: &ServedQueue,
) -> Result<LowestRecords, PackingError> {
    let Some(open) = count(packer, served).await? else {
        return Ok(LowestRecords::default());
    };
    // The ledger comes last, so that it has every dead letter that the count found closed.
    let snapshot = packer.queue.read_ledger(Some(ledger)).await?;
    let mut needed = snapshot
        .history(open.dlq_id)
        .await?
        .lowest_records(&open.log_starts);
    needed.add(&open.lowest_records);
    Ok(needed)
}

/// Returns `None` if the queue's dead-letter topic does not exist.
async fn count(
    packer: &Packer<'_>,
    served: &ServedQueue,
) -> Result<Option<Arc<OpenMessages>>, PackingError> {
    let queue = served.queue.as_ref().ok_or_else(|| not_counted(served))?;
    let counted = match packer.backlogs.count(queue).await {
        Err(ScanError::ReadLedger(error)) if error.is_denied() => {
            packer.backlogs.count_without_ledger(queue).await
        }
        counted => counted,
    };
    match counted {
        Ok(open) => Ok(Some(open)),
        Err(ScanError::DeadLetterTopicNotFound {
            lookup: Some(TopicLookup::Missing),
            ..
        }) => Ok(None),
        Err(error) => {
            // The error may be about another tenant's topics, so only the log has it.
            tracing::warn!(%error, queue = served.name, "cannot count the open messages");
            Err(not_counted(served))
        }
    }
}

fn not_counted(served: &ServedQueue) -> PackingError {
    PackingError::QueueNotCounted {
        name: served.name.clone(),
    }
}
