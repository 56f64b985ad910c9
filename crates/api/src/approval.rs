//! A second person's approval of a replay, and the names that it relies on.
//!
//! Kubernetes 1.30 cannot record a user's name, but a validating policy can check one that the
//! client states. The annotations here can be trusted only while that policy is in effect, which
//! [`policy_probe`] tests.

use crate::{Action, DLQReplay, DLQReplaySpec, DlqRef};
use kube::ResourceExt;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Annotation on a DLQReplay. If it is `true` from the start, the API server checks
/// [`REPLAY_REQUESTED_BY`](crate::REPLAY_REQUESTED_BY) and [`EDITED_BY`](crate::EDITED_BY).
pub const VERIFY_NAMES: &str = "redrive.dev/verify-names";
/// Annotation on a DLQReplay: the user who approves it.
pub const APPROVED_BY: &str = "redrive.dev/approved-by";
/// Annotation on a DLQReplay: the `status.approval.id` that the user approves.
pub const APPROVAL_ID: &str = "redrive.dev/approval-id";
/// Annotation on a DLQReplay: the user who declines it.
pub const DECLINED_BY: &str = "redrive.dev/declined-by";
/// Annotation on a DLQReplay: why that user declines it.
pub const DECLINE_REASON: &str = "redrive.dev/decline-reason";
pub const MAX_DECLINE_REASON_CHARS: usize = 512;
/// Annotation on a DLQQuery: the user who created it.
pub const QUERIED_BY: &str = "redrive.dev/queried-by";

/// Why names cannot be trusted, and the remedy.
pub const POLICIES_MISSING: &str = "the admission policies that verify users are missing or too \
                                    old. Upgrade the chart with policies.enabled, or apply \
                                    manifests/";

/// Which replays wait for a second person.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Approval {
    /// Edits covers replays with an edit. Always covers every replay, dismissal and reopening that
    /// a user starts.
    pub required: ApprovalScope,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApprovalScope {
    Edits,
    Always,
}

impl Approval {
    pub fn covers(self, action: Action, has_edit: bool) -> bool {
        match self.required {
            ApprovalScope::Edits => action == Action::Replay && has_edit,
            ApprovalScope::Always => action != Action::Preview,
        }
    }
}

/// The approval that the queue requires for this replay.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ApprovalStatus {
    /// Identifies this object's UID, action, token and overrides. An approver copies it to the
    /// annotation redrive.dev/approval-id.
    #[schemars(length(max = 64))]
    pub id: String,
    /// The user whose approval the operator has accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub approved_by: Option<String>,
    /// Set if an approver has turned the replay down. It then ends as Cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declined: Option<Declined>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Declined {
    /// The approver.
    #[schemars(length(max = 1024))]
    pub by: String,
    /// The reason that they gave.
    #[schemars(length(max = 1024))]
    pub reason: String,
}

impl fmt::Display for Declined {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "declined by {}: {}", self.by, self.reason)
    }
}

impl DLQReplay {
    pub fn declined(&self) -> Option<&Declined> {
        self.status.as_ref()?.approval.as_ref()?.declined.as_ref()
    }
}

/// Returns an object with a forged approval. Create it only as a dry run: see [`is_probe_denial`].
pub fn policy_probe(queue: &DlqRef) -> DLQReplay {
    let mut probe = DLQReplay::new("", DLQReplaySpec::preview_of(queue.clone()));
    probe.metadata.name = None;
    probe.metadata.generate_name = Some("policy-check-".into());
    probe
        .annotations_mut()
        .insert(APPROVED_BY.into(), "(policy check)".into());
    probe
}

/// Whether the API server's response to a [`policy_probe`] shows that the policy is in effect.
pub fn is_probe_denial(error: &kube::core::Status) -> bool {
    error.code == 403
        && error
            .message
            .contains(&format!("{APPROVED_BY} must name the requesting user"))
}
