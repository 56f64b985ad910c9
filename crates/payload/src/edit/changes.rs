//! Finds where a draft differs from its original, and checks those places against the schema's rules.

use super::draft::Draft;
use super::{Cause, Edited, Failure};
use crate::filter::{Path, Root, Step};
use crate::schema::Compiled;
use crate::{DecodedMessage, Value};

/// An object that is keyed by customer could have any number of them.
const MAX_PATHS: usize = 32;

/// A name, or `None` for an item.
type Trail<'a> = Vec<Option<&'a str>>;

/// Describes the edit whose result is `bytes`, unless the schema forbids a change.
pub fn check(message: &DecodedMessage<'_>, draft: &Draft<'_>, bytes: Vec<u8>) -> Result<Edited, Failure> {
    let (original, schema) = (message.value().value.as_ref().ok(), message.value_schema());
    let mut trails: Vec<Trail<'_>> = Vec::new();
    let mut encrypted = None;
    visit(draft, original, &mut Vec::new(), &mut |trail, new| {
        if trails.len() < MAX_PATHS && !trails.contains(trail) {
            trails.push(trail.clone());
        }
        if let Some((schema, new)) = schema.zip(new)
            && schema.1.cover(trail.iter().flatten().copied(), || new.to_value())
        {
            encrypted = Some(to_path(trail));
        }
    });
    if let Some(path) = encrypted {
        return Err(Failure { cause: Cause::Encrypted, path: Some(path).filter(|path| !path.steps.is_empty()) });
    }
    let warnings = match schema.map(|schema| &schema.0) {
        Some(Compiled::Json(schema)) => schema.check_edit(original, &draft.to_value())?,
        _ => Vec::new(),
    };
    Ok(Edited { bytes, erases: false, paths: trails.iter().map(to_path).collect(), warnings })
}

/// Calls `found` for each place that was changed or added, with its new value, and for each that was removed.
fn visit<'a>(
    draft: &'a Draft<'_>,
    original: Option<&'a Value>,
    trail: &mut Trail<'a>,
    found: &mut impl FnMut(&Trail<'a>, Option<&Draft<'_>>),
) {
    let (members, old): (_, Vec<_>) = match (draft, original) {
        (Draft::Original(_), _) => return,
        (Draft::Scalar(_), Some(original)) if draft.is_identical_to(original) => return,
        (Draft::Array(items), Some(Value::Array(old))) => (items, old.iter().map(|item| (None, item)).collect()),
        (Draft::Object(fields), Some(Value::Object(old))) => {
            (fields, old.iter().map(|(name, value)| (Some(name), value)).collect())
        }
        _ => return found(trail, Some(draft)),
    };
    let is_array = matches!(draft, Draft::Array(_));
    if is_array && !members.iter().filter_map(|item| item.origin).is_sorted() {
        found(trail, None);
    }
    let mut is_kept = vec![false; old.len()];
    for member in members {
        member.origin.into_iter().for_each(|origin| is_kept[origin] = true);
        trail.push((!is_array).then_some(&member.name));
        visit(&member.value, member.find_in(&old).map(|(_, value)| *value), trail, found);
        trail.pop();
    }
    for ((name, _), _) in old.iter().zip(is_kept).filter(|(_, is_kept)| !is_kept) {
        trail.push(*name);
        found(trail, None);
        trail.pop();
    }
}

fn to_path(trail: &Trail<'_>) -> Path {
    let steps = trail.iter().map(|name| name.map_or(Step::Each, |name| Step::Field(name.into())));
    Path { root: Root::Value, steps: steps.collect() }
}
