//! The `messages` command, which lists a queue's messages one per line.

use super::{Exit, Session, hints};
use crate::args::{Filters, MessagesArgs};
use crate::failure::Failure;
use crate::format::payload::Part;
use crate::format::terminal::{Column::*, Page, Table, Tone};
use crate::format::text::{self, age, number, plural, shell_quote};
use jiff::Timestamp;
use redrive_api::Selection;
use redrive_api::dlq_query::{GroupsQuestion, Message, MessageState, MessagesQuestion, QueryPager};
use serde_json::json;

const DEFAULT_LIMIT: i32 = 20;

pub async fn list(session: &Session, args: &MessagesArgs) -> Result<Exit, Failure> {
    let queue = &args.queue.name;
    let now = Timestamp::now();
    let selection = Filters { limit: None, ..args.filters.clone() }.selection(now)?;
    let selection = session.cluster.queue(queue).await?.resolve(selection)?;
    let question = MessagesQuestion {
        selection: selection.clone(),
        limit: args.filters.limit.or(Some(DEFAULT_LIMIT)),
        cursor: args.before.clone(),
        ..MessagesQuestion::default()
    };
    let (answer, before) = session.query(queue, question).await?;
    let shown = answer.messages.len() as u64;
    let is_complete = before.is_none() && args.before.is_none();
    let matching = if is_complete { Some(shown) } else { count(session, queue, selection).await? };
    let before = if matching == Some(shown) { None } else { before };
    let mut page = Page::new();
    match shown {
        0 if args.filters.include_replayed || args.filters.unconfirmed => page.text("No messages match."),
        0 if answer.uncertain.is_some() => page.text("No messages match, except any listed below."),
        0 => page.text("No open messages match. Add --include-replayed to show replayed and dismissed messages."),
        _ => page.table(table(&answer.messages, now, session.printer.is_wide())),
    };
    if let Some(before) = &before {
        let total = matching.map_or("shown".into(), |all| format!("of {} matching", number(all.cast_signed())));
        page.text(format!(
            "{} {total}. For older messages, add --before={}",
            number(shown.cast_signed()),
            shell_quote(before)
        ));
    }
    if answer.unsearchable > 0 {
        let unsearchable = plural(answer.unsearchable.cast_signed(), "message");
        page.colored(
            Tone::Warning,
            format!("{unsearchable} could not be searched: the original records are no longer readable."),
        );
    }
    if !args.filters.include_replayed
        && !args.filters.unconfirmed
        && let Some(uncertain) = &answer.uncertain
    {
        hints::add_unconfirmed(&mut page, &session.cluster, queue, uncertain.count.cast_signed());
    }
    let data = json!({
        "items": answer.messages,
        "matching": matching,
        "before": before,
        "unsearchable": answer.unsearchable,
        "uncertain": answer.uncertain,
    });
    session.printer.print(&page, &data, answer.messages.iter().map(name))?;
    Ok(Exit::Success)
}

/// Counts the matches if one query page is enough. Listing twenty messages should not wait for a scan of a million.
async fn count(session: &Session, queue: &str, selection: Option<Selection>) -> Result<Option<u64>, Failure> {
    let mut pager = QueryPager::new(queue, GroupsQuestion { selection, ..GroupsQuestion::default() });
    let has_more = session.cluster.query_page(&mut pager, |_| ()).await?;
    if has_more {
        return Ok(None);
    }
    Ok(pager.answer.map(|answer| answer.messages))
}

fn table(messages: &[Message], now: Timestamp, is_wide: bool) -> Table {
    let state = Name("STATE").only_if(messages.iter().any(|message| message.state != MessageState::Open));
    // The user needs the first source to recognize a message that has a new dead letter.
    let from = if messages.iter().any(|message| message.first_source.is_some()) { Name("FROM") } else { Wide("FROM") };
    let columns = [Name("MESSAGE"), Optional("AGE"), Optional("CAUSE"), state, from, Text("KEY"), Text("VALUE")];
    let row = |message: &Message| {
        [
            name(message),
            age(message.first_failed_at.as_ref().unwrap_or(&message.dead_lettered_at).0, now),
            text::cause(message.cause).into(),
            state_label(message).into(),
            message.first_source.as_ref().unwrap_or(&message.source).to_string(),
            Part::key(message).line(),
            Part::value(message).line(),
        ]
    };
    Table::new(columns, messages.iter().map(row), is_wide)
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

pub fn name(message: &Message) -> String {
    format!("{}@{}", message.partition, message.offset)
}
