//! A dead-letter topic that is made and changed by way of a Strimzi KafkaTopic alone.
//!
//! What differs in Kafka while the KafkaTopic is right is the topic operator's to mend: a change from here would be undone by
//! it, and the other way round, without end.

mod topic_operator;

use super::config_values::{changes, listed};
use super::topic::{
    absent, in_order, is_consent, lack, may_change, not_adopted, overdue, partitions, replication, ruled, ruler,
    unchangeable, unreadable, unwilling, wanted, was_in_order,
};
use super::{Action, Finding, Reason, limits, losses};
use crate::api::{CreatePolicy, ShareGroupDLQ, StrimziCluster, conditions};
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::controllers::share_group_dlq::strimzi::client::{KafkaTopicError, Resource};
use crate::controllers::share_group_dlq::strimzi::kafka_topic::{Declaration, KafkaTopic, is_of, name_for};
use crate::kafka::admin::{ConfigChange, ConfigEntry, ConfigSource, Configs, Topic, TopicLookup};
use crate::kafka::config;
use kube::ResourceExt;
use std::collections::BTreeMap;

/// All that the rules look at.
struct Scene<'a> {
    object: &'a ShareGroupDLQ,
    observed: &'a Observed,
    seen: &'a Seen,
    cluster: &'a StrimziCluster,
    version: &'static str,
}

/// The finding on the topic, and what is to be written of its KafkaTopic.
pub fn judge(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> (Finding, Vec<Action>) {
    let Some(cluster) = &object.spec.kafka.strimzi_cluster else { return (without_cluster(), vec![]) };
    match &seen.kafka_topic {
        None => (not_served(), vec![]),
        Some(Err(error)) => (untold(error), vec![]),
        Some(Ok(Resource::NotServed)) => (not_served(), vec![]),
        Some(Ok(Resource::Absent { version })) => Scene { object, observed, seen, cluster, version }.absent(),
        Some(Ok(Resource::Found { version, topic })) => Scene { object, observed, seen, cluster, version }.found(topic),
    }
}

/// What Redrive is to change by itself stays as it is where a topic operator has the topic: that would take it back.
pub fn unless_managed(seen: &Seen, (finding, actions): (Finding, Vec<Action>)) -> (Finding, Vec<Action>) {
    match &seen.managed_by {
        Some(name) if !actions.is_empty() => (managed(name, &actions), vec![]),
        _ => (finding, actions),
    }
}

fn managed(name: &str, actions: &[Action]) -> Finding {
    let lacks_consent =
        |action: &Action| matches!(action, Action::AlterTopic { changes, .. } if changes.iter().any(is_consent));
    let reason = match actions.iter().any(lacks_consent) {
        true => Reason::NotEnabledForGroups,
        false => Reason::AdoptionNotAllowed,
    };
    let message = format!(
        "{}, and is not changed: Strimzi's topic operator has it by KafkaTopic {name} and would take that back. Set \
         spec.topic.provisioner to KafkaTopic, with spec.topic.adopt true for a KafkaTopic that was here before",
        actions.iter().filter_map(lack).collect::<Vec<_>>().join(", ")
    );
    Finding::stuck(reason, message)
}

/// What can't be changed keeps the KafkaTopic from being written: then that may also be what loses dead letters.
fn first_of(obstacle: Finding, differing: &[ConfigChange]) -> Finding {
    if !differing.iter().any(is_consent) {
        return obstacle;
    }
    let message = format!(
        "the topic does not take dead letters: {} is not true. It is set once this is mended: {}",
        config::CONSENT,
        obstacle.message
    );
    Finding { reason: Reason::NotEnabledForGroups, message, ..obstacle }
}

fn without_cluster() -> Finding {
    let message = "spec.topic.provisioner: KafkaTopic needs spec.kafka.strimziCluster, to know the Kafka cluster whose topic \
                   operator is to make the topic. Name it there, or set spec.topic.provisioner to Admin";
    Finding::stuck(Reason::InvalidConfig, message)
}

fn not_served() -> Finding {
    let message = "the API server knows no KafkaTopic (kafka.strimzi.io), neither v1 nor v1beta2. Install Strimzi's CRDs and \
                   its Topic Operator, or set spec.topic.provisioner to Admin";
    Finding::stuck(Reason::TopicOperatorSilent, message)
}

fn untold(error: &KafkaTopicError) -> Finding {
    match error {
        KafkaTopicError::GetLeave { .. } => Finding::stuck(Reason::NotAuthorized, error.to_string()),
        _ => Finding::waiting(Reason::TopicOperatorSilent, format!("{error}. It is tried again by itself")),
    }
}

impl Scene<'_> {
    /// There is no KafkaTopic.
    fn absent(&self) -> (Finding, Vec<Action>) {
        let name = &self.seen.topic_name;
        let never = self.object.spec.topic.create == CreatePolicy::Never;
        let topic = match &self.seen.topic {
            TopicLookup::Found(topic) => topic,
            _ if never => return (absent(name), vec![]),
            _ => {
                let unwilling = unwilling(self.object, self.seen);
                let make = || self.write(Reason::Creating, self.first(None, String::new()));
                return unwilling.map_or_else(make, |finding| (finding, vec![]));
            }
        };
        let configs = match self.fit(topic) {
            Ok(configs) => configs,
            Err(obstacle) => return (obstacle, vec![]),
        };
        let (differing, growth) = self.missing_of(topic, configs);
        if differing.is_empty() && growth.is_none() {
            return (in_order(self.object, self.observed, self.seen, topic), vec![]);
        }
        if never || !may_change(self.object, self.observed, self.seen, topic) {
            let refused = || not_adopted(self.observed, name, &differing, growth);
            let obstacle = if never { Some(unmade(name)) } else { refused() };
            return (obstacle.unwrap_or_else(|| unmade(name)), vec![]);
        }
        self.write(Reason::Changing, self.first(Some(configs), told(&differing, growth)))
    }

    fn found(&self, of: &KafkaTopic) -> (Finding, Vec<Action>) {
        if of.deleted.is_some() {
            return (topic_operator::going(self.observed.now, of), vec![]);
        }
        if !of.is_ours && (!is_of(of, self.cluster) || of.topic != self.seen.topic_name) {
            return (self.of_others(of), vec![]);
        }
        let topic = self.seen.topic.found();
        let configs = match topic.map(|topic| self.fit(topic)).transpose() {
            Ok(configs) => configs,
            Err(obstacle) => return (obstacle, vec![]),
        };
        let wanted = self.declared(of);
        if !wanted.changes.is_empty() {
            return match self.may_write(of) {
                true => self.write(Reason::Changing, wanted),
                false => (self.not_adopted(of, &wanted), vec![]),
            };
        }
        if let Some(policy) = of.config.get(config::CLEANUP).filter(|policy| config::compacts(policy)) {
            return (self.compacted(of, policy), vec![]);
        }
        let behind = topic.zip(configs).is_none_or(|(topic, configs)| {
            let (differing, growth) = self.missing_of(topic, configs);
            !differing.is_empty() || growth.is_some()
        });
        let finding = topic_operator::says(self.object, self.observed.now, of, behind, topic.is_some());
        (finding.unwrap_or_else(|| self.in_order(topic)), vec![])
    }

    fn in_order(&self, topic: Option<&Topic>) -> Finding {
        topic.map_or_else(
            || absent(&self.seen.topic_name),
            |topic| in_order(self.object, self.observed, self.seen, topic),
        )
    }

    /// The topic's configs, unless no KafkaTopic can make it serve.
    fn fit(&self, topic: &Topic) -> Result<&Configs, Finding> {
        let Some(Ok(configs)) = &self.seen.topic_configs else { return Err(unreadable(&topic.name)) };
        let differing = changes(configs, wanted(self.object));
        // Where a KafkaTopic has another value, its topic operator is about to set it.
        let losses = losses::after(&differing, self.object, self.seen);
        if let Some((_, unfit)) = losses.iter().filter_map(losses::unfit).find(|(name, _)| !self.declares(name)) {
            return Err(unfit);
        }
        unchangeable(self.object, topic).map_or(Ok(configs), |obstacle| Err(first_of(obstacle, &differing)))
    }

    fn declares(&self, name: &str) -> bool {
        matches!(&self.seen.kafka_topic, Some(Ok(Resource::Found { topic, .. })) if topic.config.contains_key(name))
    }

    /// What the topic in Kafka lacks.
    fn missing_of(&self, topic: &Topic, configs: &Configs) -> (Vec<ConfigChange>, Option<i32>) {
        let growth = self.object.spec.topic.partitions.filter(|wanted| *wanted > partitions(topic));
        (changes(configs, wanted(self.object)), growth)
    }

    fn may_write(&self, of: &KafkaTopic) -> bool {
        let topic = self.seen.topic.found();
        let is_made = || topic.is_some_and(|topic| may_change(self.object, self.observed, self.seen, topic));
        of.is_ours || (ruler(self.observed).is_none() && (self.object.spec.topic.adopt || is_made()))
    }

    fn write(&self, reason: Reason, of: Declaration) -> (Finding, Vec<Action>) {
        let message = format!("KafkaTopic {} is being written for topic {}", of.name, of.topic);
        let actions = if self.observed.recent.topic { vec![] } else { vec![Action::ApplyKafkaTopic(Box::new(of))] };
        (Finding::waiting(reason, message), actions)
    }

    /// One to be made. Of a topic that is there it takes along what is set on it: the topic operator takes away what the
    /// KafkaTopic does not have.
    fn first(&self, existing: Option<&Configs>, changes: String) -> Declaration {
        let is_set = |entry: &ConfigEntry| entry.source == ConfigSource::Topic && !entry.is_default;
        let set = existing.into_iter().flat_map(|configs| &configs.0).filter(|(_, entry)| is_set(entry));
        let kept = set.filter_map(|(name, entry)| Some((name.clone(), entry.value.clone()?)));
        // A topic that is there keeps its limit.
        let room = limits::room(self.object, self.seen).filter(|_| self.seen.topic.found().is_none());
        let spec = &self.object.spec.topic;
        Declaration {
            version: self.version,
            name: name_for(&self.seen.topic_name),
            uid: None,
            owner: self.object.uid().unwrap_or_default(),
            is_ours: true,
            cluster: self.cluster.name.clone(),
            topic: self.seen.topic_name.clone(),
            partitions: spec.partitions,
            replicas: spec.replication_factor,
            config: self.config_over(kept.chain(room).collect()),
            changes,
            drift: false,
        }
    }

    /// The one that is there as it is to be. What it was given before stays, unless it has left the spec.
    fn declared(&self, of: &KafkaTopic) -> Declaration {
        let first = self.first(None, self.differing(of));
        let mut config = of.own_config.clone();
        overdue(self.object, self.seen).for_each(|name| drop(config.remove(name)));
        Declaration {
            name: of.name.clone(),
            uid: Some(of.uid.clone()),
            is_ours: of.is_ours,
            config: self.config_over(config),
            drift: was_in_order(self.object, self.observed, conditions::TOPIC_READY),
            ..first
        }
    }

    fn config_over(&self, mut config: BTreeMap<String, String>) -> BTreeMap<String, String> {
        config.extend(wanted(self.object).map(|(name, value)| (name.to_owned(), value.to_owned())));
        config
    }

    /// The configs that neither the KafkaTopic has nor the topic inherits.
    fn lacking(&self, of: &KafkaTopic) -> Vec<ConfigChange> {
        let source = ConfigSource::Topic;
        let entry = |value: &String| ConfigEntry { value: Some(value.clone()), is_default: false, source };
        let of_topic = self.seen.topic_configs.iter().flatten().flat_map(|configs| configs.0.clone());
        let mut configs: BTreeMap<_, _> = of_topic.filter(|(_, entry)| entry.is_default).collect();
        configs.extend(of.config.iter().map(|(name, value)| (name.clone(), entry(value))));
        changes(&Configs(configs), wanted(self.object))
    }

    /// What of the KafkaTopic is not as declared; empty if all is.
    fn differing(&self, of: &KafkaTopic) -> String {
        let spec = &self.object.spec.topic;
        let topic = self.seen.topic.found();
        let mut differing = vec![];
        let mut note = |differs: bool, text: String| differing.extend(differs.then_some(text));
        note(!is_of(of, self.cluster), format!("label strimzi.io/cluster={}", self.cluster.name));
        note(of.topic != self.seen.topic_name, format!("topicName={}", self.seen.topic_name));
        // What a KafkaTopic leaves out is as the topic has it.
        let replicas = topic.map(|topic| replication(self.object, topic));
        let numbers = [
            ("partitions", spec.partitions, of.partitions.or(topic.map(partitions))),
            ("replicas", spec.replication_factor, of.replicas.or(replicas)),
        ];
        for (field, wanted, is) in numbers {
            let Some(wanted) = wanted else { continue };
            note(is != Some(wanted), format!("{field}={wanted}"));
        }
        let mut changes = self.lacking(of);
        if self.may_write(of) {
            changes.extend(overdue(self.object, self.seen).map(ConfigChange::delete));
        }
        note(!changes.is_empty(), listed(&changes));
        differing.join(", ")
    }

    fn of_others(&self, of: &KafkaTopic) -> Finding {
        let cluster = of.cluster.as_deref().unwrap_or("none");
        let message = format!(
            "there is a KafkaTopic {} in this namespace already, for topic {} of Kafka cluster {cluster}. Make a ShareGroupDLQ \
             with another spec.topic.name. Leave that KafkaTopic: its topic would be deleted with it",
            of.name, of.topic
        );
        Finding::stuck(Reason::AdoptionNotAllowed, message)
    }

    /// Of one that others made: where it differs and may not be changed.
    fn not_adopted(&self, of: &KafkaTopic, wanted: &Declaration) -> Finding {
        if let Some(ruler) = ruler(self.observed) {
            return ruled(ruler, &of.topic, &wanted.changes);
        }
        let lacks_consent = self.lacking(of).iter().any(|change| change.name == config::CONSENT);
        let reason = if lacks_consent { Reason::NotEnabledForGroups } else { Reason::AdoptionNotAllowed };
        let way_out = match lacks_consent {
            true => format!("or set {}: true in its spec.config", config::CONSENT),
            false => "or leave that out of spec.topic".to_owned(),
        };
        let message = format!(
            "KafkaTopic {} was not made by Redrive and would have to be changed to: {}. Set spec.topic.adopt to true, {way_out}",
            of.name, wanted.changes
        );
        Finding::stuck(reason, message)
    }

    fn compacted(&self, of: &KafkaTopic, policy: &str) -> Finding {
        let message = format!(
            "KafkaTopic {} has {cleanup}: {policy}. Brokers can't write dead letters without a key to a compacted topic, they \
             would be lost. Set {cleanup}: delete in spec.topic.config (with spec.topic.adopt true for a KafkaTopic that was \
             here before), or in the KafkaTopic. Kafka then deletes all in the topic that is older than its retention.ms",
            of.name,
            cleanup = config::CLEANUP
        );
        Finding::stuck(Reason::CompactedTopic, message)
    }
}

fn unmade(name: &str) -> Finding {
    let message = format!(
        "topic {name} has no KafkaTopic and would have to be changed, but spec.topic.create is Never. Make a KafkaTopic for it, \
         or set spec.topic.create to Always and spec.topic.adopt to true"
    );
    Finding::stuck(Reason::AdoptionNotAllowed, message)
}

fn told(differing: &[ConfigChange], growth: Option<i32>) -> String {
    let growth = growth.map(|count| format!("partitions={count}"));
    let configs = (!differing.is_empty()).then(|| listed(differing));
    growth.into_iter().chain(configs).collect::<Vec<_>>().join(", ")
}
