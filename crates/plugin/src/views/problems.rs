//! The problems of a preview with their remedies.

use super::text::ago;
use crate::failure::sentence;
use redrive_api::{FilterReport, Operation, Preview, Problem, ProblemKind, Remedy, SpecField};

pub struct ProblemView<'a> {
    pub problem: &'a Problem,
    /// The cause, followed by the remedies that only the user can carry out.
    pub text: String,
    /// The remedies that flags, controls or a command can apply, the recommended one first.
    pub remedies: Vec<&'a Remedy>,
}

impl<'a> ProblemView<'a> {
    pub fn new(problem: &'a Problem) -> Self {
        let mut text = problem.cause().to_owned();
        let mut remedies = Vec::new();
        for remedy in &problem.remedies {
            if remedy
                .settings
                .iter()
                .any(|setting| setting.field == SpecField::Unknown)
            {
                // Only the operator, which is newer than this plugin, can put this remedy into
                // words.
                return Self {
                    problem,
                    text: problem.message.clone(),
                    remedies: Vec::new(),
                };
            }
            if remedy.settings.is_empty() && remedy.command.is_none() {
                text += &format!(". {}", sentence(&remedy.description));
            } else {
                remedies.push(remedy);
            }
        }
        Self {
            problem,
            text,
            remedies,
        }
    }
}

/// Leaves out the warning that both surfaces build from `preview.received`, with a way to dismiss
/// those messages.
pub fn of_preview(preview: &Preview) -> impl Iterator<Item = ProblemView<'_>> {
    preview
        .problems
        .iter()
        .filter(|problem| !problem.is(ProblemKind::ReceivedSince))
        .map(|problem| {
            let mut view = ProblemView::new(problem);
            // Excluding them would leave nothing, or do what skipping them does with one flag.
            let is_allowable =
                ProblemKind::named(problem.name()).is_some_and(ProblemKind::is_allowable);
            if problem.messages >= preview.messages || (is_allowable && can_be_skipped(problem)) {
                view.remedies.retain(|remedy| {
                    remedy
                        .settings
                        .iter()
                        .all(|setting| setting.field != SpecField::ExcludeOffsets)
                });
            }
            view
        })
}

/// Returns the preview's report on its filters, without the cautions that a problem already gives.
pub fn filter_report(preview: &Preview) -> Option<FilterReport> {
    let mut report = preview.filters.clone()?;
    let is_problem = |caution: &str| preview.problems.iter().any(|it| it.cause() == caution);
    report.cautions.retain(|caution| !is_problem(caution));
    Some(report)
}

fn can_be_skipped(problem: &Problem) -> bool {
    let mut settings = problem.remedies.iter().flat_map(|remedy| &remedy.settings);
    settings.any(|setting| setting.field == SpecField::OnUnsendable)
}

/// Returns how many messages a blocked replay would send if it skipped the blocked ones, or `None`
/// if that would not unblock it.
pub fn unblocked_messages(preview: &Preview) -> Option<i64> {
    let mut blockers = preview
        .problems
        .iter()
        .filter(|problem| problem.blocking)
        .peekable();
    blockers.peek()?;
    if blockers.all(can_be_skipped) {
        preview.sendable
    } else {
        None
    }
}

/// Says how recently the selected messages failed, if that was just before the preview. Only their
/// causes can say whether that has been fixed since.
pub fn recent_failure(preview: &Preview, operation: Operation) -> Option<String> {
    let last = preview.last_failure_time.as_ref()?;
    if !preview.is_failing_now() || preview.edit.is_some() {
        return None;
    }

    let effect = match operation {
        Operation::Reopen => return None,
        Operation::Dismiss => " Later failures stay open.",
        Operation::Preview | Operation::Replay => "",
    };
    Some(format!(
        "The newest of these failed {}.{effect}",
        ago(last.0, preview.taken_at.0)
    ))
}

/// Drops what a preview saw of the consumers at the time, which says nothing about them now. The
/// replay reports them itself.
pub fn forget_momentary(preview: &mut Preview) {
    preview.last_failure_time = None;
    preview
        .problems
        .retain(|problem| problem.blocking || !problem.is(ProblemKind::NoLiveConsumers));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sentence_of_another_version_is_shown_as_it_is() {
        let stored = Problem::of(
            ProblemKind::OtherReaders,
            2,
            "others read it; set spec.allowOtherReaders: [a]",
        );
        let newer = stored
            .clone()
            .with_remedy(Remedy::set("go on", [SpecField::Unknown.to(1)]));
        for problem in [stored, newer] {
            let view = ProblemView::new(&problem);
            assert_eq!((&view.text, view.remedies.len()), (&problem.message, 0));
        }
    }
}
