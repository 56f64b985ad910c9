use super::*;

const TOPIC: TopicId = TopicId::from_u128(7);

fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

fn at(log_start: i64, start: Option<i64>, lag: i64, high_watermark: i64) -> Sample {
    let one =
        PartitionSample { topic_id: TOPIC, log_start, high_watermark, stable: high_watermark, start, lag: Some(lag) };
    Sample { group: GroupSample::default(), partitions: BTreeMap::from([(partition(), one)]) }
}

fn watched(base: &Sample, offsets: std::ops::RangeInclusive<i64>) -> Watched {
    let mut watched = Watched::default();
    watched.begin(base.clone());
    watched.add(partition(), &offsets.collect());
    watched
}

fn judge(base: &Sample, before: &Sample, now: &Sample) -> Standing {
    watched(base, 100..=109).judge(before, now)
}

#[test]
fn lag_zero_seen_twice_settles_although_the_start_offset_is_one_write_behind() {
    let base = at(0, Some(95), 5, 100);
    let done = at(0, Some(105), 0, 111);
    assert_eq!(judge(&base, &done, &done).settled, 10);
    assert_eq!(
        judge(&base, &base, &done).settled,
        0,
        "one sample is not enough: its numbers are read without one lock"
    );
}

#[test]
fn a_start_offset_beyond_settles_under_live_traffic() {
    let base = at(0, Some(100), 0, 100);
    let standing = judge(&base, &at(0, Some(104), 50, 154), &at(0, Some(120), 60, 180));
    assert_eq!((standing.settled, standing.pending), (4, 6));
    assert_eq!(judge(&base, &at(0, Some(110), 50, 160), &at(0, Some(120), 60, 180)).pending, 0);
}

#[test]
fn deleted_records_are_expired_and_not_settled() {
    let base = at(0, Some(100), 0, 100);
    let sent = at(0, Some(100), 11, 111);
    let cut = at(111, Some(111), 0, 111);
    let standing = judge(&base, &sent, &cut);
    assert_eq!((standing.settled, standing.expired, standing.pending), (0, 10, 0));
    assert_eq!(judge(&base, &cut, &cut).settled, 0, "not either when the deletion is seen in both samples");
}

#[test]
fn what_was_settled_stays_so_when_retention_comes_later() {
    let base = at(0, Some(100), 0, 100);
    let done = at(0, Some(110), 0, 111);
    let mut watched = watched(&base, 100..=109);
    assert_eq!(watched.judge(&done, &done).settled, 10);
    let standing = watched.judge(&at(111, Some(111), 0, 111), &at(111, Some(111), 0, 111));
    assert_eq!((standing.settled, standing.expired), (10, 0));
}

#[test]
fn nothing_settled_is_told_from_undecided() {
    let base = at(0, Some(100), 0, 100);
    let untouched = at(0, Some(100), 11, 111);
    assert!(judge(&base, &untouched, &untouched).surely_none);
    let some_out_of_order = at(0, Some(100), 8, 111);
    assert!(!judge(&base, &some_out_of_order, &some_out_of_order).surely_none);
}

#[test]
fn a_start_offset_that_is_one_write_behind_does_not_hide_that_nothing_was_done() {
    let base = at(0, Some(90), 0, 100);
    let untouched = at(0, Some(90), 11, 111);
    assert!(judge(&base, &untouched, &untouched).surely_none);
    let one_done = at(0, Some(90), 10, 111);
    assert!(!judge(&base, &one_done, &one_done).surely_none);
}

#[test]
fn a_record_held_earlier_is_named() {
    let base = at(0, Some(97), 1, 100);
    let held = at(0, Some(97), 1, 111);
    let standing = judge(&base, &held, &held);
    assert_eq!(standing.cause, Cause::BlockedAt { partition: partition(), offset: 97 });
    assert!(!standing.surely_none);
}

#[test]
fn a_lag_inflated_by_deletion_is_named() {
    let base = at(0, Some(2), 98, 100);
    let cut = at(50, Some(2), 45, 111);
    assert!(matches!(judge(&base, &cut, &cut).cause, Cause::LagUnreliable { .. }));
}

#[test]
fn what_is_appended_below_a_start_offset_beyond_the_end_is_never_settled() {
    let far = |high_watermark| at(0, Some(500), 0, high_watermark);
    // Also once other producers have filled the log beyond that offset.
    for end in [111, 600] {
        let standing = judge(&far(100), &far(end), &far(end));
        assert_eq!((standing.settled, standing.pending, standing.surely_none), (0, 10, false), "{end}");
        assert_eq!(standing.cause, Cause::BeyondEnd { partition: partition(), offset: 500 });
    }
    let base = at(0, Some(100), 0, 100);
    assert_eq!(judge(&base, &far(111), &far(111)).settled, 0, "set there in the middle of the step");
    let ahead = at(0, Some(160), 0, 155);
    assert_eq!(judge(&base, &at(0, Some(150), 4, 154), &ahead).settled, 10, "a consumer that is faster than the look");
}

#[test]
fn an_open_transaction_is_named() {
    let of = |isolation: &str, lag, end, stable| {
        let mut sample = at(0, Some(100), lag, end);
        sample.group.isolation = isolation.into();
        sample.partitions.values_mut().for_each(|p| p.stable = stable);
        sample
    };
    let judged = |isolation| {
        let open = of(isolation, 20, 120, 111);
        judge(&of(isolation, 0, 100, 100), &open, &open)
    };
    let standing = judged("read_committed");
    assert!(matches!(standing.cause, Cause::OpenTransaction { .. }) && !standing.surely_none, "{standing:?}");
    let standing = judged("read_uncommitted");
    assert!(standing.surely_none, "a group that reads uncommitted records waits for no transaction: {standing:?}");
}

#[test]
fn a_start_offset_that_was_gone_may_have_begun_again_beyond_what_was_open() {
    let base = at(0, Some(100), 0, 100);
    let (mut gone, anew) = (at(0, None, -1, 111), at(0, Some(111), 0, 111));
    let judged = |gone: &Sample| {
        let mut watched = watched(&base, 100..=109);
        watched.judge(&base, gone);
        watched.judge(&anew, &anew)
    };
    assert_eq!(judged(&gone).settled, 10, "of a group with members it is but an odd answer");
    gone.group.epoch = 1;
    assert_eq!(judged(&gone).settled, 0, "they may have left and come back");
    (gone.group.epoch, gone.group.empty) = (0, true);
    let standing = judged(&gone);
    assert_eq!((standing.settled, standing.pending, standing.surely_none), (0, 10, false));
    assert!(matches!(standing.cause, Cause::Changed { .. }), "{:?}", standing.cause);
}

#[test]
fn a_group_that_was_made_anew_settles_nothing_once_two_looks_say_so() {
    let with = |epoch| {
        let mut sample = at(0, Some(111), 0, 111);
        sample.group.epoch = epoch;
        sample
    };
    let (base, older) = (with(7), with(6));
    let begun = || watched(&base, 100..=109);
    assert_eq!(begun().judge(&base, &older).settled, 10, "a coordinator that has just begun may tell an older one");
    assert_eq!(begun().judge(&older, &older).settled, 0);
}

#[test]
fn each_step_is_judged_by_what_was_so_as_it_began() {
    let (mut steps, first) = (Watched::default(), at(0, Some(100), 0, 100));
    steps.begin(first);
    steps.add(partition(), &(100..=109).collect());
    let mut done = at(0, Some(111), 0, 111);
    assert_eq!(steps.judge(&done, &done).settled, 10);
    done.group.isolation = "read_committed".into();
    steps.begin(done.clone());
    steps.add(partition(), &(111..=120).collect());
    done.partitions.values_mut().for_each(|p| (p.start, p.high_watermark, p.stable) = (Some(122), 122, 122));
    assert_eq!(steps.judge(&done, &done).settled, 20, "changed between the steps, and not in one");
}

#[test]
fn a_group_that_never_read_settles_nothing() {
    let base = at(0, None, -1, 100);
    let standing = judge(&base, &at(0, None, -1, 111), &at(0, None, -1, 111));
    assert_eq!((standing.settled, standing.surely_none), (0, true));
}

/// The same for an ordinary consumer group.
fn committed(offset: Option<i64>, high_watermark: i64) -> Sample {
    let mut sample = at(0, offset, 0, high_watermark);
    sample.partitions.values_mut().for_each(|one| one.lag = None);
    sample.group.commits = true;
    sample
}

#[test]
fn a_consumer_group_settles_what_its_committed_offset_has_passed() {
    let base = committed(Some(100), 100);
    let half = committed(Some(105), 111);
    let standing = judge(&base, &half, &half);
    assert_eq!((standing.settled, standing.pending, standing.surely_none), (5, 5, false));
    let all = committed(Some(111), 111);
    assert_eq!(judge(&base, &all, &all).pending, 0);
}

#[test]
fn a_consumer_group_that_commits_nothing_has_settled_nothing() {
    for before in [Some(100), Some(90), None] {
        let base = committed(before, 100);
        let still = committed(before, 111);
        let standing = judge(&base, &still, &still);
        assert_eq!((standing.settled, standing.surely_none), (0, true), "{before:?}");
    }
    let base = committed(Some(100), 100);
    let back = committed(Some(50), 111);
    assert!(matches!(judge(&base, &back, &back).cause, Cause::Changed { .. }), "offsets that were set back");
}

#[test]
fn a_start_offset_that_moves_while_nobody_is_there_settles_with_a_warning() {
    let with = |empty, start| {
        let mut sample = at(0, Some(start), 0, 111);
        (sample.group.empty, sample.group.epoch) = (empty, if empty { 2 } else { 1 });
        sample
    };
    let base = at(0, Some(100), 0, 100);
    let mut altered = watched(&base, 100..=109);
    altered.judge(&with(true, 100), &with(true, 111));
    let standing = altered.judge(&with(true, 111), &with(true, 111));
    assert_eq!((standing.settled, standing.pending, standing.group_was_empty), (10, 0, true));
    let mut done = watched(&base, 100..=109);
    done.judge(&with(false, 100), &with(false, 111));
    let standing = done.judge(&with(false, 111), &with(true, 111));
    assert_eq!((standing.settled, standing.group_was_empty), (10, false), "done, and only then left alone");
}

#[test]
fn what_was_open_while_dead_letters_were_dropped_is_never_settled() {
    let (base, done) = (at(0, Some(100), 0, 100), at(0, Some(110), 0, 111));
    let mut watched = watched(&base, 100..=109);
    watched.disturb(Cause::Dropped { why: "dlq took none".into() });
    let standing = watched.judge(&done, &done);
    assert_eq!((standing.settled, standing.pending, standing.surely_none), (0, 10, false));
    assert!(standing.cause.to_string().contains("dlq took none"), "{}", standing.cause);
}

#[test]
fn any_other_change_is_undecided() {
    let base = at(0, Some(100), 0, 100);
    let done = at(0, Some(110), 0, 111);
    let mut other_topic = done.clone();
    other_topic.partitions.values_mut().for_each(|p| p.topic_id = TopicId::from_u128(8));
    let mut other_isolation = done.clone();
    other_isolation.group.isolation = "read_committed".into();
    let mut other_dlq = done.clone();
    other_dlq.group.dead_letter_topic = "dlq.other".into();
    for changed in [other_topic, other_isolation, other_dlq, at(0, Some(90), 0, 111), at(0, None, 0, 111)] {
        let standing = judge(&base, &changed, &changed);
        assert_eq!((standing.settled, standing.pending, standing.surely_none), (0, 10, false));
        assert!(matches!(standing.cause, Cause::Changed { .. }), "{:?}", standing.cause);
    }
}
