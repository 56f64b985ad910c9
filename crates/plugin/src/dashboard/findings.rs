//! The causes of a queue's or a preview's messages. On the queue's page, each filters the list and
//! has a Replay button.

use super::context::RequestContext;
use super::explanations::PromptExplanation;
use super::page::{Fragment, render};
use super::params::Params;
use super::period_causes;
use super::syntax::Code;
use crate::api::{Permission, QueueView, causes::CauseSelection};
use crate::failure::FailureKind;
use crate::views::{
    Tone,
    cause_entry::{self, CauseEntry},
    counts::{CurrentCauses, NOT_ANALYZED},
    offer::ongoing_cause,
    open::OpenSummary,
    why::WhyReport,
};
use askama::Template;
use jiff::Timestamp;
use redrive_api::dlq_query::{FailureCause, GroupsQuestion, WhyAnswer};

#[derive(Template)]
#[template(path = "queue_findings.html")]
struct Findings<'a> {
    report: &'a WhyReport<'a>,
    rows: Vec<Row<'a>>,
    unanalyzed: u64,
    denial: Option<String>,
}

#[derive(Template, Default)]
#[template(path = "period_causes.html")]
struct PeriodCauses {
    age: String,
    causes: Vec<CauseEntry>,
}

struct Row<'a> {
    cause: &'a CauseEntry,
    link: Option<FilterLink>,
    /// The error says why there is no button.
    replay: Result<ReplayButton, &'static str>,
}

struct ReplayButton {
    selected: u64,
    count: String,
    url: String,
    /// The addresses, which can be too long for a URL.
    messages: String,
    left_out: String,
}

#[derive(Template)]
#[template(path = "preview_causes.html")]
struct PreviewCauses {
    causes: Vec<CauseEntry>,
}

/// Applies a filter, or removes it if it is applied.
struct FilterLink {
    url: String,
    is_applied: bool,
}

/// Takes the place of the causes.
#[derive(Template)]
#[template(ext = "html", source = r#"<p class="{{ class }}">{{ text }}</p>"#)]
struct NoFindings<'a> {
    class: &'static str,
    text: &'a str,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="cut">{% if is_condition %}<code>{{ Code::colored(title)|safe }}</code>{% else %}{{ title }}{% endif %}</span><small> {{ detail }}</small>"#
)]
#[derive(Default)]
struct TopCause {
    title: String,
    is_condition: bool,
    detail: String,
}

/// Renders the causes by themselves. The queue's page gets them together with its count.
pub async fn fragment(context: RequestContext) -> Fragment {
    let (queue, answer) = context
        .explanation(&context.queue)
        .await
        .map_err(|failure| {
            let message = format!("No findings. {}", failure.message);
            failure.kind.with_message(message)
        })?;
    let count = context
        .cluster
        .search(&context.queue, GroupsQuestion::default())
        .await?;
    let table = count.answer.unwrap_or_default();
    let open = OpenSummary::above_table(&queue, &table, count.cursor.is_none());
    let whole_queue = count.cursor.is_none().then_some(&table);
    let current = CurrentCauses::new(&answer, open.as_ref(), whole_queue);
    let denial = context
        .missing_permission(Permission::Preview, &context.queue)
        .await?;
    let explanation = PromptExplanation::Current(Ok(answer));
    of_count(&context, &queue, &explanation, Some(&current), denial)
}

/// Renders the `current` causes, or why there are none.
pub fn of_count(
    context: &RequestContext,
    queue: &QueueView,
    explanation: &PromptExplanation,
    current: Option<&CurrentCauses>,
    denial: Option<String>,
) -> Fragment {
    let note = |class, text: &str| render(&NoFindings { class, text });
    let current = match (current, explanation) {
        (Some(current), _) => current,
        (None, PromptExplanation::Current(Err(failure))) => {
            return note("failure", &format!("No findings. {}", failure.message));
        }
        (None, _) => {
            return note(
                "placeholder",
                "Comparing the failed messages with their neighbors…",
            );
        }
    };
    let report = WhyReport::new(&current.answer, queue, false, Timestamp::now());
    render(&Findings {
        denial,
        unanalyzed: current.unanalyzed,
        ..Findings::new(&report, &context.params, &context.queue_path())
    })
}

/// Renders what became of the messages of the page's period, unless all are still open.
pub async fn of_period(context: RequestContext) -> Fragment {
    let queue = context.cluster.queue(&context.queue).await?;
    let answer = period_causes::read(&context, &queue)
        .await?
        .unwrap_or_default();
    let has_handled = |cause: &FailureCause| {
        cause
            .outcomes
            .as_ref()
            .is_some_and(|outcomes| outcomes.open < cause.messages)
    };
    if !answer.causes.iter().any(has_handled) {
        return render(&PeriodCauses::default());
    }
    let WhyReport { age, causes, .. } = WhyReport::new(&answer, &queue, true, Timestamp::now());
    render(&PeriodCauses { age, causes })
}

/// Renders the main cause, for a row in the list of queues.
pub async fn top(context: RequestContext) -> Fragment {
    render(&match context.explanation(&context.queue).await {
        Ok((queue, answer)) => {
            let report = WhyReport::new(&answer, &queue, false, Timestamp::now());
            TopCause::new(&report, ongoing_cause(&queue, &answer))
        }
        Err(failure) if failure.kind != FailureKind::Forbidden => TopCause {
            detail: failure.message,
            ..TopCause::default()
        },
        _ => TopCause::default(),
    })
}

pub async fn of_preview(context: RequestContext) -> Fragment {
    let answer = context
        .cluster
        .causes_of_preview(&context.cluster.replay(&context.name).await?)
        .await?;
    render(&PreviewCauses {
        causes: CauseEntry::list(&answer.unwrap_or_default(), Timestamp::now()),
    })
}

impl TopCause {
    fn new(report: &WhyReport<'_>, ongoing: Option<usize>) -> Self {
        let explained = report
            .answer
            .causes
            .iter()
            .enumerate()
            .filter(|(_, cause)| cause.is_explained());
        let largest = explained
            .rev()
            .max_by_key(|(_, cause)| cause.messages)
            .map_or(0, |(index, _)| index);
        let index = ongoing.unwrap_or(largest);
        let Some(cause) = report.causes.get(index) else {
            return Self {
                detail: report
                    .verdict
                    .as_ref()
                    .map_or("", |verdict| verdict.headline)
                    .into(),
                ..Self::default()
            };
        };
        // The row has its own count, from another time.
        let messages = report.answer.causes.get(index).map(|cause| cause.messages);
        let detail = match messages.map(|part| 100 * part / report.answer.messages.max(1)) {
            Some(percent @ ..100) => format!("{percent}% of the open ones. {}", cause.state),
            _ => cause.state.into(),
        };
        Self {
            title: cause.title(&[]),
            is_condition: cause.error.is_empty() && !cause.condition.is_empty(),
            detail,
        }
    }
}

impl<'a> Findings<'a> {
    fn new(report: &'a WhyReport<'a>, params: &Params, path: &str) -> Self {
        // One cause replaces another, because few messages match both.
        let mut unfiltered = params.clone();
        for (name, value) in report.causes.iter().flat_map(|cause| &cause.filters) {
            unfiltered = unfiltered.without_value(name, value);
        }

        let rows = report.causes.iter().enumerate().map(|(index, cause)| {
            let is_applied = params.includes(&cause.filters);
            let mut target = unfiltered.clone();
            if !is_applied {
                for (name, value) in &cause.filters {
                    target = if *name == "where" {
                        target.and(name, value)
                    } else {
                        target.with(name, value)
                    };
                }
            }

            let link = (!cause.filters.is_empty()).then(|| FilterLink {
                url: target.url(path),
                is_applied,
            });
            Row {
                cause,
                link,
                replay: ReplayButton::new(report.answer, index, path),
            }
        });
        Self {
            report,
            rows: rows.collect(),
            unanalyzed: 0,
            denial: None,
        }
    }
}

impl ReplayButton {
    /// Like its row, the button disregards the page's filters.
    fn new(answer: &WhyAnswer, index: usize, path: &str) -> Result<Self, &'static str> {
        let selection = CauseSelection::new(answer, &[index].into())?;
        let filters = Params::default().with_all(&cause_entry::filter_flags(&selection.filters));
        let in_url = if filters.has("message") {
            Params::default().with("ticked", "on")
        } else {
            filters.clone()
        };
        Ok(Self {
            selected: selection.messages,
            count: cause_entry::count(selection.messages, answer.sampled),
            url: in_url.url(&format!("{path}/preview")),
            messages: filters.text("message").into(),
            left_out: cause_entry::left_out(&selection, answer),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use serde_json::json;

    fn links(query: &str) -> Vec<String> {
        let outage = json!({"deadLettered": {"from": "2026-12-24T12:00:00Z", "until": "2026-12-24T12:05:01Z"}});
        let causes = [json!({"where": [".a"]}), json!({"where": [".b"]}), outage].map(
            |selection| json!({"selection": selection, "exception": {"class": "E", "failed": 1}}),
        );
        let answer = WhyAnswer {
            causes: serde_json::from_value(json!(causes)).expect("causes"),
            ..WhyAnswer::default()
        };
        let report = WhyReport::new(
            &answer,
            &fixtures::queue("orders", json!({})),
            false,
            Timestamp::now(),
        );
        let rows = Findings::new(&report, &Params::parse(query), "").rows;
        rows.into_iter()
            .map(|row| row.link.expect("a link").url.replace("%3A", ":"))
            .collect()
    }

    #[test]
    fn one_or_two_failures_are_too_few_to_compare() {
        for (failed, others) in [(1, 0), (2, 200)] {
            let answer = WhyAnswer {
                messages: failed,
                failed,
                unexplained: failed,
                others,
                ..WhyAnswer::default()
            };
            let report = WhyReport::new(
                &answer,
                &fixtures::queue("orders", json!({})),
                false,
                Timestamp::now(),
            );
            let page = Findings::new(&report, &Params::default(), "")
                .render()
                .expect("HTML");
            let cell = TopCause::new(&report, None).render().expect("HTML");
            for html in [page, cell] {
                assert!(
                    html.contains("There are too few messages to compare."),
                    "{html}"
                );
            }
        }
    }

    #[test]
    fn finding_replaces_other_findings_and_keeps_other_filters() {
        let outage = "since=2026-12-24T12:00:00Z&until=2026-12-24T12:05:01Z";
        assert_eq!(
            links("where=.own&where=.a"),
            [
                "?where=.own",
                "?where=.own&where=.b",
                &format!("?where=.own&{outage}")
            ]
        );
        assert_eq!(links(outage), ["?where=.a", "?where=.b", ""]);
    }
}
