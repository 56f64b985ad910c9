//! Lists of suggested commands. None of them skips the confirmation prompt, so a mistyped one shows what it would do.

use crate::api::{Cluster, QueueId};
use crate::terminal::flags;
use crate::terminal::{Page, Tone};
use crate::views::uncertain;
use redrive_api::{QueueKind, Target};

/// A label, and the words that follow `kubectl redrive`.
pub type Hint = (&'static str, String);

/// Adds the hints with their commands aligned.
pub fn add(page: &mut Page, cluster: &Cluster, hints: &[Hint]) {
    let width = hints.iter().map(|(label, _)| label.len() + 1).max().unwrap_or(0);
    for (label, words) in hints {
        page.text(format!("{:<width$}   {}", format!("{label}:"), cluster.command(words)));
    }
}

/// Returns the commands for the unconfirmed messages that `filter` selects. `target` holds the options that they were
/// first sent with.
pub fn for_unconfirmed(queue: &QueueId, filter: &str, target: Option<&Target>) -> [Hint; 3] {
    [
        ("List them", format!("messages {queue} --unconfirmed{filter}")),
        ("If not processed", format!("replay {queue} --unconfirmed{filter}{}", flags::for_target(target))),
        ("If processed", format!("dismiss {queue} --unconfirmed{filter}")),
    ]
}

pub fn check_unconfirmed(kind: QueueKind) -> String {
    let check = "Once the group has caught up, check in your application whether they were processed.";
    match kind {
        QueueKind::ShareGroupDLQ => check.into(),
        QueueKind::ConsumerGroupDLQ => format!("{} {check}", uncertain::USUALLY_ARRIVED),
    }
}

pub fn add_unconfirmed(page: &mut Page, cluster: &Cluster, queue: &QueueId, count: i64) {
    if count > 0 {
        page.blank_line().colored(Tone::Warning, uncertain::describe(count)).text(check_unconfirmed(queue.kind));
        add(page, cluster, &for_unconfirmed(queue, "", None));
    }
}
