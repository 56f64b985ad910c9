//! Message lists: the full list on a queue page, and the sample on a replay page.

use super::context::RequestContext;
use super::page::{Fragment, render};
use super::params::Params;
use super::{flags, view};
use crate::api::Permission;
use crate::failure::Failure;
use crate::format::{payload, text};
use askama::Template;
use redrive_api::Selection;
use redrive_api::dlq_query::{Content, Message, MessageState, MessagesQuestion, Order, Origin};

const MAX_ROWS: i32 = 25;

#[derive(Template)]
#[template(path = "messages.html")]
struct Messages {
    table: Table,
    is_filtered: bool,
    notes: Vec<String>,
    newest: Option<String>,
    older: Option<String>,
    /// The URL that the selected messages are posted to.
    url: String,
    preview_denial: Option<String>,
    dismiss_denial: Option<String>,
}

#[derive(Template)]
#[template(path = "message_table.html")]
struct Table {
    rows: Vec<Row>,
    has_checkboxes: bool,
}

struct Row {
    position: String,
    link: String,
    key: String,
    value: String,
    state_label: &'static str,
    source: String,
    failed: String,
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let RequestContext { cluster, name, params, .. } = &context;
    let question = question(&context).await?;
    let is_filtered = question.selection.is_some();
    let (search, preview_denial, dismiss_denial) = tokio::try_join!(
        context.search(name, question),
        context.missing_permission(Permission::Preview, name),
        context.missing_permission(Permission::Dismiss, name)
    )?;
    let unfinished = search.next_query().map(|_| {
        format!(
            "Searched {} so far; {} older ones remain.",
            view::messages(search.scanned),
            text::number(search.remaining)
        )
    });
    let answer = search.answer.unwrap_or_default();
    let path = view::queue_path(&cluster.namespace, name);
    let unsearchable = answer.unsearchable.cast_signed();
    let unsearchable_note = (unsearchable > 0)
        .then(|| format!("{} could not be searched: the originals are gone.", view::messages(unsearchable)));
    render(&Messages {
        table: Table {
            rows: answer.messages.iter().map(|message| row(message, params, &path)).collect(),
            has_checkboxes: true,
        },
        is_filtered,
        notes: unfinished.into_iter().chain(unsearchable_note).collect(),
        newest: params.has("before").then(|| params.without(&["before"]).url(&path)),
        older: search.cursor.map(|cursor| params.with("before", cursor).url(&path)),
        url: params.only(&["include-replayed", "unconfirmed"]).with("ticked", "on").url(&format!("{path}/preview")),
        preview_denial,
        dismiss_denial,
    })
}

/// Returns the URL of [`sample`] for these dead letters, or `None` if there are none.
pub fn sample_url(queue_path: &str, dead_letters: impl Iterator<Item = (i32, i64)>) -> Option<String> {
    let positions: Vec<_> = dead_letters.map(|(partition, offset)| format!("{partition}@{offset}")).collect();
    let params = Params::default().with("message", positions.join(",")).with("include-replayed", "on");
    params.has("message").then(|| params.url(&format!("{queue_path}/sample")))
}

/// Lists the messages in the order in which the URL names them.
pub async fn sample(context: RequestContext) -> Fragment {
    let question = MessagesQuestion { order: Order::Oldest, ..question(&context).await? };
    let answer = context.search(&context.name, question).await?.answer.unwrap_or_default();
    let path = view::queue_path(&context.cluster.namespace, &context.name);
    let mut rows: Vec<_> = answer.messages.iter().map(|message| row(message, &Params::default(), &path)).collect();
    rows.sort_by_key(|row| context.params.text("message").split(',').position(|position| position == row.position));
    render(&Table { rows, has_checkboxes: false })
}

async fn question(context: &RequestContext) -> Result<MessagesQuestion, Failure> {
    let mut selection = flags::selection(&context.params)?;
    let names_topics =
        |selection: &Selection| !selection.source_offsets.is_empty() || !selection.exclude_source_offsets.is_empty();
    if selection.as_ref().is_some_and(names_topics) {
        selection = context.cluster.queue(&context.name).await?.resolve(selection)?;
    }
    let cursor = context.params.get("before").map(String::from);
    Ok(MessagesQuestion { selection, cursor, limit: Some(MAX_ROWS), ..MessagesQuestion::default() })
}

fn row(message: &Message, params: &Params, path: &str) -> Row {
    let position = format!("{}@{}", message.partition, message.offset);
    let absent = match message.origin {
        Origin::Gone => "(gone)",
        Origin::Forbidden => "(not readable)",
        Origin::Source | Origin::Copy => "(null)",
    };
    Row {
        link: params.with("open", &position).url(path),
        position,
        key: message.key.as_ref().map_or(absent.into(), line),
        value: message.value.as_ref().map_or(absent.into(), line),
        state_label: state_label(message),
        source: message.first_source.as_ref().unwrap_or(&message.source).to_string(),
        failed: view::utc_time(message.first_failed_at.as_ref().unwrap_or(&message.dead_lettered_at).0),
    }
}

fn state_label(message: &Message) -> &'static str {
    match message.state {
        MessageState::Open if message.origin == Origin::Gone => "lost",
        MessageState::Open if message.returns > 0 => "returned",
        MessageState::Open => "",
        MessageState::Replayed => "replayed",
        MessageState::Dismissed => "dismissed",
        MessageState::Uncertain if message.unconfirmed.is_some() => "unconfirmed",
        MessageState::Uncertain => "possibly sent",
    }
}

/// Formats the start of a key, header or value on one line.
pub fn line(content: &Content) -> String {
    const MAX_BYTES: usize = 512;
    let prefix = Content::excerpt(&content.bytes, MAX_BYTES).bytes;
    match payload::line(&prefix, prefix.len() < content.size) {
        blank if blank.trim().is_empty() => format!("\"{blank}\""),
        line => line,
    }
}
