//! Proposes conditions on each field, and finds the messages that meet them.

mod formats;
mod numbers;
mod text;

use super::columns::Columns;
use super::fields::{self, Cell, Field};
use super::relations::Relations;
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
    /// A known value in another case, or with whitespace around it.
    Spelling,
    Equals,
    Type,
    Presence,
    /// A number or a time that is written or sized unlike the others.
    Form,
    Differs,
    Threshold,
    Text,
    /// Text without the sequence of letters, digits and punctuation that the others have.
    Shape,
    Relation,
    Length,
    Size,
}

impl Kind {
    /// The share of its score that a condition keeps. It decides between near ties, except that a
    /// length must fit clearly better, because almost any real cause changes a length too.
    pub fn weight(self) -> f64 {
        match self {
            Self::Length => 0.8,
            Self::Size => 0.7,
            _ => 1.0 - 0.001 * f64::from(self as u8),
        }
    }

    pub fn is_length(self) -> bool {
        matches!(self, Self::Length | Self::Size)
    }

    /// Whether it comes from a [`Scale`].
    pub fn is_scaled(self) -> bool {
        self == Self::Threshold || self.is_length()
    }

    /// Whether it describes something that is wrong with a field, rather than one of its ordinary
    /// values.
    pub fn is_defect(self) -> bool {
        matches!(
            self,
            Self::Null | Self::Spelling | Self::Type | Self::Presence | Self::Form | Self::Shape
        )
    }

    /// Whether it describes a message's structure, which unlike its values rarely differs from one
    /// batch to the next.
    pub fn is_structural(self) -> bool {
        matches!(
            self,
            Self::Schema | Self::Null | Self::Type | Self::Presence
        )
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
    /// What the expression means, if that is not plain.
    pub note: Option<String>,
}

#[derive(Default)]
pub struct Conditions {
    pub fixed: Vec<Condition>,
    /// The best threshold depends on which messages are left to explain, so it is chosen later.
    pub scales: Vec<Scale>,
    /// How many conditions were considered. The more there are, the better the best one fits by
    /// chance.
    pub tests: usize,
    /// How many relations were considered. Relations are counted apart so that their number does
    /// not hide simpler conditions.
    pub relation_tests: usize,
    /// The path of each field, by number.
    pub paths: Vec<Path>,
    /// The fields that may be compared with other fields and between messages.
    pub columns: Columns,
}

impl Conditions {
    pub fn new(table: &Table<'_>) -> Self {
        let messages = || table.messages.iter();
        let schema_ids: Vec<_> = messages()
            .map(|message| {
                message
                    .value()
                    .schema_id
                    .map(SchemaId::to_value)
                    .unwrap_or_default()
            })
            .collect();
        let sizes: Vec<_> = messages().map(|message| message.size_value()).collect();
        let roots = vec![
            root(
                Root::Value,
                messages().map(|message| message.value().value.as_ref().ok()),
            ),
            root(Root::SchemaId, schema_ids.iter().map(Some)),
            root(
                Root::Headers,
                messages().map(|message| Some(message.headers())),
            ),
            root(
                Root::Key,
                messages().map(|message| message.key().value.as_ref().ok()),
            ),
            root(Root::Size, sizes.iter().map(Some)),
        ];
        let mut conditions = Self::default();
        if table.messages.is_empty() {
            return conditions;
        }
        let (failed, others, min_support) = (&table.failed, &table.others(), table.min_support());
        fields::visit(roots, min_support, |field| {
            let (path, number) = (field.path.to_string(), conditions.paths.len());
            conditions.paths.push(field.path.clone());
            Proposer {
                conditions: &mut conditions,
                field,
                path,
                number,
                failed,
                others,
                min_support,
            }
            .run();
        });
        let relations = Relations::new(&conditions.columns, table);
        conditions.fixed.extend(relations.conditions);
        conditions.relation_tests = relations.tests;
        conditions
    }

    /// Whether two conditions are on the same field, or one is on a part of the other's.
    pub fn are_nested(&self, a: &Condition, b: &Condition) -> bool {
        let (a, b) = (&self.paths[a.field], &self.paths[b.field]);
        // A tombstone has no schema either.
        let root = |path: &Path| {
            if path.root == Root::SchemaId {
                Root::Value
            } else {
                path.root
            }
        };
        let is_prefix = a.steps.iter().zip(&b.steps).all(|(a, b)| a == b);
        if a.root == b.root {
            is_prefix
        } else {
            root(a) == root(b) && a.steps == b.steps
        }
    }
}

fn root<'a>(root: Root, values: impl Iterator<Item = Option<&'a Value>>) -> Field<'a> {
    let cells = values
        .enumerate()
        .filter_map(|(row, value)| Some(Cell::new(row, value?)));
    Field {
        path: root.into(),
        cells: cells.collect(),
    }
}

/// Adds the conditions on one field.
struct Proposer<'p, 'a> {
    conditions: &'p mut Conditions,
    field: &'p Field<'a>,
    path: String,
    number: usize,
    failed: &'p Rows,
    others: &'p Rows,
    min_support: usize,
}

impl Proposer<'_, '_> {
    /// Every use of a field starts here, including relations, duplicates and hints.
    fn run(mut self) {
        match self.field.path.root {
            Root::Size => self.add_scales(self.path.clone(), Kind::Size, number),
            Root::SchemaId => {
                self.add_types();
                self.add_values(Kind::Schema);
            }
            _ => {
                self.add_types();
                self.add_contents();
            }
        }
    }

    /// Adds all that depends on more than the field's presence and type.
    fn add_contents(&mut self) {
        self.conditions
            .columns
            .add(self.field, self.number, self.failed.capacity());
        let is_enumeration = self.add_values(Kind::Equals);
        if self.has(|value| matches!(value, Value::Number(_))) {
            self.add_number_forms();
            self.add_scales(self.operand("number"), Kind::Threshold, number);
        }
        if self.has(|value| matches!(value, Value::String(_))) {
            self.add_misspellings();
            self.add_text(is_enumeration);
            // The spelling of a few fixed values says less than the values themselves.
            if !is_enumeration {
                self.add_formats();
                self.add_scales(
                    format!("({} | length)", self.operand("string")),
                    Kind::Length,
                    text_length,
                );
            }
        }
        if self.has(|value| matches!(value, Value::Array(_))) {
            self.add_scales(
                format!("({} | length)", self.operand("array")),
                Kind::Length,
                array_length,
            );
        }
    }

    /// Returns the path, restricted to a type if it has others too. In jq, null is less than any
    /// number and has length 0.
    fn operand(&self, type_name: &str) -> String {
        let path = &self.path;
        if self.has(|value| value.type_name() != type_name) {
            format!("({path} | {type_name}s)")
        } else {
            path.clone()
        }
    }

    /// Whether the failed messages are too few for findings, so that the conditions serve as hints.
    fn is_for_hints(&self) -> bool {
        self.min_support < MIN_SUPPORT
    }

    fn has(&self, is_wanted: impl Fn(&Value) -> bool) -> bool {
        self.field.cells.iter().any(|cell| is_wanted(cell.value))
    }

    fn rows(&self, matches: impl Fn(&Cell<'_>) -> bool) -> Rows {
        let cells = self.field.cells.iter().filter(|cell| matches(cell));
        Rows::new(self.failed.capacity(), cells.map(|cell| cell.row))
    }

    fn add(&mut self, kind: Kind, expression: String, rows: Rows) {
        self.add_with_note(kind, expression, None, rows);
    }

    fn add_with_note(&mut self, kind: Kind, expression: String, note: Option<String>, rows: Rows) {
        if rows.count() < self.min_support || rows.count() == rows.capacity() {
            return;
        }
        self.conditions.tests += 1;
        if rows.count_in(self.failed) >= self.min_support {
            self.conditions.fixed.push(Condition {
                expression,
                kind,
                field: self.number,
                rows,
                note,
            });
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
            self.add(
                Kind::Null,
                format!("{path} == null"),
                self.rows(|cell| *cell.value == Value::Null),
            );
            self.add(
                Kind::Presence,
                format!("{path} != null"),
                self.rows(|cell| *cell.value != Value::Null),
            );
            self.add_presence();
        }
        types.retain(|name| *name != "null");
        if types.len() < 2 {
            return;
        }
        for name in types {
            let is_type = |cell: &Cell<'_>| cell.value.type_name() == name;
            self.add(
                Kind::Type,
                format!("({path} | type) == \"{name}\""),
                self.rows(is_type),
            );
            self.add(
                Kind::Presence,
                format!("({path} | type) != \"{name}\""),
                self.rows(|cell| !is_type(cell)),
            );
        }
    }

    /// Distinguishes a missing field from an explicit null, if both occur.
    fn add_presence(&mut self) {
        let Some((Step::Field(name), steps)) = self.field.path.steps.split_last() else {
            return;
        };
        let missing = self.rows(|cell| cell.is_missing);
        if missing.count() == 0
            || self
                .rows(|cell| !cell.is_missing && *cell.value == Value::Null)
                .count()
                == 0
        {
            return;
        }
        let parent = Path {
            root: self.field.path.root,
            steps: steps.to_vec(),
        };
        let has = format!("{parent} | has({})", quote(name));
        self.add(Kind::Presence, format!("({has} | not)"), missing);
        self.add(
            Kind::Presence,
            format!("({has})"),
            self.rows(|cell| !cell.is_missing),
        );
    }

    /// Adds comparisons with common values, and returns whether the failed messages have only a few
    /// repeated ones.
    fn add_values(&mut self, kind: Kind) -> bool {
        let mut rows_by_value = HashMap::<&Value, Vec<usize>>::new();
        for cell in self
            .field
            .cells
            .iter()
            .filter(|cell| is_literal(cell.value))
        {
            rows_by_value.entry(cell.value).or_default().push(cell.row);
        }
        // A new value is a surprise only if the others have values, and none has one of its own.
        if self.is_for_hints() {
            let counts = rows_by_value.values().map(|rows| {
                rows.iter()
                    .filter(|row| self.others.contains(**row))
                    .count()
            });
            if counts
                .filter(|count| *count > 0)
                .min()
                .is_none_or(|count| count == 1)
            {
                return false;
            }
        }
        rows_by_value.retain(|_, rows| rows.len() >= self.min_support);
        let all_failed = self.failed.count();
        let all_others = self.others.count();
        let mut values = Vec::new();
        for (value, rows) in rows_by_value {
            let failed = rows
                .iter()
                .filter(|row| self.failed.contains(**row))
                .count();
            let others = rows.len() - failed;
            values.push((
                share(failed, all_failed) - share(others, all_others),
                value.to_json(),
                value,
                rows,
            ));
        }
        // The text breaks ties, so that the order of the hash map does not matter.
        values.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.cmp(&b.1)));

        let path = self.path.clone();
        // A value that is typical of the others gives the only inequality worth trying.
        if let Some((_, literal, value, rows)) = values.last()
            && rows
                .iter()
                .filter(|row| self.others.contains(**row))
                .count()
                * 4
                >= all_others
        {
            self.add(
                Kind::Differs,
                format!("{path} != {literal}"),
                self.rows(|cell| differs(cell.value, value)),
            );
        }
        self.conditions.tests += values.len().saturating_sub(MAX_VALUES_PER_FIELD);
        let mut covered = self.rows(|cell| cell.value.as_str().is_none());
        let is_few = values.len() <= MAX_VALUES_PER_FIELD;
        for (_, literal, _, rows) in values.into_iter().take(MAX_VALUES_PER_FIELD) {
            let rows = Rows::new(self.failed.capacity(), rows);
            covered = covered.or(&rows);
            self.add(kind, format!("{path} == {literal}"), rows);
        }
        is_few && self.rows(|_| true).without(&covered).count_in(self.failed) < self.min_support
    }

    fn add_scales(&mut self, operand: String, kind: Kind, measure: fn(&Value) -> Option<f64>) {
        let points: Vec<_> = self
            .field
            .cells
            .iter()
            .filter_map(|cell| Some((measure(cell.value)?, cell.row)))
            .collect();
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
        Value::Null | Value::Array(_) | Value::Object(_) | Value::Hidden(_) => false,
    }
}

/// Whether a filter can tell that the value is not the literal.
fn differs(value: &Value, literal: &Value) -> bool {
    if value.is_hidden() {
        value.type_() != literal.type_()
    } else {
        value != literal
    }
}

fn number(value: &Value) -> Option<f64> {
    if let Value::Number(number) = value {
        Some(number.to_f64())
    } else {
        None
    }
}

fn text_length(value: &Value) -> Option<f64> {
    Some(value.as_str()?.chars().count() as f64)
}

fn array_length(value: &Value) -> Option<f64> {
    if let Value::Array(items) = value {
        Some(items.len() as f64)
    } else {
        None
    }
}
