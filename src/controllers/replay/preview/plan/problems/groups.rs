//! Problems about the groups that read the targets.

use super::{Case, problem, target};
use crate::api::{Partitioning, PreviewTarget, Problem, ProblemType, Strategy, Target, clip};
use crate::controllers::replay::preview::observe::dead_letter_topic_of;
use crate::kafka::TopicPartition;
use crate::queue::loss::Cause;
use crate::runtime::plural::counted;
use jiff::SignedDuration;
use std::collections::BTreeSet;

/// A message that fails again must be seen to come back, or a canary would look healthy while it loses messages. An
/// ordinary consumer group has no dead letters; of another share group AllAtOnce does not ask for any, but reads what there are.
pub(super) fn dead_letters_would_be_lost(case: &Case<'_>) -> Vec<Problem> {
    let Some(group) = case.settling_group else { return Vec::new() };
    let own = group == case.asked.group;
    let commits = case.observed.groups.get(group).is_some_and(|facts| facts.commits());
    let counts_on_them = own || case.asked.spec.strategy == Strategy::Canary;
    if let Some(unseen) = unseen(case, group, counts_on_them) {
        return vec![unseen];
    }
    if commits || !counts_on_them {
        return Vec::new();
    }
    let Some((why, way_out, blocking)) = why_lost(case, group, own) else { return Vec::new() };
    let message = format!("{why}, so messages that fail again would be lost. {way_out}");
    vec![Problem { blocking, ..problem(ProblemType::DeadLettersWouldBeLost, case.observed.survey.messages, message) }]
}

/// Without these rights a replay would wait for them in the middle. `judges`: whether the topic's settings matter.
fn unseen(case: &Case<'_>, group: &str, judges: bool) -> Option<Problem> {
    let topic = case.observed.groups.get(group).and_then(dead_letter_topic_of)?;
    // That the failing group has another one than it should is told as that.
    let is_meant = group != case.asked.group || topic == case.observed.dead_letter_topic.name;
    let facts = case.observed.failure_topics.get(topic).filter(|_| is_meant)?;
    let rights = if facts.is_hidden() {
        "Describe, DescribeConfigs and Read"
    } else if facts.is_closed() {
        "Read"
    } else if judges && facts.found().is_some() && facts.configs.is_none() {
        "DescribeConfigs"
    } else {
        return None;
    };
    let message = format!(
        "no right to see what comes back to {topic}, the dead-letter topic of group {group}; grant {rights} on topic {topic} to the ShareGroupDLQ's Kafka user"
    );
    Some(problem(ProblemType::NotAuthorized, case.observed.survey.messages, message))
}

/// The cause, the way out, and whether it lasts: for brokers that are away a replay waits.
fn why_lost<'c>(case: &Case<'c>, group: &str, own: bool) -> Option<(String, &'c str, bool)> {
    const SEE_QUEUE: &str = "See the conditions of the ShareGroupDLQ";
    let (facts, expected) = (case.observed.groups.get(group)?, &case.observed.dead_letter_topic.name);
    match dead_letter_topic_of(facts) {
        // Also a group of another kind, which has no losses to look at.
        None => {
            let way_out = if own { SEE_QUEUE } else { "Give that group a ShareGroupDLQ of its own" };
            Some((format!("group {group} has no dead-letter topic"), way_out, true))
        }
        Some(named) if own && named != expected => {
            Some((format!("group {group} sends its dead letters to {named} and not to {expected}"), SEE_QUEUE, true))
        }
        Some(_) => facts.losses.first().map(|loss| {
            (loss.why.clone(), loss.way_out.as_str(), !matches!(loss.cause, Cause::BelowMinInSync | Cause::NoLeader))
        }),
    }
}

/// Any consumer that polls without end stalls so, but only this one can be known from outside.
pub(super) fn consumer_may_stall(case: &Case<'_>) -> Vec<Problem> {
    let Some(facts) = case.settling_group.and_then(|group| case.observed.groups.get(group)) else { return Vec::new() };
    let mut members = facts.share.iter().flat_map(|share| &share.members);
    let has_console = members.any(|member| member.client_id.starts_with("console-share-consumer"));
    if !has_console || facts.configs.value("share.isolation.level") == Some("read_committed") {
        return Vec::new();
    }
    let message = "Kafka's console share consumer is in the group, and would stall after the first step; first set share.isolation.level: read_committed in spec.groupConfig of the ShareGroupDLQ";
    vec![problem(ProblemType::ConsumerMayStall, case.observed.survey.messages, message.into())]
}

/// A group that begins at the latest offset skips what was sent before its first fetch.
pub(super) fn group_not_initialised(case: &Case<'_>) -> Vec<Problem> {
    let Some(group) = case.settling_group else { return Vec::new() };
    let Some(facts) = case.observed.groups.get(group) else { return Vec::new() };
    let started = |partition: &TopicPartition| facts.offsets.get(partition).is_some_and(Option::is_some);
    let missing: Vec<_> = target_partitions(case).into_iter().filter(|partition| !started(partition)).collect();
    if missing.is_empty() || facts.reaches_back(age_when_sent(case)) {
        return Vec::new();
    }
    let named = clip(&missing.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "), 300);
    // A member that reads has its position, though many clients commit none before their first record.
    let reads = facts.commits() && case.targets.iter().all(|target| target.live_consumers > 0);
    let message = if reads {
        format!(
            "group {group} has no committed offset on {named}. Its running consumers get the messages; one that restarts just then may skip them, unless its auto.offset.reset is earliest"
        )
    } else if facts.commits() {
        format!(
            "group {group} has no committed offset on {named} and no member, so it may skip what is sent; start its consumers first"
        )
    } else {
        format!(
            "group {group} has no start offset on {named} and would skip what is sent; in spec.groupConfig of its ShareGroupDLQ set share.auto.offset.reset to {}",
            harmless_reset(case, &missing)
        )
    };
    vec![Problem {
        blocking: !reads,
        ..problem(ProblemType::GroupNotInitialised, case.observed.survey.messages, message)
    }]
}

/// Of the oldest record that would be sent.
pub(super) fn age_when_sent(case: &Case<'_>) -> SignedDuration {
    let keeps_time = case.asked.spec.target.as_ref().is_some_and(Target::keeps_time);
    let oldest = case.observed.survey.oldest.filter(|_| keeps_time);
    SignedDuration::from_millis(oldest.map_or(0, |time| (case.asked.now.as_millisecond() - time).max(0)))
}

/// `earliest` would give the group all that the partitions hold already.
fn harmless_reset(case: &Case<'_>, partitions: &[TopicPartition]) -> String {
    let extent = |at: &TopicPartition| case.observed.topics.get(&at.topic)?.extents.get(&at.partition);
    match partitions.iter().filter_map(extent).map(|extent| extent.end - extent.start).sum::<i64>() {
        0 => "earliest".into(),
        older => {
            let minutes = age_when_sent(case).as_mins() + 10;
            format!(
                "by_duration:PT{minutes}M. It then also reads the last {minutes} minutes there; with earliest, all {older} older records"
            )
        }
    }
}

/// Where messages can land: the partitions they came from, or all of a target to which keys lead.
fn target_partitions(case: &Case<'_>) -> BTreeSet<TopicPartition> {
    let partitions = |topic: &str| {
        let found = case.observed.topics.get(topic).and_then(|facts| facts.found());
        found
            .map(|topic| topic.partitions.iter().map(|p| TopicPartition::new(&topic.name, p.id)).collect::<Vec<_>>())
            .unwrap_or_default()
    };
    let by_key = case.asked.spec.target.as_ref().is_some_and(|target| target.partitioning == Partitioning::Key);
    let sources = case.observed.survey.letters.keys();
    match target(case.asked.spec) {
        Some(topic) => partitions(topic).into_iter().collect(),
        None if by_key => sources.flat_map(|source| partitions(&source.topic)).collect(),
        None => sources.filter(|source| partitions(&source.topic).contains(source)).cloned().collect(),
    }
}

/// AllAtOnce can do without: it ends with the last send then.
pub(super) fn no_settling_group(case: &Case<'_>) -> Vec<Problem> {
    let canary = case.asked.spec.strategy == Strategy::Canary;
    let Some(topic) = target(case.asked.spec).filter(|_| canary && case.settling_group.is_none()) else {
        return Vec::new();
    };
    let live = case.observed.readers.iter().filter(|reader| reader.members > 0);
    let cause = match live.count() {
        0 => format!(
            "no live group reads {topic}, so nobody would tell whether a message is done; start a consumer there"
        ),
        count => format!("{count} live groups read {topic}; name the one to wait for with spec.target.groupId"),
    };
    let message = format!("{cause}, or send without that check by strategy: AllAtOnce");
    vec![problem(ProblemType::NoSettlingGroup, case.observed.survey.messages, message)]
}

pub(super) fn no_live_consumers(case: &Case<'_>) -> Vec<Problem> {
    let Some(group) = case.settling_group else { return Vec::new() };
    let idle = case.targets.iter().filter(|target| target.exists && target.live_consumers == 0);
    let make = |target: &PreviewTarget| {
        let message = format!(
            "no member of group {group} reads {} now ({}); start its consumers: the first step waits for them for a while (canary.consumerWaitSeconds)",
            target.topic,
            counted(target.messages.unsigned_abs(), "message")
        );
        problem(ProblemType::NoLiveConsumers, target.messages.unsigned_abs(), message)
    };
    idle.map(make).collect()
}
