//! Checks that a wrong manifest does no harm and does not look healthy, and that a correct one is
//! never contradicted.
//!
//! A *slip* is a correct manifest with one thing changed, such as a `custom.offset` that names the
//! header with the retry count. Each runs one incident with automatic replay, in its own process.

mod evidence;
mod generator;
mod incident;
mod invariants;
mod manifest;
mod messages;
mod scripts;
mod service;
mod setups;
mod strangers;
mod writers;

use self::generator::Slip;
use self::incident::Incident;
use self::setups::Setup;
use super::rng::Rng;
use super::world::World;
use super::{SeedResult, VIOLATION, child_seed, run_if_child, run_in_parallel};
use std::collections::{BTreeMap, BTreeSet};
use std::env;

/// The test that a child process runs, for any scenario.
const TEST_NAME: &str = "slips::every_slip_is_harmless_and_named";
/// The environment variable that selects the scenarios whose names contain its value.
const FILTER: &str = "REDRIVE_SLIP";

/// The scenarios of `make test`.
const SELECTION: [&str; 15] = [
    "headers: custom.offset.header is retry-count",
    "headers: sourceTopics.0 has a typo",
    "envelope: custom.envelope.offset is .attempts",
    "constant topic: topic.name is shipments-dlt",
    "spring: topic.name is orders.DLT",
    "spring: the kind is ShareGroupDLQ",
    "own retry topic: retryTopics is omitted",
    "share group: the kind is ConsumerGroupDLQ",
    "headers: correct",
    "share group: correct",
    "spring with a DltHandler: correct",
    "identical payloads in headers: correct",
    "spring beside SimilarTopics(Stalled): correct",
    "headers beside SimilarTopics(Damaged): correct",
    "share group beside QueueTopic(Leaderless): correct",
];

#[test]
fn every_slip_is_harmless_and_named() {
    run_if_child(run_scenario);
    check(|scenario| scenario.slip.is_some());
}

#[test]
fn correct_setups_are_never_contradicted() {
    check(|scenario| scenario.slip.is_none() && scenario.setup.mishap.is_none());
}

#[test]
fn bystanders_keep_their_results() {
    check(|scenario| scenario.setup.mishap.is_some());
}

#[test]
fn a_few_slips_and_setups_hold() {
    let names: BTreeSet<_> = scenarios().iter().map(SlipScenario::name).collect();
    for name in SELECTION {
        assert!(names.contains(name), "no scenario is called {name:?}");
    }
    check(|scenario| SELECTION.contains(&scenario.name().as_str()));
}

/// A setup, with either its correct manifest or a slip.
struct SlipScenario {
    setup: Setup,
    slip: Option<Slip>,
}

impl SlipScenario {
    fn name(&self) -> String {
        let change = self.slip.as_ref().map_or("correct".into(), Slip::to_string);
        format!("{}: {change}", self.setup.name)
    }
}

/// Lists every scenario. The index of each is the seed of its child process.
fn scenarios() -> Vec<SlipScenario> {
    let mut scenarios = Vec::new();
    for setup in setups::formats() {
        for slip in generator::slips(&setup) {
            scenarios.push(SlipScenario {
                setup: setup.clone(),
                slip: Some(slip),
            });
        }
    }
    for setup in [setups::formats(), setups::variants(), setups::bystanders()].concat() {
        scenarios.push(SlipScenario { setup, slip: None });
    }
    scenarios
}

fn run_scenario(rng: Rng) -> World<Incident> {
    let index = child_seed().expect("a child process") as usize;
    let SlipScenario { setup, slip } = scenarios().swap_remove(index);
    let mishap = setup.mishap;
    let mut world = Incident::deploy(setup, rng);
    match (slip, mishap) {
        (Some(slip), _) => world.run_with_slip(&slip),
        (None, Some(mishap)) => world.run_as_bystander(mishap),
        (None, None) => world.run_with_correct_manifest(),
    }
    world
}

/// Runs the selected scenarios, and prints a line for each that fails.
fn check(is_selected: impl Fn(&SlipScenario) -> bool) {
    let filter = env::var(FILTER).unwrap_or_default();
    let mut names = BTreeMap::new();
    for (index, scenario) in (0..).zip(scenarios()) {
        if is_selected(&scenario) && scenario.name().contains(&filter) {
            names.insert(index, scenario.name());
        }
    }
    assert!(!names.is_empty(), "{FILTER}={filter:?} matches nothing");

    let indexes: Vec<u64> = names.keys().copied().collect();
    let mut failed = Vec::new();
    let mut tally = BTreeMap::<String, usize>::new();
    for (index, result) in run_in_parallel(TEST_NAME, indexes.into_iter()) {
        if names.len() == 1 {
            println!("{}", result.trace);
        }
        let violations = violations(&result);
        if violations.is_empty() {
            continue;
        }
        println!("{} => {}", names[&index], violations.join(" | "));
        for violation in violations {
            let invariant = violation.split(':').next().unwrap_or(violation);
            *tally.entry(invariant.into()).or_default() += 1;
        }
        failed.push(&names[&index]);
    }
    assert!(
        failed.is_empty(),
        "{} of {} failed: {tally:#?}\nTo see a trace, run: {FILTER}='{}' cargo test --test simulation \
         -- --nocapture {}",
        failed.len(),
        names.len(),
        failed[0],
        super::current_test()
    );
}

fn violations(result: &SeedResult) -> Vec<&str> {
    let mut found: Vec<_> = result
        .trace
        .lines()
        .filter_map(|line| Some(line.split_once(VIOLATION)?.1.trim()))
        .collect();
    if found.is_empty() && !result.passed {
        found.push("the process was killed");
    }
    found
}
