//! Proposes conditions on each field, and finds the messages that meet them.

mod text;

use super::fields::{self, Cell, Field};
use super::rows::Rows;
use super::thresholds::Scale;
use super::{MIN_SUPPORT, Table, share};
use crate::filter::{Path, Root, Step};
use crate::{SchemaId, Value, quote};
use std::collections::HashMap;

/// Longer values would make a finding unreadable.
const MAX_LITERAL_BYTES: usize = 100;
const MAX_VALUES_PER_FIELD: usize = 20;
/// How many independent conditions the thresholds of one scale count as.
const TESTS_PER_SCALE: usize = 10;

/// The kinds of condition, simplest first. Of two that fit equally well, the simpler is reported.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Schema,
    Null,
    Equals,
    Type,
    Presence,
    Differs,
    Threshold,
    Text,
    Length,
}

impl Kind {
    /// The share of its score that a condition keeps. It decides between near ties, except that a length must fit clearly
    /// better, because almost any real cause changes a length too.
    pub fn weight(self) -> f64 {
        if self == Self::Length { 0.8 } else { 1.0 - 0.001 * f64::from(self as u8) }
    }

    /// Whether it describes a message's structure, which unlike its values rarely differs from one batch to the next.
    pub fn is_structural(self) -> bool {
        matches!(self, Self::Schema | Self::Null | Self::Type | Self::Presence)
    }
}

#[derive(Clone)]
pub struct Condition {
    /// A jq expression that can be joined to another with `and`.
    pub expression: String,
    pub kind: Kind,
    /// The number of its field. Shallow fields have lower numbers.
    pub field: usize,
    pub rows: Rows,
}

#[derive(Default)]
pub struct Conditions {
    pub fixed: Vec<Condition>,
    /// The best threshold depends on which messages are left to explain, so it is chosen later.
    pub scales: Vec<Scale>,
    /// How many conditions were considered. The more there are, the better the best one fits by chance.
    pub tests: usize,
}

impl Conditions {
    pub fn new(table: &Table<'_>) -> Self {
        let messages = || table.messages.iter();
        let schema_ids: Vec<_> =
            messages().map(|message| message.value().schema_id.map(SchemaId::to_value).unwrap_or_default()).collect();
        let sizes: Vec<_> = messages().map(|message| Value::from(message.size() as u64)).collect();
        let roots = vec![
            root(Root::SchemaId, schema_ids.iter().map(Some)),
            root(Root::Value, messages().map(|message| message.value().value.as_ref().ok())),
            root(Root::Headers, messages().map(|message| Some(message.headers()))),
            root(Root::Key, messages().map(|message| message.key().value.as_ref().ok())),
            root(Root::Size, sizes.iter().map(Some)),
        ];
        let mut conditions = Self::default();
        let mut number = 0;
        let others = table.others();
        fields::visit(roots, |field| {
            let path = field.path.to_string();
            Proposer { conditions: &mut conditions, field, path, number, failed: &table.failed, others: &others }.run();
            number += 1;
        });
        conditions
    }
}

fn root<'a>(root: Root, values: impl Iterator<Item = Option<&'a Value>>) -> Field<'a> {
    let cells = values.enumerate().filter_map(|(row, value)| Some(Cell::new(row, value?)));
    Field { path: root.into(), cells: cells.collect() }
}

/// Adds the conditions on one field.
struct Proposer<'a> {
    conditions: &'a mut Conditions,
    field: &'a Field<'a>,
    path: String,
    number: usize,
    failed: &'a Rows,
    others: &'a Rows,
}

impl<'a> Proposer<'a> {
    fn run(mut self) {
        match self.field.path.root {
            Root::Size => self.add_scales(self.path.clone(), Kind::Length, number),
            Root::SchemaId => {
                self.add_types();
                self.add_values(Kind::Schema);
            }
            _ => {
                self.add_types();
                let is_enumeration = self.add_values(Kind::Equals);
                if self.has(|value| matches!(value, Value::Number(_))) {
                    self.add_scales(self.path.clone(), Kind::Threshold, number);
                }
                // The spelling of a few fixed values says less than the values themselves.
                let has_free_text = !is_enumeration && self.has(|value| matches!(value, Value::String(_)));
                if has_free_text {
                    self.add_text();
                }
                if has_free_text || self.has(|value| matches!(value, Value::Array(_))) {
                    self.add_scales(format!("({} | length)", self.path), Kind::Length, length);
                }
            }
        }
    }

    fn has(&self, is_wanted: impl Fn(&Value) -> bool) -> bool {
        self.field.cells.iter().any(|cell| is_wanted(cell.value))
    }

    fn rows(&self, matches: impl Fn(&Cell<'_>) -> bool) -> Rows {
        let cells = self.field.cells.iter().filter(|cell| matches(cell));
        Rows::new(self.failed.capacity(), cells.map(|cell| cell.row))
    }

    fn add(&mut self, kind: Kind, expression: String, rows: Rows) {
        if rows.count() < MIN_SUPPORT || rows.count() == rows.capacity() {
            return;
        }
        self.conditions.tests += 1;
        if rows.count_in(self.failed) >= MIN_SUPPORT {
            self.conditions.fixed.push(Condition { expression, kind, field: self.number, rows });
        }
    }

    fn add_types(&mut self) {
        let path = self.path.clone();
        let mut types = Vec::new();
        for cell in &self.field.cells {
            if !types.contains(&cell.value.type_name()) {
                types.push(cell.value.type_name());
            }
        }
        if types.contains(&"null") {
            self.add(Kind::Null, format!("{path} == null"), self.rows(|cell| *cell.value == Value::Null));
            self.add(Kind::Presence, format!("{path} != null"), self.rows(|cell| *cell.value != Value::Null));
            self.add_presence();
        }
        types.retain(|name| *name != "null");
        if types.len() < 2 {
            return;
        }
        for name in types {
            let is_type = |cell: &Cell<'_>| cell.value.type_name() == name;
            self.add(Kind::Type, format!("({path} | type) == \"{name}\""), self.rows(is_type));
            self.add(Kind::Presence, format!("({path} | type) != \"{name}\""), self.rows(|cell| !is_type(cell)));
        }
    }

    /// Distinguishes a missing field from an explicit null, if both occur.
    fn add_presence(&mut self) {
        let Some((Step::Field(name), steps)) = self.field.path.steps.split_last() else { return };
        let missing = self.rows(|cell| cell.is_missing);
        if missing.count() == 0 || self.rows(|cell| !cell.is_missing && *cell.value == Value::Null).count() == 0 {
            return;
        }
        let parent = Path { root: self.field.path.root, steps: steps.to_vec() };
        let has = format!("{parent} | has({})", quote(name));
        self.add(Kind::Presence, format!("({has} | not)"), missing);
        self.add(Kind::Presence, format!("({has})"), self.rows(|cell| !cell.is_missing));
    }

    /// Adds comparisons with common values, and returns whether the failed messages have only a few repeated ones.
    fn add_values(&mut self, kind: Kind) -> bool {
        let mut rows_by_value = HashMap::<&Value, Vec<usize>>::new();
        for cell in self.field.cells.iter().filter(|cell| is_literal(cell.value)) {
            rows_by_value.entry(cell.value).or_default().push(cell.row);
        }
        rows_by_value.retain(|_, rows| rows.len() >= MIN_SUPPORT);
        let all_failed = self.failed.count();
        let all_others = self.others.count();
        let mut values = Vec::new();
        for (value, rows) in rows_by_value {
            let failed = rows.iter().filter(|row| self.failed.contains(**row)).count();
            let others = rows.len() - failed;
            values.push((share(failed, all_failed) - share(others, all_others), value.to_json(), value, rows));
        }
        // The text breaks ties, so that the order of the hash map does not matter.
        values.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1)));

        let path = self.path.clone();
        // A value that is typical of the others gives the only inequality worth trying.
        if let Some((_, literal, value, rows)) = values.last()
            && rows.iter().filter(|row| self.others.contains(**row)).count() * 4 >= all_others
        {
            self.add(Kind::Differs, format!("{path} != {literal}"), self.rows(|cell| cell.value != *value));
        }
        self.conditions.tests += values.len().saturating_sub(MAX_VALUES_PER_FIELD);
        let mut covered = self.rows(|cell| cell.value.as_str().is_none());
        let is_few = values.len() <= MAX_VALUES_PER_FIELD;
        for (_, literal, _, rows) in values.into_iter().take(MAX_VALUES_PER_FIELD) {
            let rows = Rows::new(self.failed.capacity(), rows);
            covered = covered.or(&rows);
            self.add(kind, format!("{path} == {literal}"), rows);
        }
        is_few && self.rows(|_| true).without(&covered).count_in(self.failed) < MIN_SUPPORT
    }

    fn add_scales(&mut self, operand: String, kind: Kind, measure: fn(&Value) -> Option<f64>) {
        let points: Vec<_> =
            self.field.cells.iter().filter_map(|cell| Some((measure(cell.value)?, cell.row))).collect();
        for scale in Scale::both_directions(&operand, kind, self.number, &points) {
            self.conditions.tests += TESTS_PER_SCALE;
            self.conditions.scales.push(scale);
        }
    }
}

fn is_literal(value: &Value) -> bool {
    match value {
        Value::Bool(_) => true,
        Value::Number(number) => number.as_str().len() <= MAX_LITERAL_BYTES,
        Value::String(text) => text.len() <= MAX_LITERAL_BYTES,
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    }
}

/// In jq, null and booleans sort below every number, and the other types above.
fn number(value: &Value) -> Option<f64> {
    Some(match value {
        Value::Null | Value::Bool(_) => f64::NEG_INFINITY,
        Value::Number(number) => number.to_f64(),
        Value::String(_) | Value::Array(_) | Value::Object(_) => f64::INFINITY,
    })
}

/// Computes jq's `length`.
fn length(value: &Value) -> Option<f64> {
    match value {
        Value::Null => Some(0.0),
        Value::Bool(_) => None,
        Value::Number(number) => Some(number.to_f64().abs()),
        Value::String(text) => Some(text.chars().count() as f64),
        Value::Array(items) => Some(items.len() as f64),
        Value::Object(object) => Some(object.len() as f64),
    }
}
