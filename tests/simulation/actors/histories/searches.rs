//! Searches for originals in sources of millions. A search's limit counts offsets, so most of those
//! need no record.

use super::History;
use crate::actors::ConsumerGroups;
use crate::actors::oracle::Facts;
use crate::kafka::log::record;
use crate::kafka::{DEAD_LETTERS, SOURCE};
use crate::run_scripted;
use crate::system::{self, now};
use serde_json::{Value, json};

const HOUR: i64 = 3_600_000;

impl History<ConsumerGroups> {
    /// Adds this many offsets of healthy traffic to each partition, in the middle of an hour.
    fn pass_an_hour(&mut self, offsets: i64) {
        system::advance(HOUR / 2);
        for partition in 0..super::PARTITIONS {
            for gap in [0, offsets] {
                self.world.kafka.logs(SOURCE)[partition].end += gap;
                let healthy = record(Some(self.world.new_value()), now());
                self.world.append(SOURCE, partition, healthy);
            }
        }
        system::advance(HOUR / 2);
        self.wait_for_consumer();
    }

    fn add_changed_copy(&mut self) {
        let copy = record(Some(self.world.new_value()), now());
        self.world.append(DEAD_LETTERS, 0, copy);
    }

    fn assert_preview_says(&mut self, fields: Value, text: &str) {
        let problems = self.preview(fields).problems;
        assert!(
            problems
                .iter()
                .any(|problem| problem.message.contains(text)),
            "{text}: {problems:?}"
        );
    }
}

#[test]
fn repeated_misses_stop_the_widening_until_a_message_is_named() {
    run_scripted(|rng| {
        let mut history = History::without_positions(rng, Facts::default());
        history.pass_an_hour(1_000_000);
        let searched_all = "a producer's clock may be ahead";
        for cause in [
            searched_all,
            searched_all,
            "wider searches kept finding nothing",
        ] {
            history.add_changed_copy();
            history.assert_preview_says(json!({}), cause);
        }

        let named = json!({"selection": {"offsets": [{"partition": 0, "ranges": "2"}]}});
        history.assert_preview_says(named, searched_all);
        history.world
    });
}

#[test]
fn wider_window_past_the_limit_is_reported() {
    run_scripted(|rng| {
        let mut history = History::without_positions(rng, Facts::default());
        history.pass_an_hour(6_000_000);
        history.add_changed_copy();
        history.assert_preview_says(json!({}), "one search covers at most");
        history.world
    });
}

#[test]
fn sparse_failures_of_a_week_stay_within_the_limit() {
    run_scripted(|rng| {
        let mut history = History::without_positions(rng, Facts::default());
        for _ in 0..160 {
            history.pass_an_hour(2_000_000);
            history.fail_records(1);
        }
        history.replay_all();
        history.world
    });
}

#[test]
fn old_timestamp_in_microseconds_hides_no_original() {
    run_scripted(|rng| {
        let mut history = History::without_positions(rng, Facts::default());
        for partition in 0..super::PARTITIONS {
            let mut wrong = record(Some(history.world.new_value()), now());
            wrong.timestamp *= 1000;
            history.world.append(SOURCE, partition, wrong);
        }
        history.pass_an_hour(20_000_000);
        history.fail_records(1);
        history.replay_all();
        history.world
    });
}
