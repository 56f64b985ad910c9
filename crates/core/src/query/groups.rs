//! Answers `spec.groups`: counts of similar failures, and a histogram over time.

use super::error::QueryError;
use super::ordered_scan::{OrderedScan, ScanPosition};
use super::page::{Page, all_ranges, fit};
use super::partial_counts::PartialCounts;
use super::snapshot::Snapshot;
use super::{history, time};
use crate::api::dlq_query::{Bucket, Group, GroupsAnswer, GroupsQuestion, Order, Recipient};
use crate::api::{MAX_QUOTED_CHARS, clip};
use crate::kafka::offset_set::PartitionSets;
use crate::message::Message;
use crate::message::identity::MessageSet;
use crate::scan::scanner::Audience;
use crate::scan::select::cause;

/// A page with this many groups and buckets fits a status even with the longest names and error
/// texts.
const MAX_GROUPS: usize = 100;
const MAX_BUCKETS: usize = 1000;
/// Twice as many as `why` lists for its causes, which are counted again among these.
const MAX_LISTED: u64 = 2000;
const DEFAULT_BUCKET_SECONDS: i32 = 3600;

pub async fn answer(
    snapshot: &Snapshot<'_>,
    request: &GroupsQuestion,
    recipient: Option<&Recipient>,
    partial: &PartialCounts,
) -> Result<Page, QueryError> {
    let audience = if recipient.is_some() {
        Audience::Sealed
    } else {
        Audience::Public
    };
    let (counted, (open, uncertain)) = tokio::join!(
        count_groups(snapshot, request, audience, partial),
        snapshot.count_open()
    );
    let (answer, end) = counted?;
    let other_readers = if request.other_readers && request.cursor.is_none() {
        snapshot.other_readers().await
    } else {
        Vec::new()
    };
    let answer = GroupsAnswer {
        open,
        uncertain,
        other_readers,
        states_unknown: snapshot.are_states_unknown(),
        ..answer
    };
    fit(recipient, 1, |_| end.page(&answer))
}

async fn count_groups(
    snapshot: &Snapshot<'_>,
    request: &GroupsQuestion,
    audience: Audience,
    partial: &PartialCounts,
) -> Result<(GroupsAnswer, ScanPosition), QueryError> {
    let selection = request.selection.clone().unwrap_or_default();
    let bucket_millis = i64::from(request.bucket_seconds.unwrap_or(DEFAULT_BUCKET_SECONDS)) * 1000;
    let mut scan = OrderedScan::start(
        snapshot,
        &selection,
        Order::Newest,
        request.cursor.as_deref(),
    )
    .await?;
    scan.scanner.trace_first_failures();
    let mut answer = GroupsAnswer::default();
    let mut counted = match &request.cursor {
        Some(cursor) => partial.before(&selection, cursor),
        None => MessageSet::default(),
    };
    let mut dead_letters = PartitionSets::new();
    while answer.groups.len() < MAX_GROUPS
        && answer.buckets.len() < MAX_BUCKETS
        && let Some(message) = scan.next().await?
    {
        // The scan yields each closed attempt of a message, newest first.
        if selection.includes_closed()
            && (history::has_returned_as_new(&snapshot.past, &message) || !counted.insert(&message))
        {
            answer.earlier_attempts += 1;
            continue;
        }
        // A time filter finds an open message only by its latest dead letter.
        let failed_at = if message.state.is_open() {
            message.dead_letter.timestamp
        } else {
            message.first_failed_at()
        };
        answer.add_bucket(Bucket {
            from: time(failed_at / bucket_millis * bucket_millis),
            count: 1,
        });
        message.dead_letter.id().add_to(&mut dead_letters);
        answer.add_group(group_of_one(message));
    }
    dead_letters.add(&scan.scanner.repeats);
    answer.offsets = (dead_letters.count() <= MAX_LISTED).then(|| all_ranges(&dead_letters));
    let end = scan.position();
    answer.unsearchable = end.unsearchable;
    answer.filters = scan.scanner.filter_report(audience);
    if selection.includes_closed()
        && let Some(cursor) = &end.cursor
    {
        partial.save(selection, cursor.clone(), counted);
    }
    Ok((answer, end))
}

fn group_of_one(message: Message) -> Group {
    let returned = u64::from(message.returns() > 0);
    let first = time(message.first_failed_at());
    let source_topic = message.main_topic().to_owned();
    let dead_letter = message.dead_letter;
    Group {
        cause: cause(dead_letter.cause),
        error: clip(&dead_letter.message, MAX_QUOTED_CHARS),
        count: 1,
        returned,
        deliveries: dead_letter.deliveries,
        first,
        last: time(dead_letter.timestamp),
        source_topic,
    }
}
