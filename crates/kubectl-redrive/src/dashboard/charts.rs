//! Inline SVG, with its sizes in attributes: the Content-Security-Policy allows no inline style.

use super::view::{self, Tone};
use crate::format::text;
use askama::Template;
use jiff::{SignedDuration, Timestamp};
use redrive_api::TrendPoint;
use redrive_api::dlq_query::Bucket;

const COLUMNS: i64 = 60;
/// Seconds that a column may stand for, up to a day.
const STRETCHES: [i64; 9] = [60, 120, 300, 600, 1800, 3600, 10_800, 21_600, DAY];
const DAY: i64 = 86_400;

/// Numbers of messages side by side.
#[derive(Template)]
#[template(path = "bar.html")]
pub struct Bar {
    /// Where each begins and how wide it is, in percent.
    pieces: Vec<(Tone, String, String)>,
}

impl Bar {
    /// `scale`: the number that fills the width.
    pub fn new(size: i64, sent: i64, settled: i64, returned: i64, scale: i64) -> Self {
        let percent = |count: i64| format!("{:.2}", count.max(0) as f64 * 100.0 / scale.max(1) as f64);
        let pieces = [
            (Tone::Ahead, 0, size),
            (Tone::Running, settled + returned, sent),
            (Tone::Good, 0, settled),
            (Tone::Needs, settled, settled + returned),
        ];
        Self { pieces: pieces.map(|(tone, from, until)| (tone, percent(from), percent(until - from))).into() }
    }
}

/// The most open messages in each of the last 24 hours, and those of now.
#[derive(Template)]
#[template(path = "trend.html")]
pub struct Trend {
    points: String,
    most: String,
}

impl Trend {
    /// Hours of which nothing is known stay empty. None where nothing was open.
    pub fn new(trend: &[TrendPoint], now: Timestamp) -> Option<Self> {
        let most_in = |hour: i64| {
            let time = now - SignedDuration::from_hours(23 - hour);
            let point = trend.iter().rfind(|point| point.hour.0 <= time)?;
            Some((hour, if time.duration_since(point.hour.0).as_hours() == 0 { point.peak } else { point.open }))
        };
        let known: Vec<_> = (0..24).filter_map(most_in).chain([(24, trend.last()?.open)]).collect();
        let most = known.iter().map(|(_, open)| *open).max().filter(|most| *most > 0)?;
        let point =
            |(hour, open): &(i64, i64)| format!("{},{:.1} ", 4 * hour, 23.0 - 21.0 * *open as f64 / most as f64);
        Some(Self { points: known.iter().map(point).collect(), most: text::number(most) })
    }
}

/// When messages failed, up to now.
#[derive(Template)]
#[template(path = "histogram.html")]
pub struct Times {
    columns: Vec<Column>,
    span: String,
    /// A time of day, as the picture is drawn anew only when the messages change.
    until: String,
    scale: String,
}

struct Column {
    place: usize,
    /// Of 100.
    height: u64,
    told: String,
}

impl Times {
    /// The shortest stretch with which that time is in the picture.
    fn stretch(oldest: Timestamp, now: Timestamp) -> i64 {
        let least = (now.as_second() - oldest.as_second()) / (COLUMNS - 1) + 1;
        STRETCHES.into_iter().find(|stretch| *stretch >= least).unwrap_or((least / DAY + 1) * DAY)
    }

    pub fn bucket_seconds(oldest: Timestamp, now: Timestamp) -> i32 {
        Self::stretch(oldest, now).min(DAY) as i32
    }

    /// None where nothing failed.
    pub fn new(buckets: &[Bucket], bucket_seconds: i32, now: Timestamp) -> Option<Self> {
        let bucket = i64::from(bucket_seconds);
        let stretch = (Self::stretch(buckets.first()?.from.0, now) + bucket - 1) / bucket * bucket;
        let first = now.as_second() / stretch - (COLUMNS - 1);
        let mut counts = [0; COLUMNS as usize];
        for bucket in buckets {
            counts[(bucket.from.0.as_second() / stretch - first).clamp(0, COLUMNS - 1) as usize] += bucket.count;
        }
        let most = counts.into_iter().max()?;
        let time = |place: usize| view::clock(Timestamp::from_second((first + place as i64) * stretch).unwrap_or(now));
        let column = |(place, count): (usize, u64)| {
            let told = format!("{} from {} UTC", view::messages(count.cast_signed()), time(place));
            Column { place, height: (count * 100 / most).max(3), told }
        };
        let each = text::span(SignedDuration::from_secs(stretch));
        Some(Self {
            columns: counts.into_iter().enumerate().filter(|(_, count)| *count > 0).map(column).collect(),
            span: text::span(SignedDuration::from_secs(stretch * COLUMNS)),
            until: now.strftime("%R").to_string(),
            scale: format!("peak: {} in {each}", text::number(most.cast_signed())),
        })
    }
}
