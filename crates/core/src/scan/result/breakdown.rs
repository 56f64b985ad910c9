//! The table of a preview that says where and when its messages failed.

use crate::ledger::dead_letter::{Cause, DeadLetter};
use std::collections::BTreeMap;

/// Limits the breakdown groups (hour, cause and topic). Messages of further groups are not broken
/// down.
const MAX_GROUPS: usize = 10_000;
const HOUR: i64 = 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BreakdownGroup {
    pub source_topic: String,
    pub cause: Cause,
    /// Start of the hour, in milliseconds since the epoch.
    pub hour: i64,
}

/// Counts the selected messages by source topic, cause and hour.
#[derive(Clone, Debug, Default)]
pub struct Breakdown {
    groups: BTreeMap<String, BTreeMap<CauseAndHour, u64>>,
    group_count: usize,
}

/// A [`BreakdownGroup`] within its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct CauseAndHour {
    cause: Cause,
    hour: i64,
}

impl Breakdown {
    /// Returns the most frequent groups first.
    pub fn most_frequent(&self, max_rows: usize) -> Vec<(BreakdownGroup, u64)> {
        let mut groups = Vec::new();
        for (topic, counts) in &self.groups {
            for (&CauseAndHour { cause, hour }, &count) in counts {
                groups.push((
                    BreakdownGroup {
                        source_topic: topic.clone(),
                        cause,
                        hour,
                    },
                    count,
                ));
            }
        }
        groups.sort_by(|(a, a_count), (b, b_count)| b_count.cmp(a_count).then_with(|| a.cmp(b)));
        groups.truncate(max_rows);
        groups
    }

    pub(super) fn add(&mut self, dead_letter: &DeadLetter, topic: &str) {
        let hour = dead_letter.timestamp - dead_letter.timestamp.rem_euclid(HOUR);
        let key = CauseAndHour {
            cause: dead_letter.cause,
            hour,
        };
        if let Some(count) = self
            .groups
            .get_mut(topic)
            .and_then(|counts| counts.get_mut(&key))
        {
            *count += 1;
        } else if self.group_count < MAX_GROUPS {
            self.group_count += 1;
            self.groups.entry(topic.into()).or_default().insert(key, 1);
        }
    }
}
