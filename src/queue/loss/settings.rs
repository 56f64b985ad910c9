//! The settings of each broker that decide about dead letters. They may differ, and change while it runs.

use crate::kafka::admin::{Admin, AdminError, Configs};
use crate::kafka::config::{self, AUTO_CREATE, LARGEST_MESSAGE, OPEN_WITHOUT_ACL, PREFIX};
use std::collections::BTreeMap;

const CLEANUP: &str = "log.cleanup.policy";
const REPLICAS: &str = "default.replication.factor";
const LISTENER: &str = "inter.broker.listener.name";
const PROTOCOL: &str = "security.inter.broker.protocol";
const PROTOCOLS: &str = "listener.security.protocol.map";
const PRINCIPALS: &str = "principal.builder.class";
/// By which Strimzi's brokers reach each other. It always makes them super users.
const STRIMZI_LISTENER: &str = "REPLICATION-9091";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerSettings {
    pub auto_create: bool,
    pub prefix: String,
    /// In bytes: what a topic takes that has no limit of its own.
    pub largest_message: Option<i64>,
    /// Whether a topic without a policy of its own is compacted.
    pub compacts: bool,
    /// Of a topic that the broker makes.
    pub replicas: usize,
    /// The authorizer may leave a topic that has no ACLs to everybody: that it is told so is seen, but not what.
    pub may_be_open: bool,
    pub login: Login,
}

/// As whom a broker writes dead letters, as far as its settings tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Login {
    #[default]
    Unknown,
    Anonymous,
    SuperUser,
}

/// Of every live broker.
pub async fn broker_settings(admin: &Admin) -> Result<BTreeMap<i32, BrokerSettings>, AdminError> {
    let of_topics = [AUTO_CREATE, PREFIX, LARGEST_MESSAGE, CLEANUP, REPLICAS];
    let of_rights = [OPEN_WITHOUT_ACL, LISTENER, PROTOCOL, PROTOCOLS, PRINCIPALS];
    let configs = admin.broker_configs(&[of_topics, of_rights].concat()).await?;
    Ok(configs.iter().map(|(id, configs)| (*id, configs.into())).collect())
}

impl From<&Configs> for BrokerSettings {
    fn from(configs: &Configs) -> Self {
        Self {
            auto_create: configs.is_true(AUTO_CREATE),
            prefix: configs.value(PREFIX).unwrap_or("").to_owned(),
            largest_message: configs.number(LARGEST_MESSAGE),
            compacts: configs.value(CLEANUP).is_some_and(config::compacts),
            replicas: configs.number(REPLICAS).and_then(|count| count.try_into().ok()).unwrap_or(1),
            may_be_open: configs.0.contains_key(OPEN_WITHOUT_ACL),
            login: login(configs),
        }
    }
}

fn login(configs: &Configs) -> Login {
    let is_standard = configs.value(PRINCIPALS).is_some_and(|class| class.ends_with(".DefaultKafkaPrincipalBuilder"));
    match configs.value(LISTENER) {
        Some(STRIMZI_LISTENER) => Login::SuperUser,
        _ if is_standard && protocol(configs) == Some("PLAINTEXT") => Login::Anonymous,
        _ => Login::Unknown,
    }
}

/// The security protocol between brokers.
fn protocol(configs: &Configs) -> Option<&str> {
    let Some(listener) = configs.value(LISTENER) else { return configs.value(PROTOCOL) };
    let mut pairs = configs.value(PROTOCOLS)?.split(',').filter_map(|pair| pair.split_once(':'));
    pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case(listener)).map(|(_, protocol)| protocol.trim())
}

/// Some of the brokers, for a sentence. None where there are none.
pub fn name_brokers(all: &BTreeMap<i32, BrokerSettings>, is_meant: impl Fn(&BrokerSettings) -> bool) -> Option<String> {
    let ids: Vec<_> = all.iter().filter(|(_, broker)| is_meant(broker)).map(|(id, _)| id.to_string()).collect();
    (!ids.is_empty()).then(|| format!("{} {}", if ids.len() == 1 { "broker" } else { "brokers" }, ids.join(", ")))
}
