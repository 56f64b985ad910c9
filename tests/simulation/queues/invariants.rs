//! The steady-state invariants: Kafka matches the latest specs, or the status gives an accurate
//! reason why it does not. Each assertion message starts with the name that
//! docs/design/simulation.md gives the invariant.

use super::round::deletes_topic;
use super::user::INVALID_LIMIT;
use super::{Queues, is_deleted, ready, topic_of, wins_conflict};
use crate::kafka::GROUP;
use crate::kafka::configs::Resource;
use crate::system::trace;
use crate::world::World;
use kube::ResourceExt;
use redrive::api::{DeletionPolicy, ShareGroupDLQ, TopicOrigin};
use redrive::kafka::config::{COPY_RECORD, DLQ_ENABLED, TOPIC_NAME};
use redrive::kafka::topic_id_text;

/// A resource type, a resource name and a config name.
type ConfigKey = (Resource, String, String);

impl World<Queues> {
    pub(super) fn check_steady_state(&self) {
        for object in self.api.queues.objects.values() {
            let name = object.name_any();
            let observed = object
                .status
                .as_ref()
                .and_then(|status| status.observed_generation);
            assert_eq!(
                observed, object.metadata.generation,
                "convergence: the spec of {name} was not reconciled"
            );
            let has_finalizer = !object.finalizers().is_empty();
            assert_eq!(
                has_finalizer,
                object.spec.deletion_policy == DeletionPolicy::Delete,
                "convergence: the finalizer of {name} does not match its deletion policy"
            );
            if is_deleted(object) {
                assert!(
                    object.spec.suspend && deletes_topic(object),
                    "complete deletion: {name} still exists"
                );
            } else {
                self.check_status_is_accurate(object);
                self.check_converged(object);
                self.check_removed_configs_are_unset(object);
            }
            trace(format!("END {} ({name})", ready(object).reason));
        }
        for object in &self.workload.round.initial {
            if self
                .api
                .queues
                .objects
                .values()
                .all(|current| current.uid() != object.uid())
            {
                self.check_cleaned_up(object);
            }
        }
    }

    fn check_status_is_accurate(&self, object: &ShareGroupDLQ) {
        let name = object.name_any();
        let status = object
            .status
            .as_ref()
            .expect("a reconciled object has a status");
        let topic = self.kafka.topics.get(&topic_of(object));
        let reported = status
            .topic
            .as_ref()
            .map(|topic| (topic.id.clone(), topic.partitions));
        let actual = topic.map(|topic| {
            (
                Some(topic_id_text(topic.id)),
                Some(topic.partitions.len() as i32),
            )
        });
        assert_eq!(
            reported, actual,
            "accurate status: {name} has the wrong topic ID or partition count"
        );
        let backlog = topic.map(|topic| {
            topic
                .partitions
                .iter()
                .map(|log| log.end - log.start)
                .sum::<i64>()
        });
        let reported = status
            .backlog
            .as_ref()
            .map(|backlog| (backlog.messages, backlog.not_replayed, backlog.provisional));
        // Only one group has a consumer, so all dead letters are its own.
        let open = |count| {
            if object.spec.group_id == GROUP {
                count
            } else {
                0
            }
        };
        assert_eq!(
            reported,
            backlog.map(|count| (count, Some(open(count)), false)),
            "accurate status: {name} has the wrong backlog"
        );
        let lost_conflict = self
            .api
            .queues
            .objects
            .values()
            .any(|other| wins_conflict(other, object));
        assert_eq!(
            ready(object).reason == "ResourceConflict",
            lost_conflict,
            "accurate status: {name} must report ResourceConflict exactly if an older object \
             conflicts with it"
        );
        let is_accurate = match status
            .topic
            .as_ref()
            .and_then(|topic| topic.origin)
            .zip(topic)
        {
            Some((TopicOrigin::Created, topic)) => self.may_claim(topic),
            Some((TopicOrigin::Adopted, topic)) => self.may_have_adopted(topic),
            _ => true,
        };
        assert!(
            is_accurate,
            "accurate status: {name} has the wrong topic origin"
        );
    }

    fn check_converged(&self, object: &ShareGroupDLQ) {
        let name = object.name_any();
        let reason = &ready(object).reason;
        let missing = self.missing_settings(object);
        let has_converged = if is_ready(object) {
            missing.is_empty()
        } else if reason == "ResourceConflict" {
            true
        } else if reason == "ConfigReverted" {
            // The reason takes three reverts, and outlasts a round. The configs must be restored
            // all the same.
            missing.is_empty() && self.workload.client_actions >= 3
        } else {
            (!missing.is_empty() || self.has_stale_configs(object))
                && self.is_valid_reason(reason, object)
        };
        assert!(
            has_converged,
            "convergence: {name} reports {reason}, and Kafka lacks {missing:?}"
        );
    }

    fn missing_settings(&self, object: &ShareGroupDLQ) -> Vec<String> {
        let mut missing = Vec::new();
        for ((kind, resource, name), value) in desired_configs(object) {
            if self.kafka.config(kind, &resource, &name) != Some(value.as_str()) {
                missing.push(format!("{name}={value} on {resource}"));
            }
        }
        if let Some(desired) = object.spec.topic.partitions
            && desired != self.partitions(object)
        {
            missing.push(format!("{desired} partitions"));
        }
        missing
    }

    /// Returns whether a config that the status lists as set was removed from the spec but is still
    /// set in Kafka.
    fn has_stale_configs(&self, object: &ShareGroupDLQ) -> bool {
        let spec = &object.spec;
        let status = object
            .status
            .as_ref()
            .expect("a reconciled object has a status");
        let mut removed_from_group = status
            .group_configs
            .iter()
            .filter(|name| !spec.group_config.contains_key(*name));
        let mut removed_from_topic = status
            .topic
            .iter()
            .flat_map(|topic| &topic.configs)
            .filter(|name| !spec.topic.config.contains_key(*name));
        removed_from_group.any(|name| self.is_set(Resource::Group, &spec.group_id, name))
            || removed_from_topic.any(|name| self.is_set(Resource::Topic, &topic_of(object), name))
    }

    fn is_set(&self, kind: Resource, resource: &str, name: &str) -> bool {
        self.kafka
            .configs(kind, resource)
            .is_ok_and(|configs| configs.contains_key(name))
    }

    fn partitions(&self, object: &ShareGroupDLQ) -> i32 {
        self.kafka
            .topics
            .get(&topic_of(object))
            .map_or(0, |topic| topic.partitions.len() as i32)
    }

    fn is_valid_reason(&self, reason: &str, object: &ShareGroupDLQ) -> bool {
        let spec = &object.spec;
        let topic = self.kafka.topics.get(&topic_of(object));
        let shares_topic = |other: &ShareGroupDLQ| {
            other.spec.group_id != spec.group_id && topic_of(other) == topic_of(object)
        };
        match reason {
            "Suspended" => spec.suspend,
            "InvalidConfig" => spec
                .group_config
                .values()
                .any(|value| value == INVALID_LIMIT),
            "TopicMissing" | "CreationNotAllowed" => topic.is_none() && !self.may_create(object),
            "PartitionDecreaseNotSupported" => spec
                .topic
                .partitions
                .is_some_and(|desired| desired < self.partitions(object)),
            "AdoptionNotAllowed" | "NotEnabledForGroups" => {
                !self.may_alter(object) || self.api.queues.objects.values().any(shares_topic)
            }
            _ => false,
        }
    }

    fn may_alter(&self, object: &ShareGroupDLQ) -> bool {
        object.spec.topic.adopt
            || self
                .kafka
                .topics
                .get(&topic_of(object))
                .is_none_or(|topic| self.must_claim(topic))
    }

    /// Checks that configs removed from the spec are unset, if a status had listed them. Rounds
    /// with a delayed request are exempt, because that request can set a config again after the
    /// operator has stopped tracking it.
    fn check_removed_configs_are_unset(&self, object: &ShareGroupDLQ) {
        let round = &self.workload.round;
        if !is_ready(object)
            || !round.had_no_overlap(object)
            || self.network.last_delayed_at >= round.started_at
        {
            return;
        }
        let desired = desired_configs(object);
        for version in round
            .versions_of(object)
            .filter(|version| is_ready(version))
        {
            let manages_topic = self.may_alter(version) && self.may_alter(object);
            for (key, _) in desired_configs(version) {
                let is_removed = desired.iter().all(|(desired_key, _)| *desired_key != key);
                let (kind, resource, name) = key;
                if is_removed && (kind == Resource::Group || manages_topic) {
                    let is_set = self.is_set(kind, &resource, &name);
                    // A topic that was recreated meanwhile has Redrive's own retention, which no
                    // spec here asks for.
                    let default = ShareGroupDLQ::DEFAULT_RETENTION.as_millis().to_string();
                    let topic = self.kafka.topics.get(&resource);
                    let has_default = name == "retention.ms"
                        && topic.is_some_and(|topic| topic.configs.get(&name) == Some(&default));
                    assert!(
                        !is_set || has_default,
                        "convergence: {name} was removed from the spec but is still set on \
                         {resource}"
                    );
                }
            }
        }
    }

    /// Checks the cleanup of a deleted object. `object` is its version at the start of the round.
    fn check_cleaned_up(&self, object: &ShareGroupDLQ) {
        let round = &self.workload.round;
        let name = topic_of(object);
        let group = &object.spec.group_id;
        let must_clean_up = is_ready(object)
            && object.retained_by().is_none()
            && round.versions_of(object).all(deletes_topic);
        if !must_clean_up
            || !round.had_no_overlap(object)
            || self.network.last_delayed_at >= round.started_at
        {
            return;
        }
        let target = self.kafka.config(Resource::Group, group, TOPIC_NAME);
        assert_ne!(
            target,
            Some(name.as_str()),
            "complete deletion: {group} still sends its dead letters to {name}"
        );
        let topic_remains = self
            .kafka
            .topics
            .get(&name)
            .is_some_and(|topic| self.must_claim(topic));
        let is_shared = round.groups_using(&name).any(|other| other != group);
        assert!(
            !topic_remains || is_shared,
            "complete deletion: topic {name} still exists"
        );
        trace(format!("END Removed ({})", object.name_any()));
    }
}

/// Returns whether the object is ready at its current generation.
fn is_ready(object: &ShareGroupDLQ) -> bool {
    let is_current = object
        .status
        .as_ref()
        .is_some_and(|status| status.observed_generation == object.metadata.generation);
    is_current && ready(object).status == "True"
}

fn desired_configs(object: &ShareGroupDLQ) -> Vec<(ConfigKey, String)> {
    let spec = &object.spec;
    let topic = topic_of(object);
    let topic_configs = spec
        .topic
        .config
        .clone()
        .into_iter()
        .chain([(DLQ_ENABLED.into(), "true".into())]);
    let copies = spec
        .copy_records
        .map(|is_on| (COPY_RECORD.into(), is_on.to_string()));
    let dlq_configs = [(TOPIC_NAME.into(), topic.clone())]
        .into_iter()
        .chain(copies);
    let group_configs = spec.group_config.clone().into_iter().chain(dlq_configs);
    let topic_configs =
        topic_configs.map(|(name, value)| ((Resource::Topic, topic.clone(), name), value));
    let group_configs =
        group_configs.map(|(name, value)| ((Resource::Group, spec.group_id.clone(), name), value));
    topic_configs.chain(group_configs).collect()
}
