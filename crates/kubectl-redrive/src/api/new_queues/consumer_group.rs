//! Plans the queues of a consumer group, which has one for each dead-letter topic.

use super::{Names, Plan, Planner, Settings, check_group, check_group_id, full_name, new_group_warning};
use crate::views::text::shell_quote;
use redrive_api::dlq_query::{DiscoveredGroup, DiscoveredTopic, TopicContent};
use redrive_api::{DeadLetterFormat, QueueKind};
use serde_json::json;

impl Planner<'_> {
    pub(super) fn add_consumer_group(
        &self,
        group: &DiscoveredGroup,
        names: &mut Names,
        plan: &mut Plan,
    ) -> Result<(), String> {
        let is_explicit = self.is_named(group) && self.args.dead_letter_topic.is_some();
        // A topic with a default name belongs to only some of the groups that read its source.
        let may_be_own = |topic: &&DiscoveredTopic| {
            is_explicit
                || matches!(
                    topic.content,
                    TopicContent::DeadLetters(_) | TopicContent::Empty | TopicContent::Unreadable(_)
                )
        };
        let topics: Vec<_> = group.topics.iter().filter(may_be_own).collect();
        if topics.is_empty() {
            match self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, None) {
                Some(queue) => plan.covered.push((group.id.clone(), full_name(queue))),
                None if self.is_named(group) => {
                    check_group(group)?;
                    return Err(
                        "it is a consumer group. Name the topic that it writes with --dead-letter-topic.".into()
                    );
                }
                None => plan.without_topic.push(group.id.clone()),
            }
        }
        for topic in &topics {
            if let Some(queue) = self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, Some(&topic.name)) {
                plan.covered.push((group.id.clone(), full_name(queue)));
                continue;
            }
            check_group_id(&group.id)?;
            let format = match self.format(group, topic, is_explicit) {
                Ok(format) => format,
                Err(cause) => {
                    plan.skipped.push((group.id.clone(), cause));
                    continue;
                }
            };
            if matches!(topic.content, TopicContent::OtherOwner(_)) {
                plan.warnings.push(format!(
                    "The oldest and newest dead letters in {} belong to another group or connector. Unless the topic is shared, check the group.",
                    topic.name
                ));
            }
            plan.warnings.extend(new_group_warning(group, "consumer group"));
            let stem = if topics.len() == 1 { group.id.clone() } else { format!("{}-{}", group.id, topic.name) };
            let name = self.queue_name(group, &stem, names)?;
            let spec = json!({"topic": {"name": topic.name}, "format": format});
            plan.queues.push(self.new_queue(name, group, topic.name.clone(), Settings::Consumer(format), spec));
        }
        Ok(())
    }

    fn format(
        &self,
        group: &DiscoveredGroup,
        topic: &DiscoveredTopic,
        is_explicit: bool,
    ) -> Result<DeadLetterFormat, String> {
        let name = &topic.name;
        let given = if is_explicit { self.args.format } else { None };
        let add_format = if is_explicit {
            "Add --format.".into()
        } else {
            format!(
                "If the group writes to it, name the group, with --dead-letter-topic {} and --format.",
                shell_quote(name)
            )
        };
        match (&topic.content, given) {
            (TopicContent::DeadLetters(found) | TopicContent::OtherOwner(found), Some(given)) if given != *found => {
                Err(format!("the dead letters in {name} have format {found}, not {given}. Remove --format."))
            }
            (TopicContent::DeadLetters(found) | TopicContent::OtherOwner(found), _) => Ok(*found),
            (TopicContent::BrokerDeadLetters, _) => {
                Err(format!("brokers write {name} for a share group. Name that group, without --dead-letter-topic."))
            }
            (TopicContent::Input, _) => {
                Err(format!("it reads {name}. Name the topic that it writes its dead letters to."))
            }
            // Connect writes no headers by default.
            (TopicContent::Unknown | TopicContent::Empty, None) if is_explicit && group.id.starts_with("connect-") => {
                Ok(DeadLetterFormat::Connect)
            }
            (TopicContent::Unknown, Some(DeadLetterFormat::Connect)) => Ok(DeadLetterFormat::Connect),
            (TopicContent::Unknown, _) => Err(format!(
                "the records in {name} have no known dead-letter headers. Check the topic, or write a manifest with format: Custom."
            )),
            (_, Some(given)) => Ok(given),
            (TopicContent::Missing, None) => Err(format!(
                "there is no topic {name}. Check the name. If the application will create it, add --format."
            )),
            (TopicContent::Empty, None) => {
                Err(format!("{name} is empty, so its format cannot be detected. {add_format}"))
            }
            (TopicContent::Unreadable(cause), None) => Err(format!("{name} cannot be read: {cause}. {add_format}")),
        }
    }
}
