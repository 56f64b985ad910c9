//! Rules for the kind of queue and for `spec.groupId`.

use super::{Claims, Evidence, RENAME, has_alias, listed, owner_field};
use crate::api::{DeadLetterFormat, DlqReason as Reason};
use crate::kafka::share_groups::{GroupKind, Reader};
use crate::queue::related::names::{names_group, says_retry};
use crate::queue::samples::Writer;
use crate::typos::is_likely_typo;
use crate::verify::Statement;
use std::collections::BTreeSet;

/// Keeps the message within the length of a condition's.
const MAX_GROUP_BYTES: usize = 249;

/// No framework writes dead letters for a share group by itself. An application's own code may, so
/// a mapping is contradicted only by the brokers' dead letters for the group.
pub(super) fn other_kind(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let spec = claims.spec;
    let is_written_by_brokers = evidence.related.other_topics.iter().any(|topic| {
        names_group(&topic.name, &spec.group_id, &BTreeSet::new())
            && matches!(topic.samples.mismatch(), Some((_, Some(Writer::Broker))))
    });
    if evidence.groups.get(&spec.group_id) != Some(&GroupKind::Share)
        || evidence.has_had_records != Some(false)
        || (spec.format == DeadLetterFormat::Custom && !is_written_by_brokers)
    {
        return Vec::new();
    }
    let message = format!(
        "group {} is a share group, and nothing has written its failures to {}. Use a \
         ShareGroupDLQ instead, so that the brokers keep them",
        spec.group_id, spec.topic.name
    );
    vec![Statement::new(Reason::NotAConsumerGroup, message)]
}

/// A group that has not started is unlisted too, so this needs one that the user may have meant.
pub(super) fn mistyped(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let is_named = evidence
        .samples
        .failures
        .iter()
        .any(|failure| failure.names_group);
    if is_named || suggestion(claims, evidence).is_none() {
        return Vec::new();
    }
    Vec::from_iter(unlisted(claims, evidence))
}

pub(super) fn unlisted(claims: &Claims<'_>, evidence: &Evidence) -> Option<Statement> {
    let group = &claims.spec.group_id;
    if evidence.groups.contains_key(group) || evidence.committed.is_none() {
        return None;
    }
    let suggestion = suggestion(claims, evidence)
        .map(|other| format!(" Did you mean {other:?}?"))
        .unwrap_or_default();
    let message = format!(
        "Kafka lists no group {group:?}, so no replay can start.{suggestion} If spec.groupId is \
         mistyped, correct it, and {RENAME}. Otherwise, start the application"
    );
    Some(Statement::new(Reason::GroupNotSeen, message))
}

fn suggestion<'a>(claims: &Claims<'_>, evidence: &'a Evidence) -> Option<&'a String> {
    let group = &claims.spec.group_id;
    if evidence.groups.contains_key(group) {
        return None;
    }
    let similar = evidence
        .groups
        .keys()
        .filter(|other| other.len() <= MAX_GROUP_BYTES && is_likely_typo(group, other))
        .min_by_key(|other| other.len().abs_diff(group.len()));
    sampled_owner(evidence).or(similar)
}

/// Returns a listed group that sampled dead letters name as their owner. Other names are never
/// shown, because a wrong mapping can take them from a header with payload data.
fn sampled_owner(evidence: &Evidence) -> Option<&String> {
    let groups = &evidence.groups;
    evidence.samples.of_others.iter().find_map(|failure| {
        let name = &failure.owner;
        let listed = |id: &str| Some(groups.get_key_value(id)?.0);
        listed(name).or_else(|| listed(&format!("connect-{name}")))
    })
}

/// Offsets expire, so it takes another reader of a topic to show that the group did not read it.
pub(super) fn reads_other_topics(claims: &Claims<'_>, evidence: &Evidence) -> Vec<Statement> {
    let spec = claims.spec;
    let read = evidence.read_topics(claims);
    let is_foreign = |topic: &String| {
        let is_reader = |reader: &Reader| {
            let is_retrying = reader.group.starts_with(&spec.group_id) && says_retry(topic);
            reader.topics.contains(topic) && !is_retrying
        };
        !read.contains(topic)
            && !spec.source_topics.contains(topic)
            && spec.retry_topics.iter().all(|retry| retry.name != *topic)
            && evidence.related.readers.iter().any(is_reader)
    };
    let failures = &evidence.samples.failures;
    let foreign = failures
        .iter()
        .filter(|failure| !failure.names_group || has_alias(spec))
        .filter(|failure| failure.topic.as_ref().is_some_and(is_foreign))
        .count();
    if foreign == 0 || read.is_empty() {
        return Vec::new();
    }

    let (group, topic, sources) = (&spec.group_id, &spec.topic.name, listed(read));
    let message = if let (Some(field), true) = (owner_field(spec), has_alias(spec)) {
        format!(
            "dead letters with the name in {field} come from topics that group {group} does not \
             read. Correct that field. If spec.groupId is wrong instead, correct it, and {RENAME}. \
             If several groups use the name, set spec.sourceTopics: {sources}"
        )
    } else if foreign == failures.len() {
        format!(
            "the dead letters in {topic} come from topics that group {group} does not read. If \
             spec.groupId or spec.topic.name is wrong, correct it, and {RENAME}. If the topic is \
             shared, set spec.sourceTopics: {sources}"
        )
    } else {
        format!(
            "some dead letters in {topic} come from topics that group {group} does not read, and \
             count as its own. Set spec.sourceTopics: {sources}"
        )
    };
    vec![Statement::new(Reason::GroupMismatch, message)]
}
