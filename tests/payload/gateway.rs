//! An HTTPS proxy in front of the test registry. The first segment of the path chooses how it
//! behaves.

use crate::support::registry::Registry;
use crate::support::tokens::TlsListener;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

/// The body of every response that the gateway writes itself.
pub const PRIVATE_BODY: &str = "internal-page-text";
pub const USERNAME: &str = "reader";
pub const PASSWORD: &str = "open:sesame";
pub const TOKEN: &str = "t0ken";
const AUTHORIZATIONS: [&str; 2] = ["Basic cmVhZGVyOm9wZW46c2VzYW1l", "Bearer t0ken"];

#[derive(Clone)]
pub struct Gateway {
    port: u16,
    certificate: String,
    paths: Arc<Mutex<Vec<String>>>,
}

impl Gateway {
    /// Starts the proxy, which runs until the test's runtime shuts down.
    pub async fn start() -> Self {
        Self::start_with(None).await
    }

    async fn start_with(client_ca: Option<&str>) -> Self {
        let issued =
            rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("a certificate");
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let port = listener.local_addr().expect("its address").port();
        let gateway = Self {
            port,
            certificate: issued.cert.pem(),
            paths: Arc::default(),
        };
        let app = axum::Router::new()
            .fallback(respond)
            .with_state(gateway.clone());
        let listener = TlsListener::new(
            listener,
            &gateway.certificate,
            &issued.signing_key.serialize_pem(),
            client_ca,
        );
        tokio::spawn(async move { axum::serve(listener, app).await.expect("the gateway runs") });
        gateway
    }

    /// Starts the proxy, and makes it require a client certificate from the CA `client_ca`.
    pub async fn requiring_certificate(client_ca: &str) -> Self {
        Self::start_with(Some(client_ca)).await
    }

    /// The fields of the Secret `ca`, which [`Self::spec`] refers to.
    pub fn ca_secret(&self) -> Value {
        json!({"stringData": {"ca.crt": self.certificate}})
    }

    /// Returns a `spec.payload` for one of the behaviors in [`respond`].
    pub fn spec(&self, behavior: &str) -> Value {
        let url = format!("https://127.0.0.1:{}/{behavior}/", self.port);
        json!({"schemaRegistry": {"url": url, "caSecret": {"name": "ca"}}})
    }

    /// Counts the requests so far whose path starts with `prefix`.
    pub fn requests(&self, prefix: &str) -> usize {
        self.paths
            .lock()
            .expect("no panic while locked")
            .iter()
            .filter(|path| path.starts_with(prefix))
            .count()
    }
}

async fn respond(State(gateway): State<Gateway>, request: Request) -> Response {
    let full_path = request.uri().to_string();
    gateway
        .paths
        .lock()
        .expect("no panic while locked")
        .push(full_path.clone());
    let (behavior, path) = full_path[1..]
        .split_once('/')
        .expect("a behavior and a path");
    let authorization = request
        .headers()
        .get(header::AUTHORIZATION)
        .and_then(|value| value.to_str().ok());
    let has_cluster = request
        .headers()
        .get("target-sr-cluster")
        .is_some_and(|value| value == "lsrc-1");
    match behavior {
        "open" => forward(path).await,
        "login" if authorization.is_some_and(|value| AUTHORIZATIONS.contains(&value)) => {
            forward(path).await
        }
        "login" => (StatusCode::UNAUTHORIZED, PRIVATE_BODY).into_response(),
        "limited" if gateway.requests(&full_path) == 1 => {
            StatusCode::TOO_MANY_REQUESTS.into_response()
        }
        "limited" => forward(path).await,
        "oauth"
            if authorization.is_some_and(|value| value.starts_with("Bearer ey")) && has_cluster =>
        {
            forward(path).await
        }
        "oauth" => StatusCode::UNAUTHORIZED.into_response(),
        // Karapace says this about subjects that the login may not read, too.
        "karapace" if path != "schemas/types" => {
            (StatusCode::NOT_FOUND, r#"{"error_code": 40403}"#).into_response()
        }
        "karapace" => forward(path).await,
        // In Confluent's default context, the same ID means another schema.
        "contexts" if path.starts_with("schemas/ids/") && !path.contains("?subject=") => {
            json!({"schema": "\"string\""}).to_string().into_response()
        }
        "contexts" => forward(path).await,
        // Only Confluent's licensed registry stores rules, so this adds two in the form of its
        // responses.
        "encrypting" if path.starts_with("schemas/ids/") => {
            let body = axum::body::to_bytes(forward(path).await.into_body(), usize::MAX)
                .await
                .expect("a body");
            let mut schema: Value = serde_json::from_slice(&body).expect("a schema");
            schema["ruleSet"] = json!({"domainRules": [
                {"type": "ENCRYPT", "tags": ["PII"]},
                {"type": "CEL", "kind": "CONDITION", "name": "hasId", "expr": "message.id > 0"},
            ]});
            schema["metadata"] = json!({"tags": {"**.iban": ["PII"]}});
            schema.to_string().into_response()
        }
        "encrypting" => forward(path).await,
        "slow" => std::future::pending().await,
        "moved" => Redirect::temporary(&format!("/redirect-target/{path}")).into_response(),
        "endless" => {
            let chunks =
                futures::stream::repeat_with(|| Ok::<_, std::io::Error>(PRIVATE_BODY.repeat(4096)));
            Body::from_stream(chunks).into_response()
        }
        "website" => PRIVATE_BODY.into_response(),
        _ => (StatusCode::NOT_FOUND, PRIVATE_BODY).into_response(),
    }
}

async fn forward(path: &str) -> Response {
    // The registry predates GUIDs, so the serializer wrote each ID as one.
    let path = match path.strip_prefix("schemas/guids/") {
        Some(guid) => format!(
            "schemas/ids/{}",
            uuid::Uuid::parse_str(guid).expect("a GUID").as_u128()
        ),
        None => path.into(),
    };
    let url = format!("{}/{path}", Registry::shared().await.confluent_url());
    let client = Client::builder(TokioExecutor::new()).build_http::<Body>();
    client
        .get(url.parse().expect("a URL"))
        .await
        .expect("the registry responds")
        .into_response()
}
