//! Reads from Kafka what is needed to check whether a group's dead letters are written.

use super::settings::broker_settings;
use super::{BrokerAcls, BrokerSettings, Loss, LossInputs, losses};
use crate::kafka::admin::{
    Admin, AdminError, BrokerError, ConfigNames, Configs, TopicLookup, required_acl,
};
use crate::kafka::config::{CLEANUP, DLQ_ENABLED, MAX_MESSAGE, MIN_IN_SYNC, TOPIC_NAME};
use std::collections::{BTreeMap, BTreeSet};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

/// The broker state that is the same for all groups of a cluster.
#[derive(Clone, Debug)]
pub struct BrokerState {
    share_version: i16,
    settings: BTreeMap<i32, BrokerSettings>,
    acls: BrokerAcls,
}

/// Returns every reason that brokers currently drop the group's dead letters. If an ACL is missing,
/// the error names it.
pub async fn dead_letter_losses(admin: &Admin, group: &str) -> Result<Vec<Loss>, AdminError> {
    losses_with_broker_state(admin, &Box::pin(read_broker_state(admin)).await?, group).await
}

/// Reads the broker state. This queries every broker, so callers that check often should reuse the
/// result.
pub async fn read_broker_state(admin: &Admin) -> Result<BrokerState, AdminError> {
    let (cluster, settings, acls) = tokio::join!(
        admin.cluster(),
        broker_settings(admin),
        BrokerAcls::try_read(admin)
    );
    Ok(BrokerState {
        share_version: cluster?.share_version,
        settings: settings?,
        acls: acls?,
    })
}

/// Works like [`dead_letter_losses`], with broker state that was read earlier.
pub async fn losses_with_broker_state(
    admin: &Admin,
    brokers: &BrokerState,
    group: &str,
) -> Result<Vec<Loss>, AdminError> {
    let group_configs = admin
        .group_config(group, ConfigNames::only([TOPIC_NAME]))
        .await?;
    let group_configs = group_configs
        .map_err(|broker_error| describe_error("DescribeConfigs", "group", group, broker_error))?;
    let topic_name = group_configs.value(TOPIC_NAME).unwrap_or_default();
    let (topic, configs) = topic_with_configs(admin, topic_name).await?;
    Ok(losses(&LossInputs {
        share_version: brokers.share_version,
        brokers: &brokers.settings,
        acls: &brokers.acls,
        group,
        sources: &BTreeSet::new(),
        topic_name,
        topic: &topic,
        configs: configs.as_ref(),
    }))
}

async fn topic_with_configs(
    admin: &Admin,
    name: &str,
) -> Result<(TopicLookup, Option<Configs>), AdminError> {
    if name.is_empty() {
        return Ok((TopicLookup::Missing, None));
    }
    let keys = ConfigNames::only([DLQ_ENABLED, CLEANUP, MAX_MESSAGE, MIN_IN_SYNC]);
    match tokio::try_join!(admin.topic(name), admin.topic_config(name, keys))? {
        (TopicLookup::NotAuthorized, _) => Err(describe_error(
            "Describe",
            "topic",
            name,
            BrokerError::new(TOPIC_AUTHORIZATION_FAILED, None),
        )),
        (TopicLookup::Found(_), Err(broker_error)) if !broker_error.is_unknown() => Err(
            describe_error("DescribeConfigs", "topic", name, broker_error),
        ),
        (topic, configs) => Ok((topic, configs.ok())),
    }
}

fn describe_error(
    operation: &str,
    kind: &str,
    name: &str,
    broker_error: BrokerError,
) -> AdminError {
    AdminError::rejected(
        format!("describe {kind} {name}"),
        required_acl(operation, kind, name),
        broker_error,
    )
}
