//! Metrics and alerts, with a real Prometheus.

mod slack;

use crate::queue::{KafkaAdmin, World};
use crate::support::prometheus::{Prometheus, promtool, render, rule_file};
use crate::support::{
    Cluster, Kafka, KafkaOptions, Scenario, accept, cache, free_port, reject, tool,
};
use serde_json::{Value, json};

const MONITORING_DOC: &str = include_str!("../../docs/monitoring.md");

async fn alerts(values: &str) -> Vec<Value> {
    list(&render(values).await.expect("a PrometheusRule")["spec"]["groups"][0]["rules"]).to_vec()
}

/// Returns the queries of all panels, with the variables substituted as Grafana does for "All".
async fn grafana_queries(values: &str) -> Vec<String> {
    let config_map = render(&format!("grafanaDashboard.enabled=true,{values}"))
        .await
        .expect("a ConfigMap");
    assert_eq!(config_map["metadata"]["labels"]["grafana_dashboard"], "1");
    let dashboard: Value =
        serde_json::from_str(text(&config_map["data"]["redrive.json"])).expect("JSON");
    let targets = list(&dashboard["panels"])
        .iter()
        .flat_map(|panel| list(&panel["targets"]));
    let substitute = |query: &str| {
        query
            .replace("$namespace", ".*")
            .replace("$queue", ".*")
            .replace("$__rate_interval", "1m")
    };
    targets
        .map(|target| substitute(text(&target["expr"])))
        .collect()
}

fn documented_config() -> String {
    let (_, block) = MONITORING_DOC.split_once("```yaml\nroute:").unwrap();
    format!("route:{}", block.split_once("```").unwrap().0)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("an array")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn metrics_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric() && character != '_')
        .filter(|word| word.starts_with("redrive_"))
}

#[tokio::test]
async fn alert_rules_pass_promtool_tests() {
    let folder = rule_file(
        "prometheusRule.enabled=true,prometheusRule.runbookUrl=runbook,brokerMetrics.enabled=true",
    )
    .await;
    std::fs::write(
        folder.path().join("test.yaml"),
        include_str!("alerts/rules.test.yaml"),
    )
    .expect("write the test cases");
    for arguments in [
        ["check", "rules", "rules.json"],
        ["test", "rules", "test.yaml"],
    ] {
        promtool(folder.path(), &arguments)
            .await
            .unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[tokio::test]
async fn alerts_have_runbooks_and_are_configurable() {
    let all = "prometheusRule.enabled=true,brokerMetrics.enabled=true";
    let all_alerts = alerts(&format!(
        "{all},prometheusRule.alertLabels.team=shop,prometheusRule.runbookUrl=monitoring.md"
    ))
    .await;
    for alert in &all_alerts {
        let name = text(&alert["alert"]);
        assert!(
            MONITORING_DOC.contains(&format!("\n### {name}\n")),
            "{name}"
        );
        assert!(
            text(&alert["annotations"]["runbook_url"])
                .ends_with(&format!("monitoring.md#{}", name.to_lowercase()))
        );
        assert!(
            alert["labels"]["team"] == "shop" && alert["labels"]["severity"].is_string(),
            "{alert}"
        );
    }
    let without = |name| format!("{all},prometheusRule.disabled={{{name}}}");
    assert_eq!(
        alerts(&without("RedriveNoLeader")).await.len(),
        all_alerts.len() - 1
    );
    assert!(
        render(&without("NoLeader"))
            .await
            .is_err_and(|error| error.contains("there is no alert NoLeader"))
    );
}

#[tokio::test]
async fn documented_route_pages_a_team_only_for_its_critical_alerts() {
    let config = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&config, documented_config()).unwrap();

    for alert in alerts("prometheusRule.enabled=true,brokerMetrics.enabled=true").await {
        let (name, severity) = (text(&alert["alert"]), text(&alert["labels"]["severity"]));
        let should_page = MONITORING_DOC.contains(&format!("\n| [{name}]"));
        for (namespace, team) in [("shop", "shop"), ("redrive-system", "platform")] {
            let output = std::process::Command::new(tool("amtool"))
                .args(["config", "routes", "test", "--config.file"])
                .arg(config.path())
                .args([
                    format!("alertname={name}"),
                    format!("severity={severity}"),
                    format!("queue_namespace={namespace}"),
                ])
                .output()
                .unwrap();
            let channel = if should_page { "pager" } else { "tickets" };
            assert_eq!(
                output.stdout,
                format!("{team}-{channel}\n").as_bytes(),
                "{name}: {output:?}"
            );
        }
    }
}

#[tokio::test]
async fn alerts_fire_and_clear_during_an_incident() {
    let name = "alerts";
    let values = "prometheusRule.enabled=true,prometheusRule.openForSeconds=1";
    let scenario = Scenario::with_dead_letters(name, 4).await;
    let world = World {
        client: Cluster::shared().await.client().await,
        namespace: name.into(),
    };
    let prometheus = Prometheus::start(&scenario.operator, rule_file(values).await);
    prometheus
        .finds(r#"redrive_open_messages{namespace="alerts",name="alerts"} == 4"#)
        .await;
    world
        .apply(
            "misnamed",
            &scenario.kafka.direct(),
            json!({"topic": {"name": "failures"}}),
        )
        .await;
    scenario
        .clients
        .start_share_consumer("alerts-broken", name, name, reject())
        .await;
    scenario
        .create_replay(
            "early",
            json!({"action": "Replay", "selection": {"limit": 1}}),
        )
        .await;
    assert_eq!(scenario.until_finished("early").await.0, "MessagesReturned");
    for (alert, queue) in [
        ("DeadLettersWaiting", name),
        ("ReplayFailed", name),
        ("DeadLettersLost", "misnamed"),
    ] {
        prometheus
            .finds(&format!(
                r#"ALERTS{{alertname="Redrive{alert}",namespace="alerts",name="{queue}"}}"#
            ))
            .await;
    }
    scenario
        .clients
        .change_rules("alerts-broken", accept())
        .await;
    scenario.clients.produce(name, 100, 2).await;
    for query in grafana_queries("brokerMetrics.enabled=false").await {
        prometheus.finds(&query).await;
    }
    let exported = scenario
        .operator
        .get("/metrics")
        .await
        .expect("GET /metrics");
    let rules = json!(alerts(values).await).to_string();
    for metric in metrics_in(&rules) {
        assert!(
            metrics_in(&exported).any(|name| name == metric),
            "an alert uses {metric}, which is not exported"
        );
    }
    for metric in metrics_in(&exported) {
        assert!(
            MONITORING_DOC.contains(metric),
            "{metric} is not documented"
        );
    }

    world
        .objects()
        .delete("misnamed", &Default::default())
        .await
        .expect("delete the ShareGroupDLQ");
    scenario
        .create_replay("rest", json!({"action": "Replay"}))
        .await;
    assert_eq!(scenario.until_finished("rest").await.0, "AllSettled");
    prometheus
        .finds("redrive_open_messages == 0 and redrive_backlog_messages == 5 unless on () ALERTS")
        .await;
}

#[tokio::test]
async fn failed_write_of_a_real_broker_alerts() {
    // JMX quotes a name with a colon.
    let (name, group) = ("alerts-broker", "eu:orders.v2");
    let exporter = free_port();
    // Reading all of a broker's MBeans can take longer than the test's scrape interval.
    let config = tempfile::NamedTempFile::new().expect("a temporary file");
    let rules = include_str!("../../charts/redrive/files/monitoring/jmx-exporter.yaml");
    let only = "includeObjectNames: ['kafka.server:type=ShareGroupMetrics,*']";
    std::fs::write(&config, format!("{only}\n{rules}")).expect("write the exporter's config");
    let rules = config.path().display();
    let agent = format!(
        "-javaagent:{}=127.0.0.1:{exporter}:{rules}",
        cache("tools/jmx-exporter.jar").display()
    );
    let defaults = KafkaOptions::default();
    let jvm = [defaults.jvm, &[agent.leak()]].concat().leak();
    let scenario = Scenario::start_on(
        Kafka::dedicated(KafkaOptions { jvm, ..defaults }).await,
        name,
    )
    .await;
    let spec = json!({"groupId": group, "topic": {"name": "dlq.alerts-broker"}});
    scenario.apply_dlq(spec).await;
    scenario.until_dlq("Ready", "True").await;
    let values = r#"brokerMetrics.enabled=true,brokerMetrics.selector=job="redrive""#;
    let rules = rule_file(&format!("prometheusRule.enabled=true,{values}")).await;
    let prometheus = Prometheus::scraping(&[scenario.operator.port, exporter], rules);
    scenario.clients.produce(name, 2, 1).await;
    scenario
        .clients
        .start_share_consumer(name, group, name, reject())
        .await;
    prometheus
        .finds("kafka_share_dlq_records_total == 2 unless on () ALERTS")
        .await;

    scenario
        .apply_dlq(
            json!({"groupId": group, "topic": {"name": "dlq.alerts-broker"}, "suspend": true}),
        )
        .await;
    scenario.until_dlq("Suspended", "True").await;
    scenario
        .clients
        .configure(
            "TOPIC",
            "dlq.alerts-broker",
            "max.message.bytes",
            Some("100"),
        )
        .await;
    scenario.clients.produce(name, 1, 1).await;
    prometheus
        .finds(&format!(
            r#"ALERTS{{alertname="RedriveBrokerWritesFailing",namespace="{name}",name="{name}"}}"#
        ))
        .await;
    let panels: Vec<_> = grafana_queries(values)
        .await
        .into_iter()
        .filter(|query| query.contains("kafka_"))
        .collect();
    assert_eq!(panels.len(), 2);
    for query in panels {
        prometheus.finds(&query).await;
    }
}
