//! One question to a token endpoint and its answer, over the same transport as Kafka's brokers.

use crate::connection::{Address, OpenError, open};
use crate::settings::Tls;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode, Uri, client::conn::http1};
use hyper_util::rt::TokioIo;
use std::fmt;

/// More than any token has.
const LARGEST_ANSWER: usize = 256 << 10;

/// The address of what gives tokens: https, or http where the network is trusted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Endpoint(Uri);

/// Why there is no answer.
#[derive(Debug)]
pub enum EndpointError {
    Reach(String),
    Trust(String),
}

impl Endpoint {
    /// None if it is no http or https address with a host, or holds credentials.
    pub fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let has_host = uri.host().is_some_and(|host| !host.is_empty());
        let is_plain = uri.authority().is_some_and(|authority| !authority.as_str().contains('@'));
        (matches!(uri.scheme_str(), Some("http" | "https")) && has_host && is_plain).then_some(Self(uri))
    }

    pub fn is_secure(&self) -> bool {
        self.0.scheme_str() == Some("https")
    }

    fn address(&self) -> Address {
        let host = self.0.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
        Address::new(host, self.0.port_u16().unwrap_or(if self.is_secure() { 443 } else { 80 }))
    }

    /// Posts a form with the client's credentials, as RFC 6749 (section 2.3.1) asks every server to take them.
    pub(super) async fn post(
        &self,
        tls: &Tls,
        credentials: &str,
        form: &[(&str, &str)],
    ) -> Result<(StatusCode, Bytes), EndpointError> {
        let stream = open(&self.address(), self.is_secure().then_some(tls)).await.map_err(unopened)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
        let request = self.request(credentials, form)?;
        let asking = async {
            let answer = sender.send_request(request).await.map_err(broken)?;
            let status = answer.status();
            let body = Limited::new(answer.into_body(), LARGEST_ANSWER).collect().await;
            let body = body.map_err(|error| EndpointError::Reach(format!("its answer broke off: {error}")))?;
            Ok((status, body.to_bytes()))
        };
        tokio::pin!(asking);
        tokio::select! {
            // First, as the connection may end with the answer already there.
            biased;
            answer = &mut asking => answer,
            ended = connection => match ended {
                Ok(()) => asking.await,
                Err(error) => Err(broken(error)),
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
        request.body(Full::from(body)).map_err(|error| EndpointError::Reach(error.to_string()))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Id and secret for HTTP Basic: encoded as RFC 6749 wants them, and, where that differs, as they are. Kafka's own client sends
/// them so, and some servers take nothing else.
pub(super) fn spellings(id: &str, secret: &str) -> Vec<String> {
    let mut spellings = vec![format!("{}:{}", encoded(id), encoded(secret)), format!("{id}:{secret}")];
    spellings.dedup();
    spellings
}

fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

fn unopened(error: OpenError) -> EndpointError {
    match error {
        OpenError::Connect(error) => EndpointError::Reach(error.to_string()),
        OpenError::Trust(reason) => EndpointError::Trust(reason),
        OpenError::BeTrusted(reason) | OpenError::ShowCertificate(reason) => EndpointError::Reach(reason),
    }
}

fn broken(error: hyper::Error) -> EndpointError {
    EndpointError::Reach(format!("the exchange broke: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_an_http_or_https_address_without_credentials() {
        let address = |url: &str| Endpoint::parse(url).map(|endpoint| endpoint.address().to_string());
        assert_eq!(address("https://sso.example/realms/kafka/token"), Some("sso.example:443".into()));
        assert_eq!(address("http://sso:8080/token?tenant=a"), Some("sso:8080".into()));
        assert_eq!(address("https://[::1]:8443/token"), Some("[::1]:8443".into()));
        for url in
            ["", "sso.example/token", "ftp://sso.example", "https://", "https://me:geheim@sso.example", "https:///x"]
        {
            assert_eq!(Endpoint::parse(url), None, "{url}");
        }
    }

    #[test]
    fn credentials_are_encoded_before_they_are_joined() {
        let endpoint = Endpoint::parse("https://sso.example/token").unwrap();
        let request = endpoint.request(&spellings("a:b", "ä c")[0], &[("scope", "x y")]).unwrap();
        let header = request.headers()[AUTHORIZATION].to_str().unwrap().strip_prefix("Basic ").unwrap();
        assert_eq!(BASE64_STANDARD.decode(header).unwrap(), b"a%3Ab:%C3%A4+c");
    }
}
