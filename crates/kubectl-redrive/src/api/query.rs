//! Queries the operator about dead letters, with one DLQQuery per page of results.

use super::{Cluster, OPERATOR_TIMEOUT, Permission, call};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use kube::api::DeleteParams;
use redrive_api::DLQQuery;
use redrive_api::dlq_query::{PagerError, QueryPager, Question};
use std::time::{Duration, Instant};

/// How long a query may stay queued after the operator has observed it.
const QUEUED_TIMEOUT: Duration = Duration::from_secs(120);

impl Cluster {
    /// Fetches as many pages as needed to reach the query's limit.
    pub async fn query<Q: Question>(&self, queue: &str, question: Q) -> Result<Q::Answer, Failure> {
        self.query_pages(queue, question).await?.answer.ok_or_else(|| self.operator_timeout())
    }

    /// Like [`Self::query`], but also returns the cursor, which is set if the limit truncated the result.
    pub async fn query_pages<Q: Question>(&self, queue: &str, question: Q) -> Result<QueryPager<Q>, Failure> {
        let mut pager = QueryPager::new(queue, question);
        while self.query_page(&mut pager, |_| ()).await? {}
        Ok(pager)
    }

    /// Adds one page to `pager` and returns whether more follow. `on_wait` receives the reason while the query is
    /// queued.
    pub async fn query_page<Q: Question>(
        &self,
        pager: &mut QueryPager<Q>,
        on_wait: impl FnMut(&str),
    ) -> Result<bool, Failure> {
        let Some(query) = pager.next_query() else { return Ok(false) };
        let queue = query.spec.dlq_ref.name.clone();
        let created = self.create(&format!("query {queue}"), &queue, query).await;
        let created = self.explain_denial(created, Permission::ReadMessages, &queue).await?;
        let name = created.name_any();
        let result = self.wait_for_result(created, on_wait).await;
        // Deleting early only saves space in etcd. If it fails, the operator deletes the query later.
        drop(call("delete the query", self.api::<DLQQuery>().delete(&name, &DeleteParams::default())).await);
        pager.take(&result?)?;
        Ok(pager.next_query().is_some())
    }

    async fn wait_for_result(&self, mut query: DLQQuery, mut on_wait: impl FnMut(&str)) -> Result<DLQQuery, Failure> {
        let started = Instant::now();
        while !query.is_finished() {
            let timeout_after = if query.state().is_some() { QUEUED_TIMEOUT } else { OPERATOR_TIMEOUT };
            if started.elapsed() > timeout_after {
                return Err(self.operator_timeout());
            }
            if let Some(state) = query.state() {
                on_wait(&state.message);
            }
            query = self.wait_for_change(&query).await?;
        }
        Ok(query)
    }
}

impl From<PagerError> for Failure {
    fn from(error: PagerError) -> Self {
        let is_missing = matches!(&error, PagerError::Refused { reason, .. } if reason.ends_with("NotFound"));
        let kind = if is_missing { FailureKind::NotFound } else { FailureKind::Rejected };
        kind.with_message(format!("{}: {error}", if is_missing { "Not found" } else { "Query failed" }))
    }
}
