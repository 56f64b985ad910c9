//! The fixed-size summary that a scan keeps of a record, however large the record is. Pure.

use super::select::Filter;
use crate::kafka::partitioner::KeyHash;
use crate::kafka::record::{Compressed, Record};
use crate::message::resolve::RecordInfo;
use crate::payload::prepare::TargetLimits;
use crate::scan::edit_trial::KeptOriginal;
use redrive_payload::{Part, SchemaId, named_schema};

#[derive(Clone, Copy)]
pub struct RecordSummary {
    pub info: RecordInfo,
    /// The first content filter that the record does not match.
    pub miss: Option<Filter>,
    /// The key's hashes in the order of [`KeyHash::ALL`], if they were requested.
    pub hashes: Option<[u32; 3]>,
    /// Set if the record itself is kept, so that an edit can be tried on it.
    pub kept: Option<KeptOriginal>,
    pub schemas: NamedSchemas,
    /// The compressed size, computed only if the record may not fit uncompressed.
    compressed: Option<usize>,
}

/// The schemas that a record seems to name as Confluent's serializers do.
#[derive(Clone, Copy, Default)]
pub struct NamedSchemas {
    pub key: Option<SchemaId>,
    pub value: Option<SchemaId>,
}

/// Selects the expensive parts of a summary that are worth computing.
#[derive(Clone, Copy)]
pub struct SummaryOptions {
    /// Set if there are embedded payloads to compare records with.
    pub fingerprint: bool,
    pub hashes: bool,
    /// The largest record that every target accepts uncompressed.
    pub max_bytes: usize,
}

impl RecordSummary {
    pub fn new(record: &Record, miss: Option<Filter>, options: SummaryOptions) -> Self {
        let info = RecordInfo::new(record, options.fingerprint);
        let hashes = match &record.key {
            Some(key) if options.hashes => Some(KeyHash::ALL.map(|hash| hash.hash_key(key))),
            _ => None,
        };
        let may_not_fit = info.size > options.max_bytes && miss.is_none();
        let compressed = if may_not_fit {
            compressed_size(record, options.max_bytes)
        } else {
            None
        };
        Self {
            info,
            miss,
            hashes,
            kept: None,
            schemas: NamedSchemas::of(record),
            compressed,
        }
    }

    /// Whether the target accepts the record after a replay has added `overhead` bytes.
    pub fn fits(&self, target: &TargetLimits, overhead: usize) -> bool {
        let size = match self.compressed {
            Some(compressed) if target.keeps_compression => compressed.min(self.info.size),
            _ => self.info.size,
        };
        target.fits(size + overhead)
    }
}

impl NamedSchemas {
    fn of(record: &Record) -> Self {
        let headers = record
            .headers
            .iter()
            .map(|header| (header.key, header.value));
        let headers = Vec::from_iter(headers.filter(|(name, _)| name.ends_with(b"_schema_id")));
        let named = |part, bytes: Option<&[u8]>| named_schema(part, bytes?, &headers);
        Self {
            key: named(Part::Key, record.key.as_deref()),
            value: named(Part::Value, record.value.as_deref()),
        }
    }
}

fn compressed_size(record: &Record, max_bytes: usize) -> Option<usize> {
    Compressed::compress(
        record.key.as_deref(),
        record.value.as_deref(),
        &record.headers,
        record.codec,
        max_bytes,
    )
    .inspect_err(
        |error| tracing::warn!(%error, "cannot compress a record; using its uncompressed size"),
    )
    .ok()
    .map(|compressed| compressed.bytes.len())
}
