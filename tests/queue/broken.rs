//! Objects that can't be read, as after a downgrade: left alone and told, and no harm to the others.

use super::world::World;
use crate::support::{Cluster, Kafka, Operator, until};
use k8s_openapi::api::events::v1::Event;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, CustomResourceExt};
use redrive::api::{DLQReplay, ShareGroupDLQ};
use serde_json::json;

const NAMESPACE: &str = "dlq-broken";

/// A policy that only another version knows, as the CRD of that version has it.
const NEWER: &str = r#"[{"op": "add", "value": "Archive",
    "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/deletionPolicy/enum/-"}]"#;

impl World {
    async fn declare(&self, name: &str, policy: &str) {
        let servers = Kafka::shared().await.direct();
        let spec = json!({
            "kafka": {"bootstrapServers": servers}, "groupId": name, "topic": {"create": "Always"}, "deletionPolicy": policy,
        });
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": name}, "spec": spec,
        });
        let of = ApiResource::erase::<ShareGroupDLQ>(&());
        let api: Api<DynamicObject> = Api::namespaced_with(self.client.clone(), &self.namespace, &of);
        api.patch(name, &PatchParams::apply("test").force(), &Patch::Apply(object)).await.expect("the object is taken");
    }
}

#[tokio::test]
async fn so_is_a_replay_that_does_not_parse() {
    let (cluster, namespace) = (Cluster::with_crds().await, "dlq-broken-replay");
    cluster.namespace(namespace).await;
    let newer = r#"[{"op": "add", "value": "Ask",
        "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/onInterruption/enum/-"}]"#;
    cluster.kubectl(&["patch", "crd", DLQReplay::crd_name(), "--type=json", "-p", newer]).await.expect("patched");
    let world = World { client: cluster.client().await, namespace: namespace.into() };
    let declare = async |name: &str, on_interruption: &str| {
        let metadata = json!({"name": name, "namespace": namespace});
        let spec = json!({"dlqRef": {"name": "orders"}, "onInterruption": on_interruption});
        let replay =
            json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": metadata, "spec": spec});
        cluster.kubectl_with(&["apply", "-f", "-"], &replay.to_string()).await
    };
    until("the newer schema", async || declare("bad", "Ask").await, Result::is_ok).await.expect("it is in force");
    let _operator = Operator::start_in(&cluster, namespace).await;
    let told = world.hears("bad", "InvalidObject").await;
    assert!(told[0].note.as_ref().is_some_and(|note| note.contains("edit dlqreplay bad")), "{told:?}");
    declare("good", "Stop").await.expect("taken");
    let look = [
        "get",
        "dlqreplay",
        "good",
        "-n",
        namespace,
        "-o",
        "jsonpath={.status.conditions[?(@.type==\"Succeeded\")].reason}",
    ];
    until("the other one", async || cluster.kubectl(&look).await, |told| *told == Ok("WaitingForDLQ".into()))
        .await
        .expect("told");
}

#[tokio::test]
async fn an_object_that_does_not_parse_is_told_and_the_others_are_seen_to() {
    let cluster = Cluster::with_crds().await;
    cluster.namespace(NAMESPACE).await;
    cluster.kubectl(&["patch", "crd", ShareGroupDLQ::crd_name(), "--type=json", "-p", NEWER]).await.expect("patched");
    let world = World { client: cluster.client().await, namespace: NAMESPACE.into() };
    let declared = async || {
        let dry = ["create", "--dry-run=server", "-n", NAMESPACE, "-f", "-"];
        let object = r#"{"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "dry"},
            "spec": {"kafka": {"bootstrapServers": "a:1"}, "groupId": "dry", "deletionPolicy": "Archive"}}"#;
        cluster.kubectl_with(&dry, object).await
    };
    until("the newer schema", declared, Result::is_ok).await.expect("it is in force");
    world.declare("broken-first", "Archive").await;
    let operator = Operator::start_in(&cluster, NAMESPACE).await;
    world.declare("broken-good", "Retain").await;
    world.reaches("broken-good", "Ready").await;
    let told = world.hears("broken-first", "InvalidObject").await;
    let note = told[0].note.clone().unwrap_or_default();
    assert!(
        note.contains("Archive") && note.contains("kubectl -n dlq-broken edit sharegroupdlq broken-first"),
        "{note}"
    );
    let metrics = operator.get("/metrics").await.expect("its figures");
    assert!(metrics.lines().any(|line| line.contains("InvalidObject") && !line.ends_with(" 0")), "{metrics}");

    // A good one that turns bad, and back: the watch goes on.
    world.declare("broken-good", "Archive").await;
    world.hears("broken-good", "InvalidObject").await;
    world.declare("broken-good", "Retain").await;
    world.declare("broken-first", "Retain").await;
    world.reaches("broken-good", "Ready").await;
    world.reaches("broken-first", "Ready").await;

    // Deleted while it can't be read, it goes once it may leave behind what it made.
    world.declare("broken-first", "Delete").await;
    let finalizers = async || world.get("broken-first").await.metadata.finalizers;
    until("the finalizer", finalizers, Option::is_some).await;
    world.declare("broken-first", "Archive").await;
    let delete = ["delete", "sharegroupdlq", "broken-first", "-n", NAMESPACE, "--wait=false"];
    cluster.kubectl(&delete).await.expect("it can be deleted");
    let command = "annotate sharegroupdlq broken-first --overwrite --field-manager=redrive-cli redrive.dev/orphan=true";
    let tells =
        |events: &Vec<Event>| events.iter().any(|event| event.note.as_ref().is_some_and(|n| n.contains(command)));
    until("the way out", || world.events("broken-first", "InvalidObject"), tells).await;
    let annotate: Vec<_> = ["-n", NAMESPACE].into_iter().chain(command.split(' ')).collect();
    cluster.kubectl(&annotate).await.expect("it is taken");
    let left = async || cluster.kubectl(&["get", "sharegroupdlqs", "-n", NAMESPACE, "-o", "name"]).await;
    until("that it is gone", left, |left| left.as_ref().is_ok_and(|left| !left.contains("broken-first")))
        .await
        .expect("told");
}
