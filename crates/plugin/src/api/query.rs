//! Asks about dead letters, with one DLQQuery per page of results.

use super::query_cleanup::CreatedQuery;
use super::{Cluster, OPERATOR_TIMEOUT, Permission, QueueView};
use crate::args::{Address, Filters};
use crate::failure::{Failure, FailureKind};
use kube::ResourceExt;
use redrive_api::dlq_query::{
    MessagesQuestion, PagerError, QueryPager, QueryReason, Question, WhyAnswer, WhyQuestion,
};
use redrive_api::{DLQQuery, DlqRef, QUERIED_BY, QueueKind, Selection};
use std::time::{Duration, Instant};

/// How long the status of an unfinished query may stay the same. The operator enforces the query's
/// own time limits.
const STALLED_TIMEOUT: Duration = Duration::from_mins(2);

/// After this time a search fetches no more pages, unless at most [`FINISH_SEARCH_BELOW`] messages
/// remain to scan.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(8);
const FINISH_SEARCH_BELOW: i64 = 2000;

impl Cluster {
    /// Fetches as many pages as needed to reach the query's limit.
    pub async fn query<Q: Question>(
        &self,
        queue: &DlqRef,
        question: Q,
    ) -> Result<Q::Answer, Failure> {
        self.query_pages(queue, question)
            .await?
            .answer
            .ok_or_else(|| self.operator_timeout())
    }

    /// Like [`Self::query`], but also returns the cursor, which is set if the limit truncated the
    /// result.
    pub async fn query_pages<Q: Question>(
        &self,
        queue: &DlqRef,
        question: Q,
    ) -> Result<QueryPager<Q>, Failure> {
        let mut pager = QueryPager::new(queue.clone(), question);
        while self.query_page(&mut pager, |_| ()).await? {}
        Ok(pager)
    }

    /// Runs a query for about [`SEARCH_TIMEOUT`] and returns the possibly partial result.
    pub async fn search<Q: Question>(
        &self,
        queue: &DlqRef,
        question: Q,
    ) -> Result<QueryPager<Q>, Failure> {
        let mut pager = QueryPager::new(queue.clone(), question);
        let started = Instant::now();
        while self.query_page(&mut pager, |_| ()).await?
            && (started.elapsed() < SEARCH_TIMEOUT || pager.remaining <= FINISH_SEARCH_BELOW)
        {
        }
        Ok(pager)
    }

    /// Adds one page to `pager` and returns whether more follow. `on_wait` receives the reason
    /// while the query is queued or takes long.
    pub async fn query_page<Q: Question>(
        &self,
        pager: &mut QueryPager<Q>,
        on_wait: impl FnMut(&str),
    ) -> Result<bool, Failure> {
        let Some(query) = pager.next_query() else {
            return Ok(false);
        };
        reject_share_group_filters(&query.spec.dlq_ref, selection(&query))?;
        pager.take(&self.run_query(query, on_wait).await?)?;
        Ok(pager.next_query().is_some())
    }

    pub(super) async fn ask_operator(
        &self,
        mut query: DLQQuery,
        on_wait: impl FnMut(&str),
    ) -> Result<DLQQuery, Failure> {
        // An older API server cannot record the name itself, but it verifies this one.
        if let Some(user) = self.known_user().await? {
            query
                .annotations_mut()
                .insert(QUERIED_BY.into(), user.into());
        }
        let has_contents = matches!(
            query.spec.query_type(),
            "messages" | "message" | "export" | "groups" | "why"
        );
        query.spec.unmask = if has_contents {
            self.unmask.clone()
        } else {
            None
        };

        let queue = query.spec.dlq_ref.clone();
        let created = self
            .create(&format!("query {}", queue.name), &queue.name, query)
            .await;
        let mut created = self
            .explain_denial(created, Permission::ReadMessages, &queue)
            .await;
        if self.unmask.is_some() {
            created = self
                .explain_denial(created, Permission::Unmask, &queue)
                .await;
        }
        let created = created?;
        let _deleted_on_drop = CreatedQuery {
            api: self.api(),
            name: created.name_any(),
        };
        self.wait_for_result(created, on_wait).await
    }

    /// Returns the partition and offset of the dead letter at the start of `address`. For a source
    /// address, that is the message's newest dead letter, even if it was replayed or dismissed.
    pub async fn locate(
        &self,
        queue: &QueueView,
        address: &Address,
    ) -> Result<(i32, i64), Failure> {
        if address.topic.is_none() || address.topic.as_deref() == Some(queue.known_topic()?) {
            return Ok((address.range.partition, address.range.first));
        }
        let filters = Filters {
            message: vec![address.clone()],
            include_replayed: true,
            ..Filters::default()
        };
        let question = MessagesQuestion {
            selection: filters.selection(jiff::Timestamp::now())?,
            limit: Some(1),
            max_value_bytes: Some(0),
            ..MessagesQuestion::default()
        };
        let messages = self.query(queue.id(), question).await?.messages;
        messages
            .first()
            .map(|message| (message.partition, message.offset))
            .ok_or_else(|| {
                FailureKind::NotFound.with_message(format!(
                    "{} has no dead letter for {address}. Check the topic, partition and offset. \
                     If they are right, the message did not fail in this group, or its dead \
                     letter has expired.",
                    queue.name()
                ))
            })
    }

    /// Compares the selected messages with neighbors that did not fail. It requires the permission
    /// to read messages.
    pub async fn why(
        &self,
        queue: &DlqRef,
        selection: Option<Selection>,
    ) -> Result<WhyAnswer, Failure> {
        let shared = self.is_for_dashboard;
        self.query(queue, WhyQuestion { selection, shared }).await
    }

    async fn wait_for_result(
        &self,
        mut query: DLQQuery,
        mut on_wait: impl FnMut(&str),
    ) -> Result<DLQQuery, Failure> {
        let mut changed_at = Instant::now();
        while !query.is_finished() {
            let timeout_after = if query.state().is_some() {
                STALLED_TIMEOUT
            } else {
                OPERATOR_TIMEOUT
            };
            if changed_at.elapsed() > timeout_after {
                return Err(self.operator_timeout());
            }
            if let Some(state) = query.state() {
                on_wait(&state.message);
            }
            let current = self.wait_for_change(&query).await?;
            if current.state() != query.state() {
                changed_at = Instant::now();
            }
            query = current;
        }
        Ok(query)
    }
}

/// Fails if a consumer group's queue is given filters that only share groups support. Such filters
/// would match nothing, which looks as if nothing were open.
fn reject_share_group_filters(
    queue: &DlqRef,
    selection: Option<&Selection>,
) -> Result<(), Failure> {
    let has_share_group_filters = selection.is_some_and(|selection| {
        !selection.causes.is_empty() || selection.min_deliveries.is_some()
    });
    if queue.kind != QueueKind::ConsumerGroupDLQ || !has_share_group_filters {
        return Ok(());
    }

    Err(FailureKind::Rejected.with_message(format!(
        "--cause and --min-deliveries apply only to share groups, and {} belongs to a consumer \
         group. Use --error-contains to select by exception.",
        queue.name
    )))
}

fn selection(query: &DLQQuery) -> Option<&Selection> {
    let of_messages = query
        .spec
        .messages
        .as_ref()
        .and_then(|question| question.selection.as_ref());
    let of_why = query
        .spec
        .why
        .as_ref()
        .and_then(|question| question.selection.as_ref());
    let of_export = query
        .spec
        .export
        .as_ref()
        .and_then(|question| question.selection.as_ref());
    of_messages
        .or(of_export)
        .or(of_why)
        .or_else(|| query.spec.groups.as_ref()?.selection.as_ref())
}

impl From<PagerError> for Failure {
    fn from(error: PagerError) -> Self {
        if matches!(error, PagerError::Outdated) {
            return Failure::outdated();
        }
        let is_missing =
            matches!(&error, PagerError::Refused { reason, .. } if reason.ends_with("NotFound"));
        let is_slow = matches!(&error, PagerError::Refused { reason, .. } if *reason == QueryReason::KafkaSlow.to_string());
        let kind = if is_missing {
            FailureKind::NotFound
        } else if is_slow {
            FailureKind::KafkaSlow
        } else {
            FailureKind::Rejected
        };
        kind.with_message(format!(
            "{}: {error}",
            if is_missing {
                "Not found"
            } else {
                "Query failed"
            }
        ))
    }
}
