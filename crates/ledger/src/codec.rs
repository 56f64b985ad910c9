//! Encodes and decodes ledger records, as described in `docs/design/ledger.md`. A change that an
//! older operator would misread needs a new [`VERSION`].

use super::entry::LedgerEntry;
use super::pack::Pack;
use redrive_kafka::TopicId;
use redrive_kafka::record::Record;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The format in which every entry is written. All earlier formats are still read.
pub const VERSION: u32 = 6;

/// Why a ledger record can't be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("its key \"{0}\" is not a ledger key")]
    InvalidKey(String),
    #[error("it has no value, so it deletes an entry")]
    MissingValue,
    #[error(
        "it has format version {found}, and this operator reads up to {VERSION}: upgrade the \
         operator"
    )]
    UnsupportedVersion { found: u32 },
    #[error("it has the kind \"{0}\", which this operator does not know: upgrade the operator")]
    UnknownKind(String),
    #[error("its key \"{key}\" does not match its value, which belongs under \"{value}\"")]
    KeyMismatch { key: String, value: String },
    #[error("its packed runs are damaged")]
    DamagedPack,
    #[error("it deletes an entry for pack {number}, and the entry that replaces it is missing")]
    MissingPack { number: u64 },
    #[error("it deletes an entry for pack {number}, which does not have that run")]
    UncoveredRun { number: u64 },
    #[error("it overwrites pack {number}, and lacks some of that pack's runs")]
    OverwritesPack { number: u64 },
    #[error("its value is malformed: {0}")]
    InvalidValue(#[from] serde_json::Error),
}

impl DecodeError {
    /// Whether a newer operator wrote the record, so that nothing is lost.
    pub fn needs_upgrade(&self) -> bool {
        matches!(self, Self::UnsupportedVersion { .. } | Self::UnknownKind(_))
    }
}

#[derive(Deserialize)]
struct VersionAndKind {
    v: u32,
    kind: String,
}

/// The entry is nested because `#[serde(flatten)]` can't read maps with numeric keys.
#[derive(Serialize)]
struct Envelope<'e, T> {
    v: u32,
    kind: &'e str,
    entry: &'e T,
}

#[derive(Deserialize)]
struct Body<T> {
    entry: T,
}

/// Returns the record value for an entry.
pub fn encode(entry: &LedgerEntry) -> Vec<u8> {
    let kind = entry.kind();
    match entry {
        LedgerEntry::Claim(claim) => envelope(kind, claim),
        LedgerEntry::Start(start) => envelope(kind, start),
        LedgerEntry::Intent(intent) => envelope(kind, intent),
        LedgerEntry::Outcome(outcome) => envelope(kind, outcome),
        LedgerEntry::Uncertain(uncertain) => envelope(kind, uncertain),
        LedgerEntry::Unconfirmed(unconfirmed) => envelope(kind, unconfirmed),
        LedgerEntry::Dismissed(entry) | LedgerEntry::Reopened(entry) => envelope(kind, entry),
        LedgerEntry::Release(release) => envelope(kind, release),
        LedgerEntry::End(end) => envelope(kind, end),
        LedgerEntry::Owned(owned) => envelope(kind, owned),
        LedgerEntry::Rewinds(rewinds) => envelope(kind, rewinds),
        LedgerEntry::Evidence(evidence) => envelope(kind, evidence),
        LedgerEntry::Loss(loss) => envelope(kind, loss),
        LedgerEntry::Pack(pack) => envelope(kind, pack),
        LedgerEntry::Digest(digest) => envelope(kind, digest),
        LedgerEntry::Format(marker) => envelope(kind, marker),
    }
}

fn envelope<T: Serialize>(kind: &str, entry: &T) -> Vec<u8> {
    let v = VERSION;
    let json = serde_json::to_vec(&Envelope { v, kind, entry });
    json.expect("every entry can be serialized as JSON")
}

/// Returns the dead-letter topic that a key is about, or `None` if it is not a ledger key.
pub fn topic_of(key: &[u8]) -> Option<TopicId> {
    TopicId::try_parse_ascii(key.split(|byte| *byte == b'/').next()?).ok()
}

/// Returns the UID in the key of a run's entry, or `None` for the key of a pack.
pub fn uid_of(key: &[u8]) -> Option<&str> {
    let mut parts = str::from_utf8(key).ok()?.split('/');
    if parts.nth(1)? == "pack" {
        return None;
    }
    parts.next()
}

pub fn decode_record(record: &Record) -> Result<LedgerEntry, DecodeError> {
    decode(
        record.key.as_deref().unwrap_or_default(),
        record.value.as_deref(),
    )
}

pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<LedgerEntry, DecodeError> {
    let key_text = || String::from_utf8_lossy(key).into_owned();
    let dlq = topic_of(key).ok_or_else(|| DecodeError::InvalidKey(key_text()))?;
    let entry = decode_value(value.ok_or(DecodeError::MissingValue)?)?;
    let expected = entry.key(dlq);
    if key == expected.as_bytes() {
        Ok(entry)
    } else {
        Err(DecodeError::KeyMismatch {
            key: key_text(),
            value: expected,
        })
    }
}

/// Reads the kind from a value that starts exactly as [`encode`] writes it, which saves parsing the
/// JSON twice.
fn peek_kind(value: &[u8]) -> Option<&str> {
    let (digit, rest) = value.strip_prefix(br#"{"v":"#)?.split_first()?;
    if !is_readable(char::from(*digit).to_digit(10)?) {
        return None;
    }
    let rest = rest.strip_prefix(br#","kind":""#)?;
    let (kind, rest) = rest.split_at(rest.iter().position(|byte| !byte.is_ascii_lowercase())?);
    if !rest.starts_with(b"\"") {
        return None;
    }
    str::from_utf8(kind).ok()
}

fn is_readable(version: u32) -> bool {
    (1..=VERSION).contains(&version)
}

fn decode_value(value: &[u8]) -> Result<LedgerEntry, DecodeError> {
    if let Some(kind) = peek_kind(value) {
        return decode_kind(kind, value);
    }
    let header: VersionAndKind = serde_json::from_slice(value)?;
    if !is_readable(header.v) {
        return Err(DecodeError::UnsupportedVersion { found: header.v });
    }
    decode_kind(&header.kind, value)
}

fn decode_kind(kind: &str, value: &[u8]) -> Result<LedgerEntry, DecodeError> {
    Ok(match kind {
        "claim" => LedgerEntry::Claim(body(value)?),
        "start" => LedgerEntry::Start(body(value)?),
        "intent" => LedgerEntry::Intent(body(value)?),
        "outcome" => LedgerEntry::Outcome(body(value)?),
        "uncertain" => LedgerEntry::Uncertain(body(value)?),
        "unconfirmed" => LedgerEntry::Unconfirmed(body(value)?),
        "dismissed" => LedgerEntry::Dismissed(body(value)?),
        "reopened" => LedgerEntry::Reopened(body(value)?),
        "release" => LedgerEntry::Release(body(value)?),
        "end" => LedgerEntry::End(body(value)?),
        "owned" => LedgerEntry::Owned(body(value)?),
        "rewinds" => LedgerEntry::Rewinds(body(value)?),
        "evidence" => LedgerEntry::Evidence(body(value)?),
        "loss" => LedgerEntry::Loss(body(value)?),
        "pack" => LedgerEntry::Pack(body::<Pack>(value)?.verified()?),
        "digest" => LedgerEntry::Digest(body(value)?),
        "format" => LedgerEntry::Format(body(value)?),
        _ => return Err(DecodeError::UnknownKind(kind.into())),
    })
}

fn body<T: DeserializeOwned>(value: &[u8]) -> Result<T, DecodeError> {
    // One check of the whole value is faster than one for each string.
    let text = str::from_utf8(value).map_err(<serde_json::Error as serde::de::Error>::custom)?;
    let body: Body<T> = serde_json::from_str(text)?;
    Ok(body.entry)
}
