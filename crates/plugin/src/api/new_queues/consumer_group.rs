//! Plans the queues of a consumer group, which has one for each dead-letter topic.

use super::{
    CoveredGroup, Detected, FormatChange, Names, NewQueue, Plan, Planner, Settings, SkippedGroup,
    check_group, check_group_id, full_name, new_group_warning,
};
use crate::api::QueueView;
use redrive_api::dlq_query::{DiscoveredGroup, DiscoveredTopic, Inference, TopicContent};
use redrive_api::text::shell_quote;
use redrive_api::{DeadLetterFormat, FORMAT_PENDING, QueueKind};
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
                || matches!(topic.inference, Some(Inference::Mapping(_)))
                || matches!(
                    topic.content,
                    TopicContent::DeadLetters(_)
                        | TopicContent::Empty
                        | TopicContent::Unreadable(_)
                )
        };
        let topics: Vec<_> = group.topics.iter().filter(may_be_own).collect();
        if topics.is_empty() {
            match self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, None) {
                Some(queue) => plan.covered.push(CoveredGroup {
                    group: group.id.clone(),
                    queue: full_name(queue),
                }),
                None if self.is_named(group) => {
                    check_group(group)?;
                    return Err(
                        "it is a consumer group. Name the topic that it writes with \
                         --dead-letter-topic."
                            .into(),
                    );
                }
                None => plan.without_topic.push(group.id.clone()),
            }
        }
        for topic in &topics {
            let detected = (self.format(group, topic, is_explicit))
                .map(|format| Detected::new(&group.id, topic, format));
            if let Some(queue) =
                self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, Some(&topic.name))
            {
                plan.covered.push(CoveredGroup {
                    group: group.id.clone(),
                    queue: full_name(queue),
                });
                if queue.is_format_pending() || queue.has_wrong_format() {
                    add_format_change(queue, detected, plan);
                }
                continue;
            }
            check_group_id(&group.id)?;
            let detected = match detected {
                Ok(detected) => detected,
                Err(cause) => {
                    plan.skipped.push(SkippedGroup {
                        group: group.id.clone(),
                        cause,
                    });
                    continue;
                }
            };
            if matches!(topic.content, TopicContent::OtherOwner(_)) {
                plan.warnings.push(format!(
                    "The dead letters in {} belong to another group or connector. Unless the \
                     topic is shared, check the group.",
                    topic.name
                ));
            }
            plan.warnings
                .extend(new_group_warning(group, "consumer group"));
            let stem = if topics.len() == 1 {
                group.id.clone()
            } else {
                format!("{}-{}", group.id, topic.name)
            };
            let name = self.queue_name(group, &stem, names)?;
            let mut spec = detected.spec();
            spec["topic"] = json!({"name": topic.name});
            let mut queue = self.new_queue(
                name,
                group,
                topic.name.clone(),
                Settings::Consumer(detected.format),
                spec,
            );
            if detected.is_pending() {
                queue.manifest["metadata"]["annotations"] = json!({FORMAT_PENDING: "true"});
            }
            plan.queues.push(NewQueue {
                detected: Some(detected),
                ..queue
            });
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
                "If the group writes to it, name the group, with --dead-letter-topic {} and \
                 --format.",
                shell_quote(name)
            )
        };
        let is_connector = group.id.starts_with("connect-")
            && (is_explicit || custom_format(topic, false).is_ok());
        match (&topic.content, given) {
            (TopicContent::DeadLetters(found) | TopicContent::OtherOwner(found), Some(given))
                if given != *found =>
            {
                Err(format!(
                    "the dead letters in {name} have format {found}, not {given}. Remove --format."
                ))
            }
            (TopicContent::DeadLetters(found) | TopicContent::OtherOwner(found), _) => Ok(*found),
            (TopicContent::BrokerDeadLetters, _) => Err(format!(
                "brokers write {name} for a share group. Name that group, without \
                 --dead-letter-topic."
            )),
            (TopicContent::Input, _) => Err(format!(
                "it reads {name}. Name the topic that it writes its dead letters to."
            )),
            // Connect writes no headers by default.
            (TopicContent::Unknown | TopicContent::Empty, None) if is_connector => {
                Ok(DeadLetterFormat::Connect)
            }
            (TopicContent::Unknown, Some(DeadLetterFormat::Connect)) => {
                Ok(DeadLetterFormat::Connect)
            }
            (TopicContent::Unknown, Some(given))
                if matches!(topic.inference, Some(Inference::Mapping(_))) =>
            {
                Err(format!(
                    "the records in {name} do not have format {given}. Remove --format to infer \
                     their mapping."
                ))
            }
            (TopicContent::Unknown, _) => custom_format(topic, is_explicit),
            (_, Some(given)) => Ok(given),
            (TopicContent::Missing, None) => Err(format!(
                "there is no topic {name}. Check the name. If the application will create it, add \
                 --format."
            )),
            (TopicContent::Empty, None) if is_explicit => Ok(DeadLetterFormat::Custom),
            (TopicContent::Empty, None) => Err(format!(
                "{name} is empty, so its format cannot be detected. If the group writes to it, \
                 name the group, with --dead-letter-topic {}.",
                shell_quote(name)
            )),
            (TopicContent::Unreadable(cause), None) => {
                Err(format!("{name} cannot be read: {cause}. {add_format}"))
            }
        }
    }
}

fn add_format_change(queue: &QueueView, detected: Result<Detected, String>, plan: &mut Plan) {
    match detected {
        Ok(detected) if detected.is_pending() => plan
            .warnings
            .push(format!("{} is still empty.", detected.topic)),
        Ok(detected) => plan.format_changes.push(FormatChange::new(detected, queue)),
        Err(cause) => plan.warnings.push(format!(
            "The format of {} is still unknown: {cause}",
            queue.name()
        )),
    }
}

fn custom_format(topic: &DiscoveredTopic, is_explicit: bool) -> Result<DeadLetterFormat, String> {
    const BY_HAND: &str = "Check the topic, or write a manifest with format: Custom.";
    let name = &topic.name;
    match &topic.inference {
        Some(Inference::Mapping(inferred)) if is_explicit || inferred.other_readers.is_empty() => {
            Ok(DeadLetterFormat::Custom)
        }
        Some(Inference::Mapping(inferred)) => Err(format!(
            "the dead letters in {name} name no group, and {} reads their source too. If this \
             group writes them, name it, with --dead-letter-topic {}.",
            inferred.other_readers[0],
            shell_quote(name)
        )),
        Some(Inference::Refused(cause)) => Err(format!(
            "the records in {name} have no known dead-letter headers, and {cause}. {BY_HAND}"
        )),
        Some(Inference::OtherOwner) => Err(format!(
            "the dead letters in {name} name other groups, or topics that this group does not \
             read. Check the group and the topic."
        )),
        None => Err(format!(
            "the records in {name} have no known dead-letter headers. {BY_HAND}"
        )),
    }
}
