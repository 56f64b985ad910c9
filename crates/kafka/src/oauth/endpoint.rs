//! Sends one HTTP request to a token endpoint, over the transport that broker connections use.

use crate::transport::tls::Tls;
use crate::transport::{Address, OpenError, open};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode, Uri, client::conn::http1};
use hyper_util::rt::TokioIo;
use std::fmt;

/// Larger than any real token response.
const MAX_RESPONSE_BYTES: usize = 256 << 10;

/// A token endpoint URL: https, or http on a trusted network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Endpoint(Uri);

/// A failure to get a response from the endpoint.
#[derive(Debug)]
pub enum EndpointError {
    Unreachable(String),
    Untrusted(String),
}

impl Endpoint {
    /// Returns `None` unless the URL is http or https, has a host and contains no credentials.
    pub fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let has_host = uri.host().is_some_and(|host| !host.is_empty());
        let has_no_credentials = uri.authority().is_some_and(|authority| !authority.as_str().contains('@'));
        (matches!(uri.scheme_str(), Some("http" | "https")) && has_host && has_no_credentials).then_some(Self(uri))
    }

    pub fn is_secure(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    fn address(&self) -> Address {
        let host = self.0.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
        Address::new(host, self.0.port_u16().unwrap_or(if self.is_secure() { 443 } else { 80 }))
    }

    /// Posts a form with HTTP Basic authentication, which every server must support (RFC 6749, section 2.3.1).
    pub(super) async fn post(
        &self,
        tls: &Tls,
        credentials: &str,
        form: &[(&str, &str)],
    ) -> Result<(StatusCode, Bytes), EndpointError> {
        let stream = open(&self.address(), self.is_secure().then_some(tls)).await.map_err(open_failed)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(http_failed)?;
        let request = self.request(credentials, form)?;
        let exchange = async {
            let response = sender.send_request(request).await.map_err(http_failed)?;
            let status = response.status();
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
            let body =
                body.map_err(|error| EndpointError::Unreachable(format!("cannot read its response: {error}")))?;
            Ok((status, body.to_bytes()))
        };
        tokio::pin!(exchange);
        tokio::select! {
            // Poll the response first, because the connection may close after it has arrived.
            biased;
            response = &mut exchange => response,
            ended = connection => match ended {
                Ok(()) => exchange.await,
                Err(error) => Err(http_failed(error)),
            },
        }
    }

    fn request(&self, credentials: &str, form: &[(&str, &str)]) -> Result<Request<Full<Bytes>>, EndpointError> {
        let credentials = BASE64_STANDARD.encode(credentials);
        let body = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let path = self.0.path_and_query().map_or("/", |path| path.as_str());
        let request = Request::post(path)
            .header(HOST, self.0.authority().map_or("", |authority| authority.as_str()))
            .header(AUTHORIZATION, format!("Basic {credentials}"))
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        request.body(Full::from(body)).map_err(|error| EndpointError::Unreachable(error.to_string()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Returns `id:secret` URL-encoded, as RFC 6749 requires, and then unencoded if that differs. Kafka's own client sends
/// the unencoded form, and some servers accept nothing else.
pub(super) fn credential_encodings(id: &str, secret: &str) -> Vec<String> {
    let mut encodings = vec![format!("{}:{}", encoded(id), encoded(secret)), format!("{id}:{secret}")];
    encodings.dedup();
    encodings
}

fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

fn open_failed(error: OpenError) -> EndpointError {
    match error {
        OpenError::Connect(error) => EndpointError::Unreachable(error.to_string()),
        OpenError::Untrusted(reason) => EndpointError::Untrusted(reason),
        OpenError::HandshakeRejected(reason) | OpenError::ClientCertificateRejected(reason) => {
            EndpointError::Unreachable(reason)
        }
    }
}

fn http_failed(error: hyper::Error) -> EndpointError {
    EndpointError::Unreachable(format!("the HTTP request failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_http_urls_without_credentials() {
        let address = |url: &str| Endpoint::parse(url).map(|endpoint| endpoint.address().to_string());
        assert_eq!(address("https://sso.example/realms/kafka/token"), Some("sso.example:443".into()));
        assert_eq!(address("http://sso:8080/token?tenant=a"), Some("sso:8080".into()));
        assert_eq!(address("https://[::1]:8443/token"), Some("[::1]:8443".into()));
        for url in
            ["", "sso.example/token", "ftp://sso.example", "https://", "https://me:secret@sso.example", "https:///x"]
        {
            assert_eq!(Endpoint::parse(url), None, "{url}");
        }
    }

    #[test]
    fn credentials_are_url_encoded() {
        let endpoint = Endpoint::parse("https://sso.example/token").unwrap();
        let request = endpoint.request(&credential_encodings("a:b", "ä c")[0], &[("scope", "x y")]).unwrap();
        let header = request.headers()[AUTHORIZATION].to_str().unwrap().strip_prefix("Basic ").unwrap();
        assert_eq!(BASE64_STANDARD.decode(header).unwrap(), b"a%3Ab:%C3%A4+c");
    }
}
