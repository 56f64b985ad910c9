//! Watching what was sent: how far the group that settles it is.

use super::settled::{GroupSample, PartitionSample, Sample};
use crate::kafka::admin::{Admin, AdminError, Configs, OffsetSpec, Refusal, Topic, TopicLookup};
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

/// Why the brokers can't write a dead letter now. Told in the past tense: it is a part of what is said afterwards too.
#[derive(Debug)]
pub struct Dropping {
    pub why: String,
    /// They try again for half a minute before they drop it.
    pub is_retried: bool,
}

impl Dropping {
    pub fn at_once(why: impl Into<String>) -> Self {
        Self { why: why.into(), is_retried: false }
    }
}

/// What keeps the brokers from writing the group's dead letters now, if anything does.
pub async fn find_dropping(admin: &Admin, group: &GroupSample) -> Result<Option<Dropping>, WatchError> {
    let topic = &group.dead_letter_topic;
    if group.share_version < 2 {
        return Ok(Some(Dropping::at_once("the cluster's share.version was below 2")));
    } else if topic.is_empty() {
        return Ok(Some(Dropping::at_once("the group had no dead-letter topic")));
    }
    let names = BTreeSet::from([topic.to_string()]);
    let keys = [config::CONSENT, config::CLEANUP, config::IN_SYNC];
    let (topics, mut configs) = tokio::try_join!(admin.topics(&names), admin.topic_configs_named(&names, &keys))?;
    let found = match topics.get(topic) {
        Some(TopicLookup::Found(found)) => found,
        Some(TopicLookup::NotAuthorized) => return Err(WatchError::SeeTopic { topic: topic.clone() }),
        _ => return Ok(Some(Dropping::at_once(format!("the dead-letter topic {topic} did not exist")))),
    };
    Ok(match configs.remove(topic) {
        Some(Ok(configs)) => why_dropped(found, &configs),
        Some(Err(refusal)) if !refusal.is_unknown() => {
            Some(Dropping::at_once(format!("the configs of {topic} could not be read ({refusal})")))
        }
        _ => None,
    })
}

fn why_dropped(topic: &Topic, configs: &Configs) -> Option<Dropping> {
    let name = &topic.name;
    let needed = configs.number(config::IN_SYNC).and_then(|needed| usize::try_from(needed).ok()).unwrap_or(1);
    let why = if !configs.is_true(config::CONSENT) {
        format!("{name} did not take dead letters (errors.deadletterqueue.group.enable was not true)")
    } else if configs.value(config::CLEANUP).is_some_and(config::compacts) {
        format!("{name} was compacted, and took no dead letters without a key")
    } else if let Some(partitions) = topic.list(|one| one.is_below(needed)) {
        format!("partitions {partitions} of {name} had fewer replicas in sync than min.insync.replicas ({needed})")
    } else {
        let partitions = topic.list(|one| one.leader.is_none())?;
        return Some(Dropping { why: format!("partitions {partitions} of {name} had no leader"), is_retried: true });
    };
    Some(Dropping::at_once(why))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::admin::{ConfigEntry, ConfigSource, Operations, Partition};

    #[test]
    fn without_consent_or_enough_replicas_in_sync_dead_letters_are_dropped() {
        let configs = |consent: &str, cleanup: &str, in_sync: &str| {
            let entry = |value: &str| {
                let (value, source) = (Some(value.to_string()), ConfigSource::Topic);
                ConfigEntry { value, is_default: false, source }
            };
            let named = [(config::CONSENT, consent), (config::CLEANUP, cleanup), (config::IN_SYNC, in_sync)];
            Configs(named.into_iter().map(|(name, value)| (name.to_string(), entry(value))).collect())
        };
        let topic = |leader, isr: &[i32]| {
            let other = Partition { id: 0, leader: Some(1), replicas: vec![1], isr: vec![1] };
            let partitions = vec![other, Partition { id: 1, leader, replicas: vec![1, 2, 3], isr: isr.into() }];
            Topic { name: "dlq".into(), id: TopicId::nil(), partitions, operations: Operations::default() }
        };
        let rows = [
            (configs("true", "delete", "2"), topic(Some(1), &[1, 2]), None),
            (configs("false", "delete", "2"), topic(Some(1), &[1, 2]), Some("did not take dead letters")),
            (configs("true", "compact,delete", "2"), topic(Some(1), &[1, 2]), Some("was compacted")),
            (
                configs("true", "delete", "2"),
                topic(Some(1), &[1]),
                Some("partitions 1 of dlq had fewer replicas in sync"),
            ),
            (configs("true", "delete", "1"), topic(None, &[1]), Some("partitions 1 of dlq had no leader")),
        ];
        for (configs, topic, expected) in rows {
            let found = why_dropped(&topic, &configs);
            let told = found.as_ref().map(|found| found.why.as_str()).unwrap_or_default();
            assert!(found.is_some() == expected.is_some() && told.contains(expected.unwrap_or_default()), "{found:?}");
            assert_eq!(found.as_ref().is_some_and(|found| found.is_retried), told.contains("no leader"));
        }
    }
}
