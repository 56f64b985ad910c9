//! Watching what was sent: how far the group that settles it is.

use super::offsets::{GroupSample, PartitionSample, Sample};
use crate::kafka::admin::{Admin, AdminError, OffsetSpec, Refusal, TopicLookup};
use crate::kafka::config;
use crate::kafka::reader::ReadError;
use crate::kafka::share_groups::{GroupKind, ShareOffset, ShareOffsets};
use crate::kafka::{Isolation, TopicId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error(transparent)]
    AskKafka(#[from] AdminError),
    #[error("the offsets of {partition} can't be read: {refusal}")]
    ReadOffsets { partition: TopicPartition, refusal: Refusal },
    #[error("topic {topic} can't be looked at: grant Describe on it")]
    SeeTopic { topic: String },
    #[error("topic {topic} was deleted or made anew since the replay was previewed")]
    LoseTopic { topic: String },
    #[error("the dead-letter topic can't be read: {0}")]
    ReadDeadLetters(#[from] ReadError),
    #[error(
        "dead letters of {partition} from offset {from} on were deleted before they were looked at (the log now starts at {log_start}), so a message that came back may have been missed"
    )]
    MissDeadLetters { partition: TopicPartition, from: i64, log_start: i64 },
}

/// The group whose progress settles a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settler {
    pub group: String,
    pub kind: GroupKind,
}

impl Settler {
    /// A group that is not there yet is taken for a share group: until it is, nothing settles either way.
    pub async fn find(admin: &Admin, group: &str) -> Result<Self, AdminError> {
        let described = admin.share_groups(&BTreeSet::from([group.to_string()])).await?;
        let kind = match described.into_values().flatten().next() {
            Some(_) => GroupKind::Share,
            None => {
                let listed = admin.groups().await?;
                listed.into_iter().find(|listed| listed.id == group).map_or(GroupKind::Share, |listed| listed.kind)
            }
        };
        Ok(Self { group: group.into(), kind })
    }

    pub fn is_share(&self) -> bool {
        self.kind == GroupKind::Share
    }

    /// What of the group itself bears on its offsets.
    async fn look(&self, admin: &Admin) -> Result<GroupSample, AdminError> {
        if !self.is_share() {
            let empty = admin.group_size(&self.group, self.kind).await? == Some(0);
            return Ok(GroupSample { commits: true, empty, ..GroupSample::default() });
        }
        let groups = BTreeSet::from([self.group.clone()]);
        let (cluster, described, configs) =
            tokio::try_join!(admin.cluster(), admin.share_groups(&groups), admin.group_configs(&groups))?;
        let described = described.into_values().flatten().next();
        let refused = |refusal| {
            let action = format!("describe the configs of group {}", self.group);
            AdminError::Refused { action, refusal }
        };
        let configs = configs.into_values().next().transpose().map_err(refused)?.unwrap_or_default();
        let value = |name| configs.value(name).unwrap_or_default().to_string();
        Ok(GroupSample {
            commits: false,
            empty: described.as_ref().is_none_or(|group| group.members.is_empty()),
            epoch: described.as_ref().map_or(0, |group| group.epoch),
            isolation: value("share.isolation.level"),
            dead_letter_topic: value(config::TOPIC_NAME),
            share_version: cluster.share_version,
        })
    }

    async fn offsets(&self, admin: &Admin, of: &BTreeSet<TopicPartition>) -> Result<ShareOffsets, AdminError> {
        if self.is_share() {
            return admin.share_group_offsets(&self.group, Some(of)).await;
        }
        let committed = admin.consumer_group_offsets(&self.group).await?;
        let of = committed.into_iter().filter(|(partition, _)| of.contains(partition));
        Ok(of.map(|(partition, offset)| (partition, ShareOffset { start: Some(offset), lag: None })).collect())
    }
}

/// Looks at the settling group, if there is one, and the given partitions of the targets.
pub async fn sample(
    admin: &Admin,
    settler: Option<&Settler>,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Sample, WatchError> {
    let names: BTreeSet<String> = partitions.iter().map(|p| p.topic.clone()).collect();
    let group = async {
        match settler {
            Some(settler) => tokio::try_join!(settler.look(admin), settler.offsets(admin, partitions)),
            None => Ok(Default::default()),
        }
    };
    let (topics, (group, offsets), starts, ends, stable) = tokio::try_join!(
        admin.topics(&names),
        group,
        admin.offsets(partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted),
        admin.offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted),
        admin.offsets(partitions, OffsetSpec::Latest, Isolation::ReadCommitted),
    )?;
    let mut seen = BTreeMap::new();
    for partition in partitions {
        let topic = match topics.get(&partition.topic) {
            Some(TopicLookup::Found(topic)) => topic,
            Some(TopicLookup::NotAuthorized) => {
                return Err(WatchError::SeeTopic { topic: partition.topic.clone() });
            }
            _ => return Err(WatchError::LoseTopic { topic: partition.topic.clone() }),
        };
        let share = offsets.get(partition);
        let one = PartitionSample {
            topic_id: topic.id,
            log_start: offset(&starts, partition)?,
            high_watermark: offset(&ends, partition)?,
            stable: offset(&stable, partition)?,
            start: share.and_then(|share| share.start),
            lag: share.and_then(|share| share.lag),
        };
        seen.insert(partition.clone(), one);
    }
    Ok(Sample { group, partitions: seen })
}

type Offsets = BTreeMap<TopicPartition, Result<i64, Refusal>>;

fn offset(of: &Offsets, partition: &TopicPartition) -> Result<i64, WatchError> {
    match of.get(partition) {
        Some(Ok(offset)) => Ok(*offset),
        Some(Err(refusal)) => Err(WatchError::ReadOffsets { partition: partition.clone(), refusal: refusal.clone() }),
        None => Err(WatchError::LoseTopic { topic: partition.topic.clone() }),
    }
}

/// Fails if a topic is not the one it was: under another id it is another topic.
pub async fn check_topics(admin: &Admin, expected: &BTreeMap<String, TopicId>) -> Result<(), WatchError> {
    let found = admin.topics(&expected.keys().cloned().collect()).await?;
    for (topic, lookup) in found {
        match lookup {
            TopicLookup::Found(now) if expected.get(&topic) == Some(&now.id) => {}
            TopicLookup::NotAuthorized => return Err(WatchError::SeeTopic { topic }),
            _ => return Err(WatchError::LoseTopic { topic }),
        }
    }
    Ok(())
}

/// Where the logs end now.
pub async fn ends(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, WatchError> {
    let ends = admin.offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted).await?;
    partitions.iter().map(|partition| Ok((partition.clone(), offset(&ends, partition)?))).collect()
}
