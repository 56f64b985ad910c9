//! Messages that can't be sent: forged dead letters, records that are gone or others than they were, records that a target
//! refuses. Told by name with the way out, or skipped and counted.

use crate::support::{Found, Story, accept, base64, forged, message, until};
use redrive::api::{DLQReplayStatus, ProblemType};
use serde_json::{Value, json};

async fn put(story: &Story, records: Vec<Value>) {
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
}

/// Offset of the last record of the dead-letter topic.
async fn last_letter(story: &Story) -> i64 {
    story.dead_letters().await.iter().map(|letter| letter.offset).max().unwrap_or(-1)
}

/// A committed transaction on partition 0 of the source: the offset after its record is that of its marker.
async fn marker(story: &Story) -> i64 {
    let record = json!({"partition": 0, "value": base64("in a transaction")});
    let arguments = json!({"topic": story.name, "records": [record], "transaction": "commit"});
    let sent = story.clients.ask("produce", arguments).await;
    sent[0]["offset"].as_i64().expect("an offset") + 1
}

fn progress(status: &DLQReplayStatus) -> (i64, i64, i64, i64) {
    let progress = status.progress.clone().unwrap_or_default();
    (progress.selected, progress.sent, progress.skipped, progress.remaining)
}

#[tokio::test]
async fn a_forged_dead_letter_that_names_a_marker_blocks_it_by_name_and_can_be_left_out_or_skipped() {
    let story = Story::with_dead_letters("unsendable-marker", 8).await;
    let marker = marker(&story).await;
    // A record behind the marker, so that its offset is inside the log.
    story.clients.produce("unsendable-marker", 2, 2).await;
    put(&story, vec![forged("unsendable-marker", "unsendable-marker", 0, marker, json!({}))]).await;
    let at = last_letter(&story).await;
    story.start_consumer(accept()).await;
    story.create_replay("fails", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("fails").await;
    let told = message(&status);
    assert_eq!(reason, "Blocked", "{told}");
    assert!(told.contains(&format!("excludeOffsets: [{{partition: 0, ranges: \"{at}\"}}]")), "{told}");
    assert!(story.replayed("unsendable-marker", "fails", "read_uncommitted").await.is_empty());

    story.create_replay("skips", json!({"action": "Replay", "onUnsendable": "Skip"})).await;
    let (reason, status) = story.finished("skips").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(progress(&status), (9, 8, 1, 0));
    assert!(message(&status).contains(&format!("skipped: dead letters {at} of partition 0")), "{}", message(&status));
    assert_eq!(story.replayed("unsendable-marker", "skips", "read_uncommitted").await.len(), 8);
    // What was skipped was not replayed: it is selected again, and can be left out as the message said.
    let exclude = json!({"excludeOffsets": [{"partition": 0, "ranges": at.to_string()}]});
    story.create_replay("rest", json!({"action": "Replay", "selection": exclude})).await;
    assert_eq!(story.finished("rest").await.0, "NothingSelected");
}

#[tokio::test]
async fn a_record_that_is_newer_than_its_dead_letter_is_never_sent() {
    let story = Story::with_dead_letters("unsendable-newer", 4).await;
    let hour = 3_600_000i64;
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("a clock").as_millis() as i64;
    let record = json!({"partition": 0, "value": base64("written later"), "timestamp": now});
    let sent = story.clients.ask("produce", json!({"topic": "unsendable-newer", "records": [record]})).await;
    let offset = sent[0]["offset"].as_i64().expect("an offset");
    let copied = json!({"timestamp": now - hour, "key": base64("k"), "value": base64("the copy")});
    let letters = vec![
        forged("unsendable-newer", "unsendable-newer", 0, offset, json!({"timestamp": now - hour})),
        forged("unsendable-newer", "unsendable-newer", 0, 0, copied),
    ];
    // The first of these has no copy; the second is another dead letter of a message that is there, and differs from it.
    put(&story, letters).await;
    story.start_consumer(accept()).await;
    let selection = json!({"offsets": [{"partition": 0, "ranges": "4-5"}]});
    let spec = json!({"action": "Replay", "onUnsendable": "Skip", "selection": selection});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(progress(&status), (2, 1, 1, 0), "{}", message(&status));
    let found = story.clients.read("unsendable-newer", "read_committed").await;
    let ours: Vec<&Found> = found.iter().filter(|record| record.header("redrive.replay").is_some()).collect();
    assert_eq!(ours.len(), 1);
    assert_eq!((ours[0].value.as_deref(), ours[0].key.as_deref()), (Some(&b"the copy"[..]), Some(&b"k"[..])));
}

#[tokio::test]
async fn a_forged_dead_letter_of_a_partition_that_is_not_there_does_not_hang() {
    let story = Story::with_dead_letters("unsendable-nowhere", 3).await;
    put(&story, vec![forged("unsendable-nowhere", "unsendable-nowhere", 77, 0, json!({}))]).await;
    story.start_consumer(accept()).await;
    story.create_replay("try", json!({"action": "Replay", "onUnsendable": "Skip"})).await;
    let (reason, status) = story.finished("try").await;
    assert!(["AllSettled", "Blocked"].contains(&reason.as_str()), "{reason}: {}", message(&status));
}

#[tokio::test]
async fn forged_dead_letters_of_ever_so_many_topics_do_not_make_the_preview_too_large_to_be_written() {
    let name = "unsendable-many";
    let story = Story::with_dead_letters(name, 2).await;
    let topic = |i: usize| format!("{i:04}-{}", "t".repeat(240));
    put(&story, (0..600).map(|i| forged(name, &topic(i), 0, 0, json!({}))).collect()).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert_eq!(preview.messages, 602, "{}", preview.summary);
    let missing: Vec<_> = preview.problems.iter().filter(|one| one.type_ == ProblemType::TargetMissing).collect();
    assert_eq!(missing.iter().map(|one| one.messages).sum::<i64>(), 600);
    assert!(missing.iter().any(|one| one.message.contains("595 more problems of this type")), "{missing:?}");
    let size = serde_json::to_vec(&preview).expect("JSON").len();
    assert!(size < 48 << 10, "{size} bytes");
}

#[tokio::test]
async fn the_context_headers_that_go_along_count_for_the_size_a_target_takes() {
    let name = "unsendable-context";
    let story = Story::begin(name).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let record = json!({"partition": 0, "value": base64(&"x".repeat(2_000))});
    story.clients.ask("produce", json!({"topic": name, "records": [record]})).await;
    story.reject_until(1).await;
    // Without them, and with all else that is added, it would fit.
    story
        .clients
        .create_topic(
            "unsendable-context-to",
            1,
            json!({"max.message.bytes": "2500", "compression.type": "uncompressed"}),
        )
        .await;
    for (headers, problem) in [("Keep", true), ("Drop", false)] {
        let target = json!({"topic": "unsendable-context-to", "errorHeaders": headers});
        let name = headers.to_lowercase();
        story.create_replay(&name, json!({"target": target})).await;
        let problems = story.previewed(&name).await.problems;
        assert_eq!(problems.iter().any(|one| one.type_ == ProblemType::TooLarge), problem, "{headers}: {problems:?}");
    }
}

#[tokio::test]
async fn a_record_that_is_too_large_for_its_target_is_named_or_skipped_and_small_batches_are_kept_small() {
    let story = Story::begin("unsendable-large").await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let value = |bytes: usize| base64(&"x".repeat(bytes));
    let sizes = (0..60).map(|i| if i == 30 { 50_000 } else { 1_000 });
    let records: Vec<_> = sizes.map(|bytes| json!({"partition": 0, "value": value(bytes)})).collect();
    story.clients.ask("produce", json!({"topic": "unsendable-large", "records": records})).await;
    story.reject_until(60).await;
    // Three ordinary records make up more than a batch may be here.
    story
        .clients
        .create_topic(
            "unsendable-large-small",
            2,
            json!({"max.message.bytes": "3000", "compression.type": "uncompressed"}),
        )
        .await;
    let target = json!({"topic": "unsendable-large-small"});
    let spec = |skip: &str| {
        json!({
            "action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": skip, "messagesPerSecond": 1_000_000,
        })
    };
    story.create_replay("fails", spec("Fail")).await;
    let (reason, status) = story.finished("fails").await;
    assert!(["Failed", "Blocked"].contains(&reason.as_str()), "{reason}: {}", message(&status));
    story.create_replay("skips", spec("Skip")).await;
    let (reason, status) = story.finished("skips").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(progress(&status), (60, 59, 1, 0));
    assert_eq!(story.replayed("unsendable-large-small", "skips", "read_committed").await.len(), 59);
}

#[tokio::test]
async fn a_keyless_record_for_a_compacted_target_is_skipped() {
    let story = Story::begin("unsendable-keyless").await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let records =
        json!([{"partition": 0, "value": base64("a")}, {"partition": 0, "key": base64("k"), "value": base64("b")}]);
    story.clients.ask("produce", json!({"topic": "unsendable-keyless", "records": records})).await;
    story.reject_until(2).await;
    story.clients.create_topic("unsendable-keyless-kv", 1, json!({"cleanup.policy": "compact"})).await;
    let target = json!({"topic": "unsendable-keyless-kv"});
    let spec = json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip"});
    story.create_replay("try", spec).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(progress(&status), (2, 1, 1, 0));
}

#[tokio::test]
async fn a_target_that_turns_stricter_in_mid_run_costs_only_what_it_refuses() {
    let story = Story::begin("unsendable-turned").await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let value = |bytes: usize| base64(&"x".repeat(bytes));
    let sizes = (0..20).map(|i| if i == 15 { 50_000 } else { 100 });
    let records: Vec<_> = sizes.map(|bytes| json!({"partition": 0, "value": value(bytes)})).collect();
    story.clients.ask("produce", json!({"topic": "unsendable-turned", "records": records})).await;
    story.reject_until(20).await;
    story.clients.create_topic("unsendable-turned-to", 1, json!({})).await;
    let target = json!({"topic": "unsendable-turned-to"});
    let spec = json!({
        "action": "Replay", "strategy": "AllAtOnce", "target": target, "onUnsendable": "Skip", "messagesPerSecond": 1,
    });
    story.create_replay("try", spec).await;
    story.until_replay("try", "something sent", |status| progress(status).1 >= 2).await;
    let set = json!({"max.message.bytes": "5000", "compression.type": "uncompressed"});
    story.clients.ask("alterConfigs", json!({"resource": "TOPIC", "name": "unsendable-turned-to", "set": set})).await;
    story.patch_replay("try", json!({"messagesPerSecond": 100})).await;
    let (reason, status) = story.finished("try").await;
    let told = status.progress.clone().unwrap_or_default();
    // Records of the refused slice that were appended before may be uncertain; none is sent twice, and one is skipped.
    assert_eq!(
        (told.skipped, told.sent + told.uncertain, told.remaining),
        (1, 19, 0),
        "{reason}: {}",
        message(&status)
    );
    let seen = story.replayed("unsendable-turned-to", "try", "read_committed").await;
    assert_eq!(seen.len() as i64, told.sent);
}

#[tokio::test]
async fn dead_letters_that_retention_takes_in_mid_run_are_named_or_skipped() {
    let story = Story::with_dead_letters("unsendable-retained", 30).await;
    story.start_consumer(accept()).await;
    let spec = json!({"action": "Replay", "onUnsendable": "Skip", "messagesPerSecond": 4});
    story.create_replay("try", spec).await;
    story.until_replay("try", "something sent", |status| progress(status).1 >= 2).await;
    story.operator.terminate();
    story.operator.ended().await;
    let before = json!({"topic": story.dead_letter_topic(), "partition": 0, "before": 25});
    story.clients.ask("deleteRecords", before).await;
    let _second = crate::support::Operator::start("unsendable-retained", &[]).await;
    story.patch_replay("try", json!({"messagesPerSecond": 1000})).await;
    let (reason, status) = story.finished("try").await;
    let (selected, sent, skipped, remaining) = progress(&status);
    assert_eq!((reason.as_str(), selected, remaining), ("AllSettled", 30, 0), "{}", message(&status));
    assert!(skipped > 0 && sent + skipped == 30, "{sent} {skipped}");
    let seen = || story.replayed("unsendable-retained", "try", "read_uncommitted");
    until("what was sent", seen, |seen| seen.len() as i64 == sent).await;
}
