//! Fetches tokens for SASL OAUTHBEARER (KIP-255) with the client credentials grant (RFC 6749,
//! section 4.4). The client proves its identity with a secret, or with an assertion (RFC 7523,
//! KIP-1258).
//!
//! Connections with the same settings share one token. It is refreshed near the end of its lifetime
//! and used until it expires if the refresh fails. Tokens are kept only in memory and never logged.

pub(crate) mod form;

pub use crate::http::{Endpoint, EndpointError};

use crate::credential_hints;
use crate::identity::WorkloadIdentity;
use crate::secret::Redacted;
use crate::transport::tls::Tls;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

const JWT_BEARER: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The lifetime of a token that has no valid `expires_in`.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(60);
/// Caps `expires_in`, so that a wrong value cannot keep a token cached forever.
const MAX_LIFETIME: Duration = Duration::from_hours(24);
/// A token must remain valid for this long to be used, because a connection's session ends when its
/// token expires.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);
/// The delay before a failed refresh is retried.
const REFRESH_RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Truncates the server's error description so that it fits in a status condition.
const MAX_ERROR_CHARS: usize = 200;

/// A failure to obtain a token. The message never contains the client secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("cannot get a token from {endpoint}: {reason}")]
    Unreachable { endpoint: String, reason: String },
    #[error("the token endpoint {endpoint} is not trusted: {reason}")]
    UntrustedEndpoint { endpoint: String, reason: String },
    #[error("{endpoint} denied client {client} a token: {reason}")]
    ClientRejected {
        endpoint: String,
        client: String,
        reason: String,
    },
    #[error("{endpoint} returned no valid token: {reason}")]
    InvalidResponse { endpoint: String, reason: String },
    /// A workload identity could not be obtained or exchanged for now. It holds the cause and the
    /// remedy.
    #[error("{0}")]
    IdentityUnavailable(String),
    /// Likewise, but a retry will not help.
    #[error("{0}")]
    IdentityRejected(String),
}

/// A bearer token for authenticating to brokers.
#[derive(Clone, Debug)]
pub struct Token {
    pub value: Redacted,
    refresh_at: Instant,
    /// The token remains usable until this time if refreshing fails.
    valid_until: Instant,
}

/// Fetches and caches tokens. Providers are equal if their requests are equal, and clones share the
/// cache.
#[derive(Clone, Debug)]
pub struct TokenProvider {
    pub client_id: String,
    request: Arc<TokenRequest>,
    cache: Arc<Mutex<TokenCache>>,
}

/// The latest results from the token endpoint.
#[derive(Debug, Default)]
struct TokenCache {
    token: Option<Token>,
    failure: Option<(Instant, TokenError)>,
    /// The index of the credential encoding that worked. It is remembered because servers lock out
    /// clients that keep failing.
    encoding: usize,
}

/// The parameters of a token request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TokenRequest {
    pub endpoint: Endpoint,
    /// Used to verify an https endpoint.
    pub tls: Tls,
    pub client_id: String,
    pub proof: ClientProof,
    pub scope: Option<String>,
    pub audience: Option<String>,
    /// Sent to the brokers with the token (KIP-342). The token endpoint never sees them.
    pub extensions: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ClientProof {
    Secret(Redacted),
    Assertion(WorkloadIdentity),
}

impl PartialEq for TokenProvider {
    fn eq(&self, other: &Self) -> bool {
        self.request == other.request
    }
}

impl Eq for TokenProvider {}

impl Hash for TokenProvider {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.request.hash(state);
    }
}

impl TokenProvider {
    pub fn new(request: TokenRequest) -> Self {
        Self {
            client_id: request.client_id.clone(),
            request: Arc::new(request),
            cache: Arc::default(),
        }
    }

    /// Returns the cached token, refreshing it near the end of its lifetime. Concurrent callers
    /// share one request.
    ///
    /// # Errors
    /// Fails if no valid token is cached and the endpoint does not respond within 5 s, is not
    /// trusted, rejects the client, or returns an invalid response.
    pub async fn token(&self) -> Result<Token, TokenError> {
        let requested_at = Instant::now();
        let mut cache = self.cache.lock().await;
        if let Some(token) = cache
            .token
            .as_ref()
            .filter(|token| Instant::now() < token.refresh_at)
        {
            return Ok(token.clone());
        }
        // Share a failure that occurred while waiting for the lock, so that queued callers do not
        // each wait for a timeout.
        if let Some((_, error)) = cache.failure.as_ref().filter(|(at, _)| *at > requested_at) {
            return Err(error.clone());
        }
        let response = match &self.request.proof {
            ClientProof::Secret(secret) => {
                self.fetch_with_either_encoding(secret, &mut cache.encoding)
                    .await
            }
            ClientProof::Assertion(identity) => self.fetch_with_assertion(identity).await,
        };
        cache.update(response, Instant::now())
    }

    /// Discards the cached token after a broker rejects it.
    pub async fn invalidate(&self) {
        self.cache.lock().await.token = None;
    }

    pub fn extensions(&self) -> &BTreeMap<String, String> {
        &self.request.extensions
    }

    pub fn is_secure(&self) -> bool {
        self.request.endpoint.is_secure()
    }

    async fn fetch_with_assertion(&self, identity: &WorkloadIdentity) -> Result<Token, TokenError> {
        let assertion = identity.token().await?;
        let mut form = vec![
            ("client_assertion_type", JWT_BEARER),
            ("client_assertion", assertion.reveal()),
        ];
        if !self.client_id.is_empty() {
            form.push(("client_id", self.client_id.as_str()));
        }

        let client_id_hint = if self.client_id.is_empty() {
            ""
        } else {
            ". Keycloak also refuses a clientId that differs from the subject, so remove clientId \
             there"
        };
        match self.fetch(None, form).await {
            Err(TokenError::ClientRejected {
                endpoint, reason, ..
            }) => Err(TokenError::IdentityRejected(format!(
                "{endpoint} refused the token of {identity:?}: {}. Check that the client trusts \
                 this cluster's issuer, that subject and that audience{client_id_hint}",
                reason.replace(assertion.reveal(), "...")
            ))),
            result => result,
        }
    }

    async fn fetch_with_either_encoding(
        &self,
        secret: &Redacted,
        encoding: &mut usize,
    ) -> Result<Token, TokenError> {
        let credential_encodings = form::credential_encodings(&self.client_id, secret.reveal());
        let first = self
            .fetch(Some(&credential_encodings[*encoding]), Vec::new())
            .await;
        let other = (*encoding + 1) % credential_encodings.len();
        if other == *encoding || !matches!(first, Err(TokenError::ClientRejected { .. })) {
            return first;
        }
        match self
            .fetch(Some(&credential_encodings[other]), Vec::new())
            .await
        {
            // The first error may be more informative, for example if it concerns the scope.
            Err(TokenError::ClientRejected { reason, .. })
                if reason.starts_with("401") || reason.contains("invalid_client") =>
            {
                first
            }
            second => second.inspect(|_| *encoding = other),
        }
    }

    async fn fetch(
        &self,
        credentials: Option<&str>,
        proof: Vec<(&str, &str)>,
    ) -> Result<Token, TokenError> {
        let TokenRequest {
            endpoint,
            tls,
            scope,
            audience,
            ..
        } = &*self.request;
        let mut form = vec![("grant_type", "client_credentials")];
        let assertion = proof
            .iter()
            .find(|(name, _)| *name == "client_assertion")
            .map(|(_, token)| *token);
        form.extend(proof);
        form.extend(scope.as_deref().map(|scope| ("scope", scope)));
        form.extend(audience.as_deref().map(|audience| ("audience", audience)));
        let post = form::post(endpoint, tls, credentials, &form);
        let timed_out = || {
            EndpointError::Unreachable(format!(
                "no response within {} s",
                REQUEST_TIMEOUT.as_secs()
            ))
        };
        let response = tokio::time::timeout(REQUEST_TIMEOUT, post)
            .await
            .unwrap_or_else(|_| Err(timed_out()));
        let (status, body) = response.map_err(|error| self.endpoint_failed(error))?;
        match status.as_u16() {
            200 => {
                parse_token(&body, Instant::now()).map_err(|reason| self.invalid_response(reason))
            }
            429 | 500.. => Err(self.endpoint_failed(EndpointError::Unreachable(format!(
                "it responded with {status}"
            )))),
            400..500 => Err(self.rejected(format!(
                "{status}{}",
                error_details(&body, assertion.or(credentials))
            ))),
            _ => {
                Err(self
                    .invalid_response(format!("it responded with the unexpected status {status}")))
            }
        }
    }

    fn endpoint_failed(&self, error: EndpointError) -> TokenError {
        let endpoint = self.request.endpoint.to_string();
        match error {
            EndpointError::Unreachable(reason) => TokenError::Unreachable { endpoint, reason },
            EndpointError::ResponseTooLarge => TokenError::Unreachable {
                endpoint,
                reason: "its response is too large".into(),
            },
            EndpointError::Untrusted(reason) => TokenError::UntrustedEndpoint { endpoint, reason },
        }
    }

    fn rejected(&self, mut reason: String) -> TokenError {
        if let ClientProof::Secret(secret) = &self.request.proof {
            reason += &credential_hints::describe([
                ("client id", &self.client_id),
                ("client secret", secret.reveal()),
            ]);
        }
        TokenError::ClientRejected {
            endpoint: self.request.endpoint.to_string(),
            client: self.client_id.clone(),
            reason,
        }
    }

    fn invalid_response(&self, reason: String) -> TokenError {
        TokenError::InvalidResponse {
            endpoint: self.request.endpoint.to_string(),
            reason,
        }
    }
}

impl TokenCache {
    /// Stores the result of a refresh. After a failure, falls back to the previous token while that
    /// is valid.
    fn update(
        &mut self,
        response: Result<Token, TokenError>,
        now: Instant,
    ) -> Result<Token, TokenError> {
        let error = match response {
            Ok(token) => {
                self.token = Some(token.clone());
                self.failure = None;
                return Ok(token);
            }
            Err(error) => error,
        };
        if let Some(token) = self.token.as_mut().filter(|token| now < token.valid_until) {
            tracing::warn!(%error, "token refresh failed; using the previous token");
            token.refresh_at = token.valid_until.min(now + REFRESH_RETRY_INTERVAL);
            return Ok(token.clone());
        }
        self.failure = Some((now, error.clone()));
        Err(error)
    }
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    /// The lifetime in seconds. Some servers send it as a string.
    expires_in: Option<serde_json::Value>,
}

fn parse_token(body: &[u8], now: Instant) -> Result<Token, String> {
    let granted: TokenResponse = serde_json::from_slice(body)
        .map_err(|_| "it is not JSON with an access_token".to_owned())?;
    // Allow only the characters of RFC 6750, because others could inject fields into the SASL
    // message.
    let is_token_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte);
    if granted.access_token.is_empty() || !granted.access_token.bytes().all(is_token_byte) {
        return Err("its access_token is empty or contains invalid characters".into());
    }
    let seconds = granted
        .expires_in
        .as_ref()
        .and_then(|seconds| seconds.as_f64().or_else(|| seconds.as_str()?.parse().ok()));
    let lifetime = seconds
        .map_or(Ok(DEFAULT_LIFETIME), Duration::try_from_secs_f64)
        .unwrap_or(DEFAULT_LIFETIME)
        .min(MAX_LIFETIME);
    if lifetime.is_zero() {
        return Err("its token has a lifetime of zero".into());
    }
    let value = Redacted::new(granted.access_token);
    Ok(Token {
        value,
        refresh_at: now + lifetime.mul_f64(0.8),
        valid_until: now + lifetime.saturating_sub(EXPIRY_MARGIN),
    })
}

/// Formats and truncates the server's error response (RFC 6749, section 5.2), which may echo the
/// client's proof.
fn error_details(body: &[u8], proof: Option<&str>) -> String {
    #[derive(Deserialize)]
    struct ErrorResponse {
        error: String,
        error_description: Option<String>,
    }
    let Ok(error) = serde_json::from_slice::<ErrorResponse>(body) else {
        return String::new();
    };
    let description = error
        .error_description
        .map(|text| format!(" ({text})"))
        .unwrap_or_default();
    let text = format!(": {}{description}", error.error);
    let text = proof.map_or_else(|| text.clone(), |proof| text.replace(proof, "[redacted]"));
    text.chars()
        .filter(|c| !c.is_control())
        .take(MAX_ERROR_CHARS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(body: &str) -> Result<Token, String> {
        parse_token(body.as_bytes(), Instant::now())
    }

    #[test]
    fn lifetime_follows_expires_in() {
        let now = Instant::now();
        let seconds = |body: &str| {
            (parse_token(body.as_bytes(), now).unwrap().valid_until - now + EXPIRY_MARGIN).as_secs()
        };
        assert_eq!(
            seconds(r#"{"access_token": "a.b-c", "expires_in": 300}"#),
            300
        );
        assert_eq!(
            seconds(r#"{"access_token": "a.b-c", "expires_in": "300"}"#),
            300
        );
        assert_eq!(
            seconds(r#"{"access_token": "a.b-c"}"#),
            DEFAULT_LIFETIME.as_secs()
        );
        for invalid in ["-1", "\"soon\"", "[]", "1e300"] {
            let body = format!(r#"{{"access_token": "a", "expires_in": {invalid}}}"#);
            assert!(seconds(&body) <= MAX_LIFETIME.as_secs(), "{invalid}");
        }
    }

    #[test]
    fn failed_refresh_keeps_token_until_expiry() {
        let started = Instant::now();
        let after = |seconds| started + Duration::from_secs(seconds);
        let unreachable = || {
            Err(TokenError::Unreachable {
                endpoint: "sso".into(),
                reason: "refused".into(),
            })
        };
        let token = parse_token(br#"{"access_token": "a", "expires_in": 100}"#, started).unwrap();
        let mut cache = TokenCache {
            token: Some(token.clone()),
            ..TokenCache::default()
        };
        assert_eq!(
            cache.update(unreachable(), after(80)).unwrap().refresh_at,
            after(90)
        );
        assert_eq!(
            cache.update(unreachable(), after(98)).unwrap().refresh_at,
            after(99)
        );
        assert!(cache.update(unreachable(), after(99)).is_err());
        assert!(cache.update(Ok(token), after(99)).is_ok());
        cache.token = None;
        assert!(
            cache.update(unreachable(), started).is_err(),
            "a broker rejected the token"
        );
    }

    #[test]
    fn invalid_tokens_are_rejected() {
        for body in [
            "",
            "<html>",
            "{}",
            r#"{"access_token": ""}"#,
            r#"{"access_token": "a\u0001auth=b"}"#,
        ] {
            assert!(parse(body).is_err(), "{body}");
        }
        assert!(parse(r#"{"access_token": "a", "expires_in": 0}"#).is_err());
        let shown = format!("{:?}", parse(r#"{"access_token": "hunter2"}"#));
        assert!(!shown.contains("hunter2"), "{shown}");
    }

    #[test]
    fn error_details_are_sanitized_and_truncated() {
        let body = r#"{"error": "invalid_client", "error_description": "unknown\n client"}"#;
        assert_eq!(
            error_details(body.as_bytes(), None),
            ": invalid_client (unknown client)"
        );
        assert_eq!(
            error_details(br#"{"error": "bad a.b.c"}"#, Some("a.b.c")),
            ": bad [redacted]"
        );
        assert_eq!(error_details(b"<html>", None), "");
        let long = format!(r#"{{"error": "{}"}}"#, "x".repeat(10_000));
        assert_eq!(
            error_details(long.as_bytes(), None).chars().count(),
            MAX_ERROR_CHARS
        );
    }
}
