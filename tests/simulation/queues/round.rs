//! Records every spec since the last steady state. Watches and requests can be delayed, so the
//! operator may act on any of them.

use super::{is_deleted, topic_of};
use crate::api_server::ApiServer;
use crate::kafka::Kafka;
use crate::kafka::configs::Configs;
use crate::system::{Millis, now};
use kube::ResourceExt;
use redrive::api::{DeletionPolicy, ORPHAN, ShareGroupDLQ};
use redrive::kafka::config::TOPIC_NAME;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Round {
    pub started_at: Millis,
    /// The objects at the start of the round.
    pub initial: Vec<ShareGroupDLQ>,
    /// The initial objects and every version of any object since.
    pub versions: Vec<ShareGroupDLQ>,
    /// The group configs at the start of the round.
    group_configs: BTreeMap<String, Configs>,
}

impl Round {
    pub fn begin(api: &ApiServer, kafka: &Kafka) -> Self {
        let initial: Vec<_> = api.queues.objects.values().cloned().collect();
        Self {
            started_at: now(),
            versions: initial.clone(),
            initial,
            group_configs: kafka.group_configs.clone(),
        }
    }

    pub fn versions_of(&self, object: &ShareGroupDLQ) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.versions
            .iter()
            .filter(|version| version.metadata.uid == object.metadata.uid)
    }

    /// Returns the objects that existed for the whole round, which no operator can have missed.
    pub fn persistent_objects(&self) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.initial
            .iter()
            .filter(|object| !self.versions_of(object).any(is_deleted))
    }

    /// Returns whether no other object used the same group or topic during the round.
    pub fn had_no_overlap(&self, object: &ShareGroupDLQ) -> bool {
        let mut others = self
            .versions
            .iter()
            .filter(|other| other.metadata.uid != object.metadata.uid);
        others.all(|other| {
            other.spec.group_id != object.spec.group_id && topic_of(other) != topic_of(object)
        })
    }

    /// Returns the groups whose dead-letter topic was `topic` at the start of the round.
    pub fn groups_using(&self, topic: &str) -> impl Iterator<Item = &String> {
        let uses_topic = move |configs: &Configs| {
            configs
                .get(TOPIC_NAME)
                .is_some_and(|target| target == topic)
        };
        self.group_configs
            .iter()
            .filter(move |(_, configs)| uses_topic(configs))
            .map(|(group, _)| group)
    }
}

/// Returns whether deleting the object also deletes its topic.
pub fn deletes_topic(object: &ShareGroupDLQ) -> bool {
    object.spec.deletion_policy == DeletionPolicy::Delete
        && !object.annotations().contains_key(ORPHAN)
}
