//! What failed messages have in common.

use super::application;
use super::messages::filter_notes;
use super::open::STATES_UNKNOWN;
use super::text::{self, counted, exact_time};
use crate::api::QueueView;
use crate::args::distinct;
use jiff::{SignedDuration, Timestamp};
use redrive_api::addresses;
use redrive_api::dlq_query::{Finding, Outage, SourcePartition, WhyAnswer};
use redrive_payload::explain::MIN_SUPPORT;

const MAX_EXCEPTIONS: usize = 10;

pub struct WhyReport<'a> {
    pub answer: &'a WhyAnswer,
    /// What was compared with what.
    pub basis: String,
    /// What could not be compared, and why.
    pub warnings: Vec<String>,
    pub exceptions: Vec<ExceptionRow<'a>>,
    pub more_exceptions: usize,
    pub findings: Vec<FindingRow<'a>>,
    /// Says that the counts of the findings do not add up.
    pub overlap: Option<&'static str>,
    pub outages: Vec<OutageRow<'a>>,
    /// A sentence about messages that repeat an ID, and their addresses.
    pub duplicates: Option<(String, String)>,
    /// Counts the messages that the rows above leave out, if there are both kinds.
    pub unexplained: Option<String>,
    /// The conclusion if there are messages, but no finding or outage.
    pub verdict: Option<WhyVerdict>,
}

/// A count, and the total that it is a part of.
#[derive(Clone, Copy)]
pub struct Share {
    pub count: u64,
    pub total: u64,
}

pub struct ExceptionRow<'a> {
    pub class: &'a str,
    pub short_class: &'a str,
    pub example: String,
    pub failed: Share,
    /// The value of `error-contains` that selects them. `None` if every filter would select others too.
    pub term: Option<&'a str>,
}

pub struct FindingRow<'a> {
    pub expression: &'a str,
    pub note: &'a str,
    pub failed: Share,
    pub others: Share,
    /// Malformed messages would fail again after a fix of the consumer.
    pub can_be_fixed: bool,
}

pub struct OutageRow<'a> {
    pub headline: &'static str,
    pub description: String,
    pub failed: Share,
    pub hints: &'a [Finding],
    /// The filters that select its messages.
    pub filters: [(&'static str, String); 2],
}

pub struct WhyVerdict {
    pub headline: &'static str,
    pub detail: String,
    /// Whether reading the messages is the next step.
    pub suggests_reading: bool,
}

/// The largest exception, finding or outage, for a row in the list of queues.
#[derive(Default)]
pub struct TopFinding<'a> {
    pub expression: Option<&'a str>,
    pub headline: &'a str,
    pub detail: String,
}

impl<'a> WhyReport<'a> {
    pub const DUPLICATES: &'static str = "Probably duplicates";
    pub const HINT: &'static str = "Hint, which may be chance: no neighbor matches";

    /// `is_filtered` means that the answer is about a part of the queue.
    pub fn new(
        answer: &'a WhyAnswer,
        queue: &QueueView,
        is_filtered: bool,
        format_time: fn(Timestamp) -> String,
    ) -> Self {
        let is_explained = !answer.findings.is_empty() || !answer.outages.is_empty() || answer.duplicates.is_some();
        let with_error: u64 = answer.exceptions.iter().map(|group| group.failed).sum();
        let has_unexplained = is_explained && answer.unexplained > 0 && with_error < answer.failed;
        let duplicates = answer.duplicates.as_ref().map(|found| {
            let messages = counted(found.failed, "message");
            (
                format!("{messages} repeat the {} of an earlier message that did not fail", found.path),
                addresses(&found.offsets),
            )
        });
        Self {
            answer,
            basis: basis(answer, queue, is_filtered),
            warnings: warnings(answer, queue),
            exceptions: exceptions(answer),
            more_exceptions: answer.exceptions.len().saturating_sub(MAX_EXCEPTIONS),
            findings: answer.findings.iter().map(|finding| FindingRow::new(finding, answer)).collect(),
            outages: answer.outages.iter().map(|outage| OutageRow::new(outage, answer, queue, format_time)).collect(),
            overlap: (answer.findings.iter().map(|finding| finding.failed).sum::<u64>() + answer.unexplained
                > answer.failed)
                .then_some("Some messages match several findings, and will return until all of those are fixed."),
            duplicates,
            unexplained: has_unexplained.then(|| format!("Not explained: {}", counted(answer.unexplained, "message"))),
            verdict: (answer.messages > 0 && !is_explained).then(|| verdict(answer, is_filtered)),
        }
    }

    pub fn has_explanation(&self) -> bool {
        !self.findings.is_empty() || !self.outages.is_empty() || self.duplicates.is_some()
    }

    pub fn top(&self) -> TopFinding<'a> {
        let sample = if self.answer.sampled { " sampled" } else { "" };
        if let Some(exception) = self.exceptions.first().filter(|exception| exception.term.is_some()) {
            let detail = format!("{}{sample}", exception.failed.fraction());
            return TopFinding { expression: None, headline: exception.short_class, detail };
        }
        let outage = self.outages.first();
        if let Some(finding) = self.findings.first()
            && outage.is_none_or(|outage| outage.failed.count <= finding.failed.count)
        {
            let detail =
                format!("{}{sample}, and {} of their neighbors", finding.failed.fraction(), finding.others.number());
            return TopFinding { expression: Some(finding.expression), headline: "", detail };
        }
        if let Some(outage) = outage {
            return TopFinding { expression: None, headline: outage.headline, detail: outage.description.clone() };
        }
        if let Some((description, _)) = &self.duplicates {
            return TopFinding { expression: None, headline: Self::DUPLICATES, detail: description.clone() };
        }
        TopFinding {
            detail: self.verdict.as_ref().map_or("", |verdict| verdict.headline).into(),
            ..TopFinding::default()
        }
    }
}

impl Share {
    pub fn number(self) -> String {
        number(self.count)
    }

    fn fraction(self) -> String {
        format!("{} of {}", number(self.count), number(self.total))
    }
}

impl<'a> FindingRow<'a> {
    fn new(finding: &'a Finding, answer: &WhyAnswer) -> Self {
        Self {
            expression: &finding.expression,
            note: finding.note.as_deref().unwrap_or_default(),
            failed: Share { count: finding.failed, total: answer.failed },
            others: Share { count: finding.others, total: answer.others },
            can_be_fixed: finding.expression != "$malformed",
        }
    }
}

impl<'a> OutageRow<'a> {
    fn new(outage: &'a Outage, answer: &WhyAnswer, queue: &QueueView, format_time: fn(Timestamp) -> String) -> Self {
        let failed = Share { count: outage.failed, total: answer.failed };
        if !outage.partitions.is_empty() {
            return Self::in_partitions(outage, failed);
        }
        let (subject, about) = if answer.sampled { ("of the sample", "about ") } else { ("messages", "") };
        let produced = if queue.has_original_timestamps() { "produced " } else { "" };
        let [from, until] = [outage.from.0, outage.until.0].map(format_time);
        let period = if from == until { format!("at {about}{from}") } else { format!("from {about}{from} to {until}") };
        let ongoing = if outage.ongoing { ", with no success seen since" } else { "" };
        // The filters take whole seconds, and `until` is exclusive.
        let end = outage.until.0.saturating_add(SignedDuration::from_secs(1)).unwrap_or(Timestamp::MAX);
        Self {
            headline: "Probably an outage",
            description: format!("{} {subject} failed in a row, {produced}{period}{ongoing}", number(outage.failed)),
            failed,
            hints: &outage.hints,
            filters: [("since", exact_time(outage.from.0)), ("until", exact_time(end))],
        }
    }

    fn in_partitions(outage: &'a Outage, failed: Share) -> Self {
        let list = |name: fn(&SourcePartition) -> String| distinct(&Vec::from_iter(outage.partitions.iter().map(name)));
        let names = list(|at| format!("{}-{}", at.topic, at.partition)).join(", ");
        Self {
            headline: if outage.partitions.len() == 1 {
                "Only one partition fails"
            } else {
                "Only some partitions fail"
            },
            description: format!(
                "{} failures are in {names}, while other partitions succeed. Check the consumer that has it",
                failed.fraction()
            ),
            failed,
            hints: &outage.hints,
            filters: [
                ("source-topic", list(|at| at.topic.clone()).join(",")),
                ("source-partition", list(|at| at.partition.to_string()).join(",")),
            ],
        }
    }
}

fn exceptions(answer: &WhyAnswer) -> Vec<ExceptionRow<'_>> {
    // Messages without a payload are not compared, but they have an exception.
    let total = answer.exceptions.iter().map(|group| group.failed).sum::<u64>().max(answer.failed);
    let rows = answer.exceptions.iter().take(MAX_EXCEPTIONS).map(|group| ExceptionRow {
        class: if group.class.is_empty() {
            group.wording.as_deref().unwrap_or(application::NO_CLASS)
        } else {
            &group.class
        },
        short_class: group
            .wording
            .as_deref()
            .filter(|_| group.class.is_empty())
            .unwrap_or(application::short_class(&group.class)),
        example: application::text(group.example.as_ref()),
        failed: Share { count: group.failed, total },
        term: group.wording.as_deref().or_else(|| {
            let is_whole_class = answer.exceptions.iter().filter(|other| other.class == group.class).count() == 1;
            Some(application::search_term(&group.class)).filter(|term| is_whole_class && !term.is_empty())
        }),
    });
    rows.collect()
}

fn basis(answer: &WhyAnswer, queue: &QueueView, is_filtered: bool) -> String {
    let noun = if is_filtered { "matching message" } else { "open message" };
    let about = if answer.estimated { "About " } else { "" };
    let total = format!("{about}{}", counted(answer.messages, noun));
    let neighbors = format!("{} that did not fail", counted(answer.others, "neighbor"));
    let sample = format!("a sample of {}", number(answer.failed));
    match (answer.messages, answer.others, answer.sampled) {
        (0, _, true) => "No message in a sample of the queue matches. Narrow it to a time range.".into(),
        (0, _, false) => format!("There are no {noun}s in {}.", queue.id().label()),
        (_, 0, true) if answer.failed > 0 => format!("{total}. The counts below are from {sample}."),
        (_, 0, _) if !answer.findings.is_empty() => format!("{total}, with no neighbors to compare."),
        (_, 0, _) => format!("{total}."),
        (_, _, true) => format!("{total}. Compared {sample} with {neighbors}."),
        (_, _, false) => format!("{total}, compared with {neighbors}."),
    }
}

fn warnings(answer: &WhyAnswer, queue: &QueueView) -> Vec<String> {
    let mut warnings = filter_notes(answer.filters.as_ref());
    if answer.states_unknown {
        warnings.push(STATES_UNKNOWN.into());
    }
    if answer.messages == 0 {
        warnings.extend(queue.open(None, false).and_then(|open| open.uncounted.sentence()));
    }
    if answer.unreadable > 0 {
        let unreadable = counted(answer.unreadable, "message");
        warnings.push(format!("{unreadable} could not be compared: the original records are no longer readable."));
    }
    if let Some(reason) = &answer.undecodable {
        let values = if answer.findings.is_empty() { "values" } else { "unexplained values" };
        warnings.push(format!(
            "The {values} cannot be decoded ({reason}), so only their keys, headers and sizes were compared. \
             For Avro or Protobuf, set spec.payload in the {}, or check its topic and messageType.",
            queue.id().kind
        ));
    }
    warnings
}

fn verdict(answer: &WhyAnswer, is_filtered: bool) -> WhyVerdict {
    let (headline, detail, suggests_reading) = if answer.failed == 0 {
        ("These messages cannot be compared.", String::new(), false)
    } else if answer.failed < MIN_SUPPORT as u64 {
        ("There are too few messages to compare.", format!("A pattern takes at least {MIN_SUPPORT} messages."), true)
    } else if answer.others == 0 {
        let filtered = if is_filtered { " do not match the filters," } else { "" };
        let detail = format!(
            "The records around them were dead-lettered too,{filtered} are no longer readable, or have not been processed yet."
        );
        ("There is nothing to compare them with.", detail, true)
    } else if answer.undecodable.is_some() {
        ("Nothing stands out in their keys, headers and sizes.", String::new(), false)
    } else if !answer.exceptions.is_empty() {
        ("No pattern stands out in their contents.", String::new(), false)
    } else {
        ("These messages look like the others.", "Check the consumer's log for the cause.".into(), false)
    };
    WhyVerdict { headline, detail, suggests_reading }
}

fn number(count: u64) -> String {
    text::number(count.cast_signed())
}
