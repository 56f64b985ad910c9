//! Everything in which the current version differs from the fixtures on purpose. CHANGELOG.md tells
//! users of each. The recordings themselves never change.

use serde_json::Value;

/// Every entry is now written in this format. The releases chose the oldest that could hold it,
/// and refuse this one, because they would resend a plain batch that they do not find.
pub const WRITTEN_FORMAT: u32 = 6;

/// The consent to pack is gone, and with it its flag, variable, chart value and Event, and the
/// ledger header that told which operators could read packs.
const REMOVED: [&str; 5] = [
    "pack-existing-ledger",
    "REDRIVE_PACK_EXISTING_LEDGER",
    "packExistingLedger",
    "LedgerNotPacked",
    "redrive.reads",
];

pub fn uses_removed_name(text: &str) -> bool {
    REMOVED.iter().any(|name| text.contains(name))
}

/// Deletes each field and list item that uses a removed name, such as a container's argument.
pub fn delete_removed_names(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| !uses_removed_name(name));
            fields.values_mut().for_each(delete_removed_names);
        }
        Value::Array(items) => {
            items.retain(|item| !item.as_str().is_some_and(uses_removed_name));
            items.iter_mut().for_each(delete_removed_names);
        }
        _ => {}
    }
}

/// A problem's `type` is now its own name. That is its subtype if it had one, so the recorded
/// `HeadersLost/Tombstones` becomes `Tombstones`.
pub fn current_problem_name(recorded: &str) -> &str {
    match recorded.split_once('/') {
        Some((_, "EditUnused")) => "EditSuspect",
        Some((_, "OtherVersionSent")) => "EditMismatch",
        Some((_, subtype)) => subtype,
        None => recorded,
    }
}

/// Applies [`current_problem_name`] to the preview of a recorded DLQReplay.
pub fn rename_problems(replay: &mut Value) {
    let Some(Value::Object(preview)) = replay.pointer_mut("/status/preview") else {
        return;
    };
    let Some(Value::Array(mut problems)) = preview.remove("problems") else {
        return;
    };
    // This warning only repeated the difference between `entries` and `messages`.
    problems.retain(|problem| problem["type"] != "DuplicateEntries");
    for problem in &mut problems {
        let fields = problem.as_object_mut().expect("a problem");
        if let Some(Value::String(subtype)) = fields.remove("subtype") {
            let recorded = format!("{}/{subtype}", fields["type"].as_str().expect("a type"));
            fields.insert("type".into(), current_problem_name(&recorded).into());
        }
    }
    if !problems.is_empty() {
        preview.insert("problems".into(), problems.into());
    }
}

/// Warnings were ordered by their former types, so their order has changed with their names.
pub fn sort_problems(replay: &mut Value) {
    if let Some(Value::Array(problems)) = replay.pointer_mut("/status/preview/problems") {
        problems.sort_by_key(|problem| problem["type"].to_string());
    }
}

/// This command of plugin.tsv started a blocked preview, which ended it. Now it leaves the preview
/// as it is, and exits as `preview` did.
pub const START_OF_BLOCKED_PREVIEW: &str = "start {replay} --yes";

pub fn current_plugin_row(mut row: Vec<String>) -> Vec<String> {
    if row[0] == START_OF_BLOCKED_PREVIEW {
        row[1] = "4".into();
        row[3] = row[3].replace("Blocked", "AwaitingReplay");
    }
    row
}

/// Whether this leaf of plugin-output.json is gone. New previews have no `subtype`, and `create`
/// sets a share group's isolation level only with `--read-committed`.
pub fn is_removed_leaf(leaf: &str) -> bool {
    leaf.ends_with(".preview.problems[].subtype:string")
        || leaf == ".items[].spec.groupConfig.share.isolation.level:string"
}

/// An omitted `copyRecords` now means copies for a new topic, and no change for any other.
pub fn has_lost_its_default(field: &str) -> bool {
    field == "ShareGroupDLQ.spec.copyRecords"
}

/// The plugin gave a consumer group a first step of one. Now every first step begins with one message.
pub fn with_current_first_step(spec: &str) -> String {
    spec.replace(r#""initialStepSize":1,"#, r#""initialStepSize":10,"#)
}

/// These problems only warned. With this flag, a recorded command has its recorded result.
pub const ALLOW_FORMER_WARNINGS: &str = "--allow EditUnfinished,LedgerWasLost,Tombstones";
