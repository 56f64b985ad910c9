//! Samples a group's offsets and members on its source topics.

use crate::kafka::admin::share_groups::{GroupKind, ShareOffset, ShareOffsets};
use crate::kafka::admin::{Admin, AdminError, OffsetSpec, Topic};
use crate::kafka::{Isolation, TopicPartition};
use crate::message::redeliveries::Redeliveries;
use crate::past::rewind_detector::{GroupSample, PartitionSample, Progress};
use crate::queue::Queue;
use crate::time::now;
use std::collections::{BTreeMap, BTreeSet};

type Samples = BTreeMap<TopicPartition, PartitionSample>;

/// Returns a sample, and the offsets that the group has certainly passed. There is no sample while
/// the dead-letter topic is unavailable.
pub async fn read(
    queue: &Queue,
    mut names: BTreeSet<String>,
    known: &Redeliveries,
) -> Result<(Option<GroupSample>, ShareOffsets), AdminError> {
    let admin = &queue.admin;
    names.insert(queue.dead_letter_topic.clone());
    let mut topics = admin.topics(&names).await?;
    let dlq = topics.remove(&queue.dead_letter_topic);
    let dlq: BTreeSet<_> = dlq
        .iter()
        .filter_map(|lookup| lookup.found())
        .flat_map(partitions)
        .collect();
    let sources = topics
        .values()
        .filter_map(|lookup| lookup.found())
        .flat_map(partitions)
        .collect();
    let is_share_group = queue.settlement.is_share_group();
    let samples = if is_share_group {
        share_group(queue, &sources).await?
    } else {
        consumer_group(queue, &sources).await?
    };

    // A position from before a migration can lie beyond the log's end, where it would look like a
    // failure that is never committed.
    let behind = samples.iter().filter(|(at, sample)| {
        let committed = sample.progress.map_or(0, |progress| progress.at_least);
        !is_share_group && known.highest_failure(at, i64::MAX) >= Some(committed)
    });
    let behind = behind.map(|(at, _)| at.clone()).collect();
    let (dlq_ends, source_ends, ids) = tokio::try_join!(
        ends(admin, &dlq),
        ends(admin, &behind),
        admin.topic_ids(&names)
    )?;

    let dead_letter_ends = dlq_ends
        .iter()
        .map(|(at, end)| (at.partition, *end))
        .collect();
    let topic_names = ids.iter().map(|(name, id)| (*id, name.clone())).collect();
    let mut sample = GroupSample {
        at: now(),
        dead_letter_ends,
        topic_names,
        partitions: BTreeMap::new(),
    };
    let mut passed = ShareOffsets::new();
    for (at, partition) in samples {
        passed.insert(
            at.clone(),
            ShareOffset {
                start: partition.progress.map(|progress| progress.at_least),
                lag: None,
            },
        );
        // The offsets of a topic that was recreated during the sample would look like a rewind.
        if let Some(topic) = topics.get(&at.topic).and_then(|lookup| lookup.found())
            && ids.get(&at.topic) == Some(&topic.id)
        {
            let end = source_ends.get(&at).copied().unwrap_or(i64::MAX);
            let partition = PartitionSample {
                highest_failure: known.highest_failure(&at, end),
                ..partition
            };
            sample
                .partitions
                .insert((topic.id, at.partition), partition);
        }
    }

    let is_complete = !dlq.is_empty() && dlq_ends.len() == dlq.len();
    Ok((is_complete.then_some(sample), passed))
}

async fn consumer_group(
    queue: &Queue,
    sources: &BTreeSet<TopicPartition>,
) -> Result<Samples, AdminError> {
    // The members come second, so that a new member's first commit is never attributed to its
    // predecessor.
    let committed = queue.admin.consumer_group_offsets(&queue.group).await?;
    let (kind, mut owners) = queue.admin.kind_and_owners(&queue.group).await?;
    let mut samples = Samples::new();
    for at in sources
        .iter()
        .chain(committed.keys().filter(|at| !sources.contains(at)))
    {
        let progress = committed.get(at).copied().map(Progress::committed);
        let members = Vec::from_iter(owners.remove(at));
        let is_revoked =
            members.is_empty() && matches!(kind, GroupKind::Consumer | GroupKind::Streams);
        samples.insert(
            at.clone(),
            PartitionSample {
                progress,
                members,
                is_revoked,
                highest_failure: None,
            },
        );
    }
    Ok(samples)
}

async fn share_group(
    queue: &Queue,
    sources: &BTreeSet<TopicPartition>,
) -> Result<Samples, AdminError> {
    let admin = &queue.admin;
    // The broker measures the lag against a log end between these two.
    let before = ends(admin, sources).await?;
    let offsets = admin.share_group_offsets(&queue.group, None).await?;
    let groups = BTreeSet::from([queue.group.clone()]);
    let (after, log_starts, described) = tokio::try_join!(
        ends(admin, sources),
        admin.offsets(sources, OffsetSpec::Earliest, Isolation::ReadUncommitted),
        admin.share_groups(&groups)
    )?;
    let members: Vec<_> = described
        .into_values()
        .flatten()
        .flat_map(|group| group.members)
        .map(|member| member.id)
        .collect();

    let mut samples = Samples::new();
    for (at, ShareOffset { start, lag }) in offsets {
        // Deleted records inflate the lag for good, so it bounds the progress only from a start
        // offset within the log.
        let is_in_log =
            matches!(log_starts.get(&at), Some(Ok(log_start)) if start >= Some(*log_start));
        let progress = start.map(|start| {
            let at_least = match (before.get(&at), lag) {
                (Some(end), Some(0)) => *end,
                _ => start,
            };
            let at_most = match (after.get(&at), lag) {
                _ if !is_in_log => i64::MAX,
                (Some(end), Some(lag)) => start.max(end - lag),
                _ => start,
            };
            Progress {
                start,
                at_least,
                at_most,
            }
        });

        // Without the log end, a trailing start offset cannot be told from a reset.
        if after.contains_key(&at) {
            samples.insert(
                at,
                PartitionSample {
                    progress,
                    members: members.clone(),
                    ..PartitionSample::default()
                },
            );
        }
    }
    Ok(samples)
}

/// Returns the end offsets of the partitions that are available.
async fn ends(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
    let ends = admin
        .offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted)
        .await?;
    Ok(ends
        .into_iter()
        .filter_map(|(at, end)| Some((at, end.ok()?)))
        .collect())
}

fn partitions(topic: &Topic) -> impl Iterator<Item = TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
}
