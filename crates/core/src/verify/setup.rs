//! Finds the *obstacles* that keep a ShareGroupDLQ from being set up, and so from being Ready. The
//! operator's plan and `check -f` both apply these rules. Pure.

pub mod config_validation;
pub mod config_values;
pub mod existing_topic;

use super::Statement;
use crate::api::{CreatePolicy, DlqReason as Reason, ShareGroupDLQ};
use crate::kafka::admin::{ConfigChange, NewTopic, shell_quote};
use crate::kafka::config;
use crate::queue::loss::{
    self, Loss, LossCause, LossInputs, MIN_SHARE_VERSION, auto_create_disabled, create_command,
};

/// A queue, and the state of Kafka with the topic that its group would be given.
pub struct Setup<'a> {
    pub object: &'a ShareGroupDLQ,
    pub kafka: LossInputs<'a>,
}

impl Setup<'_> {
    /// Returns the losses that would remain after applying `changes` to the topic and pointing the
    /// group at it.
    pub fn losses_after(&self, changes: &[ConfigChange]) -> Vec<Loss> {
        let configs = self.kafka.configs.cloned().unwrap_or_default();
        loss::losses(&LossInputs {
            configs: Some(&configs.with_changes(changes)),
            ..self.kafka
        })
    }

    /// Returns the loss with this cause, given the topic's current configs.
    pub fn loss(&self, cause: LossCause) -> Option<Loss> {
        let mut losses = self.losses_after(&[]).into_iter();
        losses.find(|loss| loss.cause == cause)
    }

    pub fn unsupported(&self, max_share_version: i16) -> Option<Statement> {
        let loss = self.loss(LossCause::ShareVersionTooLow)?;
        if max_share_version < MIN_SHARE_VERSION {
            return Some(kafka_too_old());
        }
        Some(Statement::new(Reason::ShareVersionTooLow, loss.to_string()))
    }

    /// Finds a mistake in `spec.topic` that matters whether or not the topic exists. `was_source`
    /// stands in for the group's sources while ACLs hide them.
    pub fn wrong_topic(&self, required_prefix: &str, was_source: bool) -> Option<Statement> {
        self.wrong_prefix(required_prefix)
            .or_else(|| self.same_as_source(was_source))
            .or_else(|| config_validation::check_topic_configs(self))
    }

    /// Brokers drop dead letters for a topic that lacks their prefix. If they have none, the
    /// operator's prefix applies.
    fn wrong_prefix(&self, prefix: &str) -> Option<Statement> {
        let name = self.kafka.topic_name;
        let remedy = "replace this ShareGroupDLQ with one that has another spec.topic.name";
        let message = match self.loss(LossCause::PrefixMismatch) {
            Some(loss) => format!(
                "{loss}: {remedy}. If the brokers' prefix was changed by mistake, restore it instead"
            ),
            None if name.starts_with(prefix) => return None,
            None => format!(
                "topic name {name} does not begin with {prefix:?}, the operator's \
                 --required-prefix, so Redrive will not manage it. Use a name such as \
                 {prefix}{name}: {remedy}"
            ),
        };
        Some(Statement::new(Reason::PrefixMismatch, message))
    }

    /// A group that reads its own dead-letter topic would produce dead letters forever.
    fn same_as_source(&self, was_source: bool) -> Option<Statement> {
        let (name, group) = (self.kafka.topic_name, shell_quote(self.kafka.group));
        (was_source || self.kafka.sources.contains(name)).then(|| {
            let message = format!(
                "group {group} reads its own dead-letter topic {name}, so failing messages would \
                 loop forever. Delete this ShareGroupDLQ and create one with another \
                 spec.topic.name, or stop the group from reading {name} and delete its offsets: \
                 kafka-share-groups.sh --bootstrap-server ... --delete-offsets --group {group} \
                 --topic {name}"
            );
            Statement::new(Reason::SameAsSource, message)
        })
    }

    /// Says why a missing topic may not be created.
    pub fn uncreatable(&self) -> Option<Statement> {
        let name = self.kafka.topic_name;
        let problem = match self.object.spec.topic.create {
            CreatePolicy::Always => return None,
            CreatePolicy::Never => return Some(topic_missing(name)),
            CreatePolicy::FollowBroker => auto_create_disabled(self.kafka.brokers)?,
        };
        let message = format!(
            "topic {name} does not exist and {problem}. Set spec.topic.create to Always, or create \
             it: {}",
            create_command(name)
        );
        Some(Statement::new(Reason::CreationNotAllowed, message))
    }
}

pub fn kafka_too_old() -> Statement {
    let message = "a ShareGroupDLQ needs Kafka 4.4 or newer on every broker. Upgrade Kafka, or \
                   use a ConsumerGroupDLQ if the application writes its own dead letters";
    Statement::new(Reason::ShareVersionTooLow, message)
}

pub fn invalid_name(name: &str) -> Statement {
    let message = format!(
        "{name:?} is not a valid topic name: use at most 249 letters, digits, '.', '_' and '-'. \
         The name is derived from spec.groupId, so check that this exactly matches the consumers' \
         group.id. Set spec.topic.name only if it does"
    );
    Statement::new(Reason::InvalidTopicName, message)
}

pub fn topic_missing(name: &str) -> Statement {
    let message = format!(
        "topic {name} does not exist. Create it: {}",
        create_command(name)
    );
    Statement::new(Reason::TopicMissing, message)
}

/// Returns the configs that the topic must have: those in the spec, plus the one that enables it
/// for dead letters.
pub fn desired_configs(object: &ShareGroupDLQ) -> impl Iterator<Item = (&str, &str)> {
    config_values::valid_entries(&object.spec.topic.config).chain([(config::DLQ_ENABLED, "true")])
}

/// Returns the topic with only what the spec asks for.
pub fn declared_topic(object: &ShareGroupDLQ, name: &str) -> NewTopic {
    let spec = &object.spec.topic;
    NewTopic {
        name: name.into(),
        partitions: spec.partitions,
        replication_factor: spec
            .replication_factor
            .and_then(|factor| i16::try_from(factor).ok()),
        configs: desired_configs(object)
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
    }
}
