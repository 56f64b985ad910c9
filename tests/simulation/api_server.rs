//! As much of an API server as the controllers ask for.

mod store;

use self::store::Store;
use super::kafka::ADDRESS;
use super::system::{EPOCH, Millis, now};
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::Bytes;
use futures::channel::oneshot;
use kube::Client;
use redrive::api::{DLQReplay, ShareGroupDLQ, Time};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

pub const NAMESPACE: &str = "shop";

type Call = (Request<Bytes>, oneshot::Sender<Response<Body>>);

#[derive(Default)]
pub struct ApiServer {
    pub replays: Store<DLQReplay>,
    pub queues: Store<ShareGroupDLQ>,
    /// A ShareGroupDLQ that no list or watch brings: told of it, the controller of DLQReplays would look at them in an order
    /// that depends on memory addresses.
    pub given_queue: Option<Bytes>,
    /// Until then no write is taken.
    pub refuses_until: Millis,
    /// The next write is taken, and its writer is told that it was not.
    pub loses_answer: bool,
    down_until: Millis,
    calls: Arc<Mutex<Vec<Call>>>,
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

    pub fn is_up(&self) -> bool {
        now() >= self.down_until
    }

    /// Answers the calls that were made, or cuts them off.
    pub fn advance(&mut self) {
        let mut calls = std::mem::take(&mut *self.calls.lock().expect("no panic while locked"));
        calls.retain(|_| self.is_up());
        for (request, back) in calls {
            // The caller may have crashed since.
            drop(back.send(self.answer(&request).map_or_else(refusal, Response::new)));
        }
    }

    fn answer(&mut self, request: &Request<Bytes>) -> Result<Body, u16> {
        let (method, query) = (request.method().as_str(), request.uri().query().unwrap_or_default());
        let path = request.uri().path().replace(&format!("/namespaces/{NAMESPACE}/"), "/");
        let (path, is_write) = (path.split('/').skip(1).collect::<Vec<_>>(), method != "GET");
        let answer = match (path.as_slice(), &self.given_queue) {
            ([_, "events.k8s.io", ..] | [.., "namespaces", NAMESPACE], _) => return Ok(r#"{"metadata": {}}"#.into()),
            _ if is_write && now() < self.refuses_until => return Err(500),
            ([.., "sharegroupdlqs", _], Some(given)) => given.clone().into(),
            ([_, _, _, "sharegroupdlqs", rest @ ..], _) => self.queues.answer(method, rest, query, request.body())?,
            ([_, _, _, "dlqreplays", rest @ ..], _) => self.replays.answer(method, rest, query, request.body())?,
            _ => panic!("the model API server does not offer {method} {}", request.uri()),
        };
        if is_write && std::mem::take(&mut self.loses_answer) { Err(500) } else { Ok(answer) }
    }

    pub fn stall_watches(&mut self) {
        self.replays.stall_watches();
        self.queues.stall_watches();
    }

    pub fn end_watches(&mut self) {
        self.replays.end_watches();
        self.queues.end_watches();
    }

    pub fn stop_for(&mut self, time: Millis) {
        self.down_until = self.down_until.max(now() + time);
        self.end_watches();
    }
}

/// `spec.kafka`.
pub fn way_to_kafka() -> Value {
    json!({"bootstrapServers": format!("{}:{}", ADDRESS.0, ADDRESS.1)})
}

/// In whole seconds, as Kubernetes keeps times.
pub fn time(at: Millis) -> Time {
    Time(jiff::Timestamp::from_second((EPOCH + at) / 1000).expect("a time"))
}

fn refusal(code: u16) -> Response<Body> {
    Response::builder().status(code).body(failure(code).into()).expect("a response")
}

fn failure(code: u16) -> String {
    let reason = match code {
        404 => "NotFound",
        409 => "Conflict",
        410 => "Expired",
        _ => "InternalError",
    };
    json!({"status": "Failure", "code": code, "reason": reason, "message": reason}).to_string()
}
