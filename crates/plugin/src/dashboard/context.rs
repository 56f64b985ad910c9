//! The context of an authenticated request: what its URL refers to, and what the user can see and
//! do.

use super::auth::{Auth, CachedPermission, Login};
use super::params::Params;
use super::view;
use crate::api::{Cluster, Permission, QueueId, QueueList, QueueView, Scope, call};
use crate::args::{TypedName, unmask};
use crate::failure::{Failure, FailureKind, unless_forbidden};
use axum::extract::{FromRequestParts, Path};
use futures::{StreamExt, TryStreamExt, stream};
use http::request::Parts;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt, api::ListParams};
use redrive_api::{DLQReplay, DlqRef, QueueKind};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The cache only enables and disables buttons. The API server still authorizes every action.
const PERMISSION_CACHE_TTL: Duration = Duration::from_secs(10);
/// How many namespaces are tried for a user who cannot list queues cluster-wide.
const MAX_PROBED_NAMESPACES: u32 = 100;
/// The parameter `unmask` holds a reason. It applies only to one message or one review at a time.
const UNMASKABLE_ROUTES: [&str; 4] = ["/message", "/value", "/edit", "/approval"];
pub const MAX_CONCURRENT_REQUESTS: usize = 8;

pub struct RequestContext {
    /// Bound to the namespace in the URL.
    pub cluster: Cluster,
    /// The name of the queue or replay in the URL.
    pub name: String,
    /// The queue in the URL's path. Its name is empty on other routes.
    pub queue: QueueId,
    pub params: Params,
    pub login: Arc<Login>,
    auth: Arc<Auth>,
}

#[derive(Default)]
pub struct VisibleObjects {
    pub queues: Vec<QueueView>,
    pub replays: Vec<DLQReplay>,
    /// `None` means all namespaces.
    pub namespaces: Option<Vec<String>>,
    /// The kind that the user may not list there.
    pub forbidden: Option<QueueKind>,
}

impl FromRequestParts<Arc<Auth>> for RequestContext {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, auth: &Arc<Auth>) -> Result<Self, Failure> {
        let login: Arc<Login> = parts
            .extensions
            .remove()
            .ok_or_else(|| Failure::new("This request is not authenticated."))?;
        let params = Params::parse(parts.uri.query().unwrap_or_default());
        let (namespace, mut name) =
            match Path::<(String, String)>::from_request_parts(parts, auth).await {
                Ok(Path(segments)) => segments,
                Err(_) => (
                    params
                        .get("namespace")
                        .unwrap_or(&login.cluster.namespace)
                        .trim()
                        .into(),
                    String::new(),
                ),
            };
        let mut cluster = login.cluster.in_namespace(&namespace);
        cluster.is_for_dashboard = true;
        if UNMASKABLE_ROUTES
            .iter()
            .any(|route| parts.uri.path().ends_with(route))
        {
            let unmask = params.get("unmask").map(unmask::with_reason).transpose();
            cluster.unmask = unmask.map_err(|cause| Failure::new(format!("{cause}.")))?;
        }
        let mut queue = DlqRef::from("").into();
        if parts.uri.path().starts_with("/queues/") {
            let typed = TypedName::from_url(&name);
            queue = identify_queue(&cluster, &typed).await?;
            name = typed.name;
        }
        Ok(Self {
            cluster,
            name,
            queue,
            params,
            login,
            auth: auth.clone(),
        })
    }
}

async fn identify_queue(cluster: &Cluster, typed: &TypedName) -> Result<QueueId, Failure> {
    if let Some(kind) = typed.kind {
        let dlq_ref = DlqRef {
            kind,
            name: typed.name.clone(),
        };
        // Links keep the kind that the URL has, so there is nothing to look up.
        return Ok(QueueId {
            is_ambiguous: kind.is_default() || cluster.queue_id(&dlq_ref).is_ambiguous,
            dlq_ref,
        });
    }
    cluster
        .identify_queue(typed)
        .await
        .map_err(|failure| match failure.kind {
            // The error page has a link to each.
            FailureKind::Ambiguous => failure
                .kind
                .with_message(format!("Two queues are named {}.", typed.name)),
            _ => failure,
        })
}

impl RequestContext {
    pub fn queue_path(&self) -> String {
        view::queue_path(&self.cluster.namespace, &self.queue)
    }

    pub fn queue_path_of(&self, replay: &DLQReplay) -> String {
        view::queue_path(&self.cluster.namespace, &self.cluster.queue_of(replay))
    }

    /// Returns the queue in the URL, or `None` if the user may not get it.
    pub async fn queue_if_allowed(&self) -> Result<Option<QueueView>, Failure> {
        unless_forbidden(self.cluster.queue(&self.queue).await)
    }

    /// Returns a denial message if the user lacks the permission on the queue. Results are cached
    /// briefly.
    pub async fn missing_permission(
        &self,
        permission: Permission<'_>,
        queue: &DlqRef,
    ) -> Result<Option<String>, Failure> {
        let key = format!("{}/{queue:?}/{permission:?}", self.cluster.namespace);
        let mut permissions = self.login.permissions.lock().await;
        permissions.retain(|_, cached| cached.checked_at.elapsed() < PERMISSION_CACHE_TTL);
        if let Some(cached) = permissions.get(&key) {
            return Ok(cached.denial.clone());
        }
        drop(permissions);
        let denial = self.cluster.missing_permission(permission, queue).await?;
        self.login.permissions.lock().await.insert(
            key,
            CachedPermission {
                checked_at: Instant::now(),
                denial: denial.clone(),
            },
        );
        Ok(denial)
    }

    /// Lists the queues and replays in the URL's namespace, or else in every namespace that the
    /// user can see.
    pub async fn visible(&self) -> Result<VisibleObjects, Failure> {
        if self.params.has("namespace") {
            return list(self.cluster.clone(), Scope::Namespace).await;
        }
        let Some(mut all) =
            unless_forbidden(list(self.cluster.clone(), Scope::AllNamespaces).await)?
        else {
            return self.search_namespaces().await;
        };
        // The user may still have that kind of queue in some namespaces.
        if let Some(kind) = all.forbidden {
            let clusters: Vec<_> = self
                .namespaces()
                .await?
                .iter()
                .map(|name| self.cluster.in_namespace(name))
                .collect();
            let lists = stream::iter(clusters).map(|cluster| queues_of_kind(cluster, kind));
            all.queues
                .extend(lists.buffered(MAX_CONCURRENT_REQUESTS).try_concat().await?);
        }
        Ok(all)
    }

    async fn search_namespaces(&self) -> Result<VisibleObjects, Failure> {
        let clusters: Vec<_> = self
            .namespaces()
            .await?
            .iter()
            .map(|name| self.cluster.in_namespace(name))
            .collect();
        let lists = stream::iter(clusters)
            .map(|cluster| list(cluster, Scope::Namespace))
            .buffered(MAX_CONCURRENT_REQUESTS);
        let results: Vec<_> = lists.map(unless_forbidden).try_collect().await?;
        let mut all = VisibleObjects::default();
        let mut namespaces = Vec::new();
        for objects in results.into_iter().flatten() {
            all.queues.extend(objects.queues);
            all.replays.extend(objects.replays);
            namespaces.extend(objects.namespaces.unwrap_or_default());
        }
        Ok(VisibleObjects {
            namespaces: Some(namespaces),
            ..all
        })
    }

    /// Guesses the user's namespaces, because Kubernetes cannot list the namespaces in which a user
    /// has permissions.
    async fn namespaces(&self) -> Result<BTreeSet<String>, Failure> {
        let mut names = self.auth.options.namespaces.clone();
        if names.is_empty() {
            let api = Api::<Namespace>::all(self.cluster.client.clone());
            let params = ListParams::default().limit(MAX_PROBED_NAMESPACES);
            let listed = unless_forbidden(call("list namespaces", api.list(&params)).await)?;
            names.extend(
                listed
                    .into_iter()
                    .flatten()
                    .map(|namespace| namespace.name_any()),
            );
        }
        let own_namespace = self
            .login
            .user
            .strip_prefix("system:serviceaccount:")
            .and_then(|rest| rest.split(':').next());
        Ok(names
            .into_iter()
            .chain(own_namespace.map(String::from))
            .chain([self.cluster.namespace.clone()])
            .collect())
    }
}

async fn list(cluster: Cluster, scope: Scope) -> Result<VisibleObjects, Failure> {
    let replays = async { unless_forbidden(cluster.replays(scope).await) };
    let (QueueList { queues, forbidden }, replays) =
        tokio::try_join!(cluster.queue_list(scope), replays)?;
    Ok(VisibleObjects {
        queues,
        replays: replays.unwrap_or_default(),
        forbidden,
        namespaces: (scope == Scope::Namespace).then(|| vec![cluster.namespace]),
    })
}

async fn queues_of_kind(cluster: Cluster, kind: QueueKind) -> Result<Vec<QueueView>, Failure> {
    let mut queues = unless_forbidden(cluster.queues(Scope::Namespace).await)?.unwrap_or_default();
    queues.retain(|queue| queue.id().kind == kind);
    Ok(queues)
}
