//! What one should know, and what keeps nothing from starting.

use super::groups::age_when_sent;
use super::{Case, problem, some, target};
use crate::api::{Canary, Partitioning, PreviewTarget, Problem, ProblemType, Target};
use crate::controllers::replay::preview::plan::key_hash;
use crate::engine::canary::Policy;
use crate::kafka::offset_set::by_partition::{self, count};
use crate::kafka::offset_set::{PartitionSets, parse_ranges};
use crate::kafka::partitioner::KeyHash;
use crate::ledger::Move;
use crate::runtime::plural::agreeing;
use crate::scan::topics::TopicFacts;

pub(super) fn already_replayed(case: &Case<'_>) -> Vec<Problem> {
    let survey = &case.observed.survey;
    let (forerunners, mut uncertain) = (forerunners(case), survey.uncertain.clone());
    by_partition::subtract(&mut uncertain, &forerunners);
    let (older, uncertain) = (count(&forerunners), count(&uncertain));
    some(survey.selected_again(), |count| {
        let told = [
            (
                survey.repeated.saturating_sub(older + uncertain),
                "replayed before: readers would get them A SECOND TIME. If one came back, choose its newer dead letter instead: that stays open",
            ),
            (
                uncertain,
                "cut off on the way: readers with read_committed did not get that copy, others may get a second one",
            ),
            (older, "selected by an older dead letter too, which is skipped"),
            (survey.taken_up, "dismissed before"),
            (survey.came_back, "replayed before and came back; see that the cause is fixed"),
        ];
        let told = told.iter().filter(|(count, _)| *count > 0).map(|(count, what)| {
            format!("{count} {} {what}", if *count == 1 { "message was" } else { "messages were" })
        });
        problem(ProblemType::AlreadyReplayed, count, told.collect::<Vec<_>>().join("; "))
    })
}

/// Selected dead letters whose message was replayed, came back, and is selected by its newer dead letter too.
pub(super) fn forerunners(case: &Case<'_>) -> PartitionSets {
    let (observed, survey) = (case.observed, &case.observed.survey);
    let id = |of: &Move| Some(observed.topics.get(&of.target.topic)?.found()?.id);
    let replays = observed.history.replays.values().filter(|_| survey.repeated > 0);
    let moves = replays.flat_map(|replay| replay.sent_moves().chain(replay.uncertain_moves())).map(|(of, ..)| of);
    let moves =
        moves.filter(|of| id(of) == Some(of.target_id)).filter_map(|of| Some((of, survey.returns.get(&of.target)?)));
    let returned = moves.flat_map(|(of, returns)| {
        let pairs = of.letters.iter().zip(of.target_offsets.iter());
        pairs.filter(|(_, sent)| returns.contains(*sent)).map(|(letter, _)| (of.letter_partition, letter))
    });
    by_partition::of(
        returned.filter(|(partition, letter)| by_partition::contains(&survey.selected, *partition, *letter)),
    )
}

/// A mistyped offset would let the very message through that was to be kept back. An open end is meant for what comes later.
pub(super) fn exclusion_unused(case: &Case<'_>) -> Vec<Problem> {
    let is_beyond =
        |partition, first| !case.observed.bounds.iter().any(|span| span.partition == partition && first < span.until);
    let excluded = case.asked.spec.selection.iter().flat_map(|selection| &selection.exclude_offsets);
    // The matcher has read these ranges before.
    let mut ranges =
        excluded.flat_map(|of| parse_ranges(&of.ranges).into_iter().flatten().map(|range| (of.partition, range)));
    let unused = ranges.find(|(partition, range)| *range.end() < i64::MAX - 1 && is_beyond(*partition, *range.start()));
    Vec::from_iter(unused.map(|(partition, range)| {
        let message = format!(
            "the dead-letter topic has no {partition}@{}, so excluding it keeps nothing back; check partition and offset",
            range.start()
        );
        problem(ProblemType::ExclusionUnused, 0, message)
    }))
}

pub(super) fn headers_lost(case: &Case<'_>) -> Vec<Problem> {
    let survey = &case.observed.survey;
    some(survey.copy_only, |copies| {
        let replaced = match count(&survey.replaced_with_copy) {
            0 => String::new(),
            replaced => format!("; for {replaced} of them the topic was made anew since"),
        };
        let message = format!(
            "{copies} <message is|messages are> gone from <its|their> source topic and would be sent from the copy in the dead letter, without <its|their> headers{replaced}"
        );
        problem(ProblemType::HeadersLost, copies, agreeing(copies, &message))
    })
}

pub(super) fn payload_expires_soon(case: &Case<'_>) -> Vec<Problem> {
    some(case.observed.survey.expires_soon, |count| {
        let message = format!(
            "{count} <message is|messages are> in the last tenth of <its|their> source topic's retention; replay <it|them> soon, or raise retention.ms there"
        );
        problem(ProblemType::PayloadExpiresSoon, count, agreeing(count, &message))
    })
}

pub(super) fn duplicate_entries(case: &Case<'_>) -> Vec<Problem> {
    let survey = &case.observed.survey;
    some(survey.entries - survey.messages, |count| {
        let message = format!(
            "{count} dead <letter is a second one|letters are second ones> of the same message; each message is sent once"
        );
        problem(ProblemType::DuplicateEntries, count, agreeing(count, &message))
    })
}

/// It matters where consumers crashed or hung before, and somebody has shortened the time-out.
pub(super) fn step_timeout_short(case: &Case<'_>) -> Vec<Problem> {
    let Policy { step_timeout, redelivery_time, .. } = case.policy;
    let commits =
        case.settling_group.and_then(|group| case.observed.groups.get(group)).is_some_and(|group| group.commits());
    let is_shortened = case.asked.spec.canary.step_timeout_seconds < Canary::default().step_timeout_seconds;
    let matters = is_shortened && case.observed.survey.over_limit > 0;
    some(u64::from(matters && step_timeout < redelivery_time && !commits && case.settling_group.is_some()), |_| {
        let message = format!(
            "a consumer that crashes needs {} s (delivery limit x lock duration) before its message comes back, more than canary.stepTimeoutSeconds: {}",
            redelivery_time / 1000,
            step_timeout / 1000
        );
        problem(ProblemType::StepTimeoutShort, case.observed.survey.messages, message)
    })
}

/// Messages that shared a partition share one after it too; those of partitions that the target lacks go by their key.
pub(super) fn partitions_differ(case: &Case<'_>) -> Vec<Problem> {
    let Some(name) = target(case.asked.spec) else { return Vec::new() };
    let Some(topic) = case.observed.topics.get(name).and_then(|facts| facts.found()) else { return Vec::new() };
    let by_key = case.asked.spec.target.as_ref().is_some_and(|target| target.partitioning == Partitioning::Key);
    let partitions = topic.partitions.len();
    let lacking = case.observed.survey.letters.iter().filter(|(source, _)| source.partition as usize >= partitions);
    let messages = if by_key { 0 } else { lacking.map(|(_, letters)| count(letters)).sum() };
    some(messages, |messages| {
        let message = format!(
            "{messages} <message is of a partition|messages are of partitions> that {name} does not have (it has {partitions}) and <goes by its|go by their> key, so that <its|their> order may change"
        );
        problem(ProblemType::PartitionsDiffer, messages, agreeing(messages, &message))
    })
}

pub(super) fn key_hash_differs(case: &Case<'_>) -> Vec<Problem> {
    let by_key = case.asked.spec.target.as_ref().is_some_and(|target| target.partitioning == Partitioning::Key);
    if !by_key && partitions_differ(case).is_empty() {
        return Vec::new();
    }
    let chosen = key_hash(case.asked.spec).unwrap_or_default();
    let off = |hash: KeyHash| case.observed.survey.off_hash[hash as usize];
    some(off(chosen), |count| {
        let message = match KeyHash::ALL.into_iter().find(|hash| off(*hash) == 0) {
            Some(hash) => format!(
                "the keys in the source follow the hash {hash:?}, and this replay uses {chosen:?}; to keep each key with its other records, make a DLQReplay with target.keyHash: {hash:?}"
            ),
            None => format!(
                "the keys in the source follow no known hash, or partitions were added: by {chosen:?} a message may land apart from the other records of its key"
            ),
        };
        problem(ProblemType::KeyHashDiffers, count, message)
    })
}

/// Blocks where the target would refuse the records, or could delete them before anybody has read them.
pub(super) fn original_timestamps(case: &Case<'_>) -> Vec<Problem> {
    let keeps_time = case.asked.spec.target.as_ref().is_some_and(Target::keeps_time);
    let of_target = |target: &PreviewTarget| {
        let facts = case.observed.topics.get(&target.topic)?;
        let (blocking, message) = fate_of_old_records(&target.topic, facts, age_when_sent(case).as_millis() as i64)?;
        Some(Problem { blocking, ..Problem::new(ProblemType::OriginalTimestamps, target.messages, message) })
    };
    let copies = some(case.observed.survey.copy_only, |count| {
        let message =
            format!("{count} <message gets|messages get> the present time, as a copy does not have the original's");
        problem(ProblemType::OriginalTimestamps, count, agreeing(count, &message))
    });
    case.targets.iter().filter_map(of_target).chain(copies).filter(|_| keeps_time).collect()
}

fn fate_of_old_records(topic: &str, facts: &TopicFacts, age: i64) -> Option<(bool, String)> {
    const OLDEST: &str = "message.timestamp.before.max.ms";
    const WAY_OUT: &str = "raise that, or make a DLQReplay without target.timestamp";
    const CENTURY: i64 = 100 * 365 * 86_400_000;
    if facts.value("message.timestamp.type") == Some("LogAppendTime") {
        return Some((
            false,
            format!("{topic} gives every record the present time (message.timestamp.type: LogAppendTime)"),
        ));
    }
    if facts.number(OLDEST).is_some_and(|most| age > most) {
        return Some((true, format!("{topic} refuses records as old as these ({OLDEST}); {WAY_OUT}")));
    }
    let left = jiff::SignedDuration::from_mins((facts.retention().filter(|millis| *millis < CENTURY)? - age) / 60_000);
    Some(match left.is_positive() {
        true => (false, format!("retention counts from the original times: {topic} may delete the oldest in {left:#}")),
        false => {
            (true, format!("{topic} could delete records unread, as they are older than its retention.ms; {WAY_OUT}"))
        }
    })
}

pub(super) fn superseded(case: &Case<'_>) -> Vec<Problem> {
    some(count(&case.observed.survey.superseded), |count| {
        let message = format!(
            "{count} <message is|messages are> superseded: compaction removed <it|them>, as <a newer record has its key|newer records have their keys>. <It is|They are> skipped, and stay<s|> open until <it is|they are> dismissed"
        );
        problem(ProblemType::Superseded, count, agreeing(count, &message))
    })
}

pub(super) fn timestamps_implausible(case: &Case<'_>) -> Vec<Problem> {
    some(case.observed.survey.implausible, |count| {
        let message = format!(
            "{count} <message or its dead letter has|messages or their dead letters have> impossible times (in the future, or decades ago), so a source topic that was made anew could be missed; if it was not, all is well"
        );
        problem(ProblemType::TimestampsImplausible, count, agreeing(count, &message))
    })
}

pub(super) fn newer_record_same_key(case: &Case<'_>) -> Vec<Problem> {
    some(case.observed.newer_keys.unwrap_or(0), |count| {
        let message = format!(
            "the source topic is compacted and has newer records for {count} of the keys: a replayed record takes the place of the newer one"
        );
        problem(ProblemType::NewerRecordSameKey, count, message)
    })
}

pub(super) fn aborted_original(case: &Case<'_>) -> Vec<Problem> {
    some(case.observed.survey.aborted, |count| {
        let message = format!(
            "{count} <message is a record of a transaction that was|messages are records of transactions that were> aborted: readers with read_committed were never to see <it|them>; leave <it|them> out unless you know better"
        );
        problem(ProblemType::AbortedOriginal, count, agreeing(count, &message))
    })
}
