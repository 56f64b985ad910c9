//! Which payload fields a message list shows. No I/O.

use super::params::Params;
use super::view;
use crate::failure::Failure;
use redrive_payload::{Column, Filter};

/// More do not fit a screen.
const MAX_CHOSEN: usize = 12;

/// Returns the columns in the `columns` parameters.
pub fn chosen(params: &Params) -> Result<Vec<Column>, Failure> {
    let mut columns = Vec::new();
    for list in params.all("columns") {
        let invalid = |error| Failure::new(format!("Invalid columns. {}", view::sentence(&format!("{error}"))));
        columns.extend(Column::parse_list(&list).map_err(invalid)?);
    }
    if columns.len() > MAX_CHOSEN {
        return Err(Failure::new(format!("The list has room for {MAX_CHOSEN} columns. Choose fewer.")));
    }
    Ok(columns)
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
