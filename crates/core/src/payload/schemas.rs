//! Loads the schemas that decoding needs, from a schema registry or from ConfigMaps.
//! `queue.payloads` is the entry point.

mod cache;
mod config_map;
mod error;
mod health;
mod metrics;
mod registry;
mod store;

pub use error::{PayloadError, RegistryError};
pub use health::SchemaHealth;
pub use metrics::RegistryMetrics;
pub use registry::SubjectFit;
pub use store::SchemaStore;

use self::cache::Lookup;
use self::registry::RegistryClient;
use crate::api::{self, PayloadSpec, QueueResource, RecordPart};
use crate::kafka::record::{Headers, Record};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use redrive_payload::{Decoder, IdType, Part, Schema, SchemaError, SchemaId, Schemas, Settings};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::Instant;

const MAX_CONCURRENT_LOOKUPS: usize = 8;
/// The timeout for all lookups of one batch. It is below a query's timeout, so that the query can
/// report the cause.
const BATCH_TIMEOUT: Duration = Duration::from_secs(15);
/// The estimated memory that the schemas of one batch may take.
const MAX_BATCH_BYTES: usize = 64 << 20;

/// The parts of a record that name its schemas. Set the key or the value to `None` if it will not
/// be decoded.
#[derive(Clone, Copy)]
pub struct RecordRef<'a> {
    /// The topic that the producer wrote the record to, also for a payload that is embedded in a
    /// dead letter.
    pub topic: &'a str,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a Headers,
}

impl<'a> RecordRef<'a> {
    pub fn new(topic: &'a str, record: &'a Record) -> Self {
        Self {
            topic,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &record.headers,
        }
    }

    fn part(&self, part: Part) -> Option<&'a [u8]> {
        match part {
            Part::Key => self.key,
            Part::Value => self.value,
        }
    }
}

/// Registry schemas by the topic that uses them, each with a part that it was first seen on.
#[derive(Clone, Debug, Default)]
pub struct NeededSchemas(BTreeMap<String, BTreeMap<SchemaId, Part>>);

impl NeededSchemas {
    pub fn insert(&mut self, topic: &str, part: Part, id: SchemaId) {
        if !self.contains(topic, id) {
            self.0.entry(topic.into()).or_default().insert(id, part);
        }
    }

    pub fn contains(&self, topic: &str, id: SchemaId) -> bool {
        self.0.get(topic).is_some_and(|ids| ids.contains_key(&id))
    }

    pub fn add(&mut self, other: &Self) {
        other
            .iter()
            .for_each(|(topic, part, id)| self.insert(topic, part, id));
    }

    pub fn count(&self) -> usize {
        self.0.values().map(BTreeMap::len).sum()
    }

    fn iter(&self) -> impl Iterator<Item = (&str, Part, SchemaId)> {
        self.0
            .iter()
            .flat_map(|(topic, ids)| ids.iter().map(|(id, part)| (topic.as_str(), *part, *id)))
    }
}

/// Loads one queue's schemas. It is cheap to clone, and does no I/O until it is asked for a
/// decoder. The default is the handle of a queue without `spec.payload`.
#[derive(Clone, Default)]
pub struct Payloads(Option<Arc<Loader>>);

impl Payloads {
    pub fn new(store: &SchemaStore, dlq: &dyn QueueResource) -> Self {
        Self(dlq.payload().map(|spec| {
            Arc::new(Loader {
                store: store.clone(),
                namespace: dlq.queue_namespace().into(),
                kafka: dlq.kafka().clone(),
                registry: OnceCell::new(),
                local: vec![OnceCell::new(); spec.schemas.len()],
                spec: spec.clone(),
            })
        }))
    }

    /// Returns a decoder for these records, for anything that selects by payload. It fails if a
    /// schema could not be loaded, because an outage must not change what is selected. An ID that
    /// the registry does not have is not a failure.
    pub fn decoder<'a>(
        &self,
        records: impl IntoIterator<Item = RecordRef<'a>>,
    ) -> BoxFuture<'a, Result<Decoder, PayloadError>> {
        self.load(records)
            .map(|(decoder, failure)| failure.map_or(Ok(decoder), Err))
            .boxed()
    }

    /// Like [`Self::decoder`], for a scan that does not keep its records: loads the registry
    /// schemas with these IDs, and the local schemas for these parts of these topics.
    pub async fn decoder_with(
        &self,
        topics: &BTreeSet<String>,
        parts: &[Part],
        ids: NeededSchemas,
    ) -> Result<Decoder, PayloadError> {
        let Some(loader) = &self.0 else {
            return Ok(Decoder::default());
        };
        let mut schemas = Schemas::default();
        let is_used = |topic: &str, part| topics.contains(topic) && parts.contains(&part);
        let local_failure = loader.add_local(&is_used, &mut schemas).boxed().await;
        let failure = local_failure.or(loader.add_registered(ids, &mut schemas).boxed().await);
        failure.map_or_else(|| Ok(Decoder::new(loader.settings(), schemas)), Err)
    }

    /// Whether records of `source` can be deserialized under the subjects of `target`.
    pub async fn subject_fit(
        &self,
        source: &str,
        target: &str,
    ) -> Result<SubjectFit, PayloadError> {
        let Some(registry) = self.registry().await? else {
            return Ok(SubjectFit::NoRegistry);
        };
        registry
            .subject_fit(source, target, Instant::now() + BATCH_TIMEOUT)
            .await
    }

    /// Returns those of the schemas that encrypt data. Without a registry, none is known to.
    pub async fn encrypting(
        &self,
        subject: &str,
        ids: Vec<SchemaId>,
    ) -> Result<Vec<SchemaId>, PayloadError> {
        let Some(registry) = self.registry().await? else {
            return Ok(Vec::new());
        };
        let deadline = Instant::now() + BATCH_TIMEOUT;
        let check = |id| async move {
            let encrypts = registry.encrypts(id, subject, deadline).await?;
            Ok::<_, PayloadError>(encrypts.then_some(id))
        };
        let checks = stream::iter(ids)
            .map(check)
            .buffered(MAX_CONCURRENT_LOOKUPS);
        let found: Vec<_> = checks.try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    pub fn has_registry(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|loader| loader.spec.schema_registry.is_some())
    }

    async fn registry(&self) -> Result<Option<&RegistryClient>, PayloadError> {
        let Some(loader) = &self.0 else {
            return Ok(None);
        };
        let Some(spec) = &loader.spec.schema_registry else {
            return Ok(None);
        };
        let connect = || {
            loader
                .store
                .registry(&loader.namespace, &loader.kafka, spec)
        };
        Ok(Some(loader.registry.get_or_try_init(connect).await?))
    }

    /// Returns a decoder with the schemas that could be loaded, and the first failure.
    pub fn load<'a>(
        &self,
        records: impl IntoIterator<Item = RecordRef<'a>>,
    ) -> BoxFuture<'a, (Decoder, Option<PayloadError>)> {
        let Some(loader) = self.0.clone() else {
            return std::future::ready((Decoder::default(), None)).boxed();
        };
        let records: Vec<_> = records.into_iter().collect();
        async move { loader.load(&records).await }.boxed()
    }
}

/// Reads each Secret and ConfigMap only once, so that all batches of a scan are decoded alike.
struct Loader {
    store: SchemaStore,
    namespace: String,
    kafka: api::Kafka,
    spec: PayloadSpec,
    registry: OnceCell<Arc<RegistryClient>>,
    /// One for each of `spec.schemas`.
    local: Vec<OnceCell<Schema>>,
}

impl Loader {
    /// Returns a decoder with all the schemas that could be loaded, and the first failure.
    async fn load(&self, records: &[RecordRef<'_>]) -> (Decoder, Option<PayloadError>) {
        let mut schemas = Schemas::default();
        let is_used = |topic: &str, part| {
            records
                .iter()
                .any(|record| record.topic == topic && record.part(part).is_some())
        };
        let local_failure = self.add_local(&is_used, &mut schemas).await;
        let settings = self.settings();
        let ids = needed_ids(&Decoder::new(settings, schemas.clone()), records);
        let registry_failure = self.add_registered(ids, &mut schemas).await;
        (
            Decoder::new(settings, schemas),
            local_failure.or(registry_failure),
        )
    }

    fn settings(&self) -> Settings {
        Settings {
            registry: self.spec.schema_registry.as_ref().map(id_type),
        }
    }

    async fn add_local(
        &self,
        is_used: &(dyn Fn(&str, Part) -> bool + Sync),
        schemas: &mut Schemas,
    ) -> Option<PayloadError> {
        let mut failure = None;
        for (spec, cell) in self.spec.schemas.iter().zip(&self.local) {
            let part = match spec.part {
                RecordPart::Key => Part::Key,
                RecordPart::Value => Part::Value,
            };
            if !is_used(&spec.topic, part) {
                continue;
            }
            match cell
                .get_or_try_init(|| self.store.local_schema(&self.namespace, spec))
                .await
            {
                Ok(schema) => schemas.insert_local(&spec.topic, part, schema.clone()),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        failure
    }

    async fn add_registered(
        &self,
        ids: NeededSchemas,
        schemas: &mut Schemas,
    ) -> Option<PayloadError> {
        let spec = self.spec.schema_registry.as_ref()?;
        if ids.count() == 0 {
            return None;
        }
        let registry = &self
            .registry
            .get_or_try_init(|| self.store.registry(&self.namespace, &self.kafka, spec))
            .await;
        let deadline = Instant::now() + BATCH_TIMEOUT;
        let ids: Vec<_> = ids
            .iter()
            .map(|(topic, part, id)| (topic.to_owned(), part, id))
            .collect();
        let look_up = |(topic, part, id): (String, Part, SchemaId)| async move {
            let subject = format!(
                "{topic}-{}",
                if part == Part::Key { "key" } else { "value" }
            );
            match registry {
                Ok(registry) => (
                    topic,
                    id,
                    self.store
                        .registered_schema(registry, id, &subject, deadline)
                        .await,
                ),
                Err(error) => (topic, id, Err(error.clone())),
            }
        };
        let mut lookups = stream::iter(ids)
            .map(look_up)
            .buffer_unordered(MAX_CONCURRENT_LOOKUPS);
        let mut failure = None;
        let mut total_bytes = 0;
        while let Some((topic, id, lookup)) = lookups.next().await {
            let schemas = schemas.of_topic(&topic);
            total_bytes += lookup.as_ref().map_or(0, Lookup::size);
            if total_bytes > MAX_BATCH_BYTES {
                return Some(PayloadError::TooManySchemas);
            }
            match lookup {
                Ok(Lookup::Found { schema, .. }) => schemas.insert(id, Ok(schema)),
                Ok(Lookup::Invalid(error)) => schemas.insert(id, Err(error)),
                Ok(Lookup::Missing) => schemas.insert_missing(id),
                Err(error) => {
                    schemas.insert(id, Err(SchemaError::new(error.cause())));
                    failure = failure.or(Some(error));
                }
            }
        }
        failure
    }
}

fn id_type(registry: &api::SchemaRegistry) -> IdType {
    match registry.id_type {
        _ if api::SchemaRegistry::glue_region(&registry.url).is_some() => IdType::Glue,
        api::IdType::Auto => IdType::Confluent,
        api::IdType::ContentId => IdType::ContentId,
        api::IdType::GlobalId => IdType::GlobalId,
    }
}

fn needed_ids(decoder: &Decoder, records: &[RecordRef<'_>]) -> NeededSchemas {
    let mut ids = NeededSchemas::default();
    let mut headers = Vec::new();
    for record in records {
        headers.clear();
        headers.extend(
            record
                .headers
                .iter()
                .map(|header| (header.key, header.value)),
        );
        for part in [Part::Key, Part::Value] {
            if let Some(id) = record
                .part(part)
                .and_then(|bytes| decoder.needed_schema(record.topic, part, bytes, &headers))
            {
                ids.insert(record.topic, part, id);
            }
        }
    }
    ids
}
