//! The `message` command, which shows one message in full.

use super::{Exit, Session};
use crate::api::QueueView;
use crate::args::MessageArgs;
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Stream, Table, Tone};
use crate::views::payload::{self, Part, content_line, position};
use crate::views::text::{ago, counted, sanitize, valid_time, without_unknown_times};
use crate::views::{application, uncertain};
use jiff::Timestamp;
use redrive_api::dlq_query::{Attempt, Message, MessageAnswer, MessageQuestion, MessageState, Origin, RecordLocation};
use redrive_api::{Cause, CopyFidelity, QueueKind};
use serde_json::json;

pub async fn show(session: &Session, args: &MessageArgs) -> Result<Exit, Failure> {
    args.address.ensure_single()?;
    let queue = session.cluster.find_queue(&args.queue.name).await?;
    let (partition, offset) = session.cluster.locate(&queue, &args.address).await?;
    let (answer, _) =
        session.query(queue.id(), MessageQuestion { partition, offset, ..MessageQuestion::default() }).await?;
    if args.raw {
        raw(&answer.message)?;
    } else {
        session.printer.print(
            &page(&answer, &queue, args.hex),
            &without_unknown_times(json!(answer)),
            [position(&answer.message)],
        )?;
    }
    Ok(Exit::Success)
}

fn raw(message: &Message) -> Result<(), Failure> {
    match &message.value {
        Some(value) if Stream::Out.is_terminal() => {
            Stream::Out.show(Page::new().verbatim(String::from_utf8_lossy(&value.bytes)))
        }
        Some(value) => Stream::Out.write(&value.bytes),
        None => {
            Err(Failure::new(format!("{} has no value {}.", position(message), content_line(None, message.origin))))
        }
    }
}

fn page(answer: &MessageAnswer, queue: &QueueView, as_hex: bool) -> Page {
    let mut page = Page::new();
    let message = &answer.message;
    let now = Timestamp::now();
    let kind = queue.id().kind;
    page.text(sanitize(&format!("{} {}", describe_source(message, queue, now), describe_failure(message, kind, now))));
    if queue.id().is_consumer_group() {
        add_exception(&mut page, message);
    }
    page.text(exact_times(answer));
    for attempt in &answer.attempts {
        page.text(sanitize(&describe_attempt(attempt, kind, now)));
    }
    if message.state == MessageState::Uncertain {
        page.colored(Tone::Warning, uncertain::cause(message.unconfirmed, kind));
    }
    match (message.origin, queue.copy_fidelity()) {
        (Origin::Copy, exact @ Some(CopyFidelity::Exact)) => page.text(application::copy_note(exact)),
        (Origin::Copy, inexact @ Some(_)) => page.colored(Tone::Warning, application::copy_note(inexact)),
        (origin, _) => page.colored(Tone::Warning, origin_note(origin)),
    };
    let key = Part::key(message);
    let key_format = key.decoded.and_then(|decoded| decoded.schema_id.as_ref()).and(key.format());
    page.verbatim(format!(
        "Key: {}{}",
        key.line(),
        key_format.map(|format| format!("   ({format})")).unwrap_or_default()
    ));
    add_warnings(&mut page, key);
    if !answer.headers.is_empty() {
        let rows = answer
            .headers
            .iter()
            .map(|header| [header.name.clone(), content_line(header.value.as_ref(), message.origin)]);
        page.blank_line().table(Table::new([Name("HEADER"), Name("VALUE")], rows, true));
    }
    let value = Part::value(message);
    page.blank_line();
    if let (Some(format), Some(raw)) = (value.format(), value.raw) {
        page.text(format!("Value: {format}, {}", counted(raw.size, "byte")));
    }
    if answer.attempts.iter().any(|attempt| attempt.edited && !attempt.came_back) {
        page.text("This is the value before the edit.");
    }
    add_warnings(&mut page, value);
    page.verbatim(match value.raw {
        Some(raw) if raw.size > 0 && as_hex => payload::hex(&raw.bytes),
        _ => value.pretty(),
    });
    if answer.trace.is_some() {
        page.blank_line().text("Stack trace:").verbatim(application::text(answer.trace.as_ref()).replace('\t', "    "));
    }
    page
}

/// Returns the times to look for in a consumer's log.
fn exact_times(answer: &MessageAnswer) -> String {
    let message = &answer.message;
    let own = &message.dead_lettered_at;
    let (produced, failed) =
        if message.original_timestamp { (Some(own), None) } else { (answer.produced_at.as_ref(), Some(own)) };
    let sentences = [("Produced", produced), ("Dead-lettered", failed)].into_iter().filter_map(|(event, time)| {
        Some(match valid_time(time?) {
            Some(time) => format!("{event} at {time:.0}."),
            None => format!("{event} at an unknown time: the timestamp is out of range."),
        })
    });
    sentences.collect::<Vec<_>>().join(" ")
}

fn add_exception(page: &mut Page, message: &Message) {
    let class = if message.error.is_empty() { application::NO_EXCEPTION } else { &message.error };
    page.verbatim(sanitize(&format!("Exception: {class}")));
    if message.error_message.is_some() {
        page.verbatim(sanitize(&format!("  {}", application::text(message.error_message.as_ref()))));
    }
}

fn add_warnings(page: &mut Page, part: Part<'_>) {
    for warning in part.warnings() {
        page.colored(Tone::Warning, warning);
    }
}

fn describe_source(message: &Message, queue: &QueueView, now: Timestamp) -> String {
    let RecordLocation { topic, partition, offset } = message.first_source.as_ref().unwrap_or(&message.source);
    if queue.is_unknown_source(topic) {
        return format!("{}: {}", position(message), application::UNKNOWN_SOURCE);
    }
    let verb = if message.original_timestamp { "produced" } else { "failed" };
    let first_failure = message.first_failed_at.as_ref().map(|time| format!(" First {verb} {}.", ago(time.0, now)));
    let replayed_as = message.first_source.as_ref().map(|_| format!(" Replayed as {}.", message.source));
    let history: String = first_failure.into_iter().chain(replayed_as).collect();
    format!("{}: from {topic}, partition {partition}, offset {offset}.{history}", position(message))
}

fn describe_failure(message: &Message, kind: QueueKind, now: Timestamp) -> String {
    let when = ago(message.dead_lettered_at.0, now);
    if message.original_timestamp {
        let produced = valid_time(&message.dead_lettered_at).map(|_| format!("Produced {when}. ")).unwrap_or_default();
        return format!("{produced}The dead letter does not record when it failed.");
    }
    let cause = match message.cause {
        _ if kind == QueueKind::ConsumerGroupDLQ => "Failed".into(),
        Cause::Rejected => "Rejected".into(),
        Cause::DeliveryLimit => "Reached the delivery limit".into(),
        Cause::Other if message.error.is_empty() => "Dead-lettered".into(),
        Cause::Other => format!("Dead-lettered ({})", message.error),
    };
    let delivery = message.deliveries.map(|count| format!(", on delivery attempt {count}")).unwrap_or_default();
    format!("{cause} {when}{delivery}.")
}

fn describe_attempt(attempt: &Attempt, kind: QueueKind, now: Timestamp) -> String {
    let verb = if attempt.cut_off { "Interrupted while sending" } else { "Sent" };
    let action = attempt.target.as_ref().map_or("Dismissed".into(), |target| format!("{verb} to {}", target.topic));
    let edit = if attempt.edited { " with an edit" } else { "" };
    let by = attempt.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    let reason = attempt.reason.as_ref().map(|reason| format!(", \"{reason}\"")).unwrap_or_default();
    let outcome = match (attempt.came_back, attempt.cut_off) {
        (true, _) => " It returned.",
        (false, true) if kind == QueueKind::ConsumerGroupDLQ => {
            " Most consumers read uncommitted records, so it probably arrived."
        }
        (false, true) => " Consumers with read_committed did not receive that record.",
        (false, false) if attempt.all_settled => " That replay finished without a failure.",
        (false, false) if attempt.target.is_some() => " If it returned, it has a newer dead letter.",
        (false, false) => "",
    };
    // The ledger's time is that of the replay's start, which can be long before this message was sent.
    format!("{action}{edit}{by} ({}, started {}{reason}).{outcome}", attempt.replay, ago(attempt.at.0, now))
}

fn origin_note(origin: Origin) -> &'static str {
    match origin {
        Origin::Source => "",
        Origin::Copy => "This is the payload embedded in the dead letter, which lacks the original headers.",
        Origin::Gone => "The original record no longer exists, and the dead letter has no embedded payload.",
        Origin::Forbidden => {
            "The dead letter has no embedded payload, and its source topic is not readable: the queue's Kafka user lacks access, or the group is not known to consume it."
        }
    }
}
