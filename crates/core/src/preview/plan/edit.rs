//! Reports what an edit does to the selected messages.

use crate::api::{
    self, EditPreview, MAX_EDIT_FAILURES, MAX_FILTER_REPORT_CHARS, PartitionRanges, Unmatched, clip,
};
use crate::kafka::offset_set::PartitionSets;
use crate::preview::left_out;
use crate::scan::edit_trial::EditResult;
use crate::signed;

pub fn preview(edit: &EditResult) -> EditPreview {
    let failure = |(cause, count): (&str, u64)| Unmatched {
        messages: signed(count),
        reason: clip(cause, MAX_FILTER_REPORT_CHARS),
    };
    EditPreview {
        digest: edit.digest.clone(),
        changed: signed(edit.changed.count()),
        unchanged: signed(edit.unchanged.count()),
        already_edited: signed(edit.already_edited.count()),
        failed: signed(edit.failed.count()),
        failures: edit
            .causes_by_count()
            .into_iter()
            .take(MAX_EDIT_FAILURES)
            .map(failure)
            .collect(),
        changed_sample: sample(&edit.changed),
        changed_offsets: Vec::new(),
        failed_sample: sample(&edit.failed),
    }
}

fn sample(dead_letters: &PartitionSets) -> Vec<PartitionRanges> {
    let all = dead_letters
        .iter()
        .flat_map(|(partition, offsets)| offsets.iter().map(|offset| (*partition, offset)));
    left_out::first_ranges(&PartitionSets::from_pairs(all.take(api::KEPT_PREVIEW_ROWS))).0
}

/// The edit's part of the preview's summary.
pub fn summary(edit: &EditPreview) -> String {
    let others = [
        (edit.unchanged, "unchanged"),
        (edit.already_edited, "already edited"),
        (edit.failed, "that cannot be edited"),
    ];
    let others = others
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!(", {count} {label}"));
    format!(
        "edit: {} changed{}",
        edit.changed,
        others.collect::<String>()
    )
}
