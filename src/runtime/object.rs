//! Reads and writes single Kubernetes objects by name, without a list or a watch.

use super::FIELD_MANAGER;
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::core::{NamespaceResourceScope, Status};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::timeout;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Identifies an object among those of its kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NamespacedName {
    pub namespace: String,
    pub name: String,
}

impl NamespacedName {
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    pub fn of(object: &impl ResourceExt) -> Self {
        Self {
            namespace: object.namespace().unwrap_or_default(),
            name: object.name_any(),
        }
    }
}

/// Returns whether the API server says that the object doesn't exist.
///
/// kube's `is_not_found` and `get_opt` also accept a plain 404, as from a proxy or for an API
/// version that is not served. Taking that for a deletion could delete a queue's topic.
pub fn is_missing(status: &Status) -> bool {
    status.reason == "NotFound"
}

/// Turns the error for a [missing](is_missing) object into `None`.
pub async fn if_exists<K>(
    request: impl Future<Output = kube::Result<K>>,
) -> kube::Result<Option<K>> {
    match request.await {
        Err(kube::Error::Api(status)) if is_missing(&status) => Ok(None),
        result => result.map(Some),
    }
}

/// Why an object could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GetError {
    /// The operator has no permission to read it.
    Forbidden(String),
    /// A 404 that is not about the object. Its API version is not served, or a proxy has no route.
    NotServed(String),
    /// The API server failed or timed out, which says nothing about the object.
    Transient(String),
}

/// Returns `None` if the object is [missing](is_missing).
pub async fn get<K: Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    name: &str,
) -> Result<Option<K>, GetError> {
    match timeout(REQUEST_TIMEOUT, if_exists(api.get(name))).await {
        Ok(Ok(object)) => Ok(object),
        Ok(Err(kube::Error::Api(status))) => match status.code {
            403 => Err(GetError::Forbidden(status.message)),
            404 => Err(GetError::NotServed(format!("{} (404)", status.message))),
            code => Err(GetError::Transient(format!("{} ({code})", status.message))),
        },
        Ok(Err(error)) => Err(GetError::Transient(error.to_string())),
        Err(_) => Err(GetError::Transient(format!(
            "no response within {} s",
            REQUEST_TIMEOUT.as_secs()
        ))),
    }
}

/// Writes the status with server-side apply and returns the updated object. With a `version`, the
/// write fails with a conflict if the object has changed since.
pub async fn apply_status<K>(
    client: &Client,
    object: &K,
    version: Option<String>,
    status: &impl Serialize,
) -> Result<K, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let name = object.name_any();
    // The UID keeps the status off an object that was recreated under the same name.
    let mut metadata = json!({"name": name, "uid": object.uid()});
    if let Some(version) = version {
        metadata["resourceVersion"] = version.into();
    }
    let api_version = K::api_version(&());
    let kind = K::kind(&());
    let patch =
        json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "status": status});
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    // Field validation makes the API server parse the patch twice, a tenth of its work. An apply
    // rejects unknown fields anyway.
    let params = PatchParams::apply(FIELD_MANAGER)
        .force()
        .validation_ignore();
    api.patch_status(&name, &params, &Patch::Apply(&patch))
        .await
}

/// Replaces the finalizers and returns the updated metadata.
pub async fn set_finalizers<K>(
    client: &Client,
    object: &K,
    finalizers: Vec<String>,
) -> Result<ObjectMeta, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + DeserializeOwned,
{
    // The resourceVersion protects finalizers that another controller added in the meantime.
    let metadata = json!({"finalizers": finalizers, "uid": object.uid(), "resourceVersion": object.resource_version()});
    let patch = Patch::Merge(json!({"metadata": metadata}));
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    Ok(api
        .patch_metadata(&object.name_any(), &PatchParams::default(), &patch)
        .await?
        .metadata)
}
