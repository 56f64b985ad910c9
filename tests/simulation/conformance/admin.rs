//! Compares the topic and config requests that the ShareGroupDLQ controller uses.

use super::pair::{BrokerResult, Pair, Side, to_result};
use crate::kafka::configs::{DELIVERY_COUNT_LIMIT, Resource};
use crate::kafka::wire::text;
use kafka_protocol::ResponseError::*;
use kafka_protocol::messages::*;
use redrive::kafka::config::{COPY_RECORD, DLQ_ENABLED, RETENTION};
use std::collections::BTreeMap;

const DRY_RUN: bool = true;
const APPLY: bool = false;

#[tokio::test]
async fn topics_are_created_expanded_and_deleted_by_id() -> BrokerResult<()> {
    let mut pair = Pair::new("model-topics").await;
    assert_eq!(pair.create("7200000", APPLY).await, Err(TopicAlreadyExists));
    pair.delete().await?;
    assert_eq!(
        pair.configs(Resource::Topic).await,
        Err(UnknownTopicOrPartition)
    );
    assert_eq!(pair.create("long", APPLY).await, Err(InvalidConfig));
    pair.create("7200000", DRY_RUN).await?;
    pair.create("7200000", APPLY).await?;
    assert_eq!(pair.delete().await, Err(UnknownTopicId));
    assert_eq!(pair.configs(Resource::Topic).await?[RETENTION].0, "7200000");
    assert_eq!(pair.expand(1).await, Err(InvalidPartitions));
    pair.expand(3).await?;
    assert_eq!(pair.expand(2).await, Err(InvalidPartitions));
    Ok(())
}

#[tokio::test]
async fn configs_change_atomically_and_reset_to_defaults() -> BrokerResult<()> {
    let mut pair = Pair::new("model-configs").await;
    for (kind, switch, number) in [
        (Resource::Topic, DLQ_ENABLED, RETENTION),
        (Resource::Group, COPY_RECORD, DELIVERY_COUNT_LIMIT),
    ] {
        let defaults = pair.configs(kind).await?;
        assert_eq!(
            pair.alter(
                kind,
                &[(switch, Some("true")), (number, Some("many"))],
                APPLY
            )
            .await,
            Err(InvalidConfig)
        );
        assert_eq!(
            pair.alter(kind, &[("no.such", Some("1"))], DRY_RUN).await,
            Err(InvalidConfig)
        );
        pair.alter(kind, &[(switch, Some("true"))], DRY_RUN).await?;
        pair.alter(kind, &[(number, Some("3"))], APPLY).await?;
        let set = pair.configs(kind).await?;
        assert_eq!(
            (set[number].0.as_str(), &set[switch]),
            ("3", &defaults[switch])
        );
        pair.alter(kind, &[(number, None), (switch, None)], APPLY)
            .await?;
        assert_eq!(pair.configs(kind).await?, defaults);
    }
    Ok(())
}

#[tokio::test]
async fn group_without_members_is_listed_by_its_configs() -> BrokerResult<()> {
    let mut pair = Pair::new("model-listed").await;
    pair.alter(Resource::Group, &[(COPY_RECORD, Some("true"))], APPLY)
        .await?;
    let request =
        ListConfigResourcesRequest::default().with_resource_types(vec![Resource::Group as i8]);
    let is_listed = |side: &Side, response: ListConfigResourcesResponse| {
        response
            .config_resources
            .iter()
            .any(|group| group.resource_name.as_str() == side.name)
    };
    assert!(pair.converge(1, |_| request.clone(), is_listed).await);
    Ok(())
}

impl Pair {
    async fn create(&mut self, retention: &str, validate_only: bool) -> BrokerResult<()> {
        let config =
            create_topics_request::CreatableTopicConfig::default().with_name(text(RETENTION));
        let topic = create_topics_request::CreatableTopic::default()
            .with_num_partitions(-1)
            .with_replication_factor(-1);
        let topic = topic.with_configs(vec![config.with_value(Some(text(retention)))]);
        let request = |side: &Side| {
            let request = CreateTopicsRequest::default()
                .with_timeout_ms(60_000)
                .with_validate_only(validate_only);
            request.with_topics(vec![topic.clone().with_name(text(side.name).into())])
        };
        self.agree(7, request, |response| {
            to_result(response.topics[0].error_code, ())
        })
        .await
    }

    async fn expand(&mut self, count: i32) -> BrokerResult<()> {
        let request = |side: &Side| {
            let topic = create_partitions_request::CreatePartitionsTopic::default()
                .with_name(text(side.name).into());
            let topic = topic.with_count(count).with_assignments(None);
            CreatePartitionsRequest::default()
                .with_timeout_ms(60_000)
                .with_topics(vec![topic])
        };
        self.agree(3, request, |response| {
            to_result(response.results[0].error_code, ())
        })
        .await
    }

    /// Deletes the topic by the ID that was last looked up.
    async fn delete(&mut self) -> BrokerResult<()> {
        let request = |side: &Side| {
            let topic = delete_topics_request::DeleteTopicState::default()
                .with_name(None)
                .with_topic_id(side.topic_id);
            DeleteTopicsRequest::default()
                .with_timeout_ms(60_000)
                .with_topics(vec![topic])
        };
        self.agree(6, request, |response| {
            to_result(response.responses[0].error_code, ())
        })
        .await
    }

    async fn alter(
        &mut self,
        kind: Resource,
        changes: &[(&str, Option<&str>)],
        validate_only: bool,
    ) -> BrokerResult<()> {
        let change = |(name, value): &(&str, Option<&str>)| {
            let config =
                incremental_alter_configs_request::AlterableConfig::default().with_name(text(name));
            config
                .with_config_operation(value.is_none().into())
                .with_value(value.map(text))
        };
        let request = |side: &Side| {
            let resource = incremental_alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(kind as i8)
                .with_resource_name(text(side.name))
                .with_configs(changes.iter().map(change).collect());
            IncrementalAlterConfigsRequest::default()
                .with_validate_only(validate_only)
                .with_resources(vec![resource])
        };
        self.agree(1, request, |response| {
            to_result(response.responses[0].error_code, ())
        })
        .await
    }

    /// Returns the value and source of every config that the model supports.
    async fn configs(&mut self, kind: Resource) -> BrokerResult<BTreeMap<String, (String, i8)>> {
        let request = |side: &Side| {
            let resource = describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(kind as i8)
                .with_resource_name(text(side.name))
                .with_configuration_keys(Some(
                    kind.defaults().iter().map(|(name, _)| text(name)).collect(),
                ));
            DescribeConfigsRequest::default().with_resources(vec![resource])
        };
        let read = |_: &Side, response: DescribeConfigsResponse| {
            let configs = response.results[0].configs.iter();
            let configs = configs.map(|config| {
                (
                    config.name.to_string(),
                    (
                        config.value.as_deref().expect("a value").to_owned(),
                        config.config_source,
                    ),
                )
            });
            to_result(response.results[0].error_code, configs.collect())
        };
        self.converge(4, request, read).await
    }
}
