//! The causes of all messages in the period that a queue's page shows, and the color of each cause.

use super::context::RequestContext;
use super::timeline::{CausePart, Window};
use super::{flags, groups};
use crate::api::QueueView;
use crate::failure::Failure;
use crate::views::cause_entry::CauseEntry;
use jiff::Timestamp;
use redrive_api::dlq_query::{FailureCause, WhyAnswer};
use redrive_api::{Period, Time, clip};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const COLORS: [&str; 6] = [
    "cause-1", "cause-2", "cause-3", "cause-4", "cause-5", "cause-6",
];
const MAX_LABEL_CHARS: usize = 32;
/// The timeline does not wait longer than this for its colors.
const COLOR_TIMEOUT: Duration = Duration::from_secs(2);

/// The causes of the open messages, and those of the handled ones of the period.
#[derive(Default)]
pub struct CauseColors {
    pub open: Vec<CausePart>,
    pub handled: Vec<CausePart>,
}

/// Returns `None` if no message of the queue has been handled.
pub async fn read(
    context: &RequestContext,
    queue: &QueueView,
) -> Result<Option<Arc<WhyAnswer>>, Failure> {
    if !groups::has_handled_messages(queue) {
        return Ok(None);
    }
    let selection = flags::selection(&context.params)?.unwrap_or_default();
    let oldest = groups::oldest_time(queue, &selection);
    let window = Window::choose(context.params.text("range"), None, oldest, Timestamp::now());
    let shown = Period {
        from: Timestamp::from_second(window.start.max(0)).ok().map(Time),
        until: None,
    };
    context
        .explanation_of_period(selection.dead_lettered.unwrap_or(shown))
        .await
        .map(Some)
}

impl CauseColors {
    /// A slow or failed query gives no colors. The section with its causes reports it.
    pub async fn read_period(
        context: &RequestContext,
        queue: &QueueView,
    ) -> Option<Arc<WhyAnswer>> {
        timeout(COLOR_TIMEOUT, read(context, queue))
            .await
            .ok()?
            .ok()?
    }

    pub fn new(open: Option<&WhyAnswer>, period: Option<&WhyAnswer>) -> Self {
        let mut colored = Vec::new();
        let mut of = |answer: Option<_>| {
            answer
                .map(|answer| parts(answer, &mut colored))
                .unwrap_or_default()
        };
        Self {
            open: of(open),
            handled: of(period),
        }
    }
}

/// `colored` holds the labels that have a color, so that a cause has the same one in both answers.
fn parts(answer: &WhyAnswer, colored: &mut Vec<String>) -> Vec<CausePart> {
    let entries = CauseEntry::list(answer, Timestamp::now());
    let part = |(cause, entry): (&FailureCause, &CauseEntry)| {
        let label = clip(&entry.title(&entries), MAX_LABEL_CHARS);
        if cause.is_explained() && !colored.contains(&label) {
            colored.push(label.clone());
        }
        let color = colored
            .iter()
            .zip(COLORS)
            .find(|(known, _)| **known == label);
        CausePart {
            class: color.map_or("", |(_, class)| class),
            label,
            by_minute: cause.by_minute.clone(),
        }
    };
    answer.causes.iter().zip(&entries).map(part).collect()
}
