//! Decides which queues `create` makes, and builds their manifests. No I/O.

mod consumer_group;
mod detected;
mod format_change;
mod names;
mod protection;
mod share_group;
#[cfg(test)]
mod tests;

use super::QueueView;
use crate::args::{CreateArgs, Retention};
pub use detected::Detected;
pub use format_change::FormatChange;
pub(super) use names::Names;
use redrive_api::dlq_query::{DiscoverAnswer, DiscoveredGroup, TopicHistory};
use redrive_api::text::is_unsafe_char;
use redrive_api::{Approval, DeadLetterFormat, Kafka, PayloadSpec, Provisioner, QueueKind, Remedy};
use serde_json::{Value, json};

/// The settings that all new queues share.
#[derive(Clone, Default, PartialEq)]
pub struct Template {
    pub kafka: Kafka,
    pub provisioner: Provisioner,
    pub payload: Option<PayloadSpec>,
    pub approval: Option<Approval>,
}

pub struct NewQueue {
    pub name: String,
    pub group: String,
    pub topic: String,
    pub settings: Settings,
    pub manifest: Value,
    /// Set if the topic's dead letters may have been handled already.
    pub history: Option<TopicHistory>,
    /// Set for a consumer group.
    pub detected: Option<Detected>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settings {
    Share {
        copy_records: bool,
        read_committed: bool,
        retention: Option<Retention>,
    },
    Consumer(DeadLetterFormat),
}

#[derive(Default)]
pub struct Plan {
    pub queues: Vec<NewQueue>,
    /// What the user should know about the named group before confirming.
    pub warnings: Vec<String>,
    /// The groups that need a queue and get none.
    pub skipped: Vec<SkippedGroup>,
    /// The groups that already have a queue.
    pub covered: Vec<CoveredGroup>,
    /// The consumer groups for which no dead-letter topic was found. Most applications have none.
    pub without_topic: Vec<String>,
    /// How to give the named group's existing queues the requested replay topic.
    pub replay_topic_changes: Vec<Remedy>,
    /// The changes for existing queues that have the wrong format, or were created for an empty topic.
    pub format_changes: Vec<FormatChange>,
}

pub struct SkippedGroup {
    pub group: String,
    /// Why the group gets no queue, and the remedy.
    pub cause: String,
}

pub struct CoveredGroup {
    pub group: String,
    /// The namespace and name of the group's queue.
    pub queue: String,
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
        let local = self
            .existing
            .iter()
            .filter(|queue| queue.namespace() == self.namespace);
        let mut names = Names::new(local.map(QueueView::name));
        let mut plan = Plan::default();
        // A group whose ID is a valid name comes first, so that `orders` and not `Orders` gets the
        // queue of that name.
        let mut groups: Vec<_> = self.discovered.groups.iter().collect();
        groups.sort_by_key(|group| names::simplify(&group.id) != group.id);
        for group in groups {
            let names_topic = self.is_named(group) && self.args.dead_letter_topic.is_some();
            let result = match group.kind {
                Some(QueueKind::ConsumerGroupDLQ) => {
                    self.add_consumer_group(group, &mut names, &mut plan)
                }
                None if names_topic => self.add_consumer_group(group, &mut names, &mut plan),
                Some(_) if self.writes_its_own(group) => {
                    self.add_consumer_group(group, &mut names, &mut plan)
                }
                _ => self.add_share_group(group, &mut names, &mut plan),
            };
            plan.skipped.extend(result.err().map(|cause| SkippedGroup {
                group: group.id.clone(),
                cause,
            }));
        }
        if self.args.retention.is_some()
            && plan
                .queues
                .iter()
                .any(|queue| queue.kind() == QueueKind::ConsumerGroupDLQ)
        {
            plan.warnings.push(
                "--retention does not apply to an application's topic, which Redrive only reads."
                    .into(),
            );
        }
        plan.warnings.extend(
            plan.queues
                .iter()
                .find_map(|queue| self.unknown_topics_warning(queue)),
        );
        plan.replay_topic_changes = self.replay_topic_changes();
        plan
    }

    fn replay_topic_changes(&self) -> Vec<Remedy> {
        let Some(replay_topic) = &self.args.replay_topic else {
            return Vec::new();
        };
        let of_group = self
            .existing
            .iter()
            .filter(|queue| self.args.group.as_deref() == Some(queue.group_id()));
        let lacking = of_group.filter(|queue| {
            self.is_same_cluster(queue)
                && queue
                    .replay_topic()
                    .is_none_or(|current| current.name != replay_topic.name)
        });
        let purpose = "give the existing queue that replay topic";
        lacking
            .map(|queue| {
                queue
                    .address()
                    .change(purpose, "replayTopic", json!(replay_topic))
            })
            .collect()
    }

    fn is_same_cluster(&self, queue: &QueueView) -> bool {
        match queue.broker().and_then(|broker| broker.cluster_id.as_ref()) {
            Some(id) => *id == self.discovered.cluster_id,
            None => queue.namespace() == self.namespace && *queue.kafka() == self.template.kafka,
        }
    }

    fn is_named(&self, group: &DiscoveredGroup) -> bool {
        self.args.group.as_ref() == Some(&group.id)
    }

    /// Returns the group's queue on this cluster. A consumer group has one for each dead-letter
    /// topic.
    fn existing_queue(
        &self,
        group: &str,
        kind: QueueKind,
        topic: Option<&str>,
    ) -> Option<&QueueView> {
        let of_group = self
            .existing
            .iter()
            .filter(|queue| queue.group_id() == group && queue.id().kind == kind);
        let mut matching =
            of_group.filter(|queue| topic.is_none() || queue.declared_topic() == topic);
        matching.find(|queue| self.is_same_cluster(queue))
    }

    fn queue_name(
        &self,
        group: &DiscoveredGroup,
        stem: &str,
        names: &mut Names,
    ) -> Result<String, String> {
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
        let Template {
            payload, approval, ..
        } = self.protected_template(group, &topic);
        if let Some(payload) = payload {
            spec["payload"] = json!(payload);
        }
        if let Some(approval) = approval {
            spec["approval"] = json!(approval);
        }

        // A message can move between a group's queues, so a further one sends where the others do.
        let mut siblings = self
            .existing
            .iter()
            .filter(|queue| queue.group_id() == group.id && self.is_same_cluster(queue));
        let requested = if self.is_named(group) {
            self.args.replay_topic.as_ref()
        } else {
            None
        };
        if let Some(replay_topic) = requested.or_else(|| siblings.find_map(QueueView::replay_topic))
        {
            spec["replayTopic"] = json!(replay_topic);
        }

        let history = group
            .histories
            .iter()
            .find(|history| history.topic == topic)
            .cloned();
        let mut queue = NewQueue {
            history,
            detected: None,
            name,
            group: group.id.clone(),
            topic,
            settings,
            manifest: Value::Null,
        };
        queue.manifest = json!({
            "apiVersion": "redrive.dev/v1alpha1",
            "kind": queue.kind(),
            "metadata": {"name": queue.name, "namespace": self.namespace},
            "spec": spec,
        });
        queue
    }
}

fn full_name(queue: &QueueView) -> String {
    format!("{}/{}", queue.namespace(), queue.id().label())
}

fn check_group(group: &DiscoveredGroup) -> Result<(), String> {
    check_group_id(&group.id)?;
    group
        .error
        .as_ref()
        .map_or(Ok(()), |error| Err(format!("{error}.")))
}

/// The CRD rejects these IDs, which Kafka allows.
fn check_group_id(id: &str) -> Result<(), String> {
    let is_odd = |c: char| {
        is_unsafe_char(c)
            || (c.is_whitespace() && c != ' ')
            || ('\u{2018}'..='\u{201f}').contains(&c)
    };
    if id.chars().count() > 249 || id.trim() != id || id.contains(is_odd) {
        return Err(
            "its ID is too long, or has an invisible character or a curly quote. Check the \
             consumers' group.id."
                .into(),
        );
    }
    Ok(())
}

fn new_group_warning(group: &DiscoveredGroup, noun: &str) -> Option<String> {
    if group.kind.is_some() {
        return None;
    }
    let similar = group
        .similar
        .as_ref()
        .map(|similar| format!(" Did you mean {similar}?"))
        .unwrap_or_default();
    Some(format!(
        "Kafka has no group {} yet, so it is taken for a new {noun}.{similar}",
        group.id
    ))
}
