//! Rules for `spec.topic.name`.

use super::{Claims, Evidence, RECENT, RENAME};
use crate::api::DlqReason as Reason;
use crate::queue::related::names::{DeadLetterNames, is_for_everything, names_group};
use crate::queue::samples::SampledFailure;
use crate::time::Millis;
use crate::verify::{OtherTopic, Statement};
use std::collections::BTreeSet;

pub(super) fn holds_input(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    if !evidence.is_source_topic {
        return Vec::new();
    }
    let suggestion = with_new_failures(claims, evidence)
        .map(|other| format!(" Did you mean {}?", other.name))
        .unwrap_or_default();
    let message = format!(
        "group {} reads {}, and its records have no dead-letter headers, so it is a source \
         topic.{suggestion} Put the dead-letter topic in spec.topic.name, and {RENAME}",
        claims.spec.group_id, claims.spec.topic.name
    );
    vec![Statement::new(Reason::SameAsSource, message)]
}

pub(super) fn holds_retries(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let Some(group) = &evidence.related.retrying_group else {
        return Vec::new();
    };
    let message = format!(
        "{} is a retry topic that group {group} reads, so its messages may still succeed, and no \
         replay starts. Put the dead-letter topic in spec.topic.name, and {RENAME}",
        claims.spec.topic.name
    );
    vec![Statement::new(Reason::TopicMismatch, message)]
}

pub(super) fn cycle(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let (group, topic) = (&claims.spec.group_id, &claims.spec.topic.name);
    let assigned = evidence.related.assigned.get(group);
    if !evidence.has_cycle || !assigned.is_some_and(|topics| topics.contains(topic)) {
        return Vec::new();
    }
    let message = format!(
        "group {group} consumes {topic}, which is its own spec.topic.name, so a failed message \
         circles until it succeeds. Those messages are unconfirmed. Take the topic out of the \
         consumers' subscription, which may be a pattern"
    );
    vec![Statement::new(Reason::DeadLetterCycle, message)]
}

pub(super) fn failures_elsewhere(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let (Some(other), false) = (
        with_new_failures(claims, evidence),
        evidence.is_source_topic,
    ) else {
        return Vec::new();
    };
    let (samples, topic) = (&evidence.samples, &claims.spec.topic.name);
    let alternative = if samples.formats.is_empty() {
        String::new()
    } else if samples.failures.is_empty() {
        format!(". If {topic} is right, correct spec.groupId instead")
    } else {
        format!(". If the group uses both topics, or {topic} has open messages, keep both queues")
    };
    let message = format!(
        "failures of group {} arrive in {}, where no queue counts them. Did you mean that topic? \
         Put it in spec.topic.name, and {RENAME}{alternative}",
        claims.spec.group_id, other.name
    );
    vec![Statement::new(Reason::TopicMismatch, message)]
}

/// Groups may share a topic, but hardly one that is named for a source which they do not read.
pub(super) fn belongs_to_others(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let (group, topic) = (&claims.spec.group_id, &claims.spec.topic.name);
    let read = evidence.read_topics(claims);
    let others = evidence.samples.of_others.iter();
    let sources: BTreeSet<_> = others.filter_map(|it| it.topic.clone()).collect();
    let name = DeadLetterNames::new([topic.clone()].into());
    let own_sources = read.iter().map(|topic| (*topic).clone()).collect();
    if read.is_empty()
        || !evidence.samples.failures.is_empty()
        || !sources.is_disjoint(&own_sources)
        || name.of(group, &sources).is_empty()
        || !name.of(group, &own_sources).is_empty()
        || with_new_failures(claims, evidence).is_some()
    {
        return Vec::new();
    }
    let message = format!(
        "{topic} holds the failures of a topic that group {group} does not read, and none of its \
         own. Correct spec.groupId or spec.topic.name, and {RENAME}"
    );
    vec![Statement::new(Reason::GroupMismatch, message)]
}

fn with_new_failures<'a>(claims: &Claims<'_>, evidence: &'a Evidence) -> Option<&'a OtherTopic> {
    let own_failures = evidence.samples.failures.iter();
    let newest_own = own_failures.map(|it| it.timestamp).max();
    let since = newest_own
        .unwrap_or(Millis::MIN)
        .clamp(claims.declared_at - RECENT, claims.declared_at);
    evidence.related.other_topics.iter().find(|topic| {
        topic.samples.failures.iter().any(|failure| {
            failure.timestamp > since
                && !failure.is_return
                && is_own(claims, evidence, topic, failure)
        })
    })
}

/// A dead letter that names no owner is the group's if its topic is named after the group, or if no
/// other group reads its source.
fn is_own(
    claims: &Claims<'_>,
    evidence: &Evidence,
    topic: &OtherTopic,
    failure: &SampledFailure,
) -> bool {
    if failure.names_group {
        return true;
    }
    let group = &claims.spec.group_id;
    let mut sources = evidence.read_topics(claims);
    match &failure.topic {
        Some(source) => sources.retain(|read| *read == source),
        None if is_for_everything(&topic.name) => return false,
        None => {}
    }
    let is_only_reader = sources
        .iter()
        .all(|source| evidence.is_only_reader(group, source));
    let owned = sources.iter().map(|source| (*source).clone()).collect();
    !topic.has_queue
        && !sources.is_empty()
        && (is_only_reader || names_group(&topic.name, group, &owned))
}
