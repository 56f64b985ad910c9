//! Plants causes, or none, in seeded streams of orders, and measures how often the explanation is
//! right.

mod benchmark;
mod bookings;
mod cases;
mod incidents;
mod log;
mod orders;

use super::*;
use log::Random;
use orders::{GeneratedOrder, explain_log, orders};

const SEEDS: u64 = 6;
const QUIET_SEEDS: u64 = 8;

/// Changes the orders and marks those that fail.
type Scenario = fn(&mut [GeneratedOrder], &mut Random);

fn fail_if(log: &mut [GeneratedOrder], is_bad: impl Fn(&GeneratedOrder) -> bool) {
    for order in log.iter_mut() {
        order.has_cause |= is_bad(order);
    }
}

fn spoil(
    log: &mut [GeneratedOrder],
    random: &mut Random,
    count: usize,
    change: impl Fn(&mut GeneratedOrder),
) {
    for _ in 0..count {
        let order = &mut log[random.below(log.len())];
        change(order);
        order.has_cause = true;
    }
}

fn fail_at_random(log: &mut [GeneratedOrder], random: &mut Random, probability: f64) {
    for order in log.iter_mut() {
        order.is_unlucky |= random.fraction() < probability;
    }
}

/// The scenarios, each with the beginnings of the findings that it expects.
const CAUSES: [(&[&str], Scenario); 15] = [
    (&[r#".currency == "JPY""#], |log, _| {
        fail_if(log, |order| order.currency == "JPY")
    }),
    (&[".zip == null"], |log, random| {
        spoil(log, random, 5, |order| order.zip = None)
    }),
    (&[r#"(.amount | type) == "string""#], |log, random| {
        spoil(log, random, 30, |order| order.quotes_amount = true)
    }),
    (&[".amount >"], |log, _| {
        fail_if(log, |order| order.amount > 400.0)
    }),
    (
        &[r#".currency == "JPY" and .method == "sepa""#],
        |log, _| {
            fail_if(log, |order| {
                order.currency == "JPY" && order.method == "sepa"
            });
        },
    ),
    (&[r#".method == "sepa" and .amount >"#], |log, _| {
        fail_if(log, |order| order.method == "sepa" && order.amount > 150.0);
    }),
    (&["$schemaId == 43"], |log, random| {
        spoil(log, random, 30, |order| order.schema_id = 43)
    }),
    (&[r#"$headers.region == "ap""#], |log, random| {
        spoil(log, random, 30, |order| order.region = "ap")
    }),
    (&[".items[].qty == 0"], |log, random| {
        spoil(log, random, 30, |order| order.quantities.push(0))
    }),
    (&[r#"(.mail | contains("+"))"#], |log, random| {
        spoil(log, random, 30, |order| order.mail.insert(1, '+'))
    }),
    (&[".user == 777777"], |log, random| {
        spoil(log, random, 20, |order| order.user = 777_777)
    }),
    (&[r#".currency == "eur""#, ".zip == null"], |log, random| {
        spoil(log, random, 60, |order| order.currency = "eur");
        spoil(log, random, 25, |order| order.zip = None);
        fail_at_random(log, random, 0.01);
    }),
    // A bad batch looks like an outage, except for its structure.
    (&[".zip == null"], |log, _| {
        log[900..1000].iter_mut().for_each(|order| order.zip = None);
        fail_if(log, |order| order.zip.is_none());
    }),
    // Long runs are normal where most messages fail.
    (&[r#".currency != "JPY""#], |log, _| {
        fail_if(&mut log[..400], |order| order.currency != "JPY")
    }),
    (&[".user == 777777"], |log, random| {
        spoil(log, random, 20, |order| order.user = 777_777);
        fail_at_random(&mut log[300..500], random, 1.0);
    }),
];

/// Every stream has a deploy at 70 % of its length, and tenants that send in bursts.
const NO_CAUSES: [Scenario; 8] = [
    |log, random| fail_at_random(log, random, 0.003),
    |log, random| fail_at_random(log, random, 0.02),
    |log, random| fail_at_random(&mut log[600..800], random, 0.5),
    |log, random| fail_at_random(&mut log[1800..], random, 1.0),
    |log, random| fail_at_random(&mut log[1350..1450], random, 1.0),
    |log, random| fail_at_random(&mut log[1400..], random, 0.1),
    |log, random| fail_at_random(&mut log[..1400], random, 0.05),
    |log, random| {
        for _ in 0..4 {
            let start = random.below(1900);
            fail_at_random(&mut log[start..start + 30], random, 0.8);
        }
    },
];

fn run(scenario: Scenario, seed: u64) -> (Vec<GeneratedOrder>, Explanation) {
    let mut random = Random(seed);
    let mut log = orders(&mut random);
    scenario(&mut log, &mut random);
    let explanation = explain_log(&log);
    (log, explanation)
}

fn expressions(findings: &[Finding]) -> Vec<&str> {
    findings
        .iter()
        .map(|finding| finding.expression.as_str())
        .collect()
}

/// Whether the findings select every message with a planted cause, and no neighbor from the time
/// when it failed.
fn is_exact(
    log: &[GeneratedOrder],
    Explanation {
        findings, causes, ..
    }: &Explanation,
) -> bool {
    let filters: Vec<_> = findings
        .iter()
        .map(|finding| Filter::parse(&finding.expression).unwrap())
        .collect();
    let is_selected = |order: &GeneratedOrder| {
        filters
            .iter()
            .any(|filter| filter.matches(&order.record().message()))
    };
    let spares_neighbors = |finding: &Finding| {
        causes.iter().any(|cause| {
        matches!(&cause.pattern, Pattern::Condition(own) if own.expression == finding.expression && own.others == 0)
    })
    };
    log.iter().filter(|order| order.has_cause).all(is_selected)
        && findings.iter().all(spares_neighbors)
}

#[test]
fn finds_95_percent_of_planted_causes() {
    let mut misses = Vec::new();
    for (index, (expected, scenario)) in (0..).zip(CAUSES) {
        for seed in 0..SEEDS {
            let (log, explanation) = run(scenario, index * 1000 + seed);
            let found = expressions(&explanation.findings);
            let is_expected = found.len() == expected.len()
                && found
                    .iter()
                    .zip(expected)
                    .all(|(found, expected)| found.starts_with(expected));
            if !is_expected || !is_exact(&log, &explanation) {
                misses.push(format!("scenario {index}, seed {seed}: {found:?}"));
            }
        }
    }
    println!("{} misses: {misses:#?}", misses.len());
    assert!(misses.len() * 20 <= CAUSES.len() * SEEDS as usize);
}

#[test]
fn invents_a_cause_in_at_most_2_percent() {
    let mut inventions = Vec::new();
    for (index, scenario) in (100..).zip(NO_CAUSES) {
        for seed in 0..QUIET_SEEDS {
            let (_, explanation) = run(scenario, index * 1000 + seed);
            if !explanation.findings.is_empty() {
                inventions.push(format!(
                    "scenario {index}, seed {seed}: {:?}",
                    expressions(&explanation.findings)
                ));
            }
        }
    }
    println!("{} inventions: {inventions:#?}", inventions.len());
    assert!(inventions.len() * 50 <= NO_CAUSES.len() * QUIET_SEEDS as usize);
}

#[test]
fn reports_a_lone_malformed_message() {
    let scenario: Scenario = |log, random| {
        fail_if(log, |order| order.currency == "JPY");
        spoil(log, random, 1, |order| order.is_truncated = true);
    };
    let (_, explanation) = run(scenario, 1);
    assert_eq!(
        expressions(&explanation.findings),
        [r#".currency == "JPY""#, "$malformed"]
    );
    let malformed = &explanation.findings[1];
    assert_eq!((malformed.failed, malformed.others), (1, 0));
    assert!(
        malformed
            .note
            .as_ref()
            .unwrap()
            .starts_with("JSON ends early")
    );
    assert!(explanation.unexplained.is_empty() && explanation.undecodable.is_none());
}

#[test]
fn undecodable_topic_has_no_finding() {
    let scenario: Scenario = |log, random| {
        for order in log.iter_mut() {
            order.is_truncated = true;
        }
        fail_at_random(log, random, 0.02);
    };
    let (_, explanation) = run(scenario, 1);
    assert!(explanation.findings.is_empty() && explanation.undecodable.is_some());
}

#[test]
fn unbroken_run_is_an_outage_with_a_hint() {
    let scenario: Scenario = |log, random| {
        log[900..1000]
            .iter_mut()
            .for_each(|order| order.currency = "XXX");
        fail_at_random(&mut log[900..1000], random, 1.0);
    };
    let (log, explanation) = run(scenario, 1);
    let [outage] = &explanation.outages[..] else {
        panic!("{} outages", explanation.outages.len())
    };
    assert_eq!(
        (outage.from, outage.until, outage.failed),
        (log[900].time, log[999].time, 100)
    );
    assert_eq!(expressions(&outage.hints)[0], r#".currency == "XXX""#);
    assert!(explanation.findings.is_empty() && explanation.unexplained.is_empty());
}

#[test]
fn flaky_period_is_no_outage() {
    let (_, explanation) = run(
        |log, random| fail_at_random(&mut log[600..1000], random, 0.6),
        1,
    );
    assert!(explanation.outages.is_empty());
}

#[test]
fn awkward_text_is_quoted() {
    let scenario: Scenario = |log, random| {
        spoil(log, random, 20, |order| {
            order.method = "a\"'\\(b)\u{202e}\n"
        })
    };
    let (log, explanation) = run(scenario, 1);
    assert_eq!(
        expressions(&explanation.findings),
        [r#".method == "a\"'\\(b)\u202e\n""#]
    );
    assert!(is_exact(&log, &explanation));
}
