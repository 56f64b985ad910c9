//! Lists the differences between two values, for a preview.

use std::fmt;

use super::draft::{Draft, Member};
use crate::Value;
use crate::filter::{Path, Root, Step};

/// The most characters of a path or a value that a change shows.
pub const MAX_DIFF_CHARS: usize = 200;
/// How much of a long value is shown before its first difference.
const CONTEXT_CHARS: usize = 40;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diff {
    pub changes: Vec<Change>,
    /// How many more changes there are.
    pub omitted: usize,
}

/// The values are JSON, and long ones are cut around their first difference.
#[derive(Clone, PartialEq, Eq)]
pub struct Change {
    /// A jq path. The index of a removed item is the one that it had.
    pub path: String,
    /// `None` if the field or item was added.
    pub before: Option<String>,
    /// `None` if the field or item was removed.
    pub after: Option<String>,
}

/// Hides the change, except in this crate's tests, so that payload data cannot reach a log by accident.
impl fmt::Debug for Change {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if cfg!(test) {
            (&self.path, &self.before, &self.after).fmt(formatter)
        } else {
            formatter.write_str("<change>")
        }
    }
}

pub fn diff(before: &Value, after: &Value, max_changes: usize) -> Diff {
    let mut draft = Draft::Original(before);
    draft.assign(after);
    let mut differ = Differ { path: Root::Value.into(), max_changes, diff: Diff::default() };
    differ.compare(Some(before), Some(&draft));
    differ.diff
}

struct Differ {
    path: Path,
    max_changes: usize,
    diff: Diff,
}

impl Differ {
    fn compare(&mut self, before: Option<&Value>, after: Option<&Draft<'_>>) {
        match (before, after) {
            (_, Some(Draft::Original(_))) => {}
            // Items that only moved would not show up one by one.
            (Some(Value::Array(old)), Some(Draft::Array(new)))
                if new.iter().filter_map(|item| item.origin).is_sorted() =>
            {
                self.members(&old.iter().map(|item| ("", item)).collect::<Vec<_>>(), new, |_, index| {
                    Step::Index(index as i64)
                });
            }
            (Some(Value::Object(old)), Some(Draft::Object(new))) => {
                self.members(&old.iter().collect::<Vec<_>>(), new, |name, _| Step::Field(name.into()));
            }
            _ if self.diff.changes.len() >= self.max_changes => self.diff.omitted += 1,
            _ => self.record(before.map(Value::to_json), after.map(|after| after.to_value().to_json())),
        }
    }

    /// Compares the old members in order, and then lists the added ones.
    fn members(&mut self, old: &[(&str, &Value)], new: &[Member<'_>], step: fn(&str, usize) -> Step) {
        let mut successors = vec![None; old.len()];
        for member in new {
            if let Some(origin) = member.origin {
                successors[origin] = Some(&member.value);
            }
        }
        for (index, ((name, before), after)) in old.iter().zip(successors).enumerate() {
            self.member(step(name, index), Some(before), after);
        }
        for (index, member) in new.iter().enumerate().filter(|(_, member)| member.origin.is_none()) {
            self.member(step(&member.name, index), None, Some(&member.value));
        }
    }

    fn member(&mut self, step: Step, before: Option<&Value>, after: Option<&Draft<'_>>) {
        self.path.steps.push(step);
        self.compare(before, after);
        self.path.steps.pop();
    }

    fn record(&mut self, before: Option<String>, after: Option<String>) {
        let common_chars = match (&before, &after) {
            (Some(before), Some(after)) => {
                before.chars().zip(after.chars()).take_while(|(left, right)| left == right).count()
            }
            _ => 0,
        };
        let is_long = [&before, &after].into_iter().flatten().any(|json| json.chars().count() > MAX_DIFF_CHARS);
        let skipped = if is_long { common_chars.saturating_sub(CONTEXT_CHARS) } else { 0 };
        let cut = |json: String| excerpt(&json, skipped);
        self.diff.changes.push(Change {
            path: excerpt(&self.path.to_string(), 0),
            before: before.map(cut),
            after: after.map(cut),
        });
    }
}

fn excerpt(text: &str, skipped: usize) -> String {
    let mut chars = text.chars().skip(skipped);
    let shown: String = chars.by_ref().take(MAX_DIFF_CHARS).collect();
    format!("{}{shown}{}", if skipped > 0 { "…" } else { "" }, if chars.next().is_some() { "…" } else { "" })
}
