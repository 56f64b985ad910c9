//! Reads the signs that a user or a script handled a queue's dead letters before it was declared.

use crate::api::dlq_query::TopicHistory;
use crate::error::ScanError;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::queue::Queue;
use crate::queue::adoption::{may_have_been_handled, other_readers, topic_history};
use crate::scan::republished::Republished;
use crate::scan::scanner::Scanner;
use crate::time::Millis;
use std::collections::BTreeMap;

/// How much of the source a user's preview reads for copies unasked. A week of a busy topic could
/// take hours.
const MAX_SEARCHED_BYTES: usize = 1 << 30;

pub struct Adoption {
    pub declared_at: Millis,
    /// The history of the dead-letter topic, as far as it concerns the selected messages.
    pub history: TopicHistory,
    /// Whether dead letters show that a script has resent some.
    pub has_resent: bool,
    /// The selected messages from before the queue that have a later copy in the source.
    pub copies: Republished,
    /// The dead letters that another group has read, and whose copies may have expired since.
    pub read_by_others: PartitionSets,
}

impl Adoption {
    /// Whether the messages may have been handled already.
    pub fn is_suspect(&self) -> bool {
        self.has_resent
            || !self.copies.dead_letters.is_empty()
            || may_have_been_handled(&self.history, self.declared_at)
    }
}

/// Returns `None` unless the finished scan has selected messages from before the queue.
pub async fn observe(
    queue: &Queue,
    scanner: &mut Scanner<'_>,
    is_automatic: bool,
) -> Result<Option<Adoption>, ScanError> {
    let scan = &scanner.result;
    let (Some(declared_at), Some(oldest)) = (queue.declared_at, scan.oldest_before_queue) else {
        return Ok(None);
    };
    let (topic, group) = (&queue.dead_letter_topic, &queue.group);
    let readers = queue.admin.readers(&[topic.clone()].into()).await?;
    let mut adoption = Adoption {
        declared_at,
        history: topic_history(topic, group, scan.before_queue.count(), oldest, &readers),
        has_resent: scanner.classifier.past.redeliveries.has_resent(),
        copies: Republished::default(),
        read_by_others: PartitionSets::new(),
    };
    // An automatic replay holds all of them on any suspicion, so it needs no more evidence.
    if is_automatic && adoption.is_suspect() {
        return Ok(Some(adoption));
    }

    let max_bytes = if is_automatic {
        usize::MAX
    } else {
        MAX_SEARCHED_BYTES
    };
    let search = std::mem::take(&mut scanner.copies);
    adoption.copies = search.run(&scanner.classifier, max_bytes).await?;
    if !scan.before_source.is_empty() {
        let others = Vec::from_iter(other_readers(topic, group, &readers));
        for (partition, end) in furthest_offsets(queue, others).await? {
            if let Some(offsets) = scan.before_source.get(&partition) {
                *adoption.read_by_others.partition_mut(partition) = offsets.within(0, end);
            }
        }
        adoption.read_by_others.remove_empty_partitions();
    }
    Ok(Some(adoption))
}

/// Returns how far any of the groups has read each partition of the dead-letter topic.
async fn furthest_offsets(
    queue: &Queue,
    readers: Vec<&Reader>,
) -> Result<BTreeMap<i32, i64>, ScanError> {
    let mut furthest = BTreeMap::new();
    for Reader { group, kind, .. } in readers {
        let offsets = if *kind == GroupKind::Share {
            let offsets = queue.admin.share_group_offsets(group, None).await?;
            let starts = offsets.into_iter();
            BTreeMap::from_iter(starts.filter_map(|(at, offset)| Some((at, offset.start?))))
        } else {
            queue.admin.consumer_group_offsets(group).await?
        };
        for (at, offset) in offsets {
            if at.topic == queue.dead_letter_topic {
                let end = furthest.entry(at.partition).or_default();
                *end = offset.max(*end);
            }
        }
    }
    Ok(furthest)
}
