//! Edits messages in an editor, from a file and with rules.

use super::user::{User, assert_contains, suggested_command};
use crate::query::confidentiality::is_in_etcd;
use crate::support::proxy::{Gate, PRODUCE, Side};
use crate::support::{Cluster, Kafka, Operator, Scenario, accept, base64, reject, until};
use serde_json::json;

const TRUNCATED: &str = r#"{"order": 7, "iban": "CH93"#;

async fn truncated_messages(name: &str, count: usize) -> (Scenario, User) {
    failed_messages(name, TRUNCATED, count).await
}

/// A queue with `count` messages. Its short lease makes a change of leader quick.
async fn failed_messages(name: &str, value: &str, count: usize) -> (Scenario, User) {
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    Cluster::shared().await.create_namespace(name).await;
    let scenario = Scenario::start_with_operator(kafka, name, 1, start_operator(name).await).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let records = vec![json!({"key": base64("o-7"), "value": base64(value)}); count];
    scenario
        .clients
        .request("produce", json!({"topic": name, "records": records}))
        .await;
    scenario.reject_until(count).await;
    (scenario, User::in_namespace(name).await)
}

async fn start_operator(namespace: &str) -> Operator {
    Operator::start(namespace, &["--lease-seconds", "9"]).await
}

/// The values that replays have written, and whether each is marked as edited.
async fn replayed(scenario: &Scenario, isolation: &str) -> Vec<(String, bool)> {
    let mut values = Vec::new();
    for record in scenario.clients.read(&scenario.name, isolation).await {
        if record.header("redrive.replay").is_some() {
            let value = String::from_utf8(record.value.clone().expect("a value")).expect("text");
            values.push((value, record.header("redrive.edited").is_some()));
        }
    }
    values
}

#[tokio::test]
async fn truncated_message_is_repaired_without_exposing_its_value() {
    const SECRET: &str = "-5555-0076-2011";
    let (scenario, user) = truncated_messages("kr-edit", 1).await;
    let repaired = format!("{TRUNCATED}{SECRET}\"}}");
    user.write("append.sh", "echo \"$1\" >> \"$2\"");
    let edit = |editor: &str| {
        format!(
            "TMPDIR=$HOME KUBE_EDITOR='{editor}' kubectl redrive edit kr-edit kr-edit-0@0 --yes"
        )
    };
    let count_files = async || {
        user.shell("ls | grep -c '^kubectl-redrive-' || true", 0)
            .await
    };

    assert_contains(
        &user.shell(&edit("true"), 5).await,
        &["the file is unchanged"],
    );
    assert_eq!(count_files().await, "0\n");
    let failed = user
        .shell(&edit(&format!("sh append.sh {SECRET}")), 1)
        .await;
    assert_contains(&failed, &["The new value is not valid"]);
    let retry = suggested_command(&failed, "edit");
    let kept = retry.rsplit(' ').next().expect("a path");
    assert_eq!(
        user.shell(&format!("cat {kept}; stat -c %a {kept}"), 0)
            .await,
        format!("{TRUNCATED}{SECRET}\n600\n")
    );

    scenario.start_consumer(reject()).await;
    user.write("fixed.json", &format!("{repaired}\n"));
    assert_contains(
        &user.shell(&edit("cp fixed.json"), 2).await,
        &["Stopped: 1 failed again"],
    );
    let open = user.json("messages kr-edit", 0).await;
    assert_eq!(
        (
            open["items"].as_array().map(Vec::len),
            &open["items"][0]["value"]["text"]
        ),
        (Some(1), &json!(repaired))
    );
    user.expect_output(
        &format!("{retry} --yes"),
        1,
        &["0@0 was already sent with an edit"],
    )
    .await;
    let original = user
        .json("preview kr-edit --message 0@0 --include-replayed", 4)
        .await;
    assert_eq!(
        original["status"]["preview"]["problems"][0]["type"],
        "EditMismatch"
    );

    scenario
        .clients
        .change_rules(&scenario.name, accept())
        .await;
    user.run("replay kr-edit --yes", 0).await;
    assert_eq!(
        replayed(&scenario, "read_uncommitted").await,
        [(repaired.clone(), true), (repaired, true)]
    );

    let ledger = scenario
        .clients
        .read(&scenario.ledger(), "read_uncommitted")
        .await;
    let ledger = String::from_utf8(
        ledger
            .into_iter()
            .filter_map(|record| record.value)
            .flatten()
            .collect(),
    );
    let ledger = ledger.expect("the ledger is JSON");
    assert!(
        ledger.contains(r#"{"v":6,"kind":"start""#),
        "an older operator must refuse the entry: {ledger}"
    );
    assert!(is_in_etcd("sealedValue").await);
    assert!(
        !is_in_etcd(SECRET).await
            && !ledger.contains(SECRET)
            && !scenario.operator.log().contains(SECRET)
    );
}

#[tokio::test]
async fn mistyped_rule_is_stopped_and_a_wrong_one_can_be_corrected() {
    let payment = r#"{"amount":19.90,"currency":"CHF","ts":"2026-01-01T00:00:00Z"}"#;
    let (scenario, user) = failed_messages("kr-edit-rules", payment, 1).await;
    scenario.start_consumer(accept()).await;
    let replay = |flags: &str| format!("kubectl redrive replay kr-edit-rules --yes {flags}");

    let blocked = user.shell(&replay("--edit '.amount = .amuont'"), 4).await;
    assert_contains(
        &blocked,
        &["message has .amuont (the nearest path is .amount)"],
    );
    let blocked = user
        .run("preview kr-edit-rules --edit '.amount = .amuont'", 4)
        .await;
    assert!(!blocked.contains("redrive start"), "{blocked}");
    let preview =
        "kubectl redrive preview kr-edit-rules --where '.ts > 1790000000000' --edit '.curency = 1'";
    user.shell(preview, 4).await;
    let warned = user
        .shell(&format!("{preview} --allow EditSuspect,FilterSuspect"), 0)
        .await;
    assert_contains(
        &warned,
        &["the nearest path is .currency", "(.ts | fromdateiso8601)"],
    );
    assert!(
        !suggested_command(&warned, "start").contains("--token"),
        "{warned}"
    );

    let whole_line = user
        .shell(
            "kubectl redrive export kr-edit-rules | kubectl redrive edit kr-edit-rules 0@0 -f -",
            1,
        )
        .await;
    assert_contains(&whole_line, &["looks like a whole line of an export"]);

    let logged = user.shell(&replay("--edit '.amount *= 10'"), 0).await;
    assert!(
        logged.contains("the edit changes .amount") && !logged.contains("19.90"),
        "{logged}"
    );
    let mut corrected =
        user.run_on_terminal("replay kr-edit-rules --yes --include-replayed --edit .amount*=100");
    assert_contains(
        &corrected.wait_for_exit(0).await,
        &["sent before with another edit", "+ .amount: 1990"],
    );
    let sent = ["199", "1990"].map(|amount| (payment.replace("19.90", amount), true));
    assert_eq!(replayed(&scenario, "read_uncommitted").await, sent);
}

#[tokio::test]
async fn concurrent_edits_give_one_send_and_one_error() {
    let (scenario, user) = truncated_messages("kr-edit-both", 1).await;
    scenario.start_consumer(accept()).await;
    let start = |name: &str| {
        user.write(name, &json!({"by": name}).to_string());
        user.run_on_terminal(&format!("edit kr-edit-both 0@0 --file {name}"))
    };
    let (mut first, mut second) = (start("first"), start("second"));
    let prompt = "Send 1 message to kr-edit-both, 1 edited? [y/N]";
    assert_contains(
        &tokio::join!(first.wait_for(prompt), second.wait_for(prompt)).0,
        &[r#"+ {"by":"first"}"#],
    );
    first.press("y\n");
    first.wait_for("running").await;
    second.press("y\n");
    first.wait_for_exit(0).await;
    assert_contains(
        &second.wait_for_exit(1).await,
        &["0@0 was already sent with an edit"],
    );
    assert_eq!(
        replayed(&scenario, "read_uncommitted").await,
        [(r#"{"by":"first"}"#.to_owned(), true)]
    );
}

#[tokio::test]
async fn change_of_leader_sends_an_edit_once_or_not_at_all() {
    let name = "kr-edit-leader";
    let (mut scenario, user) = truncated_messages(name, 2).await;
    scenario.start_consumer(accept()).await;
    user.write("fixed.json", "{}");
    let edit =
        |message: &str| user.run_on_terminal(&format!("edit {name} {message} --file fixed.json"));

    let mut unsent = edit("0@0");
    unsent.wait_for("[y/N]").await;
    scenario.operator.terminate();
    scenario.operator.until_exited().await;
    scenario.operator = start_operator(name).await;
    unsent.press("y\n");
    assert_contains(
        &unsent.wait_for_exit(0).await,
        &["Submitting the edit again"],
    );
    assert_eq!(
        replayed(&scenario, "read_uncommitted").await,
        [("{}".to_owned(), true)]
    );

    let contains = vec![name.into(), "redrive.replayed_from".into()];
    let held = scenario.kafka.proxy.hold(Gate {
        api: PRODUCE,
        contains,
        nth: 1,
        side: Side::Request,
    });
    let mut uncertain = edit("0@1 --yes");
    held.reached().await;
    scenario.operator.kill();
    scenario.operator.until_exited().await;
    scenario.operator = start_operator(name).await;
    uncertain.wait_for_exit(5).await;
    assert_eq!(replayed(&scenario, "read_uncommitted").await.len(), 1);

    held.release();
    let read = || replayed(&scenario, "read_committed");
    let values = until("the late record", read, |values| values.len() > 1).await;
    assert_eq!(values, vec![("{}".to_owned(), true); 2]);
}
