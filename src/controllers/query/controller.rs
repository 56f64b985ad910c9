//! Answers each DLQQuery once, and deletes it a minute later.

use super::error::QueryError;
use super::limits::{Limits, QueueLimits};
use super::page::Page;
use super::queue::Address;
use super::{activity, groups, message, messages, report, sent};
use crate::api::dlq_query::{DLQQuerySpec, DLQQueryStatus, QueryReason, Recipient};
use crate::api::{DLQQuery, ShareGroupDLQ};
use crate::controllers::context::Context;
use crate::runtime::{Shutdown, apply_status, in_own_task, unpaged_watch_config};
use futures::future::{BoxFuture, join_all, ready};
use futures::{FutureExt, StreamExt};
use kube::api::{ApiResource, DeleteParams, ListParams, Object, Preconditions};
use kube::core::PartialObjectMeta;
use kube::runtime::Controller as Watcher;
use kube::runtime::controller::{self, Action};
use kube::{Api, ResourceExt};
use serde_json::Value;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;
use tokio::time::{Duration, sleep, timeout};

/// Its name in metrics.
const CONTROLLER: &str = "dlqquery";
const QUESTIONS: [&str; 5] = ["messages", "message", "groups", "activity", "sent"];
/// A shorter wait is not worth a write.
const SHORT_WAIT: Duration = Duration::from_millis(500);
const LONGEST_WAIT: Duration = Duration::from_secs(60);
const LONGEST_READ: Duration = Duration::from_secs(20);
const TRY_AGAIN: Duration = Duration::from_secs(5);

/// Only this is watched, so that no answer stays in memory.
type Query = PartialObjectMeta<DLQQuery>;
/// With any spec: one that can't be read is told so, and deleted, like the others.
type Stored = Object<Value, DLQQueryStatus>;

struct Controller {
    context: Arc<Context>,
    limits: Limits,
}

/// Runs until `shutdown`. What is unanswered then is answered by the next leader.
pub async fn run(context: Arc<Context>, shutdown: Shutdown) {
    let apis = context.watched::<Query>();
    let controller = Arc::new(Controller { context, limits: Limits::default() });
    tokio::select! {
        _ = join_all(apis.into_iter().map(|api| watch(api, controller.clone()))) => {}
        () = shutdown.requested() => {}
    }
}

async fn watch(api: Api<Query>, controller: Arc<Controller>) {
    until_served(&api).await;
    let ends = Watcher::new(api, unpaged_watch_config()).run(reconcile, on_error, controller);
    let tell = |end| {
        // Failed reconciles are told already, and an asker may delete a question at any time.
        if let Err(controller::Error::QueueError(error)) = end {
            tracing::warn!(%error, "DLQQueries can't be watched; it is tried again");
        }
        ready(())
    };
    ends.for_each(tell).await;
}

/// An upgrade may bring the operator before the CRD or the right to it. Nothing else waits for them.
async fn until_served(api: &Api<Query>) {
    let mut is_told = false;
    while let Err(error) = api.list_metadata(&ListParams::default().limit(1)).await {
        if !std::mem::replace(&mut is_told, true) {
            tracing::warn!(
                %error,
                "DLQQueries are not answered; queues and replays work. Install the CRDs and the operator's role of this version"
            );
        }
        sleep(TRY_AGAIN).await;
    }
}

fn reconcile(query: Arc<Query>, controller: Arc<Controller>) -> BoxFuture<'static, kube::Result<Action>> {
    let metrics = controller.context.metrics.clone();
    let broke_down = move || {
        metrics.failed(CONTROLLER, "FinishReconcile");
        Ok(Action::requeue(report::KEPT))
    };
    in_own_task(async move { controller.reconcile(&query).await }).map(|end| end.unwrap_or_else(broke_down)).boxed()
}

fn on_error(query: Arc<Query>, error: &kube::Error, controller: Arc<Controller>) -> Action {
    if !matches!(error, kube::Error::Api(answer) if answer.is_not_found() || answer.is_conflict()) {
        tracing::warn!(query = query.name_any(), %error, "the API server refused or did not answer");
        controller.context.metrics.failed(CONTROLLER, "AskApiServer");
    }
    Action::requeue(TRY_AGAIN)
}

impl Controller {
    async fn reconcile(&self, query: &Query) -> kube::Result<Action> {
        let stored = self.api(query).get(&query.name_any()).await?;
        match stored.status.as_ref().and_then(report::time_left) {
            _ if stored.metadata.uid != query.uid() || stored.metadata.deletion_timestamp.is_some() => {}
            None => self.answer(query, stored.spec).await?,
            Some(Duration::ZERO) => self.delete(query).await?,
            Some(left) => return Ok(Action::requeue(left)),
        }
        Ok(Action::await_change())
    }

    async fn answer(&self, query: &Query, spec: Value) -> kube::Result<()> {
        let question = QUESTIONS.into_iter().find(|name| spec.get(name).is_some()).unwrap_or("unknown");
        let end = match serde_json::from_value(spec) {
            Ok(spec) => self.read_in_turn(query, &spec).await?,
            Err(error) => Err(QueryError::ReadSpec(error.to_string())),
        };
        let reason = end.as_ref().map_or_else(QueryError::reason, |_| QueryReason::Answered);
        let bytes = end.as_ref().map_or(0, |page| page.answer.len());
        apply_status(&self.context.client, query, None, &report::ended(end)).await?;
        self.context.metrics.answered(question, &reason.to_string(), bytes);
        Ok(())
    }

    /// The outer error is tried again; the inner one is the answer.
    async fn read_in_turn(&self, query: &Query, spec: &DLQQuerySpec) -> kube::Result<Result<Page, QueryError>> {
        let (namespace, name) = (query.namespace().unwrap_or_default(), spec.dlq_ref.name.clone());
        let dlq = match self.context.namespaced::<ShareGroupDLQ>(&namespace).get_opt(&name).await {
            Ok(Some(dlq)) => dlq,
            Ok(None) => return Ok(Err(QueryError::FindDlq { namespace, name })),
            Err(kube::Error::SerdeError(why)) => return Ok(Err(QueryError::UseDlq { name, why: why.to_string() })),
            Err(error) => return Err(error),
        };
        let limits = self.limits.of(dlq.uid().unwrap_or_default());
        let Some(_turn) = self.turn(query, &limits).await? else {
            return Ok(Err(QueryError::AwaitTurn(LONGEST_WAIT.as_secs())));
        };
        let page = timeout(LONGEST_READ, read(&self.context, &dlq, spec).boxed()).await;
        let page = page.unwrap_or(Err(QueryError::AwaitKafka(LONGEST_READ.as_secs())));
        Ok(page.inspect(|page| limits.spend(page.answer.len())))
    }

    /// None where it does not come in time.
    async fn turn<'l>(&self, query: &Query, limits: &'l QueueLimits) -> kube::Result<Option<[SemaphorePermit<'l>; 2]>> {
        let mut turn = pin!(limits.turn());
        if let Ok(turn) = timeout(SHORT_WAIT, &mut turn).await {
            return Ok(turn.ok());
        }
        apply_status(&self.context.client, query, None, &report::waiting(limits.is_overdrawn())).await?;
        let turn = timeout(LONGEST_WAIT, turn).await;
        // Fails where the asker has given up meanwhile.
        self.api(query).get_metadata(&query.name_any()).await?;
        Ok(turn.ok().and_then(Result::ok))
    }

    async fn delete(&self, query: &Query) -> kube::Result<()> {
        let this_one =
            DeleteParams::default().preconditions(Preconditions { uid: query.uid(), resource_version: None });
        self.api(query).delete(&query.name_any(), &this_one).await.map(drop)
    }

    fn api(&self, query: &Query) -> Api<Stored> {
        let (namespace, kind) = (query.namespace().unwrap_or_default(), ApiResource::erase::<DLQQuery>(&()));
        Api::namespaced_with(self.context.client.clone(), &namespace, &kind)
    }
}

async fn read(context: &Context, dlq: &ShareGroupDLQ, spec: &DLQQuerySpec) -> Result<Page, QueryError> {
    let to = spec.answer_to.as_deref().map(Recipient::new).transpose()?;
    let address = Address::of(context, dlq).await?;
    let queue = &address.look().await?;
    match (spec, to.as_ref()) {
        (DLQQuerySpec { messages: Some(asked), .. }, Some(to)) => messages::answer(queue, asked, to).await,
        (DLQQuerySpec { message: Some(asked), .. }, Some(to)) => message::answer(queue, asked, to).await,
        (DLQQuerySpec { groups: Some(asked), .. }, to) => groups::answer(queue, asked, to).await,
        (DLQQuerySpec { activity: Some(asked), .. }, to) => activity::answer(queue, asked, to),
        (DLQQuerySpec { sent: Some(asked), .. }, to) => sent::answer(queue, asked, to),
        _ => Err(QueryError::ReadSpec("it knows no such question".into())),
    }
}
