//! Answers queries. It only reads from Kafka, and a page needs no state but its cursor.
//!
//! - `messages`, `message`, `export`, `groups`, `why`, `activity` and `sent` each answer one type
//!   of query.
//! - `discover` describes the cluster's groups, and needs only the queue's connection.
//! - Every other query starts from a `snapshot` of the queue and returns a `page`.
//! - `ordered_scan` yields the selected dead letters in time order, starting at a `cursor`.
//! - `rows` reads and decodes the records of a page, and `view` turns each into a row. `edit` adds
//!   diffs and drafts.
//! - `history` follows a message through its dead letters and the ledger.
//!
//! A *cursor* says where the next page starts. If a page of `messages` ends at the dead letter
//! `0@12`, any operator can continue from there, even after a restart.

mod activity;
mod cursor;
pub mod discover;
mod edit;
mod error;
mod export;
mod groups;
mod history;
mod message;
mod messages;
mod next_attempts;
mod ordered_scan;
mod originals;
mod page;
mod partial_counts;
mod returned;
mod rows;
mod sent;
mod snapshot;
pub mod status;
mod superseded;
mod view;
mod why;

pub use self::error::QueryError;
pub use self::page::{Contents, Page};

use self::partial_counts::PartialCounts;
use self::snapshot::Snapshot;
use self::superseded::SupersededCache;
use self::why::SharedAnalyses;
use crate::api::Time;
use crate::api::dlq_query::{DLQQuerySpec, Recipient};
use crate::backlog::{Backlogs, LastCount};
use crate::payload::edit::EditKey;
use crate::queue::Queue;
use crate::queue::scope::Scope;
use jiff::Timestamp;

/// What the queries of one queue can reuse. A query that unmasks needs a cache of its own.
#[derive(Default)]
pub struct QueryCache {
    superseded: SupersededCache,
    analyses: SharedAnalyses,
    counts: PartialCounts,
}

/// Returns one page of any query but `discover`. Payloads are encrypted for the `recipient`, and
/// never returned without one. The caller must have made sure that the API server checks
/// `spec.unmask`.
pub async fn answer(
    spec: &DLQQuerySpec,
    recipient: Option<&Recipient>,
    queue: &Queue,
    backlogs: &Backlogs,
    last_count: &LastCount,
    cache: &QueryCache,
    edit_key: &EditKey,
) -> Result<Page, QueryError> {
    let needs_ledger = spec.activity.is_some() || spec.sent.is_some();
    let unmasked = spec.unmask.as_ref().map(|_| queue.unmasked());
    let scope = Scope::new(unmasked.as_ref().unwrap_or(queue));
    let read_snapshot = async {
        let mut snapshot = Snapshot::read(
            queue,
            scope,
            backlogs,
            last_count,
            &cache.superseded,
            edit_key,
            needs_ledger,
        )
        .await?;
        if queue.finds_originals && !needs_ledger {
            let lookups = Box::pin(originals::find(spec, &snapshot, queue, backlogs)).await?;
            snapshot.past.set_lookups(lookups, &queue.group);
        }
        Ok::<_, QueryError>(snapshot)
    };

    if let (Some(request), Some(recipient)) = (&spec.why, recipient) {
        let selection = request.selection.clone().unwrap_or_default();
        let analyze = Box::pin(async { why::analyze(&read_snapshot.await?, &selection).await });
        return if request.shared {
            let shared = cache.analyses.get_or_analyze(selection.clone(), analyze);
            shared.await?.page(recipient)
        } else {
            analyze.await?.page(recipient)
        };
    }

    let snapshot = &read_snapshot.await?;
    match (spec, recipient) {
        (
            DLQQuerySpec {
                messages: Some(request),
                ..
            },
            Some(recipient),
        ) => messages::answer(snapshot, request, recipient).await,
        (
            DLQQuerySpec {
                message: Some(request),
                ..
            },
            Some(recipient),
        ) => message::answer(snapshot, request, recipient).await,
        (
            DLQQuerySpec {
                export: Some(request),
                ..
            },
            Some(recipient),
        ) => export::answer(snapshot, request, recipient).await,
        (
            DLQQuerySpec {
                groups: Some(request),
                ..
            },
            recipient,
        ) => groups::answer(snapshot, request, recipient, &cache.counts).await,
        (
            DLQQuerySpec {
                activity: Some(request),
                ..
            },
            recipient,
        ) => activity::answer(snapshot, request, recipient).await,
        (
            DLQQuerySpec {
                sent: Some(request),
                ..
            },
            recipient,
        ) => sent::answer(snapshot, request, recipient).await,
        _ => Err(QueryError::InvalidSpec("unknown query type".into())),
    }
}

/// Converts milliseconds since the epoch. A record may carry any number, and an invalid one becomes
/// the epoch, which clients show as unknown.
fn time(millis: i64) -> Time {
    Time(Timestamp::from_millisecond(millis.max(0)).unwrap_or_default())
}
