//! Reads the backlog, the open count, the source topics and the health of the schemas.

pub mod access;
pub mod backlog;
pub mod count_inputs;
mod count_state;
pub mod ledger_cache;
mod lost_entries;
pub mod open_counts;
mod owners;
mod poller;
pub mod snapshot;
pub mod sources;
mod truncation;
mod unreadable;
mod wrong_sends;

use self::access::AccessCache;
use self::count_inputs::{CountInputs, OtherQueueBacklog, Retention};
use self::ledger_cache::{LedgerCache, LedgerView};
use self::open_counts::OpenCounts;
use self::poller::{CountedQueue, Pollers};
use self::snapshot::{BacklogStats, OpenCount, OpenSummary, QueueState};
use super::auto_replay::ledger_loss::LedgerLosses;
use super::plan::masks;
use crate::api::QueueResource;
use crate::controllers::context::Context;
use crate::controllers::queue_cache::{QueueKey, Target};
use crate::kafka::admin::Topic;
use crate::kafka::reader::expect_rereads;
use crate::kafka::settings::Settings;
use redrive_core::backlog::LastCount;
use redrive_core::payload::schemas::SchemaHealth;
use redrive_core::queue::Queue;
use redrive_core::time::{Millis, now};
use std::collections::BTreeMap;
use std::sync::Arc;

const RECENT_FAILURE: Millis = 600_000;

/// Counts the open messages of all queues, and checks what their replays may do. Clones share their
/// state.
#[derive(Clone, Default)]
pub struct CountService {
    pub ledgers: LedgerCache,
    open_counts: OpenCounts,
    pub access: AccessCache,
    pub pollers: Pollers,
    ledger_losses: LedgerLosses,
}

impl CountService {
    /// Returns `None` if the topic is missing or the ledger is unreadable. The status then only
    /// omits the open count.
    pub async fn ledger_view(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: &Settings,
        kafka: &QueueState<'_>,
    ) -> Option<LedgerView> {
        let Some(topic) = kafka.topic.found() else {
            self.forget(&QueueKey::of(object));
            return None;
        };
        let sources = object
            .queue_status()
            .map_or(&[][..], |status| &status.sources);
        let view = self
            .ledgers
            .view(context, settings, topic.id, sources)
            .await;
        if let Err(error) = &view {
            tracing::warn!(topic = topic.name, %error, "cannot count the open dead letters");
            context
                .metrics
                .failed(object.queue_kind().singular(), "ReadLedger");
        }
        let view = view.ok()?;
        if view.needs_packer {
            context.packing.request(kafka.cluster_id, topic.id);
        }
        for uid in &view.replays_in_flight {
            context.recoveries.request(QueueKey::of(object), uid);
        }
        Some(view)
    }

    /// Returns the backlog of `kafka` with its open count and its truncations.
    pub async fn count(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: Settings,
        kafka: &QueueState<'_>,
        view: &LedgerView,
    ) -> Option<BacklogStats> {
        let (stats, topic) = (kafka.backlog?, kafka.topic.found()?);
        self.pollers
            .watch_ends(QueueKey::of(object), &settings, &topic.name, &stats.ends);
        let truncated = self.truncations(context, object, &settings, (topic, stats), view);
        let truncated = Box::pin(truncated).await;
        let open = match truncated {
            Some(_) => {
                self.count_open(context, object, settings, kafka, view)
                    .await
            }
            // New dead letters might pass for the closed ones whose offsets they have.
            None => OpenCount::Counting,
        };
        Some(BacklogStats {
            open,
            truncated,
            pack_bytes_per_day: view.pack_bytes_per_day,
            ..stats.clone()
        })
    }

    /// Returns `None` if the check has failed. The next reconcile repeats it.
    async fn truncations(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: &Settings,
        (topic, stats): (&Topic, &BacklogStats),
        view: &LedgerView,
    ) -> Option<BTreeMap<i32, i64>> {
        let suspects = truncation::suspects(object, topic.id, &stats.ends);
        if suspects.is_empty() {
            return Some(BTreeMap::new());
        }
        let queue = Queue::resolve(
            object,
            topic.name.clone(),
            settings.clone(),
            context.services(),
        )?;
        match truncation::record(context, &queue, topic.id, view, &suspects).await {
            Ok(truncated) => {
                if !truncated.is_empty() {
                    self.forget(&QueueKey::of(object));
                    context.backlogs.forget_dead_letters(&queue, topic.id).await;
                }
                Some(truncated)
            }
            Err(error) => {
                tracing::warn!(topic = topic.name, %error, "cannot check or record whether the topic was truncated");
                context
                    .metrics
                    .failed(object.queue_kind().singular(), "ReadDeadLetter");
                None
            }
        }
    }

    async fn count_open(
        &self,
        context: &Context,
        object: &dyn QueueResource,
        settings: Settings,
        kafka: &QueueState<'_>,
        view: &LedgerView,
    ) -> OpenCount {
        let (Some(stats), Some(topic)) = (kafka.backlog, kafka.topic.found()) else {
            return OpenCount::Unknown;
        };
        let name = QueueKey::of(object);
        if super::auto_replay::is_busy(object) {
            expect_rereads(&settings, &topic.name);
        }
        if let Some(entry) = &view.unreadable {
            return unreadable::observe(context, object, &settings, (topic.id, stats), entry).await;
        }
        if let Some(count) = lost_entries::observe(context, object, &settings, topic, view).await {
            return count;
        }
        if !self
            .ledger_losses
            .record(context, object, &settings, kafka)
            .await
        {
            return OpenCount::Unknown;
        }
        let last_count = LastCount::of(object);
        if stats.messages == 0 && !last_count.has_open_messages() {
            self.forget(&QueueKey::of(object));
            return OpenCount::Counted {
                summary: OpenSummary::default(),
                is_provisional: false,
            };
        }
        let count = async {
            let Some(mut queue) =
                Queue::resolve(object, topic.name.clone(), settings, context.services())
            else {
                return OpenCount::Counting;
            };
            queue.cluster_id = kafka.cluster_id.into();
            let tracker = context.backlogs.tracker(&queue, topic.id);
            tracker.set_sources(kafka.source_ids.keys().cloned().collect());
            let inputs = count_inputs(context, object, &queue, kafka, view);
            let mut count = self
                .open_counts
                .get(
                    context,
                    name.clone(),
                    queue.clone(),
                    topic.id,
                    inputs,
                    last_count,
                )
                .await;
            if let OpenCount::Counted { summary, .. } = &mut count {
                summary.traffic = tracker.traffic.measure(&queue);
                summary.failures = tracker.traffic.recent_failures();
                // The group is sampled only from its first failure on, so the meter misses that.
                summary.failures.has_any |=
                    summary.count > 0 && stats.newest > Some(now() - RECENT_FAILURE);
            }
            let is_sampled = match &count {
                OpenCount::Counted { summary, .. } => summary.count > 0 || summary.failures.has_any,
                _ => true,
            };
            let queue = Arc::new(queue);
            let counted = CountedQueue {
                cluster_id: queue.cluster_id.clone(),
                dlq_id: topic.id,
                sources: queue.sources.iter().map(|it| it.topic.clone()).collect(),
                ledger_revision: view.revision,
                sampled: is_sampled.then(|| queue.clone()),
            };
            self.pollers.watch_count(name, &queue.settings, counted);
            count
        };
        let mut count = Box::pin(count).await;
        if let OpenCount::Counted { summary, .. } = &mut count {
            owners::remove_declared(&context.queues, &mut summary.other_owners, kafka);
        }
        count
    }

    pub fn forget(&self, queue: &QueueKey) {
        self.open_counts.forget(queue);
        self.pollers.forget_count(queue);
    }
}

fn count_inputs(
    context: &Context,
    object: &dyn QueueResource,
    queue: &Queue,
    kafka: &QueueState<'_>,
    view: &LedgerView,
) -> CountInputs {
    CountInputs {
        spans: kafka
            .backlog
            .map(|stats| stats.spans.clone())
            .unwrap_or_default(),
        ledger_id: view.ledger_id,
        ledger_revision: view.revision,
        auto_replay: queue.auto_replay_selection(),
        format: queue.format.clone(),
        retention: Retention::new(kafka.topic_configs),
        recorded_sources: queue.sources.clone(),
        source_ids: kafka.source_ids.clone(),
        needed_sources: BTreeMap::new(),
        other_queues: other_queues(context, object),
    }
}

/// Returns the size and the newest time of each other topic to which the application writes dead
/// letters.
fn other_queues(context: &Context, object: &dyn QueueResource) -> Vec<OtherQueueBacklog> {
    if object.application().is_none() {
        return Vec::new();
    }
    let of_group = context
        .queues
        .naming(&[Target::Group(object.group_id().into())]);
    let others = of_group.sorted().into_iter().filter(|other| {
        other.queue_namespace() == object.queue_namespace() && other.dlq_ref() != object.dlq_ref()
    });
    let backlogs = others.filter_map(|other| other.queue_status()?.backlog.as_ref());
    backlogs
        .map(|backlog| OtherQueueBacklog {
            messages: backlog.messages,
            newest_time: backlog.newest_time.clone(),
        })
        .collect()
}

pub async fn schema_health(context: &Context, object: &dyn QueueResource) -> SchemaHealth {
    let stricter_queue = stricter_queue(context, object);
    let Some(spec) = object.payload() else {
        return SchemaHealth {
            stricter_queue,
            ..SchemaHealth::default()
        };
    };
    let check = async {
        let (health, unused_masks) = tokio::join!(
            context
                .schemas
                .health(object.queue_namespace(), object.kafka(), spec),
            unused_masks(context, object)
        );
        SchemaHealth {
            unused_masks: unused_masks.unwrap_or_default(),
            stricter_queue,
            ..health
        }
    };
    Box::pin(check).await
}

fn stricter_queue(context: &Context, object: &dyn QueueResource) -> Option<String> {
    let sources = object.queue_status()?.sources.iter();
    let sources: Vec<_> = sources
        .map(|source| Target::Source(source.topic.clone()))
        .collect();
    let readers = context.queues.naming(&sources);
    let stricter = readers.sorted().into_iter().find(|&other| {
        other.object_meta().uid != object.object_meta().uid && masks::is_stricter(other, object)
    });
    stricter.map(|other| {
        format!(
            "{} {}/{}",
            other.queue_kind(),
            other.queue_namespace(),
            other.queue_name()
        )
    })
}

async fn unused_masks(context: &Context, object: &dyn QueueResource) -> Option<Vec<String>> {
    object.masks().first()?;
    let topic = object.queue_status()?.topic.as_ref()?.name.clone();
    let settings = context
        .connections
        .resolve_queue(&context.client, object)
        .await
        .ok()?;
    let queue = Queue::resolve(object, topic, settings, context.services())?;
    Some(context.mask_checks.unused(object, &queue).await)
}
