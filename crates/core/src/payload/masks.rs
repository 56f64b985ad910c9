//! Compiles a queue's masks. Pure.

use crate::api::{self, QueueResource};
use redrive_payload::{Mask, Masks};

/// The CRD rejects a path that cannot be parsed. If one gets past it, everything is hidden.
pub fn compile(dlq: &dyn QueueResource) -> Masks {
    let compile = |mask: &api::Mask| {
        let keep_last = mask.keep_last.unwrap_or(0).unsigned_abs() as usize;
        match &mask.path {
            Some(path) => Mask::path(path, keep_last),
            None => Some(Mask::field(mask.field.as_ref()?, keep_last)),
        }
    };
    dlq.masks().iter().map(compile).collect::<Option<_>>().map_or_else(Masks::all, Masks::new)
}
