//! Checks the exact answer in single situations.

use super::bookings::{Booking, bookings, explain_log};
use super::expressions;
use super::log::{PARTITIONS, Random};
use crate::explain::Explanation;

type BookingChange = fn(&mut Booking, &mut Random);

/// Prepares every booking, and spoils those at the indexes.
fn run(
    prepare: BookingChange,
    indexes: impl IntoIterator<Item = usize>,
    spoil: BookingChange,
) -> Explanation {
    let mut random = Random(1);
    let mut log = bookings(&mut random);
    for booking in log.iter_mut() {
        prepare(booking, &mut random);
    }
    for index in indexes {
        spoil(&mut log[index], &mut random);
        log[index].has_failed = true;
    }
    explain_log(&log)
}

fn scattered() -> impl Iterator<Item = usize> {
    (30..600).step_by(29)
}

fn keep(_: &mut Booking, _: &mut Random) {}

#[test]
fn threshold_leaves_out_null() {
    let explanation = run(keep, scattered(), |b, r| {
        b.set("points", -1 - r.below(50) as i64)
    });
    assert_eq!(
        expressions(&explanation.findings),
        ["(.points | numbers) < 0"]
    );

    let explanation = run(keep, scattered(), |b, r| {
        b.set("stock", r.pick(&["null", "null", "3", "7"]))
    });
    assert_eq!(
        expressions(&explanation.findings),
        [".stock == null", "(.stock | numbers) < 50"]
    );
}

#[test]
fn malformed_value_comes_before_its_sender() {
    let explanation = run(keep, scattered(), |b, _| {
        b.set_text("merchant", "m77");
        b.set_text("currency", "eur");
        b.remove("guests");
    });
    assert_eq!(
        expressions(&explanation.findings),
        [r#".currency == "eur""#]
    );
    let note = r#"lowercase, unlike the others; coincides with .merchant == "m77""#;
    assert_eq!(explanation.findings[0].note.as_deref(), Some(note));
}

#[test]
fn wrong_time_unit_is_named() {
    let explanation = run(keep, scattered(), |b, _| {
        b.set("created", b.time * 1_000_000)
    });
    let note = "looks like a time in nanoseconds, where the others have milliseconds";
    assert_eq!(explanation.findings[0].note.as_deref(), Some(note));
}

#[test]
fn relations_and_shapes_select_only_the_faulty() {
    let cases: [(BookingChange, BookingChange, &str); 4] = [
        (
            |b, r| {
                let (qty, price) = (1 + r.below(5), 100 + r.below(900));
                b.set(
                    "items",
                    format!(r#"[{{"qty":{qty},"price":{price}}},{{"qty":1,"price":50}}]"#),
                );
                b.set("total", qty * price + 50);
            },
            |b, _| b.set("total", b.integer("total") + 1),
            ".total != ([.items[] | .price * .qty] | add)",
        ),
        (
            |b, r| {
                let (net, tax) = (r.below(9000) as f64 / 100.0, r.below(900) as f64 / 100.0);
                b.set("net", net);
                b.set("tax", tax);
                b.set("gross", net + tax);
            },
            |b, r| b.set("gross", r.below(9000) as f64 / 100.0),
            "(.net + .tax - .gross | fabs) > 0.000001",
        ),
        (
            |b, _| {
                for name in ["start", "end"] {
                    b.set_text(name, &b.text(name)[..10]);
                }
            },
            |b, _| b.set("end", b.json("start")),
            ".end == .start",
        ),
        (
            |b, r| b.set_text("voucher", format!("AB-{}", 100 + r.below(900))),
            |b, r| b.set_text("voucher", format!("{}-AB", 100 + r.below(900))),
            r#"(.voucher | test("^[A-Z]+-[0-9]+$") | not)"#,
        ),
    ];
    for (prepare, spoil, expected) in cases {
        let findings = run(prepare, scattered(), spoil).findings;
        assert_eq!(expressions(&findings), [expected]);
        assert_eq!(
            (findings[0].failed, findings[0].others),
            (scattered().count(), 0)
        );
    }
}

#[test]
fn copy_that_succeeded_later_is_no_duplicate() {
    let mut log = bookings(&mut Random(1));
    for index in scattered() {
        log[index + PARTITIONS] = log[index].clone();
        log[index].has_failed = true;
    }
    assert!(explain_log(&log).duplicates.is_none());
}

#[test]
fn added_headers_are_no_cause() {
    let explanation = run(keep, scattered(), |b, _| {
        let names = [
            "kafka_dlt-original-topic",
            "kafka_original-offset",
            "kafka_exception-message",
            "retry_topic-attempts",
            "X-Original-Topic",
            "x-exception-message",
            "__connect.errors.topic",
            "__streams.errors.topic",
            "dead-letter-reason",
            "redrive.replay",
        ];
        b.headers.extend(names.map(|name| (name, "1".into())));
    });
    assert!(explanation.findings.is_empty());
}

#[test]
fn failing_partition_is_no_outage() {
    let explanation = run(keep, (301..600).step_by(PARTITIONS), keep);
    let failing = explanation.failing_partitions.unwrap();
    assert_eq!(
        (
            Vec::from_iter(failing.last_offsets.into_keys()),
            failing.failed
        ),
        (vec![1], 150)
    );
    assert!(
        explanation.outages.is_empty()
            && explanation.findings.is_empty()
            && explanation.unexplained.is_empty()
    );

    assert!(run(keep, 300..600, keep).failing_partitions.is_none());
    assert!(
        run(keep, [101, 201, 301, 401], keep)
            .failing_partitions
            .is_none()
    );
}

#[test]
fn single_failure_gets_a_hint() {
    let cases: [(BookingChange, &str); 8] = [
        (|b, _| b.remove("address"), ".address == null"),
        (
            |b, _| b.set_text("currency", "eur"),
            r#".currency == "eur""#,
        ),
        (|b, _| b.set_text("type", "merged"), r#".type == "merged""#),
        (|b, _| b.set("stock", 90_000), ".stock > 50000"),
        (|b, _| b.set("rate", 0), ".rate <= 0"),
        (
            |b, _| b.set("rate", 99.125),
            r#"(.rate | tostring | test("[.][0-9]{3}"))"#,
        ),
        (|b, _| b.set("coupon", 1), ".coupon != null"),
        (
            |b, _| b.set("deposit", b.integer("total") + 1),
            ".deposit > .total",
        ),
    ];
    for (spoil, expected) in cases {
        let explanation = run(keep, [300], spoil);
        assert_eq!(expressions(&explanation.hints), [expected]);
        assert!(explanation.findings.is_empty() && explanation.unexplained == [0]);
    }
}

#[test]
fn two_failures_get_a_hint_each() {
    let mut log = bookings(&mut Random(1));
    log[100].remove("stock");
    log[301].set_text("guests", "2");
    (log[100].has_failed, log[301].has_failed) = (true, true);
    assert_eq!(
        expressions(&explain_log(&log).hints),
        [".stock == null", r#".guests == "2""#]
    );
}

#[test]
fn ordinary_message_rarely_gets_a_hint() {
    let mut hinted = 0;
    for index in (0..600).step_by(15) {
        let explanation = run(keep, [index], keep);
        if !explanation.hints.is_empty() {
            println!("{index}: {:?}", expressions(&explanation.hints));
            hinted += 1;
        }
    }
    assert!(hinted <= 4, "{hinted} of 40");
}
