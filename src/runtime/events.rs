//! Kubernetes Events: the turns a user wants to hear of, in `kubectl describe` and `kubectl events`.
//!
//! The same warning in the same words for the same object, within six minutes, counts up one Event's series instead of adding another.
//! They are written one after the other beside the work they tell of, which waits for none; after the statuses that are to be
//! written, as the API server is what many objects wait for.

use super::Metrics;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

/// How long an Event may hold up the next.
const PATIENCE: Duration = Duration::from_secs(5);

/// As many may wait to be written. Further ones are left out, as a log would be that nobody can keep up with.
const WAITING: usize = 10_000;

/// How long one may wait for statuses that are to be written.
const STEPS_BACK: Duration = Duration::from_secs(10);

/// As many different warnings are remembered. After that they begin new series.
const WORDS: usize = 1000;

/// What the API server takes as a note (events.k8s.io/v1), in bytes.
const LONGEST_NOTE: usize = 1024;

#[derive(Clone)]
pub struct Events {
    waiting: mpsc::Sender<Task>,
    /// How many statuses are to be written.
    statuses: watch::Sender<usize>,
    metrics: Metrics,
}

/// One status that is to be written before the Events.
pub struct First(watch::Sender<usize>);

impl Drop for First {
    fn drop(&mut self) {
        self.0.send_modify(|statuses| *statuses -= 1);
    }
}

enum Task {
    Publish(Box<Waiting>),
    /// Answered once all before it are written.
    Tell(oneshot::Sender<()>),
}

struct Waiting {
    event: Event,
    series: String,
    of: ObjectReference,
    /// From then on it waits for no status any more.
    latest: Instant,
}

impl Events {
    /// Events reported by `identity`, the operator process. Within a tokio runtime.
    pub fn new(client: Client, identity: &str, metrics: Metrics) -> Self {
        let reporter = Reporter { controller: "redrive.dev/operator".into(), instance: Some(identity.into()) };
        let (waiting, tasks) = mpsc::channel(WAITING);
        let (statuses, calm) = watch::channel(0);
        tokio::spawn(write_all(Recorders { client, reporter, warnings: HashMap::new() }, tasks, calm, metrics.clone()));
        Self { waiting, statuses, metrics }
    }

    /// Events wait until what is returned is dropped.
    pub fn after_status(&self) -> First {
        self.statuses.send_modify(|statuses| *statuses += 1);
        First(self.statuses.clone())
    }

    /// Returns when all Events so far are written, at the latest after `within`.
    pub async fn flush(&self, within: Duration) {
        let (told, written) = oneshot::channel();
        let all = async {
            if self.waiting.send(Task::Tell(told)).await.is_ok() {
                // An error means that nobody writes any more.
                let _ = written.await;
            }
        };
        if timeout(within, all).await.is_err() {
            tracing::warn!("some Events are not written");
        }
    }

    /// Something went as it should. `reason` and `action` are CamelCase words, `note` a sentence.
    pub fn normal(&self, of: &ObjectReference, reason: &str, action: &str, note: impl Into<String>) {
        self.publish((EventType::Normal, ""), of, reason, action, note.into());
    }

    /// Something a user should look at.
    pub fn warning(&self, of: &ObjectReference, reason: &str, action: &str, note: impl Into<String>) {
        let note = note.into();
        self.publish((EventType::Warning, &note), of, reason, action, note.clone());
    }

    /// The same trouble again and again, with other figures in the note: they count up one series, in the words of the first.
    pub fn trouble(&self, of: &ObjectReference, reason: &str, action: &str, note: impl Into<String>) {
        self.publish((EventType::Warning, reason), of, reason, action, note.into());
    }

    /// `series`: what the same again has in common.
    fn publish(
        &self,
        (type_, series): (EventType, &str),
        of: &ObjectReference,
        reason: &str,
        action: &str,
        note: String,
    ) {
        let note = Some(shortened(note));
        let event = Event { type_, reason: reason.into(), note, action: action.into(), secondary: None };
        let (series, latest) = (series.to_owned(), Instant::now() + STEPS_BACK);
        let waiting = Waiting { event, series, of: of.clone(), latest };
        if self.waiting.try_send(Task::Publish(Box::new(waiting))).is_err() {
            leave_out(&self.metrics, reason, of, "too many wait already");
        }
    }
}

struct Recorders {
    client: Client,
    reporter: Reporter,
    /// By series: a recorder counts up the series of what it wrote lately, and a series keeps the words of its first.
    warnings: HashMap<String, Recorder>,
}

impl Recorders {
    /// What goes as it should is told anew each time.
    async fn publish(&mut self, Waiting { event, series, of, .. }: &Waiting) -> Result<(), kube::Error> {
        let recorder = || Recorder::new(self.client.clone(), self.reporter.clone());
        if event.type_ == EventType::Normal {
            return recorder().publish(event, of).await;
        }
        if self.warnings.len() >= WORDS {
            self.warnings.clear();
        }
        self.warnings.entry(series.clone()).or_insert_with(recorder).publish(event, of).await
    }
}

async fn write_all(
    mut recorders: Recorders,
    mut tasks: mpsc::Receiver<Task>,
    mut statuses: watch::Receiver<usize>,
    metrics: Metrics,
) {
    while let Some(task) = tasks.recv().await {
        match task {
            Task::Publish(waiting) => {
                // However that ends: it may be late, but is not to be left out for a status.
                let _ = timeout_at(waiting.latest, statuses.wait_for(|statuses| *statuses == 0)).await;
                write(&mut recorders, &waiting, &metrics).await;
            }
            // Whoever does not wait any more need not hear of it.
            Task::Tell(told) => drop(told.send(())),
        }
    }
}

/// An Event that can't be written is logged and counted: it must not hold up what it tells of.
async fn write(recorders: &mut Recorders, waiting: &Waiting, metrics: &Metrics) {
    let (event, of) = (&waiting.event, &waiting.of);
    match timeout(PATIENCE, recorders.publish(waiting)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => leave_out(metrics, &event.reason, of, &error.to_string()),
        Err(_) => leave_out(metrics, &event.reason, of, &format!("no answer within {PATIENCE:?}")),
    }
}

fn leave_out(metrics: &Metrics, reason: &str, of: &ObjectReference, obstacle: &str) {
    metrics.failed("events", "PublishEvent");
    tracing::warn!(obstacle, reason, object = of.name, "an Event could not be written");
}

fn shortened(mut note: String) -> String {
    if note.len() > LONGEST_NOTE {
        let whole = |at: &usize| note.is_char_boundary(*at);
        let end = (0..=LONGEST_NOTE - '…'.len_utf8()).rev().find(whole).unwrap_or(0);
        note.truncate(end);
        note.push('…');
    }
    note
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_note_is_cut_between_characters() {
        let short = shortened("ä".repeat(1000));
        assert!(short.len() <= LONGEST_NOTE && short.ends_with('…'));
        assert_eq!(shortened("as it is".into()), "as it is");
    }
}
