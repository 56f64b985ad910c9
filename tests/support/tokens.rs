//! An authorization server that gives tokens by client credentials, over TLS, in the form that brokers take unsigned.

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
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::server::TlsStream;

pub const CLIENT: &str = "redrive";
/// With characters that have to be encoded on the way.
pub const SECRET: &str = "s3cret: with+space";
/// Of the tokens. So short that they are renewed within a test.
const LIFETIME: u64 = 10;

#[derive(Clone)]
pub struct Tokens {
    port: u16,
    /// The forms that were posted by whom the server knows.
    asked: Arc<Mutex<Vec<String>>>,
}

impl Tokens {
    /// Runs until the test's runtime ends.
    pub async fn start((certificate, key): &(String, String)) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let tokens = Self { port: listener.local_addr().expect("its address").port(), asked: Arc::default() };
        let app = axum::Router::new().fallback(answer).with_state(tokens.clone());
        let secured = Secured { listener, acceptor: acceptor(certificate, key) };
        tokio::spawn(async move { axum::serve(secured, app).await.expect("it serves") });
        tokens
    }

    /// `/token` gives good tokens, `/old` such as have expired, `/literal` good ones without decoding the credentials;
    /// anything else is a page for people.
    pub fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }

    pub fn asked(&self) -> Vec<String> {
        self.asked.lock().expect("no panic while locked").clone()
    }
}

async fn answer(State(tokens): State<Tokens>, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    let credentials = format!("{CLIENT}:{}", if path == "/literal" { SECRET } else { "s3cret%3A+with%2Bspace" });
    let basic = format!("Basic {}", BASE64_STANDARD.encode(credentials));
    let is_known =
        request.headers().get(header::AUTHORIZATION).is_some_and(|given| given.as_bytes() == basic.as_bytes());
    let form = axum::body::to_bytes(request.into_body(), 1 << 16).await.expect("a form");
    let form = String::from_utf8(form.to_vec()).expect("text");
    if !matches!(path.as_str(), "/token" | "/old" | "/literal") {
        return "<html>Welcome</html>".into_response();
    }
    if !is_known {
        let told = json!({"error": "invalid_client", "error_description": "who are you?"});
        return (StatusCode::UNAUTHORIZED, told.to_string()).into_response();
    }
    tokens.asked.lock().expect("no panic while locked").push(form);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
    let expires = if path == "/old" { now - 1000 } else { now + LIFETIME };
    let claims = json!({"sub": CLIENT, "iat": now - 2000, "exp": expires, "scope": "kafka"});
    let told = json!({"access_token": unsigned(&claims), "token_type": "Bearer", "expires_in": LIFETIME});
    told.to_string().into_response()
}

/// A JSON web token without a signature.
fn unsigned(claims: &Value) -> String {
    let part = |part: &Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
    format!("{}.{}.", part(&json!({"alg": "none"})), part(claims))
}

struct Secured {
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Listener for Secured {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            // A client that does not trust us ends its own connection alone.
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

fn acceptor(certificate: &str, key: &str) -> TlsAcceptor {
    let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect::<Result<Vec<_>, _>>();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect("a key");
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions of TLS")
        .with_no_client_auth()
        .with_single_cert(chain.expect("a certificate"), key);
    TlsAcceptor::from(Arc::new(config.expect("a certificate with its key")))
}
