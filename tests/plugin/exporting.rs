//! Decoded lists and exports.

use super::user::{User, assert_contains};
use crate::query::{new_pager, round_trip};
use crate::support::{Scenario, base64, forged_dead_letter};
use redrive::api::dlq_query::{ExportQuestion, ExportedMessage};
use serde_json::{Value, json};

/// Sets up a queue whose dead letters are these keys and values, in this order.
async fn queue_with(name: &str, messages: &[(&str, &str)]) -> (Scenario, User) {
    let scenario = Scenario::start(name).await;
    scenario
        .apply_dlq(json!({"topic": {"partitions": 1}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    let record = |(key, value): &(&str, &str)| json!({"key": base64(key), "value": base64(value), "partition": 0, "headers": [["tenant", base64("acme")]]});
    let records: Value = messages.iter().map(record).collect();
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(messages.len()).await;
    (scenario, User::in_namespace(name).await)
}

fn read(user: &User, file: &str) -> String {
    std::fs::read_to_string(user.path(file)).expect("the file was written")
}

fn json_lines(user: &User, file: &str) -> Vec<Value> {
    read(user, file)
        .lines()
        .map(|line| serde_json::from_str(line).expect("each line is JSON"))
        .collect()
}

#[tokio::test]
async fn messages_are_decoded_listed_and_exported() {
    let exact = r#"{"orderId":12345678901234567890123,"total":{"currency":"CHF","amount":-12.50}}"#;
    let large = json!({"orderId": 4, "scan": "v".repeat(400_000)});
    let messages = [
        ("k0", exact),
        ("k1 ", "\u{feff}{\"orderId\": \"=1+1\"}"),
        ("k2", r#"{"orderId": 3, "#),
        ("k3", &large.to_string()),
    ];
    let (_scenario, user) = queue_with("kr-export", &messages).await;
    let script = r#"
        kubectl redrive messages kr-export
        kubectl redrive messages kr-export --columns .orderId,.total.currency
        kubectl redrive messages kr-export --where '.total.currency == "CHF"'
        kubectl redrive message kr-export 0@1
        kubectl redrive message kr-export 0@1 --hex
        kubectl redrive message kr-export 0@1 --raw > payload.bin
        kubectl redrive export kr-export > payments.jsonl
        kubectl redrive export kr-export --since 2h --limit 100 --raw > evidence.jsonl
        kubectl redrive export kr-export -o csv --columns .orderId,.total.amount,.total.currency > payments.csv
    "#;
    let output = user.shell(script, 0).await;
    assert_contains(
        &output,
        &[
            "KEY .orderId .total.currency kr-export-0@3",
            "KEY .total.currency VALUE kr-export-0@0",
            r#""k1 " =1+1 null"#,
            "Key of kr-export-0@1: Ends with whitespace.",
            "Value of kr-export-0@1: Starts with a byte-order mark.",
            "Value of kr-export-0@2: Cannot be decoded: JSON ends early",
            r#"Value: JSON, 22 bytes Starts with a byte-order mark. { "orderId": "=1+1" }"#,
            "Exported 4 messages. 1 value could not be decoded.",
        ],
    );
    user.expect_output("messages kr-export --contains chf", 0, &["MATCH", "CHF"])
        .await;
    let listed = user.json("messages kr-export", 0).await;
    assert_eq!(
        [
            &listed["items"][0]["value"]["truncated"],
            &listed["items"][3]["value"]["truncated"]
        ],
        [&json!(true), &Value::Null]
    );

    assert!(read(&user, "payments.jsonl").contains(&format!(
        r#""key":"k0","value":{exact},"headers":{{"tenant":"acme"}}"#
    )));
    let lines = json_lines(&user, "payments.jsonl");
    assert_eq!(
        lines[0]["source"],
        json!({"topic": "kr-export", "partition": 0, "offset": 0})
    );
    assert_eq!(
        (&lines[0]["failure"]["cause"], lines[0].get("valueBase64")),
        (&json!("Rejected"), None)
    );
    assert_eq!(lines[2]["valueBase64"], base64(messages[2].1));
    assert!(lines[3]["value"] == large);
    let raw = json_lines(&user, "evidence.jsonl");
    assert!(
        raw.iter()
            .map(|line| line["valueBase64"].clone())
            .eq(messages.map(|(_, value)| json!(base64(value))))
    );
    let csv = read(&user, "payments.csv");
    let cells: Vec<_> = csv
        .lines()
        .filter_map(|line| line.splitn(5, ',').last())
        .collect();
    let heading = "key,.orderId,.total.amount,.total.currency";
    assert_eq!(
        cells,
        [
            heading,
            "k0,12345678901234567890123,-12.50,CHF",
            "k1 ,'=1+1,,",
            "k2,,,",
            "k3,4,,"
        ]
    );

    assert_eq!(
        user.shell(
            "set -o pipefail; kubectl redrive export kr-export | head -c 1",
            0
        )
        .await,
        "{"
    );
    user.expect_output(
        "export kr-export >/dev/full",
        1,
        &["Could not write output"],
    )
    .await;
    user.expect_output("export kr-export --columns '.a +'", 1, &["--columns .a +:"])
        .await;
    user.expect_output("messages kr-export -o csv", 1, &["Only the export command"])
        .await;
}

#[tokio::test]
async fn export_ends_where_the_queue_ended_at_its_start() {
    let (scenario, user) = queue_with("kr-export-end", &[("a", "1"), ("b", "2"), ("c", "3")]).await;
    let mut pager = new_pager::<ExportQuestion>(&scenario, json!({"limit": 1}));
    let mut offsets = Vec::new();
    while let Some(query) = pager.next_query() {
        pager
            .take(&round_trip(&scenario, &query).await)
            .expect("the query succeeds");
        for message in pager.answer.iter().flat_map(|page| &page.messages) {
            let ExportedMessage::Whole(answer) = message else {
                panic!("the message is small")
            };
            offsets.push(answer.message.offset);
        }
        let newer = forged_dead_letter(
            &scenario.name,
            "gone",
            0,
            offsets.len() as i64,
            json!({"partition": 0}),
        );
        scenario
            .clients
            .request(
                "produce",
                json!({"topic": scenario.dead_letter_topic(), "records": [newer]}),
            )
            .await;
    }
    assert_eq!(offsets, [0, 1, 2]);

    let newer = json!({"partition": 0, "key": base64("b"), "value": base64("newer")});
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": scenario.name, "records": [newer]}),
        )
        .await;
    let filters = "kr-export-end --source-topic kr-export-end --skip-superseded";
    assert_eq!(
        user.run(&format!("messages {filters} -o name"), 0).await,
        "0@2\n0@0\n"
    );
    user.run(&format!("export {filters} >out"), 0).await;
    assert_eq!(
        json_lines(&user, "out")
            .iter()
            .map(|line| &line["key"])
            .collect::<Vec<_>>(),
        ["a", "c"]
    );
}

#[tokio::test]
async fn export_that_fails_midway_says_so() {
    // The first message overfills the pipe, so the export waits for the reader while the queue is
    // deleted.
    let value = "v".repeat(200_000);
    let (_scenario, user) = queue_with("kr-export-fail", &[("a", &value), ("b", &value)]).await;
    let reader = "head -c 1; kubectl delete sharegroupdlq kr-export-fail; cat";
    let script =
        format!("set -o pipefail; kubectl redrive export kr-export-fail | ({reader}) >/dev/null");
    assert_contains(
        &user.shell(&script, 1).await,
        &["The export is incomplete: it stopped after 1 message."],
    );
}
