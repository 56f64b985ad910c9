//! Estimates since when each source has kept all its records. Kafka does not say how old the
//! deleted ones were.

use crate::error::ScanError;
use crate::kafka::TopicPartition;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::queue::topics::TopicInfo;
use crate::time::{Millis, now};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the time since which each source has all its records. Topics that have deleted nothing
/// are left out.
pub async fn retained_since(
    admin: &Admin,
    sources: &BTreeMap<String, TopicInfo>,
) -> Result<BTreeMap<String, Millis>, ScanError> {
    let mut trimmed = BTreeSet::new();
    for (name, topic) in sources {
        let logs = topic.log_ranges.iter().filter(|(_, log)| log.start > 0);
        trimmed.extend(logs.map(|(partition, _)| TopicPartition::new(name, *partition)));
    }
    if trimmed.is_empty() {
        return Ok(BTreeMap::new());
    }

    let mut first_times = Vec::new();
    for (partition, first) in admin
        .batched_positions(trimmed, OffsetSpec::AtTime(0))
        .await?
    {
        match first {
            Ok(first) if first.offset >= 0 => first_times.push((partition.topic, first.timestamp)),
            // The partition is empty.
            Ok(_) => first_times.push((partition.topic, now())),
            Err(error) => return Err(ScanError::ReadOffsets { partition, error }),
        }
    }
    Ok(estimate(first_times, sources, now()))
}

/// A partition has everything since its first record. A quiet one has no old record to show more,
/// so its retention time counts instead, but only as far back as another partition shows that the
/// sources were not purged.
fn estimate(
    first_times: Vec<(String, Millis)>,
    sources: &BTreeMap<String, TopicInfo>,
    now: Millis,
) -> BTreeMap<String, Millis> {
    let oldest = first_times
        .iter()
        .map(|(_, time)| *time)
        .min()
        .unwrap_or(now);

    let mut by_topic = BTreeMap::new();
    for (name, first_time) in first_times {
        let topic = &sources[&name];
        let has_size_limit = topic
            .number("retention.bytes")
            .is_some_and(|bytes| bytes >= 0);
        let since = match topic.retention() {
            Some(retention) if !has_size_limit => (now - retention).clamp(oldest, first_time),
            _ => first_time,
        };

        let latest = by_topic.entry(name).or_insert(since);
        *latest = since.max(*latest);
    }
    by_topic
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::topic_info;

    #[test]
    fn quiet_partition_differs_from_a_purged_or_full_one() {
        let since = |first_times: [Millis; 2], bytes| {
            let configs = [
                ("cleanup.policy", "delete"),
                ("retention.ms", "700"),
                ("retention.bytes", bytes),
            ];
            let sources = BTreeMap::from([("orders".into(), topic_info("orders", 5..9, &configs))]);
            estimate(
                first_times.map(|time| ("orders".into(), time)).into(),
                &sources,
                1000,
            )["orders"]
        };
        assert_eq!(since([250, 990], "-1"), 300);
        assert_eq!(since([980, 990], "-1"), 980);
        assert_eq!(since([250, 990], "1024"), 990);
    }
}
