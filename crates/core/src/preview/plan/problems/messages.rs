//! Problems with specific messages. Each lists the affected dead letters so that a replay can skip them.

use super::rule::{MessageProblem, RuleInput, problem};
use crate::api::text::{counted, pluralize};
use crate::api::{PreviewTarget, ProblemType};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::preview::plan::input::target_topic;
use crate::queue::format::broker::MAX_CONTEXT_BYTES;
use crate::scan::result::SuspectedReplacements;
use crate::scan::select::exclusion;
use crate::scan::select::misses::time;
use crate::scan::topics::TopicInfo;
use std::collections::BTreeSet;

pub(super) fn target_missing(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let missing = input.targets.iter().filter(|target| !target.exists && !is_describe_denied(input, &target.topic));
    let to_problem = |target: &PreviewTarget| {
        let message = format!(
            "target topic {} does not exist ({}); create it, or choose another with spec.target.topic",
            target.topic,
            counted(target.messages.unsigned_abs(), "message")
        );
        for_target(input, ProblemType::TargetMissing, target, message)
    };
    missing.map(to_problem).collect()
}

pub(super) fn not_authorized(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let write_problem = |target: &PreviewTarget| {
        let (action, acls) = missing_target_acls(input, target)?;
        let message = format!(
            "not authorized to {action} {} ({}); grant {acls} on topic {} to the queue's Kafka user",
            target.topic,
            counted(target.messages.unsigned_abs(), "message"),
            target.topic
        );
        Some(for_target(input, ProblemType::NotAuthorized, target, message))
    };
    let read_problem = |topic: &String| {
        let dead_letters = dead_letters_from(input, |source| source.topic == *topic);
        let count = count(&dead_letters);
        let acls = missing_read_acls(input, topic);
        let message = format!(
            "not authorized to read the original record<|s> of {count} message<|s>; grant {acls} on topic {topic} to the queue's Kafka user"
        );
        MessageProblem { problem: problem(ProblemType::NotAuthorized, count, pluralize(count, &message)), dead_letters }
    };
    let sources: BTreeSet<&String> =
        input.observed.scan.selected_by_source.keys().map(|source| &source.topic).collect();
    let unreadable = sources.into_iter().filter(|topic| is_read_denied(input, topic));
    input.targets.iter().filter_map(write_problem).chain(unreadable.map(read_problem)).collect()
}

/// The selection filters on keys or headers of records that the Kafka user cannot read. It is unknown which of them match, so
/// none is selected and there are no dead letters to skip.
pub(super) fn filtered_content_unreadable(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let to_problem = |(topic, count): (&String, &u64)| {
        let acls = missing_read_acls(input, topic);
        let message = format!(
            "not authorized to read the original record<|s> of {count} dead letter<|s>, which the selection needs in order to match keys, headers or payloads; grant {acls} on topic {topic} to the queue's Kafka user, then create a new DLQReplay"
        );
        MessageProblem {
            problem: problem(ProblemType::NotAuthorized, *count, pluralize(*count, &message)),
            dead_letters: PartitionSets::new(),
        }
    };
    input.observed.scan.read_denied.iter().map(to_problem).collect()
}

fn missing_read_acls(input: &RuleInput<'_>, topic: &str) -> &'static str {
    if is_describe_denied(input, topic) { "Describe and Read" } else { "Read" }
}

/// Returns the operation that is denied on the target, and the ACLs that would allow it.
fn missing_target_acls(input: &RuleInput<'_>, target: &PreviewTarget) -> Option<(&'static str, &'static str)> {
    let info = input.observed.topics.get(&target.topic)?;
    match info.found() {
        None => info.is_describe_denied().then_some(("describe", "Describe, DescribeConfigs and Write")),
        Some(_) if !target.authorized => Some(("write to", "Write")),
        // A missing Read ACL on a source topic is reported separately.
        Some(_) if target_topic(input.request.spec).is_some() && !info.is_readable() => {
            Some(("check, after an interruption, what was sent to", "Read"))
        }
        // Without the configs, it is unknown whether the topic would accept the messages.
        Some(_) => info.configs.is_none().then_some(("read the configs of", "DescribeConfigs")),
    }
}

fn is_describe_denied(input: &RuleInput<'_>, topic: &str) -> bool {
    input.observed.topics.get(topic).is_some_and(TopicInfo::is_describe_denied)
}

fn is_read_denied(input: &RuleInput<'_>, topic: &str) -> bool {
    input.observed.topics.get(topic).is_some_and(TopicInfo::is_read_denied)
}

pub(super) fn payload_unavailable(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let unreadable = dead_letters_from(input, |source| is_read_denied(input, &source.topic));
    let gone = without(&input.observed.scan.unavailable, [&unreadable, &input.observed.scan.compacted_away]);
    let hint =
        if input.observed.application.is_none() { ", and set copyRecords: true for future dead letters" } else { "" };
    for_dead_letters(ProblemType::PayloadUnavailable, &gone, |count, exclude| {
        format!(
            "{count} <message is|messages are> no longer in <its|their> source topic, and <its dead letter has|their dead letters have> no embedded payload; exclude <it|them> with {exclude}{hint}"
        )
    })
}

pub(super) fn too_large(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    for_dead_letters(ProblemType::TooLarge, &input.observed.scan.too_large, |count, exclude| {
        format!(
            "{count} <message exceeds|messages exceed> max.message.bytes of <its|their> target once the replay headers are added, even when compressed; increase that limit, or leave <it|them> in the queue with {exclude}"
        )
    })
}

pub(super) fn oversized_error_headers(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    for_dead_letters(ProblemType::TooLarge, &input.observed.scan.context_too_large, |count, exclude| {
        format!(
            "{count} <dead letter has|dead letters have> more than {MAX_CONTEXT_BYTES} bytes of __dlq.errors.* headers and may be forged; exclude <it|them> with {exclude}, or drop those headers with target.errorHeaders: Drop"
        )
    })
}

pub(super) fn key_required(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    for_dead_letters(ProblemType::KeyRequired, &input.observed.scan.keyless, |count, exclude| {
        format!(
            "{count} <message has|messages have> no key, but <its|their> target is compacted and requires one; choose another target, or exclude <it|them> with {exclude}"
        )
    })
}

pub(super) fn source_recreated(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let scan = &input.observed.scan;
    let certain = without(&scan.replaced, scan.suspected_replacements.values().map(|suspects| &suspects.dead_letters));
    let certain = for_dead_letters(ProblemType::SourceRecreated, &certain, |count, exclude| {
        format!(
            "{count} dead <letter points|letters point> to a source offset that now holds a different record or none: the topic was recreated, and <it has|they have> no embedded payload; leave <it|them> in the queue with {exclude}"
        )
    });
    certain.into_iter().chain(scan.suspected_replacements.iter().flat_map(maybe_recreated)).collect()
}

fn maybe_recreated((topic, suspects): (&String, &SuspectedReplacements)) -> Vec<MessageProblem> {
    for_dead_letters(ProblemType::SourceRecreated, &suspects.dead_letters, |count, exclude| {
        format!(
            "topic {topic} may have been recreated: {count} <record is|records are> newer than <its|their> dead letter<|s> (for example, a record from {} with a dead letter from {}). This also happens when a producer's clock or event time is ahead. If the topic was not recreated, set spec.trustSources: [{topic}]. If it was, <this is an unrelated record|these are unrelated records>: leave <it|them> in the queue with {exclude}",
            time(suspects.record_time),
            time(suspects.dead_letter_time)
        )
    })
}

fn without<'a>(offsets: &PartitionSets, others: impl IntoIterator<Item = &'a PartitionSets>) -> PartitionSets {
    let mut remaining = offsets.clone();
    for (partition, other) in others.into_iter().flatten() {
        remaining.entry(*partition).or_default().subtract(other);
    }
    remaining
}

pub(super) fn unknown_source(input: &RuleInput<'_>) -> Vec<MessageProblem> {
    let observed = input.observed;
    // A missing source topic is already reported as a missing target.
    let is_reported_missing = |topic: &str| {
        target_topic(input.request.spec).is_none()
            && observed.topics.get(topic).is_none_or(|info| info.found().is_none())
    };
    let are_sources_declared =
        observed.application.as_ref().is_some_and(|application| application.are_sources_declared);
    let is_read = |source: &TopicPartition| match &observed.application {
        Some(application) => {
            application.sources.contains(&source.topic) || observed.format.lacks_coordinates(&source.topic)
        }
        None => observed.groups.get(input.request.group).is_some_and(|group| group.offsets.contains_key(source)),
    };
    let is_unknown = |source: &TopicPartition| {
        let is_confirmed = !are_sources_declared && is_confirmed_by_user(input, &source.topic);
        !is_read(source) && !is_reported_missing(&source.topic) && !is_confirmed
    };
    let dead_letters = dead_letters_from(input, is_unknown);
    let partitions: Vec<String> = observed
        .scan
        .selected_by_source
        .keys()
        .filter(|source| is_unknown(source))
        .take(10)
        .map(ToString::to_string)
        .collect();
    for_dead_letters(ProblemType::UnknownSource, &dead_letters, |count, exclude| {
        if are_sources_declared {
            return format!(
                "{count} dead <letter points|letters point> to {}, outside spec.sourceTopics of the ConsumerGroupDLQ. Add the topic there if the application reads it, or exclude <it|them> with {exclude}",
                partitions.join(", ")
            );
        }
        format!(
            "{count} dead <letter points|letters point> to {}, where group {} has no offsets. The group may not have read the topic since it was recreated (start its consumers), the Kafka user may lack Describe on it (grant that), or <the dead letter|the dead letters> may be forged by a client with write access to the dead-letter topic (exclude <it|them> with {exclude}). To send <it|them> to another topic, list the source topics in spec.selection.sourceTopics",
            partitions.join(", "),
            input.request.group
        )
    })
}

/// A group's offsets disappear when the topic or its partitions do, or when they expire. After that, only the user can confirm
/// that the dead letters came from that topic.
fn is_confirmed_by_user(input: &RuleInput<'_>, topic: &str) -> bool {
    let spec = input.request.spec;
    let is_listed =
        spec.selection.as_ref().is_some_and(|selection| selection.source_topics.iter().any(|name| name == topic));
    is_listed && target_topic(spec).is_some()
}

pub(super) fn for_target(
    input: &RuleInput<'_>,
    type_: ProblemType,
    target: &PreviewTarget,
    message: String,
) -> MessageProblem {
    let dead_letters = match target_topic(input.request.spec) {
        Some(_) => input.observed.scan.selected.clone(),
        None => dead_letters_from(input, |source| source.topic == target.topic),
    };
    MessageProblem { problem: problem(type_, count(&dead_letters), message), dead_letters }
}

pub(super) fn dead_letters_from(input: &RuleInput<'_>, matches: impl Fn(&TopicPartition) -> bool) -> PartitionSets {
    let mut dead_letters = PartitionSets::new();
    for (source, offsets) in &input.observed.scan.selected_by_source {
        if matches(source) {
            by_partition::add(&mut dead_letters, offsets);
        }
    }
    dead_letters
}

/// Builds one problem unless `dead_letters` is empty. `message` receives their count and the spec text that excludes them.
pub(super) fn for_dead_letters(
    type_: ProblemType,
    dead_letters: &PartitionSets,
    message: impl FnOnce(u64, &str) -> String,
) -> Vec<MessageProblem> {
    let count = count(dead_letters);
    if count == 0 {
        return Vec::new();
    }
    let problem = problem(type_, count, pluralize(count, &message(count, &exclusion(dead_letters))));
    vec![MessageProblem { problem, dead_letters: dead_letters.clone() }]
}
