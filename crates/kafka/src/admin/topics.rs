//! Creates topics, adds partitions and deletes topics.

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};

use super::error::required_acl;
use super::{Admin, AdminError, BrokerError, TopicLookup};
use crate::connection::{
    Backoff, Deadline, RetryStep, Route, all_failed, is_final_code, retry_pending, text, topic_name,
};
use crate::{TopicId, topic_id_text};

const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_PARTITIONS: i16 = 37;
/// Selects the broker default in CreateTopics (KIP-464).
const BROKER_DEFAULT: i16 = -1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    /// `None` uses the brokers' `num.partitions`.
    pub partitions: Option<i32>,
    /// `None` uses the brokers' `default.replication.factor`.
    pub replication_factor: Option<i16>,
    pub configs: BTreeMap<String, String>,
}

/// The ID of each created topic, or the error, by topic name.
pub type Creations = BTreeMap<String, Result<TopicId, AdminError>>;

impl Admin {
    /// Creates topics and waits until all their partitions have leaders. Returns a result per
    /// topic.
    ///
    /// A topic that already existed is an error. A topic that exists after a lost response counts
    /// as created by that request; if its ID cannot be looked up yet, the error says that the
    /// creation is unconfirmed.
    pub async fn create_topics(&self, new: &BTreeMap<String, NewTopic>) -> Creations {
        let deadline = self.deadline();
        let maybe_created = Mutex::default();
        let round = |pending| self.creation_round(new, pending, deadline, &maybe_created);
        let outcome = retry_pending(new.keys().cloned().collect(), deadline, round).await;
        let maybe_created = maybe_created.into_inner();
        let created = match outcome {
            Ok(created) => created,
            Err(error) => return failed_creations(new.keys(), &maybe_created, &error.into()),
        };
        let with_context = |(name, created): (String, Result<TopicId, BrokerError>)| {
            let created = created.map_err(|broker_error| creation_error(&name, broker_error));
            (name, created)
        };
        let created = self
            .resolve_unconfirmed(
                created.into_iter().map(with_context).collect(),
                &maybe_created,
                deadline,
            )
            .await;
        self.await_leaders(created, deadline).await
    }

    /// Validates the topic without creating it, and returns the error that creating it would cause.
    pub async fn validate_topic(&self, new: &NewTopic) -> Result<Option<AdminError>, AdminError> {
        let deadline = self.deadline();
        let request = CreateTopicsRequest::default()
            .with_topics(vec![creatable_topic(new)])
            .with_timeout_ms(deadline.milliseconds())
            .with_validate_only(true);
        let is_final = |response: &CreateTopicsResponse| {
            response
                .topics
                .iter()
                .all(|topic| is_final_code(topic.error_code))
        };
        let response = self
            .connection
            .request_until(Route::Controller, &request, deadline, is_final)
            .await?;
        let broker_error = response.topics.first().and_then(|topic| {
            BrokerError::from_code(topic.error_code, topic.error_message.as_deref())
        });
        let terminal = broker_error.filter(|broker_error| {
            broker_error.code != TOPIC_ALREADY_EXISTS && !broker_error.is_retriable()
        });
        Ok(terminal.map(|broker_error| creation_error(&new.name, broker_error)))
    }

    /// Adds to `maybe_created` the topics that may now exist, whether or not the request got a
    /// response.
    async fn creation_round(
        &self,
        new: &BTreeMap<String, NewTopic>,
        pending: BTreeSet<String>,
        deadline: Deadline,
        maybe_created: &Mutex<BTreeSet<String>>,
    ) -> Vec<(String, RetryStep<Result<TopicId, BrokerError>>)> {
        let topics = pending
            .iter()
            .filter_map(|name| new.get(name))
            .map(creatable_topic)
            .collect();
        let request = CreateTopicsRequest::default()
            .with_topics(topics)
            .with_timeout_ms(deadline.milliseconds());
        match self
            .connection
            .attempt(Route::Controller, &request, deadline)
            .await
        {
            Ok(response) => {
                let attempts: Vec<_> = response
                    .topics
                    .iter()
                    .map(|topic| (topic.name.to_string(), classify_creation(topic)))
                    .collect();
                let created = attempts
                    .iter()
                    .filter(|(_, attempt)| matches!(attempt, RetryStep::Done(Ok(_))));
                maybe_created
                    .lock()
                    .extend(created.map(|(name, _)| name.clone()));
                attempts
            }
            Err(error) => {
                self.connection.invalidate_brokers();
                if error.may_have_executed() {
                    maybe_created.lock().extend(pending.iter().cloned());
                }
                pending
                    .into_iter()
                    .map(|name| (name, RetryStep::Failed(error.clone())))
                    .collect()
            }
        }
    }

    /// Looks up the IDs of topics that were reported as existing after a request to create them
    /// lost its response.
    async fn resolve_unconfirmed(
        &self,
        mut created: Creations,
        maybe_created: &BTreeSet<String>,
        deadline: Deadline,
    ) -> Creations {
        let exists = |name: &&String| {
            matches!(
                created.get(*name),
                Some(Err(AdminError::TopicExists { .. }))
            )
        };
        let existing: BTreeSet<_> = maybe_created.iter().filter(exists).cloned().collect();
        if existing.is_empty() {
            return created;
        }
        // If the lookup fails or the broker's metadata is stale, the caller's next reconcile
        // resolves it.
        let lookups = self
            .topics_within(&existing, deadline)
            .await
            .unwrap_or_default();
        for topic in existing {
            let id = lookups
                .get(&topic)
                .and_then(TopicLookup::found)
                .map(|metadata| metadata.id);
            created.insert(
                topic.clone(),
                id.ok_or(AdminError::CreationUnconfirmed { topic }),
            );
        }
        created
    }

    /// Turns the result of each created topic that still lacks a leader at the deadline into an
    /// error.
    async fn await_leaders(&self, mut created: Creations, deadline: Deadline) -> Creations {
        let mut pending: BTreeMap<String, TopicId> = created
            .iter()
            .filter_map(|(name, created)| Some((name.clone(), *created.as_ref().ok()?)))
            .collect();
        let mut backoff = Backoff::default();
        while !pending.is_empty() {
            // A failed lookup is retried by the next iteration.
            let topics = self
                .topics_within(&pending.keys().cloned().collect(), deadline)
                .await
                .unwrap_or_default();
            pending.retain(|name, id| {
                let Some(topic) = topics.get(name).and_then(TopicLookup::found) else {
                    return true;
                };
                // A different ID belongs to an earlier or later topic of the same name.
                topic.id != *id
                    || topic
                        .partitions
                        .iter()
                        .any(|partition| partition.leader.is_none())
            });
            if !pending.is_empty() && !backoff.wait(deadline).await {
                let leaderless = |(topic, id): (String, TopicId)| {
                    (topic.clone(), Err(AdminError::LeadersPending { topic, id }))
                };
                created.extend(pending.into_iter().map(leaderless));
                break;
            }
        }
        created
    }

    /// Increases a topic's partitions to `count`. Succeeds if it already has that many, and fails
    /// if it has more.
    pub async fn grow_partitions(&self, topic: &str, count: i32) -> Result<(), AdminError> {
        let deadline = self.deadline();
        let requested = CreatePartitionsTopic::default()
            .with_name(topic_name(topic))
            .with_count(count)
            .with_assignments(None);
        let request = CreatePartitionsRequest::default()
            .with_topics(vec![requested])
            .with_timeout_ms(deadline.milliseconds());
        let response = self
            .connection
            .request_until(Route::Controller, &request, deadline, |response| {
                response
                    .results
                    .iter()
                    .all(|result| is_final_code(result.error_code))
            })
            .await?;
        let action = || format!("grow topic {topic} to {count} partitions");
        let result = response
            .results
            .first()
            .ok_or_else(|| omitted(action(), topic))?;
        match BrokerError::from_code(result.error_code, result.error_message.as_deref()) {
            None => Ok(()),
            Some(broker_error)
                if broker_error.code == INVALID_PARTITIONS
                    && self.has_partitions(topic, count, deadline).await? =>
            {
                Ok(())
            }
            Some(broker_error) => Err(AdminError::rejected(
                action(),
                required_acl("Alter", "topic", topic),
                broker_error,
            )),
        }
    }

    async fn has_partitions(
        &self,
        topic: &str,
        count: i32,
        deadline: Deadline,
    ) -> Result<bool, AdminError> {
        let topics = self
            .topics_within(&BTreeSet::from([topic.to_string()]), deadline)
            .await?;
        let metadata = topics.get(topic).and_then(TopicLookup::found);
        Ok(metadata.is_some_and(|metadata| i32::try_from(metadata.partitions.len()) == Ok(count)))
    }

    pub(super) async fn bulk_delete(self, ids: Vec<TopicId>) -> Vec<Result<(), AdminError>> {
        let deadline = self.deadline();
        let round = |pending| self.deletion_round(pending, deadline);
        let outcomes = retry_pending(ids.iter().copied().collect(), deadline, round)
            .await
            .map_err(AdminError::from);
        let outcome = |id: TopicId| {
            let topic = topic_id_text(id);
            let action = || format!("delete topic {topic}");
            let outcome = outcomes
                .as_ref()
                .map_err(Clone::clone)?
                .get(&id)
                .ok_or_else(|| omitted(action(), &topic))?;
            let acl = || required_acl("Delete", "topic", &topic);
            outcome
                .clone()
                .map_err(|broker_error| AdminError::rejected(action(), acl(), broker_error))
        };
        ids.into_iter().map(outcome).collect()
    }

    async fn deletion_round(
        &self,
        pending: BTreeSet<TopicId>,
        deadline: Deadline,
    ) -> Vec<(TopicId, RetryStep<Result<(), BrokerError>>)> {
        let topics = pending
            .iter()
            .map(|id| {
                DeleteTopicState::default()
                    .with_name(None)
                    .with_topic_id(*id)
            })
            .collect();
        let request = DeleteTopicsRequest::default()
            .with_topics(topics)
            .with_timeout_ms(deadline.milliseconds());
        match self
            .connection
            .attempt(Route::Controller, &request, deadline)
            .await
        {
            Ok(response) => response
                .responses
                .iter()
                .map(|topic| (topic.topic_id, classify_deletion(topic)))
                .collect(),
            Err(error) => {
                self.connection.invalidate_brokers();
                all_failed(pending, &error)
            }
        }
    }
}

/// Builds the results for when the deadline passed or the connection failed before every topic had
/// a response.
fn failed_creations<'a>(
    topics: impl Iterator<Item = &'a String>,
    maybe_created: &BTreeSet<String>,
    error: &AdminError,
) -> Creations {
    let outcome = |topic: &String| {
        if maybe_created.contains(topic) {
            AdminError::CreationUnconfirmed {
                topic: topic.clone(),
            }
        } else {
            error.clone()
        }
    };
    topics
        .map(|topic| (topic.clone(), Err(outcome(topic))))
        .collect()
}

fn classify_creation(topic: &CreatableTopicResult) -> RetryStep<Result<TopicId, BrokerError>> {
    match BrokerError::from_code(topic.error_code, topic.error_message.as_deref()) {
        None => RetryStep::Done(Ok(topic.topic_id)),
        Some(broker_error) if is_final_code(topic.error_code) => RetryStep::Done(Err(broker_error)),
        Some(broker_error) => RetryStep::Retry(Err(broker_error)),
    }
}

fn classify_deletion(topic: &DeletableTopicResult) -> RetryStep<Result<(), BrokerError>> {
    match BrokerError::from_code(topic.error_code, topic.error_message.as_deref()) {
        None => RetryStep::Done(Ok(())),
        Some(broker_error) if is_final_code(topic.error_code) => RetryStep::Done(Err(broker_error)),
        Some(broker_error) => RetryStep::Retry(Err(broker_error)),
    }
}

fn creation_error(topic: &str, broker_error: BrokerError) -> AdminError {
    match broker_error.code {
        TOPIC_ALREADY_EXISTS => AdminError::TopicExists {
            topic: topic.into(),
        },
        _ => AdminError::rejected(
            format!("create topic {topic}"),
            required_acl("Create", "topic", topic),
            broker_error,
        ),
    }
}

fn creatable_topic(new: &NewTopic) -> CreatableTopic {
    let config = |(name, value): (&String, &String)| {
        CreatableTopicConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    };
    CreatableTopic::default()
        .with_name(topic_name(&new.name))
        .with_num_partitions(new.partitions.unwrap_or(BROKER_DEFAULT.into()))
        .with_replication_factor(new.replication_factor.unwrap_or(BROKER_DEFAULT))
        .with_configs(new.configs.iter().map(config).collect())
}

fn omitted(action: String, topic: &str) -> AdminError {
    AdminError::IncompleteResponse {
        action,
        what: format!("topic {topic}"),
    }
}
