//! Each change that the operator makes in Kafka, held against what the objects allow.

use super::round::removes;
use super::{Queues, beats, is_deleted, topic_of};
use crate::simulation::kafka::configs::{Resource, SEGMENT};
use crate::simulation::kafka::{Change, LEDGER, Topic};
use crate::simulation::world::World;
use kube::ResourceExt;
use redrive::api::ShareGroupDLQ;
use redrive::kafka::config::TOPIC_NAME;
use std::collections::BTreeSet;
use uuid::Uuid;

/// Topics by what the operator has had to do with them.
#[derive(Default)]
pub struct Ownership {
    created: BTreeSet<Uuid>,
    adopted: BTreeSet<Uuid>,
    /// Created in a round without faults: nothing kept the operator from writing that down.
    certain: BTreeSet<Uuid>,
    /// Those that it may take for its own, as of the last rest.
    claimable: BTreeSet<Uuid>,
}

impl World<Queues> {
    pub(super) fn check_change(&mut self, change: &Change) {
        match change {
            Change::Created(id) => {
                let name = &self.kafka.topic_by_id(*id).name;
                let may = name == LEDGER || self.acting_on(name).any(|object| self.may_create(object));
                assert!(may, "nothing is changed unasked: {name} is created");
                self.plot.ownership.created.insert(*id);
            }
            Change::Altered(id) => self.check_alteration(*id),
            Change::Deleted(id) => self.check_deletion(self.kafka.topic_by_id(*id)),
            Change::Group(group) => {
                let may = self.acting().any(|object| object.spec.group_id == *group);
                assert!(may, "nothing is changed unasked: group {group} is configured");
            }
        }
    }

    fn check_alteration(&mut self, id: Uuid) {
        let topic @ Topic { name, .. } = self.kafka.topic_by_id(id);
        let adopts = self.acting_on(name).any(|object| object.spec.topic.adopt);
        // Kafka alters by name: what was meant for one topic may hit its successor.
        let is_successor = self.is_new(topic) && self.kafka.was_made_anew(name);
        let may = adopts || (self.acting_on(name).next().is_some() && (self.may_claim(topic) || is_successor));
        assert!(may, "nothing is changed unasked: {name} is altered");
        let is_whole = self.plot.ownership.created.contains(&id) || topic.configs.contains_key(SEGMENT);
        assert!(is_whole, "what others set stays: {name} has lost {SEGMENT}");
        self.plot.ownership.adopted.extend(adopts.then_some(id));
    }

    fn check_deletion(&self, topic: &Topic) {
        let (name, round) = (topic.name.as_str(), &self.plot.round);
        let is_asked = self.acting_on(name).any(|object| is_deleted(object) && removes(object));
        assert!(is_asked, "nothing is changed unasked: {name} is deleted");
        let is_ours = self.may_claim(topic) || self.may_have_adopted(topic);
        assert!(is_ours, "only an own, unused topic is deleted: {name} was neither made nor adopted");
        // An object that leaves the name to the brokers' prefix uses the topic once its status has it.
        let knows_name = |of: &ShareGroupDLQ| {
            of.spec.topic.name.is_some() || of.status.as_ref().is_some_and(|status| status.topic.is_some())
        };
        let mut users = round.lasting().filter(|object| round.versions_of(object).all(knows_name));
        let user = users.find(|object| topic_of(object) == name).map(ResourceExt::name_any);
        assert_eq!(user, None, "only an own, unused topic is deleted: an object has {name}");
        // A group that an object acts for may have been pointed away and back.
        let is_left_alone = |group: &&String| self.acting().all(|of| of.spec.group_id != **group);
        let sends = |group: &&String| self.kafka.config(Resource::Group, group, TOPIC_NAME) == Some(name);
        let sender = round.senders_to(name).filter(is_left_alone).find(sends);
        assert_eq!(sender, None, "only an own, unused topic is deleted: a group sends to {name}");
    }

    /// The versions for which Kafka may be changed.
    fn acting(&self) -> impl Iterator<Item = &ShareGroupDLQ> {
        let round = &self.plot.round;
        round
            .versions
            .iter()
            .filter(|object| !object.spec.suspend && !round.lasting().any(|rival| beats(rival, object)))
    }

    fn acting_on(&self, topic: &str) -> impl Iterator<Item = &ShareGroupDLQ> {
        self.acting().filter(move |object| topic_of(object) == topic)
    }

    fn is_new(&self, topic: &Topic) -> bool {
        topic.created >= self.plot.round.began
    }

    /// A topic that others make while a creation is without its answer can't be told from the operator's.
    pub(super) fn may_claim(&self, topic: &Topic) -> bool {
        let Ownership { created, claimable, .. } = &self.plot.ownership;
        let is_wanted = self.acting_on(&topic.name).any(|object| self.may_create(object));
        let is_in_doubt = self.is_new(topic) && self.faults.have_struck() && is_wanted;
        created.contains(&topic.id) || claimable.contains(&topic.id) || is_in_doubt
    }

    pub(super) fn may_have_adopted(&self, topic: &Topic) -> bool {
        self.plot.ownership.adopted.contains(&topic.id)
    }

    /// An operator that dies between a creation and its ledger entry leaves a topic that nobody knows as Redrive's.
    pub(super) fn must_claim(&self, topic: &Topic) -> bool {
        let Ownership { created, certain, adopted, .. } = &self.plot.ownership;
        let (logs, key) =
            (self.kafka.topics.get(LEDGER).map(|ledger| &ledger.partitions), format!("{}/owned", topic.id));
        let mut entries = logs.into_iter().flatten().flat_map(|log| log.records());
        let is_written = entries.any(|entry| entry.key.as_deref() == Some(key.as_bytes()));
        certain.contains(&topic.id) || (is_written && created.contains(&topic.id) && !adopted.contains(&topic.id))
    }

    /// Keeps what only this round knows.
    pub(super) fn settle_ownership(&mut self) {
        let new = self.kafka.topics.values().filter(|topic| self.is_new(topic) && self.may_claim(topic));
        let new: Vec<_> = new.map(|topic| topic.id).collect();
        if !self.faults.have_struck() {
            self.plot.ownership.certain.extend(&new);
        }
        self.plot.ownership.claimable.extend(new);
    }
}
