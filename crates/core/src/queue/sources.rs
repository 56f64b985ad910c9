//! Finds the topics that a queue's group reads.

use super::samples::Samples;
use crate::api::ConsumerGroupDLQSpec;
use crate::format::is_internal_topic;
use crate::kafka::admin::{Admin, AdminError};
use std::collections::BTreeSet;

/// Returns the topics on which the group has offsets.
pub async fn committed(
    admin: &Admin,
    group: &str,
    is_share_group: bool,
) -> Result<BTreeSet<String>, AdminError> {
    if is_share_group {
        let offsets = admin.share_group_offsets(group, None).await?;
        return Ok(offsets.into_keys().map(|at| at.topic).collect());
    }
    let offsets = admin.batched_committed_offsets(group).await?;
    Ok(offsets.into_keys().map(|at| at.topic).collect())
}

/// Returns the declared source topics, or else those on which the group has offsets.
pub fn of_application(
    spec: &ConsumerGroupDLQSpec,
    committed: &BTreeSet<String>,
) -> BTreeSet<String> {
    // An internal topic shows that the application commits as Kafka Streams does, so it counts even
    // if it is not declared. So does a replay topic.
    let is_implied = |topic: &String| {
        is_internal_topic(topic, Some(&spec.group_id))
            || spec
                .replay_topic
                .as_ref()
                .is_some_and(|replay_topic| replay_topic.matches(topic))
    };
    let read = committed
        .iter()
        .filter(|topic| **topic != spec.topic.name)
        .filter(|topic| spec.source_topics.is_empty() || is_implied(topic));
    read.chain(&spec.source_topics).cloned().collect()
}

/// Whether the declared dead-letter topic holds the group's input.
pub fn holds_input(
    spec: &ConsumerGroupDLQSpec,
    samples: &Samples,
    committed: &BTreeSet<String>,
) -> bool {
    let sources = of_application(spec, committed);
    // A group with other sources may read its own dead letters, in a format that is unknown.
    let is_only_input = sources.is_empty() && matches!(samples.mismatch(), Some((_, None)));
    // A format without coordinates accepts any record as a dead letter.
    committed.contains(&spec.topic.name) && (is_only_input || samples.all_lack_coordinates())
}
