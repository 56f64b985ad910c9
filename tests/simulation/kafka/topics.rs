//! The calls that create, grow and delete topics.

use super::configs::{Configs, Resource};
use super::log::Log;
use super::wire::code;
use super::{Change, Kafka};
use kafka_protocol::ResponseError::{self, *};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::*;
use uuid::Uuid;

impl Kafka {
    pub(super) fn create_topics(&mut self, request: &CreateTopicsRequest) -> CreateTopicsResponse {
        let topics = request.topics.iter().map(|new| {
            let id = self.create_asked(new, request.validate_only);
            let answer = create_topics_response::CreatableTopicResult::default().with_name(new.name.clone());
            answer.with_error_code(code(&id)).with_topic_id(id.unwrap_or_default())
        });
        CreateTopicsResponse::default().with_topics(topics.collect())
    }

    fn create_asked(&mut self, new: &CreatableTopic, only_tries: bool) -> Result<Uuid, ResponseError> {
        let (name, partitions) = (new.name.as_str(), new.num_partitions.max(1) as usize);
        if self.topics.contains_key(name) {
            return Err(TopicAlreadyExists);
        }
        let pair = |of: &CreatableTopicConfig| (of.name.to_string(), of.value.as_deref().expect("a value").into());
        let configs: Configs = new.configs.iter().map(pair).collect();
        Resource::Topic.validate(&configs)?;
        if only_tries {
            return Ok(Uuid::nil());
        }
        self.news.push(format!("the operator creates {name} with {partitions} partitions and {configs:?}"));
        self.create_topic(name, partitions).configs = configs;
        self.changes.push(Change::Created(self.topics[name].id));
        Ok(self.topics[name].id)
    }

    pub(super) fn create_partitions(&mut self, request: &CreatePartitionsRequest) -> CreatePartitionsResponse {
        let results = request.topics.iter().map(|asked| {
            let grown = self.grow(&asked.name, asked.count as usize);
            if let Ok(id) = grown {
                self.news.push(format!("the operator grows {} to {} partitions", asked.name.as_str(), asked.count));
                self.changes.push(Change::Altered(id));
            }
            let answer = create_partitions_response::CreatePartitionsTopicResult::default();
            answer.with_name(asked.name.clone()).with_error_code(code(&grown))
        });
        CreatePartitionsResponse::default().with_results(results.collect())
    }

    pub fn grow(&mut self, name: &str, partitions: usize) -> Result<Uuid, ResponseError> {
        let leader = self.elect();
        let topic = self.topics.get_mut(name).ok_or(UnknownTopicOrPartition)?;
        if partitions <= topic.partitions.len() {
            return Err(InvalidPartitions);
        }
        topic.partitions.resize_with(partitions, || Log::led_by(leader));
        Ok(topic.id)
    }

    pub(super) fn delete_topics(&mut self, request: &DeleteTopicsRequest) -> DeleteTopicsResponse {
        let responses = request.topics.iter().map(|asked| {
            let answer = delete_topics_response::DeletableTopicResult::default().with_topic_id(asked.topic_id);
            answer.with_error_code(code(&self.delete_asked(asked.topic_id)))
        });
        DeleteTopicsResponse::default().with_responses(responses.collect())
    }

    fn delete_asked(&mut self, id: Uuid) -> Result<(), ResponseError> {
        let name = self.topics.values().find(|topic| topic.id == id).ok_or(UnknownTopicId)?.name.clone();
        self.news.push(format!("the operator deletes {name}"));
        self.changes.push(Change::Deleted(id));
        self.delete_topic(&name);
        Ok(())
    }
}
