//! What is true at rest: Kafka is as the last specs say, or a status gives a true reason why it is not.

use super::round::removes;
use super::user::MISTAKE;
use super::{Queues, beats, is_deleted, ready, topic_of};
use crate::simulation::kafka::configs::Resource;
use crate::simulation::system::tell;
use crate::simulation::world::World;
use kube::ResourceExt;
use redrive::api::{DeletionPolicy, ShareGroupDLQ, TopicOrigin};
use redrive::kafka::config::{CONSENT, COPY, TOPIC_NAME};
use redrive::kafka::topic_id_text;

/// Of what, its name, and the config's name.
type Key = (Resource, String, String);

impl World<Queues> {
    pub(super) fn check_rest(&self) {
        for object in self.api.queues.objects.values() {
            let (name, seen) =
                (object.name_any(), object.status.as_ref().and_then(|status| status.observed_generation));
            assert_eq!(seen, object.metadata.generation, "the last spec counts: that of {name} was not looked at");
            let is_held = !object.finalizers().is_empty();
            assert_eq!(
                is_held,
                object.spec.deletion_policy == DeletionPolicy::Delete,
                "the last spec counts: the finalizer of {name}"
            );
            if is_deleted(object) {
                assert!(object.spec.suspend && removes(object), "a deletion ends: {name} is still there");
            } else {
                self.status_is_true(object);
                self.is_as_declared(object);
                self.takes_back_configs(object);
            }
            tell(format!("END {} ({name})", ready(object).reason));
        }
        let is_gone = |object: &&ShareGroupDLQ| self.api.queues.objects.values().all(|of| of.uid() != object.uid());
        self.plot.round.first.iter().filter(is_gone).for_each(|object| self.leaves_nothing(object));
    }

    fn status_is_true(&self, object: &ShareGroupDLQ) {
        let (name, status) = (object.name_any(), object.status.as_ref().expect("it was looked at"));
        let topic = self.kafka.topics.get(&topic_of(object));
        let told = status.topic.as_ref().map(|told| (told.id.clone(), told.partitions));
        let real = topic.map(|topic| (Some(topic_id_text(topic.id)), Some(topic.partitions.len() as i32)));
        assert_eq!(told, real, "the status is true: id and partitions of the topic of {name}");
        let letters = topic.map(|topic| topic.partitions.iter().map(|log| log.end - log.start).sum::<i64>());
        let told = status.backlog.as_ref().map(|backlog| (backlog.messages, backlog.not_replayed));
        assert_eq!(told, letters.map(|all| (all, Some(all))), "the status is true: the backlog of {name}");
        let has_lost = self.api.queues.objects.values().any(|rival| beats(rival, object));
        assert_eq!(
            ready(object).reason == "ResourceConflict",
            has_lost,
            "the status is true: whether {name} has an older rival"
        );
        let is_true = match status.topic.as_ref().and_then(|told| told.origin).zip(topic) {
            Some((TopicOrigin::Created, topic)) => self.may_claim(topic),
            Some((TopicOrigin::Adopted, topic)) => self.may_have_adopted(topic),
            _ => true,
        };
        assert!(is_true, "the status is true: the origin of the topic of {name}");
    }

    fn is_as_declared(&self, object: &ShareGroupDLQ) {
        let (name, reason, lacks) = (object.name_any(), &ready(object).reason, self.lacks(object));
        let holds = match reason.as_str() {
            _ if is_ready(object) => lacks.is_empty(),
            "ResourceConflict" => true,
            _ => (!lacks.is_empty() || self.has_leftovers(object)) && self.excuses(reason, object),
        };
        assert!(holds, "the last spec counts: {name} says {reason}, and Kafka lacks {lacks:?}");
    }

    fn lacks(&self, object: &ShareGroupDLQ) -> Vec<String> {
        let differs = |((kind, of, name), value): &(Key, String)| self.kafka.config(*kind, of, name) != Some(value);
        let configs = declared(object)
            .into_iter()
            .filter(differs)
            .map(|((_, of, name), value)| format!("{name}={value} on {of}"));
        let partitions = object.spec.topic.partitions.filter(|wanted| *wanted != self.partitions(object));
        configs.chain(partitions.map(|wanted| format!("{wanted} partitions"))).collect()
    }

    /// Whether a config that its status has as set has left the spec, and not yet Kafka.
    fn has_leftovers(&self, object: &ShareGroupDLQ) -> bool {
        let (spec, status) = (&object.spec, object.status.as_ref().expect("it was looked at"));
        let mut of_group = status.group_configs.iter().filter(|name| !spec.group_config.contains_key(*name));
        let mut of_topic =
            status.topic.iter().flat_map(|topic| &topic.configs).filter(|name| !spec.topic.config.contains_key(*name));
        of_group.any(|name| self.is_set(Resource::Group, &spec.group_id, name))
            || of_topic.any(|name| self.is_set(Resource::Topic, &topic_of(object), name))
    }

    fn is_set(&self, kind: Resource, of: &str, name: &str) -> bool {
        self.kafka.configs(kind, of).is_ok_and(|configs| configs.contains_key(name))
    }

    fn partitions(&self, object: &ShareGroupDLQ) -> i32 {
        self.kafka.topics.get(&topic_of(object)).map_or(0, |topic| topic.partitions.len() as i32)
    }

    fn excuses(&self, reason: &str, object: &ShareGroupDLQ) -> bool {
        let (spec, topic) = (&object.spec, self.kafka.topics.get(&topic_of(object)));
        let shares =
            |other: &ShareGroupDLQ| other.spec.group_id != spec.group_id && topic_of(other) == topic_of(object);
        match reason {
            "Suspended" => spec.suspend,
            "InvalidConfig" => spec.group_config.values().any(|value| value == MISTAKE),
            "TopicMissing" | "CreationNotAllowed" => topic.is_none() && !self.may_create(object),
            "PartitionDecreaseNotSupported" => {
                spec.topic.partitions.is_some_and(|wanted| wanted < self.partitions(object))
            }
            "AdoptionNotAllowed" | "NotEnabledForGroups" => {
                !self.may_alter(object) || self.api.queues.objects.values().any(shares)
            }
            _ => false,
        }
    }

    fn may_alter(&self, object: &ShareGroupDLQ) -> bool {
        object.spec.topic.adopt || self.kafka.topics.get(&topic_of(object)).is_none_or(|topic| self.must_claim(topic))
    }

    /// Those that a status has told as set. A request that is held up may set one again when it is forgotten.
    fn takes_back_configs(&self, object: &ShareGroupDLQ) {
        let round = &self.plot.round;
        if !is_ready(object) || !round.was_alone(object) || self.network.last_held_up >= round.began {
            return;
        }
        let wanted = declared(object);
        let before = round.versions_of(object).filter(|version| is_ready(version));
        let before = before.flat_map(|version| {
            let has_topic = self.may_alter(version) && self.may_alter(object);
            declared(version).into_iter().map(|(key, _)| key).filter(move |key| key.0 == Resource::Group || has_topic)
        });
        for (kind, of, name) in before.filter(|key| wanted.iter().all(|(wanted, _)| wanted != key)) {
            let is_set = self.is_set(kind, &of, &name);
            assert!(!is_set, "the last spec counts: {name} has left it, and is still set on {of}");
        }
    }

    /// `object`: as it was at the rest before it went.
    fn leaves_nothing(&self, object: &ShareGroupDLQ) {
        let (round, name, group) = (&self.plot.round, topic_of(object), &object.spec.group_id);
        let is_to_remove = is_ready(object) && object.retained_by().is_none() && round.versions_of(object).all(removes);
        if !is_to_remove || !round.was_alone(object) || self.network.last_held_up >= round.began {
            return;
        }
        let target = self.kafka.config(Resource::Group, group, TOPIC_NAME);
        assert_ne!(target, Some(name.as_str()), "a deletion ends: {group} still sends its dead letters there");
        let is_left = self.kafka.topics.get(&name).is_some_and(|topic| self.must_claim(topic));
        assert!(!is_left || round.senders_to(&name).any(|sender| sender != group), "a deletion ends: {name} is left");
        tell(format!("END Removed ({})", object.name_any()));
    }
}

/// For the spec that it has.
fn is_ready(object: &ShareGroupDLQ) -> bool {
    let is_current = object.status.as_ref().is_some_and(|of| of.observed_generation == object.metadata.generation);
    is_current && ready(object).status == "True"
}

fn declared(object: &ShareGroupDLQ) -> Vec<(Key, String)> {
    let (spec, topic) = (&object.spec, topic_of(object));
    let of_topic = spec.topic.config.clone().into_iter().chain([(CONSENT.into(), "true".into())]);
    let pointing = [(TOPIC_NAME.into(), topic.clone()), (COPY.into(), spec.copy_records.to_string())];
    let of_group = spec.group_config.clone().into_iter().chain(pointing);
    let of_topic = of_topic.map(|(name, value)| ((Resource::Topic, topic.clone(), name), value));
    of_topic.chain(of_group.map(|(name, value)| ((Resource::Group, spec.group_id.clone(), name), value))).collect()
}
