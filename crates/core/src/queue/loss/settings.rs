//! Reads the broker configs that affect dead letters. They can differ between brokers and change at
//! runtime.

use crate::kafka::admin::{Admin, AdminError, Configs, ConfigsResult, required_cluster_acl};
use crate::kafka::config::{
    self, AUTO_CREATE, BROKER_MAX_MESSAGE, DEFAULT_REPLICATION_FACTOR, OPEN_WITHOUT_ACL, PREFIX,
};
use std::collections::BTreeMap;

const CLEANUP: &str = "log.cleanup.policy";
/// The configs for the default retention, in order of precedence, each with its unit in milliseconds.
const RETENTIONS: [(&str, i64); 3] = [
    ("log.retention.ms", 1),
    ("log.retention.minutes", 60_000),
    ("log.retention.hours", 3_600_000),
];
const INTER_BROKER_LISTENER: &str = "inter.broker.listener.name";
const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const PRINCIPAL_BUILDER: &str = "principal.builder.class";
/// Strimzi's inter-broker listener. Strimzi always makes its brokers super users.
const STRIMZI_LISTENER: &str = "REPLICATION-9091";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    /// Why the broker's configs are unknown, with the remedy if there is one. The other fields then
    /// assume the worst.
    pub hidden: Option<String>,
    pub auto_create: bool,
    pub prefix: String,
    /// The default size limit for topics, in bytes.
    pub max_message_bytes: Option<i64>,
    /// The default retention of topics in milliseconds, which is negative if it is unlimited.
    pub retention: Option<i64>,
    /// Whether the default cleanup policy compacts.
    pub compacts: bool,
    /// The replication factor of auto-created topics.
    pub default_replication_factor: usize,
    /// Whether `allow.everyone.if.no.acl.found` is set. Kafka reveals that it is set but not its
    /// value.
    pub may_allow_everyone: bool,
    pub principal: BrokerPrincipal,
}

/// The principal as which a broker writes dead letters, as far as its configs show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BrokerPrincipal {
    #[default]
    Unknown,
    Anonymous,
    SuperUser,
}

/// Returns the settings of every live broker.
pub async fn broker_settings(admin: &Admin) -> Result<BTreeMap<i32, BrokerSettings>, AdminError> {
    let topic_settings = [
        AUTO_CREATE,
        PREFIX,
        BROKER_MAX_MESSAGE,
        CLEANUP,
        DEFAULT_REPLICATION_FACTOR,
    ];
    let security_settings = [
        OPEN_WITHOUT_ACL,
        INTER_BROKER_LISTENER,
        INTER_BROKER_PROTOCOL,
        PROTOCOL_MAP,
        PRINCIPAL_BUILDER,
    ];
    let retentions = RETENTIONS.map(|(name, _)| name);
    let configs = admin
        .broker_configs(&[&topic_settings[..], &retentions, &security_settings].concat())
        .await?;
    Ok(configs
        .into_iter()
        .map(|(id, configs)| (id, configs.into()))
        .collect())
}

impl BrokerSettings {
    pub fn is_strimzi(&self) -> bool {
        self.principal == BrokerPrincipal::SuperUser
    }
}

impl From<ConfigsResult> for BrokerSettings {
    fn from(result: ConfigsResult) -> Self {
        let hidden = match &result {
            Ok(configs) if configs.0.contains_key(PREFIX) => None,
            Ok(_) => Some(format!("Kafka omits {PREFIX}")),
            Err(error) if error.is_not_authorized() => Some(format!(
                "the operator is not allowed to read them. Grant it {}",
                required_cluster_acl("DescribeConfigs")
            )),
            Err(error) => Some(format!("Kafka refuses to describe them: {error}")),
        };
        let configs = &result.unwrap_or_default();
        Self {
            hidden,
            auto_create: configs.is_true(AUTO_CREATE),
            prefix: configs.value(PREFIX).unwrap_or("").to_owned(),
            max_message_bytes: configs.number(BROKER_MAX_MESSAGE),
            retention: RETENTIONS
                .iter()
                .find_map(|(name, unit)| Some(configs.number(name)?.saturating_mul(*unit))),
            compacts: configs.value(CLEANUP).is_some_and(config::compacts),
            default_replication_factor: configs
                .number(DEFAULT_REPLICATION_FACTOR)
                .and_then(|count| count.try_into().ok())
                .unwrap_or(1),
            may_allow_everyone: configs.0.contains_key(OPEN_WITHOUT_ACL),
            principal: principal(configs),
        }
    }
}

fn principal(configs: &Configs) -> BrokerPrincipal {
    let is_default_builder = configs
        .value(PRINCIPAL_BUILDER)
        .is_some_and(|class| class.ends_with(".DefaultKafkaPrincipalBuilder"));
    match configs.value(INTER_BROKER_LISTENER) {
        Some(STRIMZI_LISTENER) => BrokerPrincipal::SuperUser,
        _ if is_default_builder && protocol(configs) == Some("PLAINTEXT") => {
            BrokerPrincipal::Anonymous
        }
        _ => BrokerPrincipal::Unknown,
    }
}

/// Returns the inter-broker security protocol.
fn protocol(configs: &Configs) -> Option<&str> {
    let Some(listener) = configs.value(INTER_BROKER_LISTENER) else {
        return configs.value(INTER_BROKER_PROTOCOL);
    };
    let mut pairs = configs
        .value(PROTOCOL_MAP)?
        .split(',')
        .filter_map(|pair| pair.split_once(':'));
    pairs
        .find(|(name, _)| name.trim().eq_ignore_ascii_case(listener))
        .map(|(_, protocol)| protocol.trim())
}

/// Returns the prefix that brokers require of dead-letter topics. If they differ, only the longest
/// can satisfy them all.
pub fn longest_prefix(brokers: &BTreeMap<i32, BrokerSettings>) -> Option<&str> {
    let configured = brokers
        .values()
        .map(|broker| broker.prefix.as_str())
        .filter(|prefix| !prefix.is_empty());
    configured.max_by_key(|prefix| prefix.len())
}

/// Returns why a missing dead-letter topic would not be auto-created, going by that one config.
pub fn auto_create_disabled(brokers: &BTreeMap<i32, BrokerSettings>) -> Option<String> {
    let known = format_brokers(brokers, |broker| {
        !broker.auto_create && broker.hidden.is_none()
    });
    let unknown = || format_brokers(brokers, |broker| !broker.auto_create);
    known
        .map(|brokers| format!("{AUTO_CREATE} is off on {brokers}"))
        .or_else(|| {
            Some(format!(
                "{AUTO_CREATE}, which is off by default, cannot be read on {}",
                unknown()?
            ))
        })
}

/// Formats the matching brokers for a message, such as "brokers 1, 2". Returns `None` if none
/// match.
pub fn format_brokers(
    brokers: &BTreeMap<i32, BrokerSettings>,
    matches: impl Fn(&BrokerSettings) -> bool,
) -> Option<String> {
    let ids: Vec<_> = brokers
        .iter()
        .filter(|(_, broker)| matches(broker))
        .map(|(id, _)| id.to_string())
        .collect();
    (!ids.is_empty()).then(|| {
        format!(
            "{} {}",
            if ids.len() == 1 { "broker" } else { "brokers" },
            ids.join(", ")
        )
    })
}
