//! Topics created, grown and deleted.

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

use super::error::right_to;
use super::{Admin, AdminError, Refusal, TopicLookup};
use crate::connection::{Deadline, Pauses, Route, Step, all_failed, in_rounds, settled, text, topic_name};
use crate::{TopicId, topic_id_text};

const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_PARTITIONS: i16 = 37;
/// Stands for the brokers' default in CreateTopics (KIP-464).
const BROKER_DEFAULT: i16 = -1;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    /// None leaves it to the brokers' `num.partitions`.
    pub partitions: Option<i32>,
    /// None leaves it to the brokers' `default.replication.factor`.
    pub replication_factor: Option<i16>,
    pub configs: BTreeMap<String, String>,
}

/// By name, the id of the topic made, or why there is none.
pub type Creations = BTreeMap<String, Result<TopicId, AdminError>>;

impl Admin {
    /// Creates topics, each of another name, and waits until all of their partitions have leaders. What came of each is in
    /// the answer.
    ///
    /// It is [`AdminError::TopicExists`] where a topic was there before. One that is there once an answer was lost is what
    /// that request has made; [`AdminError::AwaitCreation`] where that can't be told yet.
    pub async fn create_topics(&self, new: &BTreeMap<String, NewTopic>) -> Creations {
        let deadline = self.deadline();
        let begun = Mutex::default();
        let round = |open| self.creation_round(new, open, deadline, &begun);
        let answered = in_rounds(new.keys().cloned().collect(), deadline, round).await;
        let begun = begun.into_inner();
        let made = match answered {
            Ok(made) => made,
            Err(error) => return unanswered(new.keys(), &begun, &error.into()),
        };
        let told = |(name, made): (String, Result<TopicId, Refusal>)| {
            let made = made.map_err(|refusal| not_created(&name, refusal));
            (name, made)
        };
        let made = self.find_made(made.into_iter().map(told).collect(), &begun, deadline).await;
        self.await_leaders(made, deadline).await
    }

    /// Why Kafka would refuse to create the topic. Nothing is created.
    pub async fn try_topic(&self, new: &NewTopic) -> Result<Option<AdminError>, AdminError> {
        let deadline = self.deadline();
        let request = CreateTopicsRequest::default()
            .with_topics(vec![creatable(new)])
            .with_timeout_ms(deadline.milliseconds())
            .with_validate_only(true);
        let is_final = |answer: &CreateTopicsResponse| answer.topics.iter().all(|topic| settled(topic.error_code));
        let answer = self.connection.ask_until(Route::Controller, &request, deadline, is_final).await?;
        let refusal =
            answer.topics.first().and_then(|of| Refusal::from_code(of.error_code, of.error_message.as_deref()));
        let lasting = refusal.filter(|refusal| refusal.code != TOPIC_ALREADY_EXISTS && !refusal.is_passing());
        Ok(lasting.map(|refusal| not_created(&new.name, refusal)))
    }

    async fn creation_round(
        &self,
        new: &BTreeMap<String, NewTopic>,
        open: BTreeSet<String>,
        deadline: Deadline,
        begun: &Mutex<BTreeSet<String>>,
    ) -> Vec<(String, Step<Result<TopicId, Refusal>>)> {
        let topics = open.iter().filter_map(|name| new.get(name)).map(creatable).collect();
        let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(deadline.milliseconds());
        match self.connection.attempt(Route::Controller, &request, deadline).await {
            Ok(answer) => {
                let steps: Vec<_> = answer.topics.iter().map(|topic| (topic.name.to_string(), weigh(topic))).collect();
                let made = steps.iter().filter(|(_, step)| matches!(step, Step::Done(Ok(_))));
                note(begun, made.map(|(name, _)| name));
                steps
            }
            Err(error) => {
                self.connection.forget_brokers();
                if error.may_be_heard() {
                    note(begun, open.iter());
                }
                open.into_iter().map(|name| (name, Step::Failed(error.clone()))).collect()
            }
        }
    }

    /// Gives those that exist, and that a request without an answer had asked for, their ids.
    async fn find_made(&self, mut made: Creations, begun: &BTreeSet<String>, deadline: Deadline) -> Creations {
        let exists = |name: &&String| matches!(made.get(*name), Some(Err(AdminError::TopicExists { .. })));
        let there: BTreeSet<_> = begun.iter().filter(exists).cloned().collect();
        if there.is_empty() {
            return made;
        }
        // A look that fails, and a broker that has not heard of the topic yet, leave it to the next look.
        let found = self.topics_within(&there, deadline).await.unwrap_or_default();
        for topic in there {
            let id = found.get(&topic).and_then(TopicLookup::found).map(|found| found.id);
            made.insert(topic.clone(), id.ok_or(AdminError::AwaitCreation { topic }));
        }
        made
    }

    /// Of the topics that were made, those that have no leaders by the deadline are an error each.
    async fn await_leaders(&self, mut made: Creations, deadline: Deadline) -> Creations {
        let mut open: BTreeMap<String, TopicId> =
            made.iter().filter_map(|(name, made)| Some((name.clone(), *made.as_ref().ok()?))).collect();
        let mut pauses = Pauses::default();
        while !open.is_empty() {
            // One look that fails is followed by the next.
            let topics = self.topics_within(&open.keys().cloned().collect(), deadline).await.unwrap_or_default();
            // A topic of another id is one that stood there before, or that came after: ours is not to be seen yet, or any more.
            let led = |found: &super::Topic, id| found.id == id && found.partitions.iter().all(|p| p.leader.is_some());
            let is_led =
                |name: &str, id| topics.get(name).and_then(TopicLookup::found).is_some_and(|found| led(found, id));
            open.retain(|name, id| !is_led(name, *id));
            if !open.is_empty() && !pauses.pause(deadline).await {
                let left =
                    |(topic, id): (String, TopicId)| (topic.clone(), Err(AdminError::AwaitLeaders { topic, id }));
                made.extend(open.into_iter().map(left));
                break;
            }
        }
        made
    }

    /// Brings a topic to `count` partitions. No error where it has that many already; one where it has more.
    pub async fn grow_partitions(&self, topic: &str, count: i32) -> Result<(), AdminError> {
        let deadline = self.deadline();
        let wanted =
            CreatePartitionsTopic::default().with_name(topic_name(topic)).with_count(count).with_assignments(None);
        let request =
            CreatePartitionsRequest::default().with_topics(vec![wanted]).with_timeout_ms(deadline.milliseconds());
        let answer = self
            .connection
            .ask_until(Route::Controller, &request, deadline, |a| a.results.iter().all(|r| settled(r.error_code)))
            .await?;
        let action = || format!("grow topic {topic} to {count} partitions");
        let result = answer.results.first().ok_or_else(|| left_out(action(), topic))?;
        match Refusal::from_code(result.error_code, result.error_message.as_deref()) {
            None => Ok(()),
            Some(refusal)
                if refusal.code == INVALID_PARTITIONS && self.has_partitions(topic, count, deadline).await? =>
            {
                Ok(())
            }
            Some(refusal) => Err(AdminError::refused(action(), right_to("Alter", "topic", topic), refusal)),
        }
    }

    async fn has_partitions(&self, topic: &str, count: i32, deadline: Deadline) -> Result<bool, AdminError> {
        let topics = self.topics_within(&BTreeSet::from([topic.to_string()]), deadline).await?;
        let found = topics.get(topic).and_then(|lookup| lookup.found());
        Ok(found.is_some_and(|found| i32::try_from(found.partitions.len()) == Ok(count)))
    }

    pub(super) async fn delete_each(self, asked: Vec<TopicId>) -> Vec<Result<(), AdminError>> {
        let deadline = self.deadline();
        let round = |open| self.deletion_round(open, deadline);
        let outcomes = in_rounds(asked.iter().copied().collect(), deadline, round).await.map_err(AdminError::from);
        let outcome = |id: TopicId| {
            let topic = topic_id_text(id);
            let action = || format!("delete topic {topic}");
            let outcome =
                outcomes.as_ref().map_err(Clone::clone)?.get(&id).ok_or_else(|| left_out(action(), &topic))?;
            let refusal = |refusal| AdminError::refused(action(), right_to("Delete", "topic", &topic), refusal);
            outcome.clone().map_err(refusal)
        };
        asked.into_iter().map(outcome).collect()
    }

    async fn deletion_round(
        &self,
        open: BTreeSet<TopicId>,
        deadline: Deadline,
    ) -> Vec<(TopicId, Step<Result<(), Refusal>>)> {
        let topics = open.iter().map(|id| DeleteTopicState::default().with_name(None).with_topic_id(*id)).collect();
        let request = DeleteTopicsRequest::default().with_topics(topics).with_timeout_ms(deadline.milliseconds());
        match self.connection.attempt(Route::Controller, &request, deadline).await {
            Ok(answer) => answer.responses.iter().map(|topic| (topic.topic_id, weigh_deletion(topic))).collect(),
            Err(error) => {
                self.connection.forget_brokers();
                all_failed(open, &error)
            }
        }
    }
}

/// These may have been made: by a request that was answered, or by one that was not.
fn note<'a>(begun: &Mutex<BTreeSet<String>>, topics: impl Iterator<Item = &'a String>) {
    begun.lock().extend(topics.cloned());
}

/// Where the time was over, or the connection refused, before all had their answer.
fn unanswered<'a>(topics: impl Iterator<Item = &'a String>, begun: &BTreeSet<String>, error: &AdminError) -> Creations {
    let outcome = |topic: &String| match begun.contains(topic) {
        true => AdminError::AwaitCreation { topic: topic.clone() },
        false => error.clone(),
    };
    topics.map(|topic| (topic.clone(), Err(outcome(topic)))).collect()
}

fn weigh(topic: &CreatableTopicResult) -> Step<Result<TopicId, Refusal>> {
    match Refusal::from_code(topic.error_code, topic.error_message.as_deref()) {
        None => Step::Done(Ok(topic.topic_id)),
        Some(refusal) if settled(topic.error_code) => Step::Done(Err(refusal)),
        Some(refusal) => Step::Again(Err(refusal)),
    }
}

fn weigh_deletion(topic: &DeletableTopicResult) -> Step<Result<(), Refusal>> {
    match Refusal::from_code(topic.error_code, topic.error_message.as_deref()) {
        None => Step::Done(Ok(())),
        Some(refusal) if settled(topic.error_code) => Step::Done(Err(refusal)),
        Some(refusal) => Step::Again(Err(refusal)),
    }
}

fn not_created(topic: &str, refusal: Refusal) -> AdminError {
    match refusal.code {
        TOPIC_ALREADY_EXISTS => AdminError::TopicExists { topic: topic.into() },
        _ => AdminError::refused(format!("create topic {topic}"), right_to("Create", "topic", topic), refusal),
    }
}

fn creatable(new: &NewTopic) -> CreatableTopic {
    let config = |(name, value): (&String, &String)| {
        CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
    };
    CreatableTopic::default()
        .with_name(topic_name(&new.name))
        .with_num_partitions(new.partitions.unwrap_or(BROKER_DEFAULT.into()))
        .with_replication_factor(new.replication_factor.unwrap_or(BROKER_DEFAULT))
        .with_configs(new.configs.iter().map(config).collect())
}

fn left_out(action: String, topic: &str) -> AdminError {
    AdminError::LeftOut { action, what: format!("topic {topic}") }
}
