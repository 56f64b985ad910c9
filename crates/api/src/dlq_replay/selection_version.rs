//! How much of a spec the operator understood when it took a preview.
//!
//! An operator ignores the fields that it does not know. Say that one without `selection.state`
//! previews a replay of dismissed messages while an upgrade is under way. It selects the open ones
//! instead, and reports a version below 4, so that nothing can start from its preview.

use super::DLQReplaySpec;
use serde_json::json;

/// The `status.preview.selectionVersion` of this build. A preview without one has version 1.
pub const SELECTION_VERSION: i32 = 4;

/// The filters that version 2 added, along with edits and ConsumerGroupDLQs.
const VERSION_2_FILTERS: [&str; 9] = [
    "sourceOffsets",
    "excludeSourceOffsets",
    "remainderOf",
    "returned",
    "unconfirmed",
    "skipSuperseded",
    "where",
    "contains",
    "minAttempts",
];

impl DLQReplaySpec {
    /// The lowest [`SELECTION_VERSION`] that applies all of this spec.
    pub fn required_selection_version(&self) -> i32 {
        let selection = json!(self.selection);
        let has = |filter: &str| selection.get(filter).is_some();
        if self.reopen || has("state") || has("dismissedBy") {
            4
        } else if has("skipRepublished") {
            3
        } else if self.edit.is_some()
            || !self.dlq_ref.kind.is_default()
            || VERSION_2_FILTERS.into_iter().any(has)
        {
            2
        } else {
            1
        }
    }
}

/// [`DLQReplaySpec::required_selection_version`] as a CEL rule for a DLQReplay.
///
/// The preview of an object that has not started may be stored, so that the plugin can say what to
/// upgrade. The exception is one that ignored `dlqRef.kind`: it describes the ShareGroupDLQ of the
/// same name, on which the user may have no permissions.
pub(super) fn rule() -> String {
    let has_any = |filters: &[&str]| {
        let tests = filters
            .iter()
            .map(|filter| format!("has(self.spec.selection.{filter})"));
        let any = Vec::from_iter(tests).join(" || ");
        format!("(has(self.spec.selection) && ({any}))")
    };
    let starts = "self.spec.action != 'Preview'";
    let reopens = "(has(self.spec.reopen) && self.spec.reopen)";
    let sends_edit = "(has(self.spec.edit) && self.spec.action == 'Replay')";
    let has_kind = "(has(self.spec.dlqRef.kind) && self.spec.dlqRef.kind != 'ShareGroupDLQ')";
    let needs_4 = format!(
        "{starts} && ({reopens} || {})",
        has_any(&["state", "dismissedBy"])
    );
    let needs_3 = format!("{starts} && {}", has_any(&["skipRepublished"]));
    let needs_2 = format!(
        "{has_kind} || {sends_edit} || ({starts} && {})",
        has_any(&VERSION_2_FILTERS)
    );
    format!(
        "!has(self.status) || !has(self.status.preview) || \
         (has(self.status.preview.selectionVersion) ? self.status.preview.selectionVersion : 1) \
         >= (({needs_4}) ? 4 : (({needs_3}) ? 3 : (({needs_2}) ? 2 : 1)))"
    )
}
