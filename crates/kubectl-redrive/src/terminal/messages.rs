//! The `messages` command, which lists a queue's messages one per line.

use super::empty_columns::EmptyColumns;
use super::{Exit, Session, filter_notes, header_hint, hints};
use crate::api::QueueId;
use crate::args::{Filters, MessagesArgs};
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::application;
use crate::views::payload::{self, Part, position};
use crate::views::text::{self, age, number, shell_quote, without_unknown_times};
use jiff::Timestamp;
use redrive_api::dlq_query::{
    Decoded, GroupsQuestion, Message, MessageState, MessagesAnswer, MessagesQuestion, QueryPager,
};
use redrive_api::{DlqRef, Selection};
use serde_json::json;

const DEFAULT_LIMIT: i32 = 20;
/// Limits the lines about decoding below a list.
const MAX_PROBLEMS: usize = 5;

pub async fn list(session: &Session, args: &MessagesArgs) -> Result<Exit, Failure> {
    let now = Timestamp::now();
    let columns = args.columns.expressions()?;
    let has_columns = !columns.is_empty();
    let selection = Filters { limit: None, ..args.filters.clone() }.selection(now)?;
    let view = session.cluster.find_queue(&args.queue.name).await?;
    let queue = view.id();
    let selection = view.resolve(selection)?;
    let question = MessagesQuestion {
        selection: selection.clone(),
        limit: args.filters.limit.or(Some(DEFAULT_LIMIT)),
        columns,
        cursor: args.before.clone(),
        ..MessagesQuestion::default()
    };
    let (answer, before) = session.query(queue, question).await?;
    if has_columns && answer.columns.is_empty() {
        return Err(Failure::new("The installed Redrive is too old for --columns. Upgrade the operator and its CRDs."));
    }
    let shown = answer.messages.len() as u64;
    let is_complete = before.is_none() && args.before.is_none();
    let matching = if is_complete { Some(shown) } else { count(session, queue, selection.clone()).await? };
    let before = if matching == Some(shown) { None } else { before };
    let mut page = Page::new();
    match shown {
        0 if args.filters.include_replayed || args.filters.unconfirmed => page.text("No messages match."),
        0 if answer.uncertain.is_some() => page.text("No messages match, except any listed below."),
        0 => page.text("No open messages match. Add --include-replayed to show replayed and dismissed messages."),
        _ => page.table(table(&answer, queue, has_columns, now, session.printer.is_wide())),
    };
    if let Some(selection) = selection.as_ref().filter(|_| shown == 0 && is_complete && session.printer.is_text()) {
        page.colored(Tone::Warning, header_hint::find(&session.cluster, queue, selection).await.unwrap_or_default());
    }
    if let Some(before) = &before {
        let total = matching.map_or("shown".into(), |all| format!("of {} matching", number(all.cast_signed())));
        page.text(format!(
            "{} {total}. For older messages, add --before={}",
            number(shown.cast_signed()),
            shell_quote(before)
        ));
    }
    add_notes(&mut page, &answer);
    if !args.filters.include_replayed
        && !args.filters.unconfirmed
        && let Some(uncertain) = &answer.uncertain
    {
        hints::add_unconfirmed(&mut page, &session.cluster, queue, uncertain.count.cast_signed());
    }
    let data = json!({
        "items": without_unknown_times(json!(answer.messages)),
        "columns": answer.columns,
        "matching": matching,
        "before": before,
        "unsearchable": answer.unsearchable,
        "filters": answer.filters,
        "uncertain": answer.uncertain,
    });
    session.printer.print(&page, &data, answer.messages.iter().map(position))?;
    Ok(Exit::Success)
}

fn add_notes(page: &mut Page, answer: &MessagesAnswer) {
    if answer.messages.iter().any(|message| message.original_timestamp) {
        page.text(application::ORIGINAL_TIMESTAMPS);
    }
    add_decoding_problems(page, &answer.messages);
    if !answer.columns.is_empty() {
        add_empty_columns(page, answer);
    }
    filter_notes::add(page, answer.filters.as_ref());
    hints::add_unsearchable(page, answer.unsearchable);
}

/// Counts the matches if one query page is enough. Listing twenty messages should not wait for a scan of a million.
async fn count(session: &Session, queue: &DlqRef, selection: Option<Selection>) -> Result<Option<u64>, Failure> {
    let mut pager = QueryPager::new(queue.clone(), GroupsQuestion { selection, ..GroupsQuestion::default() });
    let has_more = session.cluster.query_page(&mut pager, |_| ()).await?;
    if has_more {
        return Ok(None);
    }
    Ok(pager.answer.map(|answer| answer.messages))
}

fn table(answer: &MessagesAnswer, queue: &QueueId, has_own_columns: bool, now: Timestamp, is_wide: bool) -> Table {
    let messages = &answer.messages;
    let state = Name("STATE").only_if(messages.iter().any(|message| message.state != MessageState::Open));
    // The user needs the first source to recognize a message that has a new dead letter.
    let from = if messages.iter().any(|message| message.first_source.is_some()) { Name("FROM") } else { Wide("FROM") };
    let has_exceptions = messages.iter().any(application::has_exception);
    let cause = if queue.is_consumer_group() { Text("EXCEPTION").only_if(has_exceptions) } else { Optional("CAUSE") };
    let columns = [Name("MESSAGE"), Optional("AGE"), cause, state, from, Text("KEY")];
    let row = |message: &Message| {
        [
            position(message),
            age(message.first_failed_at.as_ref().unwrap_or(&message.dead_lettered_at).0, now),
            if queue.is_consumer_group() {
                application::exception_line(message)
            } else {
                text::cause(message.cause).into()
            },
            state_label(message).into(),
            message.first_source.as_ref().unwrap_or(&message.source).to_string(),
            Part::key(message).line(),
        ]
    };
    let mut table = Table::new(columns, messages.iter().map(row), is_wide);
    add_payload_columns(&mut table, answer, has_own_columns);
    table
}

/// Adds the requested or filtered fields and what a search found. Unless the user chose the columns, the value follows if there
/// is room, because the fields that were filtered on often look the same in every row.
fn add_payload_columns(table: &mut Table, answer: &MessagesAnswer, has_own_columns: bool) {
    let messages = &answer.messages;
    for (index, title) in answer.columns.iter().enumerate() {
        let cell = |message: &Message| payload::cell(message.columns.get(index).and_then(Option::as_ref));
        table.add_column(Text(""), title, messages.iter().map(cell));
    }
    let has_matches = messages.iter().any(|message| !message.matches.is_empty());
    if has_matches {
        table.add_column(Text(""), "MATCH", messages.iter().map(payload::matches));
    }
    if !has_own_columns {
        let layout = if has_matches || !answer.columns.is_empty() { Optional("") } else { Text("") };
        table.add_column(layout, "VALUE", messages.iter().map(|message| Part::value(message).line()));
    }
}

fn add_empty_columns(page: &mut Page, answer: &MessagesAnswer) {
    let mut empty = EmptyColumns::default();
    answer.messages.iter().for_each(|message| empty.observe(message));
    empty.add_warnings(page, &answer.columns);
}

/// Says why keys or values are shown as bytes, and what is invisible in the others.
fn add_decoding_problems(page: &mut Page, messages: &[Message]) {
    let mut problems: Vec<(&str, String, Vec<String>)> = Vec::new();
    for message in messages {
        for (label, part) in [("Key", Part::key(message)), ("Value", Part::value(message))] {
            // Binary keys and values are common, and their hex digits speak for themselves.
            if part.decoded.is_some_and(is_plain_binary) {
                continue;
            }
            for warning in part.warnings() {
                match problems.iter().position(|(known_label, known, _)| (*known_label, known) == (label, &warning)) {
                    Some(index) => problems[index].2.push(position(message)),
                    None if problems.len() < MAX_PROBLEMS => problems.push((label, warning, vec![position(message)])),
                    None => {}
                }
            }
        }
    }
    for (label, warning, names) in problems {
        let others =
            if names.len() > 1 { format!(" and {} more", number(names.len() as i64 - 1)) } else { String::new() };
        page.colored(Tone::Warning, format!("{label} of {}{others}: {warning}", names[0]));
    }
}

fn is_plain_binary(decoded: &Decoded) -> bool {
    decoded.format == Decoded::BINARY && decoded.schema_id.is_none() && !decoded.schema_unavailable
}

fn state_label(message: &Message) -> &'static str {
    match message.state {
        MessageState::Open => "open",
        MessageState::Replayed => "replayed",
        MessageState::Dismissed => "dismissed",
        MessageState::Uncertain if message.unconfirmed.is_some() => "unconfirmed",
        MessageState::Uncertain => "uncertain",
    }
}
