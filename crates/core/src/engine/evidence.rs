//! Connects a running replay to the evidence about its messages, which can grow after the selection
//! is frozen.

use super::Job;
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::admin::TopicLookup;
use crate::kafka::reader::Fetcher;
use crate::message::resolve::fingerprint;
use crate::message::selected::SelectedDeadLetter;
use crate::message::{Retry, State};
use crate::past::{Past, Recorded};
use crate::queue::Queue;
use crate::queue::group_topics::GroupTopic;
use crate::queue::routing::Routing;
use crate::queue::scope::{Scope, SendOptions};
use crate::queue::topics::{dead_letter_log, find_dead_letter_topic};
use crate::scan::classifier::Classifier;
use crate::scan::replaced::Replaced;
use std::sync::Arc;
use std::time::Duration;

/// Must run before the first batch. It makes no request for a new replay that no copy concerns.
pub async fn load(job: &Job) -> Result<Replaced, ScanError> {
    let queue = &connected_queue(job);
    let dlq_id = job.queue.dead_letter_topic_id;
    // The scan of a new replay has just done this, but a new owner's tracker may be empty.
    if job.is_started
        && let Some(topic) = own_topic(job, queue).await?
    {
        let recorded =
            Recorded::read(&Scope::new(queue), dlq_id, job.queue.read_ledger().await?).await?;
        job.tracker.find_other_topics(queue, Duration::ZERO).await?;
        job.tracker.read(queue, &recorded, &topic.log).await?;
    }

    let copies = job.tracker.latest().copies.clone();
    let selected = copies.selected(dlq_id, &job.start.selected);
    let closes_messages = if job.start.dismisses {
        !job.start.reopens
    } else {
        job.start.closes_messages()
    };
    if closes_messages
        && (!selected.is_empty() || copies.undeclared().next().is_some())
        && let Some(topic) = own_topic(job, queue).await?
    {
        return Replaced::find(
            queue,
            &job.queue.ledger,
            topic,
            &copies,
            &job.start.selected,
            &selected,
        )
        .await;
    }
    Ok(Replaced::default())
}

/// Whether [`is_redelivered`] has anything to check.
pub fn may_be_redelivered(job: &Job, batch: &[Arc<SelectedDeadLetter>]) -> bool {
    !concerned(job, batch).is_empty()
}

/// The dead letters that new evidence may concern. A user who asked to resend messages has already
/// accepted duplicates.
fn concerned(job: &Job, batch: &[Arc<SelectedDeadLetter>]) -> Vec<Coordinates> {
    let redeliveries = job.tracker.latest();
    batch
        .iter()
        .filter(|selected| !job.include_replayed && redeliveries.may_concern(selected))
        .map(|selected| {
            Coordinates::new(&job.dead_letter_topic, selected.partition, selected.offset)
        })
        .collect()
}

/// Whether any message of the batch may have reached the group since the preview.
pub async fn is_redelivered(
    job: &Job,
    batch: &[Arc<SelectedDeadLetter>],
) -> Result<bool, ScanError> {
    let concerned = concerned(job, batch);
    if concerned.is_empty() {
        return Ok(false);
    }

    let queue = &connected_queue(job);
    let format = &queue.format;
    let fetcher = format.fetcher(Fetcher::new(&queue.settings));
    let mut fetched = fetcher
        .fetch_as(&concerned, |record, _| {
            Some((format.parse(&record).ok()?, fingerprint(&record)))
        })
        .await?;
    // Nothing can clear the message of a dead letter that has just been deleted.
    let Some(dead_letters) = concerned.iter().map(|at| fetched.take(at)?).collect() else {
        return Ok(true);
    };

    let scope = scope_of_preview(job, queue);
    let mut recorded = Recorded::read(
        &scope,
        job.queue.dead_letter_topic_id,
        job.queue.read_ledger().await?,
    )
    .await?;
    recorded.index.clear_in_doubt();
    let past = Past::new(recorded, job.tracker.latest());
    let messages = Classifier::new(&scope, &past)
        .classify_only(dead_letters)
        .await?;
    let mut doubtful = messages
        .iter()
        .filter(|message| message.state != State::Pending);
    Ok(doubtful
        .any(|message| !job.retries_unconfirmed() || Retry::of(message) != Retry::MayDuplicate))
}

fn scope_of_preview<'a>(job: &'a Job, queue: &'a Queue) -> Scope<'a> {
    let copies_to = if job.start.is_settled_by_own_group() {
        None
    } else {
        job.start.destination.topic.as_deref()
    };
    let send = SendOptions {
        replay: &job.route.provenance.replay,
        routing: Routing::default(),
        copies_to,
        forwards_error_headers: false,
    };

    Scope {
        trusted_sources: &job.trusted_sources,
        send: Some(send),
        ..Scope::new(queue)
    }
}

/// The credentials may have changed since the replay started.
fn connected_queue(job: &Job) -> Queue {
    Queue {
        admin: job.queue.admin.clone(),
        settings: job.queue.settings.clone(),
        dead_letter_topic: job.dead_letter_topic.clone(),
        ..job.declared_queue.clone()
    }
}

/// Returns `None` if the topic was deleted or recreated, which ends the replay when it reads its
/// dead letters.
async fn own_topic(job: &Job, queue: &Queue) -> Result<Option<GroupTopic>, ScanError> {
    let topic = match find_dead_letter_topic(&Scope::new(queue)).await {
        Ok(topic) if topic.id == job.queue.dead_letter_topic_id => topic,
        Ok(_)
        | Err(ScanError::DeadLetterTopicNotFound {
            lookup: Some(TopicLookup::Missing),
            ..
        }) => return Ok(None),
        Err(error) => return Err(error),
    };
    Ok(Some(GroupTopic::own(
        queue,
        topic.id,
        dead_letter_log(&Scope::new(queue), &topic).await?,
    )))
}
