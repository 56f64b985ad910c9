//! Strimzi's API, and a `Kafka` resource of it as a connection: a listener's address, and whom to trust there.

use super::error::ConnectError;
use crate::api::StrimziCluster;
use crate::runtime::object;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

pub const GROUP: &str = "kafka.strimzi.io";
/// Strimzi 0.49 and later, and those before.
pub const VERSIONS: [&str; 2] = ["v1", "v1beta2"];
pub(crate) const FIELD: &str = "spec.kafka.strimziCluster";
/// By this annotation of a `Kafka` its owner lets other namespaces name it.
const ALLOWED: &str = "redrive.dev/allowed-namespaces";

/// Strimzi's objects of one kind in one namespace.
pub fn api(client: &Client, namespace: &str, version: &str, kind: &str) -> Api<DynamicObject> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, version, kind));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub name: String,
    pub address: String,
    pub is_tls: bool,
    /// Rather than one that the cluster's CA has signed.
    pub has_own_certificate: bool,
    /// What the status tells clients to trust, in PEM.
    pub certificates: Vec<String>,
}

/// The listener that an object in namespace `from` names.
pub(crate) async fn listener(client: &Client, from: &str, cluster: &StrimziCluster) -> Result<Listener, ConnectError> {
    let namespace = cluster.namespace.as_deref().unwrap_or(from);
    match find(client, namespace, &cluster.name).await? {
        Some(found) if namespace == from || allows(&found, from) => read(&found.data, namespace, cluster),
        None if namespace == from => Err(ConnectError::FindCluster { cluster: cluster.name.clone() }),
        _ => Err(not_allowed(&cluster.name, namespace, from)),
    }
}

async fn find(client: &Client, namespace: &str, name: &str) -> Result<Option<DynamicObject>, ConnectError> {
    let denied = |denial| ConnectError::denied(FIELD, format!("Kafka {name}"), denial);
    for version in VERSIONS {
        // Where that version is not served, another may have it.
        if let Some(found) = object::get(&api(client, namespace, version, "Kafka"), name).await.map_err(denied)? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

fn allows(kafka: &DynamicObject, namespace: &str) -> bool {
    let allowed = kafka.annotations().get(ALLOWED).map_or("", String::as_str);
    allowed.split(|letter: char| letter == ',' || letter.is_whitespace()).any(|one| one == namespace || one == "*")
}

/// The same whether it is there or not: that is its owner's to tell. The command does not overwrite what others were granted.
fn not_allowed(name: &str, namespace: &str, from: &str) -> ConnectError {
    let reason = format!(
        "namespace {namespace} has no Kafka {name} that allows namespace {from} to use it. Its owner adds {from} to the list in \
         its annotation, or begins one: kubectl -n {namespace} annotate kafka {name} {ALLOWED}={from}"
    );
    ConnectError::GetLeave { field: FIELD, reason }
}

fn read(found: &Value, namespace: &str, cluster: &StrimziCluster) -> Result<Listener, ConnectError> {
    let trouble = |reason: String| ConnectError::FindListener { cluster: cluster.name.clone(), reason };
    let listeners = list(&found["spec"]["kafka"]["listeners"]);
    let name = |listener: &Value| listener["name"].as_str().unwrap_or_default().to_owned();
    let names = || listeners.iter().map(name).collect::<Vec<_>>().join(", ");
    let wanted = |listener: &&Value| match &cluster.listener {
        Some(wanted) => name(listener) == *wanted,
        None => listener["type"] == "internal",
    };
    let chosen: Vec<_> = listeners.iter().filter(wanted).collect();
    let [chosen] = chosen.as_slice() else {
        let which = cluster.listener.as_ref().map_or_else(
            || format!("has {} internal listeners, not one; name it with listener", chosen.len()),
            |wanted| format!("has no listener {wanted}"),
        );
        return Err(trouble(format!("{which} (it has {})", names())));
    };
    let told = list(&found["status"]["listeners"]).iter().find(|told| name(told) == name(chosen));
    let address = told.and_then(|told| told["bootstrapServers"].as_str()).map(str::to_owned);
    let address = address.or_else(|| service(chosen, namespace, cluster)).ok_or_else(|| {
        ConnectError::AwaitAddress { cluster: cluster.name.clone(), what: "an address", listener: name(chosen) }
    })?;
    let certificates = told.map(|told| list(&told["certificates"])).unwrap_or_default();
    Ok(Listener {
        name: name(chosen),
        address,
        is_tls: chosen["tls"] == true,
        has_own_certificate: chosen["configuration"]["brokerCertChainAndKey"].is_object(),
        certificates: certificates.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
    })
}

/// The address that Strimzi gives an internal listener. The status lacks all of them while the cluster is paused, or not ready.
fn service(listener: &Value, namespace: &str, cluster: &StrimziCluster) -> Option<String> {
    let port = listener["port"].as_u64().filter(|_| listener["type"] == "internal")?;
    Some(format!("{}-kafka-bootstrap.{namespace}.svc:{port}", cluster.name))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn found() -> Value {
        json!({
            "spec": {"kafka": {"listeners": [
                {"name": "plain", "port": 9092, "type": "internal", "tls": false},
                {"name": "tls", "port": 9093, "type": "internal", "tls": true},
                {"name": "outside", "port": 9094, "type": "loadbalancer", "tls": true},
            ]}},
            "status": {"listeners": [
                {"name": "plain", "bootstrapServers": "c-kafka-bootstrap.ns.svc:9092"},
                {"name": "tls", "bootstrapServers": "c-kafka-bootstrap.ns.svc:9093"},
            ]},
        })
    }

    fn cluster(listener: Option<&str>) -> StrimziCluster {
        StrimziCluster { name: "c".into(), namespace: None, listener: listener.map(str::to_owned) }
    }

    #[test]
    fn a_listener_brings_its_address_and_whether_it_wants_tls() {
        let plain = read(&found(), "ns", &cluster(Some("plain"))).unwrap();
        assert_eq!((plain.address.as_str(), plain.is_tls), ("c-kafka-bootstrap.ns.svc:9092", false));
        assert!(read(&found(), "ns", &cluster(Some("tls"))).unwrap().is_tls);
    }

    #[test]
    fn a_cluster_that_is_not_ready_keeps_the_address_of_an_internal_listener() {
        let mut found = found();
        found["status"] = json!({"conditions": [{"type": "ReconciliationPaused", "status": "True"}]});
        let tls = read(&found, "ns", &cluster(Some("tls"))).unwrap();
        assert_eq!(tls.address, "c-kafka-bootstrap.ns.svc:9093");
    }

    #[test]
    fn what_can_not_be_chosen_is_told() {
        for (listener, told) in [
            (None, "2 internal listeners, not one"),
            (Some("other"), "no listener other (it has plain, tls, outside)"),
            (Some("outside"), "does not tell an address of its listener outside yet"),
        ] {
            let error = read(&found(), "ns", &cluster(listener)).unwrap_err().to_string();
            assert!(error.contains(told), "{error}");
        }
    }
}
