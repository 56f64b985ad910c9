//! What the operator is told at its start: flags, each with an environment variable of the same name.

mod namespaces;

use crate::kafka::reader::DEFAULT_UNPACKED_MIB;
use crate::ledger::LedgerSpec;
use clap::{Args, ValueEnum};
use std::net::SocketAddr;
use std::time::Duration;

/// The flags of `redrive run`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Namespaces to work in, separated by commas. None: all of them
    #[arg(long, env = "REDRIVE_NAMESPACES", value_delimiter = ',', value_parser = namespaces::entry)]
    pub namespaces: Vec<String>,
    /// Name of the Lease that decides which operator process acts
    #[arg(long, env = "REDRIVE_LEASE_NAME", default_value = "redrive", value_parser = lease_name)]
    pub lease_name: String,
    /// Namespace of the Lease. Default: the operator's own
    #[arg(long, env = "REDRIVE_LEASE_NAMESPACE", value_parser = namespaces::name)]
    pub lease_namespace: Option<String>,
    /// How long others wait for a silent leader before one of them takes over, in seconds
    #[arg(long, env = "REDRIVE_LEASE_SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u16).range(3..=600))]
    pub lease_seconds: u16,
    /// Name of this process among the candidates, unique to it. Default: host name and a random part
    #[arg(long, env = "REDRIVE_IDENTITY")]
    pub identity: Option<String>,
    /// Kafka topic that records what was sent. One per Kafka cluster
    #[arg(long, env = "REDRIVE_LEDGER_TOPIC", default_value = "redrive.ledger", value_parser = topic)]
    pub ledger_topic: String,
    /// Partitions of the ledger topic where it is to be created
    #[arg(long, env = "REDRIVE_LEDGER_PARTITIONS", default_value_t = 8, value_parser = clap::value_parser!(i32).range(1..=1000))]
    pub ledger_partitions: i32,
    /// Replication factor of the ledger topic where it is to be created. Default: the brokers' default
    #[arg(long, env = "REDRIVE_LEDGER_REPLICATION_FACTOR", value_parser = clap::value_parser!(i16).range(1..=100))]
    pub ledger_replication_factor: Option<i16>,
    /// What names of dead-letter topics must begin with where the brokers ask for no prefix
    #[arg(long, env = "REDRIVE_REQUIRED_PREFIX", default_value = "dlq.", value_parser = topic_prefix)]
    pub required_prefix: String,
    /// How often Kafka is compared with what is declared, in seconds
    #[arg(long, env = "REDRIVE_RESYNC_SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=86400))]
    pub resync_seconds: u32,
    /// The most that one compressed batch of records may unpack to, in MiB. Raise the memory limit with it
    #[arg(long, env = "REDRIVE_MAX_UNPACKED_MIB", default_value_t = DEFAULT_UNPACKED_MIB, value_parser = clap::value_parser!(u16).range(8..=1024))]
    pub max_unpacked_mib: u16,
    /// Address of /healthz, /readyz and /metrics. Default: port 8080 of all addresses, IPv4 and IPv6
    #[arg(long, env = "REDRIVE_LISTEN", default_value = "[::]:8080")]
    pub listen: SocketAddr,
    /// Format of the log on stderr
    #[arg(long, env = "REDRIVE_LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    pub log_format: LogFormat,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    Text,
    Json,
}

fn topic(text: &str) -> Result<String, &'static str> {
    Some(topic_prefix(text)?).filter(|name| !name.is_empty()).ok_or("a topic needs a name")
}

fn topic_prefix(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_legal = text.len() <= 249 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    is_legal.then(|| text.into()).ok_or("a topic's name has up to 249 letters, digits, '.', '_' and '-'")
}

fn lease_name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_legal = text.split('.').all(namespaces::is_label);
    is_legal.then(|| text.into()).ok_or("a Lease's name has lower-case letters, digits, '.' and '-'")
}

impl Config {
    pub fn resync(&self) -> Duration {
        Duration::from_secs(self.resync_seconds.into())
    }

    /// What to make the ledger topic like, if it is not there.
    pub fn ledger(&self) -> LedgerSpec {
        LedgerSpec {
            topic: self.ledger_topic.clone(),
            partitions: self.ledger_partitions,
            replication_factor: self.ledger_replication_factor,
        }
    }

    pub fn lease_duration(&self) -> Duration {
        Duration::from_secs(self.lease_seconds.into())
    }
}
