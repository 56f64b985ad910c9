//! Notices the slips in `setHeaders` that make a consumer skip a replay as a duplicate, and those in
//! `removeHeaders` that leave a header in place. Pure.

use crate::api::NewHeader;
use crate::kafka::record::Record;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct HeaderCheck {
    /// The first value that was seen in each header that is set.
    first_values: BTreeMap<String, Vec<u8>>,
    /// At most two for each header. They quote no value.
    slips: BTreeSet<String>,
    removed: Vec<String>,
    /// The headers to remove that no record has had so far, and whether any had a similar one.
    unseen: BTreeMap<String, bool>,
}

/// A doubt about the headers that an edit names.
#[derive(Clone, Debug)]
pub struct HeaderDoubt {
    pub cause: String,
    /// Whether the messages show that something else was meant.
    pub is_slip: bool,
}

impl HeaderCheck {
    pub fn new(remove: &[String]) -> Self {
        Self {
            removed: remove.to_vec(),
            unseen: remove.iter().map(|name| (name.clone(), false)).collect(),
            ..Self::default()
        }
    }

    pub fn doubts(&self) -> Vec<HeaderDoubt> {
        let slips = self.slips.iter().map(|cause| HeaderDoubt {
            cause: cause.clone(),
            is_slip: true,
        });
        let unseen = self.unseen.iter().map(|(name, &is_slip)| {
            let effect = if is_slip {
                "and one that is spelled slightly differently stays. Check the name"
            } else {
                "so removing it has no effect"
            };
            let cause = format!("no message has the header {name}, {effect}");
            HeaderDoubt { cause, is_slip }
        });
        slips.chain(unseen).collect()
    }

    pub fn observe_removed(&mut self, record: &Record) {
        let is_removed = |key: &[u8]| self.removed.iter().any(|name| name.as_bytes() == key);
        self.unseen.retain(|name, has_similar| {
            let keys = || record.headers.iter().map(|header| header.key);
            *has_similar |= keys().any(|key| !is_removed(key) && is_similar(name, key));
            keys().all(|key| key != name.as_bytes())
        });
    }

    pub fn observe_set(&mut self, set: &[NewHeader], record: &Record) {
        let is_edited = |key: &[u8]| {
            let mut names = set.iter().map(|new| &new.name).chain(&self.removed);
            names.any(|name| name.as_bytes() == key)
        };
        for new in set {
            let name = &new.name;
            match record.header(name) {
                Some(old) if !new.has_new_id() && letters(name.as_bytes()).ends_with(b"id") => {
                    let first = self.first_values.entry(name.clone());
                    if first.or_insert_with(|| old.into()) != old {
                        self.slips.insert(format!(
                            "the messages have different IDs in {name}, and would all get the \
                             same one. For a new ID each, write exactly {}",
                            NewHeader::UUID
                        ));
                    }
                }
                None if record
                    .headers
                    .iter()
                    .any(|it| !is_edited(it.key) && is_similar(name, it.key)) =>
                {
                    self.slips.insert(format!(
                        "the header {name} is added beside one that is spelled slightly \
                         differently, which stays as it is. Check the name"
                    ));
                }
                _ => {}
            }
        }
    }
}

/// Allows for another case or separator, and for one typo in a name that is not very short.
fn is_similar(name: &str, other: &[u8]) -> bool {
    let [name, other] = [name.as_bytes(), other].map(letters);
    let max_edits = usize::from(name.len() > 3);
    name.len().abs_diff(other.len()) <= max_edits
        && strsim::generic_damerau_levenshtein(&name, &other) <= max_edits
}

fn letters(name: &[u8]) -> Vec<u8> {
    let letters = name.iter().filter(|byte| byte.is_ascii_alphanumeric());
    letters.map(u8::to_ascii_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_differ_by_at_most_one_typo() {
        for (name, other, expected) in [
            ("tenat", "tenant", true),
            ("X_Tennat", "x-tenant", true),
            ("ID", "id", true),
            ("ip", "id", false),
            ("trace", "tracestate", false),
        ] {
            assert_eq!(is_similar(name, other.as_bytes()), expected, "{name}");
        }
    }
}
