//! Objects that do not parse, as after a downgrade, are reported and skipped without affecting
//! other objects.

use super::world::World;
use crate::support::{Cluster, Kafka, Operator, until};
use k8s_openapi::api::events::v1::Event;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, CustomResourceExt};
use redrive::api::{DLQReplay, ShareGroupDLQ};
use serde_json::json;

const NAMESPACE: &str = "dlq-broken";

/// A CRD patch that adds a deletion policy that only a newer version would know.
const ADD_NEWER_POLICY: &str = r#"[{"op": "add", "value": "Archive",
    "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/deletionPolicy/enum/-"}]"#;

impl World {
    async fn apply_untyped(&self, name: &str, policy: &str) {
        let servers = Kafka::shared().await.direct();
        let spec = json!({
            "kafka": {"bootstrapServers": servers}, "groupId": name, "topic": {"create": "Always"}, "deletionPolicy": policy,
        });
        let object = json!({
            "apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": name}, "spec": spec,
        });
        let resource = ApiResource::erase::<ShareGroupDLQ>(&());
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &self.namespace, &resource);
        api.patch(
            name,
            &PatchParams::apply("test").force(),
            &Patch::Apply(object),
        )
        .await
        .expect("the object is accepted");
    }
}

#[tokio::test]
async fn unparsable_replay_is_reported_and_skipped() {
    let cluster = Cluster::with_crds().await;
    let namespace = "dlq-broken-replay";
    cluster.create_namespace(namespace).await;
    let newer = r#"[{"op": "add", "value": "Ask",
        "path": "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/onInterruption/enum/-"}]"#;
    cluster
        .kubectl(&[
            "patch",
            "crd",
            DLQReplay::crd_name(),
            "--type=json",
            "-p",
            newer,
        ])
        .await
        .expect("patched");
    let world = World {
        client: cluster.client().await,
        namespace: namespace.into(),
    };
    let apply_untyped = async |name: &str, on_interruption: &str| {
        let metadata = json!({"name": name, "namespace": namespace});
        let spec = json!({"dlqRef": {"name": "orders"}, "onInterruption": on_interruption});
        let replay = json!({"apiVersion": "redrive.dev/v1alpha1", "kind": "DLQReplay", "metadata": metadata, "spec": spec});
        cluster
            .kubectl_with_stdin(&["apply", "-f", "-"], &replay.to_string())
            .await
    };
    until(
        "the newer schema",
        async || apply_untyped("bad", "Ask").await,
        Result::is_ok,
    )
    .await
    .expect("the schema is in effect");
    let _operator = Operator::start_in(&cluster, namespace).await;
    let events = world.wait_for_events("bad", "InvalidObject").await;
    assert!(
        events[0]
            .note
            .as_ref()
            .is_some_and(|note| note.contains("edit dlqreplay bad")),
        "{events:?}"
    );
    apply_untyped("good", "Stop")
        .await
        .expect("the object is accepted");
    let get_reason = [
        "get",
        "dlqreplay",
        "good",
        "-n",
        namespace,
        "-o",
        "jsonpath={.status.conditions[?(@.type==\"Succeeded\")].reason}",
    ];
    let is_reconciled = |reason: &Result<String, _>| reason.as_deref() == Ok("WaitingForDLQ");
    until(
        "the valid replay's status",
        async || cluster.kubectl(&get_reason).await,
        is_reconciled,
    )
    .await
    .expect("a reason");
}

#[tokio::test]
async fn unparsable_queue_is_reported_and_skipped() {
    let cluster = Cluster::with_crds().await;
    cluster.create_namespace(NAMESPACE).await;
    cluster
        .kubectl(&[
            "patch",
            "crd",
            ShareGroupDLQ::crd_name(),
            "--type=json",
            "-p",
            ADD_NEWER_POLICY,
        ])
        .await
        .expect("patched");
    let world = World {
        client: cluster.client().await,
        namespace: NAMESPACE.into(),
    };
    let dry_run = async || {
        let arguments = ["create", "--dry-run=server", "-n", NAMESPACE, "-f", "-"];
        let object = r#"{"apiVersion": "redrive.dev/v1alpha1", "kind": "ShareGroupDLQ", "metadata": {"name": "dry"},
            "spec": {"kafka": {"bootstrapServers": "a:1"}, "groupId": "dry", "deletionPolicy": "Archive"}}"#;
        cluster.kubectl_with_stdin(&arguments, object).await
    };
    until("the newer schema", dry_run, Result::is_ok)
        .await
        .expect("the schema is in effect");
    world.apply_untyped("broken-first", "Archive").await;
    let operator = Operator::start_in(&cluster, NAMESPACE).await;
    world.apply_untyped("broken-good", "Retain").await;
    world.reaches("broken-good", "Ready").await;
    let events = world.wait_for_events("broken-first", "InvalidObject").await;
    let note = events[0].note.clone().unwrap_or_default();
    assert!(
        note.contains("Archive")
            && note.contains("kubectl -n dlq-broken edit sharegroupdlq broken-first"),
        "{note}"
    );
    let metrics = operator.get("/metrics").await.expect("the metrics page");
    assert!(
        metrics
            .lines()
            .any(|line| line.contains("InvalidObject") && !line.ends_with(" 0")),
        "{metrics}"
    );

    // The watch survives an object that becomes invalid and then valid again.
    world.apply_untyped("broken-good", "Archive").await;
    world.wait_for_events("broken-good", "InvalidObject").await;
    world.apply_untyped("broken-good", "Retain").await;
    world.apply_untyped("broken-first", "Retain").await;
    world.reaches("broken-good", "Ready").await;
    world.reaches("broken-first", "Ready").await;

    // An unparsable object with a finalizer is only deleted once it has the orphan annotation.
    world.apply_untyped("broken-first", "Delete").await;
    let finalizers = async || world.get("broken-first").await.metadata.finalizers;
    until("the finalizer", finalizers, Option::is_some).await;
    world.apply_untyped("broken-first", "Archive").await;
    let delete = [
        "delete",
        "sharegroupdlq",
        "broken-first",
        "-n",
        NAMESPACE,
        "--wait=false",
    ];
    cluster.kubectl(&delete).await.expect("the delete succeeds");
    let command = "annotate sharegroupdlq broken-first --overwrite --field-manager=redrive-cli \
                   redrive.dev/orphan=true";
    let has_command = |events: &Vec<Event>| {
        events.iter().any(|event| {
            event
                .note
                .as_ref()
                .is_some_and(|note| note.contains(command))
        })
    };
    until(
        "the annotate command",
        || world.events("broken-first", "InvalidObject"),
        has_command,
    )
    .await;
    let annotate: Vec<_> = ["-n", NAMESPACE]
        .into_iter()
        .chain(command.split(' '))
        .collect();
    cluster
        .kubectl(&annotate)
        .await
        .expect("the request is accepted");
    let list = async || {
        cluster
            .kubectl(&["get", "sharegroupdlqs", "-n", NAMESPACE, "-o", "name"])
            .await
            .expect("a list")
    };
    until("the object to be gone", list, |names| {
        !names.contains("broken-first")
    })
    .await;
}
