//! Renders how a replay ended, what it left, and what is open now.

use super::{Exit, hints, preview, returns};
use crate::api::{Cluster, QueueView, Returns, Scope, Successor, sanitize, status, successor};
use crate::failure::sentence;
use crate::terminal::{Page, Tone};
use crate::views::{
    open::{self, Freshness, OpenSummary},
    problems::ProblemView,
    returns::refine,
    settlement, summary,
    text::{self, counted, number},
};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use redrive_api::outcome::Reason;
use redrive_api::{Advice, DLQReplay, Leftovers, NextStepType, Progress, Tolerance};

/// For this long after the end, the replay's own counts still describe the queue.
const RECENT: SignedDuration = SignedDuration::from_secs(15);

/// What a finished replay's own status cannot say. A part that cannot be read is left out, because
/// the replay's result and exit code do not depend on it.
pub struct Aftermath {
    /// The replay with the target that it used, which may come from another object's preview.
    replay: DLQReplay,
    replays: Vec<DLQReplay>,
    /// `None` right after the end, when the replay has its own count.
    open: Option<OpenSummary>,
    /// The replay's messages that are open now, if they were counted.
    counted: Option<Leftovers>,
    /// The stopped replays that it continued within one command, followed by itself.
    chain: Vec<DLQReplay>,
    returns: Returns,
    /// May be `None` if `returns` has no messages.
    dead_letter_topic: Option<String>,
}

impl Aftermath {
    pub async fn read(cluster: &Cluster, replay: &DLQReplay, earlier: &[DLQReplay]) -> Self {
        let mut replay = replay.clone();
        if let Ok(previewed) = cluster.previewed_spec(&replay).await {
            replay.spec.target = previewed.target;
        }
        let replays = cluster.replays(Scope::Namespace).await.unwrap_or_default();
        let ended = replay
            .status
            .as_ref()
            .and_then(|status| status.completion_time.as_ref());
        let is_recent = ended.is_some_and(|time| Timestamp::now().duration_since(time.0) < RECENT);
        let is_latest = !replays
            .iter()
            .any(|other| status::has_started_after(other, &replay));

        let current = earlier.iter().map(|old| {
            replays
                .iter()
                .find(|new| new.uid() == old.uid())
                .unwrap_or(old)
        });
        let chain = Vec::from_iter(current.chain([&replay]).cloned());
        let returns = Box::pin(cluster.returns(&chain)).await;
        let has_current_counts =
            is_recent && is_latest && status::progress(&replay).other_open.is_some();
        let queue = if has_current_counts && returns.messages.is_empty() {
            None
        } else {
            cluster.queue(&replay.spec.dlq_ref).await.ok()
        };
        let dead_letter_topic = queue.as_ref().and_then(QueueView::topic).map(String::from);

        let (open, counted) = if has_current_counts {
            (None, None)
        } else {
            let (counted, live) = cluster.count_leftovers(&replay).await.unwrap_or_default();
            let open = queue.and_then(|queue| queue.open(live.as_ref(), false));
            (open, counted)
        };
        Self {
            replay,
            replays,
            open,
            counted,
            chain,
            returns,
            dead_letter_topic,
        }
    }

    /// Returns `None` unless a stop leaves nothing to decide but whether to send the other
    /// messages.
    pub fn tolerance_to_go_on(&self, cluster: &Cluster) -> Option<Tolerance> {
        self.advice(cluster)
            .steps
            .first()
            .filter(|step| step.type_ == NextStepType::SendOthers)?
            .tolerance
    }

    fn advice(&self, cluster: &Cluster) -> Advice {
        let left = self
            .leftovers()
            .without_taken(successor(&self.replay, &self.replays));
        let queue = cluster.queue_of(&self.replay).to_string();
        let mut advice = Advice::new(&self.replay, &queue, left);
        refine(&mut advice, &self.replay, &self.returns);
        advice
    }

    /// Adds up the whole chain.
    fn progress(&self) -> Progress {
        let mut total = status::progress(&self.replay);
        for earlier in self.chain.iter().rev().skip(1).map(status::progress) {
            total.sent += earlier.sent;
            total.settled += earlier.settled;
            total.returned += earlier.returned;
            total.other_open = total
                .other_open
                .map(|others| (others - earlier.returned).max(0));
        }
        total
    }

    fn leftovers(&self) -> Leftovers {
        let left = self
            .counted
            .unwrap_or_else(|| Leftovers::at_end(&self.replay));
        open::still_open(left, self.open.as_ref())
    }
}

/// Says what happened.
pub fn result(cluster: &Cluster, aftermath: &Aftermath) -> Page {
    let (replay, progress) = (&aftermath.replay, aftermath.progress());
    let (tone, headline) =
        headline(replay, &progress).unwrap_or_else(|| operator_headline(cluster, replay));
    let mut page = Page::new();
    page.colored(tone, headline);
    for problem in replay.status.iter().flat_map(|status| &status.problems) {
        preview::add_problem(&mut page, cluster, &ProblemView::new(problem));
    }
    // The returned messages of the earlier replays were listed with the question.
    if status::progress(replay).returned > 0 {
        returns::add(
            &mut page,
            &aftermath.chain,
            &aftermath.returns,
            aftermath.dead_letter_topic.as_deref(),
            progress.returned,
        );
    }
    for note in aftermath.advice(cluster).notes {
        page.text(format!("{}.", sentence(&note)));
    }
    page
}

/// Says what is open, with at most two commands for the last replay.
pub fn advice(cluster: &Cluster, aftermath: &Aftermath) -> Page {
    let mut page = Page::new();
    let replay = &aftermath.replay;
    // The operator's message for a success already says what it proves.
    let has_strength = headline(replay, &aftermath.progress()).is_none()
        && status::reason(replay) == Some(Reason::AllSettled);
    if !has_strength {
        page.text(settlement::in_result(replay).unwrap_or_default());
    }

    let later = successor(replay, &aftermath.replays);
    if let Some(later) = later {
        add_successor(&mut page, later);
    }
    let left = aftermath.leftovers().without_taken(later);
    if left.unconfirmed == 0 && Leftovers::at_end(replay).unconfirmed > 0 {
        page.text("None of its messages is unconfirmed any longer.");
    }

    let Progress {
        settled, returned, ..
    } = aftermath.progress();
    let is_done =
        settled > 0 && left.unsent + left.unconfirmed == 0 && replay.auto_replay_run().is_none();
    let closing_hints = returns::closing_hints(
        &cluster.queue_of(replay),
        &aftermath.chain,
        &aftermath.returns,
        returned,
    );
    match closing_hints {
        Some(hints) if is_done => hints::add(
            page.text("What failed again stays open, so you can replay it after a fix."),
            cluster,
            &hints,
        ),
        // The last replay's steps would leave out what failed in the earlier ones.
        _ if is_done && aftermath.chain.len() > 1 => {}
        _ if replay.declined().is_some() => {}
        _ => {
            hints::add_steps(&mut page, cluster, aftermath.advice(cluster).suggested());
            add_earlier_returns(&mut page, cluster, &aftermath.chain);
        }
    }

    if page.suggestions == 0
        && let Some(later) = later
    {
        hints::add(
            &mut page,
            cluster,
            &[(
                "See that one",
                format!("status {}", later.replay.name_any()),
            )],
        );
    }
    add_effect(&mut page, cluster, aftermath);
    page
}

/// The headline counts the whole chain, but the last replay's steps cover only its own messages.
fn add_earlier_returns(page: &mut Page, cluster: &Cluster, chain: &[DLQReplay]) {
    for earlier in chain.iter().rev().skip(1) {
        let label = format!(
            "Then the {} that you left open",
            number(status::progress(earlier).returned)
        );
        hints::add(
            page,
            cluster,
            &[(&label, format!("rest {}", earlier.name_any()))],
        );
    }
}

fn add_effect(page: &mut Page, cluster: &Cluster, aftermath: &Aftermath) {
    let replay = &aftermath.replay;
    if status::progress(replay).dismissed.is_some() {
        hints::add(
            page,
            cluster,
            &[(
                "To undo",
                format!("reopen {} {}", cluster.queue_of(replay), replay.name_any()),
            )],
        );
    }
    if status::progress(replay).reopened.is_some() {
        let reopening = replay
            .status
            .as_ref()
            .and_then(|status| status.preview.as_ref()?.reopening);
        if let Some(closed @ 1..) = reopening.map(|reopening| reopening.closed) {
            page.colored(
                Tone::Warning,
                format!(
                    "Still closed by another replay or dismissal: {}.",
                    text::number(closed)
                ),
            );
        }
        // A count of the other open messages would read as if the queue were empty.
        return hints::add(
            page,
            cluster,
            &[(
                "See what is open now",
                format!("show {}", cluster.queue_of(replay)),
            )],
        );
    }
    add_still_open(page, replay);
    add_open(page, cluster, replay, aftermath);
}

fn add_still_open(page: &mut Page, replay: &DLQReplay) {
    let Some(topic) = status::target_topic(replay) else {
        return;
    };
    if status::progress(replay).sent == 0
        || status::progress(replay).returned > 0
        || status::target_closes_messages(replay)
    {
        return;
    }
    page.text(if status::lacks_coordinates(replay) {
        format!(
            "A sent message stays open unless {topic} is its source, or it has no known source \
             and the group reads {topic}."
        )
    } else {
        format!(
            "Unless {topic} is their source, the sent messages stay open for a replay to their \
             source. To close them, dismiss them."
        )
    });
}

/// Returns the headline of a result, or `None` if only the operator knows the cause.
fn headline(replay: &DLQReplay, progress: &Progress) -> Option<(Tone, String)> {
    if status::has_ended_without_preview(replay) {
        return None;
    }
    let watch = replay
        .status
        .as_ref()
        .and_then(|status| status.watch.clone())
        .unwrap_or_default();
    let is_certain = !watch.group_was_empty && watch.doubt.is_none();
    let is_complete = is_certain && progress.remaining + progress.skipped == 0;
    Some(match status::reason(replay)? {
        Reason::AllSettled
            if is_complete
                && settlement::is_unproven(replay)
                && progress.settled == progress.sent =>
        {
            (
                Tone::Good,
                format!(
                    "Done: {} sent. {}",
                    number(progress.sent),
                    settlement::no_failure_seen(replay)
                ),
            )
        }
        Reason::AllSettled if is_complete => (
            Tone::Good,
            format!("Done: {}.", summary::results(replay, progress)),
        ),
        Reason::WithinTolerance => (
            Tone::Good,
            format!("Done: {}.", summary::results(replay, progress)),
        ),
        // A run that ends by itself has its cause in the status.
        Reason::Cancelled if summary::has_given_way(replay) && replay.spec.cancel && is_certain => {
            let results = summary::results(replay, progress);
            let cause = match replay.canceled_by() {
                Some(user) => format!("{} canceled it", sanitize(user)),
                None => "It was canceled, or gave way to a pause or to a person's request".into(),
            };
            (Tone::Plain, format!("Ended early: {results}. {cause}."))
        }
        Reason::Dismissed => (Tone::Good, summary::dismissed(progress)),
        Reason::Reopened => (
            Tone::Good,
            format!("{} Nothing was sent.", summary::reopened(progress)),
        ),
        Reason::MessagesReturned if is_certain => (
            Tone::Bad,
            format!("Stopped: {}.", summary::results(replay, progress)),
        ),
        _ => return None,
    })
}

fn operator_headline(cluster: &Cluster, replay: &DLQReplay) -> (Tone, String) {
    let reason = status::reason(replay);
    let label = if matches!(reason, Some(Reason::Unconfirmed | Reason::Expired)) {
        "Needs attention: "
    } else {
        ""
    };
    let mut headline = sentence(&format!(
        "{label}{}",
        cluster.with_connection_flags(status::cause(replay))
    ));
    // The cause of `Unconfirmed` is the doubt itself.
    if let Some(doubt) = replay
        .status
        .as_ref()
        .and_then(|status| status.watch.as_ref()?.doubt.as_ref())
        && reason != Some(Reason::Unconfirmed)
    {
        headline += &format!("\n{}", sentence(&cluster.with_connection_flags(doubt)));
    }
    (
        if Exit::for_replay(replay) == Exit::Success {
            Tone::Plain
        } else {
            Tone::Warning
        },
        headline,
    )
}

fn add_successor(page: &mut Page, successor: Successor<'_>) {
    let name = successor.replay.name_any();
    let share = if successor.left == 0 {
        "what this one left".into()
    } else {
        format!("all but {}", number(successor.left))
    };
    page.text(format!(
        "{name} has since taken over {share} ({}).",
        summary::brief(successor.replay)
    ));
}

fn add_open(page: &mut Page, cluster: &Cluster, replay: &DLQReplay, aftermath: &Aftermath) {
    let queue = cluster.queue_of(replay);
    let name = queue.label();
    let progress = aftermath.progress();
    let (count, sentence) = match (&aftermath.open, progress.other_open) {
        (Some(open), _) if open.freshness == Freshness::Live => {
            (open.messages, open::total(open, &name))
        }
        // After a list of what is left, "no other messages" would read as if the queue were empty.
        (None, Some(0)) if has_open_messages(&progress) && page.suggestions > 0 => return,
        (None, Some(0)) if has_open_messages(&progress) => (1, "See what is open:".into()),
        (None, Some(others)) => (others, open::others(others)),
        (Some(_), Some(others)) => (
            others,
            format!("When it ended: {} open.", counted(others, "other message")),
        ),
        // The status may not reflect this replay yet.
        (Some(open), None) => (
            open.messages,
            format!(
                "At the last count: {} open in {name}.",
                number(open.messages)
            ),
        ),
        (None, None) => return,
    };
    page.text(if count > 0 && page.suggestions < 2 {
        format!("{sentence}   {}", cluster.command(&format!("show {queue}")))
    } else {
        sentence
    });
}

fn has_open_messages(progress: &redrive_api::Progress) -> bool {
    progress.remaining
        + progress.skipped
        + progress.returned
        + progress.uncertain
        + progress.expired
        > 0
}
