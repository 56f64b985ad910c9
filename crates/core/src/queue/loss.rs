//! Detects conditions under which brokers drop dead letters. They archive the message anyway and
//! only log the failure.
//!
//! [`losses`] holds the rules and does no I/O. [`dead_letter_losses`] reads its inputs from Kafka.

mod acls;
mod observe;
mod settings;
#[cfg(test)]
mod tests;

pub use acls::BrokerAcls;
pub use observe::{BrokerState, dead_letter_losses, losses_with_broker_state, read_broker_state};
pub use settings::{
    BrokerPrincipal, BrokerSettings, auto_create_disabled, broker_settings, format_brokers,
    longest_prefix,
};

use crate::kafka::admin::shell_quote;
use crate::kafka::admin::{AclOperation, Configs, TopicLookup};
use crate::kafka::config::{self, CLEANUP, DLQ_ENABLED, MAX_MESSAGE, MIN_IN_SYNC, PREFIX};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The first `share.version` that supports dead letters.
pub const MIN_SHARE_VERSION: i16 = 2;
/// The size of the smallest dead letter without the group and source topic names: six headers, the
/// record and its record batch.
const MIN_DEAD_LETTER_BYTES: usize = 234;

/// The Kafka state that determines whether a group's dead letters are written.
#[derive(Clone, Copy, Debug)]
pub struct LossInputs<'a> {
    pub share_version: i16,
    pub brokers: &'a BTreeMap<i32, BrokerSettings>,
    /// The ACLs of the principals that the brokers may be using.
    pub acls: &'a BrokerAcls,
    pub group: &'a str,
    /// The topics that the group reads, as far as they are known.
    pub sources: &'a BTreeSet<String>,
    /// Empty if the group has no dead-letter topic.
    pub topic_name: &'a str,
    pub topic: &'a TopicLookup,
    /// The topic's configs, if they could be read.
    pub configs: Option<&'a Configs>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LossCause {
    ShareVersionTooLow,
    /// The group names no dead-letter topic.
    NoTopic,
    InvalidName,
    PrefixMismatch,
    /// The topic does not exist, and brokers would not auto-create a usable one.
    TopicMissing,
    NotDlqEnabled,
    Compacted,
    SizeLimitTooSmall,
    /// ACLs do not allow the brokers to write to the topic.
    WriteDenied,
    BelowMinInSync,
    NoLeader,
}

/// One reason that dead letters are dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub cause: LossCause,
    /// The cause, as a clause in the present tense.
    pub description: String,
    /// The remedy, as a sentence that may end in a command.
    pub remedy: String,
}

impl Loss {
    /// Returns whether brokers retry, for about 30 seconds, before they drop the dead letter.
    pub fn is_retried(&self) -> bool {
        self.cause == LossCause::NoLeader
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: dead letters are lost. {}",
            self.description, self.remedy
        )
    }
}

/// Returns every reason that brokers drop the group's dead letters, in the order in which to fix
/// them.
pub fn losses(inputs: &LossInputs<'_>) -> Vec<Loss> {
    if inputs.topic_name.is_empty() {
        return inputs
            .share_version()
            .into_iter()
            .chain([inputs.no_topic()])
            .collect();
    }
    let checks = [
        inputs.share_version(),
        inputs.invalid_name(),
        inputs.prefix(),
        inputs.missing(),
        inputs.not_dlq_enabled(),
        inputs.compacted(),
        inputs.too_small(),
        inputs.write_denied(),
        inputs.below_min_in_sync(),
        inputs.no_leader(),
    ];
    checks.into_iter().flatten().collect()
}

impl LossInputs<'_> {
    fn share_version(&self) -> Option<Loss> {
        let command = format!(
            "kafka-features.sh --bootstrap-server ... upgrade --feature \
             share.version={MIN_SHARE_VERSION}"
        );
        let remedy = if self.is_strimzi() {
            format!(
                "Strimzi does not raise it on an upgrade, and has no field for it. Run this in a \
                 broker's pod: bin/{command}"
            )
        } else {
            format!("Raise it: {command}")
        };
        (self.share_version < MIN_SHARE_VERSION).then(|| Loss {
            cause: LossCause::ShareVersionTooLow,
            description: format!(
                "share.version is {}, below {MIN_SHARE_VERSION}",
                self.share_version
            ),
            remedy,
        })
    }

    fn is_strimzi(&self) -> bool {
        self.brokers.values().any(BrokerSettings::is_strimzi)
    }

    fn no_topic(&self) -> Loss {
        let description = format!("group {} has no dead-letter topic", self.group);
        Loss {
            cause: LossCause::NoTopic,
            description,
            remedy: "Create a ShareGroupDLQ for the group".into(),
        }
    }

    fn invalid_name(&self) -> Option<Loss> {
        (*self.topic == TopicLookup::Invalid).then(|| Loss {
            cause: LossCause::InvalidName,
            description: format!("{:?} is not a valid topic name", self.topic_name),
            remedy: "Use a name of at most 249 letters, digits, '.', '_' and '-'".into(),
        })
    }

    fn prefix(&self) -> Option<Loss> {
        let name = self.topic_name;
        let prefixes = self.brokers.values().map(|broker| &broker.prefix);
        let prefix = prefixes
            .filter(|prefix| !name.starts_with(*prefix))
            .max_by_key(|prefix| prefix.len())?;
        let brokers = format_brokers(self.brokers, |broker| broker.prefix == *prefix)?;
        Some(Loss {
            cause: LossCause::PrefixMismatch,
            description: format!(
                "topic name {name} does not begin with {prefix:?}, the {PREFIX} of {brokers}"
            ),
            remedy: format!("Give the group a dead-letter topic such as {prefix}{name}"),
        })
    }

    fn missing(&self) -> Option<Loss> {
        if *self.topic != TopicLookup::Missing {
            return None;
        }
        let name = self.topic_name;
        Some(Loss {
            cause: LossCause::TopicMissing,
            description: format!(
                "the dead-letter topic {name} is missing, and {}",
                self.auto_create_problem()?
            ),
            remedy: format!("Create it: {}", create_command(name)),
        })
    }

    fn auto_create_problem(&self) -> Option<String> {
        if let Some(problem) = auto_create_disabled(self.brokers) {
            return Some(problem);
        }
        if let Some(brokers) = format_brokers(self.brokers, |broker| broker.compacts) {
            return Some(format!(
                "{brokers} would create it as a compacted topic (log.cleanup.policy)"
            ));
        }
        if self
            .brokers
            .values()
            .any(|broker| broker.default_replication_factor > self.brokers.len())
        {
            return Some("there are fewer brokers than default.replication.factor".into());
        }
        let principals =
            self.acls
                .denied_principals(AclOperation::Create, self.topic_name, self.brokers)?;
        Some(format!(
            "the brokers ({}) are not allowed to create it",
            principals.join(" or ")
        ))
    }

    fn not_dlq_enabled(&self) -> Option<Loss> {
        (!self.configs?.is_true(DLQ_ENABLED)).then(|| Loss {
            cause: LossCause::NotDlqEnabled,
            description: format!(
                "topic {} does not accept dead letters ({DLQ_ENABLED} is not true)",
                self.topic_name
            ),
            remedy: format!("Set it: {}", self.alter_command(DLQ_ENABLED, "true")),
        })
    }

    fn compacted(&self) -> Option<Loss> {
        config::compacts(self.configs?.value(CLEANUP)?).then(|| Loss {
            cause: LossCause::Compacted,
            description: format!(
                "topic {} is compacted and rejects dead letters without a key",
                self.topic_name
            ),
            remedy: format!(
                "If records older than its retention.ms may be deleted, turn off compaction: {}",
                self.alter_command(CLEANUP, "delete")
            ),
        })
    }

    fn too_small(&self) -> Option<Loss> {
        let limit = self.configs?.number(MAX_MESSAGE)?;
        let needed = MIN_DEAD_LETTER_BYTES
            + self.group.len()
            + self.sources.iter().map(String::len).max().unwrap_or(0);
        (usize::try_from(limit).unwrap_or(0) < needed).then(|| Loss {
            cause: LossCause::SizeLimitTooSmall,
            description: format!(
                "topic {} has {MAX_MESSAGE}: {limit}, too small even without an embedded payload",
                self.topic_name
            ),
            remedy: format!("Raise it: {}", self.alter_command(MAX_MESSAGE, "1048588")),
        })
    }

    fn write_denied(&self) -> Option<Loss> {
        let name = self.topic_name;
        let principals = self
            .acls
            .denied_principals(AclOperation::Write, name, self.brokers)?;
        Some(Loss {
            cause: LossCause::WriteDenied,
            description: format!(
                "the brokers are not allowed to write to {name} if they authenticate as {} (as \
                 the cluster's ACLs suggest) and are not super users",
                principals.join(" or ")
            ),
            remedy: format!(
                "Grant Write, and check that no ACL denies it: {}",
                grant_command(&principals, name)
            ),
        })
    }

    /// A partition without a leader can have no in-sync replica either, but brokers retry for it.
    fn below_min_in_sync(&self) -> Option<Loss> {
        let needed = usize::try_from(self.configs?.number(MIN_IN_SYNC)?).ok()?;
        let partitions = self.topic.found()?.format_partitions(|partition| {
            partition.leader.is_some() && partition.is_under_min_isr(needed)
        })?;
        let problem = format!("fewer in-sync replicas than {MIN_IN_SYNC} ({needed})");
        Some(self.broker_outage(LossCause::BelowMinInSync, &partitions, &problem))
    }

    fn no_leader(&self) -> Option<Loss> {
        let partitions = self
            .topic
            .found()?
            .format_partitions(|partition| partition.leader.is_none())?;
        Some(self.broker_outage(LossCause::NoLeader, &partitions, "no leader"))
    }

    fn broker_outage(&self, cause: LossCause, partitions: &str, problem: &str) -> Loss {
        let description = format!(
            "partitions {partitions} of {} have {problem}",
            self.topic_name
        );
        Loss {
            cause,
            description,
            remedy: "Restore the missing brokers".into(),
        }
    }

    /// Strimzi's Topic Operator reverts a config that the topic's KafkaTopic does not have.
    fn alter_command(&self, name: &str, value: &str) -> String {
        let topic = self.topic_name;
        let command = format!(
            "kafka-configs.sh --bootstrap-server ... --alter --topic {topic} --add-config \
             {name}={value}"
        );
        if self.is_strimzi() {
            return format!(
                "put {name}: {value} in spec.config of its KafkaTopic or, if it has none, run \
                 {command}"
            );
        }
        command
    }
}

/// Returns the command that creates a DLQ-enabled topic.
pub fn create_command(topic: &str) -> String {
    format!(
        "kafka-topics.sh --bootstrap-server ... --create --topic {topic} --config \
         {DLQ_ENABLED}=true --config {CLEANUP}=delete"
    )
}

/// Returns the command that allows these principals to write to the topic.
pub fn grant_command(principals: &[&str], topic: &str) -> String {
    let principals: Vec<_> = principals
        .iter()
        .map(|principal| format!("--allow-principal {}", shell_quote(principal)))
        .collect();
    format!(
        "kafka-acls.sh --bootstrap-server ... --add {} --operation Write --topic {}",
        principals.join(" "),
        shell_quote(topic)
    )
}
