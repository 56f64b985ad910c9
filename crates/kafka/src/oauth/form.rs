//! Encodes a token request as an HTTP form.

use crate::http::{Endpoint, EndpointError};
use crate::transport::tls::Tls;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::http::request::Builder;
use hyper::{Method, StatusCode};

/// Larger than any real token response.
const MAX_RESPONSE_BYTES: usize = 256 << 10;

/// Posts a form. Any `credentials` are for HTTP Basic authentication, which every server must
/// support (RFC 6749, section 2.3.1).
pub async fn post(
    endpoint: &Endpoint,
    tls: &Tls,
    credentials: Option<&str>,
    form: &[(&str, &str)],
) -> Result<(StatusCode, Bytes), EndpointError> {
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(form)
        .finish();
    endpoint
        .send(
            tls,
            request(endpoint, credentials),
            body.into(),
            MAX_RESPONSE_BYTES,
        )
        .await
}

fn request(endpoint: &Endpoint, credentials: Option<&str>) -> Builder {
    let request = endpoint
        .request(Method::POST, endpoint.path_and_query())
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    match credentials {
        Some(credentials) => request
            .header(
                AUTHORIZATION,
                format!("Basic {}", BASE64_STANDARD.encode(credentials)),
            )
            .header(ACCEPT, "application/json"),
        None => request,
    }
}

/// Returns `id:secret` URL-encoded, as RFC 6749 requires, and then unencoded if that differs.
/// Kafka's own client sends the unencoded form, and some servers accept nothing else.
pub(super) fn credential_encodings(id: &str, secret: &str) -> Vec<String> {
    let mut encodings = vec![
        format!("{}:{}", encoded(id), encoded(secret)),
        format!("{id}:{secret}"),
    ];
    encodings.dedup();
    encodings
}

fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_url_encoded() {
        let endpoint = Endpoint::parse("https://sso.example/token").unwrap();
        let request = request(&endpoint, Some(&credential_encodings("a:b", "ä c")[0]))
            .body(())
            .unwrap();
        let header = request.headers()[AUTHORIZATION]
            .to_str()
            .unwrap()
            .strip_prefix("Basic ")
            .unwrap();
        assert_eq!(BASE64_STANDARD.decode(header).unwrap(), b"a%3Ab:%C3%A4+c");
    }
}
