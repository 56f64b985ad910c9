//! What the status of a DLQQuery says. Pure but for the clock.

use super::error::QueryError;
use super::page::Page;
use crate::api::Time;
use crate::api::conditions::{self, ConditionStatus};
use crate::api::dlq_query::{DLQQueryStatus, QueryReason};
use jiff::Timestamp;
use std::time::Duration;

/// How long an asker has to fetch the answer.
pub const KEPT: Duration = Duration::from_secs(60);

pub fn waiting(is_overdrawn: bool) -> DLQQueryStatus {
    let (reason, message) = match is_overdrawn {
        true => (QueryReason::Throttled, "answers are slowed down to spare etcd; this one follows by itself"),
        false => (QueryReason::Waiting, "other questions are answered first; this one follows by itself"),
    };
    status(ConditionStatus::Unknown, reason, message)
}

pub fn ended(end: Result<Page, QueryError>) -> DLQQueryStatus {
    let Page { answer, cursor, scanned, remaining } = match end {
        Ok(page) => page,
        Err(error) => return status(ConditionStatus::False, error.reason(), &error.to_string()),
    };
    let message =
        if cursor.is_some() { "there is more: ask again with status.cursor" } else { "this is the last page" };
    let status = status(ConditionStatus::True, QueryReason::Answered, message);
    DLQQueryStatus { answer: Some(answer), cursor, scanned: Some(scanned), remaining: Some(remaining), ..status }
}

/// Until its deletion; none while it has not ended.
pub fn time_left(status: &DLQQueryStatus) -> Option<Duration> {
    let end = conditions::find(&status.conditions, conditions::FINISHED).filter(|end| end.status == "True")?;
    let age = Timestamp::now().duration_since(end.last_transition_time.0);
    Some(KEPT.saturating_sub(age.try_into().unwrap_or_default()))
}

fn status(succeeded: ConditionStatus, reason: QueryReason, message: &str) -> DLQQueryStatus {
    // The spec cannot change.
    let mut status = DLQQueryStatus { observed_generation: 1, ..Default::default() };
    let (waits, now) = (succeeded == ConditionStatus::Unknown, Time(Timestamp::now()));
    for (type_, value) in [
        (conditions::SUCCEEDED, succeeded),
        (conditions::FINISHED, (!waits).into()),
        (conditions::RECONCILING, waits.into()),
        (conditions::STALLED, (succeeded == ConditionStatus::False).into()),
    ] {
        let message = if type_ == conditions::SUCCEEDED || value == ConditionStatus::True { message } else { "" };
        conditions::set(&mut status.conditions, type_, value, reason, message, Some(1), &now);
    }
    status
}
