//! The ledger topic's settings, and a check of whether Kafka would create it.

use super::{Ledger, LedgerSpec, MAX_ENTRY_BYTES, unsafe_settings};
use crate::LedgerError;
use redrive_kafka::admin::{
    Admin, AdminError, ConfigNames, Configs, NewTopic, TopicLookup, more_replicas,
};
use redrive_kafka::config::{
    BROKER_MAX_MESSAGE, CLEANUP, DEFAULT_REPLICATION_FACTOR, MAX_MESSAGE, MIN_IN_SYNC,
    UNCLEAN_ELECTION,
};
use std::collections::BTreeMap;

const MAX_BATCH_BYTES: usize = MAX_ENTRY_BYTES + (1 << 20);
const LOG_SEGMENT: &str = "log.segment.bytes";

/// The most that hosted services commonly allow.
const HOSTED_MAX_BATCH_BYTES: usize = 8 << 20;
const SEGMENT: &str = "segment.bytes";
const MAX_COMPACTION_LAG: &str = "max.compaction.lag.ms";
const BROKER_MAX_COMPACTION_LAG: &str = "log.cleaner.max.compaction.lag.ms";
/// A restart reads the packed entries that are not compacted yet. Some hosted services allow no
/// less than these six hours.
const COMPACTION_LAG_MILLIS: u32 = 6 * 3_600_000;
const DELETE_RETENTION: &str = "delete.retention.ms";
const BROKER_DELETE_RETENTION: &str = "log.cleaner.delete.retention.ms";
/// Compaction removes transaction markers after this week, and a replica that is away for longer
/// misses them.
const DELETE_RETENTION_MILLIS: u32 = 7 * 24 * 3_600_000;

pub struct LedgerProblem {
    /// The cause and the remedy.
    pub message: String,
    pub prevents_replays: bool,
}

impl Ledger {
    /// Explains why Kafka would not create the ledger, or why the existing one is unsafe, with a
    /// remedy.
    pub async fn preflight(
        admin: &Admin,
        spec: &LedgerSpec,
    ) -> Result<Option<LedgerProblem>, AdminError> {
        let message = match admin.topic(&spec.topic).await? {
            TopicLookup::Found(topic) => {
                let configs = admin
                    .topic_config(&spec.topic, ConfigNames::only([CLEANUP, UNCLEAN_ELECTION]))
                    .await?;
                let Ok(configs) = configs else {
                    return Ok(None);
                };
                match unsafe_settings(spec, &topic, &configs) {
                    None if configs.value(UNCLEAN_ELECTION).is_none() => {
                        let message = format!(
                            "Kafka does not report {UNCLEAN_ELECTION} of the ledger {}. If the \
                             service elects out-of-sync replicas, it can forget what was sent",
                            spec.topic
                        );
                        return Ok(Some(LedgerProblem {
                            message,
                            prevents_replays: false,
                        }));
                    }
                    error => error.map(|error| error.to_string()),
                }
            }
            TopicLookup::Missing => {
                let (topic, error) = accepted_topic(admin, spec).await?;
                error.map(|error| manual_creation_hint(&topic, &error))
            }
            TopicLookup::Invalid => Some(
                LedgerError::InvalidName {
                    topic: spec.topic.clone(),
                }
                .to_string(),
            ),
            // Missing ACLs are reported when the ledger is read.
            TopicLookup::NotAuthorized => None,
        };
        Ok(message.map(|message| LedgerProblem {
            message,
            prevents_replays: true,
        }))
    }
}

pub(super) async fn create(admin: &Admin, spec: &LedgerSpec) -> Result<(), LedgerError> {
    match async {
        admin
            .create_topic(&accepted_topic(admin, spec).await?.0)
            .await
    }
    .await
    {
        // If the topic exists, another operator created it first.
        Ok(_) | Err(AdminError::TopicExists { .. }) => Ok(()),
        Err(source) => Err(LedgerError::CreateFailed {
            topic: spec.topic.clone(),
            source,
        }),
    }
}

/// Returns the best topic that Kafka accepts. If it accepts none, returns the ideal one with the
/// error.
async fn accepted_topic(
    admin: &Admin,
    spec: &LedgerSpec,
) -> Result<(NewTopic, Option<AdminError>), AdminError> {
    let brokers = admin
        .broker_configs(&[
            UNCLEAN_ELECTION,
            BROKER_MAX_MESSAGE,
            LOG_SEGMENT,
            BROKER_MAX_COMPACTION_LAG,
            BROKER_DELETE_RETENTION,
            MIN_IN_SYNC,
            DEFAULT_REPLICATION_FACTOR,
        ])
        .await?;
    // A default that a broker hides is overridden.
    let brokers: BTreeMap<_, _> = brokers
        .into_iter()
        .map(|(id, configs)| (id, configs.unwrap_or_default()))
        .collect();
    let (topic, error) = with_accepted_configs(admin, spec, &brokers).await?;
    let defaults = brokers
        .values()
        .filter_map(|broker| usize::try_from(broker.number(DEFAULT_REPLICATION_FACTOR)?).ok());
    let replicas = more_replicas(defaults.min().unwrap_or(1), brokers.len());
    if spec.replication_factor.is_some() || replicas.is_none() {
        return Ok((topic, error));
    }
    let replicated = NewTopic {
        replication_factor: replicas,
        ..topic.clone()
    };
    Ok(match admin.validate_topic(&replicated).await? {
        Some(_) if error.is_none() => (topic, None),
        error => (replicated, error),
    })
}

async fn with_accepted_configs(
    admin: &Admin,
    spec: &LedgerSpec,
    brokers: &BTreeMap<i32, Configs>,
) -> Result<(NewTopic, Option<AdminError>), AdminError> {
    let ideal = NewTopic {
        name: spec.topic.clone(),
        partitions: Some(spec.partitions),
        replication_factor: spec.replication_factor,
        configs: configs(spec.replication_factor, brokers),
    };
    let error = admin.validate_topic(&ideal).await?;
    if !error.as_ref().is_some_and(AdminError::is_refused_setting) {
        return Ok((ideal, error));
    }
    let elects_unclean = brokers
        .values()
        .any(|broker| broker.is_true(UNCLEAN_ELECTION));
    for configs in fallbacks(&ideal.configs, elects_unclean) {
        let topic = NewTopic {
            configs,
            ..ideal.clone()
        };
        if admin.validate_topic(&topic).await?.is_none() {
            return Ok((topic, None));
        }
    }
    Ok((ideal, error))
}

/// Lists the configs that are safe too, the best first. A smaller message size only limits the size
/// of a replay.
fn fallbacks(
    ideal: &BTreeMap<String, String>,
    elects_unclean: bool,
) -> Vec<BTreeMap<String, String>> {
    let mut election = vec![None];
    if !elects_unclean {
        election.push(Some(UNCLEAN_ELECTION));
    }

    let mut all = Vec::new();
    for dropped_election in election {
        for size in [Some(MAX_BATCH_BYTES), Some(HOSTED_MAX_BATCH_BYTES), None] {
            for dropped in subsets([SEGMENT, MAX_COMPACTION_LAG, DELETE_RETENTION]) {
                let mut configs = ideal.clone();
                configs.retain(|name, _| {
                    dropped_election != Some(name) && !dropped.contains(&name.as_str())
                });
                if configs.remove(MAX_MESSAGE).is_some() {
                    configs.extend(size.map(|size| (MAX_MESSAGE.into(), size.to_string())));
                }
                if configs != *ideal && !all.contains(&configs) {
                    all.push(configs);
                }
            }
        }
    }
    all
}

/// Lists every subset of the names, the smallest first.
fn subsets(names: [&str; 3]) -> Vec<Vec<&str>> {
    let mut subsets = vec![Vec::new()];
    for name in names {
        for index in 0..subsets.len() {
            subsets.push([&subsets[index][..], &[name]].concat());
        }
    }
    subsets.sort_by_key(Vec::len);
    subsets
}

/// Omits values that the topic inherits anyway, because a topic policy may reject a config by its
/// name alone.
fn configs(
    replication_factor: Option<i16>,
    brokers: &BTreeMap<i32, Configs>,
) -> BTreeMap<String, String> {
    // Each tuple holds the topic config, the matching broker config and the value.
    let mut overrides = vec![
        (UNCLEAN_ELECTION, UNCLEAN_ELECTION, "false".to_owned()),
        (MAX_MESSAGE, BROKER_MAX_MESSAGE, MAX_BATCH_BYTES.to_string()),
        // Only closed segments are compacted; the default of 1 GiB would keep superseded entries
        // for very long.
        (SEGMENT, LOG_SEGMENT, (64 << 20).to_string()),
        (
            MAX_COMPACTION_LAG,
            BROKER_MAX_COMPACTION_LAG,
            COMPACTION_LAG_MILLIS.to_string(),
        ),
        (
            DELETE_RETENTION,
            BROKER_DELETE_RETENTION,
            DELETE_RETENTION_MILLIS.to_string(),
        ),
    ];
    // With three replicas, losing one broker neither loses an entry nor blocks writes.
    let min_in_sync = replication_factor.map(|replicas| if replicas >= 3 { 2 } else { 1 });
    overrides.extend(min_in_sync.map(|replicas| (MIN_IN_SYNC, MIN_IN_SYNC, replicas.to_string())));
    overrides.retain(|(_, name, value)| {
        brokers.is_empty()
            || brokers
                .values()
                .any(|broker| broker.value(name) != Some(value))
    });
    let overrides = overrides
        .into_iter()
        .map(|(name, _, value)| (name.to_owned(), value));
    overrides
        .chain([(CLEANUP.into(), "compact".into())])
        .collect()
}

/// The suggested command sets only the configs that the ledger requires.
fn manual_creation_hint(topic: &NewTopic, error: &AdminError) -> String {
    let replicas = topic
        .replication_factor
        .map(|count| format!(" --replication-factor {count}"))
        .unwrap_or_default();
    let config = |name: &str| Some(format!(" --config {name}={}", topic.configs.get(name)?));
    let configs: String = [CLEANUP, UNCLEAN_ELECTION]
        .into_iter()
        .filter_map(config)
        .collect();
    format!(
        "no replay can start without the ledger, which records what was sent. {error}. You can \
         create it manually (for very large replays, raise its {MAX_MESSAGE} as far as allowed, \
         up to {MAX_BATCH_BYTES}): kafka-topics.sh --bootstrap-server ... --create --topic \
         {}{replicas}{configs}",
        topic.name
    )
}
