//! Reads the state of a queue's replay topics.

use super::plan::Creation;
use crate::controllers::queue::common::observe::access::AccessCache;
use crate::kafka::admin::share_groups::Reader;
use crate::kafka::admin::{Admin, AdminError, BrokerError, ConfigNames, TopicLookup};
use crate::kafka::settings::Settings;
use crate::kafka::{TopicPartition, config};
use futures::future::try_join_all;
use redrive_core::queue::replayable::denied_operations;
use redrive_core::queue::routing::TopicTraits;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub struct ReplayTopicState {
    pub name: String,
    pub lookup: TopicLookup,
    pub traits: TopicTraits,
    /// The operations that a replay needs and that ACLs deny.
    pub denied: Vec<&'static str>,
    pub readers: Vec<Reader>,
    /// Whether a share group would start behind the replayed records in some partition.
    pub may_be_skipped: bool,
    /// The layouts of the replay topic's sources. They are read only if the topic is missing.
    pub sources: Vec<SourceLayout>,
    /// The result of this reconcile's attempt to create it.
    pub creation: Option<Creation>,
}

#[derive(Clone, Copy, Debug)]
pub struct SourceLayout {
    pub partitions: usize,
    pub replicas: usize,
    pub max_message_bytes: Option<i64>,
    /// In milliseconds, or -1 if the source keeps its records forever.
    pub retention: Option<i64>,
}

/// `sources` holds the source topics of each replay topic.
pub async fn observe(
    admin: &Admin,
    (cache, settings): (&AccessCache, &Settings),
    sources: BTreeMap<String, BTreeSet<String>>,
) -> Result<Vec<ReplayTopicState>, AdminError> {
    let mut topics = try_join_all(
        sources
            .iter()
            .map(|(name, sources)| describe(admin, name, sources)),
    )
    .await?;
    let existing = topics.iter().filter(|topic| topic.lookup.found().is_some());
    let existing: BTreeSet<_> = existing.map(|topic| topic.name.clone()).collect();
    if !existing.is_empty() {
        let readers = cache.readers(admin, settings, existing).await?;
        for topic in &mut topics {
            topic.readers = readers
                .iter()
                .filter(|reader| reader.topics.contains(&topic.name))
                .cloned()
                .collect();
        }
    }
    Ok(topics)
}

pub async fn lacks_start_offset(
    admin: &Admin,
    group: &str,
    lookup: &TopicLookup,
) -> Result<bool, AdminError> {
    // A topic that is about to be created has none.
    let Some(topic) = lookup.found() else {
        return Ok(*lookup == TopicLookup::Missing);
    };
    let partitions: BTreeSet<_> = topic
        .partitions
        .iter()
        .map(|partition| TopicPartition::new(&topic.name, partition.id))
        .collect();
    let offsets = admin.share_group_offsets(group, Some(&partitions)).await?;
    Ok(offsets
        .values()
        .filter(|offset| offset.start.is_some())
        .count()
        < partitions.len())
}

async fn describe(
    admin: &Admin,
    name: &str,
    sources: &BTreeSet<String>,
) -> Result<ReplayTopicState, AdminError> {
    let lookup = admin.topic(name).await?;
    let mut state = ReplayTopicState {
        name: name.into(),
        traits: TopicTraits::default(),
        denied: denied_operations(&lookup, false),
        lookup,
        readers: Vec::new(),
        may_be_skipped: false,
        sources: Vec::new(),
        creation: None,
    };
    if state.lookup.found().is_some() {
        let configs = admin
            .topic_config(
                name,
                ConfigNames::only([config::DLQ_ENABLED, config::CLEANUP]),
            )
            .await?;
        state.denied = denied_operations(
            &state.lookup,
            configs.as_ref().is_err_and(BrokerError::is_not_authorized),
        );
        if let Ok(configs) = configs {
            state.traits.accepts_dead_letters = configs.is_true(config::DLQ_ENABLED);
            state.traits.is_compacted =
                configs.value(config::CLEANUP).is_some_and(config::compacts);
        }
    } else if state.lookup == TopicLookup::Missing {
        let layouts = try_join_all(sources.iter().map(|source| layout(admin, source))).await?;
        state.sources = layouts.into_iter().flatten().collect();
    }
    Ok(state)
}

async fn layout(admin: &Admin, source: &str) -> Result<Option<SourceLayout>, AdminError> {
    let (lookup, configs) = tokio::try_join!(
        admin.topic(source),
        admin.topic_config(
            source,
            ConfigNames::only([config::MAX_MESSAGE, config::RETENTION])
        )
    )?;
    let number = |name| configs.as_ref().ok()?.number(name);
    Ok(lookup.found().map(|topic| SourceLayout {
        partitions: topic.partitions.len(),
        replicas: topic.replicas().unwrap_or(1),
        max_message_bytes: number(config::MAX_MESSAGE),
        retention: number(config::RETENTION),
    }))
}
