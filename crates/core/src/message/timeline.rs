//! Tracks which ID each source topic had when. A dead letter names its source topic but not the ID.
//! Pure.

use super::resolve::MAX_CLOCK_SKEW;
use crate::api::SourceStatus;
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::History;
use crate::time::Millis;
use std::collections::BTreeMap;

/// A status rounds times down to whole seconds.
const STATUS_PRECISION: Millis = 1000;

/// The history of one topic name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// `None` if the topic was deleted or cannot be described.
    current: Option<TopicId>,
    periods: BTreeMap<TopicId, SeenPeriod>,
    /// The last time that the name is known to have belonged to an earlier topic.
    earlier_until: Option<Millis>,
    /// The user vouches that the topic was not recreated.
    is_trusted: bool,
}

/// The first and the last time that a topic ID was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SeenPeriod {
    first: Millis,
    last: Millis,
}

/// What the time of a dead letter alone says about its source topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Age {
    /// The current topic already existed.
    Current,
    /// An earlier topic still existed.
    Earlier,
    /// The topic was recreated, and the dead letter was written after the old ID was last seen and
    /// before the new one was.
    DuringRecreation {
        old_id_seen_at: Millis,
    },
    Unknown,
}

/// Builds the timelines from the queue's status and from the IDs that replays recorded. `current`
/// holds today's IDs.
pub fn build(
    sources: &[SourceStatus],
    history: &History,
    current: &BTreeMap<String, TopicId>,
) -> BTreeMap<String, Timeline> {
    let new = |id: &TopicId| Timeline {
        current: Some(*id),
        ..Timeline::default()
    };
    let mut timelines: BTreeMap<_, _> = current
        .iter()
        .map(|(topic, id)| (topic.clone(), new(id)))
        .collect();
    for source in sources {
        timelines
            .entry(source.topic.clone())
            .or_default()
            .add_status(source);
    }
    for (topic, id, at) in history.topic_ids() {
        timelines
            .entry(topic.to_owned())
            .or_default()
            .record_id(id, at);
    }
    timelines
}

impl Timeline {
    fn add_status(&mut self, source: &SourceStatus) {
        let mut add = |id: &str, time: &crate::api::Time| {
            if let Some(id) = parse_topic_id(id) {
                self.record_id(id, time.0.as_millisecond());
            }
        };
        add(&source.id, &source.since);
        for earlier in &source.earlier {
            add(&earlier.id, &earlier.since);
            add(&earlier.id, &earlier.until);
        }
        if let Some(until) = &source.other_until {
            self.extend_earlier(until.0.as_millisecond());
        }
    }

    fn record_id(&mut self, id: TopicId, at: Millis) {
        let period = self.periods.entry(id).or_insert(SeenPeriod {
            first: at,
            last: at,
        });
        period.first = at.min(period.first);
        period.last = at.max(period.last);

        if self.current.is_some_and(|current| current != id) {
            self.extend_earlier(at);
        }
    }

    /// Notes that dead letters up to this time come from an earlier topic.
    pub fn extend_earlier(&mut self, until: Millis) {
        self.earlier_until = self.earlier_until.max(Some(until));
    }

    pub fn trust(&mut self) {
        self.is_trusted = true;
    }

    pub fn is_trusted(&self) -> bool {
        self.is_trusted
    }

    pub fn current(&self) -> Option<TopicId> {
        self.current
    }

    pub fn age(&self, time: Millis) -> Age {
        if self.earlier_until.is_some_and(|until| time <= until) {
            return Age::Earlier;
        }
        let since = self
            .current
            .and_then(|id| self.periods.get(&id))
            .map(|period| period.first);
        if self.is_trusted || since.is_some_and(|since| time >= since + MAX_CLOCK_SKEW) {
            return Age::Current;
        }
        if let Some(old_id_seen_at) = self.earlier_until
            && since.is_none_or(|since| time < since + STATUS_PRECISION)
        {
            return Age::DuringRecreation { old_id_seen_at };
        }
        Age::Unknown
    }

    /// Returns the ID of the earlier topic that certainly existed at this time, or nil.
    pub fn earlier_id_at(&self, time: Millis) -> TopicId {
        let covers = |SeenPeriod { first, last }| {
            (first + MAX_CLOCK_SKEW..=last - MAX_CLOCK_SKEW).contains(&time)
        };
        let earlier = self
            .periods
            .iter()
            .find(|(id, period)| Some(**id) != self.current && covers(**period));
        earlier.map_or(TopicId::nil(), |(id, _)| *id)
    }

    /// Returns the newest ID if it had been seen by this time, or nil.
    pub fn latest_id_at(&self, time: Millis) -> TopicId {
        let latest = self.periods.iter().max_by_key(|(_, period)| period.first);
        match latest {
            Some((id, period))
                if time >= period.first && self.current.is_none_or(|current| current == *id) =>
            {
                *id
            }
            _ => TopicId::nil(),
        }
    }

    /// Whether a dead letter of this time can come from the topic with `id`, which a replay dealt
    /// with at `handled_at`. It cannot once another topic has taken the name. A nil ID stands for a
    /// topic that was already gone then.
    pub fn may_have_had(&self, id: TopicId, handled_at: Millis, time: Millis) -> bool {
        let is_successor = |other: &TopicId, last: Millis| *other != id && last >= handled_at;
        !self.periods.iter().any(|(other, period)| {
            is_successor(other, period.last) && time > handled_at.max(period.first)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: TopicId = TopicId::from_u128(1);
    const NEW: TopicId = TopicId::from_u128(2);

    /// The old topic was seen from second 100 to 200, and the new one since second 300.
    fn recreated() -> Timeline {
        let mut timeline = Timeline {
            current: Some(NEW),
            ..Timeline::default()
        };
        for (id, second) in [(OLD, 100), (NEW, 300), (OLD, 200)] {
            timeline.record_id(id, second * 1000);
        }
        timeline
    }

    #[test]
    fn time_identifies_a_topic_only_beyond_clock_skew() {
        let nil = TopicId::nil();
        let old_id_seen_at = 200_000;
        let rows = [
            (50, Age::Earlier, nil, nil),
            (150, Age::Earlier, OLD, nil),
            (195, Age::Earlier, nil, nil),
            (250, Age::DuringRecreation { old_id_seen_at }, nil, nil),
            (305, Age::Unknown, nil, NEW),
            (310, Age::Current, nil, NEW),
        ];
        for (second, age, earlier, latest) in rows {
            let timeline = recreated();
            let time = second * 1000;
            let actual = (
                timeline.age(time),
                timeline.earlier_id_at(time),
                timeline.latest_id_at(time),
            );
            assert_eq!(actual, (age, earlier, latest), "second {second}");
        }
    }

    #[test]
    fn topic_writes_no_dead_letters_once_its_successor_exists() {
        let timeline = recreated();
        assert_eq!(
            [250_000, 301_000].map(|time| timeline.may_have_had(OLD, 150_000, time)),
            [true, false]
        );
        assert_eq!(
            [149_000, 151_000].map(|time| timeline.may_have_had(TopicId::nil(), 150_000, time)),
            [true, false]
        );
    }
}
