//! Several operators that all believe they hold the lease are killed, stopped and resumed at random, over slow
//! connections. Only Kafka's producer fencing prevents duplicates.
//!
//! The test prints its seed. Set `REDRIVE_SEED` to repeat the same random choices.

use crate::support::{ApiGate, Chance, Cluster, Kafka, Operator, Options, Story, accept, letters, until};
use redrive::api::DLQReplayStatus;
use redrive::api::outcome::{Reason, reason_of};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const MESSAGES: usize = 1500;
const FAULT_DURATION: Duration = Duration::from_secs(40);
const WORKERS: usize = 3;
/// Outlasts every stop of an operator, so an expired lease is never what keeps one from sending.
const LONG_LEASE: [&str; 2] = ["--lease-seconds", "120"];

struct Chaos {
    gate: ApiGate,
    story: Story,
    workers: Vec<Operator>,
    chance: Chance,
    replays: Vec<String>,
}

impl Chaos {
    async fn begin(name: &str) -> Self {
        let mut chance = Chance::seeded(name);
        let (cluster, kafka) = (Cluster::shared().await, Kafka::own(Options::default()).await);
        cluster.namespace(name).await;
        let gate = ApiGate::where_everybody_leads(cluster);
        kafka.clients().create_topic(name, 2, json!({})).await;
        let first = Operator::start_behind(&gate, name, &LONG_LEASE).await;
        let story = Story::begin_with_operator(kafka, name, 2, first).await;
        let story = story.and_dead_letters(MESSAGES, json!({})).await;
        story.start_consumer(accept()).await;
        kafka.proxy.delay(&mut chance, Duration::from_millis(40));
        let mut workers = Vec::new();
        for _ in 1..WORKERS {
            workers.push(Operator::start_behind(&gate, name, &LONG_LEASE).await);
        }
        Self { gate, story, workers, chance, replays: Vec::new() }
    }

    /// Starts another replay of the remaining dead letters.
    async fn start_replay(&mut self) {
        let name = format!("replay-{}", self.replays.len());
        let canary = json!({"initialStepSize": 20, "maxStepSize": 60});
        // With Resume, a fenced operator takes the replay back, which keeps the operators competing.
        let mut spec = json!({"action": "Replay", "messagesPerSecond": 200, "canary": canary});
        spec["onInterruption"] = json!("Resume");
        self.story.create_replay(&name, spec).await;
        self.replays.push(name);
    }

    async fn status(&self, replay: &str) -> DLQReplayStatus {
        self.story.replay(replay).await.status.unwrap_or_default()
    }

    async fn is_idle(&self) -> bool {
        match self.replays.last() {
            Some(last) => reason_of(&self.status(last).await.conditions).is_some_and(Reason::is_final),
            None => true,
        }
    }

    /// Stops a random operator for a while, or kills and replaces it.
    async fn inject_fault(&mut self) {
        let victim = self.chance.below(self.workers.len() as u64) as usize;
        if self.chance.below(4) > 0 {
            self.workers[victim].stop();
            tokio::time::sleep(self.chance.up_to(Duration::from_millis(2500))).await;
            self.workers[victim].cont();
        } else {
            self.workers[victim].kill();
            self.workers[victim].ended().await;
            self.workers[victim] = Operator::start_behind(&self.gate, &self.story.name, &LONG_LEASE).await;
        }
    }
}

/// Describes how the replay's status differs from the records in Kafka, or returns `None` if they match.
async fn difference(story: &Story, dlq: &str, replay: &str) -> Option<String> {
    let status = story.replay(replay).await.status.expect("a status");
    let mut differences = String::new();
    for (isolation, lists) in [
        ("read_committed", vec![&status.sent[..]]),
        ("read_uncommitted", vec![&status.sent[..], &status.uncertain[..]]),
    ] {
        let actual: BTreeSet<_> = story.replayed(&story.name, replay, isolation).await.into_iter().collect();
        let listed: BTreeSet<_> = letters(dlq, &lists).into_iter().collect();
        if actual != listed {
            let unlisted = actual.difference(&listed);
            let missing = listed.difference(&actual);
            differences += &format!("{isolation}: unlisted {unlisted:?}, missing {missing:?}; ");
        }
    }
    (!differences.is_empty()).then(|| format!("{differences}{status:?}"))
}

#[tokio::test]
async fn fencing_alone_prevents_duplicate_and_unlisted_sends() {
    let mut chaos = Chaos::begin("chaos-leaseless").await;
    let end = Instant::now() + FAULT_DURATION;
    while Instant::now() < end {
        if chaos.is_idle().await {
            chaos.start_replay().await;
        }
        tokio::time::sleep(chaos.chance.up_to(Duration::from_millis(700))).await;
        chaos.inject_fault().await;
    }
    // Keep one operator to write the final statuses.
    let Chaos { story, workers, replays, .. } = chaos;
    story.kafka.proxy.delay_no_more();
    story.operator.kill();
    story.operator.ended().await;
    let (survivor, others) = workers.split_first().expect("at least one worker");
    others.iter().for_each(Operator::kill);
    survivor.cont();
    let last = replays.last().expect("at least one replay");
    story.finished(last).await;

    let dlq = story.dead_letter_topic();
    let mut sent = 0;
    let mut seen = BTreeSet::new();
    for replay in &replays {
        // A killed operator's in-flight requests can arrive after the replay has finished.
        let compare = || async { difference(&story, &dlq, replay).await };
        until(&format!("the status of {replay} to match Kafka"), compare, Option::is_none).await;
        let appended = story.replayed(&story.name, replay, "read_uncommitted").await;
        sent += appended.len();
        seen.extend(appended);
    }
    assert_eq!(seen.len(), sent, "a dead letter was sent twice");
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    let is_claim = |key: &Vec<u8>| key.ends_with(b"/claim");
    let takeovers = ledger.iter().filter(|entry| entry.key.as_ref().is_some_and(is_claim)).count();
    eprintln!("{} replays, {sent} messages, {takeovers} takeovers", replays.len());
    assert!(sent > 0 && takeovers > 3, "too little activity: {sent} messages, {takeovers} takeovers");
}
