//! Reads what a preview needs to know about an application that writes its own dead letters.

use crate::error::ScanError;
use crate::kafka::share_groups::{Reader, ShareOffsets};
use crate::queue::Queue;
use crate::queue::settlement::CommitRule;
use crate::queue::topics::{TopicInfo, look_up};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub struct Application {
    pub rule: Arc<CommitRule>,
    /// The topics that it reads.
    pub sources: BTreeSet<String>,
    /// Whether `sources` comes from the queue's spec, and so is complete.
    pub are_sources_declared: bool,
    /// Whether it reads more than the one topic that its mapping assumes all messages to come from.
    pub reads_unassumed_topic: bool,
    pub retry_topics: BTreeMap<String, TopicInfo>,
}

/// Returns `None` if brokers write the queue's dead letters.
pub async fn observe(
    queue: &Queue,
    committed: &ShareOffsets,
    readers: &[Reader],
    targets: &BTreeSet<String>,
) -> Result<Option<Application>, ScanError> {
    let Some(rule) = queue.settlement.commits() else { return Ok(None) };
    let are_sources_declared = !queue.declared_sources.is_empty();
    let mut sources: BTreeSet<_> = queue.declared_sources.iter().cloned().collect();
    if !are_sources_declared {
        // A new group is subscribed for a while before its first commit.
        let subscribed = readers.iter().filter(|reader| reader.group == queue.group).flat_map(|reader| &reader.topics);
        sources.extend(committed.keys().map(|partition| &partition.topic).chain(subscribed).cloned());
    }
    let reads_unassumed_topic = reads_unassumed_topic(queue, &sources).await?;
    let retry_topics = rule.retry_topics(&queue.admin, &queue.group, targets).await?;
    let retry_topics = look_up(&queue.admin, &retry_topics.into_iter().map(|retry| retry.name).collect()).await?;
    Ok(Some(Application { rule: rule.clone(), sources, are_sources_declared, reads_unassumed_topic, retry_topics }))
}

async fn reads_unassumed_topic(queue: &Queue, sources: &BTreeSet<String>) -> Result<bool, ScanError> {
    let Some(assumed) = queue.format.assumed_topic() else { return Ok(false) };
    let mut topics = sources.clone();
    if queue.declared_sources.is_empty() {
        // A consumer that commits only its successes has no offset on a topic whose messages all fail.
        topics.extend(queue.admin.partition_owners(&queue.group).await?.into_keys().map(|partition| partition.topic));
    }
    let is_replay_topic =
        |topic: &str| queue.replay_topic.as_ref().is_some_and(|replay_topic| replay_topic.matches(topic));
    Ok(topics.iter().any(|topic| topic != assumed && *topic != queue.dead_letter_topic && !is_replay_topic(topic)))
}
