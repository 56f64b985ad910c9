//! An expression that takes long harms only the command that it came with.

use super::queries;
use crate::plugin::user::{CTRL_C, User};
use crate::support::{Kafka, Operator, Scenario, accept, base64, until};
use serde_json::json;
use std::time::Duration;

const SLOW_PATTERN: &str = r#""(a{1,500}){1,20}b""#;
const MESSAGES: usize = 20;

async fn queue_of_long_texts(name: &str) -> (Scenario, User) {
    let kafka = Kafka::shared().await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    let scenario = Scenario::start_with_topic(kafka, name, 1).await;
    scenario.apply_dlq(json!({})).await;
    scenario.until_dlq("Ready", "True").await;
    let value = json!({"text": format!("é{}", "a".repeat(300_000))});
    let records = vec![json!({"value": base64(&value.to_string())}); MESSAGES];
    let request = json!({"topic": name, "records": records});
    scenario.clients.request("produce", request).await;
    scenario.reject_until(MESSAGES).await;
    (scenario, User::in_namespace(name).await)
}

#[tokio::test]
async fn slow_pattern_fails_only_its_own_command() {
    let name = "query-slow";
    let (scenario, user) = queue_of_long_texts(name).await;
    scenario.start_consumer(accept()).await;

    let filter = format!("--where '.text | test({SLOW_PATTERN})'");
    let column = format!("--columns '.text | test({SLOW_PATTERN})'");
    let edit = format!(r#"--edit '.text |= gsub({SLOW_PATTERN}; "")'"#);
    for (command, code, cause) in [
        (
            format!("messages {name} {filter}"),
            1,
            "a where expression is too slow",
        ),
        (
            format!("messages {name} {column}"),
            1,
            "a column is too slow",
        ),
        (
            format!("dismiss {name} {filter} --yes"),
            5,
            "A where expression is too slow",
        ),
        (
            format!("replay {name} {edit} --yes"),
            5,
            "The edit is too slow for 0@0",
        ),
    ] {
        let before = scenario.operator.cpu_time();
        user.expect_output(&command, code, &[cause]).await;
        let used = scenario.operator.cpu_time() - before;
        assert!(used < Duration::from_secs(10), "{command} took {used:?}");
    }

    let simpler = r#"--where '.text | test("a{20}$")'"#;
    user.run(&format!("replay {name} {simpler} --yes"), 0).await;
    let records = scenario.clients.read(name, "read_committed").await;
    assert_eq!(records.len(), 2 * MESSAGES);
}

#[tokio::test]
async fn long_scan_stops_with_its_command() {
    let name = "query-long";
    let (scenario, user) = queue_of_long_texts(name).await;
    let operator = &scenario.operator;
    // Each message stays within the limit, and together they take about a minute.
    let filter = r#"--where '.text | test("\\Ba{1,30}x")'"#;

    for subcommand in ["messages", "preview"] {
        let before = operator.cpu_time();
        let mut terminal = user.run_on_terminal(&format!("{subcommand} {name} {filter}"));
        let used = async || operator.cpu_time() - before;
        until("the scan", used, |used| used.as_secs() >= 2).await;
        user.run(&format!("messages {name} --limit 1"), 0).await;
        assert!(operator.is_leader().await);

        terminal.press(CTRL_C);
        terminal.exit_code().await;
        let interrupted = operator.cpu_time();
        let left = queries(&scenario).list(&Default::default()).await;
        assert_eq!(left.expect("the queries").items.len(), 0);
        until("an idle operator", || is_idle(operator), |idle| *idle).await;
        let used = operator.cpu_time() - interrupted;
        assert!(
            used < Duration::from_secs(12),
            "{subcommand} went on for {used:?}"
        );
    }
}

async fn is_idle(operator: &Operator) -> bool {
    let before = operator.cpu_time();
    tokio::time::sleep(Duration::from_secs(2)).await;
    operator.cpu_time() - before < Duration::from_millis(100)
}
