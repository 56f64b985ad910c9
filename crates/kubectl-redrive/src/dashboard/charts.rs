//! Inline SVG charts. Sizes are attributes, because the Content-Security-Policy forbids inline
//! styles.

use super::view::Tone;
use crate::views::text;
use askama::Template;
use jiff::{SignedDuration, Timestamp};
use redrive_api::TrendPoint;

const TREND_HEIGHT: f64 = 28.0;
/// An hour in which nothing was open is a line of this height.
const TREND_BASE_HEIGHT: f64 = 1.0;
const MIN_TREND_BAR_HEIGHT: f64 = 3.0;

/// A stacked progress bar.
#[derive(Template)]
#[template(path = "bar.html")]
pub struct Bar {
    segments: Vec<BarSegment>,
}

/// A part of a bar. Its start and width are in percent.
struct BarSegment {
    tone: Tone,
    start: String,
    width: String,
}

impl Bar {
    /// `scale` is the message count that fills the whole width.
    pub fn new(size: i64, sent: i64, settled: i64, returned: i64, scale: i64) -> Self {
        let percent = |count| percent_of(count, scale);
        let segments = [
            (Tone::Pending, 0, size),
            (Tone::Running, settled + returned, sent),
            (Tone::Good, 0, settled),
            (Tone::Attention, settled, settled + returned),
        ];
        Self {
            segments: segments
                .map(|(tone, from, until)| BarSegment {
                    tone,
                    start: percent(from),
                    width: percent(until - from),
                })
                .into(),
        }
    }

    /// Draws the counts side by side, across the whole width.
    pub fn stacked(counts: Vec<(Tone, i64)>) -> Self {
        let total = counts.iter().map(|(_, count)| count).sum();
        let mut from = 0;
        let segment = |(tone, count)| {
            let segment = BarSegment {
                tone,
                start: percent_of(from, total),
                width: percent_of(count, total),
            };
            from += count;
            segment
        };
        Self {
            segments: counts.into_iter().map(segment).collect(),
        }
    }
}

fn percent_of(count: i64, scale: i64) -> String {
    format!("{:.2}", count.max(0) as f64 * 100.0 / scale.max(1) as f64)
}

/// A sparkline of the peak open count in each of the last 24 hours, ending with the current count.
#[derive(Template)]
#[template(path = "trend.html")]
pub struct Trend {
    /// An SVG path with one vertical stroke for each hour.
    bars: String,
    peak: String,
}

impl Trend {
    /// Hours without data stay empty. Returns `None` if nothing was ever open.
    pub fn new(trend: &[TrendPoint], now: Timestamp) -> Option<Self> {
        let peak_in = |hour: i64| {
            let time = now - SignedDuration::from_hours(23 - hour);
            let point = trend.iter().rfind(|point| point.hour.0 <= time)?;
            Some((
                hour,
                if time.duration_since(point.hour.0).as_hours() == 0 {
                    point.peak
                } else {
                    point.open
                },
            ))
        };
        let hours: Vec<_> = (0..24)
            .filter_map(peak_in)
            .chain([(24, trend.last()?.open)])
            .collect();
        let peak = hours
            .iter()
            .map(|(_, open)| *open)
            .max()
            .filter(|peak| *peak > 0)?;
        let bar = |(hour, open): &(i64, i64)| {
            let scaled = (TREND_HEIGHT * *open as f64 / peak as f64).max(MIN_TREND_BAR_HEIGHT);
            format!(
                "M{} {TREND_HEIGHT}v-{:.0}",
                6 * hour + 3,
                if *open > 0 { scaled } else { TREND_BASE_HEIGHT }
            )
        };
        Some(Self {
            bars: hours.iter().map(bar).collect(),
            peak: text::number(peak),
        })
    }
}
