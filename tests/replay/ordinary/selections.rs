//! What a selection finds, and what it says when it finds nothing.

use super::{assert_ends_as, assert_says, declared, preview, produce};
use crate::plugin::user::User;
use crate::support::{Cluster, Story, accept, base64, message, until};
use serde_json::json;

#[tokio::test]
async fn messages_are_selected_by_text_in_them_and_by_keys_that_are_no_text() {
    let story = declared("typed-content").await;
    let records = json!([
        {"key": "AAAAAAAAA+g=", "value": base64("{\"name\": \"M\\u00fcller\"}")},
        {"key": base64("k"), "value": base64("{}"), "headers": [["customer", base64("MÜLLER")]]},
        {"value": base64("Meier")},
    ]);
    produce(&story, records).await;
    story.reject_until(3).await;
    let rows = [
        (json!({"payloadContains": "müller"}), 2),
        (json!({"payloadContains": "rejected"}), 0),
        (json!({"errorContains": "Rejected by Client"}), 3),
        (json!({"keys": ["00000000000003E8"], "keyEncoding": "Hex"}), 1),
        (json!({"keys": ["AAAAAAAAA+g="], "keyEncoding": "Base64"}), 1),
        (json!({"offsets": [{"partition": 0, "ranges": 1}]}), 1),
        (json!({"offsets": [{"partition": 0, "ranges": "0 - 1, 20,\n"}]}), 2),
    ];
    for (row, (selection, expected)) in rows.into_iter().enumerate() {
        let seen = preview(&story, &format!("row-{row}"), json!({"selection": selection})).await;
        assert_eq!(seen.messages, expected, "{selection}: {}", seen.summary);
    }
    story.create_replay("odd", json!({"selection": {"keys": ["xyz"], "keyEncoding": "Hex"}})).await;
    let (reason, status) = story.finished("odd").await;
    assert_eq!(reason, "Blocked");
    assert_says(&message(&status), "spec.selection.keys[0] is not Hex");
}

#[tokio::test]
async fn a_selection_that_finds_nothing_says_which_part_left_all_out_and_what_there_is() {
    let story = Story::with_dead_letters("typed-miss", 4).await;
    let rows = [
        (json!({"sourceTopics": ["Typed-Miss"]}), "selection.sourceTopics left out 4: they came from typed-miss"),
        (
            json!({"messageContains": "v1"}),
            "\"Offset rejected by client.\". To search the message, use payloadContains",
        ),
        (json!({"headers": [{"name": "App-Id", "value": "id-1"}]}), "no header of that name; some have \"app.id\""),
        (json!({"headers": [{"name": "app.id", "value": "ID-1"}]}), "the header with another value"),
        (json!({"excludeOffsets": [{"partition": 5, "ranges": 1}]}), "has no 5@1, so excluding it keeps nothing back"),
        (json!({"keys": ["6b31"]}), "selection.keyEncoding"),
        (json!({"causes": ["DeliveryLimit"]}), "their cause is Rejected"),
        (json!({"deadLettered": {"until": "2020-01-01T00:00:00Z"}}), "deadLettered left out 4: they are from 20"),
    ];
    for (row, (selection, expected)) in rows.into_iter().enumerate() {
        assert_says(&preview(&story, &format!("row-{row}"), json!({"selection": selection})).await.summary, expected);
    }
}

#[tokio::test]
async fn fields_that_a_template_left_empty_show_in_the_words_of_summary_and_event() {
    let story = Story::with_dead_letters("typed-empty", 3).await;
    story.start_consumer(accept()).await;
    let manifest = "{apiVersion: redrive.dev/v1alpha1, kind: DLQReplay, metadata: {name: all}, spec: {action: Replay, dlqRef: {name: typed-empty}, target: {topic: }, selection: {messageContains: }}}";
    let (apply, yaml) = (["apply", "-n", "typed-empty", "-f", "-"], format!("---\n{manifest}"));
    Cluster::shared().await.kubectl_with(&apply, &yaml).await.expect("it is taken");
    let words = "every dead letter of the group, back to typed-empty";
    assert_says(&story.previewed("all").await.summary, words);
    assert_says(&until("an Event", || story.events("Previewed"), |notes| !notes.is_empty()).await[0], words);
}

#[tokio::test]
async fn the_printed_start_needs_no_inner_quotes_and_a_reason_can_go_with_it() {
    let story = Story::with_dead_letters("typed-start", 3).await;
    story.start_consumer(accept()).await;
    story.clients.produce("typed-start", 3, 2).await;
    let problems = preview(&story, "look", json!({})).await.problems;
    let is_early = |problem: &redrive::api::Problem| problem.type_ == redrive::api::ProblemType::NoLiveConsumers;
    assert!(problems.iter().all(is_early), "no warning about defaults or about keys that recur: {problems:?}");
    let told = message(&story.replay("look").await.status.expect("a status"));
    let command = told.split_once("Replay exactly this: kubectl ").expect("a command").1;
    let [before, patch, ""] = command.split(['"', '\'']).collect::<Vec<_>>()[..] else { panic!("{command}") };
    let patch = patch.replace('}', ", reason: INC-77}");
    let arguments: Vec<_> = before.split_whitespace().chain([patch.as_str()]).collect();
    Cluster::shared().await.kubectl(&arguments).await.expect("it starts");
    assert_eq!(story.finished("look").await.0, "AllSettled");
    let ledger = story.clients.read(&story.ledger(), "read_committed").await;
    assert!(
        ledger.iter().flat_map(|entry| &entry.value).any(|value| String::from_utf8_lossy(value).contains("INC-77"))
    );
}

#[tokio::test]
async fn a_message_that_came_back_is_sent_once_though_both_its_dead_letters_are_selected() {
    let story = Story::with_dead_letters("typed-both", 4).await;
    story.create_replay("first", json!({"action": "Replay"})).await;
    story.until_sent("first", 4).await;
    story.reject_until(8).await;
    story.finished("first").await;
    story.start_consumer(accept()).await;
    let (user, older) = (User::of("typed-both").await, "typed-both --include-replayed --message 0@0");
    user.reads(&format!("preview {older}"), 0, &["choose its newer dead letter instead"]).await;
    user.reads(&format!("dismiss {older} --yes"), 0, &["stays open unless its newest dead letter"]).await;
    preview(&story, "all", json!({"selection": {"includeReplayed": true}})).await;
    assert_ends_as(&story, "all", "AllSettled").await;
    user.reads("show typed-both", 0, &["4 done, 4 skipped"]).await;
    let newer = [4, 5, 6, 7].map(|offset| format!("dlq.typed-both-0@{offset}"));
    assert_eq!(story.replayed("typed-both", "all", "read_committed").await, newer);
}
