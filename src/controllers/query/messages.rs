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
    let max_bytes = request.max_value_bytes.map_or(EXCERPT_BYTES, |max_bytes| max_bytes as usize);
    let limit =
        (request.limit.unwrap_or(DEFAULT_LIMIT) as usize).min(MAX_PAGE_EXCERPT_BYTES / (EXCERPT_BYTES + max_bytes));
    let replay = request.returned_from.as_deref().map(|name| snapshot.replay(name)).transpose()?;
    let mut scan = OrderedScan::start(snapshot, &selection(request)?, request.order, request.cursor.as_deref()).await?;
    let mut offsets = Vec::new();
    let mut positions = Vec::new();
    while offsets.len() < limit
        && let Some(dead_letter) = scan.next().await?
    {
        if replay.is_none_or(|(start, _)| snapshot.past_replays.may_have_returned_from(&dead_letter, &start.uid)) {
            offsets.push(snapshot.coordinates(dead_letter.partition, dead_letter.offset));
            positions.push(scan.position());
        }
    }
    let end = scan.position();
    let mut resolved = scan.scanner.resolve(&offsets, |record| excerpts(record, EXCERPT_BYTES, max_bytes)).await?;
    if let Some((_, replay)) = replay {
        returned::confirm(snapshot, &mut scan.scanner, replay, &mut resolved).await?;
    }
    let rows: Vec<_> = resolved
        .iter()
        .map(|message| message.as_ref().map(|message| row(snapshot, message, message.record.clone())))
        .collect();
    fit(Some(recipient), rows.len(), |count| {
        page(snapshot, &rows[..count], if count < rows.len() { &positions[count - 1] } else { &end })
    })
}

fn selection(request: &MessagesQuestion) -> Result<Selection, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    match (&request.contains, &selection.payload_contains) {
        (Some(_), Some(_)) => Err(QueryError::DuplicateSearch),
        (Some(_), None) => Ok(Selection { payload_contains: request.contains.clone(), ..selection }),
        (None, _) => Ok(selection),
    }
}

/// A row is `None` if retention deleted its dead letter after the scan, or if it turned out not to have returned.
fn page(snapshot: &Snapshot<'_>, rows: &[Option<Message>], position: &Position) -> Page<MessagesAnswer> {
    let messages = rows.iter().flatten().cloned().collect();
    position.page(MessagesAnswer {
        messages,
        unsearchable: position.unsearchable,
        uncertain: snapshot.uncertain(),
        open: None,
    })
}

/// Excerpts of the key and the value.
type Excerpts = (Option<Content>, Option<Content>);

pub fn excerpts(record: &Record, max_key_bytes: usize, max_value_bytes: usize) -> Excerpts {
    let excerpt = |bytes: Option<&[u8]>, max_bytes| bytes.map(|bytes| Content::excerpt(bytes, max_bytes));
    (excerpt(record.key.as_deref(), max_key_bytes), excerpt(record.value.as_deref(), max_value_bytes))
}

pub fn row<T>(snapshot: &Snapshot<'_>, resolved: &ResolvedMessage<T>, excerpts: Option<Excerpts>) -> Message {
    let ResolvedMessage { dead_letter, resolution, .. } = resolved;
    let (key, value) = excerpts.unwrap_or_default();
    Message {
        partition: dead_letter.partition,
        offset: dead_letter.offset,
        dead_lettered_at: time(dead_letter.timestamp),
        source: record_location(&dead_letter.source),
        first_source: None,
        first_failed_at: None,
        unconfirmed: None,
        cause: cause(dead_letter.cause),
        error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
        deliveries: dead_letter.deliveries,
        returns: if resolution.replaced { 0 } else { snapshot.past_replays.attempts(dead_letter) },
        state: state(snapshot, resolved),
        origin: match resolution.payload {
            PayloadSource::Original => Origin::Source,
            PayloadSource::Embedded => Origin::Copy,
            PayloadSource::Unavailable if resolved.is_read_denied => Origin::Forbidden,
            PayloadSource::Unavailable => Origin::Gone,
        },
        key,
        value,
    }
}

pub fn record_location(at: &Coordinates) -> RecordLocation {
    RecordLocation { topic: at.topic.clone(), partition: at.partition, offset: at.offset }
}

fn state<T>(snapshot: &Snapshot<'_>, resolved: &ResolvedMessage<T>) -> MessageState {
    if snapshot.past_replays.is_in_doubt(&resolved.dead_letter) {
        return MessageState::Uncertain;
    }
    match &resolved.earlier {
        Some(prior) if prior.dismissed => MessageState::Dismissed,
        Some(prior) if prior.uncertain => MessageState::Uncertain,
        Some(_) => MessageState::Replayed,
        None => MessageState::Open,
    }
}
