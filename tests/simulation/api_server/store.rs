//! Stores the objects of one kind, with resource versions, finalizers, lists and watches.

use super::{NAMESPACE, failure_status, time};
use crate::system::now;
use axum::body::Body;
use bytes::Bytes;
use futures::channel::mpsc;
use kube::api::ObjectMeta;
use kube::core::object::{HasSpec, HasStatus};
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;
use std::convert::Infallible;

pub struct Store<K> {
    pub objects: BTreeMap<String, K>,
    /// The objects whose status was written, until the workload takes them to check.
    pub written: Vec<K>,
    /// The number of upcoming writes before which another client modifies the object.
    pub conflicts: u32,
    /// The page size of lists. A small page size models a cluster with many objects.
    pub page_size: usize,
    /// All watch events so far. A resourceVersion is the number of events up to that change.
    watch_events: Vec<Bytes>,
    /// A watch that starts before this version gets 410 Gone.
    oldest_version: usize,
    watches: Vec<Watch>,
    stalled: Vec<Watch>,
    /// The version and remaining objects of each paginated list. A continue token is an index into
    /// this.
    continuations: Vec<(usize, Vec<K>)>,
}

type Watch = mpsc::UnboundedSender<Result<Bytes, Infallible>>;

#[derive(serde::Deserialize)]
struct Patch<S> {
    metadata: ObjectMeta,
    status: Option<S>,
}

impl<K> Default for Store<K> {
    fn default() -> Self {
        Self {
            objects: BTreeMap::new(),
            written: Vec::new(),
            conflicts: 0,
            page_size: usize::MAX,
            watch_events: Vec::new(),
            oldest_version: 0,
            watches: Vec::new(),
            stalled: Vec::new(),
            continuations: Vec::new(),
        }
    }
}

impl<
    K: Resource + HasSpec + HasStatus<Status: DeserializeOwned> + Clone + Serialize + DeserializeOwned,
> Store<K>
{
    /// Handles a request. `path` is the part of the URL path after the resource name, such as
    /// `dlqreplays`.
    pub(super) fn handle(
        &mut self,
        method: &str,
        path: &[&str],
        query: &str,
        body: &[u8],
    ) -> Result<Body, u16> {
        let numeric_param = |key: &str| {
            query
                .split('&')
                .find_map(|pair| pair.strip_prefix(key)?.parse::<usize>().ok())
        };
        match (method, path) {
            ("GET", []) if query.contains("watch=true") => Ok(self
                .watch(numeric_param("resourceVersion=").expect("a watch has a resourceVersion"))),
            ("GET", []) => Ok(self.list(numeric_param("limit="), numeric_param("continue="))),
            ("GET", [name]) => Ok(json!(self.objects.get(*name).ok_or(404_u16)?)
                .to_string()
                .into()),
            ("POST", []) => self.create_from(body),
            ("DELETE", [name]) if self.objects.contains_key(*name) => {
                Ok(json!(self.delete(name)).to_string().into())
            }
            ("DELETE", [_]) => Err(404),
            ("PATCH", [name]) if body.starts_with(br#"{"spec""#) => self.merge_spec(name, body),
            ("PATCH", [name]) => {
                let (mut object, patch) = self.admit(name, body)?;
                object.meta_mut().finalizers = Some(
                    patch
                        .metadata
                        .finalizers
                        .expect("a patch of the finalizers"),
                );
                Ok(self.store(object).into())
            }
            ("PATCH", [name, "status"]) => {
                let (mut object, patch) = self.admit(name, body)?;
                *object.status_mut() = patch.status;
                self.written.push(object.clone());
                Ok(self.store(object).into())
            }
            _ => panic!("the model API server does not support {method} {path:?}"),
        }
    }

    fn create_from(&mut self, body: &[u8]) -> Result<Body, u16> {
        let object: K = serde_json::from_slice(body).expect("an object");
        let name = object.name_any();
        if self.objects.contains_key(&name) {
            return Err(409);
        }
        self.create(object, &format!("uid-{}", self.watch_events.len()));
        Ok(json!(self.objects[&name]).to_string().into())
    }

    /// Applies a merge patch of the spec's top-level fields.
    fn merge_spec(&mut self, name: &str, body: &[u8]) -> Result<Body, u16> {
        let mut object = json!(self.objects.get(name).ok_or(404_u16)?);
        let patch: serde_json::Value = serde_json::from_slice(body).expect("a patch");
        for (field, value) in patch["spec"].as_object().expect("a patch of the spec") {
            object["spec"][field] = value.clone();
        }
        let mut object: K = serde_json::from_value(object).expect("an object");
        *object.meta_mut().generation.get_or_insert(0) += 1;
        Ok(self.store(object).into())
    }

    fn admit(&mut self, name: &str, patch: &[u8]) -> Result<(K, Patch<K::Status>), u16> {
        if self.conflicts > 0 {
            self.conflicts -= 1;
            self.change(name, |object| {
                object
                    .labels_mut()
                    .extend([("touched".into(), now().to_string())])
            });
        }
        let patch: Patch<_> = serde_json::from_slice(patch).expect("a patch");
        let object = self.objects.get(name).ok_or(404_u16)?;
        let matches = |precondition: &Option<String>, stored| {
            precondition.is_none() || *precondition == stored
        };
        let is_current = matches(&patch.metadata.uid, object.uid())
            && matches(&patch.metadata.resource_version, object.resource_version());
        if is_current {
            Ok((object.clone(), patch))
        } else {
            Err(409)
        }
    }

    fn list(&mut self, limit: Option<usize>, token: Option<usize>) -> Body {
        let (version, mut items) = match token {
            Some(token) => self.continuations[token].clone(),
            None => (
                self.watch_events.len(),
                self.objects.values().cloned().collect(),
            ),
        };
        let mut metadata = json!({"resourceVersion": version.to_string()});
        if limit.is_some() && items.len() > self.page_size {
            metadata["continue"] = self.continuations.len().to_string().into();
            self.continuations
                .push((version, items.split_off(self.page_size)));
        }
        json!({"metadata": metadata, "items": items})
            .to_string()
            .into()
    }

    fn watch(&mut self, version: usize) -> Body {
        if version < self.oldest_version {
            return event("ERROR", &failure_status(410)).into();
        }
        let (watch, receiver) = mpsc::unbounded();
        for event in &self.watch_events[version..] {
            watch
                .unbounded_send(Ok(event.clone()))
                .expect("the receiver is still in scope");
        }
        self.watches.push(watch);
        Body::from_stream(receiver)
    }

    /// Counts the watches that are open and not stalled.
    pub fn active_watches(&self) -> usize {
        self.watches
            .iter()
            .filter(|watch| !watch.is_closed())
            .count()
    }

    /// Keeps the current watches open but stops delivering events to them.
    pub(super) fn stall_watches(&mut self) {
        self.stalled.append(&mut self.watches);
    }

    /// Closes all watches. A client that missed an event has to relist.
    pub(super) fn close_watches(&mut self) {
        self.watches.clear();
        self.stalled.clear();
        self.oldest_version = self.watch_events.len();
    }

    pub fn create(&mut self, mut object: K, uid: &str) {
        let metadata = object.meta_mut();
        metadata.namespace = Some(NAMESPACE.into());
        metadata.uid = Some(uid.into());
        metadata.generation = Some(1);
        metadata.creation_timestamp = Some(time(now()));
        self.store(object);
    }

    pub fn edit(&mut self, name: &str, change: impl FnOnce(&mut K::Spec)) {
        self.change(name, |object| {
            change(object.spec_mut());
            *object.meta_mut().generation.get_or_insert(0) += 1;
        });
    }

    /// Modifies the object, if it still exists, without changing its generation.
    pub fn change(&mut self, name: &str, change: impl FnOnce(&mut K)) {
        let Some(mut object) = self.objects.get(name).cloned() else {
            return;
        };
        change(&mut object);
        self.store(object);
    }

    /// Marks the object as deleted and returns it. The object remains while it has finalizers.
    pub fn delete(&mut self, name: &str) -> K {
        let mut object = self.objects[name].clone();
        if object.meta().deletion_timestamp.is_none() {
            object.meta_mut().deletion_timestamp = Some(time(now()));
            *object.meta_mut().generation.get_or_insert(0) += 1;
            self.store(object.clone());
        }
        object
    }

    /// Deletes all objects, whatever their finalizers, and returns them.
    pub fn purge(&mut self) -> Vec<K> {
        let objects: Vec<_> = self.objects.values().cloned().collect();
        for mut object in objects.iter().cloned() {
            object.meta_mut().finalizers = None;
            object.meta_mut().deletion_timestamp = Some(time(now()));
            self.store(object);
        }
        objects
    }

    fn store(&mut self, mut object: K) -> String {
        object.meta_mut().resource_version = Some((self.watch_events.len() + 1).to_string());
        let json = serde_json::to_string(&object).expect("an object");
        let event_type =
            if object.meta().deletion_timestamp.is_some() && object.finalizers().is_empty() {
                self.objects.remove(&object.name_any());
                "DELETED"
            } else {
                self.objects
                    .insert(object.name_any(), object)
                    .map_or("ADDED", |_| "MODIFIED")
            };
        let line = event(event_type, &json);
        self.watches
            .retain(|watch| watch.unbounded_send(Ok(line.clone())).is_ok());
        self.watch_events.push(line);
        json
    }
}

fn event(kind: &str, json: &str) -> Bytes {
    format!("{{\"type\":\"{kind}\",\"object\":{json}}}\n").into()
}
