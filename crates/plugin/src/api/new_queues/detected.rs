//! The part of a consumer group's queue that follows from its dead letters.

use redrive_api::dlq_query::{DiscoveredTopic, Inference, InferredMapping, TopicContent};
use redrive_api::{DeadLetterFormat, RetryTopic};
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
    pub fn new(group: &str, topic: &DiscoveredTopic, format: DeadLetterFormat) -> Self {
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
            finds_originals: may_lack_position,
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
}
