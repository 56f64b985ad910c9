//! Every message keeps the state and history that 675e2ee2 gave it, and unfinished replays
//! continue. fixtures/README.md says what happened to each offset.

use super::plugin::{Session, current_plugin};
use super::queue::Queue;
use super::snapshot::Snapshot;
use super::stored::{assert_ledger_queries_match, ids_in, parse_objects, string_at};
use super::{CONSUMER_GROUP_675E2EE2, R675E2EE2, Release, assert_preserved};
use crate::support::{WAIT_TIMEOUT, message, reason, until};
use serde_json::{Value, json};
use std::time::Instant;

/// A query gives up on its counts after two seconds, which a busy machine can exceed.
fn lacks_count(recorded: &Value, printed: &Value) -> bool {
    ["open", "uncertain"]
        .iter()
        .any(|count| !recorded[count].is_null() && printed[count].is_null())
}

/// A queue of the fixture under the current operator and plugin.
struct Upgraded {
    snapshot: Snapshot,
    queue: Queue,
    session: Session,
}

impl Upgraded {
    /// Restores the fixture, and asserts that the counts and answers are those of the release.
    async fn start(release: Release) -> Self {
        let (snapshot, queue) = Snapshot::restore(release).await;
        let objects = parse_objects(&snapshot.read("objects.json"));
        for field in [
            "messages",
            "notReplayed",
            "unconfirmed",
            "oldestOpenTime",
            "expiryTime",
        ] {
            queue
                .until_backlog(field, objects[0]["status"]["backlog"][field].clone())
                .await;
        }
        let status = &objects[0]["status"];
        for condition in status["conditions"].as_array().expect("conditions") {
            let [type_, status, reason] =
                ["/type", "/status", "/reason"].map(|field| string_at(condition, field));
            if matches!(type_, "Ready" | "Replayable") {
                queue
                    .until_condition(type_, &format!("{status} {reason}:"))
                    .await;
            }
        }
        let replay_topics = async || queue.object().await["status"]["replayTopics"].take();
        until("the replay topics", replay_topics, |topics| {
            *topics == status["replayTopics"]
        })
        .await;
        assert_ledger_queries_match(&queue.scenario, &objects).await;

        let session = Session::new(current_plugin(), &queue.scenario.name);
        let mut upgraded = Self {
            snapshot,
            queue,
            session,
        };
        upgraded.assert_answers_match("answers.tsv").await;
        upgraded
    }

    async fn assert_answers_match(&mut self, file: &str) {
        for row in self.snapshot.read(file).lines() {
            let cells: Vec<_> = row.split('\t').collect();
            let recorded: Value = serde_json::from_str(cells[2]).expect("JSON");
            let (mut output, mut printed) = self.session.run_json(cells[0]).await;
            let deadline = Instant::now() + WAIT_TIMEOUT;
            while output.status.success()
                && lacks_count(&recorded, &printed)
                && Instant::now() < deadline
            {
                (output, printed) = self.session.run_json(cells[0]).await;
            }

            assert_eq!(
                output.status.code(),
                cells[1].parse().ok(),
                "{}: {output:?}",
                cells[0]
            );
            assert_preserved(&recorded, &printed, cells[0]);
            // These fields are omitted when they do not apply, so their absence is part of a state
            // too.
            for field in ["/message/unconfirmed", "/message/redelivery"] {
                assert_eq!(
                    recorded.pointer(field),
                    printed.pointer(field),
                    "{}: {field}",
                    cells[0]
                );
            }
        }
    }

    async fn run(&mut self, command: &str) -> Value {
        let (output, printed) = self.session.run_json(command).await;
        assert!(output.status.success(), "{command}: {output:?}");
        printed
    }

    /// Asserts that the replay succeeds, and that both operators together sent each of these dead
    /// letters once.
    async fn assert_sends(&self, replay: &str, topic: &str, ranges: &str) {
        let scenario = &self.queue.scenario;
        let (reason, status) = scenario.until_finished(replay).await;
        assert_eq!(reason, "AllSettled", "{replay}: {}", message(&status));
        let sent = scenario.replayed(topic, replay, "read_uncommitted").await;
        assert_eq!(
            sent,
            ids_in(&scenario.dead_letter_topic(), &[ranges]),
            "{replay}"
        );
    }

    async fn resume(&self, topic: &str) {
        self.queue
            .scenario
            .patch_replay(
                "paused",
                json!({"suspend": false, "messagesPerSecond": 1000}),
            )
            .await;
        self.assert_sends("paused", topic, "15-22").await;
    }

    async fn start_previews(&mut self, topic: &str) {
        let previews = self.snapshot.previews();
        for name in ["previewed", "reopening"] {
            self.run(&format!(
                "start {name} --token {}",
                previews[name]["token"].as_str().expect("a token")
            ))
            .await;
        }
        self.assert_sends("previewed", topic, "5,23-25").await;
        assert_eq!(
            self.queue.scenario.until_finished("reopening").await.0,
            "Reopened"
        );
    }

    /// Asserts that each continued replay has the release's token, spec digest and approver in the
    /// ledger.
    async fn assert_start_entries_match(&self) {
        let scenario = &self.queue.scenario;
        let records = scenario
            .clients
            .read(&scenario.ledger(), "read_committed")
            .await;
        let values = records.iter().filter_map(|record| record.value.as_ref());
        let entries: Vec<Value> = values
            .map(|value| serde_json::from_slice(value).expect("JSON"))
            .collect();

        for (name, preview) in self.snapshot.previews() {
            let start = entries
                .iter()
                .rfind(|entry| entry["kind"] == "start" && entry["entry"]["name"] == name);
            let approver = preview.get("approvalId").map(|_| "bob");
            let expected = json!({"token": preview["token"], "spec_digest": preview["specDigest"], "approved_by": approver});
            assert_preserved(&expected, &start.expect("a start entry")["entry"], &name);
        }
    }
}

#[tokio::test]
async fn share_group_keeps_its_states_masks_and_approvals() {
    let replay_topic = "stored-share.replay";
    let mut upgraded = Upgraded::start(R675E2EE2).await;

    let masked = upgraded.run("message {queue} 0@30").await.to_string();
    let unmasked = upgraded
        .run("message {queue} 0@30 --unmask --reason PAY-1")
        .await
        .to_string();
    for secret in ["4111222233330030", "user30@shop.example", "secret-30"] {
        assert!(!masked.contains(secret), "{secret} is in {masked}");
        assert!(unmasked.contains(secret), "{secret} is not in {unmasked}");
    }

    upgraded.resume(replay_topic).await;
    upgraded
        .assert_sends("approved", replay_topic, "26-27")
        .await;
    upgraded.start_previews(replay_topic).await;

    let awaiting = upgraded.queue.scenario.replay("awaiting").await;
    assert_eq!(
        reason(&awaiting.status.expect("a status")),
        "AwaitingApproval"
    );
    let approved = upgraded
        .run("approve awaiting --yes --as bob --as-group system:masters")
        .await;
    assert_eq!(
        approved["status"]["approval"]["id"],
        upgraded.snapshot.previews()["awaiting"]["approvalId"]
    );
    upgraded
        .assert_sends("awaiting", replay_topic, "28-29")
        .await;

    // The group gets the true values, with the approved edit.
    for record in upgraded
        .queue
        .scenario
        .clients
        .read(replay_topic, "read_committed")
        .await
    {
        let value: Value = serde_json::from_slice(&record.value.expect("a value")).expect("JSON");
        let id = value["id"].as_i64().expect("an ID");
        assert_eq!(value["card"]["pan"], format!("411122223333{id:04}"));
        assert_eq!(
            value["currency"],
            if matches!(id, 15..=22 | 26..=29) {
                "CHF"
            } else {
                "chf"
            },
            "{id}"
        );
    }
    upgraded.assert_start_entries_match().await;
    upgraded.assert_answers_match("continued.tsv").await;
}

#[tokio::test]
async fn consumer_group_keeps_its_states_and_its_ledger_loss() {
    let source = "stored-spring";
    let mut upgraded = Upgraded::start(CONSUMER_GROUP_675E2EE2).await;
    upgraded.resume(source).await;
    upgraded.start_previews(source).await;
    upgraded.assert_start_entries_match().await;

    // Automatic replay sends everything but the five unconfirmed messages and the three that it
    // holds.
    upgraded
        .queue
        .patch(json!({"autoReplay": {"delay": "1s"}}))
        .await;
    upgraded.queue.until_backlog("notReplayed", 8).await;
    let status = async || upgraded.queue.object().await["status"]["autoReplay"].take();
    let status = until("the last run", status, |status| {
        status["state"] == "Idle" && status["waiting"] == 0
    })
    .await;
    let holds = json!([
        {"problem": "LedgerWasLost", "offsets": [{"ranges": "1"}]},
        {"problem": "Reopened", "offsets": [{"ranges": "4,13"}]},
    ]);
    assert_preserved(&holds, &status["holds"], "holds");
    upgraded.assert_answers_match("continued.tsv").await;
}
