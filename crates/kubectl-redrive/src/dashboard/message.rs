//! The detail view of one message.

use super::context::RequestContext;
use super::messages::line;
use super::page::{Fragment, render};
use super::view;
use crate::args::Address;
use crate::failure::{Failure, FailureKind};
use crate::format::{payload, text, uncertain};
use askama::Template;
use axum::response::{IntoResponse, Response};
use redrive_api::dlq_query::{Attempt, Content, MessageAnswer, MessageQuestion, MessageState, Origin, QueryPager};
use redrive_api::{Time, clip};

/// Longer values are truncated on the page.
const MAX_VALUE_BYTES: usize = 16 * 1024;
const MAX_HEADERS: usize = 100;

#[derive(Template)]
#[template(path = "message.html")]
struct MessageDetail {
    properties: Vec<(&'static str, String)>,
    /// The name and URL of each display format, and whether it is the current one.
    formats: [(&'static str, String, bool); 3],
    value: Option<String>,
    value_note: String,
    download: String,
    headers: Vec<(String, String)>,
    more_headers: usize,
    commands: [String; 1],
}

async fn question(context: &RequestContext) -> Result<MessageQuestion, Failure> {
    let invalid =
        |_| Failure::new("Specify a message by its dead letter, such as 0@4711, or its source, such as orders-1@81.");
    let address: Address = context.params.text("open").parse().map_err(invalid)?;
    let (partition, offset) = match address.topic {
        Some(_) => context.cluster.locate(&context.cluster.queue(&context.name).await?, &address).await?,
        None => (address.range.partition, address.range.first),
    };
    Ok(MessageQuestion { partition, offset, ..MessageQuestion::default() })
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let RequestContext { cluster, name, params, .. } = &context;
    // One query page is enough, because the first chunk of a large message exceeds what is shown.
    let mut pager = QueryPager::new(name, question(&context).await?);
    cluster.query_page(&mut pager, |_| ()).await?;
    let answer = pager.answer.ok_or_else(|| cluster.operator_timeout())?;
    let message = &answer.message;
    let path = view::queue_path(&cluster.namespace, name);
    let format = params.get("as").unwrap_or("Pretty");
    let headers = answer.headers.iter().take(MAX_HEADERS);
    render(&MessageDetail {
        properties: properties(&answer),
        formats: ["Pretty", "Raw", "Hex"].map(|name| (name, params.with("as", name).url(&path), name == format)),
        value: message.value.as_ref().map(|value| format_value(value, format)),
        value_note: value_note(message.origin, message.value.as_ref()),
        download: params.only(&["open"]).url(&format!("{path}/value")),
        headers: headers
            .map(|header| (clip(&header.name, 200), header.value.as_ref().map_or("(null)".into(), line)))
            .collect(),
        more_headers: answer.headers.len().saturating_sub(MAX_HEADERS),
        commands: [cluster.command(&format!("message {name} {}@{}", message.partition, message.offset))],
    })
}

pub async fn download(context: RequestContext) -> Result<Response, Failure> {
    let message = context.cluster.query(&context.name, question(&context).await?).await?.message;
    let value = message.value.ok_or_else(|| FailureKind::NotFound.with_message(value_note(message.origin, None)))?;
    let file = format!("attachment; filename=\"message-{}-{}.bin\"", message.partition, message.offset);
    Ok(([("content-disposition", file)], value.bytes).into_response())
}

fn format_value(value: &Content, format: &str) -> String {
    let bytes = Content::excerpt(&value.bytes, MAX_VALUE_BYTES).bytes;
    match format {
        "Hex" => payload::hex(&bytes),
        "Raw" => String::from_utf8_lossy(&bytes).into(),
        _ => payload::pretty(&bytes),
    }
}

fn value_note(origin: Origin, value: Option<&Content>) -> String {
    let size = match value.map(|value| (value.bytes.len().min(MAX_VALUE_BYTES) as i64, value.size as i64)) {
        None => "The value is null".into(),
        Some((shown, size)) if shown < size => {
            format!("The first {} of {} bytes", text::number(shown), text::number(size))
        }
        Some((_, size)) => text::plural(size, "byte"),
    };
    match origin {
        Origin::Source => format!("{size}, read from the source topic."),
Origin::Copy => format!("{size}, read from the payload embedded in the dead letter, which has no headers."),
Origin::Gone => "The record is gone from the source topic, and the dead letter has no embedded payload.".into(),
Origin::Forbidden => "The dead letter has no embedded payload, and its source topic is not readable: the queue's Kafka user lacks access, or the group is not known to consume it.".into(),
    }
}

fn properties(answer: &MessageAnswer) -> Vec<(&'static str, String)> {
    let message = &answer.message;
    let delivery = message.deliveries.map(|count| format!(", on delivery attempt {count}")).unwrap_or_default();
    let state = match message.state {
        MessageState::Uncertain => format!("Unconfirmed. {}", uncertain::cause(message.unconfirmed)),
        other => format!("{other:?}"),
    };
    let first_failure = |time: &Time| format!("{} UTC, {}", view::utc_time(time.0), view::ago(time.0));
    let basics = [
        ("Key", message.key.as_ref().map(line).unwrap_or_default()),
        ("Source", message.first_source.as_ref().unwrap_or(&message.source).to_string()),
        ("First failed", message.first_failed_at.as_ref().map(first_failure).unwrap_or_default()),
        (
            if message.returns > 0 { "Failed again" } else { "Failed" },
            format!("{} UTC{delivery}", view::utc_time(message.dead_lettered_at.0)),
        ),
        ("Cause", format!("{}. Look for {} in the consumer's log.", view::cause(message.cause), message.source)),
        ("State", state),
    ];
    basics.into_iter().chain(answer.attempts.iter().map(attempt)).collect()
}

fn attempt(attempt: &Attempt) -> (&'static str, String) {
    let to = attempt.target.as_ref().map(|target| format!(" to {}", target.topic));
    let label = match to {
        Some(_) if attempt.cut_off => "Interrupted",
        Some(_) => "Replayed",
        None => "Dismissed",
    };
    let reason = attempt.reason.as_ref().map(|reason| format!(": “{reason}”")).unwrap_or_default();
    let outcome = if attempt.came_back {
        ". It returned."
    } else if to.is_some() && !attempt.cut_off {
        ". If it returned, it has a newer dead letter."
    } else {
        ""
    };
    let when = view::utc_time(attempt.at.0);
    let by = view::by_user(attempt.by.as_deref());
    (label, format!("{when}{}{by}{reason}{outcome}", to.unwrap_or_default()))
}
