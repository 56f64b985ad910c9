//! Determines the target topics and the groups that would receive the messages.

use super::input::{PreviewRequest, target_topic};
use crate::api::{GroupType, PreviewTarget, TargetGroup};
use crate::kafka::TopicPartition;
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::preview::observe::{GroupInfo, PreviewObservation};
use crate::queue::topics::TopicInfo;
use crate::signed;

/// Chooses the group whose progress shows that a message has settled. `spec.target.groupId` takes
/// precedence. Otherwise a source or replay topic uses the queue's group, even if it is named as
/// the target. Another topic uses its only active share group or, if it has none, its only active
/// consumer group.
pub fn settling_group(
    request: &PreviewRequest<'_>,
    observed: &PreviewObservation,
) -> Option<String> {
    let explicit = request
        .spec
        .target
        .as_ref()
        .and_then(|target| target.settling_group());
    match (explicit, target_topic(request.spec)) {
        (Some(explicit), _) => Some(explicit.into()),
        (None, None) => Some(request.group.into()),
        (None, Some(topic)) if observed.is_source(topic) => Some(request.group.into()),
        (None, Some(topic)) => {
            let consumer_kinds = [GroupKind::Consumer, GroupKind::Classic];
            match active_readers(observed, topic, &[GroupKind::Share]).as_slice() {
                [] => sole_group(&active_readers(observed, topic, &consumer_kinds)),
                share => sole_group(share),
            }
        }
    }
}

fn active_readers<'s>(
    observed: &'s PreviewObservation,
    topic: &str,
    kinds: &[GroupKind],
) -> Vec<&'s Reader> {
    let is_active = |reader: &&Reader| {
        kinds.contains(&reader.kind) && reader.members > 0 && reader.topics.contains(topic)
    };
    observed.readers.iter().filter(is_active).collect()
}

fn sole_group(readers: &[&Reader]) -> Option<String> {
    match readers {
        [reader] => Some(reader.group.clone()),
        _ => None,
    }
}

pub fn targets(
    request: &PreviewRequest<'_>,
    observed: &PreviewObservation,
    settling_group: Option<&str>,
) -> Vec<PreviewTarget> {
    let by_target = observed.scan.by_target(request.routing).into_iter();
    by_target
        .map(|(topic, dead_letters)| {
            preview_target(observed, settling_group, &topic, dead_letters.count())
        })
        .collect()
}

fn preview_target(
    observed: &PreviewObservation,
    settling_group: Option<&str>,
    topic: &str,
    messages: u64,
) -> PreviewTarget {
    let metadata = observed.topics.get(topic).and_then(TopicInfo::found);
    let readers = observed
        .readers
        .iter()
        .filter(|reader| reader.topics.contains(topic));
    PreviewTarget {
        topic: topic.into(),
        exists: metadata.is_some(),
        authorized: metadata.is_some_and(|topic| topic.operations.write),
        messages: signed(messages),
        live_consumers: settling_group.map_or(0, |group| live_consumers(observed, group, topic)),
        groups: readers
            .map(|reader| {
                target_group(
                    reader,
                    will_receive(reader, observed.groups.get(&reader.group), topic),
                )
            })
            .collect(),
    }
}

/// Counts the share group members that are assigned a partition of the topic. For other groups the
/// assignment is unknown, so all members count.
fn live_consumers(observed: &PreviewObservation, group: &str, topic: &str) -> i32 {
    let info = observed.groups.get(group);
    let live = match info.and_then(|info| info.share.as_ref()) {
        Some(share) => {
            let reads = |partitions: &[TopicPartition]| {
                partitions.iter().any(|partition| partition.topic == topic)
            };
            share
                .members
                .iter()
                .filter(|member| reads(&member.partitions))
                .count()
        }
        None => {
            let reads = |reader: &&Reader| reader.group == group && reader.topics.contains(topic);
            observed
                .readers
                .iter()
                .find(reads)
                .map_or(0, |reader| reader.members)
        }
    };
    i32::try_from(live).unwrap_or(i32::MAX)
}

/// An empty group with offsets on the topic receives the messages when its consumers return.
/// Without offsets, it starts at the latest offset and misses them, unless its offset reset policy
/// starts earlier.
fn will_receive(reader: &Reader, info: Option<&GroupInfo>, topic: &str) -> bool {
    // Kafka Streams starts at the earliest offset by default, and the position of other kinds of
    // group is unknown.
    let is_known = |info: &&GroupInfo| {
        matches!(
            info.kind,
            Some(GroupKind::Share | GroupKind::Consumer | GroupKind::Classic)
        )
    };
    let Some(info) = info.filter(is_known) else {
        return true;
    };
    let has_offset = info
        .offsets
        .iter()
        .any(|(partition, offset)| partition.topic == topic && offset.is_some());
    reader.members > 0 || has_offset || info.offset_reset_covers(jiff::SignedDuration::ZERO)
}

fn target_group(reader: &Reader, will_receive: bool) -> TargetGroup {
    let type_ = match reader.kind {
        GroupKind::Share => GroupType::Share,
        GroupKind::Consumer => GroupType::Consumer,
        GroupKind::Classic => GroupType::Classic,
        GroupKind::Streams => GroupType::Streams,
        GroupKind::Other => GroupType::Other,
    };
    let members = i32::try_from(reader.members).unwrap_or(i32::MAX);
    TargetGroup {
        group_id: reader.group.clone(),
        type_,
        members,
        will_receive,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn empty_group_without_offsets_receives_nothing() {
        let reader = |members| {
            let topics = ["orders".to_string()].into();
            Reader {
                group: "g".into(),
                kind: GroupKind::Share,
                members,
                has_unsubscribed: false,
                topics,
            }
        };
        let info = |kind, offset| {
            let offsets = BTreeMap::from([
                (TopicPartition::new("orders", 0), offset),
                (TopicPartition::new("x", 0), Some(1)),
            ]);
            GroupInfo {
                kind: Some(kind),
                offsets,
                ..GroupInfo::default()
            }
        };
        let rows = [
            (1, GroupKind::Share, None, true),
            (0, GroupKind::Share, Some(7), true),
            (0, GroupKind::Share, None, false),
            (0, GroupKind::Classic, None, false),
            (0, GroupKind::Streams, None, true),
        ];
        for (members, kind, offset, expected) in rows {
            let received = will_receive(&reader(members), Some(&info(kind, offset)), "orders");
            assert_eq!(
                received, expected,
                "{members} members, {kind:?}, at {offset:?}"
            );
        }
    }
}
