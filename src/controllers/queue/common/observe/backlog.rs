//! Computes the size and age of a dead-letter topic's backlog from offsets, without reading
//! records.

use super::snapshot::BacklogStats;
use crate::api::{LogEnd, QueueKind};
use crate::kafka::admin::{Admin, AdminError, BrokerError, ListedOffset, OffsetSpec, Topic};
use crate::kafka::{Span, TopicPartition};
use crate::runtime::Metrics;
use std::collections::{BTreeMap, BTreeSet};

const MINUTE: i64 = 60_000;

/// Returns `None` if the offsets of any partition are unavailable.
pub async fn read(
    admin: &Admin,
    metrics: &Metrics,
    kind: QueueKind,
    topic: &Topic,
) -> Result<Option<BacklogStats>, AdminError> {
    let positions = |spec| admin.batched_positions(partitions(topic), spec);
    let (starts, ends) = tokio::try_join!(
        positions(OffsetSpec::Earliest),
        positions(OffsetSpec::Latest)
    )?;
    let (Some(starts), Some(ends)) = (by_partition(starts), by_partition(ends)) else {
        return Ok(None);
    };
    let ends = ends.into_iter().map(|(partition, end)| LogEnd {
        partition,
        offset: end.offset,
        leader_epoch: end.leader_epoch,
    });
    let ends: Vec<_> = ends.collect();
    let spans = ends.iter().zip(starts).map(|(end, (_, start))| Span {
        partition: end.partition,
        from: start.offset,
        until: end.offset,
    });
    let spans: Vec<_> = spans.collect();
    let messages = count(&spans);
    if messages == 0 {
        return Ok(Some(BacklogStats {
            spans,
            ends,
            last_hour: Some(0),
            ..BacklogStats::default()
        }));
    }
    let stats = BacklogStats {
        messages,
        spans,
        ends,
        ..BacklogStats::default()
    };
    Ok(Some(
        ok_or_log(metrics, kind, topic, with_times(admin, topic, &stats).await).unwrap_or(stats),
    ))
}

async fn with_times(
    admin: &Admin,
    topic: &Topic,
    stats: &BacklogStats,
) -> Result<BacklogStats, AdminError> {
    let positions = |spec| admin.batched_positions(partitions(topic), spec);
    let (oldest, newest) = tokio::try_join!(
        positions(OffsetSpec::AtTime(0)),
        positions(OffsetSpec::Newest)
    )?;
    let stats = BacklogStats {
        oldest: timestamps(oldest).min(),
        newest: timestamps(newest).max(),
        ..stats.clone()
    };
    // Round to whole minutes so that concurrent reconciles can share one ListOffsets request.
    let hour_ago = (jiff::Timestamp::now().as_millisecond() / MINUTE - 60) * MINUTE;
    let last_hour = stats.messages - count(&spans_before(hour_ago, admin, topic, &stats).await?);
    Ok(BacklogStats {
        last_hour: Some(last_hour),
        ..stats
    })
}

/// Timestamp lookups are batched across a cluster's queues, so one topic with large record batches
/// can make them all time out. The status then omits only those times, and the failure is counted
/// for the alert on stale metrics.
fn ok_or_log<T>(
    metrics: &Metrics,
    kind: QueueKind,
    topic: &Topic,
    result: Result<T, AdminError>,
) -> Option<T> {
    if let Err(error) = &result {
        tracing::warn!(topic = topic.name, %error, "cannot look up dead-letter timestamps");
        metrics.failed(kind.singular(), "SearchByTime");
    }
    result.ok()
}

fn partitions(topic: &Topic) -> BTreeSet<TopicPartition> {
    topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
        .collect()
}

async fn spans_before(
    time: i64,
    admin: &Admin,
    topic: &Topic,
    stats: &BacklogStats,
) -> Result<Vec<Span>, AdminError> {
    if stats.oldest.is_none_or(|oldest| oldest >= time) {
        return Ok(vec![]);
    }
    let partition = |span: &Span| TopicPartition::new(&topic.name, span.partition);
    let positions = admin
        .batched_positions(partitions(topic), OffsetSpec::AtTime(time))
        .await?;
    let old = |span: &Span| {
        let first_newer = positions.get(&partition(span))?.as_ref().ok()?.offset;
        let until = if first_newer < 0 {
            span.until
        } else {
            first_newer.min(span.until)
        };
        (until > span.from).then_some(Span { until, ..*span })
    };
    Ok(stats.spans.iter().filter_map(old).collect())
}

fn count(spans: &[Span]) -> i64 {
    spans.iter().map(|span| span.until - span.from).sum()
}

type Positions = BTreeMap<TopicPartition, Result<ListedOffset, BrokerError>>;

/// Returns `None` if the lookup failed for any partition.
fn by_partition(positions: Positions) -> Option<Vec<(i32, ListedOffset)>> {
    positions
        .into_iter()
        .map(|(key, position)| Some((key.partition, position.ok()?)))
        .collect()
}

/// Returns the timestamps of the lookups that found a record.
fn timestamps(positions: Positions) -> impl Iterator<Item = i64> {
    positions
        .into_values()
        .flatten()
        .map(|position| position.timestamp)
        .filter(|time| *time >= 0)
}
