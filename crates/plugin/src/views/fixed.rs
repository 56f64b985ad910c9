//! What `replay --fixed` offers for one queue, and what it leaves open.

#[cfg(test)]
mod tests;

use super::cause_entry::{CauseEntry, count};
use super::offer::ProposedTolerance;
use super::text::counted;
use super::{Tone, returns, summary};
use crate::api::causes::{CauseSelection, dead_letters, to_ranges};
use crate::api::{QueueId, QueueView, sanitize, status};
use crate::args::by_partition;
use crate::failure::sentence;
use jiff::Timestamp;
use redrive_api::dlq_query::{FailureCause, RecoveryState, WhyAnswer};
use redrive_api::outcome::Reason;
use redrive_api::{
    DLQReplay, DLQReplaySpec, Preview, Problem, ProblemKind, Selection, SpecField, Tolerance,
};
use serde::Serialize;
use std::collections::BTreeSet;

pub const NOTHING_IS_FIXED: &str = "Nothing that looks fixed can be sent.";

const MIN_AWAITED: u64 = 10;
/// The API server takes no longer list of offsets for one partition.
const MAX_RANGES_LENGTH: usize = 65_536;

pub struct FixedOffer {
    pub namespace: String,
    pub queue: QueueId,
    /// The titles of the causes to send.
    pub causes: Vec<String>,
    left: LeftOpen,
    /// The titles and filters of the fixed causes that a sample leaves for a second replay.
    postponed: Vec<(String, Selection)>,
    /// What to preview next. `None` if there is nothing to send.
    pub spec: Option<DLQReplaySpec>,
    /// The preview to start.
    pub preview: Option<DLQReplay>,
    /// Why the queue is passed over.
    pub obstacle: Option<String>,
    /// How many messages the causes have, without those that are held.
    chosen: u64,
    pub needs_approval: bool,
    /// Whether that is an error, and not something to decide.
    pub has_failed: bool,
}

/// The open messages that are not sent, by the reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LeftOpen {
    pub still_failing: u64,
    pub without_evidence: u64,
    pub everyday: u64,
    pub held: u64,
    pub unconfirmed: u64,
    /// These look fixed too, but no one filter selects them together with the others.
    pub next_time: u64,
    /// These look fixed, but their queue has an obstacle.
    pub passed_over: u64,
    /// Whether the counts come from a sample.
    pub estimated: bool,
}

impl FixedOffer {
    pub fn empty(queue: &QueueView) -> Self {
        Self {
            namespace: queue.namespace().into(),
            queue: queue.id().clone(),
            causes: Vec::new(),
            left: LeftOpen::default(),
            postponed: Vec::new(),
            spec: None,
            preview: None,
            obstacle: None,
            chosen: 0,
            needs_approval: false,
            has_failed: false,
        }
    }

    /// Without `shows_payloads`, the titles of the causes name only classes and fields.
    pub fn new(queue: &QueueView, answer: &WhyAnswer, shows_payloads: bool) -> Self {
        let mut offer = Self::empty(queue);
        offer.left.unconfirmed = answer.unconfirmed.unwrap_or(0);
        offer.left.estimated = answer.sampled;
        if answer.states_unknown {
            offer.obstacle = Some("It is not known which messages were already replayed.".into());
            return offer;
        }

        let choice = choose(answer);
        let entries = CauseEntry::list(answer, Timestamp::now());
        for (index, cause) in answer.causes.iter().enumerate() {
            let title = if shows_payloads {
                entries[index].title(&entries)
            } else {
                returns::discreet_title(cause)
            };
            let is_chosen = choice.iter().any(|(chosen, _)| chosen.contains(&index));
            if is_chosen {
                offer.causes.push(title);
            } else if let Some(alone) = CauseSelection::if_fixed(answer, index) {
                offer.left.next_time += alone.messages;
                offer.left.still_failing += alone.left_out;
                offer.postponed.push((title, alone.filters));
            } else {
                offer.left.add(cause);
            }
        }
        if let Some((_, selection)) = choice {
            offer.select(queue, answer, selection);
        }
        offer
    }

    /// Leaves out the messages that automatic replay holds, unless that is only for their age. The
    /// preview judges those by the evidence.
    fn select(&mut self, queue: &QueueView, answer: &WhyAnswer, selection: CauseSelection) {
        let CauseSelection {
            mut filters,
            left_out,
            messages,
            ..
        } = selection;
        self.left.still_failing += left_out;
        let holds = queue
            .auto_replay_status()
            .into_iter()
            .flat_map(|status| &status.holds)
            .filter(|hold| hold.problem != ProblemKind::PredatesQueue.name());
        if answer.sampled {
            self.left.held = holds.clone().map(|hold| hold.messages.unsigned_abs()).sum();
            filters.exclude_offsets = by_partition(holds.flat_map(|hold| hold.offsets.clone()));
        } else {
            let chosen = dead_letters(&filters.offsets);
            let held = BTreeSet::from_iter(holds.flat_map(|hold| dead_letters(&hold.offsets)));
            self.left.held = chosen.intersection(&held).count() as u64;
            filters.offsets = to_ranges(&chosen - &held);
            // A selection without offsets would select every open message.
            if filters.offsets.is_empty() {
                return;
            }
        }
        self.chosen = messages.saturating_sub(self.left.held);
        let mut spec = queue.preview_spec();
        spec.selection = Some(filters);
        spec.canary.max_returned = ProposedTolerance::for_fixed(queue).tolerance();
        self.spec = Some(spec);
    }

    /// Returns a filter for each fixed cause, if no one filter selects them all.
    pub fn separate_filters(&self) -> Vec<Selection> {
        match self.spec.as_ref().and_then(|spec| spec.selection.as_ref()) {
            Some(own) if !self.postponed.is_empty() => {
                let others = self.postponed.iter().map(|(_, filters)| filters);
                Vec::from_iter([own].into_iter().chain(others).cloned())
            }
            _ => Vec::new(),
        }
    }

    /// Selects the dead letters that the separate filters match, so that one replay sends all.
    pub fn select_listed(&mut self, listed: BTreeSet<(i32, i64)>) {
        let Some(selection) = self.spec.as_mut().and_then(|spec| spec.selection.as_mut()) else {
            return;
        };
        let sendable = &listed - &dead_letters(&selection.exclude_offsets);
        let messages = sendable.len() as u64;
        let offsets = to_ranges(sendable);
        let is_too_long = offsets.iter().any(|it| it.ranges.len() > MAX_RANGES_LENGTH);
        // A selection without offsets would select every open message.
        if offsets.is_empty() || is_too_long {
            return;
        }
        *selection = Selection {
            offsets,
            ..Selection::default()
        };
        (self.chosen, self.left.next_time) = (messages, 0);
        self.causes
            .extend(self.postponed.drain(..).map(|(title, _)| title));
    }

    /// Takes the preview of `spec`. If its problems can be left out, `spec` is set again for another
    /// preview. Otherwise the offer gets its `preview`, an `obstacle`, or has nothing to send.
    pub fn review(&mut self, replay: &DLQReplay) {
        self.spec = None;
        let preview = status::preview(replay).filter(|preview| preview.messages > 0);
        let Some(preview) = preview else {
            if !status::is_finished(replay) {
                self.obstacle = Some(format!(
                    "The preview is not ready: {}.",
                    status::message(replay)
                ));
            }
            return;
        };
        let mut spec = replay.spec.clone();
        let mut held = 0;
        for problem in &preview.problems {
            if !needs_a_person(problem, &replay.spec) {
                continue;
            }
            let Some(left_out) = leave_out(problem, &mut spec) else {
                self.obstacle = Some(format!("{}.", sentence(&sanitize(problem.cause()))));
                return;
            };
            held = left_out.max(held);
        }
        self.left.held += held.unsigned_abs();
        self.chosen = self.chosen.saturating_sub(held.unsigned_abs());
        if spec == replay.spec {
            self.preview = Some(replay.clone());
        } else if held < preview.messages {
            self.spec = Some(spec);
        }
    }

    pub fn left(&self) -> LeftOpen {
        LeftOpen {
            passed_over: if self.obstacle.is_some() {
                self.chosen
            } else {
                0
            },
            ..self.left
        }
    }

    pub fn messages(&self) -> i64 {
        let preview = self.preview.as_ref().and_then(status::preview);
        preview.map_or(0, sendable)
    }

    /// Whether the queue has anything to show.
    pub fn is_relevant(&self) -> bool {
        self.preview.is_some() || self.obstacle.is_some() || self.left != LeftOpen::default()
    }

    pub fn tolerance(&self) -> Option<Tolerance> {
        Some(self.preview.as_ref()?.spec.canary.max_returned)
    }
}

fn sendable(preview: &Preview) -> i64 {
    preview.sendable.unwrap_or(preview.messages)
}

/// Whether more time could still show that a cause is fixed. A few messages that share only their
/// error are probably everyday failures, even before the queue has learned its usual rate.
pub fn awaits_evidence(answer: &WhyAnswer) -> bool {
    answer.causes.iter().any(|cause| {
        let is_incident = cause.condition.is_some()
            || cause.outage.is_some()
            || (cause.is_explained()
                && cause.messages >= MIN_AWAITED
                && cause.messages * 2 > answer.messages);
        is_incident && !cause.looks_fixed() && !cause.everyday
    })
}

/// Chooses all causes that look fixed. After a sample, that may be only the largest.
fn choose(answer: &WhyAnswer) -> Option<(BTreeSet<usize>, CauseSelection)> {
    let causes = answer.causes.iter().enumerate();
    let mut fixed = Vec::from_iter(causes.filter(|(_, cause)| cause.looks_fixed()));
    fixed.sort_by_key(|(_, cause)| std::cmp::Reverse(cause.messages));
    let indexes = fixed.iter().map(|(index, _)| *index);
    let each = indexes.clone().map(|index| BTreeSet::from([index]));
    [BTreeSet::from_iter(indexes)]
        .into_iter()
        .chain(each)
        .find_map(|chosen| {
            let selection = CauseSelection::new(answer, &chosen).ok()?;
            Some((chosen, selection))
        })
}

/// Nobody reads the warnings here, so only those pass that an automatic replay would ignore. Age
/// passes too, because the preview blocks on any evidence that an old message was resent.
fn needs_a_person(problem: &Problem, spec: &DLQReplaySpec) -> bool {
    let skips_superseded = spec.selection.as_ref().is_some_and(|it| it.skip_superseded);
    let is_skipped = skips_superseded && problem.is(ProblemKind::Superseded);
    let is_only_old = problem.is(ProblemKind::PredatesQueue);
    problem.blocking || !(is_skipped || is_only_old || problem.is_harmless())
}

/// Applies a remedy that makes the replay send less. Returns how many messages it leaves out.
fn leave_out(problem: &Problem, spec: &mut DLQReplaySpec) -> Option<i64> {
    let selection = spec.selection.get_or_insert_default();
    for remedy in &problem.remedies {
        let [setting] = remedy.settings.as_slice() else {
            continue;
        };
        match setting.field {
            SpecField::ExcludeOffsets if !setting.offsets.is_empty() => {
                let excluded = selection.exclude_offsets.drain(..);
                selection.exclude_offsets = by_partition(excluded.chain(setting.offsets.clone()));
            }
            SpecField::SkipSuperseded if !selection.skip_superseded => {
                selection.skip_superseded = true
            }
            _ => continue,
        }
        return Some(problem.messages);
    }
    None
}

impl LeftOpen {
    fn add(&mut self, cause: &FailureCause) {
        let part = match cause.recovery.as_ref().map(|recovery| recovery.state) {
            _ if cause.everyday => &mut self.everyday,
            // All messages of a fixed cause that was not chosen also match a broken one.
            Some(RecoveryState::LooksFixed | RecoveryState::StillFailing) => {
                &mut self.still_failing
            }
            _ => &mut self.without_evidence,
        };
        *part += cause.messages;
    }

    /// As in `27 still failing, 3 held`.
    pub fn describe(&self) -> String {
        let parts = [
            (self.passed_over, "passed over"),
            (self.still_failing, "still failing"),
            (self.without_evidence, "without evidence"),
            (self.everyday, "everyday"),
            (self.held, "held"),
            (self.unconfirmed, "unconfirmed"),
            (self.next_time, "for a second replay"),
        ];
        let shown = parts.iter().filter(|(count, _)| *count > 0);
        let shown =
            shown.map(|(messages, label)| format!("{} {label}", count(*messages, self.estimated)));
        Vec::from_iter(shown).join(", ")
    }
}

/// As in `Send 412 messages, one queue after another, tolerating 4% failures`. `None` if there are
/// no messages.
pub fn question(offers: &[FixedOffer]) -> Option<String> {
    let tolerances = Vec::from_iter(offers.iter().filter_map(FixedOffer::tolerance));
    let highest = tolerances
        .iter()
        .max_by_key(|tolerance| tolerance.allowed(0))?;
    let messages: i64 = offers.iter().map(FixedOffer::messages).sum();
    let mut question = format!("Send {}", counted(messages, "message"));
    if tolerances.len() > 1 {
        question += ", one queue after another";
    }
    if !highest.is_zero() {
        let is_same = tolerances.iter().all(|tolerance| tolerance == highest);
        question += &format!(
            ", tolerating {}{highest} failures",
            if is_same { "" } else { "up to " }
        );
    }
    Some(question)
}

/// Says in one line what became of a queue's replay.
pub fn result(replay: &DLQReplay) -> (Tone, String) {
    let tone = Tone::for_reason(status::reason(replay));
    let results = summary::results(replay, &status::progress(replay));
    let text = match status::reason(replay) {
        _ if tone == Tone::Good => format!("done: {results}"),
        Some(Reason::SelectionChanged) => {
            "nothing sent: another replay took some of them first".into()
        }
        Some(reason) if status::is_finished(replay) && status::progress(replay).sent > 0 => {
            format!("{}: {results}", summary::reason_label(reason))
        }
        _ => summary::brief(replay),
    };
    (tone, text)
}
