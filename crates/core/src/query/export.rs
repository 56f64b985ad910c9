//! Answers `spec.export`: whole messages, oldest first.
//!
//! The cursor, such as `0@120,1@7/0@900,1@41`, also holds the end offsets of the first page.
//! Otherwise the export of a queue that fills faster than it is read would never end.

use super::error::QueryError;
use super::ordered_scan::OrderedScan;
use super::page::Page;
use super::rows::Rows;
use super::snapshot::Snapshot;
use super::view::View;
use crate::api::dlq_query::{
    ExportAnswer, ExportQuestion, ExportedMessage, MAX_EXPORT_LIMIT, MessageAnswer, Order,
    Recipient,
};

/// A message whose JSON is no larger than this fits a page even if nothing compresses.
const MAX_MESSAGE_BYTES: usize = 160 << 10;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &ExportQuestion,
    recipient: &Recipient,
) -> Result<Page, QueryError> {
    let view = View::whole(&request.columns)?;
    let cursor = request
        .cursor
        .as_deref()
        .map(|cursor| cursor.split_once('/').ok_or(QueryError::InvalidCursor));
    let (position, ends) = cursor.transpose()?.unzip();
    let selection = request.selection.clone().unwrap_or_default();
    let mut scan = OrderedScan::start(snapshot, &selection, Order::Oldest, position).await?;
    if let Some(ends) = ends {
        scan.end_at(ends)?;
    }
    let ends = scan.ends();
    let limit = request.limit.unwrap_or(MAX_EXPORT_LIMIT) as usize;
    let rows = Rows::read(snapshot, scan, limit, None, |resolved, decoding| {
        exported(view.message(resolved, decoding)?, request)
    });
    let count_unconfirmed = async {
        if position.is_none() {
            snapshot.count_open().await.0
        } else {
            None
        }
    };
    let (rows, open) = tokio::join!(rows, count_unconfirmed);
    let unconfirmed = open.map_or(0, |open| open.unconfirmed);
    let page = rows?.page(recipient, |messages, position| ExportAnswer {
        messages,
        unsearchable: position.unsearchable,
        filters: position.filters.clone(),
        unconfirmed,
        states_unknown: snapshot.are_states_unknown(),
    })?;
    Ok(Page {
        cursor: page.cursor.map(|position| format!("{position}/{ends}")),
        ..page
    })
}

/// Leaves out what was not requested, because every byte counts toward the rate limit.
fn exported(
    mut answer: MessageAnswer,
    request: &ExportQuestion,
) -> Result<ExportedMessage, QueryError> {
    let message = &mut answer.message;
    if !request.raw {
        for (raw, decoded) in [
            (&mut message.key, &message.decoded_key),
            (&mut message.value, &message.decoded_value),
        ] {
            if let (Some(raw), Some(decoded)) = (raw, decoded)
                && decoded.error.is_none()
            {
                raw.bytes = Vec::new();
            }
        }
    }
    if !request.columns.is_empty() {
        if let Some(json) = message
            .decoded_value
            .as_mut()
            .and_then(|value| value.json.as_mut())
        {
            json.bytes = Vec::new();
        }
        if !request.raw {
            answer.headers.clear();
        }
    }
    if serde_json::to_vec(&answer)?.len() > MAX_MESSAGE_BYTES {
        return Ok(ExportedMessage::TooLarge {
            partition: answer.message.partition,
            offset: answer.message.offset,
        });
    }
    Ok(ExportedMessage::Whole(Box::new(answer)))
}
