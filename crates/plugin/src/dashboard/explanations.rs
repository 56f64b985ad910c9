//! Caches the results of `why` for one login. The findings, the list's columns and every open
//! message use the same result, and computing it can take the operator seconds.

use super::context::RequestContext;
use super::queue;
use crate::api::{Permission, QueueView, Scope, causes::in_stable_order};
use crate::failure::{Failure, FailureKind, unless_forbidden};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use redrive_api::dlq_query::{Finding, WhyAnswer};
use redrive_api::{DlqRef, Period, Selection};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tokio::time::timeout;

const MAX_CACHED_QUEUES: usize = 50;
/// How long a result may be reused while the queue's [version](queue::version) stays the same. This
/// only joins the requests of one page, because the operator shares its answers for longer.
const CURRENT_TTL: Duration = Duration::from_secs(2);
/// How long they may be reused to choose columns and highlights, which stay useful when the counts
/// change.
const RECENT_TTL: Duration = Duration::from_mins(5);
/// A count, a list or a message does not wait longer than this for findings.
const RECENT_TIMEOUT: Duration = Duration::from_secs(2);

type Explanation = Result<Arc<WhyAnswer>, Failure>;
type Pending = Shared<BoxFuture<'static, Explanation>>;

/// Oldest first.
#[derive(Default)]
pub struct Explanations(Mutex<VecDeque<CachedExplanation>>);

struct CachedExplanation {
    /// The queue's UID.
    queue: String,
    /// Set if the result also covers the handled messages, of this period.
    period: Option<Period>,
    version: String,
    started: Instant,
    result: Pending,
    /// The last answer before this one.
    previous: Option<Arc<WhyAnswer>>,
}

pub enum PromptExplanation {
    Current(Explanation),
    Pending(Option<Arc<WhyAnswer>>),
}

impl PromptExplanation {
    pub fn answer(&self) -> Option<&WhyAnswer> {
        match self {
            Self::Current(result) => result.as_deref().ok(),
            Self::Pending(previous) => previous.as_deref(),
        }
    }
}

#[derive(Clone, Copy)]
enum Reuse {
    Current,
    Recent,
}

impl RequestContext {
    /// Returns the queue, and explains its open messages as they are now.
    pub async fn explanation(
        &self,
        queue: &DlqRef,
    ) -> Result<(QueueView, Arc<WhyAnswer>), Failure> {
        self.explain(queue, None, Reuse::Current).await
    }

    /// Explains the open messages without holding up a count for long. While a query is still
    /// running after that, this returns the one before, if there was one.
    pub async fn prompt_explanation(&self, queue: &QueueView) -> PromptExplanation {
        if let Ok(result) = timeout(RECENT_TIMEOUT, self.explanation(queue.id())).await {
            return PromptExplanation::Current(result.map(|(_, answer)| answer));
        }
        let entries = self.login.explanations.0.lock().await;
        let is_wanted =
            |entry: &&CachedExplanation| entry.queue == queue.uid() && entry.period.is_none();
        PromptExplanation::Pending(
            entries
                .iter()
                .find(is_wanted)
                .and_then(CachedExplanation::latest),
        )
    }

    /// Explains all messages that failed in the period, whatever became of them.
    pub async fn explanation_of_period(&self, period: Period) -> Explanation {
        Ok(self
            .explain(&self.queue, Some(period), Reuse::Current)
            .await?
            .1)
    }

    /// Returns findings that may be some minutes old. It returns none if they are slow or fail,
    /// which the findings' own fragment reports.
    pub async fn recent_findings(&self, queue: &DlqRef) -> Vec<Finding> {
        match timeout(RECENT_TIMEOUT, self.explain(queue, None, Reuse::Recent)).await {
            Ok(Ok((_, answer))) => answer.findings.clone(),
            _ => Vec::new(),
        }
    }

    async fn explain(
        &self,
        id: &DlqRef,
        period: Option<Period>,
        reuse: Reuse,
    ) -> Result<(QueueView, Arc<WhyAnswer>), Failure> {
        let replays = async { unless_forbidden(self.cluster.replays(Scope::Namespace).await) };
        let (queue, replays, denial) = tokio::try_join!(
            self.cluster.queue(id),
            replays,
            self.missing_permission(Permission::ReadMessages, id)
        )?;
        // A cached result must not outlive the permission to read it.
        if let Some(denial) = denial {
            return Err(FailureKind::Forbidden.with_message(denial));
        }

        // A replay or dismissal closes messages before the queue's status shows it.
        let version = queue::version_with_verdicts(&queue, &replays.unwrap_or_default());
        let mut entries = self.login.explanations.0.lock().await;
        entries.retain(|entry| entry.started.elapsed() < RECENT_TTL);
        let cached = entries.iter().find(|entry| {
            entry.queue == queue.uid() && entry.period == period && entry.is_usable(&version, reuse)
        });
        let result = match cached {
            Some(entry) => entry.result.clone(),
            None => {
                let result = self.start_query(id, period.clone());
                let replaced = entries.iter().position(|entry| {
                    entry.queue == queue.uid() && entry.period.is_some() == period.is_some()
                });
                let replaced = replaced.and_then(|index| entries.remove(index));
                if entries.len() == MAX_CACHED_QUEUES {
                    entries.pop_front();
                }
                entries.push_back(CachedExplanation {
                    queue: queue.uid().into(),
                    period,
                    version,
                    started: Instant::now(),
                    result: result.clone(),
                    previous: replaced.and_then(|entry| entry.latest()),
                });
                result
            }
        };
        drop(entries);
        Ok((queue, result.await?))
    }

    fn start_query(&self, queue: &DlqRef, period: Option<Period>) -> Pending {
        let selection = period.map(|period| Selection {
            dead_lettered: Some(period),
            include_replayed: true,
            ..Selection::default()
        });
        let (cluster, queue) = (self.cluster.masked(), queue.clone());
        let query = async move {
            cluster
                .why(&queue, selection)
                .await
                .map(|answer| Arc::new(in_stable_order(answer)))
        };
        let result = query.boxed().shared();
        // The query must finish and delete its object even if every request stops waiting for it.
        tokio::spawn(result.clone());
        result
    }
}

impl CachedExplanation {
    fn latest(&self) -> Option<Arc<WhyAnswer>> {
        match self.result.peek() {
            Some(Ok(answer)) => Some(answer.clone()),
            _ => self.previous.clone(),
        }
    }

    fn is_usable(&self, version: &str, reuse: Reuse) -> bool {
        match (reuse, self.result.peek()) {
            (Reuse::Recent, _) => true,
            // Under traffic, the version changes faster than a query ends.
            (Reuse::Current, None) => true,
            (Reuse::Current, Some(result)) => {
                result.is_ok() && self.version == version && self.started.elapsed() < CURRENT_TTL
            }
        }
    }
}
