//! Topics and configs, as the controller of ShareGroupDLQs changes them.

use super::pair::{Answer, Pair, Side, unless};
use crate::simulation::kafka::configs::{DELIVERIES, Resource};
use crate::simulation::kafka::wire::text;
use kafka_protocol::ResponseError::*;
use kafka_protocol::messages::*;
use redrive::kafka::config::{CONSENT, COPY, RETENTION};
use std::collections::BTreeMap;

const TRY: bool = true;
const DO: bool = false;

#[tokio::test]
async fn a_topic_is_created_once_only_grows_and_is_deleted_by_its_id() -> Answer<()> {
    let mut pair = Pair::new("model-topics").await;
    assert_eq!(pair.create("7200000", DO).await, Err(TopicAlreadyExists));
    pair.delete().await?;
    assert_eq!(pair.configs(Resource::Topic).await, Err(UnknownTopicOrPartition));
    assert_eq!(pair.create("long", DO).await, Err(InvalidConfig));
    pair.create("7200000", TRY).await?;
    pair.create("7200000", DO).await?;
    assert_eq!(pair.delete().await, Err(UnknownTopicId));
    assert_eq!(pair.configs(Resource::Topic).await?[RETENTION].0, "7200000");
    assert_eq!(pair.grow(1).await, Err(InvalidPartitions));
    pair.grow(3).await?;
    assert_eq!(pair.grow(2).await, Err(InvalidPartitions));
    Ok(())
}

#[tokio::test]
async fn configs_change_all_or_not_at_all_and_go_back_to_their_defaults() -> Answer<()> {
    let mut pair = Pair::new("model-configs").await;
    for (kind, switch, number) in [(Resource::Topic, CONSENT, RETENTION), (Resource::Group, COPY, DELIVERIES)] {
        let defaults = pair.configs(kind).await?;
        assert_eq!(pair.alter(kind, &[(switch, Some("true")), (number, Some("many"))], DO).await, Err(InvalidConfig));
        assert_eq!(pair.alter(kind, &[("no.such", Some("1"))], TRY).await, Err(InvalidConfig));
        pair.alter(kind, &[(switch, Some("true"))], TRY).await?;
        pair.alter(kind, &[(number, Some("3"))], DO).await?;
        let set = pair.configs(kind).await?;
        assert_eq!((set[number].0.as_str(), &set[switch]), ("3", &defaults[switch]));
        pair.alter(kind, &[(number, None), (switch, None)], DO).await?;
        assert_eq!(pair.configs(kind).await?, defaults);
    }
    Ok(())
}

#[tokio::test]
async fn a_group_that_nobody_has_joined_is_listed_by_its_configs() -> Answer<()> {
    let mut pair = Pair::new("model-listed").await;
    pair.alter(Resource::Group, &[(COPY, Some("true"))], DO).await?;
    let request = ListConfigResourcesRequest::default().with_resource_types(vec![Resource::Group as i8]);
    let is_listed = |side: &Side, answer: ListConfigResourcesResponse| {
        answer.config_resources.iter().any(|group| group.resource_name.as_str() == side.name)
    };
    assert!(pair.converge(1, |_| request.clone(), is_listed).await);
    Ok(())
}

impl Pair {
    async fn create(&mut self, retention: &str, only_tries: bool) -> Answer<()> {
        let config = create_topics_request::CreatableTopicConfig::default().with_name(text(RETENTION));
        let topic =
            create_topics_request::CreatableTopic::default().with_num_partitions(-1).with_replication_factor(-1);
        let topic = topic.with_configs(vec![config.with_value(Some(text(retention)))]);
        let request = |side: &Side| {
            let request = CreateTopicsRequest::default().with_timeout_ms(60_000).with_validate_only(only_tries);
            request.with_topics(vec![topic.clone().with_name(text(side.name).into())])
        };
        self.agree(7, request, |answer| unless(answer.topics[0].error_code, ())).await
    }

    async fn grow(&mut self, count: i32) -> Answer<()> {
        let request = |side: &Side| {
            let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(text(side.name).into());
            let topic = topic.with_count(count).with_assignments(None);
            CreatePartitionsRequest::default().with_timeout_ms(60_000).with_topics(vec![topic])
        };
        self.agree(3, request, |answer| unless(answer.results[0].error_code, ())).await
    }

    /// The topic that was looked up last.
    async fn delete(&mut self) -> Answer<()> {
        let request = |side: &Side| {
            let topic = delete_topics_request::DeleteTopicState::default().with_name(None).with_topic_id(side.topic_id);
            DeleteTopicsRequest::default().with_timeout_ms(60_000).with_topics(vec![topic])
        };
        self.agree(6, request, |answer| unless(answer.responses[0].error_code, ())).await
    }

    async fn alter(&mut self, kind: Resource, changes: &[(&str, Option<&str>)], only_tries: bool) -> Answer<()> {
        let change = |(name, value): &(&str, Option<&str>)| {
            let config = incremental_alter_configs_request::AlterableConfig::default().with_name(text(name));
            config.with_config_operation(value.is_none().into()).with_value(value.map(text))
        };
        let request = |side: &Side| {
            let resource = incremental_alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(kind as i8)
                .with_resource_name(text(side.name))
                .with_configs(changes.iter().map(change).collect());
            IncrementalAlterConfigsRequest::default().with_validate_only(only_tries).with_resources(vec![resource])
        };
        self.agree(1, request, |answer| unless(answer.responses[0].error_code, ())).await
    }

    /// Value and source of all that the model knows.
    async fn configs(&mut self, kind: Resource) -> Answer<BTreeMap<String, (String, i8)>> {
        let request = |side: &Side| {
            let resource = describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(kind as i8)
                .with_resource_name(text(side.name))
                .with_configuration_keys(Some(kind.defaults().iter().map(|(name, _)| text(name)).collect()));
            DescribeConfigsRequest::default().with_resources(vec![resource])
        };
        let read = |_: &Side, answer: DescribeConfigsResponse| {
            let configs = answer.results[0].configs.iter();
            let configs = configs
                .map(|of| (of.name.to_string(), (of.value.as_deref().expect("a value").to_owned(), of.config_source)));
            unless(answer.results[0].error_code, configs.collect())
        };
        self.converge(4, request, read).await
    }
}
