//! Where the messages would go, and who would read them there.

use super::{Asked, target};
use crate::api::{GroupType, PreviewTarget, TargetGroup};
use crate::controllers::replay::preview::observe::{GroupFacts, Observed};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::runtime::signed;
use crate::scan::topics::TopicFacts;
use std::collections::BTreeMap;

/// The group whose progress settles a message: the one asked for, else that of the ShareGroupDLQ for the sources, named or not, else
/// the only live share group of the other topic, or where it has none the only live consumer group.
pub fn settling_group(asked: &Asked<'_>, observed: &Observed) -> Option<String> {
    let named = asked.spec.target.as_ref().and_then(|target| target.settling_group());
    match (named, target(asked.spec)) {
        (Some(named), _) => Some(named.into()),
        (None, None) => Some(asked.group.into()),
        (None, Some(topic)) if observed.survey.letters.keys().any(|source| source.topic == *topic) => {
            Some(asked.group.into())
        }
        (None, Some(topic)) => {
            let ordinary = [GroupKind::Consumer, GroupKind::Classic];
            match live(observed, topic, &[GroupKind::Share]).as_slice() {
                [] => only(&live(observed, topic, &ordinary)),
                share => only(share),
            }
        }
    }
}

fn live<'s>(observed: &'s Observed, topic: &str, kinds: &[GroupKind]) -> Vec<&'s Reader> {
    let live = |reader: &&Reader| kinds.contains(&reader.kind) && reader.members > 0 && reader.topics.contains(topic);
    observed.readers.iter().filter(live).collect()
}

fn only(readers: &[&Reader]) -> Option<String> {
    match readers {
        [one] => Some(one.group.clone()),
        _ => None,
    }
}

pub fn targets(asked: &Asked<'_>, observed: &Observed, settling_group: Option<&str>) -> Vec<PreviewTarget> {
    let mut messages: BTreeMap<&str, u64> = BTreeMap::new();
    for (source, letters) in &observed.survey.letters {
        *messages.entry(target(asked.spec).unwrap_or(&source.topic)).or_default() += count(letters);
    }
    messages.into_iter().map(|(topic, count)| one(observed, settling_group, topic, count)).collect()
}

pub fn has_share_group(targets: &[PreviewTarget]) -> bool {
    targets.iter().flat_map(|target| &target.groups).any(|group| group.type_ == GroupType::Share)
}

fn one(observed: &Observed, settling_group: Option<&str>, topic: &str, messages: u64) -> PreviewTarget {
    let found = observed.topics.get(topic).and_then(TopicFacts::found);
    let readers = observed.readers.iter().filter(|reader| reader.topics.contains(topic));
    PreviewTarget {
        topic: topic.into(),
        exists: found.is_some(),
        authorized: found.is_some_and(|topic| topic.operations.write),
        messages: signed(messages),
        live_consumers: settling_group.map_or(0, |group| live_consumers(observed, group, topic)),
        groups: readers
            .map(|reader| group(reader, will_receive(reader, observed.groups.get(&reader.group), topic)))
            .collect(),
    }
}

/// Of a share group the members that have partitions of the topic; of other groups all, as one knows no better.
fn live_consumers(observed: &Observed, group: &str, topic: &str) -> i32 {
    let facts = observed.groups.get(group);
    let live = match facts.and_then(|facts| facts.share.as_ref()) {
        Some(share) => {
            let reads = |partitions: &[TopicPartition]| partitions.iter().any(|partition| partition.topic == topic);
            share.members.iter().filter(|member| reads(&member.partitions)).count()
        }
        None => {
            let reads = |reader: &&Reader| reader.group == group && reader.topics.contains(topic);
            observed.readers.iter().find(reads).map_or(0, |reader| reader.members)
        }
    };
    i32::try_from(live).unwrap_or(i32::MAX)
}

/// Whoever is empty now and comes back receives them too, as its offsets are kept. One that has none there, or only its name
/// for it, begins at what is sent after its return.
fn will_receive(reader: &Reader, facts: Option<&GroupFacts>, topic: &str) -> bool {
    // Of the others it is not known where they are.
    let Some(facts) = facts.filter(|facts| facts.commits() || facts.kind == Some(GroupKind::Share)) else {
        return true;
    };
    let has_place = facts.offsets.iter().any(|(partition, offset)| partition.topic == topic && offset.is_some());
    reader.members > 0 || has_place || facts.reaches_back(jiff::SignedDuration::ZERO)
}

fn group(reader: &Reader, will_receive: bool) -> TargetGroup {
    let type_ = match reader.kind {
        GroupKind::Share => GroupType::Share,
        GroupKind::Consumer => GroupType::Consumer,
        GroupKind::Classic => GroupType::Classic,
        GroupKind::Streams => GroupType::Streams,
        GroupKind::Other => GroupType::Other,
    };
    let members = i32::try_from(reader.members).unwrap_or(i32::MAX);
    TargetGroup { group_id: reader.group.clone(), type_, members, will_receive }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_without_members_and_without_a_place_there_does_not_receive_the_messages() {
        let reader = |members| {
            let topics = ["orders".to_string()].into();
            Reader { group: "g".into(), kind: GroupKind::Share, members, topics }
        };
        let facts = |kind, offset| {
            let offsets =
                BTreeMap::from([(TopicPartition::new("orders", 0), offset), (TopicPartition::new("x", 0), Some(1))]);
            GroupFacts { kind: Some(kind), offsets, ..GroupFacts::default() }
        };
        let rows = [
            (1, GroupKind::Share, None, true),
            (0, GroupKind::Share, Some(7), true),
            (0, GroupKind::Share, None, false),
            (0, GroupKind::Classic, None, false),
            (0, GroupKind::Streams, None, true),
        ];
        for (members, kind, offset, expected) in rows {
            let received = will_receive(&reader(members), Some(&facts(kind, offset)), "orders");
            assert_eq!(received, expected, "{members} members, {kind:?}, at {offset:?}");
        }
    }
}
