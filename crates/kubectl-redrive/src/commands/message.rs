//! One message, whole.

use super::messages::{line, name};
use super::{Exit, Session};
use crate::args;
use crate::args::Letters;
use crate::failure::Failure;
use crate::format::payload;
use crate::format::terminal::{Column::*, Page, Stream, Table, Tone};
use crate::format::text::{ago, harmless};
use jiff::Timestamp;
use redrive_api::Cause;
use redrive_api::dlq_query::{Attempt, Message, MessageAnswer, MessageQuestion, MessageState, Origin, Place};
use serde_json::json;

pub async fn show(session: &Session, asked: &args::Message) -> Result<Exit, Failure> {
    let Letters { partition, first: offset, last } = asked.letter;
    if offset != last {
        return Err(Failure::new(format!("Name one message, such as {partition}@{offset}.")));
    }
    session.cluster.queue(&asked.queue.name).await?;
    let (answer, _) = session.ask(&asked.queue.name, MessageQuestion { partition, offset, cursor: None }).await?;
    match asked.raw {
        true => raw(&answer.message)?,
        false => session.printer.print(&page(&answer, asked.hex), &json!(answer), [name(&answer.message)])?,
    }
    Ok(Exit::Good)
}

fn raw(message: &Message) -> Result<(), Failure> {
    match &message.value {
        Some(value) if Stream::Out.is_terminal() => {
            Stream::Out.show(Page::new().verbatim(String::from_utf8_lossy(&value.bytes)))
        }
        Some(value) => Stream::Out.write(&value.bytes),
        None => Err(Failure::new(format!("{} has no value {}.", name(message), line(None, message.origin)))),
    }
}

fn page(answer: &MessageAnswer, as_hex: bool) -> Page {
    let (mut page, message, now) = (Page::new(), &answer.message, Timestamp::now());
    page.text(harmless(&failure(message, now)));
    for attempt in &answer.attempts {
        page.text(harmless(&attempted(attempt, now)));
    }
    if message.state == MessageState::Uncertain {
        page.toned(Tone::Warning, "A replay was cut off while sending it. Consumers may have had it.");
    }
    page.toned(Tone::Warning, caveat(message.origin));
    page.verbatim(format!("Key: {}", line(message.key.as_ref(), message.origin)));
    if !answer.headers.is_empty() {
        let rows = answer.headers.iter().map(|of| [of.name.clone(), line(of.value.as_ref(), message.origin)]);
        page.gap().table(Table::new([Name("HEADER"), Name("VALUE")], rows, true));
    }
    page.gap().verbatim(match &message.value {
        Some(value) if value.size > 0 && as_hex => payload::hex(&value.bytes),
        Some(value) if value.size > 0 => payload::pretty(&value.bytes),
        nothing => line(nothing.as_ref(), message.origin),
    });
    page
}

fn failure(message: &Message, now: Timestamp) -> String {
    let Place { topic, partition, offset } = &message.source;
    let how = match message.cause {
        Cause::Rejected => "Rejected".into(),
        Cause::DeliveryLimit => "Given up".into(),
        Cause::Other if message.error.is_empty() => "Dead-lettered".into(),
        Cause::Other => format!("Dead-lettered ({})", message.error),
    };
    let delivery = message.deliveries.map(|count| format!(", at delivery {count}")).unwrap_or_default();
    format!(
        "From {topic}, partition {partition}, offset {offset}. {how} {}{delivery}.",
        ago(message.dead_lettered_at.0, now)
    )
}

fn attempted(attempt: &Attempt, now: Timestamp) -> String {
    let how = if attempt.cut_off { "Cut off on its way" } else { "Sent" };
    let what = attempt.target.as_ref().map_or("Dismissed".into(), |place| format!("{how} to {}", place.topic));
    let by = attempt.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    let why = attempt.reason.as_ref().map(|why| format!(", \"{why}\"")).unwrap_or_default();
    let end = match (attempt.came_back, attempt.cut_off) {
        (true, _) => " It came back.",
        (false, true) => " Consumers with read_committed did not get that copy.",
        (false, false) if attempt.target.is_some() => " If it came back, it has a newer dead letter.",
        (false, false) => "",
    };
    format!("{what} {}{by} ({}{why}).{end}", ago(attempt.at.0, now), attempt.replay)
}

fn caveat(origin: Origin) -> &'static str {
    match origin {
        Origin::Source => "",
        Origin::Copy => "This is the copy in the dead letter, which has none of the message's headers.",
        Origin::Gone => "The original is gone, and the dead letter has no copy.",
        Origin::Forbidden => {
            "The dead letter holds no copy, and its source topic is closed: the queue's Kafka user may not read it, or the group is not known to read it."
        }
    }
}
