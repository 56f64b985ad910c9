//! Problems with specific messages. Each lists the affected dead letters so that a replay can skip
//! them.

use super::replay_topic;
use super::rule::{Finding, RuleInput};
use crate::api::text::{counted, pluralize};
use crate::api::{PreviewTarget, ProblemKind, Remedy, SpecField};
use crate::format::broker::MAX_CONTEXT_BYTES;
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::preview::plan::input::target_topic;
use crate::queue::routing::Routing;
use crate::queue::topics::TopicInfo;
use crate::scan::result::SuspectedReplacements;
use crate::time::to_second;
use std::collections::BTreeSet;

/// The most unknown sources that a problem names.
const MAX_NAMED_SOURCES: usize = 10;

pub(super) fn target_missing(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for target in input.targets {
        if target.exists
            || is_describe_denied(input, &target.topic)
            || replay_topic::is_unusable(input, target)
        {
            continue;
        }
        let cause = format!(
            "target topic {} does not exist ({})",
            target.topic,
            counted(target.messages, "message")
        );
        problems.push(for_target(input, ProblemKind::TargetMissing, target, cause));
    }
    problems
}

pub(super) fn not_authorized(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for target in input.targets {
        if let Some((action, acls)) = missing_target_acls(input, target) {
            let cause = format!(
                "not authorized to {action} {} ({})",
                target.topic,
                counted(target.messages, "message")
            );
            problems.push(
                for_target(input, ProblemKind::NotAuthorized, target, cause)
                    .with_remedy(grant(acls, &target.topic)),
            );
        }
    }
    let sources: BTreeSet<&String> = input
        .observed
        .scan
        .selected_by_source
        .keys()
        .map(|source| &source.topic)
        .collect();
    for topic in sources
        .into_iter()
        .filter(|topic| is_read_denied(input, topic))
    {
        let dead_letters = dead_letters_from(input, |source| source.topic == *topic);
        let unreadable = Finding::if_any(ProblemKind::NotAuthorized, &dead_letters, |count| {
            format!("not authorized to read the original record<|s> of {count} message<|s>")
        });
        problems.extend(
            unreadable
                .map(|found| found.with_remedy(grant(missing_read_acls(input, topic), topic))),
        );
    }
    problems
}

/// The selection filters on keys or headers of records that the Kafka user cannot read. It is
/// unknown which of them match, so none is selected and there are no dead letters to skip.
pub(super) fn filtered_content_unreadable(input: &RuleInput<'_>) -> Vec<Finding> {
    let mut problems = Vec::new();
    for (topic, count) in &input.observed.scan.skipped.read_denied {
        let cause = format!(
            "not authorized to read the original record<|s> of {count} dead letter<|s>, which the \
             selection needs in order to match keys, headers or payloads"
        );
        let mut remedy = grant(missing_read_acls(input, topic), topic);
        remedy.description += ", then take a new preview";
        problems.push(
            Finding::new(
                ProblemKind::NotAuthorized,
                *count,
                pluralize(*count, &cause),
            )
            .with_remedy(remedy),
        );
    }
    problems
}

fn missing_read_acls(input: &RuleInput<'_>, topic: &str) -> &'static str {
    if is_describe_denied(input, topic) {
        "Describe and Read"
    } else {
        "Read"
    }
}

/// Returns the operation that is denied on the target, and the ACLs that would allow it.
fn missing_target_acls(
    input: &RuleInput<'_>,
    target: &PreviewTarget,
) -> Option<(&'static str, &'static str)> {
    let info = input.observed.topics.get(&target.topic)?;
    match info.found() {
        None => info
            .is_describe_denied()
            .then_some(("describe", "Describe, DescribeConfigs and Write")),
        Some(_) if !target.authorized => Some(("write to", "Write")),
        // A missing Read ACL on a source topic is reported separately.
        Some(_) if input.request.routing != Routing::Source && !info.is_readable() => {
            Some(("check, after an interruption, what was sent to", "Read"))
        }
        // Without the configs, it is unknown whether the topic would accept the messages.
        Some(_) => info
            .configs
            .is_none()
            .then_some(("read the configs of", "DescribeConfigs")),
    }
}

pub(super) fn is_describe_denied(input: &RuleInput<'_>, topic: &str) -> bool {
    input
        .observed
        .topics
        .get(topic)
        .is_some_and(TopicInfo::is_describe_denied)
}

fn is_read_denied(input: &RuleInput<'_>, topic: &str) -> bool {
    input
        .observed
        .topics
        .get(topic)
        .is_some_and(TopicInfo::is_read_denied)
}

pub(super) fn payload_unavailable(input: &RuleInput<'_>) -> Vec<Finding> {
    let unreadable = dead_letters_from(input, |source| is_read_denied(input, &source.topic));
    let gone = without(
        &input.observed.scan.payloads.unavailable,
        [&unreadable, &input.observed.scan.payloads.compacted_away],
    );
    let found = Finding::if_any(ProblemKind::PayloadUnavailable, &gone, |count| {
        format!(
            "{count} <message is|messages are> no longer in <its|their> source topic, and <its \
             dead letter has|their dead letters have> no embedded payload"
        )
    });
    let Some(found) = found else {
        return Vec::new();
    };
    if input.observed.application.is_some() {
        return vec![found];
    }
    vec![found.with_remedy(Remedy::manual(
        "set copyRecords: true on the queue for future dead letters",
    ))]
}

pub(super) fn too_large(input: &RuleInput<'_>) -> Vec<Finding> {
    let found = Finding::if_any(
        ProblemKind::TooLarge,
        &input.observed.scan.records.too_large,
        |count| {
            format!(
                "{count} <message exceeds|messages exceed> max.message.bytes of <its|their> \
                 target once the replay headers are added, even when compressed"
            )
        },
    );
    let raise = Remedy::manual("increase that limit");
    Vec::from_iter(found.map(|found| found.with_remedy(raise).with_exclusion()))
}

pub(super) fn oversized_error_headers(input: &RuleInput<'_>) -> Vec<Finding> {
    let found = Finding::if_any(
        ProblemKind::TooLarge,
        &input.observed.scan.records.context_too_large,
        |count| {
            format!(
                "{count} <dead letter has|dead letters have> more than {MAX_CONTEXT_BYTES} bytes \
                 of __dlq.errors.* headers and may be forged"
            )
        },
    );
    let drop = Remedy::set("drop those headers", [SpecField::ErrorHeaders.to("Drop")]);
    Vec::from_iter(found.map(|found| found.with_exclusion().with_remedy(drop)))
}

pub(super) fn key_required(input: &RuleInput<'_>) -> Vec<Finding> {
    let found = Finding::if_any(
        ProblemKind::KeyRequired,
        &input.observed.scan.records.keyless,
        |count| {
            format!(
                "{count} <message has|messages have> no key, but <its|their> target is compacted \
                 and requires one"
            )
        },
    );
    Vec::from_iter(found)
}

pub(super) fn source_recreated(input: &RuleInput<'_>) -> Vec<Finding> {
    let scan = &input.observed.scan;
    let certain = without(
        &scan.positions.replaced,
        scan.positions
            .suspected_replacements
            .values()
            .map(|suspects| &suspects.dead_letters),
    );
    let certain = Finding::if_any(ProblemKind::SourceRecreated, &certain, |count| {
        format!(
            "{count} dead <letter points|letters point> to a source offset that may now hold a \
             different record or none: the topic was recreated or migrated, and <it has|they \
             have> no embedded payload"
        )
    });
    let suspected = scan
        .positions
        .suspected_replacements
        .iter()
        .filter_map(|(topic, suspects)| maybe_recreated(topic, suspects));
    certain.into_iter().chain(suspected).collect()
}

fn maybe_recreated(topic: &str, suspects: &SuspectedReplacements) -> Option<Finding> {
    let found = Finding::if_any(
        ProblemKind::PositionsSuspect,
        &suspects.dead_letters,
        |count| {
            format!(
                "topic {topic} may have been recreated: {count} <record is|records are> newer \
                 than <its|their> dead letter<|s> (for example, a record from {} with a dead \
                 letter from {}). If it was, <this is an unrelated record|these are unrelated \
                 records>. But this also happens when a producer's clock or event time is ahead",
                to_second(suspects.record_time),
                to_second(suspects.dead_letter_time)
            )
        },
    )?;
    let trust = Remedy::set(
        format!("confirm that {topic} was not recreated"),
        [SpecField::TrustSources.to(topic)],
    );
    Some(found.with_remedy(trust).with_exclusion())
}

pub(super) fn grant(acls: &str, topic: &str) -> Remedy {
    Remedy::manual(format!(
        "grant {acls} on topic {topic} to the queue's Kafka user"
    ))
}

fn without<'a>(
    offsets: &PartitionSets,
    others: impl IntoIterator<Item = &'a PartitionSets>,
) -> PartitionSets {
    let mut remaining = offsets.clone();
    for other in others {
        remaining.subtract(other);
    }
    remaining
}

pub(super) fn unknown_source(input: &RuleInput<'_>) -> Vec<Finding> {
    let observed = input.observed;
    // A missing source topic is already reported as a missing target.
    let is_reported_missing = |topic: &str| {
        input.request.routing == Routing::Source
            && observed
                .topics
                .get(topic)
                .is_none_or(|info| info.found().is_none())
    };
    let are_sources_declared = observed
        .application
        .as_ref()
        .is_some_and(|application| application.are_sources_declared);
    let is_read = |source: &TopicPartition| match &observed.application {
        Some(application) => application.sources.contains(&source.topic),
        None => observed
            .groups
            .get(input.request.group)
            .is_some_and(|group| group.offsets.contains_key(source)),
    };
    let is_unknown = |source: &TopicPartition| {
        let is_confirmed = !are_sources_declared && is_confirmed_by_user(input, &source.topic);
        !is_read(source) && !is_reported_missing(&source.topic) && !is_confirmed
    };
    let by_main_source = observed.scan.by_main_source();
    let mut dead_letters = PartitionSets::new();
    let mut partitions = Vec::new();
    for (source, offsets) in by_main_source
        .iter()
        .filter(|(source, _)| is_unknown(source))
    {
        dead_letters.add(offsets);
        if partitions.len() < MAX_NAMED_SOURCES {
            partitions.push(source.to_string());
        }
    }

    // Without a position, the topic only chooses the target.
    if input.request.routing.fixed_target().is_none() {
        for (topic, offsets) in &observed.scan.with_topic_only {
            if is_unknown(&TopicPartition::new(topic, 0)) {
                dead_letters.add(offsets);
                if partitions.len() < MAX_NAMED_SOURCES {
                    partitions.push(topic.clone());
                }
            }
        }
    }

    let partitions = partitions.join(", ");
    if are_sources_declared {
        let found = Finding::if_any(ProblemKind::UnknownSource, &dead_letters, |count| {
            format!(
                "{count} dead <letter points|letters point> to {partitions}, outside \
                 spec.sourceTopics of the ConsumerGroupDLQ"
            )
        });
        let declare = Remedy::manual("add the topic there if the application reads it");
        return Vec::from_iter(found.map(|found| found.with_remedy(declare).with_exclusion()));
    }
    let found = Finding::if_any(ProblemKind::UnknownSource, &dead_letters, |count| {
        format!(
            "{count} dead <letter points|letters point> to {partitions}, where group {} has no \
             offsets. The group may not have read the topic since it was recreated, the Kafka \
             user may lack Describe on it, or <the dead letter|the dead letters> may be forged by \
             a client with write access to the dead-letter topic",
            input.request.group
        )
    });
    let Some(found) = found else {
        return Vec::new();
    };
    let mut elsewhere = vec![SpecField::SourceTopics.to_choose()];
    if target_topic(input.request.spec).is_none() {
        elsewhere.push(SpecField::TargetTopic.to_choose());
    }
    let found = found.with_remedy(Remedy::manual("start its consumers, or grant Describe"));
    vec![found.with_exclusion().with_remedy(Remedy::set(
        "confirm the source and send <it|them> to another topic",
        elsewhere,
    ))]
}

/// A group's offsets disappear when the topic or its partitions do, or when they expire. After
/// that, only the user can confirm that the dead letters came from that topic.
fn is_confirmed_by_user(input: &RuleInput<'_>, topic: &str) -> bool {
    let spec = input.request.spec;
    let is_listed = spec
        .selection
        .as_ref()
        .is_some_and(|selection| selection.source_topics.iter().any(|name| name == topic));
    is_listed && target_topic(spec).is_some()
}

pub(super) fn for_target(
    input: &RuleInput<'_>,
    kind: ProblemKind,
    target: &PreviewTarget,
    message: String,
) -> Finding {
    let dead_letters = input
        .observed
        .scan
        .by_target(input.request.routing)
        .remove(&target.topic)
        .unwrap_or_default();
    Finding::of_messages(kind, dead_letters, message)
}

pub(super) fn dead_letters_from(
    input: &RuleInput<'_>,
    matches: impl Fn(&TopicPartition) -> bool,
) -> PartitionSets {
    let mut dead_letters = PartitionSets::new();
    for (source, offsets) in &input.observed.scan.selected_by_source {
        if matches(source) {
            dead_letters.add(offsets);
        }
    }
    dead_letters
}
