//! Problems with messages that a user or a script may have handled without Redrive.

use super::rule::{Finding, RuleInput};
use crate::api::{ProblemKind, QueueKind, Remedy, Selection, SpecField, addresses};
use crate::kafka::offset_set::PartitionSets;
use crate::preview::left_out::first_ranges;
use crate::preview::observe::Adoption;
use crate::scan::newer_records::MAX_MESSAGES;
use crate::time::to_second;

/// Keeps a command within the length of a remedy's.
const MAX_ADDRESS_BYTES: usize = 500;
const COPY_WAS_PROCESSED: &str = "the application has processed the <copy|copies>";

/// Age alone is no evidence that a message was handled, so it only warns a user. An automatic replay
/// holds all messages from before the queue on any suspicion.
pub(super) fn predates_queue(input: &RuleInput<'_>) -> Vec<Finding> {
    let scan = &input.observed.scan;
    let Some(adoption) = &input.observed.adoption else {
        return Vec::new();
    };
    if input.request.is_automatic {
        if !adoption.is_suspect() {
            return Vec::new();
        }
        return Vec::from_iter(older_than_queue(input, adoption));
    }

    let copies = &adoption.copies;
    let mut read = adoption.read_by_others.clone();
    read.subtract(&copies.dead_letters);
    let mut others = scan.before_queue.clone();
    others.subtract(&copies.dead_letters);
    others.subtract(&read);
    let has_left_some_out =
        scan.republished.is_some() || others.count() < scan.before_queue.count();
    let warning = if copies.is_incomplete {
        not_searched(&others)
    } else if !adoption.is_suspect() {
        None
    } else if has_left_some_out {
        without_copy(&others)
    } else {
        older_than_queue(input, adoption)
    };
    let warning = warning.map(|found| found.only_warn_if(true));
    Vec::from_iter(
        read_by_others(input, adoption, &read)
            .into_iter()
            .chain(warning),
    )
}

/// The other group may only be an archiver, which the source would show as long as it reaches back
/// that far.
fn read_by_others(
    input: &RuleInput<'_>,
    adoption: &Adoption,
    dead_letters: &PartitionSets,
) -> Option<Finding> {
    let found = Finding::if_any(ProblemKind::PredatesQueue, dead_letters, |count| {
        format!(
            "{count} message<|s> may have been resent before the queue was declared. The source no \
             longer reaches back far enough to show a copy{}",
            adoption.history.read_by()
        )
    })?;
    let found = with_dismissal(input, found.with_exclusion(), "<it was|they were> handled");
    Some(found.only_warn_if(input.is_scratch_copy()))
}

fn older_than_queue(input: &RuleInput<'_>, adoption: &Adoption) -> Option<Finding> {
    let scan = &input.observed.scan;
    let history = &adoption.history;
    let failed = if input.observed.has_original_timestamps {
        "<was|were> produced"
    } else {
        "failed"
    };
    let found = Finding::if_any(ProblemKind::PredatesQueue, &scan.before_queue, |count| {
        format!(
            "{count} message<|s> {failed} before the queue was declared, <|the oldest >at \
                 {:.0}{}. <It|They> may have been handled already",
            history.oldest_time.0,
            history.read_by()
        )
    })?;
    // A status cannot quote the user's filters, and a time alone would close the messages that they
    // leave out.
    let filter = if input
        .request
        .spec
        .selection
        .as_ref()
        .is_some_and(|selection| *selection != Selection::default())
    {
        message_flag(&scan.before_queue)
    } else {
        Some(format!("--until {}", to_second(adoption.declared_at)))
    };
    let dismiss = filter.map(|filter| {
        Remedy::run(
            "close <it|them all>, if nothing that old is still needed",
            dismiss_command(input, &filter),
        )
    });
    Some(dismiss.into_iter().fold(found, Finding::with_remedy))
}

fn not_searched(dead_letters: &PartitionSets) -> Option<Finding> {
    let found = Finding::if_any(ProblemKind::SearchIncomplete, dead_letters, |count| {
        format!(
            "{count} message<|s> <is|are> older than the queue, and may have been resent already. \
             The search for copies in the source could not finish"
        )
    })?;
    Some(found.with_remedy(Remedy::set(
        "search to the end, and leave out what has a copy",
        [SpecField::SkipRepublished.to(true)],
    )))
}

/// Finding no copy does not prove that there is none.
fn without_copy(dead_letters: &PartitionSets) -> Option<Finding> {
    Finding::if_any(ProblemKind::PredatesQueue, dead_letters, |count| {
        format!(
            "{count} message<|s> without a copy <is|are> older than the queue, and may still \
                 have been handled. The search misses a copy that was changed, went to another \
                 topic or has expired"
        )
    })
}

/// A dismissal often means that the message was handled by hand, and nothing watched the group for
/// it in the meantime.
pub(super) fn reopened(input: &RuleInput<'_>) -> Vec<Finding> {
    let found = Finding::if_any(
        ProblemKind::Reopened,
        &input.observed.scan.earlier.reopened,
        |count| {
            format!(
                "{count} <message was|messages were> dismissed and then reopened. <It|They> may \
                 have been handled already"
            )
        },
    );
    Vec::from_iter(found)
}

/// Guards the messages from before the queue that a script has evidently resent. An automatic replay
/// holds them with the others that are as old.
pub(super) fn has_later_copy(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(adoption) = &input.observed.adoption else {
        return Vec::new();
    };
    let copies = &adoption.copies.dead_letters;
    if input.request.is_automatic || copies.is_empty() {
        return Vec::new();
    }
    let found = Finding::if_any(ProblemKind::Republished, copies, |count| {
        format!(
            "{count} <message has|messages have> a later copy in the source topic, so a replay \
             would deliver <it|them> a second time"
        )
    });
    Vec::from_iter(found.map(|found| {
        with_dismissal(input, found.with_exclusion(), COPY_WAS_PROCESSED)
            .only_warn_if(input.is_scratch_copy())
    }))
}

/// Adds the advice to dismiss the finding's messages, with its command unless they are too many for
/// one. Without it, the only thing to paste would be the flag that sends them anyway.
pub(super) fn with_dismissal(input: &RuleInput<'_>, found: Finding, condition: &str) -> Finding {
    let remedy = match message_flag(&found.dead_letters) {
        Some(filter) => Remedy::run(
            format!("close <it|them> if {condition}"),
            dismiss_command(input, &filter),
        ),
        None => Remedy::manual(format!("dismiss <it|them> if {condition}")),
    };
    found.with_remedy(remedy)
}

/// Reports what `skipRepublished` has left out. Blocks if not every message could be checked.
pub(super) fn republished(input: &RuleInput<'_>) -> Vec<Finding> {
    let Some(republished) = &input.observed.scan.republished else {
        return Vec::new();
    };
    if republished.is_incomplete {
        let message = format!(
            "skipping republished messages cannot check every message: it needs Read on a known \
             source topic, and at most {MAX_MESSAGES} matching messages. Grant that, or narrow \
             the selection by source partition or time"
        );
        return vec![Finding::new(ProblemKind::SearchIncomplete, 0, message)];
    }
    let left_out = &republished.dead_letters;
    let found = Finding::if_any(ProblemKind::Republished, left_out, |count| {
        format!(
            "{count} <message has|messages have> a later copy in the source topic. <It is|They \
             are> left out, and stay<s|> open until you dismiss <it|them>"
        )
    });
    Vec::from_iter(found.map(|found| Finding {
        // The messages are not selected, so there is nothing to skip or hold.
        dead_letters: PartitionSets::new(),
        ..with_dismissal(input, found, COPY_WAS_PROCESSED).only_warn_if(true)
    }))
}

/// Returns `None` if the addresses are too many for a command.
pub(super) fn message_flag(dead_letters: &PartitionSets) -> Option<String> {
    let (ranges, is_complete) = first_ranges(dead_letters);
    let addresses = addresses(&ranges);
    (is_complete && addresses.len() <= MAX_ADDRESS_BYTES).then(|| format!("--message {addresses}"))
}

pub(super) fn dismiss_command(input: &RuleInput<'_>, filter: &str) -> String {
    let queue = &input.request.spec.dlq_ref;
    let kind = if queue.kind == QueueKind::ConsumerGroupDLQ {
        "cgdlq"
    } else {
        "sgdlq"
    };
    format!(
        "kubectl redrive dismiss {kind}/{} {filter} -n {}",
        queue.name, input.request.namespace
    )
}
