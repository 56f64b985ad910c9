//! The real controller, engine and Kafka client against a model broker, in simulated time, from a seed.
//! See docs/simulation.md.

mod api_server;
mod conformance;
mod dice;
mod faults;
mod invariants;
mod kafka;
mod network;
mod operators;
mod schemas;
mod system;
mod truth;
mod user;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Command, exit};
use std::sync::mpsc::{Receiver, sync_channel};
use std::{env, panic, thread};

const TEST: &str = "simulation::every_history_keeps_the_invariants";
const SEEDS: Range<u64> = 0..1000;
/// Has the seed, in the process that lives through its history.
const CHILD: &str = "REDRIVE_SIMULATED_SEED";
/// The ends that the usual seeds have to reach, or they show too little.
const ENDS: [&str; 9] = [
    "AllSettled",
    "SentWithoutCheck",
    "Dismissed",
    "Cancelled",
    "MessagesReturned",
    "Interrupted",
    "SelectionChanged",
    "TargetChanged",
    "LedgerLost",
];

#[test]
fn every_history_keeps_the_invariants() {
    if let Ok(seed) = env::var(CHILD) {
        live(seed.parse().expect("a seed"));
    }
    let seeds = env::var("REDRIVE_SEEDS").map_or(SEEDS, |seeds| parse_seeds(&seeds));
    let (mut tally, mut failed, mut count) = (BTreeMap::<String, u64>::new(), Vec::new(), 0);
    for (seed, History { story, held }) in histories(&seeds) {
        count += 1;
        if seeds == (seed..seed + 1) || (!held && failed.is_empty()) {
            println!("{story}");
        }
        if !held {
            println!("seed {seed}: {}", story.lines().find(|line| line.contains("BROKEN")).unwrap_or("it was killed"));
            failed.push(seed);
        }
        story.lines().filter_map(headline).for_each(|what| *tally.entry(what.into()).or_default() += 1);
    }
    assert_eq!(count, seeds.end - seeds.start, "every seed was run");
    println!("seeds {seeds:?}: {tally:#?}");
    assert!(
        failed.is_empty(),
        "seeds {failed:?} failed. Read one: REDRIVE_SEEDS={} cargo test --workspace --test redrive {TEST}",
        failed[0]
    );
    let missed: Vec<_> = faults::names().chain(ENDS).filter(|what| !tally.contains_key(*what)).collect();
    assert!(seeds != SEEDS || missed.is_empty(), "no history had {missed:?}");
}

/// The story ends with a checksum of all that went over the wire.
#[test]
fn a_seed_replays_exactly() {
    for seed in 0..10 {
        let story = History::of(seed).story;
        assert!(story.contains("checksum"), "seed {seed}: {story}");
        assert_eq!(story, History::of(seed).story, "seed {seed}");
    }
}

struct History {
    story: String,
    held: bool,
}

impl History {
    /// In a process of its own: clocks are the whole process's, and so is a counter by which tokio seeds `select!`.
    fn of(seed: u64) -> Self {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args([TEST, "--exact", "--nocapture", "--quiet"]).env(CHILD, seed.to_string());
        let output = command.output().expect("this program starts");
        let story = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Self { held: output.status.success() && story.contains("all held"), story }
    }
}

/// On all processors that this process may use.
fn histories(seeds: &Range<u64>) -> Receiver<(u64, History)> {
    let workers = thread::available_parallelism().map_or(1, usize::from);
    let (done, histories) = sync_channel(workers);
    for worker in 0..workers {
        let (mut seeds, done) = (seeds.clone().skip(worker).step_by(workers), done.clone());
        thread::spawn(move || seeds.try_for_each(|seed| done.send((seed, History::of(seed)))));
    }
    histories
}

fn live(seed: u64) -> ! {
    system::limit_processor(60);
    system::simulate(seed);
    // A panic in a task of the operator counts too, though tokio would catch it.
    panic::set_hook(Box::new(|panic| {
        system::tell(format!("BROKEN {}", panic.to_string().replace('\n', " ")));
        exit(1);
    }));
    // A new thread draws the keys of its hash maps anew.
    let history = thread::Builder::new().stack_size(16 << 20).spawn(move || world::World::new(seed).run());
    history.expect("a thread").join().expect("a panic ends the process");
    exit(0)
}

fn parse_seeds(text: &str) -> Range<u64> {
    let number =
        |text: &str| text.trim().parse::<u64>().expect("REDRIVE_SEEDS is a seed or a range, such as 7 or 0..5000");
    let seeds =
        text.split_once("..").map_or_else(|| number(text)..number(text) + 1, |(from, to)| number(from)..number(to));
    assert!(!seeds.is_empty(), "REDRIVE_SEEDS={text} has no seed: the end of a range is not in it");
    seeds
}

/// The fault or the end that a line of a story tells of.
fn headline(line: &str) -> Option<&str> {
    let (_, event) = line.trim_start().split_once(' ')?;
    let what = event.strip_prefix(" FAULT ").or_else(|| event.strip_prefix(" END "))?;
    what.split(" (").next()
}
