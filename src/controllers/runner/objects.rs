//! A controller's access to its runner.

use crate::controllers::supervisor::Supervised;
use crate::runtime::Backoff;
use kube::ResourceExt;
use kube::runtime::controller::ReconcileRequest;
use kube::runtime::reflector::{ObjectRef, Store};
use std::sync::Arc;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

/// The cached objects of one kind. There is one watch for each watched namespace, or a single one
/// for all.
pub struct Objects<K: Supervised> {
    pub stores: Vec<Store<K>>,
    pub backoff: Backoff,
    triggers: Vec<UnboundedSender<ReconcileRequest<K>>>,
    /// For each watch, whether its store has had a complete list.
    listed: watch::Sender<Vec<bool>>,
}

impl<K: Supervised> Default for Objects<K> {
    fn default() -> Self {
        Self {
            stores: Vec::new(),
            backoff: Backoff::default(),
            triggers: Vec::new(),
            listed: watch::Sender::default(),
        }
    }
}

impl<K: Supervised + Clone> Objects<K> {
    pub(super) fn add_watch(
        &mut self,
        store: Store<K>,
        trigger: UnboundedSender<ReconcileRequest<K>>,
    ) {
        self.stores.push(store);
        self.triggers.push(trigger);
        self.listed.send_modify(|listed| listed.push(false));
    }

    pub(super) fn mark_listed(&self, watch: usize) {
        self.listed.send_modify(|listed| listed[watch] = true);
    }

    /// Waits for the first list of every watch. `Store::wait_until_ready` cannot do that, because it
    /// wakes only the last of several waiters, and kube's own runner is one of them.
    pub async fn until_listed(&self) {
        let mut listed = self.listed.subscribe();
        // This cannot fail, because `self` holds the sender.
        let _ = listed.wait_for(|listed| !listed.contains(&false)).await;
    }

    /// Returns a watch's objects sorted by namespace and name, because the store's order varies
    /// between processes.
    pub(super) fn list(&self, watch: usize) -> Vec<Arc<K>> {
        let mut objects = self.stores[watch].state();
        objects.sort_by_cached_key(|object| (object.namespace(), object.name_any()));
        objects
    }

    pub fn get(&self, namespace: &str, name: &str) -> Option<Arc<K>> {
        let object = ObjectRef::new(name).within(namespace);
        self.stores.iter().find_map(|store| store.get(&object))
    }

    /// Requests a reconcile from the watch with this number.
    pub fn enqueue(&self, watch: usize, object: ObjectRef<K>) {
        // A closed channel means that the watch has shut down, so there is nothing to reconcile.
        let _ = self.triggers[watch].send(object.into());
    }

    /// Requests a reconcile if the object exists.
    pub fn enqueue_named(&self, namespace: &str, name: &str) {
        let object = ObjectRef::new(name).within(namespace);
        if let Some(watch) = self
            .stores
            .iter()
            .position(|store| store.get(&object).is_some())
        {
            self.enqueue(watch, object);
        }
    }
}
