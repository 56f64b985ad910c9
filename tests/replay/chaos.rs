//! Operators that all believe to hold the lease, killed, stopped and woken by chance, on slow connections: what is left
//! is Kafka's fencing. It must hold.
//!
//! The seed is printed; REDRIVE_SEED=... makes the same choices again.

use crate::support::{ApiGate, Chance, Cluster, Kafka, Operator, Options, Story, accept, letters, until};
use redrive::api::DLQReplayStatus;
use redrive::api::outcome::{Reason, reason_of};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const MESSAGES: usize = 1500;
/// How long the operators are troubled.
const TROUBLE: Duration = Duration::from_secs(40);
const WORKERS: usize = 3;
/// Longer than any operator is stopped for: the lease is never what keeps it from sending.
const NEVER_LOST: [&str; 2] = ["--lease-seconds", "120"];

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
        let first = Operator::start_behind(&gate, name, &NEVER_LOST).await;
        let story = Story::begin_with_operator(kafka, name, 2, first).await;
        let story = story.and_dead_letters(MESSAGES, json!({})).await;
        story.start_consumer(accept()).await;
        kafka.proxy.delay(&mut chance, Duration::from_millis(40));
        let mut workers = Vec::new();
        for _ in 1..WORKERS {
            workers.push(Operator::start_behind(&gate, name, &NEVER_LOST).await);
        }
        Self { gate, story, workers, chance, replays: Vec::new() }
    }

    /// One more replay of what is left.
    async fn replay(&mut self) {
        let name = format!("replay-{}", self.replays.len());
        let canary = json!({"initialStepSize": 20, "maxStepSize": 60});
        // Whoever is fenced takes over again: only so do they fight for long.
        let mut spec = json!({"action": "Replay", "messagesPerSecond": 200, "canary": canary});
        spec["onInterruption"] = json!("Resume");
        self.story.create_replay(&name, spec).await;
        self.replays.push(name);
    }

    async fn status(&self, replay: &str) -> DLQReplayStatus {
        self.story.replay(replay).await.status.unwrap_or_default()
    }

    async fn is_over(&self) -> bool {
        match self.replays.last() {
            Some(last) => reason_of(&self.status(last).await.conditions).is_some_and(Reason::is_final),
            None => true,
        }
    }

    /// Stops one for a while, or kills it and starts another in its place.
    async fn trouble_one(&mut self) {
        let victim = self.chance.below(self.workers.len() as u64) as usize;
        if self.chance.below(4) > 0 {
            self.workers[victim].stop();
            tokio::time::sleep(self.chance.up_to(Duration::from_millis(2500))).await;
            self.workers[victim].cont();
        } else {
            self.workers[victim].kill();
            self.workers[victim].ended().await;
            self.workers[victim] = Operator::start_behind(&self.gate, &self.story.name, &NEVER_LOST).await;
        }
    }
}

/// What the status says and Kafka doesn't, or the other way round; None if both say the same.
async fn difference(story: &Story, dlq: &str, replay: &str) -> Option<String> {
    let status = story.replay(replay).await.status.expect("a status");
    let mut differences = String::new();
    for (isolation, lists) in [
        ("read_committed", vec![&status.sent[..]]),
        ("read_uncommitted", vec![&status.sent[..], &status.uncertain[..]]),
    ] {
        let found: BTreeSet<_> = story.replayed(&story.name, replay, isolation).await.into_iter().collect();
        let told: BTreeSet<_> = letters(dlq, &lists).into_iter().collect();
        if found != told {
            let (unlisted, untrue) = (found.difference(&told), told.difference(&found));
            differences += &format!("{isolation}: unlisted {unlisted:?}, untrue {untrue:?}; ");
        }
    }
    (!differences.is_empty()).then(|| format!("{differences}{status:?}"))
}

#[tokio::test]
async fn without_a_lease_among_them_operators_in_trouble_send_nothing_twice_and_leave_nothing_unlisted() {
    let mut chaos = Chaos::begin("chaos-leaseless").await;
    let end = Instant::now() + TROUBLE;
    while Instant::now() < end {
        if chaos.is_over().await {
            chaos.replay().await;
        }
        tokio::time::sleep(chaos.chance.up_to(Duration::from_millis(700))).await;
        chaos.trouble_one().await;
    }
    // One is left to tell what is so.
    let Chaos { story, workers, replays, .. } = chaos;
    story.kafka.proxy.delay_no_more();
    story.operator.kill();
    story.operator.ended().await;
    let (left, others) = workers.split_first().expect("several");
    others.iter().for_each(Operator::kill);
    left.cont();
    let last = replays.last().expect("some replay");
    let (_, _) = story.finished(last).await;

    let dlq = story.dead_letter_topic();
    let (mut sent, mut seen) = (0, BTreeSet::new());
    for replay in &replays {
        // What an operator that was killed had still on its way may come after the end.
        let told = || async { difference(&story, &dlq, replay).await };
        until(&format!("{replay} as the ledger has it"), told, |difference| difference.is_none()).await;
        let appended = story.replayed(&story.name, replay, "read_uncommitted").await;
        sent += appended.len();
        seen.extend(appended);
    }
    assert_eq!(seen.len(), sent, "a dead letter was sent twice");
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    let is_claim = |key: &Vec<u8>| key.ends_with(b"/claim");
    let takeovers = ledger.iter().filter(|entry| entry.key.as_ref().is_some_and(is_claim)).count();
    eprintln!("{} replays, {sent} messages, {takeovers} takeovers", replays.len());
    assert!(sent > 0 && takeovers > 3, "little happened: {sent} messages, {takeovers} takeovers");
}
