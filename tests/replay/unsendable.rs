//! Messages that cannot be sent: forged dead letters, missing or replaced records, and records that
//! the target rejects. A replay either names them and gives a remedy, or skips and counts them.

use crate::support::{
    ConsumedRecord, LONG_JOB_TIMEOUT, Scenario, accept, base64, forged_dead_letter, message, until,
};
use redrive::api::{DLQReplayStatus, ProblemKind};
use serde_json::{Value, json};

async fn produce_dead_letters(scenario: &Scenario, records: Vec<Value>) {
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.dead_letter_topic(), "records": records}),
        )
        .await;
}

async fn last_dead_letter_offset(scenario: &Scenario) -> i64 {
    scenario
        .dead_letters()
        .await
        .iter()
        .map(|dead_letter| dead_letter.offset)
        .max()
        .unwrap_or(-1)
}

/// Commits a transaction to partition 0 of the source and returns the offset of its commit marker.
async fn write_commit_marker(scenario: &Scenario) -> i64 {
    let record = json!({"partition": 0, "value": base64("in a transaction")});
    let arguments = json!({"topic": scenario.name, "records": [record], "transaction": "commit"});
    let sent = scenario.clients.request("produce", arguments).await;
    sent[0]["offset"].as_i64().expect("an offset") + 1
}

#[derive(Debug, PartialEq)]
struct SkipProgress {
    selected: i64,
    sent: i64,
    skipped: i64,
    remaining: i64,
}

fn progress(status: &DLQReplayStatus) -> SkipProgress {
    let progress = status.progress.clone().unwrap_or_default();
    SkipProgress {
        selected: progress.selected,
        sent: progress.sent,
        skipped: progress.skipped,
        remaining: progress.remaining,
    }
}

#[tokio::test]
async fn dead_letter_for_a_commit_marker_blocks_or_is_skipped() {
    let scenario = Scenario::with_dead_letters("unsendable-marker", 8).await;
    let marker = write_commit_marker(&scenario).await;
    // A later record puts the marker's offset inside the log.
    scenario.clients.produce("unsendable-marker", 2, 2).await;
    produce_dead_letters(
        &scenario,
        vec![forged_dead_letter(
            "unsendable-marker",
            "unsendable-marker",
            0,
            marker,
            json!({}),
        )],
    )
    .await;
    let forged_offset = last_dead_letter_offset(&scenario).await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("fails", json!({"action": "Replay"}))
        .await;
    let (reason, status) = scenario.until_finished("fails").await;
    let text = message(&status);
    assert_eq!(reason, "Blocked", "{text}");
    assert!(
        text.contains(&format!(
            "excludeOffsets: [{{partition: 0, ranges: \"{forged_offset}\"}}]"
        )),
        "{text}"
    );
    assert!(
        scenario
            .replayed("unsendable-marker", "fails", "read_uncommitted")
            .await
            .is_empty()
    );

    scenario
        .create_replay("skips", json!({"action": "Replay", "onUnsendable": "Skip"}))
        .await;
    let (reason, status) = scenario.until_finished("skips").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        progress(&status),
        SkipProgress {
            selected: 9,
            sent: 8,
            skipped: 1,
            remaining: 0
        }
    );
    assert!(
        message(&status).contains(&format!(
            "skipped: dead letters {forged_offset} of partition 0"
        )),
        "{}",
        message(&status)
    );
    assert_eq!(
        scenario
            .replayed("unsendable-marker", "skips", "read_uncommitted")
            .await
            .len(),
        8
    );
    // A skipped message stays open, so excluding it as the message advised leaves nothing to
    // select.
    let exclude =
        json!({"excludeOffsets": [{"partition": 0, "ranges": forged_offset.to_string()}]});
    scenario
        .create_replay("rest", json!({"action": "Replay", "selection": exclude}))
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "NothingSelected");
}

#[tokio::test]
async fn record_newer_than_its_dead_letter_is_never_sent() {
    let scenario = Scenario::with_dead_letters("unsendable-newer", 4).await;
    let hour = 3_600_000i64;
    let now = jiff::Timestamp::now().as_millisecond();
    let record = json!({"partition": 0, "value": base64("written later"), "timestamp": now});
    let sent = scenario
        .clients
        .request(
            "produce",
            json!({"topic": "unsendable-newer", "records": [record]}),
        )
        .await;
    let offset = sent[0]["offset"].as_i64().expect("an offset");
    let with_payload =
        json!({"timestamp": now - hour, "key": base64("k"), "value": base64("embedded")});
    let dead_letters = vec![
        forged_dead_letter(
            "unsendable-newer",
            "unsendable-newer",
            0,
            offset,
            json!({"timestamp": now - hour}),
        ),
        forged_dead_letter("unsendable-newer", "unsendable-newer", 0, 0, with_payload),
    ];
    // The first has no embedded payload. The second has one, which differs from the record at its
    // source offset.
    produce_dead_letters(&scenario, dead_letters).await;
    scenario.start_consumer(accept()).await;
    let selection = json!({"offsets": [{"partition": 0, "ranges": "4-5"}]});
    let spec = json!({
        "action": "Replay", "onUnsendable": "Skip", "allow": ["HeadersLost"], "selection": selection,
    });
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(
        progress(&status),
        SkipProgress {
            selected: 2,
            sent: 1,
            skipped: 1,
            remaining: 0
        },
        "{}",
        message(&status)
    );
    let records = scenario
        .clients
        .read("unsendable-newer", "read_committed")
        .await;
    let replayed: Vec<&ConsumedRecord> = records
        .iter()
        .filter(|record| record.header("redrive.replay").is_some())
        .collect();
    assert_eq!(replayed.len(), 1);
    assert_eq!(
        (replayed[0].value.as_deref(), replayed[0].key.as_deref()),
        (Some(&b"embedded"[..]), Some(&b"k"[..]))
    );
}

#[tokio::test]
async fn dead_letter_for_a_missing_partition_does_not_hang() {
    let scenario = Scenario::with_dead_letters("unsendable-nowhere", 3).await;
    produce_dead_letters(
        &scenario,
        vec![forged_dead_letter(
            "unsendable-nowhere",
            "unsendable-nowhere",
            77,
            0,
            json!({}),
        )],
    )
    .await;
    scenario.start_consumer(accept()).await;
    scenario
        .create_replay("try", json!({"action": "Replay", "onUnsendable": "Skip"}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    assert!(
        ["AllSettled", "Blocked"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
}

#[tokio::test]
async fn preview_stays_small_with_hundreds_of_missing_topics() {
    let name = "unsendable-many";
    let scenario = Scenario::with_dead_letters(name, 2).await;
    let topic = |i: usize| format!("{i:04}-{}", "t".repeat(240));
    produce_dead_letters(
        &scenario,
        (0..600)
            .map(|i| forged_dead_letter(name, &topic(i), 0, 0, json!({})))
            .collect(),
    )
    .await;
    scenario.create_replay("plan", json!({})).await;
    scenario
        .until_replay_within(LONG_JOB_TIMEOUT, "plan", "a preview", |status| {
            status.preview.is_some()
        })
        .await;
    let preview = scenario.until_previewed("plan").await;
    assert_eq!(preview.messages, 602, "{}", preview.summary);
    let missing: Vec<_> = preview
        .problems
        .iter()
        .filter(|problem| problem.is(ProblemKind::TargetMissing))
        .collect();
    assert_eq!(
        missing.iter().map(|problem| problem.messages).sum::<i64>(),
        600
    );
    assert!(
        missing
            .iter()
            .any(|problem| problem.message.contains("595 more problems of this type")),
        "{missing:?}"
    );
    let size = serde_json::to_vec(&preview).expect("JSON").len();
    assert!(size < 48 << 10, "{size} bytes");
}

#[tokio::test]
async fn error_headers_count_toward_the_size_limit() {
    let name = "unsendable-context";
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let record = json!({"partition": 0, "value": base64(&"x".repeat(2_000))});
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": [record]}))
        .await;
    scenario.reject_until(1).await;
    // The record fits with Redrive's own headers, but not with the error headers as well.
    scenario
        .clients
        .create_topic(
            "unsendable-context-to",
            1,
            json!({"max.message.bytes": "2560", "compression.type": "uncompressed"}),
        )
        .await;
    for (headers, expected) in [("Keep", true), ("Drop", false)] {
        let target = json!({"topic": "unsendable-context-to", "errorHeaders": headers});
        let name = headers.to_lowercase();
        scenario
            .create_replay(&name, json!({"target": target}))
            .await;
        let problems = scenario.until_previewed(&name).await.problems;
        let is_too_large = problems
            .iter()
            .any(|problem| problem.is(ProblemKind::TooLarge));
        assert_eq!(is_too_large, expected, "{headers}: {problems:?}");
    }
}

#[tokio::test]
async fn oversized_record_is_skipped_and_record_batches_fit() {
    let scenario = Scenario::start("unsendable-large").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let value = |bytes: usize| base64(&"x".repeat(bytes));
    let sizes = (0..60).map(|i| if i == 30 { 50_000 } else { 1_000 });
    let records: Vec<_> = sizes
        .map(|bytes| json!({"partition": 0, "value": value(bytes)}))
        .collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "unsendable-large", "records": records}),
        )
        .await;
    scenario.reject_until(60).await;
    // Three of the small records already exceed the target's limit for a record batch.
    scenario
        .clients
        .create_topic(
            "unsendable-large-small",
            2,
            json!({"max.message.bytes": "3000", "compression.type": "uncompressed"}),
        )
        .await;
    let target = json!({"topic": "unsendable-large-small"});
    let spec = |on_unsendable: &str| {
        json!({
            "action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": on_unsendable, "messagesPerSecond": 1_000_000,
        })
    };
    scenario.create_replay("fails", spec("Fail")).await;
    let (reason, status) = scenario.until_finished("fails").await;
    assert!(
        ["Failed", "Blocked"].contains(&reason.as_str()),
        "{reason}: {}",
        message(&status)
    );
    scenario.create_replay("skips", spec("Skip")).await;
    let (reason, status) = scenario.until_finished("skips").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(
        progress(&status),
        SkipProgress {
            selected: 60,
            sent: 59,
            skipped: 1,
            remaining: 0
        }
    );
    assert_eq!(
        scenario
            .replayed("unsendable-large-small", "skips", "read_committed")
            .await
            .len(),
        59
    );
}

#[tokio::test]
async fn keyless_record_for_a_compacted_target_is_skipped() {
    let scenario = Scenario::start("unsendable-keyless").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let records = json!([{"partition": 0, "value": base64("a")}, {"partition": 0, "key": base64("k"), "value": base64("b")}]);
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "unsendable-keyless", "records": records}),
        )
        .await;
    scenario.reject_until(2).await;
    scenario
        .clients
        .create_topic(
            "unsendable-keyless-kv",
            1,
            json!({"cleanup.policy": "compact"}),
        )
        .await;
    let target = json!({"topic": "unsendable-keyless-kv"});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip"});
    scenario.create_replay("try", spec).await;
    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(
        progress(&status),
        SkipProgress {
            selected: 2,
            sent: 1,
            skipped: 1,
            remaining: 0
        }
    );
}

#[tokio::test]
async fn size_limit_lowered_mid_run_skips_only_the_large_record() {
    let scenario = Scenario::start("unsendable-turned").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let value = |bytes: usize| base64(&"x".repeat(bytes));
    let sizes = (0..20).map(|i| if i == 15 { 50_000 } else { 100 });
    let records: Vec<_> = sizes
        .map(|bytes| json!({"partition": 0, "value": value(bytes)}))
        .collect();
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "unsendable-turned", "records": records}),
        )
        .await;
    scenario.reject_until(20).await;
    scenario
        .clients
        .create_topic("unsendable-turned-to", 1, json!({}))
        .await;
    let target = json!({"topic": "unsendable-turned-to"});
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip", "messagesPerSecond": 1,
    });
    scenario.create_replay("try", spec).await;
    scenario.until_sent("try", 2).await;
    let set = json!({"max.message.bytes": "5000", "compression.type": "uncompressed"});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": "unsendable-turned-to", "set": set}),
        )
        .await;
    scenario
        .patch_replay("try", json!({"messagesPerSecond": 100}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    let counts = status.progress.clone().unwrap_or_default();
    assert_eq!(
        (
            counts.skipped,
            counts.sent,
            counts.uncertain,
            counts.remaining
        ),
        (1, 19, 0, 0),
        "{reason}: {}",
        message(&status)
    );
    scenario
        .assert_status_matches_topic("unsendable-turned-to", "try", &status)
        .await;
}

#[tokio::test]
async fn size_limit_lowered_mid_run_stops_no_record_that_fits() {
    let (name, to) = ("unsendable-fitting", "unsendable-fitting-to");
    let scenario = Scenario::with_dead_letters(name, 60).await;
    scenario.clients.create_topic(to, 1, json!({})).await;
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": {"topic": to}, "messagesPerSecond": 1,
    });
    scenario.create_replay("try", spec).await;
    scenario.until_sent("try", 2).await;

    let set = json!({"max.message.bytes": "1000", "compression.type": "uncompressed"});
    let change = json!({"resource": "TOPIC", "name": to, "set": set});
    scenario.clients.request("alterConfigs", change).await;
    scenario
        .patch_replay("try", json!({"messagesPerSecond": 100}))
        .await;

    let (reason, status) = scenario.until_finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(progress(&status).sent, 60);
    scenario
        .assert_status_matches_topic(to, "try", &status)
        .await;
}

#[tokio::test]
async fn dead_letters_deleted_mid_run_are_skipped() {
    let scenario = Scenario::with_dead_letters("unsendable-retained", 30).await;
    scenario.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "onUnsendable": "Skip", "messagesPerSecond": 4});
    scenario.create_replay("try", spec).await;
    scenario.until_sent("try", 2).await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    let before = json!({"topic": scenario.dead_letter_topic(), "partition": 0, "before": 25});
    scenario.clients.request("deleteRecords", before).await;
    let _next_operator = crate::support::Operator::start("unsendable-retained", &[]).await;
    scenario
        .patch_replay("try", json!({"messagesPerSecond": 1000}))
        .await;
    let (reason, status) = scenario.until_finished("try").await;
    let SkipProgress {
        selected,
        sent,
        skipped,
        remaining,
    } = progress(&status);
    assert_eq!(
        (reason.as_str(), selected, remaining),
        ("AllSettled", 30, 0),
        "{}",
        message(&status)
    );
    assert!(skipped > 0 && sent + skipped == 30, "{sent} {skipped}");
    let replayed = || scenario.replayed("unsendable-retained", "try", "read_uncommitted");
    until("the replayed records", replayed, |records| {
        records.len() as i64 == sent
    })
    .await;
}
