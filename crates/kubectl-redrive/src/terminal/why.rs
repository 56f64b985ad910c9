//! The `why` command, which shows what failed messages have in common, and its summary in `show`.

use super::{Exit, Session, filter_notes};
use crate::api::{Cluster, QueueId, QueueView};
use crate::args::{TypedFilters, WhyArgs};
use crate::failure::Failure;
use crate::terminal::flags;
use crate::terminal::{Column::*, Page, Table, Tone};
use crate::views::application;
use crate::views::text::{counted, number, shell_quote};
use jiff::{SignedDuration, Timestamp};
use redrive_api::dlq_query::{ExceptionGroup, Finding, Outage, WhyAnswer};
use redrive_payload::explain::MIN_SUPPORT;
use serde_json::json;

const MAX_SUMMARY_FINDINGS: usize = 3;
const MAX_EXCEPTIONS: usize = 10;
/// Keeps the command that lists the unexplained messages short enough to paste.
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
    let with_flags = |failure: Failure| failure.kind.with_message(flags::instead_of_fields(&failure.message));
    let too_old = || Failure::new("The installed Redrive is too old for why. Upgrade its CRDs and its operator.");
    let answer = cluster.why(queue, selection).await.map_err(with_flags)?.ok_or_else(too_old)?;
    let command = |words: &str| cluster.command(words);
    let report = Report {
        answer: &answer,
        queue,
        has_original_timestamps: view.has_original_timestamps(),
        filters: &args.typed,
        command: &command,
    };
    session.printer.print(&report.page(), &json!(answer), [])?;
    Ok(Exit::Success)
}

/// Whether there is anything for `show` to mention.
pub fn has_summary(answer: &WhyAnswer) -> bool {
    !answer.findings.is_empty() || !answer.outages.is_empty()
}

pub fn add_summary(page: &mut Page, cluster: &Cluster, queue: &QueueView, answer: &WhyAnswer) {
    page.blank_line();
    if !answer.findings.is_empty() {
        page.table(table(&answer.findings[..answer.findings.len().min(MAX_SUMMARY_FINDINGS)]));
    }
    if let Some(outage) = answer.outages.first() {
        page.text(format!("Probably an outage: {}.", period(outage, answer.sampled, queue.has_original_timestamps())));
    }
    let sample = format!("In a sample of {}. ", count(answer.failed));
    let sample = if answer.sampled { &sample } else { "" };
    page.text(format!("{sample}Details:   {}", cluster.command(&format!("why {}", queue.id()))));
}

struct Report<'a> {
    answer: &'a WhyAnswer,
    queue: &'a QueueId,
    has_original_timestamps: bool,
    filters: &'a TypedFilters,
    /// Completes the words of a command.
    command: &'a dyn Fn(&str) -> String,
}

impl Report<'_> {
    fn page(&self) -> Page {
        let answer = self.answer;
        let mut page = Page::new();
        page.text(self.heading());
        filter_notes::add(&mut page, answer.filters.as_ref());
        self.add_exceptions(&mut page);
        if answer.unreadable > 0 {
            let unreadable = counted(answer.unreadable, "message");
            let note = format!("{unreadable} could not be compared: the original records are no longer readable.");
            page.colored(Tone::Warning, note);
        }
        if let Some(reason) = &answer.undecodable {
            let values = if answer.findings.is_empty() { "values" } else { "unexplained values" };
            let note = format!(
                "The {values} cannot be decoded ({reason}), so only their keys, headers and sizes were compared. \
                 For Avro or Protobuf, set spec.payload in the {}, or check its topic and messageType.",
                self.queue.kind
            );
            page.colored(Tone::Warning, note);
        }
        if !answer.findings.is_empty() {
            page.blank_line().table(table(&answer.findings));
        }
        for outage in &answer.outages {
            self.add_outage(&mut page, outage);
        }
        if let Some(finding) = answer.findings.first() {
            // Malformed messages would fail again.
            let filter = format!(" --where {}", shell_quote(&finding.expression));
            self.add_commands(&mut page, &filter, finding.expression != "$malformed");
        }
        if answer.unexplained > 0 {
            page.blank_line().text(self.unexplained());
            self.add_unexplained_command(&mut page);
        }
        page
    }

    fn add_exceptions(&self, page: &mut Page) {
        let exceptions = &self.answer.exceptions;
        let Some(largest) = exceptions.first() else { return };
        let row = |group: &ExceptionGroup| {
            let class = if group.class.is_empty() { application::NO_EXCEPTION } else { &group.class };
            [count(group.failed), class.into(), application::text(group.example.as_ref())]
        };
        let columns = [Number("FAILED"), Name("EXCEPTION"), Text("FOR EXAMPLE")];
        page.blank_line().table(Table::new(columns, exceptions.iter().take(MAX_EXCEPTIONS).map(row), false));
        if exceptions.len() > MAX_EXCEPTIONS {
            page.text(format!("And {} more. Use -o json to see all.", exceptions.len() - MAX_EXCEPTIONS));
        }
        let term = application::search_term(&largest.class);
        // The flag takes one value, and replacing the user's would select other messages than were counted.
        if !term.is_empty() && !self.has_any_filter(&["error-contains"]) {
            let separator = if term.starts_with('-') { '=' } else { ' ' };
            self.add_commands(page, &format!(" --error-contains{separator}{}", shell_quote(term)), true);
        }
    }

    fn has_any_filter(&self, names: &[&str]) -> bool {
        self.filters.flags_without(names) != self.filters.flags_without(&[])
    }

    fn is_filtered(&self) -> bool {
        !self.filters.flags_without(&[]).is_empty()
    }

    fn heading(&self) -> String {
        let answer = self.answer;
        let noun = if self.is_filtered() { "matching message" } else { "open message" };
        let about = if answer.estimated { "About " } else { "" };
        let total = format!("{about}{}", counted(answer.messages, noun));
        let neighbors = format!("{} that did not fail", counted(answer.others, "neighbor"));
        let sample = format!("a sample of {}", count(answer.failed));
        match (answer.messages, answer.others, answer.sampled) {
            (0, _, true) => "No message in a sample of the queue matches. Narrow it with --since or --until.".into(),
            (0, _, false) => format!("There are no {noun}s in {}.", self.queue.label()),
            (_, 0, true) if answer.failed > 0 => format!("{total}. The counts below are from {sample}."),
            (_, 0, _) => format!("{total}."),
            (_, _, true) => format!("{total}. Compared {sample} with {neighbors}."),
            (_, _, false) => format!("{total}, compared with {neighbors}."),
        }
    }

    fn unexplained(&self) -> String {
        let answer = self.answer;
        if has_summary(answer) {
            return format!("Not explained: {}.", counted(answer.unexplained, "message"));
        }
        if answer.others == 0 {
            let filtered = if self.is_filtered() { " do not match the filters," } else { "" };
            let list = self.suggest("messages", "", &[]);
            return format!(
                "There is nothing to compare them with. The records around them were dead-lettered too,{filtered} are no longer readable, \
                 or have not been processed yet. Read the messages instead:   {list}"
            );
        }
        if answer.failed < MIN_SUPPORT as u64 {
            let list = self.suggest("messages", "", &[]);
            return format!("A pattern takes at least {MIN_SUPPORT} messages. Read them instead:   {list}");
        }
        if answer.undecodable.is_some() {
            return "Nothing stands out in those.".into();
        }
        if !answer.exceptions.is_empty() {
            return "No pattern stands out in their contents.".into();
        }
        "These messages look like the others. Check the consumer's log for the cause.".into()
    }

    fn add_unexplained_command(&self, page: &mut Page) {
        let addresses = self.answer.unexplained_addresses();
        if has_summary(self.answer) && (1..=MAX_ADDRESS_BYTES).contains(&addresses.len()) {
            let list = self.suggest("messages", &format!(" --message {addresses}"), &["message"]);
            page.verbatim(format!("  Look at them:   {list}"));
        }
    }

    fn add_outage(&self, page: &mut Page, outage: &Outage) {
        page.blank_line().text(format!(
            "Probably an outage: {}.",
            period(outage, self.answer.sampled, self.has_original_timestamps)
        ));
        for hint in &outage.hints {
            page.verbatim(format!(
                "  Weak hint, true of {} and of no neighbor:   {}",
                count(hint.failed),
                hint.expression
            ));
        }
        // The times are whole seconds, and --until is exclusive.
        let until = outage.until.0.saturating_add(SignedDuration::from_secs(1)).unwrap_or(Timestamp::MAX);
        let flags = format!(" --since {} --until {}", seconds(outage.from.0), seconds(until));
        page.verbatim(format!("  Look at them:   {}", self.suggest("messages", &flags, &["since", "until"])));
    }

    fn add_commands(&self, page: &mut Page, filter: &str, can_be_fixed: bool) {
        page.blank_line().verbatim(format!("Look at them:   {}", self.suggest("messages", filter, &[])));
        // These filters select messages that were already sent.
        if can_be_fixed && !self.has_any_filter(&["include-replayed", "unconfirmed"]) {
            page.verbatim(format!("After a fix:    {}", self.suggest("replay", filter, &[])));
        }
    }

    /// Builds a command with the user's filters, except the `replaced` ones, and with further flags.
    fn suggest(&self, verb: &str, flags: &str, replaced: &[&str]) -> String {
        (self.command)(&format!("{verb} {}{}{flags}", self.queue, self.filters.flags_without(replaced)))
    }
}

fn table(findings: &[Finding]) -> Table {
    let row = |finding: &Finding| {
        let note = finding.note.as_ref().map_or_else(String::new, |note| format!("   {note}"));
        [count(finding.failed), count(finding.others), format!("{}{note}", finding.expression)]
    };
    Table::new([Number("FAILED"), Number("OTHERS"), Name("WHAT THEY HAVE IN COMMON")], findings.iter().map(row), false)
}

fn period(outage: &Outage, is_sampled: bool, has_original_timestamps: bool) -> String {
    let produced = if has_original_timestamps { "produced " } else { "" };
    let [from, until] = [&outage.from, &outage.until].map(|time| seconds(time.0));
    let ongoing = if outage.ongoing { ", with no success seen since" } else { "" };
    if is_sampled {
        format!(
            "{} of the sample failed in a row, {produced}from about {from} to {until}{ongoing}",
            count(outage.failed)
        )
    } else {
        format!("{} messages failed in a row, {produced}from {from} to {until}{ongoing}", count(outage.failed))
    }
}

fn seconds(time: Timestamp) -> String {
    time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

fn count(count: u64) -> String {
    number(count.cast_signed())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    fn screen(fields: Value) -> String {
        let mut answer = json!(WhyAnswer::default());
        fields.as_object().unwrap().iter().for_each(|(name, value)| answer[name] = value.clone());
        let answer = serde_json::from_value(answer).unwrap();
        let command = |words: &str| format!("kubectl redrive {words}");
        let queue = &redrive_api::DlqRef::from("billing").into();
        Report {
            answer: &answer,
            queue,
            has_original_timestamps: false,
            filters: &TypedFilters::default(),
            command: &command,
        }
        .page()
        .plain()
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

Probably an outage: 40 messages failed in a row, from 2026-11-30T08:00:00Z to 2026-11-30T08:05:59Z.
  Weak hint, true of 40 and of no neighbor:   .build == 7
  Look at them:   kubectl redrive messages billing --since 2026-11-30T08:00:00Z --until 2026-11-30T08:06:00Z

Look at them:   kubectl redrive messages billing --where '.name == "O'\''Hara"'
After a fix:    kubectl redrive replay billing --where '.name == "O'\''Hara"'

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
            (2, 2, 200, "A pattern takes at least 3 messages."),
            (1_000_000, 1000, 2000, "1,000,000 open messages. Compared a sample of 1,000 with 2,000 neighbors"),
        ] {
            let screen = screen(json!({
                "messages": messages, "sampled": failed < messages, "failed": failed, "others": others, "unexplained": failed,
            }));
            assert!(screen.contains(expected), "{screen}");
        }
    }
}
