//! Tests ConsumerGroupDLQ with real frameworks, and with handmade dead letters for cases that a
//! framework can't cheaply provoke.

mod acls;
mod assigning;
mod blockers;
mod connect;
mod custom;
mod detection;
mod handmade;
mod history;
mod hosted;
mod incident;
mod knative;
mod migration;
mod originals;
mod readiness;
mod replay_topic;
mod returns;
mod shapes;
mod sharing;
mod slow_broker;
mod smallrye;
mod spring;
mod stalls;
mod strangers;
mod streams;
mod subjects;
mod tiered_storage;
mod unsettled;
mod verifying;

use crate::query::round_trip;
use crate::support::GroupScenario;
use redrive::api::dlq_query::{QueryPager, Question};
use redrive::api::{DLQReplayStatus, Preview, Problem};
use serde::de::DeserializeOwned;
use serde_json::Value;

async fn run_query<Q: Question + DeserializeOwned>(
    scenario: &GroupScenario,
    question: Value,
) -> Q::Answer {
    let question: Q = serde_json::from_value(question).expect("the question is valid");
    let mut pager = QueryPager::new(scenario.dlq_ref(), question);
    while let Some(query) = pager.next_query() {
        pager
            .take(&round_trip(&scenario.base, &query).await)
            .expect("the query succeeds");
    }
    pager.answer.expect("the query has a result")
}

/// Returns the problem with this name.
#[track_caller]
fn problem<'p>(preview: &'p Preview, name: &str) -> &'p Problem {
    let found = preview
        .problems
        .iter()
        .find(|problem| problem.name() == name);
    found.unwrap_or_else(|| panic!("no {name} in {:?}", preview.problems))
}

#[track_caller]
fn assert_blockers(preview: &Preview, expected: &[&str]) {
    let blocking: Vec<_> = preview
        .problems
        .iter()
        .filter(|problem| problem.blocking)
        .map(Problem::name)
        .collect();
    assert_eq!(blocking, expected, "{:?}", preview.problems);
}

#[derive(Debug, PartialEq)]
struct ReplayTotals {
    sent: i64,
    settled: i64,
    returned: i64,
}

fn counts(status: &DLQReplayStatus) -> ReplayTotals {
    let progress = status.progress.clone().unwrap_or_default();
    ReplayTotals {
        sent: progress.sent,
        settled: progress.settled,
        returned: progress.returned,
    }
}
