//! Indexes ShareGroupDLQs by group and topic, so that a reconcile does not scan them all.

use crate::api::ShareGroupDLQ;
use futures::future::join_all;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;

/// How long to wait for the initial lists.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);

/// A watched object. One that fails to parse is still delivered, so it does not break the watch.
pub type Guarded = DeserializeGuard<ShareGroupDLQ>;

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ObjectKey {
    /// The number of the watch that delivers the object.
    pub watch: usize,
    pub object: ObjectRef<Guarded>,
}

impl ObjectKey {
    fn new(watch: usize, object: &Guarded) -> Self {
        Self {
            watch,
            object: ObjectRef::from_obj(object),
        }
    }
}

/// A Kafka resource that an object names in its spec or status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Target {
    Group(String),
    TopicName(String),
    TopicId(String),
}

#[derive(Default)]
struct Entries {
    by_target: HashMap<Target, Vec<Arc<ObjectKey>>>,
    by_object: HashMap<Arc<ObjectKey>, Vec<Target>>,
}

pub struct ObjectIndex {
    /// One store per watch.
    stores: Vec<Store<Guarded>>,
    entries: Mutex<Entries>,
    synced: OnceCell<()>,
}

impl ObjectIndex {
    pub fn new(stores: Vec<Store<Guarded>>) -> Self {
        Self {
            stores,
            entries: Mutex::default(),
            synced: OnceCell::new(),
        }
    }

    /// Waits for every watch's initial list. Until then, a group that another object holds would
    /// appear free. A namespace that cannot be listed delays the others by at most
    /// [`SYNC_TIMEOUT`].
    pub async fn wait_until_synced(&self) {
        let wait = async {
            let ready = join_all(self.stores.iter().map(Store::wait_until_ready));
            if timeout(SYNC_TIMEOUT, ready).await.is_err() {
                tracing::warn!(
                    "cannot list the ShareGroupDLQs of some namespaces; continuing without them"
                );
            }
        };
        self.synced.get_or_init(|| wait).await;
    }

    /// Applies a watch event. The watch's store must already reflect it.
    pub fn update(&self, watch: usize, event: &Event<Guarded>) {
        match event {
            Event::Apply(object) => self.entries.lock().put(watch, object),
            Event::Delete(object) => self.entries.lock().remove(&ObjectKey::new(watch, object)),
            // A restarted watch does not report the deletions that it missed.
            Event::InitDone => self
                .entries
                .lock()
                .replace(watch, &self.stores[watch].state()),
            Event::Init | Event::InitApply(_) => {}
        }
    }

    /// Returns the objects that name this group, topic name or topic ID. `id` is in the format of
    /// the status.
    pub fn candidates(&self, group: &str, topic: &str, id: Option<String>) -> Vec<Arc<Guarded>> {
        let targets = [Target::Group(group.into()), Target::TopicName(topic.into())];
        let keys = self
            .entries
            .lock()
            .find(targets.into_iter().chain(id.map(Target::TopicId)));
        keys.iter()
            .filter_map(|key| self.stores[key.watch].get(&key.object))
            .collect()
    }

    pub fn with_group(&self, group: &str) -> Vec<Arc<Guarded>> {
        self.in_group(group)
            .iter()
            .filter_map(|key| self.stores[key.watch].get(&key.object))
            .collect()
    }

    pub fn in_group(&self, group: &str) -> HashSet<Arc<ObjectKey>> {
        self.entries.lock().find([Target::Group(group.into())])
    }
}

impl Entries {
    fn put(&mut self, watch: usize, object: &Guarded) {
        let key = Arc::new(ObjectKey::new(watch, object));
        let targets = object.0.as_ref().map(targets).unwrap_or_default();
        if self.by_object.get(&key) == Some(&targets) {
            return;
        }
        self.remove(&key);
        for target in &targets {
            self.by_target
                .entry(target.clone())
                .or_default()
                .push(key.clone());
        }
        self.by_object.insert(key, targets);
    }

    fn remove(&mut self, key: &ObjectKey) {
        for target in self.by_object.remove(key).unwrap_or_default() {
            if let Some(keys) = self.by_target.get_mut(&target) {
                if let Some(index) = keys.iter().position(|other| **other == *key) {
                    keys.swap_remove(index);
                }
                if keys.is_empty() {
                    self.by_target.remove(&target);
                }
            }
        }
    }

    fn replace(&mut self, watch: usize, objects: &[Arc<Guarded>]) {
        let old_keys: Vec<_> = self
            .by_object
            .keys()
            .filter(|key| key.watch == watch)
            .cloned()
            .collect();
        for key in old_keys.iter() {
            self.remove(key);
        }
        for object in objects.iter() {
            self.put(watch, object);
        }
    }

    fn find(&self, targets: impl IntoIterator<Item = Target>) -> HashSet<Arc<ObjectKey>> {
        targets
            .into_iter()
            .filter_map(|target| self.by_target.get(&target))
            .flatten()
            .cloned()
            .collect()
    }
}

fn targets(object: &ShareGroupDLQ) -> Vec<Target> {
    let status = object
        .status
        .as_ref()
        .and_then(|status| status.topic.as_ref());
    let names = object
        .spec
        .topic
        .name
        .iter()
        .chain(status.map(|topic| &topic.name));
    let names = names.cloned().map(Target::TopicName);
    let id = status
        .and_then(|topic| topic.id.clone())
        .map(Target::TopicId);
    [Target::Group(object.spec.group_id.clone())]
        .into_iter()
        .chain(names)
        .chain(id)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TopicStatus;
    use crate::controllers::queue::share::plan::fixtures;
    use kube::runtime::reflector;
    use kube::runtime::reflector::store::Writer;

    struct Fixture {
        index: ObjectIndex,
        writer: Writer<Guarded>,
    }

    impl Fixture {
        fn new() -> Self {
            let (store, writer) = reflector::store();
            Self {
                index: ObjectIndex::new(vec![store]),
                writer,
            }
        }

        fn deliver(&mut self, event: Event<Guarded>) {
            self.writer.apply_watcher_event(&event);
            self.index.update(0, &event);
        }

        fn candidates(&self, group: &str, topic: &str, id: Option<&str>) -> Vec<String> {
            let candidates = self.index.candidates(group, topic, id.map(str::to_owned));
            let mut names: Vec<_> = candidates
                .iter()
                .map(|object| object.0.as_ref().expect("parsed"))
                .collect();
            names.sort_by_key(|object| object.metadata.name.clone());
            names
                .iter()
                .filter_map(|object| object.metadata.name.clone())
                .collect()
        }
    }

    fn object(name: &str, group: &str, topic: Option<&str>) -> ShareGroupDLQ {
        let mut object = fixtures::object();
        object.metadata.name = Some(name.into());
        object.spec.group_id = group.into();
        object.spec.topic.name = topic.map(str::to_owned);
        object.status = None;
        object
    }

    fn guarded(object: ShareGroupDLQ) -> Guarded {
        DeserializeGuard(Ok(object))
    }

    #[test]
    fn index_follows_updates_and_deletions() {
        let mut fixture = Fixture::new();
        fixture.deliver(Event::Apply(guarded(object(
            "a",
            "orders",
            Some("dlq.orders"),
        ))));
        let mut other = object("b", "carts", None);
        fixture.deliver(Event::Apply(guarded(other.clone())));
        assert_eq!(fixture.candidates("orders", "dlq.carts", None), ["a"]);
        assert_eq!(fixture.candidates("carts", "dlq.orders", None), ["a", "b"]);
        assert!(fixture.candidates("none", "none", Some("id")).is_empty());

        let topic = TopicStatus {
            name: "dlq.carts".into(),
            id: Some("id".into()),
            ..TopicStatus::default()
        };
        other.status.get_or_insert_default().topic = Some(topic);
        fixture.deliver(Event::Apply(guarded(other.clone())));
        assert_eq!(fixture.candidates("none", "dlq.carts", None), ["b"]);
        assert_eq!(fixture.candidates("none", "none", Some("id")), ["b"]);

        other.status = None;
        fixture.deliver(Event::Apply(guarded(other.clone())));
        assert!(
            fixture
                .candidates("none", "dlq.carts", Some("id"))
                .is_empty()
        );
        fixture.deliver(Event::Delete(guarded(other)));
        assert!(fixture.candidates("carts", "dlq.carts", None).is_empty());
    }

    #[test]
    fn relist_drops_deleted_objects() {
        let mut fixture = Fixture::new();
        fixture.deliver(Event::Apply(guarded(object("a", "orders", None))));
        fixture.deliver(Event::Init);
        fixture.deliver(Event::InitApply(guarded(object("b", "orders", None))));
        assert_eq!(
            fixture.candidates("orders", "", None),
            ["a"],
            "unchanged until the list is complete"
        );
        fixture.deliver(Event::InitDone);
        assert_eq!(fixture.candidates("orders", "", None), ["b"]);
        assert_eq!(fixture.index.in_group("orders").len(), 1);
    }
}
