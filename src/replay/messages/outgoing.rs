//! The record a dead letter is replayed as: the original, byte for byte, with a few headers that say where it was. Pure.

use super::letter::Letter;
use crate::kafka::TopicPartition;
use crate::kafka::record::{BATCH_OVERHEAD, Header, Record};
use crate::kafka::sender::Outgoing;
use bytes::BytesMut;
use std::fmt::{self, Write};
use std::sync::Arc;

/// All headers Redrive adds begin so. A record that is replayed again gets new ones in their place.
pub const OURS: &[u8] = b"redrive.";
/// The context headers the broker writes into a dead letter begin so (KIP-1191).
pub const ERRORS: &[u8] = b"__dlq.errors.";

pub const REPLAYED_FROM: &str = "redrive.replayed_from";
pub const DEAD_LETTER: &str = "redrive.dead_letter";
pub const REPLAY: &str = "redrive.replay";
pub const ATTEMPT: &str = "redrive.attempt";
pub const ORIGINAL_TIMESTAMP: &str = "redrive.original_timestamp";

/// Bytes of text that share their memory, and those a value mostly has.
const TEXT: usize = 64 << 10;
const ROOM: usize = 256;

/// Makes records of messages. What they get is written into common memory, so that it costs no more than its bytes.
pub struct RecordBuilder<'p> {
    provenance: &'p Provenance,
    text: BytesMut,
}

/// What is the same for all messages of one replay.
#[derive(Clone, Debug)]
pub struct Provenance {
    /// Name of the dead-letter topic.
    pub dead_letter_topic: String,
    /// `<namespace>/<name>/<uid>` of the DLQReplay.
    pub replay: String,
}

impl<'p> RecordBuilder<'p> {
    pub fn new(provenance: &'p Provenance) -> Self {
        Self { provenance, text: BytesMut::new() }
    }

    /// The message as the source topic still has it.
    pub fn of_original(&mut self, letter: &Letter, original: Record, to: Arc<TopicPartition>) -> Outgoing {
        let timestamp = original.timestamp;
        let replaced = |key: &[u8]| letter.error_headers.iter().any(|header| header.key == key);
        self.make(letter, original, Some(timestamp), to, |key| !key.starts_with(OURS) && !replaced(key))
    }

    /// The message as the dead letter holds it: the broker copies key and value, and no header (kafka-facts), so that every
    /// context header in it is the broker's.
    pub fn of_copy(&mut self, letter: &Letter, copy: Record, to: Arc<TopicPartition>) -> Outgoing {
        self.make(letter, copy, None, to, |key| !key.starts_with(OURS) && !key.starts_with(ERRORS))
    }

    fn make(
        &mut self,
        letter: &Letter,
        record: Record,
        timestamp: Option<i64>,
        to: Arc<TopicPartition>,
        keep: impl Fn(&[u8]) -> bool,
    ) -> Outgoing {
        let Record { key, value, mut headers, .. } = record;
        headers.retain(|header| keep(&header.key));
        headers.reserve_exact(letter.error_headers.len() + 5);
        headers.extend(letter.error_headers.iter().cloned());
        let Provenance { dead_letter_topic, replay } = self.provenance;
        headers.extend([
            self.header(REPLAYED_FROM, format_args!("{}", letter.source)),
            self.header(DEAD_LETTER, format_args!("{dead_letter_topic}-{}@{}", letter.partition, letter.offset)),
            self.header(REPLAY, format_args!("{replay}")),
            self.header(ATTEMPT, format_args!("{}", letter.attempt)),
        ]);
        let time = timestamp.filter(|time| *time >= 0);
        headers.extend(time.map(|time| self.header(ORIGINAL_TIMESTAMP, format_args!("{time}"))));
        Outgoing::new(to, key, value, headers)
    }

    fn header(&mut self, key: &'static str, value: fmt::Arguments<'_>) -> Header {
        if self.text.capacity() < ROOM {
            self.text = BytesMut::with_capacity(TEXT);
        }
        // Memory grows as needed, so that writing to it does not fail.
        let _ = self.text.write_fmt(value);
        Header { key: key.as_bytes().into(), value: Some(self.text.split().freeze()) }
    }
}

/// Bytes by which a record sent alone in a batch is larger than it was among others, at most: the batch's own, and our
/// headers with names of these lengths in them.
pub fn most_added(names: [usize; 3]) -> usize {
    const KEYS: [&str; 5] = [REPLAYED_FROM, DEAD_LETTER, REPLAY, ATTEMPT, ORIGINAL_TIMESTAMP];
    /// Partition and offset twice, the replay's uid, an attempt and a time, and the lengths of five headers.
    const NUMBERS: usize = 200;
    let text: usize = KEYS.iter().map(|key| key.len()).chain(names).sum();
    BATCH_OVERHEAD + NUMBERS + text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::Coordinates;
    use crate::kafka::dead_letter::Cause;
    use bytes::Bytes;

    fn letter() -> Letter {
        Letter {
            partition: 1,
            offset: 9,
            timestamp: 1_000,
            source: Coordinates::new("orders", 2, 77),
            cause: Cause::Rejected,
            deliveries: Some(1),
            attempt: 2,
            has_copy: true,
            error_headers: vec![],
        }
    }

    fn header(key: &str, value: Option<&[u8]>) -> Header {
        Header::new(key, value)
    }

    fn record(headers: Vec<Header>) -> Record {
        Record { partition: 2, offset: 77, timestamp: 500, key: None, value: Some(Bytes::new()), headers, codec: None }
    }

    fn provenance() -> Provenance {
        Provenance { dead_letter_topic: "dlq.orders".into(), replay: "shop/fixed/u1".into() }
    }

    fn to(topic: &str) -> Arc<TopicPartition> {
        Arc::new(TopicPartition::new(topic, 2))
    }

    fn text(outgoing: &Outgoing) -> Vec<(String, Option<String>)> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        outgoing.headers.iter().map(|h| (text(&h.key), h.value.as_deref().map(text))).collect()
    }

    #[test]
    fn an_original_keeps_its_bytes_and_order_and_gets_new_provenance() {
        let own = vec![
            header("a", Some(b"1")),
            header("a", None),
            header("redrive.attempt", Some(b"1")),
            header("__dlq.errors.topic", Some(b"somebody else's")),
            header("b", Some(&[0xff])),
        ];
        let sent = RecordBuilder::new(&provenance()).of_original(&letter(), record(own.clone()), to("orders"));
        assert_eq!(sent.headers[..4], [own[0].clone(), own[1].clone(), own[3].clone(), own[4].clone()]);
        assert_eq!((sent.key.clone(), sent.value.clone()), (None, Some(Bytes::new())));
        let expected = [
            ("redrive.replayed_from", "orders-2@77"),
            ("redrive.dead_letter", "dlq.orders-1@9"),
            ("redrive.replay", "shop/fixed/u1"),
            ("redrive.attempt", "2"),
            ("redrive.original_timestamp", "500"),
        ];
        let expected: Vec<_> = expected.map(|(k, v)| (k.to_string(), Some(v.to_string()))).into();
        assert_eq!(text(&sent)[4..], expected);
    }

    #[test]
    fn a_copy_is_sent_without_the_brokers_context_headers() {
        let copied =
            record(vec![header("__dlq.errors.topic", Some(b"orders")), header("__dlq.errors.offset", Some(b"77"))]);
        let sent = RecordBuilder::new(&provenance()).of_copy(&letter(), copied, to("orders"));
        let keys: Vec<_> = text(&sent).into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, [REPLAYED_FROM, DEAD_LETTER, REPLAY, ATTEMPT], "the original's time is not known");
    }

    #[test]
    fn the_dead_letters_context_headers_take_the_place_of_the_originals_where_they_are_kept() {
        let mut letter = letter();
        letter.error_headers = vec![header("__dlq.errors.topic", Some(b"orders"))];
        let own = vec![header("__dlq.errors.topic", Some(b"somebody else's")), header("a", None)];
        let sent = RecordBuilder::new(&provenance()).of_original(&letter, record(own), to("scratch"));
        let expected = [("a".to_string(), None), ("__dlq.errors.topic".to_string(), Some("orders".to_string()))];
        assert_eq!(text(&sent)[..2], expected);
    }
}
