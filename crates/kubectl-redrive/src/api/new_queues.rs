//! Decides which queues `create` makes, and builds their manifests. No I/O.

mod names;
#[cfg(test)]
mod tests;

use super::QueueView;
use crate::args::CreateArgs;
use crate::format::text::{is_unsafe_char, shell_quote};
use names::Names;
use redrive_api::dlq_query::{DiscoverAnswer, DiscoveredGroup, DiscoveredTopic, TopicContent};
use redrive_api::{DeadLetterFormat, Kafka, PayloadSpec, Provisioner, QueueKind};
use serde_json::{Value, json};

/// The settings that all new queues share.
#[derive(Clone, Default, PartialEq)]
pub struct Template {
    pub kafka: Kafka,
    pub provisioner: Provisioner,
    pub payload: Option<PayloadSpec>,
}

pub struct NewQueue {
    pub name: String,
    pub group: String,
    pub topic: String,
    pub settings: Settings,
    pub manifest: Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settings {
    Share { copy_records: bool, isolation: Isolation },
    Consumer(DeadLetterFormat),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// The queue sets `read_committed`.
    Set,
    AlreadyReadCommitted,
    /// The group is or may be live, and keeps reading uncommitted records.
    Kept,
}

#[derive(Default)]
pub struct Plan {
    pub queues: Vec<NewQueue>,
    /// What the user should know about the named group before confirming.
    pub warnings: Vec<String>,
    /// The groups that need a queue and get none, each with the cause and the remedy.
    pub skipped: Vec<(String, String)>,
    /// The groups that already have a queue, each with its namespace and name.
    pub covered: Vec<(String, String)>,
    /// The consumer groups for which no dead-letter topic was found. Most applications have none.
    pub without_topic: Vec<String>,
}

impl NewQueue {
    pub fn kind(&self) -> QueueKind {
        match self.settings {
            Settings::Share { .. } => QueueKind::ShareGroupDLQ,
            Settings::Consumer(_) => QueueKind::ConsumerGroupDLQ,
        }
    }
}

pub struct Planner<'a> {
    pub args: &'a CreateArgs,
    pub namespace: &'a str,
    pub template: &'a Template,
    /// The queues that the user can see, in any namespace.
    pub existing: &'a [QueueView],
    pub discovered: &'a DiscoverAnswer,
}

impl Planner<'_> {
    pub fn plan(&self) -> Plan {
        let local = self.existing.iter().filter(|queue| queue.namespace() == self.namespace);
        let mut names = Names::new(local.map(QueueView::name));
        let mut plan = Plan::default();
        for group in &self.discovered.groups {
            let names_topic = self.is_named(group) && self.args.dead_letter_topic.is_some();
            let result = match group.kind {
                Some(QueueKind::ConsumerGroupDLQ) => self.add_consumer_group(group, &mut names, &mut plan),
                None if names_topic => self.add_consumer_group(group, &mut names, &mut plan),
                _ => self.add_share_group(group, &mut names, &mut plan),
            };
            plan.skipped.extend(result.err().map(|cause| (group.id.clone(), cause)));
        }
        plan
    }

    fn is_named(&self, group: &DiscoveredGroup) -> bool {
        self.args.group.as_ref() == Some(&group.id)
    }

    /// Returns the group's queue on this cluster. A consumer group has one for each dead-letter topic.
    fn existing_queue(&self, group: &str, kind: QueueKind, topic: Option<&str>) -> Option<(String, String)> {
        let is_same_cluster = |queue: &QueueView| match queue.broker().and_then(|broker| broker.cluster_id.as_ref()) {
            Some(id) => *id == self.discovered.cluster_id,
            None => queue.namespace() == self.namespace && *queue.kafka() == self.template.kafka,
        };
        let of_group = self.existing.iter().filter(|queue| queue.group_id() == group && queue.id().kind == kind);
        let mut matching = of_group.filter(|queue| topic.is_none() || queue.declared_topic() == topic);
        let queue = matching.find(|queue| is_same_cluster(queue))?;
        Some((group.into(), format!("{}/{}", queue.namespace(), queue.id().label())))
    }

    fn add_share_group(&self, group: &DiscoveredGroup, names: &mut Names, plan: &mut Plan) -> Result<(), String> {
        if let Some(covered) = self.existing_queue(&group.id, QueueKind::ShareGroupDLQ, None) {
            plan.covered.push(covered);
            return Ok(());
        }
        self.check_share_group(group)?;
        let named_topic = self.args.dead_letter_topic.as_ref().filter(|_| self.is_named(group));
        let prefix = &self.discovered.topic_name_prefix;
        let default_topic = format!("{prefix}{}", group.id);
        let topic = group.configured_topic.as_ref().or(named_topic).cloned();
        let topic = topic.unwrap_or_else(|| names::topic(prefix, &group.id));
        // Copies need a larger size limit than an existing topic may have.
        let copy_records = !self.args.no_copy_records && (group.configured_topic.is_none() || group.copy_records);
        let isolation = match group.kind {
            _ if self.args.read_committed => Isolation::Set,
            None => Isolation::Set,
            Some(_) if group.read_committed => Isolation::AlreadyReadCommitted,
            Some(_) => Isolation::Kept,
        };
        let mut spec = json!({"topic": {"create": "Always"}, "copyRecords": copy_records});
        if topic != default_topic {
            spec["topic"]["name"] = json!(topic);
        }
        if self.template.provisioner != Provisioner::default() {
            spec["topic"]["provisioner"] = json!(self.template.provisioner);
        }
        if isolation == Isolation::Set {
            spec["groupConfig"] = json!({"share.isolation.level": "read_committed"});
        }
        plan.warnings.extend(new_group_warning(group, "share group"));
        let name = self.queue_name(group, &group.id, names)?;
        plan.queues.push(self.new_queue(name, group, topic, Settings::Share { copy_records, isolation }, spec));
        Ok(())
    }

    fn check_share_group(&self, group: &DiscoveredGroup) -> Result<(), String> {
        check_group(group)?;
        if !self.discovered.supports_share_group_dlq {
            let consumer_group = "If it is a consumer group, check its name and add --dead-letter-topic.";
            let hint = if group.kind.is_none() { consumer_group } else { "Upgrade Kafka." };
            return Err(format!("a share group's queue needs Kafka 4.4 on every broker. {hint}"));
        }
        if self.is_named(group) && self.args.format.is_some() {
            return Err("it is a share group, whose dead letters the brokers write. Remove --format.".into());
        }
        let Some(configured) = &group.configured_topic else { return Ok(()) };
        if !self.is_named(group) {
            return Err(format!(
                "its dead letters already go to {configured}, so another installation may manage it. If none does, name the group."
            ));
        }
        if self.args.dead_letter_topic.as_ref().is_some_and(|topic| topic != configured) {
            return Err(format!(
                "its dead letters already go to {configured}. Remove --dead-letter-topic to keep that topic."
            ));
        }
        Ok(())
    }

    fn add_consumer_group(&self, group: &DiscoveredGroup, names: &mut Names, plan: &mut Plan) -> Result<(), String> {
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
                Some(covered) => plan.covered.push(covered),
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
            if let Some(covered) = self.existing_queue(&group.id, QueueKind::ConsumerGroupDLQ, Some(&topic.name)) {
                plan.covered.push(covered);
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

    fn queue_name(&self, group: &DiscoveredGroup, stem: &str, names: &mut Names) -> Result<String, String> {
        match &self.args.name {
            Some(name) if self.is_named(group) => names.claim(name),
            _ => Ok(names.derive(stem)),
        }
    }

    fn new_queue(
        &self,
        name: String,
        group: &DiscoveredGroup,
        topic: String,
        settings: Settings,
        mut spec: Value,
    ) -> NewQueue {
        spec["kafka"] = json!(self.template.kafka);
        spec["groupId"] = json!(group.id);
        if let Some(payload) = &self.template.payload {
            spec["payload"] = json!(payload);
        }
        let mut queue = NewQueue { name, group: group.id.clone(), topic, settings, manifest: Value::Null };
        queue.manifest = json!({
            "apiVersion": "redrive.dev/v1alpha1",
            "kind": queue.kind(),
            "metadata": {"name": queue.name, "namespace": self.namespace},
            "spec": spec,
        });
        queue
    }
}

fn check_group(group: &DiscoveredGroup) -> Result<(), String> {
    check_group_id(&group.id)?;
    group.error.as_ref().map_or(Ok(()), |error| Err(format!("{error}.")))
}

/// The CRD rejects these IDs, which Kafka allows.
fn check_group_id(id: &str) -> Result<(), String> {
    let is_odd =
        |c: char| is_unsafe_char(c) || (c.is_whitespace() && c != ' ') || ('\u{2018}'..='\u{201f}').contains(&c);
    if id.chars().count() > 249 || id.trim() != id || id.contains(is_odd) {
        return Err(
            "its ID is too long, or has an invisible character or a curly quote. Check the consumers' group.id.".into(),
        );
    }
    Ok(())
}

fn new_group_warning(group: &DiscoveredGroup, noun: &str) -> Option<String> {
    if group.kind.is_some() {
        return None;
    }
    let similar = group.similar.as_ref().map(|similar| format!(" Did you mean {similar}?")).unwrap_or_default();
    Some(format!("Kafka has no group {} yet, so it is taken for a new {noun}.{similar}", group.id))
}
