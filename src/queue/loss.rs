//! What makes brokers drop a dead letter. They archive the message all the same, and only their log tells.
//!
//! [`losses`] is the one rule, and pure. [`dead_letter_losses`] looks at what it needs.

mod acls;
mod observe;
mod settings;
#[cfg(test)]
mod tests;

pub use acls::BrokerUsers;
pub use observe::{Brokers, broker_facts, dead_letter_losses, losses_under};
pub use settings::{BrokerSettings, Login, broker_settings, name_brokers};

use crate::kafka::admin::shell_word;
use crate::kafka::admin::{AclOperation, Configs, TopicLookup};
use crate::kafka::config::{self, AUTO_CREATE, CLEANUP, CONSENT, IN_SYNC, MAX_MESSAGE, PREFIX};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The first `share.version` with dead letters.
const SHARE_VERSION: i16 = 2;
/// Bytes of the smallest dead letter, besides the names of group and source topic: six headers, their record and its batch.
const LETTER: usize = 234;

/// What was seen of the way that a group's dead letters take.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    pub share_version: i16,
    pub brokers: &'a BTreeMap<i32, BrokerSettings>,
    pub users: &'a BrokerUsers,
    pub group: &'a str,
    /// The topics that the group reads, as far as they are known.
    pub sources: &'a BTreeSet<String>,
    /// Empty where the group has no dead-letter topic.
    pub topic_name: &'a str,
    pub topic: &'a TopicLookup,
    /// The topic's, where they were read.
    pub configs: Option<&'a Configs>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    ShareVersion,
    /// The group names no dead-letter topic.
    NoTopic,
    IllegalName,
    Prefix,
    /// The topic does not exist, and brokers would not make one that serves.
    Missing,
    NoConsent,
    Compacted,
    TooSmall,
    /// ACLs keep the brokers themselves from writing.
    Barred,
    BelowMinInSync,
    NoLeader,
}

/// One reason for which dead letters are dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub cause: Cause,
    /// A clause in the present tense.
    pub why: String,
    /// A sentence, which may end in a command.
    pub way_out: String,
}

impl Loss {
    /// Whether brokers try again, for half a minute, before they drop a dead letter.
    pub fn is_retried(&self) -> bool {
        self.cause == Cause::NoLeader
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: dead letters are lost. {}", self.why, self.way_out)
    }
}

/// All that makes brokers drop the group's dead letters, in the order in which to mend it.
pub fn losses(facts: &Facts<'_>) -> Vec<Loss> {
    if facts.topic_name.is_empty() {
        return facts.share_version().into_iter().chain([facts.no_topic()]).collect();
    }
    let found = [
        facts.share_version(),
        facts.illegal_name(),
        facts.prefix(),
        facts.missing(),
        facts.no_consent(),
        facts.compacted(),
        facts.too_small(),
        facts.barred(),
        facts.below_min_in_sync(),
        facts.no_leader(),
    ];
    found.into_iter().flatten().collect()
}

impl Facts<'_> {
    fn share_version(&self) -> Option<Loss> {
        (self.share_version < SHARE_VERSION).then(|| Loss {
            cause: Cause::ShareVersion,
            why: format!("share.version is {}, below {SHARE_VERSION}", self.share_version),
            way_out: format!(
                "Raise it: kafka-features.sh --bootstrap-server ... upgrade --feature share.version={SHARE_VERSION}"
            ),
        })
    }

    fn no_topic(&self) -> Loss {
        let why = format!("group {} has no dead-letter topic", self.group);
        Loss { cause: Cause::NoTopic, why, way_out: "Give the group a ShareGroupDLQ".into() }
    }

    fn illegal_name(&self) -> Option<Loss> {
        (*self.topic == TopicLookup::Invalid).then(|| Loss {
            cause: Cause::IllegalName,
            why: format!("{:?} is no legal topic name", self.topic_name),
            way_out: "Name the dead-letter topic with letters, digits, '.', '_' and '-', at most 249".into(),
        })
    }

    fn prefix(&self) -> Option<Loss> {
        let name = self.topic_name;
        let prefixes = self.brokers.values().map(|broker| &broker.prefix);
        let prefix = prefixes.filter(|prefix| !name.starts_with(*prefix)).max_by_key(|prefix| prefix.len())?;
        let who = name_brokers(self.brokers, |broker| broker.prefix == *prefix)?;
        Some(Loss {
            cause: Cause::Prefix,
            why: format!("topic name {name} does not begin with {prefix:?}, the {PREFIX} of {who}"),
            way_out: format!("Give the group a dead-letter topic such as {prefix}{name}"),
        })
    }

    fn missing(&self) -> Option<Loss> {
        let name = (*self.topic == TopicLookup::Missing).then_some(self.topic_name)?;
        Some(Loss {
            cause: Cause::Missing,
            why: format!("the dead-letter topic {name} is missing, and {}", self.why_not_made()?),
            way_out: format!("Create it: {}", create_command(name)),
        })
    }

    fn why_not_made(&self) -> Option<String> {
        if let Some(who) = name_brokers(self.brokers, |broker| !broker.auto_create) {
            return Some(format!("{AUTO_CREATE} is off on {who}"));
        }
        if let Some(who) = name_brokers(self.brokers, |broker| broker.compacts) {
            return Some(format!("{who} would make a compacted one (log.cleanup.policy)"));
        }
        if self.brokers.values().any(|broker| broker.replicas > self.brokers.len()) {
            return Some("there are fewer brokers than default.replication.factor".into());
        }
        let users = self.users.barred_from(AclOperation::Create, self.topic_name, self.brokers)?;
        Some(format!("the brokers ({}) may not create it", users.join(" or ")))
    }

    fn no_consent(&self) -> Option<Loss> {
        (!self.configs?.is_true(CONSENT)).then(|| Loss {
            cause: Cause::NoConsent,
            why: format!("topic {} does not take dead letters ({CONSENT} is not true)", self.topic_name),
            way_out: format!("Set it: {}", self.alter(CONSENT, "true")),
        })
    }

    fn compacted(&self) -> Option<Loss> {
        config::compacts(self.configs?.value(CLEANUP)?).then(|| Loss {
            cause: Cause::Compacted,
            why: format!("topic {} is compacted and takes no dead letters without a key", self.topic_name),
            way_out: format!(
                "If all in it that is older than its retention.ms may be deleted: {}",
                self.alter(CLEANUP, "delete")
            ),
        })
    }

    fn too_small(&self) -> Option<Loss> {
        let limit = self.configs?.number(MAX_MESSAGE)?;
        let needed = LETTER + self.group.len() + self.sources.iter().map(String::len).max().unwrap_or(0);
        (usize::try_from(limit).unwrap_or(0) < needed).then(|| Loss {
            cause: Cause::TooSmall,
            why: format!("topic {} has {MAX_MESSAGE}: {limit}, too little even without a copy", self.topic_name),
            way_out: format!("Raise it: {}", self.alter(MAX_MESSAGE, "1048588")),
        })
    }

    fn barred(&self) -> Option<Loss> {
        let name = self.topic_name;
        let users = self.users.barred_from(AclOperation::Write, name, self.brokers)?;
        Some(Loss {
            cause: Cause::Barred,
            why: format!(
                "the brokers may not write to {name}, if they act as {} (as the cluster's ACLs suggest) and are no super users",
                users.join(" or ")
            ),
            way_out: format!("Grant it, and see that no ACL denies it: {}", grant_command(&users, name)),
        })
    }

    fn below_min_in_sync(&self) -> Option<Loss> {
        let needed = usize::try_from(self.configs?.number(IN_SYNC)?).ok()?;
        let partitions = self.topic.found()?.list(|partition| partition.is_below(needed))?;
        let lack = format!("fewer replicas in sync than {IN_SYNC} ({needed})");
        Some(self.brokers_away(Cause::BelowMinInSync, &partitions, &lack))
    }

    fn no_leader(&self) -> Option<Loss> {
        let partitions = self.topic.found()?.list(|partition| partition.leader.is_none())?;
        Some(self.brokers_away(Cause::NoLeader, &partitions, "no leader"))
    }

    fn brokers_away(&self, cause: Cause, partitions: &str, lack: &str) -> Loss {
        let why = format!("partitions {partitions} of {} have {lack}", self.topic_name);
        Loss { cause, why, way_out: "Bring the missing brokers back".into() }
    }

    fn alter(&self, name: &str, value: &str) -> String {
        format!(
            "kafka-configs.sh --bootstrap-server ... --alter --topic {} --add-config {name}={value}",
            self.topic_name
        )
    }
}

/// The command that makes a topic which takes dead letters.
pub fn create_command(topic: &str) -> String {
    format!(
        "kafka-topics.sh --bootstrap-server ... --create --topic {topic} --config {CONSENT}=true --config {CLEANUP}=delete"
    )
}

/// The command that lets these users write to the topic.
pub fn grant_command(users: &[&str], topic: &str) -> String {
    let users: Vec<_> = users.iter().map(|user| format!("--allow-principal {}", shell_word(user))).collect();
    format!(
        "kafka-acls.sh --bootstrap-server ... --add {} --operation Write --topic {}",
        users.join(" "),
        shell_word(topic)
    )
}
