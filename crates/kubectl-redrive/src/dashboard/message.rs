//! One message, opened.

use super::context::Visit;
use super::messages::line;
use super::page::{Part, render};
use super::view;
use crate::args::Letters;
use crate::failure::{Failure, FailureKind};
use crate::format::{payload, text};
use askama::Template;
use axum::response::{IntoResponse, Response};
use redrive_api::clip;
use redrive_api::dlq_query::{Asking, Attempt, Content, MessageAnswer, MessageQuestion, MessageState, Origin};

/// Bytes of a value that a page shows.
const SHOWN: usize = 16 * 1024;
const HEADERS: usize = 100;

#[derive(Template)]
#[template(path = "message.html")]
struct Opened {
    facts: Vec<(&'static str, String)>,
    /// Name, address, and whether the value is shown so.
    forms: [(&'static str, String, bool); 3],
    value: Option<String>,
    about: String,
    download: String,
    headers: Vec<(String, String)>,
    more_headers: usize,
    commands: [String; 1],
}

fn question(visit: &Visit) -> Result<MessageQuestion, Failure> {
    let unread = |_| Failure::new("A message is named PARTITION@OFFSET, such as 0@4711.");
    let Letters { partition, first, .. } = visit.params.text("open").parse().map_err(unread)?;
    Ok(MessageQuestion { partition, offset: first, cursor: None })
}

pub async fn part(visit: Visit) -> Part {
    let Visit { cluster, name, params, .. } = &visit;
    // The first piece of a large message holds more than is shown.
    let mut asking = Asking::new(name, question(&visit)?);
    cluster.page(&mut asking, |_| ()).await?;
    let answer = asking.answer.ok_or_else(|| cluster.operator_is_silent())?;
    let (message, path, form) =
        (&answer.message, view::queue_path(&cluster.namespace, name), params.get("as").unwrap_or("Pretty"));
    let headers = answer.headers.iter().take(HEADERS);
    render(&Opened {
        facts: facts(&answer),
        forms: ["Pretty", "Raw", "Hex"].map(|name| (name, params.with("as", name).at(&path), name == form)),
        value: message.value.as_ref().map(|value| shown(value, form)),
        about: about(message.origin, message.value.as_ref()),
        download: params.only(&["open"]).at(&format!("{path}/value")),
        headers: headers.map(|one| (clip(&one.name, 200), one.value.as_ref().map_or("(null)".into(), line))).collect(),
        more_headers: answer.headers.len().saturating_sub(HEADERS),
        commands: [cluster.command(&format!("message {name} {}@{}", message.partition, message.offset))],
    })
}

pub async fn download(visit: Visit) -> Result<Response, Failure> {
    let message = visit.cluster.ask(&visit.name, question(&visit)?).await?.message;
    let value = message.value.ok_or_else(|| FailureKind::NotFound.saying(about(message.origin, None)))?;
    let file = format!("attachment; filename=\"message-{}-{}.bin\"", message.partition, message.offset);
    Ok(([("content-disposition", file)], value.bytes).into_response())
}

fn shown(value: &Content, form: &str) -> String {
    let bytes = Content::excerpt(&value.bytes, SHOWN).bytes;
    match form {
        "Hex" => payload::hex(&bytes),
        "Raw" => String::from_utf8_lossy(&bytes).into(),
        _ => payload::pretty(&bytes),
    }
}

fn about(origin: Origin, value: Option<&Content>) -> String {
    let size = match value.map(|value| (value.bytes.len().min(SHOWN) as i64, value.size as i64)) {
        None => "The value is null".into(),
        Some((shown, size)) if shown < size => {
            format!("The first {} of {} bytes", text::number(shown), text::number(size))
        }
        Some((_, size)) => text::counted(size, "byte"),
    };
    match origin {
        Origin::Source => format!("{size}, read from the source topic."),
        Origin::Copy => format!("{size}, read from the dead letter's copy, which has no headers."),
        Origin::Gone => "The record is gone from the source topic, and the dead letter holds no copy.".into(),
        Origin::Forbidden => "The dead letter holds no copy, and its source topic is closed: the queue's Kafka user may not read it, or the group is not known to read it.".into(),
    }
}

fn facts(answer: &MessageAnswer) -> Vec<(&'static str, String)> {
    let message = &answer.message;
    let delivery = message.deliveries.map(|count| format!(", at delivery {count}")).unwrap_or_default();
    let state = match message.state {
        MessageState::Uncertain => "Perhaps sent: its replay was cut off".into(),
        plain => format!("{plain:?}"),
    };
    let own = [
        ("Key", message.key.as_ref().map(line).unwrap_or_default()),
        ("Failed", format!("{} UTC{delivery}", view::clock(message.dead_lettered_at.0))),
        ("Why", format!("{}. Look for {} in the consumer's log.", view::cause(message.cause), message.source)),
        ("State", state),
    ];
    own.into_iter().chain(answer.attempts.iter().map(attempt)).collect()
}

fn attempt(attempt: &Attempt) -> (&'static str, String) {
    let to = attempt.target.as_ref().map(|target| format!(" to {}", target.topic));
    let label = match to {
        Some(_) if attempt.cut_off => "Cut off",
        Some(_) => "Replayed",
        None => "Dismissed",
    };
    let reason = attempt.reason.as_ref().map(|reason| format!(": “{reason}”")).unwrap_or_default();
    let back = match attempt.came_back {
        true => ". It came back.",
        false if to.is_some() && !attempt.cut_off => ". If it came back, it has a newer dead letter.",
        false => "",
    };
    let (when, by) = (view::clock(attempt.at.0), view::by(attempt.by.as_deref()));
    (label, format!("{when}{}{by}{reason}{back}", to.unwrap_or_default()))
}
