//! Checks what every replay on a connection needs, so that a queue can report it before an incident. It changes nothing in Kafka.

use crate::kafka::admin::{Admin, AdminError, ConfigNames, Configs, GroupVisibility, TopicLookup, TransactionAccess};
use crate::kafka::{TopicId, config};
use crate::ledger::LedgerSpec;
use crate::queue::internal_topics::{UncreatableTopic, uncreatable_topics};
use std::collections::BTreeMap;

pub const VERIFICATION: &str = "transaction.partition.verification.enable";

/// The default has no obstacles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prerequisites {
    pub ledger_topic: String,
    /// The operations that ACLs deny on the ledger.
    pub ledger_denials: Vec<&'static str>,
    pub uncreatable_topics: Vec<UncreatableTopic>,
    /// For a made-up transactional ID with the prefix that those of all queues have.
    pub transactions: TransactionAccess,
    /// Whether any broker is known to accept the writes of a fenced producer.
    pub lacks_verification: bool,
    pub groups: GroupVisibility,
}

impl Prerequisites {
    pub async fn read(admin: &Admin, ledger: &LedgerSpec) -> Result<Self, AdminError> {
        let made_up_id = transactional_id(&ledger.topic, TopicId::nil());
        let (uncreatable_topics, lookup, configs, transactions, verification, listed) = tokio::try_join!(
            uncreatable_topics(admin, ledger),
            admin.topic(&ledger.topic),
            admin.topic_config(&ledger.topic, ConfigNames::only([config::CLEANUP])),
            admin.transaction_access(&made_up_id, &ledger.topic),
            verification(admin),
            admin.groups(),
        )?;
        let mut ledger_denials = denied_operations(&lookup, configs.is_err_and(|error| error.is_not_authorized()));
        if lookup == TopicLookup::Missing && transactions == TransactionAccess::TopicDenied {
            ledger_denials.push("Write");
        }
        Ok(Self {
            ledger_topic: ledger.topic.clone(),
            ledger_denials,
            uncreatable_topics,
            transactions,
            lacks_verification: verification.values().any(|is_enabled| *is_enabled == Some(false)),
            groups: admin.group_visibility(&listed).await?,
        })
    }
}

/// Lists the operations that a replay needs on a topic that it writes to, and that ACLs deny.
pub fn denied_operations(lookup: &TopicLookup, are_configs_denied: bool) -> Vec<&'static str> {
    let is_hidden = *lookup == TopicLookup::NotAuthorized;
    let allowed = lookup.found().map(|topic| topic.operations);
    let operations = [
        ("Describe", is_hidden),
        ("DescribeConfigs", are_configs_denied),
        ("Read", allowed.map_or(is_hidden, |allowed| !allowed.read)),
        ("Write", allowed.map_or(is_hidden, |allowed| !allowed.write)),
    ];
    operations.into_iter().filter(|(_, is_denied)| *is_denied).map(|(operation, _)| operation).collect()
}

/// All replays of a dead-letter topic share this ID, so that each fences the ones before it.
pub fn transactional_id(ledger_topic: &str, dlq: TopicId) -> String {
    format!("redrive.{ledger_topic}.{dlq}")
}

/// Returns whether each broker rejects the writes of a fenced producer, or `None` if it hides that config.
pub async fn verification(admin: &Admin) -> Result<BTreeMap<i32, Option<bool>>, AdminError> {
    let is_enabled = |configs: Configs| configs.value(VERIFICATION).map(|_| configs.is_true(VERIFICATION));
    let brokers = admin.broker_configs(&[VERIFICATION]).await?;
    Ok(brokers.into_iter().map(|(id, configs)| (id, configs.ok().and_then(is_enabled))).collect())
}
