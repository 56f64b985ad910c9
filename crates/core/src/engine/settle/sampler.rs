//! Samples the offsets of the settling group and the target partitions from Kafka.

use super::offsets::{GroupSample, PartitionSample, SettlementSample, SettlingKind};
use crate::api::RetryTopic;
use crate::kafka::admin::{Admin, AdminError, BrokerError, OffsetSpec, TopicLookup};
use crate::kafka::config;
use crate::kafka::reader::ReadError;
use crate::kafka::share_groups::{GroupKind, ShareGroup, ShareOffset, ShareOffsets};
use crate::kafka::{Isolation, TopicId, TopicPartition};
use crate::queue::Queue;
use crate::queue::settlement::CommitRule;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// During a sample that takes this long, a user could have stopped the consumers and reset the
/// group's offsets.
const SLOW_SAMPLE: Duration = Duration::from_secs(1);
const ISOLATION_LEVEL: &str = "share.isolation.level";

#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error("cannot read the offsets of {partition}: {broker_error}")]
    OffsetsUnavailable {
        partition: TopicPartition,
        broker_error: BrokerError,
    },
    #[error("not authorized to describe topic {topic}: grant Describe on it")]
    DescribeDenied { topic: String },
    #[error("topic {topic} was deleted or recreated since the replay was previewed")]
    TopicLost { topic: String },
    #[error("cannot read the dead-letter topic: {0}")]
    DeadLettersUnreadable(#[from] ReadError),
    #[error("cannot read the sent records, to check what became of them: {0}")]
    SentRecordsUnreadable(ReadError),
    #[error(
        "dead letters of {partition} from offset {from} were deleted before they were read (the \
         log now starts at {log_start}), so a returned message may have been missed"
    )]
    DeadLettersMissed {
        partition: TopicPartition,
        from: i64,
        log_start: i64,
    },
}

/// The group whose progress settles a message.
#[derive(Clone, Debug)]
pub struct SettlingGroup {
    pub group: String,
    pub kind: SettlingKind,
    /// The group's type in Kafka, which decides how its members are counted.
    protocol: GroupKind,
    /// Only an application's queue has a commit rule and retry topics.
    pub commit_rule: Option<Arc<CommitRule>>,
    pub retry_topics: Vec<RetryTopic>,
}

impl SettlingGroup {
    /// Looks up the group's type. A group that does not exist yet counts as one of the queue's own
    /// type; nothing settles until it exists.
    pub async fn find(
        queue: &Queue,
        group: &str,
        targets: &BTreeSet<String>,
    ) -> Result<Self, AdminError> {
        let admin = &queue.admin;
        let rule = queue.settlement.commits();
        // Only a share group's queue is known to be on a cluster that can describe share groups.
        let is_share = queue.settlement.is_share_group()
            && admin
                .share_groups(&BTreeSet::from([group.into()]))
                .await?
                .values()
                .any(Option::is_some);
        let default = if queue.settlement.is_share_group() {
            GroupKind::Share
        } else {
            GroupKind::Classic
        };
        let protocol = if is_share {
            default
        } else {
            admin.group_kind(group).await?.unwrap_or(default)
        };
        let (kind, commit_rule, retry_topics) = match rule {
            Some(rule) if protocol == GroupKind::Share && group == queue.group => (
                SettlingKind::Share,
                Some(rule.clone()),
                rule.retry_topics(admin, group, targets).await?,
            ),
            _ if protocol == GroupKind::Share => (SettlingKind::Share, None, Vec::new()),
            Some(rule) if group == queue.group => (
                SettlingKind::Application,
                Some(rule.clone()),
                rule.retry_topics(admin, group, targets).await?,
            ),
            // Another group may be the same application under a new name.
            Some(rule) => (
                SettlingKind::Consumer,
                Some(rule.clone()),
                rule.retry_topics(admin, group, targets).await?,
            ),
            None => (SettlingKind::Consumer, None, Vec::new()),
        };
        Ok(Self {
            group: group.into(),
            kind,
            protocol,
            commit_rule,
            retry_topics,
        })
    }

    /// Samples the group's membership and the settings that affect the meaning of its offsets.
    async fn sample_group(&self, admin: &Admin) -> Result<GroupSample, AdminError> {
        if self.kind != SettlingKind::Share {
            let empty = admin.group_size(&self.group, self.protocol).await? == Some(0);
            return Ok(GroupSample {
                kind: self.kind,
                empty,
                ..GroupSample::default()
            });
        }
        let groups = BTreeSet::from([self.group.clone()]);
        let (cluster, described, configs) = tokio::try_join!(
            admin.cluster(),
            admin.share_groups(&groups),
            admin.group_configs_named(&groups, &[ISOLATION_LEVEL, config::TOPIC_NAME])
        )?;
        let described = described.into_values().flatten().next();
        let rejected = |broker_error| {
            let action = format!("describe the configs of group {}", self.group);
            AdminError::Rejected {
                action,
                broker_error,
            }
        };
        let configs = configs
            .into_values()
            .next()
            .transpose()
            .map_err(rejected)?
            .unwrap_or_default();
        let value = |name| configs.value(name).unwrap_or_default().to_string();
        Ok(GroupSample {
            kind: SettlingKind::Share,
            empty: described
                .as_ref()
                .is_none_or(|group| group.members.is_empty()),
            members: described.as_ref().map(member_ids),
            epoch: described.as_ref().map_or(0, |group| group.epoch),
            isolation: value(ISOLATION_LEVEL),
            dead_letter_topic: value(config::TOPIC_NAME),
            share_version: cluster.share_version,
        })
    }

    /// Samples the group and then its offsets. The group counts as empty only if it was empty
    /// throughout, because the last acknowledgements of a departing consumer would otherwise look
    /// like altered offsets. After a slow sample, only the members that stayed throughout are kept.
    async fn sample(
        &self,
        admin: &Admin,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<(GroupSample, ShareOffsets), AdminError> {
        let began = Instant::now();
        let mut group = self.sample_group(admin).await?;
        let offsets = self.offsets(admin, partitions).await?;
        if self.kind == SettlingKind::Application && group.empty {
            group.empty = admin.group_size(&self.group, self.protocol).await? == Some(0);
        }
        if self.kind == SettlingKind::Share && (group.empty || began.elapsed() >= SLOW_SAMPLE) {
            let described = admin
                .share_groups(&BTreeSet::from([self.group.clone()]))
                .await?;
            if let Some(after) = described.into_values().flatten().next() {
                group.empty &= after.members.is_empty() && after.epoch == group.epoch;
                group.members = group.members.map(|members| &members & &member_ids(&after));
            }
        }
        Ok((group, offsets))
    }

    async fn offsets(
        &self,
        admin: &Admin,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<ShareOffsets, AdminError> {
        if self.kind == SettlingKind::Share {
            return admin
                .share_group_offsets(&self.group, Some(partitions))
                .await;
        }
        let committed = admin.consumer_group_offsets(&self.group).await?;
        let requested = committed
            .into_iter()
            .filter(|(partition, _)| partitions.contains(partition));
        Ok(requested
            .map(|(partition, offset)| {
                (
                    partition,
                    ShareOffset {
                        start: Some(offset),
                        lag: None,
                    },
                )
            })
            .collect())
    }
}

fn member_ids(group: &ShareGroup) -> BTreeSet<String> {
    group
        .members
        .iter()
        .map(|member| member.id.clone())
        .collect()
}

/// Samples the settling group, if there is one, and the given target partitions.
pub async fn sample(
    admin: &Admin,
    settling_group: Option<&SettlingGroup>,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<SettlementSample, WatchError> {
    let names: BTreeSet<String> = partitions
        .iter()
        .map(|partition| partition.topic.clone())
        .collect();
    // Retention moves the group's start offset too. With a log start read before it, deleted
    // records would count as settled.
    let group_and_log_starts = async {
        let group = match settling_group {
            Some(settling_group) => settling_group.sample(admin, partitions).await?,
            None => Default::default(),
        };
        Ok((
            group,
            admin
                .offsets(partitions, OffsetSpec::Earliest, Isolation::ReadUncommitted)
                .await?,
        ))
    };
    let (topics, ((group, offsets), starts), ends, stable) = tokio::try_join!(
        admin.topics(&names),
        group_and_log_starts,
        admin.offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted),
        admin.offsets(partitions, OffsetSpec::Latest, Isolation::ReadCommitted),
    )?;
    let mut samples = BTreeMap::new();
    for partition in partitions {
        let topic = match topics.get(&partition.topic) {
            Some(TopicLookup::Found(topic)) => topic,
            Some(TopicLookup::NotAuthorized) => {
                return Err(WatchError::DescribeDenied {
                    topic: partition.topic.clone(),
                });
            }
            _ => {
                return Err(WatchError::TopicLost {
                    topic: partition.topic.clone(),
                });
            }
        };
        let share = offsets.get(partition);
        let sampled = PartitionSample {
            topic_id: topic.id,
            log_start: offset(&starts, partition)?,
            high_watermark: offset(&ends, partition)?,
            last_stable: offset(&stable, partition)?,
            start: share.and_then(|share| share.start),
            lag: share.and_then(|share| share.lag),
        };
        samples.insert(partition.clone(), sampled);
    }
    Ok(SettlementSample {
        group,
        partitions: samples,
    })
}

type Offsets = BTreeMap<TopicPartition, Result<i64, BrokerError>>;

fn offset(offsets: &Offsets, partition: &TopicPartition) -> Result<i64, WatchError> {
    match offsets.get(partition) {
        Some(Ok(offset)) => Ok(*offset),
        Some(Err(broker_error)) => Err(WatchError::OffsetsUnavailable {
            partition: partition.clone(),
            broker_error: broker_error.clone(),
        }),
        None => Err(WatchError::TopicLost {
            topic: partition.topic.clone(),
        }),
    }
}

/// Fails if a topic was deleted or recreated, which changes its ID.
pub async fn check_topics(
    admin: &Admin,
    expected: &BTreeMap<String, TopicId>,
) -> Result<(), WatchError> {
    let lookups = admin.topics(&expected.keys().cloned().collect()).await?;
    for (topic, lookup) in lookups {
        match lookup {
            TopicLookup::Found(current) if expected.get(&topic) == Some(&current.id) => {}
            TopicLookup::NotAuthorized => return Err(WatchError::DescribeDenied { topic }),
            _ => return Err(WatchError::TopicLost { topic }),
        }
    }
    Ok(())
}

/// The current end offsets of the partitions.
pub async fn end_offsets(
    admin: &Admin,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<TopicPartition, i64>, WatchError> {
    let ends = admin
        .offsets(partitions, OffsetSpec::Latest, Isolation::ReadUncommitted)
        .await?;
    partitions
        .iter()
        .map(|partition| Ok((partition.clone(), offset(&ends, partition)?)))
        .collect()
}
