//! A Kubernetes client bound to one namespace.

use super::direct::{ConnectKafka, DirectSource};
use super::lookup::AmbiguousNames;
use super::source::Source;
use super::text::closest_match;
use super::{connect, sanitize, status, version};
use crate::args::{ConnectionFlags, DirectFlags, NEEDS_OPERATOR};
use crate::failure::{Failure, FailureKind};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ListParams, PostParams, WatchEvent, WatchParams};
use kube::client::Body;
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use redrive_api::DLQReplay;
use redrive_api::dlq_query::Unmask;
use redrive_api::text::shell_quote;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

/// The name must not start with "kubectl", because Flux reverts changes made by such field
/// managers.
pub(super) const FIELD_MANAGER: &str = "redrive-cli";
/// How long the operator may take to observe a new object. This is longer than a leader failover.
pub const OPERATOR_TIMEOUT: Duration = Duration::from_secs(25);
const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Watches are kept short because they can die silently, for example when a laptop sleeps.
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Delay between polls when a watch is not possible.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The value of `--request-timeout`.
static REQUEST_TIMEOUT: OnceLock<Duration> = OnceLock::new();

pub trait Object:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
{
}

impl<K> Object for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Debug
        + Serialize
        + DeserializeOwned
{
}

/// Serializes the object as kubectl prints it, without managed fields.
pub fn object_json<K: Object>(object: &K) -> Value {
    let mut object = object.clone();
    object.meta_mut().managed_fields = None;
    json!(object)
}

/// Returns `KIND.GROUP/NAME`, as `-o name` prints it.
pub fn qualified_name<K: Object>(object: &K) -> String {
    format!(
        "{}.redrive.dev/{}",
        K::kind(&()).to_lowercase(),
        object.name_any()
    )
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Namespace,
    AllNamespaces,
}

#[derive(Clone)]
pub struct Cluster {
    pub client: Client,
    pub namespace: String,
    /// See [`crate::args::ConnectionFlags::flags`].
    pub flags: String,
    /// Whether the user is in a browser, and so cannot follow advice to add a flag. Pages refresh
    /// by themselves, so they also share the operator's analyses.
    pub is_for_dashboard: bool,
    /// If set, queries read the values that queues mask.
    pub unmask: Option<Unmask>,
    /// See [`Self::known_user`].
    pub(super) user: Arc<OnceCell<Option<String>>>,
    /// The context's default namespace, which printed commands can omit.
    implied_namespace: Option<String>,
    pub(super) ambiguous: AmbiguousNames,
    pub(super) source: Source,
}

impl Cluster {
    pub fn new(client: Client, namespace: impl Into<String>, flags: impl Into<String>) -> Self {
        Self {
            client,
            namespace: namespace.into(),
            flags: flags.into(),
            is_for_dashboard: false,
            unmask: None,
            user: Arc::default(),
            implied_namespace: None,
            ambiguous: AmbiguousNames::default(),
            source: Source::Operator,
        }
    }

    /// Reloads the kubeconfig and authenticates again on every call.
    pub async fn connect(connection: &ConnectionFlags) -> Result<Cluster, Failure> {
        let client = connect::client(connection).await?;
        let namespace = client.default_namespace().to_owned();
        let implied_namespace = connection.namespace.is_none().then(|| namespace.clone());
        Ok(Cluster {
            implied_namespace,
            ..Cluster::new(client, namespace, connection.flags())
        })
    }

    /// Connects to Kafka alone. Any request to Kubernetes then fails.
    pub async fn direct(flags: &DirectFlags, connect: ConnectKafka) -> Result<Cluster, Failure> {
        let refuse =
            async |_| Err::<http::Response<Body>, _>(std::io::Error::other(NEEDS_OPERATOR));
        let client = Client::new(tower::service_fn(refuse), "");
        Ok(Cluster {
            source: Source::Kafka(Arc::new(DirectSource::connect(flags, connect).await?)),
            ..Cluster::new(client, "", flags.flags())
        })
    }

    pub fn in_namespace(&self, namespace: &str) -> Self {
        Self {
            namespace: namespace.into(),
            ..self.clone()
        }
    }

    /// See [`Self::command`].
    pub(super) fn kubectl_command(&self, words: &str) -> String {
        if self.implied_namespace.as_ref() == Some(&self.namespace) {
            format!("kubectl redrive {words}{}", self.flags)
        } else {
            format!(
                "kubectl redrive {words} -n {}{}",
                shell_quote(&self.namespace),
                self.flags
            )
        }
    }

    /// Like [`Self::command`], without the flags that would make another user act as this one.
    pub fn command_for_other_user(&self, words: &str) -> String {
        format!(
            "kubectl redrive {words} -n {}",
            shell_quote(&self.namespace)
        )
    }

    /// Sanitizes an operator message and adds the user's connection flags, which the operator
    /// cannot know, to its commands.
    pub fn with_connection_flags(&self, message: &str) -> String {
        let plain = sanitize(message).replace("kubectl ", &format!("kubectl{} ", self.flags));
        // kubectl does not accept flags before a plugin name.
        plain.replace(
            &format!("kubectl{} redrive ", self.flags),
            &format!("kubectl redrive{} ", self.flags),
        )
    }

    pub fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &encode_segment(&self.namespace))
    }

    /// Kubernetes lists nothing in a namespace that does not exist, which looks as if all were
    /// well. Most users may not get namespaces, so this fails only if it is certain.
    pub async fn ensure_namespace_exists(&self) -> Result<(), Failure> {
        let api = Api::<Namespace>::all(self.client.clone());
        match call(
            "get the namespace",
            api.get(&encode_segment(&self.namespace)),
        )
        .await
        {
            Err(failure) if failure.kind == FailureKind::NotFound => Err(failure
                .kind
                .with_message(format!("There is no namespace {}.", self.namespace))),
            _ => Ok(()),
        }
    }

    /// Lists replays and previews, newest first.
    pub async fn replays(&self, scope: Scope) -> Result<Vec<DLQReplay>, Failure> {
        let mut replays = self.list_replays(scope).await?;
        replays.sort_by_key(|replay| {
            Reverse((status::start_time(replay), !status::is_finished(replay)))
        });
        Ok(replays)
    }

    pub async fn replay(&self, name: &str) -> Result<DLQReplay, Failure> {
        match self.get::<DLQReplay>(name, "replay").await {
            Ok(replay) => {
                self.check_ambiguity(&replay.spec.dlq_ref).await;
                Ok(replay)
            }
            Err(failure) if failure.kind == FailureKind::NotFound => {
                Err(failure.kind.with_message(format!(
                    "{failure}{}",
                    self.replay_hint(name).await.unwrap_or_default()
                )))
            }
            Err(failure) => Err(failure),
        }
    }

    pub(super) async fn list<K: Object>(
        &self,
        scope: Scope,
        noun: &str,
    ) -> Result<Vec<K>, Failure> {
        let api = if scope == Scope::AllNamespaces {
            Api::all(self.client.clone())
        } else {
            self.api::<K>()
        };
        Ok(
            call(&format!("list {noun}"), api.list(&ListParams::default()))
                .await?
                .items,
        )
    }

    pub(super) async fn get<K: Object>(&self, name: &str, noun: &str) -> Result<K, Failure> {
        match call(
            &format!("get {noun} {name}"),
            self.api::<K>().get(&encode_segment(name)),
        )
        .await
        {
            Err(failure) if failure.kind == FailureKind::NotFound => {
                Err(failure.kind.with_message(format!(
                    "There is no {noun} {name} in namespace {}.",
                    self.namespace
                )))
            }
            result => result,
        }
    }

    /// Suggests a similar name or another namespace, and the log. Users who cannot list replays get
    /// no hint.
    async fn replay_hint(&self, name: &str) -> Option<String> {
        if let Some((queue, _)) = name
            .rsplit_once("-auto-")
            .filter(|(_, run)| run.trim_start_matches("cg-").parse::<u32>().is_ok())
        {
            let log = self.command(&format!("log {}", shell_quote(queue)));
            return Some(format!(
                " Only the latest automatic replays are kept. For earlier ones:   {log}"
            ));
        }
        let local: Vec<DLQReplay> = self.list(Scope::Namespace, "names").await.ok()?;
        let guess = match closest_match(name, local.iter().map(ResourceExt::name_any)) {
            Some(similar) => Some(format!(" Did you mean {similar}?")),
            None => self.other_namespace_hint::<DLQReplay>(name).await,
        };
        let log = self.command("log");
        Some(format!(
            "{} For deleted ones:   {log}",
            guess.unwrap_or_default()
        ))
    }

    pub(super) async fn other_namespace_hint<K: Object>(&self, name: &str) -> Option<String> {
        let all = Api::<K>::all(self.client.clone());
        let selector = format!("metadata.name={name}");
        let elsewhere = call(
            "list names",
            all.list(&ListParams::default().fields(&selector)),
        )
        .await
        .ok()?;
        let namespace = elsewhere.items.first()?.namespace()?;
        let remedy = if self.is_for_dashboard {
            String::new()
        } else {
            format!(": add -n {namespace}")
        };
        Some(format!(" There is one in {namespace}{remedy}."))
    }

    /// Creates the object with a generated name that starts with the queue name.
    pub(super) async fn create<K: Object>(
        &self,
        operation: &str,
        queue: &str,
        mut object: K,
    ) -> Result<K, Failure> {
        let prefix: String = queue.chars().take(50).collect();
        object
            .labels_mut()
            .entry(redrive_api::EXCLUDE_FROM_BACKUP.into())
            .or_insert("true".into());
        object.meta_mut().name = None;
        object.meta_mut().generate_name = Some(format!("{}-", prefix.trim_end_matches('.')));
        let params = PostParams {
            field_manager: Some(FIELD_MANAGER.into()),
            ..PostParams::default()
        };
        let request = version::create_strictly(self.api(), &params, &object);
        call(operation, request).await
    }

    /// Returns the current object as soon as it changes, or after a few seconds without a change.
    pub async fn wait_for_change<K: Object>(&self, object: &K) -> Result<K, Failure> {
        if timeout(WATCH_TIMEOUT, self.watch_once(object)).await == Ok(false) {
            sleep(POLL_INTERVAL).await;
        }
        let name = object.name_any();
        match call(&format!("get {name}"), self.api::<K>().get(&name)).await {
            Ok(current) if current.uid() == object.uid() => Ok(current),
            Err(failure) if failure.kind != FailureKind::NotFound => Err(failure),
            _ => Err(FailureKind::NotFound.with_message(format!("{name} was deleted."))),
        }
    }

    /// Returns whether the watch reported a change. Errors are ignored because the caller's next
    /// request reports them.
    async fn watch_once<K: Object>(&self, object: &K) -> bool {
        let params = WatchParams::default()
            .fields(&format!("metadata.name={}", object.name_any()))
            .disable_bookmarks();
        let api = self.api::<K>();
        let version = object.resource_version().unwrap_or_default();
        let Ok(events) = api.watch(&params, &version).await else {
            return false;
        };
        matches!(
            std::pin::pin!(events).next().await,
            Some(Ok(WatchEvent::Modified(_) | WatchEvent::Deleted(_)))
        )
    }

    pub fn operator_timeout(&self) -> Failure {
        FailureKind::Unavailable.with_message(format!(
            "The operator is not responding. It is down or does not watch namespace {}. Check its \
             pods:\n  kubectl get pods -A -l app.kubernetes.io/name=redrive{}",
            self.namespace, self.flags
        ))
    }
}

pub(super) fn set_request_timeout(timeout: Duration) {
    REQUEST_TIMEOUT.get_or_init(|| timeout);
}

/// Returns `--request-timeout`, if it was given.
pub(super) fn request_timeout() -> Option<Duration> {
    REQUEST_TIMEOUT.get().copied()
}

/// Runs one request with a timeout. For `operation`, see [`Failure::from_kube`].
pub async fn call<T>(
    operation: &str,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Failure> {
    let timed_out = |_| {
        FailureKind::Unavailable.with_message(format!(
            "The cluster is not responding: the request to {operation} timed out."
        ))
    };
    let limit = request_timeout().unwrap_or(DEFAULT_REQUEST_TIMEOUT);
    timeout(limit, request)
        .await
        .map_err(timed_out)?
        .map_err(|error| Failure::from_kube(operation, &error))
}

/// Encodes a URL path segment. kube inserts names unescaped, so a `/` or `?` would change the
/// request.
pub(super) fn encode_segment(name: &str) -> String {
    form_urlencoded::byte_serialize(name.as_bytes()).collect()
}
