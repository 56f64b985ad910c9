use super::*;
use crate::api::{ConsumerGroupDLQSpec, DeadLetterFormat, Kafka};
use crate::format::Format;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

fn record(
    partition: i32,
    offset: i64,
    key: Option<&str>,
    value: &str,
    headers: &[(&str, Vec<u8>)],
) -> Record {
    Record {
        partition,
        offset,
        timestamp: 1_000,
        key: key.map(|key| key.to_owned().into()),
        value: Some(value.to_owned().into()),
        headers: headers
            .iter()
            .map(|(name, value)| Header::new(name, Some(value)))
            .collect(),
        codec: None,
        producer_id: -1,
    }
}

/// Each order has fields that look like its own position, and happen to be right.
fn orders() -> Vec<Record> {
    let order = |(partition, offset)| {
        let value =
            json!({"id": offset, "topic": "orders", "partition": partition, "offset": offset})
                .to_string();
        record(
            partition,
            offset,
            Some(&format!("k{offset}")),
            &value,
            &[("tenant", b"eu".into())],
        )
    };
    [(0, 3), (1, 260), (0, 9)].map(order).into()
}

fn value(original: &Record) -> &str {
    str::from_utf8(original.value.as_deref().unwrap()).unwrap()
}

fn bare(original: &Record, added: &[(&str, Vec<u8>)]) -> Record {
    let added = added
        .iter()
        .map(|(name, value)| Header::new(name, Some(value)));
    Record {
        headers: original.headers.iter().chain(added).collect(),
        timestamp: 2_000,
        ..original.clone()
    }
}

fn wrapped(envelope: &Value) -> Record {
    Record {
        timestamp: 2_000,
        ..record(0, 0, None, &envelope.to_string(), &[])
    }
}

fn infer_with(sources: &[&str], located: &[Located]) -> Inference {
    let log = BTreeMap::from([0, 1].map(|partition| {
        (
            partition,
            LogRange {
                start: 2,
                end: 999,
                stable: 999,
            },
        )
    }));
    let sources = sources
        .iter()
        .map(|name| (name.to_string(), log.clone()))
        .collect();
    let all = ["billing", "audit"].map(String::from).into();
    infer(
        &InferenceGroup {
            id: "billing",
            sources: &sources,
            all: &all,
        },
        located,
    )
}

fn located(write: impl Fn(&Record) -> Record) -> Vec<Located> {
    let locate = |record: Record| {
        (
            SampledRecord::new(write(&record)),
            Some(Original {
                topic: "orders".into(),
                record,
            }),
        )
    };
    orders().into_iter().map(locate).collect()
}

fn mapping(inference: Inference) -> InferredMapping {
    let Inference::Mapping(inferred) = inference else {
        panic!("{inference:?}")
    };
    *inferred
}

#[test]
fn fields_of_the_payload_are_no_position() {
    let inferred = mapping(infer_with(
        &["orders"],
        &located(|original| bare(original, &[])),
    ));
    let expected = json!({"topic": {"value": "orders"}, "error": {}, "pick": "Last", "copy": "Exact", "timestamp": "Failure", "commit": "Unordered"});
    assert_eq!(json!(inferred.mapping), expected);

    let inline = |original: &Record| {
        wrapped(&json!({"body": serde_json::from_str::<Value>(value(original)).unwrap()}))
    };
    let inferred = mapping(infer_with(&["orders"], &located(inline))).mapping;
    assert_eq!(
        json!(inferred.envelope),
        json!({"value": {"path": ".body", "encoding": "Inline"}})
    );
    assert_eq!(inferred.copy, CopyFidelity::ExactValue);
}

#[test]
fn copies_are_trusted_only_if_all_were_found_unchanged() {
    let mut samples = located(|original| bare(original, &[]));
    samples[0].1 = None;
    let inferred = mapping(infer_with(&["orders"], &samples));
    assert_eq!(
        (inferred.found, inferred.sampled, inferred.mapping.copy),
        (2, 3, CopyFidelity::Reserialized)
    );

    let spaced = |original: &Record| Record {
        value: Some(value(original).replace(':', ": ").into()),
        ..bare(original, &[])
    };
    assert_eq!(
        mapping(infer_with(&["orders"], &located(spaced)))
            .mapping
            .copy,
        CopyFidelity::Reserialized
    );
}

#[test]
fn says_what_is_missing() {
    let unfound = |record| [(SampledRecord::new(record), None)];
    let no_partition =
        wrapped(&json!({"originalTopic": "orders", "originalOffset": 3, "errorMessage": "x"}));
    assert!(
        rejection(&unfound(no_partition))
            .ends_with("an offset in .originalOffset, but no partition")
    );
    assert!(
        rejection(&unfound(record(0, 0, None, "\0\0avro", &[])))
            .ends_with("only JSON envelopes can be unwrapped")
    );

    let first = record(0, 0, Some("k"), "v", &[]);
    let zeros = bare(&first, &[("partition", vec![0; 4]), ("offset", vec![0; 8])]);
    let cause = rejection(&[(
        SampledRecord::new(zeros),
        Some(Original {
            topic: "orders".into(),
            record: first,
        }),
    )]);
    assert!(cause.contains("byte order"), "{cause}");
}

#[test]
fn several_sources_need_a_topic_in_the_dead_letter() {
    let numbers = |original: &Record| {
        bare(
            original,
            &[
                ("partition", original.partition.to_string().into()),
                ("offset", original.offset.to_string().into()),
            ],
        )
    };
    let inferred = mapping(infer_with(&["orders", "refunds"], &located(numbers))).mapping;
    assert_eq!((inferred.topic, inferred.offset), (None, None));
}

#[test]
fn dead_letters_of_other_applications_are_left_out() {
    let of_group = |group: &'static str| {
        move |original: &Record| bare(original, &[("consumer-group", group.into())])
    };
    assert_eq!(
        infer_with(&["orders"], &located(of_group("audit"))),
        Inference::OtherOwner
    );
    let inferred = mapping(infer_with(
        &["orders"],
        &[located(of_group("audit")), located(of_group("billing"))].concat(),
    ));
    assert_eq!(
        (inferred.sampled, inferred.mapping.owner.unwrap().header),
        (3, "consumer-group".into())
    );

    let mut samples = located(|original| bare(original, &[("source-topic", b"orders".into())]));
    samples.push((
        SampledRecord::new(record(
            0,
            7,
            None,
            "x",
            &[("source-topic", b"invoices".into())],
        )),
        None,
    ));
    let inferred = mapping(infer_with(&["orders"], &samples));
    assert_eq!(
        (inferred.source_topics, inferred.mapping.copy),
        (vec!["orders".into()], CopyFidelity::Exact)
    );
}

#[test]
fn place_that_names_the_group_tells_other_owners_apart() {
    let of_app =
        |app: &'static str| move |original: &Record| bare(original, &[("app", app.into())]);
    let inferred = mapping(infer_with(
        &["orders"],
        &[located(of_app("mailer")), located(of_app("billing"))].concat(),
    ));
    assert_eq!(
        (inferred.sampled, inferred.mapping.owner.unwrap().header),
        (3, "app".into())
    );
}

/// Returns the orders as dead letters with their position and these further headers.
fn with_headers(added: &[(&str, &str)]) -> Vec<Located> {
    located(|original| {
        let mut headers = vec![
            ("partition", original.partition.to_string().into()),
            ("offset", original.offset.to_string().into()),
        ];
        headers.extend(added.iter().map(|(name, value)| (*name, (*value).into())));
        bare(original, &headers)
    })
}

fn unfound(samples: Vec<Located>) -> Vec<Located> {
    Vec::from_iter(samples.into_iter().map(|(sample, _)| (sample, None)))
}

fn rejection(samples: &[Located]) -> String {
    match infer_with(&["orders"], samples) {
        Inference::Refused(cause) => cause,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stated_topic_is_mapped_whatever_its_prefix_or_header() {
    for (header, prefix) in [
        ("original-destination", "kafka://topic/"),
        ("uri", "kafka://broker:9092/"),
        ("source", "urn:shop:"),
        ("topic", "cluster=eu;name="),
        ("input", "queue/"),
        ("input", ""),
    ] {
        let samples = with_headers(&[(header, &format!("{prefix}orders"))]);
        let inferred = mapping(infer_with(&["orders"], &samples));
        let topic = inferred.mapping.topic.unwrap();
        assert_eq!(topic.header.as_deref(), Some(header));
        assert_eq!(topic.trim_prefix.unwrap_or_default(), prefix);
        assert_eq!(inferred.source_topics, ["orders"], "{header}");
        assert_eq!(inferred.mapping.strip, [""; 0]);
    }
}

#[test]
fn prefix_is_kept_after_the_originals_have_expired() {
    let of = |topic: &str| {
        let headers = [("destination", topic.into())];
        unfound(located(|_| record(0, 0, None, "v", &headers)))
    };
    let samples = [of("kafka://topic/orders"), of("kafka://topic/refunds")].concat();
    let inferred = mapping(infer_with(&["orders"], &samples));
    assert_eq!(
        json!(inferred.mapping.topic),
        json!({"header": "destination", "trimPrefix": "kafka://topic/"})
    );
    assert_eq!(inferred.sampled, 3);
}

#[test]
fn topic_that_no_mapping_can_read_does_not_become_a_constant() {
    for header in [("source", "orders-0@3"), ("retry", r#"{"top":"orders"}"#)] {
        let inferred = mapping(infer_with(&["orders"], &with_headers(&[header]))).mapping;
        assert_eq!((inferred.topic, inferred.offset), (None, None));
        assert!(!inferred.strip.contains(&header.0.into()));
    }

    let of = |topic: &'static str| {
        located(move |original| wrapped(&json!({"topic": topic, "body": value(original)})))
    };
    let own = of("kafka://topic/orders");
    let inferred = mapping(infer_with(&["orders"], &own)).mapping;
    assert_eq!(
        (inferred.topic, inferred.envelope.unwrap().topic),
        (None, None)
    );
    let cause = rejection(&[own, of("kafka://topic/staging")].concat());
    assert!(cause.starts_with("no mapping tells"), "{cause}");
}

#[test]
fn reader_of_a_mirror_is_another_application_even_if_it_fails_more() {
    for mirror in ["orders-staging", "staging.orders"] {
        let of = |topic| with_headers(&[("topic", topic), ("app", "billing")]);
        let samples = [of(mirror), of(mirror), of("orders")].concat();
        let inferred = mapping(infer_with(&["orders"], &samples));
        assert_eq!(json!(inferred.mapping.topic), json!({"header": "topic"}));
        assert_eq!((inferred.sampled, inferred.mapping.owner), (3, None));
        assert_eq!(inferred.source_topics, ["orders"]);
        assert_eq!(inferred.mapping.strip, [""; 0]);
    }

    let of = |topic| with_headers(&[("topic", topic)]);
    let cause = rejection(&[of("kafka://prod/orders"), of("kafka://staging/orders")].concat());
    assert!(cause.contains("different prefixes"), "{cause}");
}

#[test]
fn constant_holds_only_for_the_retry_topic_that_was_named() {
    let mut samples = with_headers(&[("topic", "orders.later")]);
    samples[0].1 = None;
    let inferred = mapping(infer_with(&["orders"], &samples)).mapping;
    assert_eq!(
        json!([inferred.topic, inferred.owner, inferred.offset]),
        json!([{"value": "orders"}, {"header": "topic", "value": "orders.later"}, null])
    );
}

#[test]
fn name_of_the_writer_becomes_the_owner() {
    let of = |service| with_headers(&[("service", service), ("app-version", "7")]);
    let expected = json!({"header": "service", "value": "billing-api"});
    for others in [Vec::new(), of("mailer"), unfound(of("billing-v1"))] {
        let samples = [others, of("billing-api")].concat();
        let inferred = mapping(infer_with(&["orders"], &samples));
        assert_eq!(json!(inferred.mapping.owner), expected);
        assert_eq!(inferred.sampled, 3);
        assert!(!names_group(&inferred.mapping));
    }

    let cause = rejection(&[of("mailer"), of("payments")].concat());
    assert!(
        cause.starts_with("service names several writers"),
        "{cause}"
    );
}

#[test]
fn topic_header_of_the_message_itself_names_no_other_writer() {
    let mut samples = located(|original| bare(original, &[("topic", b"sales".into())]));
    for (sample, original) in &mut samples {
        original.as_mut().unwrap().record.headers = sample.record.headers.clone();
    }
    samples[0].1 = None;
    let inferred = mapping(infer_with(&["orders"], &samples));
    assert_eq!(json!(inferred.mapping.topic), json!({"value": "orders"}));
    assert_eq!(inferred.sampled, 3);
}

#[test]
fn key_that_a_neighbor_shares_confirms_no_position() {
    let sample = SampledRecord::new(record(
        0,
        0,
        Some("a"),
        r#"{"partition": 0, "offset": 4}"#,
        &[],
    ));
    let confirmed = |keys: [&str; 3]| {
        let log: Vec<_> = (3..)
            .zip(keys)
            .map(|(offset, key)| record(0, offset, Some(key), "v", &[]))
            .collect();
        let claims = sample.claims(&[&"orders".into()]);
        let original = sample.confirmed(&claims, |at| {
            log.iter().find(|record| record.offset == at.offset)
        });
        original.map(|original| original.record.offset)
    };
    assert_eq!(
        [["b", "a", "b"], ["a", "a", "b"], ["a", "b", "b"]].map(confirmed),
        [Some(4), None, None]
    );
    let Inference::Refused(cause) = infer_with(&["orders"], &[(sample, None)]) else {
        panic!()
    };
    assert!(
        cause.ends_with("tells the record there from its neighbors"),
        "{cause}"
    );
}

#[test]
fn older_format_ends_the_trust() {
    let mut samples = located(|original| bare(original, &[("error", b"boom".into())]));
    let newer: Vec<_> = samples.iter().map(|(sample, _)| sample.clone()).collect();
    let original = samples[0].1.clone().unwrap();
    let older = SampledRecord::new(wrapped(
        &json!({"payload": value(&original.record), "error": "boom"}),
    ));
    assert!(has_other_shape(&older, &newer) && !has_other_shape(&newer[0], &newer[1..]));
    samples.push((older, Some(original)));
    let inferred = mapping(infer_with(&["orders"], &samples));
    assert_eq!(
        (inferred.unmatched.as_deref(), inferred.mapping.copy),
        (Some("0@0"), CopyFidelity::Reserialized)
    );
}

#[test]
fn values_tell_a_trace_and_a_class_from_data() {
    let envelope = |class: fn(i64) -> String| {
        let write = |original: &Record| {
            let trace = "Traceback (most recent call last):";
            wrapped(
                &json!({"body": value(original), "errorType": class(original.offset), "tb": trace}),
            )
        };
        mapping(infer_with(&["orders"], &located(write)))
            .mapping
            .envelope
            .unwrap()
    };
    let repeated = envelope(|_| "Timeout".into());
    assert_eq!(
        (repeated.error_class, repeated.error_trace),
        (Some(".errorType".into()), Some(".tb".into()))
    );
    assert_eq!(
        envelope(|offset| format!("jane.doe{offset}")).error_class,
        None
    );
}

#[test]
fn error_added_to_the_message_is_taken_off() {
    let write = |original: &Record| {
        let value = value(original).replace('}', r#","error":"boom"}"#);
        Record {
            value: Some(value.into()),
            ..bare(original, &[])
        }
    };
    let inferred = mapping(infer_with(&["orders"], &located(write))).mapping;
    let expected =
        json!({"value": {"path": ".error", "encoding": "Surrounding"}, "errorMessage": ".error"});
    assert_eq!(json!(inferred.envelope), expected);
}

#[test]
fn expired_originals_leave_a_position_but_no_trust() {
    let at = |offset: &str| {
        let headers = [
            ("dlq_topic", b"orders".into()),
            ("dlq_partition", b"0".into()),
            ("dlq_offset", offset.into()),
        ];
        mapping(infer_with(
            &["orders"],
            &[(SampledRecord::new(record(0, 0, None, "v", &headers)), None)],
        ))
    };
    assert_eq!(
        (
            at("1").found,
            at("1").mapping.has_position(),
            at("1").mapping.copy
        ),
        (0, true, CopyFidelity::Reserialized)
    );
    assert!(
        !at("5").mapping.has_position(),
        "the record at that offset is another one"
    );
}

/// Joins words as some programmer might.
fn name(prefix: &str, word: &str, style: u8) -> String {
    let capital = format!("{}{}", word[..1].to_uppercase(), &word[1..]);
    match style % 5 {
        0 => format!("{prefix}-{word}"),
        1 => format!("{prefix}_{word}").to_uppercase(),
        2 => format!("{prefix}{capital}"),
        3 => format!("{prefix}.{word}"),
        _ => format!("{prefix}{word}"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(46), ..ProptestConfig::default() })]

    #[test]
    fn inferred_mapping_reads_back_what_any_writer_wrote(
        prefix in "[bdfgjqvwxz]{2,6}",
        style: u8,
        writer in 0..6u8,
        nests: bool,
    ) {
        let [topic, partition, offset, error] = ["topic", "partition", "offset", "error"].map(|word| name(&prefix, word, style));
        let write = |original: &Record| {
            let numbers = match writer {
                0 => [original.partition.to_string().into(), original.offset.to_string().into()],
                1 => [original.partition.to_be_bytes().into(), original.offset.to_be_bytes().into()],
                2 => [original.partition.to_le_bytes().into(), original.offset.to_le_bytes().into()],
                _ => {
                    let payload = match writer {
                        3 => json!(value(original)),
                        4 => json!(base64::Engine::encode(&base64::prelude::BASE64_STANDARD, value(original))),
                        _ => serde_json::from_str(value(original)).unwrap(),
                    };
                    let context = json!({&topic: "orders", &partition: original.partition, &offset: original.offset.to_string(), &error: "no iban"});
                    let mut envelope = if nests { json!({"meta": context}) } else { context };
                    envelope[prefix.repeat(2)] = payload;
                    return wrapped(&envelope);
                }
            };
            let [p, o]: [Vec<u8>; 2] = numbers;
            bare(original, &[(&topic, b"orders".into()), (&partition, p), (&offset, o), (&error, b"no iban".into()), ("tries", b"3".into())])
        };
        let samples = located(write);
        let custom = Some(Box::new(mapping(infer_with(&["orders", "refunds"], &samples)).mapping));
        let spec = ConsumerGroupDLQSpec::new(Kafka::default(), "billing", "dlq", DeadLetterFormat::Custom);
        let format = Format::of_application(&ConsumerGroupDLQSpec { custom, ..spec });
        for (sample, original) in samples {
            let (record, original) = (format.unwrap(sample.record), original.unwrap().record);
            let position = format.parse(&record).unwrap().source.record().to_string();
            prop_assert_eq!(position, format!("orders-{}@{}", original.partition, original.offset));
            prop_assert_eq!(format.error_message(&record), Some(&b"no iban"[..]));
            let copy = format.embedded(&record).unwrap();
            prop_assert_eq!(copy.value, original.value);
            prop_assert!(copy.headers.iter().all(|header| header.key == b"tenant"));
        }
    }

    #[test]
    fn unrelated_records_are_never_trusted(value in ".{0,40}", headers in prop::collection::vec(("[a-z]{0,3}(topic|offset|partition)?", any::<Vec<u8>>()), 0..6)) {
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
        let unrelated = |original: &Record, position: &[(&str, Vec<u8>)]| {
            Record { key: original.key.clone(), ..record(0, 0, None, &value, &[&headers, position].concat()) }
        };
        let inference = infer_with(&["orders"], &located(|original| unrelated(original, &[])));
        prop_assert!(!matches!(inference, Inference::Mapping(_)), "{inference:?}");

        // A true position yields a mapping, but the value is still no copy.
        let samples = located(|original| {
            let position = [("source-partition", original.partition.to_string().into()), ("source-offset", original.offset.to_string().into())];
            unrelated(original, &position)
        });
        prop_assert!(!mapping(infer_with(&["orders"], &samples)).mapping.copy.is_trusted());
    }
}
