//! Lists of messages: the one on a queue's page, and the few that a replay's page shows.

use super::context::Visit;
use super::page::{Part, render};
use super::params::Params;
use super::{flags, view};
use crate::api::Right;
use crate::failure::Failure;
use crate::format::{payload, text};
use askama::Template;
use redrive_api::dlq_query::{Content, Message, MessageState, MessagesQuestion, Order, Origin};

const ROWS: i32 = 25;

#[derive(Template)]
#[template(path = "messages.html")]
struct Messages {
    table: Table,
    is_filtered: bool,
    notes: Vec<String>,
    newest: Option<String>,
    older: Option<String>,
    /// Where the ticked ones are sent.
    address: String,
    no_preview: Option<String>,
    no_dismissal: Option<String>,
}

#[derive(Template)]
#[template(path = "message_table.html")]
struct Table {
    rows: Vec<Row>,
    has_ticks: bool,
}

struct Row {
    place: String,
    link: String,
    key: String,
    value: String,
    mark: &'static str,
    source: String,
    failed: String,
}

pub async fn part(visit: Visit) -> Part {
    let Visit { cluster, name, params, .. } = &visit;
    let question = question(params)?;
    let is_filtered = question.selection.is_some();
    let (asked, no_preview, no_dismissal) = tokio::try_join!(
        visit.search(name, question),
        visit.missing(Right::Preview, name),
        visit.missing(Right::Dismiss, name)
    )?;
    let unfinished = asked.next_query().map(|_| {
        format!("Searched {} so far; {} are older.", view::messages(asked.scanned), text::number(asked.remaining))
    });
    let (answer, path) = (asked.answer.unwrap_or_default(), view::queue_path(&cluster.namespace, name));
    let gone = answer.unsearchable.cast_signed();
    let gone = (gone > 0).then(|| format!("{} could not be searched: the originals are gone.", view::messages(gone)));
    render(&Messages {
        table: Table { rows: answer.messages.iter().map(|one| row(one, params, &path)).collect(), has_ticks: true },
        is_filtered,
        notes: unfinished.into_iter().chain(gone).collect(),
        newest: params.has("before").then(|| params.without(&["before"]).at(&path)),
        older: asked.cursor.map(|cursor| params.with("before", cursor).at(&path)),
        address: params.only(&["include-replayed"]).with("ticked", "on").at(&format!("{path}/preview")),
        no_preview,
        no_dismissal,
    })
}

/// The address of [`sample`] for these dead letters. None if there are none.
pub fn sample_address(queue_path: &str, letters: impl Iterator<Item = (i32, i64)>) -> Option<String> {
    let places: Vec<_> = letters.map(|(partition, offset)| format!("{partition}@{offset}")).collect();
    let params = Params::default().with("message", places.join(",")).with("include-replayed", "on");
    params.has("message").then(|| params.at(&format!("{queue_path}/sample")))
}

pub async fn sample(visit: Visit) -> Part {
    let question = MessagesQuestion { order: Order::Oldest, ..question(&visit.params)? };
    let answer = visit.search(&visit.name, question).await?.answer.unwrap_or_default();
    let path = view::queue_path(&visit.cluster.namespace, &visit.name);
    let rows = answer.messages.iter().map(|one| row(one, &Params::default(), &path)).collect();
    render(&Table { rows, has_ticks: false })
}

fn question(params: &Params) -> Result<MessagesQuestion, Failure> {
    let (selection, cursor) = (flags::selection(params)?, params.get("before").map(String::from));
    Ok(MessagesQuestion { selection, cursor, limit: Some(ROWS), ..MessagesQuestion::default() })
}

fn row(message: &Message, params: &Params, path: &str) -> Row {
    let place = format!("{}@{}", message.partition, message.offset);
    let absent = match message.origin {
        Origin::Gone => "(gone)",
        Origin::Forbidden => "(not readable)",
        Origin::Source | Origin::Copy => "(null)",
    };
    Row {
        link: params.with("open", &place).at(path),
        place,
        key: message.key.as_ref().map_or(absent.into(), line),
        value: message.value.as_ref().map_or(absent.into(), line),
        mark: mark(message),
        source: message.source.topic.clone(),
        failed: view::clock(message.dead_lettered_at.0),
    }
}

fn mark(message: &Message) -> &'static str {
    match message.state {
        MessageState::Open if message.returns > 0 => "came back",
        MessageState::Open => "",
        MessageState::Replayed => "replayed",
        MessageState::Dismissed => "dismissed",
        MessageState::Uncertain => "perhaps sent",
    }
}

/// The beginning of a key, a header or a value.
pub fn line(content: &Content) -> String {
    const LONGEST: usize = 512;
    let begin = Content::excerpt(&content.bytes, LONGEST).bytes;
    match payload::line(&begin, begin.len() < content.size) {
        blank if blank.trim().is_empty() => format!("\"{blank}\""),
        line => line,
    }
}
