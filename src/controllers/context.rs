//! What the controllers share during one term of leadership.
//!
//! It is separate from the manager, so that controllers know nothing about leader election, probes
//! or signals.

use super::packing::PackingRequests;
use super::queue_cache::QueueCache;
use super::replay::RecoveryRequests;
use super::replay_cache::ReplayCache;
use super::supervisor::Supervised;
use crate::api::{ConsumerGroupDLQ, DlqRef, QueueKind, QueueResource, ShareGroupDLQ};
use crate::connect::{ConnectionResolver, KubeResolver};
use crate::kafka::settings::Settings;
use crate::ledger::Follower;
use crate::runtime::object::if_exists;
use crate::runtime::{Config, Events, Metrics};
use kube::core::NamespaceResourceScope;
use kube::core::error_boundary::InvalidObject;
use kube::{Api, Client, Resource, ResourceExt};
use redrive_core::backlog::Backlogs;
use redrive_core::engine::ownership::registry::Ownerships;
use redrive_core::leadership::Leadership;
use redrive_core::memory::MemoryBudget;
use redrive_core::payload::edit::EditKey;
use redrive_core::payload::schemas::SchemaStore;
use redrive_core::queue::corrections::Corrections;
use redrive_core::queue::handle::Services;
use redrive_core::queue::mask_checks::MaskChecks;
use redrive_core::queue::observations::Observations;
use redrive_core::queue::pool::{AdminPool, LedgerPool};
use redrive_core::queue::positions::PositionChecks;
use redrive_core::queue::protections::Protections;
use redrive_core::queue::related::TopicFinder;
use redrive_core::start::Environment;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// Each term gets a new context. Connections, metrics and ownership records carry over.
#[derive(Clone)]
pub struct Context {
    /// For requests, which time out.
    pub client: Client,
    /// For watches, which don't.
    pub watch_client: Client,
    pub config: Config,
    pub leadership: Leadership,
    pub events: Events,
    pub metrics: Metrics,
    /// One admin client per Kafka connection.
    pub clusters: AdminPool,
    pub connections: ConnectionResolver,
    pub corrections: Corrections,
    pub ledgers: LedgerPool,
    pub memory: MemoryBudget,
    pub observations: Observations,
    pub positions: PositionChecks,
    pub protections: Protections,
    pub topics: TopicFinder,
    pub packing: PackingRequests,
    pub recoveries: RecoveryRequests,
    pub schemas: SchemaStore,
    pub mask_checks: MaskChecks,
    pub backlogs: Backlogs,
    pub queues: QueueCache,
    pub replays: ReplayCache,
    pub ownerships: Ownerships,
    pub edit_key: EditKey,
}

impl Context {
    /// Returns the parts of the context that a resolved queue holds on to.
    pub fn services(&self) -> Services {
        Services {
            resolver: Arc::new(KubeResolver {
                client: self.client.clone(),
                connections: self.connections.clone(),
            }),
            ledger: self.config.ledger(),
            clusters: self.clusters.clone(),
            ledgers: self.ledgers.clone(),
            memory: self.memory.clone(),
            directory: Arc::new(self.queues.clone()),
            observations: self.observations.clone(),
            positions: self.positions.clone(),
            schemas: self.schemas.clone(),
            topics: self.topics.clone(),
        }
    }

    pub fn environment(&self) -> Environment {
        Environment {
            leadership: self.leadership.clone(),
            ownerships: self.ownerships.clone(),
            corrections: self.corrections.clone(),
            backlogs: self.backlogs.clone(),
            edit_key: self.edit_key.clone(),
        }
    }

    pub fn follower(&self, settings: &Settings) -> Arc<Follower> {
        self.ledgers
            .follower(settings, &self.clusters.admin(settings))
    }

    pub fn namespaced<K>(&self, namespace: &str) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    /// Reads the queue that a replay or a query refers to. Returns `None` if it does not exist.
    pub async fn get_queue(
        &self,
        namespace: &str,
        queue: &DlqRef,
    ) -> kube::Result<Option<Box<dyn QueueResource>>> {
        match queue.kind {
            QueueKind::ShareGroupDLQ => {
                self.get_boxed::<ShareGroupDLQ>(namespace, &queue.name)
                    .await
            }
            QueueKind::ConsumerGroupDLQ => {
                self.get_boxed::<ConsumerGroupDLQ>(namespace, &queue.name)
                    .await
            }
        }
    }

    async fn get_boxed<K>(
        &self,
        namespace: &str,
        name: &str,
    ) -> kube::Result<Option<Box<dyn QueueResource>>>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + QueueResource
            + Clone
            + DeserializeOwned
            + 'static,
    {
        let queue = if_exists(self.namespaced::<K>(namespace).get(name)).await?;
        Ok(queue.map(|queue| Box::new(queue) as Box<dyn QueueResource>))
    }

    /// Returns one `Api` per watched namespace, or a single cluster-wide one.
    pub fn watched<K>(&self) -> Vec<Api<K>>
    where
        K: Resource<Scope = NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        if self.config.namespaces.is_empty() {
            return vec![Api::all(self.watch_client.clone())];
        }
        self.config
            .namespaces
            .iter()
            .map(|namespace| Api::namespaced(self.watch_client.clone(), namespace))
            .collect()
    }

    pub fn report_watch_error(&self, controller: &str, error: &kube::runtime::watcher::Error) {
        tracing::warn!(controller, %error, "a watch failed, retrying");
        self.metrics.failed(controller, "Watch");
    }

    /// Reports an object that can't be deserialized.
    pub fn report_invalid_object<K: Supervised>(&self, object: &K, error: &InvalidObject) {
        let controller = K::CONTROLLER;
        let name = object.name_any();
        let namespace = object.namespace().unwrap_or_default();
        let note = format!(
            "this object can't be read and is ignored: {error}. Fix it with: kubectl -n \
             {namespace} edit {controller} {name}"
        );
        tracing::error!(%name, namespace, "{note}");
        self.metrics.failed(controller, "InvalidObject");
        self.events
            .warning(&object.object_ref(&()), "InvalidObject", "Parse", note);
    }
}
