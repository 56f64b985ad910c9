//! Renders how a replay ended, what it left, and what is open now.

use super::advice::Advice;
use super::hints::{self, Hint};
use super::{Exit, advice, operator_text};
use crate::api::{Cluster, Scope, Successor, status, successor};
use crate::terminal::{Page, Tone};
use crate::views::open::{Freshness, OpenSummary};
use crate::views::text::{self, counted, number};
use crate::views::{open, settlement, summary};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{DLQReplay, DLQReplaySpec, DlqRef, Progress, SettlementStrength};

/// For this long after the end, the replay's own counts still describe the queue.
const RECENT: SignedDuration = SignedDuration::from_secs(15);
const MAX_RETURNED_AFTER_STOP: usize = 3;
const MAX_RETURNED_TOLERATED: usize = 10;
/// Phrases that mark a sentence of the operator's message as advice about the messages that are left.
const REPLACED_ADVICE: [&str; 7] = [
    "spec.edit",
    "kubectl redrive ",
    " at fault",
    " stay open",
    " stays open",
    "Check in your application whether",
    "Lower its limit",
];

/// What a finished replay's own status cannot say. A part that cannot be read is left out, because the replay's result
/// and exit code do not depend on it.
pub struct Aftermath {
    replays: Vec<DLQReplay>,
    /// `None` right after the end, when the replay has its own count.
    open: Option<OpenSummary>,
    previewed: Option<DLQReplaySpec>,
}

impl Aftermath {
    pub async fn read(cluster: &Cluster, replay: &DLQReplay) -> Self {
        let replays = cluster.replays(Scope::Namespace).await.unwrap_or_default();
        let ended = replay.status.as_ref().and_then(|status| status.completion_time.as_ref());
        let is_recent = ended.is_some_and(|time| Timestamp::now().duration_since(time.0) < RECENT);
        let is_latest = !replays.iter().any(|other| status::has_started_after(other, replay));
        let has_own_count = is_recent && is_latest && status::progress(replay).other_open.is_some();
        let open = if has_own_count { None } else { read_open(cluster, &replay.spec.dlq_ref).await };
        Self { replays, open, previewed: cluster.previewed_spec(replay).await.ok() }
    }

    /// Returns the counts only if they are recent enough to prove that something is no longer open.
    fn live(&self) -> Option<&OpenSummary> {
        self.open.as_ref().filter(|open| open.freshness == Freshness::Live)
    }
}

async fn read_open(cluster: &Cluster, queue: &DlqRef) -> Option<OpenSummary> {
    let view = cluster.queue(queue).await.ok()?;
    view.open(cluster.live_count(queue).await.as_ref(), false)
}

pub fn add(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, aftermath: &Aftermath) {
    let (tone, headline) = headline(cluster, replay);
    // The operator's own message may already say it.
    let strength = status::settlement(replay).filter(|strength| !headline.contains(strength.explanation()));
    page.colored(tone, headline);
    add_returned(page, replay);
    if let Some(strength) = strength.filter(|_| status::progress(replay).settled > 0) {
        page.text(settlement::in_result(strength));
    }
    let is_queue_empty = aftermath.live().is_some_and(|open| open.messages == 0);
    let queue = cluster.queue_of(replay);
    let advice = match successor(replay, &aftermath.replays) {
        // A later replay of the remainder has not taken these.
        Some(_) if status::has_returned_as_new(replay) && !is_queue_empty => advice::for_new_messages(replay, &queue),
        Some(successor) => {
            add_successor(page, cluster, replay, successor);
            Advice::default()
        }
        None if is_queue_empty => Advice::default(),
        None => advice::after(replay, &queue),
    };
    page.text(advice.finding);
    hints::add(page, cluster, &advice.hints);
    add_unconfirmed(page, cluster, replay, aftermath);
    add_still_open(page, replay, aftermath);
    add_open(page, cluster, replay, aftermath);
}

fn add_still_open(page: &mut Page, replay: &DLQReplay, aftermath: &Aftermath) {
    let target = aftermath.previewed.as_ref().and_then(|spec| spec.target.as_ref()?.topic.as_ref());
    let Some(topic) = target else { return };
    if status::progress(replay).sent == 0 || status::target_closes_messages(replay) {
        return;
    }
    page.text(if status::lacks_coordinates(replay) {
        format!("A sent message stays open unless {topic} is its source, or it has no known source and the group reads {topic}.")
    } else {
        format!(
            "Unless {topic} is their source, the sent messages stay open for a replay to their source. To close them, \
             dismiss them."
        )
    });
}

fn headline(cluster: &Cluster, replay: &DLQReplay) -> (Tone, String) {
    let progress = status::progress(replay);
    let watch = replay.status.as_ref().and_then(|status| status.watch.clone()).unwrap_or_default();
    let is_certain = !watch.group_was_empty && watch.doubt.is_none();
    let sent = counted(progress.sent, "message");
    match status::reason(replay) {
        Some(Reason::AllSettled) if is_certain && progress.settled == progress.selected => {
            let is_unproven = status::settlement(replay) == Some(SettlementStrength::NoFailureSeen);
            (Tone::Good, format!("Done: {sent}. {}", if is_unproven { "No failure seen." } else { "None returned." }))
        }
        Some(Reason::WithinTolerance) if replay.auto_replay_run().is_some() => {
            (Tone::Good, format!("Done: {} of {sent} returned.{}", number(progress.returned), details(&progress)))
        }
        Some(Reason::WithinTolerance) => {
            let tolerance = replay.spec.canary.max_returned;
            let returned = number(progress.returned);
            (
                Tone::Good,
                format!("Done: {returned} of {sent} returned, within --tolerate {tolerance}.{}", details(&progress)),
            )
        }
        Some(Reason::Dismissed) => (Tone::Good, summary::dismissed(&progress)),
        Some(Reason::MessagesReturned) if is_certain => {
            (Tone::Bad, format!("Stopped: {} of {sent} returned.{}", number(progress.returned), details(&progress)))
        }
        // For the remaining cases only the operator knows the cause.
        reason => {
            let needs_attention = matches!(reason, Some(Reason::Unconfirmed | Reason::Expired));
            let label = if needs_attention { "Needs attention: " } else { "" };
            let cause = operator_text(cluster, &without_advice(status::message(replay)));
            let doubt = watch
                .doubt
                .filter(|doubt| !status::message(replay).contains(doubt))
                .map(|doubt| format!("\n{}", operator_text(cluster, &doubt)))
                .unwrap_or_default();
            let tone = if Exit::for_replay(replay) == Exit::Success { Tone::Plain } else { Tone::Warning };
            (tone, text::sentence(&format!("{label}{cause}{doubt}")))
        }
    }
}

/// Removes the operator's advice where this screen has its own, which knows what has happened since.
fn without_advice(message: &str) -> String {
    let mut sentences = message.split(". ");
    let cause = sentences.next();
    let others = sentences.filter(|sentence| !REPLACED_ADVICE.iter().any(|phrase| sentence.contains(phrase)));
    cause.into_iter().chain(others).collect::<Vec<_>>().join(". ")
}

/// Lists the nonzero counts besides settled and returned, each with a leading space.
fn details(progress: &Progress) -> String {
    let counts = [
        (progress.sent - progress.settled - progress.returned - progress.expired, "Not confirmed settled"),
        (progress.expired, "Deleted before they settled"),
        (progress.uncertain + progress.in_doubt, "Possibly sent"),
        (progress.remaining + progress.skipped, "Not sent"),
    ];
    counts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, label)| format!(" {label}: {}.", number(*count)))
        .collect()
}

fn add_returned(page: &mut Page, replay: &DLQReplay) {
    let limit = if status::has_stopped_with_returns(replay) { MAX_RETURNED_AFTER_STOP } else { MAX_RETURNED_TOLERATED };
    let listed: Vec<_> = replay.status.iter().flat_map(|status| &status.returned).take(limit).collect();
    for returned in &listed {
        let (partition, offset) = status::returned_dead_letter(replay, returned);
        // A status does not have the exception.
        let cause = if replay.spec.dlq_ref.kind.is_default() { text::cause(returned.cause) } else { "" };
        page.text(format!("  {partition}@{offset}   {cause}").trim_end());
    }
    if let more @ 1.. = status::progress(replay).returned - listed.len() as i64 {
        page.text(format!("  and {} more", number(more)));
    }
}

fn add_successor(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, successor: Successor<'_>) {
    let name = successor.replay.name_any();
    let result = summary::brief(successor.replay);
    let mut hints: Vec<Hint> = vec![("See that one", format!("status {name}"))];
    if successor.left == 0 {
        page.text(format!("{name} has since taken over what this one left ({result})."));
    } else {
        page.text(format!("{name} has since taken over all but {} ({result}).", number(successor.left)));
        hints.push((
            "List those",
            format!("messages {} --remainder-of {}", cluster.queue_of(replay), replay.name_any()),
        ));
    }
    hints::add(page, cluster, &hints);
}

fn add_unconfirmed(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, aftermath: &Aftermath) {
    let count = status::unconfirmed(replay);
    // Without the previewed target, a command could send the messages somewhere else.
    let Some(previewed) = aftermath.previewed.as_ref().filter(|_| count > 0) else { return };
    let target = previewed.target.as_ref();
    // Sending to another topic does not close a message, and a lost ledger no longer knows which ones were sent.
    let closes = target.is_none_or(|target| target.topic.is_none()) || status::target_closes_messages(replay);
    let is_tracked = closes && status::reason(replay) != Some(Reason::LedgerLost);
    if is_tracked && aftermath.live().is_some_and(|open| open.unconfirmed == 0) {
        page.text("None of its messages is unconfirmed any longer.");
        return;
    }
    page.colored(
        Tone::Warning,
        format!("Unconfirmed: {}. {}", counted(count, "message"), hints::check_unconfirmed(replay.spec.dlq_ref.kind)),
    );
    if is_tracked {
        let filter = format!(" --remainder-of {}", replay.name_any());
        let mut hints = hints::for_unconfirmed(&cluster.queue_of(replay), &filter, target);
        if replay.spec.edit.is_some() {
            // Only `rest` repeats the edit.
            hints[1].1 = format!("rest {} --unconfirmed", replay.name_any());
        }
        hints::add(page, cluster, &hints);
    } else if status::reason(replay) != Some(Reason::LedgerLost) {
        hints::add(page, cluster, &[("Send them again", format!("rest {} --unconfirmed", replay.name_any()))]);
    }
}

fn add_open(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, aftermath: &Aftermath) {
    let queue = cluster.queue_of(replay);
    let name = queue.label();
    let (count, sentence) = match (&aftermath.open, status::progress(replay).other_open) {
        (Some(open), _) if open.freshness == Freshness::Live => (open.messages, open::total(open, &name)),
        // After a list of what is left, "no other messages" would read as if the queue were empty.
        (None, Some(0)) if has_open_messages(&status::progress(replay)) => return,
        (None, Some(others)) => (others, open::others(others)),
        (Some(_), Some(others)) => (others, format!("When it ended: {} open.", counted(others, "other message"))),
        // The status may not reflect this replay yet.
        (Some(open), None) => (open.messages, format!("At the last count: {} open in {name}.", number(open.messages))),
        (None, None) => return,
    };
    page.text(if count > 0 { format!("{sentence}   {}", cluster.command(&format!("show {queue}"))) } else { sentence });
}

fn has_open_messages(progress: &redrive_api::Progress) -> bool {
    progress.remaining + progress.skipped + progress.returned + progress.uncertain + progress.expired > 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operator_advice_is_replaced() {
        let message = "cancelled: 10 of 30 sent. To replay the others: kubectl redrive rest a, or create one. Wait";
        assert_eq!(without_advice(message), "cancelled: 10 of 30 sent. Wait");
        assert_eq!(without_advice("it failed. Fix the ACLs"), "it failed. Fix the ACLs");
    }
}
