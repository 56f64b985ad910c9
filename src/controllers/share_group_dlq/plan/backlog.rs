//! What the status tells of the dead letters in the topic.

use super::{StatusPart, limits, remembered_ledger, time};
use crate::api::{Backlog, ShareGroupDLQ, TrendPoint};
use crate::controllers::share_group_dlq::observe::snapshot::{Letters, Seen};
use crate::kafka::admin::TopicLookup;

const HOUR: i64 = 3_600_000;

pub fn status(object: &ShareGroupDLQ, seen: &Seen, now: i64) -> StatusPart<Backlog> {
    match (&seen.topic, &seen.backlog) {
        (TopicLookup::Missing, _) => StatusPart::Gone,
        (_, None) => StatusPart::AsBefore,
        (_, Some(letters)) => StatusPart::Now(figures(object, seen, letters, now)),
    }
}

/// A ledger that was lost knows nothing of what was replayed: then nothing is told of open ones.
fn figures(object: &ShareGroupDLQ, seen: &Seen, letters: &Letters, now: i64) -> Backlog {
    let is_known = remembered_ledger(object, seen) == seen.cluster.ledger;
    let oldest_open = letters.oldest_open.filter(|_| is_known);
    let not_replayed = letters.not_replayed.filter(|_| is_known);
    let before = object.status.as_ref().and_then(|status| status.backlog.clone()).unwrap_or_default();
    Backlog {
        messages: letters.messages,
        not_replayed,
        oldest_open_time: oldest_open.and_then(time),
        expiry_time: oldest_open.and_then(|oldest| time(oldest.checked_add(limits::kept_for(seen)?)?)),
        last_hour: letters.last_hour,
        oldest_time: letters.oldest.and_then(time),
        newest_time: letters.newest.and_then(time),
        trend: trend(before, not_replayed, now),
    }
}

/// It changes only with the number of open ones, so that no idle queue is written for it.
fn trend(before: Backlog, open: Option<i64>, now: i64) -> Vec<TrendPoint> {
    let (mut trend, hour) = (before.trend, now - now.rem_euclid(HOUR));
    let Some(open) = open.filter(|open| *open != trend.last().map_or(0, |last| last.open)) else { return trend };
    let point = |hour, open, peak| Some(TrendPoint { hour: time(hour)?, open, peak });
    if trend.is_empty() {
        trend.extend(before.not_replayed.and_then(|open| point(hour - HOUR, open, open)));
    }
    let peak = trend.last().map_or(0, |last| if last.hour.0.as_millisecond() < hour { last.open } else { last.peak });
    trend.retain(|point| point.hour.0.as_millisecond() < hour);
    trend.extend(point(hour, open, open.max(peak)));
    // The last of the older ones says how the day began.
    let older = trend.partition_point(|point| point.hour.0.as_millisecond() <= hour - 24 * HOUR);
    trend.split_off(older.saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks are hours and open ones. Points have their peak too.
    fn after(looks: impl IntoIterator<Item = (i64, i64)>) -> Vec<(i64, i64, i64)> {
        let look = |before, (hour, open)| Backlog {
            not_replayed: Some(open),
            trend: trend(before, Some(open), hour * HOUR + 5),
            ..Backlog::default()
        };
        let trend = looks.into_iter().fold(Backlog::default(), look).trend;
        trend.iter().map(|point| (point.hour.0.as_millisecond() / HOUR, point.open, point.peak)).collect()
    }

    #[test]
    fn the_trend_has_the_last_number_and_the_peak_of_each_hour_with_a_change() {
        assert_eq!(after([(1, 0), (50, 0)]), []);
        assert_eq!(after([(1, 0), (5, 30), (5, 9), (7, 9), (8, 0), (90, 0)]), [(4, 0, 0), (5, 9, 30), (8, 0, 9)]);
        assert_eq!(after([(5, 1), (9, 2), (7, 3)]), [(5, 1, 1), (7, 3, 3)], "a clock that was set back");
    }

    #[test]
    fn the_trend_keeps_a_day_and_how_it_began() {
        assert_eq!(after([(1, 1), (2, 2), (90, 3)]), [(2, 2, 2), (90, 3, 3)]);
        assert_eq!(after((1..100).map(|hour| (hour, hour))).len(), 25);
    }
}
