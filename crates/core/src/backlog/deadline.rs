//! Finds the earliest time at which an open message can no longer be replayed.

use crate::error::ScanError;
use crate::kafka::reader::Fetcher;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, config};
use crate::ledger::PositionSet;
use crate::queue::topics::TopicInfo;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};

/// A retention of fifty years or more is treated as unlimited.
pub const UNLIMITED_RETENTION: Millis = 50 * 365 * 24 * 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadline {
    pub at: Millis,
    /// The topic whose retention sets it.
    pub topic: String,
    /// That topic's `retention.ms`.
    pub retention: Millis,
}

/// The timestamp of the first needed original in each source partition. Kafka deletes a log from
/// its start, so no other needed record can go before that one.
#[derive(Default)]
pub struct OriginalTimes(BTreeMap<Coordinates, Millis>);

impl OriginalTimes {
    pub async fn update(
        &mut self,
        settings: &Settings,
        needed: &PositionSet,
    ) -> Result<(), ScanError> {
        let firsts = needed.iter().filter_map(|(at, offsets)| {
            Some(Coordinates::new(at.topic, at.partition, offsets.first()?))
        });
        let firsts: BTreeSet<_> = firsts.collect();
        self.0.retain(|at, _| firsts.contains(at));
        let new: Vec<_> = firsts
            .iter()
            .filter(|at| !self.0.contains_key(*at))
            .collect();
        let fetched = Fetcher::new(settings)
            .fetch_as(new, |record, _| record.timestamp)
            .await?;
        self.0.extend(fetched.iter().map(|(at, time)| (at, *time)));
        Ok(())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, Millis)> + Clone {
        self.0.iter().map(|(at, time)| (at.topic.as_str(), *time))
    }
}

/// `records` holds the topic and timestamp of the oldest records that open messages depend on.
pub fn earliest<'a>(
    records: impl Iterator<Item = (&'a str, Millis)>,
    topics: &BTreeMap<String, TopicInfo>,
) -> Option<Deadline> {
    let deadline = |(topic, time): (&str, Millis)| {
        let retention = topics
            .get(topic)?
            .retention()
            .filter(|retention| *retention < UNLIMITED_RETENTION)?;
        Some(Deadline {
            at: time.checked_add(retention)?,
            topic: topic.to_owned(),
            retention,
        })
    };
    records
        .filter(|(_, time)| *time >= 0)
        .filter_map(deadline)
        .min_by_key(|deadline| deadline.at)
}

pub fn is_size_limited(topic: &TopicInfo) -> bool {
    let deletes = topic
        .value(config::CLEANUP)
        .is_some_and(|policy| policy.contains("delete"));
    deletes
        && topic
            .number("retention.bytes")
            .is_some_and(|bytes| bytes >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::topic_info;

    #[test]
    fn deadline_is_set_by_the_topic_that_deletes_first() {
        let topic = |name: &str, policy, retention| {
            (
                name.to_owned(),
                topic_info(
                    name,
                    0..9,
                    &[(config::CLEANUP, policy), (config::RETENTION, retention)],
                ),
            )
        };
        let topics = BTreeMap::from([
            topic("dlq", "delete", "7000"),
            topic("short", "delete", "1000"),
            topic("forever", "delete", "-1"),
            topic("compacted", "compact", "1"),
        ]);
        let deadline = |records: &[(&str, Millis)]| {
            earliest(records.iter().copied(), &topics).map(|found| (found.topic, found.at))
        };
        assert_eq!(
            deadline(&[("dlq", 500), ("short", 400)]),
            Some(("short".into(), 1400))
        );
        assert_eq!(
            deadline(&[
                ("dlq", 500),
                ("forever", 1),
                ("compacted", 1),
                ("short", -1)
            ]),
            Some(("dlq".into(), 7500))
        );
        assert_eq!(deadline(&[("forever", 1)]), None);
    }
}
