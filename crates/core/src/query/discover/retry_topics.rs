//! Finds the retry topics that a queue must declare. A replay would otherwise take a message that
//! waits in one for processed.
//!
//! Names only suggest a topic. Its records decide, unless both its name and its reader say that it
//! holds the group's retries.

use super::inference::Inspector;
use super::names::{says_dead_letters, says_retry};
use crate::api::{ConsumerGroupDLQSpec, DeadLetterFormat, Kafka, RetryTopic};
use crate::error::ScanError;
use crate::format::infer::{Located, SampledRecord};
use crate::originals::search::OriginalSearch;
use crate::queue::samples;
use crate::queue::settlement::RETRY_SUFFIX;
use crate::queue::topics::{full_spans, look_up};
use std::collections::BTreeSet;

/// The limits of the CRD.
const MAX_TOPICS: usize = 64;
const MAX_DELAY_SECONDS: i64 = 21_600;

/// Returns none if they all have Spring's default names, because a queue finds those by itself.
pub async fn of_spring(
    inspector: &Inspector<'_>,
    dead_letter_topic: &str,
) -> Result<Vec<RetryTopic>, ScanError> {
    let Inspector {
        admin,
        settings,
        group,
        sources,
        ..
    } = *inspector;
    let mut found = with_readers(inspector, |name| {
        name != dead_letter_topic && extends_any(name, sources)
    })
    .await?;
    found.retain(|retry| {
        retry
            .group_id
            .strip_prefix(group)
            .is_some_and(|suffix| retry.name.ends_with(suffix))
    });

    for (name, topic) in look_up(
        admin,
        &found.iter().map(|retry| retry.name.clone()).collect(),
    )
    .await?
    {
        let spec = ConsumerGroupDLQSpec::new(
            Kafka::default(),
            group,
            &name,
            DeadLetterFormat::SpringRetryTopics,
        );
        // An empty topic may be a later step that no message has reached yet.
        let may_be_retry = topic.is_readable() && {
            let sampled = samples::read(settings, &spec, &full_spans(&topic.log_ranges))
                .await?
                .0;
            sampled.contains(&samples::FormatSample::Own)
                || (sampled.is_empty() && !sources.contains(&name))
        };
        found.retain(|retry| retry.name != name || may_be_retry || says_retry(&name));
    }

    let defaults = sources
        .iter()
        .map(|source| format!("{source}{RETRY_SUFFIX}"))
        .collect::<Vec<_>>();
    if found.iter().all(|retry| {
        defaults
            .iter()
            .any(|default| retry.name.starts_with(default))
    }) {
        found.clear();
    }
    Ok(found)
}

pub async fn home_made(
    inspector: &Inspector<'_>,
    dead_letter_topic: &str,
    sources: &BTreeSet<String>,
    located: &[Located],
) -> Result<Vec<RetryTopic>, ScanError> {
    let own = Vec::from_iter(
        located
            .iter()
            .filter(|(_, original)| original.is_some())
            .map(|(sample, _)| sample),
    );
    let is_mentioned = |name: &str| own.iter().any(|sample| sample.mentions(name));
    let has_own_reader = |retry: &RetryTopic| retry.group_id.starts_with(inspector.group);

    let mut found = with_readers(inspector, |name| {
        let is_related = extends_any(name, sources)
            || name.starts_with(inspector.group)
            || says_retry(name)
            || is_mentioned(name);
        is_related && name != dead_letter_topic && !sources.contains(name)
    })
    .await?;
    found.retain(|retry| {
        has_own_reader(retry)
            || is_mentioned(&retry.name)
            || (says_retry(&retry.name) && extends_any(&retry.name, sources))
    });
    found.truncate(MAX_TOPICS);
    if found.is_empty() {
        return Ok(found);
    }

    let topics = look_up(
        inspector.admin,
        &found.iter().map(|retry| retry.name.clone()).collect(),
    )
    .await?;
    let search = inspector.find_copies(&own, &topics).await?;
    for retry in &mut found {
        retry.delay_seconds = delay_seconds(&search, &own, &retry.name);
    }
    found.retain(|retry| {
        retry.delay_seconds.is_some()
            || (says_retry(&retry.name) && (has_own_reader(retry) || is_mentioned(&retry.name)))
    });
    Ok(found)
}

/// The shortest time from a message's first record in the topic to its dead letter. Longer ones
/// include a backlog.
fn delay_seconds(
    search: &OriginalSearch<'_>,
    samples: &[&SampledRecord],
    topic: &str,
) -> Option<i32> {
    let delays = samples.iter().filter_map(|sample| {
        let failed_at = sample.record.timestamp;
        let copies = sample.hashes().flat_map(|hash| search.candidates(hash));
        let retries = copies.filter(|copy| copy.at.topic == topic && copy.precedes(failed_at));
        retries
            .map(|copy| failed_at.saturating_sub(copy.timestamp))
            .max()
    });
    (delays.min()? / 1000)
        .clamp(0, MAX_DELAY_SECONDS)
        .try_into()
        .ok()
}

/// Returns the suggested topics that some group reads, each with the reader that is most like the
/// queue's group.
async fn with_readers(
    inspector: &Inspector<'_>,
    is_suggested: impl Fn(&str) -> bool,
) -> Result<Vec<RetryTopic>, ScanError> {
    let names = BTreeSet::from_iter(
        inspector
            .all_topics
            .iter()
            .filter(|name| {
                is_suggested(name) && !says_dead_letters(name) && !name.ends_with(".replay")
            })
            .cloned(),
    );
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let readers = inspector.admin.readers(&names).await?;
    let topics = names.into_iter().filter_map(|name| {
        let reader = (readers
            .iter()
            .filter(|reader| reader.topics.contains(&name)))
        .max_by_key(|reader| {
            (
                reader.group.starts_with(inspector.group),
                reader.members > 0,
            )
        })?;
        Some(RetryTopic::new(name, &reader.group))
    });
    Ok(topics.collect())
}

fn extends_any(name: &str, sources: &BTreeSet<String>) -> bool {
    sources
        .iter()
        .any(|source| name != source && name.starts_with(source))
}
