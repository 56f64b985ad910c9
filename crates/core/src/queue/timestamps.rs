//! Finds the offsets of a time in partitions whose producers may have set wrong timestamps.
//!
//! Kafka returns the first record with at least the requested timestamp. One record from the
//! future, such as with a timestamp in microseconds, is therefore its answer for every later time.

use crate::error::ScanError;
use crate::kafka::admin::{Admin, OffsetSpec};
use crate::kafka::reader::{Order, Reader};
use crate::kafka::settings::Settings;
use crate::kafka::{Isolation, Span, TopicPartition};
use crate::message::resolve::MAX_CLOCK_SKEW;
use crate::time::{Millis, now};
use std::collections::BTreeMap;
use std::ops::Range;

/// Returns the first offset of each partition from `time` on, or else its offset in `ends`.
pub async fn offsets_at(
    admin: &Admin,
    settings: &Settings,
    ends: BTreeMap<TopicPartition, i64>,
    time: Millis,
) -> Result<BTreeMap<TopicPartition, i64>, ScanError> {
    let partitions = ends.keys().cloned().collect();
    let listed = admin
        .positions(
            &partitions,
            OffsetSpec::AtTime(time),
            Isolation::ReadUncommitted,
        )
        .await?;

    let mut offsets = ends;
    for (partition, first) in listed {
        let Some(&end) = offsets.get(&partition) else {
            continue;
        };
        let offset = match first {
            Ok(first) if !(0..end).contains(&first.offset) => end,
            Ok(first) if first.timestamp <= now() + MAX_CLOCK_SKEW => first.offset,
            Ok(first) => Box::pin(bisect(settings, &partition, first.offset..end, time)).await?,
            Err(error) => return Err(ScanError::ReadOffsets { partition, error }),
        };
        offsets.insert(partition, offset);
    }
    Ok(offsets)
}

/// Returns the offset after the last record that is older than `time`.
async fn bisect(
    settings: &Settings,
    at: &TopicPartition,
    mut offsets: Range<i64>,
    time: Millis,
) -> Result<i64, ScanError> {
    while !offsets.is_empty() {
        let middle = offsets.start.midpoint(offsets.end);
        let span = Span {
            partition: at.partition,
            from: middle,
            until: offsets.end,
        };
        let mut reader = Reader::open(
            settings,
            &at.topic,
            vec![span],
            Isolation::ReadUncommitted,
            Order::ByPartition,
        );
        let records = reader.next_batch().await.transpose()?.unwrap_or_default();

        // A whole batch decides, because any one record may have a wrong time.
        match records
            .iter()
            .rfind(|record| (0..time).contains(&record.timestamp))
        {
            Some(older) => offsets.start = older.offset + 1,
            None => offsets.end = middle,
        }
    }
    Ok(offsets.start)
}
