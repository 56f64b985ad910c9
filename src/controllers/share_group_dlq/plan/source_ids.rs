//! Tracks since when each source topic has had its current ID. Dead letters identify their source topic only by name.

use super::{previous_status, to_time};
use crate::api::{EarlierTopic, ShareGroupDLQ, SourceStatus};
use crate::controllers::share_group_dlq::observe::snapshot::{KafkaState, Observed};
use crate::kafka::{TopicId, topic_id_text};

/// The CRD's limit on `status.sources`.
const MAX_SOURCES: usize = 100;
/// The CRD's limit on the earlier IDs of one source.
const MAX_EARLIER: usize = 10;

/// Builds `status.sources`. Old entries stay while there is room, because a deleted topic may be recreated later.
pub fn status(object: &ShareGroupDLQ, observed: &Observed, kafka: &KafkaState) -> Vec<SourceStatus> {
    let before = previous_status(object, kafka).map(|status| status.sources.clone()).unwrap_or_default();
    let is_new = |name: &String| !before.iter().any(|source| &source.topic == name);
    let new = kafka
        .source_ids
        .iter()
        .filter(|(name, _)| is_new(name))
        .filter_map(|(name, id)| first_seen(name, *id, observed));
    let new: Vec<_> = new.collect();
    let existing = before.into_iter().map(|source| match kafka.source_ids.get(&source.topic) {
        Some(id) if topic_id_text(*id) != source.id => recreated(source, *id, observed),
        _ => source,
    });
    truncate(existing.chain(new).collect(), kafka)
}

/// Enforces the limit by evicting topics that the group no longer reads, oldest first.
fn truncate(mut sources: Vec<SourceStatus>, kafka: &KafkaState) -> Vec<SourceStatus> {
    let mut surplus = sources.len().saturating_sub(MAX_SOURCES);
    sources.retain(|source| {
        let is_evicted = surplus > 0 && !kafka.sources.contains(&source.topic);
        surplus -= usize::from(is_evicted);
        !is_evicted
    });
    sources.truncate(MAX_SOURCES);
    sources
}

fn first_seen(topic: &str, id: TopicId, observed: &Observed) -> Option<SourceStatus> {
    // Round up to a whole second, because the ID is certain only from now on.
    let since = to_time(observed.now + 999)?;
    Some(SourceStatus { topic: topic.to_owned(), id: topic_id_text(id), since, other_until: None, earlier: Vec::new() })
}

fn recreated(before: SourceStatus, id: TopicId, observed: &Observed) -> SourceStatus {
    let last_seen = observed.recent.last_observed_at.and_then(to_time).filter(|at| at.0 > before.since.0);
    let until = last_seen.unwrap_or(before.since.clone());
    let Some(current) = first_seen(&before.topic, id, observed) else { return before };
    let mut earlier = before.earlier;
    earlier.push(EarlierTopic { id: before.id, since: before.since, until: until.clone() });
    earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
    SourceStatus { other_until: Some(until), earlier, ..current }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::BrokerStatus;
    use crate::controllers::share_group_dlq::plan::fixtures;

    fn summary(source: &SourceStatus) -> (&str, i64, Option<i64>) {
        let other = source.other_until.as_ref().map(|time| time.0.as_second());
        (source.topic.as_str(), source.since.0.as_second(), other)
    }

    #[test]
    fn entry_changes_only_when_source_is_recreated() {
        let mut object = fixtures::object();
        let mut reconcile = |now: i64, id: Option<u128>, last: Option<i64>| {
            let mut observed = fixtures::in_sync();
            observed.now = now;
            observed.recent.last_observed_at = last;
            let mut kafka = fixtures::kafka();
            kafka.source_ids = id.map(|id| ("orders".to_owned(), TopicId::from_u128(id))).into_iter().collect();
            let sources = status(&object, &observed, &kafka);
            object.status.get_or_insert_default().sources = sources.clone();
            sources
        };
        assert_eq!(summary(&reconcile(5_001, Some(1), None)[0]), ("orders", 6, None));
        assert_eq!(summary(&reconcile(60_000, Some(1), Some(5_001))[0]), ("orders", 6, None));
        // The topic is deleted, then recreated with another ID.
        assert_eq!(summary(&reconcile(90_000, None, Some(60_000))[0]), ("orders", 6, None));
        assert_eq!(summary(&reconcile(120_000, Some(2), Some(90_500))[0]), ("orders", 120, Some(90)));
        // A restarted operator does not know when it last saw the old ID.
        assert_eq!(summary(&reconcile(180_000, Some(3), None)[0]), ("orders", 180, Some(120)));
        let earlier = &object.status.as_ref().expect("a status").sources[0].earlier;
        let periods: Vec<_> =
            earlier.iter().map(|topic| (topic.since.0.as_second(), topic.until.0.as_second())).collect();
        assert_eq!(periods, [(6, 90), (120, 120)]);
        // Entries from a previous cluster are discarded.
        let broker = BrokerStatus { cluster_id: Some("another".into()), ..BrokerStatus::default() };
        object.status.get_or_insert_default().broker = Some(broker);
        assert_eq!(summary(&status(&object, &fixtures::in_sync(), &fixtures::kafka())[0]).2, None);
    }

    #[test]
    fn new_source_evicts_oldest_unused_entry() {
        let mut object = fixtures::object();
        let kafka = fixtures::kafka();
        let source = |number: usize| {
            let topic = format!("old-{number}");
            let since = crate::api::Time(Default::default());
            SourceStatus { topic, id: "id".into(), since, other_until: None, earlier: Vec::new() }
        };
        object.status.get_or_insert_default().sources = (0..MAX_SOURCES).map(source).collect();
        let kafka = KafkaState { sources: ["old-0", "orders"].map(String::from).into(), ..kafka };
        let names: Vec<_> =
            status(&object, &fixtures::in_sync(), &kafka).into_iter().map(|source| source.topic).collect();
        assert_eq!(names.len(), MAX_SOURCES);
        assert_eq!([&names[0], &names[1], &names[MAX_SOURCES - 1]], ["old-0", "old-2", "orders"]);
    }
}
