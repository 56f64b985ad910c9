//! Parses the dead letters of an application, as its mapping describes. Pure.

#[cfg(test)]
mod tests;

use super::envelope::{self, Payload};
use super::knative;
use super::likeness::Likeness;
use super::{Exception, NAMES_OWN_TOPIC, ParseDeadLetterError, check_offset};
use crate::api::text::is_topic_name;
use crate::api::{
    CommitOrder, ConsumerGroupDLQSpec, CopyFidelity, DeadLetterFormat, HeaderMapping,
    NumberEncoding, NumberHeader, Pick, ReplayTopic, TopicHeader,
};
use crate::format::is_internal_topic;
use crate::kafka::Coordinates;
use crate::kafka::record::{Header, Record};
use crate::ledger::dead_letter::{Cause, DeadLetter, Marks, Source, Suspicion};
use crate::message::Answer;
use crate::message::resolve::text_key;
use crate::time::Millis;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// Limits the name of another owner, which a warning quotes.
const MAX_OWNER_BYTES: usize = 249;
/// Limits the sets of headers that are parsed in one record.
const MAX_NAMED_FAILURES: usize = 8;

/// Spring and Cloud Stream record the original's timestamp beside its offset. The offset header
/// selects a row, so that a custom mapping of their headers gets the timestamp too.
static TIMESTAMP_HEADERS: [TimestampHeaders; 3] = [
    TimestampHeaders {
        offset: "kafka_dlt-original-offset",
        timestamp: "kafka_dlt-original-timestamp",
        kind: "kafka_dlt-original-timestamp-type",
    },
    TimestampHeaders {
        offset: "kafka_original-offset",
        timestamp: "kafka_original-timestamp",
        kind: "kafka_original-timestamp-type",
    },
    TimestampHeaders {
        offset: "x-original-offset",
        timestamp: "x-original-timestamp",
        kind: "x-original-timestamp-type",
    },
];

#[derive(Debug, PartialEq, Eq, Hash)]
struct TimestampHeaders {
    offset: &'static str,
    timestamp: &'static str,
    kind: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MappedFormat {
    pub name: DeadLetterFormat,
    pub mapping: HeaderMapping,
    pub digest: String,
    /// The dead-letter topic.
    pub topic: String,
    /// Whether the queue has masks.
    pub is_masked: bool,
    pub are_copies_recognizable: bool,
    pub likeness: Likeness,
    group: String,
    /// The declared source and retry topics. If there are any, no others are the application's.
    declared: Vec<String>,
    replay_topic: Option<ReplayTopic>,
    timestamp_headers: Option<&'static TimestampHeaders>,
    /// The headers to strip. Those that the mapping names are included.
    context_names: Vec<String>,
    context_prefixes: Vec<String>,
}

impl MappedFormat {
    pub fn new(spec: &ConsumerGroupDLQSpec) -> Self {
        let mut mapping = spec.mapping();
        envelope::map_to_headers(&mut mapping);
        knative::map_to_header(&mut mapping);
        // When an application starts to write positions, its older dead letters must stay visible.
        mapping.position_optional |= spec.find_originals
            && spec.format == DeadLetterFormat::Custom
            && mapping.offset.is_some();

        let mut declared = spec.source_topics.clone();
        if !declared.is_empty() {
            declared.extend(spec.retry_topics.iter().map(|retry| retry.name.clone()));
        }
        let (prefixes, names): (Vec<_>, Vec<_>) = mapping
            .strip
            .iter()
            .partition(|entry| entry.ends_with(['*', '-', '_', '.']));
        let numbers = [&mapping.partition, &mapping.offset]
            .into_iter()
            .flatten()
            .map(|number| &number.header);
        let mapped = (mapping.topic.iter().flat_map(|topic| &topic.header))
            .chain(numbers)
            .chain(mapping.owner.iter().map(|owner| &owner.header))
            .chain(error_headers(&mapping));
        let mut context_names: Vec<_> = names.into_iter().chain(mapped).cloned().collect();
        let offset = mapping.offset.as_ref().map(|offset| offset.header.as_str());
        let timestamp_headers = TIMESTAMP_HEADERS
            .iter()
            .find(|headers| Some(headers.offset) == offset);
        // Left on a replayed record, the old timestamp could end up beside the position of its next
        // failure.
        if let Some(headers) = timestamp_headers {
            context_names.extend([headers.timestamp.to_owned(), headers.kind.to_owned()]);
        }
        Self {
            name: spec.format,
            digest: digest(spec),
            topic: spec.topic.name.clone(),
            is_masked: spec
                .payload
                .as_ref()
                .is_some_and(|payload| !payload.mask.is_empty()),
            are_copies_recognizable: false,
            likeness: Likeness::default(),
            group: spec.group_id.clone(),
            declared,
            replay_topic: spec.replay_topic.clone(),
            timestamp_headers,
            context_names,
            context_prefixes: prefixes
                .into_iter()
                .map(|prefix| prefix.trim_end_matches('*').to_owned())
                .collect(),
            mapping,
        }
    }

    pub fn has_classes(&self) -> bool {
        !self.mapping.error.class.is_empty() || !self.mapping.error.trace.is_empty()
    }

    pub fn unmasked(&self) -> Self {
        Self {
            is_masked: false,
            ..self.clone()
        }
    }

    pub fn with_recognizable_copies(&self, are_copies_recognizable: bool) -> Self {
        Self {
            are_copies_recognizable,
            ..self.clone()
        }
    }

    pub fn with_likeness(&self, likeness: &Likeness) -> Self {
        Self {
            likeness: likeness.clone(),
            ..self.clone()
        }
    }

    pub fn is_context_header(&self, key: &[u8]) -> bool {
        let mut labels = self.likeness.labels.iter();
        labels.any(|label| label.is_field() && key == label.place.as_bytes())
            || self
                .context_prefixes
                .iter()
                .any(|prefix| key.starts_with(prefix.as_bytes()))
            || self.context_names.iter().any(|name| key == name.as_bytes())
    }

    pub fn is_wrapped(&self, record: &Record) -> bool {
        self.mapping.envelope.is_some() && Payload::of(record).is_none()
    }

    pub fn unwrap(&self, mut record: Record) -> Record {
        if knative::is_mapped(&self.mapping) {
            record = knative::decode(record);
        }
        let Some(fields) = &self.mapping.envelope else {
            return record;
        };
        for label in &self.likeness.labels {
            if label.is_field() && self.is_wrapped(&record) {
                record = label.copy_to_header(record);
            }
        }
        envelope::unwrap(fields, self.mapping.copy, record)
    }

    pub fn parse(&self, record: &Record) -> Result<DeadLetter, ParseDeadLetterError> {
        let headers = self.headers(record);
        let payload = if self.mapping.envelope.is_some() {
            Payload::of(record).unwrap_or(Payload::Intact)
        } else {
            Payload::Intact
        };
        if payload == Payload::NotAnEnvelope {
            return Err(ParseDeadLetterError::NotAnEnvelope);
        }

        let source = match self.position(&headers)? {
            Some(position) => Source::Known(position),
            None if payload == Payload::Missing => {
                let field = self
                    .mapping
                    .envelope
                    .as_ref()
                    .and_then(|envelope| envelope.value.as_ref());
                return Err(mismatch(
                    field.map_or(".", |field| &field.path),
                    "is missing or has another encoding",
                ));
            }
            None => Source::Unknown {
                dead_letter: Coordinates::new(&self.topic, record.partition, record.offset),
                topic: self.topic_alone(&headers)?.map(Into::into),
            },
        };
        let is_intact = payload == Payload::Intact;
        let original_timestamp = self.original_timestamp(&headers);
        // A custom writer may choose its own key. The timestamp's type shows that Spring wrote it,
        // even if the timestamp is unusable.
        let keeps_key = self
            .timestamp_headers
            .is_some_and(|names| headers.count(names.kind) > 0)
            || self.name == DeadLetterFormat::SmallRye;
        let mut dead_letter = DeadLetter {
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            group: self
                .reader_of_other_topic(&headers, &source)
                .unwrap_or_else(|| self.owner(&headers)),
            source,
            original_timestamp,
            text_key: if keeps_key { text_key(record) } else { None },
            key_hash: super::key_hash(record),
            cause: Cause::Other,
            message: self.find_exception(&headers).class.to_owned().into(),
            deliveries: None,
            has_payload: record.key.is_some() || record.value.is_some(),
            is_exact: is_intact && self.mapping.copy.is_trusted(),
            has_exact_value: is_intact
                && (self.mapping.copy.is_trusted()
                    || self.mapping.copy == CopyFidelity::ExactValue),
            marks: Marks::default(),
            suspicion: Suspicion::None,
        };
        self.likeness.annotate(&mut dead_letter, record);
        Ok(dead_letter)
    }

    pub fn named_failures(&self, record: &Record) -> Vec<Coordinates> {
        let mut headers = self.headers(record);
        let mut failures = Vec::new();
        for _ in 0..MAX_NAMED_FAILURES {
            let Ok(Some(position)) = self.position(&headers) else {
                break;
            };
            if self.owner(&headers) == self.group {
                failures.push(position);
            }
            headers.remove_newest();
        }
        failures
    }

    pub fn exception<'r>(&self, record: &'r Record) -> Exception<'r> {
        self.find_exception(&self.headers(record))
    }

    pub fn error_texts<'r>(&self, record: &'r Record) -> impl Iterator<Item = &'r [u8]> {
        let headers = self.headers(record);
        error_headers(&self.mapping).filter_map(move |name| headers.get(name))
    }

    fn headers<'r>(&self, record: &'r Record) -> NewestFirst<'r> {
        let mut headers: Vec<_> = record.headers.iter().collect();
        if self.mapping.pick == Pick::Last {
            headers.reverse();
        }
        NewestFirst(headers)
    }

    fn find_exception<'r>(&self, headers: &NewestFirst<'r>) -> Exception<'r> {
        let error = &self.mapping.error;
        let first = |names: &[String]| names.iter().find_map(|name| headers.get(name));
        Exception::new(
            first(&error.class),
            first(&error.message),
            first(&error.trace),
        )
    }

    /// Returns `None` unless the timestamp certainly belongs to the record that the position names.
    /// A wrong one would make a healthy original look like another record.
    fn original_timestamp(&self, headers: &NewestFirst<'_>) -> Option<Millis> {
        let names = self.timestamp_headers?;
        // If only some failures recorded a timestamp, the newest one may belong to an earlier
        // position.
        if headers.count(names.timestamp) != headers.count(names.offset) {
            return None;
        }
        // Spring's handlers for Streams record the event time that the application extracted, with
        // no type.
        if !matches!(headers.get(names.kind)?, b"CreateTime" | b"LogAppendTime") {
            return None;
        }
        let timestamp = i64::from_be_bytes(headers.get(names.timestamp)?.try_into().ok()?);
        (timestamp >= 0).then_some(timestamp)
    }

    /// Returns the queue's group, or else a name that differs from it.
    fn owner(&self, headers: &NewestFirst<'_>) -> String {
        let Some(owner) = &self.mapping.owner else {
            return self.group.clone();
        };
        let expected = owner.value.as_ref().unwrap_or(&self.group);
        match headers.get(&owner.header) {
            Some(name) if name != expected.as_bytes() => {
                let name = format!(
                    "{:?}",
                    String::from_utf8_lossy(&name[..name.len().min(MAX_OWNER_BYTES)])
                );
                if name == self.group {
                    format!("{name} ")
                } else {
                    name
                }
            }
            _ => self.group.clone(),
        }
    }

    /// Without an owner, the source topic tells apart the applications that share a dead-letter
    /// topic.
    fn reader_of_other_topic(&self, headers: &NewestFirst<'_>, source: &Source) -> Option<String> {
        if self.declared.is_empty() {
            return None;
        }

        let topic = source.topic()?;
        let has_owner = self
            .mapping
            .owner
            .as_ref()
            .is_some_and(|owner| headers.get(&owner.header).is_some());
        let is_declared = |declared: &String| {
            topic
                .strip_prefix(declared.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with("-retry"))
        };
        let is_own = self.declared.iter().any(is_declared)
            || is_internal_topic(topic, Some(&self.group))
            || self
                .replay_topic
                .as_ref()
                .is_some_and(|replay_topic| replay_topic.matches(topic));

        (!has_owner && !is_own).then(|| super::reader_of(topic))
    }

    pub fn names_owner(&self, record: &Record, group: &str) -> Answer {
        let Some(owner) = &self.mapping.owner else {
            return Answer::Unknown;
        };
        let Some(name) = self.headers(record).get(&owner.header) else {
            return Answer::Unknown;
        };
        let alias = owner.value.as_ref().map(String::as_bytes);
        if group == self.group {
            return if name == alias.unwrap_or(group.as_bytes()) {
                Answer::Yes
            } else {
                Answer::No
            };
        }
        let is_connect = self.name == DeadLetterFormat::Connect;
        let expected = match group.strip_prefix("connect-") {
            Some(connector) if is_connect => connector,
            _ => group,
        };

        if name == expected.as_bytes() {
            Answer::Yes
        } else if alias == Some(name) && !is_connect {
            // An application keeps its name when its group is renamed.
            Answer::Unknown
        } else {
            Answer::No
        }
    }

    /// Returns `None` for a dead letter without coordinates.
    fn position(
        &self,
        headers: &NewestFirst<'_>,
    ) -> Result<Option<Coordinates>, ParseDeadLetterError> {
        let HeaderMapping {
            topic: Some(topic),
            partition: Some(partition),
            offset: Some(offset),
            ..
        } = &self.mapping
        else {
            return Ok(None);
        };
        if self.mapping.position_optional && headers.get(&offset.header).is_none() {
            return Ok(None);
        }
        let topic = self.source_topic(topic, headers)?;
        let number = headers.number(partition)?;
        let number = i32::try_from(number)
            .map_err(|_| mismatch(&partition.header, "is too large for a partition"))?;
        Ok(Some(Coordinates::new(
            topic,
            number,
            check_offset(&offset.header, headers.number(offset)?)?,
        )))
    }

    /// Returns the source topic of a dead letter without a position. A replay topic stands for its
    /// source.
    fn topic_alone<'a>(
        &'a self,
        headers: &NewestFirst<'a>,
    ) -> Result<Option<&'a str>, ParseDeadLetterError> {
        let Some(topic) = &self.mapping.topic else {
            return Ok(None);
        };
        let is_missing = topic
            .header
            .as_ref()
            .is_some_and(|name| headers.get(name).is_none());
        if is_missing && (self.mapping.position_optional || topic.default.is_some()) {
            return Ok(topic.default.as_deref());
        }
        let name = self.source_topic(topic, headers)?;
        let pattern = self
            .replay_topic
            .as_ref()
            .and_then(|replay_topic| replay_topic.name.split_once("{topic}"));
        let source =
            pattern.and_then(|(prefix, suffix)| name.strip_prefix(prefix)?.strip_suffix(suffix));
        Ok(Some(
            source.filter(|source| !source.is_empty()).unwrap_or(name),
        ))
    }

    fn source_topic<'a>(
        &self,
        topic: &'a TopicHeader,
        headers: &NewestFirst<'a>,
    ) -> Result<&'a str, ParseDeadLetterError> {
        let header = topic.header.as_deref().unwrap_or_default();
        let name = match &topic.value {
            Some(fixed) => fixed,
            None => {
                let text = str::from_utf8(headers.required(header)?).unwrap_or_default();
                text.strip_prefix(topic.trim_prefix.as_deref().unwrap_or_default())
                    .unwrap_or(text)
            }
        };
        if !is_topic_name(name) {
            return Err(mismatch(header, "is not a valid topic name"));
        }
        if name == self.topic {
            return Err(mismatch(header, NAMES_OWN_TOPIC));
        }
        Ok(name)
    }
}

/// Tokens and the ledger store this. A preset counts by its name, so that a release can refine it
/// without stopping a replay, and the commit order is left out because it changes no record.
fn digest(spec: &ConsumerGroupDLQSpec) -> String {
    let custom = spec.custom.as_deref().map(|custom| HeaderMapping {
        commit: CommitOrder::default(),
        ..custom.clone()
    });
    hex::encode(&Sha256::digest(json!([spec.format, custom]).to_string())[..8])
}

fn error_headers(mapping: &HeaderMapping) -> impl Iterator<Item = &String> {
    let error = &mapping.error;
    error.class.iter().chain(&error.message).chain(&error.trace)
}

/// A record's headers. Frameworks add another set each time that a record fails with the previous
/// one still on it.
struct NewestFirst<'r>(Vec<Header<'r>>);

impl<'r> NewestFirst<'r> {
    fn get(&self, name: &str) -> Option<&'r [u8]> {
        self.0
            .iter()
            .find(|header| header.key == name.as_bytes())?
            .value
    }

    /// Removes the newest header of each name, which leaves those of the previous failure in front.
    fn remove_newest(&mut self) {
        let mut names = BTreeSet::new();
        self.0.retain(|header| !names.insert(header.key));
    }

    fn count(&self, name: &str) -> usize {
        self.0
            .iter()
            .filter(|header| header.key == name.as_bytes())
            .count()
    }

    fn required(&self, name: &str) -> Result<&'r [u8], ParseDeadLetterError> {
        self.get(name)
            .ok_or_else(|| mismatch(name, "is missing or null"))
    }

    /// The encoding is never guessed from the length, because the text `1234` has four bytes too.
    fn number(
        &self,
        NumberHeader { header, encoding }: &NumberHeader,
    ) -> Result<i64, ParseDeadLetterError> {
        let bytes = self.required(header)?;
        let problem = match encoding {
            NumberEncoding::Text => "is not a non-negative decimal number",
            _ => "is not a non-negative integer of 4 or 8 bytes",
        };
        number(bytes, *encoding).ok_or_else(|| mismatch(header, problem))
    }
}

/// Returns `None` for a negative number.
pub fn number(bytes: &[u8], encoding: NumberEncoding) -> Option<i64> {
    let number = match (encoding, bytes.len()) {
        (NumberEncoding::Text, _) => str::from_utf8(bytes).ok()?.parse().ok()?,
        (NumberEncoding::BigEndian, 4) => i32::from_be_bytes(bytes.try_into().ok()?).into(),
        (NumberEncoding::BigEndian, _) => i64::from_be_bytes(bytes.try_into().ok()?),
        (NumberEncoding::LittleEndian, 4) => i32::from_le_bytes(bytes.try_into().ok()?).into(),
        (NumberEncoding::LittleEndian, _) => i64::from_le_bytes(bytes.try_into().ok()?),
    };
    (number >= 0).then_some(number)
}

fn mismatch(name: &str, problem: &'static str) -> ParseDeadLetterError {
    if name.starts_with('.') {
        return ParseDeadLetterError::FieldMismatch {
            path: name.into(),
            problem,
        };
    }
    ParseDeadLetterError::Mismatch {
        header: name.into(),
        problem,
    }
}
