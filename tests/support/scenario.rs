//! The common fixture of replay tests: a source topic, a share group, its dead-letter topic, an
//! operator and dead letters.

use super::proxy::{Gate, PRODUCE, Side};
use super::{Clients, Cluster, ConsumedRecord, Kafka, Operator, WAIT_TIMEOUT, until, until_within};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt};
use redrive_api::{DLQReplay, DLQReplayStatus, PartitionRanges, ShareGroupDLQ, SourceStatus};
use redrive_kafka::offset_set::OffsetSet;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

pub struct Scenario {
    pub namespace: String,
    /// The name of the source topic, the share group and the ShareGroupDLQ.
    pub name: String,
    pub kafka: &'static Kafka,
    pub clients: Clients,
    pub operator: Operator,
    partitions: usize,
    client: Client,
}

/// Options for setting up a scenario.
#[derive(Clone, Default)]
pub struct ScenarioOptions {
    /// The number of partitions in the source topic.
    pub partitions: usize,
    /// Extra fields for the ShareGroupDLQ's spec.
    pub dlq: Value,
}

impl ScenarioOptions {
    /// Sets a delivery limit of 2 and a short record lock, so that consumer crashes produce dead
    /// letters quickly.
    pub fn with_lock_millis(millis: u32) -> Self {
        let group = json!({
            "share.record.lock.duration.ms": millis.to_string(),
            "share.delivery.count.limit": "2",
            "share.session.timeout.ms": "5000",
            "share.heartbeat.interval.ms": "500",
        });
        Self {
            partitions: 1,
            dlq: json!({"groupConfig": group}),
        }
    }
}

/// Returns share consumer rules that accept every record.
pub fn accept() -> Value {
    json!({"default": "ACCEPT"})
}

/// Returns share consumer rules that reject every record.
pub fn reject() -> Value {
    json!({"default": "REJECT"})
}

/// Returns share consumer rules that apply `verdict` to the given offsets and accept all other
/// records.
pub fn accept_except(offsets: &str, verdict: &str) -> Value {
    json!({"default": "ACCEPT", "rules": [{"then": verdict, "offsets": offsets}]})
}

impl Scenario {
    /// Creates a namespace and a source topic with two partitions, and starts an operator.
    pub async fn start(name: &str) -> Self {
        Self::start_on(Kafka::shared().await, name).await
    }

    /// Starts a scenario on the given brokers, such as dedicated ones that the test may kill or
    /// disconnect.
    pub async fn start_on(kafka: &'static Kafka, name: &str) -> Self {
        let partitions = 2;
        kafka
            .clients()
            .create_topic(name, partitions as i32, json!({}))
            .await;
        Self::start_with_topic(kafka, name, partitions).await
    }

    /// Starts a scenario with a source topic that the test has already created.
    pub async fn start_with_topic(kafka: &'static Kafka, name: &str, partitions: usize) -> Self {
        Cluster::shared().await.create_namespace(name).await;
        let operator = Operator::start(name, &[]).await;
        Self::start_with_operator(kafka, name, partitions, operator).await
    }

    /// Starts a scenario with an operator that the test has already started in the namespace
    /// `name`.
    pub async fn start_with_operator(
        kafka: &'static Kafka,
        name: &str,
        partitions: usize,
        operator: Operator,
    ) -> Self {
        let client = Cluster::shared().await.client().await;
        Self {
            namespace: name.into(),
            name: name.into(),
            kafka,
            clients: kafka.clients(),
            operator,
            partitions,
            client,
        }
    }

    /// Starts a scenario with `count` dead letters, from a consumer that rejected every record and
    /// then stopped.
    pub async fn with_dead_letters(name: &str, count: usize) -> Self {
        Self::with_dead_letters_on(Kafka::shared().await, name, count).await
    }

    pub async fn with_dead_letters_on(kafka: &'static Kafka, name: &str, count: usize) -> Self {
        Self::start_on(kafka, name)
            .await
            .add_dead_letters(count, json!({}))
            .await
    }

    pub async fn with_options(name: &str, count: usize, options: ScenarioOptions) -> Self {
        Self::with_options_on(Kafka::shared().await, name, count, options).await
    }

    /// With one partition, each batch is a single Produce request, so a proxy gate can select a
    /// specific batch.
    pub async fn with_one_partition_on(kafka: &'static Kafka, name: &str, count: usize) -> Self {
        Self::with_options_on(
            kafka,
            name,
            count,
            ScenarioOptions {
                partitions: 1,
                dlq: json!({}),
            },
        )
        .await
    }

    pub async fn with_one_partition(name: &str, count: usize) -> Self {
        Self::with_one_partition_on(Kafka::shared().await, name, count).await
    }

    async fn with_options_on(
        kafka: &'static Kafka,
        name: &str,
        count: usize,
        options: ScenarioOptions,
    ) -> Self {
        kafka
            .clients()
            .create_topic(name, options.partitions as i32, json!({}))
            .await;
        let scenario = Self::start_with_topic(kafka, name, options.partitions).await;
        scenario.add_dead_letters(count, options.dlq).await
    }

    /// Applies the ShareGroupDLQ and fills its topic with `count` dead letters.
    pub async fn add_dead_letters(self, count: usize, dlq: Value) -> Self {
        self.apply_dlq(dlq).await;
        self.until_dlq("Ready", "True").await;
        self.clients
            .produce(&self.name, count, self.partitions)
            .await;
        self.reject_until(count).await;
        self
    }

    pub fn dead_letter_topic(&self) -> String {
        format!("dlq.{}", self.name)
    }

    pub fn ledger(&self) -> String {
        Operator::ledger(&self.namespace)
    }

    /// Runs a rejecting consumer until the dead-letter topic holds at least `count` records.
    pub async fn reject_until(&self, count: usize) {
        let consumer = format!("{}-failing", self.name);
        self.clients
            .start_share_consumer(&consumer, &self.name, &self.name, reject())
            .await;
        until(
            "the dead letters",
            || self.dead_letters(),
            |records| records.len() >= count,
        )
        .await;
        self.clients.stop_share_consumer(&consumer).await;
    }

    pub async fn start_consumer(&self, rules: Value) {
        self.clients
            .start_share_consumer(&self.name, &self.name, &self.name, rules)
            .await;
    }

    pub async fn dead_letters(&self) -> Vec<ConsumedRecord> {
        self.clients
            .read(&self.dead_letter_topic(), "read_uncommitted")
            .await
    }

    /// Reads `topic` with the Java consumer and returns the sorted `redrive.dead_letter` headers of
    /// a replay's records.
    pub async fn replayed(&self, topic: &str, replay: &str, isolation: &str) -> Vec<String> {
        self.dead_letters_sent_by(replay, &self.clients.read(topic, isolation).await)
    }

    fn dead_letters_sent_by(&self, replay: &str, records: &[ConsumedRecord]) -> Vec<String> {
        let prefix = format!("{}/{replay}/", self.namespace);
        let mut ids = Vec::new();
        for record in records {
            if record
                .header("redrive.replay")
                .is_some_and(|replay| replay.starts_with(&prefix))
            {
                ids.extend(record.header("redrive.dead_letter"));
            }
        }
        ids.sort();
        ids
    }

    /// Reads a topic, and asserts that both isolation levels get a record at every offset. That
    /// rules out transaction markers, aborted records and open transactions.
    pub async fn read_plain(&self, topic: &str) -> Vec<ConsumedRecord> {
        let logs = self
            .clients
            .request("offsets", json!({"topic": topic}))
            .await;
        let mut positions = BTreeSet::new();
        for (partition, log) in logs.as_object().expect("the partitions") {
            let partition: i32 = partition.parse().expect("a partition");
            let [start, end] = ["start", "end"].map(|name| log[name].as_i64().expect("an offset"));
            positions.extend((start..end).map(|offset| (partition, offset)));
        }
        let mut records = Vec::new();
        for isolation in ["read_committed", "read_uncommitted"] {
            records = self.clients.read(topic, isolation).await;
            let read = BTreeSet::from_iter(records.iter().map(|it| (it.partition, it.offset)));
            let missing = Vec::from_iter(positions.difference(&read));
            assert!(
                missing.is_empty(),
                "{isolation} gets no record at these offsets of {topic}: {missing:?}"
            );
        }
        records
    }

    pub async fn assert_status_matches_kafka(&self, replay: &str, status: &DLQReplayStatus) {
        self.assert_status_matches_topic(&self.name, replay, status)
            .await;
    }

    /// Asserts that a replay's records in `topic` are plain ones: one for each sent message, at
    /// most one for each uncertain message, and no others.
    pub async fn assert_status_matches_topic(
        &self,
        topic: &str,
        replay: &str,
        status: &DLQReplayStatus,
    ) {
        let dlq = self.dead_letter_topic();
        let mut received = self.dead_letters_sent_by(replay, &self.read_plain(topic).await);
        for uncertain in dead_letter_headers(&dlq, &[&status.uncertain]) {
            if let Ok(index) = received.binary_search(&uncertain) {
                received.remove(index);
            }
        }
        assert_eq!(
            received,
            dead_letter_headers(&dlq, &[&status.sent]),
            "{}",
            message(status)
        );
    }

    /// Applies the ShareGroupDLQ. Copies are off unless a test asks for them, so that most replays
    /// depend on the original records.
    pub async fn apply_dlq(&self, overrides: Value) {
        let mut spec = json!({
            "kafka": {"bootstrapServers": self.kafka.proxied()},
            "groupId": self.name,
            "topic": {"create": "Always"},
            "copyRecords": false,
            "groupConfig": {"share.auto.offset.reset": "earliest"},
        });
        merge(&mut spec, overrides);
        self.apply::<ShareGroupDLQ>(&self.name, spec).await;
    }

    /// Creates a DLQReplay that refers to the scenario's ShareGroupDLQ.
    pub async fn create_replay(&self, name: &str, overrides: Value) {
        let mut spec = json!({"dlqRef": {"name": self.name}});
        merge(&mut spec, overrides);
        self.apply::<DLQReplay>(name, spec).await;
    }

    pub async fn apply<K: CustomResourceExt>(&self, name: &str, spec: Value) {
        let resource = K::api_resource();
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &self.namespace, &resource);
        let metadata = json!({"name": name, "namespace": self.namespace});
        let object = json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": spec});
        api.patch(
            name,
            &PatchParams::apply("test").force(),
            &Patch::Apply(object),
        )
        .await
        .expect("the object is applied");
    }

    /// Applies a merge patch to a DLQReplay's spec.
    pub async fn patch_replay(&self, name: &str, spec: Value) {
        let patch = Patch::Merge(json!({"spec": spec}));
        self.replays()
            .patch(name, &PatchParams::default(), &patch)
            .await
            .expect("the patch is accepted");
    }

    /// Starts a preview with its token, and with these other changes to its spec.
    pub async fn start_replay(&self, name: &str, overrides: Value) {
        let token = self.until_previewed(name).await.token;
        let mut spec = json!({"action": "Replay", "previewToken": token});
        merge(&mut spec, overrides);
        self.patch_replay(name, spec).await;
    }

    /// Makes the API server reject DLQReplay status updates in this namespace that match a CEL
    /// expression. `replay` names an existing DLQReplay, which is used to detect when the policy
    /// takes effect.
    pub async fn reject_statuses(&self, replay: &str, expression: &str) {
        use k8s_openapi::api::admissionregistration::v1 as admission;
        let name = format!("refuse-{}", self.namespace);
        let rule = json!({
            "apiGroups": ["redrive.dev"], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["dlqreplays/status"],
        });
        let policy = json!({
            "metadata": {"name": name},
            "spec": {
                "matchConstraints": {"resourceRules": [rule]},
                // The policy also rejects every dry run, which shows when it has taken effect.
                "validations": [{"expression": format!("!({expression}) && !request.?dryRun.orValue(false)"), "message": "rejected by the test policy"}],
            },
        });
        let labels = json!({"matchLabels": {"kubernetes.io/metadata.name": self.namespace}});
        let binding = json!({
            "metadata": {"name": name},
            "spec": {"policyName": name, "validationActions": ["Deny"], "matchResources": {"namespaceSelector": labels}},
        });
        let policy: admission::ValidatingAdmissionPolicy =
            serde_json::from_value(policy).expect("a policy");
        let binding: admission::ValidatingAdmissionPolicyBinding =
            serde_json::from_value(binding).expect("a binding");
        Api::all(self.client.clone())
            .create(&Default::default(), &policy)
            .await
            .expect("the policy is created");
        Api::all(self.client.clone())
            .create(&Default::default(), &binding)
            .await
            .expect("the binding is created");
        let dry_run = PatchParams {
            dry_run: true,
            ..PatchParams::default()
        };
        let empty_patch = Patch::Merge(json!({}));
        let replays = self.replays();
        let probe = async || {
            replays
                .patch_status(replay, &dry_run, &empty_patch)
                .await
                .map(drop)
        };
        until("the policy to take effect", probe, Result::is_err)
            .await
            .expect_err("the dry run is rejected");
    }

    /// Returns the notes of the namespace's Events that have this reason.
    pub async fn events(&self, reason: &str) -> Vec<String> {
        let api: Api<k8s_openapi::api::events::v1::Event> =
            Api::namespaced(self.client.clone(), &self.namespace);
        let events = api
            .list(&Default::default())
            .await
            .expect("the events")
            .items;
        let matching = events
            .into_iter()
            .filter(|event| event.reason.as_deref() == Some(reason));
        matching.filter_map(|event| event.note).collect()
    }

    pub fn replays(&self) -> Api<DLQReplay> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn dlqs(&self) -> Api<ShareGroupDLQ> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub async fn replay(&self, name: &str) -> DLQReplay {
        self.replays().get(name).await.expect("the DLQReplay")
    }

    /// Waits until the ShareGroupDLQ's condition has the given status.
    pub async fn until_dlq(&self, condition: &str, status: &str) -> ShareGroupDLQ {
        let get = || async {
            self.dlqs()
                .get(&self.name)
                .await
                .expect("the ShareGroupDLQ")
        };
        let predicate = |dlq: &ShareGroupDLQ| {
            let conditions = dlq
                .status
                .as_ref()
                .map(|status| status.conditions.as_slice())
                .unwrap_or_default();
            redrive_api::conditions::find(conditions, condition)
                .is_some_and(|actual| actual.status == status)
        };
        until(&format!("{condition}={status}"), get, predicate).await
    }

    /// Waits until the queue would notice a recreation of the source topic. Its status rounds up
    /// the time when it saw the topic's ID, and dead letters up to that time belong to that ID.
    pub async fn until_source_is_known(&self) -> SourceStatus {
        let source = async || {
            let queue = self.dlqs().get(&self.name).await.expect("the queue");
            queue.status?.sources.into_iter().next()
        };
        let is_known = |source: &Option<SourceStatus>| {
            source
                .as_ref()
                .is_some_and(|source| source.since.0 < jiff::Timestamp::now())
        };
        until("the source's ID", source, is_known)
            .await
            .expect("a source")
    }

    /// Suspends a replay, and waits until the pause is in the ledger and its commit is complete.
    pub async fn pause_between_transactions(&self, name: &str) {
        self.patch_replay(name, json!({"suspend": true})).await;
        // A busy replay shows Suspended early. The step's progress appears only once the pause is
        // in the ledger.
        let is_paused = |status: &DLQReplayStatus| message(status).contains("sent: suspended");
        self.until_replay(name, "the recorded pause", is_paused)
            .await;

        let ledger = self.ledger();
        let last_offset = async |isolation| {
            let entries = self.clients.read(&ledger, isolation).await;
            entries.last().map(|entry| entry.offset)
        };
        let written = last_offset("read_uncommitted").await;
        until(
            "the last commit's marker",
            || last_offset("read_committed"),
            |committed| *committed >= written,
        )
        .await;
    }

    /// Waits until a queue's status has this open count.
    pub async fn until_open(&self, queue: &str, count: usize) {
        let open = async || {
            json!(self.dlqs().get(queue).await.expect("the queue"))["status"]["backlog"]
                ["notReplayed"]
                .clone()
        };
        until(&format!("{count} open messages"), open, |open| {
            *open == count
        })
        .await;
    }

    /// Waits until the DLQReplay's status satisfies `predicate`.
    pub async fn until_replay(
        &self,
        name: &str,
        description: &str,
        predicate: impl Fn(&DLQReplayStatus) -> bool,
    ) -> DLQReplay {
        self.until_replay_within(WAIT_TIMEOUT, name, description, predicate)
            .await
    }

    /// Waits up to `timeout` until the DLQReplay's status satisfies `predicate`.
    pub async fn until_replay_within(
        &self,
        timeout: Duration,
        name: &str,
        description: &str,
        predicate: impl Fn(&DLQReplayStatus) -> bool,
    ) -> DLQReplay {
        // A timeout prints the last value, and a shard's summary has room only for its start.
        let get = async || {
            let replay = self.replay(name).await;
            let state = replay.status.as_ref().map(|it| (reason(it), message(it)));
            (state, replay)
        };
        let is_reached =
            |(_, replay): &(_, DLQReplay)| replay.status.as_ref().is_some_and(&predicate);
        until_within(timeout, description, get, is_reached).await.1
    }

    /// Matches the `nth` request that carries records of this replay. It goes by their headers,
    /// because a request names its topic only by ID.
    pub fn batch_gate(&self, replay: &str, nth: u32, side: Side) -> Gate {
        let replay = format!("{}/{replay}/", self.namespace);
        Gate {
            api: PRODUCE,
            contains: vec!["redrive.dead_letter".into(), replay],
            nth,
            side,
        }
    }

    /// Matches the batch with the eleventh dead letter, however many batches the first step took.
    pub fn second_step_gate(&self, replay: &str, side: Side) -> Gate {
        let mut gate = self.batch_gate(replay, 1, side);
        gate.contains
            .push(format!("{}-0@10", self.dead_letter_topic()));
        gate
    }

    /// Starts a replay, and kills the operator while its first batch is on the way to the broker.
    /// The batch never arrives, but the next owner cannot know that, so its messages are uncertain.
    pub async fn crash_before_first_commit(&self, name: &str, mut spec: Value) {
        // Each partition's records can have a request of their own.
        let gate = self.batch_gate(name, 1, Side::Request);
        let held = self.kafka.proxy.hold_with_retries(gate);
        spec["action"] = "Replay".into();
        if spec.get("messagesPerSecond").is_none() {
            spec["messagesPerSecond"] = 1000.into();
        }
        self.create_replay(name, spec).await;
        held.reached().await;
        self.operator.kill();
        self.operator.until_exited().await;
        held.discard();
    }

    /// Waits until the replay has sent at least `count` messages.
    pub async fn until_sent(&self, name: &str, count: i64) -> DLQReplay {
        let sent = |status: &DLQReplayStatus| {
            status
                .progress
                .as_ref()
                .is_some_and(|progress| progress.sent >= count)
        };
        self.until_replay(name, &format!("{count} sent"), sent)
            .await
    }

    /// Waits for the replay's preview and returns it.
    pub async fn until_previewed(&self, name: &str) -> redrive_api::Preview {
        let replay = self
            .until_replay(name, "a preview", |status| status.preview.is_some())
            .await;
        replay
            .status
            .and_then(|status| status.preview)
            .expect("a preview")
    }

    /// Waits until the replay has finished, and returns the reason of its `Succeeded` condition and
    /// its status.
    pub async fn until_finished(&self, name: &str) -> (String, redrive_api::DLQReplayStatus) {
        let replay = self
            .until_replay(name, "the replay to finish", |status| {
                status.completion_time.is_some()
            })
            .await;
        let status = replay.status.expect("a status");
        (reason(&status), status)
    }
}

/// Returns the reason of the `Succeeded` condition.
pub fn reason(status: &redrive_api::DLQReplayStatus) -> String {
    let succeeded = redrive_api::conditions::find(&status.conditions, "Succeeded");
    succeeded
        .map(|condition| condition.reason.clone())
        .unwrap_or_default()
}

/// Returns the message of the `Succeeded` condition.
pub fn message(status: &redrive_api::DLQReplayStatus) -> String {
    let succeeded = redrive_api::conditions::find(&status.conditions, "Succeeded");
    succeeded
        .map(|condition| condition.message.clone())
        .unwrap_or_default()
}

/// Expands offset ranges into the sorted values that their `redrive.dead_letter` headers would
/// have.
pub fn dead_letter_headers(topic: &str, lists: &[&[PartitionRanges]]) -> Vec<String> {
    let mut ids = Vec::new();
    for ranges in lists.iter().copied().flatten() {
        let offsets = OffsetSet::parse(&ranges.ranges).expect("valid offset ranges");
        ids.extend(
            offsets
                .iter()
                .map(|offset| format!("{topic}-{}@{offset}", ranges.partition)),
        );
    }
    ids.sort();
    ids
}

/// Merges `overrides` into `target` recursively. Unlike a JSON merge patch, it keeps nulls.
fn merge(target: &mut Value, overrides: Value) {
    match (target, overrides) {
        (Value::Object(target), Value::Object(overrides)) => {
            for (name, value) in overrides {
                merge(target.entry(name).or_insert(Value::Null), value);
            }
        }
        (target, overrides) => *target = overrides,
    }
}
