//! Several operators that all believe they hold the lease are killed, stopped and resumed at
//! random, over slow connections. Only the fencing of the ledger's producer prevents duplicates.
//!
//! The test prints its seed. Set `REDRIVE_SEED` to repeat the same random choices.

use super::helpers::assert_no_duplicates;
use crate::support::{
    ApiGate, Cluster, Kafka, KafkaOptions, Operator, Scenario, SeededRng, accept,
    dead_letter_headers, until,
};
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
    scenario: Scenario,
    workers: Vec<Operator>,
    chance: SeededRng,
    replays: Vec<String>,
}

impl Chaos {
    async fn begin(name: &str) -> Self {
        let mut chance = SeededRng::from_env_or_random(name);
        let (cluster, kafka) = (
            Cluster::shared().await,
            Kafka::dedicated(KafkaOptions::default()).await,
        );
        cluster.create_namespace(name).await;
        let gate = ApiGate::start_split_brain(cluster);
        kafka.clients().create_topic(name, 2, json!({})).await;
        let first = Operator::start_behind(&gate, name, &LONG_LEASE).await;
        let scenario = Scenario::start_with_operator(kafka, name, 2, first).await;
        let scenario = scenario.add_dead_letters(MESSAGES, json!({})).await;
        scenario.start_consumer(accept()).await;
        kafka
            .proxy
            .start_delays(&mut chance, Duration::from_millis(40));
        let mut workers = Vec::new();
        for _ in 1..WORKERS {
            workers.push(Operator::start_behind(&gate, name, &LONG_LEASE).await);
        }
        Self {
            gate,
            scenario,
            workers,
            chance,
            replays: Vec::new(),
        }
    }

    /// Starts another replay of the remaining dead letters.
    async fn start_replay(&mut self) {
        let name = format!("replay-{}", self.replays.len());
        let canary = json!({"initialStepSize": 20, "maxStepSize": 60});
        // With Resume, a fenced operator takes the replay back, which keeps the operators
        // competing.
        let mut spec = json!({"action": "Replay", "messagesPerSecond": 200, "canary": canary});
        spec["onInterruption"] = json!("Resume");
        self.scenario.create_replay(&name, spec).await;
        self.replays.push(name);
    }

    async fn status(&self, replay: &str) -> DLQReplayStatus {
        self.scenario
            .replay(replay)
            .await
            .status
            .unwrap_or_default()
    }

    async fn is_idle(&self) -> bool {
        match self.replays.last() {
            Some(last) => {
                reason_of(&self.status(last).await.conditions).is_some_and(Reason::is_final)
            }
            None => true,
        }
    }

    /// Stops a random operator for a while, or kills and replaces it.
    async fn inject_fault(&mut self) {
        let victim = self.chance.below(self.workers.len() as u64) as usize;
        if self.chance.below(4) > 0 {
            self.workers[victim].suspend();
            tokio::time::sleep(self.chance.up_to(Duration::from_millis(2500))).await;
            self.workers[victim].resume();
        } else {
            self.workers[victim].kill();
            self.workers[victim].until_exited().await;
            self.workers[victim] =
                Operator::start_behind(&self.gate, &self.scenario.name, &LONG_LEASE).await;
        }
    }
}

/// Describes how the replay's status differs from the records in Kafka, or returns `None` if they
/// match.
async fn difference(scenario: &Scenario, dlq: &str, replay: &str) -> Option<String> {
    let status = scenario.replay(replay).await.status.expect("a status");
    let sent = BTreeSet::from_iter(dead_letter_headers(dlq, &[&status.sent]));
    let possible =
        BTreeSet::from_iter(dead_letter_headers(dlq, &[&status.sent, &status.uncertain]));
    let actual = scenario
        .replayed(&scenario.name, replay, "read_committed")
        .await;
    let actual = BTreeSet::from_iter(actual);
    let (unlisted, missing) = (&actual - &possible, &sent - &actual);
    (!unlisted.is_empty() || !missing.is_empty())
        .then(|| format!("unlisted {unlisted:?}, missing {missing:?}; {status:?}"))
}

async fn takeovers(scenario: &Scenario) -> usize {
    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_committed")
        .await;
    ledger
        .iter()
        .filter(|entry| {
            entry
                .key
                .as_ref()
                .is_some_and(|key| key.ends_with(b"/claim"))
        })
        .count()
}

#[tokio::test]
async fn fencing_alone_prevents_duplicate_and_unlisted_sends() {
    let mut chaos = Chaos::begin("chaos-leaseless").await;
    let end = Instant::now() + FAULT_DURATION;
    // A busy machine gets through fewer faults in that time.
    while Instant::now() < end
        || (Instant::now() < end + 2 * FAULT_DURATION && takeovers(&chaos.scenario).await <= 3)
    {
        if chaos.is_idle().await {
            chaos.start_replay().await;
        }
        tokio::time::sleep(chaos.chance.up_to(Duration::from_millis(700))).await;
        chaos.inject_fault().await;
    }
    // Keep one operator to write the final statuses.
    let Chaos {
        scenario,
        workers,
        replays,
        ..
    } = chaos;
    scenario.kafka.proxy.stop_delays();
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    let (survivor, others) = workers.split_first().expect("at least one worker");
    others.iter().for_each(Operator::kill);
    survivor.resume();
    let last = replays.last().expect("at least one replay");
    scenario.until_finished(last).await;

    let dlq = scenario.dead_letter_topic();
    for replay in &replays {
        // A killed operator's in-flight requests can arrive after the replay has finished.
        let compare = || async { difference(&scenario, &dlq, replay).await };
        until(
            &format!("the status of {replay} to match Kafka"),
            compare,
            Option::is_none,
        )
        .await;
    }
    let sent = assert_no_duplicates(&scenario).await;
    let takeovers = takeovers(&scenario).await;
    eprintln!(
        "{} replays, {sent} messages, {takeovers} takeovers",
        replays.len()
    );
    assert!(
        sent > 0 && takeovers > 3,
        "too little activity: {sent} messages, {takeovers} takeovers"
    );
}
