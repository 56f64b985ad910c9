//! `kubectl redrive create`. The test of `--all` has its own broker, because it covers every group
//! there.

use super::consumer_groups::DeadLetterWriter;
use super::user::{User, assert_contains, suggested_command};
use crate::support::{Kafka, KafkaOptions, LONG_JOB_TIMEOUT, Scenario, accept, until};
use serde_json::{Value, json};

const GROUPS: usize = 23;

/// Creates share groups that have offsets but no members.
async fn create_share_groups(scenario: &Scenario, groups: &[String]) {
    for group in groups {
        let offsets = json!({"group": group, "topic": scenario.name, "partition": 0, "offset": 0});
        scenario.clients.request("alterShareOffsets", offsets).await;
    }
}

async fn spec(user: &User, queue: &str) -> Value {
    user.shell(&format!("kubectl get {queue} -o jsonpath='{{.spec}}'"), 0)
        .await
        .parse()
        .expect("JSON")
}

#[tokio::test]
async fn one_command_covers_a_cluster() {
    let kafka = Kafka::dedicated(KafkaOptions::default()).await;
    let scenario = Scenario::start_on(kafka, "kr-create").await;
    let user = User::in_namespace("kr-create")
        .await
        .with_timeout(LONG_JOB_TIMEOUT);
    let bootstrap = format!("--bootstrap-server {}", kafka.proxied());
    let mut groups: Vec<_> = (1..GROUPS)
        .map(|number| format!("team-{number:02}"))
        .collect();
    groups.push("Team 01".into());
    create_share_groups(&scenario, &groups).await;
    scenario
        .clients
        .start_share_consumer("live", "orders", &scenario.name, accept())
        .await;
    let members = || {
        scenario
            .clients
            .try_request("shareGroup", json!({"group": "orders"}))
    };
    until("the live group", members, Result::is_ok)
        .await
        .expect("the group exists");

    // Nothing is left behind without a confirmation, or after a mistake.
    user.expect_output(
        "",
        0,
        &["kubectl redrive create --all --bootstrap-server HOST:PORT"],
    )
    .await;
    user.expect_output("create orders", 1, &["Add --bootstrap-server"])
        .await;
    user.expect_output(
        &format!("create orders {bootstrap} --sasl-secret absent"),
        1,
        &[
            "--sasl-secret (sasl.secret)",
            "Secret absent",
            "Nothing was created",
        ],
    )
    .await;
    user.expect_output(
        &format!("create ordrs {bootstrap}"),
        1,
        &["Did you mean orders?", "Add --yes"],
    )
    .await;
    user.expect_output(
        &format!("create --all {bootstrap} --dry-run"),
        1,
        &["Create the first queue"],
    )
    .await;
    user.expect_output(
        &format!("create orders {bootstrap} --dry-run=client -o yaml"),
        0,
        &["groupId: orders"],
    )
    .await;
    assert_eq!(user.shell("kubectl get sgdlq,cgdlq -o name", 0).await, "");

    let mut terminal = user.run_on_terminal(&format!("create orders {bootstrap}"));
    assert_contains(
        &terminal.wait_for("Create 1 queue? [y/N]").await,
        &["orders orders dlq.orders copyRecords, retention 30d"],
    );
    terminal.press("y\n");
    assert_contains(&terminal.wait_for_exit(0).await, &["Ready: 1 of 1."]);
    let live = spec(&user, "sgdlq/orders").await;
    assert_eq!(
        (&live["copyRecords"], &live["groupConfig"]),
        (&json!(true), &Value::Null)
    );
    user.expect_output(
        "create orders",
        0,
        &["already has the queue kr-create/orders"],
    )
    .await;
    user.expect_output(
        "create orders --dead-letter-topic dlq.other",
        1,
        &["with another topic"],
    )
    .await;
    user.shell(
        "kubectl create rolebinding v --clusterrole redrive-previewer --user previewer",
        0,
    )
    .await;
    let as_previewer = || user.run("create refunds --dry-run=server --as previewer", 1);
    until("the role to take effect", as_previewer, |output| {
        output.contains("redrive-admin")
    })
    .await;
    user.run("create refunds --dry-run=server", 0).await;
    user.expect_output(
        "create refunds --read-committed --yes",
        0,
        &["Created 1 queue."],
    )
    .await;
    assert_eq!(
        spec(&user, "sgdlq/refunds").await["groupConfig"]["share.isolation.level"],
        "read_committed"
    );

    let list = user.run("", 0).await;
    assert_contains(&list, &["23 share groups have no queue", "and 3 more"]);
    assert_eq!(user.json("", 0).await["groupsWithoutDLQCount"], GROUPS);
    let create_all = suggested_command(&list, "create --all");
    let for_git = format!(
        "kubectl redrive {create_all} --dry-run -o yaml 2>/dev/null | kubectl create \
         --dry-run=server -o name -f -"
    );
    assert_eq!(user.shell(&for_git, 0).await.lines().count(), GROUPS);
    user.expect_output(
        &format!("{create_all} --yes"),
        0,
        &["Ready: 23 of 23.", "A replay of team-02 would also reach"],
    )
    .await;
    assert_eq!(user.json("", 0).await["groupsWithoutDLQCount"], 0);
    assert_eq!(
        user.shell("kubectl redrive --no-headers 2>/dev/null", 0)
            .await
            .lines()
            .count(),
        GROUPS + 2
    );
    user.expect_output(
        "create --all",
        0,
        &["nothing to create", "Already covered: 24 groups"],
    )
    .await;
}

#[tokio::test]
async fn consumer_group_format_is_detected() {
    let scenario = Scenario::start("kr-detect").await;
    scenario.clients.produce(&scenario.name, 2, 1).await;
    let user = User::in_namespace("kr-detect").await;
    let app = DeadLetterWriter::start(&scenario, 2).await;
    let create = |topic: &str| {
        format!(
            "create kr-detect-app --bootstrap-server {} --yes {topic}",
            scenario.kafka.proxied()
        )
    };
    for (topic, cause) in [
        ("", "Name the topic that it writes"),
        (
            "--dead-letter-topic kr-detect-absent",
            "there is no topic kr-detect-absent",
        ),
        (
            "--dead-letter-topic kr-detect --format connect",
            "it reads kr-detect",
        ),
    ] {
        user.expect_output(&create(topic), 1, &[cause]).await;
    }
    let record = app.spring_record(0, ("Boom", "boom"));
    app.dead_letter(vec![record.clone()]).await;
    user.expect_output(
        &create("--dead-letter-topic kr-detect-app --name named"),
        0,
        &["format Spring", "Ready: 1 of 1."],
    )
    .await;

    scenario
        .clients
        .create_topic("kr-detect-dlt", 1, json!({}))
        .await;
    scenario
        .clients
        .request(
            "produce",
            json!({"topic": "kr-detect-dlt", "records": [record]}),
        )
        .await;
    user.expect_output(
        "create --all --dry-run",
        0,
        &["kr-detect-app kr-detect-app kr-detect-dlt format Spring"],
    )
    .await;
    assert_eq!(
        user.shell("kubectl get sgdlq,cgdlq -o name", 0).await,
        "consumergroupdlq.redrive.dev/named\n"
    );
}

#[tokio::test]
async fn signals_delete_the_temporary_queue() {
    let scenario = Scenario::start("kr-signal").await;
    let user = User::in_namespace("kr-signal").await;
    // Without an operator, the plugin keeps waiting for its query.
    scenario.operator.kill();
    let queues = || user.shell("kubectl get sgdlq -o name", 0);
    for signal in ["INT", "TERM"] {
        let create = format!(
            "create orders --yes --bootstrap-server {}",
            scenario.kafka.proxied()
        );
        let mut terminal =
            user.on_terminal(&format!("echo $$ > pid; exec kubectl redrive {create}"));
        until("the temporary queue", queues, |names| {
            names.contains("redrive-probe-")
        })
        .await;
        user.shell(&format!("kill -{signal} $(cat pid)"), 0).await;
        assert_contains(&terminal.wait_for_exit(1).await, &["Nothing was created."]);
        assert_eq!(queues().await, "");
    }
}
