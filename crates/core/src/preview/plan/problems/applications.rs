//! Problems that arise only where an application writes the dead letters and commits offsets.

use super::messages::{for_target, grant};
use super::originals::needs_format;
use super::rule::{Finding, RuleInput};
use crate::api::{CommitOrder, ProblemKind, Remedy, SpecField};
use crate::format::is_internal_topic;

pub(super) fn not_committed(input: &RuleInput<'_>) -> Vec<Finding> {
    if !is_own_group(input) || input.request.spec.allow_uncommitted {
        return Vec::new();
    }
    let found = Finding::if_any(
        ProblemKind::NotCommitted,
        &input.observed.scan.records.not_committed,
        |count| {
            format!(
                "group {} has not committed past {count} message<|s>, so it may receive <it|them> \
                 again by itself, and a replay would duplicate <it|them>",
                input.request.group
            )
        },
    );
    Vec::from_iter(found)
}

pub(super) fn inexact_copy(input: &RuleInput<'_>) -> Vec<Finding> {
    if needs_format(input) {
        return Vec::new();
    }
    let copies = &input.observed.scan.payloads.inexact;
    if input.request.spec.allow_inexact_copies {
        let found = Finding::if_any(ProblemKind::InexactCopy, copies, |count| {
            format!(
                "{count} <message|messages> would be sent from the application's own copy, which \
                 can lack fields or differ from the original"
            )
        });
        return Vec::from_iter(found.map(|found| found.only_warn_if(true)));
    }

    let cause = match input.observed.lookups {
        None => {
            ", because of retention, a migration, or a position that is missing or never existed"
        }
        Some(_) if input.observed.scan.without_source.is_empty() => {
            ", because of retention or a migration"
        }
        // The search reports its own causes.
        Some(_) => "",
    };
    let missing = if input.observed.lookups.is_some() {
        "the key, headers and fields,"
    } else {
        "fields"
    };
    let found = Finding::if_any(ProblemKind::InexactCopy, copies, |count| {
        format!(
            "the <original|originals> of {count} dead <letter|letters> cannot be \
                 found{cause}. Only the application's own <copy is|copies are> left, which can \
                 lack {missing} or differ from the original. Inspect <it|them> first"
        )
    });
    let allow = Remedy::set(
        "send the <copy|copies> anyway",
        [SpecField::AllowInexactCopies.to(true)],
    );
    Vec::from_iter(found.map(|found| found.with_remedy(allow).with_exclusion()))
}

/// A framework that cannot serialize the value may write the dead letter without one.
pub(super) fn null_copies(input: &RuleInput<'_>) -> Vec<Finding> {
    let found = Finding::if_any(
        ProblemKind::Tombstones,
        &input.observed.scan.payloads.null_copies,
        |count| {
            format!(
                "{count} <copy has|copies have> no value, although the original may have had one. \
                 <It|They> would be sent as <a tombstone|tombstones>, which consumers may take \
                 for a deletion"
            )
        },
    );
    let is_harmless = input.is_scratch_copy() && !input.has_compacted_target();
    Vec::from_iter(found.map(|found| found.only_warn_if(is_harmless)))
}

pub(super) fn internal_topic(input: &RuleInput<'_>) -> Vec<Finding> {
    let application = (!is_streams(input)).then_some(input.request.group);
    let mut problems = Vec::new();
    for target in input.targets {
        if is_internal_topic(&target.topic, application) {
            let cause = format!(
                "{} is an internal topic of Kafka Streams. Its records are intermediate results, \
                 and their input is unknown. Produce the input again yourself, then dismiss the \
                 messages",
                target.topic
            );
            problems.push(for_target(input, ProblemKind::InternalTopic, target, cause));
        }
    }
    problems
}

/// Without its retry topics, a message that is failing would count as settled.
pub(super) fn retry_topics(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(application) = &input.observed.application else {
        return Vec::new();
    };
    if !is_own_group(input) {
        return Vec::new();
    }

    let has_retries =
        application.rule.order == CommitOrder::Chained || !application.retry_topics.is_empty();
    if !has_retries || input.targets.is_empty() {
        return Vec::new();
    }
    let messages = input.observed.scan.messages;
    let unusable = application
        .retry_topics
        .iter()
        .find(|(_, topic)| !topic.is_readable());
    let message = match unusable {
        Some((name, topic)) if topic.is_read_denied() => {
            let message =
                format!("not authorized to follow messages through the retry topic {name}");
            return vec![
                Finding::new(ProblemKind::TrackingNotAuthorized, messages, message)
                    .with_remedy(grant("Describe and Read", name)),
            ];
        }
        Some((name, _)) => {
            format!(
                "retry topic {name} does not exist; correct spec.retryTopics of the \
                 ConsumerGroupDLQ"
            )
        }
        None if application.retry_topics.is_empty() => format!(
            "no retry topic was found, because neither group {0} nor one named {0}-retry* reads a \
             matching topic. Start the application, or list its retry topics in spec.retryTopics \
             of the ConsumerGroupDLQ",
            input.request.group
        ),
        None => return Vec::new(),
    };
    vec![Finding::new(
        ProblemKind::RetryTopicMismatch,
        messages,
        message,
    )]
}

/// The application still works on these messages, so a replay would repeat those that succeed.
pub(super) fn still_retried(input: &RuleInput<'_>) -> Vec<Finding> {
    let application = input.observed.application.as_ref();
    let Some(group) = application.and_then(|application| application.retrying_group.as_ref())
    else {
        return Vec::new();
    };
    let cause = format!(
        "{} is a retry topic of group {group}, so its messages may have been processed since",
        input.observed.dead_letter_topic.name
    );
    let found = Finding::new(
        ProblemKind::RetryTopicMismatch,
        input.observed.scan.messages,
        cause,
    );
    vec![found.with_remedy(Remedy::manual(
        "create a queue for the application's dead-letter topic instead",
    ))]
}

fn is_own_group(input: &RuleInput<'_>) -> bool {
    input.settling_group == Some(input.request.group)
}

fn is_streams(input: &RuleInput<'_>) -> bool {
    input
        .observed
        .application
        .as_ref()
        .is_some_and(|application| application.rule.is_streams)
}
