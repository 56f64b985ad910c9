//! Applies rules to a draft as jq does.

use std::collections::HashSet;

use super::draft::{Draft, Member};
use super::{Cause, Failure};
use crate::filter::Step;
use crate::filter::budget::{Budget, MEMBER_BYTES};
use crate::filter::eval::{Evaluator, Flow, is_true};
use crate::filter::expr::{Access, Expr, Hop};
use crate::{DecodedMessage, Value};

pub fn run<'a>(
    rules: &[Expr],
    original: &'a Value,
    message: &DecodedMessage<'_>,
) -> Result<Draft<'a>, Failure> {
    let budget = Budget::new(message.size());
    let evaluator = Evaluator::new(message, &budget);
    let mut draft = Draft::Original(original);
    rules
        .iter()
        .try_for_each(|rule| apply(rule, &mut draft, 0, &evaluator))?;
    Ok(draft)
}

/// Evaluates an assignment or `del` inside another expression, such as `map`.
pub fn change(expr: &Expr, input: &Value, evaluator: &Evaluator<'_>) -> Flow<Value> {
    let mut draft = Draft::Original(input);
    evaluator.budget.store(input, 0)?;
    apply(expr, &mut draft, 0, evaluator).map_err(|failure| failure.cause.into_stop())?;
    Ok(draft.to_value())
}

/// Replaces a draft that is inside `depth` containers with the expression's result. It changes the
/// draft in place where it can, because a computed value does not say which of its parts are the
/// original's.
fn apply(
    expr: &Expr,
    draft: &mut Draft<'_>,
    depth: usize,
    evaluator: &Evaluator<'_>,
) -> Result<(), Failure> {
    evaluator.budget.spend(0)?;
    match expr {
        Expr::Identity => Ok(()),
        Expr::Pipe(left, right) if left.change_count() > 0 && !left.iterates() => {
            apply(left, draft, depth, evaluator)?;
            apply(right, draft, depth, evaluator)
        }
        Expr::Bind(source, body) => {
            let value = evaluator.single(source, &draft.value(), 0)?;
            apply(body, draft, depth, &evaluator.bind(&value))
        }
        Expr::If {
            condition,
            then,
            otherwise,
        } => {
            let holds = is_true(&evaluator.single(condition, &draft.value(), 0)?)?;
            apply(
                if holds { then } else { otherwise },
                draft,
                depth,
                evaluator,
            )
        }
        Expr::Update(targets, change) => targets.iter().try_for_each(|target| {
            let depth = depth
                + target
                    .iter()
                    .filter(|hop| matches!(hop, Hop::Access(_)))
                    .count();
            visit(draft, target, evaluator, &mut |found| {
                apply(change, found, depth, evaluator)
            })
            .map(drop)
        }),
        Expr::Delete(targets) => {
            let paths = selected(targets.iter().map(Vec::as_slice), draft, evaluator)?;
            delete(draft, &paths, evaluator)
        }
        _ => {
            let is_constant = matches!(expr, Expr::Literal(_) | Expr::Local(_));
            let input = if is_constant {
                Default::default()
            } else {
                draft.value()
            };
            let value = evaluator.single(expr, &input, depth)?;
            draft.assign(&value);
            Ok(())
        }
    }
}

type DraftChange<'c> = &'c mut dyn FnMut(&mut Draft<'_>) -> Result<(), Failure>;

/// Calls `change` for each value at the path, creating what is missing. Returns whether there was
/// any.
fn visit(
    draft: &mut Draft<'_>,
    path: &[Hop],
    evaluator: &Evaluator<'_>,
    change: DraftChange<'_>,
) -> Result<bool, Failure> {
    let access = match path.first() {
        None => return change(draft).map(|()| true),
        Some(Hop::Select(condition)) => {
            return Ok(evaluator.selects(condition, &draft.value())?
                && visit(draft, &path[1..], evaluator, change)?);
        }
        Some(Hop::Access(access)) => access,
    };
    if !draft.is_null() || access.step == Step::Each {
        return visit_members(draft, access, &path[1..], evaluator, change);
    }
    // Null becomes a container only if something is put into it.
    let mut created = if let Step::Field(_) = access.step {
        Draft::Object(Vec::new())
    } else {
        Draft::Array(Vec::new())
    };
    let is_changed = visit_members(&mut created, access, &path[1..], evaluator, change)?;
    if is_changed {
        *draft = created;
    }
    Ok(is_changed)
}

fn visit_members(
    draft: &mut Draft<'_>,
    access: &Access,
    rest: &[Hop],
    evaluator: &Evaluator<'_>,
    change: DraftChange<'_>,
) -> Result<bool, Failure> {
    expand(draft)?;
    let (members, index) = match (&access.step, &mut *draft) {
        (Step::Each, Draft::Array(items)) => {
            return items
                .iter_mut()
                .enumerate()
                .try_fold(false, |any, (index, item)| {
                    Ok(visit(&mut item.value, rest, evaluator, change)
                        .map_err(|failure| failure.in_item(index))?
                        || any)
                });
        }
        (Step::Each, Draft::Object(fields)) => {
            drop_shadowed(fields, |_| true);
            return fields.iter_mut().try_fold(false, |any, field| {
                let found = visit(&mut field.value, rest, evaluator, change);
                Ok(found.map_err(|failure| failure.in_field(&field.name))? || any)
            });
        }
        (Step::Field(name), Draft::Object(fields)) => {
            if fields.iter().filter(|field| field.name == *name).count() > 1 {
                drop_shadowed(fields, |other| other == name);
            }
            let index = fields
                .iter()
                .position(|field| field.name == *name)
                .unwrap_or(fields.len());
            (fields, Some(index))
        }
        (Step::Index(index), Draft::Array(items)) => {
            let index = resolve(*index, items.len()).filter(|index| *index <= items.len());
            (items, index)
        }
        _ if access.is_optional => return Ok(false),
        (step, other) => return Err(wrong_type(step, other)),
    };
    visit_member(members, index, &access.step, rest, evaluator, change)
        .map_err(|failure| failure.within(access.step.clone()))
}

fn expand(draft: &mut Draft<'_>) -> Result<(), Cause> {
    draft.expand();
    if draft.scalar().is_some_and(Value::hides_members) {
        Err(Cause::Masked)
    } else {
        Ok(())
    }
}

/// Follows the step to the member at `index`, which is added if it is just past the end.
fn visit_member(
    members: &mut Vec<Member<'_>>,
    index: Option<usize>,
    step: &Step,
    rest: &[Hop],
    evaluator: &Evaluator<'_>,
    change: DraftChange<'_>,
) -> Result<bool, Failure> {
    if let Some(member) = index.and_then(|index| members.get_mut(index)) {
        return visit(&mut member.value, rest, evaluator, change);
    }
    let mut value = Draft::NULL;
    if !visit(&mut value, rest, evaluator, change)? {
        return Ok(false);
    }
    index.ok_or(Cause::IndexOutOfRange)?;
    let name = if let Step::Field(name) = step {
        name
    } else {
        ""
    };
    evaluator.budget.write(MEMBER_BYTES + name.len())?;
    // A new container usually gets one member, for which a vector would reserve four.
    members.reserve_exact(1);
    members.push(Member::new(name, value));
    Ok(true)
}

/// Keeps only the last of the fields with the same name, if the rule names them, so that no parser
/// sees a stale one.
fn drop_shadowed(fields: &mut Vec<Member<'_>>, is_named: impl Fn(&str) -> bool) {
    let mut seen = HashSet::new();
    fields.reverse();
    fields.retain(|field| !is_named(&field.name) || seen.insert(field.name.clone()));
    fields.reverse();
}

/// What is left of a path: its next step and the rest, or `None` at its end.
type Remainder<'p> = Option<(&'p Access, &'p [Hop])>;

/// Returns what is left of the paths whose leading conditions hold for the draft.
fn selected<'p>(
    paths: impl Iterator<Item = &'p [Hop]>,
    draft: &Draft<'_>,
    evaluator: &Evaluator<'_>,
) -> Result<Vec<Remainder<'p>>, Failure> {
    let mut remainders = Vec::new();
    'paths: for path in paths {
        for (index, hop) in path.iter().enumerate() {
            match hop {
                Hop::Select(condition) if evaluator.selects(condition, &draft.value())? => continue,
                Hop::Select(_) => {}
                Hop::Access(access) => remainders.push(Some((access, &path[index + 1..]))),
            }
            continue 'paths;
        }
        remainders.push(None);
    }
    Ok(remainders)
}

/// Deletes all paths at once, so that each index refers to the array as it was.
fn delete(
    draft: &mut Draft<'_>,
    paths: &[Remainder<'_>],
    evaluator: &Evaluator<'_>,
) -> Result<(), Failure> {
    let paths = || paths.iter().flatten();
    if paths().next().is_none() {
        return Ok(());
    }
    expand(draft)?;
    let is_array = matches!(draft, Draft::Array(_));
    let is_object = matches!(draft, Draft::Object(_));
    let applies = |step: &Step| match step {
        Step::Field(_) => is_object,
        Step::Index(_) => is_array,
        Step::Each => is_object || is_array,
    };
    for (Access { step, is_optional }, _) in paths() {
        if !(applies(step) || *is_optional || draft.is_null()) {
            return Err(wrong_type(step, draft));
        }
    }
    let (Draft::Array(members) | Draft::Object(members)) = draft else {
        return Ok(());
    };
    if is_object {
        drop_shadowed(members, |name| {
            paths().any(|(Access { step, .. }, _)| {
                *step == Step::Each || matches!(step, Step::Field(named) if named == name)
            })
        });
    }
    let mut is_deleted = Vec::with_capacity(members.len());
    for index in 0..members.len() {
        let leading = paths()
            .filter(|(access, _)| applies(&access.step) && selects(&access.step, members, index));
        let rests: Vec<_> = leading.map(|(_, rest)| *rest).collect();
        let Member { name, value, .. } = &mut members[index];
        let locate = |failure: Failure| {
            if is_array {
                failure.in_item(index)
            } else {
                failure.in_field(name)
            }
        };
        let remainders = selected(rests.into_iter(), value, evaluator).map_err(locate)?;
        is_deleted.push(remainders.iter().any(Option::is_none));
        delete(value, &remainders, evaluator).map_err(locate)?;
    }
    let mut is_deleted = is_deleted.into_iter();
    members.retain(|_| is_deleted.next() == Some(false));
    Ok(())
}

fn selects(step: &Step, members: &[Member<'_>], index: usize) -> bool {
    match step {
        Step::Field(name) => members[index].name == *name,
        Step::Index(wanted) => resolve(*wanted, members.len()) == Some(index),
        Step::Each => true,
    }
}

/// A negative index counts from the end.
fn resolve(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 {
        index + length as i64
    } else {
        index
    })
    .ok()
}

fn wrong_type(step: &Step, found: &Draft<'_>) -> Failure {
    let operation = match step {
        Step::Field(_) => "a field name",
        Step::Index(_) => "an index",
        Step::Each => "[]",
    };
    Cause::WrongType {
        operation,
        found: found.type_with_article(),
    }
    .into()
}
