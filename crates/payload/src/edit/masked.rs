//! Carries the changes to a masked value over to the real one.
//!
//! The outcome must depend only on what the masks show. Otherwise a rule could test a guess at a hidden value.

use super::draft::{Draft, Member};
use super::{Cause, Edited, Failure, Outcome, editable_bytes, max_bytes};
use crate::mask::has_hidden_part;
use crate::{DecodedMessage, HIDDEN, Value};

pub fn encode(draft: &Draft<'_>, shown: &DecodedMessage<'_>, real: &DecodedMessage<'_>) -> Result<Outcome, Failure> {
    let [shown_value, real_value] = [shown, real].map(|message| message.value().value.as_ref().map_err(Clone::clone));
    let shown_value = shown_value?;
    let real_draft = carry_over(draft, Some((shown_value, real_value?)))?;
    match super::encode(real, &real_draft, max_bytes(real))? {
        // A rule has removed a hidden value, and written it again.
        Outcome::Unchanged if has_hidden_part(shown_value) && !draft.is_identical_to(shown_value) => {
            Ok(Outcome::Changed(Edited { bytes: editable_bytes(real)?.into(), ..Edited::default() }))
        }
        outcome => Ok(outcome),
    }
}

/// `original` holds the shown and the real value that the draft continues, unless it is new.
fn carry_over<'a>(draft: &Draft<'_>, original: Option<(&Value, &'a Value)>) -> Result<Draft<'a>, Failure> {
    match (draft, original) {
        (Draft::Original(_), Some((_, real))) => Ok(Draft::Original(real)),
        (Draft::Array(items), Some((Value::Array(shown), Value::Array(real)))) => {
            carry_members(items, &Vec::from_iter(shown.iter().zip(real)), true).map(Draft::Array)
        }
        // Names that are hidden look the same, so a rule would take them for duplicates.
        (Draft::Object(fields), Some((Value::Object(shown), Value::Object(real))))
            if !shown.iter().any(|(name, _)| name.contains(HIDDEN)) =>
        {
            let values = shown.iter().zip(real.iter()).map(|((_, shown), (_, real))| (shown, real));
            carry_members(fields, &Vec::from_iter(values), false).map(Draft::Object)
        }
        (_, Some((shown, _))) if has_hidden_part(shown) => Err(Cause::Masked.into()),
        _ => Ok(Draft::new(&draft.to_value())),
    }
}

fn carry_members<'a>(
    members: &[Member<'_>],
    originals: &[(&Value, &'a Value)],
    is_array: bool,
) -> Result<Vec<Member<'a>>, Failure> {
    let carry = |(index, member): (usize, &Member<'_>)| {
        let locate = |failure: Failure| if is_array { failure.in_item(index) } else { failure.in_field(&member.name) };
        let value = carry_over(&member.value, member.find_in(originals).copied()).map_err(locate)?;
        Ok(Member { origin: member.origin, ..Member::new(&member.name, value) })
    };
    members.iter().enumerate().map(carry).collect()
}
