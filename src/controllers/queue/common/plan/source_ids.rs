//! Tracks since when each source topic has had its current ID. Dead letters identify their source
//! topic only by name.

use super::identity::previous_status;
use super::to_time;
use crate::api::{EarlierTopic, QueueResource, SourceStatus};
use crate::controllers::queue::common::observe::snapshot::QueueState;
use crate::kafka::{TopicId, topic_id_text};
use redrive_core::time::Millis;

/// The CRD's limit on `status.sources`.
pub const MAX_SOURCES: usize = 100;
/// The CRD's limit on the earlier IDs of one source.
const MAX_EARLIER: usize = 10;

/// Builds `status.sources`. Old entries stay while there is room, because a deleted topic may be
/// recreated later. `last_observed_at` is when the last observation of Kafka began that found no
/// source topic recreated.
pub fn status(
    object: &dyn QueueResource,
    kafka: &QueueState<'_>,
    last_observed_at: Option<Millis>,
    now: Millis,
) -> Vec<SourceStatus> {
    let before = previous_status(object, kafka)
        .map(|status| status.sources.clone())
        .unwrap_or_default();
    let is_new = |name: &String| !before.iter().any(|source| &source.topic == name);
    let new = kafka
        .source_ids
        .iter()
        .filter(|(name, _)| is_new(name))
        .filter_map(|(name, id)| first_seen(name, *id, now));
    let new: Vec<_> = new.collect();
    let existing = before
        .into_iter()
        .map(|source| match kafka.source_ids.get(&source.topic) {
            Some(id) if topic_id_text(*id) != source.id => {
                recreated(source, *id, last_observed_at, now)
            }
            _ => source,
        });
    truncate(existing.chain(new).collect(), kafka)
}

/// Enforces the limit by evicting topics that the group no longer reads, oldest first.
fn truncate(mut sources: Vec<SourceStatus>, kafka: &QueueState<'_>) -> Vec<SourceStatus> {
    let mut surplus = sources.len().saturating_sub(MAX_SOURCES);
    sources.retain(|source| {
        let is_evicted = surplus > 0 && !kafka.sources.contains(&source.topic);
        surplus -= usize::from(is_evicted);
        !is_evicted
    });
    sources.truncate(MAX_SOURCES);
    sources
}

fn first_seen(topic: &str, id: TopicId, now: Millis) -> Option<SourceStatus> {
    // Round up to a whole second, because the ID is certain only from now on. If the topic is
    // recreated within that second, its first dead letters count as the old topic's. That is the
    // safe error, because no record is sent for them.
    let since = to_time(now + 999)?;
    Some(SourceStatus {
        topic: topic.to_owned(),
        id: topic_id_text(id),
        since,
        other_until: None,
        earlier: Vec::new(),
    })
}

fn recreated(
    before: SourceStatus,
    id: TopicId,
    last_observed_at: Option<Millis>,
    now: Millis,
) -> SourceStatus {
    let last_seen = last_observed_at
        .and_then(to_time)
        .filter(|at| at.0 > before.since.0);
    let until = last_seen.unwrap_or(before.since.clone());
    let Some(current) = first_seen(&before.topic, id, now) else {
        return before;
    };
    let mut earlier = before.earlier;
    earlier.push(EarlierTopic {
        id: before.id,
        since: before.since,
        until: until.clone(),
    });
    earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
    SourceStatus {
        other_until: Some(until),
        earlier,
        ..current
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_letter_of_a_forgotten_id_never_passes_for_a_current_one() {
        use redrive_core::message::timeline::{self, Age};
        const HOUR: Millis = 3_600_000;
        let mut id = TopicId::max();
        let mut source = first_seen("orders", id, 0).unwrap();
        for hour in 1..=MAX_EARLIER as i64 + 1 {
            id = TopicId::from_u128(hour as u128);
            source = recreated(source, id, Some(hour * HOUR - 1000), hour * HOUR);
        }

        let timelines = timeline::build(
            &[source],
            &Default::default(),
            &[("orders".into(), id)].into(),
        );
        assert_eq!(timelines["orders"].age(HOUR / 2), Age::Earlier);
        assert!(timelines["orders"].earlier_id_at(HOUR / 2).is_nil());
    }
}
