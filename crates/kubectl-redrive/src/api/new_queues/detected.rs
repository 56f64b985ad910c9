//! The part of a consumer group's queue that follows from its dead letters.

use crate::api::QueueView;
use redrive_api::dlq_query::{DiscoveredTopic, Inference, InferredMapping, TopicContent};
use redrive_api::text::shell_quote;
use redrive_api::{DeadLetterFormat, FIELD_MANAGER_FLAG, FORMAT_PENDING, RetryTopic};
use serde_json::{Value, json};

pub struct Detected {
    pub group: String,
    pub topic: String,
    pub format: DeadLetterFormat,
    /// Set for format Custom, unless the topic is empty.
    pub inferred: Option<InferredMapping>,
    pub finds_originals: bool,
    pub retry_topics: Vec<RetryTopic>,
}

impl Detected {
    pub fn new(
        group: &str,
        topic: &DiscoveredTopic,
        format: DeadLetterFormat,
        can_find_originals: bool,
    ) -> Self {
        let inferred = match &topic.inference {
            Some(Inference::Mapping(inferred)) if format == DeadLetterFormat::Custom => {
                Some((**inferred).clone())
            }
            _ => None,
        };
        let may_lack_position = match (format, &inferred) {
            (_, Some(InferredMapping { mapping, .. })) => {
                !mapping.has_position() || mapping.position_optional
            }
            (DeadLetterFormat::Connect, _) => {
                !matches!(topic.content, TopicContent::DeadLetters(_))
            }
            _ => format == DeadLetterFormat::Custom,
        };
        Self {
            group: group.into(),
            topic: topic.name.clone(),
            format,
            inferred,
            finds_originals: may_lack_position && can_find_originals,
            retry_topics: if format == DeadLetterFormat::Connect {
                Vec::new()
            } else {
                topic.retry_topics.clone()
            },
        }
    }

    pub fn is_pending(&self) -> bool {
        self.format == DeadLetterFormat::Custom && self.inferred.is_none()
    }

    pub fn spec(&self) -> Value {
        let mut spec = json!({"format": self.format});
        if self.format == DeadLetterFormat::Custom {
            spec["custom"] = self
                .inferred
                .as_ref()
                .map_or(json!({}), |inferred| json!(inferred.mapping));
        }
        if let Some(inferred) = self
            .inferred
            .as_ref()
            .filter(|inferred| !inferred.source_topics.is_empty())
        {
            spec["sourceTopics"] = json!(inferred.source_topics);
        }
        if self.finds_originals {
            spec["findOriginals"] = json!(true);
        }
        if !self.retry_topics.is_empty() {
            spec["retryTopics"] = json!(self.retry_topics);
        }
        spec
    }

    /// Returns the command that gives the format to a queue whose own is pending or wrong.
    pub fn patch_command(&self, queue: &QueueView) -> String {
        let spec = self.spec_patch(&queue.to_json()["spec"], queue.is_format_pending());
        let patch =
            json!({"metadata": {"annotations": {FORMAT_PENDING: null}}, "spec": spec}).to_string();
        let (namespace, name, patch) = (queue.namespace(), queue.name(), shell_quote(&patch));
        format!(
            "kubectl -n {namespace} patch consumergroupdlq {name} {FIELD_MANAGER_FLAG} \
             --type=merge -p {patch}"
        )
    }

    /// Returns a merge patch for the `current` spec. If that is not pending, its author chose the
    /// other settings, and they stay as far as the new format allows them.
    fn spec_patch(&self, current: &Value, is_pending: bool) -> Value {
        let mut patch = self.spec();
        patch["custom"] = replacement(&current["custom"], &patch["custom"]);
        if is_pending && !self.finds_originals {
            patch["findOriginals"] = Value::Null;
        }

        let is_set = |field: &str| !current[field].is_null();
        if !is_pending && let Some(fields) = patch.as_object_mut() {
            fields
                .retain(|field, _| matches!(field.as_str(), "format" | "custom") || !is_set(field));
        }
        if is_set("connector") && self.format != DeadLetterFormat::Connect {
            patch["connector"] = Value::Null;
        }
        let allows_retry_topics = matches!(
            self.format,
            DeadLetterFormat::SpringRetryTopics | DeadLetterFormat::Custom
        );
        if is_set("retryTopics") && !allows_retry_topics {
            patch["retryTopics"] = Value::Null;
        }
        patch
    }
}

/// Returns the merge patch that turns `old` into `new`. By itself, `new` would leave the fields that
/// only `old` has.
fn replacement(old: &Value, new: &Value) -> Value {
    let mut patch = new.clone();
    if let (Value::Object(old_fields), Value::Object(_)) = (old, new) {
        for (name, old_value) in old_fields {
            patch[name] = replacement(old_value, &new[name]);
        }
    }
    patch
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detected(format: DeadLetterFormat) -> Detected {
        let retry = json!({"name": "found-retry", "groupId": "billing"});
        Detected {
            group: "billing".into(),
            topic: "billing-dlt".into(),
            format,
            inferred: None,
            finds_originals: false,
            retry_topics: match format {
                DeadLetterFormat::SpringRetryTopics => vec![serde_json::from_value(retry).unwrap()],
                _ => Vec::new(),
            },
        }
    }

    #[test]
    fn new_mapping_leaves_nothing_of_the_old_one() {
        let old =
            json!({"topic": {"header": "t", "trimPrefix": "k:"}, "strip": ["a"], "copy": "Exact"});
        let new = json!({"topic": {"value": "orders"}, "strip": ["b"]});
        assert_eq!(
            replacement(&old, &new),
            json!({"topic": {"header": null, "trimPrefix": null, "value": "orders"}, "strip": ["b"], "copy": null})
        );
    }

    #[test]
    fn declared_settings_stay_if_the_format_allows_them() {
        let retrying = json!({"format": "Custom", "custom": {}, "findOriginals": true, "retryTopics": [{"name": "own"}]});
        assert_eq!(
            detected(DeadLetterFormat::SpringRetryTopics).spec_patch(&retrying, false),
            json!({"format": "SpringRetryTopics", "custom": null})
        );
        let spring = detected(DeadLetterFormat::Spring);
        assert_eq!(
            spring.spec_patch(&retrying, false),
            json!({"format": "Spring", "custom": null, "retryTopics": null})
        );
        assert_eq!(
            spring.spec_patch(&json!({"format": "Connect", "connector": "sink"}), false),
            json!({"format": "Spring", "custom": null, "connector": null})
        );
    }
}
