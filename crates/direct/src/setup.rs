//! Finds out whether the operator could set up a ShareGroupDLQ. Kafka is asked about the changes
//! only in dry runs.

use crate::{DEFAULT_PREFIX, Direct, cannot_read};
use redrive_api::{DlqReason as Reason, ShareGroupDLQ};
use redrive_core::queue::loss::{BrokerAcls, LossInputs, broker_settings, longest_prefix};
use redrive_core::verify::Statement;
use redrive_core::verify::setup::config_validation::{
    check_syntax, rejected_group_config, rejected_topic,
};
use redrive_core::verify::setup::config_values::{changes, valid_entries};
use redrive_core::verify::setup::existing_topic::{self, ExistingTopic};
use redrive_core::verify::setup::{Setup, declared_topic, invalid_name, kafka_too_old};
use redrive_kafka::admin::{AdminError, ConfigNames, Configs, Topic, TopicLookup};
use redrive_kafka::config::TOPIC_NAME;
use std::collections::BTreeSet;

/// Kafka's error code for a topic that the brokers' policy forbids.
const POLICY_VIOLATION: i16 = 44;

pub struct SetupCheck<'a> {
    direct: &'a Direct,
    object: &'a ShareGroupDLQ,
    /// What could not be found out, and why.
    pub doubts: Vec<String>,
}

impl<'a> SetupCheck<'a> {
    pub fn new(direct: &'a Direct, object: &'a ShareGroupDLQ) -> Self {
        Self {
            direct,
            object,
            doubts: Vec::new(),
        }
    }

    /// Returns the first thing that would keep the queue from being Ready.
    pub async fn obstacle(
        &mut self,
        sources: &BTreeSet<String>,
    ) -> Result<Option<Statement>, String> {
        let (admin, spec) = (&self.direct.admin, &self.object.spec);
        let read = || async { tokio::try_join!(admin.cluster(), broker_settings(admin)) };
        let cluster = self.direct.cluster.get_or_try_init(read).await;
        let (cluster, brokers) = cluster.map_err(cannot_read)?;
        if cluster.max_share_version == 0 {
            return Ok(Some(kafka_too_old()));
        }
        let group = admin.group_config(&spec.group_id, ConfigNames::All).await;
        let group = group.map_err(cannot_read)?.ok();
        let current = group.as_ref().and_then(|it| it.value(TOPIC_NAME));
        let current = current.filter(|topic| !topic.is_empty());

        // If the brokers show no prefix, only the operator knows which one applies.
        let name = match (&spec.topic.name, longest_prefix(brokers), current) {
            (Some(name), ..) => name.clone(),
            (None, None, Some(current)) => current.into(),
            (None, prefix, _) => format!("{}{}", prefix.unwrap_or(DEFAULT_PREFIX), spec.group_id),
        };
        if let Some(current) = current.filter(|current| *current != name) {
            self.doubts.push(format!(
                "the group's dead letters go to {current} now, and this queue would not count \
                 them. Unless you mean to move it to {name}, set spec.topic.name: {current}"
            ));
        }
        let (topic, configs) = self.read_topic(&name).await.map_err(cannot_read)?;
        let kafka = LossInputs {
            share_version: cluster.share_version,
            brokers,
            acls: &BrokerAcls::default(),
            group: &spec.group_id,
            sources,
            topic_name: &name,
            topic: &topic,
            configs: configs.as_ref(),
        };
        let setup = Setup {
            object: self.object,
            kafka,
        };

        let in_spec = setup
            .unsupported(cluster.max_share_version)
            .or_else(|| setup.wrong_topic("", false))
            .or_else(|| check_syntax("spec.groupConfig", &spec.group_config));
        if in_spec.is_some() {
            return Ok(in_spec);
        }
        match self.of_topic(&setup).await? {
            Some(obstacle) if self.direct.declared.has_kafka_topic(&name) => {
                self.doubts.push(format!(
                    "the KafkaTopic in the input must resolve this: {}",
                    obstacle.message
                ))
            }
            Some(obstacle) => return Ok(Some(obstacle)),
            None => {}
        }
        if group.is_some() && current != Some(name.as_str()) && spec.suspend {
            return Ok(Some(suspended()));
        }
        self.of_group_config(&group.unwrap_or_default()).await
    }

    async fn read_topic(&self, name: &str) -> Result<(TopicLookup, Option<Configs>), AdminError> {
        let admin = &self.direct.admin;
        let topic = admin.topic(name).await?;
        if topic.found().is_none() {
            return Ok((topic, None));
        }
        Ok((
            topic,
            admin.topic_config(name, ConfigNames::All).await?.ok(),
        ))
    }

    async fn of_topic(&mut self, setup: &Setup<'_>) -> Result<Option<Statement>, String> {
        let name = setup.kafka.topic_name;
        match (setup.kafka.topic, setup.kafka.configs) {
            (TopicLookup::Invalid, _) => Ok(Some(invalid_name(name))),
            (TopicLookup::Missing, _) => self.of_missing_topic(setup).await,
            (TopicLookup::Found(topic), Some(configs)) => {
                self.of_existing_topic(setup, topic, configs).await
            }
            (TopicLookup::Found(_) | TopicLookup::NotAuthorized, _) => {
                self.skip(&format!("topic {name}"), "DescribeConfigs on it");
                Ok(None)
            }
        }
    }

    async fn of_missing_topic(&mut self, setup: &Setup<'_>) -> Result<Option<Statement>, String> {
        let name = setup.kafka.topic_name;
        let are_brokers_hidden = setup.kafka.brokers.values().all(|it| it.hidden.is_some());
        match setup.uncreatable() {
            Some(obstacle)
                if obstacle.reason == Reason::CreationNotAllowed && are_brokers_hidden =>
            {
                self.doubts.push(format!(
                    "topic {name} does not exist, and this Kafka user cannot see whether the \
                     brokers allow creating it. To be sure, set spec.topic.create: Always"
                ));
                return Ok(None);
            }
            Some(obstacle) => return Ok(Some(obstacle)),
            None if self.object.spec.suspend => return Ok(Some(suspended())),
            None => {}
        }
        let new = declared_topic(self.object, name);
        let Some(error) = self
            .direct
            .admin
            .validate_topic(&new)
            .await
            .map_err(cannot_read)?
        else {
            return Ok(None);
        };
        if error.is_not_authorized() {
            self.skip("spec.topic", "Create on the topic");
        } else if error
            .broker_error()
            .is_some_and(|it| it.code == POLICY_VIOLATION)
        {
            self.doubts.push(format!(
                "{error}, unless the operator's defaults satisfy that"
            ));
        } else {
            return Ok(Some(rejected_topic(error)));
        }
        Ok(None)
    }

    async fn of_existing_topic(
        &mut self,
        setup: &Setup<'_>,
        topic: &Topic,
        configs: &Configs,
    ) -> Result<Option<Statement>, String> {
        let spec = &self.object.spec;
        let is_created = self.direct.has_created(topic.id).await?;
        let existing = ExistingTopic {
            topic,
            configs,
            replicas: topic.replicas().unwrap_or(0).try_into().unwrap_or(i32::MAX),
            is_managed: spec.topic.adopt || is_created != Some(false),
            controlled_by: None,
            stale_configs: Vec::new(),
        };
        let changes = existing_topic::compare(setup, &existing);
        if changes.obstacle.is_some()
            || (changes.configs.is_empty() && changes.partitions.is_none())
        {
            return Ok(changes.obstacle);
        }
        if spec.suspend {
            return Ok(Some(suspended()));
        }
        if is_created.is_none() && !spec.topic.adopt {
            self.skip("the right to change the topic", "Read on the ledger");
        }
        let admin = &self.direct.admin;
        let dry_run = admin.validate_topic_config(&topic.name, &changes.configs);
        match dry_run.await.map_err(cannot_read)? {
            Some(error) if error.is_not_authorized() => {
                self.skip("spec.topic.config", "AlterConfigs on the topic");
                Ok(None)
            }
            error => Ok(error.map(rejected_topic)),
        }
    }

    async fn of_group_config(&mut self, configs: &Configs) -> Result<Option<Statement>, String> {
        let spec = &self.object.spec;
        let changes = changes(configs, valid_entries(&spec.group_config));
        let dry_run = self
            .direct
            .admin
            .validate_group_config(&spec.group_id, &changes);
        match dry_run.await.map_err(cannot_read)? {
            Some(error) if error.is_not_authorized() => {
                self.skip("spec.groupConfig", "AlterConfigs on the group");
                Ok(None)
            }
            Some(error) => Ok(Some(rejected_group_config(&spec.group_id, &error))),
            None => Ok((spec.suspend && !changes.is_empty()).then(suspended)),
        }
    }

    fn skip(&mut self, what: &str, acl: &str) {
        self.doubts.push(format!(
            "{what} is not checked, because this Kafka user lacks {acl}"
        ));
    }
}

fn suspended() -> Statement {
    let message = "Kafka differs from the spec, and Redrive changes nothing while spec.suspend is \
                   true. Remove that field";
    Statement::new(Reason::Suspended, message)
}
