//! The preview: from what is so to what a replay would do and what would go wrong. Pure: all its rules are here.

mod bounded;
pub mod problems;
mod summary;
mod targets;
#[cfg(test)]
mod tests;
mod words;

use super::observe::Observed;
use super::token::{self, Previewed};
use crate::api::{self, Preview, Problem, Time};
use crate::engine::canary::Policy;
use crate::kafka::admin::Configs;
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::offset_set::by_partition::count;
use crate::kafka::partitioner::KeyHash;
use crate::kafka::{Span, TopicId};
use crate::ledger::Ledger;
use crate::runtime::signed;
use crate::scan::result::{Sample, Survey};
use crate::scan::select;
use jiff::Timestamp;
use serde_json::json;
use std::collections::BTreeMap;

/// Kafka's default for each partition of a share group.
const RECORD_LOCKS: i64 = 2000;

/// What the plan is made for.
pub struct Asked<'a> {
    pub spec: &'a api::DLQReplaySpec,
    /// The share group whose dead letters these are.
    pub group: &'a str,
    pub now: Timestamp,
    /// The preview that is looked at again.
    pub earlier: Option<&'a Preview>,
    /// Whether what is seen now takes its place, rather than that it is about to be run.
    pub renews: bool,
    /// The replay that is under way on the same topic.
    pub under_way: Option<&'a str>,
}

impl Asked<'_> {
    /// Whether the token may name the ledger: not if the preview that is looked at again was taken before there was one.
    fn knows_ledger(&self) -> bool {
        self.earlier.is_none_or(|preview| preview.ledger_as_of.is_some())
    }

    /// Whether the topic was missing at that preview: creating it is what the preview asked for, and no change of what it
    /// showed. A preview that takes its place shows the topic.
    fn knew_missing(&self, topic: &str) -> bool {
        let earlier = self.earlier.filter(|_| !self.renews);
        let targets = earlier.map(|preview| preview.targets.as_slice()).unwrap_or_default();
        targets.iter().any(|target| target.topic == topic && !target.exists)
    }
}

/// A preview, and what a replay of it needs beyond.
pub struct Planned {
    pub preview: Preview,
    /// The group whose progress settles a message, if one is known.
    pub settling_group: Option<String>,
    pub policy: Policy,
    /// Dead letters of messages that can't be sent and are left out.
    pub skipped: PartitionSets,
}

#[derive(Debug, thiserror::Error)]
#[error("the preview's token can't be made: {0}")]
pub struct MakeTokenError(#[from] serde_json::Error);

pub fn plan(asked: &Asked<'_>, observed: &Observed) -> Result<Planned, MakeTokenError> {
    let settling_group = targets::settling_group(asked, observed);
    let settling = settling_group.as_ref().and_then(|group| observed.groups.get(group));
    let mut policy = policy(asked.spec, settling.map(|group| &group.configs));
    let targets = targets::targets(asked, observed, settling_group.as_deref());
    if settling_group.is_none() && !targets::has_share_group(&targets) {
        policy.most_in_partition = None;
    }
    let problems::Found { problems, skipped, sendable } = problems::find(&problems::Case {
        asked,
        observed,
        targets: &targets,
        policy,
        settling_group: settling_group.as_deref(),
    });
    let problems = bounded::problems(problems);
    let selection = words::selection(asked.spec, &observed.survey, &targets);
    let preview = Preview {
        token: token(asked, observed)?,
        taken_at: Time(asked.now),
        evaluation_time: Time(asked.now),
        quotes: None,
        ledger_as_of: observed.ledger.as_ref().filter(|_| asked.knows_ledger()).map(|_| Time(asked.now)),
        bounds: observed.bounds.iter().map(bounds).collect(),
        summary: summary::summary(&observed.survey, &problems, &selection, &skipped, sendable, asked.under_way),
        selection: Some(selection),
        destination: words::destination(&targets),
        messages: signed(observed.survey.messages),
        entries: signed(observed.survey.entries),
        breakdown: breakdown(&observed.survey),
        already_replayed: already_replayed(&observed.survey),
        payload: Some(payload(&observed.survey)),
        sample: observed.survey.samples.iter().map(|one| sample(asked, one)).collect(),
        problems,
        targets: bounded::targets(targets),
    };
    Ok(Planned { preview, settling_group, policy, skipped })
}

/// What to do where the ledger may not be written to.
pub fn unwritable(ledger: &Ledger) -> String {
    format!(
        "no right to write to the ledger topic {}, which has to tell of everything that is sent or dismissed; grant Write on it to the ShareGroupDLQ's Kafka user",
        ledger.topic
    )
}

/// The problems that are blocking and were not among those of an earlier preview.
pub fn new_blocking<'a>(before: &[Problem], now: &'a [Problem]) -> Vec<&'a Problem> {
    let known = |problem: &Problem| before.iter().any(|old| old.blocking && old.type_ == problem.type_);
    now.iter().filter(|problem| problem.blocking && !known(problem)).collect()
}

/// The rules of the canary, from the spec and the settling group's configs.
pub fn policy(spec: &api::DLQReplaySpec, configs: Option<&Configs>) -> Policy {
    let number = |name, default| configs.and_then(|configs| configs.number(name)).unwrap_or(default);
    // Defaults of Kafka 4.4, for a group whose configs can't be had.
    let redelivery = number("share.delivery.count.limit", 5) * number("share.record.lock.duration.ms", 30_000);
    let size = |size: i32| u64::from(size.unsigned_abs());
    Policy {
        initial_step: size(spec.canary.initial_step_size),
        max_step: size(spec.canary.max_step_size),
        step_timeout: i64::from(spec.canary.step_timeout_seconds) * 1000,
        redelivery_time: redelivery,
        all_at_once: spec.strategy == api::Strategy::AllAtOnce,
        most_in_partition: Some(most_in_partition(number("share.partition.max.record.locks", RECORD_LOCKS))),
    }
}

/// In Kafka 4.4, aborted records hold the record locks of a share group with read_committed until a later record is acknowledged.
/// Once they hold all, none is fetched any more. So two aborted transactions in a row have to leave some. Other groups, of which
/// nothing is known, are taken to have the default.
fn most_in_partition(record_locks: i64) -> usize {
    (record_locks.clamp(3, RECORD_LOCKS) * 9 / 20) as usize
}

fn token(asked: &Asked<'_>, observed: &Observed) -> Result<String, serde_json::Error> {
    let id = |name: &String| {
        let found = observed.topics.get(name).filter(|_| !asked.knew_missing(name));
        found.and_then(|facts| facts.found()).map(|topic| topic.id)
    };
    let names = observed.survey.letters.keys().map(|partition| &partition.topic).chain(target(asked.spec));
    let source_topics: BTreeMap<String, Option<TopicId>> = names.map(|name| (name.clone(), id(name))).collect();
    let includes_replayed = asked.spec.selection.as_ref().is_some_and(|selection| selection.include_replayed);
    token::token(&Previewed {
        cluster_id: &observed.cluster_id,
        group: asked.group,
        ledger: observed.ledger.as_ref().filter(|_| asked.knows_ledger()).map(|ledger| ledger.id),
        dead_letter_topic: observed.dead_letter_topic.id,
        source_topics: &source_topics,
        selection: &json!(asked.spec.selection),
        target: &json!(asked.spec.target),
        bounds: &observed.bounds,
        offsets: &observed.survey.selected,
        replayed: includes_replayed.then_some(&observed.survey.replayed_by),
    })
}

/// Another target than the sources, if one was asked for.
pub fn target(spec: &api::DLQReplaySpec) -> Option<&String> {
    spec.target.as_ref().and_then(|target| target.topic.as_ref())
}

pub fn key_hash(spec: &api::DLQReplaySpec) -> Option<KeyHash> {
    Some(match spec.target.as_ref()?.key_hash? {
        api::KeyHash::Murmur2 => KeyHash::Murmur2,
        api::KeyHash::Crc32 => KeyHash::Crc32,
        api::KeyHash::Fnv1a => KeyHash::Fnv1a,
    })
}

fn time(millis: i64) -> Time {
    Time(crate::scan::select::misses::time(millis))
}

fn bounds(span: &Span) -> api::Bounds {
    api::Bounds { partition: span.partition, from: span.from, until: span.until }
}

fn breakdown(survey: &Survey) -> Vec<api::BreakdownRow> {
    let row = |(group, count): (crate::scan::result::Group, u64)| api::BreakdownRow {
        source_topic: group.source_topic,
        cause: select::cause(group.cause),
        hour: time(group.hour),
        count: signed(count),
    };
    survey.breakdown(api::KEPT_PREVIEW_ROWS).into_iter().map(row).collect()
}

fn already_replayed(survey: &Survey) -> Option<api::AlreadyReplayed> {
    let last = survey.last_replay.as_ref()?;
    Some(api::AlreadyReplayed {
        messages: signed(survey.selected_again()),
        last_time: Some(time(last.at)),
        last_replay: Some(last.replay.clone()),
    })
}

fn payload(survey: &Survey) -> api::Payload {
    api::Payload {
        original: signed(survey.original),
        copy_only: signed(survey.copy_only),
        unavailable: signed(count(&survey.unavailable) + count(&survey.replaced)),
    }
}

fn sample(asked: &Asked<'_>, one: &Sample) -> api::SampleMessage {
    let letter = &one.letter;
    api::SampleMessage {
        partition: letter.partition,
        offset: letter.offset,
        source: Some(letter.source.to_string()),
        target: target(asked.spec).unwrap_or(&letter.source.topic).clone(),
        cause: select::cause(letter.cause),
        message: api::clip(&one.message, api::CLIPPED_MESSAGE),
        deliveries: letter.deliveries,
        attempt: i32::try_from(letter.attempt).unwrap_or(i32::MAX),
        dead_lettered_at: time(letter.timestamp),
        replayed_at: one.earlier.as_ref().map(|earlier| time(earlier.at)),
    }
}
