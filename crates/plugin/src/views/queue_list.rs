//! The list of queues: which need attention, why, and in which order.

use super::open::{self, Freshness, OpenPart};
use super::queue::{self, EXPIRY_WARNING, FAILING_NOW, Notice, QueueSummary};
use super::text::{self, capitalize, counted, number, pluralize};
use super::{Tone, auto_replay, summary};
use crate::api::{QueueView, sanitize, status};
use jiff::{SignedDuration, Timestamp};
use redrive_api::dlq_query::OpenCount;
use redrive_api::{AutoReplayState, DLQReplay};
use serde_json::json;
use std::cmp::Reverse;

/// The words of the command that creates the first queues.
pub const CREATE_COMMAND: &str = "create --all --bootstrap-server HOST:PORT";
const RECENT: SignedDuration = SignedDuration::from_hours(1);

/// Ordered from most to least urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// More of the live traffic fails than usual.
    RateRaised,
    Unhealthy,
    Paused,
    ReplayStalled,
    Expiring,
    AutoReplayBlocked,
    /// Automatic retries keep failing, or are overdue.
    NotRecovering,
    ReplayFailed,
    Unconfirmed,
    Lost,
    /// Dead letters were lost or may have been.
    Gaps,
    /// Messages have expired, or no queue owns them.
    Uncounted,
    Parked,
    FailingNow,
    Failing,
    Replaying,
    Recovering,
    /// The dead letters do not say when their messages failed, so it may be right now.
    Undated,
    Open,
    /// Nothing is open, but messages are unsettled or held back.
    Waiting,
    Empty,
}

pub struct QueueRow<'a> {
    pub summary: QueueSummary<'a>,
    /// The running replay, or else the latest one.
    pub replay: Option<&'a DLQReplay>,
    pub health: Health,
    /// What is going on and who has to act, in a few words.
    pub state: String,
    /// The most important thing that is wrong.
    pub notice: Option<Notice>,
    /// Who has paused the queue, and why.
    pub pause: Option<Notice>,
}

/// Returns a row for each queue, most urgent first. The order depends only on statuses, so every
/// surface has the same.
pub fn rank<'a>(
    queues: impl IntoIterator<Item = &'a QueueView>,
    replays: &'a [DLQReplay],
    now: Timestamp,
) -> Vec<QueueRow<'a>> {
    let mut rows = Vec::new();
    for queue in queues {
        rows.push(QueueRow::new(
            QueueSummary::new(queue, queue.open(None, false), now),
            queue.latest_replay(replays),
            now,
        ));
    }
    rows.sort_by_cached_key(|row| {
        let queue = row.summary.queue;
        let severity = (
            queue.not_ready_message().is_some(),
            queue.open_count().unwrap_or(i64::MAX),
            row.notice.is_some(),
        );
        (
            row.health,
            Reverse(severity),
            queue.namespace(),
            queue.name(),
        )
    });
    rows
}

impl<'a> QueueRow<'a> {
    fn new(summary: QueueSummary<'a>, replay: Option<&'a DLQReplay>, now: Timestamp) -> Self {
        let mut notices = queue::notices(summary.queue, false).into_iter();
        // The pause has a line of its own, so that it hides no other notice.
        let reported = notices.nth(usize::from(summary.queue.pause().is_some()));
        let is_unhealthy = reported.as_ref().is_some_and(|notice| notice.is_severe);
        let health = if summary.queue.failing_since().is_some() {
            Health::RateRaised
        } else if is_unhealthy {
            Health::Unhealthy
        } else {
            Health::assess(&summary, replay, now)
        };
        Self {
            state: health.state(&summary, now),
            notice: health
                .notice(&summary, replay)
                .or(reported)
                .or_else(|| not_retried(&summary)),
            pause: queue::pause_notice(summary.queue),
            summary,
            replay,
            health,
        }
    }

    /// Returns the row with what the operator answered, or with the news that it did not.
    pub fn recounted(
        &self,
        live: Option<&OpenCount>,
        is_operator_down: bool,
        now: Timestamp,
    ) -> Self {
        let queue = self.summary.queue;
        Self::new(
            QueueSummary::new(queue, queue.open(live, is_operator_down), now),
            self.replay,
            now,
        )
    }

    /// Returns the failure rate, `?` with too little traffic, or `-` without recent failures.
    pub fn failing(&self) -> &str {
        self.summary
            .failure_rate
            .as_ref()
            .map_or("-", |rate| &rate.value)
    }

    pub fn is_provisional(&self) -> bool {
        self.summary
            .open
            .as_ref()
            .is_some_and(|open| open.freshness == Freshness::Provisional)
    }

    /// Returns a caveat if the count may be out of date, and its parts.
    pub fn count_notes(&self) -> Vec<&str> {
        let caveat = self
            .summary
            .open
            .as_ref()
            .and_then(|open| match open.freshness {
                Freshness::Provisional => Some("provisional"),
                Freshness::Stale => Some("may be stale"),
                Freshness::Live | Freshness::Status => None,
            });
        caveat
            .into_iter()
            .chain(self.summary.parts.iter().map(|(_, label)| label.as_str()))
            .collect()
    }

    /// Returns the parts of the count that the notice does not mention.
    pub fn other_parts(&self) -> Vec<&str> {
        let others = self.summary.parts.iter().filter(|(part, _)| {
            !matches!(
                (part, self.health),
                (OpenPart::Unconfirmed, Health::Unconfirmed) | (OpenPart::Lost, Health::Lost)
            )
        });
        others.map(|(_, label)| label.as_str()).collect()
    }

    /// Says what the count leaves out, unless the notice or a running replay does.
    pub fn uncounted(&self) -> Option<String> {
        if matches!(
            self.health,
            Health::Uncounted | Health::Waiting | Health::Replaying
        ) {
            return None;
        }
        let mut uncounted = self.summary.open.as_ref()?.uncounted;
        // Automatic replay nearly always has a few messages on their way.
        if self.health == Health::Recovering {
            uncounted.unsettled = 0;
        }
        uncounted.sentence()
    }

    /// Returns the replay if it is what the row is about.
    pub fn running_replay(&self) -> Option<&'a DLQReplay> {
        match self.health {
            Health::Replaying | Health::ReplayStalled => self.replay,
            _ => None,
        }
    }
}

impl Health {
    fn assess(summary: &QueueSummary<'_>, replay: Option<&DLQReplay>, now: Timestamp) -> Self {
        let (queue, open) = (summary.queue, summary.open.as_ref());
        let is_running = replay.is_some_and(status::is_running);
        let is_stuck = replay
            .is_some_and(|replay| Tone::for_reason(status::reason(replay)) == Tone::Attention);
        let is_automatic = replay.is_some_and(|replay| replay.auto_replay_run().is_some());
        let is_open = open.is_none_or(|open| open.messages > 0);
        let time_left = open
            .and_then(|open| open.expiry_time)
            .map(|time| time.duration_since(now));
        let quiet_time = queue
            .newest_time()
            .map_or(SignedDuration::MAX, |time| now.duration_since(time));
        // A live count is ahead of the status, whose `waiting` would then seem to leave some out.
        let automatic = queue.auto_replay_status();
        let is_recovering = automatic
            .zip(queue.open_count())
            .is_some_and(|(status, counted)| {
                (is_open || is_running) && auto_replay::is_recovering(status, counted)
            });
        let is_not_recovering = automatic.is_some_and(|status| {
            auto_replay::is_probing(status)
                || status
                    .overdue_time
                    .as_ref()
                    .is_some_and(|time| time.0 < now)
        });
        let warning_time = if is_recovering {
            RECENT
        } else {
            EXPIRY_WARNING
        };
        let uncounted = open.map(|open| open.uncounted).unwrap_or_default();
        let retried = queue
            .auto_replay_status()
            .map_or(0, |status| status.unconfirmed);
        let is_expiring = time_left.is_some_and(|left| left < warning_time);
        let is_paused = queue.pause().is_some();
        let rules = [
            (is_paused && is_expiring, Self::Expiring),
            (
                is_paused && (is_stuck || !is_running || is_automatic),
                Self::Paused,
            ),
            (is_running && is_stuck, Self::ReplayStalled),
            (is_running && !is_automatic, Self::Replaying),
            (is_expiring, Self::Expiring),
            (
                summary.auto_replay.problem.is_some(),
                Self::AutoReplayBlocked,
            ),
            (is_open && is_not_recovering, Self::NotRecovering),
            (is_recovering, Self::Recovering),
            (is_open && is_stuck && !is_automatic, Self::ReplayFailed),
            (
                open.is_some_and(|open| open.unconfirmed > retried),
                Self::Unconfirmed,
            ),
            (open.is_some_and(|open| open.lost > 0), Self::Lost),
            (!queue.gaps().is_empty(), Self::Gaps),
            (
                summary.auto_replay.parked.is_some() || !summary.auto_replay.held.is_empty(),
                Self::Parked,
            ),
            (is_open && quiet_time < FAILING_NOW, Self::FailingNow),
            (is_open && quiet_time < RECENT, Self::Failing),
            (is_open && queue.has_original_timestamps(), Self::Undated),
            (uncounted.expired + uncounted.unowned > 0, Self::Uncounted),
            (is_open, Self::Open),
            (!uncounted.is_empty(), Self::Waiting),
        ];
        rules
            .into_iter()
            .find(|(applies, _)| *applies)
            .map_or(Self::Empty, |(_, health)| health)
    }

    pub fn tone(self) -> Tone {
        match self {
            Self::Replaying | Self::Recovering => Tone::Running,
            Self::Open | Self::Waiting | Self::Empty => Tone::Plain,
            _ => Tone::Attention,
        }
    }

    fn state(self, summary: &QueueSummary<'_>, now: Timestamp) -> String {
        let queue = summary.queue;
        match self {
            Self::RateRaised => {
                let since = queue.failing_since().unwrap_or(now);
                format!("failing for {}", text::duration(now.duration_since(since)))
            }
            Self::Unhealthy if queue.awaits_topic() => "no topic yet".into(),
            Self::Unhealthy if queue.not_ready_message().is_some() => "not ready".into(),
            Self::Unhealthy => "needs a fix".into(),
            Self::Paused => "paused".into(),
            Self::ReplayStalled => "a replay is held up".into(),
            Self::Expiring => "messages expire soon".into(),
            Self::AutoReplayBlocked => "retries are blocked".into(),
            Self::NotRecovering => match left_to_user(summary) {
                Some(count @ 1..) => waiting_for_user(count),
                _ if queue
                    .auto_replay_status()
                    .is_some_and(auto_replay::is_probing) =>
                {
                    "not recovering yet".into()
                }
                _ => "retries are overdue".into(),
            },
            Self::Gaps if left_to_user(summary) == Some(0) => "failures may be lost".into(),
            Self::Uncounted => "not all are handled".into(),
            Self::Replaying => "being replayed".into(),
            Self::Recovering => "retrying by itself".into(),
            Self::Waiting => "waiting for results".into(),
            Self::Empty => "nothing is open".into(),
            _ => match left_to_user(summary) {
                None => "not counted".into(),
                Some(0) => "waiting for the consumer".into(),
                Some(count) => waiting_for_user(count),
            },
        }
    }

    fn notice(self, summary: &QueueSummary<'_>, replay: Option<&DLQReplay>) -> Option<Notice> {
        let (title, text) = match self {
            Self::ReplayStalled => (
                "A replay is paused or waiting".into(),
                replay_sentence(replay?),
            ),
            Self::ReplayFailed => ("The last replay failed".into(), replay_sentence(replay?)),
            Self::Expiring => (
                "Kafka may soon delete open messages".into(),
                format!(
                    "Replay or dismiss them before the deadline, or raise retention.ms of {}.",
                    summary
                        .open
                        .as_ref()?
                        .expiry_topic
                        .as_deref()
                        .unwrap_or("their topic")
                ),
            ),
            Self::AutoReplayBlocked => (
                "Automatic replay is blocked".into(),
                summary.auto_replay.explain_problem(replay)?,
            ),
            Self::Unconfirmed => (
                format!(
                    "{} may or may not have been processed",
                    counted(summary.open.as_ref()?.unconfirmed, "message")
                ),
                "Check the unconfirmed messages in your application before you dismiss or resend \
                 them."
                    .into(),
            ),
            Self::Lost => (
                "Originals have been deleted".into(),
                open::lost(summary.open.as_ref()?.lost),
            ),
            Self::Gaps => (
                "The record of failures has a gap".into(),
                open::gap(summary.queue.gaps().last()?),
            ),
            Self::Waiting
                if summary.auto_replay.is_on && summary.open.as_ref()?.uncounted.held_back == 0 =>
            {
                return None;
            }
            Self::Uncounted | Self::Waiting => (
                "Not everything is handled".into(),
                summary.open.as_ref()?.uncounted.sentence()?,
            ),
            _ => return None,
        };
        Some(Notice {
            title,
            text,
            is_severe: false,
        })
    }
}

/// Names the field that keeps automatic replay from every open message.
fn not_retried(summary: &QueueSummary<'_>) -> Option<Notice> {
    let status = summary.queue.auto_replay_status()?;
    let text = if summary.open.as_ref()?.messages == 0 {
        return None;
    } else if status.state == AutoReplayState::Suspended {
        "The queue has spec.suspend set.".into()
    } else if auto_replay::selects_nothing(status) {
        let selection = json!(summary.queue.auto_replay_policy()?.selection);
        let mut text = format!(
            "None matches the queue's autoReplay.selection, {}.",
            sanitize(&selection.to_string())
        );
        if summary.queue.has_share_group() && selection.get("causes").is_none() {
            text += " Rejected messages match only if its causes include Rejected.";
        }
        text
    } else {
        return None;
    };
    Some(Notice {
        title: "No open message will be retried".into(),
        text,
        is_severe: false,
    })
}

fn waiting_for_user(count: i64) -> String {
    pluralize(count, &format!("{} <waits|wait> for you", number(count)))
}

/// Counts the open messages that automatic replay will not send.
fn left_to_user(summary: &QueueSummary<'_>) -> Option<i64> {
    let open = summary.open.as_ref()?;
    let state = summary
        .queue
        .auto_replay_status()
        .map(|status| status.state);
    Some(match &open.auto_replay {
        Some(parts) if !state.is_some_and(AutoReplayState::is_stopped) => {
            (open.messages - parts.waiting).max(0)
        }
        _ => open.messages,
    })
}

pub fn replay_sentence(replay: &DLQReplay) -> String {
    format!("{}.", capitalize(&summary::brief(replay)))
}

/// Says how many of the queues need attention.
pub fn title(rows: &[QueueRow<'_>], has_uncovered_groups: bool) -> String {
    match rows
        .iter()
        .filter(|row| row.health.tone() == Tone::Attention)
        .count()
    {
        0 if has_uncovered_groups => "Not every group has a queue".into(),
        0 if rows.iter().any(|row| {
            matches!(
                row.health,
                Health::Open | Health::Recovering | Health::Waiting
            )
        }) =>
        {
            "Nothing is urgent".into()
        }
        0 => "Nothing needs attention".into(),
        count => format!(
            "{} {} attention",
            counted(count, "queue"),
            pluralize(count, "need<s|>")
        ),
    }
}

/// Says how many queues are failing, and when the next deadline is. It may be empty.
pub fn lead(rows: &[QueueRow<'_>], now: Timestamp) -> String {
    let failing = rows
        .iter()
        .filter(|row| row.health == Health::RateRaised)
        .count();
    let mut sentences = Vec::new();
    if failing > 0 {
        sentences.push(format!(
            "{} {} failing more than usual.",
            counted(failing as i64, "queue"),
            pluralize(failing, "<is|are>")
        ));
    }
    match rows
        .iter()
        .filter_map(|row| row.summary.queue.expiry_time())
        .min()
    {
        Some(time) if time > now => {
            sentences.push(format!(
                "The next replay deadline is in {}.",
                text::duration(time.duration_since(now))
            ));
        }
        Some(_) => sentences.push("A replay deadline has passed.".into()),
        None => {}
    }
    sentences.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixtures;

    fn queue(name: &str, open: i64, newest: &str, expiry: &str) -> QueueView {
        let backlog = json!({"messages": open, "notReplayed": open, "newestTime": newest, "expiryTime": expiry});
        fixtures::queue(name, json!({"backlog": backlog}))
    }

    #[test]
    fn urgency_comes_before_size() {
        let (yesterday, next_week) = ("2026-12-23T12:00:00Z", "2026-12-30T12:00:00Z");
        let queues = [
            queue("empty", 0, yesterday, next_week),
            queue("small", 5, yesterday, next_week),
            queue("large", 9000, yesterday, next_week),
            queue("failing", 2, "2026-12-24T11:59:50Z", next_week),
            queue("expiring", 1, yesterday, "2026-12-24T13:00:00Z"),
            fixtures::queue("unready", json!({"conditions": []})),
        ];
        let rows = rank(
            &queues,
            &[],
            "2026-12-24T12:00:00Z".parse().expect("a time"),
        );
        let names: Vec<_> = rows.iter().map(|row| row.summary.queue.name()).collect();
        assert_eq!(
            names,
            ["unready", "expiring", "failing", "large", "small", "empty"]
        );
        assert_eq!(title(&rows, false), "3 queues need attention");
    }

    #[test]
    fn live_count_withdraws_a_notice_that_is_out_of_date() {
        let queues = [fixtures::queue(
            "a",
            json!({"backlog": {"messages": 3, "notReplayed": 3, "unconfirmed": 3}}),
        )];
        let row = rank(&queues, &[], Timestamp::UNIX_EPOCH).remove(0);
        assert_eq!(
            (row.health, row.count_notes(), row.other_parts()),
            (Health::Unconfirmed, vec!["3 unconfirmed"], vec![])
        );
        let row = row.recounted(Some(&OpenCount::default()), false, Timestamp::UNIX_EPOCH);
        assert!(row.health == Health::Empty && row.notice.is_none());
    }
}
