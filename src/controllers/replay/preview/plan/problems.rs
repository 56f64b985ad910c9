//! What would go wrong: one small rule for each type of problem. Blocking or not is decided by the type, but for those
//! about single messages, which `onUnsendable: Skip` leaves out.

mod groups;
mod messages;
mod readers;
mod warnings;

use super::{Asked, target};
use crate::api::{Action, OnUnsendable, PreviewTarget, Problem, ProblemType};
use crate::controllers::replay::preview::observe::Observed;
use crate::engine::canary::Policy;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::queue::internal_topics::Obstacle;
use crate::runtime::signed;

pub struct Case<'a> {
    pub asked: &'a Asked<'a>,
    pub observed: &'a Observed,
    pub targets: &'a [PreviewTarget],
    pub policy: Policy,
    pub settling_group: Option<&'a str>,
}

/// A problem, and the dead letters of the messages it is about.
struct Finding {
    problem: Problem,
    letters: PartitionSets,
}

pub struct Found {
    pub problems: Vec<Problem>,
    /// Dead letters to leave out, as their messages can't be sent.
    pub skipped: PartitionSets,
    /// How many messages could be sent if the others were left out, where nothing else stands in the way.
    pub sendable: Option<u64>,
}

const OF_MESSAGES: [fn(&Case<'_>) -> Vec<Finding>; 9] = [
    messages::target_missing,
    messages::not_authorized,
    messages::content_hidden,
    messages::payload_unavailable,
    messages::too_large,
    messages::huge_context,
    messages::key_required,
    messages::source_recreated,
    messages::unknown_source,
];

const OF_ALL: [fn(&Case<'_>) -> Vec<Problem>; 23] = [
    target_is_dead_letter_topic,
    readers::other_readers,
    groups::dead_letters_would_be_lost,
    groups::group_not_initialised,
    groups::no_settling_group,
    groups::no_live_consumers,
    groups::consumer_may_stall,
    cluster_not_ready,
    not_fenceable,
    ledger_unwritable,
    warnings::already_replayed,
    warnings::headers_lost,
    warnings::payload_expires_soon,
    warnings::duplicate_entries,
    warnings::step_timeout_short,
    warnings::partitions_differ,
    warnings::timestamps_implausible,
    warnings::newer_record_same_key,
    warnings::aborted_original,
    warnings::superseded,
    warnings::exclusion_unused,
    warnings::key_hash_differs,
    warnings::original_timestamps,
];

pub fn find(case: &Case<'_>) -> Found {
    let (messages, spec) = (case.observed.survey.messages, case.asked.spec);
    let mut findings: Vec<Finding> = OF_MESSAGES.iter().flat_map(|rule| rule(case)).collect();
    // These are about what is selected.
    let of_all: Vec<Problem> = OF_ALL.iter().filter(|_| messages > 0).flat_map(|rule| rule(case)).collect();
    let mut never_sent = PartitionSets::new();
    if spec.action != Action::Dismiss {
        by_partition::add(&mut never_sent, &case.observed.survey.superseded);
        by_partition::add(&mut never_sent, &warnings::forerunners(case));
    }
    let mut unsendable = never_sent.clone();
    findings.iter().for_each(|finding| by_partition::add(&mut unsendable, &finding.letters));
    // Where nothing would be left to send, leaving out is no way out. What is only marked as handled need not be sent.
    let left = messages.saturating_sub(count(&unsendable));
    let is_way_out = !findings.is_empty() && left > 0 && spec.action != Action::Dismiss;
    let skips = is_way_out && spec.on_unsendable == OnUnsendable::Skip;
    if skips {
        findings.iter_mut().for_each(|finding| finding.problem.blocking = false);
    }
    let is_enough = is_way_out && !skips && !of_all.iter().any(|problem| problem.blocking);
    Found {
        problems: findings.into_iter().map(|finding| finding.problem).chain(of_all).collect(),
        skipped: if skips { unsendable } else { never_sent },
        sendable: is_enough.then_some(left),
    }
}

fn problem(type_: ProblemType, messages: u64, message: String) -> Problem {
    Problem::new(type_, signed(messages), message)
}

fn some(count: u64, make: impl FnOnce(u64) -> Problem) -> Vec<Problem> {
    if count == 0 { Vec::new() } else { vec![make(count)] }
}

/// Whoever reads dead letters there would take ours for some of the broker's.
fn target_is_dead_letter_topic(case: &Case<'_>) -> Vec<Problem> {
    let Some(topic) = target(case.asked.spec) else { return Vec::new() };
    let takes = case.observed.topics.get(topic).is_some_and(|facts| facts.takes_dead_letters());
    if !takes && *topic != case.observed.dead_letter_topic.name {
        return Vec::new();
    }
    let message = format!(
        "{topic} is a dead-letter topic: messages sent there would count as replayed and reach no consumer of theirs; leave spec.target.topic out, or choose another topic"
    );
    vec![problem(ProblemType::TargetIsDeadLetterTopic, case.observed.survey.messages, message)]
}

/// Nothing is sent that the ledger does not hear of.
fn ledger_unwritable(case: &Case<'_>) -> Vec<Problem> {
    let unwritable = case.observed.ledger.iter().filter(|ledger| !ledger.is_writable());
    let make = |ledger| problem(ProblemType::NotAuthorized, case.observed.survey.messages, super::unwritable(ledger));
    unwritable.map(make).collect()
}

fn cluster_not_ready(case: &Case<'_>) -> Vec<Problem> {
    let tell = |obstacle: &Obstacle| Problem {
        blocking: obstacle.is_certain,
        ..problem(ProblemType::ClusterNotReady, case.observed.survey.messages, obstacle.message.clone())
    };
    case.observed.obstacles.iter().map(tell).collect()
}

fn not_fenceable(case: &Case<'_>) -> Vec<Problem> {
    let brokers = &case.observed.unverifying_brokers;
    if brokers.is_empty() {
        return Vec::new();
    }
    let brokers: Vec<String> = brokers.iter().map(i32::to_string).collect();
    let message = format!(
        "transaction.partition.verification.enable is off on broker {}, so that a late write of a stopped operator could land twice; set it to true",
        brokers.join(", ")
    );
    vec![problem(ProblemType::NotFenceable, case.observed.survey.messages, message)]
}
