//! What was declared since the last rest. Watches and requests may be late, so the operator may act on any of it.

use super::{is_deleted, topic_of};
use crate::simulation::api_server::ApiServer;
use crate::simulation::kafka::Kafka;
use crate::simulation::kafka::configs::Configs;
use crate::simulation::system::{Millis, now};
use kube::ResourceExt;
use redrive::api::{DeletionPolicy, ORPHAN, ShareGroupDLQ};
use redrive::kafka::config::TOPIC_NAME;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Round {
    pub began: Millis,
    /// The objects at its beginning.
    pub first: Vec<ShareGroupDLQ>,
    /// These, and each version of any object since.
    pub versions: Vec<ShareGroupDLQ>,
    /// At its beginning.
    group_configs: BTreeMap<String, Configs>,
}

impl Round {
    pub fn begin(api: &ApiServer, kafka: &Kafka) -> Self {
        let first: Vec<_> = api.queues.objects.values().cloned().collect();
        Self { began: now(), versions: first.clone(), first, group_configs: kafka.group_configs.clone() }
    }

    pub fn versions_of(&self, object: &ShareGroupDLQ) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.versions.iter().filter(|version| version.metadata.uid == object.metadata.uid)
    }

    /// The objects that were there all along: no operator can have missed them.
    pub fn lasting(&self) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.first.iter().filter(|object| !self.versions_of(object).any(is_deleted))
    }

    /// Whether no other object had its group or its topic.
    pub fn was_alone(&self, object: &ShareGroupDLQ) -> bool {
        let mut others = self.versions.iter().filter(|other| other.metadata.uid != object.metadata.uid);
        others.all(|other| other.spec.group_id != object.spec.group_id && topic_of(other) != topic_of(object))
    }

    /// The groups that sent their dead letters there at its beginning.
    pub fn senders_to(&self, topic: &str) -> impl Iterator<Item = &String> {
        let sends = move |configs: &Configs| configs.get(TOPIC_NAME).is_some_and(|to| to == topic);
        self.group_configs.iter().filter(move |(_, configs)| sends(configs)).map(|(group, _)| group)
    }
}

/// Whether its topic is to go with it.
pub fn removes(object: &ShareGroupDLQ) -> bool {
    object.spec.deletion_policy == DeletionPolicy::Delete && !object.annotations().contains_key(ORPHAN)
}
