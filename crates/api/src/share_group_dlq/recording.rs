//! How complete a queue's record of failures is.

use super::schema;
use crate::Time;
use crate::text::counted;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Since when failures have been recorded in the topic, and the gaps in that record.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Recording {
    /// Every failure from this time on has had a dead letter in the current topic, except in the
    /// gaps. Retention may have deleted it since. Omitted until the topic takes dead letters.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub since: Option<Time>,

    /// The periods whose dead letters were lost or may have been. Each stays for seven days after
    /// its end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), extend("x-kubernetes-list-type" = "atomic"))]
    pub gaps: Vec<Gap>,

    /// The ID that the topic last had. Redrive uses this to notice its deletion.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub topic_id: Option<String>,

    /// Where up to 1,000 of its partitions ended. Redrive uses this to notice a truncation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 1000), extend("x-kubernetes-list-type" = "atomic"))]
    pub ends: Vec<LogEnd>,
}

impl Recording {
    /// Counts the open messages that are known to have been lost in the gaps.
    pub fn missing_messages(&self) -> i64 {
        self.gaps.iter().filter_map(|gap| gap.messages).sum()
    }
}

/// A period whose dead letters were lost or may have been.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
pub struct Gap {
    /// What happened to the dead-letter topic.
    pub cause: GapCause,

    /// The earliest time at which a message that is missing can have failed.
    #[schemars(with = "schema::DateTime")]
    pub from: Time,

    /// The latest such time. Omitted while the cause lasts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<schema::DateTime>")]
    pub until: Option<Time>,

    /// The open messages that were lost. More may have failed since the last count. Omitted if none
    /// is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub messages: Option<i64>,
}

/// What happened to the dead-letter topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapCause {
    /// The topic was deleted.
    TopicDeleted,
    /// A partition lost its newest records, as in an unclean leader election.
    Truncated,
    /// A partition had no leader.
    NoLeader,
    /// A config, an ACL or too few in-sync replicas kept the brokers from writing to the topic.
    WritesRefused,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match self.cause {
            GapCause::TopicDeleted => "the dead-letter topic was deleted",
            GapCause::Truncated => "a partition of the dead-letter topic was truncated",
            GapCause::NoLeader => "a partition of the dead-letter topic had no leader",
            GapCause::WritesRefused => "the brokers would not write to the dead-letter topic",
        };
        let from = self.from.0;
        match &self.until {
            Some(Time(until)) => write!(f, "failures from {from} to {until}")?,
            None => write!(f, "failures since {from}")?,
        }
        write!(f, " may be missing, because {cause}")?;
        if let Some(messages) = self.messages {
            write!(f, ", which lost {}", counted(messages, "open message"))?;
        }
        Ok(())
    }
}

/// The end of one partition of the dead-letter topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct LogEnd {
    /// Partition of the dead-letter topic.
    #[schemars(range(min = 0))]
    pub partition: i32,

    /// Offset after the last record.
    #[schemars(range(min = 0))]
    pub offset: i64,

    /// Leader epoch at that time. Omitted if the brokers report none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub leader_epoch: Option<i32>,
}
