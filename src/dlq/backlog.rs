//! How many dead letters a topic holds, and of what age, by its offsets alone.

use super::observed::Letters;
use super::plan;
use crate::kafka::admin::{Admin, AdminError, Configs, OffsetSpec, Position, Refusal, Topic};
use crate::kafka::{Span, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

const MINUTE: i64 = 60_000;

/// `None` while a partition can't tell.
pub async fn read(admin: &Admin, topic: &Topic) -> Result<Option<Letters>, AdminError> {
    let partitions = topic.partitions.iter().map(|partition| TopicPartition::new(&topic.name, partition.id));
    let partitions: BTreeSet<_> = partitions.collect();
    let positions = |spec| admin.positions_of(partitions.clone(), spec);
    let (starts, ends) = tokio::try_join!(positions(OffsetSpec::Earliest), positions(OffsetSpec::Latest))?;
    let (Some(starts), Some(ends)) = (all(starts), all(ends)) else { return Ok(None) };
    let ends = ends.into_iter().map(|(partition, end)| (partition, end.offset));
    let spans = ends.zip(starts).map(|((partition, until), (_, start))| Span { partition, from: start.offset, until });
    let spans: Vec<_> = spans.collect();
    let messages = count(&spans);
    if messages == 0 {
        return Ok(Some(Letters { spans, last_hour: Some(0), ..Letters::default() }));
    }
    let (oldest, newest) = tokio::try_join!(positions(OffsetSpec::AtTime(0)), positions(OffsetSpec::Newest))?;
    let (oldest, newest) = (times(oldest).min(), times(newest).max());
    let letters = Letters { messages, spans, oldest, newest, ..Letters::default() };
    // In whole minutes, so that those who look at the same time ask Kafka for the same.
    let hour_ago = (jiff::Timestamp::now().as_millisecond() / MINUTE - 60) * MINUTE;
    let last_hour = messages - count(&before(hour_ago, admin, topic, &letters).await?);
    Ok(Some(Letters { last_hour: Some(last_hour), ..letters }))
}

/// Those that Kafka deletes before long.
pub async fn going(
    admin: &Admin,
    topic: &Topic,
    configs: &Configs,
    letters: &Letters,
) -> Result<Vec<Span>, AdminError> {
    match plan::late(configs, jiff::Timestamp::now().as_millisecond()) {
        Some(late) => before(late, admin, topic, letters).await,
        None => Ok(vec![]),
    }
}

async fn before(time: i64, admin: &Admin, topic: &Topic, letters: &Letters) -> Result<Vec<Span>, AdminError> {
    if letters.oldest.is_none_or(|oldest| oldest >= time) {
        return Ok(vec![]);
    }
    let partition = |span: &Span| TopicPartition::new(&topic.name, span.partition);
    let found = admin.positions_of(letters.spans.iter().map(partition).collect(), OffsetSpec::AtTime(time)).await?;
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
