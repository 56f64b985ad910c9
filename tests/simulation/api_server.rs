//! As much of an API server as the controller of DLQReplays asks for. The ShareGroupDLQ is given, and always Ready.

use super::kafka::{CLUSTER, DEAD_LETTERS, GROUP, Kafka, LEDGER, SOURCE};
use super::system::{EPOCH, Millis, now};
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::Bytes;
use futures::channel::{mpsc, oneshot};
use kube::api::ObjectMeta;
use kube::{Client, ResourceExt};
use redrive::api::{DLQReplay, DLQReplaySpec, DLQReplayStatus};
use redrive::kafka::topic_id_text;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

pub const NAMESPACE: &str = "shop";

type Call = (Request<Bytes>, oneshot::Sender<Response<Body>>);

#[derive(Default)]
pub struct ApiServer {
    pub replays: BTreeMap<String, DLQReplay>,
    /// Until then no status is taken.
    pub refuses_until: Millis,
    /// The next status is taken, and its writer is told that it was not.
    pub loses_answer: bool,
    dlq: Bytes,
    /// As a watch tells them. A resourceVersion is their number.
    changes: Vec<Bytes>,
    watches: Vec<mpsc::UnboundedSender<Result<Bytes, Infallible>>>,
    calls: Arc<Mutex<Vec<Call>>>,
    written: Vec<DLQReplay>,
}

#[derive(serde::Deserialize)]
struct StatusPatch {
    metadata: ObjectMeta,
    status: DLQReplayStatus,
}

impl ApiServer {
    pub fn client(&self) -> Client {
        let calls = self.calls.clone();
        let service = tower::service_fn(move |request: Request<kube::client::Body>| {
            let (calls, (head, body), (back, answer)) = (calls.clone(), request.into_parts(), oneshot::channel());
            async move {
                let request = Request::from_parts(head, body.collect_bytes().await.expect("a body in memory"));
                calls.lock().expect("no panic while locked").push((request, back));
                answer.await
            }
        });
        Client::new(service, NAMESPACE)
    }

    pub fn is_busy(&self) -> bool {
        !self.calls.lock().expect("no panic while locked").is_empty()
    }

    /// Answers the calls that were made. The objects whose status was written.
    pub fn advance(&mut self) -> Vec<DLQReplay> {
        let calls = std::mem::take(&mut *self.calls.lock().expect("no panic while locked"));
        for (request, back) in calls {
            // The caller may have crashed since.
            drop(back.send(self.answer(&request).map_or_else(refusal, Response::new)));
        }
        std::mem::take(&mut self.written)
    }

    fn answer(&mut self, request: &Request<Bytes>) -> Result<Body, u16> {
        let path: Vec<_> = request.uri().path().split('/').collect();
        let query = request.uri().query().unwrap_or_default();
        let is_watch = query.contains("watch=true");
        match (request.method().as_str(), path.as_slice()) {
            (_, [_, _, "events.k8s.io", ..]) => Ok(r#"{"metadata": {}}"#.into()),
            ("GET", [.., "dlqreplays"]) if is_watch => Ok(self.watch(query)),
            ("GET", [.., "dlqreplays"]) => Ok(self.list(self.replays.values().collect())),
            ("GET", [.., "dlqreplays", name]) => Ok(json!(self.replays.get(*name).ok_or(404_u16)?).to_string().into()),
            ("PATCH", [.., "dlqreplays", name, "status"]) => self.write_status(name, request.body()),
            ("GET", [.., "sharegroupdlqs"]) if is_watch => {
                Ok(Body::from_stream(futures::stream::pending::<Result<Bytes, Infallible>>()))
            }
            // Told of it, the controller would look at its replays in an order that depends on memory addresses.
            ("GET", [.., "sharegroupdlqs"]) => Ok(self.list(Vec::new())),
            ("GET", [.., "sharegroupdlqs", _]) => Ok(self.dlq.clone().into()),
            _ => panic!("the model API server does not offer {} {}", request.method(), request.uri()),
        }
    }

    fn list(&self, items: Vec<&DLQReplay>) -> Body {
        json!({"metadata": {"resourceVersion": self.changes.len().to_string()}, "items": items}).to_string().into()
    }

    fn watch(&mut self, query: &str) -> Body {
        let version = query.split('&').find_map(|pair| pair.strip_prefix("resourceVersion=")?.parse::<usize>().ok());
        let (watch, changes) = mpsc::unbounded();
        for change in &self.changes[version.expect("where to go on")..] {
            watch.unbounded_send(Ok(change.clone())).expect("the other end is here");
        }
        self.watches.push(watch);
        Body::from_stream(changes)
    }

    pub fn end_watches(&mut self) {
        self.watches.clear();
    }

    fn write_status(&mut self, name: &str, patch: &[u8]) -> Result<Body, u16> {
        if now() < self.refuses_until {
            return Err(500);
        }
        let StatusPatch { metadata, status } = serde_json::from_slice(patch).expect("a status");
        let stored = self.replays.get(name).ok_or(404_u16)?;
        if metadata.resource_version.is_some() && metadata.resource_version != stored.metadata.resource_version {
            return Err(409);
        }
        let replay = DLQReplay { metadata: stored.metadata.clone(), spec: stored.spec.clone(), status: Some(status) };
        self.written.push(replay.clone());
        let answer = self.store("MODIFIED", replay);
        if std::mem::take(&mut self.loses_answer) { Err(500) } else { Ok(answer.into()) }
    }

    /// Its name is its uid too.
    pub fn create(&mut self, name: &str, spec: DLQReplaySpec) {
        let mut replay = DLQReplay::new(name, spec);
        let metadata = &mut replay.metadata;
        (metadata.namespace, metadata.uid, metadata.generation) = (Some(NAMESPACE.into()), Some(name.into()), Some(1));
        self.store("ADDED", replay);
    }

    pub fn edit(&mut self, name: &str, change: impl FnOnce(&mut DLQReplaySpec)) {
        let Some(mut replay) = self.replays.remove(name) else { return };
        change(&mut replay.spec);
        *replay.metadata.generation.get_or_insert(0) += 1;
        self.store("MODIFIED", replay);
    }

    pub fn delete(&mut self, name: &str) {
        self.store("DELETED", self.replays[name].clone());
        self.replays.remove(name);
    }

    fn store(&mut self, change: &str, mut replay: DLQReplay) -> String {
        replay.metadata.resource_version = Some((self.changes.len() + 1).to_string());
        let json = serde_json::to_string(&replay).expect("an object");
        let line = Bytes::from(format!("{{\"type\":\"{change}\",\"object\":{json}}}\n"));
        self.watches.retain(|watch| watch.unbounded_send(Ok(line.clone())).is_ok());
        self.changes.push(line);
        self.replays.insert(replay.name_any(), replay);
        json
    }

    /// Writes the ShareGroupDLQ as its controller would after a look at Kafka.
    pub fn describe(&mut self, kafka: &Kafka) {
        let time = |at: Millis| jiff::Timestamp::from_second((EPOCH + at) / 1000).expect("a time").to_string();
        let first_ledger = kafka.deleted.iter().find(|topic| topic.name == LEDGER).unwrap_or(&kafka.topics[LEDGER]);
        let (source, since) = (topic_id_text(kafka.topics[SOURCE].id), time(kafka.topics[SOURCE].created));
        let other_until = kafka.was_made_anew(SOURCE).then_some(&since);
        let ready =
            json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": time(0)});
        let status = json!({
            "conditions": [ready],
            "broker": {"clusterId": CLUSTER, "ledgerTopicId": topic_id_text(first_ledger.id)},
            "topic": {"name": DEAD_LETTERS},
            "sources": [{"topic": SOURCE, "id": source, "since": since, "otherUntil": other_until}],
        });
        let spec = json!({"groupId": GROUP, "kafka": way_to(kafka)});
        let dlq = json!({"metadata": {"name": GROUP, "namespace": NAMESPACE}, "spec": spec, "status": status});
        self.dlq = dlq.to_string().into();
    }
}

/// `spec.kafka`.
pub fn way_to(kafka: &Kafka) -> Value {
    json!({"bootstrapServers": format!("{}:{}", kafka.address.0, kafka.address.1)})
}

fn refusal(code: u16) -> Response<Body> {
    let reason = match code {
        404 => "NotFound",
        409 => "Conflict",
        _ => "InternalError",
    };
    let status = json!({"status": "Failure", "code": code, "reason": reason, "message": reason});
    Response::builder().status(code).body(status.to_string().into()).expect("a response")
}
