//! Decides whether Kafka would let a replay run. That never affects Ready, because messages are
//! dead-lettered either way.

use super::checks::Check;
use super::identity::{ledger_hidden, ledger_lost, ledger_unreadable};
use super::{Reason, Warning};
use crate::api::conditions::ConditionStatus;
use crate::api::{QueueResource, StrimziCluster};
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::controllers::queue::common::replay_topic::Inputs;
use crate::kafka::admin::TransactionAccess;
use redrive_core::message::Answer;
use redrive_core::queue::internal_topics::RequiredTopic;
use redrive_core::queue::readers;
use redrive_core::queue::replayable::{Prerequisites, TOO_OLD, VERIFICATION};

/// Keeps the message within the length of a condition's.
const MAX_TOPICS: usize = 4;

/// Returns the Replayable condition. Its message has one obstacle on each line, so that a user can
/// fix them all at once.
pub fn check(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Check {
    let mut obstacles = Vec::from_iter(ledger_lost(object, kafka).or_else(|| ledger_hidden(kafka)));
    obstacles.extend(ledger_unreadable(kafka));
    obstacles.extend(kafka.prerequisites.into_iter().flat_map(cluster_obstacles));
    let acls = missing_acls(object, kafka);
    if !acls.is_empty() {
        let message = format!(
            "replays lack ACLs. Grant the queue's Kafka user {}",
            acls.join("; ")
        );
        obstacles.push(Warning {
            reason: Reason::NotAuthorized,
            message,
        });
    }
    with_obstacles(&without_obstacles(kafka), obstacles)
}

/// Adds obstacles after those that the condition already has.
pub fn with_obstacles(check: &Check, obstacles: Vec<Warning>) -> Check {
    let mut all = Vec::new();
    if check.status == ConditionStatus::False {
        all.push(Warning {
            reason: check.reason,
            message: check.message.clone(),
        });
    }
    all.extend(obstacles);

    let Some(first) = all.first() else {
        return check.clone();
    };
    let messages: Vec<_> = all
        .iter()
        .map(|obstacle| obstacle.message.as_str())
        .collect();
    Check::stalled(first.reason, messages.join("\n"))
}

/// Returns what the stage for replay topics needs, if the queue has one.
pub fn replay_topic_inputs(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    may_create: bool,
    strimzi: Option<&StrimziCluster>,
) -> Option<Box<Inputs>> {
    object.replay_topic()?;
    let sources = kafka
        .sources
        .iter()
        .filter(|topic| *topic != kafka.topic_name && is_target(object, kafka, topic));
    Some(Box::new(Inputs {
        cluster_id: kafka.cluster_id.into(),
        dead_letter_topic: kafka.topic_name.into(),
        sources: sources.cloned().collect(),
        may_create,
        starts_at_latest: false,
        strimzi: strimzi.cloned(),
    }))
}

fn without_obstacles(kafka: &QueueState<'_>) -> Check {
    let Some(prerequisites) = kafka.prerequisites else {
        return unknown(
            Reason::Progressing,
            "Kafka has not answered the checks yet. The operator's log has the cause",
        );
    };
    if let Some(topic) = prerequisites
        .uncreatable_topics
        .iter()
        .find(|topic| topic.kind == RequiredTopic::Transactions)
    {
        return unknown(Reason::InternalTopicMissing, &topic.message);
    }
    if kafka.source_ids.is_empty() {
        return unknown(
            Reason::TargetsUnknown,
            "the ledger and transactions can be used, but no source topic is known yet",
        );
    }
    Check::passed(
        Reason::Replayable,
        "Kafka permits the ledger, transactions and writes to the targets",
    )
}

fn unknown(reason: Reason, message: &str) -> Check {
    Check {
        status: ConditionStatus::Unknown,
        ..Check::progressing(reason, message)
    }
}

fn cluster_obstacles(prerequisites: &Prerequisites) -> Vec<Warning> {
    let mut obstacles = Vec::new();
    for topic in prerequisites
        .uncreatable_topics
        .iter()
        .filter(|topic| topic.is_certain)
    {
        let reason = match topic.kind {
            RequiredTopic::Ledger => Reason::LedgerUnavailable,
            RequiredTopic::Transactions => Reason::InternalTopicMissing,
            RequiredTopic::GroupOffsets | RequiredTopic::ShareState => continue,
        };
        obstacles.push(Warning {
            reason,
            message: topic.message.clone(),
        });
    }
    let reason = Reason::TransactionsUnavailable;
    if prerequisites.transactions == TransactionAccess::NotOffered {
        let message = "replays need transactions, which this Kafka service does not offer".into();
        obstacles.push(Warning { reason, message });
    }
    if prerequisites.predates_verification {
        obstacles.push(Warning {
            reason,
            message: TOO_OLD.into(),
        });
    }
    if prerequisites.lacks_verification {
        let message = format!(
            "a replay could duplicate messages, because {VERIFICATION} is off. Turn it on for all \
             brokers"
        );
        obstacles.push(Warning { reason, message });
    }
    obstacles
}

fn missing_acls(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Vec<String> {
    let mut acls = Vec::new();
    if let Some(Prerequisites {
        ledger_topic,
        ledger_denials,
        transactions,
        transactional_id_prefix,
        ..
    }) = kafka.prerequisites
    {
        if *transactions == TransactionAccess::IdDenied {
            acls.push(format!(
                "Describe, Write on transactional IDs with the prefix {transactional_id_prefix:?}"
            ));
        }
        if !ledger_denials.is_empty() && kafka.hidden_ledger.is_none() {
            acls.push(format!(
                "{} on topic {ledger_topic}",
                ledger_denials.join(", ")
            ));
        }
    }
    if kafka
        .topic
        .found()
        .is_some_and(|topic| !topic.operations.read)
    {
        acls.push(format!("Read on topic {}", kafka.topic_name));
    }
    let mut targets = kafka.source_denials.iter().filter_map(|(topic, denied)| {
        let operations = needed_on_source(object, topic, denied);
        (is_target(object, kafka, topic) && !operations.is_empty()).then_some((topic, operations))
    });
    for (topic, operations) in targets.by_ref().take(MAX_TOPICS) {
        acls.push(format!("{} on topic {topic}", operations.join(", ")));
    }
    if targets.next().is_some() {
        acls.push("and the like on the other source topics".into());
    }
    acls
}

/// A queue with a replay topic only reads its sources, and the replay topic has its own check.
fn needed_on_source(
    object: &dyn QueueResource,
    topic: &str,
    denied: &[&'static str],
) -> Vec<&'static str> {
    match object.replay_topic() {
        Some(replay_topic) if replay_topic.matches(topic) => Vec::new(),
        Some(_) => denied
            .iter()
            .copied()
            .filter(|operation| *operation != "Write")
            .collect(),
        None => denied.to_vec(),
    }
}

/// A group also has offsets on its framework's retry and repartition topics, which replays do not
/// write to.
fn is_target(object: &dyn QueueResource, kafka: &QueueState<'_>, topic: &str) -> bool {
    let Some(spec) = object
        .application()
        .filter(|spec| spec.source_topics.is_empty())
    else {
        return true;
    };
    let is_retry = spec.retry_topics.iter().any(|retry| retry.name == topic)
        || topic
            .rsplit_once("-retry")
            .is_some_and(|(source, _)| kafka.sources.contains(source));
    let is_repartition = topic.starts_with(&spec.group_id) && topic.ends_with("-repartition");
    !is_retry && !is_repartition
}

pub fn hidden_readers(kafka: &QueueState<'_>) -> Option<Warning> {
    let evidence = readers::assess(&kafka.prerequisites?.groups);
    (evidence.are_all_known != Answer::Yes).then(|| Warning {
        reason: Reason::HiddenReaders,
        message: format!("{}. To see them, {}", evidence.cause, readers::REMEDY),
    })
}
