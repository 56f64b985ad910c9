//! What a mask hides changes no output, and a mask never changes what is sent.

use super::user::User;
use crate::support::SeededRng;
use crate::support::{GroupScenario, Scenario, accept, base64, until};
use serde_json::{Value, json};

const MESSAGES: usize = 12;
const READS: [&str; 14] = [
    "messages QUEUE -o json",
    "messages QUEUE --columns '.,$key,$headers,$size,(.card | tojson | length)' -o json",
    "message QUEUE 0@0 -o json",
    "message QUEUE 0@3 -o json",
    "message QUEUE 0@3",
    "export QUEUE",
    "export QUEUE -o csv",
    "why QUEUE -o json",
    "messages QUEUE --contains 4111 -o json",
    "messages QUEUE --key k-4111 -o json",
    r#"messages QUEUE --where 'tojson | test("4111")' -o json"#,
    r#"messages QUEUE --where '.note > "paid with 5"' -o json"#,
    "preview QUEUE --edit '.note += \"!\"' --skip-unsendable",
    "preview QUEUE --edit '.copy = (. | tojson)' --skip-unsendable",
];

/// Each card number has a random length and digits between `first` and the visible last four.
fn records(first: &str, seed: u64) -> Vec<Value> {
    let mut rng = SeededRng::from_seed(seed);
    let record = |index: usize| {
        let digits: String = (0..6 + rng.below(5))
            .map(|_| rng.below(10).to_string())
            .collect();
        let pan = format!("{first}{digits}{:04}", 7000 + index);
        let value = match index % 4 {
            0 => json!({"card": {"pan": pan}, "note": format!("paid with {pan}")}).to_string(),
            1 => format!(r#"{{"card":{{"pan":{pan}}},"note":"number"}}"#),
            2 => json!({"inner": json!({"PAN": pan}).to_string(), "note": "nested"}).to_string(),
            // The size of a malformed value is shown.
            _ => format!(r#"{{"card":{{"pan":"{:<20}"#, pan),
        };
        json!({"key": base64(&format!("k-{pan}")), "value": base64(&value), "headers": [["trace", base64(&format!("t/{pan}"))]]})
    };
    (0..MESSAGES).map(record).collect()
}

/// Starts a queue in which all the records have failed.
async fn start(name: &str, mask: Value, records: Vec<Value>) -> (Scenario, User) {
    let kafka = crate::support::Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let scenario = Scenario::start_with_topic(kafka, name, 1).await;
    scenario
        .apply_dlq(json!({"payload": {"mask": [mask]}}))
        .await;
    scenario.until_dlq("Ready", "True").await;
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(records.len()).await;
    let user = User::in_namespace(name).await;
    let list = format!("messages {name}");
    until(
        "the count",
        || user.json(&list, 0),
        |list| list["matching"] == records.len(),
    )
    .await;
    (scenario, user)
}

async fn outputs(name: &str, records: Vec<Value>) -> Vec<String> {
    let (_scenario, user) = start(name, json!({"field": "pan", "keepLast": 4}), records).await;
    let without_times = r"sed -E 's/20[0-9-]{8}T[0-9:.]+Z//g; s/[0-9]+ s ago//g; s/(start QUEUE)-[a-z0-9]+/\1/; s/ +/ /g'";
    let mut outputs = Vec::new();
    for read in READS {
        let script =
            format!("kubectl redrive {read} 2>&1 | {without_times}").replace("QUEUE", name);
        outputs.push(user.shell(&script, 0).await.replace(name, "QUEUE"));
    }
    outputs
}

#[tokio::test]
async fn hidden_values_change_no_output() {
    let (first, second) = tokio::join!(
        outputs("kr-mask-a", records("4111", 1)),
        outputs("kr-mask-b", records("5500", 2))
    );
    assert!(first[5].contains("paid with ****7000"), "{}", first[5]);
    for (read, (first, second)) in READS.iter().zip(first.iter().zip(&second)) {
        assert_eq!(first, second, "{read}");
    }
}

#[tokio::test]
async fn filters_and_rules_treat_a_hidden_value_as_unknown() {
    let value = |email| format!(r#"{{"email":"{email}","note":"receipt for {email}"}}"#);
    let record = |key, value: &str| json!({"key": base64(key), "value": base64(value), "headers": [["tenant", base64("prod")]]});
    let records = vec![
        record("a@example.com", &value("a@example.com")),
        record("guest", &value("b@example.com")),
        record("cut", r#"{"email":"c@exa"#),
    ];
    let (scenario, user) = start("kr-unknown", json!({"field": "email"}), records).await;
    scenario.start_consumer(accept()).await;

    let filter = r#"--where '$key != "a@example.com"'"#;
    for command in ["messages", "why", "export", "preview"] {
        user.expect_output(
            &format!("{command} kr-unknown {filter}"),
            0,
            &["2 messages could not be judged"],
        )
        .await;
    }
    user.expect_output("find a@example.com", 0, &["3 messages could not be judged"])
        .await;
    user.expect_output(
        &format!("replay kr-unknown {filter} --yes"),
        0,
        &["2 messages could not be judged"],
    )
    .await;
    assert_eq!(
        scenario.clients.accepted("kr-unknown").await,
        [value("b@example.com")]
    );

    let dismiss = r#"dismiss kr-unknown --where '$headers.tenant != "prod"' --yes"#;
    user.expect_output(dismiss, 0, &["1 message could not be judged"])
        .await;
    assert_eq!(user.json("messages kr-unknown", 0).await["matching"], 2);

    let replay = "replay kr-unknown --message 0@0 --yes --edit";
    user.expect_output(
        &format!("{replay} '.short = .note[0:14]'"),
        4,
        &["the rule computes from a masked value"],
    )
    .await;
    user.expect_output(
        &format!("{replay} '.n = 1' --set-header 'to=****'"),
        5,
        &["The edit contains ****"],
    )
    .await;
    user.run(&format!("{replay} '. + {{version: 2}}'"), 0).await;
    let edited = value("a@example.com").replace('}', r#","version":2}"#);
    assert_eq!(
        scenario.clients.accepted("kr-unknown").await,
        [value("b@example.com"), edited]
    );
}

#[tokio::test]
async fn queue_warns_if_masks_hide_the_error_that_it_retries() {
    let scenario = GroupScenario::start("kr-mask-errors").await;
    for (text, warns) in [("timed out", true), ("SocketTimeoutException", false)] {
        let policy = json!({"selection": {"errorContains": text}});
        scenario
            .apply_queue(json!({"autoReplay": policy, "payload": {"mask": [{"pattern": "Email"}]}}))
            .await;
        scenario
            .until_reason("kr-mask-errors", "Ready", "GroupNotSeen")
            .await;
        let status = json!(scenario.queue("kr-mask-errors").await.status).to_string();
        assert_eq!(
            status.contains("Match the exception's class"),
            warns,
            "{status}"
        );
    }
}
