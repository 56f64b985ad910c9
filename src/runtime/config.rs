//! The operator's flags. Each has a matching environment variable.

mod namespaces;

use crate::kafka::http::Endpoint;
use crate::kafka::reader::DEFAULT_MAX_DECOMPRESSED_MIB;
use crate::ledger::{DEFAULT_TRANSACTIONAL_ID_PREFIX, LedgerSpec};
use clap::{Args, ValueEnum};
use std::net::SocketAddr;
use std::time::Duration;

/// The flags of `redrive run`.
#[derive(Args, Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Comma-separated namespaces to watch. Default: all namespaces
    #[arg(long, env = "REDRIVE_NAMESPACES", value_delimiter = ',', value_parser = namespaces::entry)]
    pub namespaces: Vec<String>,
    /// Name of the Lease used for leader election
    #[arg(long, env = "REDRIVE_LEASE_NAME", default_value = "redrive", value_parser = lease_name)]
    pub lease_name: String,
    /// Namespace of the Lease. Default: the operator's own
    #[arg(long, env = "REDRIVE_LEASE_NAMESPACE", value_parser = namespaces::name)]
    pub lease_namespace: Option<String>,
    /// Seconds to wait for an unresponsive leader before another replica takes over
    #[arg(long, env = "REDRIVE_LEASE_SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u16).range(3..=600))]
    pub lease_seconds: u16,
    /// Unique name of this replica in leader election. Default: the host name with a random suffix
    #[arg(long, env = "REDRIVE_IDENTITY")]
    pub identity: Option<String>,
    /// Kafka topic that records what was sent. One per Kafka cluster
    #[arg(long, env = "REDRIVE_LEDGER_TOPIC", default_value = crate::ledger::DEFAULT_TOPIC, value_parser = topic)]
    pub ledger_topic: String,
    /// Number of partitions, used when the ledger topic is created
    #[arg(long, env = "REDRIVE_LEDGER_PARTITIONS", default_value_t = 8, value_parser = clap::value_parser!(i32).range(1..=1000))]
    pub ledger_partitions: i32,
    /// Replication factor, used when the ledger topic is created. Default: the brokers' default, but
    /// at least one for each broker, up to three
    #[arg(long, env = "REDRIVE_LEDGER_REPLICATION_FACTOR", value_parser = clap::value_parser!(i16).range(1..=100))]
    pub ledger_replication_factor: Option<i16>,
    /// Seconds between two packs of a queue, and the age at which a run is packed. For tests
    #[arg(long, env = "REDRIVE_PACK_SECONDS", hide = true, default_value_t = 3600, value_parser = clap::value_parser!(u32).range(1..=86400))]
    pub pack_seconds: u32,
    /// Prefix of the transactional IDs that replays use. It cannot change once a queue has replayed
    #[arg(long, env = "REDRIVE_TRANSACTIONAL_ID_PREFIX", default_value = DEFAULT_TRANSACTIONAL_ID_PREFIX, value_parser = topic)]
    pub transactional_id_prefix: String,
    /// Audiences for which a queue may have a ServiceAccount token issued as its OAuth client
    /// assertion, separated by commas
    #[arg(long, env = "REDRIVE_ASSERTION_AUDIENCES", default_value = "api://AzureADTokenExchange", value_delimiter = ',', value_parser = audience)]
    pub assertion_audiences: Vec<String>,
    /// URL of AWS STS, such as a VPC endpoint. Default: that of each queue's region
    #[arg(long, env = "REDRIVE_STS_ENDPOINT", value_parser = endpoint)]
    pub sts_endpoint: Option<Endpoint>,

    /// URL of AWS Glue, such as a VPC endpoint. Default: that of each queue's registry
    #[arg(long, env = "REDRIVE_GLUE_ENDPOINT", value_parser = endpoint)]
    pub glue_endpoint: Option<Endpoint>,
    /// Prefix that dead-letter topic names must have if the brokers require none
    #[arg(long, env = "REDRIVE_REQUIRED_PREFIX", default_value = "dlq.", value_parser = topic_prefix)]
    pub required_prefix: String,
    /// Seconds between checks of Kafka against the declared state
    #[arg(long, env = "REDRIVE_RESYNC_SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=86400))]
    pub resync_seconds: u32,
    /// Maximum decompressed size of one record batch, in MiB. Raise the memory limit along with it
    #[arg(long, env = "REDRIVE_MAX_UNPACKED_MIB", default_value_t = DEFAULT_MAX_DECOMPRESSED_MIB, value_parser = clap::value_parser!(u16).range(8..=1024))]
    pub max_unpacked_mib: u16,
    /// Listen address for /healthz, /readyz and /metrics. Default: port 8080 on all IPv4 and IPv6
    /// addresses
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
    let name = topic_prefix(text)?;
    if name.is_empty() {
        return Err("the topic name is empty");
    }
    Ok(name)
}

fn topic_prefix(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_legal = text.len() <= 249
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if !is_legal {
        return Err("a topic name may have up to 249 letters, digits, '.', '_' and '-'");
    }
    Ok(text.into())
}

fn lease_name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    if !text.split('.').all(namespaces::is_label) {
        return Err("a Lease name may only have lowercase letters, digits, '.' and '-'");
    }
    Ok(text.into())
}

/// A queue's author chooses where the token is sent, so the API server must never accept it.
fn audience(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("an audience is empty"),
        audience if audience.contains("kubernetes.default") => {
            Err("this audience is the API server's own")
        }
        audience => Ok(audience.into()),
    }
}

fn endpoint(text: &str) -> Result<Endpoint, &'static str> {
    Endpoint::parse(text.trim()).ok_or("expected an http or https URL without a login")
}

impl Config {
    pub fn resync(&self) -> Duration {
        Duration::from_secs(self.resync_seconds.into())
    }

    /// Returns the settings for creating the ledger topic if it doesn't exist.
    pub fn ledger(&self) -> LedgerSpec {
        LedgerSpec {
            topic: self.ledger_topic.clone(),
            partitions: self.ledger_partitions,
            replication_factor: self.ledger_replication_factor,
            transactional_id_prefix: self.transactional_id_prefix.clone(),
        }
    }

    pub fn pack_interval(&self) -> Duration {
        Duration::from_secs(self.pack_seconds.into())
    }

    pub fn lease_duration(&self) -> Duration {
        Duration::from_secs(self.lease_seconds.into())
    }
}
