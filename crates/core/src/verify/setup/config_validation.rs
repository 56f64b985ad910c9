//! Rejects spec configs that are malformed or would make brokers drop dead letters, before any
//! topic is created or changed.

use super::{Setup, config_values};
use crate::api::DlqReason as Reason;
use crate::kafka::admin::{BrokerError, ConfigChange};
use crate::kafka::config;
use crate::queue::loss::LossCause;
use crate::verify::Statement;
use std::collections::BTreeMap;
use std::fmt::Display;

/// Names the offending entry of `spec.topic.config`.
pub fn check_topic_configs(setup: &Setup<'_>) -> Option<Statement> {
    let configs = &setup.object.spec.topic.config;
    let changes: Vec<_> = configs
        .iter()
        .map(|(name, value)| ConfigChange::set(name, value))
        .collect();
    let lossy = setup
        .losses_after(&changes)
        .into_iter()
        .find_map(|loss| match loss.cause {
            LossCause::Compacted => Some(compacted(configs.get(config::CLEANUP)?)),
            LossCause::NotDlqEnabled => Some(dlq_disabled(configs.get(config::DLQ_ENABLED)?)),
            LossCause::SizeLimitTooSmall => Some(too_small(configs.get(config::MAX_MESSAGE)?)),
            _ => None,
        });
    lossy.or_else(|| check_syntax("spec.topic.config", configs))
}

/// Reports the first malformed entry of `field`. The DLQ-enable config is exempt, because setting
/// it is harmless.
pub fn check_syntax(field: &str, configs: &BTreeMap<String, String>) -> Option<Statement> {
    let mut configs = configs
        .iter()
        .filter(|(name, _)| *name != config::DLQ_ENABLED);
    let (name, cause) = configs
        .find_map(|(name, value)| Some((name, config_values::syntax_error(name, value)?)))?;
    Some(Statement::new(
        Reason::InvalidConfig,
        format!("{field} has {name:.128}: {cause}. Correct or remove it"),
    ))
}

pub fn rejected_group_config(group: &str, error: &BrokerError) -> Statement {
    let message = format!(
        "Kafka rejected spec.groupConfig for group {group}: {error}. Correct or remove that config"
    );
    Statement::new(Reason::InvalidConfig, message)
}

pub fn rejected_topic(error: impl Display) -> Statement {
    let message = format!(
        "{error}. Correct or remove that setting in spec.topic, such as in spec.topic.config"
    );
    Statement::new(Reason::InvalidConfig, message)
}

fn compacted(policy: &str) -> Statement {
    let message = format!(
        "spec.topic.config has {cleanup}: {policy}. A compacted topic rejects dead letters \
         without a key, so they would be lost. Set {cleanup} to delete, or remove it",
        cleanup = config::CLEANUP
    );
    Statement::new(Reason::CompactedTopic, message)
}

fn dlq_disabled(value: &str) -> Statement {
    let message = format!(
        "spec.topic.config has {dlq_enable}: {value}, but a topic accepts dead letters only if \
         this is true. Remove it; Redrive sets it automatically",
        dlq_enable = config::DLQ_ENABLED
    );
    Statement::new(Reason::NotEnabledForGroups, message)
}

fn too_small(limit: &str) -> Statement {
    let message = format!(
        "spec.topic.config has {size}: {limit}, so even a dead letter without an embedded payload \
         would be too large and be lost. Raise or remove it",
        size = config::MAX_MESSAGE
    );
    Statement::new(Reason::MessageSizeTooSmall, message)
}
