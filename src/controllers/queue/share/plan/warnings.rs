//! Collects warnings: problems that leave the object Ready but may lose dead letters or surprise a
//! user.

use super::{Reason, Warning, cycle, defaults, limits, losses, replicas};
use crate::api::{Backlog, DeletionPolicy, Recording, ShareGroupDLQ};
use crate::connect::strimzi::client::KafkaTopicLookup;
use crate::controllers::queue::common::plan::identity::{
    ledger_hidden, ledger_lost, ledger_unreadable,
};
use crate::controllers::queue::common::plan::{
    durability, expiry, masks, recording, replayable, schemas, stuck_fields, uncounted,
};
use crate::controllers::queue::share::observe::related_objects::Relation;
use crate::controllers::queue::share::observe::snapshot::{KafkaState, ShareQueueObservation};
use crate::kafka::config;
use redrive_core::queue::internal_topics::RequiredTopic;
use redrive_core::queue::loss::{LossCause, grant_command};
use redrive_core::verify::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the warnings, most severe first. The first one provides the reason of the Degraded
/// condition.
pub fn collect(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
    verdict: &Verdict,
    backlog: Option<&Backlog>,
    recording: Option<&Recording>,
) -> Vec<Warning> {
    let has_copies = defaults::has_copies(object, observed, kafka);
    let warnings = [
        brokers_denied(object, kafka),
        losses::while_suspended(object, kafka),
        uncreatable_topics(
            kafka,
            Reason::InternalTopicMissing,
            &[
                RequiredTopic::GroupOffsets,
                RequiredTopic::ShareState,
                RequiredTopic::Transactions,
            ],
        ),
        verdict
            .contradiction(Reason::GroupNotSeen)
            .or(verdict.contradiction(Reason::SourceTopicMismatch))
            .map(Warning::from),
        ledger_lost(object, &kafka.state()),
        ledger_unreadable(&kafka.state()),
        uncreatable_topics(kafka, Reason::LedgerUnavailable, &[RequiredTopic::Ledger]),
        ledger_hidden(&kafka.state()),
        broker_configs_hidden(kafka),
        sources_hidden(object, kafka),
        replicas::under_replicated(kafka),
        topic_operator_warning(kafka),
        acls_hidden(kafka),
        broker_acls_unclear(object, kafka),
        prefixes_differ(kafka),
        dead_letter_cycle(object, kafka),
        backlog.and_then(|backlog| {
            expiry::expires_soon(object, &kafka.state(), backlog, observed.now)
        }),
        cleartext_credentials(kafka),
        schemas::cleartext_credentials(object),
        masks::less_protected(&observed.schemas),
        masks::unused(&observed.schemas),
        limits::size_below_source(has_copies, kafka),
        backlog.and_then(|backlog| expiry::messages_lost(object, backlog)),
        recording::warning(object, recording),
        uncounted::failing(&kafka.state()),
        backlog.and_then(|backlog| uncounted::expired(&kafka.state(), backlog)),
        stuck_fields::warning(
            object,
            object.spec.deletion_policy == DeletionPolicy::Delete,
        ),
        durability::too_few_replicas(&kafka.state()),
        limits::source_expires_first(has_copies, kafka),
        schemas::unavailable(object, &observed.schemas),
        limits::retention_below_source(kafka),
        shared_topic(object, observed, kafka),
        uncounted::unowned(object, &kafka.state(), |group| {
            kafka.cluster.groups.contains_key(group)
        }),
        replayable::hidden_readers(&kafka.state()),
        uncounted::unclean_election(&kafka.state()),
    ];
    warnings.into_iter().flatten().collect()
}

fn dead_letter_cycle(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    let group = &object.spec.group_id;
    let others: Vec<_> = kafka
        .cluster
        .inventory
        .routes
        .iter()
        .filter(|route| route.group != *group)
        .cloned()
        .collect();
    let path = cycle::find(&kafka.topic_name, &kafka.sources, &others)?;
    let steps = path.iter().map(|route| {
        format!(
            "group {} reads them and dead-letters to {}",
            route.group, route.dead_letter_topic
        )
    });
    let returns = if path.last()?.dead_letter_topic == kafka.topic_name {
        " too".to_owned()
    } else {
        format!(", which {group} reads")
    };
    Some(Warning {
        reason: Reason::DeadLetterCycle,
        message: format!(
            "dead letters of {group} go to {}; {}{returns}: a message that keeps failing loops \
             forever. Give one of these groups another dead-letter topic, or stop it from reading \
             that topic and delete its offsets for it",
            kafka.topic_name,
            steps.collect::<Vec<_>>().join("; ")
        ),
    })
}

/// One unauthorized source topic hides all of the group's topics. The topic and group are still
/// reconciled.
fn sources_hidden(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    let cause = kafka.hidden_sources.as_ref()?;
    let message = format!(
        "cannot determine which topics group {} reads: {cause}",
        object.spec.group_id
    );
    Some(Warning {
        reason: Reason::NotAuthorized,
        message,
    })
}

fn brokers_denied(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    let loss = kafka.setup(object).loss(LossCause::WriteDenied)?;
    Some(Warning {
        reason: Reason::BrokersNotAuthorized,
        message: loss.to_string(),
    })
}

fn broker_acls_unclear(object: &ShareGroupDLQ, kafka: &KafkaState) -> Option<Warning> {
    let topic = &kafka.topic_name;
    let cluster = &kafka.cluster;
    let principals = cluster
        .inventory
        .broker_acls
        .possibly_denied(topic, &cluster.brokers);
    (!principals.is_empty() && brokers_denied(object, kafka).is_none()).then(|| Warning {
        reason: Reason::BrokerRightsUnclear,
        message: format!(
            "{} can act as a broker (All on the cluster) but is not allowed to write to {topic}. \
             If the brokers use that principal, every dead letter is lost. In that case: {}",
            principals.join(" or "),
            grant_command(&principals, topic)
        ),
    })
}

fn uncreatable_topics(
    kafka: &KafkaState,
    reason: Reason,
    kinds: &[RequiredTopic],
) -> Option<Warning> {
    // If a group has joined or consumed, the matching internal topic must exist even though ACLs
    // hide it.
    let must_exist = |kind| match kind {
        RequiredTopic::GroupOffsets => !kafka.cluster.groups.is_empty(),
        RequiredTopic::ShareState => !kafka.sources.is_empty(),
        RequiredTopic::Transactions | RequiredTopic::Ledger => false,
    };
    let topics = kafka
        .prerequisites
        .as_ref()?
        .uncreatable_topics
        .iter()
        .filter(|topic| kinds.contains(&topic.kind));
    let messages: Vec<_> = topics
        .filter(|topic| topic.is_certain || !must_exist(topic.kind))
        .map(|topic| topic.message.as_str())
        .collect();
    (!messages.is_empty()).then(|| Warning {
        reason,
        message: messages.join("\n"),
    })
}

fn cleartext_credentials(kafka: &KafkaState) -> Option<Warning> {
    Some(Warning {
        reason: Reason::CredentialsInClearText,
        message: kafka.cluster.cleartext_warning.clone()?,
    })
}

fn broker_configs_hidden(kafka: &KafkaState) -> Option<Warning> {
    let cause = kafka
        .cluster
        .brokers
        .values()
        .find_map(|broker| broker.hidden.as_ref())?;
    let message = format!(
        "brokers drop dead letters unless {} begins with their {}. Redrive cannot check that in \
         the brokers' configs, because {cause}",
        kafka.topic_name,
        config::PREFIX
    );
    Some(Warning {
        reason: Reason::BrokerConfigsHidden,
        message,
    })
}

fn topic_operator_warning(kafka: &KafkaState) -> Option<Warning> {
    let Some(Ok(KafkaTopicLookup::Found { topic, .. })) = &kafka.kafka_topic else {
        return None;
    };
    Some(Warning {
        reason: Reason::TopicOperatorWarning,
        message: topic.describe_warnings()?,
    })
}

fn acls_hidden(kafka: &KafkaState) -> Option<Warning> {
    let cause = kafka.cluster.inventory.broker_acls.describe_error()?;
    let message =
        format!("cannot check whether the brokers are allowed to write dead letters: {cause}");
    Some(Warning {
        reason: Reason::NotAuthorized,
        message,
    })
}

fn prefixes_differ(kafka: &KafkaState) -> Option<Warning> {
    let visible = kafka
        .cluster
        .brokers
        .values()
        .filter(|broker| broker.hidden.is_none());
    let prefixes: BTreeSet<_> = visible.map(|broker| broker.prefix.as_str()).collect();
    (prefixes.len() > 1).then(|| Warning {
        reason: Reason::PrefixDiffersBetweenBrokers,
        message: format!(
            "{} differs between brokers ({}), so some brokers may drop dead letters. Set the same \
             prefix on all brokers, and make sure that every dead-letter topic starts with it",
            config::PREFIX,
            prefixes
                .iter()
                .map(|prefix| format!("'{prefix}'"))
                .collect::<Vec<_>>()
                .join(", ")
        ),
    })
}

/// Returns the other queues for the same topic, by their groups.
fn declared_users(observed: &ShareQueueObservation) -> BTreeMap<&String, &String> {
    observed
        .relations
        .iter()
        .filter_map(|relation| match relation {
            Relation::SameTopic { name, group, .. } => Some((group, name)),
            Relation::SameGroup { .. } | Relation::UnknownCluster { .. } => None,
        })
        .collect()
}

/// Returns the groups without a queue that send their dead letters to the same topic.
pub fn undeclared_users<'k>(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &'k KafkaState,
) -> Vec<&'k String> {
    let declared = declared_users(observed);
    let routes = kafka.cluster.inventory.routes.iter();
    routes
        .filter(|route| route.dead_letter_topic == kafka.topic_name)
        .map(|route| &route.group)
        .filter(|group| **group != object.spec.group_id && !declared.contains_key(group))
        .collect()
}

/// Warns if other groups use the same topic, whether or not they have a ShareGroupDLQ.
fn shared_topic(
    object: &ShareGroupDLQ,
    observed: &ShareQueueObservation,
    kafka: &KafkaState,
) -> Option<Warning> {
    let declared = declared_users(observed);
    let undeclared = undeclared_users(object, observed, kafka).into_iter();
    let users = declared.values().map(ToString::to_string);
    let users: Vec<_> = users
        .chain(undeclared.map(|group| format!("group {group}")))
        .collect();
    (!users.is_empty()).then(|| Warning {
        reason: Reason::SharedTopic,
        message: format!(
            "{} also {} dead letters to {}, so they share its retention and any consumer of it \
             sees all of their dead letters. To separate them, replay the open messages, then \
             give each group its own topic",
            users.join(", "),
            if users.len() == 1 { "sends" } else { "send" },
            kafka.topic_name
        ),
    })
}
