//! Finds the dead-letter topics whose records may have been handled already. It reads offsets, and
//! no records.

use crate::api::dlq_query::{DiscoveredGroup, TopicContent};
use crate::kafka::TopicPartition;
use crate::kafka::admin::{Admin, AdminError, OffsetSpec};
use crate::queue::adoption::{may_have_been_handled, topic_history};
use crate::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};

/// A share group counts only if it is `named`, because `create --all` skips those that already have
/// a topic.
pub async fn add(
    admin: &Admin,
    groups: &mut [DiscoveredGroup],
    named: bool,
) -> Result<(), AdminError> {
    let backlogs = backlogs(
        admin,
        &groups
            .iter()
            .filter(|group| named || group.configured_topic.is_none())
            .flat_map(dead_letter_topics)
            .collect(),
    )
    .await?;
    if backlogs.is_empty() {
        return Ok(());
    }
    let readers = admin.readers(&backlogs.keys().cloned().collect()).await?;
    for group in groups {
        for topic in dead_letter_topics(group) {
            let history = backlogs.get(&topic).map(|backlog| {
                topic_history(&topic, &group.id, backlog.records, backlog.oldest, &readers)
            });
            group
                .histories
                .extend(history.filter(|history| may_have_been_handled(history, now())));
        }
    }
    Ok(())
}

fn dead_letter_topics(group: &DiscoveredGroup) -> Vec<String> {
    let found = group.topics.iter().filter(|topic| {
        matches!(
            topic.content,
            TopicContent::DeadLetters(_) | TopicContent::Unknown
        )
    });
    found
        .map(|topic| &topic.name)
        .chain(&group.configured_topic)
        .cloned()
        .collect()
}

struct TopicBacklog {
    records: u64,
    oldest: Millis,
}

/// Returns the backlog of each topic that has records. Unavailable partitions do not count.
async fn backlogs(
    admin: &Admin,
    names: &BTreeSet<String>,
) -> Result<BTreeMap<String, TopicBacklog>, AdminError> {
    let mut partitions = BTreeSet::new();
    for topic in admin
        .topics(names)
        .await?
        .values()
        .filter_map(|lookup| lookup.found())
    {
        partitions.extend(
            topic
                .partitions
                .iter()
                .map(|partition| TopicPartition::new(&topic.name, partition.id)),
        );
    }
    let (firsts, ends) = tokio::try_join!(
        admin.batched_positions(partitions.clone(), OffsetSpec::AtTime(0)),
        admin.batched_positions(partitions, OffsetSpec::Latest)
    )?;
    let mut backlogs = BTreeMap::new();
    for (at, first) in firsts {
        if let (Ok(first), Some(Ok(end))) = (first, ends.get(&at))
            && first.offset >= 0
        {
            let backlog = backlogs.entry(at.topic).or_insert(TopicBacklog {
                records: 0,
                oldest: first.timestamp,
            });
            backlog.records += end.offset.abs_diff(first.offset);
            backlog.oldest = first.timestamp.min(backlog.oldest);
        }
    }
    Ok(backlogs)
}
