//! The dashboard in a real browser. Each flow is a script in `tests/dashboard/`, which starts the plugin and Chromium. It
//! asks this side, one line of JSON at a time, for what it needs of Kafka, the cluster and the operator.

use crate::support::{Cluster, Kafka, Operator, Story, accept, cache, free, tool, until};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

#[tokio::test]
async fn an_incident_is_solved_in_the_browser_by_keyboard_alone() {
    Stage::installed("checkout").await.play("incident").await;
}

#[tokio::test]
async fn ticked_messages_are_dismissed_and_the_activity_keeps_it() {
    Stage::installed("dashboard-dismissal").await.play("dismissal").await;
}

#[tokio::test]
async fn a_shared_dashboard_acts_with_each_users_rights_and_shows_messages_as_text() {
    Stage::installed("dashboard-shared").await.play("shared").await;
}

#[tokio::test]
async fn pages_stay_small_and_true_with_a_thousand_queues_and_refuse_other_sites() {
    Stage::on(&Cluster::with_crds().await).play("large").await;
}

pub struct Stage<'c> {
    cluster: &'c Cluster,
    story: Option<Story>,
}

impl<'c> Stage<'c> {
    pub fn on(cluster: &'c Cluster) -> Self {
        Self { cluster, story: None }
    }

    /// The chart with its policies and roles, an operator with the chart's rights, and an empty queue.
    async fn installed(name: &str) -> Self {
        let (cluster, kafka) = tokio::join!(Cluster::shared(), Kafka::shared());
        cluster.namespace(name).await;
        let values = format!(
            "image.repository=redrive,crds.install=false,watchNamespaces={{{name}}},\
             dashboard.enabled=true,dashboard.hosts={{redrive.localhost}},dashboard.clusterName=staging"
        );
        let chart = format!("{ROOT}/charts/redrive");
        cluster.helm(&["install", name, &chart, "-n", name, "--set", &values]).await.expect("it is installed");
        kafka.clients().create_topic(name, 1, json!({})).await;
        let story = Story::begin_with_operator(kafka, name, 1, operator(cluster, name).await).await;
        story.apply_dlq(json!({"groupConfig": {"share.delivery.count.limit": "2"}})).await;
        story.until_dlq("Ready", "True").await;
        Self { cluster, story: Some(story) }
    }

    pub async fn play(mut self, flow: &str) {
        let mut node = Command::new(tool("node"));
        node.arg(format!("{ROOT}/tests/dashboard/{flow}.js")).env("NODE_PATH", cache("tools/node_modules"));
        node.env("TOOLS", cache("tools/bin"));
        let built = Path::new(env!("CARGO_BIN_EXE_redrive")).with_file_name("kubectl-redrive");
        // `make bench` measures the program that is shipped.
        node.env("PLUGIN", std::env::var_os("REDRIVE_PLUGIN").unwrap_or(built.into()));
        let mut node = node.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("node is installed");
        let mut answers = node.stdin.take().expect("it is piped");
        let mut questions = BufReader::new(node.stdout.take().expect("it is piped")).lines();
        while let Some(line) = questions.next_line().await.expect("a line") {
            let (verb, words): (String, Vec<String>) = serde_json::from_str(&line).expect("a verb and its words");
            let answer = self.answer(&verb, &words.iter().map(String::as_str).collect::<Vec<_>>()).await;
            answers.write_all(format!("{answer}\n").as_bytes()).await.expect("the flow listens");
        }
        assert!(node.wait().await.expect("it ends").success(), "the flow {flow} failed; see its output above");
    }

    async fn answer(&mut self, verb: &str, words: &[&str]) -> Value {
        let cluster = self.cluster;
        match (verb, words, &mut self.story) {
            ("port", [], _) => json!(free()),
            ("print", [line], _) => json!(println!("{line}")),
            ("time", [path], _) => json!(answer_millis(cluster, path).await),
            ("kubeconfig", [], _) => json!(cluster.kubeconfig_by_way_of(cluster.port())),
            ("kubectl", [input, words @ ..], _) => json!(cluster.kubectl_with(words, input).await.expect("kubectl")),
            ("kafka", [verb, what], Some(story)) => story.clients.ask(verb, what.parse().expect("JSON")).await,
            ("consume", [rules], Some(story)) => json!(story.start_consumer(rules.parse().expect("JSON")).await),
            ("rules", [rules], Some(story)) => {
                json!(story.clients.change_rules(&story.name, rules.parse().expect("JSON")).await)
            }
            ("other reader", [group], Some(story)) => {
                json!(story.clients.start_share_consumer(group, group, &story.name, accept()).await)
            }
            ("stop reader", [group], Some(story)) => json!(story.clients.stop_share_consumer(group).await),
            ("replayed", [topic, replay], Some(story)) => {
                json!(story.replayed(topic, replay, "read_uncommitted").await)
            }
            ("stop operator", [], Some(story)) => {
                story.operator.terminate();
                json!(story.operator.ended().await)
            }
            ("cut off", [replay, spec], Some(story)) => {
                json!(story.cut_off_first_slice(replay, spec.parse().expect("JSON")).await)
            }
            ("start operator", [], Some(story)) => {
                story.operator = operator(cluster, &story.namespace).await;
                json!(until("a leader", || story.operator.leads(), |leads| *leads).await)
            }
            _ => panic!("{verb}: {}", words.join("\n")),
        }
    }
}

/// Over a connection that is open already, as the dashboard's is.
async fn answer_millis(cluster: &Cluster, path: &str) -> f64 {
    let client = cluster.client().await;
    client.apiserver_version().await.expect("a connection");
    let request = kube::core::Request::new(path).list(&Default::default()).expect("a request");
    let began = std::time::Instant::now();
    client.request_text(request).await.expect("an answer");
    began.elapsed().as_secs_f64() * 1000.0
}

async fn operator(cluster: &Cluster, namespace: &str) -> Operator {
    let account = format!("{namespace}-redrive");
    Operator::start_as(cluster, namespace, &account, &["--lease-name", &account]).await
}
