//! What shows that a queue's group is done with a record.

use crate::api::{CommitOrder, ConsumerGroupDLQSpec, RetryTopic};
use crate::api::{ConsumerGroupDLQStatus, DeadLetterFormat};
use crate::format::is_internal_topic;
use crate::kafka::admin::{Admin, AdminError, TopicLookup};
use crate::kafka::share_groups::{ShareOffset, ShareOffsets};
use crate::time::Millis;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The ending that `@RetryableTopic` gives both its topics and its groups, before the delay or the
/// index.
pub const RETRY_SUFFIX: &str = "-retry";

#[derive(Clone, Debug, Default)]
pub enum SettlementRule {
    /// A share group acknowledges each record, and brokers write a dead letter before they pass a
    /// failed one.
    #[default]
    Acknowledged,
    /// An application writes its own dead letters, and commits offsets or acknowledges records.
    Committed(Arc<CommitRule>),
}

#[derive(Debug)]
pub struct CommitRule {
    pub order: CommitOrder,
    /// Whether it is a Kafka Streams application, whichever handler writes its dead letters.
    pub is_streams: bool,
    /// Whether the consumers are in a share group, whose acknowledgments take the place of commits.
    pub is_share_group: bool,
    pub interval_seconds: i32,
    /// How long a dead letter may take to appear after its record was committed.
    pub grace_period: Millis,
    declared_retry_topics: Vec<RetryTopic>,
}

impl SettlementRule {
    /// Like [`Self::of_application`], with what the status shows: the group may be a share group,
    /// or read an internal topic of Kafka Streams and commit as Streams does.
    pub fn of_reader(spec: &ConsumerGroupDLQSpec, status: &ConsumerGroupDLQStatus) -> Self {
        if status.share_group {
            return Self::Committed(Arc::new(CommitRule {
                // At the delivery limit, the group passes a record without the application's dead
                // letter.
                order: CommitOrder::Unordered,
                is_share_group: true,
                interval_seconds: 0,
                ..CommitRule::new(spec)
            }));
        }
        if status
            .sources
            .iter()
            .any(|source| is_internal_topic(&source.topic, Some(&spec.group_id)))
        {
            return Self::of_application(&ConsumerGroupDLQSpec {
                format: DeadLetterFormat::Streams,
                ..spec.clone()
            });
        }
        Self::of_application(spec)
    }

    pub fn of_application(spec: &ConsumerGroupDLQSpec) -> Self {
        Self::Committed(Arc::new(CommitRule::new(spec)))
    }

    pub fn is_share_group(&self) -> bool {
        self.commits().is_none_or(|rule| rule.is_share_group)
    }

    pub fn commits(&self) -> Option<&Arc<CommitRule>> {
        match self {
            Self::Acknowledged => None,
            Self::Committed(rule) => Some(rule),
        }
    }

    pub fn declared_retry_topics(&self) -> &[RetryTopic] {
        self.commits()
            .map_or(&[], |rule| &rule.declared_retry_topics)
    }

    /// Whether the queue's spec lists it as one.
    pub fn is_retry_topic(&self, topic: &str) -> bool {
        self.declared_retry_topics()
            .iter()
            .any(|retry| retry.name == topic)
    }

    /// Reads the group's position in every partition that it has one for.
    pub async fn offsets(&self, admin: &Admin, group: &str) -> Result<ShareOffsets, AdminError> {
        if self.is_share_group() {
            return admin.share_group_offsets(group, None).await;
        }
        let committed = admin.consumer_group_offsets(group).await?.into_iter();
        Ok(committed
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

impl CommitRule {
    fn new(spec: &ConsumerGroupDLQSpec) -> Self {
        Self {
            order: spec.mapping().commit,
            is_streams: spec.format == DeadLetterFormat::Streams,
            is_share_group: false,
            interval_seconds: spec.commit_interval(),
            grace_period: Millis::from(spec.grace_period()) * 1000,
            declared_retry_topics: spec.retry_topics.clone(),
        }
    }

    /// Returns the topics that a message of the `targets` passes through before it is
    /// dead-lettered. Unless they are declared, they are found by their names.
    pub async fn retry_topics(
        &self,
        admin: &Admin,
        group: &str,
        targets: &BTreeSet<String>,
    ) -> Result<Vec<RetryTopic>, AdminError> {
        if self.order != CommitOrder::Chained || !self.declared_retry_topics.is_empty() {
            return Ok(self.declared_retry_topics.clone());
        }
        let groups = admin.groups().await?;
        let mut candidates = retry_candidates(
            group,
            groups.iter().map(|listed| listed.id.as_str()),
            targets,
        );
        // Unless a listener names its group, that one group reads all the retry topics too.
        let (committed, assigned) = tokio::try_join!(
            admin.consumer_group_offsets(group),
            admin.partition_owners(group)
        )?;
        let own: BTreeSet<_> = committed
            .into_keys()
            .chain(assigned.into_keys())
            .map(|at| at.topic)
            .collect();
        for name in own {
            if targets
                .iter()
                .any(|target| name.starts_with(&format!("{target}{RETRY_SUFFIX}")))
                && candidates.iter().all(|retry| retry.name != name)
            {
                candidates.push(RetryTopic::new(name, group));
            }
        }
        let topics = admin
            .topics(&candidates.iter().map(|retry| retry.name.clone()).collect())
            .await?;
        // A topic that ACLs hide is kept, so that the preview reports it.
        candidates.retain(|retry| {
            matches!(
                topics.get(&retry.name),
                Some(TopicLookup::Found(_) | TopicLookup::NotAuthorized)
            )
        });
        Ok(candidates)
    }
}

fn retry_candidates<'g>(
    group: &str,
    groups: impl Iterator<Item = &'g str>,
    targets: &BTreeSet<String>,
) -> Vec<RetryTopic> {
    let mut candidates = Vec::new();
    for id in groups {
        if let Some(suffix) = id
            .strip_prefix(group)
            .filter(|suffix| suffix.starts_with(RETRY_SUFFIX))
        {
            candidates.extend(
                targets
                    .iter()
                    .map(|target| RetryTopic::new(format!("{target}{suffix}"), id)),
            );
        }
    }
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_topics_share_the_ending_of_their_group() {
        let groups = [
            "billing",
            "billing-dlt",
            "billing-retry",
            "billing-retry-2000",
            "audit-retry-5",
        ];
        let found = retry_candidates("billing", groups.into_iter(), &["orders".into()].into());
        let found: Vec<_> = found
            .iter()
            .map(|retry| (retry.name.as_str(), retry.group_id.as_str()))
            .collect();
        assert_eq!(
            found,
            [
                ("orders-retry", "billing-retry"),
                ("orders-retry-2000", "billing-retry-2000")
            ]
        );
    }
}
