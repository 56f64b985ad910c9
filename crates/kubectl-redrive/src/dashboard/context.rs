//! One request of a user who is let in: what its address names, and what that user may see and do.

use super::auth::{Door, Login};
use super::params::Params;
use crate::api::{Cluster, Right, Scope, call};
use crate::failure::{Failure, unless_forbidden};
use axum::extract::{FromRequestParts, Path};
use futures::{StreamExt, TryStreamExt, stream};
use http::request::Parts;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt, api::ListParams};
use redrive_api::dlq_query::{Asking, Question};
use redrive_api::{DLQReplay, ShareGroupDLQ};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a button goes by what was heard of a right. The API server decides each action anew.
const RIGHTS_KEPT: Duration = Duration::from_secs(10);
/// After this no further page of an answer is asked for, unless only few messages are left to look at.
const SEARCH_TIME: Duration = Duration::from_secs(8);
const FEW: i64 = 2000;
/// Namespaces that are tried for a user who may not list queues in all at once.
const TRIED_NAMESPACES: u32 = 100;
pub const AT_ONCE: usize = 8;

pub struct Visit {
    /// In the namespace of the address.
    pub cluster: Cluster,
    /// Of the queue or replay in the address.
    pub name: String,
    pub params: Params,
    login: Arc<Login>,
    door: Arc<Door>,
}

#[derive(Default)]
pub struct Visible {
    pub queues: Vec<ShareGroupDLQ>,
    pub replays: Vec<DLQReplay>,
    /// None: all of them.
    pub namespaces: Option<Vec<String>>,
}

impl FromRequestParts<Arc<Door>> for Visit {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, door: &Arc<Door>) -> Result<Self, Failure> {
        let login: Arc<Login> = parts.extensions.remove().ok_or_else(|| Failure::new("This page has no login."))?;
        let params = Params::parse(parts.uri.query().unwrap_or_default());
        let (namespace, name) = match Path::<(String, String)>::from_request_parts(parts, door).await {
            Ok(Path(named)) => named,
            Err(_) => (params.get("namespace").unwrap_or(&login.cluster.namespace).trim().into(), String::new()),
        };
        Ok(Self { cluster: within(&login.cluster, &namespace), name, params, login, door: door.clone() })
    }
}

pub fn within(cluster: &Cluster, namespace: &str) -> Cluster {
    Cluster::new(cluster.client.clone(), namespace, &cluster.flags)
}

impl Visit {
    /// The right that the user lacks on that queue, in words.
    pub async fn missing(&self, right: Right<'_>, queue: &str) -> Result<Option<String>, Failure> {
        let key = format!("{}/{queue}/{right:?}", self.cluster.namespace);
        let mut rights = self.login.rights.lock().await;
        rights.retain(|_, (heard, _)| heard.elapsed() < RIGHTS_KEPT);
        if let Some((_, known)) = rights.get(&key) {
            return Ok(known.clone());
        }
        drop(rights);
        let missing = self.cluster.missing(right, queue).await?;
        self.login.rights.lock().await.insert(key, (Instant::now(), missing.clone()));
        Ok(missing)
    }

    /// As much of the answer as comes within some seconds.
    pub async fn search<Q: Question>(&self, queue: &str, question: Q) -> Result<Asking<Q>, Failure> {
        let (mut asking, began) = (Asking::new(queue, question), Instant::now());
        while self.cluster.page(&mut asking, |_| ()).await?
            && (began.elapsed() < SEARCH_TIME || asking.remaining <= FEW)
        {}
        Ok(asking)
    }

    /// The queues and replays of the namespace that the address names, or of all that the user may see.
    pub async fn visible(&self) -> Result<Visible, Failure> {
        if self.params.has("namespace") {
            return list(self.cluster.clone(), Scope::Namespace).await;
        }
        if let Some(all) = unless_forbidden(list(self.cluster.clone(), Scope::AllNamespaces).await)? {
            return Ok(all);
        }
        let places: Vec<_> = self.namespaces().await?.iter().map(|name| within(&self.cluster, name)).collect();
        let each = stream::iter(places).map(|cluster| list(cluster, Scope::Namespace)).buffered(AT_ONCE);
        let found: Vec<_> = each.map(unless_forbidden).try_collect().await?;
        let (mut all, mut namespaces) = (Visible::default(), Vec::new());
        for one in found.into_iter().flatten() {
            all.queues.extend(one.queues);
            all.replays.extend(one.replays);
            namespaces.extend(one.namespaces.unwrap_or_default());
        }
        Ok(Visible { namespaces: Some(namespaces), ..all })
    }

    /// Kubernetes can't say where a user has rights. These are the likely places.
    async fn namespaces(&self) -> Result<BTreeSet<String>, Failure> {
        let mut names = self.door.options.namespaces.clone();
        if names.is_empty() {
            let (api, some) =
                (Api::<Namespace>::all(self.cluster.client.clone()), ListParams::default().limit(TRIED_NAMESPACES));
            let listed = unless_forbidden(call("list namespaces", api.list(&some)).await)?;
            names.extend(listed.into_iter().flatten().map(|namespace| namespace.name_any()));
        }
        let of_account = self.login.user.strip_prefix("system:serviceaccount:").and_then(|rest| rest.split(':').next());
        Ok(names.into_iter().chain(of_account.map(String::from)).chain([self.cluster.namespace.clone()]).collect())
    }
}

async fn list(cluster: Cluster, scope: Scope) -> Result<Visible, Failure> {
    let (queues, replays) = tokio::try_join!(cluster.queues(scope), cluster.replays(scope))?;
    Ok(Visible { queues, replays, namespaces: (scope == Scope::Namespace).then(|| vec![cluster.namespace]) })
}
