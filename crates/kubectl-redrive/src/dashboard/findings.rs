//! What the failed messages have in common. Each finding and each outage is a link that filters by it.

use super::context::RequestContext;
use super::page::{Fragment, render};
use super::params::Params;
use super::syntax::Code;
use super::view;
use crate::failure::{Failure, FailureKind};
use crate::views::{application, text};
use askama::Template;
use jiff::SignedDuration;
use redrive_api::dlq_query::{ExceptionGroup, Finding, Outage, WhyAnswer};

/// More positions than this make a URL too long for some proxies.
const MAX_LINKED_OFFSETS_BYTES: usize = 1500;
const MAX_EXCEPTIONS: usize = 5;

#[derive(Default, Template)]
#[template(path = "queue_findings.html")]
struct Findings {
    exceptions: Vec<ExceptionRow>,
    more_exceptions: usize,
    /// What was compared with what.
    basis: String,
    rows: Vec<Row>,
    /// The conclusion if there are no rows.
    verdict: &'static str,
    /// How many messages match no finding, and the URL that lists them.
    unexplained: Option<(String, Option<String>)>,
}

pub struct FindingView {
    pub expression: Code,
    pub note: String,
    pub failed: String,
    pub others: String,
}

struct Row {
    subject: Subject,
    link: String,
    is_applied: bool,
    failed: Share,
    /// `None` for an outage, in which nothing else was processed.
    others: Option<Share>,
}

struct ExceptionRow {
    class: String,
    example: String,
    link: String,
    is_applied: bool,
    failed: Share,
}

enum Subject {
    Finding(FindingView),
    Outage { period: String, hint: Option<Code> },
}

struct Share {
    count: String,
    percent: String,
}

pub async fn fragment(context: RequestContext) -> Fragment {
    let path = context.queue_path();
    match context.explanation(&context.queue).await {
        Ok(Some(answer)) => {
            render(&Findings::new(&answer, has_original_timestamps(&context).await?, &context.params, &path))
        }
        Ok(None) => {
            render(&Findings { verdict: "Upgrade Redrive and its CRDs to see findings.", ..Findings::default() })
        }
        Err(failure) => Err(failure.kind.with_message(format!("No findings. {}", failure.message))),
    }
}

async fn has_original_timestamps(context: &RequestContext) -> Result<bool, Failure> {
    Ok(context.queue.is_consumer_group() && context.cluster.queue(&context.queue).await?.has_original_timestamps())
}

impl ExceptionRow {
    fn new(group: &ExceptionGroup, total: u64, params: &Params, path: &str) -> Self {
        let term = application::search_term(&group.class);
        let is_applied = params.get("error-contains") == Some(term);
        Self {
            class: application::short_class(&group.class).into(),
            example: application::text(group.example.as_ref()),
            link: params.with("error-contains", if is_applied { "" } else { term }).url(path),
            is_applied,
            failed: Share::new(group.failed, total),
        }
    }
}

impl FindingView {
    pub fn new(finding: &Finding) -> Self {
        Self {
            expression: Code::colored(&finding.expression),
            note: finding.note.clone().unwrap_or_default(),
            failed: number(finding.failed),
            others: number(finding.others),
        }
    }
}

impl Findings {
    fn new(answer: &WhyAnswer, has_original_timestamps: bool, params: &Params, path: &str) -> Self {
        // One finding replaces another, because few messages match both.
        let mut unfiltered = params.clone();
        for finding in &answer.findings {
            unfiltered = unfiltered.without_value("where", &finding.expression);
        }
        for outage in answer.outages.iter().filter(|outage| is_filtered_to(outage, params)) {
            let [since, until] = bounds(outage);
            unfiltered = unfiltered.without_value("since", &since).without_value("until", &until);
        }
        let findings = answer.findings.iter().map(|finding| {
            let is_applied = params.all("where").contains(&finding.expression);
            let target = if is_applied { unfiltered.clone() } else { unfiltered.and("where", &finding.expression) };
            Row {
                subject: Subject::Finding(FindingView::new(finding)),
                link: target.url(path),
                is_applied,
                failed: Share::new(finding.failed, answer.failed),
                others: Some(Share::new(finding.others, answer.others)),
            }
        });
        let outages = answer.outages.iter().map(|outage| {
            let is_applied = is_filtered_to(outage, params);
            let [since, until] = bounds(outage);
            let target =
                if is_applied { unfiltered.clone() } else { unfiltered.with("since", since).with("until", until) };
            let hint = outage.hints.first().map(|hint| Code::colored(&hint.expression));
            Row {
                subject: Subject::Outage { period: period(outage, has_original_timestamps), hint },
                link: target.url(path),
                is_applied,
                failed: Share::new(outage.failed, answer.failed),
                others: None,
            }
        });
        let rows: Vec<_> = findings.chain(outages).collect();
        let has_unexplained = !rows.is_empty() && answer.unexplained > 0;
        // No filter selects the messages that have no exception.
        let named = answer.exceptions.iter().filter(|group| !group.class.is_empty());
        let total = answer.exceptions.iter().map(|group| group.failed).sum();
        Self {
            more_exceptions: named.clone().count().saturating_sub(MAX_EXCEPTIONS),
            exceptions: named.take(MAX_EXCEPTIONS).map(|group| ExceptionRow::new(group, total, params, path)).collect(),
            basis: basis(answer),
            verdict: verdict(answer),
            unexplained: has_unexplained.then(|| unexplained(answer, &unfiltered, path)),
            rows,
        }
    }
}

impl Share {
    fn new(count: u64, total: u64) -> Self {
        // A share that is not zero stays visible.
        let percent = if count == 0 { 0.0 } else { (count as f64 * 100.0 / total.max(1) as f64).max(1.5) };
        Self { count: number(count), percent: format!("{percent:.1}") }
    }
}

fn number(count: u64) -> String {
    text::number(count.cast_signed())
}

/// Returns the values of `since` and `until` that select the outage, including its last message.
fn bounds(outage: &Outage) -> [String; 2] {
    let end = outage.until.0.checked_add(SignedDuration::from_secs(1)).unwrap_or(outage.until.0);
    [outage.from.0, end].map(|time| time.strftime("%FT%TZ").to_string())
}

fn is_filtered_to(outage: &Outage, params: &Params) -> bool {
    bounds(outage) == [params.text("since"), params.text("until")]
}

fn period(outage: &Outage, has_original_timestamps: bool) -> String {
    let [from, until] = [&outage.from, &outage.until].map(|time| view::utc_time(time.0));
    let period = if from == until { format!("at {from} UTC") } else { format!("from {from} to {until} UTC") };
    let produced = if has_original_timestamps { "for messages produced " } else { "" };
    let ongoing = if outage.ongoing { ", with no success seen since" } else { "" };
    format!("{produced}{period}{ongoing}")
}

fn basis(answer: &WhyAnswer) -> String {
    let mut basis = String::new();
    if answer.failed > 0 && answer.others > 0 {
        let neighbors = text::counted(answer.others, "neighbor");
        basis = format!("{}, compared with {neighbors} that did not fail.", compared(answer));
    } else if answer.sampled {
        basis = format!("{}.", compared(answer));
    }
    if let Some(reason) = &answer.undecodable {
        let whose = if answer.findings.is_empty() { "Their" } else { "The unexplained" };
        basis += &format!(" {whose} values were not compared: {}.", reason.trim_end_matches('.'));
    }
    if answer.unreadable > 0 {
        basis += &format!(" {} could not be read.", number(answer.unreadable));
    }
    basis
}

fn compared(answer: &WhyAnswer) -> String {
    let about = if answer.estimated { "about " } else { "" };
    if answer.sampled {
        format!("A sample of {} out of {about}{} open", number(answer.failed), number(answer.messages))
    } else {
        format!("{} open", number(answer.failed))
    }
}

/// Returns the conclusion for an answer without findings or outages. It is empty if nothing is open.
fn verdict(answer: &WhyAnswer) -> &'static str {
    if answer.messages == 0 {
        ""
    } else if answer.failed == 0 {
        "These messages cannot be compared, because their payloads are not available."
    } else if answer.undecodable.is_some() {
        "These messages cannot be decoded."
    } else if answer.others == 0 {
        "There are no processed messages to compare these with."
    } else if !answer.exceptions.is_empty() {
        "No pattern stands out in their contents."
    } else {
        "These messages look like the others."
    }
}

fn unexplained(answer: &WhyAnswer, params: &Params, path: &str) -> (String, Option<String>) {
    let label = format!(
        "{} {} no finding",
        number(answer.unexplained),
        if answer.unexplained == 1 { "matches" } else { "match" }
    );
    let positions = answer.unexplained_addresses();
    let is_linkable = (1..=MAX_LINKED_OFFSETS_BYTES).contains(&positions.len());
    (label, is_linkable.then(|| params.with("message", positions).url(path)))
}

#[derive(Default, Template)]
#[template(
    ext = "html",
    source = r#"<span class="cut">{% if let Some(code) = expression %}<code>{{ code|safe }}</code>{% endif %}{{ headline }}</span> <small>{{ detail }}</small>"#
)]
struct TopFinding {
    expression: Option<Code>,
    headline: String,
    detail: String,
}

/// Renders the largest exception, finding or outage, for a row in the list of queues.
pub async fn top(context: RequestContext) -> Fragment {
    let answer = match context.explanation(&context.queue).await {
        Ok(Some(answer)) => answer,
        Ok(None) => return render(&TopFinding::default()),
        Err(failure) if failure.kind == FailureKind::Forbidden => return render(&TopFinding::default()),
        Err(failure) => return render(&TopFinding { detail: failure.message, ..TopFinding::default() }),
    };
    let sample = if answer.sampled { " sampled" } else { "" };
    let share = |failed| format!("{} of {}{sample}", number(failed), number(answer.failed));
    if let Some(group) = answer.exceptions.first().filter(|group| !group.class.is_empty()) {
        let headline = application::short_class(&group.class).into();
        let total = answer.exceptions.iter().map(|group| group.failed).sum::<u64>().max(answer.failed);
        let detail = format!("{} of {}{sample}", number(group.failed), number(total));
        return render(&TopFinding { expression: None, headline, detail });
    }
    let outage = answer.outages.first();
    let finding = answer.findings.first().filter(|finding| outage.is_none_or(|outage| outage.failed <= finding.failed));
    render(&match (finding, outage) {
        (Some(finding), _) => TopFinding {
            expression: Some(Code::colored(&finding.expression)),
            headline: String::new(),
            detail: format!("{}, and {} of their neighbors", share(finding.failed), number(finding.others)),
        },
        (None, Some(outage)) => TopFinding {
            expression: None,
            headline: format!("Probable outage {}", period(outage, has_original_timestamps(&context).await?)),
            detail: share(outage.failed),
        },
        (None, None) => TopFinding { detail: verdict(&answer).into(), ..TopFinding::default() },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let rows = Findings::new(&answer, false, &Params::parse(query), "").rows;
        rows.into_iter().map(|row| row.link.replace("%3A", ":")).collect()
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
