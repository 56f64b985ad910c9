//! What the failed messages have in common. Each exception, finding and outage is a link that filters by it.

use super::context::RequestContext;
use super::page::{Fragment, render};
use super::params::Params;
use super::syntax::Code;
use super::view;
use crate::failure::FailureKind;
use crate::views::why::{ExceptionRow, FindingRow, OutageRow, Share, TopFinding, WhyReport};
use askama::Template;
use jiff::Timestamp;

/// More positions than this make a URL too long for some proxies.
const MAX_LINKED_OFFSETS_BYTES: usize = 1500;

#[derive(Template)]
#[template(path = "queue_findings.html")]
struct Findings<'a> {
    report: &'a WhyReport<'a>,
    exceptions: Vec<(&'a ExceptionRow<'a>, Option<FilterLink>)>,
    findings: Vec<(&'a FindingRow<'a>, FilterLink)>,
    outages: Vec<(&'a OutageRow<'a>, FilterLink)>,
    duplicates_url: Option<String>,
    unexplained_url: Option<String>,
}

/// Applies a filter, or removes it if it is applied.
struct FilterLink {
    url: String,
    is_applied: bool,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="heading"><h2>Upgrade Redrive and its CRDs to see findings.</h2></div>"#
)]
struct TooOld;

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="cut">{% if let Some(text) = top.expression %}<code>{{ Code::colored(text)|safe }}</code>{% endif %}{{ top.headline }}</span> <small>{{ top.detail }}</small>"#
)]
struct TopFindingCell<'a> {
    top: TopFinding<'a>,
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let (queue, answer) = match context.explanation(&context.queue).await {
        Ok((queue, Some(answer))) => (queue, answer),
        Ok((_, None)) => return render(&TooOld),
        Err(failure) => return Err(failure.kind.with_message(format!("No findings. {}", failure.message))),
    };
    render(&Findings::new(&WhyReport::new(&answer, &queue, false, with_zone), &context.params, &context.queue_path()))
}

/// Renders the largest exception, finding or outage, for a row in the list of queues.
pub async fn top(context: RequestContext) -> Fragment {
    let explanation = context.explanation(&context.queue).await;
    let top = match &explanation {
        Ok((queue, Some(answer))) => WhyReport::new(answer, queue, false, with_zone).top(),
        Err(failure) if failure.kind != FailureKind::Forbidden => {
            TopFinding { detail: failure.message.clone(), ..TopFinding::default() }
        }
        _ => TopFinding::default(),
    };
    render(&TopFindingCell { top })
}

impl<'a> Findings<'a> {
    fn new(report: &'a WhyReport<'a>, params: &Params, path: &str) -> Self {
        // One finding replaces another, because few messages match both.
        let mut unfiltered = params.clone();
        for finding in &report.findings {
            unfiltered = unfiltered.without_value("where", finding.expression);
        }
        for outage in report.outages.iter().filter(|outage| params.includes(&outage.filters)) {
            unfiltered = unfiltered.without(&outage.filters.each_ref().map(|(name, _)| *name));
        }
        let exceptions = report.exceptions.iter().map(|row| {
            let link = row.term.map(|term| {
                let is_applied = params.get("error-contains") == Some(term);
                FilterLink {
                    url: params.with("error-contains", if is_applied { "" } else { term }).url(path),
                    is_applied,
                }
            });
            (row, link)
        });
        let findings = report.findings.iter().map(|row| {
            let is_applied = params.includes(&[("where", row.expression)]);
            let target = if is_applied { unfiltered.clone() } else { unfiltered.and("where", row.expression) };
            (row, FilterLink { url: target.url(path), is_applied })
        });
        let outages = report.outages.iter().map(|row| {
            let is_applied = params.includes(&row.filters);
            let target = if is_applied { unfiltered.clone() } else { unfiltered.with_all(&row.filters) };
            (row, FilterLink { url: target.url(path), is_applied })
        });
        let list = |addresses: &str| {
            (1..=MAX_LINKED_OFFSETS_BYTES)
                .contains(&addresses.len())
                .then(|| unfiltered.with("message", addresses).url(path))
        };
        Self {
            report,
            exceptions: exceptions.collect(),
            findings: findings.collect(),
            outages: outages.collect(),
            duplicates_url: report.duplicates.as_ref().and_then(|(_, addresses)| list(addresses)),
            unexplained_url: list(&report.answer.unexplained_addresses()),
        }
    }
}

impl Share {
    /// Returns the width of its bar in percent. A share that is not zero stays visible.
    fn width(self) -> String {
        let percent =
            if self.count == 0 { 0.0 } else { (self.count as f64 * 100.0 / self.total.max(1) as f64).max(1.5) };
        format!("{percent:.1}")
    }
}

fn with_zone(time: Timestamp) -> String {
    format!("{} UTC", view::utc_time(time))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::dlq_query::WhyAnswer;
    use serde_json::json;

    fn links(query: &str) -> Vec<String> {
        let answer = WhyAnswer {
            findings: serde_json::from_value(json!([
                {"where": ".a", "failed": 9, "others": 0},
                {"where": ".b", "failed": 5, "others": 1},
            ]))
            .expect("findings"),
            outages: serde_json::from_value(json!([
                {"from": "2026-12-24T12:00:00.700Z", "until": "2026-12-24T12:05:00.200Z", "failed": 4, "hints": []},
            ]))
            .expect("outages"),
            ..WhyAnswer::default()
        };
        let report = WhyReport::new(&answer, &fixtures::queue("orders", json!({})), false, with_zone);
        let Findings { findings, outages, .. } = Findings::new(&report, &Params::parse(query), "");
        let links = findings.iter().map(|(_, link)| link).chain(outages.iter().map(|(_, link)| link));
        links.map(|link| link.url.replace("%3A", ":")).collect()
    }

    #[test]
    fn one_or_two_failures_are_too_few_to_compare() {
        for (failed, others) in [(1, 0), (2, 200)] {
            let answer = WhyAnswer { messages: failed, failed, unexplained: failed, others, ..WhyAnswer::default() };
            let report = WhyReport::new(&answer, &fixtures::queue("orders", json!({})), false, with_zone);
            let page = Findings::new(&report, &Params::default(), "").render().expect("HTML");
            let cell = TopFindingCell { top: report.top() }.render().expect("HTML");
            for html in [page, cell] {
                assert!(html.contains("There are too few messages to compare."), "{html}");
            }
        }
    }

    #[test]
    fn finding_replaces_other_findings_and_keeps_other_filters() {
        let outage = "since=2026-12-24T12:00:00Z&until=2026-12-24T12:05:01Z";
        assert_eq!(
            links("where=.own&where=.a"),
            ["?where=.own", "?where=.own&where=.b", &format!("?where=.own&{outage}")]
        );
        assert_eq!(links(outage), ["?where=.a", "?where=.b", ""]);
    }
}
