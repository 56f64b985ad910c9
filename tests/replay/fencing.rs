//! Fencing under zombie operators and late requests, and what happens when the ledger behind it is
//! lost.

use super::helpers::{
    assert_no_duplicates, count_entries, gate, replay_spec, until_ledger_is_stable, until_reason,
    until_received,
};
use crate::support::proxy::{END_TXN, INIT_PRODUCER_ID, Side};
use crate::support::{
    Cluster, Kafka, KafkaOptions, Operator, Scenario, SeededRng, accept, dead_letter_headers,
    message, until,
};
use kube::api::Patch;
use redrive::api::{DLQReplayStatus, conditions};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

#[derive(Debug, PartialEq)]
struct SendProgress {
    sent: i64,
    uncertain: i64,
    remaining: i64,
}

fn counts(status: &DLQReplayStatus) -> SendProgress {
    let progress = status.progress.clone().unwrap_or_default();
    SendProgress {
        sent: progress.sent,
        uncertain: progress.uncertain,
        remaining: progress.remaining,
    }
}

/// Waits until the ShareGroupDLQ has recorded the ledger's topic ID, which it needs to detect a
/// recreated ledger.
async fn until_ledger_id_recorded(scenario: &Scenario) {
    let ledger_id = async || {
        scenario
            .dlqs()
            .get(&scenario.name)
            .await
            .expect("the ShareGroupDLQ")
            .status?
            .broker?
            .ledger_topic_id
    };
    until(
        "the ledger's topic ID in the status",
        ledger_id,
        Option::is_some,
    )
    .await;
}

async fn until_deleted(scenario: &Scenario, replay: &str) {
    let gone = || async {
        scenario
            .replays()
            .get_opt(replay)
            .await
            .expect("a response")
            .is_none()
    };
    until("the replay to be deleted", gone, |gone| *gone).await;
}

#[tokio::test]
async fn owner_recovers_when_fenced_by_a_late_request() {
    let name = "fencing-late-init";
    let scenario = Scenario::with_one_partition(name, 60).await;
    scenario.start_consumer(accept()).await;
    let proxy = &scenario.kafka.proxy;
    let ledger = scenario.ledger();
    let init = proxy.hold(gate(INIT_PRODUCER_ID, 1, Side::Request, &[&ledger]));
    scenario.create_replay("try", replay_spec(json!({}))).await;
    init.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    // The transactions are claim, start, intent, outcome and intent, so the sixth is the second
    // outcome.
    let commit = proxy.hold_with_retries(gate(END_TXN, 6, Side::Request, &[&ledger]));
    let _second = Operator::start(name, &[]).await;
    commit.reached().await;
    // The late InitProducerId aborts that transaction.
    init.release();
    until_ledger_is_stable(&scenario).await;
    commit.release();
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "AllSettled",
            SendProgress {
                sent: 60,
                uncertain: 0,
                remaining: 0
            }
        ),
        "{}",
        message(&status)
    );
    assert!(
        conditions::find(&status.conditions, "Interrupted")
            .is_none_or(|condition| condition.status != "True")
    );
    scenario.assert_status_matches_kafka("try", &status).await;
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn zombie_owner_of_deleted_replay_sends_no_duplicates() {
    let name = "fencing-deleted";
    let scenario = Scenario::with_one_partition(name, 60).await;
    scenario.start_consumer(accept()).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.second_step_gate("first", Side::Request));
    scenario
        .create_replay("first", replay_spec(json!({})))
        .await;
    held.reached().await;
    scenario.operator.suspend();
    scenario
        .replays()
        .delete("first", &Default::default())
        .await
        .expect("the delete is accepted");
    let _second = Operator::start(name, &[]).await;
    until_deleted(&scenario, "first").await;
    scenario
        .create_replay("second", replay_spec(json!({})))
        .await;
    let (reason, status) = scenario.until_finished("second").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "AllSettled",
            SendProgress {
                sent: 30,
                uncertain: 0,
                remaining: 0
            }
        ),
        "{}",
        message(&status)
    );
    // The second replay has left out the 20 uncertain messages, which arrive only now.
    held.release();
    until_received(&scenario, "first", 30).await;
    scenario.operator.resume();
    let leads = || async { scenario.operator.is_leader().await };
    until("the first operator to step down", leads, |leads| !leads).await;
    assert_eq!(
        scenario
            .replayed(name, "first", "read_uncommitted")
            .await
            .len(),
        30
    );
    assert_eq!(assert_no_duplicates(&scenario).await, 60);
    scenario
        .assert_status_matches_kafka("second", &status)
        .await;
}

#[tokio::test]
async fn batch_of_a_deleted_replay_is_recovered_and_settles() {
    let name = "fencing-forced";
    let scenario = Scenario::with_one_partition(name, 20).await;
    let held = scenario
        .kafka
        .proxy
        .hold(scenario.batch_gate("first", 1, Side::Response));
    scenario
        .create_replay("first", replay_spec(json!({"strategy": "AllAtOnce"})))
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    scenario
        .replays()
        .delete("first", &Default::default())
        .await
        .expect("the delete is accepted");
    until_deleted(&scenario, "first").await;

    let _second = Operator::start(name, &[]).await;
    let until_event = async |reason: &str| {
        until(
            reason,
            || scenario.events(reason),
            |notes| !notes.is_empty(),
        )
        .await
        .concat()
    };
    let resumed = until_event("WatchResumed").await;
    assert!(resumed.contains("20 unsettled messages"), "{resumed}");
    assert_eq!(count_entries(&scenario, "outcome").await, 1);
    scenario.start_consumer(accept()).await;
    let ended = until_event("WatchEnded").await;
    assert!(ended.contains("0 returned, 0 unconfirmed"), "{ended}");
    scenario.until_open(name, 0).await;
    assert_eq!(scenario.clients.accepted(name).await.len(), 20);
    assert_eq!(assert_no_duplicates(&scenario).await, 20);
}

#[tokio::test]
async fn two_installations_fail_replay_without_duplicates() {
    let name = "fencing-installations";
    let kafka = Kafka::shared().await;
    Cluster::shared().await.create_namespace(name).await;
    kafka.clients().create_topic(name, 2, json!({})).await;
    // The leases are long so that neither operator loses its own on a slow machine.
    let first = Operator::start(name, &["--lease-seconds", "60"]).await;
    // There are enough messages for the operators to fence each other twice before either finishes.
    let scenario = Scenario::start_with_operator(kafka, name, 2, first)
        .await
        .add_dead_letters(300, json!({}))
        .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay(
            "try",
            replay_spec(json!({"messagesPerSecond": 3, "onInterruption": "Resume"})),
        )
        .await;
    scenario.until_sent("try", 4).await;
    let other = Operator::start(name, &["--lease-name", "another", "--lease-seconds", "60"]).await;
    until(
        "both operators to lead",
        || async { other.is_leader().await && scenario.operator.is_leader().await },
        |both| *both,
    )
    .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "Failed", "{}", message(&status));
    assert!(
        message(&status).contains("another installation of the operator"),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("try", &status).await;
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn lost_ledger_blocks_replays_until_accepted() {
    let name = "fencing-ledger";
    let scenario = Scenario::with_dead_letters(name, 40).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("before", replay_spec(json!({"selection": {"limit": 10}})))
        .await;
    assert_eq!(scenario.until_finished("before").await.0, "AllSettled");
    until_ledger_id_recorded(&scenario).await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.ledger()}))
        .await;
    let dlq = scenario.until_dlq("Degraded", "True").await;
    let status = dlq.status.expect("a status");
    let degraded = conditions::find(&status.conditions, "Degraded").expect("Degraded");
    assert_eq!(degraded.reason, "LedgerLost");

    scenario
        .create_replay("blocked", replay_spec(json!({})))
        .await;
    let (reason, blocked) = scenario.until_finished("blocked").await;
    assert_eq!(
        (reason.as_str(), counts(&blocked).sent),
        ("LedgerLost", 0),
        "{}",
        message(&blocked)
    );
    // Recreating the topic by hand does not bring back the ledger's history.
    let configs = json!({"cleanup.policy": "compact", "unclean.leader.election.enable": "false"});
    let topic = json!({"topic": scenario.ledger(), "partitions": 1, "configs": configs});
    let id = scenario.clients.request("createTopic", topic).await;
    scenario
        .create_replay("blocked-too", replay_spec(json!({})))
        .await;
    let (reason, blocked) = scenario.until_finished("blocked-too").await;
    assert_eq!(
        (reason.as_str(), counts(&blocked).sent),
        ("LedgerLost", 0),
        "{}",
        message(&blocked)
    );
    assert_eq!(assert_no_duplicates(&scenario).await, 10);

    // Run the command from the Degraded condition once it contains the new topic ID.
    let degraded_message = || async {
        let status = scenario
            .dlqs()
            .get(name)
            .await
            .expect("a response")
            .status
            .expect("a status");
        conditions::find(&status.conditions, "Degraded")
            .map(|condition| condition.message.clone())
            .unwrap_or_default()
    };
    let names_new_ledger =
        |text: &String| !text.contains("=none-after-") && text.contains("kubectl");
    let command = until(
        "the command for the new ledger",
        degraded_message,
        names_new_ledger,
    )
    .await;
    let command: Vec<_> = command
        .rsplit("kubectl ")
        .next()
        .unwrap_or_default()
        .split(' ')
        .collect();
    Cluster::shared()
        .await
        .kubectl(&command)
        .await
        .unwrap_or_else(|error| panic!("{command:?}: {error} ({id})"));
    scenario.until_dlq("Degraded", "False").await;
    scenario
        .create_replay("unasked", replay_spec(json!({})))
        .await;
    assert_eq!(scenario.until_finished("unasked").await.0, "Blocked");
    assert_eq!(assert_no_duplicates(&scenario).await, 10);
    scenario
        .create_replay("accepted", replay_spec(json!({"allow": ["LedgerWasLost"]})))
        .await;
    let (reason, status) = scenario.until_finished("accepted").await;
    // The new ledger has no record of the ten messages that were already replayed.
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "AllSettled",
            SendProgress {
                sent: 40,
                uncertain: 0,
                remaining: 0
            }
        ),
        "{}",
        message(&status)
    );
}

#[tokio::test]
async fn ledger_lost_mid_run_stops_replay() {
    let name = "fencing-ledger-mid";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    scenario.create_replay("try", replay_spec(json!({}))).await;
    scenario.until_sent("try", 1).await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.ledger()}))
        .await;
    scenario.start_consumer(accept()).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status).sent),
        ("LedgerLost", 1),
        "{}",
        message(&status)
    );
    assert_eq!(
        scenario.replayed(name, "try", "read_committed").await.len(),
        1
    );
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn ledger_recreated_before_commit_is_detected() {
    let name = "fencing-ledger-new";
    let scenario = Scenario::with_dead_letters(name, 30).await;
    let held = scenario.kafka.proxy.hold_with_retries(gate(
        END_TXN,
        4,
        Side::Request,
        &[&scenario.ledger()],
    ));
    scenario.create_replay("try", replay_spec(json!({}))).await;
    held.reached().await;
    until_ledger_id_recorded(&scenario).await;
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.ledger()}))
        .await;
    let configs = json!({"cleanup.policy": "compact", "unclean.leader.election.enable": "false"});
    scenario
        .clients
        .create_topic(&scenario.ledger(), 1, configs)
        .await;
    held.release();
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "LedgerLost",
            SendProgress {
                sent: 1,
                uncertain: 0,
                remaining: 29
            }
        ),
        "{}",
        message(&status)
    );
    scenario.assert_status_matches_kafka("try", &status).await;
    scenario.create_replay("next", replay_spec(json!({}))).await;
    let (reason, status) = scenario.until_finished("next").await;
    assert_eq!(
        (reason.as_str(), counts(&status).sent),
        ("LedgerLost", 0),
        "{}",
        message(&status)
    );
    assert_eq!(assert_no_duplicates(&scenario).await, 1);
}

#[tokio::test]
async fn takeover_over_slow_connections_reports_exact_counts() {
    let name = "fencing-slow";
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::with_one_partition_on(kafka, name, 60).await;
    scenario.start_consumer(accept()).await;
    let held = kafka
        .proxy
        .hold(scenario.second_step_gate("killed", Side::Response));
    scenario
        .create_replay("killed", replay_spec(json!({})))
        .await;
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    // Delay every request and response of the takeover: fencing, reading the ledger and scanning
    // the target.
    kafka.proxy.start_delays(
        &mut SeededRng::from_env_or_random(name),
        Duration::from_millis(300),
    );
    let _second = Operator::start(name, &[]).await;
    let (reason, status) = scenario.until_finished("killed").await;
    held.release();
    assert_eq!(
        (reason.as_str(), counts(&status)),
        (
            "Interrupted",
            SendProgress {
                sent: 30,
                uncertain: 0,
                remaining: 30
            }
        ),
        "{}",
        message(&status)
    );
    scenario
        .assert_status_matches_kafka("killed", &status)
        .await;
    scenario.create_replay("rest", replay_spec(json!({}))).await;
    let (reason, rest) = scenario.until_finished("rest").await;
    assert_eq!(
        (reason.as_str(), counts(&rest)),
        (
            "AllSettled",
            SendProgress {
                sent: 30,
                uncertain: 0,
                remaining: 0
            }
        ),
        "{}",
        message(&rest)
    );
    kafka.proxy.stop_delays();
    scenario.assert_status_matches_kafka("rest", &rest).await;
    assert_eq!(assert_no_duplicates(&scenario).await, 60);
}

#[tokio::test]
async fn random_leader_kills_cause_no_duplicates() {
    const ROUNDS: i64 = 5;
    const MESSAGES_PER_ROUND: i64 = 60;
    let name = "fencing-any";
    let mut chance = SeededRng::from_env_or_random(name);
    let short_lease = ["--lease-seconds", "3"];
    let scenario = Scenario::with_dead_letters(name, (ROUNDS * MESSAGES_PER_ROUND) as usize).await;
    scenario.start_consumer(accept()).await;
    // A leader and a standby replace the initial operator, which releases its lease on shutdown.
    let mut pair = [
        Operator::start(name, &short_lease).await,
        Operator::start(name, &short_lease).await,
    ];
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let mut listed = Vec::new();
    for round in 0..ROUNDS {
        let replay_name = format!("round-{round}");
        let selection = json!({"limit": MESSAGES_PER_ROUND});
        let canary = json!({"initialStepSize": 5, "maxStepSize": 20});
        scenario
            .create_replay(
                &replay_name,
                replay_spec(json!({"selection": selection, "canary": canary})),
            )
            .await;
        // The sleep picks a random moment for the kill.
        tokio::time::sleep(chance.up_to(Duration::from_millis(2500))).await;
        let leading = usize::from(!pair[0].is_leader().await);
        pair[leading].kill();
        pair[leading].until_exited().await;
        pair[leading] = Operator::start(name, &short_lease).await;
        let (reason, status) = scenario.until_finished(&replay_name).await;
        assert!(
            ["Interrupted", "AllSettled", "Unsettled"].contains(&reason.as_str()),
            "{reason}: {}",
            message(&status)
        );
        scenario
            .assert_status_matches_kafka(&replay_name, &status)
            .await;
        let SendProgress {
            sent,
            uncertain,
            remaining,
        } = counts(&status);
        assert_eq!(
            sent + uncertain + remaining,
            MESSAGES_PER_ROUND,
            "{}",
            message(&status)
        );
        listed.extend(dead_letter_headers(
            &scenario.dead_letter_topic(),
            &[&status.sent, &status.uncertain],
        ));
    }
    let distinct: BTreeSet<_> = listed.iter().collect();
    assert_eq!(distinct.len(), listed.len(), "no message is listed twice");
    assert_no_duplicates(&scenario).await;
}

#[tokio::test]
async fn deleting_ledger_is_unsafe_and_truncated_one_is_lost() {
    let name = "fencing-forgetful";
    let scenario = Scenario::with_dead_letters(name, 20).await;
    scenario.start_consumer(accept()).await;
    let ledger = scenario.ledger();
    let set_policy = async |policy: &str| {
        let set = json!({"resource": "TOPIC", "name": ledger, "set": {"cleanup.policy": policy}});
        scenario.clients.request("alterConfigs", set).await;
    };
    scenario
        .create_replay("before", replay_spec(json!({"selection": {"limit": 5}})))
        .await;
    assert_eq!(scenario.until_finished("before").await.0, "AllSettled");
    set_policy("compact,delete").await;
    scenario
        .create_replay("waits", replay_spec(json!({"selection": {"limit": 5}})))
        .await;
    let is_reported = |status: &DLQReplayStatus| {
        message(status).contains("can't be relied on: its cleanup.policy")
    };
    scenario
        .until_replay(
            "waits",
            "the unsafe cleanup policy to be reported",
            is_reported,
        )
        .await;

    let offsets = scenario
        .clients
        .request("offsets", json!({"topic": ledger}))
        .await;
    for (partition, range) in offsets.as_object().expect("partitions") {
        let partition: i32 = partition.parse().expect("a number");
        let truncate = json!({"topic": ledger, "partition": partition, "before": range["end"]});
        scenario.clients.request("deleteRecords", truncate).await;
    }
    set_policy("compact").await;
    let (reason, status) = scenario.until_finished("waits").await;
    assert!(
        ["LedgerLost", "SelectionChanged"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
    scenario
        .create_replay("blocked", replay_spec(json!({})))
        .await;
    let (reason, blocked) = scenario.until_finished("blocked").await;
    assert_eq!(
        (reason.as_str(), counts(&blocked).sent),
        ("LedgerLost", 0),
        "{}",
        message(&blocked)
    );
    let remedy = message(&blocked);
    let command: Vec<_> = remedy
        .rsplit("kubectl ")
        .next()
        .unwrap_or_default()
        .split(' ')
        .collect();
    Cluster::shared()
        .await
        .kubectl(&command)
        .await
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    scenario
        .create_replay("accepted", replay_spec(json!({"allow": ["LedgerWasLost"]})))
        .await;
    let (reason, status) = scenario.until_finished("accepted").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
}

#[tokio::test]
async fn cancelled_replay_reports_a_lost_ledger() {
    let scenario = Scenario::with_dead_letters("losses-ledger", 2).await;
    scenario.create_replay("try", json!({})).await;
    let now = scenario.until_previewed("try").await.taken_at;
    let ledger_id = async || {
        scenario
            .until_dlq("Ready", "True")
            .await
            .status?
            .broker?
            .ledger_topic_id
    };
    until(
        "the ledger's topic ID in the status",
        ledger_id,
        Option::is_some,
    )
    .await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    scenario.start_replay("try", json!({"cancel": true})).await;
    // An operator leaves this status when it has to acknowledge a cancel before it can read the
    // ledger.
    let cancelled = json!({"type": "Succeeded", "status": "False", "reason": "Cancelled", "message": "", "lastTransitionTime": now});
    let status = json!({"conditions": [cancelled], "owner": {"identity": "gone", "since": now}, "sentTruncated": null});
    let patch = Patch::Merge(json!({"status": status}));
    scenario
        .replays()
        .patch_status("try", &Default::default(), &patch)
        .await
        .expect("the status is patched");
    scenario
        .clients
        .request("deleteTopic", json!({"topic": scenario.ledger()}))
        .await;
    let describe = || {
        scenario
            .clients
            .try_request("describeTopic", json!({"topic": scenario.ledger()}))
    };
    until("the ledger to be deleted", describe, Result::is_err)
        .await
        .expect_err("the ledger is deleted");
    let _next = Operator::start(&scenario.namespace, &[]).await;
    until_reason(&scenario, "try", "LedgerLost").await;
}

#[tokio::test]
async fn operator_with_a_stale_term_does_nothing() {
    let name = "losses-term";
    let cluster = Cluster::shared().await;
    let mut scenario = Scenario::with_dead_letters(name, 2).await;
    for (term, replay, expected) in [
        (50, "first", "1 message is marked"),
        (5, "second", "took over with lease term 5"),
    ] {
        scenario.operator.terminate();
        scenario.operator.until_exited().await;
        let patch = json!({"spec": {"leaseTransitions": term}}).to_string();
        let command = [
            "-n",
            name,
            "patch",
            "lease",
            "redrive",
            "--type=merge",
            "-p",
            &patch,
        ];
        cluster
            .kubectl(&command)
            .await
            .expect("the lease is patched");
        scenario.operator = Operator::start(name, &[]).await;
        scenario
            .create_replay(
                replay,
                json!({"action": "Dismiss", "selection": {"limit": 1}}),
            )
            .await;
        scenario
            .until_replay(replay, expected, |status| {
                message(status).contains(expected)
            })
            .await;
    }
    scenario.create_replay("preview", json!({})).await;
    assert_eq!(scenario.until_previewed("preview").await.messages, 1);
}
