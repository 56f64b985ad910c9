//! Builds `status.backlog`.

use super::identity::{accepted_ledger, previous_status};
use super::{StatusUpdate, expiry, to_time};
use crate::api::{Backlog, QueueResource, TrendPoint};
use crate::controllers::queue::common::observe::snapshot::{
    BacklogStats, OpenCount, OpenSummary, QueueState,
};
use crate::kafka::admin::TopicLookup;
use crate::kafka::topic_id_text;
use redrive_core::backlog::Expired;

const HOUR: i64 = 3_600_000;

pub fn status(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    now: i64,
) -> StatusUpdate<Backlog> {
    match (kafka.topic, kafka.backlog) {
        (TopicLookup::Missing, _) => StatusUpdate::Clear,
        (TopicLookup::Found(_), None) if previous(object, kafka).is_none() => StatusUpdate::Clear,
        (_, None) => StatusUpdate::Keep,
        (_, Some(stats)) => StatusUpdate::Set(build(object, kafka, stats, now)),
    }
}

/// Returns the backlog that the status has once `update` is applied.
pub fn after<'a>(
    object: &'a dyn QueueResource,
    update: &'a StatusUpdate<Backlog>,
) -> Option<&'a Backlog> {
    match update {
        StatusUpdate::Set(backlog) => Some(backlog),
        StatusUpdate::Keep => object.queue_status()?.backlog.as_ref(),
        StatusUpdate::Clear => None,
    }
}

/// Returns `None` if the ledger was lost, because the attempts are then unknown.
pub fn count_for_auto_replay(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
) -> Option<Box<OpenCount>> {
    if object.auto_replay().is_none() || accepted_ledger(object, kafka) != kafka.ledger {
        return None;
    }
    Some(Box::new(kafka.backlog?.open.clone()))
}

/// If the ledger was lost, nothing shows what was replayed, so the fields on open messages are
/// omitted.
fn build(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    stats: &BacklogStats,
    now: i64,
) -> Backlog {
    let has_ledger = accepted_ledger(object, kafka) == kafka.ledger;
    let open = match &stats.open {
        OpenCount::Counted {
            summary,
            is_provisional,
        } if has_ledger => counted(summary, *is_provisional),
        OpenCount::Counting | OpenCount::Failing(_) if has_ledger => Backlog {
            provisional: true,
            ..previous(object, kafka).unwrap_or_default()
        },
        _ => {
            let Backlog {
                open_ranges,
                open_offsets,
                deleted_during_replay,
                ..
            } = previous(object, kafka).unwrap_or_default();
            Backlog {
                open_ranges,
                open_offsets,
                deleted_during_replay,
                ..Backlog::default()
            }
        }
    };

    let before = object
        .queue_status()
        .and_then(|status| status.backlog.clone())
        .unwrap_or_default();
    let recounted = match kafka.summary() {
        Some(summary) if has_ledger => summary.deletions.expired,
        _ => None,
    };
    let expired = Expired::in_status(&before)
        .max(recounted)
        .filter(|expired| expired.is_recent(now));

    let failures = kafka
        .summary()
        .map(|summary| summary.failures)
        .unwrap_or_default();
    let last_rate = before.failure_rate.as_deref().cloned();
    let failure_rate = to_time(now).and_then(|now| failures.to_status(last_rate, now.0));

    Backlog {
        failure_rate: failure_rate.map(Box::new),
        ledger_growth: expiry::ledger_growth(kafka).map(Box::new),
        messages: stats.messages,
        expired: expired.map(|expired| expired.messages.cast_signed()),
        last_expired_time: expired.and_then(|expired| to_time(expired.last_at)),
        last_hour: stats.last_hour,
        oldest_time: stats.oldest.and_then(to_time),
        newest_time: stats.newest.and_then(to_time),
        trend: trend(before, open.not_replayed, now),
        ..open
    }
}

fn counted(summary: &OpenSummary, provisional: bool) -> Backlog {
    let unless_zero = |count: u64| (count > 0).then_some(count.cast_signed());
    let deadline = summary.deadline.as_ref();
    Backlog {
        not_replayed: Some(summary.count.cast_signed()),
        unconfirmed: unless_zero(summary.unconfirmed),
        lost: unless_zero(summary.lost),
        unsettled: unless_zero(summary.unsettled),
        held_back: unless_zero(summary.held_back),
        unowned: unless_zero(summary.other_owners.count()),
        open_ranges: summary.ranges.clone(),
        open_offsets: summary.offsets.clone(),
        deleted_during_replay: summary.deletions.during_replay.clone(),
        provisional,
        oldest_open_time: summary.oldest_failure.and_then(to_time),
        expiry_time: deadline.and_then(|deadline| to_time(deadline.at)),
        expiry_topic: deadline.map(|deadline| deadline.topic.clone()),
        size_limited_topic: summary.size_limited_topic.clone(),
        ..Backlog::default()
    }
}

/// Returns the backlog in the status, unless it describes another topic.
fn previous(object: &dyn QueueResource, kafka: &QueueState<'_>) -> Option<Backlog> {
    let status = previous_status(object, kafka)?;
    if *status.topic.as_ref()?.id.as_ref()? != topic_id_text(kafka.topic.found()?.id) {
        return None;
    }
    status.backlog.clone()
}

/// The trend changes only when the open count does, so that it causes no status writes for an idle
/// queue.
fn trend(before: Backlog, open: Option<i64>, now: i64) -> Vec<TrendPoint> {
    let mut trend = before.trend;
    let hour = now - now.rem_euclid(HOUR);
    let Some(open) = open.filter(|open| *open != trend.last().map_or(0, |last| last.open)) else {
        return trend;
    };
    let point = |hour, open, peak| {
        Some(TrendPoint {
            hour: to_time(hour)?,
            open,
            peak,
        })
    };
    if trend.is_empty() {
        trend.extend(
            before
                .not_replayed
                .and_then(|open| point(hour - HOUR, open, open)),
        );
    }
    let peak = trend.last().map_or(0, |last| {
        if last.hour.0.as_millisecond() < hour {
            last.open
        } else {
            last.peak
        }
    });
    trend.retain(|point| point.hour.0.as_millisecond() < hour);
    trend.extend(point(hour, open, open.max(peak)));
    // Keep the newest point that is more than a day old as the baseline.
    let older = trend.partition_point(|point| point.hour.0.as_millisecond() <= hour - 24 * HOUR);
    trend.split_off(older.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Turns `(hour, open)` samples into `(hour, open, peak)` points.
    fn after(samples: impl IntoIterator<Item = (i64, i64)>) -> Vec<(i64, i64, i64)> {
        let add_sample = |before, (hour, open)| Backlog {
            not_replayed: Some(open),
            trend: trend(before, Some(open), hour * HOUR + 5),
            ..Backlog::default()
        };
        let trend = samples
            .into_iter()
            .fold(Backlog::default(), add_sample)
            .trend;
        trend
            .iter()
            .map(|point| (point.hour.0.as_millisecond() / HOUR, point.open, point.peak))
            .collect()
    }

    #[test]
    fn trend_records_last_and_peak_per_changed_hour() {
        assert_eq!(after([(1, 0), (50, 0)]), []);
        assert_eq!(
            after([(1, 0), (5, 30), (5, 9), (7, 9), (8, 0), (90, 0)]),
            [(4, 0, 0), (5, 9, 30), (8, 0, 9)]
        );
        assert_eq!(
            after([(5, 1), (9, 2), (7, 3)]),
            [(5, 1, 1), (7, 3, 3)],
            "a clock that was set back"
        );
    }

    #[test]
    fn trend_keeps_one_day_and_a_baseline() {
        assert_eq!(after([(1, 1), (2, 2), (90, 3)]), [(2, 2, 2), (90, 3, 3)]);
        assert_eq!(after((1..100).map(|hour| (hour, hour))).len(), 25);
    }
}
