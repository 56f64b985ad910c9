//! Resolves `spec.kafka` and its Secrets to the settings of a Kafka client.
//!
//! Secrets are read by name during a reconcile, once for all concurrent reconciles, and are never
//! listed or watched. The operator therefore needs only `get`, and picks up changed credentials
//! within one resync.

mod binding;
mod login;
mod registry;
mod secret;

pub use self::login::LoginPolicy;
use self::secret::{SecretContents, SecretValues};
use super::error::ConnectError;
use super::plaintext;
use super::strimzi::{self, Listener};
use crate::api::{self, QueueResource};
use crate::kafka::connection::check_system_roots;
use crate::kafka::settings::{Identity, Settings, Tls};
use crate::runtime::object::{self, GetError, NamespacedName};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use redrive_core::cache::{Cache, IdleCache};
use std::sync::Arc;
use std::time::Duration;

const TLS_CLIENT: &str = "spec.kafka.tls.clientSecret";

/// Identifies the connection that a queue declares.
#[derive(Clone, PartialEq, Eq, Hash)]
struct ConnectionKey {
    namespace: String,
    /// `spec.kafka`, as JSON.
    spec: String,
}

/// `None` means that the Secret doesn't exist.
type SecretResult = Result<Option<SecretContents>, GetError>;

/// Resolves connection settings. Clones share the caches.
#[derive(Clone, Default)]
pub struct ConnectionResolver {
    /// The most recently resolved settings.
    last_resolved: IdleCache<ConnectionKey, Settings>,
    /// Reads in progress, by connection and by whether it may log in without TLS.
    resolved: Cache<(ConnectionKey, bool), Result<Settings, ConnectError>>,
    secrets: Cache<NamespacedName, SecretResult>,
    policy: Arc<LoginPolicy>,
}

impl ConnectionResolver {
    /// `resync` is the interval between reconciles of an object.
    pub fn new(resync: Duration) -> Self {
        Self {
            last_resolved: IdleCache::for_interval(resync),
            ..Self::default()
        }
    }

    pub fn with_policy(self, policy: LoginPolicy) -> Self {
        Self {
            policy: Arc::new(policy),
            ..self
        }
    }

    /// Returns the current settings, or the previous ones while the API server fails or a Strimzi
    /// cluster reports no address.
    pub async fn resolve_queue(
        &self,
        client: &Client,
        queue: &dyn QueueResource,
    ) -> Result<Settings, ConnectError> {
        let (namespace, kafka) = (queue.queue_namespace(), queue.kafka());
        let is_exempt = plaintext::needs_tls(kafka) && plaintext::has_logged_in(queue);
        self.resolve_with(client, namespace, kafka, is_exempt).await
    }

    /// The form of [`Self::resolve_queue`] for a caller that has only the spec.
    pub async fn resolve(
        &self,
        client: &Client,
        namespace: &str,
        kafka: &api::Kafka,
    ) -> Result<Settings, ConnectError> {
        let previous = self.last_resolved(namespace, kafka);
        let is_exempt = plaintext::needs_tls(kafka) && previous.is_some_and(|it| it.tls.is_none());
        self.resolve_with(client, namespace, kafka, is_exempt).await
    }

    /// `is_exempt` allows a login without TLS that the spec does not allow.
    async fn resolve_with(
        &self,
        client: &Client,
        namespace: &str,
        kafka: &api::Kafka,
        is_exempt: bool,
    ) -> Result<Settings, ConnectError> {
        let key = key(namespace, kafka);
        let resolve = async {
            // The result is usually cached, so boxing keeps this large future out of every
            // reconcile.
            let result = Box::pin(self.read(client, namespace, kafka, is_exempt)).await;
            self.cache_or_fall_back(&key, result)
        };
        self.resolved
            .get_or_fetch((key.clone(), is_exempt), resolve)
            .await
    }

    async fn read(
        &self,
        client: &Client,
        namespace: &str,
        kafka: &api::Kafka,
        is_exempt: bool,
    ) -> Result<Settings, ConnectError> {
        let secrets = Secrets {
            api: Api::namespaced(client.clone(), namespace),
            namespace,
            cache: &self.secrets,
        };
        if let Some(binding) = &kafka.binding_secret {
            return binding::settings(
                &secrets
                    .get("spec.kafka.bindingSecret", &binding.name)
                    .await?,
            );
        }
        let mut settings = match (&kafka.strimzi_cluster, &kafka.bootstrap_servers) {
            (Some(cluster), _) => {
                let listener = strimzi::listener(client, namespace, cluster).await?;
                let tls = secrets
                    .strimzi_tls(&listener, cluster, kafka.tls.as_ref())
                    .await?;
                Settings {
                    tls,
                    ..Settings::plaintext(listener.address)
                }
            }
            (None, Some(servers)) => Settings {
                tls: secrets.tls(kafka.tls.as_ref()).await?,
                ..Settings::plaintext(servers.trim())
            },
            (None, None) => return Err(ConnectError::NoConnection),
        };
        if settings.tls.is_none() && plaintext::needs_tls(kafka) && !is_exempt {
            return Err(ConnectError::LoginWithoutTls);
        }
        if let Some(sasl) = &kafka.sasl {
            settings.sasl = Some(
                secrets
                    .sasl(sasl, &settings.bootstrap_servers, &self.policy)
                    .await?,
            );
        }
        Ok(settings)
    }

    fn cache_or_fall_back(
        &self,
        key: &ConnectionKey,
        result: Result<Settings, ConnectError>,
    ) -> Result<Settings, ConnectError> {
        match (result, self.last_resolved.get(key)) {
            (
                Err(
                    error @ (ConnectError::ApiServerUnavailable { .. }
                    | ConnectError::ListenerNotReady { .. }),
                ),
                Some(previous),
            ) => {
                tracing::warn!(namespace = key.namespace, %error, "using the previous connection settings");
                Ok(previous)
            }
            // Prefer the previous settings if they are equal, because they hold the current OAuth
            // token.
            (Ok(settings), Some(previous)) if previous == settings => Ok(previous),
            (Ok(settings), _) => {
                self.last_resolved.insert(key.clone(), settings.clone());
                Ok(settings)
            }
            (Err(error), _) => Err(error),
        }
    }

    /// Returns the most recently resolved settings, without any request.
    pub fn last_resolved(&self, namespace: &str, kafka: &api::Kafka) -> Option<Settings> {
        self.last_resolved.get(&key(namespace, kafka))
    }
}

fn key(namespace: &str, kafka: &api::Kafka) -> ConnectionKey {
    ConnectionKey {
        namespace: namespace.into(),
        spec: serde_json::json!(kafka).to_string(),
    }
}

/// The Secrets of one namespace.
struct Secrets<'a> {
    api: Api<Secret>,
    namespace: &'a str,
    cache: &'a Cache<NamespacedName, SecretResult>,
}

impl Secrets<'_> {
    async fn tls(&self, tls: Option<&api::Tls>) -> Result<Option<Tls>, ConnectError> {
        let Some(api::Tls { ca_secret, .. }) = tls else {
            return Ok(None);
        };
        let ca = self
            .ca("spec.kafka.tls.caSecret", ca_secret.as_ref())
            .await?;
        Ok(Some(Tls {
            ca,
            identity: self
                .identity(TLS_CLIENT, tls.and_then(|tls| tls.client_secret.as_ref()))
                .await?,
            with_system_roots: false,
        }))
    }

    /// Trusts the certificates that Strimzi publishes, unless the spec names a CA.
    async fn strimzi_tls(
        &self,
        listener: &Listener,
        cluster: &api::StrimziCluster,
        tls: Option<&api::Tls>,
    ) -> Result<Option<Tls>, ConnectError> {
        if !listener.is_tls || tls.is_some_and(|tls| tls.ca_secret.is_some()) {
            return self.tls(tls).await;
        }
        // `tls: {}` asks for the system roots. With a client certificate, they apply only if the
        // listener has its own certificate.
        let with_system_roots =
            tls.is_some_and(|tls| tls.client_secret.is_none() || listener.has_own_certificate);
        let mut trusted = listener.certificates.clone();
        let needs_cluster_ca = trusted.is_empty() && !with_system_roots;
        if !listener.has_own_certificate {
            trusted.extend(self.cluster_ca(cluster, needs_cluster_ca).await?);
        }
        if needs_cluster_ca && trusted.is_empty() {
            return Err(ConnectError::ListenerNotReady {
                cluster: cluster.name.clone(),
                what: "the certificates",
                listener: listener.name.clone(),
            });
        }
        let ca = (!trusted.is_empty()).then(|| trusted.join("\n"));
        Ok(Some(Tls {
            ca,
            identity: self
                .identity(TLS_CLIENT, tls.and_then(|tls| tls.client_secret.as_ref()))
                .await?,
            with_system_roots,
        }))
    }

    /// Unlike the status, this Secret holds both CAs during a rotation. Secrets in other namespaces
    /// are never read.
    async fn cluster_ca(
        &self,
        cluster: &api::StrimziCluster,
        is_needed: bool,
    ) -> Result<Option<String>, ConnectError> {
        if cluster
            .namespace
            .as_deref()
            .is_some_and(|namespace| namespace != self.namespace)
        {
            return Ok(None);
        }
        match self
            .get(strimzi::FIELD, &format!("{}-cluster-ca-cert", cluster.name))
            .await
        {
            Err(ConnectError::SecretNotFound { .. } | ConnectError::Forbidden { .. })
                if !is_needed =>
            {
                Ok(None)
            }
            Err(ConnectError::SecretNotFound { secret, .. }) => {
                Err(ConnectError::ClusterCaNotFound { secret })
            }
            values => values?.all_cas().map(Some),
        }
    }

    /// `None` means the system roots.
    async fn ca(
        &self,
        field: &'static str,
        ca: Option<&api::CaSecret>,
    ) -> Result<Option<String>, ConnectError> {
        let Some(ca) = ca else {
            return system_roots(field).map(|()| None);
        };
        let values = self.get(field, &ca.name).await?;
        let pem = match &ca.key {
            Some(key) => values.ca(key)?,
            None => values.all_cas()?,
        };
        Ok(Some(pem))
    }

    async fn identity(
        &self,
        field: &'static str,
        client: Option<&api::ClientSecret>,
    ) -> Result<Option<Identity>, ConnectError> {
        let Some(client) = client else {
            return Ok(None);
        };
        let values = self.get(field, &client.name).await?;
        match (client.cert_key.as_str(), client.key_key.as_str()) {
            // With the default key names, also accept a Secret of type kubernetes.io/tls.
            ("user.crt", "user.key") if !values.has("user.key") && values.has("tls.key") => {
                values.identity("tls.crt", "tls.key").map(Some)
            }
            (certificates, key) => values.identity(certificates, key).map(Some),
        }
    }

    async fn get(&self, field: &'static str, secret: &str) -> Result<SecretValues, ConnectError> {
        let read = async {
            Ok(object::get(&self.api, secret)
                .await?
                .map(SecretContents::from))
        };
        match self
            .cache
            .get_or_fetch(NamespacedName::new(self.namespace, secret), read)
            .await
        {
            Ok(Some(contents)) => Ok(SecretValues {
                field,
                secret: secret.into(),
                contents,
            }),
            Ok(None) => Err(ConnectError::SecretNotFound {
                field,
                secret: secret.into(),
            }),
            Err(error) => Err(ConnectError::from_get_error(
                field,
                format!("Secret {secret}"),
                error,
            )),
        }
    }
}

/// Checks that the system roots are usable, for a `field` that names no CA.
fn system_roots(field: &str) -> Result<(), ConnectError> {
    check_system_roots().map_err(|source| ConnectError::InvalidTls {
        what: field.into(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_error_keeps_the_previous_settings() {
        let connections = ConnectionResolver::default();
        let key = ConnectionKey {
            namespace: "shop".to_owned(),
            spec: "{}".to_owned(),
        };
        let get_failed = |error| {
            Err(ConnectError::from_get_error(
                "spec.kafka.sasl.secret",
                "Secret user".into(),
                error,
            ))
        };
        let transient = get_failed(GetError::Transient("429".into()));
        let forbidden = get_failed(GetError::Forbidden("no".into()));
        assert_eq!(
            connections.cache_or_fall_back(&key, transient.clone()),
            transient,
            "there are no previous settings"
        );
        let settings = Settings::plaintext("kafka:9092");
        assert_eq!(
            connections.cache_or_fall_back(&key, Ok(settings.clone())),
            Ok(settings.clone())
        );
        assert_eq!(
            connections.cache_or_fall_back(&key, transient),
            Ok(settings)
        );
        assert_eq!(
            connections.cache_or_fall_back(&key, forbidden.clone()),
            forbidden
        );
    }
}
