//! Rules for the topics that a spec says the application reads.

use super::{Claims, Evidence, SELECTED_TOPICS, listed, selected_topics};
use crate::api::{DlqReason as Reason, RetryTopic};
use crate::format::{is_internal_topic, reader_of};
use crate::queue::related::names::says_retry;
use crate::typos::is_likely_typo;
use crate::verify::Statement;
use std::collections::BTreeSet;

/// Returns the first topic that the group cannot be reading, and why. Until the group reads anything,
/// its topics may be yet to be created.
fn first_unread(topics: &[String], claims: &Claims<'_>, evidence: &Evidence) -> Option<String> {
    let group = &claims.spec.group_id;
    let read = evidence.read_topics(claims);
    if read.is_empty() {
        return None;
    }
    let assigned = evidence.related.assigned.get(group);
    let is_active = assigned.is_some_and(|topics| !topics.is_empty());
    topics.iter().find_map(|topic| {
        if evidence.related.missing.contains(topic) {
            Some(format!("{topic}, which does not exist"))
        } else {
            (is_active && !read.contains(topic))
                .then(|| format!("{topic}, which group {group} does not read"))
        }
    })
}

pub(super) fn unread_selection(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let selected = selected_topics(claims.spec.auto_replay.as_deref());
    let Some(wrong) = first_unread(selected, claims, evidence) else {
        return Vec::new();
    };
    let read = listed(evidence.read_topics(claims));
    let message = format!("{SELECTED_TOPICS} lists {wrong}. Choose among {read}");
    vec![Statement::new(Reason::SourceTopicMismatch, message)]
}

pub(super) fn wrong_sources(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let spec = claims.spec;
    let Some(wrong) = first_unread(&spec.source_topics, claims, evidence) else {
        return Vec::new();
    };
    let read = evidence.read_topics(claims);
    let is_unrelated = |topic| !read.contains(topic) && !evidence.related.missing.contains(topic);
    let alternative = if spec.source_topics.iter().all(is_unrelated) {
        ", or correct spec.groupId"
    } else {
        ""
    };
    let fitting = listed(read.into_iter().filter(|topic| !is_implied(claims, topic)));
    let message =
        format!("spec.sourceTopics lists {wrong}. Set spec.sourceTopics: {fitting}{alternative}");
    vec![Statement::new(Reason::SourceTopicMismatch, message)]
}

pub(super) fn unlisted_sources(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let spec = claims.spec;
    if spec.source_topics.is_empty() || !wrong_sources(claims, evidence).is_empty() {
        return Vec::new();
    }
    let has_failures = |topic: &String| {
        let mut sampled = evidence.samples.failures.iter();
        sampled.any(|failure| failure.topic.as_ref() == Some(topic))
            || evidence
                .counted
                .unowned
                .iter()
                .any(|(owner, _)| owner == reader_of(topic))
    };
    let mut unlisted = evidence.read_topics(claims);
    unlisted.retain(|topic| {
        !spec.source_topics.contains(topic) && !is_implied(claims, topic) && has_failures(topic)
    });
    if unlisted.is_empty() {
        return Vec::new();
    }
    let message = format!(
        "group {} also fails on messages from {}, which are not replayed. Add that to \
         spec.sourceTopics",
        spec.group_id,
        listed(unlisted).trim_matches(['[', ']'])
    );
    vec![Statement::new(Reason::SourceTopicMismatch, message)]
}

/// Whether a group reads the topic without its being a source.
fn is_implied(claims: &Claims<'_>, topic: &str) -> bool {
    let spec = claims.spec;
    (says_retry(topic) && !spec.source_topics.iter().any(|source| source == topic))
        || is_internal_topic(topic, Some(&spec.group_id))
        || spec.retry_topics.iter().any(|retry| retry.name == topic)
        || spec
            .replay_topic
            .as_ref()
            .is_some_and(|replay| replay.matches(topic))
}

pub(super) fn wrong_retry_topics(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    if evidence.read_topics(claims).is_empty() {
        return Vec::new();
    }
    let mut retry_topics = claims.spec.retry_topics.iter();
    let message = retry_topics.find_map(|retry| wrong_retry_topic(claims, evidence, retry));
    Vec::from_iter(message.map(|message| Statement::new(Reason::RetryTopicMismatch, message)))
}

fn wrong_retry_topic(
    claims: &Claims<'_>,
    evidence: &Evidence,
    retry: &RetryTopic,
) -> Option<String> {
    let RetryTopic { name, group_id, .. } = retry;
    let (spec, related) = (claims.spec, &evidence.related);
    let assigned = related.assigned.get(group_id)?;
    let is_of_application = group_id.starts_with(&spec.group_id);
    let others: BTreeSet<_> = assigned
        .iter()
        .filter(|topic| is_of_application && spec.retry_topics.iter().all(|it| it.name != **topic))
        .filter(|topic| *group_id != spec.group_id || says_retry(topic))
        .collect();
    let name_remedy = match others.first() {
        Some(other) => format!("Did you mean {other}?"),
        None => "Correct its name".into(),
    };
    if related.missing.contains(name) {
        return Some(format!(
            "spec.retryTopics lists {name}, which does not exist, so no replay can start. {name_remedy}"
        ));
    }

    let readers = related
        .readers
        .iter()
        .filter(|reader| reader.topics.contains(name));
    let readers: Vec<_> = readers.map(|reader| &reader.group).collect();
    if assigned.contains(name) || readers.contains(&group_id) {
        return None;
    }
    let is_related =
        |other: &&&String| other.starts_with(&spec.group_id) || is_likely_typo(group_id, other);
    let remedy = match readers.iter().find(is_related) {
        Some(reader) => format!("Set its groupId: {reader}"),
        None if assigned.is_empty() => return None,
        None => name_remedy,
    };
    Some(format!(
        "spec.retryTopics says that group {group_id} reads {name}, but it does not, so a replay \
         cannot follow its messages there. {remedy}"
    ))
}

pub(super) fn unlisted_retry_topics(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let undeclared = evidence.related.undeclared_retry_topics.first();
    let (Some(RetryTopic { name, group_id, .. }), true) =
        (undeclared, wrong_retry_topics(claims, evidence).is_empty())
    else {
        return Vec::new();
    };
    let message = format!(
        "failed messages wait in {name}, which spec.retryTopics lacks, so a replay would call them \
         processed too early. Add {{name: {name}, groupId: {group_id}}} to spec.retryTopics"
    );
    vec![Statement::new(Reason::RetryTopicMismatch, message)]
}
