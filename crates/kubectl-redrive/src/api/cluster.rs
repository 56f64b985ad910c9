//! One namespace of one cluster, and Redrive's objects in it.

use crate::args::{Access, unusable};
use crate::failure::{Failure, FailureKind};
use crate::format::text::{nearest, quoted};
use futures::StreamExt;
use kube::api::{ListParams, PostParams, WatchEvent, WatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use redrive_api::{DLQReplay, ShareGroupDLQ};
use serde::{Serialize, de::DeserializeOwned};
use std::cmp::Reverse;
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// As whom objects are written. Flux undoes what a manager wrote whose name begins with kubectl.
pub(super) const MANAGER: &str = "redrive-cli";
/// How long the operator may take to see a new object. A change of leader takes less.
pub const OPERATOR_TIMEOUT: Duration = Duration::from_secs(25);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A watch can die in silence, as when a laptop is closed. None is trusted for longer than this.
const WATCH: Duration = Duration::from_secs(3);
/// Between two looks where there is no watch.
const POLL: Duration = Duration::from_millis(500);

pub trait Object:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<K> Object for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned
{
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Namespace,
    AllNamespaces,
}

#[derive(Clone)]
pub struct Cluster {
    pub client: Client,
    pub namespace: String,
    /// See [`crate::args::Access::flags`].
    pub flags: String,
    /// The namespace that a printed command need not name.
    implied_namespace: Option<String>,
}

impl Cluster {
    pub fn new(client: Client, namespace: impl Into<String>, flags: impl Into<String>) -> Self {
        Self { client, namespace: namespace.into(), flags: flags.into(), implied_namespace: None }
    }

    /// Reads the kubeconfig anew and logs in anew each time.
    pub async fn connect(access: &Access) -> Result<Cluster, Failure> {
        let config = access.config().await?;
        let namespace = config.default_namespace.clone();
        let client = Client::try_from(config).map_err(|error| match error {
            kube::Error::Auth(_) => Failure::of("log in", &error),
            _ => unusable(error),
        })?;
        let implied_namespace = access.namespace.is_none().then(|| namespace.clone());
        Ok(Cluster { implied_namespace, ..Cluster::new(client, namespace, access.flags()) })
    }

    /// The same cluster, in the namespace of that object.
    pub fn beside(&self, object: &impl Resource) -> Self {
        Self { namespace: object.namespace().unwrap_or_default(), ..self.clone() }
    }

    /// `kubectl redrive WORDS`, with the flags that make it mean this place. The caller quotes the words.
    pub fn command(&self, words: &str) -> String {
        match self.implied_namespace.as_ref() == Some(&self.namespace) {
            true => format!("kubectl redrive {words}{}", self.flags),
            false => format!("kubectl redrive {words} -n {}{}", quoted(&self.namespace), self.flags),
        }
    }

    /// What the operator says, with its commands made to mean this cluster. It does not know the user's context.
    pub fn retold(&self, message: &str) -> String {
        let plain = crate::format::text::harmless(message).replace("kubectl ", &format!("kubectl{} ", self.flags));
        // kubectl takes no flags before the name of a plugin.
        plain.replace(&format!("kubectl{} redrive ", self.flags), &format!("kubectl redrive{} ", self.flags))
    }

    pub fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &segment(&self.namespace))
    }

    pub async fn queues(&self, scope: Scope) -> Result<Vec<ShareGroupDLQ>, Failure> {
        self.list(scope, "queues").await
    }

    /// Previews too; the newest first.
    pub async fn replays(&self, scope: Scope) -> Result<Vec<DLQReplay>, Failure> {
        let mut replays: Vec<DLQReplay> = self.list(scope, "replays").await?;
        replays.sort_by_key(|replay| Reverse((super::status::began(replay), !super::status::is_over(replay))));
        Ok(replays)
    }

    pub async fn queue(&self, name: &str) -> Result<ShareGroupDLQ, Failure> {
        self.find(name, "queue").await
    }

    pub async fn replay(&self, name: &str) -> Result<DLQReplay, Failure> {
        self.find(name, "replay").await
    }

    pub async fn list<K: Object>(&self, scope: Scope, what: &str) -> Result<Vec<K>, Failure> {
        let api = if scope == Scope::AllNamespaces { Api::all(self.client.clone()) } else { self.api::<K>() };
        Ok(call(&format!("list {what}"), api.list(&ListParams::default())).await?.items)
    }

    async fn find<K: Object>(&self, name: &str, what: &str) -> Result<K, Failure> {
        match call(&format!("see {what} {name}"), self.api::<K>().get(&segment(name))).await {
            Err(failure) if failure.kind == FailureKind::NotFound => {
                let hint = self.hint::<K>(name).await.unwrap_or_default();
                Err(failure.kind.saying(format!("There is no {what} {name} in namespace {}.{hint}", self.namespace)))
            }
            found => found,
        }
    }

    /// What may have been meant. Who may not list gets no hint.
    async fn hint<K: Object>(&self, name: &str) -> Option<String> {
        let here: Vec<K> = self.list(Scope::Namespace, "names").await.ok()?;
        if let Some(near) = nearest(name, here.iter().map(ResourceExt::name_any)) {
            return Some(format!(" Did you mean {near}?"));
        }
        let (all, named) = (Api::<K>::all(self.client.clone()), format!("metadata.name={name}"));
        let elsewhere = call("list names", all.list(&ListParams::default().fields(&named))).await.ok()?;
        let namespace = elsewhere.items.first()?.namespace()?;
        Some(format!(" There is one in {namespace}: add -n {namespace}."))
    }

    /// Creates the object under a name that begins with that of its queue.
    pub(super) async fn create<K: Object>(&self, doing: &str, queue: &str, mut object: K) -> Result<K, Failure> {
        let prefix: String = queue.chars().take(50).collect();
        object.meta_mut().name = None;
        object.meta_mut().generate_name = Some(format!("{}-", prefix.trim_end_matches('.')));
        let params = PostParams { field_manager: Some(MANAGER.into()), ..PostParams::default() };
        call(doing, self.api::<K>().create(&params, &object)).await
    }

    /// The object as it is once it has changed, or after a few seconds.
    pub async fn changed<K: Object>(&self, known: &K) -> Result<K, Failure> {
        if timeout(WATCH, self.watch(known)).await == Ok(false) {
            sleep(POLL).await;
        }
        let name = known.name_any();
        match call(&format!("see {name}"), self.api::<K>().get(&name)).await {
            Ok(found) if found.uid() == known.uid() => Ok(found),
            Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
            _ => Err(FailureKind::NotFound.saying(format!("{name} was deleted."))),
        }
    }

    /// Whether a change was seen. Why none was is found out by the request that follows.
    async fn watch<K: Object>(&self, known: &K) -> bool {
        let params = WatchParams::default().fields(&format!("metadata.name={}", known.name_any())).disable_bookmarks();
        let (api, version) = (self.api::<K>(), known.resource_version().unwrap_or_default());
        let Ok(events) = api.watch(&params, &version).await else { return false };
        matches!(std::pin::pin!(events).next().await, Some(Ok(WatchEvent::Modified(_) | WatchEvent::Deleted(_))))
    }

    pub fn operator_is_silent(&self) -> Failure {
        FailureKind::Unavailable.saying(format!(
            "The operator does not answer. It is down, or does not watch namespace {}. Its pods:\n  \
             kubectl get pods -A -l app.kubernetes.io/name=redrive{}",
            self.namespace, self.flags
        ))
    }
}

/// One request, within a time. `doing`: see [`Failure::of`].
pub async fn call<T>(doing: &str, request: impl Future<Output = kube::Result<T>>) -> Result<T, Failure> {
    let late = |_| FailureKind::Unavailable.saying(format!("The cluster does not answer the request to {doing}."));
    timeout(REQUEST_TIMEOUT, request).await.map_err(late)?.map_err(|error| Failure::of(doing, &error))
}

/// kube puts names into the path as they are, where a `/` or `?` would make it another request.
fn segment(name: &str) -> String {
    form_urlencoded::byte_serialize(name.as_bytes()).collect()
}
