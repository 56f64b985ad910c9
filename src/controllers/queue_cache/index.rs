//! Indexes the queues of one kind by group and topic, so that a reconcile does not scan them all.

use crate::api::QueueResource;
use kube::Resource;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// A ShareGroupDLQ or a ConsumerGroupDLQ, as a watch delivers it.
pub trait QueueObject: QueueResource + Resource<DynamicType = ()> + Clone + 'static {}

impl<K: QueueResource + Resource<DynamicType = ()> + Clone + 'static> QueueObject for K {}

/// A Kafka resource that a queue names in its spec or status, on any cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Target {
    Group(String),
    /// The name of the dead-letter topic.
    TopicName(String),
    /// The ID of the dead-letter topic, in the format of the status.
    TopicId(String),
    /// The name of a topic that the group reads.
    Source(String),
}

#[derive(PartialEq, Eq, Hash)]
struct ObjectKey {
    /// The number of the watch that delivers the object.
    watch: usize,
    namespace: String,
    name: String,
}

impl ObjectKey {
    fn new(watch: usize, object: &impl Resource) -> Self {
        let metadata = object.meta();
        Self {
            watch,
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
        }
    }
}

#[derive(Default)]
struct Entries {
    by_target: HashMap<Target, Vec<Arc<ObjectKey>>>,
    by_object: HashMap<Arc<ObjectKey>, Vec<Target>>,
}

pub struct QueueIndex<K: QueueObject> {
    /// One store per watch.
    stores: Vec<Store<DeserializeGuard<K>>>,
    entries: Mutex<Entries>,
}

impl<K: QueueObject> Default for QueueIndex<K> {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl<K: QueueObject> QueueIndex<K> {
    pub fn new(stores: Vec<Store<DeserializeGuard<K>>>) -> Self {
        Self {
            stores,
            entries: Mutex::default(),
        }
    }

    /// Applies a watch event. The watch's store must already reflect it.
    pub fn update(&self, watch: usize, event: &Event<DeserializeGuard<K>>) {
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

    /// Returns each object that names one of the targets once, in no particular order.
    pub fn find(&self, targets: &[Target]) -> Vec<Arc<DeserializeGuard<K>>> {
        let keys = self.entries.lock().find(targets);
        let get = |key: &Arc<ObjectKey>| {
            self.stores[key.watch].get(&ObjectRef::new(&key.name).within(&key.namespace))
        };
        keys.iter().filter_map(get).collect()
    }
}

impl Entries {
    fn put<K: QueueObject>(&mut self, watch: usize, object: &DeserializeGuard<K>) {
        let key = Arc::new(ObjectKey::new(watch, object));
        let targets = match &object.0 {
            Ok(queue) => targets(queue),
            Err(_) => Vec::new(),
        };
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

    fn replace<K: QueueObject>(&mut self, watch: usize, objects: &[Arc<DeserializeGuard<K>>]) {
        let old_keys: Vec<_> = self
            .by_object
            .keys()
            .filter(|key| key.watch == watch)
            .cloned()
            .collect();
        for key in &old_keys {
            self.remove(key);
        }
        for object in objects {
            self.put(watch, object);
        }
    }

    fn find(&self, targets: &[Target]) -> HashSet<Arc<ObjectKey>> {
        targets
            .iter()
            .filter_map(|target| self.by_target.get(target))
            .flatten()
            .cloned()
            .collect()
    }
}

fn targets(queue: &dyn QueueResource) -> Vec<Target> {
    let mut targets = vec![Target::Group(queue.group_id().into())];
    if let Some(name) = queue.declared_topic() {
        targets.push(Target::TopicName(name.into()));
    }
    let Some(status) = queue.queue_status() else {
        return targets;
    };

    if let Some(topic) = &status.topic {
        targets.push(Target::TopicName(topic.name.clone()));
        targets.extend(topic.id.clone().map(Target::TopicId));
    }
    for source in &status.sources {
        targets.push(Target::Source(source.topic.clone()));
    }
    targets
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{ShareGroupDLQ, TopicStatus};
    use kube::ResourceExt;
    use kube::runtime::reflector;
    use kube::runtime::reflector::store::Writer;
    use serde_json::{Value, json};

    type Guarded = DeserializeGuard<ShareGroupDLQ>;

    struct Fixture {
        index: QueueIndex<ShareGroupDLQ>,
        writer: Writer<Guarded>,
    }

    impl Fixture {
        fn new() -> Self {
            let (store, writer) = reflector::store();
            Self {
                index: QueueIndex::new(vec![store]),
                writer,
            }
        }

        fn deliver(&mut self, event: Event<Guarded>) {
            self.writer.apply_watcher_event(&event);
            self.index.update(0, &event);
        }

        fn find(&self, targets: &[Target]) -> Vec<String> {
            let found = self.index.find(targets);
            let mut names: Vec<_> = found.iter().map(|object| object.name_any()).collect();
            names.sort();
            names
        }
    }

    fn object(name: &str, group: &str, topic: Option<&str>, status: Value) -> Guarded {
        let kafka = json!({"bootstrapServers": "kafka:9092"});
        let object = json!({
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {"kafka": kafka, "groupId": group, "topic": {"name": topic}},
            "status": status,
        });
        DeserializeGuard(Ok(serde_json::from_value(object).expect("a queue")))
    }

    fn group(name: &str) -> Target {
        Target::Group(name.into())
    }

    fn topic(name: &str) -> Target {
        Target::TopicName(name.into())
    }

    #[test]
    fn index_follows_updates_and_deletions() {
        let mut fixture = Fixture::new();
        let orders = object("a", "orders", Some("dlq.orders"), Value::Null);
        let carts = |status| object("b", "carts", None, status);
        fixture.deliver(Event::Apply(orders));
        fixture.deliver(Event::Apply(carts(Value::Null)));
        assert_eq!(fixture.find(&[group("orders"), topic("dlq.orders")]), ["a"]);
        assert_eq!(
            fixture.find(&[group("carts"), topic("dlq.orders")]),
            ["a", "b"]
        );

        let from_status = [
            topic("dlq.carts"),
            Target::TopicId("id".into()),
            Target::Source("clicks".into()),
        ];
        assert!(fixture.find(&from_status).is_empty());
        let topic_status = TopicStatus {
            name: "dlq.carts".into(),
            id: Some("id".into()),
            ..Default::default()
        };
        let source = json!({"topic": "clicks", "id": "other", "since": "2026-11-01T00:00:00Z"});
        let status = json!({"topic": topic_status, "sources": [source]});
        fixture.deliver(Event::Apply(carts(status)));
        for target in &from_status {
            assert_eq!(fixture.find(std::slice::from_ref(target)), ["b"]);
        }
        assert!(fixture.find(&[topic("clicks")]).is_empty());

        fixture.deliver(Event::Apply(carts(Value::Null)));
        assert!(fixture.find(&from_status).is_empty());
        fixture.deliver(Event::Delete(carts(Value::Null)));
        assert!(fixture.find(&[group("carts")]).is_empty());
    }

    #[test]
    fn relist_drops_deleted_objects() {
        let mut fixture = Fixture::new();
        fixture.deliver(Event::Apply(object("a", "orders", None, Value::Null)));
        fixture.deliver(Event::Init);
        fixture.deliver(Event::InitApply(object("b", "orders", None, Value::Null)));
        assert_eq!(
            fixture.find(&[group("orders")]),
            ["a"],
            "unchanged until the list is complete"
        );
        fixture.deliver(Event::InitDone);
        assert_eq!(fixture.find(&[group("orders")]), ["b"]);
        assert_eq!(fixture.index.entries.lock().by_object.len(), 1);
    }
}
