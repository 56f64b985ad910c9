//! The inputs of one replay, fixed when it starts.

use super::accounting::Account;
use super::canary::Policy;
use super::canary::consumer_wait::ConsumerWait;
use super::ownership::registry::Ownerships;
use super::send::route::Route;
use super::settle::hold::GracePeriod;
use super::settle::offsets::SettlingKind;
use super::settle::returns::SentIndex;
use super::settle::sampler::SettlingGroup;
use crate::api::CommitOrder;
use crate::api::outcome::Reason;
use crate::api::{ReplayPace, RetryTopic};
use crate::kafka::TopicId;
use crate::kafka::offset_set::PartitionSets;
use crate::leadership::Leadership;
use crate::ledger::{LedgerError, Lineage, PositionSet, ReplayIndex, Start};
use crate::memory::ClusterMemory;
use crate::past::tracker::RedeliveryTracker;
use crate::payload::edit::Editor;
use crate::queue::Queue;
use crate::queue::corrections::Corrections;
use crate::queue::directory::Directory;
use crate::queue::handle::QueueHandle;
use crate::queue::settlement::CommitRule;
use crate::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

pub struct Job {
    pub queue: QueueHandle,
    pub leadership: Leadership,
    pub corrections: Corrections,
    pub ownerships: Ownerships,
    /// The Kafka cluster ID.
    pub cluster_id: String,
    /// The dead-letter topic's name.
    pub dead_letter_topic: String,
    /// The group that produced the dead letters.
    pub group: String,
    /// The group whose progress settles a message. With `None`, messages are sent without a check.
    pub settling_group: Option<SettlingGroup>,
    pub route: Route,
    /// Set if the replay has an edit.
    pub editor: Option<Arc<Editor>>,
    pub policy: Policy,
    pub consumer_wait: ConsumerWait,
    pub start: Start,
    /// What earlier owners sent, according to the ledger.
    pub prior_progress: (Account, SentIndex),
    /// What an earlier owner measured, according to the status.
    pub prior_pace: Option<ReplayPace>,
    /// Whether an earlier owner already recorded the start of this replay in the ledger.
    pub is_started: bool,
    /// Whether an earlier owner reported the replay as cancelled and stopped before it learned the
    /// outcome of its last batch.
    pub is_cancelled: bool,
    /// The controller sets this before it requests the cancel.
    pub canceled_by: Arc<OnceLock<String>>,
    /// Whether a new owner may resume the replay after an interruption.
    pub resume_on_interruption: bool,
    /// Whether the spec has a preview token, which pins the exact set of messages.
    pub has_preview_token: bool,
    /// Whether unsendable messages are skipped instead of failing the replay.
    pub skip_unsendable: bool,
    /// Whether each batch leaves out the messages whose key has got a newer record.
    pub checks_newer_records: bool,
    /// Whether the selection has `skipSuperseded`, which sends the selected values of a key in
    /// order.
    pub skips_superseded: bool,
    pub include_replayed: bool,
    pub tracker: Arc<RedeliveryTracker>,
    /// The queue as it was when the job was built, and `spec.trustSources`. A message is classified
    /// again with these.
    pub declared_queue: Queue,
    pub trusted_sources: Vec<String>,
    /// The records that earlier replays wrote, to find the origin of a returned message.
    pub lineage: Arc<Lineage>,
    /// What earlier replays did, to continue the attempts of a message that was taken back.
    pub earlier: Arc<ReplayIndex>,
    pub directory: Arc<dyn Directory>,
    pub memory: ClusterMemory,
    /// The origins of all selected messages, if the scan has found them. They save a pass over the
    /// dead letters.
    pub origins: Option<PositionSet>,
}

impl Job {
    pub fn retries_unconfirmed(&self) -> bool {
        self.start.automatic && self.declared_queue.retries_unconfirmed()
    }

    /// The selected dead letters that no other replay may have handled when this one starts.
    pub async fn exclusive(&self) -> Result<PartitionSets, LedgerError> {
        if self.include_replayed {
            return Ok(PartitionSets::new());
        }
        let mut exclusive = self.start.selected.clone();
        if self.retries_unconfirmed() {
            let earlier = self.earlier.load(&exclusive).await?;
            for (partition, offsets) in &mut exclusive {
                *offsets = offsets
                    .iter()
                    .filter(|offset| earlier.of_dead_letter(*partition, *offset).is_none())
                    .collect();
            }
        }
        Ok(exclusive)
    }

    /// The reason and message of a job that is about to start.
    pub fn first_status(&self) -> (Reason, &'static str) {
        if self.start.reopens {
            (
                Reason::Reopening,
                "about to reopen the messages; nothing is sent",
            )
        } else if self.start.dismisses {
            (
                Reason::Dismissing,
                "about to mark the messages as handled; nothing is sent",
            )
        } else {
            (Reason::Sending, "preparing to send")
        }
    }

    pub(super) fn settling_kind(&self) -> Option<SettlingKind> {
        self.settling_group.as_ref().map(|group| group.kind)
    }

    /// The rule for an application's commits, if the settling group writes its own dead letters.
    pub(super) fn commit_rule(&self) -> Option<&CommitRule> {
        self.settling_group.as_ref()?.commit_rule.as_deref()
    }

    /// Whether a dead letter can appear after its message has settled.
    pub(super) fn may_return_late(&self) -> bool {
        self.commit_rule()
            .is_some_and(|rule| rule.order == CommitOrder::Unordered)
    }

    /// Whether brokers write this topic, which must be one in which failures are expected. A share
    /// group can have such a topic besides those of its application.
    pub(super) fn is_written_by_brokers(&self, topic: &str) -> bool {
        let is_of_application = self.commit_rule().is_some()
            && (topic == self.dead_letter_topic
                || self.retry_topics().iter().any(|retry| retry.name == topic));
        self.settling_kind() == Some(SettlingKind::Share) && !is_of_application
    }

    pub(super) fn retry_topics(&self) -> &[RetryTopic] {
        self.settling_group
            .as_ref()
            .map_or(&[], |group| &group.retry_topics)
    }

    pub(super) fn grace_period(&self) -> GracePeriod {
        GracePeriod::new(self.commit_rule().map_or(0, |rule| rule.grace_period))
    }

    /// The expected ID of every topic that must not be recreated during the replay.
    pub(super) fn topic_ids(&self) -> BTreeMap<String, TopicId> {
        let mut topics = self.route.ids.clone();
        topics.insert(
            self.dead_letter_topic.clone(),
            self.queue.dead_letter_topic_id,
        );
        topics
    }

    /// Whether the replay relies on the brokers to dead-letter failed messages. `AllAtOnce` does
    /// not require that of a share group other than the one that produced the dead letters.
    pub(super) fn relies_on_dead_letters(&self) -> bool {
        let Some(settling_group) = &self.settling_group else {
            return false;
        };
        settling_group.kind == SettlingKind::Share
            && settling_group.commit_rule.is_none()
            && (settling_group.group == self.group || !self.policy.all_at_once)
    }

    /// Describes a misconfiguration that this process has corrected after `since`. Until the
    /// correction, the brokers may have dropped dead letters unnoticed.
    pub(super) fn correction_since(&self, since: Millis) -> Option<String> {
        if self.relies_on_dead_letters()
            && let Some(settling_group) = &self.settling_group
            && let Some(correction) =
                self.corrections
                    .since(&self.cluster_id, &settling_group.group, since)
        {
            return Some(correction);
        }
        self.corrections
            .since(&self.cluster_id, &self.dead_letter_topic, since)
    }

    /// The topics that messages are sent to.
    pub(super) fn targets(&self) -> BTreeSet<String> {
        self.start.targets()
    }

    /// The topics in which a newer record of a message's key matters. A replay topic holds only old
    /// messages.
    pub(super) fn live_topics(&self) -> BTreeSet<String> {
        let sources = &self.route.replay_topics;
        if sources.is_empty() {
            self.targets()
        } else {
            sources.keys().cloned().collect()
        }
    }
}
