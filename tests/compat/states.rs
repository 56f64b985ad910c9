//! Every message keeps the state and history that a release since 675e2ee2 gave it, and unfinished
//! replays continue. fixtures/README.md says what happened to each offset.

use super::breaks::{ALLOW_FORMER_WARNINGS, WRITTEN_FORMAT, rename_problems, sort_problems};
use super::packs::assert_packing_changes_nothing;
use super::plugin::{Session, current_plugin};
use super::queue::Queue;
use super::snapshot::Snapshot;
use super::stored::{assert_ledger_queries_match, ids_in, parse_objects, string_at};
use super::{
    C810515B, CONSUMER_GROUP_4FB64C40, CONSUMER_GROUP_13D845B1, CONSUMER_GROUP_675E2EE2,
    CONSUMER_GROUP_C810515B, ORIGINALS, R4FB64C40, R13D845B1, R675E2EE2, Release, SIBLINGS,
    assert_preserved,
};
use crate::support::{Cluster, ConsumedRecord, WAIT_TIMEOUT, message, reason, until};
use redrive::api::{ACCEPT_LEDGER, AUTO_REPLAY_RUN};
use serde_json::{Value, json};
use std::time::Instant;

/// A query gives up on its counts after two seconds, which a busy machine can exceed.
fn lacks_count(recorded: &Value, printed: &Value) -> bool {
    ["open", "uncertain"]
        .iter()
        .any(|count| !recorded[count].is_null() && printed[count].is_null())
}

/// Converts a record to a line of sent.jsonl, which omits the header with the replay's UID.
fn sent_line(record: &ConsumedRecord) -> Value {
    let text = |bytes: &Option<Vec<u8>>| json!(bytes.as_deref().map(String::from_utf8_lossy));
    let headers: Vec<_> = record
        .headers
        .iter()
        .filter(|(name, _)| name != b"redrive.replay")
        .map(|(name, value)| json!([String::from_utf8_lossy(name), text(value)]))
        .collect();
    json!({"key": text(&record.key), "value": text(&record.value), "headers": headers})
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
            let mut recorded: Value = serde_json::from_str(cells[2]).expect("JSON");
            rename_problems(&mut recorded);
            let mut command = cells[0].to_owned();
            if command.starts_with("preview ") {
                command = format!("{command} {ALLOW_FORMER_WARNINGS}");
            }
            let (mut output, mut printed) = self.session.run_json(&command).await;
            let deadline = Instant::now() + WAIT_TIMEOUT;
            while output.status.success()
                && lacks_count(&recorded, &printed)
                && Instant::now() < deadline
            {
                (output, printed) = self.session.run_json(&command).await;
            }

            assert_eq!(
                output.status.code(),
                cells[1].parse().ok(),
                "{}: {output:?}",
                cells[0]
            );
            sort_problems(&mut recorded);
            sort_problems(&mut printed);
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

    async fn start_with_token(&mut self, preview: &str) {
        self.start_with_flags(preview, "").await;
    }

    async fn start_with_flags(&mut self, preview: &str, flags: &str) {
        let previews = self.snapshot.previews();
        let token = string_at(&previews[preview], "/token");
        let command = format!("start {preview} --token {token} {flags}");
        self.run(command.trim_end()).await;
    }

    async fn start_previews(&mut self, topic: &str) {
        for name in ["previewed", "reopening"] {
            self.start_with_token(name).await;
        }
        self.assert_sends("previewed", topic, "5,23-25").await;
        assert_eq!(
            self.queue.scenario.until_finished("reopening").await.0,
            "Reopened"
        );
    }

    fn recorded_queue(&self) -> Value {
        parse_objects(&self.snapshot.read("objects.json")).remove(0)
    }

    /// Waits until automatic replay counts the waiting and parked messages as the release did.
    async fn until_auto_replay_matches(&self) {
        let recorded = self.recorded_queue()["status"]["autoReplay"].take();
        let status = async || self.queue.object().await["status"]["autoReplay"].take();
        let status = until("the release's counts", status, |status| {
            ["waiting", "parked"]
                .iter()
                .all(|field| status[field] == recorded[field])
        })
        .await;
        for field in ["lastRun", "holds"] {
            assert_preserved(&recorded[field], &status[field], field);
        }
    }

    /// Shortens the delay, and asserts that the run after the release's last one sends these dead
    /// letters. Returns once only `still_open` messages are open.
    async fn assert_next_run_sends(&self, ranges: &str, still_open: i64) {
        let recorded = self.recorded_queue();
        let last_run = string_at(&recorded, "/status/autoReplay/lastRun/name");
        let (prefix, number) = last_run.rsplit_once('-').expect("a numbered name");
        let number = number.parse::<u32>().expect("a number") + 1;
        let next_run = format!("{prefix}-{number}");

        self.queue
            .patch(json!({"autoReplay": {"delay": "1s", "maxDelay": "2s"}}))
            .await;
        self.queue.until_backlog("notReplayed", still_open).await;
        let scenario = &self.queue.scenario;
        self.assert_sends(&next_run, &scenario.name, ranges).await;
        let labels = json!(scenario.replay(&next_run).await.metadata.labels);
        assert_eq!(labels[AUTO_REPLAY_RUN], number.to_string());
    }

    /// Asserts that the current operator has sent the records that the release sent from the same
    /// state, and that the messages end in the same states.
    async fn assert_continued_like_the_release(&mut self) {
        let recorded = self.snapshot.read("sent.jsonl");
        let expected: Vec<Value> = recorded
            .lines()
            .map(|line| serde_json::from_str(line).expect("JSON"))
            .collect();
        let source_row = format!("{}\t", self.queue.scenario.name);
        let records = self.snapshot.read("records.tsv");
        let restored = records
            .lines()
            .filter(|row| row.starts_with(&source_row))
            .count();
        let source = self.queue.source_records().await;
        let sent: Vec<_> = source[restored..].iter().map(sent_line).collect();
        assert_eq!(sent, expected);

        self.assert_start_entries_match().await;
        self.assert_answers_match("continued.tsv").await;
    }

    /// Sets the annotation that accepts a loss of ledger entries.
    async fn accept_ledger(&self, value: &str) {
        let name = &self.queue.scenario.name;
        let annotation = format!("{ACCEPT_LEDGER}={value}");
        let annotate = [
            "-n",
            name,
            "annotate",
            "--overwrite",
            "cgdlq",
            name,
            &annotation,
        ];
        Cluster::shared()
            .await
            .kubectl(&annotate)
            .await
            .expect("the annotation is accepted");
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
            let start = start.expect("a start entry");
            assert_preserved(&expected, &start["entry"], &name);
            // Only a paused replay has the start entry that the release wrote.
            assert!(name == "paused" || start["v"] == WRITTEN_FORMAT, "{start}");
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
    assert_packing_changes_nothing(&mut upgraded.queue).await;
}

#[tokio::test]
async fn share_group_keeps_its_mask_patterns_and_automatic_runs() {
    let mut upgraded = Upgraded::start(C810515B).await;
    upgraded.until_auto_replay_matches().await;

    // answers.tsv has the masked form of these messages.
    for (message, secrets) in [
        ("0@12", ["5555555555554444", "kim@shop.example"]),
        (
            "0@13",
            ["4111 1111 1111 1111", "jo.doe+pay@mail.shop.example"],
        ),
        ("0@14", ["4111111111111111", "jo@shop.example"]),
    ] {
        let command = format!("message {{queue}} {message}");
        let masked = upgraded.run(&command).await.to_string();
        let unmasked = upgraded
            .run(&format!("{command} --unmask --reason PAY-1"))
            .await
            .to_string();
        for secret in secrets {
            assert!(!masked.contains(secret), "{secret} is in {masked}");
            assert!(unmasked.contains(secret), "{secret} is not in {unmasked}");
        }
    }

    upgraded.start_with_token("previewed").await;
    upgraded
        .assert_sends("previewed", "stored-masks", "12-13")
        .await;
    // The parked message stays open.
    upgraded.assert_next_run_sends("11,14-16", 1).await;
    upgraded.assert_continued_like_the_release().await;
    assert_packing_changes_nothing(&mut upgraded.queue).await;
}

#[tokio::test]
async fn consumer_group_keeps_its_evidence_and_automatic_runs() {
    let mut upgraded = Upgraded::start(CONSUMER_GROUP_C810515B).await;
    upgraded.until_auto_replay_matches().await;

    // The restored ledger has lost nothing itself, so only its `loss` entry can demand this value.
    let recorded = upgraded.recorded_queue();
    let accepted = recorded["metadata"]["annotations"][ACCEPT_LEDGER]
        .as_str()
        .expect("a value");
    upgraded.accept_ledger("other").await;
    let lost = upgraded
        .queue
        .until_condition("Degraded", "LedgerLost")
        .await;
    assert!(lost.contains(accepted), "{lost}");
    upgraded.accept_ledger(accepted).await;
    upgraded.queue.until_condition("Replayable", "True").await;
    upgraded.queue.until_backlog("notReplayed", 8).await;

    upgraded.start_with_token("previewed").await;
    upgraded
        .assert_sends("previewed", "stored-history", "19")
        .await;
    // Two messages are held, one is parked, and two are unconfirmed.
    upgraded.assert_next_run_sends("15,18", 5).await;
    upgraded.assert_continued_like_the_release().await;
    assert_packing_changes_nothing(&mut upgraded.queue).await;
}

#[tokio::test]
async fn paused_replay_and_preview_keep_their_originals() {
    let source = "stored-originals";
    let mut upgraded = Upgraded::start(ORIGINALS).await;

    let scenario = &upgraded.queue.scenario;
    scenario
        .patch_replay(
            "paused",
            json!({"suspend": false, "messagesPerSecond": 1000}),
        )
        .await;
    upgraded.assert_sends("paused", source, "5-12").await;
    upgraded.start_with_token("previewed").await;
    upgraded.assert_sends("previewed", source, "13-15,20").await;
    upgraded.assert_continued_like_the_release().await;
}

async fn assert_packed_runs_still_count(release: Release) {
    let mut upgraded = Upgraded::start(release).await;
    upgraded.until_auto_replay_matches().await;

    // Only the packs have the origin and the attempts of 7, which its headers in sent.jsonl show.
    let source = upgraded.queue.scenario.name.clone();
    upgraded.start_with_token("previewed").await;
    upgraded.assert_sends("previewed", &source, "7,14").await;
    // The message below the digest's floor stays unconfirmed.
    upgraded.assert_next_run_sends("15-16", 1).await;
    upgraded.assert_continued_like_the_release().await;
    assert_packing_changes_nothing(&mut upgraded.queue).await;
}

#[tokio::test]
async fn share_group_keeps_its_packed_and_expired_runs() {
    assert_packed_runs_still_count(R13D845B1).await;
}

#[tokio::test]
async fn consumer_group_keeps_its_packed_runs_after_compaction() {
    assert_packed_runs_still_count(CONSUMER_GROUP_13D845B1).await;
}

#[tokio::test]
async fn siblings_keep_the_state_of_their_selected_dead_letter() {
    let mut upgraded = Upgraded::start(SIBLINGS).await;
    upgraded.start_with_token("previewed").await;
    upgraded
        .assert_sends("previewed", "stored-siblings", "4")
        .await;
    upgraded.assert_continued_like_the_release().await;
}

/// Automatic replay has held 0, and its delay is one second. Without that hold, it would start
/// another run at once.
async fn assert_hold_lasts_until_a_user_replays(release: Release, still_open: i64) {
    let mut upgraded = Upgraded::start(release).await;
    upgraded.until_auto_replay_matches().await;

    let scenario = &upgraded.queue.scenario;
    let source = scenario.name.clone();
    let resumed = json!({"suspend": false, "messagesPerSecond": 1000});
    scenario.patch_replay("paused", resumed).await;
    upgraded.assert_sends("paused", &source, "6-13").await;
    upgraded.start_with_token("previewed").await;
    upgraded.assert_sends("previewed", &source, "14-15").await;
    upgraded
        .queue
        .until_backlog("notReplayed", still_open + 1)
        .await;
    upgraded.until_auto_replay_matches().await;

    // This preview's problem has a type and a subtype.
    upgraded
        .start_with_flags("held", ALLOW_FORMER_WARNINGS)
        .await;
    upgraded.assert_sends("held", &source, "0").await;
    upgraded
        .queue
        .until_backlog("notReplayed", still_open)
        .await;
    upgraded.assert_continued_like_the_release().await;
    assert_packing_changes_nothing(&mut upgraded.queue).await;
}

#[tokio::test]
async fn share_group_keeps_its_hold_on_a_reopened_message() {
    assert_hold_lasts_until_a_user_replays(R4FB64C40, 2).await;
}

#[tokio::test]
async fn consumer_group_keeps_its_hold_on_a_tombstone() {
    assert_hold_lasts_until_a_user_replays(CONSUMER_GROUP_4FB64C40, 1).await;
}
