//! The objects of one kind: their versions, finalizers, lists and watches.

use super::{NAMESPACE, failure, time};
use crate::simulation::system::now;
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
    /// Those whose status was written, until they are taken from here.
    pub written: Vec<K>,
    /// Before each of so many writes to come, somebody else changes the object.
    pub conflicts: u32,
    /// Of a list. A small one stands for many objects.
    pub page_size: usize,
    /// As a watch tells them. A resourceVersion is their number.
    changes: Vec<Bytes>,
    /// No watch begins before this version.
    oldest: usize,
    watches: Vec<Watch>,
    stalled: Vec<Watch>,
    /// Version and remaining objects of lists. A continue token is their number.
    rests: Vec<(usize, Vec<K>)>,
}

type Watch = mpsc::UnboundedSender<Result<Bytes, Infallible>>;

#[derive(serde::Deserialize)]
struct Patch<S> {
    metadata: ObjectMeta,
    status: Option<S>,
}

impl<K> Default for Store<K> {
    fn default() -> Self {
        let (objects, written, changes, watches, stalled, rests) = Default::default();
        Self { objects, written, conflicts: 0, page_size: usize::MAX, changes, oldest: 0, watches, stalled, rests }
    }
}

impl<K: Resource + HasSpec + HasStatus<Status: DeserializeOwned> + Clone + Serialize> Store<K> {
    /// `path`: what follows the name of the kind.
    pub(super) fn answer(&mut self, method: &str, path: &[&str], query: &str, body: &[u8]) -> Result<Body, u16> {
        let number = |key: &str| query.split('&').find_map(|pair| pair.strip_prefix(key)?.parse::<usize>().ok());
        match (method, path) {
            ("GET", []) if query.contains("watch=true") => {
                Ok(self.watch(number("resourceVersion=").expect("where to go on")))
            }
            ("GET", []) => Ok(self.list(number("limit="), number("continue="))),
            ("GET", [name]) => Ok(json!(self.objects.get(*name).ok_or(404_u16)?).to_string().into()),
            ("PATCH", [name]) => {
                let (mut object, patch) = self.admit(name, body)?;
                object.meta_mut().finalizers = Some(patch.metadata.finalizers.expect("a patch of the finalizers"));
                Ok(self.store(object).into())
            }
            ("PATCH", [name, "status"]) => {
                let (mut object, patch) = self.admit(name, body)?;
                *object.status_mut() = patch.status;
                self.written.push(object.clone());
                Ok(self.store(object).into())
            }
            _ => panic!("the model API server does not offer {method} {path:?}"),
        }
    }

    fn admit(&mut self, name: &str, patch: &[u8]) -> Result<(K, Patch<K::Status>), u16> {
        if self.conflicts > 0 {
            self.conflicts -= 1;
            self.change(name, |object| object.labels_mut().extend([("touched".into(), now().to_string())]));
        }
        let patch: Patch<_> = serde_json::from_slice(patch).expect("a patch");
        let (object, asked) = (self.objects.get(name).ok_or(404_u16)?, &patch.metadata);
        let fits = |asked: &Option<String>, stored| asked.is_none() || *asked == stored;
        let is_current = fits(&asked.uid, object.uid()) && fits(&asked.resource_version, object.resource_version());
        if is_current { Ok((object.clone(), patch)) } else { Err(409) }
    }

    fn list(&mut self, limit: Option<usize>, token: Option<usize>) -> Body {
        let all = || (self.changes.len(), self.objects.values().cloned().collect());
        let (version, mut items) = token.map_or_else(all, |token| self.rests[token].clone());
        let mut metadata = json!({"resourceVersion": version.to_string()});
        if limit.is_some() && items.len() > self.page_size {
            metadata["continue"] = self.rests.len().to_string().into();
            self.rests.push((version, items.split_off(self.page_size)));
        }
        json!({"metadata": metadata, "items": items}).to_string().into()
    }

    fn watch(&mut self, version: usize) -> Body {
        if version < self.oldest {
            return event("ERROR", &failure(410)).into();
        }
        let (watch, changes) = mpsc::unbounded();
        for change in &self.changes[version..] {
            watch.unbounded_send(Ok(change.clone())).expect("the other end is here");
        }
        self.watches.push(watch);
        Body::from_stream(changes)
    }

    /// How many hear of a change at once.
    pub fn listeners(&self) -> usize {
        self.watches.iter().filter(|watch| !watch.is_closed()).count()
    }

    /// They stay open, and bring nothing more.
    pub(super) fn stall_watches(&mut self) {
        self.stalled.append(&mut self.watches);
    }

    /// Whoever has missed a change has to list anew.
    pub(super) fn end_watches(&mut self) {
        (self.watches, self.stalled, self.oldest) = (Vec::new(), Vec::new(), self.changes.len());
    }

    pub fn create(&mut self, mut object: K, uid: &str) {
        let metadata = object.meta_mut();
        (metadata.namespace, metadata.uid) = (Some(NAMESPACE.into()), Some(uid.into()));
        (metadata.generation, metadata.creation_timestamp) = (Some(1), Some(time(now())));
        self.store(object);
    }

    pub fn edit(&mut self, name: &str, change: impl FnOnce(&mut K::Spec)) {
        self.change(name, |object| {
            change(object.spec_mut());
            *object.meta_mut().generation.get_or_insert(0) += 1;
        });
    }

    /// Within its generation, if it is still there.
    pub fn change(&mut self, name: &str, change: impl FnOnce(&mut K)) {
        let Some(mut object) = self.objects.get(name).cloned() else { return };
        change(&mut object);
        self.store(object);
    }

    /// The object as it is deleted. It stays for as long as it has finalizers.
    pub fn delete(&mut self, name: &str) -> K {
        let mut object = self.objects[name].clone();
        if object.meta().deletion_timestamp.is_none() {
            object.meta_mut().deletion_timestamp = Some(time(now()));
            *object.meta_mut().generation.get_or_insert(0) += 1;
            self.store(object.clone());
        }
        object
    }

    fn store(&mut self, mut object: K) -> String {
        object.meta_mut().resource_version = Some((self.changes.len() + 1).to_string());
        let json = serde_json::to_string(&object).expect("an object");
        let change = if object.meta().deletion_timestamp.is_some() && object.finalizers().is_empty() {
            self.objects.remove(&object.name_any());
            "DELETED"
        } else {
            self.objects.insert(object.name_any(), object).map_or("ADDED", |_| "MODIFIED")
        };
        let line = event(change, &json);
        self.watches.retain(|watch| watch.unbounded_send(Ok(line.clone())).is_ok());
        self.changes.push(line);
        json
    }
}

fn event(kind: &str, json: &str) -> Bytes {
    format!("{{\"type\":\"{kind}\",\"object\":{json}}}\n").into()
}
