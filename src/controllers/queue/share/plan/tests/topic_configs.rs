//! The configs that a spec may give its topic.

use super::super::{Reason, fixtures};
use crate::kafka::config;
use redrive_core::verify::setup::config_validation::check_topic_configs;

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
        let check = check_topic_configs(&fixtures::kafka().setup(&object));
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
