//! Problems that a user may accept: warnings, and a few that block unless they are allowed.

use super::groups::age_when_sent;
use super::history::with_dismissal;
use super::rule::{Finding, RuleInput, if_any};
use crate::api::text::pluralize;
use crate::api::{PreviewTarget, ProblemKind, Remedy, SpecField, Target};
use crate::kafka::offset_set::PartitionSets;
use crate::queue::topics::{TIMESTAMP_TYPE, TopicInfo};

pub(super) fn already_replayed(input: &RuleInput<'_>) -> Vec<Finding> {
    let scan = &input.observed.scan;
    if_any(scan.earlier.selected_again(), |count| {
        let categories = [
            (
                scan.earlier.repeated,
                "already replayed: consumers would receive <it|them> A SECOND TIME. If a message \
                 returned, select its newer dead letter instead, which is still open",
            ),
            (
                scan.earlier.unconfirmed,
                "possibly processed already: a consumer that did process <it|them> gets a \
                 duplicate",
            ),
            (scan.earlier.dismissed, "already dismissed"),
            (scan.earlier.returned, "already replayed, and failed again"),
        ];
        let parts =
            categories
                .iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, description)| {
                    pluralize(
                        *count,
                        &format!("{count} <message was|messages were> {description}"),
                    )
                });
        Finding::new(
            ProblemKind::AlreadyReplayed,
            count,
            parts.collect::<Vec<_>>().join("; "),
        )
    })
}

pub(super) fn received_since(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(received) = &input.observed.scan.earlier.received else {
        return Vec::new();
    };
    let dead_letters = &received.dead_letters;
    let found = Finding::if_any(ProblemKind::ReceivedSince, dead_letters, |count| {
        format!(
            "group {} has received {count} of the messages since, through the replay {}, and \
             <it|they> did not fail again. Replaying would deliver <it|them> A SECOND TIME; \
             dismiss <it|them> instead",
            input.request.group, received.replay
        )
    });
    Vec::from_iter(found)
}

pub(super) fn ledger_was_lost(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.observed.is_ledger_lost {
        let found = Finding::if_any(
            ProblemKind::LedgerWasLost,
            &input.observed.scan.selected,
            |count| {
                format!(
                    "the ledger is gone or incomplete, so {count} message<|s> may have been \
                     replayed or dismissed already. No replay starts until you accept the loss, \
                     as the queue's Degraded condition describes"
                )
            },
        );
        return Vec::from_iter(found.map(|found| found.only_warn_if(true)));
    }
    let Some(loss) = &input.observed.history.loss else {
        return Vec::new();
    };
    let mut older = PartitionSets::new();
    for (partition, offsets) in &input.observed.scan.selected {
        *older.partition_mut(*partition) =
            offsets.within(0, loss.ends.get(partition).copied().unwrap_or(0));
    }
    older.remove_empty_partitions();
    let found = Finding::if_any(ProblemKind::LedgerWasLost, &older, |count| {
        format!(
            "{count} message<|s> failed before the ledger was lost, and may have been replayed or \
             dismissed already. One that had returned from a replay counts once for each failure"
        )
    });
    let is_harmless = input.is_scratch_copy() || input.accepts_duplicates();
    let processed = "the application has processed <it|them>";
    let found = found.map(|found| with_dismissal(input, found, processed).with_exclusion());
    Vec::from_iter(found.map(|found| found.only_warn_if(is_harmless)))
}

pub(super) fn locks_expired(input: &RuleInput<'_>) -> Vec<Finding> {
    if input.settling_group != Some(input.request.group) {
        return Vec::new();
    }
    let times = &input.observed.scan.records.delivery_times;
    Vec::from_iter(
        times
            .expired_locks(input.policy.lock)
            .map(|locks| Finding::new(ProblemKind::LocksExpired, locks.messages, locks.describe())),
    )
}

/// Blocks if the target would reject the records, or could delete them before they are read.
pub(super) fn original_timestamps(input: &RuleInput<'_>) -> Vec<Finding> {
    if !input
        .request
        .spec
        .target
        .as_ref()
        .is_some_and(Target::keeps_time)
    {
        return Vec::new();
    }
    let age_millis = age_when_sent(input).as_millis() as i64;
    let mut problems = Vec::new();
    for target in input.targets {
        let info = input.observed.topics.get(&target.topic);
        problems.extend(info.and_then(|info| old_records_problem(target, info, age_millis)));
    }
    problems.extend(if_any(
        input.observed.scan.payloads.embedded_only,
        |count| {
            let message = format!(
                "{count} <message gets|messages get> the current time, because an embedded \
                 payload lacks the original timestamp"
            );
            Finding::new(
                ProblemKind::OriginalTimestamps,
                count,
                pluralize(count, &message),
            )
            .only_warn_if(true)
        },
    ));
    problems
}

/// Describes what the topic does with records of the given age.
fn old_records_problem(
    target: &PreviewTarget,
    info: &TopicInfo,
    age_millis: i64,
) -> Option<Finding> {
    const MAX_AGE_CONFIG: &str = "message.timestamp.before.max.ms";
    const CENTURY_MILLIS: i64 = 100 * 365 * 86_400_000;
    let topic = &target.topic;
    let found = |cause| {
        Finding::new(
            ProblemKind::OriginalTimestamps,
            target.messages.unsigned_abs(),
            cause,
        )
    };
    let too_old = |cause| {
        let now = Remedy::set("use the current time", [SpecField::Timestamp.to("Now")]);
        found(cause)
            .with_remedy(Remedy::manual("increase that config"))
            .with_remedy(now)
    };
    if info.value(TIMESTAMP_TYPE) == Some("LogAppendTime") {
        let cause = format!(
            "{topic} gives every record the current time (message.timestamp.type: LogAppendTime)"
        );
        return Some(found(cause).only_warn_if(true));
    }
    if info
        .number(MAX_AGE_CONFIG)
        .is_some_and(|max_age| age_millis > max_age)
    {
        return Some(too_old(format!(
            "{topic} rejects records as old as these ({MAX_AGE_CONFIG})"
        )));
    }
    let retention = info.retention().filter(|millis| *millis < CENTURY_MILLIS)?;
    let time_left = jiff::SignedDuration::from_mins((retention - age_millis) / 60_000);
    if time_left.is_positive() {
        let cause = format!(
            "retention is based on the original timestamps, so {topic} may delete the oldest \
             record in {time_left:#}"
        );
        return Some(found(cause).only_warn_if(true));
    }
    Some(too_old(format!(
        "{topic} could delete records before they are read, because they are older than its \
         retention.ms"
    )))
}

pub(super) fn aborted_original(input: &RuleInput<'_>) -> Vec<Finding> {
    let dead_letters = &input.observed.scan.records.aborted;
    let found = Finding::if_any(ProblemKind::AbortedOriginal, dead_letters, |count| {
        format!(
            "{count} <message is from an aborted transaction|messages are from aborted \
             transactions>, so consumers with read_committed were never meant to see <it|them>"
        )
    });
    let unneeded = "nothing needs <it|them>";
    let found = found.map(|found| with_dismissal(input, found, unneeded).with_exclusion());
    Vec::from_iter(found.map(|found| found.only_warn_if(input.is_scratch_copy())))
}
