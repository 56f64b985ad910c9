//! Parses the context headers of a share group's dead letter (KIP-1191).
//!
//! The broker writes six headers, all UTF-8 text, with numbers in decimal. It copies none of the
//! original record's headers.

use super::{ParseDeadLetterError, check_offset};
use crate::api::text::is_topic_name;
use crate::kafka::Coordinates;
use crate::kafka::record::Record;
use crate::ledger::dead_letter::{Cause, DeadLetter, Source};
use std::borrow::Cow;

/// The prefix of all context headers.
pub const CONTEXT_PREFIX: &[u8] = b"__dlq.errors.";

pub(super) const TOPIC: &str = "__dlq.errors.topic";
const PARTITION: &str = "__dlq.errors.partition";
pub const OFFSET: &str = "__dlq.errors.offset";
pub(super) const GROUP: &str = "__dlq.errors.group";
const DELIVERY_COUNT: &str = "__dlq.errors.delivery.count";
const MESSAGE: &str = "__dlq.errors.message";
/// The KIP names these two headers, but no broker up to 4.4 writes them. They are read in case a
/// later one does.
const EXCEPTION_CLASS: &str = "__dlq.errors.exception.class.name";
const EXCEPTION_MESSAGE: &str = "__dlq.errors.exception.message";

const REJECTED: &str = "Offset rejected by client.";
const DELIVERY_LIMIT: &str = "Offset delivery count exceeded the threshold.";

/// Limits the bytes of context headers held per dead letter. A broker writes about 200, plus the
/// topic and group names.
pub const MAX_CONTEXT_BYTES: usize = 4 << 10;
/// Limits the bytes of a header value that an error message quotes.
const MAX_QUOTED_BYTES: usize = 40;

pub fn parse(record: &Record) -> Result<DeadLetter, ParseDeadLetterError> {
    let headers = ContextHeaders::new(record);
    let source = Coordinates {
        topic: topic(&headers)?,
        partition: required(number(headers.partition, PARTITION)?, PARTITION)?,
        offset: check_offset(OFFSET, required(number(headers.offset, OFFSET)?, OFFSET)?)?,
    };
    let (cause, message) = cause(&headers)?;
    Ok(DeadLetter {
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        group: name(headers.group, GROUP)?,
        source: Source::Known(source),
        original_timestamp: None,
        text_key: None,
        key_hash: None,
        cause,
        message,
        deliveries: number(headers.delivery_count, DELIVERY_COUNT)?,
        has_payload: (record.key.is_some() || record.value.is_some()) && !copies_marker(record),
        is_exact: true,
        has_exact_value: true,
        marks: Default::default(),
        suspicion: Default::default(),
    })
}

/// A broker copies a transaction marker like any record. Such a copy is never sent, and the source
/// shows whether it was one.
fn copies_marker(record: &Record) -> bool {
    // The key is a version and the marker's type. The value is a version and the coordinator's
    // epoch.
    matches!(
        (record.key.as_deref(), record.value.as_deref()),
        (Some([0, 0, 0, 0 | 1]), Some([0, 0, _, _, _, _]))
    )
}

/// The last value of each context header, collected in one pass.
#[derive(Default)]
struct ContextHeaders<'r> {
    topic: Value<'r>,
    partition: Value<'r>,
    offset: Value<'r>,
    group: Value<'r>,
    delivery_count: Value<'r>,
    message: Value<'r>,
    exception_message: Value<'r>,
    exception_class: Value<'r>,
}

type Value<'r> = Option<&'r [u8]>;

impl<'r> ContextHeaders<'r> {
    fn new(record: &'r Record) -> Self {
        let mut found = Self::default();
        for header in record.headers.iter() {
            let field = match header.key {
                key if key == TOPIC.as_bytes() => &mut found.topic,
                key if key == PARTITION.as_bytes() => &mut found.partition,
                key if key == OFFSET.as_bytes() => &mut found.offset,
                key if key == GROUP.as_bytes() => &mut found.group,
                key if key == DELIVERY_COUNT.as_bytes() => &mut found.delivery_count,
                key if key == MESSAGE.as_bytes() => &mut found.message,
                key if key == EXCEPTION_MESSAGE.as_bytes() => &mut found.exception_message,
                key if key == EXCEPTION_CLASS.as_bytes() => &mut found.exception_class,
                _ => continue,
            };
            *field = header.value;
        }
        found
    }
}

/// Returns the cause and the broker's error text. Nearly every dead letter has one of two texts,
/// which are not allocated.
fn cause(headers: &ContextHeaders<'_>) -> Result<(Cause, Cow<'static, str>), ParseDeadLetterError> {
    // Comparing the bytes is faster than validating them.
    let known = [REJECTED, DELIVERY_LIMIT]
        .into_iter()
        .find(|text| headers.message == Some(text.as_bytes()));
    let message = match known {
        Some(text) => text,
        None => message(headers)?,
    };
    Ok(match message {
        REJECTED => (Cause::Rejected, REJECTED.into()),
        DELIVERY_LIMIT => (Cause::DeliveryLimit, DELIVERY_LIMIT.into()),
        other => (Cause::Other, truncate(other, MAX_CONTEXT_BYTES).into()),
    })
}

fn truncate(text: &str, max_bytes: usize) -> String {
    match text.char_indices().find(|(index, _)| *index >= max_bytes) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn message<'r>(headers: &ContextHeaders<'r>) -> Result<&'r str, ParseDeadLetterError> {
    for (value, header) in [
        (headers.message, MESSAGE),
        (headers.exception_message, EXCEPTION_MESSAGE),
        (headers.exception_class, EXCEPTION_CLASS),
    ] {
        if let Some(text) = text(value, header)? {
            return Ok(text);
        }
    }
    Ok("")
}

fn text<'r>(
    value: Value<'r>,
    header: &'static str,
) -> Result<Option<&'r str>, ParseDeadLetterError> {
    value
        .map(str::from_utf8)
        .transpose()
        .map_err(|_| ParseDeadLetterError::InvalidUtf8(header))
}

fn name(value: Value<'_>, header: &'static str) -> Result<String, ParseDeadLetterError> {
    let name = required(text(value, header)?, header)?;
    if name.is_empty() {
        Err(ParseDeadLetterError::EmptyHeader(header))
    } else {
        Ok(name.to_owned())
    }
}

/// Rejects an invalid topic name, because no broker can have written it.
fn topic(headers: &ContextHeaders<'_>) -> Result<String, ParseDeadLetterError> {
    let name = name(headers.topic, TOPIC)?;
    if is_topic_name(&name) {
        Ok(name)
    } else {
        Err(ParseDeadLetterError::InvalidTopicName)
    }
}

fn number<N>(value: Value<'_>, header: &'static str) -> Result<Option<N>, ParseDeadLetterError>
where
    N: std::str::FromStr + PartialOrd + Default,
{
    let Some(digits) = text(value, header)? else {
        return Ok(None);
    };
    match digits.parse::<N>() {
        Ok(number) if number >= N::default() => Ok(Some(number)),
        _ => Err(ParseDeadLetterError::InvalidNumber {
            header,
            value: truncate(digits, MAX_QUOTED_BYTES),
        }),
    }
}

fn required<T>(value: Option<T>, header: &'static str) -> Result<T, ParseDeadLetterError> {
    value.ok_or(ParseDeadLetterError::MissingHeader(header))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::record::Header;
    use bytes::Bytes;
    use proptest::prelude::*;

    fn dead_letter() -> Record {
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
            producer_id: -1,
        }
    }

    fn without(key: &str) -> Record {
        Record {
            headers: dead_letter()
                .headers
                .iter()
                .filter(|header| header.key != key.as_bytes())
                .collect(),
            ..dead_letter()
        }
    }

    fn add(record: Record, key: &str, value: Option<&[u8]>) -> Record {
        Record {
            headers: record
                .headers
                .iter()
                .chain([Header::new(key, value)])
                .collect(),
            ..record
        }
    }

    /// Appends a header, which overrides an earlier one with the same key.
    fn with(key: &str, value: Option<&[u8]>) -> Record {
        add(dead_letter(), key, value)
    }

    #[test]
    fn parses_all_headers() {
        let parsed = parse(&dead_letter()).unwrap();
        let expected = DeadLetter {
            partition: 1,
            offset: 7,
            timestamp: 99,
            group: "billing".into(),
            source: Source::Known(Coordinates::new("orders", 3, 41)),
            original_timestamp: None,
            text_key: None,
            key_hash: None,
            cause: Cause::DeliveryLimit,
            message: DELIVERY_LIMIT.into(),
            deliveries: Some(5),
            has_payload: false,
            is_exact: true,
            has_exact_value: true,
            marks: Default::default(),
            suspicion: Default::default(),
        };
        assert_eq!(parsed, expected);
    }

    #[test]
    fn offset_that_no_log_can_have_is_rejected() {
        let parsed = parse(&with(OFFSET, Some(i64::MAX.to_string().as_bytes())));
        assert_eq!(
            parsed.err(),
            Some(ParseDeadLetterError::OffsetTooLarge(OFFSET.into()))
        );
    }

    #[test]
    fn error_text_determines_cause() {
        let cause = |text: &str| parse(&with(MESSAGE, Some(text.as_bytes()))).unwrap().cause;
        assert_eq!(cause("Offset rejected by client."), Cause::Rejected);
        assert_eq!(
            cause("Offset delivery count exceeded the threshold."),
            Cause::DeliveryLimit
        );
        assert_eq!(cause("offset rejected by client"), Cause::Other);
    }

    #[test]
    fn falls_back_to_exception_headers() {
        let record = without(MESSAGE);
        assert_eq!(parse(&record).unwrap().message, "");
        let record = add(record, EXCEPTION_CLASS, Some(b"a.B"));
        assert_eq!(parse(&record).unwrap().message, "a.B");
        let record = add(record, EXCEPTION_MESSAGE, Some(b"broken"));
        let parsed = parse(&record).unwrap();
        assert_eq!((&*parsed.message, parsed.cause), ("broken", Cause::Other));
    }

    #[test]
    fn empty_value_counts_as_embedded_payload() {
        let mut record = dead_letter();
        record.value = Some(Bytes::new());
        assert!(parse(&record).unwrap().has_payload);
    }

    #[test]
    fn error_names_malformed_header() {
        for header in [TOPIC, PARTITION, OFFSET, GROUP] {
            let record = without(header);
            assert_eq!(
                parse(&record),
                Err(ParseDeadLetterError::MissingHeader(header))
            );
            assert_eq!(
                parse(&with(header, None)),
                Err(ParseDeadLetterError::MissingHeader(header))
            );
        }
        for header in [TOPIC, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE] {
            assert_eq!(
                parse(&with(header, Some(b"\xff"))),
                Err(ParseDeadLetterError::InvalidUtf8(header))
            );
        }
        for header in [TOPIC, GROUP] {
            assert_eq!(
                parse(&with(header, Some(b""))),
                Err(ParseDeadLetterError::EmptyHeader(header))
            );
        }
        for header in [PARTITION, OFFSET, DELIVERY_COUNT] {
            for value in ["", "-1", "x", "99999999999999999999"] {
                let expected = ParseDeadLetterError::InvalidNumber {
                    header,
                    value: value.into(),
                };
                assert_eq!(parse(&with(header, Some(value.as_bytes()))), Err(expected));
            }
        }
    }

    #[test]
    fn huge_header_is_truncated() {
        let huge = "€".repeat(100_000);
        assert_eq!(
            parse(&with(MESSAGE, Some(huge.as_bytes())))
                .unwrap()
                .message,
            "€".repeat(1366) + "…"
        );
        let expected = ParseDeadLetterError::InvalidNumber {
            header: OFFSET,
            value: "€".repeat(14) + "…",
        };
        assert_eq!(parse(&with(OFFSET, Some(huge.as_bytes()))), Err(expected));
    }

    #[test]
    fn delivery_count_is_optional() {
        assert_eq!(parse(&with(DELIVERY_COUNT, None)).unwrap().deliveries, None);
    }

    proptest! {
        #[test]
        fn arbitrary_header_bytes_do_not_panic(header in 0..6usize, value in proptest::option::of(proptest::collection::vec(any::<u8>(), 0..30))) {
            let headers = [TOPIC, PARTITION, OFFSET, GROUP, DELIVERY_COUNT, MESSAGE];
            let _ = parse(&with(headers[header], value.as_deref()));
        }
    }

    #[test]
    fn rejects_invalid_topic_name() {
        for name in ["x".repeat(250).as_str(), "or ders", "orders/1", "b\u{e4}r"] {
            let record = with(TOPIC, Some(name.as_bytes()));
            assert_eq!(
                parse(&record),
                Err(ParseDeadLetterError::InvalidTopicName),
                "{name}"
            );
        }
    }
}
