//! What jobs cost in bytes and requests, which do not depend on the machine.

use super::helpers::replay_spec;
use crate::query::run_query;
use crate::queue::World;
use crate::support::proxy::Meter;
use crate::support::{
    ApiGate, Backfill, Cluster, Kafka, Operator, Scenario, accept, message, until,
};
use redrive::api::dlq_query::{ActivityQuestion, MessagesQuestion, WhyQuestion};
use serde_json::{Value, json};

/// Compares what the operator reads of a topic with its size.
struct Reads {
    meter: Meter,
    size: usize,
}

impl Reads {
    async fn start(scenario: &Scenario, topic: &str) -> Self {
        let meter = scenario.kafka.meter(topic).await;
        meter.take();
        Self {
            meter,
            size: scenario.kafka.log_bytes(topic),
        }
    }

    /// Checks the reads since the last check.
    #[track_caller]
    fn assert_at_most(&self, times: f64, topic: &str) {
        let read = self.meter.take() as f64 / self.size as f64;
        println!("read {read:.4} times the {topic}");
        assert!(
            read <= times,
            "read {read:.4} times the {topic}, which has {} bytes",
            self.size
        );
    }
}

/// Declares a queue with one partition, whose past the test writes itself.
pub async fn empty_queue(name: &str) -> (Scenario, Backfill) {
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let backfill = Backfill::new(kafka, name).await;
    let scenario = Scenario::start_with_topic(kafka, name, 1).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    (scenario, backfill)
}

/// Starts the consumer, and waits for the count that follows the discovery of its source topic.
async fn warm_up(scenario: &Scenario, open: usize) {
    scenario.start_consumer(accept()).await;
    let sources = async || {
        json!(
            scenario
                .dlqs()
                .get(&scenario.name)
                .await
                .expect("the queue")
        )["status"]["sources"]
            .clone()
    };
    until("the source topic", sources, |sources| {
        sources[0].is_object()
    })
    .await;
    assert_eq!(
        run_query::<MessagesQuestion>(scenario, json!({"limit": 1}))
            .await
            .messages
            .len(),
        1
    );
    // A list omits a count that would hold it up, but this query waits for it.
    assert_eq!(
        run_query::<WhyQuestion>(scenario, json!({})).await.messages,
        open as u64
    );
}

/// Previews a replay and then approves it, as the plugin does.
async fn preview_and_run(
    scenario: &Scenario,
    name: &str,
    mut spec: Value,
    action: &str,
    expected: &str,
) {
    spec["messagesPerSecond"] = json!(100_000);
    scenario.create_replay(name, spec).await;
    let token = scenario.until_previewed(name).await.token;
    scenario
        .patch_replay(name, json!({"action": action, "previewToken": token}))
        .await;
    let (reason, status) = scenario.until_finished(name).await;
    assert_eq!(reason, expected, "{}", message(&status));
}

#[tokio::test]
async fn small_jobs_do_not_read_the_past() {
    let name = "cost-small";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_replays(name, 2500, 24).await;
    let open = backfill.add_failures(name, 2).await;
    warm_up(&scenario, 2).await;
    let dead_letters = Reads::start(&scenario, &scenario.dead_letter_topic()).await;
    let ledger = Reads::start(&scenario, &scenario.ledger()).await;
    let check = || {
        dead_letters.assert_at_most(0.01, "dead-letter topic");
        ledger.assert_at_most(0.01, "ledger");
    };

    assert_eq!(
        run_query::<MessagesQuestion>(&scenario, json!({}))
            .await
            .messages
            .len(),
        2
    );
    assert_eq!(
        run_query::<ActivityQuestion>(&scenario, json!({"limit": 5}))
            .await
            .replays[0]
            .name,
        "past-2500"
    );
    check();
    let selection = json!({"offsets": [{"partition": 0, "ranges": open[0].to_string()}]});
    preview_and_run(
        &scenario,
        "first",
        json!({"selection": selection, "reason": "test"}),
        "Dismiss",
        "Dismissed",
    )
    .await;
    scenario.until_open(name, 1).await;
    check();
    preview_and_run(&scenario, "rest", json!({}), "Replay", "AllSettled").await;
    scenario.until_open(name, 0).await;
    check();
}

#[tokio::test]
async fn replay_skips_the_records_between_its_messages() {
    let name = "cost-sparse";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 1).await;
    backfill.add_replays(name, 1, 5000).await;
    backfill.add_failures(name, 1).await;
    warm_up(&scenario, 2).await;

    let dead_letters = Reads::start(&scenario, &scenario.dead_letter_topic()).await;
    preview_and_run(&scenario, "both", json!({}), "Replay", "AllSettled").await;
    dead_letters.assert_at_most(0.05, "dead-letter topic");
}

#[tokio::test]
async fn replay_of_another_queue_recounts_only_its_chunk() {
    let name = "cost-neighbor";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 1).await;
    warm_up(&scenario, 1).await;
    scenario.clients.stop_share_consumer(name).await;
    backfill.add_failures(name, 49_990).await;
    // The second chunk starts in a small record batch.
    backfill.add_failures(name, 9).await;
    let replay = backfill.add_shared_failure(name).await;
    scenario.until_open(name, 50_001).await;

    let dead_letters = Reads::start(&scenario, &scenario.dead_letter_topic()).await;
    backfill.write(replay.into_iter()).await;
    let unconfirmed = async || {
        scenario
            .dlqs()
            .get(name)
            .await
            .expect("the queue")
            .status?
            .backlog?
            .unconfirmed
    };
    until("the delivery to be counted", unconfirmed, |count| {
        *count == Some(1)
    })
    .await;
    dead_letters.assert_at_most(0.1, "dead-letter topic");
}

#[tokio::test]
async fn running_copy_causes_no_recount() {
    let name = "cost-copy";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 5000).await;
    warm_up(&scenario, 5000).await;
    scenario.clients.stop_share_consumer(name).await;
    scenario
        .clients
        .create_topic("cost-copy-to", 1, json!({}))
        .await;
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": {"topic": "cost-copy-to"}, "messagesPerSecond": 20});
    scenario.create_replay("copy", spec).await;
    scenario.until_sent("copy", 1).await;

    let dead_letters = Reads::start(&scenario, &scenario.dead_letter_topic()).await;
    scenario.until_sent("copy", 100).await;
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 5001).await;
    dead_letters.assert_at_most(0.1, "dead-letter topic");
}

#[tokio::test]
async fn queues_share_one_read_of_the_ledger() {
    let name = "cost-quiet";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_replays(name, 1000, 1).await;
    let world = World {
        client: scenario.dlqs().into_client(),
        namespace: name.into(),
    };
    let queues: Vec<_> = (0..6).map(|index| format!("{name}-{index}")).collect();
    for queue in &queues {
        scenario.clients.create_topic(queue, 1, json!({})).await;
        world
            .apply(
                queue,
                &scenario.kafka.proxied(),
                json!({"topic": {"create": "Always"}}),
            )
            .await;
        world.reaches(queue, "Ready").await;
    }
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 1).await;

    let ledger = Reads::start(&scenario, &scenario.ledger()).await;
    for queue in &queues {
        backfill.add_failures(queue, 1).await;
    }
    for queue in &queues {
        scenario.until_open(queue, 1).await;
    }
    ledger.assert_at_most(0.01, "ledger");

    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    for queue in &queues {
        backfill.add_failures(queue, 1).await;
    }
    let _restarted = Operator::start(name, &[]).await;
    for queue in &queues {
        scenario.until_open(queue, 2).await;
    }
    ledger.assert_at_most(1.05, "ledger");
}

async fn check_large_replay(
    name: &str,
    spec: Value,
    max_dead_letter_reads: f64,
    max_source_reads: f64,
) {
    const MESSAGES: usize = 10_000;
    let (scenario, mut backfill) = empty_queue(name).await;
    // The source must be much larger than one fetch, by which each pass can overshoot.
    backfill.value_bytes = 1000;
    backfill.add_failures(name, MESSAGES).await;
    warm_up(&scenario, MESSAGES).await;
    let dead_letters = Reads::start(&scenario, &scenario.dead_letter_topic()).await;
    let source = Reads::start(&scenario, name).await;
    let left = spec["selection"]["limit"]
        .as_u64()
        .map_or(0, |limit| MESSAGES - limit as usize);
    preview_and_run(&scenario, "all", spec, "Replay", "AllSettled").await;
    scenario.until_open(name, left).await;
    dead_letters.assert_at_most(max_dead_letter_reads, "dead-letter topic");
    source.assert_at_most(max_source_reads, "source");
}

#[tokio::test]
async fn replaying_everything_reads_it_a_few_times() {
    check_large_replay("cost-all", json!({}), 4.0, 4.0).await;
}

#[tokio::test]
async fn edit_limit_and_skip_superseded_add_few_reads() {
    let spec = json!({"edit": {"rules": [".fixed = true"]}, "selection": {"limit": 9999, "skipSuperseded": true}});
    check_large_replay("cost-edit", spec, 6.0, 8.0).await;
}

#[tokio::test]
async fn finished_replays_cost_no_requests_when_the_queue_changes() {
    let name = "cost-finished";
    let (kafka, cluster) = (Kafka::shared().await, Cluster::shared().await);
    kafka.clients().create_topic(name, 1, json!({})).await;
    cluster.create_namespace(name).await;
    let gate = ApiGate::start(cluster);
    let operator = Operator::start_behind(&gate, name, &[]).await;
    let scenario = Scenario::start_with_operator(kafka, name, 1, operator)
        .await
        .add_dead_letters(3, json!({}))
        .await;
    for index in 0..3 {
        let replay = format!("done-{index}");
        scenario
            .create_replay(
                &replay,
                replay_spec(
                    json!({"action": "Dismiss", "reason": "test", "selection": {"limit": 1}}),
                ),
            )
            .await;
        assert_eq!(scenario.until_finished(&replay).await.0, "Dismissed");
    }
    let mut backfill = Backfill::new(kafka, name).await;
    // The first change comes while the replays' last reconciles may still be running.
    for open in 1..=3 {
        gate.take_requests();
        backfill.add_failures(name, 1).await;
        scenario.until_open(name, open).await;
    }
    let mut requests = gate.take_requests();
    requests.retain(|request| {
        !["/leases/", "/events", "/status", "watch=true"]
            .iter()
            .any(|part| request.contains(part))
    });
    assert!(
        requests.len() < 3 && !requests.iter().any(|request| request.contains("done-")),
        "{requests:#?}"
    );
}
