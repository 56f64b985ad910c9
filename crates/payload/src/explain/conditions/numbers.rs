//! Conditions on how a number is written, and on the integer types that it does not fit.

use super::{Kind, Proposer};
use crate::explain::rows::Rows;
use crate::explain::thresholds::time_unit;
use crate::{Number, Value};
use std::collections::BTreeSet;

/// Largest first, so that of two that fit equally well, the one that selects less is reported.
const LIMITS: [(i64, &str); 3] = [
    (i64::MAX, "too large for a 64-bit integer"),
    ((1 << 53) - 1, "too large for a double to hold exactly"),
    (i32::MAX as i64, "too large for a 32-bit integer"),
];
const MAX_DECIMALS: usize = 12;

impl Proposer<'_, '_> {
    pub(super) fn add_number_forms(&mut self) {
        let mut numbers = Vec::new();
        for cell in &self.field.cells {
            if let Value::Number(number) = cell.value {
                numbers.push((cell.row, number));
            }
        }
        // Most fields hold only short integers, which have no unusual form.
        if numbers
            .iter()
            .all(|(_, number)| number.as_str().len() < 10 && number.to_i64().is_some())
        {
            return;
        }
        let operand = self.operand("number");
        let exponent = format!("({operand} | tostring | test(\"[eE]\"))");
        self.add_form(
            exponent,
            "written with an exponent".into(),
            &numbers,
            |number| number.as_str().bytes().any(|byte| byte | 0x20 == b'e'),
        );

        let counts: BTreeSet<_> = numbers.iter().map(|(_, number)| decimals(number)).collect();
        for &count in counts
            .iter()
            .rev()
            .skip(1)
            .rev()
            .filter(|count| **count <= MAX_DECIMALS)
        {
            let (test, note) = match count {
                0 => ("contains(\".\")".into(), "not written as an integer".into()),
                1 => ("test(\"[.][0-9]{2}\")".into(), "more than 1 decimal".into()),
                _ => (
                    format!("test(\"[.][0-9]{{{}}}\")", count + 1),
                    format!("more than {count} decimals"),
                ),
            };
            self.add_form(
                format!("({operand} | tostring | {test})"),
                note,
                &numbers,
                |number| decimals(number) > count,
            );
        }

        // A time in the wrong unit is large too, which its threshold explains better. The others
        // come last.
        if numbers
            .last()
            .is_some_and(|(_, number)| time_unit(number.to_f64()).is_some())
        {
            return;
        }
        // Comparing is slow, and a smaller number is below every limit.
        numbers.retain(|(_, number)| number.to_f64() > 2e9);
        for (limit, note) in LIMITS {
            let expression = format!("{operand} > {limit}");
            let limit = Number::from(limit);
            self.add_form(expression, note.into(), &numbers, |number| *number > limit);
        }
    }

    /// Adds the condition unless the others often meet it too.
    fn add_form(
        &mut self,
        expression: String,
        note: String,
        numbers: &[(usize, &Number)],
        has: impl Fn(&Number) -> bool,
    ) {
        let rows = numbers
            .iter()
            .filter(|(_, number)| has(number))
            .map(|(row, _)| *row);
        let rows = Rows::new(self.failed.capacity(), rows);
        if rows.count_in(self.others) * 2 < self.others.count() {
            self.add_with_note(Kind::Form, expression, Some(note), rows);
        }
    }
}

fn decimals(number: &Number) -> usize {
    let Some((_, fraction)) = number.as_str().split_once('.') else {
        return 0;
    };
    fraction.find(['e', 'E']).unwrap_or(fraction.len())
}
