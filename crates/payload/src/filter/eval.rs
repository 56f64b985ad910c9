//! Evaluates an expression as jq does. Results are passed to a callback by reference, so only what
//! it builds is copied.
//!
//! jaq's evaluator is not used. It cannot be stopped after a number of steps or bytes, it computes
//! with floats, and its assignments do not say which parts of a value are untouched.
//!
//! A hidden value can be passed on, and its type is known. A comparison with it gives a hidden
//! boolean. Anything else that needs its content stops the evaluation, because the real one might
//! have failed there.

mod logic;

pub(crate) use logic::is_true;
pub(super) use logic::{holds, truth, truth_value};

use super::budget::Budget;
use super::error::EvalError;
use super::expr::{Access, Expr};
use super::function::{self, Function};
use super::path::{Root, Step};
use super::{arithmetic, order};
use crate::value::Type;
use crate::{DecodedMessage, Hidden, SchemaId, Text, Value, to_hex};
use std::borrow::Cow;

/// Why an evaluation ended before its last result.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Stop {
    /// The callback needs no more results.
    Done,
    Error(EvalError),
    Undecodable,
    /// What follows depends on hidden content.
    Hidden,
}

impl From<EvalError> for Stop {
    fn from(error: EvalError) -> Self {
        Self::Error(error)
    }
}

pub(crate) type Flow<T = ()> = Result<T, Stop>;
type Emit<'a> = &'a mut dyn FnMut(&Value) -> Flow;
/// `None` stands for the message's value, which is decoded only when something reads it.
type Input<'a> = Option<&'a Value>;

pub(super) fn run(expr: &Expr, message: &DecodedMessage<'_>, emit: Emit<'_>) -> Flow {
    Evaluator {
        repeats: false,
        ..Evaluator::new(message, &Budget::new(message.size()))
    }
    .run(expr, None, emit)
}

pub(crate) fn root<'a>(root: Root, message: &'a DecodedMessage<'_>) -> Flow<Cow<'a, Value>> {
    Ok(match root {
        Root::Value => Cow::Borrowed(decoded_value(message)?),
        Root::Key => match &message.key().value {
            Ok(key) => Cow::Borrowed(key),
            Err(_) if message.is_masked() => Cow::Owned(Hidden::unknown(Type::String)),
            Err(_) => Cow::Owned(to_hex(message.raw_key().unwrap_or_default()).into()),
        },
        Root::Headers => Cow::Borrowed(message.headers()),
        Root::SchemaId => Cow::Owned(
            message
                .value()
                .schema_id
                .map_or(Value::Null, SchemaId::to_value),
        ),
        Root::Size => Cow::Owned(message.size_value()),
        Root::Malformed => Cow::Owned(message.is_malformed().into()),
    })
}

fn decoded_value<'a>(message: &'a DecodedMessage<'_>) -> Flow<&'a Value> {
    message
        .value()
        .value
        .as_ref()
        .map_err(|_| Stop::Undecodable)
}

/// Returns the item at a jq index, which counts from the end if it is negative.
pub(super) fn item(items: &[Value], index: i64) -> Option<&Value> {
    let distance = usize::try_from(index.unsigned_abs()).ok()?;
    items.get(if index < 0 {
        items.len().checked_sub(distance)?
    } else {
        distance
    })
}

#[derive(Clone, Copy)]
pub(crate) struct Evaluator<'a> {
    message: &'a DecodedMessage<'a>,
    pub budget: &'a Budget,
    /// The value of the innermost `as`, and the evaluator outside it.
    local: Option<(&'a Value, &'a Evaluator<'a>)>,
    /// Whether it matters how often a result occurs, as it does inside `[...]`.
    repeats: bool,
}

impl<'a> Evaluator<'a> {
    pub fn new(message: &'a DecodedMessage<'a>, budget: &'a Budget) -> Self {
        Self {
            message,
            budget,
            local: None,
            repeats: true,
        }
    }

    pub fn bind<'b>(&'b self, value: &'b Value) -> Evaluator<'b> {
        Evaluator {
            local: Some((value, self)),
            ..*self
        }
    }

    fn repeating(&self) -> Self {
        Self {
            repeats: true,
            ..*self
        }
    }

    /// Returns the only result. `depth` is the number of containers that it will be stored in.
    pub fn single(&self, expr: &Expr, input: &Value, depth: usize) -> Flow<Value> {
        let mut result = None;
        self.repeating()
            .run(expr, Some(input), &mut |value| match result
                .replace(self.budget.copy(value, depth)?)
            {
                Some(_) => Err(EvalError::Refused(
                    "the expression gives several values where one is needed",
                )
                .into()),
                None => Ok(()),
            })?;
        Ok(result.ok_or(EvalError::Refused(
            "the expression gives no value; to keep one, use if, and to drop one, del",
        ))?)
    }

    /// Whether any result is true. Like jq's `select`, it fails on an error after that.
    pub fn selects(&self, condition: &Expr, input: &Value) -> Flow<bool> {
        let mut is_selected = false;
        self.run(condition, Some(input), &mut |value| {
            is_selected |= is_true(value)?;
            Ok(())
        })?;
        Ok(is_selected)
    }

    fn input<'i>(&'i self, input: Input<'i>) -> Flow<&'i Value> {
        input.map_or_else(|| decoded_value(self.message), Ok)
    }

    /// Every arm is short, because the depth of the recursion multiplies this function's stack
    /// frame.
    fn run(&self, expr: &Expr, input: Input<'_>, emit: Emit<'_>) -> Flow {
        self.budget.spend(0)?;
        match expr {
            Expr::Identity => self.input(input).and_then(emit),
            Expr::Recurse => self
                .input(input)
                .and_then(|value| self.recurse(value, emit)),
            Expr::Literal(value) => emit(value),
            Expr::Variable(variable) => {
                root(*variable, self.message).and_then(|value| emit(&value))
            }
            Expr::Local(distance) => emit(self.local(*distance)),
            Expr::Path(base, steps) => {
                self.run(base, input, &mut |value| self.follow(value, steps, emit))
            }
            Expr::Index {
                base,
                key,
                is_optional,
            } => self.pairs(base, key, input, &mut |base, key| match function::index(
                base,
                key,
                self.budget,
            ) {
                Err(Stop::Error(error)) if *is_optional && error.can_be_caught() => Ok(()),
                value => emit(value?.as_ref()),
            }),
            Expr::Pipe(left, right) => {
                self.run(left, input, &mut |value| self.run(right, Some(value), emit))
            }
            Expr::Bind(source, body) => self.run(source, input, &mut |value| {
                self.bind(value).run(body, input, emit)
            }),
            Expr::List(items) => items
                .iter()
                .try_for_each(|item| self.run(item, input, emit)),
            Expr::Compare(left, comparison, right) => {
                self.pairs(left, right, input, &mut |left, right| {
                    emit(&match order::compare(left, right, self.budget) {
                        Err(Stop::Hidden) => truth_value(None),
                        ordering => comparison.run(&(ordering? as i8), &0).into(),
                    })
                })
            }
            Expr::Math(left, operator, right) => {
                self.pairs(left, right, input, &mut |left, right| {
                    emit(&arithmetic::apply(left, *operator, right, self.budget)?)
                })
            }
            Expr::And(left, right) => self.connect(left, right, false, input, emit),
            Expr::Or(left, right) => self.connect(left, right, true, input, emit),
            Expr::Alternative(left, right) => self.alternative(left, right, input, emit),
            Expr::If {
                condition,
                then,
                otherwise,
            } => self.run(condition, input, &mut |value| {
                self.run(if is_true(value)? { then } else { otherwise }, input, emit)
            }),
            Expr::Select(condition) => self.run(condition, input, &mut |value| {
                if is_true(value)? {
                    self.input(input).and_then(&mut *emit)
                } else {
                    Ok(())
                }
            }),
            Expr::Try(body, fallback) => self.attempt(body, fallback.as_ref(), input, emit),
            Expr::Object(fields) => self.object(fields, &mut Vec::new(), input, emit),
            Expr::Limit(count, source) => self.limit(*count, source, input, emit),
            Expr::Walk(change) => self
                .input(input)
                .and_then(|value| self.walk(change, value, emit)),
            Expr::Call(function, argument) => self.call(function, argument.as_deref(), input, emit),
            Expr::Array(_) | Expr::Any(_) | Expr::Update(..) | Expr::Delete(_) => {
                self.compute(expr, input).and_then(|value| emit(&value))
            }
            Expr::Reduce {
                source,
                start,
                update,
            } => self.run(start, input, &mut |start| {
                emit(&self.reduce(source, start, update, input)?)
            }),
        }
    }

    /// Evaluates the expressions that always have one result.
    fn compute(&self, expr: &Expr, input: Input<'_>) -> Flow<Value> {
        match expr {
            Expr::Array(source) => {
                let mut items = Vec::new();
                self.repeating().run(source, input, &mut |item| {
                    self.budget.copy(item, 1).map(|item| items.push(item))
                })?;
                Ok(Value::Array(items))
            }
            Expr::Any(source) => self.any(source, input).map(truth_value),
            change => self
                .budget
                .built(crate::edit::change(change, self.input(input)?, self)?),
        }
    }

    fn local(&self, distance: usize) -> &Value {
        let (value, outer) = self.local.expect("the compiler resolved the variable");
        if distance == 0 {
            value
        } else {
            outer.local(distance - 1)
        }
    }

    /// The right operand is jq's outer loop.
    fn pairs(
        &self,
        left: &Expr,
        right: &Expr,
        input: Input<'_>,
        emit: &mut dyn FnMut(&Value, &Value) -> Flow,
    ) -> Flow {
        self.run(right, input, &mut |right| {
            self.run(left, input, &mut |left| emit(left, right))
        })
    }

    fn alternative(&self, left: &Expr, right: &Expr, input: Input<'_>, emit: Emit<'_>) -> Flow {
        let mut has_result = false;
        self.run(left, input, &mut |value| {
            has_result |= is_true(value)?;
            if is_true(value)? { emit(value) } else { Ok(()) }
        })?;
        if has_result {
            Ok(())
        } else {
            self.run(right, input, emit)
        }
    }

    fn attempt(
        &self,
        body: &Expr,
        fallback: Option<&Value>,
        input: Input<'_>,
        emit: Emit<'_>,
    ) -> Flow {
        // An error of a later stage is not the body's.
        let mut later = Ok(());
        let end = self.run(body, input, &mut |value| {
            later = emit(value);
            later
        });
        match later.map(|()| end)? {
            Err(Stop::Error(error)) if error.can_be_caught() => fallback.map_or(Ok(()), emit),
            end => end,
        }
    }

    fn limit(&self, count: usize, source: &Expr, input: Input<'_>, emit: Emit<'_>) -> Flow {
        let mut left = count;
        let end = self.repeating().run(source, input, &mut |value| {
            emit(value)?;
            left -= 1;
            if left == 0 { Err(Stop::Done) } else { Ok(()) }
        });
        if left == 0 { Ok(()) } else { end }
    }

    fn reduce(&self, source: &Expr, start: &Value, update: &Expr, input: Input<'_>) -> Flow<Value> {
        let mut state = self.budget.copy(start, 0)?;
        self.repeating().run(source, input, &mut |item| {
            state = self.bind(item).single(update, &state, 0)?;
            Ok(())
        })?;
        Ok(state)
    }

    /// Emits an object for each combination of the results of the fields.
    fn object(
        &self,
        rest: &[(Expr, Expr)],
        done: &mut Vec<(Text, Value)>,
        input: Input<'_>,
        emit: Emit<'_>,
    ) -> Flow {
        let Some(((name, value), rest)) = rest.split_first() else {
            return emit(&self.budget.built(function::object(done.iter().cloned()))?);
        };
        self.pairs(value, name, input, &mut |value, name| {
            let Value::String(name) = name else {
                return Err(wrong_type("{} with this name", name));
            };
            done.push((name.clone(), self.budget.copy(value, 1)?));
            let end = self.object(rest, done, input, emit);
            done.pop();
            end
        })
    }

    fn recurse(&self, value: &Value, emit: Emit<'_>) -> Flow {
        self.budget.spend(0)?;
        emit(value)?;
        match value {
            Value::Array(items) => items.iter().try_for_each(|item| self.recurse(item, emit)),
            Value::Object(object) => object
                .distinct()
                .into_iter()
                .try_for_each(|(_, item)| self.recurse(item, emit)),
            _ if value.hides_members() => Err(Stop::Hidden),
            _ => Ok(()),
        }
    }

    /// Changes the members of a container before the container itself. A member without a result is
    /// dropped.
    fn walk(&self, change: &Expr, value: &Value, emit: Emit<'_>) -> Flow {
        let changed = |member| {
            let mut results = Vec::new();
            self.repeating().walk(change, member, &mut |value| {
                self.budget.copy(value, 1).map(|copy| results.push(copy))
            })?;
            Ok(results)
        };
        let rebuilt = match value {
            Value::Array(items) => Value::Array(
                items
                    .iter()
                    .map(changed)
                    .collect::<Flow<Vec<_>>>()?
                    .into_iter()
                    .flatten()
                    .collect(),
            ),
            Value::Object(object) => {
                let mut fields = Vec::new();
                for (name, member) in object.distinct() {
                    fields.extend(
                        changed(member)?
                            .into_iter()
                            .next()
                            .map(|value| (Text::from(name), value)),
                    );
                }
                Value::Object(fields.into())
            }
            _ if value.hides_members() => return Err(Stop::Hidden),
            scalar => scalar.clone(),
        };
        self.run(change, Some(&rebuilt), emit)
    }

    fn follow(&self, mut value: &Value, steps: &[Access], emit: Emit<'_>) -> Flow {
        for (index, access) in steps.iter().enumerate() {
            let rest = &steps[index + 1..];
            self.budget.spend(if let Value::Object(object) = value {
                object.len()
            } else {
                0
            })?;
            value = match (&access.step, value) {
                (Step::Field(name), Value::Object(object)) => {
                    object.get(name).unwrap_or(&Value::Null)
                }
                (Step::Index(index), Value::Array(items)) => {
                    item(items, *index).unwrap_or(&Value::Null)
                }
                (Step::Field(_) | Step::Index(_), Value::Null) => value,
                (Step::Each, Value::Array(items)) => {
                    return items
                        .iter()
                        .try_for_each(|item| self.follow_item(item, rest, emit));
                }
                (Step::Each, Value::Object(object)) => {
                    return object
                        .distinct()
                        .into_iter()
                        .try_for_each(|(_, item)| self.follow_item(item, rest, emit));
                }
                _ if access.is_optional && !value.hides_members() => return Ok(()),
                (Step::Field(_), _) => return Err(wrong_type("a field name", value)),
                (Step::Index(_), _) => return Err(wrong_type("an index", value)),
                (Step::Each, _) => return Err(wrong_type("[]", value)),
            };
        }
        emit(value)
    }

    fn follow_item(&self, item: &Value, steps: &[Access], emit: Emit<'_>) -> Flow {
        if steps.is_empty() {
            self.budget.spend(0).and_then(|()| emit(item))
        } else {
            self.follow(item, steps, emit)
        }
    }

    fn call(
        &self,
        function: &Function,
        argument: Option<&Expr>,
        input: Input<'_>,
        emit: Emit<'_>,
    ) -> Flow {
        let mut call = |argument: &Value| {
            function
                .call(self.input(input)?, argument, self.budget)?
                .map_or(Ok(()), |result| emit(&result))
        };
        match argument {
            Some(argument) => self.run(argument, input, &mut call),
            None => call(&Value::Null),
        }
    }
}

/// An operation finds no content in a hidden value, although the real one may have the right type.
pub(super) fn wrong_type(operation: &'static str, value: &Value) -> Stop {
    if value.is_hidden() {
        return Stop::Hidden;
    }
    Stop::Error(EvalError::WrongType {
        operation,
        found: value.type_with_article(),
    })
}

/// Stops if any of the values is hidden. Their members may be.
pub(super) fn require_visible(values: &[&Value]) -> Flow {
    if values.iter().any(|value| value.is_hidden()) {
        Err(Stop::Hidden)
    } else {
        Ok(())
    }
}
