//! Plans a dead-letter topic that is created and changed only through a Strimzi KafkaTopic.
//!
//! If the KafkaTopic is correct but the topic differs, Redrive waits for the Topic Operator. If
//! both changed the topic, they could revert each other forever.

mod other_managers;
mod topic_operator;

pub use other_managers::unless_managed;

use super::config_values::{changes, format_changes};
use super::topic::{
    controlling_object, in_sync, may_change, replication_factor_of, stale_configs, unreadable,
    was_in_sync,
};
use super::{Check, KafkaAction, Reason, defaults};
use crate::api::{CreatePolicy, ShareGroupDLQ, StrimziCluster, conditions};
use crate::connect::strimzi::client::{KafkaTopicError, KafkaTopicLookup};
use crate::connect::strimzi::kafka_topic::{DesiredKafkaTopic, KafkaTopic, belongs_to, name_for};
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::admin::{ConfigChange, ConfigEntry, ConfigSource, Configs, Topic, TopicLookup};
use crate::kafka::config;
use kube::ResourceExt;
use redrive_core::verify::setup::existing_topic::{
    controlled_by_other, enables_dlq, fixable_in_spec, not_adopted, partitions, unsupported_change,
};
use redrive_core::verify::setup::{declared_topic, desired_configs, topic_missing};
use std::collections::BTreeMap;

struct Planner<'a> {
    object: &'a ShareGroupDLQ,
    observed: &'a ShareQueueObservation,
    kafka: &'a KafkaState,
    cluster: &'a StrimziCluster,
    version: &'static str,
}

/// Checks the topic and plans the changes to its KafkaTopic.
pub fn plan(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> (Check, Vec<KafkaAction>) {
    let Some(cluster) = &object.spec.kafka.strimzi_cluster else {
        return (without_cluster(), vec![]);
    };
    match &kafka.kafka_topic {
        None => (not_served(), vec![]),
        Some(Err(error)) => (lookup_failed(error), vec![]),
        Some(Ok(KafkaTopicLookup::NotServed)) => (not_served(), vec![]),
        Some(Ok(KafkaTopicLookup::Absent { version })) => Planner {
            object,
            observed,
            kafka,
            cluster,
            version,
        }
        .plan_absent(),
        Some(Ok(KafkaTopicLookup::Found { version, topic })) => Planner {
            object,
            observed,
            kafka,
            cluster,
            version,
        }
        .plan_existing(topic),
    }
}

/// A blocker keeps the whole KafkaTopic from being written. If the topic is not yet DLQ-enabled,
/// that loses dead letters and is reported first.
fn prioritize_dlq_enable(blocker: Check, differing: &[ConfigChange]) -> Check {
    if !differing.iter().any(enables_dlq) {
        return blocker;
    }
    let message = format!(
        "the topic does not accept dead letters: {} is not true. Redrive will set it once this is \
         fixed: {}",
        config::DLQ_ENABLED,
        blocker.message
    );
    Check {
        reason: Reason::NotEnabledForGroups,
        message,
        ..blocker
    }
}

fn without_cluster() -> Check {
    let message = "spec.topic.provisioner: KafkaTopic needs spec.kafka.strimziCluster to select \
                   the Topic Operator that creates the topic. Set that field, or set \
                   spec.topic.provisioner to Admin";
    Check::stalled(Reason::InvalidConfig, message)
}

fn not_served() -> Check {
    let message = "the API server does not serve KafkaTopic (kafka.strimzi.io) as v1 or v1beta2. \
                   Install Strimzi's CRDs and its Topic Operator, or set spec.topic.provisioner \
                   to Admin";
    Check::stalled(Reason::TopicOperatorSilent, message)
}

fn lookup_failed(error: &KafkaTopicError) -> Check {
    match error {
        KafkaTopicError::Forbidden { .. } | KafkaTopicError::SearchForbidden { .. } => {
            Check::stalled(Reason::NotAuthorized, error.to_string())
        }
        _ => Check::progressing(
            Reason::TopicOperatorSilent,
            format!("{error}. Redrive will retry"),
        ),
    }
}

impl Planner<'_> {
    /// Plans for a topic that has no KafkaTopic.
    fn plan_absent(&self) -> (Check, Vec<KafkaAction>) {
        let name = &self.kafka.topic_name;
        let never_create = self.object.spec.topic.create == CreatePolicy::Never;
        let TopicLookup::Found(topic) = &self.kafka.topic else {
            let obstacle = self.kafka.setup(self.object).uncreatable();
            if let Some(blocker) = obstacle.map(Check::from).or_else(|| self.check_search()) {
                return (blocker, vec![]);
            }
            return self.write(Reason::Creating, self.new_kafka_topic(None, String::new()));
        };
        let configs = match self.usable_configs(topic) {
            Ok(configs) => configs,
            Err(blocker) => return (blocker, vec![]),
        };
        let (differing, growth) = self.topic_diff(topic, configs);
        if differing.is_empty() && growth.is_none() {
            return (
                in_sync(self.object, self.observed, self.kafka, topic),
                vec![],
            );
        }
        if let Some(blocker) = self.check_search() {
            return (prioritize_dlq_enable(blocker, &differing), vec![]);
        }
        if never_create {
            return (creation_disabled(name), vec![]);
        }
        if !may_change(self.object, self.observed, self.kafka, topic) {
            let blocker = not_adopted(controlling_object(self.observed), name, &differing, growth);
            return (
                blocker.map_or_else(|| creation_disabled(name), Check::from),
                vec![],
            );
        }
        self.write(
            Reason::Changing,
            self.new_kafka_topic(Some(configs), describe_diff(&differing, growth)),
        )
    }

    /// Fails if the search may have missed a KafkaTopic, because Redrive must not create a second
    /// one.
    fn check_search(&self) -> Option<Check> {
        let error = self.kafka.kafka_topic_search_error.as_ref()?;
        // An operator that is limited to some namespaces may lack access to the cluster's. If the
        // Topic Operator acted on a KafkaTopic there, the topic would exist.
        if let KafkaTopicError::SearchForbidden { namespace } = error
            && self.object.metadata.namespace.as_ref() != Some(namespace)
            && self.kafka.topic.found().is_none()
        {
            return None;
        }
        Some(lookup_failed(error))
    }

    fn plan_existing(&self, existing: &KafkaTopic) -> (Check, Vec<KafkaAction>) {
        if existing.deleted_at.is_some() {
            return (
                topic_operator::check_deleting(self.observed.now, existing),
                vec![],
            );
        }
        if !existing.is_owned
            && (!belongs_to(existing, self.cluster) || existing.topic != self.kafka.topic_name)
        {
            return (self.name_taken(existing), vec![]);
        }
        let topic = self.kafka.topic.found();
        let configs = match topic.map(|topic| self.usable_configs(topic)).transpose() {
            Ok(configs) => configs,
            Err(blocker) => return (blocker, vec![]),
        };
        let desired = self.updated_kafka_topic(existing);
        if !desired.changes.is_empty() {
            if existing.other_namespace.is_some() {
                return (
                    other_managers::in_other_namespace(existing, &desired),
                    vec![],
                );
            }
            if !self.may_write(existing) {
                return (self.not_adopted(existing, &desired), vec![]);
            }
            return self.write(Reason::Changing, desired);
        }
        if let Some(policy) = existing
            .config
            .get(config::CLEANUP)
            .filter(|policy| config::compacts(policy))
        {
            return (self.compacted(existing, policy), vec![]);
        }
        let is_out_of_sync = topic.zip(configs).is_none_or(|(topic, configs)| {
            let (diff, growth) = self.topic_diff(topic, configs);
            !diff.is_empty() || growth.is_some()
        });
        let check = topic_operator::check(
            self.object,
            self.observed.now,
            existing,
            is_out_of_sync,
            topic.is_some(),
        );
        (check.unwrap_or_else(|| self.in_sync(topic)), vec![])
    }

    fn in_sync(&self, topic: Option<&Topic>) -> Check {
        topic.map_or_else(
            || topic_missing(&self.kafka.topic_name).into(),
            |topic| in_sync(self.object, self.observed, self.kafka, topic),
        )
    }

    /// Returns the topic's configs, or a failed check if writing the KafkaTopic cannot make the
    /// topic usable.
    fn usable_configs(&self, topic: &Topic) -> Result<&Configs, Check> {
        let Some(Ok(configs)) = &self.kafka.topic_configs else {
            return Err(unreadable(&topic.name));
        };
        let differing = changes(configs, desired_configs(self.object));
        // Ignore configs that the KafkaTopic sets, because the Topic Operator is about to apply
        // them.
        let losses = self.kafka.setup(self.object).losses_after(&differing);
        if let Some((_, unusable)) = losses
            .iter()
            .filter_map(fixable_in_spec)
            .find(|(name, _)| !self.declares(name))
        {
            return Err(unusable.into());
        }
        let replicas = replication_factor_of(self.object, topic);
        unsupported_change(self.object, topic, replicas).map_or(Ok(configs), |blocker| {
            Err(prioritize_dlq_enable(blocker.into(), &differing))
        })
    }

    fn declares(&self, name: &str) -> bool {
        matches!(&self.kafka.kafka_topic, Some(Ok(KafkaTopicLookup::Found { topic, .. })) if topic.config.contains_key(name))
    }

    /// Returns the config changes and the partition count that the topic in Kafka still needs.
    fn topic_diff(&self, topic: &Topic, configs: &Configs) -> (Vec<ConfigChange>, Option<i32>) {
        let growth = self
            .object
            .spec
            .topic
            .partitions
            .filter(|count| *count > partitions(topic));
        (changes(configs, desired_configs(self.object)), growth)
    }

    fn may_write(&self, existing: &KafkaTopic) -> bool {
        let topic = self.kafka.topic.found();
        let is_owned_topic =
            || topic.is_some_and(|topic| may_change(self.object, self.observed, self.kafka, topic));
        existing.is_owned
            || (controlling_object(self.observed).is_none()
                && (self.object.spec.topic.adopt || is_owned_topic()))
    }

    fn write(&self, reason: Reason, desired: DesiredKafkaTopic) -> (Check, Vec<KafkaAction>) {
        let message = format!(
            "KafkaTopic {} is being written for topic {}",
            desired.name, desired.topic
        );
        let actions = if self.observed.recent.topic_changed {
            vec![]
        } else {
            vec![KafkaAction::ApplyKafkaTopic(Box::new(desired))]
        };
        (Check::progressing(reason, message), actions)
    }

    /// Builds a new KafkaTopic. It carries over an existing topic's overrides, because the Topic
    /// Operator removes any that the KafkaTopic lacks.
    fn new_kafka_topic(&self, existing: Option<&Configs>, changes: String) -> DesiredKafkaTopic {
        let is_set = |entry: &ConfigEntry| entry.source == ConfigSource::Topic && !entry.is_default;
        let overrides = existing
            .into_iter()
            .flat_map(|configs| &configs.0)
            .filter(|(_, entry)| is_set(entry));
        let kept = overrides.filter_map(|(name, entry)| Some((name.clone(), entry.value.clone()?)));
        let topic = match self.kafka.topic {
            TopicLookup::Found(_) => declared_topic(self.object, &self.kafka.topic_name),
            _ => defaults::new_topic(self.object, self.kafka),
        };
        DesiredKafkaTopic {
            version: self.version,
            name: name_for(&self.kafka.topic_name),
            uid: None,
            owner: self.object.uid().unwrap_or_default(),
            is_owned: true,
            cluster: self.cluster.name.clone(),
            topic: topic.name,
            partitions: topic.partitions,
            replicas: topic.replication_factor.map(i32::from),
            config: kept.chain(topic.configs).collect(),
            changes,
            config_changes: vec![],
            drift: false,
        }
    }

    /// Builds the update for an existing KafkaTopic. Configs applied earlier stay unless they were
    /// removed from the spec.
    fn updated_kafka_topic(&self, existing: &KafkaTopic) -> DesiredKafkaTopic {
        let base = self.new_kafka_topic(None, self.describe_changes(existing));
        let mut config = existing.applied_config.clone();
        stale_configs(self.object, self.kafka).for_each(|name| drop(config.remove(name)));
        DesiredKafkaTopic {
            name: existing.name.clone(),
            uid: Some(existing.uid.clone()),
            is_owned: existing.is_owned,
            replicas: self.object.spec.topic.replication_factor,
            config: self.with_spec_configs(config),
            config_changes: self.missing_configs(existing),
            drift: was_in_sync(self.object, self.observed, conditions::TOPIC_READY),
            ..base
        }
    }

    fn with_spec_configs(&self, mut config: BTreeMap<String, String>) -> BTreeMap<String, String> {
        config.extend(
            desired_configs(self.object).map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        config
    }

    /// Returns the desired configs that are neither set in the KafkaTopic nor inherited from broker
    /// defaults.
    fn missing_configs(&self, existing: &KafkaTopic) -> Vec<ConfigChange> {
        let source = ConfigSource::Topic;
        let entry = |value: &String| ConfigEntry {
            value: Some(value.clone()),
            is_default: false,
            source,
        };
        let topic_configs = self
            .kafka
            .topic_configs
            .iter()
            .flatten()
            .flat_map(|configs| configs.0.clone());
        let mut configs: BTreeMap<_, _> = topic_configs
            .filter(|(_, entry)| entry.is_default)
            .collect();
        configs.extend(
            existing
                .config
                .iter()
                .map(|(name, value)| (name.clone(), entry(value))),
        );
        changes(&Configs(configs), desired_configs(self.object))
    }

    /// Describes how the KafkaTopic differs from the spec. The result is empty if it matches.
    fn describe_changes(&self, existing: &KafkaTopic) -> String {
        let spec = &self.object.spec.topic;
        let topic = self.kafka.topic.found();

        let mut differing = vec![];
        if !belongs_to(existing, self.cluster) {
            differing.push(format!("label strimzi.io/cluster={}", self.cluster.name));
        }
        if existing.topic != self.kafka.topic_name {
            differing.push(format!("topicName={}", self.kafka.topic_name));
        }

        // A field that the KafkaTopic omits takes its value from the topic.
        let replicas = topic.map(|topic| replication_factor_of(self.object, topic));
        let numbers = [
            (
                "partitions",
                spec.partitions,
                existing.partitions.or(topic.map(partitions)),
            ),
            (
                "replicas",
                spec.replication_factor,
                existing.replicas.or(replicas),
            ),
        ];
        for (field, desired, actual) in numbers {
            if let Some(desired) = desired
                && actual != Some(desired)
            {
                differing.push(format!("{field}={desired}"));
            }
        }

        let mut changes = self.missing_configs(existing);
        if self.may_write(existing) {
            changes.extend(stale_configs(self.object, self.kafka).map(ConfigChange::delete));
        }
        if !changes.is_empty() {
            differing.push(format_changes(&changes));
        }

        differing.join(", ")
    }

    fn name_taken(&self, existing: &KafkaTopic) -> Check {
        let cluster = existing.cluster.as_deref().unwrap_or("none");
        let message = format!(
            "KafkaTopic {} already exists in this namespace, for topic {} of Kafka cluster \
             {cluster}. Create a ShareGroupDLQ with another spec.topic.name. Do not delete that \
             KafkaTopic, as its topic would be deleted with it",
            existing.name, existing.topic
        );
        Check::stalled(Reason::AdoptionNotAllowed, message)
    }

    /// Explains why a KafkaTopic that differs from the spec may not be changed.
    fn not_adopted(&self, existing: &KafkaTopic, desired: &DesiredKafkaTopic) -> Check {
        if let Some(owner) = controlling_object(self.observed) {
            return controlled_by_other(owner, &existing.topic, &desired.changes).into();
        }
        let needs_dlq_enable = self
            .missing_configs(existing)
            .iter()
            .any(|change| change.name == config::DLQ_ENABLED);
        let reason = if needs_dlq_enable {
            Reason::NotEnabledForGroups
        } else {
            Reason::AdoptionNotAllowed
        };
        let alternative = if needs_dlq_enable {
            format!("or set {}: true in its spec.config", config::DLQ_ENABLED)
        } else {
            "or remove those settings from spec.topic".to_owned()
        };
        let message = format!(
            "KafkaTopic {} was not created by Redrive and needs these changes: {}. Set \
             spec.topic.adopt to true, {alternative}",
            existing.name, desired.changes
        );
        Check::stalled(reason, message)
    }

    fn compacted(&self, existing: &KafkaTopic, policy: &str) -> Check {
        let message = format!(
            "KafkaTopic {} has {cleanup}: {policy}. A compacted topic rejects dead letters \
             without a key, so they would be lost. Set {cleanup}: delete in the KafkaTopic, or in \
             spec.topic.config (with spec.topic.adopt true if Redrive did not create the \
             KafkaTopic). Kafka then deletes all records in the topic that are older than its \
             retention.ms",
            existing.qualified_name(),
            cleanup = config::CLEANUP
        );
        Check::stalled(Reason::CompactedTopic, message)
    }
}

fn creation_disabled(name: &str) -> Check {
    let message = format!(
        "topic {name} needs changes and has no KafkaTopic, but spec.topic.create is Never. Create \
         a KafkaTopic for it, or set spec.topic.create to Always and spec.topic.adopt to true"
    );
    Check::stalled(Reason::AdoptionNotAllowed, message)
}

fn describe_diff(differing: &[ConfigChange], growth: Option<i32>) -> String {
    let mut parts = Vec::new();
    if let Some(count) = growth {
        parts.push(format!("partitions={count}"));
    }
    if !differing.is_empty() {
        parts.push(format_changes(differing));
    }
    parts.join(", ")
}
