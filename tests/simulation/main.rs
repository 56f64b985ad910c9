//! Deterministic simulation: runs the real controllers, engine and Kafka client against a model of
//! Kafka, in simulated time. A seed determines the whole run. See docs/design/simulation.md.

// The simulation nests the futures of whole controllers.
#![recursion_limit = "256"]

mod actors;
mod api_server;
mod applications;
mod auto_replay;
mod busy;
mod conformance;
mod faults;
mod kafka;
mod ledger_model;
mod network;
mod operators;
mod queues;
mod relist;
mod replays;
mod rng;
mod schemas;
mod sends;
mod slips;
mod system;
mod world;

use self::actors::{Actors, ConsumerGroups, ShareGroups};
use self::applications::Applications;
use self::auto_replay::AutoReplays;
use self::queues::Queues;
use self::replays::Replays;
use self::rng::Rng;
use self::world::{Workload, World};
use redrive_test_support as support;
use std::collections::BTreeMap;
use std::mem::ManuallyDrop;
use std::ops::Range;
use std::process::{Command, exit};
use std::sync::mpsc::{Receiver, sync_channel};
use std::{env, panic, thread};

/// The environment variable that passes the seed to the child process that simulates it.
const CHILD_SEED: &str = "REDRIVE_SIMULATED_SEED";
/// The trace marker for a violated invariant or any other panic.
const VIOLATION: &str = "VIOLATION";
/// The start of the last trace line of a successful run.
const PASSED: &str = "all invariants held";

#[test]
fn replay_invariants_hold() {
    run_seeds::<Replays>();
}

#[test]
fn queue_invariants_hold() {
    run_seeds::<Queues>();
}

#[test]
fn auto_replay_invariants_hold() {
    run_seeds::<AutoReplays>();
}

#[test]
fn consumer_group_invariants_hold() {
    run_seeds::<Applications>();
}

#[test]
fn share_group_actor_invariants_hold() {
    run_seeds::<Actors<ShareGroups>>();
}

#[test]
fn consumer_group_actor_invariants_hold() {
    run_seeds::<Actors<ConsumerGroups>>();
}

/// In this seed, a former leader writes its status after the new one has applied a newer spec.
#[test]
fn former_leader_keeps_off_a_newer_status() {
    check_seeds::<Queues>(820_547..820_548);
}

/// The seeds of `make test`. They follow the default ones, so that `make test-all` runs none twice.
#[test]
fn a_few_seeds_of_each_workload_hold() {
    fn check<W: Workload>(count: u64) {
        check_seeds::<W>(W::DEFAULT_SEEDS.end..W::DEFAULT_SEEDS.end + count);
    }
    check::<Replays>(40);
    check::<Queues>(8);
    check::<AutoReplays>(2);
    check::<Applications>(4);
    check::<Actors<ShareGroups>>(4);
    check::<Actors<ConsumerGroups>>(4);
}

fn run_seeds<W: Workload>() {
    run_if_child(W::run);
    check_seeds::<W>(seeds_or(W::DEFAULT_SEEDS));
}

fn check_seeds<W: Workload>(seeds: Range<u64>) {
    let coverage = simulate_seeds(W::TEST_NAME, &seeds);
    let mut missed = W::EXPECTED_OUTCOMES.to_vec();
    if W::COVERS_ALL_FAULTS {
        missed.extend(World::<W>::fault_names());
    }
    missed.retain(|name| !coverage.contains_key(*name));
    assert!(
        seeds != W::DEFAULT_SEEDS || missed.is_empty(),
        "no seed covered {missed:?}"
    );
}

/// Fails unless every seed passes. Returns how often each fault and outcome occurred.
fn simulate_seeds(test: &str, seeds: &Range<u64>) -> BTreeMap<String, u64> {
    let mut coverage = BTreeMap::<String, u64>::new();
    let mut failed = Vec::new();
    let mut run_count = 0;
    for (seed, SeedResult { trace, passed }) in run_in_parallel(test, seeds.clone()) {
        run_count += 1;
        if *seeds == (seed..seed + 1) || (!passed && failed.is_empty()) {
            println!("{trace}");
        }
        if !passed {
            let cause = trace
                .lines()
                .find(|line| line.contains(VIOLATION))
                .unwrap_or("the process was killed");
            println!("seed {seed}: {cause}");
            failed.push(seed);
        }
        for name in trace.lines().filter_map(fault_or_outcome) {
            *coverage.entry(name.into()).or_default() += 1;
        }
    }
    assert_eq!(run_count, seeds.end - seeds.start, "every seed must run");
    println!("seeds {seeds:?}: {coverage:#?}");
    assert!(
        failed.is_empty(),
        "seeds {failed:?} failed. To see a trace, run: REDRIVE_SEEDS={} cargo test --test simulation \
         {test}",
        failed[0]
    );
    coverage
}

/// A trace ends with a checksum of all Kafka traffic, so this test compares the traffic too.
#[test]
fn same_seed_gives_same_trace() {
    let seed_counts = [
        (Replays::TEST_NAME, 10),
        (Queues::TEST_NAME, 10),
        (AutoReplays::TEST_NAME, 3),
        (Applications::TEST_NAME, 3),
        (Actors::<ShareGroups>::TEST_NAME, 4),
        (Actors::<ConsumerGroups>::TEST_NAME, 4),
        // A history also asks `why`, which the operator answers on another thread.
        (
            "actors::histories::originals::generated_histories_of_dead_letters_without_a_position",
            1,
        ),
    ];
    for (test, seed) in seed_counts
        .into_iter()
        .flat_map(|(test, count)| (0..count).map(move |seed| (test, seed)))
    {
        let trace = SeedResult::in_child(test, seed).trace;
        assert!(trace.contains("checksum"), "{test}, seed {seed}: {trace}");
        assert_eq!(
            trace,
            SeedResult::in_child(test, seed).trace,
            "{test}, seed {seed}"
        );
    }
}

/// The result of simulating one seed.
struct SeedResult {
    trace: String,
    passed: bool,
}

impl SeedResult {
    /// Re-executes `test` in a child process. The clocks are process-wide, as is the counter that
    /// seeds tokio's `select!`, so runs cannot share a process.
    fn in_child(test: &str, seed: u64) -> Self {
        let mut command = Command::new(env::current_exe().expect("the path of the test binary"));
        // With more threads, the test harness waits with a timeout, and spins because the clock is
        // simulated.
        command
            .args([
                test,
                "--exact",
                "--nocapture",
                "--quiet",
                "--test-threads=1",
            ])
            .env(CHILD_SEED, seed.to_string());
        let output = command.output().expect("the test binary starts");
        let trace = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Self {
            passed: output.status.success() && trace.contains(PASSED),
            trace,
        }
    }
}

/// Runs the seeds on all available cores.
fn run_in_parallel(
    test: &str,
    seeds: impl Iterator<Item = u64> + Clone + Send + 'static,
) -> Receiver<(u64, SeedResult)> {
    let workers = thread::available_parallelism().map_or(1, usize::from);
    let (sender, runs) = sync_channel(workers);
    for worker in 0..workers {
        let mut seeds = seeds.clone().skip(worker).step_by(workers);
        let sender = sender.clone();
        let test = test.to_owned();
        thread::spawn(move || {
            seeds.try_for_each(|seed| sender.send((seed, SeedResult::in_child(&test, seed))))
        });
    }
    runs
}

/// Simulates a fixed sequence of events as the current test.
fn run_scripted<W: Workload>(script: fn(Rng) -> World<W>) {
    run_if_child(script);
    let SeedResult { trace, passed } = SeedResult::in_child(&current_test(), 0);
    assert!(passed, "{trace}");
}

/// Like [`run_scripted`], for events that depend on the seed.
fn run_generated<W: Workload>(default_seeds: Range<u64>, script: fn(Rng) -> World<W>) {
    run_if_child(script);
    simulate_seeds(&current_test(), &seeds_or(default_seeds));
}

fn current_test() -> String {
    let thread = thread::current();
    thread.name().expect("a test's thread has its name").into()
}

fn seeds_or(default: Range<u64>) -> Range<u64> {
    env::var("REDRIVE_SEEDS").map_or(default, |seeds| parse_seeds(&seeds))
}

/// Returns the seed that this process simulates, or `None` in the parent.
fn child_seed() -> Option<u64> {
    Some(env::var(CHILD_SEED).ok()?.parse().expect("a numeric seed"))
}

/// In a child process, runs the workload and exits. In the parent, does nothing.
fn run_if_child<W: Workload>(run: fn(Rng) -> World<W>) {
    let Some(seed) = child_seed() else {
        return;
    };
    system::limit_cpu_time(W::MAX_CPU_SECONDS);
    system::simulate(seed);
    // The hook also fails the run on a panic in an operator task, which tokio would otherwise
    // catch.
    panic::set_hook(Box::new(|panic| {
        system::trace(format!(
            "{VIOLATION} {}",
            panic.to_string().replace('\n', " ")
        ));
        exit(1);
    }));
    // A new thread draws new hash map keys, which now come from the seed.
    let simulation = thread::Builder::new().stack_size(16 << 20).spawn(move || {
        // The process is about to exit, and dropping the operators would be a noticeable part of a
        // short run.
        let world = ManuallyDrop::new(run(Rng::new(seed)));
        world.check_sends();
        let network = &world.network;
        system::trace(format!(
            "{PASSED}; {} requests with checksum {:08x}",
            network.requests, network.checksum
        ));
    });
    simulation
        .expect("the thread starts")
        .join()
        .expect("the panic hook exits the process");
    exit(0)
}

fn parse_seeds(text: &str) -> Range<u64> {
    let number = |text: &str| {
        text.trim()
            .parse::<u64>()
            .expect("REDRIVE_SEEDS must be a seed or a range, such as 7 or 0..5000")
    };
    let seeds = match text.split_once("..") {
        Some((start, end)) => number(start)..number(end),
        None => number(text)..number(text) + 1,
    };
    assert!(
        !seeds.is_empty(),
        "REDRIVE_SEEDS={text} is empty: a range excludes its end"
    );
    seeds
}

/// Extracts the name from a `FAULT`, `ACTOR` or `END` line of a trace.
fn fault_or_outcome(line: &str) -> Option<&str> {
    let (_, event) = line.trim_start().split_once(' ')?;
    let detail = [" FAULT ", " ACTOR ", " END "]
        .iter()
        .find_map(|marker| event.strip_prefix(marker))?;
    detail.split(" (").next()
}
