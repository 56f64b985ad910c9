//! Detects topics that share groups and replays need but the cluster cannot create. To clients,
//! that looks like a hang.

use crate::api::Kafka;
use crate::kafka::admin::{Admin, AdminError, ConfigsResult, TopicLookup};
use crate::ledger::{CONFIG_REMEDY, Ledger, LedgerSpec};
use crate::resolver::Resolver;
use std::collections::BTreeMap;

/// A topic that share groups or replays depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequiredTopic {
    GroupOffsets,
    ShareState,
    Transactions,
    Ledger,
}

/// A required topic that cannot be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncreatableTopic {
    pub kind: RequiredTopic,
    /// False if Kafka hides what would tell. A hidden topic may have been created when there were
    /// more brokers.
    pub is_certain: bool,
    /// The cause and the remedy.
    pub message: String,
}

/// A topic that brokers create on first use.
struct InternalTopic {
    kind: RequiredTopic,
    topic: &'static str,
    replication_config: &'static str,
    min_isr_config: Option<&'static str>,
    impact: &'static str,
}

static INTERNAL_TOPICS: [InternalTopic; 3] = [
    InternalTopic {
        kind: RequiredTopic::GroupOffsets,
        topic: "__consumer_offsets",
        replication_config: "offsets.topic.replication.factor",
        min_isr_config: None,
        impact: "no consumer can join a group",
    },
    InternalTopic {
        kind: RequiredTopic::ShareState,
        topic: "__share_group_state",
        replication_config: "share.coordinator.state.topic.replication.factor",
        min_isr_config: Some("share.coordinator.state.topic.min.isr"),
        impact: "share consumers receive no messages",
    },
    InternalTopic {
        kind: RequiredTopic::Transactions,
        topic: "__transaction_state",
        replication_config: "transaction.state.log.replication.factor",
        min_isr_config: Some("transaction.state.log.min.isr"),
        impact: "no replay can start",
    },
];

/// Returns the cluster problems that would block every replay. It changes nothing in Kafka.
pub async fn uncreatable_topics(
    admin: &Admin,
    ledger: &LedgerSpec,
) -> Result<Vec<UncreatableTopic>, AdminError> {
    let settings = INTERNAL_TOPICS
        .each_ref()
        .map(|internal| internal.replication_config);
    let names = INTERNAL_TOPICS
        .iter()
        .map(|internal| internal.topic.to_owned())
        .collect();
    let (brokers, topics, ledger_problem) = tokio::try_join!(
        admin.broker_configs(&settings),
        admin.topics(&names),
        Box::pin(Ledger::preflight(admin, ledger))
    )?;
    let internal = INTERNAL_TOPICS
        .iter()
        .filter_map(|internal| internal.check_creatable(&brokers, topics.get(internal.topic)?));
    let ledger_problem = ledger_problem.map(|problem| UncreatableTopic {
        kind: RequiredTopic::Ledger,
        is_certain: problem.prevents_replays,
        message: problem.message,
    });
    Ok(internal.chain(ledger_problem).collect())
}

/// Strimzi reverts what `kafka-configs.sh` sets, so the remedy for an unsafe ledger must name its
/// KafkaTopic.
pub async fn name_ledger_manager(
    topics: &mut [UncreatableTopic],
    resolver: &dyn Resolver,
    (namespace, kafka): (&str, &Kafka),
    ledger: &str,
) {
    for topic in topics {
        if let Some(cause) = topic.message.strip_suffix(CONFIG_REMEDY)
            && let Some(name) = resolver.kafka_topic(namespace, kafka, ledger).await
        {
            topic.message = format!(
                "{cause}Set it in spec.config of KafkaTopic {name}, which reverts any other change"
            );
        }
    }
}

impl InternalTopic {
    fn check_creatable(
        &self,
        brokers: &BTreeMap<i32, ConfigsResult>,
        lookup: &TopicLookup,
    ) -> Option<UncreatableTopic> {
        let Self {
            kind,
            topic,
            replication_config,
            min_isr_config,
            impact,
        } = self;
        let required = brokers
            .values()
            .flatten()
            .filter_map(|configs| configs.number(replication_config))
            .min()?;
        let live = brokers.len();
        if lookup.found().is_some() || usize::try_from(required).ok()? <= live {
            return None;
        }
        let is_certain = *lookup == TopicLookup::Missing;
        // A temporary broker outage is far more likely than a cluster that never had enough
        // brokers.
        if !is_certain && live > 1 {
            return None;
        }
        let caveat = if is_certain {
            ""
        } else {
            ", unless the topic already exists (the operator is not allowed to describe it)"
        };
        let min_isr = min_isr_config
            .map(|name| format!(" and {name}=1"))
            .unwrap_or_default();
        let message = format!(
            "{replication_config} is {required}, more than the number of live brokers ({live}), \
             so Kafka cannot create {topic} and {impact}{caveat}. Start the missing brokers. If \
             there are no more, set {replication_config}={live}{min_isr} on the brokers and \
             restart them"
        );
        Some(UncreatableTopic {
            kind: *kind,
            is_certain,
            message,
        })
    }
}
