//! Builds the record that a replay sends, and checks it against the limits of the target topic.
//! Pure.
//!
//! The record is the original or its edit, byte for byte, plus a few provenance headers. A preview
//! keeps no records, so it checks the same [`TargetLimits`] with an upper bound for the size of
//! those headers.

mod limits;

pub use self::limits::{LimitViolation, TargetLimits};
use crate::format::Format;
use crate::format::REDRIVE_PREFIX;
use crate::format::broker::CONTEXT_PREFIX;
use crate::kafka::record::{BATCH_OVERHEAD, Header, HeadersWriter, Record};
use crate::kafka::sender::OutgoingRecord;
use crate::kafka::{TopicId, TopicPartition, topic_id_text};
use crate::ledger::Position;
use crate::message::selected::SelectedDeadLetter;
use std::sync::Arc;

pub const ORIGIN: &str = "redrive.origin";
pub const REPLAYED_FROM: &str = "redrive.replayed_from";
pub const DEAD_LETTER: &str = "redrive.dead_letter";
pub const REPLAY: &str = "redrive.replay";
pub const ATTEMPT: &str = "redrive.attempt";
/// The group that the record is meant for, so that other consumers can skip it.
pub const GROUP: &str = "redrive.group";
pub const ORIGINAL_TIMESTAMP: &str = "redrive.original_timestamp";
/// The digest of the latest edit that changed the message.
pub const EDITED: &str = "redrive.edited";

/// Builds replayed records. Their headers share one buffer, which avoids an allocation per record.
pub struct RecordBuilder<'p> {
    provenance: &'p Provenance,
    headers: HeadersWriter,
    /// A reused buffer for formatting header values.
    text: String,
    /// The last origin's topic ID, and how the header ends for it.
    origin_id: (TopicId, String),
}

/// The header values that all records of one replay share.
#[derive(Clone, Debug)]
pub struct Provenance {
    /// Name of the dead-letter topic.
    pub dead_letter_topic: String,
    /// `<namespace>/<name>/<uid>` of the DLQReplay.
    pub replay: String,
    /// The settling group, or else the queue's.
    pub group: String,
    /// The format of the dead letters.
    pub format: Format,
}

impl<'p> RecordBuilder<'p> {
    pub fn new(provenance: &'p Provenance) -> Self {
        Self {
            provenance,
            headers: HeadersWriter::default(),
            text: String::new(),
            origin_id: (TopicId::nil(), String::new()),
        }
    }

    /// Builds the record from the original in the source topic.
    pub fn build_from_original(
        &mut self,
        dead_letter: &SelectedDeadLetter,
        original: Record,
        to: Arc<TopicPartition>,
    ) -> OutgoingRecord {
        let timestamp = original_timestamp(dead_letter, &original);
        let is_overridden = |key: &[u8]| {
            key.starts_with(CONTEXT_PREFIX)
                && dead_letter
                    .error_headers
                    .iter()
                    .any(|header| header.key == key)
        };
        let format = &self.provenance.format;
        self.build(dead_letter, original, timestamp, to, |key| {
            (!key.starts_with(REDRIVE_PREFIX) || is_inherited(dead_letter, key))
                && !is_overridden(key)
                && !format.is_stale_header(key)
        })
    }

    /// Builds the record from the dead letter itself, without the headers that its writer added.
    pub fn build_from_embedded(
        &mut self,
        dead_letter: &SelectedDeadLetter,
        embedded: Record,
        to: Arc<TopicPartition>,
    ) -> OutgoingRecord {
        let format = &self.provenance.format;
        self.build(dead_letter, embedded, None, to, |key| {
            (!key.starts_with(REDRIVE_PREFIX) || is_inherited(dead_letter, key))
                && !format.is_context_header(key)
        })
    }

    /// Marks a built record as changed by the edit with this digest.
    pub fn mark_edited(&mut self, record: &mut OutgoingRecord, digest: &str) {
        let others = record
            .headers
            .iter()
            .filter(|header| header.key != EDITED.as_bytes());
        others.for_each(|header| self.headers.push(header));
        self.headers
            .push(Header::new(EDITED, Some(digest.as_bytes())));
        record.headers = self.headers.take();
    }

    fn build(
        &mut self,
        dead_letter: &SelectedDeadLetter,
        record: Record,
        timestamp: Option<i64>,
        to: Arc<TopicPartition>,
        keep: impl Fn(&[u8]) -> bool,
    ) -> OutgoingRecord {
        record
            .headers
            .iter()
            .filter(|header| keep(header.key))
            .for_each(|header| self.headers.push(header));
        self.headers.append(&dead_letter.error_headers);
        let Provenance {
            dead_letter_topic,
            replay,
            group,
            ..
        } = self.provenance;
        let source = dead_letter.source.record();
        self.add_position(REPLAYED_FROM, Position::new(source, TopicId::nil()));
        let own = Position {
            topic: dead_letter_topic,
            id: TopicId::nil(),
            partition: dead_letter.partition,
            offset: dead_letter.offset,
        };
        self.add_position(DEAD_LETTER, own);
        self.add(REPLAY, replay);
        self.add(GROUP, group);
        self.add(ATTEMPT, itoa::Buffer::new().format(dead_letter.attempt));
        self.add_position(ORIGIN, dead_letter.origin());
        if let Some(time) = timestamp {
            self.add(ORIGINAL_TIMESTAMP, itoa::Buffer::new().format(time));
        }

        OutgoingRecord {
            headers: self.headers.take(),
            ..OutgoingRecord::new(to, record.key, record.value)
        }
    }

    fn add(&mut self, key: &str, value: &str) {
        self.headers.push(Header::new(key, Some(value.as_bytes())));
    }

    /// Writes the same text as `Display`, which would take longer than the rest of a small record.
    fn add_position(&mut self, key: &str, at: Position<'_>) {
        let (mut partition, mut offset) = (itoa::Buffer::new(), itoa::Buffer::new());
        self.text.clear();
        self.text.extend([
            at.topic,
            "-",
            partition.format(at.partition),
            "@",
            offset.format(at.offset),
        ]);
        if !at.id.is_nil() {
            if self.origin_id.0 != at.id {
                self.origin_id = (at.id, format!("/{}", topic_id_text(at.id)));
            }
            self.text.push_str(&self.origin_id.1);
        }
        self.headers
            .push(Header::new(key, Some(self.text.as_bytes())));
    }
}

/// The mark of an earlier edit stays, provided that the ledger says that a replay wrote the record.
fn is_inherited(dead_letter: &SelectedDeadLetter, key: &[u8]) -> bool {
    key == EDITED.as_bytes() && dead_letter.replayed_from.is_some()
}

/// When a producer first wrote the message, if that is known. `record` is the one that failed. Its
/// header is trusted only if the ledger says that a replay wrote it.
pub fn original_timestamp(dead_letter: &SelectedDeadLetter, record: &Record) -> Option<i64> {
    let timestamp = match dead_letter.replayed_from {
        Some(_) => str::from_utf8(record.header(ORIGINAL_TIMESTAMP)?)
            .ok()?
            .parse()
            .ok()?,
        None => record.timestamp,
    };
    (timestamp >= 0).then_some(timestamp)
}

/// The context headers of a dead letter.
pub fn context_headers(dead_letter: &Record) -> impl Iterator<Item = Header<'_>> {
    dead_letter
        .headers
        .iter()
        .filter(|header| header.key.starts_with(CONTEXT_PREFIX))
}

/// An upper bound on how much a replay grows a record that is sent alone: the record batch overhead
/// plus the provenance headers. `name_lengths` are those of the dead-letter topic, the source
/// topic, the origin's topic, the replay and the group.
pub fn max_overhead(name_lengths: [usize; 5]) -> usize {
    const KEYS: [&str; 7] = [
        REPLAYED_FROM,
        DEAD_LETTER,
        REPLAY,
        GROUP,
        ATTEMPT,
        ORIGIN,
        ORIGINAL_TIMESTAMP,
    ];
    /// Covers three partitions and offsets, a topic ID, the replay's UID, the attempt, a timestamp
    /// and the length fields.
    const NUMBERS: usize = 240;
    let text: usize = KEYS.iter().map(|key| key.len()).chain(name_lengths).sum();
    BATCH_OVERHEAD + NUMBERS + text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::{Coordinates, TopicId};
    use crate::ledger::Origin;
    use crate::ledger::dead_letter::Source;
    use bytes::Bytes;

    fn dead_letter() -> SelectedDeadLetter {
        SelectedDeadLetter {
            attempt: 2,
            ..SelectedDeadLetter::new(
                1,
                9,
                Source::Known(Coordinates::new("orders", 2, 77)),
                TopicId::from_u128(1),
            )
        }
    }

    fn record(headers: Vec<Header<'_>>) -> Record {
        let headers = headers.into_iter().collect();
        Record {
            partition: 2,
            offset: 77,
            timestamp: 500,
            key: None,
            value: Some(Bytes::new()),
            headers,
            codec: None,
            producer_id: -1,
        }
    }

    fn provenance() -> Provenance {
        Provenance {
            dead_letter_topic: "dlq.orders".into(),
            replay: "shop/fixed/u1".into(),
            group: "billing".into(),
            format: Format::default(),
        }
    }

    fn to(topic: &str) -> Arc<TopicPartition> {
        Arc::new(TopicPartition::new(topic, 2))
    }

    fn text(outgoing: &OutgoingRecord) -> Vec<(String, Option<String>)> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        outgoing
            .headers
            .iter()
            .map(|header| (text(header.key), header.value.map(text)))
            .collect()
    }

    #[test]
    fn original_keeps_its_headers_and_gets_new_provenance() {
        let original_headers = vec![
            Header::new("a", Some(b"1")),
            Header::new("a", None),
            Header::new("redrive.attempt", Some(b"1")),
            Header::new("__dlq.errors.topic", Some(b"from the producer")),
            Header::new("b", Some(&[0xff])),
        ];
        let sent = RecordBuilder::new(&provenance()).build_from_original(
            &dead_letter(),
            record(original_headers.clone()),
            to("orders"),
        );
        assert_eq!(
            sent.headers.iter().take(4).collect::<Vec<_>>(),
            [
                original_headers[0],
                original_headers[1],
                original_headers[3],
                original_headers[4]
            ]
        );
        assert_eq!(
            (sent.key.clone(), sent.value.clone()),
            (None, Some(Bytes::new()))
        );
        let expected = [
            ("redrive.replayed_from", "orders-2@77"),
            ("redrive.dead_letter", "dlq.orders-1@9"),
            ("redrive.replay", "shop/fixed/u1"),
            ("redrive.group", "billing"),
            ("redrive.attempt", "2"),
            ("redrive.origin", "orders-2@77/AAAAAAAAAAAAAAAAAAAAAQ"),
            ("redrive.original_timestamp", "500"),
        ];
        let expected: Vec<_> = expected
            .map(|(k, v)| (k.to_string(), Some(v.to_string())))
            .into();
        assert_eq!(text(&sent)[4..], expected);
    }

    #[test]
    fn origin_and_timestamp_pass_through_only_if_the_ledger_confirms_the_replay() {
        let headers = || {
            vec![
                Header::new(ORIGIN, Some(b"forged-0@1")),
                Header::new(ORIGINAL_TIMESTAMP, Some(b"7")),
            ]
        };
        let origin = Origin {
            at: Coordinates::new("orders", 2, 5),
            id: TopicId::nil(),
        };
        let returned = SelectedDeadLetter {
            replayed_from: Some(Box::new(origin)),
            ..dead_letter()
        };
        for (dead_letter, origin, time) in [
            (returned, "orders-2@5", "7"),
            (dead_letter(), "orders-2@77/AAAAAAAAAAAAAAAAAAAAAQ", "500"),
        ] {
            let sent = RecordBuilder::new(&provenance()).build_from_original(
                &dead_letter,
                record(headers()),
                to("orders"),
            );
            let expected = [(ORIGIN, origin), (ORIGINAL_TIMESTAMP, time)]
                .map(|(key, value)| (key.into(), Some(value.into())));
            assert_eq!(text(&sent)[5..], expected);
        }
    }

    #[test]
    fn embedded_payload_drops_context_headers() {
        let embedded = record(vec![
            Header::new("__dlq.errors.topic", Some(b"orders")),
            Header::new("__dlq.errors.offset", Some(b"77")),
        ]);
        let sent = RecordBuilder::new(&provenance()).build_from_embedded(
            &dead_letter(),
            embedded,
            to("orders"),
        );
        let keys: Vec<_> = text(&sent).into_iter().map(|(key, _)| key).collect();
        assert_eq!(
            keys,
            [REPLAYED_FROM, DEAD_LETTER, REPLAY, GROUP, ATTEMPT, ORIGIN],
            "the original timestamp is unknown"
        );
    }

    #[test]
    fn forwarded_context_headers_override_original_ones() {
        let mut dead_letter = dead_letter();
        dead_letter.error_headers = [Header::new("__dlq.errors.topic", Some(b"orders"))]
            .into_iter()
            .collect();
        let original_headers = vec![
            Header::new("__dlq.errors.topic", Some(b"from the producer")),
            Header::new("a", None),
        ];
        let sent = RecordBuilder::new(&provenance()).build_from_original(
            &dead_letter,
            record(original_headers),
            to("scratch"),
        );
        let expected = [
            ("a".to_string(), None),
            ("__dlq.errors.topic".to_string(), Some("orders".to_string())),
        ];
        assert_eq!(text(&sent)[..2], expected);
    }
}
