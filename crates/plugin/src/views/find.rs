//! The results of a search across queues.

use super::messages::{MessageLabel, filter_notes, unsearchable};
use super::open::{self, STATES_UNKNOWN};
use super::text::{ago, counted, exact_time, valid_time};
use super::{Words, history, payload};
use crate::api::{Coverage, QueueView, SearchPage};
use jiff::Timestamp;
use redrive_api::clip;
use redrive_api::dlq_query::Message;

const MAX_EXCERPT_CHARS: usize = 76;
const MAX_NAMED_QUEUES: usize = 5;
/// A search reads dead letters, so it cannot tell a message that never failed from one that does
/// not exist.
pub const NOT_FOUND: &str = "No failed message matches. A message that never failed, or whose \
                             dead letter has expired or is malformed, is in no queue.";
pub const NOT_FOUND_SO_FAR: &str = "Nothing was found, but the search was incomplete.";

pub struct FoundMessage {
    pub label: MessageLabel,
    /// When it first failed.
    pub failed: String,
    /// Where it is now.
    pub now: String,
    /// The text around what matched.
    pub excerpt: String,
}

impl FoundMessage {
    pub fn new(message: &Message, states_unknown: bool, now: Timestamp, words: Words) -> Self {
        let failed = valid_time(
            message
                .first_failed_at
                .as_ref()
                .unwrap_or(&message.dead_lettered_at),
        );
        let failed = match failed {
            Some(time) if !message.original_timestamp => ago(time, now),
            _ => "unknown".into(),
        };

        Self {
            label: MessageLabel::new(message),
            failed,
            now: if states_unknown {
                "unknown".into()
            } else {
                history::current_state(message, now, words)
            },
            excerpt: clip(&payload::matches(message), MAX_EXCERPT_CHARS),
        }
    }
}

/// Says since when the queues have recorded failures, because a search cannot find earlier ones.
/// The queues that began last come first.
pub fn recorded_since(queues: &[QueueView], label: impl Fn(&QueueView) -> String) -> Vec<String> {
    let since = |queue: &QueueView| Some(queue.recording()?.since.as_ref()?.0);
    let starts = queues
        .iter()
        .filter_map(|queue| Some((since(queue)?, label(queue))));
    let mut starts: Vec<_> = starts.collect();
    starts.sort_by_key(|(since, _)| std::cmp::Reverse(*since));

    let mut lines = Vec::new();
    for (since, label) in starts.iter().take(MAX_NAMED_QUEUES) {
        lines.push(format!(
            "{label} has recorded failures since {}.",
            exact_time(*since)
        ));
    }
    if starts.len() > MAX_NAMED_QUEUES {
        let others = counted((starts.len() - MAX_NAMED_QUEUES) as i64, "more queue");
        lines.push(format!("{others} began no later."));
    }
    lines
}

/// Says why a queue may have matches that were not found, once its search has ended.
pub fn gaps(page: &SearchPage) -> Vec<String> {
    let mut gaps = unsearched(page);
    gaps.extend(page.gaps.iter().map(open::gap));
    gaps
}

fn unsearched(page: &SearchPage) -> Vec<String> {
    let Coverage {
        remaining,
        is_at_limit,
        awaits_topic,
        omitted,
        unsearchable: count,
        filters,
    } = match &page.end {
        None => return Vec::new(),
        Some(Err(failure)) => return vec![format!("Could not be searched. {failure}")],
        Some(Ok(coverage)) => coverage,
    };
    if *awaits_topic {
        return vec!["Its dead-letter topic does not exist yet.".into()];
    }

    let mut gaps = Vec::from_iter(unsearchable(*count));
    // Most queues lack the fields of another queue's messages, so only the other notes matter.
    let filters = filters.clone().map(|report| redrive_api::FilterReport {
        missing_paths: Vec::new(),
        cautions: Vec::new(),
        ..report
    });
    gaps.extend(filter_notes(filters.as_ref()));
    if *remaining > 0 {
        let cause = if *is_at_limit {
            "at its limit of matches"
        } else {
            "after its time limit"
        };
        gaps.push(format!(
            "The search stopped {cause}, before the oldest {}.",
            counted(*remaining, "dead letter")
        ));
    }
    if *omitted > 0 {
        gaps.push(format!(
            "The limit leaves out {}.",
            counted(*omitted, "more matching message")
        ));
    }
    if page.states_unknown && page.messages.len() + page.partial.len() > 0 {
        gaps.push(STATES_UNKNOWN.into());
    }
    gaps
}
