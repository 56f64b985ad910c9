//! Input as people type it: it either works, or the error says what does.

use super::user::{User, suggested_command};
use crate::support::{Cluster, Scenario, base64};
use serde_json::json;

#[tokio::test]
async fn server_without_a_scheme_and_a_closed_pipe_cause_no_panic() {
    Cluster::shared().await.create_namespace("kr-scheme").await;
    let user = User::in_namespace("kr-scheme").await;
    user.shell(
        "sed 's|https://||' config >bare; sed 's|server: .*|server: /api|' config >path",
        0,
    )
    .await;
    user.expect_output(
        "--kubeconfig bare",
        0,
        &["No queues in namespace kr-scheme."],
    )
    .await;
    user.expect_output("--kubeconfig path", 1, &["no Host in request URL"])
        .await;
    assert_eq!(
        user.shell("set -o pipefail; kubectl redrive version | true", 0)
            .await,
        ""
    );
}

#[tokio::test]
async fn flags_and_names_are_understood_or_corrected() {
    let scenario = Scenario::with_one_partition("kr-typing", 1).await;
    let user = User::in_namespace("kr-typing").await;
    let microseconds = jiff::Timestamp::now().as_microsecond();
    let record =
        json!({"value": base64(r#"{"total":-12.50,"city":"Bern"}"#), "timestamp": microseconds});
    let any_timestamp = json!({"message.timestamp.after.max.ms": i64::MAX.to_string()});
    scenario
        .clients
        .request(
            "alterConfigs",
            json!({"resource": "TOPIC", "name": "kr-typing", "set": any_timestamp}),
        )
        .await;
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "kr-typing", "records": [record]}),
        )
        .await;
    scenario.reject_until(2).await;
    for filter in [
        "--contains -12.50 --since 2H",
        "--contains 'Bern ' --since 'yesterday 08:00 UTC'",
    ] {
        assert_eq!(
            user.run(&format!("messages kr-typing {filter} -o name"), 0)
                .await,
            "0@1\n"
        );
    }
    for (rate, expected) in [("10/s", 10), ("1k", 1000)] {
        assert_eq!(
            user.json(&format!("preview kr-typing --pace {rate}"), 0)
                .await["spec"]["messagesPerSecond"],
            expected
        );
    }

    user.expect_output(
        "show dlq.kr-typing",
        1,
        &["That is the dead-letter topic of the queue kr-typing."],
    )
    .await;
    user.expect_output("get kr-typing", 0, &["2 open in kr-typing."])
        .await;
    let not_a_command = user.run("-n kr-typing kr-typing", 1).await;
    user.expect_output(
        suggested_command(&not_a_command, "show"),
        0,
        &["2 open in kr-typing."],
    )
    .await;
    user.expect_output(
        "replay kr-typing --dry-run=client",
        1,
        &["The command preview"],
    )
    .await;
    user.expect_output(
        "replay kr-typing --reason fixed in 1.4.2",
        1,
        &["Unexpected word 'in'. If it belongs to --reason, put quotes"],
    )
    .await;
    user.expect_output("-w", 1, &["Only the command status has --watch"])
        .await;
    for command in ["queues", "log", "show nothing-like-it"] {
        user.expect_output(
            &format!("{command} -n kr-typng"),
            1,
            &["There is no namespace kr-typng."],
        )
        .await;
    }
    for command in [
        "preview kr-typing --allow-reader 'a.*,b-*'",
        "replay kr-typing --yes --allow-reader '*-cache'",
    ] {
        user.expect_output(command, 1, &["matches no group. Repeat the flag"])
            .await;
    }
    user.expect_output(
        "messages kr-typing --header App.id=id-0",
        0,
        &[r#"no header "App.id"; some have "app.id""#],
    )
    .await;
    user.expect_output(
        "messages kr-typing --header app.id=ID-0",
        0,
        &["with a different value"],
    )
    .await;

    let this_year = jiff::Timestamp::now().strftime("%Y-").to_string();
    let shown = user.run("message kr-typing 0@0", 0).await;
    for event in ["Produced to kr-typing.", "Failed"] {
        assert!(
            shown
                .lines()
                .any(|line| line.starts_with(&this_year) && line.contains(event)),
            "{shown}"
        );
    }
    let out_of_range = "Unknown time Produced to kr-typing. The timestamp is out of range.";
    user.expect_output("message kr-typing 0@1", 0, &[out_of_range])
        .await;
    assert_eq!(
        user.json("message kr-typing 0@1", 0).await["producedAt"],
        json!(null)
    );
    assert_eq!(
        user.json("export kr-typing --message 0@1", 0).await["producedAt"],
        json!(null)
    );
}
