//! Decides what each problem means for an automatic replay, whose warnings nobody reads.

use super::rule::{MessageProblem, RuleInput};
use super::{Evaluation, as_skipped};
use crate::api::{Problem, ProblemSubtype as Subtype, ProblemType as Type};
use crate::backlog::Holds;
use crate::kafka::offset_set::PartitionSets;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handling {
    /// The problem changes nothing as long as it is a warning. Where it blocks a user's replay, it
    /// is treated as `Blocks`.
    Harmless,
    /// The affected messages are parked until a user replays or dismisses them.
    Holds,
    /// The affected messages wait for a later run, because the cause may pass. A problem with the
    /// whole replay affects all of them.
    Blocks,
}

fn handling(problem: &Problem) -> Handling {
    let handling = match &problem.subtype {
        Some(subtype) => subtype.parse().map_or(Handling::Blocks, of_subtype),
        None => of_type(problem.type_),
    };
    if handling == Handling::Harmless && problem.blocking {
        Handling::Blocks
    } else {
        handling
    }
}

fn of_type(type_: Type) -> Handling {
    match type_ {
        Type::TargetMissing
        | Type::PayloadUnavailable
        | Type::TooLarge
        | Type::KeyRequired
        | Type::SourceRecreated
        | Type::UnknownSource
        | Type::HeadersLost
        | Type::NewerRecordSameKey
        | Type::AbortedOriginal
        | Type::Superseded => Handling::Holds,
        Type::NotAuthorized
        | Type::OtherReaders
        | Type::NoSettlingGroup
        | Type::TargetIsDeadLetterTopic
        | Type::NoLiveConsumers
        | Type::OriginalTimestamps => Handling::Blocks,
        // These warn only of what is unknown, or of what the engine waits out or detects.
        Type::DeadLettersWouldBeLost
        | Type::GroupNotInitialised
        | Type::NotFenceable
        | Type::ClusterNotReady
        | Type::TimestampsImplausible
        | Type::StepTimeoutShort
        | Type::ConsumerMayStall => Handling::Harmless,
        // A run resends only what has returned, once, and to the partition that it came from.
        Type::AlreadyReplayed
        | Type::DuplicateEntries
        | Type::PartitionsDiffer
        | Type::KeyHashDiffers
        | Type::PayloadExpiresSoon
        | Type::ExclusionUnused => Handling::Harmless,
    }
}

fn of_subtype(subtype: Subtype) -> Handling {
    match subtype {
        Subtype::EditFailed
        | Subtype::EditMismatch
        | Subtype::EditUnfinished
        | Subtype::EditedBefore
        | Subtype::InexactCopy
        | Subtype::InternalTopic
        | Subtype::LedgerWasLost
        | Subtype::NoCoordinates
        | Subtype::OriginalNotFound
        | Subtype::OtherVersionSent
        | Subtype::PositionsDiffer
        | Subtype::PositionsSuspect
        | Subtype::PredatesQueue
        | Subtype::ReceivedSince
        | Subtype::Reopened
        | Subtype::SameOriginal
        | Subtype::Tombstones => Handling::Holds,
        Subtype::EncryptedForSource
        | Subtype::KeyOrder
        | Subtype::NotCommitted
        | Subtype::ReplayTopicInvalid
        | Subtype::ReplayTopicMissing
        | Subtype::ReplayTopicUnread
        | Subtype::RetryTopicsUnknown => Handling::Blocks,
        Subtype::AllowedReaders
        | Subtype::BelowCommitInterval
        | Subtype::EditUnused
        | Subtype::ExactCopy
        | Subtype::HeldBack
        | Subtype::HiddenReaders
        | Subtype::Republished
        | Subtype::ReturnsUnrecognized
        | Subtype::SchemaUnchecked
        | Subtype::SubjectMissing => Handling::Harmless,
        // This warning applies to every replay of a Streams application, so whoever sets the policy
        // has accepted it.
        Subtype::RepeatsEffects => Handling::Harmless,
        // A lag or a crashed consumer gives the same times, and those messages need their retry.
        Subtype::LocksExpired => Handling::Harmless,
    }
}

/// Leaves out the messages that have a problem, and those that would overtake an earlier message
/// with their key.
pub(super) fn evaluate(
    input: &RuleInput<'_>,
    of_messages: Vec<MessageProblem>,
    of_replay: Vec<Problem>,
) -> Evaluation {
    let selected = &input.observed.scan.selected;
    let mut holds = Holds::default();
    let mut skipped = PartitionSets::new();
    for MessageProblem {
        problem,
        dead_letters,
    } in &of_messages
    {
        match handling(problem) {
            Handling::Harmless => continue,
            Handling::Holds => holds.add(&problem.name(), dead_letters.clone()),
            Handling::Blocks => {}
        }
        skipped.add(dead_letters);
    }
    let mut problems = Vec::new();
    if let Some(found) = key_order(input, &skipped, &holds) {
        skipped.add(&found.dead_letters);
        problems.push(found.problem);
    }
    let sendable = selected.count().saturating_sub(skipped.count());
    for MessageProblem { problem, .. } in of_messages {
        let blocks = sendable == 0 && handling(&problem) == Handling::Blocks;
        problems.push(if blocks {
            Problem {
                blocking: true,
                ..problem
            }
        } else {
            as_skipped(&problem)
        });
    }
    for problem in of_replay {
        problems.push(Problem {
            blocking: handling(&problem) != Handling::Harmless,
            ..problem
        });
    }
    Evaluation {
        problems,
        skipped,
        sendable,
        holds,
    }
}

fn key_order(
    input: &RuleInput<'_>,
    skipped: &PartitionSets,
    holds: &Holds,
) -> Option<MessageProblem> {
    let (attempts, policy) = input.observed.attempts.as_ref()?;
    let mut held = holds.dead_letters().clone();
    // A run excludes what earlier runs have held.
    if let Some(selection) = &input.request.spec.selection {
        held.add(&attempts.waiting_among(policy, &selection.exclude_offsets));
    }
    let mut sending = input.observed.scan.selected.clone();
    sending.subtract(skipped);
    let overtaking = attempts.overtaking(policy, &held, &sending);
    let found = MessageProblem::new(Type::PartitionsDiffer, &overtaking, |count| {
        format!(
            "{count} <message waits|messages wait> for a later run, behind an earlier message \
             with the same key"
        )
    });
    found.map(|found| found.with_subtype(Subtype::KeyOrder))
}
