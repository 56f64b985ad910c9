//! Checks what every replay on a connection needs, so that a queue can report it before an
//! incident. It changes nothing in Kafka.

use crate::kafka::admin::{
    Admin, AdminError, ConfigNames, GroupVisibility, Topic, TopicLookup, TransactionAccess,
};
use crate::kafka::{TopicId, config};
use crate::ledger::LedgerSpec;
use crate::queue::internal_topics::{UncreatableTopic, uncreatable_topics};
use std::collections::BTreeMap;

pub const VERIFICATION: &str = "transaction.partition.verification.enable";
pub const TOO_OLD: &str = "brokers before Kafka 3.6 accept a delayed write from a stopped \
                           operator, so a replay could duplicate messages. Upgrade them. Until \
                           then, messages can be read, exported and dismissed";

/// The default has no obstacles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prerequisites {
    pub ledger_topic: String,
    /// The operations that ACLs deny on the ledger.
    pub ledger_denials: Vec<&'static str>,
    /// The lowest replica count among the partitions of the ledger, if it exists.
    pub ledger_replicas: Option<usize>,
    /// The number of live brokers.
    pub brokers: usize,
    pub uncreatable_topics: Vec<UncreatableTopic>,
    /// For a made-up transactional ID with the prefix that those of all queues have.
    pub transactions: TransactionAccess,
    /// Whether any broker is known to accept the writes of a fenced producer.
    pub lacks_verification: bool,
    /// Whether any broker is too old to have that setting.
    pub predates_verification: bool,
    pub transactional_id_prefix: String,
    pub groups: GroupVisibility,
}

impl Prerequisites {
    pub async fn read(admin: &Admin, ledger: &LedgerSpec) -> Result<Self, AdminError> {
        let made_up_id = ledger.transactional_id(TopicId::nil());
        let (uncreatable_topics, lookup, configs, transactions, verification, listed) = tokio::try_join!(
            uncreatable_topics(admin, ledger),
            admin.topic(&ledger.topic),
            admin.topic_config(&ledger.topic, ConfigNames::only([config::CLEANUP])),
            admin.transaction_access(&made_up_id, &ledger.topic),
            verification(admin),
            admin.groups(),
        )?;
        let mut ledger_denials = denied_operations(
            &lookup,
            configs.is_err_and(|error| error.is_not_authorized()),
        );
        if lookup == TopicLookup::Missing && transactions == TransactionAccess::TopicDenied {
            ledger_denials.push("Write");
        }
        Ok(Self {
            ledger_topic: ledger.topic.clone(),
            ledger_denials,
            ledger_replicas: lookup.found().and_then(Topic::replicas),
            brokers: verification.len(),
            uncreatable_topics,
            transactions,
            lacks_verification: verification
                .values()
                .any(|state| *state == Verification::Off),
            predates_verification: verification
                .values()
                .any(|state| *state == Verification::Unsupported),
            transactional_id_prefix: ledger.transactional_id_prefix.clone(),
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
    operations
        .into_iter()
        .filter(|(_, is_denied)| *is_denied)
        .map(|(operation, _)| operation)
        .collect()
}

/// Whether a broker rejects the writes of a fenced producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verification {
    /// This includes a broker that hides the config, which is on by default.
    On,
    Off,
    Unsupported,
}

pub async fn verification(admin: &Admin) -> Result<BTreeMap<i32, Verification>, AdminError> {
    let mut brokers = BTreeMap::new();
    for (id, configs) in admin.broker_configs(&[VERIFICATION]).await? {
        let state = match configs
            .ok()
            .filter(|configs| configs.value(VERIFICATION).is_some())
        {
            Some(configs) if configs.is_true(VERIFICATION) => Verification::On,
            Some(_) => Verification::Off,
            None if admin.can_verify_transactions(id).await? => Verification::On,
            None => Verification::Unsupported,
        };
        brokers.insert(id, state);
    }
    Ok(brokers)
}
