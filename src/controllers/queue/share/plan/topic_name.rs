//! Chooses the name of the dead-letter topic.

use crate::api::ShareGroupDLQ;
use redrive_core::queue::loss::{BrokerSettings, longest_prefix};
use std::collections::BTreeMap;

/// Returns the prefix that the name must have. If no broker sets one, the operator's `required`
/// prefix applies, so that a ShareGroupDLQ cannot take over an application topic. While brokers
/// hide theirs, the last known prefix applies.
pub fn prefix<'a>(
    object: &'a ShareGroupDLQ,
    brokers: &'a BTreeMap<i32, BrokerSettings>,
    required: &'a str,
) -> &'a str {
    let is_hidden = brokers.values().any(|broker| broker.hidden.is_some());
    let last_known = || {
        object
            .status
            .as_ref()?
            .broker
            .as_ref()?
            .topic_name_prefix
            .as_deref()
    };
    let fallback = if is_hidden { last_known() } else { None };
    longest_prefix(brokers).or(fallback).unwrap_or(required)
}

/// Returns the name from the spec, or else the name already in use, or else the prefix followed by
/// the group ID.
pub fn topic_name(
    object: &ShareGroupDLQ,
    brokers: &BTreeMap<i32, BrokerSettings>,
    required: &str,
) -> String {
    let in_use = || {
        object
            .status
            .as_ref()
            .and_then(|status| status.topic.as_ref())
            .map(|topic| topic.name.clone())
    };
    let derived = || {
        format!(
            "{}{}",
            prefix(object, brokers, required),
            object.spec.group_id
        )
    };
    object
        .spec
        .topic
        .name
        .clone()
        .or_else(in_use)
        .unwrap_or_else(derived)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TopicStatus;
    use crate::controllers::queue::share::plan::fixtures;

    fn brokers(prefixes: &[&str]) -> BTreeMap<i32, BrokerSettings> {
        let settings = prefixes.iter().map(|prefix| BrokerSettings {
            prefix: (*prefix).into(),
            ..Default::default()
        });
        (1..).zip(settings).collect()
    }

    #[test]
    fn default_name_is_prefix_plus_group() {
        let object = fixtures::object();
        for (prefixes, name) in [
            (vec!["dlq."], "dlq.orders"),
            (vec![""], "req.orders"),
            (vec!["a.", "a.b.", "a."], "a.b.orders"),
            (vec!["a.", ""], "a.orders"),
            (vec![], "req.orders"),
        ] {
            assert_eq!(
                topic_name(&object, &brokers(&prefixes), "req."),
                name,
                "{prefixes:?}"
            );
        }
    }

    #[test]
    fn hidden_prefix_keeps_its_last_value() {
        let mut object = fixtures::object();
        let hidden = [(
            1,
            BrokerSettings {
                hidden: Some("denied".into()),
                ..Default::default()
            },
        )]
        .into();
        assert_eq!(prefix(&object, &hidden, "req."), "req.");
        object
            .status
            .get_or_insert_default()
            .broker
            .get_or_insert_default()
            .topic_name_prefix = Some("dead.".into());
        assert_eq!(prefix(&object, &hidden, "req."), "dead.");
        assert_eq!(prefix(&object, &brokers(&[""]), "req."), "req.");
    }

    #[test]
    fn explicit_or_current_name_is_kept() {
        let mut object = fixtures::object();
        let topic = TopicStatus {
            name: "old.orders".into(),
            ..Default::default()
        };
        object.status.get_or_insert_default().topic = Some(topic);
        assert_eq!(topic_name(&object, &brokers(&["new."]), ""), "old.orders");
        object.spec.topic.name = Some("mine".into());
        assert_eq!(topic_name(&object, &brokers(&["new."]), ""), "mine");
    }
}
