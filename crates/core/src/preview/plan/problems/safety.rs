//! Problems with the cluster, the ledger or the target that make any replay unsafe.

use super::rule::{Finding, RuleInput};
use crate::api::ProblemKind;
use crate::ledger::Ledger;
use crate::preview::plan::input::target_topic;
use crate::queue::internal_topics::UncreatableTopic;
use crate::queue::replayable::{TOO_OLD, Verification};

/// An automatic run that meets a pause is held and then canceled, so it does not count as blocked.
pub(super) fn paused(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.request.is_automatic {
        return Vec::new();
    }
    Vec::from_iter(input.request.pause.map(|pause| {
        let cause = format!("the queue is {pause}");
        Finding::new(ProblemKind::Paused, input.observed.scan.messages, cause)
    }))
}

/// Consumers of a dead-letter topic would mistake replayed records for dead letters written by the
/// broker.
pub(super) fn target_is_dead_letter_topic(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(topic) = target_topic(input.request.spec) else {
        return Vec::new();
    };
    let is_dlq_enabled = input
        .observed
        .topics
        .get(topic)
        .is_some_and(|info| info.is_dlq_enabled());
    if !is_dlq_enabled && *topic != input.observed.dead_letter_topic.name {
        return Vec::new();
    }
    let message = format!(
        "{topic} is a dead-letter topic, so messages sent there would count as replayed without \
         reaching their consumers"
    );
    vec![Finding::new(
        ProblemKind::TargetIsDeadLetterTopic,
        input.observed.scan.messages,
        message,
    )]
}

/// Redrive sends nothing that it cannot record in the ledger.
pub(super) fn ledger_unwritable(input: &RuleInput<'_>) -> Vec<Finding> {
    match &input.observed.ledger {
        Some(ledger) if !ledger.is_writable() => {
            vec![Finding::new(
                ProblemKind::TrackingNotAuthorized,
                input.observed.scan.messages,
                ledger_unwritable_message(ledger),
            )]
        }
        _ => Vec::new(),
    }
}

/// Returns the message for a missing Write ACL on the ledger.
pub fn ledger_unwritable_message(ledger: &Ledger) -> String {
    format!(
        "not authorized to write to the ledger topic {}, which must record every message that is \
         sent or dismissed; grant Write on it to the queue's Kafka user",
        ledger.topic
    )
}

pub(super) fn cluster_not_ready(input: &RuleInput<'_>) -> Vec<Finding> {
    let to_problem = |topic: &UncreatableTopic| {
        let messages = input.observed.scan.messages;
        Finding::new(
            ProblemKind::ClusterNotReady,
            messages,
            topic.message.clone(),
        )
        .only_warn_if(!topic.is_certain)
    };
    input
        .observed
        .uncreatable_topics
        .iter()
        .map(to_problem)
        .collect()
}

pub(super) fn not_fenceable(input: &RuleInput<'_>) -> Vec<Finding> {
    let brokers = |state| {
        let matching = input
            .observed
            .verification
            .iter()
            .filter(|(_, other)| **other == state);
        let ids: Vec<_> = matching.map(|(id, _)| id.to_string()).collect();
        (!ids.is_empty()).then(|| ids.join(", "))
    };
    let to_problem = |message| {
        Finding::new(
            ProblemKind::NotFenceable,
            input.observed.scan.messages,
            message,
        )
    };
    if brokers(Verification::Unsupported).is_some() {
        return vec![to_problem(TOO_OLD.into())];
    }
    if let Some(conflict) = &input.observed.prefix_conflict {
        return vec![to_problem(conflict.clone())];
    }
    if let Some(disabled) = brokers(Verification::Off) {
        return vec![to_problem(format!(
            "transaction.partition.verification.enable is off on broker {disabled}, so a delayed \
             write from a stopped operator could corrupt the ledger; set it to true"
        ))];
    }
    Vec::new()
}
