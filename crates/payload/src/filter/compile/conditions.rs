//! Refuses conditions that are valid jq, but cannot mean what their author intended.

use crate::filter::expr::Expr;
use crate::filter::function::Gives;
use crate::filter::path::Root;
use crate::{FilterError, Value};

const TYPES: [&str; 6] = ["null", "boolean", "number", "string", "array", "object"];

impl Expr {
    /// Refuses a condition that jq would find true for every message, which in a dismissal would be
    /// costly.
    pub fn into_condition(self) -> Result<Self, FilterError> {
        if let Self::List(items) = self.output()
            && items.len() > 1
        {
            return Err(FilterError::unsupported(
                "a condition with commas",
                "join conditions with and or or",
            ));
        }
        match self.always_true() {
            Some((subject, remedy)) => Err(FilterError::new(
                format!("{subject} on its own is always true"),
                remedy,
            )),
            None => Ok(self),
        }
    }

    /// Returns what is always true, and the remedy.
    fn always_true(&self) -> Option<(&'static str, &'static str)> {
        Some(match self.output() {
            Self::Literal(Value::Null | Value::Bool(_)) => return None,
            Self::Literal(_) => (
                "a constant",
                r#"compare a field in each condition, as in .c == "a" or .c == "b""#,
            ),
            call if call.calls("length") => (
                "length, even of 0,",
                "compare it, as in (.items | length) > 0",
            ),
            call if call.calls("type") => {
                ("type", r#"compare it, as in (.total | type) == "string""#)
            }
            Self::Call(function, _) if function.gives() == Gives::Truthy => {
                (function.name(), "compare its result")
            }
            Self::Variable(Root::Size) => ("$size", "compare it, as in $size > 1000"),
            Self::Variable(Root::Headers) => (
                "$headers",
                r#"compare one, as in $headers.tenant == "acme""#,
            ),
            Self::Array(_) => (
                "an array, even an empty one,",
                "write any(.items[]; .qty == 0), or compare its length",
            ),
            Self::Object(_) | Self::Update(..) | Self::Delete(_) => {
                ("an object", "compare one of its fields")
            }
            Self::Math(..) => (
                "a calculation or a text",
                "compare it, as in .qty * .price > 100",
            ),
            Self::Alternative(_, default) => {
                return default.always_true().map(|_| {
                    (
                        "a value with a default",
                        "compare it, as in (.qty // 0) > 5",
                    )
                });
            }
            Self::If {
                then, otherwise, ..
            } => return then.always_true().and(otherwise.always_true()),
            _ => return None,
        })
    }
}

/// `|` binds weakest, so `.a == 1 and .b | test("x")` would pass a boolean to `test` and fail on
/// every message.
pub fn check_pipe(left: &Expr, right: &Expr) -> Result<(), FilterError> {
    if left.is_boolean() && rejects_booleans(right) {
        let remedy = r#"put each pipe in parentheses, as in .n > 1 and (.name | test("a"))"#;
        return Err(FilterError::new(
            "| passes on the result of the whole condition before it",
            remedy,
        ));
    }
    Ok(())
}

fn rejects_booleans(expr: &Expr) -> bool {
    match expr {
        Expr::Path(..) => matches!(expr.first_stage(), Expr::Identity),
        Expr::Call(function, _) => !matches!(function.name(), "not" | "tostring" | "tojson"),
        // `IN` would compare the boolean with its choices.
        Expr::Any(_) | Expr::Array(_) => true,
        Expr::Pipe(left, _) | Expr::Compare(left, ..) | Expr::And(left, _) | Expr::Or(left, _) => {
            rejects_booleans(left)
        }
        _ => false,
    }
}

/// Refuses comparisons whose result cannot depend on the message.
pub fn check_operands(operand: &Expr, other: &Expr) -> Result<(), FilterError> {
    let Expr::Literal(constant) = other else {
        return Ok(());
    };
    let is_type_name = matches!(constant, Value::String(name) if TYPES.contains(&&**name));
    let (cause, remedy) = match (operand.output(), constant) {
        (Expr::Literal(_), _) => (
            "two constants are compared",
            "write a field with a dot and no quotes, as in .currency",
        ),
        (call, _) if call.calls("type") && !is_type_name => (
            r#"type gives "null", "boolean", "number", "string", "array" or "object""#,
            "compare with one of those, or write .type for a field of that name",
        ),
        (Expr::Path(base, _), Value::Number(_) | Value::Bool(_))
            if matches!(**base, Expr::Variable(Root::Headers)) =>
        {
            (
                "header values are text",
                r#"put the constant in double quotes, as in $headers.version == "2""#,
            )
        }
        _ => return Ok(()),
    };
    Err(FilterError::new(cause, remedy))
}
