//! What the controllers share: built by the operator for one term of leadership, used by `dlq` and `replay`.
//!
//! It stands apart from `operator` so that the controllers need not know how an operator campaigns, serves or stops.

use crate::connect::{Clusters, Connections};
use crate::engine::ownership::registry::Ownerships;
use crate::ledger::Histories;
use crate::queue::corrections::Corrections;
use crate::runtime::{Config, Events, Leadership, Metrics};
use kube::core::NamespaceResourceScope;
use kube::core::error_boundary::InvalidObject;
use kube::{Api, Client, Resource, ResourceExt};

/// Everything a controller needs, for one term: another term has another context, which shares all but the leadership.
#[derive(Clone)]
pub struct Context {
    /// For calls: they end in time.
    pub client: Client,
    pub watching: Client,
    pub config: Config,
    pub leadership: Leadership,
    pub events: Events,
    pub metrics: Metrics,
    pub clusters: Clusters,
    pub connections: Connections,
    pub corrections: Corrections,
    pub histories: Histories,
    pub ownerships: Ownerships,
}

impl Context {
    /// The objects of one kind in one namespace.
    pub fn namespaced<K>(&self, namespace: &str) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// One `Api` per namespace to watch, or a single one over all of them where none is named.
    pub fn watched<K>(&self) -> Vec<Api<K>>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        if self.config.namespaces.is_empty() {
            return vec![Api::all(self.watching.clone())];
        }
        let of = |namespace: &String| Api::namespaced(self.watching.clone(), namespace);
        self.config.namespaces.iter().map(of).collect()
    }

    /// Tells of an object whose spec is not one. `controller` is also what kubectl calls the kind.
    pub fn tell_broken<K: Resource<DynamicType = ()>>(&self, controller: &str, broken: &K, error: &InvalidObject) {
        let name = broken.name_any();
        let namespace = broken.namespace().unwrap_or_default();
        let note = format!(
            "this object can't be read and is left alone: {error}. Mend it: kubectl -n {namespace} edit {controller} {name}"
        );
        tracing::error!(%name, namespace, "{note}");
        self.metrics.failed(controller, "InvalidObject");
        self.events.warning(&broken.object_ref(&()), "InvalidObject", "Parse", note);
    }
}
