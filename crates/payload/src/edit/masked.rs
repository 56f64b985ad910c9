//! Applies rules to a message with masks.
//!
//! The masked message decides whether the rules are accepted, and what is reported about them.
//! Otherwise a rule could test a guess at a hidden value. The bytes come from applying them to the
//! real message, so masks cannot change what is sent.

use std::collections::{HashMap, HashSet};

use super::changes::{self, Trail, to_path};
use super::draft::Draft;
use super::{Cause, Edit, Edited, Failure, Outcome, editable_bytes};
use crate::{DecodedMessage, Hidden, Masks, Value};

pub fn apply(
    edit: &Edit,
    shown: &DecodedMessage<'_>,
    real: &DecodedMessage<'_>,
) -> Result<Outcome, Failure> {
    let masks = match shown.masks() {
        Some(masks) if shown.hides_anything() => masks,
        _ => return edit.try_apply(real),
    };

    let draft = edit.draft(shown)?;
    let before = shown.value().value.as_ref().map_err(Clone::clone)?;
    if draft.is_identical_to(before) {
        return Ok(Outcome::Unchanged);
    }
    check(&draft, before, masks)?;

    let edited = match edit.try_apply(real)? {
        Outcome::Changed(edited) => edited,
        // A rule may have removed a hidden value, and written a correct guess.
        _ => Edited {
            bytes: editable_bytes(real)?.into(),
            ..Edited::default()
        },
    };
    Ok(Outcome::Changed(Edited {
        erases: draft.erases(before),
        paths: changes::paths(&draft, Some(before)),
        ..edited
    }))
}

/// A hidden value may stay, be deleted, or move to where it would still be hidden if the message
/// failed again.
fn check(draft: &Draft<'_>, before: &Value, masks: &Masks) -> Result<(), Failure> {
    let after = draft.to_value();
    let old_places: HashMap<_, _> = hidden_parts(before).into_iter().collect();
    let mut kept = HashSet::new();
    for (hidden, trail) in hidden_parts(&after) {
        let old_place = old_places.get(hidden);
        if old_place != Some(&trail) && !masks.would_hide(hidden, &to_path(&trail)) {
            return Err(failure(
                if old_place.is_some() {
                    Cause::MovesMasked
                } else {
                    Cause::Masked
                },
                &trail,
            ));
        }
        kept.insert(hidden);
    }

    let mut result = Ok(());
    changes::visit(
        draft,
        Some(before),
        &mut Vec::new(),
        &mut |trail, old, new| {
            if let (Some(old), Some(_)) = (old, new)
                && hidden_parts(unwrapped(old))
                    .iter()
                    .any(|(hidden, _)| !kept.contains(hidden))
            {
                result = Err(failure(Cause::OverwritesMasked, trail));
            }
        },
    );
    result
}

/// Replacing JSON in a string with that JSON loses nothing.
fn unwrapped(value: &Value) -> &Value {
    if let Value::Hidden(hidden) = value {
        hidden.json().unwrap_or(value)
    } else {
        value
    }
}

fn failure(cause: Cause, trail: &Trail<'_>) -> Failure {
    Failure {
        cause,
        path: (!trail.is_empty()).then(|| to_path(trail)),
    }
}

fn hidden_parts(value: &Value) -> Vec<(&Hidden, Trail<'_>)> {
    let mut found = Vec::new();
    collect(value, &mut Vec::new(), &mut found);
    found
}

fn collect<'a>(value: &'a Value, trail: &mut Trail<'a>, found: &mut Vec<(&'a Hidden, Trail<'a>)>) {
    let members: Vec<_> = match value {
        Value::Hidden(hidden) => return found.push((hidden, trail.clone())),
        Value::Array(items) => items.iter().map(|item| (None, item)).collect(),
        Value::Object(object) => object
            .iter()
            .map(|(name, value)| (Some(name), value))
            .collect(),
        _ => return,
    };
    for (name, member) in members {
        trail.push(name);
        collect(member, trail, found);
        trail.pop();
    }
}
