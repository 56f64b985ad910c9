//! The messages of a queue, a line each.

use super::{Exit, Session};
use crate::api::Cluster;
use crate::args::{Filters, Messages};
use crate::failure::Failure;
use crate::format::terminal::{Column::*, Page, Table, Tone};
use crate::format::text::{self, age, counted, number, quoted};
use crate::format::{payload, uncertain};
use jiff::Timestamp;
use redrive_api::Selection;
use redrive_api::dlq_query::{
    Asking, Content, GroupsQuestion, Message, MessageState, MessagesQuestion, Origin, Uncertain,
};
use serde_json::json;

const SHOWN: i32 = 20;

pub async fn list(session: &Session, asked: &Messages) -> Result<Exit, Failure> {
    let (queue, now) = (&asked.queue.name, Timestamp::now());
    let selection = Filters { limit: None, ..asked.filters.clone() }.selection(now)?;
    session.cluster.queue(queue).await?;
    let question = MessagesQuestion {
        selection: selection.clone(),
        limit: asked.filters.limit.or(Some(SHOWN)),
        cursor: asked.before.clone(),
        ..MessagesQuestion::default()
    };
    let (answer, before) = session.ask(queue, question).await?;
    let shown = answer.messages.len() as u64;
    let is_whole = before.is_none() && asked.before.is_none();
    let matching = if is_whole { Some(shown) } else { count(session, queue, selection).await? };
    let before = before.filter(|_| matching != Some(shown));
    let mut page = Page::new();
    match shown {
        0 if asked.filters.include_replayed => page.text("No message matches."),
        0 if answer.uncertain.is_some() => page.text("No message matches, apart from any named below."),
        0 => page.text("No open message matches. --include-replayed also shows those that were handled."),
        _ => page.table(table(&answer.messages, now, session.printer.is_wide())),
    };
    if let Some(before) = &before {
        let of = matching.map_or("shown".into(), |all| format!("of {} that match", number(all.cast_signed())));
        page.text(format!("{} {of}. Older ones: add --before={}", number(shown.cast_signed()), quoted(before)));
    }
    if answer.unsearchable > 0 {
        let unseen = counted(answer.unsearchable.cast_signed(), "message");
        page.toned(Tone::Warning, format!("{unseen} could not be searched: the original can't be read any more."));
    }
    if let Some(uncertain) = answer.uncertain.as_ref().filter(|_| !asked.filters.include_replayed) {
        warn_of_uncertain(&mut page, &session.cluster, queue, uncertain);
    }
    let data = json!({
        "items": answer.messages,
        "matching": matching,
        "before": before,
        "unsearchable": answer.unsearchable,
        "uncertain": answer.uncertain,
    });
    session.printer.print(&page, &data, answer.messages.iter().map(name))?;
    Ok(Exit::Good)
}

pub fn warn_of_uncertain(page: &mut Page, cluster: &Cluster, queue: &str, uncertain: &Uncertain) {
    let replay =
        cluster.command(&format!("replay {queue} --include-replayed --message {}", uncertain::letters(uncertain)));
    let more = if uncertain.offsets_complete { "" } else { "\nThose are the first. Look again for the others." };
    page.gap().toned(Tone::Warning, uncertain::warning(uncertain));
    page.text(format!("Once the group has caught up, send those that were not done:\n  {replay}{more}"));
}

/// How many match, if one page tells. The first twenty are not to wait for a search through a million.
async fn count(session: &Session, queue: &str, selection: Option<Selection>) -> Result<Option<u64>, Failure> {
    let mut asking = Asking::new(queue, GroupsQuestion { selection, ..GroupsQuestion::default() });
    let has_more = session.cluster.page(&mut asking, |_| ()).await?;
    Ok(asking.answer.filter(|_| !has_more).map(|answer| answer.messages))
}

fn table(messages: &[Message], now: Timestamp, is_wide: bool) -> Table {
    let state = Name("STATE").only_if(messages.iter().any(|message| message.state != MessageState::Open));
    let columns = [Name("MESSAGE"), Spare("AGE"), Spare("CAUSE"), state, Wide("FROM"), Text("KEY"), Text("VALUE")];
    let row = |message: &Message| {
        [
            name(message),
            age(message.dead_lettered_at.0, now),
            text::cause(message.cause).into(),
            format!("{:?}", message.state).to_lowercase(),
            message.source.to_string(),
            line(message.key.as_ref(), message.origin),
            line(message.value.as_ref(), message.origin),
        ]
    };
    Table::new(columns, messages.iter().map(row), is_wide)
}

pub fn name(message: &Message) -> String {
    format!("{}@{}", message.partition, message.offset)
}

pub fn line(content: Option<&Content>, origin: Origin) -> String {
    match (content, origin) {
        (Some(content), _) if content.size == 0 => "(empty)".into(),
        (Some(content), _) => payload::line(&content.bytes, content.is_cut()),
        (None, Origin::Source | Origin::Copy) => "(null)".into(),
        (None, Origin::Gone) => "(gone)".into(),
        (None, Origin::Forbidden) => "(unreadable)".into(),
    }
}
