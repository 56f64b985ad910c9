//! Replays whose dead letters Kafka has deleted leave the operator's memory, and still count for
//! everything that depends on them.

use super::cost::empty_queue;
use super::helpers::replay_spec;
use crate::query::run_query;
use crate::support::{Operator, accept, forged_dead_letter, message, reject, until};
use redrive::api::dlq_query::{ActivityQuestion, MessagesQuestion};
use serde_json::json;

#[tokio::test]
async fn expired_replays_are_read_again_when_needed() {
    let name = "expired-replays";
    let (scenario, mut backfill) = empty_queue(name).await;
    backfill.add_failures(name, 1).await;
    scenario.until_open(name, 1).await;
    scenario.start_consumer(accept()).await;
    scenario.create_replay("old", replay_spec(json!({}))).await;
    assert_eq!(scenario.until_finished("old").await.0, "AllSettled");
    scenario.clients.stop_share_consumer(name).await;
    let sent_at = scenario.clients.read(name, "read_committed").await[1].offset;
    let dead_letters = backfill.add_replays(name, 400, 1).await;
    let deletion =
        json!({"topic": scenario.dead_letter_topic(), "partition": 0, "before": dead_letters[390]});
    scenario.clients.request("deleteRecords", deletion).await;
    scenario
        .replays()
        .delete("old", &Default::default())
        .await
        .expect("the replay is deleted");
    let is_gone = async || {
        scenario
            .replays()
            .get_opt("old")
            .await
            .expect("a response")
            .is_none()
    };
    until("the replay to be deleted", is_gone, |is_gone| *is_gone).await;

    // Each lookup gets a process in which nothing has loaded the old replays.
    let mut operator = None;
    let mut restart = async || {
        let running: &Operator = operator.as_ref().unwrap_or(&scenario.operator);
        running.terminate();
        running.until_exited().await;
        let started = operator.insert(Operator::start(name, &[]).await);
        // If a query read the ledger before the queue does, eviction would wait for a later check.
        let metrics = async || started.get("/metrics").await.expect("the metrics");
        let has_read = |page: &String| page.contains("redrive_ledger_full_read_seconds{");
        until("the ledger to be read", metrics, has_read).await;
        let newest = run_query::<ActivityQuestion>(&scenario, json!({"limit": 1})).await;
        assert_eq!(newest.replays.len(), 1);
    };
    let ledger = scenario.kafka.meter(&scenario.ledger()).await;

    restart().await;
    ledger.take();
    let log = run_query::<ActivityQuestion>(&scenario, json!({"limit": 500}))
        .await
        .replays;
    let names: Vec<_> = log.iter().map(|replay| replay.name.clone()).collect();
    let expected: Vec<_> = ["old".into()]
        .into_iter()
        .chain((1..=400).rev().map(|number| format!("past-{number}")))
        .collect();
    assert_eq!(names, expected);
    assert!(
        ledger.take() > scenario.kafka.log_bytes(&scenario.ledger()) / 3,
        "the old replays were still in memory"
    );

    // A replayed record can fail long after its first dead letter was deleted.
    restart().await;
    let returned = forged_dead_letter(name, name, 0, sent_at, json!({}));
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": [returned]}),
        )
        .await;
    scenario.until_open(name, 1).await;
    let open = run_query::<MessagesQuestion>(&scenario, json!({}))
        .await
        .messages;
    assert_eq!(
        (
            open[0].returns,
            open[0].first_source.as_ref().map(|source| source.offset)
        ),
        (1, Some(0))
    );

    restart().await;
    scenario.create_replay("old", replay_spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("old").await;
    assert_eq!(reason, "AlreadyReplayed", "{}", message(&status));

    restart().await;
    scenario.start_consumer(reject()).await;
    scenario
        .create_replay(
            "again",
            replay_spec(json!({"edit": {"rules": [".fixed = true"]}})),
        )
        .await;
    assert_eq!(scenario.until_finished("again").await.0, "MessagesReturned");
    let last = scenario
        .clients
        .read(name, "read_committed")
        .await
        .pop()
        .expect("a record");
    assert_eq!(last.header("redrive.attempt").as_deref(), Some("2"));
}
