//! Small pieces that several pages show.

use super::params::Params;
use crate::api::status;
use crate::format::text;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::outcome::{Reason, Stage};
use redrive_api::{Cause, DLQReplay, Preview};
use std::fmt;

/// Rows of a list on one page.
const PAGE: usize = 50;

/// What a colour means; the most urgent first. It is shown as the name of its class in the stylesheet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Needs,
    Running,
    Good,
    Ahead,
    Plain,
}

impl fmt::Display for Tone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

impl Tone {
    pub fn of(reason: Option<Reason>) -> Self {
        match reason.map(|reason| (reason, reason.stage())) {
            Some((Reason::AllSettled, _)) => Self::Good,
            Some((Reason::Suspended | Reason::DLQNotReady | Reason::WaitingForDLQ | Reason::KafkaUnreachable, _)) => {
                Self::Needs
            }
            Some((_, Stage::Failed)) => Self::Needs,
            Some((_, Stage::Working)) => Self::Running,
            _ => Self::Plain,
        }
    }
}

pub fn queue_path(namespace: &str, name: &str) -> String {
    format!("/queues/{namespace}/{name}")
}

pub fn replay_path(replay: &DLQReplay) -> String {
    format!("/replays/{}/{}", replay.namespace().unwrap_or_default(), replay.name_any())
}

pub fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).collect()
}

/// The operator begins in lower case. A name or a field at the beginning stays as it is written.
pub fn sentence(text: &str) -> String {
    let is_word = text.split([' ', ':', ',']).next().is_some_and(|first| first.chars().all(|c| c.is_ascii_lowercase()));
    if is_word { capital(text) } else { text.into() }
}

pub fn ago(time: Timestamp) -> String {
    text::ago(time, Timestamp::now())
}

/// In UTC, with the day unless it is today.
pub fn clock(time: Timestamp) -> String {
    let day = |time: Timestamp| time.strftime("%F").to_string();
    time.strftime(if day(time) == day(Timestamp::now()) { "%T" } else { "%b %-d, %T" }).to_string()
}

pub fn messages(count: i64) -> String {
    text::counted(count, "message")
}

pub fn cause(cause: Cause) -> &'static str {
    match cause {
        Cause::Rejected => "Rejected by the consumer",
        Cause::DeliveryLimit => "Given up at the delivery limit",
        Cause::Other => "Failed otherwise",
    }
}

/// ` to orders`, or nothing while that is not known.
pub fn to(topics: &[String]) -> String {
    match topics {
        [] => String::new(),
        [_] | [_, _] => format!(" to {}", topics.join(" and ")),
        many => format!(" to {} topics", many.len()),
    }
}

pub fn targets(replay: &DLQReplay) -> Vec<String> {
    status::preview(replay).iter().flat_map(|preview| &preview.targets).map(|target| target.topic.clone()).collect()
}

#[derive(askama::Template)]
#[template(path = "pager.html")]
pub struct Pager {
    told: String,
    previous: Option<String>,
    next: Option<String>,
}

/// The rows of the page that the address asks for.
pub fn paged<T>(rows: Vec<T>, params: &Params, path: &str) -> (Vec<T>, Pager) {
    let last = rows.len().div_ceil(PAGE).max(1);
    let page = params.text("page").parse().unwrap_or(1).clamp(1, last);
    let link = |page: usize| (1..=last).contains(&page).then(|| params.with("page", page).at(path));
    let pager = Pager { told: format!("Page {page} of {last}"), previous: link(page - 1), next: link(page + 1) };
    (rows.into_iter().skip((page - 1) * PAGE).take(PAGE).collect(), pager)
}

/// Whether each word that was typed is in one of the texts, in any letter case.
pub fn finds(typed: &str, texts: &[&str]) -> bool {
    typed.to_lowercase().split_whitespace().all(|word| texts.iter().any(|text| text.to_lowercase().contains(word)))
}

/// `12 min ago by USER`.
pub fn started(replay: &DLQReplay) -> String {
    status::began(replay).map(ago).unwrap_or_default() + &by(status::requested_by(replay))
}

pub fn by(user: Option<&str>) -> String {
    user.map(|user| format!(" by {user}")).unwrap_or_default()
}

/// Without where they go: the title says that, and a dismissal sends nothing.
pub fn selected(preview: &Preview) -> String {
    let told = preview.selection.as_deref().unwrap_or_default();
    sentence(told.rsplit_once(", back to ").map_or(told, |(which, _)| which))
}
