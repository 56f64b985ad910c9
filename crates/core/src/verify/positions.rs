//! Decides when to check a queue's positions, and by which dead letters. `records` reads what those
//! name, and `report` has the rules.

mod copies;
mod corrections;
mod labels;
mod records;
mod report;
mod sample;

use self::records::ReportRequest;
use self::sample::Sample;
use super::inspector::{Inspector, search};
use crate::api::{ConsumerGroupDLQSpec, DeadLetterFormat};
use crate::error::ScanError;
use crate::format::Format;
use crate::format::infer::{Place, SampledRecord};
use crate::kafka::offset_set::PartitionSets;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::kafka::{Span, TopicId, TopicPartition, task};
use crate::ledger::dead_letter::DeadLetter;
use crate::message::resolve::MAX_CLOCK_SKEW;
use crate::queue::Queue;
use crate::queue::positions::{MappingFault, PositionCheck, PositionReport};
use crate::queue::sampler;
use crate::queue::scope::Scope;
use crate::queue::topics::{
    TopicInfo, dead_letter_log, find_dead_letter_topic, full_spans, look_up,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Duration, Instant};

/// Each sample costs reads of the source, so there are fewer than for the format.
const NEWEST: i64 = 12;
/// Limits the dead letters that are sampled because they were unexpected, and those that are
/// sampled again because they were refuted.
const MAX_CHOSEN: usize = 8;
/// With fewer, each new dead letter is worth a check.
const ENOUGH: usize = 8;
/// Copies that cannot be compared are unexpected to every preview, but rarely worth a new search.
const INCOMPARABLE_FOR: Duration = Duration::from_mins(5);
const MAX_AGE_FOR_PREVIEW: Duration = Duration::from_secs(60);

type Topics = BTreeMap<String, TopicInfo>;

pub struct CheckRequest<'a> {
    pub queue: &'a Queue,
    pub dlq_id: TopicId,
    pub spans: &'a [Span],
    /// How long a check stands while new dead letters arrive.
    pub max_age: Duration,
    /// Dead letters that a scan could not match with their records.
    pub unexpected: &'a PartitionSets,
}

/// The other formats have an exact copy or the original's timestamp, which a scan compares without
/// any samples.
pub fn needs_samples(queue: &Queue) -> bool {
    use DeadLetterFormat::{Custom, SmallRye};
    matches!(queue.format.name(), Some(Custom | SmallRye)) && !queue.is_format_pending
}

/// Returns the queue with samples that are recent enough to send by, and that include the
/// `unexpected` dead letters.
pub async fn refresh(queue: &Queue, unexpected: &PartitionSets) -> Result<Box<Queue>, ScanError> {
    if needs_samples(queue) || (queue.format.name().is_some() && !unexpected.is_empty()) {
        let scope = Scope::new(queue);
        let topic = find_dead_letter_topic(&scope).await?;
        let request = CheckRequest {
            queue,
            dlq_id: topic.id,
            spans: &full_spans(&dead_letter_log(&scope, &topic).await?),
            max_age: MAX_AGE_FOR_PREVIEW,
            unexpected,
        };
        check(request).await?;
    }
    Ok(Box::new(queue.clone().with_latest_samples()))
}

/// Returns the last check, after making a new one if that is due. From then on, it applies to every
/// [`Queue::with_latest_samples`].
pub async fn check(request: CheckRequest<'_>) -> Result<Arc<PositionCheck>, ScanError> {
    let queue = request.queue;
    let checks = &queue.services().positions;
    let slot = checks.slot(queue);
    let _turn = slot.turn.lock().await;
    let last = slot
        .last
        .lock()
        .clone()
        .filter(|last| last.dlq_id == request.dlq_id);
    if let Some(last) = last.clone().filter(|last| !is_due(last, &request)) {
        return Ok(last);
    }

    let permits = checks.permits(&queue.settings);
    let _permit = permits.acquire().await;
    let previous = last.as_ref().map(|last| &last.report);
    let mut read = choose(&request, previous);
    // Comparing large copies that are not exact can take seconds.
    let judging = Box::pin(async {
        let report = sample_and_judge(queue, &read, previous).await?;
        let Some(own) = find_naming_group(&request, &report, last.as_deref()).await? else {
            return Ok(report);
        };
        read.insert(own.partition, own.offset);
        sample_and_judge(queue, &read, previous).await
    });
    let report = task::without_delaying_others(judging).await?;
    if previous.is_none_or(|previous| previous.faults != report.faults) && !report.faults.is_empty()
    {
        tracing::warn!(queue.group, faults = ?report.faults, "sampled dead letters contradict the mapping");
    }
    let check = Arc::new(PositionCheck {
        report,
        dlq_id: request.dlq_id,
        spans: request.spans.to_vec(),
        read,
        at: Instant::now(),
    });
    *slot.last.lock() = Some(check.clone());
    Ok(check)
}

fn is_due(last: &PositionCheck, request: &CheckRequest<'_>) -> bool {
    let (age, report) = (last.at.elapsed(), &last.report);
    let has_grown = last.spans != request.spans;
    if report.sampled >= ENOUGH && report.confirmed == 0 && report.faults.is_empty() {
        return has_grown && age >= INCOMPARABLE_FOR;
    }
    let unexpected = first_within(request.unexpected, request.spans);
    let is_new = |(partition, offset): (i32, i64)| !last.read.contains(partition, offset);
    let has_few = last.read.count() < ENOUGH as u64;
    unexpected.into_iter().any(is_new) || (has_grown && (has_few || age >= request.max_age))
}

/// Adds the dead letters that were unexpected, and those that the last report depends on.
fn choose(request: &CheckRequest<'_>, previous: Option<&PositionReport>) -> PartitionSets {
    let mut chosen = sampler::choose(request.spans, 1, NEWEST);
    let earlier = previous
        .into_iter()
        .flat_map(|it| [&it.refuted, &it.naming_group]);
    for dead_letters in earlier.chain([request.unexpected]) {
        for (partition, offset) in first_within(dead_letters, request.spans) {
            chosen.insert(partition, offset);
        }
    }
    chosen
}

fn first_within(dead_letters: &PartitionSets, spans: &[Span]) -> Vec<(i32, i64)> {
    let mut first = Vec::new();
    for span in spans {
        if let Some(offsets) = dead_letters.get(&span.partition) {
            let offsets = offsets.within(span.from, span.until);
            let room = MAX_CHOSEN - first.len();
            first.extend(
                offsets
                    .iter()
                    .take(room)
                    .map(|offset| (span.partition, offset)),
            );
        }
    }
    first
}

/// The group's own dead letters may be anywhere between those of a group that Kafka does not list.
/// Only the dead letters since the `last` check are searched.
async fn find_naming_group(
    request: &CheckRequest<'_>,
    report: &PositionReport,
    last: Option<&PositionCheck>,
) -> Result<Option<Record>, ScanError> {
    if report.possible_labels.is_empty() {
        return Ok(None);
    }
    let mut spans = request.spans.to_vec();
    if let Some(last) = last.filter(|last| last.report.possible_labels == report.possible_labels) {
        for span in &mut spans {
            let searched = last.spans.iter().find(|it| it.partition == span.partition);
            span.from = span.from.max(searched.map_or(0, |it| it.until));
        }
    }
    spans.retain(|span| span.from < span.until);

    let queue = request.queue;
    let names_group = |record: &Record| {
        report.possible_labels.iter().any(|place| match place {
            Place::Header(name) => record.headers.iter().any(|header| {
                header.key == name.as_bytes() && header.value == Some(queue.group.as_bytes())
            }),
            Place::Path(_) => {
                SampledRecord::new(record.clone()).text(place) == Some(queue.group.as_str())
            }
        })
    };
    let (mut found, _) = search(
        &queue.settings,
        &queue.dead_letter_topic,
        &spans,
        names_group,
    )
    .await?;
    Ok(found.pop())
}

async fn sample_and_judge(
    queue: &Queue,
    chosen: &PartitionSets,
    previous: Option<&PositionReport>,
) -> Result<PositionReport, ScanError> {
    let format = queue.format.declared();
    let fetcher = Fetcher::read_committed(&queue.settings);
    let records =
        sampler::read(fetcher, &queue.dead_letter_topic, chosen, Record::detached).await?;
    let is_unreadable = format.name() == Some(DeadLetterFormat::Custom)
        && !records.is_empty()
        && records.iter().all(|record| format.parse(record).is_err());
    let mut samples = Sample::all_own(&format, &queue.group, records.clone());
    samples.retain(|sample| !predates_recreation(queue, &sample.dead_letter));
    if samples.is_empty() && !is_unreadable {
        return Ok(PositionReport::default());
    }
    // The logs are read after the dead letters, so that they hold every record that those name.
    let committed = committed_offsets(queue).await?;
    let topics = source_topics(queue, &committed).await?;
    let inspector = Inspector {
        admin: &queue.admin,
        settings: &queue.settings,
        group: &queue.group,
        all_groups: &BTreeSet::new(),
        all_topics: &BTreeSet::new(),
        sources: &topics.keys().cloned().collect(),
        committed: &committed,
    };
    let request = ReportRequest {
        format: &format,
        dead_letter_topic: &queue.dead_letter_topic,
        retry_topics: queue.settlement.declared_retry_topics(),
        topics: &topics,
        recorded_sources: &queue.sources,
        previous,
    };
    if is_unreadable {
        return records::report_unreadable(&inspector, &request, records).await;
    }
    records::report(&inspector, &request, samples).await
}

/// Whether these dead letters contradict the spec of a queue that does not exist yet. The oldest
/// may be from before a migration, so a few wrong positions do not.
pub async fn contradict(
    inspector: &Inspector<'_>,
    spec: &ConsumerGroupDLQSpec,
    dead_letters: Vec<Record>,
    topics: &Topics,
) -> Result<bool, ScanError> {
    let format = Format::of_application(spec);
    let mut samples = Sample::all_own(&format, &spec.group_id, dead_letters);
    samples.retain(|sample| sample.dead_letter.source.is_known());
    let request = ReportRequest {
        format: &format,
        dead_letter_topic: &spec.topic.name,
        retry_topics: &spec.retry_topics,
        topics,
        recorded_sources: &[],
        previous: None,
    };
    let report = Box::pin(records::report(inspector, &request, samples)).await?;
    let is_serious = |fault: &MappingFault| match fault {
        MappingFault::WrongRecords => 2 * report.refuted.count() >= report.confirmed as u64,
        MappingFault::StripsOwnHeader { is_accident, .. } => *is_accident,
        _ => true,
    };
    Ok(report.faults.iter().any(is_serious))
}

fn predates_recreation(queue: &Queue, dead_letter: &DeadLetter) -> bool {
    queue.sources.iter().any(|source| {
        Some(source.topic.as_str()) == dead_letter.source.topic()
            && source.other_until.is_some()
            && dead_letter.timestamp < source.since.0.as_millisecond() + MAX_CLOCK_SKEW
    })
}

async fn committed_offsets(queue: &Queue) -> Result<BTreeMap<TopicPartition, i64>, ScanError> {
    let offsets = match queue.settlement.offsets(&queue.admin, &queue.group).await {
        Err(error) if error.is_not_authorized() => return Ok(BTreeMap::new()),
        offsets => offsets?,
    };
    let started = offsets
        .into_iter()
        .filter_map(|(at, offset)| Some((at, offset.start?)));
    Ok(started.collect())
}

/// Returns the readable topics that the group reads, or is declared to.
async fn source_topics(
    queue: &Queue,
    committed: &BTreeMap<TopicPartition, i64>,
) -> Result<Topics, ScanError> {
    let mut names: BTreeSet<_> = committed.keys().map(|at| at.topic.clone()).collect();
    if names.is_empty() {
        // A consumer that commits only its successes may have no offsets yet.
        let assigned = queue.admin.partition_owners(&queue.group).await?;
        names.extend(assigned.into_keys().map(|at| at.topic));
    }
    names.extend(queue.declared_sources.iter().cloned());
    names.remove(&queue.dead_letter_topic);
    let mut topics = look_up(&queue.admin, &names).await?;
    topics.retain(|_, topic| topic.is_readable());
    Ok(topics)
}
