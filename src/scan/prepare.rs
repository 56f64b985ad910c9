//! The record a dead letter is replayed as: the original, byte for byte, with a few headers that say where it was. Pure.

use super::selected::Letter;
use crate::kafka::TopicPartition;
use crate::kafka::record::{BATCH_OVERHEAD, Header, HeadersWriter, Record};
use crate::kafka::sender::Outgoing;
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

/// Makes records of messages. What they get is written into common memory, so that it costs no more than its bytes.
pub struct RecordBuilder<'p> {
    provenance: &'p Provenance,
    headers: HeadersWriter,
    /// The value that is being written.
    text: String,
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
        Self { provenance, headers: HeadersWriter::default(), text: String::new() }
    }

    /// The message as the source topic still has it.
    pub fn of_original(&mut self, letter: &Letter, original: Record, to: Arc<TopicPartition>) -> Outgoing {
        let timestamp = original.timestamp;
        let replaced =
            |key: &[u8]| key.starts_with(ERRORS) && letter.error_headers.iter().any(|header| header.key == key);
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
        record.headers.iter().filter(|header| keep(header.key)).for_each(|header| self.headers.push(header));
        self.headers.append(&letter.error_headers);
        let Provenance { dead_letter_topic, replay } = self.provenance;
        self.add(REPLAYED_FROM, format_args!("{}", letter.source));
        self.add(DEAD_LETTER, format_args!("{dead_letter_topic}-{}@{}", letter.partition, letter.offset));
        self.add(REPLAY, format_args!("{replay}"));
        self.add(ATTEMPT, format_args!("{}", letter.attempt));
        if let Some(time @ 0..) = timestamp {
            self.add(ORIGINAL_TIMESTAMP, format_args!("{time}"));
        }
        Outgoing { headers: self.headers.take(), ..Outgoing::new(to, record.key, record.value) }
    }

    fn add(&mut self, key: &str, value: fmt::Arguments<'_>) {
        self.text.clear();
        // Memory grows as needed, so that writing to it does not fail.
        let _ = self.text.write_fmt(value);
        self.headers.push(Header::new(key, Some(self.text.as_bytes())));
    }
}

/// The context headers of a dead letter.
pub fn context(letter: &Record) -> impl Iterator<Item = Header<'_>> {
    letter.headers.iter().filter(|header| header.key.starts_with(ERRORS))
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
    use crate::ledger::dead_letter::Cause;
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
            error_headers: Default::default(),
        }
    }

    fn record(headers: Vec<Header<'_>>) -> Record {
        let headers = headers.into_iter().collect();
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
        outgoing.headers.iter().map(|h| (text(h.key), h.value.map(text))).collect()
    }

    #[test]
    fn an_original_keeps_its_bytes_and_order_and_gets_new_provenance() {
        let own = vec![
            Header::new("a", Some(b"1")),
            Header::new("a", None),
            Header::new("redrive.attempt", Some(b"1")),
            Header::new("__dlq.errors.topic", Some(b"somebody else's")),
            Header::new("b", Some(&[0xff])),
        ];
        let sent = RecordBuilder::new(&provenance()).of_original(&letter(), record(own.clone()), to("orders"));
        assert_eq!(sent.headers.iter().take(4).collect::<Vec<_>>(), [own[0], own[1], own[3], own[4]]);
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
        let copied = record(vec![
            Header::new("__dlq.errors.topic", Some(b"orders")),
            Header::new("__dlq.errors.offset", Some(b"77")),
        ]);
        let sent = RecordBuilder::new(&provenance()).of_copy(&letter(), copied, to("orders"));
        let keys: Vec<_> = text(&sent).into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, [REPLAYED_FROM, DEAD_LETTER, REPLAY, ATTEMPT], "the original's time is not known");
    }

    #[test]
    fn the_dead_letters_context_headers_take_the_place_of_the_originals_where_they_are_kept() {
        let mut letter = letter();
        letter.error_headers = [Header::new("__dlq.errors.topic", Some(b"orders"))].into_iter().collect();
        let own = vec![Header::new("__dlq.errors.topic", Some(b"somebody else's")), Header::new("a", None)];
        let sent = RecordBuilder::new(&provenance()).of_original(&letter, record(own), to("scratch"));
        let expected = [("a".to_string(), None), ("__dlq.errors.topic".to_string(), Some("orders".to_string()))];
        assert_eq!(text(&sent)[..2], expected);
    }
}
