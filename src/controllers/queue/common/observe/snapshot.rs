//! The observed state that both kinds of queue have. This module does no I/O.

use crate::api::{LogEnd, OpenRange};
use crate::kafka::admin::{Configs, TopicLookup};
use crate::kafka::{Span, TopicId};
use redrive_core::backlog::{
    Attempts, Deadline, Deletions, OpenMessages, OtherOwners, open_offsets, open_ranges,
};
use redrive_core::past::traffic::{RecentFailures, Traffic};
use redrive_core::queue::replayable::Prerequisites;
use std::collections::{BTreeMap, BTreeSet};

/// The operations that a replay needs and that ACLs deny, by topic.
pub type Denials = BTreeMap<String, Vec<&'static str>>;

/// A view of one controller's observation of Kafka.
#[derive(Clone, Copy, Debug)]
pub struct QueueState<'a> {
    pub cluster_id: &'a str,
    /// The ledger topic's ID, if the topic exists.
    pub ledger: Option<TopicId>,
    /// The ledger topic's name, if ACLs hide whether it exists.
    pub hidden_ledger: Option<&'a str>,
    pub topic_name: &'a str,
    pub topic: &'a TopicLookup,
    /// `None` if they cannot be read.
    pub topic_configs: Option<&'a Configs>,
    pub sources: &'a BTreeSet<String>,
    pub source_configs: &'a BTreeMap<String, Configs>,
    pub source_ids: &'a BTreeMap<String, TopicId>,
    pub source_denials: &'a Denials,
    /// `None` if they could not be checked.
    pub prerequisites: Option<&'a Prerequisites>,
    /// `None` if the offsets of any partition are unavailable.
    pub backlog: Option<&'a BacklogStats>,
}

impl QueueState<'_> {
    pub fn summary(&self) -> Option<&OpenSummary> {
        match &self.backlog?.open {
            OpenCount::Counted { summary, .. } => Some(summary),
            OpenCount::Unknown
            | OpenCount::LedgerUnreadable(_)
            | OpenCount::EntriesLost(_)
            | OpenCount::Counting
            | OpenCount::Failing(_) => None,
        }
    }
}

/// The ownership of a dead-letter topic according to the ledger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ownership {
    /// The ledger is unreadable or a write to it failed recently, so only the status shows
    /// ownership.
    #[default]
    Unknown,
    NotRecorded,
    Created,
    Adopted,
}

/// The size and age of the dead-letter topic's backlog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BacklogStats {
    pub messages: i64,
    /// The offset range of each partition, from log start to log end.
    pub spans: Vec<Span>,
    /// The end of each partition, in the order of their numbers.
    pub ends: Vec<LogEnd>,
    /// The first offset that each truncated partition has lost since the status was written. `None`
    /// if that was not checked.
    pub truncated: Option<BTreeMap<i32, i64>>,
    pub open: OpenCount,
    /// The time of the oldest dead letter, in milliseconds since the epoch.
    pub oldest: Option<i64>,
    /// The time of the newest dead letter, in milliseconds since the epoch.
    pub newest: Option<i64>,
    /// The number of dead letters written in the last hour.
    pub last_hour: Option<i64>,
    /// What the packs of automatic runs add to the ledger each day, if there are any.
    pub pack_bytes_per_day: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every value is the large variant"
)]
pub enum OpenCount {
    /// The ledger is unreadable, or the topic is not a dead-letter topic.
    #[default]
    Unknown,
    /// An entry about this queue cannot be read. The text has the cause and the remedy.
    LedgerUnreadable(String),
    /// The ledger has lost entries. This annotation value accepts that.
    EntriesLost(String),
    /// This process has not finished a count yet.
    Counting,
    /// Several counts in a row have failed. The text has the last cause.
    Failing(String),
    Counted {
        summary: OpenSummary,
        is_provisional: bool,
    },
}

/// [`OpenMessages`] without its sets of messages, which are too large to keep for every queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenSummary {
    pub count: u64,
    pub pending: u64,
    pub unconfirmed: u64,
    pub lost: u64,
    pub unsettled: u64,
    pub held_back: u64,
    pub is_held_back_for_long: bool,
    /// A plan sees only those that have no queue on the topic.
    pub other_owners: OtherOwners,
    pub deletions: Deletions,
    pub ranges: Vec<OpenRange>,
    pub offsets: Vec<crate::api::PartitionRanges>,
    pub oldest_failure: Option<i64>,
    /// Set once it has been measured, if the queue has automatic replay.
    pub traffic: Option<Traffic>,
    pub failures: RecentFailures,
    pub attempts: Attempts,
    pub deadline: Option<Deadline>,
    pub size_limited_topic: Option<String>,
    pub needed_sources: BTreeSet<String>,
    pub first_unreadable: Option<String>,
}

impl OpenSummary {
    pub fn new(open: &OpenMessages, deletions: Deletions) -> Self {
        Self {
            count: open.count,
            pending: open.pending,
            unconfirmed: open.unconfirmed,
            lost: open.lost,
            unsettled: open.unsettled,
            held_back: open.held_back,
            is_held_back_for_long: open.is_held_back_for_long,
            other_owners: open.other_owners.clone(),
            deletions,
            ranges: open_ranges(open),
            offsets: open_offsets(open),
            oldest_failure: open.oldest_failure,
            traffic: None,
            failures: RecentFailures::default(),
            attempts: open.attempts.clone(),
            deadline: open.deadline.clone(),
            size_limited_topic: open.size_limited_topic.clone(),
            needed_sources: open.needed_sources.clone(),
            first_unreadable: open.first_unreadable.clone(),
        }
    }
}
