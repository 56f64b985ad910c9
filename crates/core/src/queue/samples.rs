//! Checks a few of a topic's oldest and newest records against the declared format.

use super::sampler::{self, PER_END};
use crate::api::{ConsumerGroupDLQ, ConsumerGroupDLQSpec, DeadLetterFormat};
use crate::cache::IdleCache;
use crate::format::{Format, REDRIVE_PREFIX};
use crate::kafka::admin::Topic;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Span, TopicId};
use crate::message::Answer;
use crate::time::Millis;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};

/// With fewer samples, each new record is worth a check.
const ENOUGH: usize = 8;
/// Limits the reads on one connection, because each can hold a megabyte for every partition.
const MAX_READS: usize = 8;
/// A busy topic whose samples all have the format is checked only this often.
const TRUSTED_FOR: Duration = Duration::from_mins(5);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormatSample {
    Own,
    WithoutCoordinates,
    /// The dead letter of another group or connector, whose name is in quotes.
    OtherOwner(String),
    Mismatch {
        cause: String,
        writer: Option<Writer>,
    },
}

/// What a record's headers say wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    Broker,
    Application(DeadLetterFormat),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SampledFailure {
    /// The queue's group, or what the spec reads as the name of another owner.
    pub owner: String,
    /// The topic that the message came from, if the dead letter says.
    pub topic: Option<String>,
    pub names_group: bool,
    pub timestamp: Millis,
    /// Whether the record that failed has a replay's headers.
    pub is_return: bool,
}

/// The lists are newest first within each partition.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    pub formats: Vec<FormatSample>,
    /// The dead letters that the spec takes for the group's, and those that it does not.
    pub failures: Vec<SampledFailure>,
    pub of_others: Vec<SampledFailure>,
}

impl Samples {
    pub fn all_lack_coordinates(&self) -> bool {
        !self.formats.is_empty()
            && self
                .formats
                .iter()
                .all(|sample| *sample == FormatSample::WithoutCoordinates)
    }

    /// If no record has the format, returns why one of them doesn't, and the format that it has
    /// instead.
    pub fn mismatch(&self) -> Option<(&str, Option<Writer>)> {
        let mut mismatches = Vec::new();
        for sample in &self.formats {
            let FormatSample::Mismatch { cause, writer } = sample else {
                return None;
            };
            mismatches.push((cause.as_str(), *writer));
        }
        mismatches
            .into_iter()
            .min_by_key(|(_, writer)| writer.is_none())
    }
}

#[derive(Clone)]
struct Cached {
    /// The generation of the queue's spec.
    generation: Option<i64>,
    spans: Vec<Span>,
    read_at: Instant,
    samples: Samples,
}

impl Cached {
    /// A record that names its owner cannot pass for another application's, so more of those show
    /// nothing new.
    fn is_trusted(&self, max_age: Duration) -> bool {
        let Samples {
            formats, failures, ..
        } = &self.samples;
        let has_format = |sample: &FormatSample| {
            matches!(sample, FormatSample::Own | FormatSample::OtherOwner(_))
        };
        let have_owners = failures.iter().all(|failure| failure.names_group);
        let is_alike = failures.is_empty() || failures.len() == formats.len();
        formats.len() >= ENOUGH
            && formats.iter().all(has_format)
            && self.read_at.elapsed()
                < if have_owners && is_alike {
                    TRUSTED_FOR
                } else {
                    max_age
                }
    }
}

/// Keeps the samples by the object's UID and the topic, so that an idle topic is not read again.
#[derive(Default)]
pub struct SampleCache {
    samples: IdleCache<(String, TopicId), Cached>,
    reads: IdleCache<Settings, Arc<Semaphore>>,
}

impl SampleCache {
    /// Reads any topic as if it were the object's dead-letter topic. `max_age` is the time within
    /// which another application's dead letters should be noticed.
    pub async fn get(
        &self,
        settings: &Settings,
        object: &ConsumerGroupDLQ,
        topic: &Topic,
        spans: &[Span],
        max_age: Duration,
    ) -> Result<Samples, ReadError> {
        let key = (object.metadata.uid.clone().unwrap_or_default(), topic.id);
        let generation = object.metadata.generation;
        if let Some(cached) = self.samples.get(&key)
            && cached.generation == generation
            && (cached.spans == spans || cached.is_trusted(max_age))
        {
            return Ok(cached.samples);
        }

        let reads = self
            .reads
            .get_or_insert_with(settings.clone(), || Semaphore::new(MAX_READS).into());
        let _permit = reads.acquire().await;
        let mut spec = object.spec.clone();
        spec.topic.name.clone_from(&topic.name);
        let samples = read(settings, &spec, spans).await?;
        self.samples.insert(
            key,
            Cached {
                generation,
                spans: spans.to_vec(),
                read_at: Instant::now(),
                samples: samples.clone(),
            },
        );
        Ok(samples)
    }
}

pub async fn read(
    settings: &Settings,
    spec: &ConsumerGroupDLQSpec,
    spans: &[Span],
) -> Result<Samples, ReadError> {
    let formats = Formats::new(spec);
    let chosen = sampler::choose(spans, PER_END, PER_END);
    let sampled = sampler::read(
        Fetcher::new(settings),
        &spec.topic.name,
        &chosen,
        |record, _| (formats.classify(&record), formats.failure(&record)),
    );
    let mut samples = Samples::default();
    for (format, failure) in sampled.await?.into_iter().rev() {
        match format {
            FormatSample::Own | FormatSample::WithoutCoordinates => {
                samples.failures.extend(failure);
            }
            FormatSample::OtherOwner(_) => samples.of_others.extend(failure),
            FormatSample::Mismatch { .. } => {}
        }
        samples.formats.push(format);
    }
    Ok(samples)
}

struct Formats<'a> {
    group: &'a str,
    declared: Format,
    known: Vec<Format>,
}

impl<'a> Formats<'a> {
    fn new(spec: &'a ConsumerGroupDLQSpec) -> Self {
        let preset = |format| {
            Format::of_application(&ConsumerGroupDLQSpec {
                format,
                custom: None,
                ..spec.clone()
            })
        };
        let known = DeadLetterFormat::named()
            .map(preset)
            .chain([Format::default()])
            .collect();
        Self {
            group: &spec.group_id,
            declared: Format::of_application(spec),
            known,
        }
    }

    fn classify(&self, record: &Record) -> FormatSample {
        let dead_letter = match self.declared.parse(record) {
            Ok(dead_letter) => dead_letter,
            Err(error) => {
                return FormatSample::Mismatch {
                    cause: error.to_string(),
                    writer: self.writer(record),
                };
            }
        };
        if dead_letter.group != self.group {
            return FormatSample::OtherOwner(dead_letter.group);
        }
        if dead_letter.source.is_known() {
            return FormatSample::Own;
        }
        // Any record could be from a connector that writes no headers, unless it has those of
        // another format.
        match self.writer(record) {
            Some(writer) if self.declared.name() == Some(DeadLetterFormat::Connect) => {
                FormatSample::Mismatch {
                    cause: "it has no headers of Connect".into(),
                    writer: Some(writer),
                }
            }
            _ => FormatSample::WithoutCoordinates,
        }
    }

    fn failure(&self, record: &Record) -> Option<SampledFailure> {
        let record = self.declared.unwrap(record.clone());
        let dead_letter = self.declared.parse(&record).ok()?;
        Some(SampledFailure {
            owner: dead_letter.group.trim_matches('"').into(),
            topic: dead_letter.source.topic().map(str::to_owned),
            names_group: self.declared.names_owner(&record, self.group) == Answer::Yes,
            timestamp: record.timestamp,
            is_return: record
                .headers
                .iter()
                .any(|header| header.key.starts_with(REDRIVE_PREFIX)),
        })
    }

    fn writer(&self, record: &Record) -> Option<Writer> {
        let finds_source = |format: &&Format| {
            format
                .parse(record)
                .is_ok_and(|dead_letter| dead_letter.source.is_known())
        };
        Some(
            self.known
                .iter()
                .find(finds_source)?
                .name()
                .map_or(Writer::Broker, Writer::Application),
        )
    }
}
