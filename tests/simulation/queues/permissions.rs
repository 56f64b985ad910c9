//! Checks that a spec permits each change that the operator makes in Kafka.

use super::round::deletes_topic;
use super::{Queues, is_deleted, topic_of, wins_conflict};
use crate::kafka::configs::{Resource, SEGMENT_BYTES};
use crate::kafka::{AdminChange, LEDGER, ModelTopic};
use crate::world::World;
use kube::ResourceExt;
use redrive::api::ShareGroupDLQ;
use redrive::kafka::config::TOPIC_NAME;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The topics that the operator created or adopted.
#[derive(Default)]
pub struct Ownership {
    created: BTreeSet<Uuid>,
    adopted: BTreeSet<Uuid>,
    /// Topics created in a round without faults, so nothing can have kept the operator from
    /// recording its ownership.
    recorded: BTreeSet<Uuid>,
    /// Topics that the operator may treat as its own, as of the last steady state.
    claimable: BTreeSet<Uuid>,
}

impl World<Queues> {
    pub(super) fn check_change(&mut self, change: &AdminChange) {
        match change {
            AdminChange::Created(id) => {
                let name = &self.kafka.topic_by_id(*id).name;
                let is_allowed = name == LEDGER
                    || self
                        .active_versions_for(name)
                        .any(|object| self.may_create(object));
                assert!(
                    is_allowed,
                    "authorized changes: no spec permits creating {name}"
                );
                self.workload.ownership.created.insert(*id);
            }
            AdminChange::Altered(id) => self.check_alteration(*id),
            AdminChange::Deleted(id) => self.check_deletion(self.kafka.topic_by_id(*id)),
            AdminChange::Group(group) => {
                let is_allowed = self
                    .active_versions()
                    .any(|object| object.spec.group_id == *group);
                assert!(
                    is_allowed,
                    "authorized changes: no spec permits configuring group {group}"
                );
            }
        }
    }

    fn check_alteration(&mut self, id: Uuid) {
        let topic @ ModelTopic { name, .. } = self.kafka.topic_by_id(id);
        let adopts = self
            .active_versions_for(name)
            .any(|object| object.spec.topic.adopt);
        // Kafka alters topics by name, so a change meant for one topic can apply to its recreated
        // successor.
        let is_successor = self.is_new(topic) && self.kafka.was_recreated(name);
        let is_allowed = adopts
            || (self.active_versions_for(name).next().is_some()
                && (self.may_claim(topic) || is_successor));
        assert!(
            is_allowed,
            "authorized changes: no spec permits altering {name}"
        );
        let is_preserved = self.workload.ownership.created.contains(&id)
            || topic.configs.contains_key(SEGMENT_BYTES);
        assert!(
            is_preserved,
            "external settings preserved: {name} has lost {SEGMENT_BYTES}"
        );
        if adopts {
            self.workload.ownership.adopted.insert(id);
        }
    }

    fn check_deletion(&self, topic: &ModelTopic) {
        let name = topic.name.as_str();
        let round = &self.workload.round;
        let is_allowed = self
            .active_versions_for(name)
            .any(|object| is_deleted(object) && deletes_topic(object));
        assert!(
            is_allowed,
            "authorized changes: no spec permits deleting {name}"
        );
        let is_owned = self.may_claim(topic) || self.may_have_adopted(topic);
        assert!(
            is_owned,
            "safe topic deletion: Redrive neither created nor adopted {name}"
        );
        // Without `topic.name`, the name depends on the brokers' prefix, so the object counts as
        // using the topic only once its status names it.
        let names_topic = |object: &ShareGroupDLQ| {
            object.spec.topic.name.is_some()
                || object
                    .status
                    .as_ref()
                    .is_some_and(|status| status.topic.is_some())
        };
        let mut users = round
            .persistent_objects()
            .filter(|object| round.versions_of(object).all(names_topic));
        let user = users
            .find(|object| topic_of(object) == name)
            .map(ResourceExt::name_any);
        assert_eq!(
            user, None,
            "safe topic deletion: another object uses {name}"
        );
        // A managed group is exempt, because it may have been pointed at another topic and back
        // during the round.
        let is_unmanaged = |group: &&String| {
            self.active_versions()
                .all(|object| object.spec.group_id != **group)
        };
        let uses_topic =
            |group: &&String| self.kafka.config(Resource::Group, group, TOPIC_NAME) == Some(name);
        let group = round
            .groups_using(name)
            .filter(is_unmanaged)
            .find(uses_topic);
        assert_eq!(
            group, None,
            "safe topic deletion: a group sends its dead letters to {name}"
        );
    }

    /// Returns the object versions on whose behalf the operator may change Kafka.
    fn active_versions(&self) -> impl Iterator<Item = &ShareGroupDLQ> {
        let round = &self.workload.round;
        round.versions.iter().filter(|object| {
            !object.spec.suspend
                && !round
                    .persistent_objects()
                    .any(|other| wins_conflict(other, object))
        })
    }

    fn active_versions_for(&self, topic: &str) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.active_versions()
            .filter(move |object| topic_of(object) == topic)
    }

    fn is_new(&self, topic: &ModelTopic) -> bool {
        topic.created >= self.workload.round.started_at
    }

    /// Returns whether the operator may treat the topic as its own. That includes a topic that
    /// another client created while the operator's create request had no response, because the two
    /// cases are indistinguishable.
    pub(super) fn may_claim(&self, topic: &ModelTopic) -> bool {
        let Ownership {
            created, claimable, ..
        } = &self.workload.ownership;
        let may_be_created = self
            .active_versions_for(&topic.name)
            .any(|object| self.may_create(object));
        let is_in_doubt = self.is_new(topic) && self.faults.any_injected() && may_be_created;
        created.contains(&topic.id) || claimable.contains(&topic.id) || is_in_doubt
    }

    pub(super) fn may_have_adopted(&self, topic: &ModelTopic) -> bool {
        self.workload.ownership.adopted.contains(&topic.id)
    }

    /// Returns whether the operator must treat the topic as its own. A crash between creating the
    /// topic and writing the ledger entry leaves no record of ownership.
    pub(super) fn must_claim(&self, topic: &ModelTopic) -> bool {
        let Ownership {
            created,
            recorded,
            adopted,
            ..
        } = &self.workload.ownership;
        let logs = self
            .kafka
            .topics
            .get(LEDGER)
            .map(|ledger| &ledger.partitions);
        let key = format!("{}/owned", topic.id);
        let mut entries = logs.into_iter().flatten().flat_map(|log| log.records());
        let is_recorded = entries.any(|entry| entry.key.as_deref() == Some(key.as_bytes()));
        recorded.contains(&topic.id)
            || (is_recorded && created.contains(&topic.id) && !adopted.contains(&topic.id))
    }

    /// Saves the ownership facts that depend on this round's state, before the next round resets
    /// it.
    pub(super) fn save_ownership(&mut self) {
        let new = self
            .kafka
            .topics
            .values()
            .filter(|topic| self.is_new(topic) && self.may_claim(topic));
        let new: Vec<_> = new.map(|topic| topic.id).collect();
        if !self.faults.any_injected() {
            self.workload.ownership.recorded.extend(&new);
        }
        self.workload.ownership.claimable.extend(new);
    }
}
