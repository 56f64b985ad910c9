//! Source topics that are not what they were when their messages were dead-lettered.

use crate::query;
use crate::support::{Found, Story, accept, base64, forged, message, reject, until};
use redrive::api::dlq_query::{Message, MessageState, MessagesQuestion};
use redrive::api::{Preview, Problem, ProblemType, SourceStatus};
use serde_json::{Value, json};

fn problem(preview: &Preview, of: ProblemType) -> Problem {
    let found = preview.problems.iter().find(|problem| problem.type_ == of);
    found.unwrap_or_else(|| panic!("no {of} among {:?}", preview.problems)).clone()
}

async fn make_anew(story: &Story) {
    story.clients.ask("deleteTopic", json!({"topic": story.name})).await;
    let make = || story.clients.try_ask("createTopic", json!({"topic": story.name, "partitions": 2, "configs": {}}));
    until("another topic of the name", make, Result::is_ok).await.expect("it is made");
}

/// The values that a replay brought back to their source, sorted.
async fn sent(story: &Story, replay: &str) -> Vec<String> {
    let ours = format!("{}/{replay}/", story.namespace);
    let found = story.clients.read(&story.name, "read_committed").await;
    let is_ours = |record: &&Found| record.header("redrive.replay").is_some_and(|replay| replay.starts_with(&ours));
    let text = |record: &Found| String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned();
    let mut sent: Vec<_> = found.iter().filter(is_ours).map(text).collect();
    sent.sort();
    sent
}

/// Four dead letters with copies, and four more from the same offsets of the topic that was made anew.
async fn with_letters_of_two_topics(name: &str) -> Story {
    let story = Story::begin(name).await.and_dead_letters(4, json!({"copyRecords": true})).await;
    make_anew(&story).await;
    let new: Vec<Value> = (0..4).map(|i| json!({"partition": i % 2, "value": base64(&format!("new{i}"))})).collect();
    story.clients.ask("produce", json!({"topic": story.name, "records": new})).await;
    story.reject_until(8).await;
    story
}

/// A consumer that accepts, once the group has offsets in the topic.
async fn start_consumer(story: &Story) {
    story.start_consumer(accept()).await;
    until_group_has_offsets(story).await;
}

async fn until_group_has_offsets(story: &Story) {
    let look = || story.clients.ask("snapshot", json!({"about": story.name}));
    until("the group's offsets", look, |seen: &Value| {
        seen["groups"][&story.name]["offsets"].as_array().is_some_and(|list| list.len() == 2)
    })
    .await;
}

#[tokio::test]
async fn dead_letters_past_the_end_of_a_source_made_anew_block_and_are_named() {
    let story = Story::with_dead_letters("sources-empty", 6).await;
    make_anew(&story).await;
    start_consumer(&story).await;
    story.create_replay("try", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    let told = problem(&preview, ProblemType::SourceRecreated);
    assert_eq!((told.messages, told.blocking), (6, true));
    assert!(told.message.contains("selection.excludeOffsets: [{partition: 0, ranges: \"0-"), "{}", told.message);
    assert_eq!(preview.payload.map(|payload| (payload.original, payload.unavailable)), Some((0, 6)));
    assert!(story.clients.read("sources-empty", "read_uncommitted").await.is_empty());
}

#[tokio::test]
async fn records_in_the_place_of_messages_are_not_taken_for_them_where_the_ledger_knows_the_topic_was_another() {
    let story = Story::with_dead_letters("sources-other", 6).await;
    start_consumer(&story).await;
    story.create_replay("some", json!({"action": "Replay", "selection": {"limit": 2}})).await;
    let (reason, status) = story.finished("some").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    story.clients.stop_share_consumer("sources-other").await;
    make_anew(&story).await;
    // As many others as there were messages, in the same places.
    story.clients.produce("sources-other", 10, 2).await;
    start_consumer(&story).await;
    story.create_replay("rest", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("rest").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    assert_eq!(problem(&preview, ProblemType::SourceRecreated).messages, 4);
    assert!(
        preview.summary.contains("2 dead letters of messages that were replayed before, left out"),
        "{}",
        preview.summary
    );
    assert_eq!(story.clients.read("sources-other", "read_uncommitted").await.len(), 10, "nothing was sent");
}

#[tokio::test]
async fn where_another_record_is_in_a_messages_place_its_copy_is_sent_and_the_preview_says_so() {
    let story = Story::begin("sources-copy").await;
    let story = story.and_dead_letters(4, json!({"copyRecords": true})).await;
    make_anew(&story).await;
    let others: Vec<Value> = (0..4).map(|i| json!({"partition": i % 2, "value": "b3RoZXI="})).collect();
    story.clients.ask("produce", json!({"topic": "sources-copy", "records": others})).await;
    start_consumer(&story).await;
    story.create_replay("try", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("try").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    let preview = status.preview.expect("a preview");
    let told = problem(&preview, ProblemType::HeadersLost);
    assert!(told.message.contains("for 4 of them the topic was made anew"), "{}", told.message);
    assert_eq!(sent(&story, "try").await, ["v0", "v1", "v2", "v3"]);
}

#[tokio::test]
async fn messages_from_before_and_after_a_source_was_made_anew_are_told_apart_at_the_same_offsets() {
    let story = with_letters_of_two_topics("sources-twice").await;
    start_consumer(&story).await;
    // The older ones first: what was sent of them is not the newer ones.
    story.create_replay("older", json!({"action": "Replay", "selection": {"limit": 4}})).await;
    let (reason, status) = story.finished("older").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent(&story, "older").await, ["v0", "v1", "v2", "v3"]);
    story.create_replay("both", json!({"selection": {"includeReplayed": true}})).await;
    let preview = story.previewed("both").await;
    assert_eq!((preview.messages, preview.entries), (8, 8), "{}", preview.summary);
    story.create_replay("newer", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("newer").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent(&story, "newer").await, ["new0", "new1", "new2", "new3"]);
}

/// Of the first topic's first message, or of its copy at that offset.
async fn forge_second_letter(story: &Story, offset: i64) {
    let second = forged(&story.name, &story.name, 0, offset, json!({"key": base64("k0"), "value": base64("v0")}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [second]})).await;
}

/// How many messages a preview finds once that offset has a second dead letter and its topic is made anew.
async fn open_after_duplicate_and_remake(story: &Story, offset: i64) -> i64 {
    story.clients.stop_share_consumer(&story.name).await;
    forge_second_letter(story, offset).await;
    make_anew(story).await;
    story.create_replay("again", json!({})).await;
    story.previewed("again").await.messages
}

/// The values of the listed messages that are in that state, sorted.
async fn listed(story: &Story, question: Value, state: MessageState) -> Vec<String> {
    let messages = query::ask::<MessagesQuestion>(story, question).await.messages;
    let value = |message: &Message| Some(message.value.as_ref()?.text()?.to_owned());
    let mut values: Vec<_> = messages.iter().filter(|message| message.state == state).filter_map(value).collect();
    values.sort();
    values
}

#[tokio::test]
async fn messages_at_the_same_offsets_of_two_old_topics_are_each_sent_once() {
    let story = with_letters_of_two_topics("sources-thrice").await;
    forge_second_letter(&story, 0).await;
    make_anew(&story).await;
    start_consumer(&story).await;
    story.create_replay("older", json!({"action": "Replay", "selection": {"limit": 4}})).await;
    let (reason, status) = story.finished("older").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent(&story, "older").await, ["v0", "v1", "v2", "v3"]);
    let newer = ["new0", "new1", "new2", "new3"];
    for question in [json!({}), json!({"selection": {"includeReplayed": true}})] {
        assert_eq!(listed(&story, question, MessageState::Open).await, newer);
    }
    story.create_replay("newer", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("newer").await;
    assert_eq!(reason, "AllSettled", "{}", message(&status));
    assert_eq!(sent(&story, "newer").await, newer);
}

#[tokio::test]
async fn a_message_of_an_old_topic_is_not_sent_again_once_the_dead_letter_it_went_by_is_gone() {
    let dlq = json!({"copyRecords": true, "topic": {"partitions": 1}});
    let story = Story::begin("sources-expired").await.and_dead_letters(1, dlq).await;
    forge_second_letter(&story, 0).await;
    make_anew(&story).await;
    start_consumer(&story).await;
    story.create_replay("first", json!({"action": "Replay", "selection": {"limit": 1}})).await;
    story.finished("first").await;
    assert_eq!(sent(&story, "first").await, ["v0"]);
    story.clients.ask("deleteRecords", json!({"topic": story.dead_letter_topic(), "partition": 0, "before": 1})).await;
    story.create_replay("again", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("again").await;
    assert_eq!(reason, "NothingSelected", "{}", message(&status));
}

#[tokio::test]
async fn a_second_dead_letter_stays_replayed_or_dismissed_once_its_topic_is_made_anew() {
    let rows = [("Replay", MessageState::Replayed), ("Dismiss", MessageState::Dismissed)];
    for (action, state) in rows {
        let name = format!("sources-second-{}", action.to_lowercase());
        let story = Story::begin(&name).await.and_dead_letters(1, json!({"copyRecords": true})).await;
        start_consumer(&story).await;
        story.create_replay("first", json!({"action": action})).await;
        story.finished("first").await;
        assert_eq!(open_after_duplicate_and_remake(&story, 0).await, 0, "{action}");
        let all = json!({"selection": {"includeReplayed": true}});
        assert_eq!(listed(&story, all, state).await, ["v0"]);
    }
}

#[tokio::test]
async fn a_second_dead_letter_of_a_copy_that_came_back_stays_done_once_its_topic_is_made_anew() {
    for action in ["Replay", "Dismiss"] {
        let name = format!("sources-back-{}", action.to_lowercase());
        let story = Story::begin(&name).await.and_dead_letters(1, json!({"copyRecords": true})).await;
        story.start_consumer(reject()).await;
        story.create_replay("first", json!({"action": "Replay"})).await;
        assert_eq!(story.finished("first").await.0, "MessagesReturned");
        story.clients.stop_share_consumer(&name).await;
        start_consumer(&story).await;
        story.create_replay("rest", json!({"action": action})).await;
        story.finished("rest").await;
        assert_eq!(open_after_duplicate_and_remake(&story, 1).await, 0, "{action}");
    }
}

#[tokio::test]
async fn what_came_back_is_known_after_its_topic_was_made_anew_and_is_not_what_failed_there_since() {
    let story = Story::begin("sources-back").await.and_dead_letters(1, json!({"copyRecords": true})).await;
    story.start_consumer(reject()).await;
    story.create_replay("first", json!({"action": "Replay"})).await;
    let (reason, status) = story.finished("first").await;
    assert_eq!(reason, "MessagesReturned", "{}", message(&status));
    let before = known_source(&story, |_| true).await;
    story.clients.stop_share_consumer("sources-back").await;
    make_anew(&story).await;
    // The second is where the copy was.
    let others = ["new0", "new1"].map(|value| json!({"partition": 0, "value": base64(value)}));
    story.clients.ask("produce", json!({"topic": story.name, "records": others})).await;
    story.reject_until(4).await;
    // Until the queue has noticed, all dead letters count as of the old topic.
    known_source(&story, |source| source.id != before.id).await;
    assert_eq!(listed(&story, json!({"returnedFrom": "first"}), MessageState::Open).await, ["v0"]);
    make_anew(&story).await;
    assert_eq!(listed(&story, json!({"returnedFrom": "first"}), MessageState::Open).await, ["v0"]);
}

#[tokio::test]
async fn a_message_that_came_back_from_its_old_offset_stays_open_once_that_topic_is_made_anew_too() {
    let story = Story::begin("sources-again").await.and_dead_letters(1, json!({"copyRecords": true})).await;
    for replay in ["first", "second"] {
        story.start_consumer(reject()).await;
        until_group_has_offsets(&story).await;
        story.create_replay(replay, json!({"action": "Replay"})).await;
        let (reason, status) = story.finished(replay).await;
        assert_eq!(reason, "MessagesReturned", "{}", message(&status));
        story.clients.stop_share_consumer("sources-again").await;
        make_anew(&story).await;
    }
    assert_eq!(listed(&story, json!({"returnedFrom": "second"}), MessageState::Open).await, ["v0"]);
}

#[tokio::test]
async fn copies_from_a_topic_that_is_deleted_go_to_another_once_the_user_names_it_and_each_message_once() {
    let name = "sources-gone";
    let story = Story::begin(name).await.and_dead_letters(4, json!({"copyRecords": true})).await;
    story.clients.create_topic("sources-gone-to", 2, json!({})).await;
    let letters = story.dead_letters().await;
    story.clients.ask("deleteTopic", json!({"topic": name})).await;
    let to = |selection: Value| {
        let target = json!({"topic": "sources-gone-to"});
        json!({"action": "Replay", "strategy": "AllAtOnce", "target": target, "selection": selection})
    };
    story.create_replay("blocked", to(json!({}))).await;
    let (reason, status) = story.finished("blocked").await;
    assert_eq!(reason, "Blocked", "{}", message(&status));
    assert!(message(&status).contains("once spec.selection.sourceTopics names these"), "{}", message(&status));
    story.create_replay("named", to(json!({"sourceTopics": [name]}))).await;
    let (reason, status) = story.finished("named").await;
    assert_eq!(reason, "SentWithoutCheck", "{}", message(&status));
    assert_eq!(story.replayed("sources-gone-to", "named", "read_committed").await.len(), 4);

    // A second dead letter of a message that was sent.
    let first = &letters[0];
    let header = |of: &str| first.header(of).unwrap_or_default();
    let number = |of: &str| header(of).parse::<i64>().expect("a number");
    let (partition, offset) = (number("__dlq.errors.partition"), number("__dlq.errors.offset"));
    let second = forged(name, name, partition as i32, offset, json!({"value": "djA="}));
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": [second]})).await;
    story.create_replay("again", to(json!({"sourceTopics": [name]}))).await;
    let (reason, status) = story.finished("again").await;
    assert_eq!(reason, "NothingSelected", "{}", message(&status));
}

#[tokio::test]
async fn records_of_aborted_transactions_and_newer_ones_of_the_same_key_are_told() {
    let story = Story::begin("sources-warn").await;
    let compact = json!({"resource": "TOPIC", "name": "sources-warn", "set": {"cleanup.policy": "compact"}});
    story.clients.ask("alterConfigs", compact).await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let record = |key: &str| json!({"partition": 0, "key": base64(key), "value": base64("v")});
    let aborted = json!({"topic": "sources-warn", "records": [record("a")], "transaction": "abort"});
    story.clients.ask("produce", aborted).await;
    story.clients.ask("produce", json!({"topic": "sources-warn", "records": [record("b"), record("c")]})).await;
    story.reject_until(3).await;
    story.clients.ask("produce", json!({"topic": "sources-warn", "records": [record("c"), record("c")]})).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert_eq!(preview.messages, 3, "{}", preview.summary);
    assert_eq!(problem(&preview, ProblemType::AbortedOriginal).messages, 1);
    assert_eq!(problem(&preview, ProblemType::NewerRecordSameKey).messages, 1);
}

#[tokio::test]
async fn messages_near_the_end_of_their_retention_and_of_impossible_times_are_told() {
    let story = Story::with_dead_letters("sources-times", 2).await;
    let (day, now) = (86_400_000, jiff::Timestamp::now().as_millisecond());
    // Ten days from now it can't be; a broker takes that only where it is told to.
    let lax = json!({"message.timestamp.after.max.ms": (20 * day).to_string(), "retention.ms": day.to_string()});
    story.clients.ask("alterConfigs", json!({"resource": "TOPIC", "name": "sources-times", "set": lax})).await;
    let old = json!({"partition": 0, "value": "YQ==", "timestamp": now - day + day / 20});
    let future = json!({"partition": 0, "value": "YQ==", "timestamp": now + 10 * day});
    story.clients.ask("produce", json!({"topic": "sources-times", "records": [old, future]})).await;
    story.reject_until(4).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert_eq!(preview.messages, 4, "{}", preview.summary);
    assert_eq!(problem(&preview, ProblemType::PayloadExpiresSoon).messages, 1);
    assert_eq!(problem(&preview, ProblemType::TimestampsImplausible).messages, 1);
}

/// Once the ShareGroupDLQ has seen the id of the topic that the group reads, and since when it is that one.
async fn known_source(story: &Story, is_wanted: impl Fn(&SourceStatus) -> bool) -> SourceStatus {
    let look = || async {
        let status = story.dlqs().get(&story.name).await.expect("the ShareGroupDLQ").status.unwrap_or_default();
        status.sources.into_iter().find(&is_wanted)
    };
    until("the source topic in the status", look, Option::is_some).await.expect("it is there")
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

#[tokio::test]
async fn messages_of_a_producer_whose_clock_is_ahead_are_not_taken_for_those_of_another_topic() {
    let story = Story::begin("sources-ahead").await;
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    start_consumer(&story).await;
    let known = known_source(&story, |_| true).await;
    story.clients.stop_share_consumer("sources-ahead").await;
    until(
        "that it is known for certain",
        || std::future::ready(now()),
        |now| *now > known.since.0.as_millisecond() + 10_000,
    )
    .await;
    let ahead = now() + 14_000;
    let record = json!({"partition": 0, "value": "YQ==", "timestamp": ahead});
    story.clients.ask("produce", json!({"topic": "sources-ahead", "records": [record]})).await;
    story.reject_until(1).await;
    until("that the time is one that can be", || std::future::ready(now()), |now| *now > ahead - 9_000).await;
    story.create_replay("look", json!({})).await;
    let preview = story.previewed("look").await;
    assert!(preview.problems.iter().all(|problem| !problem.blocking), "{}", preview.summary);
    assert_eq!(preview.payload.map(|payload| payload.original), Some(1));
}

#[tokio::test]
async fn a_source_made_anew_and_filled_with_old_records_is_known_as_another() {
    let story = Story::with_dead_letters("sources-old", 4).await;
    let before = known_source(&story, |_| true).await;
    make_anew(&story).await;
    let old: Vec<Value> =
        (0..4).map(|i| json!({"partition": i % 2, "value": "b3RoZXI=", "timestamp": now() - 3_600_000})).collect();
    story.clients.ask("produce", json!({"topic": "sources-old", "records": old})).await;
    for name in ["at-once", "later"] {
        story.create_replay(name, json!({})).await;
        let preview = story.previewed(name).await;
        assert_eq!(problem(&preview, ProblemType::SourceRecreated).messages, 4, "{}", preview.summary);
        start_consumer(&story).await;
        let source = known_source(&story, |source| source.id != before.id).await;
        assert!(source.other_until.is_some_and(|until| until.0 < source.since.0));
        story.clients.stop_share_consumer("sources-old").await;
    }
}

#[tokio::test]
async fn more_source_topics_than_a_group_reads_are_refused_with_a_way_out() {
    let story = Story::with_one_partition("sources-many", 2).await;
    let letter = |number| forged(&story.name, &format!("nowhere-{number}"), 0, 0, json!({"value": "eA=="}));
    let records: Value = (0..1100).map(letter).collect();
    story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
    story.create_replay("all", json!({})).await;
    let (reason, status) = story.finished("all").await;
    assert!(reason == "Blocked" && message(&status).contains("more than 1000 source topics"), "{}", message(&status));
    let user = crate::plugin::user::User::of(&story.name).await;
    user.reads("replay sources-many --yes", 5, &["--source-topic"]).await;
    story.create_replay("own", json!({"selection": {"sourceTopics": [story.name]}})).await;
    assert_eq!(story.previewed("own").await.messages, 2);
}
