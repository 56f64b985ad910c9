//! Gives a queue the part of its status that needs no history. The failure rate, the trend
//! and the expired messages take a watching operator, and are left out.

use crate::declared::Manifest;
use crate::{Direct, MAX_AGE, cannot_read};
use jiff::Timestamp;
use redrive_api::conditions::{self, ConditionStatus};
use redrive_api::{Backlog, BrokerStatus, DlqReason, SourceStatus, Time, TopicStatus};
use redrive_core::queue::scope::Scope;
use redrive_core::queue::topics::{full_spans, has_original_timestamps, log_ranges};
use redrive_core::queue::{Queue, sources};
use redrive_core::time::{Millis, now, to_second};
use redrive_core::verify::positions::{self, CheckRequest};
use redrive_kafka::admin::{OffsetSpec, Topic, TopicLookup, required_acl};
use redrive_kafka::share_groups::GroupKind;
use redrive_kafka::{Span, TopicPartition, topic_id_text};
use std::collections::BTreeSet;
use std::time::Duration;

pub struct QueueSurvey {
    pub queue: Queue,
    pub topic: TopicLookup,
    /// The offsets of each partition of the dead-letter topic.
    pub spans: Vec<Span>,
    /// The topics on which the group has offsets, or `None` if ACLs hide them.
    pub committed: Option<BTreeSet<String>>,
}

impl QueueSurvey {
    pub fn into_readable_queue(self) -> Result<Queue, String> {
        let topic = &self.queue.dead_letter_topic;
        match self.topic {
            TopicLookup::Found(_) => Ok(self.queue),
            TopicLookup::NotAuthorized => Err(denied(topic)),
            TopicLookup::Missing | TopicLookup::Invalid => {
                Err(format!("There is no topic {topic}."))
            }
        }
    }
}

pub fn denied(topic: &str) -> String {
    let acl = required_acl("Read", "topic", topic);
    format!("This Kafka user may not read {topic}. It needs {acl}.")
}

/// Returns the topics on which the group has offsets, or `None` if ACLs hide them.
pub async fn committed(direct: &Direct, group: &str) -> Result<Option<BTreeSet<String>>, String> {
    if !direct.has_offsets_topic {
        return Ok(Some(BTreeSet::new()));
    }
    let is_share_group = direct.groups.get(group) == Some(&GroupKind::Share);
    match sources::committed(&direct.admin, group, is_share_group).await {
        Err(error) if error.is_not_authorized() => Ok(None),
        topics => topics.map(Some).map_err(cannot_read),
    }
}

pub async fn observe(direct: &Direct, manifest: &mut Manifest) -> Result<QueueSurvey, String> {
    let (admin, resource) = (&direct.admin, manifest.resource());
    let name = resource.declared_topic().unwrap_or_default().to_owned();
    let group = resource.group_id().to_owned();
    let (topic, committed) = tokio::join!(admin.topic(&name), committed(direct, &group));
    let (topic, committed) = (topic.map_err(cannot_read)?, committed?);
    let read = committed.clone().unwrap_or_default();
    let sources = match resource.application() {
        Some(spec) => sources::of_application(spec, &read),
        None => read,
    };

    let is_application = resource.application().is_some();
    let status = manifest.status_mut();
    status.share_group = is_application && direct.groups.get(&group) == Some(&GroupKind::Share);
    status.broker = Some(BrokerStatus {
        cluster_id: Some(direct.cluster_id.clone()),
        ..BrokerStatus::default()
    });
    status.sources = source_statuses(direct, &sources).await?;
    let (settings, services) = (direct.settings.clone(), direct.services.clone());
    let queue = Queue::resolve(manifest.resource(), name, settings, services);
    let mut survey = QueueSurvey {
        queue: queue.ok_or("The queue has no status.")?,
        topic: topic.clone(),
        spans: Vec::new(),
        committed,
    };
    if let Some(topic) = topic.found() {
        add_topic(&mut survey, topic, manifest).await?;
    }
    Ok(survey)
}

async fn source_statuses(
    direct: &Direct,
    sources: &BTreeSet<String>,
) -> Result<Vec<SourceStatus>, String> {
    let lookups = direct.admin.topics(sources).await.map_err(cannot_read)?;
    let status = |topic: &Topic| SourceStatus {
        topic: topic.name.clone(),
        id: topic_id_text(topic.id),
        since: time(now()),
        other_until: None,
        earlier: Vec::new(),
    };
    let found = lookups.values().filter_map(TopicLookup::found);
    Ok(found.map(status).collect())
}

async fn add_topic(
    survey: &mut QueueSurvey,
    topic: &Topic,
    manifest: &mut Manifest,
) -> Result<(), String> {
    let queue = &survey.queue;
    let log = log_ranges(&queue.admin, topic).await.map_err(cannot_read)?;
    let spans = full_spans(&log);
    let messages = spans.iter().map(|span| span.until - span.from).sum();
    if messages > 0 && positions::needs_samples(queue) {
        let request = CheckRequest {
            queue,
            dlq_id: topic.id,
            spans: &spans,
            max_age: MAX_AGE,
            unexpected: &Default::default(),
        };
        Box::pin(positions::check(request))
            .await
            .map_err(cannot_read)?;
    }

    let original_timestamps = has_original_timestamps(&Scope::new(queue)).await;
    let status = manifest.status_mut();
    status.topic = Some(TopicStatus {
        name: topic.name.clone(),
        id: Some(topic_id_text(topic.id)),
        ..TopicStatus::default()
    });
    status.backlog = Some(Backlog {
        messages,
        newest_time: newest(queue, &spans).await?.map(time),
        original_timestamps: original_timestamps.map_err(cannot_read)?,
        provisional: true,
        ..Backlog::default()
    });
    conditions::set(
        &mut status.conditions,
        conditions::READY,
        ConditionStatus::True,
        DlqReason::Ready,
        "inferred from Kafka, without an operator",
        None,
        &time(now()),
    );

    survey.queue = queue.clone().with_latest_samples();
    survey.spans = spans;
    Ok(())
}

async fn newest(queue: &Queue, spans: &[Span]) -> Result<Option<Millis>, String> {
    let partition = |span: &Span| TopicPartition::new(&queue.dead_letter_topic, span.partition);
    let partitions = spans.iter().map(partition).collect();
    let positions = queue
        .admin
        .batched_positions(partitions, OffsetSpec::Newest);
    let positions = positions.await.map_err(cannot_read)?;
    let times = positions.into_values().flatten().map(|it| it.timestamp);
    Ok(times.filter(|time| *time >= 0).max())
}

/// A query reports why a count fails, so here it only stays provisional.
pub async fn add_count(direct: &Direct, queue: &Queue, manifest: &mut Manifest, limit: Duration) {
    let Some(open) = direct.backlogs.count_within(queue, limit).await else {
        return;
    };
    let unless_zero = |count: u64| (count > 0).then_some(count.cast_signed());
    let backlog = manifest.status_mut().backlog.get_or_insert_default();
    *backlog = Backlog {
        not_replayed: Some(open.count.cast_signed()),
        unconfirmed: unless_zero(open.unconfirmed),
        lost: unless_zero(open.lost),
        unsettled: unless_zero(open.unsettled),
        held_back: unless_zero(open.held_back),
        oldest_open_time: open.oldest_failure.map(time),
        expiry_time: open.deadline.as_ref().map(|deadline| time(deadline.at)),
        expiry_topic: open.deadline.as_ref().map(|it| it.topic.clone()),
        size_limited_topic: open.size_limited_topic.clone(),
        provisional: false,
        ..backlog.clone()
    };
}

pub fn time(millis: Millis) -> Time {
    Time(to_second(millis).max(Timestamp::UNIX_EPOCH))
}
