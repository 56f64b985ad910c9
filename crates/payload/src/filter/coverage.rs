//! Finds the paths of filters that no scanned message has, and the nearest that exist. jq reads a
//! mistyped field as null, so without this check `.ibna == null` would silently match everything.

use super::path::{Path, Root, Step, is_identifier};
use super::{Filter, eval};
use crate::{DecodedMessage, Schema, Value};

const MAX_PATHS: usize = 32;
/// Every one of the first messages is searched for similar paths, and later only one in
/// `SEARCH_INTERVAL`.
const ALWAYS_SEARCHED: u64 = 200;
const SEARCH_INTERVAL: u64 = 200;
const MAX_SEARCHED_NODES: usize = 2000;
const MAX_SEARCHED_ITEMS: usize = 5;
/// Longer names are data rather than field names, and comparing them would be slow.
const MAX_NAME_BYTES: usize = 64;
const MAX_SEARCHED_DEPTH: usize = 12;

#[derive(Clone, Default)]
pub struct Coverage {
    unseen: Vec<MissingPath>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct MissingPath {
    pub path: Path,
    /// The number of messages that were checked.
    messages: u64,
    /// The most similar existing path, and its distance.
    nearest: Option<(usize, Path)>,
    /// How many of the path's steps exist in some message.
    existing_steps: usize,
}

impl Coverage {
    pub fn new(filters: &[Filter]) -> Self {
        Self::of_paths(filters.iter().flat_map(Filter::paths))
    }

    pub(crate) fn of_paths<'p>(paths: impl Iterator<Item = &'p Path>) -> Self {
        let mut unseen: Vec<MissingPath> = Vec::new();
        for path in paths.filter(|path| !path.steps.is_empty()) {
            if unseen.len() < MAX_PATHS && unseen.iter().all(|other| other.path != *path) {
                unseen.push(MissingPath {
                    path: path.clone(),
                    messages: 0,
                    nearest: None,
                    existing_steps: 0,
                });
            }
        }
        Self { unseen }
    }

    /// Costs nothing once every path has been seen.
    pub fn observe(&mut self, message: &DecodedMessage<'_>) {
        self.unseen
            .retain_mut(|missing| match eval::root(missing.path.root, message) {
                Ok(root) => !missing.is_in(&root),
                Err(_) => true,
            });
    }

    /// Also counts a path as seen if the schema of the message's value declares it.
    pub fn observe_schema(&mut self, message: &DecodedMessage<'_>) {
        self.unseen.retain(|MissingPath { path, .. }| {
            let is_declared =
                |schema: &Schema| schema.declares(&path.steps, message.value().body.message);
            path.root != Root::Value || !message.value_schema().is_some_and(is_declared)
        });
    }

    /// The paths that no observed message has.
    pub fn missing(&self) -> &[MissingPath] {
        &self.unseen
    }
}

impl MissingPath {
    /// False if no message was observed, or none could be decoded.
    pub fn was_checked(&self) -> bool {
        self.messages > 0
    }

    /// The most similar path that exists. Its field names can be payload data, as in an object
    /// keyed by customer.
    pub fn nearest(&self) -> Option<Path> {
        self.nearest
            .as_ref()
            .map(|(_, path)| path.clone())
            .or_else(|| self.existing_prefix())
    }

    /// Like [`Self::nearest`], but reveals no more than the right spelling of the path, or how much
    /// of it exists.
    pub fn public_nearest(&self) -> Option<Path> {
        self.respelling()
            .cloned()
            .or_else(|| self.existing_prefix())
    }

    pub(crate) fn respelling(&self) -> Option<&Path> {
        let (_, nearest) = self.nearest.as_ref()?;
        let is_respelled = |(typed, found): (&str, &str)| {
            typed == found
                || (is_identifier(found)
                    && digits(typed).eq(digits(found))
                    && is_typo(typed, found))
        };
        let has_same_fields = names(&self.path.steps).count() == names(&nearest.steps).count();
        (has_same_fields
            && names(&self.path.steps)
                .zip(names(&nearest.steps))
                .all(is_respelled))
        .then_some(nearest)
    }

    /// The part of the path that some message has.
    fn existing_prefix(&self) -> Option<Path> {
        let steps = self.path.steps[..self.existing_steps].to_vec();
        (!steps.is_empty()).then_some(Path {
            root: self.path.root,
            steps,
        })
    }

    fn is_in(&mut self, root: &Value) -> bool {
        let existing_steps = existing_steps(root, &self.path.steps);
        if existing_steps == self.path.steps.len() {
            return true;
        }
        self.existing_steps = self.existing_steps.max(existing_steps);
        if self.messages < ALWAYS_SEARCHED || self.messages.is_multiple_of(SEARCH_INTERVAL) {
            self.search(root, &mut Vec::new(), &mut { MAX_SEARCHED_NODES });
        }
        self.messages += 1;
        false
    }

    /// Considers every field whose name resembles the path's last one, wherever it is.
    fn search(&mut self, value: &Value, steps: &mut Vec<Step>, nodes_left: &mut usize) {
        let children: Vec<_> = match value {
            _ if steps.len() == MAX_SEARCHED_DEPTH => return,
            Value::Array(items) => items
                .iter()
                .take(MAX_SEARCHED_ITEMS)
                .map(|item| (Step::Each, item))
                .collect(),
            Value::Object(object) => {
                let fields = object
                    .iter()
                    .take(*nodes_left)
                    .filter(|(name, _)| name.len() <= MAX_NAME_BYTES);
                fields
                    .map(|(name, value)| (Step::Field(name.to_owned()), value))
                    .collect()
            }
            _ => return,
        };
        for (step, child) in children {
            let Some(left) = nodes_left.checked_sub(1) else {
                return;
            };
            *nodes_left = left;
            steps.push(step);
            self.consider(steps);
            self.search(child, steps, nodes_left);
            steps.pop();
        }
    }

    fn consider(&mut self, steps: &[Step]) {
        let (Some(Step::Field(found)), Some(typed)) =
            (steps.last(), names(&self.path.steps).last())
        else {
            return;
        };
        let candidate = || Path {
            root: self.path.root,
            steps: steps.to_vec(),
        };
        if !is_typo(typed, found) && !is_abbreviation(typed, found) {
            return;
        }
        let spelling = |steps| normalize(&names(steps).collect::<Vec<_>>().join("."));
        let distance = strsim::osa_distance(&spelling(&self.path.steps), &spelling(steps));
        let ranked = (distance, candidate());
        if self
            .nearest
            .as_ref()
            .is_none_or(|nearest| ranked < *nearest)
        {
            self.nearest = Some(ranked);
        }
    }
}

impl Path {
    /// The path for a status or a log, without the names that look like data, such as
    /// `.accounts["CH93 0076"]`.
    pub fn redacted(&self) -> String {
        let looks_like_data = |name: &str| {
            digits(name).count() > 2
                || !name
                    .chars()
                    .all(|c| c.is_alphanumeric() || "_-".contains(c))
        };
        let redact = |step: &Step| match step {
            Step::Field(name) if self.root != Root::Headers && looks_like_data(name) => {
                Step::Field("…".into())
            }
            step => step.clone(),
        };
        Self {
            root: self.root,
            steps: self.steps.iter().map(redact).collect(),
        }
        .to_string()
    }
}

fn existing_steps(value: &Value, steps: &[Step]) -> usize {
    let Some((step, rest)) = steps.split_first() else {
        return 0;
    };
    let through = |child| 1 + existing_steps(child, rest);
    match (step, value) {
        (Step::Field(name), Value::Object(object)) => object.get(name).map_or(0, through),
        (Step::Index(index), Value::Array(items)) => eval::item(items, *index).map_or(0, through),
        (Step::Each, Value::Array(items)) => items.iter().map(through).max().unwrap_or(1),
        (Step::Each, Value::Object(object)) => object
            .iter()
            .map(|(_, child)| through(child))
            .max()
            .unwrap_or(1),
        _ if value.hides_members() => steps.len(),
        _ => 0,
    }
}

fn names(steps: &[Step]) -> impl Iterator<Item = &str> {
    steps.iter().filter_map(|step| {
        if let Step::Field(name) = step {
            Some(name.as_str())
        } else {
            None
        }
    })
}

fn digits(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(char::is_ascii_digit)
}

/// Makes `orderId`, `order_id` and `Order-ID` equal.
fn normalize(name: &str) -> String {
    name.replace(['_', '-'], "").to_lowercase()
}

fn is_typo(typed: &str, found: &str) -> bool {
    let (typed, found) = (normalize(typed), normalize(found));
    let max_edits = (typed.len().max(found.len()) / 3).min(2);
    typed.len().abs_diff(found.len()) <= max_edits
        && strsim::osa_distance(&typed, &found) <= max_edits
}

/// Such as `currency` for `currencyCode`.
fn is_abbreviation(typed: &str, found: &str) -> bool {
    typed.len() >= 4 && normalize(found).contains(&normalize(typed))
}
