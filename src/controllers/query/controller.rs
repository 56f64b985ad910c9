//! Answers each DLQQuery once, and deletes it a minute later.

use super::error::QueryError;
use super::limits::{Limits, QueueLimits};
use super::page::Page;
use super::snapshot::{Snapshot, resolve_queue};
use super::superseded::SupersededCache;
use super::{activity, discover, export, groups, message, messages, sent, status, why};
use crate::api::dlq_query::{DLQQuerySpec, DLQQueryStatus, QueryReason, Recipient};
use crate::api::{DLQQuery, DlqRef, QueueResource};
use crate::controllers::context::Context;
use crate::runtime::{IdleCache, Shutdown, apply_status, spawn_reconcile, unpaged_watch_config, wait_until_installed};
use futures::future::{BoxFuture, join_all, ready};
use futures::{FutureExt, StreamExt};
use kube::api::{ApiResource, DeleteParams, Object, Preconditions};
use kube::core::PartialObjectMeta;
use kube::runtime::Controller as KubeController;
use kube::runtime::controller::{self, Action};
use kube::{Api, ResourceExt};
use serde_json::Value;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use tokio::time::{Duration, Instant, sleep, timeout};

/// The controller's name in metrics.
const CONTROLLER: &str = "dlqquery";
const QUERY_TYPES: [&str; 8] = ["messages", "message", "export", "groups", "why", "activity", "sent", "discover"];
/// A shorter wait is not worth a status write.
const SHORT_WAIT: Duration = Duration::from_millis(500);
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_secs(5);
const FIRST_STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_STATUS_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Only metadata is watched, so that the cache holds no results.
type Query = PartialObjectMeta<DLQQuery>;
/// The spec is untyped, so that a query that cannot be parsed still gets an error status and is deleted.
type UntypedQuery = Object<Value, DLQQueryStatus>;

struct Controller {
    context: Arc<Context>,
    limits: Limits,
    /// Keyed by the queue's UID.
    superseded: IdleCache<String, Arc<SupersededCache>>,
}

/// Runs until `shutdown`. The next leader answers the queries that are still pending.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let apis = context.watched::<Query>();
    let controller = Arc::new(Controller { context, limits: Limits::default(), superseded: IdleCache::default() });
    tokio::select! {
        _ = join_all(apis.into_iter().map(|api| watch(api, controller.clone()))) => {}
        () = shutdown.requested() => {}
    }
}

async fn watch(api: Api<Query>, controller: Arc<Controller>) {
    wait_until_installed(&api).await;
    let results = KubeController::new(api, unpaged_watch_config()).run(reconcile, on_error, controller);
    let log_error = |result| {
        // Failed reconciles are already logged, and a requester may delete a query at any time.
        if let Err(controller::Error::QueueError(error)) = result {
            tracing::warn!(%error, "cannot watch DLQQueries; retrying");
        }
        ready(())
    };
    results.for_each(log_error).await;
}

fn reconcile(query: Arc<Query>, controller: Arc<Controller>) -> BoxFuture<'static, kube::Result<Action>> {
    let metrics = controller.context.metrics.clone();
    let on_panic = move || {
        // The error labels here and in `on_error` are released metric values, so they cannot be renamed.
        metrics.failed(CONTROLLER, "FinishReconcile");
        Ok(Action::requeue(status::RESULT_TTL))
    };
    spawn_reconcile(async move { controller.reconcile(&query).await })
        .map(|result| result.unwrap_or_else(on_panic))
        .boxed()
}

fn on_error(query: Arc<Query>, error: &kube::Error, controller: Arc<Controller>) -> Action {
    if !matches!(error, kube::Error::Api(response) if response.is_not_found() || response.is_conflict()) {
        tracing::warn!(query = query.name_any(), %error, "a request to the API server failed");
        controller.context.metrics.failed(CONTROLLER, "AskApiServer");
    }
    Action::requeue(RETRY_DELAY)
}

impl Controller {
    async fn reconcile(&self, query: &Query) -> kube::Result<Action> {
        let stored = self.api(query).get(&query.name_any()).await?;
        if stored.metadata.uid != query.uid() || stored.metadata.deletion_timestamp.is_some() {
            return Ok(Action::await_change());
        }
        match stored.status.as_ref().and_then(status::time_left) {
            None => self.answer(query, stored.spec).await?,
            Some(Duration::ZERO) => self.delete(query).await?,
            Some(time_left) => return Ok(Action::requeue(time_left)),
        }
        Ok(Action::await_change())
    }

    async fn answer(&self, query: &Query, spec: Value) -> kube::Result<()> {
        let query_type = QUERY_TYPES.into_iter().find(|name| spec.get(name).is_some()).unwrap_or("unknown");
        let result = match serde_json::from_value(spec) {
            Ok(spec) => self.read_within_limits(query, &spec).await?,
            Err(error) => Err(QueryError::InvalidSpec(error.to_string())),
        };
        let reason = result.as_ref().map_or_else(QueryError::reason, |_| QueryReason::Answered);
        let bytes = result.as_ref().map_or(0, |page| page.answer.len());
        apply_status(&self.context.client, query, None, &status::finished(result)).await?;
        self.context.metrics.query_finished(query_type, &reason.to_string(), bytes);
        Ok(())
    }

    /// The outer error is retried. The inner one is the query's result.
    async fn read_within_limits(&self, query: &Query, spec: &DLQQuerySpec) -> kube::Result<Result<Page, QueryError>> {
        let namespace = query.namespace().unwrap_or_default();
        let DlqRef { kind, name } = spec.dlq_ref.clone();
        let dlq = match self.reconciled_queue(&namespace, &spec.dlq_ref).await {
            Ok(Some(dlq)) => dlq,
            Ok(None) => return Ok(Err(QueryError::QueueNotFound { kind, namespace, name })),
            Err(kube::Error::SerdeError(error)) => {
                return Ok(Err(QueryError::QueueNotReady { name, cause: error.to_string() }));
            }
            Err(error) => return Err(error),
        };
        let uid = dlq.object_meta().uid.clone().unwrap_or_default();
        let limits = self.limits.for_queue(uid.clone());
        let Some(_permits) = self.acquire(query, &limits).await? else {
            return Ok(Err(QueryError::WaitTimeout(WAIT_TIMEOUT.as_secs())));
        };
        let superseded = self.superseded.get_or_insert_with(uid, Arc::default);
        let page = timeout(READ_TIMEOUT, read(&self.context, &superseded, &*dlq, spec).boxed()).await;
        let page = page.unwrap_or(Err(QueryError::ReadTimeout(READ_TIMEOUT.as_secs())));
        Ok(page.inspect(|page| limits.consume(page.answer.len())))
    }

    /// Waits briefly for a new queue's first status, because users query a queue right after they declare it.
    async fn reconciled_queue(&self, namespace: &str, queue: &DlqRef) -> kube::Result<Option<Box<dyn QueueResource>>> {
        let deadline = Instant::now() + FIRST_STATUS_TIMEOUT;
        loop {
            let dlq = self.context.get_queue(namespace, queue).await?;
            if dlq.as_ref().is_none_or(|dlq| !dlq.conditions().is_empty()) || Instant::now() >= deadline {
                return Ok(dlq);
            }
            sleep(FIRST_STATUS_POLL_INTERVAL).await;
        }
    }

    /// Waits for the concurrency and rate limits. Returns `None` on timeout.
    async fn acquire<'l>(
        &self,
        query: &Query,
        limits: &'l QueueLimits,
    ) -> kube::Result<Option<[SemaphorePermit<'l>; 2]>> {
        let mut permits = pin!(limits.acquire());
        if let Ok(permits) = timeout(SHORT_WAIT, &mut permits).await {
            return Ok(permits.ok());
        }
        apply_status(&self.context.client, query, None, &status::waiting(limits.is_throttled())).await?;
        let permits = timeout(WAIT_TIMEOUT, permits).await;
        // This fails if the requester has deleted the query in the meantime.
        self.api(query).get_metadata(&query.name_any()).await?;
        Ok(permits.ok().and_then(Result::ok))
    }

    async fn delete(&self, query: &Query) -> kube::Result<()> {
        let same_uid =
            DeleteParams::default().preconditions(Preconditions { uid: query.uid(), resource_version: None });
        self.api(query).delete(&query.name_any(), &same_uid).await.map(drop)
    }

    fn api(&self, query: &Query) -> Api<UntypedQuery> {
        let namespace = query.namespace().unwrap_or_default();
        let kind = ApiResource::erase::<DLQQuery>(&());
        Api::namespaced_with(self.context.client.clone(), &namespace, &kind)
    }
}

async fn read(
    context: &Context,
    superseded: &SupersededCache,
    dlq: &dyn QueueResource,
    spec: &DLQQuerySpec,
) -> Result<Page, QueryError> {
    let recipient = spec.answer_to.as_deref().map(Recipient::new).transpose()?;
    if let Some(request) = &spec.discover {
        return discover::answer(context, dlq, request, recipient.as_ref()).await;
    }
    let queue = resolve_queue(context, dlq).await?;
    let snapshot = &Snapshot::read(&queue, context, superseded).await?;
    match (spec, recipient.as_ref()) {
        (DLQQuerySpec { messages: Some(request), .. }, Some(recipient)) => {
            messages::answer(snapshot, request, recipient).await
        }
        (DLQQuerySpec { message: Some(request), .. }, Some(recipient)) => {
            message::answer(snapshot, request, recipient).await
        }
        (DLQQuerySpec { export: Some(request), .. }, Some(recipient)) => {
            export::answer(snapshot, request, recipient).await
        }
        (DLQQuerySpec { why: Some(request), .. }, Some(recipient)) => why::answer(snapshot, request, recipient).await,
        (DLQQuerySpec { groups: Some(request), .. }, recipient) => groups::answer(snapshot, request, recipient).await,
        (DLQQuerySpec { activity: Some(request), .. }, recipient) => activity::answer(snapshot, request, recipient),
        (DLQQuerySpec { sent: Some(request), .. }, recipient) => sent::answer(snapshot, request, recipient),
        _ => Err(QueryError::InvalidSpec("unknown query type".into())),
    }
}
