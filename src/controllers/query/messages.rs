//! `spec.messages`: a list, with the beginning of each key and value.

use super::error::QueryError;
use super::page::{Page, fit};
use super::queue::Queue;
use super::scan::{Position, Scan};
use super::{returned, time};
use crate::api::dlq_query::{
    Content, DEFAULT_LIMIT, Message, MessageState, MessagesAnswer, MessagesQuestion, Origin, Place, Recipient,
};
use crate::api::{CLIPPED_MESSAGE, Selection, clip};
use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::scan::resolve::Payload;
use crate::scan::scanner::incremental::Opened;
use crate::scan::select::cause;

/// Bytes of a key, and by default of a value.
const EXCERPT: usize = 200;
/// Bytes of all excerpts that are held for a page.
const EXCERPTS: usize = 2 << 20;

pub async fn answer(queue: &Queue<'_>, asked: &MessagesQuestion, to: &Recipient) -> Result<Page, QueryError> {
    let most = asked.max_value_bytes.map_or(EXCERPT, |most| most as usize);
    let limit = (asked.limit.unwrap_or(DEFAULT_LIMIT) as usize).min(EXCERPTS / (EXCERPT + most));
    let replay = asked.returned_from.as_deref().map(|name| queue.replay(name)).transpose()?;
    let mut scan = Scan::begin(queue, &selection(asked)?, asked.order, asked.cursor.as_deref()).await?;
    let (mut places, mut positions) = (Vec::new(), Vec::new());
    while places.len() < limit
        && let Some(letter) = scan.next().await?
    {
        if replay.is_none_or(|(start, _)| queue.past.may_have_come_back(&letter, &start.uid)) {
            places.push(queue.place(letter.partition, letter.offset));
            positions.push(scan.position());
        }
    }
    let end = scan.position();
    let mut opened = scan.pass.open(&places, |record| excerpts(record, EXCERPT, most)).await?;
    if let Some((_, replay)) = replay {
        returned::confirm(queue, &mut scan.pass, replay, &mut opened).await?;
    }
    let rows: Vec<_> = opened.iter().map(|one| one.as_ref().map(|one| row(queue, one, one.record.clone()))).collect();
    fit(Some(to), rows.len(), |count| {
        page(queue, &rows[..count], if count < rows.len() { &positions[count - 1] } else { &end })
    })
}

fn selection(asked: &MessagesQuestion) -> Result<Selection, QueryError> {
    let selection = asked.selection.clone().unwrap_or_default();
    match (&asked.contains, &selection.payload_contains) {
        (Some(_), Some(_)) => Err(QueryError::SearchTwice),
        (Some(_), None) => Ok(Selection { payload_contains: asked.contains.clone(), ..selection }),
        (None, _) => Ok(selection),
    }
}

/// A row is missing where retention took its dead letter since the scan, or where it has not come back after all.
fn page(queue: &Queue<'_>, rows: &[Option<Message>], at: &Position) -> Page<MessagesAnswer> {
    let messages = rows.iter().flatten().cloned().collect();
    at.page(MessagesAnswer { messages, unsearchable: at.unsearchable, uncertain: queue.uncertain() })
}

/// Of key and value.
type Excerpts = (Option<Content>, Option<Content>);

pub fn excerpts(record: &Record, key: usize, value: usize) -> Excerpts {
    let cut = |bytes: Option<&[u8]>, most| bytes.map(|bytes| Content::excerpt(bytes, most));
    (cut(record.key.as_deref(), key), cut(record.value.as_deref(), value))
}

pub fn row<T>(queue: &Queue<'_>, opened: &Opened<T>, excerpts: Option<Excerpts>) -> Message {
    let (Opened { letter, found, .. }, (key, value)) = (opened, excerpts.unwrap_or_default());
    Message {
        partition: letter.partition,
        offset: letter.offset,
        dead_lettered_at: time(letter.timestamp),
        source: place(&letter.source),
        cause: cause(letter.cause),
        error: clip(&letter.message, CLIPPED_MESSAGE),
        deliveries: letter.deliveries,
        returns: if found.replaced { 0 } else { queue.past.attempts(letter) },
        state: state(queue, opened),
        origin: match found.payload {
            Payload::Original => Origin::Source,
            Payload::Copy => Origin::Copy,
            Payload::Unavailable if opened.is_closed => Origin::Forbidden,
            Payload::Unavailable => Origin::Gone,
        },
        key,
        value,
    }
}

pub fn place(at: &Coordinates) -> Place {
    Place { topic: at.topic.clone(), partition: at.partition, offset: at.offset }
}

fn state<T>(queue: &Queue<'_>, opened: &Opened<T>) -> MessageState {
    match &opened.earlier {
        _ if queue.past.is_in_doubt(&opened.letter) => MessageState::Uncertain,
        Some(earlier) if earlier.dismissed => MessageState::Dismissed,
        Some(earlier) if earlier.uncertain => MessageState::Uncertain,
        Some(_) => MessageState::Replayed,
        None => MessageState::Open,
    }
}
