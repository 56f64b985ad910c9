//! Answers `spec.messages`: a list of messages with an excerpt of each key and value.

use super::error::QueryError;
use super::ordered_scan::OrderedScan;
use super::page::Page;
use super::rows::Rows;
use super::snapshot::Snapshot;
use super::view::{View, parse_columns};
use super::{edit, history};
use crate::api::Selection;
use crate::api::dlq_query::{DEFAULT_LIMIT, Message, MessagesAnswer, MessagesQuestion, Recipient};
use crate::scan::select::Matcher;
use redrive_payload::Column;
use redrive_payload::edit::DiffLimits;

/// The excerpt size for a key, and the default for a value.
const EXCERPT_BYTES: usize = 200;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &MessagesQuestion,
    recipient: &Recipient,
) -> Result<Page, QueryError> {
    let selection = selection(request)?;
    let view = view(request, &selection)?;
    let replay = match &request.returned_from {
        Some(name) => Some(snapshot.replay(name).await?),
        None => None,
    };
    let editor = request
        .edit
        .as_ref()
        .map(|edit| snapshot.editor(edit))
        .transpose()?;
    let limits = if request.whole_diff {
        DiffLimits::WHOLE
    } else {
        DiffLimits::BRIEF
    };
    let rows = async {
        let scan = OrderedScan::start(
            snapshot,
            &selection,
            request.order,
            request.cursor.as_deref(),
        )
        .await?;
        let limit = request.limit.unwrap_or(DEFAULT_LIMIT) as usize;
        Rows::read(
            snapshot,
            scan,
            limit,
            replay.as_ref(),
            |resolved, decoding| {
                let edit = editor
                    .as_ref()
                    .map(|editor| edit::diff(editor, resolved, decoding, limits));
                let closed_by = history::closed_by(&snapshot.past, &resolved.message).map(Box::new);
                Ok(Message {
                    edit,
                    closed_by,
                    ..view.row(resolved, decoding)?
                })
            },
        )
        .await
    };
    let (rows, (open, uncertain)) = tokio::join!(rows, snapshot.count_open());
    let add_next_attempts = snapshot.next_attempts().await;
    rows?.page(recipient, |mut messages, position| {
        add_next_attempts(&mut messages);
        MessagesAnswer {
            messages,
            columns: view
                .columns
                .iter()
                .map(|column| column.as_str().into())
                .collect(),
            unsearchable: position.unsearchable,
            filters: position.filters.clone(),
            uncertain: uncertain.clone(),
            open: open.clone(),
            states_unknown: snapshot.are_states_unknown(),
        }
    })
}

pub fn selection(request: &MessagesQuestion) -> Result<Selection, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    match (&request.contains, &selection.payload_contains) {
        (Some(_), Some(_)) => Err(QueryError::DuplicateSearch),
        (Some(_), None) => Ok(Selection {
            payload_contains: request.contains.clone(),
            ..selection
        }),
        (None, _) => Ok(selection),
    }
}

fn view(request: &MessagesQuestion, selection: &Selection) -> Result<View, QueryError> {
    let matcher = Matcher::new(Some(selection))?;
    let mut columns = parse_columns(&request.columns)?;
    if columns.is_empty() {
        columns = Column::for_filters(matcher.filters());
    }
    Ok(View {
        columns,
        searches: matcher.searches().to_vec(),
        max_key_bytes: EXCERPT_BYTES,
        max_value_bytes: request
            .max_value_bytes
            .map_or(EXCERPT_BYTES, |max_bytes| max_bytes as usize),
    })
}
