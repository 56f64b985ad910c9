//! What the ledger topic is made like, and whether Kafka would make it.

use super::{Ledger, LedgerSpec, MAX_ENTRY_BYTES, unfit};
use crate::LedgerError;
use redrive_kafka::admin::{Admin, AdminError, ConfigNames, Configs, NewTopic, TopicLookup};
use redrive_kafka::config::{CLEANUP, IN_SYNC, LARGEST_MESSAGE, MAX_MESSAGE, UNCLEAN_ELECTION};
use std::collections::BTreeMap;

const BATCH_BYTES: usize = MAX_ENTRY_BYTES + (1 << 20);
const LOG_SEGMENT: &str = "log.segment.bytes";

impl Ledger {
    /// Why Kafka would not make the ledger, or why the one that is there can't serve, with the way out.
    pub async fn obstacle(admin: &Admin, spec: &LedgerSpec) -> Result<Option<String>, AdminError> {
        match admin.topic(&spec.topic).await? {
            TopicLookup::Found(topic) => {
                let configs = admin.topic_config(&spec.topic, ConfigNames::only([CLEANUP, UNCLEAN_ELECTION])).await?;
                Ok(configs.ok().and_then(|configs| unfit(spec, &topic, &configs)).map(|error| error.to_string()))
            }
            TopicLookup::Missing => {
                let new = new_topic(admin, spec).await?;
                Ok(admin.try_topic(&new).await?.map(|refusal| by_hand(&new, &refusal)))
            }
            TopicLookup::Invalid => Ok(Some(LedgerError::NameTopic { topic: spec.topic.clone() }.to_string())),
            // Whoever reads the ledger tells of the rights for that.
            TopicLookup::NotAuthorized => Ok(None),
        }
    }
}

pub(super) async fn create(admin: &Admin, spec: &LedgerSpec) -> Result<(), LedgerError> {
    match async { admin.create_topic(&new_topic(admin, spec).await?).await }.await {
        // Where it exists another operator was first.
        Ok(_) | Err(AdminError::TopicExists { .. }) => Ok(()),
        Err(source) => Err(LedgerError::CreateTopic { topic: spec.topic.clone(), source }),
    }
}

async fn new_topic(admin: &Admin, spec: &LedgerSpec) -> Result<NewTopic, AdminError> {
    let brokers = match admin.broker_configs(&[UNCLEAN_ELECTION, LARGEST_MESSAGE, LOG_SEGMENT, IN_SYNC]).await {
        Err(error) if error.is_not_authorized() => BTreeMap::new(),
        brokers => brokers?,
    };
    Ok(NewTopic {
        name: spec.topic.clone(),
        partitions: Some(spec.partitions),
        replication_factor: spec.replication_factor,
        configs: configs(spec.replication_factor, &brokers),
    })
}

/// Without what the topic inherits anyway: a topic policy may refuse a config by its name alone.
fn configs(replication_factor: Option<i16>, brokers: &BTreeMap<i32, Configs>) -> BTreeMap<String, String> {
    // The topic's name for each, the brokers' name, and the value.
    let mut wanted = vec![
        (UNCLEAN_ELECTION, UNCLEAN_ELECTION, "false".to_owned()),
        (MAX_MESSAGE, LARGEST_MESSAGE, BATCH_BYTES.to_string()),
        // Only closed segments are compacted; the default of 1 GiB would keep superseded entries for very long.
        ("segment.bytes", LOG_SEGMENT, (64 << 20).to_string()),
    ];
    // An entry outlives the loss of a broker, and the loss of a broker does not stop the writing.
    let in_sync = replication_factor.map(|replicas| if replicas >= 3 { 2 } else { 1 });
    wanted.extend(in_sync.map(|replicas| (IN_SYNC, IN_SYNC, replicas.to_string())));
    wanted.retain(|(_, name, value)| brokers.is_empty() || brokers.values().any(|of| of.value(name) != Some(value)));
    let wanted = wanted.into_iter().map(|(name, _, value)| (name.to_owned(), value));
    wanted.chain([(CLEANUP.into(), "compact".into())]).collect()
}

/// The command has only what a ledger can't do without.
fn by_hand(new: &NewTopic, refusal: &AdminError) -> String {
    let replicas = new.replication_factor.map(|count| format!(" --replication-factor {count}")).unwrap_or_default();
    let config = |name: &str| Some(format!(" --config {name}={}", new.configs.get(name)?));
    let configs: String = [CLEANUP, UNCLEAN_ELECTION].into_iter().filter_map(config).collect();
    format!(
        "no replay can begin without the ledger, which records what was sent. {refusal}. You can make it by hand; for very large \
         replays raise its {MAX_MESSAGE} as far as you may, up to {BATCH_BYTES}: kafka-topics.sh --bootstrap-server ... --create \
         --topic {}{replicas}{configs}",
        new.name
    )
}
