//! The plugin's view of a queue. Code outside `api` does not depend on the queue's Kubernetes kind.

use super::{AutoReplayView, Cluster, OpenSummary, Scope, object_json, qualified_name, status};
use crate::args::resolve_dead_letter_topic;
use crate::failure::Failure;
use crate::format::text::sentence;
use jiff::Timestamp;
use redrive_api::dlq_query::OpenCount;
use redrive_api::outcome::Reason;
use redrive_api::{Action, Backlog, Condition, DLQReplay, Selection, ShareGroupDLQ, conditions};
use serde_json::Value;
use std::cmp::Reverse;
use std::collections::BTreeSet;

pub struct QueueView(ShareGroupDLQ);

impl Cluster {
    pub async fn queues(&self, scope: Scope) -> Result<Vec<QueueView>, Failure> {
        Ok(self.list(scope, "queues").await?.into_iter().map(QueueView).collect())
    }

    pub async fn queue(&self, name: &str) -> Result<QueueView, Failure> {
        self.get(name, "queue").await.map(QueueView)
    }
}

impl QueueView {
    pub fn name(&self) -> &str {
        self.0.metadata.name.as_deref().unwrap_or_default()
    }

    pub fn namespace(&self) -> &str {
        self.0.metadata.namespace.as_deref().unwrap_or_default()
    }

    pub fn uid(&self) -> &str {
        self.0.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Returns the name as `-o name` prints it.
    pub fn qualified_name(&self) -> String {
        qualified_name(&self.0)
    }

    /// Returns the underlying object as `-o json` prints it.
    pub fn to_json(&self) -> Value {
        object_json(&self.0)
    }

    pub fn group_id(&self) -> &str {
        &self.0.spec.group_id
    }

    /// Returns the dead-letter topic, or `None` if the operator has never reached Kafka for this queue.
    pub fn topic(&self) -> Option<&str> {
        Some(&self.0.status.as_ref()?.topic.as_ref()?.name)
    }

    pub fn backlog(&self) -> Option<&Backlog> {
        self.0.status.as_ref()?.backlog.as_ref()
    }

    /// Returns the open messages and their deadline, from a query's `live` count if there is one, or else from the status.
    pub fn open(&self, live: Option<&OpenCount>, is_operator_down: bool) -> Option<OpenSummary> {
        OpenSummary::new(live, self.backlog(), is_operator_down || self.not_ready_message().is_some())
    }

    /// Makes addresses such as `dlq.orders-0@3` select offsets of this queue's dead-letter topic.
    pub fn resolve(&self, selection: Option<Selection>) -> Result<Option<Selection>, Failure> {
        let Some(mut selection) = selection else { return Ok(None) };
        if names_topics(&selection) {
            resolve_dead_letter_topic(&mut selection, self.known_topic()?);
        }
        Ok(Some(selection))
    }

    /// Like [`Self::topic`], for callers that must distinguish the dead-letter topic from a source topic.
    pub(super) fn known_topic(&self) -> Result<&str, Failure> {
        self.topic().ok_or_else(|| {
            Failure::new(format!("{} has no dead-letter topic yet. Try again when it is ready.", self.name()))
        })
    }

    /// Returns the number of dead letters that were neither replayed nor dismissed, if it is known.
    pub fn open_count(&self) -> Option<i64> {
        self.backlog()?.not_replayed
    }

    /// Returns when the oldest open message was dead-lettered.
    pub fn oldest_open_time(&self) -> Option<Timestamp> {
        Some(self.backlog()?.oldest_open_time.as_ref()?.0)
    }

    /// Returns when the newest message was dead-lettered.
    pub fn newest_time(&self) -> Option<Timestamp> {
        Some(self.backlog()?.newest_time.as_ref()?.0)
    }

    /// Returns the earliest time at which retention may delete the oldest open message.
    pub fn expiry_time(&self) -> Option<Timestamp> {
        Some(self.backlog()?.expiry_time.as_ref()?.0)
    }

    /// Returns why the queue is not Ready, or `None` if it is.
    pub fn not_ready_message(&self) -> Option<&str> {
        match self.condition(conditions::READY) {
            Some(ready) => (ready.status != "True").then_some(&ready.message),
            None => Some("the operator has not reconciled it yet"),
        }
    }

    /// Returns `None` if automatic replay is off.
    pub fn auto_replay(&self) -> Option<AutoReplayView<'_>> {
        let status = self.0.status.as_ref().and_then(|status| status.auto_replay.as_deref());
        Some(AutoReplayView { policy: self.0.spec.auto_replay.as_ref()?, status })
    }

    pub fn parked_count(&self) -> i64 {
        self.auto_replay().map_or(0, AutoReplayView::parked)
    }

    pub fn copies_records(&self) -> bool {
        self.0.spec.copy_records
    }

    /// Returns why the queue is not Ready, or why it needs attention even though it is Ready.
    pub fn problem(&self) -> Option<&str> {
        let caveat = self.condition(conditions::READY).filter(|ready| ready.reason != conditions::READY);
        self.not_ready_message().or(caveat.map(|ready| ready.message.as_str()))
    }

    /// Returns the SchemasReady condition, which only a queue with payload settings has.
    pub(super) fn schemas_ready(&self) -> Option<&Condition> {
        self.condition(conditions::SCHEMAS_READY)
    }

    /// Returns the Degraded message, or else the message of a Ready condition that has a caveat.
    pub fn warning(&self) -> Option<&str> {
        let if_true = |type_| self.condition(type_).filter(|condition| condition.status == "True");
        let caveat = if_true(conditions::READY).filter(|ready| ready.reason != "Ready");
        if_true(conditions::DEGRADED).or(caveat).map(|condition| condition.message.as_str())
    }

    /// Warns that a replay started now would send later, possibly when nobody is watching.
    pub fn delay_warning(&self) -> Option<String> {
        let reason = sentence(self.not_ready_message()?);
        Some(format!("{} is not ready. A replay waits until it is, then starts automatically.\n{reason}", self.name()))
    }

    /// Returns a sort key that puts the queues that most need attention first.
    pub fn urgency(&self) -> impl Ord + use<> {
        let is_not_ready = self.not_ready_message().is_some();
        let severity = (is_not_ready, self.open_count().unwrap_or(i64::MAX), self.warning().is_some());
        (Reverse(severity), self.namespace().to_owned(), self.name().to_owned())
    }

    /// Returns this queue's started replays: first the active one, then those waiting for it, then the finished ones.
    /// Each of these groups keeps the order of `all`.
    pub fn replays<'r>(&self, all: &'r [DLQReplay]) -> Vec<&'r DLQReplay> {
        let is_started_here = |replay: &&DLQReplay| {
            replay.spec.dlq_ref.name == self.name()
                && replay.metadata.namespace == self.0.metadata.namespace
                && replay.spec.action != Action::Preview
        };
        let mut started: Vec<_> = all.iter().filter(is_started_here).collect();
        started.sort_by_key(|replay| {
            (status::is_finished(replay), status::reason(replay) == Some(Reason::WaitingForReplay))
        });
        started
    }

    /// Returns the running replay, or else the most recent one.
    pub fn latest_replay<'r>(&self, all: &'r [DLQReplay]) -> Option<&'r DLQReplay> {
        self.replays(all).first().copied()
    }

    fn condition(&self, type_: &str) -> Option<&Condition> {
        conditions::find(self.0.conditions(), type_)
    }
}

pub(super) fn names_topics(selection: &Selection) -> bool {
    !selection.source_offsets.is_empty() || !selection.exclude_source_offsets.is_empty()
}

/// Returns the share groups that have no dead-letter topic in the Kafka clusters of these queues, sorted by name.
pub fn groups_without_dlq(queues: &[QueueView]) -> Vec<&str> {
    let brokers = queues.iter().filter_map(|queue| queue.0.status.as_ref()?.broker.as_ref());
    let groups: BTreeSet<_> = brokers.flat_map(|broker| &broker.groups_without_dlq).map(String::as_str).collect();
    groups.into_iter().collect()
}
