//! Whenever the status, the analysis and the count were taken, a screen adds up.

use super::*;
use crate::api::{QueueView, fixtures};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use redrive_api::dlq_query::{FailureCause, OpenCount};
use serde_json::json;

/// The offsets of the open dead letters at one time. An offset decides its message's cause, and
/// what automatic replay does with it.
type Moment = std::collections::BTreeSet<i64>;

fn offsets(open: &Moment, is_wanted: impl Fn(i64) -> bool) -> Vec<PartitionRanges> {
    let wanted = open.iter().filter(|offset| is_wanted(**offset));
    to_ranges(wanted.map(|offset| (0, *offset)))
}

fn parts(open: &Moment) -> AutoReplayCounts {
    let count = |rest| open.iter().filter(|offset| *offset % 5 == rest).count() as i64;
    AutoReplayCounts {
        waiting: count(0) + count(1),
        parked: count(2) + count(3),
        held: [("TooLarge".into(), count(3))].into(),
        outside_selection: count(4),
        unconfirmed: 0,
    }
}

fn queue(open: &Moment) -> QueueView {
    let parts = parts(open);
    let holds = json!([{"problem": "TooLarge", "messages": parts.held["TooLarge"]}]);
    fixtures::automatic_queue(json!({
        "backlog": {"messages": 60, "notReplayed": open.len()},
        "autoReplay": {
            "state": "Scheduled", "message": "", "stoppedRuns": 0, "holds": holds,
            "waiting": parts.waiting, "parked": parts.parked, "outsideSelection": parts.outside_selection,
        },
    }))
}

fn analysis(open: &Moment, sampled: bool) -> WhyAnswer {
    let cause = |rest| {
        let offsets = offsets(open, |offset| offset % 3 == rest);
        FailureCause {
            messages: dead_letters(&offsets).len() as u64,
            offsets,
            ..FailureCause::default()
        }
    };
    WhyAnswer {
        messages: open.len() as u64,
        causes: (0..3).map(cause).collect(),
        sampled,
        ..WhyAnswer::default()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn parts_add_up_to_the_open_count(
        [at_status, at_analysis, at_scan, at_count] in
            prop::array::uniform4(prop::collection::btree_set(0..60_i64, 0..40)),
        // A large queue lists no offsets, and a live count may lack its parts.
        is_detailed: bool,
        is_sampled: bool,
    ) {
        let table = GroupsAnswer {
            messages: at_scan.len() as u64,
            offsets: is_detailed.then(|| offsets(&at_scan, |_| true)),
            open: Some(OpenCount {
                messages: at_count.len() as u64,
                auto_replay: is_detailed.then(|| parts(&at_count)),
                ..OpenCount::default()
            }),
            ..GroupsAnswer::default()
        };
        let open = OpenSummary::above_table(&queue(&at_status), &table, true).unwrap();
        prop_assert_eq!(open.messages, at_scan.len() as i64);

        let parts = open.auto_replay.clone().unwrap();
        prop_assert_eq!(parts.waiting + parts.parked + parts.outside_selection, open.messages);
        prop_assert!(parts.waiting.min(parts.outside_selection) >= 0);
        prop_assert!((0..=parts.parked).contains(&parts.held.values().sum()));

        let analysis = analysis(&at_analysis, is_sampled);
        let current = CurrentCauses::new(&analysis, Some(&open), Some(&table));
        let causes: u64 = current.answer.causes.iter().map(|cause| cause.messages).sum();
        prop_assert_eq!(causes + current.unanalyzed, table.messages);
        if is_detailed && !is_sampled {
            prop_assert_eq!(causes, (&at_analysis & &at_scan).len() as u64);
        }
    }
}
