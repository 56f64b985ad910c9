//! Publishes the status of a run, even while the run is blocked on Kafka. An unresponsive cluster
//! is reported within seconds, and a suspend or cancel is acknowledged promptly.

use super::accounting::Account;
use super::{Requests, Snapshot};
use crate::api::outcome::Reason;
use crate::kafka::admin::{Admin, TopicLookup};
use crate::queue::handle::QueueHandle;
use jiff::Timestamp;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::Instant;

/// A cancel is acknowledged within this time, even if Kafka does not respond.
const CANCEL_TIMEOUT: Duration = Duration::from_secs(2);
/// An operation that gets no response for this long is reported as stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The stall timeout after a slow operation. It is shorter so that a series of barely timely
/// responses is reported too.
const REPEATED_STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// While Kafka responds to other requests, a stall counts as slow rather than unreachable for this
/// long. A cluster's first transaction creates a topic with 50 partitions.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(8);
/// The run notices a suspend by itself within this time, unless it is blocked on Kafka.
const SUSPEND_TIMEOUT: Duration = Duration::from_millis(600);
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of the request that diagnoses a stall.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of the request that checks for Write ACLs.
const ACL_CHECK_TIMEOUT: Duration = Duration::from_millis(600);

/// The message that acknowledges a cancel while Kafka is not responding.
fn unconfirmed_cancel_message(account: &Account) -> String {
    let message = if account.in_doubt.count() == 0 {
        "cancelled: nothing more is sent. Kafka has not responded since, so status.settled may be \
         out of date"
    } else {
        "cancelled; Kafka has not yet reported the outcome of the messages in status.inDoubt. They \
         are not sent again until it does"
    };
    message.into()
}

pub struct StatusReporter {
    snapshots: Sender<Option<Snapshot>>,
    /// Whether `Cancelled` was reported before Kafka responded. If so, it is the final reason,
    /// whatever is learned later.
    cancel_reported: AtomicBool,
    /// The operation that the run is blocked on.
    operation: Mutex<Option<Operation>>,
    /// Whether the previous operation was slow.
    was_slow: AtomicBool,
    /// Whether a Kafka error is being reported, which makes a stall report redundant.
    error_reported: AtomicBool,
}

#[derive(Clone, Debug)]
struct Operation {
    description: String,
    since: Instant,
    /// When Kafka last responded during the operation.
    last_response: Instant,
    /// `last_response` as wall-clock time, for messages.
    last_response_time: Timestamp,
    stall_timeout: Duration,
}

/// Marks the operation as finished when dropped.
pub struct OperationGuard(Arc<StatusReporter>);

impl Drop for OperationGuard {
    fn drop(&mut self) {
        let operation = self.0.operation.lock().take();
        let was_slow = operation
            .is_some_and(|operation| operation.last_response.elapsed() >= REPEATED_STALL_TIMEOUT);
        self.0.was_slow.store(was_slow, Ordering::Relaxed);
    }
}

impl StatusReporter {
    /// `cancel_reported` is true if an earlier owner already reported the replay as cancelled.
    pub fn new(snapshots: Sender<Option<Snapshot>>, cancel_reported: bool) -> Arc<Self> {
        Arc::new(Self {
            snapshots,
            cancel_reported: AtomicBool::new(cancel_reported),
            operation: Mutex::default(),
            was_slow: AtomicBool::new(false),
            error_reported: AtomicBool::new(false),
        })
    }

    pub fn has_reported_cancel(&self) -> bool {
        self.cancel_reported.load(Ordering::Relaxed)
    }

    /// Marks the run as blocked on Kafka until the guard is dropped. In messages, `description`
    /// follows the word "while".
    pub fn begin_operation(self: &Arc<Self>, description: impl Into<String>) -> OperationGuard {
        let stall_timeout = if self.was_slow.load(Ordering::Relaxed) {
            REPEATED_STALL_TIMEOUT
        } else {
            STALL_TIMEOUT
        };
        let since = Instant::now();
        *self.operation.lock() = Some(Operation {
            description: description.into(),
            since,
            last_response: since,
            last_response_time: Timestamp::now(),
            stall_timeout,
        });
        OperationGuard(self.clone())
    }

    /// Restarts the stall timer, because Kafka has responded to part of a long operation.
    pub fn note_response(&self) {
        if let Some(operation) = self.operation.lock().as_mut() {
            operation.last_response = Instant::now();
            operation.last_response_time = Timestamp::now();
        }
    }

    pub fn publish(&self, mut snapshot: Snapshot) {
        if self.has_reported_cancel() && !snapshot.reason.is_final() {
            snapshot.reason = Reason::Cancelled;
            snapshot.message = unconfirmed_cancel_message(&snapshot.account);
            snapshot.note = None;
            snapshot.is_unconfirmed = true;
        }
        self.error_reported.store(false, Ordering::Relaxed);
        self.snapshots.send_replace(Some(snapshot));
    }

    /// Notes that a Kafka error was published, so that stalls during the retries do not replace it.
    pub fn note_error_reported(&self) {
        self.error_reported.store(true, Ordering::Relaxed);
    }

    /// Replaces the published reason and message but keeps the counts. A final status is never
    /// replaced.
    fn override_status(&self, reason: Reason, message: String) {
        self.snapshots.send_if_modified(|snapshot| {
            let Some(snapshot) = snapshot else {
                return false;
            };
            if snapshot.reason.is_final()
                || (snapshot.reason == reason && snapshot.message == message)
            {
                return false;
            }
            snapshot.reason = reason;
            snapshot.message = message;
            snapshot.note = None;
            snapshot.is_unconfirmed = reason.is_final();
            true
        });
    }

    pub fn reported_reason(&self) -> Option<Reason> {
        self.snapshots
            .borrow()
            .as_ref()
            .map(|snapshot| snapshot.reason)
    }

    fn is_blocked_for(&self, at_least: Duration) -> bool {
        self.operation
            .lock()
            .as_ref()
            .is_some_and(|operation| operation.since.elapsed() >= at_least)
    }

    /// The current operation, if it has stalled and no Kafka error is being reported.
    fn unreported_stall(&self) -> Option<Operation> {
        if self.error_reported.load(Ordering::Relaxed) {
            return None;
        }
        self.operation
            .lock()
            .clone()
            .filter(|operation| operation.last_response.elapsed() >= operation.stall_timeout)
    }
}

/// Runs alongside the replay and acknowledges a cancel even if the replay is blocked on Kafka.
pub async fn acknowledge_cancel(
    mut requests: Receiver<Requests>,
    progress: &StatusReporter,
) -> Infallible {
    if requests.wait_for(|requests| requests.cancel).await.is_ok() {
        tokio::time::sleep(CANCEL_TIMEOUT).await;
        progress.cancel_reported.store(true, Ordering::Relaxed);
        let message = progress
            .snapshots
            .borrow()
            .as_ref()
            .map(|snapshot| unconfirmed_cancel_message(&snapshot.account));
        if let Some(message) = message {
            progress.override_status(Reason::Cancelled, message);
        }
    }
    std::future::pending().await
}

/// Runs alongside the replay. While the replay is blocked on Kafka, this reports the stall and
/// acknowledges a suspend.
pub async fn report_stalls(
    requests: Receiver<Requests>,
    progress: &StatusReporter,
    mut queue: QueueHandle,
    topics: &BTreeSet<String>,
) -> Infallible {
    let mut ticks = tokio::time::interval(STALL_CHECK_INTERVAL);
    loop {
        ticks.tick().await;
        let suspend = requests.borrow().suspend;
        if let Some(operation) = progress.unreported_stall() {
            queue.refresh_connection();
            // The diagnosis would time out on a slow broker, and call it unreachable.
            let is_delayed =
                queue.throttle_reason().is_some() || queue.settings.cluster_state.is_slow();
            let cause = if is_delayed {
                None
            } else {
                diagnose(&queue.admin, topics).await
            };
            // Kafka may have responded during the diagnosis.
            if progress.unreported_stall().is_some() {
                let suspend = requests.borrow().suspend;
                let (reason, message) = if let Some(quota) = queue.throttle_reason() {
                    progress.note_response();
                    delayed_status(&operation, suspend, progress.reported_reason(), quota)
                } else if cause.is_none()
                    && operation.last_response.elapsed() < UNREACHABLE_AFTER
                    && progress.reported_reason() != Some(Reason::KafkaUnreachable)
                {
                    delayed_status(
                        &operation,
                        suspend,
                        progress.reported_reason(),
                        "Kafka is slow",
                    )
                } else {
                    unreachable_status(&operation, suspend, cause)
                };
                progress.override_status(reason, message);
            }
        } else if suspend
            && progress.reported_reason() != Some(Reason::Suspended)
            && progress.is_blocked_for(SUSPEND_TIMEOUT)
        {
            progress.override_status(Reason::Suspended, SUSPENDED_MESSAGE.into());
        }
    }
}

/// The status while a broker is slow or is delaying responses to enforce a quota. Neither makes it
/// unreachable.
fn delayed_status(
    operation: &Operation,
    suspend: bool,
    reported: Option<Reason>,
    cause: &str,
) -> (Reason, String) {
    if suspend {
        return (Reason::Suspended, format!("{SUSPENDED_MESSAGE}; {cause}"));
    }
    let reason = match reported {
        None | Some(Reason::KafkaUnreachable | Reason::Suspended) => Reason::Sending,
        Some(reason) => reason,
    };
    (reason, format!("{}: {cause}", operation.description))
}

fn unreachable_status(
    operation: &Operation,
    suspend: bool,
    cause: Option<String>,
) -> (Reason, String) {
    let time = operation.last_response_time;
    let since = Timestamp::from_second(time.as_second()).unwrap_or(time);
    let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
    let stall = format!(
        "Kafka has not responded since {since} while {}{cause}",
        operation.description
    );
    if suspend {
        return (Reason::Suspended, format!("{SUSPENDED_MESSAGE}. {stall}"));
    }
    (
        Reason::KafkaUnreachable,
        format!(
            "{stall}. Nothing more is sent until it responds; the replay retries automatically"
        ),
    )
}

pub const SUSPENDED_MESSAGE: &str =
    "suspended: nothing is sent; messages already sent are still watched";

impl QueueHandle {
    /// Names the Kafka quota that is throttling the replay, if any. Only the request quota
    /// throttles every kind of request.
    pub fn throttle_reason(&self) -> Option<&'static str> {
        let throttles = &self.settings.cluster_state.throttles;
        if throttles.admin.is_recent() || self.admin.is_throttled() {
            Some("throttled by a Kafka request quota (request_percentage)")
        } else if throttles.produce.is_recent() {
            Some("throttled by a Kafka produce quota (producer_byte_rate)")
        } else if throttles.fetch.is_recent() {
            Some("throttled by a Kafka fetch quota (consumer_byte_rate)")
        } else {
            None
        }
    }
}

/// Lists the topics that lack a Write ACL, if Kafka responds. The error of a failed transaction
/// does not reveal them.
pub async fn find_unwritable(admin: &Admin, topics: BTreeSet<String>) -> Option<String> {
    let lookups = admin
        .with_timeout(ACL_CHECK_TIMEOUT)
        .topics(&topics)
        .await
        .ok()?;
    let unwritable = lookups
        .into_iter()
        .filter(|(_, lookup)| lookup.found().is_some_and(|topic| !topic.operations.write));
    let names: Vec<String> = unwritable.map(|(name, _)| name).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Looks for the cause of a stall: a failing metadata request, or partitions without a leader.
async fn diagnose(admin: &Admin, topics: &BTreeSet<String>) -> Option<String> {
    let lookups = match admin.with_timeout(DIAGNOSIS_TIMEOUT).topics(topics).await {
        Ok(lookups) => lookups,
        Err(error) => return Some(error.to_string()),
    };
    let existing = lookups.into_values().filter_map(|lookup| match lookup {
        TopicLookup::Found(topic) => Some(topic),
        _ => None,
    });
    let leaderless: Vec<String> = existing
        .flat_map(|topic| {
            let partitions = topic
                .partitions
                .into_iter()
                .filter(|partition| partition.leader.is_none());
            partitions.map(move |partition| format!("{}-{}", topic.name, partition.id))
        })
        .take(10)
        .collect();
    (!leaderless.is_empty()).then(|| format!("there is no leader for {}", leaderless.join(", ")))
}
