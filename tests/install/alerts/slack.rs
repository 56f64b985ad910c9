//! Follows an alert from the operator to Slack, through a Prometheus that overwrites `namespace`
//! and an Alertmanager with the documented configuration.

use super::{Prometheus, documented_config, rule_file};
use crate::support::{Scenario, free_port, tool, until};
use axum::routing::post;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use tokio::process::Command;

/// Debian's build reads its templates from a fixed path, so it gets a mount namespace.
const ALERTMANAGER: &str = r#"usr=$(dirname "$(realpath "$1")")/..
    if [ ! -e /usr/share/prometheus/alertmanager ]; then mount --bind "$usr/share" /usr/share; fi
    exec "$usr/bin/prometheus-alertmanager" --web.listen-address "127.0.0.1:$2" \
      --config.file alertmanager.yml --storage.path data --cluster.listen-address= --log.level error"#;

async fn start_slack() -> (u16, Arc<Mutex<Vec<Value>>>) {
    let (port, posts) = (free_port(), Arc::new(Mutex::new(Vec::new())));
    let received = posts.clone();
    let receive = async move |body: String| {
        received.lock().unwrap().push(body.parse().expect("JSON"));
        "ok"
    };
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await;
    let router = axum::Router::new().route("/", post(receive));
    tokio::spawn(axum::serve(listener.expect("the port"), router).into_future());
    (port, posts)
}

#[tokio::test]
async fn alert_reaches_its_team_although_prometheus_overwrites_the_namespace() {
    let (team, other) = ("alerts-shop", "alerts-staging");
    let (shop, staging) =
        tokio::join!(Scenario::with_dead_letters(team, 2), Scenario::start(other));
    // The other namespace has a queue of the same name, without dead letters.
    let spec = serde_json::json!({"kafka": {"bootstrapServers": staging.kafka.direct()}, "groupId": other});
    staging
        .apply::<redrive::api::ShareGroupDLQ>(team, spec)
        .await;

    let (slack, posts) = start_slack().await;
    let folder = tempfile::tempdir().expect("a temporary directory");
    let webhook = folder.path().join("webhook");
    std::fs::write(&webhook, format!("http://127.0.0.1:{slack}/")).expect("the URL is saved");
    let config = documented_config()
        .replace(
            "/etc/alertmanager/secrets/slack/url",
            &webhook.to_string_lossy(),
        )
        .replace("route:\n", "route:\n  group_wait: 1s\n")
        .replace(r#""shop""#, &format!(r#""{team}""#));
    std::fs::write(folder.path().join("alertmanager.yml"), config).expect("the config is saved");
    let port = free_port();
    let _alertmanager = Command::new("unshare")
        .args([
            "--map-root-user",
            "--mount",
            "sh",
            "-ec",
            ALERTMANAGER,
            "sh",
        ])
        .args([
            tool("amtool").to_string_lossy().into_owned(),
            port.to_string(),
        ])
        .current_dir(folder.path())
        .kill_on_drop(true)
        .spawn()
        .expect("unshare");

    let rules = rule_file("prometheusRule.enabled=true,prometheusRule.openForSeconds=1").await;
    let file = rules.path().join("rules.json");
    let text = std::fs::read_to_string(&file).expect("the rules");
    std::fs::write(file, text.replace(r#""for":"5m""#, r#""for":"0s""#)).expect("the rules");
    let operators = [shop.operator.port, staging.operator.port];
    let prometheus = Prometheus::overwriting(&operators, rules, port);
    prometheus
        .finds(r#"count(redrive_queue_info{namespace="redrive-system"}) == 2"#)
        .await;

    let command = format!("kubectl redrive show {team} -n {team}");
    let is_alert = |post: &Value| post.to_string().contains(&command);
    let received = async || posts.lock().unwrap().clone();
    let posts = until("a message", received, |all| all.iter().any(is_alert)).await;
    let post = posts.into_iter().find(is_alert).expect("the message");
    assert_eq!(post["channel"], "#shop-alerts");
    // Routes that match `namespace` work too.
    prometheus
        .finds(&format!(r#"ALERTS{{namespace="{team}",name="{team}"}}"#))
        .await;
}
