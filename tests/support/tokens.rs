//! A mock OAuth server. It serves the client credentials grant over TLS and issues unsigned tokens
//! that the brokers accept.

use super::secured::CertificateAndKey;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::serve::Listener;
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::server::TlsStream;

pub const CLIENT_ID: &str = "redrive";
/// The secret includes characters that must be form-encoded.
pub const CLIENT_SECRET: &str = "s3cret: with+space";
const AUDIENCE: &str = "api://AzureADTokenExchange";
/// Tokens expire quickly so that they are refreshed within a test.
const LIFETIME_SECONDS: u64 = 10;

#[derive(Clone)]
pub struct TokenServer {
    port: u16,
    /// The form bodies of authenticated requests.
    requests: Arc<Mutex<Vec<String>>>,
}

impl TokenServer {
    /// Starts the server, which runs until the test's runtime shuts down.
    pub async fn start(CertificateAndKey { certificate, key }: &CertificateAndKey) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let tokens = Self {
            port: listener.local_addr().expect("its address").port(),
            requests: Arc::default(),
        };
        let app = axum::Router::new()
            .fallback(issue_token)
            .with_state(tokens.clone());
        let tls_listener = TlsListener::new(listener, certificate, key, None);
        tokio::spawn(async move {
            axum::serve(tls_listener, app)
                .await
                .expect("the token server runs")
        });
        tokens
    }

    /// Returns an endpoint's URL. `/token` issues valid tokens, `/old` issues expired ones, and
    /// `/literal` issues valid ones but does not form-decode the credentials. `/assertion` trusts
    /// the ServiceAccount `trusted`. Any other path returns an HTML page.
    pub fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }

    /// Returns the form bodies of the authenticated requests so far.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().expect("no panic while locked").clone()
    }
}

async fn issue_token(State(tokens): State<TokenServer>, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    let credentials = format!(
        "{CLIENT_ID}:{}",
        if path == "/literal" {
            CLIENT_SECRET
        } else {
            "s3cret%3A+with%2Bspace"
        }
    );
    let basic = format!("Basic {}", BASE64_STANDARD.encode(credentials));
    let has_authorization = request.headers().contains_key(header::AUTHORIZATION);
    let mut is_authenticated = request
        .headers()
        .get(header::AUTHORIZATION)
        .is_some_and(|actual| actual.as_bytes() == basic.as_bytes());
    let form = axum::body::to_bytes(request.into_body(), 1 << 16)
        .await
        .expect("a form");
    let form = String::from_utf8(form.to_vec()).expect("text");
    if path == "/assertion" {
        is_authenticated = !has_authorization && is_trusted_assertion(&form).await;
    } else if !matches!(path.as_str(), "/token" | "/old" | "/literal") {
        return "<html>Welcome</html>".into_response();
    }
    if !is_authenticated {
        let body = json!({"error": "invalid_client", "error_description": "unknown client"});
        return (StatusCode::UNAUTHORIZED, body.to_string()).into_response();
    }
    tokens
        .requests
        .lock()
        .expect("no panic while locked")
        .push(form);
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970")
        .as_secs();
    let expires = if path == "/old" {
        now - 1000
    } else {
        now + LIFETIME_SECONDS
    };
    let claims = json!({"sub": CLIENT_ID, "iat": now - 2000, "exp": expires, "scope": "kafka"});
    let body = json!({"access_token": unsigned_jwt(&claims), "token_type": "Bearer", "expires_in": LIFETIME_SECONDS});
    body.to_string().into_response()
}

/// Asks the real API server whose token it is.
async fn is_trusted_assertion(form: &str) -> bool {
    let assertion = form
        .split('&')
        .find_map(|field| field.strip_prefix("client_assertion="));
    let spec = json!({"token": assertion, "audiences": [AUDIENCE]});
    let review =
        json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec});
    let arguments = [
        "create",
        "-f",
        "-",
        "--validate=false",
        "-o",
        "jsonpath={.status.user.username}",
    ];
    let user = super::Cluster::shared()
        .await
        .kubectl_with_stdin(&arguments, &review.to_string())
        .await;
    form.contains(
        "client_assertion_type=urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer",
    ) && user.is_ok_and(|user| user.ends_with(":trusted"))
}

/// Encodes an unsigned JSON Web Token.
pub fn unsigned_jwt(claims: &Value) -> String {
    let part = |part: &Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
    format!("{}.{}.", part(&json!({"alg": "none"})), part(claims))
}

pub struct TlsListener {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl TlsListener {
    pub fn new(
        listener: TcpListener,
        certificate: &str,
        key: &str,
        client_ca: Option<&str>,
    ) -> Self {
        Self {
            listener,
            acceptor: acceptor(certificate, key, client_ca),
        }
    }
}

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            // A client that rejects the certificate must not stop the server.
            if let Ok((stream, address)) = self.listener.accept().await
                && let Ok(stream) = self.acceptor.accept(stream).await
            {
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

fn acceptor(certificate: &str, key: &str, client_ca: Option<&str>) -> TlsAcceptor {
    let verifier = client_ca.map_or_else(WebPkiClientVerifier::no_client_auth, |ca| {
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_slice(ca.as_bytes()).expect("a certificate"))
            .expect("a CA");
        let provider = Arc::new(aws_lc_rs::default_provider());
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
            .build()
            .expect("a verifier")
    });
    let chain =
        CertificateDer::pem_slice_iter(certificate.as_bytes()).collect::<Result<Vec<_>, _>>();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("a key");
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions of TLS")
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.expect("a certificate"), key);
    TlsAcceptor::from(Arc::new(config.expect("a certificate with its key")))
}
