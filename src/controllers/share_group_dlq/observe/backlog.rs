//! How many dead letters a topic holds, and of what age, by its offsets alone.

use super::snapshot::Letters;
use crate::controllers::share_group_dlq::CONTROLLER;
use crate::controllers::share_group_dlq::plan;
use crate::kafka::admin::{Admin, AdminError, Configs, OffsetSpec, Position, Refusal, Topic};
use crate::kafka::{Span, TopicPartition};
use crate::runtime::Metrics;
use std::collections::{BTreeMap, BTreeSet};

const MINUTE: i64 = 60_000;

/// `None` while a partition can't tell.
pub async fn read(admin: &Admin, metrics: &Metrics, topic: &Topic) -> Result<Option<Letters>, AdminError> {
    let positions = |spec| admin.positions_of(partitions(topic), spec);
    let (starts, ends) = tokio::try_join!(positions(OffsetSpec::Earliest), positions(OffsetSpec::Latest))?;
    let (Some(starts), Some(ends)) = (all(starts), all(ends)) else { return Ok(None) };
    let ends = ends.into_iter().map(|(partition, end)| (partition, end.offset));
    let spans = ends.zip(starts).map(|((partition, until), (_, start))| Span { partition, from: start.offset, until });
    let spans: Vec<_> = spans.collect();
    let messages = count(&spans);
    if messages == 0 {
        return Ok(Some(Letters { spans, last_hour: Some(0), ..Letters::default() }));
    }
    let letters = Letters { messages, spans, ..Letters::default() };
    Ok(Some(if_told(metrics, topic, with_times(admin, topic, &letters).await).unwrap_or(letters)))
}

async fn with_times(admin: &Admin, topic: &Topic, letters: &Letters) -> Result<Letters, AdminError> {
    let positions = |spec| admin.positions_of(partitions(topic), spec);
    let (oldest, newest) = tokio::try_join!(positions(OffsetSpec::AtTime(0)), positions(OffsetSpec::Newest))?;
    let letters = Letters { oldest: times(oldest).min(), newest: times(newest).max(), ..letters.clone() };
    // In whole minutes, so that those who look at the same time ask Kafka for the same.
    let hour_ago = (jiff::Timestamp::now().as_millisecond() / MINUTE - 60) * MINUTE;
    let last_hour = letters.messages - count(&before(hour_ago, admin, topic, &letters).await?);
    Ok(Letters { last_hour: Some(last_hour), ..letters })
}

/// Searches by time are shared by all queues of a cluster, and one topic of large batches can make them late. Then only the times
/// are left out of the status. That silences the alerts on age and expiry, so it is counted for the alert on stale figures.
fn if_told<T>(metrics: &Metrics, topic: &Topic, searched: Result<T, AdminError>) -> Option<T> {
    if let Err(error) = &searched {
        tracing::warn!(topic = topic.name, %error, "can't tell when dead letters came");
        metrics.failed(CONTROLLER, "SearchByTime");
    }
    searched.ok()
}

fn partitions(topic: &Topic) -> BTreeSet<TopicPartition> {
    topic.partitions.iter().map(|partition| TopicPartition::new(&topic.name, partition.id)).collect()
}

/// Those that Kafka deletes before long.
pub async fn going(admin: &Admin, metrics: &Metrics, topic: &Topic, configs: &Configs, letters: &Letters) -> Vec<Span> {
    let Some(late) = plan::late(configs, jiff::Timestamp::now().as_millisecond()) else { return vec![] };
    if_told(metrics, topic, before(late, admin, topic, letters).await).unwrap_or_default()
}

async fn before(time: i64, admin: &Admin, topic: &Topic, letters: &Letters) -> Result<Vec<Span>, AdminError> {
    if letters.oldest.is_none_or(|oldest| oldest >= time) {
        return Ok(vec![]);
    }
    let partition = |span: &Span| TopicPartition::new(&topic.name, span.partition);
    let found = admin.positions_of(partitions(topic), OffsetSpec::AtTime(time)).await?;
    let old = |span: &Span| {
        let first_young = found.get(&partition(span))?.as_ref().ok()?.offset;
        let until = if first_young < 0 { span.until } else { first_young.min(span.until) };
        (until > span.from).then_some(Span { until, ..*span })
    };
    Ok(letters.spans.iter().filter_map(old).collect())
}

fn count(spans: &[Span]) -> i64 {
    spans.iter().map(|span| span.until - span.from).sum()
}

type Positions = BTreeMap<TopicPartition, Result<Position, Refusal>>;

/// By partition; none where one can't tell.
fn all(positions: Positions) -> Option<Vec<(i32, Position)>> {
    positions.into_iter().map(|(at, position)| Some((at.partition, position.ok()?))).collect()
}

/// Those of the records that were found.
fn times(positions: Positions) -> impl Iterator<Item = i64> {
    positions.into_values().flatten().map(|position| position.timestamp).filter(|time| *time >= 0)
}
