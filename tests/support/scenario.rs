//! What most tests of a replay begin with: a source topic, a group, its dead-letter topic, an operator, and dead letters.

use super::proxy::{Gate, PRODUCE, Side};
use super::{Clients, Cluster, Found, Kafka, Operator, PATIENCE, until, until_within};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client, CustomResourceExt};
use redrive::api::{DLQReplay, DLQReplayStatus, PartitionRanges, ShareGroupDLQ};
use redrive::kafka::offset_set::OffsetSet;
use serde_json::{Value, json};
use std::time::Duration;

pub struct Story {
    pub namespace: String,
    /// Name of the source topic, the group and the ShareGroupDLQ alike.
    pub name: String,
    pub kafka: &'static Kafka,
    pub clients: Clients,
    pub operator: Operator,
    partitions: usize,
    client: Client,
}

/// What a story begins with.
#[derive(Clone, Default)]
pub struct Setting {
    /// Partitions of the source topic; 2 if it is 0.
    pub partitions: usize,
    /// More of the ShareGroupDLQ's spec.
    pub dlq: Value,
}

impl Setting {
    /// A delivery limit of two and locks of so many milliseconds, so that crashes show within a test's time.
    pub fn with_locks_of(millis: u32) -> Self {
        let group = json!({
            "share.record.lock.duration.ms": millis.to_string(),
            "share.delivery.count.limit": "2",
            "share.session.timeout.ms": "5000",
            "share.heartbeat.interval.ms": "500",
        });
        Self { partitions: 1, dlq: json!({"groupConfig": group}) }
    }
}

/// Rules of a share consumer.
pub fn accept() -> Value {
    json!({"default": "ACCEPT"})
}

pub fn reject() -> Value {
    json!({"default": "REJECT"})
}

/// Rules that treat the records of these offsets so, and accept all others.
pub fn accept_but(offsets: &str, then: &str) -> Value {
    json!({"default": "ACCEPT", "rules": [{"then": then, "offsets": offsets}]})
}

impl Story {
    /// A namespace, a source topic of two partitions and an operator.
    pub async fn begin(name: &str) -> Self {
        Self::begin_on(Kafka::shared().await, name).await
    }

    /// The same on brokers of the test's own, which it may kill or cut off.
    pub async fn begin_on(kafka: &'static Kafka, name: &str) -> Self {
        let partitions = 2;
        kafka.clients().create_topic(name, partitions as i32, json!({})).await;
        Self::begin_with_topic(kafka, name, partitions).await
    }

    /// The same with a source topic that the test has made.
    pub async fn begin_with_topic(kafka: &'static Kafka, name: &str, partitions: usize) -> Self {
        Cluster::shared().await.namespace(name).await;
        let operator = Operator::start(name, &[]).await;
        Self::begin_with_operator(kafka, name, partitions, operator).await
    }

    /// The same with an operator that the test has started in the namespace of that name.
    pub async fn begin_with_operator(kafka: &'static Kafka, name: &str, partitions: usize, operator: Operator) -> Self {
        let client = Cluster::shared().await.client().await;
        let (namespace, name, clients) = (name.into(), name.into(), kafka.clients());
        Self { namespace, name, kafka, clients, operator, partitions, client }
    }

    /// The same, with that many dead letters: the consumer has rejected every record, and stopped.
    pub async fn with_dead_letters(name: &str, count: usize) -> Self {
        Self::with_dead_letters_on(Kafka::shared().await, name, count).await
    }

    pub async fn with_dead_letters_on(kafka: &'static Kafka, name: &str, count: usize) -> Self {
        Self::begin_on(kafka, name).await.and_dead_letters(count, json!({})).await
    }

    pub async fn with_setting(name: &str, count: usize, setting: Setting) -> Self {
        Self::with_setting_on(Kafka::shared().await, name, count, setting).await
    }

    /// With one partition each slice is one request to the brokers, so that a gate can tell them apart.
    pub async fn with_one_partition_on(kafka: &'static Kafka, name: &str, count: usize) -> Self {
        Self::with_setting_on(kafka, name, count, Setting { partitions: 1, dlq: json!({}) }).await
    }

    pub async fn with_one_partition(name: &str, count: usize) -> Self {
        Self::with_one_partition_on(Kafka::shared().await, name, count).await
    }

    async fn with_setting_on(kafka: &'static Kafka, name: &str, count: usize, setting: Setting) -> Self {
        kafka.clients().create_topic(name, setting.partitions as i32, json!({})).await;
        let story = Self::begin_with_topic(kafka, name, setting.partitions).await;
        story.and_dead_letters(count, setting.dlq).await
    }

    /// Declares the dead-letter topic and fills it.
    pub async fn and_dead_letters(self, count: usize, dlq: Value) -> Self {
        self.apply_dlq(dlq).await;
        self.until_dlq("Ready", "True").await;
        self.clients.produce(&self.name, count, self.partitions).await;
        self.reject_until(count).await;
        self
    }

    pub fn dead_letter_topic(&self) -> String {
        format!("dlq.{}", self.name)
    }

    pub fn ledger(&self) -> String {
        Operator::ledger(&self.namespace)
    }

    /// Runs a rejecting consumer until the dead-letter topic holds that many records.
    pub async fn reject_until(&self, count: usize) {
        let consumer = format!("{}-failing", self.name);
        self.clients.start_share_consumer(&consumer, &self.name, &self.name, reject()).await;
        until("the dead letters", || self.dead_letters(), |letters| letters.len() >= count).await;
        self.clients.stop_share_consumer(&consumer).await;
    }

    pub async fn start_consumer(&self, rules: Value) {
        self.clients.start_share_consumer(&self.name, &self.name, &self.name, rules).await;
    }

    pub async fn dead_letters(&self) -> Vec<Found> {
        self.clients.read(&self.dead_letter_topic(), "read_uncommitted").await
    }

    /// What of the replay of that name an independent consumer finds on a topic: the dead letters named, in order.
    pub async fn replayed(&self, topic: &str, replay: &str, isolation: &str) -> Vec<String> {
        let ours = format!("{}/{replay}/", self.namespace);
        let found = self.clients.read(topic, isolation).await;
        let ours = |record: &&Found| record.header("redrive.replay").is_some_and(|replay| replay.starts_with(&ours));
        let mut letters: Vec<_> =
            found.iter().filter(ours).filter_map(|record| record.header("redrive.dead_letter")).collect();
        letters.sort();
        letters
    }

    /// What Kafka holds is what the status says, to both kinds of readers; and nothing is there twice.
    pub async fn is_told_truly(&self, replay: &str, status: &DLQReplayStatus) {
        let dlq = self.dead_letter_topic();
        let committed = self.replayed(&self.name, replay, "read_committed").await;
        let appended = self.replayed(&self.name, replay, "read_uncommitted").await;
        assert_eq!(committed, letters(&dlq, &[&status.sent]), "sent");
        assert_eq!(appended, letters(&dlq, &[&status.sent, &status.uncertain]), "sent and uncertain");
    }

    pub async fn apply_dlq(&self, more: Value) {
        let mut spec = json!({
            "kafka": {"bootstrapServers": self.kafka.proxied()},
            "groupId": self.name,
            "topic": {"create": "Always"},
            "groupConfig": {"share.auto.offset.reset": "earliest"},
        });
        merge(&mut spec, more);
        self.apply::<ShareGroupDLQ>(&self.name, spec).await;
    }

    /// Creates a DLQReplay of the ShareGroupDLQ.
    pub async fn create_replay(&self, name: &str, more: Value) {
        let mut spec = json!({"dlqRef": {"name": self.name}});
        merge(&mut spec, more);
        self.apply::<DLQReplay>(name, spec).await;
    }

    async fn apply<K: CustomResourceExt>(&self, name: &str, spec: Value) {
        let resource = K::api_resource();
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &self.namespace, &resource);
        let metadata = json!({"name": name, "namespace": self.namespace});
        let object =
            json!({"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata, "spec": spec});
        api.patch(name, &PatchParams::apply("test").force(), &Patch::Apply(object)).await.expect("the object is taken");
    }

    /// Changes the spec of a DLQReplay, as kubectl patch does.
    pub async fn patch_replay(&self, name: &str, spec: Value) {
        let patch = Patch::Merge(json!({"spec": spec}));
        self.replays().patch(name, &PatchParams::default(), &patch).await.expect("the change is taken");
    }

    /// From now on the API server refuses statuses of this namespace's DLQReplays for which the expression holds. `replay`: one
    /// that is there.
    pub async fn refuse_statuses(&self, replay: &str, of: &str) {
        use k8s_openapi::api::admissionregistration::v1 as admission;
        let name = format!("refuse-{}", self.namespace);
        let rule = json!({
            "apiGroups": ["redrive.dev"], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": ["dlqreplays/status"],
        });
        let policy = json!({
            "metadata": {"name": name},
            "spec": {
                "matchConstraints": {"resourceRules": [rule]},
                // Also every dry run, by which it is seen when the policy counts.
                "validations": [{"expression": format!("!({of}) && !request.?dryRun.orValue(false)"), "message": "not with these figures"}],
            },
        });
        let labels = json!({"matchLabels": {"kubernetes.io/metadata.name": self.namespace}});
        let binding = json!({
            "metadata": {"name": name},
            "spec": {"policyName": name, "validationActions": ["Deny"], "matchResources": {"namespaceSelector": labels}},
        });
        let (policies, bindings) = (Api::all(self.client.clone()), Api::all(self.client.clone()));
        let policy: admission::ValidatingAdmissionPolicy = serde_json::from_value(policy).expect("a policy");
        let binding: admission::ValidatingAdmissionPolicyBinding = serde_json::from_value(binding).expect("a binding");
        policies.create(&Default::default(), &policy).await.expect("the policy is taken");
        bindings.create(&Default::default(), &binding).await.expect("the binding is taken");
        let (dry, nothing) = (PatchParams { dry_run: true, ..PatchParams::default() }, Patch::Merge(json!({})));
        let replays = self.replays();
        let tried = async || replays.patch_status(replay, &dry, &nothing).await.map(drop);
        until("that the policy counts", tried, Result::is_err).await.expect_err("it is refused");
    }

    /// Notes of the Events of that reason in the namespace.
    pub async fn events(&self, reason: &str) -> Vec<String> {
        let api: Api<k8s_openapi::api::events::v1::Event> = Api::namespaced(self.client.clone(), &self.namespace);
        let found = api.list(&Default::default()).await.expect("the events").items;
        let of_reason = found.into_iter().filter(|event| event.reason.as_deref() == Some(reason));
        of_reason.filter_map(|event| event.note).collect()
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

    pub async fn until_dlq(&self, condition: &str, status: &str) -> ShareGroupDLQ {
        let look = || async { self.dlqs().get(&self.name).await.expect("the ShareGroupDLQ") };
        let so = |dlq: &ShareGroupDLQ| {
            let conditions = dlq.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
            redrive::api::conditions::find(conditions, condition).is_some_and(|one| one.status == status)
        };
        until(&format!("{condition}={status}"), look, so).await
    }

    /// The DLQReplay once `so` holds of its status.
    pub async fn until_replay(&self, name: &str, what: &str, so: impl Fn(&DLQReplayStatus) -> bool) -> DLQReplay {
        self.until_replay_within(PATIENCE, name, what, so).await
    }

    /// The same with another patience.
    pub async fn until_replay_within(
        &self,
        patience: Duration,
        name: &str,
        what: &str,
        so: impl Fn(&DLQReplayStatus) -> bool,
    ) -> DLQReplay {
        let look = || self.replay(name);
        until_within(patience, what, look, |replay| replay.status.as_ref().is_some_and(&so)).await
    }

    /// Starts a replay and kills the operator with the first slice written, but not committed.
    pub async fn cut_off_first_slice(&self, name: &str, mut spec: Value) {
        let contains = vec![self.ledger(), "\"kind\":\"outcome\"".into()];
        let held = self.kafka.proxy.hold(Gate { api: PRODUCE, contains, nth: 1, side: Side::Request });
        merge(&mut spec, json!({"action": "Replay", "messagesPerSecond": 1000}));
        self.create_replay(name, spec).await;
        held.reached().await;
        self.operator.kill();
        self.operator.ended().await;
    }

    /// The DLQReplay once that much of it was sent.
    pub async fn until_sent(&self, name: &str, count: i64) -> DLQReplay {
        let sent = |status: &DLQReplayStatus| status.progress.as_ref().is_some_and(|progress| progress.sent >= count);
        self.until_replay(name, &format!("{count} sent"), sent).await
    }

    /// The DLQReplay once it is previewed.
    pub async fn previewed(&self, name: &str) -> redrive::api::Preview {
        let replay = self.until_replay(name, "a preview", |status| status.preview.is_some()).await;
        replay.status.and_then(|status| status.preview).expect("a preview")
    }

    /// The DLQReplay once it is over, and the reason why.
    pub async fn finished(&self, name: &str) -> (String, redrive::api::DLQReplayStatus) {
        let replay = self.until_replay(name, "the end of the replay", |status| status.completion_time.is_some()).await;
        let status = replay.status.expect("a status");
        (reason(&status), status)
    }
}

pub fn reason(status: &redrive::api::DLQReplayStatus) -> String {
    let succeeded = redrive::api::conditions::find(&status.conditions, "Succeeded");
    succeeded.map(|condition| condition.reason.clone()).unwrap_or_default()
}

/// The message of `Succeeded`.
pub fn message(status: &redrive::api::DLQReplayStatus) -> String {
    let succeeded = redrive::api::conditions::find(&status.conditions, "Succeeded");
    succeeded.map(|condition| condition.message.clone()).unwrap_or_default()
}

/// The dead letters of such lists, as the header `redrive.dead_letter` names them, in order.
pub fn letters(topic: &str, lists: &[&[PartitionRanges]]) -> Vec<String> {
    let one = |list: &PartitionRanges| {
        let set = OffsetSet::parse(&list.ranges).expect("ranges");
        set.iter().map(|offset| format!("{topic}-{}@{offset}", list.partition)).collect::<Vec<_>>()
    };
    let mut letters: Vec<_> = lists.iter().flat_map(|list| list.iter()).flat_map(one).collect();
    letters.sort();
    letters
}

fn merge(into: &mut Value, more: Value) {
    match (into, more) {
        (Value::Object(into), Value::Object(more)) => {
            more.into_iter().for_each(|(name, value)| merge(into.entry(name).or_insert(Value::Null), value));
        }
        (into, more) => *into = more,
    }
}
