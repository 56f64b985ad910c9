//! `spec.groups`: how many failed alike, and when.

use super::error::QueryError;
use super::page::{Page, fit};
use super::queue::Queue;
use super::scan::Scan;
use super::time;
use crate::api::dlq_query::{Bucket, Group, GroupsAnswer, GroupsQuestion, Order, Recipient};
use crate::api::{CLIPPED_MESSAGE, clip};
use crate::ledger::dead_letter::DeadLetter;
use crate::scan::select::cause;

/// With so many a page is full: it fits a status with the longest names and words.
const GROUPS: usize = 100;
const BUCKETS: usize = 1000;
const HOUR: i32 = 3600;

pub async fn answer(queue: &Queue<'_>, asked: &GroupsQuestion, to: Option<&Recipient>) -> Result<Page, QueryError> {
    let selection = asked.selection.clone().unwrap_or_default();
    let bucket = i64::from(asked.bucket_seconds.unwrap_or(HOUR)) * 1000;
    let mut scan = Scan::begin(queue, &selection, Order::Newest, asked.cursor.as_deref()).await?;
    let mut answer = GroupsAnswer { uncertain: queue.uncertain(), ..GroupsAnswer::default() };
    while answer.groups.len() < GROUPS
        && answer.buckets.len() < BUCKETS
        && let Some(letter) = scan.next().await?
    {
        answer.add_bucket(Bucket { from: time(letter.timestamp / bucket * bucket), count: 1 });
        answer.add_group(group_of_one(queue, letter));
    }
    let end = scan.position();
    answer.unsearchable = end.unsearchable;
    fit(to, 1, |_| end.page(&answer))
}

fn group_of_one(queue: &Queue<'_>, letter: DeadLetter) -> Group {
    Group {
        cause: cause(letter.cause),
        error: clip(&letter.message, CLIPPED_MESSAGE),
        count: 1,
        returned: (queue.past.attempts(&letter) > 0 && !queue.past.is_source_other(&letter)).into(),
        deliveries: letter.deliveries,
        first: time(letter.timestamp),
        last: time(letter.timestamp),
        source_topic: letter.source.topic,
    }
}
