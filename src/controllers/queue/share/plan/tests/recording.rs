//! The gaps in a queue's record of failures.

use crate::api::{Backlog, GapCause, LogEnd, OpenRange, ShareGroupDLQ, Time};
use crate::controllers::queue::common::observe::snapshot::BacklogStats;
use crate::controllers::queue::common::plan::recording::{RecordingInputs, Writes, status};
use crate::controllers::queue::common::plan::to_time;
use crate::controllers::queue::share::observe::snapshot::{KafkaObservation, KafkaState};
use crate::controllers::queue::share::plan::fixtures;
use crate::kafka::TopicId;
use crate::kafka::admin::{Topic, TopicLookup};
use GapCause::{NoLeader, TopicDeleted, Truncated, WritesRefused};

const MINUTE: i64 = 60_000;
const WEEK: i64 = 7 * 24 * 60;

/// A queue that is reconciled at given minutes.
struct World {
    object: ShareGroupDLQ,
    kafka: Box<KafkaState>,
    inputs: RecordingInputs<'static>,
}

impl World {
    /// Returns a queue that has worked since minute 10, and has the open dead letters 3 to 19.
    fn new() -> Self {
        let KafkaObservation::Reached(kafka) = fixtures::in_sync().kafka else {
            panic!("expected Kafka to be reachable")
        };
        let inputs = RecordingInputs {
            writes: Writes::Accepted,
            can_fail: true,
            drops_during_restart: true,
            backlog: None,
            last_observed_at: None,
            now: 0,
        };
        let mut world = Self {
            object: fixtures::object(),
            kafka,
            inputs,
        };
        world.set_log(0, []);
        assert_eq!(world.gaps_at(10), []);
        world.object.status.get_or_insert_default().backlog = Some(Backlog {
            not_replayed: Some(17),
            oldest_open_time: to_time(5 * MINUTE),
            open_ranges: vec![OpenRange {
                partition: 0,
                from: 3,
                until: 20,
                count: 17,
            }],
            ..Backlog::default()
        });
        world
    }

    fn set_log<const N: usize>(&mut self, epoch: i32, truncated: [(i32, i64); N]) {
        self.kafka.backlog = Some(BacklogStats {
            ends: vec![LogEnd {
                partition: 0,
                offset: 20,
                leader_epoch: Some(epoch),
            }],
            truncated: Some(truncated.into()),
            ..BacklogStats::default()
        });
    }

    fn topic(&mut self) -> &mut Topic {
        match &mut self.kafka.topic {
            TopicLookup::Found(topic) => topic,
            _ => panic!("expected the topic to exist"),
        }
    }

    /// Reconciles, and returns the cause, the minutes and the count of each gap.
    fn gaps_at(&mut self, minute: i64) -> Vec<(GapCause, i64, Option<i64>, Option<i64>)> {
        self.inputs.now = minute * MINUTE;
        let recording = status(&self.object, &self.kafka.state(), self.inputs).expect("a status");
        self.inputs.last_observed_at = Some(self.inputs.now);
        self.object.status.get_or_insert_default().recording = Some(recording.clone());
        let gaps = recording.gaps.into_iter();
        gaps.map(|gap| {
            (
                gap.cause,
                minute_of(gap.from),
                gap.until.map(minute_of),
                gap.messages,
            )
        })
        .collect()
    }

    fn since(&self) -> Option<i64> {
        let recording = self.object.status.as_ref()?.recording.as_ref()?;
        recording.since.clone().map(minute_of)
    }
}

fn minute_of(time: Time) -> i64 {
    time.0.as_millisecond() / MINUTE
}

#[test]
fn deletion_is_counted_once_and_kept_for_a_week() {
    let mut world = World::new();
    let topic = std::mem::replace(&mut world.kafka.topic, TopicLookup::Missing);
    for minute in [11, 12] {
        assert_eq!(world.gaps_at(minute), [(TopicDeleted, 5, None, Some(17))]);
    }
    world.kafka.topic = topic;
    world.topic().id = TopicId::from_u128(99);
    for minute in [15, 14 + WEEK] {
        assert_eq!(
            world.gaps_at(minute),
            [(TopicDeleted, 5, Some(15), Some(17))]
        );
    }
    assert_eq!(world.gaps_at(15 + WEEK), []);
    assert_eq!(world.since(), Some(15));
}

#[test]
fn topic_that_returns_with_its_id_was_never_deleted() {
    let mut world = World::new();
    let topic = std::mem::replace(&mut world.kafka.topic, TopicLookup::Missing);
    world.gaps_at(11);
    world.kafka.topic = topic;
    assert_eq!(world.gaps_at(12), []);
}

#[test]
fn truncation_counts_the_open_messages_that_it_removed() {
    for (first, expected) in [(0, (5, Some(17))), (12, (5, Some(8))), (20, (10, None))] {
        let mut world = World::new();
        world.set_log(1, [(0, first)]);
        assert_eq!(
            world.gaps_at(11),
            [(Truncated, expected.0, Some(11), expected.1)]
        );
    }
}

#[test]
fn elections_are_a_gap_only_if_no_replica_could_take_over() {
    for (replicas, epoch, is_gap) in [
        (vec![1, 2], 2, false),
        (vec![1], 1, false),
        (vec![1], 2, true),
    ] {
        let mut world = World::new();
        world.topic().partitions[0].replicas = replicas;
        world.set_log(epoch, []);
        assert_eq!(
            world.gaps_at(11) == [(NoLeader, 10, Some(11), None)],
            is_gap
        );
    }

    let mut world = World::new();
    world.topic().partitions[0].leader = None;
    assert_eq!(world.gaps_at(11), [], "the offsets could be read");
    world.kafka.backlog = None;
    assert_eq!(world.gaps_at(12), [(NoLeader, 11, None, None)]);
}

#[test]
fn refusal_lasts_until_writes_are_known_to_be_accepted() {
    let mut world = World::new();
    world.inputs.writes = Writes::Refused;
    world.inputs.can_fail = false;
    assert_eq!(world.gaps_at(11), []);
    world.inputs.can_fail = true;
    world.gaps_at(12);
    world.inputs.writes = Writes::Unknown;
    assert_eq!(world.gaps_at(13), [(WritesRefused, 11, None, None)]);
    world.inputs.writes = Writes::Accepted;
    assert_eq!(world.gaps_at(14), [(WritesRefused, 11, Some(14), None)]);
    world.gaps_at(14 + WEEK);
    assert_eq!(
        world.since(),
        Some(14),
        "the forgotten gap is not claimed as recorded"
    );
}

#[test]
fn many_outages_fit_and_stay_covered() {
    let mut world = World::new();
    for minute in 11..=100 {
        world.inputs.writes = if minute % 3 == 0 {
            Writes::Refused
        } else {
            Writes::Accepted
        };
        world.gaps_at(minute);
    }
    let gaps = world.gaps_at(101);
    assert_eq!(gaps.len(), 8);
    assert_eq!((gaps[0].1, gaps[7].2), (11, Some(100)));
}
