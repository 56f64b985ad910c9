//! Whether a queue needs a person, and why. Pure.

use super::view::{self, Tone};
use crate::api::{queue, status};
use crate::format::summary;
use crate::format::text;
use jiff::{SignedDuration, Timestamp};
use redrive_api::{DLQReplay, ShareGroupDLQ, conditions};

const FRESH: SignedDuration = SignedDuration::from_hours(1);
const SOON: SignedDuration = SignedDuration::from_hours(24);

/// The most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    Trouble,
    Held,
    Expiring,
    Stopped,
    Failing,
    Replaying,
    Open,
    Quiet,
}

impl Standing {
    /// `replay`: the one that runs, or else the last.
    pub fn of(dlq: &ShareGroupDLQ, replay: Option<&DLQReplay>, now: Timestamp) -> Self {
        let runs = replay.is_some_and(status::is_running);
        let is_stuck = replay.is_some_and(|replay| Tone::of(status::reason(replay)) == Tone::Needs);
        let is_open = queue::open(dlq) != Some(0);
        let is_fresh = newest(dlq).is_some_and(|time| now.duration_since(time) < FRESH);
        let rules = [
            (trouble(dlq).is_some(), Self::Trouble),
            (runs && is_stuck, Self::Held),
            (runs, Self::Replaying),
            (time_left(dlq, now).is_some_and(|left| left < SOON), Self::Expiring),
            (is_open && is_stuck, Self::Stopped),
            (is_open && is_fresh, Self::Failing),
            (is_open, Self::Open),
        ];
        rules.into_iter().find(|(holds, _)| *holds).map_or(Self::Quiet, |(_, standing)| standing)
    }

    /// The part of the list in which it stands.
    pub fn heading(self) -> (Tone, &'static str) {
        match self {
            Self::Replaying => (Tone::Running, "Being replayed"),
            Self::Open => (Tone::Plain, "Open, nothing new"),
            Self::Quiet => (Tone::Plain, "Quiet"),
            _ => (Tone::Needs, "Needs you"),
        }
    }

    /// What matters, and what explains it.
    pub fn words(self, dlq: &ShareGroupDLQ, replay: Option<&DLQReplay>, now: Timestamp) -> (String, String) {
        let brief = replay.map(|replay| format!("{}.", view::capital(&summary::brief(replay)))).unwrap_or_default();
        let told = |message: Option<&str>| view::sentence(message.unwrap_or_default());
        match self {
            Self::Trouble => (format!("{}.", trouble_title(dlq)), told(trouble(dlq))),
            Self::Held => ("A replay is held up.".into(), brief),
            Self::Expiring => {
                let when = expiry(dlq, now);
                (format!("Kafka may delete the oldest {when}."), "Replay or dismiss them first.".into())
            }
            Self::Stopped => ("The last replay did not end well.".into(), brief),
            Self::Failing => ("New failures.".into(), last_failure(dlq)),
            Self::Replaying => (String::new(), brief),
            Self::Open | Self::Quiet => (String::new(), told(queue::warning(dlq))),
        }
    }
}

/// Why it is not Ready, or what a person has to see to although it is.
pub fn trouble(dlq: &ShareGroupDLQ) -> Option<&str> {
    let reserved =
        conditions::find(dlq.conditions(), conditions::READY).filter(|ready| ready.reason != conditions::READY);
    queue::trouble(dlq).or(reserved.map(|ready| ready.message.as_str()))
}

fn time_left(dlq: &ShareGroupDLQ, now: Timestamp) -> Option<SignedDuration> {
    Some(queue::backlog(dlq)?.expiry_time.as_ref()?.0.duration_since(now))
}

pub fn trouble_title(dlq: &ShareGroupDLQ) -> &'static str {
    if queue::trouble(dlq).is_some() { "Not ready" } else { "Ready, but in doubt" }
}

/// When Kafka may delete the oldest open message: `in 9 h`. Empty if never.
pub fn expiry(dlq: &ShareGroupDLQ, now: Timestamp) -> String {
    let told =
        |left: SignedDuration| if left.is_positive() { format!("in {}", text::span(left)) } else { "now".into() };
    time_left(dlq, now).map(told).unwrap_or_default()
}

fn newest(dlq: &ShareGroupDLQ) -> Option<Timestamp> {
    Some(queue::backlog(dlq)?.newest_time.as_ref()?.0)
}

pub fn last_failure(dlq: &ShareGroupDLQ) -> String {
    newest(dlq).map(|time| format!("The last one failed {}.", view::ago(time))).unwrap_or_default()
}
