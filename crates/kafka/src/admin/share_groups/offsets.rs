//! Reads share group offsets and lag.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
};
use kafka_protocol::messages::{
    ApiKey, DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::describe_acl;
use crate::TopicPartition;
use crate::admin::{Admin, AdminError, BrokerError};
use crate::connection::{Call, Deadline, group_id, topic_name};

/// The version that adds lag (KIP-1226).
const LAG_VERSION: i16 = 1;

/// A share group's progress in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareOffset {
    /// The start offset, or `None` if the group has not started the partition. It trails by one
    /// state write, indefinitely when idle.
    pub start: Option<i64>,
    /// The number of records that are neither settled nor archived, or `None` if the broker does
    /// not know.
    pub lag: Option<i64>,
}

pub type ShareOffsets = BTreeMap<TopicPartition, ShareOffset>;

/// The partitions to request for each group. `None` requests all partitions for which the group has
/// an offset.
type RequestedPartitions = BTreeMap<String, Option<BTreeSet<TopicPartition>>>;

impl Admin {
    /// Reads a share group's offsets. A group that does not exist has none. Without `partitions`,
    /// the broker returns all offsets and silently omits topics that the principal may not
    /// describe. Naming such a topic in `partitions` is an error.
    pub async fn share_group_offsets(
        &self,
        group: &str,
        partitions: Option<&BTreeSet<TopicPartition>>,
    ) -> Result<ShareOffsets, AdminError> {
        let requested = RequestedPartitions::from([(group.into(), partitions.cloned())]);
        let request = |groups: &[String]| DescribeOffsets::new(groups, &requested);
        let split =
            |response: Vec<GroupOffsets>| response.into_iter().map(GroupOffsets::read).collect();
        let mut offsets = self
            .request_groups(
                &BTreeSet::from([group.into()]),
                self.deadline(),
                request,
                split,
            )
            .await?;
        let action = || format!("read the offsets of share group {group}");
        match offsets.remove(group) {
            Some(offsets) => offsets.map_err(|broker_error| {
                AdminError::rejected(action(), describe_acl(group), broker_error)
            }),
            None => Err(AdminError::IncompleteResponse {
                action: action(),
                what: "the group".into(),
            }),
        }
    }

    /// Returns the topics in which each group has offsets, including partitions that are currently
    /// leaderless. Groups are queried one at a time, because concurrent requests stall the
    /// coordinator (see `MAY_STALL`).
    pub(super) async fn share_topics_within(
        &self,
        groups: &BTreeSet<String>,
        timeout: Duration,
    ) -> Result<BTreeMap<String, Result<BTreeSet<String>, BrokerError>>, AdminError> {
        let mut topics = BTreeMap::new();
        for group in groups {
            let requested = RequestedPartitions::from([(group.clone(), None)]);
            let request = |groups: &[String]| DescribeOffsets::new(groups, &requested);
            let split = |response: Vec<GroupOffsets>| {
                response.into_iter().map(GroupOffsets::topics).collect()
            };
            let group = BTreeSet::from([group.clone()]);
            topics.extend(
                self.request_groups(&group, Deadline::within(timeout), request, split)
                    .await?,
            );
        }
        Ok(topics)
    }
}

#[derive(Debug)]
struct DescribeOffsets(DescribeShareGroupOffsetsRequest);

#[derive(Debug, PartialEq, Eq)]
struct GroupOffsets {
    group: String,
    partitions: Vec<PartitionOffset>,
    broker_error: Option<BrokerError>,
}

#[derive(Debug, PartialEq, Eq)]
struct PartitionOffset {
    partition: TopicPartition,
    offset: ShareOffset,
    broker_error: Option<BrokerError>,
}

impl DescribeOffsets {
    fn new(groups: &[String], requested: &RequestedPartitions) -> Self {
        let group = |id: &String| {
            let topics = requested
                .get(id)
                .and_then(|partitions| partitions.as_ref())
                .map(topics);
            DescribeShareGroupOffsetsRequestGroup::default()
                .with_group_id(group_id(id))
                .with_topics(topics)
        };
        Self(
            DescribeShareGroupOffsetsRequest::default()
                .with_groups(groups.iter().map(group).collect()),
        )
    }
}

fn topics(partitions: &BTreeSet<TopicPartition>) -> Vec<DescribeShareGroupOffsetsRequestTopic> {
    let mut by_topic = BTreeMap::<&str, Vec<i32>>::new();
    for partition in partitions {
        by_topic
            .entry(&partition.topic)
            .or_default()
            .push(partition.partition);
    }
    let topic = |(name, partitions)| {
        DescribeShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic_name(name))
            .with_partitions(partitions)
    };
    by_topic.into_iter().map(topic).collect()
}

impl Call for DescribeOffsets {
    type Response = Vec<GroupOffsets>;
    const API: ApiKey = ApiKey::DescribeShareGroupOffsets;
    const VERSIONS: (i16, i16) = (0, LAG_VERSION);
    /// To compute lag, the coordinator looks up log end offsets. Kafka 4.4.0 drops such a lookup if
    /// it arrives while another is about to be sent, and retries it after two seconds or more. Each
    /// partition also costs one read of the group's state, and the coordinator performs these
    /// sequentially, at a few thousand per second.
    const MAY_STALL: bool = true;

    fn write(&self, out: &mut BytesMut, version: i16) -> Result<(), String> {
        self.0
            .encode(out, version)
            .map_err(|error| error.to_string())
    }

    fn read(response: &mut Bytes, version: i16) -> Result<Self::Response, String> {
        let response = DescribeShareGroupOffsetsResponse::decode(response, version)
            .map_err(|error| error.to_string())?;
        Ok(response.groups.iter().map(GroupOffsets::new).collect())
    }
}

impl GroupOffsets {
    fn new(group: &DescribeShareGroupOffsetsResponseGroup) -> Self {
        let partitions = group.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| PartitionOffset::new(&topic.topic_name, partition))
        });
        Self {
            group: group.group_id.to_string(),
            partitions: partitions.collect(),
            broker_error: BrokerError::from_code(group.error_code, group.error_message.as_deref()),
        }
    }

    /// An error for one partition fails the whole group, unless the partition does not exist.
    fn read(self) -> (String, Result<ShareOffsets, BrokerError>) {
        let offsets = match self.broker_error {
            Some(broker_error) if broker_error.is_unknown() => Ok(ShareOffsets::new()),
            Some(broker_error) => Err(broker_error),
            None => self
                .partitions
                .into_iter()
                .filter_map(PartitionOffset::read)
                .collect(),
        };
        (self.group, offsets)
    }

    fn topics(self) -> (String, Result<BTreeSet<String>, BrokerError>) {
        let exists = |entry: &PartitionOffset| {
            !entry
                .broker_error
                .as_ref()
                .is_some_and(BrokerError::is_unknown)
        };
        let topics = match self.broker_error {
            Some(broker_error) if broker_error.is_unknown() => Ok(BTreeSet::new()),
            Some(broker_error) => Err(broker_error),
            None => Ok(self
                .partitions
                .into_iter()
                .filter(exists)
                .map(|entry| entry.partition.topic)
                .collect()),
        };
        (self.group, topics)
    }
}

impl PartitionOffset {
    fn new(topic: &str, partition: &DescribeShareGroupOffsetsResponsePartition) -> Self {
        let non_negative = |number: i64| Some(number).filter(|number| *number >= 0);
        Self {
            partition: TopicPartition::new(topic, partition.partition_index),
            offset: ShareOffset {
                start: non_negative(partition.start_offset),
                lag: non_negative(partition.lag),
            },
            broker_error: BrokerError::from_code(
                partition.error_code,
                partition.error_message.as_deref(),
            ),
        }
    }

    fn read(self) -> Option<Result<(TopicPartition, ShareOffset), BrokerError>> {
        match self.broker_error {
            None => Some(Ok((self.partition, self.offset))),
            Some(broker_error) if broker_error.is_unknown() => None,
            Some(broker_error) => Some(Err(broker_error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::BufMut;
    use proptest::prelude::*;

    #[derive(Clone, Copy)]
    struct PartitionRow {
        index: i32,
        start: i64,
        lag: i64,
        code: i16,
    }

    fn started(index: i32, start: i64, lag: i64) -> PartitionRow {
        PartitionRow {
            index,
            start,
            lag,
            code: 0,
        }
    }

    fn failed(index: i32, code: i16) -> PartitionRow {
        PartitionRow {
            index,
            start: -1,
            lag: -1,
            code,
        }
    }

    /// Encodes one partition of a response, following Kafka 4.4's schema.
    fn partition(out: &mut BytesMut, version: i16, row: PartitionRow) {
        let PartitionRow {
            index,
            start,
            lag,
            code,
        } = row;
        out.put_i32(index);
        out.put_i64(start);
        out.put_i32(0);
        if version >= LAG_VERSION {
            out.put_i64(lag);
        }
        out.put_i16(code);
        out.put_slice(b"\0\0");
    }

    fn response(version: i16, code: i16, partitions: &[PartitionRow]) -> Vec<GroupOffsets> {
        let mut out = BytesMut::new();
        out.put_slice(b"\0\0\0\0\x02\x02g\x02\x02t");
        out.put_u128(7);
        out.put_u8(u8::try_from(partitions.len() + 1).unwrap());
        for &row in partitions {
            partition(&mut out, version, row);
        }
        out.put_u8(0);
        out.put_i16(code);
        out.put_slice(b"\x03no\0\0");
        let mut buffer = out.freeze();
        let read = DescribeOffsets::read(&mut buffer, version).unwrap();
        assert!(buffer.is_empty());
        read
    }

    fn only(groups: Vec<GroupOffsets>) -> Result<ShareOffsets, BrokerError> {
        groups.into_iter().next().unwrap().read().1
    }

    fn offset(start: Option<i64>, lag: Option<i64>) -> ShareOffset {
        ShareOffset { start, lag }
    }

    #[test]
    fn version_1_has_lag() {
        let offsets = only(response(
            1,
            0,
            &[started(0, 5, 0), started(1, -1, -1), started(2, 9, 4)],
        ))
        .unwrap();
        let at = |partition| offsets[&TopicPartition::new("t", partition)];
        assert_eq!(at(0), offset(Some(5), Some(0)));
        assert_eq!(at(1), offset(None, None));
        assert_eq!(at(2), offset(Some(9), Some(4)));
    }

    #[test]
    fn version_0_has_no_lag() {
        let offsets = only(response(0, 0, &[started(0, 5, 4711)])).unwrap();
        assert_eq!(offsets[&TopicPartition::new("t", 0)], offset(Some(5), None));
    }

    #[test]
    fn omits_unknown_and_reports_denied() {
        assert!(only(response(1, 69, &[])).unwrap().is_empty());
        assert_eq!(
            only(response(1, 0, &[started(0, 5, 0), failed(1, 3)]))
                .unwrap()
                .len(),
            1
        );
        assert!(
            only(response(1, 0, &[started(0, 5, 0), failed(1, 29)]))
                .is_err_and(|broker_error| broker_error.is_not_authorized())
        );
        assert!(only(response(1, 30, &[])).is_err_and(|broker_error| broker_error.message == "no"));
    }

    #[test]
    fn leaderless_partition_counts_as_offset() {
        const LEADER_NOT_AVAILABLE: i16 = 5;
        let topics = |partitions: &[_]| response(1, 0, partitions).remove(0).topics().1;
        assert_eq!(
            topics(&[failed(0, LEADER_NOT_AVAILABLE)]).unwrap(),
            BTreeSet::from(["t".to_string()])
        );
        assert!(
            topics(&[failed(0, 3)]).unwrap().is_empty(),
            "an unknown partition does not count"
        );
    }

    #[test]
    fn request_selects_some_or_all_partitions() {
        let some = BTreeSet::from([
            TopicPartition::new("t", 1),
            TopicPartition::new("t", 0),
            TopicPartition::new("u", 0),
        ]);
        let requested = BTreeMap::from([("all".into(), None), ("some".into(), Some(some))]);
        let DescribeOffsets(request) =
            DescribeOffsets::new(&["all".into(), "some".into()], &requested);
        assert_eq!(request.groups[0].topics, None);
        let topics = request.groups[1].topics.as_ref().unwrap();
        assert_eq!(
            topics
                .iter()
                .map(|t| t.partitions.clone())
                .collect::<Vec<_>>(),
            [vec![0, 1], vec![0]]
        );
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            for version in 0..=1 {
                let _unread = DescribeOffsets::read(&mut Bytes::copy_from_slice(&bytes), version);
            }
        }
    }
}
