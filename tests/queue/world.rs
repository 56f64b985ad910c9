//! The fixture for these tests: a namespace, a broker with clients, and operator processes that
//! watch only that namespace.

use crate::support::{
    Clients, Cluster, Kafka, KafkaOptions, Operator, WAIT_TIMEOUT, resync_often, until,
};
use k8s_openapi::api::events::v1::Event;
use kube::api::{ListParams, Patch, PatchParams};
use kube::runtime::wait::{Condition, await_condition};
use kube::{Api, Client};
use redrive::api::{ShareGroupDLQ, conditions};
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard, OnceCell};

pub const DLQ_ENABLED: &str = "errors.deadletterqueue.group.enable";
pub const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";

static SPARE: OnceCell<Mutex<Kafka>> = OnceCell::const_new();

/// Locks a broker for one test that reconfigures or kills it. The test must restore it.
pub async fn spare_broker() -> MutexGuard<'static, Kafka> {
    let started =
        SPARE.get_or_init(|| async { Mutex::new(Kafka::start(KafkaOptions::default()).await) });
    let kafka = started.await.lock().await;
    // A failed test may have left the broker down.
    kafka.restart_all().await;
    kafka
}

/// Kafka admin calls through clients that are independent of Redrive's own.
pub trait KafkaAdmin {
    async fn config(&self, resource: &str, resource_name: &str, name: &str) -> Option<String>;
    async fn configure(&self, resource: &str, resource_name: &str, name: &str, value: Option<&str>);
    async fn topic(&self, name: &str) -> Option<Value>;
}

impl KafkaAdmin for Clients {
    /// `resource` is TOPIC, GROUP or BROKER.
    async fn config(&self, resource: &str, resource_name: &str, name: &str) -> Option<String> {
        let configs = self
            .request(
                "configs",
                json!({"resource": resource, "name": resource_name}),
            )
            .await;
        configs[name].as_str().map(str::to_owned)
    }

    /// Sets a config, or deletes the override if `value` is `None`.
    async fn configure(
        &self,
        resource: &str,
        resource_name: &str,
        name: &str,
        value: Option<&str>,
    ) {
        let change = match value {
            Some(value) => {
                json!({"resource": resource, "name": resource_name, "set": {name: value}})
            }
            None => json!({"resource": resource, "name": resource_name, "delete": [name]}),
        };
        self.request("alterConfigs", change).await;
    }

    /// Describes the topic, if it exists.
    async fn topic(&self, name: &str) -> Option<Value> {
        self.try_request("describeTopic", json!({"topic": name}))
            .await
            .ok()
    }
}

/// One test's namespace and Kubernetes client.
pub struct World {
    pub client: Client,
    pub namespace: String,
}

impl World {
    /// The tests of a queue's reconcile are about drift, so their operators resync often.
    pub async fn new(namespace: &str) -> World {
        resync_often();
        let cluster = Cluster::shared().await;
        cluster.create_namespace(namespace).await;
        World {
            client: cluster.client().await,
            namespace: namespace.to_owned(),
        }
    }

    pub async fn operator(&self, identity: &str) -> Operator {
        Operator::start(&self.namespace, &["--identity", identity]).await
    }

    pub fn objects(&self) -> Api<ShareGroupDLQ> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Applies a ShareGroupDLQ for the group with the same name, with `overrides` merged into its
    /// spec.
    pub async fn apply(&self, name: &str, bootstrap: &str, overrides: Value) -> ShareGroupDLQ {
        let mut spec = json!({"kafka": {"bootstrapServers": bootstrap}, "groupId": name});
        merge(&mut spec, overrides);
        let metadata = json!({"name": name, "namespace": self.namespace});
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": metadata, "spec": spec,
        });
        let params = PatchParams::apply("test").force();
        self.objects()
            .patch(name, &params, &Patch::Apply(object))
            .await
            .expect("the object is accepted")
    }

    pub async fn get(&self, name: &str) -> ShareGroupDLQ {
        self.objects().get(name).await.expect("the object exists")
    }

    /// Waits until Ready has this reason for the current generation, and returns the object.
    pub async fn reaches(&self, name: &str, reason: &str) -> ShareGroupDLQ {
        self.wait_for(name, reason, has_reason(reason.to_owned()))
            .await
    }

    pub async fn wait_for(
        &self,
        name: &str,
        what: &str,
        condition: impl Condition<ShareGroupDLQ>,
    ) -> ShareGroupDLQ {
        let waited = tokio::time::timeout(
            WAIT_TIMEOUT,
            await_condition(self.objects(), name, condition),
        )
        .await;
        match waited {
            Ok(Ok(object)) => object.expect("the object exists"),
            failure => panic!(
                "{name} does not reach {what}: {failure:?}\n{:#?}",
                self.get(name).await.status
            ),
        }
    }

    /// Waits for at least one Event with this reason, because Events are written asynchronously.
    pub async fn wait_for_events(&self, name: &str, reason: &str) -> Vec<Event> {
        until(
            "an Event",
            || self.events(name, reason),
            |events| !events.is_empty(),
        )
        .await
    }

    /// Lists the object's Events with this reason.
    pub async fn events(&self, name: &str, reason: &str) -> Vec<Event> {
        let api = Api::<Event>::namespaced(self.client.clone(), &self.namespace);
        let events = api
            .list(&ListParams::default())
            .await
            .expect("events can be listed")
            .items;
        let matches = |event: &Event| {
            let object = event
                .regarding
                .as_ref()
                .and_then(|object| object.name.as_deref());
            event.reason.as_deref() == Some(reason) && object == Some(name)
        };
        events.into_iter().filter(matches).collect()
    }
}

/// Applies a JSON merge patch, in which `null` removes a field.
fn merge(target: &mut Value, patch: Value) {
    match (target, patch) {
        (Value::Object(target), Value::Object(patch)) => {
            for (key, value) in patch {
                if value.is_null() {
                    target.remove(&key);
                } else {
                    merge(target.entry(key).or_insert(Value::Null), value);
                }
            }
        }
        (target, patch) => *target = patch,
    }
}

fn has_reason(reason: String) -> impl Condition<ShareGroupDLQ> {
    move |object: Option<&ShareGroupDLQ>| {
        let Some(object) = object else { return false };
        let observed = object
            .status
            .as_ref()
            .and_then(|status| status.observed_generation);
        observed == object.metadata.generation
            && ready(object).is_some_and(|ready| ready.reason == reason)
    }
}

/// The parts of a condition that tests check.
#[derive(Debug, Default)]
pub struct ConditionReport {
    pub status: String,
    pub reason: String,
    pub message: String,
}

pub fn ready(object: &ShareGroupDLQ) -> Option<ConditionReport> {
    condition(object, conditions::READY)
}

pub fn condition(object: &ShareGroupDLQ, type_: &str) -> Option<ConditionReport> {
    let condition = conditions::find(&object.status.as_ref()?.conditions, type_)?;
    Some(ConditionReport {
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        message: condition.message.clone(),
    })
}
