//! A value that is being edited, and that knows where each of its parts came from.

use std::borrow::Cow;
use std::collections::HashMap;

use crate::Value;

#[derive(Clone)]
pub enum Draft<'a> {
    /// The value that the original has in this position.
    Original(&'a Value),
    /// A new value that is neither an array nor an object.
    Scalar(Value),
    Array(Vec<Member<'a>>),
    Object(Vec<Member<'a>>),
}

/// An item of an array or a field of an object.
#[derive(Clone)]
pub struct Member<'a> {
    /// Empty for an item.
    pub name: Cow<'a, str>,
    /// The member's index in the original container, unless it is new.
    pub origin: Option<usize>,
    pub value: Draft<'a>,
}

impl<'a> Member<'a> {
    pub fn new(name: &str, value: Draft<'a>) -> Self {
        Self {
            name: name.to_owned().into(),
            origin: None,
            value,
        }
    }

    /// Picks this member's entry from a list that has one for each member of the original
    /// container.
    pub fn find_in<'o, T>(&self, originals: &'o [T]) -> Option<&'o T> {
        originals.get(self.origin?)
    }
}

impl<'a> Draft<'a> {
    pub const NULL: Self = Self::Scalar(Value::Null);

    pub fn new(value: &Value) -> Self {
        match value {
            Value::Array(items) => Self::Array(
                items
                    .iter()
                    .map(|item| Member::new("", Self::new(item)))
                    .collect(),
            ),
            Value::Object(object) => Self::Object(
                object
                    .iter()
                    .map(|(name, value)| Member::new(name, Self::new(value)))
                    .collect(),
            ),
            scalar => Self::Scalar(scalar.clone()),
        }
    }

    pub fn is_original(&self) -> bool {
        matches!(self, Self::Original(_))
    }

    pub fn is_null(&self) -> bool {
        matches!(self.scalar(), Some(Value::Null))
    }

    pub fn scalar(&self) -> Option<&Value> {
        match self {
            Self::Original(Value::Array(_) | Value::Object(_))
            | Self::Array(_)
            | Self::Object(_) => None,
            Self::Original(value) => Some(value),
            Self::Scalar(value) => Some(value),
        }
    }

    pub fn items(&self) -> Option<Cow<'_, [Member<'a>]>> {
        match self {
            Self::Original(Value::Array(items)) => {
                Some(originals(items.iter().map(|item| ("", item))).into())
            }
            Self::Array(items) => Some(items.into()),
            _ => None,
        }
    }

    pub fn fields(&self) -> Option<Cow<'_, [Member<'a>]>> {
        match self {
            Self::Original(Value::Object(object)) => Some(originals(object.iter()).into()),
            Self::Object(fields) => Some(fields.into()),
            _ => None,
        }
    }

    /// Splits an original array or object into its members, so that they can be changed one by one.
    pub fn expand(&mut self) {
        match *self {
            Self::Original(Value::Array(items)) => {
                *self = Self::Array(originals(items.iter().map(|item| ("", item))))
            }
            Self::Original(Value::Object(object)) => *self = Self::Object(originals(object.iter())),
            _ => {}
        }
    }

    pub fn value(&self) -> Cow<'_, Value> {
        match self {
            Self::Original(value) => Cow::Borrowed(value),
            Self::Scalar(value) => Cow::Borrowed(value),
            _ => Cow::Owned(self.to_value()),
        }
    }

    /// Whether null has taken the place of some value of the original.
    pub fn erases(&self, original: &Value) -> bool {
        let in_members = |members: &[Member<'_>], originals: &[&Value]| {
            members.iter().any(|member| {
                member
                    .find_in(originals)
                    .is_some_and(|original| member.value.erases(original))
            })
        };
        match (self, original) {
            (Self::Scalar(Value::Null), _) => *original != Value::Null,
            (Self::Array(items), Value::Array(old)) => in_members(items, &Vec::from_iter(old)),
            (Self::Object(fields), Value::Object(old)) => {
                in_members(fields, &Vec::from_iter(old.iter().map(|(_, value)| value)))
            }
            _ => false,
        }
    }

    pub fn to_value(&self) -> Value {
        match self {
            Self::Original(value) => (*value).clone(),
            Self::Scalar(value) => value.clone(),
            Self::Array(items) => {
                Value::Array(items.iter().map(|item| item.value.to_value()).collect())
            }
            Self::Object(fields) => Value::Object(
                fields
                    .iter()
                    .map(|field| (&*field.name, field.value.to_value()))
                    .collect(),
            ),
        }
    }

    pub fn type_with_article(&self) -> &'static str {
        match self {
            Self::Original(value) => value.type_with_article(),
            Self::Scalar(value) => value.type_with_article(),
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
        }
    }

    /// Unlike equality of values, this distinguishes `1.0` from `1`, as some consumers do.
    pub fn is_identical_to(&self, other: &Value) -> bool {
        match (self, other) {
            (Self::Original(value), _) => {
                std::ptr::eq(*value, other) || are_identical(value, other)
            }
            (Self::Scalar(value), _) => are_identical(value, other),
            (Self::Array(items), Value::Array(others)) => {
                items.len() == others.len()
                    && items
                        .iter()
                        .zip(others)
                        .all(|(item, other)| item.value.is_identical_to(other))
            }
            (Self::Object(fields), Value::Object(others)) => {
                let mut pairs = fields.iter().zip(others.iter());
                fields.len() == others.len()
                    && pairs.all(|(field, (name, other))| {
                        field.name == name && field.value.is_identical_to(other)
                    })
            }
            _ => false,
        }
    }

    /// Takes on a new value. The parts that the old and the new value share keep their origin.
    pub fn assign(&mut self, new: &Value) {
        if self.is_identical_to(new) {
            return;
        }
        self.expand();
        *self = match (std::mem::replace(self, Self::NULL), new) {
            (Self::Array(old), Value::Array(items)) => {
                let matches = match_items(&old, items);
                Self::Array(reuse(old, &matches, items.iter().map(|item| ("", item))))
            }
            (Self::Object(old), Value::Object(object)) => {
                let matches = match_names(&old, object.iter().map(|(name, _)| name));
                Self::Object(reuse(old, &matches, object.iter()))
            }
            _ => Self::new(new),
        };
    }
}

fn originals<'a>(members: impl Iterator<Item = (&'a str, &'a Value)>) -> Vec<Member<'a>> {
    let member = |(index, (name, value))| Member {
        name: Cow::Borrowed(name),
        origin: Some(index),
        value: Draft::Original(value),
    };
    members.enumerate().map(member).collect()
}

fn are_identical(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => left.as_str() == right.as_str(),
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .zip(right)
                    .all(|(left, right)| are_identical(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            let mut pairs = left.iter().zip(right.iter());
            left.len() == right.len()
                && pairs.all(|(left, right)| left.0 == right.0 && are_identical(left.1, right.1))
        }
        _ => left == right,
    }
}

/// Builds the new members. `matches` has the index of the old member that each of them continues.
fn reuse<'a, 'n>(
    old: Vec<Member<'a>>,
    matches: &[Option<usize>],
    new: impl Iterator<Item = (&'n str, &'n Value)>,
) -> Vec<Member<'a>> {
    let mut old: Vec<_> = old.into_iter().map(Some).collect();
    let members = new.zip(matches).map(|((name, value), index)| {
        match index.and_then(|index| old[index].take()) {
            Some(mut member) => {
                member.value.assign(value);
                member
            }
            None => Member::new(name, Draft::new(value)),
        }
    });
    members.collect()
}

/// Duplicate keys are matched from the end, because the last one counts.
fn match_names<'n>(
    old: &[Member<'_>],
    names: impl DoubleEndedIterator<Item = &'n str>,
) -> Vec<Option<usize>> {
    let mut unused = HashMap::<&str, Vec<usize>>::new();
    for (index, member) in old.iter().enumerate() {
        unused.entry(&member.name).or_default().push(index);
    }
    let mut matches: Vec<_> = names
        .rev()
        .map(|name| unused.get_mut(name)?.pop())
        .collect();
    matches.reverse();
    matches
}

/// An item continues an equal one, preferably at the same index. The others are paired in order
/// only if equally many are left on both sides, because a wrong guess would give an item another's
/// union branch.
fn match_items(old: &[Member<'_>], new: &[Value]) -> Vec<Option<usize>> {
    let is_in_place =
        |index: usize| old.len() == new.len() && old[index].value.is_identical_to(&new[index]);
    let mut matches: Vec<_> = (0..new.len())
        .map(|index| is_in_place(index).then_some(index))
        .collect();
    let mut unused = HashMap::<Cow<'_, Value>, Vec<usize>>::new();
    for (index, member) in old
        .iter()
        .enumerate()
        .rev()
        .filter(|(index, _)| !is_in_place(*index))
    {
        let value = match &member.value {
            Draft::Original(value) => Cow::Borrowed(*value),
            changed => Cow::Owned(changed.to_value()),
        };
        unused.entry(value).or_default().push(index);
    }
    for (found, item) in matches
        .iter_mut()
        .zip(new)
        .filter(|(found, _)| found.is_none())
    {
        *found = unused.get_mut(item).and_then(Vec::pop);
    }
    if old.len() == new.len() {
        let mut rest: Vec<_> = unused.into_values().flatten().collect();
        rest.sort_unstable();
        for (found, index) in matches.iter_mut().filter(|found| found.is_none()).zip(rest) {
            *found = Some(index);
        }
    }
    matches
}
