//! A service whose traffic and failures never stop, with a queue that replays automatically.
//!
//! An order's IBAN decides whether it fails, and every order fails while the service's file
//! `outage` exists. Each member appends its deliveries to a log of its own, from which [`Recovery`]
//! is computed.

mod librdkafka;
mod recovery;
mod traffic;
mod worker;

pub use recovery::{Delivery, FailedOrder, Recovery, now_millis};
pub use traffic::Load;

use super::apply::{Objects, merge_patch};
use super::frameworks::JavaApplication;
use super::{Scenario, until};
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, CustomResourceExt};
use redrive_api::{ConsumerGroupDLQ, DlqRef, QueueKind, ShareGroupDLQ};
use serde_json::{Value, json};
use std::any::Any;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use traffic::Traffic;

const PARTITIONS: i32 = 6;
const MEMBERS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    Share,
    Spring,
    Librdkafka,
}

impl ClientKind {
    fn queue_kind(self) -> QueueKind {
        if self == Self::Share {
            QueueKind::ShareGroupDLQ
        } else {
            QueueKind::ConsumerGroupDLQ
        }
    }

    fn resource(self) -> ApiResource {
        if self == Self::Share {
            ShareGroupDLQ::api_resource()
        } else {
            ConsumerGroupDLQ::api_resource()
        }
    }
}

/// A running service, which stops when dropped.
pub struct Service {
    /// The name of the source topic, the group and the queue.
    pub name: String,
    kind: ClientKind,
    capacity: Option<u32>,
    bootstrap: String,
    folder: PathBuf,
    queues: Api<DynamicObject>,
    traffic: Traffic,
    /// The running members, oldest first. Each leaves the group when dropped.
    members: VecDeque<Box<dyn Any>>,
    /// The logs of all members, including those that have left.
    logs: Vec<PathBuf>,
}

impl Service {
    /// Waits until the queue is ready and every member has received a record. The logs are written
    /// below `folder`. Each service of a scenario needs its own `seed`.
    pub async fn start(
        scenario: &Scenario,
        kind: ClientKind,
        seed: u64,
        load: Load,
        policy: &Value,
        folder: &Path,
    ) -> Self {
        let name = format!("{}-{kind:?}-{seed}", scenario.name).to_lowercase();
        let folder = folder.join(&name);
        std::fs::create_dir(&folder).expect("the service's folder");
        scenario
            .clients
            .create_topic(&name, PARTITIONS, json!({}))
            .await;

        let bootstrap = scenario.kafka.direct();
        let traffic = Traffic::start(&bootstrap, &name, load, seed);
        let queues = Api::namespaced_with(
            scenario.dlqs().into_client(),
            &scenario.namespace,
            &kind.resource(),
        );
        let mut service = Self {
            name,
            kind,
            capacity: load.capacity,
            bootstrap,
            folder,
            queues,
            traffic,
            members: VecDeque::new(),
            logs: Vec::new(),
        };
        service.declare_queue(scenario, policy).await;

        // A share group reads its configuration when it starts, whereas a consumer group's queue
        // needs the group.
        if kind == ClientKind::Share {
            service.until_ready().await;
        }
        for _ in 0..MEMBERS {
            service.add_member();
        }
        service.until_members_receive().await;
        service.until_ready().await;
        std::fs::write(service.folder.join("started"), "").expect("the downstream starts");
        service.traffic.start_failures();
        service
    }

    pub fn dead_letter_topic(&self) -> String {
        if self.kind == ClientKind::Share {
            format!("dlq.{}", self.name)
        } else {
            format!("{}-dlt", self.name)
        }
    }

    pub fn dlq_ref(&self) -> DlqRef {
        DlqRef {
            kind: self.kind.queue_kind(),
            name: self.name.clone(),
        }
    }

    async fn declare_queue(&self, scenario: &Scenario, policy: &Value) {
        let client = scenario.dlqs().into_client();
        let queues = if self.kind == ClientKind::Share {
            Objects::new::<ShareGroupDLQ>(client, &scenario.namespace)
        } else {
            scenario
                .clients
                .create_topic(&self.dead_letter_topic(), PARTITIONS, json!({}))
                .await;
            Objects::new::<ConsumerGroupDLQ>(client, &scenario.namespace)
        };

        let common = json!({
            "kafka": {"bootstrapServers": scenario.kafka.proxied()},
            "groupId": self.name,
            "topic": {"name": self.dead_letter_topic()},
            "autoReplay": policy,
        });
        let specific = match self.kind {
            ClientKind::Share => {
                json!({"topic": {"create": "Always"}, "copyRecords": false, "groupConfig": {"share.auto.offset.reset": "earliest"}})
            }
            ClientKind::Spring => json!({"format": "Spring"}),
            ClientKind::Librdkafka => json!({"format": "Custom", "custom": librdkafka::mapping()}),
        };
        queues
            .apply(&self.name, &merge_patch(&common, specific))
            .await
            .expect("the queue is accepted");
    }

    /// Returns the queue as JSON, in which both kinds look alike.
    pub async fn queue(&self) -> Value {
        self.queues.get(&self.name).await.expect("the queue").data
    }

    /// Merges the fields into the queue's `autoReplay`.
    pub async fn patch_policy(&self, policy: Value) {
        let patch = Patch::Merge(json!({"spec": {"autoReplay": policy}}));
        self.queues
            .patch(&self.name, &PatchParams::default(), &patch)
            .await
            .expect("the policy is accepted");
    }

    async fn until_ready(&self) {
        let conditions = async || {
            self.queue().await["status"]["conditions"]
                .as_array()
                .cloned()
                .unwrap_or_default()
        };
        until("the queue to be ready", conditions, |conditions| {
            conditions
                .iter()
                .any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
        })
        .await;
    }

    fn add_member(&mut self) {
        let name = format!("{}-{}", self.name, self.logs.len());
        let log = self.folder.join(format!("{name}.jsonl"));
        std::fs::write(&log, "").expect("the member's log");
        let member: Box<dyn Any> = match self.kind {
            ClientKind::Share => Box::new(self.deploy_java(&name, "busyShare", &log)),
            ClientKind::Spring => Box::new(self.deploy_java(&name, "busy", &log)),
            ClientKind::Librdkafka => Box::new(librdkafka::start(self, &log)),
        };
        self.members.push_back(member);
        self.logs.push(log);
    }

    fn deploy_java(&self, name: &str, style: &str, log: &Path) -> JavaApplication {
        let outage = self.outage_file();
        let started = self.folder.join("started");
        let capacity = self.capacity.unwrap_or(u32::MAX).to_string();
        let settings = [
            ("capacity", capacity.as_str()),
            ("started", started.to_str().expect("a UTF-8 path")),
            ("style", style),
            ("bootstrap", self.bootstrap.as_str()),
            ("topic", self.name.as_str()),
            ("group", self.name.as_str()),
            ("log", log.to_str().expect("a UTF-8 path")),
            ("outage", outage.to_str().expect("a UTF-8 path")),
        ];
        JavaApplication::deploy("spring", name, &settings)
    }

    async fn until_members_receive(&self) {
        for log in &self.logs {
            let size = async || log.metadata().expect("the member's log").len();
            until(&format!("a delivery in {}", log.display()), size, |size| {
                *size > 0
            })
            .await;
        }
    }

    /// Replaces the members one at a time. Each shuts down gracefully once its successor has
    /// received a record.
    pub async fn roll(&mut self) {
        for _ in 0..MEMBERS {
            self.add_member();
            self.until_members_receive().await;
            self.members.pop_front();
        }
    }

    fn outage_file(&self) -> PathBuf {
        self.folder.join("outage")
    }

    pub fn start_outage(&self) {
        std::fs::write(self.outage_file(), "").expect("the outage starts");
    }

    pub fn end_outage(&self) {
        std::fs::remove_file(self.outage_file()).expect("the outage ends");
    }

    /// Returns the number of orders so far.
    pub fn produced(&self) -> usize {
        self.traffic.orders().len()
    }

    /// Returns what has become of the first `count` orders.
    pub async fn recovery(&self, count: usize) -> Recovery {
        let max_attempts = self.queue().await["spec"]["autoReplay"]["maxAttempts"]
            .as_u64()
            .expect("maxAttempts");
        let deliveries = self
            .logs
            .iter()
            .flat_map(|log| Delivery::read_log(log))
            .collect();
        Recovery::new(
            &self.traffic.orders()[..count],
            deliveries,
            max_attempts as usize,
        )
    }
}
