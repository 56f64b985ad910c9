//! Finds out which headers a consumer could miss. Say that only the broker's copy of an order is
//! left, which has no headers. The evidence is then the orders that the source still has: if they
//! carry `tenant`, this one probably did too.

use super::ObservedApplication;
use crate::error::ScanError;
use crate::kafka::Coordinates;
use crate::kafka::reader::Fetcher;
use crate::kafka::record::Record;
use crate::payload::prepare::REPLAY;
use crate::queue::scope::Scope;
use crate::queue::topics::{TopicInfo, look_up};
use crate::scan::result::ScanResult;
use std::collections::{BTreeMap, BTreeSet};

const MAX_PARTITIONS: usize = 8;
/// How many of a partition's oldest offsets are read, and as many of its newest.
const OFFSETS_PER_END: usize = 10;

/// Prefixes of the headers that Redrive, the broker or a tracer adds, in lowercase.
const INCIDENTAL_PREFIXES: &[&str] = &[
    "redrive.",
    "__dlq.errors.",
    "x-b3-",
    "x-datadog-",
    "dd-pathway-",
    "x-instana-",
    "x_instana_",
    "ot-tracer-",
    "sw8",
];
const TRACE_HEADERS: &[&str] = &[
    "traceparent",
    "tracestate",
    "baggage",
    "b3",
    "uber-trace-id",
    "x-amzn-trace-id",
    "x-cloud-trace-context",
    "grpc-trace-bin",
    "sentry-trace",
    "newrelic",
    "elasticapmtraceparent",
    "elastic-apm-traceparent",
    "x-dynatrace",
    "dtdtracetaginfo",
];

/// Returns [`super::PreviewObservation::source_headers`].
pub async fn sample(
    scope: &Scope<'_>,
    scan: &ScanResult,
    application: Option<&ObservedApplication>,
) -> Result<BTreeMap<String, BTreeSet<String>>, ScanError> {
    let mut by_topic = BTreeMap::<String, BTreeSet<String>>::new();
    if scan.without_headers(scope.format).is_empty() {
        return Ok(by_topic);
    }
    let mut sources = scan.main_topics();
    if let Some(application) = application {
        sources.extend(application.main_sources.iter().cloned());
    }

    let fetcher = Fetcher::new(scope.settings);
    for (name, topic) in look_up(scope.admin, &sources).await? {
        if !topic.is_readable() {
            continue;
        }
        let positions = both_ends(&name, &topic);
        let records = fetcher
            .fetch_as(&positions, |record, _| needed_headers(&record))
            .await?;
        for headers in records.iter().filter_map(|(_, headers)| headers.as_ref()) {
            let names = by_topic.entry(name.clone()).or_default();
            names.extend(headers.iter().cloned());
        }
    }
    Ok(by_topic)
}

fn both_ends(name: &str, topic: &TopicInfo) -> BTreeSet<Coordinates> {
    let filled = topic
        .log_ranges
        .iter()
        .filter(|(_, log)| log.start < log.end);
    let mut positions = BTreeSet::new();
    for (&partition, log) in filled.take(MAX_PARTITIONS) {
        let oldest = (log.start..log.end).take(OFFSETS_PER_END);
        let newest = (log.start..log.end).rev().take(OFFSETS_PER_END);
        positions.extend(
            oldest
                .chain(newest)
                .map(|offset| Coordinates::new(name, partition, offset)),
        );
    }
    positions
}

/// Returns `None` for a replayed record without any, which may have lost its own.
fn needed_headers(record: &Record) -> Option<Vec<String>> {
    let names = record
        .headers
        .iter()
        .map(|header| String::from_utf8_lossy(header.key).into_owned());
    let needed = Vec::from_iter(names.filter(|name| !is_incidental(name)));
    (!needed.is_empty() || record.header(REPLAY).is_none()).then_some(needed)
}

fn is_incidental(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    TRACE_HEADERS.contains(&name.as_str())
        || INCIDENTAL_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trace_headers_and_our_own_are_incidental() {
        for name in ["traceparent", "X-B3-TraceId", "b3", "redrive.origin"] {
            assert!(is_incidental(name), "{name}");
        }
        for name in [
            "tenant",
            "__TypeId__",
            "ce_type",
            "__value_schema_id",
            "b3x",
        ] {
            assert!(!is_incidental(name), "{name}");
        }
    }
}
