//! Scores `explain` on kinds of poison message that consumers meet in practice. We wrote the cases
//! ourselves.

use super::bookings::{Booking, bookings, date, explain_log};
use super::log::{PARTITIONS, Random, with_sample};
use crate::explain::{Duplicates, Explanation, Finding, explain};
use crate::{Filter, quote};
use std::time::Instant;

/// The number of faulty messages in each trial of a cause.
const FAULTY: [usize; 2] = [8, 30];
const QUIET_SEEDS: u64 = 20;

#[derive(Clone, Copy)]
struct PlantedCause {
    name: &'static str,
    /// The paths at fault.
    paths: &'static [&'static str],
    /// The change that makes a booking fail.
    spoil: fn(&mut Booking, &mut Random),
}

const fn cause(
    name: &'static str,
    paths: &'static [&'static str],
    spoil: fn(&mut Booking, &mut Random),
) -> PlantedCause {
    PlantedCause { name, paths, spoil }
}

const CAUSES: [PlantedCause; 36] = [
    cause("null number", &[".stock"], |b, _| b.set("stock", "null")),
    cause("missing object", &[".address"], |b, _| b.remove("address")),
    cause("tombstone", &["."], |b, _| b.is_tombstone = true),
    cause("no key", &["$key"], |b, _| b.key = None),
    cause("broken JSON", &["$malformed"], |b, _| b.set("rate", "NaN")),
    cause("unknown schema", &["$schemaId"], |b, _| b.schema_id = 9),
    cause(
        "wrong content type",
        &["$headers[\"content-type\"]"],
        |b, _| b.headers[1].1 = "text/plain".into(),
    ),
    cause("unknown field", &[".channel"], |b, r| {
        b.set_text("channel", r.pick(&["app", "web", "desk"]))
    }),
    cause("quoted number", &[".rate"], |b, _| {
        b.set_text("rate", b.json("rate"))
    }),
    cause("object for text", &[".name"], |b, _| {
        b.set("name", format!(r#"{{"full":{}}}"#, b.json("name")))
    }),
    cause("new event type with other fields", &[".type"], |b, r| {
        b.set_text("type", "merged");
        b.set("into", r.below(9000));
        b.remove("rate");
        b.remove("guests");
    }),
    cause(
        "lowercase code from one merchant",
        &[".currency"],
        |b, _| {
            b.set_text("merchant", "m77");
            b.set_text("currency", b.text("currency").to_lowercase());
        },
    ),
    cause("decimal comma from one merchant", &[".rate"], |b, _| {
        b.set_text("merchant", "m77");
        b.set_text("rate", b.json("rate").replace('.', ","));
    }),
    cause("padded code", &[".currency"], |b, _| {
        b.set_text("currency", b.text("currency") + " ")
    }),
    cause("empty text", &[".email"], |b, _| b.set_text("email", "")),
    cause("NUL character", &[".name"], |b, _| {
        b.set_text("name", b.text("name") + "\0")
    }),
    cause("emoji", &[".comment"], |b, r| {
        b.set_text(
            "comment",
            format!("{} {}", b.text("name"), r.pick(&['🙂', '🎉'])),
        )
    }),
    cause("text too long", &[".comment"], |b, r| {
        b.set_text("comment", "Late arrival.".repeat(20 + r.below(30)))
    }),
    cause("time without zone", &[".start"], |b, _| {
        b.set_text("start", b.text("start").replace('Z', ""))
    }),
    cause("day that does not exist", &[".start"], |b, r| {
        b.set_text(
            "start",
            format!(
                "2025-{}{}",
                r.pick(&["02-30", "04-31", "02-29", "06-31"]),
                &b.text("start")[10..]
            ),
        );
    }),
    cause("too many decimals", &[".rate"], |b, r| {
        b.set(
            "rate",
            format!("{}.{}7", 40 + r.below(300), 100 + r.below(900)),
        )
    }),
    cause("exponent", &[".payer"], |b, _| {
        b.set("payer", format!("{:E}", b.integer("payer") as f64))
    }),
    cause("fraction for integer", &[".stock"], |b, _| {
        b.set("stock", b.json("stock") + ".5")
    }),
    cause("beyond 2^31", &[".payee"], |b, r| {
        b.set("payee", (1 << 31) + r.below(1 << 30))
    }),
    cause("beyond 2^53", &[".payee"], |b, r| {
        b.set("payee", (1 << 60) + r.below(1 << 50))
    }),
    cause("seconds for milliseconds", &[".created"], |b, _| {
        b.set("created", b.time / 1000)
    }),
    cause("nanoseconds for milliseconds", &[".created"], |b, _| {
        b.set("created", b.time * 1_000_000)
    }),
    cause("negative or zero", &[".guests"], |b, r| {
        b.set("guests", -(r.below(3) as i64))
    }),
    cause("empty array", &[".items"], |b, _| b.set("items", "[]")),
    cause("end before start", &[".start", ".end"], |b, r| {
        let start: jiff::Timestamp = b.text("start").parse().unwrap();
        b.set_text(
            "end",
            date(start.as_second() - 86_400 * (1 + r.below(5) as i64)),
        );
    }),
    cause("deposit above total", &[".deposit", ".total"], |b, r| {
        b.set("deposit", b.integer("total") + 1 + r.below(900) as i64);
    }),
    cause("pays itself", &[".payer", ".payee"], |b, _| {
        b.set("payee", b.json("payer"))
    }),
    cause(
        "total is not the sum",
        &[".total", ".items[].cents"],
        |b, r| {
            b.set("total", b.integer("total") + 1 + r.below(300) as i64);
        },
    ),
    cause(
        "value that needs another field",
        &[".currency", ".comment"],
        |b, _| {
            b.set_text("currency", "GBP");
            b.remove("comment");
        },
    ),
    cause("wrong check digit", &[".payer"], |b, r| {
        b.set("payer", b.integer("payer") + 1 + r.below(9) as i64)
    }),
    cause("duplicate ID", &[".id"], |_, _| {}),
];

/// Applies the cause to some bookings, and adds two failures without a cause. Returns which
/// bookings are faulty.
fn plant(
    PlantedCause { name, spoil, .. }: PlantedCause,
    count: usize,
    log: &mut [Booking],
    random: &mut Random,
) -> Vec<bool> {
    for booking in log.iter_mut() {
        match name {
            "wrong check digit" => booking.set("payer", booking.integer("payer") / 97 * 97),
            "value that needs another field" if booking.text("currency") == "GBP" => {
                booking.set_text("comment", "VAT")
            }
            _ => {}
        }
    }
    for _ in 0..count {
        let index = 20 + random.below(log.len() - 20);
        if log[index].has_failed {
            continue;
        }
        spoil(&mut log[index], random);
        log[index].has_failed = true;
        if name == "duplicate ID" {
            let id = log[index - PARTITIONS * (1 + random.below(5))].json("id");
            log[index].set("id", id);
        }
    }
    let is_faulty = log.iter().map(|booking| booking.has_failed).collect();
    for _ in 0..2 {
        log[random.below(log.len())].has_failed = true;
    }
    is_faulty
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TrialScore {
    Missed,
    Found,
    Misleading,
}

/// A finding must read exactly the paths at fault. Of the whole stream, it must select 90 % of the
/// faulty messages and hardly any other, and not by way of a side effect such as a length.
fn judge(
    finding: &Finding,
    PlantedCause { name, paths, .. }: PlantedCause,
    log: &[Booking],
    is_faulty: &[bool],
) -> TrialScore {
    let filter = Filter::parse(&finding.expression).unwrap();
    let read: Vec<_> = filter.paths().iter().map(ToString::to_string).collect();
    let selected: Vec<_> = (0..log.len())
        .filter(|index| filter.matches(&log[*index].record().message()))
        .collect();
    let right = selected.iter().filter(|index| is_faulty[**index]).count();
    let is_at_fault = |read: &String| {
        paths
            .iter()
            .any(|path| path == read || path.starts_with(&format!("{read}[")))
    };
    let blames_length =
        finding.expression.contains("length") && !["text too long", "empty array"].contains(&name);
    let blames_size = finding.expression.contains(['<', '>'])
        && ["null", "comma", "quoted"].iter().any(|w| name.contains(w));
    let has_needless_part = finding.expression.contains(" and ") && paths.len() == 1;
    if !read.iter().all(is_at_fault)
        || blames_length
        || blames_size
        || has_needless_part
        || right * 10 < selected.len() * 9
    {
        TrialScore::Misleading
    } else if read.len() >= paths.len()
        && right * 10 >= is_faulty.iter().filter(|is| **is).count() * 9
    {
        TrialScore::Found
    } else {
        TrialScore::Missed
    }
}

fn judge_duplicates(
    found: &Duplicates,
    PlantedCause { name, paths, .. }: PlantedCause,
    log: &[Booking],
    is_faulty: &[bool],
) -> TrialScore {
    let failed: Vec<_> = (0..log.len())
        .filter(|index| log[*index].has_failed)
        .collect();
    if name != "duplicate ID"
        || found.path != paths[0]
        || found.failed.iter().any(|row| !is_faulty[failed[*row]])
    {
        TrialScore::Misleading
    } else if found.failed.len() * 10 >= is_faulty.iter().filter(|is| **is).count() * 9 {
        TrialScore::Found
    } else {
        TrialScore::Missed
    }
}

fn claims(explanation: &Explanation) -> Vec<&str> {
    let duplicates = explanation
        .duplicates
        .iter()
        .map(|duplicates| duplicates.path.as_str());
    explanation
        .findings
        .iter()
        .map(|finding| finding.expression.as_str())
        .chain(duplicates)
        .collect()
}

#[test]
fn finds_90_percent_of_causes_and_never_misleads() {
    let mut verdicts = Vec::new();
    for (seed, cause) in (0..).zip(CAUSES) {
        for count in FAULTY {
            let mut random = Random(seed * 1000 + count as u64);
            let mut log = bookings(&mut random);
            let is_faulty = plant(cause, count, &mut log, &mut random);
            let explanation = explain_log(&log);
            let judged = explanation
                .findings
                .iter()
                .map(|finding| judge(finding, cause, &log, &is_faulty));
            let duplicates = explanation
                .duplicates
                .iter()
                .map(|found| judge_duplicates(found, cause, &log, &is_faulty));
            let verdict = judged.chain(duplicates).max().unwrap_or(TrialScore::Missed);
            println!(
                "{verdict:?}: {count} × {}: {}",
                cause.name,
                claims(&explanation).join("; ")
            );
            verdicts.push(verdict);
        }
    }
    let count = |wanted| {
        verdicts
            .iter()
            .filter(|verdict| **verdict == wanted)
            .count()
    };
    println!(
        "{} of {} found, {} misleading",
        count(TrialScore::Found),
        verdicts.len(),
        count(TrialScore::Misleading)
    );
    assert!(
        count(TrialScore::Found) * 10 >= verdicts.len() * 9 && count(TrialScore::Misleading) == 0
    );
}

#[test]
fn at_most_2_percent_of_random_failures_have_a_finding() {
    let periods = [
        (0..600, 0.01),
        (0..600, 0.08),
        (200..300, 0.5),
        (400..460, 1.0),
        (420..600, 0.15),
    ];
    let mut false_ones = 0;
    for (index, (period, rate)) in (100..).zip(periods.clone()) {
        for seed in 0..QUIET_SEEDS {
            let mut random = Random(index * 1000 + seed);
            let mut log = bookings(&mut random);
            log[period.clone()]
                .iter_mut()
                .for_each(|booking| booking.has_failed = random.fraction() < rate);
            let explanation = explain_log(&log);
            if !claims(&explanation).is_empty() {
                println!("period {index}, seed {seed}: {:?}", claims(&explanation));
                false_ones += 1;
            }
        }
    }
    let trials = periods.len() * QUIET_SEEDS as usize;
    println!("{false_ones} of {trials} false");
    assert!(false_ones * 50 <= trials);
}

#[test]
#[ignore = "prints a time"]
fn time_of_the_largest_sample() {
    const NAMES: [&str; 25] = [
        "a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r",
        "s", "t", "u", "v", "w", "x", "y",
    ];
    let mut random = Random(1);
    let mut log: Vec<_> = (0..17).flat_map(|_| bookings(&mut random)).collect();
    for booking in &mut log {
        for (index, name) in NAMES.into_iter().enumerate() {
            let number = random.below(10 << index).to_string();
            booking.set(
                name,
                if index % 2 == 0 {
                    number
                } else {
                    quote(&number)
                },
            );
        }
        booking.has_failed = random.below(10) == 0;
        if booking.has_failed && random.below(2) == 0 {
            booking.set("stock", "null");
        }
    }
    let failures: Vec<_> = log
        .iter()
        .map(|booking| booking.has_failed.then_some(booking.time))
        .collect();
    let record = |index: usize| log[index].record();
    with_sample(&failures, record, |sample| {
        let time = |_| {
            let start = Instant::now();
            explain(&sample);
            start.elapsed()
        };
        println!(
            "{} failed, {} others: {:?}",
            sample.failed.len(),
            sample.others.len(),
            (0..4).map(time).min()
        );
    });
}
