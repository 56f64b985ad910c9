//! Follows docs/how-to/backup.md with the admission policies for automatic replay.

use crate::compat::queue::{Queue, order};
use crate::plugin::user::{User, assert_contains};
use crate::support::{Cluster, Kafka, Operator, Scenario, accept_except, until};
use redrive::api::QueueKind;
use serde_json::json;

const GUIDE: &str = include_str!("../../docs/how-to/backup.md");

fn commands_under(heading: &str, namespace: &str) -> String {
    let (_, section) = GUIDE
        .split_once(&format!("\n## {heading}\n"))
        .expect("the heading");
    let block = section
        .split("```")
        .nth(1)
        .and_then(|block| block.strip_prefix("console"))
        .expect("a code block");
    Vec::from_iter(block.lines().filter_map(|line| line.strip_prefix("$ ")))
        .join("\n")
        .replace("shop", namespace)
}

/// Starts an operator with the only account that may label automatic replays in the namespace.
async fn start_with_policies(name: &str, kind: QueueKind) -> (Queue, User) {
    let (cluster, kafka) = (Cluster::shared().await, Kafka::shared().await);
    cluster.create_namespace(name).await;
    let user = User::in_namespace(name).await;
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/redrive");
    let install = format!(
        "helm template {name} {chart} -n {name} --set \
         'watchNamespaces={{{name}}},fullnameOverride={name}' -s templates/rbac.yaml -s \
         templates/auto-replay-policies.yaml | kubectl apply -f -"
    );
    user.shell(&install, 0).await;
    let operator = Operator::start_as(cluster, name, name, &["--lease-name", name]).await;
    kafka.clients().create_topic(name, 1, json!({})).await;
    (
        Queue::of(
            Scenario::start_with_operator(kafka, name, 1, operator).await,
            kind,
        ),
        user,
    )
}

async fn fail_one_more(queue: &Queue, kind: QueueKind) {
    let Scenario { name, clients, .. } = &queue.scenario;
    if kind == QueueKind::ShareGroupDLQ {
        let end = clients.request("offsets", json!({"topic": name})).await["0"]["end"].to_string();
        clients
            .change_rules(name, accept_except(&end, "REJECT"))
            .await;
    }
    clients
        .request(
            "produce",
            json!({"topic": name, "records": [order(3, "chf")]}),
        )
        .await;
    if kind == QueueKind::ConsumerGroupDLQ {
        queue.until_committed().await;
        queue
            .dead_letter(queue.source_records().await.pop().as_slice())
            .await;
    }
}

async fn until_replayed(queue: &Queue, expected: &[&str]) {
    let replayed = async || {
        let records = queue
            .source_records()
            .await
            .into_iter()
            .filter(|record| record.header("redrive.replay").is_some());
        records
            .filter_map(|record| record.header("app.id"))
            .collect::<Vec<_>>()
    };
    until("the replayed records", replayed, |ids| {
        ids.len() >= expected.len()
    })
    .await;
    until(
        "the run to end",
        || queue.object(),
        |queue| queue["status"]["autoReplay"]["state"] == "Idle",
    )
    .await;
    assert_eq!(replayed().await, expected);
}

#[tokio::test]
async fn restored_queue_continues_without_resending() {
    for (name, kind) in [
        ("backup-share", QueueKind::ShareGroupDLQ),
        ("backup-group", QueueKind::ConsumerGroupDLQ),
    ] {
        let (queue, user) = start_with_policies(name, kind).await;
        queue.fill(3, 0).await;
        user.run(
            &format!("dismiss {name} --limit 1 --reason obsolete --yes"),
            0,
        )
        .await;
        let causes = if kind.is_default() {
            json!({"causes": ["Rejected"]})
        } else {
            json!({})
        };
        queue
            .patch(json!({"autoReplay": {"delay": "1s", "selection": causes}}))
            .await;
        until_replayed(&queue, &["id-1", "id-2"]).await;

        user.shell(&commands_under("Back up", name), 0).await;
        user.shell(
            "kubectl get dlqreplays -l redrive.dev/auto-replay-run -o yaml > runs.yaml",
            0,
        )
        .await;
        user.shell(
            "kubectl delete dlqreplays,sharegroupdlqs,consumergroupdlqs --all",
            0,
        )
        .await;
        fail_one_more(&queue, kind).await;

        user.shell(&commands_under("Restore", name), 0).await;
        assert_contains(
            &user.shell("kubectl create -f runs.yaml", 1).await,
            &["only the operator", "from a restore"],
        );
        until_replayed(&queue, &["id-1", "id-2", "id-3"]).await;
        user.expect_output(&format!("log {name}"), 0, &["1 dismissed"])
            .await;
    }
}
