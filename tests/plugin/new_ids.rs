//! A consumer that records each `message-id` before it handles the message, and skips those it knows.

use super::user::{User, assert_contains, contains_phrase};
use crate::support::{Python, Scenario, base64, until};
use serde_json::json;

const NEW_IDS: &str = "--set-header 'message-id={uuid}'";
const WARNING: &str = "defeats checks for duplicates";

#[tokio::test]
async fn every_replayed_message_is_handled_once() {
    let name = "kr-new-ids";
    let scenario = Scenario::start(name).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let arguments = [&*scenario.kafka.direct(), name];
    let service = Python::start("confluent-kafka", "deduplicating_service.py", &arguments);
    let record = |id: usize| {
        let headers = [("message-id", base64(&format!("id-{id}")))];
        json!({"value": base64(&id.to_string()), "partition": 0, "headers": headers})
    };
    let records = json!({"topic": name, "records": Vec::from_iter((0..5).map(record))});
    scenario.clients.request("produce", records).await;
    scenario.until_open(name, 5).await;

    // The first attempt fails too, so the consumer then knows the new IDs as well.
    let user = User::in_namespace(name).await;
    for (header, expected) in [
        ("message-id={UUID}", "would all get the same one"),
        ("Message_Id={uuid}", "spelled slightly differently"),
    ] {
        let preview = format!("preview {name} --set-header '{header}'");
        assert_contains(&user.run(&preview, 4).await, &[expected]);
    }
    let replay = format!("replay {name} {NEW_IDS} --yes");
    user.run(&replay, 2).await;
    let failures = async || service.lines("failed ").len();
    until("the second failures", failures, |count| *count == 10).await;
    scenario.until_open(name, 5).await;

    std::fs::write(service.path("fixed"), "").expect("the fix is deployed");
    let output = user.run(&replay, 0).await;
    assert!(!contains_phrase(&output, WARNING) && !contains_phrase(&output, "another edit"));
    assert_eq!(service.lines("handled "), ["0", "1", "2", "3", "4"]);
    assert_eq!(service.lines("skipped "), [""; 0]);

    let again = format!("preview {name} --include-replayed --limit 1 {NEW_IDS}");
    assert_contains(&user.run(&again, 0).await, &[WARNING]);
}
