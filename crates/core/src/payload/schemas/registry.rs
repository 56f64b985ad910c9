//! Fetches a schema and everything that it refers to from a Confluent-compatible, Apicurio or AWS
//! Glue registry.

mod api;
mod glue;
mod subjects;

use self::api::{Api, Document, Location, Reference};
pub use self::subjects::SubjectFit;
use super::cache::Lookup;
use super::error::{PayloadError, RegistryError};
use super::metrics::{RegistryMetrics, RegistryOutcome};
use crate::cache::Cache;
use crate::kafka::task;
use crate::resolver::RegistrySettings;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, USER_AGENT};
use http::{Method, StatusCode};
use parking_lot::Mutex;
use redrive_payload::{Encryption, Schema, SchemaError, SchemaFile, SchemaId, SchemaKind};
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use uuid::Uuid;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// After a transient failure, lookups fail at once for this long. Otherwise each of them would wait
/// for its own timeout.
const FAIL_FAST: Duration = Duration::from_secs(2);
/// How long a reconcile waits for a health check before it uses the previous result.
const HEALTH_WAIT: Duration = Duration::from_secs(1);
/// The limit on one response, and on a schema together with its references.
const MAX_SCHEMA_BYTES: usize = 4 << 20;
const MAX_REFERENCES: usize = 500;
/// For a registry that limits the rate, or fails behind its load balancer.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(200), Duration::from_millis(1000)];
/// Confluent Cloud takes as headers what its brokers take as SASL extensions.
const EXTENSION_HEADERS: [(&str, &str); 2] = [
    ("logicalCluster", "target-sr-cluster"),
    ("identityPoolId", "Confluent-Identity-Pool-Id"),
];

pub struct RegistryClient {
    id: u64,
    settings: RegistrySettings,
    api: Api,
    metrics: RegistryMetrics,
    last_failure: Mutex<Option<(Instant, RegistryError)>>,
    /// Merges the health checks of all queues that use this registry.
    health_checks: Cache<(), Result<(), RegistryError>>,
    last_health: Mutex<Option<Result<(), RegistryError>>>,
}

impl RegistryClient {
    pub fn new(settings: RegistrySettings, metrics: RegistryMetrics) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            api: Api::detect(settings.endpoint.path_and_query()),
            settings,
            metrics,
            last_failure: Mutex::default(),
            health_checks: Cache::default(),
            last_health: Mutex::default(),
        }
    }

    /// Distinguishes this client's entries in the schema cache.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns `None` while the first check is still running. A slow check continues in the
    /// background.
    pub async fn health(self: Arc<Self>) -> Option<Result<(), PayloadError>> {
        let client = self.clone();
        let mut check = task::spawn(async move {
            let health = client
                .health_checks
                .get_or_fetch((), client.check_health())
                .await;
            *client.last_health.lock() = Some(health);
        });
        if timeout(HEALTH_WAIT, &mut check).await.is_err() {
            check.detach();
        }
        let health = self.last_health.lock().clone()?;
        Some(health.map_err(|error| self.with_url(error)))
    }

    async fn check_health(&self) -> Result<(), RegistryError> {
        if let Some(login) = &self.settings.glue {
            // To hear that a version is missing takes the same permission as to read one.
            return self.fetch_from_glue(login, Uuid::nil()).await.map(drop);
        }
        let response = self.get_json::<IgnoredAny>(self.api.health_path()).await?;
        response
            .map(drop)
            .ok_or(RegistryError::UnexpectedResponse(StatusCode::NOT_FOUND))
    }

    pub async fn look_up(
        &self,
        id: SchemaId,
        subject: &str,
        deadline: Instant,
    ) -> Result<Lookup, PayloadError> {
        if let Some((failed_at, error)) = &*self.last_failure.lock()
            && failed_at.elapsed() < FAIL_FAST
        {
            return Err(self.with_url(error.clone()));
        }
        match timeout_at(deadline, self.fetch_and_compile(id, subject))
            .await
            .unwrap_or(Err(RegistryError::TimedOut))
        {
            Ok(lookup) => Ok(lookup),
            Err(RegistryError::ResponseTooLarge) => Ok(too_large()),
            Err(error) => {
                if error.is_transient() {
                    *self.last_failure.lock() = Some((Instant::now(), error.clone()));
                }
                Err(self.with_url(error))
            }
        }
    }

    async fn fetch_and_compile(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Lookup, RegistryError> {
        if let (Some(login), SchemaId::Guid(version)) = (&self.settings.glue, id) {
            return match self.fetch_from_glue(login, version).await? {
                Some(main) => self.compile(main).await,
                None => Ok(Lookup::Missing),
            };
        }
        let location = match self.api.locate(id) {
            Ok(Some(location)) => location,
            Ok(None) => return Ok(Lookup::Missing),
            Err(error) => return Ok(Lookup::Invalid(error)),
        };
        let main = match self.fetch_for_subject(&location, subject).await {
            Ok(Some(main)) => main,
            Ok(None) if self.may_hide(subject).await? => {
                return Ok(invalid(
                    "the registry does not have it, or does not let this login read its subject",
                ));
            }
            Ok(None) => return Ok(Lookup::Missing),
            // Registries before Confluent 8 have no endpoint for GUIDs.
            Err(RegistryError::UnexpectedResponse(StatusCode::NOT_FOUND))
                if matches!(id, SchemaId::Guid(_)) =>
            {
                self.check_health().await?;
                return Ok(invalid("this registry does not support GUIDs"));
            }
            Err(error) => return Err(error),
        };
        self.compile(main).await
    }

    /// Fetches what the schema refers to, and compiles it.
    async fn compile(&self, main: Document) -> Result<Lookup, RegistryError> {
        let Some(kind) = main.kind else {
            return Ok(invalid("it is not Avro, Protobuf or JSON Schema"));
        };
        let mut pending = VecDeque::from(main.references);
        let mut names = HashSet::new();
        let mut files = Vec::new();
        let mut source_bytes = main.text.len();
        while let Some(reference) = pending.pop_front() {
            if !names.insert(reference.name.clone()) {
                continue;
            }
            let Some(document) = self.fetch_reference(&reference).await? else {
                // JSON describes itself, so it can be read without them.
                if kind == SchemaKind::Json {
                    continue;
                }
                return Ok(invalid("it refers to a schema that is not in the registry"));
            };
            source_bytes += document.text.len()
                + document
                    .references
                    .iter()
                    .map(Reference::size)
                    .sum::<usize>();
            if source_bytes > MAX_SCHEMA_BYTES || files.len() == MAX_REFERENCES {
                return Ok(too_large());
            }
            pending.extend(document.references);
            files.push(SchemaFile {
                name: reference.name,
                text: document.text,
            });
        }
        let compile = move || {
            let texts = files
                .iter()
                .map(|file| file.text.as_str())
                .chain([main.text.as_str()]);
            Ok(Schema::compile(kind, &main.text, &files)?
                .with_encryption(&main.encryption, texts)
                .with_unchecked_rules(&main.unchecked_rules))
        };
        Ok(Lookup::compile(source_bytes, compile).await)
    }

    /// The subject selects the context that the ID belongs to. A schema may also be registered
    /// under another name.
    async fn fetch_for_subject(
        &self,
        location: &Location,
        subject: &str,
    ) -> Result<Option<Document>, RegistryError> {
        if let Some(location) = location.with_subject(subject)
            && let Some(document) = self.fetch(&location).await?
        {
            return Ok(Some(document));
        }
        self.fetch(location).await
    }

    /// Karapace reports a schema as missing if the login may not read its subject.
    async fn may_hide(&self, subject: &str) -> Result<bool, RegistryError> {
        if !self.has_login() {
            return Ok(false);
        }
        let Some(path) = self.api.subject_path(subject) else {
            return Ok(false);
        };

        match self.get_json::<IgnoredAny>(&path).await {
            Err(RegistryError::Denied(_)) => Ok(true),
            versions => Ok(versions?.is_none()),
        }
    }

    fn has_login(&self) -> bool {
        self.settings.authorization.is_some() || self.settings.tokens.is_some()
    }

    async fn fetch_reference(
        &self,
        reference: &Reference,
    ) -> Result<Option<Document>, RegistryError> {
        match self.api.locate_reference(reference) {
            Some(location) => Ok(self
                .fetch(&location)
                .await?
                .map(|document| document.in_context_of(reference))),
            None => Ok(None),
        }
    }

    async fn fetch(&self, location: &Location) -> Result<Option<Document>, RegistryError> {
        match location {
            Location::Confluent(path) => Ok(self
                .get_json::<api::ConfluentSchema>(path)
                .await?
                .map(Document::from)),
            Location::Apicurio {
                content,
                references,
            } => {
                // The content may be any text, so only the list of references shows that a registry
                // is responding.
                let Some(references) = self.get_json(references).await? else {
                    return Ok(None);
                };
                let Some(content) = self.get(content, Some).await? else {
                    return Ok(None);
                };
                let text = String::from_utf8_lossy(&content).into_owned();
                Ok(Some(Document {
                    kind: Some(SchemaKind::detect(&text)),
                    text,
                    references,
                    encryption: Encryption::default(),
                    encrypts: false,
                    unchecked_rules: Vec::new(),
                }))
            }
        }
    }

    async fn get_json<T: DeserializeOwned + Send>(
        &self,
        path: &str,
    ) -> Result<Option<T>, RegistryError> {
        self.get(path, |body| serde_json::from_slice(&body).ok())
            .await
    }

    /// Returns `None` if the registry says that it has no such schema.
    async fn get<T: Send>(
        &self,
        path: &str,
        parse: impl Fn(Bytes) -> Option<T> + Sync,
    ) -> Result<Option<T>, RegistryError> {
        let fetch = || async {
            let (status, body) = self.send(path).await?;
            let body = api::interpret(status, body, self.has_login())?;
            let parse = |body| parse(body).ok_or(RegistryError::UnexpectedResponse(status));
            body.map(parse).transpose()
        };
        self.with_retries(fetch).await
    }

    async fn with_retries<T: Send, F: Future<Output = Result<Option<T>, RegistryError>>>(
        &self,
        fetch: impl Fn() -> F,
    ) -> Result<Option<T>, RegistryError> {
        for delay in RETRY_DELAYS {
            match self.attempt(fetch()).await {
                Err(RegistryError::Failing(_)) => sleep(delay).await,
                result => return result,
            }
        }
        self.attempt(fetch()).await
    }

    async fn attempt<T: Send>(
        &self,
        fetch: impl Future<Output = Result<Option<T>, RegistryError>>,
    ) -> Result<Option<T>, RegistryError> {
        let started_at = Instant::now();
        let result = timeout(REQUEST_TIMEOUT, fetch).await;
        let result = result.unwrap_or(Err(RegistryError::TimedOut));
        self.metrics.record(outcome(&result), started_at.elapsed());
        if let (Err(RegistryError::Denied(StatusCode::UNAUTHORIZED)), Some(tokens)) =
            (result.as_ref().map(drop), &self.settings.tokens)
        {
            tokens.invalidate().await;
        }
        result
    }

    async fn send(&self, path: &str) -> Result<(StatusCode, Bytes), RegistryError> {
        let RegistrySettings {
            endpoint,
            tls,
            authorization,
            tokens,
            ..
        } = &self.settings;
        let base = endpoint.path_and_query().trim_end_matches('/');
        let mut request = endpoint
            .request(Method::GET, &format!("{base}/{path}"))
            .header(ACCEPT, "application/json, */*")
            .header(USER_AGENT, concat!("redrive/", env!("CARGO_PKG_VERSION")));
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization.reveal());
        }
        if let Some(tokens) = tokens {
            let token = tokens.token().await.map_err(RegistryError::Token)?;
            request = request.header(AUTHORIZATION, format!("Bearer {}", token.value.reveal()));
            for (extension, header) in EXTENSION_HEADERS {
                if let Some(value) = tokens.extensions().get(extension) {
                    request = request.header(header, value);
                }
            }
        }
        let response = endpoint.send(tls, request, Bytes::new(), MAX_SCHEMA_BYTES);
        Ok(response.await?)
    }

    fn with_url(&self, error: RegistryError) -> PayloadError {
        PayloadError::Registry {
            url: self.settings.endpoint.to_string(),
            error,
        }
    }
}

fn invalid(reason: &str) -> Lookup {
    Lookup::Invalid(SchemaError::new(reason))
}

fn too_large() -> Lookup {
    invalid(&format!(
        "it exceeds {} MiB or {MAX_REFERENCES} references",
        MAX_SCHEMA_BYTES >> 20
    ))
}

fn outcome<T>(result: &Result<Option<T>, RegistryError>) -> RegistryOutcome {
    match result {
        Ok(Some(_)) => RegistryOutcome::Ok,
        Ok(None) => RegistryOutcome::NotFound,
        Err(RegistryError::LoginRequired(_) | RegistryError::Denied(_)) => RegistryOutcome::Denied,
        Err(RegistryError::RefusedByAws(_)) => RegistryOutcome::Denied,
        Err(error) if error.is_transient() => RegistryOutcome::Unavailable,
        Err(_) => RegistryOutcome::Invalid,
    }
}
