//! What a DLQReplay selects, what its token stands for, and what it refuses.

use crate::support::{Story, accept, base64, forged, message, reason, reject, until};
use redrive::api::{Preview, ProblemType};
use serde_json::{Value, json};
use std::collections::BTreeSet;

async fn preview(story: &Story, name: &str, spec: Value) -> Preview {
    story.create_replay(name, spec).await;
    story.previewed(name).await
}

#[tokio::test]
async fn messages_are_selected_by_key_header_cause_place_and_number() {
    let story = Story::with_dead_letters("selection-parts", 8).await;
    let header = |id: &str| json!([{"name": "app.id", "value": id}]);
    let table = [
        ("keys", json!({"keys": ["k1", "k3", "none"]}), 2),
        ("header", json!({"headers": header("id-2")}), 1),
        ("no-header", json!({"headers": [{"name": "app.null", "value": ""}]}), 0),
        ("key-and-header", json!({"keys": ["k1"], "headers": header("id-2")}), 0),
        ("causes", json!({"causes": ["DeliveryLimit"]}), 0),
        ("text", json!({"messageContains": "rejected by"}), 8),
        ("partition", json!({"sourcePartitions": [1]}), 4),
        ("topic", json!({"sourceTopics": ["another"]}), 0),
        ("limit", json!({"limit": 3}), 3),
        ("past", json!({"deadLettered": {"until": "2020-01-01T00:00:00Z"}}), 0),
        (
            "ranges",
            json!({"offsets": [{"partition": 0, "ranges": "0-9"}], "excludeOffsets": [{"partition": 0, "ranges": "1,3"}]}),
            6,
        ),
    ];
    for (name, selection, expected) in table {
        let preview = preview(&story, name, json!({"selection": selection})).await;
        assert_eq!(preview.messages, expected, "{selection}: {}", preview.summary);
    }
    story.start_consumer(accept()).await;
    story.create_replay("run", json!({"action": "Replay", "selection": {"keys": ["k1", "k3"]}})).await;
    let (reason, status) = story.finished("run").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let found = story.clients.read("selection-parts", "read_committed").await;
    let ours = found.iter().filter(|record| record.header("redrive.replay").is_some());
    let mut keys: Vec<_> = ours.map(|record| record.key.clone().unwrap_or_default()).collect();
    keys.sort();
    assert_eq!(keys, [b"k1", b"k3"]);
}

#[tokio::test]
async fn a_message_is_left_out_by_whichever_of_its_dead_letters_is_excluded() {
    let name = "selection-double";
    let story = Story::with_dead_letters(name, 4).await;
    let first = story.dead_letters().await.remove(1);
    let number = |of: &str| first.header(of).and_then(|text| text.parse::<i64>().ok()).expect("a number");
    let (partition, offset) = (number("__dlq.errors.partition"), number("__dlq.errors.offset"));
    let again = forged(name, name, partition as i32, offset, json!({}));
    let sent = story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [again]})).await;
    let second = sent[0]["offset"].as_i64().expect("an offset");
    let without = |offset: i64| json!({"excludeOffsets": [{"partition": 0, "ranges": offset.to_string()}]});
    for offset in [first.offset, second] {
        let seen = preview(&story, &format!("without-{offset}"), json!({"selection": without(offset)})).await;
        assert_eq!((seen.messages, seen.entries), (3, 3), "without {offset}: {}", seen.summary);
    }
    story.start_consumer(accept()).await;
    story.create_replay("run", json!({"action": "Replay", "selection": without(first.offset)})).await;
    let (reason, status) = story.finished("run").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed(name, "run", "read_committed").await.len(), 3);
}

#[tokio::test]
async fn dead_letters_taken_by_retention_change_a_selection_only_if_they_were_in_it() {
    let story = Story::with_dead_letters("selection-retention", 8).await;
    story.start_consumer(accept()).await;
    let dlq = story.dead_letter_topic();
    let all = preview(&story, "all", json!({})).await;
    let later = json!({"selection": {"excludeOffsets": [{"partition": 0, "ranges": "0-3"}]}});
    assert_eq!(preview(&story, "later", later).await.messages, 4);
    story.clients.ask("deleteRecords", json!({"topic": dlq, "partition": 0, "before": 3})).await;
    story.patch_replay("all", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("all").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(message(&status).contains("showed 8 messages, the same look now finds 5"), "{}", message(&status));
    story.patch_replay("later", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("later").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed("selection-retention", "later", "read_committed").await.len(), 4);

    story.create_replay("stale", json!({"action": "Replay", "previewToken": all.token})).await;
    let (reason, status) = story.finished("stale").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
}

#[tokio::test]
async fn a_token_whose_messages_were_replayed_is_refused_and_nothing_left_says_why() {
    let story = Story::with_dead_letters("selection-done", 4).await;
    story.start_consumer(accept()).await;
    let token = preview(&story, "look", json!({})).await.token;
    story.create_replay("run", json!({"action": "Replay", "previewToken": token})).await;
    assert_eq!(story.finished("run").await.0, "AllSettled");
    story.create_replay("again", json!({"action": "Replay", "previewToken": token})).await;
    let (reason, status) = story.finished("again").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(message(&status).contains("replayed"), "{}", message(&status));
    story.create_replay("rest", json!({})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "NothingSelected");
    assert!(message(&status).contains("4 dead letters of messages that were replayed before"), "{}", message(&status));
}

#[tokio::test]
async fn a_message_that_came_back_has_two_dead_letters_and_goes_once_to_another_topic() {
    let story = Story::with_dead_letters("selection-back", 6).await;
    story.start_consumer(reject()).await;
    story.create_replay("first", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("first").await.0, "MessagesReturned");
    until("what came back", || story.dead_letters(), |letters| letters.len() == 12).await;

    story.clients.create_topic("selection-back-to", 1, json!({})).await;
    let elsewhere = json!({"target": {"topic": "selection-back-to"}, "strategy": "AllAtOnce"});
    let seen = preview(&story, "elsewhere", elsewhere.clone()).await;
    assert_eq!((seen.messages, seen.entries), (6, 12));
    story.patch_replay("elsewhere", json!({"action": "Replay", "previewToken": seen.token})).await;
    let (reason, status) = story.finished("elsewhere").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let there = story.clients.read("selection-back-to", "read_committed").await;
    let ids: BTreeSet<_> = there.iter().filter_map(|record| record.header("app.id")).collect();
    assert_eq!((there.len(), ids.len()), (6, 6));
    story.create_replay("again", elsewhere).await;
    assert_eq!(story.finished("again").await.0, "NothingSelected");
    // Where they came back from they are still to be replayed.
    assert_eq!(preview(&story, "rest", json!({})).await.messages, 6);
}

#[tokio::test]
async fn of_two_replays_that_include_what_was_replayed_the_one_that_waited_sends_nothing() {
    let story = Story::with_dead_letters("selection-twice", 6).await;
    story.start_consumer(accept()).await;
    let spec = |pace: i32| json!({"messagesPerSecond": pace, "selection": {"includeReplayed": true}});
    preview(&story, "second", spec(1000)).await;
    story.create_replay("first", spec(2)).await;
    story.previewed("first").await;
    story.patch_replay("first", json!({"action": "Replay"})).await;
    story.until_sent("first", 1).await;
    story.patch_replay("first", json!({"suspend": true})).await;
    story.patch_replay("second", json!({"action": "Replay"})).await;
    story.until_replay("second", "waiting", |status| reason(status) == "WaitingForReplay").await;
    story.patch_replay("first", json!({"suspend": false})).await;
    assert_eq!(story.finished("first").await.0, "AllSettled");
    let (reason, status) = story.finished("second").await;
    assert_eq!(reason, "SelectionChanged", "{}", message(&status));
    assert!(message(&status).contains("selection-twice/first has replayed"), "{}", message(&status));
    assert!(story.replayed("selection-twice", "second", "read_uncommitted").await.is_empty());
    // Whoever looks again and wants them all the same gets them.
    story.create_replay("third", json!({"action": "Replay", "selection": {"includeReplayed": true}})).await;
    assert_eq!(story.finished("third").await.0, "AllSettled");
}

#[tokio::test]
async fn what_a_preview_asks_for_can_be_done_and_then_its_own_command_works() {
    let story = Story::with_dead_letters("selection-mend", 3).await;
    let target = json!({"target": {"topic": "selection-mended", "groupId": "selection-testers"}});
    let seen = preview(&story, "look", target).await;
    assert!(seen.problems.iter().any(|problem| problem.type_ == ProblemType::TargetMissing), "{:?}", seen.problems);
    let status = story.until_replay("look", "AwaitingReplay", |status| reason(status) == "AwaitingReplay").await.status;
    let told = message(&status.expect("a status"));
    assert!(told.contains("a replay would be blocked (TargetMissing"), "{told}");
    let clients = &story.clients;
    clients.create_topic("selection-mended", 2, json!({})).await;
    let configs = json!({
        "share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": story.dead_letter_topic(),
    });
    clients.ask("alterConfigs", json!({"resource": "GROUP", "name": "selection-testers", "set": configs})).await;
    clients.start_share_consumer("selection-testers", "selection-testers", "selection-mended", accept()).await;
    story.patch_replay("look", json!({"action": "Replay", "previewToken": seen.token})).await;
    let (reason, status) = story.finished("look").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(story.replayed("selection-mended", "look", "read_committed").await.len(), 3);
}

#[tokio::test]
async fn a_preview_is_taken_again_when_what_it_may_do_changes() {
    let story = Story::with_dead_letters("selection-again", 3).await;
    let reader = json!({"name": "sa-reader", "group": "selection-again-reader", "topics": ["selection-again"]});
    story.clients.ask("startConsumer", reader).await;
    let blocks = |preview: &Preview| preview.problems.iter().any(|problem| problem.type_ == ProblemType::OtherReaders);
    story.create_replay("look", json!({})).await;
    story.until_replay("look", "a preview", |status| status.preview.is_some()).await;
    crate::support::until(
        "the other reader",
        || async {
            story
                .patch_replay("look", json!({"messagesPerSecond": 1 + jiff::Timestamp::now().as_millisecond() % 1000}))
                .await;
            story.previewed("look").await
        },
        blocks,
    )
    .await;
    story.patch_replay("look", json!({"allowOtherReaders": ["selection-again-reader"]})).await;
    story
        .until_replay("look", "a preview that allows the reader", |status| {
            status.preview.as_ref().is_some_and(|preview| !blocks(preview))
        })
        .await;
}

#[tokio::test]
async fn a_dead_letter_topic_the_ledger_and_ranges_that_run_backwards_are_refused() {
    let story = Story::with_dead_letters("selection-refused", 2).await;
    let table = [
        ("dlq", json!({"target": {"topic": "dlq.selection-refused"}}), "is a dead-letter topic"),
        ("ledger", json!({"target": {"topic": story.ledger()}}), "is the ledger"),
        ("ranges", json!({"selection": {"offsets": [{"partition": 0, "ranges": "9-1"}]}}), "spec.selection.offsets"),
    ];
    for (name, spec, told) in table {
        let mut spec = spec;
        spec["action"] = json!("Replay");
        story.create_replay(name, spec).await;
        let (reason, status) = story.finished(name).await;
        assert_eq!(reason, "Blocked", "{name}: {}", message(&status));
        assert!(message(&status).contains(told), "{name}: {}", message(&status));
    }
}

#[tokio::test]
async fn a_token_stands_for_a_random_half_of_a_hundred_thousand_however_many_come_after() {
    const ALL: usize = 100_000;
    const CHUNK: usize = 10_000;
    let name = "selection-half";
    let story = Story::with_dead_letters(name, 2).await;
    story.clients.create_topic("selection-half-scratch", 2, json!({})).await;
    // Whether one is of the chosen half is as good as random, and the same in each run.
    let chosen = |i: usize| (i.wrapping_mul(2_654_435_761) >> 13).is_multiple_of(2);
    let letter = |i: usize| {
        let mut letter = forged(name, name, (i % 2) as i32, (1 + i / 2) as i64, json!({"partition": 0}));
        if chosen(i) {
            let told = letter["headers"].as_array_mut().expect("headers");
            told.retain(|header| header[0] != "__dlq.errors.message");
            told.push(json!(["__dlq.errors.message", base64("of the chosen half")]));
        }
        letter
    };
    for begin in (0..ALL).step_by(CHUNK) {
        story.clients.produce(name, CHUNK, 2).await;
        let letters: Vec<Value> = (begin..begin + CHUNK).map(letter).collect();
        story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": letters})).await;
    }
    let expected = (0..ALL).filter(|i| chosen(*i)).count();
    let look = json!({"selection": {"messageContains": "chosen half"}, "target": {"topic": "selection-half-scratch"}, "strategy": "AllAtOnce"});
    let seen = preview(&story, "look", look).await;
    assert_eq!(seen.messages as usize, expected, "{}", seen.summary);
    let later: Vec<Value> = (0..10).map(letter).collect();
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": later})).await;
    let run = json!({"action": "Replay", "previewToken": seen.token, "strategy": "AllAtOnce", "messagesPerSecond": 1_000_000});
    story.create_replay("run", run).await;
    let (reason, status) = story.finished("run").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    let sent = story.replayed("selection-half-scratch", "run", "read_committed").await;
    let mut distinct = sent.clone();
    distinct.dedup();
    assert_eq!((sent.len(), distinct.len()), (expected, expected));
}
