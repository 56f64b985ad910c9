//! Tokens for SASL OAUTHBEARER (KIP-255), from an authorization server by client credentials (RFC 6749, section 4.4).
//!
//! One token serves every connection of the same settings until most of its time is over, and to its end where no other is to be
//! had. It is in memory alone and shown nowhere.

mod endpoint;

pub use endpoint::{Endpoint, EndpointError};

use super::settings::slips;
use super::settings::tls::{Hidden, Tls};
use serde::Deserialize;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;

/// How long a token's server may take for it.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long a token is used whose server does not say how long it is good for.
const UNTOLD: Duration = Duration::from_secs(60);
/// The longest that is believed, so that a slip of the server keeps nothing for ever.
const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// What has to be left of a token's time: a connection ends with the token it was made with.
const SPARE: Duration = Duration::from_secs(1);
/// How long a token that is old serves on before another one is asked for again.
const TRY_AGAIN: Duration = Duration::from_secs(10);
/// As much of a server's words as fits into a condition.
const LONGEST_WORDS: usize = 200;

/// Why there is no token. Says nothing of the secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    #[error("no token comes from {endpoint}: {reason}")]
    ReachEndpoint { endpoint: String, reason: String },
    #[error("{endpoint}, where tokens come from, is not trusted: {reason}")]
    TrustEndpoint { endpoint: String, reason: String },
    #[error("{endpoint} gives client {client} no token: {reason}")]
    BeTrusted { endpoint: String, client: String, reason: String },
    #[error("what {endpoint} answers is no token: {reason}")]
    ReadToken { endpoint: String, reason: String },
}

/// What a broker takes for a proof of who we are.
#[derive(Clone, Debug)]
pub struct Token {
    pub value: Hidden,
    /// From then on another one is asked for.
    old_from: Instant,
    /// Until then it serves where there is no other.
    good_until: Instant,
}

/// Where tokens come from, and for whom. Equal are those that ask for the same; clones share their token.
#[derive(Clone, Debug)]
pub struct Issuer {
    pub client_id: String,
    request: Arc<Request>,
    held: Arc<Mutex<Held>>,
}

/// What the endpoint gave last.
#[derive(Debug, Default)]
struct Held {
    token: Option<Token>,
    failure: Option<(Instant, TokenError)>,
    /// Which spelling of the credentials it took: servers lock a client out that keeps failing.
    spelling: usize,
}

/// All that decides which token one gets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    pub endpoint: Endpoint,
    /// How the endpoint's certificate is checked, where it is an https one.
    pub tls: Tls,
    pub client_id: String,
    pub client_secret: Hidden,
    pub scope: Option<String>,
    pub audience: Option<String>,
}

impl PartialEq for Issuer {
    fn eq(&self, other: &Self) -> bool {
        self.request == other.request
    }
}

impl Eq for Issuer {}

impl Hash for Issuer {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.request.hash(state);
    }
}

impl Issuer {
    pub fn new(request: Request) -> Self {
        Self { client_id: request.client_id.clone(), request: Arc::new(request), held: Arc::default() }
    }

    /// The token in use, or another one where most of its time is over. Callers at the same time share one answer.
    ///
    /// # Errors
    /// If the token in use is no good any more, and the endpoint does not answer in 5 s, is not trusted, refuses the client, or
    /// answers something else than a token.
    pub async fn token(&self) -> Result<Token, TokenError> {
        let asked = Instant::now();
        let mut held = self.held.lock().await;
        if let Some(token) = held.token.as_ref().filter(|token| Instant::now() < token.old_from) {
            return Ok(token.clone());
        }
        // Of those that wait for a silent endpoint each would have its own time of silence.
        if let Some((_, error)) = held.failure.as_ref().filter(|(at, _)| *at > asked) {
            return Err(error.clone());
        }
        let answer = self.fetch_either_way(&mut held.spelling).await;
        held.take_in(answer, Instant::now())
    }

    /// The broker does not take it: the next one that is asked for is another.
    pub async fn forget(&self) {
        self.held.lock().await.token = None;
    }

    pub fn is_secure(&self) -> bool {
        self.request.endpoint.is_secure()
    }

    async fn fetch_either_way(&self, spelling: &mut usize) -> Result<Token, TokenError> {
        let spellings = endpoint::spellings(&self.client_id, self.request.client_secret.reveal());
        let first = self.fetch(&spellings[*spelling]).await;
        let other = (*spelling + 1) % spellings.len();
        if other == *spelling || !matches!(first, Err(TokenError::BeTrusted { .. })) {
            return first;
        }
        match self.fetch(&spellings[other]).await {
            // The first refusal may be of something else, such as the scope, and then says more.
            Err(TokenError::BeTrusted { reason, .. })
                if reason.starts_with("401") || reason.contains("invalid_client") =>
            {
                first
            }
            second => second.inspect(|_| *spelling = other),
        }
    }

    async fn fetch(&self, credentials: &str) -> Result<Token, TokenError> {
        let Request { endpoint, tls, scope, audience, .. } = &*self.request;
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(scope.as_deref().map(|scope| ("scope", scope)));
        form.extend(audience.as_deref().map(|audience| ("audience", audience)));
        let asked = endpoint.post(tls, credentials, &form);
        let silent = || EndpointError::Reach(format!("no answer within {} s", PATIENCE.as_secs()));
        let answer = tokio::time::timeout(PATIENCE, asked).await.unwrap_or_else(|_| Err(silent()));
        let (status, body) = answer.map_err(|error| self.unanswered(error))?;
        match status.as_u16() {
            200 => read(&body, Instant::now()).map_err(|reason| self.unreadable(reason)),
            429 | 500.. => Err(self.unanswered(EndpointError::Reach(format!("it answers {status}")))),
            400..500 => Err(self.refused(format!("{status}{}", words(&body)))),
            _ => Err(self.unreadable(format!("it answers {status}, which leads no further"))),
        }
    }

    fn unanswered(&self, error: EndpointError) -> TokenError {
        let endpoint = self.request.endpoint.to_string();
        match error {
            EndpointError::Reach(reason) => TokenError::ReachEndpoint { endpoint, reason },
            EndpointError::Trust(reason) => TokenError::TrustEndpoint { endpoint, reason },
        }
    }

    fn refused(&self, reason: String) -> TokenError {
        let secret = self.request.client_secret.reveal();
        let reason = reason + &slips::of([("client id", &self.client_id), ("client secret", secret)]);
        TokenError::BeTrusted { endpoint: self.request.endpoint.to_string(), client: self.client_id.clone(), reason }
    }

    fn unreadable(&self, reason: String) -> TokenError {
        TokenError::ReadToken { endpoint: self.request.endpoint.to_string(), reason }
    }
}

impl Held {
    /// What the endpoint's answer comes to: where it is no token, the one before serves on while it is good.
    fn take_in(&mut self, answer: Result<Token, TokenError>, now: Instant) -> Result<Token, TokenError> {
        let error = match answer {
            Ok(token) => {
                (self.token, self.failure) = (Some(token.clone()), None);
                return Ok(token);
            }
            Err(error) => error,
        };
        if let Some(token) = self.token.as_mut().filter(|token| now < token.good_until) {
            tracing::warn!(%error, "going on with the token that is old");
            token.old_from = token.good_until.min(now + TRY_AGAIN);
            return Ok(token.clone());
        }
        self.failure = Some((now, error.clone()));
        Err(error)
    }
}

#[derive(Deserialize)]
struct Granted {
    access_token: String,
    /// Seconds. Some servers write it as text.
    expires_in: Option<serde_json::Value>,
}

fn read(body: &[u8], at: Instant) -> Result<Token, String> {
    let granted: Granted = serde_json::from_slice(body).map_err(|_| "it has no access_token in JSON".to_owned())?;
    // As RFC 6750 has them; anything else could say more to a broker than who we are.
    let is_of_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte);
    if granted.access_token.is_empty() || !granted.access_token.bytes().all(is_of_token) {
        return Err("its access_token has characters that no token has".into());
    }
    let told = granted.expires_in.as_ref().and_then(|told| told.as_f64().or_else(|| told.as_str()?.parse().ok()));
    let lifetime = told.map_or(Ok(UNTOLD), Duration::try_from_secs_f64).unwrap_or(UNTOLD).min(LONGEST);
    if lifetime.is_zero() {
        return Err("its token is good for no time".into());
    }
    let value = Hidden::new(granted.access_token);
    Ok(Token { value, old_from: at + lifetime.mul_f64(0.8), good_until: at + lifetime.saturating_sub(SPARE) })
}

/// What a server says in refusing (RFC 6749, section 5.2), in as many words as fit.
fn words(body: &[u8]) -> String {
    #[derive(Deserialize)]
    struct Refused {
        error: String,
        error_description: Option<String>,
    }
    let Ok(told) = serde_json::from_slice::<Refused>(body) else { return String::new() };
    let description = told.error_description.map(|text| format!(" ({text})")).unwrap_or_default();
    let text = format!(": {}{description}", told.error);
    text.chars().filter(|letter| !letter.is_control()).take(LONGEST_WORDS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(body: &str) -> Result<Token, String> {
        read(body.as_bytes(), Instant::now())
    }

    #[test]
    fn a_token_is_used_for_as_long_as_its_server_says() {
        let at = Instant::now();
        let seconds = |body: &str| (read(body.as_bytes(), at).unwrap().good_until - at + SPARE).as_secs();
        assert_eq!(seconds(r#"{"access_token": "a.b-c", "expires_in": 300}"#), 300);
        assert_eq!(seconds(r#"{"access_token": "a.b-c", "expires_in": "300"}"#), 300);
        assert_eq!(seconds(r#"{"access_token": "a.b-c"}"#), UNTOLD.as_secs());
        for odd in ["-1", "\"soon\"", "[]", "1e300"] {
            let body = format!(r#"{{"access_token": "a", "expires_in": {odd}}}"#);
            assert!(seconds(&body) <= LONGEST.as_secs(), "{odd}");
        }
    }

    #[test]
    fn an_old_token_serves_to_its_end_while_there_is_no_other() {
        let began = Instant::now();
        let after = |seconds| began + Duration::from_secs(seconds);
        let away = || Err(TokenError::ReachEndpoint { endpoint: "sso".into(), reason: "refused".into() });
        let token = read(br#"{"access_token": "a", "expires_in": 100}"#, began).unwrap();
        let mut held = Held { token: Some(token.clone()), ..Held::default() };
        assert_eq!(held.take_in(away(), after(80)).unwrap().old_from, after(90));
        assert_eq!(held.take_in(away(), after(98)).unwrap().old_from, after(99));
        assert!(held.take_in(away(), after(99)).is_err());
        assert!(held.take_in(Ok(token), after(99)).is_ok());
        held.token = None;
        assert!(held.take_in(away(), began).is_err(), "a broker has refused it");
    }

    #[test]
    fn what_is_no_token_is_not_taken_for_one() {
        for body in ["", "<html>", "{}", r#"{"access_token": ""}"#, r#"{"access_token": "a\u0001auth=b"}"#] {
            assert!(of(body).is_err(), "{body}");
        }
        assert!(of(r#"{"access_token": "a", "expires_in": 0}"#).is_err());
        let shown = format!("{:?}", of(r#"{"access_token": "geheim"}"#));
        assert!(!shown.contains("geheim"), "{shown}");
    }

    #[test]
    fn a_refusal_is_told_in_the_servers_words_and_briefly() {
        let body = r#"{"error": "invalid_client", "error_description": "unknown\n client"}"#;
        assert_eq!(words(body.as_bytes()), ": invalid_client (unknown client)");
        assert_eq!(words(b"<html>"), "");
        let long = format!(r#"{{"error": "{}"}}"#, "x".repeat(10_000));
        assert_eq!(words(long.as_bytes()).chars().count(), LONGEST_WORDS);
    }
}
