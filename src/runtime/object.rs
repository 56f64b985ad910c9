//! Single objects of the API server, read and written by name: never listed, never watched.

use super::FIELD_MANAGER;
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::timeout;

/// How long the API server may take for an answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// Why it can't be told whether there is such an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The operator has no right to read it.
    Forbidden(String),
    /// The API server has trouble of its own, or does not answer: that says nothing about the object.
    Trouble(String),
}

/// None: there is no such object, or no such kind.
pub async fn get<K: Clone + Debug + DeserializeOwned>(api: &Api<K>, name: &str) -> Result<Option<K>, Denial> {
    match timeout(PATIENCE, api.get(name)).await {
        Ok(Ok(found)) => Ok(Some(found)),
        Ok(Err(kube::Error::Api(answer))) => match answer.code {
            404 => Ok(None),
            403 => Err(Denial::Forbidden(answer.message)),
            code => Err(Denial::Trouble(format!("{} ({code})", answer.message))),
        },
        Ok(Err(error)) => Err(Denial::Trouble(error.to_string())),
        Err(_) => Err(Denial::Trouble(format!("no answer within {} s", PATIENCE.as_secs()))),
    }
}

/// One server-side apply. The object as written. With a `version` the API server refuses it (409) where the object is another by
/// now than what the status was made from.
pub async fn apply_status<K>(
    client: &Client,
    object: &K,
    version: Option<String>,
    status: &impl Serialize,
) -> Result<K, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let name = object.name_any();
    // The uid keeps the status away from an object made anew under the same name.
    let mut metadata = json!({"name": name, "uid": object.uid()});
    if let Some(version) = version {
        metadata["resourceVersion"] = version.into();
    }
    let (api_version, kind) = (K::api_version(&()), K::kind(&()));
    let patch = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "status": status});
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    // Field validation has the API server parse it twice, a tenth of its work. An apply refuses unknown fields anyway.
    let how = PatchParams::apply(FIELD_MANAGER).force().validation_ignore();
    api.patch_status(&name, &how, &Patch::Apply(&patch)).await
}

/// The metadata as it is then.
pub async fn set_finalizers<K>(client: &Client, object: &K, all: Vec<String>) -> Result<ObjectMeta, kube::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    // The resourceVersion keeps finalizers of others that came in the meantime.
    let metadata = json!({"finalizers": all, "uid": object.uid(), "resourceVersion": object.resource_version()});
    let patch = Patch::Merge(json!({"metadata": metadata}));
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    Ok(api.patch_metadata(&object.name_any(), &PatchParams::default(), &patch).await?.metadata)
}
