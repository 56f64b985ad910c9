//! The arguments of `kubectl redrive create`.

mod login;
mod retention;

pub use self::retention::Retention;

use self::login::LoginFlags;
use super::TypedName;
use clap::{ArgGroup, Args};
use redrive_api::{
    BindingSecret, CaSecret, ClientSecret, DeadLetterFormat, Kafka, ReplayTopic, Sasl,
    SaslMechanism, StrimziCluster, Tls,
};
use std::net::Ipv6Addr;
use std::num::NonZeroU16;

pub const CREATE_HELP: &str = "\
Examples:
  kubectl redrive create --all --bootstrap-server kafka.shop.svc:9092 -n shop
  kubectl redrive create refunds --like orders -n shop
  kubectl redrive create billing --dead-letter-topic orders-dlt -n shop
  kubectl redrive create ledger --replay-topic '{topic}.ledger.replay' -n shop
  kubectl redrive create --all --dry-run -o yaml -n shop > queues.yaml";

#[derive(Args, Default)]
#[command(group(ArgGroup::new("groups").required(true).multiple(true)))]
pub struct CreateArgs {
    /// The consumers' group.id; connect-NAME for a connector, or the application.id for Kafka
    /// Streams
    #[arg(value_name = "GROUP", group = "groups", value_parser = group_id)]
    pub group: Option<String>,
    /// Cover every share group, and every consumer group whose dead-letter topic has a usual name
    /// such as orders.dlq, besides GROUP
    #[arg(long, group = "groups")]
    pub all: bool,
    /// The topic that the consumer group writes its dead letters to
    #[arg(long, alias = "topic", value_name = "TOPIC", requires = "group", value_parser = topic)]
    pub dead_letter_topic: Option<String>,
    /// What writes them: Spring, SpringRetryTopics, SpringCloudStream, Connect, Streams or SmallRye
    /// [default: detected, or inferred as Custom]
    #[arg(long, value_name = "FRAMEWORK", requires = "dead_letter_topic", value_parser = format)]
    pub format: Option<DeadLetterFormat>,
    /// Create a topic through which replays reach only GROUP, such as '{topic}.billing.replay'; its
    /// consumers must subscribe to it
    #[arg(long, value_name = "NAME", requires = "group", value_parser = replay_topic)]
    pub replay_topic: Option<ReplayTopic>,
    /// Name of GROUP's queue [default: derived from GROUP]
    #[arg(long, requires = "group")]
    pub name: Option<String>,
    /// Set share.isolation.level to read_committed in each ShareGroupDLQ
    #[arg(long)]
    pub read_committed: bool,
    /// Do not copy the key and value into a share group's dead letters
    #[arg(long)]
    pub no_copy_records: bool,
    /// How long a share group's dead letters are kept, such as 90d, or forever [default: 30d for a
    /// new topic]
    #[arg(long, value_name = "TIME", value_parser = Retention::parse, allow_negative_numbers = true)]
    pub retention: Option<Retention>,
    /// Create nothing; with -o yaml, print the manifests. With =server, the API server checks them
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "client", value_name = "MODE", value_parser = ["client", "server", "true"], hide_possible_values = true)]
    pub dry_run: Option<String>,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,
    /// Exit without waiting until the queues are ready
    #[arg(long)]
    pub no_wait: bool,
    #[command(flatten)]
    pub kafka: KafkaFlags,
}

#[derive(Args, Default)]
#[command(next_help_heading = "Kafka [default: that of the namespace's queues]")]
#[command(group(ArgGroup::new("kafka_source")))]
pub struct KafkaFlags {
    /// Use this queue's connection, topic provisioner, schemas, masks and approval
    #[arg(long, value_name = "QUEUE", group = "kafka_source", value_parser = TypedName::parse)]
    pub like: Option<TypedName>,
    /// Brokers, as the operator reaches them
    #[arg(
        long,
        alias = "bootstrap-servers",
        value_name = "HOST:PORT",
        group = "kafka_source"
    )]
    bootstrap_server: Option<String>,
    /// A Strimzi Kafka resource
    #[arg(long, value_name = "[NAMESPACE/]NAME", group = "kafka_source")]
    strimzi_cluster: Option<String>,
    /// That resource's listener [default: the only internal one]
    #[arg(long, value_name = "NAME", requires = "strimzi_cluster")]
    listener: Option<String>,
    /// A Secret with all connection settings (servicebinding.io/kafka)
    #[arg(long, value_name = "SECRET", group = "kafka_source", value_parser = secret)]
    binding_secret: Option<String>,
    /// Use TLS with the system's root CAs
    #[arg(long)]
    tls: bool,
    /// Use TLS with the CA certificates in this Secret
    #[arg(long, value_name = "SECRET", value_parser = secret)]
    ca_secret: Option<String>,
    /// Present the client certificate in this Secret
    #[arg(long, value_name = "SECRET", value_parser = secret)]
    client_secret: Option<String>,
    #[command(flatten)]
    login: LoginFlags,
}

impl KafkaFlags {
    /// Returns the connection that the flags describe, or `None` if it is to be copied from a
    /// queue.
    pub fn connection(&self) -> Result<Option<Kafka>, &'static str> {
        self.check_addresses()?;
        let sasl = self.login.sasl()?;
        let needs_tls = sasl
            .as_ref()
            .is_some_and(|sasl| sasl.mechanism == SaslMechanism::AwsMskIam);
        let tls = match self.tls() {
            None if needs_tls => Some(Tls::default()),
            requested => requested,
        };

        let kafka = Kafka {
            bootstrap_servers: self
                .bootstrap_server
                .as_ref()
                .map(|servers| servers.trim().into()),
            strimzi_cluster: self
                .strimzi_cluster
                .as_deref()
                .map(|name| self.strimzi_cluster(name)),
            binding_secret: self
                .binding_secret
                .clone()
                .map(|name| BindingSecret { name }),
            tls,
            sasl,
        };

        let has_address = kafka.bootstrap_servers.is_some() || kafka.strimzi_cluster.is_some();
        if !has_address && (kafka.tls.is_some() || kafka.sasl.is_some()) {
            return Err("The TLS and SASL flags need --bootstrap-server or --strimzi-cluster.");
        }
        // Only the operator knows whether a Strimzi listener has TLS.
        let lacks_tls = kafka.bootstrap_servers.is_some() && kafka.tls.is_none();
        if lacks_tls && kafka.sasl.as_ref().is_some_and(Sasl::needs_tls) {
            return Err(
                "The password or token would be sent without TLS. Use a listener with TLS, and add \
                 --tls. Only on a trusted network, add --allow-plaintext instead.",
            );
        }
        Ok((kafka != Kafka::default()).then_some(kafka))
    }

    /// Returns each address with its protocol prefix, which is in uppercase or empty.
    fn addresses(&self) -> impl Iterator<Item = (String, &str)> {
        let words = self
            .bootstrap_server
            .iter()
            .flat_map(|list| list.split(|c: char| c == ',' || c.is_whitespace()));
        words.filter(|word| !word.is_empty()).map(|word| {
            let (protocol, address) = word.split_once("://").unwrap_or(("", word));
            (protocol.to_uppercase(), address)
        })
    }

    /// The errors do not quote the value, because a pasted URL can hold a password.
    fn check_addresses(&self) -> Result<(), &'static str> {
        const EXPECTED: &str = "--bootstrap-server takes HOST:PORT, or several separated by \
                                commas, such as kafka-0:9092,kafka-1:9092.";
        if self.bootstrap_server.is_some() && self.addresses().next().is_none() {
            return Err(EXPECTED);
        }
        for (protocol, address) in self.addresses() {
            if address.contains('@') {
                return Err(
                    "--bootstrap-server takes no login. Put it in a Secret, and add --sasl-secret.",
                );
            }
            if protocol.starts_with("HTTP") || !is_host_and_port(address) {
                return Err(EXPECTED);
            }
            if protocol.starts_with("SASL") && !self.login.is_given() {
                return Err(
                    "The address in --bootstrap-server is for SASL. Add --sasl-secret with the \
                     login.",
                );
            }
        }
        Ok(())
    }

    fn strimzi_cluster(&self, text: &str) -> StrimziCluster {
        let (namespace, name) = text
            .split_once('/')
            .map_or((None, text), |(namespace, name)| (Some(namespace), name));
        StrimziCluster {
            name: name.into(),
            namespace: namespace.map(Into::into),
            listener: self.listener.clone(),
        }
    }

    fn tls(&self) -> Option<Tls> {
        let client_secret = |name| ClientSecret {
            name,
            cert_key: "user.crt".into(),
            key_key: "user.key".into(),
        };
        let tls = Tls {
            ca_secret: self
                .ca_secret
                .clone()
                .map(|name| CaSecret { name, key: None }),
            client_secret: self.client_secret.clone().map(client_secret),
        };
        // The operator ignores the prefix, and would connect in plain text.
        let has_tls_prefix = self
            .addresses()
            .any(|(protocol, _)| protocol.ends_with("SSL"));
        (self.tls || has_tls_prefix || tls != Tls::default()).then_some(tls)
    }
}

fn is_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else {
        return false;
    };
    let is_ipv6 = || {
        host.strip_prefix('[')?
            .strip_suffix(']')?
            .parse::<Ipv6Addr>()
            .ok()
    };
    let is_name = !host.is_empty()
        && host
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    (is_name || is_ipv6().is_some()) && port.parse::<NonZeroU16>().is_ok()
}

fn secret(text: &str) -> Result<String, &'static str> {
    let name = text.trim().trim_start_matches("secret/");
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-".contains(c);
    if name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(is_allowed) {
        Ok(name.into())
    } else {
        Err(
            "expected the name of a Secret in the queues' namespace, not a file. Create one with \
             kubectl create secret generic",
        )
    }
}

fn group_id(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the group is empty"),
        id if id.len() > 249 => Err("a queue's group has at most 249 bytes"),
        id => Ok(id.into()),
    }
}

fn replay_topic(text: &str) -> Result<ReplayTopic, &'static str> {
    ReplayTopic::new(text.trim())
}

pub(super) fn topic(text: &str) -> Result<String, &'static str> {
    let name = text.trim();
    if is_topic_name(name) {
        Ok(name.into())
    } else {
        Err("expected one topic name of letters, digits, '.', '_' and '-'")
    }
}

pub fn is_topic_name(name: &str) -> bool {
    (1..=249).contains(&name.len())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

pub(super) fn format(text: &str) -> Result<DeadLetterFormat, &'static str> {
    let typed = text.replace(['-', '_', ' '], "");
    DeadLetterFormat::named()
        .find(|format| format.to_string().eq_ignore_ascii_case(&typed))
        .ok_or(
            "expected Spring, SpringRetryTopics, SpringCloudStream, Connect, Streams or SmallRye. \
             For any other, leave out --format",
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_checked_and_its_prefix_is_honored() {
        for (address, uses_tls) in [
            ("a:1, [::1]:2,", Some(false)),
            ("PLAINTEXT://a:1", Some(false)),
            ("ssl://a:1", Some(true)),
            ("SASL_SSL://a:1", None),
            ("kafka://user:hunter2@a:1", None),
            ("http://a:1", None),
            ("bootstrap.servers=a:1", None),
            ("a:99999", None),
            ("a", None),
            (" ", None),
        ] {
            let flags = KafkaFlags {
                bootstrap_server: Some(address.into()),
                ..KafkaFlags::default()
            };
            assert_eq!(
                flags
                    .connection()
                    .ok()
                    .flatten()
                    .map(|kafka| kafka.tls.is_some()),
                uses_tls,
                "{address}"
            );
        }
    }
}
