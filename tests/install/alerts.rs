//! Metrics and alerts, with a real Prometheus.

mod prometheus;

use crate::queue::World;
use crate::support::{Cluster, Story, accept, reject};
pub use prometheus::Prometheus;
use prometheus::promtool;
use serde_json::{Value, json};
use tempfile::TempDir;

const MANUAL: &str = include_str!("../../docs/monitoring.md");

/// The one object that the chart makes for monitoring with these values.
async fn render(values: &str) -> Result<Value, String> {
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/redrive");
    let arguments = ["template", "dead", chart, "-n", "default", "-s", "templates/monitoring.yaml", "--set", values];
    Ok(serde_saphyr::from_str(&Cluster::shared().await.helm(&arguments).await?).expect("one object"))
}

/// The chart's alerts as `rules.json` in a folder.
pub async fn rule_file(values: &str) -> TempDir {
    let (folder, rule) = (tempfile::tempdir().expect("a folder"), render(values).await.expect("a PrometheusRule"));
    std::fs::write(folder.path().join("rules.json"), rule["spec"].to_string()).expect("the rules");
    folder
}

async fn alerts(values: &str) -> Vec<Value> {
    list(&render(values).await.expect("a PrometheusRule")["spec"]["groups"][0]["rules"]).to_vec()
}

/// Of all panels, with the variables as Grafana fills them in for "All".
async fn grafana_queries() -> Vec<String> {
    let map = render("grafanaDashboard.enabled=true").await.expect("a ConfigMap");
    assert_eq!(map["metadata"]["labels"]["grafana_dashboard"], "1");
    let dashboard: Value = serde_json::from_str(text(&map["data"]["redrive.json"])).expect("JSON");
    let targets = list(&dashboard["panels"]).iter().flat_map(|panel| list(&panel["targets"]));
    let fill =
        |query: &str| query.replace("$namespace", ".*").replace("$queue", ".*").replace("$__rate_interval", "1m");
    targets.map(|target| fill(text(&target["expr"]))).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().expect("a list")
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

fn metrics_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').filter(|word| word.starts_with("redrive_"))
}

#[tokio::test]
async fn each_trouble_fires_its_alert_and_an_ordinary_hour_none() {
    let folder = rule_file("prometheusRule.enabled=true").await;
    std::fs::write(folder.path().join("test.yaml"), include_str!("alerts/rules.test.yaml")).expect("the cases");
    for arguments in [["check", "rules", "rules.json"], ["test", "rules", "test.yaml"]] {
        promtool(folder.path(), &arguments).await.unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[tokio::test]
async fn each_alert_has_its_runbook_and_can_be_labelled_or_left_out() {
    let all = alerts("prometheusRule.enabled=true,prometheusRule.alertLabels.team=shop").await;
    for alert in &all {
        let name = text(&alert["alert"]);
        assert!(MANUAL.contains(&format!("\n### {name}\n")), "{name}");
        assert!(
            text(&alert["annotations"]["runbook_url"]).ends_with(&format!("monitoring.md#{}", name.to_lowercase()))
        );
        assert!(alert["labels"]["team"] == "shop" && alert["labels"]["severity"].is_string(), "{alert}");
    }
    let without = |name| format!("prometheusRule.enabled=true,prometheusRule.disabled={{{name}}}");
    assert_eq!(alerts(&without("RedriveNoLeader")).await.len(), all.len() - 1);
    assert!(render(&without("NoLeader")).await.is_err_and(|told| told.contains("there is no alert NoLeader")));
}

#[tokio::test]
async fn prometheus_follows_an_incident_from_its_alerts_to_its_end() {
    let (name, values) = ("alerts", "prometheusRule.enabled=true,prometheusRule.openForSeconds=1");
    let story = Story::with_dead_letters(name, 4).await;
    let world = World { client: Cluster::shared().await.client().await, namespace: name.into() };
    let prometheus = Prometheus::start(&story.operator, rule_file(values).await);
    prometheus.finds(r#"redrive_open_messages{namespace="alerts",name="alerts"} == 4"#).await;
    world.apply("misnamed", &story.kafka.direct(), json!({"topic": {"name": "failures"}})).await;
    story.clients.start_share_consumer("alerts-broken", name, name, reject()).await;
    story.create_replay("early", json!({"action": "Replay", "selection": {"limit": 1}})).await;
    assert_eq!(story.finished("early").await.0, "MessagesReturned");
    for (alert, queue) in [("DeadLettersWaiting", name), ("ReplayFailed", name), ("DeadLettersLost", "misnamed")] {
        prometheus.finds(&format!(r#"ALERTS{{alertname="Redrive{alert}",namespace="alerts",name="{queue}"}}"#)).await;
    }
    for query in grafana_queries().await {
        prometheus.finds(&query).await;
    }
    let served = story.operator.get("/metrics").await.expect("its figures");
    let rules = json!(alerts(values).await).to_string();
    assert_eq!(metrics_in(&rules).find(|metric| !metrics_in(&served).any(|known| known == *metric)), None);
    assert_eq!(metrics_in(&served).find(|metric| !MANUAL.contains(metric)), None);

    world.objects().delete("misnamed", &Default::default()).await.expect("it can be deleted");
    story.clients.change_rules("alerts-broken", accept()).await;
    story.create_replay("rest", json!({"action": "Replay"})).await;
    assert_eq!(story.finished("rest").await.0, "AllSettled");
    prometheus.finds("redrive_open_messages == 0 and redrive_backlog_messages == 5 unless on () ALERTS").await;
}
