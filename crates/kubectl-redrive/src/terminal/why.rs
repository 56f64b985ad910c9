//! The `why` command, which shows what failed messages have in common, and its summary in `show`.

use super::{Exit, Session};
use crate::api::{Cluster, QueueId};
use crate::args::{TypedFilters, WhyArgs};
use crate::failure::Failure;
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::text::{exact_time, number, shell_quote};
use crate::views::why::{FindingRow, OutageRow, WhyReport};
use jiff::Timestamp;
use redrive_api::dlq_query::WhyQuestion;
use serde_json::json;

const MAX_SUMMARY_FINDINGS: usize = 3;
const MAX_SUGGESTED_EXCEPTIONS: usize = 3;
/// Keeps a command that lists messages by address short enough to paste.
const MAX_ADDRESS_BYTES: usize = 300;
/// The most lines that [`add_summary`] adds.
pub const SUMMARY_LINES: usize = MAX_SUMMARY_FINDINGS + 4;

pub async fn why(session: &Session, args: &WhyArgs) -> Result<Exit, Failure> {
    if args.filters.limit.is_some() {
        return Err(Failure::new("why chooses its own sample, so it does not support --limit. Remove it."));
    }
    let cluster = &session.cluster;
    let view = cluster.find_queue(&args.queue.name).await?;
    let queue = view.id();
    let selection = view.resolve(args.filters.selection(Timestamp::now())?)?;
    let too_old = || Failure::new("The installed Redrive is too old for why. Upgrade its CRDs and its operator.");
    let answer = match session.query(queue, WhyQuestion { selection }).await {
        Err(failure) if failure.is_unknown_query() => return Err(too_old()),
        result => result?.0,
    };
    let command = |words: &str| cluster.command(&format!("{words}{}", cluster.unmask_flags()));
    let report = WhyReport::new(&answer, &view, !args.typed.flags_without(&[]).is_empty(), exact_time);
    let suggestions = Suggestions { queue, filters: &args.typed, command: &command };
    session.printer.print(&page(&report, &suggestions), &json!(answer), [])?;
    Ok(Exit::Success)
}

pub fn add_summary(page: &mut Page, cluster: &Cluster, queue: &QueueId, report: &WhyReport<'_>) {
    page.blank_line();
    if !report.findings.is_empty() {
        page.table(table(&report.findings[..report.findings.len().min(MAX_SUMMARY_FINDINGS)]));
    }
    if let Some(outage) = report.outages.first() {
        page.text(format!("{}: {}.", outage.headline, outage.description));
    }
    if let Some((description, _)) = &report.duplicates {
        page.text(format!("{}: {description}.", WhyReport::DUPLICATES));
    }
    let sample = format!("In a sample of {}. ", number(report.answer.failed.cast_signed()));
    let sample = if report.answer.sampled { &sample } else { "" };
    page.text(format!("{sample}Details:   {}", cluster.command(&format!("why {queue}"))));
}

fn page(report: &WhyReport<'_>, suggestions: &Suggestions<'_>) -> Page {
    let mut page = Page::new();
    page.text(&report.basis).colored(Tone::Warning, report.warnings.join("\n"));
    add_exceptions(&mut page, report, suggestions);
    if !report.findings.is_empty() {
        page.blank_line().table(table(&report.findings)).text(report.overlap.unwrap_or_default());
        let filters =
            report.findings.iter().map(|row| (format!(" --where {}", shell_quote(row.expression)), row.can_be_fixed));
        suggestions.add(&mut page, &Vec::from_iter(filters));
    }
    for outage in &report.outages {
        add_outage(&mut page, outage, suggestions);
    }
    if let Some((description, addresses)) = &report.duplicates {
        page.blank_line().text(format!("{}: {description}.", WhyReport::DUPLICATES));
        suggestions.add_list(&mut page, addresses);
    }
    if let Some(unexplained) = &report.unexplained {
        page.blank_line().text(format!("{unexplained}."));
        suggestions.add_list(&mut page, &report.answer.unexplained_addresses());
    }
    if let Some(verdict) = &report.verdict {
        page.blank_line().text(format!("{} {}", verdict.headline, verdict.detail).trim_end());
        for hint in &report.answer.hints {
            page.verbatim(format!("{}   {}", WhyReport::HINT, hint.expression));
        }
        if verdict.suggests_reading {
            let them = if report.answer.messages == 1 { "it" } else { "them" };
            page.verbatim(format!("Read {them} instead:   {}", suggestions.build("messages", "", &[])));
        }
    }
    page
}

fn add_exceptions(page: &mut Page, report: &WhyReport<'_>, suggestions: &Suggestions<'_>) {
    if report.exceptions.is_empty() {
        return;
    }
    let rows = report.exceptions.iter().map(|row| [row.failed.number(), row.class.into(), row.example.clone()]);
    page.blank_line().table(Table::new([Number("FAILED"), Name("EXCEPTION"), Text("FOR EXAMPLE")], rows, false));
    if report.more_exceptions > 0 {
        page.text(format!("And {} more. Use -o json to see all.", report.more_exceptions));
    }
    // The flag takes one value, and replacing the user's would select other messages than were counted.
    if !suggestions.has_any_filter(&["error-contains"]) {
        let filters = report.exceptions.iter().take(MAX_SUGGESTED_EXCEPTIONS).filter_map(|row| row.term).map(|term| {
            let separator = if term.starts_with('-') { '=' } else { ' ' };
            (format!(" --error-contains{separator}{}", shell_quote(term)), true)
        });
        suggestions.add(page, &Vec::from_iter(filters));
    }
}

fn add_outage(page: &mut Page, outage: &OutageRow<'_>, suggestions: &Suggestions<'_>) {
    page.blank_line().text(format!("{}: {}.", outage.headline, outage.description));
    for hint in outage.hints {
        let count = number(hint.failed.cast_signed());
        page.verbatim(format!("  Weak hint, true of {count} and of no neighbor:   {}", hint.expression));
    }
    let flags: String = outage.filters.iter().map(|(name, value)| format!(" --{name} {value}")).collect();
    page.verbatim(format!(
        "  Look at them:   {}",
        suggestions.build("messages", &flags, &outage.filters.each_ref().map(|(name, _)| *name))
    ));
}

fn table(findings: &[FindingRow<'_>]) -> Table {
    let rows = findings.iter().map(|row| {
        [row.failed.number(), row.others.number(), format!("{}   {}", row.expression, row.note).trim_end().into()]
    });
    Table::new([Number("FAILED"), Number("OTHERS"), Name("WHAT THEY HAVE IN COMMON")], rows, false)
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

    /// Each filter comes with whether a fix of the consumer can help.
    fn add(&self, page: &mut Page, filters: &[(String, bool)]) {
        // These filters select messages that were already sent.
        let are_open = !self.has_any_filter(&["include-replayed", "unconfirmed", "state", "dismissed-by"]);
        for (filter, can_be_fixed) in filters {
            page.blank_line().verbatim(format!("Look at them:   {}", self.build("messages", filter, &[])));
            if *can_be_fixed && are_open {
                page.verbatim(format!("After a fix:    {}", self.build("replay", filter, &[])));
            }
        }
    }

    fn add_list(&self, page: &mut Page, addresses: &str) {
        if (1..=MAX_ADDRESS_BYTES).contains(&addresses.len()) {
            page.verbatim(format!(
                "  Look at them:   {}",
                self.build("messages", &format!(" --message {addresses}"), &["message"])
            ));
        }
    }

    /// Builds a command with the user's filters, except the `replaced` ones, and with further flags.
    fn build(&self, verb: &str, flags: &str, replaced: &[&str]) -> String {
        (self.command)(&format!("{verb} {}{}{flags}", self.queue, self.filters.flags_without(replaced)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;
    use redrive_api::dlq_query::WhyAnswer;
    use serde_json::Value;

    fn screen(fields: Value) -> String {
        let mut answer = json!(WhyAnswer::default());
        fields.as_object().unwrap().iter().for_each(|(name, value)| answer[name] = value.clone());
        let answer = serde_json::from_value(answer).unwrap();
        let command = |words: &str| format!("kubectl redrive {words}");
        let queue = fixtures::queue("billing", json!({}));
        let suggestions = Suggestions { queue: queue.id(), filters: &TypedFilters::default(), command: &command };
        page(&WhyReport::new(&answer, &queue, false, exact_time), &suggestions).plain()
    }

    #[test]
    fn findings_and_outages_come_with_commands() {
        let outage = json!({
            "from": "2026-11-30T08:00:00Z", "until": "2026-11-30T08:05:59Z", "failed": 40,
            "hints": [{"where": ".build == 7", "failed": 40, "others": 0}],
        });
        let findings = json!([
            {"where": ".name == \"O'Hara\"", "failed": 217, "others": 0},
            {"where": "$malformed", "failed": 1, "others": 0, "note": "JSON ends early, at byte 412"},
        ]);
        let answer = json!({"messages": 260, "failed": 260, "others": 436, "unexplained": 2, "findings": findings,
            "unexplainedOffsets": [{"partition": 0, "ranges": "3,7"}], "outages": [outage]});
        let expected = r#"260 open messages, compared with 436 neighbors that did not fail.

FAILED   OTHERS   WHAT THEY HAVE IN COMMON
   217        0   .name == "O'Hara"
     1        0   $malformed   JSON ends early, at byte 412

Look at them:   kubectl redrive messages billing --where '.name == "O'\''Hara"'
After a fix:    kubectl redrive replay billing --where '.name == "O'\''Hara"'

Look at them:   kubectl redrive messages billing --where '$malformed'

Probably an outage: 40 messages failed in a row, from 2026-11-30T08:00:00Z to 2026-11-30T08:05:59Z.
  Weak hint, true of 40 and of no neighbor:   .build == 7
  Look at them:   kubectl redrive messages billing --since 2026-11-30T08:00:00Z --until 2026-11-30T08:06:00Z

Not explained: 2 messages.
  Look at them:   kubectl redrive messages billing --message 0@3,0@7"#;
        assert_eq!(screen(answer), expected);
    }

    #[test]
    fn silence_has_a_reason() {
        for (messages, failed, others, expected) in [
            (0, 0, 0, "There are no open messages in billing."),
            (50, 50, 200, "These messages look like the others."),
            (50, 50, 0, "There is nothing to compare them with."),
            (1, 1, 0, "There are too few messages to compare."),
            (2, 2, 200, "There are too few messages to compare. A pattern takes at least 3 messages."),
            (1_000_000, 1000, 2000, "1,000,000 open messages. Compared a sample of 1,000 with 2,000 neighbors"),
        ] {
            let screen = screen(json!({
                "messages": messages, "sampled": failed < messages, "failed": failed, "others": others, "unexplained": failed,
            }));
            assert!(screen.contains(expected), "{screen}");
        }
    }
}
