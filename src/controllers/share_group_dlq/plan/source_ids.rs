//! Since when each topic that the group reads is the one that it is: dead letters name it by name only.

use super::{time, told_of};
use crate::api::{ShareGroupDLQ, SourceStatus};
use crate::controllers::share_group_dlq::observe::snapshot::{Observed, Seen};
use crate::kafka::{TopicId, topic_id_text};

/// As many as the status has room for.
const MOST: usize = 100;

/// Those that were told before stay as long as there is room: what is deleted today may be made anew tomorrow.
pub fn status(object: &ShareGroupDLQ, observed: &Observed, seen: &Seen) -> Vec<SourceStatus> {
    let before = told_of(object, seen).map(|status| status.sources.clone()).unwrap_or_default();
    let is_new = |name: &String| !before.iter().any(|source| &source.topic == name);
    let new =
        seen.source_ids.iter().filter(|(name, _)| is_new(name)).filter_map(|(name, id)| first(name, *id, observed));
    let new: Vec<_> = new.collect();
    let known = before.into_iter().map(|source| match seen.source_ids.get(&source.topic) {
        Some(id) if topic_id_text(*id) != source.id => made_anew(source, *id, observed),
        _ => source,
    });
    within_bounds(known.chain(new).collect(), seen)
}

/// Where there are too many, those go that the group reads no more, the oldest first.
fn within_bounds(mut all: Vec<SourceStatus>, seen: &Seen) -> Vec<SourceStatus> {
    let mut surplus = all.len().saturating_sub(MOST);
    all.retain(|source| {
        let goes = surplus > 0 && !seen.sources.contains(&source.topic);
        surplus -= usize::from(goes);
        !goes
    });
    all.truncate(MOST);
    all
}

fn first(topic: &str, id: TopicId, observed: &Observed) -> Option<SourceStatus> {
    // The time is cut to its second: from the next one on it is certain.
    let since = time(observed.now + 999)?;
    Some(SourceStatus { topic: topic.to_owned(), id: topic_id_text(id), since, other_until: None })
}

fn made_anew(before: SourceStatus, id: TopicId, observed: &Observed) -> SourceStatus {
    let last_seen = observed.recent.look.and_then(time).filter(|look| look.0 > before.since.0);
    let other_until = Some(last_seen.unwrap_or(before.since.clone()));
    first(&before.topic, id, observed).map_or(before, |now| SourceStatus { other_until, ..now })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::BrokerStatus;
    use crate::controllers::share_group_dlq::plan::fixtures;

    fn told(source: &SourceStatus) -> (&str, i64, Option<i64>) {
        let other = source.other_until.as_ref().map(|time| time.0.as_second());
        (source.topic.as_str(), source.since.0.as_second(), other)
    }

    #[test]
    fn a_source_is_told_once_and_again_only_when_it_was_made_anew() {
        let mut object = fixtures::object();
        let mut look = |now: i64, id: Option<u128>, last: Option<i64>| {
            let mut observed = fixtures::in_order();
            (observed.now, observed.recent.look) = (now, last);
            let mut seen = fixtures::seen();
            seen.source_ids = id.map(|id| ("orders".to_owned(), TopicId::from_u128(id))).into_iter().collect();
            let sources = status(&object, &observed, &seen);
            object.status.get_or_insert_default().sources = sources.clone();
            sources
        };
        assert_eq!(told(&look(5_001, Some(1), None)[0]), ("orders", 6, None));
        assert_eq!(told(&look(60_000, Some(1), Some(5_001))[0]), ("orders", 6, None));
        // Deleted for a time, then there again with another id.
        assert_eq!(told(&look(90_000, None, Some(60_000))[0]), ("orders", 6, None));
        assert_eq!(told(&look(120_000, Some(2), Some(90_500))[0]), ("orders", 120, Some(90)));
        // Of an operator that has just begun nothing is known of the time before.
        assert_eq!(told(&look(180_000, Some(3), None)[0]), ("orders", 180, Some(120)));
        // Of another cluster, which was accepted since.
        let broker = BrokerStatus { cluster_id: Some("another".into()), ..BrokerStatus::default() };
        object.status.get_or_insert_default().broker = Some(broker);
        assert_eq!(told(&status(&object, &fixtures::in_order(), &fixtures::seen())[0]).2, None);
    }

    #[test]
    fn a_new_source_takes_the_place_of_the_oldest_that_is_read_no_more() {
        let (mut object, seen) = (fixtures::object(), fixtures::seen());
        let source = |number: usize| {
            let (topic, since) = (format!("old-{number}"), crate::api::Time(Default::default()));
            SourceStatus { topic, id: "id".into(), since, other_until: None }
        };
        object.status.get_or_insert_default().sources = (0..MOST).map(source).collect();
        let seen = Seen { sources: ["old-0", "orders"].map(String::from).into(), ..seen };
        let names: Vec<_> = status(&object, &fixtures::in_order(), &seen).into_iter().map(|told| told.topic).collect();
        assert_eq!(names.len(), MOST);
        assert_eq!([&names[0], &names[1], &names[MOST - 1]], ["old-0", "old-2", "orders"]);
    }
}
