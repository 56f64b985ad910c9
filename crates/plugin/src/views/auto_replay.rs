//! A queue's automatic replay.

use super::text::{self, counted, duration, number, pluralize};
use super::{Tone, counts, open::OpenSummary, pace};
use crate::api::{QueueView, sanitize, status};
use crate::failure::sentence;
use jiff::Timestamp;
use redrive_api::dlq_query::NextAttempt;
use redrive_api::{
    AutoReplay, AutoReplayState as State, AutoReplayStatus, DLQReplay, Hold, LedgerGrowth,
    ProblemKind, addresses,
};

/// Keeps a command or a link short enough to use.
const MAX_RANGES: usize = 50;
const BLOCKED: &str = "The last run was blocked.";
pub const MAY_SEND_THE_REST: &str =
    "Automatic replay is still on, and may send the rest. To stop that too:";

pub struct AutoReplaySummary {
    pub is_on: bool,
    /// The state in a few words, without a count.
    pub value: String,
    pub note: String,
    pub tone: Tone,
    /// Sentences that count the messages that it will send, and those that it will not.
    pub counts: Vec<String>,
    /// Why it is blocked, as far as the queue's status says. See [`Self::explain_problem`].
    pub problem: Option<String>,
    /// The dead letter that most other messages wait behind.
    pub first_in_line: Option<String>,
    /// The replay that is running, paused or blocked.
    pub replay: Option<String>,
    /// The messages that have used up their attempts.
    pub parked: Option<ParkedMessages>,
    /// The messages that a preview problem holds, by problem.
    pub held: Vec<ParkedMessages>,
    /// Whether Kafka contradicts the spec. A correction may release the held messages.
    pub awaits_correction: bool,
}

pub struct ParkedMessages {
    pub explanation: String,
    /// The names and values of the filters that select them. They are flags and URL parameters
    /// alike.
    pub filters: Vec<(&'static str, String)>,
    /// Whether a script may have copied some back to the source.
    pub may_be_republished: bool,
}

impl AutoReplaySummary {
    /// `open` is the count on the same screen.
    pub fn new(queue: &QueueView, open: Option<&OpenSummary>, now: Timestamp) -> Self {
        let policy = queue.auto_replay_policy();
        let mut summary = Self {
            is_on: policy.is_some(),
            awaits_correction: queue.contradiction().is_some(),
            value: "off".into(),
            note: String::new(),
            tone: Tone::Plain,
            counts: Vec::new(),
            problem: None,
            first_in_line: None,
            replay: None,
            parked: None,
            held: Vec::new(),
        };
        let Some(policy) = policy else { return summary };
        let Some(status) = queue.auto_replay_status() else {
            return Self {
                value: "not started".into(),
                note: "the operator may be down".into(),
                ..summary
            };
        };
        AutoReplayBrief {
            value: summary.value,
            note: summary.note,
        } = brief(status, policy.max_attempts, now);
        let parts = open.and_then(|open| open.auto_replay.clone());
        let parts = parts.unwrap_or_else(|| counts::of_status(status));
        let (waiting, outside) = (parts.waiting, parts.outside_selection);
        let parked = parts.parked - parts.held.values().sum::<i64>();
        summary.counts.extend(
            status
                .pace
                .as_ref()
                .map(|current| pace::of_run(current, now)),
        );
        if waiting > 0 {
            summary
                .counts
                .push(format!("Waiting for an attempt: {}.", number(waiting)));
        }
        if let behind @ 1.. = status.behind_returned.min(waiting) {
            let text = "of those <waits|wait> until an earlier message with the same key \
                        succeeds, is parked or is dismissed.";
            summary
                .counts
                .push(format!("{} {}", number(behind), pluralize(behind, text)));
            summary.first_in_line = status
                .blocking_message
                .map(|first| format!("{}@{}", first.partition, first.offset));
        }
        if parts.unconfirmed > 0 {
            summary.counts.push(format!(
                "Unconfirmed, and waiting too: {}.",
                number(parts.unconfirmed)
            ));
        }
        if outside > 0 {
            summary.counts.push(format!(
                "Outside autoReplay.selection, and left for you to replay or dismiss: {}.",
                number(outside)
            ));
        }
        let growth = queue.backlog().and_then(|it| it.ledger_growth.as_deref());
        summary.counts.extend(growth.map(ledger_growth));
        if parked > 0 {
            summary.parked = Some(ParkedMessages {
                explanation: explain_parked(parked, policy.max_attempts),
                filters: parked_filters(policy, !queue.id().is_consumer_group()),
                may_be_republished: false,
            });
        }
        for hold in status.holds.iter().filter(|hold| !hold.offsets.is_empty()) {
            if let Some(messages @ 1..) = parts.held.get(&hold.problem) {
                summary.held.push(held(hold, *messages));
            }
        }
        Self {
            tone: tone(status),
            problem: blocked(status),
            replay: status.replay.clone(),
            ..summary
        }
    }

    /// Adds to the problem what blocked the `latest` run, which only that run's status has in words.
    pub fn explain_problem(&self, latest: Option<&DLQReplay>) -> Option<String> {
        let problem = self.problem.clone()?;
        let run = latest.filter(|run| run.metadata.name == self.replay && status::is_finished(run));
        Some(match run {
            Some(run) if problem == BLOCKED => {
                let mut problems = status::preview(run).into_iter().flat_map(|it| &it.problems);
                let blocking = problems.find(|problem| problem.blocking);
                let cause = blocking.map_or(status::cause(run), |problem| problem.cause());
                format!("The last run was blocked: {}.", sanitize(cause))
            }
            _ => problem,
        })
    }
}

fn ledger_growth(growth: &LedgerGrowth) -> String {
    let cause = if growth.compacted {
        "is compacted"
    } else {
        "has unlimited retention"
    };
    format!(
        "The ledger grows by about {} KiB a day without limit, because {} {cause}.",
        number((growth.bytes_per_day / 1024).max(1)),
        sanitize(&growth.topic)
    )
}

/// Explains why a replay has fewer messages than the preview that the user has confirmed.
pub fn overtaken(previewed: i64, left: i64) -> String {
    let taken = previewed - left;
    let text = format!(
        "{} of the {} previewed messages <was|were> handled in the meantime, probably by automatic \
         replay. This goes on with the other {}.",
        number(taken),
        number(previewed),
        number(left)
    );
    pluralize(taken, &text)
}

/// Says what automatic replay will do with an open message.
pub fn next_attempt(next: &NextAttempt, now: Timestamp) -> String {
    match next {
        NextAttempt::Scheduled {
            attempt,
            max_attempts,
            not_before,
            state,
        } => {
            let left = not_before.0.duration_since(now);
            let when = match state {
                State::Blocked | State::QueueNotReady => "is blocked".into(),
                State::Paused => "is paused".into(),
                State::Suspended => "is suspended".into(),
                State::StillFailing | State::BackingOff => {
                    "waits for the consumer to recover".into()
                }
                _ if left.as_secs() > 0 => format!("is due in {}", duration(left)),
                State::WaitingForReplay => "waits for a user's replay".into(),
                State::WaitingForConsumer => "waits for the consumer".into(),
                _ => "is due now".into(),
            };
            format!("retry {attempt} of {max_attempts} {when}")
        }
        NextAttempt::Behind(first) => format!(
            "waits for {}@{}, an earlier message with its key",
            first.partition, first.offset
        ),
        NextAttempt::Never => "waits for you, and gets no automatic retry".into(),
        NextAttempt::Other => "its next retry is unknown".into(),
    }
}

pub fn is_probing(status: &AutoReplayStatus) -> bool {
    matches!(status.state, State::StillFailing | State::BackingOff)
}

/// Whether the selection leaves out every open message, as a mistyped one does.
pub fn selects_nothing(status: &AutoReplayStatus) -> bool {
    status.state == State::Idle && status.outside_selection > 0 && status.parked == 0
}

/// Whether the operator is working on all `open` messages, so that no user needs to.
pub fn is_recovering(status: &AutoReplayStatus, open: i64) -> bool {
    let is_held = status.is_blocked()
        || status.state.is_stopped()
        || status.state == State::WaitingForConsumer;
    !is_held && status.waiting >= open
}

fn tone(status: &AutoReplayStatus) -> Tone {
    match status.state {
        _ if status.is_blocked() => Tone::Attention,
        State::Idle if status.parked > 0 => Tone::Attention,
        State::WaitingForConsumer => Tone::Attention,
        State::Running | State::Scheduled | State::StillFailing | State::BackingOff => {
            Tone::Running
        }
        _ => Tone::Plain,
    }
}

/// The state of automatic replay in a word or two, and a note that explains it.
struct AutoReplayBrief {
    value: String,
    note: String,
}

fn brief(status: &AutoReplayStatus, attempts: u32, now: Timestamp) -> AutoReplayBrief {
    let replay = sanitize(status.replay.as_deref().unwrap_or_default());
    let (value, note) = match status.state {
        State::Scheduled | State::StillFailing | State::BackingOff => {
            return next_run(status, attempts, now);
        }
        State::Idle if selects_nothing(status) => ("on", "it selects no open message".into()),
        State::Idle => ("on", "nothing is waiting".into()),
        State::Running if status.is_blocked() => ("blocked", "trying again".into()),
        State::Running
            if status
                .pace
                .as_ref()
                .is_some_and(|pace| pace.other_queue.is_some()) =>
        {
            ("waiting", replay)
        }
        State::Running => ("running", replay),
        State::WaitingForReplay => ("waiting", format!("{replay} goes first")),
        State::WaitingForConsumer => (
            "waiting",
            "the consumer has not processed the last messages".into(),
        ),
        State::Counting => ("waiting", "counting the messages".into()),
        State::QueueNotReady => ("waiting", "the queue is not ready for replays".into()),
        State::Blocked => ("blocked", String::new()),
        State::NoConsumer => ("blocked", "the group has no consumer".into()),
        State::ReplayPaused => ("blocked", format!("{replay} is paused")),
        State::Paused => ("paused", String::new()),
        State::Suspended => ("suspended", String::new()),
        State::Unknown => ("on", sanitize(&status.message)),
    };
    AutoReplayBrief {
        value: value.into(),
        note,
    }
}

fn next_run(status: &AutoReplayStatus, attempts: u32, now: Timestamp) -> AutoReplayBrief {
    let value = match &status.next_run_time {
        Some(time) if time.0.duration_since(now).as_secs() > 0 => {
            format!("next run in {}", duration(time.0.duration_since(now)))
        }
        None if status.state == State::StillFailing => {
            return AutoReplayBrief {
                value: "waiting".into(),
                note: "most traffic fails, and last attempts are kept for the recovery".into(),
            };
        }
        None if status.next_attempt.is_none() => {
            return AutoReplayBrief {
                value: "waiting".into(),
                note: "measuring the group's traffic before last attempts".into(),
            };
        }
        _ => "next run is due".into(),
    };
    let note = match status.state {
        State::StillFailing => "only a probe, while most traffic fails".into(),
        State::BackingOff => "only a probe, because the last messages failed again".into(),
        _ => format!("attempt {} of {attempts}", status.next_attempt.unwrap_or(1)),
    };
    AutoReplayBrief { value, note }
}

fn blocked(status: &AutoReplayStatus) -> Option<String> {
    if !status.is_blocked() {
        return None;
    }
    let replay = status.replay.as_deref().unwrap_or_default();
    let text = match (status.state, &status.blocked_by) {
        (State::NoConsumer, _) => {
            "The group has no consumer. Start one, and the replay follows.".into()
        }
        (State::ReplayPaused, _) => {
            format!("The replay {replay} is paused, and no other can start. Resume or cancel it.")
        }
        (State::Blocked, _) if status.replay.is_none() => sentence(&status.message),
        (_, Some(cause)) if *cause == ProblemKind::OtherReaders.name() => {
            "Other groups would receive the messages again. The blocked replay names them, and \
             shows how a replay topic avoids that. If duplicates are safe, add them to the queue's \
             autoReplay.allowOtherReaders."
                .into()
        }
        _ => BLOCKED.into(),
    };
    Some(sanitize(&text))
}

fn explain_parked(count: i64, attempts: u32) -> String {
    let (messages, attempts) = (counted(count, "message"), counted(attempts, "attempt"));
    let text = format!("{messages} <is|are> parked after {attempts}.");
    pluralize(count, &text)
}

fn held(hold: &Hold, messages: i64) -> ParkedMessages {
    let kind = ProblemKind::named(&hold.problem);
    let cause = match kind.and_then(ProblemKind::held_because) {
        Some(cause) => cause,
        // Only the attempt to send shows this cause, so it is no preview problem.
        None if hold.problem == "RejectedByBroker" => {
            "the broker did not accept <it|them>. Replay <it|one> by hand to see why"
        }
        None => "a preview of <its|their> replay shows why",
    };
    let text = format!("{} <is|are> parked: {cause}.", counted(messages, "message"));
    let mut explanation = sanitize(&pluralize(messages, &text));
    let mut addresses = sanitize(&addresses(&hold.offsets));
    if let Some((end, _)) = addresses.match_indices(',').nth(MAX_RANGES - 1) {
        addresses.truncate(end);
        explanation += " These are the first ones, and the next appear once they are closed.";
    }
    ParkedMessages {
        explanation,
        filters: vec![("message", addresses)],
        may_be_republished: kind == Some(ProblemKind::PredatesQueue),
    }
}

/// Returns the filters that select the parked messages. Only a share group's dead letters differ in
/// their cause.
fn parked_filters(policy: &AutoReplay, has_causes: bool) -> Vec<(&'static str, String)> {
    let selection = policy.parked();
    let mut filters = Vec::new();
    filters.extend(
        selection
            .min_attempts
            .map(|count| ("min-attempts", count.to_string())),
    );
    if has_causes {
        filters.extend(
            selection
                .causes
                .iter()
                .map(|value| ("cause", text::cause(*value).to_owned())),
        );
    }
    filters.extend(
        selection
            .source_topics
            .into_iter()
            .map(|topic| ("source-topic", topic)),
    );
    filters.extend(
        selection
            .source_partitions
            .iter()
            .map(|number| ("source-partition", number.to_string())),
    );
    filters.extend(
        selection
            .error_contains
            .map(|text| ("error-contains", text)),
    );
    filters.extend(
        selection
            .min_deliveries
            .map(|count| ("min-deliveries", count.to_string())),
    );
    filters
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Filters;
    use clap::{Args, Command, FromArgMatches};
    use serde_json::{Value, json};

    fn words(mut status: Value) -> (String, bool) {
        for (field, default) in [
            ("message", json!("")),
            ("waiting", json!(1)),
            ("parked", json!(0)),
        ] {
            status
                .as_object_mut()
                .expect("an object")
                .entry(field)
                .or_insert(default);
        }
        status["outsideSelection"] = json!(0);
        status["stoppedRuns"] = json!(0);
        let status = serde_json::from_value(status).expect("a status");
        let AutoReplayBrief { value, note } = brief(&status, 5, Timestamp::UNIX_EPOCH);
        (format!("{value}: {note}"), blocked(&status).is_some())
    }

    #[test]
    fn parked_filters_reproduce_the_selection() {
        let selection = json!({
            "causes": ["Rejected", "DeliveryLimit", "Other"], "sourceTopics": ["a", "b"], "sourcePartitions": [1],
            "errorContains": "-x, y", "minDeliveries": 2,
        });
        for policy in [json!({}), json!({"maxAttempts": 2, "selection": selection})] {
            let policy: AutoReplay = serde_json::from_value(policy).expect("a policy");
            let filters = parked_filters(&policy, true);
            let flags = filters
                .iter()
                .map(|(name, value)| format!("--{name}={value}"));
            let matches = Filters::augment_args(Command::new("").no_binary_name(true))
                .get_matches_from(flags);
            let parsed = Filters::from_arg_matches(&matches)
                .expect("valid flags")
                .selection(jiff::Timestamp::UNIX_EPOCH);
            assert_eq!(parsed.expect("a selection"), Some(policy.parked()));
        }
    }

    #[test]
    fn states_are_worded() {
        let backing_off =
            json!({"state": "BackingOff", "nextRunTime": "1970-01-01T00:00:40Z", "nextAttempt": 2});
        for (status, expected, is_blocked) in [
            (
                backing_off,
                "next run in 40 s: only a probe, because the last messages failed again",
                false,
            ),
            (
                json!({"state": "Idle", "parked": 19}),
                "on: nothing is waiting",
                false,
            ),
            (
                json!({"state": "NoConsumer"}),
                "blocked: the group has no consumer",
                true,
            ),
            (
                json!({"state": "Running", "blockedBy": "NoSettlingGroup", "replay": "a"}),
                "blocked: trying again",
                true,
            ),
            (
                json!({"state": "FromTheFuture", "message": "something new"}),
                "on: something new",
                false,
            ),
        ] {
            assert_eq!(words(status), (expected.to_owned(), is_blocked));
        }
    }
}
