//! The dead-letter queue that replays and queries work on, whichever resource declared it.
//!
//! A ShareGroupDLQ for the group `orders` and a ConsumerGroupDLQ for `billing` both become a
//! [`Queue`]: a connection, a group, a dead-letter topic and a format.

pub mod adoption;
pub mod corrections;
pub mod directory;
pub mod group_topics;
pub mod handle;
pub mod internal_topics;
pub mod loss;
pub mod lost_entries;
pub mod mask_checks;
pub mod observations;
pub mod pool;
pub mod positions;
pub mod protections;
pub mod readers;
pub mod related;
pub mod replayable;
pub mod returns;
pub mod routing;
pub mod sampler;
pub mod samples;
pub mod scope;
pub mod settlement;
pub mod sources;
pub mod stream;
pub mod timestamps;
pub mod topics;

use self::handle::{Connector, QueueHandle, Services, SharedKafkaSpec};
use self::related::Listing;
use self::settlement::SettlementRule;
use crate::api::{
    ACCEPT_LEDGER, Approval, AutoReplay, AutoReplaySelection, AutoReplayStatus,
    ConsumerGroupDLQSpec, DeploymentTool, QueueResource, ReplayTopic, SourceStatus,
};
use crate::format::Format;
use crate::kafka::admin::Admin;
use crate::kafka::admin::AdminError;
use crate::kafka::settings::Settings;
use crate::kafka::{TopicId, parse_topic_id};
use crate::ledger::{Completeness, Ledger, LedgerError, LedgerSnapshot};
use crate::memory::ClusterMemory;
use crate::payload::schemas::Payloads;
use crate::time::Millis;
use redrive_payload::Masks;
use std::sync::Arc;
use std::time::Duration;

/// A queue resolved to a Kafka connection, a topic and a group.
#[derive(Clone)]
pub struct Queue {
    pub admin: Admin,
    pub settings: Settings,
    pub connector: Connector,
    pub payloads: Payloads,
    pub masks: Masks,
    pub approval: Option<Approval>,
    /// Empty if the topic is missing and its name is unknown.
    pub dead_letter_topic: String,
    pub group: String,
    pub format: Format,
    pub finds_originals: bool,
    pub is_format_pending: bool,
    pub settlement: SettlementRule,
    /// If it is not empty, the only topics that dead letters may point to.
    pub declared_sources: Vec<String>,
    pub replay_topic: Option<ReplayTopic>,
    /// The Kafka cluster ID, or empty if it is not known yet.
    pub cluster_id: String,
    /// The recorded IDs of the topics that the group reads.
    pub sources: Vec<SourceStatus>,
    /// When this process last saw those IDs in Kafka.
    pub sources_checked_at: Option<Millis>,
    /// When the queue was created.
    pub declared_at: Option<Millis>,
    /// The tool that applies the queue's manifest, if any.
    pub tool: Option<DeploymentTool>,
    pub auto_replay: Option<Arc<AutoReplay>>,
    pub auto_replay_status: Option<Arc<AutoReplayStatus>>,
    /// The percentage of the live traffic that usually fails, if that is known.
    pub usual_percent: Option<f64>,
    /// The ledger's topic ID when it was last seen.
    pub recorded_ledger_id: Option<String>,
    /// The topic ID of a ledger that a user has accepted despite lost entries.
    pub accepted_ledger_id: Option<String>,
    /// Whether a DLQReplay reports sent or dismissed messages, so that an empty ledger means data
    /// loss. Only the replay controller knows this.
    pub expects_ledger_entries: bool,
    /// The pause in effect. The status may trail it, so only the replay controller sets this too.
    pub pause: Option<Arc<crate::api::Pause>>,
}

impl Queue {
    /// Resolves a queue of either kind, given the connection settings for its `spec.kafka`. Returns
    /// `None` if it has no status yet.
    pub fn resolve(
        dlq: &dyn QueueResource,
        dead_letter_topic: String,
        settings: Settings,
        services: Services,
    ) -> Option<Self> {
        let status = dlq.queue_status()?;
        let application = dlq.application();
        let broker = status.broker.as_ref();
        let queue = Self {
            sources_checked_at: services.observations.last_unchanged_at(dlq),
            declared_at: dlq
                .object_meta()
                .creation_timestamp
                .as_ref()
                .map(|time| time.0.as_millisecond()),
            tool: DeploymentTool::of(dlq.object_meta()),
            admin: services.clusters.admin(&settings),
            settings,
            payloads: Payloads::new(&services.schemas, dlq),
            masks: crate::payload::masks::compile(dlq),
            approval: dlq.approval(),
            connector: Connector {
                services: Arc::new(services),
                namespace: dlq.queue_namespace().into(),
                spec: SharedKafkaSpec::new(dlq.kafka().clone()),
            },
            dead_letter_topic,
            group: dlq.group_id().into(),
            format: application.map(Format::of_application).unwrap_or_default(),
            finds_originals: application.is_some_and(|spec| spec.find_originals),
            is_format_pending: dlq.is_format_pending(),
            settlement: application
                .map(|spec| SettlementRule::of_reader(spec, status))
                .unwrap_or_default(),
            declared_sources: application.map(declared_sources).unwrap_or_default(),
            replay_topic: dlq.replay_topic().cloned(),
            cluster_id: broker
                .and_then(|broker| broker.cluster_id.clone())
                .unwrap_or_default(),
            sources: status.sources.clone(),
            auto_replay: dlq.auto_replay().map(|policy| policy.into_owned().into()),
            usual_percent: status
                .backlog
                .as_ref()
                .and_then(|backlog| backlog.failure_rate.as_ref()?.usual_percent),
            auto_replay_status: status.auto_replay.clone().map(Arc::from),
            recorded_ledger_id: broker.and_then(|broker| broker.ledger_topic_id.clone()),
            accepted_ledger_id: dlq.annotation(ACCEPT_LEDGER).map(str::to_owned),
            expects_ledger_entries: false,
            pause: None,
        };
        Some(queue.with_latest_samples())
    }

    /// Makes the format hold each dead letter to what the last check of positions has found.
    pub fn with_latest_samples(mut self) -> Self {
        if let Some(check) = self.services().positions.last(&self) {
            self.format = self.format.with_likeness(&check.report.likeness);
        }
        self
    }

    /// Returns the queue as a user sees it who may see everything.
    pub fn unmasked(&self) -> Self {
        Self {
            masks: Masks::default(),
            format: self.format.unmasked(),
            ..self.clone()
        }
    }

    pub fn auto_replay_selection(&self) -> Option<AutoReplaySelection> {
        self.auto_replay
            .as_ref()
            .map(|policy| policy.selection.clone())
    }

    pub fn is_replay_topic(&self, topic: &str) -> bool {
        self.replay_topic
            .as_ref()
            .is_some_and(|replay_topic| replay_topic.matches(topic))
    }

    pub fn retries_unconfirmed(&self) -> bool {
        self.auto_replay
            .as_ref()
            .is_some_and(|policy| policy.retry_unconfirmed)
    }

    /// Lists the topics that existed `max_age` ago.
    pub async fn listing(&self, max_age: Duration) -> Result<Arc<Listing>, AdminError> {
        let topics = &self.services().topics;
        topics.listing(&self.settings, &self.admin, max_age).await
    }

    pub fn services(&self) -> &Services {
        &self.connector.services
    }

    /// Reads the ledger to its current end.
    pub async fn read_ledger(
        &self,
        ledger: Option<&Ledger>,
    ) -> Result<LedgerSnapshot, LedgerError> {
        let Some(ledger) = ledger else {
            return Ok(LedgerSnapshot::default());
        };
        self.services()
            .ledgers
            .follower(&self.settings, &self.admin)
            .read(ledger)
            .await
    }

    /// Like [`Self::read_ledger`], but the result is provisional if a transaction stays open.
    pub async fn read_ledger_promptly(
        &self,
        ledger: Option<&Ledger>,
    ) -> Result<LedgerSnapshot, LedgerError> {
        /// A running replay always has a transaction open, each for less than this.
        const WAIT: Duration = Duration::from_secs(2);
        let Some(ledger) = ledger else {
            return Ok(LedgerSnapshot::default());
        };
        self.services()
            .ledgers
            .follower(&self.settings, &self.admin)
            .read_within(ledger, WAIT)
            .await
    }

    pub fn memory(&self) -> ClusterMemory {
        self.services().memory.of_cluster(&self.cluster_id)
    }

    /// Whether the queue has recorded a ledger other than the `current` one.
    pub fn has_lost_ledger(&self, current: Option<&Ledger>) -> bool {
        let recorded = self.recorded_ledger_id.as_deref().and_then(parse_topic_id);
        recorded.is_some() && recorded != current.map(|ledger| ledger.id)
    }

    /// Whether the ledger has lost entries, and no user has accepted that yet. See
    /// [`lost_entries`].
    pub fn has_lost_entries(&self, ledger: &LedgerSnapshot, dlq_id: TopicId) -> bool {
        let annotation = self.accepted_ledger_id.as_deref();
        ledger.has_unrecorded_loss(dlq_id)
            || ledger
                .required_acceptance(dlq_id)
                .is_some_and(|required| !lost_entries::accepts(annotation, &required))
    }

    /// Returns the ledger, and creates it if the queue never had one. Returns `None` after a loss,
    /// which an entry could hide.
    pub async fn intact_ledger(&self) -> Result<Option<Ledger>, LedgerError> {
        let spec = &self.services().ledger;
        let ledger = match &self.recorded_ledger_id {
            Some(id) => Ledger::find(&self.admin, &spec.topic)
                .await?
                .filter(|ledger| parse_topic_id(id) == Some(ledger.id)),
            None => Some(Ledger::ensure(&self.admin, spec).await?),
        };
        match ledger {
            Some(ledger)
                if self.expects_ledger_entries
                    && ledger.completeness(&self.admin).await? == Completeness::Empty =>
            {
                Ok(None)
            }
            ledger => Ok(ledger),
        }
    }

    /// Binds the queue to a ledger and to one incarnation of its dead-letter topic.
    pub fn bind(&self, ledger: Ledger, dead_letter_topic: TopicId) -> QueueHandle {
        QueueHandle {
            admin: self.admin.clone(),
            settings: self.settings.clone(),
            connector: self.connector.clone(),
            payloads: self.payloads.clone(),
            ledger,
            dead_letter_topic_id: dead_letter_topic,
        }
    }
}

/// Messages also fail in the replay topics of the declared sources.
fn declared_sources(spec: &ConsumerGroupDLQSpec) -> Vec<String> {
    let mut topics = spec.source_topics.clone();
    if let Some(replay_topic) = &spec.replay_topic {
        topics.extend(
            spec.source_topics
                .iter()
                .map(|source| replay_topic.for_source(source)),
        );
    }
    topics
}
