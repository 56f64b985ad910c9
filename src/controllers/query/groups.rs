//! Answers `spec.groups`: counts of similar failures, and a histogram over time.

use super::error::QueryError;
use super::ordered_scan::OrderedScan;
use super::page::{Page, fit};
use super::snapshot::Snapshot;
use super::time;
use crate::api::dlq_query::{Bucket, Group, GroupsAnswer, GroupsQuestion, Order, Recipient};
use crate::api::{MAX_QUOTED_CHARS, clip};
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::select::cause;

/// A page with this many groups and buckets fits a status even with the longest names and error texts.
const MAX_GROUPS: usize = 100;
const MAX_BUCKETS: usize = 1000;
const DEFAULT_BUCKET_SECONDS: i32 = 3600;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &GroupsQuestion,
    recipient: Option<&Recipient>,
) -> Result<Page, QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    let bucket_millis = i64::from(request.bucket_seconds.unwrap_or(DEFAULT_BUCKET_SECONDS)) * 1000;
    let mut scan = OrderedScan::start(snapshot, &selection, Order::Newest, request.cursor.as_deref()).await?;
    let mut answer = GroupsAnswer { uncertain: snapshot.uncertain(), ..GroupsAnswer::default() };
    while answer.groups.len() < MAX_GROUPS
        && answer.buckets.len() < MAX_BUCKETS
        && let Some(dead_letter) = scan.next().await?
    {
        answer.add_bucket(Bucket { from: time(dead_letter.timestamp / bucket_millis * bucket_millis), count: 1 });
        answer.add_group(group_of_one(snapshot, dead_letter));
    }
    let end = scan.position();
    answer.unsearchable = end.unsearchable;
    fit(recipient, 1, |_| end.page(&answer))
}

fn group_of_one(snapshot: &Snapshot<'_>, dead_letter: DeadLetter) -> Group {
    Group {
        cause: cause(dead_letter.cause),
        error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
        count: 1,
        returned: (snapshot.past_replays.attempts(&dead_letter) > 0
            && !snapshot.past_replays.is_source_recreated(&dead_letter))
        .into(),
        deliveries: dead_letter.deliveries,
        first: time(dead_letter.timestamp),
        last: time(dead_letter.timestamp),
        source_topic: dead_letter.source.topic,
    }
}
