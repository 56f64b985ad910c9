use super::user::{User, assert_contains, contains_phrase};
use crate::support::{Scenario, base64, forged_dead_letter, until};
use serde_json::{Value, json};

#[tokio::test]
async fn queues_and_messages_are_listed_filtered_and_paged() {
    let scenario = Scenario::with_one_partition("kr-look", 25).await;
    let user = User::in_namespace("kr-look").await;
    let is_counted =
        |list: &String| contains_phrase(list, "kr-look 25") && contains_phrase(list, "rejected");
    until("the count and the cause", || user.run("", 0), is_counted).await;
    user.expect_output(
        "show kr-look",
        0,
        &[
            "25 open in kr-look. The oldest failed",
            "Kafka may delete the first one",
            "25 rejected kr-look",
        ],
    )
    .await;
    assert_eq!(user.json("show kr-look", 0).await["groups"][0]["count"], 25);
    user.expect_output(
        "show kr-lok",
        1,
        &["There is no queue kr-lok in namespace kr-look. Did you mean kr-look?"],
    )
    .await;
    user.expect_output("show 'a/b?c'", 1, &["-n a"]).await;

    let first_page = user.run("messages kr-look", 0).await;
    let (_, older) = first_page
        .trim()
        .split_once("20 of 25 matching. For older messages, add ")
        .expect("the list prints the flag for the next page");
    let cases = [
        (older, "0@4 0@3 0@2 0@1 0@0"),
        ("--contains V24 --since 1d", "0@24"),
        ("--key k3 --key k3 --keys k7", "0@7 0@3"),
        ("--key 6b33 --key-encoding hex", "0@3"),
        ("--header app.id=id-9", "0@9"),
        ("--message 0@1-3,0@8 --exclude 0@2", "0@8 0@3 0@1"),
        ("--cause REJECTED --limit 1", "0@24"),
        ("--cause delivery-limit", ""),
        ("--until 1h", ""),
    ];
    for (filter, expected) in cases {
        let listed = user
            .run(&format!("messages kr-look {filter} -o name 2>notes"), 0)
            .await;
        assert_eq!(listed.trim().replace('\n', " "), expected, "{filter}");
    }

    let spec = json!({"groupId": "g", "kafka": {"bindingSecret": {"name": "missing"}}});
    let broken = serde_json::from_value(json!({"metadata": {"name": "zz"}, "spec": spec}))
        .expect("a valid queue");
    scenario
        .dlqs()
        .create(&Default::default(), &broken)
        .await
        .expect("the queue is created");
    user.expect_output(
        "",
        0,
        &[
            "MAIN CAUSE zz ? - not ready",
            "kr-look/zz: Not ready.",
            "kubectl redrive show zz",
        ],
    )
    .await;

    user.run("preview kr-look --key private-1 --key k1 --contains V1", 0)
        .await;
    let report = user
        .shell(
            "kubectl redrive report r.zip; jar xf r.zip; cat replays.json events.json queues.json",
            0,
        )
        .await;
    assert!(report.contains("(hidden)") && report.contains("dlq.kr-look"));
    assert!(!report.contains("private-1"));
    user.expect_output("report r.zip", 1, &["Specify another file."])
        .await;
}

#[tokio::test]
async fn terminal_escapes_in_messages_are_printed_as_text() {
    let scenario = Scenario::start("kr-text").await;
    let user = User::in_namespace("kr-text").await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let text = format!(
        "\x1b[2J\x1b]0;title\x07\u{9b}1m\u{202e}\x7f\r\n{}",
        "你好".repeat(20)
    );
    let record = json!({"key": base64(&text), "value": base64(&text), "partition": 0, "headers": [[text, base64(&text)]]});
    scenario
        .clients
        .request("produce", json!({"topic": "kr-text", "records": [record]}))
        .await;
    scenario.reject_until(1).await;
    user.write("reason", &text);
    user.expect_output(
        "dismiss kr-text --yes --reason \"$(cat reason)\"",
        0,
        &["dismissed: every open message", "1 of 1 dismissed."],
    )
    .await;
    let list = "messages kr-text --include-replayed";
    let message = "message kr-text 0@0";
    let formats = ["", "--raw", "-o json", "-o yaml"].map(|flags| format!("{message} {flags}"));
    for args in
        formats
            .iter()
            .map(String::as_str)
            .chain([list, "log", "show kr-text", "status kr-text"])
    {
        let mut terminal = user.on_terminal(&format!("NO_COLOR=1 kubectl redrive {args} 2>notes"));
        terminal.wait_for_exit(0).await;
        let output = terminal.raw_output();
        assert!(
            output.contains("[2J")
                && !output.contains(['\x1b', '\x07', '\x7f', '\u{9b}', '\u{202e}']),
            "{output:?}"
        );
    }
    assert_eq!(
        user.run_on_terminal(list)
            .wait_for_exit(0)
            .await
            .lines()
            .count(),
        2,
        "the row must fit in 80 columns"
    );
    assert_eq!(user.run(&format!("{message} --raw 2>notes"), 0).await, text);
    assert_eq!(
        user.json(message, 0).await["message"]["value"]["text"],
        text
    );
    let yaml: Value =
        serde_saphyr::from_str(&user.run(&format!("{message} -o yaml 2>notes"), 0).await)
            .expect("YAML");
    assert_eq!(yaml["message"]["value"]["text"], text);
    assert_contains(
        &user.run(&format!("{message} --hex"), 0).await,
        &["00000000 1b 5b 32 4a"],
    );
}

#[tokio::test]
async fn counting_stops_at_1000_distinct_errors() {
    let scenario = Scenario::with_one_partition("kr-texts", 1).await;
    let user = User::in_namespace("kr-texts").await;
    let dead_letter = |offset| {
        let mut dead_letter =
            forged_dead_letter(&scenario.name, &scenario.name, 0, offset, json!({}));
        dead_letter["headers"][4] = json!([
            "__dlq.errors.message",
            base64(&format!("no order {offset}"))
        ]);
        dead_letter
    };
    for (offsets, is_truncated) in [(1..150, false), (150..3000, true)] {
        let records: Value = offsets.map(dead_letter).collect();
        scenario
            .clients
            .request(
                "produce",
                json!({"topic": scenario.dead_letter_topic(), "records": records}),
            )
            .await;
        let output = user.run("show kr-texts", 0).await;
        let json = user.json("show kr-texts", 0).await;
        assert!(output.lines().count() < 35, "{output}");
        assert_contains(&output, &["Showing the 20 largest of", "no order "]);
        assert_eq!(
            contains_phrase(&output, "only the newest 1,0"),
            is_truncated,
            "{output}"
        );
        assert_eq!(json["groupsTruncated"], is_truncated);
        let groups = json["groups"].as_array().expect("groups is an array").len();
        let expected = if is_truncated { 1000..1100 } else { 150..151 };
        assert!(expected.contains(&groups), "{groups}");
    }
    assert_eq!(
        user.json("", 0).await["items"][0]["mainCause"],
        Value::Null,
        "a partial count has no main cause"
    );
}
