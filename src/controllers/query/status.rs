//! Builds the status of a DLQQuery. Pure, apart from reading the clock.

use crate::api::Time;
use crate::api::conditions::{self, ConditionStatus};
use crate::api::dlq_query::{DLQQueryStatus, QueryReason};
use crate::controllers::supervisor::INTERNAL_ERROR;
use jiff::Timestamp;
use redrive_core::query::{Page, QueryError};
use std::time::Duration;

/// How long a requester has to fetch the result.
const RESULT_TTL: Duration = Duration::from_secs(60);

pub fn waiting(is_throttled: bool) -> DLQQueryStatus {
    let (reason, message) = if is_throttled {
        (
            QueryReason::Throttled,
            "queries are rate limited to protect etcd; this one will run automatically",
        )
    } else {
        (
            QueryReason::Waiting,
            "other queries are running; this one will run automatically",
        )
    };
    status(ConditionStatus::Unknown, reason, message)
}

pub fn reading(elapsed: Duration, limit: Duration, is_kafka_slow: bool) -> DLQQueryStatus {
    let activity = if is_kafka_slow {
        "Kafka is slow: still waiting"
    } else {
        "still reading from Kafka"
    };
    let message = format!(
        "{activity} after {} s, of at most {} s",
        elapsed.as_secs(),
        limit.as_secs()
    );
    status(ConditionStatus::Unknown, QueryReason::Reading, &message)
}

pub fn finished(result: Result<Page, QueryError>) -> DLQQueryStatus {
    let Page {
        answer,
        cursor,
        scanned,
        remaining,
        ..
    } = match result {
        Ok(page) => page,
        Err(error) => return status(ConditionStatus::False, error.reason(), &error.to_string()),
    };
    let message = if cursor.is_some() {
        "there are more results: query again with status.cursor"
    } else {
        "this is the last page"
    };
    let status = status(ConditionStatus::True, QueryReason::Answered, message);
    DLQQueryStatus {
        answer: Some(answer),
        cursor,
        scanned: Some(scanned),
        remaining: Some(remaining),
        ..status
    }
}

pub fn internal_error() -> DLQQueryStatus {
    status(
        ConditionStatus::False,
        QueryReason::ReadFailed,
        INTERNAL_ERROR,
    )
}

/// The time until the query is deleted, or `None` if it has not finished.
pub fn time_left(status: &DLQQueryStatus) -> Option<Duration> {
    let finished = conditions::find(&status.conditions, conditions::FINISHED)
        .filter(|finished| finished.status == "True")?;
    let age = Timestamp::now().duration_since(finished.last_transition_time.0);
    Some(RESULT_TTL.saturating_sub(age.try_into().unwrap_or_default()))
}

fn status(succeeded: ConditionStatus, reason: QueryReason, message: &str) -> DLQQueryStatus {
    // The spec is immutable, so the generation is always 1.
    let mut status = DLQQueryStatus {
        observed_generation: 1,
        ..Default::default()
    };
    let is_waiting = succeeded == ConditionStatus::Unknown;
    let now = Time(Timestamp::now());
    for (type_, value) in [
        (conditions::SUCCEEDED, succeeded),
        (conditions::FINISHED, (!is_waiting).into()),
        (conditions::RECONCILING, is_waiting.into()),
        (
            conditions::STALLED,
            (succeeded == ConditionStatus::False).into(),
        ),
    ] {
        let message = if type_ == conditions::SUCCEEDED || value == ConditionStatus::True {
            message
        } else {
            ""
        };
        conditions::set(
            &mut status.conditions,
            type_,
            value,
            reason,
            message,
            Some(1),
            &now,
        );
    }
    status
}
