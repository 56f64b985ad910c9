//! All ShareGroupDLQs there are, found by what they touch, so that no look at one is a look at all.

use crate::api::ShareGroupDLQ;
use futures::future::join_all;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher::Event;
use parking_lot::{Mutex, MutexGuard};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;

/// How long the first lists may take.
const PATIENCE: Duration = Duration::from_secs(10);

/// An object as the watch brings it: one that does not parse is an item like any other.
pub type Guarded = DeserializeGuard<ShareGroupDLQ>;

/// An object, and which of the watches brings it.
pub type Place = (usize, ObjectRef<Guarded>);

/// What two objects can both touch, as their specs and statuses name it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Touched {
    Group(String),
    TopicName(String),
    TopicId(String),
}

#[derive(Default)]
struct Index {
    by_touched: HashMap<Touched, Vec<Arc<Place>>>,
    touched_by: HashMap<Arc<Place>, Vec<Touched>>,
}

pub struct Register {
    /// What each watch has brought.
    stores: Vec<Store<Guarded>>,
    index: Mutex<Index>,
    complete: OnceCell<()>,
}

impl Register {
    pub fn new(stores: Vec<Store<Guarded>>) -> Self {
        Self { stores, index: Mutex::default(), complete: OnceCell::new() }
    }

    /// Returns once every watch has brought what there is: before that, another's group would look like nobody's. A namespace
    /// that can't be read holds the others up for [`PATIENCE`] only.
    pub async fn complete(&self) {
        let all = async {
            let ready = join_all(self.stores.iter().map(Store::wait_until_ready));
            if timeout(PATIENCE, ready).await.is_err() {
                tracing::warn!("the ShareGroupDLQs of some namespaces can't be listed: going on without them");
            }
        };
        self.complete.get_or_init(|| all).await;
    }

    /// Takes in what a watch brings, once its store has it.
    pub fn note(&self, watch: usize, event: &Event<Guarded>) {
        match event {
            Event::Apply(object) => self.index().put(watch, object),
            Event::Delete(object) => self.index().remove(&(watch, ObjectRef::from_obj(object))),
            // Begun anew, a watch does not tell what was deleted meanwhile.
            Event::InitDone => self.index().replace(watch, &self.listed(watch)),
            Event::Init | Event::InitApply(_) => {}
        }
    }

    /// All that a watch has brought, in the order of a list: the store's own differs from one process to the next.
    pub fn listed(&self, watch: usize) -> Vec<Arc<Guarded>> {
        let mut all = self.stores[watch].state();
        all.sort_by_cached_key(|object| (object.namespace(), object.name_any()));
        all
    }

    /// Those of the group, or of a topic of that name or id. `id` as statuses have it.
    pub fn near(&self, group: &str, topic: &str, id: Option<String>) -> Vec<Arc<Guarded>> {
        let touched = [Touched::Group(group.into()), Touched::TopicName(topic.into())];
        let group_topics = self.index().find(touched.into_iter().chain(id.map(Touched::TopicId)));
        group_topics.iter().filter_map(|place| self.stores[place.0].get(&place.1)).collect()
    }

    pub fn of_group(&self, group: &str) -> HashSet<Arc<Place>> {
        self.index().find([Touched::Group(group.into())])
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.index.lock()
    }
}

impl Index {
    fn put(&mut self, watch: usize, object: &Guarded) {
        let place = Arc::new((watch, ObjectRef::from_obj(object)));
        let touched = object.0.as_ref().map(touched).unwrap_or_default();
        if self.touched_by.get(&place) == Some(&touched) {
            return;
        }
        self.remove(&place);
        for one in &touched {
            self.by_touched.entry(one.clone()).or_default().push(place.clone());
        }
        self.touched_by.insert(place, touched);
    }

    fn remove(&mut self, place: &Place) {
        for touched in self.touched_by.remove(place).unwrap_or_default() {
            if let Some(group_topics) = self.by_touched.get_mut(&touched) {
                if let Some(at) = group_topics.iter().position(|other| **other == *place) {
                    group_topics.swap_remove(at);
                }
                if group_topics.is_empty() {
                    self.by_touched.remove(&touched);
                }
            }
        }
    }

    fn replace(&mut self, watch: usize, objects: &[Arc<Guarded>]) {
        let before: Vec<_> = self.touched_by.keys().filter(|place| place.0 == watch).cloned().collect();
        before.iter().for_each(|place| self.remove(place));
        objects.iter().for_each(|object| self.put(watch, object));
    }

    fn find(&self, touched: impl IntoIterator<Item = Touched>) -> HashSet<Arc<Place>> {
        touched.into_iter().filter_map(|one| self.by_touched.get(&one)).flatten().cloned().collect()
    }
}

fn touched(object: &ShareGroupDLQ) -> Vec<Touched> {
    let seen = object.status.as_ref().and_then(|status| status.topic.as_ref());
    let names = object.spec.topic.name.iter().chain(seen.map(|topic| &topic.name));
    let names = names.cloned().map(Touched::TopicName);
    let id = seen.and_then(|topic| topic.id.clone()).map(Touched::TopicId);
    [Touched::Group(object.spec.group_id.clone())].into_iter().chain(names).chain(id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::TopicStatus;
    use crate::controllers::share_group_dlq::plan::fixtures;
    use kube::runtime::reflector;
    use kube::runtime::reflector::store::Writer;

    struct World {
        register: Register,
        writer: Writer<Guarded>,
    }

    impl World {
        fn new() -> Self {
            let (store, writer) = reflector::store();
            Self { register: Register::new(vec![store]), writer }
        }

        fn see(&mut self, event: Event<Guarded>) {
            self.writer.apply_watcher_event(&event);
            self.register.note(0, &event);
        }

        fn near(&self, group: &str, topic: &str, id: Option<&str>) -> Vec<String> {
            let found = self.register.near(group, topic, id.map(str::to_owned));
            let mut names: Vec<_> = found.iter().map(|object| object.0.as_ref().expect("parsed")).collect();
            names.sort_by_key(|object| object.metadata.name.clone());
            names.iter().filter_map(|object| object.metadata.name.clone()).collect()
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
    fn objects_are_found_by_group_topic_and_id_as_they_change_and_go() {
        let mut world = World::new();
        world.see(Event::Apply(guarded(object("a", "orders", Some("dlq.orders")))));
        let mut other = object("b", "carts", None);
        world.see(Event::Apply(guarded(other.clone())));
        assert_eq!(world.near("orders", "dlq.carts", None), ["a"]);
        assert_eq!(world.near("carts", "dlq.orders", None), ["a", "b"]);
        assert!(world.near("none", "none", Some("id")).is_empty());

        let topic = TopicStatus { name: "dlq.carts".into(), id: Some("id".into()), ..TopicStatus::default() };
        other.status.get_or_insert_default().topic = Some(topic);
        world.see(Event::Apply(guarded(other.clone())));
        assert_eq!(world.near("none", "dlq.carts", None), ["b"]);
        assert_eq!(world.near("none", "none", Some("id")), ["b"]);

        other.status = None;
        world.see(Event::Apply(guarded(other.clone())));
        assert!(world.near("none", "dlq.carts", Some("id")).is_empty());
        world.see(Event::Delete(guarded(other)));
        assert!(world.near("carts", "dlq.carts", None).is_empty());
    }

    #[test]
    fn what_was_deleted_while_the_watch_was_away_is_forgotten() {
        let mut world = World::new();
        world.see(Event::Apply(guarded(object("a", "orders", None))));
        world.see(Event::Init);
        world.see(Event::InitApply(guarded(object("b", "orders", None))));
        assert_eq!(world.near("orders", "", None), ["a"], "as it was, until all is there");
        world.see(Event::InitDone);
        assert_eq!(world.near("orders", "", None), ["b"]);
        assert_eq!(world.register.of_group("orders").len(), 1);
    }
}
