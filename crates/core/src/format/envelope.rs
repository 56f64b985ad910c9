//! Turns a JSON envelope into the form that all other dead letters have: the message's key and
//! value, and context in headers. Pure.
//!
//! Each field becomes a header that is named after its path, so one parser serves both forms.

use super::json::{self, Object};
use crate::api::{
    CopyFidelity, Envelope, EnvelopeField, FieldEncoding, HeaderMapping, NumberEncoding,
    NumberHeader, OwnerHeader, TopicHeader,
};
use crate::kafka::record::{Header, HeadersWriter, Record};
use bytes::Bytes;

/// Marks an unwrapped record, and says what became of its payload. It is a context header, so no
/// replay sends it.
pub const MARK: &str = "redrive.envelope";
/// A serializer sets these to describe the value that it writes, which is the envelope.
const TYPE_HEADERS: [&str; 6] = [
    "__TypeId__",
    "__ContentTypeId__",
    "__KeyTypeId__",
    "__value_schema_id",
    "contentType",
    "content-type",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    Intact,
    /// The writer has replaced bytes that were not UTF-8.
    Altered,
    Missing,
    NotAnEnvelope,
}

impl Payload {
    const ALL: [Self; 4] = [
        Self::Intact,
        Self::Altered,
        Self::Missing,
        Self::NotAnEnvelope,
    ];

    /// Returns `None` if the record has not been unwrapped.
    pub fn of(record: &Record) -> Option<Self> {
        Self::ALL
            .get(usize::from(*record.header(MARK)?.first()?))
            .copied()
    }
}

/// Points the mapping at the headers that [`unwrap`] writes.
pub fn map_to_headers(mapping: &mut HeaderMapping) {
    let Some(envelope) = mapping.envelope.clone() else {
        return;
    };
    let number = |header| NumberHeader {
        header,
        encoding: NumberEncoding::Text,
    };
    let topic = envelope.topic.map(|path| TopicHeader {
        header: Some(path),
        ..TopicHeader::default()
    });
    mapping.topic = topic.or(mapping.topic.take());
    mapping.partition = envelope.partition.map(number).or(mapping.partition.take());
    mapping.offset = envelope.offset.map(number).or(mapping.offset.take());
    mapping.owner = envelope
        .owner
        .map(|header| OwnerHeader {
            header,
            value: None,
        })
        .or(mapping.owner.take());
    mapping.error.class.splice(..0, envelope.error_class);
    mapping.error.message.splice(..0, envelope.error_message);
    mapping.error.trace.splice(..0, envelope.error_trace);
    mapping.strip.push(MARK.into());
}

/// A record that is unwrapped already stays as it is.
pub fn unwrap(envelope: &Envelope, copy: CopyFidelity, record: Record) -> Record {
    if Payload::of(&record).is_some() {
        return record;
    }
    let mut headers = HeadersWriter::default();
    // An exact copy has the original's headers, and a message that only gained a field keeps its
    // type.
    let keeps_type = copy == CopyFidelity::Exact
        || envelope
            .value
            .as_ref()
            .is_some_and(|field| field.encoding == FieldEncoding::Surrounding);
    for header in record.headers.iter() {
        if keeps_type
            || !TYPE_HEADERS
                .iter()
                .any(|name| name.as_bytes().eq_ignore_ascii_case(header.key))
        {
            headers.push(header);
        }
    }
    let Some(object) = record.value.as_deref().and_then(Object::from_bytes) else {
        headers.push(Header::new(MARK, Some(&[Payload::NotAnEnvelope as u8])));
        return Record {
            headers: headers.take(),
            ..record
        };
    };
    let original_headers = envelope
        .headers
        .as_ref()
        .and_then(|path| Object::parse(object.get(path)?));
    for (name, value) in original_headers.iter().flat_map(|headers| &headers.members) {
        if name != MARK {
            headers.push(Header::new(
                name,
                json::text(value).as_deref().map(str::as_bytes),
            ));
        }
    }
    let Envelope {
        topic,
        partition,
        offset,
        owner,
        error_class,
        error_message,
        error_trace,
        ..
    } = envelope;
    for path in [
        topic,
        partition,
        offset,
        owner,
        error_class,
        error_message,
        error_trace,
    ]
    .into_iter()
    .flatten()
    {
        if let Some(text) = object.get(path).and_then(json::text) {
            headers.push(Header::new(path, Some(text.as_bytes())));
        }
    }

    let value = envelope
        .value
        .as_ref()
        .and_then(|field| object.decode(&field.path, field.encoding));
    let key = match &envelope.key {
        // Many serializers leave out a field that is null.
        Some(field) if object.get(&field.path).is_none() => Some(None),
        Some(field) => object
            .decode(&field.path, field.encoding)
            .map(|key| key.map(Bytes::from)),
        None => Some(record.key.clone()),
    };
    let (payload, key, value) = match key.zip(value) {
        Some((key, value)) => {
            let is_altered = is_altered(&envelope.key, key.as_deref())
                || is_altered(&envelope.value, value.as_deref());
            (
                if is_altered {
                    Payload::Altered
                } else {
                    Payload::Intact
                },
                key,
                value.map(Bytes::from),
            )
        }
        // A key alone would pass for a tombstone.
        None => (Payload::Missing, None, None),
    };
    headers.push(Header::new(MARK, Some(&[payload as u8])));
    Record {
        key,
        value,
        headers: headers.take(),
        ..record
    }
}

fn is_altered(field: &Option<EnvelopeField>, bytes: Option<&[u8]>) -> bool {
    let is_text = field
        .as_ref()
        .is_some_and(|field| field.encoding != FieldEncoding::Base64);
    is_text
        && bytes.is_some_and(|bytes| memchr::memmem::find(bytes, "\u{fffd}".as_bytes()).is_some())
}
