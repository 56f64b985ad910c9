//! Publishes Kubernetes Events, which users see in `kubectl describe` and `kubectl events`.
//!
//! An identical warning for the same object within six minutes increments that Event's series
//! instead of creating another Event. A background task writes Events one at a time, so reconciles
//! never wait for them. Status writes go first, because the API server is the bottleneck when many
//! objects change.

use super::Metrics;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// Limits how long one Event can block the next.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Events beyond this many are dropped.
const MAX_QUEUED: usize = 10_000;

/// Limits how long an Event waits for pending status writes.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// Limits how many distinct warnings are remembered. After that, every warning starts a new series.
const MAX_SERIES: usize = 1000;

/// The API server's limit for a note in events.k8s.io/v1.
const MAX_NOTE_BYTES: usize = 1024;

#[derive(Clone)]
pub struct Events {
    queue: mpsc::Sender<Task>,
    pending_statuses: watch::Sender<usize>,
    metrics: Metrics,
}

/// Delays Events while one status write is pending.
pub struct StatusWriteGuard(watch::Sender<usize>);

impl Drop for StatusWriteGuard {
    fn drop(&mut self) {
        self.0
            .send_modify(|pending_statuses| *pending_statuses -= 1);
    }
}

enum Task {
    Publish(Box<QueuedEvent>),
    /// Acknowledged once all earlier Events are written.
    Flush(oneshot::Sender<()>),
}

struct QueuedEvent {
    event: Event,
    series: String,
    object: ObjectReference,
    /// After this, the Event no longer waits for status writes.
    deadline: Instant,
}

impl Events {
    /// Starts the writer task, so it needs a tokio runtime. `identity` names this operator replica.
    pub fn new(client: Client, identity: &str, metrics: Metrics) -> Self {
        let reporter = Reporter {
            controller: "redrive.dev/operator".into(),
            instance: Some(identity.into()),
        };
        let (queue, tasks) = mpsc::channel(MAX_QUEUED);
        let (pending_statuses, pending_receiver) = watch::channel(0);
        let recorders = Recorders {
            client,
            reporter,
            warnings: HashMap::new(),
        };
        crate::kafka::task::spawn(write_all(
            recorders,
            tasks,
            pending_receiver,
            metrics.clone(),
        ))
        .detach();
        Self {
            queue,
            pending_statuses,
            metrics,
        }
    }

    /// Delays Events until the returned guard is dropped.
    pub fn delay_for_status_write(&self) -> StatusWriteGuard {
        self.pending_statuses
            .send_modify(|pending_statuses| *pending_statuses += 1);
        StatusWriteGuard(self.pending_statuses.clone())
    }

    /// Waits until all queued Events are written, for at most `limit`.
    pub async fn flush(&self, limit: Duration) {
        let (acknowledge, acknowledged) = oneshot::channel();
        let flushed = async {
            if self.queue.send(Task::Flush(acknowledge)).await.is_ok() {
                // An error means that the writer task has stopped, so there is nothing to wait for.
                let _ = acknowledged.await;
            }
        };
        if timeout(limit, flushed).await.is_err() {
            tracing::warn!("some Events were not written before shutdown");
        }
    }

    /// Publishes a Normal Event. `reason` and `action` are CamelCase words, and `note` is a
    /// sentence.
    pub fn normal(
        &self,
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: impl Into<String>,
    ) {
        self.publish((EventType::Normal, ""), object, reason, action, note.into());
    }

    /// Publishes a Warning Event.
    pub fn warning(
        &self,
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: impl Into<String>,
    ) {
        let note = note.into();
        self.publish(
            (EventType::Warning, &note),
            object,
            reason,
            action,
            note.clone(),
        );
    }

    /// Publishes a recurring warning whose note varies. All of them count toward one series, which
    /// keeps the first note.
    pub fn recurring_warning(
        &self,
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: impl Into<String>,
    ) {
        self.publish(
            (EventType::Warning, reason),
            object,
            reason,
            action,
            note.into(),
        );
    }

    /// Warnings with the same `series` key are aggregated.
    fn publish(
        &self,
        (type_, series): (EventType, &str),
        object: &ObjectReference,
        reason: &str,
        action: &str,
        note: String,
    ) {
        let note = Some(truncated(note));
        let event = Event {
            type_,
            reason: reason.into(),
            note,
            action: action.into(),
            secondary: None,
        };
        let deadline = Instant::now() + MAX_DELAY;
        let queued = QueuedEvent {
            event,
            series: series.to_owned(),
            object: object.clone(),
            deadline,
        };
        if self
            .queue
            .try_send(Task::Publish(Box::new(queued)))
            .is_err()
        {
            report_dropped(&self.metrics, reason, object, "the queue is full");
        }
    }
}

struct Recorders {
    client: Client,
    reporter: Reporter,
    /// One recorder per series, because a recorder aggregates its recent Events and keeps only the
    /// first note.
    warnings: HashMap<String, Recorder>,
}

impl Recorders {
    /// Normal Events are never aggregated, so each gets a new recorder.
    async fn publish(
        &mut self,
        QueuedEvent {
            event,
            series,
            object,
            ..
        }: &QueuedEvent,
    ) -> Result<(), kube::Error> {
        let recorder = || Recorder::new(self.client.clone(), self.reporter.clone());
        if event.type_ == EventType::Normal {
            return recorder().publish(event, object).await;
        }
        if self.warnings.len() >= MAX_SERIES {
            self.warnings.clear();
        }
        self.warnings
            .entry(series.clone())
            .or_insert_with(recorder)
            .publish(event, object)
            .await
    }
}

async fn write_all(
    mut recorders: Recorders,
    mut tasks: mpsc::Receiver<Task>,
    mut pending_statuses: watch::Receiver<usize>,
    metrics: Metrics,
) {
    while let Some(task) = tasks.recv().await {
        match task {
            Task::Publish(queued) => {
                // A timeout is fine: status writes may delay an Event, but must not drop it.
                let _ = timeout_at(
                    queued.deadline,
                    pending_statuses.wait_for(|pending_statuses| *pending_statuses == 0),
                )
                .await;
                write(&mut recorders, &queued, &metrics).await;
            }
            // The caller may have timed out already.
            Task::Flush(acknowledge) => drop(acknowledge.send(())),
        }
    }
}

/// Logs and counts an Event that can't be written, because that must not block a reconcile.
async fn write(recorders: &mut Recorders, queued: &QueuedEvent, metrics: &Metrics) {
    let QueuedEvent { event, object, .. } = queued;
    match timeout(WRITE_TIMEOUT, recorders.publish(queued)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => report_dropped(metrics, &event.reason, object, &error.to_string()),
        Err(_) => report_dropped(
            metrics,
            &event.reason,
            object,
            &format!("no response within {WRITE_TIMEOUT:?}"),
        ),
    }
}

fn report_dropped(metrics: &Metrics, reason: &str, object: &ObjectReference, cause: &str) {
    metrics.failed("events", "PublishEvent");
    tracing::warn!(
        cause,
        reason,
        object = object.name,
        "an Event could not be written"
    );
}

fn truncated(mut note: String) -> String {
    if note.len() > MAX_NOTE_BYTES {
        note.truncate(note.floor_char_boundary(MAX_NOTE_BYTES - '…'.len_utf8()));
        note.push('…');
    }
    note
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_note_is_truncated_at_a_char_boundary() {
        let short = truncated("ä".repeat(1000));
        assert!(short.len() <= MAX_NOTE_BYTES && short.ends_with('…'));
        assert_eq!(truncated("as it is".into()), "as it is");
    }
}
