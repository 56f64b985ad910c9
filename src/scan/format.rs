//! What a dead letter of a share group says of the record it stands for (KIP-1191).
//!
//! The broker writes six headers, all UTF-8 text, numbers in decimal. It copies none of the original's own headers.

use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::ledger::dead_letter::{Cause, DeadLetter};
use std::borrow::Cow;

const TOPIC: &str = "__dlq.errors.topic";
const PARTITION: &str = "__dlq.errors.partition";
const OFFSET: &str = "__dlq.errors.offset";
const GROUP: &str = "__dlq.errors.group";
const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
const MESSAGE: &str = "__dlq.errors.message";
/// Named by the KIP's text, written by no broker up to 4.4; read where a later one does.
const EXCEPTION_CLASS: &str = "__dlq.errors.exception.class.name";
const EXCEPTION_MESSAGE: &str = "__dlq.errors.exception.message";

const REJECTED: &str = "Offset rejected by client.";
const DELIVERY_LIMIT: &str = "Offset delivery count exceeded the threshold.";

/// Bytes of a dead letter's context headers that are held in memory. A broker writes about 200, beside the names of topic and group.
pub const MOST_CONTEXT: usize = 4 << 10;
/// Bytes that an error quotes of a header.
const QUOTED: usize = 40;

/// Why a record of a dead-letter topic is no dead letter that can be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotADeadLetter {
    #[error("the record has no header {0}, or it is null")]
    FindHeader(&'static str),
    #[error("the header {0} is not UTF-8 text")]
    DecodeHeader(&'static str),
    #[error("the header {0} is empty")]
    FillHeader(&'static str),
    #[error("the header {TOPIC} is no name that a topic can have")]
    NameTopic,
    #[error("the header {header} should be a number from 0 up, but is \"{value}\"")]
    ParseNumber { header: &'static str, value: String },
}

/// The longest name of a topic.
const LONGEST_NAME: usize = 249;

/// Reads the headers of a record of a dead-letter topic. Anyone may write to such a topic, so nothing about them is assumed.
pub fn read(record: &Record) -> Result<DeadLetter, NotADeadLetter> {
    let headers = &Known::of(record);
    let source = Coordinates {
        topic: topic(headers)?,
        partition: required(number(headers, PARTITION)?, PARTITION)?,
        offset: required(number(headers, OFFSET)?, OFFSET)?,
    };
    let (cause, message) = cause(headers)?;
    Ok(DeadLetter {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        group: name(headers, GROUP)?,
        source,
        cause,
        message,
        deliveries: number(headers, DELIVERY_COUNT)?,
        has_copy: record.key.is_some() || record.value.is_some(),
    })
}

/// The last value of each header that is read, found in one pass.
struct Known<'r>([Option<&'r [u8]>; 8]);

impl<'r> Known<'r> {
    fn of(record: &'r Record) -> Self {
        let mut values = [None; 8];
        for header in record.headers.iter() {
            if let Some(place) = Self::place(header.key) {
                values[place] = header.value;
            }
        }
        Self(values)
    }

    fn get(&self, header: &str) -> Option<&'r [u8]> {
        self.0[Self::place(header.as_bytes())?]
    }

    fn place(key: &[u8]) -> Option<usize> {
        let all = [TOPIC, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE, EXCEPTION_MESSAGE, EXCEPTION_CLASS];
        all.iter().position(|known| known.as_bytes() == key)
    }
}

/// With the broker's own words. Nearly all are one of two.
fn cause(headers: &Known<'_>) -> Result<(Cause, Cow<'static, str>), NotADeadLetter> {
    Ok(match message(headers)? {
        REJECTED => (Cause::Rejected, REJECTED.into()),
        DELIVERY_LIMIT => (Cause::DeliveryLimit, DELIVERY_LIMIT.into()),
        other => (Cause::Other, cut(other, MOST_CONTEXT).into()),
    })
}

fn cut(text: &str, most: usize) -> String {
    match text.char_indices().find(|(at, _)| *at >= most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn message<'r>(headers: &Known<'r>) -> Result<&'r str, NotADeadLetter> {
    for header in [MESSAGE, EXCEPTION_MESSAGE, EXCEPTION_CLASS] {
        if let Some(text) = text(headers, header)? {
            return Ok(text);
        }
    }
    Ok("")
}

fn text<'r>(headers: &Known<'r>, header: &'static str) -> Result<Option<&'r str>, NotADeadLetter> {
    let bytes = headers.get(header);
    bytes.map(str::from_utf8).transpose().map_err(|_| NotADeadLetter::DecodeHeader(header))
}

fn name(headers: &Known<'_>, header: &'static str) -> Result<String, NotADeadLetter> {
    let name = required(text(headers, header)?, header)?;
    if name.is_empty() { Err(NotADeadLetter::FillHeader(header)) } else { Ok(name.to_owned()) }
}

/// A name that no topic can have was not written by a broker.
fn topic(headers: &Known<'_>) -> Result<String, NotADeadLetter> {
    let name = name(headers, TOPIC)?;
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let named = name.len() <= LONGEST_NAME && name.bytes().all(legal);
    if named { Ok(name) } else { Err(NotADeadLetter::NameTopic) }
}

fn number<N>(headers: &Known<'_>, header: &'static str) -> Result<Option<N>, NotADeadLetter>
where
    N: std::str::FromStr + PartialOrd + Default,
{
    let Some(digits) = text(headers, header)? else { return Ok(None) };
    let number = digits.parse().ok().filter(|number: &N| *number >= N::default());
    number.map(Some).ok_or_else(|| NotADeadLetter::ParseNumber { header, value: cut(digits, QUOTED) })
}

fn required<T>(found: Option<T>, header: &'static str) -> Result<T, NotADeadLetter> {
    found.ok_or(NotADeadLetter::FindHeader(header))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::record::Header;
    use bytes::Bytes;
    use proptest::prelude::*;

    fn letter() -> Record {
        let headers = [
            (TOPIC, "orders"),
            (PARTITION, "3"),
            (OFFSET, "41"),
            (GROUP, "billing"),
            (DELIVERY_COUNT, "5"),
            (MESSAGE, DELIVERY_LIMIT),
        ];
        let headers = headers.map(|(key, value)| Header::new(key, Some(value.as_bytes())));
        Record {
            partition: 1,
            offset: 7,
            timestamp: 99,
            key: None,
            value: None,
            headers: headers.into_iter().collect(),
            codec: None,
        }
    }

    fn without(key: &str) -> Record {
        Record { headers: letter().headers.iter().filter(|header| header.key != key.as_bytes()).collect(), ..letter() }
    }

    fn add(record: Record, key: &str, value: Option<&[u8]>) -> Record {
        Record { headers: record.headers.iter().chain([Header::new(key, value)]).collect(), ..record }
    }

    /// The last header of a key counts.
    fn with(key: &str, value: Option<&[u8]>) -> Record {
        add(letter(), key, value)
    }

    #[test]
    fn a_dead_letter_names_its_message() {
        let read = read(&letter()).unwrap();
        let expected = DeadLetter {
            partition: 1,
            offset: 7,
            timestamp: 99,
            group: "billing".into(),
            source: Coordinates::new("orders", 3, 41),
            cause: Cause::DeliveryLimit,
            message: DELIVERY_LIMIT.into(),
            deliveries: Some(5),
            has_copy: false,
        };
        assert_eq!(read, expected);
    }

    #[test]
    fn the_broker_s_words_decide_the_cause() {
        let cause = |text: &str| read(&with(MESSAGE, Some(text.as_bytes()))).unwrap().cause;
        assert_eq!(cause("Offset rejected by client."), Cause::Rejected);
        assert_eq!(cause("Offset delivery count exceeded the threshold."), Cause::DeliveryLimit);
        assert_eq!(cause("offset rejected by client"), Cause::Other);
    }

    #[test]
    fn exception_headers_stand_in_for_the_message() {
        let record = without(MESSAGE);
        assert_eq!(read(&record).unwrap().message, "");
        let record = add(record, EXCEPTION_CLASS, Some(b"a.B"));
        assert_eq!(read(&record).unwrap().message, "a.B");
        let record = add(record, EXCEPTION_MESSAGE, Some(b"broken"));
        let read = read(&record).unwrap();
        assert_eq!((&*read.message, read.cause), ("broken", Cause::Other));
    }

    #[test]
    fn an_empty_value_is_a_copy_and_a_null_one_is_none() {
        let mut record = letter();
        record.value = Some(Bytes::new());
        assert!(read(&record).unwrap().has_copy);
    }

    #[test]
    fn each_malformed_header_is_named() {
        for header in [TOPIC, PARTITION, OFFSET, GROUP] {
            let record = without(header);
            assert_eq!(read(&record), Err(NotADeadLetter::FindHeader(header)));
            assert_eq!(read(&with(header, None)), Err(NotADeadLetter::FindHeader(header)));
        }
        for header in [TOPIC, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE] {
            assert_eq!(read(&with(header, Some(b"\xff"))), Err(NotADeadLetter::DecodeHeader(header)));
        }
        for header in [TOPIC, GROUP] {
            assert_eq!(read(&with(header, Some(b""))), Err(NotADeadLetter::FillHeader(header)));
        }
        for header in [PARTITION, OFFSET, DELIVERY_COUNT] {
            for value in ["", "-1", "x", "99999999999999999999"] {
                let expected = NotADeadLetter::ParseNumber { header, value: value.into() };
                assert_eq!(read(&with(header, Some(value.as_bytes()))), Err(expected));
            }
        }
    }

    #[test]
    fn only_the_start_of_a_huge_header_is_held() {
        let huge = "€".repeat(100_000);
        assert_eq!(read(&with(MESSAGE, Some(huge.as_bytes()))).unwrap().message, "€".repeat(1366) + "…");
        let expected = NotADeadLetter::ParseNumber { header: OFFSET, value: "€".repeat(14) + "…" };
        assert_eq!(read(&with(OFFSET, Some(huge.as_bytes()))), Err(expected));
    }

    #[test]
    fn a_missing_delivery_count_is_unknown() {
        assert_eq!(read(&with(DELIVERY_COUNT, None)).unwrap().deliveries, None);
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_or_refused(header in 0..6usize, value in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..30))) {
            let headers = [TOPIC, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE];
            let _ = read(&with(headers[header], value.as_deref()));
        }
    }

    #[test]
    fn a_source_that_no_topic_can_be_called_is_refused() {
        for name in ["x".repeat(250).as_str(), "or ders", "orders/1", "b\u{e4}r"] {
            let record = with(TOPIC, Some(name.as_bytes()));
            assert_eq!(read(&record), Err(NotADeadLetter::NameTopic), "{name}");
        }
    }
}
