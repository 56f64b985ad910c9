//! Notices when a queue loses a mask or its approval, as when a GitOps tool reverts a patch.

use crate::api::text::counted;
use crate::api::{ApprovalScope, Mask, QueueResource};
use crate::cache::IdleCache;
use std::time::Duration;

/// What each queue had at its last reconcile, by UID.
#[derive(Clone, Default)]
pub struct Protections(IdleCache<String, Protection>);

#[derive(Clone)]
struct Protection {
    masks: Vec<Mask>,
    approval: Option<ApprovalScope>,
}

impl Protections {
    pub fn new(resync: Duration) -> Self {
        Self(IdleCache::for_interval(resync))
    }

    /// Returns a warning if the queue is less protected than at the previous call.
    pub fn update(&self, queue: &dyn QueueResource) -> Option<String> {
        let uid = queue.object_meta().uid.as_ref()?;
        let approval = queue.approval().map(|approval| approval.required);
        let before = self.0.get(uid);
        self.0.insert(
            uid.clone(),
            Protection {
                masks: queue.masks().to_vec(),
                approval,
            },
        );
        let before = before?;

        let mut removed = Vec::new();
        let masks = before
            .masks
            .iter()
            .filter(|mask| !mask.is_among(queue.masks()));
        if let count @ 1.. = masks.count() {
            removed.push(counted(count as u64, "mask"));
        }
        if before.approval.is_some()
            && approval != before.approval
            && approval != Some(ApprovalScope::Always)
        {
            removed.push("the approval".into());
        }
        if removed.is_empty() {
            return None;
        }
        Some(format!(
            "a change has removed or weakened {}. If a sync has reverted a patch, put \
             spec.payload.mask and spec.approval in the queue's manifest",
            removed.join(" and ")
        ))
    }
}
