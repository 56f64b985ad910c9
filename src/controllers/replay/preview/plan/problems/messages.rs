//! Problems about single messages: each names the dead letters it is about, so that they can be left out.

use super::{Case, Finding, problem, target};
use crate::api::{PreviewTarget, ProblemType};
use crate::kafka::TopicPartition;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::runtime::plural::{agreeing, counted};
use crate::scan::format::MOST_CONTEXT;
use crate::scan::result::Suspects;
use crate::scan::select::exclusion;
use crate::scan::select::misses::time;
use crate::scan::topics::TopicFacts;
use std::collections::BTreeSet;

pub(super) fn target_missing(case: &Case<'_>) -> Vec<Finding> {
    let missing = case.targets.iter().filter(|target| !target.exists && !is_hidden(case, &target.topic));
    let make = |target: &PreviewTarget| {
        let message = format!(
            "target topic {} does not exist ({}); create it, or choose another with spec.target.topic",
            target.topic,
            counted(target.messages.unsigned_abs(), "message")
        );
        of_target(case, ProblemType::TargetMissing, target, message)
    };
    missing.map(make).collect()
}

pub(super) fn not_authorized(case: &Case<'_>) -> Vec<Finding> {
    let write = |target: &PreviewTarget| {
        let (action, rights) = missing_rights(case, target)?;
        let message = format!(
            "no right to {action} {} ({}); grant {rights} on topic {} to the ShareGroupDLQ's Kafka user",
            target.topic,
            counted(target.messages.unsigned_abs(), "message"),
            target.topic
        );
        Some(of_target(case, ProblemType::NotAuthorized, target, message))
    };
    let read = |topic: &String| {
        let letters = letters_from(case, |source| source.topic == *topic);
        let (count, rights) = (count(&letters), rights_to_read(case, topic));
        let message = format!(
            "no right to read the original record<|s> of {count} message<|s>; grant {rights} on topic {topic} to the ShareGroupDLQ's Kafka user"
        );
        Finding { problem: problem(ProblemType::NotAuthorized, count, agreeing(count, &message)), letters }
    };
    let sources: BTreeSet<&String> = case.observed.survey.letters.keys().map(|source| &source.topic).collect();
    let closed = sources.into_iter().filter(|topic| is_closed(case, topic));
    case.targets.iter().filter_map(write).chain(closed.map(read)).collect()
}

/// The selection asks for keys or headers of records that may not be read. None of these is selected, so that there is none to
/// be left out, and it is not known how many would be.
pub(super) fn content_hidden(case: &Case<'_>) -> Vec<Finding> {
    let hidden = |(topic, count): (&String, &u64)| {
        let rights = rights_to_read(case, topic);
        let message = format!(
            "no right to look at the keys or headers that the selection asks for, of the record<|s> of {count} dead letter<|s>; grant {rights} on topic {topic} to the ShareGroupDLQ's Kafka user, then make a new DLQReplay"
        );
        Finding {
            problem: problem(ProblemType::NotAuthorized, *count, agreeing(*count, &message)),
            letters: PartitionSets::new(),
        }
    };
    case.observed.survey.closed.iter().map(hidden).collect()
}

fn rights_to_read(case: &Case<'_>, topic: &str) -> &'static str {
    if is_hidden(case, topic) { "Describe and Read" } else { "Read" }
}

/// What can't be done with a target, and what it takes.
fn missing_rights(case: &Case<'_>, target: &PreviewTarget) -> Option<(&'static str, &'static str)> {
    let facts = case.observed.topics.get(&target.topic)?;
    match facts.found() {
        None => facts.is_hidden().then_some(("look at", "Describe, DescribeConfigs and Write")),
        Some(_) if !target.authorized => Some(("write to", "Write")),
        // Of the sources that is told by itself.
        Some(_) if super::target(case.asked.spec).is_some() && !facts.is_readable() => {
            Some(("find what was sent, after an interruption, on", "Read"))
        }
        // Whether it takes the messages can't be told.
        Some(_) => facts.configs.is_none().then_some(("read the settings of", "DescribeConfigs")),
    }
}

fn is_hidden(case: &Case<'_>, topic: &str) -> bool {
    case.observed.topics.get(topic).is_some_and(TopicFacts::is_hidden)
}

fn is_closed(case: &Case<'_>, topic: &str) -> bool {
    case.observed.topics.get(topic).is_some_and(TopicFacts::is_closed)
}

pub(super) fn payload_unavailable(case: &Case<'_>) -> Vec<Finding> {
    let closed = letters_from(case, |source| is_closed(case, &source.topic));
    let gone = without(&case.observed.survey.unavailable, [&closed, &case.observed.survey.superseded]);
    of_letters(ProblemType::PayloadUnavailable, &gone, |count, exclude| {
        format!(
            "{count} <message is|messages are> gone from <its|their> source topic and <its dead letter holds|their dead letters hold> no copy; leave <it|them> out with {exclude}, and set copyRecords: true for the future"
        )
    })
}

pub(super) fn too_large(case: &Case<'_>) -> Vec<Finding> {
    of_letters(ProblemType::TooLarge, &case.observed.survey.too_large, |count, exclude| {
        format!(
            "{count} <message is|messages are> larger, with the headers of a replay, than <its|their> target's max.message.bytes allows, and compressing does not help; raise that, or leave <it|them> in the queue with {exclude}"
        )
    })
}

pub(super) fn huge_context(case: &Case<'_>) -> Vec<Finding> {
    of_letters(ProblemType::TooLarge, &case.observed.survey.huge_context, |count, exclude| {
        format!(
            "{count} <dead letter has|dead letters have> more than {MOST_CONTEXT} bytes of __dlq.errors.* headers, and may be forged; leave <it|them> out with {exclude}, or send without those headers with target.errorHeaders: Drop"
        )
    })
}

pub(super) fn key_required(case: &Case<'_>) -> Vec<Finding> {
    of_letters(ProblemType::KeyRequired, &case.observed.survey.keyless, |count, exclude| {
        format!(
            "{count} <message has|messages have> no key, and <its|their> target is compacted and takes none without; choose another target, or leave <it|them> out with {exclude}"
        )
    })
}

pub(super) fn source_recreated(case: &Case<'_>) -> Vec<Finding> {
    let survey = &case.observed.survey;
    let certain = without(&survey.replaced, survey.suspects.values().map(|suspects| &suspects.letters));
    let certain = of_letters(ProblemType::SourceRecreated, &certain, |count, exclude| {
        format!(
            "{count} dead <letter names|letters name> a place in <its|their> source topic where another record is now, or none yet: the topic was made anew since, and <it holds|they hold> no copy; leave <it|them> in the queue with {exclude}"
        )
    });
    certain.into_iter().chain(survey.suspects.iter().flat_map(maybe_recreated)).collect()
}

fn maybe_recreated((topic, suspects): (&String, &Suspects)) -> Vec<Finding> {
    of_letters(ProblemType::SourceRecreated, &suspects.letters, |count, exclude| {
        format!(
            "topic {topic} may have been made anew. This is a guess: {count} <record is|records are> newer than <its|their> dead letter<|s> (a record of {}, its dead letter of {}), which also happens when a producer's clock or event time is ahead. If it is the same topic, set spec.trustSources: [{topic}]. If not, <this is another record|these are other records>: leave <it|them> in the queue with {exclude}",
            time(suspects.record_time),
            time(suspects.letter_time)
        )
    })
}

fn without<'a>(letters: &PartitionSets, others: impl IntoIterator<Item = &'a PartitionSets>) -> PartitionSets {
    let mut left = letters.clone();
    others.into_iter().flatten().for_each(|(partition, other)| left.entry(*partition).or_default().subtract(other));
    left
}

pub(super) fn unknown_source(case: &Case<'_>) -> Vec<Finding> {
    let observed = case.observed;
    // A source that is missing is told as a missing target already.
    let is_told = |topic: &str| {
        target(case.asked.spec).is_none() && observed.topics.get(topic).is_none_or(|t| t.found().is_none())
    };
    let read = |source: &TopicPartition| {
        observed.groups.get(case.asked.group).is_some_and(|group| group.offsets.contains_key(source))
    };
    let is_unknown =
        |source: &TopicPartition| !read(source) && !is_told(&source.topic) && !is_vouched_for(case, &source.topic);
    let letters = letters_from(case, is_unknown);
    let named: Vec<String> =
        observed.survey.letters.keys().filter(|source| is_unknown(source)).take(10).map(ToString::to_string).collect();
    of_letters(ProblemType::UnknownSource, &letters, |count, exclude| {
        format!(
            "{count} dead <letter names|letters name> {}, which group {} has no offsets for: the group may not have read the topic since that was made anew (start its consumers), the Kafka user may lack Describe on it (grant that), or <it is|they are> forged, as anybody could who may write to the dead-letter topic (leave <it|them> out with {exclude}). To another topic <it is|they are> sent once spec.selection.sourceTopics names these",
            named.join(", "),
            case.asked.group
        )
    })
}

/// A group's offsets go with the topic, with its partitions, or by themselves: then the user alone can say that dead letters are
/// from there.
fn is_vouched_for(case: &Case<'_>, topic: &str) -> bool {
    let named = case.asked.spec.selection.as_ref().is_some_and(|one| one.source_topics.iter().any(|it| it == topic));
    named && target(case.asked.spec).is_some()
}

fn of_target(case: &Case<'_>, type_: ProblemType, target: &PreviewTarget, message: String) -> Finding {
    let letters = match super::target(case.asked.spec) {
        Some(_) => case.observed.survey.selected.clone(),
        None => letters_from(case, |source| source.topic == target.topic),
    };
    Finding { problem: problem(type_, count(&letters), message), letters }
}

fn letters_from(case: &Case<'_>, from: impl Fn(&TopicPartition) -> bool) -> PartitionSets {
    let mut letters = PartitionSets::new();
    let of = case.observed.survey.letters.iter().filter(|(source, _)| from(source));
    of.for_each(|(_, more)| by_partition::add(&mut letters, more));
    letters
}

fn of_letters(type_: ProblemType, letters: &PartitionSets, tell: impl FnOnce(u64, &str) -> String) -> Vec<Finding> {
    let count = count(letters);
    if count == 0 {
        return Vec::new();
    }
    let problem = problem(type_, count, agreeing(count, &tell(count, &exclusion(letters))));
    vec![Finding { problem, letters: letters.clone() }]
}
