//! Compiles a queue's masks. Pure.

use crate::api::{self, MaskPattern, QueueResource};
use redrive_payload::{Mask, Masks, Pattern};

/// The CRD rejects a path that cannot be parsed. If one gets past it, everything is hidden.
pub fn compile(dlq: &dyn QueueResource) -> Masks {
    let compile = |mask: &api::Mask| {
        let keep_last = mask.keep_last.unwrap_or(0).unsigned_abs() as usize;
        match (&mask.path, mask.pattern) {
            (Some(path), _) => Mask::path(path, keep_last),
            (None, Some(MaskPattern::CardNumber)) => {
                Some(Mask::pattern(Pattern::CardNumber, keep_last))
            }
            (None, Some(MaskPattern::Email)) => Some(Mask::pattern(Pattern::Email, keep_last)),
            (None, None) => Some(Mask::field(mask.field.as_ref()?, keep_last)),
        }
    };
    dlq.masks()
        .iter()
        .map(compile)
        .collect::<Option<_>>()
        .map_or_else(Masks::all, Masks::new)
}
