//! Quick queries that add to a screen. Each gives up after a few seconds, because the screen is useful without it.

use super::Cluster;
use super::check::PING_QUEUE;
use crate::args::OffsetRange;
use crate::failure::FailureKind;
use redrive_api::Selection;
use redrive_api::dlq_query::{ActivityQuestion, MessagesQuestion, OpenCount, QueryPager};
use std::time::Duration;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    Responding,
    Silent,
    /// The user may not run queries, or the API server failed.
    Unknown,
}

impl Cluster {
    /// Checks whether an operator serves this namespace. The result does not depend on Kafka.
    pub async fn liveness(&self) -> Liveness {
        let mut pager = QueryPager::new(PING_QUEUE, ActivityQuestion { limit: Some(1), ..ActivityQuestion::default() });
        let mut was_queued = false;
        let result = timeout(TIMEOUT, self.query_page(&mut pager, |_| was_queued = true)).await;
        match result {
            _ if was_queued => Liveness::Responding,
            Ok(Ok(_)) => Liveness::Responding,
            Ok(Err(failure)) if failure.kind == FailureKind::NotFound => Liveness::Responding,
            Ok(Err(_)) => Liveness::Unknown,
            Err(_) => Liveness::Silent,
        }
    }

    /// Returns the operator's current count, or `None` if the caller has to fall back to the queue's status.
    pub async fn live_count(&self, queue: &str) -> Option<OpenCount> {
        // The count ignores the selection, so selecting a single offset avoids a scan.
        let offsets = vec![OffsetRange { partition: 0, first: 0, last: 0 }.ranges()];
        let question = MessagesQuestion {
            selection: Some(Selection { offsets, ..Selection::default() }),
            limit: Some(1),
            max_value_bytes: Some(0),
            ..MessagesQuestion::default()
        };
        timeout(TIMEOUT, self.query(queue, question)).await.ok()?.ok()?.open
    }
}
