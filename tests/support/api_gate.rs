//! An HTTP proxy in front of the API server. Tests use it to record requests, reject chosen
//! patches, fail chosen reads, or make every operator believe that it holds the lease.

use super::Cluster;
use super::ports::free_port;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use kube::Client;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

/// The limit on a request body, which exceeds the largest object that the API server accepts.
const MAX_BODY_BYTES: usize = 8 << 20;

/// Rejects the next patch whose body contains `contains`.
struct PatchRule {
    /// Whether the rule matches patches of the status subresource or all other patches.
    is_status: bool,
    contains: String,
    code: StatusCode,
    rejected_patch: Mutex<Option<String>>,
}

/// State shared by the test and the server thread.
#[derive(Default)]
struct Shared {
    patch_rules: Mutex<Vec<Arc<PatchRule>>>,
    /// While this is set, GET requests whose path contains the string fail with the code.
    failing_reads: Mutex<Option<(String, StatusCode)>>,
    /// While this is set, requests whose path contains the string get a 404 without a Status.
    unrouted: Mutex<Option<String>>,
    /// While this is set, status patches that contain the string fail with 503.
    failing_statuses: Mutex<Option<String>>,
    /// The method and URI of each request.
    requests: Mutex<Vec<String>>,
}

#[derive(Clone)]
struct ServerState {
    client: Client,
    shared: Arc<Shared>,
    split_brain: bool,
}

/// Serves plain HTTP and forwards requests with the test's own admin credentials.
pub struct ApiGate {
    pub port: u16,
    shared: Arc<Shared>,
}

/// A handle for checking whether a patch has been rejected.
pub struct PatchRejection(Arc<PatchRule>);

impl PatchRejection {
    /// Returns the body of the rejected patch, or `None` if no patch has matched yet.
    pub fn patch(&self) -> Option<String> {
        self.0
            .rejected_patch
            .lock()
            .expect("no panic while locked")
            .clone()
    }
}

impl ApiGate {
    pub fn start(cluster: &'static Cluster) -> Self {
        Self::spawn(cluster, false)
    }

    /// Starts a gate that grants every operator the same lease for the same term.
    pub fn start_split_brain(cluster: &'static Cluster) -> Self {
        Self::spawn(cluster, true)
    }

    fn spawn(cluster: &'static Cluster, split_brain: bool) -> Self {
        let port = free_port();
        let shared = Arc::new(Shared::default());
        let server_shared = shared.clone();
        let (ready, started) = std::sync::mpsc::channel();
        // The server needs its own thread because every test has a separate runtime.
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime");
            runtime.block_on(async move {
                let state = ServerState {
                    client: cluster.client().await,
                    shared: server_shared,
                    split_brain,
                };
                let router = axum::Router::new().fallback(handle).with_state(state);
                let listener = tokio::net::TcpListener::bind(("127.0.0.1", port))
                    .await
                    .expect("a port for the gate");
                ready.send(()).expect("the test is waiting");
                axum::serve(listener, router)
                    .await
                    .expect("the gate serves");
            });
        });
        started.recv().expect("the gate starts");
        Self { port, shared }
    }

    /// Returns the method and URI of each request since the last call.
    pub fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.shared.requests.lock().expect("no panic while locked"))
    }

    /// Returns a kubeconfig without credentials that points at `port` over plain HTTP.
    pub fn kubeconfig_for_port(port: u16) -> String {
        let cluster =
            json!({"name": "gate", "cluster": {"server": format!("http://127.0.0.1:{port}")}});
        let context = json!({"name": "gate", "context": {"cluster": "gate", "user": "nobody"}});
        let user = json!({"name": "nobody", "user": {}});
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "gate",
            "clusters": [cluster], "contexts": [context], "users": [user],
        });
        config.to_string()
    }

    /// Fails GET requests whose URI contains the string with the given code. `None` lets them
    /// through again.
    pub fn fail_reads(&self, rule: Option<(&str, u16)>) {
        let rule = rule.map(|(text, code)| {
            (
                text.into(),
                StatusCode::from_u16(code).expect("a status code"),
            )
        });
        *self
            .shared
            .failing_reads
            .lock()
            .expect("no panic while locked") = rule;
    }

    /// Responds like a proxy that has no route for paths with this text. `None` restores the route.
    pub fn drop_route(&self, contains: Option<&str>) {
        *self.shared.unrouted.lock().expect("no panic while locked") = contains.map(str::to_owned);
    }

    /// Fails every status patch that contains the given text. `None` lets them through again.
    pub fn fail_statuses(&self, contains: Option<&str>) {
        *self
            .shared
            .failing_statuses
            .lock()
            .expect("no panic while locked") = contains.map(str::to_owned);
    }

    /// Rejects the next status patch that contains the given text with 409 Conflict.
    pub fn reject_status(&self, contains: &str) -> PatchRejection {
        self.add_patch_rule(true, contains, StatusCode::CONFLICT)
    }

    /// Rejects the next patch that contains the given text with `code`. Status patches do not
    /// match.
    pub fn reject_patch(&self, contains: &str, code: u16) -> PatchRejection {
        self.add_patch_rule(
            false,
            contains,
            StatusCode::from_u16(code).expect("a status code"),
        )
    }

    fn add_patch_rule(&self, is_status: bool, contains: &str, code: StatusCode) -> PatchRejection {
        let rule = Arc::new(PatchRule {
            is_status,
            contains: contains.into(),
            code,
            rejected_patch: Mutex::default(),
        });
        self.shared
            .patch_rules
            .lock()
            .expect("no panic while locked")
            .push(rule.clone());
        PatchRejection(rule)
    }
}

impl Shared {
    /// Returns the code to reject a patch with, if a rule matches it. Each rule fires once.
    fn match_patch(&self, is_status: bool, patch: &str) -> Option<StatusCode> {
        for rule in self
            .patch_rules
            .lock()
            .expect("no panic while locked")
            .iter()
        {
            let mut rejected_patch = rule.rejected_patch.lock().expect("no panic while locked");
            if rejected_patch.is_none()
                && rule.is_status == is_status
                && patch.contains(&rule.contains)
            {
                *rejected_patch = Some(patch.into());
                return Some(rule.code);
            }
        }
        let failing = self.failing_statuses.lock().expect("no panic while locked");
        let fails = is_status && failing.as_ref().is_some_and(|text| patch.contains(text));
        fails.then_some(StatusCode::SERVICE_UNAVAILABLE)
    }
}

async fn handle(State(state): State<ServerState>, request: Request) -> Response {
    let ServerState {
        client,
        shared,
        split_brain,
    } = state;
    let (mut head, body) = request.into_parts();
    shared
        .requests
        .lock()
        .expect("no panic while locked")
        .push(format!("{} {}", head.method, head.uri));
    let Ok(body) = to_bytes(body, MAX_BODY_BYTES).await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    if let Some(text) = &*shared.unrouted.lock().expect("no panic while locked")
        && head.uri.path().contains(text)
    {
        return (StatusCode::NOT_FOUND, "default backend - 404").into_response();
    }
    let is_status = head.uri.path().ends_with("/status");
    if head.method == Method::PATCH
        && let Some(code) = shared.match_patch(is_status, &String::from_utf8_lossy(&body))
    {
        return error_response(code);
    }
    let failing_reads = shared
        .failing_reads
        .lock()
        .expect("no panic while locked")
        .clone();
    if head.method == Method::GET
        && let Some((text, code)) = failing_reads
        && head.uri.to_string().contains(&text)
    {
        return error_response(code);
    }
    if split_brain && head.uri.path().contains("/leases") {
        return fake_lease(&head.method, &body);
    }
    for name in [
        header::HOST,
        header::AUTHORIZATION,
        header::CONNECTION,
        header::CONTENT_LENGTH,
    ] {
        head.headers.remove(name);
    }
    let forwarded = Request::from_parts(head, kube::client::Body::from(body.to_vec()));
    match client.send(forwarded).await {
        Ok(response) => response.map(Body::new),
        Err(error) => (StatusCode::BAD_GATEWAY, error.to_string()).into_response(),
    }
}

/// Reports on every read that the lease does not exist and accepts every write, so that each
/// operator acquires it.
fn fake_lease(method: &Method, body: &[u8]) -> Response {
    if *method == Method::GET {
        let status = json!({
            "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404,
            "message": "leases.coordination.k8s.io not found",
        });
        return json_response(StatusCode::NOT_FOUND, &status);
    }
    let mut lease: Value = serde_json::from_slice(body).unwrap_or_default();
    lease["metadata"]["uid"] = json!("shared-lease");
    lease["metadata"]["resourceVersion"] = json!("1");
    json_response(StatusCode::OK, &lease)
}

fn json_response(code: StatusCode, body: &Value) -> Response {
    (
        code,
        [(header::CONTENT_TYPE, "application/json")],
        body.to_string(),
    )
        .into_response()
}

/// Builds the `Status` response that the API server sends with this code.
fn error_response(code: StatusCode) -> Response {
    let (reason, message) = match code {
        StatusCode::CONFLICT => (
            "Conflict",
            "Operation cannot be fulfilled: the object has been modified; please apply your \
             changes to the latest version and try again",
        ),
        StatusCode::NOT_FOUND => ("NotFound", "there is no such object"),
        StatusCode::TOO_MANY_REQUESTS => ("TooManyRequests", "please try again later"),
        _ => ("Invalid", "the object is invalid"),
    };
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": reason, "code": code.as_u16(), "message": message,
    });
    json_response(code, &status)
}
