//! What a scan noticed while it applied `selection.where` and `selection.contains`.

use crate::text::{counted, pluralize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The longest path or reason in a [`FilterReport`].
pub const MAX_FILTER_REPORT_CHARS: usize = 256;

/// Messages that selection.where and selection.contains could not be applied to, and fields that no
/// message has.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FilterReport {
    /// Messages that do not match because an expression failed on them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<Unmatched>,

    /// Messages that do not match because their value cannot be decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undecodable: Option<Unmatched>,

    /// The number of messages that do not match because the result depends on what the queue masks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub hidden: Option<i64>,

    /// Paths in selection.where that no scanned message has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 32), extend("x-kubernetes-list-type" = "atomic"))]
    pub missing_paths: Vec<MissingPath>,

    /// Reasons why selection.where may match other messages than intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), inner(length(max = 256)), extend("x-kubernetes-list-type" = "atomic"))]
    pub cautions: Vec<String>,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Unmatched {
    /// The number of messages.
    #[schemars(range(min = 0))]
    pub messages: i64,

    /// The reason for one of them.
    #[schemars(length(max = 256))]
    pub reason: String,
}

#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MissingPath {
    /// The path. A status omits names that look like data.
    #[schemars(length(max = 256))]
    pub path: String,

    /// The nearest path that exists. A status gives only another spelling of the path, or the part
    /// of it that exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub nearest: Option<String>,

    /// Whether no message could be checked for the path, because none was read or decoded. Only a
    /// page of a query sets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schemars(skip)]
    pub unchecked: bool,
}

impl FilterReport {
    /// One sentence for each finding, without a final period. None names a flag or a field of the
    /// spec, so they suit every surface.
    pub fn notes(&self) -> Vec<String> {
        let missing = self
            .missing_paths
            .iter()
            .filter(|missing| !missing.unchecked)
            .map(|missing| {
                let nearest = missing
                    .nearest
                    .as_ref()
                    .map(|path| format!(" (the nearest that exists is {path})"));
                format!(
                    "no scanned message has {}{}",
                    missing.path,
                    nearest.unwrap_or_default()
                )
            });
        let failed = self
            .failed
            .iter()
            .map(|failed| failed.describe("the filter failed"));
        let undecodable = self
            .undecodable
            .iter()
            .map(|undecodable| undecodable.describe("the value cannot be decoded"));
        let cautions = self
            .cautions
            .iter()
            .map(|caution| format!("the filter may not match what you intend: {caution}"));
        let hidden = self.hidden.map(|count| {
            let note = "could not be judged and <is|are> left out, because the queue masks values \
                        that the filter reads";
            format!("{} {}", counted(count, "message"), pluralize(count, note))
        });
        missing
            .chain(cautions)
            .chain(failed)
            .chain(undecodable)
            .chain(hidden)
            .collect()
    }

    /// Adds the report of a query's next page. A path is missing only if it is missing on every
    /// page.
    pub fn join(merged: &mut Option<Self>, page: Option<Self>) {
        let Some(page) = page else { return };
        let Some(merged) = merged else {
            *merged = Some(page);
            return;
        };
        for (total, part) in [
            (&mut merged.failed, page.failed),
            (&mut merged.undecodable, page.undecodable),
        ] {
            if let Some(Unmatched { messages, reason }) = part {
                total
                    .get_or_insert(Unmatched {
                        messages: 0,
                        reason,
                    })
                    .messages += messages;
            }
        }
        if let Some(count) = page.hidden {
            *merged.hidden.get_or_insert(0) += count;
        }
        for caution in page.cautions {
            if !merged.cautions.contains(&caution) {
                merged.cautions.push(caution);
            }
        }
        merged.missing_paths.retain_mut(|missing| {
            let Some(again) = page
                .missing_paths
                .iter()
                .find(|again| again.path == missing.path)
            else {
                return false;
            };
            missing.unchecked &= again.unchecked;
            missing.nearest = missing.nearest.take().or_else(|| again.nearest.clone());
            true
        });
    }
}

impl Unmatched {
    fn describe(&self, cause: &str) -> String {
        match self.messages {
            1 => format!("1 message does not match because {cause}: {}", self.reason),
            count => format!(
                "{count} messages do not match because {cause}, for example: {}",
                self.reason
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn pages_add_counts_and_keep_paths_that_none_has() {
        let report =
            |report: Value| Some(serde_json::from_value::<FilterReport>(report).expect("a report"));
        let failed = |messages: i64| json!({"messages": messages, "reason": "r"});
        let mut merged =
            report(json!({"missingPaths": [{"path": ".a", "unchecked": true}, {"path": ".b"}]}));
        let only_a = json!([{"path": ".a", "nearest": ".A"}]);
        for count in [1, 2] {
            FilterReport::join(
                &mut merged,
                report(json!({"failed": failed(count), "missingPaths": only_a})),
            );
        }
        assert_eq!(
            merged,
            report(json!({"failed": failed(3), "missingPaths": only_a}))
        );
    }
}
