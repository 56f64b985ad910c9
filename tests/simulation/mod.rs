//! The real controllers, engine and Kafka client against a model broker, in simulated time, from a seed.
//! See docs/design/simulation.md.

mod api_server;
mod conformance;
mod dice;
mod faults;
mod kafka;
mod ledger_model;
mod network;
mod operators;
mod queues;
mod relist;
mod replays;
mod schemas;
mod system;
mod world;

use self::dice::Dice;
use self::queues::Queues;
use self::replays::Replays;
use self::world::{Plot, World};
use std::collections::BTreeMap;
use std::ops::Range;
use std::process::{Command, exit};
use std::sync::mpsc::{Receiver, sync_channel};
use std::{env, panic, thread};

/// Has the seed, in the process that lives through its history.
const CHILD: &str = "REDRIVE_SIMULATED_SEED";

#[test]
fn every_history_keeps_the_invariants() {
    run_seeds::<Replays>();
}

#[test]
fn every_history_of_queues_ends_as_declared() {
    run_seeds::<Queues>();
}

fn run_seeds<P: Plot>() {
    live_if_child(P::live);
    let seeds = env::var("REDRIVE_SEEDS").map_or(P::SEEDS, |seeds| parse_seeds(&seeds));
    let (mut tally, mut failed, mut count) = (BTreeMap::<String, u64>::new(), Vec::new(), 0);
    for (seed, History { story, held }) in histories(P::TEST, &seeds) {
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
        "seeds {failed:?} failed. Read one: REDRIVE_SEEDS={} cargo test --workspace --test redrive {}",
        failed[0],
        P::TEST
    );
    let missed: Vec<_> =
        World::<P>::fault_names().chain(P::ENDS.iter().copied()).filter(|what| !tally.contains_key(*what)).collect();
    assert!(seeds != P::SEEDS || missed.is_empty(), "no history had {missed:?}");
}

/// The story ends with a checksum of all that went over the wire.
#[test]
fn a_seed_replays_exactly() {
    for (test, seed) in (0..10).flat_map(|seed| [(Replays::TEST, seed), (Queues::TEST, seed)]) {
        let story = History::of(test, seed).story;
        assert!(story.contains("checksum"), "{test}, seed {seed}: {story}");
        assert_eq!(story, History::of(test, seed).story, "{test}, seed {seed}");
    }
}

struct History {
    story: String,
    held: bool,
}

impl History {
    /// In a process of its own: clocks are the whole process's, and so is a counter by which tokio seeds `select!`.
    fn of(test: &str, seed: u64) -> Self {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args([test, "--exact", "--nocapture", "--quiet"]).env(CHILD, seed.to_string());
        let output = command.output().expect("this program starts");
        let story = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Self { held: output.status.success() && story.contains("all held"), story }
    }
}

/// On all processors that this process may use.
fn histories(test: &'static str, seeds: &Range<u64>) -> Receiver<(u64, History)> {
    let workers = thread::available_parallelism().map_or(1, usize::from);
    let (done, histories) = sync_channel(workers);
    for worker in 0..workers {
        let (mut seeds, done) = (seeds.clone().skip(worker).step_by(workers), done.clone());
        thread::spawn(move || seeds.try_for_each(|seed| done.send((seed, History::of(test, seed)))));
    }
    histories
}

/// In the process of a history it does not return.
fn live_if_child<P: Plot>(live: fn(Dice) -> World<P>) {
    let Ok(seed) = env::var(CHILD) else { return };
    let seed = seed.parse().expect("a seed");
    system::limit_processor(60);
    system::simulate(seed);
    // A panic in a task of the operator counts too, though tokio would catch it.
    panic::set_hook(Box::new(|panic| {
        system::tell(format!("BROKEN {}", panic.to_string().replace('\n', " ")));
        exit(1);
    }));
    // A new thread draws the keys of its hash maps anew.
    let history = thread::Builder::new().stack_size(16 << 20).spawn(move || {
        let network = live(Dice::new(seed)).network;
        system::tell(format!("all held; {} requests with checksum {:08x}", network.requests, network.checksum));
    });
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
