//! Reads the groups that may settle a replay's messages.

use crate::error::ScanError;
use crate::kafka::admin::{Admin, AdminError, BrokerError, Configs};
use crate::kafka::share_groups::{GroupKind, GroupListing, Reader as GroupReader, ShareGroup};
use crate::kafka::{TopicPartition, config};
use crate::queue::loss::{BrokerState, Loss, losses_with_broker_state, read_broker_state};
use crate::queue::routing::Routing;
use crate::queue::scope::Scope;
use jiff::{SignedDuration, SpanRelativeTo};
use std::collections::{BTreeMap, BTreeSet};

/// A group that may settle messages.
#[derive(Default)]
pub struct GroupInfo {
    /// `None` if the group does not exist yet.
    pub kind: Option<GroupKind>,
    pub configs: Configs,
    /// The reasons why brokers would drop the group's dead letters.
    pub losses: Vec<Loss>,
    /// Set for a share group that exists.
    pub share: Option<ShareGroup>,
    /// The group's start or committed offset in each target partition. For the queue's own group
    /// this covers every partition that it reads, because those are the only possible sources of
    /// its dead letters.
    pub offsets: BTreeMap<TopicPartition, Option<i64>>,
    /// The partitions that a consumer group's members are assigned. They are read only if a target
    /// partition has no commit.
    pub assigned: BTreeSet<TopicPartition>,
    /// Set for a streams group whose members Kafka does not show.
    pub hides_members: bool,
}

impl GroupInfo {
    /// Whether the group tracks progress with committed offsets, as a consumer group does.
    pub fn commits_offsets(&self) -> bool {
        matches!(
            self.kind,
            Some(GroupKind::Consumer | GroupKind::Classic | GroupKind::Streams)
        )
    }

    /// Whether a share group would read a record of this age in a partition where it has no start
    /// offset yet.
    pub fn offset_reset_covers(&self, age: SignedDuration) -> bool {
        let reset = self
            .configs
            .value(config::OFFSET_RESET)
            .unwrap_or_default()
            .trim();
        let span = reset
            .strip_prefix("by_duration:")
            .and_then(|span| span.parse::<jiff::Span>().ok());
        let lookback =
            span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
        reset == "earliest" || lookback.is_some_and(|lookback| lookback > age)
    }
}

/// The dead-letter topic that a share group is configured with, if any.
pub fn dead_letter_topic_of(group: &GroupInfo) -> Option<&str> {
    group
        .configs
        .value(config::TOPIC_NAME)
        .filter(|name| !name.is_empty())
}

/// Describes the queue's own group and the candidates for settling: the named group, or else the
/// live readers of the target topic. The other readers may be many and belong to other teams, so
/// they are not queried.
pub async fn observe(
    scope: &Scope<'_>,
    settling_group: Option<&str>,
    listed: &[GroupListing],
    readers: &[GroupReader],
    partitions: &BTreeSet<TopicPartition>,
) -> Result<BTreeMap<String, GroupInfo>, ScanError> {
    let admin = scope.admin;
    let mut names = BTreeSet::from([scope.group.to_string()]);
    if let Some(group) = settling_group {
        names.insert(group.to_string());
    } else if matches!(scope.routing(), Routing::Topic(_)) {
        names.extend(
            readers
                .iter()
                .filter(|reader| reader.members > 0)
                .map(|reader| reader.group.clone()),
        );
    }
    let kinds: BTreeMap<_, _> = listed.iter().map(|group| (&group.id, group.kind)).collect();
    // A group that does not exist yet is taken for one of the queue's own type. The cluster may not
    // have share groups at all.
    let default_kind = (!scope.settlement.is_share_group()).then_some(GroupKind::Classic);
    let kind = |name: &String| kinds.get(name).copied().or(default_kind);
    let share_group_names: BTreeSet<String> = names
        .iter()
        .filter(|name| kind(name).is_none_or(|kind| kind == GroupKind::Share))
        .cloned()
        .collect();
    let (mut described, configs) = tokio::try_join!(
        admin.share_groups(&share_group_names),
        admin.group_configs(&share_group_names)
    )?;
    let mut configs = require_configs(configs)?;
    let writes_its_own =
        |name: &String| name == scope.group && scope.settlement.commits().is_some();
    let brokers = if share_group_names.iter().all(writes_its_own) {
        None
    } else {
        Some(read_broker_state(admin).await?)
    };

    let mut groups = BTreeMap::new();
    for name in names {
        let mut group = GroupInfo {
            kind: kind(&name),
            ..GroupInfo::default()
        };
        if share_group_names.contains(&name) {
            group.configs = configs.remove(&name).unwrap_or_default();
            if let Some(brokers) = &brokers
                && !writes_its_own(&name)
            {
                group.losses = losses(admin, brokers, &name).await?;
            }
            group.share = described.remove(&name).flatten();
            let partition_filter = if name == scope.group {
                None
            } else {
                Some(partitions)
            };
            let offsets = admin.share_group_offsets(&name, partition_filter).await?;
            group.offsets = offsets
                .into_iter()
                .map(|(partition, offset)| (partition, offset.start))
                .collect();
        } else if group.commits_offsets() {
            let offsets = admin.consumer_group_offsets(&name).await?;
            group.offsets = offsets
                .into_iter()
                .map(|(partition, offset)| (partition, Some(offset)))
                .collect();
            if partitions
                .iter()
                .any(|partition| !group.offsets.contains_key(partition))
            {
                group.assigned = admin.partition_owners(&name).await?.into_keys().collect();
            }
        }
        if group.kind == Some(GroupKind::Streams) {
            group.hides_members = admin.group_size(&name, GroupKind::Streams).await?.is_none();
        }
        groups.insert(name, group);
    }
    Ok(groups)
}

async fn losses(
    admin: &Admin,
    brokers: &BrokerState,
    group: &str,
) -> Result<Vec<Loss>, AdminError> {
    match losses_with_broker_state(admin, brokers, group).await {
        // The plan detects the missing ACL from the topic's own metadata and reports it where it
        // matters.
        Err(error) if error.is_not_authorized() => Ok(Vec::new()),
        result => result,
    }
}

fn require_configs(
    configs: BTreeMap<String, Result<Configs, BrokerError>>,
) -> Result<BTreeMap<String, Configs>, ScanError> {
    let require = |(group, configs): (String, Result<Configs, BrokerError>)| match configs {
        Ok(configs) => Ok((group, configs)),
        Err(error) => Err(ScanError::ReadConfigs { group, error }),
    };
    configs.into_iter().map(require).collect()
}
