//! Compares the members and committed offsets of a consumer group, with the model's application on
//! one side and Kafka's Java consumer on the other.

use super::begin;
use super::pair::{BrokerResult, Pair, Side, to_result};
use crate::applications::consumer::{Behavior, ConsumerApp};
use crate::applications::framework::Framework;
use crate::kafka::consumer_group::{CLASSIC, CONSUMER};
use crate::kafka::wire::text;
use crate::kafka::{GROUP, SOURCE};
use crate::rng::Rng;
use crate::system;
use bytes::{Buf, Bytes};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::Decodable;
use serde_json::json;

#[tokio::test]
async fn classic_group_hangs_commits_and_is_rewound() -> BrokerResult<()> {
    compare_life_of_group("model-classic", CLASSIC).await
}

#[tokio::test]
async fn consumer_protocol_group_hangs_commits_and_is_rewound() -> BrokerResult<()> {
    compare_life_of_group("model-consumer", CONSUMER).await
}

#[tokio::test]
async fn unknown_share_group_is_not_found() {
    let mut pair = Pair::new("model-unknown").await;
    pair.find_group_coordinator().await;
    let request = |side: &Side| {
        ShareGroupDescribeRequest::default().with_group_ids(vec![text(side.name).into()])
    };
    let described = pair
        .agree(1, request, |response| {
            to_result(response.groups[0].error_code, ())
        })
        .await;
    assert_eq!(
        described,
        Err(kafka_protocol::ResponseError::GroupIdNotFound)
    );
}

async fn compare_life_of_group(name: &'static str, protocol: &'static str) -> BrokerResult<()> {
    let mut pair = Pair::new(name).await;
    pair.find_group_coordinator().await;
    assert_eq!(
        pair.compare_group().await?,
        None,
        "the group does not exist yet"
    );
    let mut group = GroupPair::new(pair, protocol);
    let epoch = begin(&mut group.pair).await?;
    group.pair.commit(epoch).await?;
    group.pair.fetch(0, true).await?;
    group.pair.write_plain().await?;

    group.application.stall.until = i64::MAX;
    assert_eq!(group.start().await?, None, "a hung member commits nothing");
    assert!(
        group.alter_real_offset(0).await.is_err(),
        "a group with a member cannot be reset"
    );
    group.stop().await?;

    group.application.stall.until = 0;
    assert_eq!(group.start().await?, Some(3));
    assert_eq!(
        group.stop().await?,
        (2, 2),
        "neither consumer receives the marker"
    );

    for offset in [0, 3, 2] {
        group
            .pair
            .model
            .alter_consumer_offset(GROUP, SOURCE, 0, offset);
        group
            .alter_real_offset(offset)
            .await
            .expect("the group is empty");
        assert_eq!(group.pair.compare_group().await?, Some(offset));
    }
    assert_eq!(group.start().await?, Some(3));
    assert_eq!(
        group.stop().await?,
        (1, 1),
        "both consumers receive the last record again"
    );
    Ok(())
}

struct GroupPair {
    pair: Pair,
    application: ConsumerApp,
    protocol: &'static str,
}

impl GroupPair {
    fn new(mut pair: Pair, protocol: &'static str) -> Self {
        let mut application = ConsumerApp::deploy(Framework::Spring, &mut pair.model, Rng::new(0));
        application.behavior = Behavior::Accepts;
        pair.model
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .protocol = protocol;
        Self {
            pair,
            application,
            protocol,
        }
    }

    /// Returns the committed offset once both consumers have done what they can.
    async fn start(&mut self) -> BrokerResult<Option<i64>> {
        let name = self.pair.name();
        let is_stuck = self.application.stall.until > 0;
        let consumer = json!({"name": name, "group": name, "topics": [name], "protocol": self.protocol, "stuck": is_stuck});
        self.pair
            .real
            .clients()
            .request("startConsumer", consumer)
            .await;
        self.pair
            .model
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .set_empty(false);
        self.application.rewind(&self.pair.model);
        for _ in 0..10 {
            system::advance(200);
            self.application.advance(&mut self.pair.model);
        }
        self.pair.compare_group().await
    }

    /// Returns how many records the model's consumer and the real one have received since they
    /// started.
    async fn stop(&mut self) -> BrokerResult<(usize, u64)> {
        let received = self
            .pair
            .real
            .clients()
            .request("stopConsumer", json!({"name": self.pair.name()}))
            .await;
        self.pair
            .model
            .consumer_groups
            .get_mut(GROUP)
            .expect("the group")
            .set_empty(true);
        self.pair.compare_group().await?;
        Ok((
            std::mem::take(&mut self.pair.model.processed).len(),
            received.as_u64().expect("a count"),
        ))
    }

    async fn alter_real_offset(&self, offset: i64) -> Result<(), String> {
        let name = self.pair.name();
        let position = json!({"group": name, "topic": name, "partition": 0, "offset": offset});
        self.pair
            .real
            .clients()
            .try_request("alterConsumerOffset", position)
            .await
            .map(drop)
    }
}

impl Pair {
    /// The first such request makes a real broker set up its group coordinator.
    async fn find_group_coordinator(&mut self) {
        let request = |side: &Side| {
            FindCoordinatorRequest::default().with_coordinator_keys(vec![group_id(side).0])
        };
        let found = self
            .agree(4, request, |response| {
                to_result(response.coordinators[0].error_code, ())
            })
            .await;
        found.expect("a coordinator");
    }

    /// Compares every request that Redrive makes about a consumer group, and returns the committed
    /// offset.
    async fn compare_group(&mut self) -> BrokerResult<Option<i64>> {
        let classic =
            |side: &Side| DescribeGroupsRequest::default().with_groups(vec![group_id(side)]);
        self.converge(5, classic, described_as_classic).await;
        let consumer = |side: &Side| {
            ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id(side)])
        };
        self.converge(0, consumer, described_as_consumer).await;
        self.converge(5, |_| ListGroupsRequest::default(), listed)
            .await;
        self.converge(9, fetch_offsets, committed).await
    }
}

#[derive(Debug, PartialEq)]
struct GroupDescription {
    error_code: i16,
    state: String,
    members: Vec<Option<MemberDescription>>,
}

#[derive(Debug, PartialEq)]
struct MemberDescription {
    reads_only_the_topic: bool,
    partitions: Vec<i32>,
}

fn group_id(side: &Side) -> GroupId {
    text(if side.name == SOURCE {
        GROUP
    } else {
        side.name
    })
    .into()
}

fn described_as_classic(side: &Side, response: DescribeGroupsResponse) -> GroupDescription {
    let group = &response.groups[0];
    let members = group.members.iter().map(|member| {
        let subscription: ConsumerProtocolSubscription =
            decode_with_version(member.member_metadata.clone())?;
        let assignment: ConsumerProtocolAssignment =
            decode_with_version(member.member_assignment.clone())?;
        Some(MemberDescription {
            reads_only_the_topic: subscription.topics == [text(side.name)],
            partitions: assignment.assigned_partitions.first()?.partitions.clone(),
        })
    });
    GroupDescription {
        error_code: group.error_code,
        state: group.group_state.to_string(),
        members: members.collect(),
    }
}

/// A member has neither a subscription nor an assignment during a rebalance.
fn decode_with_version<T: Decodable>(mut bytes: Bytes) -> Option<T> {
    let version = bytes.try_get_i16().ok()?;
    Some(T::decode(&mut bytes, version).expect("a message of the consumer protocol"))
}

fn described_as_consumer(side: &Side, response: ConsumerGroupDescribeResponse) -> GroupDescription {
    let group = &response.groups[0];
    let members = group.members.iter().map(|member| {
        let partitions = member
            .assignment
            .topic_partitions
            .first()?
            .partitions
            .clone();
        Some(MemberDescription {
            reads_only_the_topic: member.subscribed_topic_names == [TopicName(text(side.name))],
            partitions,
        })
    });
    GroupDescription {
        error_code: group.error_code,
        state: group.group_state.to_string(),
        members: members.collect(),
    }
}

fn listed(side: &Side, response: ListGroupsResponse) -> Option<[String; 3]> {
    // Without consumer groups, the model has a share group of the same name.
    let mut groups = response
        .groups
        .into_iter()
        .filter(|group| group.group_type.as_str() != "share");
    let group = groups.find(|group| group.group_id == group_id(side))?;
    Some([group.group_type, group.protocol_type, group.group_state].map(|field| field.to_string()))
}

fn fetch_offsets(side: &Side) -> OffsetFetchRequest {
    let group =
        offset_fetch_request::OffsetFetchRequestGroup::default().with_group_id(group_id(side));
    OffsetFetchRequest::default().with_groups(vec![group.with_topics(None)])
}

fn committed(side: &Side, response: OffsetFetchResponse) -> BrokerResult<Option<i64>> {
    let group = &response.groups[0];
    let topic = group
        .topics
        .iter()
        .find(|topic| topic.name.as_str() == side.name);
    to_result(
        group.error_code,
        topic.map(|topic| topic.partitions[0].committed_offset),
    )
}
