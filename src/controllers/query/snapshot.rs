//! The state that every query starts from: the queue's dead-letter topic and its ledger history.

use super::error::QueryError;
use super::page::first_ranges;
use crate::api::dlq_query::Uncertain;
use crate::api::{ShareGroupDLQ, conditions};
use crate::controllers::context::Context;
use crate::kafka::offset_set::{PartitionSets, by_partition};
use crate::kafka::{Coordinates, Span};
use crate::ledger::{History, HistoryCache, Ledger, ReplayHistory, Start};
use crate::queue::Queue;
use crate::scan::classify::PastReplays;
use crate::scan::scanner::incremental::IncrementalScanner;
use crate::scan::scope::{ScanError, Scope};
use crate::scan::select::Matcher;
use crate::scan::topics::{find_dead_letter_topic, full_spans, log_ranges};
use kube::ResourceExt;
use std::collections::BTreeSet;
use std::sync::Arc;

pub struct Snapshot<'a> {
    pub scope: Scope<'a>,
    /// The offset range of each partition, from log start to log end.
    pub spans: Vec<Span>,
    pub past_replays: PastReplays,
    history: Arc<History>,
    /// The topics that the group reads or has read.
    sources: BTreeSet<String>,
}

/// Resolves the queue even if it is not Ready, because a broken queue is the one that users want to inspect.
pub async fn resolve_queue(context: &Context, dlq: &ShareGroupDLQ) -> Result<Queue, QueryError> {
    let not_ready = |cause| QueryError::QueueNotReady { name: dlq.name_any(), cause };
    let topic = dlq.status.as_ref().and_then(|status| status.topic.as_ref());
    let topic = topic.ok_or_else(|| not_ready(ready_message(dlq)))?;
    let namespace = dlq.namespace().unwrap_or_default();
    let settings = match context.connections.last_resolved(&namespace, &dlq.spec.kafka) {
        Some(settings) => Ok(settings),
        None => context.connections.resolve(&context.client, &namespace, &dlq.spec.kafka).await,
    };
    let settings = settings.map_err(|error| not_ready(error.to_string()))?;
    Queue::resolve(dlq, topic.name.clone(), settings, context.services()).ok_or_else(|| not_ready(ready_message(dlq)))
}

fn ready_message(dlq: &ShareGroupDLQ) -> String {
    let ready = conditions::find(dlq.conditions(), conditions::READY);
    ready.map_or("it has not been reconciled yet. Retry in a moment".into(), |ready| ready.message.clone())
}

async fn source_topics(queue: &Queue) -> Result<BTreeSet<String>, ScanError> {
    let current = queue.admin.share_group_offsets(&queue.group, None).await?.into_keys().map(|at| at.topic);
    Ok(queue.sources.iter().map(|source| source.topic.clone()).chain(current).collect())
}

impl<'a> Snapshot<'a> {
    pub async fn read(queue: &'a Queue, ledger_topic: &str, histories: &HistoryCache) -> Result<Self, ScanError> {
        let admin = &queue.admin;
        let scope = Scope::new(queue);
        let topic = find_dead_letter_topic(&scope).await?;
        let history = async {
            let Some(ledger) = Ledger::find(admin, ledger_topic).await? else { return Ok(Arc::default()) };
            Ok(histories.read(&ledger, admin, &queue.settings, topic.id).await?)
        };
        let (log, sources, history) = tokio::try_join!(log_ranges(admin, &topic), source_topics(queue), history)?;
        let topic_names = sources.iter().cloned().chain(history.topics()).collect();
        let past_replays = PastReplays::new(&scope, &history, &admin.topic_ids(&topic_names).await?);
        Ok(Self { scope, spans: full_spans(&log), past_replays, history, sources })
    }

    pub fn scanner(&self, matcher: Matcher) -> IncrementalScanner<'_> {
        IncrementalScanner::new(&self.scope, matcher, &self.past_replays, &self.sources)
    }

    /// The coordinates of an offset in the dead-letter topic.
    pub fn coordinates(&self, partition: i32, offset: i64) -> Coordinates {
        Coordinates::new(self.scope.dead_letter_topic, partition, offset)
    }

    /// The replays of this queue's group. Other groups may share the topic.
    pub fn replays(&self) -> impl Iterator<Item = (&Start, &ReplayHistory)> {
        let replays = self.history.replays.values().filter(|replay| replay.is_for_group(self.scope.group));
        replays.filter_map(|replay| Some((replay.start.as_ref()?, replay)))
    }

    /// The uncertain dead letters that retention has not deleted and no replay has dismissed.
    pub fn uncertain(&self) -> Option<Uncertain> {
        let interrupted = self.past_replays.interrupted();
        if interrupted.is_empty() {
            return None;
        }
        let in_log =
            |span: &Span| Some((span.partition, interrupted.get(&span.partition)?.within(span.from, span.until)));
        let mut uncertain: PartitionSets = self.spans.iter().filter_map(in_log).collect();
        for (start, replay) in self.replays() {
            by_partition::subtract(&mut uncertain, &replay.dismissed());
            by_partition::subtract(&mut uncertain, &start.redundant);
        }
        let count = by_partition::count(&uncertain);
        let (offsets, offsets_complete) = first_ranges(&uncertain);
        (count > 0).then_some(Uncertain { count, offsets, offsets_complete })
    }

    /// Finds a replay by UID, or the latest one with that name.
    pub fn replay(&self, name: &str) -> Result<(&Start, &ReplayHistory), QueryError> {
        let named = self.replays().filter(|(start, _)| start.uid == name || start.name == name);
        named.max_by_key(|(start, _)| start.at).ok_or_else(|| QueryError::ReplayNotFound(name.into()))
    }
}
