//! Inline SVG charts. Sizes are attributes, because the Content-Security-Policy forbids inline styles.

use super::view::{self, Tone};
use crate::format::text;
use askama::Template;
use jiff::{SignedDuration, Timestamp};
use redrive_api::TrendPoint;
use redrive_api::dlq_query::Bucket;

const COLUMNS: i64 = 60;
/// The possible time spans of one histogram column, in seconds.
const COLUMN_WIDTHS: [i64; 9] = [60, 120, 300, 600, 1800, 3600, 10_800, 21_600, DAY];
const DAY: i64 = 86_400;

/// A stacked progress bar.
#[derive(Template)]
#[template(path = "bar.html")]
pub struct Bar {
    /// The tone, start and width of each segment, in percent.
    segments: Vec<(Tone, String, String)>,
}

impl Bar {
    /// `scale` is the message count that fills the whole width.
    pub fn new(size: i64, sent: i64, settled: i64, returned: i64, scale: i64) -> Self {
        let percent = |count: i64| format!("{:.2}", count.max(0) as f64 * 100.0 / scale.max(1) as f64);
        let segments = [
            (Tone::Pending, 0, size),
            (Tone::Running, settled + returned, sent),
            (Tone::Good, 0, settled),
            (Tone::Attention, settled, settled + returned),
        ];
        Self { segments: segments.map(|(tone, from, until)| (tone, percent(from), percent(until - from))).into() }
    }
}

/// A sparkline of the peak open count in each of the last 24 hours, ending with the current count.
#[derive(Template)]
#[template(path = "trend.html")]
pub struct Trend {
    points: String,
    peak: String,
}

impl Trend {
    /// Hours without data stay empty. Returns `None` if nothing was ever open.
    pub fn new(trend: &[TrendPoint], now: Timestamp) -> Option<Self> {
        let peak_in = |hour: i64| {
            let time = now - SignedDuration::from_hours(23 - hour);
            let point = trend.iter().rfind(|point| point.hour.0 <= time)?;
            Some((hour, if time.duration_since(point.hour.0).as_hours() == 0 { point.peak } else { point.open }))
        };
        let hours: Vec<_> = (0..24).filter_map(peak_in).chain([(24, trend.last()?.open)]).collect();
        let peak = hours.iter().map(|(_, open)| *open).max().filter(|peak| *peak > 0)?;
        let point =
            |(hour, open): &(i64, i64)| format!("{},{:.1} ", 4 * hour, 23.0 - 21.0 * *open as f64 / peak as f64);
        Some(Self { points: hours.iter().map(point).collect(), peak: text::number(peak) })
    }
}

/// A histogram of failures over time, up to now.
#[derive(Template)]
#[template(path = "histogram.html")]
pub struct Histogram {
    columns: Vec<Column>,
    span: String,
    /// A clock time instead of "now", because the chart is redrawn only when the messages change.
    until: String,
    scale: String,
}

struct Column {
    index: usize,
    /// Percent of the chart's height.
    height: u64,
    label: String,
}

impl Histogram {
    /// Returns the shortest column span at which `oldest` fits in the chart.
    fn column_seconds(oldest: Timestamp, now: Timestamp) -> i64 {
        let min_seconds = (now.as_second() - oldest.as_second()) / (COLUMNS - 1) + 1;
        COLUMN_WIDTHS.into_iter().find(|seconds| *seconds >= min_seconds).unwrap_or((min_seconds / DAY + 1) * DAY)
    }

    pub fn bucket_seconds(oldest: Timestamp, now: Timestamp) -> i32 {
        Self::column_seconds(oldest, now).min(DAY) as i32
    }

    /// Returns `None` if there are no failures.
    pub fn new(buckets: &[Bucket], bucket_seconds: i32, now: Timestamp) -> Option<Self> {
        let bucket = i64::from(bucket_seconds);
        let column_seconds = (Self::column_seconds(buckets.first()?.from.0, now) + bucket - 1) / bucket * bucket;
        let first = now.as_second() / column_seconds - (COLUMNS - 1);
        let mut counts = [0; COLUMNS as usize];
        for bucket in buckets {
            counts[(bucket.from.0.as_second() / column_seconds - first).clamp(0, COLUMNS - 1) as usize] += bucket.count;
        }
        let peak = counts.into_iter().max()?;
        let time = |index: usize| {
            view::utc_time(Timestamp::from_second((first + index as i64) * column_seconds).unwrap_or(now))
        };
        let column = |(index, count): (usize, u64)| {
            let label = format!("{} from {} UTC", view::messages(count.cast_signed()), time(index));
            Column { index, height: (count * 100 / peak).max(3), label }
        };
        let each = text::duration(SignedDuration::from_secs(column_seconds));
        Some(Self {
            columns: counts.into_iter().enumerate().filter(|(_, count)| *count > 0).map(column).collect(),
            span: text::duration(SignedDuration::from_secs(column_seconds * COLUMNS)),
            until: now.strftime("%R").to_string(),
            scale: format!("peak: {} in {each}", text::number(peak.cast_signed())),
        })
    }
}
