//! A queue's open messages and their deadline, from the most recent source available.

use super::counts;
use super::text::{capitalize, counted, duration, number, pluralize};
use crate::api::QueueView;
use jiff::Timestamp;
use redrive_api::dlq_query::{AutoReplayCounts, GroupsAnswer, OpenCount};
use redrive_api::{Backlog, Gap, Leftovers, Recording};
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OpenSummary {
    /// Includes the unconfirmed and the lost messages.
    pub messages: i64,
    pub unconfirmed: i64,
    pub lost: i64,
    /// When the oldest open message first failed.
    pub oldest_time: Option<Timestamp>,
    /// The earliest time at which an open message can no longer be replayed.
    pub expiry_time: Option<Timestamp>,
    /// The topic whose retention sets `expiry_time`.
    pub expiry_topic: Option<String>,
    /// A topic whose `retention.bytes` may delete an open message sooner.
    pub size_limited_topic: Option<String>,
    pub freshness: Freshness,
    /// Whether Kafka contradicts the queue's spec, so that the count may miss failures.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_contradicted: bool,
    #[serde(flatten)]
    pub uncounted: Uncounted,
    /// Divides these messages, and not those of another time.
    #[serde(skip)]
    pub auto_replay: Option<AutoReplayCounts>,
}

/// What is not open, and yet not known to be handled. The fields are as in the status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Uncounted {
    pub unsettled: i64,
    pub held_back: i64,
    pub unowned: i64,
    pub expired: i64,
    /// The open messages that were lost in a gap. Others may have failed unseen.
    pub missing: i64,
    #[serde(skip)]
    pub has_gaps: bool,
}

impl Uncounted {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn sentence(&self) -> Option<String> {
        let counts = [
            (self.unsettled, "message", "sent, with no result yet"),
            (self.expired, "message", "that expired unhandled"),
            (self.missing, "message", "that Kafka lost"),
            (self.held_back, "record", "held back by an open transaction"),
            (self.unowned, "dead letter", "that no queue owns"),
        ];
        let mut parts = Vec::new();
        for (count, noun, state) in counts {
            if count > 0 {
                parts.push(format!("{} {state}", counted(count, noun)));
            }
        }
        if self.has_gaps && self.missing == 0 {
            parts.push("any failures whose dead letters Kafka lost".into());
        }
        (!parts.is_empty()).then(|| format!("Not counted as open: {}.", parts.join(", ")))
    }
}

const CONTRADICTED: &str = "The count may be wrong until the queue's spec is corrected.";

pub const STATES_UNKNOWN: &str = "Replay states are unknown, because the ledger is lost, may not \
                                  be read, or has an open transaction. Messages that were already \
                                  replayed or dismissed may appear as open.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Freshness {
    /// The operator counted the messages for this screen.
    Live,
    /// The numbers come from the queue's status, which can lag by one resync.
    Status,
    /// The operator is still counting, as after a restart.
    Provisional,
    /// The queue is not ready or the operator is down, so the status may not be updated.
    Stale,
}

/// A part of the open count that needs a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum OpenPart {
    Unconfirmed,
    Lost,
    Parked,
}

impl QueueView {
    pub fn contradiction_text(&self) -> Option<String> {
        let message = crate::api::sanitize(&self.contradiction()?.message.replace('\n', ". "));
        Some(format!("The queue's spec is wrong: {message}."))
    }

    /// Returns the open messages and their deadline, from a query's `live` count if there is one,
    /// or else from the status.
    pub fn open(&self, live: Option<&OpenCount>, is_operator_down: bool) -> Option<OpenSummary> {
        let is_stale = is_operator_down || self.not_ready_message().is_some();
        let mut open = OpenSummary::new(live, self.backlog(), is_stale)?;
        open.is_contradicted = self.contradiction().is_some();
        open.uncounted.has_gaps = !self.gaps().is_empty();
        open.uncounted.missing = self.recording().map_or(0, Recording::missing_messages);
        if open.auto_replay.is_none()
            && let Some(status) = self.auto_replay_status()
        {
            let mut parts = counts::of_status(status);
            let counted = self.open_count().unwrap_or(open.messages);
            counts::adjust(&mut parts, open.messages - counted);
            open.auto_replay = Some(parts);
        }
        Some(open)
    }
}

impl OpenSummary {
    /// Returns the count to show above a table of causes. `is_whole_queue` means that the table is
    /// complete and unfiltered.
    pub fn above_table(
        queue: &QueueView,
        table: &GroupsAnswer,
        is_whole_queue: bool,
    ) -> Option<Self> {
        if table.states_unknown {
            return None;
        }
        let open = queue.open(table.open.as_ref(), false);
        // A final status has no count only if the ledger was lost, and the table then includes
        // closed messages.
        let is_unknown =
            open.is_none() && queue.backlog().is_some_and(|backlog| !backlog.provisional);
        // While the operator is still counting, its answer does not report the unconfirmed
        // messages.
        let knows_unconfirmed = table.open.is_some()
            || table.uncertain.is_some()
            || open.as_ref().is_none_or(|open| open.unconfirmed == 0);
        if !is_whole_queue || is_unknown || !knows_unconfirmed {
            return open;
        }
        Some(Self::agreeing_with(open, table))
    }

    pub fn parked(&self) -> i64 {
        self.auto_replay.as_ref().map_or(0, |parts| parts.parked)
    }

    /// Returns each part that is not empty with its label, such as `3 lost`.
    pub fn parts(&self) -> Vec<(OpenPart, String)> {
        let counts = [
            (OpenPart::Unconfirmed, self.unconfirmed),
            (OpenPart::Lost, self.lost),
            (OpenPart::Parked, self.parked()),
        ];
        counts
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .map(|(part, count)| (part, format!("{} {part}", number(count))))
            .collect()
    }

    /// Prefers the live count. Returns `None` if neither source has a count.
    fn new(live: Option<&OpenCount>, backlog: Option<&Backlog>, is_stale: bool) -> Option<Self> {
        match live {
            Some(live) => {
                let mut open = Self::from_live(live);
                // A query does not know the other queues.
                open.uncounted.unowned = backlog.and_then(|backlog| backlog.unowned).unwrap_or(0);
                Some(open)
            }
            None => Self::from_status(backlog?, is_stale),
        }
    }

    /// Makes the summary agree with a complete, unfiltered table of causes on the same screen.
    /// The table leaves out the messages that are being sent at that instant, and the operator
    /// reports no live count while it catches up.
    fn agreeing_with(summary: Option<Self>, table: &GroupsAnswer) -> Self {
        let mut open = summary.unwrap_or_else(|| Self::from_live(&OpenCount::default()));
        open.unconfirmed = table
            .uncertain
            .as_ref()
            .map_or(0, |uncertain| uncertain.count.cast_signed());
        let messages = table.messages.cast_signed() + open.unconfirmed;
        if let Some(parts) = &mut open.auto_replay {
            counts::adjust(parts, messages - open.messages);
        }
        open.messages = messages;
        if open.messages == 0 {
            return Self {
                uncounted: open.uncounted,
                auto_replay: open.auto_replay.and(Some(AutoReplayCounts::default())),
                is_contradicted: open.is_contradicted,
                ..Self::from_live(&OpenCount::default())
            };
        }
        open.lost = open.lost.min(open.messages);
        open.oldest_time = open
            .oldest_time
            .into_iter()
            .chain(table.groups.iter().map(|group| group.first.0))
            .min();
        if open.freshness != Freshness::Provisional {
            open.freshness = Freshness::Live;
        }
        open
    }

    fn from_live(live: &OpenCount) -> Self {
        Self {
            messages: live.messages.cast_signed(),
            unconfirmed: live.unconfirmed.cast_signed(),
            lost: live.lost.cast_signed(),
            oldest_time: live.oldest_open_time.as_ref().map(|time| time.0),
            expiry_time: live.expiry_time.as_ref().map(|time| time.0),
            expiry_topic: live.expiry_topic.clone(),
            size_limited_topic: live.size_limited_topic.clone(),
            freshness: Freshness::Live,
            is_contradicted: false,
            auto_replay: live.auto_replay.clone(),
            uncounted: Uncounted {
                unsettled: live.unsettled.cast_signed(),
                held_back: live.held_back.cast_signed(),
                expired: live.expired.cast_signed(),
                ..Uncounted::default()
            },
        }
    }

    fn from_status(backlog: &Backlog, is_stale: bool) -> Option<Self> {
        let freshness = if is_stale {
            Freshness::Stale
        } else if backlog.provisional {
            Freshness::Provisional
        } else {
            Freshness::Status
        };
        Some(Self {
            messages: backlog.not_replayed?,
            unconfirmed: backlog.unconfirmed.unwrap_or(0),
            lost: backlog.lost.unwrap_or(0),
            oldest_time: backlog.oldest_open_time.as_ref().map(|time| time.0),
            expiry_time: backlog.expiry_time.as_ref().map(|time| time.0),
            expiry_topic: backlog.expiry_topic.clone(),
            size_limited_topic: backlog.size_limited_topic.clone(),
            freshness,
            is_contradicted: false,
            auto_replay: None,
            uncounted: Uncounted {
                unsettled: backlog.unsettled.unwrap_or(0),
                held_back: backlog.held_back.unwrap_or(0),
                unowned: backlog.unowned.unwrap_or(0),
                expired: backlog.expired.unwrap_or(0),
                ..Uncounted::default()
            },
        })
    }
}

/// Counts all open messages of the queue.
pub fn total(open: &OpenSummary, queue: &str) -> String {
    let count = match (open.messages, open.freshness) {
        (0, _) if open.is_contradicted => format!("{queue} counts no open message."),
        (0, Freshness::Live) if open.uncounted.is_empty() => format!("Nothing is open in {queue}."),
        (0, _) if open.uncounted.is_empty() => {
            format!("Nothing was open in {queue} when it was last counted.")
        }
        (count, _) => format!("{} open in {queue}.", number(count)),
    };
    caveat(open).map_or(count.clone(), |note| format!("{count} {note}"))
}

/// Says whether the count may be out of date, and what it leaves out.
pub fn caveat(open: &OpenSummary) -> Option<String> {
    let mut notes = Vec::from_iter(freshness_note(open.freshness).map(str::to_owned));
    notes.extend(open.uncounted.sentence());
    if open.is_contradicted {
        notes.push(CONTRADICTED.into());
    }
    (!notes.is_empty()).then(|| notes.join(" "))
}

/// Says when retention makes the first open message impossible to replay, and which topic's
/// retention that is.
pub fn deadline(open: &OpenSummary, now: Timestamp) -> Option<String> {
    let by_time = open.expiry_time.map(|time| {
        let when = if time > now {
            format!("in {}", duration(time.duration_since(now)))
        } else {
            "at any moment".into()
        };
        let topic = open
            .expiry_topic
            .as_ref()
            .map(|topic| format!(" from {topic}"))
            .unwrap_or_default();
        format!("Kafka may delete the first one{topic} {when}")
    });
    match (by_time, &open.size_limited_topic) {
        (Some(by_time), Some(topic)) => Some(format!(
            "{by_time}, or sooner if {topic} reaches its retention.bytes."
        )),
        (Some(by_time), None) => Some(format!("{by_time}.")),
        (None, Some(topic)) => Some(format!(
            "Kafka may delete them when {topic} reaches its retention.bytes."
        )),
        (None, None) => None,
    }
}

pub fn freshness_note(freshness: Freshness) -> Option<&'static str> {
    match freshness {
        Freshness::Live | Freshness::Status => None,
        Freshness::Provisional => {
            Some("This number is provisional: the operator is still counting.")
        }
        Freshness::Stale => Some("This is the last known number, and it may be stale."),
    }
}

pub fn lost(count: i64) -> String {
    let state = pluralize(
        count,
        "<is|are> lost: <its original is|their originals are> gone",
    );
    format!(
        "{} {state}, and no payload is embedded.",
        counted(count, "message")
    )
}

pub fn gap(gap: &Gap) -> String {
    format!("{}.", capitalize(&gap.to_string()))
}

/// Limits what a replay has left to what the queue has open, which only a live count proves.
pub fn still_open(left: Leftovers, open: Option<&OpenSummary>) -> Leftovers {
    let Some(open) = open.filter(|open| open.freshness == Freshness::Live) else {
        return left;
    };
    let pending = open.messages - open.unconfirmed;
    let returned = left.returned.min(pending);
    Leftovers {
        returned,
        unsent: left.unsent.min(pending - returned),
        returned_as_new: left.returned_as_new.min(pending),
        unconfirmed: left.unconfirmed.min(open.unconfirmed),
    }
}

/// Counts the open messages outside a preview or a replay.
pub fn others(count: i64) -> String {
    match count {
        0 => "No other messages are open.".into(),
        _ => format!(
            "{} {} still open.",
            counted(count, "other message"),
            pluralize(count, "<is|are>")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(live: Option<u64>, backlog: &Backlog, is_stale: bool) -> Option<(i64, Freshness)> {
        let live = live.map(|messages| OpenCount {
            messages,
            ..OpenCount::default()
        });
        OpenSummary::new(live.as_ref(), Some(backlog), is_stale)
            .map(|open| (open.messages, open.freshness))
    }

    #[test]
    fn live_count_wins_over_the_status() {
        let backlog = Backlog {
            not_replayed: Some(15),
            provisional: true,
            ..Backlog::default()
        };
        assert_eq!(count(Some(0), &backlog, true), Some((0, Freshness::Live)));
        assert_eq!(
            count(Some(31), &Backlog::default(), false),
            Some((31, Freshness::Live))
        );
    }

    #[test]
    fn summary_never_contradicts_the_table() {
        for (in_status, in_table) in [(Some(0), 31), (Some(15), 0), (None, 4)] {
            let backlog = Backlog {
                not_replayed: in_status,
                lost: in_status,
                ..Backlog::default()
            };
            let table = GroupsAnswer {
                messages: in_table,
                ..GroupsAnswer::default()
            };
            let open =
                OpenSummary::agreeing_with(OpenSummary::new(None, Some(&backlog), false), &table);
            assert_eq!((open.messages, open.lost), (in_table.cast_signed(), 0));
        }
    }

    #[test]
    fn status_says_how_fresh_it_is() {
        let backlog = Backlog {
            not_replayed: Some(15),
            ..Backlog::default()
        };
        assert_eq!(count(None, &backlog, false), Some((15, Freshness::Status)));
        assert_eq!(count(None, &backlog, true), Some((15, Freshness::Stale)));
        assert_eq!(
            count(
                None,
                &Backlog {
                    provisional: true,
                    ..backlog
                },
                false
            ),
            Some((15, Freshness::Provisional))
        );
        assert_eq!(count(None, &Backlog::default(), false), None);
    }

    #[test]
    fn deadline_names_the_topics_that_set_it() {
        let now = Timestamp::UNIX_EPOCH;
        let mut open = OpenSummary {
            messages: 3,
            is_contradicted: false,
            unconfirmed: 0,
            lost: 0,
            oldest_time: None,
            expiry_time: Timestamp::from_second(3000).ok(),
            expiry_topic: Some("orders".into()),
            size_limited_topic: None,
            freshness: Freshness::Live,
            uncounted: Uncounted::default(),
            auto_replay: None,
        };
        assert_eq!(
            deadline(&open, now).as_deref(),
            Some("Kafka may delete the first one from orders in 50 min.")
        );
        open.size_limited_topic = Some("dlq.orders".into());
        assert!(
            deadline(&open, now).is_some_and(|text| text.contains("sooner if dlq.orders reaches"))
        );
        open.expiry_time = None;
        assert!(deadline(&open, now).is_some_and(|text| text.contains("when dlq.orders reaches")));
    }
}
