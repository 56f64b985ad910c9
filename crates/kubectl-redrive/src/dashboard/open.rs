//! The open count at the top of a queue's page. The page shows the queue's status, until the fragment that counts the
//! failures replaces it. So the count and the table below it always come from the same query.

use super::params::Params;
use super::{health, view};
use crate::api::{Freshness, OpenSummary, QueueView};
use crate::format::{open, text};
use askama::Template;
use jiff::Timestamp;

#[derive(Template)]
#[template(path = "open.html")]
pub struct OpenHeadline {
    /// Whether a fragment sends this element.
    is_in_fragment: bool,
    headline: String,
    /// The label and URL of each part of the count that needs a decision.
    parts: Vec<(String, String)>,
    sentences: Vec<String>,
}

impl OpenHeadline {
    pub fn from_status(queue: &QueueView, now: Timestamp) -> Self {
        Self::new(queue, queue.open(None, false).as_ref(), now)
    }

    pub fn for_fragment(queue: &QueueView, open: Option<&OpenSummary>, now: Timestamp) -> Self {
        Self { is_in_fragment: true, ..Self::new(queue, open, now) }
    }

    fn new(queue: &QueueView, open: Option<&OpenSummary>, now: Timestamp) -> Self {
        let Some(open) = open else {
            let headline = "The number of open messages is unknown.".into();
            return Self {
                is_in_fragment: false,
                headline,
                parts: Vec::new(),
                sentences: vec![health::last_failure(queue)],
            };
        };
        let headline = match open.messages {
            0 => "No messages are open.".into(),
            1 => "1 message is open.".into(),
            many => format!("{} are open.", view::messages(many)),
        };
        let path = view::queue_path(queue.namespace(), queue.name());
        let parts = [
            (open.unconfirmed, "unconfirmed", Params::default().with("unconfirmed", "on").url(&path)),
            (open.lost, "lost", "#lost".into()),
        ];
        let parts = parts.into_iter().filter(|(count, ..)| *count > 0);
        // The status may not know the newest failure yet if its count differs from the live one.
        let is_status_current = open.freshness != Freshness::Live || queue.open_count() == Some(open.messages);
        let sentences = [
            open::freshness_note(open.freshness).map(String::from),
            is_status_current.then(|| health::last_failure(queue)),
            open.oldest_time.map(|time| format!("The oldest first failed {}.", text::ago(time, now))),
            open::deadline(open, now),
        ];
        Self {
            is_in_fragment: false,
            headline,
            parts: parts.map(|(count, state, link)| (format!("{} {state}", text::number(count)), link)).collect(),
            sentences: sentences.into_iter().flatten().collect(),
        }
    }
}
