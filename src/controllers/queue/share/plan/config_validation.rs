//! Rejects spec configs that are malformed or would make brokers drop dead letters, before any
//! topic is created or changed.

use super::{Check, Reason, config_values, losses};
use crate::api::ShareGroupDLQ;
use crate::controllers::queue::share::observe::snapshot::KafkaState;
use crate::kafka::admin::ConfigChange;
use crate::kafka::config;
use redrive_core::queue::loss::LossCause;
use std::collections::BTreeMap;

/// Returns a failed check that names the offending entry of `spec.topic.config`.
pub fn check_topic_configs(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Check> {
    let configs = &object.spec.topic.config;
    let changes: Vec<_> = configs
        .iter()
        .map(|(name, value)| ConfigChange::set(name, value))
        .collect();
    let lossy = losses::after_changes(&changes, object, kafka)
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
pub fn check_syntax(field: &str, configs: &BTreeMap<String, String>) -> Option<Check> {
    let mut configs = configs
        .iter()
        .filter(|(name, _)| *name != config::DLQ_ENABLED);
    let (name, cause) = configs
        .find_map(|(name, value)| Some((name, config_values::syntax_error(name, value)?)))?;
    Some(Check::stalled(
        Reason::InvalidConfig,
        format!("{field} has {name:.128}: {cause}. Correct or remove it"),
    ))
}

fn compacted(policy: &str) -> Check {
    let message = format!(
        "spec.topic.config has {cleanup}: {policy}. A compacted topic rejects dead letters \
         without a key, so they would be lost. Set {cleanup} to delete, or remove it",
        cleanup = config::CLEANUP
    );
    Check::stalled(Reason::CompactedTopic, message)
}

fn dlq_disabled(value: &str) -> Check {
    let message = format!(
        "spec.topic.config has {dlq_enable}: {value}, but a topic accepts dead letters only if \
         this is true. Remove it; Redrive sets it automatically",
        dlq_enable = config::DLQ_ENABLED
    );
    Check::stalled(Reason::NotEnabledForGroups, message)
}

fn too_small(limit: &str) -> Check {
    let message = format!(
        "spec.topic.config has {size}: {limit}, so even a dead letter without an embedded payload \
         would be too large and be lost. Raise or remove it",
        size = config::MAX_MESSAGE
    );
    Check::stalled(Reason::MessageSizeTooSmall, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::queue::share::plan::fixtures;

    #[test]
    fn lossy_config_is_rejected_by_name() {
        let rows = [
            (config::CLEANUP, "compact", Some(Reason::CompactedTopic)),
            (
                config::CLEANUP,
                "delete, Compact",
                Some(Reason::CompactedTopic),
            ),
            (config::CLEANUP, "delete", None),
            (
                config::DLQ_ENABLED,
                "false",
                Some(Reason::NotEnabledForGroups),
            ),
            (config::DLQ_ENABLED, "", Some(Reason::NotEnabledForGroups)),
            (config::DLQ_ENABLED, "TRUE", None),
            ("retention.ms", "1", None),
            (
                config::MAX_MESSAGE,
                "200",
                Some(Reason::MessageSizeTooSmall),
            ),
            // The minimum is 234 bytes plus the names of the group and its source topic.
            (
                config::MAX_MESSAGE,
                "245",
                Some(Reason::MessageSizeTooSmall),
            ),
            (config::MAX_MESSAGE, "246", None),
        ];
        for (name, value, expected) in rows {
            let mut object = fixtures::object();
            object.spec.topic.config.insert(name.into(), value.into());
            let check = check_topic_configs(&object, &fixtures::kafka());
            assert_eq!(
                check.as_ref().map(|check| check.reason),
                expected,
                "{name}={value}"
            );
            assert!(check.is_none_or(|check| {
                check
                    .message
                    .starts_with(&format!("spec.topic.config has {name}"))
            }));
        }
    }
}
