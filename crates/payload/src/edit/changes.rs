//! Finds where a draft differs from its original, and checks those places against the schema's
//! rules.

use super::draft::Draft;
use super::{Cause, Edited, Failure};
use crate::filter::{Path, Root, Step};
use crate::schema::Compiled;
use crate::{DecodedMessage, Value};

/// An object that is keyed by customer could have any number of them.
const MAX_PATHS: usize = 32;

/// A name, or `None` for an item.
pub type Trail<'a> = Vec<Option<&'a str>>;

/// Describes the edit whose result is `bytes`, unless the schema forbids a change.
pub fn check(
    message: &DecodedMessage<'_>,
    draft: &Draft<'_>,
    bytes: Vec<u8>,
) -> Result<Edited, Failure> {
    let (original, schema) = (message.value().value.as_ref().ok(), message.value_schema());
    let mut encrypted = None;
    if let Some(schema) = schema {
        visit(draft, original, &mut Vec::new(), &mut |trail, _, new| {
            if new.is_some_and(|new| {
                schema
                    .1
                    .encrypted
                    .cover(trail.iter().flatten().copied(), || new.to_value())
            }) {
                encrypted = Some(to_path(trail));
            }
        });
    }
    if let Some(path) = encrypted {
        return Err(Failure {
            cause: Cause::Encrypted,
            path: Some(path).filter(|path| !path.steps.is_empty()),
        });
    }
    let mut warnings = match schema.map(|schema| &schema.0) {
        Some(Compiled::Json(schema)) => schema.check_edit(original, &draft.to_value())?,
        _ => Vec::new(),
    };
    for rule in schema.iter().flat_map(|schema| schema.1.unchecked.iter()) {
        warnings.push(format!(
            "the edit was not checked against the schema's {rule}, which Redrive cannot run"
        ));
    }
    Ok(Edited {
        bytes,
        erases: false,
        paths: paths(draft, original),
        warnings,
    })
}

/// Returns the first places that have changed.
pub fn paths(draft: &Draft<'_>, original: Option<&Value>) -> Vec<Path> {
    let mut trails: Vec<Trail<'_>> = Vec::new();
    visit(draft, original, &mut Vec::new(), &mut |trail, _, _| {
        if trails.len() < MAX_PATHS && !trails.contains(trail) {
            trails.push(trail.clone());
        }
    });
    trails.iter().map(to_path).collect()
}

/// Calls `found` with the old and the new value of each place that was changed, added or removed. A
/// reordered array has neither.
pub fn visit<'a>(
    draft: &'a Draft<'_>,
    original: Option<&'a Value>,
    trail: &mut Trail<'a>,
    found: &mut impl FnMut(&Trail<'a>, Option<&Value>, Option<&Draft<'_>>),
) {
    let (members, old): (_, Vec<_>) = match (draft, original) {
        (Draft::Original(_), _) => return,
        (Draft::Scalar(_), Some(original)) if draft.is_identical_to(original) => return,
        (Draft::Array(items), Some(Value::Array(old))) => {
            (items, old.iter().map(|item| (None, item)).collect())
        }
        (Draft::Object(fields), Some(Value::Object(old))) => (
            fields,
            old.iter()
                .map(|(name, value)| (Some(name), value))
                .collect(),
        ),
        _ => return found(trail, original, Some(draft)),
    };
    let is_array = matches!(draft, Draft::Array(_));
    if is_array && !members.iter().filter_map(|item| item.origin).is_sorted() {
        found(trail, None, None);
    }
    let mut is_kept = vec![false; old.len()];
    for member in members {
        member
            .origin
            .into_iter()
            .for_each(|origin| is_kept[origin] = true);
        trail.push((!is_array).then_some(&member.name));
        visit(
            &member.value,
            member.find_in(&old).map(|(_, value)| *value),
            trail,
            found,
        );
        trail.pop();
    }
    for ((name, value), _) in old.iter().zip(is_kept).filter(|(_, is_kept)| !is_kept) {
        trail.push(*name);
        found(trail, Some(value), None);
        trail.pop();
    }
}

pub fn to_path(trail: &Trail<'_>) -> Path {
    let steps = trail
        .iter()
        .map(|name| name.map_or(Step::Each, |name| Step::Field(name.into())));
    Path {
        root: Root::Value,
        steps: steps.collect(),
    }
}
