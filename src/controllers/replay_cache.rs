//! Lets other controllers read the DLQReplay controller's cache, so that they need no second watch.

use crate::api::{DLQReplay, DlqRef};
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;

type Guarded = DeserializeGuard<DLQReplay>;

/// Clones share the stores. The cache can be stale, and it is empty until the first list arrives.
#[derive(Clone, Default)]
pub struct ReplayCache(Arc<Mutex<Vec<Store<Guarded>>>>);

impl ReplayCache {
    pub fn set(&self, stores: Vec<Store<Guarded>>) {
        *self.0.lock() = stores;
    }

    pub fn uids(&self) -> BTreeSet<String> {
        let stores = self.0.lock().clone();
        let replays = stores.iter().flat_map(Store::state);
        replays.filter_map(|replay| replay.uid()).collect()
    }

    /// Applies `read` to each DLQReplay of a queue, in no particular order.
    pub fn of_queue<T>(
        &self,
        namespace: &str,
        queue: &DlqRef,
        read: impl Fn(&DLQReplay) -> Option<T>,
    ) -> Vec<T> {
        let refers = |replay: &DLQReplay| {
            replay.spec.dlq_ref == *queue && replay.metadata.namespace.as_deref() == Some(namespace)
        };
        let stores = self.0.lock().clone();
        let replays = stores
            .iter()
            .flat_map(|store| store.state_filter(|replay| replay.0.as_ref().is_ok_and(refers)));
        replays
            .filter_map(|replay| read(replay.0.as_ref().ok()?))
            .collect()
    }
}
