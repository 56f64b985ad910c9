//! Describes the topics that a group reads.

use crate::kafka::admin::{Admin, AdminError, BrokerError, ConfigNames, Configs};
use crate::kafka::{TopicId, config};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};

pub async fn source_configs(
    admin: &Admin,
    sources: &BTreeSet<String>,
) -> Result<BTreeMap<String, Configs>, AdminError> {
    let names = ConfigNames::only([config::MAX_MESSAGE, config::CLEANUP, config::RETENTION]);
    let configs = try_join_all(sources.iter().map(|topic| admin.topic_config(topic, names.clone()))).await?;
    Ok(sources
        .iter()
        .zip(configs)
        .filter_map(|(topic, configs)| Some((topic.clone(), readable_configs(configs)?)))
        .collect())
}

/// Treats a deleted topic as having no configs to compare, rather than as unreadable.
fn readable_configs(configs: Result<Configs, BrokerError>) -> Option<Configs> {
    match configs {
        Err(broker_error) if broker_error.is_unknown() => Some(Configs::default()),
        configs => configs.ok(),
    }
}

pub async fn source_ids(admin: &Admin, sources: &BTreeSet<String>) -> Result<BTreeMap<String, TopicId>, AdminError> {
    let lookups = try_join_all(sources.iter().map(|topic| admin.topic(topic))).await?;
    Ok(sources.iter().zip(lookups).filter_map(|(name, lookup)| Some((name.clone(), lookup.found()?.id))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_source_is_not_reported_as_unreadable() {
        let read = |code| readable_configs(Err(BrokerError { code, message: String::new() }));
        assert_eq!((read(3), read(29)), (Some(Configs::default()), None));
    }
}
