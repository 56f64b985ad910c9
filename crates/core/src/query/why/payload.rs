//! A record that `why` compares, and the memory that it takes.

use crate::kafka::record::Record;
use crate::scan::select::{ContentVerdict, Matcher};
use bytes::BytesMut;
use redrive_payload::{Decoded, DecodedMessage, Decoder, MaskedRecord, Masks, Part, Value};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Limits the records of one fetch.
pub const MAX_FETCHED_BYTES: usize = 16 << 20;

/// A record with its decoded key and value.
pub struct Payload {
    pub record: Record,
    key: Decoded,
    value: Decoded,
    /// If the queue has masks, only this is read.
    masked: Option<MaskedRecord>,
}

impl Payload {
    pub fn decode(decoder: &Decoder, masks: &Masks, topic: &str, record: Record) -> Self {
        let headers: Vec<_> = record
            .headers
            .iter()
            .map(|header| (header.key, header.value))
            .collect();
        let decode = |part, bytes: Option<&[u8]>| {
            bytes.map_or_else(Decoded::null, |bytes| {
                decoder.decode(topic, part, bytes, &headers)
            })
        };
        let key = decode(Part::Key, record.key.as_deref());
        let value = decode(Part::Value, record.value.as_deref());
        let mut payload = Self {
            record,
            key,
            value,
            masked: None,
        };
        if !masks.is_empty() {
            let masked = masks.apply(&payload.message());
            payload.masked = masked;
        }
        payload
    }

    pub fn message(&self) -> DecodedMessage<'_> {
        if let Some(masked) = &self.masked {
            return masked.message();
        }
        let headers = self
            .record
            .headers
            .iter()
            .map(|header| (header.key, header.value));
        DecodedMessage::new(
            self.record.key.as_deref(),
            self.record.value.as_deref(),
            headers,
        )
        .with_decoded(Part::Key, self.key.clone())
        .with_decoded(Part::Value, self.value.clone())
    }

    /// Other records must pass the filters on the payload too, or the filters themselves would be
    /// the finding.
    pub fn matches(&self, matcher: &Matcher) -> bool {
        let content = matcher.content();
        if content.is_empty() {
            return true;
        }
        let message = self.message();
        content.exact_miss(&message, false).is_none()
            && content.verdict(&message, false) == ContentVerdict::Match
    }

    /// An estimate. A few bytes of Avro can decode to a large tree.
    pub fn memory(&self) -> usize {
        let trees = [&self.key, &self.value]
            .into_iter()
            .filter_map(|decoded| decoded.value.as_ref().ok());
        self.record.size() + trees.map(tree_memory).sum::<usize>()
    }
}

fn tree_memory(value: &Value) -> usize {
    let contents = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(tree_memory).sum(),
        Value::Object(object) => object
            .iter()
            .map(|(name, value)| name.len() + tree_memory(value))
            .sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Hidden(_) => 0,
    };
    // Fields have a name as well, and `Payload::message` copies the tree.
    contents + 3 * size_of::<Value>()
}

/// Copies the records of one fetch until they exceed [`MAX_FETCHED_BYTES`].
#[derive(Default)]
pub struct FetchBudget(AtomicUsize);

impl FetchBudget {
    pub fn copy(&self, record: &Record) -> Option<Record> {
        let size = record.size();
        let has_room = self.0.fetch_add(size, Ordering::Relaxed) < MAX_FETCHED_BYTES;
        has_room.then(|| record.clone().detached(&mut BytesMut::with_capacity(size)))
    }
}
