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

#[derive(Debug, PartialEq)]
struct GapInMinutes {
    cause: GapCause,
    from: i64,
    until: Option<i64>,
    messages: Option<i64>,
}

fn gap(cause: GapCause, from: i64, until: Option<i64>, messages: Option<i64>) -> GapInMinutes {
    GapInMinutes {
        cause,
        from,
        until,
        messages,
    }
}

/// A queue that is reconciled at given minutes.
struct ReconciledQueue {
    object: ShareGroupDLQ,
    kafka: Box<KafkaState>,
    inputs: RecordingInputs<'static>,
}

impl ReconciledQueue {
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
        let mut queue = Self {
            object: fixtures::object(),
            kafka,
            inputs,
        };
        queue.set_log(0, []);
        assert_eq!(queue.gaps_at(10), []);
        queue.object.status.get_or_insert_default().backlog = Some(Backlog {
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
        queue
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

    /// Reconciles, and returns the gaps.
    fn gaps_at(&mut self, minute: i64) -> Vec<GapInMinutes> {
        self.inputs.now = minute * MINUTE;
        let recording = status(&self.object, &self.kafka.state(), self.inputs).expect("a status");
        self.inputs.last_observed_at = Some(self.inputs.now);
        self.object.status.get_or_insert_default().recording = Some(recording.clone());
        let gaps = recording.gaps.into_iter();
        gaps.map(|it| {
            gap(
                it.cause,
                minute_of(it.from),
                it.until.map(minute_of),
                it.messages,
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
    let mut queue = ReconciledQueue::new();
    let topic = std::mem::replace(&mut queue.kafka.topic, TopicLookup::Missing);
    for minute in [11, 12] {
        assert_eq!(
            queue.gaps_at(minute),
            [gap(TopicDeleted, 5, None, Some(17))]
        );
    }
    queue.kafka.topic = topic;
    queue.topic().id = TopicId::from_u128(99);
    for minute in [15, 14 + WEEK] {
        assert_eq!(
            queue.gaps_at(minute),
            [gap(TopicDeleted, 5, Some(15), Some(17))]
        );
    }
    assert_eq!(queue.gaps_at(15 + WEEK), []);
    assert_eq!(queue.since(), Some(15));
}

#[test]
fn topic_that_returns_with_its_id_was_never_deleted() {
    let mut queue = ReconciledQueue::new();
    let topic = std::mem::replace(&mut queue.kafka.topic, TopicLookup::Missing);
    queue.gaps_at(11);
    queue.kafka.topic = topic;
    assert_eq!(queue.gaps_at(12), []);
}

#[test]
fn truncation_counts_the_open_messages_that_it_removed() {
    for (first, expected) in [(0, (5, Some(17))), (12, (5, Some(8))), (20, (10, None))] {
        let mut queue = ReconciledQueue::new();
        queue.set_log(1, [(0, first)]);
        assert_eq!(
            queue.gaps_at(11),
            [gap(Truncated, expected.0, Some(11), expected.1)]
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
        let mut queue = ReconciledQueue::new();
        queue.topic().partitions[0].replicas = replicas;
        queue.set_log(epoch, []);
        assert_eq!(
            queue.gaps_at(11) == [gap(NoLeader, 10, Some(11), None)],
            is_gap
        );
    }

    let mut queue = ReconciledQueue::new();
    queue.topic().partitions[0].leader = None;
    assert_eq!(queue.gaps_at(11), [], "the offsets could be read");
    queue.kafka.backlog = None;
    assert_eq!(queue.gaps_at(12), [gap(NoLeader, 11, None, None)]);
}

#[test]
fn refusal_lasts_until_writes_are_known_to_be_accepted() {
    let mut queue = ReconciledQueue::new();
    queue.inputs.writes = Writes::Refused;
    queue.inputs.can_fail = false;
    assert_eq!(queue.gaps_at(11), []);
    queue.inputs.can_fail = true;
    queue.gaps_at(12);
    queue.inputs.writes = Writes::Unknown;
    assert_eq!(queue.gaps_at(13), [gap(WritesRefused, 11, None, None)]);
    queue.inputs.writes = Writes::Accepted;
    assert_eq!(queue.gaps_at(14), [gap(WritesRefused, 11, Some(14), None)]);
    queue.gaps_at(14 + WEEK);
    assert_eq!(
        queue.since(),
        Some(14),
        "the forgotten gap is not claimed as recorded"
    );
}

#[test]
fn many_outages_fit_and_stay_covered() {
    let mut queue = ReconciledQueue::new();
    for minute in 11..=100 {
        queue.inputs.writes = if minute % 3 == 0 {
            Writes::Refused
        } else {
            Writes::Accepted
        };
        queue.gaps_at(minute);
    }
    let gaps = queue.gaps_at(101);
    assert_eq!(gaps.len(), 8);
    assert_eq!((gaps[0].from, gaps[7].until), (11, Some(100)));
}
