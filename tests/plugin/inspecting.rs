use super::user::{User, assert_says, says};
use crate::support::{Story, base64, forged, until};
use serde_json::{Value, json};

#[tokio::test]
async fn queues_and_messages_are_listed_filtered_and_paged() {
    let (story, user) = (Story::with_one_partition("kr-look", 25).await, User::of("kr-look").await);
    let is_counted = |list: &String| says(list, "kr-look 25") && says(list, "rejected");
    until("the count and the cause", || user.run("", 0), is_counted).await;
    user.reads(
        "show kr-look",
        0,
        &["25 open in kr-look. The oldest is from", "Kafka may delete it in", "25 rejected kr-look"],
    )
    .await;
    assert_eq!(user.json("show kr-look", 0).await["groups"][0]["count"], 25);
    user.reads("show kr-lok", 1, &["There is no queue kr-lok in namespace kr-look. Did you mean kr-look?"]).await;
    user.reads("show 'a/b?c'", 1, &["-n a"]).await;

    let first = user.run("messages kr-look", 0).await;
    let (_, older) = first.trim().split_once("20 of 25 that match. Older ones: add ").expect("the way on");
    let rows = [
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
    for (filter, expected) in rows {
        let found = user.run(&format!("messages kr-look {filter} -o name 2>notes"), 0).await;
        assert_eq!(found.trim().replace('\n', " "), expected, "{filter}");
    }

    let spec = json!({"groupId": "g", "kafka": {"bindingSecret": {"name": "missing"}}});
    let broken = serde_json::from_value(json!({"metadata": {"name": "zz"}, "spec": spec})).expect("a queue");
    story.dlqs().create(&Default::default(), &broken).await.expect("it is taken");
    user.reads("", 0, &["LAST REPLAY zz ?", "kr-look/zz is not ready:", "kubectl redrive show zz"]).await;

    user.run("preview kr-look --key private-1 --key k1 --contains V1", 0).await;
    let report =
        user.shell("kubectl redrive report r.zip; jar xf r.zip; cat replays.json events.json queues.json", 0).await;
    assert!(report.contains("(hidden)") && report.contains("dlq.kr-look"));
    assert!(!report.contains("private-1"));
    user.reads("report r.zip", 1, &["Name another file."]).await;
}

#[tokio::test]
async fn what_is_in_a_message_never_steers_the_terminal() {
    let (story, user) = (Story::begin("kr-text").await, User::of("kr-text").await);
    story.apply_dlq(json!({})).await;
    story.until_dlq("Ready", "True").await;
    let text = format!("\x1b[2J\x1b]0;title\x07\u{9b}1m\u{202e}\x7f\r\n{}", "你好".repeat(20));
    let record =
        json!({"key": base64(&text), "value": base64(&text), "partition": 0, "headers": [[text, base64(&text)]]});
    story.clients.ask("produce", json!({"topic": "kr-text", "records": [record]})).await;
    story.reject_until(1).await;
    user.write("reason", &text);
    user.reads("dismiss kr-text --yes --reason \"$(cat reason)\"", 0, &["all that are open", "1 of 1 dismissed."])
        .await;
    let (list, one) = ("messages kr-text --include-replayed", "message kr-text 0@0");
    let forms = ["", "--raw", "-o json", "-o yaml"].map(|form| format!("{one} {form}"));
    for words in forms.iter().map(String::as_str).chain([list, "log", "show kr-text", "status kr-text"]) {
        let mut terminal = user.on_terminal(&format!("NO_COLOR=1 kubectl redrive {words} 2>notes"));
        terminal.ends(0).await;
        let written = terminal.written();
        assert!(
            written.contains("[2J") && !written.contains(['\x1b', '\x07', '\x7f', '\u{9b}', '\u{202e}']),
            "{written:?}"
        );
    }
    assert_eq!(user.types(list).ends(0).await.lines().count(), 2, "a row fits 80 columns");
    assert_eq!(user.run(&format!("{one} --raw 2>notes"), 0).await, text);
    assert_eq!(user.json(one, 0).await["message"]["value"]["text"], text);
    let yaml: Value = serde_saphyr::from_str(&user.run(&format!("{one} -o yaml 2>notes"), 0).await).expect("YAML");
    assert_eq!(yaml["message"]["value"]["text"], text);
    assert_says(&user.run(&format!("{one} --hex"), 0).await, &["00000000 1b 5b 32 4a"]);
}

#[tokio::test]
async fn counting_stops_at_a_thousand_error_texts_and_says_so() {
    let (story, user) = (Story::with_one_partition("kr-texts", 1).await, User::of("kr-texts").await);
    let letter = |offset| {
        let mut letter = forged(&story.name, &story.name, 0, offset, json!({}));
        letter["headers"][4] = json!(["__dlq.errors.message", base64(&format!("no order {offset}"))]);
        letter
    };
    for (offsets, is_truncated) in [(1..150, false), (150..3000, true)] {
        let records: Value = offsets.map(letter).collect();
        story.clients.ask("produce", json!({"topic": story.dead_letter_topic(), "records": records})).await;
        let (shown, data) = (user.run("show kr-texts", 0).await, user.json("show kr-texts", 0).await);
        assert!(shown.lines().count() < 35 && says(&shown, "These are the 20 largest of"), "{shown}");
        assert_says(&shown, &["no order "]);
        assert_eq!(says(&shown, "only the newest 1,0"), is_truncated, "{shown}");
        assert_eq!(data["groupsTruncated"], is_truncated);
        let groups = data["groups"].as_array().expect("groups").len();
        assert!(if is_truncated { 1000..1100 } else { 150..151 }.contains(&groups), "{groups}");
    }
    assert_eq!(user.json("", 0).await["items"][0]["mainCause"], Value::Null, "a part does not tell it");
}
