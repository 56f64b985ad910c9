use crate::api::DeadLetterFormat;
use crate::format::Format;
use crate::kafka::record::{Header, Record};
use proptest::prelude::*;
use serde_json::{Value, json};

fn format(group: &str, mut spec: Value) -> Format {
    spec["kafka"] = json!({"bootstrapServers": "kafka:9092"});
    spec["groupId"] = group.into();
    spec["topic"] = json!({"name": "dlt"});
    Format::of_application(&serde_json::from_value(spec).expect("a spec"))
}

fn named(name: &str) -> Format {
    format("billing", json!({"format": name}))
}

fn record<K: AsRef<str>, V: AsRef<[u8]>>(headers: &[(K, V)]) -> Record {
    let headers = headers
        .iter()
        .map(|(key, value)| Header::new(key.as_ref(), Some(value.as_ref())))
        .collect();
    Record {
        partition: 1,
        offset: 7,
        timestamp: 99,
        key: None,
        value: Some("v".into()),
        headers,
        codec: None,
        producer_id: -1,
    }
}

fn coordinates(prefix: &str, is_binary: bool, offset: i64) -> Vec<(String, Vec<u8>)> {
    let (partition, offset) = if is_binary {
        (2_i32.to_be_bytes().to_vec(), offset.to_be_bytes().to_vec())
    } else {
        (b"2".to_vec(), offset.to_string().into_bytes())
    };
    [
        ("topic", b"orders".to_vec()),
        ("partition", partition),
        ("offset", offset),
    ]
    .map(|(name, value)| (format!("{prefix}{name}"), value))
    .into()
}

fn source(format: &Format, record: &Record) -> Result<String, String> {
    format
        .parse(record)
        .map(|parsed| parsed.source.record().to_string())
        .map_err(|error| error.to_string())
}

#[test]
fn presets_read_the_newest_coordinates_and_strip_only_their_headers() {
    for (name, prefix, is_binary, newest) in [
        ("Spring", "kafka_dlt-original-", true, 1234),
        ("SpringRetryTopics", "kafka_original-", true, 1234),
        ("SpringCloudStream", "x-original-", true, 1234),
        ("Connect", "__connect.errors.", false, 1234),
        ("Streams", "__streams.errors.", false, 1234),
        ("SmallRye", "dead-letter-", false, 5),
    ] {
        let own = ["kafka_correlationId", "x-tenant"].map(|key| (key.to_owned(), b"a".to_vec()));
        let record = record(
            &[
                own.to_vec(),
                coordinates(prefix, is_binary, 5),
                coordinates(prefix, is_binary, 1234),
            ]
            .concat(),
        );
        assert_eq!(
            source(&named(name), &record),
            Ok(format!("orders-2@{newest}")),
            "{name}"
        );
        let copy = named(name).embedded(&record).unwrap();
        assert_eq!(
            Vec::from_iter(copy.headers.iter().map(|header| header.key)),
            [&b"kafka_correlationId"[..], b"x-tenant"]
        );
    }
}

/// The headers of one failure, with the original's timestamp and its type.
fn timed_coordinates(prefix: &str, timestamp: &[u8], kind: &str) -> Vec<(String, Vec<u8>)> {
    let mut headers = coordinates(prefix, true, 5);
    headers.push((format!("{prefix}timestamp"), timestamp.to_vec()));
    headers.push((format!("{prefix}timestamp-type"), kind.into()));
    headers
}

#[test]
fn original_timestamp_is_read_only_if_it_belongs_to_the_position() {
    let presets = [
        ("Spring", "kafka_dlt-original-"),
        ("SpringRetryTopics", "kafka_original-"),
        ("SpringCloudStream", "x-original-"),
    ];
    for (name, prefix) in presets {
        let first = timed_coordinates(prefix, &1000_i64.to_be_bytes(), "CreateTime");
        let second = timed_coordinates(prefix, &2000_i64.to_be_bytes(), "LogAppendTime");
        let rows = [
            (first.clone(), Some(1000)),
            ([first.clone(), second].concat(), Some(2000)),
            ([first, coordinates(prefix, true, 9)].concat(), None),
            (coordinates(prefix, true, 5), None),
            (
                timed_coordinates(prefix, &1000_i64.to_be_bytes(), "NoTimestampType"),
                None,
            ),
            (
                timed_coordinates(prefix, &(-1_i64).to_be_bytes(), "CreateTime"),
                None,
            ),
            (
                timed_coordinates(prefix, b"1798271629285", "CreateTime"),
                None,
            ),
        ];
        for (row, (headers, expected)) in rows.into_iter().enumerate() {
            assert_eq!(
                named(name)
                    .parse(&record(&headers))
                    .unwrap()
                    .original_timestamp,
                expected,
                "{name}, row {row}"
            );
        }
    }
}

#[test]
fn digest_is_stable_and_follows_what_decides_the_bytes() {
    let digest = |custom: Value| {
        let format = format("billing", json!({"format": "Custom", "custom": custom}));
        format.mapping_digest().expect("a digest").to_owned()
    };
    let plain = digest(json!({}));
    assert_eq!(
        plain, "5079d2cc8298e7b7",
        "stored tokens and ledgers hold this"
    );
    assert_eq!(plain, digest(json!({"commit": "AfterDeadLetter"})));
    assert_ne!(plain, digest(json!({"strip": ["tenant"]})));
    assert_ne!(
        named("Spring").mapping_digest(),
        named("Streams").mapping_digest()
    );
    assert_eq!(Format::default().mapping_digest(), None);
}

#[test]
fn custom_mapping_of_spring_headers_reads_and_strips_the_timestamp() {
    let custom = json!({
        "topic": {"header": "kafka_dlt-original-topic"},
        "partition": {"header": "kafka_dlt-original-partition", "encoding": "BigEndian"},
        "offset": {"header": "kafka_dlt-original-offset", "encoding": "BigEndian"},
    });
    let format = format("billing", json!({"format": "Custom", "custom": custom}));
    let record = record(&timed_coordinates(
        "kafka_dlt-original-",
        &1000_i64.to_be_bytes(),
        "CreateTime",
    ));
    assert_eq!(
        format.parse(&record).unwrap().original_timestamp,
        Some(1000)
    );
    assert_eq!(format.embedded(&record).unwrap().headers.iter().count(), 0);
}

#[test]
fn adding_a_position_keeps_older_dead_letters_if_originals_are_found() {
    let custom = json!({"topic": {"value": "orders"}, "partition": {"header": "p"}, "offset": {"header": "o"}});
    for finds in [false, true] {
        let spec = json!({"format": "Custom", "custom": custom, "findOriginals": finds});
        assert_eq!(
            format("billing", spec)
                .parse(&record(&[("tenant", "a")]))
                .is_ok(),
            finds
        );
    }
}

#[test]
fn only_connect_accepts_a_record_without_coordinates() {
    for name in DeadLetterFormat::named() {
        let parsed = source(&named(&name.to_string()), &record(&[("tenant", "a")]));
        assert_eq!(
            parsed.ok(),
            (name == DeadLetterFormat::Connect).then(|| "dlt-1@7".into()),
            "{name}"
        );
    }
    assert_eq!(
        named("Connect")
            .parse(&record(&[("tenant", "a")]))
            .unwrap()
            .source
            .position(),
        None
    );
    assert!(
        named("Connect")
            .parse(&record(&coordinates("__connect.errors.", false, 5)))
            .unwrap()
            .source
            .is_known()
    );
}

#[test]
fn invalid_coordinates_are_not_a_message() {
    let punctuator = record(&coordinates("__streams.errors.", false, -1));
    let expected = "header __streams.errors.offset is not a non-negative decimal number";
    assert_eq!(source(&named("Streams"), &punctuator), Err(expected.into()));
    let text_numbers = record(&coordinates("kafka_dlt-original-", false, 1234));
    assert!(source(&named("Spring"), &text_numbers).is_err());
    let mut circular = coordinates("dead-letter-", false, 1);
    circular[0].1 = b"dlt".to_vec();
    assert!(source(&named("SmallRye"), &record(&circular)).is_err());
}

#[test]
fn owner_separates_groups_and_connectors() {
    let is_own = |group: &str, spec: Value, connector: &str| {
        let record = record(&[("__connect.errors.connector.name", connector)]);
        format(group, spec).parse(&record).unwrap().group == group
    };
    let connect = json!({"format": "Connect"});
    assert!(is_own("connect-s3", connect.clone(), "s3"));
    assert!(!is_own("connect-s3", connect.clone(), "connect-s3"));
    assert!(is_own("overridden", connect, "s3"));
    assert!(!is_own(
        "overridden",
        json!({"format": "Connect", "connector": "jdbc"}),
        "overridden"
    ));
}

#[test]
fn custom_mapping_trims_the_topic_and_strips_what_it_names() {
    let custom = json!({
        "topic": {"header": "from", "trimPrefix": "kafka://topic/"}, "partition": {"header": "p"}, "offset": {"header": "o"},
        "error": {"class": ["type"], "message": ["why"]}, "strip": ["failed-at", "retry*"],
    });
    let format = format("billing", json!({"format": "Custom", "custom": custom}));
    let record = record(&[
        ("from", "kafka://topic/orders"),
        ("p", "0"),
        ("o", "3"),
        ("type", "System.Exception"),
        ("why", "no iban"),
        ("failed-at", "1"),
        ("failed-at-all", "kept"),
        ("retryCount", "2"),
    ]);
    let parsed = format.parse(&record).unwrap();
    assert_eq!(
        (
            parsed.source.record().to_string().as_str(),
            &*parsed.message,
            parsed.is_exact
        ),
        ("orders-0@3", "System.Exception", false)
    );
    assert_eq!(
        Vec::from_iter(format.error_texts(&record)),
        [&b"System.Exception"[..], b"no iban"]
    );
    assert_eq!(
        Vec::from_iter(
            format
                .embedded(&record)
                .unwrap()
                .headers
                .iter()
                .map(|header| header.key)
        ),
        [b"failed-at-all"]
    );
}

proptest! {
    #[test]
    fn arbitrary_header_values_give_valid_coordinates_or_an_error(
        header in proptest::sample::select(vec!["original-topic", "original-partition", "original-offset", "original-consumer-group", "exception-fqcn", "exception-stacktrace"]),
        prefix in proptest::sample::select(vec!["", "\nCaused by: ", "\nCaused by: a.B"]),
        value in proptest::collection::vec(any::<u8>(), 0..12),
    ) {
        let mut headers = coordinates("kafka_dlt-original-", true, 5);
        headers.push((format!("kafka_dlt-{header}"), [prefix.as_bytes(), &value].concat()));
        if let Ok(parsed) = named("Spring").parse(&record(&headers)) {
            prop_assert!(parsed.source.record().partition >= 0 && parsed.source.record().offset >= 0 && parsed.source.record().topic.is_ascii());
            prop_assert!(parsed.message.bytes().all(|byte| byte.is_ascii_graphic()));
        }
    }
}
