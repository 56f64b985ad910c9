//! Looks up log offsets at partition leaders.

mod leader_epochs;

use futures::future::join_all;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_offsets_response::ListOffsetsPartitionResponse;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, ListOffsetsResponse};
use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Admin, AdminError, BrokerError};
use crate::connection::{
    Call, ConnectionError, Deadline, RetryStep, Route, all_failed, retry_pending, topic_name,
};
use crate::{Isolation, TopicPartition};

const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const LEADER_NOT_AVAILABLE: i16 = 5;

/// The result for one partition.
pub(crate) type PositionResult = Result<ListedOffset, BrokerError>;
pub(crate) type Attempts = Vec<(TopicPartition, RetryStep<PositionResult>)>;

/// Selects an offset in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OffsetSpec {
    /// The log start offset, the first that retention and deletion have left.
    Earliest,
    /// The offset after the last record: the high watermark, or the last stable offset under
    /// read_committed.
    Latest,
    /// The first record at or after this time, in milliseconds since the epoch. The offset is -1 if
    /// there is none.
    AtTime(i64),
    /// The record with the highest timestamp (KIP-734). The offset is -1 if there is none.
    Newest,
}

/// An offset in a partition's log, with its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    pub offset: i64,
    /// The record's timestamp in milliseconds since the epoch, or -1 if no record was searched for
    /// or found.
    pub timestamp: i64,
    /// A number that rises with each election in the partition. For [`OffsetSpec::Latest`], it is
    /// the current one.
    pub leader_epoch: Option<i32>,
}

impl OffsetSpec {
    /// The ListOffsets timestamp, in which negative values have special meanings.
    fn timestamp(self) -> i64 {
        match self {
            Self::Earliest => -2,
            Self::Latest => -1,
            Self::AtTime(time) => time.max(0),
            Self::Newest => -3,
        }
    }
}

impl Admin {
    /// Sends one request per leader. A partition that is rejected, or has no leader by the
    /// deadline, gets a broker error.
    pub async fn offsets(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, Result<i64, BrokerError>>, AdminError> {
        let positions = self.positions(partitions, spec, isolation).await?;
        let offset = |outcome: PositionResult| outcome.map(|position| position.offset);
        Ok(positions
            .into_iter()
            .map(|(partition, outcome)| (partition, offset(outcome)))
            .collect())
    }

    /// Like [`Self::offsets`], but also returns each record's timestamp.
    pub async fn positions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        spec: OffsetSpec,
        isolation: Isolation,
    ) -> Result<BTreeMap<TopicPartition, PositionResult>, AdminError> {
        let deadline = self.deadline();
        let round = |pending| self.offsets_round(pending, spec, isolation, deadline);
        let offsets = retry_pending(partitions.clone(), deadline, round).await?;
        match partitions
            .iter()
            .find(|partition| !offsets.contains_key(partition))
        {
            None => Ok(offsets),
            Some(missing) => Err(AdminError::IncompleteResponse {
                action: "read offsets".into(),
                what: missing.to_string(),
            }),
        }
    }

    async fn offsets_round(
        &self,
        pending: BTreeSet<TopicPartition>,
        spec: OffsetSpec,
        isolation: Isolation,
        deadline: Deadline,
    ) -> Attempts {
        self.request_leaders(
            pending,
            deadline,
            |partitions| offsets_request(partitions, spec, isolation),
            read_offsets,
        )
        .await
    }

    /// Sends one request to each broker that leads some of the partitions.
    pub(super) async fn request_leaders<C: Call>(
        &self,
        pending: BTreeSet<TopicPartition>,
        deadline: Deadline,
        request: impl Fn(&[TopicPartition]) -> C,
        read: impl Fn(C::Response) -> Attempts,
    ) -> Attempts {
        let (by_leader, mut attempts) = match self.by_leader(&pending, deadline).await {
            Ok(grouped) => grouped,
            Err(error) => return all_failed(pending, &error),
        };
        let (request, read) = (&request, &read);
        let requests = by_leader
            .into_iter()
            .map(|(leader, partitions)| async move {
                match self
                    .connection
                    .attempt(Route::Broker(leader), &request(&partitions), deadline)
                    .await
                {
                    Ok(response) => read(response),
                    Err(error) => {
                        self.connection.invalidate_brokers();
                        all_failed(partitions, &error)
                    }
                }
            });
        attempts.extend(join_all(requests).await.into_iter().flatten());
        for (tp, attempt) in &attempts {
            if !matches!(attempt, RetryStep::Done(Ok(_))) {
                self.connection.invalidate_leader(tp);
            }
        }
        attempts
    }

    /// Returns the partitions by leader, and the errors of those without one. Fetches metadata only
    /// for uncached partitions.
    pub(crate) async fn by_leader(
        &self,
        pending: &BTreeSet<TopicPartition>,
        deadline: Deadline,
    ) -> Result<(BTreeMap<i32, Vec<TopicPartition>>, Attempts), ConnectionError> {
        let mut by_leader = BTreeMap::<i32, Vec<_>>::new();
        let mut attempts = Attempts::new();
        let mut uncached = Vec::new();
        for partition in pending {
            match self.connection.leader_of(partition) {
                Some(leader) => by_leader.entry(leader).or_default().push(partition.clone()),
                None => uncached.push(partition),
            }
        }
        if uncached.is_empty() {
            return Ok((by_leader, attempts));
        }
        let names: BTreeSet<String> = uncached
            .iter()
            .map(|partition| partition.topic.clone())
            .collect();
        let response = self.metadata_of(&names, deadline).await?;
        let topics: HashMap<&str, _> = response
            .topics
            .iter()
            .filter_map(|topic| Some((topic.name.as_ref()?.as_str(), topic)))
            .collect();
        for partition in uncached {
            match leader(
                topics.get(partition.topic.as_str()).copied(),
                partition.partition,
            ) {
                Ok(leader) => by_leader.entry(leader).or_default().push(partition.clone()),
                Err(broker_error) => {
                    attempts.push((partition.clone(), classify(Err(broker_error))))
                }
            }
        }
        Ok((by_leader, attempts))
    }
}

fn leader(topic: Option<&MetadataResponseTopic>, partition: i32) -> Result<i32, BrokerError> {
    let unknown = || BrokerError::new(UNKNOWN_TOPIC_OR_PARTITION, None);
    let topic = topic.ok_or_else(unknown)?;
    match topic
        .partitions
        .iter()
        .find(|metadata| metadata.partition_index == partition)
    {
        Some(metadata) if metadata.leader_id.0 >= 0 => Ok(metadata.leader_id.0),
        Some(_) => Err(BrokerError::new(LEADER_NOT_AVAILABLE, None)),
        None => Err(BrokerError::from_code(topic.error_code, None).unwrap_or_else(unknown)),
    }
}

fn offsets_request(
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    isolation: Isolation,
) -> ListOffsetsRequest {
    let mut topics = BTreeMap::<&str, Vec<ListOffsetsPartition>>::new();
    for partition in partitions {
        let requested = ListOffsetsPartition::default()
            .with_partition_index(partition.partition)
            .with_current_leader_epoch(-1)
            .with_timestamp(spec.timestamp());
        topics.entry(&partition.topic).or_default().push(requested);
    }
    let topic = |(name, partitions)| {
        ListOffsetsTopic::default()
            .with_name(topic_name(name))
            .with_partitions(partitions)
    };
    ListOffsetsRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_isolation_level(i8::from(isolation == Isolation::ReadCommitted))
        .with_topics(topics.into_iter().map(topic).collect())
}

fn read_offsets(response: ListOffsetsResponse) -> Attempts {
    let mut attempts = Attempts::new();
    for topic in &response.topics {
        let topic_partition = |partition: &ListOffsetsPartitionResponse| {
            TopicPartition::new(topic.name.as_str(), partition.partition_index)
        };
        attempts.extend(topic.partitions.iter().map(|partition| {
            (
                topic_partition(partition),
                classify_leader_result(read_offset(partition)),
            )
        }));
    }
    attempts
}

/// Also retries an unknown partition: the retry looks up the leader again, and that metadata is
/// authoritative.
pub(super) fn classify_leader_result(outcome: PositionResult) -> RetryStep<PositionResult> {
    match outcome {
        Err(broker_error) if broker_error.is_retriable_at_leader() => {
            RetryStep::Retry(Err(broker_error))
        }
        outcome => RetryStep::Done(outcome),
    }
}

fn read_offset(partition: &ListOffsetsPartitionResponse) -> PositionResult {
    BrokerError::from_code(partition.error_code, None).map_or(
        Ok(ListedOffset {
            offset: partition.offset,
            timestamp: partition.timestamp,
            leader_epoch: (partition.leader_epoch >= 0).then_some(partition.leader_epoch),
        }),
        Err,
    )
}

fn classify(outcome: PositionResult) -> RetryStep<PositionResult> {
    match outcome {
        Err(broker_error) if broker_error.is_retriable() => RetryStep::Retry(Err(broker_error)),
        outcome => RetryStep::Done(outcome),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;

    #[test]
    fn request_groups_partitions_by_topic() {
        let partitions = [
            TopicPartition::new("a", 0),
            TopicPartition::new("b", 1),
            TopicPartition::new("a", 2),
        ];
        let request = offsets_request(&partitions, OffsetSpec::Earliest, Isolation::ReadCommitted);
        assert_eq!(request.isolation_level, 1);
        let sizes: Vec<_> = request
            .topics
            .iter()
            .map(|t| (t.name.to_string(), t.partitions.len()))
            .collect();
        assert_eq!(sizes, [("a".into(), 2), ("b".into(), 1)]);
        assert!(
            request
                .topics
                .iter()
                .flat_map(|t| &t.partitions)
                .all(|p| p.timestamp == -2)
        );
    }

    #[test]
    fn missing_leader_reports_cause() {
        let topic = |code| MetadataResponseTopic::default().with_error_code(code);
        let led_by = |id: i32| MetadataResponsePartition::default().with_leader_id(BrokerId(id));
        let code = |topic: MetadataResponseTopic| {
            leader(Some(&topic), 0).map_err(|broker_error| broker_error.code)
        };
        assert_eq!(code(topic(29)), Err(29));
        assert_eq!(code(topic(0)), Err(UNKNOWN_TOPIC_OR_PARTITION));
        assert_eq!(
            code(topic(0).with_partitions(vec![led_by(-1)])),
            Err(LEADER_NOT_AVAILABLE)
        );
        assert_eq!(code(topic(0).with_partitions(vec![led_by(3)])), Ok(3));
        assert!(leader(None, 0).is_err_and(|broker_error| broker_error.is_unknown()));
    }

    #[test]
    fn retries_election_but_not_unknown_partition() {
        assert!(matches!(
            classify(Err(BrokerError::new(6, None))),
            RetryStep::Retry(_)
        ));
        assert!(matches!(
            classify(Err(BrokerError::new(3, None))),
            RetryStep::Done(_)
        ));
        assert!(matches!(
            classify_leader_result(Err(BrokerError::new(3, None))),
            RetryStep::Retry(_)
        ));
        let expected = ListedOffset {
            offset: 7,
            timestamp: -1,
            leader_epoch: None,
        };
        assert!(
            matches!(classify(Ok(expected)), RetryStep::Done(Ok(position)) if position == expected)
        );
    }
}
