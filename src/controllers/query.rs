//! Answers each DLQQuery once, and deletes it a minute later.

mod audit;
mod limits;
mod status;

use self::audit::{Audit, Read};
use self::limits::{Limits, QueueLimits};
use crate::api::dlq_query::{DLQQuerySpec, DLQQueryStatus, QueryReason, Recipient};
use crate::api::{DLQQuery, DlqRef, QueueResource, conditions};
use crate::controllers::context::Context;
use crate::controllers::error::ReconcileError;
use crate::controllers::policies;
use crate::controllers::runner::{Reconciler, Runner};
use crate::controllers::supervisor::Supervised;
use crate::kafka::admin::Admin;
use crate::kafka::settings::ClusterState;
use crate::kafka::task;
use crate::runtime::apply_status;
use futures::FutureExt;
use kube::api::{ApiResource, DeleteParams, Object, Preconditions};
use kube::core::PartialObjectMeta;
use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use redrive_core::backlog::LastCount;
use redrive_core::cache::IdleCache;
use redrive_core::query::{self, Page, QueryCache, QueryError, discover};
use redrive_core::queue::Queue;
use serde_json::Value;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use tokio::time::{Duration, Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

const QUERY_TYPES: [&str; 8] = [
    "messages", "message", "export", "groups", "why", "activity", "sent", "discover",
];
/// A shorter wait is not worth a status write.
const SHORT_WAIT: Duration = Duration::from_millis(500);
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const READ_TIMEOUT: Duration = Duration::from_mins(2);
/// A query that cannot even connect ends sooner, because waiting is unlikely to help.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_STATUS_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Only metadata is watched, so that the cache holds no results.
type Query = PartialObjectMeta<DLQQuery>;
/// The spec is untyped, so that a query that cannot be parsed still gets an error status and is
/// deleted.
type UntypedQuery = Object<Value, DLQQueryStatus>;

struct QueryController {
    context: Arc<Context>,
    limits: Limits,
    audit: Audit,
    caches: IdleCache<QueryCacheKey, Arc<QueryCache>>,
}

/// Masked and unmasked queries see different values, and so do those before and after a change to
/// the queue's masks.
#[derive(Clone, PartialEq, Eq, Hash)]
struct QueryCacheKey {
    queue_uid: String,
    generation: Option<i64>,
    is_unmasked: bool,
}

/// Runs until `shutdown`. The next leader answers the queries that are still pending.
pub async fn run(context: Arc<Context>, shutdown: CancellationToken) {
    let runner = Runner::new(&context);
    let controller = QueryController {
        context,
        limits: Limits::default(),
        audit: Audit::default(),
        caches: IdleCache::default(),
    };
    shutdown
        .run_until_cancelled(runner.run(Arc::new(controller), shutdown.clone()))
        .await;
}

impl Supervised for Query {
    const CONTROLLER: &'static str = "dlqquery";

    async fn write_internal_error(&self, context: &Context) -> kube::Result<()> {
        apply_status(&context.client, self, None, &status::internal_error())
            .await
            .map(drop)
    }
}

impl Reconciler for QueryController {
    type Object = Query;

    const MAX_RECONCILES: u16 = 0;
    const IGNORES_STATUS: bool = false;

    async fn reconcile(&self, query: &Query) -> Result<Action, ReconcileError> {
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
}

impl QueryController {
    async fn answer(&self, query: &Query, spec: Value) -> kube::Result<()> {
        let query_type = QUERY_TYPES
            .into_iter()
            .find(|name| spec.get(name).is_some())
            .unwrap_or("unknown");
        let result = match serde_json::from_value(spec) {
            Ok(spec) => self.read_within_limits(query, &spec).await?,
            Err(error) => Err(QueryError::InvalidSpec(error.to_string())),
        };
        let reason = result
            .as_ref()
            .map_or_else(QueryError::reason, |_| QueryReason::Answered);
        let bytes = result.as_ref().map_or(0, |page| page.answer.len());
        apply_status(
            &self.context.client,
            query,
            None,
            &query::status::finished(result),
        )
        .await?;
        self.context
            .metrics
            .query_finished(query_type, &reason.to_string(), bytes);
        Ok(())
    }

    /// The outer error is retried. The inner one is the query's result.
    async fn read_within_limits(
        &self,
        query: &Query,
        spec: &DLQQuerySpec,
    ) -> kube::Result<Result<Page, QueryError>> {
        let namespace = query.namespace().unwrap_or_default();
        let DlqRef { kind, name } = spec.dlq_ref.clone();
        let dlq = match self.reconciled_queue(&namespace, &spec.dlq_ref).await {
            Ok(Some(dlq)) => dlq,
            Ok(None) => {
                return Ok(Err(QueryError::QueueNotFound {
                    kind,
                    namespace,
                    name,
                }));
            }
            Err(kube::Error::SerdeError(error)) => {
                return Ok(Err(QueryError::QueueNotReady {
                    name,
                    cause: error.to_string(),
                }));
            }
            Err(error) => return Err(error),
        };
        if spec.unmask.is_some()
            && !dlq.masks().is_empty()
            && let Err(cause) = policies::check(&self.context, &*dlq).await
        {
            return Ok(Err(QueryError::PoliciesMissing(cause)));
        }
        let uid = dlq.object_meta().uid.clone().unwrap_or_default();
        let limits = self.limits.for_queue(uid.clone());
        let Some(_permits) = self.acquire(query, &limits).await? else {
            return Ok(Err(QueryError::WaitTimeout(WAIT_TIMEOUT.as_secs())));
        };

        let key = QueryCacheKey {
            queue_uid: uid,
            generation: dlq.object_meta().generation,
            is_unmasked: spec.unmask.is_some(),
        };
        let cache = self.caches.get_or_insert_with(key, Arc::default);
        let page = self.read_with_progress(query, &cache, &*dlq, spec).await?;
        if let Ok(page) = &page {
            limits.consume(page.answer.len());
            let read = Read {
                query: &query.metadata,
                spec,
                dlq: &*dlq,
                contents: &page.contents,
            };
            self.audit.record(&self.context, read).await;
        }
        Ok(page)
    }

    /// Reads until the time limit, and starts over if a slow broker fails the read. The status
    /// shows the requester that the operator is at work. Writing it fails once the query is
    /// deleted, which ends the read.
    async fn read_with_progress(
        &self,
        query: &Query,
        cache: &QueryCache,
        dlq: &dyn QueueResource,
        spec: &DLQQuerySpec,
    ) -> kube::Result<Result<Page, QueryError>> {
        let context = &self.context;
        let started = Instant::now();
        let mut next_report = started + PROGRESS_INTERVAL;
        let mut has_restarted = false;
        let mut reading = read(context, cache, dlq, spec).boxed();
        loop {
            match timeout_at(next_report, &mut reading).await {
                Ok(Err(error)) if error.is_slow_broker() => {
                    tracing::info!(%error, queue = dlq.queue_name(), "restarting a query");
                    has_restarted = true;
                    reading = read(context, cache, dlq, spec).boxed();
                }
                Ok(page) => return Ok(page),
                Err(_) => {}
            }

            let settings = context
                .connections
                .last_resolved(dlq.queue_namespace(), dlq.kafka());
            let cluster = settings.as_ref().map(|settings| &settings.cluster_state);
            let is_slow = has_restarted || cluster.is_some_and(ClusterState::is_slow);
            if let Some(error) = timeout_error(dlq, cluster, started.elapsed(), is_slow) {
                return Ok(Err(error));
            }
            next_report = (Instant::now() + PROGRESS_INTERVAL).min(started + READ_TIMEOUT);
            apply_status(
                &context.client,
                query,
                None,
                &status::reading(started.elapsed(), READ_TIMEOUT, is_slow),
            )
            .await?;
        }
    }

    /// Waits briefly for a new queue's first status, because users query a queue right after they
    /// declare it.
    async fn reconciled_queue(
        &self,
        namespace: &str,
        queue: &DlqRef,
    ) -> kube::Result<Option<Box<dyn QueueResource>>> {
        let deadline = Instant::now() + FIRST_STATUS_TIMEOUT;
        loop {
            let dlq = self.context.get_queue(namespace, queue).await?;
            if dlq.as_ref().is_none_or(|dlq| !dlq.conditions().is_empty())
                || Instant::now() >= deadline
            {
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
        apply_status(
            &self.context.client,
            query,
            None,
            &status::waiting(limits.is_throttled()),
        )
        .await?;
        let permits = timeout(WAIT_TIMEOUT, permits).await;
        // The read fails if the requester has deleted the query in the meantime.
        self.api(query).get_metadata(&query.name_any()).await?;
        Ok(permits.ok().and_then(Result::ok))
    }

    async fn delete(&self, query: &Query) -> kube::Result<()> {
        let same_uid = DeleteParams::default().preconditions(Preconditions {
            uid: query.uid(),
            resource_version: None,
        });
        self.api(query)
            .delete(&query.name_any(), &same_uid)
            .await
            .map(drop)
    }

    fn api(&self, query: &Query) -> Api<UntypedQuery> {
        let namespace = query.namespace().unwrap_or_default();
        let kind = ApiResource::erase::<DLQQuery>(&());
        Api::namespaced_with(self.context.client.clone(), &namespace, &kind)
    }
}

async fn read(
    context: &Context,
    cache: &QueryCache,
    dlq: &dyn QueueResource,
    spec: &DLQQuerySpec,
) -> Result<Page, QueryError> {
    let recipient = spec.answer_to.as_deref().map(Recipient::new).transpose()?;
    if let Some(request) = &spec.discover {
        let settings = context
            .connections
            .resolve_queue(&context.client, dlq)
            .await;
        let settings = settings.map_err(|error| not_ready(dlq, error.to_string()))?;
        let admin = context.clusters.admin(&settings);
        return discover::answer(
            &admin,
            &settings,
            &context.topics,
            &context.config.required_prefix,
            request,
            recipient.as_ref(),
        )
        .await;
    }
    let mut queue = resolve_queue(context, dlq).await?;
    // A broker answers a connection's requests in turn, and on a slow one the polls keep the shared
    // connection busy.
    if queue.settings.cluster_state.is_slow() {
        queue.admin = Admin::connect(&queue.settings);
    }
    let last_count = LastCount::of(dlq);
    let answer = query::answer(
        spec,
        recipient.as_ref(),
        &queue,
        &context.backlogs,
        &last_count,
        cache,
        &context.edit_key,
    );
    // The requester's columns and searches decide how long each message takes.
    task::without_delaying_others(Box::pin(answer)).await
}

/// Resolves the queue even if it is not Ready, because a broken queue is the one that users want to
/// inspect.
async fn resolve_queue(context: &Context, dlq: &dyn QueueResource) -> Result<Queue, QueryError> {
    let topic = dlq.queue_status().and_then(|status| status.topic.as_ref());
    let topic = topic.ok_or_else(|| not_ready(dlq, ready_message(dlq)))?;
    // The Secrets are read for each query, because a rotated password must apply at once.
    let settings = context
        .connections
        .resolve_queue(&context.client, dlq)
        .await;
    let settings = settings.map_err(|error| not_ready(dlq, error.to_string()))?;
    Queue::resolve(dlq, topic.name.clone(), settings, context.services())
        .ok_or_else(|| not_ready(dlq, ready_message(dlq)))
}

/// Returns why a query that has run for this long must end, if it must.
fn timeout_error(
    dlq: &dyn QueueResource,
    cluster: Option<&ClusterState>,
    elapsed: Duration,
    is_slow: bool,
) -> Option<QueryError> {
    if elapsed < CONNECT_TIMEOUT {
        return None;
    }
    let Some(cluster) = cluster else {
        return Some(not_ready(
            dlq,
            "the Kubernetes API server did not return its connection settings in time".into(),
        ));
    };
    // Readers retry a failed login, so that is the cause if one failed during the query.
    if let Some(error) = cluster.login_failure_within(elapsed) {
        return Some(not_ready(dlq, error.to_string()));
    }
    if elapsed < READ_TIMEOUT {
        return None;
    }
    let limit = READ_TIMEOUT.as_secs();
    Some(if is_slow {
        QueryError::KafkaSlow(limit)
    } else {
        QueryError::ReadTimeout(limit)
    })
}

fn ready_message(dlq: &dyn QueueResource) -> String {
    let ready = conditions::find(dlq.conditions(), conditions::READY);
    ready.map_or(
        "the operator has not checked it yet. Retry in a moment".into(),
        |ready| ready.message.clone(),
    )
}

fn not_ready(dlq: &dyn QueueResource, cause: String) -> QueryError {
    QueryError::QueueNotReady {
        name: dlq.queue_name().into(),
        cause,
    }
}
