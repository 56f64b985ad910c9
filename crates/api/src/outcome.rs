//! The outcome of a DLQReplay: the reason of `Succeeded`, and the conditions derived from it.

use super::{Condition, Time, conditions, conditions::ConditionStatus};
use std::str::FromStr;

/// The reason of a DLQReplay's `Succeeded` condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::Display)]
pub enum Reason {
    // In progress.
    Previewing,
    WaitingForDLQ,
    WaitingForReplay,
    Sending,
    Settling,
    Dismissing,
    Reopening,
    DLQNotReady,
    KafkaUnreachable,
    Recovering,
    // Idle until a user changes the object.
    AwaitingReplay,
    AwaitingApproval,
    Suspended,
    // Succeeded.
    AllSettled,
    WithinTolerance,
    SentWithoutCheck,
    NothingSelected,
    Dismissed,
    Reopened,
    AlreadyReplayed,
    // Stopped by a user.
    Cancelled,
    // Failed.
    MessagesReturned,
    NoneSettled,
    Unsettled,
    SettledLate,
    Expired,
    Unconfirmed,
    Interrupted,
    Blocked,
    TokenUnknown,
    SelectionChanged,
    TargetChanged,
    DLQGone,
    LedgerLost,
    Failed,
}

/// The category of a reason, which determines the status of the derived conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Working,
    Resting,
    Succeeded,
    Cancelled,
    Failed,
}

impl Reason {
    pub const ALL: [Self; 35] = [
        Self::Previewing,
        Self::WaitingForDLQ,
        Self::WaitingForReplay,
        Self::Sending,
        Self::Settling,
        Self::Dismissing,
        Self::Reopening,
        Self::DLQNotReady,
        Self::KafkaUnreachable,
        Self::Recovering,
        Self::AwaitingReplay,
        Self::AwaitingApproval,
        Self::Suspended,
        Self::AllSettled,
        Self::WithinTolerance,
        Self::SentWithoutCheck,
        Self::NothingSelected,
        Self::Dismissed,
        Self::Reopened,
        Self::AlreadyReplayed,
        Self::Cancelled,
        Self::MessagesReturned,
        Self::NoneSettled,
        Self::Unsettled,
        Self::SettledLate,
        Self::Expired,
        Self::Unconfirmed,
        Self::Interrupted,
        Self::Blocked,
        Self::TokenUnknown,
        Self::SelectionChanged,
        Self::TargetChanged,
        Self::DLQGone,
        Self::LedgerLost,
        Self::Failed,
    ];

    pub fn stage(self) -> Stage {
        match self {
            Self::Previewing
            | Self::WaitingForDLQ
            | Self::WaitingForReplay
            | Self::Sending
            | Self::Settling
            | Self::Dismissing
            | Self::Reopening
            | Self::DLQNotReady
            | Self::KafkaUnreachable
            | Self::Recovering => Stage::Working,
            Self::AwaitingReplay | Self::AwaitingApproval | Self::Suspended => Stage::Resting,
            Self::AllSettled
            | Self::WithinTolerance
            | Self::SentWithoutCheck
            | Self::NothingSelected
            | Self::Dismissed
            | Self::Reopened
            | Self::AlreadyReplayed => Stage::Succeeded,
            Self::Cancelled => Stage::Cancelled,
            Self::MessagesReturned
            | Self::NoneSettled
            | Self::Unsettled
            | Self::SettledLate
            | Self::Expired
            | Self::Unconfirmed
            | Self::Interrupted
            | Self::Blocked
            | Self::TokenUnknown
            | Self::SelectionChanged
            | Self::TargetChanged
            | Self::DLQGone
            | Self::LedgerLost
            | Self::Failed => Stage::Failed,
        }
    }

    /// Whether the replay has finished sending. Sent messages may still be watched.
    pub fn is_final(self) -> bool {
        !matches!(self.stage(), Stage::Working | Stage::Resting)
    }
}

/// A reason that this version does not know. A newer operator may have written it.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("this version does not know the Succeeded reason {0:?}")]
pub struct UnknownReason(String);

impl FromStr for Reason {
    type Err = UnknownReason;

    fn from_str(text: &str) -> Result<Self, UnknownReason> {
        let reason = Self::ALL
            .into_iter()
            .find(|reason| reason.to_string() == text);
        reason.ok_or_else(|| UnknownReason(text.to_owned()))
    }
}

/// Status and reason of one condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Derived {
    pub type_: &'static str,
    pub status: ConditionStatus,
    pub reason: String,
}

/// Returns `Succeeded` and every condition derived from its reason.
pub fn conditions_for(reason: Reason) -> [Derived; 8] {
    let stage = reason.stage();
    let succeeded = match stage {
        Stage::Working | Stage::Resting => ConditionStatus::Unknown,
        Stage::Succeeded => ConditionStatus::True,
        Stage::Cancelled | Stage::Failed => ConditionStatus::False,
    };
    let derived = |type_, status: ConditionStatus| Derived {
        type_,
        status,
        reason: reason.to_string(),
    };
    let interrupted = match reason {
        Reason::Interrupted => "OwnerLost".to_owned(),
        other => other.to_string(),
    };
    [
        derived(conditions::SUCCEEDED, succeeded),
        derived(conditions::COMPLETE, (stage == Stage::Succeeded).into()),
        derived(conditions::FAILED, (stage == Stage::Failed).into()),
        derived(conditions::FINISHED, reason.is_final().into()),
        derived(conditions::RECONCILING, (stage == Stage::Working).into()),
        derived(conditions::STALLED, (stage == Stage::Failed).into()),
        derived(conditions::SUSPENDED, (reason == Reason::Suspended).into()),
        Derived {
            reason: interrupted,
            ..derived(
                conditions::INTERRUPTED,
                (reason == Reason::Interrupted).into(),
            )
        },
    ]
}

/// Sets `Succeeded` and its derived conditions. To avoid repeating the message eight times, only
/// `Succeeded` and the True conditions carry it.
pub fn set(
    conditions: &mut Vec<Condition>,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    for derived in conditions_for(reason) {
        let has_message =
            derived.type_ == conditions::SUCCEEDED || derived.status == ConditionStatus::True;
        let message = if has_message { message } else { "" };
        conditions::set(
            conditions,
            derived.type_,
            derived.status,
            derived.reason,
            message,
            generation,
            now,
        );
    }
}

/// Returns the reason of `Succeeded`, if it is set and this version knows it.
pub fn reason_of(conditions: &[Condition]) -> Option<Reason> {
    conditions::find(conditions, conditions::SUCCEEDED)
        .and_then(|condition| condition.reason.parse().ok())
}

/// Whether `Succeeded` has a reason that only a newer version knows.
pub fn is_newer(conditions: &[Condition]) -> bool {
    let succeeded = conditions::find(conditions, conditions::SUCCEEDED);
    succeeded.is_some_and(|condition| condition.reason.parse::<Reason>().is_err())
}

/// Whether the replay has finished sending, even if only a newer version knows the reason.
pub fn is_finished(conditions: &[Condition]) -> bool {
    conditions::is_true(conditions, conditions::FINISHED)
}

#[cfg(test)]
mod tests {
    use super::{Reason::*, *};
    use ConditionStatus::{False, True, Unknown};
    use jiff::Timestamp;

    /// The documented table: reasons, then the status of Succeeded, Complete, Failed, Finished,
    /// Reconciling and Stalled.
    const TABLE: [(&[Reason], [ConditionStatus; 6]); 5] = [
        (
            &[
                Previewing,
                WaitingForDLQ,
                WaitingForReplay,
                Sending,
                Settling,
                Dismissing,
                Reopening,
                DLQNotReady,
                KafkaUnreachable,
                Recovering,
            ],
            [Unknown, False, False, False, True, False],
        ),
        (
            &[AwaitingReplay, AwaitingApproval, Suspended],
            [Unknown, False, False, False, False, False],
        ),
        (
            &[
                AllSettled,
                WithinTolerance,
                SentWithoutCheck,
                NothingSelected,
                Dismissed,
                Reopened,
                AlreadyReplayed,
            ],
            [True, True, False, True, False, False],
        ),
        (&[Cancelled], [False, False, False, True, False, False]),
        (
            &[
                MessagesReturned,
                NoneSettled,
                Unsettled,
                SettledLate,
                Expired,
                Unconfirmed,
                Interrupted,
                Blocked,
                TokenUnknown,
                SelectionChanged,
                TargetChanged,
                DLQGone,
                LedgerLost,
                Failed,
            ],
            [False, False, True, True, False, True],
        ),
    ];

    const COLUMNS: [&str; 6] = [
        conditions::SUCCEEDED,
        conditions::COMPLETE,
        conditions::FAILED,
        conditions::FINISHED,
        conditions::RECONCILING,
        conditions::STALLED,
    ];

    #[test]
    fn derived_conditions_match_documented_table() {
        let mut seen = Vec::new();
        for (reasons, statuses) in TABLE {
            for &reason in reasons {
                let mut conditions = Vec::new();
                set(
                    &mut conditions,
                    reason,
                    "why",
                    Some(7),
                    &Time(Timestamp::UNIX_EPOCH),
                );
                for (type_, status) in COLUMNS.into_iter().zip(statuses) {
                    let condition = conditions::find(&conditions, type_).expect(type_);
                    assert_eq!(condition.status, status.as_str(), "{type_} with {reason}");
                    assert_eq!(condition.reason, reason.to_string());
                    let message = if type_ == conditions::SUCCEEDED || status == True {
                        "why"
                    } else {
                        ""
                    };
                    assert_eq!(condition.message, message, "{type_} with {reason}");
                }
                assert_eq!(
                    conditions::is_true(&conditions, conditions::SUSPENDED),
                    reason == Suspended,
                    "{reason}"
                );
                assert_eq!(
                    conditions::is_true(&conditions, conditions::INTERRUPTED),
                    reason == Interrupted,
                    "{reason}"
                );
                assert_eq!(reason_of(&conditions), Some(reason));
                assert_eq!(
                    (is_finished(&conditions), is_newer(&conditions)),
                    (reason.is_final(), false)
                );
                seen.push(reason);
            }
        }
        assert_eq!(
            seen,
            Reason::ALL,
            "the table has every reason, in the order of the type"
        );
    }

    #[test]
    fn interrupted_condition_has_reason_owner_lost() {
        let mut conditions = Vec::new();
        set(
            &mut conditions,
            Interrupted,
            "",
            None,
            &Time(Timestamp::UNIX_EPOCH),
        );
        let interrupted =
            conditions::find(&conditions, conditions::INTERRUPTED).expect("it is set");
        assert_eq!(interrupted.reason, "OwnerLost");
    }

    #[test]
    fn reason_from_newer_version_is_unknown() {
        assert_eq!(
            "Teleported".parse::<Reason>(),
            Err(UnknownReason("Teleported".into()))
        );
        let mut conditions = Vec::new();
        assert!(!is_newer(&conditions), "a new object");
        set(
            &mut conditions,
            Failed,
            "",
            None,
            &Time(Timestamp::UNIX_EPOCH),
        );
        for condition in conditions.iter_mut() {
            condition.reason = "Teleported".into();
        }
        assert!(is_newer(&conditions) && is_finished(&conditions));
    }
}
