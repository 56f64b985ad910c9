//! Answers the plugin's questions in its own process, straight from Kafka. It does what the operator
//! does for a query, but only reads, and knows only the current state of Kafka.
//!
//! - `config` turns a `client.properties` into connection settings.
//! - `connection` checks that every broker can be reached.
//! - `observe` gives a queue's manifest the status that its queries start from.
//! - `verify` checks a manifest against Kafka, and `setup` whether a ShareGroupDLQ would be Ready.
//!
//! Each error is a message for the user, with the cause and the remedy. The methods return boxed
//! futures, so that the core's code is compiled here, and not after this crate in the binary.

mod config;
mod connection;
mod declared;
mod observe;
mod setup;
mod verify;

use self::config::ClientConfig;
use self::declared::{Declared, Manifest};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use redrive_api::dlq_query::{
    DLQQuerySpec, DLQQueryStatus, DiscoverAnswer, DiscoverQuestion, Recipient,
};
use redrive_api::{Condition, DlqRef, PayloadSpec};
use redrive_core::backlog::{Backlogs, LastCount};
use redrive_core::memory::MemoryBudget;
use redrive_core::payload::edit::EditKey;
use redrive_core::payload::schemas::{PayloadError, SchemaStore};
use redrive_core::query::{self, Page, QueryCache, QueryError, discover};
use redrive_core::queue::Queue;
use redrive_core::queue::handle::Services;
use redrive_core::queue::loss::BrokerSettings;
use redrive_core::queue::observations::Observations;
use redrive_core::resolver::ResolveError;
use redrive_kafka::TopicId;
use redrive_kafka::admin::{Admin, Cluster};
use redrive_kafka::settings::Settings;
use redrive_kafka::share_groups::GroupKind;
use redrive_ledger::{DEFAULT_TOPIC, Ledger, LedgerError, LedgerSnapshot, LedgerSpec};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;

/// A command is short, so what it has read once stays valid.
const MAX_AGE: Duration = Duration::from_hours(1);
const MEMORY_LIMIT: usize = 256 << 20;
const DEFAULT_PREFIX: &str = "dlq.";

pub struct Direct {
    settings: Settings,
    admin: Admin,
    cluster_id: String,
    /// Read for the first ShareGroupDLQ that is checked.
    cluster: OnceCell<(Cluster, BTreeMap<i32, BrokerSettings>)>,
    groups: Arc<BTreeMap<String, GroupKind>>,
    /// The name that the ledger has or would have.
    ledger_topic: String,
    /// Looking up a group makes Kafka create its topic for offsets, if that is missing.
    has_offsets_topic: bool,
    /// Has the registry of the client's configuration, for every queue.
    payload: Option<PayloadSpec>,
    services: Services,
    backlogs: Backlogs,
    declared: Arc<Declared>,
    observed: Mutex<Vec<Arc<ObservedQueue>>>,
    caveat: Option<String>,
}

struct ObservedQueue {
    reference: DlqRef,
    queue: Queue,
    last_count: LastCount,
    cache: QueryCache,
}

impl Direct {
    /// `servers` overrides those of the file.
    pub fn connect<'a>(
        servers: Option<&'a str>,
        file: Option<&'a Path>,
        ledger: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Self, String>> {
        Box::pin(async move {
            let config = ClientConfig::load(servers, file)?;
            let ledger = ledger.unwrap_or(DEFAULT_TOPIC);
            let mut direct = Self::open(config, ledger).await?;
            direct.use_ledger(ledger).await?;
            Ok(direct)
        })
    }

    async fn open(mut config: ClientConfig, ledger_topic: &str) -> Result<Self, String> {
        let cluster_id;
        (config.kafka, cluster_id) = connection::first_to_respond(&config.kafka).await?;
        let (settings, payload) = (config.kafka.clone(), config.payload());
        let (resolver, declared) = (Arc::new(config), Arc::new(Declared::default()));
        let services = Services {
            resolver: resolver.clone(),
            ledger: LedgerSpec::none(),
            clusters: Default::default(),
            ledgers: Default::default(),
            memory: MemoryBudget::new(MEMORY_LIMIT, Default::default()),
            directory: declared.clone(),
            observations: Observations::new(MAX_AGE),
            positions: Default::default(),
            schemas: SchemaStore::new(resolver, Default::default()),
            topics: Default::default(),
        };

        let admin = services.clusters.admin(&settings);
        let (groups, offsets_topic, _) = tokio::try_join!(
            admin.groups(),
            admin.topic("__consumer_offsets"),
            services.topics.listing(&settings, &admin, MAX_AGE)
        )
        .map_err(cannot_read)?;
        Ok(Self {
            cluster_id,
            cluster: OnceCell::new(),
            has_offsets_topic: !groups.is_empty() || offsets_topic.found().is_some(),
            groups: Arc::new(groups.into_iter().map(|it| (it.id, it.kind)).collect()),
            ledger_topic: ledger_topic.into(),
            backlogs: Backlogs::new(&services.ledger.topic),
            settings,
            admin,
            payload,
            services,
            declared,
            observed: Mutex::default(),
            caveat: None,
        })
    }

    /// Without a readable ledger, every message counts as open.
    async fn use_ledger(&mut self, topic: &str) -> Result<(), String> {
        let obstacle = match self.read_ledger(topic).await {
            Ok(true) => return Ok(()),
            Ok(false) => "no operator has recorded any",
            Err(error) if error.is_denied() => "this Kafka user may not read an operator's records",
            Err(error) => return Err(cannot_read(error)),
        };
        self.caveat = Some(format!(
            "Messages that were already handled are counted too, because {obstacle} in {topic}."
        ));
        Ok(())
    }

    /// Returns whether the topic has any entry of a ledger.
    async fn read_ledger(&mut self, topic: &str) -> Result<bool, LedgerError> {
        let Some(snapshot) = self.ledger_snapshot().await? else {
            return Ok(false);
        };
        self.services.ledger.topic = topic.into();
        self.backlogs = Backlogs::new(topic);
        Ok(!snapshot.dead_letter_topics().is_empty())
    }

    async fn ledger_snapshot(&self) -> Result<Option<LedgerSnapshot>, LedgerError> {
        /// A running replay keeps a transaction open, which queries cope with.
        const WAIT: Duration = Duration::from_millis(200);
        let Some(ledger) = Ledger::find(&self.admin, &self.ledger_topic).await? else {
            return Ok(None);
        };
        let follower = self.services.ledgers.follower(&self.settings, &self.admin);
        Ok(Some(follower.read_within(&ledger, WAIT).await?))
    }

    /// Whether an operator has created the topic. `None` if ACLs hide the ledger.
    async fn has_created(&self, topic: TopicId) -> Result<Option<bool>, String> {
        let snapshot = match self.ledger_snapshot().await {
            Err(error) if error.is_denied() => return Ok(None),
            snapshot => snapshot.map_err(cannot_read)?,
        };
        let owned = snapshot.as_ref().and_then(|it| it.summary().owned(topic));
        Ok(Some(owned.is_some_and(|owned| !owned.adopted)))
    }

    /// Returns what every count leaves out, if anything.
    pub fn caveat(&self) -> Option<&str> {
        self.caveat.as_deref()
    }

    /// Fails if a broker cannot be reached.
    pub fn check_connection(&self) -> BoxFuture<'_, Result<(), String>> {
        connection::check(&self.settings).boxed()
    }

    /// Returns one page of groups, and how many follow it.
    pub fn discover(
        &self,
        question: DiscoverQuestion,
    ) -> BoxFuture<'_, Result<(DiscoverAnswer, usize), String>> {
        self.while_connected(async move {
            if !self.has_offsets_topic {
                return Err(
                    "Kafka lists no groups. Either no consumer has run on this cluster, \
                            or this Kafka user needs Describe on them."
                        .into(),
                );
            }
            let (admin, settings, topics) = (&self.admin, &self.settings, &self.services.topics);
            let page = discover::page(admin, settings, topics, DEFAULT_PREFIX, &question);
            page.await.map_err(cannot_read)
        })
    }

    /// Makes a queue known to the others of its group or topic. A KafkaTopic may be declared too.
    pub fn declare(&self, manifest: &Value) -> Result<(), String> {
        if manifest["kind"] == "KafkaTopic" {
            self.declared.add_kafka_topic(manifest);
            return Ok(());
        }
        self.declared
            .add(Manifest::parse(manifest.clone())?.resource());
        Ok(())
    }

    /// Returns the queue with a status, and lets queries name it. The status lacks the open count
    /// if that takes longer than `count_for`.
    pub fn observe(
        &self,
        manifest: Value,
        count_for: Duration,
    ) -> BoxFuture<'_, Result<Value, String>> {
        self.while_connected(async move {
            let mut manifest = Manifest::parse(manifest)?;
            manifest.set_payload(self.payload.clone());
            let survey = observe::observe(self, &mut manifest).await?;
            let queue = survey.into_readable_queue()?;
            observe::add_count(self, &queue, &mut manifest, count_for).await;

            self.observed.lock().push(Arc::new(ObservedQueue {
                reference: manifest.resource().dlq_ref(),
                queue,
                last_count: LastCount::of(manifest.resource()),
                cache: QueryCache::default(),
            }));
            Ok(manifest.to_json())
        })
    }

    /// Returns the condition `Verified` that the operator would give the queue. It is False too if
    /// the queue would not be Ready.
    pub fn verify(&self, manifest: Value) -> BoxFuture<'_, Result<Condition, String>> {
        self.while_connected(async move { verify::verify(self, Manifest::parse(manifest)?).await })
    }

    pub fn answer(&self, query: DLQQuerySpec) -> BoxFuture<'_, DLQQueryStatus> {
        let name = query.dlq_ref.name.clone();
        let read = async move { Ok(self.read(&query).await.map_err(with_own_remedy)) };
        let read = self.while_connected(read);
        let lost = |cause| Err(QueryError::QueueNotReady { name, cause });
        Box::pin(async { query::status::finished(read.await.unwrap_or_else(lost)) })
    }

    async fn read(&self, spec: &DLQQuerySpec) -> Result<Page, QueryError> {
        let is_named = |it: &&Arc<ObservedQueue>| it.reference == spec.dlq_ref;
        let observed = self.observed.lock().iter().rfind(is_named).cloned();
        let observed = observed.ok_or_else(|| QueryError::QueueNotFound {
            kind: spec.dlq_ref.kind,
            namespace: String::new(),
            name: spec.dlq_ref.name.clone(),
        })?;
        let recipient = spec.answer_to.as_deref().map(Recipient::new).transpose()?;
        query::answer(
            spec,
            recipient.as_ref(),
            &observed.queue,
            &self.backlogs,
            &observed.last_count,
            &observed.cache,
            &EditKey::default(),
        )
        .await
    }

    /// Readers retry forever, which suits an operator. A person needs to hear that Kafka is gone.
    fn while_connected<'a, T: Send + 'a>(
        &'a self,
        work: impl Future<Output = Result<T, String>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, String>> {
        let (work, lost) = (work.boxed(), connection::until_lost(&self.settings).boxed());
        Box::pin(async {
            tokio::select! {
                result = work => result,
                cause = lost => Err(cause),
            }
        })
    }
}

/// The core's remedy for a registry names the fields of a queue.
fn with_own_remedy(error: QueryError) -> QueryError {
    match error {
        QueryError::SchemasUnavailable(error @ PayloadError::Registry { .. }) => {
            let message = format!(
                "{}. Check schema.registry.url, its login and its CA in --command-config",
                error.cause()
            );
            QueryError::SchemasUnavailable(ResolveError::Invalid(message).into())
        }
        other => other,
    }
}

fn cannot_read(error: impl std::fmt::Display) -> String {
    format!("Could not read from Kafka: {error}.")
}
