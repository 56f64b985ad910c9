//! Who else reads a topic: what a record sent there reaches besides the group it is meant for.

use std::collections::{BTreeMap, BTreeSet};

use super::members::{Members, read_share};
use super::{GroupKind, Listed, right_to_see};
use crate::TopicPartition;
use crate::admin::{Admin, AdminError};
use crate::connection::Deadline;

/// A group that reads some of the topics asked about, or did and kept its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reader {
    pub group: String,
    pub kind: GroupKind,
    /// Members of the whole group; 0 where they read other topics than those asked about, and it only kept its place there.
    pub members: usize,
    /// Those of the topics asked about that it reads.
    pub topics: BTreeSet<String>,
}

/// Topics by group.
type Places = BTreeMap<String, BTreeSet<String>>;

/// By group.
type Answers<A> = BTreeMap<String, Result<A, AdminError>>;

impl Admin {
    /// Every group has to be asked, whatever the topics are.
    pub(crate) async fn readers_of_each(&self, asked: &[BTreeSet<String>]) -> Result<Vec<Vec<Reader>>, AdminError> {
        let deadline = self.deadline();
        let listed = self.groups_within(deadline).await?;
        let of = |kinds: &[GroupKind]| names(&listed, kinds);
        let (share, consumer, classic) =
            (of(&[GroupKind::Share]), of(&[GroupKind::Consumer]), of(&[GroupKind::Classic]));
        let committing = of(&[GroupKind::Consumer, GroupKind::Classic, GroupKind::Streams]);
        let (share_members, consumer_members, classic_members, share_places, committed_places) = futures::try_join!(
            self.share_members(&share, deadline),
            self.consumer_members(&consumer, deadline),
            self.classic_members(&classic, deadline),
            self.share_places(&share),
            self.committed_places(&committing, deadline),
        )?;
        let members = visible(share_members.into_iter().chain(consumer_members).chain(classic_members))?;
        let places = visible(share_places.into_iter().chain(committed_places))?;
        Ok(asked.iter().map(|topics| select(listed.clone(), &members, &places, topics)).collect())
    }

    /// The topics that the members of each share group read. Groups that are gone, or that the principal may not describe, are
    /// left out.
    pub async fn share_group_topics(&self, groups: &BTreeSet<String>) -> Result<Places, AdminError> {
        let described = self.describe_share_groups(groups, self.deadline()).await?;
        let topics = |(id, group): (String, Result<_, _>)| Some((id, read_share(group.ok()?).topics));
        Ok(described.into_iter().filter_map(topics).collect())
    }

    /// The topics that a share group has offsets for, whether or not they can be read now. A group that does not exist has none.
    pub async fn share_group_places(&self, group: &str) -> Result<BTreeSet<String>, AdminError> {
        let mut places = self.share_places(&BTreeSet::from([group.into()])).await?;
        places.remove(group).unwrap_or_else(|| Ok(BTreeSet::new()))
    }

    async fn share_places(&self, groups: &BTreeSet<String>) -> Result<Answers<BTreeSet<String>>, AdminError> {
        let asked = self.share_topics_within(groups, self.timeout()).await?;
        let place = |(group, topics): (String, Result<_, _>)| {
            let action = || format!("read the offsets of share group {group}");
            let topics = topics.map_err(|refusal| AdminError::refused(action(), right_to_see(&group), refusal));
            (group, topics)
        };
        Ok(asked.into_iter().map(place).collect())
    }

    async fn committed_places(
        &self,
        groups: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Result<Answers<BTreeSet<String>>, AdminError> {
        let committed = self.committed_within(groups, deadline).await?;
        let place = |(group, offsets): (String, Result<BTreeMap<_, _>, _>)| {
            (group, offsets.map(|offsets| topics_of(offsets.keys())))
        };
        Ok(committed.into_iter().map(place).collect())
    }
}

/// Without the groups whose answer is that they may not be seen: on a shared cluster there are always some, of other teams.
fn visible<A>(
    answers: impl Iterator<Item = (String, Result<A, AdminError>)>,
) -> Result<BTreeMap<String, A>, AdminError> {
    let seen = answers.filter(|(_, answer)| !answer.as_ref().is_err_and(AdminError::is_not_authorized));
    seen.map(|(group, answer)| Ok((group, answer?))).collect()
}

fn names(listed: &[Listed], kinds: &[GroupKind]) -> BTreeSet<String> {
    listed.iter().filter(|group| kinds.contains(&group.kind)).map(|group| group.id.clone()).collect()
}

fn topics_of<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> BTreeSet<String> {
    partitions.map(|partition| partition.topic.clone()).collect()
}

fn select(
    listed: Vec<Listed>,
    members: &BTreeMap<String, Members>,
    places: &Places,
    topics: &BTreeSet<String>,
) -> Vec<Reader> {
    let reader = |group: Listed| {
        let members = members.get(&group.id);
        let read = members.into_iter().flat_map(|members| &members.topics);
        let read = read.chain(places.get(&group.id).into_iter().flatten());
        let found: BTreeSet<String> = read.filter(|topic| topics.contains(*topic)).cloned().collect();
        // In the middle of a rebalance Kafka does not say what they read.
        let live = members.filter(|members| members.topics.is_empty() || !members.topics.is_disjoint(topics));
        let members = live.map_or(0, |members| members.count);
        (!found.is_empty()).then_some(Reader { group: group.id, kind: group.kind, members, topics: found })
    };
    listed.into_iter().filter_map(reader).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::Refusal;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| name.to_string()).collect()
    }

    fn listed(id: &str, kind: GroupKind) -> Listed {
        Listed { id: id.into(), kind }
    }

    #[test]
    fn groups_that_may_not_be_seen_are_left_out_and_other_refusals_are_told() {
        let refused = |code| Err(AdminError::refused("describe group b", right_to_see("b"), Refusal::new(code, None)));
        let seen = |code| visible([("a".to_owned(), Ok(1)), ("b".to_owned(), refused(code))].into_iter());
        for not_authorized in [29, 30] {
            assert_eq!(seen(not_authorized).unwrap(), BTreeMap::from([("a".into(), 1)]));
        }
        assert!(seen(42).is_err());
    }

    #[test]
    fn groups_read_by_members_or_by_offsets() {
        let kinds =
            [GroupKind::Share, GroupKind::Classic, GroupKind::Consumer, GroupKind::Consumer, GroupKind::Classic];
        let groups = ["a", "b", "c", "d", "e"].into_iter().zip(kinds).map(|(id, kind)| listed(id, kind)).collect();
        let members = BTreeMap::from([
            ("a".into(), Members { count: 2, topics: set(&["t", "x"]) }),
            ("c".into(), Members { count: 1, topics: set(&["x"]) }),
            ("d".into(), Members { count: 3, topics: set(&["x"]) }),
            ("e".into(), Members { count: 4, topics: set(&[]) }),
        ]);
        let places = [("a", set(&["u"])), ("b", set(&["u", "y"])), ("d", set(&["t"])), ("e", set(&["t"]))];
        let places = BTreeMap::from(places.map(|(group, topics)| (group.to_owned(), topics)));
        let readers = select(groups, &members, &places, &set(&["t", "u"]));
        let reader = |group: &str, kind, members, topics: &[&str]| Reader {
            group: group.into(),
            kind,
            members,
            topics: set(topics),
        };
        let expected = [
            reader("a", GroupKind::Share, 2, &["t", "u"]),
            reader("b", GroupKind::Classic, 0, &["u"]),
            // Its members have left the topic for another.
            reader("d", GroupKind::Consumer, 0, &["t"]),
            reader("e", GroupKind::Classic, 4, &["t"]),
        ];
        assert_eq!(readers, expected);
    }
}
