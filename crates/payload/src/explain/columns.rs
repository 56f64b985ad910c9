//! A field's values as floats, so that many fields and messages can be compared cheaply.

use super::fields::Field;
use crate::Value;
use crate::filter::{Path, Root, Step};
use jiff::Timestamp;
use jiff::civil::Date;
use std::hash::{DefaultHasher, Hash, Hasher};

/// A longer text is neither an ID nor worth comparing.
const MAX_TEXT_BYTES: usize = 200;
/// A float does not hold a longer number exactly.
const MAX_EXACT_BYTES: usize = 15;

/// Only columns of the same domain are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Domain {
    Number,
    Time,
    Date,
    /// The floats are hashes, which have no order.
    Text,
    /// Integers that a float would round. They are hashed too.
    LongInteger,
}

impl Domain {
    fn of(value: &Value) -> Option<Self> {
        [
            Self::LongInteger,
            Self::Number,
            Self::Time,
            Self::Date,
            Self::Text,
        ]
        .into_iter()
        .find(|domain| {
            let is_short =
                matches!(value, Value::Number(number) if number.as_str().len() <= MAX_EXACT_BYTES);
            !(is_short && *domain == Self::LongInteger) && domain.measure(value).is_some()
        })
    }

    pub fn is_ordered(self) -> bool {
        !matches!(self, Self::Text | Self::LongInteger)
    }

    fn measure(self, value: &Value) -> Option<f64> {
        match (self, value) {
            (Self::Number, Value::Number(number)) => Some(number.to_f64()),
            (Self::LongInteger, Value::Number(number)) => number.to_i64().map(hash),
            (Self::Time, Value::String(text)) => {
                Some(text.parse::<Timestamp>().ok()?.as_microsecond() as f64)
            }
            (Self::Date, Value::String(text)) if text.len() == "2026-01-31".len() => Some(
                text.parse::<Date>()
                    .ok()?
                    .duration_since(Date::ZERO)
                    .as_secs_f64(),
            ),
            (Self::Text, Value::String(text)) if text.len() <= MAX_TEXT_BYTES => Some(hash(text)),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub struct Column {
    /// A jq expression that yields the value, and nothing for a message that has none.
    pub operand: String,
    /// The number of its field.
    pub field: usize,
    pub domain: Domain,
    /// The value of each row, or NaN.
    pub values: Vec<f64>,
    /// Whether some numbers have as many digits as the rounding errors of a producer's floats.
    pub is_rounded: bool,
}

/// A number in each item of an array.
pub struct Items {
    array: Path,
    /// The path within an item.
    item: Path,
    field: usize,
    /// Rows and values.
    cells: Vec<(usize, f64)>,
    is_rounded: bool,
}

#[derive(Default)]
pub struct Columns {
    /// The fields that a message has at most once.
    pub scalars: Vec<Column>,
    items: Vec<Items>,
}

impl Columns {
    /// These limits bound the time of comparing every pair. Shallow fields come first.
    const MAX_SCALARS: usize = 64;
    const MAX_ITEMS: usize = 6;

    pub fn add(&mut self, field: &Field<'_>, number: usize, rows: usize) {
        // The others come last, and show what the field should hold.
        let Some(domain) = field
            .cells
            .iter()
            .rev()
            .find_map(|cell| Domain::of(cell.value))
        else {
            return;
        };
        let cells = field
            .cells
            .iter()
            .map(|cell| (cell.row, domain.measure(cell.value).unwrap_or(f64::NAN)));
        let is_rounded = field
            .cells
            .iter()
            .any(|cell| matches!(cell.value, Value::Number(number) if number.as_str().len() > MAX_EXACT_BYTES));
        let steps: Vec<_> = field.path.steps.split(|step| *step == Step::Each).collect();
        match steps[..] {
            [_] if self.scalars.len() < Self::MAX_SCALARS => {
                let mut values = vec![f64::NAN; rows];
                cells.for_each(|(row, value)| values[row] = value);
                let path = &field.path;
                let operand = match domain {
                    Domain::Time => format!("({path} | fromdateiso8601)"),
                    _ if !values.iter().any(|value| value.is_nan()) => path.to_string(),
                    Domain::Number | Domain::LongInteger => format!("({path} | numbers)"),
                    Domain::Date | Domain::Text => format!("({path} | strings)"),
                };
                self.scalars.push(Column {
                    operand,
                    field: number,
                    domain,
                    values,
                    is_rounded,
                });
            }
            [array, item] if domain == Domain::Number && self.items.len() < Self::MAX_ITEMS => {
                self.items.push(Items {
                    array: Path {
                        root: field.path.root,
                        steps: array.to_vec(),
                    },
                    item: Path {
                        root: Root::Value,
                        steps: item.to_vec(),
                    },
                    field: number,
                    cells: cells.collect(),
                    is_rounded,
                })
            }
            _ => {}
        }
    }

    /// Returns the sums over arrays of each number in their items, and of each product of two.
    pub fn sums(&self, rows: usize) -> Vec<Column> {
        let mut sums = Vec::new();
        for (index, a) in self.items.iter().enumerate() {
            sums.push(a.sum(&a.item.to_string(), a.cells.iter().copied(), rows));
            for b in self.items[..index]
                .iter()
                .filter(|b| b.array == a.array && b.cells.len() == a.cells.len())
            {
                let products = a
                    .cells
                    .iter()
                    .zip(&b.cells)
                    .map(|((row, a), (_, b))| (*row, a * b));
                let sum = a.sum(&format!("{} * {}", b.item, a.item), products, rows);
                sums.push(Column {
                    is_rounded: a.is_rounded || b.is_rounded,
                    ..sum
                });
            }
        }
        sums
    }
}

impl Items {
    fn sum(&self, term: &str, cells: impl Iterator<Item = (usize, f64)>, rows: usize) -> Column {
        let mut sums = vec![None; rows];
        for (row, value) in cells {
            *sums[row].get_or_insert(0.0) += value;
        }
        let guard = if sums.contains(&None) {
            " | numbers"
        } else {
            ""
        };
        Column {
            operand: format!("([{}[] | {term}] | add{guard})", self.array),
            field: self.field,
            domain: Domain::Number,
            values: sums
                .into_iter()
                .map(|sum| sum.unwrap_or(f64::NAN))
                .collect(),
            is_rounded: self.is_rounded,
        }
    }
}

fn hash(value: impl Hash) -> f64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    (hasher.finish() >> 11) as f64
}
