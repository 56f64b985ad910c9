//! Plans the queue of a share group.

use super::{
    CoveredGroup, Names, Plan, Planner, Settings, check_group, full_name, names, new_group_warning,
};
use crate::args::Retention;
use redrive_api::dlq_query::DiscoveredGroup;
use redrive_api::dlq_query::{DiscoveredTopic, Inference, TopicContent};
use redrive_api::{Provisioner, QueueKind};
use serde_json::json;

impl Planner<'_> {
    /// Whether the share group's consumers write the dead letters, so that it needs a
    /// ConsumerGroupDLQ.
    pub(super) fn writes_its_own(&self, group: &DiscoveredGroup) -> bool {
        let named = match &self.args.dead_letter_topic {
            Some(named) if self.is_named(group) => named,
            _ => {
                let queue = self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, None);
                return queue.is_some() || group.topics.iter().any(has_own_dead_letters);
            }
        };

        let Some(topic) = group.topics.first() else {
            return false;
        };
        if group.configured_topic.as_ref() == Some(named) {
            return false;
        }
        let is_for_brokers = self.discovered.supports_share_group_dlq && self.args.format.is_none();
        match topic.content {
            TopicContent::BrokerDeadLetters => false,
            TopicContent::Missing => !is_for_brokers,
            TopicContent::Empty | TopicContent::Unreadable(_) => {
                !is_for_brokers || !named.starts_with(&self.discovered.topic_name_prefix)
            }
            _ => true,
        }
    }

    pub(super) fn add_share_group(
        &self,
        group: &DiscoveredGroup,
        names: &mut Names,
        plan: &mut Plan,
    ) -> Result<(), String> {
        let named_topic = if self.is_named(group) {
            self.args.dead_letter_topic.as_ref()
        } else {
            None
        };
        if let Some(queue) = self.existing_queue(&group.id, QueueKind::ShareGroupDLQ, None) {
            if named_topic
                .is_some_and(|topic| queue.topic().or(queue.declared_topic()) != Some(topic))
            {
                return Err(format!(
                    "it already has the queue {}, with another topic. A topic cannot be changed, \
                     so replace that queue.",
                    full_name(queue)
                ));
            }
            plan.covered.push(CoveredGroup {
                group: group.id.clone(),
                queue: full_name(queue),
            });
            return Ok(());
        }

        self.check_share_group(group)?;
        let prefix = &self.discovered.topic_name_prefix;
        let default_topic = format!("{prefix}{}", group.id);
        let topic = group.configured_topic.as_ref().or(named_topic).cloned();
        let topic = topic.unwrap_or_else(|| names::topic(prefix, &group.id));
        // Copies need a larger size limit than an existing topic may have.
        let copy_records =
            !self.args.no_copy_records && (group.configured_topic.is_none() || group.copy_records);
        let read_committed = self.args.read_committed;

        let mut spec = json!({"topic": {"create": "Always"}, "copyRecords": copy_records});
        // The default could be shorter than the retention of a topic that already holds dead
        // letters.
        let may_exist = group.configured_topic.is_some()
            || named_topic.is_some_and(|topic| !is_missing(group, topic))
            || !group.histories.is_empty();
        let retention = match self.args.retention {
            None if !may_exist => Some(Retention::DEFAULT),
            requested => requested,
        };
        if let Some(retention) = retention {
            spec["topic"]["config"] = json!({"retention.ms": retention.config()});
        }
        if topic != default_topic {
            spec["topic"]["name"] = json!(topic);
        }
        if self.template.provisioner != Provisioner::default() {
            spec["topic"]["provisioner"] = json!(self.template.provisioner);
        }
        if read_committed {
            spec["groupConfig"] = json!({"share.isolation.level": "read_committed"});
        }

        plan.warnings
            .extend(new_group_warning(group, "share group"));
        for other in group
            .topics
            .iter()
            .filter(|topic| {
                matches!(topic.inference, Some(Inference::Mapping(_)))
                    || topic.content == TopicContent::Empty
            })
            .filter(|other| other.name != topic)
        {
            plan.warnings.push(format!(
                "If the consumers of {} write the dead letters in {}, name that topic with \
                 --dead-letter-topic instead.",
                group.id, other.name
            ));
        }
        let name = self.queue_name(group, &group.id, names)?;
        plan.queues.push(self.new_queue(
            name,
            group,
            topic,
            Settings::Share {
                copy_records,
                read_committed,
                retention,
            },
            spec,
        ));
        Ok(())
    }

    fn check_share_group(&self, group: &DiscoveredGroup) -> Result<(), String> {
        check_group(group)?;
        if !self.discovered.supports_share_group_dlq {
            if let Some(similar) = &group.similar {
                return Err(format!("Kafka has no such group. Did you mean {similar}?"));
            }
            let consumer_group =
                "If it is a consumer group, check its name and add --dead-letter-topic.";
            let hint = if group.kind.is_none() {
                consumer_group
            } else {
                "If its consumers write their own dead letters, name that topic with \
                 --dead-letter-topic."
            };
            return Err(format!(
                "a share group's queue needs Kafka 4.4 on every broker. {hint}"
            ));
        }
        if self.is_named(group) && self.args.format.is_some() {
            return Err(
                "it is a share group, whose dead letters the brokers write. Remove --format."
                    .into(),
            );
        }
        let prefix = &self.discovered.topic_name_prefix;
        if self.is_named(group)
            && let Some(topic) = &self.args.dead_letter_topic
            && !topic.starts_with(prefix)
        {
            if is_missing(group, topic) {
                return Err(format!(
                    "there is no topic {topic}. If the consumers write the dead letters, check the \
                     name. If the brokers should, it must have the prefix \"{prefix}\"."
                ));
            }
            return Err(format!(
                "it is a share group, whose dead-letter topic must have the prefix \"{prefix}\". \
                 Remove --dead-letter-topic for the default."
            ));
        }
        let Some(configured) = &group.configured_topic else {
            return Ok(());
        };
        if !self.is_named(group) {
            return Err(format!(
                "its dead letters already go to {configured}, so another installation may manage \
                 it. If none does, name the group."
            ));
        }
        if self
            .args
            .dead_letter_topic
            .as_ref()
            .is_some_and(|topic| topic != configured)
        {
            return Err(format!(
                "its dead letters already go to {configured}. Remove --dead-letter-topic to keep \
                 that topic."
            ));
        }
        Ok(())
    }
}

fn is_missing(group: &DiscoveredGroup, name: &str) -> bool {
    group
        .topics
        .iter()
        .any(|topic| topic.name == name && topic.content == TopicContent::Missing)
}

/// Whether the topic holds dead letters that no other group can have written.
fn has_own_dead_letters(topic: &DiscoveredTopic) -> bool {
    match (&topic.inference, &topic.content) {
        (Some(Inference::Mapping(inferred)), _) => inferred.other_readers.is_empty(),
        (_, TopicContent::DeadLetters(format)) => {
            format.preset().is_some_and(|preset| preset.has_owner())
        }
        _ => false,
    }
}
