//! Applies operations to a draft as jq does.

use std::collections::HashSet;

use super::draft::{Draft, Member};
use super::rule::{Operation, Source};
use super::{Cause, Failure};
use crate::filter::compile::Access;
use crate::filter::{Root, Step, eval};
use crate::{DecodedMessage, MAX_DEPTH, MAX_TEXT_BYTES, Value};

/// Rules such as `.items[].copy = .` multiply a message, so what they write in total is limited by its size.
const BASE_WRITTEN_BYTES: usize = 4 << 20;
const WRITTEN_BYTES_PER_BYTE: usize = 32;
/// What a field or item counts as, besides its text.
const MEMBER_BYTES: usize = 32;
const MAX_SCANNED_BYTES: usize = 1 << 30;

/// What the rules may still do to one message.
pub struct Budget {
    written_bytes: usize,
    scanned_bytes: usize,
}

impl Budget {
    pub fn write(&mut self, bytes: usize) -> Result<(), Cause> {
        self.written_bytes = self.written_bytes.checked_sub(bytes).ok_or(Cause::TooLarge)?;
        Ok(())
    }

    pub fn scan(&mut self, bytes: usize) -> Result<(), Cause> {
        self.scanned_bytes = self.scanned_bytes.checked_sub(bytes).ok_or(Cause::TooManyMatches)?;
        Ok(())
    }

    /// Charges for a value that is stored inside `depth` containers.
    fn store(&mut self, value: &Value, depth: usize) -> Result<(), Cause> {
        self.write(MEMBER_BYTES)?;
        match value {
            Value::Null | Value::Bool(_) => Ok(()),
            Value::Number(number) => self.write(number.as_str().len()),
            Value::String(text) => self.write(text.len()),
            _ if depth >= MAX_DEPTH => Err(Cause::TooLarge),
            Value::Array(items) => items.iter().try_for_each(|item| self.store(item, depth + 1)),
            Value::Object(object) => object.iter().try_for_each(|(name, value)| {
                self.write(name.len())?;
                self.store(value, depth + 1)
            }),
        }
    }
}

pub fn run<'a>(
    operations: &[Operation],
    original: &'a Value,
    message: &DecodedMessage<'_>,
) -> Result<Draft<'a>, Failure> {
    let written_bytes = MAX_TEXT_BYTES.min(BASE_WRITTEN_BYTES + WRITTEN_BYTES_PER_BYTE * message.size());
    let mut budget = Budget { written_bytes, scanned_bytes: MAX_SCANNED_BYTES };
    let mut draft = Draft::Original(original);
    for operation in operations {
        match operation {
            Operation::Assign(path, Source::Literal(value)) => assign(&mut draft, path, value, &mut budget)?,
            Operation::Assign(path, Source::Path(Root::Value, source)) => {
                let value = read(&draft, source)?;
                assign(&mut draft, path, &value, &mut budget)?;
            }
            Operation::Assign(path, Source::Path(variable, source)) => {
                let root = eval::root(*variable, message).map_err(|_| Failure::undecodable(message.value()))?;
                let value = read(&Draft::Original(&root), source)?;
                assign(&mut draft, path, &value, &mut budget)?;
            }
            Operation::Update(path, functions) => visit(&mut draft, path, &mut budget, &mut |target, budget| {
                let mut value = target.to_value();
                for function in functions {
                    value = function.call(&value, budget)?;
                    budget.store(&value, path.len())?;
                }
                target.assign(&value);
                Ok(())
            })?,
            Operation::Delete(paths) => delete(&mut draft, &paths.iter().map(Vec::as_slice).collect::<Vec<_>>())?,
        }
    }
    Ok(draft)
}

fn assign(draft: &mut Draft<'_>, path: &[Access], value: &Value, budget: &mut Budget) -> Result<(), Failure> {
    visit(draft, path, budget, &mut |target, budget| {
        budget.store(value, path.len())?;
        target.assign(value);
        Ok(())
    })
}

/// Returns the value at a path without `[]`, which is null if it is missing.
fn read(draft: &Draft<'_>, path: &[Access]) -> Result<Value, Failure> {
    let Some((Access { step, .. }, rest)) = path.split_first() else { return Ok(draft.to_value()) };
    let members = if matches!(step, Step::Field(_)) { draft.fields() } else { draft.items() };
    let Some(members) = members else {
        return if draft.is_null() { Ok(Value::Null) } else { Err(wrong_type(step, draft)) };
    };
    match (0..members.len()).rfind(|index| selects(step, &members, *index)) {
        Some(index) => read(&members[index].value, rest).map_err(|failure| failure.within(step.clone())),
        None => Ok(Value::Null),
    }
}

type Change<'c> = &'c mut dyn FnMut(&mut Draft<'_>, &mut Budget) -> Result<(), Cause>;

/// Calls `change` for each value at the path, creating what is missing.
fn visit(draft: &mut Draft<'_>, path: &[Access], budget: &mut Budget, change: Change<'_>) -> Result<(), Failure> {
    let Some((access, rest)) = path.split_first() else { return Ok(change(draft, budget)?) };
    if draft.is_null() {
        // jq creates nothing if an optional `[]` further on finds no array.
        if path.iter().find(|access| access.step == Step::Each).is_some_and(|each| each.is_optional) {
            return Ok(());
        }
        match access.step {
            Step::Field(_) => *draft = Draft::Object(Vec::new()),
            Step::Index(_) => *draft = Draft::Array(Vec::new()),
            Step::Each => {}
        }
    }
    draft.expand();
    let (members, index) = match (&access.step, &mut *draft) {
        (Step::Each, Draft::Array(items)) => {
            let mut items = items.iter_mut().enumerate();
            return items.try_for_each(|(index, item)| {
                visit(&mut item.value, rest, budget, change).map_err(|failure| failure.in_item(index))
            });
        }
        (Step::Each, Draft::Object(fields)) => {
            drop_shadowed(fields, |_| true);
            return fields.iter_mut().try_for_each(|field| {
                visit(&mut field.value, rest, budget, change).map_err(|failure| failure.in_field(&field.name))
            });
        }
        (Step::Field(name), Draft::Object(fields)) => {
            if fields.iter().filter(|field| field.name == *name).count() > 1 {
                drop_shadowed(fields, |other| other == name);
            }
            let index = fields.iter().position(|field| field.name == *name).unwrap_or(fields.len());
            (fields, Some(index))
        }
        (Step::Index(index), Draft::Array(items)) => {
            let index = resolve(*index, items.len()).filter(|index| *index <= items.len());
            (items, index)
        }
        _ if access.is_optional => return Ok(()),
        (step, other) => return Err(wrong_type(step, other)),
    };
    visit_member(members, index, path, budget, change).map_err(|failure| failure.within(access.step.clone()))
}

/// Follows the first step of the path to the member at `index`, which is added if it is just past the end.
fn visit_member(
    members: &mut Vec<Member<'_>>,
    index: Option<usize>,
    path: &[Access],
    budget: &mut Budget,
    change: Change<'_>,
) -> Result<(), Failure> {
    let rest = &path[1..];
    if let Some(member) = index.and_then(|index| members.get_mut(index)) {
        return visit(&mut member.value, rest, budget, change);
    }
    let mut value = Draft::NULL;
    visit(&mut value, rest, budget, change)?;
    if value.is_null() && !rest.is_empty() {
        return Ok(());
    }
    index.ok_or(Cause::IndexOutOfRange)?;
    let name = if let Step::Field(name) = &path[0].step { name } else { "" };
    budget.write(MEMBER_BYTES + name.len())?;
    // A new container usually gets one member, for which a vector would reserve four.
    members.reserve_exact(1);
    members.push(Member::new(name, value));
    Ok(())
}

/// Keeps only the last of the fields with the same name, if the rule names them, so that no parser sees a stale one.
fn drop_shadowed(fields: &mut Vec<Member<'_>>, is_named: impl Fn(&str) -> bool) {
    let mut seen = HashSet::new();
    fields.reverse();
    fields.retain(|field| !is_named(&field.name) || seen.insert(field.name.clone()));
    fields.reverse();
}

/// Deletes all paths at once, so that each index refers to the array as it was.
fn delete(draft: &mut Draft<'_>, paths: &[&[Access]]) -> Result<(), Failure> {
    draft.expand();
    let is_array = matches!(draft, Draft::Array(_));
    let is_object = matches!(draft, Draft::Object(_));
    let applies = |step: &Step| match step {
        Step::Field(_) => is_object,
        Step::Index(_) => is_array,
        Step::Each => is_object || is_array,
    };
    for Access { step, is_optional } in paths.iter().map(|path| &path[0]) {
        if !(applies(step) || *is_optional || draft.is_null()) {
            return Err(wrong_type(step, draft));
        }
    }
    let (Draft::Array(members) | Draft::Object(members)) = draft else { return Ok(()) };
    if is_object {
        drop_shadowed(members, |name| {
            paths
                .iter()
                .any(|path| path[0].step == Step::Each || matches!(&path[0].step, Step::Field(named) if named == name))
        });
    }
    let mut is_deleted = Vec::with_capacity(members.len());
    for index in 0..members.len() {
        let selecting = paths.iter().filter(|path| applies(&path[0].step) && selects(&path[0].step, members, index));
        let (ending, continuing): (Vec<_>, Vec<_>) = selecting.map(|path| &path[1..]).partition(|rest| rest.is_empty());
        is_deleted.push(!ending.is_empty());
        if !continuing.is_empty() {
            let member = &mut members[index];
            delete(&mut member.value, &continuing)
                .map_err(|failure| if is_array { failure.in_item(index) } else { failure.in_field(&member.name) })?;
        }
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
    usize::try_from(if index < 0 { index + length as i64 } else { index }).ok()
}

fn wrong_type(step: &Step, found: &Draft<'_>) -> Failure {
    let operation = match step {
        Step::Field(_) => "a field name",
        Step::Index(_) => "an index",
        Step::Each => "[]",
    };
    Cause::WrongType { operation, found: found.type_with_article() }.into()
}
