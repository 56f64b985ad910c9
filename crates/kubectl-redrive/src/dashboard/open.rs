//! The open count at the top of a queue's page. The page shows the queue's status, until the fragment that counts the
//! failures replaces it. So the count and the buttons below it always come from the same query.

use super::auto_replay::parked_params;
use super::params::Params;
use super::view;
use crate::api::{OpenSummary, QueueView};
use crate::views::{open, text};
use askama::Template;

#[derive(Template)]
#[template(path = "open.html")]
pub struct OpenHeadline {
    /// Whether a fragment sends this element.
    is_in_fragment: bool,
    name: String,
    count: String,
    is_empty: bool,
    /// The label and URL of each part of the count that needs a decision.
    parts: Vec<(String, String)>,
    caveat: Option<&'static str>,
}

impl OpenHeadline {
    pub fn for_fragment(queue: &QueueView, open: Option<&OpenSummary>) -> Self {
        Self { is_in_fragment: true, ..Self::new(queue, open) }
    }

    pub fn new(queue: &QueueView, open: Option<&OpenSummary>) -> Self {
        let path = view::queue_path(queue.namespace(), queue.id());
        let (unconfirmed, lost) = open.map_or((0, 0), |open| (open.unconfirmed, open.lost));
        let parked = open.map_or(0, |open| queue.parked_count().min(open.messages));
        let parts = [
            (unconfirmed, "unconfirmed", Params::default().with("unconfirmed", "on").url(&path)),
            (lost, "lost", format!("{path}#lost")),
            (parked, "parked", queue.auto_replay().map(parked_params).unwrap_or_default().url(&path)),
        ];
        let parts = parts.into_iter().filter(|(count, ..)| *count > 0);
        Self {
            is_in_fragment: false,
            name: queue.name().into(),
            count: open.map_or("Open count unknown".into(), |open| format!("{} open", text::number(open.messages))),
            is_empty: open.is_some_and(|open| open.messages == 0),
            parts: parts.map(|(count, state, link)| (format!("{} {state}", text::number(count)), link)).collect(),
            caveat: open.and_then(|open| open::freshness_note(open.freshness)),
        }
    }
}
