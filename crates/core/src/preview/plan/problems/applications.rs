//! Problems that arise only where an application writes the dead letters and commits offsets.

use super::messages::{for_target, grant};
use super::originals::needs_format;
use super::rule::{MessageProblem, RuleInput, problem};
use crate::api::text::pluralize;
use crate::api::{CommitOrder, Problem, ProblemSubtype, ProblemType, Remedy, SpecField};
use crate::format::is_internal_topic;

pub(super) fn not_committed(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    if !is_own_group(input) || input.request.spec.allow_uncommitted {
        return Vec::new();
    }
    let found = MessageProblem::new(
        ProblemType::GroupNotInitialised,
        &input.observed.scan.records.not_committed,
        |count| {
            format!(
                "group {} has not committed past {count} message<|s>, so it may receive <it|them> \
                 again by itself, and a replay would duplicate <it|them>",
                input.request.group
            )
        },
    );
    let wait = Remedy::manual(
        "wait for its next commit, or restart it if it has stopped, check that it has not \
         processed <it|them> by then, and take a new preview",
    );
    let allow = Remedy::set(
        "send <it|them> anyway, if the group is past <it|them> and will not commit",
        [SpecField::AllowUncommitted.to(true)],
    );
    Vec::from_iter(found.map(|found| {
        found
            .with_subtype(ProblemSubtype::NotCommitted)
            .with_remedy(wait)
            .with_exclusion()
            .with_remedy(allow)
    }))
}

pub(super) fn inexact_copy(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    if input.request.spec.allow_inexact_copies || needs_format(input) {
        return Vec::new();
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
    let found = MessageProblem::new(
        ProblemType::PayloadUnavailable,
        &input.observed.scan.payloads.inexact,
        |count| {
            format!(
                "the <original|originals> of {count} dead <letter|letters> cannot be \
                 found{cause}. Only the application's own <copy is|copies are> left, which can \
                 lack {missing} or differ from the original. Inspect <it|them> first"
            )
        },
    );
    let allow = Remedy::set(
        "send the <copy|copies> anyway",
        [SpecField::AllowInexactCopies.to(true)],
    );
    Vec::from_iter(found.map(|found| {
        found
            .with_subtype(ProblemSubtype::InexactCopy)
            .with_remedy(allow)
            .with_exclusion()
    }))
}

/// The warning for copies that would be sent. Unlike a broker's, most have their headers.
pub(super) fn copies_sent(input: &RuleInput<'_>) -> Vec<Problem> {
    let scan = &input.observed.scan;
    let (subtype, count, message) = match scan.payloads.inexact.count() {
        _ if input.observed.application.is_none() => return Vec::new(),
        0 if input.observed.format.loses_headers() => (
            ProblemSubtype::ExactCopy,
            scan.payloads.embedded_only + scan.without_source.count(),
            "<message|messages> would be sent from the dead letter's copy of the key and value, \
             which can lack the original's headers",
        ),
        0 => (
            ProblemSubtype::ExactCopy,
            scan.payloads.embedded_only,
            "<message is|messages are> not at <its|their> source position and would be sent \
             from the dead letter's exact copy",
        ),
        inexact if input.request.spec.allow_inexact_copies => (
            ProblemSubtype::InexactCopy,
            inexact,
            "<message|messages> would be sent from the application's own copy, which can lack \
             fields or differ from the original",
        ),
        _ => return Vec::new(),
    };
    if count == 0 {
        return Vec::new();
    }
    vec![
        problem(
            ProblemType::HeadersLost,
            count,
            pluralize(count, &format!("{count} {message}")),
        )
        .with_subtype(subtype),
    ]
}

/// A framework that cannot serialize the value may write the dead letter without one.
pub(super) fn null_copies(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let found = MessageProblem::new(
        ProblemType::HeadersLost,
        &input.observed.scan.payloads.null_copies,
        |count| {
            format!(
                "{count} <copy has|copies have> no value, although the original may have had one. \
                 <It|They> would be sent as <a tombstone|tombstones>, which consumers may take \
                 for a deletion"
            )
        },
    );
    Vec::from_iter(found.map(|found| {
        found
            .with_subtype(ProblemSubtype::Tombstones)
            .with_exclusion()
    }))
}

pub(super) fn internal_topic(input: &RuleInput<'_>) -> Vec<MessageProblem> {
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
            problems.push(
                for_target(input, ProblemType::TargetMissing, target, cause)
                    .with_subtype(ProblemSubtype::InternalTopic)
                    .with_exclusion(),
            );
        }
    }
    problems
}

pub(super) fn repeats_effects(input: &RuleInput<'_>) -> Vec<Problem> {
    if !is_streams(input) || !is_own_group(input) {
        return Vec::new();
    }
    let message = "a replay runs the whole topology again, and repeats any output or aggregation \
                   that the first attempt had already made. Behind a cached aggregation, a dead \
                   letter may even hold a record that was processed"
        .into();
    vec![
        problem(
            ProblemType::ConsumerMayStall,
            input.observed.scan.messages,
            message,
        )
        .with_subtype(ProblemSubtype::RepeatsEffects),
    ]
}

pub(super) fn below_commit_interval(input: &RuleInput<'_>) -> Vec<Problem> {
    let Some(application) = &input.observed.application else {
        return Vec::new();
    };
    if !is_own_group(input) {
        return Vec::new();
    }

    let timeout = input.request.spec.canary.step_timeout_seconds;
    let interval = application.rule.interval_seconds;
    // A step that just misses one commit needs the next.
    if timeout > interval + interval / 4 {
        return Vec::new();
    }
    let blocking = timeout < interval;
    let message = format!(
        "the application commits every {interval} s, so a step {} time out after {timeout} s",
        if blocking { "would" } else { "may" },
    );
    let problem = Problem {
        blocking,
        ..problem(
            ProblemType::StepTimeoutShort,
            input.observed.scan.messages,
            message,
        )
    };
    vec![
        problem
            .with_subtype(ProblemSubtype::BelowCommitInterval)
            .with_remedy(wait_for(application.rule.step_timeout_seconds.into())),
    ]
}

/// Without its retry topics, a message that is failing would count as settled.
pub(super) fn retry_topics(input: &RuleInput<'_>) -> Vec<Problem> {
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
                problem(ProblemType::NotAuthorized, messages, message)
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
    vec![
        problem(ProblemType::NoSettlingGroup, messages, message)
            .with_subtype(ProblemSubtype::RetryTopicsUnknown),
    ]
}

pub(super) fn wait_for(seconds: i64) -> Remedy {
    Remedy::set(
        format!("wait {seconds} s for each step"),
        [SpecField::StepTimeout.to(seconds)],
    )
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
