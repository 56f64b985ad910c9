//! Lists the paths that the messages share, each with the values that jq would yield for it.

use crate::Value;
use crate::filter::{Path, Root, Step};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// These limits bound time and memory. Shallow fields come first, so the deepest ones are left out.
const MAX_FIELDS: usize = 1000;
const MAX_CELLS: usize = 1_000_000;
const MAX_NAME_BYTES: usize = 100;
/// An object is a map if most of its keys each occur in less than this share of the objects.
const RARE_KEY_SHARE: f64 = 0.05;
/// The beginnings of the headers that replays and frameworks add to a message that has failed. They
/// are no cause of it.
const ADDED_HEADERS: [&str; 11] = [
    "redrive.",
    "__dlq.",
    "kafka_dlt-",
    "kafka_original-",
    "kafka_exception-",
    "retry_topic-",
    "x-original-",
    "x-exception-",
    "__connect.errors.",
    "__streams.errors.",
    "dead-letter-",
];

static NULL: Value = Value::Null;

/// One value of a field. A message has several if the path goes through an array.
#[derive(Clone, Copy)]
pub struct Cell<'a> {
    pub row: usize,
    pub value: &'a Value,
    /// The value is null only because the field is absent.
    pub is_missing: bool,
}

impl<'a> Cell<'a> {
    pub fn new(row: usize, value: &'a Value) -> Self {
        Self {
            row,
            value,
            is_missing: false,
        }
    }
}

pub struct Field<'a> {
    pub path: Path,
    /// In the order of their rows.
    pub cells: Vec<Cell<'a>>,
}

/// Visits the roots and the fields below them, breadth first. A field must occur `min_count` times.
pub fn visit<'a>(roots: Vec<Field<'a>>, min_count: usize, mut visitor: impl FnMut(&Field<'a>)) {
    let mut cells_left = MAX_CELLS;
    let mut fields_left = MAX_FIELDS;
    let mut queue = VecDeque::from(roots);
    while let Some(field) = queue.pop_front() {
        visitor(&field);
        for child in children(&field, min_count) {
            if fields_left == 0 || child.cells.len() > cells_left {
                break;
            }
            fields_left -= 1;
            cells_left -= child.cells.len();
            queue.push_back(child);
        }
    }
}

/// Yields the items and then the named fields, most common first. Each is built only when it is
/// needed.
fn children<'a, 'f>(
    parent: &'f Field<'a>,
    min_count: usize,
) -> impl Iterator<Item = Field<'a>> + 'f {
    // For each name, the indexes of the parent's cells that have it.
    let mut by_name = BTreeMap::<&str, Vec<(usize, &Value)>>::new();
    for (index, cell) in parent.cells.iter().enumerate() {
        if let Value::Object(object) = cell.value {
            object
                .iter()
                .for_each(|(name, value)| by_name.entry(name).or_default().push((index, value)));
        }
    }
    let is_rare = |count: &usize| (*count as f64) < RARE_KEY_SHARE * parent.cells.len() as f64;
    let counts = || by_name.values().map(Vec::len);
    let is_headers = parent.path.root == Root::Headers && parent.path.steps.is_empty();
    let is_map = !is_headers
        && by_name.len() > 20
        && counts().filter(is_rare).sum::<usize>() * 2 > counts().sum();

    let mut names = Vec::from_iter(by_name);
    names.retain(|(name, values)| values.len() >= min_count && name.len() <= MAX_NAME_BYTES);
    names.retain(|(name, _)| !(is_headers && is_added(name)));
    names.sort_by_key(|(_, values)| Reverse(values.len()));

    let has_items = is_map
        || parent
            .cells
            .iter()
            .any(|cell| matches!(cell.value, Value::Array(_)));
    let container = if has_items { Some(parent) } else { None };
    let named_fields = names
        .into_iter()
        .map(move |(name, values)| named(parent, name, &values));
    container.into_iter().map(items).chain(named_fields)
}

fn is_added(header: &str) -> bool {
    ADDED_HEADERS.iter().any(|prefix| {
        header
            .get(..prefix.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(prefix))
    })
}

fn named<'a>(parent: &Field<'a>, name: &str, values: &[(usize, &'a Value)]) -> Field<'a> {
    let mut found = vec![None; parent.cells.len()];
    // As in jq, the last of duplicate keys wins.
    for (index, value) in values {
        found[*index] = Some(*value);
    }
    let cells =
        parent
            .cells
            .iter()
            .zip(found)
            .filter_map(|(cell, found)| match (found, cell.value) {
                (Some(value), _) => Some(Cell::new(cell.row, value)),
                (None, Value::Object(_) | Value::Null) => Some(Cell {
                    row: cell.row,
                    value: &NULL,
                    is_missing: true,
                }),
                // In jq, indexing anything else is an error, which matches nothing.
                (None, _) => None,
            });
    Field {
        path: extend(&parent.path, Step::Field(name.into())),
        cells: cells.collect(),
    }
}

fn items<'a>(parent: &Field<'a>) -> Field<'a> {
    let mut cells = Vec::new();
    for cell in &parent.cells {
        match cell.value {
            Value::Array(items) => cells.extend(items.iter().map(|item| Cell::new(cell.row, item))),
            Value::Object(object) => {
                cells.extend(object.iter().map(|(_, item)| Cell::new(cell.row, item)))
            }
            _ => {}
        }
    }
    Field {
        path: extend(&parent.path, Step::Each),
        cells,
    }
}

fn extend(path: &Path, step: Step) -> Path {
    Path {
        root: path.root,
        steps: path.steps.iter().cloned().chain([step]).collect(),
    }
}
