//! Checks a few of a topic's oldest and newest records against the declared format.

use crate::api::{ConsumerGroupDLQ, ConsumerGroupDLQSpec, DeadLetterFormat};
use crate::cache::IdleCache;
use crate::format::Format;
use crate::kafka::reader::{Fetcher, ReadError};
use crate::kafka::record::Record;
use crate::kafka::settings::Settings;
use crate::kafka::{Coordinates, Span, TopicId};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::time::{Duration, Instant};

/// The partitions with the most records are sampled.
const MAX_PARTITIONS: usize = 8;
const RECORDS_PER_END: i64 = 4;
/// Limits the reads on one connection, because each can hold a megabyte for every partition.
const MAX_READS: usize = 8;
/// A busy topic whose samples all have the format is checked only this often.
const TRUSTED_FOR: Duration = Duration::from_secs(300);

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

/// Newest first within each partition.
#[derive(Clone, Debug, Default)]
pub struct Samples(pub Vec<FormatSample>);

impl Samples {
    pub fn all_lack_coordinates(&self) -> bool {
        !self.0.is_empty()
            && self
                .0
                .iter()
                .all(|sample| *sample == FormatSample::WithoutCoordinates)
    }

    /// If no record has the format, returns why one of them doesn't, and the format that it has
    /// instead.
    pub fn mismatch(&self) -> Option<(&str, Option<Writer>)> {
        let mut mismatches = Vec::new();
        for sample in &self.0 {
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
    topic: TopicId,
    spans: Vec<Span>,
    read_at: Instant,
    samples: Samples,
}

impl Cached {
    fn is_trusted(&self) -> bool {
        let Samples(samples) = &self.samples;
        samples.len() >= 2 * RECORDS_PER_END as usize
            && samples.iter().all(|sample| *sample == FormatSample::Own)
            && self.read_at.elapsed() < TRUSTED_FOR
    }
}

/// Keeps the samples of each object by UID, so that an idle topic is not read again.
#[derive(Default)]
pub struct SampleCache {
    samples: IdleCache<String, Cached>,
    reads: IdleCache<Settings, Arc<Semaphore>>,
}

impl SampleCache {
    pub async fn get(
        &self,
        settings: &Settings,
        object: &ConsumerGroupDLQ,
        topic: TopicId,
        spans: &[Span],
    ) -> Result<Samples, ReadError> {
        let uid = object.metadata.uid.clone().unwrap_or_default();
        let generation = object.metadata.generation;
        if let Some(cached) = self.samples.get(&uid)
            && cached.generation == generation
            && cached.topic == topic
            && (cached.spans == spans || cached.is_trusted())
        {
            return Ok(cached.samples);
        }
        let reads = self
            .reads
            .get_or_insert_with(settings.clone(), || Semaphore::new(MAX_READS).into());
        let _permit = reads.acquire().await;
        let samples = read(settings, &object.spec, spans).await?;
        self.samples.insert(
            uid,
            Cached {
                generation,
                topic,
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
    let mut spans = spans.to_vec();
    spans.sort_by_key(|span| Reverse(span.until - span.from));
    let mut wanted = BTreeSet::new();
    for span in spans.iter().take(MAX_PARTITIONS) {
        let all = span.from..span.until;
        let ends =
            (0..RECORDS_PER_END).flat_map(|index| [span.from + index, span.until - 1 - index]);
        let offsets = ends.filter(|offset| all.contains(offset));
        wanted.extend(
            offsets.map(|offset| Coordinates::new(&spec.topic.name, span.partition, offset)),
        );
    }
    let formats = Formats::new(spec);
    let mut fetched = Fetcher::new(settings)
        .fetch_as(&wanted, |record, _| formats.classify(&record))
        .await?;
    Ok(Samples(
        wanted
            .iter()
            .rev()
            .filter_map(|at| fetched.take(at))
            .collect(),
    ))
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
