//! The share groups that have no queue, from the statuses of the queues that exist.

use super::text::{counted, number, pluralize};
use crate::api::{
    QueueView,
    new_queues::{NewQueue, Planner},
};
use crate::args::CreateArgs;
use redrive_api::dlq_query::{DiscoverAnswer, DiscoveredGroup};
use redrive_api::{BrokerStatus, QueueKind};
use std::collections::{BTreeMap, BTreeSet};

/// A status lists this many groups at most.
const MAX_LISTED: usize = 20;

/// The share groups of one Kafka cluster that drop their failed messages.
pub struct Uncovered<'q> {
    /// A queue on that cluster, for `create --like`.
    pub like: &'q QueueView,
    /// The first groups, sorted.
    pub names: Vec<&'q str>,
    pub count: usize,
    /// A stored status may have no count, and only the first groups.
    is_lower_bound: bool,
}

impl<'q> Uncovered<'q> {
    /// Returns an entry for each cluster that has such groups.
    pub fn find(queues: &'q [QueueView]) -> Vec<Self> {
        let mut by_cluster = BTreeMap::<_, Vec<_>>::new();
        for queue in queues
            .iter()
            .filter(|queue| !queue.id().is_consumer_group())
        {
            if let Some(broker) = queue.broker() {
                by_cluster
                    .entry(&broker.cluster_id)
                    .or_default()
                    .push((queue, broker));
            }
        }
        by_cluster
            .values()
            .filter_map(|queues| Self::in_cluster(queues))
            .collect()
    }

    /// A status can be a minute old. The lowest count comes from the queue that was created last,
    /// which knows all the others.
    fn in_cluster(queues: &[(&'q QueueView, &'q BrokerStatus)]) -> Option<Self> {
        let covered: BTreeSet<_> = queues.iter().map(|(queue, _)| queue.group_id()).collect();
        let listed = queues
            .iter()
            .flat_map(|(_, broker)| &broker.groups_without_dlq)
            .map(String::as_str);
        let names: BTreeSet<_> = listed.filter(|group| !covered.contains(group)).collect();
        let counted = queues
            .iter()
            .filter_map(|(_, broker)| usize::try_from(broker.groups_without_dlq_count?).ok())
            .min();
        let count = counted.unwrap_or(0).max(names.len());
        let (like, _) = queues.iter().min_by_key(|(queue, broker)| {
            (
                queue.not_ready_message().is_some(),
                broker.groups_without_dlq.is_empty(),
                queue.namespace(),
                queue.name(),
            )
        })?;
        let is_lower_bound = counted.is_none() && count >= MAX_LISTED;
        (count > 0).then(|| Self {
            like,
            names: names.into_iter().collect(),
            count,
            is_lower_bound,
        })
    }

    /// Returns a sentence without its period, such as "30 share groups have no queue".
    pub fn headline(&self) -> String {
        let groups = counted(self.count, "share group");
        let verb = pluralize(self.count, "<has|have>");
        format!(
            "{}{groups} {verb} no queue",
            if self.is_lower_bound { "At least " } else { "" }
        )
    }

    pub fn list(&self) -> String {
        let shown = &self.names[..self.names.len().min(MAX_LISTED)];
        match self.count - shown.len() {
            0 => shown.join(", "),
            more if shown.is_empty() => format!("{} not listed yet", number(more as i64)),
            more => format!("{} and {} more", shown.join(", "), number(more as i64)),
        }
    }

    /// Returns the words of the command that covers the groups. It must run in the namespace of
    /// [`Self::like`].
    pub fn command(&self) -> String {
        format!("create --all --like {}", self.like.id())
    }

    /// Returns what that command would create for the listed groups.
    pub fn new_queues(&self, existing: &[QueueView]) -> Vec<NewQueue> {
        let broker = self.like.broker().cloned().unwrap_or_default();
        let group = |id: &&str| DiscoveredGroup {
            id: (*id).into(),
            kind: Some(QueueKind::ShareGroupDLQ),
            ..Default::default()
        };
        let discovered = DiscoverAnswer {
            cluster_id: broker.cluster_id.unwrap_or_default(),
            finds_originals: true,
            supports_share_group_dlq: true,
            topic_name_prefix: broker.topic_name_prefix.unwrap_or_default(),
            groups: self.names.iter().take(MAX_LISTED).map(group).collect(),
        };
        let args = CreateArgs {
            all: true,
            ..CreateArgs::default()
        };
        let template = self.like.template();
        Planner {
            args: &args,
            namespace: self.like.namespace(),
            template: &template,
            existing,
            discovered: &discovered,
        }
        .plan()
        .queues
    }
}
