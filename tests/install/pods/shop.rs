//! A sample application for the installed operator. Its namespace, topic and share group have the
//! same name.

use crate::support::{
    Clients, Cluster, Kafka, KafkaOptions, accept, dead_letter_headers, message, reason, reject,
    until,
};
use kube::Api;
use kube::api::Patch;
use redrive::api::{DLQReplay, DLQReplayStatus};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

/// The broker listens on the first node's address, which pods can reach.
pub const BROKER: &str = "10.200.0.1:9092";
/// At one message per second, a replay of this many outlasts any disruption in a test.
const MESSAGES: usize = 600;

static KAFKA: OnceCell<Kafka> = OnceCell::const_new();

pub struct Shop {
    name: &'static str,
    cluster: Cluster,
    clients: Clients,
    replays: Api<DLQReplay>,
}

pub async fn clients() -> Clients {
    let properties = format!(
        "listeners=DIRECT://{BROKER},CONTROLLER://127.0.0.1:9093\nadvertised.listeners=DIRECT://\
         {BROKER}\ncontroller.quorum.voters=1@127.0.0.1:9093\nbroker.session.timeout.ms=60000\n"
    );
    KAFKA
        .get_or_init(|| {
            Kafka::start(KafkaOptions {
                properties,
                ..KafkaOptions::default()
            })
        })
        .await;
    Clients::new(BROKER)
}

impl Shop {
    /// Dead-letters every message, then switches the consumer to accepting.
    pub async fn with_dead_letters(name: &'static str) -> Self {
        let cluster = Cluster::with_nodes();
        cluster.create_namespace(name).await;
        let replays = Api::namespaced(cluster.client().await, name);
        let shop = Self {
            name,
            cluster,
            clients: clients().await,
            replays,
        };
        shop.clients.create_topic(name, 2, json!({})).await;
        shop.create_queue().await;
        shop.clients.produce(name, MESSAGES, 2).await;
        shop.clients
            .start_share_consumer(name, name, name, reject())
            .await;
        let count = async || {
            shop.clients
                .read(&format!("dlq.{name}"), "read_uncommitted")
                .await
                .len()
        };
        until("the dead letters", count, |count| *count >= MESSAGES).await;
        shop.clients.change_rules(name, accept()).await;
        shop
    }

    async fn create_queue(&self) {
        let spec = json!({
            "kafka": {"bootstrapServers": BROKER}, "groupId": self.name, "topic": {"create": "Always"},
            "groupConfig": {"share.auto.offset.reset": "earliest"},
        });
        self.create("ShareGroupDLQ", self.name, spec).await;
        let wait = [
            "-n",
            self.name,
            "wait",
            "sharegroupdlq",
            self.name,
            "--for=condition=Ready",
            "--timeout=120s",
        ];
        self.cluster
            .kubectl(&wait)
            .await
            .expect("the queue becomes ready");
    }

    async fn create(&self, kind: &str, name: &str, spec: Value) {
        let object = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        let create = ["-n", self.name, "create", "-f", "-"];
        self.cluster
            .kubectl_with_stdin(&create, &object.to_string())
            .await
            .expect("the object is accepted");
    }

    pub async fn create_replay(&self, name: &str, mut spec: Value) {
        spec["dlqRef"] = json!({"name": self.name});
        self.create("DLQReplay", name, spec).await;
    }

    pub async fn start_replay(&self, on_interruption: &str) {
        let spec =
            json!({"action": "Replay", "messagesPerSecond": 1, "onInterruption": on_interruption});
        self.create_replay("first", spec).await;
        let has_started = |status: &DLQReplayStatus| {
            status
                .progress
                .as_ref()
                .is_some_and(|progress| progress.sent > 1)
        };
        self.until("first", "its first messages", has_started).await;
    }

    /// Creates a preview, and returns the `kubectl patch` command that its status suggests for
    /// starting it.
    pub async fn preview(&self) -> String {
        self.create_replay(
            "first",
            json!({"messagesPerSecond": 1, "selection": {"causes": ["Rejected"]}}),
        )
        .await;
        let message = message(
            &self
                .until("first", "a preview", |status| {
                    reason(status) == "AwaitingReplay"
                })
                .await,
        );
        message[message.rfind("kubectl -n ").expect("a command")..].into()
    }

    pub async fn pause(&self) {
        self.patch(json!({"suspend": true})).await;
        self.until("first", "a pause", |status| reason(status) == "Suspended")
            .await;
    }

    async fn patch(&self, spec: Value) -> DLQReplayStatus {
        let patch = Patch::Merge(json!({"spec": spec}));
        let replay = self
            .replays
            .patch("first", &Default::default(), &patch)
            .await;
        replay
            .expect("the patch is accepted")
            .status
            .expect("a status")
    }

    async fn until(
        &self,
        replay: &str,
        description: &str,
        condition: impl Fn(&DLQReplayStatus) -> bool,
    ) -> DLQReplayStatus {
        until(
            description,
            async || {
                self.replays
                    .get(replay)
                    .await
                    .expect("the replay")
                    .status
                    .unwrap_or_default()
            },
            condition,
        )
        .await
    }

    pub async fn finished(&self, replay: &str) -> DLQReplayStatus {
        self.until(replay, "the end of the replay", |status| {
            status.completion_time.is_some()
        })
        .await
    }

    /// Finishes the first replay at full speed. The replay must not have finished before this call.
    pub async fn assert_completes(&self) {
        let status = self.run_to_completion().await;
        assert_eq!(
            reason(&status),
            "AllSettled",
            "{}: {}",
            self.name,
            message(&status)
        );
    }

    /// Finishes the first replay after a crash. If the crash left messages uncertain, the replay
    /// must report `Unsettled`.
    pub async fn assert_completes_after_crash(&self) {
        let status = self.run_to_completion().await;
        let expected = if status.uncertain.is_empty() {
            "AllSettled"
        } else {
            "Unsettled"
        };
        assert_eq!(reason(&status), expected, "{}", message(&status));
    }

    async fn run_to_completion(&self) -> DLQReplayStatus {
        let before = self
            .patch(json!({"suspend": false, "messagesPerSecond": 1000}))
            .await;
        assert!(
            before.completion_time.is_none(),
            "{} has ended: {}",
            self.name,
            message(&before)
        );
        let status = self.finished("first").await;
        println!("{}: {}", self.name, message(&status));
        self.assert_replayed_once().await;
        status
    }

    /// Asserts that the statuses list every message as sent or uncertain, that each sent one was
    /// replayed once, and each uncertain one at most once.
    pub async fn assert_replayed_once(&self) {
        let ids = self.replayed_headers("read_uncommitted", "app.id").await;
        let mut expected: Vec<_> = (0..MESSAGES).map(|number| format!("id-{number}")).collect();
        expected.sort();
        expected.retain(|id| ids.binary_search(id).is_ok());
        assert_eq!(ids, expected);

        let replays = self
            .replays
            .list(&Default::default())
            .await
            .expect("the replays");
        let (mut sent, mut uncertain) = (Vec::new(), Vec::new());
        for status in replays.into_iter().filter_map(|replay| replay.status) {
            sent.extend(status.sent);
            uncertain.extend(status.uncertain);
        }
        let topic = format!("dlq.{}", self.name);
        let sent = dead_letter_headers(&topic, &[&sent]);
        let uncertain = dead_letter_headers(&topic, &[&uncertain]);
        assert_eq!(sent.len() + uncertain.len(), MESSAGES);

        let mut received = self
            .replayed_headers("read_committed", "redrive.dead_letter")
            .await;
        assert_eq!(received.len(), ids.len(), "no record was aborted");
        received.retain(|dead_letter| !uncertain.contains(dead_letter));
        assert_eq!(received, sent);
    }

    /// Returns the value of `header` in each replayed record, sorted.
    async fn replayed_headers(&self, isolation: &str, header: &str) -> Vec<String> {
        let records = self.clients.read(self.name, isolation).await;
        let replayed = records
            .iter()
            .filter(|record| record.header("redrive.replay").is_some());
        let mut headers: Vec<_> = replayed
            .map(|record| record.header(header).expect("the header"))
            .collect();
        headers.sort();
        headers
    }
}
