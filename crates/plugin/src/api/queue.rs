//! A queue of either kind, behind one set of accessors. No I/O.

use super::new_queues::Template;
use super::{QueueId, object_json, qualified_name, sanitize, status};
use crate::args::resolve_dead_letter_topic;
use crate::failure::Failure;
use jiff::Timestamp;
use redrive_api::outcome::Reason;
use redrive_api::{
    Approval, AutoReplay, AutoReplayStatus, Backlog, BrokerStatus, Condition, ConsumerGroupDLQ,
    CopyFidelity, DLQReplay, DLQReplaySpec, DeadLetterFormat, DeadLetterTime, DeploymentTool,
    DlqReason, FailureRate, HeaderMapping, Kafka, PayloadSpec, Provisioner, QueueAddress,
    QueueResource, ReplayTopic, ReplayTopicStatus, Selection, ShareGroupDLQ, ShareGroupDLQStatus,
    conditions,
};
use redrive_payload::Column;
use serde_json::Value;
use std::borrow::Cow;

pub(super) enum QueueObject {
    Share(Box<ShareGroupDLQ>),
    Consumer(Box<ConsumerGroupDLQ>),
}

impl QueueObject {
    pub(super) fn share(queue: ShareGroupDLQ) -> Self {
        Self::Share(queue.into())
    }

    pub(super) fn consumer(queue: ConsumerGroupDLQ) -> Self {
        Self::Consumer(queue.into())
    }

    pub(super) fn resource(&self) -> &dyn QueueResource {
        match self {
            Self::Share(queue) => &**queue,
            Self::Consumer(queue) => &**queue,
        }
    }
}

pub struct QueueView {
    object: QueueObject,
    id: QueueId,
    policy: Option<AutoReplay>,
}

impl QueueView {
    pub(super) fn new(object: QueueObject, id: QueueId) -> Self {
        Self {
            policy: object.resource().auto_replay().map(Cow::into_owned),
            object,
            id,
        }
    }

    pub fn id(&self) -> &QueueId {
        &self.id
    }

    pub fn address(&self) -> QueueAddress<'_> {
        QueueAddress {
            namespace: self.namespace(),
            queue: &self.id.dlq_ref,
            tool: DeploymentTool::of(self.object.resource().object_meta()),
        }
    }

    pub fn is_format_pending(&self) -> bool {
        self.object.resource().is_format_pending()
    }

    /// Whether the operator has found that the dead letters do not have the queue's format.
    pub fn has_wrong_format(&self) -> bool {
        use DlqReason::{CopyMismatch, FormatMismatch, OwnerMismatch, PositionMismatch};
        let reasons = [
            FormatMismatch,
            PositionMismatch,
            CopyMismatch,
            OwnerMismatch,
        ];
        let conditions = [
            self.condition(conditions::TOPIC_READY),
            self.contradiction(),
        ];
        conditions.into_iter().flatten().any(|condition| {
            reasons
                .iter()
                .any(|reason| condition.reason == reason.to_string())
        })
    }

    /// Returns the condition `Verified` if Kafka contradicts the spec.
    pub fn contradiction(&self) -> Option<&Condition> {
        self.condition(conditions::VERIFIED)
            .filter(|verified| verified.status == "False")
    }

    pub fn name(&self) -> &str {
        &self.id.name
    }

    pub fn namespace(&self) -> &str {
        self.object.resource().queue_namespace()
    }

    pub fn uid(&self) -> &str {
        self.object
            .resource()
            .object_meta()
            .uid
            .as_deref()
            .unwrap_or_default()
    }

    pub fn replay_topic(&self) -> Option<&ReplayTopic> {
        self.object.resource().replay_topic()
    }

    pub fn approval(&self) -> Option<Approval> {
        self.object.resource().approval()
    }

    /// Returns the fields that the queue names for its lists, or a warning.
    pub fn columns(&self) -> Result<Vec<Column>, String> {
        let lists = self
            .object
            .resource()
            .payload()
            .into_iter()
            .flat_map(|payload| &payload.columns);
        let columns = lists
            .map(|list| Column::parse_list(list))
            .collect::<Result<Vec<_>, _>>();
        Ok(columns
            .map_err(|error| {
                format!("The queue's spec.payload.columns is ignored until you correct it: {error}")
            })?
            .concat())
    }

    /// Says where this queue's schemas are configured. Only an inferred queue has no namespace.
    pub fn schema_advice(&self) -> String {
        if self.object.resource().queue_namespace().is_empty() {
            return "set schema.registry.url in --command-config".into();
        }
        let kind = self.id().kind;
        format!("set spec.payload in the {kind}, or check its topic and messageType")
    }

    pub fn links(&self) -> &[redrive_api::Link] {
        let payload = self.object.resource().payload();
        payload.map_or(&[], |payload| &payload.links)
    }

    pub fn has_masks(&self) -> bool {
        !self.object.resource().masks().is_empty()
    }

    pub fn reads(&self, topic: &str) -> bool {
        self.object
            .resource()
            .queue_status()
            .is_some_and(|status| status.sources.iter().any(|source| source.topic == topic))
    }

    pub fn replay_topics(&self) -> &[ReplayTopicStatus] {
        self.object
            .resource()
            .queue_status()
            .map_or(&[], |status| &status.replay_topics)
    }

    /// Returns the name as `-o name` prints it.
    pub fn qualified_name(&self) -> String {
        match &self.object {
            QueueObject::Share(queue) => qualified_name(&**queue),
            QueueObject::Consumer(queue) => qualified_name(&**queue),
        }
    }

    /// Returns the underlying object as `-o json` prints it.
    pub fn to_json(&self) -> Value {
        match &self.object {
            QueueObject::Share(queue) => object_json(&**queue),
            QueueObject::Consumer(queue) => object_json(&**queue),
        }
    }

    pub fn group_id(&self) -> &str {
        self.object.resource().group_id()
    }

    /// Returns the dead-letter topic, or `None` if the operator has never reached Kafka for this
    /// queue.
    pub fn topic(&self) -> Option<&str> {
        Some(&self.status()?.topic.as_ref()?.name)
    }

    pub fn kafka(&self) -> &Kafka {
        self.object.resource().kafka()
    }

    /// Whether the group is a share group, whoever writes its dead letters.
    pub fn has_share_group(&self) -> bool {
        !self.id().is_consumer_group() || self.status().is_some_and(|status| status.share_group)
    }

    pub fn broker(&self) -> Option<&BrokerStatus> {
        self.status()?.broker.as_ref()
    }

    /// Returns the settings that `create --like` copies.
    pub fn template(&self) -> Template {
        let (provisioner, payload) = match &self.object {
            QueueObject::Share(queue) => (queue.spec.topic.provisioner, &queue.spec.payload),
            QueueObject::Consumer(queue) => (Provisioner::default(), &queue.spec.payload),
        };
        // Another group's messages have other fields.
        let payload = payload.clone().map(|payload| PayloadSpec {
            columns: Vec::new(),
            ..payload
        });
        Template {
            kafka: self.kafka().clone(),
            provisioner,
            approval: self.approval(),
            payload: payload.filter(|payload| *payload != PayloadSpec::default()),
        }
    }

    pub(super) fn declared_topic(&self) -> Option<&str> {
        self.object.resource().declared_topic()
    }

    /// Whether the operator has finished setting the queue up, or cannot without help.
    pub fn has_settled(&self) -> bool {
        let is_true = |type_| {
            self.condition(type_)
                .is_some_and(|condition| condition.status == "True")
        };
        // A consumer group's queue has nothing to set up, so its first result stands.
        let is_observed =
            self.id().is_consumer_group() && self.condition(conditions::READY).is_some();
        is_observed || is_true(conditions::READY) || is_true(conditions::STALLED)
    }

    /// Returns `None` for a share group.
    pub fn format(&self) -> Option<DeadLetterFormat> {
        Some(self.object.resource().application()?.format)
    }

    /// Returns `None` for a share group.
    pub fn mapping(&self) -> Option<HeaderMapping> {
        Some(self.object.resource().application()?.mapping())
    }

    /// Returns how an application's dead letters relate to the originals, or `None` for a share
    /// group.
    pub fn copy_fidelity(&self) -> Option<CopyFidelity> {
        Some(self.mapping()?.copy)
    }

    /// Whether the dead letters describe their errors, but name no class.
    pub fn has_only_error_texts(&self) -> bool {
        self.object
            .resource()
            .application()
            .map(|spec| spec.mapping())
            .is_some_and(|mapping| {
                let envelope = mapping.envelope.unwrap_or_default();
                let has_class = envelope.error_class.is_some() || !mapping.error.class.is_empty();
                !has_class
                    && (envelope.error_message.is_some() || !mapping.error.message.is_empty())
            })
    }

    /// Whether the times of dead letters say when their messages were produced, instead of when
    /// they failed.
    pub fn has_original_timestamps(&self) -> bool {
        self.object
            .resource()
            .application()
            .is_some_and(|spec| spec.mapping().timestamp == DeadLetterTime::Original)
            || self
                .backlog()
                .is_some_and(|backlog| backlog.original_timestamps)
    }

    /// A dead letter that does not name its source has its own position in that place.
    pub fn is_unknown_source(&self, topic: &str) -> bool {
        self.id.is_consumer_group() && self.object.resource().declared_topic() == Some(topic)
    }

    /// Returns the spec that previews every open message, in steps that suit the queue.
    pub fn preview_spec(&self) -> DLQReplaySpec {
        let canary = self.object.resource().default_canary();
        DLQReplaySpec {
            canary,
            ..DLQReplaySpec::preview_of(self.id.dlq_ref.clone())
        }
    }

    pub fn failure_rate(&self) -> Option<&FailureRate> {
        self.backlog()?.failure_rate.as_deref()
    }

    /// Returns when more of the live traffic began to fail than usual.
    pub fn failing_since(&self) -> Option<Timestamp> {
        Some(self.failure_rate()?.raised_since.as_ref()?.0)
    }

    pub fn recording(&self) -> Option<&redrive_api::Recording> {
        self.status()?.recording.as_deref()
    }

    /// Returns the recent periods whose dead letters were lost or may have been.
    pub fn gaps(&self) -> &[redrive_api::Gap] {
        self.recording().map_or(&[], |recording| &recording.gaps)
    }

    pub fn backlog(&self) -> Option<&Backlog> {
        self.status()?.backlog.as_ref()
    }

    /// Makes addresses such as `dlq.orders-0@3` select offsets of this queue's dead-letter topic.
    pub fn resolve(&self, selection: Option<Selection>) -> Result<Option<Selection>, Failure> {
        let Some(mut selection) = selection else {
            return Ok(None);
        };
        if names_topics(&selection) {
            resolve_dead_letter_topic(&mut selection, self.known_topic()?);
        }
        Ok(Some(selection))
    }

    /// Like [`Self::topic`], for callers that must distinguish the dead-letter topic from a source
    /// topic.
    pub(super) fn known_topic(&self) -> Result<&str, Failure> {
        self.topic().ok_or_else(|| {
            Failure::new(format!(
                "{} has no dead-letter topic yet. Try again when it is ready.",
                self.name()
            ))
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
            Some(_) if conditions::is_usable(self.object.resource().conditions()) => None,
            Some(ready) => Some(&ready.message),
            None => Some("the operator has not reconciled it yet"),
        }
    }

    /// Whether the queue is Ready although its application has never created the topic.
    pub fn awaits_topic(&self) -> bool {
        self.condition(conditions::READY).is_some_and(|ready| {
            ready.status == "True" && ready.reason == DlqReason::TopicMissing.to_string()
        })
    }

    /// Fails if the topic does not exist yet, so that there is no message to read or send.
    pub fn ensure_topic(&self) -> Result<(), Failure> {
        let Some(ready) = self.condition(conditions::READY) else {
            return Ok(());
        };
        if !self.awaits_topic() {
            return Ok(());
        }
        let name = self.id.label();
        Err(Failure::new(match self.contradiction() {
            Some(verified) => format!(
                "The spec of {name} is wrong: {}.",
                sanitize(&verified.message)
            ),
            None => format!(
                "Nothing has failed in {name} so far: {}.",
                sanitize(&ready.message)
            ),
        }))
    }

    /// Returns `None` if automatic replay is off.
    pub fn auto_replay_policy(&self) -> Option<&AutoReplay> {
        self.policy.as_ref()
    }

    /// Returns `None` until the operator has seen the policy.
    pub fn auto_replay_status(&self) -> Option<&AutoReplayStatus> {
        self.policy
            .as_ref()
            .and(self.status()?.auto_replay.as_deref())
    }

    pub fn pause(&self) -> Option<&redrive_api::Pause> {
        self.status()?.pause.as_deref()
    }

    pub fn parked_count(&self) -> i64 {
        self.auto_replay_status().map_or(0, |status| status.parked)
    }

    /// Whether setting `copyRecords` would keep messages from getting lost.
    pub fn lacks_copy_records(&self) -> bool {
        matches!(&self.object, QueueObject::Share(queue) if !queue.copies_records())
    }

    pub fn owns(&self, replay: &DLQReplay) -> bool {
        replay.spec.dlq_ref == self.id.dlq_ref
            && replay.metadata.namespace.as_deref() == Some(self.namespace())
    }

    /// Returns this queue's started replays: first the active one, then those waiting for it, then
    /// the finished ones. Each of these groups keeps the order of `all`.
    pub fn replays<'r>(&self, all: &'r [DLQReplay]) -> Vec<&'r DLQReplay> {
        let is_started_here =
            |replay: &&DLQReplay| self.owns(replay) && replay.spec.action.handles_messages();
        let mut started: Vec<_> = all.iter().filter(is_started_here).collect();
        started.sort_by_key(|replay| {
            (
                status::is_finished(replay),
                status::reason(replay) == Some(Reason::WaitingForReplay),
            )
        });
        started
    }

    /// Returns the running replay, or else the most recent one. One that awaits approval goes
    /// before an automatic run.
    pub fn latest_replay<'r>(&self, all: &'r [DLQReplay]) -> Option<&'r DLQReplay> {
        let replays = self.replays(all);
        let first = replays.first()?;
        let request = replays.iter().find(|replay| {
            first.auto_replay_run().is_some() && status::awaited_approval(replay).is_some()
        });
        Some(request.unwrap_or(first))
    }

    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        conditions::find(self.object.resource().conditions(), type_)
    }

    fn status(&self) -> Option<&ShareGroupDLQStatus> {
        self.object.resource().queue_status()
    }
}

pub fn names_topics(selection: &Selection) -> bool {
    !selection.source_offsets.is_empty() || !selection.exclude_source_offsets.is_empty()
}
