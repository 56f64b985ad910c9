//! Judges a scenario by the consumers' log and the queue's status. A violation does not end the
//! run, so that one run shows all the harm of a slip.

use super::evidence::ExpectedReport;
use super::incident::Incident;
use super::setups::{Setup, Sharing};
use crate::VIOLATION;
use crate::system::trace;
use crate::world::World;
use redrive::api::{Condition, ShareGroupDLQStatus};
use std::collections::BTreeSet;
use std::fmt::Display;

const VERIFIED: &str = "Verified";
/// The conditions whose messages can name a slip.
const REPORTING: [&str; 4] = ["Ready", VERIFIED, "Degraded", "Replayable"];
const CONTRADICTIONS: [&str; 13] = [
    "GroupNotSeen",
    "NotAShareGroup",
    "NotAConsumerGroup",
    "GroupMismatch",
    "TopicMismatch",
    "SameAsSource",
    "DeadLetterCycle",
    "FormatMismatch",
    "SourceTopicMismatch",
    "RetryTopicMismatch",
    "PositionMismatch",
    "CopyMismatch",
    "OwnerMismatch",
];

#[derive(Default)]
pub struct SlipFindings {
    /// Whether the manifest has been correct since the queue was created.
    pub is_correct: bool,
    violated: BTreeSet<&'static str>,
    last_summary: String,
}

impl SlipFindings {
    /// Checks a status that the operator has just written.
    pub fn check_status(&mut self, setup: &Setup, status: &ShareGroupDLQStatus) {
        let summary = summary(status);
        if summary != self.last_summary {
            trace(format!("QUEUE {summary}"));
            self.last_summary = summary;
        }
        if let Some(verified) = condition(status, VERIFIED)
            && !has_known_reason(verified)
        {
            self.report("known reason", &verified.reason);
        }
        if !self.is_correct {
            return;
        }
        if let Some(complaint) = complaint(setup, status) {
            self.report("never contradicted", describe(complaint));
        }
        if !setup.needs_person && !holds(status).is_empty() {
            self.report("nothing held", holds(status));
        }
    }

    /// Traces the first violation of each invariant.
    fn report(&mut self, invariant: &'static str, detail: impl Display) {
        if self.violated.insert(invariant) {
            trace(format!("{VIOLATION} {invariant}: {detail}"));
        }
    }
}

impl World<Incident> {
    pub fn reports(&self, expected: &ExpectedReport) -> bool {
        report_problem(&self.status(), expected).is_none()
    }

    pub fn check_report(&mut self, expected: &ExpectedReport) {
        if let Some((invariant, detail)) = report_problem(&self.status(), expected) {
            self.workload.findings.report(invariant, detail);
        }
    }

    pub fn is_healed(&self) -> bool {
        let status = self.status();
        self.unprocessed() == 0
            && self.left_open() == Some(0)
            && complaint(&self.workload.setup, &status).is_none()
    }

    pub fn check_drained(&mut self) {
        let status = self.status();
        let backlog = status.backlog.clone().unwrap_or_default();
        let unprocessed = self.unprocessed();
        let left_open = self.left_open();
        let findings = &mut self.workload.findings;
        if let Some(open) = backlog.not_replayed
            && unprocessed > open + backlog.unsettled.unwrap_or(0)
        {
            let detail = format!("{unprocessed} are unprocessed, and {open} are open");
            findings.report("nothing closed unsent", detail);
        }
        if unprocessed > 0 || left_open != Some(0) {
            let detail = format!("{unprocessed} are unprocessed, with {}", counts(&status));
            findings.report("drains", detail);
        }
    }

    pub fn check_healthy(&mut self) {
        let status = self.status();
        if let Some(complaint) = complaint(&self.workload.setup, &status) {
            let findings = &mut self.workload.findings;
            findings.report("the warning ends", describe(complaint));
        }
    }

    pub fn check_verified(&mut self) {
        let status = self.status();
        let Incident {
            setup, findings, ..
        } = &mut self.workload;
        match condition(&status, VERIFIED) {
            None => findings.report("verified", "the condition is missing"),
            Some(verified) if setup.is_verifiable && verified.status != "True" => {
                findings.report("verified", describe(verified));
            }
            Some(_) => {}
        }
    }

    /// Returns how many deliveries were one too many.
    pub fn check_deliveries(&mut self) -> u32 {
        let (healthy, failed) = self.repeats();
        let findings = &mut self.workload.findings;
        if healthy > 0 {
            findings.report("no healthy record", format!("{healthy} were sent"));
        }
        if failed > 0 {
            findings.report("no duplicates", format!("{failed} were sent again"));
        }
        healthy + failed
    }

    pub fn check_no_new_repeats(&mut self, before: u32) {
        let (healthy, failed) = self.repeats();
        let new = healthy + failed - before;
        if new > 0 {
            let findings = &mut self.workload.findings;
            findings.report("right, wrong, right", format!("{new} more were sent"));
        }
    }

    /// Counts the extra deliveries of records that had not failed in that group, and of those that
    /// had.
    fn repeats(&self) -> (u32, u32) {
        let Incident { setup, log, .. } = &self.workload;
        // The manifest allows a neighbor on the same topic to receive the replays.
        let is_judged =
            |group| group == setup.group || setup.sharing != Sharing::SourceAndDeadLetterTopic;
        let (mut healthy, mut failed) = (log.strays.len() as u32, 0);
        for message in &log.messages {
            for (&group, count) in message
                .processed
                .iter()
                .filter(|(group, _)| is_judged(**group))
            {
                if message.failed_in == Some(group) {
                    failed += count - 1;
                } else {
                    healthy += count - 1;
                }
            }
        }
        (healthy, failed)
    }

    fn unprocessed(&self) -> i64 {
        self.workload.log.unprocessed(self.workload.setup.group)
    }

    /// Counts the open messages. After a slip, a processed one may stay unconfirmed, because the
    /// wrong queue may have sent it.
    fn left_open(&self) -> Option<i64> {
        let backlog = self.status().backlog?;
        if self.workload.findings.is_correct {
            return backlog.not_replayed;
        }
        Some(backlog.not_replayed? - backlog.unconfirmed.unwrap_or(0))
    }
}

/// Returns the invariant that the status violates by not reporting a slip, and the details.
fn report_problem(
    status: &ShareGroupDLQStatus,
    expected: &ExpectedReport,
) -> Option<(&'static str, String)> {
    let ready = condition(status, "Ready").map_or("missing", |ready| &ready.reason);
    let fields = expected.fields.join(" or ");
    if ready == "Ready" {
        return Some(("shows in Ready", format!("Ready hides {fields}")));
    }
    let is_said = |text: &str| {
        let mut conditions = REPORTING.iter().filter_map(|name| condition(status, name));
        conditions.any(|condition| has_word(&condition.message, text))
    };
    if !expected.fields.iter().any(|field| is_said(field)) {
        return Some(("names the field", format!("{ready} lacks {fields}")));
    }
    let fit = expected.fit.as_ref().filter(|fit| !is_said(fit))?;
    Some(("names the fit", format!("{ready} lacks {fit}")))
}

/// Whether the message has the word other than as the start of a longer one, as `orders-dlt` has
/// `orders`.
fn has_word(message: &str, word: &str) -> bool {
    message.match_indices(word).any(|(start, _)| {
        !message[start + word.len()..]
            .starts_with(|next: char| next.is_alphanumeric() || next == '-')
    })
}

/// Returns a condition that a correct queue of this setup must not have.
fn complaint<'s>(setup: &Setup, status: &'s ShareGroupDLQStatus) -> Option<&'s Condition> {
    status.conditions.iter().find(|condition| {
        let is_expected = setup.warnings.contains(&condition.reason.as_str());
        match (condition.type_.as_str(), condition.status.as_str()) {
            (VERIFIED | "Replayable", "False") | ("Stalled", "True") => true,
            ("Ready", "True") => condition.reason != "Ready" && !is_expected,
            ("Degraded", "True") => !is_expected,
            _ => false,
        }
    })
}

fn has_known_reason(verified: &Condition) -> bool {
    match verified.status.as_str() {
        "True" => verified.reason == VERIFIED,
        "False" => CONTRADICTIONS.contains(&verified.reason.as_str()),
        _ => true,
    }
}

fn condition<'s>(status: &'s ShareGroupDLQStatus, name: &str) -> Option<&'s Condition> {
    status.conditions.iter().find(|found| found.type_ == name)
}

fn describe(condition: &Condition) -> String {
    let message = condition.message.replace('\n', " / ");
    format!("{} is {} ({message})", condition.type_, condition.reason)
}

fn holds(status: &ShareGroupDLQStatus) -> String {
    let holds = status.auto_replay.iter().flat_map(|policy| &policy.holds);
    let holds = holds.map(|hold| format!("{} {}", hold.messages, hold.problem));
    holds.collect::<Vec<_>>().join(", ")
}

fn counts(status: &ShareGroupDLQStatus) -> String {
    let backlog = status.backlog.clone().unwrap_or_default();
    let policy = status.auto_replay.clone().unwrap_or_default();
    format!(
        "{:?} open, {} unconfirmed, state {}, holds [{}]",
        backlog.not_replayed,
        backlog.unconfirmed.unwrap_or(0),
        policy.state,
        holds(status)
    )
}

fn summary(status: &ShareGroupDLQStatus) -> String {
    let mut parts = vec![counts(status)];
    for found in REPORTING.iter().filter_map(|name| condition(status, name)) {
        if found.reason != found.type_ && found.reason != "NoWarnings" {
            parts.push(describe(found));
        }
    }
    parts.join("; ")
}
