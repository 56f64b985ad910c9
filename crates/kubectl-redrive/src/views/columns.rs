//! Which payload fields a message list shows.

use crate::api::QueueView;
use redrive_api::DeadLetterFormat;
use redrive_payload::{Column, Filter};

/// Connect's JSON converter writes the data into this field, after a schema that is the same in every message.
pub const CONNECT_PAYLOAD: &str = ".payload";

/// Returns the columns of a list for which nothing names a field.
pub fn fallback(queue: &QueueView) -> Vec<String> {
    if queue.format() == Some(DeadLetterFormat::Connect) { vec![CONNECT_PAYLOAD.into()] } else { Vec::new() }
}

/// Returns the first fields that these filter expressions read.
pub fn named_by(expressions: &[String]) -> Vec<Column> {
    let filters: Vec<_> = expressions.iter().filter_map(|expression| Filter::parse(expression).ok()).collect();
    Column::for_filters(&filters)
}

/// Returns the expressions of the columns, without duplicates.
pub fn names<'a>(columns: impl IntoIterator<Item = &'a Column>) -> Vec<String> {
    let mut names = Vec::new();
    for name in columns.into_iter().map(|column| column.as_str().to_owned()) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}
