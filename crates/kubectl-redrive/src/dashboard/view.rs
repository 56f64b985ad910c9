//! Presentation helpers shared by several pages.

use super::params::Params;
use crate::api::{QueueId, status};
use crate::views::{edit, text};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::{Reason, Stage};
use redrive_api::{Cause, DLQReplay, DLQReplaySpec, FilterReport, Preview};

/// Rows per page of a list.
const PAGE_SIZE: usize = 50;

/// The meaning of a color, most urgent first. It displays as its CSS class name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Tone {
    #[strum(serialize = "needs")]
    Attention,
    Running,
    Good,
    #[strum(serialize = "ahead")]
    Pending,
    Plain,
}

impl Tone {
    pub fn for_reason(reason: Option<Reason>) -> Self {
        match reason.map(|reason| (reason, reason.stage())) {
            Some((Reason::AllSettled | Reason::WithinTolerance, _)) => Self::Good,
            Some((Reason::Suspended | Reason::DLQNotReady | Reason::WaitingForDLQ | Reason::KafkaUnreachable, _)) => {
                Self::Attention
            }
            Some((_, Stage::Failed)) => Self::Attention,
            Some((_, Stage::Working)) => Self::Running,
            _ => Self::Plain,
        }
    }
}

pub fn queue_path(namespace: &str, queue: &QueueId) -> String {
    format!("/queues/{namespace}/{}", queue.for_url())
}

pub fn replay_path(replay: &DLQReplay) -> String {
    replay_path_by_name(&replay.namespace().unwrap_or_default(), &replay.name_any())
}

pub fn replay_path_by_name(namespace: &str, name: &str) -> String {
    format!("/replays/{namespace}/{name}")
}

pub fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect()
}

/// Capitalizes an operator message, unless it starts with a field or object name.
pub fn sentence(text: &str) -> String {
    let is_word = text.split([' ', ':', ',']).next().is_some_and(|first| first.chars().all(|c| c.is_ascii_lowercase()));
    if is_word { capitalize(text) } else { text.into() }
}

pub fn ago(time: Timestamp) -> String {
    text::ago(time, Timestamp::now())
}

/// Formats a time in UTC, with the date unless it is today.
pub fn utc_time(time: Timestamp) -> String {
    let day = |time: Timestamp| time.strftime("%F").to_string();
    time.strftime(if day(time) == day(Timestamp::now()) { "%T" } else { "%b %-d, %T" }).to_string()
}

pub fn messages(count: i64) -> String {
    text::counted(count, "message")
}

pub fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Rejected => "Rejected by the consumer",
        Cause::DeliveryLimit => "Delivery limit reached",
        Cause::Other => "Other failure",
    }
}

/// Formats ` to orders`, or an empty string while the targets are unknown.
pub fn to_topics(topics: &[String]) -> String {
    match topics {
        [] => String::new(),
        [_] | [_, _] => format!(" to {}", topics.join(" and ")),
        many => format!(" to {} topics", many.len()),
    }
}

pub fn targets(replay: &DLQReplay) -> Vec<String> {
    status::preview(replay).iter().flat_map(|preview| &preview.targets).map(|target| target.topic.clone()).collect()
}

pub fn target_topic(spec: &DLQReplaySpec) -> Option<&str> {
    spec.target.as_ref()?.topic.as_deref()
}

pub fn tolerance(spec: &DLQReplaySpec) -> String {
    let tolerance = spec.canary.max_returned;
    if tolerance.is_zero() { "No returns".into() } else { format!("Up to {tolerance} may return") }
}

#[derive(askama::Template)]
#[template(path = "pager.html")]
pub struct Pager {
    label: String,
    previous: Option<String>,
    next: Option<String>,
}

/// Returns the rows of the page that the `page` parameter selects.
pub fn paged<T>(rows: Vec<T>, params: &Params, path: &str) -> (Vec<T>, Pager) {
    let last = rows.len().div_ceil(PAGE_SIZE).max(1);
    let page = params.text("page").parse().unwrap_or(1).clamp(1, last);
    let link = |page: usize| (1..=last).contains(&page).then(|| params.with("page", page).url(path));
    let pager = Pager { label: format!("Page {page} of {last}"), previous: link(page - 1), next: link(page + 1) };
    (rows.into_iter().skip((page - 1) * PAGE_SIZE).take(PAGE_SIZE).collect(), pager)
}

/// Returns whether every word of the search occurs in one of the texts, ignoring case.
pub fn matches_search(search: &str, texts: &[&str]) -> bool {
    search.to_lowercase().split_whitespace().all(|word| texts.iter().any(|text| text.to_lowercase().contains(word)))
}

/// Formats `12 min ago by USER`.
pub fn started(replay: &DLQReplay) -> String {
    status::start_time(replay).map(ago).unwrap_or_default() + &by_user(status::requested_by(replay))
}

pub fn by_user(user: Option<&str>) -> String {
    user.map(|user| format!(" by {user}")).unwrap_or_default()
}

/// Returns a sentence for each path that no message has, and for the messages that a filter could not be applied to.
pub fn filter_notes(report: Option<&FilterReport>) -> Vec<String> {
    report.iter().flat_map(|report| report.notes()).map(|note| format!("{}.", sentence(&note))).collect()
}

/// Lists what a replay selects. The payload filters come from the spec, because a status never quotes them.
pub fn selection_properties(spec: &DLQReplaySpec, preview: &Preview) -> Vec<(&'static str, String)> {
    let selection = spec.selection.clone().unwrap_or_default();
    vec![
        ("Messages", describe_selection(preview)),
        ("Where", selection.r#where.join("\n")),
        ("Containing", selection.contains.join("\n")),
        ("Edit", spec.edit.as_ref().map(edit::lines).unwrap_or_default().join("\n")),
    ]
}

/// Describes the selection without its target. The title already shows the target, and a dismissal has none.
fn describe_selection(preview: &Preview) -> String {
    let label = preview.selection.as_deref().unwrap_or_default();
    sentence(label.rsplit_once(", back to ").map_or(label, |(selection, _)| selection))
}
