//! Resolves a Strimzi `Kafka` resource to a listener's address and the certificates to trust there.
//!
//! The child modules find, read and write the `KafkaTopic` resources through which Strimzi's Topic
//! Operator manages topics.

pub mod client;
pub mod kafka_topic;
pub mod search;

use super::error::ConnectError;
use crate::api::StrimziCluster;
use crate::runtime::object::{self, GetError};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

pub const GROUP: &str = "kafka.strimzi.io";
/// `v1` is served from Strimzi 0.49 on, and `v1beta2` by earlier versions.
pub const VERSIONS: [&str; 2] = ["v1", "v1beta2"];
pub(crate) const FIELD: &str = "spec.kafka.strimziCluster";
/// The annotation by which the owner of a `Kafka` lets other namespaces use it.
const ALLOWED_NAMESPACES: &str = "redrive.dev/allowed-namespaces";

pub fn api(client: &Client, namespace: &str, version: &str, kind: &str) -> Api<DynamicObject> {
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, version, kind));
    Api::namespaced_with(client.clone(), namespace, &resource)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub name: String,
    pub address: String,
    pub is_tls: bool,
    /// Whether the certificate was supplied by the user rather than signed by the cluster CA.
    pub has_own_certificate: bool,
    /// The PEM certificates that the status tells clients to trust.
    pub certificates: Vec<String>,
}

/// Resolves the listener that an object in namespace `object_namespace` refers to.
pub(crate) async fn listener(
    client: &Client,
    object_namespace: &str,
    cluster: &StrimziCluster,
) -> Result<Listener, ConnectError> {
    let namespace = cluster.namespace.as_deref().unwrap_or(object_namespace);
    match find(client, namespace, &cluster.name).await? {
        Some(kafka) if namespace == object_namespace || allows(&kafka, object_namespace) => {
            read(&kafka.data, namespace, cluster)
        }
        None if namespace == object_namespace => Err(ConnectError::ClusterNotFound {
            cluster: cluster.name.clone(),
        }),
        _ => Err(not_allowed(&cluster.name, namespace, object_namespace)),
    }
}

pub(crate) async fn find(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<Option<DynamicObject>, ConnectError> {
    let get_failed = |error| ConnectError::from_get_error(FIELD, format!("Kafka {name}"), error);
    for version in VERSIONS {
        match object::get(&api(client, namespace, version, "Kafka"), name).await {
            // If this API version is not served, the next one may be.
            Ok(None) | Err(GetError::NotServed(_)) => {}
            result => return result.map_err(get_failed),
        }
    }
    Ok(None)
}

fn allows(kafka: &DynamicObject, namespace: &str) -> bool {
    let allowed = kafka
        .annotations()
        .get(ALLOWED_NAMESPACES)
        .map_or("", String::as_str);
    allowed
        .split(|character: char| character == ',' || character.is_whitespace())
        .any(|entry| entry == namespace || entry == "*")
}

/// The message doesn't reveal whether the `Kafka` exists. Its command fails rather than overwrite
/// an existing list.
fn not_allowed(name: &str, namespace: &str, object_namespace: &str) -> ConnectError {
    let reason = format!(
        "namespace {namespace} has no Kafka {name} that allows namespace {object_namespace} to \
         use it. If both names are right, ask its owner to add {object_namespace} to the list in \
         its annotation, or to create the list: kubectl -n {namespace} annotate kafka {name} \
         {ALLOWED_NAMESPACES}={object_namespace}"
    );
    ConnectError::Forbidden {
        field: FIELD,
        reason,
    }
}

fn read(
    kafka: &Value,
    namespace: &str,
    cluster: &StrimziCluster,
) -> Result<Listener, ConnectError> {
    let not_found = |reason: String| ConnectError::ListenerNotFound {
        cluster: cluster.name.clone(),
        reason,
    };
    let listeners = list(&kafka["spec"]["kafka"]["listeners"]);
    let name = |listener: &Value| listener["name"].as_str().unwrap_or_default().to_owned();
    let names = || listeners.iter().map(name).collect::<Vec<_>>().join(", ");
    let wanted = |listener: &&Value| match &cluster.listener {
        Some(wanted) => name(listener) == *wanted,
        None => listener["type"] == "internal",
    };
    let chosen: Vec<_> = listeners.iter().filter(wanted).collect();
    let [chosen] = chosen.as_slice() else {
        let problem = match &cluster.listener {
            Some(wanted) => format!("has no listener {wanted}"),
            None => format!(
                "has {} internal listeners; choose one with strimziCluster.listener",
                chosen.len()
            ),
        };
        return Err(not_found(format!("{problem} (it has {})", names())));
    };
    let status = list(&kafka["status"]["listeners"])
        .iter()
        .find(|status| name(status) == name(chosen));
    let address = status
        .and_then(|status| status["bootstrapServers"].as_str())
        .map(str::to_owned);
    let address = address
        .or_else(|| internal_address(chosen, namespace, cluster))
        .ok_or_else(|| ConnectError::ListenerNotReady {
            cluster: cluster.name.clone(),
            what: "an address",
            listener: name(chosen),
        })?;
    let certificates = status
        .map(|status| list(&status["certificates"]))
        .unwrap_or_default();
    Ok(Listener {
        name: name(chosen),
        address,
        is_tls: chosen["tls"] == true,
        has_own_certificate: chosen["configuration"]["brokerCertChainAndKey"].is_object(),
        certificates: certificates
            .iter()
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
    })
}

/// Returns the address that Strimzi gives an internal listener. The status lists no addresses while
/// the cluster is paused or unready.
fn internal_address(listener: &Value, namespace: &str, cluster: &StrimziCluster) -> Option<String> {
    if listener["type"] != "internal" {
        return None;
    }
    let port = listener["port"].as_u64()?;
    Some(format!(
        "{}-kafka-bootstrap.{namespace}.svc:{port}",
        cluster.name
    ))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn kafka() -> Value {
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
        StrimziCluster {
            name: "c".into(),
            namespace: None,
            listener: listener.map(str::to_owned),
        }
    }

    #[test]
    fn listener_has_address_and_tls() {
        let plain = read(&kafka(), "ns", &cluster(Some("plain"))).unwrap();
        assert_eq!(
            (plain.address.as_str(), plain.is_tls),
            ("c-kafka-bootstrap.ns.svc:9092", false)
        );
        assert!(read(&kafka(), "ns", &cluster(Some("tls"))).unwrap().is_tls);
    }

    #[test]
    fn internal_listener_has_an_address_before_the_cluster_is_ready() {
        let mut kafka = kafka();
        kafka["status"] =
            json!({"conditions": [{"type": "ReconciliationPaused", "status": "True"}]});
        let tls = read(&kafka, "ns", &cluster(Some("tls"))).unwrap();
        assert_eq!(tls.address, "c-kafka-bootstrap.ns.svc:9093");
    }

    #[test]
    fn unusable_listener_is_explained() {
        for (listener, expected) in [
            (None, "2 internal listeners; choose one"),
            (
                Some("other"),
                "no listener other (it has plain, tls, outside)",
            ),
            (
                Some("outside"),
                "has not yet reported an address for its listener outside",
            ),
        ] {
            let error = read(&kafka(), "ns", &cluster(listener))
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
