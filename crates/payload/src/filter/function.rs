//! The functions that compute a value from their input and at most one argument. Filters, columns
//! and rules share them.

mod collections;
pub mod pattern;
mod regex;
mod text;

pub use collections::{index, object};
pub use text::split;

use self::regex::Regex;
use super::arithmetic;
use super::budget::{Budget, UNITS_PER_STEP};
use super::eval::{Flow, Stop, truth, truth_value, wrong_type};
use super::order;
use crate::value::{Decimal, Type};
use crate::{Number, Value};
use Gives::*;
use pattern::Substitution;
use std::sync::Arc;

#[derive(Clone)]
pub enum Function {
    Builtin(&'static Builtin),
    Test(Arc<Regex>),
    Capture(Arc<Regex>),
    Substitute(Box<Substitution>),
}

#[derive(Clone, Copy, PartialEq)]
pub enum Gives {
    Boolean,
    /// Never false or null, so it makes no sense as a condition.
    Truthy,
    Anything,
}

pub struct Builtin {
    name: &'static str,
    gives: Gives,
    run: fn(&Call<'_>) -> Flow<Value>,
}

const fn builtin(name: &'static str, gives: Gives, run: fn(&Call<'_>) -> Flow<Value>) -> Builtin {
    Builtin { name, gives, run }
}

static WITHOUT_ARGUMENT: &[Builtin] = &[
    builtin("not", Boolean, |call| {
        Ok(truth_value(truth(call.input).map(|is_true| !is_true)))
    }),
    builtin("type", Truthy, |call| Ok(call.input.type_name().into())),
    builtin("length", Truthy, length),
    builtin("-", Truthy, |call| {
        arithmetic::value(Some(call.decimal()?.negated()))
    }),
    builtin("abs", Truthy, |call| call.number().map(absolute)),
    builtin("fabs", Truthy, |call| call.number().map(absolute)),
    builtin("floor", Truthy, |call| {
        arithmetic::value(Decimal::new(call.decimal()?.floor(), 0))
    }),
    builtin("ceil", Truthy, |call| {
        arithmetic::value(Decimal::new(call.decimal()?.ceil(), 0))
    }),
    builtin("round", Truthy, |call| {
        arithmetic::value(Decimal::new(call.decimal()?.round(), 0))
    }),
    builtin("tonumber", Truthy, text::to_number),
    builtin("tostring", Truthy, text::to_string),
    builtin("tojson", Truthy, text::to_json),
    builtin("fromjson", Anything, text::from_json),
    builtin("utf8bytelength", Truthy, |call| {
        Ok(call.text()?.len().into())
    }),
    builtin("ascii_upcase", Truthy, |call| {
        Ok(call.text()?.to_ascii_uppercase().into())
    }),
    builtin("ascii_downcase", Truthy, |call| {
        Ok(call.text()?.to_ascii_lowercase().into())
    }),
    builtin("trim", Truthy, |call| Ok(call.text()?.trim().into())),
    builtin("ltrim", Truthy, |call| Ok(call.text()?.trim_start().into())),
    builtin("rtrim", Truthy, |call| Ok(call.text()?.trim_end().into())),
    builtin("fromdateiso8601", Truthy, text::from_date),
    builtin("fromdate", Truthy, text::from_date),
    builtin("todateiso8601", Truthy, text::to_date),
    builtin("todate", Truthy, text::to_date),
    builtin("@base64", Truthy, text::to_base64),
    builtin("@base64d", Truthy, text::from_base64),
    builtin("@json", Truthy, text::to_json),
    builtin("@text", Truthy, text::to_string),
    builtin("keys", Truthy, |call| collections::keys(call, true)),
    builtin("keys_unsorted", Truthy, |call| {
        collections::keys(call, false)
    }),
    builtin("to_entries", Truthy, collections::to_entries),
    builtin("from_entries", Truthy, collections::from_entries),
    builtin("add", Anything, |call| {
        arithmetic::sum(&call.members()?, call.budget)
    }),
    builtin("flatten", Truthy, collections::flatten),
    builtin("reverse", Truthy, collections::reverse),
    builtin("sort", Truthy, |call| collections::sort(&call.by_itself())),
    builtin("unique", Truthy, |call| {
        collections::unique(&call.by_itself())
    }),
    builtin("min", Anything, |call| collections::min(&call.by_itself())),
    builtin("max", Anything, |call| collections::max(&call.by_itself())),
];

/// The argument of those that end in `_by` is the array of the items' keys.
static WITH_ARGUMENT: &[Builtin] = &[
    builtin("has", Boolean, collections::has),
    builtin("in", Boolean, |call| collections::has(&call.swapped())),
    builtin("contains", Boolean, contains),
    builtin("inside", Boolean, |call| contains(&call.swapped())),
    builtin("startswith", Boolean, |call| {
        Ok(call.text()?.starts_with(call.swapped().text()?).into())
    }),
    builtin("endswith", Boolean, |call| {
        Ok(call.text()?.ends_with(call.swapped().text()?).into())
    }),
    builtin("ltrimstr", Truthy, |call| {
        text::strip(call, |text, part| text.strip_prefix(part))
    }),
    builtin("rtrimstr", Truthy, |call| {
        text::strip(call, |text, part| text.strip_suffix(part))
    }),
    builtin("split", Truthy, |call| {
        split(call.text()?, call.swapped().text()?, call.budget)
    }),
    builtin("join", Truthy, text::join),
    builtin("index", Anything, collections::index_of),
    builtin("sort_by", Truthy, collections::sort),
    builtin("group_by", Truthy, collections::group),
    builtin("unique_by", Truthy, collections::unique),
    builtin("min_by", Anything, collections::min),
    builtin("max_by", Anything, collections::max),
];

impl Function {
    pub fn find(name: &str, has_argument: bool) -> Option<Self> {
        let table = if has_argument {
            WITH_ARGUMENT
        } else {
            WITHOUT_ARGUMENT
        };
        table
            .iter()
            .find(|builtin| builtin.name == name)
            .map(Self::Builtin)
    }

    pub fn name(&self) -> &'static str {
        match self {
            Self::Builtin(builtin) => builtin.name,
            Self::Test(_) => "test",
            Self::Capture(_) => "capture",
            Self::Substitute(substitution) => substitution.name,
        }
    }

    pub fn gives(&self) -> Gives {
        match self {
            Self::Builtin(builtin) => builtin.gives,
            Self::Test(_) => Boolean,
            // A capture has no result without a match.
            Self::Capture(_) => Anything,
            Self::Substitute(_) => Truthy,
        }
    }

    pub fn call(&self, input: &Value, argument: &Value, budget: &Budget) -> Flow<Option<Value>> {
        let units = |value: &Value| match value {
            Value::String(text) => text.len(),
            Value::Number(number) => number.as_str().len(),
            Value::Object(object) => object.len() * UNITS_PER_STEP,
            _ => 0,
        };
        budget.spend(units(input) + units(argument))?;
        if input.is_hidden() || argument.is_hidden() {
            let [has_text, has_text_argument] =
                [input, argument].map(|value| value.type_() == Type::String);
            match self.name() {
                "type" | "not" | "fromjson" => {}
                // The text tests cannot fail on text, so the rest of a condition may still decide.
                "test" if has_text => return Ok(Some(truth_value(None))),
                "contains" | "startswith" | "endswith" if has_text && has_text_argument => {
                    return Ok(Some(truth_value(None)));
                }
                _ => return Err(Stop::Hidden),
            }
        }

        let call = Call {
            name: self.name(),
            input,
            argument,
            budget,
        };
        let result = match self {
            Self::Builtin(builtin) => Some((builtin.run)(&call)?),
            Self::Test(pattern) => Some(pattern.is_match(call.text()?, budget)?.into()),
            Self::Capture(pattern) => pattern::capture(pattern, call.text()?, budget)?,
            Self::Substitute(substitution) => Some(substitution.run(call.text()?, budget)?.into()),
        };
        result.map(|value| budget.built(value)).transpose()
    }
}

#[derive(Clone, Copy)]
struct Call<'a> {
    name: &'static str,
    input: &'a Value,
    argument: &'a Value,
    budget: &'a Budget,
}

impl<'a> Call<'a> {
    fn swapped(&self) -> Self {
        Self {
            input: self.argument,
            argument: self.input,
            ..*self
        }
    }

    fn by_itself(&self) -> Self {
        Self {
            argument: self.input,
            ..*self
        }
    }

    fn wrong_type(&self) -> Stop {
        wrong_type(self.name, self.input)
    }

    fn text(&self) -> Flow<&'a str> {
        self.input.as_str().ok_or_else(|| self.wrong_type())
    }

    fn number(&self) -> Flow<&'a Number> {
        if let Value::Number(number) = self.input {
            Ok(number)
        } else {
            Err(self.wrong_type())
        }
    }

    fn decimal(&self) -> Flow<Decimal> {
        arithmetic::decimal(self.number()?, self.budget)
    }

    fn items(&self) -> Flow<&'a [Value]> {
        let Value::Array(items) = self.input else {
            return Err(self.wrong_type());
        };
        self.budget
            .spend(items.len() * UNITS_PER_STEP)
            .map(|()| items.as_slice())
    }

    /// The items of an array, or the values of an object.
    fn members(&self) -> Flow<Vec<&'a Value>> {
        match self.input {
            Value::Object(object) => Ok(object
                .distinct()
                .into_iter()
                .map(|(_, value)| value)
                .collect()),
            _ => Ok(self.items()?.iter().collect()),
        }
    }
}

fn length(call: &Call<'_>) -> Flow<Value> {
    Ok(match call.input {
        Value::Null => 0.into(),
        Value::Bool(_) | Value::Hidden(_) => return Err(call.wrong_type()),
        Value::Number(number) => absolute(number),
        Value::String(text) => text.chars().count().into(),
        Value::Array(items) => items.len().into(),
        Value::Object(object) => object.distinct().len().into(),
    })
}

fn absolute(number: &Number) -> Value {
    Number::parse(number.as_str().trim_start_matches('-'))
        .expect("a number without its sign is one")
        .into()
}

fn contains(call: &Call<'_>) -> Flow<Value> {
    if order::rank(call.input) != order::rank(call.argument) {
        return Err(wrong_type("contains with this argument", call.input));
    }
    Ok(order::contains(call.input, call.argument, call.budget)?.into())
}
