//! Warns about masks that hide too little or too much.

use super::{Reason, Warning};
use crate::api::QueueResource;
use redrive_core::format::Format;
use redrive_core::payload::schemas::SchemaHealth;

pub fn unused(health: &SchemaHealth) -> Option<Warning> {
    (!health.unused_masks.is_empty()).then(|| Warning {
        reason: Reason::MaskUnused,
        message: format!(
            "none of the newest messages has {}, so nothing is hidden there. Unless it is rare, \
             correct spec.payload.mask",
            health.unused_masks.join(" or ")
        ),
    })
}

pub fn error_text_masked(object: &dyn QueueResource) -> Option<Warning> {
    let text = object.auto_replay()?.selection.error_contains.clone()?;
    Format::of_application(object.application()?)
        .may_hide_error(&text)
        .then(|| Warning {
            reason: Reason::ErrorTextMasked,
            message: "automatic replay may retry nothing, because masks hide the text of \
                      exceptions from spec.autoReplay.selection.errorContains. Match the \
                      exception's class instead, such as TimeoutException"
                .into(),
        })
}

pub fn less_protected(health: &SchemaHealth) -> Option<Warning> {
    health.stricter_queue.as_ref().map(|other| Warning {
        reason: Reason::LessProtected,
        message: format!(
            "{other} has a mask or an approval that this queue lacks, although both have \
             the same source topic. Copy its spec.payload.mask and spec.approval"
        ),
    })
}

/// Whether `object` is a way around the masks or the approval of `other`.
pub fn is_stricter(other: &dyn QueueResource, object: &dyn QueueResource) -> bool {
    let has_more = other
        .masks()
        .iter()
        .any(|mask| !mask.is_among(object.masks()))
        || (other.approval().is_some() && object.approval().is_none());
    has_more && sources(other).any(|source| sources(object).any(|own| own == source))
}

/// Yields the cluster's ID with each source topic.
fn sources(queue: &dyn QueueResource) -> impl Iterator<Item = (&str, &str)> {
    queue.queue_status().into_iter().flat_map(|status| {
        let cluster = status
            .broker
            .as_ref()
            .and_then(|broker| broker.cluster_id.as_deref());
        status
            .sources
            .iter()
            .filter_map(move |source| Some((cluster?, source.topic.as_str())))
    })
}
