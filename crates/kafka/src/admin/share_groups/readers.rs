//! Finds the groups that read a topic, all of which receive a record that is replayed to it.

use std::collections::{BTreeMap, BTreeSet};

use super::members::{Members, read_share};
use super::{GroupKind, GroupListing, describe_acl};
use crate::TopicPartition;
use crate::admin::{Admin, AdminError};
use crate::connection::Deadline;

/// A group that reads some of the requested topics, or still has offsets in them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reader {
    pub group: String,
    pub kind: GroupKind,
    /// The size of the whole group, or 0 if its members read only other topics.
    pub members: usize,
    /// Whether the group has members, and they read only other topics.
    pub has_unsubscribed: bool,
    /// The requested topics that the group reads.
    pub topics: BTreeSet<String>,
}

type TopicsByGroup = BTreeMap<String, BTreeSet<String>>;

type ResultsByGroup<A> = BTreeMap<String, Result<A, AdminError>>;

impl Admin {
    /// Finds the readers of each set of topics. This has to query every group, regardless of the
    /// topics.
    pub(in crate::admin) async fn bulk_readers(
        &self,
        topic_sets: &[BTreeSet<String>],
    ) -> Result<Vec<Vec<Reader>>, AdminError> {
        let deadline = self.deadline();
        let listed = self.groups_within(deadline).await?;
        let ids_of_kinds = |kinds: &[GroupKind]| group_ids(&listed, kinds);
        let share = ids_of_kinds(&[GroupKind::Share]);
        let consumer = ids_of_kinds(&[GroupKind::Consumer]);
        let classic = ids_of_kinds(&[GroupKind::Classic]);
        let streams = ids_of_kinds(&[GroupKind::Streams]);
        let committing =
            ids_of_kinds(&[GroupKind::Consumer, GroupKind::Classic, GroupKind::Streams]);
        let (
            share_members,
            consumer_members,
            classic_members,
            streams_members,
            share_offset_topics,
            committed_offset_topics,
        ) = futures::try_join!(
            self.share_members(&share, deadline),
            self.consumer_members(&consumer, deadline),
            self.classic_members(&classic, deadline),
            self.streams_members(&streams, deadline),
            self.share_offset_topics(&share),
            self.committed_offset_topics(&committing, deadline),
        )?;
        let members = drop_unauthorized(
            share_members
                .into_iter()
                .chain(consumer_members)
                .chain(classic_members)
                .chain(streams_members),
        )?;
        let offset_topics = drop_unauthorized(
            share_offset_topics
                .into_iter()
                .chain(committed_offset_topics),
        )?;
        Ok(topic_sets
            .iter()
            .map(|topics| select_readers(listed.clone(), &members, &offset_topics, topics))
            .collect())
    }

    /// Returns the topics that each share group's members read. Omits groups that do not exist or
    /// that the principal may not describe.
    pub async fn share_group_topics(
        &self,
        groups: &BTreeSet<String>,
    ) -> Result<TopicsByGroup, AdminError> {
        let described = self.describe_share_groups(groups, self.deadline()).await?;
        let topics =
            |(id, group): (String, Result<_, _>)| Some((id, read_share(group.ok()?).topics));
        Ok(described.into_iter().filter_map(topics).collect())
    }

    /// Like [`Self::share_group_topics`], but adds the topics in which each group has offsets.
    pub async fn share_group_sources(
        &self,
        groups: &BTreeSet<String>,
    ) -> Result<TopicsByGroup, AdminError> {
        let (mut sources, with_offsets) = futures::try_join!(
            self.share_group_topics(groups),
            self.share_offset_topics(groups)
        )?;
        for (group, topics) in drop_unauthorized(with_offsets.into_iter())? {
            sources.entry(group).or_default().extend(topics);
        }
        Ok(sources)
    }

    /// Returns the topics in which a share group has offsets, even unreadable ones. A group that
    /// does not exist has none.
    pub async fn share_group_offset_topics(
        &self,
        group: &str,
    ) -> Result<BTreeSet<String>, AdminError> {
        let mut offset_topics = self
            .share_offset_topics(&BTreeSet::from([group.into()]))
            .await?;
        offset_topics
            .remove(group)
            .unwrap_or_else(|| Ok(BTreeSet::new()))
    }

    async fn share_offset_topics(
        &self,
        groups: &BTreeSet<String>,
    ) -> Result<ResultsByGroup<BTreeSet<String>>, AdminError> {
        let results = self.share_topics_within(groups, self.timeout).await?;
        let to_topics = |(group, topics): (String, Result<_, _>)| {
            let action = || format!("read the offsets of share group {group}");
            let topics = topics.map_err(|broker_error| {
                AdminError::rejected(action(), describe_acl(&group), broker_error)
            });
            (group, topics)
        };
        Ok(results.into_iter().map(to_topics).collect())
    }

    async fn committed_offset_topics(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<ResultsByGroup<BTreeSet<String>>, AdminError> {
        let committed = self.committed_within(groups, deadline).await?;
        let to_topics = |(group, offsets): (String, Result<BTreeMap<_, _>, _>)| {
            (group, offsets.map(|offsets| topics_of(offsets.keys())))
        };
        Ok(committed.into_iter().map(to_topics).collect())
    }
}

/// Drops the groups that the principal may not describe. On a shared cluster, other teams always
/// have some.
fn drop_unauthorized<A>(
    results: impl Iterator<Item = (String, Result<A, AdminError>)>,
) -> Result<BTreeMap<String, A>, AdminError> {
    let authorized =
        results.filter(|(_, result)| !result.as_ref().is_err_and(AdminError::is_not_authorized));
    authorized
        .map(|(group, result)| Ok((group, result?)))
        .collect()
}

fn group_ids(listed: &[GroupListing], kinds: &[GroupKind]) -> BTreeSet<String> {
    listed
        .iter()
        .filter(|group| kinds.contains(&group.kind))
        .map(|group| group.id.clone())
        .collect()
}

fn topics_of<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> BTreeSet<String> {
    partitions
        .map(|partition| partition.topic.clone())
        .collect()
}

fn select_readers(
    listed: Vec<GroupListing>,
    members: &BTreeMap<String, Members>,
    offset_topics: &TopicsByGroup,
    topics: &BTreeSet<String>,
) -> Vec<Reader> {
    let reader = |group: GroupListing| {
        let members = members.get(&group.id);
        let read = members.into_iter().flat_map(|members| &members.topics);
        let read = read.chain(offset_topics.get(&group.id).into_iter().flatten());
        let matching: BTreeSet<String> = read
            .filter(|topic| topics.contains(*topic))
            .cloned()
            .collect();
        // During a rebalance, Kafka does not report which topics the members read.
        let live = members
            .filter(|members| members.topics.is_empty() || !members.topics.is_disjoint(topics));
        let has_unsubscribed = members.is_some() && live.is_none();
        let members = live.map_or(0, |members| members.count);
        let reader = Reader {
            group: group.id,
            kind: group.kind,
            members,
            has_unsubscribed,
            topics: matching,
        };
        (!reader.topics.is_empty()).then_some(reader)
    };
    listed.into_iter().filter_map(reader).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::BrokerError;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| name.to_string()).collect()
    }

    fn listed(id: &str, kind: GroupKind) -> GroupListing {
        GroupListing {
            id: id.into(),
            kind,
        }
    }

    #[test]
    fn omits_denied_groups_and_reports_other_errors() {
        let rejected = |code| {
            Err(AdminError::rejected(
                "describe group b",
                describe_acl("b"),
                BrokerError::new(code, None),
            ))
        };
        let authorized = |code| {
            drop_unauthorized(
                [("a".to_owned(), Ok(1)), ("b".to_owned(), rejected(code))].into_iter(),
            )
        };
        for not_authorized in [29, 30] {
            assert_eq!(
                authorized(not_authorized).unwrap(),
                BTreeMap::from([("a".into(), 1)])
            );
        }
        assert!(authorized(42).is_err());
    }

    #[test]
    fn members_or_offsets_make_a_reader() {
        let kinds = [
            GroupKind::Share,
            GroupKind::Classic,
            GroupKind::Consumer,
            GroupKind::Consumer,
            GroupKind::Classic,
        ];
        let groups = ["a", "b", "c", "d", "e"]
            .into_iter()
            .zip(kinds)
            .map(|(id, kind)| listed(id, kind))
            .collect();
        let members = BTreeMap::from([
            (
                "a".into(),
                Members {
                    owners: BTreeMap::new(),
                    count: 2,
                    topics: set(&["t", "x"]),
                },
            ),
            (
                "c".into(),
                Members {
                    owners: BTreeMap::new(),
                    count: 1,
                    topics: set(&["x"]),
                },
            ),
            (
                "d".into(),
                Members {
                    owners: BTreeMap::new(),
                    count: 3,
                    topics: set(&["x"]),
                },
            ),
            (
                "e".into(),
                Members {
                    owners: BTreeMap::new(),
                    count: 4,
                    topics: set(&[]),
                },
            ),
        ]);
        let offset_topics = [
            ("a", set(&["u"])),
            ("b", set(&["u", "y"])),
            ("d", set(&["t"])),
            ("e", set(&["t"])),
        ];
        let offset_topics =
            BTreeMap::from(offset_topics.map(|(group, topics)| (group.to_owned(), topics)));
        let readers = select_readers(groups, &members, &offset_topics, &set(&["t", "u"]));
        let reader = |group: &str, kind, members, topics: &[&str]| Reader {
            group: group.into(),
            kind,
            members,
            has_unsubscribed: false,
            topics: set(topics),
        };
        let expected = [
            reader("a", GroupKind::Share, 2, &["t", "u"]),
            reader("b", GroupKind::Classic, 0, &["u"]),
            // This group's members have moved to another topic.
            Reader {
                has_unsubscribed: true,
                ..reader("d", GroupKind::Consumer, 0, &["t"])
            },
            reader("e", GroupKind::Classic, 4, &["t"]),
        ];
        assert_eq!(readers, expected);
    }
}
