//! Configs of the spec under which brokers would drop every dead letter: refused before a topic is made or changed.

use super::{Finding, Reason, config_values, losses};
use crate::api::ShareGroupDLQ;
use crate::controllers::share_group_dlq::observe::snapshot::Seen;
use crate::kafka::admin::ConfigChange;
use crate::kafka::config;
use crate::queue::loss::Cause;
use std::collections::BTreeMap;

/// What the spec asks of the topic that loses dead letters, or can't be meant; the field is named.
pub fn asked_for(object: &ShareGroupDLQ, seen: &Seen) -> Option<Finding> {
    let asked = &object.spec.topic.config;
    let changes: Vec<_> = asked.iter().map(|(name, value)| ConfigChange::set(name, value)).collect();
    let losing = losses::after(&changes, object, seen).into_iter().find_map(|loss| match loss.cause {
        Cause::Compacted => Some(compacted(asked.get(config::CLEANUP)?)),
        Cause::NoConsent => Some(without_consent(asked.get(config::CONSENT)?)),
        Cause::TooSmall => Some(too_small(asked.get(config::MAX_MESSAGE)?)),
        _ => None,
    });
    losing.or_else(|| mistake("spec.topic.config", asked))
}

/// The first among the configs of that field. A consent that is given there does no harm.
pub fn mistake(field: &str, configs: &BTreeMap<String, String>) -> Option<Finding> {
    let mut configs = configs.iter().filter(|(name, _)| *name != config::CONSENT);
    let (name, why) = configs.find_map(|(name, value)| Some((name, config_values::mistake(name, value)?)))?;
    Some(Finding::stuck(Reason::InvalidConfig, format!("{field} has {name:.128}: {why}. Correct it, or leave it out")))
}

fn compacted(policy: &str) -> Finding {
    let message = format!(
        "spec.topic.config has {cleanup}: {policy}. Brokers can't write dead letters without a key to a compacted topic, \
         they would be lost. Set {cleanup} to delete there, or leave it out",
        cleanup = config::CLEANUP
    );
    Finding::stuck(Reason::CompactedTopic, message)
}

fn without_consent(value: &str) -> Finding {
    let message = format!(
        "spec.topic.config has {consent}: {value}, but only a topic with true takes dead letters. Leave it out, Redrive \
         sets it",
        consent = config::CONSENT
    );
    Finding::stuck(Reason::NotEnabledForGroups, message)
}

fn too_small(limit: &str) -> Finding {
    let message = format!(
        "spec.topic.config has {size}: {limit}, so even a dead letter without a copy would be too large and lost. Raise it, or \
         leave it out",
        size = config::MAX_MESSAGE
    );
    Finding::stuck(Reason::MessageSizeTooSmall, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::share_group_dlq::plan::fixtures;

    #[test]
    fn what_loses_dead_letters_is_refused_by_its_name() {
        let rows = [
            (config::CLEANUP, "compact", Some(Reason::CompactedTopic)),
            (config::CLEANUP, "delete, Compact", Some(Reason::CompactedTopic)),
            (config::CLEANUP, "delete", None),
            (config::CONSENT, "false", Some(Reason::NotEnabledForGroups)),
            (config::CONSENT, "", Some(Reason::NotEnabledForGroups)),
            (config::CONSENT, "TRUE", None),
            ("retention.ms", "1", None),
            (config::MAX_MESSAGE, "200", Some(Reason::MessageSizeTooSmall)),
            // 234 bytes, and the names of the group and its source topic.
            (config::MAX_MESSAGE, "245", Some(Reason::MessageSizeTooSmall)),
            (config::MAX_MESSAGE, "246", None),
        ];
        for (name, value, expected) in rows {
            let mut object = fixtures::object();
            object.spec.topic.config.insert(name.into(), value.into());
            let found = asked_for(&object, &fixtures::seen());
            assert_eq!(found.as_ref().map(|found| found.reason), expected, "{name}={value}");
            assert!(found.is_none_or(|found| found.message.starts_with(&format!("spec.topic.config has {name}"))));
        }
    }
}
