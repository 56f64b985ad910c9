//! Answers `spec.messages`: a list of messages with an excerpt of each key and value.

use super::error::QueryError;
use super::ordered_scan::{OrderedScan, Position};
use super::page::{Page, fit};
use super::snapshot::Snapshot;
use super::{returned, time};
use crate::api::dlq_query::{
    Content, DEFAULT_LIMIT, Message, MessageState, MessagesAnswer, MessagesQuestion, Origin, Recipient, RecordLocation,
};
use crate::api::{MAX_QUOTED_CHARS, Selection, clip};
use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::scan::message::State;
use crate::scan::resolve::PayloadSource;
use crate::scan::scanner::incremental::ResolvedMessage;
use crate::scan::select::cause;

/// The excerpt size for a key, and the default for a value.
const EXCERPT_BYTES: usize = 200;
/// Limits the memory for all excerpts of a page.
const MAX_PAGE_EXCERPT_BYTES: usize = 2 << 20;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &MessagesQuestion,
    recipient: &Recipient,
) -> Result<Page, QueryError> {
    let (listed, (open, uncertain)) = tokio::join!(list(snapshot, request), snapshot.count_open());
    let (rows, end) = listed?;
    fit(Some(recipient), rows.len(), |count| {
        let position = if count < rows.len() { &rows[count - 1].1 } else { &end };
        let messages = rows[..count].iter().filter_map(|(row, _)| row.clone()).collect();
        position.page(MessagesAnswer {
            messages,
            columns: Vec::new(),
            unsearchable: position.unsearchable,
            uncertain: uncertain.clone(),
            open: open.clone(),
        })
    })
}

/// A message and the scan's position after it. The message is `None` if retention deleted its dead letter after the scan, or if it
/// turned out not to have returned.
type Row = (Option<Message>, Position);

async fn list(snapshot: &Snapshot<'_>, request: &MessagesQuestion) -> Result<(Vec<Row>, Position), QueryError> {
    let max_bytes = request.max_value_bytes.map_or(EXCERPT_BYTES, |max_bytes| max_bytes as usize);
    let limit =
        (request.limit.unwrap_or(DEFAULT_LIMIT) as usize).min(MAX_PAGE_EXCERPT_BYTES / (EXCERPT_BYTES + max_bytes));
    let replay = request.returned_from.as_deref().map(|name| snapshot.replay(name)).transpose()?;
    let mut scan = OrderedScan::start(snapshot, &selection(request)?, request.order, request.cursor.as_deref()).await?;
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    while offsets.len() < limit
        && let Some(message) = scan.next().await?
    {
        if replay.is_none_or(|(start, _)| scan.scanner.rules().may_have_returned_from(&message, &start.uid)) {
            offsets.push(snapshot.coordinates(message.dead_letter.partition, message.dead_letter.offset));
            positions.push(scan.position());
        }
    }
    let end = scan.position();
    let mut resolved = scan.scanner.resolve(&offsets, |record| excerpts(record, EXCERPT_BYTES, max_bytes)).await?;
    if let Some((_, replay)) = replay {
        returned::confirm(snapshot, &mut scan.scanner, replay, &mut resolved).await?;
    }
    let rows = resolved.iter().map(|message| message.as_ref().map(|message| row(message, message.record.clone())));
    Ok((rows.zip(positions).collect(), end))
}

fn selection(request: &MessagesQuestion) -> Result<Selection, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    match (&request.contains, &selection.payload_contains) {
        (Some(_), Some(_)) => Err(QueryError::DuplicateSearch),
        (Some(_), None) => Ok(Selection { payload_contains: request.contains.clone(), ..selection }),
        (None, _) => Ok(selection),
    }
}

/// Excerpts of the key and the value.
type Excerpts = (Option<Content>, Option<Content>);

pub fn excerpts(record: &Record, max_key_bytes: usize, max_value_bytes: usize) -> Excerpts {
    let excerpt = |bytes: Option<&[u8]>, max_bytes| bytes.map(|bytes| Content::excerpt(bytes, max_bytes));
    (excerpt(record.key.as_deref(), max_key_bytes), excerpt(record.value.as_deref(), max_value_bytes))
}

pub fn row<T>(resolved: &ResolvedMessage<T>, excerpts: Option<Excerpts>) -> Message {
    let message = &resolved.message;
    let dead_letter = &message.dead_letter;
    let replayed = message.replayed.as_ref();
    let (key, value) = excerpts.unwrap_or_default();
    Message {
        partition: dead_letter.partition,
        offset: dead_letter.offset,
        dead_lettered_at: time(dead_letter.timestamp),
        source: record_location(&dead_letter.source),
        first_source: replayed.map(|replayed| record_location(&replayed.origin.at)),
        first_failed_at: replayed.and_then(|replayed| replayed.first_failed_at).map(time),
        cause: cause(dead_letter.cause),
        error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
        deliveries: dead_letter.deliveries,
        returns: message.returns(),
        state: state(message.state),
        unconfirmed: if let State::Unconfirmed(cause) = message.state { Some(cause) } else { None },
        origin: match message.resolution.payload {
            PayloadSource::Original => Origin::Source,
            PayloadSource::Embedded => Origin::Copy,
            PayloadSource::Unavailable if resolved.is_read_denied => Origin::Forbidden,
            PayloadSource::Unavailable => Origin::Gone,
        },
        key,
        value,
        decoded_key: None,
        decoded_value: None,
        columns: Vec::new(),
        matches: Vec::new(),
    }
}

pub fn record_location(at: &Coordinates) -> RecordLocation {
    RecordLocation { topic: at.topic.clone(), partition: at.partition, offset: at.offset }
}

fn state(state: State) -> MessageState {
    match state {
        State::Pending | State::Lost => MessageState::Open,
        State::InDoubt | State::Unconfirmed(_) => MessageState::Uncertain,
        State::Sent | State::Duplicate => MessageState::Replayed,
        // The API has no state for an offset without a record, which needs no more attention than a dismissed message.
        State::Dismissed | State::NotAMessage => MessageState::Dismissed,
    }
}
