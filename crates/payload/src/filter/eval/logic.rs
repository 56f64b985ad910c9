//! `and`, `or` and `any`, with a third truth value for what is hidden.

use super::{Emit, Evaluator, Flow, Input, Stop};
use crate::filter::budget::Budget;
use crate::filter::expr::Expr;
use crate::value::Type;
use crate::{DecodedMessage, Hidden, Value};

/// `None` if it is unknown.
type Truth = Option<bool>;

pub fn truth(value: &Value) -> Truth {
    match value {
        Value::Hidden(hidden) if hidden.type_() == Type::Bool => None,
        _ => Some(!matches!(value, Value::Null | Value::Bool(false))),
    }
}

pub fn truth_value(truth: Truth) -> Value {
    truth.map_or_else(|| Hidden::unknown(Type::Bool), Value::Bool)
}

pub fn is_true(value: &Value) -> Flow<bool> {
    truth(value).ok_or(Stop::Hidden)
}

/// Whether any result of a filter is true.
pub fn holds(filter: &Expr, message: &DecodedMessage<'_>) -> Flow<bool> {
    let budget = Budget::new(message.size());
    Evaluator {
        repeats: false,
        ..Evaluator::new(message, &budget)
    }
    .any(filter, None)?
    .ok_or(Stop::Hidden)
}

impl Evaluator<'_> {
    pub(super) fn any(&self, source: &Expr, input: Input<'_>) -> Flow<Truth> {
        let mut has_unknown = false;
        let end = self.run(source, input, &mut |value| {
            has_unknown |= truth(value).is_none();
            if truth(value) == Some(true) {
                Err(Stop::Done)
            } else {
                Ok(())
            }
        });
        match end {
            Err(Stop::Done) => Ok(Some(true)),
            // The real evaluation may have ended before the error.
            Err(_) if has_unknown => Err(Stop::Hidden),
            end => end.map(|()| (!has_unknown).then_some(false)),
        }
    }

    /// Evaluates `and` or `or`. An operand that is `decisive` determines the result alone.
    ///
    /// jq evaluates the right operand again for each result of the left one. That only repeats
    /// results, so doing it once keeps conditions on several arrays linear.
    pub(super) fn connect(
        &self,
        left: &Expr,
        right: &Expr,
        decisive: bool,
        input: Input<'_>,
        emit: Emit<'_>,
    ) -> Flow {
        let mut continue_with = |left: Truth| match left {
            Some(left) if left == decisive => emit(&decisive.into()),
            Some(_) => self.run(right, input, &mut |value| emit(&truth_value(truth(value)))),
            None => emit(&truth_value(
                self.only_truth(right, input)?
                    .filter(|right| *right == decisive),
            )),
        };
        if self.repeats {
            return self.run(left, input, &mut |value| continue_with(truth(value)));
        }

        let (truths, end) = self.truths(left, input);
        // The order of the operands must not matter in `.iban == null or $malformed`.
        if end == Err(Stop::Undecodable) {
            let (truths, end) = self.truths(right, input);
            if end == Err(Stop::Hidden) || truths.contains(&None) {
                return Err(Stop::Hidden);
            }
            if truths == [Some(decisive)] {
                return continue_with(Some(decisive));
            }
        }
        truths.into_iter().try_for_each(continue_with)?;
        end
    }

    /// Evaluates an operand that the real evaluation may skip. Unless it has one result, the two
    /// could differ in their number.
    fn only_truth(&self, operand: &Expr, input: Input<'_>) -> Flow<Truth> {
        let mut only = None;
        let end = self.run(operand, input, &mut |value| {
            only.replace(truth(value))
                .map_or(Ok(()), |_| Err(Stop::Hidden))
        });

        match only {
            Some(truth) if end.is_ok() => Ok(truth),
            _ => Err(Stop::Hidden),
        }
    }

    /// Returns the distinct truth values among the results, in order, and how the evaluation ended.
    fn truths(&self, expr: &Expr, input: Input<'_>) -> (Vec<Truth>, Flow) {
        let mut truths = Vec::new();
        let end = self.run(expr, input, &mut |value| {
            if !truths.contains(&truth(value)) {
                truths.push(truth(value));
            }
            Ok(())
        });
        (truths, end)
    }
}
