//! Builds `status.backlog`.

use super::{StatusUpdate, accepted_ledger, limits, to_time};
use crate::api::{Backlog, ShareGroupDLQ, TrendPoint};
use crate::controllers::share_group_dlq::observe::snapshot::{BacklogStats, KafkaState};
use crate::kafka::admin::TopicLookup;

const HOUR: i64 = 3_600_000;

pub fn status(object: &ShareGroupDLQ, kafka: &KafkaState, now: i64) -> StatusUpdate<Backlog> {
    match (&kafka.topic, &kafka.backlog) {
        (TopicLookup::Missing, _) => StatusUpdate::Clear,
        (_, None) => StatusUpdate::Keep,
        (_, Some(stats)) => StatusUpdate::Set(build(object, kafka, stats, now)),
    }
}

/// If the ledger was lost, nothing shows what was replayed, so the fields on open dead letters are omitted.
fn build(object: &ShareGroupDLQ, kafka: &KafkaState, stats: &BacklogStats, now: i64) -> Backlog {
    let has_ledger = accepted_ledger(object, kafka) == kafka.cluster.ledger;
    let oldest_open = if has_ledger { stats.oldest_open } else { None };
    let not_replayed = if has_ledger { stats.not_replayed } else { None };
    let before = object.status.as_ref().and_then(|status| status.backlog.clone()).unwrap_or_default();
    Backlog {
        messages: stats.messages,
        not_replayed,
        oldest_open_time: oldest_open.and_then(to_time),
        expiry_time: oldest_open.and_then(|oldest| to_time(oldest.checked_add(limits::dlq_retention(kafka)?)?)),
        last_hour: stats.last_hour,
        oldest_time: stats.oldest.and_then(to_time),
        newest_time: stats.newest.and_then(to_time),
        trend: trend(before, not_replayed, now),
        ..Backlog::default()
    }
}

/// The trend changes only when the open count does, so that it causes no status writes for an idle queue.
fn trend(before: Backlog, open: Option<i64>, now: i64) -> Vec<TrendPoint> {
    let mut trend = before.trend;
    let hour = now - now.rem_euclid(HOUR);
    let Some(open) = open.filter(|open| *open != trend.last().map_or(0, |last| last.open)) else { return trend };
    let point = |hour, open, peak| Some(TrendPoint { hour: to_time(hour)?, open, peak });
    if trend.is_empty() {
        trend.extend(before.not_replayed.and_then(|open| point(hour - HOUR, open, open)));
    }
    let peak = trend.last().map_or(0, |last| if last.hour.0.as_millisecond() < hour { last.open } else { last.peak });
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
        let trend = samples.into_iter().fold(Backlog::default(), add_sample).trend;
        trend.iter().map(|point| (point.hour.0.as_millisecond() / HOUR, point.open, point.peak)).collect()
    }

    #[test]
    fn trend_records_last_and_peak_per_changed_hour() {
        assert_eq!(after([(1, 0), (50, 0)]), []);
        assert_eq!(after([(1, 0), (5, 30), (5, 9), (7, 9), (8, 0), (90, 0)]), [(4, 0, 0), (5, 9, 30), (8, 0, 9)]);
        assert_eq!(after([(5, 1), (9, 2), (7, 3)]), [(5, 1, 1), (7, 3, 3)], "a clock that was set back");
    }

    #[test]
    fn trend_keeps_one_day_and_a_baseline() {
        assert_eq!(after([(1, 1), (2, 2), (90, 3)]), [(2, 2, 2), (90, 3, 3)]);
        assert_eq!(after((1..100).map(|hour| (hour, hour))).len(), 25);
    }
}
