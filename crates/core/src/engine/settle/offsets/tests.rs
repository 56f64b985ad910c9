use super::*;

const TOPIC: TopicId = TopicId::from_u128(7);

fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

fn sample(log_start: i64, start: Option<i64>, lag: i64, high_watermark: i64) -> SettlementSample {
    let sampled = PartitionSample {
        topic_id: TOPIC,
        log_start,
        high_watermark,
        last_stable: high_watermark,
        start,
        lag: Some(lag),
    };
    SettlementSample {
        group: GroupSample::default(),
        partitions: BTreeMap::from([(partition(), sampled)]),
    }
}

fn watched(baseline: &SettlementSample, offsets: std::ops::RangeInclusive<i64>) -> WatchedMessages {
    let mut watched = WatchedMessages::default();
    watched.set_baseline(baseline.clone());
    watched.add(partition(), &offsets.collect());
    watched
}

fn judge(
    baseline: &SettlementSample,
    before: &SettlementSample,
    now: &SettlementSample,
) -> Settlement {
    watched(baseline, 100..=109).judge(before, now)
}

#[test]
fn lag_zero_twice_settles_despite_trailing_start_offset() {
    let baseline = sample(0, Some(95), 5, 100);
    let done = sample(0, Some(105), 0, 111);
    assert_eq!(judge(&baseline, &done, &done).settled, 10);
    assert_eq!(
        judge(&baseline, &baseline, &done).settled,
        0,
        "one sample is not enough, because its numbers are not read atomically"
    );
}

#[test]
fn start_offset_settles_under_live_traffic() {
    let baseline = sample(0, Some(100), 0, 100);
    let settlement = judge(
        &baseline,
        &sample(0, Some(104), 50, 154),
        &sample(0, Some(120), 60, 180),
    );
    assert_eq!((settlement.settled, settlement.pending), (4, 6));
    assert_eq!(
        judge(
            &baseline,
            &sample(0, Some(110), 50, 160),
            &sample(0, Some(120), 60, 180)
        )
        .pending,
        0
    );
}

#[test]
fn deleted_records_expire() {
    let baseline = sample(0, Some(100), 0, 100);
    let sent = sample(0, Some(100), 11, 111);
    let truncated = sample(111, Some(111), 0, 111);
    let settlement = judge(&baseline, &sent, &truncated);
    assert_eq!(
        (settlement.settled, settlement.expired, settlement.pending),
        (0, 10, 0)
    );
    assert_eq!(
        judge(&baseline, &truncated, &truncated).settled,
        0,
        "both samples show the deletion"
    );
}

#[test]
fn settlement_survives_retention() {
    let baseline = sample(0, Some(100), 0, 100);
    let done = sample(0, Some(110), 0, 111);
    let mut watched = watched(&baseline, 100..=109);
    assert_eq!(watched.judge(&done, &done).settled, 10);
    let settlement = watched.judge(
        &sample(111, Some(111), 0, 111),
        &sample(111, Some(111), 0, 111),
    );
    assert_eq!((settlement.settled, settlement.expired), (10, 0));
}

#[test]
fn none_processed_differs_from_undecided() {
    let baseline = sample(0, Some(100), 0, 100);
    let untouched = sample(0, Some(100), 11, 111);
    assert!(judge(&baseline, &untouched, &untouched).none_processed);
    let some_out_of_order = sample(0, Some(100), 8, 111);
    assert!(!judge(&baseline, &some_out_of_order, &some_out_of_order).none_processed);
}

#[test]
fn none_processed_is_detected_despite_trailing_start_offset() {
    let baseline = sample(0, Some(90), 0, 100);
    let untouched = sample(0, Some(90), 11, 111);
    assert!(judge(&baseline, &untouched, &untouched).none_processed);
    let one_done = sample(0, Some(90), 10, 111);
    assert!(!judge(&baseline, &one_done, &one_done).none_processed);
}

#[test]
fn blocking_record_is_reported() {
    let baseline = sample(0, Some(97), 1, 100);
    let held = sample(0, Some(97), 1, 111);
    let settlement = judge(&baseline, &held, &held);
    assert_eq!(
        settlement.cause,
        UnsettledCause::BlockedAt {
            partition: partition(),
            offset: 97
        }
    );
    assert!(!settlement.none_processed);
}

#[test]
fn lag_inflated_by_deletion_is_reported() {
    let baseline = sample(0, Some(2), 98, 100);
    let truncated = sample(50, Some(2), 45, 111);
    assert!(matches!(
        judge(&baseline, &truncated, &truncated).cause,
        UnsettledCause::LagUnreliable { .. }
    ));
}

#[test]
fn start_offset_past_the_end_settles_nothing() {
    let past_end = |high_watermark| sample(0, Some(500), 0, high_watermark);
    // With an end offset of 600, other producers have filled the log past the start offset.
    for end in [111, 600] {
        let settlement = judge(&past_end(100), &past_end(end), &past_end(end));
        assert_eq!(
            (
                settlement.settled,
                settlement.pending,
                settlement.none_processed
            ),
            (0, 10, false),
            "{end}"
        );
        assert_eq!(
            settlement.cause,
            UnsettledCause::BeyondEnd {
                partition: partition(),
                offset: 500
            }
        );
    }
    let baseline = sample(0, Some(100), 0, 100);
    assert_eq!(
        judge(&baseline, &past_end(111), &past_end(111)).settled,
        0,
        "the offset was altered during the step"
    );
    let ahead = sample(0, Some(160), 0, 155);
    assert_eq!(
        judge(&baseline, &sample(0, Some(150), 4, 154), &ahead).settled,
        10,
        "the consumer advanced during the sample"
    );
}

#[test]
fn open_transaction_is_reported() {
    let with_isolation = |isolation: &str, lag, end, stable| {
        let mut sample = sample(0, Some(100), lag, end);
        sample.group.isolation = isolation.into();
        sample
            .partitions
            .values_mut()
            .for_each(|sampled| sampled.last_stable = stable);
        sample
    };
    let judged = |isolation| {
        let open = with_isolation(isolation, 20, 120, 111);
        judge(&with_isolation(isolation, 0, 100, 100), &open, &open)
    };
    let settlement = judged("read_committed");
    assert!(
        matches!(settlement.cause, UnsettledCause::OpenTransaction { .. })
            && !settlement.none_processed,
        "{settlement:?}"
    );
    let settlement = judged("read_uncommitted");
    assert!(
        settlement.none_processed,
        "a group that reads uncommitted records waits for no transaction: {settlement:?}"
    );
}

#[test]
fn deleted_start_offset_invalidates() {
    let baseline = sample(0, Some(100), 0, 100);
    let (mut deleted, reinitialized) = (sample(0, None, -1, 111), sample(0, Some(111), 0, 111));
    let judged = |deleted: &SettlementSample| {
        let mut watched = watched(&baseline, 100..=109);
        watched.judge(&baseline, deleted);
        watched.judge(&reinitialized, &reinitialized)
    };
    assert_eq!(
        judged(&deleted).settled,
        10,
        "the offsets of a group with members cannot have been deleted"
    );
    deleted.group.epoch = 1;
    assert_eq!(
        judged(&deleted).settled,
        0,
        "the members may have left and rejoined"
    );
    (deleted.group.epoch, deleted.group.empty) = (0, true);
    let settlement = judged(&deleted);
    assert_eq!(
        (
            settlement.settled,
            settlement.pending,
            settlement.none_processed
        ),
        (0, 10, false)
    );
    assert!(
        matches!(settlement.cause, UnsettledCause::Changed { .. }),
        "{:?}",
        settlement.cause
    );
}

#[test]
fn recreated_group_invalidates_after_two_samples() {
    let with = |epoch| {
        let mut sample = sample(0, Some(111), 0, 111);
        sample.group.epoch = epoch;
        sample
    };
    let (baseline, older) = (with(7), with(6));
    let watching = || watched(&baseline, 100..=109);
    assert_eq!(
        watching().judge(&baseline, &older).settled,
        10,
        "a new coordinator may report an older epoch once"
    );
    assert_eq!(watching().judge(&older, &older).settled, 0);
}

#[test]
fn each_step_has_its_own_baseline() {
    let (mut steps, first) = (WatchedMessages::default(), sample(0, Some(100), 0, 100));
    steps.set_baseline(first);
    steps.add(partition(), &(100..=109).collect());
    let mut done = sample(0, Some(111), 0, 111);
    assert_eq!(steps.judge(&done, &done).settled, 10);
    done.group.isolation = "read_committed".into();
    steps.set_baseline(done.clone());
    steps.add(partition(), &(111..=120).collect());
    done.partitions.values_mut().for_each(|sampled| {
        (sampled.start, sampled.high_watermark, sampled.last_stable) = (Some(122), 122, 122)
    });
    assert_eq!(
        steps.judge(&done, &done).settled,
        20,
        "a change between steps invalidates nothing"
    );
}

#[test]
fn group_without_offsets_settles_nothing() {
    let baseline = sample(0, None, -1, 100);
    let settlement = judge(
        &baseline,
        &sample(0, None, -1, 111),
        &sample(0, None, -1, 111),
    );
    assert_eq!((settlement.settled, settlement.none_processed), (0, true));
}

/// A sample of a consumer group.
fn committed(offset: Option<i64>, high_watermark: i64) -> SettlementSample {
    let mut sample = sample(0, offset, 0, high_watermark);
    sample
        .partitions
        .values_mut()
        .for_each(|sampled| sampled.lag = None);
    sample.group.kind = SettlingKind::Consumer;
    sample
}

#[test]
fn consumer_group_settles_by_committed_offset() {
    let baseline = committed(Some(100), 100);
    let half = committed(Some(105), 111);
    let settlement = judge(&baseline, &half, &half);
    assert_eq!(
        (
            settlement.settled,
            settlement.pending,
            settlement.none_processed
        ),
        (5, 5, false)
    );
    let all = committed(Some(111), 111);
    assert_eq!(judge(&baseline, &all, &all).pending, 0);
}

#[test]
fn consumer_group_without_commits_settles_nothing() {
    for before in [Some(100), Some(90), None] {
        let baseline = committed(before, 100);
        let unchanged = committed(before, 111);
        let settlement = judge(&baseline, &unchanged, &unchanged);
        assert_eq!(
            (settlement.settled, settlement.none_processed),
            (0, true),
            "{before:?}"
        );
    }
    let baseline = committed(Some(100), 100);
    let rewound = committed(Some(50), 111);
    assert!(
        matches!(
            judge(&baseline, &rewound, &rewound).cause,
            UnsettledCause::Changed { .. }
        ),
        "the offsets were rewound"
    );
}

fn empty(epoch: i32, mut sample: SettlementSample) -> SettlementSample {
    (sample.group.empty, sample.group.epoch) = (true, epoch);
    sample
}

/// Judges messages 100 to 109 against each pair of consecutive samples. The first sample is the
/// baseline.
fn follow(samples: &[&SettlementSample]) -> (WatchedMessages, Settlement) {
    let mut watched = watched(samples[0], 100..=109);
    let settlements: Vec<_> = samples
        .windows(2)
        .map(|pair| watched.judge(pair[0], pair[1]))
        .collect();
    (watched, settlements.last().cloned().unwrap())
}

#[test]
fn reset_of_an_empty_group_skips() {
    let (baseline, sent) = (
        empty(2, sample(0, Some(95), 0, 100)),
        empty(2, sample(0, Some(95), 11, 111)),
    );
    let latest = empty(2, sample(0, Some(111), 0, 111));
    for samples in [
        [&baseline, &sent, &latest, &latest],
        [&baseline, &latest, &latest, &latest],
    ] {
        let (watched, settlement) = follow(&samples);
        assert_eq!(
            settlement,
            Settlement {
                skipped: 10,
                ..Settlement::default()
            }
        );
        assert_eq!(watched.skipped()[&partition()], (100..=109).collect());
    }
    let halfway = empty(2, sample(0, Some(104), 7, 111));
    let done = SettlementSample {
        group: GroupSample {
            epoch: 3,
            ..GroupSample::default()
        },
        ..latest
    };
    let (_, settlement) = follow(&[&baseline, &sent, &halfway, &done, &done]);
    assert_eq!(
        (settlement.skipped, settlement.settled, settlement.pending),
        (4, 6, 0)
    );
}

#[test]
fn first_start_offset_of_an_empty_group_skips() {
    let latest = |epoch| empty(epoch, sample(0, Some(111), 0, 111));
    // Altering the offsets of a group that does not exist creates it.
    for (before, after) in [(2, 2), (0, 1)] {
        let (_, settlement) = follow(&[
            &empty(before, sample(0, None, -1, 100)),
            &latest(after),
            &latest(after),
        ]);
        assert_eq!(
            (settlement.skipped, settlement.settled),
            (10, 0),
            "{before}"
        );
    }
}

#[test]
fn reset_before_the_first_sample_of_a_partition_skips() {
    let (baseline, latest) = (
        empty(2, sample(0, Some(100), 0, 100)),
        empty(2, sample(0, Some(111), 0, 111)),
    );
    assert_eq!(
        judge(&baseline, &empty(2, SettlementSample::default()), &latest).skipped,
        10
    );
}

#[test]
fn trailing_start_offset_that_catches_up_skips_nothing() {
    let baseline = sample(0, Some(100), 0, 100);
    for (lag, start, settled) in [(0, 111, 10), (6, 105, 5)] {
        let (left, caught_up) = (
            empty(2, sample(0, Some(100), lag, 111)),
            empty(2, sample(0, Some(start), lag, 111)),
        );
        let (_, settlement) = follow(&[&baseline, &left, &caught_up, &caught_up]);
        assert_eq!(
            (settlement.skipped, settlement.settled),
            (0, settled),
            "{lag}"
        );
    }
}

#[test]
fn deletion_in_an_empty_group_expires() {
    let (baseline, cut) = (
        empty(2, sample(0, Some(100), 0, 100)),
        empty(2, sample(104, Some(111), 0, 111)),
    );
    let (_, settlement) = follow(&[&baseline, &cut, &cut]);
    assert_eq!(
        (settlement.expired, settlement.skipped, settlement.settled),
        (4, 6, 0)
    );
}

#[test]
fn consumer_group_without_members_settles_with_a_warning() {
    let (baseline, done) = (
        empty(0, committed(Some(100), 100)),
        empty(0, committed(Some(111), 111)),
    );
    let (_, settlement) = follow(&[&baseline, &done, &done]);
    assert_eq!(
        (
            settlement.settled,
            settlement.skipped,
            settlement.group_was_empty
        ),
        (10, 0, true)
    );
}

#[test]
fn skipped_messages_survive_a_merge_until_they_return() {
    let (step, _) = follow(&[
        &empty(2, sample(0, Some(100), 0, 100)),
        &empty(2, sample(0, Some(111), 0, 111)),
    ]);
    let mut earlier = WatchedMessages::default();
    earlier.merge(step);
    assert_eq!(earlier.settlement().skipped, 10);
    earlier.forget(&Coordinates {
        topic: "orders".into(),
        partition: 0,
        offset: 100,
    });
    assert_eq!(earlier.settlement().skipped, 9);
}

#[test]
fn passed_lists_unsettled_offsets_below_the_start_offset() {
    let watched = watched(&sample(0, Some(100), 0, 100), 100..=109);
    let passed = watched.passed(&sample(0, Some(104), 7, 111));
    assert_eq!(
        passed,
        Offsets::from([(partition(), (100..=103).collect())])
    );
    for current in [
        sample(0, Some(100), 11, 111),
        sample(0, None, -1, 111),
        SettlementSample::default(),
    ] {
        assert_eq!(watched.passed(&current), Offsets::new());
    }
}

#[test]
fn replacing_every_member_between_two_samples_settles_with_a_warning() {
    let with_members = |ids: &[&str], epoch, mut sample: SettlementSample| {
        sample.group.members = Some(ids.iter().map(|id| id.to_string()).collect());
        sample.group.epoch = epoch;
        sample
    };
    let baseline = with_members(&["a", "b"], 2, sample(0, Some(100), 0, 100));
    let rows: [(&[&str], bool); 4] = [
        (&["a", "b"], false),
        (&["b", "c"], false),
        (&["a"], false),
        (&["c", "d"], true),
    ];
    for (members, warns) in rows {
        let done = with_members(members, 6, sample(0, Some(111), 0, 111));
        let (_, settlement) = follow(&[&baseline, &done, &done]);
        assert_eq!(
            (settlement.settled, settlement.group_was_empty),
            (10, warns),
            "{members:?}"
        );
    }
    let restarted = with_members(&["c"], 5, sample(0, Some(100), 11, 111));
    let done = with_members(&["c"], 5, sample(0, Some(111), 0, 111));
    let (_, settlement) = follow(&[&baseline, &restarted, &done, &done]);
    assert!(
        !settlement.group_was_empty,
        "the start offset moved only after the restart"
    );
}

#[test]
fn consumer_between_two_samples_settles_with_a_warning() {
    let (baseline, done) = (sample(0, Some(100), 0, 100), sample(0, Some(111), 0, 111));
    let left = empty(4, done.clone());
    let (_, settlement) = follow(&[&empty(2, baseline.clone()), &left, &left]);
    assert_eq!(
        settlement,
        Settlement {
            settled: 10,
            group_was_empty: true,
            ..Settlement::default()
        }
    );
    let (_, settlement) = follow(&[&baseline, &done, &left]);
    assert_eq!(
        (settlement.settled, settlement.group_was_empty),
        (10, false),
        "the members left after processing"
    );
}

#[test]
fn dropped_dead_letters_invalidate() {
    let (baseline, done) = (sample(0, Some(100), 0, 100), sample(0, Some(110), 0, 111));
    let mut watched = watched(&baseline, 100..=109);
    watched.invalidate(UnsettledCause::Dropped {
        description: "the topic was missing".into(),
    });
    let settlement = watched.judge(&done, &done);
    assert_eq!(
        (
            settlement.settled,
            settlement.pending,
            settlement.none_processed
        ),
        (0, 10, false)
    );
    assert!(
        settlement
            .cause
            .to_string()
            .contains("the topic was missing"),
        "{}",
        settlement.cause
    );
}

#[test]
fn topic_or_group_change_invalidates() {
    let baseline = sample(0, Some(100), 0, 100);
    let done = sample(0, Some(110), 0, 111);
    let mut other_topic = done.clone();
    other_topic
        .partitions
        .values_mut()
        .for_each(|sampled| sampled.topic_id = TopicId::from_u128(8));
    let mut other_isolation = done.clone();
    other_isolation.group.isolation = "read_committed".into();
    let mut other_dlq = done.clone();
    other_dlq.group.dead_letter_topic = "dlq.other".into();
    for changed in [
        other_topic,
        other_isolation,
        other_dlq,
        sample(0, Some(90), 0, 111),
        sample(0, None, 0, 111),
    ] {
        let settlement = judge(&baseline, &changed, &changed);
        assert_eq!(
            (
                settlement.settled,
                settlement.pending,
                settlement.none_processed
            ),
            (0, 10, false)
        );
        assert!(
            matches!(settlement.cause, UnsettledCause::Changed { .. }),
            "{:?}",
            settlement.cause
        );
    }
}

fn possible_markers(baseline: &SettlementSample, current: &SettlementSample) -> Vec<i64> {
    watched(baseline, 100..=109)
        .possible_markers(current)
        .iter()
        .map(|at| at.offset)
        .collect()
}

/// The markers are at 99 and 110. A lag of 2 may also be the first marker and a held message.
#[test]
fn lag_that_markers_could_explain_settles_nothing() {
    let (baseline, held) = (sample(0, Some(99), 1, 100), sample(0, Some(99), 2, 111));
    assert_eq!(judge(&baseline, &held, &held).settled, 0);
    assert_eq!(possible_markers(&baseline, &held), [99]);
    let archived = sample(0, Some(110), 1, 111);
    assert_eq!(judge(&baseline, &archived, &archived).settled, 10);
}

#[test]
fn marker_is_suspected_only_if_it_could_block() {
    let (idle, blocked) = (sample(0, Some(99), 0, 100), sample(0, Some(99), 1, 100));
    assert_eq!(
        possible_markers(&idle, &sample(0, Some(100), 1, 111)),
        [110],
        "the start offset trails"
    );
    assert_eq!(
        possible_markers(&blocked, &sample(0, Some(99), 12, 111)),
        [99],
        "the record locks may be used up"
    );
    assert!(
        possible_markers(&idle, &sample(0, Some(99), 11, 111)).is_empty(),
        "the consumers hang"
    );
    assert!(
        possible_markers(&idle, &sample(0, Some(100), 4, 111)).is_empty(),
        "messages are held"
    );
    assert!(possible_markers(&blocked, &empty(2, sample(0, Some(99), 2, 111))).is_empty());
    assert!(possible_markers(&committed(Some(99), 100), &committed(Some(99), 111)).is_empty());
}
