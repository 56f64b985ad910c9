//! How a dead-letter topic may be called.

use crate::api::ShareGroupDLQ;
use crate::queue::loss::BrokerSettings;
use std::collections::BTreeMap;

/// What a name has to begin with. Where brokers differ the longest prefix is the only one that can satisfy all. Where none asks for
/// anything the operator does, so that no business topic can be taken.
pub fn prefix<'a>(brokers: &'a BTreeMap<i32, BrokerSettings>, required: &'a str) -> &'a str {
    let asked = brokers.values().map(|broker| broker.prefix.as_str()).filter(|prefix| !prefix.is_empty());
    asked.max_by_key(|prefix| prefix.len()).unwrap_or(required)
}

/// The name of the object's topic: as asked for, as already in use, or the brokers' prefix followed by the group.
pub fn topic_name(object: &ShareGroupDLQ, brokers: &BTreeMap<i32, BrokerSettings>, required: &str) -> String {
    let in_use = || object.status.as_ref().and_then(|status| status.topic.as_ref()).map(|topic| topic.name.clone());
    let derived = || format!("{}{}", prefix(brokers, required), object.spec.group_id);
    object.spec.topic.name.clone().or_else(in_use).unwrap_or_else(derived)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TopicStatus;
    use crate::controllers::share_group_dlq::plan::fixtures;

    fn brokers(prefixes: &[&str]) -> BTreeMap<i32, BrokerSettings> {
        let settings = prefixes.iter().map(|prefix| BrokerSettings { prefix: (*prefix).into(), ..Default::default() });
        (1..).zip(settings).collect()
    }

    #[test]
    fn an_absent_name_is_made_of_prefix_and_group() {
        let object = fixtures::object();
        for (prefixes, name) in [
            (vec!["dlq."], "dlq.orders"),
            (vec![""], "req.orders"),
            (vec!["a.", "a.b.", "a."], "a.b.orders"),
            (vec!["a.", ""], "a.orders"),
            (vec![], "req.orders"),
        ] {
            assert_eq!(topic_name(&object, &brokers(&prefixes), "req."), name, "{prefixes:?}");
        }
    }

    #[test]
    fn a_name_asked_for_or_in_use_stays() {
        let mut object = fixtures::object();
        let topic = TopicStatus { name: "old.orders".into(), ..Default::default() };
        object.status.get_or_insert_default().topic = Some(topic);
        assert_eq!(topic_name(&object, &brokers(&["new."]), ""), "old.orders");
        object.spec.topic.name = Some("mine".into());
        assert_eq!(topic_name(&object, &brokers(&["new."]), ""), "mine");
    }
}
