//! Judges the spec of a ConsumerGroupDLQ, with one small rule for each claim. Pure.

mod dead_letter_topic;
mod group;
mod mapping;
mod sources;

use super::{Evidence, Statement, Verdict};
use crate::api::text::shell_quote;
use crate::api::{AutoReplay, ConsumerGroupDLQ, ConsumerGroupDLQSpec, DlqReason, QueueResource};
use crate::kafka::share_groups::GroupKind;
use crate::time::Millis;
use std::collections::BTreeSet;

/// The group and the topic are immutable. This replaces the queue, whichever tool applies it.
pub const RENAME: &str = "change metadata.name to get a new queue, then delete the old one";
/// Dead letters that are this much older than the queue are a history that the user has left behind.
const RECENT: Millis = 24 * 3_600_000;
pub(super) const SELECTED_TOPICS: &str = "spec.autoReplay.selection.sourceTopics";
const MAX_LISTED_TOPICS: usize = 5;

#[derive(Clone, Copy)]
pub struct Claims<'a> {
    pub spec: &'a ConsumerGroupDLQSpec,
    pub namespace: &'a str,
    pub declared_at: Millis,
}

type Rule = fn(&Claims<'_>, &Evidence) -> Vec<Statement>;

/// The first contradiction gives the condition its reason, so causes come before their effects.
const RULES: &[Rule] = &[
    dead_letter_topic::holds_input,
    mapping::other_format,
    group::other_kind,
    group::mistyped,
    dead_letter_topic::holds_retries,
    dead_letter_topic::cycle,
    dead_letter_topic::failures_elsewhere,
    dead_letter_topic::belongs_to_others,
    mapping::own_failures_as_those_of_others,
    mapping::faults,
    sources::wrong_sources,
    sources::unlisted_sources,
    sources::unread_selection,
    group::reads_other_topics,
    sources::wrong_retry_topics,
    sources::unlisted_retry_topics,
];

pub fn judge(claims: &Claims<'_>, evidence: &Evidence) -> Verdict {
    let contradictions: Vec<_> = RULES
        .iter()
        .flat_map(|rule| rule(claims, evidence))
        .collect();
    if !contradictions.is_empty() {
        return Verdict::Contradicted(contradictions);
    }
    if let Some(unlisted) = group::unlisted(claims, evidence) {
        return Verdict::Unknown(unlisted);
    }

    let ConsumerGroupDLQSpec {
        group_id, topic, ..
    } = claims.spec;
    let topic = &topic.name;
    if evidence.samples.failures.is_empty() {
        let advice = if !evidence.samples.of_others.is_empty() {
            let owner = owner_field(claims.spec).map(|field| format!(", {field}"));
            format!(
                ", only those of others. Unless it is shared, check spec.groupId{} and \
                 spec.topic.name",
                owner.unwrap_or_default()
            )
        } else if evidence.groups.get(group_id) == Some(&GroupKind::Share) {
            ". If its consumers write none themselves, failed messages are lost: use a \
             ShareGroupDLQ instead"
                .into()
        } else {
            String::new()
        };
        return Verdict::awaiting(format!(
            "{topic} has no dead letter of group {group_id} to check the spec against{advice}"
        ));
    }
    match evidence.position_report() {
        None if evidence.are_positions_pending => {
            Verdict::awaiting("the dead letters have not been compared with their originals yet")
        }
        Some(report) if report.confirmed == 0 && claims.spec.mapping().has_position() => {
            Verdict::awaiting(
                "no sampled dead letter can be matched with the record that it names. It has no \
                 copy, key or timestamp that any record has, or the record is gone or may not be \
                 read",
            )
        }
        _ => Verdict::Confirmed,
    }
}

/// Nothing is read for such a queue, so this comes before any evidence.
pub fn names_ledger(spec: &ConsumerGroupDLQSpec, ledger: &str) -> Option<Statement> {
    let retry_topics = spec.retry_topics.iter().map(|retry| &retry.name);
    let mut topics = retry_topics
        .chain(&spec.source_topics)
        .chain([&spec.topic.name]);
    topics.any(|topic| topic == ledger).then(|| {
        let message = format!(
            "{ledger} is Redrive's ledger. Name only the application's own topics in the spec"
        );
        Statement::new(DlqReason::InvalidTopicName, message)
    })
}

impl<'a> Claims<'a> {
    pub fn of(object: &'a ConsumerGroupDLQ) -> Self {
        let created = object.metadata.creation_timestamp.as_ref();
        Self {
            spec: &object.spec,
            namespace: object.queue_namespace(),
            declared_at: created.map_or(0, |time| time.0.as_millisecond()),
        }
    }

    /// For an existing queue, `create` changes nothing and prints the format of its dead letters.
    pub fn detect_format_command(&self) -> String {
        format!(
            "kubectl redrive create {} --dead-letter-topic {} -n {}",
            shell_quote(&self.spec.group_id),
            self.spec.topic.name,
            self.namespace
        )
    }
}

impl Evidence {
    /// The topics that the group is known to read.
    fn read_topics(&self, claims: &Claims<'_>) -> BTreeSet<&String> {
        let group = &claims.spec.group_id;
        let own = self
            .related
            .readers
            .iter()
            .filter(|reader| reader.group == *group);
        let mut topics: BTreeSet<_> = own.flat_map(|reader| &reader.topics).collect();
        topics.extend(self.committed.iter().flatten());
        topics.extend(self.related.assigned.get(group).into_iter().flatten());
        topics.remove(&claims.spec.topic.name);
        topics
    }

    /// Whether the topic's readers are known, and the group is the only one.
    fn is_only_reader(&self, group: &str, topic: &str) -> bool {
        let readers = self.related.readers.iter();
        let mut readers = readers.filter(|it| it.topics.contains(topic)).peekable();
        self.are_all_groups_known
            && readers.peek().is_some()
            && readers.all(|reader| reader.group == group)
    }
}

/// Returns the field that says how dead letters name the application, if it has one.
pub(super) fn owner_field(spec: &ConsumerGroupDLQSpec) -> Option<&'static str> {
    if spec.connector.is_some() {
        return Some("spec.connector");
    }
    let custom = spec.custom.as_ref()?;
    if custom.owner.is_some() {
        return Some("spec.custom.owner");
    }
    let in_envelope = custom.envelope.as_ref()?.owner.as_ref();
    in_envelope.map(|_| "spec.custom.envelope.owner")
}

/// Whether the application has a name of its own. A dead letter with that name says nothing about
/// the group.
pub(super) fn has_alias(spec: &ConsumerGroupDLQSpec) -> bool {
    let owner = spec.custom.as_ref().and_then(|it| it.owner.as_ref());
    spec.connector.is_some() || owner.is_some_and(|owner| owner.value.is_some())
}

pub(super) fn selected_topics(policy: Option<&AutoReplay>) -> &[String] {
    policy.map_or(&[], |policy| &policy.selection.source_topics)
}

/// Returns a list as YAML.
pub(super) fn listed<'a>(topics: impl IntoIterator<Item = &'a String>) -> String {
    let mut names: Vec<_> = topics.into_iter().map(String::as_str).collect();
    if names.len() > MAX_LISTED_TOPICS {
        names.splice(MAX_LISTED_TOPICS.., ["..."]);
    }
    format!("[{}]", names.join(", "))
}
