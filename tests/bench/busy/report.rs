//! The result of one service, and the targets that it must meet.

use crate::query::round_trip;
use crate::support::Scenario;
use crate::support::busy::{FailedOrder, Recovery, Service};
use redrive::api::dlq_query::{Content, MessagesQuestion, QueryPager, UnconfirmedCause};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;

const MIN_PERCENT_PROCESSED: f64 = 99.9;
/// A delivery this close to a restart may have been in flight or uncommitted. Auto-commit takes
/// five seconds.
const RESTART_MARGIN_MILLIS: i64 = 15_000;

/// What Redrive lists as unconfirmed, by order ID.
type Unconfirmed = BTreeMap<usize, UnconfirmedCause>;

pub struct Report {
    name: String,
    orders: usize,
    recovery: Recovery,
    status: Value,
    unconfirmed: Result<Unconfirmed, String>,
    /// The unprocessed messages that a restart left unconfirmed. They do not count against the
    /// target.
    excused: usize,
}

impl Report {
    pub async fn collect(
        scenario: &Scenario,
        service: &Service,
        orders: usize,
        restarts: &[Range<i64>],
    ) -> Self {
        let mut recovery = service.recovery(orders).await;
        // A duplicate is a defect even after the cutoff.
        recovery.duplicates = service.recovery(service.produced()).await.duplicates;
        let status = service.queue().await["status"].clone();
        let unconfirmed = list_unconfirmed(scenario, service).await;
        let excused = recovery
            .unprocessed()
            .filter(|failure| {
                unconfirmed
                    .as_ref()
                    .is_ok_and(|listed| is_excused(failure, listed, restarts))
            })
            .count();
        Self {
            name: service.name.clone(),
            orders,
            recovery,
            status,
            unconfirmed,
            excused,
        }
    }

    fn percent_processed(&self) -> f64 {
        let recoverable = &self.recovery.recoverable;
        100.0 * finished(recoverable) as f64 / (recoverable.len() - self.excused).max(1) as f64
    }

    pub fn print(&self) {
        let Recovery {
            recoverable,
            behind_poison,
            poison,
            undelivered,
            duplicates,
            redeliveries,
        } = &self.recovery;
        println!("\n{}", self.name);
        println!(
            "  orders: {}, of which {undelivered} were never delivered",
            self.orders
        );
        println!(
            "  recoverable: {}, of which a restart left {} unconfirmed",
            recoverable.len(),
            self.excused
        );
        println!(
            "  processed: {} ({:.2}%)",
            finished(recoverable),
            self.percent_processed()
        );
        println!(
            "  their waits: {}",
            percentiles(recoverable, FailedOrder::wait_millis)
        );
        println!(
            "  with the time behind their key: {}",
            percentiles(recoverable, FailedOrder::total_wait_millis)
        );
        println!(
            "  behind poison: {}, of which {} were processed",
            behind_poison.len(),
            finished(behind_poison)
        );
        println!(
            "  poison: {}, of which {} had their last attempt",
            poison.len(),
            finished(poison)
        );
        println!(
            "  duplicates: {} by Redrive, {redeliveries} by the client",
            duplicates.len()
        );
        if let Ok(unconfirmed) = &self.unconfirmed {
            let first: Vec<_> = unconfirmed.iter().take(10).collect();
            println!("  unconfirmed: {} {first:?}", unconfirmed.len());
        }

        let first: Vec<_> = self
            .recovery
            .unprocessed()
            .map(|failure| failure.id)
            .take(10)
            .collect();
        println!("  first unprocessed orders: {first:?}");
        println!(
            "  runs: {}",
            self.status["autoReplay"]["lastRun"]["number"]
                .as_i64()
                .unwrap_or(0)
        );
        println!("  status.autoReplay: {}", self.status["autoReplay"]);
    }

    /// Describes each target that the service missed.
    pub fn misses(&self) -> Vec<String> {
        let Self { name, recovery, .. } = self;
        let mut misses = Vec::new();
        if self.percent_processed() < MIN_PERCENT_PROCESSED {
            misses.push(format!(
                "{name} processed {:.2}% of the recoverable messages",
                self.percent_processed()
            ));
        }
        if recovery.undelivered > 0 {
            misses.push(format!(
                "{name} never received {} orders",
                recovery.undelivered
            ));
        }
        if !recovery.duplicates.is_empty() {
            misses.push(format!(
                "{name} processed these orders twice: {:?}",
                recovery.duplicates
            ));
        }
        if let Err(error) = &self.unconfirmed {
            misses.push(format!(
                "cannot list the unconfirmed messages of {name}: {error}"
            ));
        }
        misses
    }
}

async fn list_unconfirmed(scenario: &Scenario, service: &Service) -> Result<Unconfirmed, String> {
    let question =
        json!({"selection": {"unconfirmed": true}, "limit": i32::MAX, "maxValueBytes": 1000});
    let question: MessagesQuestion = serde_json::from_value(question).expect("a question");
    let mut pager = QueryPager::new(service.dlq_ref(), question);
    while let Some(query) = pager.next_query() {
        pager
            .take(&round_trip(scenario, &query).await)
            .map_err(|error| error.to_string())?;
    }

    let mut unconfirmed = Unconfirmed::new();
    for message in pager.answer.expect("an answer").messages {
        // A message without a cause is being sent right now.
        let Some(cause) = message.unconfirmed else {
            continue;
        };
        let value = message
            .value
            .as_ref()
            .and_then(Content::text)
            .ok_or("a message has no value")?;
        let order: Value = serde_json::from_str(value).map_err(|error| error.to_string())?;
        unconfirmed.insert(
            order["id"].as_u64().ok_or("an order has no ID")? as usize,
            cause,
        );
    }
    Ok(unconfirmed)
}

fn is_excused(failure: &FailedOrder, unconfirmed: &Unconfirmed, restarts: &[Range<i64>]) -> bool {
    match unconfirmed.get(&failure.id) {
        None => false,
        // The record of an interrupted batch may never have reached the broker.
        Some(UnconfirmedCause::Interrupted) => true,
        Some(_) => restarts.iter().any(|restart| {
            let window = restart.start - RESTART_MARGIN_MILLIS..restart.end + RESTART_MARGIN_MILLIS;
            failure
                .deliveries
                .iter()
                .any(|delivery| window.contains(&delivery.millis))
        }),
    }
}

fn finished(failures: &[FailedOrder]) -> usize {
    failures
        .iter()
        .filter(|failure| failure.finished.is_some())
        .count()
}

fn percentiles(failures: &[FailedOrder], wait_millis: fn(&FailedOrder) -> Option<i64>) -> String {
    let mut waits: Vec<_> = failures.iter().filter_map(wait_millis).collect();
    if waits.is_empty() {
        return "none".into();
    }
    waits.sort_unstable();
    let [median, p99] = [50, 99]
        .map(|percent: usize| waits[(waits.len() * percent).div_ceil(100) - 1] as f64 / 1e3);
    format!("median {median:.1} s, p99 {p99:.1} s")
}
