//! The look at Kafka that tells whether the dead letters of any group are kept.

use super::{BrokerSettings, BrokerUsers, Facts, Loss, losses};
use crate::admin::{Admin, AdminError, ConfigNames, Configs, Refusal, TopicLookup, right_to};
use crate::config::{CLEANUP, CONSENT, IN_SYNC, MAX_MESSAGE, TOPIC_NAME};
use std::collections::{BTreeMap, BTreeSet};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

/// What is the same for all groups of a cluster.
#[derive(Clone, Debug)]
pub struct Brokers {
    share_version: i16,
    settings: BTreeMap<i32, BrokerSettings>,
    users: BrokerUsers,
}

impl Admin {
    /// All that makes brokers drop the group's dead letters now. An error names the right that is missing to tell.
    pub async fn dead_letter_losses(&self, group: &str) -> Result<Vec<Loss>, AdminError> {
        self.losses_under(&Box::pin(self.broker_facts()).await?, group).await
    }

    /// The dear part of [`Self::dead_letter_losses`], for those who ask often: every broker is asked.
    pub async fn broker_facts(&self) -> Result<Brokers, AdminError> {
        let (cluster, settings, users) = tokio::join!(self.cluster(), self.broker_settings(), BrokerUsers::find(self));
        Ok(Brokers { share_version: cluster?.share_version, settings: settings?, users: users? })
    }

    /// The rest of [`Self::dead_letter_losses`].
    pub async fn losses_under(&self, brokers: &Brokers, group: &str) -> Result<Vec<Loss>, AdminError> {
        let of_group = self.group_config(group, ConfigNames::only([TOPIC_NAME])).await?;
        let of_group = of_group.map_err(|refusal| hidden("DescribeConfigs", "group", group, refusal))?;
        let topic_name = of_group.value(TOPIC_NAME).unwrap_or_default();
        let (topic, configs) = self.topic_with_configs(topic_name).await?;
        Ok(losses(&Facts {
            share_version: brokers.share_version,
            brokers: &brokers.settings,
            users: &brokers.users,
            group,
            sources: &BTreeSet::new(),
            topic_name,
            topic: &topic,
            configs: configs.as_ref(),
        }))
    }

    async fn topic_with_configs(&self, name: &str) -> Result<(TopicLookup, Option<Configs>), AdminError> {
        if name.is_empty() {
            return Ok((TopicLookup::Missing, None));
        }
        let keys = ConfigNames::only([CONSENT, CLEANUP, MAX_MESSAGE, IN_SYNC]);
        match tokio::try_join!(self.topic(name), self.topic_config(name, keys))? {
            (TopicLookup::NotAuthorized, _) => {
                Err(hidden("Describe", "topic", name, Refusal::new(TOPIC_AUTHORIZATION_FAILED, None)))
            }
            (TopicLookup::Found(_), Err(refusal)) if !refusal.is_unknown() => {
                Err(hidden("DescribeConfigs", "topic", name, refusal))
            }
            (topic, configs) => Ok((topic, configs.ok())),
        }
    }
}

fn hidden(operation: &str, kind: &str, name: &str, refusal: Refusal) -> AdminError {
    AdminError::refused(format!("look at {kind} {name}"), right_to(operation, kind, name), refusal)
}
