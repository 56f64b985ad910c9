//! Decides whether a replay has the approval that its queue requires. Pure.

use crate::api::{
    APPROVAL_ID, APPROVED_BY, Action, ApprovalStatus, DECLINE_REASON, DECLINED_BY, DLQReplay,
    Declined, EDITED_BY, MAX_DECLINE_REASON_CHARS, Preview, QueueResource, REPLAY_REQUESTED_BY,
    VERIFY_NAMES, clip,
};
use kube::ResourceExt;
use redrive_core::preview::token;
use serde_json::json;

const WAITING: &str =
    "nothing is changed until a second person with the verb approve has approved this";
const NAMES_UNVERIFIED: &str = "the queue requires an approval, but the API server has not verified who started this or \
     wrote its edit, so nothing is changed. Argo CD's Start action cannot name a user. Start over \
     with a current kubectl redrive, or state the names as docs/how-to/sensitive-data.md describes";
const DIFF_UNLISTED: &str = "the queue requires an approval, but the preview cannot list every \
                             changed message for the approver, so nothing is sent. Take a new \
                             preview, of at most 5,000 messages";

#[derive(Debug, PartialEq, Eq)]
pub enum ApprovalDecision {
    /// The status is `None` for an automatic replay, which the queue's spec has approved.
    Proceed(Option<ApprovalStatus>),
    Wait(ApprovalStatus, &'static str),
    /// Holds the ID that was to be approved.
    Decline(String, Declined),
    /// No approval could count.
    Block(&'static str),
}

pub fn is_required(object: &DLQReplay, dlq: &dyn QueueResource) -> bool {
    dlq.approval()
        .is_some_and(|approval| approval.covers(object.spec.action, object.spec.edit.is_some()))
}

/// Call it only while the admission policies are in effect, because anyone could write the labels
/// and annotations otherwise.
pub fn judge(object: &DLQReplay, preview: &Preview) -> ApprovalDecision {
    if object.auto_replay_run().is_some() {
        return ApprovalDecision::Proceed(None);
    }

    let annotation = |name| {
        object
            .annotations()
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    };
    let (starter, editor) = (annotation(REPLAY_REQUESTED_BY), annotation(EDITED_BY));
    if annotation(VERIFY_NAMES) != Some("true")
        || starter.is_none()
        || (object.spec.edit.is_some() && editor.is_none())
    {
        return ApprovalDecision::Block(NAMES_UNVERIFIED);
    }

    if object.spec.action == Action::Replay
        && let Some(edit) = &preview.edit
        && edit.changed > 0
        && edit.changed_offsets.is_empty()
    {
        return ApprovalDecision::Block(DIFF_UNLISTED);
    }

    let id = id(object, preview);
    if let Some(by) = annotation(DECLINED_BY) {
        let reason = clip(
            annotation(DECLINE_REASON).unwrap_or("no reason given"),
            MAX_DECLINE_REASON_CHARS,
        );
        return ApprovalDecision::Decline(
            id,
            Declined {
                by: by.into(),
                reason,
            },
        );
    }

    let approver = if annotation(APPROVAL_ID) == Some(&id) {
        annotation(APPROVED_BY)
    } else {
        None
    };
    let approved_by = approver
        .filter(|name| ![starter, editor].contains(&Some(name)))
        .map(Into::into);
    let status = ApprovalStatus {
        id,
        approved_by,
        declined: None,
    };
    if status.approved_by.is_some() {
        ApprovalDecision::Proceed(Some(status))
    } else {
        ApprovalDecision::Wait(status, WAITING)
    }
}

/// The token covers the messages, the target and the edit.
fn id(object: &DLQReplay, preview: &Preview) -> String {
    let spec = &object.spec;
    let mut overrides = json!([
        spec.allow_other_readers,
        spec.trust_sources,
        spec.allow_inexact_copies,
        spec.allow_uncommitted,
        spec.on_unsendable
    ]);
    // An empty list is left out, so that the IDs of stored approvals stay valid.
    if !spec.allow.is_empty() {
        overrides = json!([overrides, spec.allow]);
    }
    token::digest(&json!([
        object.uid(),
        spec.action,
        spec.reopen,
        preview.token,
        overrides
    ]))[..32]
        .to_owned()
}
