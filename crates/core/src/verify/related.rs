//! Gathers the evidence about a queue that is outside its dead-letter topic: the topics that its
//! spec lists, and others that are named for its failures or retries.
//!
//! A quiet queue costs no request, unless such a topic exists.

mod retries;

pub use self::retries::retrying_group;
use self::retries::undeclared_retry_topics;
use super::rules::{has_alias, owner_field, selected_topics};
use crate::api::{ConsumerGroupDLQ, ConsumerGroupDLQSpec, RetryTopic};
use crate::cache::IdleCache;
use crate::error::ScanError;
use crate::kafka::admin::{AdminError, OffsetSpec, Topic, TopicLookup};
use crate::kafka::share_groups::Reader;
use crate::kafka::{Span, TopicPartition};
use crate::queue::Queue;
use crate::queue::related::{Listing, Strangers};
use crate::queue::samples::{SampleCache, Samples};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::{Duration, Instant, timeout};

const MAX_OTHER_TOPICS: usize = 4;
/// While dead letters arrive and nothing is in doubt, the evidence is read again this often.
const SETTLED_FOR: Duration = Duration::from_mins(5);
/// Leaves time to find out that each of the other topics does not respond.
const TIMEOUT: Duration = Duration::from_secs(25);

/// What has been read already.
pub struct Observed<'a> {
    pub object: &'a ConsumerGroupDLQ,
    pub queue: &'a Queue,
    /// The topics on which the group has offsets.
    pub committed: &'a BTreeSet<String>,
    pub spans: &'a [Span],
    pub samples: &'a Samples,
    /// Whether the group has failed on one of its own dead letters.
    pub has_cycle: bool,
    /// The time within which a change should be noticed.
    pub max_age: Duration,
}

/// The default has no evidence, as when none could be read.
#[derive(Clone, Debug, Default)]
pub struct Related {
    pub other_topics: Vec<OtherTopic>,
    /// The source and retry topics of the spec that do not exist.
    pub missing: BTreeSet<String>,
    /// The topics that the members of the group and of its retry groups read, for each group that
    /// has no offset on a topic of the spec. A group without members has none.
    pub assigned: BTreeMap<String, BTreeSet<String>>,
    /// The readers of the topics that are in doubt.
    pub readers: Vec<Reader>,
    pub undeclared_retry_topics: Vec<RetryTopic>,
    /// See [`retrying_group`].
    pub retrying_group: Option<String>,
}

/// A topic that is named for the failures of the group or of its sources, and for which the group
/// has no queue.
#[derive(Clone, Debug, Default)]
pub struct OtherTopic {
    pub name: String,
    pub samples: Samples,
    /// Whether another group has a queue for it.
    pub has_queue: bool,
}

/// A change to any of this has the evidence read again at once.
#[derive(PartialEq)]
struct Inputs {
    generation: Option<i64>,
    committed: BTreeSet<String>,
    /// The topics that need their readers looked up.
    doubted: BTreeSet<String>,
    has_failures: bool,
    has_cycle: bool,
}

struct Cached {
    inputs: Inputs,
    spans: Vec<Span>,
    read_at: Instant,
    related: Related,
    strangers: Strangers,
}

#[derive(Default)]
pub struct RelatedCache {
    /// By the object's UID.
    queues: IdleCache<String, Arc<Cached>>,
}

impl RelatedCache {
    /// Returns the last evidence if none can be read now, so that a slow broker neither raises nor
    /// ends a contradiction.
    pub async fn get(&self, observed: &Observed<'_>, samples: &SampleCache) -> Related {
        let uid = observed.object.metadata.uid.clone().unwrap_or_default();
        let generation = observed.object.metadata.generation;
        let last = self
            .queues
            .get(&uid)
            .filter(|last| last.inputs.generation == generation);
        let Some(listing) = observed
            .queue
            .services()
            .topics
            .latest(&observed.queue.settings)
        else {
            return Related::default();
        };
        let read = Self::read(observed, &listing, samples, last.as_deref());
        let cause = match timeout(TIMEOUT, Box::pin(read)).await {
            Ok(Ok(cached)) => {
                let related = cached.related.clone();
                self.queues.insert(uid, cached.into());
                return related;
            }
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        tracing::warn!(
            observed.queue.group,
            cause,
            "cannot read the group's other topics"
        );
        last.map(|last| last.related.clone()).unwrap_or_default()
    }

    async fn read(
        observed: &Observed<'_>,
        listing: &Listing,
        samples: &SampleCache,
        last: Option<&Cached>,
    ) -> Result<Cached, ScanError> {
        let mut strangers = last.map(|last| last.strangers.clone()).unwrap_or_default();
        let earlier = last.map_or(&[][..], |last| &last.related.other_topics);
        let other_topics =
            other_topics(observed, listing, samples, &mut strangers, earlier).await?;
        let inputs = Inputs {
            generation: observed.object.metadata.generation,
            committed: observed.committed.clone(),
            doubted: doubted_topics(observed, &other_topics),
            has_failures: !observed.samples.failures.is_empty(),
            has_cycle: observed.has_cycle,
        };
        let (related, spans, read_at) = match last {
            Some(last) if last.inputs == inputs && !last.is_due(observed) => {
                (last.related.clone(), last.spans.clone(), last.read_at)
            }
            _ => {
                let related = read_groups(observed, listing, &inputs.doubted).await?;
                (related, observed.spans.to_vec(), Instant::now())
            }
        };
        let related = Related {
            other_topics,
            ..related
        };
        Ok(Cached {
            inputs,
            spans,
            read_at,
            related,
            strangers,
        })
    }
}

impl Cached {
    fn is_due(&self, observed: &Observed<'_>) -> bool {
        let Related {
            missing,
            assigned,
            readers,
            undeclared_retry_topics,
            retrying_group,
            ..
        } = &self.related;
        let spec = &observed.object.spec;
        let is_unassigned = |(group, topic): (&String, &String)| {
            assigned
                .get(group)
                .is_some_and(|topics| !topics.is_empty() && !topics.contains(topic))
        };
        let is_in_doubt = !missing.is_empty()
            || !readers.is_empty()
            || !undeclared_retry_topics.is_empty()
            || retrying_group.is_some()
            || observed.has_cycle
            || declared_topics(spec).any(is_unassigned);
        let has_idle_group = assigned.values().any(BTreeSet::is_empty);
        let age = self.read_at.elapsed();
        (is_in_doubt && age >= observed.max_age)
            || ((has_idle_group || self.spans != observed.spans) && age >= SETTLED_FOR)
    }
}

/// Returns each source and retry topic of the spec, after the group that it says reads it.
fn declared_topics(spec: &ConsumerGroupDLQSpec) -> impl Iterator<Item = (&String, &String)> {
    let sources = spec
        .source_topics
        .iter()
        .chain(selected_topics(spec.auto_replay.as_deref()))
        .map(|topic| (&spec.group_id, topic));
    sources.chain(
        spec.retry_topics
            .iter()
            .map(|retry| (&retry.group_id, &retry.name)),
    )
}

fn sources(observed: &Observed<'_>) -> BTreeSet<String> {
    let declared = observed.object.spec.source_topics.iter();
    let all = observed.committed.iter().chain(declared);
    all.filter(|topic| **topic != observed.queue.dead_letter_topic)
        .cloned()
        .collect()
}

/// A topic that cannot be read keeps its `earlier` samples.
async fn other_topics(
    observed: &Observed<'_>,
    listing: &Listing,
    samples: &SampleCache,
    strangers: &mut Strangers,
    earlier: &[OtherTopic],
) -> Result<Vec<OtherTopic>, ScanError> {
    let queue = observed.queue;
    let mut sources = sources(observed);
    if sources.is_empty() {
        // The spec may name the group's only source as its dead-letter topic.
        sources.clone_from(observed.committed);
    }
    let mut names = listing.conventional(&queue.group, &sources);
    let named_for_group = names.clone();
    if !listing.names.contains(&queue.dead_letter_topic) {
        names.extend(listing.like(&queue.dead_letter_topic));
    }
    names.remove(&queue.dead_letter_topic);
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let queues = queue
        .services()
        .directory
        .find(&queue.cluster_id, &queue.group, &names);
    for own in queues.iter().filter(|other| other.group == queue.group) {
        names.remove(&own.topic);
    }

    let mut topics = Vec::new();
    for name in strangers.choose(names, MAX_OTHER_TOPICS) {
        let before = earlier.iter().find(|topic| topic.name == name);
        let mut sampled = before.map(|topic| topic.samples.clone());
        let mut attempts = strangers.attempts(&queue.admin, &queue.dead_letter_topic, &name);
        while attempts.is_due(0) {
            if let Some(read) = attempts.run(sample(observed, samples, &name)).await? {
                sampled = read;
            }
        }
        strangers.finish(attempts);
        topics.extend(sampled.map(|samples| OtherTopic {
            samples,
            has_queue: queues.iter().any(|other| other.topic == name),
            name,
        }));
    }
    // A topic with only a similar name may be another tenant's.
    topics.retain(|topic| {
        let mut failures = topic.samples.failures.iter();
        named_for_group.contains(&topic.name) || failures.any(|it| it.names_group)
    });
    Ok(topics)
}

/// Returns `None` if the topic is gone, or may not be read.
async fn sample(
    observed: &Observed<'_>,
    samples: &SampleCache,
    name: &str,
) -> Result<Option<Samples>, ScanError> {
    let queue = observed.queue;
    let lookup = queue.admin.topic(name).await?;
    let Some(topic) = lookup.found().filter(|topic| topic.operations.read) else {
        return Ok(None);
    };
    let spans = spans_of(queue, topic).await?;
    let read = samples.get(
        &queue.settings,
        observed.object,
        topic,
        &spans,
        observed.max_age,
    );
    Ok(Some(read.await?))
}

/// The requests are batched with those of other queues.
async fn spans_of(queue: &Queue, topic: &Topic) -> Result<Vec<Span>, AdminError> {
    let partitions = || {
        let ids = topic.partitions.iter().map(|partition| partition.id);
        ids.map(|id| TopicPartition::new(&topic.name, id)).collect()
    };
    let (starts, ends) = tokio::try_join!(
        queue
            .admin
            .batched_positions(partitions(), OffsetSpec::Earliest),
        queue
            .admin
            .batched_positions(partitions(), OffsetSpec::Latest)
    )?;
    let spans = starts.into_iter().filter_map(|(at, start)| {
        let until = ends.get(&at)?.as_ref().ok()?.offset;
        Some(Span {
            partition: at.partition,
            from: start.ok()?.offset,
            until,
        })
    });
    Ok(spans.collect())
}

/// Only the readers of its source show whose failure a dead letter without an owner is.
fn doubted_topics(observed: &Observed<'_>, other_topics: &[OtherTopic]) -> BTreeSet<String> {
    let Observed {
        queue, committed, ..
    } = *observed;
    let mut doubted = BTreeSet::new();
    for failure in observed
        .samples
        .failures
        .iter()
        .filter(|it| !it.names_group || has_alias(&observed.object.spec))
    {
        let is_unread = |topic: &&String| {
            !committed.contains(*topic) && !queue.settlement.is_retry_topic(topic)
        };
        doubted.extend(failure.topic.iter().filter(is_unread).cloned());
    }
    if observed.samples.failures.is_empty() && owner_field(&observed.object.spec).is_some() {
        let others = observed.samples.of_others.iter();
        let sources = others.filter_map(|failure| failure.topic.clone());
        doubted.extend(sources.filter(|topic| committed.contains(topic)));
    }
    for topic in other_topics.iter().filter(|topic| !topic.has_queue) {
        if topic
            .samples
            .failures
            .iter()
            .any(|failure| !failure.names_group)
        {
            doubted.extend(sources(observed));
        }
    }
    doubted
}

async fn read_groups(
    observed: &Observed<'_>,
    listing: &Listing,
    doubted: &BTreeSet<String>,
) -> Result<Related, ScanError> {
    let Observed {
        queue,
        object,
        committed,
        ..
    } = *observed;
    let mut related = Related {
        retrying_group: retrying_group(queue).await?,
        undeclared_retry_topics: Box::pin(undeclared_retry_topics(observed, listing)).await?,
        ..Related::default()
    };
    let mut doubted = doubted.clone();
    let mut groups = BTreeSet::new();
    if observed.has_cycle {
        groups.insert(&queue.group);
    }
    for (group, topic) in declared_topics(&object.spec) {
        if *group == queue.group && committed.contains(topic) {
            continue;
        }
        groups.insert(group);
        if !listing.names.contains(topic) && queue.admin.topic(topic).await? == TopicLookup::Missing
        {
            related.missing.insert(topic.clone());
        }
    }
    let assigned = try_join_all(
        groups
            .iter()
            .map(|group| queue.admin.partition_owners(group)),
    );
    for (group, partitions) in groups.iter().zip(assigned.await?) {
        let topics = partitions.into_keys().map(|at| at.topic).collect();
        related.assigned.insert((*group).clone(), topics);
    }
    for retry in &object.spec.retry_topics {
        if related
            .assigned
            .get(&retry.group_id)
            .is_some_and(|it| !it.contains(&retry.name))
        {
            doubted.insert(retry.name.clone());
        }
    }
    if !doubted.is_empty() {
        related.readers = queue.admin.readers(&doubted).await?;
    }
    Ok(related)
}
