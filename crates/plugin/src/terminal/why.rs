//! The `why` command, which shows each cause of a queue's failures and whether it is fixed.

use super::{Exit, Session, hints};
use crate::api::{Cluster, QueueId, QueueView, Scope, causes::in_stable_order, status};
use crate::args::{TypedFilters, WhyArgs, flag_with_value};
use crate::failure::{Failure, unless_forbidden};
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::{
    cause_entry::{self, CauseEntry},
    counts::NOT_ANALYZED,
    offer::Outlook,
    summary,
    text::number,
    why::WhyReport,
};
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::DLQReplay;
use redrive_api::dlq_query::WhyQuestion;
use serde_json::json;

pub async fn why(session: &Session, args: &WhyArgs) -> Result<Exit, Failure> {
    if args.filters.limit.is_some() {
        return Err(Failure::new(
            "why chooses its own sample, so it does not support --limit. Remove it.",
        ));
    }
    let cluster = &session.cluster;
    let view = cluster.find_queue(&args.queue.name).await?;
    view.ensure_topic()?;
    let queue = view.id();
    let selection = view.resolve(args.filters.selection(Timestamp::now())?)?;
    session
        .warn_about_addresses(&view, &args.filters.message)
        .await?;
    let question = WhyQuestion {
        selection,
        shared: false,
    };
    let (answer, _) = session.query(queue, question).await?;
    let data = json!(answer);
    let answer = in_stable_order(answer);
    let is_filtered = !args.typed.flags_without(&[]).is_empty();
    let command = |words: &str| cluster.command(&format!("{words}{}", cluster.unmask_flags()));
    let report = WhyReport::new(&answer, &view, is_filtered, Timestamp::now());
    let suggestions = Suggestions {
        queue,
        filters: &args.typed,
        command: &command,
    };
    let mut page = page(&report, &suggestions, session.printer.is_wide());
    if answer.messages > 0 && session.printer.is_text() {
        match manual_replay(cluster, &view).await? {
            Some(replay) => add_unfinished(page.blank_line(), cluster, &replay),
            None => suggestions.add(page.blank_line(), &report),
        }
    }
    let unconfirmed = answer.unconfirmed.unwrap_or(0).cast_signed();
    if answer.messages == 0 {
        hints::add_unconfirmed(&mut page, cluster, queue, unconfirmed);
    }
    let has_dead_letters = view.backlog().is_some_and(|backlog| backlog.messages > 0);
    if answer.messages == 0 && !is_filtered && has_dead_letters {
        let earlier = command(&format!("why {queue} --since 24h --include-replayed"));
        page.verbatim(format!("What failed earlier:   {earlier}"));
    }
    session.printer.print(&page, &data, [])?;
    Ok(Exit::Success)
}

async fn manual_replay(cluster: &Cluster, queue: &QueueView) -> Result<Option<DLQReplay>, Failure> {
    let all = unless_forbidden(cluster.replays(Scope::Namespace).await)?.unwrap_or_default();
    Ok(find_unfinished(&queue.replays(&all)).cloned())
}

/// Returns a replay or dismissal that a person has started, and that may already cover the listed
/// messages. An automatic run does not count, because a new replay cancels it.
pub fn find_unfinished<'r>(replays: &[&'r DLQReplay]) -> Option<&'r DLQReplay> {
    let is_manual_and_running =
        |replay: &&DLQReplay| status::is_running(replay) && replay.auto_replay_run().is_none();
    replays.iter().copied().find(is_manual_and_running)
}

pub fn add_unfinished(page: &mut Page, cluster: &Cluster, replay: &DLQReplay) {
    let name = replay.name_any();
    page.text(format!("{name} has not ended: {}.", summary::brief(replay)));
    hints::add(page, cluster, &[("Check it", format!("status {name}"))]);
}

/// Adds one line for each cause, and one for the messages that were not analyzed.
pub fn add_summary(page: &mut Page, causes: &[CauseEntry], unanalyzed: u64) {
    let rows = causes.iter().zip(1..).map(|(cause, index): (_, u32)| {
        [
            index.to_string(),
            cause.count.clone(),
            cause.title(causes),
            cause.state.to_lowercase(),
        ]
    });
    let mut rows = Vec::from_iter(rows);
    if unanalyzed > 0 {
        let count = number(unanalyzed.cast_signed());
        rows.push([String::new(), count, NOT_ANALYZED.into(), String::new()]);
    }
    page.table(Table::new(
        [Name("#"), Number("COUNT"), Text("CAUSE"), Name("NOW")],
        rows.into_iter(),
        false,
    ));
}

/// Returns each cause's number and count, aligned.
fn labels(causes: &[CauseEntry]) -> Vec<String> {
    let width = causes
        .iter()
        .map(|cause| cause.count.len())
        .max()
        .unwrap_or(0);
    causes
        .iter()
        .zip(1..)
        .map(|(cause, number)| format!("{number}  {:>width$}  ", cause.count))
        .collect()
}

fn page(report: &WhyReport<'_>, suggestions: &Suggestions<'_>, is_wide: bool) -> Page {
    let mut page = Page::new();
    page.text(&report.headline)
        .colored(Tone::Warning, report.warnings.join("\n"));
    if report.answer.messages == 0 {
        return page;
    }

    page.blank_line();
    let causes = report.causes.iter().zip(labels(&report.causes));
    for (index, (cause, label)) in causes.enumerate() {
        let mut lines = lines(cause);
        lines.extend(cause_entry::mostly_unsendable(report.answer, index));
        if is_wide && let Some(flags) = suggestions.filters_of(cause) {
            lines.push(format!("Filters:{flags}"));
        }
        page.verbatim(format!(
            "{label}{}",
            lines.join(&format!("\n{}", " ".repeat(label.len())))
        ));
    }

    if let Some(verdict) = &report.verdict {
        page.text(format!("{} {}", verdict.headline, verdict.detail).trim_end());
    }
    for line in &report.example {
        page.verbatim(line);
    }
    for hint in &report.answer.hints {
        page.verbatim(format!("{}   {}", WhyReport::HINT, hint.expression));
    }
    page
}

fn lines(cause: &CauseEntry) -> Vec<String> {
    let CauseEntry {
        error,
        condition,
        pattern,
        period,
        state,
        evidence,
        ..
    } = cause;
    let pattern = if condition.is_empty() {
        pattern.clone()
    } else {
        format!("when {condition} {pattern}")
    };
    let separator = if pattern.is_empty() || period.is_empty() {
        ""
    } else {
        ", "
    };

    let mut lines = vec![error.clone(), format!("{pattern}{separator}{period}")];
    lines.extend_from_slice(&cause.notes);
    lines.push(cause.outcome.clone());
    if !state.is_empty() {
        lines.push(format!("{state}: {evidence}"));
    }
    lines.extend_from_slice(&cause.example);
    lines.retain(|line| !line.is_empty());
    lines
}

/// Builds commands that repeat the user's filters.
struct Suggestions<'a> {
    queue: &'a QueueId,
    filters: &'a TypedFilters,
    /// Completes the words of a command.
    command: &'a dyn Fn(&str) -> String,
}

impl Suggestions<'_> {
    fn has_any_filter(&self, names: &[&str]) -> bool {
        self.filters.flags_without(names) != self.filters.flags_without(&[])
    }

    fn add(&self, page: &mut Page, report: &WhyReport<'_>) {
        let command =
            |verb: &str, flags: &str| (self.command)(&format!("{verb} {}{flags}", self.queue));
        let own = self.filters.flags_without(&[]);
        // These filters select messages that were already sent.
        let are_open =
            !self.has_any_filter(&["include-replayed", "unconfirmed", "state", "dismissed-by"]);
        let outlook = Outlook::of(report.answer);
        if are_open && outlook == Outlook::SomeAreFixed {
            // `--fixed` takes no filters, but the prompt asks which causes to send.
            let flags = if own.is_empty() { " --fixed" } else { &own };
            page.verbatim(format!("Next: {}", command("replay", flags)));
            return;
        }
        page.verbatim(format!("Look at them:   {}", command("messages", &own)));
        if are_open {
            let label = format!("{}:", outlook.replay_label());
            page.verbatim(format!("{label:16}{}", command("replay", &own)));
        }
    }

    /// Returns the user's filters with the cause's. Where a flag takes one value, the cause's is
    /// the narrower one, except for a text.
    fn filters_of(&self, cause: &CauseEntry) -> Option<String> {
        let mut filters = cause.filters.clone();
        filters.retain(|(name, _)| *name != "error-contains" || !self.has_any_filter(&[name]));
        let replaced = Vec::from_iter(
            filters
                .iter()
                .map(|(name, _)| *name)
                .filter(|name| *name != "where"),
        );
        let flags: String = filters
            .iter()
            .map(|(name, value)| flag_with_value(name, value))
            .collect();
        (!flags.is_empty()).then(|| self.filters.flags_without(&replaced) + &flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::dlq_query::WhyAnswer;
    use serde_json::Value;

    fn screen(fields: Value, is_wide: bool) -> String {
        let mut answer = json!(WhyAnswer::default());
        fields
            .as_object()
            .unwrap()
            .iter()
            .for_each(|(name, value)| answer[name] = value.clone());
        let answer = serde_json::from_value(answer).unwrap();
        let command = |words: &str| format!("kubectl redrive {words}");
        let queue = fixtures::queue("billing", json!({}));
        let suggestions = Suggestions {
            queue: queue.id(),
            filters: &TypedFilters::default(),
            command: &command,
        };
        let now = "2026-11-30T08:20:04Z".parse().unwrap();
        let report = WhyReport::new(&answer, &queue, false, now);
        let mut page = page(&report, &suggestions, is_wide);
        suggestions.add(page.blank_line(), &report);
        page.plain()
    }

    #[test]
    fn each_cause_has_one_entry() {
        let expected = r#"250 open, 2 causes.

1  157  NoRate: No rate for CHF
        when .currency == "CHF" (0 of 410 others), 07:55:00 to 08:20:00 UTC
        Looks fixed: 41 such messages since 08:20:00 did not fail.
2   93  KeyError: 'code'
        when .payment.method == "voucher" (0 of 410 others), 07:55:00 to 08:20:00 UTC
        Still failing: the last one 4 s ago.

Next: kubectl redrive replay billing --fixed"#;
        assert_eq!(screen(json!(fixtures::two_causes()), false), expected);
    }

    #[test]
    fn everyday_failures_need_no_fix() {
        let mut answer = fixtures::two_causes();
        answer.causes.remove(0);
        (answer.messages, answer.unconfirmed) = (93, Some(4));
        answer.causes[0].everyday = true;
        let screen = screen(json!(answer), false);
        for expected in [
            "97 open, 1 cause, 4 unconfirmed.",
            "Everyday failures: no more than usual.",
            "Send them:      kubectl redrive replay billing",
        ] {
            assert!(screen.contains(expected), "{screen}");
        }
        assert!(!screen.contains("fix"), "{screen}");
    }

    #[test]
    fn sampled_cause_has_quoted_filters() {
        let condition = ".name == \"O'Hara\"";
        let causes = json!([{
            "messages": 434, "neighbors": 436, "selection": {"where": [condition]},
            "condition": {"where": condition, "failed": 217, "others": 0},
        }]);
        let screen = screen(
            json!({"messages": 434, "sampled": true, "failed": 217, "others": 436, "causes": causes}),
            true,
        );
        for expected in [
            "1  ~434  when",
            r#"Filters: --where '.name == "O'\''Hara"'"#,
        ] {
            assert!(screen.contains(expected), "{screen}");
        }
    }

    #[test]
    fn silence_has_a_reason() {
        for (messages, failed, others, expected) in [
            (0, 0, 0, "There are no open messages in billing."),
            (50, 50, 200, "These messages look like the others."),
            (50, 50, 0, "There is nothing to compare them with."),
            (1, 1, 0, "There are too few messages to compare."),
            (
                2,
                2,
                200,
                "There are too few messages to compare. A pattern takes at least 3 messages.",
            ),
            (
                1_000_000,
                1000,
                2000,
                "1,000,000 open. Estimated from a sample of 1,000.",
            ),
        ] {
            let screen = screen(
                json!({
                    "messages": messages, "sampled": failed < messages, "failed": failed, "others": others, "unexplained": failed,
                }),
                false,
            );
            assert!(screen.contains(expected), "{screen}");
        }
    }
}
