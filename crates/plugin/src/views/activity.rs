//! Who replayed or dismissed what, from DLQReplays and from the ledger.

use super::run_totals::RunTotals;
use super::text::{counted, exact_time};
use super::{Tone, Words, edit, summary};
use crate::api::status;
use jiff::Timestamp;
use kube::ResourceExt;
use redrive_api::dlq_query::{Activity, ActivityEnd, ExpiredRuns};
use redrive_api::outcome::Reason;
use redrive_api::{Action, DLQReplay, Declined, Operation};
use std::cmp::Reverse;
use std::collections::HashSet;

pub const NO_ACTIVITY: &str = "No replays or dismissals found.";

/// Describes the runs that the ledger has only as totals.
pub fn expired_note(queue: &str, expired: &ExpiredRuns) -> String {
    format!(
        "Past retention and no longer listed: {} of {queue} that sent {}, from {} to {}.",
        counted(expired.runs, "automatic run"),
        counted(expired.sent, "message"),
        exact_time(expired.first_started_at.0),
        exact_time(expired.last_started_at.0),
    )
}

/// Returns a pause in the form of a ledger entry. Pausing must not need Kafka, so only its object
/// records it.
pub fn entry_of_pause(pause: &DLQReplay) -> Option<Activity> {
    let ended = pause
        .status
        .as_ref()
        .and_then(|it| it.completion_time.clone());
    Some(Activity {
        namespace: pause.namespace()?,
        name: pause.name_any(),
        uid: pause.uid()?,
        action: Some(pause.spec.action).filter(|action| *action == Action::Pause)?,
        by: status::requested_by(pause).map(Into::into),
        approved_by: None,
        declined: None,
        automatic: false,
        reason: pause.spec.reason.clone(),
        started_at: pause.creation_timestamp()?,
        targets: Vec::new(),
        selected: 0,
        sent: 0,
        processed: 0,
        dismissed: 0,
        reopened: None,
        offsets: Vec::new(),
        offsets_complete: true,
        edit: None,
        end: ended.map(|at| ActivityEnd {
            at,
            reason: Reason::Cancelled.to_string(),
            message: status::message(pause).into(),
            counts: Default::default(),
            by: pause.canceled_by().map(Into::into),
        }),
    })
}

pub struct ActivityRow {
    pub uid: String,
    pub namespace: String,
    pub name: String,
    /// The queue's label.
    pub queue: String,
    pub started: Option<Timestamp>,
    pub by: Option<String>,
    pub edited_by: Option<String>,
    pub approved_by: Option<String>,
    pub declined: Option<Declined>,
    pub reason: Option<String>,
    /// What was done, such as `Replay of 3 messages to orders`.
    pub description: String,
    pub outcome: String,
    pub outcome_for_scripts: String,
    pub tone: Tone,
    /// The edit as the ledger records it, unless it was declined.
    pub edit: Option<String>,
    /// The redacted rules that the ledger keeps of a reviewed edit.
    pub rules: Vec<String>,
    /// Whether the DLQReplay still exists.
    pub has_object: bool,
    /// Set for finished automatic runs.
    pub totals: Option<RunTotals>,
}

impl ActivityRow {
    pub fn from_replay(replay: &DLQReplay, queue: String) -> Self {
        let spec = &replay.spec;
        Self {
            uid: replay.uid().unwrap_or_default(),
            namespace: replay.namespace().unwrap_or_default(),
            name: replay.name_any(),
            queue,
            started: status::start_time(replay),
            by: status::requested_by(replay).map(String::from),
            edited_by: status::edited_by(replay).map(String::from),
            approved_by: status::approved_by(replay).map(String::from),
            declined: replay.declined().cloned(),
            reason: spec.reason.clone(),
            description: if spec.action == Action::Pause {
                "Pause".into()
            } else {
                let selected = status::progress(replay).selected;
                describe(
                    spec.operation(),
                    selected,
                    &targets(replay),
                    spec.edit.is_some(),
                )
            },
            outcome: summary::brief(replay),
            outcome_for_scripts: summary::brief_in(replay, Words::Script),
            tone: Tone::for_reason(status::reason(replay)),
            edit: None,
            rules: Vec::new(),
            has_object: true,
            totals: RunTotals::of_replay(replay),
        }
    }

    /// Takes the outcome from the DLQReplay if it is among `replays`, because the ledger misses
    /// messages that settle or return after the end.
    pub fn from_ledger(entry: &Activity, queue: String, replays: &[DLQReplay]) -> Self {
        let replay = replays
            .iter()
            .find(|replay| replay.metadata.uid.as_ref() == Some(&entry.uid));
        let recorded_reason = entry.end.as_ref().and_then(|end| end.reason.parse().ok());
        let applied_edit = if entry.declined.is_none() {
            entry.edit.as_ref()
        } else {
            None
        };

        Self {
            uid: entry.uid.clone(),
            namespace: entry.namespace.clone(),
            name: entry.name.clone(),
            queue,
            started: Some(entry.started_at.0),
            by: status::recorded_requester(entry).map(String::from),
            edited_by: entry.edit.as_ref().and_then(|edit| edit.by.clone()),
            approved_by: entry.approved_by.clone(),
            declined: entry.declined.clone(),
            reason: entry.reason.clone(),
            description: describe(
                Operation::new(entry.action, entry.reopened.is_some()),
                entry.selected.cast_signed(),
                &entry.targets,
                entry.edit.is_some(),
            ),
            outcome: outcome(entry, replay, Words::Screen),
            outcome_for_scripts: outcome(entry, replay, Words::Script),
            tone: Tone::for_reason(replay.map_or(recorded_reason, status::reason)),
            edit: applied_edit.map(edit::recorded),
            rules: entry
                .edit
                .as_ref()
                .map(|edit| edit.rules.clone())
                .unwrap_or_default(),
            has_object: replay.is_some(),
            totals: replay.map_or_else(|| RunTotals::of_entry(entry), RunTotals::of_replay),
        }
    }

    pub fn is_folded(&self) -> bool {
        self.totals.is_some_and(|totals| totals.runs > 1)
    }
}

/// Sorts newest first, and keeps the first row of each replay. Two queues on one topic and group
/// read the same history.
pub fn arrange<T>(items: &mut Vec<T>, row: fn(&T) -> &ActivityRow) {
    let mut seen = HashSet::new();
    items.retain(|item| seen.insert(row(item).uid.clone()));
    items.sort_by_key(|item| Reverse(row(item).started));
}

fn outcome(entry: &Activity, replay: Option<&DLQReplay>, words: Words) -> String {
    replay.map_or_else(
        || summary::brief_from_ledger(entry, words),
        |replay| summary::brief_in(replay, words),
    )
}

fn describe(operation: Operation, selected: i64, targets: &[String], has_edit: bool) -> String {
    let messages = counted(selected, "message");
    match operation {
        Operation::Dismiss => format!("Dismissal of {messages}"),
        Operation::Reopen => format!("Reopening of {messages}"),
        _ if has_edit => format!("Edited replay of {messages}{}", to_topics(targets)),
        _ => format!("Replay of {messages}{}", to_topics(targets)),
    }
}

/// Formats ` to orders`, or an empty string while the targets are unknown.
pub fn to_topics(topics: &[String]) -> String {
    match topics {
        [] => String::new(),
        [_] | [_, _] => format!(" to {}", topics.join(" and ")),
        many => format!(" to {} topics", many.len()),
    }
}

pub fn targets(replay: &DLQReplay) -> Vec<String> {
    status::preview(replay)
        .iter()
        .flat_map(|preview| &preview.targets)
        .map(|target| target.topic.clone())
        .collect()
}
