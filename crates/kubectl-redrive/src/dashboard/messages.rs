//! Message lists: the full list on a queue page, and the sample on a replay page.

use super::context::RequestContext;
use super::page::{Fragment, render};
use super::params::Params;
use super::syntax::Code;
use super::{columns, flags, view};
use crate::api::{Permission, QueueId};
use crate::failure::Failure;
use crate::views::payload::{self, Part};
use crate::views::{application, text};
use askama::Template;
use redrive_api::dlq_query::{
    Content, Message, MessageState, MessagesAnswer, MessagesQuestion, Order, Origin, QueryPager,
};
use redrive_api::{Cause, Selection};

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
    /// The URL that exports them.
    export: String,
    preview_denial: Option<String>,
    dismiss_denial: Option<String>,
}

#[derive(Template)]
#[template(path = "message_table.html")]
struct Table {
    /// The expression of each field column, and whether a filter or a finding names it.
    columns: Vec<(String, bool)>,
    /// The heading of the column with the start of the value or the search match. Chosen columns replace the value.
    excerpt_heading: Option<&'static str>,
    rows: Vec<Row>,
    has_checkboxes: bool,
    /// Whether the rows show the application's exceptions in place of the broker's causes.
    has_exceptions: bool,
    has_causes: bool,
    time_heading: &'static str,
}

struct Row {
    position: String,
    link: String,
    key: String,
    state_label: &'static str,
    cells: Vec<Code>,
    excerpt: String,
    /// Why the value cannot be decoded.
    error: Option<String>,
    source: String,
    cause: &'static str,
    exception: String,
    failed: String,
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let RequestContext { queue, params, .. } = &context;
    let named = columns::named_by(&naming_expressions(&context).await);
    let chosen = columns::chosen(params)?;
    let question =
        MessagesQuestion { columns: columns::names(named.iter().chain(&chosen)), ..question(&context).await? };
    let is_filtered = question.selection.is_some();
    let (search, preview_denial, dismiss_denial) = tokio::try_join!(
        context.search(queue, question),
        context.missing_permission(Permission::Preview, queue),
        context.missing_permission(Permission::Dismiss, queue)
    )?;
    let notes = notes(&search);
    let answer = search.answer.unwrap_or_default();
    let path = context.queue_path();
    // The selected rows replace the filters, except for those that decide which states can be selected.
    let ticked = params.only(&["include-replayed", "unconfirmed"]).with("ticked", "on");
    render(&Messages {
        table: Table { has_checkboxes: true, ..Table::new(&answer, queue, &columns::names(&named), params, &path) },
        is_filtered,
        notes,
        newest: params.has("before").then(|| params.without(&["before"]).url(&path)),
        older: search.cursor.map(|cursor| params.with("before", cursor).url(&path)),
        url: ticked.url(&format!("{path}/preview")),
        export: ticked.url(&format!("{path}/export")),
        preview_denial,
        dismiss_denial,
    })
}

/// Returns the expressions whose fields become columns: the filters, or without any, the top finding.
async fn naming_expressions(context: &RequestContext) -> Vec<String> {
    if ["where", "contains", "columns"].iter().any(|name| context.params.has(name)) {
        return context.params.all("where");
    }
    context.recent_findings(&context.queue).await.into_iter().take(1).map(|finding| finding.expression).collect()
}

fn notes(search: &QueryPager<MessagesQuestion>) -> Vec<String> {
    let mut notes = Vec::new();
    if search.next_query().is_some() {
        let (scanned, remaining) = (view::messages(search.scanned), text::number(search.remaining));
        notes.push(format!("Searched {scanned} so far; {remaining} older ones remain."));
    }
    let unsearchable = search.answer.as_ref().map_or(0, |answer| answer.unsearchable.cast_signed());
    if unsearchable > 0 {
        notes.push(format!("{} could not be searched: the originals are gone.", view::messages(unsearchable)));
    }
    notes
}

/// Returns the URL of [`sample`] for these dead letters, or `None` if there are none. It shows the fields that the
/// replay's selection filters on.
pub fn sample_url(
    queue_path: &str,
    dead_letters: impl Iterator<Item = (i32, i64)>,
    selection: Option<&Selection>,
) -> Option<String> {
    let positions: Vec<_> = dead_letters.map(|(partition, offset)| format!("{partition}@{offset}")).collect();
    let named = selection.map(|selection| columns::named_by(&selection.r#where)).unwrap_or_default();
    let params = Params::default()
        .with("message", positions.join(","))
        .with("include-replayed", "on")
        .with("columns", columns::names(&named).join(","));
    params.has("message").then(|| params.url(&format!("{queue_path}/sample")))
}

/// Lists the messages in the order in which the URL names them.
pub async fn sample(context: RequestContext) -> Fragment {
    let columns = columns::names(&columns::chosen(&context.params)?);
    let question = MessagesQuestion { order: Order::Oldest, columns, ..question(&context).await? };
    let answer = context.search(&context.queue, question).await?.answer.unwrap_or_default();
    let path = context.queue_path();
    let mut table = Table::new(&answer, &context.queue, &answer.columns, &Params::default(), &path);
    let order = |row: &Row| context.params.text("message").split(',').position(|position| position == row.position);
    table.rows.sort_by_key(order);
    render(&table)
}

async fn question(context: &RequestContext) -> Result<MessagesQuestion, Failure> {
    let mut selection = flags::selection(&context.params)?;
    let names_topics =
        |selection: &Selection| !selection.source_offsets.is_empty() || !selection.exclude_source_offsets.is_empty();
    if selection.as_ref().is_some_and(names_topics) {
        selection = context.cluster.queue(&context.queue).await?.resolve(selection)?;
    }
    let cursor = context.params.get("before").map(String::from);
    Ok(MessagesQuestion { selection, cursor, limit: Some(MAX_ROWS), ..MessagesQuestion::default() })
}

impl Table {
    fn new(answer: &MessagesAnswer, queue: &QueueId, named: &[String], params: &Params, path: &str) -> Self {
        let has_matches = answer.messages.iter().any(|message| !message.matches.is_empty());
        let shows_value = answer.columns.is_empty() || !params.has("columns");
        Self {
            columns: answer.columns.iter().map(|name| (name.clone(), named.contains(name))).collect(),
            excerpt_heading: if has_matches { Some("Match") } else { shows_value.then_some("Value") },
            rows: answer.messages.iter().map(|message| row(message, answer.columns.len(), params, path)).collect(),
            has_checkboxes: false,
            has_exceptions: queue.is_consumer_group() && answer.messages.iter().any(application::has_exception),
            has_causes: !queue.is_consumer_group(),
            time_heading: if answer.messages.iter().any(|message| message.original_timestamp) {
                "Produced"
            } else {
                "First failed"
            },
        }
    }
}

fn row(message: &Message, columns: usize, params: &Params, path: &str) -> Row {
    let position = payload::position(message);
    let value = Part::value(message);
    Row {
        link: params.with("open", &position).url(path),
        position,
        key: Part::key(message).line(),
        state_label: state_label(message),
        cells: (0..columns).map(|index| cell(message.columns.get(index).and_then(Option::as_ref))).collect(),
        excerpt: if message.matches.is_empty() { value.line() } else { payload::matches(message) },
        error: value.decoded.and_then(|decoded| decoded.error.as_deref()).map(view::capitalize),
        source: message.first_source.as_ref().unwrap_or(&message.source).to_string(),
        cause: match message.cause {
            Cause::Rejected => "Rejected",
            Cause::DeliveryLimit => "Delivery limit",
            Cause::Other => "Other",
        },
        exception: application::exception_line(message),
        failed: view::utc_time(message.first_failed_at.as_ref().unwrap_or(&message.dead_lettered_at).0),
    }
}

/// Colors everything but plain strings, so that `null` cannot be mistaken for text.
fn cell(json: Option<&Content>) -> Code {
    let text = payload::cell(json);
    let is_plain_string = json.is_some_and(|json| json.bytes.starts_with(b"\"")) && !text.starts_with('"');
    if is_plain_string { Code::plain(&text) } else { Code::colored(&text) }
}

pub fn state_label(message: &Message) -> &'static str {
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
