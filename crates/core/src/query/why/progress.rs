//! Reads how far the group has come. It must be read before the dead letters are counted, so that
//! no failure passes for a success.

use crate::engine::settle::retries::read_commits;
use crate::error::ScanError;
use crate::kafka::admin::OffsetSpec;
use crate::kafka::reader::Fetcher;
use crate::kafka::{Coordinates, Isolation, TopicId, TopicPartition};
use crate::ledger::{Position, PositionSet};
use crate::query::snapshot::Snapshot;
use crate::queue::topics::look_up;
use std::collections::{BTreeMap, BTreeSet};

const MAX_RETRYING: usize = 5000;

pub struct GroupProgress {
    /// The offset in each partition below which the group has passed every record.
    pub passed: BTreeMap<TopicPartition, i64>,
    /// The passed records that are waiting in a retry topic. `None` if they cannot all be
    /// identified.
    pub retrying: Option<PositionSet>,
}

impl GroupProgress {
    pub async fn read(snapshot: &Snapshot<'_>) -> Result<Self, ScanError> {
        let passed = passed(snapshot).await?;
        let retrying = retrying(snapshot).await.unwrap_or_else(|error| {
            tracing::warn!(%error, snapshot.scope.group, "cannot read the retry topics");
            None
        });
        Ok(Self { passed, retrying })
    }
}

/// A share group's start offset trails by one state write. Without lag, it has passed the end that
/// the log had before.
async fn passed(snapshot: &Snapshot<'_>) -> Result<BTreeMap<TopicPartition, i64>, ScanError> {
    let mut offsets = snapshot.group_offsets().await?;
    let idle = BTreeSet::from_iter(
        offsets
            .iter()
            .filter(|(_, offset)| offset.lag == Some(0))
            .map(|(at, _)| at.clone()),
    );
    if !idle.is_empty() {
        let ends = snapshot
            .scope
            .admin
            .offsets(&idle, OffsetSpec::Latest, Isolation::ReadCommitted)
            .await?;
        offsets = snapshot.group_offsets().await?;
        for (at, offset) in offsets
            .iter_mut()
            .filter(|(_, offset)| offset.lag == Some(0))
        {
            if let (Some(start), Some(Ok(end))) = (&mut offset.start, ends.get(at)) {
                *start = *end.max(start);
            }
        }
    }
    Ok(offsets
        .into_iter()
        .filter_map(|(at, offset)| Some((at, offset.start?)))
        .collect())
}

async fn retrying(snapshot: &Snapshot<'_>) -> Result<Option<PositionSet>, ScanError> {
    let scope = &snapshot.scope;
    let topics = snapshot.retry_topics().await?;
    let mut retrying = PositionSet::default();
    if topics.is_empty() {
        return Ok(Some(retrying));
    }

    let commits = read_commits(scope.admin, &topics).await?;
    let mut waiting = Vec::new();
    for (name, topic) in look_up(
        scope.admin,
        &topics.into_iter().map(|topic| topic.name).collect(),
    )
    .await?
    {
        if !topic.is_readable() {
            return Ok(None);
        }
        for (partition, log) in topic.log_ranges {
            let first = commits
                .get(&TopicPartition::new(&name, partition))
                .map_or(log.start, |commit| log.start.max(*commit));
            if (first..log.end).count() > MAX_RETRYING - waiting.len() {
                return Ok(None);
            }
            waiting
                .extend((first..log.end).map(|offset| Coordinates::new(&name, partition, offset)));
        }
    }

    let mut parsed = Fetcher::new(scope.settings)
        .fetch_as(&waiting, |record, _| scope.format.parse(&record))
        .await?;
    for retry in waiting.iter().filter_map(|at| parsed.take(at)) {
        let Some(retry) = retry.ok().filter(|retry| retry.source.is_known()) else {
            return Ok(None);
        };
        retrying.insert(Position::new(retry.source.record(), TopicId::nil()));
    }
    Ok(Some(retrying))
}
