//! Lists the differences between two values, for a preview.

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use similar::{Algorithm, DiffOp};

use super::draft::{Draft, Member};
use crate::Value;
use crate::filter::{Path, Root, Step};

/// Longer values are compared as text, in which only the places that differ are shown.
const MAX_COMPARED_CHARS: usize = 200;
/// How much of a long value is shown on each side of a difference.
const CONTEXT_WORDS: usize = 6;
const MAX_WORD_CHARS: usize = 12;
/// After this, the rest of two texts counts as one difference.
const TEXT_DIFF_TIMEOUT: Duration = Duration::from_millis(200);

#[derive(Clone, Copy)]
pub struct DiffLimits {
    pub changes: usize,
    /// Applies to the path and to each value of a change.
    pub chars: usize,
}

impl DiffLimits {
    pub const BRIEF: Self = Self {
        changes: 20,
        chars: 200,
    };
    pub const WHOLE: Self = Self {
        changes: usize::MAX,
        chars: usize::MAX,
    };

    fn excerpt(self, text: &str) -> String {
        let mut chars = text.chars();
        let shown: String = chars.by_ref().take(self.chars).collect();
        format!("{shown}{}", if chars.next().is_some() { "…" } else { "" })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diff {
    pub changes: Vec<Change>,
    /// How many more changes there are.
    pub omitted: usize,
}

/// The values are JSON, and a long one has a change for each place in which it differs.
#[derive(Clone, PartialEq, Eq)]
pub struct Change {
    /// A jq path. The index of a removed item is the one that it had.
    pub path: String,
    /// `None` if the field or item was added.
    pub before: Option<String>,
    /// `None` if the field or item was removed.
    pub after: Option<String>,
}

/// Hides the change, except in this crate's tests, so that payload data cannot reach a log by
/// accident.
impl fmt::Debug for Change {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if cfg!(test) {
            (&self.path, &self.before, &self.after).fmt(formatter)
        } else {
            formatter.write_str("<change>")
        }
    }
}

pub fn diff(before: &Value, after: &Value, limits: DiffLimits) -> Diff {
    let mut draft = Draft::Original(before);
    draft.assign(after);
    let mut differ = Differ {
        path: Root::Value.into(),
        limits,
        diff: Diff::default(),
    };
    differ.compare(Some(before), Some(&draft));
    differ.diff
}

struct Differ {
    path: Path,
    limits: DiffLimits,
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
                self.members(
                    &old.iter().map(|item| ("", item)).collect::<Vec<_>>(),
                    new,
                    |_, index| Step::Index(index as i64),
                );
            }
            (Some(Value::Object(old)), Some(Draft::Object(new))) => {
                self.members(&old.iter().collect::<Vec<_>>(), new, |name, _| {
                    Step::Field(name.into())
                });
            }
            _ if self.diff.changes.len() >= self.limits.changes => self.diff.omitted += 1,
            _ => self.record(
                before.map(Value::to_json),
                after.map(|after| after.to_value().to_json()),
            ),
        }
    }

    /// Compares the old members in order, and then lists the added ones.
    fn members(
        &mut self,
        old: &[(&str, &Value)],
        new: &[Member<'_>],
        step: fn(&str, usize) -> Step,
    ) {
        let mut successors = vec![None; old.len()];
        for member in new {
            if let Some(origin) = member.origin {
                successors[origin] = Some(&member.value);
            }
        }
        for (index, ((name, before), after)) in old.iter().zip(successors).enumerate() {
            self.member(step(name, index), Some(before), after);
        }
        for (index, member) in new
            .iter()
            .enumerate()
            .filter(|(_, member)| member.origin.is_none())
        {
            self.member(step(&member.name, index), None, Some(&member.value));
        }
    }

    fn member(&mut self, step: Step, before: Option<&Value>, after: Option<&Draft<'_>>) {
        self.path.steps.push(step);
        self.compare(before, after);
        self.path.steps.pop();
    }

    fn record(&mut self, before: Option<String>, after: Option<String>) {
        let limits = self.limits;
        let path = limits.excerpt(&self.path.to_string());
        match (before, after) {
            (Some(before), Some(after))
                if before.chars().count().max(after.chars().count()) > MAX_COMPARED_CHARS =>
            {
                let left = DiffLimits {
                    changes: limits.changes - self.diff.changes.len(),
                    ..limits
                };
                let parts = diff_text(&path, &before, &after, left);
                self.diff.changes.extend(parts.changes);
                self.diff.omitted += parts.omitted;
            }
            (before, after) => {
                let [before, after] =
                    [before, after].map(|json| json.map(|json| limits.excerpt(&json)));
                self.diff.changes.push(Change {
                    path,
                    before,
                    after,
                });
            }
        }
    }
}

/// Lists each place in which two texts differ, with some text around it.
pub fn diff_text(path: &str, before: &str, after: &str, limits: DiffLimits) -> Diff {
    let [old, new] = [before, after].map(words);
    let deadline = Instant::now() + TEXT_DIFF_TIMEOUT;
    let operations =
        similar::capture_diff_slices_deadline(Algorithm::Myers, &old, &new, Some(deadline));
    let places = similar::group_diff_ops(operations, CONTEXT_WORDS);
    let change = |place: &Vec<DiffOp>| {
        let (first, last) = (place[0], place[place.len() - 1]);
        let part = |words: &[&str], range: Range<usize>| {
            let mark = |is_cut| if is_cut { "…" } else { "" };
            let text = words[range.clone()].concat();
            Some(limits.excerpt(&format!(
                "{}{text}{}",
                mark(range.start > 0),
                mark(range.end < words.len())
            )))
        };
        Change {
            path: path.into(),
            before: part(&old, first.old_range().start..last.old_range().end),
            after: part(&new, first.new_range().start..last.new_range().end),
        }
    };
    Diff {
        changes: places.iter().take(limits.changes).map(change).collect(),
        omitted: places.len().saturating_sub(limits.changes),
    }
}

/// Splits after each character that is no letter or digit, and within long words.
fn words(text: &str) -> Vec<&str> {
    let mut length = 0;
    let ends_word = |character: char| {
        length = if character.is_alphanumeric() {
            (length + 1) % MAX_WORD_CHARS
        } else {
            0
        };
        length == 0
    };
    text.split_inclusive(ends_word).collect()
}
