//! Problems with the group whose progress the replay follows.

use super::messages::{for_target, grant};
use super::replay_topic;
use super::rule::{Finding, RuleInput};
use crate::api::text::counted;
use crate::api::{
    Partitioning, PreviewTarget, ProblemKind, Remedy, SpecField, Strategy, Target, clip,
};
use crate::kafka::TopicPartition;
use crate::preview::observe::{GroupInfo, dead_letter_topic_of};
use crate::preview::plan::input::target_topic;
use crate::queue::loss::LossCause;
use crate::queue::routing::{Routing, offset_reset_remedy};
use jiff::SignedDuration;
use std::collections::BTreeSet;

/// A message that fails again must produce a visible dead letter, or a canary would look healthy
/// while losing messages. Consumer groups have no dead letters. With another share group, AllAtOnce
/// does not require dead letters, but reads any that appear.
pub(super) fn dead_letters_would_be_lost(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(group) = input.settling_group else {
        return Vec::new();
    };
    let is_own_group = group == input.request.group;
    let commits_offsets = input
        .observed
        .groups
        .get(group)
        .is_some_and(|info| info.commits_offsets());
    let needs_dead_letters =
        !writes_its_own(input) && (is_own_group || input.request.spec.strategy == Strategy::Canary);
    if let Some(problem) = missing_dead_letter_acls(input, group, needs_dead_letters) {
        return vec![problem];
    }
    if commits_offsets || !needs_dead_letters {
        return Vec::new();
    }
    let Some((cause, remedy, is_outage)) = loss_cause(input, group, is_own_group) else {
        return Vec::new();
    };
    let message = format!("{cause}, so messages that fail again would be lost. {remedy}");
    let found = Finding::new(
        ProblemKind::DeadLettersWouldBeLost,
        input.observed.scan.messages,
        message,
    );
    vec![found.only_warn_if(is_outage)]
}

/// Whether the settling group's application writes the dead letters, rather than the brokers.
fn writes_its_own(input: &RuleInput<'_>) -> bool {
    input.observed.application.is_some() && input.settling_group == Some(input.request.group)
}

/// Says where the settling share group's configs are set.
fn where_to_configure(input: &RuleInput<'_>) -> &'static str {
    if writes_its_own(input) {
        "in the group's configs (see docs/reference/consumer-groups.md)"
    } else {
        "in spec.groupConfig of the ShareGroupDLQ"
    }
}

/// Checks the ACLs on the group's dead-letter topic, without which a replay would stall partway
/// through.
fn missing_dead_letter_acls(
    input: &RuleInput<'_>,
    group: &str,
    needs_configs: bool,
) -> Option<Finding> {
    let topic = input
        .observed
        .groups
        .get(group)
        .and_then(dead_letter_topic_of)?;
    // If the queue's own group uses the wrong dead-letter topic, `loss_cause` reports that instead.
    if group == input.request.group
        && !writes_its_own(input)
        && topic != input.observed.dead_letter_topic.name
    {
        return None;
    }
    let info = input.observed.dead_letter_topics.get(topic)?;
    let acls = if info.is_describe_denied() {
        "Describe, DescribeConfigs and Read"
    } else if info.is_read_denied() {
        "Read"
    } else if needs_configs && info.found().is_some() && info.configs.is_none() {
        "DescribeConfigs"
    } else {
        return None;
    };
    let message = format!(
        "not authorized to watch {topic}, the dead-letter topic of group {group}, for returned \
         messages"
    );
    Some(
        Finding::new(
            ProblemKind::TrackingNotAuthorized,
            input.observed.scan.messages,
            message,
        )
        .with_remedy(grant(acls, topic)),
    )
}

/// Returns why dead letters would be lost, the remedy, and whether it is an outage, which a replay
/// waits out.
fn loss_cause<'c>(
    input: &RuleInput<'c>,
    group: &str,
    is_own_group: bool,
) -> Option<(String, &'c str, bool)> {
    const CHECK_QUEUE: &str = "Check the conditions of the ShareGroupDLQ";
    let info = input.observed.groups.get(group)?;
    let expected = &input.observed.dead_letter_topic.name;
    match dead_letter_topic_of(info) {
        // This case includes groups that are not share groups, for which no losses are computed.
        None => {
            let remedy = if is_own_group {
                CHECK_QUEUE
            } else {
                "Create a ShareGroupDLQ for that group"
            };
            Some((
                format!("group {group} has no dead-letter topic"),
                remedy,
                false,
            ))
        }
        Some(configured) if is_own_group && configured != expected => Some((
            format!("group {group} sends its dead letters to {configured} instead of {expected}"),
            CHECK_QUEUE,
            false,
        )),
        Some(_) => info.losses.first().map(|loss| {
            let is_outage = matches!(loss.cause, LossCause::BelowMinInSync | LossCause::NoLeader);
            (loss.description.clone(), loss.remedy.as_str(), is_outage)
        }),
    }
}

/// A group that starts at the latest offset skips messages sent before its first fetch.
pub(super) fn group_not_initialized(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(group) = input.settling_group else {
        return Vec::new();
    };
    let Some(info) = input.observed.groups.get(group) else {
        return Vec::new();
    };
    let has_offset =
        |partition: &TopicPartition| info.offsets.get(partition).is_some_and(Option::is_some);
    let missing: Vec<_> = target_partitions(input)
        .into_iter()
        .filter(|partition| !has_offset(partition))
        .collect();
    if missing.is_empty() || info.offset_reset_covers(age_when_sent(input)) {
        return Vec::new();
    }
    let partitions = clip(
        &missing
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", "),
        300,
    );
    let messages = input.observed.scan.messages;
    if input.request.routing.replay_topic().is_some()
        && !info.commits_offsets()
        && !writes_its_own(input)
        && age_when_sent(input).is_zero()
    {
        let cause = format!(
            "group {group} has no start offset on {partitions} and would skip the replayed \
             messages"
        );
        let remedy = offset_reset_remedy(input.request.queue_address());
        return vec![
            Finding::new(ProblemKind::GroupNotInitialized, messages, cause).with_remedy(remedy),
        ];
    }
    // An assigned consumer has a position, even though many clients commit nothing before their
    // first record. One that is only subscribed may start behind the replayed messages.
    let is_consuming = missing
        .iter()
        .all(|partition| info.assigned.contains(partition));
    let message = if is_consuming {
        format!(
            "group {group} has no committed offset on {partitions}. Its running consumers will \
             receive the messages, but one that restarts during the replay may skip them unless \
             its auto.offset.reset is earliest"
        )
    } else if info.commits_offsets() && input.targets.iter().all(|target| target.live_consumers > 0)
    {
        format!(
            "group {group} has no committed offset on {partitions}, and no member is assigned \
             there yet, so it may skip the replayed messages; wait until it has rebalanced, or \
             restart its consumers"
        )
    } else if info.commits_offsets() {
        format!(
            "group {group} has no committed offset on {partitions} and no members, so it may skip \
             the replayed messages; start its consumers first"
        )
    } else {
        let place = where_to_configure(input);
        format!(
            "group {group} has no start offset on {partitions} and would skip the replayed \
             messages; {place}, set share.auto.offset.reset to {}",
            safe_offset_reset(input, info, &missing)
        )
    };
    vec![
        Finding::new(ProblemKind::GroupNotInitialized, messages, message)
            .only_warn_if(is_consuming),
    ]
}

/// Returns the age of the oldest record that would be sent, which is zero unless the replay keeps
/// original timestamps.
pub(super) fn age_when_sent(input: &RuleInput<'_>) -> SignedDuration {
    if !input
        .request
        .spec
        .target
        .as_ref()
        .is_some_and(Target::keeps_time)
    {
        return SignedDuration::ZERO;
    }
    let oldest = input.observed.scan.records.oldest_timestamp;
    SignedDuration::from_millis(
        oldest.map_or(0, |time| (input.request.now.as_millisecond() - time).max(0)),
    )
}

/// Suggests `earliest` only if the partitions without a start offset are empty, because the group
/// would consume all that they hold.
fn safe_offset_reset(
    input: &RuleInput<'_>,
    group: &GroupInfo,
    targets: &[TopicPartition],
) -> String {
    let unstarted = group
        .offsets
        .iter()
        .filter(|(_, offset)| offset.is_none())
        .map(|(partition, _)| partition);
    let partitions: BTreeSet<_> = unstarted.chain(targets).collect();
    let log_range = |partition: &TopicPartition| {
        input
            .observed
            .topics
            .get(&partition.topic)?
            .log_ranges
            .get(&partition.partition)
    };
    match partitions
        .into_iter()
        .filter_map(log_range)
        .map(|log_range| log_range.end - log_range.start)
        .sum::<i64>()
    {
        0 => "earliest".into(),
        older => {
            let minutes = age_when_sent(input).as_mins() + 10;
            format!(
                "by_duration:PT{minutes}M. The group then also reads the last {minutes} minutes \
                 of records, whereas earliest would read all {older} older records"
            )
        }
    }
}

/// Returns the partitions that messages can be sent to: their source partitions, or every partition
/// if they may go by key.
fn target_partitions(input: &RuleInput<'_>) -> BTreeSet<TopicPartition> {
    let routing = input.request.routing;
    let by_key = input
        .request
        .spec
        .target
        .as_ref()
        .is_some_and(|target| target.partitioning == Partitioning::Key);
    let by_main_source = input.observed.scan.by_main_source();
    let mut partitions = BTreeSet::new();
    for target in input
        .targets
        .iter()
        .filter(|target| !replay_topic::is_unusable(input, target))
    {
        let Some(topic) = input
            .observed
            .topics
            .get(&target.topic)
            .and_then(|info| info.found())
        else {
            continue;
        };
        let all = topic
            .partitions
            .iter()
            .map(|partition| TopicPartition::new(&topic.name, partition.id));
        let keeps_partitions = routing == Routing::Source && !by_key;
        partitions.extend(
            all.filter(|partition| !keeps_partitions || by_main_source.contains_key(partition)),
        );
    }
    partitions
}

/// Only a canary needs a settling group. Without one, AllAtOnce finishes after its last send.
pub(super) fn no_settling_group(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.request.spec.strategy != Strategy::Canary || input.settling_group.is_some() {
        return Vec::new();
    }
    let Some(topic) = target_topic(input.request.spec) else {
        return Vec::new();
    };
    let active = input
        .observed
        .readers
        .iter()
        .filter(|reader| reader.members > 0);
    let (cause, remedy) = match active.count() {
        0 => (
            format!(
                "no active group reads {topic}, so Redrive cannot check that messages are \
                 processed"
            ),
            Remedy::manual("start a consumer"),
        ),
        count => (
            format!("{count} active groups read {topic}"),
            Remedy::set(
                "choose the one to wait for",
                [SpecField::TargetGroup.to_choose()],
            ),
        ),
    };
    let unchecked = Remedy::set(
        "send without a check",
        [SpecField::Strategy.to("AllAtOnce")],
    );
    vec![
        Finding::new(
            ProblemKind::NoSettlingGroup,
            input.observed.scan.messages,
            cause,
        )
        .with_remedy(remedy)
        .with_remedy(unchecked),
    ]
}

pub(super) fn no_live_consumers(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(group) = input.settling_group else {
        return Vec::new();
    };
    if input
        .observed
        .groups
        .get(group)
        .is_some_and(|info| info.hides_members)
    {
        return Vec::new();
    }
    let idle = input
        .targets
        .iter()
        .filter(|target| target.exists && target.messages > 0 && target.live_consumers == 0);
    let to_problem = |target: &PreviewTarget| {
        let message = format!(
            "no member of group {group} is reading {} ({}); start its consumers, because the \
             first step waits only a limited time for them",
            target.topic,
            counted(target.messages.unsigned_abs(), "message")
        );
        for_target(input, ProblemKind::NoLiveConsumers, target, message)
    };
    idle.filter(|target| !replay_topic::is_unusable(input, target))
        .map(to_problem)
        .collect()
}
