//! A queue's open messages and their deadline, from the most recent source available. No I/O.

use jiff::Timestamp;
use redrive_api::Backlog;
use redrive_api::dlq_query::{GroupsAnswer, OpenCount};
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
}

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

impl OpenSummary {
    /// Prefers the live count. Returns `None` if neither source has a count.
    pub(super) fn new(live: Option<&OpenCount>, backlog: Option<&Backlog>, is_stale: bool) -> Option<Self> {
        match live {
            Some(live) => Some(Self::from_live(live)),
            None => Self::from_status(backlog?, is_stale),
        }
    }

    /// Makes the summary agree with a complete, unfiltered table of causes on the same screen. Messages can arrive
    /// between two counts, and the operator reports no live count while it catches up.
    pub fn agreeing_with(summary: Option<Self>, table: &GroupsAnswer) -> Self {
        let mut open = summary.unwrap_or_else(|| Self::from_live(&OpenCount::default()));
        open.unconfirmed = table.uncertain.as_ref().map_or(0, |uncertain| uncertain.count.cast_signed());
        open.messages = table.messages.cast_signed() + open.unconfirmed;
        if open.messages == 0 {
            return Self::from_live(&OpenCount::default());
        }
        open.lost = open.lost.min(open.messages);
        open.oldest_time = open.oldest_time.into_iter().chain(table.groups.iter().map(|group| group.first.0)).min();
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
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(live: Option<u64>, backlog: &Backlog, is_stale: bool) -> Option<(i64, Freshness)> {
        let live = live.map(|messages| OpenCount { messages, ..OpenCount::default() });
        OpenSummary::new(live.as_ref(), Some(backlog), is_stale).map(|open| (open.messages, open.freshness))
    }

    #[test]
    fn live_count_wins_over_the_status() {
        let backlog = Backlog { not_replayed: Some(15), provisional: true, ..Backlog::default() };
        assert_eq!(count(Some(0), &backlog, true), Some((0, Freshness::Live)));
        assert_eq!(count(Some(31), &Backlog::default(), false), Some((31, Freshness::Live)));
    }

    #[test]
    fn summary_never_contradicts_the_table() {
        for (in_status, in_table) in [(Some(0), 31), (Some(15), 0), (None, 4)] {
            let backlog = Backlog { not_replayed: in_status, lost: in_status, ..Backlog::default() };
            let table = GroupsAnswer { messages: in_table, ..GroupsAnswer::default() };
            let open = OpenSummary::agreeing_with(OpenSummary::new(None, Some(&backlog), false), &table);
            assert_eq!((open.messages, open.lost), (in_table.cast_signed(), 0));
        }
    }

    #[test]
    fn status_says_how_fresh_it_is() {
        let backlog = Backlog { not_replayed: Some(15), ..Backlog::default() };
        assert_eq!(count(None, &backlog, false), Some((15, Freshness::Status)));
        assert_eq!(count(None, &backlog, true), Some((15, Freshness::Stale)));
        assert_eq!(count(None, &Backlog { provisional: true, ..backlog }, false), Some((15, Freshness::Provisional)));
        assert_eq!(count(None, &Backlog::default(), false), None);
    }
}
